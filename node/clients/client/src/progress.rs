//! The progress messages that a call of a `Client` reports while it works.
//!
//! The library prints nothing. It passes each message to the caller's `Reporter`, and the caller decides whether and
//! how to show it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redlatch_base::file::{Destination, FileError};
use redlatch_types::records::{GitRef, OutcomeKind};
use redlatch_types::time::rfc3339;
use redlatch_types::{Digest, EventId, IntentDigest, MarkerNumber, Name, TransactionId};

use crate::escape;

/// One step of a call. Its text is the line that the `redlatch` command prints.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// A new request has this event id. Nothing is sent yet, so a caller can store the id to repeat the request.
    EventId(EventId),
    /// The request was sent before. Its first outcome is at this position of the journal.
    SentBefore(u64),
    /// The nodes take long to answer.
    WaitingForNodes,
    /// No node answers, for this reason. The call goes on waiting.
    NoNode(String),
    /// Another program uses this folder. The call waits for it.
    WaitingForFolder(PathBuf),
    /// This file is a pipe. The call waits until a program reads it.
    WaitingForReader(PathBuf),
    /// Something that the caller should know. The call goes on.
    Notice(String),
    /// A detail of the call's progress. It needs no action, so a short display can leave it out.
    Detail(String),
    /// A landing begins.
    Landing {
        /// The id of the commit.
        commit: String,
        /// Where it lands.
        branch: GitRef,
    },
    /// The commit was pushed to the gated repository, under this ref.
    CandidatePushed(String),
    /// This many files of Git LFS are uploaded.
    LfsUploaded(usize),
    /// A check has a new state.
    Check {
        /// The check.
        name: Name,
        /// Its state in words.
        state: String,
    },
    /// The branch has moved, so the call has rebased its commit.
    Rebased {
        /// The branch's new tip.
        onto: String,
        /// The rebased commit.
        commit: String,
    },
    /// The git gate has built a commit from the requested change.
    Built {
        /// The commit that it has built on.
        onto: String,
        /// The new commit.
        commit: String,
    },
    /// The landing request has this id.
    Queued(Digest),
    /// Another landing has reserved the branch.
    BranchReserved,
    /// Persons decide. They have until this state time.
    WaitingForPersons(u64),
    /// The journal has a step of the intent.
    Step {
        /// The position of its leaf.
        position: u64,
        /// What has happened.
        step: Step,
    },
    /// A node reports a verdict, a vote or a finding. Nothing proves it.
    Ballot(String),
    /// The call has withdrawn its intent.
    Withdrawn(IntentDigest),
    /// An outage, described here, has ended the ballot. The call proposes the landing again.
    ProposingAgain(String),
    /// An outage, described here, has prevented the push. The call pushes again.
    RetryingPush(String),
    /// The gate has accepted the push.
    Pushed,
    /// The journal has accepted an approval.
    Approved {
        /// How many persons have approved.
        persons: u32,
        /// How many must approve.
        required: u32,
    },
    /// A name was resolved to a commit.
    CommitNamed {
        /// The name, such as HEAD.
        name: String,
        /// The commit's id.
        id: String,
    },
    /// A runner has read from a source.
    Read {
        /// The source.
        source: String,
        /// The result.
        result: String,
    },
    /// The progress of a call that works through the leaves of a journal.
    Leaves {
        /// What the call does with a leaf, for example `checked`.
        verb: &'static str,
        /// Leaves that are done.
        done: u64,
        /// Leaves of the whole journal.
        size: u64,
        /// Speed of this call.
        per_second: u64,
    },
}

