//! Finds out what a person means by the name in an order to stop.
//!
//! A stop must never miss. So a name that is unknown or ambiguous, or that no node looks up at once, means everything.

use std::collections::BTreeSet;
use std::fmt;
use std::future::ready;

use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use redlatch_base::short_id::ShortId;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{Intent, QueueChange, RedScope};
use redlatch_types::{Canonical, IntentDigest, SubjectId};

use crate::client::Client;
use crate::escape;
use crate::failure::Failure;
use crate::lookup::PAGE_LEAVES;

/// The lookup may take this part of the client's deadline.
const DEADLINE_DIVISOR: u32 = 5;
/// Fewer digits may by chance also begin an older id, so they need a search of the whole journal.
const UNIQUE_DIGITS: usize = 7;
/// The agent with which every development organism begins.
const FIRST_AGENT: &str = "agent";

/// What a name stands for.
#[derive(Clone, Debug)]
pub(super) struct StopTarget {
    pub(super) scope: RedScope,
    /// The intent that the name means. If the journal has dropped it, `scope` is its proposer.
    pub(super) intent: Option<Intent>,
}

/// Why a name stops everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WideningReason {
    Unknown,
    /// The name fits all of these.
    Ambiguous(Vec<String>),
    NoAnswer,
    /// The sentinel has stored a RED on everything in place of the order.
    NoRoom,
}

impl fmt::Display for WideningReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WideningReason::Unknown => f.write_str("names nothing that is at work in this organism"),
            WideningReason::Ambiguous(meanings) => write!(f, "can mean {}", escape::line(&meanings.join(" or "))),
            WideningReason::NoAnswer => f.write_str("could not be looked up at once"),
            WideningReason::NoRoom => f.write_str("has found no room in the sentinel's outbox"),
        }
    }
}

impl From<Failure> for WideningReason {
    fn from(_: Failure) -> WideningReason {
        WideningReason::NoAnswer
    }
}

/// Looks up a scope, a bare name, or an id or commit with or without `intent:`.
pub(super) async fn find(client: &Client, name: &str) -> Result<StopTarget, WideningReason> {
    let limit = client.deadline() / DEADLINE_DIVISOR;
    let client = &client.with_deadline(limit);
    let lookup = async {
        let id = name.strip_prefix("intent:").unwrap_or(name).parse::<ShortId>();
        let scopes = match name.parse() {
            Ok(scope @ (RedScope::Everything | RedScope::ActionClass(_))) => {
                return Ok(StopTarget { scope, intent: None });
            }
            Ok(RedScope::Intent(_)) => Vec::new(),
            Ok(scope) => vec![scope],
            Err(_) => Vec::from_iter(
                ["subject", "repository", "mission"].iter().filter_map(|kind| format!("{kind}:{name}").parse().ok()),
            ),
        };
        match (known_among(client, scopes).await?.as_slice(), id) {
            ([], Ok(id)) => of_id(client, &id).await,
            ([], Err(_)) => Err(WideningReason::Unknown),
            ([scope], _) => check_not_shared(client, scope).map(|()| StopTarget { scope: scope.clone(), intent: None }),
            (several, _) => Err(WideningReason::Ambiguous(several.iter().map(ToString::to_string).collect())),
        }
    };
    world::timeout(limit, lookup).await.unwrap_or(Err(WideningReason::NoAnswer))
}

fn check_not_shared(client: &Client, scope: &RedScope) -> Result<(), WideningReason> {
    let RedScope::Subject(subject) = scope else { return Ok(()) };
    let others = client.other_meanings_of(subject.as_str());
    if others.is_empty() {
        Ok(())
    } else {
        Err(WideningReason::Ambiguous([vec![subject.to_string()], others].concat()))
    }
}

impl Client {
    /// The other subjects that a person may mean by this name. In a development organism, "agent" is the name of one
    /// subject, and also the word for each attached agent.
    pub fn other_meanings_of(&self, subject: &str) -> Vec<String> {
        if subject == FIRST_AGENT { self.config().attached_agents() } else { Vec::new() }
    }
}

