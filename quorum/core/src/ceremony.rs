//! The key ceremony: the four verifiers generate the quorum's key together, by the distributed key
//! generation of FROST. Each gets one share, and any three can sign.
//!
//! In round 1, each member of the quorum broadcasts commitments to its secret. In round 2, it sends each other member a
//! secret share. `Ceremony` is the state of one member. Its methods do no I/O, but return effects (in brackets below)
//! for the caller to execute.
//!
//! ```text
//!  begin ─▶ [Persist ceremony id, Broadcast round 1]
//!  4 × round 1 ─▶ [SendTo each of the other three its round 2]
//!  3 × round 2 ─▶ self-test ─▶ [Persist share + boot record, Confirm]
//!                                        └── cannot sign before the journal activates the key
//! ```
//!
//! The threshold is a constant and the members come from the roster. No message names them, so no
//! message can change them. Every message names the ceremony, and is signed with the vote key that
//! the roster lists for its sender's identifier. A ceremony that failed, timed out or was interrupted by
//! a restart is never resumed. The caller must provide confidential channels between the verifiers.

mod fault;

use std::collections::BTreeMap;

use frost_ed25519::keys::dkg;
use frost_ed25519::keys::{SigningShare, VerifiableSecretSharingCommitment};
use frost_ed25519::{Identifier, Signature};
use rand_core::{CryptoRng, RngCore};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Record, Signed};
use zeroize::Zeroizing;

use crate::group;
use crate::messages::{CeremonyId, CeremonyRound1, CeremonyRound2, GroupKeyPackage};
use crate::records::{BootRecord, CeremonyRecord, Row, ShareRow};
use crate::rules::{BallotRules, OwnSeat};
use crate::share::InactiveShare;
use crate::tally::{MEMBERS, THRESHOLD};

pub use fault::CeremonyFault;

/// The work for the caller, in order.
pub enum CeremonyEffect {
    /// Write all rows in one transaction and sync. If that fails, the process must end.
    Persist(Vec<Row>),
    /// Send this signed round-1 message to the three other members. Retry until each has received
    /// it.
    Broadcast(Envelope),
    /// Send this to one member over a confidential channel. The bytes are a canonical [`Envelope`]
    /// and contain a secret. They are erased on drop.
    SendTo {
        /// FROST identifier of the recipient.
        to: u16,
        /// Canonical bytes of the signed round-2 message.
        message: Zeroizing<Vec<u8>>,
    },
    /// Submit this signed [`redlatch_types::records::KeyConfirmation`]. Four of them activate the
    /// key in the journal.
    Confirm(Envelope),
}

/// The progress of a participant.
enum CeremonyStage {
    /// Collects round 1.
    Round1(dkg::round1::SecretPackage),
    /// Collects round 2.
    Round2(dkg::round2::SecretPackage),
    /// The participant has its share.
    Finished,
    /// The ceremony has failed and is never resumed.
    Failed,
}

struct ReceivedShare {
    message_digest: Digest,
    share: Zeroizing<Vec<u8>>,
}

/// One participant of one ceremony.
pub struct Ceremony {
    rules: BallotRules,
    seat: OwnSeat,
    id: CeremonyId,
    deadline: u64,
    boot: BootRecord,
    stage: CeremonyStage,
    /// The round-1 messages that have arrived, by FROST identifier of the sender. Includes this member's
    /// own message.
    round1: BTreeMap<u16, Signed<CeremonyRound1>>,
    /// The round-2 messages that have arrived, by FROST identifier of the sender.
    round2: BTreeMap<u16, ReceivedShare>,
}

