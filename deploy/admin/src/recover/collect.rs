//! `redlatch recover collect`: finds out what a backup lacks.
//!
//! ```text
//!   backup, decided again ─▶ longest tail of a survivor, decided again ─▶ recovery/leaves
//!   signed heads, receipts, boots, last RED, what people know ──────────▶ recovery/findings
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::Collected;
use redlatch_client::snapshot::folder::{Lock, SignedHead, lock_saved, replay, replay_under, signed_head};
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
use redlatch_types::records::{JournalHeadV1, RootActV1, RosterV1};
use redlatch_types::{Digest, OrganismId, Signed};

use super::findings::{FindingsV1, check_writable};
use super::history::{earlier_acts, last_sentinel};
use super::known::{Known, add_revocations, add_revoked_keys};
use super::survivors::Answers;
use super::tail::{Tail, contradiction};
use crate::Advised;

/// What persons must know after a recovery with lost leaves.
pub(super) const REFUSALS_MAY_BE_LOST: &str = "tell the persons that refusals may be missing: work that was declined, removed \
                                               or undone in the lost leaves can land without them";

/// Options of `redlatch recover collect`.
#[derive(Args, Default)]
pub struct Collect {
    /// Folder with the backup. The findings are stored in its folder `recovery`.
    pub folder: PathBuf,
    /// Data folder of a node that is stopped on this host; may be repeated. Reads also the end of its log, which a
    /// running node does not show. With this option no other party is asked.
    #[arg(long = "store", value_name = "DATA")]
    pub stores: Vec<PathBuf>,
    /// What people know about lost leaves.
    #[command(flatten)]
    pub known: Known,
}

/// Stores in a backup what survivors and people know beyond it. `operator` opens the client that asks the parties. It
/// is not called if the request names stores.
///
/// # Errors
/// [`Failure`] if the folder has no backup of this organism, or if two parties contradict each other.
pub async fn collect(
    operator: impl FnOnce() -> Result<Client, Failure>,
    arguments: &Collect,
    reporter: &Reporter,
) -> Result<Advised<Collected>, Failure> {
    // Check every input first, because deciding the leaves again takes long.
    let (_lock, head) = lock_backup(&arguments.folder, reporter)?;
    arguments.known.check_files()?;
    let organism = head.checkpoint.origin.organism;
    let folders: BTreeSet<&PathBuf> = arguments.stores.iter().collect();
    let stores = folders.into_iter().map(|it| open_store(it, organism, reporter));
    let stores: Vec<StoppedNode> = stores.collect::<Result<_, _>>()?;
    let mut client = None;
    if stores.is_empty() {
        let client = client.insert(operator()?.with_reporter(reporter.clone()).for_call().await?);
        check_organism(&arguments.folder, &head, client)?;
    }
    let backup = Backup::read(&arguments.folder, reporter)?;
    let mut answers = Answers::default();
    let mut rosters = Vec::new();
    if let Some(client) = &client {
        let history = backup.history();
        let size = backup.head().size;
        answers.ask_nodes(client, history, size).await?;
        answers.ask_parties(client, Duration::ZERO).await;
        rosters.push(client.rosters().roster().clone());
    }
    for node in stores {
        answers.tails.push(backup.read_store(&node).await?);
    }
    let has_no_head = arguments.stores.is_empty() && answers.heads.is_empty();
    let collected = backup.collect(answers, &rosters, &arguments.known)?;
    let has_lost = collected.lost.0 > 0;
    Ok(Advised::new(collected)
        .and_if(
            has_no_head,
            "no party has shown a signed head of the journal, so more leaves may be lost than this says: start a verifier, and check \
             [verifiers] in the configuration of this operator",
        )
        .and_if(
            has_lost,
            "name what you know about the lost leaves: a journal receipt (--receipt FILE), a revoked subject (--revoked NAME), \
             a revoked key (--revoked-key ID), an act of the root (--act FILE). A stopped node may have more in its \
             log (--store DATA-FOLDER, on its host)",
        )
        .and_if(has_lost, REFUSALS_MAY_BE_LOST)
        .and("next: redlatch recover draft BACKUP --reason TEXT --out DRAFT"))
}

