//! Decides which of the client library's progress reports a person sees.
//!
//! In a terminal, a command shows only a few short lines, without journal positions and whole ids. The other lines
//! are deferred, and printed only if the command fails or a signal interrupts it.
//! `redlatch land` prints a summary of its own, and leaves the handling of signals to this module.
//!
//! ```text
//!   progress ─┬─ --verbose, or no terminal ─▶ every line
//!             └─ terminal ─┬─▶ a few lines
//!                          └─▶ deferred lines ─┬─ signal, outage ─▶ all steps, and the event id
//!                                              └─ other failure ──▶ the votes and their findings
//! ```

use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::platform;
use redlatch_client::{Failure, Progress, Step};
use redlatch_types::EventId;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::{note, waiting};

/// How many digits of an id a short line has.
const ID_DIGITS: usize = 12;

/// Set if this command shows short progress.
static DEFERRED: OnceLock<Mutex<DeferredProgress>> = OnceLock::new();
/// The number of the signal that has interrupted this command, or 0.
static SIGNAL: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);
/// Whether signals are handled. The first read installs the handler.
static HANDLES_SIGNALS: LazyLock<bool> = LazyLock::new(|| handle_signals().is_ok());

/// The progress that a terminal has not shown.
#[derive(Default)]
struct DeferredProgress {
    /// Whether the command has the option `--event-id`. Only then does deferring a line install the signal handler.
    /// Other commands have no use for an event id, and some of them handle signals themselves.
    accepts_event_id: bool,
    /// The id of the latest request.
    event_id: Option<EventId>,
    /// The steps and votes of the latest intent.
    steps: Vec<Progress>,
    /// The text to print after a signal, in place of "interrupted". A command that defers no steps sets it.
    instruction: Option<&'static str>,
}

impl DeferredProgress {
    /// Stores the details of a progress report for later. Returns the short line to print now, if there is one.
    fn shorten(&mut self, progress: &Progress) -> Option<String> {
        let line = short_line(progress);
        match progress {
            Progress::EventId(id) => {
                self.event_id = self.accepts_event_id.then_some(*id);
                self.steps.clear();
            }
            Progress::Withdrawn(_) => self.event_id = None,
            Progress::Step { step: Step::Frozen(_), .. } => self.steps = vec![progress.clone()],
            Progress::Step { .. } => self.steps.push(progress.clone()),
            Progress::Ballot(_) if line.is_none() => self.steps.push(progress.clone()),
            _ => {}
        }
        line
    }

    /// Takes the deferred lines that must be printed before a failure with this exit code.
    fn take_for(&mut self, code: ExitCode) -> Vec<String> {
        // After an outage, a retry is safe only with the event id.
        if matches!(code, ExitCode::Unavailable | ExitCode::Indeterminate) {
            return self.take_all();
        }
        // Otherwise print only the votes, because the text of a refusal lacks the findings of the verifiers.
        let votes = self.steps.drain(..).filter(|it| matches!(it, Progress::Ballot(_)));
        votes.map(|vote| vote.to_string().trim_start().to_owned()).collect()
    }

    /// Takes all deferred steps, and adds a line that tells the user how to continue the command.
    fn take_all(&mut self) -> Vec<String> {
        let repeat = self.event_id.take().map(|id| format!("to continue, run the command again with --event-id {id}"));
        self.steps.drain(..).map(|it| it.to_string()).chain(repeat).collect()
    }
}

/// The first digits of an id.
pub fn short_id(id: &impl ToString) -> String {
    id.to_string().chars().take(ID_DIGITS).collect()
}