impl Ceremony {
    /// Begins a ceremony.
    ///
    /// - `stored` is the store's row under [`Row::ceremony_key`]. If that row exists, this ceremony was
    ///   begun before, and the call fails.
    /// - `boot` is the current boot record ([`crate::Verifier::boot_record`] with the highest share
    ///   epoch so far).
    /// - `deadline` is in milliseconds on the caller's clock.
    pub fn begin(
        rules: BallotRules,
        seat: OwnSeat,
        id: CeremonyId,
        stored: Option<&CeremonyRecord>,
        boot: BootRecord,
        deadline: u64,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<(Ceremony, Vec<CeremonyEffect>), CeremonyFault> {
        if stored.is_some() {
            return Err(CeremonyFault::BegunBefore);
        }
        if id.roster_epoch != rules.roster().roster_epoch || id.quorum_key_epoch != rules.next_key_epoch() {
            return Err(CeremonyFault::StaleRoster);
        }
        let own_identifier = group::identifier(seat.identifier).map_err(|_| CeremonyFault::BadResult)?;
        let (secret, package) =
            dkg::part1(own_identifier, MEMBERS, THRESHOLD, rng).map_err(|_| CeremonyFault::BadResult)?;
        let message = round1_message(&seat, id, &package).ok_or(CeremonyFault::BadResult)?;
        let envelope = Envelope::try_sign(rules.scope(), &seat.key, &message)?;
        let own_message = envelope.open().map_err(|_| CeremonyFault::BadResult)?;
        let ceremony = Ceremony {
            round1: BTreeMap::from([(seat.identifier, own_message)]),
            round2: BTreeMap::new(),
            stage: CeremonyStage::Round1(secret),
            rules,
            seat,
            id,
            deadline,
            boot,
        };
        let effects = vec![
            CeremonyEffect::Persist(vec![Row::Ceremony(CeremonyRecord { ceremony: id })]),
            CeremonyEffect::Broadcast(envelope),
        ];
        Ok((ceremony, effects))
    }

    /// The ceremony's id.
    pub fn id(&self) -> CeremonyId {
        self.id
    }

    /// Whether this participant has its share.
    pub fn is_finished(&self) -> bool {
        matches!(self.stage, CeremonyStage::Finished)
    }

    /// Whether the ceremony has failed for this participant.
    pub fn has_failed(&self) -> bool {
        matches!(self.stage, CeremonyStage::Failed)
    }

    /// Takes a member's round-1 message. After the fourth one, round 2 begins.
    ///
    /// # Errors
    /// [`CeremonyFault`]. A message that the named member did not sign is ignored.
    pub fn handle_round1(&mut self, envelope: &Envelope) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        let signed: Signed<CeremonyRound1> = self.open(envelope)?;
        let message = signed.record();
        let member = self.check_signer(&signed, message.identifier)?;
        if message.ceremony != self.id {
            return Err(CeremonyFault::OtherCeremony);
        }
        let expected = self.rules.by_identifier(member).map(|v| &v.verifier_id);
        if expected != Some(&message.verifier_id) {
            return Err(CeremonyFault::NotAuthorised);
        }
        // A repeat of the same message is harmless. A second, different message ends the ceremony.
        if let Some(earlier) = self.round1.get(&member) {
            return if earlier.digest() == signed.digest() {
                Ok(Vec::new())
            } else {
                Err(self.fail(CeremonyFault::Equivocation(member)))
            };
        }
        if !matches!(self.stage, CeremonyStage::Round1(_)) {
            return Err(CeremonyFault::Over);
        }
        self.round1.insert(member, signed);
        if self.round1.len() < usize::from(MEMBERS) {
            return Ok(Vec::new());
        }
        self.begin_round2()
    }

