//! Copies the kinds of clones that people have.

use redlatch_fakes::git::script as run;

use super::*;

/// Makes `origin`, whose default branch `stable` has three commits. Then runs the script, and copies `repo` to `gated`.
fn copied(script: &str, repo: &str) -> (tempfile::TempDir, Result<String, Failure>) {
    let folder = tempfile::tempdir().expect("a folder");
    let origin = "git init -q -b stable origin; cd origin; git config uploadpack.allowFilter true; mkdir lib
        save lib/a 1; git branch main; save lib/a 2; save b 1";
    run(folder.path(), origin);
    run(folder.path(), &format!("clone() {{ git clone -q file://$PWD/origin \"$@\"; }}; {script}"));
    let notes = copy_repository(&folder.path().join(repo).to_string_lossy(), &folder.path().join("gated"));
    (folder, notes.map(|it| it.join("\n")))
}

#[test]
fn copies_the_whole_history_and_the_default_branch_of_every_kind_of_clone() {
    for (make, repo) in [
        ("clone work", "work/lib"),
        ("clone work -b main", "work"),
        ("clone work --depth 1", "work"),
        ("clone work --depth 1 -b main", "work"),
        ("clone work --filter=blob:none", "work"),
        ("clone work --depth 1 --filter=tree:0 --sparse", "work"),
        ("clone first; git -C first worktree add -q ../work", "work"),
    ] {
        let script = format!("{make}; cd work; git switch -qc topic; save t 1; git switch -q --detach");
        let (folder, notes) = copied(&script, repo);
        let notes = notes.expect(make);
        assert!(notes.contains("the default branch is stable"), "{make}: {notes}");
        let facts = "cd gated; git fsck; git branch --show-current; git rev-list --count HEAD; git show topic:t";
        assert_eq!(run(folder.path(), facts), "stable 3 1", "{make}");
    }
}

#[test]
fn prefers_a_usual_name_without_an_origin_and_refuses_to_guess_from_a_detached_head() {
    for (script, expected) in [
        ("true", "is main (by its name"),
        ("git -C origin switch -qc master", "is master (by its name"),
        ("git -C origin branch -qD main", "is stable (from HEAD)"),
        ("mv origin first; git clone -q --bare first origin", "is stable (from HEAD)"),
        ("cd origin; git branch -qD main; git switch -q --detach; save c 1", "HEAD is detached"),
        (
            "clone work --depth 1; rm -rf origin; mv work origin; git -C origin remote remove origin",
            "is a shallow clone",
        ),
    ] {
        let said = copied(script, "origin").1.unwrap_or_else(|it| it.text);
        assert!(said.contains(expected), "{script}: {said}");
    }
}

#[test]
fn a_clone_of_the_copy_has_the_content_of_git_lfs() {
    // Only origin has the first file, and only the clone has the second one.
    let script = "git lfs install; (cd origin; git lfs track '*.bin'; save a.bin first)
        GIT_LFS_SKIP_SMUDGE=1 git clone -q origin work; cd work; save b.bin second";
    let (folder, notes) = copied(script, "work");
    assert!(!notes.expect("copied").contains("WARNING"));
    assert_eq!(run(folder.path(), "git clone -q gated new; cat new/*.bin"), "first second");

    let (_, notes) = copied(&format!("{script}; rm -r ../origin/.git/lfs"), "work");
    assert!(notes.expect("copied").contains("the copy lacks content of Git LFS"));
}
