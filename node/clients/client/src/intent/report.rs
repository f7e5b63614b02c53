//! Builds the answer of `redlatch intent show`: what happened to an intent, and why.
//!
//! ```text
//!   journal: freeze ▸ decision ▸ … ▸ effect   each leaf with its receipt ─┐
//!   nodes:   progress of the decision, from the node that knows most ─────┼─▶ IntentFacts ─▶ IntentReport ─▶ output
//!            state time, current rules ───────────────────────────────────┘
//! ```
//!
//! If the intent is decided, the decision is read from its leaf, and a receipt proves that leaf. Before that, only the
//! leader knows the progress of the decision (the sentinel's verdict, the votes and some notes), and its report
//! cannot be verified. The output says whether the decision is proven.

use futures::future::join_all;
use redlatch_ballot::tally::QuorumMinimums;
use redlatch_base::exit::ExitCode;
use redlatch_journal::{IndexKey, summary};
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{AuthorizationRecord, DecisionBasis, Event};
use redlatch_types::records::{Intent, NoteKind, OrganismKind, QuorumDecision, SentinelVerdict, VerdictKind};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, IntentDigest, Refusal};

use super::cause::{CommitProspect, IntentContext, IntentObservation, NODE_TIMEOUT, RefusalCause, UNDECIDED_STAGE};
use super::outcome::{self, IntentOutcome};
use super::{stopped, votes};
use crate::answer::{Decimal, DecisionView, IntentLeaf, IntentReport, LeafView, SentinelVerdictView, VerifierAdvice};
use crate::client::Client;
use crate::describe;
use crate::escape;
use crate::failure::Failure;

/// A leaf of the journal about the intent.
struct FetchedLeaf {
    position: u64,
    event: Event,
    /// Whether a receipt proves the leaf under the configured trust policy.
    proven: bool,
}

/// Everything known about an intent.
pub(super) struct IntentFacts {
    /// The kind of the organism. It determines whether persons can decide in the terminal.
    pub(super) kind: OrganismKind,
    pub(super) digest: IntentDigest,
    pub(super) intent: Intent,
    /// The leaves about the intent, in the order of their positions. The freeze comes first.
    steps: Vec<FetchedLeaf>,
    /// Progress of the decision, from the node that knows most.
    progress: v1::ProgressResponse,
    /// The current rules and the resource. `None` if no node reports them.
    pub(super) context: Option<IntentContext>,
    /// How many approvals, from how many failure domains, the verifiers' decision needs.
    floors: Option<QuorumMinimums>,
    /// Set if the intent is committed, but its effect can never be claimed: the refusal that a claim would get.
    claim_refusal: Option<Refusal>,
    /// State time in milliseconds.
    now: u64,
}

impl Client {
    /// What happened to an intent, and why.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, if the journal has no such intent, or if a proof is invalid.
    pub async fn intent(&self, digest: IntentDigest) -> Result<IntentReport, Failure> {
        let client = &self.for_call().await?;
        let facts = fetch_facts(client, digest).await?;
        let mut report = report(&facts);
        // If this intent did not succeed, its landing request may have gone on without it. Then point to that.
        if ["voided", "refused", "withdrawn", "expired", "aborted", "withheld", "failed"].contains(&&*report.state) {
            report.next = client.replacement_hint(&facts.intent).await.or(report.next);
        }
        Ok(report)
    }
}

/// Returns the verifiers' advice for the persons who decide an intent. Also shows the user the node's notes about the
/// checks, and about how earlier intents for the same commit have ended.
///
/// All of this is what a node reports, and is not verified.
pub(crate) async fn fetch_advice(client: &Client, intent: IntentDigest) -> Vec<VerifierAdvice> {
    let progress = fetch_progress(client, intent).await;
    for kind in [CHECK_NOTE, EARLIER_NOTE] {
        for note in notes(&progress, kind) {
            client.reporter().notice(format!("{kind}{}", escape::value(&note)));
        }
    }
    votes::advice_of_node(&progress.advice)
}

