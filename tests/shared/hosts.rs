//! Machines of a founded organism, as Linux namespaces on this machine.
//!
//! ```text
//!   people's machines, browser ── bridge ──┬── n1: own network, own /etc, /var/lib and /media
//!        (one network)                     ├── v1: the same
//!                                          └── …            vault: no network at all
//! ```
//!
//! A process of the test holds each namespace. If the test ends in any way, these processes end, and the kernel removes
//! the namespaces. A user other than root gets a user namespace first, so both need no further rights.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::SystemTime;

use redlatch_base::Ignore;

use crate::browser::Browser;
use crate::process::{Answer, Process, command, preload};
use crate::{StateFolder, binary};

/// The tools that make namespaces, each with its Debian package.
const TOOLS: [(&str, &str); 4] =
    [("ip", "iproute2"), ("unshare", "util-linux"), ("nsenter", "util-linux"), ("mount", "mount")];

/// The people's machines have this address in the common network. Git is there, too.
pub const PEOPLE: &str = "10.77.0.1";

/// What ssh does, without a server: runs its last argument on the machine of this process.
const SSH: &str = "/srv/ssh";
const SSH_SCRIPT: &str = r#"#!/bin/sh
for line; do :; done
exec env -i PATH="$PATH" HOME=/ nsenter --target PROCESS --net --mount -- sh -c "$line"
"#;

/// Makes the network of the people's machines. Every machine sees the same /srv, like a shared disk.
const MAKE_NETWORK: &str = r#"
set -e
mount --bind "$1" /srv
ip link set lo up
ip link add hosts type bridge
ip address add "$2/24" dev hosts
ip link set hosts up
echo ready
exec cat
"#;

/// Gives a machine its own files. Its network follows.
const MAKE_MACHINE: &str = r#"
set -e
for folder in etc var/lib media; do mount --bind "$1/$folder" "/$folder"; done
echo ready
exec cat
"#;

/// A namespace, held by a process that reads a pipe of this test until its end.
struct Namespace(Child);

impl Namespace {
    /// Runs a script that prints `ready` and then waits for the end of its input.
    fn make(mut command: Command, script: &str, arguments: &[&str]) -> Namespace {
        command.args(["sh", "-c", script, "sh"]).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Namespace(command.spawn().expect("a namespace can be started"));
        let output = holder.0.stdout.take().expect("piped");
        let mut line = String::new();
        let read = BufReader::new(output).read_line(&mut line);
        read.expect("a readable pipe");
        assert_eq!(line, "ready\n", "the namespace was not made: see the messages above");
        holder
    }

    /// A command that runs its arguments in this namespace.
    fn enter(&self) -> Command {
        let mut enter = command(Path::new("nsenter"));
        enter.args(["--target", &self.0.id().to_string(), "--net", "--mount"]);
        if !is_root() {
            enter.args(["--user", "--preserve-credentials"]);
        }
        enter.arg("--");
        enter
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.0.kill().ignore("fails only if the process has ended");
        self.0.wait().ignore("fails only if the process has ended");
    }
}

/// How a machine is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// To the common network, with an address of its own.
    Host,
    /// Like all machines of people, with one address for all of them.
    People,
    /// To nothing.
    None,
}

/// A network with machines.
pub struct Network {
    people: Namespace,
    hosts: Vec<String>,
    /// Variables of every command.
    variables: Vec<(&'static str, String)>,
    /// Must be dropped last.
    folder: StateFolder,
}

/// One machine, on which a user types commands.
pub struct Machine {
    name: String,
    namespace: Namespace,
    tree: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl Network {
    /// Makes a network for these hosts. Each gets the name `NAME.example.com`.
    ///
    /// # Panics
    /// If a tool is missing. The message names its package.
    pub fn of(hosts: &[&str]) -> Network {
        for (tool, package) in TOOLS {
            let find = Answer::of(command(Path::new("sh")).args(["-c", "command -v \"$1\"", "sh", tool]));
            assert_eq!(
                find.code,
                Some(0),
                "{tool} is missing: install the package {package} (deploy/prerequisites.sh --tests)"
            );
        }
        let folder = StateFolder::new("hosts");
        let shared = folder.process("srv").display().to_string();
        let mut unshare = command(Path::new("unshare"));
        if !is_root() {
            unshare.args(["--user", "--map-root-user"]);
        }
        unshare.args(["--net", "--mount", "--"]);
        Network {
            people: Namespace::make(unshare, MAKE_NETWORK, &[&shared, PEOPLE]),
            hosts: hosts.iter().map(|it| (*it).to_owned()).collect(),
            variables: Vec::new(),
            folder,
        }
    }

    /// Sets the clocks of all later machines to this time, in seconds since 1970. They run on from there.
    pub fn set_clocks(&mut self, time: i64) {
        let library = preload("wrong_clock", self.folder.path()).display().to_string();
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs().cast_signed();
        self.variables = vec![("LD_PRELOAD", library), ("CLOCK_SHIFT", (time - now).to_string())];
    }

    /// Starts a machine with empty folders.
    pub fn machine(&self, name: &str, link: Link) -> Machine {
        let tree = self.folder.process(name);
        for folder in ["etc/redlatch", "var/lib/redlatch", "media/a", "media/b", "home"] {
            std::fs::create_dir_all(tree.join(folder)).expect("the folder of this test is writable");
        }
        let files = [
            ("hosts", self.host_names()),
            ("passwd", "root:x:0:0:root:/root:/bin/sh\n".to_owned()),
            ("group", "root:x:0:\n".to_owned()),
        ];
        for (file, text) in files {
            std::fs::write(tree.join("etc").join(file), text).expect("writable");
        }
        let mut unshare = self.people.enter();
        unshare.args(["unshare", "--mount"]);
        if link != Link::People {
            unshare.arg("--net");
        }
        unshare.arg("--");
        let namespace = Namespace::make(unshare, MAKE_MACHINE, &[&tree.display().to_string()]);
        let machine = Machine { name: name.to_owned(), namespace, tree, variables: self.variables.clone() };
        if link == Link::Host {
            self.connect(&machine);
        }
        machine
    }

    /// Connects a host to the others.
    fn connect(&self, machine: &Machine) {
        let (name, id) = (&machine.name, machine.namespace.0.id());
        let plug = format!(
            "ip link add name {name} type veth peer name eth0 netns {id} && ip link set dev {name} master hosts up"
        );
        let address = self.address(name);
        let configure = format!("ip link set lo up && ip address add {address}/24 dev eth0 && ip link set eth0 up");
        for (namespace, line) in [(&self.people, &plug), (&machine.namespace, &configure)] {
            let answer = Answer::of(namespace.enter().args(["sh", "-c", line]));
            answer.assert_exit(0, &[]);
        }
    }

    /// The IP address of a host.
    pub fn address(&self, host: &str) -> String {
        let index = self.hosts.iter().position(|it| it == host);
        format!("10.77.0.{}", 11 + index.expect("a host of this network"))
    }

    /// The content of /etc/hosts.
    fn host_names(&self) -> String {
        let hosts = self.hosts.iter();
        let lines = hosts.map(|it| format!("{} {it}.example.com\n", self.address(it)));
        let own = format!("127.0.0.1 localhost\n::1 localhost\n{PEOPLE} git.example.com\n");
        own + &lines.collect::<String>()
    }

    /// Lets git on all machines reach this one with ssh.
    pub fn serve_git(&self, machine: &Machine) {
        let process = machine.namespace.0.id().to_string();
        let file = self.folder.path().join("srv/ssh");
        std::fs::write(&file, SSH_SCRIPT.replace("PROCESS", &process)).expect("writable");
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o755)).expect("writable");
    }

