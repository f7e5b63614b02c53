//! Computes the sandbox settings with which a check can run the same programs as the user's terminal.
//!
//! The sandbox mounts this machine's toolchains for reading. It hides the user's clone and every installed copy of the
//! project, so that the check tests the commit and no other version. The runner replaces `$CHECKOUT` in the settings
//! with the folder in which it checks out the commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use redlatch_project::InstalledNames;

use crate::found::configs::runner::SandboxSection;

/// Reads a variable of the user.
pub(crate) type VariableReader<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Variables that name the folder of a toolchain, each with its default in the home folder.
const TOOLCHAIN_VARIABLES: [(&str, Option<&str>); 6] = [
    ("RUSTUP_HOME", Some(".rustup")),
    ("PYENV_ROOT", Some(".pyenv")),
    ("VOLTA_HOME", Some(".volta")),
    ("ASDF_DATA_DIR", Some(".asdf")),
    ("JAVA_HOME", None),
    ("GOROOT", None),
];
/// Variables that lead package managers to a proxy, a mirror or its certificate authority.
const NETWORK_VARIABLES: [&str; 15] = [
    "http_proxy",
    "https_proxy",
    "no_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
    "SSL_CERT_FILE",
    "REQUESTS_CA_BUNDLE",
    "PIP_CERT",
    "NODE_EXTRA_CA_CERTS",
    "PIP_INDEX_URL",
    "UV_DEFAULT_INDEX",
    "npm_config_registry",
    "COREPACK_NPM_REGISTRY",
    "GOPROXY",
];
/// The variables of a sandbox whose values depend on the project and its check.
pub(crate) const PROJECT_VARIABLES: [&str; 4] = ["CARGO_HOME", "CARGO_NET_OFFLINE", "CARGO_TARGET_DIR", "PYTHONPATH"];

/// What must be known about the user's machine to compute a sandbox.
pub(crate) struct UserMachine<'a> {
    pub(crate) variables: VariableReader<'a>,
    /// The work trees of the user's clone, with symbolic links resolved.
    pub(crate) work_trees: &'a [PathBuf],
    pub(crate) names: &'a InstalledNames,
    pub(crate) organism: &'a Path,
}

/// A variable of the user that a check gets too.
struct PassedVariable {
    name: &'static str,
    value: PathBuf,
    /// What the sandbox must mount for the value to work.
    mount: Option<PathBuf>,
}

