//! Reads the organism every second, and shares the latest view with every page.
//!
//! ```text
//!   nodes: status, intents, missions, rules ──────┐
//!   services: open REDs, blocked scopes, calls ───┴─▶ LiveView, judged as by `status` ─▶ pages, notifications
//! ```
//!
//! Nothing here is proven. The page of an intent proves what a person signs. If an answer is missing, the view says so
//! and keeps the earlier content with its age.

pub(crate) mod missions;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{Blocks, Effect, Manifest, Problem, Queue, State, Status};
use redlatch_client::approve::person::Person;
use redlatch_client::health::{self, Observed};
use redlatch_client::in_force::InForce;
use redlatch_client::manifest::Work;
use redlatch_client::{Client, Failure, block, manifest, observe, status};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_terminal::Common;
use redlatch_types::event::{Event, Ground, GroundCause};
use redlatch_types::limits::QUEUE_LEVEL;
use redlatch_types::records::{ActionClass, AuthorityVariant, AutonomyGrantV1};
use redlatch_types::{Canonical, Digest, IntentDigest};
use tokio::sync::watch::{self, Receiver, Sender};

use crate::history::index::{Action, Stop};
use missions::ListedMission;

/// Pause between two readings.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two questions to the sentinel and the actuator. Each question opens a new connection. The nodes report
/// a stop as well, and sooner.
const PARTY_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between two readings of the work, which ask the brain.
const WORK_INTERVAL: Duration = Duration::from_secs(15);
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
    /// What the services have said, at most [`PARTY_INTERVAL`] ago.
    pub(crate) observed: Observed,
    /// The time of the backup on this machine, in milliseconds since 1970.
    pub(crate) backup_at_ms: Option<u64>,
    /// `None` if the latest attempt to read it has failed.
    pub(crate) manifest: Option<Manifest>,
    /// Missions, releases and the brain's counts. A loop of its own reads them.
    pub(crate) work: Arc<Work>,
    /// The intents that are not over, the latest first.
    pub(crate) intents: Vec<v1::LiveIntent>,
    /// The live missions. `None` if no node has listed them.
    pub(crate) missions: Option<Vec<ListedMission>>,
    /// The blocks with their receipts. `None` if no node has listed them.
    pub(crate) blocks: Option<Blocks>,
    /// The landing requests. `None` if no leader has listed them.
    pub(crate) queue: Option<Arc<Queue>>,
    /// The grants that need a renewal, each with its number of committed actions.
    pub(crate) running_out: Vec<(AutonomyGrantV1, u64)>,
    /// Time and commit of the intents that wait for persons, by digest.
    pub(crate) waiting: BTreeMap<Vec<u8>, Action>,
    /// The rules and parties. `None` until a node has answered.
    pub(crate) rules: Option<Arc<InForce>>,
    /// One for each ground in the rules.
    pub(crate) stops: Vec<Stop>,
    /// Since when [`LiveView::alarms`] is not empty.
    pub(crate) alarmed_since: Option<Monotonic>,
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
    /// [`State::Stopped`].
    Stopped,
    /// [`State::Unavailable`].
    Unavailable,
    /// Green, but a party or a repository needs attention.
    Degraded,
    /// Green.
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
        match self.status.state {
            _ if !self.is_current() => Condition::Unknown,
            State::Stopped => Condition::Stopped,
            State::Unavailable => Condition::Unavailable,
            State::Green if self.status.problems.is_empty() => Condition::Running,
            State::Green => Condition::Degraded,
        }
    }

    /// The problems of the status. A view that says nothing about the present has an outage instead.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        if self.is_current() {
            return self.status.problems.clone();
        }
        let why = self.problem.as_deref().unwrap_or("it has no recent answer");
        let text = format!("the console cannot read the organism: {why}");
        vec![Problem::unavailable(text, "Run redlatch status")]
    }

    /// The page `/metrics`. Without a current view, no party counts as running or as down.
    pub(crate) fn metrics(&self) -> String {
        let mut parties = health::parties(&self.status, self.rules.as_deref(), &self.observed);
        if !self.is_current() {
            parties.clear();
        }
        let backup_age_ms = self.backup_at_ms.map(|it| world::now_unix_ms().saturating_sub(it));
        health::metrics(&self.problems()) + &health::party_metrics(&parties, &self.observed, backup_age_ms)
    }

    /// The problems that need a person if they last: outages, and REDs whose stops are not complete.
    pub(crate) fn alarms(&self) -> Vec<Problem> {
        let mut problems = self.problems();
        problems.retain(|it| it.effect == Effect::Unavailable || it.is_open_red());
        problems
    }

    /// Whether a subject is the console's person, or another client of that person.
    pub(crate) fn is_mine(&self, subject: &str) -> bool {
        let mut subjects = self.rules.iter().flat_map(|it| &it.subjects);
        let found = subjects.find(|it| it.subject_id.as_str() == subject);
        self.person.as_deref() == Some(found.map_or(subject, |it| it.person().as_str()))
    }

    /// Whether the feature level is known to be too low for the landing queue.
    pub(crate) fn lacks_queue(&self) -> bool {
        self.rules.as_ref().is_some_and(|it| it.feature_level < QUEUE_LEVEL)
    }

    /// How many intents and missions wait for the console's person.
    pub(crate) fn questions(&self) -> usize {
        let missions = self.missions.iter().flatten().filter(|it| it.asks(self.person.as_ref()));
        self.intents.iter().filter(|it| self.waits_for_me(it)).count() + missions.count()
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
            // An older node does not tell, and then every person may answer.
            && intent.awaited.as_ref().is_none_or(|it| it.persons.contains(person))
    }
}

