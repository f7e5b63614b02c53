//! Tells people that something needs them, by signed messages to a webhook. A console with `--notify` runs this task,
//! which sends one message for each new event in the `LiveView`.
//!
//! It reports an approval or a mission that waits for persons, a latched RED, a drift, a grant that runs out, an outage
//! that lasts, and a change in the brain's counts of what has gone stale in a repository.
//!
//! ```text
//!   LiveView ─▶ new events ─▶ Queue ─▶ POST, signed ─▶ 2xx: done
//!                               ▲           └─ other status, or no answer: again after a growing pause
//!                               └───────────┘
//! ```
//!
//! The signature follows [Standard Webhooks](https://www.standardwebhooks.com). A message has no effect on any
//! decision. If it is lost, the console still shows what waits.

mod queue;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use hmac::{Hmac, KeyInit, Mac};
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::routine::{Routine, Routines};
use redlatch_base::transport::{ExternalConnector, HttpService};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::brain::model::garden::Garden;
use redlatch_client::manifest::RepositoryGarden;
use redlatch_client::mission::runs::stall_texts;
use redlatch_client::{Failure, escape};
use redlatch_model::view;
use redlatch_proto::v1;
use redlatch_terminal::output::{self, note};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::AutonomyGrant;
use redlatch_types::{Digest, MissionNumber};
use serde::Serialize;
use sha2::Sha256;
use tokio::sync::watch;
use zeroize::Zeroizing;

use super::live::missions::ListedMission;
use super::live::{LiveView, awaited, waits_for_people};
use queue::{MessageQueue, Urgency, WebhookMessage};

/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an outage must last before it is announced. An election or a restart takes less.
const ALARM_DELAY: Duration = Duration::from_secs(30);
/// Valid lengths of a secret, in bytes.
const SECRET_BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// Options for the webhook that gets notifications.
#[derive(Args, Clone, Debug)]
pub(super) struct NotifySettings {
    /// Webhook that gets a message when an approval or a mission waits for persons, a RED latches, a repository drifts or has stale parts, a grant runs out or an outage lasts: https://…, or the absolute path of a file with that URL.
    #[arg(long, value_name = "URL", requires = "notify_secret")]
    notify: Option<String>,
    /// File with the secret that signs the messages: whsec_ and 24 to 64 random bytes in base64.
    #[arg(long, value_name = "FILE", requires = "notify")]
    notify_secret: Option<PathBuf>,
    /// PEM file with the only authorities that may have certified the webhook. Default: those of the system.
    #[arg(long, value_name = "PEM")]
    notify_authority: Option<PathBuf>,
    /// Address of the console, for the links in the messages.
    #[arg(skip)]
    pub(super) origin: String,
}

/// The receiver of the messages, and the key that signs them.
pub(super) struct Webhook {
    service: HttpService,
    key: Zeroizing<Vec<u8>>,
}

/// The body of a message.
#[derive(Serialize)]
struct MessageBody<T> {
    r#type: &'static str,
    /// When the console noticed the event.
    timestamp: String,
    /// The event in one line, for chat services.
    text: String,
    data: T,
}

/// The data of `approval.waiting`.
#[derive(Serialize)]
struct WaitingApproval<'a> {
    intent: &'a str,
    action: &'a str,
    change: &'a str,
    resource: &'a str,
    proposer: &'a str,
    risk: &'a str,
    approvers: &'a [String],
    required: u32,
    /// The persons whose approval is asked.
    persons: &'a [String],
    expires_at: String,
    link: String,
}

/// The data of `mission.waiting`.
#[derive(Serialize)]
struct WaitingMission<'a> {
    mission: &'a str,
    goal: &'a str,
    agent: &'a str,
    /// What the persons do: `confirm` the scope, or `judge` a claim. `unready` means that a required worker is not
    /// ready, and that the persons can let the mission open anyway.
    next: &'a str,
    /// Why the mission is stalled and needs a founder, such as `attempts`.
    stall: Option<&'a str>,
    /// The persons who can answer.
    persons: &'a [String],
    link: String,
}

/// The data of `grant.grants_running_out`.
#[derive(Serialize)]
struct EndingGrant<'a> {
    grant: String,
    subject: &'a str,
    /// Number of actions that are left, as text.
    left: String,
    expires_at: String,
    link: String,
}

