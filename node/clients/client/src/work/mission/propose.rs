//! `mission new`: proposes a mission with two commands. `New` stores the brief as a draft. `Ready` stores
//! the *readiness record*, in which the agent lists what it has found out about tools, access and cost. That record
//! expires, and `--renew` sends only a new one.
//!
//! ```text
//!   file ─▶ brief, readiness ─▶ checks ─▶ New ─▶ Ready ─▶ a person confirms
//! ```
//!
//! The checks run before the first command. They find mistakes that the journal would accept, but with which the
//! mission could never be completed, such as unknown places, runners and contacts.

use std::path::PathBuf;

use redlatch_link::nodes::SubmitOutcome;
use redlatch_types::event::Reply;
use redlatch_types::records::{
    ActionClass, ActorKind, CandidateManifest, ClientIdentity, Contract, MissionAct, MissionBrief, MissionCommand,
    MissionReadiness, ProofMethod, StepPhase,
};
use redlatch_types::{EventId, MissionNumber, Name, Refusal, SubjectId};

use super::brief::{self, BriefContext, BriefFile, runners, url_host};
use super::facts::{fetch_brief, fetch_live, fetch_live_state};
use super::terms::{self, TermDefaults, person_of};
use super::{AcceptedEvent, CommandSender, accepted, changed, limits};
use crate::answer::MissionChanged;
use crate::client::Client;
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::follow_up::{FollowUp, WithFollowUp};
use crate::in_force::InForce;
use crate::progress::Reporter;
use crate::unmatched::RulePatterns;

/// The proposal of a mission.
#[derive(Clone, Debug)]
pub struct NewMission {
    /// The brief, in TOML. It needs a goal, and one step with a test command.
    pub file: PathBuf,
    /// Only renew the readiness of this mission, because the old one has expired.
    pub renew: Option<MissionNumber>,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    pub event_id: Option<EventId>,
}

impl NewMission {
    /// The command and arguments of the request. A repeat with the same event id must have the same content.
    pub fn content(&self) -> RequestContent {
        let renew = self.renew.map(|it| it.id());
        RequestContent::of("mission new").files("file", [&self.file]).texts("renew", renew)
    }
}

impl Client {
    /// Proposes a mission, and stores that its agent is ready.
    ///
    /// # Errors
    /// [`Failure`] if the brief is not valid, if the journal refuses it, or if no node answers.
    pub async fn propose_mission(&self, request: &NewMission) -> Result<WithFollowUp<MissionChanged>, Failure> {
        let client = &self.for_call().await?;
        let answer = propose(client, request).await;
        answer.map_err(|it| client.with_event_id(it))
    }

    /// Proposes the mission of a release, with the caller as its agent.
    pub(crate) async fn draft_release(
        &self,
        manifest: &CandidateManifest,
        deadline_seconds: Option<u64>,
        budget: u64,
    ) -> Result<MissionNumber, Failure> {
        let client = &self.with_reporter(Reporter::default()).for_call().await?;
        let sender = CommandSender::new(client, None, RequestContent::of("release new")).await?;
        let brief =
            MissionBrief { budget, ..manifest.brief(sender.signer.subject.subject_id.clone(), deadline_seconds) };
        // A repeated `release new` finds the mission by the release's version, so the hint needs no event id.
        let drafted = draft(&sender, &brief).await.map_err(|failure| match failure.refusal {
            None => failure.hint("repeat this command"),
            Some(_) => failure,
        });
        Ok(accepted(drafted?)?.mission)
    }

    /// Stores the default readiness record for the mission of a release. `event_number` is that of its last event.
    pub(crate) async fn ready_release(&self, mission: MissionNumber, event_number: u64) -> Result<(), Failure> {
        let sender = CommandSender::new(self, None, RequestContent::of("release new")).await?;
        let readiness = BriefFile::default().readiness()?;
        let submitted = sender.send(&sender.request, mission, event_number, |now| ready(&readiness, now));
        accepted(submitted.await?).map(drop)
    }
}

