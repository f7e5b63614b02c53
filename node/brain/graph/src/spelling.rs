//! Interprets what a user types in some folder of a clone: the text may be a path, a revision or a symbol.
//!
//! Queries and answers use paths from the top-level folder of the work tree, but a user types paths from the current
//! folder. `CallerFolder` converts between the two.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use redlatch_brain_model::Request;
use redlatch_brain_model::record::{Query, RecordKind};

use crate::git::{IndexedRepository, is_head, path_text};
use crate::{WORK_TREE, commits_of, kinds};

/// What an argument of a request may be, which decides when it is taken as a path from the current folder.
#[derive(Clone, Copy, PartialEq)]
enum ExpectedArgument {
    /// Words to search for. They are a path only if they are absolute, or if their first part is `.` or `..`.
    Words,
    /// An existing file, or else something that is no path, such as a symbol.
    File,
    /// A file, a folder, or a file that does not exist yet.
    AnyPath,
}

/// The caller's folder in a clone.
pub struct CallerFolder<'a> {
    repository: &'a IndexedRepository,
    /// Its path from the top.
    prefix: String,
}

impl<'a> CallerFolder<'a> {
    /// The folder `path` of `repository`.
    pub fn new(repository: &'a IndexedRepository, path: &Path) -> CallerFolder<'a> {
        CallerFolder { repository, prefix: path_from_top(repository, path).unwrap_or_default() }
    }

    fn metadata(&self, path: &str) -> Option<std::fs::Metadata> {
        self.repository.work_tree()?.join(path).symlink_metadata().ok()
    }

    /// Rewrites the paths in a request so that they start at the top.
    ///
    /// A path that exists both in this folder and at the top means the file in this folder, unless `prefers_top` is
    /// set. Set it if the caller is a program, because a program repeats the paths of earlier answers.
    pub fn resolve(&self, request: &mut Request, prefers_top: bool) {
        use std::slice::from_mut;
        let (specs, expected) = match request {
            Request::Seek(seek) => (from_mut(&mut seek.words), ExpectedArgument::Words),
            Request::Impact(impact) if impact.target != ".." => (from_mut(&mut impact.target), ExpectedArgument::File),
            Request::Context(context) => (&mut context.anchors[..], ExpectedArgument::File),
            Request::Prove(prove) => (from_mut(&mut prove.target), ExpectedArgument::AnyPath),
            Request::Documents(documents) => (documents.path.as_mut_slice(), ExpectedArgument::AnyPath),
            Request::Remember(record) => match (record.kind, record.query) {
                (RecordKind::Lock, _) => (&mut record.on[..], ExpectedArgument::AnyPath),
                (_, Some(Query::Impact)) => (from_mut(&mut record.text), ExpectedArgument::File),
                _ => (&mut record.on[..], ExpectedArgument::File),
            },
            _ => return,
        };
        for spec in specs {
            let (path, part) = spec.split_at(spec.find(':').unwrap_or(spec.len()));
            if let Some(path) = self.locate(path, expected, prefers_top) {
                *spec = format!("{}{part}", if path.is_empty() { "." } else { &path });
            }
        }
    }

    /// Converts `path` into a path from the top. Returns `None` if the text should stay as it is: it is no path from
    /// this folder, or it leads out of the clone.
    fn locate(&self, path: &str, expected: ExpectedArgument, prefers_top: bool) -> Option<String> {
        if path.starts_with('/') {
            // Resolve symbolic links only up to the outermost folder that is in the clone. The way to the clone may
            // lead through a link, but links inside the clone must not be followed.
            let folders = Path::new(path).ancestors();
            let (outer, start) =
                folders.filter_map(|folder| Some((folder, path_from_top(self.repository, folder)?))).last()?;
            return kinds::join(&start, Path::new(path).strip_prefix(outer).ok()?.to_str()?);
        }
        let here = kinds::join(&self.prefix, path).filter(|_| !path.is_empty())?;
        let is_at_top = self.metadata(path).is_some();
        let is_here = match (expected, self.metadata(&here)) {
            _ if matches!(path.split('/').next(), Some("." | "..")) => true,
            (ExpectedArgument::Words, _) | (ExpectedArgument::File, None) => false,
            _ if prefers_top && is_at_top => false,
            (_, Some(found)) => expected == ExpectedArgument::AnyPath || !found.is_dir(),
            (_, None) => !prefers_top && !is_at_top && self.metadata(kinds::folder(&here)).is_some(),
        };
        is_here.then_some(here)
    }

    /// Rewrites an anchor of an answer, such as `PATH:LINES`, so that it means the same code when it is typed in this
    /// folder. If its path would match another file here, the result first leads up to the top with `../`.
    pub fn anchor_from_here(&self, anchor: &str) -> String {
        let path = anchor.split(':').next().unwrap_or_default();
        let prefers_top = false;
        if self.locate(path, ExpectedArgument::File, prefers_top).is_some_and(|it| it != path) {
            format!("{}{anchor}", "../".repeat(self.prefix.split('/').count()))
        } else {
            anchor.to_owned()
        }
    }

    /// The second revision of `OLD..NEW`, which is `HEAD` if it is left out. Returns `None` if `target` is no range, or
    /// is an existing file with dots in its name, such as `[...slug].ts`.
    pub fn last_commit<'t>(repository: &IndexedRepository, target: &'t str) -> Option<&'t str> {
        let new = commits_of(target)?.new;
        let new = new.trim_start_matches('.');
        let top = CallerFolder { repository, prefix: String::new() };
        if top.metadata(target).is_some_and(|it| !it.is_dir()) {
            return None;
        }
        Some(if new.is_empty() { "HEAD" } else { new })
    }

    /// If `target` is a single commit or the work tree, returns its change as `OLD..NEW`. `OLD` is empty for a commit
    /// without a parent. Returns `None` for anything else, and for a name that is also an existing path.
    pub fn change_of(&self, target: &str) -> Option<String> {
        if target.contains(':') || target.contains("..") || self.metadata(target).is_some() {
            return None;
        }
        if target == WORK_TREE {
            return Some(format!("HEAD..{WORK_TREE}"));
        }
        if !is_head(target) && self.repository.resolve(target).is_err() {
            return None;
        }
        let parent = format!("{target}~");
        let old = if self.repository.resolve(&parent).is_ok() { parent.as_str() } else { "" };
        Some(format!("{old}..{target}"))
    }
}

