//! The git gate's side of an audit: its service publishes the repository's receipts in `refs/redlatch/receipts`, and
//! repairs that ref if it is damaged.
//!
//! The gate *scans* the journal for the leaves that an audit needs. It stores their positions in a file in its state
//! folder, so that a restart does not read the whole journal again. If the ref already has a valid receipt for such a
//! leaf, the gate keeps that receipt, so two relays do not undo each other's work.
//!
//! A recovery can lose leaves, and the nodes can never prove those again. Their receipts leave the ref's current tree,
//! but are kept in an earlier commit of the ref.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::Monotonic;
use redlatch_journal::IndexKey;
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::policy::Policy;
use redlatch_types::{Canonical, Envelope, Name, TransactionId};
use serde::{Deserialize, Serialize};

use super::RECEIPTS;
use super::files::{self, Checker, File, path_of};
use super::moves::move_of;
use crate::answer::{Decimal, PublishedReceipts};
use crate::client::Client;
use crate::config::read_policy;
use crate::failure::Failure;
use crate::git::{Git, GitError, listed_refs};
use crate::services::carrier::GatedRepository;
use crate::tail::{Next, Tail};

/// The file of the [`Scan`] in the gate's state.
const SCAN_FILE: &str = "receipts.json";
/// The scan is stored each time it has advanced by this many leaves.
const SAVE_INTERVAL_LEAVES: u64 = 4_096;
/// Most new receipts in one commit.
const ADDED_MAX: usize = 2_048;
/// How long one call to a forge may take.
const FORGE_TIMEOUT: Duration = Duration::from_secs(120);

/// What the gate has found in the journal.
#[derive(Default, Serialize, Deserialize)]
struct Scan {
    /// The origin and the repository. A recovery changes the origin, and the scan begins again.
    source: String,
    /// The first unread position.
    next: u64,
    /// The positions of the leaves whose receipts belong in the ref.
    positions: BTreeSet<u64>,
}

/// Publishes the receipts of one repository.
pub struct Publisher {
    repository: Name,
    scan: Scan,
    /// The first unread position in the stored scan.
    saved: u64,
    /// The files that are known to be valid under `policy`.
    valid: BTreeSet<File>,
    policy: Option<Policy>,
    /// The commit of the ref that was last found to have all receipts. `None` if the ref must be checked again, for
    /// example because the scan has found more leaves.
    complete: Option<String>,
}

impl Publisher {
    /// Creates a publisher. It contacts no node until it is used.
    pub fn new(repository: Name) -> Publisher {
        Publisher { repository, scan: Scan::default(), saved: 0, valid: BTreeSet::new(), policy: None, complete: None }
    }

    /// Reads the new leaves of the journal. Returns whether there may be receipts to publish. `client` is the git
    /// gate's own client.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if this build cannot read a leaf.
    pub async fn catch_up(&mut self, client: &Client) -> Result<bool, Failure> {
        let source = format!("{} {}", client.rosters().origin(), self.repository);
        let path = client.config().state.join(SCAN_FILE);
        if self.scan.source != source {
            let stored = file::read_file(&path).ok().and_then(|it| serde_json::from_slice::<Scan>(&it).ok());
            self.scan = stored.filter(|it| it.source == source).unwrap_or(Scan { source, ..Scan::default() });
            self.saved = self.scan.next;
            self.complete = None;
        }
        let mut tail = Tail::until_end(&client.nodes, self.scan.next);
        loop {
            let leaf = match tail.poll(Monotonic::now().plus(client.deadline())).await? {
                Next::Leaf(leaf) => leaf,
                Next::Nothing => return Ok(self.complete.is_none() && !self.scan.positions.is_empty()),
                Next::Silence(error) => return Err(error.into()),
            };
            // The leaves that an audit needs together with this leaf. If the list is empty, this leaf is not needed.
            let needed = match event_of(&leaf.leaf)? {
                Event::RootActed(act, ..) if act.replacement().is_some() => vec![leaf.position],
                Event::RollbackOrdered(order) => self.leaves_of(client, order.transaction_id).await?,
                Event::EffectReported(id, ..) | Event::EffectResolved(id, ..) | Event::Activated(id, ..) => {
                    self.leaves_of(client, id).await?
                }
                _ => Vec::new(),
            };
            if !needed.is_empty() {
                self.scan.positions.extend(needed.into_iter().chain([leaf.position]));
                self.complete = None;
            }
            self.scan.next = tail.position();
            if self.scan.next.saturating_sub(self.saved) >= SAVE_INTERVAL_LEAVES {
                self.saved = self.scan.next;
                // A failure is ignored, because without the file a restart only takes longer.
                let _ = file::replace_file(&path, &serde_json::to_vec(&self.scan).unwrap_or_default(), Access::Public);
            }
        }
    }

