//! Applies the options of `redlatch dev` to a development organism that already exists: its check, its protected refs
//! and its sandboxes.
//!
//! Each change of the rules is an ordinary proposal. The organism's folder holds the keys of its persons, so this
//! module approves the proposal in their name.

use std::path::{Path, PathBuf};

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::Monotonic;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{Check, ProposalOptions, ProposedChange, await_change};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::IntentDigest;
use redlatch_types::records::CheckRule;
use toml::Table;

use super::clone_link::made_for;
use super::project::{DEV_CHECK_NAME, ProjectOptions};
use crate::approvers::{self, APPROVAL_TIMEOUT};
use crate::check::survey::ProjectSurvey;
use crate::check::toolchains::{PROJECT_VARIABLES, end_offline_use};
use crate::check::trial::sandbox_section;
use crate::found::configs::runner::SandboxSection;
use crate::found::init::InitOptions;
use crate::kinds::{RUNNER, configurations, nodes};

/// Refuses `--nodes`, `--name` and `--repository` if they differ from the existing organism. Only a new organism can
/// take these options.
pub(super) fn check_init_options(
    folder: &Path,
    options: &InitOptions,
    operator: &CommonOptions,
) -> Result<(), Failure> {
    let genesis = operator.client("operator")?.genesis;
    let is_given = |id| operator.command_line.has(id);
    let mut realms = genesis.subjects.iter().flat_map(|it| &it.scopes);
    let differences = [
        ("--nodes", is_given("nodes") && nodes(folder)?.len() != usize::from(options.nodes)),
        ("--name", is_given("name") && genesis.organism_name != options.name),
        ("--repository", is_given("repository") && realms.all(|it| *it != options.repository)),
    ];
    match differences.into_iter().find(|(_, differs)| *differs) {
        Some((option, _)) => Err(Failure::new(
            ExitCode::Usage,
            format!("the organism in {} is made with another {option}", folder.display()),
        )
        .hint("leave that option out, or choose an empty folder; redlatch admit --new adds nodes")),
        None => Ok(()),
    }
}

/// Approves an intent in the name of the persons in the folder, and waits until the change is in force. If the folder
/// has no active person, only tells the user that a person must approve, and does not wait.
pub(super) async fn approve_and_await(folder: &Path, client: &Client, intent: IntentDigest) -> Result<(), Failure> {
    let rules = client.in_force().await?;
    let persons = approvers::active_in_folder(folder, client, &rules);
    if persons.is_empty() {
        output::note(&format!("a person must approve this change in their console: {intent}"));
        return Ok(());
    }
    let persons = Vec::from_iter(&persons);
    futures::try_join!(
        await_change(client, intent, Monotonic::now().plus(APPROVAL_TIMEOUT)),
        approvers::approve(Some(folder), client, &persons, intent, &rules),
    )
    .map(drop)
}

pub(super) async fn propose_and_approve(
    folder: &Path,
    operator: &CommonOptions,
    change: &ProposedChange,
) -> Result<(), Failure> {
    // Print no progress, because those messages mention options of `redlatch propose`.
    let client = operator.current_client("operator").await?.with_reporter(Reporter::default());
    let proposed =
        client.propose(change, ProposalOptions { is_for_future: true, ..ProposalOptions::default() }).await?;
    approve_and_await(folder, &client.for_call().await?, proposed.answer.intent).await
}

/// The operator's client, and the rules that it has just fetched.
pub(super) struct OperatorView {
    pub(super) client: Client,
    pub(super) rules: InForce,
    /// The check that `redlatch dev` has defined. `None` if the organism lacks it, as after persons have removed it.
    pub(super) dev_check: Option<CheckRule>,
}

impl OperatorView {
    pub(super) async fn fetch(operator: &CommonOptions) -> Result<OperatorView, Failure> {
        let client = operator.current_client("operator").await?;
        let rules = client.in_force().await?;
        let dev_check = rules
            .constitution
            .checks
            .iter()
            .find(|check| check.name.as_str() == DEV_CHECK_NAME && check.repository.as_str() == repository(&client))
            .cloned();
        Ok(OperatorView { client, rules, dev_check })
    }
}

/// The name of the repository for which the organism was created. Empty if the genesis has no check.
pub(super) fn repository(client: &Client) -> &str {
    client.genesis.constitution.checks.first().map_or("", |it| it.repository.as_str())
}

