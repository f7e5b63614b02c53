//! Why an intent does not commit, whether waiting can help, and what the reader can do.
//!
//! A refusal code alone does not say enough. For example, `sentinel_required` can result from a RED, an ended epoch, a
//! forbidden branch or an outage. This module finds the cause behind the code, for `land`, `approve`, `intent show`
//! and the console. It uses the leader's report on the decision, the current rules and the state of the resource.
//!
//! The nodes' answers are not verified here. A lying node can make a command give up, but cannot make it succeed.

use std::time::Duration;

use futures::future::join;
use redlatch_ballot::tally::QuorumMinimums;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::summary;
use redlatch_model::view::void_reason;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Event, StopInForce};
use redlatch_types::records::{AuthorityVariant, Intent, Text, VerdictKind};
use redlatch_types::{AutonomyEpoch, Bytes, Canonical, IntentDigest, LatchNumber, Refusal};

use super::votes;
use crate::client::Client;
use crate::failure::{Failure, FailureCause};
use crate::in_force::InForce;
use crate::reported;

/// Timeout for a node to prove a leaf or to report progress. The command then continues without the answer.
pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The stage of an undecided intent, as nodes report it.
pub(super) const UNDECIDED_STAGE: &str = "frozen";

/// Whether an intent can still commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitProspect {
    /// It commits once the obstacle is gone.
    Waiting,
    /// An outage or a new roster has ended its ballot. The same proposal can succeed as a new intent.
    Interrupted,
    /// It never commits.
    Over,
}

/// Why an intent has not committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RefusalCause {
    /// The refusal code. A newer node may report a code that this build does not know.
    pub(crate) code: String,
    /// The cause for programs. It also chooses the hint.
    pub(crate) kind: Option<FailureCause>,
    /// The cause in words. Empty if the code says all that is known.
    pub(crate) what: String,
    /// Whether waiting can help.
    pub(crate) prospect: CommitProspect,
}

/// The current rules, and the current state of an intent's resource.
pub(crate) struct IntentContext {
    pub(super) rules: InForce,
    pub(super) resource: v1::ResourceResponse,
    /// Whether the intent is a review from an earlier epoch that its landing request still uses. The new epoch has not
    /// voided such a review.
    pub(super) is_kept_review: bool,
}

impl IntentContext {
    /// Asks the nodes for the context of an intent. Returns `None` if no node answers in time.
    ///
    /// Call this before asking for the progress. An intent that commits changes its own context, which can make
    /// it look void. A progress that is fetched afterwards shows the commit, and prevents that mistake.
    pub(crate) async fn fetch(client: &Client, intent: &Intent, timeout: Duration) -> Option<IntentContext> {
        let resource = intent.payload.resource().id();
        let (rules, resource) = join(client.nodes.governance(timeout), client.nodes.resource(resource, timeout)).await;
        let rules = InForce::read(&rules.ok()?).ok()?;
        let is_kept_review = intent.is_review()
            && intent.autonomy_epoch < rules.epoch.autonomy_epoch
            && world::timeout(timeout, client.is_used_by_open_request(intent.digest())).await.unwrap_or(false);
        Some(IntentContext { rules, resource: resource.ok()?, is_kept_review })
    }

    /// Returns how many approvals, from how many failure domains, the verifiers' decision needs. Returns `None` if the
    /// verifiers do not decide this intent, or if these rules have changed since the freeze.
    pub(crate) fn floors(&self, intent: &Intent) -> Option<QuorumMinimums> {
        let spec = &self.rules.constitution.independence_spec;
        let applies = intent.required_authority_variant == AuthorityVariant::AgentQuorum
            && spec.digest() == intent.independence_spec_digest;
        applies.then(|| QuorumMinimums::of(&self.rules.kernel, spec))
    }

    /// If a change since the freeze has voided the intent, returns the refusal that names that change.
    pub(super) fn void_reason(&self, intent: &Intent) -> Option<Refusal> {
        let rules = &self.rules;
        let version = self.resource.store_version;
        let reason = void_reason(intent, &rules.epoch, rules.stops.iter(), version);
        reason.filter(|refusal| !(self.is_kept_review && *refusal == Refusal::EpochFenced))
    }