async fn known_among(client: &Client, scopes: Vec<RedScope>) -> Result<Vec<RedScope>, WideningReason> {
    let mut known = Vec::new();
    for scope in scopes {
        if ask_nodes(client, &scope).await?.scope_is_known == Some(true) {
            known.push(scope);
        }
    }
    Ok(known)
}

/// Asks each node once about a scope, and returns the most recent answer. Does not wait for a node that hangs, once a
/// majority has answered.
async fn ask_nodes(client: &Client, scope: &RedScope) -> Result<v1::ClusterResponse, WideningReason> {
    let request = v1::ClusterRequest { scope: scope.to_string(), ..v1::ClusterRequest::default() };
    let questions =
        client.nodes.members().map(|member| client.nodes.cluster_with(&member.name, request.clone(), client.left()));
    let questions = FuturesUnordered::from_iter(questions);
    let majority = questions.len() / 2 + 1;
    let answers: Vec<_> = questions.filter_map(|it| ready(it.ok())).take(majority).collect().await;
    answers.into_iter().max_by_key(|it| it.applied).ok_or(WideningReason::NoAnswer)
}

/// What an id belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum IdOwner {
    /// A landing request of this agent, or a grant or passkey of this subject.
    Subject(SubjectId),
    Intent(IntentDigest),
}

async fn of_id(client: &Client, typed: &ShortId) -> Result<StopTarget, WideningReason> {
    // This fails at once while the nodes are down. The later calls would try again until the deadline.
    ask_nodes(client, &RedScope::Everything).await?;
    let whole = match typed.whole() {
        Some(digest) => fetch_intent(client, digest).await?,
        None => None,
    };
    let intent = match whole {
        Some(intent) => intent,
        None => match owner_of(client, typed).await? {
            IdOwner::Subject(subject) => return Ok(StopTarget { scope: RedScope::Subject(subject), intent: None }),
            IdOwner::Intent(digest) => fetch_intent(client, digest).await?.ok_or(WideningReason::Unknown)?,
        },
    };
    // Persons have read a review, but a later intent lands its change.
    let review_of = intent.request.as_ref().filter(|_| intent.is_review());
    let last = OptionFuture::from(review_of.map(|request| client.last_intent_of(request.request_id))).await.flatten();
    let intent = match last {
        Some(landing) => fetch_intent(client, landing).await?.unwrap_or(intent),
        None => intent,
    };
    let own = RedScope::Intent(intent.digest());
    let is_live = ask_nodes(client, &own).await?.scope_is_known == Some(true);
    let scope = if is_live { own } else { RedScope::Subject(intent.proposer_subject_id.clone()) };
    Ok(StopTarget { scope, intent: Some(intent) })
}

async fn fetch_intent(client: &Client, digest: IntentDigest) -> Result<Option<Intent>, WideningReason> {
    let at = At::IndexKey(IndexKey::Frozen(digest).to_bytes());
    match client.ask(async |left| client.nodes.leaf(at, left).await).await {
        Ok((_, leaf)) => match Event::from_canonical(&leaf) {
            Ok(Event::Frozen { intent, .. }) if intent.digest() == digest => Ok(Some(*intent)),
            _ => Err(WideningReason::NoAnswer),
        },
        Err(CallError::Absent(_)) => Ok(None),
        Err(_) => Err(WideningReason::NoAnswer),
    }
}

/// Searches the grants and passkeys, and then the journal from its end, up to the first page that has the id.
async fn owner_of(client: &Client, typed: &ShortId) -> Result<IdOwner, WideningReason> {
    let client = &client.for_call().await?;
    let rules = client.in_force().await?;
    let grants = rules.grants.iter().map(|(grant, _)| (grant.id().to_string(), grant.subject_id.clone()));
    let keys = rules.human_keys.iter().map(|key| (key.id().to_string(), key.subject_id.clone()));
    let of_subjects =
        grants.chain(keys).map(|(id, subject)| FoundId { id, owner: IdOwner::Subject(subject.clone()), subject });
    let mut found = Vec::from_iter(of_subjects.filter(|it| typed.matches(&it.id)));
    let mut end = client.signed_status().await.map_err(Failure::from)?.record().tree_size;
    while (found.is_empty() || typed.digits().len() < UNIQUE_DIGITS) && end > 0 {
        let start = end.saturating_sub(PAGE_LEAVES);
        let pick = |event: &Event| ids_in(event).into_iter().find(|it| typed.matches(&it.id));
        found.splice(..0, client.search_leaves(start..end, pick).await?);
        end = start;
    }
    only_owner(found)
}

