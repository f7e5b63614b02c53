//! The guarded calls and releases of a chaos run: sets up the effector, and runs the commands of the agent that asks
//! for them.
//!
//! A round on effects asks for two effects in a row. The first effect shows that effects happen at all, and a RED races
//! the second effect. The program of each effect appends a line to a file. The observer treats the last line of that
//! file like the tip of a branch, so the start of a program counts as a move of the branch.

use std::path::{Path, PathBuf};

use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_client::client::random;
use tokio::process::Command;

use super::agent::{self, CommandPrefix};
use super::hosts::{FOLDER, Hosts, REPOSITORY};
use super::network::{self, EFFECTOR, REVIEWER};
use super::people::retry;
use super::race::RedScopeKind;
use super::system;

/// The agent that calls and releases.
pub(super) const AGENT: &str = "agent-5";
/// The argument that tells one call from another.
pub(super) const CALL_ID: &str = "id";

/// What an effector executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RacedEffect {
    Call,
    Promotion,
}

impl RacedEffect {
    /// The resources of the first effect and of the second one.
    pub(super) fn resources(self) -> [&'static str; 2] {
        match self {
            RacedEffect::Call => ["calls/first", "calls/second"],
            RacedEffect::Promotion => ["releases/drill/canary", "releases/drill/stable"],
        }
    }

    /// The scopes for the REDs that race this effect. Successive rounds use them in turn.
    pub(super) fn scopes(self) -> [RedScopeKind; 4] {
        match self {
            RacedEffect::Call => [
                RedScopeKind::Named("repository:ops"),
                RedScopeKind::Named("subject:effector"),
                RedScopeKind::Action,
                RedScopeKind::Intent,
            ],
            RacedEffect::Promotion => [
                RedScopeKind::Named("repository:demo"),
                RedScopeKind::Named("subject:runner"),
                RedScopeKind::Named("subject:reviewer"),
                RedScopeKind::Mission,
            ],
        }
    }

    /// Asks for both effects, and waits until persons have decided them. For promotions, this releases the tip of
    /// `branch`.
    ///
    /// # Errors
    /// The failure of the first command that fails. The usual cause is the RED.
    pub(super) async fn request(self, caller: &CommandPrefix, branch: &str) -> Result<(), Failure> {
        let lines = match self {
            RacedEffect::Call => {
                ["first", "second"].map(|action| format!("effect call {action} --arg {CALL_ID}={}", random())).to_vec()
            }
            RacedEffect::Promotion => {
                let brief = Path::new(FOLDER).join("release.toml");
                file::replace_file(&brief, release_brief(branch).as_bytes(), Access::Public)?;
                let version = random();
                let brief = brief.display();
                vec![format!("release new {version} --brief {brief} --commit {branch}")]
            }
        };
        for line in lines {
            let mut command = agent::command(caller);
            system::succeed(command.args(line.split(' ')).current_dir(REPOSITORY)).await?;
        }
        Ok(())
    }
}

/// Admits the effector, gives it its definitions, and starts it.
pub(super) async fn start_effector(hosts: &Hosts) -> Result<(), Failure> {
    let tool = system::sibling("redlatch")?;
    let address = network::address(EFFECTOR);
    let line = format!(
        "--dir {FOLDER} admit {EFFECTOR} --new effector --realm ops={address}:7810 --for {AGENT} --address {address} --wait 20"
    );
    retry(async || system::succeed(Command::new(&tool).args(line.split(' '))).await.map(drop)).await?;
    let effector_folder = Path::new(FOLDER).join("clients").join(EFFECTOR);
    let actions = effector_folder.join("actions");
    for folder in [&actions, &effector_folder.join("credentials"), &starts_folder()] {
        file::create_private_folder(folder)?;
    }
    let path = actions.join("drill.toml");
    file::replace_file(&path, definitions().as_bytes(), Access::Public)?;
    hosts.add(EFFECTOR).await?;
    hosts.start(EFFECTOR).await
}

/// The file to which the program of this resource appends a line each time it starts.
pub(super) fn starts_file(resource: &str) -> PathBuf {
    starts_folder().join(resource.rsplit('/').next().unwrap_or_default())
}

fn starts_folder() -> PathBuf {
    Path::new(FOLDER).join("starts")
}

/// The effector's definitions of both calls and of the promotion, as TOML. Each program appends the value of the
/// argument `line` to `file`.
fn definitions() -> String {
    let action = |name: &str, resource: &str, line: &str, file: &str| {
        format!(
            "[actions.{name}]\nabout = 'Notes its start.'\nresource = '{resource}'\n\
             command = ['sh', '-c', 'echo $0 >>{}/$1', '{{{line}}}', '{file}']\n",
            starts_folder().display()
        )
    };
    let call = |name| action(name, &format!("calls/{name}"), CALL_ID, name) + &format!("arguments.{CALL_ID} = {{}}\n");
    let promotion = action("drill", "releases/drill", "manifest", "{channel}");
    [call("first"), call("second"), promotion].concat()
}

fn release_brief(branch: &str) -> String {
    format!(
        "name = 'drill'\nbranch = '{branch}'\nreviewers = ['{REVIEWER}']\nhosts = []\n\
         build = 'echo drill >app && echo SPDXVersion >sbom && echo none >plan'\n\
         artifacts = ['app']\nsbom = 'sbom'\nrollback_plan = 'plan'\n\
         gates = [{{ name = 'rehearsal', command = 'echo rehearsed' }}]\n"
    )
}