    /// Returns the reason why an uncommitted intent can never commit: it is void, or its grant allows no action at
    /// state time `now`. Returns `None` if the context shows no such reason.
    fn cause(&self, intent: &Intent, is_decided: bool, now: u64) -> Option<RefusalCause> {
        Some(match self.void_reason(intent) {
            Some(Refusal::StaleHead) => self.stale_head(intent),
            Some(refusal) if is_decided => RefusalCause::of_refusal(refusal),
            // An undecided intent goes to the sentinel first, and a void intent gets no GREEN. So the code is
            // `sentinel_required`, and the underlying refusal follows in brackets.
            Some(refusal) => RefusalCause::new(Refusal::SentinelRequired, usual_cause(refusal))
                .and(&format!(" ({})", refusal.code())),
            None => self.ended_grant(intent, now)?,
        })
    }

    fn stale_head(&self, intent: &Intent) -> RefusalCause {
        match (intent.payload.land(), &self.resource.head) {
            (Some(land), Some(head)) if land.new.0 == *head => {
                RefusalCause::new(Refusal::StaleHead, FailureCause::AlreadyLanded)
            }
            (Some(land), Some(head)) if land.old.0 != *head => {
                let head = summary::head_text(&Bytes(head.clone()));
                RefusalCause::new(Refusal::StaleHead, FailureCause::BranchMoved).and(&format!(" to {head}"))
            }
            _ => RefusalCause::over(Refusal::StaleHead, "another intent on the same resource came first"),
        }
    }

    fn ended_grant(&self, intent: &Intent, now: u64) -> Option<RefusalCause> {
        let id = intent.applicable_grant_id?;
        let (grant, _) = self.rules.grants.iter().find(|(it, _)| it.id() == id)?;
        if now >= grant.expires_at {
            return Some(RefusalCause::new(Refusal::Expired, FailureCause::GrantEnded));
        }
        let is_paused = self.rules.canary_pause(grant, now).is_some();
        let kind = if is_paused { FailureCause::CanarySpent } else { FailureCause::GrantEnded };
        (!self.rules.allows_more(grant, now)).then(|| RefusalCause::new(Refusal::BudgetExceeded, kind))
    }
}

/// What is known about an intent at one moment.
pub(crate) struct IntentObservation<'a> {
    pub(crate) intent: &'a Intent,
    pub(crate) context: Option<&'a IntentContext>,
    pub(crate) progress: &'a v1::ProgressResponse,
    pub(crate) floors: Option<QuorumMinimums>,
    /// The state time. An earlier time is allowed: an expired grant may then go unnoticed.
    pub(crate) now: u64,
}

impl IntentObservation<'_> {
    /// Why the intent has not committed. `None` if nothing is known to be in its way.
    pub(crate) fn cause(&self) -> Option<RefusalCause> {
        let stage = self.progress.stage.as_str();
        // Use the context only before PREPARE. From then on, a leaf of the journal says how the intent ends.
        let is_before_prepare = stage == UNDECIDED_STAGE || stage == "authorized";
        let context = self.context.filter(|_| is_before_prepare);
        let is_decided = stage != UNDECIDED_STAGE;
        let void = context.and_then(|context| context.cause(self.intent, is_decided, self.now));
        void.or_else(|| self.reported_cause())
    }

    /// The cause behind the refusal that the leader reports.
    fn reported_cause(&self) -> Option<RefusalCause> {
        let progress = self.progress;
        let by_policy = self.intent.required_authority_variant == AuthorityVariant::Policy;
        let Ok(refusal) = progress.refusal.parse::<Refusal>() else {
            // Either the leader reports no refusal, or this build does not know its code.
            let code = progress.refusal.clone();
            let prospect = self.waiting_or(CommitProspect::Over);
            return (!code.is_empty()).then_some(RefusalCause { code, kind: None, what: String::new(), prospect });
        };
        Some(match refusal {
            Refusal::SentinelRequired => self.missing_green(),
            Refusal::InsufficientQuorum if by_policy => RefusalCause::new(refusal, FailureCause::ReceiptsMissing),
            Refusal::InsufficientQuorum | Refusal::InsufficientIndependence if progress.over => {
                self.missing_votes(refusal)
            }
            Refusal::StaleRoster => RefusalCause {
                prospect: self.waiting_or(CommitProspect::Interrupted),
                ..RefusalCause::new(refusal, FailureCause::RosterChanged)
            },
            _ if is_permanent(refusal) => RefusalCause::of_refusal(refusal),
            _ => RefusalCause { prospect: self.waiting_or(CommitProspect::Over), ..RefusalCause::of_refusal(refusal) },
        })
    }

    /// [`CommitProspect::Waiting`] while the leader still tries, or else `ended`.
    fn waiting_or(&self, ended: CommitProspect) -> CommitProspect {
        if self.progress.over { ended } else { CommitProspect::Waiting }
    }

    /// The cause behind the refusal `sentinel_required`.
    fn missing_green(&self) -> RefusalCause {
        let progress = self.progress;
        let refusal = Refusal::SentinelRequired;
        if progress.verdict == VerdictKind::Withheld.word() {
            let reason = &progress.verdict_reason;
            let cause = RefusalCause::new(refusal, FailureCause::GreenWithheld).and(&format!(": {reason}"));
            return RefusalCause { kind: reported::cause_in(reason).or(cause.kind), ..cause };
        }
        // If the leader's notes name the refusal, the journal has refused a step although the sentinel gave GREEN. That
        // happens only while the stop path is not proven.
        let kind = if reported::notes_name(&progress.notes, refusal) {
            FailureCause::StopPathUntested
        } else {
            FailureCause::SentinelSilent
        };
        RefusalCause { prospect: self.waiting_or(CommitProspect::Interrupted), ..RefusalCause::new(refusal, kind) }
    }

    /// The cause of a ballot that has ended without a quorum. It is an outage if offline verifiers could have completed
    /// the quorum. Otherwise the refusal is final.
    fn missing_votes(&self, refusal: Refusal) -> RefusalCause {
        let reported: Vec<_> = self.progress.votes.iter().map(votes::of_node).collect();
        match &votes::offline_but_needed(self.floors, &reported)[..] {
            [] => RefusalCause::over(refusal, ""),
            offline => {
                let cause = RefusalCause::new(refusal, FailureCause::VerifiersOffline);
                RefusalCause {
                    prospect: CommitProspect::Interrupted,
                    ..cause.and(&format!(": {}", offline.join(", ")))
                }
            }
        }
    }
}

