//! Why an intent does not commit, whether waiting can help, and what the reader can do.
//!
//! One refusal code has several causes: `sentinel_required` follows a RED, an ended epoch, a forbidden branch and an
//! outage. `land`, `approve`, `intent show` and the console all take the cause from here. Nothing here is proven. A
//! lying node can make a command give up, but cannot make it succeed.

use std::time::Duration;

use futures::future::join;
use redlatch_ballot::tally::Floors;
use redlatch_journal::IndexKey;
use redlatch_journal::summary;
use redlatch_link::exit::ExitCode;
use redlatch_model::view::void_reason;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Event, Ground};
use redlatch_types::records::{AuthorityVariant, SovereignActionIntentV1, Text, Verdict};
use redlatch_types::{AutonomyEpoch, Bytes, Canonical, IntentDigest, LatchNumber, Refusal};

use super::votes;
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;

/// Timeout for a node to prove a leaf or to report progress. The command then continues without the answer.
pub(super) const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The stage of an undecided intent, as nodes report it.
pub(super) const UNDECIDED_STAGE: &str = "frozen";

/// The cause under a stop.
pub(crate) const STOPPED: &str = "a RED or another stop covers this intent";
const EPOCH_ENDED: &str = "a change or a stop of the organism has ended the epoch of this intent";
/// The cause for the loser of two landings.
pub(crate) const BRANCH_MOVED: &str = "the branch has moved on";
/// The cause if there is nothing to land.
pub(crate) const ALREADY_LANDED: &str = "the commit is already the head of the branch";
const GRANT_ENDED: &str = "the proposer's grant has expired or is used up";
const CANARY_SPENT: &str = "the canary of the proposer's grant allows nothing more now";
const RESERVED: &str = "an earlier intent on the same resource is not carried out yet";
const WITHHELD: &str = "the sentinel withholds GREEN";
const SENTINEL_SILENT: &str = "the sentinel does not answer, or cannot judge yet";
const STOP_PATH_UNTESTED: &str = "the stop path has no recent successful test";
const OFFLINE: &str = "too many verifiers are offline";
const ROSTER_CHANGED: &str = "the nodes or the verifiers have changed during the ballot";
/// The cause if a policy decides, and the evidence does not satisfy it.
pub(crate) const RECEIPTS_MISSING: &str =
    "a policy decides, and the evidence lacks a gate receipt that its clause requires";

const AFTER_STOP: &str =
    "redlatch status shows the stop; persons end it with redlatch propose reset; then propose the action again";
const AFTER_EPOCH: &str =
    "no approval can revive this intent: propose the action again, for a landing with redlatch land";
const AFTER_RULE: &str = "the sentinel's rules do not allow this resource: choose another one, or ask the sentinel's administrator to allow it";

/// Parts of a cause, and the hint for each. The first match counts. A withdrawal stores only the text, and the sentinel
/// gives its reasons only as text.
const HINTS: [(&str, &str); 18] = [
    ("is in a forbidden resource", AFTER_RULE),
    ("is not in an allowed resource", AFTER_RULE),
    (STOPPED, AFTER_STOP),
    ("RED covers the intent", AFTER_STOP),
    (EPOCH_ENDED, AFTER_EPOCH),
    ("an epoch that has ended", AFTER_EPOCH),
    (
        BRANCH_MOVED,
        "redlatch land --rebase rebases and lands; if you pass --evidence, fetch the branch, rebase on it, attest the new commit, and run redlatch land again",
    ),
    (ALREADY_LANDED, "there is nothing to land"),
    (CANARY_SPENT, "redlatch autonomy says until when; run redlatch land again, and persons decide"),
    (
        GRANT_ENDED,
        "see redlatch governance; a daily budget returns at midnight UTC; an operator renews a grant with redlatch propose grant renew SUBJECT; until then persons can decide a landing: redlatch land --ask",
    ),
    (RESERVED, "redlatch intent list shows that intent as committed, and redlatch intent show says how to finish it"),
    (
        "pieces of evidence",
        "the sentinel needs more evidence: run redlatch gate attest, and pass each receipt with --evidence",
    ),
    (" has more than ", "the sentinel limits the rate of intents: wait for that time, then propose the action again"),
    (WITHHELD, "this is final for the intent: remove that cause, then propose the action again"),
    (SENTINEL_SILENT, "check that the sentinel runs and reaches the nodes; a landing that gave up must then run again"),
    (
        STOP_PATH_UNTESTED,
        "check with redlatch status that the sentinel and the actuator run; a landing that gave up must then run again",
    ),
    (OFFLINE, "bring these verifiers back, then propose the action again"),
    (
        RECEIPTS_MISSING,
        "redlatch constitution lists the required gates: run redlatch gate attest --gate-id NAME for each, and pass the receipts with --evidence",
    ),
];

