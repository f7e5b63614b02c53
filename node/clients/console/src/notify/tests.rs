//! Tests notifications with a receiver on this machine.

use std::collections::BTreeSet;

use redlatch_client::answer::OrganismStatus;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::super::live::tests::waiting;
use super::super::pages::missions::tests::judged_by_alice;
use super::*;

/// The example of the Standard Webhooks specification.
const SECRET: &[u8] = b"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";
const ORIGIN: &str = "http://localhost:7480";

fn key() -> Zeroizing<Vec<u8>> {
    parse_secret(SECRET).expect("a secret")
}

/// A message as the receiver got it: its head in lower case, and its body.
type Received = (String, String);

/// Starts a receiver that gives these answers, one for each connection. Returns its URL and what it receives.
async fn receiver(answers: &'static [&'static str]) -> (String, mpsc::UnboundedReceiver<Received>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let (sender, received) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        for status in answers {
            let (mut stream, _) = listener.accept().await.expect("a caller");
            let mut request = Vec::new();
            let message = loop {
                if let Some(message) = whole(&request) {
                    break message;
                }
                let read = stream.read_buf(&mut request).await.expect("a request");
                assert_ne!(read, 0, "the request is cut off");
            };
            let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.expect("sent");
            sender.send(message).expect("the test waits");
        }
    });
    (format!("http://127.0.0.1:{port}/hook"), received)
}

/// The message, once the request is complete.
fn whole(request: &[u8]) -> Option<Received> {
    let text = std::str::from_utf8(request).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    let head = head.to_lowercase();
    let length: usize = header(&head, "content-length").parse().ok()?;
    (body.len() == length).then(|| (head, body.to_owned()))
}

fn header(head: &str, name: &str) -> String {
    let mut lines = head.lines().filter_map(|it| it.split_once(": "));
    let found = lines.find(|(found, _)| *found == name);
    found.map_or_else(String::new, |(_, value)| value.to_owned())
}

/// A view with these live intents and stops.
fn view(intents: Vec<v1::LiveIntent>, stops: &[&str]) -> LiveView {
    let status = OrganismStatus {
        organism: "0a1b".to_owned(),
        stops: stops.iter().map(|it| (*it).to_owned()).collect(),
        ..OrganismStatus::default()
    };
    LiveView { status, intents, ..LiveView::default() }
}

fn ids(queue: &mut MessageQueue, shown: &LiveView) -> BTreeSet<String> {
    let now = Monotonic::now();
    assert!(!add_events(queue, shown, ORIGIN, now));
    std::iter::from_fn(|| queue.take_due(now)).map(|it| it.id).collect()
}

