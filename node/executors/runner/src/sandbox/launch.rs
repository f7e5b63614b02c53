//! Prepares one start of a sandboxed command: its bubblewrap command line, its variables and its files. `watch` then
//! starts it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_base::file::{self, Access};
use redlatch_client::attest::{LINKED_HISTORY, self_checking};
use redlatch_client::client::random;
use redlatch_types::{Canonical, Digest};
use rustix::process::{Resource, getegid, geteuid, getrlimit};
use tempfile::TempDir;

use super::logins::is_for_command;
use super::{SandboxProgram, socket};
use crate::config::SandboxConfig;

/// The system paths that a command can read, if they exist. The rest of `/etc` stays hidden, because it contains keys.
const SYSTEM_PATHS: [&str; 29] = [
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
    "/etc/timezone",
    "/etc/debian_version",
    "/etc/maven",
    "/etc/groovy",
    "/etc/crypto-policies",
    "/etc/pki/java",
];
/// Name prefixes of further readable folders in `/etc`. On Debian, Java and Python have one such folder for each
/// version.
const VERSIONED_ETC_PREFIXES: [&str; 2] = ["java", "python3"];
/// The folders in which a command can write.
const WRITABLE_FOLDERS: [&str; 4] = ["/check", "/tmp", "/var/tmp", "/dev/shm"];
/// The mount points inside the sandbox. In this order, they are for: the checkout, the command's working folder, the
/// cache to read, the cache to fill, the output file, the files of a release, the result of the setup, the git objects
/// of the default branch, and the list of the watched files.
const MOUNTS: [&str; 9] =
    ["/source", "/check", "/cache", "/next-cache", "/output", "/artifacts", "/installed", "/history", "/watched"];
/// The name of an overlay's lower layer, inside the temporary folder of a [`Launch`].
const LOWER: &str = "lower";
/// User ids that neither Debian nor systemd gives to an account. If the runner is root, each command runs under one of
/// these ids.
const SANDBOX_USER_IDS: Range<u32> = 60_600..61_112;
/// A time in 2001, as `touch` reads it. The ZIP format has no time before 1980.
const FILE_TIME: &str = "@1000000000";
/// The shell script that wraps the command inside the sandbox.
///
/// It copies the checkout with its history, unless an overlay is mounted. It unpacks the setup's result without
/// replacing any file of the commit, and copies the cache into the home folder. Then it runs the command's script.
/// The command gets only the standard output, so it cannot write what [`has_failed_to_start`] reads.
/// If a cache is to be filled, it finally copies the home folder there, except for what the setup has installed.
const ENTRY_SCRIPT: &str = r#"script=$1 source=$2 work=$3 cache=$4 next=$5 installed=$6 history=$7
copy_home() {
    ls -A "$1" | grep -vxF -e "$of_setup" | while IFS= read -r name; do cp -a "$1/$name" "$2/" || exit; done
}
prepare() {
    umask 022 && mkdir "$work/home" || return
    if [ -d "$work/tree" ]; then
        cd "$work/tree" || return
        [ -z "$history" ] || echo "$history" >.git/objects/info/alternates || return
    else
        mkdir "$work/tree" && cp -RP "$source/." "$work/tree" && cd "$work/tree" || return
        [ -z "$history" ] || { rm .git/objects/info/alternates && cp -RPf "$history/." .git/objects; } || return
    fi
    [ -z "$installed" ] || tar -xf "$installed" -C "$work" --skip-old-files --delay-directory-restore || return
    of_setup=$(ls -A "$work/home")
    [ -z "$cache" ] || copy_home "$cache" "$work/home"
}
prepare 2>&1 || { echo "redlatch: the command has not started" >&2; exit 1; }
exec 2>&1
/bin/sh -c "$script" || exit
[ -z "$next" ] || { copy_home "$work/home" "$next" && chmod -R u+w,a+rX "$next"; }"#;

/// Whether the sandbox has failed before it started the command. That is no verdict on the commit.
/// `messages` is the standard error of the programs that start the command.
pub(super) fn has_failed_to_start(messages: &[u8]) -> bool {
    let messages = String::from_utf8_lossy(messages);
    messages.lines().any(|line| line.starts_with("bwrap: ") || line == "redlatch: the command has not started")
}

/// A command that is ready to start.
pub(super) struct Launch {
    pub(super) command_line: Vec<OsString>,
    pub(super) variables: BTreeMap<String, String>,
    /// The account that the command gets, if this process is root.
    user: Option<u32>,
    /// Becomes the standard input of the first process, which sends the proxy's listening socket to the runner through
    /// it.
    pub(super) handover_socket: Option<UnixStream>,
    /// Declared before `temp_folder`, so that the checkout is moved out before that folder is deleted.
    moved: Option<MovedTree>,
    /// For files that the command needs until it ends.
    temp_folder: TempDir,
}

