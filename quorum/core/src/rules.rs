//! The inputs of a ballot: the rules in force, the verifier's own seat, and the frozen intent.
//!
//! They come from the journal: from its first record (the genesis), or from leaves with a receipt
//! that proves them. The caller must have verified genesis and receipts.

use std::collections::BTreeSet;

use redlatch_types::event::Event;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::records::{
    CANONICALIZATION_VERSION, Genesis, IndependenceRule, Intent, KeyConfirmation, Roster, RosterVerifier,
};
use redlatch_types::sign::check_key;
use redlatch_types::{
    Bytes, Canonical, Digest, IntentDigest, KeyEpoch, PublicKey, SignatureScope, SigningKey, VerifierId,
};

use crate::tally::QuorumMinimums;

/// The quorum key in force, as its journaled activation describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumKey {
    /// The key's epoch.
    pub epoch: KeyEpoch,
    /// The group's Ed25519 key.
    pub group_key: PublicKey,
    /// Digest of the public key package.
    pub public_key_package_digest: Digest,
}

impl QuorumKey {
    /// The key that this confirmation names. The caller must have read the confirmation from the key's activation in
    /// the journal.
    pub fn of(confirmation: &KeyConfirmation) -> QuorumKey {
        QuorumKey {
            epoch: confirmation.quorum_key_epoch,
            group_key: confirmation.group_key,
            public_key_package_digest: confirmation.public_key_package_digest,
        }
    }
}

/// Why rules are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBallotRules {
    /// There are not exactly four verifiers with the identifiers 1 to 4, in order.
    #[error("the roster does not have four verifiers with identifiers 1 to 4")]
    Seats,
    /// One key appears twice, so one party could count twice.
    #[error("one key appears twice among the verifiers and the sentinel")]
    RepeatedKey,
    /// One name appears twice.
    #[error("two verifiers have the same name")]
    RepeatedName,
    /// A key is not a valid Ed25519 key, or has small order.
    #[error("a key is not an acceptable Ed25519 key")]
    BadKey,
}

/// The rules of a ballot: roster, required approvals, and the quorum key in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BallotRules {
    scope: SignatureScope,
    roster: Roster,
    independence: IndependenceRule,
    minimums: QuorumMinimums,
    constitution_digest: Digest,
    quorum_signature_required: bool,
    quorum_key: Option<QuorumKey>,
    last_key_epoch: KeyEpoch,
}

impl BallotRules {
    /// The rules of a genesis. The caller must have verified its signature.
    ///
    /// # Errors
    /// [`InvalidBallotRules`] unless the genesis has four distinct verifiers with distinct valid keys.
    pub fn of_genesis(genesis: &Genesis) -> Result<BallotRules, InvalidBallotRules> {
        BallotRules::in_force(&GovernanceInForce::of_genesis(genesis))
    }

    /// Builds the rules from the latest proven roster, kernel, constitution and key.
    pub fn in_force(proven: &GovernanceInForce) -> Result<BallotRules, InvalidBallotRules> {
        check_verifiers(&proven.roster)?;
        let independence = proven.constitution.independence_spec.clone();
        let key = proven.quorum_key.as_ref();
        Ok(BallotRules {
            scope: proven.scope,
            roster: proven.roster.clone(),
            minimums: QuorumMinimums::of(&proven.kernel, &independence),
            independence,
            constitution_digest: proven.constitution.digest(),
            quorum_signature_required: proven.constitution.quorum_signature_required,
            quorum_key: key.map(|key| QuorumKey {
                epoch: key.epoch,
                group_key: key.group_key,
                public_key_package_digest: key.public_key_package_digest,
            }),
            last_key_epoch: proven.last_key_epoch,
        })
    }

    /// Whether an intent was frozen under these rules. A verifier refuses any other intent, because
    /// its vote would name the wrong rules.
    pub fn apply_to(&self, intent: &Intent) -> bool {
        intent.constitution_digest == self.constitution_digest
            && intent.independence_spec_digest == self.independence.digest()
            && intent.quorum_policy_digest == self.quorum_policy_digest()
    }

    /// The same rules with this quorum key.
    #[must_use]
    pub fn with_key(mut self, key: QuorumKey) -> BallotRules {
        self.last_key_epoch = self.last_key_epoch.max(key.epoch);
        self.quorum_key = Some(key);
        self
    }

    /// The same rules with a later roster of the same organism.
    pub fn with_roster(mut self, roster: Roster) -> Result<BallotRules, InvalidBallotRules> {
        check_verifiers(&roster)?;
        self.roster = roster;
        Ok(self)
    }

    /// Organism and organism epoch.
    pub fn scope(&self) -> SignatureScope {
        self.scope
    }

    /// The roster in force.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// The constitution's rule about independent verifiers.
    pub fn independence(&self) -> &IndependenceRule {
        &self.independence
    }

    /// The required number of approvals and failure domains.
    pub fn minimums(&self) -> QuorumMinimums {
        self.minimums
    }

    /// The quorum key in force.
    pub fn quorum_key(&self) -> Option<&QuorumKey> {
        self.quorum_key.as_ref()
    }

    /// Epoch of the quorum's next key. No epoch is used twice, even if its key is void.
    pub fn next_key_epoch(&self) -> KeyEpoch {
        self.last_key_epoch.next()
    }

