//! Lists the WebAuthn assertions (*answers*) that redlatch refuses and the third-party relying party accepts, each with
//! its reason. In the reasons, "they" is the third party. `webauthn.rs` fails on any difference that is not listed.
//!
//! There are two differences in the other direction. Apart from them, redlatch refuses everything
//! that the third party refuses.
//!
//! - EdDSA credentials. The third party reads their keys and refuses all their signatures, because
//!   its curve library has no Ed25519. redlatch verifies them with its one Ed25519 function.
//!   `proto/types/tests/signatures.rs` compares that function with others.
//! - Extensions ([`announces_extensions`]). redlatch ignores them, and the third party refuses those
//!   that it cannot read.

use serde_json::Value;
use url::Url;

use crate::altered::{ATTESTED, EXTENSIONS, FLAGS_AT};
use crate::parties::{Given, ORIGIN};

/// One known kind of answer that only redlatch refuses.
pub(crate) struct Explained {
    /// The code of redlatch's refusal.
    pub(crate) code: &'static str,
    /// Whether the answer has the property that the reason names. Any other answer with this code
    /// is an unexplained difference.
    pub(crate) shows: fn(&Given) -> bool,
    /// Why redlatch refuses it.
    pub(crate) reason: &'static str,
}

pub(crate) const EXPLAINED: &[Explained] = &[
    Explained {
        code: "wrong_origin",
        shows: |given| {
            let stated = member(given, "origin");
            let stated = stated.as_str().and_then(|text| Url::parse(text).ok());
            stated.is_some_and(|it| it.origin() == Url::parse(ORIGIN).expect("a URL").origin())
        },
        reason: "They compare parsed URLs. Browsers write an origin in one way, so another form is not from a browser.",
    },
    Explained {
        code: "challenge_malformed",
        shows: |given| {
            let stated = member(given, "challenge");
            stated.as_str().is_some_and(|text| text.ends_with('='))
        },
        reason: "They accept padding. A browser writes none (WebAuthn §5.8.1), and a challenge has only one encoding.",
    },
    Explained {
        code: "cross_origin",
        shows: |given| member(given, "crossOrigin") == Value::Bool(true),
        reason: "They check it only at the enrolment. A page with a frame of the approval page must not get approvals.",
    },
    Explained {
        code: "top_origin",
        shows: |given| !member(given, "topOrigin").is_null(),
        reason: "They do not know this newer member. It means that a frame made the request.",
    },
    Explained {
        code: "client_data_malformed",
        shows: |given| !member(given, "crossOrigin").is_boolean(),
        reason: "They read null as absent. The member must be a boolean.",
    },
    Explained {
        code: "duplicate_name",
        shows: |given| String::from_utf8_lossy(&given.client).matches("\"extra\"").count() > 1,
        reason: "They accept a repeated unknown member and use the last one. Another reader could use the first one.",
    },
    Explained {
        code: "attested_credential",
        shows: |given| flags(given) & ATTESTED != 0,
        reason: "They read a new credential and ignore it. An assertion never has one.",
    },
];

/// Whether the answer says that extensions follow. No rule of redlatch reads them.
pub(crate) fn announces_extensions(given: &Given) -> bool {
    flags(given) & EXTENSIONS != 0
}

fn flags(given: &Given) -> u8 {
    given.data.get(FLAGS_AT).copied().unwrap_or_default()
}

fn member(given: &Given, name: &str) -> Value {
    let client: Value = serde_json::from_slice(&given.client).unwrap_or_default();
    client[name].clone()
}
