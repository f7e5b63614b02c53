//! Reads the change that a landing makes, from a clone that the person has chosen.
//!
//! ```text
//!   repository of --repo ─▶ fetch old and new commit ─▶ temporary bare clone ─▶ commits hashed again ─▶ git diff-tree
//! ```
//!
//! Git computes the id of every object that it fetches. So a wrong clone can only fail, but not show another change.
//! The temporary clone has no attributes, hooks or filters, so nothing in the change can hide or run anything.

use std::path::Path;
use std::time::Duration;

use redlatch_client::Failure;
use redlatch_client::git::{Git, GitError, ObjectFormat, ObjectId};
use redlatch_link::exit::ExitCode;
use redlatch_types::Bytes;
use redlatch_types::records::LandPayload;

use crate::diff::{self, FileChange};

/// Refs of candidates in the repository of a gate.
const CANDIDATES: &str = "refs/redlatch/candidate/";
/// How long fetching both commits may take.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
/// How long each other call of git may take.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Largest patch that is shown, in bytes.
pub(super) const PATCH_BYTES_MAX: u64 = 512 * 1024;
/// Largest list of changed files that is read, in bytes.
const LIST_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Largest commit object that is read, in bytes. It has the author and the message.
const COMMIT_BYTES_MAX: u64 = 64 * 1024;

/// Most changed files that are listed.
pub(super) const FILES_MAX: usize = 1_000;

/// Compares two trees. No setting, attribute or program can change the result.
const COMPARE: [&str; 8] = [
    "diff-tree",
    "-r",
    "--find-renames",
    "--no-color",
    "--no-ext-diff",
    "--no-textconv",
    "--submodule=short",
    "--ignore-submodules=none",
];

/// The commit of a landing, and what it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) commit: Commit,
    /// Whether the commit directly follows the old head. Otherwise there are more commits between the two.
    pub(super) follows_directly: bool,
    pub(super) files: Vec<FileChange>,
}

impl Change {
    /// Whether a person can read the whole change on the page.
    pub(super) fn is_readable(&self) -> bool {
        self.files.len() <= FILES_MAX && self.files.iter().all(FileChange::is_readable)
    }
}

/// What a commit says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Commit {
    pub(super) parents: Vec<String>,
    pub(super) author: String,
    pub(super) committer: String,
    pub(super) message: String,
}