/// A checkout that was moved into an empty folder, which becomes the lower layer of an overlay. Dropping this moves the
/// checkout back.
///
/// The overlay covers all of `/check`, because package managers make hard links from the home folder into the checkout.
struct MovedTree {
    origin: PathBuf,
    path: PathBuf,
}

impl MovedTree {
    fn new(tree: &Path, lower: &Path) -> io::Result<MovedTree> {
        let path = lower.join("tree");
        fs::create_dir(lower)?;
        fs::rename(tree, &path)?;
        Ok(MovedTree { origin: tree.to_owned(), path })
    }
}

impl Drop for MovedTree {
    fn drop(&mut self) {
        if let Err(error) = fs::rename(&self.path, &self.origin) {
            tracing::warn!(%error, "cannot move a checkout back from its overlay, so its job fails");
        }
    }
}

/// The host's system paths and toolchains that a command can read.
pub(super) fn visible(config: &SandboxConfig, has_network: bool) -> Vec<PathBuf> {
    let names = SYSTEM_PATHS.iter().chain(has_network.then_some(&"/etc/resolv.conf"));
    let versioned = fs::read_dir("/etc").into_iter().flatten().flatten().filter(|entry| {
        let name = entry.file_name();
        VERSIONED_ETC_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
    });
    names.map(PathBuf::from).chain(versioned.map(|it| it.path())).chain(config.toolchains.iter().cloned()).collect()
}

impl Launch {
    /// Prepares a command that runs in a copy or an overlay of its checkout.
    ///
    /// The command's home folder starts as a copy of `cache_to_read`. If the command passes, its home folder is
    /// copied to `cache_to_fill`.
    pub(super) fn new(
        config: &SandboxConfig,
        program: &SandboxProgram,
        cache_to_read: Option<&Path>,
        cache_to_fill: Option<&Path>,
    ) -> io::Result<Launch> {
        let tree = program.tree.as_path();
        let output = program.output.as_deref();
        let files = program.artifacts.as_ref().map(|it| it.folder.as_path());
        let parent = tree.parent().ok_or(io::ErrorKind::NotFound)?;
        let temp_folder = tempfile::tempdir_in(parent)?;
        // A reused checkout keeps its account, because a new owner would invalidate git's cached hash of every file.
        let owner = fs::metadata(tree).map(|it| it.uid()).ok();
        let owner = owner.filter(|it| SANDBOX_USER_IDS.contains(it));
        let user = is_host_root().then(|| owner.unwrap_or_else(random_account));
        if let Some(user) = user {
            chown_recursively(
                user,
                [tree, temp_folder.path()].into_iter().chain(cache_to_fill).chain(output).chain(files),
            )?;
        }
        if program.has_overlay {
            let has_earlier_results = cache_to_read.is_some() || program.installed.is_some();
            set_times(tree, has_earlier_results)?;
        }
        let moved = program.has_overlay.then(|| MovedTree::new(tree, &temp_folder.path().join(LOWER))).transpose()?;
        let history = Some(parent.join(LINKED_HISTORY)).filter(|it| it.is_dir());
        let mut launch = Launch {
            command_line: Vec::new(),
            variables: BTreeMap::new(),
            user,
            handover_socket: None,
            moved,
            temp_folder,
        };
        let tree = launch.moved.as_ref().map_or(tree, |it| it.path.as_path());
        let [installed, history, watched] = [&program.installed, &history, &program.watched].map(Option::as_deref);
        // One path for each entry of `MOUNTS`. `inside` gives the path that the command sees.
        let host_paths = [
            Some(tree),
            Some(launch.temp_folder.path()),
            cache_to_read,
            cache_to_fill,
            output,
            files,
            installed,
            history,
            watched,
        ]
        .map(|it| it.map(Path::to_owned));
        launch.bubblewrap(config, program, &host_paths)?;
        let inside = |index: usize| PathBuf::from(if host_paths[index].is_some() { MOUNTS[index] } else { "" });
        let [source, work, cache_to_read, cache_to_fill, output, files, installed, history, watched]: [PathBuf; 9] =
            std::array::from_fn(inside);
        // `ENTRY_SCRIPT` skips an empty path. A setup unpacks the archive by itself.
        let installed = if program.is_setup { PathBuf::new() } else { installed };
        let mut script = if program.is_check {
            self_checking(&program.command, &work.join("pipes")).map_err(io::Error::other)?
        } else {
            program.command.clone()
        };
        if let Some(after) = &program.after {
            script = format!("(\n{script}\n) || exit\n{after}");
        }
        if let Some(finally) = &program.finally {
            script = format!("(\n{script}\n); code=$?\n{finally}\nexit $code");
        }
        launch.set_variables(config, program, &work, &output, &files);
        if program.watched.is_some() {
            launch.variables.insert("REDLATCH_WATCHED".to_owned(), watched.display().to_string());
        }
        launch.add(["/bin/sh", "-c", ENTRY_SCRIPT, "sh", &(program.before.clone() + &script)]);
        launch.add([source, work, cache_to_read, cache_to_fill, installed, history]);
        Ok(launch)
    }