impl UserMachine<'_> {
    fn home(&self) -> PathBuf {
        (self.variables)("HOME").unwrap_or_default().into()
    }

    /// Translates a path in the user's clone to the same path below `$CHECKOUT`. `None` for a path outside the clone.
    /// Also `None` inside a Python virtual environment, which counts as a toolchain and not as part of the project.
    fn in_checkout(&self, path: &Path) -> Option<PathBuf> {
        let real = path.canonicalize().unwrap_or(path.to_owned());
        let inner = self
            .work_trees
            .iter()
            .filter_map(|it| real.strip_prefix(it).ok())
            .min_by_key(|it| it.components().count())?;
        let mut above = real.ancestors().take(inner.components().count());
        (!above.any(|it| it.join("pyvenv.cfg").exists())).then(|| Path::new("$CHECKOUT").join(inner))
    }

    /// Whether a sandbox may mount this folder. It must contain neither the organism nor the home folder, and must not
    /// be part of the project.
    pub(crate) fn may_mount(&self, folder: &Path) -> bool {
        !self.organism.starts_with(folder) && !self.home().starts_with(folder) && self.in_checkout(folder).is_none()
    }

    fn path_folders(&self) -> Vec<PathBuf> {
        let listed = (self.variables)("PATH").unwrap_or_default();
        std::env::split_paths(&listed).filter(|folder| folder.is_absolute() && folder.is_dir()).collect()
    }

    /// The sandbox for a check with this command and setup. `may_download` applies to the command, not to the setup.
    pub(crate) fn sandbox(&self, command: &str, setup: &str, may_download: bool) -> SandboxSection {
        let home = self.home();
        let listed = self.path_folders();
        let path = listed.iter().map(|folder| self.in_checkout(folder).unwrap_or(folder.clone()));
        let path = std::env::join_paths(path).unwrap_or_default();
        let mut environment = BTreeMap::from([("PATH".to_owned(), path.to_string_lossy().into_owned())]);
        let mut set = |name: &str, value: &dyn AsRef<Path>| {
            environment.insert(name.to_owned(), value.as_ref().display().to_string())
        };

        let outside_project = Vec::from_iter(listed.into_iter().filter(|it| self.in_checkout(it).is_none()));
        let mut installations = Vec::from_iter(outside_project.iter().flat_map(|it| installation(it, &home)));
        let linked = Vec::from_iter(outside_project.iter().flat_map(|it| link_targets(it, &home)));
        for PassedVariable { name, value, mount } in self.passed_variables() {
            set(name, &value);
            installations.extend(mount);
        }
        let cargo = (self.variables)("CARGO_HOME").map_or(home.join(".cargo"), PathBuf::from);
        let is_offline = !may_download && setup.is_empty();
        // Nothing can download crates, so cargo must use those that the user has downloaded.
        if is_offline && cargo.is_dir() {
            set("CARGO_HOME", &cargo);
            installations.extend(["registry", "git"].map(|it| cargo.join(it)));
        }
        let [is_cargo, is_go] = ["cargo", "go"].map(|name| command.split_whitespace().any(|it| it == name));
        if is_go {
            set("GOCACHE", &"$HOME/go-build");
        }
        if is_cargo {
            set("CARGO_TARGET_DIR", &"$HOME/target");
            set("CARGO_NET_OFFLINE", &is_offline.to_string());
        }
        let mut hidden = self.installed_copies(&installations, &linked);
        // Without a setup, nothing installs the commit's packages, so Python must import them from the checkout.
        if setup.is_empty() && !self.names.modules.is_empty() {
            set("PYTHONPATH", &if self.names.has_src { "$CHECKOUT/src" } else { "$CHECKOUT" });
        }
        hidden.extend_from_slice(self.work_trees);
        installations.extend(linked);
        // The project stays hidden even if a mounted folder contains it. So a toolchain inside the project needs its
        // own entry, and must not be merged into such a folder.
        let (in_project, elsewhere) =
            installations.into_iter().partition(|folder| self.work_trees.iter().any(|tree| folder.starts_with(tree)));
        let toolchains = [elsewhere, in_project].map(|folders| outermost(folders, |it| self.may_mount(it))).concat();
        SandboxSection {
            toolchains,
            hidden,
            network: may_download,
            cache: is_cargo || is_go || may_download,
            environment,
        }
    }

    fn passed_variables(&self) -> Vec<PassedVariable> {
        let home = self.home();
        let value = |name| (self.variables)(name).map(PathBuf::from);
        let roots = TOOLCHAIN_VARIABLES.into_iter().filter_map(|(name, default)| {
            let folder = value(name).or(default.map(|it| home.join(it))).filter(|it| it.is_dir())?;
            Some(PassedVariable { name, value: folder.clone(), mount: Some(folder) })
        });
        // A value with a login is not passed on, because the code under test can read the variables.
        let network_variables = NETWORK_VARIABLES.into_iter().filter_map(|name| {
            let value = value(name).filter(|value| !value.to_string_lossy().contains('@'))?;
            let must_mount_file = value.is_absolute() && value.is_file() && !value.starts_with("/etc/ssl/certs");
            Some(PassedVariable { name, value: value.clone(), mount: must_mount_file.then_some(value) })
        });
        let user = Some(home.join(".local")).filter(|it| !site_packages(it).is_empty());
        let pip_variable = user.map(|base| PassedVariable {
            name: "PYTHONUSERBASE",
            value: base.clone(),
            mount: Some(base.join("lib")),
        });
        roots.chain(network_variables).chain(pip_variable).collect()
    }

    /// Finds the installed copies of the project, which the sandbox must hide. Searches `installations`, and the
    /// `linked` installations to which links in the `PATH` lead.
    fn installed_copies(&self, installations: &[PathBuf], linked: &[PathBuf]) -> Vec<PathBuf> {
        let InstalledNames { modules, packages, .. } = self.names;
        // Search a linked installation only if it is named after the project. The environment of another program may
        // need the project as a library.
        let linked_to_project = linked.iter().filter(|folder| packages.iter().any(|name| folder.ends_with(name)));
        let versions = installations.iter().flat_map(|it| entries(&it.join("versions")));
        let user = self.home().join(".local");
        let mut copies = BTreeSet::new();
        for folder in installations.iter().chain(linked_to_project).cloned().chain(versions).chain([user]) {
            for site in site_packages(&folder) {
                copies.extend(modules.iter().flat_map(|module| [site.join(module), site.join(format!("{module}.py"))]));
            }
            let holds_installed_programs =
                folder.ends_with(".cargo/bin") || (folder.ends_with("go/bin") && !folder.join("go").exists());
            let packages = packages.iter().map(|package| {
                if holds_installed_programs {
                    folder.join(package)
                } else {
                    folder.join("lib/node_modules").join(package)
                }
            });
            copies.extend(packages);
        }
        copies.into_iter().filter(|copy| copy.exists() && self.in_checkout(copy).is_none()).collect()
    }
}

