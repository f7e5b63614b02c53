//! The tables of a verifier's store, and the functions that read and write their rows.
//!
//! ```text
//!   signer      boot number, ballots, ceremonies, key shares     (keys: redlatch_ballot::Row)
//!   vault       the key that encrypts the key shares, itself encrypted with the passphrase
//!   findings    the evaluators' reasons for each vote, by digest
//!   rejections  the digest of the findings against each rejected commit of a landing request
//!   fellows     the latest boot of each peer; the proof that this store was rolled back
//!   journal     the roster, rules and keys in force, the position in the journal, and whether it counts boots
//!   witness     the last cosigned head, and the history to which the witness has switched
//!   outbox      the sentinel's beat (a signed statement of its outbox) with the highest known RED
//!   grants, subjects, ended, past   see ballot_history.rs
//! ```
//!
//! The vault encrypts each share before it is written. No other row contains a secret. Rows are never deleted.

use std::sync::Arc;

use minicbor::{Decode, Encode};
use rand_chacha::ChaCha20Rng;
use redlatch_ballot::messages::CeremonyId;
use redlatch_ballot::records::{BallotRecord, BootRecord, CeremonyRecord};
use redlatch_ballot::verifier::StartupState;
use redlatch_ballot::witness::WitnessRecord;
use redlatch_ballot::{FrozenIntent, InactiveShare, Row, ShareError};
use redlatch_base::key_value::{Reader, Store, StoreError, Table, Writer};
use redlatch_link::follow::StoredTrust;
use redlatch_service::passphrase::Passphrase;
use redlatch_types::records::{BootClaim, EvaluatorFindings};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, KeyEpoch, OrganismId, Signed, VerifierId};

use crate::ballot_history;
use crate::vault::{StoredVault, StretchCost, Vault, VaultError};

const SIGNER: Table = Table("signer");
const FINDINGS: Table = Table("findings");
const REJECTIONS: Table = Table("rejections");
const PEERS: Table = Table("fellows");
const JOURNAL: Table = Table("journal");
const VAULT: Table = Table("vault");
const WITNESS: Table = Table("witness");
const OUTBOX: Table = Table("outbox");

/// Key of the proof that this store was rolled back. The other keys of the table are peers' names, which are not empty.
const ROLLED_BACK: &[u8] = b"";
/// Key of the position in the journal, and of the proven state there.
const FOLLOWED: &[u8] = b"followed";
/// Key of the index of the first leaf that has not been searched for changes of subjects.
const SUBJECTS: &[u8] = b"subjects";
/// Key of the only row in the table `vault`.
const VAULT_ROW: &[u8] = b"sealed";
/// Key of the only row in each of the tables `witness` and `outbox`.
const LAST: &[u8] = b"last";
/// Maximum number of key shares that are read. Each ceremony that fails at its end leaves one share behind.
const SHARES_MAX: usize = 1024;

