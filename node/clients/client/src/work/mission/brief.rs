//! Reads a brief from a TOML file that a person or an agent wrote, and fills in what the file leaves out.
//!
//! A goal and one step with a test command are enough:
//!
//! ```toml
//! goal = "The parser accepts Windows line ends"
//! [[steps]]
//! command = "make test"
//! ```
//!
//! `mission new` calls this module. Each step becomes a `Contract`. The key `command`, `land`, `read` or `judge`
//! selects its `method`, and the value of that key becomes its `target`.

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_base::config::{self, ConfigError, Sources};
use redlatch_base::text::pasted_id;
use redlatch_types::limits::{MISSION_STEPS_MAX, NAME_LEN_MAX};
use redlatch_types::records::{
    ActorKind, BoundedText, ClientIdentity, Contract, LongText, MissingField, MissionBrief, MissionReadiness,
    ProofMethod, StepPhase, Text,
};
use redlatch_types::{Name, SubjectId};
use serde::Deserialize;

use super::seats::{self, ByRole, MemberFile};
use super::terms::{self, TermDefaults};
use super::{form, limits, parse_number};
use crate::failure::Failure;
use crate::git::full_ref;
use crate::services::attest;

/// For how many days a readiness record is valid, unless the file sets `readiness.days`.
const READY_DAYS: u64 = 7;
/// Maximum size of the file, with its comments.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Milliseconds of a day.
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct BriefFile {
    /// What the mission is for. Required.
    goal: String,
    /// The agent that does the work. Default: the subject that proposes.
    agent: Option<String>,
    /// Persons who also confirm scope and acceptance. They cannot start the mission.
    contacts: Vec<String>,
    /// How much the mission may spend.
    budget: u64,
    /// Repositories and hosts that the mission may use, besides those of its steps.
    places: Vec<String>,
    /// The mission that this one replaces, such as `m7`.
    supersedes: Option<String>,
    /// The steps. Each step has `work`, or says how it is proven with one of `command`, `land`, `read` and `judge`.
    steps: Vec<StepFile>,
    /// What the agent found out before the confirmation.
    readiness: ReadinessFile,
}

/// A step of the file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct StepFile {
    /// `readiness`, `work`, `acceptance` or `reset`. Default: `work`.
    phase: Option<String>,
    /// What must be true, for people. A step with `judge` needs it. Default: made from the target.
    claim: Option<String>,
    /// The step is proven if a runner runs this command on the claimed commit, and it passes.
    command: Option<String>,
    /// The step is proven if a landing moves this branch.
    land: Option<String>,
    /// The step is proven if a runner finds the expected text in this file, ref or URL.
    read: Option<String>,
    /// The step is proven if a person says so. Names what the person must look at.
    judge: Option<String>,
    /// The text that `read` must find, or `absent`.
    expected: Option<String>,
    /// Repository or host of the target. Default: the host of a URL, or the agent's only repository.
    place: Option<String>,
    /// The runners that may verify the step. Default: all runners of the repository or host.
    verifiers: Vec<String>,
    /// The task for a worker. Without `land`, the result lands on the repository's default branch. If the client cannot
    /// find out which branch that is, it warns and uses `main`.
    pub(super) work: Option<String>,
    /// The first worker, then its fallbacks. Default: up to 8 ready workers of the repository, by priority.
    pub(super) workers: Vec<String>,
    /// The reviewers. The first verdict counts. Default: up to 8 ready reviewers that act for no worker's person.
    pub(super) reviewers: Vec<String>,
    /// The capabilities that the service in each seat must have. A plain list is short for those of the worker.
    #[serde(deserialize_with = "seats::read_needs")]
    pub(super) needs: ByRole<Vec<String>>,
    /// The instruction for the service in each seat.
    pub(super) instructions: ByRole<String>,
    /// A command that prepares the worker's checkout. Default: the worker gets what the check's setup installs.
    pub(super) setup: Option<String>,
    /// Patterns of the files that may change. Default: `["**"]`.
    pub(super) paths: Option<Vec<String>>,
    /// Number of runs before the journal calls a founder. Default: 5.
    pub(super) attempts: Option<u64>,
    /// What each attempt reserves, besides measured calls. Default: 0 if a service has prices, or else an equal share
    /// of the budget that other costs leave.
    pub(super) cost: Option<u64>,
    /// Seconds for each program. Default: 1800.
    pub(super) time_limit: Option<u64>,
    /// Seconds before the journal calls a founder. Any step after the readiness steps can have a deadline.
    pub(super) deadline: Option<u64>,
    /// 2 to 8 workers or reviewers that answer first. A plain name is short for a table with that name.
    #[serde(deserialize_with = "seats::read_panel")]
    pub(super) panel: Option<Vec<MemberFile>>,
    /// Who chooses or combines the panel's answers. Default: another ready reviewer, or else a worker.
    pub(super) chair: Option<String>,
    /// The panel's question on a step without work. Default: the claim.
    pub(super) ask: Option<String>,
    /// What the programs may reach besides their providers.
    pub(super) hosts: Vec<String>,
    /// Whether providers may search the web and fetch pages.
    pub(super) fetch_tools: bool,
}

