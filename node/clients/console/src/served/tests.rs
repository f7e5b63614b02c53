//! The served console as a browser meets it, with a passkey in software and without nodes.

use axum::body::{Body, to_bytes};
use axum::response::Response;
use axum::routing::post;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use futures::FutureExt;
use http::{HeaderMap, Request, StatusCode};
use redlatch_client::in_force::InForce;
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_terminal::serving::refusals::REFUSALS_MAX;
use redlatch_types::Digest;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{AttestationClass, EnrolledKey, PasskeySite, Text};
use serde_json::{Value, json};

use super::sessions::{LoginTicket, SESSION_SECONDS, SESSIONS_PER_PERSON_MAX, SessionStore, TICKET_SECONDS};
use super::*;
use crate::live::LiveView;
use crate::webauthn_json::base64url;

const SITE: &str = "ci.example";
const ORIGIN: &str = "https://ci.example";
/// The constitution lists this origin too.
const OTHER_ORIGIN: &str = "https://ci.example:8443";
const TOKEN: &str = "x-redlatch-token";

fn phone() -> SoftAuthenticator {
    SoftAuthenticator::ed_dsa([7; 32], vec![7], 0)
}

/// Rules in which the only key is that of [`phone`], for the person `approver`.
fn rules() -> InForce {
    let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
    rules.feature_level = TEAM_LEVEL;
    let origins = vec![Text::lossy(ORIGIN), Text::lossy(OTHER_ORIGIN)];
    rules.constitution.relying_parties = vec![PasskeySite { rp_id: Text::lossy(SITE), origins }];
    rules.human_keys = vec![EnrolledKey {
        attestation_class: AttestationClass::Hardware,
        relying_party: Some(Text::lossy(SITE)),
        ..phone().enrolled(redlatch_kit::id("approver"), 0).unwrap()
    }];
    rules
}

fn context(rules: InForce) -> Arc<ConsoleContext> {
    let view = LiveView { rules: Some(Arc::new(rules)), ..live::tests::running() };
    let context = Arc::into_inner(crate::tests::context(true, view)).unwrap();
    Arc::new(ConsoleContext { origin: ORIGIN.to_owned(), ..context })
}

async fn text(response: Response) -> String {
    String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().to_vec()).unwrap()
}

#[derive(Clone)]
struct Browser {
    console: Router,
    headers: HeaderMap,
}

impl Browser {
    /// The console has its real pages, and two changes that need no node.
    fn new(rules: InForce) -> Browser {
        let shared = context(rules);
        let routes = login::routes(Arc::clone(&shared), move |person, token| {
            let pages = own_routes(shared.for_person(LoggedInPerson::new(person.to_string(), PathBuf::new()), token));
            Ok(pages.route("/change", post(async || "done")).route("/refused", post(async || StatusCode::FORBIDDEN)))
        });
        let browser = Browser { console: public::protect(routes, ORIGIN.to_owned()), headers: HeaderMap::new() };
        browser.with("host", SITE).with("origin", ORIGIN)
    }

    /// An empty value removes the header.
    fn with(&self, name: &'static str, value: &str) -> Browser {
        let mut changed = self.clone();
        changed.headers.remove(name);
        if !value.is_empty() {
            changed.headers.insert(name, value.parse().unwrap());
        }
        changed
    }

    async fn send(&self, method: &str, path: &str, body: &str) -> Response {
        let mut request = Request::builder().method(method).uri(path).body(Body::from(body.to_owned())).unwrap();
        *request.headers_mut() = self.headers.clone();
        self.console.clone().oneshot(request).await.unwrap()
    }

    async fn status(&self, method: &str, path: &str) -> u16 {
        self.send(method, path, "").await.status().as_u16()
    }

    /// A login that the device has signed on a page of `origin`.
    async fn sign(&self, mut device: SoftAuthenticator, origin: &str) -> String {
        let question: Value = text(self.send("POST", "/login/question", "").await).await.parse().unwrap();
        assert_eq!(question["options"]["allowCredentials"], json!([]));
        let challenge = BASE64_URL_SAFE_NO_PAD.decode(question["options"]["challenge"].as_str().unwrap()).unwrap();
        let signed = device.assert(SITE, origin, &Digest(challenge.try_into().unwrap()));
        let assertion = json!({
            "rawId": base64url(&signed.credential_id),
            "authenticatorData": base64url(&signed.authenticator_data),
            "clientDataJSON": base64url(&signed.client_data_json),
            "signature": base64url(&signed.signature),
        });
        json!({ "ticket": question["ticket"], "assertion": assertion }).to_string()
    }

    async fn answer(&self, signed: &str) -> Response {
        self.send("POST", "/login/answer", signed).await
    }

