//! Answers the call `Progress`: how far the decision on an intent has got. It serves people, and clients that wait.
//!
//! ```text
//!   decided     any node answers: votes from the journal, findings (the reasons) from the verifiers
//!   undecided   only the leader answers: what its coordinator remembers, and what it waits for
//! ```
//!
//! The answer has no proof. The proof of a decision is its receipt.

use std::time::Duration;

use futures::future::join_all;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::authority::IntentStage;
use redlatch_model::view;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::event::Event;
use redlatch_types::records::{AuthorityVariant, OrganismKind, QuorumDecision, SealLine, SealList, VerdictKind};
use redlatch_types::{Canonical, Digest, IntentDigest, VerifierId};
use tonic::Status;

use super::{NodeContext, digest, earlier, read};
use crate::coordinator::{counted_vote, long_ballot_ms, unopened_vote};
use crate::{answer, held_work};

/// How long the leader waits for missing findings. Clients that follow a decision wait one second
/// for the whole answer.
const FINDINGS_WAIT: Duration = Duration::from_millis(500);

/// The progress of the decision on an intent.
pub(super) async fn progress<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::ProgressRequest,
) -> Result<v1::ProgressResponse, Status> {
    let intent = IntentDigest(digest("intent_digest", &request.intent_digest)?);
    let live_stage = || {
        let raft = &context.raft;
        raft.read(|state| view::live_stage(&state.authority, &intent))
    };
    if live_stage().is_none() {
        // The intent may be newer than what this node has applied.
        read::read_point(context).await?;
    }
    let stage = match live_stage() {
        Some(stage) => stage,
        None => past_stage(context, &intent)?,
    };
    let remembered = context.progress.of(&intent).filter(|_| context.raft.leads());
    let decision = find_decision(context, &intent)?;
    // Prefer what this leader's coordinator remembers. Otherwise rebuild the votes from the decision in the journal.
    let mut progress = match (remembered, decision) {
        (Some(remembered), Some(_)) => with_all_findings(context, &intent, remembered).await,
        (Some(remembered), None) => remembered,
        (None, Some(RecordedDecision { decision, sheet })) => progress_of_decision(context, &decision, &sheet).await,
        (None, None) if stage == "frozen" && !context.raft.leads() => {
            let leader = context.raft.leader().and_then(|id| context.name_of(id));
            return Err(NoAnswer::not_leader(leader.as_deref()));
        }
        (None, None) => v1::ProgressResponse::default(),
    };
    progress.stage = stage.to_owned();
    progress.ballot_ms = context.parties.get().map_or(0, |it| long_ballot_ms(it));
    progress.notes.extend(held_organism_note(context, &intent));
    progress.notes.extend(missing_inputs_note(context, &intent));
    progress.notes.extend(earlier::notes(context, &intent)?);
    Ok(progress)
}

/// A note for an undecided intent that waits because the organism is held.
fn held_organism_note<E: Engine>(context: &NodeContext<E>, intent: &IntentDigest) -> Option<String> {
    let waits = context.raft.read(|state| {
        let live = state.authority.intents.get(intent);
        live.is_some_and(|live| held_work::delays_decision(&state.authority, live))
    });
    waits.then(|| "waiting until the feature level is raised: redlatch upgrade check".to_owned())
}

/// A note that says how many approvals an undecided intent still needs, or how many gate receipts it has. `None` if a
/// quorum decides, if the intent has enough approvals, or if it is decided or void.
fn missing_inputs_note<E: Engine>(context: &NodeContext<E>, intent: &IntentDigest) -> Option<String> {
    let (variant, required, kind) = context.raft.read(|state| {
        let live = state.authority.intents.get(intent)?;
        let kind = state.authority.governance.as_ref()?.kind;
        let frozen = live.stage == IntentStage::Frozen && !view::is_void(&state.authority, live);
        frozen.then(|| {
            let variant = live.intent.required_authority_variant;
            (variant, state.authority.approvals_needed(*intent), kind)
        })
    })?;
    match variant {
        AuthorityVariant::Human => {
            let persons = context.raft.read(|state| context.decision_inputs().approvers(&state.authority, intent));
            // Only development organisms accept approvals from a terminal.
            let command = match kind {
                OrganismKind::Development => format!("redlatch approve {intent}"),
                OrganismKind::Production => "redlatch console".to_owned(),
            };
            missing_approvals(persons as u64, required).map(|missing| format!("waiting for {missing}: {command}"))
        }
        AuthorityVariant::Policy => {
            let receipts = context.decision_inputs().receipts(intent).len();
            Some(format!("{receipts} gate receipts received for the policy"))
        }
        AuthorityVariant::AgentQuorum => None,
    }
}

/// The approvals that an intent still needs, in words. `None` if it has enough.
fn missing_approvals(given: u64, required: u64) -> Option<String> {
    let more = if given > 0 { " more" } else { "" };
    match required.saturating_sub(given) {
        0 => None,
        1 => Some(format!("1{more} approval")),
        missing => Some(format!("{missing}{more} approvals")),
    }
}

/// The stage of an intent that is no longer live: `ended` if it ended without an effect, else
/// `closed`.
fn past_stage<E: Engine>(context: &NodeContext<E>, intent: &IntentDigest) -> Result<&'static str, Status> {
    let find = |key: IndexKey| {
        let found = context.raft.find(&key.to_bytes());
        found.map_err(|fault| answer::storage_status(&fault))
    };
    if find(IndexKey::Frozen(*intent))?.is_none() {
        return Err(NoAnswer::Absent.status("no such intent in this node's journal"));
    }
    let ended = find(IndexKey::Ended(*intent))?.is_some();
    Ok(if ended { "ended" } else { "closed" })
}