#[test]
fn signs_like_the_example_of_the_specification() {
    let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
    let signature = sign(&key(), id, "1614265330", br#"{"test": 2432232314}"#);
    assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

#[test]
fn accepts_only_a_secret_of_sufficient_length() {
    for bad in ["", "whsec_", "whsec_c2hvcnQ=", "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"] {
        assert!(parse_secret(bad.as_bytes()).is_none(), "{bad}");
    }
}

#[test]
fn announces_what_waits_for_persons_and_every_latch_once() {
    let mut queue = MessageQueue::default();
    let decided = v1::LiveIntent { stage: "committed".to_owned(), ..waiting() };
    let of_quorum = v1::LiveIntent { variant: "AGENT_QUORUM".to_owned(), ..waiting() };
    let quiet = view(vec![decided, of_quorum], &["issuance is frozen everywhere"]);
    assert!(ids(&mut queue, &quiet).is_empty());
    // A stop needs no intent that waits.
    let stopped = view(Vec::new(), &["latch 3 (pending): everything"]);
    assert_eq!(ids(&mut queue, &stopped), BTreeSet::from(["red-0a1b-3".to_owned()]));
    let later = view(vec![waiting()], &["freeze 5 by latch 3: everything"]);
    let approval = format!("approval-{}", "ab".repeat(32));
    assert_eq!(ids(&mut queue, &later), BTreeSet::from([approval]));
    assert!(ids(&mut queue, &later).is_empty());
}

#[test]
fn announces_new_counts_of_the_gardener_once_and_an_unknown_one_as_null() {
    let (mut queue, mut shown, mut garden) =
        (MessageQueue::default(), view(Vec::new(), &[]), RepositoryGarden::default());
    for (stale_notes, messages) in [(None, 0), (Some(0), 0), (Some(2), 1), (Some(2), 0), (Some(3), 1)] {
        garden.counts.stale_notes = stale_notes;
        garden.commit.push('a');
        Arc::make_mut(&mut shown.work).gardens = vec![garden.clone()];
        assert_eq!(ids(&mut queue, &shown).len(), messages, "{stale_notes:?}");
    }
    let body = String::from_utf8(stale_counts_body(&garden, ORIGIN)).expect("text");
    for part in ["repository.stale", r#""stale_notes":3"#, r#""block_drift":null"#, "block drift: not known"] {
        assert!(body.contains(part), "no {part:?} in {body}");
    }
}

#[test]
fn announces_each_question_of_a_mission_once() {
    let mut queue = MessageQueue::default();
    let mut shown = view(Vec::new(), &[]);
    let mut mission = judged_by_alice();
    shown.missions = Some(vec![mission.clone()]);
    let id = "mission-0a1b-m7.12".to_owned();
    assert_eq!(ids(&mut queue, &shown), BTreeSet::from([id]));
    assert!(ids(&mut queue, &shown).is_empty());
    mission.summary.head = 13;
    mission.persons.clear();
    shown.missions = Some(vec![mission]);
    assert!(ids(&mut queue, &shown).is_empty(), "the persons are unknown");
    let body = mission_body("m7", &judged_by_alice(), ORIGIN);
    let body: Value = serde_json::from_slice(&body).expect("JSON");
    assert_eq!(body["type"], "mission.waiting");
    assert_eq!(body["data"]["stall"], "deadline");
    assert_eq!(body["data"]["link"], format!("{ORIGIN}/missions/m7"));
}

#[test]
fn a_message_addresses_the_persons_who_can_approve() {
    let persons = vec!["anna".to_owned(), "ben".to_owned()];
    let intent = v1::LiveIntent { awaited: Some(v1::Awaited { persons }), ..waiting() };
    let body: Value = serde_json::from_slice(&approval_body("ab", &intent, ORIGIN)).expect("JSON");
    assert_eq!(body["data"]["persons"], serde_json::json!(["anna", "ben"]));
    assert!(body["text"].to_string().contains("redlatch: for anna, ben: agent waits"), "{body}");
}

#[test]
fn the_text_for_a_chat_has_no_link_or_mention_of_an_agent() {
    let intent = v1::LiveIntent {
        proposer: "robin".to_owned(),
        action: "land".to_owned(),
        resource: "demo refs/heads/<!channel>&\u{202e}".to_owned(),
        ..waiting()
    };
    let body: Value = serde_json::from_slice(&approval_body("ab", &intent, ORIGIN)).expect("JSON");
    assert_eq!(
        body["text"],
        "redlatch: for alice: robin waits for approval of land on demo refs/heads/&lt;!channel&gt;&amp;\\u{202e}: \
         http://localhost:7480/intents/ab"
    );
}

#[tokio::test]
async fn sends_a_signed_message_until_the_receiver_accepts_it() {
    let answers = &["500 Internal Server Error", "302 Found", "204 No Content"];
    let (url, mut received) = receiver(answers).await;
    let webhook = Webhook { service: HttpService::local(&url).expect("on this machine"), key: key() };
    let (mut queue, mut now) = (MessageQueue::default(), Monotonic::now());
    add_events(&mut queue, &view(vec![waiting()], &[]), ORIGIN, now);
    let mut bodies = BTreeSet::new();
    let routine = Routines::default().add(crate::routines::on_demand("webhook", "notify persons"), "");
    for answer in answers {
        let message = queue.take_due(now).expect("it was not accepted yet");
        deliver(&webhook, message, &mut queue, &routine).await;
        assert_eq!(routine.is_failing(), !answer.starts_with("204"), "{answer}");
        let (head, body) = received.recv().await.expect("a message");
        assert!(head.starts_with("post /hook http/1.1\r\n"), "{head}");
        let id = header(&head, "webhook-id");
        let timestamp = header(&head, "webhook-timestamp");
        let signature = sign(&key(), &id, &timestamp, body.as_bytes());
        let sent = header(&head, "webhook-signature");
        assert_eq!(sent, signature.to_lowercase());
        bodies.insert(body);
        now = now.plus(Duration::from_secs(60));
    }
    assert_eq!(queue.pause(now), None, "accepted messages are not repeated");
    assert_eq!(bodies.len(), 1, "each attempt has the same body");
    let body: Value = serde_json::from_str(bodies.first().expect("one")).expect("JSON");
    assert_eq!(body["type"], "approval.waiting");
    let link = format!("{ORIGIN}/intents/{}", "ab".repeat(32));
    assert_eq!(body["data"]["link"], link);
}

#[test]
fn tells_once_of_a_grant_that_runs_out() {
    let grant = redlatch_kit::journal::development_genesis().grants.remove(0);
    let shown = LiveView { grants_running_out: vec![(grant.clone(), grant.budget - 3)], ..LiveView::default() };
    let (mut queue, now) = (MessageQueue::default(), Monotonic::now());
    for _ in 0..2 {
        add_events(&mut queue, &shown, ORIGIN, now);
    }
    let message = queue.take_due(now).expect("a message");
    let body: Value = serde_json::from_slice(&message.body).expect("JSON");
    assert_eq!([&body["type"], &body["data"]["left"]], ["grant.running_out", "3"]);
    assert!(queue.take_due(now).is_none());
}

#[test]
fn tells_once_of_a_drift_and_not_of_what_is_unknown() {
    let drift = |kind: &str| redlatch_client::answer::RepositoryDrift {
        repository: "demo".to_owned(),
        kind: kind.to_owned(),
        text: format!("<{kind}>"),
        moved: None,
    };
    let mut shown = LiveView::default();
    shown.status.drifts = ["unknown", "moved"].map(drift).into();
    let (mut queue, now) = (MessageQueue::default(), Monotonic::now());
    for _ in 0..2 {
        add_events(&mut queue, &shown, ORIGIN, now);
    }
    let body: Value = serde_json::from_slice(&queue.take_due(now).expect("a message").body).expect("JSON");
    assert_eq!([&body["type"], &body["data"]["kind"]], ["repository.drifted", "moved"]);
    assert!(queue.take_due(now).is_none());
}

#[test]
fn tells_once_of_an_outage_after_it_has_lasted() {
    let (mut queue, since) = (MessageQueue::default(), Monotonic::now());
    let mut shown = crate::live::tests::running();
    let outage = redlatch_client::answer::Problem::unavailable("the relay is silent", "Start it");
    (shown.status.problems, shown.alarmed_since) = (vec![outage], Some(since));
    let later = since.plus(ALARM_DELAY);
    let mut told = |now| {
        add_events(&mut queue, &shown, ORIGIN, now);
        let message = queue.take_due(now)?;
        serde_json::from_slice::<Value>(&message.body).ok()
    };
    assert_eq!(told(since), None);
    let body = told(later).expect("a message");
    assert_eq!([&body["type"], &body["data"]["text"]], ["organism.unhealthy", "the relay is silent"]);
    assert_eq!(told(later), None);
}