/// Changes the check and the protected refs, if they differ from what the options ask for.
pub(super) async fn change_rules(
    folder: &Path,
    project: &ProjectOptions,
    operator: &CommonOptions,
) -> Result<(), Failure> {
    let OperatorView { client, rules, dev_check } = OperatorView::fetch(operator).await?;
    let mut changes = Vec::new();
    if project.defines_check() {
        let old = dev_check.ok_or_else(|| {
            Failure::new(ExitCode::Usage, format!("persons have removed the check {DEV_CHECK_NAME}"))
                .hint("redlatch propose check defines it again")
        })?;
        let check = project.apply_to(Check::with_same_paths(&old));
        if check.clone().with_defaults().record().ok() != Some(old) {
            changes.push(("the check", ProposedChange::Check(check)));
        }
    }
    if let Some(mut protection) = project.protection(repository(&client)) {
        let old = rules.constitution.protections.iter().find(|rule| rule.repository.as_str() == protection.repository);
        protection.submodules = old.is_some_and(|it| it.allows_submodules);
        if protection.record().ok().as_ref() != old {
            let listed = old.iter().flat_map(|it| &it.ref_prefixes).map(ToString::to_string);
            changes.push(("the protected refs", ProposedChange::Protect { protection, free: listed.collect() }));
        }
    }
    for (what, change) in changes {
        output::note(&format!("changing {what}, as the options say"));
        propose_and_approve(folder, operator, &change).await.map_err(|failure| match failure.refusal {
            Some(_) => failure.hint(format!(
                "a stop refuses every change: start redlatch dev {} without options, and see redlatch red show",
                folder.display()
            )),
            None => failure,
        })?;
    }
    Ok(())
}

/// Updates the sandbox of each runner, worker and reviewer. Returns the configuration files that have changed.
///
/// Each sandbox gets the network access that the options ask for. With `--repo`, or if an option changes the check or
/// its network, the sandbox also gets the toolchains of the user's terminal. Its limits stay, and so do the toolchains
/// and variables that the user has added.
pub(super) fn change_sandboxes(
    folder: &Path,
    project: &ProjectOptions,
    check: Option<&Check>,
) -> Result<Vec<PathBuf>, Failure> {
    let absolute = std::path::absolute(folder).map_err(FileError::io("find", folder))?;
    let changes_check = project.defines_check() || project.network().is_some();
    let repo = project.repo.clone().or(made_for(folder).filter(|_| changes_check));
    let survey = repo.as_deref().map(ProjectSurvey::of);
    let mut changed = Vec::new();
    for file in configurations(folder, &RUNNER)?.into_values() {
        let mut settings: Table = config::load(&Sources::none().file(&file))?;
        let old = sandbox_section(&settings);
        let mut sandbox: SandboxSection = old.clone().try_into().unwrap_or_default();
        sandbox.network = project.network().unwrap_or(sandbox.network);
        if let (Some(survey), Some(check)) = (&survey, check) {
            let machine = survey.machine(&absolute);
            let may_download = sandbox.network || !check.hosts.is_empty();
            let surveyed = machine.sandbox(&check.command, &check.setup, may_download);
            // In both lists, the surveyed entries go first, and the remaining old entries follow.
            let is_kept =
                |path: &PathBuf| path.exists() && machine.may_mount(path) && !surveyed.toolchains.contains(path);
            sandbox.toolchains.retain(is_kept);
            sandbox.toolchains.splice(..0, surveyed.toolchains);
            sandbox.hidden.retain(|it| !surveyed.hidden.contains(it));
            sandbox.hidden.splice(..0, surveyed.hidden);
            sandbox.environment.retain(|name, _| !PROJECT_VARIABLES.contains(&name.as_str()));
            sandbox.environment.extend(surveyed.environment);
            sandbox.cache |= surveyed.cache;
        }
        let has_setup = check.is_some_and(|it| !it.setup.is_empty());
        if sandbox.network || has_setup {
            end_offline_use(&mut sandbox);
        }
        // Begin with the old section, to keep the keys that `SandboxSection` does not have, such as the limits.
        let mut new = old.clone();
        new.extend(Table::try_from(sandbox).unwrap_or_default());
        let is_update_wanted = survey.is_some() || project.network().is_some();
        let environment_differs = old.get("environment").is_some_and(|it| Some(it) != new.get("environment"));
        if (is_update_wanted && new != old) || environment_differs {
            settings.insert("sandbox".to_owned(), new.into());
            file::replace_file(&file, config::print(&settings)?.as_bytes(), Access::Private)?;
            changed.push(file);
        }
    }
    Ok(changed)
}
