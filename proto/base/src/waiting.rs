//! Tells the user what a process waits for, if the wait takes long.
//!
//! Without this notice, a command that reads from a silent pipe looks as if it hangs.

use std::io::Write;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use crate::Ignore;

/// How long a process waits before it says so.
const NOTICE_DELAY: Duration = Duration::from_secs(3);

/// A notice that is printed after three seconds, unless this value is dropped before.
pub struct WaitNotice {
    _cancel: Sender<()>,
}

/// Call this before a wait for `what`, and drop the result after the wait.
pub fn waiting_for(what: impl Into<String>) -> WaitNotice {
    print_after(NOTICE_DELAY, what.into(), |line| {
        writeln!(std::io::stderr().lock(), "{line}").ignore("if standard error is closed, there is no reader");
    })
}

fn print_after(delay: Duration, what: String, print: impl FnOnce(&str) + Send + 'static) -> WaitNotice {
    let (cancel, cancelled): (_, Receiver<()>) = channel();
    // Use a separate thread, because the wait may block this one. If no thread can start, nothing is printed.
    thread::Builder::new()
        .spawn(move || {
            if cancelled.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
                print(&format!("waiting for {what}"));
            }
        })
        .ignore("without a thread, only the notice is missing");
    WaitNotice { _cancel: cancel }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn reports_only_long_waits() {
        let (output, lines) = channel();
        let print_to =
            |output: Sender<String>| move |line: &str| output.send(line.to_owned()).expect("the test reads it");
        let long = print_after(Duration::ZERO, "a writer".into(), print_to(output.clone()));
        assert_eq!(lines.recv().expect("a line"), "waiting for a writer");
        drop(long);
        // The thread of a cancelled notice ends without output and closes the channel.
        let hour = Duration::from_secs(3600);
        drop(print_after(hour, "nothing".into(), print_to(output)));
        assert!(lines.recv().is_err());
    }
}
