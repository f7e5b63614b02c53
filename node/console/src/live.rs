//! Reads the organism every second, and shares the latest view with every page.
//!
//! ```text
//!   nodes: status, intents, missions, rules ──────┐
//!   sentinel: open REDs ──────────────────────────┼─▶ LiveView ─▶ pages, notifications
//!   actuator: blocked scopes ─────────────────────┘
//! ```
//!
//! Nothing here is proven. The page of an intent proves what a person signs. If an answer is missing, the view says so
//! and keeps the earlier content with its age.

mod health;
pub(crate) mod missions;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use redlatch_client::answer::{Blocks, Hold, Manifest, Outbox, State, Status, View};
use redlatch_client::approve::person::Person;
use redlatch_client::in_force::InForce;
use redlatch_client::red::show;
use redlatch_client::{Client, Failure, block, status};
use redlatch_journal::IndexKey;
use redlatch_link::exit::ExitCode;
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_terminal::Common;
use redlatch_types::event::{Event, Ground, GroundCause};
use redlatch_types::records::{AuthorityVariant, AutonomyGrantV1};
use redlatch_types::{Canonical, Digest, IntentDigest};
use tokio::sync::watch::Sender;

use crate::history::index::{Action, Stop};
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
/// How many intents are fetched at most in one reading. The next reading fetches more.
const FETCHES_MAX: usize = 32;

/// What the console knows about the organism. Empty before the first answer.
#[derive(Clone, Default)]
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
    /// The blocks with their receipts. `None` if no node has listed them.
    pub(crate) blocks: Option<Blocks>,
    /// The grants that need a renewal, each with its number of committed actions.
    pub(crate) running_out: Vec<(AutonomyGrantV1, u64)>,
    /// Time and commit of the intents that wait for persons, by digest.
    pub(crate) waiting: BTreeMap<Vec<u8>, Action>,
    /// The rules and parties. `None` until a node has answered.
    pub(crate) rules: Option<Arc<InForce>>,
    /// One for each ground in the rules.
    pub(crate) stops: Vec<Stop>,
    /// How many milliseconds ago each service has called a node, by `role/name`.
    pub(crate) last_calls: BTreeMap<String, u64>,
    /// Whether every node that answers has listed its callers. Nodes of an earlier build do not.
    pub(crate) knows_all_calls: bool,
    /// The owner of the console's key. `None` if no person owns it.
    pub(crate) person: Option<String>,
    /// Where persons may be asked, as the constitution lists it. `None` until a node has answered.
    pub(crate) origins: Option<Vec<String>>,
    /// When everything was read last. `None` if that never succeeded.
    pub(crate) read_at: Option<Monotonic>,
    /// Why the latest reading failed.
    pub(crate) problem: Option<String>,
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
    /// Nothing is stopped, but a party or a repository needs attention.
    Degraded,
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
        let is_silent = health::silence(&self.held)
            .or(health::silence(&self.outbox))
            .is_some();
        let is_held = matches!(&self.held, Some(View::Seen(hold)) if !hold.held.is_empty());
        let has_red = matches!(&self.outbox, Some(View::Seen(outbox)) if !outbox.open.is_empty());
        match self.status.state {
            _ if !self.is_current() => Condition::Unknown,
            _ if is_held || has_red => Condition::Stopped,
            State::Stopped => Condition::Stopped,
            State::Unavailable => Condition::Unavailable,
            State::Green if is_silent => Condition::Unknown,
            State::Green if !self.faults().is_empty() => Condition::Degraded,
            State::Green => Condition::Running,
        }
    }

    /// Whether a subject is the console's person, or another client of that person.
    pub(crate) fn is_mine(&self, subject: &str) -> bool {
        let mut subjects = self.rules.iter().flat_map(|it| &it.subjects);
        let found = subjects.find(|it| it.subject_id.as_str() == subject);
        self.person.as_deref() == Some(found.map_or(subject, |it| it.person().as_str()))
    }

    /// How many intents and missions wait for the console's person.
    pub(crate) fn questions(&self) -> usize {
        let missions = self
            .missions
            .iter()
            .flatten()
            .filter(|it| it.asks(self.person.as_ref()));
        self.intents
            .iter()
            .filter(|it| self.waits_for_me(it))
            .count()
            + missions.count()
    }

    /// Whether an intent waits for a decision of the console's person.
    pub(crate) fn waits_for_me(&self, intent: &v1::LiveIntent) -> bool {
        let Some(person) = &self.person else {
            return false;
        };
        waits_for_people(intent)
            && !self.is_mine(&intent.proposer)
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
        *reader = Some(Reader::open(common, view).await?);
    }
    if let Some(reader) = reader {
        reader.read(view).await?;
        reader.client.restart_deadline();
        view.blocks = block::list(&reader.client, &reader.rules.constitution)
            .await
            .ok();
    }
    Ok(())
}

