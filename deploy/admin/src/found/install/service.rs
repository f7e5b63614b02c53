//! What a service needs besides its configuration: folders, git logins, a provider's key and an effector's actions.
//!
//! `redlatch install` calls [`ServiceSetup::new`], which reads every input, plans the files and changes nothing.
//! [`ServiceSetup::prepare`] then writes the planned files that differ from those on disk.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::text;
use redlatch_client::Failure;
use redlatch_client::config::is_unset;
use redlatch_link::fetch_checks::KEEP_SSH_CONNECTION;
use tempfile::TempDir;
use zeroize::Zeroizing;

use super::options::{FetchProtocols, Install, absolute};
use crate::found::configs::FORGE_FILE;
use crate::found::configs::verifiers::GitHost;
use crate::found::enrolment::PartyRole;
use crate::found::provider::ProviderSection;
use crate::found::system::{HostSystem, UnitFolders, UnixAccount};

/// The file in the party's folder with git's login settings. The account's own git configuration includes this file.
const GIT_CONFIG: &str = "gitconfig";
const ADMIN_TOKEN: &str = "--admin-token-file";

/// The service of one party.
#[derive(Default)]
pub(super) struct ServiceSetup {
    /// The service's account. `None` unless the party runs under one of redlatch's own systemd units or containers.
    pub(super) account: Option<UnixAccount>,
    pub(super) git_hosts: Vec<GitHost>,
    folder: PathBuf,
    /// The folder of `--data`, if it is outside the unit's folder.
    outside_data: Option<PathBuf>,
    is_gate: bool,
    /// The private files that `prepare` writes, with their content.
    files: Vec<(PathBuf, Zeroizing<Vec<u8>>)>,
    /// The options of `gate connect`. Where a given file is copied, the option has the path of the copy.
    connect_options: Vec<String>,
    /// The token of the forge's administrator. Only `gate connect` needs it, so it is never stored in the party's
    /// folder.
    admin_token: Option<Zeroizing<Vec<u8>>>,
}

/// One call of `redlatch gate connect`, which connects a relay to its forge.
pub(super) struct GateConnectCall {
    pub(super) options: Vec<String>,
    _admin_token_folder: Option<TempDir>,
}

impl ServiceSetup {
    pub(super) fn new(
        system: &HostSystem,
        arguments: &Install,
        role: PartyRole,
        provider: Option<&ProviderSection>,
    ) -> Result<ServiceSetup, Failure> {
        let folder = absolute(&arguments.folder)?;
        let is_gate = role == PartyRole::Gate;
        let instance_account = system.instance(&folder).map(|it| it.account());
        let account = system.unit_folders(role, &folder).and_then(|UnitFolders { home, .. }| match role {
            PartyRole::Gate if folder.ends_with("effector") => system.account("redlatch-effector", &home),
            PartyRole::Gate if arguments.connect.is_some() => system.account("redlatch-relay", &home),
            // A plain git gate runs as the owner of its folder, or else as the owner of the protected repository.
            PartyRole::Gate => system.owner(&folder, &home).or_else(|| system.owner(arguments.repo.as_ref()?, &home)),
            _ if provider.is_some() => system.account("redlatch-runner", &home),
            _ => system.account(&instance_account.unwrap_or_else(|| format!("redlatch-{role}")), &home),
        });
        if let Some(account) = &account {
            account.check_not_foreign(&account.home)?;
            account.check_not_foreign(&folder)?;
        }
        let data = arguments.data.as_deref().map(absolute).transpose()?;
        let outside_data = data.filter(|data| account.as_ref().is_some_and(|it| !data.starts_with(&it.home)));
        let is_client = !is_gate && !role.is_roster_member();
        // In a container, this process already runs as the account of a client's service, such as a runner.
        let account = account.or_else(|| {
            let home = system.unit_folders(role, &folder)?.home;
            if is_client { UnixAccount::own(home) } else { None }
        });
        let mut service = ServiceSetup { account, folder, outside_data, is_gate, ..ServiceSetup::default() };
        service.add_login(arguments, role)?;
        service.add_connect_options(&arguments.connect_options)?;
        if let (Some(source), Some(provider)) = (&arguments.key_file, provider) {
            let target = provider.only_key_file().map(|it| service.folder.join(it));
            let target = target.filter(|target| target.parent() == Some(&service.folder)).ok_or_else(|| {
                Failure::new(ExitCode::Usage, "--key-file needs a provider with one key file, beside runner.toml")
                    .hint("name that file in the provider's section, or leave out the option")
            })?;
            service.copy(source, target)?;
        }
        for (folder, sources) in [("actions", &arguments.action), ("credentials", &arguments.credential)] {
            for source in sources {
                service.copy(source, Path::new(folder).join(source.file_name().unwrap_or_default()))?;
            }
        }
        Ok(service)
    }

