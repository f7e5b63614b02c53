//! `redlatch recover collect`: finds out what a backup lacks.
//!
//! ```text
//!   replay the backup ─▶ replay the best tail of a surviving node ─▶ recovery/leaves
//!   signed tree heads, receipts, boots, last RED, what people know ─▶ recovery/findings
//! ```
//!
//! Each leaf is replayed through the journal's rules, which checks that the leaf is valid. The new history will keep
//! the backup and the best tail of a surviving node. The findings record what is known about the lost leaves after
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::RecoveryInventory;
use redlatch_client::snapshot::folder::{Lock, VerifiedTreeHead, lock_saved, replay, replay_under, signed_tree_head};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_journal::State;
use redlatch_journal::replay::Replay;
use redlatch_node::salvage::StoppedNode;
use redlatch_node::{StartFailure, data_folder};
use redlatch_tiles::TileFolder;
use redlatch_types::checkpoint::Origin;
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::records::{JournalTreeHead, RootAct, Roster};
use redlatch_types::{Digest, OrganismId, Signed};

use super::findings::{RecoveryFindings, check_writable};
use super::history::{earlier_acts, last_sentinel};
use super::known::{KnownFacts, add_revocations, add_revoked_keys};
use super::survivors::SurvivorAnswers;
use super::tail::{SurvivorTail, TailProgress, contradiction};
use crate::Advised;

/// What persons must know after a recovery with lost leaves.
pub(super) const REFUSALS_MAY_BE_LOST: &str = "tell the persons that refusals may be missing: work that was declined, removed \
                                               or undone in the lost leaves can land without them";

/// Options of `redlatch recover collect`.
#[derive(Args, Default)]
pub struct CollectRecovery {
    /// Folder with the backup. The findings are stored in its folder `recovery`.
    pub folder: PathBuf,
    /// Data folder of a node that is stopped on this host; may be repeated. Reads also the end of its log, which a
    /// running node does not show. With this option no other party is asked.
    #[arg(long = "store", value_name = "DATA")]
    pub stores: Vec<PathBuf>,
    /// What people know about lost leaves.
    #[command(flatten)]
    pub known: KnownFacts,
}

/// Collects what parties and people know about the leaves after a backup, and stores it in the backup's folder.
/// `operator` opens the client that asks the parties. It is not called if `--store` names the stores of stopped nodes.
///
/// # Errors
/// [`Failure`] if the folder has no backup of this organism, or if two parties contradict each other.
pub async fn collect(
    operator: impl FnOnce() -> Result<Client, Failure>,
    arguments: &CollectRecovery,
    reporter: &Reporter,
) -> Result<Advised<RecoveryInventory>, Failure> {
    // Check every input first, because the replay takes long.
    let LockedBackup { _lock, tree_head } = lock_backup(&arguments.folder, reporter)?;
    arguments.known.check_files()?;
    let organism = tree_head.checkpoint.origin.organism;
    let folders: BTreeSet<&PathBuf> = arguments.stores.iter().collect();
    let stores = folders.into_iter().map(|it| open_store(it, organism, reporter));
    let stores: Vec<StoppedNode> = stores.collect::<Result<_, _>>()?;
    let mut client = None;
    if stores.is_empty() {
        let client = client.insert(operator()?.with_reporter(reporter.clone()).for_call().await?);
        check_organism(&arguments.folder, &tree_head, client)?;
    }
    let backup = VerifiedBackup::read(&arguments.folder, reporter)?;
    let mut answers = SurvivorAnswers::default();
    let mut rosters = Vec::new();
    if let Some(client) = &client {
        let history = backup.history();
        let size = backup.tree_head().size;
        answers.ask_nodes(client, history, size).await?;
        answers.ask_parties(client, Duration::ZERO).await;
        rosters.push(client.rosters().roster().clone());
    }
    for node in stores {
        answers.tails.push(backup.read_store(&node).await?);
    }
    let has_no_head = arguments.stores.is_empty() && answers.tree_heads.is_empty();
    let collected = backup.collect(answers, &rosters, &arguments.known)?;
    let has_lost_leaves = collected.lost.0 > 0;
    Ok(Advised::new(collected)
        .and_if(
            has_no_head,
            "no party has shown a signed head of the journal, so more leaves may be lost than this says: start a verifier, and check \
             [verifiers] in the configuration of this operator",
        )
        .and_if(
            has_lost_leaves,
            "name what you know about the lost leaves: a journal receipt (--receipt FILE), a revoked subject (--revoked NAME), \
             a revoked key (--revoked-key ID), an act of the root (--act FILE). A stopped node may have more in its \
             log (--store DATA-FOLDER, on its host)",
        )
        .and_if(has_lost_leaves, REFUSALS_MAY_BE_LOST)
        .and("next: redlatch recover draft BACKUP --reason TEXT --out DRAFT"))
}

