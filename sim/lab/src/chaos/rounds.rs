//! The main loop of `redlatch chaos`, on a temporary organism inside the sandbox.
//!
//! Agents land commits all the time. Meanwhile the run plays one round after another. In each round a RED races an
//! action, and then the simulated people reset the stop and restore the grants. There are three kinds of rounds:
//!
//! ```text
//!   with a fault   fault ─▶ RED on one agent or mission ─▶ fault ends ─▶ next landing ─▶ reset
//!   without one    followers move far away ─▶ RED of any scope ─▶ reset
//!   on effects     the same, against a call or a promotion
//! ```
//!
//! During a fault, the RED never covers the first agent, and the reset waits for the next landing. So the time until
//! that landing shows how fast the organism recovers without help.
//!
//! Two steps of a landing are normally only a few milliseconds apart, which is hard to hit. So the other rounds move
//! the followers behind a slow link, which widens the gaps.

use std::ffi::OsString;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use redlatch_admin::dev;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_terminal::output::note;
use redlatch_types::SubjectId;
use redlatch_types::event::Event;
use tokio::process::Command;
use tokio::sync::Notify;

use super::agent::{CommandPrefix, LandingAgent, ReceiptSource};
use super::check::JournalIndex;
use super::effects::{self, RacedEffect};
use super::faults::{FaultInjection, FaultInjector};
use super::hosts::{self, FOLDER, Hosts, REPOSITORY};
use super::network::{self, AGENTS, HostNetwork, Switch};
use super::observe::FRESHNESS_MS;
use super::observer::{ChaosObserver, read_tips};
use super::people::{self, People};
use super::race::{RedRace, RedScopeKind};
use super::record::{EndedFault, Gap, ObservedMove, RunRecord, RunRecorder};
use super::schedule::{ExpectedLandings, FaultKind, FaultSchedule, FaultTarget, PlannedFault};
use super::system::{self, failed};
use super::{page, summary};

/// The agents. No RED stops the first during a fault. Most REDs race the second. The third works on missions.
const SUBJECTS: [&str; 5] = ["agent", "agent-2", "agent-3", CHECKED_AGENT, effects::AGENT];
/// The agent whose branch needs a named check. The second agent also lands on that branch, so the REDs on the second
/// agent affect a landing queue that two agents share.
const CHECKED_AGENT: &str = "agent-4";
const FIRST_AGENT_PAUSE: Duration = Duration::from_millis(300);
/// The other agents mostly land when a race wakes them. More load would only make it harder to hit a gap.
const OTHER_AGENTS_PAUSE: Duration = Duration::from_secs(6);
const BACKUP_INTERVAL: Duration = Duration::from_secs(60);
const TIPS_INTERVAL: Duration = Duration::from_millis(20);
/// The shortest fault. It is longer than every lease and election timeout.
const FAULT_TIME: Duration = Duration::from_secs(5);
/// How long the run waits for a landing that must come.
const LANDING_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a release may take up to its second promotion.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(120);
/// After a fault that must stop everything: how long the run watches to confirm that nothing lands.
const QUIET_TIME: Duration = Duration::from_secs(8);
const WAIT_AFTER_LATCH: Duration = Duration::from_secs(1);
/// Once in this many rounds, two extra rounds race a call and a promotion.
const ROUNDS_PER_EFFECTS: usize = 9;
/// The scopes that the rounds without a fault use in turn.
const SCOPES: [RedScopeKind; 6] = [
    RedScopeKind::Intent,
    RedScopeKind::Everything,
    RedScopeKind::Subject,
    RedScopeKind::Mission,
    RedScopeKind::Action,
    RedScopeKind::Named("repository:demo"),
];

struct ChaosRun {
    injector: FaultInjector,
    people: People,
    /// The first four of `SUBJECTS`, each on its own branch.
    agents: [LandingAgent; 4],
    /// Acts as the second subject too, but lands on the branch of `CHECKED_AGENT`.
    rival: LandingAgent,
    recorder: RunRecorder,
}