/// How a node's note about a named check begins.
const CHECK_NOTE: &str = "check ";
/// How a node's note about an earlier intent begins.
const EARLIER_NOTE: &str = "earlier: ";

/// The notes that begin with the prefix `kind`, without that prefix.
fn notes(progress: &v1::ProgressResponse, kind: &str) -> Vec<String> {
    let notes = progress.notes.iter();
    notes.filter_map(|note| Some(note.strip_prefix(kind)?.to_owned())).collect()
}

async fn fetch_facts(client: &Client, digest: IntentDigest) -> Result<IntentFacts, Failure> {
    let mut steps = Vec::new();
    for key in [IndexKey::Frozen(digest), IndexKey::Authorized(digest), IndexKey::Ended(digest)] {
        steps.extend(fetch_leaf(client, key).await?);
    }
    if let Some(id) = outcome::transaction(steps.iter().map(|it| &it.event)) {
        for key in [IndexKey::Prepared(id), IndexKey::Committed(id), IndexKey::Effect(id), IndexKey::Rollback(id)] {
            steps.extend(fetch_leaf(client, key).await?);
        }
    }
    if let Some(order) = outcome::rollback(steps.iter().map(|it| &it.event)) {
        steps.extend(fetch_leaf(client, IndexKey::Effect(order)).await?);
    }
    steps.sort_by_key(|it| it.position);
    let frozen = steps.iter().find_map(|step| match &step.event {
        Event::Frozen { digest: of, intent, .. } if *of == digest => Some((**intent).clone()),
        _ => None,
    });
    let Some(intent) = frozen else {
        let text = format!("the journal has no intent {digest}");
        return Err(Failure::new(ExitCode::Error, text).hint("redlatch journal tail lists the latest intents"));
    };
    let context = IntentContext::fetch(client, &intent, NODE_TIMEOUT).await;
    let claim_refusal = match steps.last().map(|it| &it.event) {
        Some(Event::Committed { .. }) if intent.action.is_external() => {
            stopped::fetch_claim_refusal(client, digest, intent.autonomy_epoch).await
        }
        _ => None,
    };
    Ok(IntentFacts {
        claim_refusal,
        kind: client.genesis.kind,
        digest,
        progress: fetch_progress(client, digest).await,
        floors: context.as_ref().and_then(|it| it.floors(&intent)),
        context,
        // Without a status, no intent counts as expired.
        now: client.signed_status().await.map_or(0, |status| status.record().state_time),
        intent,
        steps,
    })
}

/// Fetches the leaf with this key, and verifies its receipt if that arrives in time. Returns `None` if the journal has
/// no such leaf. Fails if the receipt is invalid.
async fn fetch_leaf(client: &Client, key: IndexKey) -> Result<Option<FetchedLeaf>, Failure> {
    let at = At::IndexKey(key.to_bytes());
    let (position, bytes) = match client.ask(async |left| client.nodes.leaf(at, left).await).await {
        Ok(found) => found,
        Err(CallError::Absent(_)) => return Ok(None),
        Err(other) => return Err(other.into()),
    };
    let receipt = client.nodes.receipt(At::Position(position), NODE_TIMEOUT).await;
    let proof = receipt.ok().map(|it| client.verify_receipt(&it));
    let (event, proven) = match proof {
        Some(Ok((event, _))) => (Some(event), true),
        Some(Err(failure)) if failure.code == ExitCode::Error => return Err(failure),
        Some(Err(_)) | None => (Event::from_canonical(&bytes).ok(), false),
    };
    // Ignore a leaf that does not match the requested key.
    let event = event.filter(|event| IndexKey::of(event).contains(&key));
    Ok(event.map(|event| FetchedLeaf { position, event, proven }))
}

