//! Sets up the workers and reviewers that `redlatch dev --worker --reviewer` asks for.
//!
//! This module finds the programs and API keys of their providers, admits new services, writes their configurations,
//! and writes a template for the brief of a first mission.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::answer::ProposedIntent;
use redlatch_client::{ClientConfig, Failure};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::limits::RUN_PARTIES_MAX;
use redlatch_types::records::Tier;
use toml::{Table, Value};
use zeroize::Zeroizing;

use super::process::run_tool;
use super::reconfigure::{self, OperatorView};
use crate::check::toolchains::{VariableReader, outermost};
use crate::check::trial::read_sandbox;
use crate::found::configs::runner;
use crate::found::init::{AgentServiceName, configs};
use crate::found::provider::{CHOICES, ProviderSection, REVIEWER, WORKER};
use crate::kinds::names;

/// The brief that the user fills in.
const BRIEF_FILE: &str = "mission.toml";

/// The providers that the user has chosen.
#[derive(Args)]
pub(super) struct AgentServiceOptions {
    /// Start a worker: claude, codex, gemini, a file NAME.toml, or a command. Repeat it for fallbacks. The key comes
    /// from ANTHROPIC_API_KEY, OPENAI_API_KEY or GEMINI_API_KEY, and a gateway from ANTHROPIC_BASE_URL,
    /// OPENAI_BASE_URL or GOOGLE_GEMINI_BASE_URL.
    #[arg(long, value_name = "PROVIDER")]
    worker: Vec<String>,
    /// Start a reviewer, with the same choices; may be repeated.
    #[arg(long, value_name = "PROVIDER")]
    reviewer: Vec<String>,
}

/// A worker or reviewer.
pub(super) struct AgentService {
    name: String,
    folder: PathBuf,
    provider: ProviderSection,
    /// The files and folders that must be visible in the sandbox, so that the provider's programs can run.
    programs: Vec<PathBuf>,
    keys: Vec<ApiKeyFile>,
}

struct ApiKeyFile {
    file: PathBuf,
    key: Zeroizing<String>,
}

fn usage(text: String) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

impl AgentServiceOptions {
    /// Returns one service for each `--worker` and `--reviewer`, with its programs and keys. Writes nothing.
    ///
    /// # Errors
    /// [`Failure`] if a program or a key is missing.
    pub(super) fn services(
        &self,
        organism: &Path,
        variables: VariableReader<'_>,
    ) -> Result<Vec<AgentService>, Failure> {
        if !self.worker.is_empty() && self.reviewer.is_empty() && !is_service(organism, REVIEWER) {
            return Err(usage("a worker needs a reviewer".to_owned()).hint("add --reviewer PROVIDER"));
        }
        let mut services = Vec::new();
        for (role, choices) in [(WORKER, &self.worker), (REVIEWER, &self.reviewer)] {
            if choices.len() > RUN_PARTIES_MAX {
                return Err(usage(format!("--{role} is given {} times", choices.len()))
                    .hint(format!("a step can have at most {RUN_PARTIES_MAX}")));
            }
            for (name, choice) in names(role).zip(choices) {
                let provider = ProviderSection::read(role, choice, variables)?;
                let is_name = choice.chars().all(|character| character.is_alphanumeric() || character == '-');
                if is_name && find_program(choice, variables).is_none() {
                    return Err(usage(format!("--{role} {choice}: this program is not in your PATH"))
                        .hint(format!("install it, or {CHOICES}")));
                }
                let folder = organism.join("clients").join(&name);
                let lines =
                    ["command", "ready_command"].into_iter().filter_map(|it| provider.section.get(it)?.as_str());
                let programs = lines.filter_map(|it| find_program(it, variables));
                services.push(AgentService {
                    programs: programs.flat_map(installed_files).collect(),
                    keys: keys(&provider, &folder, variables)?,
                    name,
                    folder,
                    provider,
                });
            }
        }
        Ok(services)
    }
}

