//! Answers the three daily questions in plain words: can we land, what waits for whom, and what is stopped.
//!
//! `redlatch status` shows these answers to people. They leave out the name of an organism's only repository.
//!
//! The facts are not verified. If no node has sent a fact, the answer says "unknown", and never "yes" or "nothing".

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::text::cut_list;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::registry::autonomy_threshold;
use redlatch_types::event::{Event, StopCause, StopInForce};
use redlatch_types::records::{ActionClass, Mode, OrganismKind, RedScope};
use redlatch_types::{Canonical, MissionNumber, Name};

use super::JudgedStatus;
use crate::answer::{LiveIntent, LiveIntents, OrganismState, OrganismStatus, Problem, ProblemEffect, QueueEntry};
use crate::authenticator::command_for_person;
use crate::client::Client;
use crate::escape;
use crate::failure::Failure;
use crate::govern::red::show::verdict_of;
use crate::in_force::InForce;
use crate::inspect::health::NODES_HAVE_STOP;

/// How long the nodes may take for the details that the status lacks, such as waiting intents and the reasons of stops.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);
/// Most lines of one list.
const LINES_MAX: usize = 6;
/// Digits of an id in a sentence.
const SHORT_DIGITS: usize = 12;
/// Digits of a commit in a sentence.
const COMMIT_DIGITS: usize = 7;
const NOTHING: &str = "nothing";
const TOO_FEW_NODES: &str = "unknown: too few nodes answer";

/// A status, and what it means for people. Each answer has at least one line, and its texts are escaped.
#[derive(Clone, Debug)]
pub struct Overview {
    /// The status behind the answers.
    pub status: OrganismStatus,
    /// Where changes can land. Names every problem that makes the organism unavailable.
    pub landing: Vec<String>,
    /// The decisions and landing requests that wait.
    pub waiting: Vec<String>,
    /// What is stopped, why, and how to go on.
    pub stops: Vec<String>,
    /// Whether `redlatch dev` has ended. If so, the answers say only how to start it again.
    pub has_dev_ended: bool,
}

impl Overview {
    /// The last line of [`Overview::stops`] if anything is stopped.
    pub const STOP_DETAILS: &str = "details: redlatch red show";
}

impl Client {
    /// Like [`Client::status`], with the answers for people.
    ///
    /// # Errors
    /// [`Failure`] as from [`Client::status`]. If a call for further details fails, the answer says that these details
    /// are unknown.
    pub async fn overview(&self) -> Result<Overview, Failure> {
        let JudgedStatus { status, rules } = self.status_with_rules().await?;
        if self.has_dev_ended()
            && let Some(start) = self.config().start_hint()
        {
            let unknown = vec!["unknown".to_owned()];
            let landing = vec![format!("no, {}", escape::line(&start))];
            return Ok(Overview { status, landing, waiting: unknown.clone(), stops: unknown, has_dev_ended: true });
        }
        let rules = rules.as_ref();
        let client = &self.with_deadline(self.deadline().min(DETAILS_TIMEOUT));
        let failing = rules.and_then(|rules| self.config().repository_with_failed_trial(rules));
        let repositories = rules.map(|rules| LandingRules { failing, ..LandingRules::of(rules, status.state_time()) });
        let only_repository = repositories.as_ref().and_then(LandingRules::only_repository);
        let (WaitingLines { lines: waiting, reset }, stop_lines) =
            futures::join!(fetch_waiting(client, &status, rules, only_repository), fetch_stop_lines(client, rules));
        let landing = landing(&status, repositories);
        let stops = stops(&status, stop_lines, reset);
        Ok(Overview { status, landing, waiting, stops, has_dev_ended: false })
    }
}

/// What the rules say about landings.
#[derive(Default)]
struct LandingRules {
    names: BTreeSet<String>,
    /// The scopes of all stops in force.
    stopped: Vec<RedScope>,
    /// Whether the mode makes persons decide every landing.
    needs_persons: bool,
    /// The repositories in which no agent has a usable grant to land, as after a reset.
    without_grant: BTreeSet<String>,
    /// The repository whose check has failed in the trial of `redlatch dev`.
    failing: Option<String>,
}

