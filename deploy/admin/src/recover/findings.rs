//! What is known about a lost journal: the file `recovery/findings` in the folder of a backup.
//!
//! Each run of `recover collect` adds to it, so that several hosts can be asked one after the other. `recover draft`
//! makes the act of the root from it.
//!
//! The new history must never repeat a value that the lost leaves have used for one of the journal's counters, such as
//! a marker's number or an epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use minicbor::{Decode, Encode};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_tiles::TileFolder;
use redlatch_types::limits::RECOVERY_MARGIN_MAX;
use redlatch_types::records::{ClientIdentity, JournalRecovery, JournalTreeHead, RootAct, Roster};
use redlatch_types::{Canonical, Digest, Envelope, HumanKeyId, OutboxEpoch, PublicKey, Signed, SubjectId};

/// The file, in the folder of a backup. Beside it are the leaves of survivors.
const FILE: &str = "recovery/findings";

/// The lowest result of `last_number`. The counters of a new history continue after that result. Half of these numbers
/// are a margin for lost leaves that no party has reported. A verifier that knows of more leaves than the margin covers
/// refuses the act for ever.
const LAST_NUMBER_MIN: u64 = 1_000_000;

/// What the survivors and people know about a journal that its nodes have lost.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct RecoveryFindings {
    /// The leaves that the new history will keep: those of the backup, and then those of survivors.
    #[n(0)]
    pub(crate) kept: JournalTreeHead,
    /// The last tree head that any party knows.
    #[n(1)]
    pub(crate) last_seen: JournalTreeHead,
    /// The highest value of a counter that any party knows.
    #[n(2)]
    pub(crate) highest_counter: u64,
    /// The last RED of each sentinel that has answered, and the outbox root after it, by the sentinel's key. A new
    /// sentinel begins a new outbox.
    #[n(3)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub(crate) outboxes: BTreeMap<PublicKey, (OutboxEpoch, Digest)>,
    /// Acts of the root that the backup lacks, with the recoveries after it. Survivors may have the leaves of some.
    #[n(4)]
    pub(crate) acts: Vec<Envelope>,
    /// The new records of subjects that were revoked or got a new key. The kept leaves may still have their old
    /// records.
    #[n(5)]
    pub(crate) subjects: Vec<ClientIdentity>,
    /// Approval keys that were revoked.
    #[n(6)]
    pub(crate) revoked_keys: Vec<HumanKeyId>,
    /// Parties that did not answer.
    #[n(7)]
    pub(crate) silent: Vec<String>,
    /// The history that was lost, in which the kept leaves end.
    #[n(8)]
    pub(crate) history: u64,
    /// Number of leaves that were certainly committed. The kept leaves after them come from the unapplied end of a
    /// stopped node's Raft log.
    #[n(9)]
    pub(crate) committed: u64,
    /// Term and index of the last entry in that log.
    #[n(10)]
    pub(crate) log_end: Option<(u64, u64)>,
    /// The last proven roster, even if its leaf is lost. `None` if no run of `recover collect` has seen a roster.
    #[n(11)]
    pub(crate) roster: Option<Roster>,
    /// The values of `--last-key`: which client key a person had last, where receipts and acts leave that unclear.
    #[n(12)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub(crate) last_keys: BTreeMap<SubjectId, PublicKey>,
}

impl RecoveryFindings {
    /// Empty findings, which know only the kept leaves.
    pub(super) fn new(history: u64, kept: JournalTreeHead) -> RecoveryFindings {
        RecoveryFindings {
            kept,
            last_seen: kept,
            highest_counter: 0,
            outboxes: BTreeMap::new(),
            acts: Vec::new(),
            subjects: Vec::new(),
            revoked_keys: Vec::new(),
            silent: Vec::new(),
            history,
            committed: kept.size,
            log_end: None,
            roster: None,
            last_keys: BTreeMap::new(),
        }
    }

    /// Reads the findings of earlier runs. `None` if there are none.
    ///
    /// # Errors
    /// [`Failure`] if the file is damaged.
    pub(super) fn read(folder: &TileFolder) -> Result<Option<RecoveryFindings>, Failure> {
        let path = path(folder);
        let Some(bytes) = file::read_if_exists(&path)? else {
            return Ok(None);
        };
        let findings = RecoveryFindings::from_canonical(&bytes).map_err(|error| {
            let text = format!("{} is damaged: {error}", path.display());
            Failure::new(ExitCode::Error, text)
                .hint("move it away, and run redlatch recover collect again with all its options")
        })?;
        Ok(Some(findings))
    }