/// Fetches the commits of a landing from `source`, a path or URL, and compares them.
///
/// # Errors
/// [`Failure`] if the source does not have the commits, or if git fails or takes too long.
pub(super) async fn read(source: &str, land: &LandPayload) -> Result<Change, Failure> {
    let format = format_of(land);
    let new = object(&land.new, format)?;
    let old = match land.old.0.is_empty() {
        true => None,
        false => Some(object(&land.old, format)?),
    };
    let folder = tempfile::tempdir().map_err(|error| {
        let text = format!("cannot create a temporary folder: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    let git = create_clone(folder.path(), format).await?;
    fetch(&git.for_remote(), source, old.as_ref(), &new).await?;
    let commit = Commit::read(&read_commit(&git, &new, format).await?);
    let before = match &old {
        Some(old) => {
            read_commit(&git, old, format).await?;
            old.to_string()
        }
        None => empty_tree(format),
    };
    let after = new.to_string();
    let trees = [before.as_str(), after.as_str()];
    let (raw, is_raw_cut) =
        compare(&git, &["--raw", "--no-abbrev", "-z"], trees, LIST_BYTES_MAX).await?;
    let (counts, is_counts_cut) =
        compare(&git, &["--numstat", "-z"], trees, LIST_BYTES_MAX).await?;
    if is_raw_cut || is_counts_cut {
        let text = "the change has too many files to list them here";
        return Err(Failure::new(ExitCode::Refused, text));
    }
    let (patch, is_cut) = compare(&git, &["--patch"], trees, PATCH_BYTES_MAX).await?;
    let files = diff::read(&raw, &counts, &patch, is_cut);
    let files = files.ok_or(GitError::Unreadable("diff-tree"))?;
    Ok(Change {
        follows_directly: old.is_some_and(|old| commit.parents == [old.to_string()]),
        commit,
        files,
    })
}

/// Reads a commit of limited size, and checks its content against its id.
async fn read_commit(git: &Git, id: &ObjectId, format: ObjectFormat) -> Result<Vec<u8>, Failure> {
    let id_text = id.to_string();
    let arguments = ["cat-file", "commit", &id_text];
    let limited = git.run_limited(&arguments, COMMIT_BYTES_MAX, READ_TIMEOUT);
    if let Ok((_, true)) = limited.await {
        let text = format!("the description of commit {id} is too long to show it here");
        return Err(Failure::new(ExitCode::Refused, text));
    }
    Ok(git.commit(id, format)?)
}

fn object(id: &Bytes, format: ObjectFormat) -> Result<ObjectId, Failure> {
    let text = hex::encode(&id.0);
    ObjectId::parse(&text, format).ok_or_else(|| {
        let text = format!("the intent does not name a commit: {text:?}");
        Failure::new(ExitCode::Refused, text)
    })
}

fn format_of(land: &LandPayload) -> ObjectFormat {
    match land.new.0.len() {
        32 => ObjectFormat::Sha256,
        _ => ObjectFormat::Sha1,
    }
}

/// The tree without files, which git knows without an object.
fn empty_tree(format: ObjectFormat) -> String {
    hex::encode(format.id_of("tree", b"").unwrap_or_default())
}

async fn create_clone(folder: &Path, format: ObjectFormat) -> Result<Git, GitError> {
    let git = Git::of_directory(folder);
    let format = match format {
        ObjectFormat::Sha1 => "--object-format=sha1",
        ObjectFormat::Sha256 => "--object-format=sha256",
    };
    let create = ["init", "--quiet", "--bare", "--template=", format];
    git.run_limited(&create, LIST_BYTES_MAX, READ_TIMEOUT)
        .await?;
    Ok(git)
}

/// Fetches both commits without their history. Only the person's own git settings say how to connect. Those of the
/// repository around the console do not count, because they can name programs.
async fn fetch(
    git: &Git,
    source: &str,
    old: Option<&ObjectId>,
    new: &ObjectId,
) -> Result<(), Failure> {
    let folder = Path::new(source).canonicalize().ok();
    let path = folder.as_ref().map(|it| it.to_string_lossy().into_owned());
    let source = path.as_deref().unwrap_or(source);
    let old = old.map(ToString::to_string);
    // Some servers only send what a ref names. A commit that has not landed is named by the gate's ref for candidates.
    let by_id = fetch_one(git, source, old.as_deref(), &new.to_string()).await;
    let fetched = match by_id {
        Err(GitError::Failed { .. }) => {
            let candidate = format!("{CANDIDATES}{new}");
            fetch_one(git, source, old.as_deref(), &candidate).await
        }
        other => other,
    };
    match fetched {
        Err(error @ GitError::Failed { .. }) => {
            let hint = "name the gate's own repository, or a clone that has fetched the commit";
            Err(Failure::from(error).hint(hint))
        }
        other => other.map_err(Failure::from),
    }
}

async fn fetch_one(git: &Git, source: &str, old: Option<&str>, new: &str) -> Result<(), GitError> {
    let mut arguments = vec![
        "-c",
        "fetch.fsckObjects=true",
        "fetch",
        "--quiet",
        "--depth=1",
        "--no-tags",
        "--no-recurse-submodules",
        "--no-write-fetch-head",
        "--end-of-options",
        source,
        new,
    ];
    arguments.extend(old);
    let fetched = git.run_limited(&arguments, LIST_BYTES_MAX, FETCH_TIMEOUT);
    fetched.await.map(drop)
}

async fn compare(
    git: &Git,
    options: &[&str],
    trees: [&str; 2],
    bytes_max: u64,
) -> Result<(Vec<u8>, bool), GitError> {
    let arguments = [&COMPARE[..], options, &trees[..]].concat();
    git.run_limited(&arguments, bytes_max, READ_TIMEOUT).await
}

impl Commit {
    /// Reads the content of a commit object: headers, an empty line, the message.
    fn read(content: &[u8]) -> Commit {
        let content = String::from_utf8_lossy(content);
        let (headers, message) = content.split_once("\n\n").unwrap_or((&content, ""));
        let mut commit = Commit {
            message: message.trim_end().to_owned(),
            ..Commit::default()
        };
        for (name, value) in headers.lines().filter_map(|line| line.split_once(' ')) {
            match name {
                "parent" => commit.parents.push(value.to_owned()),
                "author" => commit.author = person(value),
                "committer" => commit.committer = person(value),
                _ => {}
            }
        }
        commit
    }
}

/// Name and address, without the time that follows them.
fn person(value: &str) -> String {
    match value.rfind('>') {
        Some(end) => value[..=end].to_owned(),
        None => value.to_owned(),
    }
}

/// The command that shows a landing's change in a terminal. `source` is the path or URL that the person has configured.
pub(super) fn reading_command(source: Option<&str>, land: &LandPayload) -> String {
    let new = hex::encode(&land.new.0);
    let old = match land.old.0.is_empty() {
        true => empty_tree(format_of(land)),
        false => hex::encode(&land.old.0),
    };
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let diff = format!("diff --no-ext-diff --no-textconv {old} {new}");
    match source {
        None => format!("git {diff}"),
        Some(path) if Path::new(path).is_dir() => format!("git -C {} {diff}", quoted(path)),
        Some(url) => format!("git fetch {} {CANDIDATES}{new} && git {diff}", quoted(url)),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;

    use redlatch_types::Name;
    use redlatch_types::records::{GitRef, Text};

    use super::*;
    use crate::diff::Kind;

    /// A repository with two commits. The second has this message, and adds one file with this content.
    pub(in crate::decision) fn repository(
        folder: &Path,
        message: &str,
        content: &[u8],
    ) -> LandPayload {
        let git = Git::in_folder(folder);
        let run = |arguments: &[&str]| git.line(arguments).expect("git must succeed");
        let commit = |message: &str| {
            run(&["add", "--all"]);
            let person = ["-c", "user.name=eve", "-c", "user.email=eve@localhost"];
            let commit = ["commit", "-q", "--cleanup=verbatim", "-m", message];
            run(&[&person[..], &commit[..]].concat());
            Bytes(hex::decode(run(&["rev-parse", "HEAD"])).expect("an id"))
        };
        run(&["init", "-q", "--template=", "-b", "main", "."]);
        fs::write(folder.join("run.sh"), "echo\n").expect("written");
        let old = commit("one");
        // Attributes of the change must not hide a part of it.
        fs::write(folder.join(".gitattributes"), "* -diff\n").expect("written");
        fs::write(folder.join("new"), content).expect("written");
        run(&["update-index", "--chmod=+x", "run.sh"]);
        run(&["config", "core.fileMode", "false"]);
        LandPayload {
            resource: GitRef {
                repository: Name::new("demo").expect("a name"),
                reference: Text::new("refs/heads/main").expect("a text"),
            },
            old,
            new: commit(message),
        }
    }

    #[tokio::test]
    async fn reads_the_change_between_two_commits() {
        let folder = tempfile::tempdir().expect("a folder");
        let land = repository(folder.path(), "two\n\nWhy.", b"text\n");
        let source = folder.path().to_string_lossy().into_owned();
        let change = read(&source, &land).await.expect("read");
        assert!(change.follows_directly && change.is_readable());
        assert_eq!(change.commit.message, "two\n\nWhy.");
        assert!(change.commit.author.eq("eve <eve@localhost>"));
        let names: Vec<&[u8]> = change.files.iter().map(|it| &*it.path).collect();
        assert_eq!(names, [&b".gitattributes"[..], b"new", b"run.sh"]);
        assert_eq!(change.files[1].hunks[0][0].text, b"text");
        assert_eq!(change.files[2].new_kind, Kind::Executable);
        let branch = LandPayload {
            old: Bytes(Vec::new()),
            ..land.clone()
        };
        let new_branch = read(&source, &branch).await.expect("read");
        assert!(
            new_branch
                .files
                .iter()
                .all(|it| it.old_kind == Kind::Absent)
        );
        let unknown = LandPayload {
            new: Bytes(vec![7; 20]),
            ..land
        };
        assert!(read(&source, &unknown).await.is_err());
    }

    #[tokio::test]
    async fn runs_no_program_that_the_repository_names() {
        let folder = tempfile::tempdir().expect("a folder");
        let land = repository(folder.path(), "two", b"text\n");
        let git = Git::in_folder(folder.path());
        let mark = folder.path().join("ran");
        let program = format!("touch {} #", mark.display());
        for key in [
            "core.fsmonitor",
            "core.sshCommand",
            "diff.external",
            "diff.x.textconv",
            "filter.x.smudge",
            "uploadpack.packObjectsHook",
        ] {
            git.line(&["config", key, &program]).expect("configured");
        }
        let info = folder.path().join(".git/info");
        fs::create_dir_all(&info).expect("a folder");
        fs::write(info.join("attributes"), "* diff=x filter=x\n").expect("written");
        let source = folder.path().to_string_lossy();
        let change = read(&source, &land).await.expect("read");
        assert!(change.is_readable());
        assert!(!mark.exists());
    }

    #[tokio::test]
    async fn refuses_a_commit_with_an_endless_message() {
        let folder = tempfile::tempdir().expect("a folder");
        let land = repository(folder.path(), &"x".repeat(70_000), b"text\n");
        let source = folder.path().to_string_lossy();
        let refused = read(&source, &land).await.expect_err("too long");
        assert!(refused.text.contains("too long"), "{refused}");
    }

    #[test]
    fn a_path_cannot_add_a_command() {
        let land = LandPayload {
            resource: GitRef {
                repository: Name::new("demo").expect("a name"),
                reference: Text::default(),
            },
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
        };
        let command = reading_command(Some("ssh://host/a'; reboot"), &land);
        assert!(
            command.starts_with(r"git fetch 'ssh://host/a'\''; reboot' refs/"),
            "{command}"
        );
        assert!(reading_command(None, &land).starts_with("git diff "));
    }
}
