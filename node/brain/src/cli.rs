//! The command line of `redlatch brain`. It turns the arguments into a request, gets the answer, and prints it.
//!
//! `ask` chooses who answers: this process, from the user's clone, or the organism's service, which knows only landed
//! commits.

mod analysis;
mod caller;
mod jobs;
mod records;

use std::io::Read;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use redlatch_base::exit::ExitCode::{Error, Usage};
use redlatch_base::{config, exit, text, version, world};
use redlatch_brain_graph::{CallerFolder, IndexedRepository, WORK_TREE, commits_of};
use redlatch_brain_memory::OrganismFacts;
use redlatch_brain_model::garden::Survey;
use redlatch_brain_model::job::Jobs;
use redlatch_brain_model::{BrainAnswer, Context, Impact, Limit, LimitKind, North, Request, Seek};
use redlatch_client::{Client, Failure, environment, escape};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use serde::Serialize;

use crate::local::{self, CloneWithCache};
use crate::{organism, parsers, service, show};

/// The most bytes of a request on standard input.
const REQUEST_BYTES_MAX: u64 = 4 << 20;
/// How long a question to a clone waits for the organism's blocks and missions.
const FACTS_TIMEOUT: Duration = Duration::from_secs(3);
const HEADING: &str = "Repository";
/// Replaces the usual help for `--dir`, because that option has a default in other commands but not here.
const DIR_HELP: &str =
    "Folder of a development organism. Without it or --config, the answer comes from the clone alone";
const EXAMPLES: &str = "Examples, in any clone:
  redlatch brain north \"retry failed uploads\"
  redlatch brain impact --worktree
  redlatch brain impact main..HEAD";

/// Find where things are, what a change reaches, and what others have learned.
#[derive(Parser)]
#[command(name = "redlatch-brain", bin_name = "redlatch brain", version = version::text(), after_help = EXAMPLES)]
#[command(mut_arg("dir", |it| it.help(DIR_HELP).long_help(None)))]
struct BrainCommandLine {
    #[command(flatten)]
    source: RepositoryOptions,
    #[command(flatten)]
    common: CommonOptions,
    #[command(subcommand)]
    command: BrainCommand,
}

/// Which repository answers.
#[derive(Args)]
struct RepositoryOptions {
    /// The clone. It may be bare.
    #[arg(long, global = true, help_heading = HEADING, value_name = "DIR", default_value = ".")]
    repo: PathBuf,
    /// The commit to ask about [default: the work tree]. The clone answers, and not the service.
    #[arg(long, global = true, help_heading = HEADING, value_name = "COMMIT")]
    at: Option<String>,
    /// Folder for the brain's snapshots (its indexes) and records of this clone [default: .git/redlatch/brain].
    #[arg(long, global = true, help_heading = HEADING, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Ask the clone, although the configuration names a service.
    #[arg(long, global = true, help_heading = HEADING)]
    local: bool,
    /// The repository's name in the organism, if it has several.
    #[arg(long, global = true, help_heading = HEADING, value_name = "NAME")]
    repository: Option<String>,
    /// The service answers only if it has this revision of its records.
    #[arg(long, global = true, help_heading = HEADING, value_name = "N", default_value_t = 0, hide_default_value = true)]
    min_revision: u64,
}

#[derive(Subcommand)]
enum BrainCommand {
    /// Say where to start a task.
    North {
        /// The task, in a sentence or a few.
        #[arg(required = true)]
        task: Vec<String>,
    },
    /// Find files, symbols, sections and notes.
    Seek {
        /// Words, or the name of a symbol or file.
        #[arg(required = true)]
        words: Vec<String>,
        /// How many files to list [default: 10].
        #[arg(long, value_name = "N")]
        limit: Option<u32>,
    },
    /// List what a change reaches: dependants, tests, documents, and related files that may need a change.
    Impact {
        /// A path, a symbol, PATH:SYMBOL, a commit, or OLD..NEW. NEW may be WORKTREE.
        #[arg(default_value = "HEAD~..HEAD")]
        target: String,
        /// Ask about the uncommitted change. Short for HEAD..WORKTREE.
        #[arg(long, conflicts_with = "target")]
        worktree: bool,
        /// How many files to list [default: 20].
        #[arg(long, value_name = "N")]
        limit: Option<u32>,
    },
    /// Print source, with the signatures of its neighbours, its tests and its notes.
    Context {
        /// Each is a path, PATH:FIRST-LAST, PATH:SYMBOL or a symbol.
        #[arg(required = true)]
        anchors: Vec<String>,
        /// The most bytes of text [default: 16000].
        #[arg(long, value_name = "BYTES")]
        budget: Option<u32>,
    },
    /// Read the clone now, and list the files that were not read completely.
    Ingest {
        /// List every file.
        #[arg(long)]
        all: bool,
    },
    #[command(flatten)]
    Records(records::RecordCommand),
    #[command(flatten)]
    Backups(records::BackupCommand),
    /// Check the paths, symbols and links that documents cite.
    Documents(analysis::DocumentsOptions),
    /// Suggest blocks, and show the drift of ratified blocks.
    Blocks(analysis::BlocksOptions),
    /// Count stale notes, broken citations and the drift of blocks.
    Garden,
    /// List the service's jobs, or show, start or cancel one.
    Jobs(jobs::JobsOptions),
    /// Measure the answers against the history of a clone.
    Bench(analysis::BenchOptions),
    /// Read one request as JSON from standard input.
    Ask,
    /// Serve the repositories of an organism. `serve --help` lists its options.
    Serve,
}

