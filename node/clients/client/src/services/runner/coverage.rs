//! Finds the changed files that a passed check has not tested.
//!
//! A file counts as tested if the check's setup or command has read it, and a deleted file if the base's run has read
//! it. Nothing counts if the check cannot fail, or if it reads reports and no test has reported a pass.

use redlatch_test_reports::TestOutcome;
use redlatch_types::records::{CheckRule, TestProtection, UntestedCause, UntestedFiles, path_matcher};

use crate::escape;
use crate::failure::Failure;
use crate::git::{GitError, ObjectId};
use crate::services::attest::CacheUse;
use crate::services::attest::isolated::Workspace;
use crate::services::attest::observe::Observations;

const REGULAR_MODE: &str = "100644";
/// The endings of documents and pictures.
const DOCUMENT_ENDINGS: &str = "md markdown mdx rst txt adoc asciidoc rdoc pod org tex pdf cff 1 3 5 7 8 \
    png jpg jpeg gif svg webp avif ico bmp gitignore mailmap editorconfig git-blame-ignore-revs";
/// How the names of documents without an ending begin.
const DOCUMENT_NAMES: &str = "readme license licence unlicense copying copyright notice authors contributors \
    contributing maintainers thanks changelog changes history news";
/// The folders in which tools such as Reno and Towncrier keep one note for each change.
const NOTE_FOLDERS: &str = "releasenotes changelog.d newsfragments";
const NOTE_ENDINGS: &str = "yaml yml feature bugfix doc removal misc";

/// One version of a file.
pub(super) struct BlobVersion {
    pub(super) mode: String,
    pub(super) id: String,
}

/// A file in which a commit differs from its base.
pub(super) struct ChangedFile {
    pub(super) path: String,
    pub(super) old: Option<BlobVersion>,
    pub(super) new: Option<BlobVersion>,
}

impl ChangedFile {
    /// Whether no version is a program, a link or a submodule.
    fn is_regular(&self) -> bool {
        self.old.iter().chain(&self.new).all(|it| it.mode == REGULAR_MODE)
    }

    /// Whether the base has this file, and not as a program, a link or a submodule.
    pub(super) fn was_regular(&self) -> bool {
        self.old.as_ref().is_some_and(|it| it.mode == REGULAR_MODE)
    }

    fn is_document(&self) -> bool {
        let typed = self.path.rsplit('/').next().unwrap_or(&self.path);
        let name = typed.to_lowercase();
        let is_among = |word: &str, list: &str| list.split(' ').any(|it| it == word);
        let is_by_name = match name.rsplit_once('.') {
            // A library such as `libz.so.1` ends like a manual page.
            Some((stem, _)) if stem == "cmakelists" || stem.split('.').skip(1).any(|it| it == "so") => false,
            Some((_, ending)) if is_among(ending, DOCUMENT_ENDINGS) => true,
            // `history.py` is no document, but `COPYING.LESSER` is.
            Some(_) if typed.contains(char::is_lowercase) => false,
            Some(_) | None => name.split(['-', '_', '.']).any(|it| is_among(it, DOCUMENT_NAMES)),
        };
        let is_note = self.path.rsplit('/').skip(1).any(|it| is_among(it, NOTE_FOLDERS))
            && name.rsplit_once('.').is_some_and(|(_, ending)| is_among(ending, NOTE_ENDINGS));
        (is_by_name || is_note) && self.is_regular()
    }
}

/// Lists the files in which the workspace's commit differs from `base`, or else from the empty tree.
///
/// # Errors
/// [`Failure`] if git does not list them.
pub(super) async fn changed_files(
    workspace: &Workspace<'_>,
    base: Option<&ObjectId>,
) -> Result<Vec<ChangedFile>, Failure> {
    let old = base.map_or_else(|| empty_object("tree", workspace.commit()), ToString::to_string);
    let listing =
        workspace.list(&["diff-tree", "-r", "-z", "--no-renames", &old, &workspace.commit().to_string()]).await?;
    Ok(parse(&listing).ok_or(GitError::Unreadable("diff-tree"))?)
}

/// Each change is `:MODE MODE ID ID STATUS`, and then its path. A missing file has the mode zero.
fn parse(listing: &str) -> Option<Vec<ChangedFile>> {
    let version = |mode: &str, id: &str| (mode != "000000").then(|| BlobVersion { mode: mode.into(), id: id.into() });
    let fields = Vec::from_iter(listing.split_terminator('\0'));
    let files = fields.chunks(2).map(|change| {
        let words = Vec::from_iter(change.first()?.strip_prefix(':')?.split(' '));
        let [old_mode, new_mode, old_id, new_id, _] = words[..] else { return None };
        let path = (*change.get(1)?).to_owned();
        Some(ChangedFile { path, old: version(old_mode, old_id), new: version(new_mode, new_id) })
    });
    files.collect()
}

