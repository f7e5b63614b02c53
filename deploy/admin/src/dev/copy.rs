//! Makes the protected copy for `redlatch dev --repo`: a bare clone of the user's repository with the hooks of the git
//! gate. Commits land in the copy, and not in the user's repository.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_client::git::{Git, USUAL_DEFAULTS, settings_around_caller};
use redlatch_client::{Failure, escape};
use redlatch_terminal::output;

use crate::kinds::{GATE, configurations, repository};
use crate::services::binary;

#[cfg(test)]
mod tests;

/// The beginning of the refs that follow the branches of `origin`.
const ORIGIN_PREFIX: &str = "refs/remotes/origin/";

/// Copies the branches, tags and Git LFS content of a repository, and installs the gate in the copy.
pub(super) fn copy(repo: &str, copy_path: &Path, organism: &Path) -> Result<(), Failure> {
    for note in copy_repository(repo, copy_path)? {
        output::note(&escape::line(&note));
    }
    install_gate(copy_path, organism, GATE.role)
}

/// Installs the hooks of every copy again. Hooks name the program that has installed them, and an older program cannot
/// read the intents of a newer feature level.
pub(super) fn renew_hooks(organism: &Path) -> Result<(), Failure> {
    for (gate, file) in configurations(organism, &GATE)? {
        if let Some(copy_path) = repository(&file, organism) {
            install_gate(&copy_path, organism, &gate)?;
        }
    }
    Ok(())
}

/// A repository on this machine.
struct LocalClone {
    git: Git,
    /// The top of its work tree, or its git directory.
    top: String,
}

struct DefaultBranch {
    name: String,
    /// Tells the user how the branch was found.
    reason: &'static str,
}

impl LocalClone {
    /// The repository that contains the folder `repo`. `None` if `repo` is a remote URL, or is outside any repository.
    fn find(repo: &str) -> Option<LocalClone> {
        let git = Git::in_folder(Path::new(repo.strip_prefix("file://").unwrap_or(repo)));
        let top = git
            .line(&["rev-parse", "--show-toplevel"])
            .or_else(|_| git.line(&["rev-parse", "--absolute-git-dir"]))
            .ok()?;
        Some(LocalClone { git: Git::in_folder(Path::new(&top)), top })
    }

    fn has(&self, reference: &str) -> bool {
        self.git.run(&["show-ref", "--verify", reference]).is_ok()
    }

    /// The URL or the absolute path of the remote that the clone came from.
    fn origin(&self) -> Option<String> {
        let name = self.git.promisor().unwrap_or("origin".to_owned());
        let url = self.git.line(&["config", "--get", &format!("remote.{name}.url")]).ok()?;
        let path = Path::new(&self.top).join(&url).canonicalize();
        Some(path.map_or(url, |it| it.display().to_string()))
    }

    /// `None` if the copy should keep the HEAD that it was cloned with. `is_from_origin` says that the copy was cloned
    /// from the origin of this repository.
    fn default_branch(&self, is_from_origin: bool) -> Option<DefaultBranch> {
        let target = self.git.line(&["symbolic-ref", &format!("{ORIGIN_PREFIX}HEAD")]).unwrap_or_default();
        if let Some(name) = target.strip_prefix(ORIGIN_PREFIX).filter(|_| self.has(&target)) {
            return Some(DefaultBranch { name: name.to_owned(), reason: "from origin/HEAD" });
        }
        // In a bare repository, HEAD names the default branch. In a work tree, it only names the branch in use.
        if is_from_origin || self.git.line(&["rev-parse", "--is-bare-repository"]).ok()? == "true" {
            return None;
        }
        let current = self.git.line(&["branch", "--show-current"]).ok()?;
        let usual = USUAL_DEFAULTS
            .into_iter()
            .filter(|name| self.has(&format!("refs/heads/{name}")) || self.has(&format!("{ORIGIN_PREFIX}{name}")));
        // Prefer the current branch: `false` sorts first.
        let name = usual.min_by_key(|it| *it != current)?;
        Some(DefaultBranch { name: name.to_owned(), reason: "by its name, because the clone has no origin/HEAD" })
    }

    /// The folder of the clone's Git LFS content.
    fn lfs_objects(&self) -> Result<PathBuf, Failure> {
        let common = self.git.line(&["rev-parse", "--path-format=absolute", "--git-common-dir"])?;
        let storage = self.git.for_remote().line(&["config", "--type=path", "lfs.storage"]);
        Ok(Path::new(&common).join(storage.as_deref().unwrap_or("lfs")).join("objects"))
    }
}

