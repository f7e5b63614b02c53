//! Finds the id that starts with the digits that a user has typed, so that commands accept short ids.
//!
//! The matching ids come from one node, and are not verified. So a caller must not use a lookup if typing the id is the
//! user's only consent to an action. If the user has typed a whole id, no search is needed, and the id is used as it
//! is.

use std::ops::Range;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::QueueChange;
use redlatch_types::{Canonical, Digest, HumanKeyId, IntentDigest, TransactionId};

use crate::checks::CheckedCommit;
use crate::client::Client;
use crate::escape;
use crate::failure::Failure;
use crate::intent::cause::NODE_TIMEOUT;
use crate::snapshot::LeafProgress;
use crate::tail::Tail;

pub use redlatch_base::short_id::{LookupError, ShortId};

/// How many leaves a search for recent events reads at a time.
pub(crate) const PAGE_LEAVES: u64 = 500;
/// How many pages it reads at most.
const PAGES_MAX: u64 = 20;

impl Client {
    /// The intent that these digits name, among all intents of the journal.
    ///
    /// Ended intents count too. Otherwise an agent could withdraw the intent that a person has read, and freeze another
    /// intent with the same first digits.
    pub async fn find_intent(&self, typed: &ShortId) -> Result<IntentDigest, Failure> {
        if let Some(id) = typed.whole() {
            return Ok(id);
        }
        let candidates = self.search_journal(|event| frozen_intent(event).filter(|(it, _)| typed.matches(it))).await?;
        typed
            .select("intent", candidates)
            .map_err(|error| failure(error, "redlatch journal tail shows the latest intents"))
    }

    /// Like [`Client::find_intent`], for a person who wants to approve or decline.
    ///
    /// If the digits name a landing request instead of an intent, fails with a hint. The hint names the request's
    /// intent if that waits for persons.
    pub async fn find_intent_to_answer(&self, typed: &ShortId) -> Result<IntentDigest, Failure> {
        let found = self.find_intent(typed).await;
        // Check for a request's id in two cases: a whole id, which `find_intent` accepts unchecked, and digits that
        // identify no intent.
        let request = match (typed.whole::<Digest>(), &found) {
            (Some(id), _) => {
                let at = At::IndexKey(IndexKey::Requested(id).to_bytes());
                self.nodes.leaf(at, self.left().min(NODE_TIMEOUT)).await.is_ok().then_some(id)
            }
            (None, Err(failure)) if failure.code == ExitCode::Usage => self.find_request(typed).await.ok(),
            (None, _) => None,
        };
        let Some(request) = request else { return found };
        let entry = self.landing_request(request).await?;
        Err(Failure::usage(format!("{typed} is a landing request, and persons answer an intent")).hint(
            match entry.intent {
                Some(intent) if entry.state == "persons" => format!("run this command with its intent {intent}"),
                _ => format!("the request does not wait for persons: see redlatch queue show {typed}"),
            },
        ))
    }

    /// The landing request that these digits name, among all requests of the journal.
    pub async fn find_request(&self, typed: &ShortId) -> Result<Digest, Failure> {
        if let Some(id) = typed.whole() {
            return Ok(id);
        }
        let candidates = self.search_journal(|event| match event {
            Event::Queue { record: queued, origination: Some(by) }
                if let QueueChange::Requested(request) = &queued.change =>
            {
                typed
                    .matches(&queued.request_id)
                    .then(|| (queued.request_id, format!("of {}", request.agent(&by.subject_id))))
            }
            _ => None,
        });
        typed
            .select("request", candidates.await?)
            .map_err(|error| failure(error, "redlatch queue lists the open requests"))
    }

    /// The transaction that these digits name, among all effects and rollbacks of the journal.
    pub async fn find_transaction(&self, typed: &ShortId) -> Result<TransactionId, Failure> {
        if let Some(id) = typed.whole() {
            return Ok(id);
        }
        let candidates = self.search_journal(|event| transaction(event).filter(|(it, _)| typed.matches(it))).await?;
        typed
            .select("transaction", candidates)
            .map_err(|error| failure(error, "redlatch journal tail shows the latest ones"))
    }