/// The path of a folder from the top of the work tree. Returns `None` if the folder does not exist, or is outside.
fn path_from_top(repository: &IndexedRepository, folder: &Path) -> Option<String> {
    let folder = folder.canonicalize().ok()?;
    Some(path_text(folder.strip_prefix(repository.work_tree()?).ok()?.as_os_str().as_bytes()))
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::Impact;

    use super::*;
    use crate::testing::Project;

    #[test]
    fn paths_work_from_a_subfolder() {
        let project = Project::new();
        project.commit("Start", &["a.py", "lib/b.py", "src/a.py", "src/retry/[...c].py"].map(|it| (it, "")));
        let folder = CallerFolder::new(&project.repository, &project.path().join("src"));
        let absolute = format!("{}/src/../a.py:1-2", project.path().display());
        for (typed, prefers_top, meant) in [
            ("a.py:pause", false, "src/a.py:pause"),
            ("a.py", true, "a.py"),
            ("./a.py", true, "src/a.py"),
            ("../lib/b.py", false, "lib/b.py"),
            ("lib/b.py", false, "lib/b.py"),
            (&absolute, false, "a.py:1-2"),
            (&folder.anchor_from_here("a.py:1-2"), false, "a.py:1-2"),
            ("../../a.py", false, "../../a.py"),
            ("retry::pause", false, "retry::pause"),
            ("main..HEAD", false, "main..HEAD"),
        ] {
            let impact = |target: &str| Request::Impact(Impact { target: target.to_owned(), limit: None });
            let mut request = impact(typed);
            folder.resolve(&mut request, prefers_top);
            assert_eq!(request, impact(meant));
        }
        assert_eq!(folder.locate("new.py", ExpectedArgument::AnyPath, false).unwrap(), "src/new.py");
        assert_eq!(CallerFolder::last_commit(&project.repository, "src/retry/[...c].py"), None);
    }

    #[test]
    fn a_revision_is_not_taken_for_a_function() {
        let project = Project::new();
        project.commit("Start", &[]);
        project.commit("Add", &[("http.py", "def head():\n    pass\n")]);
        let (folder, snapshot) = (CallerFolder::new(&project.repository, project.path()), project.snapshot());
        let locations = ["HEAD", "HEAD^", "head"].map(|it| project.view(&snapshot).locations(it).unwrap().len());
        assert_eq!(locations, [0, 0, 1]);
        let changes = ["HEAD", "main~", "pause", "http.py"].map(|it| folder.change_of(it).unwrap_or_default());
        assert_eq!(changes, ["HEAD~..HEAD", "..main~", "", ""]);
    }
}