    /// Writes the findings. The leaves of the survivors must already be in the folder.
    pub(super) fn store(&self, folder: &TileFolder) -> Result<(), Failure> {
        Ok(file::replace_file(&path(folder), &self.to_canonical(), Access::Public)?)
    }

    /// Sets the history in which the kept leaves end. If that is another history than before, resets `last_seen`,
    /// because a tree head of the earlier history says nothing about this one.
    pub(super) fn enter_history(&mut self, history: u64) {
        if self.history != history {
            self.history = history;
            self.last_seen = self.kept;
        }
    }

    /// Number of signed leaves that no party has any more.
    pub(crate) fn lost(&self) -> u64 {
        self.last_seen.size.saturating_sub(self.kept.size)
    }

    /// Returns a number that the lost journal has never reached, or `None` on overflow.
    ///
    /// No leaf raises a counter by more than one, so the known leaves have reached at most `highest_counter + lost()`.
    /// The result adds the margin that the journal requires, and is a round number: a power of ten, or a multiple of a
    /// billion.
    pub(super) fn last_number(&self, feature_level: u64) -> Option<u64> {
        let lowest = JournalRecovery::last_number_min(self.highest_counter.checked_add(self.lost())?, feature_level)?;
        let mut step = LAST_NUMBER_MIN;
        while step <= lowest && step < RECOVERY_MARGIN_MAX {
            step *= 10;
        }
        lowest.checked_add(1)?.checked_next_multiple_of(step)
    }

    /// Adds a subject that was revoked or got a new key. A revocation is final. Otherwise the newer record of a subject
    /// wins.
    pub(super) fn add_subject(&mut self, subject: ClientIdentity) {
        let order = |record: &ClientIdentity| (record.revoked_at.is_some(), record.created_at);
        let mut known = self.subjects.iter_mut();
        match known.find(|record| record.subject_id == subject.subject_id) {
            Some(known) if order(known) < order(&subject) => *known = subject,
            Some(_) => {}
            None => self.subjects.push(subject),
        }
    }

    /// Adds an approval key that was revoked.
    pub(super) fn add_revoked_key(&mut self, key: HumanKeyId) {
        if !self.revoked_keys.contains(&key) {
            self.revoked_keys.push(key);
        }
    }

    /// Records the end of a sentinel's outbox, unless a later end is already known.
    pub(super) fn add_outbox(&mut self, sentinel: PublicKey, end: (OutboxEpoch, Digest)) {
        let known = self.outboxes.entry(sentinel).or_insert(end);
        *known = end.max(*known);
    }

    /// Records a proven roster, if it is later than the known one.
    pub(super) fn add_roster(&mut self, roster: &Roster) {
        let known = self.roster.as_ref().map(|it| it.roster_epoch);
        if known < Some(roster.roster_epoch) {
            self.roster = Some(roster.clone());
        }
    }

    /// Adds an act of the root. For the act of a recovery, also adds the earlier acts that it contains.
    pub(super) fn add_act(&mut self, act: Envelope) {
        if self.acts.contains(&act) {
            return;
        }
        let signed = act.open::<RootAct>().ok();
        let recovery = signed.and_then(|it| it.record().recovery.clone());
        for earlier in recovery.map(|it| it.earlier_acts).unwrap_or_default() {
            self.add_act(earlier);
        }
        self.acts.push(act);
    }

    /// The acts of the root, in their order.
    pub(super) fn signed_acts(&self) -> Vec<Signed<RootAct>> {
        let acts = self.acts.iter();
        let acts = acts.filter_map(|act| act.open::<RootAct>().ok());
        let mut acts: Vec<Signed<RootAct>> = acts.collect();
        acts.sort_by_key(|act| act.record().number);
        acts
    }

    /// Forgets the acts up to this number, because the backup has them.
    pub(super) fn forget_acts(&mut self, last: u64) {
        let number = |act: &Envelope| act.open::<RootAct>().map(|it| it.record().number);
        self.acts.retain(|act| number(act).is_ok_and(|number| number > last));
    }

    /// Updates the list of silent parties: adds `silent`, and removes the parties that have `answered` in this run.
    pub(super) fn note_answers(&mut self, answered: &[String], silent: &[String]) {
        let earlier = std::mem::take(&mut self.silent);
        let silent: BTreeSet<String> = earlier.into_iter().chain(silent.iter().cloned()).collect();
        let is_silent = |it: &String| !answered.contains(it);
        self.silent = silent.into_iter().filter(is_silent).collect();
    }
}

