//! Reads standard input for the MCP server and the hook. A read can block for ever, so it runs on a plain thread, which
//! does not keep the process alive.

use std::io::{self, BufRead, Read};

use tokio::sync::mpsc;

/// A part of the input that exceeds its limit.
pub(crate) struct TooLong;

/// The parts of standard input, each up to and including the next `separator`. A part with more than `bytes_max` bytes
/// is skipped, and reported as `TooLong`. The channel closes at the end of the input.
pub(crate) fn parts(separator: u8, bytes_max: usize) -> mpsc::Receiver<Result<Vec<u8>, TooLong>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = io::stdin().lock();
        loop {
            let mut part = Vec::new();
            let Ok(1..) = input.by_ref().take(bytes_max as u64 + 1).read_until(separator, &mut part) else {
                return;
            };
            let is_too_long = part.last() != Some(&separator) && part.len() > bytes_max;
            let part = if is_too_long { Err(TooLong) } else { Ok(part) };
            // Send the part, and then skip the rest of a part that is too long. End if either step fails.
            if sender.blocking_send(part).is_err() || is_too_long && input.skip_until(separator).is_err() {
                return;
            }
        }
    });
    receiver
}