/// The data of `repository.stale`.
#[derive(Serialize)]
struct StaleRepository<'a> {
    repository: &'a str,
    commit: &'a str,
    #[serde(flatten)]
    counts: Garden,
    link: String,
}

/// The data of `red.latched`.
#[derive(Serialize)]
struct LatchedRed<'a> {
    /// Number of the latch, as text.
    latch: String,
    /// What is stopped, for people.
    stop: &'a str,
    link: String,
}

impl NotifySettings {
    /// The configured webhook. `None` if there is none.
    ///
    /// # Errors
    /// [`Failure`] that names the wrong option or file.
    pub(super) fn webhook(&self) -> Result<Option<Webhook>, Failure> {
        let (Some(url), Some(secret)) = (&self.notify, &self.notify_secret) else {
            return Ok(None);
        };
        let usage = |text: String| Failure::new(ExitCode::Usage, format!("--notify: {text}"));
        let in_file = url.starts_with('/').then(|| file::read_private(Path::new(url))).transpose()?;
        let in_file = in_file.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
        let url = in_file.as_ref().unwrap_or(url);
        let service = if url.starts_with("http://") {
            HttpService::local(url).map_err(usage)?
        } else {
            let url = HttpService::parse_url(url).map_err(usage)?;
            let connector = match &self.notify_authority {
                Some(authority) => ExternalConnector::new(authority, None, "http/1.1")?,
                None => ExternalConnector::with_system_roots(None)?,
            };
            HttpService::new(url, connector).through_system_proxy()
        };
        let key = read_secret(secret)?;
        Ok(Some(Webhook { service, key }))
    }
}

fn read_secret(path: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    parse_secret(&file::read_private(path)?).ok_or_else(|| {
        let text = format!("--notify-secret: {} has no valid secret", path.display());
        Failure::new(ExitCode::Usage, text).hint("a secret is whsec_ and 24 to 64 random bytes in base64")
    })
}

fn parse_secret(text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let text = std::str::from_utf8(text).ok()?.trim();
    let key = BASE64_STANDARD.decode(text.strip_prefix("whsec_")?).ok()?;
    let key = Zeroizing::new(key);
    SECRET_BYTES.contains(&key.len()).then_some(key)
}

impl Webhook {
    /// Sends a message once.
    ///
    /// # Errors
    /// A sentence, if the receiver has not accepted it.
    async fn send(&self, message: &WebhookMessage) -> Result<(), String> {
        let timestamp = (world::now_unix_ms() / 1_000).to_string();
        let signature = sign(&self.key, &message.id, &timestamp, &message.body);
        let headers =
            [("webhook-id", message.id.clone()), ("webhook-timestamp", timestamp), ("webhook-signature", signature)];
        let sending = self.service.post_for_status(&headers, message.body.clone());
        let status = world::timeout(ATTEMPT_TIMEOUT, sending).await;
        let status = status
            .map_err(|_| "the webhook did not answer in time".to_owned())?
            .map_err(|fault| format!("the webhook {fault}"))?;
        if status.is_success() { Ok(()) } else { Err(format!("the webhook answered with {}", status.as_u16())) }
    }
}

/// The value of the header `webhook-signature`.
fn sign(key: &[u8], id: &str, timestamp: &str, body: &[u8]) -> String {
    let mut code = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts every key");
    code.update(format!("{id}.{timestamp}.").as_bytes());
    code.update(body);
    let code = code.finalize().into_bytes();
    format!("v1,{}", BASE64_STANDARD.encode(code))
}

/// Sends messages until the console ends. Returns at once if no webhook is configured.
pub(super) async fn run(settings: NotifySettings, mut live: watch::Receiver<Arc<LiveView>>, routines: &Routines) {
    let webhook = match settings.webhook() {
        Ok(Some(webhook)) => webhook,
        Ok(None) => return,
        Err(failure) => return note(&format!("no notifications: {}", failure.text)),
    };
    let routine = routines.add(crate::routines::on_demand("webhook", "notify persons"), "");
    let mut queue = MessageQueue::default();
    loop {
        let live_view = Arc::clone(&live.borrow_and_update());
        let now = Monotonic::now();
        if add_events(&mut queue, &live_view, &settings.origin, now) {
            note("too many notifications wait for the webhook: the oldest ones are dropped");
        }
        if let Some(message) = queue.take_due(now) {
            deliver(&webhook, message, &mut queue, &routine).await;
            continue;
        }
        let is_closed = match queue.pause(now) {
            None => live.changed().await.is_err(),
            Some(pause) => matches!(world::timeout(pause, live.changed()).await, Ok(Err(_))),
        };
        if is_closed {
            return;
        }
    }
}

