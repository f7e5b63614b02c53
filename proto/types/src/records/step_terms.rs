//! The terms of a mission's step that workers, reviewers or a panel carry out: who works, who reviews, who advises, and
//! until when. The terms cannot change once persons have confirmed the mission.
//!
//! Each of these services starts a program, such as a coding agent, that does the actual work.

use std::collections::BTreeSet;
use std::fmt;

use minicbor::{Decode, Encode};

use super::action::GitRef;
use super::base::{Text, words};
use super::release::CandidateManifest;
use crate::ids::{Name, SubjectId};
use crate::limits::{CHECK_SECONDS_MAX, MISSION_LISTED_MAX, RUN_ATTEMPTS_MAX, RUN_PARTIES_MAX};
use crate::pattern::Pattern;

/// The optional terms of a mission's step, or of a branch (an extra step).
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StepTerms {
    /// How workers make the commit of a landing.
    #[n(0)]
    pub work: Option<Box<WorkTerms>>,
    /// The agents that answer before anything else happens in the step.
    #[n(1)]
    pub panel: Option<Box<PanelTerms>>,
    /// How long the step may take before the journal calls a founder.
    #[n(2)]
    pub deadline_seconds: Option<u64>,
    /// The release candidate that the step promotes. The step's target is then a channel instead of a ref.
    #[n(3)]
    pub release: Option<Box<CandidateManifest>>,
    /// What the programs may reach. Not encoded if empty. Always empty below feature level 10.
    #[n(4)]
    #[cbor(skip_if = "StepAccess::is_empty")]
    pub access: StepAccess,
    /// What is asked of the services in each role. Not encoded if empty. Always empty below feature level 10.
    #[n(5)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub seats: Vec<SeatTerms>,
    /// The workers that prove their readiness before the mission opens. Not encoded if empty.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub required_workers: Vec<SubjectId>,
    /// The command that prepares a worker's checkout, before the proof of readiness and before each run.
    #[n(7)]
    pub setup: Option<Text>,
}

words! {
    /// What a service does in a step.
    SeatRole {
        /// It makes the commit.
        1 Worker "worker",
        /// It judges the commit.
        2 Reviewer "reviewer",
        /// It answers in the panel.
        3 Member "member",
        /// It decides for the panel.
        4 Chair "chair",
    }
}

/// What is asked of all services in a role, or of one member of the panel.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SeatTerms {
    /// The role.
    #[n(0)]
    pub role: SeatRole,
    /// The member of the panel to which these terms apply. `None` if they apply to all services in the role.
    #[n(1)]
    pub member: Option<SubjectId>,
    /// What the provider must be able to do. [`WorkTerms`] has the capabilities of the workers.
    #[n(2)]
    pub capabilities: Vec<Name>,
    /// What the program is told besides the task. Can be empty.
    #[n(3)]
    pub instruction: Text,
}

/// What the programs of a step may reach, and the limits on which persons rely when they confirm the mission. A service
/// that is listed as `confined` or `priced` refuses its duty if its configuration does not enforce that limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StepAccess {
    /// Hosts that each program may reach besides those of its provider, such as a package registry.
    #[n(0)]
    pub hosts: Vec<Name>,
    /// Whether a provider may search and fetch for a program. The provider can then contact any host.
    #[n(1)]
    pub has_fetch_tools: bool,
    /// The services whose programs reach only confirmed hosts.
    #[n(2)]
    pub confined: Vec<SubjectId>,
    /// The services whose calls count against the budget.
    #[n(3)]
    pub priced: Vec<SubjectId>,
}

impl StepAccess {
    /// Whether all lists are empty and fetch tools are not permitted.
    pub fn is_empty(&self) -> bool {
        *self == StepAccess::default()
    }
}

/// The terms of all runs of one landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct WorkTerms {
    /// The ref on which the work lands. It is the target of the step's contract.
    #[n(0)]
    pub branch: GitRef,
    /// The first worker, and then its fallbacks.
    #[n(1)]
    pub workers: Vec<SubjectId>,
    /// The reviewers. The first verdict counts.
    #[n(2)]
    pub reviewers: Vec<SubjectId>,
    /// The named checks that must pass. Persons can require more later.
    #[n(3)]
    pub checks: Vec<Name>,
    /// Patterns of the files and folders that may change.
    #[n(4)]
    pub paths: Vec<Text>,
    /// How many runs start before the journal calls a founder.
    #[n(5)]
    pub attempts: u64,
    /// The amount of the mission's budget that each run reserves.
    #[n(6)]
    pub cost: u64,
    /// How long the program of a worker or reviewer may run.
    #[n(7)]
    pub time_limit_seconds: u64,
    /// What a worker's provider must be able to do.
    #[n(8)]
    pub capabilities: Vec<Name>,
    /// The hosts of the providers that may see the code.
    #[n(9)]
    pub hosts: Vec<Name>,
}

