//! Prepares a committed call in a private folder, runs it, and judges how it has ended.
//!
//! `redlatch-gate` decides when each step happens, and calls this file through its trait `CallPrograms`. A call runs either
//! a plain program, or one tool of an MCP server that is started for this call. If the call does not succeed, the
//! definition's optional `check` command finds out whether the effect has happened anyway.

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
use redlatch_gate::effector::{CallEnding, CallPrograms, CommittedCall};
use redlatch_terminal::output::note;
use redlatch_types::Digest;
use redlatch_types::records::{CallExit, OutcomeKind};
use serde_json::{Map, Value};
use tempfile::TempDir;
use tokio::process::Command;

use crate::actions::{CredentialValues, EffectorConfig, LoadedAction, to_text};
use crate::definition::{Definition, OnRed};
use crate::folder::EffectorFolder;
use crate::hidden;
use crate::output::MaskedOutput;
use crate::process::{CallProcess, ProcessEnd, StreamUse};
use crate::tool::ToolServer;

/// The exit code by which a `check` proves that the call has changed nothing, and cannot do so any more.
const EXIT_UNCHANGED: i32 = 3;

/// The environment variable in which a program gets the call's intent. The name has no prefix `REDLATCH_`: if the
/// program ran `redlatch`, that command would read such a variable as a setting.
const IDEMPOTENCY_KEY: &str = "IDEMPOTENCY_KEY";

/// Runs the actions that the operator has defined. The listener also uses it, to reach the definitions and the files.
#[derive(Clone)]
pub(crate) struct CallExecutor {
    pub(crate) config: EffectorConfig,
    pub(crate) folder: EffectorFolder,
}

/// The private folder of one call, with the copies of its scripts and inputs.
pub(crate) struct CallFolder {
    definition: Definition,
    secrets: CredentialValues,
    hidden_paths: Vec<PathBuf>,
    /// The replacement for each word of a command that is a placeholder or names a script.
    replacements: BTreeMap<String, OsString>,
    /// The program's working folder and home.
    home: PathBuf,
    folder: TempDir,
}

/// A call that is ready to run.
pub(crate) struct PreparedCall {
    job: CommittedCall,
    call_folder: CallFolder,
    tool: Option<StartedTool>,
    tool_arguments: Map<String, Value>,
}

/// The MCP server of a tool: its process, and the connection to it.
pub(crate) struct StartedTool {
    process: CallProcess,
    server: ToolServer,
}

/// Whether the program of a call could still cause its effect.
#[derive(PartialEq, Eq)]
enum ProgramLiveness {
    Ended,
    MayStillRun,
}

/// What the effector has seen of a call.
struct CallObservation {
    has_succeeded: bool,
    exit_code: Option<i32>,
    /// How the call has ended, in words for people. It quotes no output.
    text: String,
    output: String,
    is_cut: bool,
}

impl CallFolder {
    /// Copies the action's scripts into `folder`, and reads its credentials.
    ///
    /// This must run on the thread that starts all programs. Otherwise a new child could inherit a script's file while
    /// it is open for writing, and Linux refuses to run such a file.
    pub(crate) fn new(config: &EffectorConfig, action: LoadedAction, folder: TempDir) -> Result<CallFolder, String> {
        let home = folder.path().join("home");
        let mut replacements = BTreeMap::new();
        file::create_private_folder(&home).map_err(to_text)?;
        for (number, (word, script)) in action.scripts.into_iter().enumerate() {
            let name = Path::new(&word).file_name().unwrap_or_default().display();
            let path = folder.path().join(format!("{number}-{name}"));
            file::create_file(&path, &script, Access::Private).map_err(to_text)?;
            std::fs::set_permissions(&path, Permissions::from_mode(0o500)).map_err(to_text)?;
            replacements.insert(word, path.into());
        }
        Ok(CallFolder {
            secrets: config.secrets(&action.definition)?,
            hidden_paths: config.hidden_paths.clone(),
            definition: action.definition,
            replacements,
            home,
            folder,
        })
    }

    fn new_output(&self) -> MaskedOutput {
        MaskedOutput::new(self.secrets.values().map(|it| it.as_str()))
    }

    fn start(&self, command_line: &[String], streams: StreamUse) -> Result<CallProcess, String> {
        let mut filled =
            command_line.iter().map(|word| self.replacements.get(word).cloned().unwrap_or_else(|| word.into()));
        let mut command = Command::new(filled.next().unwrap_or_default());
        command.args(filled).current_dir(&self.home).env_clear();
        command.envs(environment::variable("PATH").map(|it| ("PATH", it)));
        command.env("HOME", &self.home).env("TMPDIR", &self.home).env("LANG", "C.UTF-8");
        command.envs(&self.definition.environment).envs(self.secrets.iter().map(|(name, it)| (name, it.as_str())));
        CallProcess::start(command, streams, self.new_output(), |command| {
            hidden::spawn(command, &self.hidden_paths, self.folder.path())
        })
        .map_err(|error| format!("cannot start {}: {error}", command_line.first().map_or("", String::as_str)))
    }