/// When a fault has ended, and when the wait for the next landing has ended.
struct FaultEnd {
    ended: u64,
    wait_ended: u64,
}

/// Plays rounds for `time`, copies the logs and the journal to `out`, and returns the record of the run. If `kinds` is
/// empty, injects all kinds of faults.
pub(super) async fn run(
    nodes: u8,
    seed: Option<u64>,
    kinds: &[FaultKind],
    time: Duration,
    out: &Path,
) -> Result<RunRecord, Failure> {
    let seed = seed.unwrap_or_else(|| world::now_unix_ms() % 1_000_000);
    note(&format!("starting an organism with {nodes} nodes on a network of its own; seed {seed}"));
    let RunSetup { injector, people } = set_up(nodes).await?;
    let mut kinds = if kinds.is_empty() { FaultKind::value_variants() } else { kinds }.to_vec();
    let not_injected: Vec<String> = kinds.iter().filter_map(|it| injector.why_unsupported(*it)).collect();
    not_injected.iter().for_each(|reason| note(&format!("not injected: {reason}")));
    kinds.retain(|kind| injector.why_unsupported(*kind).is_none());
    let record = RunRecord { seed: Some(seed), freshness: FRESHNESS_MS, not_injected, ..RunRecord::default() };
    let first_position = 0;
    let observer = ChaosObserver::start(&people.operator, first_position, record)?;
    let [first, second, mission_agent, checked] = [0, 1, 2, 3].map(|index| agent(SUBJECTS[index], SUBJECTS[index]));
    let agents = [first?, second?, mission_agent?, checked?];
    let rival = agent(SUBJECTS[1], CHECKED_AGENT)?;
    let run = ChaosRun { injector, people, agents, rival, recorder: observer.recorder.clone() };
    let ended = tokio::select! {
        biased;
        failure = run.injector.hosts.supervise() => Err(failure),
        ended = run.play_and_finish(FaultSchedule::new(seed, &kinds), &kinds, time, &observer) => ended,
    };
    copy_files(out).await?;
    ended.map_err(|failure| failure.hint(format!("the logs are in {}", out.join("logs").display())))?;
    Ok(run.recorder.finish())
}

struct RunSetup {
    injector: FaultInjector,
    people: People,
}

async fn set_up(nodes: u8) -> Result<RunSetup, Failure> {
    let hosts = Hosts::create(nodes, &SUBJECTS[1..], branch(CHECKED_AGENT)).await?;
    let names = hosts::names(nodes);
    let spare = hosts::spare(nodes);
    let all: Vec<&str> = names.iter().map(String::as_str).chain([AGENTS, &spare]).collect();
    let network = HostNetwork::create(&all, Path::new(FOLDER)).await?;
    for name in hosts::founding_names(nodes) {
        hosts.start(&name).await?;
    }
    let people = People::new(SUBJECTS[2], &branch(SUBJECTS[2]))?;
    Ok(RunSetup { injector: FaultInjector::new(network, hosts, nodes).await, people })
}

fn subject(name: &str) -> Result<SubjectId, Failure> {
    name.parse().map_err(|_| failed("an agent has no name"))
}

fn branch(subject: &str) -> String {
    format!("refs/heads/{subject}")
}

/// Returns the beginning of a command line that runs `redlatch` as this subject, on the agents' host.
fn caller(subject: &str) -> Result<CommandPrefix, Failure> {
    let on_host = network::on(AGENTS);
    let variables = hosts::ssh_variables().map(|(name, value)| format!("{name}={value}"));
    let before = on_host.split(' ').chain(["env"]).chain(variables.iter().map(String::as_str));
    let after = ["--dir", FOLDER, "--as", subject].map(OsString::from);
    let tool = system::sibling("redlatch")?.into();
    Ok(before.map(OsString::from).chain([tool]).chain(after).collect())
}

