//! Prepares a committed call in a private folder, runs it, and judges how it has ended.
//!
//! `redlatch-gate` decides when each step happens, and calls this file through its trait `Programs`. A call runs either
//! a plain program, or one *tool* of an MCP server that is started for this call. If the call does not succeed, the
//! definition's optional *check* command finds out whether the effect has happened anyway.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::{self, Access};
use redlatch_base::text::cut_list;
use redlatch_base::world;
use redlatch_client::environment;
use redlatch_gate::effector::{Ending, Job, Programs};
use redlatch_terminal::output::note;
use redlatch_types::Digest;
use redlatch_types::records::{CallExit, OutcomeKind};
use serde_json::{Map, Value};
use tempfile::TempDir;
use tokio::process::Command;

use crate::actions::{Action, EffectorConfig, Secrets, to_text};
use crate::definition::{Definition, OnRed};
use crate::folder::Folder;
use crate::hidden;
use crate::output::Output;
use crate::process::{Process, Streams};
use crate::tool::Server;

/// The exit code by which a `check` proves that the call has changed nothing, and cannot do so any more.
const EXIT_UNCHANGED: i32 = 3;

/// The environment variable in which a program gets the call's intent. The name has no prefix `REDLATCH_`: if the
/// program ran `redlatch`, that command would read such a variable as a setting.
const IDEMPOTENCY_KEY: &str = "IDEMPOTENCY_KEY";

/// Runs the actions that the operator has defined. The listener also uses it, to reach the definitions and the files.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) config: EffectorConfig,
    pub(crate) folder: Folder,
}

/// The private folder of one call, with the copies of its scripts and inputs.
pub(crate) struct Workplace {
    definition: Definition,
    secrets: Secrets,
    hidden_paths: Vec<PathBuf>,
    /// The replacement for each word of a command that is a placeholder or names a script.
    words: BTreeMap<String, OsString>,
    /// The program's working folder and home.
    home: PathBuf,
    folder: TempDir,
}

/// A call that is ready to run.
pub(crate) struct Prepared {
    job: Job,
    workplace: Workplace,
    /// The started MCP server of a tool, and the tool's arguments.
    tool: Option<(Process, Server, Map<String, Value>)>,
}

/// What the effector has seen of a call.
struct Observed {
    has_succeeded: bool,
    exit_code: Option<i32>,
    /// How the call has ended, in words for people. It quotes no output.
    text: String,
    output: String,
    is_cut: bool,
}

impl Workplace {
    /// Copies the action's scripts into `folder`, and reads its credentials.
    ///
    /// This must run on the thread that starts all programs. Otherwise a new child could inherit a script's file while
    /// it is open for writing, and Linux refuses to run such a file.
    pub(crate) fn new(config: &EffectorConfig, action: Action, folder: TempDir) -> Result<Workplace, String> {
        let home = folder.path().join("home");
        let mut words = BTreeMap::new();
        file::create_private_folder(&home).map_err(to_text)?;
        for (number, (word, script)) in action.scripts.into_iter().enumerate() {
            let name = Path::new(&word).file_name().unwrap_or_default().display();
            let path = folder.path().join(format!("{number}-{name}"));
            file::create_file(&path, &script, Access::Private).map_err(to_text)?;
            std::fs::set_permissions(&path, Permissions::from_mode(0o500)).map_err(to_text)?;
            words.insert(word, path.into());
        }
        Ok(Workplace {
            secrets: config.secrets(&action.definition)?,
            hidden_paths: config.hidden_paths.clone(),
            definition: action.definition,
            words,
            home,
            folder,
        })
    }

    fn output(&self) -> Output {
        Output::new(self.secrets.values().map(|it| it.as_str()))
    }

    fn start(&self, words: &[String], streams: Streams) -> Result<Process, String> {
        let mut filled = words.iter().map(|it| self.words.get(it).cloned().unwrap_or_else(|| it.into()));
        let mut command = Command::new(filled.next().unwrap_or_default());
        command.args(filled).current_dir(&self.home).env_clear();
        command.envs(environment::variable("PATH").map(|it| ("PATH", it)));
        command.env("HOME", &self.home).env("TMPDIR", &self.home).env("LANG", "C.UTF-8");
        command.envs(&self.definition.environment).envs(self.secrets.iter().map(|(name, it)| (name, it.as_str())));
        Process::start(command, streams, self.output(), |it| hidden::spawn(it, &self.hidden_paths, self.folder.path()))
            .map_err(|error| format!("cannot start {}: {error}", words.first().map_or("", String::as_str)))
    }

