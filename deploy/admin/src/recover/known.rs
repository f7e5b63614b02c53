//! The options with which people tell `recover collect` what they know about lost leaves: acts of the root, receipts
//! and revocations. This module checks these facts, and adds them to the findings. It also adds the revocations that
//! verifiers remember.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_client::{Failure, Reporter};
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_tiles::original_text;
use redlatch_types::event::Event;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{Receipt, VerifiedReceipt, verify_for};
use redlatch_types::records::{ClientIdentity, ReplacedPersons};
use redlatch_types::{Canonical, HumanKeyId, PublicKey, SubjectId};

use super::findings::RecoveryFindings;
use super::survivors::RememberedRevocation;
use crate::root;

/// What people know about lost leaves.
#[derive(Args, Default)]
pub struct KnownFacts {
    /// A signed act of the root that was submitted; may be repeated. So a replaced key stays replaced. Also the act of
    /// an earlier recovery, if the nodes have run since and no later backup exists. An act that the backup has changes
    /// nothing.
    #[arg(long = "act", value_name = "FILE")]
    pub acts: Vec<PathBuf>,
    /// A journal receipt of a lost leaf; may be repeated. It proves a revocation, a new key, another roster, an act of
    /// the root, or only how long the journal was.
    #[arg(long = "receipt", value_name = "FILE")]
    pub receipts: Vec<PathBuf>,
    /// A subject that was revoked, or whose key must not be used any more; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub revoked: Vec<SubjectId>,
    /// An approval key that was revoked; may be repeated.
    #[arg(long = "revoked-key", value_name = "ID")]
    pub revoked_keys: Vec<HumanKeyId>,
    /// The client key that a person had last; may be repeated. Needed if a receipt and an act of the root name
    /// different keys, and it is unknown which came later.
    #[arg(long = "last-key", value_name = "NAME=HEX", value_parser = last_key)]
    pub last_keys: Vec<(SubjectId, PublicKey)>,
}

fn last_key(text: &str) -> Result<(SubjectId, PublicKey), String> {
    let (name, key) = text.split_once('=').ok_or("expected NAME=HEX")?;
    let name = name.parse().map_err(|_| "invalid name".to_owned())?;
    let key = key.parse().map_err(|_| "invalid key".to_owned())?;
    Ok((name, key))
}

/// The event of a leaf, and the receipt that proves the leaf.
pub(super) struct ProvenLeaf {
    event: Event,
    pub(super) receipt: VerifiedReceipt,
}

impl KnownFacts {
    /// Checks that the named files are acts and receipts.
    ///
    /// # Errors
    /// [`Failure`] for the first file that is not.
    pub(super) fn check_files(&self) -> Result<(), Failure> {
        // A pipe can be read only once, so it is checked later.
        let can_be_read_twice = |path: &&PathBuf| path.is_file() || !path.exists();
        for path in self.acts.iter().filter(can_be_read_twice) {
            root::read_act(path)?;
        }
        let mut receipts = self.receipts.iter().filter(can_be_read_twice);
        receipts.try_for_each(|path| parse_receipt(path).map(drop))
    }

    /// Verifies the receipts.
    ///
    /// # Errors
    /// [`Failure`] if a file is not a receipt, or if no policy accepts it.
    pub(super) fn read_receipts(&self, policies: &[Policy]) -> Result<Vec<ProvenLeaf>, Failure> {
        let read = |path: &PathBuf| read_receipt(path, policies);
        self.receipts.iter().map(read).collect()
    }

    /// Adds the acts of the root.
    ///
    /// # Errors
    /// [`Failure`] if a file is not an act.
    pub(super) fn add_acts(&self, findings: &mut RecoveryFindings) -> Result<(), Failure> {
        for path in &self.acts {
            findings.add_act(root::read_act(path)?.envelope().clone());
        }
        Ok(())
    }

    /// Adds the receipts' events, the revocations and the last keys to the findings. `state` is the state after the
    /// kept leaves.
    ///
    /// # Errors
    /// [`Failure`] if the backup does not have a named subject or key, or if no receipt or act has a key that
    /// `--last-key` names.
    pub(super) fn add_to(
        &self,
        findings: &mut RecoveryFindings,
        state: &State,
        receipts: Vec<ProvenLeaf>,
        reporter: &Reporter,
    ) -> Result<(), Failure> {
        for ProvenLeaf { event, receipt } in receipts {
            match event {
                // This leaf is kept, so its receipt adds nothing.
                _ if receipt.index < findings.kept.size => {}
                Event::SubjectChanged { subject } => findings.add_subject(*subject),
                Event::HumanKeyChanged { key } if key.revoked_at.is_some() => {
                    findings.add_revoked_key(key.id());
                }
                Event::RootActed { envelope: act, .. } => findings.add_act(act),
                Event::RosterChanged { roster } | Event::NodeRejoined { roster, .. } => {
                    findings.add_roster(&roster);
                }
                lost => reporter.notice(format!("leaf {} is lost: {}", receipt.index, lost.word())),
            }
        }
        let Some(governance) = &state.authority.governance else {
            return Ok(());
        };
        let persons = persons_of_lost_acts(findings);
        let now = state.authority.clock.state_time;
        for name in &self.revoked {
            findings.add_subject(revoked_record(governance, &persons, name, now)?);
        }
        for key in &self.revoked_keys {
            let mut keys_of_lost_acts = persons.iter().flat_map(|it| &it.human_keys);
            if !governance.human_keys.contains_key(key) && keys_of_lost_acts.all(|it| it.id() != *key) {
                return Err(unknown("approval key", key));
            }
            findings.add_revoked_key(*key);
        }
        for (name, key) in &self.last_keys {
            let of_lost_acts = persons.iter().flat_map(|it| &it.subjects);
            let mut records = of_lost_acts.chain(&findings.subjects);
            if !records.any(|record| record.subject_id == *name && record.public_key == *key) {
                let text = format!("no receipt or act of the root shows the key {key} of {name}");
                return Err(
                    Failure::new(ExitCode::Usage, text).hint("pass the receipt with --receipt, or the act with --act")
                );
            }
            findings.last_keys.insert(name.clone(), *key);
        }
        Ok(())
    }
}

