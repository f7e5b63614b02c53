//! The first rules of a new repository: its protected refs, its check, and whether persons approve changes or single
//! commits. `redlatch admit` proposes these rules in the same intent as the admission of the repository's git gate.

use std::path::Path;

use clap::Args;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{CHECK_SECONDS, Check, Protection};
use redlatch_client::{Failure, Reporter};
use redlatch_types::records::{ActorKind, CheckOptions, CheckRule, Constitution, RefProtection, TestProtection};
use redlatch_types::{Digest, Name, SubjectId};

use super::subjects::active_subject;
use crate::check::survey::{CheckCommands, ProjectSurvey};
use crate::check::trial;

/// Name of the first check.
const CHECK_NAME: &str = "test";

/// The rules with which a new repository begins.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct FirstRules {
    /// In a new repository, protect only the refs that begin so, such as main; may be repeated. Default: all branches
    /// and tags.
    #[arg(long, value_name = "PREFIX")]
    pub protect: Vec<String>,
    /// The command that every landing in a new repository must pass, such as "make test"; '' for none. The runners
    /// among --for run it. Default, if there is such a runner: the usual one for the project's files.
    #[arg(long, value_name = "COMMAND")]
    pub check: Option<String>,
    /// The command that installs the dependencies of that check, such as "npm ci". Default: none with
    /// --check, otherwise the usual one.
    #[arg(long, value_name = "COMMAND")]
    pub setup: Option<String>,
    /// A host that the setup may reach, such as a package registry; may be repeated. Default: the hosts that it uses in
    /// its trial.
    #[arg(long = "setup-host", value_name = "HOST[:PORT]")]
    pub setup_hosts: Vec<String>,
    /// Files that may change although the check does not read them, such as "examples"; may be repeated.
    #[arg(long = "exempt", value_name = "PATTERN")]
    pub exempt_paths: Vec<String>,
    /// In a new repository, let an approval of a change hold when the branch moves. Default: persons approve one commit.
    #[arg(long)]
    pub approve_changes: bool,
    /// Whether the check has passed its trial with broken sources.
    #[arg(skip)]
    pub cannot_fail: bool,
}

impl FirstRules {
    pub(super) fn is_empty(&self) -> bool {
        *self == FirstRules::default()
    }

    /// Returns these rules with the check as it will bind. Takes missing commands from the repository at `url`, tries
    /// the check, and adds the hosts that its setup has used. `organism` is the folder of a development organism.
    pub(super) async fn after_trial(
        &self,
        name: &Name,
        url: &str,
        for_subjects: &[SubjectId],
        rules: &InForce,
        organism: Option<&Path>,
        reporter: &Reporter,
    ) -> Result<FirstRules, Failure> {
        let mut complete = self.clone();
        if self.check.is_none()
            && !runners(for_subjects, rules).is_empty()
            && let Some(CheckCommands { command, setup }) =
                ProjectSurvey::of(url).take_commands(self.setup.as_deref(), reporter)
        {
            complete.check = Some(command);
            complete.setup = Some(setup);
        }
        let Some(check) = complete.named_check(name, for_subjects, rules)? else {
            if self.setup.is_some() || !self.setup_hosts.is_empty() || !self.exempt_paths.is_empty() {
                return Err(Failure::usage(format!(
                    "--setup, --setup-host and --exempt need a check, and {name} gets none"
                ))
                .hint("name its command with --check, and a runner with --for"));
            }
            if self.check.is_none() {
                reporter.notice(format!("{name} gets no check; for one, give --check, and a runner with --for"));
            }
            return Ok(FirstRules { check: None, ..complete });
        };
        let protection = self.protection(name)?.unwrap_or_else(|| rules.constitution.protection_of(name));
        let result = trial::run_here(&check, url, protection, organism, reporter).await;
        if let Some(tried) = trial::report_outcome(&check, result, reporter) {
            let learned = Check::of(&check).with_result_of(&tried, rules.feature_level);
            complete.setup_hosts = learned.setup_hosts;
            complete.cannot_fail = learned.cannot_fail;
        }
        Ok(complete)
    }

