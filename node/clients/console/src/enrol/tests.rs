//! Enrols software authenticators through the page's requests, without a browser.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use axum::body::{Body, to_bytes};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::{Request, StatusCode};
use redlatch_base::file;
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_types::records::{AttestationClass, EnrolledKey};
use redlatch_types::{Canonical, Digest};
use serde_json::json;
use tempfile::TempDir;
use tower::ServiceExt;

use super::*;

const ORIGIN: &str = "http://localhost:7480";

/// The page of one person, and the folder for the records.
struct Page {
    folder: TempDir,
    enrolment: Arc<EnrolContext>,
}

impl Page {
    fn new() -> Page {
        let folder = tempfile::tempdir().expect("a folder");
        let enrolment = enrolment(folder.path());
        Page { folder, enrolment }
    }

    async fn post(&self, path: &str, body: &Value) -> (StatusCode, Value) {
        let request = Request::post(path).body(Body::from(body.to_string()));
        let routes = routes(Arc::clone(&self.enrolment));
        let answer = routes.oneshot(request.expect("a request")).await;
        let answer = answer.expect("an answer");
        let status = answer.status();
        let bytes = to_bytes(answer.into_body(), usize::MAX).await;
        let body = serde_json::from_slice(&bytes.expect("a body"));
        (status, body.expect("JSON"))
    }

    /// Posts a valid request.
    async fn accepted(&self, path: &str, body: &Value) -> Value {
        let (status, answer) = self.post(path, body).await;
        assert_eq!(status, StatusCode::OK, "{answer}");
        answer
    }

    /// Creates a passkey. Returns the options for the trial signature.
    async fn register(&self, device: &str, authenticator: &SoftAuthenticator) -> Value {
        let options = self.accepted("/enrol/start", &json!({ "device": device })).await;
        let made = authenticator.register("localhost", ORIGIN, &challenge(&options));
        let made = made.expect("a valid key");
        let passkey = json!({
            "clientDataJSON": encoded(&made.client_data_json),
            "authenticatorData": encoded(&made.authenticator_data),
        });
        self.accepted("/enrol/registered", &passkey).await
    }

    async fn enrol(&self, device: &str, authenticator: &mut SoftAuthenticator) -> Value {
        let options = self.register(device, authenticator).await;
        let trial = trial(authenticator, &challenge(&options));
        self.accepted("/enrol/signed", &trial).await
    }

    fn record(&self, name: &str) -> EnrolledKey {
        let bytes = file::read_file(&self.folder.path().join(name)).expect("a record");
        EnrolledKey::from_canonical(&bytes).expect("a key")
    }

    fn files(&self) -> usize {
        let entries = std::fs::read_dir(self.folder.path());
        entries.expect("a folder").count()
    }
}

fn enrolment(folder: &Path) -> Arc<EnrolContext> {
    let person: SubjectId = "anna".parse().expect("a name");
    let folder = PasskeyFolder::open(folder, &person).expect("a folder");
    let session = PasskeyEnrolment::new(person, "localhost".into(), ORIGIN.into(), folder);
    Arc::new(EnrolContext { token: None, session: Mutex::new(session), finished: Notify::new() })
}

fn authenticator(id: u8) -> SoftAuthenticator {
    SoftAuthenticator::ed_dsa([id; 32], vec![id; 16], 0)
}

fn encoded(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn challenge(options: &Value) -> Digest {
    let text = options["challenge"].as_str().expect("a challenge");
    let bytes = URL_SAFE_NO_PAD.decode(text).expect("base64url");
    Digest(bytes.try_into().expect("32 bytes"))
}

fn trial(authenticator: &mut SoftAuthenticator, challenge: &Digest) -> Value {
    let signed = authenticator.assert("localhost", ORIGIN, challenge);
    json!({
        "rawId": encoded(&signed.credential_id),
        "clientDataJSON": encoded(&signed.client_data_json),
        "authenticatorData": encoded(&signed.authenticator_data),
        "signature": encoded(&signed.signature),
    })
}

#[tokio::test]
async fn writes_a_public_record_for_each_of_two_devices() {
    let page = Page::new();
    let first = page.enrol("Anna's phone", &mut authenticator(1)).await;
    assert_eq!(first["done"], false);
    let key = page.record("anna-anna-s-phone.key");
    assert_eq!(key.subject_id.as_str(), "anna");
    assert_eq!(key.platform.as_str(), "Anna's phone");
    assert_eq!(key.credential_id.0, [1; 16]);
    assert_eq!(key.attestation_class, AttestationClass::Hardware);
    assert_eq!(key.app_host_identity.as_str(), ORIGIN);
    assert_eq!(key.counter, 1);
    let relying_party = key.relying_party.expect("a relying party");
    assert_eq!(relying_party.as_str(), "localhost");

    let second = page.enrol("Anna's phone", &mut authenticator(2)).await;
    assert_eq!(second["done"], true);
    assert_eq!(second["passkeys"], json!(["Anna's phone", "Anna's phone"]));
    let path = page.folder.path().join("anna-anna-s-phone-2.key");
    let mode = std::fs::metadata(path).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o644);
    assert_eq!(report(&page.enrolment.session(), Format::Json), Ok(0));
}

#[tokio::test]
async fn writes_nothing_without_a_valid_trial_signature() {
    let page = Page::new();
    let mut phone = authenticator(1);
    let options = page.register("phone", &phone).await;
    let other_challenge = trial(&mut phone, &Digest::ZERO);
    let (status, answer) = page.post("/enrol/signed", &other_challenge).await;
    assert_eq!(status, StatusCode::FORBIDDEN, "{answer}");
    // The failure has ended the attempt, so the right signature comes too late.
    let late = trial(&mut phone, &challenge(&options));
    let (status, _) = page.post("/enrol/signed", &late).await;
    assert_eq!(status, StatusCode::FORBIDDEN);

    let options = page.register("phone", &phone).await;
    let other_key = trial(&mut authenticator(2), &challenge(&options));
    let (status, _) = page.post("/enrol/signed", &other_key).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert_eq!(page.files(), 0);
    assert!(report(&page.enrolment.session(), Format::Json).is_err());
}

#[tokio::test]
async fn excludes_devices_that_have_a_passkey_of_this_person() {
    let page = Page::new();
    page.enrol("phone", &mut authenticator(1)).await;
    std::fs::write(page.folder.path().join("signing.key"), "no record").expect("written");
    let later = Page { enrolment: enrolment(page.folder.path()), folder: page.folder };
    let device = json!({ "device": "laptop" });
    let options = later.accepted("/enrol/start", &device).await;
    let expected = json!([{ "type": "public-key", "id": encoded(&[1; 16]) }]);
    assert_eq!(options["excludeCredentials"], expected);
    assert_eq!(options["authenticatorSelection"]["userVerification"], "required");
}

#[tokio::test]
async fn a_device_needs_a_name() {
    let page = Page::new();
    for device in ["", "  ", "a\u{7}b"] {
        let body = json!({ "device": device });
        let (status, answer) = page.post("/enrol/start", &body).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{answer}");
    }
}