/// Checks that findings can be stored in a backup. Creates their folder.
///
/// # Errors
/// [`Failure`] if the backup is read-only.
pub(super) fn check_writable(folder: &TileFolder) -> Result<(), Failure> {
    let directory = path(folder).with_file_name("");
    let probe = std::fs::create_dir_all(&directory).and_then(|()| tempfile::tempfile_in(&directory));
    probe.map(drop).map_err(|error| {
        let backup = folder.path().display();
        let text =
            format!("a recovery stores its findings in {}, and cannot write there: {error}", directory.display());
        Failure::new(ExitCode::Error, text)
            .hint(format!("use a copy that you can write: cp -RL {backup} COPY && chmod -R u+w COPY"))
    })
}

fn path(folder: &TileFolder) -> PathBuf {
    folder.path().join(FILE)
}

#[cfg(test)]
mod tests {
    use redlatch_types::limits::FIXED_MARGIN_LEVEL;
    use redlatch_types::records::{ActorKind, Text};

    use super::*;

    /// A tree head with `size` leaves.
    fn head(size: u64) -> JournalTreeHead {
        JournalTreeHead { size, root: Digest::of(&size.to_be_bytes()) }
    }

    fn subject(key: u8, created_at: u64, revoked: bool) -> ClientIdentity {
        ClientIdentity {
            subject_id: "agent".parse().expect("a name"),
            actor_kind: ActorKind::Agent,
            public_key: PublicKey([key; 32]),
            app_host_identity: Text::lossy("test"),
            enrollment_evidence: Digest::ZERO,
            scopes: Vec::new(),
            issuer: "agent".parse().expect("a name"),
            created_at,
            revoked_at: revoked.then_some(created_at),
            person: None,
            admission: None,
        }
    }

    #[test]
    fn numbers_go_on_far_above_everything_that_was_issued() {
        let last_number = |highest_counter: u64, lost: u64| {
            let mut findings = RecoveryFindings::new(0, head(5));
            findings.highest_counter = highest_counter;
            findings.last_seen = head(5 + lost);
            findings.last_number(FIXED_MARGIN_LEVEL)
        };
        assert_eq!(last_number(0, 0), Some(1_000_000));
        assert_eq!(last_number(499_999, 0), Some(1_000_000));
        assert_eq!(last_number(499_999, 1), Some(10_000_000));
        assert_eq!(last_number(1_206_009, 7), Some(10_000_000));
        assert_eq!(last_number(u64::MAX, 1), None);
        assert_eq!(last_number(u64::MAX - 5, 0), None);
        let after_a_thousand = (0..1_000).try_fold(0, |last, _| last_number(last + 5_000, 100));
        assert!(after_a_thousand.is_some_and(|it| it < 1 << 53), "{after_a_thousand:?}");
    }

    #[test]
    fn a_revocation_is_final_and_a_newer_key_replaces_an_older_one() {
        let mut findings = RecoveryFindings::new(0, head(5));
        for next in [subject(1, 10, false), subject(2, 20, false), subject(3, 15, false)] {
            findings.add_subject(next);
        }
        assert_eq!(findings.subjects, [subject(2, 20, false)]);
        findings.add_subject(subject(2, 5, true));
        findings.add_subject(subject(4, 30, false));
        assert_eq!(findings.subjects, [subject(2, 5, true)]);
    }

    #[test]
    fn findings_of_several_runs_add_up() {
        let directory = tempfile::tempdir().expect("a folder");
        let folder = TileFolder::new(directory.path());
        assert_eq!(RecoveryFindings::read(&folder), Ok(None));
        let mut findings = RecoveryFindings::new(2, head(5));
        let names = |names: &[&str]| -> Vec<String> { names.iter().map(|it| (*it).to_owned()).collect() };
        findings.note_answers(&names(&["n1"]), &names(&["n2", "v1"]));
        findings.note_answers(&names(&["v1"]), &names(&["n3", "n2"]));
        assert_eq!(findings.silent, names(&["n2", "n3"]));
        findings.add_outbox(PublicKey([1; 32]), (OutboxEpoch(3), Digest::ZERO));
        findings.log_end = Some((4, 7));
        std::fs::create_dir(directory.path().join("recovery")).expect("made");
        findings.store(&folder).expect("written");
        assert_eq!(RecoveryFindings::read(&folder), Ok(Some(findings)));
    }
}
