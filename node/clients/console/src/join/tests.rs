//! A software authenticator uses an invitation through the page's requests.

use axum::body::{Body, to_bytes};
use http::{Request, StatusCode};
use redlatch_admin::invite::{Invite, invite};
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_types::Digest;
use tower::ServiceExt;

use super::*;
use crate::webauthn_json::{Base64Url, base64url};

const HOST: &str = "ci.example.com";
const ORIGIN: &str = "https://ci.example.com:8443";

async fn send(routes: &Router, secret: &str, step: &str, content: Value) -> (StatusCode, Value) {
    let body = Body::from(json!({ "secret": secret, "content": content }).to_string());
    let answer = routes.clone().oneshot(Request::post(format!("/join/{step}")).body(body).unwrap()).await.unwrap();
    (answer.status(), serde_json::from_slice(&to_bytes(answer.into_body(), usize::MAX).await.unwrap()).unwrap())
}

fn challenge(options: &Value) -> Digest {
    let Base64Url(bytes) = serde_json::from_value(options["challenge"].clone()).unwrap();
    Digest(bytes.try_into().unwrap())
}

/// Creates a passkey, and signs with it on a page of `origin`.
async fn enrol(routes: &Router, secret: &str, device: &mut SoftAuthenticator, origin: &str) -> (StatusCode, Value) {
    let (_, options) = send(routes, secret, "start", json!("phone")).await;
    assert_eq!(options["authenticatorSelection"]["residentKey"], "required");
    let made = device.register(HOST, ORIGIN, &challenge(&options)).unwrap();
    let passkey = json!({
        "clientDataJSON": base64url(&made.client_data_json),
        "authenticatorData": base64url(&made.authenticator_data),
    });
    let (_, options) = send(routes, secret, "registered", passkey).await;
    let signed = device.assert(HOST, origin, &challenge(&options));
    let trial = json!({
        "rawId": base64url(&signed.credential_id),
        "clientDataJSON": base64url(&signed.client_data_json),
        "authenticatorData": base64url(&signed.authenticator_data),
        "signature": base64url(&signed.signature),
    });
    send(routes, secret, "signed", trial).await
}

#[tokio::test]
async fn only_a_working_passkey_uses_the_link_and_only_its_owner_gets_the_code() {
    let folder = tempfile::tempdir().unwrap();
    let store = Invitations::of_console(folder.path());
    store.set_origin(ORIGIN).unwrap();
    let link = invite(&Invite::new(InvitedRole::Person, "dora", folder.path())).unwrap().answer.link;
    let (_, secret) = link.split_once('#').unwrap();
    let routes = super::routes(store.clone(), ORIGIN);
    let mut device = SoftAuthenticator::ed_dsa([1; 32], vec![1; 16], 0);
    assert_eq!(send(&routes, "", "start", json!("phone")).await.0, StatusCode::FORBIDDEN);
    assert_eq!(send(&routes, secret, "host", json!({})).await.0, StatusCode::BAD_REQUEST);
    assert_eq!(enrol(&routes, secret, &mut device, "https://other.example.com").await.0, StatusCode::FORBIDDEN);

    let code = device.enrolled("dora".parse().unwrap(), 0).unwrap().fingerprint();
    assert_eq!(enrol(&routes, secret, &mut device, ORIGIN).await.1["code"], code);

    let restarted = super::routes(store, ORIGIN);
    assert_eq!(send(&restarted, secret, "start", json!("phone")).await.1["error"], "this link is already used");
    let (_, state) = send(&restarted, secret, "state", Value::Null).await;
    assert!(state["stage"]["state"] == "waiting" && !state.to_string().contains(&code), "{state}");
}
