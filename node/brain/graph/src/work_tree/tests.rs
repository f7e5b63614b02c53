//! Tests what the brain sees of a work tree, and that it leaves the clone alone.

use std::ops::ControlFlow;
use std::os::unix::fs::symlink;

use redlatch_brain_extract::InProcessExtractor;
use redlatch_brain_model::Impact;

use super::*;
use crate::testing::{Project, git};
use crate::{IngestPlan, PermittedPaths, SnapshotCache, View};

const RETRY: &str = "def pause_for():\n    return 1\n";
const CALLER: &str = "from retry import pause_for\npause_for()\n";
const CHANGE: &str = "HEAD..WORKTREE";

fn write(top: &Path, files: &[(&str, &str)]) {
    files.iter().for_each(|(path, text)| fs::write(top.join(path), text).unwrap());
}

fn read(top: &Path) -> WorkTree {
    WorkTree::read(&IndexedRepository::open(top).unwrap(), &top.join("cache"))
}

fn impact(top: &Path, target: &str) -> BrainAnswer {
    let (tree, extractor) = (read(top), &InProcessExtractor);
    let (repository, commit) = (tree.repository(), tree.commit().unwrap());
    let plan = IngestPlan {
        commit,
        paths: &PermittedPaths::all(),
        previous: None,
        extractor,
        progress: &|_| ControlFlow::Continue(()),
    };
    let cached = SnapshotCache::new(&top.join("cache")).get(repository, &plan).unwrap();
    let view = View { repository, snapshot: &cached.snapshot, generation: cached.generation, extractor };
    let request = Impact { target: tree.change(target), limit: None };
    let mut answer = view.impact(&request).unwrap();
    tree.add_warnings(&Request::Impact(request), &mut answer);
    answer
}

fn listed(answer: &BrainAnswer) -> Vec<&str> {
    let mut paths = Vec::from_iter(answer.hits.iter().map(|it| it.anchor.path.as_str()));
    paths.sort_unstable();
    paths
}

#[test]
fn sees_changed_staged_new_and_deleted_files_and_writes_nothing() {
    let project = Project::new();
    let top = project.path();
    write(top, &[("retry.py", RETRY), (".gitignore", "ignored.py\ncache\n")]);
    let unborn = impact(top, CHANGE);
    assert_eq!((listed(&unborn), &unborn.commit), (vec![".gitignore", "retry.py"], &"0".repeat(40)));
    project.commit("Start", &[("old.py", CALLER)]);
    write(top, &[("retry.py", &RETRY.replace('1', "2")), (".env", "TOKEN=1")]);
    assert_eq!(listed(&impact(top, CHANGE)), ["old.py", "retry.py"]);

    write(top, &[("staged.py", CALLER), ("a new.py", CALLER), ("ignored.py", CALLER), (".gitignore", "ignored.py")]);
    project.git(&["add", "staged.py"]);
    fs::remove_file(top.join("old.py")).unwrap();
    let state = || {
        let snapshots = fs::read_dir(top.join("cache/snapshots")).unwrap().count();
        (fs::read(top.join(".git/index")).unwrap(), project.git(&["count-objects"]), snapshots)
    };
    let (before, answer) = (state(), impact(top, "retry.py"));
    assert_eq!(listed(&answer), ["a new.py", "retry.py", "staged.py"]);
    assert_eq!((answer.uncommitted, answer.generation), (Some(5), 1));
    assert_eq!([&answer.commit, &answer.hits[0].anchor.commit], [&project.git(&["rev-parse", "HEAD"]); 2]);
    assert_eq!(state(), before);
}

