//! Finds how a project installs its dependencies (the *setup*) and how it runs its tests (the *check*).
//!
//! The commands come from the job that tests in the project's CI files. Without such a job, they are guessed from the
//! build files. Each command is one line for `/bin/sh`, and only the setup may use the network.
//!
//! ```text
//!   github, gitlab ─▶ jobs ─▶ plan, for each job ─▶ the best plan ─┬─▶ Project
//!                                     ecosystem, if there is none ─┘
//! ```
//!
//! This crate reads no file and starts no program. It asks the caller through [`Files`].

mod command;
mod downloads;
mod ecosystem;
mod expression;
mod github;
mod gitlab;
mod job;
mod outcome;
mod plan;
mod script;
mod services;
#[cfg(test)]
mod tests;

use std::cell::{LazyCell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use command::NO_TESTS;
use script::{has_part, has_word};

pub use ecosystem::{Commands, Files, Names};
pub use outcome::{Omission, Origin, Reason};

/// Words in the name of a job that do not limit it to a part of the tests.
const ORDINARY: &str = "test tests testing unit build and ci check main run all linux ubuntu unix stable gcc \
    pytest jest vitest rspec";

/// The commands of a project, and where they come from.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Project {
    /// The setup and the check.
    pub commands: Commands,
    /// `None` if the commands are guessed from the build files.
    pub origin: Option<Origin>,
    /// What the commands leave out of the job. Without a job: why the CI files have given none. The gravest reasons
    /// come first.
    pub omissions: Vec<Omission>,
}

impl Project {
    /// Finds the commands of the project with these files. Reads each file at most once.
    pub fn find(files: Files<'_>) -> Project {
        let texts = RefCell::default();
        let programs = RefCell::default();
        let version = LazyCell::new(files.python_version);
        let files = Files {
            read: &|path| {
                remembered(&texts, path, |it| if files.paths.contains(it) { (files.read)(it) } else { String::new() })
            },
            has_program: &|name| remembered(&programs, name, files.has_program),
            python_version: &|| version.clone(),
            ..files
        };
        let mut omissions = Vec::new();
        let mut jobs = gitlab::jobs(files, &mut omissions);
        github::Reader { files, jobs: &mut jobs, omissions: &mut omissions }.read_all();
        jobs.retain(|it| !has_part(NO_TESTS, &it.origin.job) || has_part("test tests build ci", &it.origin.job));
        let plans = Vec::from_iter(jobs.iter().map(|it| (it, plan::plan(files, it))));
        let testing = || plans.iter().filter(|(_, plan)| !plan.check.is_empty());
        let best = testing().min_by_key(|(job, plan)| {
            let lacks = plan.omissions.iter().any(|it| it.reason <= Reason::MissingService);
            let name = job::without_chores(&job.origin.job).to_lowercase();
            let is_special =
                name.split(|it: char| !it.is_alphabetic()).any(|it| !it.is_empty() && !has_word(ORDINARY, it));
            // A job that lacks a program or a service loses, but not against a job that is much less ordinary.
            let oddity = job.oddity + 2 * usize::from(lacks) + 2 * usize::from(plan.tests == 0);
            (oddity, lacks, is_special, !name.contains("test"), plan.obstacles.len(), Reverse(plan.tests))
        });
        let Some((job, plan)) = best else {
            for (job, plan) in plans {
                let unknown = plan.obstacles.is_empty().then(|| Omission::new(&job.origin.job, Reason::NoKnownTest));
                omissions.extend(plan.obstacles.into_iter().chain(unknown));
            }
            return Project { commands: files.commands(), origin: None, omissions: sorted(omissions) };
        };
        // Another row of the same job counts too, if it runs other commands, as a shard does.
        let others = testing().filter_map(|(other, other_plan)| {
            let Origin { file, job: name, row } = &other.origin;
            if (file, name) == (&job.origin.file, &job.origin.job) {
                (other_plan.check != plan.check).then(|| format!("{name} ({})", row.join(", ")))
            } else {
                Some(name.clone())
            }
        });
        omissions.extend(others.map(|it| Omission::new(&it, Reason::OtherJob)).chain(plan.omissions.clone()));
        let commands = Commands { setup: plan.setup.clone(), check: plan.check.clone(), ..Commands::default() };
        Project { commands, origin: Some(job.origin.clone()), omissions: sorted(omissions) }
    }
}

fn remembered<T: Clone>(known: &RefCell<BTreeMap<String, T>>, key: &str, compute: impl Fn(&str) -> T) -> T {
    known.borrow_mut().entry(key.to_owned()).or_insert_with(|| compute(key)).clone()
}

fn sorted(omissions: Vec<Omission>) -> Vec<Omission> {
    Vec::from_iter(BTreeSet::from_iter(omissions))
}
