//! Begins and ends faults.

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
const FAILING_FSYNC: &str = "strace -f -qq -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO";

/// The network and the hosts, and what can be done to them.
pub(super) struct Injector {
    pub(super) network: Network,
    pub(super) hosts: Hosts,
    pub(super) nodes: u8,
    can_fail_fsyncs: Result<(), Failure>,
    /// The words before a command whose clock is wrong.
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
    /// What happens, for people.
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

    /// Why this machine cannot inject a kind of fault, with the Debian packages that it needs.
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

    /// Chooses the hosts of a fault. `turn` says which of several it hits.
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

    /// Begins a fault. A rolling restart has no beginning, and an old disk returns at the end.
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

    /// Admits and starts the spare node in the place of a dead one. A RED that comes first blocks the admission
    /// until `reopen` has reset it. After a RED between COMMIT and activation `admit` only waits, so its wait is short.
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

    /// Stops a service as an operator would, and starts it with these words before its command.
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

    /// The fault ends with the process, which must exit after its first failed fsync.
    async fn fail_fsyncs(&self, host: &str) -> Result<Child, Failure> {
        hosts::set_login(host, Some(FAILING_FSYNC))?;
        let pid = self.hosts.pid(host).await?.unwrap_or_default();
        let command = system::command(&format!("{FAILING_FSYNC} -p {pid}"));
        Child::start("strace", command, Path::new(FOLDER))
    }
}

/// Cuts a host from another one, or from all.
async fn cut(host: &str, other: Option<&str>) -> Result<(), Failure> {
    network::drop_packets(Some(host), other).await?;
    network::drop_packets(other, Some(host)).await
}

fn wrong_clock() -> Result<String, Failure> {
    let of_debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [&of_debian, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    let mut libraries = folders.iter().map(|it| format!("{it}/faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|it| Path::new(it).is_file());
    let library = library.ok_or_else(|| failed("it is not installed"))?;
    Ok(format!("env LD_PRELOAD={library} FAKETIME=+90 FAKETIME_DONT_FAKE_MONOTONIC=1"))
}