/// Returns the short line for a step, which has no journal position and no whole id. Returns `None` for a step that
/// only `--verbose` shows.
pub fn short_line(progress: &Progress) -> Option<String> {
    Some(match progress {
        Progress::Landing { commit, branch } => {
            let reference = branch.reference.as_str();
            let name = reference.strip_prefix("refs/heads/").unwrap_or(reference);
            format!("landing commit {} on {name}", short_id(commit))
        }
        Progress::Step { step: Step::Frozen(intent), .. } => {
            format!("waiting for the decision on intent {}", short_id(intent))
        }
        Progress::Step { step: Step::Declined(text), .. } => text.clone(),
        Progress::Step { step: Step::Authorized(basis), .. } => format!("decided: yes ({basis})"),
        Progress::Withdrawn(intent) => format!("intent {} was withdrawn", short_id(intent)),
        Progress::Queued(id) => format!("queued as request {}", short_id(id)),
        Progress::SentBefore(_) => "sent before: this is the first outcome".to_owned(),
        // Of a ballot's lines, show only a node's notes. Such a note warns of a fault, or says how many persons must
        // approve and with which command.
        Progress::Ballot(line) => line.strip_prefix("note ")?.trim_start().to_owned(),
        Progress::EventId(_) | Progress::CandidatePushed(_) | Progress::Step { .. } | Progress::Pushed => return None,
        other => other.to_string(),
    })
}

/// The text of a refusal without the journal position that ends its first line.
pub fn without_position(text: &str) -> String {
    let (first, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
    let parts = first.strip_suffix(')').and_then(|it| it.rsplit_once(" (position "));
    let cause = parts.filter(|(_, position)| position.parse::<u64>().is_ok()).map_or(first, |(cause, _)| cause);
    format!("{cause}{rest}")
}

/// Makes this command's progress short, if standard output and standard error are terminals. The caller must call
/// [`finish`] at the end of the command.
pub fn shorten_in_terminal(accepts_event_id: bool) {
    if io::stdout().is_terminal() && io::stderr().is_terminal() {
        DEFERRED.get_or_init(|| Mutex::new(DeferredProgress { accepts_event_id, ..DeferredProgress::default() }));
    }
}

/// Makes a signal print this instruction before it ends the process. The caller must call [`finish`] at the end of the
/// command.
pub fn instruct_on_signal(instruction: &'static str) {
    DEFERRED.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner).instruction = Some(instruction);
    LazyLock::force(&HANDLES_SIGNALS);
}

/// Prints the deferred lines that the end of this command needs. After a signal, ends the process.
pub fn finish(failure: Option<&Failure>) {
    waiting::hide();
    let Some(mut deferred) = deferred() else {
        return;
    };
    // Check for a signal here too. Ctrl-C also kills git, so the command can fail before the signal's thread runs.
    if let Ok(signal @ 1..) = i32::try_from(SIGNAL.load(Ordering::SeqCst)) {
        interrupt(&mut deferred, signal);
    }
    if let Some(failure) = failure {
        deferred.take_for(failure.code).iter().for_each(|it| note(it));
    }
}

pub(super) fn is_short() -> bool {
    DEFERRED.get().is_some()
}

/// The line to print now for a step, if any.
pub(super) fn line(progress: &Progress) -> Option<String> {
    let Some(mut deferred) = deferred() else {
        return Some(progress.to_string());
    };
    let short = deferred.shorten(progress);
    let is_deferred = matches!(progress, Progress::EventId(_) | Progress::Step { .. });
    // Reading `HANDLES_SIGNALS` installs the handler. If that fails, print the whole line now, because a signal would
    // end the process before the deferred lines are printed.
    if is_deferred && deferred.accepts_event_id && !*HANDLES_SIGNALS {
        return Some(progress.to_string());
    }
    short
}

fn deferred() -> Option<MutexGuard<'static, DeferredProgress>> {
    DEFERRED.get().map(|deferred| deferred.lock().unwrap_or_else(PoisonError::into_inner))
}