    /// Starts a browser on the people's machines.
    pub fn browser(&self) -> Browser {
        Browser::start_by(self.people.enter())
    }

    /// The folder with the file trees of all machines.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
}

impl Machine {
    /// A line that a user types in their home folder. The product's programs are in the `PATH`.
    fn line(&self, line: &str) -> Command {
        let programs = binary("redlatch").with_file_name("");
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = self.namespace.enter();
        shell.env("PATH", format!("{}:{path}", programs.display()));
        shell.env("HOME", self.home());
        // A user exports this once, after `redlatch install`.
        let client = self.home().join("redlatch/client.toml");
        if client.exists() {
            shell.env("REDLATCH_CONFIG", client);
        }
        shell.envs(self.variables.clone());
        shell.env("GIT_CONFIG_NOSYSTEM", "1");
        shell.env("GIT_SSH_COMMAND", SSH);
        shell.args(["sh", "-c", &format!("cd && {line}")]);
        shell
    }

    /// Runs a line and waits for its end.
    pub fn run(&self, line: &str) -> Answer {
        Answer::of(&mut self.line(line))
    }

    /// Runs a line that must succeed. Returns its standard output without the last line end.
    #[track_caller]
    pub fn done(&self, line: &str) -> String {
        let answer = self.run(line);
        assert_eq!(answer.code, Some(0), "{}$ {line}\n{answer:#?}", self.name);
        answer.out.trim_end().to_owned()
    }

    /// Starts a program that keeps running, with its output in the file `log` of the home folder.
    /// Signals reach the program itself.
    pub fn start(&self, program: &str, log: &str) -> Process {
        let log = self.home().join(log);
        Process::start(&mut self.line(&format!("exec {program}")), &log)
    }

    /// The user's home folder.
    pub fn home(&self) -> PathBuf {
        self.tree.join("home")
    }

    /// The folder `/etc/redlatch` of this machine.
    pub fn settings(&self) -> PathBuf {
        self.tree.join("etc/redlatch")
    }

    /// Copies a public file to this machine, as a message would.
    #[track_caller]
    pub fn receive(&self, file: &Path, name: &str) {
        let target = self.home().join(name);
        let folder = target.parent().expect("a file in the home folder");
        std::fs::create_dir_all(folder).expect("writable");
        std::fs::copy(file, &target).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_reach_each_other_and_have_their_own_files() {
        let network = Network::of(&["a", "b"]);
        let [a, b] = ["a", "b"].map(|name| network.machine(name, Link::Host));
        let vault = network.machine("vault", Link::None);
        assert!(a.done("ip -brief address").contains("10.77.0.11/24"));
        a.done("touch /etc/redlatch/own && getent hosts b.example.com");
        assert!(a.settings().join("own").exists());
        b.done("test ! -e /etc/redlatch/own && touch /srv/common");
        a.done("test -e /srv/common");
        assert_eq!(vault.done("ip -brief address | grep -vc ^lo || true"), "0");
    }

    #[test]
    fn a_namespace_ends_with_its_value() {
        let network = Network::of(&["a"]);
        let holder = PathBuf::from(format!("/proc/{}", network.people.0.id()));
        assert!(holder.exists());
        drop(network);
        assert!(!holder.exists());
    }
}
