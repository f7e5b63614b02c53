//! Builds the sentence that says what a live mission waits for, such as "m1 waits for a runner to verify step 2". Every
//! view of a mission shows this sentence. It relies on the nodes' answers, and checks no receipt.
//!
//! The sentence starts from the node's `next`, whose values the journal's `NextAct` explains.

use redlatch_journal::IndexKey;
use redlatch_journal::evidence::MissingEvidence;
use redlatch_journal::mission::Mission;
use redlatch_proto::v1;
use redlatch_types::event::Event;
use redlatch_types::limits::VERDICT_TRIES_MAX;
use redlatch_types::records::{MissionChange, RedScope, RunChange, RunPhase};
use redlatch_types::{Canonical, MissionNumber, SubjectId};

use super::facts::candidates;
use super::facts::fetch_live;
use super::show::{persons, services};
use super::{runs, watch};
use crate::answer::{LiveIntent, MissionWait};
use crate::authenticator::command_for_person;
use crate::client::Client;
use crate::in_force::InForce;

/// How many of the last events are searched for the reason of a failed try.
const SEARCHED_EVENTS_MAX: usize = 64;

/// Facts for the sentence that are not in the mission's state. A part is `None` if it does not matter now, or if no
/// node has sent it.
#[derive(Default)]
struct WaitDetails {
    /// The workers and reviewers that ask the leader for work.
    crew: Option<Vec<v1::CrewMember>>,
    /// The proposed landing or promotion.
    intent: Option<LiveIntent>,
    /// The mission that has the slot, or prepares for it.
    ahead: Option<MissionNumber>,
    /// For a release, the result that its candidate still lacks, such as a release test or the review.
    missing: Option<MissingEvidence>,
    /// Why the last try has given no verdict.
    failure: Option<String>,
}

struct WaitSituation<'a> {
    summary: &'a v1::LiveMission,
    state: &'a Mission,
    rules: &'a InForce,
    details: WaitDetails,
}

/// Fetches the details that matter now, and says who must do what. If a node does not answer, the sentence has fewer
/// details.
pub async fn fetch(client: &Client, summary: &v1::LiveMission, state: &Mission, rules: &InForce) -> MissionWait {
    let number = MissionNumber(summary.mission);
    let next = summary.next.as_str();
    let mut details = WaitDetails::default();
    if let ("land" | "run", Some(intent)) = (next, state.path.last().and_then(|it| it.landing)) {
        let live = client.intents().await.map(|it| it.answer.intents).unwrap_or_default();
        details.intent = live.into_iter().find(|it| it.intent == intent.to_string());
    }
    if next == "wait" {
        let live = fetch_live(client, None).await.unwrap_or_default().missions;
        details.ahead = live
            .iter()
            .find(|mission| mission.has_slot || matches!(&*mission.next, "prepare" | "unready"))
            .map(|it| MissionNumber(it.mission));
    }
    if next == "land" && state.manifest().is_some() {
        let all = candidates(client).await.unwrap_or_default();
        details.missing = all.iter().find(|it| it.mission == number).and_then(|it| it.check_passed().err());
    }
    let mut situation = WaitSituation { summary, state, rules, details };
    let awaited = situation.awaited_services();
    if !awaited.is_empty() {
        situation.details.crew = watch::crew(client).await;
    }
    if next == "unready" || awaited.iter().any(|service| situation.failed_tries(service).is_some()) {
        situation.details.failure = last_failure(client, number, state.event_number).await;
    }
    let wait = situation.describe();
    MissionWait { command: wait.command.map(|command| command_for_person(client.genesis.kind, command)), ..wait }
}

