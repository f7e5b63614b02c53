//! `redlatch`, the command-line tool: its arguments, and the texts of its answers.
//!
//! ```text
//!   arguments ─▶ typed request ─▶ redlatch-client ─▶ answer ─▶ table or JSON on standard output, exit code
//!                                       └─▶ progress, hints ─▶ standard error
//! ```
//!
//! The commands for gates, the console and the demo are in crates of their own. This crate must not decide or send
//! anything itself: what it does, a program can do with `redlatch-client` and `redlatch-admin`.

#![forbid(unsafe_code)]

mod admin;
mod advice;
mod approve;
mod audit;
mod autonomy;
mod block;
mod brain;
mod check;
#[cfg(test)]
mod digest_tests;
mod effect;
mod governance;
mod help;
#[cfg(feature = "host")]
mod host_commands;
#[cfg(test)]
mod id_tests;
mod intent;
mod journal;
mod key;
mod land;
mod manifest;
mod mission;
mod propose;
mod queue;
mod receipt;
mod recorded;
mod red;
mod release;
mod snapshot;
mod status;
mod trust_policy;

#[cfg(any(test, not(feature = "host")))]
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use redlatch_admin::{admit, dev, doctor, found};
use redlatch_base::Ignore;
use redlatch_base::{exit, private_memory, version};
use redlatch_client::Failure;
use redlatch_terminal::output::{asks_for_json, refuse};
use redlatch_terminal::{CommandLine, CommonOptions, ExitResult, output, pasted};

