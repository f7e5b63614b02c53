//! Reads the organism every second, and shares the latest view with every page.
//!
//! ```text
//!   nodes: status, intents, missions, new leaves ─┐
//!   sentinel: open REDs ──────────────────────────┼─▶ LiveView ─▶ pages, notifications
//!   actuator: blocked scopes ─────────────────────┘
//! ```
//!
//! Nothing here is proven. The page of an intent proves what a person signs. If an answer is missing, the view says so
//! and keeps the earlier content with its age.

pub(crate) mod missions;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use redlatch_client::answer::{EventView, Hold, Manifest, Outbox, State, Status, View};
use redlatch_client::approve::person::Person;
use redlatch_client::in_force::InForce;
use redlatch_client::red::show;
use redlatch_client::tail::{Next, Tail};
use redlatch_client::{Client, Failure, describe, status};
use redlatch_link::exit::ExitCode;
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_terminal::Common;
use redlatch_types::Canonical;
use redlatch_types::event::Event;
use redlatch_types::records::{AuthorityVariant, AutonomyGrantV1};
use tokio::sync::watch::Sender;

use missions::ListedMission;

/// Pause between two readings.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two questions to the sentinel and the actuator. Each question opens a new connection. The nodes report
/// a stop as well, and sooner.
const PARTY_INTERVAL: Duration = Duration::from_secs(5);
/// How long each party may take for its answers, in seconds.
const ANSWER_SECONDS: u64 = 2;
/// How long connections and the person's enrolment are used before both are read again.
const CLIENT_LIFETIME: Duration = Duration::from_secs(60);
/// A view older than this says nothing about the present.
const VIEW_AGE_MAX: Duration = Duration::from_secs(10);
/// How many leaves before the end of the journal are searched for the latest decisions.
const LEAVES_AT_START: u64 = 1_000;
/// How many decisions and ends are shown.
const RECENT_MAX: usize = 10;
/// How many frozen intents are remembered, to name the resource of a decision.
const FROZEN_MAX: usize = 256;

/// What the console knows about the organism. Empty before the first answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct LiveView {
    pub(crate) status: Status,
    /// What the actuator blocks. `None` if the console's key may not ask.
    pub(crate) held: Option<View<Hold>>,
    /// The sentinel's open REDs. `None` if the console's key may not ask.
    pub(crate) outbox: Option<View<Outbox>>,
    /// `None` if the latest attempt to read it has failed.
    pub(crate) manifest: Option<Manifest>,
    /// The intents that are not over, the latest first.
    pub(crate) intents: Vec<v1::LiveIntent>,
    /// The live missions. `None` if no node has listed them.
    pub(crate) missions: Option<Vec<ListedMission>>,
    /// The grants that need a renewal, each with its number of committed actions. At most a minute old.
    pub(crate) running_out: Vec<(AutonomyGrantV1, u64)>,
    /// The latest decisions and ends, the latest first.
    pub(crate) recent: VecDeque<RecentEvent>,
    /// The owner of the console's key. `None` if no person owns it.
    pub(crate) person: Option<String>,
    /// Where persons may be asked, as the constitution lists it. `None` until a node has answered.
    pub(crate) origins: Option<Vec<String>>,
    /// When everything was read last. `None` if that never succeeded.
    pub(crate) read_at: Option<Monotonic>,
    /// Why the latest reading failed.
    pub(crate) problem: Option<String>,
}

/// A decision, or the end of an intent or a stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecentEvent {
    pub(crate) position: u64,
    pub(crate) what: &'static str,
    pub(crate) intent: Option<String>,
    /// The resource, or what else the event is about.
    pub(crate) about: String,
}

/// The state of the organism, as far as the console can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The latest view is missing or old.
    Unknown,
    /// Something is latched, frozen or held.
    Stopped,
    /// No majority of the nodes answers, or there is no leader.
    Unavailable,
    /// Nothing is stopped.
    Running,
}

impl LiveView {
    /// Whether the view says something about the present.
    pub(crate) fn is_current(&self) -> bool {
        let is_fresh = self.read_at.is_some_and(|it| it.elapsed() <= VIEW_AGE_MAX);
        is_fresh && self.problem.is_none()
    }

    /// The state of the organism. An answer that is missing never counts as "nothing is stopped".
    pub(crate) fn condition(&self) -> Condition {
        let is_silent = matches!(self.held, Some(View::Silent { .. }))
            || matches!(self.outbox, Some(View::Silent { .. }));
        let is_held = matches!(&self.held, Some(View::Seen(hold)) if !hold.held.is_empty());
        let has_red = matches!(&self.outbox, Some(View::Seen(outbox)) if !outbox.open.is_empty());
        match self.status.state {
            _ if !self.is_current() => Condition::Unknown,
            _ if is_held || has_red => Condition::Stopped,
            State::Stopped => Condition::Stopped,
            State::Unavailable => Condition::Unavailable,
            State::Green if is_silent => Condition::Unknown,
            State::Green => Condition::Running,
        }
    }

