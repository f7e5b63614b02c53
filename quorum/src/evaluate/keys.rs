//! Parses public keys from the configuration. Refuses weak keys, which accept forged signatures, and duplicates, which
//! would count one signer twice.

use std::collections::BTreeSet;

use redlatch_base::setup::SetupFailure;
use redlatch_base::text::pasted_id;
use redlatch_types::PublicKey;
use redlatch_types::sign::check_key;

/// Parses public keys in hex. `setting` is the name of the configuration key, for error messages.
pub(super) fn parse(setting: &'static str, texts: &[String]) -> Result<BTreeSet<PublicKey>, SetupFailure> {
    let mut keys = BTreeSet::new();
    for text in texts {
        let pasted = pasted_id(text);
        let public_key: PublicKey = pasted
            .as_deref()
            .unwrap_or(text)
            .parse()
            .map_err(|_| SetupFailure::setting(setting, format!("{text} is not a public key")))?;
        check_key(&public_key).map_err(|error| SetupFailure::setting(setting, format!("{text}: {error}")))?;
        if !keys.insert(public_key) {
            return Err(SetupFailure::setting(setting, format!("{text} is listed twice")));
        }
    }
    Ok(keys)
}