    /// The account that owns the party's folder. Only a party of the role `gate` has one: root owns all other folders.
    pub(super) fn folder_owner(&self) -> Option<&UnixAccount> {
        self.account.as_ref().filter(|_| self.is_gate)
    }

    /// Plans to copy `source` to `name` in the party's folder, or to `name` itself if that is an absolute path. Returns
    /// the path of the copy.
    fn copy(&mut self, source: &Path, name: impl AsRef<Path>) -> Result<PathBuf, Failure> {
        self.plan_file(self.folder.join(name), read(source)?)
    }

    /// Adds a file for `prepare` to write, and returns `target`.
    fn plan_file(&mut self, target: PathBuf, bytes: Zeroizing<Vec<u8>>) -> Result<PathBuf, Failure> {
        if self.files.iter().any(|(it, _)| *it == target) {
            let text = format!("two of the given files would become {}", target.display());
            return Err(Failure::new(ExitCode::Usage, text).hint("rename one file, and repeat the command"));
        }
        self.files.push((target.clone(), bytes));
        Ok(target)
    }

    /// Returns the path from which the service reads the login file `source`, and plans a copy if one is needed. A file
    /// that the service's account owns is not copied, because a program may renew the file in place.
    fn login_file(&mut self, source: &Path, name: &str) -> Result<PathBuf, Failure> {
        if self.account.as_ref().is_none_or(|it| it.owns(source)) {
            return absolute(source);
        }
        // A relay's login alternates between the files `name` and `name.2`. A changed login goes into the file that the
        // relay does not use, so the working login stays intact until `gate connect` accepts the new one.
        let forge_config = std::fs::read_to_string(self.folder.join(FORGE_FILE)).unwrap_or_default();
        let is_in_use = |path: &Path| forge_config.contains(&format!("\"{}\"", path.display()));
        let bytes = read(source)?;
        let first = self.folder.join(name);
        let second = self.folder.join(format!("{name}.2"));
        let is_same = |path: &Path| file::read_private(path).is_ok_and(|it| it == bytes);
        let takes_second = if is_in_use(&first) { !is_same(&first) } else { is_in_use(&second) && is_same(&second) };
        self.plan_file(if takes_second { second } else { first }, bytes)
    }

    /// Sets `git_hosts`, and plans the files with which the service logs in to git servers.
    fn add_login(&mut self, arguments: &Install, role: PartyRole) -> Result<(), Failure> {
        let FetchProtocols { uses_https, uses_ssh } = arguments.protocols(role)?;
        let mut stored = |file: &Option<PathBuf>, is_used: bool, name| {
            file.as_ref().filter(|_| is_used).map(|it| self.login_file(it, name)).transpose()
        };
        let with_stored_logins = Install {
            token_file: stored(&arguments.token_file, uses_https, "git.token")?,
            ssh_key: stored(&arguments.ssh_key, uses_ssh, "git-ssh.key")?,
            authority: stored(&arguments.authority, uses_https, "git-ca.pem")?,
            ..arguments.clone()
        };
        self.git_hosts = with_stored_logins.git_hosts()?;
        let settings: String = self.git_hosts.iter().map(|it| git_settings(it, role)).collect();
        let Some(home) = self.account.as_ref().map(|it| it.home.clone()) else {
            // Without an account, git's settings cannot be stored. That is no error if there are none, or for a
            // verifier, which finds its login in its own configuration.
            if arguments.known_hosts.is_none() && (settings.is_empty() || role == PartyRole::Verifier) {
                return Ok(());
            }
            let text = "cannot store --token-file, --ssh-key, --authority or --known-hosts for the service's account";
            return Err(Failure::new(ExitCode::Usage, text)
                .hint("install the service's package, and run enrol and install as root, without --folder"));
        };
        if !settings.is_empty() {
            self.files.push((self.folder.join(GIT_CONFIG), Zeroizing::new(settings.into_bytes())));
        }
        if let Some(source) = &arguments.known_hosts {
            self.copy(source, home.join(".ssh/known_hosts"))?;
        }
        Ok(())
    }