/// Creates an agent that acts as `subject`, and lands on the branch of `owner`. On the branch with the named check, the
/// runner's service runs that check. On other branches, the agent brings a gate receipt.
fn agent(subject: &'static str, owner: &str) -> Result<LandingAgent, Failure> {
    let agent = LandingAgent {
        caller: caller(subject)?,
        runner: (owner != CHECKED_AGENT).then_some(ReceiptSource::Tool(caller("runner")?)),
        branch: branch(owner),
        file: Some(subject),
        source: REPOSITORY.to_owned(),
        destination: vec!["--repo".to_owned(), format!("ssh://gate{REPOSITORY}")],
        folder: Path::new(FOLDER).join("agents").join(format!("{subject}-on-{owner}")),
        wake: Notify::new(),
    };
    agent.begin()
}

/// Copies the logs, and the last backup if there is one.
async fn copy_files(out: &Path) -> Result<(), Failure> {
    system::succeed(Command::new("mkdir").args(["-p", "--"]).arg(out)).await?;
    let folders = ["logs", "journal"].map(|it| Path::new(FOLDER).join(it));
    let folders = folders.iter().filter(|it| it.exists());
    system::succeed(Command::new("cp").args(["-r", "--"]).args(folders).arg(out)).await.map(drop)
}

impl ChaosRun {
    async fn play_and_finish(
        &self,
        schedule: FaultSchedule,
        kinds: &[FaultKind],
        time: Duration,
        observer: &ChaosObserver,
    ) -> Result<(), Failure> {
        let is_interrupted = tokio::select! {
            biased;
            () = dev::stopped() => true,
            () = self.work() => false,
            played = self.play(schedule, kinds, time) => played.map(|()| false)?,
        };
        note("checking the journals");
        self.read_tips().await;
        if !is_interrupted {
            let saved = people::retry(async || self.people.save_backup(&self.recorder).await).await;
            self.recorder.write(|record| record.backup_failure = saved.err().map(|it| it.text));
        }
        self.recorder.write(|record| record.is_interrupted = is_interrupted);
        observer.read_journals().await;
        Ok(())
    }

    /// Runs the background work: landings, missions, backups, and reading the branches. Never returns. Faults often
    /// make this work fail, so each loop ignores its failures and continues.
    async fn work(&self) {
        let [first, second, mission_agent, checked] = &self.agents;
        let recorder = &self.recorder;
        let land = async |agent: &LandingAgent, pause| loop {
            agent.attempt(recorder, &[]).await;
            agent.pause(pause).await;
        };
        // Both commits begin at the same tip, so the gate must build one on the other.
        let rebases = async {
            loop {
                tokio::join!(checked.attempt(recorder, &["--rebase"]), self.rival.attempt(recorder, &["--rebase"]));
                checked.pause(OTHER_AGENTS_PAUSE).await;
            }
        };
        let missions = async {
            loop {
                self.people
                    .work_on_missions(mission_agent, recorder)
                    .await
                    .ignore("a fault or a RED may break it, and the next round tries again");
                mission_agent.pause(OTHER_AGENTS_PAUSE).await;
            }
        };
        let backups = async {
            loop {
                world::sleep(BACKUP_INTERVAL).await;
                self.people.save_backup(recorder).await.ignore("a fault may break it, and the next round tries again");
            }
        };
        let tips = async {
            loop {
                self.read_tips().await;
                world::sleep(TIPS_INTERVAL).await;
            }
        };
        tokio::join!(
            tips,
            land(first, FIRST_AGENT_PAUSE),
            land(second, OTHER_AGENTS_PAUSE),
            rebases,
            missions,
            backups
        );
    }

    /// Records the tip of each agent's branch, from its ref file. For the resource of an effect, the tip is the last
    /// line that the effect's program has written.
    async fn read_tips(&self) {
        let branches = self.agents.iter();
        let branches = branches.map(|agent| (&*agent.branch, Path::new(REPOSITORY).join(&agent.branch)));
        let resources = [RacedEffect::Call, RacedEffect::Promotion].map(RacedEffect::resources).concat();
        let files = branches.chain(resources.into_iter().map(|resource| (resource, effects::starts_file(resource))));
        let tip = |(resource, file): (&str, PathBuf)| {
            let text = std::fs::read_to_string(file).unwrap_or_default();
            let last = text.lines().next_back().unwrap_or_default();
            (resource.to_owned(), last.to_owned())
        };
        read_tips(&self.recorder, async || Some(files.map(tip).collect())).await;
    }

