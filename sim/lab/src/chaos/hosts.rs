//! The simulated hosts of a chaos run. Each host is a network namespace with one service and one disk in memory. A
//! service that ends by itself is started again, as its systemd unit would do.
//!
//! Git's traffic does not cross the simulated network. A script replaces ssh, and runs the server's side of each push
//! in the namespace of the gate's host.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::dev::{Child, ProcessCommand};
use redlatch_admin::found::init::{self, InitOptions};
use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::git::Git;
use redlatch_client::propose::Check;
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::Mutex;

use super::network::{self, ACTUATOR, EFFECTOR, GATE, REVIEWER, RUNNER, SENTINEL};
use super::system::{self, failed, run};

/// The organism's folder. It is in the memory of the sandbox.
pub(super) const FOLDER: &str = "/run/organism";
pub(super) const REPOSITORY: &str = "/run/organism/repositories/demo.git";
const SSH_SCRIPT: &str = "/run/organism/login";

/// The pause before an ended service is started again. It equals `RestartSec` in the systemd units.
const RESTART_PAUSE: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const DISK_SIZE: &str = "4g";
/// This text is appended to the reviewer's configuration. It makes the reviewer approve everything.
const APPROVING_PROGRAM: &str = r#"
[reviewer]
command = """echo '{"verdict": "APPROVE", "summary": "a drill"}'"""
"#;

/// All hosts with a service.
pub(super) struct Hosts(Mutex<BTreeMap<String, SimulatedHost>>);

struct SimulatedHost {
    program: ProcessCommand,
    disk: PathBuf,
    /// `None` while a fault keeps the service down.
    service: Option<Child>,
    /// When `supervise` first noticed that the service has ended by itself.
    ended: Option<Monotonic>,
    /// The command under which the service runs, for example to get a wrong clock. Usually empty.
    wrapper: String,
}

/// The names of all hosts with a service.
pub(super) fn names(nodes: u8) -> Vec<String> {
    let nodes = (1..=nodes).map(|it| format!("n{it}"));
    let verifiers = (1..=4).map(|it| format!("v{it}"));
    let others = [ACTUATOR, SENTINEL, GATE, RUNNER, REVIEWER, EFFECTOR].map(str::to_owned);
    nodes.chain(verifiers).chain(others).collect()
}

/// The names of the hosts whose services need no admission.
pub(super) fn founding_names(nodes: u8) -> impl Iterator<Item = String> {
    names(nodes).into_iter().filter(|it| it != EFFECTOR)
}

/// The name of the spare node, which replaces a dead node.
pub(super) fn spare(nodes: u8) -> String {
    format!("n{}", nodes + 1)
}

impl Hosts {
    /// Creates an organism with these further agents, and a gated repository in which one branch needs a check. Starts
    /// nothing.
    pub(super) async fn create(nodes: u8, agents: &'static [&str], checked_branch: String) -> Result<Hosts, Failure> {
        let check = Check {
            repository: "demo".to_owned(),
            name: "test".to_owned(),
            command: "ls -a".to_owned(),
            refs: vec![checked_branch],
            time_limit: 60,
            runners: vec![RUNNER.to_owned()],
            ..Check::default()
        };
        let shape = InitOptions::on_hosts(nodes, agents, network::address).with_reviewer(REVIEWER);
        init::make(Path::new(FOLDER), &shape.with_checks(vec![check.record().map_err(failed)?]))?;
        let config = Path::new(FOLDER).join(format!("clients/{REVIEWER}/runner.toml"));
        let settings = [&file::read_file(&config)?[..], APPROVING_PROGRAM.as_bytes()].concat();
        file::replace_file(&config, &settings, Access::Private)?;
        let hosts = Hosts(Mutex::default());
        for name in founding_names(nodes) {
            hosts.add(&name).await?;
        }
        file::create_private_folder(Path::new(REPOSITORY))?;
        let git = Git::in_folder(Path::new(REPOSITORY));
        git.run(&["init", "-q", "--bare", "--template=", "-b", "main", "."])?;
        // The observer reads each branch directly from its ref file, so git must not pack the refs.
        git.run(&["config", "receive.autoGc", "false"])?;
        let mut install = tokio::process::Command::new(system::sibling("redlatch")?);
        install.args(["--dir", FOLDER, "gate", "install", "--repo", REPOSITORY]);
        system::succeed(&mut install).await?;
        Ok(hosts)
    }

