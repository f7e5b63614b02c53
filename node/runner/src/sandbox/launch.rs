//! Builds the command line of a sandbox.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_client::attest::self_checking;
use redlatch_client::client::random;
use redlatch_link::file::{self, Access};
use redlatch_types::{Canonical, Digest};
use rustix::process::{Resource, geteuid, getrlimit};
use tempfile::TempDir;

use super::Program;
use crate::config::SandboxConfig;

/// What programs need of the system, where it exists. The rest of `/etc` stays hidden, because keys are there.
const SYSTEM: [&str; 23] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/etc/alternatives",
    "/etc/ld.so.cache",
    "/etc/ld.so.conf",
    "/etc/ld.so.conf.d",
    "/etc/localtime",
    "/etc/os-release",
    "/etc/nsswitch.conf",
    "/etc/hosts",
    "/etc/protocols",
    "/etc/services",
    "/etc/mime.types",
    "/etc/ssl/certs",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/ssl/openssl.cnf",
    "/etc/fonts",
];
/// Where a command finds its checkout, its own folder, the caches to read and to fill, its output and the files of a release.
const MOUNTS: [&str; 6] = [
    "/source",
    "/check",
    "/cache",
    "/next-cache",
    "/output",
    "/artifacts",
];
/// The first of 512 user ids that neither Debian nor systemd gives to an account. Commands of a root runner get one.
const FIRST_USER: u32 = 60_600;
/// Runs inside: copies checkout and cache, runs the script, and keeps the home folder if that is asked for.
const ENTER: &str = r#"script=$1 source=$2 work=$3 cache=$4 next=$5
umask 022 && mkdir "$work/tree" "$work/home" && cp -RP "$source/." "$work/tree" && cd "$work/tree" || exit
[ -z "$cache" ] || cp -a "$cache/." "$work/home" || exit
/bin/sh -c "$script" || exit
[ -z "$next" ] || { cp -a "$work/home/." "$next" && chmod -R u+w,a+rX "$next"; }"#;

/// A command that is ready to start.
pub(super) struct Launch {
    /// The program and its arguments.
    pub(super) words: Vec<OsString>,
    pub(super) variables: BTreeMap<String, String>,
    /// The account that the command gets, if this process is root.
    pub(super) user: Option<u32>,
    pub(super) is_isolated: bool,
    /// Files that the command needs until its end.
    own: TempDir,
}

/// Everything of the host that a command can read.
pub(super) fn visible(config: &SandboxConfig) -> Vec<PathBuf> {
    let names = SYSTEM
        .iter()
        .chain(config.network.then_some(&"/etc/resolv.conf"));
    names
        .map(PathBuf::from)
        .chain(config.toolchains.iter().cloned())
        .collect()
}

impl Launch {
    /// Prepares a command for a copy of its tree. It begins with a copy of the cache `filled`, and fills `next`.
    pub(super) fn new(
        config: &SandboxConfig,
        is_isolated: bool,
        program: &Program,
        filled: Option<&Path>,
        next: Option<&Path>,
    ) -> io::Result<Launch> {
        let (tree, output) = (program.tree.as_path(), program.output.as_deref());
        let files = program.artifacts.as_ref().map(|it| it.folder.as_path());
        let parent = tree.parent().ok_or(io::ErrorKind::NotFound)?;
        let own = tempfile::tempdir_in(parent)?;
        let [high, low, ..] = random().0;
        let user =
            is_host_root().then_some(FIRST_USER + u32::from(u16::from_be_bytes([high, low]) % 512));
        if let Some(user) = user {
            for folder in parent.ancestors().take(if is_isolated { 0 } else { 2 }) {
                fs::set_permissions(folder, Permissions::from_mode(0o711))?;
            }
            let mut chown = Command::new("chown");
            chown
                .args(["-R", "-h", &format!("{user}:{user}")])
                .args([tree, own.path()])
                .args(next)
                .args(output)
                .args(files);
            chown
                .status()?
                .success()
                .then_some(())
                .ok_or_else(|| io::Error::other("cannot give the checkout to another account"))?;
        }
        let mut launch = Launch {
            words: Vec::new(),
            variables: BTreeMap::new(),
            user,
            is_isolated,
            own,
        };
        let host = [
            Some(tree),
            Some(launch.own.path()),
            filled,
            next,
            output,
            files,
        ]
        .map(|it| it.map(Path::to_owned));
        let mut inside = host.clone();
        if is_isolated {
            for (path, name) in inside.iter_mut().zip(MOUNTS) {
                *path = path.is_some().then(|| name.into());
            }
            launch.bubblewrap(config, &host)?;
        }
        let [source, work, filled, next, output, files] = inside.map(Option::unwrap_or_default);
        let script = match program.is_check {
            true => {
                self_checking(&program.command, &work.join("pipes")).map_err(io::Error::other)?
            }
            false => program.command.clone(),
        };
        launch.set_variables(config, program, &work, &output, &files);
        launch.add(["/bin/sh", "-c", ENTER, "sh", &script]);
        launch.add([source, work, filled, next]);
        Ok(launch)
    }