    /// Starts the MCP server of the definition's tool, and connects to it. Returns `None` if the definition has no
    /// tool.
    pub(crate) async fn connect(&self) -> Result<Option<StartedTool>, String> {
        let Some(tool) = &self.definition.tool else {
            return Ok(None);
        };
        let mut process = self.start(&self.definition.command, StreamUse::Protocol)?;
        match ToolServer::connect(&mut process, tool).await {
            Ok(server) => Ok(Some(StartedTool { process, server })),
            Err(reason) => {
                process.kill_and_drain().await;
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
        let mut process = self.start(&self.definition.check, StreamUse::Collected).ok()?;
        let end = process.wait(self.interruption(std::future::pending())).await;
        if end.interruption.is_none() { end.exit_code } else { None }
    }

    async fn run_program(&self, stop: impl Future<Output = ()>) -> Result<CallObservation, String> {
        let mut process = self.start(&self.definition.command, StreamUse::Collected)?;
        let ProcessEnd { exit_code, interruption } = process.wait(self.interruption(stop)).await;
        let end = exit_code.map_or("a signal has ended it".to_owned(), |it| format!("exit code {it}"));
        let output = process.output();
        Ok(CallObservation {
            // An interrupted program has not succeeded: after SIGINT, it may exit with 0 before its work is complete.
            has_succeeded: exit_code == Some(0) && interruption.is_none(),
            exit_code,
            text: interruption.map_or(end.clone(), |it| format!("{it}; {end}")),
            output: output.text(),
            is_cut: output.is_cut(),
        })
    }

    async fn run_tool(
        &self,
        tool: StartedTool,
        arguments: Map<String, Value>,
        stop: impl Future<Output = ()>,
    ) -> CallObservation {
        let StartedTool { mut process, server } = tool;
        let (has_succeeded, answer, text) = tokio::select! {
            biased;
            reply = server.call(arguments) => {
                let text = if reply.has_succeeded { "the tool has answered" } else { "the tool has failed" };
                (reply.has_succeeded, reply.text, text)
            }
            reason = self.interruption(stop) => (false, String::new(), reason),
        };
        process.kill_and_drain().await;
        let mut output = self.new_output();
        output.push(answer.as_bytes());
        CallObservation {
            has_succeeded,
            exit_code: None,
            text: text.to_owned(),
            output: output.text(),
            is_cut: output.is_cut(),
        }
    }

    /// Decides the outcome of a call that has not succeeded. While its program may still run, the check cannot prove a
    /// failure.
    async fn judge(&self, text: &str, liveness: ProgramLiveness) -> CallEnding {
        let (outcome, why) = if self.definition.changes_nothing {
            (OutcomeKind::Failed, "")
        } else {
            match self.check().await {
                Some(0) => (OutcomeKind::Done, "; its check has found the effect"),
                Some(EXIT_UNCHANGED) if liveness == ProgramLiveness::Ended => {
                    (OutcomeKind::Failed, "; its check has found that nothing has changed")
                }
                _ => (OutcomeKind::OutcomeUnknown, "; it may have changed something"),
            }
        };
        CallEnding::new(outcome, &format!("{text}{why}"))
    }
}

/// Logs `reason`, and returns a general text in its place. The journal keeps the returned text, which therefore must
/// not name any file of this host.
fn log_and_hide(reason: String) -> String {
    note(&format!("redlatch: {reason}"));
    "the effector cannot read or write its files; its log says why".to_owned()
}

impl CallExecutor {
    /// Checks a call against the current definition, creates its private folder, and copies its inputs there. Compares
    /// exactly the copied bytes with the digests in the intent, so an input cannot change after that check.
    async fn prepare_folder(&self, job: &CommittedCall) -> Result<CallFolder, String> {
        let call = &job.payload.call;
        let action = self.config.actions().map_err(log_and_hide)?.remove(&call.action);
        let action = action
            .filter(|action| action.digest() == call.definition_digest)
            .ok_or("the definition has changed since the call was proposed")?;
        action.definition.check_call(job.payload.swap.resource.path.as_str(), call)?;
        let mut call_folder = self
            .folder
            .new_work_folder()
            .and_then(|folder| CallFolder::new(&self.config, action, folder))
            .map_err(log_and_hide)?;
        call_folder.definition.environment.entry(IDEMPOTENCY_KEY.to_owned()).or_insert(job.intent.to_string());
        for argument in call.arguments.iter() {
            call_folder.replacements.insert(format!("{{{}}}", argument.name), argument.value.as_str().into());
        }
        if call_folder.definition.release_name().is_some() {
            self.copy_release(job, &mut call_folder).await?;
        }
        for ((name, defined), in_intent) in call_folder.definition.inputs.iter().zip(&call.inputs) {
            let path = call_folder.home.join(&defined.file);
            call_folder.replacements.insert(format!("{{{name}}}"), path.clone().into());
            let earlier = defined.kept_by.clone().zip(call.argument(name).map(str::to_owned));
            let folder = self.folder.clone();
            let proposer = job.proposer.clone();
            let in_intent = in_intent.clone();
            let copied = world::blocking(move || {
                let content = match earlier {
                    Some((action, intent)) => folder.read_kept_file(&intent, &action),
                    None => folder.read_input(&proposer, in_intent.digest),
                };
                let content = content.filter(|content| {
                    Digest::of(content) == in_intent.digest && content.len() as u64 == in_intent.bytes
                })?;
                Some(file::create_file(&path, &content, Access::Private).map_err(to_text))
            });
            copied
                .await
                .ok_or(format!("the input {name} is gone, or has changed since the call was proposed"))?
                .map_err(log_and_hide)?;
        }
        Ok(call_folder)
    }

    /// For the promotion of a release: copies the files of its manifest into its folder, and checks each copy's
    /// digest.
    async fn copy_release(&self, job: &CommittedCall, call_folder: &mut CallFolder) -> Result<(), String> {
        let folder = call_folder.home.join("files");
        call_folder.replacements.insert("{files}".to_owned(), folder.clone().into());
        let store = self.folder.artifacts();
        let files = job.payload.call.inputs.clone();
        world::blocking(move || {
            files.iter().try_for_each(|file| match store.copy(file, &folder) {
                Ok(true) => Ok(()),
                Ok(false) => Err(format!("{} is gone, or differs from the manifest", file.name)),
                Err(error) => Err(log_and_hide(to_text(error))),
            })
        })
        .await
    }

    /// Stores the call's output. After a success, also stores the file that the definition `keeps` for later calls.
    fn store(&self, job: &CommittedCall, call_folder: &CallFolder, observed: &CallObservation) -> Result<(), String> {
        self.folder.put_output(job.intent, &job.proposer, &observed.output).map_err(to_text)?;
        if !observed.has_succeeded {
            return Ok(());
        }
        match &call_folder.definition.keeps {
            Some(_) if observed.is_cut => Err("persons could not read the whole output".to_owned()),
            Some(name) => self
                .folder
                .put_kept_file(job.intent, job.payload.call.action.as_str(), &call_folder.home.join(name))
                .map_err(to_text),
            None => Ok(()),
        }
    }
}

impl CallPrograms for CallExecutor {
    type Prepared = PreparedCall;

    async fn prepare(&self, job: &CommittedCall) -> Result<PreparedCall, String> {
        let call_folder = self.prepare_folder(job).await?;
        let mut tool_arguments = call_folder.definition.tool_arguments(&job.payload.call);
        if call_folder.definition.tool.is_some() {
            for (name, input) in &call_folder.definition.inputs {
                let content = std::fs::read_to_string(call_folder.home.join(&input.file));
                tool_arguments
                    .insert(name.clone(), content.map_err(|_| format!("the input {name} is not UTF-8 text"))?.into());
            }
        }
        let tool = call_folder.connect().await?;
        Ok(PreparedCall { job: job.clone(), call_folder, tool, tool_arguments })
    }

    async fn run(&self, prepared: PreparedCall, stop: impl Future<Output = ()>) -> CallEnding {
        let PreparedCall { job, mut call_folder, tool, tool_arguments } = prepared;
        let observed = match tool {
            Some(tool) => call_folder.run_tool(tool, tool_arguments, stop).await,
            None => match call_folder.run_program(stop).await {
                Ok(observed) => observed,
                Err(reason) => return CallEnding::not_started(&reason),
            },
        };
        let mut text = observed.text.clone();
        if let Err(reason) = self.store(&job, &call_folder, &observed) {
            note(&format!("redlatch: the results of intent {} are not kept: {reason}", job.intent));
            text += "; its results are not kept, and the effector's log says why";
        }
        let ending = if observed.has_succeeded {
            CallEnding::new(OutcomeKind::Done, &text)
        } else {
            call_folder.judge(&text, ProgramLiveness::Ended).await
        };
        if ending.outcome == OutcomeKind::OutcomeUnknown {
            // Keep the folder. Persons may need what the program has left, such as a state that it could not upload.
            call_folder.folder.disable_cleanup(true);
            note(&format!(
                "redlatch: the folder of intent {} stays for 7 days: {}",
                job.intent,
                call_folder.home.display()
            ));
        }
        let result = CallExit {
            exit_code: observed.exit_code.and_then(|it| it.try_into().ok()),
            output_digest: Digest::of(observed.output.as_bytes()),
        };
        CallEnding { result: Some(result), ..ending }
    }

    async fn recover(&self, job: &CommittedCall) -> CallEnding {
        let text = "the effector was interrupted during the call";
        match self.prepare_folder(job).await {
            // The program may have outlived the previous effector process.
            Ok(call_folder) => call_folder.judge(text, ProgramLiveness::MayStillRun).await,
            Err(reason) => CallEnding::new(OutcomeKind::OutcomeUnknown, &format!("{text}, and {reason}")),
        }
    }
}