/// A backup that stays locked until `_lock` is dropped.
pub(super) struct LockedBackup {
    pub(super) _lock: File,
    pub(super) tree_head: VerifiedTreeHead,
}

/// Locks a backup in which findings will be stored.
///
/// # Errors
/// [`Failure`] if the path is not a backup, or if its folder is read-only.
pub(super) fn lock_backup(path: &Path, reporter: &Reporter) -> Result<LockedBackup, Failure> {
    let lock = lock_saved(path, Lock::Write, reporter)?;
    let folder = TileFolder::new(path);
    let tree_head = signed_tree_head(&folder)?;
    check_writable(&folder)?;
    // Refuse damaged findings before the long work.
    RecoveryFindings::read(&folder)?;
    Ok(LockedBackup { _lock: lock, tree_head })
}

/// Refuses a backup that does not belong to the client's organism.
pub(super) fn check_organism(backup: &Path, tree_head: &VerifiedTreeHead, client: &Client) -> Result<(), Failure> {
    if client.genesis.organism_id() == tree_head.checkpoint.origin.organism {
        return Ok(());
    }
    let text = format!("{} has the journal of another organism", backup.display());
    Err(Failure::new(ExitCode::Usage, text)
        .hint("use a backup of this organism, or the configuration of an operator of that one"))
}

/// Opens the store of a stopped node of this organism.
///
/// # Errors
/// [`Failure`] if the store cannot be read, or belongs to another organism.
pub(super) fn open_store(data: &Path, organism: OrganismId, reporter: &Reporter) -> Result<StoppedNode, Failure> {
    let node = StoppedNode::open(data)?;
    if let Err(StartFailure::SecondGenesis { .. }) = data_folder::check(data, organism) {
        let text = format!("{} has the journal of another organism", data.display());
        return Err(Failure::new(ExitCode::Error, text).hint("name the data folder of a node of the backup's organism"));
    }
    if node.has_damaged_log() {
        reporter.notice(format!(
            "{}: its log is damaged, and is read up to the damage. Read the other disks too: they may have more",
            data.display()
        ));
    }
    Ok(node)
}

/// What earlier runs of `collect` have stored.
struct EarlierRuns {
    findings: RecoveryFindings,
    /// The tail that those runs have chosen.
    tail: SurvivorTail,
}

/// The usable part of a tail, and the state after it.
struct ReplayedTail {
    tail: SurvivorTail,
    state: State,
}

/// The state after the kept leaves, and the findings about the lost leaves.
pub(super) struct RecoveryBasis {
    pub(super) state: State,
    pub(super) findings: RecoveryFindings,
}

/// A backup whose leaves were replayed.
pub(super) struct VerifiedBackup {
    folder: TileFolder,
    /// The journal's name, which includes the history in which the backup ends.
    origin: Origin,
    replay: Replay,
    reporter: Reporter,
}

impl VerifiedBackup {
    /// Reads a backup and replays every leaf.
    ///
    /// # Errors
    /// [`Failure`] if the folder has no backup, or if nodes and witnesses have not signed its leaves.
    pub(super) fn read(path: &Path, reporter: &Reporter) -> Result<VerifiedBackup, Failure> {
        let folder = TileFolder::new(path);
        let tree_head = signed_tree_head(&folder)?;
        let replay = replay_under(&folder, &tree_head, reporter)?;
        Ok(VerifiedBackup { folder, origin: tree_head.checkpoint.origin, replay, reporter: reporter.clone() })
    }

    /// Size and root of the backup.
    pub(super) fn tree_head(&self) -> JournalTreeHead {
        self.replay.state().size_and_root()
    }

    /// The history in which the backup ends.
    pub(super) fn history(&self) -> u64 {
        self.origin.history
    }