async fn propose(client: &Client, arguments: &NewMission) -> Result<WithFollowUp<MissionChanged>, Failure> {
    let file = brief::read(&arguments.file)?;
    let readiness = file.readiness()?;
    let sender = CommandSender::new(client, arguments.event_id, arguments.content()).await?;
    let rules = client.in_force().await?;
    rules.check_not_held()?;
    let brief = brief_with_defaults(&file, &sender, arguments.renew, &rules).await?;
    let answered = |mission, event_number, result, next| WithFollowUp {
        answer: changed(mission, event_number, result, Some(sender.request.event)),
        next: Some(next),
    };
    if let Some(mission) = arguments.renew {
        let submitted = match &sender.earlier_outcome {
            Some(earlier) => earlier.clone(),
            None => renew(&sender, mission, &brief, &readiness).await?,
        };
        let AcceptedEvent { mission, event_number } = accepted(submitted)?;
        return Ok(answered(mission, event_number, "ready", after_readiness(client, &brief, mission)));
    }
    let proposed = match &sender.earlier_outcome {
        Some(earlier) => earlier.clone(),
        None => {
            file.check_spelling()?;
            check_readiness(&readiness, brief.budget)?;
            check_parties(&brief, &rules, client.reporter())?;
            super::access::check_budget(&brief)?;
            warn_about_costs(&brief, client.reporter());
            client.unmatched_guards(&rules, brief.steps.iter().filter_map(path_patterns));
            draft(&sender, &brief).await?
        }
    };
    let AcceptedEvent { mission, event_number } = accepted(proposed)?;
    let id = mission.id();
    // Only the mission's agent can store the readiness record, so a proposal for another agent ends here.
    if brief.agent != sender.signer.subject.subject_id {
        let next = FollowUp::StoreReadiness { mission, agent: brief.agent.clone() };
        return Ok(answered(mission, event_number, "drafted", next));
    }
    // The second command has an event id of its own, which a repeated call finds again.
    let digest = arguments.content().digest()?;
    let second = Some(sender.request.second_event());
    let (request, earlier) = client.request(&sender.signer, second, digest).await?;
    let submitted = match earlier {
        Some(earlier) => earlier,
        None => {
            let ready = |now| ready(&readiness, now);
            sender.send(&request, mission, event_number, ready).await?
        }
    };
    let AcceptedEvent { mission, event_number } = accepted(submitted).map_err(|failure| {
        let renew = format!("{id} is drafted, but not ready: redlatch mission new FILE --renew {id}");
        failure.hint(renew)
    })?;
    Ok(answered(mission, event_number, "proposed", after_readiness(client, &brief, mission)))
}

/// The brief with its defaults filled in. Some defaults, such as the workers, depend on which services run at the
/// moment. A renewal and a repeated command take those defaults from the first proposal, so that the brief stays the
/// same.
async fn brief_with_defaults(
    file: &BriefFile,
    sender: &CommandSender<'_>,
    renew: Option<MissionNumber>,
    rules: &InForce,
) -> Result<MissionBrief, Failure> {
    let client = sender.client;
    let subject = &sender.signer.subject;
    let caller = BriefContext { subject, subjects: &rules.subjects, places: rules.repositories_among(&subject.scopes) };
    if !file.has_terms() {
        return file.brief(&caller, TermDefaults::Announced { rules, crew: &[] });
    }
    let default_place = caller.places.first().map(Name::as_str);
    let file = file.with_branches(|place| client.default_branch(rules, place.or(default_place)));
    let file = file.map_err(|failure| failure.hint("name it in each step with work, such as land = \"main\""))?;
    let mission = match (sender.earlier_outcome.clone(), renew) {
        (Some(earlier), _) => accepted(earlier)?.mission,
        (None, Some(mission)) => fetch_live_state(client, mission).await.map(|_| mission)?,
        (None, None) => {
            let crew = client.ask(async |time_left| client.nodes.crew(time_left).await).await?;
            return file.brief(&caller, TermDefaults::Announced { rules, crew: &crew.members });
        }
    };
    let proposed = fetch_brief(client, mission).await?;
    file.brief(&caller, TermDefaults::Proposed(&proposed.steps))
}

