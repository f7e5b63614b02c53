//! `redlatch attach`: adds the MCP server, an instruction and the hook to the files of a project, or removes them.
//!
//! These files configure an agent host, such as Claude Code. The instruction tells the agent to use redlatch's tools.
//! The optional hook makes the host ask `redlatch hook` before each tool call.
//!
//! The command first computes all edits in memory, and then writes the files.

mod edit;
pub(crate) mod shell;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::answer::AttachedProject;
use redlatch_client::git::Git;
use redlatch_client::{ExitCode, Failure, environment};
use redlatch_terminal::{CommonOptions, ExitResult, output};

use crate::argument_types::usage;
use crate::context;
use crate::host::{AgentHost, AgentHostLayout, INSTRUCTION};

/// How long the nodes may take to say whose key this is.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(3);
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Options of `redlatch attach`.
#[derive(Args)]
pub struct Attach {
    /// The agent's host.
    host: AgentHost,
    /// Also block the agent's tool calls while a stop covers it, and its pushes to protected branches.
    #[arg(long)]
    hook: bool,
    /// Remove what this command has added.
    #[arg(long, conflicts_with = "hook")]
    undo: bool,
}

/// The edited files of a project, by their real paths.
struct ProjectEdits {
    root: PathBuf,
    files: BTreeMap<PathBuf, FileEdit>,
}

/// The text of an absent file is empty.
struct FileEdit {
    before: String,
    after: String,
}

struct ProjectFile {
    /// With symbolic links resolved.
    path: PathBuf,
    /// With the edits so far.
    text: String,
}

impl Attach {
    /// The name for this agent in a development organism. `None` with `--undo`.
    pub fn default_agent_name(&self) -> Option<&'static str> {
        (!self.undo).then(|| self.host.layout().name)
    }

    /// Edits the files of the project in the current folder. If any file cannot be edited, no file changes.
    ///
    /// # Errors
    /// [`Failure`] that names the file, or if the configuration is not an agent's.
    pub async fn run(&self, common: &CommonOptions) -> ExitResult {
        let command = if self.undo { None } else { Some(agent_command_line(common).await?) };
        let root = Git::in_folder(Path::new(".")).line(&["rev-parse", "--show-toplevel"]);
        let root = root.map_err(|error| Failure::from(error).hint("run this command in the agent's clone"))?;
        let root = Path::new(&root).canonicalize().map_err(FileError::io("find", Path::new(&root)))?;
        let mut edits = ProjectEdits { root, files: BTreeMap::new() };
        self.plan(&mut edits, command.as_deref())?;
        self.keep_out_of_commits(&mut edits)?;
        let answer = AttachedProject { host: self.host.layout().name.to_owned(), changed: edits.write()? };
        common.print(&answer, |project| match project.changed.as_slice() {
            [] => "nothing to change\n".to_owned(),
            changed => output::lines(&Vec::from_iter(changed.iter().map(|file| ("changed", file.clone())))),
        })?;
        if !self.undo {
            output::note(&format!(
                "next: start {} in this project, and say yes if it asks whether to trust the changed files",
                answer.host
            ));
        }
        Ok(0)
    }

    /// Keeps the files that name this machine's paths and this agent out of commits, or ends that if they no longer do.
    /// An untracked file is listed in git's `info/exclude`. In a tracked file, git is told to ignore the local edit.
    fn keep_out_of_commits(&self, edits: &mut ProjectEdits) -> Result<(), Failure> {
        let git = Git::in_folder(&edits.root);
        let AgentHostLayout { servers, hooks, .. } = self.host.layout();
        let exclude = git.line(&["rev-parse", "--path-format=absolute", "--git-path", "info/exclude"])?;
        for name in BTreeSet::from([servers, hooks]) {
            let ProjectFile { path, text } = edits.read(name)?;
            let is_private = (name == servers && edit::has_server(self.host, &text))
                || (name == hooks && edit::has_hook(self.host, &text));
            let is_edited = edits.files.get(&path).is_some_and(|file| file.before != file.after);
            let real_name = path.strip_prefix(&edits.root).unwrap_or(&path).to_string_lossy().into_owned();
            if (is_private || is_edited) && !git.line(&["ls-files", "--", &real_name])?.is_empty() {
                let option = if is_private { "--skip-worktree" } else { "--no-skip-worktree" };
                git.run(&["update-index", option, "--", &real_name])?;
                if is_private {
                    output::note(&format!(
                        "git tracks {real_name}, and now ignores its local changes; to commit or pull a change of that \
                         file, add --undo to this command, and attach again afterwards"
                    ));
                }
            }
            let lines = format!("\n# redlatch attach\n/{real_name}\n");
            edits.change(&exclude, |text| {
                Ok(match (is_private, text.contains(&lines)) {
                    (true, true) => text.to_owned(),
                    (true, false) => format!("{text}{lines}"),
                    (false, _) => text.replace(&lines, ""),
                })
            })?;
        }
        Ok(())
    }

    /// Computes the edits of the host's files. `command` is the command line that starts `redlatch` as the agent. If it
    /// is `None`, the edits remove what `attach` has added.
    fn plan(&self, edits: &mut ProjectEdits, command: Option<&[String]>) -> Result<(), Failure> {
        let host = self.host;
        let layout = self.host.layout();
        edits.change(layout.servers, |text| edit::server(host, text, command))?;
        // Update or remove a hook that is already installed, even without `--hook`.
        if self.hook || edit::has_hook(host, &edits.read(layout.hooks)?.text) {
            edits.change(layout.hooks, |text| edit::hook(host, text, command))?;
        }
        // Hosts can share one file of instructions, also through a link. So keep the instruction as long as any
        // attached host reads this file.
        let instructions = edits.instructions_of(host)?;
        let instructions_path = edits.real_path(instructions)?;
        let is_needed = AgentHost::value_variants().iter().any(|other| {
            let is_attached = edits.read(other.layout().servers).is_ok_and(|file| edit::has_server(*other, &file.text));
            let path = edits.instructions_of(*other).and_then(|it| edits.real_path(it));
            is_attached && path.is_ok_and(|it| it == instructions_path)
        });
        edits.change(instructions, |text| edit::instruction(text, is_needed.then_some(INSTRUCTION)))?;
        if instructions != layout.instructions {
            // Release 1.1.0 has created this file with nothing but the instruction.
            edits.change(layout.instructions, |text| edit::instruction(text, None))?;
        }
        Ok(())
    }
}