    /// Plays rounds until `time` has passed, and then the two faults that can only come at the end. If the organism
    /// does not recover after a round, records that as a stall and returns early.
    async fn play(&self, mut schedule: FaultSchedule, kinds: &[FaultKind], time: Duration) -> Result<(), Failure> {
        if self.recorder.until(LANDING_TIMEOUT, |it| it.landing_after(0)).await.is_none() {
            let last = self.recorder.read(|record| record.attempts.last()?.answer.clone().err());
            return Err(failed(format!("nothing lands, before any fault: {}", last.unwrap_or_default())));
        }
        effects::start_effector(&self.injector.hosts).await?;
        for round in 0.. {
            // A third of the rounds has no fault.
            let fault = if round % 3 == 1 { None } else { schedule.next() };
            match fault {
                Some(fault) => self.round_with_fault(fault, round).await?,
                None => self.round_without_fault(SCOPES[round / 3 % SCOPES.len()]).await?,
            }
            if let Err(failure) = self.repair().await {
                self.recorder.write(|record| record.stall = Some(failure.text));
                return Ok(());
            }
            if round % ROUNDS_PER_EFFECTS == 1
                && let Err(failure) = self.rounds_on_effects(round / ROUNDS_PER_EFFECTS).await
            {
                self.recorder.write(|record| record.stall = Some(failure.text));
                return Ok(());
            }
            if self.recorder.elapsed() >= time {
                break;
            }
        }
        if kinds.contains(&FaultKind::Replace) {
            self.round_with_fault(PlannedFault::REPLACEMENT, 0).await?;
            if let Err(failure) = self.repair().await {
                self.recorder.write(|record| record.stall = Some(failure.text));
                return Ok(());
            }
        }
        self.await_every_branch().await;
        self.await_requests().await;
        if kinds.contains(&PlannedFault::LAST.kind) {
            self.round_with_fault(PlannedFault::LAST, 0).await
        } else {
            Ok(())
        }
    }

    /// Waits for a new landing on every branch, and records a stall if one is missing. After a fault, a landing of any
    /// agent ends the round's wait, so the rounds would not notice a single branch that a fault has blocked for good.
    async fn await_every_branch(&self) {
        let from = self.recorder.now();
        self.agents.iter().for_each(|it| it.wake.notify_one());
        for LandingAgent { branch, .. } in &self.agents {
            let has_landed = |record: &RunRecord| {
                record.landed().any(|landing| landing.branch == *branch && landing.ended > from).then_some(())
            };
            if self.recorder.until(LANDING_TIMEOUT, has_landed).await.is_none() {
                self.recorder.write(|record| record.stall = Some(format!("nothing lands on {branch} any more")));
            }
        }
    }

    /// Gives the open landing requests time to end by themselves, before the last fault stops them.
    async fn await_requests(&self) {
        let from = self.recorder.read(RunRecord::size);
        for id in self.recorder.read(|record| JournalIndex::so_far(record).open_requests()) {
            let is_end = |event: &Event| match event {
                Event::Queue { record, .. } => record.request_id == id && record.end().is_some(),
                _ => false,
            };
            self.recorder.until(LANDING_TIMEOUT, |record| record.find(from, |it| is_end(it).then_some(()))).await;
        }
        self.recorder.write(|record| record.queue_wait = from..record.size());
    }

    async fn repair(&self) -> Result<(), Failure> {
        self.people.unblock_landings(&self.recorder).await?;
        self.people.await_all_hosts(&self.recorder).await
    }

    async fn round_without_fault(&self, scope: RedScopeKind) -> Result<(), Failure> {
        let gap = self.recorder.read(summary::least_hit_gap);
        self.connect_followers(Switch::Far).await?;
        self.race(scope, gap, Duration::from_secs(15)).await?;
        // The landing may still move its ref, and may then be undone.
        world::sleep(WAIT_AFTER_LATCH).await;
        self.connect_followers(Switch::Near).await?;
        self.show("race");
        Ok(())
    }

