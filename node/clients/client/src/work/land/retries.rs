//! Decides whether `Client::land` makes another attempt after a failed one. This module reads no clock, and asks no
//! node.
//!
//! The usual reason for another attempt is that another landing has moved the branch first.

use std::time::Duration;

use redlatch_types::{EventId, IntentDigest, Refusal};

use super::Land;
use crate::failure::{Failure, FailureCause};

/// Most lost races after which a landing is tried again.
const RACES_MAX: u32 = 64;

/// The options of one attempt. They take the place of the same fields of [`Land`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AttemptOptions {
    /// What is left of the caller's time limit.
    pub(super) wait: Option<Duration>,
    pub(super) is_durable: bool,
    pub(super) intent: Option<IntentDigest>,
    pub(super) event_id: Option<EventId>,
    /// Whether the attempt looks for an open intent of the same landing, to continue it.
    pub(super) may_find_intent: bool,
}

impl AttemptOptions {
    pub(super) fn first(arguments: &Land) -> AttemptOptions {
        let Land { wait, is_durable, intent, event_id, .. } = *arguments;
        AttemptOptions { wait, is_durable, intent, event_id, may_find_intent: intent.is_none() && event_id.is_none() }
    }
}

/// A failure, and what the attempt has tried.
pub(super) struct FailedAttempt {
    pub(super) failure: Failure,
    /// Whether the attempt has continued an earlier command that the caller has named.
    pub(super) is_repeat: bool,
    pub(super) creates_ref: bool,
    /// Whether the attempt has continued an open intent that it has found.
    pub(super) has_found_intent: bool,
}

impl From<Failure> for FailedAttempt {
    /// An attempt that has failed before it had a route.
    fn from(failure: Failure) -> FailedAttempt {
        FailedAttempt { failure, is_repeat: false, creates_ref: false, has_found_intent: false }
    }
}

/// Whether and how another attempt follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetryDecision {
    Never,
    /// Retry after a pause, because another landing, or a person's decline, has come first.
    AfterPause,
    /// Retry with a new intent, because the open intent that the attempt continued has ended.
    WithNewIntent,
    /// Retry only if a change to the organism has caused the failure. The caller must ask the nodes about that.
    IfOrganismChanged,
}

/// What a landing remembers between its attempts.
pub(super) struct Retries {
    options: AttemptOptions,
    /// Whether each attempt rebases or merges the change on the branch's current tip.
    follows_branch: bool,
    lost_races: u32,
    /// Whether the last attempt has found a branch that differed from the journal for no known reason.
    was_drift: bool,
}

impl Retries {
    pub(super) fn new(arguments: &Land) -> Retries {
        let follows_branch = arguments.rebase || arguments.pull_request.is_some();
        Retries { options: AttemptOptions::first(arguments), follows_branch, lost_races: 0, was_drift: false }
    }

    /// The options of the next attempt.
    pub(super) fn options(&self) -> AttemptOptions {
        self.options
    }

    /// Subtracts the duration of an attempt from the time limit.
    pub(super) fn spend(&mut self, time: Duration) {
        self.options.wait = self.options.wait.map(|it| it.saturating_sub(time));
    }

    /// Makes the next attempt a new landing. This is called after the request was withdrawn because the gate's service
    /// had stopped.
    pub(super) fn after_service_stop(&mut self) {
        self.options.intent = None;
        self.options.event_id = None;
    }

    /// Decides what follows a failed attempt.
    pub(super) fn after(&mut self, attempt: &FailedAttempt) -> RetryDecision {
        if attempt.is_repeat || self.options.wait == Some(Duration::ZERO) {
            return RetryDecision::Never;
        }
        self.options.event_id = None;
        let failure = &attempt.failure;
        // The landing of a new branch names the tip of the branch from which it forks. If that tip moves, the same
        // commit can be proposed again, so this retry needs no `--rebase`.
        let may_follow = (self.follows_branch || attempt.creates_ref) && self.lost_races < RACES_MAX;
        // When persons decline work in a repository for the first time, the journal refuses the other open landings of
        // that repository with `WrongVariant`. Such a landing is proposed once more.
        let is_first_decline = self.lost_races == 0 && failure.refusal == Some(Refusal::WrongVariant);
        if (may_follow && self.has_lost_a_race(failure)) || is_first_decline {
            self.lost_races += 1;
            return RetryDecision::AfterPause;
        }
        if attempt.has_found_intent && (failure.is_caused_by_outage() || failure.refusal == Some(Refusal::Expired)) {
            self.options.may_find_intent = false;
            return RetryDecision::WithNewIntent;
        }
        RetryDecision::IfOrganismChanged
    }

