//! Answers the three daily questions in plain words: can we land, what waits for whom, and what is stopped.
//!
//! Nothing here is proven. A fact that no node has sent reads as unknown, and never as yes or as nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::text::cut_list;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::registry::alone_from;
use redlatch_types::event::{Event, Ground, GroundCause};
use redlatch_types::records::{ActionClass, Mode, OrganismKind, RedScope};
use redlatch_types::{Canonical, MissionNumber, Name};

use crate::answer::{Effect, LiveIntent, LiveIntents, Problem, QueueEntry, State, Status};
use crate::authenticator::command_for_person;
use crate::client::Client;
use crate::escape;
use crate::failure::Failure;
use crate::govern::red::show::verdict_of;
use crate::in_force::InForce;
use crate::inspect::health::NODES_HAVE_STOP;

/// How long the nodes may take for what the status itself does not have.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);
/// Most lines of one list.
const LINES_MAX: usize = 6;
/// Digits of an id in a sentence.
const SHORT_DIGITS: usize = 12;
const TOO_FEW_NODES: &str = "unknown: too few nodes answer";

/// A status, and what it means for people. Each answer has at least one line, and its texts are escaped.
#[derive(Clone, Debug)]
pub struct Overview {
    /// The status behind the answers.
    pub status: Status,
    /// Where changes can land. Names every problem that makes the organism unavailable.
    pub landing: Vec<String>,
    /// The decisions and landing requests that wait.
    pub waiting: Vec<String>,
    /// What is stopped, why, and how to go on.
    pub stops: Vec<String>,
    /// Whether `redlatch dev` has ended. The status then has no other news.
    pub has_dev_ended: bool,
}

impl Client {
    /// Like [`Client::status`], with the answers for people.
    ///
    /// # Errors
    /// [`Failure`] as from [`Client::status`]. A failure of any further call is a part of the answer.
    pub async fn overview(&self) -> Result<Overview, Failure> {
        let (status, rules) = self.status_with_rules().await?;
        if self.has_dev_ended()
            && let Some(start) = self.config().start_hint()
        {
            let unknown = vec!["unknown".to_owned()];
            let landing = vec![format!("no, {}", escape::line(&start))];
            return Ok(Overview { status, landing, waiting: unknown.clone(), stops: unknown, has_dev_ended: true });
        }
        let rules = rules.as_ref();
        let client = &self.with_deadline(self.deadline().min(DETAILS_TIMEOUT));
        let (waiting, grounds) = futures::join!(fetch_waiting(client, &status), fetch_grounds(client, rules));
        let landing = landing(&status, rules.map(|it| Repositories::of(it, status.state_time())));
        let stops = stops(&status, grounds);
        Ok(Overview { status, landing, waiting, stops, has_dev_ended: false })
    }
}

/// What the rules say about landings.
#[derive(Default)]
struct Repositories {
    names: BTreeSet<String>,
    stopped: Vec<RedScope>,
    needs_persons: bool,
    /// Where no agent has a usable grant to land, as after a reset.
    without_grant: BTreeSet<String>,
}

impl Repositories {
    fn of(rules: &InForce, now: u64) -> Repositories {
        let mut names = rules.gated_repositories();
        names.extend(rules.constitution.checks.iter().map(|it| &it.repository));
        Repositories {
            names: names.iter().map(ToString::to_string).collect(),
            without_grant: names.iter().filter(|it| !has_grant(rules, it, now)).map(ToString::to_string).collect(),
            stopped: rules.grounds.iter().flat_map(|it| it.scopes.clone()).collect(),
            needs_persons: rules.epoch.active_mode == Mode::HumanGated,
        }
    }

    fn is_stopped(&self, name: &str) -> bool {
        self.stopped.iter().any(|scope| match scope {
            RedScope::Everything | RedScope::ActionClass(ActionClass::Land) => true,
            RedScope::Repository(stopped) => stopped.as_str() == name,
            _ => false,
        })
    }
}

/// Whether any subject can use a grant to land in this repository at state time `now`.
fn has_grant(rules: &InForce, repository: &Name, now: u64) -> bool {
    rules.grants.iter().any(|(grant, _)| {
        alone_from(ActionClass::Land).is_some_and(|(tier, _)| grant.max_tier >= tier)
            && grant.action_classes.contains(&ActionClass::Land)
            && grant.reaches_into(repository)
            && rules.allows_more(grant, now)
    })
}

fn with_next(problem: &Problem) -> String {
    escape::line(&format!("{}. {}", problem.text, problem.next))
}