/// The path patterns of a step's work, in the form that `unmatched_guards` compares with the repository's files.
/// `None` if the step has no work, or may change every path.
fn path_patterns(step: &Contract) -> Option<RulePatterns> {
    let paths = &step.terms.work.as_ref()?.paths;
    paths.iter().all(|it| it.as_str() != "**").then(|| RulePatterns {
        repository: step.place.to_string(),
        name: "paths".to_owned(),
        prefixes: vec![step.target.to_string()],
        patterns: paths.iter().map(ToString::to_string).collect(),
        ..RulePatterns::default()
    })
}

/// Warns if a step would stall before its first attempt.
fn warn_about_costs(brief: &MissionBrief, reporter: &Reporter) {
    let mut works = brief.steps.iter().flat_map(|it| &it.terms.work);
    if works.any(|it| it.cost > brief.budget) {
        reporter.notice("warning: one attempt costs more than the budget, so the mission will wait for a founder");
    }
}

/// What must happen after the readiness record is stored: the proof of the readiness steps, or else the confirmation.
fn after_readiness(client: &Client, brief: &MissionBrief, mission: MissionNumber) -> FollowUp {
    if brief.steps.iter().any(|it| it.phase == StepPhase::Readiness) {
        FollowUp::ProveReadiness(mission)
    } else {
        FollowUp::Confirm { mission, kind: client.genesis.kind }
    }
}

/// Sends the brief with the next free mission number. A new mission has no events, so the event number is 0.
async fn draft(sender: &CommandSender<'_>, brief: &MissionBrief) -> Result<SubmitOutcome, Failure> {
    let client = sender.client;
    let act = MissionAct::New(Box::new(brief.clone()));
    let mut next = MissionNumber(fetch_live(client, None).await?.last).next();
    loop {
        let submitted = sender.send(&sender.request, next, 0, |_| act.clone());
        let submitted = submitted.await?;
        if submitted.reply == Reply::Refused(Refusal::StaleHead) {
            let free = MissionNumber(fetch_live(client, None).await?.last).next();
            // Another proposal has taken the number meanwhile.
            if free > next {
                next = free;
                continue;
            }
        }
        return sender.unless_refused(submitted, next, &act).await;
    }
}

/// Sends a new readiness record for a mission with the same scope.
async fn renew(
    sender: &CommandSender<'_>,
    mission: MissionNumber,
    brief: &MissionBrief,
    readiness: &MissionReadiness,
) -> Result<SubmitOutcome, Failure> {
    let state = fetch_live_state(sender.client, mission).await?.state;
    if brief.digest() != state.scope.scope_digest {
        let proposed = fetch_brief(sender.client, mission).await?;
        check_same_scope(mission, &proposed, brief)?;
    }
    check_readiness(readiness, state.budget)?;
    let ready = |now| ready(readiness, now);
    let submitted = sender.send(&sender.request, mission, state.event_number, ready);
    let submitted = submitted.await?;
    // This copy only selects the hint of a refusal, so its time does not matter.
    let act = ready(0);
    sender.unless_refused(submitted, mission, &act).await
}

/// The act that stores a readiness record. The given `expires_at` is a duration, which is added to the state time
/// `now`.
fn ready(readiness: &MissionReadiness, now: u64) -> MissionAct {
    MissionAct::Ready(MissionReadiness { expires_at: readiness.expires_at.saturating_add(now), ..readiness.clone() })
}

/// Refuses a renewal whose `brief` differs from the `proposed` one. Only agent and verifiers may differ, because the
/// mission may have been assigned to another agent, and more runners may have been enrolled.
fn check_same_scope(mission: MissionNumber, proposed: &MissionBrief, brief: &MissionBrief) -> Result<(), Failure> {
    let steps = |brief: &MissionBrief| -> Vec<Contract> {
        let steps = brief.steps.iter().cloned();
        let without_verifiers = |step| Contract { verifiers: Vec::new(), ..step };
        steps.map(without_verifiers).collect()
    };
    let differs = [
        ("goal", brief.goal != proposed.goal),
        ("budget", brief.budget != proposed.budget),
        ("contacts", brief.contacts != proposed.contacts),
        ("steps", steps(brief) != steps(proposed)),
        ("places", brief.places != proposed.places),
        ("supersedes", brief.supersedes != proposed.supersedes),
    ];
    let Some((key, _)) = differs.into_iter().find(|(_, differs)| *differs) else {
        return Ok(());
    };
    let id = mission.id();
    let text = format!("{key} is not the same as in {id}, and --renew changes only the readiness");
    Err(Failure::usage(text).hint(format!("propose a new mission with supersedes = \"{id}\", without --renew")))
}