impl LandingRules {
    fn of(rules: &InForce, now: u64) -> LandingRules {
        let mut names = rules.gated_repositories();
        names.extend(rules.constitution.checks.iter().map(|it| &it.repository));
        LandingRules {
            names: names.iter().map(ToString::to_string).collect(),
            without_grant: names.iter().filter(|it| !has_grant(rules, it, now)).map(ToString::to_string).collect(),
            stopped: rules.stops.iter().flat_map(|it| it.scopes.clone()).collect(),
            needs_persons: rules.epoch.active_mode == Mode::HumanGated,
            failing: None,
        }
    }

    /// The name of the repository, if there is exactly one.
    fn only_repository(&self) -> Option<&str> {
        self.names.first().filter(|_| self.names.len() == 1).map(String::as_str)
    }

    fn is_stopped(&self, name: &str) -> bool {
        self.stopped.iter().any(|scope| match scope {
            RedScope::Everything | RedScope::ActionClass(ActionClass::Land) => true,
            RedScope::Repository(stopped) => stopped.as_str() == name,
            _ => false,
        })
    }
}

/// Whether any subject can use a grant to land without a person in this repository at state time `now`.
fn has_grant(rules: &InForce, repository: &Name, now: u64) -> bool {
    rules.grants.iter().any(|(grant, _)| {
        autonomy_threshold(ActionClass::Land).is_some_and(|threshold| grant.max_tier >= threshold.tier)
            && grant.action_classes.contains(&ActionClass::Land)
            && grant.reaches_into(repository)
            && rules.allows_more(grant, now)
    })
}

/// The text of a problem, followed by its next step.
fn with_next(problem: &Problem) -> String {
    escape::line(&format!("{}. {}", problem.text, problem.next))
}

/// Answers "can we land?". Repositories with the same answer share a line, and the causes of outages follow.
fn landing(status: &OrganismStatus, repositories: Option<LandingRules>) -> Vec<String> {
    // Work can land in an open repository. The status names such a repository above these lines.
    let open = status.open_repositories();
    let outages = Vec::from_iter(
        status
            .problems
            .iter()
            .filter(|problem| problem.effect == ProblemEffect::Unavailable && !open.contains(problem)),
    );
    let causes = outages.iter().copied().map(with_next);
    // The answer is a plain "no" if the rules are unknown, or if an outage is not limited to one repository.
    let Some(repositories) = repositories.filter(|_| outages.iter().all(|it| !it.repository.is_empty())) else {
        return std::iter::once("no".to_owned()).chain(causes).collect();
    };
    if repositories.names.is_empty() {
        return vec!["no: no repository is connected".to_owned()];
    }
    // Returns the answer for one repository, and the words that go between that answer and a list of repositories.
    let answer = |name: &str| {
        if repositories.is_stopped(name) {
            ("no, a stop blocks landings", " in")
        } else if outages.iter().any(|it| it.repository == name) {
            ("no", ", not in")
        } else if status.state == OrganismState::Stopped || !repositories.stopped.is_empty() {
            ("only what no stop below covers", ", in")
        } else if !repositories.needs_persons && repositories.without_grant.contains(name) {
            ("only with a person's approval (land --ask), because no agent may land alone", ", in")
        } else if repositories.failing.as_deref() == Some(name) {
            ("only if the check passes, but it failed when dev tried it (see WARNING below)", ", in")
        } else if repositories.needs_persons {
            ("yes, after persons approve", ", in")
        } else {
            ("yes", ", in")
        }
    };
    let answers = BTreeSet::from_iter(repositories.names.iter().map(|it| answer(it)));
    let lines = answers.into_iter().map(|(words, link)| {
        if repositories.only_repository().is_some() {
            return words.to_owned();
        }
        let names = repositories.names.iter().filter(|it| answer(it) == (words, link));
        format!("{words}{link} {}", Vec::from_iter(names.map(|it| escape::value(it))).join(", "))
    });
    lines.chain(causes).collect()
}

/// The answer of a call. `None` if it fails or is late.
async fn in_time<T, E>(call: impl Future<Output = Result<T, E>>) -> Option<T> {
    world::timeout(DETAILS_TIMEOUT, call).await.ok()?.ok()
}

/// The answer to "what waits for whom?".
struct WaitingLines {
    lines: Vec<String>,
    /// If a proposal to end all stops is waiting, the command that approves it.
    reset: Option<String>,
}