/// What the agent found out before the confirmation.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ReadinessFile {
    /// Tools that are available.
    tools: Vec<String>,
    /// Access that works.
    access: Vec<String>,
    /// Expected spending.
    cost: u64,
    /// What the agent does if a tool or an access fails.
    fallbacks: Vec<String>,
    /// What only a person can consent to. By confirming the mission, the person consents.
    consents: Vec<String>,
    /// For how many days these findings are valid. The mission must open in that time. Default: 7.
    days: Option<u64>,
}

/// What must be true, and how it is proven. Exactly one of the first four members says how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContractOptions {
    /// Proven if a runner runs this command on the claimed commit, and it passes.
    pub command: Option<String>,
    /// Proven if a landing moves this branch, such as main.
    pub land: Option<String>,
    /// Proven if a runner finds the expected text in this file, ref or URL.
    pub read: Option<String>,
    /// Proven if a person says so. Names what the person must look at.
    pub judge: Option<String>,
    /// What must be true, for people.
    pub claim: Option<String>,
    /// The text that `read` must find, or `absent`.
    pub expected: Option<String>,
    /// Repository or host of the target. Not needed if the subject may use only one repository.
    pub place: Option<String>,
    /// The runners that may verify. Default: all runners of the repository or host.
    pub verifiers: Vec<String>,
}

impl From<&StepFile> for ContractOptions {
    fn from(step: &StepFile) -> ContractOptions {
        let step = step.clone();
        ContractOptions {
            command: step.command,
            land: step.land,
            read: step.read,
            judge: step.judge,
            claim: step.claim,
            expected: step.expected,
            place: step.place,
            verifiers: step.verifiers,
        }
    }
}

/// The subject that proposes, and all subjects of the organism.
pub(super) struct BriefContext<'a> {
    pub(super) subject: &'a ClientIdentity,
    pub(super) subjects: &'a [ClientIdentity],
    /// The realms of the caller that can be the place of a step.
    pub(super) places: Vec<Name>,
}

/// Reads a file.
///
/// # Errors
/// [`Failure`] that names file, line and key.
pub(super) fn read(path: &Path) -> Result<BriefFile, Failure> {
    limits::check_file(path, FILE_BYTES_MAX)?;
    config::load(&Sources::none().file(path)).map_err(|error| match error {
        ConfigError::Unreadable { path, source } => {
            let text = format!("cannot read the brief {}: {source}", path.display());
            Failure::usage(text).hint("name a TOML file with a goal and steps; docs/guides/missions.md shows one")
        }
        other => other.into(),
    })
}

impl BriefFile {
    /// Returns a copy in which each step that has `work` but no method lands on the default branch of its place.
    /// `default_branch` is called once for each place.
    pub(super) fn with_branches(
        &self,
        default_branch: impl Fn(Option<&str>) -> Result<String, Failure>,
    ) -> Result<BriefFile, Failure> {
        let mut file = self.clone();
        let mut branches = BTreeMap::new();
        for step in &mut file.steps {
            let methods = [&step.command, &step.land, &step.read, &step.judge];
            if step.work.is_some() && methods.iter().all(|it| it.is_none()) {
                let place = step.place.as_deref().map(str::trim);
                let branch = branches.entry(place).or_insert_with(|| default_branch(place));
                step.land = Some(branch.clone()?);
            }
        }
        Ok(file)
    }