/// The id of the empty object of this kind, in the format of `sample`.
fn empty_object(kind: &str, sample: &ObjectId) -> String {
    let id = ObjectId::of_bytes(sample.bytes()).and_then(|(_, format)| format.id_of(kind, b""));
    hex::encode(id.unwrap_or_default())
}

/// Returns a function that tells whether the rules for tests, defining paths or guarded files judge a path.
pub(super) fn judged_by_text(check: &CheckRule) -> impl Fn(&str) -> bool + use<> {
    let is_listed = path_matcher(&[&check.terms.test_paths[..], &check.defining_paths].concat());
    move |path| is_listed(path) || redlatch_old_tests::is_guarded(path)
}

/// The changed files that may land only if a check has tested them.
fn needing_a_test<'a>(check: &CheckRule, files: &'a [ChangedFile], empty_blob: &str) -> Vec<&'a ChangedFile> {
    let is_judged = judged_by_text(check);
    let is_exempt = path_matcher(&check.terms.exempt_paths);
    // Such a file only marks a folder, as `py.typed` does.
    let is_new_and_empty = |file: &ChangedFile| file.old.is_none() && file.new.iter().all(|it| it.id == empty_blob);
    let needs_no_test = |file: &ChangedFile| {
        is_judged(&file.path) || is_exempt(&file.path) || file.is_document() || is_new_and_empty(file)
    };
    files.iter().filter(|it| !needs_no_test(it)).collect()
}

/// Says which of the changed `files` the observed run has not tested. Runs the base if the commit deletes one.
///
/// # Errors
/// [`Failure`] if the sandbox does not work.
pub(super) async fn untested(
    workspace: &Workspace<'_>,
    check: &CheckRule,
    base: Option<&ObjectId>,
    files: &[ChangedFile],
    cache: CacheUse,
    observations: &Observations,
) -> Result<UntestedFiles, Failure> {
    let mut left = needing_a_test(check, files, &empty_object("blob", workspace.commit()));
    let has_no_tests = check.options.protection == TestProtection::Report
        && !observations.report.as_ref().is_ok_and(|it| it.count(TestOutcome::Passed) > 0);
    let cause = match &observations.reads {
        _ if has_no_tests => UntestedCause::NoTests,
        _ if check.terms.cannot_fail => UntestedCause::CannotFail,
        None => UntestedCause::UnknownReads,
        Some(_) => UntestedCause::Unread,
    };
    if cause == UntestedCause::Unread {
        left.retain(|file| file.new.is_none() || !observations.has_read(&file.path));
        if let Some(base) = base
            && left.iter().any(|it| it.new.is_none())
        {
            let of_base = workspace.run_other(base, cache).await?.observations;
            left.retain(|file| file.new.is_some() || !of_base.has_read(&file.path));
        }
    }
    Ok(UntestedFiles::new(cause, &Vec::from_iter(left.iter().map(|it| escape::line(&it.path)))))
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;

    use super::*;

    #[test]
    fn only_documents_tests_and_exempt_files_need_no_test() {
        let mut check = redlatch_kit::journal::unit_check();
        check.terms.test_paths = vec![Text::lossy("tests")];
        check.terms.exempt_paths = vec![Text::lossy("examples")];
        let needs_a_test = |change: &str, path: &str| {
            let files = parse(&format!(":{change}\0{path}\0")).expect("a change");
            !needing_a_test(&check, &files, "empty").is_empty()
        };
        let edited = "100644 100644 old new M";
        for path in "a.c history.py config/prod.yaml Dockerfile a/CMakeLists.txt libz.so.1 BUILD .env".split(' ') {
            assert!(needs_a_test(edited, path), "{path}");
        }
        for path in "README.md so.1 docs/a.PNG LICENSE-MIT COPYING.LESSER ChangeLog .gitignore tests/a.c examples/a.c"
            .split(' ')
        {
            assert!(!needs_a_test(edited, path), "{path}");
        }
        assert!(!needs_a_test(edited, "releasenotes/notes/a.yaml") && needs_a_test(edited, "releasenotes/page.html"));
        assert!(needs_a_test("100644 100755 old new M", "README") && needs_a_test("000000 120000 0 new A", "a.md"));
        assert!(
            needs_a_test("100644 100644 old empty M", "a.c") && !needs_a_test("000000 100644 0 empty A", "py.typed")
        );
    }
}