    /// Whether the file belongs to the account and is directly in `/run`. Such a file is in memory, and needs no copy.
    fn is_own_in_memory(&self, file: &Path) -> bool {
        file.parent() == Some(Path::new("/run")) && self.account.as_ref().is_some_and(|it| it.owns(file))
    }

    /// Takes over the options for `gate connect`. The service's account must be able to read the files that they name,
    /// so login files get planned copies, and the administrator's token is read into memory.
    fn add_connect_options(&mut self, options: &[String]) -> Result<(), Failure> {
        let mut arguments = options.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let (option, value) = argument.split_once('=').map_or((argument, None), |(option, it)| (option, Some(it)));
            // `None` means that the argument is passed on unchanged.
            let copy_name = match option {
                _ if self.account.is_none() => None,
                "--token-file" => Some("git.token"),
                "--ssh-key" => Some("git-ssh.key"),
                "--authority" => Some("git-ca.pem"),
                // The party's folder gets no copy of this token, so it needs no file name.
                ADMIN_TOKEN => Some(""),
                _ => None,
            };
            // The option's value follows the `=`, or else is the next argument.
            let name_and_source = copy_name.and_then(|name| Some((name, value.or_else(|| arguments.next())?)));
            match name_and_source {
                None => self.connect_options.push(argument.to_owned()),
                Some((_, source)) if option == ADMIN_TOKEN && self.is_own_in_memory(Path::new(source)) => {
                    self.connect_options.push(format!("{option}={source}"));
                }
                Some((_, source)) if option == ADMIN_TOKEN => {
                    self.admin_token = Some(Zeroizing::new(file::read_file(Path::new(source))?));
                }
                Some((name, source)) => {
                    let stored = self.login_file(Path::new(source), name)?;
                    // A copied ssh key needs its public key beside it.
                    if option == "--ssh-key" && stored != absolute(Path::new(source))? {
                        self.copy(Path::new(&format!("{source}.pub")), format!("{}.pub", stored.display()))?;
                    }
                    self.connect_options.push(format!("{option}={}", stored.display()));
                }
            }
        }
        Ok(())
    }

    /// Returns the options for `gate connect`. The relay's account can read the administrator's token until the caller
    /// drops the result.
    pub(super) fn connect_call(&self) -> Result<GateConnectCall, Failure> {
        let mut options = self.connect_options.clone();
        let (Some(account), Some(token)) = (&self.account, &self.admin_token) else {
            return Ok(GateConnectCall { options, _admin_token_folder: None });
        };
        // A running relay has a private /tmp, so it cannot see the token, although it has the same account.
        let folder = tempfile::tempdir_in("/tmp")
            .and_then(|folder| std::fs::set_permissions(folder.path(), Permissions::from_mode(0o711)).map(|()| folder))
            .map_err(|error| Failure::new(ExitCode::Error, format!("cannot create a folder in /tmp: {error}")))?;
        let path = folder.path().join("admin.token");
        file::create_file(&path, token, Access::Private)?;
        account.take_ownership(&path)?;
        options.push(format!("{ADMIN_TOKEN}={}", path.display()));
        Ok(GateConnectCall { options, _admin_token_folder: Some(folder) })
    }

    /// What the operator must do for a data folder outside the unit's folder.
    pub(super) fn data_warning(&self) -> Option<String> {
        let data = self.outside_data.as_ref()?;
        let account = self.account.as_ref()?;
        let chown = if account.owns(data) { "" } else { ", and give the folder to the service's account with chown" };
        let data = data.display();
        let home = account.home.display();
        Some(format!(
            "warning: the unit writes only below {home}: add ReadWritePaths={data} with systemctl edit{chown}"
        ))
    }

    /// The files that `gate connect` and `gate install` may change, with their content.
    pub(super) fn gate_files(&self, repo: Option<&Path>) -> Vec<(PathBuf, Vec<u8>)> {
        let hooks = repo.and_then(|repo| std::fs::read_dir(repo.join("hooks")).ok()).into_iter().flatten().flatten();
        let paths =
            hooks.map(|it| it.path()).chain(repo.map(|it| it.join("config"))).chain([self.folder.join(FORGE_FILE)]);
        paths
            .filter(|it| it.is_file())
            .filter_map(|path| Some((absolute(&path).ok()?, file::read_file(&path).ok()?)))
            .collect()
    }

    /// Creates the service's folders and the planned files, and gives them to the account. Returns the changed paths.
    pub(super) fn prepare(&self) -> Result<Vec<PathBuf>, Failure> {
        let mut written = Vec::new();
        if let Some(account) = &self.account {
            for folder in [&account.home].into_iter().chain(self.is_gate.then_some(&self.folder)) {
                if !account.owns(folder) {
                    written.push(folder.clone());
                }
                file::create_private_folder(folder)?;
                account.take_ownership(folder)?;
            }
            if let Some(data) = &self.outside_data
                && account.take_if_empty(data)?
            {
                written.push(data.clone());
            }
        }
        for (path, bytes) in &self.files {
            let account = self.account.as_ref();
            let is_up_to_date =
                file::read_private(path).is_ok_and(|it| it == *bytes) && account.is_none_or(|it| it.owns(path));
            if is_up_to_date {
                continue;
            }
            // The service could have put a link into a folder that it owns, so only its own account writes there.
            if let Some(account) =
                account.filter(|account| account.owns(&self.folder) || path.starts_with(&account.home))
            {
                account.store(path, bytes)?;
            } else {
                if let Some(parent) = path.parent() {
                    file::create_private_folder(parent)?;
                }
                file::replace_file(path, bytes, Access::Private)?;
                if let Some(account) = account {
                    account.take_ownership(path)?;
                }
            }
            written.push(path.clone());
        }
        let settings = self.folder.join(GIT_CONFIG);
        if let Some(account) = &self.account
            && settings.exists()
            && account.include_in_git(&settings)?
        {
            written.push(account.home.join(".gitconfig"));
        }
        Ok(written)
    }
}

