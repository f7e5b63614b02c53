//! Reads the organism every second, and shares the latest view with every page.
//!
//! ```text
//!   nodes: status, intents, missions, rules ──────┐
//!   services: open REDs, blocked scopes, calls ───┴─▶ LiveView, judged as by `status` ─▶ pages, notifications
//! ```
//!
//! If an answer is missing, the view says so and keeps the earlier content with its age.
//!
//! The view trusts nodes and services, and checks no proof. The page of an intent verifies separately what a person
//! signs.

pub(crate) mod missions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::SourceReply;
use redlatch_client::answer::{ListedBlocks, Manifest, OrganismState, OrganismStatus, Problem, ProblemEffect, Queue};
use redlatch_client::approve::person::Person;
use redlatch_client::health::{self, ServiceObservations};
use redlatch_client::in_force::InForce;
use redlatch_client::manifest::WorkFacts;
use redlatch_client::red::show;
use redlatch_client::{Client, Failure, block, manifest, observe, status};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_terminal::CommonOptions;
use redlatch_types::event::{Event, StopCause, StopInForce};
use redlatch_types::records::{ActionClass, AuthorityVariant, AutonomyGrant};
use redlatch_types::{Canonical, Digest, IntentDigest};
use tokio::sync::watch::{self, Receiver, Sender};

use crate::history::index::{ActionRow, StopRow};
use missions::ListedMission;

/// Pause between two polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two questions to the sentinel and the actuator. Each question opens a new connection. The nodes report
/// a stop as well, and sooner.
const SERVICES_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between two polls of `LiveView::work`. Each of these polls asks the brain.
const WORK_INTERVAL: Duration = Duration::from_secs(15);
/// How long each party may take for its answers, in seconds.
const ANSWER_SECONDS: u64 = 2;
/// How long connections and the person's enrolment are used before both are read again.
const CLIENT_LIFETIME: Duration = Duration::from_secs(60);
/// A view older than this is stale.
const VIEW_AGE_MAX: Duration = Duration::from_secs(10);
/// How many intents are fetched at most in one poll. The next poll fetches more.
const FETCHES_MAX: usize = 32;

/// What the console knows about the organism. Empty before the first answer.
#[derive(Clone, Default)]
pub(crate) struct LiveView {
    pub(crate) status: OrganismStatus,
    /// What the services have said, at most [`SERVICES_INTERVAL`] ago.
    pub(crate) observed: ServiceObservations,
    /// The time of the backup on this machine, in milliseconds since 1970.
    pub(crate) backup_at_ms: Option<u64>,
    /// `None` if the latest attempt to read it has failed.
    pub(crate) manifest: Option<Manifest>,
    /// Missions, releases and the brain's counts. The separate loop `follow_work` reads them.
    pub(crate) work: Arc<WorkFacts>,
    /// The intents that are not over, the latest first.
    pub(crate) intents: Vec<v1::LiveIntent>,
    /// The live missions. `None` if no node has listed them.
    pub(crate) missions: Option<Vec<ListedMission>>,
    /// The blocks with their receipts. `None` if no node has listed them.
    pub(crate) blocks: Option<ListedBlocks>,
    /// The landing requests. `None` if no leader has listed them.
    pub(crate) queue: Option<Arc<Queue>>,
    /// The grants that need a renewal, each with its number of committed actions.
    pub(crate) grants_running_out: Vec<(AutonomyGrant, u64)>,
    /// Time and commit of the intents that wait for persons, by digest.
    pub(crate) waiting: BTreeMap<Vec<u8>, ActionRow>,
    /// The rules and parties. `None` until a node has answered.
    pub(crate) rules: Option<Arc<InForce>>,
    /// The stops that are in force according to `rules`, with their details.
    pub(crate) stops: Vec<StopRow>,
    /// Since when [`LiveView::alarms`] is not empty.
    pub(crate) alarmed_since: Option<Monotonic>,
    /// The owner of the console's key. `None` if no person owns it.
    pub(crate) person: Option<String>,
    /// The web addresses at which the constitution lets persons approve. `None` until a node has answered.
    pub(crate) origins: Option<Vec<String>>,
    /// When everything was read last. `None` if that never succeeded.
    pub(crate) read_at: Option<Monotonic>,
    /// Why the latest poll failed.
    pub(crate) problem: Option<String>,
}

/// The state of the organism, as far as the console can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrganismCondition {
    /// The latest view is missing or old.
    Unknown,
    /// [`OrganismState::Stopped`].
    Stopped,
    /// [`OrganismState::Unavailable`].
    Unavailable,
    /// `OrganismState::Green`, but a party or a repository needs attention.
    Degraded,
    /// `OrganismState::Green`, without any problem.
    Running,
}