    /// Whether a landing has failed only because another one came first. A single drift may come from a race, but the
    /// second drift in a row does not count as one. Records the drift for the next call.
    fn has_lost_a_race(&mut self, failure: &Failure) -> bool {
        use FailureCause::{BranchMoved, Drift, LandingUnreported};
        let is_drift = failure.cause == Some(Drift);
        let is_lasting = self.was_drift && is_drift;
        self.was_drift = is_drift;
        !is_lasting && matches!(failure.cause, Some(BranchMoved | LandingUnreported | Drift))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::RetryDecision::{AfterPause, IfOrganismChanged, Never, WithNewIntent};
    use super::*;
    use crate::failure::refused;

    fn exact() -> Land {
        Land::new("", "main", "HEAD")
    }

    fn rebasing() -> Land {
        Land { rebase: true, ..exact() }
    }

    fn failed(refusal: Refusal) -> FailedAttempt {
        refused(refusal).into()
    }

    fn moved() -> FailedAttempt {
        refused(Refusal::StaleHead).caused_by(FailureCause::BranchMoved).into()
    }

    fn offline() -> FailedAttempt {
        refused(Refusal::InsufficientQuorum).caused_by(FailureCause::VerifiersOffline).into()
    }

    fn found(attempt: FailedAttempt) -> FailedAttempt {
        FailedAttempt { has_found_intent: true, ..attempt }
    }

    #[test]
    fn decides_the_retry_by_the_arguments_and_the_failure() {
        for (case, arguments, attempt, expected) in [
            ("race of an exact commit", exact(), moved(), IfOrganismChanged),
            ("race of a rebase", rebasing(), moved(), AfterPause),
            ("race of a pull request", Land { pull_request: Some(1), ..exact() }, moved(), AfterPause),
            ("race of a new branch", exact(), FailedAttempt { creates_ref: true, ..moved() }, AfterPause),
            ("race of a repeat", exact(), FailedAttempt { is_repeat: true, creates_ref: true, ..moved() }, Never),
            ("no time left", Land { wait: Some(Duration::ZERO), ..rebasing() }, moved(), Never),
            ("first decline", exact(), failed(Refusal::WrongVariant), AfterPause),
            ("found intent expires", exact(), found(failed(Refusal::Expired)), WithNewIntent),
            ("found intent meets an outage", exact(), found(offline()), WithNewIntent),
            ("found intent meets a stop", exact(), found(failed(Refusal::RedLatched)), IfOrganismChanged),
            ("own intent expires", exact(), failed(Refusal::Expired), IfOrganismChanged),
            ("own intent meets an outage", exact(), offline(), IfOrganismChanged),
            ("new epoch", rebasing(), failed(Refusal::EpochFenced), IfOrganismChanged),
        ] {
            let mut retries = Retries::new(&arguments);
            assert_eq!(retries.after(&attempt), expected, "{case}");
            assert_eq!(retries.options().may_find_intent, expected != WithNewIntent, "{case}");
        }
    }

    #[test]
    fn limits_the_retries_after_races_and_declines() {
        for (attempt, limit) in [(moved(), RACES_MAX), (failed(Refusal::WrongVariant), 1)] {
            let mut retries = Retries::new(&rebasing());
            for _ in 0..limit {
                assert_eq!(retries.after(&attempt), AfterPause);
            }
            assert_eq!(retries.after(&attempt), IfOrganismChanged);
        }
    }

    #[test]
    fn a_retry_has_the_remaining_time_and_a_new_event_id() {
        let arguments = Land { wait: Some(Duration::from_secs(10)), event_id: Some(EventId(Digest::ZERO)), ..exact() };
        let mut retries = Retries::new(&arguments);
        retries.spend(Duration::from_secs(4));
        assert_eq!(retries.after(&failed(Refusal::EpochFenced)), IfOrganismChanged);
        assert_eq!(retries.options().wait, Some(Duration::from_secs(6)));
        assert_eq!(retries.options().event_id, None);
        retries.spend(Duration::from_secs(7));
        assert_eq!(retries.after(&failed(Refusal::EpochFenced)), Never);
    }

    #[test]
    fn continues_no_earlier_command_after_the_service_has_stopped() {
        let arguments =
            Land { intent: Some(IntentDigest(Digest::ZERO)), event_id: Some(EventId(Digest::ZERO)), ..exact() };
        let mut retries = Retries::new(&arguments);
        retries.after_service_stop();
        assert_eq!(retries.options(), AttemptOptions { may_find_intent: false, ..AttemptOptions::first(&exact()) });
    }
}
