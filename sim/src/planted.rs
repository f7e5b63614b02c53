//! Planted faults: deliberate defects that a run can switch on, to prove that the invariants detect them. Each row of
//! the table below names the scenario that provokes the defect and the invariant that must find it.
//! `make docs` writes this table into `docs/internals/mutants.md`.
//!
//! ```text
//!   a disk breaks a promise     in crate::disk for nodes, in this file for other processes
//!   a check is switched off     the list in that crate's planted.rs; no shipped binary has the switch
//!   an answer is forged         a status from a state that no majority has just confirmed, and that may be stale
//! ```
//!
//! Every invariant appears here at least once. An invariant that has never failed might be unable to fail.

use std::any::Any;

use redlatch_actuator::planted::Bug as Actuator;
use redlatch_ballot::planted::Bug as Verifier;
use redlatch_brain::planted::Bug as Brain;
use redlatch_gate::planted::Bug as Gate;
use redlatch_journal::planted::Bug as Journal;
use redlatch_raft::planted::Bug as Node;
use redlatch_watch::planted::Bug as Sentinel;

use crate::disk::DiskBug;

redlatch_types::planted_bugs! {
    /// Disks that lose their last commit at every crash, although they reported it as synced.
    pub enum PartyDiskBug {
        /// The disks of all verifiers.
        Verifier,
    }
}

/// A defect that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// The disks of nodes break a promise.
    Disk(DiskBug),
    /// The disks of other processes lose commits.
    Party(PartyDiskBug),
    /// A node answers from its applied state without a read point.
    StatusWithoutReadPoint,
    /// The journal lacks a check.
    Journal(Journal),
    /// Nodes lack a check.
    Node(Node),
    /// Verifiers lack a check.
    Verifier(Verifier),
    /// The sentinel lacks a check.
    Sentinel(Sentinel),
    /// The actuator lacks a check.
    Actuator(Actuator),
    /// The gate lacks a check.
    Gate(Gate),
    /// The brain's service lacks a check.
    Brain(Brain),
}

/// A planted fault that an invariant must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planted {
    /// Its name on the command line.
    pub name: &'static str,
    /// The defect in words.
    pub what: &'static str,
    /// The defect.
    pub plant: Plant,
    /// The scenario that provokes it.
    pub scenario: &'static str,
    /// The invariant that must find it.
    pub invariant: &'static str,
}

/// Builds the table. A row has the defect, its name, its description, the scenario and the invariant.
macro_rules! planted {
    ($($plant:ident $(($bug:expr))? $name:literal: $what:literal, $scenario:literal => $invariant:literal;)*) => {
        /// All planted faults.
        pub const ALL: &[Planted] = &[$(Planted {
            name: $name,
            what: $what,
            plant: Plant::$plant $(($bug))?,
            scenario: $scenario,
            invariant: $invariant,
        }),*];
    };
}