/// Whether an intent can still commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prospect {
    /// It commits once the obstacle is gone.
    Waiting,
    /// An outage or a new roster has ended its ballot. The same proposal can succeed as a new intent.
    Interrupted,
    /// It never commits.
    Over,
}

/// Why an intent has not committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The refusal code. A newer node may report one that this build does not know.
    pub(crate) code: String,
    /// The cause in words. Empty if the code says all that is known.
    pub(crate) what: String,
    /// Whether waiting can help.
    pub(crate) prospect: Prospect,
}

/// The current rules, and the current state of an intent's resource.
pub(crate) struct Surroundings {
    pub(super) rules: InForce,
    pub(super) resource: v1::ResourceResponse,
}

impl Surroundings {
    /// Returns `None` if no node answers in time. Call this before asking for the progress: an intent that commits
    /// changes its own surroundings, and the later progress then shows the commit.
    pub(crate) async fn fetch(
        client: &Client,
        intent: &SovereignActionIntentV1,
        timeout: Duration,
    ) -> Option<Surroundings> {
        let resource = intent.payload.resource().id();
        let (rules, resource) = join(client.nodes.governance(timeout), client.nodes.resource(resource, timeout)).await;
        Some(Surroundings { rules: InForce::read(&rules.ok()?).ok()?, resource: resource.ok()? })
    }

    /// What the verifiers' decision needs. `None` for other decisions, and if the rules have changed since the freeze.
    pub(crate) fn floors(&self, intent: &SovereignActionIntentV1) -> Option<Floors> {
        let spec = &self.rules.constitution.independence_spec;
        let applies = intent.required_authority_variant == AuthorityVariant::AgentQuorum
            && spec.digest() == intent.independence_spec_digest;
        applies.then(|| Floors::of(&self.rules.kernel, spec))
    }

    /// The change since the freeze that has voided the intent.
    pub(super) fn void_reason(&self, intent: &SovereignActionIntentV1) -> Option<Refusal> {
        let (rules, version) = (&self.rules, self.resource.store_version);
        void_reason(intent, &rules.epoch, rules.grounds.iter(), version)
    }

    /// Why an intent that is not committed never will be, at state time `now`.
    fn cause(&self, intent: &SovereignActionIntentV1, is_decided: bool, now: u64) -> Option<Cause> {
        Some(match self.void_reason(intent) {
            Some(Refusal::StaleHead) => self.stale_head(intent),
            Some(refusal) if is_decided => Cause::of_refusal(refusal),
            // The sentinel is asked first, so the missing GREEN is the code.
            Some(refusal) => {
                let what = format!("{} ({})", usual_cause(refusal), refusal.code());
                Cause::over(Refusal::SentinelRequired, what)
            }
            None => self.ended_grant(intent, now)?,
        })
    }

    fn stale_head(&self, intent: &SovereignActionIntentV1) -> Cause {
        let what = match (intent.payload.land(), &self.resource.head) {
            (Some(land), Some(head)) if land.new.0 == *head => ALREADY_LANDED.to_owned(),
            (Some(land), Some(head)) if land.old.0 != *head => {
                format!("{BRANCH_MOVED} to {}", summary::head(&Bytes(head.clone())))
            }
            _ => "another intent on the same resource came first".to_owned(),
        };
        Cause::over(Refusal::StaleHead, what)
    }

    fn ended_grant(&self, intent: &SovereignActionIntentV1, now: u64) -> Option<Cause> {
        let id = intent.applicable_grant_id?;
        let (grant, _) = self.rules.grants.iter().find(|(it, _)| it.id() == id)?;
        if now >= grant.expires_at {
            return Some(Cause::over(Refusal::Expired, GRANT_ENDED));
        }
        let what = self.rules.canary_pause(grant, now).map_or(GRANT_ENDED, |_| CANARY_SPENT);
        (!self.rules.allows_more(grant, now)).then(|| Cause::over(Refusal::BudgetExceeded, what))
    }
}

/// What is known about an intent at one moment.
pub(crate) struct Observation<'a> {
    pub(crate) intent: &'a SovereignActionIntentV1,
    pub(crate) surroundings: Option<&'a Surroundings>,
    pub(crate) progress: &'a v1::ProgressResponse,
    pub(crate) floors: Option<Floors>,
    /// State time, or an earlier time.
    pub(crate) now: u64,
}

