//! Finds a project's setup, which installs its dependencies, and its check, which runs its tests.
//!
//! The commands come from the job that tests in the project's CI files. Without such a job, they are guessed from the
//! build files. Each command is one line for `/bin/sh`, and only the setup may use the network.
//!
//! ```text
//!   github, gitlab ─▶ jobs ─▶ plan, for each job ─▶ the best plan ─┬─▶ DetectedProject
//!                                     ecosystem, if there is none ─┘
//! ```
//!
//! This crate reads no file and starts no program. It asks the caller through [`ProjectFiles`].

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

use command::NON_TEST_NAMES;
use script::{has_part, has_word};

pub use ecosystem::{InstalledNames, ProjectCommands, ProjectFiles};
pub use outcome::{JobOrigin, Omission, OmissionReason};

/// Words in the name of a job that do not limit it to a part of the tests.
const ORDINARY: &str = "test tests testing unit build and ci check main run all linux ubuntu unix stable gcc \
    pytest jest vitest rspec";

/// The commands of a project, and where they come from.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DetectedProject {
    /// The setup and the check.
    pub commands: ProjectCommands,
    /// `None` if the commands are guessed from the build files.
    pub origin: Option<JobOrigin>,
    /// What the commands leave out of the job. Without a job: why the CI files have given none. The gravest reasons
    /// come first.
    pub omissions: Vec<Omission>,
}

impl DetectedProject {
    /// Finds the commands of the project with these files. Reads each file at most once.
    pub fn find(files: ProjectFiles<'_>) -> DetectedProject {
        let texts = RefCell::default();
        let programs = RefCell::default();
        let version = LazyCell::new(files.python_version);
        let files = ProjectFiles {
            read: &|path| {
                cached(&texts, path, |path| if files.paths.contains(path) { (files.read)(path) } else { String::new() })
            },
            has_program: &|name| cached(&programs, name, files.has_program),
            python_version: &|| version.clone(),
            ..files
        };
        let mut omissions = Vec::new();
        let mut jobs = gitlab::jobs(files, &mut omissions);
        github::WorkflowReader { files, jobs: &mut jobs, omissions: &mut omissions }.read_all();
        jobs.retain(|job| {
            !has_part(NON_TEST_NAMES, &job.origin.job) || has_part("test tests build ci", &job.origin.job)
        });
        let plans = Vec::from_iter(jobs.iter().map(|job| (job, plan::plan(files, job))));
        let testing_plans = || plans.iter().filter(|(_, plan)| !plan.check.is_empty());
        let best = testing_plans().min_by_key(|(job, plan)| {
            let lacks_something =
                plan.omissions.iter().any(|omission| omission.reason <= OmissionReason::MissingService);
            let name = job::without_chores(&job.origin.job).to_lowercase();
            let is_special =
                name.split(|it: char| !it.is_alphabetic()).any(|word| !word.is_empty() && !has_word(ORDINARY, word));
            // A job that lacks a program or a service loses, but not against a job that is much less ordinary.
            let penalty = job.penalty + 2 * usize::from(lacks_something) + 2 * usize::from(plan.test_count == 0);
            (
                penalty,
                lacks_something,
                is_special,
                !name.contains("test"),
                plan.blocking_omissions.len(),
                Reverse(plan.test_count),
            )
        });
        let Some((job, plan)) = best else {
            for (job, plan) in plans {
                let unknown = plan
                    .blocking_omissions
                    .is_empty()
                    .then(|| Omission::new(&job.origin.job, OmissionReason::NoKnownTest));
                omissions.extend(plan.blocking_omissions.into_iter().chain(unknown));
            }
            return DetectedProject { commands: files.commands(), origin: None, omissions: sorted(omissions) };
        };
        // Another row of the same job counts too, if it runs other commands, as a shard does.
        let others = testing_plans().filter_map(|(other, other_plan)| {
            let JobOrigin { file, job: name, row } = &other.origin;
            if (file, name) == (&job.origin.file, &job.origin.job) {
                (other_plan.check != plan.check).then(|| format!("{name} ({})", row.join(", ")))
            } else {
                Some(name.clone())
            }
        });
        omissions
            .extend(others.map(|name| Omission::new(&name, OmissionReason::OtherJob)).chain(plan.omissions.clone()));
        let commands =
            ProjectCommands { setup: plan.setup.clone(), check: plan.check.clone(), ..ProjectCommands::default() };
        DetectedProject { commands, origin: Some(job.origin.clone()), omissions: sorted(omissions) }
    }
}

fn cached<T: Clone>(cache: &RefCell<BTreeMap<String, T>>, key: &str, compute: impl Fn(&str) -> T) -> T {
    cache.borrow_mut().entry(key.to_owned()).or_insert_with(|| compute(key)).clone()
}

fn sorted(omissions: Vec<Omission>) -> Vec<Omission> {
    Vec::from_iter(BTreeSet::from_iter(omissions))
}