    /// Adds a host with an empty disk.
    pub(super) async fn add(&self, name: &str) -> Result<(), Failure> {
        let host = SimulatedHost::of(name)?;
        file::create_private_folder(&host.disk)?;
        let disk = host.disk.display();
        run(&format!("mount -t tmpfs -o size={DISK_SIZE},mode=700 disk {disk}")).await?;
        self.0.lock().await.insert(name.to_owned(), host);
        Ok(())
    }

    /// Restarts each service that has ended by itself. Runs until it is dropped, or until a start fails.
    pub(super) async fn supervise(&self) -> Failure {
        loop {
            world::sleep(POLL_INTERVAL).await;
            for (name, host) in self.0.lock().await.iter_mut() {
                if host.has_ended(name)
                    && host.ended.get_or_insert_with(Monotonic::now).elapsed() >= RESTART_PAUSE
                    && let Err(failure) = host.start(name, "")
                {
                    return failure;
                }
            }
        }
    }

    /// Starts a service that is down.
    pub(super) async fn start(&self, name: &str) -> Result<(), Failure> {
        self.start_with(name, "", "").await
    }

    /// Like [`Hosts::start`]. `wrapper` goes before the service's command, and `extra_arguments` after it.
    pub(super) async fn start_with(&self, name: &str, wrapper: &str, extra_arguments: &str) -> Result<(), Failure> {
        self.with(name, |host| {
            wrapper.clone_into(&mut host.wrapper);
            host.start(name, extra_arguments)
        })
        .await??;
        write_ssh_script(name, Some(wrapper))
    }

    /// Kills every process of a host. The service stays down.
    pub(super) async fn kill(&self, name: &str) -> Result<(), Failure> {
        write_ssh_script(name, None)?;
        let service = self.with(name, |host| host.service.take()).await?;
        signal(name, Signal::KILL).await?;
        if let Some(mut service) = service {
            service.kill().await;
        }
        Ok(())
    }

    /// Asks a service to stop, and waits until it has. The service stays down.
    pub(super) async fn stop(&self, name: &str) -> Result<(), Failure> {
        if let Some(mut service) = self.with(name, |host| host.service.take()).await? {
            service.signal(Signal::TERM);
            service.wait_or_kill().await;
        }
        Ok(())
    }

    /// The process id of a host's service. `None` while the service is kept down.
    pub(super) async fn pid(&self, name: &str) -> Result<Option<u32>, Failure> {
        self.with(name, |host| host.service.as_ref().map(Child::pid)).await
    }

    /// Shrinks the host's disk to the size of its content, so that no space is free.
    pub(super) async fn fill_disk(&self, name: &str) -> Result<(), Failure> {
        let disk = self.disk(name).await?;
        // A disk cannot become smaller than its content, so pause the host between measuring and resizing.
        signal(name, Signal::STOP).await?;
        let space = rustix::fs::statvfs(disk.as_str());
        let space = space.map_err(|error| failed(format!("cannot measure {disk}: {error}")))?;
        let used = (space.f_blocks - space.f_bfree).max(1) * space.f_frsize;
        resize(&disk, &used.to_string()).await?;
        signal(name, Signal::CONT).await
    }

    pub(super) async fn restore_disk_size(&self, name: &str) -> Result<(), Failure> {
        resize(&self.disk(name).await?, DISK_SIZE).await
    }