fn handle_signals() -> io::Result<()> {
    // An ignored signal stays ignored. A script starts its background commands with SIGINT ignored, so that they
    // survive Ctrl-C.
    let handled = Vec::from_iter([SIGINT, SIGTERM].into_iter().filter(|it| !platform::ignores_signal(*it)));
    let mut signals = Signals::new(&handled)?;
    // Use a separate thread, because the command may be blocked while it waits for git or for the user.
    thread::spawn(move || {
        if let (Some(signal), Some(mut deferred)) = (signals.forever().next(), deferred()) {
            interrupt(&mut deferred, signal);
        }
    });
    for signal in handled {
        signal_hook::flag::register_usize(signal, Arc::clone(&SIGNAL), signal.unsigned_abs() as usize)?;
    }
    Ok(())
}

/// Prints all deferred lines. Then lets the signal kill the process, because a shell ends its script only if the
/// command has died of the signal.
fn interrupt(deferred: &mut DeferredProgress, signal: i32) {
    waiting::hide();
    note(&format!("\n{}", deferred.instruction.unwrap_or("interrupted")));
    deferred.take_all().iter().for_each(|it| note(it));
    signal_hook::low_level::emulate_default_handler(signal).ignore("this fails only for an unknown signal");
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, IntentDigest, MarkerNumber};

    use super::*;

    const EVENT: EventId = EventId(Digest([0x11; 32]));
    const INTENT: IntentDigest = IntentDigest(Digest([0x22; 32]));

    /// A request up to its first vote.
    fn voting(accepts_event_id: bool) -> DeferredProgress {
        let mut deferred = DeferredProgress { accepts_event_id, ..DeferredProgress::default() };
        assert_eq!(deferred.shorten(&Progress::EventId(EVENT)), None);
        let frozen = deferred.shorten(&Progress::Step { position: 7, step: Step::Frozen(INTENT) });
        assert_eq!(frozen.as_deref(), Some("waiting for the decision on intent 222222222222"));
        assert_eq!(deferred.shorten(&Progress::Ballot("vote v1 REJECT".to_owned())), None);
        deferred
    }

    #[test]
    fn shows_warnings_and_decisions_without_positions() {
        let step = |step| short_line(&Progress::Step { position: 7, step });
        assert_eq!(step(Step::Authorized("approved by bob".to_owned())).unwrap(), "decided: yes (approved by bob)");
        assert_eq!(step(Step::Declined("declined by bob".to_owned())).unwrap(), "declined by bob");
        assert_eq!(step(Step::Committed(MarkerNumber(1))), None);
        assert_eq!(short_line(&Progress::SentBefore(7)).unwrap(), "sent before: this is the first outcome");
        assert_eq!(short_line(&Progress::Notice("warning: a".to_owned())).unwrap(), "warning: a");
    }

    #[test]
    fn a_refusal_loses_only_its_position() {
        assert_eq!(without_position("declined (position 7)\n  rejected by v1"), "declined\n  rejected by v1");
        assert_eq!(without_position("declined (position unclear)"), "declined (position unclear)");
    }

    #[test]
    fn a_refusal_gets_only_the_votes() {
        assert_eq!(voting(true).take_for(ExitCode::Refused), ["vote v1 REJECT"]);
    }

    #[test]
    fn an_outage_gets_the_positions_and_the_event_id() {
        for code in [ExitCode::Unavailable, ExitCode::Indeterminate] {
            let lines = voting(true).take_for(code);
            assert_eq!(lines[0], Progress::Step { position: 7, step: Step::Frozen(INTENT) }.to_string());
            assert!(lines[2].ends_with(&format!("--event-id {EVENT}")), "{lines:?}");
        }
    }

    #[test]
    fn suggests_no_event_id_that_cannot_continue_the_command() {
        let mut withdrawn = voting(true);
        withdrawn.shorten(&Progress::Withdrawn(INTENT));
        for mut deferred in [withdrawn, voting(false)] {
            assert!(!deferred.take_all().concat().contains("--event-id"));
        }
    }

    #[test]
    fn a_new_request_replaces_the_deferred_lines() {
        let (mut deferred, second) = (voting(true), EventId(Digest([0x33; 32])));
        deferred.shorten(&Progress::EventId(second));
        assert_eq!(deferred.take_all(), [format!("to continue, run the command again with --event-id {second}")]);
    }
}