/// Sends a message, and queues it again if the receiver does not accept it.
async fn deliver(webhook: &Webhook, message: WebhookMessage, queue: &mut MessageQueue, routine: &Routine) {
    let sent = webhook.send(&message).await;
    routine.note(sent.as_ref().copied());
    let Err(why) = sent else {
        return;
    };
    let id = message.id.clone();
    if !queue.retry(message, Monotonic::now()) {
        note(&format!("notification {id} was not delivered: {why}"));
    }
}

/// Queues a message for every event that has not had a message yet. Returns whether older messages were dropped to make
/// room.
///
/// The id of a message identifies its event.
fn add_events(queue: &mut MessageQueue, live_view: &LiveView, origin: &str, now: Monotonic) -> bool {
    let mut has_dropped = add_alarms(queue, live_view, origin, now);
    for stop in &live_view.status.stops {
        if let Some(latch) = view::latch_of_stop(stop) {
            let id = format!("red-{}-{latch}", live_view.status.organism);
            has_dropped |= queue.add(id, Urgency::Urgent, || red_body(latch, stop, origin), now);
        }
    }
    for drift in live_view.status.drifts.iter().filter(|it| it.is_known()) {
        let about = Digest::of(format!("{} {} {}", live_view.status.organism, drift.repository, drift.text).as_bytes());
        let sentence = format!("drift in {}: {}", drift.repository, drift.text);
        let body = || body("repository.drifted", chat_text(&sentence, &format!("{origin}/")), drift);
        has_dropped |= queue.add(format!("drift-{about}"), Urgency::Urgent, body, now);
    }
    // The view lists the latest intent first. Queue the oldest first, so that a full queue keeps the latest intent.
    let waiting = live_view.intents.iter().rev();
    for intent in waiting.filter(|it| waits_for_people(it)) {
        let digest = hex::encode(&intent.intent_digest);
        let id = format!("approval-{digest}");
        let body = || approval_body(&digest, intent, origin);
        has_dropped |= queue.add(id, Urgency::Normal, body, now);
    }
    let missions = live_view.missions.iter().flatten();
    for mission in missions.filter(|it| it.has_question()) {
        let number = MissionNumber(mission.summary.mission).id().to_string();
        let organism = &live_view.status.organism;
        let event_number = mission.question_event_number();
        let id = format!("mission-{organism}-{number}.{event_number}");
        let body = || mission_body(&number, mission, origin);
        has_dropped |= queue.add(id, Urgency::Normal, body, now);
    }
    for (grant, committed) in &live_view.grants_running_out {
        let body = || grant_body(grant, *committed, origin);
        has_dropped |= queue.add(format!("grant-{}", grant.id()), Urgency::Normal, body, now);
    }
    // The id includes the organism, so wait until the organism is known. The id leaves out the commit, because a
    // landing that changes no count needs no new message.
    for garden in live_view.work.gardens.iter().filter(|_| !live_view.status.organism.is_empty()) {
        if garden.counts.counts().iter().any(|(_, count)| count.is_some_and(|count| count > 0)) {
            let about = format!("{} {} {}", live_view.status.organism, garden.repository, garden.counts);
            let id = format!("stale-{}", Digest::of(about.as_bytes()));
            has_dropped |= queue.add(id, Urgency::Normal, || stale_counts_body(garden, origin), now);
        }
    }
    has_dropped
}

/// Like [`add_events`], for the problems that have lasted for `ALARM_DELAY`. The id includes the day, so these problems
/// are announced again every day.
fn add_alarms(queue: &mut MessageQueue, live_view: &LiveView, origin: &str, now: Monotonic) -> bool {
    let has_lasted = |since| now.since(since) >= ALARM_DELAY;
    if !live_view.alarmed_since.is_some_and(has_lasted) {
        return false;
    }
    let organism = &live_view.status.organism;
    let day = world::now_unix_ms() / DAY_MS;
    let mut has_dropped = false;
    for alarm in live_view.alarms() {
        let effect = alarm.effect.word();
        let next = &alarm.next;
        // Leave the problem's text out of the id, because the text may contain an age, which keeps changing.
        let about = format!("{organism} {effect} {} {} {next}", alarm.party, alarm.repository);
        let id = format!("health-{}-{day}", Digest::of(about.as_bytes()));
        let text = chat_text(&alarm.text, &format!("{origin}/organism"));
        has_dropped |= queue.add(id, Urgency::Urgent, || body("organism.unhealthy", text, &alarm), now);
    }
    has_dropped
}