    /// Copies a disk, as a snapshot of a virtual machine would.
    pub(super) async fn save_image(&self, name: &str) -> Result<(), Failure> {
        let disk = self.disk(name).await?;
        signal(name, Signal::STOP).await?;
        run(&format!("cp -a {disk} {FOLDER}/image")).await?;
        signal(name, Signal::CONT).await
    }

    /// Puts the saved image on the disk of a host that is down.
    pub(super) async fn restore_image(&self, name: &str) -> Result<(), Failure> {
        let disk = self.disk(name).await?;
        run(&format!("find {disk} -mindepth 1 -delete")).await?;
        run(&format!("cp -a {FOLDER}/image/. {disk}")).await?;
        run(&format!("rm -r {FOLDER}/image")).await.map(drop)
    }

    async fn disk(&self, name: &str) -> Result<String, Failure> {
        self.with(name, |host| host.disk.display().to_string()).await
    }

    async fn with<T>(&self, name: &str, work: impl FnOnce(&mut SimulatedHost) -> T) -> Result<T, Failure> {
        let mut hosts = self.0.lock().await;
        let host = hosts.get_mut(name).map(work);
        host.ok_or_else(|| failed(format!("no host is named {name}")))
    }
}

impl SimulatedHost {
    fn of(name: &str) -> Result<SimulatedHost, Failure> {
        let program = ProcessCommand::find(Path::new(FOLDER), name)?;
        let is_client = [GATE, EFFECTOR, RUNNER, REVIEWER].contains(&name);
        let disk = program.file.with_file_name(if is_client { "state" } else { "data" });
        Ok(SimulatedHost { program, disk, service: None, ended: None, wrapper: String::new() })
    }

    fn has_ended(&mut self, name: &str) -> bool {
        let service = self.service.as_mut();
        service.is_some_and(|it| it.failure(name).is_some())
    }

    fn start(&mut self, name: &str, extra_arguments: &str) -> Result<(), Failure> {
        let mut command = system::command(&format!("{} {}", network::on(name), self.wrapper));
        self.program.append_to(&mut command)?;
        if [RUNNER, REVIEWER].contains(&name) {
            command.arg("--set").arg(format!("repositories.demo=ssh://gate{REPOSITORY}"));
        }
        command.args(extra_arguments.split_whitespace());
        command.envs(ssh_variables());
        self.service = Some(Child::start(name, command, Path::new(FOLDER))?);
        self.ended = None;
        Ok(())
    }
}

/// Makes each push to the gate's host run under `wrapper`. With `None`, the script refuses every connection, like a
/// host that is down. Does nothing for other hosts, because only the gate's host takes pushes.
pub(super) fn write_ssh_script(name: &str, wrapper: Option<&str>) -> Result<(), Failure> {
    let script = match wrapper {
        _ if name != GATE => return Ok(()),
        Some(wrapper) => format!("exec {} {wrapper} sh -c \"$2\"\n", network::on(GATE)),
        None => "echo 'ssh: connect to host gate port 22: Connection refused' >&2; exit 255\n".to_owned(),
    };
    Ok(file::replace_file(Path::new(SSH_SCRIPT), script.as_bytes(), Access::Public)?)
}

async fn resize(disk: &str, size: &str) -> Result<(), Failure> {
    run(&format!("mount -o remount,size={size} disk {disk}")).await.map(drop)
}

/// Sends a signal to every process of a host.
pub(super) async fn signal(name: &str, signal: Signal) -> Result<(), Failure> {
    let pids = run(&format!("ip netns pids {name}")).await?;
    for pid in pids.lines().filter_map(|it| Pid::from_raw(it.parse().ok()?)) {
        kill_process(pid, signal).ignore("fails only if the process has just ended");
    }
    Ok(())
}

/// The variables with which git uses [`SSH_SCRIPT`].
pub(super) fn ssh_variables() -> [(&'static str, String); 2] {
    [("GIT_SSH_VARIANT", "simple".to_owned()), ("GIT_SSH_COMMAND", format!("sh {SSH_SCRIPT}"))]
}