/// Finds the program that a command line runs, after any `NAME=VALUE` words. `None` unless the program is in the user's
/// `PATH`, or has an absolute path.
fn find_program(line: &str, variables: VariableReader<'_>) -> Option<PathBuf> {
    let name = line.split_whitespace().find(|it| !it.contains('='))?;
    let folders = variables("PATH")?;
    let mut paths = std::env::split_paths(&folders).map(|it| it.join(name));
    paths.find(|path| path.is_absolute() && path.is_file())
}

/// Returns the two paths that the sandbox needs for a program: the program, which may be a link, and the link's target.
///
/// If the target is in a folder `versions`, the second path is that folder, because an update points the link to
/// another file there. For a program from npm, it is the outermost `node_modules`, because the program needs other
/// packages.
fn installed_files(program: PathBuf) -> [PathBuf; 2] {
    let real = program.canonicalize().unwrap_or_else(|_| program.clone());
    let versions = real.parent().filter(|it| it.ends_with("versions"));
    let packages = real.ancestors().filter(|it| it.ends_with("node_modules")).last();
    [program, versions.or(packages).unwrap_or(&real).to_owned()]
}

/// Reads the provider's API keys from the user's variables, and returns each key with the file that is to hold it. A
/// variable may be unset if its file exists. Only files directly in the service's folder are returned, so that no other
/// file is overwritten.
fn keys(provider: &ProviderSection, folder: &Path, variables: VariableReader<'_>) -> Result<Vec<ApiKeyFile>, Failure> {
    let mut keys = Vec::new();
    for (variable, name) in provider.key_files().filter(|(_, name)| name.components().count() == 1) {
        let file = folder.join(name);
        let role = provider.role;
        match variables(variable).map(Zeroizing::new) {
            Some(key) if !key.trim().is_empty() => keys.push(ApiKeyFile { file, key }),
            _ if file.exists() => {}
            _ => {
                let text = format!("the {role} needs a key, but {variable} is not set");
                return Err(usage(text).hint("export that variable: the sandbox does not see your login"));
            }
        }
    }
    Ok(keys)
}

pub(super) fn names_and_roles(services: &[AgentService]) -> Vec<AgentServiceName> {
    services
        .iter()
        .map(|service| AgentServiceName { name: service.name.clone(), role: service.provider.role })
        .collect()
}

/// Whether the organism has a runner, worker or reviewer with this name.
pub(super) fn is_service(organism: &Path, name: &str) -> bool {
    organism.join("clients").join(name).join("runner.toml").exists()
}

/// Writes the provider and the keys of each service that the organism already has. They replace the earlier settings.
///
/// # Errors
/// [`Failure`] if the organism has more services of a role than the options name.
pub(super) fn configure(organism: &Path, services: &[AgentService]) -> Result<(), Failure> {
    for role in [WORKER, REVIEWER] {
        let given = services.iter().filter(|it| it.provider.role == role).count();
        // If the name after the last given service exists too, the options leave out a service.
        if let Some(name) = names(role).nth(given).filter(|name| given > 0 && is_service(organism, name)) {
            return Err(usage(format!("the organism in {} also has {name}", organism.display()))
                .hint(format!("give --{role} once for each {role}, or leave it out")));
        }
    }
    services.iter().filter(|it| is_service(organism, &it.name)).try_for_each(AgentService::configure)
}

/// Admits the services that the running organism lacks. Returns their configuration files.
///
/// # Errors
/// [`Failure`] if the journal refuses an admission.
pub(super) async fn admit_new(
    organism: &Path,
    services: &[AgentService],
    operator: &CommonOptions,
) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for service in services.iter().filter(|it| !is_service(organism, &it.name)) {
        output::note(&format!("adding {}", service.name));
        service.admit(organism, operator).await?;
        let load = |name: &str| Sources::none().file(organism.join("clients").join(name).join("client.toml"));
        // The new service gets the repositories and the sandbox of the first runner.
        let client_config: ClientConfig = config::load(&load(&service.name))?;
        let runner_config: ClientConfig = config::load(&load("runner"))?;
        let sandbox = read_sandbox(&organism.join("clients/runner/runner.toml"))?;
        let client_config = ClientConfig { repositories: runner_config.repositories, ..client_config };
        let runner_toml =
            runner::config(client_config, sandbox.try_into().unwrap_or_default(), configs::listen()?.diagnostics);
        let file = service.folder.join("runner.toml");
        file::create_file(&file, config::print(&runner_toml)?.as_bytes(), Access::Private)?;
        service.configure()?;
        files.push(file);
    }
    Ok(files)
}