async fn fetch_waiting(
    client: &Client,
    status: &OrganismStatus,
    rules: Option<&InForce>,
    only_repository: Option<&str>,
) -> WaitingLines {
    if !status.has_majority() {
        return WaitingLines { lines: vec![TOO_FEW_NODES.to_owned()], reset: None };
    }
    let (intents, queue, missions) =
        futures::join!(in_time(client.intents()), in_time(client.timed_queue()), fetch_missions(client));
    let intents = intents.map(|it| it.answer);
    let kind = client.genesis.kind;
    let stop_numbers = Vec::from_iter(rules.iter().flat_map(|it| &it.stops).map(|it| it.number.to_string()));
    let reset = intents.iter().flat_map(|it| &it.intents).find(|it| would_end_all(it, &stop_numbers));
    let reset = reset.map(|reset| command_for_person(kind, format!("redlatch approve {}", short(&reset.intent))));
    let mut lines = waiting(intents, queue.map(|it| it.entries), missions, kind, only_repository);
    lines.retain(|line| status.unresolved.is_empty() || line != NOTHING);
    let unresolved = status
        .unresolved
        .iter()
        .map(|action| format!("{} has an unknown outcome: {}", action.action, action.command()));
    let unresolved = cut_list(unresolved.map(|it| escape::line(&it)), LINES_MAX);
    WaitingLines { lines: unresolved.into_iter().chain(lines).collect(), reset }
}

/// Whether the intent is a reset that waits for persons, and that would end all stops with these numbers.
fn would_end_all(intent: &LiveIntent, numbers: &[String]) -> bool {
    // The description of a reset begins like "clear ground 1, 2;".
    let listed = intent.change.strip_prefix("clear ground ").and_then(|it| it.split_once(';'));
    intent.waits_for_persons()
        && intent.action == "reset_frozen"
        && listed.is_some_and(|(listed, _)| numbers.iter().all(|number| listed.split(", ").any(|it| it == number)))
}

/// One line for each mission that waits for persons. `None` if no node lists the missions in time.
async fn fetch_missions(client: &Client) -> Option<Vec<String>> {
    let mut missions = in_time(client.nodes.missions(None, client.left())).await?.missions;
    missions.retain(|mission| matches!(mission.next.as_str(), "confirm" | "judge" | "unready"));
    let numbers = Vec::from_iter(missions.into_iter().map(|it| MissionNumber(it.mission)));
    let steps = join_all(numbers.iter().take(LINES_MAX).map(|number| in_time(client.next_step(Some(*number))))).await;
    let lines = numbers.iter().enumerate().map(|(index, number)| {
        let names = steps.get(index).and_then(Option::as_ref).map(|it| it.who.clone()).unwrap_or_default();
        let id = number.id();
        let command = command_for_person(client.genesis.kind, format!("redlatch mission next {id}"));
        format!("for {}: mission {id}; see {command}", persons(&names, 1))
    });
    Some(lines.collect())
}

/// Says in words who must still answer, such as "anna or ben". `names` are the persons who can answer, and may be empty
/// if they are unknown. `missing` is the number of answers that are still needed.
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