/// Locks a backup in which findings will be stored. Returns the lock and the signed head.
///
/// # Errors
/// [`Failure`] if the path is not a backup, or if its folder is read-only.
pub(super) fn lock_backup(path: &Path, reporter: &Reporter) -> Result<(File, SignedHead), Failure> {
    let lock = lock_saved(path, Lock::Write, reporter)?;
    let folder = TileFolder::new(path);
    let head = signed_head(&folder)?;
    check_writable(&folder)?;
    // Refuse damaged findings before the long work.
    FindingsV1::read(&folder)?;
    Ok((lock, head))
}

/// Refuses a backup of another organism than the client's.
pub(super) fn check_organism(backup: &Path, head: &SignedHead, client: &Client) -> Result<(), Failure> {
    if client.genesis.organism_id() == head.checkpoint.origin.organism {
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

/// A backup whose leaves were decided again.
pub(super) struct Backup {
    folder: TileFolder,
    /// The journal, and the history in which the backup ends.
    origin: Origin,
    replay: Replay,
    reporter: Reporter,
}

impl Backup {
    /// Reads a backup and decides every leaf again.
    ///
    /// # Errors
    /// [`Failure`] if the folder has no backup, or if nodes and witnesses have not signed its leaves.
    pub(super) fn read(path: &Path, reporter: &Reporter) -> Result<Backup, Failure> {
        let folder = TileFolder::new(path);
        let head = signed_head(&folder)?;
        let replay = replay_under(&folder, &head, reporter)?;
        Ok(Backup { folder, origin: head.checkpoint.origin, replay, reporter: reporter.clone() })
    }

    /// Size and root of the backup.
    pub(super) fn head(&self) -> JournalHeadV1 {
        self.replay.state().kept()
    }

    /// The history in which the backup ends.
    pub(super) fn history(&self) -> u64 {
        self.origin.history
    }

    /// The policies by which a head of a history may be signed: those of the backup's roster, of `rosters`, and of the
    /// rosters in the leaves of survivors.
    fn policies(&self, history: u64, rosters: &[RosterV1], tail: &Tail) -> Vec<Policy> {
        let mut origin = Origin { history, ..self.origin };
        for event in tail.events() {
            if let Event::RootActed(act, ..) = event {
                origin = origin.under(&act.kernel, history);
            }
        }
        let governance = self.replay.state().authority.governance.as_ref();
        let own = governance.map(|it| it.roster.clone());
        let later = tail.events().filter_map(|event| event.roster().cloned());
        let rosters = own.into_iter().chain(rosters.iter().cloned()).chain(later);
        let policies = rosters.filter_map(|roster| Policy::of(&origin, &roster).ok());
        policies.collect()
    }

    /// Reads the leaves of a stopped node on this host, and the leaves that follow from the end of its log.
    ///
    /// # Errors
    /// [`Failure`] if the store cannot be read, or if it contradicts the backup.
    pub(super) async fn read_store(&self, node: &StoppedNode) -> Result<Tail, Failure> {
        let data = node.data();
        let backup = self.head();
        let size = node.size()?;
        let replay =
            if size < backup.size { replay(&self.folder, Some(size), &self.reporter)? } else { self.replay.clone() };
        let mut tail = Tail::applied(node.leaves(backup.size)?);
        if !node.has_log()? {
            // The node was restored, and has never begun the new history.
            tail.leave_history();
        }
        let no_heads = BTreeMap::new();
        let (_, replay) = tail.decide(replay, &no_heads)?;
        let state = replay.clone().finish();
        let state = state.map_err(|fault| contradiction(size, &fault.to_string()))?;
        let Some(log_end) = node.log_end(state).await? else {
            return Ok(tail);
        };
        // The node may not have applied all leaves that the backup has.
        let overlap = usize::try_from(backup.size.saturating_sub(size)).unwrap_or(usize::MAX);
        let (backed_up, new) = log_end.leaves.split_at(overlap.min(log_end.leaves.len()));
        let backed_up = Tail { leaves: backed_up.to_vec(), ..Tail::default() };
        let (_, replay) = backed_up.decide(replay, &no_heads)?;
        if size < backup.size && replay.state().kept() != backup {
            // The entries in its log are older, or were never committed.
            self.reporter.notice(format!("{} has nothing that the backup lacks", data.display()));
            return Ok(tail);
        }
        tail.leaves.extend_from_slice(new);
        tail.log_end = Some((log_end.term, log_end.index));
        self.reporter.notice(format!(
            "{}: {} leaves more than the backup, {} of them from the end of its log",
            data.display(),
            tail.leaves.len(),
            new.len()
        ));
        Ok(tail)
    }

    /// The findings of earlier runs about this history, and the leaves that they had.
    fn earlier(&self) -> Result<(FindingsV1, Tail), Failure> {
        let history = self.history();
        let head = self.head();
        let new = || (FindingsV1::new(history, head), Tail::default());
        let Some(findings) = FindingsV1::read(&self.folder)? else {
            return Ok(new());
        };
        if findings.history < history {
            self.reporter
                .notice(format!("the earlier findings are about history {} and are replaced", findings.history));
            return Ok(new());
        }
        let leaves = self.folder.survivors(head.size)?;
        let committed = findings.committed.saturating_sub(head.size);
        let tail = Tail {
            committed: usize::try_from(committed).map_or(leaves.len(), |it| it.min(leaves.len())),
            log_end: findings.log_end.filter(|_| !leaves.is_empty()),
            leaves,
        };
        Ok((findings, tail))
    }

    /// Chooses the leaves that a new leader would have.
    fn choose(&self, earlier: Tail, tails: Vec<Tail>) -> Result<Tail, Failure> {
        tails.into_iter().try_fold(earlier, |tail, next| {
            tail.or(next).map_err(|index| {
                let position = self.head().size.saturating_add(index as u64);
                contradiction(position, "another survivor has other bytes here")
            })
        })
    }

    /// Adds the first leaves of the histories that acts of the root have begun after these ones. They follow from the
    /// act alone, so no survivor needs to have them.
    fn with_recoveries(&self, mut tail: Tail, acts: &[Signed<RootActV1>]) -> Result<Tail, Failure> {
        for act in acts {
            let recovery = act.record().recovery_optional.as_ref();
            let last_history = tail.history().unwrap_or(self.history());
            let Some(recovery) = recovery.filter(|it| it.history > last_history) else {
                continue;
            };
            let kept_count = recovery.kept.size.saturating_sub(self.head().size);
            let mut leaves = tail.leaves;
            leaves.truncate(usize::try_from(kept_count).unwrap_or(usize::MAX));
            let (kept, mut state) = self.decide(Tail::applied(leaves), &BTreeMap::new())?;
            let begun = state.begin_history(act).map_err(|refusal| {
                let number = act.record().number;
                let history = recovery.history;
                let text = format!("act {number} does not begin history {history} here: {refusal}");
                Failure::new(ExitCode::Refused, text).hint("use the whole folder with which the nodes were restored")
            })?;
            tail = Tail::applied([kept.leaves, begun.leaves].concat());
        }
        Ok(tail)
    }

    /// Adds everything that is known now to the findings, and stores them with the leaves in the folder. The `rosters`
    /// are proven from the genesis on.
    ///
    /// # Errors
    /// [`Failure`] if two parties contradict each other, or if a file of `known` cannot be used.
    pub(super) fn collect(&self, answers: Answers, rosters: &[RosterV1], known: &Known) -> Result<Collected, Failure> {
        let (mut findings, earlier_tail) = self.earlier()?;
        known.add_acts(&mut findings)?;
        let tail = self.choose(earlier_tail, answers.tails)?;
        let tail = self.with_recoveries(tail, &findings.signed_acts())?;
        findings.enter_history(tail.history().unwrap_or(self.history()));
        let backup = self.head();
        let policies = self.policies(findings.history, rosters, &tail);
        let receipts = known.read_receipts(&policies)?;
        let proven = receipts.iter().map(|(_, it)| JournalHeadV1 { size: it.size, root: it.root });
        let heads = answers.heads.iter().filter_map(|head| accepted(head, &policies));
        // Without lost leaves, the earlier run's last head has no signatures.
        let earlier_head = Some(findings.last_seen).filter(|_| findings.lost() > 0);
        let heads = by_size(heads.chain(proven).chain(earlier_head).chain([backup]))?;
        let (tail, state) = self.decide(tail, &heads)?;
        for event in tail.events() {
            if let Event::RootActed(_, _, act) = event {
                findings.add_act(act);
            }
        }
        let governance = self.replay.state().authority.governance.as_ref();
        findings.forget_acts(governance.map_or(0, |it| it.root_acts));
        let kept = state.kept();
        let last = heads.last_key_value();
        let last = last.map(|(size, root)| JournalHeadV1 { size: *size, root: *root });
        findings.kept = kept;
        findings.last_seen = last.filter(|it| it.size > kept.size).unwrap_or(kept);
        let highest = state.highest_number().max(answers.highest);
        findings.highest = findings.highest.max(highest);
        if let Some((sentinel, end)) = answers.outbox {
            findings.add_outbox(sentinel, end);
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
        Ok(Collected {
            backup: backup.size.into(),
            kept: kept.size.into(),
            lost: findings.lost().into(),
            last_red: last_red.map(|(number, _)| number.0.into()),
            open_reds: (answers.open_reds as u64).into(),
            answered: answers.answered,
            silent: findings.silent,
        })
    }

    /// Decides the leaves of survivors again. Leaves of a log's end that were never committed are left out.
    fn decide(&self, mut tail: Tail, heads: &BTreeMap<u64, Digest>) -> Result<(Tail, State), Failure> {
        loop {
            let (usable, replay) = tail.decide(self.replay.clone(), heads)?;
            if usable == tail.leaves.len() {
                let position = replay.state().kept().size;
                let state = replay.finish();
                let state = state.map_err(|fault| contradiction(position, &fault.to_string()))?;
                return Ok((tail, state));
            }
            tail.leaves.truncate(usable);
            tail.committed = tail.committed.min(usable);
        }
    }

    /// The state after all leaves that the new history keeps, and the findings about the others.
    ///
    /// # Errors
    /// [`Failure`] if nothing was collected for this backup, or if the backup has changed since.
    pub(super) fn into_kept(self) -> Result<(State, FindingsV1), Failure> {
        let again = |text: &str| collect_again(&self.folder, text);
        let findings = collected(&self.folder)?;
        let size = self.head().size;
        let leaves = self.folder.survivors(size)?;
        if findings.kept.size != size.saturating_add(leaves.len() as u64) {
            return Err(again("the backup has changed since the survivors were asked"));
        }
        let (_, state) = self.decide(Tail::applied(leaves), &BTreeMap::new())?;
        if state.kept() == findings.kept {
            Ok((state, findings))
        } else {
            Err(again("the findings belong to other leaves"))
        }
    }
}

/// The findings in a backup.
///
/// # Errors
/// [`Failure`] if nothing was collected for it.
pub(super) fn collected(folder: &TileFolder) -> Result<FindingsV1, Failure> {
    let findings = FindingsV1::read(folder)?;
    let why = "the survivors were not asked yet for leaves that the backup lacks";
    findings.ok_or_else(|| collect_again(folder, why))
}

fn collect_again(folder: &TileFolder, why: &str) -> Failure {
    let path = folder.path().display();
    Failure::new(ExitCode::Usage, format!("{path}: {why}")).hint(format!("run redlatch recover collect {path}"))
}

/// Size and root of a head, if one of the policies accepts its signatures.
fn accepted(head: &Note, policies: &[Policy]) -> Option<JournalHeadV1> {
    let mut accepted = policies.iter().filter_map(|policy| policy.accept(head, RequiredSigners::Nodes).ok());
    accepted.next().map(|it| JournalHeadV1 { size: it.checkpoint.size, root: it.checkpoint.root })
}

/// The root of each signed head by its size.
fn by_size(heads: impl Iterator<Item = JournalHeadV1>) -> Result<BTreeMap<u64, Digest>, Failure> {
    let mut roots = BTreeMap::new();
    for head in heads {
        let known = roots.insert(head.size, head.root);
        if known.is_some_and(|root| root != head.root) {
            let last = head.size.saturating_sub(1);
            return Err(contradiction(last, "two signed heads contradict each other"));
        }
    }
    Ok(roots)
}