impl LiveView {
    /// Whether the latest poll has succeeded, and is recent.
    pub(crate) fn is_current(&self) -> bool {
        let is_fresh = self.read_at.is_some_and(|it| it.elapsed() <= VIEW_AGE_MAX);
        is_fresh && self.problem.is_none()
    }

    /// The state of the organism. An answer that is missing never counts as "nothing is stopped".
    pub(crate) fn condition(&self) -> OrganismCondition {
        match self.status.state {
            _ if !self.is_current() => OrganismCondition::Unknown,
            OrganismState::Stopped => OrganismCondition::Stopped,
            OrganismState::Unavailable => OrganismCondition::Unavailable,
            OrganismState::Green if self.status.problems.is_empty() => OrganismCondition::Running,
            OrganismState::Green | OrganismState::Attention => OrganismCondition::Degraded,
        }
    }

    /// Whether the sentinel or the actuator has a stop. Both answer while the nodes are down.
    pub(crate) fn has_stop_outside_journal(&self) -> bool {
        self.observed.outbox.iter().filter_map(SourceReply::seen).any(|it| !it.open.is_empty())
            || self.observed.hold.iter().filter_map(SourceReply::seen).any(|it| !it.held.is_empty())
    }

    /// The problems of the status. If the view is not current, returns a single outage that says why.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        if self.is_current() {
            return self.status.problems.clone();
        }
        let why = self.problem.as_deref().unwrap_or("it has no recent answer");
        let text = format!("the console cannot read the organism: {why}");
        vec![Problem::unavailable(text, "Run redlatch status")]
    }

    /// The page `/metrics`. If the view is not current, the page reports no party as running or as down.
    pub(crate) fn metrics(&self) -> String {
        let mut parties = health::parties(&self.status, self.rules.as_deref(), &self.observed);
        if !self.is_current() {
            parties.clear();
        }
        let backup_age_ms = self.backup_at_ms.map(|backup_at_ms| world::now_unix_ms().saturating_sub(backup_at_ms));
        health::metrics(&self.problems()) + &health::party_metrics(&parties, &self.observed, backup_age_ms)
    }

    /// The problems that need a person if they last: outages, and REDs whose stops are not complete.
    pub(crate) fn alarms(&self) -> Vec<Problem> {
        let mut problems = self.problems();
        problems.retain(|problem| {
            matches!(problem.effect, ProblemEffect::Unavailable | ProblemEffect::Attention) || problem.is_open_red()
        });
        problems
    }

    /// Whether a subject is the console's person, or another client of that person.
    pub(crate) fn is_mine(&self, subject: &str) -> bool {
        let mut subjects = self.rules.iter().flat_map(|it| &it.subjects);
        let found = subjects.find(|it| it.subject_id.as_str() == subject);
        self.person.as_deref() == Some(found.map_or(subject, |it| it.person().as_str()))
    }

    /// How many intents and missions wait for the console's person.
    pub(crate) fn question_count(&self) -> usize {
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
            && awaited(intent).contains(person)
    }
}

/// Whether persons have to decide an intent.
pub(crate) fn waits_for_people(intent: &v1::LiveIntent) -> bool {
    intent.stage == "frozen" && intent.variant == AuthorityVariant::Human.word() && !is_approved_landing(intent)
}

/// The persons whose approval would still help.
pub(crate) fn awaited(intent: &v1::LiveIntent) -> &[String] {
    intent.awaited.as_ref().map(|it| it.persons.as_slice()).unwrap_or_default()
}

/// Whether a landing has all its approvals. The stage does not show that: an approved review stays in the stage
/// `frozen`, and the landing's final intent starts in that stage with the review's approvers.
pub(crate) fn is_approved_landing(intent: &v1::LiveIntent) -> bool {
    intent.action == ActionClass::Land.word() && intent.approvers.len() >= intent.required.max(1) as usize
}

/// Reads the organism until the process ends.
pub(super) async fn follow(common: CommonOptions, views: Sender<Arc<LiveView>>) -> ! {
    let common = CommonOptions { deadline: ANSWER_SECONDS, ..common };
    let (sender, work) = watch::channel(Arc::default());
    tokio::select! {
        never = follow_organism(&common, views, work) => never,
        never = Box::pin(follow_work(&common, sender)) => never,
    }
}