/// Connections of the console.
struct Reader {
    client: Client,
    opened_at: Monotonic,
    rules: Arc<InForce>,
    /// Whether the sentinel and the actuator answer this key.
    may_ask: [bool; 2],
    /// When these two were asked last.
    parties_asked_at: Option<Monotonic>,
}

impl Reader {
    async fn open(common: &Common, view: &mut LiveView) -> Result<Reader, Failure> {
        let client = common.current_client("approver").await?;
        let in_force = client.in_force().await?;
        // A key of an operator can look, and belongs to no person.
        view.person = match Person::new(&client).await {
            Ok(person) => Some(person.name().to_string()),
            Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
            Err(_) => None,
        };
        // After a recovery, the number of a ground may mean another stop.
        view.stops.clear();
        // Both would refuse a person. Behind a firewall they would look silent for ever.
        let may_ask = [!client.certificate().0.starts_with("client/"); 2];
        Ok(Reader {
            client,
            opened_at: Monotonic::now(),
            rules: Arc::new(in_force),
            may_ask,
            parties_asked_at: None,
        })
    }

    async fn read(&mut self, view: &mut LiveView) -> Result<(), Failure> {
        self.client.restart_deadline();
        let client = &self.client;
        let asked_at = self.parties_asked_at;
        let is_due = asked_at.is_none_or(|it| it.elapsed() >= PARTY_INTERVAL);
        let known = view.missions.as_deref().unwrap_or_default();
        let (report, intents, missions, outbox, held, manifest, presence) = futures::join!(
            status::of_nodes(client),
            client.nodes.intents(client.deadline()),
            missions::read(client, &self.rules, known),
            ask_if(is_due && self.may_ask[0], show::outbox(client)),
            ask_if(is_due && self.may_ask[1], show::hold(client)),
            OptionFuture::from(is_due.then(|| client.manifest())),
            OptionFuture::from(is_due.then(|| client.nodes.presence(None, client.deadline()))),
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
        if let Some(answers) = presence {
            view.knows_all_calls = answers.len()
                >= report
                    .nodes
                    .iter()
                    .filter(|it| it.unreachable.is_none())
                    .count();
            view.last_calls.clear();
            for call in answers.into_iter().flat_map(|it| it.last_calls) {
                let age = view.last_calls.entry(call.party).or_insert(u64::MAX);
                *age = call.age_ms.min(*age);
            }
        }
        let has_changed = (&report.stops, report.autonomy_epoch)
            != (&view.status.stops, view.status.autonomy_epoch);
        client.restart_deadline();
        // Without a majority the earlier rules stay, and the status says so.
        if (is_due || has_changed)
            && let Ok(rules) = client.in_force().await
        {
            self.rules = Arc::new(rules);
        }
        view.rules = Some(Arc::clone(&self.rules));
        view.origins = Some(origins(&self.rules));
        view.status = report;
        let (grants, now) = (self.rules.grants.iter(), view.status.state_time());
        view.running_out = grants
            .filter(|(it, committed)| it.is_running_out(*committed, now))
            .cloned()
            .collect();
        view.intents = intents?.intents;
        view.stops = join_all(
            self.rules
                .grounds
                .iter()
                .map(|it| read_stop(client, it, &view.stops)),
        )
        .await;
        read_waiting(client, view).await;
        Ok(())
    }
}

/// Where persons may be asked.
fn origins(in_force: &InForce) -> Vec<String> {
    let constitution = &in_force.constitution;
    let more = constitution.relying_parties.iter();
    let origins = more.flat_map(|it| &it.origins);
    let origins = constitution.webauthn_origins.iter().chain(origins);
    origins.map(ToString::to_string).collect()
}

/// `None` if no node sends the leaf. The next reading asks again.
async fn read_leaf(client: &Client, key: IndexKey) -> Option<(u64, Event)> {
    let at = v1::leaf_at::At::IndexKey(key.to_bytes());
    let (position, leaf) = client.nodes.leaf(at, client.deadline()).await.ok()?;
    Some((position, Event::from_canonical(&leaf).ok()?))
}

async fn read_stop(client: &Client, ground: &Ground, known: &[Stop]) -> Stop {
    if let Some(known) = known
        .iter()
        .find(|it| it.ground == *ground && it.position.is_some())
    {
        return known.clone();
    }
    let leaf = match ground.cause {
        GroundCause::Latch(latch) => read_leaf(client, IndexKey::Latch(latch)).await,
        GroundCause::RootAct(act) => read_leaf(client, IndexKey::RootAct(act)).await,
        GroundCause::ChainGap(_) | GroundCause::ChainBreak(_) => None,
    };
    let stop = leaf.and_then(|(position, event)| Stop::of_leaf(position, &event));
    stop.unwrap_or_else(|| Stop::of_ground(ground))
}

/// Reads the freezes of the intents that wait for persons. The history may not have reached them yet.
async fn read_waiting(client: &Client, view: &mut LiveView) {
    let digests = || {
        view.intents
            .iter()
            .filter(|it| waits_for_people(it))
            .map(|it| &it.intent_digest)
    };
    view.waiting
        .retain(|known, _| digests().any(|it| it == known));
    let missing = digests().filter(|it| !view.waiting.contains_key(*it));
    let keys = missing.filter_map(|it| {
        Some(IndexKey::Frozen(IntentDigest(Digest(
            it[..].try_into().ok()?,
        ))))
    });
    for leaf in join_all(keys.take(FETCHES_MAX).map(|it| read_leaf(client, it))).await {
        if let Some((position, Event::Frozen(digest, at, intent, _))) = leaf {
            view.waiting.insert(
                digest.0.0.to_vec(),
                Action::new(digest, at, &intent, position),
            );
        }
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
        view.status.stop_path_proven = true;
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

    #[test]
    fn a_build_degrades_the_organism_only_if_it_is_certainly_unlisted() {
        let mut world = redlatch_kit::World::new();
        let authority = &mut world.state.authority;
        let (listed, vb) = (Digest::of(b"listed"), redlatch_kit::id("vb"));
        let reported = BTreeMap::from([(vb, "<no digest>".to_owned())]);
        for (level, list, expected) in [
            (8, vec![], None),
            (9, vec![], Some(false)),
            (9, vec![listed], Some(true)),
        ] {
            let governance = authority.governance.as_mut().unwrap();
            (governance.feature_level, governance.roster.builds.verifiers) = (level, list);
            let own = (governance.roster.nodes[0].node_id, "unknown");
            let found = redlatch_model::builds::unlisted(authority, own, &reported);
            assert_eq!(found.first().map(|it| it.is_certain), expected);
            let mut view = running();
            view.rules = InForce::of_genesis(redlatch_kit::development_genesis()).map(Arc::new);
            view.status.unlisted_builds = found.into_iter().map(Into::into).collect();
            let fault = (expected == Some(true)).then_some("verifier vb: unlisted build");
            assert_eq!(view.faults(), fault.as_slice());
        }
    }

    #[test]
    fn a_silent_verifier_degrades_the_organism_and_an_idle_gate_does_not() {
        let mut view = running();
        view.rules = InForce::of_genesis(redlatch_kit::development_genesis()).map(Arc::new);
        assert!(view.parties().iter().all(|it| it.state == "unknown"));
        let services = view.parties().into_iter().filter(|it| it.role != "gate");
        view.last_calls = services
            .map(|it| (format!("{}/{}", it.role, it.name), 0))
            .collect();
        view.knows_all_calls = true;
        assert_eq!(view.condition(), Condition::Running);
        view.last_calls.insert("verifier/vb".to_owned(), 180_000);
        assert_eq!(view.condition(), Condition::Degraded);
        assert_eq!(view.faults(), ["verifier vb: silent for 3 min"]);
    }
}