/// Lets cargo download again: removes the variables that make it work offline from the user's `CARGO_HOME`.
pub(crate) fn end_offline_use(sandbox: &mut SandboxSection) {
    let registry = sandbox.environment.get("CARGO_HOME").map(|it| Path::new(it).join("registry"));
    if registry.is_some_and(|registry| sandbox.toolchains.contains(&registry) || !registry.exists()) {
        sandbox.environment.retain(|name, _| !["CARGO_HOME", "CARGO_NET_OFFLINE"].contains(&name.as_str()));
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path())
}

/// The folders in which an installation has packages of Python.
fn site_packages(installation: &Path) -> Vec<PathBuf> {
    let is_python = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("python"));
    let versions = entries(&installation.join("lib")).filter(is_python);
    versions
        .flat_map(|version| [version.join("site-packages"), version.join("dist-packages")])
        .filter(|it| it.is_dir())
        .collect()
}

/// What the programs in a folder of `PATH` need: the folder, the libraries beside it, and their interpreter.
fn installation(folder: &Path, home: &Path) -> Vec<PathBuf> {
    let with_parent = |folder: &Path| {
        let is_program_folder = ["bin", "shims"].iter().any(|it| folder.ends_with(it));
        // These parent folders also hold credentials, so only their `lib` is mounted.
        let is_private = |parent: &&Path| *parent == home || parent.ends_with(".cargo") || parent.ends_with(".local");
        match folder.parent().filter(|_| is_program_folder) {
            Some(parent) if is_private(&parent) => vec![folder.to_owned(), parent.join("lib")],
            Some(parent) if is_installation(parent) => vec![folder.to_owned(), parent.to_owned()],
            _ => vec![folder.to_owned()],
        }
    };
    // The interpreter of a virtual environment is a link to another installation, perhaps through further links.
    let links = ["python", "python3"].map(|it| folder.join(it));
    let interpreters = links.iter().flat_map(|link| [link.read_link().ok(), link.canonicalize().ok()]).flatten();
    let interpreters = Vec::from_iter(interpreters.filter(|it| it.is_absolute()));
    let interpreter_folders = interpreters.iter().filter_map(|it| it.parent()).flat_map(with_parent);
    with_parent(folder).into_iter().chain(interpreter_folders).collect()
}

/// The paths that the sandbox must mount for the symbolic links in a folder of `PATH`, such as the links that pipx
/// creates. If a link leads into the `bin` of an installation, that is the whole installation. Otherwise it is only the
/// target file.
fn link_targets(folder: &Path, home: &Path) -> Vec<PathBuf> {
    let targets = entries(folder).filter(|it| it.is_symlink()).filter_map(|it| it.canonicalize().ok());

    let needed = targets.filter(|target| target.is_file() && !is_system(target)).flat_map(|target| {
        match target.parent().filter(|parent| parent.ends_with("bin") && parent.parent().is_some_and(is_installation)) {
            Some(programs) => installation(programs, home),
            None => vec![target],
        }
    });
    needed.collect()
}