/// Why the store cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The store failed. The process must stop.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row exists and cannot be read.
    #[error("the {0} in the store cannot be read")]
    Unreadable(&'static str),
    /// A share is invalid, or belongs to another verifier.
    #[error("a key share in the store cannot be used: {0}")]
    Share(#[from] ShareError),
    /// The vault cannot encrypt or decrypt shares.
    #[error(transparent)]
    Vault(#[from] VaultError),
}

/// Reads a row, if it exists.
///
/// # Errors
/// [`StorageError::Unreadable`] if the bytes are not a valid record.
pub(crate) fn row<T: Canonical>(
    view: &dyn Reader,
    table: Table,
    key: &[u8],
    what: &'static str,
) -> Result<Option<T>, StorageError> {
    let Some(bytes) = view.get(table, key)? else {
        return Ok(None);
    };
    T::from_canonical(&bytes).map(Some).map_err(|_| StorageError::Unreadable(what))
}

/// Opens the stored vault. Creates one if the store is new.
///
/// # Errors
/// [`StorageError`]. [`VaultError::WrongPassphrase`] if the vault has another passphrase.
pub(crate) fn vault<S: Store>(
    store: &S,
    passphrase: &Passphrase,
    cost: StretchCost,
    organism: OrganismId,
    verifier: &VerifierId,
    rng: ChaCha20Rng,
) -> Result<Vault, StorageError> {
    let existing: Option<StoredVault> = store.read(|view| row(view, VAULT, VAULT_ROW, "vault"))?;
    if let Some(existing) = existing {
        return Ok(Vault::open(&existing, passphrase, organism, verifier, rng)?);
    }
    // The vault is stored before the first boot number. So a store with a boot number has lost its vault.
    if store.get(SIGNER, &Row::boot_key())?.is_some() {
        return Err(VaultError::Gone.into());
    }
    let (vault, stored_form) = Vault::create(passphrase, cost, organism, verifier, rng)?;
    store.put(VAULT, VAULT_ROW, &stored_form.to_canonical())?;
    Ok(vault)
}

/// The findings of a new vote, with their intent.
pub(crate) struct NewFindings {
    pub(crate) frozen: Arc<FrozenIntent>,
    pub(crate) findings: EvaluatorFindings,
    /// Whether an evaluator has rejected the change itself, and has not just failed. Then each retry of the intent gets
    /// these findings too.
    pub(crate) rejects_on_merits: bool,
}

impl NewFindings {
    /// Stores the findings under their digest, and adds the ballot to the verifier's history of ballots.
    fn write_to(&self, view: &mut dyn Writer) -> Result<(), StoreError> {
        let findings = &self.findings;
        view.put(FINDINGS, &findings.digest().0, &findings.to_canonical())?;
        if let Some(key) = retry_key(&self.frozen)
            && self.rejects_on_merits
        {
            view.put(REJECTIONS, &key.0, &findings.digest().0)?;
        }
        ballot_history::remember(view, &self.frozen, findings.verdict())
    }
}

/// Returns the key by which a retry is recognized. Intents have the same key if they belong to the same landing
/// request, and have the same commit and evidence. `None` for an intent without a landing request.
fn retry_key(frozen: &FrozenIntent) -> Option<Digest> {
    let intent = frozen.intent();
    let request = intent.request.as_ref()?;
    Some(Digest::of_parts(&[&request.request_id.0, &intent.action_payload_digest.0, &intent.evidence.to_canonical()]))
}

/// If the intent is a retry of one that this verifier has rejected on the merits, returns the earlier findings, changed
/// to name this intent.
pub(crate) fn repeated_rejection<S: Store>(
    store: &S,
    frozen: &FrozenIntent,
) -> Result<Option<EvaluatorFindings>, StorageError> {
    let Some(key) = retry_key(frozen) else {
        return Ok(None);
    };
    let Some(digest) = store.get(REJECTIONS, &key.0)? else {
        return Ok(None);
    };
    let earlier: Option<EvaluatorFindings> = store.read(|view| row(view, FINDINGS, &digest, "findings"))?;
    Ok(earlier.map(|findings| EvaluatorFindings { intent_digest: frozen.digest(), ..findings }))
}

/// Writes rows in one durable transaction, and encrypts key shares. `new_findings` contains the findings of the new
/// votes among the rows.
pub(crate) fn persist<S: Store>(
    store: &S,
    vault: &Vault,
    rows: &[Row],
    new_findings: &[NewFindings],
) -> Result<(), StorageError> {
    let mut pairs = Vec::new();
    for row in rows {
        let key = row.key();
        let value = match row {
            Row::Share(share) => vault.encrypt(&key, &share.bytes)?,
            Row::Boot(_) | Row::Ballot(_) | Row::Ceremony(_) => row.value().to_vec(),
        };
        pairs.push((key, value));
    }
    store.write(|view| {
        new_findings.iter().try_for_each(|it| it.write_to(view))?;
        let mut pairs = pairs.iter();
        Ok(pairs.try_for_each(|(key, value)| view.put(SIGNER, key, value))?)
    })
}

/// Reads the ballot on an intent.
pub(crate) fn ballot<S: Store>(store: &S, intent: &IntentDigest) -> Result<Option<BallotRecord>, StorageError> {
    store.read(|view| row(view, SIGNER, &Row::ballot_key(intent), "ballot"))
}

/// Reads the record of a ceremony, if it was begun here.
pub(crate) fn ceremony<S: Store>(store: &S, id: &CeremonyId) -> Result<Option<CeremonyRecord>, StorageError> {
    store.read(|view| row(view, SIGNER, &Row::ceremony_key(id), "ceremony"))
}

/// Reads all shares, by ascending epoch.
pub(crate) fn shares<S: Store>(
    store: &S,
    vault: &Vault,
    organism: OrganismId,
    identifier: u16,
) -> Result<Vec<InactiveShare>, StorageError> {
    let from = [Row::SHARES];
    let to = [Row::SHARES + 1];
    let pairs = store.range(SIGNER, &from, Some(&to), SHARES_MAX)?;
    let mut shares = Vec::new();
    for (key, bytes) in pairs {
        let bytes = vault.decrypt(&key, &bytes)?;
        shares.push(InactiveShare::from_bytes(&bytes, organism, identifier)?);
    }
    Ok(shares)
}

/// Reads what [`redlatch_ballot::Verifier::start`] needs.
pub(crate) fn startup_state<S: Store>(
    store: &S,
    vault: &Vault,
    organism: OrganismId,
    identifier: u16,
) -> Result<StartupState, StorageError> {
    let boot: Option<BootRecord> = store.read(|view| row(view, SIGNER, &Row::boot_key(), "boot counter"))?;
    let shares = shares(store, vault, organism, identifier)?;
    Ok(StartupState {
        boot,
        share_epoch: shares.iter().map(InactiveShare::epoch).max().unwrap_or(KeyEpoch(0)),
        // Peers are asked after the start. The verifier does not vote before they have answered.
        remembered_boot_number: None,
        was_rolled_back: store.get(PEERS, ROLLED_BACK)?.is_some(),
    })
}

/// Reads the last cosigned head.
pub(crate) fn witness_record<S: Store>(store: &S) -> Result<Option<WitnessRecord>, StorageError> {
    store.read(|view| row(view, WITNESS, LAST, "last witnessed head"))
}

/// Stores the head that will be cosigned, two heads that contradict each other, or a switch to a new history.
pub(crate) fn save_witness<S: Store>(store: &S, record: &WitnessRecord) -> Result<(), StoreError> {
    store.put(WITNESS, LAST, &record.to_canonical())
}

/// Reads the sentinel's beat with the highest known RED.
pub(crate) fn outbox<S: Store>(store: &S) -> Result<Option<Envelope>, StorageError> {
    store.read(|view| row(view, OUTBOX, LAST, "sentinel's last beat"))
}

/// Stores a beat with a higher RED.
pub(crate) fn save_outbox<S: Store>(store: &S, beat: &Envelope) -> Result<(), StoreError> {
    store.put(OUTBOX, LAST, &beat.to_canonical())
}

/// Reads the findings of this verifier's own vote. They must stay secret until the vote was opened.
pub(crate) fn own_findings<S: Store>(store: &S, digest: &Digest) -> Result<Option<EvaluatorFindings>, StorageError> {
    store.read(|view| row(view, FINDINGS, &digest.0, "findings"))
}

/// Reads findings if their vote was opened. Before that, the vote must stay secret.
pub(crate) fn opened_findings<S: Store>(store: &S, digest: &Digest) -> Result<Option<EvaluatorFindings>, StorageError> {
    store.read(|view| {
        let found: Option<EvaluatorFindings> = row(view, FINDINGS, &digest.0, "findings")?;
        let Some(findings) = found else {
            return Ok(None);
        };
        let opened = is_opened(view, &findings.intent_digest)?;
        Ok(opened.then_some(findings))
    })
}

/// Whether this verifier has opened its vote on an intent.
pub(crate) fn is_opened(view: &dyn Reader, intent: &IntentDigest) -> Result<bool, StorageError> {
    let key = Row::ballot_key(intent);
    let ballot: Option<BallotRecord> = row(view, SIGNER, &key, "ballot")?;
    Ok(ballot.is_some_and(|ballot| ballot.opened_seal_list.is_some()))
}

/// Stores a peer's boot if it is later than the stored one, and returns the later of the two claims. A claim with
/// another key always replaces the stored claim, because a new verifier that takes over a name numbers its boots anew.
/// The caller has checked that the key is in the roster.
pub(crate) fn remember_boot<S: Store>(store: &S, claim: &Signed<BootClaim>) -> Result<Envelope, StorageError> {
    let key = claim.record().verifier_id.as_str().as_bytes();
    let latest: Option<Envelope> = store.read(|view| row(view, PEERS, key, "peer's boot"))?;
    if let Some(latest) = latest {
        let before = latest.open::<BootClaim>().map_err(|_| StorageError::Unreadable("peer's boot"))?;
        let same_verifier = before.key() == claim.key();
        if same_verifier && before.record().generation >= claim.record().generation {
            return Ok(latest);
        }
    }
    store.put(PEERS, key, &claim.envelope().to_canonical())?;
    Ok(claim.envelope().clone())
}

/// Stores the proof that this store was rolled back. No process starts from the store again.
pub(crate) fn save_rollback<S: Store>(store: &S, claim: &Envelope) -> Result<(), StoreError> {
    store.put(PEERS, ROLLED_BACK, &claim.to_canonical())
}

/// The position in the journal, and what is in force there.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct StoredFollowerState {
    /// All leaves before this one were read.
    #[n(0)]
    pub(crate) next: u64,
    /// The state that receipts have proven. It needs no second proof.
    #[n(1)]
    pub(crate) trust: StoredTrust,
}

/// Reads the position in the journal, and the proven state.
///
/// Older builds advance the position without looking for changes of subjects. So the returned position is never beyond
/// the first leaf that has not been searched for them. The proven state stays valid while those leaves are read again.
pub(crate) fn follower_state<S: Store>(store: &S) -> Result<Option<StoredFollowerState>, StorageError> {
    store.read(|view| {
        let followed: Option<StoredFollowerState> = row(view, JOURNAL, FOLLOWED, "roster in force")?;
        let bytes = view.get(JOURNAL, SUBJECTS)?;
        let bytes = bytes.and_then(|it| it.try_into().ok());
        let first_unsearched = bytes.map_or(0, u64::from_be_bytes);
        Ok(followed.map(|state| StoredFollowerState { next: state.next.min(first_unsearched), ..state }))
    })
}

/// Whether this verifier remembers no journal: it has not read a journal, and has not cosigned a head. Returns `false`
/// if the store cannot be read.
pub fn knows_no_journal<S: Store>(store: &S) -> bool {
    let rows = [(JOURNAL, FOLLOWED), (WITNESS, LAST)];
    let mut rows = rows.into_iter();
    rows.all(|(table, key)| matches!(store.get(table, key), Ok(None)))
}

/// Stores the position in the journal, and records that all leaves before it were searched for changes of subjects.
pub(crate) fn save_follower_state<S: Store>(store: &S, followed: &StoredFollowerState) -> Result<(), StoreError> {
    store.write(|view| {
        view.put(JOURNAL, FOLLOWED, &followed.to_canonical())?;
        view.put(JOURNAL, SUBJECTS, &followed.next.to_be_bytes())
    })
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;
    use redlatch_service::store::SimDisk;
    use redlatch_types::{SignatureScope, SigningKey};

    use super::*;

    fn claim(generation: u64, boot: u8) -> Signed<BootClaim> {
        let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
        let claim = BootClaim {
            verifier_id: "vb".parse().unwrap(),
            generation,
            boot: Digest([boot; 32]),
            key_epoch: KeyEpoch(0),
        };
        let sealed = Envelope::sign(scope, &SigningKey::from_seed([9; 32]), &claim);
        sealed.open().unwrap()
    }

    fn opened<S: Store>(store: &S, passphrase: &str) -> Result<Vault, StorageError> {
        let cost = StretchCost { memory_kib: 8, passes: 1 };
        let (passphrase, owner) = (Passphrase::new(passphrase.into()), "va".parse().unwrap());
        let rng = ChaCha20Rng::from_seed([5; 32]);
        vault(store, &passphrase, cost, OrganismId(Digest::ZERO), &owner, rng)
    }

    #[test]
    fn a_stored_vault_opens_only_with_its_passphrase() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let sealed = opened(&store, "one").unwrap().encrypt(b"row", b"share");
        drop(store);
        disk.crash();
        let store = disk.open().unwrap();
        let again = opened(&store, "one").unwrap();
        assert_eq!(again.decrypt(b"row", &sealed.unwrap()).unwrap()[..], *b"share");
        let wrong = opened(&store, "two").err();
        assert!(matches!(wrong, Some(StorageError::Vault(VaultError::WrongPassphrase))));
    }

    #[test]
    fn refuses_to_replace_a_lost_vault() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let boot = BootRecord {
            organism_id: OrganismId(Digest::ZERO),
            verifier_id: "va".parse().unwrap(),
            boot_number: 1,
            key_epoch: KeyEpoch(0),
        };
        let vault = opened(&store, "one").unwrap();
        persist(&store, &vault, &[Row::Boot(boot)], &[]).unwrap();
        let delete = |view: &mut dyn redlatch_base::key_value::Writer| view.delete(VAULT, VAULT_ROW);
        store.write(delete).unwrap();
        let gone = opened(&store, "one").err();
        assert!(matches!(gone, Some(StorageError::Vault(VaultError::Gone))));
    }

    #[test]
    fn a_remembered_boot_is_replaced_only_by_a_later_one() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let fifth = claim(5, 1).envelope().clone();
        assert_eq!(remember_boot(&store, &claim(5, 1)).unwrap(), fifth);
        assert_eq!(remember_boot(&store, &claim(4, 2)).unwrap(), fifth);
        assert_eq!(remember_boot(&store, &claim(5, 3)).unwrap(), fifth);
        drop(store);
        disk.crash();
        let store = disk.open().unwrap();
        assert_eq!(remember_boot(&store, &claim(5, 3)).unwrap(), fifth);
        let sixth = claim(6, 4).envelope().clone();
        assert_eq!(remember_boot(&store, &claim(6, 4)).unwrap(), sixth);
    }

    #[test]
    fn boot_numbers_start_again_for_a_new_verifier_with_the_same_name() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        remember_boot(&store, &claim(5, 1)).unwrap();
        let before = claim(1, 2);
        let (scope, record) = (*before.scope(), before.record());
        let replaced = Envelope::sign(scope, &SigningKey::from_seed([10; 32]), record);
        let kept = remember_boot(&store, &replaced.open().unwrap()).unwrap();
        assert_eq!(kept, replaced);
    }

    #[test]
    fn a_detected_rollback_stays_in_the_store() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let is_rolled_back = |store: &_| {
            let opened = opened(store, "one").unwrap();
            startup_state(store, &opened, OrganismId(Digest::ZERO), 1).unwrap().was_rolled_back
        };
        assert!(!is_rolled_back(&store));
        save_rollback(&store, claim(5, 1).envelope()).unwrap();
        drop(store);
        disk.crash();
        assert!(is_rolled_back(&disk.open().unwrap()));
    }

    #[cfg(not(madsim))]
    #[test]
    fn keeps_findings_secret_until_the_vote_is_opened() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let frozen = crate::evaluate::testing::land_case(&[], &[1; 20], vec![]).frozen;
        let findings =
            EvaluatorFindings { intent_digest: frozen.digest(), verifier_id: "va".parse().unwrap(), findings: vec![] };
        let digest = findings.digest();
        let (vault, found) =
            (opened(&store, "one").unwrap(), NewFindings { frozen, findings, rejects_on_merits: false });
        persist(&store, &vault, &[], &[found]).unwrap();
        assert!(opened_findings(&store, &digest).unwrap().is_none());
        assert!(opened_findings(&store, &Digest::ZERO).unwrap().is_none());
    }
}
