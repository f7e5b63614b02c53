//! `redlatch bench queue`: many agents land on one branch at the same moment, each with a change to a file of its own.
//!
//! ```text
//!   one landing ─▶ all agents race ─▶ gate watch starts ─▶ all agents in the queue ─▶ the same, and a person decides
//! ```
//!
//! A single landing is the baseline. Next the agents compete for the branch without a queue, because `gate watch` does
//! not run. Then they use the queue, first without and then with a person who approves each landing.
//!
//! Every agent runs `redlatch land --rebase`. The check only sleeps, so the runners need no processors of their own.

use std::net::Ipv4Addr;
use std::time::Duration;

use clap::Args;
use futures::future::try_join_all;
use redlatch_admin::found::init::InitOptions;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{ComparedRow, ComparedRows};
use redlatch_client::approve::Approve;
use redlatch_client::git::Git;
use redlatch_client::propose::{CHECK_SECONDS, Check, ProposalOptions, ProposedChange};
use redlatch_client::tail::{Tail, TailPoll};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::event::Event;
use redlatch_types::records::Mode;
use redlatch_types::{Canonical, IntentDigest};

use super::beside::rows::{RatioTarget, row, table};
use super::decide::candidate::{self, commit_named_file, redlatch};
use super::log;
use super::organism::BenchOrganism;
use super::repository::project::{self, CHECK_RECORD, InitialContent, REPOSITORY, failed};

const AGENTS: &[&str] = &["agent", "agent-2", "agent-3", "agent-4", "agent-5", "agent-6", "agent-7", "agent-8"];
/// How long the check sleeps by default.
const SLEEP_SECONDS: u16 = 10;
/// The measurement with which the others are compared.
const BASELINE: &str = "one landing";
/// Files of the repository.
const FILES: u32 = 10;
/// How often the simulated person checks the queue for requests to approve.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Args)]
pub(super) struct QueueBenchArguments {
    /// Number of agents, and of runners: 1 to 8.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..=8))]
    agents: u8,
    /// How long the check sleeps.
    #[arg(long, value_name = "SECONDS", default_value_t = SLEEP_SECONDS, value_parser = clap::value_parser!(u16).range(..=600))]
    check_seconds: u16,
}

/// The total cost of the landings that begin together.
struct LandingsCost {
    seconds: f64,
    /// How often the check has run.
    runs: f64,
    approvals: f64,
}

/// The targets for the three rows of a [`LandingsCost`].
struct CostTargets {
    time: RatioTarget,
    runs: RatioTarget,
    approvals: RatioTarget,
}

const NO_TARGETS: CostTargets =
    CostTargets { time: RatioTarget::Unbounded, runs: RatioTarget::Unbounded, approvals: RatioTarget::Unbounded };

/// How many runs of the check the journal has requested, and how many the runners have reported.
struct CheckCounts {
    jobs: usize,
    reports: usize,
}

/// An organism with one runner and one clone for each agent.
struct BenchTeam {
    organism: BenchOrganism,
    runners: Vec<String>,
    operator: Client,
    person: Client,
}

pub(super) async fn run(arguments: &QueueBenchArguments, common: &CommonOptions) -> ExitResult {
    let rows = all_rows(arguments, common).await?;
    output::print(common.output, &ComparedRows { rows }, |it| table(&it.rows))?;
    Ok(0)
}

/// The rows of eight agents for `--beside`. Leaves out the baseline's own rows, and approvals where no person decides.
pub(super) async fn rows(common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let mut rows = all_rows(&QueueBenchArguments { agents: 8, check_seconds: SLEEP_SECONDS }, common).await?;
    // Without persons, the row about approvals has neither a ratio nor a target.
    rows.retain(|row| !row.measure.starts_with(BASELINE) && (row.ratio.is_some() || !row.target.is_empty()));
    Ok(rows)
}

async fn all_rows(arguments: &QueueBenchArguments, common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let agents = &AGENTS[..arguments.agents.into()];
    let team = BenchTeam::start(agents, arguments.check_seconds, common).await?;
    team.land("a first landing, which does not count", &agents[..1]).await?;
    let baseline = team.land(BASELINE, &agents[..1]).await?;
    let mut rows = Vec::from(baseline.rows(BASELINE, 1, &baseline, NO_TARGETS));
    let mut measure = async |how: &str, targets: CostTargets| {
        let title = format!("{} landings, {how}", agents.len());
        rows.extend(team.land(&title, agents).await?.rows(&title, arguments.agents, &baseline, targets));
        Ok::<_, Failure>(())
    };
    measure("race", NO_TARGETS).await?;
    let folder = team.organism.folder();
    let _service = project::watch(folder, &project::gated(folder)).await?;
    measure("queue", CostTargets { time: RatioTarget::AtMost(2.0), runs: RatioTarget::AtMost(1.25), ..NO_TARGETS })
        .await?;
    team.let_persons_decide().await?;
    measure("queue with persons", CostTargets { approvals: RatioTarget::AtMost(1.0), ..NO_TARGETS }).await?;
    Ok(rows)
}