    /// The next constitution, with these rules for the repository `name`. `None` if no option sets a rule.
    pub(super) fn constitution(
        &self,
        name: &Name,
        for_subjects: &[SubjectId],
        rules: &InForce,
    ) -> Result<Option<Box<Constitution>>, Failure> {
        if self.is_empty() {
            return Ok(None);
        }
        rules.check_not_held()?;
        let mut next = Constitution { old_runtime_approval_digest: Digest::ZERO, ..rules.constitution.successor() };
        next.protections.extend(self.protection(name)?);
        next.protections.sort_by(|a, b| a.repository.cmp(&b.repository));
        next.checks.extend(self.named_check(name, for_subjects, rules)?);
        next.change_approvals.extend(self.approve_changes.then(|| name.clone()));
        next.change_approvals.sort();
        Ok(Some(Box::new(next)))
    }

    /// Fails if these rules are not in force. The caller uses this when the git gate is already admitted: the command
    /// then proposes nothing, so it would silently ignore other rules.
    pub(super) fn check_in_force(
        &self,
        name: &Name,
        for_subjects: &[SubjectId],
        rules: &InForce,
    ) -> Result<(), Failure> {
        let current = &rules.constitution;
        // The trial has set `cannot_fail`, and without --setup-host also the hosts in force.
        let is_same = |typed: &CheckRule, check: &CheckRule| {
            let mut check = check.clone();
            check.terms.cannot_fail = typed.terms.cannot_fail;
            if self.setup_hosts.is_empty() {
                check.terms.setup_hosts.clear();
            }
            check == *typed
        };
        let are_in_force = self.protection(name)?.is_none_or(|it| current.protections.contains(&it))
            && self
                .named_check(name, for_subjects, rules)?
                .is_none_or(|typed| current.checks.iter().any(|old| is_same(&typed, old)))
            && (!self.approve_changes || current.change_approvals.contains(name));
        if !are_in_force {
            return Err(Failure::usage(format!("the gate is admitted already, and {name} has other rules")).hint(
                "leave the rules out here, and change them with redlatch propose protect, check or constitution",
            ));
        }
        Ok(())
    }

    fn protection(&self, name: &Name) -> Result<Option<RefProtection>, Failure> {
        let protection = Protection { repository: name.to_string(), refs: self.protect.clone(), submodules: false };
        (!self.protect.is_empty()).then(|| protection.with_tags().record().map_err(Failure::usage)).transpose()
    }

    /// The check that `--check` describes, or `None` without a command. The runners of `--for` run it.
    fn named_check(
        &self,
        name: &Name,
        for_subjects: &[SubjectId],
        rules: &InForce,
    ) -> Result<Option<CheckRule>, Failure> {
        let Some(command) = self.check.as_ref().filter(|it| !it.is_empty()) else {
            return Ok(None);
        };
        let runners = runners(for_subjects, rules);
        if runners.is_empty() {
            return Err(Failure::usage(format!("the check of {name} has no runner")).hint("name a runner with --for"));
        }
        let check = Check {
            repository: name.to_string(),
            name: CHECK_NAME.to_owned(),
            command: command.clone(),
            setup: self.setup.clone().unwrap_or_default(),
            setup_hosts: self.setup_hosts.clone(),
            exempt_paths: self.exempt_paths.clone(),
            cannot_fail: self.cannot_fail,
            time_limit: CHECK_SECONDS,
            runners,
            ..Check::default()
        };
        check
            .with_options(CheckOptions::new(TestProtection::Report, None))
            .with_defaults()
            .record()
            .map(Some)
            .map_err(Failure::usage)
    }
}

/// The enrolled runners of `--for`, sorted.
fn runners(for_subjects: &[SubjectId], rules: &InForce) -> Vec<String> {
    let mut runners = Vec::from_iter(for_subjects.iter().map(ToString::to_string));
    runners.retain(|name| active_subject(rules, name).is_some_and(|it| it.actor_kind == ActorKind::Runner));
    runners.sort();
    runners.dedup();
    runners
}
