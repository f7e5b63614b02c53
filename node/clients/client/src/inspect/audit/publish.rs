//! The git gate's side of an audit: its service publishes the repository's receipts in `refs/redlatch/receipts`, and
//! repairs that ref if it is damaged.
//!
//! The gate scans the journal for the leaves that an audit needs. A file in its state folder has the last commit that
//! it has verified, and the leaves that this commit lacks. The gate reads only what differs from that commit, so
//! neither a landing nor a restart costs more in a long history. If another relay has added a valid receipt, the gate
//! keeps it, so two relays do not undo each other's work.
//!
//! A recovery can lose leaves, and the nodes can never prove those again. Their receipts leave the ref's current tree,
//! but are kept in an earlier commit of the ref.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::Monotonic;
use redlatch_journal::IndexKey;
use redlatch_link::fetch_checks::{checked_fetch, reports_missing_or_bad_objects};
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::policy::Policy;
use redlatch_types::{Canonical, Digest, Envelope, Name, TransactionId};
use serde::{Deserialize, Serialize};

use super::RECEIPTS;
use super::files::{self, NewReceipt, ReceiptChange, ReceiptChecker, ReceiptFile, StartingTree, path_of, position_of};
use super::moves::move_of;
use crate::answer::{Decimal, PublishedReceipts};
use crate::client::Client;
use crate::config::read_policy;
use crate::failure::Failure;
use crate::git::{Git, GitError, listed_refs};
use crate::services::queue_driver::{ForgeRemote, GatedRepository};
use crate::tail::{Tail, TailPoll};

/// The file of the [`JournalScan`] in the gate's state.
const SCAN_FILE: &str = "receipts.json";
/// The scan is stored each time it has advanced by this many leaves.
const SAVE_INTERVAL_LEAVES: u64 = 4_096;
/// Most new receipts in one commit.
const ADDED_MAX: usize = 2_048;
/// How often git may refuse to read a tip that others have pushed, before the tip counts as damaged.
const REFUSALS_MAX: u32 = 3;
/// How long one call to a forge may take.
const FORGE_TIMEOUT: Duration = Duration::from_secs(120);
/// A new relay fetches all receipts.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3_600);

/// What the gate has found in the journal.
#[derive(Default, Serialize, Deserialize)]
struct JournalScan {
    /// The origin and the repository. A recovery changes the origin, and the scan begins again.
    source: String,
    /// The first unread position.
    next: u64,
    /// The positions of the leaves whose receipts belong in the ref, and are not in the verified commit.
    positions: BTreeSet<u64>,
    verified: Option<VerifiedCommit>,
}

/// A commit that has only valid receipts of needed leaves.
#[derive(Clone, Serialize, Deserialize)]
struct VerifiedCommit {
    commit: String,
    /// How many receipts it has.
    receipts: u64,
    /// Identifies the trust policy that the receipts meet.
    policy: String,
}

/// What a tip of the ref adds to the verified commit.
#[derive(Default)]
struct RefAdditions {
    /// The valid receipts of needed leaves.
    valid: Vec<ReceiptFile>,
    /// The files that do not belong there.
    dropped: Vec<ReceiptFile>,
    /// Whether it differs in anything but `valid`.
    is_damaged: bool,
    /// Whether git can read it as a commit.
    is_commit: bool,
}

/// The commit that should be in the ref.
struct NextCommit {
    commit: String,
    /// The positions of the receipts that it adds to the verified commit.
    published: BTreeSet<u64>,
}

/// Publishes the receipts of one repository.
pub struct ReceiptPublisher {
    repository: Name,
    scan: JournalScan,
    /// The value of `next` in the stored scan.
    saved_position: u64,
    /// A tip that git has refused to read, and how often.
    refused_tip: String,
    refusals: u32,
}

impl ReceiptPublisher {
    /// Creates a publisher. It contacts no node until it is used.
    pub fn new(repository: Name) -> ReceiptPublisher {
        ReceiptPublisher {
            repository,
            scan: JournalScan::default(),
            saved_position: 0,
            refused_tip: String::new(),
            refusals: 0,
        }
    }

    fn save(&mut self, client: &Client) -> Result<(), Failure> {
        let text = serde_json::to_vec(&self.scan).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?;
        file::replace_file(&client.config().state.join(SCAN_FILE), &text, Access::Public)?;
        self.saved_position = self.scan.next;
        Ok(())
    }

    /// Reads the stored scan, unless the present one is of this journal. Without a usable file the scan begins again.
    fn load(&mut self, client: &Client) {
        let source = format!("{} {}", client.rosters().origin(), self.repository);
        if self.scan.source != source {
            let stored = file::read_file(&client.config().state.join(SCAN_FILE)).ok();
            let stored = stored.and_then(|bytes| serde_json::from_slice::<JournalScan>(&bytes).ok());
            self.scan =
                stored.filter(|it| it.source == source).unwrap_or(JournalScan { source, ..JournalScan::default() });
            self.saved_position = self.scan.next;
        }
    }

