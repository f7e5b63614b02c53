//! Injects the faults of a chaos run, and undoes them. The module `schedule` defines the kinds of faults.
//!
//! For each fault, the run calls `aim` to choose the hosts, then `begin`, and later `end`.

use std::path::Path;
use std::time::Duration;

use redlatch_admin::dev::Child;
use redlatch_base::world;
use redlatch_client::Failure;
use rustix::process::Signal;
use tokio::process::Command;

use super::hosts::{self, FOLDER, Hosts};
use super::network::{self, ACTUATOR, GATE, HostNetwork, RUNNER, SENTINEL, Switch};
use super::people::retry;
use super::schedule::{FaultKind, FaultTarget, PlannedFault};
use super::system::{self, failed};

/// How long a follower is down before it returns behind a throttled link.
const ABSENCE: Duration = Duration::from_secs(5);
/// A wrapper under which every fsync of a program fails.
const FAILING_FSYNC: &str = "strace -f -qq -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO";

/// The network and the hosts, and what can be done to them.
pub(super) struct FaultInjector {
    pub(super) network: HostNetwork,
    pub(super) hosts: Hosts,
    pub(super) nodes: u8,
    can_fail_fsyncs: Result<(), Failure>,
    /// The wrapper that gives a program a wrong clock, or the reason why this machine has no such wrapper.
    wrong_clock: Result<String, Failure>,
}

/// A fault with its hosts.
pub(super) struct FaultInjection {
    pub(super) fault: PlannedFault,
    pub(super) victims: Vec<String>,
    leader: String,
    /// The process that makes fsyncs fail.
    tracer: Option<Child>,
}

impl FaultInjection {
    /// Says which hosts the fault hits, for the report.
    pub(super) fn description(&self) -> String {
        let victims = self.victims.join(" and ");
        match (self.fault.kind, self.fault.target) {
            (_, FaultTarget::All) => "every host".to_owned(),
            (FaultKind::Pair, _) => format!("leader {} from {victims}", self.leader),
            (_, FaultTarget::Leader) => format!("leader {victims}"),
            (_, FaultTarget::Follower) => format!("follower {victims}"),
            _ => victims,
        }
    }
}

impl FaultInjector {
    pub(super) async fn new(network: HostNetwork, hosts: Hosts, nodes: u8) -> FaultInjector {
        FaultInjector {
            network,
            hosts,
            nodes,
            can_fail_fsyncs: system::run(&format!("{FAILING_FSYNC} true")).await.map(drop),
            wrong_clock: wrong_clock(),
        }
    }

    /// Says why this machine cannot inject a kind of fault, and which Debian packages the fault needs. Returns `None`
    /// if the fault can be injected.
    pub(super) fn why_unsupported(&self, kind: FaultKind) -> Option<String> {
        let network = &self.network;
        let (failure, packages) = match kind {
            FaultKind::Cut | FaultKind::OneWay | FaultKind::Pair | FaultKind::Loss => {
                (network.can_drop_packets.as_ref().err(), "nftables")
            }
            FaultKind::Delay => (network.slow_line.as_ref().err(), "netem, or vde-wirefilter and vdeplug"),
            FaultKind::Narrow | FaultKind::SlowReturn => (network.can_throttle.as_ref().err(), "tc with tbf"),
            FaultKind::Fsync => (self.can_fail_fsyncs.as_ref().err(), "strace"),
            FaultKind::Clock => (self.wrong_clock.as_ref().err(), "libfaketime"),
            _ => return None,
        };
        Some(format!("{} needs {packages}: {}", kind.word(), failure?.text))
    }

    /// The nodes other than the leader.
    pub(super) fn followers(&self, leader: &str) -> Vec<String> {
        let nodes = hosts::names(self.nodes).into_iter().take(self.nodes.into());
        nodes.filter(|it| it != leader).collect()
    }

    /// Chooses the hosts of a fault. If several followers or verifiers could be the victim, `turn` selects one of them.
    pub(super) fn aim(&self, fault: PlannedFault, leader: &str, turn: usize) -> FaultInjection {
        let verifier = |turn| format!("v{}", turn % 4 + 1);
        let followers = self.followers(leader);
        let victims = match fault.target {
            FaultTarget::Leader => vec![leader.to_owned()],
            FaultTarget::Follower => vec![followers[turn % followers.len()].clone()],
            FaultTarget::Verifier => vec![verifier(turn)],
            FaultTarget::TwoVerifiers => vec![verifier(turn), verifier(turn + 1)],
            FaultTarget::Sentinel => vec![SENTINEL.to_owned()],
            FaultTarget::Actuator => vec![ACTUATOR.to_owned()],
            FaultTarget::Gate => vec![GATE.to_owned()],
            FaultTarget::Runner => vec![RUNNER.to_owned()],
            FaultTarget::All => hosts::names(self.nodes),
        };
        FaultInjection { fault, victims, leader: leader.to_owned(), tracer: None }
    }