impl Observation<'_> {
    /// Why the intent has not committed. `None` if nothing is known to be in its way.
    pub(crate) fn cause(&self) -> Option<Cause> {
        let stage = self.progress.stage.as_str();
        // From PREPARE on, a leaf of the journal says how the intent ends.
        let is_open = stage == UNDECIDED_STAGE || stage == "authorized";
        let surroundings = self.surroundings.filter(|_| is_open);
        let is_decided = stage != UNDECIDED_STAGE;
        let void = surroundings.and_then(|it| it.cause(self.intent, is_decided, self.now));
        void.or_else(|| self.reported_cause())
    }

    /// The cause behind the refusal that the leader reports.
    fn reported_cause(&self) -> Option<Cause> {
        let progress = self.progress;
        let by_policy = self.intent.required_authority_variant == AuthorityVariant::Policy;
        let (what, prospect) = match progress.refusal.parse::<Refusal>() {
            _ if progress.refusal.is_empty() => return None,
            Ok(Refusal::SentinelRequired) => self.missing_green(),
            Ok(Refusal::InsufficientQuorum) if by_policy => (RECEIPTS_MISSING.to_owned(), Prospect::Over),
            Ok(Refusal::InsufficientQuorum | Refusal::InsufficientIndependence) if progress.over => {
                self.missing_votes()
            }
            Ok(Refusal::StaleRoster) => (ROSTER_CHANGED.to_owned(), self.or(Prospect::Interrupted)),
            Ok(refusal) if is_permanent(refusal) => return Some(Cause::of_refusal(refusal)),
            Ok(refusal) => (usual_cause(refusal).to_owned(), self.or(Prospect::Over)),
            Err(_) => (String::new(), self.or(Prospect::Over)),
        };
        Some(Cause { code: progress.refusal.clone(), what, prospect })
    }

    /// [`Prospect::Waiting`] while the leader still tries, or else `ended`.
    fn or(&self, ended: Prospect) -> Prospect {
        match self.progress.over {
            true => ended,
            false => Prospect::Waiting,
        }
    }

    fn missing_green(&self) -> (String, Prospect) {
        let progress = self.progress;
        let code = Refusal::SentinelRequired.code();
        if progress.verdict == Verdict::Withheld.word() {
            let what = format!("{WITHHELD}: {}", progress.verdict_reason);
            return (what, Prospect::Over);
        }
        // The journal refuses a step in spite of a GREEN only while the stop path is not proven.
        let what = match progress.notes.iter().any(|it| it.contains(code)) {
            true => STOP_PATH_UNTESTED,
            false => SENTINEL_SILENT,
        };
        (what.to_owned(), self.or(Prospect::Interrupted))
    }

    fn missing_votes(&self) -> (String, Prospect) {
        let reported: Vec<_> = self.progress.votes.iter().map(votes::of_node).collect();
        match &votes::needed_back(self.floors, &reported)[..] {
            [] => (String::new(), Prospect::Over),
            offline => {
                let what = format!("{OFFLINE}: {}", offline.join(", "));
                (what, Prospect::Interrupted)
            }
        }
    }
}

impl Cause {
    /// A cause that ends the intent.
    pub(crate) fn over(refusal: Refusal, what: impl Into<String>) -> Cause {
        Cause { code: refusal.code().to_owned(), what: what.into(), prospect: Prospect::Over }
    }

    /// A refusal of the journal that ends the intent.
    pub(crate) fn of_refusal(refusal: Refusal) -> Cause {
        Cause::over(refusal, usual_cause(refusal))
    }

    /// `None` if this build does not know the code.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.code.parse().ok()
    }

    /// Whether offline verifiers have ended the ballot.
    pub(super) fn is_outage_of_verifiers(&self) -> bool {
        self.what.starts_with(OFFLINE)
    }

    /// What the reader can do.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        hint_in(&self.what).or(self.refusal().map(Refusal::hint))
    }

    /// The failure with which a command ends: the code, its meaning, the cause and the hint.
    pub(crate) fn failure(&self) -> Failure {
        let refusal = self.refusal();
        let refusal = refusal.map_or_else(|| self.code.clone(), |it| it.to_string());
        let text = match self.what.as_str() {
            "" => format!("refused: {refusal}"),
            ALREADY_LANDED => format!("refused: {}: {ALREADY_LANDED}", self.code),
            what => format!("refused: {refusal} Cause: {what}."),
        };
        Failure {
            hint: self.hint().map(str::to_owned),
            refusal: self.refusal(),
            // Parts of the text come from a node.
            ..Failure::new(ExitCode::Refused, Text::lossy(&text).to_string())
        }
    }
}

