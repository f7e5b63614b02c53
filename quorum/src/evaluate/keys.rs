//! Parses public keys from the configuration. Refuses weak keys, which accept forged signatures, and duplicates, which
//! would count one signer twice.

use std::collections::BTreeSet;

use redlatch_base::setup::SetupFailure;
use redlatch_base::text::pasted_id;
use redlatch_types::PublicKey;
use redlatch_types::sign::check_key;

/// Parses keys in hex.
pub(super) fn parse(key: &'static str, texts: &[String]) -> Result<BTreeSet<PublicKey>, SetupFailure> {
    let mut keys = BTreeSet::new();
    for text in texts {
        let pasted = pasted_id(text);
        let found: PublicKey = pasted
            .as_deref()
            .unwrap_or(text)
            .parse()
            .map_err(|_| SetupFailure::setting(key, format!("{text} is not a public key")))?;
        check_key(&found).map_err(|error| SetupFailure::setting(key, format!("{text}: {error}")))?;
        if !keys.insert(found) {
            return Err(SetupFailure::setting(key, format!("{text} is listed twice")));
        }
    }
    Ok(keys)
}