planted! {
    Disk(DiskBug::AppendUnsynced) "append-unsynced": "a node acknowledges appends to its log and never syncs them",
        "all_nodes_lose_unsynced_pages_at_once" => "committed_immutable";
    Disk(DiskBug::AppendAnsweredEarly) "append-answered-early": "a node acknowledges appends 300 ms before it syncs them",
        "all_nodes_lose_unsynced_pages_at_once" => "committed_immutable";
    Disk(DiskBug::VoteUnsynced) "vote-unsynced": "a node answers with its vote and never syncs it",
        "voter_loses_power" => "vote_monotone";
    Disk(DiskBug::LeavesDropped) "leaves-dropped": "one node drops some leaves of applied entries",
        "calm" => "acked_never_lost";
    Party(PartyDiskBug::Verifier) "verifier-unsynced": "a verifier's disk loses its last commit at each crash",
        "ballots_broken_off" => "sheet_opened_once";
    StatusWithoutReadPoint "status-without-read-point": "a node answers from its applied state without a read point",
        "deposed_leader_status" => "permission_reads_never_stale";

    Node(Node::VoteGivenTwice) "vote-given-twice": "a node votes for a second candidate in the same term",
        "split_votes" => "election_safety";
    Node(Node::ShortLogElected) "short-log-elected": "a node votes for a candidate that lacks committed entries",
        "split_votes" => "leader_completeness";
    Node(Node::StartFromSnapshot) "start-from-snapshot": "a restarted node does not replay its log",
        "leader_killed" => "applied_monotone";
    Node(Node::OutcomesForgotten) "outcomes-forgotten": "a restarted node does not rebuild the first answers to commands",
        "leader_killed" => "state_roots_equal";
    Node(Node::OneCosigner) "one-cosigner": "one cosignature is enough for a head with receipts",
        "calm" => "receipts_never_contradict";
    Node(Node::ProofReversed) "proof-reversed": "an inclusion proof has its hashes in the wrong order",
        "calm" => "receipts_never_contradict";
    Node(Node::CosignedUnderRed) "cosigned-under-red": "a node that holds a RED still cosigns positive markers",
        "hostile_coordinator" => "held_reds_withhold_cosignatures";
    Node(Node::AnyTickCounts) "any-tick-counts": "nodes accept ticks that do not advance state time",
        "leader_holds_time_back" => "time_goes_on";
    Node(Node::SnapshotOfOne) "snapshot-of-one": "a node accepts a snapshot whose head only the sender has signed",
        "leader_forges_snapshots" => "state_roots_equal";
    Node(Node::AnyMembership) "any-membership": "a node accepts a membership from the leader that follows from no roster",
        "leader_forges_memberships" => "committed_immutable";

    Verifier(Verifier::VoteForgotten) "vote-forgotten": "a restarted verifier does not look for its earlier vote",
        "ballots_broken_off" => "verifier_votes_once";
    Verifier(Verifier::SheetForgotten) "sheet-forgotten": "a verifier does not store which seal list it has opened",
        "ballots_broken_off" => "sheet_opened_once";
    Verifier(Verifier::NonceDerived) "nonce-derived": "a verifier derives nonces from the vote alone",
        "ballots_broken_off" => "nonce_once";
    Verifier(Verifier::AnyHistoryWitnessed) "any-history-witnessed": "a witness cosigns a head of any history",
        "leader_tells_two_histories" => "one_history_is_signed";
    Actuator(Actuator::DeadAttemptKept) "dead-attempt-kept": "the actuator repeats an attempt for ever after its epoch has ended",
        "organism_faults" => "red_reaches_terminal";
    Gate(Gate::NodesUnasked) "nodes-unasked": "a gate does not ask the nodes about stops before an effect",
        "gate_under_stops" => "gates_obey_latches";
    Gate(Gate::ActuatorUnasked) "actuator-unasked": "a gate does not ask the actuator",
        "gate_under_stops" => "gates_obey_holds";
    Gate(Gate::PushThoughtGone) "push-thought-gone": "a gate treats a push as ended although it can still move its ref",
        "gate_under_stops" => "outcomes_are_true";
    Gate(Gate::FenceStays) "fence-stays": "a relay gives up a push and does not move the fence",
        "late_pushes" => "outcomes_are_true";
    Gate(Gate::CallKeyShared) "call-key-shared": "two effectors claim a call with the same key",
        "calls" => "outcomes_are_true";
    Brain(Brain::EvictsUnsaved) "evicts-unsaved": "a brain is evicted although its checkpoint has failed",
        "brain" => "brains_lose_nothing";

    Journal(Journal::SubjectUnfenced) "subject-unfenced": "a RED on a subject stops nothing",
        "calm" => "nothing_positive_after_latch";
    Journal(Journal::FreezeUnseen) "freeze-unseen": "the journal decides in a frozen scope once the stop is complete",
        "hostile_coordinator" => "nothing_positive_after_latch";
    Journal(Journal::RedLatchedAgain) "red-latched-again": "the journal does not recognise a repeat of the last RED",
        "calm" => "red_never_lost";
    Journal(Journal::UnreadableRedIgnored) "unreadable-red-ignored": "an unreadable RED latches nothing",
        "hostile_coordinator" => "red_never_lost";
    Journal(Journal::GapStopsItsScopeOnly) "gap-stops-its-scope-only": "a RED after a gap stops only its own scope",
        "hostile_coordinator" => "gaps_stop_everything";
    Journal(Journal::AnyReadingCounts) "any-reading-counts": "a tick accepts clock readings of an earlier tick",
        "hostile_coordinator" => "ticks_are_read_anew";
    Journal(Journal::RepeatRefused) "repeat-refused": "the journal refuses a repeated command that it has carried out",
        "deposed_leader_status" => "refused_never_happens";
    Journal(Journal::RepeatRefused) "repeat-answered-anew": "a repeated command gets another answer",
        "hostile_coordinator" => "answers_repeat";
    Journal(Journal::CallerFromTheBody) "caller-from-the-body": "the journal takes the caller's name from the command",
        "hostile_coordinator" => "callers_have_signed";
    Journal(Journal::AnyIngressServes) "any-ingress-serves": "recovery may propose a landing",
        "hostile_coordinator" => "callers_have_signed";
    Journal(Journal::GreenUnchecked) "green-unchecked": "the journal does not check who signed GREEN, and for which intent",
        "hostile_coordinator" => "green_before_decisions";
    Journal(Journal::VerdictBeforeTheFreeze) "verdict-before-the-freeze": "a GREEN from before the freeze is accepted",
        "hostile_coordinator" => "green_before_decisions";
    Journal(Journal::VotesOutsideTheSheet) "votes-outside-the-sheet": "votes count that are not on the seal list",
        "hostile_coordinator" => "decisions_rest_on_votes";
    Journal(Journal::DecisionBelieved) "decision-believed": "the journal trusts the quorum's record without rebuilding it",
        "hostile_coordinator" => "decisions_rest_on_votes";
    Journal(Journal::DissentHidden) "dissent-hidden": "the leaf of the decision lacks a dissent",
        "hostile_coordinator" => "decisions_rest_on_votes";
    Journal(Journal::QuorumCalledHuman) "quorum-called-human": "a quorum's ratification is called human",
        "hostile_coordinator" => "decisions_rest_on_votes";
    Journal(Journal::DeclineApproves) "decline-approves": "a person who declines counts as a person who approves",
        "persons_disagree" => "persons_decide";
    Journal(Journal::DecidedTwice) "decided-twice": "the journal decides an intent a second time",
        "hostile_coordinator" => "one_effect_per_capability";
    Journal(Journal::DecidedTwice) "life-begun-anew": "a new leader decides an intent again, which extends its lifetime",
        "life_across_leaders" => "one_effect_per_capability";
    Journal(Journal::EffectClaimedAgain) "effect-claimed-again": "one marker permits two effects",
        "hostile_coordinator" => "one_effect_per_capability";
    Journal(Journal::AnyCapabilityPrepares) "any-capability-prepares": "a capability prepares another intent",
        "hostile_coordinator" => "steps_in_order";
    Journal(Journal::OutcomeOfAnyMarker) "outcome-of-any-marker": "an outcome is accepted under another marker",
        "hostile_coordinator" => "steps_in_order";
    Journal(Journal::PreparedIsEnough) "prepared-is-enough": "a prepared transaction commits without another check",
        "hostile_coordinator" => "nothing_after_its_end";
    Journal(Journal::ClaimedAfterItsTime) "claimed-after-its-time": "an effect is claimed after its deadline",
        "hostile_coordinator" => "nothing_after_its_end";
    Journal(Journal::EpochUnfenced) "epoch-unfenced": "a stop does not void permissions from before it",
        "hostile_coordinator" => "epochs_fence";
    Journal(Journal::AnybodyActuates) "anybody-actuates": "any key can start a stop",
        "hostile_coordinator" => "one_stop_per_latch";
    Journal(Journal::AttemptSpentTwice) "attempt-spent-twice": "one attempt at a stop is prepared twice",
        "hostile_coordinator" => "one_stop_per_latch";
    Journal(Journal::LatchHasTwoStops) "latch-has-two-stops": "a latch takes another attempt after its stop",
        "hostile_coordinator" => "one_stop_per_latch";
    Journal(Journal::EpochNotPublished) "epoch-not-published": "a stop does not raise the epoch",
        "hostile_coordinator" => "one_stop_per_latch";
    Journal(Journal::ClosedBeforeItsEnd) "closed-before-its-end": "the sentinel can acknowledge a stop before it is complete",
        "hostile_coordinator" => "one_stop_per_latch";
    Journal(Journal::SlotTakenTwice) "slot-taken-twice": "a mission opens although another one has the slot",
        "missions" => "one_mission_works";
    Journal(Journal::MissionHeadIgnored) "mission-head-ignored": "the journal accepts a command that names an old head of its mission",
        "missions" => "mission_heads_have_no_gaps";
    Journal(Journal::StepUnproven) "step-unproven": "a mission leaves its step without proof",
        "missions" => "missions_need_proof";
    Journal(Journal::ClosesOverBranches) "closes-over-branches": "a mission succeeds although a branch is open",
        "missions" => "missions_need_proof";
    Journal(Journal::ClaimForgotten) "claim-forgotten": "the work starts again after each branch",
        "missions" => "missions_return";
    Journal(Journal::ConfirmedUnready) "confirmed-unready": "persons confirm a mission that has not proven its readiness",
        "missions" => "missions_need_proof";
    Journal(Journal::FreezeUnseen) "mission-unfenced": "a mission goes on once the stop in its scope is complete",
        "missions" => "nothing_positive_after_latch";

    Journal(Journal::NumbersRepeated) "numbers-repeated": "a recovery may repeat numbers that lost leaves have issued",
        "nodes_lost" => "permissions_are_used_once";
    Journal(Journal::RevocationsForgotten) "revocations-forgotten": "a recovery forgets which keys were revoked in lost leaves",
        "nodes_lost" => "revoked_stays_revoked";
    Journal(Journal::OtherLeavesKept) "other-leaves-kept": "a recovery may keep other leaves than the root has signed",
        "nodes_lost" => "history_never_forks";
    Journal(Journal::FingerprintUnchecked) "fingerprint-unchecked": "an admission binds another key than its enrolment shows",
        "node_is_replaced" => "admissions_are_decided";
    Journal(Journal::UndecidedRosterStep) "undecided-roster-step": "a leader changes the nodes without a decision",
        "node_is_replaced" => "admissions_are_decided";
    Journal(Journal::LandsUnchecked) "lands-unchecked": "a landing is frozen without a passed receipt of its check",
        "checks" => "landings_are_checked";
    Journal(Journal::RedefinedCheckCounts) "redefined-check-counts": "verifiers decide a landing that redefines its check",
        "checks" => "landings_are_checked";
    Journal(Journal::WeakenedTestsCount) "weakened-tests-count": "verifiers decide a landing that weakens its tests",
        "checks" => "landings_are_checked";
    Journal(Journal::BlockUnchecked) "block-unchecked": "a landing is frozen without the checks of a block that it touches",
        "runs" => "landings_are_checked";
    Journal(Journal::StaleBlockLands) "stale-block-lands": "a landing is frozen for an old boundary of a block",
        "runs" => "landings_are_checked";
    Journal(Journal::RunStartsTwice) "run-starts-twice": "one execution id is acknowledged twice",
        "runs" => "runs_happen_once";
    Journal(Journal::RunDeliversTwice) "run-delivers-twice": "a run accepts a second result",
        "runs" => "runs_happen_once";
    Journal(Journal::RunIgnoresRed) "run-ignores-red": "a run goes on under a RED",
        "runs" => "nothing_positive_after_latch";
    Journal(Journal::AnybodyReviews) "anybody-reviews": "a worker approves its own commit",
        "runs" => "work_is_reviewed";
    Journal(Journal::LandsUnreviewed) "lands-unreviewed": "a worker proposes its commit before the review",
        "runs" => "work_is_reviewed";
    Journal(Journal::CallOverBudget) "call-over-budget": "a program reserves more than the budget",
        "runs" => "budgets_cover_calls";
    Journal(Journal::PromotedUnmeasured) "promoted-unmeasured": "a grant rises without a measurement",
        "evidence" => "promotions_are_measured";
    Journal(Journal::CommitCountsTwice) "commit-counts-twice": "each landing of one commit is a case",
        "evidence" => "promotions_are_measured";
    Journal(Journal::OneRunnerSuffices) "one-runner-suffices": "a measurement counts without a second runner",
        "evidence" => "promotions_are_measured";
    Journal(Journal::OtherBytesTested) "other-bytes-tested": "a gate of a release passes on other files than those of the manifest",
        "evidence" => "releases_are_tested";
    Journal(Journal::OtherBytesPromoted) "other-bytes-promoted": "a promotion names another digest than that of the tested manifest",
        "evidence" => "releases_are_tested";
    Journal(Journal::SilenceApproves) "silence-approves": "a release is promoted without a review",
        "evidence" => "releases_are_tested";
    Journal(Journal::SourceUnfenced) "source-unfenced": "a RED on a release's source repository does not stop its promotion",
        "all_workloads" => "nothing_positive_after_latch";
    Journal(Journal::StoppedPersonDecides) "stopped-person-decides": "a stopped person approves or judges",
        "all_workloads" => "nothing_positive_after_latch";
    Journal(Journal::StoppedSubjectProposes) "stopped-subject-proposes": "a stopped subject proposes",
        "leavers" => "subjects_are_covered";
    Journal(Journal::RevokedPersonKeepsClients) "revoked-person-keeps-clients": "the computer of a revoked person stays enrolled",
        "leavers" => "subjects_are_covered";
    Journal(Journal::RevocationIsLost) "revocation-is-lost": "a waiting revocation ends with its intent",
        "leavers" => "revocations_return";
    Journal(Journal::StoppedRunnerProves) "stopped-runner-proves": "a stopped runner proves a step of a mission",
        "all_workloads" => "nothing_positive_after_latch";
    Journal(Journal::MissionIgnoresRepository) "mission-ignores-repository": "a RED on a repository does not stop a mission's steps in it",
        "all_workloads" => "nothing_positive_after_latch";
    Journal(Journal::ResultOutlivesStop) "result-outlives-stop": "a check result from before its runner's stop counts after the reset",
        "all_workloads" => "nothing_positive_after_latch";
    Journal(Journal::UndoneIsReleased) "undone-is-released": "a commit is released after its rollback",
        "all_workloads" => "only_landed_commits_count";
    Journal(Journal::FreeHeadIsBase) "free-head-is-base": "the head of a free branch counts as a base",
        "all_workloads" => "only_landed_commits_count";
    Journal(Journal::RequestOutlivesStop) "request-outlives-stop": "a landing request goes on after a RED in its scope",
        "queue" => "requests_land_once";
    Journal(Journal::AnySubjectCarries) "any-subject-carries": "an agent builds its own request",
        "queue" => "requests_land_once";
    Journal(Journal::GateSwapsTheCommit) "gate-swaps-the-commit": "a gate builds another commit than the exact one",
        "queue" => "requests_land_once";
    Journal(Journal::CommittedRequestRetries) "committed-request-retries": "a request goes on without its committed intent",
        "queue" => "requests_land_once";
    Journal(Journal::UnlandedBaseCounts) "unlanded-base-counts": "an entry is frozen before its base has landed",
        "queue" => "bases_have_landed";
    Journal(Journal::BlamedForEarlierEntry) "blamed-for-earlier-entry": "an entry ends for the failure of an earlier one",
        "queue" => "bases_have_landed";
    Journal(Journal::ApprovalCoversAnyChange) "approval-covers-any-change": "an approval counts for another change",
        "queue" => "approvals_bind_changes";
    Journal(Journal::ApprovalOutlivesEpoch) "approval-outlives-epoch": "the approval of a change counts after a stop",
        "queue" => "approvals_bind_changes";
    Journal(Journal::ChangeUnconfirmed) "change-unconfirmed": "an approved change is decided without confirmations",
        "queue" => "approvals_bind_changes";
    Journal(Journal::ReviewIsDecided) "review-is-decided": "a review is decided like another intent",
        "queue" => "approvals_bind_changes";
    Journal(Journal::ChildOutlivesParent) "child-outlives-parent": "a request goes on after the removal of its parent",
        "queue_stacks" => "refusals_stay";
    Journal(Journal::RemovedWorkLands) "removed-work-lands": "the journal forgets a removal from the queue",
        "queue_stacks" => "refusals_stay";
    Journal(Journal::RefusedLinesLand) "refused-lines-land": "a copy of removed work lands without persons",
        "queue_stacks" => "refusals_stay";
    Journal(Journal::AnyChangeIsHarmless) "any-change-is-harmless": "an approval survives the revocation of a grant",
        "queue_approvals" => "approvals_bind_changes";
    Journal(Journal::CallRepeats) "call-repeats": "the journal freezes a call that repeats another one against its rule",
        "repeated_calls" => "calls_run_once";
    Sentinel(Sentinel::StandingForgotten) "standing-forgotten": "the sentinel does not sign its REDs again after a recovery",
        "nodes_lost" => "reds_outlive_the_journal";
    Node(Node::AnyHistoryJoins) "any-history-joins": "nodes accept a node with the store of a lost history",
        "nodes_lost" => "old_nodes_are_refused";
    Journal(Journal::ReplacementUnchecked) "replacement-unchecked": "the root replaces a verifier without naming its old keys",
        "verifiers_lost" => "replaced_keys_are_void";
    Verifier(Verifier::KeptHeadIgnored) "kept-head-ignored": "a new witness cosigns a journal without the kept head",
        "verifiers_lost" => "one_history_is_signed";
    Journal(Journal::DecidedBeforeNewKey) "decided-before-new-key": "persons decide a change before new verifiers have made a key",
        "verifiers_lost" => "new_verifiers_make_a_key";
    Journal(Journal::AnybodyActuates) "old-actuator-counts": "the key of a replaced actuator can start a stop",
        "stop_path_lost" => "replaced_keys_are_void";
    Sentinel(Sentinel::FormerRedsForgotten) "former-reds-forgotten": "a new sentinel does not raise a RED that only the actuator has",
        "stop_path_lost" => "reds_outlive_the_sentinel";
}