fn landing(status: &Status, repositories: Option<Repositories>) -> Vec<String> {
    let outages = Vec::from_iter(status.problems.iter().filter(|it| it.effect == Effect::Unavailable));
    let causes = outages.iter().copied().map(with_next);
    let Some(repositories) = repositories.filter(|_| outages.iter().all(|it| !it.repository.is_empty())) else {
        return std::iter::once("no".to_owned()).chain(causes).collect();
    };
    if repositories.names.is_empty() {
        return vec!["no: no repository is connected".to_owned()];
    }
    let answer = |name: &str| {
        if repositories.is_stopped(name) {
            "no, a stop blocks"
        } else if outages.iter().any(|it| it.repository == name) {
            "no, not in"
        } else if status.state == State::Stopped || !repositories.stopped.is_empty() {
            "only what no stop below covers, in"
        } else if repositories.needs_persons {
            "yes, after persons approve, in"
        } else if repositories.without_grant.contains(name) {
            "only with land --ask, because no agent has a usable grant, in"
        } else {
            "yes, in"
        }
    };
    let answers = BTreeSet::from_iter(repositories.names.iter().map(|it| answer(it)));
    let lines = answers.into_iter().map(|words| {
        let names = repositories.names.iter().filter(|it| answer(it) == words);
        format!("{words} {}", Vec::from_iter(names.map(|it| escape::value(it))).join(", "))
    });
    lines.chain(causes).collect()
}

/// The answer of a call. `None` if it fails or is late.
async fn in_time<T, E>(call: impl Future<Output = Result<T, E>>) -> Option<T> {
    world::timeout(DETAILS_TIMEOUT, call).await.ok()?.ok()
}

async fn fetch_waiting(client: &Client, status: &Status) -> Vec<String> {
    if !status.has_majority() {
        return vec![TOO_FEW_NODES.to_owned()];
    }
    let (intents, queue, missions) =
        futures::join!(in_time(client.intents()), in_time(client.queue()), fetch_missions(client));
    waiting(intents.map(|it| it.answer), queue.map(|it| it.entries), missions, client.genesis.kind)
}

/// One line for each mission that waits for persons.
async fn fetch_missions(client: &Client) -> Option<Vec<String>> {
    let mut missions = in_time(client.nodes.missions(None, client.left())).await?.missions;
    missions.retain(|it| matches!(it.next.as_str(), "confirm" | "judge" | "unready"));
    let numbers = Vec::from_iter(missions.into_iter().map(|it| MissionNumber(it.mission)));
    let steps = join_all(numbers.iter().take(LINES_MAX).map(|it| in_time(client.next_step(Some(*it))))).await;
    let lines = numbers.iter().enumerate().map(|(index, number)| {
        let names = steps.get(index).and_then(Option::as_ref).map(|it| it.who.clone()).unwrap_or_default();
        let id = number.id();
        let command = command_for_person(client.genesis.kind, format!("redlatch mission next {id}"));
        format!("for {}: mission {id}; see {command}", persons(&names, 1))
    });
    Some(lines.collect())
}

/// Says who can give the `missing` answers.
fn persons(names: &[String], missing: usize) -> String {
    match (names, missing) {
        ([], 0 | 1) => "a person".to_owned(),
        ([], _) => format!("{missing} persons"),
        (_, 0 | 1) => names.join(" or "),
        _ if missing >= names.len() => names.join(" and "),
        _ => format!("{missing} of {}", names.join(", ")),
    }
}

fn short(id: &str) -> &str {
    id.get(..SHORT_DIGITS).unwrap_or(id)
}

fn decision_line(intent: &LiveIntent, kind: OrganismKind) -> String {
    let missing = usize::try_from(intent.required).unwrap_or(usize::MAX).saturating_sub(intent.approvers.len());
    let who = persons(intent.awaited.as_deref().unwrap_or_default(), missing);
    let action = intent.action.replace('_', " ");
    let resource = intent.resource.replacen(" refs/heads/", " ", 1);
    let command = command_for_person(kind, format!("redlatch approve {}", short(&intent.intent)));
    format!("for {who}: {} proposes \"{action}\" in {resource}; answer with {command}", intent.proposer)
}

fn request_line(entry: &QueueEntry) -> String {
    let branch = entry.r#ref.trim_start_matches("refs/heads/");
    let state = entry.summary.lines().next().unwrap_or_default();
    format!("request {} of {} for {} {branch} {state}", short(&entry.request), entry.agent, entry.repository)
}