    /// The trust policies under which a signed tree head of `history` is accepted. There is one for each known roster:
    /// the backup's roster, those in `rosters`, and those in the leaves of `tail`.
    fn policies(&self, history: u64, rosters: &[Roster], tail: &SurvivorTail) -> Vec<Policy> {
        let mut origin = Origin { history, ..self.origin };
        for event in tail.events() {
            if let Event::RootActed { act, .. } = event {
                origin = origin.under(&act.kernel, history);
            }
        }
        let governance = self.replay.state().authority.governance.as_ref();
        let of_backup = governance.map(|it| it.roster.clone());
        let of_tail = tail.events().filter_map(|event| event.roster().cloned());
        let rosters = of_backup.into_iter().chain(rosters.iter().cloned()).chain(of_tail);
        let policies = rosters.filter_map(|roster| Policy::of(&origin, &roster).ok());
        policies.collect()
    }

    /// Returns the tail of a stopped node on this host: the leaves that the node has applied, and then the leaves that
    /// the unapplied entries at the end of its Raft log would produce.
    ///
    /// # Errors
    /// [`Failure`] if the store cannot be read, or if it contradicts the backup.
    pub(super) async fn read_store(&self, node: &StoppedNode) -> Result<SurvivorTail, Failure> {
        let data = node.data();
        let backup = self.tree_head();
        let size = node.size()?;
        // A node that is behind the backup needs the replay up to its own last leaf.
        let replay =
            if size < backup.size { replay(&self.folder, Some(size), &self.reporter)? } else { self.replay.clone() };
        let mut tail = SurvivorTail::applied(node.leaves(backup.size)?);
        if !node.has_log()? {
            // The node was restored, but has never run in the new history. So drop the leaves of that history.
            tail.drop_last_history();
        }
        let no_heads = BTreeMap::new();
        let replay = tail.replay_onto(replay, &no_heads)?.replay;
        let state = replay.clone().finish();
        let state = state.map_err(|fault| contradiction(size, &fault.to_string()))?;
        let Some(log_end) = node.log_end(state).await? else {
            return Ok(tail);
        };
        // If the node is behind the backup, the first leaves from its log overlap with the backup.
        let overlap = usize::try_from(backup.size.saturating_sub(size)).unwrap_or(usize::MAX);
        let (backed_up, beyond_backup) = log_end.leaves.split_at(overlap.min(log_end.leaves.len()));
        let backed_up = SurvivorTail { leaves: backed_up.to_vec(), ..SurvivorTail::default() };
        let replay = backed_up.replay_onto(replay, &no_heads)?.replay;
        if size < backup.size && replay.state().size_and_root() != backup {
            // The node's log does not lead to the backup's tree head: it ends earlier, or its entries were never
            // committed.
            self.reporter.notice(format!("{} has nothing that the backup lacks", data.display()));
            return Ok(tail);
        }
        tail.leaves.extend_from_slice(beyond_backup);
        tail.log_end = Some((log_end.term, log_end.index));
        self.reporter.notice(format!(
            "{}: {} leaves more than the backup, {} of them from the end of its log",
            data.display(),
            tail.leaves.len(),
            beyond_backup.len()
        ));
        Ok(tail)
    }

    /// The result is empty if there was no earlier run, or if its findings are about an older history than the backup.
    fn earlier_runs(&self) -> Result<EarlierRuns, Failure> {
        let history = self.history();
        let tree_head = self.tree_head();
        let empty =
            || EarlierRuns { findings: RecoveryFindings::new(history, tree_head), tail: SurvivorTail::default() };
        let Some(findings) = RecoveryFindings::read(&self.folder)? else {
            return Ok(empty());
        };
        if findings.history < history {
            self.reporter
                .notice(format!("the earlier findings are about history {} and are replaced", findings.history));
            return Ok(empty());
        }
        let leaves = self.folder.survivors(tree_head.size)?;
        let committed = findings.committed.saturating_sub(tree_head.size);
        let tail = SurvivorTail {
            committed: usize::try_from(committed).map_or(leaves.len(), |it| it.min(leaves.len())),
            log_end: findings.log_end.filter(|_| !leaves.is_empty()),
            leaves,
        };
        Ok(EarlierRuns { findings, tail })
    }