/// Only this loop asks the brain, so a slow brain delays no view and no notification.
async fn follow_work(common: &CommonOptions, sender: Sender<Arc<WorkFacts>>) -> ! {
    loop {
        let work = match common.current_client("approver").await {
            Ok(client) => WorkFacts::read(&client).await,
            Err(_) => WorkFacts::default(),
        };
        sender.send_replace(Arc::new(work));
        world::sleep(WORK_INTERVAL).await;
    }
}

async fn follow_organism(common: &CommonOptions, views: Sender<Arc<LiveView>>, work: Receiver<Arc<WorkFacts>>) -> ! {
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
                read_stop_path(common, &mut view).await;
                Some(failure.text)
            }
        };
        let since = view.alarmed_since.unwrap_or_else(Monotonic::now);
        view.alarmed_since = (!view.alarms().is_empty()).then_some(since);
        views.send_replace(Arc::new(view));
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Asks only the sentinel and the actuator.
async fn read_stop_path(common: &CommonOptions, view: &mut LiveView) {
    let client = common.client("approver");
    let outbox = async { show::outbox(&client.clone()?).await };
    let hold = async { show::hold(&client.clone()?).await };
    let (outbox, hold) = futures::join!(outbox, hold);
    view.observed.outbox = Some(show::source_reply(outbox));
    view.observed.hold = Some(show::source_reply(hold));
}

/// Reads everything once, after replacing the reader if it is missing or older than `CLIENT_LIFETIME`.
async fn read(common: &CommonOptions, reader: &mut Option<ViewReader>, view: &mut LiveView) -> Result<(), Failure> {
    let is_old = |reader: &ViewReader| reader.opened_at.elapsed() > CLIENT_LIFETIME;
    if reader.as_ref().is_none_or(is_old) {
        *reader = Some(ViewReader::open(common, view).await?);
    }
    if let Some(reader) = reader {
        reader.read(view).await?;
        reader.client.restart_deadline();
        let queue = reader.client.queue();
        let (blocks, queue) = futures::join!(block::list(&reader.client, &reader.rules.constitution), queue);
        view.blocks = blocks.ok();
        view.queue = queue.ok().map(Arc::new);
    }
    Ok(())
}

/// The client that the polls use, with the rules that it has read last.
struct ViewReader {
    client: Client,
    opened_at: Monotonic,
    rules: Arc<InForce>,
    /// When the services were asked last.
    services_asked_at: Option<Monotonic>,
}

impl ViewReader {
    async fn open(common: &CommonOptions, view: &mut LiveView) -> Result<ViewReader, Failure> {
        let client = common.current_client("approver").await?;
        let in_force = client.in_force().await?;
        // The console also works with an operator's key, which may read but belongs to no person.
        view.person = match Person::new(&client).await {
            Ok(person) => Some(person.name().to_string()),
            Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
            Err(_) => None,
        };
        // Forget the cached stops, because after a recovery the same stop number may mean another stop.
        view.stops.clear();
        Ok(ViewReader { client, opened_at: Monotonic::now(), rules: Arc::new(in_force), services_asked_at: None })
    }

    /// Updates the view. Asks the nodes each time, and the services only every `SERVICES_INTERVAL`. Reads the rules
    /// again at that interval too, and whenever the stops or the autonomy epoch have changed.
    async fn read(&mut self, view: &mut LiveView) -> Result<(), Failure> {
        self.client.restart_deadline();
        let client = &self.client;
        let asked_at = self.services_asked_at;
        let are_services_due = asked_at.is_none_or(|it| it.elapsed() >= SERVICES_INTERVAL);
        let known_missions = view.missions.as_deref().unwrap_or_default();
        let facts = async {
            if are_services_due {
                observe::facts(client).await
            } else {
                Ok(observe::HealthFacts { status: status::of_nodes(client).await?, observed: view.observed.clone() })
            }
        };
        let backup =
            async { if are_services_due { Box::pin(status::report_backup(client)).await } else { view.backup_at_ms } };
        let (facts, backup_at_ms, intents, missions) = futures::join!(
            facts,
            backup,
            client.nodes.intents(client.deadline()),
            missions::read(client, &self.rules, known_missions),
        );
        view.backup_at_ms = backup_at_ms;
        if are_services_due {
            self.services_asked_at = Some(Monotonic::now());
            view.manifest = None;
        }
        // A failure to list the missions does not fail the poll.
        view.missions = missions.ok();
        let observe::HealthFacts { status: mut report, observed } = facts?;
        if report.nodes.iter().all(|it| it.unreachable.is_some()) {
            return Err(Failure::new(ExitCode::Unavailable, "no node answers"));
        }
        let has_changed = (&report.stops, report.autonomy_epoch) != (&view.status.stops, view.status.autonomy_epoch);
        client.restart_deadline();
        // Reading the rules needs a majority of the nodes. Without it, keep the earlier rules: the status reports the
        // missing majority.
        let mut fresh_rules = None;
        if (are_services_due || has_changed)
            && let Ok(rules) = client.in_force().await
        {
            self.rules = Arc::new(rules);
            fresh_rules = Some(&*self.rules);
        }
        report.judge(Some(&self.rules), &observed);
        if are_services_due {
            let now_ms = world::now_unix_ms();
            view.manifest = Some(manifest::assemble(&report, fresh_rules, &observed, now_ms).with_work(&view.work));
        }
        view.observed = observed;
        view.rules = Some(Arc::clone(&self.rules));
        view.origins = Some(origins(&self.rules));
        view.status = report;
        let grants = self.rules.grants.iter();
        let now = view.status.state_time();
        view.grants_running_out =
            grants.filter(|(grant, committed)| grant.is_running_out(*committed, now)).cloned().collect();
        view.intents = intents?.intents;
        view.stops = join_all(self.rules.stops.iter().map(|it| read_stop(client, it, &view.stops))).await;
        read_waiting(client, view).await;
        Ok(())
    }
}