/// The command line with which a host starts `redlatch`: the program and its global options. The configuration is given
/// as an absolute path, because hosts start the program in other folders, and without this shell's variables.
async fn agent_command_line(common: &CommonOptions) -> Result<Vec<String>, Failure> {
    let common = context::absolute(common)?;
    let client = common.client("agent")?.with_deadline(IDENTITY_TIMEOUT);
    // Refuse a key that is not an agent's, but go on if the nodes are unavailable.
    match context::check_agent(&client).await {
        Err(failure) if failure.code != ExitCode::Unavailable => return Err(failure),
        _ => {}
    }
    let this_program = std::env::current_exe().and_then(|it| it.canonicalize());
    let this_program = this_program.map_err(FileError::io("find", Path::new("redlatch")))?;
    let folders = environment::variable("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&folders).find_map(|folder| folder.join("redlatch").canonicalize().ok());
    let program = if on_path.as_ref() == Some(&this_program) { PathBuf::from("redlatch") } else { this_program };
    let mut words = vec![program];
    match (common.config, common.dir) {
        (Some(file), _) => words.extend(["--config".into(), file]),
        (None, Some(folder)) => {
            words.extend(["--dir".into(), folder]);
            words.extend(common.subject.into_iter().flat_map(|it| ["--as".into(), it.into()]));
        }
        (None, None) => {
            return Err(usage("the host needs a configuration file").hint("pass --config or --dir"));
        }
    }
    let text = |word: PathBuf| {
        word.into_os_string().into_string().map_err(|path| usage(format!("the path {path:?} is not UTF-8")))
    };
    words.into_iter().map(text).collect()
}

impl ProjectEdits {
    /// The path of the file `name`, with symbolic links resolved. Refuses a link that leads out of the project or into
    /// `.git`, because a cloned repository must not choose which files are written.
    fn real_path(&self, name: &str) -> Result<PathBuf, Failure> {
        let mut path = self.root.clone();
        for part in Path::new(name) {
            path.push(part);
            if path.is_symlink() {
                let real = path.canonicalize().ok();
                path = real
                    .filter(|real_path| {
                        real_path.starts_with(&self.root) && !real_path.starts_with(self.root.join(".git"))
                    })
                    .ok_or_else(|| {
                        usage(format!("{} is a link that leads to no file of this project", path.display()))
                            .hint("replace the link, or edit the file by hand")
                    })?;
            }
        }
        Ok(path)
    }

    /// The file of instructions that a host reads in this project. Claude Code reads `AGENTS.md` only while there is no
    /// `CLAUDE.md`, so a new `CLAUDE.md` would hide the project's own instructions.
    fn instructions_of(&self, host: AgentHost) -> Result<&'static str, Failure> {
        const SHARED: &str = "AGENTS.md";
        let own = host.layout().instructions;
        let own_file = self.read(own)?;
        let has_only_ours = edit::instruction(&own_file.text, None).is_ok_and(|it| it.is_empty());
        let shared_file = self.read(SHARED)?;
        let uses_shared = host == AgentHost::Claude
            && has_only_ours
            && !shared_file.text.is_empty()
            && own_file.path != shared_file.path;
        Ok(if uses_shared { SHARED } else { own })
    }

    fn read(&self, name: &str) -> Result<ProjectFile, Failure> {
        let path = self.real_path(name)?;
        let text = match self.files.get(&path) {
            Some(edited) => edited.after.clone(),
            None if !path.exists() => String::new(),
            None => String::from_utf8(file::read_at_most(&path, FILE_BYTES_MAX)?)
                .map_err(|_| usage(format!("{name} is not UTF-8")).hint("save it as UTF-8"))?,
        };
        Ok(ProjectFile { path, text })
    }

    /// Applies `edit` to the text of a file, in memory only.
    fn change(&mut self, name: &str, edit: impl FnOnce(&str) -> Result<String, String>) -> Result<(), Failure> {
        let ProjectFile { path, text } = self.read(name)?;
        let edited = edit::keeping_encoding(&text, edit).map_err(|why| {
            usage(format!("cannot edit {name}: {why}"))
                .hint("correct that file, and run this command again; no file has changed")
        })?;
        self.files.entry(path).or_insert(FileEdit { before: text, after: String::new() }).after = edited;
        Ok(())
    }

    /// Writes the changed files, and returns their names. Deletes a file that the edits have left empty.
    fn write(&self) -> Result<Vec<String>, Failure> {
        let mut changed = Vec::new();
        for (path, FileEdit { after: text, .. }) in self.files.iter().filter(|(_, file)| file.before != file.after) {
            let folder = path.parent().unwrap_or(&self.root);
            if text.is_empty() {
                std::fs::remove_file(path).map_err(FileError::io("remove", path))?;
                if folder != self.root {
                    std::fs::remove_dir(folder).ignore("this fails unless the folder is empty");
                }
            } else {
                std::fs::create_dir_all(folder).map_err(FileError::io("create", folder))?;
                file::replace_file(path, text.as_bytes(), Access::Public)?;
            }
            changed.push(path.strip_prefix(&self.root).unwrap_or(path).display().to_string());
        }
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn attach(root: &Path, host: AgentHost, undo: bool) -> Result<Vec<String>, Failure> {
        let mut edits = ProjectEdits { root: root.canonicalize().unwrap(), files: BTreeMap::new() };
        let command = ["redlatch".to_owned()];
        Attach { host, hook: !undo, undo }.plan(&mut edits, (!undo).then_some(&command))?;
        edits.write()
    }

    #[test]
    fn a_repeat_changes_nothing_and_undo_leaves_nothing() {
        let root = tempfile::tempdir().unwrap();
        for host in AgentHost::value_variants() {
            let changed = attach(root.path(), *host, false).unwrap();
            assert!(changed.len() >= 2, "{changed:?}");
            assert_eq!(attach(root.path(), *host, false).unwrap(), [""; 0]);
            assert_eq!(attach(root.path(), *host, true).unwrap(), changed);
            assert_eq!(root.path().read_dir().unwrap().count(), 0, "{host:?}");
        }
    }

    #[test]
    fn a_shared_instruction_stays_until_its_last_host_leaves() {
        let root = tempfile::tempdir().unwrap();
        let (root, shared) = (root.path(), root.path().join("AGENTS.md"));
        std::fs::write(&shared, "# Rules\n").unwrap();
        symlink("AGENTS.md", root.join("CLAUDE.md")).unwrap();
        for (host, undo) in [(AgentHost::Claude, false), (AgentHost::Codex, false), (AgentHost::Claude, true)] {
            attach(root, host, undo).unwrap();
            assert_eq!(std::fs::read_to_string(&shared).unwrap().matches("redlatch guards").count(), 1);
        }
        attach(root, AgentHost::Codex, true).unwrap();
        assert_eq!(std::fs::read_to_string(root.join("CLAUDE.md")).unwrap(), "# Rules\n");
    }

    #[test]
    fn claude_keeps_the_instructions_in_agents_md() {
        let root = tempfile::tempdir().unwrap();
        let (root, shared) = (root.path(), root.path().join("AGENTS.md"));
        // This leaves the file that release 1.1.0 has always written.
        attach(root, AgentHost::Claude, false).unwrap();
        std::fs::write(&shared, "# Rules\n").unwrap();
        attach(root, AgentHost::Claude, false).unwrap();
        let text = std::fs::read_to_string(&shared).unwrap();
        assert!(text.starts_with("# Rules\n") && text.contains("redlatch guards"), "{text}");
        assert!(!root.join("CLAUDE.md").exists());
        attach(root, AgentHost::Claude, true).unwrap();
        assert_eq!(std::fs::read_to_string(&shared).unwrap(), "# Rules\n");
    }

    #[test]
    fn no_commit_takes_the_private_files_along_even_if_git_tracks_them() {
        let root = tempfile::tempdir().unwrap();
        let git = Git::in_folder(root.path());
        std::fs::write(root.path().join(".mcp.json"), "{\n  \"mcpServers\": {\n    \"own\": {}\n  }\n}\n").unwrap();
        for line in ["init -q", "add -A", "-c user.name=a -c user.email=a@example.com commit -qm first"] {
            git.run(&Vec::from_iter(line.split(' '))).unwrap();
        }
        for undo in [false, true] {
            for host in AgentHost::value_variants() {
                let mut edits = ProjectEdits { root: root.path().canonicalize().unwrap(), files: BTreeMap::new() };
                let attach = Attach { host: *host, hook: !undo, undo };
                attach.plan(&mut edits, (!undo).then_some(&["redlatch".to_owned()])).unwrap();
                attach.keep_out_of_commits(&mut edits).unwrap();
                edits.write().unwrap();
            }
            let added = git.line(&["add", "-A", "--dry-run"]).unwrap();
            assert!(added.lines().all(|it| it.ends_with(".md'")), "{added}");
        }
        assert_eq!(git.line(&["ls-files", "-t"]).unwrap(), "H .mcp.json");
    }

    #[test]
    fn broken_syntax_or_a_link_to_the_outside_changes_no_file() {
        let [root, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let root = root.path();
        symlink(outside.path(), root.join(".cursor")).unwrap();
        std::fs::create_dir(root.join(".claude")).unwrap();
        std::fs::write(root.join(".claude/settings.local.json"), "{\n  \"a\": [\n").unwrap();
        for (host, cause) in [(AgentHost::Claude, "line"), (AgentHost::Cursor, "is a link")] {
            let failure = attach(root, host, false).unwrap_err();
            assert!(failure.text.contains(cause), "{failure}");
        }
        assert_eq!((root.read_dir().unwrap().count(), outside.path().read_dir().unwrap().count()), (2, 0));
    }
}