/// Reads a given file, without its byte-order mark.
fn read(source: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let bytes = Zeroizing::new(file::read_file(source)?);
    let bytes = text::without_byte_order_mark(&bytes);
    if bytes.trim_ascii().is_empty() {
        let text = format!("{} is empty", source.display());
        return Err(Failure::new(ExitCode::Usage, text).hint("correct the file, and repeat the command"));
    }
    Ok(Zeroizing::new(bytes.to_vec()))
}

/// Returns the sections of a git configuration that log in to one server.
///
/// The token comes from an inline credential helper, because git's helper `store` would erase the token as soon as the
/// server rejects it once.
pub(crate) fn git_settings(host: &GitHost, role: PartyRole) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
    let shell_quoted = |path: &Path| format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"));
    // The URL up to its third slash, such as `https://example.com`.
    let server = quoted(&host.prefix.split('/').take(3).collect::<Vec<_>>().join("/"));
    let token = format!("$(tr -d '[:space:]' <{})", shell_quoted(&host.token_file));
    let helper = format!(r#"!f() {{ printf 'username=x-access-token\npassword=%s\n' "{token}"; }}; f"#);
    let mut ssh = format!("ssh -o BatchMode=yes -o IdentitiesOnly=yes -i {}", shell_quoted(&host.ssh_key));
    // A runner connects at least three times for each check, so it keeps its ssh connection open. The control socket is
    // in the home folder, which the sandbox of a check cannot see.
    if role == PartyRole::Runner {
        ssh = format!("{ssh} {KEEP_SSH_CONNECTION} -o ControlPath=~/.ssh-%C");
    }
    let sections = [
        (&host.token_file, format!("[credential {server}]\nhelper =\nhelper = {}\n", quoted(&helper))),
        (&host.authority, format!("[http {server}]\nsslCAInfo = {}\n", quoted(&host.authority.to_string_lossy()))),
        (&host.ssh_key, format!("[core]\nsshCommand = {}\n", quoted(&ssh))),
    ];
    sections.into_iter().filter(|(file, _)| !is_unset(file)).map(|(_, text)| text).collect()
}
