//! The options that every command accepts, and the client that they configure. Commands also print their answers and
//! failures through these options.
//!
//! The options or the environment usually say which organism to use. Otherwise the tool uses the development
//! organism whose folder `redlatch dev` has recorded in the current git clone. A second clone has no such record,
//! and finds the organism by the URL of its git remote `origin`.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process;
use std::sync::Once;
use std::time::Duration;

use clap::Args;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::{self, ExitCode};
use redlatch_client::answer::{FailureAnswer, JsonAnswer};
use redlatch_client::client::DEADLINE;
use redlatch_client::recorded::{CloneRecord, is_configured_by_variable};
use redlatch_client::{Client, ClientConfig, Failure, FailureWithAnswer, WithFollowUp, environment, escape};

use crate::command_line::CommandLine;
use crate::output::{self, Format};

/// Variables that begin with `REDLATCH_` but are not configuration keys.
pub const RESERVED: &[&str] = &["REDLATCH_DIR"];

/// The exit code of a command that has printed its answer, or the failure that ends it.
pub type ExitResult = Result<u8, Failure>;

const HEADING: &str = "Global options";

/// Options that every command accepts.
#[derive(Args, Clone)]
pub struct CommonOptions {
    /// Client configuration file of the subject to act as (or set REDLATCH_CONFIG).
    #[arg(long, global = true, help_heading = HEADING, value_name = "PATH")]
    pub config: Option<PathBuf>,
    /// Folder of a development organism. Its file clients/NAME/client.toml is used as the configuration. Default:
    /// the folder that `redlatch dev` has recorded in the current clone.
    #[arg(long, global = true, help_heading = HEADING, value_name = "DIR", env = "REDLATCH_DIR")]
    pub dir: Option<PathBuf>,
    /// Subject to act as, in a development organism: agent, operator, runner, gate or the name of a person.
    #[arg(id = "acting_as", long = "as", global = true, help_heading = HEADING, value_name = "NAME")]
    pub subject: Option<String>,
    /// Output format.
    #[arg(short, long, global = true, help_heading = HEADING, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// Total time that the nodes may take for all their answers, in seconds.
    #[arg(long, global = true, help_heading = HEADING, value_name = "SECONDS", default_value_t = DEADLINE.as_secs())]
    pub deadline: u64,
    /// Show every step, with journal positions and event ids.
    #[arg(long, global = true, help_heading = HEADING)]
    pub verbose: bool,
    /// Which options the user gave.
    #[arg(skip)]
    pub command_line: CommandLine,
    /// The organism that the current clone records, if no option and no variable names one.
    #[arg(skip)]
    pub recorded: Option<Result<PathBuf, Failure>>,
    /// Whether the clone has no record of its own, and has found that organism by its git remote `origin`.
    #[arg(skip)]
    pub is_found_by_origin: bool,
    /// The agents that are attached in the current clone. A command of their shells must not act under another name,
    /// which their stop would not cover.
    #[arg(skip)]
    pub attached: Vec<String>,
}

/// The client configurations that this account can read, in the folders that `install` and `join` write.
fn production_configs() -> Vec<PathBuf> {
    let own = environment::variable("HOME").map(|it| Path::new(&it).join("redlatch"));
    let joined = own.iter().flat_map(std::fs::read_dir).flatten().flatten().map(|it| it.path());
    let folders = own.clone().into_iter().chain(joined).chain(["/etc/redlatch".into()]);
    folders.map(|it| it.join("client.toml")).filter(|it| std::fs::File::open(it).is_ok()).collect()
}

impl CommonOptions {
    /// The default options, for the development organism in this folder.
    pub fn of_folder(folder: &Path) -> CommonOptions {
        CommonOptions {
            config: None,
            dir: Some(folder.to_owned()),
            subject: None,
            output: Format::Table,
            deadline: DEADLINE.as_secs(),
            verbose: false,
            command_line: CommandLine::default(),
            recorded: None,
            is_found_by_origin: false,
            attached: Vec::new(),
        }
    }

    /// Whether an option or a variable names an organism.
    pub fn names_organism(&self) -> bool {
        self.config.is_some() || self.dir.is_some() || is_configured_by_variable()
    }

    /// Selects the recorded organism, unless an option or a variable names an organism. If the clone's record is stale,
    /// the failure is kept for later, so that only commands that need a client fail.
    pub fn use_recorded_organism(&mut self) {
        if !self.names_organism() {
            let clone = CloneRecord::around(Path::new("."));
            self.recorded = clone.as_ref().and_then(CloneRecord::organism);
            self.dir = self.recorded.clone().and_then(Result::ok);
            self.is_found_by_origin = self.dir.is_some() && clone.is_some_and(|it| it.folder().is_none());
        }
    }