/// Says which commit should land where. Leaves out the name of `only_repository`.
fn asks_to_land(commit: &str, repository: &str, reference: &str, only_repository: Option<&str>) -> String {
    let digits = commit.get(..COMMIT_DIGITS).filter(|prefix| prefix.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let branch = reference.strip_prefix("refs/heads/").unwrap_or(reference);
    let in_repository = if only_repository == Some(repository) { String::new() } else { format!(" in {repository}") };
    format!("asks to land {} on {branch}{in_repository}", digits.unwrap_or("a change"))
}

/// What the proposer wants, with a plain verb for the common actions.
fn proposal_words(intent: &LiveIntent, only_repository: Option<&str>) -> String {
    let verb = match (intent.action.as_str(), intent.resource.split_once(' ')) {
        ("land", Some((repository, reference))) => {
            let commit = intent.change.rsplit(' ').next().unwrap_or_default();
            return asks_to_land(commit, repository, reference, only_repository);
        }
        ("reset_frozen", _) => "end the stop",
        ("grant_change", _) => "change what an agent may do alone",
        ("constitution_amend", _) => "change the rules",
        ("subject_change", _) => "change who takes part",
        ("key_change", _) => "change a person's keys",
        (action, _) => return format!("proposes \"{}\" in {}", action.replace('_', " "), intent.resource),
    };
    format!("asks to {verb}")
}

fn decision_line(intent: &LiveIntent, kind: OrganismKind, only_repository: Option<&str>) -> String {
    let missing = usize::try_from(intent.required).unwrap_or(usize::MAX).saturating_sub(intent.approvers.len());
    let who = persons(&intent.awaited, missing);
    let id = short(&intent.intent);
    let command = command_for_person(kind, format!("redlatch approve {id} or redlatch decline {id} --reason TEXT"));
    format!("for {who}: {} {}; answer with {command}", intent.proposer, proposal_words(intent, only_repository))
}

fn request_line(entry: &QueueEntry, only_repository: Option<&str>) -> String {
    let wish = asks_to_land(&entry.head, &entry.repository, &entry.r#ref, only_repository);
    let state = entry.summary.lines().next().unwrap_or_default();
    format!("{} {wish}; request {} {state}", entry.agent, short(&entry.request))
}

/// Lists what waits: first the intents and missions that persons must decide, then the other landing requests.
///
/// `intents`, `requests` or `missions` is `None` if no node has sent that list. A last line then says that it is
/// unknown.
fn waiting(
    intents: Option<LiveIntents>,
    requests: Option<Vec<QueueEntry>>,
    missions: Option<Vec<String>>,
    kind: OrganismKind,
    only_repository: Option<&str>,
) -> Vec<String> {
    let parts = [
        (intents.is_none(), "unknown which decisions wait: try redlatch intent list"),
        (requests.is_none(), "unknown which landing requests wait: try redlatch queue"),
        (missions.is_none(), "unknown which missions wait: try redlatch mission list"),
    ];
    let intents = intents.map(|it| it.intents).unwrap_or_default();
    let decisions = Vec::from_iter(intents.iter().rev().filter(|it| it.waits_for_persons()));
    let mut requests = requests.unwrap_or_default();
    // Leave out a request whose intent is already listed as a decision.
    requests.retain(|request| decisions.iter().all(|decision| request.intent.as_ref() != Some(&decision.intent)));
    let mut lines = Vec::from_iter(decisions.iter().map(|decision| decision_line(decision, kind, only_repository)));
    lines.extend(missions.unwrap_or_default());
    lines.extend(requests.iter().map(|it| request_line(it, only_repository)));
    let is_long = lines.len() > LINES_MAX;
    let mut lines = cut_list(lines.iter().map(|it| escape::value(it)), LINES_MAX);
    lines.extend(is_long.then(|| "see redlatch intent list, redlatch queue and redlatch mission list".to_owned()));
    lines.extend(parts.into_iter().filter(|(is_unknown, _)| *is_unknown).map(|(_, line)| line.to_owned()));
    if lines.is_empty() { vec![NOTHING.to_owned()] } else { lines }
}

/// The stops that persons must end.
#[derive(Default)]
struct StopLines {
    /// One line for each stop: what it covers, and why.
    lines: Vec<String>,
    /// The scopes of all these stops, as text.
    scopes: Vec<String>,
}

impl StopLines {
    fn already_say(&self, problem: &Problem) -> bool {
        let is_all_stopped = self.scopes.iter().any(|it| it == "everything");
        (!self.lines.is_empty() && problem.text == NODES_HAVE_STOP)
            || (is_all_stopped && problem.party.starts_with("actuator/"))
    }
}

/// Describes the stops in force, and asks the nodes for their reasons. Returns `None` if the rules are unknown.
async fn fetch_stop_lines(client: &Client, rules: Option<&InForce>) -> Option<StopLines> {
    let rules = rules?;
    let causes = join_all(rules.stops.iter().take(LINES_MAX).map(|it| fetch_cause(client, rules, it))).await;
    let lines = rules.stops.iter().enumerate().map(|(index, stop)| {
        let scopes = Vec::from_iter(stop.scopes.iter().map(scope_words)).join(", ");
        let cause = causes.get(index).and_then(Option::as_deref).unwrap_or("; no node has sent the reason");
        format!("{} is stopped{cause}", escape::value(&scopes))
    });
    let scopes = rules.stops.iter().flat_map(|it| &it.scopes).map(ToString::to_string).collect();
    Some(StopLines { lines: cut_list(lines, LINES_MAX), scopes })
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
async fn fetch_cause(client: &Client, rules: &InForce, stop: &StopInForce) -> Option<String> {
    let key = match stop.cause {
        StopCause::Latch(latch) => IndexKey::Latch(latch),
        StopCause::RootAct { number: act } => IndexKey::RootAct(act),
        StopCause::ChainGap(_) => return Some(", because an earlier order to stop is missing".to_owned()),
        StopCause::ChainBreak(_) => return Some(", because two orders to stop contradict each other".to_owned()),
    };
    let (_, leaf) = in_time(client.leaf(&key)).await?;
    let (by, words) = match &Event::from_canonical(&leaf).ok()? {
        Event::RedLatched { envelope, .. } => {
            let red = verdict_of(envelope)?;
            let officer = rules.subjects.iter().find(|it| red.is_ordered_by(&it.subject_id));
            (officer.map(|it| format!(" by {}", it.subject_id)).unwrap_or_default(), red.reason.to_string())
        }
        Event::RootActed { act, .. } => (" by the root key".to_owned(), act.reason.to_string()),
        _ => return None,
    };
    Some(format!("{by}: \"{}\"", escape::prose(&words).replace('"', "'")))
}

/// Answers "what is stopped?". `stop_lines` is `None` if the rules are unknown. `reset` is the command that approves a
/// waiting proposal to end all stops, if there is such a proposal.
fn stops(status: &OrganismStatus, stop_lines: Option<StopLines>, reset: Option<String>) -> Vec<String> {
    let has_rules = stop_lines.is_some();
    let stop_lines = stop_lines.unwrap_or_default();
    let others = status
        .problems
        .iter()
        .filter(|problem| problem.effect == ProblemEffect::Stopped && !stop_lines.already_say(problem));
    let mut lines = stop_lines.lines.clone();
    lines.extend(cut_list(others.map(|it| escape::line(&it.text)), LINES_MAX));
    if !stop_lines.lines.is_empty() {
        lines.push(match reset {
            Some(command) => format!("to go on, persons must approve the proposal to end the stop: {command}"),
            None => "to go on, run redlatch propose reset --cause TEXT, and let persons approve it".to_owned(),
        });
    }
    let misses_sentinel =
        |problem: &Problem| problem.effect == ProblemEffect::Unavailable && problem.party.starts_with("sentinel/");
    let last = if !lines.is_empty() {
        Overview::STOP_DETAILS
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
    use crate::answer::NodeStatusView;

    const KIND: OrganismKind = OrganismKind::Development;

    fn status(state: OrganismState, problems: Vec<Problem>) -> OrganismStatus {
        let nodes = vec![NodeStatusView { role: "leader".to_owned(), ..NodeStatusView::default() }];
        OrganismStatus { state, problems, nodes, ..OrganismStatus::default() }
    }

    fn repositories(stopped: &[&str]) -> Option<LandingRules> {
        let stopped = stopped.iter().map(|it| it.parse::<RedScope>().expect("a scope")).collect();
        Some(LandingRules { names: ["app", "lib"].map(str::to_owned).into(), stopped, ..LandingRules::default() })
    }

    fn decision(digit: char) -> LiveIntent {
        LiveIntent {
            intent: digit.to_string().repeat(64),
            stage: "frozen".to_owned(),
            decided_by: "HUMAN".to_owned(),
            action: "land".to_owned(),
            change: format!("from {} to {}", "a".repeat(40), "b".repeat(40)),
            resource: "app refs/heads/main".to_owned(),
            proposer: "robin".to_owned(),
            risk: String::new(),
            approvers: Vec::new(),
            required: 1,
            decliners: Vec::new(),
            awaited: vec!["anna".to_owned(), "ben".to_owned()],
            expires_at: String::new(),
        }
    }

    #[test]
    fn says_yes_only_for_a_repository_without_an_outage_or_a_stop() {
        assert_eq!(landing(&status(OrganismState::Green, Vec::new()), repositories(&[])), ["yes, in app, lib"]);
        assert_eq!(landing(&status(OrganismState::Unavailable, Vec::new()), None), ["no"]);

        let general = Problem::unavailable("no runner", "Start it");
        let local = Problem { repository: "app".to_owned(), ..general.clone() };
        let during = |problem| landing(&status(OrganismState::Unavailable, vec![problem]), repositories(&[]));
        assert_eq!(during(general), ["no", "no runner. Start it"]);
        assert_eq!(during(local), ["no, not in app", "yes, in lib", "no runner. Start it"]);

        let stopped = landing(&status(OrganismState::Stopped, Vec::new()), repositories(&["repository:app"]));
        assert_eq!(stopped, ["no, a stop blocks landings in app", "only what no stop below covers, in lib"]);
        // The rules can be newer than the state.
        let newer = landing(&status(OrganismState::Green, Vec::new()), repositories(&["subject:robin"]));
        assert_eq!(newer, ["only what no stop below covers, in app, lib"]);

        let lowered = repositories(&[]).map(|it| LandingRules { without_grant: ["app".to_owned()].into(), ..it });
        let only_asked = "only with a person's approval (land --ask), because no agent may land alone, in app";
        assert_eq!(landing(&status(OrganismState::Green, Vec::new()), lowered), [only_asked, "yes, in lib"]);
    }

    #[test]
    fn names_persons_and_their_command_in_a_bounded_list() {
        let listed = |intents| {
            waiting(Some(LiveIntents { intents, is_cut: false }), Some(Vec::new()), Some(Vec::new()), KIND, None)
        };
        assert_eq!(listed(Vec::new()), ["nothing"]);
        let line = "for anna or ben: robin asks to land bbbbbbb on main in app; answer with redlatch approve \
                    111111111111 or redlatch decline 111111111111 --reason TEXT";
        assert_eq!(listed(vec![decision('1')]), [line]);
        let long = listed(('0'..='9').map(decision).collect());
        assert_eq!((long.len(), long[LINES_MAX - 1].as_str()), (LINES_MAX + 1, "and 5 more"));
    }

    #[test]
    fn leaves_out_the_only_repository_and_says_no_yes_after_a_failed_trial() {
        let green = status(OrganismState::Green, Vec::new());
        let one = |failing| Some(LandingRules { names: ["app".to_owned()].into(), failing, ..LandingRules::default() });
        assert_eq!(landing(&green, one(None)), ["yes"]);
        assert!(landing(&green, one(Some("app".to_owned())))[0].starts_with("only if the check passes"));
        assert_eq!(proposal_words(&decision('1'), Some("app")), "asks to land bbbbbbb on main");
    }

    #[test]
    fn names_a_stop_once_and_asks_for_no_second_reset() {
        let blocked = Problem {
            effect: ProblemEffect::Stopped,
            party: "actuator/a".to_owned(),
            ..Problem::unavailable("blocks subject:robin", "")
        };
        let stopped = status(OrganismState::Stopped, vec![blocked]);
        let stop_lines =
            |scope: &str| Some(StopLines { lines: vec!["stopped".to_owned()], scopes: vec![scope.to_owned()] });
        let next = "to go on, persons must approve the proposal to end the stop: command";
        let lines = stops(&stopped, stop_lines("everything"), Some("command".to_owned()));
        assert_eq!(lines, ["stopped", next, Overview::STOP_DETAILS]);
        let lines = stops(&stopped, stop_lines("subject:sam"), None);
        assert!(lines[1].ends_with("subject:robin") && lines[2].contains("propose reset"), "{lines:?}");

        let change = "clear ground 1, 2; cause: 3".to_owned();
        let reset = LiveIntent { action: "reset_frozen".to_owned(), change, ..decision('1') };
        assert_eq!(proposal_words(&reset, None), "asks to end the stop");
        assert!(would_end_all(&reset, &["1", "2"].map(str::to_owned)));
        assert!(!would_end_all(&reset, &["2", "3"].map(str::to_owned)));
    }

    #[test]
    fn a_missing_answer_reads_as_unknown() {
        let lines = waiting(None, None, None, KIND, None);
        assert!(lines.len() == 3 && lines.iter().all(|it| it.starts_with("unknown")), "{lines:?}");
        assert_eq!(stops(&OrganismStatus::default(), None, None), [TOO_FEW_NODES]);
        let silent = Problem { party: "sentinel/s".to_owned(), ..Problem::unavailable("down", "Start it") };
        assert!(
            stops(&status(OrganismState::Unavailable, vec![silent]), Some(StopLines::default()), None)[0]
                .starts_with("unknown")
        );
        assert!(stops(&status(OrganismState::Unavailable, Vec::new()), None, None)[0].starts_with("unknown"));
        assert_eq!(stops(&status(OrganismState::Green, Vec::new()), Some(StopLines::default()), None), ["none"]);
    }
}