    /// Starts the MCP server of the definition's tool, and connects to it. Returns `None` if the definition has no
    /// tool.
    pub(crate) async fn connect(&self) -> Result<Option<(Process, Server)>, String> {
        let Some(tool) = &self.definition.tool else {
            return Ok(None);
        };
        let mut process = self.start(&self.definition.command, Streams::Protocol)?;
        match Server::connect(&mut process, tool).await {
            Ok(server) => Ok(Some((process, server))),
            Err(reason) => {
                process.end().await;
                let text = process.output().text();
                for line in cut_list(text.lines().map(|it| format!("{it:?}")), 20) {
                    note(&format!("redlatch: the MCP server wrote: {line}"));
                }
                Err(reason)
            }
        }
    }

    /// Resolves when a running call must be interrupted, and returns the reason.
    async fn interruption(&self, stop: impl Future<Output = ()>) -> &'static str {
        tokio::select! {
            biased;
            () = stop, if self.definition.on_red == OnRed::Interrupt => "a stop has interrupted it",
            () = world::sleep(Duration::from_secs(self.definition.seconds_max)) => "its time was up",
        }
    }

    /// Runs the definition's `check` command, and returns its exit code. Returns `None` if there is no such command, if
    /// it cannot start, or if it has not ended by itself.
    async fn check(&self) -> Option<i32> {
        if self.definition.check.is_empty() {
            return None;
        }
        let mut process = self.start(&self.definition.check, Streams::Output).ok()?;
        let (code, reason) = process.wait(self.interruption(std::future::pending())).await;
        if reason.is_none() { code } else { None }
    }

    async fn run_program(&self, stop: impl Future<Output = ()>) -> Result<Observed, String> {
        let mut process = self.start(&self.definition.command, Streams::Output)?;
        let (exit_code, reason) = process.wait(self.interruption(stop)).await;
        let end = exit_code.map_or("a signal has ended it".to_owned(), |it| format!("exit code {it}"));
        let output = process.output();
        Ok(Observed {
            // An interrupted program has not succeeded: after SIGINT, it may exit with 0 before its work is complete.
            has_succeeded: exit_code == Some(0) && reason.is_none(),
            exit_code,
            text: reason.map_or(end.clone(), |it| format!("{it}; {end}")),
            output: output.text(),
            is_cut: output.is_cut(),
        })
    }

    async fn run_tool(
        &self,
        (mut process, server, members): (Process, Server, Map<String, Value>),
        stop: impl Future<Output = ()>,
    ) -> Observed {
        let (has_succeeded, answer, text) = tokio::select! {
            biased;
            (is_ok, answer) = server.call(members) => (is_ok, answer, if is_ok { "the tool has answered" } else { "the tool has failed" }),
            reason = self.interruption(stop) => (false, String::new(), reason),
        };
        process.end().await;
        let mut output = self.output();
        output.push(answer.as_bytes());
        Observed {
            has_succeeded,
            exit_code: None,
            text: text.to_owned(),
            output: output.text(),
            is_cut: output.is_cut(),
        }
    }

    /// Decides the outcome of a call that has not succeeded. `has_ended` says whether its program has certainly ended.
    /// If it may still run, it could still cause the effect, so the check cannot prove a failure.
    async fn judge(&self, text: &str, has_ended: bool) -> Ending {
        let (outcome, why) = if self.definition.changes_nothing {
            (OutcomeKind::Failed, "")
        } else {
            match self.check().await {
                Some(0) => (OutcomeKind::Done, "; its check has found the effect"),
                Some(EXIT_UNCHANGED) if has_ended => {
                    (OutcomeKind::Failed, "; its check has found that nothing has changed")
                }
                _ => (OutcomeKind::OutcomeUnknown, "; it may have changed something"),
            }
        };
        Ending::new(outcome, &format!("{text}{why}"))
    }
}

/// Logs `reason`, and returns a general text in its place. The journal keeps the returned text, which therefore must
/// not name any file of this host.
fn log_and_hide(reason: String) -> String {
    note(&format!("redlatch: {reason}"));
    "the effector cannot read or write its files; its log says why".to_owned()
}

impl Host {
    /// Checks a call against the current definition, creates its private folder, and copies its inputs there. Compares
    /// exactly the copied bytes with the digests in the intent, so an input cannot change after that check.
    async fn workplace(&self, job: &Job) -> Result<Workplace, String> {
        let call = &job.payload.call;
        let action = self.config.actions().map_err(log_and_hide)?.remove(&call.action);
        let action = action
            .filter(|it| it.digest() == call.definition_digest)
            .ok_or("the definition has changed since the call was proposed")?;
        action.definition.check_call(job.payload.swap.resource.path.as_str(), call)?;
        let mut workplace =
            self.folder.work().and_then(|it| Workplace::new(&self.config, action, it)).map_err(log_and_hide)?;
        workplace.definition.environment.entry(IDEMPOTENCY_KEY.to_owned()).or_insert(job.intent.to_string());
        for argument in call.arguments.iter() {
            workplace.words.insert(format!("{{{}}}", argument.name), argument.value.as_str().into());
        }
        if workplace.definition.release().is_some() {
            self.copy_release(job, &mut workplace).await?;
        }
        for ((name, defined), frozen) in workplace.definition.inputs.iter().zip(&call.inputs) {
            let path = workplace.home.join(&defined.file);
            workplace.words.insert(format!("{{{name}}}"), path.clone().into());
            let earlier = defined.kept_by.clone().zip(call.argument(name).map(str::to_owned));
            let folder = self.folder.clone();
            let proposer = job.proposer.clone();
            let frozen = frozen.clone();
            let copied = world::blocking(move || {
                let content = match earlier {
                    Some((action, intent)) => folder.kept(&intent, &action),
                    None => folder.staged(&proposer, frozen.digest),
                };
                let content =
                    content.filter(|it| Digest::of(it) == frozen.digest && it.len() as u64 == frozen.bytes)?;
                Some(file::create_file(&path, &content, Access::Private).map_err(to_text))
            });
            copied
                .await
                .ok_or(format!("the input {name} is gone, or has changed since the call was proposed"))?
                .map_err(log_and_hide)?;
        }
        Ok(workplace)
    }