/// The reason of the latest failed try: a service has given no verdict, or a worker was not ready. Searches backwards
/// from the event `last`.
async fn last_failure(client: &Client, number: MissionNumber, last: u64) -> Option<String> {
    for event_number in (1..=last).rev().take(SEARCHED_EVENTS_MAX) {
        let (_, leaf) = client.leaf(&IndexKey::Mission { mission: number, event_number }).await.ok()?;
        if let Event::Mission { record: event } = Event::from_canonical(&leaf).ok()?
            && matches!(
                event.change,
                MissionChange::Run { change: RunChange::NoVerdict(_) | RunChange::Unready(_), .. }
            )
        {
            return runs::note(&event);
        }
    }
    None
}

impl WaitSituation<'_> {
    fn describe(&self) -> MissionWait {
        let id = MissionNumber(self.summary.mission).id();
        let is_red = matches!(self.summary.stopped_by.as_str(), "red_latched" | "frozen");
        let undecided = self.details.intent.as_ref().filter(|it| it.waits_for_persons() && !is_red);
        let deciders = undecided.map(|it| it.awaited.clone()).unwrap_or_default();
        let (text, command) = match (self.summary.next.as_str(), undecided) {
            // Persons can answer even during a stop, so their question comes before the RED.
            (next @ ("confirm" | "judge"), _) => {
                let stop = if is_red { "; a RED also stops the mission" } else { "" };
                let verb = if next == "confirm" { next } else { "answer" };
                (self.question() + stop, Some(format!("redlatch mission {verb} {id}")))
            }
            _ if is_red => ("persons to reset the RED that stops it".to_owned(), Some("redlatch red show".to_owned())),
            ("unready", _) => {
                (self.work(), Some(super::seats::waive_readiness_command(MissionNumber(self.summary.mission))))
            }
            (_, Some(intent)) => {
                let who = join_with_or(&deciders, "a person");
                let given = intent.approvers.len();
                let text = format!("{who} to decide the {} ({given} of {} approvals)", self.effect(), intent.required);
                (text, Some(format!("redlatch approve {}", intent.intent)))
            }
            _ if self.summary.stopped_by == "sentinel_required" => {
                ("the sentinel and the actuator to test the stop path".to_owned(), None)
            }
            _ => (self.work(), None),
        };
        let unready = |service: &SubjectId| Some(format!("{service} is not ready: {}", self.unready(service)?));
        let reasons = self.awaited_services().iter().filter_map(unready).chain(self.details.failure.clone()).collect();
        let end = self
            .state
            .closing
            .as_ref()
            .map(|closing| format!("; after its cleanup it ends as {}", closing.disposition));
        MissionWait { text: format!("{id} waits for {text}{}", end.unwrap_or_default()), reasons, deciders, command }
    }

    /// Which persons must confirm or judge what.
    fn question(&self) -> String {
        let state = self.state;
        let next = self.summary.next.as_str();
        let contacts = state.scope.contacts.iter().filter(|it| !state.confirmed_by.contains(*it));
        let contacts = Vec::from_iter(contacts.map(ToString::to_string));
        let who = join_with_or(&persons(next, state, self.rules), "a person");
        let amount =
            runs::asked_amount(state).map(|amount| format!("; a yes adds {amount} to the budget")).unwrap_or_default();
        match (next, runs::stall(state)) {
            ("confirm", _) if contacts.is_empty() => format!("{who} to confirm its scope"),
            ("confirm", _) => format!("{who} to confirm its scope; it cannot open without {}", contacts.join(" and ")),
            (_, Some(stall)) => format!("{who} to answer, because {}{amount}", runs::stall_texts(stall).cause),
            (_, None) => format!("{who} to judge {}{amount}", self.position()),
        }
    }

    /// Who must do what, if the mission does not wait for a person's confirmation or judgement.
    fn work(&self) -> String {
        let state = self.state;
        let position = self.position();
        let effect = self.effect();
        let services = Vec::from_iter(self.awaited_services().iter().map(|it| self.with_condition(it)));
        let any_actor = join_with_or(&services, state.agent.as_str());
        let all_actors = services.join(" and ");
        let is_voting = |intent: &LiveIntent| intent.stage == "frozen" && intent.decided_by == "AGENT_QUORUM";
        match (self.summary.next.as_str(), state.open_run().map(|it| it.phase)) {
            _ if self.details.intent.as_ref().is_some_and(is_voting) => format!("the verifiers to decide the {effect}"),
            ("ready", _) => format!("{any_actor} to renew its readiness"),
            ("wait", _) => {
                let ahead = self.details.ahead.map_or("the slot".to_owned(), |it| format!("{} to end", it.id()));
                format!("{ahead}, as number {} in the queue", self.summary.queue)
            }
            ("land", _) | ("run", Some(RunPhase::MergeWait)) => match &self.details.missing {
                Some(MissingEvidence::TestNotRun(test)) => format!("a runner to run release gate {test}"),
                Some(MissingEvidence::ReviewNotRun) => format!("{any_actor} to review the release"),
                Some(_) => format!("{any_actor} to end the release, which cannot be promoted"),
                None => format!("{any_actor} to make the {effect} of {position}"),
            },
            ("claim", _) => format!("{any_actor} to claim {position}"),
            ("verify", _) => format!("a runner to verify {position}"),
            ("resolve", _) => format!("{any_actor} to end its open branches"),
            ("complete", _) => format!("{any_actor} to complete it"),
            ("panel", _) if !services.is_empty() => format!("{all_actors} to answer in the panel of {position}"),
            ("prepare" | "unready", _) => {
                format!(
                    "{all_actors} to get ready, or for {} to waive that",
                    join_with_or(&persons("unready", state, self.rules), "a founder")
                )
            }
            ("clean", _) => format!("{all_actors} to remove checkouts and processes"),
            ("run", Some(RunPhase::Dispatching)) => format!("{any_actor} to start the work on {position}"),
            ("run", Some(RunPhase::Executing)) => format!("{any_actor} to finish the work on {position}"),
            ("run", Some(RunPhase::Gate)) => format!("a runner to check the commit of {any_actor}"),
            ("run", Some(RunPhase::Review)) => format!("{any_actor} to review the commit"),
            ("run", None) => format!("the journal to give {position} to {any_actor}"),
            _ => "the journal to make its next step".to_owned(),
        }
    }

    fn position(&self) -> String {
        let branch = self.state.path.last().and_then(|it| it.branch).map(|it| format!("branch {it}"));
        branch.or(self.state.current_step().map(|it| format!("step {}", it + 1))).unwrap_or_default()
    }

    fn effect(&self) -> &'static str {
        if self.state.manifest().is_some() { "promotion" } else { "landing" }
    }

    /// The workers or reviewers that must act.
    fn awaited_services(&self) -> Vec<SubjectId> {
        let state = self.state;
        match (self.summary.next.as_str(), state.open_run().map(|it| it.phase)) {
            ("run", None) => state.current_work().map(|it| it.workers.clone()).unwrap_or_default(),
            // The worker requests the checks.
            ("run", Some(RunPhase::Gate)) => vec![state.agent.clone()],
            ("claim" | "complete", _) if state.is_unattended() => vec![state.agent.clone()],
            ("prepare" | "unready", _) => state.awaited_workers(),
            (next @ ("panel" | "run" | "clean"), _) => services(next, state, self.rules),
            _ if self.details.missing == Some(MissingEvidence::ReviewNotRun) => {
                state.manifest().map(|it| it.terms.reviewers.clone()).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    fn failed_tries(&self, service: &SubjectId) -> Option<&u64> {
        self.state.current_progress()?.failed_tries.get(service)
    }

    fn announcement(&self, service: &SubjectId) -> Option<&v1::Announcement> {
        self.details.crew.as_ref()?.iter().find(|it| it.name == service.as_str())?.announcement.as_ref()
    }

    fn unready(&self, service: &SubjectId) -> Option<&String> {
        self.announcement(service).map(|it| &it.unready).filter(|it| !it.is_empty())
    }

    /// The name of a service, followed in parentheses by anything that keeps it from working, such as being offline.
    fn with_condition(&self, service: &SubjectId) -> String {
        let is_stopped = self.rules.stops.iter().any(|stop| stop.scopes.contains(&RedScope::Subject(service.clone())));
        let tries = self.failed_tries(service).map(|tries| format!("failed {tries} of {VERDICT_TRIES_MAX} tries"));
        let conditions = [
            is_stopped.then_some("stopped by a RED"),
            (self.details.crew.is_some() && self.announcement(service).is_none()).then_some("offline"),
            self.unready(service).map(|_| "not ready"),
            tries.as_deref(),
        ];
        let conditions = Vec::from_iter(conditions.into_iter().flatten()).join(", ");
        if conditions.is_empty() { service.to_string() } else { format!("{service} ({conditions})") }
    }
}

/// Joins the names with "or". Returns `otherwise` if there are no names.
fn join_with_or(names: &[String], otherwise: &str) -> String {
    if names.is_empty() { otherwise.to_owned() } else { names.join(" or ") }
}

#[cfg(test)]
mod tests {
    use redlatch_journal::mission::PendingClose;
    use redlatch_kit::id;
    use redlatch_types::records::MissionDisposition;

    use super::super::facts::MissionFacts;
    use super::super::runs::tests::running;
    use super::super::terms::tests::organism;
    use super::*;

    fn wait(facts: &MissionFacts) -> MissionWait {
        let (rules, crew) = organism();
        let details = WaitDetails { crew: Some(crew), ahead: Some(MissionNumber(3)), ..WaitDetails::default() };
        WaitSituation { summary: &facts.summary, state: &facts.state, rules: &rules, details }.describe()
    }

    #[test]
    fn names_the_party_and_has_a_command_only_for_a_person() {
        for (next, stop, text, has_command) in [
            ("run", "", "zed to finish the work on step 1", false),
            ("wait", "", "m3 to end, as number 2 in the queue", false),
            ("run", "sentinel_required", "the sentinel and the actuator to test the stop path", false),
            ("run", "frozen", "persons to reset the RED that stops it", true),
            ("judge", "frozen", "approver or deputy to judge step 1; a RED also stops the mission", true),
        ] {
            let mut facts = running("");
            (facts.summary.next, facts.summary.stopped_by, facts.summary.queue) = (next.into(), stop.into(), 2);
            let wait = wait(&facts);
            assert_eq!((wait.text, wait.command.is_some()), (format!("m7 waits for {text}"), has_command));
        }
    }

    #[test]
    fn a_closing_mission_names_its_end() {
        let mut facts = running("");
        facts.summary.next = "clean".to_owned();
        facts.state.work.uncleaned.insert(redlatch_types::Digest::ZERO, id("ada"));
        facts.state.closing = Some(PendingClose { disposition: MissionDisposition::Failed, open_branches: Vec::new() });
        let text = "m7 waits for ada to remove checkouts and processes; after its cleanup it ends as failed";
        assert_eq!(wait(&facts).text, text);
    }

    #[test]
    fn says_what_keeps_each_reviewer_and_keeps_its_own_text_apart() {
        let mut facts = running("");
        let run = facts.state.work.run.as_mut().expect("a run");
        (run.phase, run.terms.reviewers) = (RunPhase::Review, vec![id("rev"), id("ill"), id("gone")]);
        facts.state.work.progress.entry(run.position).or_default().failed_tries.insert(id("rev"), 2);
        let wait = wait(&facts);
        let reviewers = "rev (failed 2 of 5 tries) or ill (not ready) or gone (offline)";
        assert_eq!(wait.text, format!("m7 waits for {reviewers} to review the commit"));
        assert_eq!(wait.reasons, ["ill is not ready: no key"]);
    }
}
