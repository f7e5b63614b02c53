//! Reads and checks authenticatorData (WebAuthn §6.1), the part of an assertion that the authenticator writes. Only its
//! first 37 bytes matter: the hash of the relying party, the flags and the counter.
//!
//! Extensions may follow. redlatch requests no extension, so it ignores them, as §7.2 demands for outputs that were not
//! requested. The signature covers them, but no rule reads their values. So two readers cannot disagree about what
//! those bytes mean.

use redlatch_types::Digest;

use super::AssertionRefused;
use super::canonical_cbor::is_map_by_name;

/// Length of the fixed part.
pub(super) const FIXED_LEN: usize = 37;

/// The flags byte. Bits 1 and 5 are reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Flags(u8);

impl Flags {
    const USER_PRESENT: u8 = 1 << 0;
    const USER_VERIFIED: u8 = 1 << 2;
    const BACKUP_ELIGIBLE: u8 = 1 << 3;
    const BACKED_UP: u8 = 1 << 4;
    pub(super) const ATTESTED: u8 = 1 << 6;
    pub(super) const EXTENSIONS: u8 = 1 << 7;
    const RESERVED: u8 = 1 << 1 | 1 << 5;

    fn has(self, bits: u8) -> bool {
        self.0 & bits != 0
    }

    /// The byte as it is in the signed data.
    pub(super) fn byte(self) -> u8 {
        self.0
    }

    pub(super) fn backup_eligible(self) -> bool {
        self.has(Self::BACKUP_ELIGIBLE)
    }

    pub(super) fn backed_up(self) -> bool {
        self.has(Self::BACKED_UP)
    }
}

/// The fixed part of the authenticator's data of an assertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AuthenticatorData {
    rp_id_hash: Digest,
    pub(super) flags: Flags,
    pub(super) counter: u32,
}

impl AuthenticatorData {
    /// Reads the fixed part of `bytes`. Refuses data that announces a new credential, which only a registration may do.
    pub(super) fn read(bytes: &[u8]) -> Result<AuthenticatorData, AssertionRefused> {
        let truncated = AssertionRefused::AuthenticatorDataTruncated;
        let (rp_id_hash, rest) = bytes.split_first_chunk::<32>().ok_or(truncated)?;
        let (&[flags], rest) = rest.split_first_chunk::<1>().ok_or(truncated)?;
        let counter = rest.first_chunk::<4>().ok_or(truncated)?;
        let flags = Flags(flags);
        if flags.has(Flags::ATTESTED) {
            return Err(AssertionRefused::AttestedCredential);
        }
        Ok(AuthenticatorData { rp_id_hash: Digest(*rp_id_hash), flags, counter: u32::from_be_bytes(*counter) })
    }

    /// Checks what [`AuthenticatorData::read`] ignores, as builds below feature level 7 do.
    pub(super) fn check_ignored_parts(bytes: &[u8]) -> Result<(), AssertionRefused> {
        let data = AuthenticatorData::read(bytes)?;
        let rest = &bytes[FIXED_LEN..];
        if data.flags.has(Flags::RESERVED) {
            return Err(AssertionRefused::ReservedFlags);
        }
        let has_extensions = data.flags.has(Flags::EXTENSIONS);
        if has_extensions && !is_map_by_name(rest) {
            return Err(AssertionRefused::ExtensionsMalformed);
        }
        if !has_extensions && !rest.is_empty() {
            return Err(AssertionRefused::TrailingBytes);
        }
        Ok(())
    }

    /// Checks the rules of §7.2 steps 14 to 19. `backup_eligible` is the flag with which the credential was enrolled.
    pub(super) fn check(&self, rp_id: &str, backup_eligible: bool) -> Result<(), AssertionRefused> {
        if self.rp_id_hash != Digest::of(rp_id.as_bytes()) {
            return Err(AssertionRefused::WrongRelyingParty);
        }
        if !self.flags.has(Flags::USER_PRESENT) {
            return Err(AssertionRefused::UserNotPresent);
        }
        if !self.flags.has(Flags::USER_VERIFIED) {
            return Err(AssertionRefused::UserNotVerified);
        }
        if self.flags.backed_up() && !self.flags.backup_eligible() {
            return Err(AssertionRefused::BackedUpIneligible);
        }
        if self.flags.backup_eligible() != backup_eligible {
            return Err(AssertionRefused::EligibilityChanged);
        }
        Ok(())
    }
}