    /// Reads the new leaves of the journal. Returns whether there may be receipts to publish. `client` is the git
    /// gate's own client.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if this build cannot read a leaf.
    pub async fn catch_up(&mut self, client: &Client) -> Result<bool, Failure> {
        self.load(client);
        let mut tail = Tail::until_end(&client.nodes, self.scan.next);
        loop {
            let leaf = match tail.poll(Monotonic::now().plus(client.deadline())).await? {
                TailPoll::Leaf(leaf) => leaf,
                TailPoll::NoNewLeaf => return Ok(!self.scan.positions.is_empty()),
                TailPoll::Unreachable(error) => return Err(error.into()),
            };
            // The leaves that an audit needs together with this leaf. If the list is empty, this leaf is not needed.
            let needed = match event_of(&leaf.leaf)? {
                Event::RootActed { act, .. } if act.replacement().is_some() => vec![leaf.position],
                Event::RollbackOrdered { order } => self.leaves_of(client, order.transaction_id).await?,
                Event::EffectReported { transaction_id: id, .. }
                | Event::EffectResolved { transaction_id: id, .. }
                | Event::Activated { transaction_id: id, .. } => self.leaves_of(client, id).await?,
                _ => Vec::new(),
            };
            if !needed.is_empty() {
                self.scan.positions.extend(needed.into_iter().chain([leaf.position]));
            }
            self.scan.next = tail.position();
            // A first scan has many positions, so it is saved more rarely as it grows.
            if self.scan.next.saturating_sub(self.saved_position)
                >= SAVE_INTERVAL_LEAVES.max(self.scan.positions.len() as u64)
            {
                self.save(client)?;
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
            Event::Committed { marker } => marker.intent_digest,
            Event::RollbackOrdered { order }
                if order.resource.git_ref().is_some_and(|git_ref| git_ref.repository == self.repository) =>
            {
                return Ok(vec![committed]);
            }
            _ => return Ok(Vec::new()),
        };
        let (frozen, leaf) = client.leaf(&IndexKey::Frozen(digest)).await?;
        let Event::Frozen { intent, .. } = event_of(&leaf)? else {
            return Ok(Vec::new());
        };
        let Some(land) = move_of(&intent).filter(|land| land.resource.repository == self.repository) else {
            return Ok(Vec::new());
        };
        let candidate = land.candidate_digest();
        let results = client.nodes.checks(candidate, client.deadline()).await?.results;
        let results = results.iter().filter_map(|result| Envelope::from_canonical(&result.receipt).ok());
        let checks = results.filter(|receipt| intent.evidence.contains(&receipt.evidence_digest()));
        let mut keys =
            Vec::from_iter(checks.map(|receipt| IndexKey::CheckResult { candidate, receipt: receipt.digest() }));
        keys.extend(intent.request.iter().map(|it| IndexKey::Requested(it.request_id)));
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
        // Read the ref before the journal. Otherwise a second relay could publish receipts of leaves that this scan has
        // not read yet, and this gate would remove them.
        let mut tip = read_ref(gated)?;
        self.load(client);
        let policy_id = Digest::of(policy.to_string().as_bytes()).to_string();
        self.check_verified(&gated.git, &policy_id).await?;
        self.catch_up(client).await?;
        loop {
            let verified = self.scan.verified.clone();
            let receipts = verified.as_ref().map_or(0, |it| it.receipts);
            if self.scan.positions.is_empty() && verified.as_ref().is_none_or(|it| it.commit == tip) {
                return Ok(PublishedReceipts { receipts: Decimal(receipts) });
            }
            let NextCommit { commit, published } = self.next_commit(client, gated, &policy, &tip).await?;
            if commit != tip {
                move_ref(gated, &tip, &commit)?;
            }
            let new = published.intersection(&self.scan.positions).count() as u64;
            self.scan.positions.retain(|position| !published.contains(position));
            tip.clone_from(&commit);
            self.scan.verified = Some(VerifiedCommit { commit, receipts: receipts + new, policy: policy_id.clone() });
            self.save(client)?;
        }
    }

    /// Forgets the verified commit if the trust policy has changed, or if the repository has lost that commit.
    async fn check_verified(&mut self, git: &Git, policy: &str) -> Result<(), GitError> {
        let Some(verified) = &self.scan.verified else {
            return Ok(());
        };
        if kind_of(git, &verified.commit)? != "commit" {
            self.scan = JournalScan { source: self.scan.source.clone(), ..JournalScan::default() };
            self.saved_position = 0;
        } else if verified.policy != policy {
            let files = files::list(git, &verified.commit, &[]).await?;
            self.scan.positions.extend(files.iter().filter_map(|it| position_of(&it.path)));
            self.scan.verified = None;
        }
        Ok(())
    }

    /// Compares `tip` with the verified commit. An error of git is no damage, unless git keeps refusing this tip.
    async fn additions(
        &mut self,
        gated: &GatedRepository,
        policy: &Policy,
        tip: &str,
    ) -> Result<RefAdditions, GitError> {
        let git = &gated.git;
        let old = match &self.scan.verified {
            Some(verified) if verified.commit == tip => {
                return Ok(RefAdditions { is_commit: true, ..RefAdditions::default() });
            }
            Some(verified) => verified.commit.clone(),
            None => hex::encode(git.format()?.id_of("tree", b"").unwrap_or_default()),
        };
        let read = async {
            if tip.is_empty() || !fetch_commit(gated, tip)? {
                return Ok(None);
            }
            files::changes(git, &old, tip).await
        };
        let changes = match read.await {
            Err(error @ (GitError::Failed { .. } | GitError::TimeLimit { .. })) if git.has_room() => {
                self.refusals = if self.refused_tip == tip { self.refusals + 1 } else { 1 };
                self.refused_tip = tip.to_owned();
                // Without a verified commit as parent, the history of the receipts would be lost.
                if self.refusals < REFUSALS_MAX || self.scan.verified.is_none() {
                    return Err(error);
                }
                None
            }
            read => read?,
        };
        let Some(changes) = changes else {
            return Ok(RefAdditions { is_damaged: true, ..RefAdditions::default() });
        };
        let count = changes.len();
        // If a crafted tree lists a path twice, only one file counts.
        let mut seen = BTreeSet::new();
        let mut needed: Vec<ReceiptFile> = Vec::new();
        let mut dropped: Vec<ReceiptFile> = Vec::new();
        for ReceiptChange { path, is_in_old_commit, file } in changes {
            let is_needed =
                is_in_old_commit || position_of(&path).is_some_and(|position| self.scan.positions.contains(&position));
            if is_needed && seen.insert(path) {
                needed.extend(file);
            } else {
                dropped.extend(file);
            }
        }
        let mut valid = Vec::new();
        files::verify(git, &needed, policy, |file, verdict| valid.extend(verdict.is_ok().then(|| file.clone())))?;
        Ok(RefAdditions { is_damaged: valid.len() < count, valid, dropped, is_commit: true })
    }

    /// The result is `tip` itself if it has exactly the needed receipts.
    async fn next_commit(
        &mut self,
        client: &Client,
        gated: &GatedRepository,
        policy: &Policy,
        tip: &str,
    ) -> Result<NextCommit, Failure> {
        let git = &gated.git;
        let found = self.additions(gated, policy, tip).await?;
        let mut published = BTreeSet::from_iter(found.valid.iter().filter_map(|it| position_of(&it.path)));
        let missing = Vec::from_iter(self.scan.positions.difference(&published).take(ADDED_MAX).copied());
        let verified = self.scan.verified.as_ref().map(|it| it.commit.as_str());
        let keeps_history = match verified {
            Some(verified) if verified != tip && found.is_commit => {
                git.line(&["rev-list", "--max-count=1", verified, "--not", tip])?.is_empty()
            }
            _ => true,
        };
        let is_intact = !found.is_damaged && keeps_history;
        if is_intact && missing.is_empty() {
            return Ok(NextCommit { commit: tip.to_owned(), published });
        }
        let added = fetch_from_nodes(client, policy, &missing).await?;
        published.extend(missing);
        if is_intact {
            let commit = files::commit(git, &[tip], StartingTree::FirstParent, &[], &added)?;
            return Ok(NextCommit { commit, published });
        }
        // Without a verified commit, the tip may be all that is left of the history.
        let keeps_tip = found.is_commit
            && (!found.valid.is_empty() && verified.is_none() || may_prove_lost_leaves(git, &found.dropped, policy)?);
        let parents = Vec::from_iter(verified.into_iter().chain(keeps_tip.then_some(tip)));
        let start = if verified.is_some() { StartingTree::FirstParent } else { StartingTree::Empty };
        Ok(NextCommit { commit: files::commit(git, &parents, start, &found.valid, &added)?, published })
    }
}

/// Asks the nodes for the receipts of these leaves.
async fn fetch_from_nodes(client: &Client, policy: &Policy, positions: &[u64]) -> Result<Vec<NewReceipt>, Failure> {
    let mut added = Vec::new();
    let mut checker = ReceiptChecker::new(policy);
    // Ask for the latest leaf first. That call waits for a signed tree head that includes the leaf, and the
    // receipts of the earlier leaves then get the same tree head.
    for position in positions.iter().rev() {
        let path = path_of(*position);
        let receipt = client.nodes.receipt(At::Position(*position), client.deadline()).await?;
        if let Err(rejection) = checker.check(&path, receipt.as_bytes()) {
            client.nodes.prefer_next_node();
            return Err(Failure::new(
                ExitCode::Unavailable,
                format!("a node cannot prove leaf {position}: {rejection}"),
            ));
        }
        added.push(NewReceipt { path, text: receipt });
    }
    Ok(added)
}

/// Whether the commit from which the files `dropped` are removed must stay in the ref's history, because it may prove
/// leaves that a recovery has lost.
///
/// After a recovery the answer is always yes, because any ancestor may have such receipts. If this gate knows of no
/// recovery, it may just not have learned of one yet. The receipts of lost leaves then still meet its policy, so the
/// answer is yes if a dropped file is valid. Files that are merely damaged need not stay.
fn may_prove_lost_leaves(git: &Git, dropped: &[ReceiptFile], policy: &Policy) -> Result<bool, GitError> {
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
fn read_ref(gated: &GatedRepository) -> Result<String, GitError> {
    let listed = match &gated.forge {
        None => gated.git.run(&["for-each-ref", "--format=%(objectname)%09%(refname)", RECEIPTS])?,
        Some(ForgeRemote { remote, url }) => {
            remote.clone().within(FORGE_TIMEOUT).run(&["ls-remote", "--end-of-options", url, RECEIPTS])?
        }
    };
    Ok(listed_refs(&listed).get(RECEIPTS).map(hex::encode).unwrap_or_default())
}

/// The kind of an object, such as `commit`. Another text if the repository lacks it.
fn kind_of(git: &Git, id: &str) -> Result<String, GitError> {
    let kind = git.run_with_input(&["cat-file", "--batch-check=%(objecttype)"], format!("{id}\n").as_bytes())?;
    Ok(String::from_utf8_lossy(kind.trim_ascii_end()).into_owned())
}

/// Fetches the tip of the ref if a relay's copy lacks it. Returns whether it is a commit that git accepts.
fn fetch_commit(gated: &GatedRepository, tip: &str) -> Result<bool, GitError> {
    if let Some(ForgeRemote { remote, url }) = &gated.forge
        && kind_of(&gated.git, tip)? != "commit"
    {
        let spec = format!("+{RECEIPTS}:refs/kept/receipts");
        let fetch = checked_fetch(&["-q", "--no-tags", "--no-write-fetch-head", "--end-of-options", url, &spec]);
        match remote.clone().within(FETCH_TIMEOUT).run(&fetch) {
            Err(GitError::Failed { stderr, .. }) if reports_missing_or_bad_objects(&stderr) => return Ok(false),
            fetched => fetched?,
        };
    }
    Ok(kind_of(&gated.git, tip)? == "commit")
}

/// Moves the ref by compare-and-swap.
fn move_ref(gated: &GatedRepository, old: &str, new: &str) -> Result<(), GitError> {
    let Some(ForgeRemote { remote, url }) = &gated.forge else {
        return gated.git.run(&["update-ref", "--no-deref", RECEIPTS, new, old]).map(drop);
    };
    let lease = format!("--force-with-lease={RECEIPTS}:{old}");
    let spec = format!("{new}:{RECEIPTS}");
    remote.clone().within(FORGE_TIMEOUT).run(&["push", "-q", &lease, "--end-of-options", url, &spec])?;
    // Keep the commit in the relay's copy, where git would otherwise collect it as garbage.
    gated.git.run(&["update-ref", "--no-deref", RECEIPTS, new]).map(drop)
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
        let lost = receipt(
            genesis.scope(),
            &Event::RedChained { outbox_epoch: OutboxEpoch(1), outbox_root: Digest::ZERO },
            &[1, 2],
        )
        .to_string();
        let added =
            [NewReceipt { path: path_of(0), text: lost }, NewReceipt { path: path_of(1), text: "damage".to_owned() }];
        let old = files::commit(&git, &[], StartingTree::Empty, &[], &added).unwrap();
        let listed = files::list(&git, &old, &[]).await.unwrap();
        assert!(may_prove_lost_leaves(&git, &listed, &before).unwrap());
        assert!(may_prove_lost_leaves(&git, &listed, &after).unwrap());
        assert!(!may_prove_lost_leaves(&git, &listed[1..], &before).unwrap());

        let new = files::commit(&git, &[&old], StartingTree::Empty, &listed[1..], &[]).unwrap();
        assert_eq!(files::list(&git, &new, &[]).await.unwrap(), listed[1..]);
        assert_eq!(files::list(&git, &format!("{new}^"), &[]).await.unwrap(), listed);
    }
}