impl AgentService {
    /// Admits this service as an agent. A worker is then promoted to A3, the tier that it would have in a new organism.
    /// If an evidence rule is in force, the worker must earn that tier instead.
    async fn admit(&self, organism: &Path, operator: &CommonOptions) -> Result<(), Failure> {
        let OperatorView { client, rules, .. } = OperatorView::fetch(operator).await?;
        let mut arguments =
            vec!["admit", &self.name, "--new", "agent", "--repository", reconfigure::repository(&client)];
        let is_worker = self.provider.role == WORKER;
        // A grant needs a dataset and a rollback plan. The file `DEVELOPMENT` stands in for both.
        let placeholder = organism.join("DEVELOPMENT").display().to_string();
        let files = ["--dataset", &placeholder, "--rollback-plan", &placeholder];
        if is_worker {
            arguments.extend(files);
        }
        run_tool(organism, &arguments).await?;
        if !is_worker {
            return Ok(());
        }
        if rules.evidence_rule().is_some() {
            output::note(&format!(
                "a person must approve each landing of {} until it has earned the right to land alone: see redlatch autonomy",
                self.name
            ));
            return Ok(());
        }
        let grants = client.for_call().await?.in_force().await?.grants;
        let reached = grants
            .iter()
            .filter(|(grant, _)| grant.subject_id.as_str() == self.name)
            .map(|(grant, _)| grant.max_tier)
            .max();
        // One promotion for each tier that the worker still lacks.
        for _ in [Tier::A2, Tier::A3].into_iter().filter(|it| reached < Some(*it)) {
            let promote =
                [&["-o", "json", "propose", "grant", "promote", "--replaces", &self.name], &files[..]].concat();
            let answer = serde_json::from_slice(&run_tool(organism, &promote).await?);
            let ProposedIntent { intent, .. } =
                answer.map_err(|error| Failure::new(ExitCode::Error, format!("cannot read a proposal: {error}")))?;
            reconfigure::approve_and_await(organism, &client.for_call().await?, intent).await?;
        }
        Ok(())
    }

    /// Writes the key files, and updates `runner.toml`: sets the provider, and makes its programs visible in the
    /// sandbox.
    fn configure(&self) -> Result<(), Failure> {
        for ApiKeyFile { file, key } in &self.keys {
            file::replace_file(file, key.trim().as_bytes(), Access::Private)?;
        }
        let path = self.folder.join("runner.toml");
        let mut settings: Table = config::load(&Sources::none().file(&path))?;
        settings.insert(self.provider.role.to_owned(), self.provider.section.clone().into());
        if let Some(Value::Array(toolchains)) = settings.get_mut("sandbox").and_then(|it| it.get_mut("toolchains")) {
            let listed = toolchains.iter().filter_map(Value::as_str).map(PathBuf::from);
            let listed: BTreeSet<PathBuf> = listed.collect();
            let is_hidden = |path: &Path| !path.ancestors().any(|it| listed.contains(it));
            let added = outermost(self.programs.clone(), is_hidden);
            toolchains.extend(added.iter().map(|path| Value::from(path.display().to_string())));
        }
        Ok(file::replace_file(&path, config::print(&settings)?.as_bytes(), Access::Private)?)
    }
}