    /// For the promotion of a release: copies the files of its manifest into the workplace, and checks each copy's
    /// digest.
    async fn copy_release(&self, job: &Job, workplace: &mut Workplace) -> Result<(), String> {
        let folder = workplace.home.join("files");
        workplace.words.insert("{files}".to_owned(), folder.clone().into());
        let store = self.folder.artifacts();
        let files = job.payload.call.inputs.clone();
        world::blocking(move || {
            files.iter().try_for_each(|it| match store.copy(it, &folder) {
                Ok(true) => Ok(()),
                Ok(false) => Err(format!("{} is gone, or differs from the manifest", it.name)),
                Err(error) => Err(log_and_hide(to_text(error))),
            })
        })
        .await
    }

    /// Stores the call's output. After a success, also stores the file that the definition `keeps` for later calls.
    fn store(&self, job: &Job, workplace: &Workplace, observed: &Observed) -> Result<(), String> {
        self.folder.put_output(job.intent, &job.proposer, &observed.output).map_err(to_text)?;
        if !observed.has_succeeded {
            return Ok(());
        }
        match &workplace.definition.keeps {
            Some(_) if observed.is_cut => Err("persons could not read the whole output".to_owned()),
            Some(name) => self
                .folder
                .keep(job.intent, job.payload.call.action.as_str(), &workplace.home.join(name))
                .map_err(to_text),
            None => Ok(()),
        }
    }
}

impl Programs for Host {
    type Prepared = Prepared;

    async fn prepare(&self, job: &Job) -> Result<Prepared, String> {
        let workplace = self.workplace(job).await?;
        let mut members = workplace.definition.members(&job.payload.call);
        if workplace.definition.tool.is_some() {
            for (name, input) in &workplace.definition.inputs {
                let content = std::fs::read_to_string(workplace.home.join(&input.file));
                members
                    .insert(name.clone(), content.map_err(|_| format!("the input {name} is not UTF-8 text"))?.into());
            }
        }
        let tool = workplace.connect().await?.map(|(process, server)| (process, server, members));
        Ok(Prepared { job: job.clone(), workplace, tool })
    }

    async fn run(&self, Prepared { job, mut workplace, tool }: Prepared, stop: impl Future<Output = ()>) -> Ending {
        let observed = match tool {
            Some(tool) => workplace.run_tool(tool, stop).await,
            None => match workplace.run_program(stop).await {
                Ok(observed) => observed,
                Err(reason) => return Ending::not_started(&reason),
            },
        };
        let mut text = observed.text.clone();
        if let Err(reason) = self.store(&job, &workplace, &observed) {
            note(&format!("redlatch: the results of intent {} are not kept: {reason}", job.intent));
            text += "; its results are not kept, and the effector's log says why";
        }
        let ending = if observed.has_succeeded {
            Ending::new(OutcomeKind::Done, &text)
        } else {
            let has_ended = true;
            workplace.judge(&text, has_ended).await
        };
        if ending.outcome == OutcomeKind::OutcomeUnknown {
            // Keep the folder. Persons may need what the program has left, such as a state that it could not upload.
            workplace.folder.disable_cleanup(true);
            note(&format!(
                "redlatch: the folder of intent {} stays for 7 days: {}",
                job.intent,
                workplace.home.display()
            ));
        }
        let result = CallExit {
            exit_code: observed.exit_code.and_then(|it| it.try_into().ok()),
            output_digest: Digest::of(observed.output.as_bytes()),
        };
        Ending { result: Some(result), ..ending }
    }

    async fn recover(&self, job: &Job) -> Ending {
        let text = "the effector was interrupted during the call";
        match self.workplace(job).await {
            // `has_ended` is false, because the program may have outlived the previous effector process.
            Ok(workplace) => workplace.judge(text, false).await,
            Err(reason) => Ending::new(OutcomeKind::OutcomeUnknown, &format!("{text}, and {reason}")),
        }
    }
}