struct RecordedDecision {
    decision: QuorumDecision,
    sheet: SealList,
}

/// The quorum's decision on an intent, from the journal.
fn find_decision<E: Engine>(
    context: &NodeContext<E>,
    intent: &IntentDigest,
) -> Result<Option<RecordedDecision>, Status> {
    let storage = |fault| answer::storage_status(&fault);
    let key = IndexKey::Authorized(*intent).to_bytes();
    let Some(position) = context.raft.find(&key).map_err(storage)? else {
        return Ok(None);
    };
    let leaf = context.raft.leaf(position).map_err(storage)?;
    Ok(leaf.and_then(|leaf| match Event::from_canonical(&leaf).ok()? {
        Event::Authorized { authorization } => {
            let quorum = authorization.quorum()?;
            let decision = QuorumDecision::from_canonical(&quorum.decision.body.0);
            Some(RecordedDecision { decision: decision.ok()?, sheet: quorum.sheet.clone() })
        }
        _ => None,
    }))
}

/// Fetches the findings that are still missing for the opened votes of a decision, and returns the updated progress.
/// If a verifier does not answer in time, the next request asks it again.
async fn with_all_findings<E: Engine>(
    context: &NodeContext<E>,
    intent: &IntentDigest,
    remembered: v1::ProgressResponse,
) -> v1::ProgressResponse {
    let missing: Vec<(VerifierId, Digest)> = remembered.votes.iter().filter_map(missing_findings).collect();
    if missing.is_empty() {
        return remembered;
    }
    let Some(parties) = context.parties.get() else {
        return remembered;
    };
    // Fetch and record each verifier's findings separately, so that a silent verifier does not hold back the others.
    let fetches = missing.chunks(1).map(|vote| async move {
        for findings in parties.fetch_all_findings(vote).await.values() {
            context.progress.record_findings(intent, findings);
        }
    });
    world::timeout(FINDINGS_WAIT, join_all(fetches))
        .await
        .ignore("at the timeout the answer has the findings that were recorded so far");
    context.progress.of(intent).unwrap_or(remembered)
}

/// The verifier and the digest of its findings, if the vote is opened and they are missing.
fn missing_findings(vote: &v1::ProgressVote) -> Option<(VerifierId, Digest)> {
    if vote.state != "opened" || !vote.findings.is_empty() {
        return None;
    }
    let findings_digest: [u8; 32] = vote.findings_digest.as_slice().try_into().ok()?;
    Some((vote.verifier.parse().ok()?, Digest(findings_digest)))
}

/// The votes of a decision, with the findings that the verifiers still have. Also asks verifiers
/// whose vote was still sealed at the decision to open it now, so that people see every dissent.
async fn progress_of_decision<E: Engine>(
    context: &NodeContext<E>,
    decision: &QuorumDecision,
    sheet: &SealList,
) -> v1::ProgressResponse {
    let counted = &decision.signed_votes_dissents;
    let unopened = &decision.unopened_seals;
    let mut votes: Vec<(VerifierId, Digest)> =
        counted.iter().map(|vote| (vote.verifier_id.clone(), vote.findings_digest)).collect();
    let (late, findings) = match context.parties.get() {
        Some(parties) => {
            let late = parties.fetch_late_votes(sheet, unopened).await;
            votes.extend(late.iter().map(|(it, vote)| (it.clone(), vote.findings_digest)));
            let findings = parties.fetch_all_findings(&votes).await;
            (late, findings)
        }
        None => Default::default(),
    };
    let verifiers = context.raft.read(|state| {
        let governance = state.authority.governance.as_ref();
        governance.map_or_else(Vec::new, |it| it.roster.verifiers.clone())
    });
    let verifier = |line: &SealLine| verifiers.iter().find(|it| it.verifier_id == line.verifier_id);
    let unopened = unopened.iter().filter_map(verifier).map(|verifier| {
        let name = &verifier.verifier_id;
        unopened_vote(verifier, late.get(name), findings.get(name))
    });
    v1::ProgressResponse {
        // The journal accepts no decision without the sentinel's GREEN.
        verdict: VerdictKind::Green.to_string(),
        votes: counted.iter().map(|vote| counted_vote(vote, findings.get(&vote.verifier_id))).chain(unopened).collect(),
        ..v1::ProgressResponse::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetches_findings_once_and_only_of_opened_votes() {
        let opened = v1::ProgressVote {
            verifier: "va".to_owned(),
            state: "opened".to_owned(),
            findings_digest: vec![7; 32],
            ..v1::ProgressVote::default()
        };
        let verifier: VerifierId = "va".parse().expect("a name");
        assert_eq!(missing_findings(&opened), Some((verifier, Digest([7; 32]))));
        let sealed = v1::ProgressVote { state: "sealed".to_owned(), ..opened.clone() };
        assert_eq!(missing_findings(&sealed), None);
        let fetched = v1::ProgressVote { findings: vec![v1::ProgressFinding::default()], ..opened };
        assert_eq!(missing_findings(&fetched), None);
    }

    #[test]
    fn asks_only_for_the_approvals_that_are_missing() {
        assert_eq!(missing_approvals(0, 1).as_deref(), Some("1 approval"));
        assert_eq!(missing_approvals(1, 3).as_deref(), Some("2 more approvals"));
        assert_eq!(missing_approvals(1, 1), None);
    }
}
