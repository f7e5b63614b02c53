//! What workers, reviewers and panels sign, and what the journal records about their runs.
//!
//! Each of these services starts a program, such as a coding agent, that does the actual work. The service signs a
//! `RunAct`, and the journal records a `RunChange`.
//!
//! ```text
//!   judging ─▶ dispatching ─▶ executing ─▶ gate ─▶ review ─▶ merge wait ─▶ landed
//!   (a panel)       ▲             └──────────┴───────┴───────────┴─▶ revising, or failed ─▶ archived
//!                   └──────────────────── next attempt ─────────────────┘
//! ```

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{LongText, Text, words};
use super::usage::ProgramUsage;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{MissionNumber, SubjectId};
use crate::sign::Envelope;

words! {
    /// The phase that a run has reached.
    RunPhase {
        /// A panel judges the task, before the first dispatch.
        1 Judging "judging",
        /// The worker has not acknowledged the run yet.
        2 Dispatching "dispatching",
        /// The worker's program runs.
        3 Executing "executing",
        /// Runners check the commit.
        4 Gate "gate",
        /// A reviewer judges the commit.
        5 Review "review",
        /// The landing waits for its decision.
        6 MergeWait "merge_wait",
        /// The ref has moved.
        7 Landed "landed",
        /// The reviewer has asked for changes.
        8 Revising "revising",
        /// The run has ended for another reason.
        9 Failed "failed",
        /// A founder has answered after the last attempt.
        10 Archived "archived",
    }
}

words! {
    /// Why a run has ended without a landing.
    RunEnd {
        /// The worker's host is not ready for this work.
        1 Unready "unready",
        /// The provider has refused more requests.
        2 RateLimited "rate_limited",
        /// The program was silent for too long, or has changed nothing.
        3 NoProgress "no_progress",
        /// The program has failed.
        4 ProgramFailed "program_failed",
        /// The change is outside the permitted paths.
        5 ForbiddenPath "forbidden_path",
        /// The worker has lost the program, for example in a restart.
        6 Lost "lost",
        /// The authority that decides the landing has refused it.
        7 Refused "refused",
        /// The worker has missed its heartbeats, and a fallback has taken over.
        8 Silent "silent",
        /// A phase has taken too long.
        9 TimedOut "timed_out",
        /// A named check has failed.
        10 CheckFailed "check_failed",
        /// The reviewer has answered CHANGE.
        11 ChangeRequested "change_requested",
        /// The reviewer has answered REJECT.
        12 Rejected "rejected",
        /// Another landing has moved the ref.
        13 BaseMoved "base_moved",
        /// Persons have changed a block, a check or a party that the run relies on.
        14 StaleScope "stale_scope",
        /// A RED or a freeze covers the run.
        15 Stopped "stopped",
        /// The mission has moved on without the run: by a branch, a rollback, a recovery, a close or a change of agent.
        16 Interrupted "interrupted",
        /// The budget does not cover the next call to a provider.
        17 OverBudget "over_budget",
        /// Each reviewer has failed in all its tries.
        18 NoVerdict "no_verdict",
    }
}

words! {
    /// Why a mission is stuck, so that the journal opens a branch that asks a founder. The variant's word becomes the
    /// cause of that branch.
    StallCause {
        /// The last attempt has failed.
        1 Attempts "attempts",
        /// A reviewer has answered REJECT, or the chair of a panel has not approved.
        2 Rejected "rejected",
        /// The budget does not cover another attempt.
        3 Budget "budget",
        /// The deadline of a step has passed.
        4 Deadline "deadline",
        /// Runners, reviewers, a panel or the authority have not answered in time.
        5 Unanswered "unanswered",
        /// Persons have removed a confirmed check, or all confirmed workers or reviewers.
        6 Terms "terms",
        /// The proof of a step after the work has failed.
        7 FailedStep "failed-step",
        /// A worker has not reported that its checkout and processes are gone.
        8 Cleanup "cleanup",
        /// The budget does not cover the next call to a provider.
        9 OverBudget "over-budget",
        /// The reviewers, or too many agents of a panel, have failed in all their tries.
        10 NoVerdict "no-verdict",
        /// The agent wants to give up while a blocking branch is open.
        11 GiveUp "give-up",
    }
}