/// The persons and keys that the acts in the findings have enrolled. The recovery enrols them again, so they can be
/// revoked like those of the kept leaves.
fn persons_of_lost_acts(findings: &RecoveryFindings) -> Vec<ReplacedPersons> {
    let acts = findings.signed_acts().into_iter();
    let persons = acts.filter_map(|act| act.record().persons.clone());
    persons.collect()
}

/// Adds the subjects that verifiers remember as revoked.
///
/// A revocation permits nothing, so the report of one verifier is enough. A subject that was enrolled in the lost
/// leaves is itself lost, and needs no revocation.
pub(super) fn add_revocations(
    findings: &mut RecoveryFindings,
    state: &State,
    remembered: &BTreeMap<SubjectId, RememberedRevocation>,
    reporter: &Reporter,
) {
    let Some(governance) = &state.authority.governance else {
        return;
    };
    let persons = persons_of_lost_acts(findings);
    let is_already_revoked = |name: &SubjectId| {
        let subject = governance.subjects.get(name);
        subject.is_some_and(|it| it.revoked_at.is_some())
    };
    for (name, RememberedRevocation { revoked_at, verifier }) in
        remembered.iter().filter(|(name, _)| !is_already_revoked(name))
    {
        // After an earlier recovery, people may have enrolled a lost name again. So a revocation does not apply to a
        // record that was created after it.
        let subject = revoked_record(governance, &persons, name, *revoked_at).ok();
        if let Some(subject) = subject.filter(|it| it.created_at <= *revoked_at) {
            reporter.notice(format!("{verifier} remembers that {name} was revoked"));
            findings.add_subject(subject);
        }
    }
}

/// Adds the approval keys that verifiers remember as revoked, if the recovery would otherwise put them in force.
/// `remembered` maps each key to the name of the verifier.
pub(super) fn add_revoked_keys(
    findings: &mut RecoveryFindings,
    state: &State,
    remembered: &BTreeMap<HumanKeyId, String>,
    reporter: &Reporter,
) {
    let persons = persons_of_lost_acts(findings);
    let kept = state.authority.governance.iter().flat_map(|it| it.human_keys.values());
    let lost = persons.iter().flat_map(|it| &it.human_keys);
    let keys = kept.map(|it| &it.key).chain(lost);
    for key in keys.filter(|it| it.revoked_at.is_none()) {
        let id = key.id();
        let person = &key.subject_id;
        if let Some(verifier) = remembered.get(&id) {
            reporter.notice(format!("{verifier} remembers that key {id} of {person} was revoked"));
            findings.add_revoked_key(id);
        }
    }
}

/// Returns the subject's record, marked as revoked at `now` unless it is already revoked. Searches the kept leaves
/// first, and then `persons`, who come from lost acts of the root.
fn revoked_record(
    governance: &Governance,
    persons: &[ReplacedPersons],
    name: &SubjectId,
    now: u64,
) -> Result<ClientIdentity, Failure> {
    let mut lost = persons.iter().flat_map(|it| &it.subjects);
    let subject = governance.subjects.get(name);
    let subject = subject.or_else(|| lost.find(|it| it.subject_id == *name));
    let subject = subject.ok_or_else(|| unknown("subject", name))?;
    Ok(ClientIdentity { revoked_at: Some(subject.revoked_at.unwrap_or(now)), ..subject.clone() })
}

fn unknown(what: &str, name: &dyn std::fmt::Display) -> Failure {
    let text = format!("the backup has no {what} {name}");
    Failure::new(ExitCode::Usage, text)
        .hint("check the spelling. If it was enrolled after the backup, it is lost and needs no revocation")
}

fn read_receipt(path: &Path, policies: &[Policy]) -> Result<ProvenLeaf, Failure> {
    let bad = |why: &dyn std::fmt::Display| proves_nothing(path, why);
    let receipt = parse_receipt(path)?;
    let event = Event::from_canonical(&receipt.leaf).map_err(|why| bad(&why))?;
    let mut last_error = None;
    for policy in policies {
        match verify_for(&receipt, policy, RequiredSigners::Nodes) {
            Ok(verified) => return Ok(ProvenLeaf { event, receipt: verified }),
            Err(why) => last_error = Some(why),
        }
    }
    Err(last_error.map_or_else(|| bad(&"no roster is known"), |why| bad(&why)))
}

fn parse_receipt(path: &Path) -> Result<Receipt, Failure> {
    let text = original_text(&file::read_file(path)?);
    Receipt::parse(&text).map_err(|why| proves_nothing(path, &why))
}

fn proves_nothing(path: &Path, why: &dyn std::fmt::Display) -> Failure {
    let text = format!("{} proves nothing: {why}", path.display());
    Failure::new(ExitCode::Usage, text).hint("leave it out, or name what you know with --revoked")
}
