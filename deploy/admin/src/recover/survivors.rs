//! For `recover collect`: after most nodes are lost, asks every remaining party what it still knows about the journal.
//!
//! | party | knows |
//! |---|---|
//! | node | leaves after those of the backup |
//! | verifier | its last witnessed tree head, the numbers of its boots, revoked subjects and approval keys |
//! | sentinel | its last RED, and which REDs are in force |

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::transport;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::tail::{self, TailPoll};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_types::note::Note;
use redlatch_types::records::BootClaim;
use redlatch_types::{Canonical, Digest, Envelope, HumanKeyId, OutboxEpoch, PublicKey, SubjectId};
use tonic::{Response, Status};

use super::tail::SurvivorTail;

/// Timeout of one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before a party that has just been started is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// What the parties have answered.
#[derive(Debug, Default)]
pub(super) struct SurvivorAnswers {
    /// The leaves of each node that has more than the backup.
    pub(super) tails: Vec<SurvivorTail>,
    /// Signed tree heads, not verified yet.
    pub(super) tree_heads: Vec<Note>,
    /// The highest boot number or key epoch that any verifier reports.
    pub(super) highest_counter: u64,
    /// The latest revocation of each subject that a verifier remembers as revoked.
    pub(super) revoked: BTreeMap<SubjectId, RememberedRevocation>,
    /// The approval keys that a verifier remembers as revoked, each with the name of that verifier.
    pub(super) revoked_keys: BTreeMap<HumanKeyId, String>,
    pub(super) outbox: Option<ReportedOutbox>,
    /// Number of REDs that the sentinel has not closed.
    pub(super) open_reds: usize,
    /// The names of the parties that have answered.
    pub(super) answered: Vec<String>,
    /// The names of the parties that have given no usable answer.
    pub(super) silent: Vec<String>,
}

/// A revocation that one verifier remembers. Later revocations compare as greater.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RememberedRevocation {
    pub(super) revoked_at: u64,
    pub(super) verifier: String,
}

#[derive(Debug)]
pub(super) struct ReportedOutbox {
    pub(super) sentinel: PublicKey,
    /// The number of the sentinel's last RED, and the outbox root after it.
    pub(super) end: (OutboxEpoch, Digest),
}

impl SurvivorAnswers {
    /// Notes whether a party has answered, and returns the answer.
    fn note_answer<T>(&mut self, client: &Client, party: &str, answer: Result<T, String>) -> Option<T> {
        match answer {
            Ok(answer) => {
                self.answered.push(party.to_owned());
                Some(answer)
            }
            Err(why) => {
                client.reporter().notice(format!("{party}: no answer: {why}"));
                self.silent.push(party.to_owned());
                None
            }
        }
    }

    /// Asks each node for its leaves from position `from` on. The backup ends in history `history`.
    ///
    /// Two kinds of nodes count as silent, because their further leaves were given up: a node of an earlier history,
    /// and a restored node that still waits for the other nodes to begin its history.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has an address that cannot be used.
    pub(super) async fn ask_nodes(&mut self, client: &Client, history: u64, from: u64) -> Result<(), Failure> {
        let members = client.nodes.members();
        let names: Vec<String> = members.map(|member| member.name.clone()).collect();
        let mut has_leader = false;
        for name in &names {
            let status = client.nodes.cluster(name, ANSWER_TIMEOUT).await;
            let status = match status {
                Ok(status) if status.history < history => Err(format!("it belongs to history {}", status.history)),
                Ok(status) if status.history > history && status.last_log == 0 => {
                    let text = "it was restored, and has not begun history";
                    Err(format!("{text} {}", status.history))
                }
                status => status.map_err(|error| error.to_string()),
            };
            let Some(status) = self.note_answer(client, name, status) else {
                continue;
            };
            has_leader |= status.role == "leader";
            self.tree_heads.extend(parse_tree_head(client.reporter(), name, &status.witnessed));
            let leaves = leaves_of(client, name, from..status.tree_size).await?;
            client.reporter().notice(format!(
                "{name}: {} leaves, {} more than the backup",
                status.tree_size,
                leaves.len()
            ));
            self.tails.push(SurvivorTail::applied(leaves));
        }
        if has_leader {
            client.reporter().notice(
                "a leader runs, so a majority may not be lost: check redlatch status before you go on. \
                 A single lost node needs no recovery: docs/runbook/lost-node.md",
            );
        }
        Ok(())
    }