    /// Refuses a git branch in `land`, or a pattern in `paths`, that is spelled so that it can never match.
    pub(super) fn check_spelling(&self) -> Result<(), Failure> {
        self.steps.iter().zip(1..).try_for_each(|(step, number): (_, u64)| {
            form::check_spelling(step.land.as_deref(), step.paths.as_deref().unwrap_or_default())
                .map_err(|failure| Failure::usage(format!("step {number}: {}", failure.text)))
        })
    }

    /// Whether a step has work, a panel or a deadline.
    pub(super) fn has_terms(&self) -> bool {
        self.steps.iter().any(|step| step.work.is_some() || step.panel.is_some() || step.deadline.is_some())
    }

    /// The default cost of an attempt. Steps with their own `cost` are subtracted from the budget first. The rest is
    /// divided equally among the attempts of the other steps with `work`.
    fn cost(&self) -> u64 {
        let mut remaining_budget = self.budget;
        let mut shares = 0u64;
        for step in self.steps.iter().filter(|it| it.work.is_some()) {
            let attempts = step.attempts.unwrap_or(terms::ATTEMPTS);
            match step.cost {
                Some(cost) => remaining_budget = remaining_budget.saturating_sub(cost.saturating_mul(attempts)),
                None => shares = shares.saturating_add(attempts),
            }
        }
        remaining_budget / shares.max(1)
    }

    /// The complete brief.
    ///
    /// # Errors
    /// [`Failure`] that names the first missing or invalid field.
    pub(super) fn brief(&self, caller: &BriefContext<'_>, defaults: TermDefaults<'_>) -> Result<MissionBrief, Failure> {
        let mut steps = Vec::new();
        let cost = self.cost();
        for (index, step) in self.steps.iter().enumerate() {
            let name = format!("step {}", index + 1);
            let phase = step.phase.as_deref().map(str::parse::<StepPhase>).transpose();
            let phase = phase.map_err(|error| Failure::usage(format!("{name}: phase: {error}")))?;
            let options = ContractOptions::from(step);
            let contract = options.contract(phase.unwrap_or(StepPhase::Work), caller);
            let contract =
                contract.and_then(|contract| check_step(step.with_terms(contract, cost, defaults, &steps)?, caller));
            steps.push(contract.map_err(|failure| Failure { text: format!("{name}: {}", failure.text), ..failure })?);
        }
        let goal = text("goal", &self.goal)?;
        let added_acceptance = acceptance(&goal, &steps);
        let unit = match added_acceptance {
            Some(_) => "entries with the added acceptance step",
            None => "entries",
        };
        steps.extend(added_acceptance);
        limits::check("steps", steps.len() as u64, unit, MISSION_STEPS_MAX as u64)?;
        steps.sort_by_key(|it| it.phase);
        let mut places = names::<Name>("places", &self.places)?;
        places.extend(steps.iter().map(|it| it.place.clone()));
        places.extend(steps.iter().flat_map(terms::hosts).cloned());
        let places = sorted_unique(places);
        limits::check_list("places, with those of the steps,", &places)?;
        let supersedes = self.supersedes.as_deref().map(parse_number).transpose();
        let agent = self.agent.as_deref().map(|it| name("agent", it));
        let brief = MissionBrief {
            goal,
            steps,
            agent: agent.unwrap_or_else(|| Ok(caller.subject.subject_id.clone()))?,
            contacts: names("contacts", &self.contacts)?,
            budget: self.budget,
            places,
            supersedes: supersedes.map_err(|error| Failure::usage(format!("supersedes: {error}")))?,
        };
        brief.check().map_err(|missing| Failure::usage(missing.to_string()))?;
        Ok(brief)
    }

    /// The readiness record. Its `expires_at` is still a duration, to which the caller must add the state time.
    pub(super) fn readiness(&self) -> Result<MissionReadiness, Failure> {
        let file = &self.readiness;
        let days = file.days.unwrap_or(READY_DAYS);
        Ok(MissionReadiness {
            tools: texts("readiness.tools", &file.tools)?,
            access: texts("readiness.access", &file.access)?,
            cost: file.cost,
            fallbacks: texts("readiness.fallbacks", &file.fallbacks)?,
            consents: texts("readiness.consents", &file.consents)?,
            expires_at: days.saturating_mul(DAY_MS),
        })
    }
}