/// Lists what persons must decide before the other requests. A part is `None` if no node has sent it.
fn waiting(
    intents: Option<LiveIntents>,
    requests: Option<Vec<QueueEntry>>,
    missions: Option<Vec<String>>,
    kind: OrganismKind,
) -> Vec<String> {
    let parts = [
        (intents.as_ref().is_none_or(|it| it.is_cut), "unknown which decisions wait: try redlatch intent list"),
        (requests.is_none(), "unknown which landing requests wait: try redlatch queue"),
        (missions.is_none(), "unknown which missions wait: try redlatch mission list"),
    ];
    let intents = intents.map(|it| it.intents).unwrap_or_default();
    let decisions = Vec::from_iter(intents.iter().rev().filter(|it| it.waits_for_persons()));
    let mut requests = requests.unwrap_or_default();
    requests.retain(|request| decisions.iter().all(|it| request.intent.as_ref() != Some(&it.intent)));
    let mut lines = Vec::from_iter(decisions.iter().map(|it| decision_line(it, kind)));
    lines.extend(missions.unwrap_or_default());
    lines.extend(requests.iter().map(request_line));
    let is_long = lines.len() > LINES_MAX;
    let mut lines = cut_list(lines.iter().map(|it| escape::value(it)), LINES_MAX);
    lines.extend(is_long.then(|| "see redlatch intent list, redlatch queue and redlatch mission list".to_owned()));
    lines.extend(parts.into_iter().filter(|(is_unknown, _)| *is_unknown).map(|(_, line)| line.to_owned()));
    if lines.is_empty() { vec!["nothing".to_owned()] } else { lines }
}

/// One line for each stop that persons must end: what it covers, and why. `None` without the rules.
async fn fetch_grounds(client: &Client, rules: Option<&InForce>) -> Option<Vec<String>> {
    let rules = rules?;
    let causes = join_all(rules.grounds.iter().take(LINES_MAX).map(|it| fetch_cause(client, rules, it))).await;
    let lines = rules.grounds.iter().enumerate().map(|(index, ground)| {
        let scopes = Vec::from_iter(ground.scopes.iter().map(scope_words)).join(", ");
        let cause = causes.get(index).and_then(Option::as_deref).unwrap_or("; no node has sent the reason");
        format!("{} is stopped{cause}", escape::value(&scopes))
    });
    Some(cut_list(lines, LINES_MAX))
}

fn scope_words(scope: &RedScope) -> String {
    match scope {
        RedScope::Everything => "everything".to_owned(),
        RedScope::Repository(name) => format!("the repository {name}"),
        RedScope::Subject(name) => format!("the work of {name}"),
        RedScope::Mission(id) => format!("mission {id}"),
        RedScope::ActionClass(class) => format!("every action \"{class}\""),
        RedScope::Intent(id) => format!("the proposal {}", short(&id.to_string())),
    }
}

/// The end of a sentence that says who has ordered a stop, and why. `None` if no node sends its journal event.
async fn fetch_cause(client: &Client, rules: &InForce, ground: &Ground) -> Option<String> {
    let key = match ground.cause {
        GroundCause::Latch(latch) => IndexKey::Latch(latch),
        GroundCause::RootAct(act) => IndexKey::RootAct(act),
        GroundCause::ChainGap(_) => return Some(", because an earlier order to stop is missing".to_owned()),
        GroundCause::ChainBreak(_) => return Some(", because two orders to stop contradict each other".to_owned()),
    };
    let (_, leaf) = in_time(client.leaf(&key)).await?;
    let (by, words) = match &Event::from_canonical(&leaf).ok()? {
        Event::RedLatched(_, _, _, envelope) => {
            let (_, red) = verdict_of(envelope)?;
            let officer = rules.subjects.iter().find(|it| red.is_ordered_by(&it.subject_id));
            (officer.map(|it| format!(" by {}", it.subject_id)).unwrap_or_default(), red.reason.to_string())
        }
        Event::RootActed(act, ..) => (" by the root key".to_owned(), act.reason.to_string()),
        _ => return None,
    };
    Some(format!("{by}: \"{}\"", escape::prose(&words).replace('"', "'")))
}