words! {
    /// What a reviewer answers.
    ReviewVerdict {
        /// The work can go on.
        1 Approve "APPROVE",
        /// The findings must be repaired.
        2 Change "CHANGE",
        /// Another attempt would not help.
        3 Reject "REJECT",
    }
}

words! {
    /// What a worker or reviewer has to do for a mission. The most urgent duty is listed first.
    DutyKind {
        /// Show that the checkout and the processes of a run are gone.
        1 Clean "clean",
        /// Acknowledge a run, and start its program.
        2 Execute "execute",
        /// Request the named checks.
        3 Check "check",
        /// Judge the commit.
        4 Review "review",
        /// Propose the landing.
        5 Land "land",
        /// Seal an answer in a panel.
        6 Seal "seal",
        /// Reveal the sealed answer.
        7 Reveal "reveal",
        /// Choose or combine the answers of a panel.
        8 Choose "choose",
        /// Claim a step that a runner verifies.
        9 Claim "claim",
        /// Complete the mission.
        10 Complete "complete",
        /// Replace a worker that has missed its heartbeats.
        11 TakeOver "take_over",
        /// Prove that this worker is ready, before the mission opens.
        12 Prepare "prepare",
    }
}

impl StallCause {
    /// The digest that identifies the question to the founder. The founder signs it as part of the answer.
    pub fn digest(self) -> Digest {
        Digest::of_parts(&[b"redlatch/v1/mission-stall\0", self.word().as_bytes()])
    }
}

impl DutyKind {
    /// Whether a program or a model must give a verdict for this duty.
    pub fn gives_verdict(self) -> bool {
        matches!(self, DutyKind::Review | DutyKind::Seal | DutyKind::Choose)
    }

    /// Whether it is a duty of the mission's agent, which a fallback can take over.
    pub fn is_transferable(self) -> bool {
        matches!(self, DutyKind::Execute | DutyKind::Check | DutyKind::Land | DutyKind::Claim | DutyKind::Complete)
    }
}

impl RunPhase {
    /// Whether the run has not ended.
    pub fn is_open(self) -> bool {
        self < RunPhase::Landed
    }
}

/// The answer of a reviewer, or of an agent in a panel.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReviewAnswer {
    /// The verdict.
    #[n(0)]
    pub verdict: ReviewVerdict,
    /// The judgement in words, or the plan.
    #[n(1)]
    pub summary: LongText,
    /// What must change. The chair of a panel gives its reasons here.
    #[n(2)]
    pub findings: Vec<Text>,
    /// Who has judged a release, and the answers to its threats.
    #[n(3)]
    pub release: Option<Box<super::ReleaseReview>>,
}

impl ReviewAnswer {
    /// Computes the seal of this answer: the hash that a member of a panel records before any answer is revealed. The
    /// hash covers the author, so no other member can reuse it.
    pub fn seal(&self, panel: &Digest, author: &SubjectId, salt: &Digest) -> Digest {
        let sealed = (*panel, author.clone(), *salt, self.clone()).to_canonical();
        Digest::of_parts(&[b"redlatch/v1/panel-seal\0", &sealed])
    }
}

/// What a worker says about a run. It proves nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Debrief {
    /// What was done, or why it has failed.
    #[n(0)]
    pub outcome: LongText,
    /// Where the work differs from the task.
    #[n(1)]
    pub deviations: Vec<Text>,
    /// Work notes.
    #[n(2)]
    pub notes: Vec<Text>,
    /// What later missions should know, if a founder approves.
    #[n(3)]
    pub carry_forward: Vec<Text>,
    /// Digest of the program's log in the gated repository.
    #[n(4)]
    pub log: Option<Digest>,
}

