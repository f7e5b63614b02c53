//! Checks the sentinel's messages before the actuator acts on them: REDs, test pulses and beats. The pinned
//! sentinel must have signed them, for this organism. Only the RED of a latch may come from an earlier sentinel.
//!
//! ```text
//!   Envelope ─▶ organism? key? signature? ─▶ AuthenticRed ─▶ scopes to hold (mandate)
//! ```
//!
//! Only a wrong key, a wrong organism and an invalid signature are refused. An authentic RED holds
//! everything if it cannot be read, names something unknown, or comes from an earlier organism
//! epoch. The journal computes what a RED stops with the same function, `mandate()`.

use redlatch_types::mandate::{Mandate, mandate};
use redlatch_types::records::{Intent, RedRecord, RedScope, SentinelBeat, TestPulse};
use redlatch_types::sign::SignedBytes;
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, PublicKey, SignatureScope, Signed};

/// Why an envelope is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotAuthentic {
    /// It was signed for another organism.
    #[error("signed for another organism")]
    WrongOrganism,
    /// The pinned sentinel did not sign it.
    #[error("not signed by the pinned sentinel")]
    WrongKey,
    /// The signature is invalid.
    #[error("the signature is invalid")]
    BadSignature,
}

impl NotAuthentic {
    /// Every reason.
    pub const ALL: [NotAuthentic; 3] =
        [NotAuthentic::WrongOrganism, NotAuthentic::WrongKey, NotAuthentic::BadSignature];

    /// The reason as a metric label.
    pub const fn word(self) -> &'static str {
        match self {
            NotAuthentic::WrongOrganism => "wrong_organism",
            NotAuthentic::WrongKey => "wrong_key",
            NotAuthentic::BadSignature => "bad_signature",
        }
    }
}

/// Verifies messages of the pinned sentinel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedVerifier {
    /// The organism and its epoch in force.
    pub scope: SignatureScope,
    /// The pinned key of the sentinel.
    pub sentinel: PublicKey,
    /// Keys of sentinels that the root has replaced. Their new messages are refused. The actuator
    /// still carries out the stops of their latched REDs.
    pub former: Vec<PublicKey>,
}

/// A RED of the pinned sentinel, or a latched RED of an earlier one. Only [`RedVerifier`] creates
/// one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticRed {
    signed: SignedBytes,
    /// The decoded outbox entry. `None` if this build cannot read it, or if its chain hash is wrong.
    entry: Option<RedRecord>,
    /// Whether the RED is treated as signed in the organism epoch in force. If not, it stops everything.
    is_in_epoch: bool,
}

/// A beat of the pinned sentinel. Only [`RedVerifier::beat`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticBeat(SentinelBeat);

impl RedVerifier {
    /// Checks a RED.
    ///
    /// # Errors
    /// [`NotAuthentic`]. The actuator then holds nothing for it.
    pub fn red(&self, envelope: &Envelope) -> Result<AuthenticRed, NotAuthentic> {
        self.check_sender(envelope)?;
        let is_in_epoch = envelope.scope.organism_epoch == self.scope.organism_epoch;
        open_red(envelope, is_in_epoch)
    }

    /// Checks the RED of a proven latch. The root may have acted since the latch. So the RED may
    /// come from an earlier sentinel, and keeps the meaning that it had in its own epoch.
    ///
    /// # Errors
    /// [`NotAuthentic`]. The actuator then makes no attempt for it.
    pub fn latched_red(&self, envelope: &Envelope) -> Result<AuthenticRed, NotAuthentic> {
        if self.former.contains(&envelope.key) {
            self.check_organism(envelope)?;
        } else {
            self.check_sender(envelope)?;
        }
        let is_in_epoch = true;
        open_red(envelope, is_in_epoch)
    }

    /// Checks a beat. Beats of another organism epoch are refused, because a beat lets gates act.
    ///
    /// # Errors
    /// [`NotAuthentic`]. The beat then does not count.
    pub fn beat(&self, envelope: &Envelope) -> Result<AuthenticBeat, NotAuthentic> {
        self.check_sender(envelope)?;
        if envelope.scope != self.scope {
            return Err(NotAuthentic::WrongOrganism);
        }
        let signed: Signed<SentinelBeat> = envelope.open().map_err(|_| NotAuthentic::BadSignature)?;
        Ok(AuthenticBeat(signed.record().clone()))
    }

    /// Checks a test pulse.
    ///
    /// # Errors
    /// [`NotAuthentic`]. The pulse then proves nothing.
    pub fn pulse(&self, envelope: &Envelope) -> Result<Signed<TestPulse>, NotAuthentic> {
        self.check_sender(envelope)?;
        envelope.open().map_err(|_| NotAuthentic::BadSignature)
    }

    /// Checks that the pinned sentinel of this organism is named as the signer.
    fn check_sender(&self, envelope: &Envelope) -> Result<(), NotAuthentic> {
        self.check_organism(envelope)?;
        if envelope.key == self.sentinel { Ok(()) } else { Err(NotAuthentic::WrongKey) }
    }

    fn check_organism(&self, envelope: &Envelope) -> Result<(), NotAuthentic> {
        if envelope.scope.organism_id == self.scope.organism_id { Ok(()) } else { Err(NotAuthentic::WrongOrganism) }
    }
}

/// Checks the signature, and decodes the entry if this build can read it.
fn open_red(envelope: &Envelope, is_in_epoch: bool) -> Result<AuthenticRed, NotAuthentic> {
    let signed = envelope.open_leniently::<RedRecord>().map_err(|_| NotAuthentic::BadSignature)?;
    let entry = RedRecord::from_canonical(&envelope.body.0).ok();
    Ok(AuthenticRed { signed, entry: entry.filter(RedRecord::has_valid_root), is_in_epoch })
}

impl AuthenticRed {
    /// The entry, if this build can read it and its chain hash is correct.
    pub fn entry(&self) -> Option<&RedRecord> {
        self.entry.as_ref()
    }

    /// The signed bytes.
    pub(crate) fn envelope(&self) -> &Envelope {
        self.signed.envelope()
    }

    /// SHA-256 of the signed body.
    pub fn digest(&self) -> Digest {
        self.signed.envelope().digest()
    }

    /// The intent that the RED names. The actuator needs its bytes to hold less than everything.
    pub fn source(&self) -> Option<IntentDigest> {
        self.entry.as_ref()?.source_intent_digest
    }

    /// The RED's mandate. `source` is the intent that the RED names, if its bytes are known. If the
    /// mandate needs those bytes and they are missing, the RED stops everything.
    pub fn mandate(&self, source: Option<&Intent>) -> Mandate {
        let readable = self.entry.as_ref().filter(|_| self.is_in_epoch);
        let Some(entry) = readable else {
            return Mandate::everything();
        };
        let named = entry.source_intent_digest;
        let source = source.filter(|intent| named == Some(intent.digest()));
        mandate(&entry.red_verdict, source)
    }

    /// The scopes to hold.
    pub fn scopes(&self, source: Option<&Intent>) -> Vec<RedScope> {
        self.mandate(source).scopes
    }
}

impl AuthenticBeat {
    /// The beat.
    pub fn record(&self) -> &SentinelBeat {
        &self.0
    }
}