    fn set_variables(
        &mut self,
        config: &SandboxConfig,
        program: &SandboxProgram,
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
        self.variables.extend(standard.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let checkout = work.join("tree").display().to_string();
        let expanded = |value: &String| value.replace("$HOME", &home).replace("$CHECKOUT", &checkout);
        let can_reach = |url: &str| program.proxy.as_ref().map_or(config.network, |it| it.lists_host_of(url));
        let configured = config
            .environment
            .iter()
            .filter(|(name, value)| program.is_setup || is_for_command(name, value, can_reach));
        self.variables.extend(configured.map(|(name, value)| (name.clone(), expanded(value))));
        self.variables.extend(program.variables.clone());
        if let Some(proxy) = &program.proxy {
            proxy.add_variables(&mut self.variables, machine_name().as_deref());
        }
        if let Some(artifacts) = &program.artifacts {
            self.variables.extend([
                ("REDLATCH_ARTIFACTS".to_owned(), files.display().to_string()),
                ("REDLATCH_VERSION".to_owned(), artifacts.version.clone()),
            ]);
        }
        if program.output.is_some() {
            self.variables.insert("REDLATCH_OUTPUT".to_owned(), output.display().to_string());
        }
    }

    /// Digest of the variables.
    pub(super) fn environment(&self) -> Digest {
        Digest::of(&self.variables.to_canonical())
    }

    fn add(&mut self, words: impl IntoIterator<Item: Into<OsString>>) {
        self.command_line.extend(words.into_iter().map(Into::into));
    }

    /// Adds the arguments of an outer sandbox, which only mounts a tmpfs for the changes of the overlay. Returns the
    /// folder of that tmpfs.
    ///
    /// Bubblewrap's own `--tmp-overlay` is not used, because its size cannot be limited.
    fn memory_folder(&mut self, config: &SandboxConfig) -> io::Result<PathBuf> {
        let folder = self.temp_folder.path().canonicalize()?.join("memory");
        let size = config.disk_bytes_max.to_string();
        self.add([system_program("bwrap")?]);
        self.add(["--die-with-parent", "--dev-bind", "/", "/", "--size", &size, "--tmpfs"]);
        self.add([&folder]);
        for (mode, name) in [("1777", "upper"), ("0700", "work")] {
            self.add(["--perms", mode, "--dir"]);
            self.add([folder.join(name)]);
        }
        self.add(["--"]);
        Ok(folder)
    }

    /// Adds the arguments that start the sandbox and set its limits. `host_paths` has the order of `MOUNTS`.
    fn bubblewrap(
        &mut self,
        config: &SandboxConfig,
        command: &SandboxProgram,
        host_paths: &[Option<PathBuf>; 9],
    ) -> io::Result<()> {
        let memory = command.has_overlay.then(|| self.memory_folder(config)).transpose()?;
        let has_proxy = command.proxy.is_some();
        let has_network = config.network && !has_proxy;
        self.add([system_program("bwrap")?]);
        self.add([
            "--die-with-parent",
            "--new-session",
            "--unshare-pid",
            "--unshare-ipc",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        if !has_network {
            self.add(["--unshare-net"]);
        }
        match self.user {
            // Bubblewrap runs as root, to mount paths that the command's account could not reach. `setpriv` below then
            // needs these two capabilities to switch to that account.
            Some(_) => self.add(["--cap-drop", "ALL", "--cap-add", "CAP_SETUID", "--cap-add", "CAP_SETGID"]),
            None => self.add(["--unshare-user", "--disable-userns", "--cap-drop", "ALL"]),
        }
        self.system_mounts(config, has_network);
        if !has_network {
            self.add_etc_file("hosts", &hosts_file(config))?;
        }
        self.command_mounts(host_paths)?;
        if let Some(memory) = memory {
            self.add(["--overlay-src".into(), self.temp_folder.path().join(LOWER)]);
            self.add(["--overlay".into(), memory.join("upper"), memory.join("work"), "/check".into()]);
        }
        if has_proxy {
            self.add([Path::new("--ro-bind"), &current_executable()?, Path::new(socket::PROGRAM)]);
        }
        self.add(["--remount-ro", "/dev", "--remount-ro", "/", "--chdir", "/", "--"]);
        if let Some(user) = self.user {
            self.add([system_program("setpriv")?]);
            self.add([&format!("--reuid={user}"), &format!("--regid={user}"), "--clear-groups", "--inh-caps=-all"]);
        }
        let processes = config.processes_max.min(getrlimit(Resource::Nproc).maximum.unwrap_or(u64::MAX));
        self.add([system_program("prlimit")?]);
        self.add([&format!("--nproc={processes}"), &format!("--fsize={}", config.disk_bytes_max), "--core=0"]);
        if has_proxy {
            // Run `redlatch-runner listen` first, and then the command with an empty standard input. See `socket`.
            self.add([
                "/bin/sh",
                "-c",
                &format!(r#""$0" {} && exec "$@" </dev/null"#, socket::COMMAND),
                socket::PROGRAM,
            ]);
        }
        Ok(())
    }

    /// Mounts the system paths and the toolchains read-only, and covers each hidden path with an empty mount.
    ///
    /// If visible and hidden paths are nested, the innermost one decides whether a file can be read.
    fn system_mounts(&mut self, config: &SandboxConfig, has_network: bool) {
        self.add(["--proc", "/proc", "--dev", "/dev", "--perms", "0755", "--dir", "/var"]);
        let size = config.disk_bytes_max.to_string();
        for folder in WRITABLE_FOLDERS {
            self.add(["--perms", "1777", "--size", &size, "--tmpfs", folder]);
        }
        let visible = visible(config, has_network);
        let is_inside = |path: &&PathBuf| visible.iter().any(|it| path.starts_with(it));
        let hidden = config.hidden.iter().filter(is_inside).map(|it| (it, true));
        let paths = visible.iter().map(|it| (it, false)).chain(hidden);
        let mut made = BTreeSet::from_iter(WRITABLE_FOLDERS.into_iter().chain(["/"]).map(Path::new));
        // The map puts a folder before its contents. A path that is in both lists is hidden.
        for (path, is_hidden) in BTreeMap::from_iter(paths.filter(|(it, _)| it.exists())) {
            // Create the folders above the mount, because bubblewrap would make them as private as they are on the
            // host.
            let above = BTreeSet::from_iter(path.ancestors().skip(1));
            for folder in above {
                if made.insert(folder) {
                    self.add(["--perms", "0755", "--dir"]);
                    self.add([folder]);
                }
            }
            match (is_hidden, path.is_dir()) {
                (false, _) => self.add([Path::new("--ro-bind"), path]),
                (true, true) => self.add(["--size", "4096", "--tmpfs"]),
                // Skip a link, because the mount would follow it. The link's target is hidden, or absent from the
                // sandbox.
                (true, false) if path.is_symlink() => continue,
                (true, false) => self.add(["--ro-bind", "/dev/null"]),
            }
            self.add([path]);
        }
    }

    /// Writes `lines` to a temporary file, and mounts that file as `/etc/NAME` in the sandbox.
    fn add_etc_file(&mut self, name: &str, lines: &str) -> io::Result<()> {
        let path = self.temp_folder.path().join(name);
        file::create_file(&path, lines.as_bytes(), Access::Public).map_err(io::Error::other)?;
        // A umask must not hide the file from the command's account.
        fs::set_permissions(&path, Permissions::from_mode(0o644))?;
        self.add(["--ro-bind".into(), path, Path::new("/etc").join(name)]);
        Ok(())
    }

    /// Mounts the command's account files, and each of [`MOUNTS`] for which `host_paths` has a path.
    fn command_mounts(&mut self, host_paths: &[Option<PathBuf>; 9]) -> io::Result<()> {
        let user = self.user.unwrap_or(geteuid().as_raw());
        let group = self.user.unwrap_or(getegid().as_raw());
        self.add_etc_file("passwd", &format!("check:x:{user}:{group}::/check/home:/bin/sh\nroot:x:0:0::/:/bin/sh\n"))?;
        self.add_etc_file("group", &format!("check:x:{group}:\nroot:x:0:\n"))?;
        for (host_path, inside) in host_paths.iter().zip(MOUNTS) {
            let option = match inside {
                // This folder is a tmpfs or an overlay, not a folder of the host.
                "/check" => continue,
                "/next-cache" | "/output" => "--bind",
                _ => "--ro-bind",
            };
            if let Some(host_path) = host_path {
                self.add([Path::new(option), host_path.as_path(), Path::new(inside)]);
            }
        }
        Ok(())
    }
}

/// The host name of this machine, which is the same inside a sandbox. `None` if it is unreadable or invalid.
fn machine_name() -> Option<String> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").ok()?.trim().to_owned();
    let is_valid = !name.is_empty()
        && name.chars().all(|character| character.is_ascii_alphanumeric() || "._-".contains(character));
    is_valid.then_some(name)
}

/// Returns the `/etc/hosts` for a sandbox without a network, where loopback is the only interface.
///
/// The first lines map `localhost` and the machine's name to loopback. The host's own file follows, unless it is
/// hidden.
fn hosts_file(config: &SandboxConfig) -> String {
    let path = Path::new("/etc/hosts");
    let is_hidden = config.hidden.iter().any(|it| it == path);
    let of_host = if is_hidden { Vec::new() } else { fs::read(path).unwrap_or_default() };
    let machine_line = machine_name().map(|it| format!("127.0.0.1 {it}\n")).unwrap_or_default();
    format!("127.0.0.1 localhost\n{machine_line}{}", String::from_utf8_lossy(&of_host))
}

/// Quotes a text, so that the shell reads it as one word.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The path of this process's executable.
///
/// If an upgrade has replaced the file, Linux appends " (deleted)" to the path. The suffix is removed, because the new
/// executable works just as well.
fn current_executable() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    Ok(path.to_str().and_then(|it| it.strip_suffix(" (deleted)")).map(PathBuf::from).unwrap_or(path))
}

fn random_account() -> u32 {
    let [high, low, ..] = random().0;
    SANDBOX_USER_IDS.start
        + u32::from(u16::from_be_bytes([high, low])) % (SANDBOX_USER_IDS.end - SANDBOX_USER_IDS.start)
}

/// Makes `user` the owner of these paths and of everything below them.
fn chown_recursively<'a>(user: u32, paths: impl Iterator<Item = &'a Path>) -> io::Result<()> {
    let mut find = Command::new(system_program("find")?);
    find.args(paths.map(std::path::absolute).collect::<io::Result<Vec<_>>>()?);
    find.args(["!", "-uid", &user.to_string(), "-exec"]).arg(system_program("chown")?);
    let status = find.args(["-h", &format!("{user}:{user}"), "{}", "+"]).status()?;
    if !status.success() {
        return Err(io::Error::other("cannot give the checkout to another account"));
    }
    Ok(())
}

/// Makes this process the owner of a checkout again, after a command has read it. Git refuses to work in a checkout
/// that another account owns.
pub(crate) fn reclaim_checkout(tree: &Path) -> io::Result<()> {
    if is_host_root() { chown_recursively(0, [tree].into_iter()) } else { Ok(()) }
}

/// Replaces the modification times that earlier jobs have left in a checkout, because build tools compare them.
///
/// If the command also gets a cache or the result of a setup (`has_earlier_results`), every file gets the current time,
/// as in a fresh copy. Otherwise files get [`FILE_TIME`]. Only files with a later time are then touched, so git's
/// cached hashes of the other files stay valid.
fn set_times(tree: &Path, has_earlier_results: bool) -> io::Result<()> {
    let mut find = Command::new(system_program("find")?);
    find.arg(tree);
    if has_earlier_results {
        find.arg("-exec").arg(system_program("touch")?);
    } else {
        find.args(["-newermt", FILE_TIME, "-exec"]).arg(system_program("touch")?).args(["-d", FILE_TIME]);
    }
    find.args(["-h", "-m", "{}", "+"]);
    if !find.status()?.success() {
        return Err(io::Error::other("cannot set the times of the checkout's files"));
    }
    Ok(())
}

/// Finds a system program in fixed folders, so that the `PATH` of a command cannot substitute another program.
fn system_program(name: &str) -> io::Result<PathBuf> {
    let mut paths = ["/usr/bin", "/usr/local/bin", "/bin"].into_iter().map(|it| Path::new(it).join(name));
    paths.find(|it| it.is_file()).ok_or_else(|| io::Error::other(format!("{name} is not installed")))
}

/// Whether this process is root on the host. Root inside the user namespace of an ordinary account does not count.
fn is_host_root() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let mut ranges = map.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    geteuid().is_root() && !ranges.any(|range| matches!(range[..], ["0", outside, _] if outside != "0"))
}