    /// Refuses an organism that was only found by the clone's `origin`, and a recorded one if the account also has a
    /// production configuration. Stops and revocations call this, because the person may mean production, and would
    /// believe that it is safe now.
    ///
    /// # Errors
    /// [`Failure`] with the same command for each organism.
    pub fn check_not_guessed(&self) -> Result<(), Failure> {
        let Some(Ok(folder)) = &self.recorded else { return Ok(()) };
        let mut files = production_configs();
        if files.is_empty() && !self.is_found_by_origin {
            return Ok(());
        }
        files.resize(files.len().max(1), "FILE".into());
        let quote = |text: &OsStr| escape::shell_word(&text.to_string_lossy());
        let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| quote(&it))).join(" ");
        let production_hints = files
            .iter()
            .map(|file| format!("for production, run redlatch --config {} {words}\n", quote(file.as_os_str())));
        Err(Failure::usage("nothing was stopped or revoked, because you may mean another organism").hint(format!(
            "{}for the development organism of this repository, run redlatch --dir {} {words}",
            String::from_iter(production_hints),
            quote(folder.as_os_str())
        )))
    }

    /// The subject of a development organism as which a command acts.
    fn acting_subject<'a>(&'a self, default: &'a str) -> Result<&'a str, Failure> {
        match (&self.subject, self.attached.as_slice()) {
            (Some(named), _) => Ok(named),
            (None, [only]) if default == "agent" => Ok(only),
            (None, [_, _, ..]) if default == "agent" => {
                Err(Failure::usage("several agents may work in this clone, so redlatch cannot tell who asks")
                    .hint("an agent uses redlatch's tools, or adds --as with its own name; a person adds --as agent"))
            }
            (None, _) => Ok(default),
        }
    }

    /// Tells the user which recorded organism is in use, because the user may have forgotten `--config`. Prints the
    /// note at most once in a process.
    pub fn name_recorded_organism(&self) {
        static NOTE: Once = Once::new();
        if let Some(Ok(folder)) = &self.recorded {
            let owner = if self.is_found_by_origin { "this repository's" } else { "this clone's" };
            let folder = escape::line(&folder.to_string_lossy());
            let text = format!("using {owner} development organism in {folder}; for production, pass --config");
            NOTE.call_once(|| output::note(&text));
        }
    }

    /// Opens a client, without asking any node. Its configuration is the file in `--config`, or else a subject's file
    /// in the folder `--dir`. `--as` chooses that subject, and overrides `default_subject`.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid file or key.
    pub fn client(&self, default_subject: &str) -> Result<Client, Failure> {
        if self.is_found_by_origin && self.config.is_none() {
            self.name_recorded_organism();
        }
        Ok(Client::open(self.client_config(default_subject)?)?
            .with_deadline(Duration::from_secs(self.deadline))
            .without_waiting_for_ended_dev()
            .with_reporter(output::reporter()))
    }

    fn client_config(&self, default_subject: &str) -> Result<ClientConfig, Failure> {
        let file = match (&self.config, &self.dir) {
            (Some(file), _) => Some(file.clone()),
            (None, Some(dir)) => {
                let name = self.acting_subject(default_subject)?;
                let file = dir.join("clients").join(name).join("client.toml");
                if file.is_file() {
                    check_not_copied(dir, &file)?;
                }
                Some(file)
            }
            (None, None) => match &self.recorded {
                Some(Err(stale)) => return Err(stale.clone()),
                _ => None,
            },
        };
        let mut sources = Sources::of_process(file.as_deref(), RESERVED)?;
        if self.config.is_none() && self.dir.is_some() {
            // Resolve relative paths only from the configuration file's folder. The working directory may belong to
            // another party, and have files with the same names.
            sources = sources.relative_to_file();
        }
        Ok(config::load(&sources)?)
    }

    /// Like [`CommonOptions::client`], but follows roster changes first. If no node answers, keeps the known roster.
    ///
    /// # Errors
    /// [`Failure`] as from [`CommonOptions::client`], and if the nodes show a conflicting history.
    pub async fn current_client(&self, subject: &str) -> Result<Client, Failure> {
        self.client(subject)?.for_call().await
    }

    /// Prints an answer, and ends the command with success.
    pub fn print<T: JsonAnswer>(&self, answer: &T, table: impl FnOnce(&T) -> String) -> ExitResult {
        output::print(self.output, answer, table).map(|_| 0)
    }

    /// Like [`CommonOptions::print`], and then names the next step on standard error.
    pub fn print_with_follow_up<T: JsonAnswer>(
        &self,
        answered: &WithFollowUp<T>,
        table: impl FnOnce(&T) -> String,
    ) -> ExitResult {
        self.print(&answered.answer, table)?;
        if let Some(next) = &answered.next {
            output::note(&self.repeat_dir(&format!("next: {next}")));
        }
        Ok(0)
    }

    /// Like [`CommonOptions::print`], for a call that can have an answer although it fails.
    ///
    /// # Errors
    /// The failure of the call, or as [`CommonOptions::print`].
    pub fn print_result<T: JsonAnswer>(
        &self,
        result: Result<T, FailureWithAnswer<T>>,
        table: impl FnOnce(&T) -> String,
    ) -> ExitResult {
        match result {
            Ok(answer) => self.print(&answer, table),
            Err(FailureWithAnswer { failure, answer }) => {
                match (answer, self.output) {
                    (Some(answer), Format::Json) => {
                        output::print_failure(&self.with_improved_hint(&failure), Some(&*answer))
                    }
                    (Some(answer), Format::Table) => drop(self.print(&*answer, table)?),
                    (None, _) => {}
                }
                Err(failure)
            }
        }
    }

    /// Prints the failure that ends a command, and returns its exit code. Some of its text may come from other processes.
    pub fn report(&self, failure: &Failure) -> process::ExitCode {
        let failure = self.with_improved_hint(failure);
        if self.output == Format::Json {
            output::print_failure(&failure, None::<&FailureAnswer>);
        }
        let text = if self.verbose { failure.text } else { output::progress::without_position(&failure.text) };
        let shown = exit::Failure {
            code: failure.code,
            text: escape::lines(&text),
            hint: failure.hint.as_deref().map(escape::lines),
        };
        shown.report()
    }

    /// Improves the failure's hint. Adds `--dir` to the suggested commands and, during an outage, may add how to start
    /// the organism.
    fn with_improved_hint(&self, failure: &Failure) -> Failure {
        let hint = failure.hint.as_ref().map(|it| self.repeat_dir(it));
        let failure = Failure { hint, ..failure.clone() };

        if failure.code == ExitCode::Unavailable
            && let Ok(config) = self.client_config("operator")
        {
            return config.with_start_hint(failure);
        }
        failure
    }

    /// Adds `--dir` to each command for missions, landings, releases and calls that `text` suggests, because the reader
    /// works in several shells. Adds nothing if the folder comes from `REDLATCH_DIR` or from the clone's record.
    pub fn repeat_dir(&self, text: &str) -> String {
        self.repeat_dir_in(text, &["mission", "land", "release", "effect wait", "effect actions"])
    }

    /// The folder that the user has typed after `--dir`. `None` if it comes from `REDLATCH_DIR` or the clone's record.
    fn typed_dir(&self) -> Option<&str> {
        let dir = self.dir.as_ref()?.to_str()?;
        let is_from_variable = environment::text("REDLATCH_DIR").as_deref() == Some(dir);
        (self.recorded.is_none() && !is_from_variable).then_some(dir)
    }

    /// Like [`CommonOptions::repeat_dir`], but for the subcommands in `commands`.
    pub fn repeat_dir_in(&self, text: &str, commands: &[&str]) -> String {
        let Some(dir) = self.typed_dir() else {
            return text.to_owned();
        };
        let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-+".contains(character);
        let dir = if dir.chars().all(is_plain) { dir.to_owned() } else { format!("'{}'", dir.replace('\'', r"'\''")) };
        let repeat = |text: String, command: &str| {
            let found = format!("redlatch {command} ");
            text.replace(&found, &format!("redlatch --dir {dir} {command} "))
        };
        commands.iter().copied().fold(text.to_owned(), repeat)
    }
}