impl LandingsCost {
    /// Returns three rows: the time compared with the baseline, the runs of the check per landing, and the approvals
    /// per landing.
    fn rows(&self, title: &str, landings: u8, baseline: &LandingsCost, targets: CostTargets) -> [ComparedRow; 3] {
        let landings = f64::from(landings);
        [
            row(format!("{title}: time"), " s", self.seconds, baseline.seconds, BASELINE, targets.time),
            row(format!("{title}: runs of the check"), "", self.runs, landings, "landings", targets.runs),
            row(format!("{title}: approvals"), "", self.approvals, landings, "landings", targets.approvals),
        ]
    }
}

impl BenchTeam {
    async fn start(
        agents: &'static [&'static str],
        check_seconds: u16,
        common: &CommonOptions,
    ) -> Result<BenchTeam, Failure> {
        let check = Check {
            repository: REPOSITORY.to_owned(),
            name: "sleep".to_owned(),
            command: format!("sleep {check_seconds} && echo ok"),
            time_limit: CHECK_SECONDS,
            runners: agents.iter().map(|it| it.replace("agent", "runner")).collect(),
            ..Check::default()
        };
        // A development organism always has the first agent and the first runner, so only the others are added.
        let node_count = 3;
        let shape = InitOptions::on_hosts(node_count, &agents[1..], |_| Ipv4Addr::LOCALHOST.into());
        let mut organism = BenchOrganism::start_as(&shape.with_checks(vec![check.record().map_err(failed)?])).await?;
        let folder = organism.folder();
        project::create_gated(folder, InitialContent::Generated(FILES)).await?;
        agents.iter().try_for_each(|agent| project::clone_gated(folder, &[agent]))?;
        for runner in &check.runners[1..] {
            candidate::run("redlatch admit", redlatch(folder, &["admit", runner, "--new", "runner"])?).await?;
        }
        organism.restart_all().await?;
        let client =
            |name| organism.common(common).client(name).map(|client| client.with_reporter(Reporter::default()));
        Ok(BenchTeam { operator: client("operator")?, person: client("approver")?, runners: check.runners, organism })
    }

    /// Lands one new commit of each agent. All commits begin at the same tip.
    async fn land(&self, title: &str, agents: &[&str]) -> Result<LandingsCost, Failure> {
        note(title);
        let mut landings = Vec::new();
        for agent in agents {
            let clone = self.organism.folder().join(agent);
            let git = Git::in_folder(&clone);
            git.run(&["fetch", "-q"])?;
            git.run(&["reset", "-q", "--hard", "origin/main"])?;
            commit_named_file(&clone, agent)?;
            let mut land = redlatch(self.organism.folder(), &["--as", agent, "land", "--rebase"])?;
            land.current_dir(clone);
            landings.push(candidate::run("redlatch land", land));
        }
        let before = self.check_counts().await?;
        let begun = Monotonic::now();
        let mut approvals = 0.0;
        tokio::select! {
            biased;
            landed = try_join_all(landings) => drop(landed?),
            failure = self.approve_all(&mut approvals) => failure?,
        }
        let seconds = begun.elapsed().as_secs_f64();
        let after = self.check_counts().await?;
        // Take the higher of the two counts, because each can miss runs. A cancelled run has a job but no report. A job
        // that two runners take has two reports.
        Ok(LandingsCost {
            seconds,
            runs: usize::max(after.jobs - before.jobs, after.reports - before.reports) as f64,
            approvals,
        })
    }

    async fn check_counts(&self) -> Result<CheckCounts, Failure> {
        let mut tail = Tail::until_end(&self.operator.nodes, 0);
        let mut jobs = 0;
        while let TailPoll::Leaf(next) = tail.poll(Monotonic::now().plus(STEP_TIMEOUT)).await? {
            jobs += usize::from(matches!(Event::from_canonical(&next.leaf), Ok(Event::CheckRequested { .. })));
        }
        let reports =
            self.runners.iter().map(|runner| log::records(&self.organism.log(runner), CHECK_RECORD).count()).sum();
        Ok(CheckCounts { jobs, reports })
    }

    /// Approves each request that waits for persons, and counts these in `approvals`. Runs forever, unless a call
    /// fails.
    async fn approve_all(&self, approvals: &mut f64) -> Result<(), Failure> {
        loop {
            let waiting = self.person.queue().await?.entries.into_iter().filter(|it| it.state == "persons");
            for intent in waiting.filter_map(|it| it.intent) {
                *approvals += 1.0;
                self.approve(intent.parse().map_err(failed)?).await?;
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }

    async fn approve(&self, intent: IntentDigest) -> Result<(), Failure> {
        let request = Approve { intent, wait: STEP_TIMEOUT, event_id: None };
        self.person.approve(&request, |_: &_, _: &_| Ok(true)).await.map(drop)
    }

    async fn let_persons_decide(&self) -> Result<(), Failure> {
        let change = ProposedChange::Mode { mode: Mode::HumanGated, evidence: Vec::new(), rollback_plan: None };
        let options = ProposalOptions { ttl: STEP_TIMEOUT.as_secs(), ..ProposalOptions::default() };
        self.approve(self.operator.propose(&change, options).await?.answer.intent).await
    }
}
