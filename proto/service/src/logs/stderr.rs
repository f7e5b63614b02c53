//! Writes log records to standard error without blocking. If the reader stalls, records are lost, and the process goes
//! on.
//!
//! A service may pipe its log into a program that hangs. A blocking write would then stop the service as well: a node
//! would not vote, a sentinel would raise no RED. So a record is written only if there is room for it.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// A pipe that is ready for writing accepts this many bytes without blocking (PIPE_BUF).
const CHUNK: usize = 4_096;
/// How long a record waits for a stalled reader. Once a record is lost, later records do not wait at all. They wait
/// again only after the reader has made room.
const WAIT: Duration = Duration::from_secs(1);

/// Records that were lost since the last written one.
static LOST: AtomicU64 = AtomicU64::new(0);

/// Writes records to standard error.
pub(super) fn writer() -> NonBlockingWriter<io::Stderr> {
    NonBlockingWriter { out: io::stderr(), lost: &LOST }
}

/// Writes records if there is room for them.
pub(super) struct NonBlockingWriter<W> {
    out: W,
    lost: &'static AtomicU64,
}

impl<W: Write + AsFd> NonBlockingWriter<W> {
    /// Whether the next part of a record can be written without blocking.
    fn has_room(&self) -> bool {
        let wait = match self.lost.load(Ordering::Relaxed) {
            0 => WAIT,
            _ => Duration::ZERO,
        };
        let wait = Timespec::try_from(wait).ok();
        let mut out = [PollFd::new(&self.out, PollFlags::OUT)];
        // If the poll fails, write anyway: only a pipe or a terminal can block.
        poll(&mut out, wait.as_ref()).map_or(true, |ready| ready > 0)
    }
}

impl<W: Write + AsFd> Write for NonBlockingWriter<W> {
    fn write(&mut self, record: &[u8]) -> io::Result<usize> {
        for part in record.chunks(CHUNK) {
            if !self.has_room() {
                self.lost.fetch_add(1, Ordering::Relaxed);
                break;
            }
            let lost = self.lost.swap(0, Ordering::Relaxed);
            if lost > 0 {
                writeln!(self.out, "{lost} records lost here: the log was not read")?;
            }
            self.out.write_all(part)?;
        }
        Ok(record.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn drops_records_instead_of_blocking_on_a_stalled_reader() {
        static LOST: AtomicU64 = AtomicU64::new(0);
        let (mut reader, out) = io::pipe().expect("a pipe");
        let mut records = NonBlockingWriter { out, lost: &LOST };
        let record = [b'x'; CHUNK];
        while LOST.load(Ordering::Relaxed) < 3 {
            records.write_all(&record).expect("written or lost");
        }
        reader.read_exact(&mut [0; 4 * CHUNK]).expect("it must exist");
        records.write_all(b"the next\n").expect("the write must succeed");
        drop(records);
        let mut rest = String::new();
        reader.read_to_string(&mut rest).expect("text");
        let end = "3 records lost here: the log was not read\nthe next\n";
        assert!(rest.ends_with(end), "{}", &rest[rest.len() - 100..]);
    }
}