fn stops(status: &Status, grounds: Option<Vec<String>>) -> Vec<String> {
    let has_rules = grounds.is_some();
    let mut lines = grounds.unwrap_or_default();
    let has_grounds = !lines.is_empty();
    let problems = status.problems.iter().filter(|it| it.effect == Effect::Stopped);
    let others = problems.filter(|it| !has_grounds || it.text != NODES_HAVE_STOP);
    lines.extend(cut_list(others.map(|it| escape::line(&it.text)), LINES_MAX));
    let misses_sentinel = |it: &Problem| it.effect == Effect::Unavailable && it.party.starts_with("sentinel/");
    let last = if has_grounds {
        "to go on, run redlatch propose reset --cause TEXT, and let persons approve it; details: redlatch red show"
    } else if !lines.is_empty() {
        "details: redlatch red show"
    } else if !status.has_majority() {
        TOO_FEW_NODES
    } else if !has_rules || status.problems.iter().any(misses_sentinel) {
        "unknown: the nodes have none, but the sentinel may have one"
    } else {
        "none"
    };
    lines.push(last.to_owned());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::Node;

    const KIND: OrganismKind = OrganismKind::Development;

    fn status(state: State, problems: Vec<Problem>) -> Status {
        let nodes = vec![Node { role: "leader".to_owned(), ..Node::default() }];
        Status { state, problems, nodes, ..Status::default() }
    }

    fn repositories(stopped: &[&str]) -> Option<Repositories> {
        let stopped = stopped.iter().map(|it| it.parse::<RedScope>().expect("a scope")).collect();
        Some(Repositories { names: ["app", "lib"].map(str::to_owned).into(), stopped, ..Repositories::default() })
    }

    fn decision(digit: char) -> LiveIntent {
        LiveIntent {
            intent: digit.to_string().repeat(64),
            stage: "frozen".to_owned(),
            decided_by: "HUMAN".to_owned(),
            action: "land".to_owned(),
            change: String::new(),
            resource: "app refs/heads/main".to_owned(),
            proposer: "robin".to_owned(),
            risk: String::new(),
            approvers: Vec::new(),
            required: 1,
            decliners: Vec::new(),
            awaited: Some(vec!["anna".to_owned(), "ben".to_owned()]),
            expires_at: String::new(),
        }
    }

    #[test]
    fn says_yes_only_for_a_repository_without_an_outage_or_a_stop() {
        assert_eq!(landing(&status(State::Green, Vec::new()), repositories(&[])), ["yes, in app, lib"]);
        assert_eq!(landing(&status(State::Unavailable, Vec::new()), None), ["no"]);

        let general = Problem::unavailable("no runner", "Start it");
        let local = Problem { repository: "app".to_owned(), ..general.clone() };
        let during = |problem| landing(&status(State::Unavailable, vec![problem]), repositories(&[]));
        assert_eq!(during(general), ["no", "no runner. Start it"]);
        assert_eq!(during(local), ["no, not in app", "yes, in lib", "no runner. Start it"]);

        let stopped = landing(&status(State::Stopped, Vec::new()), repositories(&["repository:app"]));
        assert_eq!(stopped, ["no, a stop blocks app", "only what no stop below covers, in lib"]);
        // The rules can be newer than the state.
        let newer = landing(&status(State::Green, Vec::new()), repositories(&["subject:robin"]));
        assert_eq!(newer, ["only what no stop below covers, in app, lib"]);

        let lowered = repositories(&[]).map(|it| Repositories { without_grant: ["app".to_owned()].into(), ..it });
        let only_asked = "only with land --ask, because no agent has a usable grant, in app";
        assert_eq!(landing(&status(State::Green, Vec::new()), lowered), [only_asked, "yes, in lib"]);
    }

    #[test]
    fn names_persons_and_their_command_in_a_bounded_list() {
        let listed =
            |intents| waiting(Some(LiveIntents { intents, is_cut: false }), Some(Vec::new()), Some(Vec::new()), KIND);
        assert_eq!(listed(Vec::new()), ["nothing"]);
        let line = "for anna or ben: robin proposes \"land\" in app main; answer with redlatch approve 111111111111";
        assert_eq!(listed(vec![decision('1')]), [line]);
        let long = listed(('0'..='9').map(decision).collect());
        assert_eq!((long.len(), long[LINES_MAX - 1].as_str()), (LINES_MAX + 1, "and 5 more"));
    }

    #[test]
    fn a_missing_answer_reads_as_unknown() {
        let lines = waiting(None, None, None, KIND);
        assert!(lines.len() == 3 && lines.iter().all(|it| it.starts_with("unknown")), "{lines:?}");
        assert_eq!(stops(&Status::default(), None), [TOO_FEW_NODES]);
        let silent = Problem { party: "sentinel/s".to_owned(), ..Problem::unavailable("down", "Start it") };
        assert!(stops(&status(State::Unavailable, vec![silent]), Some(Vec::new()))[0].starts_with("unknown"));
        assert!(stops(&status(State::Unavailable, Vec::new()), None)[0].starts_with("unknown"));
        assert_eq!(stops(&status(State::Green, Vec::new()), Some(Vec::new())), ["none"]);
    }
}
