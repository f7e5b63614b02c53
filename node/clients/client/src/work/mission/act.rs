//! The acts with which an agent moves its mission on, as the caller describes them. The parent module signs and sends
//! them.

use std::path::PathBuf;

use redlatch_types::records::BranchKind;
use redlatch_types::{MissionNumber, Name, SubjectId};

use super::brief::ContractOptions;
use crate::client::request::RequestContent;

/// An act of the mission's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestedAct {
    /// Claim that the current step or branch is done.
    Claim(ClaimOptions),
    /// Report something that the work did not foresee.
    Branch(Box<BranchOptions>),
    /// Work on this open branch now.
    Enter(u64),
    /// Leave this open branch to a later mission.
    Park(u64),
    /// Reserve a part of the budget, before a paid action.
    Spend {
        /// How much.
        amount: u64,
        /// What for.
        purpose: String,
    },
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
pub struct ClaimOptions {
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

/// An extra step for something that the work did not foresee. It is not a git branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BranchOptions {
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

impl RequestedAct {
    /// The word for what the agent has done.
    pub(super) fn result(&self) -> &'static str {
        match self {
            RequestedAct::Claim(_) => "claimed",
            RequestedAct::Branch(_) => "branched",
            RequestedAct::Enter(_) => "entered",
            RequestedAct::Park(_) => "parked",
            RequestedAct::Spend { .. } => "reserved",
            RequestedAct::Assign(_) => "assigned",
            RequestedAct::Complete(_) => "completed",
            RequestedAct::CancelDraft => "cancelled",
            RequestedAct::GiveUp(_) => "failed",
            RequestedAct::Note(_) => "noted",
            RequestedAct::CarryForward(_) => "asked",
            RequestedAct::Delegate(_) => "delegated",
        }
    }

    /// The command and arguments of the act. Their digest shows whether a repeat with the same event id asks for the
    /// same thing. `unless` leaves out a value that equals its last argument, the default.
    pub fn content(&self, mission: MissionNumber) -> RequestContent {
        let of = |command| RequestContent::of(command).text("mission", mission.id());
        match self {
            RequestedAct::Claim(claim) => of("mission claim")
                .texts("commit", &claim.commit)
                .files("file", &claim.file)
                .unless("absent", claim.absent, "false")
                .unless("note", &claim.note, "")
                .texts("used", &claim.used),
            RequestedAct::Branch(branch) => of("mission branch")
                .text("cause", &branch.cause)
                .unless("kind", branch.kind, "issue")
                .unless("parallel", branch.parallel, "false")
                .unless("amount", branch.amount, "0")
                .texts("command", &branch.contract.command)
                .texts("land", &branch.contract.land)
                .texts("read", &branch.contract.read)
                .texts("judge", &branch.contract.judge)
                .texts("claim", &branch.contract.claim)
                .texts("expected", &branch.contract.expected)
                .texts("place", &branch.contract.place)
                .texts("verifiers", &branch.contract.verifiers),
            RequestedAct::Enter(branch) => of("mission resolve").text("branch", branch),
            RequestedAct::Park(branch) => of("mission resolve").text("branch", branch).text("park", true),
            RequestedAct::Spend { amount, purpose } => {
                of("mission spend").text("amount", amount).text("purpose", purpose)
            }
            RequestedAct::Assign(agent) => of("mission assign").text("agent", agent),
            RequestedAct::Complete(notes) => of("mission close").texts("notes", notes),
            RequestedAct::GiveUp(reason) => of("mission give-up").text("reason", reason),
            RequestedAct::CancelDraft => of("mission close").text("draft", true),
            RequestedAct::Note(note) => of("mission note").text("note", note),
            RequestedAct::CarryForward(notes) => of("mission carry-forward").texts("notes", notes),
            RequestedAct::Delegate(part) => of("mission delegate")
                .text("work", &part.work)
                .texts("paths", &part.paths)
                .texts("to", &part.to)
                .texts("attempts", part.attempts),
        }
    }
}