/// Refuses a readiness record that the journal would refuse. The journal sees the record only in the second command,
/// when it has already accepted the brief.
fn check_readiness(readiness: &MissionReadiness, budget: u64) -> Result<(), Failure> {
    let complete = readiness.check();
    complete.map_err(|missing| Failure::usage(format!("readiness: {missing}")))?;
    if readiness.expires_at == 0 {
        return Err(Failure::usage("readiness.days must be at least 1"));
    }
    if readiness.cost > budget {
        let cost = readiness.cost;
        return Err(Failure::usage(format!("readiness.cost is {cost}, but the budget is only {budget}")));
    }
    // The largest numbers give the longest encoding.
    limits::check_command(&MissionCommand {
        mission: MissionNumber(u64::MAX),
        event_number: u64::MAX,
        act: ready(readiness, u64::MAX),
    })
}

/// Refuses a contract that no enrolled party can prove while `agent` does the work.
pub(super) fn check_provers(
    contract: &Contract,
    agent: &SubjectId,
    contacts: &[SubjectId],
    rules: &InForce,
) -> Result<(), Failure> {
    let place = &contract.place;
    let runners = runners(place, &rules.subjects);
    if let Some(other) = contract.verifiers.iter().find(|it| !runners.contains(it)) {
        let text = format!("verifiers: {other} is no enrolled runner for {place}");
        return Err(Failure::usage(text).hint("redlatch governance lists the runners"));
    }
    let enrolled = rules.subjects.iter().filter(|it| it.revoked_at.is_none());
    let serves_place = |kind| {
        let mut subjects = enrolled.clone();
        subjects.any(|subject| subject.actor_kind == kind && subject.scopes.contains(place))
    };
    let person = |id: &SubjectId| {
        let subject = enrolled.clone().find(|it| it.subject_id == *id);
        subject.map_or(id, ClientIdentity::person).clone()
    };
    let keys = rules.human_keys.iter().filter(|it| rules.is_usable(it));
    let founders = keys.filter(|key| key.scopes.contains(&ActionClass::Land));
    let contacts = contacts.iter().filter(|_| contract.phase == StepPhase::Acceptance);
    let mut judges = founders.map(|it| &it.subject_id).chain(contacts);
    // The person behind the agent must not prove the agent's work, neither as a judge nor through a runner.
    let owner = person(agent);
    let text = match contract.method {
        ProofMethod::Landing if !serves_place(ActorKind::Gate) || rules.effector_address(place).is_some() => {
            format!("no git gate is enrolled for {place}, so nothing can land there")
        }
        ProofMethod::Command if !serves_place(ActorKind::Runner) => {
            format!("no runner is enrolled for {place}, so no command can run there")
        }
        ProofMethod::Command | ProofMethod::Readback if contract.verifiers.iter().all(|it| person(it) == owner) => {
            format!("every verifier acts for {owner}, as the agent does, so no verifier may prove its work")
        }
        ProofMethod::Judgement if judges.all(|it| *it == owner) => {
            format!("no person other than {owner} may judge, and {owner} does the work")
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(text)
        .hint("correct the step, or enrol the missing party: redlatch governance lists the subjects"))
}

/// Refuses verifiers and contacts that could never act, and warns of places that are probably misspelt.
fn check_parties(brief: &MissionBrief, rules: &InForce, reporter: &Reporter) -> Result<(), Failure> {
    for (step, number) in brief.steps.iter().zip(1..) {
        check_provers(step, &brief.agent, &brief.contacts, rules)
            .map_err(|failure| Failure { text: format!("step {number}: {}", failure.text), ..failure })?;
    }
    check_independence(brief, rules)?;
    let has_key = |person: &SubjectId| {
        let mut keys = rules.human_keys.iter();
        keys.any(|key| key.subject_id == *person && rules.is_usable(key))
    };
    if let Some(other) = brief.contacts.iter().find(|it| !has_key(it)) {
        let text = format!("contacts: {other} is no person with a usable key");
        return Err(Failure::usage(text).hint("redlatch governance lists persons and their keys"));
    }
    for place in unknown_places(brief, rules) {
        reporter.notice(format!(
            "warning: {place} is neither an enrolled repository nor the host of a URL in the brief; is it correct?"
        ));
    }
    Ok(())
}

/// Refuses a brief if its work could not be judged independently. Two subjects are independent if they act for
/// different persons. At least one founder, and one verifier of each step that needs a runner, must be independent of
/// the agent and of all workers. Each check needs, for each worker, a runner that is independent of that worker.
///
/// A brief in which no step has terms, such as `work` or `panel`, is not checked.
fn check_independence(brief: &MissionBrief, rules: &InForce) -> Result<(), Failure> {
    if brief.steps.iter().all(|it| it.terms.is_empty()) {
        return Ok(());
    }
    let work = || brief.steps.iter().flat_map(|it| &it.terms.work);
    let is_same_person = |one: &SubjectId, other: &SubjectId| person_of(rules, one) == person_of(rules, other);
    let is_involved =
        |id: &SubjectId| work().flat_map(|it| &it.workers).chain([&brief.agent]).any(|it| is_same_person(it, id));
    let refuse = |text: &str| {
        Err(Failure::usage(text)
            .hint("name other workers, or enrol the missing party: redlatch governance lists the subjects"))
    };
    let mut founders =
        rules.human_keys.iter().filter(|key| rules.is_usable(key) && key.scopes.contains(&ActionClass::Land));
    if founders.all(|it| is_involved(&it.subject_id)) {
        return refuse("no founder may answer about the result: the agent or a worker acts for each founder");
    }
    let proves_own_work = |step: &Contract| step.method.needs_runner() && step.verifiers.iter().all(is_involved);
    if let Some(step) = brief.steps.iter().position(proves_own_work) {
        return refuse(&format!("step {}: every verifier would prove its own work", step + 1));
    }
    for terms in work() {
        for check in rules.constitution.checks_of(&terms.branch) {
            let mut check_runners = runners(&check.repository, &rules.subjects);
            check_runners.retain(|it| check.runners.contains(it));
            if let Some(worker) =
                terms.workers.iter().find(|worker| check_runners.iter().all(|it| is_same_person(it, worker)))
            {
                return refuse(&format!("the check {} has no runner that is independent of {worker}", check.name));
            }
        }
    }
    Ok(())
}

/// Places for which no subject is enrolled, and which are no host of a provider or of a step's URL.
fn unknown_places<'a>(brief: &'a MissionBrief, rules: &InForce) -> Vec<&'a Name> {
    let is_known = |place: &Name| {
        let is_enrolled = rules.subjects.iter().any(|it| it.scopes.contains(place));
        let mut hosts = brief.steps.iter().map(|it| url_host(it.target.as_str()));
        let is_provider = brief.steps.iter().flat_map(terms::hosts).any(|it| it == place);
        is_enrolled || is_provider || hosts.any(|host| host.as_deref() == Some(place.as_str()))
    };
    let places = brief.places.iter();
    places.filter(|it| !is_known(it)).collect()
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::ExitCode;
    use redlatch_types::records::{LongText, Text};

    use super::*;

    fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
        text.parse().expect("a name")
    }

    /// A brief that fits a new development organism.
    fn brief() -> MissionBrief {
        MissionBrief {
            goal: LongText::lossy("a parser"),
            steps: vec![Contract {
                phase: StepPhase::Work,
                claim: Text::lossy("it is released"),
                method: ProofMethod::Readback,
                place: name("example.org"),
                target: Text::lossy("https://example.org/version"),
                expected: Text::lossy("2.0"),
                verifiers: vec![name("runner")],
                task: None,
                terms: Default::default(),
            }],
            agent: name("agent"),
            contacts: vec![name("deputy")],
            budget: 100,
            places: vec![name("demo"), name("example.org")],
            supersedes: None,
        }
    }

    fn readiness(cost: u64, expires_at: u64) -> MissionReadiness {
        MissionReadiness {
            tools: Vec::new(),
            access: Vec::new(),
            cost,
            fallbacks: Vec::new(),
            consents: Vec::new(),
            expires_at,
        }
    }

    #[test]
    fn names_parties_and_places_that_do_not_exist() {
        let rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let mut brief = brief();
        assert_eq!(check_parties(&brief, &rules, &Reporter::default()), Ok(()));
        assert!(unknown_places(&brief, &rules).is_empty());
        brief.places.push(name("a-typo"));
        assert_eq!(unknown_places(&brief, &rules), [&name::<Name>("a-typo")]);
        brief.contacts = vec![name("runner")];
        let failure = check_parties(&brief, &rules, &Reporter::default()).expect_err("no person");
        assert!(failure.text.contains("contacts: runner"), "{failure}");
        brief.steps[0].verifiers = vec![name("agent")];
        let failure = check_parties(&brief, &rules, &Reporter::default()).expect_err("no runner");
        assert!(failure.text.contains("verifiers: agent"), "{failure}");
    }

    #[test]
    fn refuses_a_step_that_no_party_can_prove() {
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.human_keys.retain(|it| it.subject_id.as_str() == "deputy");
        for subject in &mut rules.subjects {
            subject.person = Some(name("deputy"));
        }
        for (method, cause) in [
            (ProofMethod::Landing, "no git gate is enrolled for example.org"),
            (ProofMethod::Command, "no runner is enrolled for example.org"),
            (ProofMethod::Readback, "every verifier acts for deputy"),
            (ProofMethod::Judgement, "no person other than deputy"),
        ] {
            let mut brief = brief();
            brief.steps[0].method = method;
            let failure = check_parties(&brief, &rules, &Reporter::default()).expect_err(cause);
            assert!(failure.text.contains(cause), "{failure}");
        }
    }

    #[test]
    fn the_budget_covers_the_expected_cost() {
        assert_eq!(check_readiness(&readiness(100, 1), 100), Ok(()));
        for (readiness, key) in [(readiness(101, 1), "readiness.cost"), (readiness(0, 0), "readiness.days")] {
            let failure = check_readiness(&readiness, 100).expect_err(key);
            assert_eq!(failure.code, ExitCode::Usage);
            assert!(failure.text.contains(key), "{failure}");
        }
    }

    #[test]
    fn a_renewal_keeps_the_scope() {
        let same = |change: fn(&mut MissionBrief)| {
            let mut changed = brief();
            change(&mut changed);
            check_same_scope(MissionNumber(7), &brief(), &changed)
        };
        assert_eq!(same(|it| it.agent = name("other")), Ok(()));
        assert_eq!(same(|it| it.steps[0].verifiers.clear()), Ok(()));
        let failure = same(|it| it.budget = 200).expect_err("another scope");
        assert!(failure.text.contains("budget"), "{failure}");
    }

    #[test]
    fn work_needs_a_founder_and_a_runner_that_do_not_work() {
        let brief = terms::tests::brief("");
        for (subject, person, cause) in
            [("zed", "approver", "no founder may answer"), ("runner", "deputy", "independent of ada")]
        {
            let (mut rules, _) = terms::tests::organism();
            assert_eq!(check_independence(&brief, &rules), Ok(()));
            assert!(unknown_places(&brief, &rules).is_empty());
            for (subject, person) in [("ada", "deputy"), (subject, person)] {
                let found = rules.subjects.iter_mut().find(|it| it.subject_id.as_str() == subject);
                found.expect("enrolled").person = Some(name(person));
            }
            let failure = check_parties(&brief, &rules, &Reporter::default()).expect_err(cause);
            assert!(failure.text.contains(cause), "{failure}");
        }
    }
}