/// Whether the parent of a `bin` or `shims` folder is an installation, which holds the files that these programs need.
/// Any other parent must not be mounted, because it may hold credentials or be a project.
fn is_installation(folder: &Path) -> bool {
    let has = |name: &str| folder.join(name).exists();
    ["pyvenv.cfg", "libexec", "versions", "pkg/tool"].into_iter().any(has) || (has("lib") && !has(".git"))
}

/// Whether every sandbox mounts this path.
fn is_system(path: &Path) -> bool {
    ["/usr", "/bin", "/sbin", "/lib"].iter().any(|it| path.starts_with(it))
}

/// Keeps the folders that exist, are allowed, and are not system folders. Then drops each folder that lies inside
/// another folder of the result.
pub(crate) fn outermost(folders: Vec<PathBuf>, is_allowed: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let plain = folders.iter().map(|folder| folder.components().collect::<PathBuf>());
    let folders: BTreeSet<PathBuf> =
        plain.filter(|folder| folder.exists() && !is_system(folder) && is_allowed(folder)).collect();
    let is_outermost = |folder: &&PathBuf| !folder.ancestors().skip(1).any(|above| folders.contains(above));
    folders.iter().filter(is_outermost).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_whole_installations_but_no_credentials_and_no_copy_of_the_project() {
        let folder = tempfile::tempdir().expect("a folder");
        let home = folder.path().canonicalize().expect("a path");
        let inside = |name: &str| home.join(name);
        let (copy, lint) = ("app/.venv/lib/python3.11/site-packages/calc", ".local/share/pipx/venvs/lint");
        let files = format!(
            ".cargo/bin/calc .local/lib/python3.11/site-packages/six.py .local/bin/a .nvm/v20/bin/node .nvm/v20/lib/a .docker/bin/a app/bin/calc \
             app/.venv/bin/pytest app/.venv/pyvenv.cfg {copy}/a.py {lint}/bin/lint {lint}/pyvenv.cfg dotfiles/bin/own \
             sdk/bin/go sdk/pkg/tool/link"
        );
        for file in files.split(' ').map(inside) {
            fs::create_dir_all(file.parent().expect("a folder")).and_then(|()| fs::write(file, "")).expect("written");
        }
        for (target, name) in
            [(&*format!("{lint}/bin/lint"), "lint"), ("dotfiles/bin/own", "own"), ("app/bin/calc", "calc")]
        {
            std::os::unix::fs::symlink(inside(target), inside(".local/bin").join(name)).expect("linked");
        }
        let path = ["app/bin", "app/.venv/bin", ".cargo/bin", ".docker/bin", ".local/bin", ".nvm/v20/bin", "sdk/bin"]
            .map(inside);
        let path = std::env::join_paths(path).expect("plain").into_string().ok();
        let names =
            InstalledNames { modules: ["calc".to_owned()].into(), has_src: true, packages: ["calc".to_owned()].into() };
        let machine = UserMachine {
            variables: &|name| match name {
                "HOME" => Some(home.display().to_string()),
                "PATH" => path.clone(),
                "https_proxy" => Some("http://me:secret@proxy".to_owned()),
                _ => None,
            },
            work_trees: &[inside("app")],
            names: &names,
            organism: &inside("organism"),
        };
        let may_download = false;
        let sandbox = machine.sandbox("pytest", "", may_download);
        let shown = [
            ".cargo/bin",
            ".docker/bin",
            ".local/bin",
            ".local/lib",
            lint,
            ".nvm/v20",
            "dotfiles/bin/own",
            "sdk",
            "app/.venv",
        ];
        assert_eq!(sandbox.toolchains, shown.map(inside));
        assert_eq!(sandbox.hidden, [".cargo/bin/calc", copy, "app"].map(inside));
        assert!(sandbox.environment["PATH"].starts_with("$CHECKOUT/bin:"));
        assert_eq!(sandbox.environment["PYTHONPATH"], "$CHECKOUT/src");
        assert!(!sandbox.environment.contains_key("https_proxy"));
    }
}