/// Writes a brief in which the user only has to fill in the goal and the work. Does nothing if the file exists, or if
/// the organism has no worker.
pub(super) fn write_brief(organism: &Path, branch: &str, check: &str) -> Result<(), Failure> {
    if organism.join(BRIEF_FILE).exists() || !is_service(organism, WORKER) {
        return Ok(());
    }
    let branch = Value::from(branch);
    let check = Value::from(check);
    let brief = format!(
        "# What must be true at the end.\ngoal = \"\"\n\
         # What the calls of services with `prices` may cost. Their `tokens_max` applies too.\n# budget = 2000\n\n\
         [[steps]]\n# What the worker must do.\nwork = \"\"\nland = {branch}\n\
         # What the programs may reach besides their providers.\n# hosts = [\"packages.example.org\"]\n\n\
         # Without this step, a person judges the result.\n[[steps]]\nphase = \"acceptance\"\ncommand = {check}\n"
    );
    Ok(file::create_file(&organism.join(BRIEF_FILE), brief.as_bytes(), Access::Public)?)
}

/// The commands that lead to the first mission. With `needs_dir`, they begin with an export of `REDLATCH_DIR`.
pub(super) fn next_commands(organism: &Path, needs_dir: bool) -> String {
    let folder = organism.display().to_string().replace('\'', r"'\''");
    let commands = [
        format!("${{EDITOR:-vi}} '{folder}/{BRIEF_FILE}'    # fill in goal and work"),
        format!("redlatch mission new '{folder}/{BRIEF_FILE}'"),
        "redlatch mission confirm m1 && redlatch mission watch m1    # or the name that it has printed".to_owned(),
    ];
    let export = needs_dir.then(|| format!("export REDLATCH_DIR='{folder}'"));
    export.into_iter().chain(commands).map(|line| format!("  {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::found::init::{self, InitOptions};

    #[test]
    fn gives_each_service_its_provider_and_key_and_only_workers_a_grant() {
        let folder = tempfile::tempdir().expect("a folder");
        let home = folder.path().canonicalize().expect("a path");
        let (organism, versions) = (home.join("organism"), home.join("versions"));
        file::create_private_folder(&versions).expect("created");
        file::create_file(&versions.join("1"), b"", Access::Public).expect("written");
        std::os::unix::fs::symlink(versions.join("1"), home.join("claude")).expect("linked");
        let services = |workers: &[&str], key: &str| {
            let options = AgentServiceOptions {
                worker: workers.iter().map(ToString::to_string).collect(),
                reviewer: vec!["sh review.sh".to_owned()],
            };
            options.services(&organism, &|name| match name {
                "PATH" => Some(home.display().to_string()),
                "ANTHROPIC_API_KEY" => Some(key.to_owned()),
                _ => None,
            })
        };
        for (workers, reason) in [
            (&["claude"][..], "ANTHROPIC_API_KEY is not set"),
            (&["cluade"], "not in your PATH"),
            (&["sh a"; 9], "9 times"),
        ] {
            let failure = services(workers, "").err().expect(reason);
            assert!(failure.text.contains(reason), "{failure}");
        }

        let first = services(&["claude", "sh a"], "secret\n").expect("complete");
        let mut init_options = InitOptions::default().with_checks(Vec::new());
        init_options.agent_services = names_and_roles(&first);
        let genesis = init::make(&organism, &init_options).expect("made");
        let holders: Vec<_> = genesis.grants.iter().map(|it| it.subject_id.as_str()).collect();
        assert_eq!(holders, ["agent", "worker", "worker-2"]);
        configure(&organism, &first).expect("configured");

        let again = services(&["claude", "sh b"], "").expect("the key is stored");
        configure(&organism, &again).expect("configured");
        let key = file::read_private(&again[0].folder.join("claude.key")).expect("private");
        assert_eq!(&key[..], b"secret");
        let settings = |at: usize| -> serde_json::Value {
            config::load(&Sources::none().file(again[at].folder.join("runner.toml"))).expect("valid")
        };
        assert_eq!(settings(0)["sandbox"]["toolchains"], serde_json::json!([home.join("claude"), versions]));
        assert_eq!(settings(1)["worker"]["command"], "sh b");
        assert_eq!(settings(2)["reviewer"]["command"], "sh review.sh");
        let fewer = services(&["claude"], "").expect("complete");
        configure(&organism, &fewer).expect_err("worker-2 would go on");
    }
}