#[test]
fn runs_no_filter_follows_no_link_and_takes_no_conversion_for_a_change() {
    let (project, outside) = (Project::new(), tempfile::tempdir().unwrap());
    let (top, ran) = (project.path(), outside.path().join("ran"));
    let digest = hex::encode(Sha256::digest("big"));
    let pointer = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{digest}\nsize 3\n");
    let attributes = (".gitattributes", "* filter=a=b text eol=crlf\n");
    project.commit("Start", &[attributes, ("crlf.py", RETRY), ("lfs.bin", &pointer), ("lib/a.py", "")]);
    for key in ["filter.a=b.clean", "filter.a=b.process", "core.fsmonitor"] {
        project.git(&["config", key, &format!("touch {}", ran.display())]);
    }
    project.git(&["config", "filter.a=b.required", "true"]);
    write(top, &[("crlf.py", &RETRY.replace('\n', "\r\n")), ("lfs.bin", "big")]);
    assert!(!read(top).is_dirty());

    write(outside.path(), &[("a.py", RETRY)]);
    write(top, &[("lfs.bin", "bog")]);
    fs::remove_dir_all(top.join("lib")).unwrap();
    symlink(outside.path(), top.join("lib")).unwrap();
    symlink(outside.path().join("a.py"), top.join("link.py")).unwrap();
    assert_eq!(read(top).paths(), ["lfs.bin", "lib", "lib/a.py", "link.py"]);
    assert_eq!(listed(&impact(top, "pause_for")), ["crlf.py"]);
    assert!(!ran.exists());
}

#[test]
fn reads_a_linked_sparse_work_tree_with_a_submodule_and_a_conflict() {
    let (project, linked) = (Project::new(), tempfile::tempdir().unwrap());
    let top = linked.path();
    project.commit("Start", &[("a.txt", "1"), ("far/b.txt", "1"), ("far/c.txt", "1")]);
    project.git(&["worktree", "add", "--quiet", "--detach", top.to_str().unwrap()]);
    project.commit("Theirs", &[("a.txt", "2"), ("far/b.txt", "2")]);
    git(top, &["sparse-checkout", "set", "--cone", "--sparse-index", "near"]);
    git(top, &["clone", "--quiet", project.path().to_str().unwrap(), "module"]);
    assert!(!read(top).is_dirty());
    write(top, &[("a.txt", "3")]);
    git(top, &["add", "--sparse", "a.txt", "module"]);
    git(top, &["commit", "--quiet", "--message", "Ours"]);
    git(top, &["read-tree", "-m", "-u", "main~", "HEAD", "main"]);
    git(&top.join("module"), &["commit", "--quiet", "--allow-empty", "--message", "Move"]);
    write(top, &[("a.txt", "<<<<<<<")]);
    let tree = read(top);
    assert_eq!(tree.paths(), ["a.txt", "far/b.txt", "module"], "{:?}", tree.unread_warning);
    assert_eq!(tree.conflicts, ["a.txt"]);
}

#[test]
fn sees_changes_that_git_status_hides() {
    let project = Project::new();
    let top = project.path();
    project.commit("Start", &["a b.py", "deleted.py", "skipped.py", ".env"].map(|it| (it, RETRY)));
    project.git(&["update-index", "--assume-unchanged", "a b.py", "deleted.py", ".env"]);
    project.git(&["update-index", "--skip-worktree", "skipped.py"]);
    assert!(!read(top).is_dirty());
    write(top, &["a b.py", "skipped.py", ".env"].map(|it| (it, CALLER)));
    fs::remove_file(top.join("deleted.py")).unwrap();
    assert_eq!(read(top).paths(), ["a b.py", "deleted.py", "skipped.py"]);
}

#[test]
fn abstains_if_a_part_of_the_change_is_not_read() {
    let project = Project::new();
    let top = project.path();
    project.commit("Start", &[("retry.py", RETRY)]);
    let grow = |path: &str, bytes| fs::File::create(top.join(path)).unwrap().set_len(bytes).unwrap();
    let assert_abstains = |words: &str| {
        let answer = impact(top, CHANGE);
        assert!(answer.verdict == Confidence::Abstain && format!("{:?}", answer.limits).contains(words), "{answer:?}");
    };
    grow("retry.py", FILE_BYTES_MAX + 1);
    assert_abstains("not read: retry.py");
    write(top, &[("retry.py", RETRY)]);
    (0..5).for_each(|it| grow(&it.to_string(), FILE_BYTES_MAX));
    assert_abstains("5 untracked files in ./");
    project.git(&["config", "status.showUntrackedFiles", "invalid"]);
    assert_abstains("git status has failed");
}
