//! The JSON with which the console has a browser create a passkey, or sign with one.
//!
//! The console sends options for the browser's WebAuthn call, and the script `ceremony.js` sends back the browser's
//! answer. Both sides encode bytes as base64url text.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_types::Digest;
use serde::Deserialize;
use serde_json::{Value, json};

/// How long the browser waits for the person, in milliseconds.
const TOUCH_TIMEOUT_MS: u64 = 120_000;

/// Bytes that a page sends.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Base64Url(pub(super) Vec<u8>);

impl TryFrom<String> for Base64Url {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Base64Url, base64::DecodeError> {
        BASE64_URL_SAFE_NO_PAD.decode(text).map(Base64Url)
    }
}

/// What the browser returns for a signature.
#[derive(Deserialize)]
pub(super) struct SignedByBrowser {
    #[serde(rename = "rawId")]
    credential_id: Base64Url,
    #[serde(rename = "authenticatorData")]
    authenticator_data: Base64Url,
    #[serde(rename = "clientDataJSON")]
    client_data_json: Base64Url,
    signature: Base64Url,
}

impl From<SignedByBrowser> for SoftAssertion {
    fn from(signed: SignedByBrowser) -> SoftAssertion {
        SoftAssertion {
            credential_id: signed.credential_id.0,
            authenticator_data: signed.authenticator_data.0,
            client_data_json: signed.client_data_json.0,
            signature: signed.signature.0,
        }
    }
}

pub(super) fn base64url(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// The JSON object that identifies one passkey in the options for the browser.
pub(super) fn descriptor(credential_id: &[u8]) -> Value {
    json!({ "type": "public-key", "id": base64url(credential_id) })
}

/// The options for `navigator.credentials.get`: sign this challenge with one of these passkeys.
pub(super) fn signature_options<'a>(
    challenge: &Digest,
    rp_id: &str,
    credential_ids: impl Iterator<Item = &'a [u8]>,
) -> Value {
    json!({
        "challenge": base64url(&challenge.0),
        "rpId": rp_id,
        "allowCredentials": credential_ids.map(descriptor).collect::<Vec<Value>>(),
        "userVerification": "required",
        "timeout": TOUCH_TIMEOUT_MS,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_signature_of_a_browser() {
        let mut sent = json!({
            "id": "-_v7",
            "rawId": "-_v7",
            "clientDataJSON": "e30",
            "authenticatorData": "AA",
            "signature": "AwMD",
        });
        let signed: SignedByBrowser = serde_json::from_value(sent.clone()).expect("valid");
        let assertion = SoftAssertion::from(signed);
        assert_eq!(assertion.credential_id, [0xfb; 3]);
        assert_eq!(assertion.client_data_json, b"{}");
        sent["signature"] = "AA==".into();
        assert!(serde_json::from_value::<SignedByBrowser>(sent).is_err());
    }
}