    /// One round on a call, and one on a promotion. `turn` chooses scope and gap.
    async fn rounds_on_effects(&self, turn: usize) -> Result<(), Failure> {
        for (effect, title) in
            [(RacedEffect::Call, "race against a call"), (RacedEffect::Promotion, "race against a promotion")]
        {
            let raced = self.race_effect(effect, turn).await;
            world::sleep(WAIT_AFTER_LATCH).await;
            self.connect_followers(Switch::Near).await?;
            match raced {
                Ok(()) => self.show(title),
                Err(failure) => note(&format!("no {title}: {}", failure.text)),
            }
            self.repair().await?;
        }
        self.people.end_release().await
    }

    /// Lets the agent ask for two effects, and races the second one with a RED. Fails if the agent's commands fail
    /// before the intent of the second effect is frozen.
    async fn race_effect(&self, effect: RacedEffect, turn: usize) -> Result<(), Failure> {
        let recorder = &self.recorder;
        let caller = caller(effects::AGENT)?;
        let [first, second] = effect.resources();
        let scopes = effect.scopes();
        let from = recorder.read(RunRecord::size);
        let begun = recorder.now();
        let race = RedRace {
            officer: &self.people.operator,
            resource: second,
            subject: subject(effects::AGENT)?,
            scope: scopes[turn % scopes.len()],
            gap: Gap::ALL[(turn + 2) % Gap::ALL.len()],
            step_timeout: EFFECT_TIMEOUT,
        };
        let request = async {
            let result = effect.request(&caller, &self.agents[0].branch).await;
            // Once the raced intent is frozen, a failure is expected, and the race decides when the round ends.
            match recorder.read(|record| record.find(from, |it| race.frozen(it))) {
                None if result.is_err() => result,
                _ => pending().await,
            }
        };
        // Move the followers far away once the first effect has happened.
        let widen_gaps = async {
            let is_first = |moved: &&ObservedMove| moved.branch == first && moved.before > begun;
            recorder.until(EFFECT_TIMEOUT, |record| record.moves.iter().find(is_first).map(drop)).await;
            self.connect_followers(Switch::Far).await?;
            pending().await
        };
        let approve = async {
            self.people.approve_effects(recorder).await;
            pending().await
        };
        // A release needs the slot, which the mission of the third agent holds. Wake that agent, so that it finishes
        // its mission.
        self.agents[2].wake.notify_one();
        tokio::select! {
            biased;
            ended = race.run(recorder) => ended,
            ended = request => ended,
            ended = widen_gaps => ended,
            ended = approve => ended,
        }
    }

    /// Puts the followers far away, or brings all nodes back.
    async fn connect_followers(&self, switch: Switch) -> Result<(), Failure> {
        // An empty name makes every node count as a follower. The leader may have changed while nodes were far away.
        let leader = if switch == Switch::Far { self.leader() } else { String::new() };
        for follower in self.injector.followers(&leader) {
            self.injector.network.connect(&follower, switch).await?;
        }
        Ok(())
    }

    /// Plays a round with a fault. The number `round` selects the victim, and the scope and gap of the RED.
    async fn round_with_fault(&self, fault: PlannedFault, round: usize) -> Result<(), Failure> {
        let recorder = &self.recorder;
        let begun = self.recorder.now();
        let mut injection = self.injector.aim(fault, &self.leader(), round);
        self.injector.begin(&mut injection).await?;
        let effective = recorder.now();
        let scope = [RedScopeKind::Subject, RedScopeKind::Mission][round % 2];
        let race = self.race(scope, Gap::ALL[round % Gap::ALL.len()], FAULT_TIME / 2);
        let FaultEnd { ended, wait_ended } = if fault.kind == FaultKind::OldDisk {
            // Finish the race before the old image is restored, so that the restored disk lacks this RED.
            race.await?;
            self.wait_out_fault(&mut injection, effective).await?
        } else {
            let ((), times) = tokio::try_join!(race, self.wait_out_fault(&mut injection, effective))?;
            times
        };
        let description = injection.description();
        let title = format!("{}: {description}", fault.kind.word());
        recorder.write(|record| {
            record.faults.push(EndedFault { fault, description, begun, effective, ended, wait_ended });
        });
        if let (FaultKind::OldDisk, FaultTarget::Leader | FaultTarget::Follower) = (fault.kind, fault.target) {
            self.rejoin(&injection.victims[0]).await?;
        }
        self.show(&title);
        Ok(())
    }