/// Refuses a step that is incomplete, or that can never be proven. The error names the key as it is written in the
/// file, because the fields of the record have different names.
fn check_step(step: Contract, caller: &BriefContext<'_>) -> Result<Contract, Failure> {
    let places = Vec::from_iter(terms::hosts(&step).chain([&step.place]).cloned());
    let Err(missing) = step.check(&places) else {
        // The step is complete, so only its target remains to be checked.
        match step.method {
            ProofMethod::Command => attest::check_passable(step.target.as_str())?,
            ProofMethod::Landing => form::check_landing(step.target.as_str())?,
            ProofMethod::Readback => form::check_readback(&step)?,
            ProofMethod::Judgement => {}
        }
        return Ok(step);
    };
    let key = method_key(step.method);
    let has_runner = !runners(&step.place, caller.subjects).is_empty();
    Err(Failure::usage(match (missing, step.method.fixed_result()) {
        (MissingField::Claim, _) => "claim is missing: say what must be true".to_owned(),
        (MissingField::Target, _) => format!("{key} is empty"),
        (MissingField::Expected, Some(fixed)) => {
            format!("expected can only be {fixed:?} with {key}")
        }
        (MissingField::Expected, None) => "expected is missing: name the text that the runner must find".to_owned(),
        (MissingField::Verifiers, _) if !step.method.needs_runner() => {
            format!("verifiers are not possible with {key}")
        }
        (MissingField::Verifiers, _) if !has_runner => {
            format!("verifiers: no runner is enrolled for {}", step.place)
        }
        (MissingField::Reset, _) => format!("phase reset needs read, and not {key}"),
        (MissingField::Readiness, _) => "phase readiness cannot have land".to_owned(),
        (other, _) => other.to_string(),
    }))
}

/// The key that selects this method in a step of the file. The key's value is the target.
fn method_key(method: ProofMethod) -> &'static str {
    match method {
        ProofMethod::Command => "command",
        ProofMethod::Landing => "land",
        ProofMethod::Readback => "read",
        ProofMethod::Judgement => "judge",
    }
}

/// The default acceptance step, in which a person judges whether the goal is reached. `None` if the brief has its own
/// acceptance step, or has no step in the phase `work`.
fn acceptance(goal: &LongText, steps: &[Contract]) -> Option<Contract> {
    if steps.iter().any(|it| it.phase == StepPhase::Acceptance) {
        return None;
    }
    let place = steps.iter().find(|it| it.phase == StepPhase::Work)?.place.clone();
    Some(Contract {
        phase: StepPhase::Acceptance,
        claim: Text::new(goal.as_str()).unwrap_or_else(|_| Text::lossy("the goal is reached")),
        method: ProofMethod::Judgement,
        place,
        target: Text::lossy("the result of all steps"),
        expected: Text::lossy("yes"),
        verifiers: Vec::new(),
        task: None,
        terms: Default::default(),
    })
}

impl ContractOptions {
    /// The complete contract. The caller checks it against the places of its mission.
    ///
    /// # Errors
    /// [`Failure`] that names the missing or invalid option.
    pub(super) fn contract(&self, phase: StepPhase, caller: &BriefContext<'_>) -> Result<Contract, Failure> {
        let (method, target) = self.method_and_target()?;
        let target = match method {
            ProofMethod::Landing => one_line(method_key(method), &full_ref(target.trim()))?,
            _ => one_line(method_key(method), target)?,
        };
        let expected = match (&self.expected, method.fixed_result()) {
            // Git prints ids in lower case.
            (Some(given), None) if target.as_str().starts_with("refs/") => {
                one_line("expected", pasted_id(given).as_deref().unwrap_or(given))?
            }
            (Some(given), _) => one_line("expected", given)?,
            (None, fixed) => Text::lossy(fixed.unwrap_or_default()),
        };
        let claim = match (&self.claim, method) {
            (Some(given), _) => text("claim", given)?,
            (None, ProofMethod::Command) => Text::lossy(&format!("`{target}` passes")),
            (None, ProofMethod::Landing) => Text::lossy(&format!("the change is on {target}")),
            (None, ProofMethod::Readback) => Text::lossy(&format!("{target}: {expected}")),
            (None, ProofMethod::Judgement) => Text::default(),
        };
        let place = self.place(&target, caller)?;
        let verifiers = match (&self.verifiers[..], method.needs_runner()) {
            ([], true) => runners(&place, caller.subjects),
            (given, _) => names("verifiers", given)?,
        };
        limits::check_list("verifiers", &verifiers)?;
        let contract = Contract {
            phase,
            claim,
            method,
            place,
            target,
            expected,
            verifiers,
            task: None,
            terms: Default::default(),
        };
        check_step(contract, caller)
    }