/// Defects that violate no invariant, but stall the organism. With such a defect, its scenario must fail by itself.
pub const STALLING: [Planted; 4] = [
    stalling(
        Plant::Node(Node::SlowAppendsRepeated),
        "slow-appends-repeated",
        "a leader begins a slow append again after each heartbeat",
        "narrow_link",
    ),
    stalling(
        Plant::Node(Node::CampaignsUnasked),
        "campaigns-unasked",
        "a node campaigns without asking a majority first",
        "follower_returns",
    ),
    stalling(
        Plant::Node(Node::UnfitLeaderStays),
        "unfit-leader-stays",
        "a leader that cannot reach the parties keeps the lead",
        "leader_loses_parties",
    ),
    stalling(
        Plant::Actuator(Actuator::RereadsEarly),
        "rereads-early",
        "the actuator returns to its first open latch before it can reach the journal's end",
        "actuator_lags",
    ),
];

const fn stalling(plant: Plant, name: &'static str, what: &'static str, scenario: &'static str) -> Planted {
    Planted { name, what, plant, scenario, invariant: "the scenario" }
}

/// The planted fault with this name.
pub fn find(name: &str) -> Option<&'static Planted> {
    ALL.iter().chain(const { &STALLING }).find(|it| it.name == name)
}

impl Plant {
    /// The bug that this defect puts into the nodes' disks. `DiskBug::None` for any other kind of defect.
    pub fn disk_bug(self) -> DiskBug {
        match self {
            Plant::Disk(disk_bug) => disk_bug,
            _ => DiskBug::None,
        }
    }