/// Wraps any serializable value, so that `CommonOptions::print` accepts it.
#[derive(Serialize)]
struct AsJson<T>(T);

impl<T: Serialize> redlatch_client::answer::JsonAnswer for AsJson<T> {}

/// Runs the program.
pub fn main() -> ExitCode {
    let mut words = std::env::args_os().skip(1);
    // `parse` is internal: the brain starts this program again as a child process for its parsers.
    match words.next() {
        Some(first) if first == "parse" => {
            return redlatch_brain_extract::serve().map_or_else(
                |error| exit::Failure::new(Error, format!("the parser has failed: {error}")).report(),
                |()| ExitCode::SUCCESS,
            );
        }
        Some(first) if first == "serve" => return service::main(words),
        _ => {}
    }
    let BrainCommandLine { source, common, command } =
        BrainCommandLine::try_parse().unwrap_or_else(|error| output::refuse(&error));
    run(&source, &common, command).map_or_else(|failure| common.report(&failure), ExitCode::from)
}

fn run(source: &RepositoryOptions, common: &CommonOptions, command: BrainCommand) -> ExitResult {
    let open = || CloneWithCache::open(&source.repo, source.cache.as_deref());
    // `ask` is the command for other programs, which send their request as JSON.
    let is_caller_a_program = matches!(command, BrainCommand::Ask);
    let request = match command {
        BrainCommand::North { task } => Request::North(North { task: task.join(" ") }),
        BrainCommand::Seek { words, limit } => Request::Seek(Seek { words: words.join(" "), limit }),
        BrainCommand::Impact { worktree: true, limit, .. } => {
            Request::Impact(Impact { target: format!("HEAD..{WORK_TREE}"), limit })
        }
        BrainCommand::Impact { target, limit, .. } => Request::Impact(Impact { target, limit }),
        BrainCommand::Context { anchors, budget } => Request::Context(Context { anchors, budget }),
        BrainCommand::Records(records) => records.request()?,
        BrainCommand::Documents(documents) => documents.request(),
        BrainCommand::Blocks(blocks) => blocks.request(),
        BrainCommand::Garden => Request::Garden(Survey {}),
        BrainCommand::Jobs(options) => {
            return common.print(&AsJson(ask(source, common, options.request())?), |it| jobs::text(&it.0));
        }
        BrainCommand::Ask => read_request()?,
        BrainCommand::Ingest { all } => {
            let parsers = parsers();
            let files = open()?.files(source.at.as_deref(), &parsers)?;
            for protection in parsers.missing_protections().unwrap_or_default() {
                output::note(&format!("warning: the parsers' sandbox lacks a protection: {protection}"));
            }
            return common.print(&AsJson(files), |it| show::files(&it.0, all));
        }
        BrainCommand::Backups(backups) => {
            let records::BackupOutput { text, json } = backups.run(open()?.folder())?;
            return common.print(&AsJson(json), |_| text);
        }
        BrainCommand::Bench(bench) => return bench.run(source, common),
        BrainCommand::Serve => {
            return Err(
                Failure::new(Usage, "`serve` must be the first word").hint("run: redlatch brain serve --config FILE")
            );
        }
    };
    let mut answer = ask_from_folder(source, common, request, is_caller_a_program)?;
    // This combination of options identifies a verifier: the verifiers of every release call the brain in this way.
    if is_caller_a_program && source.local && source.at.is_some() && source.cache.is_some() {
        caller::for_verifier(&mut answer);
    }
    common.print(&AsJson(&answer), |_| {
        [show::hits(&answer), records::show(&answer), analysis::text(&answer), show::verdict(&answer)].concat()
    })?;
    // Suggest the next command: landing the commit that `apply` has created, or else the answer's follow-up query.
    let candidate = answer.candidate.as_ref().and_then(|it| it.commit.as_deref());
    let landing = candidate.map(|commit| format!("redlatch land --commit {}", escape::value(commit)));
    let query = answer.next.as_ref().map(|request| show::command(request, &source.options()));
    if let (Some(next), output::Format::Table) = (landing.or(query), common.output) {
        output::note(&common.repeat_dir_in(&format!("next: {next}"), &["brain", "land"]));
    }
    Ok(0)
}