/// An act of a service in a run or a panel. Its command contains the id of the run or panel in place of the mission's
/// event number, because other events may come in between.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RunAct {
    /// The worker has stored the run's id (the execution id) on its disk, and starts.
    #[n(1)]
    Start {
        /// The commit on which the work begins.
        #[n(0)]
        base: Bytes,
    },
    /// The worker has finished.
    #[n(2)]
    Deliver {
        /// The result.
        #[n(0)]
        commit: Bytes,
        /// The worker's report.
        #[n(1)]
        debrief: Debrief,
    },
    /// The worker ends the run.
    #[n(3)]
    Fail {
        /// Why the run ends.
        #[n(0)]
        end: RunEnd,
        /// The worker's report.
        #[n(1)]
        debrief: Debrief,
    },
    /// A reviewer has judged a commit.
    #[n(4)]
    Review {
        /// The commit.
        #[n(0)]
        commit: Bytes,
        /// Digest of the task packet that the reviewer has used.
        #[n(1)]
        packet_digest: Digest,
        /// The verdict.
        #[n(2)]
        answer: ReviewAnswer,
    },
    /// A fallback replaces this silent worker.
    #[n(5)]
    TakeOver(#[n(0)] SubjectId),
    /// The worker has found no checkout and no process of the run on its host.
    #[n(6)]
    Clean,
    /// A member of a panel records the seal of its answer: a salted digest that covers the answer.
    #[n(7)]
    Seal(#[n(0)] Digest),
    /// A member of a panel reveals its answer.
    #[n(8)]
    Reveal {
        /// The answer.
        #[n(0)]
        answer: ReviewAnswer,
        /// The salt of its seal.
        #[n(1)]
        salt: Digest,
    },
    /// The chair of a panel decides.
    #[n(9)]
    Choose(#[n(0)] ReviewAnswer),
    /// A service reserves budget or reports a host, before its proxy forwards the program's request.
    #[n(10)]
    Reserve(#[n(0)] ProgramUsage),
    /// A service reports the totals of a program that has ended.
    #[n(11)]
    Settle(#[n(0)] ProgramUsage),
    /// A program was ended because the budget was too small.
    #[n(12)]
    OverBudget {
        /// The amount that it would have needed with its next call. From feature level 11 on, 0 means that the program
        /// has reached the service's own token limit instead.
        #[n(0)]
        needed: u64,
    },
    /// A reviewer, or an agent in a panel, has failed to answer, for this reason.
    #[n(13)]
    NoVerdict(#[n(0)] Text),
    /// A required worker has run the setup, and is ready for all its steps.
    #[n(14)]
    Ready,
    /// A required worker is not ready, for this reason.
    #[n(15)]
    Unready(#[n(0)] Text),
}

/// The order for one run.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RunOrder {
    /// The one worker that may start it.
    #[n(0)]
    pub worker: SubjectId,
    /// Number of the attempt at its step or branch.
    #[n(1)]
    pub attempt: u64,
    /// The amount of the mission's budget that the run reserves.
    #[n(2)]
    pub cost: u64,
}

/// Everything that a worker or a panel is told. The packet only refers to the texts, which are in the journal's leaves.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TaskPacket {
    /// Digest of the brief, which has the goal.
    #[n(0)]
    pub scope_digest: Digest,
    /// Digest of the contract, which has the task and the permitted paths.
    #[n(1)]
    pub contract_digest: Digest,
    /// The commit on which the work begins. Empty for a panel.
    #[n(2)]
    pub base: Bytes,
    /// The events with earlier findings, plans, debriefs and the carry-forward, each as its mission and event number.
    #[n(3)]
    pub sources: Vec<(MissionNumber, u64)>,
    /// The boundary version and the contract version of the repository's blocks. `None` for a panel.
    #[n(4)]
    pub block_versions: Option<(u64, u64)>,
}

impl TaskPacket {
    /// Digest of the canonical bytes.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// What changed in a run or a panel.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RunChange {
    /// The budget is reserved, and the run waits for its worker.
    #[n(1)]
    Dispatched(#[n(0)] RunOrder),
    /// The worker may start its program, once.
    #[n(2)]
    Started(#[n(0)] TaskPacket),
    /// The run has its one result.
    #[n(3)]
    Delivered {
        /// The result.
        #[n(0)]
        commit: Bytes,
    },
    /// All named checks have passed.
    #[n(4)]
    Checked {
        /// Digests of their receipts.
        #[n(0)]
        receipts: Vec<Digest>,
    },
    /// This reviewer has approved the commit.
    #[n(5)]
    Approved(#[n(0)] SubjectId),
    /// The run has ended without a landing.
    #[n(6)]
    Ended {
        /// Why it has ended.
        #[n(0)]
        end: RunEnd,
        /// The receipt, if a check has failed.
        #[n(1)]
        failed_check: Option<Box<Envelope>>,
    },
    /// Checkout and processes of the run are gone.
    #[n(7)]
    Cleaned,
    /// The members of the panel may answer.
    #[n(8)]
    PanelOpened(#[n(0)] TaskPacket),
    /// A member of the panel has sealed its answer.
    #[n(9)]
    Sealed {
        /// The member.
        #[n(0)]
        member: SubjectId,
        /// A salted digest that covers the answer.
        #[n(1)]
        seal: Digest,
    },
    /// No more seals are accepted, so the answers may be revealed.
    #[n(10)]
    SealsClosed,
    /// This member has revealed its answer.
    #[n(11)]
    Revealed(#[n(0)] SubjectId),
    /// The chair may decide.
    #[n(12)]
    AnswersClosed {
        /// The mission's events that have the answers.
        #[n(0)]
        event_numbers: Vec<u64>,
    },
    /// The chair has decided.
    #[n(13)]
    Chosen(#[n(0)] ReviewVerdict),
    /// A program may spend a part of the budget, and contact hosts.
    #[n(14)]
    Reserved {
        /// The service that runs the program.
        #[n(0)]
        service: SubjectId,
        /// The amount and the hosts.
        #[n(1)]
        usage: ProgramUsage,
    },
    /// A program has ended. Its cost replaces its reservation.
    #[n(15)]
    Settled {
        /// The service that runs the program.
        #[n(0)]
        service: SubjectId,
        /// Its totals.
        #[n(1)]
        usage: ProgramUsage,
    },
    /// A program was ended because the budget was too small.
    #[n(16)]
    OverBudget {
        /// The service that runs the program.
        #[n(0)]
        service: SubjectId,
        /// The amount that it needed. 0 means that the program has reached the service's own token limit instead.
        #[n(1)]
        needed: u64,
    },
    /// This service has used one try without a verdict.
    #[n(17)]
    NoVerdict(#[n(0)] SubjectId),
    /// This required worker is ready.
    #[n(18)]
    Ready(#[n(0)] SubjectId),
    /// This required worker has used one try, and is not ready.
    #[n(19)]
    Unready(#[n(0)] SubjectId),
    /// This founder lets the mission open, although required workers have not proven their readiness.
    #[n(20)]
    ReadinessWaived(#[n(0)] SubjectId),
}

impl RunChange {
    /// A short, stable name for lists and logs.
    pub fn word(&self) -> &'static str {
        match self {
            RunChange::Dispatched(_) => "run_dispatched",
            RunChange::Started(_) => "run_started",
            RunChange::Delivered { .. } => "run_delivered",
            RunChange::Checked { .. } => "run_checked",
            RunChange::Approved(_) => "run_approved",
            RunChange::Ended { .. } => "run_ended",
            RunChange::Cleaned => "run_cleaned",
            RunChange::PanelOpened(_) => "panel_opened",
            RunChange::Sealed { .. } => "panel_sealed",
            RunChange::SealsClosed => "panel_seals_closed",
            RunChange::Revealed(_) => "panel_revealed",
            RunChange::AnswersClosed { .. } => "panel_answers_closed",
            RunChange::Chosen(_) => "panel_chosen",
            RunChange::Reserved { .. } => "usage_reserved",
            RunChange::Settled { .. } => "usage_settled",
            RunChange::OverBudget { .. } => "over_budget",
            RunChange::NoVerdict(_) => "no_verdict",
            RunChange::Ready(_) => "worker_ready",
            RunChange::Unready(_) => "worker_unready",
            RunChange::ReadinessWaived(_) => "readiness_waived",
        }
    }

    /// Whether this change begins work. A RED prevents such a change.
    pub fn is_positive(&self) -> bool {
        matches!(self, RunChange::Dispatched(_) | RunChange::Started(_) | RunChange::PanelOpened(_))
    }
}
