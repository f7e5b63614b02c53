//! Changes a development organism that exists, so that it is what the options of `redlatch dev` ask for.
//!
//! The folder has the keys of its persons, so each change is an ordinary proposal that they approve.

use std::path::{Path, PathBuf};

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::Monotonic;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{Change, Check, Terms, await_change};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_terminal::{Common, output};
use redlatch_types::IntentDigest;
use redlatch_types::records::CheckV1;
use toml::{Table, Value};

use super::project::{CHECK, Project};
use super::record::made_for;
use super::survey::Survey;
use super::toolchains::{PROJECT_VARIABLES, end_offline_use};
use crate::approvers::{self, APPROVAL_TIMEOUT};
use crate::found::configs::runner::Sandbox;
use crate::found::init::Shape;
use crate::kinds::{RUNNER, configurations, nodes};

/// Refuses the options that only a new organism can take, unless the organism is as they say.
pub(super) fn check_shape(folder: &Path, shape: &Shape, operator: &Common) -> Result<(), Failure> {
    let genesis = operator.client("operator")?.genesis;
    let is_given = |id| operator.command_line.has(id);
    let mut places = genesis.subjects.iter().flat_map(|it| &it.scopes);
    let differences = [
        ("--nodes", is_given("nodes") && nodes(folder)?.len() != usize::from(shape.nodes)),
        ("--name", is_given("name") && genesis.organism_name != shape.name),
        ("--repository", is_given("repository") && places.all(|it| *it != shape.repository)),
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

/// Has the persons in the folder approve an intent, and waits until it is in force.
pub(super) async fn decide(folder: &Path, client: &Client, intent: IntentDigest) -> Result<(), Failure> {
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

/// Proposes a change, and has it decided.
pub(super) async fn apply(folder: &Path, operator: &Common, change: &Change) -> Result<(), Failure> {
    // Its progress names options of `redlatch propose`.
    let client = operator.current_client("operator").await?.with_reporter(Reporter::default());
    let proposed = client.propose(change, Terms::default()).await?;
    decide(folder, &client.for_call().await?, proposed.answer.intent).await
}

/// The check that `redlatch dev` has defined, unless persons have removed it.
pub(super) async fn own_check(operator: &Common) -> Result<(Client, InForce, Option<CheckV1>), Failure> {
    let client = operator.current_client("operator").await?;
    let rules = client.in_force().await?;
    let check = rules
        .constitution
        .checks
        .iter()
        .find(|it| it.name.as_str() == CHECK && it.repository.as_str() == repository(&client))
        .cloned();
    Ok((client, rules, check))
}

/// The repository of the founding.
pub(super) fn repository(client: &Client) -> &str {
    client.genesis.constitution.checks.first().map_or("", |it| it.repository.as_str())
}

/// Brings check and protection into the state that the options ask for.
pub(super) async fn change_rules(folder: &Path, project: &Project, operator: &Common) -> Result<(), Failure> {
    let (client, rules, old) = own_check(operator).await?;
    let mut changes = Vec::new();
    if project.defines_check() {
        let old = old.ok_or_else(|| {
            Failure::new(ExitCode::Usage, format!("persons have removed the check {CHECK}"))
                .hint("redlatch propose check defines it again")
        })?;
        let check = project.changed(Check { no_test_paths: true, ..Check::of(&old) });
        if check.clone().with_defaults(rules.feature_level).record().ok() != Some(old) {
            changes.push(("the check", Change::Check(check)));
        }
    }
    if let Some(mut protection) = project.protection(repository(&client)) {
        let old = rules.constitution.protections.iter().find(|it| it.repository.as_str() == protection.repository);
        protection.submodules = old.is_some_and(|it| it.allows_submodules);
        if protection.record().ok().as_ref() != old {
            changes.push(("the protected refs", Change::Protect(protection)));
        }
    }
    for (what, change) in changes {
        output::note(&format!("changing {what}, as the options say"));
        apply(folder, operator, &change).await.map_err(|failure| match failure.refusal {
            Some(_) => failure.hint(format!(
                "a stop refuses every change: start redlatch dev {} without options, and see redlatch red show",
                folder.display()
            )),
            None => failure,
        })?;
    }
    Ok(())
}

/// The settings of a runner, worker or reviewer, and their section `[sandbox]`.
pub(crate) fn read_service(file: &Path) -> Result<(Table, Table), Failure> {
    let settings: Table = config::load(&Sources::none().file(file))?;
    let sandbox = settings.get("sandbox").and_then(Value::as_table).cloned();
    Ok((settings, sandbox.unwrap_or_default()))
}

/// Gives each service the network that the options ask for, and with `--repo` the toolchains of this terminal. Limits, and
/// toolchains and variables that the user has added, stay. Returns the files that have changed.
pub(super) fn change_sandboxes(
    folder: &Path,
    project: &Project,
    check: Option<&Check>,
) -> Result<Vec<PathBuf>, Failure> {
    let absolute = std::path::absolute(folder).map_err(FileError::io("find", folder))?;
    let changes_check = project.defines_check() || project.network().is_some();
    let repo = project.repo.clone().or(made_for(folder).filter(|_| changes_check));
    let survey = repo.as_deref().map(Survey::of);
    let mut changed = Vec::new();
    for file in configurations(folder, &RUNNER)?.into_values() {
        let (mut settings, old) = read_service(&file)?;
        let mut sandbox: Sandbox = old.clone().try_into().unwrap_or_default();
        sandbox.network = project.network().unwrap_or(sandbox.network);
        if let (Some(survey), Some(check)) = (&survey, check) {
            let host = survey.host(&absolute);
            let new = host.sandbox(&check.command, &check.setup, sandbox.network || !check.hosts.is_empty());
            let is_kept = |it: &PathBuf| it.exists() && host.may_show(it) && !new.toolchains.contains(it);
            sandbox.toolchains.retain(is_kept);
            sandbox.toolchains.splice(..0, new.toolchains);
            sandbox.hidden.retain(|it| !new.hidden.contains(it));
            sandbox.hidden.splice(..0, new.hidden);
            sandbox.environment.retain(|name, _| !PROJECT_VARIABLES.contains(&name.as_str()));
            sandbox.environment.extend(new.environment);
            sandbox.cache |= new.cache;
        }
        let has_setup = check.is_some_and(|it| !it.setup.is_empty());
        // Earlier versions have not written this key.
        let lacks_key = !old.contains_key("setup_network");
        sandbox.setup_network |= lacks_key;
        if sandbox.network || has_setup {
            end_offline_use(&mut sandbox);
        }
        let mut new = old.clone();
        new.extend(Table::try_from(sandbox).unwrap_or_default());
        let is_asked = survey.is_some() || project.network().is_some() || (has_setup && lacks_key);
        let environment_differs = old.get("environment").is_some_and(|it| Some(it) != new.get("environment"));
        if (is_asked && new != old) || environment_differs {
            settings.insert("sandbox".to_owned(), new.into());
            file::replace_file(&file, config::print(&settings)?.as_bytes(), Access::Private)?;
            changed.push(file);
        }
    }
    Ok(changed)
}