/// Asks for the progress of the decision. Before the decision only the leader knows it. Afterwards this asks every node,
/// and returns the answer with the most votes.
async fn fetch_progress(client: &Client, digest: IntentDigest) -> v1::ProgressResponse {
    match client.nodes.progress(digest, NODE_TIMEOUT).await {
        Ok(progress) if progress.stage == UNDECIDED_STAGE => return progress,
        _ => {}
    }
    let members = client.nodes.members();
    let questions = members.map(|member| async move {
        let node = client.node(&member.name).ok()?;
        node.progress(digest, NODE_TIMEOUT).await.ok()
    });
    let answers = join_all(questions).await.into_iter().flatten();
    let known_votes = |progress: &v1::ProgressResponse| {
        let votes = progress.votes.iter().filter(|vote| vote.state != "silent");
        let votes = votes.count();
        let advice = progress.advice.len();
        (votes, progress.votes.len(), advice, progress.notes.len())
    };
    answers.max_by_key(known_votes).unwrap_or_default()
}

/// If the intent is a committed change whose activation time is still ahead, returns the summary for that case.
fn summary_of_delay(facts: &IntentFacts, outcome: &IntentOutcome) -> Option<String> {
    let begins_at = facts.intent.payload.activates_at();
    let void = facts.context.as_ref().and_then(|it| it.void_reason(&facts.intent));
    let is_delayed = matches!(outcome, IntentOutcome::Committed(_)) && begins_at > facts.now;
    is_delayed.then(|| match void {
        Some(Refusal::Frozen | Refusal::EpochFenced) => {
            "committed, but another change or a stop has voided it".to_owned()
        }
        _ => format!("committed; it takes effect at {}, if its evidence still holds", rfc3339(begins_at)),
    })
}

/// Builds the answer.
fn report(facts: &IntentFacts) -> IntentReport {
    let intent = &facts.intent;
    let progress = &facts.progress;
    let observation =
        IntentObservation { intent, context: facts.context.as_ref(), progress, floors: facts.floors, now: facts.now };
    let cause = observation.cause();
    let intent_outcome = outcome_of(facts, cause.as_ref());
    // Keep the cause only before PREPARE. From then on, refusals of earlier attempts do not matter.
    let awaits_prepare = intent_outcome == IntentOutcome::Authorized;
    let cause = cause.filter(|_| intent_outcome.is_undecided() || awaits_prepare);
    let cause = cause.as_ref();
    let decision = decision(facts, cause.and_then(RefusalCause::refusal));
    // The sentinel's WITHHELD ends the ballot before the verifiers can answer, so their votes are not listed as
    // missing.
    let is_withheld = progress.verdict == VerdictKind::Withheld.word();
    let missing = if intent_outcome.is_undecided() && !decision.proven && !is_withheld {
        votes::missing(facts.floors, &decision.votes)
    } else {
        Vec::new()
    };
    let offline = votes::offline_but_needed(facts.floors, &decision.votes);
    let is_outage = cause.is_some_and(RefusalCause::is_outage_of_verifiers);
    let transaction = outcome::transaction(facts.steps.iter().map(|it| &it.event));
    let leaves = facts.steps.iter().map(|step| IntentLeaf {
        proven: step.proven,
        leaf: LeafView { position: Decimal(step.position), event_view: describe::event_view(&step.event) },
    });
    let executor = intent.executor_subject_id.as_ref();
    IntentReport {
        intent: facts.digest.to_string(),
        state: intent_outcome.word().to_owned(),
        summary: summary_of_delay(facts, &intent_outcome).unwrap_or_else(|| intent_outcome.summary(intent, cause)),
        action: intent.action.to_string(),
        change: summary::what(&intent.payload),
        resource: intent.payload.resource().to_string(),
        proposer: intent.proposer_subject_id.to_string(),
        executor: executor.map(ToString::to_string),
        next: if is_outage {
            Some(format!("Bring {} back, then propose the action again as a new intent.", offline.join(" and ")))
        } else {
            intent_outcome.next(facts, transaction.as_ref(), cause)
        },
        decision,
        advice: votes::advice_of_node(&progress.advice),
        earlier: notes(progress, EARLIER_NOTE),
        checks: notes(progress, CHECK_NOTE),
        missing,
        leaves: leaves.collect(),
    }
}