/// The terms of a panel: several agents answer one question, and another agent, the chair, decides.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PanelTerms {
    /// The agents that answer.
    #[n(0)]
    pub members: Vec<SubjectId>,
    /// The agent that chooses or combines the answers.
    #[n(1)]
    pub chair: SubjectId,
    /// How long each program may run.
    #[n(2)]
    pub time_limit_seconds: u64,
    /// The hosts of the providers that may see the code.
    #[n(3)]
    pub hosts: Vec<Name>,
    /// The repository that the agents read, which the contract names.
    #[n(4)]
    pub repository: Name,
}

/// Why a step cannot have these terms. Where the comment of a variant is a field's name, that field is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadTerms {
    /// The step's method, ref or place does not fit the terms of the work or panel.
    #[error("work needs a landing step, and work and panel must be about the step's place")]
    Target,
    /// The step is a readiness step, which can have no terms.
    #[error("a readiness step can have no work, panel or deadline")]
    Readiness,
    /// The contract gives the workers no task.
    #[error("work must say what to do")]
    Task,
    /// `workers`.
    #[error("work needs 1 to {RUN_PARTIES_MAX} different workers")]
    Workers,
    /// `reviewers`.
    #[error("work needs 1 to {RUN_PARTIES_MAX} different reviewers")]
    Reviewers,
    /// `checks`.
    #[error("work needs a named check")]
    Checks,
    /// `paths`.
    #[error("paths must be 1 to {MISSION_LISTED_MAX} relative patterns, without empty, `.` or `..` parts")]
    Paths,
    /// `attempts`.
    #[error("attempts must be 1 to {RUN_ATTEMPTS_MAX}")]
    Attempts,
    /// `time_limit_seconds`.
    #[error("the time limit must be 1 to {CHECK_SECONDS_MAX} seconds")]
    TimeLimit,
    /// `deadline_seconds`.
    #[error("the deadline must be at least 1 second")]
    Deadline,
    /// `hosts`.
    #[error("places must list the host of each provider")]
    Hosts,
    /// `members` or `chair`.
    #[error("a panel needs 2 to {RUN_PARTIES_MAX} different members, and another agent as its chair")]
    Panel,
    /// `seats`, `required_workers` or `setup`.
    #[error("seats and setup must be about the step's own workers, reviewers and panel")]
    Seats,
}

/// Whether a list has 1 to `max` entries, and no repeats.
pub(super) fn is_set<T: Ord>(list: &[T], max: usize) -> bool {
    (1..=max).contains(&list.len()) && BTreeSet::from_iter(list).len() == list.len()
}

pub(super) fn ensure<E>(holds: bool, fault: E) -> Result<(), E> {
    if holds { Ok(()) } else { Err(fault) }
}

impl StepTerms {
    /// Whether no term is set. This is always true below feature level 9.
    pub fn is_empty(&self) -> bool {
        *self == StepTerms::default()
    }

    /// Checks the terms. `places`, the mission's repositories and hosts, must include every host in the terms.
    pub(super) fn check(&self, places: &[Name]) -> Result<(), BadTerms> {
        let check_programs = |seconds: u64, hosts: &[Name]| {
            ensure((1..=CHECK_SECONDS_MAX).contains(&seconds), BadTerms::TimeLimit)?;
            ensure(hosts.iter().all(|it| places.contains(it)), BadTerms::Hosts)
        };
        if let Some(work) = &self.work {
            let are_patterns = work.paths.iter().all(|it| Pattern::new(it.as_str()).is_ok());
            ensure(is_set(&work.workers, RUN_PARTIES_MAX), BadTerms::Workers)?;
            ensure(is_set(&work.reviewers, RUN_PARTIES_MAX), BadTerms::Reviewers)?;
            ensure(is_set(&work.checks, MISSION_LISTED_MAX), BadTerms::Checks)?;
            ensure(is_set(&work.paths, MISSION_LISTED_MAX) && are_patterns, BadTerms::Paths)?;
            ensure((1..=RUN_ATTEMPTS_MAX).contains(&work.attempts), BadTerms::Attempts)?;
            check_programs(work.time_limit_seconds, &work.hosts)?;
        }
        if let Some(panel) = &self.panel {
            let members = &panel.members;
            let is_valid = is_set(members, RUN_PARTIES_MAX) && members.len() > 1 && !members.contains(&panel.chair);
            ensure(is_valid, BadTerms::Panel)?;
            check_programs(panel.time_limit_seconds, &panel.hosts)?;
        }
        ensure(self.access.hosts.iter().all(|it| places.contains(it)), BadTerms::Hosts)?;
        ensure(self.has_valid_seats(), BadTerms::Seats)?;
        ensure(self.deadline_seconds != Some(0), BadTerms::Deadline)
    }

