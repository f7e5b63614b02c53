//! Injects the faults of a chaos run, and undoes them. The module `schedule` defines the kinds of faults.
//!
//! For each fault, a round calls `aim` to choose the *victims* (the hosts that the fault hits), then `begin`, and later
//! `end`. A *narrow* link has little bandwidth, and a *far* host is behind a link with a long delay. A *wrapper* is a
//! command that runs a service, for example with a wrong clock. `hosts.start(host, "", "")` starts a service normally,
//! without a wrapper or extra arguments.

use std::path::Path;
use std::time::Duration;

use redlatch_admin::dev::Child;
use redlatch_base::world;
use redlatch_client::Failure;
use rustix::process::Signal;
use tokio::process::Command;

use super::hosts::{self, FOLDER, Hosts};
use super::network::{self, ACTUATOR, GATE, Network, RUNNER, SENTINEL};
use super::people::retry;
use super::schedule::{Fault, Kind, Target};
use super::system::{self, failed};

/// How long a follower is down before it returns behind a narrow link.
const ABSENCE: Duration = Duration::from_secs(5);
/// A wrapper under which every fsync of a program fails.
const FAILING_FSYNC: &str = "strace -f -qq -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO";

/// The network and the hosts, and what can be done to them.
pub(super) struct Injector {
    pub(super) network: Network,
    pub(super) hosts: Hosts,
    pub(super) nodes: u8,
    can_fail_fsyncs: Result<(), Failure>,
    /// The wrapper that gives a program a wrong clock, or the reason why this machine has no such wrapper.
    wrong_clock: Result<String, Failure>,
}

/// A fault with its hosts.
pub(super) struct Injection {
    pub(super) fault: Fault,
    pub(super) victims: Vec<String>,
    leader: String,
    /// The process that makes fsyncs fail.
    tracer: Option<Child>,
}

impl Injection {
    /// Says which hosts the fault hits, for the report.
    pub(super) fn description(&self) -> String {
        let victims = self.victims.join(" and ");
        match (self.fault.kind, self.fault.target) {
            (_, Target::All) => "every host".to_owned(),
            (Kind::Pair, _) => format!("leader {} from {victims}", self.leader),
            (_, Target::Leader) => format!("leader {victims}"),
            (_, Target::Follower) => format!("follower {victims}"),
            _ => victims,
        }
    }
}

impl Injector {
    pub(super) async fn new(network: Network, hosts: Hosts, nodes: u8) -> Injector {
        Injector {
            network,
            hosts,
            nodes,
            can_fail_fsyncs: system::run(&format!("{FAILING_FSYNC} true")).await.map(drop),
            wrong_clock: wrong_clock(),
        }
    }