/// What has become of the intent so far.
fn outcome_of(facts: &IntentFacts, cause: Option<&RefusalCause>) -> IntentOutcome {
    let Some(last) = facts.steps.last() else { return IntentOutcome::Undecided };
    let rollback = outcome::rollback(facts.steps.iter().map(|it| &it.event));
    let final_cause = cause.filter(|cause| cause.prospect != CommitProspect::Waiting);
    let final_refusal = final_cause.and_then(RefusalCause::refusal);
    match facts.claim_refusal {
        Some(Refusal::EpochFenced) => IntentOutcome::Voided,
        Some(_) => IntentOutcome::Withheld,
        None => IntentOutcome::of(&last.event, rollback, &facts.intent, final_refusal, facts.now),
    }
}

/// The decision in the journal, or else its progress as a node reports it.
fn decision(facts: &IntentFacts, refusal: Option<Refusal>) -> DecisionView {
    let decided = facts.steps.iter().find_map(|step| match &step.event {
        Event::Authorized { authorization: body } => Some((step.proven, &**body)),
        _ => None,
    });
    let progress = &facts.progress;
    let earlier_decline = facts.intent.declined.iter();
    let earlier_decline = earlier_decline.map(|it| format!("persons decide: {it}"));
    let noted = facts.intent.notes().into_iter().map(|(name, note)| match note.kind {
        NoteKind::FailedTry => format!("check {name} has {note}"),
        NoteKind::Owners => format!("owners in {name} decide: {note}"),
        NoteKind::Repeat => note.to_string(),
        NoteKind::TooLarge | NoteKind::NotRun => format!("persons decide: {note}"),
        _ => format!("persons decide: check {name}: {note}"),
    });
    let reported = DecisionView {
        decided_by: facts.intent.required_authority_variant.to_string(),
        proven: false,
        sentinel: SentinelVerdictView {
            verdict: (!progress.verdict.is_empty()).then(|| progress.verdict.clone()),
            reason: progress.verdict_reason.clone(),
        },
        votes: progress.votes.iter().map(votes::of_node).collect(),
        signers: Vec::new(),
        approvers: Vec::new(),
        clauses: Vec::new(),
        refusal: refusal.map(|it| it.code().to_owned()),
        notes: earlier_decline.chain(noted).chain(progress.notes.clone()).collect(),
    };
    match decided {
        Some((proven, body)) => decision_of_leaf(body, proven, &progress.votes, reported),
        None => reported,
    }
}

/// The decision as recorded in its leaf. `reported` has the fields that the leaf does not contain.
fn decision_of_leaf(
    body: &AuthorizationRecord,
    proven: bool,
    votes: &[v1::ProgressVote],
    reported: DecisionView,
) -> DecisionView {
    let green = SentinelVerdict::from_canonical(&body.green.body.0);
    let green = green.is_ok_and(|it| it.verdict == VerdictKind::Green);
    let mut decision = DecisionView {
        proven,
        sentinel: SentinelVerdictView { verdict: green.then(|| VerdictKind::Green.to_string()), reason: String::new() },
        ..reported
    };
    match &body.basis {
        DecisionBasis::Quorum(basis) => {
            if let Ok(record) = QuorumDecision::from_canonical(&basis.decision.body.0) {
                decision.votes = votes::of_decision(&record, votes);
                decision.signers = record.signers.iter().map(ToString::to_string).collect();
            }
        }
        DecisionBasis::Human { decision: human, .. } => {
            decision.approvers = human.approvers.iter().map(ToString::to_string).collect();
        }
        DecisionBasis::Policy { decision: policy, .. } => {
            let clauses = policy.matched_clauses.iter();
            decision.clauses = clauses.map(ToString::to_string).collect();
        }
    }
    decision
}

#[cfg(test)]
mod tests;