/// An id in the journal.
#[derive(Clone, Debug)]
struct FoundId {
    id: String,
    owner: IdOwner,
    /// The subject whose work has the id.
    subject: SubjectId,
}

/// The ids that the tool prints for the work in this event.
fn ids_in(event: &Event) -> Vec<FoundId> {
    let all = |ids: Vec<String>, owner: IdOwner, subject: &SubjectId| {
        Vec::from_iter(ids.into_iter().map(|id| FoundId { id, owner: owner.clone(), subject: subject.clone() }))
    };
    match event {
        Event::Frozen { digest, intent, .. } => {
            let mut ids = vec![digest.to_string(), intent.idempotency_key.to_string()];
            ids.extend(intent.payload.old_and_new_head().map(|(_, new)| hex::encode(&new.0)));
            ids.extend(
                intent
                    .request
                    .iter()
                    .flat_map(|request| [request.request_id.to_string(), hex::encode(&request.head.0)]),
            );
            all(ids, IdOwner::Intent(*digest), &intent.proposer_subject_id)
        }
        Event::Prepared { transaction_id: id, transaction } => all(
            vec![id.to_string()],
            IdOwner::Intent(transaction.binding.intent_digest),
            &transaction.binding.proposer_subject_id,
        ),
        Event::Queue { record: queued, origination: Some(by) }
            if let QueueChange::Requested(request) = &queued.change =>
        {
            let agent = request.agent(&by.subject_id);
            all(
                vec![queued.request_id.to_string(), hex::encode(&request.land.new.0)],
                IdOwner::Subject(agent.clone()),
                agent,
            )
        }
        _ => Vec::new(),
    }
}

/// Chooses among the matches of the typed digits, which are in the order of the journal. One commit has a request
/// and often several intents, and then the last intent is meant.
fn only_owner(found: Vec<FoundId>) -> Result<IdOwner, WideningReason> {
    let meanings = BTreeSet::from_iter(found.iter().map(|found| format!("{} of {}", found.id, found.subject)));
    if meanings.len() > 1 {
        return Err(WideningReason::Ambiguous(Vec::from_iter(meanings)));
    }
    let latest = found.into_iter().map(|it| it.owner).max_by_key(|it| !matches!(it, IdOwner::Subject(_)));
    latest.ok_or(WideningReason::Unknown)
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn found(id: &str, subject: &str, intent: Option<u8>) -> FoundId {
        let subject: SubjectId = subject.parse().expect("a name");
        let owner =
            intent.map_or(IdOwner::Subject(subject.clone()), |it| IdOwner::Intent(IntentDigest(Digest([it; 32]))));
        FoundId { id: id.to_owned(), owner, subject }
    }

    #[test]
    fn a_commit_means_its_last_intent_or_else_the_agent_that_has_asked() {
        let [request, first, second] = [None, Some(1), Some(2)].map(|it| found("abcd", "agent", it));
        assert_eq!(only_owner(vec![request.clone(), first, second.clone(), request.clone()]), Ok(second.owner));
        assert_eq!(only_owner(vec![request.clone()]), Ok(request.owner));
        assert_eq!(only_owner(Vec::new()), Err(WideningReason::Unknown));
    }

    #[test]
    fn digits_of_two_ids_and_a_commit_of_two_agents_are_ambiguous() {
        for other in [found("abce", "agent", Some(2)), found("abcd", "sam", Some(2))] {
            let chosen = only_owner(vec![found("abcd", "agent", Some(1)), other]);
            assert!(matches!(chosen, Err(WideningReason::Ambiguous(meanings)) if meanings.len() == 2));
        }
    }
}
