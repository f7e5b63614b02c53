//! The folders and Unix accounts that redlatch's systemd units use on a host. `enrol` and `install` prepare them.
//!
//! A service could put a symbolic link into a folder that it owns, and so redirect a write by the Unix user root. So
//! root writes into such a folder only through a process that runs as the service's account.

use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::{Failure, environment};

use super::enrolment::PartyRole;
use crate::instance::Instance;
use crate::services::{AccountIds, accounts, ids_of, stdout_of};

/// The folder of a verifier that shares its host with a node, below [`HostSystem::default_folder`].
pub(super) const VERIFIER_SUBFOLDER: &str = "verifier";
/// The group `nogroup`, which has no rights.
const NO_GROUP: u32 = 65_534;
const VERIFIER_DROP_IN: &str = "etc/systemd/system/redlatch-verifier.service.d/beside-a-node.conf";
/// A shell script that replaces the private file `$1` with its standard input, atomically and durably.
const STORE_SCRIPT: &str =
    r#"umask 077; mkdir -p "${1%/*}"; cat >"$1.part"; sync "$1.part"; mv -f "$1.part" "$1"; sync "${1%/*}""#;

/// The folders of one systemd unit.
pub(super) struct UnitFolders {
    /// The unit's state folder, which is the home of its account.
    pub(super) home: PathBuf,
    pub(super) data: PathBuf,
}

/// The file tree of a host.
pub(crate) struct HostSystem {
    pub(super) root: PathBuf,
    /// Whether this process may act for other accounts.
    pub(super) is_privileged: bool,
}

impl HostSystem {
    pub(crate) fn local() -> HostSystem {
        HostSystem { root: "/".into(), is_privileged: rustix::process::geteuid().is_root() }
    }

    /// The default folder of a party.
    pub(super) fn default_folder(&self) -> PathBuf {
        self.root.join("etc/redlatch")
    }

    /// The folder in which a new party is enrolled. That is `folder`, unless a verifier asks for the default folder and
    /// a node already uses it. The verifier then gets the subfolder `VERIFIER_SUBFOLDER`.
    pub(super) fn folder_for(&self, role: PartyRole, folder: &Path) -> PathBuf {
        let has_node = || file::read_file(&folder.join("keys/party")).is_ok_and(|it| it.starts_with(b"node/"));
        let is_beside = role == PartyRole::Verifier && folder == self.default_folder() && has_node();
        if is_beside { folder.join(VERIFIER_SUBFOLDER) } else { folder.to_owned() }
    }

    /// The folders of the unit that reads `folder`. `None` if no unit reads it.
    pub(super) fn unit_folders(&self, role: PartyRole, folder: &Path) -> Option<UnitFolders> {
        if let Some(instance) = self.instance(folder) {
            let home = self.root.join("var/lib").join(instance.account());
            return Some(UnitFolders { data: home.join("data"), home });
        }
        let (home_name, data_name) = match (role, folder.strip_prefix(self.default_folder()).ok()?.to_str()?) {
            (PartyRole::Gate, "effector") => ("redlatch-effector", None),
            (PartyRole::Gate, name) if !name.contains('/') => ("redlatch-gate", Some(name.strip_prefix("gate-")?)),
            (PartyRole::Verifier, VERIFIER_SUBFOLDER) => ("redlatch-verifier", Some("data")),
            (_, "") => ("redlatch", Some("data")),
            _ => return None,
        };
        let home = self.root.join("var/lib").join(home_name);
        Some(UnitFolders { data: data_name.map_or_else(|| home.clone(), |it| home.join(it)), home })
    }

    /// The instance whose folder this is. `None` for any other folder.
    pub(super) fn instance(&self, folder: &Path) -> Option<Instance> {
        Instance::of(folder).filter(|_| folder.starts_with(self.default_folder()))
    }

    /// Creates the account of the instance that is enrolled in `folder`, unless it exists.
    pub(super) fn create_account(&self, folder: &Path) -> Result<(), Failure> {
        let Some(instance) = self.instance(folder).filter(|_| self.is_privileged && folder.join("keys").exists())
        else {
            return Ok(());
        };
        instance.check().map_err(Failure::usage)?;
        let path = self.root.join(format!("etc/sysusers.d/{}.conf", instance.account()));
        write_if_changed(&path, &instance.sysusers())?;
        if ids_of(&self.passwd(), &instance.account()).is_none() {
            run(Command::new("systemd-sysusers").arg(path), b"")?;
        }
        Ok(())
    }

