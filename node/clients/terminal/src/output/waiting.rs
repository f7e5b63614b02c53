//! Shows one status line in a terminal, which says what a command waits for and how long it has waited.
//!
//! A thread redraws the line twice a second. The line is erased before each note, and at the end of the command.

use std::io::{self, IsTerminal, Write};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::Monotonic;
use redlatch_client::environment;
use rustix::process::getpgrp;
use rustix::termios::{tcgetpgrp, tcgetwinsize};

/// Moves to the start of the line, and erases the line.
const ERASE: &str = "\r\x1b[K";
const REDRAW_INTERVAL: Duration = Duration::from_millis(500);
/// Width of a terminal that does not tell its width.
const DEFAULT_COLUMNS: u16 = 80;

static LINE: Mutex<StatusLine> = Mutex::new(StatusLine { text: String::new(), is_drawn: false });
/// When the line was first drawn. The first read of this value starts the thread that redraws the line. A separate
/// thread is needed, because the command may be blocked while it waits for git.
static STARTED: LazyLock<Monotonic> = LazyLock::new(|| {
    thread::spawn(|| {
        loop {
            thread::park_timeout(REDRAW_INTERVAL);
            lock().draw();
        }
    });
    Monotonic::now()
});

pub(super) struct StatusLine {
    /// Empty if the command waits for nothing.
    text: String,
    is_drawn: bool,
}

impl StatusLine {
    fn draw(&mut self) {
        // Draw nothing while the process is a background job, because it would draw over the shell's prompt.
        if self.text.is_empty() || tcgetpgrp(io::stderr()).is_ok_and(|it| it != getpgrp()) {
            return;
        }
        let columns = tcgetwinsize(io::stderr()).ok().map(|it| it.ws_col).filter(|it| *it > 0);
        let line = fit(&self.text, STARTED.elapsed(), columns.unwrap_or(DEFAULT_COLUMNS).into());
        io::stderr().write_all(format!("{ERASE}{line}").as_bytes()).ignore("a closed output has no reader to tell");
        self.is_drawn = true;
    }
}

/// Shows this text in place of the last one, if standard error is a terminal that can erase a line.
pub fn show(text: &str) {
    if io::stderr().is_terminal() && environment::text("TERM").as_deref() != Some("dumb") {
        let mut line = lock();
        text.clone_into(&mut line.text);
        line.draw();
    }
}

/// Removes the line.
pub fn hide() {
    erase().text.clear();
}

/// Erases the line. The line is not redrawn while the caller holds the returned guard.
pub(super) fn erase() -> MutexGuard<'static, StatusLine> {
    let mut line = lock();
    if std::mem::take(&mut line.is_drawn) {
        io::stderr().write_all(ERASE.as_bytes()).ignore("a closed output has no reader to tell");
    }
    line
}

fn lock() -> MutexGuard<'static, StatusLine> {
    LINE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the text and the elapsed time, cut to fewer than `columns` columns. Replaces all but printable ASCII with
/// `?`, because the width of other characters is uncertain.
fn fit(text: &str, elapsed: Duration, columns: usize) -> String {
    let time = match elapsed.as_secs() {
        seconds @ ..60 => format!(" ({seconds} s)"),
        seconds => format!(" ({} min {} s)", seconds / 60, seconds % 60),
    };
    let room = columns.saturating_sub(1);
    let plain =
        text.chars().map(|character| if character == ' ' || character.is_ascii_graphic() { character } else { '?' });
    plain.take(room.saturating_sub(time.len())).chain(time.chars()).take(room).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_keeps_its_time_and_never_wraps() {
        let fitted = |text, seconds, columns| fit(text, Duration::from_secs(seconds), columns);
        assert_eq!(fitted("check test: running", 3, 80), "check test: running (3 s)");
        assert_eq!(fitted("check test: running", 75, 24), "check test (1 min 15 s)");
        assert_eq!(fitted("a\n\u{1b}語", 0, 80), "a??? (0 s)");
        assert_eq!(fitted("check", 0, 1), "");
    }
}