    /// Digest of the constitution's rules for quorum decisions.
    pub fn quorum_policy_digest(&self) -> Digest {
        let rules = (
            self.independence.quorum_threshold,
            self.independence.minimum_failure_domains,
            self.quorum_signature_required,
        );
        Digest::of(&rules.to_canonical())
    }

    /// The verifier with this FROST identifier.
    pub fn by_identifier(&self, identifier: u16) -> Option<&RosterVerifier> {
        self.roster.verifiers.iter().find(|v| v.identifier == identifier)
    }
}

fn check_verifiers(roster: &Roster) -> Result<(), InvalidBallotRules> {
    let identifiers: Vec<u16> = roster.verifiers.iter().map(|v| v.identifier).collect();
    if identifiers != [1, 2, 3, 4] {
        return Err(InvalidBallotRules::Seats);
    }
    let mut keys: Vec<&PublicKey> = vec![&roster.sentinel.key];
    for verifier in &roster.verifiers {
        keys.extend([&verifier.vote_key, &verifier.witness_key]);
    }
    if keys.iter().any(|k| check_key(k).is_err()) {
        return Err(InvalidBallotRules::BadKey);
    }
    if keys.iter().collect::<BTreeSet<_>>().len() != keys.len() {
        return Err(InvalidBallotRules::RepeatedKey);
    }
    let names: BTreeSet<_> = roster.verifiers.iter().map(|v| &v.verifier_id).collect();
    if names.len() != roster.verifiers.len() {
        return Err(InvalidBallotRules::RepeatedName);
    }
    Ok(())
}

/// A verifier's seat in the roster, with its vote key.
#[derive(Debug, Clone)]
pub struct OwnSeat {
    /// Its name in the roster.
    pub verifier_id: VerifierId,
    /// The FROST identifier.
    pub identifier: u16,
    /// Signs votes, commitments, shares and ceremony messages.
    pub key: SigningKey,
}

impl OwnSeat {
    /// The seat with this vote key. `None` if no verifier in the roster has that key.
    pub fn find(rules: &BallotRules, key: SigningKey) -> Option<OwnSeat> {
        let found = rules.roster().verifier_by_vote_key(&key.public_key())?;
        Some(OwnSeat { verifier_id: found.verifier_id.clone(), identifier: found.identifier, key })
    }
}

/// What a verified receipt of a freeze proves: the journal has stored the intent with this digest at this state time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FreezeProof {
    intent_digest: IntentDigest,
    canonicalization_version: u64,
    state_time: u64,
}

impl FreezeProof {
    /// Reads the leaf of a receipt. The caller must have verified that the receipt is for this organism's journal, and
    /// has the signatures of nodes that the trust policy requires.
    ///
    /// # Errors
    /// [`NotAFreeze`] if the leaf is not a canonical `Frozen` event.
    pub fn of_verified_leaf(leaf: &[u8]) -> Result<FreezeProof, NotAFreeze> {
        let Ok(Event::Frozen { digest, frozen_at: state_time, intent, .. }) = Event::from_canonical(leaf) else {
            return Err(NotAFreeze);
        };
        Ok(FreezeProof {
            intent_digest: digest,
            canonicalization_version: intent.intent_canonicalization_version,
            state_time,
        })
    }

    /// The intent.
    pub fn intent_digest(&self) -> IntentDigest {
        self.intent_digest
    }

    /// State time of the freeze, in milliseconds.
    pub fn state_time(&self) -> u64 {
        self.state_time
    }
}

/// The leaf is not a freeze.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the leaf is not a Frozen event")]
pub struct NotAFreeze;

/// Why intent bytes and freeze proof do not belong together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FreezeMismatch {
    /// The bytes are not canonical.
    #[error("the intent's bytes are not canonical")]
    NotCanonical,
    /// The bytes differ from the frozen ones.
    #[error("the intent's bytes differ from the frozen ones")]
    OtherBytes,
    /// The intent follows another canonicalization rule than this build.
    #[error("the intent follows another canonicalization rule")]
    OtherRule,
}

/// An intent whose bytes match the frozen digest. Only [`FrozenIntent::check`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FrozenIntent {
    intent: Intent,
    bytes: Bytes,
    digest: IntentDigest,
    state_time: u64,
}

impl FrozenIntent {
    /// Hashes the intent's bytes and compares the digest with the frozen one.
    ///
    /// # Errors
    /// [`FreezeMismatch`] if the bytes differ, are not canonical, or follow another
    /// canonicalization rule.
    pub fn check(proof: &FreezeProof, bytes: &[u8]) -> Result<FrozenIntent, FreezeMismatch> {
        let digest = IntentDigest(Digest::of(bytes));
        if digest != proof.intent_digest {
            return Err(FreezeMismatch::OtherBytes);
        }
        let intent = Intent::from_canonical(bytes).map_err(|_| FreezeMismatch::NotCanonical)?;
        let rule = intent.intent_canonicalization_version;
        if rule != CANONICALIZATION_VERSION || rule != proof.canonicalization_version {
            return Err(FreezeMismatch::OtherRule);
        }
        Ok(FrozenIntent { intent, bytes: Bytes(bytes.to_vec()), digest, state_time: proof.state_time })
    }

    /// The intent.
    pub fn intent(&self) -> &Intent {
        &self.intent
    }

    /// Its canonical bytes.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Its digest.
    pub fn digest(&self) -> IntentDigest {
        self.digest
    }

    /// State time of the freeze, in milliseconds.
    pub fn state_time(&self) -> u64 {
        self.state_time
    }
}