    /// Writes the units of the instance in `folder`. Returns the changed files.
    pub(super) fn write_units(&self, folder: &Path) -> Result<Vec<PathBuf>, Failure> {
        let mut written = Vec::new();
        if let Some(instance) = self.instance(folder).filter(|_| self.is_privileged) {
            // `programs` becomes the folder of the executables. It is empty if the program is not beside this one, and
            // systemd then searches the usual folders.
            let mut programs = sibling_program(&format!("redlatch-{}", instance.role));
            programs.pop();
            for (name, text) in instance.units(&programs) {
                let path = self.root.join("etc/systemd/system").join(name);
                written.extend(write_if_changed(&path, &text)?.then_some(path));
            }
            self.reload_units()?;
        }
        Ok(written)
    }

    /// Looks up an account that a package has created. `None` if it does not exist, or if this process is not
    /// privileged.
    pub(crate) fn account(&self, name: &str, home: &Path) -> Option<UnixAccount> {
        let AccountIds { uid, gid } = ids_of(&self.passwd(), name).filter(|_| self.is_privileged)?;
        Some(UnixAccount { uid, gid, home: home.to_owned() })
    }

    fn passwd(&self) -> String {
        std::fs::read_to_string(self.root.join("etc/passwd")).unwrap_or_default()
    }

    /// The account that owns `path`. `None` if the path is missing, if it belongs to this process's own account, or if
    /// this process is not privileged.
    pub(crate) fn owner(&self, path: &Path, home: &Path) -> Option<UnixAccount> {
        let found = path.metadata().ok().filter(|metadata| self.is_privileged && metadata.uid() != own_uid())?;
        // Use the owner's primary group, because the owner need not be a member of the file's group.
        let gid = accounts(&self.passwd()).find_map(|(_, ids)| (ids.uid == found.uid()).then_some(ids.gid));
        Some(UnixAccount { uid: found.uid(), gid: gid.unwrap_or(NO_GROUP), home: home.to_owned() })
    }

    /// Writes the systemd drop-in that gives a verifier its own folders on a host with a node. Returns the path of the
    /// drop-in if it is new.
    pub(super) fn write_verifier_drop_in(&self) -> Result<Option<PathBuf>, Failure> {
        let path = self.root.join(VERIFIER_DROP_IN);
        let is_new = !path.exists();
        if is_new {
            run(Command::new("install").arg("-d").args(path.parent()), b"")?;
            file::create_file(&path, include_bytes!("../../../systemd/beside-a-node.conf"), Access::Public)?;
        }
        self.reload_units()?;
        Ok(is_new.then_some(path))
    }

    fn reload_units(&self) -> Result<(), Failure> {
        if self.root.join("run/systemd/system").exists() {
            run(Command::new("systemctl").arg("daemon-reload"), b"")?;
        }
        Ok(())
    }
}

/// Writes a file that belongs to root and that all users can read. Returns whether the file has changed.
fn write_if_changed(path: &Path, text: &str) -> Result<bool, Failure> {
    if file::read_if_exists(path)?.is_some_and(|it| it == text.as_bytes()) {
        return Ok(false);
    }
    run(Command::new("install").arg("-d").args(path.parent()), b"")?;
    file::replace_file(path, text.as_bytes(), Access::Public)?;
    Ok(true)
}

/// The Unix account of a service.
pub(crate) struct UnixAccount {
    uid: u32,
    gid: u32,
    /// The state folder of its unit.
    pub(super) home: PathBuf,
}

impl UnixAccount {
    /// The account of this process, if its `HOME` is the service's folder `home`. That is the case in a container.
    pub(super) fn own(home: PathBuf) -> Option<UnixAccount> {
        let gid = rustix::process::getegid().as_raw();
        (home == Path::new(&environment::variable("HOME")?)).then(|| UnixAccount { uid: own_uid(), gid, home })
    }

    pub(super) fn owns(&self, path: &Path) -> bool {
        path.metadata().is_ok_and(|it| it.uid() == self.uid)
    }

    /// Refuses a folder that belongs neither to this account nor to the account of this process.
    pub(super) fn check_not_foreign(&self, folder: &Path) -> Result<(), Failure> {
        if folder.metadata().is_ok_and(|metadata| metadata.uid() != self.uid && metadata.uid() != own_uid()) {
            let text = format!("{} belongs to the account of another service", folder.display());
            return Err(Failure::new(ExitCode::Refused, text)
                .hint("use another host; if that service is gone for good, give the folder to root with chown"));
        }
        Ok(())
    }