    /// Returns the positions of the leaves that lead to transaction `id`. For a rollback, that is its order. Otherwise
    /// they are the freeze, the COMMIT, the results of checks, the landing request and the decision.
    ///
    /// The list is empty unless the transaction moves a ref of this repository.
    async fn leaves_of(&self, client: &Client, id: TransactionId) -> Result<Vec<u64>, Failure> {
        client.restart_deadline();
        let (committed, leaf) = client.leaf(&IndexKey::Committed(id)).await?;
        let digest = match event_of(&leaf)? {
            Event::Committed(marker) => marker.intent_digest,
            Event::RollbackOrdered(it)
                if it.resource.git_ref().is_some_and(|git_ref| git_ref.repository == self.repository) =>
            {
                return Ok(vec![committed]);
            }
            _ => return Ok(Vec::new()),
        };
        let (frozen, leaf) = client.leaf(&IndexKey::Frozen(digest)).await?;
        let Event::Frozen(_, _, intent, _) = event_of(&leaf)? else {
            return Ok(Vec::new());
        };
        let Some(land) = move_of(&intent).filter(|it| it.resource.repository == self.repository) else {
            return Ok(Vec::new());
        };
        let candidate = land.candidate_digest();
        let results = client.nodes.checks(candidate, client.deadline()).await?.results;
        let results = results.iter().filter_map(|it| Envelope::from_canonical(&it.receipt).ok());
        let checks = results.filter(|it| intent.evidence.contains(&it.evidence_digest()));
        let mut keys = Vec::from_iter(checks.map(|it| IndexKey::CheckResult(candidate, it.digest())));
        keys.extend(intent.request_optional.iter().map(|it| IndexKey::Requested(it.request_id)));
        keys.push(IndexKey::Authorized(digest));
        let mut positions = vec![frozen, committed];
        for key in keys {
            positions.push(client.leaf(&key).await?.0);
        }
        Ok(positions)
    }

    /// Gives the ref exactly one valid receipt for each leaf that an audit needs.
    ///
    /// # Errors
    /// [`Failure`] if the nodes, the witnesses or git do not answer, or if the ref has moved meanwhile. A retry is safe.
    pub async fn publish(&mut self, client: &Client, gated: &GatedRepository) -> Result<PublishedReceipts, Failure> {
        let policy = client
            .rosters()
            .policy(&read_policy(client.policy_file())?)
            .map_err(|it| Failure::usage(it.to_string()))?;
        if self.policy.as_ref() != Some(&policy) {
            self.policy = Some(policy.clone());
            self.valid = BTreeSet::new();
            self.complete = None;
        }
        // Read the ref before the journal. Otherwise a second relay could publish receipts of leaves that this scan has
        // not read yet, and this gate would remove them.
        let mut head = read_ref(gated)?;
        self.catch_up(client).await?;
        while self.complete.as_ref() != Some(&head) && !self.scan.positions.is_empty() {
            match self.next_commit(client, &gated.git, &policy, &head).await? {
                Some(new) => {
                    move_ref(gated, &head, &new)?;
                    head = new;
                }
                None => self.complete = Some(head.clone()),
            }
        }
        Ok(PublishedReceipts { receipts: Decimal(self.scan.positions.len() as u64) })
    }

    /// Writes the commit that should replace `head` in the ref, and returns its id. Returns `None` if `head` already
    /// has exactly the needed receipts.
    async fn next_commit(
        &mut self,
        client: &Client,
        git: &Git,
        policy: &Policy,
        head: &str,
    ) -> Result<Option<String>, Failure> {
        let is_commit = git.line(&["cat-file", "-t", head]).is_ok_and(|it| it == "commit");
        let listed = if is_commit { files::list(git, head).await.ok() } else { None };
        let mut missing = BTreeMap::from_iter(self.scan.positions.iter().map(|it| (path_of(*it), *it)));
        let at_needed_paths =
            Vec::from_iter(listed.iter().flatten().filter(|it| missing.contains_key(&it.path)).cloned());
        let (mut kept, unverified): (Vec<File>, Vec<File>) =
            at_needed_paths.into_iter().partition(|it| self.valid.contains(it));
        files::verify(git, &unverified, policy, |file, verdict| {
            if verdict.is_ok() {
                kept.push(file.clone());
            }
        })?;
        // Remove the path of each valid file from `missing`. If the tree lists a path twice, keep only one file.
        kept.retain(|it| missing.remove(&it.path).is_some());
        self.valid = kept.iter().cloned().collect();
        let is_intact = listed.as_ref().is_some_and(|it| it.len() == kept.len());
        if is_intact && missing.is_empty() {
            return Ok(None);
        }
        let mut added = Vec::new();
        let mut checker = Checker::new(policy);
        // Ask for the latest leaf first. That call waits for a signed head of the journal that includes the leaf, and
        // the receipts of the earlier leaves then get the same head.
        for (path, position) in missing.into_iter().take(ADDED_MAX).rev() {
            let receipt = client.nodes.receipt(At::Position(position), client.deadline()).await?;
            if let Err(rejection) = checker.check(&path, receipt.as_bytes()) {
                client.nodes.prefer_next_node();
                return Err(Failure::new(
                    ExitCode::Unavailable,
                    format!("a node cannot prove leaf {position}: {rejection}"),
                ));
            }
            added.push((path, receipt));
        }
        let commit = match listed {
            Some(_) if is_intact => files::commit(git, Some(head), None, &added)?,
            Some(mut dropped) => {
                dropped.retain(|it| !self.valid.contains(it));
                let parent = may_prove_lost_leaves(git, &dropped, policy)?.then_some(head);
                files::commit(git, parent, Some(&kept), &added)?
            }
            None => files::commit(git, None, None, &added)?,
        };
        // Fail if the new commit cannot be listed. Otherwise `publish` would take it for damage, and replace it
        // forever.
        files::list(git, &commit).await?;
        Ok(Some(commit))
    }
}