/// The web addresses at which the constitution lets persons approve, for all relying parties.
fn origins(in_force: &InForce) -> Vec<String> {
    let constitution = &in_force.constitution;
    let relying_parties = constitution.relying_parties.iter();
    let origins = relying_parties.flat_map(|it| &it.origins);
    let origins = constitution.webauthn_origins.iter().chain(origins);
    origins.map(ToString::to_string).collect()
}

struct DecodedLeaf {
    position: u64,
    event: Event,
}

/// The leaf with this key. `None` if no node sends a readable leaf. The next poll asks again.
async fn read_leaf(client: &Client, key: IndexKey) -> Option<DecodedLeaf> {
    let at = v1::leaf_at::At::IndexKey(key.to_bytes());
    let (position, leaf) = client.nodes.leaf(at, client.deadline()).await.ok()?;
    Some(DecodedLeaf { position, event: Event::from_canonical(&leaf).ok()? })
}

/// A stop with the details from its leaf. Reuses the stop in `known` if that leaf was read before.
async fn read_stop(client: &Client, record: &StopInForce, known: &[StopRow]) -> StopRow {
    if let Some(known) = known.iter().find(|stop| stop.record == *record && stop.position.is_some()) {
        return known.clone();
    }
    let leaf = match record.cause {
        StopCause::Latch(latch) => read_leaf(client, IndexKey::Latch(latch)).await,
        StopCause::RootAct { number: act } => read_leaf(client, IndexKey::RootAct(act)).await,
        StopCause::ChainGap(_) | StopCause::ChainBreak(_) => None,
    };
    let stop = leaf.and_then(|leaf| StopRow::of_leaf(leaf.position, &leaf.event));
    stop.unwrap_or_else(|| StopRow::without_details(record))
}

/// Fills `view.waiting` from the `Frozen` leaves of the intents that wait for persons. Asks the nodes for these leaves,
/// because the index of the history may not have reached them yet.
async fn read_waiting(client: &Client, view: &mut LiveView) {
    let digests = || view.intents.iter().filter(|it| waits_for_people(it)).map(|it| &it.intent_digest);
    view.waiting.retain(|known, _| digests().any(|it| it == known));
    let missing = digests().filter(|it| !view.waiting.contains_key(*it));
    let missing = missing.filter_map(|bytes| bytes[..].try_into().ok().map(Digest));
    let keys = missing.map(|digest| IndexKey::Frozen(IntentDigest(digest)));
    for leaf in join_all(keys.take(FETCHES_MAX).map(|it| read_leaf(client, it))).await {
        if let Some(DecodedLeaf { position, event: Event::Frozen { digest, frozen_at: at, intent, .. } }) = leaf {
            view.waiting.insert(digest.0.0.to_vec(), ActionRow::new(digest, at, &intent, position));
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
        view.status.state = OrganismState::Green;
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
            awaited: Some(v1::Awaited { persons: vec!["alice".to_owned()] }),
            ..v1::LiveIntent::default()
        }
    }

    #[test]
    fn a_missing_or_old_answer_never_counts_as_running() {
        assert_eq!(running().condition(), OrganismCondition::Running);
        assert_eq!(LiveView::default().condition(), OrganismCondition::Unknown);
        let mut view = running();
        view.problem = Some("no node answers".to_owned());
        assert_eq!(view.condition(), OrganismCondition::Unknown);
        let mut view = running();
        view.status.state = OrganismState::Unavailable;
        assert_eq!(view.condition(), OrganismCondition::Unavailable);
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