    fn set_variables(
        &mut self,
        config: &SandboxConfig,
        program: &Program,
        work: &Path,
        output: &Path,
        files: &Path,
    ) {
        let home = work.join("home").display().to_string();
        let standard = [
            ("CI", "true"),
            ("HOME", &home),
            ("LANG", "C.UTF-8"),
            ("PATH", "/usr/local/bin:/usr/bin:/bin"),
            ("TMPDIR", "/tmp"),
        ];
        self.variables
            .extend(standard.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let configured = config
            .environment
            .iter()
            .map(|(name, value)| (name.clone(), value.replace("$HOME", &home)));
        self.variables.extend(configured);
        self.variables.extend(program.variables.clone());
        if let Some(artifacts) = &program.artifacts {
            self.variables.extend([
                ("REDLATCH_ARTIFACTS".to_owned(), files.display().to_string()),
                ("REDLATCH_VERSION".to_owned(), artifacts.version.clone()),
            ]);
        }
        if program.output.is_some() {
            self.variables
                .insert("REDLATCH_OUTPUT".to_owned(), output.display().to_string());
        }
    }

    /// Digest of the variables.
    pub(super) fn environment(&self) -> Digest {
        Digest::of(&self.variables.to_canonical())
    }

    fn add(&mut self, words: impl IntoIterator<Item: Into<OsString>>) {
        self.words.extend(words.into_iter().map(Into::into));
    }

    fn bubblewrap(
        &mut self,
        config: &SandboxConfig,
        host: &[Option<PathBuf>; 6],
    ) -> io::Result<()> {
        self.add([program("bwrap")?]);
        self.add([
            "--die-with-parent",
            "--new-session",
            "--unshare-pid",
            "--unshare-ipc",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        self.add((!config.network).then_some("--unshare-net"));
        match self.user {
            // Root mounts what another account could not reach, and then gives up its rights.
            Some(_) => self.add([
                "--cap-drop",
                "ALL",
                "--cap-add",
                "CAP_SETUID",
                "--cap-add",
                "CAP_SETGID",
            ]),
            None => self.add(["--unshare-user", "--disable-userns", "--cap-drop", "ALL"]),
        }
        self.mounts(config, host)?;
        self.add([
            "--remount-ro",
            "/dev",
            "--remount-ro",
            "/",
            "--chdir",
            "/",
            "--",
        ]);
        if let Some(user) = self.user {
            self.add([program("setpriv")?]);
            self.add([
                &format!("--reuid={user}"),
                &format!("--regid={user}"),
                "--clear-groups",
                "--inh-caps=-all",
            ]);
        }
        let processes = config
            .processes_max
            .min(getrlimit(Resource::Nproc).maximum.unwrap_or(u64::MAX));
        self.add([program("prlimit")?]);
        self.add([
            &format!("--nproc={processes}"),
            &format!("--fsize={}", config.disk_bytes_max),
            "--core=0",
        ]);

        Ok(())
    }

    /// Takes the host's path for each of [`MOUNTS`].
    fn mounts(
        &mut self,
        config: &SandboxConfig,
        [tree, _, filled, next, output, files]: &[Option<PathBuf>; 6],
    ) -> io::Result<()> {
        self.add(["--proc", "/proc", "--dev", "/dev"]);
        let size = config.disk_bytes_max.to_string();
        for folder in ["/check", "/tmp", "/dev/shm"] {
            self.add(["--perms", "1777", "--size", &size, "--tmpfs", folder]);
        }
        let visible: Vec<PathBuf> = visible(config)
            .into_iter()
            .filter(|it| it.exists())
            .collect();
        // Bubblewrap would make the folders above a mount as private as they are on the host.
        let above: BTreeSet<&Path> = visible
            .iter()
            .flat_map(|it| it.ancestors().skip(1))
            .collect();
        for folder in above
            .into_iter()
            .filter(|it| !["/", "/tmp", "/check"].map(Path::new).contains(it))
        {
            self.add([
                Path::new("--perms"),
                Path::new("0755"),
                Path::new("--dir"),
                folder,
            ]);
        }
        for path in &visible {
            self.add([Path::new("--ro-bind"), path, path]);
        }
        let (passwd, user) = (
            self.own.path().join("passwd"),
            self.user.unwrap_or(geteuid().as_raw()),
        );
        let line = format!("check:x:{user}:{user}::/check/home:/bin/sh\n");
        file::create_file(&passwd, line.as_bytes(), Access::Public).map_err(io::Error::other)?;
        // A umask must not hide the file from the command's account.
        fs::set_permissions(&passwd, Permissions::from_mode(0o644))?;
        let mounts = [
            ("--ro-bind", &Some(passwd), "/etc/passwd"),
            ("--ro-bind", tree, "/source"),
            ("--ro-bind", filled, "/cache"),
            ("--bind", next, "/next-cache"),
            ("--bind", output, "/output"),
            ("--ro-bind", files, "/artifacts"),
        ];
        for (option, host, inside) in mounts {
            self.add(
                host.iter()
                    .flat_map(|host| [Path::new(option), host, Path::new(inside)]),
            );
        }
        Ok(())
    }
}

/// A program of the system. The variables of a command do not choose it.
fn program(name: &str) -> io::Result<PathBuf> {
    let mut paths = ["/usr/bin", "/usr/local/bin", "/bin"]
        .into_iter()
        .map(|it| Path::new(it).join(name));
    paths
        .find(|it| it.is_file())
        .ok_or_else(|| io::Error::other(format!("{name} is not installed")))
}

/// Whether this process is root, and not only in a user namespace of an ordinary account.
fn is_host_root() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let mut ranges = map
        .lines()
        .map(|it| it.split_whitespace().collect::<Vec<_>>());
    geteuid().is_root() && !ranges.any(|it| matches!(it[..], ["0", outside, _] if outside != "0"))
}