/// Whether the commit from which the files `dropped` are removed must stay in the ref's history, because it may prove
/// leaves that a recovery has lost.
///
/// After a recovery the answer is always yes, because any ancestor may have such receipts. If this gate knows of no
/// recovery, it may just not have learned of one yet. The receipts of lost leaves then still meet its policy, so the
/// answer is yes if a dropped file is valid. Files that are merely damaged need not stay.
fn may_prove_lost_leaves(git: &Git, dropped: &[File], policy: &Policy) -> Result<bool, GitError> {
    if policy.origin().history > 0 {
        return Ok(true);
    }
    let mut has_valid_receipt = false;
    files::verify(git, dropped, policy, |_, verdict| has_valid_receipt |= verdict.is_ok())?;
    Ok(has_valid_receipt)
}

fn event_of(leaf: &[u8]) -> Result<Event, Failure> {
    Event::from_canonical(leaf).map_err(|fault| {
        Failure::new(ExitCode::Error, format!("this version of redlatch cannot read a leaf: {fault}"))
            .hint("install the version that the nodes run")
    })
}

/// Returns the id of the object to which the ref of receipts points, or an empty string if the ref does not exist.
/// If the repository is on a forge, also fetches that object.
fn read_ref(gated: &GatedRepository) -> Result<String, GitError> {
    let id_in = |listed: Vec<u8>| listed_refs(&listed).get(RECEIPTS).map(hex::encode).unwrap_or_default();
    let Some((remote, url)) = &gated.forge else {
        return gated.git.run(&["for-each-ref", "--format=%(objectname)%09%(refname)", RECEIPTS]).map(id_in);
    };
    let remote = remote.clone().within(FORGE_TIMEOUT);
    let id = id_in(remote.run(&["ls-remote", "--end-of-options", url, RECEIPTS])?);
    if !id.is_empty() && gated.git.run(&["cat-file", "-e", &id]).is_err() {
        let spec = format!("+{RECEIPTS}:{RECEIPTS}");
        // Fail only if the forge cannot be reached. An object that git refuses to fetch is replaced like any other
        // damage.
        let fetch = checked_fetch(&["-q", "--no-tags", "--no-write-fetch-head", "--end-of-options", url, &spec]);
        if let Err(error @ GitError::Unreached { .. }) = remote.run(&fetch) {
            return Err(error);
        }
    }
    Ok(id)
}

/// Moves the ref by compare-and-swap.
fn move_ref(gated: &GatedRepository, old: &str, new: &str) -> Result<(), GitError> {
    let Some((remote, url)) = &gated.forge else {
        return gated.git.run(&["update-ref", "--no-deref", RECEIPTS, new, old]).map(drop);
    };
    let lease = format!("--force-with-lease={RECEIPTS}:{old}");
    let spec = format!("{new}:{RECEIPTS}");
    remote.clone().within(FORGE_TIMEOUT).run(&["push", "-q", &lease, "--end-of-options", url, &spec]).map(drop)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_kit::sentinel::{policy, receipt};
    use redlatch_types::checkpoint::Origin;
    use redlatch_types::{Digest, OutboxEpoch};

    use super::*;

    #[tokio::test]
    async fn receipts_of_lost_leaves_stay_in_an_ancestor() {
        let folder = tempfile::tempdir().unwrap();
        redlatch_fakes::git::run(folder.path(), &["init", "-q"]);
        let git = Git::in_folder(folder.path());
        let genesis = redlatch_kit::genesis_of_init();
        let before = policy(genesis.scope());
        let after = Policy::of(&Origin { history: 1, ..*before.origin() }, &genesis.roster).unwrap();
        let lost = receipt(genesis.scope(), &Event::RedChained(OutboxEpoch(1), Digest::ZERO), &[1, 2]).to_string();
        let old = files::commit(&git, None, None, &[(path_of(0), lost), (path_of(1), "damage".to_owned())]).unwrap();
        let listed = files::list(&git, &old).await.unwrap();
        assert!(may_prove_lost_leaves(&git, &listed, &before).unwrap());
        assert!(may_prove_lost_leaves(&git, &listed, &after).unwrap());
        assert!(!may_prove_lost_leaves(&git, &listed[1..], &before).unwrap());

        let new = files::commit(&git, Some(&old), Some(&listed[1..]), &[]).unwrap();
        assert_eq!(files::list(&git, &new).await.unwrap(), listed[1..]);
        assert_eq!(files::list(&git, &format!("{new}^")).await.unwrap(), listed);
    }
}