impl RepositoryOptions {
    /// The options that the next command needs to ask the same repository.
    fn options(&self) -> Vec<String> {
        let named = [
            ("--repo", Some(self.repo.display().to_string()).filter(|it| it != ".")),
            ("--at", self.at.clone()),
            ("--cache", self.cache.as_ref().map(|it| it.display().to_string())),
            ("--repository", self.repository.clone()),
        ];
        let named = named.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?])).flatten();
        named.chain(self.local.then(|| "--local".to_owned())).collect()
    }
}

fn read_request() -> Result<Request, Failure> {
    let invalid = |why: String| {
        Failure::new(Usage, format!("invalid request: {why}"))
            .hint(r#"write one JSON object, such as {"seek":{"words":"retry"}}"#)
    };
    let mut bytes = Vec::new();
    std::io::stdin().take(REQUEST_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|it| invalid(it.to_string()))?;
    if bytes.len() as u64 > REQUEST_BYTES_MAX {
        return Err(invalid(format!("it has more than {REQUEST_BYTES_MAX} bytes")));
    }
    serde_json::from_slice(text::without_byte_order_mark(&bytes)).map_err(|it| invalid(it.to_string()))
}

/// Like `ask`, but for a caller in any folder of a clone. Makes the request's paths relative to the top of the clone.
/// For a human, it converts the paths in the suggested next query back, so that they work in that folder.
fn ask_from_folder(
    source: &RepositoryOptions,
    common: &CommonOptions,
    mut request: Request,
    is_caller_a_program: bool,
) -> Result<BrainAnswer, Failure> {
    let Ok(clone) = IndexedRepository::open(&source.repo) else {
        return ask(source, common, request);
    };
    let folder = CallerFolder::new(&clone, &source.repo);
    folder.resolve(&mut request, is_caller_a_program);
    let mut answer = caller::with_revisions(&folder, request, |it| ask(source, common, it))?;
    if !is_caller_a_program && let Some(Request::Context(next)) = &mut answer.next {
        next.anchors = next.anchors.iter().map(|it| folder.anchor_from_here(it)).collect();
    }
    Ok(answer)
}

/// Gets the answer from the service if the configuration has one, and otherwise from the clone. The clone also answers
/// with `--local` or `--at`, and for the impact of a range of commits.
fn ask(source: &RepositoryOptions, common: &CommonOptions, request: Request) -> Result<BrainAnswer, Failure> {
    let ask_clone = |request: &Request, subject: Option<&str>, organism: OrganismFacts| {
        if matches!(request, Request::Jobs(_)) {
            let hint = "name your organism with --dir or --config, and leave out --local and --at";
            return Err(Failure::new(Usage, Jobs::NEEDS_SERVICE).hint(hint));
        }
        let clone = CloneWithCache::open(&source.repo, source.cache.as_deref())?;
        clone.answer(
            request,
            &local::AnswerOptions { at: source.at.as_deref(), subject, organism, extractor: &parsers() },
        )
    };
    if common.config.is_none() && common.dir.is_none() && environment::variable(config::ENV_FILE).is_none() {
        return ask_clone(&request, common.subject.as_deref(), OrganismFacts::default());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(Error, format!("cannot start the runtime: {error}")))?;
    let client = runtime.block_on(async { common.client("agent") })?;
    let subject = client.credentials().identity().name.clone();
    let ask_with_facts = |request: &Request| match runtime.block_on(facts(&client, source.repository.as_deref())) {
        Ok(organism) => ask_clone(request, Some(&subject), organism),
        Err(why) => ask_clone(request, Some(&subject), OrganismFacts::default()).map(|mut answer| {
            let text = format!("this answer knows no blocks and missions: {why}");
            answer.limits.push(Limit { kind: LimitKind::Lag, text });
            answer
        }),
    };
    if client.config().brain.is_empty() || source.local || source.at.is_some() {
        return ask_with_facts(&request);
    }
    // The clone answers about a range of commits, because the service knows only landed commits.
    if matches!(&request, Request::Impact(it) if commits_of(&it.target).is_some()) {
        let mut answer = ask_with_facts(&request)?;
        let text = "the notes and locks of the service are missing: to see them, ask about a changed file".to_owned();
        answer.limits.push(Limit { kind: LimitKind::Lag, text });
        return Ok(answer);
    }
    let clone = CloneWithCache::open(&source.repo, source.cache.as_deref()).ok();
    let name = source.repository.as_deref();
    let repository = clone.as_ref().map(CloneWithCache::repository);
    let from_service = runtime.block_on(service::remote::ask(&client, name, &request, source.min_revision, repository));
    match &clone {
        Some(clone) => caller::with_own_files(clone, &request, from_service, ask_with_facts),
        None => from_service,
    }
}

/// Reads the organism's blocks and missions from the nodes, for an answer by the clone. The error says why that failed.
async fn facts(client: &Client, repository: Option<&str>) -> Result<OrganismFacts, String> {
    match world::timeout(FACTS_TIMEOUT, organism::for_clone(client, repository)).await {
        Ok(facts) => facts.map_err(|it| it.text),
        Err(_) => Err("the nodes do not answer".to_owned()),
    }
}
