//! `redlatch mission`: the commands for missions. A mission is an agent's piece of work whose steps advance only on
//! proof.
//!
//! Most commands are for the mission's agent, such as a claim that a step is done. A runner or a judge then verifies
//! the claim. The commands that a person signs are in `person`. A mission's branch is an extra step for something
//! unforeseen, not a git branch.

mod person;
mod text;
mod watch;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_base::exit::ExitCode;
use redlatch_client::attest::DedicatedProcess;
use redlatch_client::mission::{self, RequestedAct, parse_number};
use redlatch_client::{Failure, verification};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::records::BranchKind;
use redlatch_types::{EventId, MissionNumber, Name, SubjectId};

use text::{changed_text, exported_text, list_text, next_text, report_text};

#[derive(Subcommand)]
pub(crate) enum MissionSubcommand {
    /// Propose a mission, and say that its agent is ready.
    New(NewMissionArguments),
    /// Confirm the scope of a mission as a person, with an authenticator.
    Confirm(person::ConfirmArguments),
    /// Show what a mission waits for, which proof that needs, and who must act.
    Next {
        /// The mission, such as m7. Default: the one that works now.
        #[arg(value_parser = parse_number)]
        mission: Option<MissionNumber>,
    },
    /// Print a mission's events and the live log of its runs, until it ends or a person must decide.
    ///
    /// Exit code 0: the mission is complete. 1: it has ended otherwise. 3: it waits for a person.
    Watch {
        /// The mission, such as m7. Default: the one that works now.
        #[arg(value_parser = parse_number)]
        mission: Option<MissionNumber>,
    },
    /// Claim that the current step or branch is done.
    Claim(ClaimArguments),
    /// Verify the agent's claim as a runner.
    Verify(VerifyClaimArguments),
    /// Report something that the work did not foresee.
    Branch(Box<BranchArguments>),
    /// Work on an open branch now, or leave it to a later mission.
    Resolve {
        #[command(flatten)]
        act: AgentActOptions,
        /// Number of the branch.
        branch: u64,
        /// Leave the branch to a later mission.
        #[arg(long)]
        park: bool,
    },
    /// Answer as a person: yes or no to the current question, or let the work go on without a branch.
    Answer(person::AnswerArguments),
    /// Reserve an amount before a paid action.
    Spend {
        #[command(flatten)]
        act: AgentActOptions,
        /// The amount, in the unit of the budget.
        amount: u64,
        /// What it is for.
        #[arg(long = "for", value_name = "TEXT")]
        purpose: String,
    },
    /// Give the work to another agent. The position stays.
    Assign {
        #[command(flatten)]
        act: AgentActOptions,
        /// The new agent.
        agent: SubjectId,
    },
    /// Keep a work note in the mission's record. It changes nothing else.
    Note {
        #[command(flatten)]
        act: AgentActOptions,
        /// The note.
        text: String,
    },
    /// Give a part of the open run's work to another confirmed worker. The run ends, and the next one gets the debrief.
    Delegate(DelegateArguments),
    /// Ask a founder whether the next mission receives these notes. The work waits for the answer.
    CarryForward {
        #[command(flatten)]
        act: AgentActOptions,
        /// What the next mission should know; may be repeated.
        #[arg(long = "note", value_name = "TEXT", required = true)]
        notes: Vec<String>,
    },
    /// End your mission as failed, after its cleanup. Over a blocking branch, this asks a founder.
    GiveUp {
        #[command(flatten)]
        act: AgentActOptions,
        /// Why the goal cannot be reached.
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// Complete a mission, cancel a draft, or end a mission without success as a person.
    Close(person::CloseArguments),
    /// Show a mission with its steps, branches and events.
    Show {
        /// The mission, such as m7.
        #[arg(value_parser = parse_number)]
        mission: MissionNumber,
    },
    /// List the missions that have not ended.
    List,
    /// Write a record for people about each mission that has ended.
    Export(ExportArguments),
}

/// What every command of an agent needs.
#[derive(Args)]
pub(crate) struct AgentActOptions {
    /// The mission, such as m7.
    #[arg(value_parser = parse_number)]
    mission: MissionNumber,
    /// Event id of an earlier attempt: get its outcome instead of acting again.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

#[derive(Args)]
pub(crate) struct NewMissionArguments {
    /// The brief, in TOML. It needs a goal, and one step with a test command or with work for a worker.
    file: PathBuf,
    /// Only renew the readiness of this mission, because the old one has expired.
    #[arg(long, value_name = "MISSION", value_parser = parse_number)]
    renew: Option<MissionNumber>,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

#[derive(Args)]
pub(crate) struct ClaimArguments {
    #[command(flatten)]
    act: AgentActOptions,
    /// The commit on which the command passes, or to which the ref points: its full id, or a name such as HEAD in the
    /// current folder.
    #[arg(long, value_name = "COMMIT")]
    commit: Option<String>,
    /// A copy of everything that the runner will read. Without it, the claim is only about the expected line.
    #[arg(long, value_name = "FILE", conflicts_with = "commit")]
    file: Option<PathBuf>,
    /// The runner will find that the target does not exist.
    #[arg(long, conflicts_with_all = ["commit", "file"])]
    absent: bool,
    /// Explanation, for people.
    #[arg(long, value_name = "TEXT", default_value = "")]
    note: String,
    /// A repository, host or exporter that was used; may be repeated. The step's repository or host always counts.
    #[arg(long = "used", value_name = "NAME")]
    used: Vec<String>,
}

#[derive(Args)]
pub(crate) struct BranchArguments {
    #[command(flatten)]
    act: AgentActOptions,
    /// Short name of the cause. An open branch with the same cause is joined.
    #[arg(long, value_name = "NAME")]
    cause: Name,
    /// What it is about: issue, tool_gap, consent, spending or judgement.
    #[arg(long, value_name = "KIND", default_value = "issue")]
    kind: BranchKind,
    /// The work goes on meanwhile.
    #[arg(long)]
    parallel: bool,
    /// How much to add to the budget. Only for the kind spending.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    amount: u64,
    #[command(flatten)]
    contract: ContractArguments,
}

#[derive(Args)]
pub(crate) struct DelegateArguments {
    #[command(flatten)]
    act: AgentActOptions,
    /// What to do.
    #[arg(long, value_name = "TEXT")]
    work: String,
    /// A part of the step's paths that may change; may be repeated.
    #[arg(long = "path", value_name = "PATTERN", required = true)]
    paths: Vec<String>,
    /// The worker. Default: the first fallback.
    #[arg(long, value_name = "NAME")]
    to: Option<SubjectId>,
    /// How many runs may start. Default: half of the step's attempts.
    #[arg(long, value_name = "NUMBER")]
    attempts: Option<u64>,
}

/// What must be true, and how it is proven. Exactly one of the first four options says how.
#[derive(Args)]
pub(crate) struct ContractArguments {
    /// Proven if a runner runs this command on the claimed commit, and it passes.
    #[arg(long, value_name = "TEXT")]
    command: Option<String>,
    /// Proven if a landing moves this branch, such as main.
    #[arg(long, value_name = "REF")]
    land: Option<String>,
    /// Proven if a runner finds the expected text in this file, ref or URL.
    #[arg(long, value_name = "TARGET")]
    read: Option<String>,
    /// Proven if a person says so. Names what the person must look at.
    #[arg(long, value_name = "TARGET")]
    judge: Option<String>,
    /// What must be true, for people.
    #[arg(long, value_name = "TEXT")]
    claim: Option<String>,
    /// The text that --read must find, or `absent`.
    #[arg(long, value_name = "TEXT")]
    expected: Option<String>,
    /// Repository or host of the target. Not needed if the subject may use only one repository.
    #[arg(long, value_name = "NAME")]
    place: Option<String>,
    /// A runner that may verify; may be repeated. Default: all runners of the repository or host.
    #[arg(long = "verifier", value_name = "NAME")]
    verifiers: Vec<String>,
}

#[derive(Args)]
pub(crate) struct VerifyClaimArguments {
    /// The mission, such as m7.
    #[arg(value_parser = parse_number)]
    mission: MissionNumber,
    /// Path or URL of the repository with the claimed commit or the ref. Default: the one in `missions.repositories` of
    /// the configuration, or else the current folder.
    #[arg(long, value_name = "URL_OR_PATH")]
    repo: Option<String>,
    /// The commit on which a command must pass: its full id, or a name such as HEAD. Default: the claimed one.
    #[arg(long, value_name = "COMMIT")]
    commit: Option<String>,
    /// File for the full output of the command. Default: mission-M.log in the current folder.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
    /// Variable of yours that the command gets in its sandbox, unless it is a login; may be repeated.
    #[arg(long, value_name = "NAME")]
    pass_env: Vec<String>,
    /// How long the command may run, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 1_800)]
    time_limit: u64,
    /// Host from which missions may read URLs, on any port; may be repeated. Adds to `missions.hosts` of the
    /// configuration.
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
    /// Folder below which missions may read files. Default: `missions.folder` of the configuration.
    #[arg(long, value_name = "PATH")]
    folder: Option<PathBuf>,
    /// URL below which the server shows everything without a login, so that a 404 means absent; may be repeated. Adds
    /// to `missions.public` of the configuration.
    #[arg(long, value_name = "URL")]
    public: Vec<String>,
    /// PEM file with the only authorities that may have certified the host of a URL. Default: those of the system.
    #[arg(long, value_name = "PEM")]
    authority: Option<PathBuf>,
}

#[derive(Args)]
pub(crate) struct ExportArguments {
    /// Folder for the records: a Markdown file for each mission, and missions.jsonl with a line for each. A repeated
    /// run adds what is new.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

pub(crate) async fn run(command: MissionSubcommand, common: &CommonOptions) -> ExitResult {
    let agent = || common.client("agent");
    match command {
        MissionSubcommand::New(it) => {
            common.print_with_follow_up(&agent()?.propose_mission(&it.into()).await?, changed_text)
        }
        MissionSubcommand::Confirm(it) => person::confirm(&it, common).await,
        MissionSubcommand::Answer(it) => person::answer(&it, common).await,
        // If a person ends the mission, `agent_act` is `None`. The last arm handles an agent's `close`.
        MissionSubcommand::Close(it) if it.agent_act().is_none() => person::close(&it, common).await,
        MissionSubcommand::Verify(arguments) => {
            if let Some(log) = &arguments.log {
                output::reserve_if_stdout(log);
            }
            let client = common.client("runner")?;
            let request = arguments.into();
            let verified = client.verify_mission(&request, redlatch_compare::local_sandbox, DedicatedProcess).await?;
            common.print(&verified, changed_text)
        }
        MissionSubcommand::Next { mission } => {
            let mut answer = agent()?.next_step(mission).await?;
            answer.command = answer
                .command
                .map(|suggestion| common.repeat_dir_in(&suggestion, &["mission", "land", "release", "approve"]));
            common.print(&answer, next_text)
        }
        MissionSubcommand::Watch { mission } => watch::run(mission, common).await,
        MissionSubcommand::Show { mission } => common.print(&agent()?.mission(mission).await?, report_text),
        MissionSubcommand::List => common.print(&agent()?.missions().await?, list_text),
        MissionSubcommand::Export(ExportArguments { out }) => {
            let client = common.client("operator")?;
            common.print(&client.export_missions(&out).await?, exported_text)
        }
        other => {
            let no_act = || Failure::new(ExitCode::Usage, "this command is no act of an agent");
            let AgentCommand { options, act } = other.into_agent_command().ok_or_else(no_act)?;
            common.print(&agent()?.act_on_mission(options.mission, &act, options.event_id).await?, changed_text)
        }
    }
}

/// A command with which the agent acts on its mission.
pub(crate) struct AgentCommand {
    options: AgentActOptions,
    pub(crate) act: RequestedAct,
}

impl MissionSubcommand {
    /// `None` for a command that is no act of the mission's agent.
    pub(crate) fn into_agent_command(self) -> Option<AgentCommand> {
        let (options, act) = match self {
            MissionSubcommand::Claim(arguments) => {
                let claim = mission::ClaimOptions {
                    commit: arguments.commit,
                    file: arguments.file,
                    absent: arguments.absent,
                    note: arguments.note,
                    used: arguments.used,
                };
                (arguments.act, RequestedAct::Claim(claim))
            }
            MissionSubcommand::Branch(arguments) => {
                let branch = mission::BranchOptions {
                    cause: arguments.cause,
                    kind: arguments.kind,
                    parallel: arguments.parallel,
                    amount: arguments.amount,
                    contract: arguments.contract.into(),
                };
                (arguments.act, RequestedAct::Branch(Box::new(branch)))
            }
            MissionSubcommand::Resolve { act, branch, park } => {
                (act, if park { RequestedAct::Park(branch) } else { RequestedAct::Enter(branch) })
            }
            MissionSubcommand::Spend { act, amount, purpose } => (act, RequestedAct::Spend { amount, purpose }),
            MissionSubcommand::Note { act, text } => (act, RequestedAct::Note(text)),
            MissionSubcommand::CarryForward { act, notes } => (act, RequestedAct::CarryForward(notes)),
            MissionSubcommand::Delegate(arguments) => {
                let part = mission::Delegation {
                    work: arguments.work,
                    paths: arguments.paths,
                    to: arguments.to,
                    attempts: arguments.attempts,
                };
                (arguments.act, RequestedAct::Delegate(part))
            }
            MissionSubcommand::GiveUp { act, reason } => (act, RequestedAct::GiveUp(reason)),
            MissionSubcommand::Assign { act, agent } => (act, RequestedAct::Assign(agent)),
            MissionSubcommand::Close(arguments) => {
                let act = arguments.agent_act()?;
                (arguments.act, act)
            }
            _ => return None,
        };
        Some(AgentCommand { options, act })
    }
}

impl From<NewMissionArguments> for mission::NewMission {
    fn from(arguments: NewMissionArguments) -> mission::NewMission {
        mission::NewMission { file: arguments.file, renew: arguments.renew, event_id: arguments.event_id }
    }
}

impl From<ContractArguments> for mission::ContractOptions {
    fn from(options: ContractArguments) -> mission::ContractOptions {
        mission::ContractOptions {
            command: options.command,
            land: options.land,
            read: options.read,
            judge: options.judge,
            claim: options.claim,
            expected: options.expected,
            place: options.place,
            verifiers: options.verifiers,
        }
    }
}

impl From<VerifyClaimArguments> for verification::Verify {
    fn from(arguments: VerifyClaimArguments) -> verification::Verify {
        verification::Verify {
            mission: arguments.mission,
            repo: arguments.repo,
            commit: arguments.commit,
            log: arguments.log,
            pass_env: arguments.pass_env,
            time_limit: arguments.time_limit,
            hosts: arguments.hosts,
            folder: arguments.folder,
            public: arguments.public,
            authority: arguments.authority,
        }
    }
}