/// Whether persons have to decide an intent.
pub(crate) fn waits_for_people(intent: &v1::LiveIntent) -> bool {
    intent.stage == "frozen" && intent.variant == AuthorityVariant::Human.word() && !is_approved_landing(intent)
}

/// The persons whose approval would still help. Empty if the node is too old to tell.
pub(crate) fn awaited(intent: &v1::LiveIntent) -> &[String] {
    intent.awaited.as_ref().map(|it| it.persons.as_slice()).unwrap_or_default()
}

/// Whether a landing has all its approvals. A review then stays frozen, and the final intent has the same approvers.
pub(crate) fn is_approved_landing(intent: &v1::LiveIntent) -> bool {
    intent.action == ActionClass::Land.word() && intent.approvers.len() >= intent.required.max(1) as usize
}

/// Reads the organism until the process ends.
pub(super) async fn follow(common: Common, views: Sender<Arc<LiveView>>) -> Infallible {
    let common = Common { deadline: ANSWER_SECONDS, ..common };
    let (sender, work) = watch::channel(Arc::default());
    tokio::select! {
        never = follow_organism(&common, views, work) => never,
        never = Box::pin(follow_work(&common, sender)) => never,
    }
}

/// Only this loop asks the brain, so a slow brain delays no view and no notification.
async fn follow_work(common: &Common, sender: Sender<Arc<Work>>) -> Infallible {
    loop {
        let work = match common.current_client("approver").await {
            Ok(client) => Work::read(&client).await,
            Err(_) => Work::default(),
        };
        sender.send_replace(Arc::new(work));
        world::sleep(WORK_INTERVAL).await;
    }
}