impl RefusalCause {
    /// A cause that ends the intent, described by the standard words for `kind`.
    pub(crate) fn new(refusal: Refusal, kind: impl Into<Option<FailureCause>>) -> RefusalCause {
        let kind = kind.into();
        RefusalCause { kind, ..RefusalCause::over(refusal, kind.map_or("", FailureCause::words)) }
    }

    /// A cause that ends the intent, and has no `kind`. Only the text `what` describes it.
    pub(crate) fn over(refusal: Refusal, what: impl Into<String>) -> RefusalCause {
        RefusalCause { code: refusal.code().to_owned(), kind: None, what: what.into(), prospect: CommitProspect::Over }
    }

    /// A refusal of the journal that ends the intent.
    pub(crate) fn of_refusal(refusal: Refusal) -> RefusalCause {
        RefusalCause::new(refusal, usual_cause(refusal))
    }

    /// Appends details to the words.
    pub(crate) fn and(mut self, details: &str) -> RefusalCause {
        self.what += details;
        self
    }

    /// Parses the refusal code. Returns `None` if this build does not know the code.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.code.parse().ok()
    }

    /// Whether offline or slow verifiers have ended the ballot.
    pub(super) fn is_outage_of_verifiers(&self) -> bool {
        self.kind == Some(FailureCause::VerifiersOffline)
    }

    /// What the reader can do.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        self.kind.and_then(FailureCause::hint).or(self.refusal().map(Refusal::hint))
    }

    /// The failure with which a command ends. Its text has the code, followed by `what`, or by the code's general
    /// meaning if `what` is empty.
    pub(crate) fn failure(&self) -> Failure {
        let refusal = self.refusal();
        let refusal = refusal.map_or_else(|| self.code.clone(), |it| it.to_string());
        let text = match self.what.as_str() {
            "" => format!("refused: {refusal}"),
            what if self.is_outage_of_verifiers() => format!("unavailable: {}: {what}", self.code),
            what => format!("refused: {}: {what}", self.code),
        };
        let code = if self.is_outage_of_verifiers() { ExitCode::Unavailable } else { ExitCode::Refused };
        Failure {
            hint: self.hint().map(str::to_owned),
            refusal: self.refusal(),
            cause: self.kind,
            // `Text::lossy` replaces control characters, because parts of the text come from a node.
            ..Failure::new(code, Text::lossy(&text).to_string())
        }
    }
}

/// Whether the journal would keep giving this refusal for the same intent, however long the leader retries.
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

