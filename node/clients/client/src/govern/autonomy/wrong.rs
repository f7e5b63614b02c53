//! `redlatch autonomy wrong`: a person or operator reports a finished action as an error in the agent's track record.
//!
//! The user names the action by its intent, or by the commit that has landed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use redlatch_journal::{IndexKey, summary};
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{EvidenceAct, OutcomeKind, Text};
use redlatch_types::{Canonical, IntentDigest, Refusal};

use super::CaseLedger;
use crate::answer::WrongLanding;
use crate::client::Client;
use crate::failure::Failure;
use crate::git::Git;
use crate::intent::frozen::fetch_intent;
use crate::lookup::{LookupError, ShortId, frozen_intent};

const STATES_AFTER_EFFECT: [&str; 5] = ["done", "being_undone", "undone", "not_undone", "in_force"];
/// Fewest digits of a shortened id that are searched in the journal. A report is final, so a typo must match nothing.
const DIGITS_MIN: usize = 7;

/// The intents that a user means by a name.
pub struct NamedLandings {
    /// The named intent, or all landings of the named commit.
    pub intents: Vec<IntentDigest>,
    /// Has the leaves that the search has read, so that the caller need not read them again.
    pub ledger: CaseLedger,
}

impl Client {
    /// Finds the intents that the user means by `name`. If `name` is an intent's digest or its first digits, that is
    /// the one intent. If `name` is a commit, these are all landings of that commit. Git in `folder` resolves a name
    /// such as HEAD.
    ///
    /// # Errors
    /// [`Failure`] if the name matches no intent and no landed commit, or if it is ambiguous.
    pub async fn landings_named(&self, name: &str, folder: &Path) -> Result<NamedLandings, Failure> {
        let mut ledger = CaseLedger::default();
        let client = self.for_call().await?;
        if let Ok(intent) = name.parse()
            && client.event_by_key(IndexKey::Frozen(intent)).await?.is_some()
        {
            return Ok(NamedLandings { intents: vec![intent], ledger });
        }
        let typed_digits = name.parse::<ShortId>().ok().filter(|it| it.digits().len() >= DIGITS_MIN);
        let resolved = Git::in_folder(folder).named_commit(name).ok().and_then(|(id, _)| id.to_string().parse().ok());
        let commit: Option<ShortId> = resolved.or_else(|| typed_digits.clone());
        // The intents for each possible meaning of the name. A key is the id of a commit or an intent, and a
        // description for the error about an ambiguous name.
        let mut found: BTreeMap<(String, String), BTreeSet<IntentDigest>> = BTreeMap::new();
        if let Some(commit) = &commit {
            let observe = |ledger: &CaseLedger, event: &Event| {
                if let Some(CompletedLanding { commit_id, intent }) = completed_landing(ledger, event)
                    && commit.matches(&commit_id)
                {
                    found.entry((commit_id, "a landed commit".to_owned())).or_default().insert(intent);
                }
                if let Some((intent, about)) = frozen_intent(event)
                    && typed_digits.as_ref().is_some_and(|it| it.matches(&intent))
                {
                    found.entry((intent.to_string(), about)).or_default().insert(intent);
                }
            };
            client.read_leaves(&mut ledger, observe).await?;
        }
        match found.len() {
            0 => Err(Failure::usage(format!("{name} is no intent, and no landing has moved a ref to it"))
                .hint("name the last commit of the landing, or its intent: redlatch journal tail lists both")),
            1 => Ok(NamedLandings { intents: found.into_values().flatten().collect(), ledger }),
            _ => Err(LookupError::ambiguous("commit or intent", name, found.into_keys()).into()),
        }
    }

    /// Records that an action was an error of its agent. This undoes nothing, and cannot be taken back. A repeat has no
    /// second effect.
    ///
    /// # Errors
    /// [`Failure`] if there is no evidence rule, if the action had no effect, or if the client is no person or
    /// operator.
    pub async fn mark_wrong(&self, digest: IntentDigest, reason: &str) -> Result<WrongLanding, Failure> {
        let reason = Text::new(reason.trim())
            .map_err(|fault| Failure::usage(format!("the reason cannot be recorded: {fault}")))?;
        if reason.as_str().is_empty() {
            return Err(Failure::usage("the reason is empty").hint("say what was wrong"));
        }
        let client = &self.for_call().await?;
        let refused = |text: &str| Failure::of_refusal(Refusal::WrongState, format!("refused: wrong_state: {text}"));
        if client.in_force().await?.evidence_rule().is_none() {
            return Err(
                refused("errors count only under an evidence rule").hint("redlatch propose evidence proposes one")
            );
        }
        let state = client.intent(digest).await?.state;
        if !STATES_AFTER_EFFECT.contains(&state.as_str()) {
            return Err(refused(&format!("the intent is {state}, so it has no known effect"))
                .hint("decline an intent that waits: that counts as an error too"));
        }
        let intent = fetch_intent(client, digest).await?;
        let agent = intent.measured_subject();
        let is_repeat = matches!(
            client.event_by_key(IndexKey::MarkedWrong(digest)).await?,
            Some(Event::Evidence { act, .. }) if matches!(&*act, EvidenceAct::MarkWrong { agent: it, .. } if it == agent)
        );
        if !is_repeat {
            let act = EvidenceAct::MarkWrong { intent: digest, agent: agent.clone(), reason };
            client.record_evidence(&act).await.map_err(|failure| match failure.refusal {
                Some(Refusal::Unauthorized) => failure.hint("only a person or an operator marks an action as wrong"),
                _ => failure,
            })?;
        }
        Ok(WrongLanding {
            intent: digest.to_string(),
            subject: agent.to_string(),
            change: summary::what(&intent.payload),
            is_repeat,
        })
    }

    /// The event under a key, if the first node that answers has it.
    async fn event_by_key(&self, key: IndexKey) -> Result<Option<Event>, Failure> {
        match self.nodes.leaf(At::IndexKey(key.to_bytes()), self.left()).await {
            Ok((_, leaf)) => Ok(Event::from_canonical(&leaf).ok()),
            Err(CallError::Absent(_)) => Ok(None),
            Err(other) => Err(other.into()),
        }
    }
}

struct CompletedLanding {
    commit_id: String,
    intent: IntentDigest,
}

/// The landing that this event completes. `None` for any other event.
fn completed_landing(ledger: &CaseLedger, event: &Event) -> Option<CompletedLanding> {
    let (Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, .. }
    | Event::EffectResolved { transaction_id: id, outcome: OutcomeKind::Done, .. }) = event
    else {
        return None;
    };
    let state = &ledger.state.authority;
    let digest = state.transactions.get(id)?.transaction.binding.intent_digest;
    let commit_id = hex::encode(&state.intents.get(&digest)?.intent.payload.land()?.new.0);
    Some(CompletedLanding { commit_id, intent: digest })
}