    /// Takes a member's round-2 message: the canonical bytes of its envelope. After the third one,
    /// the share is computed.
    ///
    /// # Errors
    /// [`CeremonyFault`]. It is [`CeremonyFault::TooEarly`] until this participant has completed
    /// round 1.
    pub fn handle_round2(&mut self, message: &[u8]) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        let envelope = Envelope::from_canonical(message).map_err(|_| CeremonyFault::NotCanonical)?;
        let signed: Signed<CeremonyRound2> = self.open(&envelope)?;
        let message = signed.record();
        let member = self.check_signer(&signed, message.sender)?;
        if message.ceremony != self.id {
            return Err(CeremonyFault::OtherCeremony);
        }
        if message.recipient != self.seat.identifier || member == self.seat.identifier {
            return Err(CeremonyFault::OtherRecipient);
        }
        match self.stage {
            CeremonyStage::Round1(_) => return Err(CeremonyFault::TooEarly),
            CeremonyStage::Round2(_) => {}
            // This is a late repeat. The share exists already.
            CeremonyStage::Finished => return Ok(Vec::new()),
            CeremonyStage::Failed => return Err(CeremonyFault::Over),
        }
        if message.round1_digest != self.round1_digest() {
            return Err(self.fail(CeremonyFault::OtherRound1(member)));
        }
        if let Some(earlier) = self.round2.get(&member) {
            return if earlier.message_digest == signed.digest() {
                Ok(Vec::new())
            } else {
                Err(self.fail(CeremonyFault::Equivocation(member)))
            };
        }
        let share = Zeroizing::new(message.share.0.clone());
        self.round2.insert(member, ReceivedShare { message_digest: signed.digest(), share });
        if self.round2.len() < usize::from(MEMBERS - 1) {
            return Ok(Vec::new());
        }
        self.finish()
    }

    /// Checks the deadline. `now` is in milliseconds on the caller's clock. A finished ceremony
    /// does not time out, because its share waits for the journal.
    ///
    /// # Errors
    /// [`CeremonyFault::TimedOut`] once, when the deadline has passed.
    pub fn handle_timeout(&mut self, now: u64) -> Result<(), CeremonyFault> {
        if now < self.deadline || matches!(self.stage, CeremonyStage::Finished | CeremonyStage::Failed) {
            return Ok(());
        }
        Err(self.fail(CeremonyFault::TimedOut))
    }

    /// Verifies the signature of a message, and decodes it. Refuses every message once the ceremony has failed.
    fn open<T: Record>(&self, envelope: &Envelope) -> Result<Signed<T>, CeremonyFault> {
        if matches!(self.stage, CeremonyStage::Failed) {
            return Err(CeremonyFault::Over);
        }
        if envelope.scope != self.rules.scope() {
            return Err(CeremonyFault::NotAuthorised);
        }
        envelope.open().map_err(|_| CeremonyFault::NotAuthorised)
    }

    /// The FROST identifier of the signer. Fails unless it equals `claimed`, the identifier in the message.
    fn check_signer<T>(&self, signed: &Signed<T>, claimed: u16) -> Result<u16, CeremonyFault> {
        self.rules
            .roster()
            .verifier_by_vote_key(signed.key())
            .map(|v| v.identifier)
            .filter(|i| *i == claimed)
            .ok_or(CeremonyFault::NotAuthorised)
    }

    /// Ends the ceremony and erases the received shares.
    fn fail(&mut self, fault: CeremonyFault) -> CeremonyFault {
        self.stage = CeremonyStage::Failed;
        self.round2.clear();
        fault
    }

    /// Digest of the four round-1 messages. The members compare this digest in round 2. So they notice if a
    /// member has sent different round-1 messages to different members.
    fn round1_digest(&self) -> Digest {
        let lines: Vec<(u16, Digest)> =
            self.round1.iter().map(|(member, message)| (*member, message.digest())).collect();
        Digest::of_parts(&[b"redlatch/v1/ceremony-round-1\0", &(self.id, lines).to_canonical()])
    }

    /// The round-1 packages of the other members, decoded.
    fn other_packages(&self) -> Result<BTreeMap<Identifier, dkg::round1::Package>, CeremonyFault> {
        let mut packages = BTreeMap::new();
        for (member, message) in &self.round1 {
            if *member == self.seat.identifier {
                continue;
            }
            let bad = || CeremonyFault::BadPackage(*member);
            let identifier = group::identifier(*member).map_err(|_| bad())?;
            let package = round1_package(message.record()).ok_or_else(bad)?;
            packages.insert(identifier, package);
        }
        Ok(packages)
    }

    /// Computes and signs a round-2 message for each of the other three members.
    fn begin_round2(&mut self) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        let others = match self.other_packages() {
            Ok(others) => others,
            Err(fault) => return Err(self.fail(fault)),
        };
        // The stage stays `Failed` unless `part2` succeeds.
        let CeremonyStage::Round1(secret) = std::mem::replace(&mut self.stage, CeremonyStage::Failed) else {
            return Err(CeremonyFault::Over);
        };
        let (secret, packages) = dkg::part2(secret, &others).map_err(fault_of)?;
        self.stage = CeremonyStage::Round2(secret);
        let round1_digest = self.round1_digest();
        let mut effects = Vec::new();
        for (identifier, package) in packages {
            let to = group::number(identifier).ok_or(CeremonyFault::BadResult)?;
            let message = CeremonyRound2 {
                ceremony: self.id,
                sender: self.seat.identifier,
                recipient: to,
                round1_digest,
                share: Bytes(package.signing_share().serialize()),
            };
            let envelope = Envelope::try_sign(self.rules.scope(), &self.seat.key, &message);
            let envelope = envelope.map_err(|it| self.fail(it.into()))?;
            effects.push(CeremonyEffect::SendTo { to, message: Zeroizing::new(envelope.to_canonical()) });
        }
        Ok(effects)
    }

    fn finish(&mut self) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        match self.make_share() {
            Ok(effects) => {
                self.stage = CeremonyStage::Finished;
                self.round2.clear();
                Ok(effects)
            }
            Err(fault) => Err(self.fail(fault)),
        }
    }

    /// Computes the share from the three round-2 messages.
    fn make_share(&self) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        let CeremonyStage::Round2(secret) = &self.stage else {
            return Err(CeremonyFault::Over);
        };
        let mut received = BTreeMap::new();
        for (member, ReceivedShare { share, .. }) in &self.round2 {
            let bad = |_| CeremonyFault::BadPackage(*member);
            let identifier = group::identifier(*member).map_err(|_| CeremonyFault::BadResult)?;
            let share = SigningShare::deserialize(share).map_err(bad)?;
            received.insert(identifier, dkg::round2::Package::new(share));
        }
        let (package, keys) = dkg::part3(secret, &self.other_packages()?, &received).map_err(fault_of)?;
        let bad = |_| CeremonyFault::BadResult;
        let public = GroupKeyPackage {
            quorum_key_epoch: self.id.quorum_key_epoch,
            group_key: group::group_key(keys.verifying_key()).map_err(bad)?,
            verifying_shares: group::verifying_shares(&keys).map_err(bad)?,
        };
        let transcript_digest = self.transcript_digest(&public);
        let share = InactiveShare::of_ceremony(
            self.rules.scope().organism_id,
            self.seat.identifier,
            self.id.roster_epoch,
            transcript_digest,
            public,
            &package,
        )
        .map_err(|_| CeremonyFault::BadResult)?;
        self.store_and_confirm(&share)
    }

    /// Stores the share together with the boot record that names its epoch, in one write. Then
    /// confirms the ceremony.
    fn store_and_confirm(&self, share: &InactiveShare) -> Result<Vec<CeremonyEffect>, CeremonyFault> {
        let confirmation = share.confirmation(&self.seat).map_err(|_| CeremonyFault::BadResult)?;
        let confirmation = Envelope::try_sign(self.rules.scope(), &self.seat.key, &confirmation)?;
        let boot = BootRecord { key_epoch: self.boot.key_epoch.max(share.epoch()), ..self.boot.clone() };
        let row = ShareRow { quorum_key_epoch: share.epoch(), group_key: share.group_key(), bytes: share.to_bytes() };
        Ok(vec![CeremonyEffect::Persist(vec![Row::Share(row), Row::Boot(boot)]), CeremonyEffect::Confirm(confirmation)])
    }

    /// Digest over all round-1 messages, the group key, the organism and the epochs. All four
    /// members must confirm the same digest.
    fn transcript_digest(&self, public: &GroupKeyPackage) -> Digest {
        let parts = (self.rules.scope(), self.round1_digest(), public.digest());
        Digest::of_parts(&[b"redlatch/v1/ceremony-transcript\0", &parts.to_canonical()])
    }
}