fn stale_counts_body(garden: &RepositoryGarden, origin: &str) -> Vec<u8> {
    let RepositoryGarden { repository, commit, counts, .. } = garden;
    let data = StaleRepository { repository, commit, counts: *counts, link: format!("{origin}/organism") };
    body("repository.stale", chat_text(&format!("{repository} has {counts}"), &data.link), data)
}

fn grant_body(grant: &AutonomyGrant, committed: u64, origin: &str) -> Vec<u8> {
    let data = EndingGrant {
        grant: grant.id().to_string(),
        subject: grant.subject_id.as_str(),
        left: grant.budget.saturating_sub(committed).to_string(),
        expires_at: output::time(grant.expires_at),
        link: format!("{origin}/"),
    };
    let sentence =
        format!("a grant of {} runs out, with {} actions left until {}", data.subject, data.left, data.expires_at);
    body("grant.running_out", chat_text(&sentence, &data.link), data)
}

fn mission_body(number: &str, mission: &ListedMission, origin: &str) -> Vec<u8> {
    let data = WaitingMission {
        mission: number,
        goal: &mission.goal,
        agent: &mission.summary.agent,
        next: &mission.summary.next,
        stall: mission.stall.map(|it| it.word()),
        persons: &mission.persons,
        link: format!("{origin}/missions/{number}"),
    };
    let agent = data.agent;
    let next = if data.next == "unready" { "repair a worker, or waive its readiness" } else { data.next };
    let cause = mission.stall.map_or_else(String::new, |stall| format!(", because {}", stall_texts(stall).cause));
    let sentence = addressed(data.persons, format!("mission {number} of {agent} waits for persons to {next}{cause}"));
    body("mission.waiting", chat_text(&sentence, &data.link), data)
}

fn approval_body(digest: &str, intent: &v1::LiveIntent, origin: &str) -> Vec<u8> {
    let data = WaitingApproval {
        intent: digest,
        action: &intent.action,
        change: &intent.change,
        resource: &intent.resource,
        proposer: &intent.proposer,
        risk: &intent.risk,
        approvers: &intent.approvers,
        required: intent.required,
        persons: awaited(intent),
        expires_at: output::time(intent.expires_at_ms),
        link: format!("{origin}/intents/{digest}"),
    };
    let proposer = data.proposer;
    let action = data.action;
    let resource = data.resource;
    let sentence = addressed(data.persons, format!("{proposer} waits for approval of {action} on {resource}"));
    body("approval.waiting", chat_text(&sentence, &data.link), data)
}

fn red_body(latch: u64, stop: &str, origin: &str) -> Vec<u8> {
    let data = LatchedRed { latch: latch.to_string(), stop, link: format!("{origin}/") };
    let sentence = format!("a RED has stopped work, {stop}");
    body("red.latched", chat_text(&sentence, &data.link), data)
}

/// Addresses a sentence to these persons. Their names come first, before any text that an agent has chosen.
fn addressed(persons: &[String], sentence: String) -> String {
    if persons.is_empty() { sentence } else { format!("for {}: {sentence}", persons.join(", ")) }
}

/// One line for a chat. Escapes `&`, `<` and `>`, because Slack reads `<…>` as a link or a mention, and the sentence
/// may contain text that an agent has chosen, such as the name of a branch.
fn chat_text(sentence: &str, link: &str) -> String {
    let text = escape::value(&format!("redlatch: {sentence}: {link}"));
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn body<T: Serialize>(kind: &'static str, text: String, data: T) -> Vec<u8> {
    let body = MessageBody { r#type: kind, timestamp: output::time(world::now_unix_ms()), text, data };
    serde_json::to_vec(&body).expect("text and numbers are JSON")
}

#[cfg(test)]
mod tests;