/// Makes the copy. Returns what the user should know about it.
fn copy_repository(repo: &str, copy_path: &Path) -> Result<Vec<String>, Failure> {
    let local = LocalClone::find(repo);
    let source = local.as_ref().map_or(repo, |it| &it.top);
    let origin = local.as_ref().and_then(LocalClone::origin);
    // A git gate needs the whole history. If the user's clone is shallow or partial, take the history from its origin.
    let is_incomplete = local.as_ref().is_some_and(|local| local.git.is_shallow() || local.git.promisor().is_some());
    let history_source = origin.as_deref().filter(|_| is_incomplete);
    let copy = clone(source, history_source, copy_path)?;
    let mut notes = Vec::from_iter(
        history_source.map(|_| format!("{source} lacks a part of its history, so the copy has that part from origin")),
    );
    let mut reason = "from HEAD";
    if let Some(local) = &local {
        if let Some(DefaultBranch { name, reason: why }) = local.default_branch(history_source.is_some()) {
            let branch = format!("refs/heads/{name}");
            if !local.has(&branch) {
                fetch(&copy, source, &[&format!("+{ORIGIN_PREFIX}{name}:{branch}")])?;
            }
            copy.run(&["symbolic-ref", "HEAD", &branch])?;
            reason = why;
        }
        let objects = local.lfs_objects()?;
        link_files(&objects, &copy_path.join("lfs/objects")).map_err(FileError::io("copy", &objects))?;
    }
    let branch = copy.line(&["symbolic-ref", "HEAD"]).map_err(|_| {
        let text = format!("cannot tell the default branch of {repo}, because its HEAD is detached");
        Failure::new(ExitCode::Usage, text).hint("switch to that branch, or run git remote set-head origin --auto")
    })?;
    notes.push(format!(
        "the default branch is {} ({reason}); commits land in a protected copy of your repository: {}",
        branch.trim_start_matches("refs/heads/"),
        copy_path.display()
    ));
    notes.extend(fetch_lfs(&copy, &branch, origin.as_deref().unwrap_or(source)));
    Ok(notes)
}

/// Clones `source`. If `history_source` is given, clones that repository instead, and then adds the branches and tags
/// of `source`.
fn clone(source: &str, history_source: Option<&str>, copy_path: &Path) -> Result<Git, Failure> {
    let settings = settings_around_caller();
    let connected = |git: Git| settings.iter().fold(git.for_remote(), |git, (name, value)| git.with(name, value));
    let options = ["clone", "-q", "--bare", "--no-local", "--template=", "--end-of-options"];
    let first = history_source.unwrap_or(source);
    let path = copy_path.to_string_lossy();
    let cloned = connected(Git::in_folder(Path::new("."))).run(&[&options[..], &[first, &path]].concat());
    cloned.map_err(|error| match history_source {
        Some(_) => {
            Failure::from(error).hint(format!("{source} lacks a part of its history, so its origin must answer"))
        }
        None => error.into(),
    })?;
    let copy = connected(Git::of_directory(copy_path));
    if history_source.is_some() {
        fetch(&copy, source, &["+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"])?;
    }
    if copy.is_shallow() { Err(shallow(source)) } else { Ok(copy) }
}

/// Fetches refs into the copy. Git only warns about a ref whose history is missing, so this function turns that warning
/// into an error.
fn fetch(copy: &Git, source: &str, refspecs: &[&str]) -> Result<(), Failure> {
    let options = ["fetch", "-q", "--no-tags", "--end-of-options", source];
    let output = copy.success(&[&options, refspecs].concat())?;
    if String::from_utf8_lossy(&output.stderr).contains("shallow roots are not allowed") {
        Err(shallow(source))
    } else {
        Ok(())
    }
}

fn shallow(source: &str) -> Failure {
    let text = format!("{source} is a shallow clone, and no origin has its history");
    Failure::new(ExitCode::Usage, text).hint("run git fetch --unshallow in it")
}

/// Fetches the Git LFS content of a branch that the copy still lacks. Returns a warning if that fails.
fn fetch_lfs(copy: &Git, branch: &str, from: &str) -> Option<String> {
    let search = ["grep", "-q", "-F", "filter=lfs", branch, "--", "*.gitattributes"];
    // The search fails if the branch does not use Git LFS.
    copy.clone().with("GIT_LITERAL_PATHSPECS", "0").run(&search).ok()?;
    let setting = format!("remote.source.url={from}");
    let error = copy.run(&["-c", &setting, "lfs", "fetch", "source", branch]).err()?;
    Some(format!(
        "WARNING: the copy lacks content of Git LFS, so a clone of it fails: {error}. Install git-lfs, run git lfs \
         fetch --all in your clone, and make a new organism"
    ))
}

/// Hard-links or else copies all files below `from`, if that folder exists. Links are safe here, because Git LFS never
/// changes a stored file.
fn link_files(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_files(&from, &to)?
        } else {
            fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))?
        }
    }
    Ok(())
}

fn install_gate(copy_path: &Path, organism: &Path, gate: &str) -> Result<(), Failure> {
    // The hooks store this path. If it contained `..`, it would only work as long as the current folder exists.
    let organism = organism.canonicalize().map_err(FileError::io("find", organism))?;
    let mut install = Command::new(binary("redlatch")?);
    install.env_remove("REDLATCH_CONFIG").arg("--dir").arg(organism);
    install.args(["--as", gate, "gate", "install", "--repo"]).arg(copy_path);
    let failed = |what: String| Failure::new(ExitCode::Error, format!("cannot install the git gate: {what}"));
    let output = install.output().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    Ok(())
}