    /// Chooses, among `earlier` and `tails`, the tail that a newly elected Raft leader would have.
    fn best_tail(&self, earlier: SurvivorTail, tails: Vec<SurvivorTail>) -> Result<SurvivorTail, Failure> {
        tails.into_iter().try_fold(earlier, |tail, next| {
            tail.better_of(next).map_err(|index| {
                let position = self.tree_head().size.saturating_add(index as u64);
                contradiction(position, "another survivor has other bytes here")
            })
        })
    }

    /// Applies the earlier recoveries among `acts` that the tail does not have yet. Each one cuts the tail back to the
    /// leaves that the recovery kept, and appends the first leaves of its new history. Those first leaves follow from
    /// the act alone, so no survivor needs to have them.
    fn with_recoveries(&self, mut tail: SurvivorTail, acts: &[Signed<RootAct>]) -> Result<SurvivorTail, Failure> {
        for act in acts {
            let recovery = act.record().recovery.as_ref();
            let last_history = tail.history().unwrap_or(self.history());
            let Some(recovery) = recovery.filter(|it| it.history > last_history) else {
                continue;
            };
            let kept_count = recovery.kept.size.saturating_sub(self.tree_head().size);
            let mut leaves = tail.leaves;
            leaves.truncate(usize::try_from(kept_count).unwrap_or(usize::MAX));
            let ReplayedTail { tail: kept, mut state } =
                self.replay_tail(SurvivorTail::applied(leaves), &BTreeMap::new())?;
            let begun = state.begin_history(act).map_err(|refusal| {
                let number = act.record().number;
                let history = recovery.history;
                let text = format!("act {number} does not begin history {history} here: {refusal}");
                Failure::new(ExitCode::Refused, text).hint("use the whole folder with which the nodes were restored")
            })?;
            tail = SurvivorTail::applied([kept.leaves, begun.leaves].concat());
        }
        Ok(tail)
    }

    /// Adds everything that is known now to the findings, and stores the findings and the chosen tail in the backup's
    /// folder. The caller must have verified the `rosters`, from the genesis on.
    ///
    /// # Errors
    /// [`Failure`] if two parties contradict each other, or if a file of `known` cannot be used.
    pub(super) fn collect(
        &self,
        answers: SurvivorAnswers,
        rosters: &[Roster],
        known: &KnownFacts,
    ) -> Result<RecoveryInventory, Failure> {
        let EarlierRuns { mut findings, tail: earlier_tail } = self.earlier_runs()?;
        known.add_acts(&mut findings)?;
        let tail = self.best_tail(earlier_tail, answers.tails)?;
        let tail = self.with_recoveries(tail, &findings.signed_acts())?;
        findings.enter_history(tail.history().unwrap_or(self.history()));
        let backup = self.tree_head();
        let policies = self.policies(findings.history, rosters, &tail);
        let receipts = known.read_receipts(&policies)?;
        let receipt_heads =
            receipts.iter().map(|leaf| JournalTreeHead { size: leaf.receipt.size, root: leaf.receipt.root });
        let tree_heads = answers.tree_heads.iter().filter_map(|tree_head| verified_tree_head(tree_head, &policies));
        // Use the earlier run's `last_seen` only if that run found lost leaves. Otherwise it is not a signed tree head,
        // but only the end of the leaves that the run kept.
        let earlier_head = (findings.lost() > 0).then_some(findings.last_seen);
        let tree_heads = roots_by_size(tree_heads.chain(receipt_heads).chain(earlier_head).chain([backup]))?;
        let ReplayedTail { tail, state } = self.replay_tail(tail, &tree_heads)?;
        for event in tail.events() {
            if let Event::RootActed { envelope: act, .. } = event {
                findings.add_act(act);
            }
        }
        let governance = self.replay.state().authority.governance.as_ref();
        findings.forget_acts(governance.map_or(0, |it| it.root_acts));
        let kept = state.size_and_root();
        let longest_head = tree_heads.last_key_value().map(|(size, root)| JournalTreeHead { size: *size, root: *root });
        findings.kept = kept;
        findings.last_seen = longest_head.filter(|it| it.size > kept.size).unwrap_or(kept);
        let highest_counter = state.highest_number().max(answers.highest_counter);
        findings.highest_counter = findings.highest_counter.max(highest_counter);
        if let Some(outbox) = answers.outbox {
            findings.add_outbox(outbox.sentinel, outbox.end);
        }
        findings.committed = backup.size.saturating_add(tail.committed as u64);
        findings.log_end = tail.log_end;
        findings.note_answers(&answers.answered, &answers.silent);
        for roster in rosters {
            findings.add_roster(roster);
        }
        known.add_to(&mut findings, &state, receipts, &self.reporter)?;
        add_revocations(&mut findings, &state, &answers.revoked, &self.reporter);
        add_revoked_keys(&mut findings, &state, &answers.revoked_keys, &self.reporter);
        let sentinel = last_sentinel(&state, &earlier_acts(&state, &findings)?)?;
        let last_red = findings.outboxes.get(&sentinel);
        self.folder.store_survivors(backup.size, &tail.leaves)?;
        findings.store(&self.folder)?;
        Ok(RecoveryInventory {
            backup: backup.size.into(),
            kept: kept.size.into(),
            lost: findings.lost().into(),
            last_red: last_red.map(|(number, _)| number.0.into()),
            open_reds: (answers.open_reds as u64).into(),
            answered: answers.answered,
            silent: findings.silent,
        })
    }