    /// Says why this machine cannot inject a kind of fault, and which Debian packages the fault needs. Returns `None`
    /// if the fault can be injected.
    pub(super) fn obstacle(&self, kind: Kind) -> Option<String> {
        let network = &self.network;
        let (failure, packages) = match kind {
            Kind::Cut | Kind::OneWay | Kind::Pair | Kind::Loss => (network.filters.as_ref().err(), "nftables"),
            Kind::Delay => (network.slow_line.as_ref().err(), "netem, or vde-wirefilter and vdeplug"),
            Kind::Narrow | Kind::SlowReturn => (network.narrows.as_ref().err(), "tc with tbf"),
            Kind::Fsync => (self.can_fail_fsyncs.as_ref().err(), "strace"),
            Kind::Clock => (self.wrong_clock.as_ref().err(), "libfaketime"),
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
    pub(super) fn aim(&self, fault: Fault, leader: &str, turn: usize) -> Injection {
        let verifier = |turn| format!("v{}", turn % 4 + 1);
        let followers = self.followers(leader);
        let victims = match fault.target {
            Target::Leader => vec![leader.to_owned()],
            Target::Follower => vec![followers[turn % followers.len()].clone()],
            Target::Verifier => vec![verifier(turn)],
            Target::TwoVerifiers => vec![verifier(turn), verifier(turn + 1)],
            Target::Sentinel => vec![SENTINEL.to_owned()],
            Target::Actuator => vec![ACTUATOR.to_owned()],
            Target::Gate => vec![GATE.to_owned()],
            Target::Runner => vec![RUNNER.to_owned()],
            Target::All => hosts::names(self.nodes),
        };
        Injection { fault, victims, leader: leader.to_owned(), tracer: None }
    }

    /// Begins a fault. For `Restart`, this does nothing, because the round restarts the hosts itself. For `OldDisk`,
    /// this only saves an image of the disk, which `end` restores.
    pub(super) async fn begin(&self, injection: &mut Injection) -> Result<(), Failure> {
        let hosts = &self.hosts;
        let leader = injection.leader.as_str();
        for host in &injection.victims {
            match injection.fault.kind {
                Kind::Cut => cut(host, None).await?,
                Kind::Pair => cut(host, Some(leader)).await?,
                Kind::OneWay => network::drop_packets(Some(host), None).await?,
                Kind::Loss => network::lose_packets(host).await?,
                Kind::Delay => self.network.set_far(host, true).await?,
                Kind::Narrow => self.narrow(host).await?,
                Kind::SlowReturn => {
                    hosts.kill(host).await?;
                    world::sleep(ABSENCE).await;
                    self.narrow(host).await?;
                    hosts.start(host, "", "").await?;
                    for other in self.followers_to_kill(leader, host) {
                        hosts.kill(&other).await?;
                    }
                }
                Kind::Kill | Kind::KillAll | Kind::Replace => hosts.kill(host).await?,
                Kind::Pause => hosts::signal(host, Signal::STOP).await?,
                Kind::FullDisk => hosts.set_full(host, true).await?,
                Kind::Fsync => injection.tracer = Some(self.fail_fsyncs(host).await?),
                Kind::OldDisk => hosts.save_image(host).await?,
                Kind::Clock => self.restart(host, &self.wrong_clock.clone()?).await?,
                Kind::Restart => {}
            }
        }
        Ok(())
    }

    /// Ends a fault. For `OldDisk`, this restarts the victim with the old image, with which it may refuse to work. For
    /// `Restart` and `Replace`, this does nothing.
    pub(super) async fn end(&self, injection: &mut Injection) -> Result<(), Failure> {
        let hosts = &self.hosts;
        if let Some(mut tracer) = injection.tracer.take() {
            tracer.kill().await;
        }
        for host in &injection.victims {
            match injection.fault.kind {
                Kind::Cut | Kind::Pair | Kind::OneWay | Kind::Loss => network::pass_packets().await?,
                Kind::Delay => self.network.set_far(host, false).await?,
                Kind::Narrow => self.widen(host).await?,
                Kind::SlowReturn => {
                    self.widen(host).await?;
                    for other in self.followers_to_kill(&injection.leader, host) {
                        hosts.start(&other, "", "").await?;
                    }
                }
                Kind::Kill | Kind::KillAll => hosts.start(host, "", "").await?,
                Kind::Pause => hosts::signal(host, Signal::CONT).await?,
                Kind::FullDisk => hosts.set_full(host, false).await?,
                Kind::Fsync => hosts::set_login(host, Some(""))?,
                Kind::OldDisk => {
                    hosts.kill(host).await?;
                    hosts.restore_image(host).await?;
                    hosts.start(host, "", "").await?;
                }
                Kind::Clock => self.restart(host, "").await?,
                Kind::Restart | Kind::Replace => {}
            }
        }
        Ok(())
    }

    /// Admits and starts the spare node in the place of a dead one. The round's RED can block the admission,
    /// so after each failed attempt this calls `reopen`, which resets the stop. If the RED comes between the
    /// admission's COMMIT and its activation, `admit` does not fail at once, but keeps waiting. That is why its
    /// `--wait` is short.
    pub(super) async fn replace(
        &self,
        dead: &str,
        reopen: impl AsyncFn() -> Result<(), Failure>,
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
                reopen().await?;
            }
            admitted.map(drop)
        })
        .await?;
        self.hosts.add(&spare).await?;
        self.hosts.start(&spare, "", "").await
    }

    /// Stops a service as an operator would, and starts it again under `wrapper`, which may be empty.
    pub(super) async fn restart(&self, host: &str, wrapper: &str) -> Result<(), Failure> {
        self.hosts.stop(host).await?;
        self.hosts.start(host, wrapper, "").await
    }

    /// The followers to kill so that no majority is possible without the follower `needed`.
    fn followers_to_kill(&self, leader: &str, needed: &str) -> Vec<String> {
        let others = self.followers(leader).into_iter().filter(|it| it != needed);
        others.take((self.nodes / 2).into()).collect()
    }

    async fn narrow(&self, host: &str) -> Result<(), Failure> {
        network::narrow(host).await?;
        self.network.set_far(host, true).await
    }

    async fn widen(&self, host: &str) -> Result<(), Failure> {
        network::widen(host).await?;
        self.network.set_far(host, false).await
    }

    /// Attaches strace to the host's service, so that its fsyncs fail. Returns the strace process. The service must
    /// exit after its first failed fsync, and the restarted service is not traced, so that exit ends the fault.
    async fn fail_fsyncs(&self, host: &str) -> Result<Child, Failure> {
        hosts::set_login(host, Some(FAILING_FSYNC))?;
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
    let mut libraries = folders.iter().map(|it| format!("{it}/faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|it| Path::new(it).is_file());
    let library = library.ok_or_else(|| failed("it is not installed"))?;
    Ok(format!("env LD_PRELOAD={library} FAKETIME=+90 FAKETIME_DONT_FAKE_MONOTONIC=1"))
}