    /// Lets a fault last, ends it, and waits for the next landing.
    async fn wait_out_fault(&self, injection: &mut FaultInjection, effective: u64) -> Result<FaultEnd, Failure> {
        let recorder = &self.recorder;
        let fault = injection.fault;
        if fault.kind == FaultKind::Restart {
            for host in &injection.victims {
                self.injector.restart(host, "").await?;
                self.people
                    .await_all_hosts(recorder)
                    .await
                    .ignore("the repair after this round reports a host that stays away");
            }
        } else if fault.kind == FaultKind::Replace {
            self.injector.replace(&injection.victims[0], async || self.people.unblock_landings(recorder).await).await?;
        } else {
            world::sleep(FAULT_TIME).await;
        }
        if fault.expected() == ExpectedLandings::GoesOn {
            recorder
                .until(LANDING_TIMEOUT, |record| record.landed().any(|it| it.begun > effective).then_some(()))
                .await;
        }
        self.injector.end(injection).await?;
        let ended = recorder.now();
        match fault.expected() {
            ExpectedLandings::Stops => world::sleep(QUIET_TIME).await,
            _ => drop(recorder.until(LANDING_TIMEOUT, |it| it.landing_after(ended)).await),
        }
        Ok(FaultEnd { ended, wait_ended: recorder.now() })
    }

    /// Brings back a node that has refused to run with its old disk. Follows the runbook: restarts it with
    /// `rejoin=true`.
    async fn rejoin(&self, node: &str) -> Result<(), Failure> {
        let from = self.recorder.read(RunRecord::size);
        self.injector.hosts.kill(node).await?;
        self.injector.hosts.start_with(node, "", "--set rejoin=true").await?;
        let has_rejoined = |event: &_| matches!(event, Event::NodeRejoined { .. }).then_some(());
        self.recorder.until(LANDING_TIMEOUT, |it| it.find(from, has_rejoined)).await;
        Ok(())
    }

    /// Wakes an agent, and races its landing.
    async fn race(&self, scope: RedScopeKind, gap: Gap, step_timeout: Duration) -> Result<(), Failure> {
        // Only the third agent (index 2) has a mission. Other REDs race the second agent.
        let victim = if scope == RedScopeKind::Mission { 2 } else { 1 };
        let race = RedRace {
            officer: &self.people.operator,
            resource: &self.agents[victim].branch,
            subject: subject(SUBJECTS[victim])?,
            scope,
            gap,
            step_timeout,
        };
        self.agents[victim].wake.notify_one();
        race.run(&self.recorder).await
    }

    fn leader(&self) -> String {
        self.recorder.read(RunRecord::leader).unwrap_or_default()
    }

    /// Prints one line about the round that has just ended.
    fn show(&self, title: &str) {
        let now = self.recorder.now();
        let summary::LatestRound { red, fault } = self.recorder.read(summary::latest);
        let mut line = format!("{:>6}  {title:<34}", page::clock(now));
        if let Some(red) = red {
            let scope = red.scope.split(':').next().unwrap_or_default();
            let hold = page::span(red.hold_ms);
            let latch = page::span(red.latch_ms);
            line += &format!("  RED on {scope:<10}  HOLD {hold:>7}  latch {latch:>7}");
        }
        if let Some(fault) = fault {
            line += &format!("  next landing {}", page::span(fault.next_landing_ms));
        }
        note(&line);
    }
}