    /// The person's key that these digits name, among all enrolled and revoked keys.
    pub async fn find_human_key(&self, typed: &ShortId) -> Result<HumanKeyId, Failure> {
        if let Some(id) = typed.whole() {
            return Ok(id);
        }
        let keys = self.for_call().await?.in_force().await?.human_keys;
        let candidates = keys.iter().map(|key| (key.id(), format!("of {}", key.subject_id)));
        typed.select("key", candidates).map_err(|error| failure(error, "redlatch governance lists the keys"))
    }

    /// The log that these digits name, among the logs of this commit's checks.
    pub async fn find_log(&self, of: &CheckedCommit, typed: &ShortId) -> Result<Digest, Failure> {
        if let Some(id) = typed.whole() {
            return Ok(id);
        }
        let tries = self.checks(of).await?.tries.into_iter().chain(self.latest_checks(of).await?.tries);
        let candidates = tries.filter_map(|attempt| {
            let about = format!("try {} of check {}", attempt.number, escape::value(&attempt.check));
            Some((attempt.log_digest?.parse::<Digest>().ok()?, about))
        });
        let hint =
            "redlatch check show lists them; for the log of another commit, name that commit or the whole digest";
        typed.select("log of this commit", candidates).map_err(|it| failure(it, hint))
    }

    /// Reads every leaf that the journal has now, and collects what `pick` returns. Fails if any leaf cannot be read,
    /// because that leaf could have a second match.
    async fn search_journal<T>(&self, pick: impl Fn(&Event) -> Option<T>) -> Result<Vec<T>, Failure> {
        let client = self.for_call().await?;
        let size = client.signed_status().await?.record().tree_size;
        client.search_leaves(0..size, pick).await
    }

    /// Searches backwards from position `end`, and returns the value from the latest leaf for which `pick` returns one.
    ///
    /// Reads at most `PAGES_MAX` pages. Returns `None` if these have no match, or cannot be read.
    pub(crate) async fn search_back<T>(&self, mut end: u64, pick: impl Fn(&Event) -> Option<T>) -> Option<T> {
        for _ in 0..end.div_ceil(PAGE_LEAVES).min(PAGES_MAX) {
            let start = end.saturating_sub(PAGE_LEAVES);
            if let Some(found) = self.search_leaves(start..end, &pick).await.ok()?.pop() {
                return Some(found);
            }
            end = start;
        }
        None
    }

    /// Collects what `pick` returns for the leaves at these positions.
    pub(crate) async fn search_leaves<T>(
        &self,
        positions: Range<u64>,
        pick: impl Fn(&Event) -> Option<T>,
    ) -> Result<Vec<T>, Failure> {
        let mut tail = Tail::new(&self.nodes, positions.start);
        let mut meter = LeafProgress::new("searched", positions.start, positions.end, self.reporter());
        let mut found = Vec::new();
        for position in positions {
            let leaf = tail.next(Monotonic::now().plus(self.deadline())).await?.ok_or_else(|| {
                Failure::new(ExitCode::Unavailable, format!("no node has sent leaf {position} in time"))
                    .hint("try again, or give the whole id")
            })?;
            let event = Event::from_canonical(&leaf.leaf).map_err(|fault| {
                Failure::new(ExitCode::Error, format!("cannot read leaf {position}: {fault}"))
                    .hint("give the whole id, or install the version that the nodes run")
            })?;
            found.extend(pick(&event));
            meter.show(position);
        }
        Ok(found)
    }
}

/// The intent that an event freezes, and a few words about it.
pub(crate) fn frozen_intent(event: &Event) -> Option<(IntentDigest, String)> {
    let Event::Frozen { digest, intent, .. } = event else {
        return None;
    };
    Some((*digest, format!("{} by {}", intent.action, intent.proposer_subject_id)))
}

/// The transaction that an event begins, and a few words about it.
fn transaction(event: &Event) -> Option<(TransactionId, String)> {
    match event {
        Event::Prepared { transaction_id: id, transaction: prepared } => {
            Some((*id, format!("of intent {}", prepared.binding.intent_digest)))
        }
        Event::RollbackOrdered { order } => {
            Some((order.transaction_id, format!("rollback of intent {}", order.intent_digest)))
        }
        _ => None,
    }
}

/// The failure of a lookup. `listing` tells the reader where the known ids are.
fn failure(error: LookupError, listing: &str) -> Failure {
    match error {
        LookupError::Unknown { .. } => Failure::from(error).hint(listing),
        LookupError::Ambiguous { .. } => error.into(),
    }
}