    /// Whether each seat, each required worker and the setup belong to work or a panel that this step has.
    fn has_valid_seats(&self) -> bool {
        let work = self.work.as_deref();
        let panel = self.panel.as_deref();
        let exists = |seat: &SeatTerms| match (seat.role, &seat.member) {
            (SeatRole::Worker | SeatRole::Reviewer, None) => work.is_some(),
            (SeatRole::Member | SeatRole::Chair, None) => panel.is_some(),
            (role, Some(member)) => role == SeatRole::Member && panel.is_some_and(|it| it.members.contains(member)),
        };
        self.seats.iter().all(exists)
            && self.required_workers.iter().all(|worker| work.is_some_and(|it| it.workers.contains(worker)))
            && (self.setup.is_none() || work.is_some())
    }

    /// Whether the step has seats, required workers or a setup. These need feature level 10.
    pub fn has_seats(&self) -> bool {
        !self.seats.is_empty() || !self.required_workers.is_empty() || self.setup.is_some()
    }

    /// The seats of workers and reviewers. A delegation, which hands part of the work to other workers, must have the
    /// same seats.
    pub fn work_seats(&self) -> Vec<SeatTerms> {
        self.seats.iter().filter(|seat| matches!(seat.role, SeatRole::Worker | SeatRole::Reviewer)).cloned().collect()
    }
}

impl WorkTerms {
    /// Returns the first of `paths` that the worker may not change, or `None` if all are permitted. A pattern that
    /// matches a folder permits everything in that folder.
    pub fn first_forbidden<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
        let texts = self.paths.iter().flat_map(|pattern| [pattern.to_string(), format!("{pattern}/**")]);
        let patterns: Vec<_> = texts.filter_map(|it| Pattern::new(&it).ok()).collect();
        paths.into_iter().find(|path| !patterns.iter().any(|it| it.matches(path)))
    }

    /// The workers that can replace this one, in the order in which they take over.
    pub fn fallbacks_of<'a>(&'a self, worker: &'a SubjectId) -> impl Iterator<Item = &'a SubjectId> {
        let later = self.workers.iter().skip_while(move |it| *it != worker).skip(1);
        later.chain(self.workers.iter().take_while(move |it| *it != worker))
    }

    /// Whether `part` is strictly narrower than these terms, as the terms of a delegation must be. It must have fewer
    /// attempts, only some of the workers and only some of the paths, and be otherwise the same.
    pub fn includes(&self, part: &WorkTerms) -> bool {
        // Overwrite the three fields that may differ, so that `==` compares all other fields.
        let widened = WorkTerms {
            workers: self.workers.clone(),
            paths: self.paths.clone(),
            attempts: self.attempts,
            ..part.clone()
        };
        widened == *self
            && part.attempts < self.attempts
            && part.workers.len() < self.workers.len()
            && part.workers.iter().all(|it| self.workers.contains(it))
            && self.covers_paths_of(part)
            && !part.covers_paths_of(self)
    }

    /// Whether each path pattern of `other` equals a pattern of these terms, or lies in a folder that one of them
    /// names.
    /// Only the texts are compared, so patterns that overlap in another way are not recognised. `**` covers everything.
    fn covers_paths_of(&self, other: &WorkTerms) -> bool {
        let folder = |pattern: &Text| format!("{}/", pattern.as_str().trim_end_matches("/**"));
        let covers = |outer: &Text, inner: &Text| outer.as_str() == "**" || folder(inner).starts_with(&folder(outer));
        other.paths.iter().all(|inner| self.paths.iter().any(|outer| covers(outer, inner)))
    }
}