    /// Whether an intent waits for a decision of the console's person.
    pub(crate) fn waits_for_me(&self, intent: &v1::LiveIntent) -> bool {
        let Some(person) = &self.person else {
            return false;
        };
        waits_for_people(intent)
            && intent.proposer != *person
            && !intent.approvers.contains(person)
            && !intent.decliners.contains(person)
    }
}

/// Whether persons have to decide an intent.
pub(crate) fn waits_for_people(intent: &v1::LiveIntent) -> bool {
    intent.stage == "frozen" && intent.variant == AuthorityVariant::Human.word()
}

/// Reads the organism until the process ends.
pub(super) async fn follow(common: Common, views: Sender<Arc<LiveView>>) -> Infallible {
    let common = Common {
        deadline: ANSWER_SECONDS,
        ..common
    };
    let mut reader = None;
    loop {
        let mut view = LiveView::clone(&views.borrow());
        view.problem = match read(&common, &mut reader, &mut view).await {
            Ok(()) => {
                view.read_at = Some(Monotonic::now());
                None
            }
            Err(failure) => {
                reader = None;
                Some(failure.text)
            }
        };
        views.send_replace(Arc::new(view));
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Reads everything once, and opens new connections if there are none or they are old.
async fn read(
    common: &Common,
    reader: &mut Option<Reader>,
    view: &mut LiveView,
) -> Result<(), Failure> {
    let is_old = |it: &Reader| it.opened_at.elapsed() > CLIENT_LIFETIME;
    if reader.as_ref().is_none_or(is_old) {
        *reader = Some(Reader::open(common, reader.take(), view).await?);
    }
    match reader {
        Some(reader) => reader.read(view).await,
        None => Ok(()),
    }
}

/// Connections of the console, and its place in the journal.
struct Reader {
    client: Client,
    opened_at: Monotonic,
    /// The rules and parties when the connections were opened.
    rules: InForce,
    /// The next leaf to read. `None` before the first reading.
    next_leaf: Option<u64>,
    /// Intent and resource of the latest frozen intents.
    frozen: VecDeque<(String, String)>,
    /// Whether the sentinel and the actuator answer this key.
    may_ask: [bool; 2],
    /// When these two were asked last.
    parties_asked_at: Option<Monotonic>,
}

impl Reader {
    async fn open(
        common: &Common,
        earlier: Option<Reader>,
        view: &mut LiveView,
    ) -> Result<Reader, Failure> {
        let client = common.current_client("approver").await?;
        let in_force = client.in_force().await?;
        let constitution = &in_force.constitution;
        let more = constitution.relying_parties.iter();
        let origins = more.flat_map(|it| &it.origins);
        let origins = constitution.webauthn_origins.iter().chain(origins);
        view.origins = Some(origins.map(ToString::to_string).collect());
        // A key of an operator can look, and belongs to no person.
        view.person = match Person::new(&client).await {
            Ok(person) => Some(person.name().to_string()),
            Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
            Err(_) => None,
        };
        let (next_leaf, frozen) =
            earlier.map_or_else(Default::default, |it| (it.next_leaf, it.frozen));
        Ok(Reader {
            client,
            opened_at: Monotonic::now(),
            rules: in_force,
            next_leaf,
            frozen,
            may_ask: [true; 2],
            parties_asked_at: None,
        })
    }

    async fn read(&mut self, view: &mut LiveView) -> Result<(), Failure> {
        self.client.restart_deadline();
        let client = &self.client;
        let asked_at = self.parties_asked_at;
        let is_due = asked_at.is_none_or(|it| it.elapsed() >= PARTY_INTERVAL);
        let known = view.missions.as_deref().unwrap_or_default();
        let (report, intents, missions, outbox, held, manifest) = futures::join!(
            status::of_nodes(client),
            client.nodes.intents(client.deadline()),
            missions::read(client, &self.rules, known),
            ask_if(is_due && self.may_ask[0], show::outbox(client)),
            ask_if(is_due && self.may_ask[1], show::hold(client)),
            OptionFuture::from(is_due.then(|| client.manifest())),
        );
        if is_due {
            self.may_ask = [outbox.is_some(), held.is_some()];
            self.parties_asked_at = Some(Monotonic::now());
            (view.outbox, view.held) = (outbox, held);
            view.manifest = manifest.and_then(Result::ok);
        }
        // Everything else counts also without the missions.
        view.missions = missions.ok();
        let report = report?;
        if report.nodes.iter().all(|it| it.unreachable.is_some()) {
            return Err(Failure::new(ExitCode::Unavailable, "no node answers"));
        }
        view.status = report;
        let (grants, now) = (self.rules.grants.iter(), view.status.state_time());
        view.running_out = grants
            .filter(|(it, committed)| it.is_running_out(*committed, now))
            .cloned()
            .collect();
        view.intents = intents?.intents;
        self.read_leaves(view).await
    }

    /// Reads the new leaves of the journal.
    async fn read_leaves(&mut self, view: &mut LiveView) -> Result<(), Failure> {
        let sizes = view.status.nodes.iter().map(|it| it.tree_size.0);
        let end = sizes.max().unwrap_or_default();
        if self.next_leaf.is_none() {
            // The leaves that follow were perhaps read by an earlier reader.
            view.recent.clear();
        }
        let first = end.saturating_sub(LEAVES_AT_START);
        let next = self.next_leaf.unwrap_or(first);
        if next >= end {
            return Ok(());
        }
        let mut leaves = Tail::until_end(&self.client.nodes, next);
        let until = Monotonic::now().plus(self.client.deadline());
        while let Next::Leaf(leaf) = leaves.poll(until).await? {
            if let Ok(event) = Event::from_canonical(&leaf.leaf) {
                self.remember(leaf.position, describe::event_view(&event), view);
            }
        }
        self.next_leaf = Some(leaves.position());
        Ok(())
    }

    fn remember(&mut self, position: u64, event: EventView, view: &mut LiveView) {
        let (what, intent, about) = match event {
            EventView::Frozen {
                intent, resource, ..
            } => {
                self.frozen.push_front((intent, resource));
                self.frozen.truncate(FROZEN_MAX);
                return;
            }
            EventView::Authorized { intent, .. } => ("approved", Some(intent), String::new()),
            EventView::Committed { intent, .. } => ("committed", Some(intent), String::new()),
            EventView::Aborted { intent, .. } => ("aborted", Some(intent), String::new()),
            EventView::Withdrawn { intent, .. } => ("withdrawn", Some(intent), String::new()),
            EventView::Declined { intent, .. } => ("declined", Some(intent), String::new()),
            EventView::Voided { intent, .. } => ("voided", Some(intent), String::new()),
            EventView::RedLatched { ground, .. } => ("stopped", None, ground),
            EventView::GroundsReset { grounds } => ("reopened", None, grounds),
            _ => return,
        };
        let of_intent = |(digest, _): &&(String, String)| Some(digest) == intent.as_ref();
        let resource = self.frozen.iter().find(of_intent);
        view.recent.push_front(RecentEvent {
            position,
            what,
            about: resource.map_or(about, |(_, resource)| resource.clone()),
            intent,
        });
        view.recent.truncate(RECENT_MAX);
    }
}

/// The answer of a party. `None` if the party is not to be asked, or does not accept this key.
async fn ask_if<T>(
    may_ask: bool,
    question: impl Future<Output = Result<T, Failure>>,
) -> Option<View<T>> {
    if !may_ask {
        return None;
    }
    match question.await {
        // The key may not ask, or the configuration has no address.
        Err(failure) if matches!(failure.code, ExitCode::Refused | ExitCode::Usage) => None,
        answer => Some(show::view(answer)),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A view in which everything answers and nothing is stopped.
    pub(crate) fn running() -> LiveView {
        let mut view = LiveView {
            read_at: Some(Monotonic::now()),
            person: Some("alice".to_owned()),
            missions: Some(Vec::new()),
            ..LiveView::default()
        };
        view.status.state = State::Green;
        view
    }

    /// An intent that waits for persons.
    pub(crate) fn waiting() -> v1::LiveIntent {
        v1::LiveIntent {
            intent_digest: vec![0xab; 32],
            stage: "frozen".to_owned(),
            variant: "HUMAN".to_owned(),
            resource: "demo refs/heads/main".to_owned(),
            proposer: "agent".to_owned(),
            required: 2,
            ..v1::LiveIntent::default()
        }
    }

    #[test]
    fn a_missing_or_old_answer_never_counts_as_running() {
        assert_eq!(running().condition(), Condition::Running);
        assert_eq!(LiveView::default().condition(), Condition::Unknown);
        let mut view = running();
        view.problem = Some("no node answers".to_owned());
        assert_eq!(view.condition(), Condition::Unknown);
        let mut view = running();
        view.held = Some(View::Silent {
            error: "late".to_owned(),
        });
        assert_eq!(view.condition(), Condition::Unknown);
        let mut view = running();
        view.status.state = State::Unavailable;
        assert_eq!(view.condition(), Condition::Unavailable);
    }

    #[test]
    fn a_hold_counts_as_a_stop_before_the_journal_latches_it() {
        let mut view = running();
        view.held = Some(View::Seen(Hold {
            held: vec!["everything".to_owned()],
            sentinel: String::new(),
            seen_outbox_epoch: 1_u64.into(),
        }));
        assert_eq!(view.condition(), Condition::Stopped);
    }

    #[test]
    fn an_intent_waits_until_its_person_has_answered() {
        let view = running();
        assert!(view.waits_for_me(&waiting()));
        let mut answered = waiting();
        answered.approvers.push("alice".to_owned());
        assert!(!view.waits_for_me(&answered));
        let mut declined = waiting();
        declined.decliners.push("alice".to_owned());
        assert!(!view.waits_for_me(&declined));
        let mut decided = waiting();
        decided.stage = "authorized".to_owned();
        assert!(!view.waits_for_me(&decided));
        let mut own = waiting();
        own.proposer = "alice".to_owned();
        assert!(!view.waits_for_me(&own));
    }
}