    /// Begins a fault. For `Restart`, this does nothing, because the round restarts the hosts itself. For `OldDisk`,
    /// this only saves an image of the disk, which `end` restores.
    pub(super) async fn begin(&self, injection: &mut FaultInjection) -> Result<(), Failure> {
        let hosts = &self.hosts;
        let leader = injection.leader.as_str();
        for host in &injection.victims {
            match injection.fault.kind {
                FaultKind::Cut => cut(host, None).await?,
                FaultKind::Pair => cut(host, Some(leader)).await?,
                FaultKind::OneWay => network::drop_packets(Some(host), None).await?,
                FaultKind::Loss => network::lose_packets(host).await?,
                FaultKind::Delay => self.network.connect(host, Switch::Far).await?,
                FaultKind::Narrow => self.throttle(host).await?,
                FaultKind::SlowReturn => {
                    hosts.kill(host).await?;
                    world::sleep(ABSENCE).await;
                    self.throttle(host).await?;
                    hosts.start(host).await?;
                    for other in self.followers_to_kill(leader, host) {
                        hosts.kill(&other).await?;
                    }
                }
                FaultKind::Kill | FaultKind::KillAll | FaultKind::Replace => hosts.kill(host).await?,
                FaultKind::Pause => hosts::signal(host, Signal::STOP).await?,
                FaultKind::FullDisk => hosts.fill_disk(host).await?,
                FaultKind::Fsync => injection.tracer = Some(self.fail_fsyncs(host).await?),
                FaultKind::OldDisk => hosts.save_image(host).await?,
                FaultKind::Clock => self.restart(host, &self.wrong_clock.clone()?).await?,
                FaultKind::Restart => {}
            }
        }
        Ok(())
    }

    /// Ends a fault. For `OldDisk`, this restarts the victim with the old image, with which it may refuse to work. For
    /// `Restart` and `Replace`, this does nothing.
    pub(super) async fn end(&self, injection: &mut FaultInjection) -> Result<(), Failure> {
        let hosts = &self.hosts;
        if let Some(mut tracer) = injection.tracer.take() {
            tracer.kill().await;
        }
        for host in &injection.victims {
            match injection.fault.kind {
                FaultKind::Cut | FaultKind::Pair | FaultKind::OneWay | FaultKind::Loss => {
                    network::pass_packets().await?
                }
                FaultKind::Delay => self.network.connect(host, Switch::Near).await?,
                FaultKind::Narrow => self.unthrottle(host).await?,
                FaultKind::SlowReturn => {
                    self.unthrottle(host).await?;
                    for other in self.followers_to_kill(&injection.leader, host) {
                        hosts.start(&other).await?;
                    }
                }
                FaultKind::Kill | FaultKind::KillAll => hosts.start(host).await?,
                FaultKind::Pause => hosts::signal(host, Signal::CONT).await?,
                FaultKind::FullDisk => hosts.restore_disk_size(host).await?,
                FaultKind::Fsync => hosts::write_ssh_script(host, Some(""))?,
                FaultKind::OldDisk => {
                    hosts.kill(host).await?;
                    hosts.restore_image(host).await?;
                    hosts.start(host).await?;
                }
                FaultKind::Clock => self.restart(host, "").await?,
                FaultKind::Restart | FaultKind::Replace => {}
            }
        }
        Ok(())
    }

    /// Admits and starts the spare node to replace a dead one. The round's RED can block the admission, so this calls
    /// `reset_stop` after each failed attempt. If the RED comes between the admission's COMMIT and its activation,
    /// `admit` does not fail at once, but keeps waiting. That is why its `--wait` is short.
    pub(super) async fn replace(
        &self,
        dead: &str,
        reset_stop: impl AsyncFn() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let spare = hosts::spare(self.nodes);
        let line = format!(
            "--dir {FOLDER} admit {spare} --new node --replaces {dead} --wait 20 --address {}",
            network::address(&spare)
        );
        let tool = system::sibling("redlatch")?;
        retry(async || {
            let admitted = system::succeed(Command::new(&tool).args(line.split(' '))).await;
            if admitted.is_err() {
                reset_stop().await?;
            }
            admitted.map(drop)
        })
        .await?;
        self.hosts.add(&spare).await?;
        self.hosts.start(&spare).await
    }

    /// Stops a service as an operator would, and starts it again under `wrapper`, which may be empty.
    pub(super) async fn restart(&self, host: &str, wrapper: &str) -> Result<(), Failure> {
        self.hosts.stop(host).await?;
        self.hosts.start_with(host, wrapper, "").await
    }

    /// The followers to kill so that no majority is possible without the follower `needed`.
    fn followers_to_kill(&self, leader: &str, needed: &str) -> Vec<String> {
        let others = self.followers(leader).into_iter().filter(|it| it != needed);
        others.take((self.nodes / 2).into()).collect()
    }

    async fn throttle(&self, host: &str) -> Result<(), Failure> {
        network::throttle(host).await?;
        self.network.connect(host, Switch::Far).await
    }

    async fn unthrottle(&self, host: &str) -> Result<(), Failure> {
        network::unthrottle(host).await?;
        self.network.connect(host, Switch::Near).await
    }

    /// Attaches strace to the host's service, so that its fsyncs fail. Returns the strace process. The service must
    /// exit after its first failed fsync, and the restarted service is not traced, so that exit ends the fault.
    async fn fail_fsyncs(&self, host: &str) -> Result<Child, Failure> {
        hosts::write_ssh_script(host, Some(FAILING_FSYNC))?;
        let pid = self.hosts.pid(host).await?.unwrap_or_default();
        let command = system::command(&format!("{FAILING_FSYNC} -p {pid}"));
        Child::start("strace", command, Path::new(FOLDER))
    }
}

/// Drops all packets between `host` and `other`, in both directions. With `None`, cuts `host` off from all hosts.
async fn cut(host: &str, other: Option<&str>) -> Result<(), Failure> {
    network::drop_packets(Some(host), other).await?;
    network::drop_packets(other, Some(host)).await
}

/// Returns the wrapper that sets a program's wall clock 90 seconds ahead. Fails if libfaketime is not installed.
fn wrong_clock() -> Result<String, Failure> {
    let debian_folder = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [&debian_folder, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    let mut libraries = folders.iter().map(|folder| format!("{folder}/faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|it| Path::new(it).is_file());
    let library = library.ok_or_else(|| failed("it is not installed"))?;
    Ok(format!("env LD_PRELOAD={library} FAKETIME=+90 FAKETIME_DONT_FAKE_MONOTONIC=1"))
}