/// Returns the cause of a refusal that has only one possible cause, and `None` for any other refusal.
fn usual_cause(refusal: Refusal) -> Option<FailureCause> {
    match refusal {
        Refusal::RedLatched | Refusal::Frozen => Some(FailureCause::Stopped),
        Refusal::EpochFenced => Some(FailureCause::EpochEnded),
        Refusal::BudgetExceeded => Some(FailureCause::GrantEnded),
        Refusal::ResourceReserved => Some(FailureCause::Reserved),
        _ => None,
    }
}

/// Checks that an approval of an undecided intent can still lead to its commit.
pub async fn check_approvable(client: &Client, digest: IntentDigest, intent: &Intent) -> Result<(), Failure> {
    let context = IntentContext::fetch(client, intent, NODE_TIMEOUT).await;
    let progress = client.nodes.progress(digest, NODE_TIMEOUT).await;
    let progress = progress.unwrap_or_default();
    let observation =
        IntentObservation { intent, context: context.as_ref(), progress: &progress, floors: None, now: 0 };
    match observation.cause() {
        Some(cause) if cause.prospect == CommitProspect::Over && progress.stage == UNDECIDED_STAGE => {
            Err(cause.failure())
        }
        _ if progress.stage != UNDECIDED_STAGE && is_voided(client, digest).await => {
            Err(RefusalCause::of_refusal(Refusal::EpochFenced).failure())
        }
        _ => Ok(()),
    }
}

/// Whether a change to the organism has ended the intent.
async fn is_voided(client: &Client, intent: IntentDigest) -> bool {
    let end = client.nodes.leaf(At::IndexKey(IndexKey::Ended(intent).to_bytes()), NODE_TIMEOUT).await;
    end.is_ok_and(|(_, leaf)| matches!(Event::from_canonical(&leaf), Ok(Event::Voided { .. })))
}

/// The epoch and the stops at the time of a proposal.
///
/// Both a change of the organism and a stop begin a new epoch, which voids the proposal. Comparing these values with
/// later ones shows which of the two has happened.
pub struct ProposalBaseline {
    epoch: AutonomyEpoch,
    latest_latch: LatchNumber,
    root_acts: u64,
    stops: Vec<StopInForce>,
}

impl ProposalBaseline {
    /// The baseline under these rules.
    pub async fn of(client: &Client, rules: &InForce) -> Result<ProposalBaseline, Failure> {
        let latest_latch = client.signed_status().await?.record().latch_epoch;
        Ok(ProposalBaseline {
            epoch: rules.epoch.autonomy_epoch,
            latest_latch,
            root_acts: rules.root_acts,
            stops: rules.stops.clone(),
        })
    }

    /// Whether the caller may propose again, because its proposal has failed only due to a change of the organism.
    /// Always false if there has been a stop since the proposal.
    pub async fn allow_another_proposal(&self, client: &Client, failure: &Failure) -> bool {
        // `Unauthorized` can result from a change too: a renewal or promotion gives the proposal's grant another id.
        let may_be_void = matches!(failure.refusal, Some(Refusal::EpochFenced | Refusal::Unauthorized))
            || failure.cause == Some(FailureCause::EpochEnded);
        if failure.code != ExitCode::Refused || !may_be_void {
            return false;
        }
        client.restart_deadline();
        // Ask the nodes in turn until one shows a later epoch, because a node may not have applied the change yet.
        for _ in client.nodes.members() {
            let Ok(rules) = client.in_force().await else {
                return false;
            };
            if rules.epoch.autonomy_epoch > self.epoch {
                return ProposalBaseline::of(client, &rules).await.is_ok_and(|now| {
                    now.latest_latch == self.latest_latch && now.root_acts == self.root_acts && now.stops == self.stops
                });
            }
            client.nodes.prefer_next_node();
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_says_its_cause_once_and_the_journal_can_store_it() {
        let text = RefusalCause::of_refusal(Refusal::Frozen).failure().text;
        assert_eq!(text, "refused: frozen: a RED or another stop covers this intent");
        assert_eq!(reported::cause_in(&text), Some(FailureCause::Stopped));
        assert_eq!(reported::refusal_in(&text), Some(Refusal::Frozen));
    }

    #[test]
    fn the_cause_and_not_the_text_tells_an_outage() {
        let outage = RefusalCause::new(Refusal::InsufficientQuorum, FailureCause::VerifiersOffline).failure();
        assert!(Failure { text: "other words".to_owned(), ..outage.clone() }.is_caused_by_outage());
        // A person's reason for a decline, or the log of a check, can quote such a text.
        assert!(!Failure::new(ExitCode::Refused, outage.text).is_caused_by_outage());
    }
}