async fn follow_organism(common: &Common, views: Sender<Arc<LiveView>>, work: Receiver<Arc<Work>>) -> Infallible {
    let mut reader = None;
    loop {
        let mut view = LiveView::clone(&views.borrow());
        view.work = Arc::clone(&work.borrow());
        view.problem = match read(common, &mut reader, &mut view).await {
            Ok(()) => {
                view.read_at = Some(Monotonic::now());
                None
            }
            Err(failure) => {
                reader = None;
                Some(failure.text)
            }
        };
        let since = view.alarmed_since.unwrap_or_else(Monotonic::now);
        view.alarmed_since = (!view.alarms().is_empty()).then_some(since);
        views.send_replace(Arc::new(view));
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Reads everything once, and opens new connections if there are none or they are old.
async fn read(common: &Common, reader: &mut Option<Reader>, view: &mut LiveView) -> Result<(), Failure> {
    let is_old = |it: &Reader| it.opened_at.elapsed() > CLIENT_LIFETIME;
    if reader.as_ref().is_none_or(is_old) {
        *reader = Some(Reader::open(common, view).await?);
    }
    if let Some(reader) = reader {
        reader.read(view).await?;
        reader.client.restart_deadline();
        let queue = async { if view.lacks_queue() { None } else { reader.client.queue().await.ok() } };
        let (blocks, queue) = futures::join!(block::list(&reader.client, &reader.rules.constitution), queue);
        view.blocks = blocks.ok();
        view.queue = queue.map(Arc::new);
    }
    Ok(())
}

/// Connections of the console.
struct Reader {
    client: Client,
    opened_at: Monotonic,
    rules: Arc<InForce>,
    /// When the services were asked last.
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
        Ok(Reader { client, opened_at: Monotonic::now(), rules: Arc::new(in_force), parties_asked_at: None })
    }

    async fn read(&mut self, view: &mut LiveView) -> Result<(), Failure> {
        self.client.restart_deadline();
        let client = &self.client;
        let asked_at = self.parties_asked_at;
        let is_due = asked_at.is_none_or(|it| it.elapsed() >= PARTY_INTERVAL);
        let known = view.missions.as_deref().unwrap_or_default();
        let facts = async {
            if is_due {
                observe::facts(client).await
            } else {
                Ok((status::of_nodes(client).await?, view.observed.clone()))
            }
        };
        let backup = async { if is_due { Box::pin(status::report_backup(client)).await } else { view.backup_at_ms } };
        let (facts, backup_at_ms, intents, missions) = futures::join!(
            facts,
            backup,
            client.nodes.intents(client.deadline()),
            missions::read(client, &self.rules, known),
        );
        view.backup_at_ms = backup_at_ms;
        if is_due {
            self.parties_asked_at = Some(Monotonic::now());
            view.manifest = None;
        }
        // Everything else counts also without the missions.
        view.missions = missions.ok();
        let (mut report, observed) = facts?;
        if report.nodes.iter().all(|it| it.unreachable.is_some()) {
            return Err(Failure::new(ExitCode::Unavailable, "no node answers"));
        }
        let has_changed = (&report.stops, report.autonomy_epoch) != (&view.status.stops, view.status.autonomy_epoch);
        client.restart_deadline();
        // Without a majority the earlier rules stay, and the status says so.
        let mut fresh_rules = None;
        if (is_due || has_changed)
            && let Ok(rules) = client.in_force().await
        {
            self.rules = Arc::new(rules);
            fresh_rules = Some(&*self.rules);
        }
        report.judge(Some(&self.rules), &observed);
        if is_due {
            let now_ms = world::now_unix_ms();
            view.manifest = Some(manifest::assemble(&report, fresh_rules, &observed, now_ms).with_work(&view.work));
        }
        view.observed = observed;
        view.rules = Some(Arc::clone(&self.rules));
        view.origins = Some(origins(&self.rules));
        view.status = report;
        let grants = self.rules.grants.iter();
        let now = view.status.state_time();
        view.running_out = grants.filter(|(it, committed)| it.is_running_out(*committed, now)).cloned().collect();
        view.intents = intents?.intents;
        view.stops = join_all(self.rules.grounds.iter().map(|it| read_stop(client, it, &view.stops))).await;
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
    if let Some(known) = known.iter().find(|it| it.ground == *ground && it.position.is_some()) {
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
    let digests = || view.intents.iter().filter(|it| waits_for_people(it)).map(|it| &it.intent_digest);
    view.waiting.retain(|known, _| digests().any(|it| it == known));
    let missing = digests().filter(|it| !view.waiting.contains_key(*it));
    let missing = missing.filter_map(|bytes| bytes[..].try_into().ok().map(Digest));
    let keys = missing.map(|digest| IndexKey::Frozen(IntentDigest(digest)));
    for leaf in join_all(keys.take(FETCHES_MAX).map(|it| read_leaf(client, it))).await {
        if let Some((position, Event::Frozen(digest, at, intent, _))) = leaf {
            view.waiting.insert(digest.0.0.to_vec(), Action::new(digest, at, &intent, position));
        }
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
        view.status.state = State::Unavailable;
        assert_eq!(view.condition(), Condition::Unavailable);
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
