//! Reads standard input on a thread that does not keep the process alive.

use std::io::{self, BufRead, Read};

use tokio::sync::mpsc;

/// A part of the input that exceeds its limit.
pub(crate) struct TooLong;

/// The parts of standard input, each up to the next `separator`. The channel closes at the end of the input.
pub(crate) fn parts(separator: u8, bytes_max: usize) -> mpsc::Receiver<Result<Vec<u8>, TooLong>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = io::stdin().lock();
        loop {
            let mut part = Vec::new();
            let Ok(1..) = input.by_ref().take(bytes_max as u64 + 1).read_until(separator, &mut part) else {
                return;
            };
            let has_rest = part.last() != Some(&separator) && part.len() > bytes_max;
            let part = if has_rest { Err(TooLong) } else { Ok(part) };
            if sender.blocking_send(part).is_err() || has_rest && input.skip_until(separator).is_err() {
                return;
            }
        }
    });
    receiver
}