/// Decide, record and stop actions that cannot be undone.
#[derive(Parser)]
#[command(name = "redlatch", version = version::text())]
struct Arguments {
    #[command(flatten)]
    common: CommonOptions,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create a development organism without running it. Use `redlatch dev`, which creates one and runs it.
    #[command(hide = true)]
    Init(admin::found::InitArguments),
    /// Create the keys of one party of a production organism, on the host that uses them.
    Enrol(found::Enrol),
    /// Found a production organism: plan it, sign it, agree to it and start it.
    Found {
        #[command(subcommand)]
        command: admin::found::FoundCommand,
    },
    /// Add an agent, runner, person, git gate, node or verifier, from the file that `enrol` has written.
    Admit(admit::Admit),
    /// Print a link with which a person, or the host of an agent or runner, asks to join.
    Invite(redlatch_admin::invite::Invite),
    /// Join with the link of an invitation: create this host's keys, wait for persons, and install.
    Join(redlatch_admin::invite::Join),
    /// Install the configuration of this host's party from a signed bundle, or from the file of its admission.
    Install(found::Install),
    /// Update the firewall that `install --allow` has created.
    Firewall(redlatch_admin::firewall::Firewall),
    /// Create a development organism if needed, and run it until Ctrl-C.
    Dev(Box<dev::DevArguments>),
    /// Check this host's files and connections, and say what to repair.
    ///
    /// The exit code is 1 if anything is wrong.
    Doctor(doctor::Doctor),
    /// Issue certificates offline, and install them on their hosts.
    Certificate {
        #[command(subcommand)]
        command: admin::host::CertificateCommand,
    },
    /// Show whether changes can land, what waits, and what is stopped.
    ///
    /// The tables of nodes and pins appear for a problem, or with --verbose. The exit code is 2 if anything is stopped.
    Status(status::StatusArguments),
    /// Show the source and age of each fact about the organism, and which agents are present.
    Manifest,
    /// See what waits for a decision, decide and stop, in a browser.
    Console(redlatch_console::Console),
    /// Back up the journal, and check that a backup can be restored.
    Snapshot {
        #[command(subcommand)]
        command: snapshot::SnapshotCommand,
    },
    /// Read the journal, export it, and audit an export or a backup.
    Journal {
        #[command(subcommand)]
        command: journal::JournalCommand,
    },
    /// Prove offline that each move of a branch was decided.
    ///
    /// The exit code is 1 if a commit has no proof, or if a journal receipt is changed or missing.
    Audit(audit::AuditArguments),
    /// Fetch and verify journal receipts.
    Receipt {
        #[command(subcommand)]
        command: receipt::ReceiptCommand,
    },
    /// Update a trust policy to the current roster.
    TrustPolicy {
        #[command(subcommand)]
        command: trust_policy::TrustPolicyCommand,
    },
    /// Freeze, withdraw, list and show intents.
    Intent {
        #[command(subcommand)]
        command: intent::IntentCommand,
    },
    /// Propose a change of the rules, grants, checks or subjects.
    ///
    /// It also proposes raw effects, for an effector of your own.
    Propose(propose::ProposeArguments),
    /// Approve an intent as a person, with an authenticator.
    Approve(approve::ApproveArguments),
    /// Decline an intent as a person, with an authenticator.
    ///
    /// A queued landing ends at once, and another intent if too few persons remain.
    Decline(approve::DeclineArguments),
    /// Create a software authenticator for a person (development organisms only).
    Authenticator(approve::NewAuthenticator),
    /// Create signing keys; show, replace or regenerate the key of the four verifiers.
    Key {
        #[command(subcommand)]
        command: key::KeyCommand,
    },
    /// Show who may do what: mode, subjects, grants, persons' keys, and what is stopped.
    Governance,
    /// Show the cases and errors of agents and reviewers, and what each lacks; mark a landing as wrong.
    Autonomy(autonomy::AutonomyArguments),
    /// Print the current constitution, in the format that `propose constitution` reads.
    Constitution,
    /// Show how far an upgrade is, without changing anything.
    Upgrade {
        #[command(subcommand)]
        command: governance::UpgradeCommand,
    },
    /// Finish an upgrade: raise the feature level to what the builds of all nodes support.
    RaiseLevel,
    /// Draft, sign and submit an act of the offline root.
    Root {
        #[command(subcommand)]
        command: admin::root::RootCommand,
    },
    /// Ask an effector for a guarded call, or run an effector.
    Effect {
        #[command(subcommand)]
        command: effect::EffectCommand,
    },
    /// Ask to put a commit on a protected branch, and wait until it is there.
    Land(land::LandArguments),
    /// Say whether a change would land alone, ask a person or fail.
    ///
    /// It needs only a clone. The exit code is 0 if it would land alone, 6 if a person would decide, and 3 if it fails.
    Compare(redlatch_compare::Compare),
    /// Show the landing queue, take a request out, or ask for changes.
    Queue(queue::QueueArguments),
    /// Add redlatch's tools to an agent's host, in this project's files.
    Attach(redlatch_door::Attach),
    /// Serve the tools for an agent over MCP, on standard input and output.
    Mcp(redlatch_door::Mcp),
    /// Serve the tools for an agent over REST.
    Serve(redlatch_door::Serve),
    /// Judge a tool call for an agent's host (exit code 2 blocks it). `attach --hook` installs this.
    Hook(redlatch_door::Hook),
    /// Show the named checks of a commit, and their logs.
    Check {
        #[command(subcommand)]
        command: check::CheckCommand,
    },
    /// Name parts of a repository, and give them checks of their own.
    Block {
        #[command(subcommand)]
        command: block::BlockCommand,
    },
    /// Ask where things are in a repository, and what a change reaches.
    ///
    /// The brain also keeps what others have learned.
    Brain(brain::BrainArguments),
    /// Work on missions, which advance only on proof.
    Mission {
        #[command(subcommand)]
        command: mission::MissionSubcommand,
    },
    /// Build, test, review and promote a release; verify one offline.
    Release {
        #[command(subcommand)]
        command: release::ReleaseCommand,
    },
    /// Stop actions: raise RED, report signals, show what is stopped.
    Red {
        #[command(subcommand)]
        command: red::RedCommand,
    },
    #[cfg(feature = "host")]
    #[command(flatten)]
    Host(host_commands::HostCommand),
    /// A command that this build does not have.
    #[cfg(not(feature = "host"))]
    #[command(name = "gate", aliases = ["bench", "chaos", "demo", "node", "recover", "restore", "server"], hide = true, disable_help_flag = true)]
    OfHost {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        _words: Vec<OsString>,
    },
    /// Print the script with which a shell completes these commands.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Write a manual page for each command.
    Manual {
        /// The folder for the pages, such as ~/.local/share/man/man1.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
}

/// Reads the command line. Ends the process for `--help` and for invalid arguments. Returns `None` for `help --all`.
fn parse_arguments() -> Option<Arguments> {
    let parse = |mut command: clap::Command| Ok((command.try_get_matches_from_mut(std::env::args_os())?, command));
    // Try the cheaper definition first. For help and for errors, parse again with the whole definition.
    let parsed = parse(quick_command()).or_else(|_: clap::Error| match std::env::args_os().len() {
        // The user gave no arguments. Ignore the environment variables, because clap counts a set variable as an
        // argument, and would then list every command instead of printing the help.
        1 => parse(command().mut_args(|it| it.env(None))),
        _ => parse(command()),
    });
    let (matches, mut command) = match parsed {
        Ok(parsed) => parsed,
        Err(error) if help::asks_for_all(&error) => return None,
        Err(error) => refuse(&error),
    };
    // `--config` and `--dir` conflict only if both are on the command line. If one comes from an environment variable,
    // the option takes precedence.
    let is_option = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
    if is_option("config") && is_option("dir") {
        let text = "the argument '--config <PATH>' cannot be used with '--dir <DIR>'";
        refuse(&command.error(ErrorKind::ArgumentConflict, text));
    }
    match Arguments::from_arg_matches(&matches) {
        Ok(mut arguments) => {
            arguments.common.command_line = CommandLine::of(&command, &matches);
            if recorded::applies_to(&matches) {
                arguments.common.use_recorded_organism();
                if !matches!(arguments.command, Command::Attach(_)) {
                    arguments.common.attached = redlatch_door::attached_in_clone(&arguments.common);
                }
            }
            // Clap leaves the arguments after `brain WORD` unparsed, so search them here for the choice of JSON.
            if matches!(arguments.command, Command::Brain(_)) && asks_for_json(std::env::args_os()) {
                arguments.common.output = output::Format::Json;
            }
            Some(arguments)
        }
        Err(error) => refuse(&error.format(&mut command)),
    }
}

/// A definition of the command line that is cheaper to build than [`command`], and accepts the same arguments or fewer.
/// It lacks the list of commands in `--help`, and for `redlatch gate` it has only that command. One landing starts this
/// program several times, and building the whole definition would take most of each start.
fn quick_command() -> clap::Command {
    #[cfg(feature = "host")]
    if std::env::args_os().nth(1).is_some_and(|it| it == "gate") {
        let gate = redlatch_hooks::GateCommand::augment_subcommands(clap::Command::new("gate"));
        let command = <CommonOptions as clap::Args>::augment_args(clap::Command::new("redlatch"));
        return pasted::accept_pasted_ids(command.subcommand(gate.subcommand_required(true)));
    }
    pasted::accept_pasted_ids(Arguments::command())
}

/// The whole command line of the tool.
fn command() -> clap::Command {
    help::with_daily_list(pasted::accept_pasted_ids(Arguments::command()))
}

fn main() -> ExitCode {
    if let Some(code) = redlatch_compare::listen_if_asked() {
        return code;
    }
    version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_base::sha256::use_ring();
    if let Err(error) = private_memory::protect() {
        return exit::Failure::from(error).report();
    }
    let Some(arguments) = parse_arguments() else {
        output::write_text(&help::all(command())).ignore("like clap's own help, this ignores write errors");
        return ExitCode::SUCCESS;
    };
    let mut common = arguments.common.clone();
    // This copy only reports failures. `dev` takes its folder as an argument of its own. Clear `dir`, so that a failure
    // of `dev` gets no hint to start `dev`.
    if matches!(arguments.command, Command::Dev(_)) {
        common.dir = None;
    }
    if !common.verbose {
        output::progress::shorten_in_terminal(common.command_line.accepts_event_id());
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let done = match runtime {
        Ok(runtime) => {
            let serves_agent = matches!(arguments.command, Command::Mcp(_) | Command::Serve(_) | Command::Hook(_));
            let done = runtime.block_on(run(arguments));
            if serves_agent {
                // Do not wait for the remaining tasks. One may be stuck on a git process that hangs, and would hold the
                // lock of its landing for that long.
                runtime.shutdown_background();
            }
            done
        }
        Err(error) => Err(Failure::new(exit::ExitCode::Error, format!("cannot start the async runtime: {error}"))),
    };
    output::progress::finish(done.as_ref().err());
    match done {
        Ok(code) => ExitCode::from(code),
        Err(failure) => common.report(&failure),
    }
}

async fn run(Arguments { common, command }: Arguments) -> ExitResult {
    match command {
        Command::Init(arguments) => admin::found::init(&arguments, &common),
        Command::Enrol(arguments) => admin::found::enrol(&arguments, &common),
        Command::Found { command } => admin::found::run(&command, &common).await,
        Command::Admit(arguments) => admin::found::admit(&arguments, &common).await,
        Command::Invite(arguments) => admin::invite::invite(&arguments, &common),
        Command::Join(arguments) => admin::invite::join(&arguments, &common).await,
        Command::Install(arguments) => admin::host::install(&arguments, &common).await,
        Command::Firewall(arguments) => admin::host::firewall(&arguments).await,
        Command::Block { command } => block::run(command, &common).await,
        Command::Brain(_) => brain::run(),
        Command::Check { command } => check::run(command, &common).await,
        Command::Compare(arguments) => arguments.run(&common).await,
        Command::Dev(arguments) => dev::run(&arguments, &common).await,
        Command::Doctor(arguments) => admin::host::doctor(&arguments, &common).await,
        Command::Certificate { command } => admin::host::certificate(&command, &common),
        Command::Status(arguments) => status::run(&arguments, &common).await,
        Command::Manifest => manifest::run(&common).await,
        Command::Attach(arguments) => admin::invite::attach(&arguments, &common).await,
        Command::Mcp(arguments) => arguments.run(&common).await,
        Command::Serve(arguments) => arguments.run(&common).await,
        Command::Hook(arguments) => arguments.run(&common).await,
        Command::Console(arguments) => redlatch_console::run(arguments, &common).await,
        Command::Snapshot { command } => snapshot::run(&command, &common).await,
        Command::Journal { command } => journal::run(&command, &common).await,
        Command::Audit(arguments) => audit::run(arguments, &common).await,
        Command::Receipt { command } => receipt::run(&command, &common).await,
        Command::TrustPolicy { command } => trust_policy::run(&command, &common).await,
        Command::Intent { command } => intent::run(command, &common).await,
        Command::Propose(arguments) => propose::run(arguments, &common).await,
        Command::Approve(arguments) => approve::approve(&arguments, &common).await,
        Command::Decline(arguments) => approve::decline(arguments, &common).await,
        Command::Authenticator(arguments) => approve::create_authenticator(&arguments, common.output),
        Command::Key { command } => key::run(command, &common).await,
        Command::Autonomy(arguments) => autonomy::run(arguments, &common).await,
        Command::Release { command } => release::run(command, &common).await,
        Command::Governance => governance::run(&common).await,
        Command::Constitution => governance::constitution(&common).await,
        Command::Upgrade { command } => governance::upgrade(command, &common).await,
        Command::RaiseLevel => governance::raise_level(&common).await,
        Command::Root { command } => admin::root::run(&command, &common).await,
        Command::Effect { command } => effect::run(command, &common).await,
        Command::Queue(arguments) => queue::run(arguments, &common).await,
        Command::Land(arguments) => land::run(arguments, &common).await,
        Command::Mission { command } => mission::run(command, &common).await,
        Command::Red { command } => red::run(command, &common).await,
        #[cfg(feature = "host")]
        Command::Host(command) => host_commands::run(command, &common).await,
        #[cfg(not(feature = "host"))]
        Command::OfHost { .. } => {
            let text = "this build of redlatch lacks the commands for the hosts of an organism";
            let hint = "run it on a host, or install redlatch on Linux without --no-default-features";
            Err(Failure::new(exit::ExitCode::Usage, text).hint(hint))
        }
        Command::Completion { shell } => help::completion(self::command(), shell),
        Command::Manual { out } => help::manual(self::command(), &out),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        pasted::accept_pasted_ids(Arguments::command()).debug_assert();
    }

    #[test]
    fn a_suggested_command_repeats_the_folder() {
        let suggested = |options: &[&str]| {
            let line = [&["redlatch"][..], options, &["status"]].concat();
            let arguments = Arguments::try_parse_from(line).expect("valid");
            arguments.common.repeat_dir("run redlatch mission next m1")
        };
        for (dir, expected) in [
            ("/tmp/organism", "/tmp/organism"),
            ("/tmp/my organism", "'/tmp/my organism'"),
            ("/tmp/it's", r"'/tmp/it'\''s'"),
        ] {
            let expected = format!("run redlatch --dir {expected} mission next m1");
            assert_eq!(suggested(&["--dir", dir]), expected);
        }
    }

    #[test]
    fn accepts_pasted_ids_in_every_command() {
        let id = "0a1b".repeat(16);
        let pasted = format!(" {} {}\n", id[..32].to_uppercase(), &id[32..]);
        let lines: [&[&str]; 4] = [
            &["receipt", "get", "--intent", &pasted],
            &["approve", &pasted],
            &["intent", "withdraw", "--intent", &pasted, "--event-id", &pasted],
            &["root", "draft", "--out", "act", "--reason", "lost", "--sentinel-key", &pasted],
        ];
        for line in lines {
            let command = pasted::accept_pasted_ids(Arguments::command());
            let read = command.try_get_matches_from([&["redlatch"], line].concat());
            assert!(read.is_ok(), "{line:?}: {}", read.expect_err("an error"));
        }
        let command = pasted::accept_pasted_ids(Arguments::command());
        let read = command.try_get_matches_from(["redlatch", "approve", &id, "--event-id", "0a1b"]);
        let message = read.expect_err("too short").to_string();
        assert!(message.contains("64 lower-case hexadecimal digits"), "{message}");
    }

    #[test]
    fn finds_the_wish_for_json_in_a_refused_command_line() {
        let asks = |line: &str| asks_for_json(line.split(' ').map(OsString::from));
        for line in ["-o json land", "land --output json", "-ojson", "x --output=json"] {
            assert!(asks(line), "{line}");
        }
        for line in ["land", "-o table json", "land -- -o json"] {
            assert!(!asks(line), "{line}");
        }
    }
}