    /// Switches a check off until the returned guard is dropped. The switch works on this thread only, on
    /// which the whole simulated world runs.
    pub fn switch_off(self) -> Box<dyn Any> {
        match self {
            Plant::Disk(_) | Plant::StatusWithoutReadPoint => Box::new(()),
            Plant::Party(bug) => Box::new(bug.plant()),
            Plant::Journal(bug) => Box::new(bug.plant()),
            Plant::Node(bug) => Box::new(bug.plant()),
            Plant::Verifier(bug) => Box::new(bug.plant()),
            Plant::Sentinel(bug) => Box::new(bug.plant()),
            Plant::Actuator(bug) => Box::new(bug.plant()),
            Plant::Gate(bug) => Box::new(bug.plant()),
            Plant::Brain(bug) => Box::new(bug.plant()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{invariants, scenarios};

    /// Defects that need a power loss between two writes of one disk, an incomplete restore or a damaged file. The tests of
    /// `redlatch-raft` plant and find them.
    const FOUND_BY_CLUSTER_TESTS: [Node; 4] =
        [Node::PromisesUnsynced, Node::RestoredUnconfirmed, Node::HalfRestoredOpens, Node::MovedUnread];

    /// Found by the tests of `redlatch-actuator`.
    const FOUND_BY_UNIT_TESTS: [Actuator; 1] = [Actuator::HoldKept];

    /// Defects that only a new history of the journal shows. The tests of `redlatch-gate` plant and find them.
    const FOUND_BY_GATE_TESTS: [Gate; 3] =
        [Gate::EarlierHistoryAnswers, Gate::EarlierHistoryPermits, Gate::LostClaimsForgotten];

    /// Defects of an outbox that enters a new history. The tests of `redlatch-watch` plant and find them.
    const FOUND_BY_OUTBOX_TESTS: [Sentinel; 2] = [Sentinel::LostRedsIgnored, Sentinel::EarlierLeavesCount];

    /// Defects of a witness that enters a new history. In a whole process the trust policy refuses old heads too, so
    /// the tests of `redlatch-ballot` plant and find them.
    const FOUND_BY_WITNESS_TESTS: [Verifier; 2] = [Verifier::OldHistoryWitnessed, Verifier::LostLeavesIgnored];

    #[test]
    fn every_invariant_has_a_planted_fault() {
        let found: BTreeSet<&str> = ALL.iter().map(|it| it.invariant).collect();
        let all: BTreeSet<&str> = invariants::ALL.iter().map(|it| it.id).collect();
        assert_eq!(found, all);
    }

    #[test]
    fn names_are_unique_and_scenarios_exist() {
        let names: BTreeSet<&str> = ALL.iter().map(|it| it.name).collect();
        assert_eq!(names.len(), ALL.len());
        assert!(ALL.iter().all(|it| scenarios::find(it.scenario).is_some()));
    }

    #[test]
    fn every_check_that_only_this_world_switches_off_is_planted() {
        let planted = |plant| ALL.iter().chain(&STALLING).any(|it| it.plant == plant);
        let nodes = Node::ALL.iter();
        let nodes = nodes.filter(|bug| !FOUND_BY_CLUSTER_TESTS.contains(bug));
        assert!(nodes.copied().map(Plant::Node).all(planted));
        let verifiers = Verifier::ALL.iter();
        let verifiers = verifiers.filter(|bug| !FOUND_BY_WITNESS_TESTS.contains(bug));
        assert!(verifiers.copied().map(Plant::Verifier).all(planted));
        let sentinels = Sentinel::ALL.iter();
        let sentinels = sentinels.filter(|bug| !FOUND_BY_OUTBOX_TESTS.contains(bug));
        assert!(sentinels.copied().map(Plant::Sentinel).all(planted));
        let actuators = Actuator::ALL.iter();
        let actuators = actuators.filter(|bug| !FOUND_BY_UNIT_TESTS.contains(bug));
        assert!(actuators.copied().map(Plant::Actuator).all(planted));
        let gates = Gate::ALL.iter();
        let gates = gates.filter(|bug| !FOUND_BY_GATE_TESTS.contains(bug));
        assert!(gates.copied().map(Plant::Gate).all(planted));
    }
}