    /// Replays the tail's leaves. Leaves from the end of a log are dropped if they turn out never to have been
    /// committed. `tree_heads` maps each signed size to its root.
    fn replay_tail(&self, mut tail: SurvivorTail, tree_heads: &BTreeMap<u64, Digest>) -> Result<ReplayedTail, Failure> {
        loop {
            let TailProgress { usable, replay } = tail.replay_onto(self.replay.clone(), tree_heads)?;
            if usable == tail.leaves.len() {
                let position = replay.state().size_and_root().size;
                let state = replay.finish();
                let state = state.map_err(|fault| contradiction(position, &fault.to_string()))?;
                return Ok(ReplayedTail { tail, state });
            }
            // The replay may have gone past the usable leaves, so cut the tail and replay it again.
            tail.leaves.truncate(usable);
            tail.committed = tail.committed.min(usable);
        }
    }

    /// Replays the stored tail, and reads the stored findings.
    ///
    /// # Errors
    /// [`Failure`] if nothing was collected for this backup, or if the backup has changed since.
    pub(super) fn into_basis(self) -> Result<RecoveryBasis, Failure> {
        let again = |text: &str| collect_again(&self.folder, text);
        let findings = stored_findings(&self.folder)?;
        let size = self.tree_head().size;
        let leaves = self.folder.survivors(size)?;
        if findings.kept.size != size.saturating_add(leaves.len() as u64) {
            return Err(again("the backup has changed since the survivors were asked"));
        }
        let state = self.replay_tail(SurvivorTail::applied(leaves), &BTreeMap::new())?.state;
        if state.size_and_root() == findings.kept {
            Ok(RecoveryBasis { state, findings })
        } else {
            Err(again("the findings belong to other leaves"))
        }
    }
}

/// The findings in a backup.
///
/// # Errors
/// [`Failure`] if nothing was collected for it.
pub(super) fn stored_findings(folder: &TileFolder) -> Result<RecoveryFindings, Failure> {
    let findings = RecoveryFindings::read(folder)?;
    let why = "the survivors were not asked yet for leaves that the backup lacks";
    findings.ok_or_else(|| collect_again(folder, why))
}

fn collect_again(folder: &TileFolder, why: &str) -> Failure {
    let path = folder.path().display();
    Failure::new(ExitCode::Usage, format!("{path}: {why}")).hint(format!("run redlatch recover collect {path}"))
}

/// Size and root of a tree head, if one of the policies accepts its signatures.
fn verified_tree_head(tree_head: &Note, policies: &[Policy]) -> Option<JournalTreeHead> {
    let mut accepted = policies.iter().filter_map(|policy| policy.accept(tree_head, RequiredSigners::Nodes).ok());
    accepted.next().map(|verified| JournalTreeHead { size: verified.checkpoint.size, root: verified.checkpoint.root })
}

/// Maps the size of each signed tree head to its root. Fails if two tree heads of the same size have different roots.
fn roots_by_size(tree_heads: impl Iterator<Item = JournalTreeHead>) -> Result<BTreeMap<u64, Digest>, Failure> {
    let mut roots = BTreeMap::new();
    for tree_head in tree_heads {
        let earlier_root = roots.insert(tree_head.size, tree_head.root);
        if earlier_root.is_some_and(|root| root != tree_head.root) {
            let last = tree_head.size.saturating_sub(1);
            return Err(contradiction(last, "two signed heads contradict each other"));
        }
    }
    Ok(roots)
}