/// A leaf of the journal about an intent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// The intent is frozen.
    Frozen(IntentDigest),
    /// A person has declined the intent. The text says who, and why. Other persons can still approve it.
    Declined(String),
    /// It is decided. The text names the authority.
    Authorized(String),
    /// Its transaction is prepared.
    Prepared(TransactionId),
    /// It is committed.
    Committed(MarkerNumber),
    /// The change to the organism is in force.
    Activated,
    /// The executor has claimed the effect.
    EffectClaimed,
    /// The executor has reported the outcome.
    EffectReported(OutcomeKind),
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Progress::EventId(id) => {
                write!(f, "event id {id}: if this command is interrupted, run it again with --event-id")
            }
            Progress::SentBefore(position) => {
                write!(f, "sent before: this is the first outcome, at position {position}")
            }
            Progress::WaitingForNodes => f.write_str("waiting for an answer from the nodes"),
            Progress::NoNode(reason) => write!(f, "waiting for a node: {reason}"),
            Progress::WaitingForFolder(path) => write!(f, "waiting for another command that uses {}", path.display()),
            Progress::WaitingForReader(path) => {
                write!(f, "{} is a pipe: waiting until a program reads it", path.display())
            }
            Progress::Notice(text) | Progress::Detail(text) => f.write_str(text),
            Progress::Landing { commit, branch: GitRef { repository, reference } } => {
                write!(f, "landing commit {commit} on {reference} of {repository}")
            }
            Progress::CandidatePushed(reference) => write!(f, "candidate pushed to {reference}"),
            Progress::LfsUploaded(count) => write!(f, "uploaded {count} files of Git LFS"),
            Progress::Check { name, state } => write!(f, "check {name}: {state}"),
            Progress::Rebased { onto, commit } => {
                write!(f, "rebased on {onto}: the commit is now {commit}, and your files are unchanged")
            }
            Progress::Built { onto, commit } => {
                write!(f, "built on {onto}: the commit is now {commit}, and your files are unchanged")
            }
            Progress::Queued(id) => write!(f, "queued as request {id}"),
            Progress::BranchReserved => {
                f.write_str("another landing has reserved the branch; this landing waits until it is finished")
            }
            Progress::WaitingForPersons(until) => {
                write!(f, "persons decide: waiting for them until {}", rfc3339(*until))
            }
            Progress::Step { position, step } => write!(f, "{position:>8}  {step}"),
            Progress::Ballot(line) => write!(f, "{:>8}  {line}", ""),
            Progress::Withdrawn(intent) => write!(f, "intent {intent} was withdrawn"),
            Progress::ProposingAgain(cause) => write!(f, "proposing the landing again: {cause}"),
            Progress::RetryingPush(cause) => write!(f, "retrying the push: {cause}"),
            Progress::Pushed => f.write_str("pushed: the git gate accepted it"),
            Progress::Approved { persons, required } => match required.saturating_sub(*persons) {
                0 => f.write_str("approval accepted: it was the last one needed"),
                missing => write!(f, "approval accepted: {missing} more needed"),
            },
            Progress::CommitNamed { name, id } => write!(f, "{} is commit {id}", escape::value(name)),
            Progress::Read { source, result } => {
                write!(f, "read from {}: {result}", escape::value(source))
            }
            Progress::Leaves { verb, done, size, per_second } => {
                write!(f, "{verb} {done} of {size} leaves, {per_second} per second")
            }
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Frozen(intent) => write!(f, "frozen          intent {intent}"),
            Step::Declined(text) => f.write_str(text),
            Step::Authorized(basis) => write!(f, "authorized      GREEN, {basis}"),
            Step::Prepared(id) => write!(f, "prepared        transaction {id}"),
            Step::Committed(marker) => write!(f, "committed       marker {marker}"),
            Step::Activated => f.write_str("activated"),
            Step::EffectClaimed => f.write_str("effect_claimed"),
            Step::EffectReported(outcome) => write!(f, "effect_reported {outcome}"),
        }
    }
}

/// Receives the progress of calls. The default drops it.
#[derive(Clone, Default)]
pub struct Reporter(Option<Arc<dyn Fn(Progress) + Send + Sync>>);

impl Reporter {
    /// Passes every step to `receive`. The call waits until `receive` returns.
    pub fn new(receive: impl Fn(Progress) + Send + Sync + 'static) -> Reporter {
        Reporter(Some(Arc::new(receive)))
    }

    /// Reports one step.
    pub fn report(&self, progress: Progress) {
        if let Some(receive) = &self.0 {
            receive(progress);
        }
    }

    /// Reports a [`Progress::Notice`].
    pub fn notice(&self, text: impl Into<String>) {
        self.report(Progress::Notice(text.into()));
    }

    /// Reports a [`Progress::Detail`].
    pub(crate) fn detail(&self, text: impl Into<String>) {
        self.report(Progress::Detail(text.into()));
    }

    /// Opens the destination of a file that the caller names, and reports if writing will wait for a reader.
    pub fn destination(&self, path: &Path) -> Result<Destination, FileError> {
        let out = Destination::of(path)?;
        if out.is_pipe() {
            self.report(Progress::WaitingForReader(path.to_owned()));
        }
        Ok(out)
    }
}