    /// Asks the verifiers and the sentinel. A party that does not answer is asked again for as long as `retry_for`.
    pub(super) async fn ask_parties(&mut self, client: &Client, retry_for: Duration) {
        let until = Monotonic::now().plus(retry_for);
        let verifiers = client.rosters().roster().verifiers.iter();
        let names: Vec<String> = verifiers.map(|it| it.verifier_id.to_string()).collect();
        let questions = names.iter().map(|name| ask_verifier(client, name, until));
        let (verifiers, sentinel) = futures::join!(join_all(questions), ask_sentinel(client, until));
        for (name, answer) in names.iter().zip(verifiers) {
            let Some(answer) = self.note_answer(client, name, answer) else {
                continue;
            };
            self.tree_heads.extend(parse_tree_head(client.reporter(), name, &answer.head));
            let claim = Envelope::from_canonical(&answer.claim).ok();
            let claim = claim.and_then(|claim| claim.open::<BootClaim>().ok());
            let highest_claimed = claim.map_or(0, |claim| {
                let claim = claim.record();
                claim.generation.max(claim.key_epoch.0)
            });
            self.highest_counter = self.highest_counter.max(highest_claimed);
            let keys = answer.revoked_keys.into_iter().filter_map(|id| id.try_into().ok());
            self.revoked_keys.extend(keys.map(|id| (HumanKeyId(Digest(id)), name.clone())));
            for revoked in answer.revoked {
                if let Ok(subject) = revoked.name.parse() {
                    // Keep the latest revocation.
                    let last = self.revoked.entry(subject).or_default();
                    let revocation = RememberedRevocation { revoked_at: revoked.revoked_at, verifier: name.clone() };
                    *last = revocation.max(std::mem::take(last));
                }
            }
        }
        let name = client.rosters().roster().sentinel.name.to_string();
        if let Some(answer) = self.note_answer(client, &name, sentinel) {
            self.open_reds = answer.entries.len();
            let root = <[u8; 32]>::try_from(answer.head_root).map_or(Digest::ZERO, Digest);
            let key = <[u8; 32]>::try_from(answer.sentinel_key).map(PublicKey);
            self.outbox = key.ok().map(|key| ReportedOutbox { sentinel: key, end: (OutboxEpoch(answer.head), root) });
        }
    }
}

/// Fetches the leaves of a node in a range of positions. The result ends early if the node lacks a leaf or does not
/// answer in time.
async fn leaves_of(client: &Client, node: &str, range: std::ops::Range<u64>) -> Result<Vec<Vec<u8>>, Failure> {
    let mut leaves = Vec::new();
    if range.is_empty() {
        return Ok(leaves);
    }
    let node = client.node(node)?;
    let mut next = range.start;
    let mut journal = tail::Tail::until_end(&node, next);
    while range.contains(&next)
        && let TailPoll::Leaf(leaf) = journal.poll(Monotonic::now().plus(ANSWER_TIMEOUT)).await?
        && leaf.position == next
    {
        leaves.push(leaf.leaf);
        next += 1;
    }
    Ok(leaves)
}

async fn ask_verifier(client: &Client, name: &str, until: Monotonic) -> Result<v1::LastResponse, String> {
    let link = client.verifier(name).map_err(|failure| failure.text)?;
    let verifier = VerifierClient::with_interceptor(link.channel(), link.interceptor());
    let ask = || {
        let mut verifier = verifier.clone();
        async move { verifier.last(v1::LastRequest {}).await }
    };
    ask_until(ask, until).await
}

async fn ask_sentinel(client: &Client, until: Monotonic) -> Result<v1::OutboxResponse, String> {
    let link = client.sentinel().map_err(|failure| failure.text)?;
    let sentinel = SentinelClient::with_interceptor(link.channel(), link.interceptor());
    let ask = || {
        let mut sentinel = sentinel.clone();
        async move { sentinel.outbox(v1::OutboxRequest {}).await }
    };
    let answer = ask_until(ask, until).await?;
    let is_complete = answer.head_root.len() == 32 && answer.sentinel_key.len() == 32;
    if answer.head > 0 && !is_complete {
        Err("it does not say where its outbox ends: install this version there first".to_owned())
    } else {
        Ok(answer)
    }
}

/// Calls `ask`, and retries until it succeeds or the time `until` has passed. The error is the reason of the last
/// failure.
async fn ask_until<T, F: Future<Output = Result<Response<T>, Status>>>(
    ask: impl Fn() -> F,
    until: Monotonic,
) -> Result<T, String> {
    loop {
        let why = match world::timeout(ANSWER_TIMEOUT, ask()).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => transport::status_text(&status),
            Err(late) => late.to_string(),
        };
        if until.since(Monotonic::now()).is_zero() {
            return Err(why);
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

/// Parses the signed tree head that a party has sent. `None` if the text is empty, which means that the party has no
/// tree head, or if the text is invalid.
fn parse_tree_head(reporter: &Reporter, party: &str, text: &str) -> Option<Note> {
    if text.is_empty() {
        return None;
    }
    let head = Note::parse(text);
    if let Err(why) = &head {
        reporter.notice(format!("{party}: its last head is ignored: {why}"));
    }
    head.ok()
}