/// Whether the journal refuses the same step of the same intent again, however long the leader tries.
fn is_permanent(refusal: Refusal) -> bool {
    matches!(
        refusal,
        Refusal::RedLatched
            | Refusal::Frozen
            | Refusal::EpochFenced
            | Refusal::StaleHead
            | Refusal::StaleScope
            | Refusal::CandidateMismatch
            | Refusal::WrongVariant
            | Refusal::KernelFloor
            | Refusal::NotMeasured
    )
}

/// The cause of a refusal that has only one.
fn usual_cause(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::RedLatched | Refusal::Frozen => STOPPED,
        Refusal::EpochFenced => EPOCH_ENDED,
        Refusal::BudgetExceeded => GRANT_ENDED,
        Refusal::ResourceReserved => RESERVED,
        _ => "",
    }
}

/// The hint for the cause that a text names.
pub(super) fn hint_in(text: &str) -> Option<&'static str> {
    let found = HINTS.iter().find(|(part, _)| text.contains(part));
    found.map(|(_, hint)| *hint)
}

impl Failure {
    /// Whether an outage has ended the decision, so that the same proposal can succeed later.
    pub fn is_caused_by_outage(&self) -> bool {
        let causes = [OFFLINE, SENTINEL_SILENT, STOP_PATH_UNTESTED, ROSTER_CHANGED];
        causes.iter().any(|it| self.text.contains(&format!("Cause: {it}")))
            && self.refusal != Some(Refusal::CheckMissing)
    }
}

/// Checks that an approval of an undecided intent can still lead to its commit.
pub async fn check_approvable(
    client: &Client,
    digest: IntentDigest,
    intent: &SovereignActionIntentV1,
) -> Result<(), Failure> {
    let surroundings = Surroundings::fetch(client, intent, NODE_TIMEOUT).await;
    let progress = client.nodes.progress(digest, NODE_TIMEOUT).await;
    let progress = progress.unwrap_or_default();
    let observation =
        Observation { intent, surroundings: surroundings.as_ref(), progress: &progress, floors: None, now: 0 };
    match observation.cause() {
        Some(cause) if cause.prospect == Prospect::Over && progress.stage == UNDECIDED_STAGE => Err(cause.failure()),
        _ if progress.stage != UNDECIDED_STAGE && is_voided(client, digest).await => {
            Err(Cause::of_refusal(Refusal::EpochFenced).failure())
        }
        _ => Ok(()),
    }
}

/// Whether a change to the organism has ended the intent.
async fn is_voided(client: &Client, intent: IntentDigest) -> bool {
    let end = client.nodes.leaf(At::IndexKey(IndexKey::Ended(intent).to_bytes()), NODE_TIMEOUT).await;
    end.is_ok_and(|(_, leaf)| matches!(Event::from_canonical(&leaf), Ok(Event::Voided(..))))
}

/// The stops and the epoch at the time of a proposal. They tell a change of the organism from a stop.
pub struct Circumstances {
    epoch: AutonomyEpoch,
    stops: (LatchNumber, u64, Vec<Ground>),
}

impl Circumstances {
    /// The circumstances under these rules.
    pub async fn of(client: &Client, rules: &InForce) -> Result<Circumstances, Failure> {
        let latch = client.signed_status().await?.record().latch_epoch;
        Ok(Circumstances { epoch: rules.epoch.autonomy_epoch, stops: (latch, rules.root_acts, rules.grounds.clone()) })
    }

    /// Whether a proposal has failed only because a change to the organism came between. Never after a stop.
    pub async fn allow_another_proposal(&self, client: &Client, failure: &Failure) -> bool {
        // A renewal or promotion gives the named grant another id.
        let may_be_void = matches!(failure.refusal, Some(Refusal::EpochFenced | Refusal::Unauthorized))
            || hint_in(&failure.text) == Some(AFTER_EPOCH);
        if failure.code != ExitCode::Refused || !may_be_void {
            return false;
        }
        client.restart_deadline();
        // The node that answers first may not have applied the change yet.
        for _ in client.nodes.members() {
            let Ok(rules) = client.in_force().await else {
                return false;
            };
            if rules.epoch.autonomy_epoch > self.epoch {
                return Circumstances::of(client, &rules).await.is_ok_and(|now| now.stops == self.stops);
            }
            client.nodes.prefer_next_node();
        }
        false
    }
}
