//! Finds which of a person's passkeys can sign on a page, and which passkey has signed. The routes that take a person's
//! answer to an intent or a mission use this.
//!
//! A passkey works only at the origins that the constitution lists for its WebAuthn relying party. A person may also
//! have keys in files, which a browser cannot use.

use std::collections::BTreeSet;

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_client::approve::person::Person;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_types::Digest;
use redlatch_types::records::{AttestationClass, Constitution, EnrolledKey, KeySite, RootAllowance};
use serde_json::Value;

use crate::webauthn_json::signature_options;

/// Passkeys of one relying party. A browser signs for only one relying party at a time.
pub(super) struct UsablePasskeys<'a> {
    rp_id: &'a str,
    pub(super) keys: Vec<&'a EnrolledKey>,
}

/// The options with which the browser asks one of these passkeys to sign `challenge`.
pub(super) fn options(challenge: &Digest, passkeys: &UsablePasskeys<'_>) -> Value {
    signature_options(challenge, passkeys.rp_id, passkeys.keys.iter().map(|key| &*key.credential_id.0))
}

/// Selects from the person's `keys` the passkeys that work on a page of `origin`.
///
/// # Errors
/// [`Failure`] if there are none, with what to do instead.
pub(super) fn usable<'a>(
    person: &'a Person<'_>,
    keys: &[&'a EnrolledKey],
    origin: &str,
) -> Result<UsablePasskeys<'a>, Failure> {
    let name = person.name();
    let constitution = &person.in_force().constitution;
    if let Some(found) = of_origin(keys, constitution, origin) {
        return Ok(found);
    }
    // No key works here, so find the most helpful explanation. The person may have a passkey of this served console,
    // which decides only daily work unless the root allows more.
    let is_served_here = |key: &&EnrolledKey| {
        constitution.signs_on_served_pages(key) && relying_party(key, constitution, origin).is_some()
    };
    if !person.in_force().kernel.allows(RootAllowance::ServedPasskeys)
        && person.usable_keys().iter().any(is_served_here)
    {
        let text =
            format!("the root has not allowed a passkey of {origin} to decide more than landings, calls and missions");
        return Err(
            Failure::new(ExitCode::Refused, text).hint("decide this with redlatch console on your own computer")
        );
    }
    let passkeys = keys.iter().filter(|key| is_passkey(key));
    let relying_parties = passkeys.filter_map(|key| constitution.relying_party_of(key));
    let working_origins: BTreeSet<&str> =
        relying_parties.flat_map(|site| site.origins.iter().map(|it| it.as_str())).collect();
    let refused = |text: String| Failure::new(ExitCode::Refused, text);
    Err(match (keys.is_empty(), working_origins.is_empty()) {
        (true, _) => refused(format!("{name} has no key that may decide this")).hint(
            "create a passkey with redlatch console enrol, then enrol its record with redlatch propose key enrol",
        ),
        (false, true) => refused(format!("{name} has keys in files only, and a browser cannot use them"))
            .hint("use redlatch approve or redlatch decline, or create a passkey with redlatch console enrol"),
        (false, false) => refused(format!("the passkeys of {name} do not work at {origin}")).hint(format!(
            "they work at {}; or create one for this address with redlatch console enrol",
            Vec::from_iter(working_origins).join(", ")
        )),
    })
}

/// The key that has signed.
///
/// # Errors
/// [`Failure`] if the signing key is not among `keys`.
pub(super) fn signer<'a>(
    person: &Person<'_>,
    keys: &[&'a EnrolledKey],
    assertion: &SoftAssertion,
) -> Result<&'a EnrolledKey, Failure> {
    let mut keys = keys.iter().copied();
    let key = keys.find(|key| key.credential_id.0 == assertion.credential_id);
    key.ok_or_else(|| {
        let text = format!("this passkey is not one of {}", person.name());
        Failure::new(ExitCode::Refused, text).hint("choose a passkey that is enrolled for you")
    })
}

fn is_passkey(key: &EnrolledKey) -> bool {
    key.attestation_class != AttestationClass::Software
}

/// The first passkey that works at this origin, and all other working passkeys of its relying party. `None` if no
/// passkey works here.
fn of_origin<'a>(keys: &[&'a EnrolledKey], constitution: &'a Constitution, origin: &str) -> Option<UsablePasskeys<'a>> {
    let rp_id = keys.iter().find_map(|key| relying_party(key, constitution, origin))?;
    let is_of_party = |key: &&'a EnrolledKey| relying_party(key, constitution, origin) == Some(rp_id);
    Some(UsablePasskeys { rp_id, keys: keys.iter().copied().filter(is_of_party).collect() })
}

/// The key's relying party. `None` unless the key is a passkey that works at this origin.
pub(super) fn relying_party<'a>(key: &EnrolledKey, constitution: &'a Constitution, origin: &str) -> Option<&'a str> {
    let KeySite { rp_id, origins } = constitution.relying_party_of(key)?;
    let works_here = is_passkey(key) && origins.iter().any(|it| it.as_str() == origin);
    works_here.then(|| rp_id.as_str())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Bytes;
    use redlatch_types::records::{PasskeySite, Text};
    use serde_json::json;

    use super::*;

    const HERE: &str = "http://localhost:7480";

    fn text(text: &str) -> Text {
        Text::new(text).expect("a text")
    }

    /// A passkey with this id for a relying party.
    fn passkey(like: &EnrolledKey, id: u8, rp_id: &str) -> EnrolledKey {
        EnrolledKey {
            credential_id: Bytes(vec![id; 3]),
            attestation_class: AttestationClass::Platform,
            relying_party: Some(text(rp_id)),
            ..like.clone()
        }
    }

    #[test]
    fn offers_only_passkeys_that_work_at_the_address_of_the_page() {
        let rules = redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let mut constitution = rules.constitution;
        constitution.relying_parties = vec![
            PasskeySite { rp_id: text("ops.example"), origins: vec![text("https://ops.example")] },
            PasskeySite { rp_id: text("here"), origins: vec![text(HERE)] },
        ];
        let file = &rules.human_keys[0];
        let keys = [
            passkey(file, 1, "ops.example"),
            passkey(file, 0xfb, "here"),
            passkey(file, 3, "here"),
            EnrolledKey { attestation_class: AttestationClass::Software, ..passkey(file, 4, "here") },
        ];
        let keys: Vec<&EnrolledKey> = keys.iter().collect();
        let usable = of_origin(&keys, &constitution, HERE).expect("two passkeys");
        let options = options(&Digest([0xff; 32]), &usable);
        let expected = json!({
            "challenge": "_".repeat(42) + "8",
            "rpId": "here",
            "allowCredentials": [
                { "type": "public-key", "id": "-_v7" },
                { "type": "public-key", "id": "AwMD" },
            ],
            "userVerification": "required",
            "timeout": 120_000,
        });
        assert_eq!(options, expected);
        assert!(of_origin(&keys, &constitution, "http://localhost:1").is_none());
    }
}