    fn method_and_target(&self) -> Result<(ProofMethod, &str), Failure> {
        let all = [
            (ProofMethod::Command, &self.command),
            (ProofMethod::Landing, &self.land),
            (ProofMethod::Readback, &self.read),
            (ProofMethod::Judgement, &self.judge),
        ];
        let given = all.into_iter().filter_map(|(method, target)| Some((method, target.as_deref()?)));
        match given.collect::<Vec<_>>()[..] {
            [only] => Ok(only),
            _ => Err(Failure::usage("exactly one of command, land, read and judge must say how it is proven")),
        }
    }

    /// The given place, the host of a URL, or the only repository of the caller.
    fn place(&self, target: &Text, caller: &BriefContext<'_>) -> Result<Name, Failure> {
        if let Some(given) = &self.place {
            return name("place", given);
        }
        if let Some(host) = url_host(target.as_str()) {
            return name("place", &host);
        }
        match &caller.places[..] {
            [only] => Ok(only.clone()),
            _ => Err(Failure::usage("place is missing: name the repository or host")),
        }
    }
}

/// The host of an `http` or `https` URL.
pub(super) fn url_host(target: &str) -> Option<String> {
    let url: http::Uri = target.parse().ok()?;
    let is_web = matches!(url.scheme_str(), Some("http" | "https"));
    let host = url.host().filter(|_| is_web)?;
    Some(host.to_ascii_lowercase())
}

/// All enrolled runners that may use the place. A place that is in no subject's scopes is taken for a host, and every
/// runner may read from a host.
pub(crate) fn runners(place: &Name, subjects: &[ClientIdentity]) -> Vec<SubjectId> {
    let enrolled =
        subjects.iter().filter(|subject| subject.actor_kind == ActorKind::Runner && subject.revoked_at.is_none());
    let is_repository = subjects.iter().any(|it| it.scopes.contains(place));
    let may_use = |runner: &&ClientIdentity| !is_repository || runner.scopes.contains(place);
    let runners = enrolled.filter(may_use).map(|it| it.subject_id.clone());
    sorted_unique(runners.collect())
}

fn sorted_unique<T: Ord>(mut list: Vec<T>) -> Vec<T> {
    list.sort();
    list.dedup();
    list
}

/// Converts a value to a text for a record. Line breaks become spaces, because records cannot contain line breaks.
pub(crate) fn text<const MAX: usize>(field: &str, value: &str) -> Result<BoundedText<MAX>, Failure> {
    let one_line = value.trim().replace("\r\n", " ").replace('\n', " ");
    limits::bounded(field, &one_line)
}

/// Converts a value that a runner executes or compares. Refuses several lines, because joining them would change the
/// meaning.
pub(crate) fn one_line(field: &str, value: &str) -> Result<Text, Failure> {
    if value.trim().contains('\n') {
        let failure = Failure::usage(format!("{field} must be one line"));
        return Err(failure.hint("join commands with &&, or make several steps"));
    }
    text(field, value)
}

fn texts(field: &str, values: &[String]) -> Result<Vec<Text>, Failure> {
    limits::check_list(field, values)?;
    values.iter().map(|it| text(field, it)).collect()
}

pub(crate) fn name<T: std::str::FromStr<Err: std::fmt::Display>>(field: &str, value: &str) -> Result<T, Failure> {
    let value = value.trim();
    limits::check(field, value.len() as u64, "bytes", NAME_LEN_MAX as u64)?;
    let parsed = value.parse::<T>();
    parsed.map_err(|error| Failure::usage(format!("{field}: {error}")))
}

/// Names in ascending order, without repeats.
pub(crate) fn names<T: Ord + std::str::FromStr<Err: std::fmt::Display>>(
    field: &str,
    values: &[String],
) -> Result<Vec<T>, Failure> {
    let parsed: Result<Vec<T>, Failure> = values.iter().map(|it| name(field, it)).collect();
    let names = sorted_unique(parsed?);
    limits::check_list(field, &names)?;
    Ok(names)
}

#[cfg(test)]
pub(super) mod tests;