/// Refuses a configuration file in `folder` that names files of another folder. The first release wrote absolute paths,
/// so a copied organism would use the state and the keys of the original.
///
/// # Errors
/// [`Failure`] that names both folders.
pub fn check_not_copied(folder: &Path, file: &Path) -> Result<(), Failure> {
    let config: serde_json::Value = config::load(&Sources::none().file(file))?;
    let genesis = config["genesis"].as_str().map(Path::new);
    let Some(configured_folder) = genesis.filter(|it| it.is_absolute()).and_then(Path::parent) else {
        return Ok(());
    };
    let absolute = |path: &Path| {
        let real = path.canonicalize().or_else(|_| std::path::absolute(path));
        real.unwrap_or_else(|_| path.to_owned())
    };
    let current_folder = absolute(folder);
    // The genesis must be in `folder`, or else beside `file`: a party that was admitted later has its own copy there.
    let configured = absolute(configured_folder);
    if configured == current_folder || absolute(file).parent() == Some(&configured) {
        return Ok(());
    }
    let old = configured_folder.display();
    let new = current_folder.display();
    let text = format!("{} uses the files of {old}: this organism was copied or moved", file.display());
    Err(Failure::new(ExitCode::Usage, text)
        .hint(format!("make it use its own files: find {new} -name '*.toml' -exec sed -i 's|{old}|{new}|g' {{}} +")))
}
