//! The acts with which an agent moves its mission on, as the caller describes them. The parent module signs and sends
//! them.
//!
//! A *branch* is an extra step for something unforeseen, and not a git branch. The *contract* of a step or branch says
//! how it is proven. The contract's *verifier* is the runner or person who checks the agent's claim.

use std::path::PathBuf;

use redlatch_types::records::BranchKind;
use redlatch_types::{MissionNumber, Name, SubjectId};

use super::brief::ContractOptions;
use crate::client::request::RequestContent;

/// An act of the mission's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Act {
    /// Claim that the current step or branch is done.
    Claim(Claim),
    /// Report something that the work did not foresee.
    Branch(Box<Branch>),
    /// Work on this open branch now.
    Enter(u64),
    /// Leave this open branch to a later mission.
    Park(u64),
    /// Reserve an amount for a purpose, before a paid action.
    Spend(u64, String),
    /// Give the work to another agent. The position stays.
    Assign(SubjectId),
    /// Complete the mission, with notes for later missions.
    Complete(Vec<String>),
    /// Cancel a mission that persons have not confirmed yet.
    CancelDraft,
    /// End the mission as failed after its cleanup, for this reason. If a branch blocks the work, a founder is asked to
    /// agree first.
    GiveUp(String),
    /// Keep a work note. It changes nothing else.
    Note(String),
    /// Ask a founder whether the next mission receives these notes.
    CarryForward(Vec<String>),
    /// Give a part of the open run's work to another worker.
    Delegate(Delegation),
}

/// A part of the work, for another confirmed worker.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Delegation {
    /// What to do.
    pub work: String,
    /// The paths that may change: fewer than those of the whole work.
    pub paths: Vec<String>,
    /// The worker. Default: the first fallback.
    pub to: Option<SubjectId>,
    /// Default: half the attempts of the whole work.
    pub attempts: Option<u64>,
}

/// The agent's claim that the current step or branch is done. It states what the verifier will find.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Claim {
    /// The commit on which the command passes, or to which the ref points: its full id, or a name such as HEAD in the
    /// current folder.
    pub commit: Option<String>,
    /// A copy of everything that the runner will read. Without it, the claim is only about the expected line.
    pub file: Option<PathBuf>,
    /// The runner will find that the target does not exist.
    pub absent: bool,
    /// Explanation, for people.
    pub note: String,
    /// Repositories, hosts and exporters that were used. The step's repository or host always counts.
    pub used: Vec<String>,
}

/// Something that the work did not foresee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Branch {
    /// Short name of the cause. If an open branch has the same cause, the report joins that branch.
    pub cause: Name,
    /// The kind of problem or request.
    pub kind: BranchKind,
    /// Whether the work goes on while the branch is open. Otherwise the branch blocks the work.
    pub parallel: bool,
    /// How much to add to the budget. Only for a branch of the kind `spending`.
    pub amount: u64,
    /// The proof that ends the branch.
    pub contract: ContractOptions,
}

impl Act {
    /// The word for what the agent has done.
    pub(super) fn result(&self) -> &'static str {
        match self {
            Act::Claim(_) => "claimed",
            Act::Branch(_) => "branched",
            Act::Enter(_) => "entered",
            Act::Park(_) => "parked",
            Act::Spend(..) => "reserved",
            Act::Assign(_) => "assigned",
            Act::Complete(_) => "completed",
            Act::CancelDraft => "cancelled",
            Act::GiveUp(_) => "failed",
            Act::Note(_) => "noted",
            Act::CarryForward(_) => "asked",
            Act::Delegate(_) => "delegated",
        }
    }

    /// The command and arguments of the act. Their digest shows whether a repeat with the same event id asks for the
    /// same thing. `unless` leaves out a value that equals its last argument, the default.
    pub fn content(&self, mission: MissionNumber) -> RequestContent {
        let of = |command| RequestContent::of(command).text("mission", mission.id());
        match self {
            Act::Claim(it) => of("mission claim")
                .texts("commit", &it.commit)
                .files("file", &it.file)
                .unless("absent", it.absent, "false")
                .unless("note", &it.note, "")
                .texts("used", &it.used),
            Act::Branch(it) => of("mission branch")
                .text("cause", &it.cause)
                .unless("kind", it.kind, "issue")
                .unless("parallel", it.parallel, "false")
                .unless("amount", it.amount, "0")
                .texts("command", &it.contract.command)
                .texts("land", &it.contract.land)
                .texts("read", &it.contract.read)
                .texts("judge", &it.contract.judge)
                .texts("claim", &it.contract.claim)
                .texts("expected", &it.contract.expected)
                .texts("place", &it.contract.place)
                .texts("verifiers", &it.contract.verifiers),
            Act::Enter(branch) => of("mission resolve").text("branch", branch),
            Act::Park(branch) => of("mission resolve").text("branch", branch).text("park", true),
            Act::Spend(amount, purpose) => of("mission spend").text("amount", amount).text("purpose", purpose),
            Act::Assign(agent) => of("mission assign").text("agent", agent),
            Act::Complete(notes) => of("mission close").texts("notes", notes),
            Act::GiveUp(reason) => of("mission give-up").text("reason", reason),
            Act::CancelDraft => of("mission close").text("draft", true),
            Act::Note(note) => of("mission note").text("note", note),
            Act::CarryForward(notes) => of("mission carry-forward").texts("notes", notes),
            Act::Delegate(it) => of("mission delegate")
                .text("work", &it.work)
                .texts("paths", &it.paths)
                .texts("to", &it.to)
                .texts("attempts", it.attempts),
        }
    }
}