    /// Hands a file or folder tree from root to this account, and removes the access of all other users.
    pub(crate) fn take_ownership(&self, path: &Path) -> Result<(), Failure> {
        if self.owns(path) || self.uid == own_uid() {
            return Ok(());
        }
        let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
        run(Command::new("chmod").arg("go=").arg(path), b"")?;
        run(Command::new("chown").args(["-hR", &format!("{}:{}", self.uid, self.gid)]).arg(path), b"")
    }

    /// Gives `folder` to this account if the folder is missing or empty, and returns whether it did so. Every existing
    /// part of the path must be a real folder of root or of this process's account, so that no other account controls
    /// the path.
    pub(super) fn take_if_empty(&self, folder: &Path) -> Result<bool, Failure> {
        let mut existing = folder.ancestors().filter_map(|it| it.symlink_metadata().ok());
        let is_path_trusted =
            existing.all(|metadata| metadata.is_dir() && (metadata.uid() == 0 || metadata.uid() == own_uid()));
        if !is_path_trusted || self.owns(folder) || folder.read_dir().is_ok_and(|mut it| it.next().is_some()) {
            return Ok(false);
        }
        let owner = [format!("-o{}", self.uid), format!("-g{}", self.gid)];
        run(Command::new("install").args(["-d", "-m700"]).args(owner).arg(folder), b"").map(|()| true)
    }

    /// A command that runs as this account. It inherits only the environment variables that it needs to find programs
    /// and servers.
    pub(crate) fn command(&self, program: impl AsRef<Path>) -> Command {
        const INHERITED: [&str; 6] = ["PATH", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR"];
        let inherited = environment::all().filter(|(name, _)| INHERITED.iter().any(|it| name.eq_ignore_ascii_case(it)));
        // The new session keeps the account away from root's terminal.
        let mut command = Command::new("setsid");
        command.arg(program.as_ref()).stdin(Stdio::null());
        command.uid(self.uid).gid(self.gid).current_dir("/").env_clear().envs(inherited).env("HOME", &self.home);
        command
    }

    /// Writes a private file below a folder of this account.
    pub(crate) fn store(&self, path: &Path, bytes: &[u8]) -> Result<(), Failure> {
        run(self.command("sh").args(["-ec", STORE_SCRIPT, "sh"]).arg(path), bytes)
    }

    /// Makes the account's git read a configuration file. Returns whether that is a change.
    pub(crate) fn include_in_git(&self, path: &Path) -> Result<bool, Failure> {
        let git = |verb: &[&str]| {
            run(self.command("git").args(["config", "--global"]).args(verb).arg("include.path").arg(path), b"")
        };
        if git(&["--fixed-value", "--get"]).is_ok() {
            return Ok(false);
        }
        git(&["--add"])?;
        Ok(true)
    }
}

/// The path of the program `name` in the folder of the running executable. If it is not there, returns the bare name,
/// for a search in `PATH`.
pub(super) fn sibling_program(name: &str) -> PathBuf {
    let beside = std::env::current_exe().ok().map(|it| it.with_file_name(name));
    beside.filter(|it| it.is_file()).unwrap_or_else(|| name.into())
}

fn own_uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Runs a command to its end, with `input` as its standard input. Discards the standard output.
pub(crate) fn run(command: &mut Command, input: &[u8]) -> Result<(), Failure> {
    let started = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let done = started.and_then(|mut child| {
        let written = child.stdin.take().map_or(Ok(()), |mut it| it.write_all(input));
        stdout_of(&child.wait_with_output()?).and(written)
    });
    done.map_err(|error| {
        let program = [command.get_program()].into_iter().chain(command.get_args()).find(|it| *it != "setsid");
        let text = format!("{} has failed: {error}", program.unwrap_or_default().to_string_lossy());
        Failure::new(ExitCode::Error, text).hint("remove the cause, and repeat the command: it continues")
    })
}

/// Whether the folder is empty or does not exist.
pub(crate) fn is_empty(folder: &Path) -> Result<bool, Failure> {
    match std::fs::read_dir(folder) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
        Err(error) => {
            let text = format!("cannot read {}: {error}", folder.display());
            Err(Failure::new(ExitCode::Usage, text).hint("choose a folder that you can read"))
        }
    }
}
