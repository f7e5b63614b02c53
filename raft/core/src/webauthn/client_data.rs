//! Checks clientDataJSON (WebAuthn §5.8.1), in which the browser states what it was asked, and on which page.
//! Assertions and registrations both use this check.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use redlatch_types::Digest;

use super::AssertionRefused;
use super::json::{self, JsonFault, Value};

/// `type` of an assertion.
pub(super) const ASSERTION: &str = "webauthn.get";
/// `type` of a registration.
pub(super) const REGISTRATION: &str = "webauthn.create";

/// Checks the rules of §7.2 steps 9 to 13 for an assertion. The rules for a registration (§7.1 steps 7 to 11) differ
/// only in `type`. Other members are ignored if they are well formed, as the specification asks.
pub(super) fn check(
    bytes: &[u8],
    expected_type: &str,
    challenge: &Digest,
    origins: &[&str],
) -> Result<(), AssertionRefused> {
    let mut members = json::object(bytes).map_err(|fault| match fault {
        JsonFault::Malformed => AssertionRefused::ClientDataMalformed,
        JsonFault::DuplicateName => AssertionRefused::DuplicateName,
    })?;
    let mut take_text = |name: &str| match members.remove(name) {
        Some(Value::Text(text)) => Ok(text),
        _ => Err(AssertionRefused::ClientDataMalformed),
    };
    let kind = take_text("type")?;
    let signed_challenge = take_text("challenge")?;
    let origin = take_text("origin")?;
    if kind != expected_type {
        return Err(AssertionRefused::WrongType);
    }
    // The decoder refuses padding, the other alphabet, and unused bits that are set in the last
    // character.
    let signed_challenge = URL_SAFE_NO_PAD.decode(signed_challenge).ok();
    let signed_challenge = signed_challenge.and_then(|bytes| bytes.try_into().ok());
    if Digest(signed_challenge.ok_or(AssertionRefused::ChallengeMalformed)?) != *challenge {
        return Err(AssertionRefused::WrongChallenge);
    }
    if !origins.contains(&origin.as_str()) {
        return Err(AssertionRefused::WrongOrigin);
    }
    match members.get("crossOrigin") {
        None | Some(Value::Bool(false)) => {}
        Some(Value::Bool(true)) => return Err(AssertionRefused::CrossOrigin),
        Some(_) => return Err(AssertionRefused::ClientDataMalformed),
    }
    if members.contains_key("topOrigin") {
        return Err(AssertionRefused::TopOrigin);
    }
    Ok(())
}