    /// The browser with the cookie and the token of a new session.
    async fn logged_in(&self) -> Browser {
        let answer = self.answer(&self.sign(phone(), ORIGIN).await).await;
        let cookie = answer.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
        let browser = self.with("cookie", cookie);
        let page = text(browser.send("GET", "/", "").await).await;
        assert!(page.contains("you are <strong>approver") && page.contains("raise-red"), "{page}");
        let (_, token) = page.split_once(r#"redlatch-token" content=""#).unwrap();
        browser.with(TOKEN, &token[..64])
    }
}

#[tokio::test]
async fn shows_only_the_login_without_the_cookie_of_a_session() {
    let person = Browser::new(rules()).logged_in().await;
    let unprefixed = person.headers["cookie"].to_str().unwrap().replace("__Host-", "");
    for cookie in ["", "__Host-redlatch=", "__Host-redlatch=00", &unprefixed] {
        let stranger = person.with("cookie", cookie);
        for path in ["/", "/strip", "/intents/ab", "/git/lines", "/receipts/1", "/metrics", "/start"] {
            let answer = stranger.send("GET", path, "").await;
            assert_eq!(answer.status(), 401, "{path}");
            let page = text(answer).await;
            assert!(page.contains("Log in") && !page.contains("approver"), "{page}");
        }
        assert_eq!(stranger.status("POST", "/red").await, 401);
    }
    assert_eq!(person.status("GET", "/metrics").await, 404);
}

#[tokio::test]
async fn each_login_sets_a_new_cookie_that_scripts_and_other_hosts_cannot_use() {
    let person = Browser::new(rules()).logged_in().await;
    let answer = person.answer(&person.sign(phone(), ORIGIN).await).await;
    let (cookie, attributes) = answer.headers()["set-cookie"].to_str().unwrap().split_once("; ").unwrap();
    assert!(cookie.starts_with("__Host-") && person.headers["cookie"] != cookie, "{cookie}");
    assert_eq!(attributes, "Secure; HttpOnly; SameSite=Lax; Path=/; Max-Age=43200");
    for name in ["strict-transport-security", "content-security-policy", "cache-control"] {
        assert!(answer.headers().contains_key(name), "{name}");
    }
}

#[tokio::test]
async fn a_login_counts_once_and_only_with_the_enrolled_key_at_this_origin() {
    let browser = Browser::new(rules());
    let same_id = SoftAuthenticator::ed_dsa([8; 32], vec![7], 0);
    for (device, origin) in [(same_id, ORIGIN), (phone(), OTHER_ORIGIN), (phone(), "https://a.ci.example")] {
        assert_eq!(browser.answer(&browser.sign(device, origin).await).await.status(), 403, "{origin}");
    }
    let signed = browser.sign(phone(), ORIGIN).await;
    assert_eq!(browser.with("origin", OTHER_ORIGIN).answer(&signed).await.status(), 403);
    assert_eq!(Browser::new(rules()).answer(&signed).await.status(), 403, "a restarted console");
    assert_eq!(browser.answer(&signed).await.status(), 200);
    assert_eq!(browser.answer(&signed).await.status(), 403);
}

#[tokio::test]
async fn refuses_a_forged_change_although_it_has_the_cookie() {
    let person = Browser::new(rules()).logged_in().await;
    let other_session = person.logged_in().await;
    for (name, value) in [
        ("host", "other.example"),
        ("origin", ""),
        ("origin", "null"),
        ("origin", "http://ci.example"),
        ("origin", OTHER_ORIGIN),
        (TOKEN, ""),
        (TOKEN, other_session.headers[TOKEN].to_str().unwrap()),
    ] {
        for path in ["/change", "/logout"] {
            assert_eq!(person.with(name, value).status("POST", path).await, 403, "{path} {name} {value}");
        }
    }
    assert_eq!(person.status("GET", "/logout").await, 404);
    assert_eq!(person.status("GET", "/red").await, 405);
    assert_eq!(person.status("POST", "/change").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_approves_nothing_without_a_new_signature() {
    let person = Browser::new(rules()).logged_in().await;
    let click = json!({ "answer": "approve", "summary": "" }).to_string();
    for path in [format!("/intents/{}/answer", "ab".repeat(32)), "/missions/m1/answer".to_owned()] {
        let answer = text(person.send("POST", &path, &click).await).await;
        assert!(answer.contains("nothing was recorded"), "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_reads_only_the_repositories_in_its_scopes() {
    let mut rules = rules();
    for subject in &mut rules.subjects {
        subject.scopes = vec![redlatch_kit::id("web")];
    }
    let person = Browser::new(rules).logged_in().await;
    for (path, expected) in [
        ("/git/log?format=sha1&repository=web", "where the repository web is"),
        ("/git/log?format=sha1&repository=pay", "outside your scopes"),
        ("/live/drift?ref=main&repository=pay", "outside your scopes"),
    ] {
        let answer = text(person.send("GET", path, "").await).await;
        assert!(answer.contains(expected), "{path}: {answer}");
    }
}

#[tokio::test]
async fn limits_refused_logins_and_keeps_no_person_out() {
    let browser = Browser::new(rules());
    for _ in 0..REFUSALS_MAX {
        assert_eq!(browser.answer("{}").await.status(), 403);
    }
    let limited = browser.answer("{}").await;
    assert_eq!(limited.status(), 429);
    assert_eq!(limited.headers()["retry-after"], "60");
    assert_eq!(browser.answer(&" ".repeat(65 << 10)).await.status(), 413);
    let started = world::Monotonic::now();
    let person = browser.logged_in().await;
    assert!(started.elapsed() >= public::THROTTLE_DELAY);
    assert_eq!(person.status("POST", "/change").now_or_never(), Some(200), "a session never waits");
    assert_eq!(person.status("POST", "/refused").await, 403);
}

#[tokio::test]
async fn a_logout_ends_its_session_on_the_server() {
    let person = Browser::new(rules()).logged_in().await;
    let other_session = person.logged_in().await;
    let answer = person.send("POST", "/logout", "").await;
    assert!(answer.headers()["set-cookie"].to_str().unwrap().ends_with("Max-Age=0"));
    assert_eq!(person.status("GET", "/").await, 401);
    assert_eq!(person.status("POST", "/change").await, 401);
    assert_eq!(other_session.status("GET", "/").await, 200);
}

#[tokio::test]
async fn refuses_a_login_below_its_feature_level_or_without_the_client_key() {
    let early = Browser::new(InForce { feature_level: TEAM_LEVEL - 1, ..rules() });
    assert!(text(early.send("POST", "/login/question", "").await).await.contains("upgrade check"));
    let folder = tempfile::tempdir().unwrap();
    let keyless = Browser { console: behind_login(&context(rules()), folder.path().to_owned()), ..early };
    let answer = text(keyless.answer(&keyless.sign(phone(), ORIGIN).await).await).await;
    assert!(answer.contains("no enrolled client key of approver"), "{answer}");
}

#[test]
fn a_ticket_expires_and_cannot_be_dated_anew() {
    let mut sessions = SessionStore::new(ORIGIN.to_owned());
    let mut ticket = LoginTicket::new(0);
    let signed = phone().assert(SITE, ORIGIN, &sessions.challenge(&ticket));
    for (issued_at, now, counts) in [(0, TICKET_SECONDS, false), (1, 1, false), (0, TICKET_SECONDS - 1, true)] {
        ticket.issued_at = issued_at;
        assert_eq!(sessions.check_login(&rules(), &ticket, &signed.as_assertion(), now).is_ok(), counts, "{now}");
    }
}

#[test]
fn a_session_ends_with_its_passkey_person_origin_or_time() {
    let rules = rules();
    let mut sessions = SessionStore::new(ORIGIN.to_owned());
    let open = |_| sessions.open(&rules.human_keys[0], String::new(), Router::new(), 0);
    let cookies = Vec::from_iter((0..=SESSIONS_PER_PERSON_MAX).map(open));
    assert!(sessions.find(&rules, &cookies[0], 0).is_none(), "the oldest of too many");
    let changes: [fn(&mut InForce); 3] = [
        |rules| rules.human_keys[0].revoked_at = Some(1),
        |rules| rules.subjects.iter_mut().for_each(|it| it.revoked_at = Some(1)),
        |rules| rules.constitution.relying_parties[0].origins.retain(|it| it.as_str() != ORIGIN),
    ];
    for change in changes {
        let mut changed = rules.clone();
        change(&mut changed);
        assert!(sessions.find(&changed, &cookies[1], 0).is_none());
    }
    assert!(sessions.find(&rules, &cookies[1], SESSION_SECONDS - 1).is_some());
    assert!(sessions.find(&rules, &cookies[1], SESSION_SECONDS).is_none());
}

#[test]
fn the_origin_is_a_name_with_tls() {
    assert_eq!(secure_origin(OTHER_ORIGIN).as_deref(), Ok(OTHER_ORIGIN));
    for wrong in ["http://ci.example", "http://localhost:7480", "https://192.0.2.1", "https://ci.example:443"] {
        assert!(secure_origin(wrong).is_err(), "{wrong}");
    }
}