/// Converts an error of the FROST library: `BadPackage` if the library blames a member, and otherwise `BadResult`.
fn fault_of(error: frost_ed25519::Error) -> CeremonyFault {
    error.culprits().into_iter().find_map(group::number).map_or(CeremonyFault::BadResult, CeremonyFault::BadPackage)
}

fn round1_message(seat: &OwnSeat, ceremony: CeremonyId, package: &dkg::round1::Package) -> Option<CeremonyRound1> {
    let commitment = package.commitment().serialize().ok()?;
    let proof = package.proof_of_knowledge().serialize().ok()?;
    Some(CeremonyRound1 {
        ceremony,
        verifier_id: seat.verifier_id.clone(),
        identifier: seat.identifier,
        commitment: commitment.into_iter().map(Bytes).collect(),
        proof: Bytes(proof),
    })
}

/// Decodes a round-1 message. `None` unless it has exactly [`THRESHOLD`] valid points and a well-formed
/// proof. The FROST library verifies the proof later, when round 2 begins.
fn round1_package(message: &CeremonyRound1) -> Option<dkg::round1::Package> {
    if message.commitment.len() != usize::from(THRESHOLD) {
        return None;
    }
    let points = message.commitment.iter().map(|b| b.0.as_slice());
    let commitment = VerifiableSecretSharingCommitment::deserialize(points).ok()?;
    let proof = Signature::deserialize(&message.proof.0).ok()?;
    Some(dkg::round1::Package::new(commitment, proof))
}
