//! Builds the commits of requests with the real git.

use std::fs;
use std::process::Output;
use std::sync::atomic::AtomicUsize;

use futures::future::BoxFuture;
use redlatch_link::rebuild::{BuildError, Objects, Rebuild};
use redlatch_types::Bytes;
use redlatch_types::limits::{CHANGED_LINES_MAX, LATEST_LEVEL};
use redlatch_types::records::LandingMethod::{self, Exact, Merge, Rebase, Squash};
use redlatch_types::records::{
    ChangedLines, CheckRule, CheckTerms, ForgeRequester, GitRef, OwnedTarget, OwnerRule, Owners, PathRules,
    RequestedLanding,
};

use super::*;
use crate::git::{Git, ObjectFormat};

/// A repository whose first commit has the files `a` and `Makefile`.
struct History {
    folder: tempfile::TempDir,
    git: Git,
    root: Bytes,
}

impl History {
    fn new(format: ObjectFormat) -> History {
        let folder = tempfile::tempdir().expect("a folder");
        let mut git = Git::init(folder.path(), format).expect("git runs");
        for name in ["AUTHOR_NAME", "AUTHOR_EMAIL", "COMMITTER_NAME", "COMMITTER_EMAIL"] {
            git = git.with(format!("GIT_{name}"), "agent");
        }
        fs::write(folder.path().join("Makefile"), "test:\n").expect("written");
        let mut history = History { folder, git, root: Bytes::default() };
        history.root = history.write("a", "1\n2\n3\n4\n5\n");
        history
    }

    fn run(&self, arguments: &[&str]) -> String {
        self.git.line(arguments).expect("git runs")
    }

    fn write(&self, file: &str, text: &str) -> Bytes {
        fs::write(self.folder.path().join(file), text).expect("written");
        self.run(&["add", "-A"]);
        self.run(&["commit", "-q", "-m", &format!("Write {file}")]);
        Bytes(hex::decode(self.run(&["rev-parse", "HEAD"])).expect("an id"))
    }

    fn commit(&self, parent: &Bytes, file: &str, text: &str) -> Bytes {
        self.run(&["checkout", "-q", "--detach", &hex::encode(&parent.0)]);
        self.write(file, text)
    }

    fn request(&self, method: LandingMethod, head: &Bytes) -> RequestedLanding {
        let (base, head, requested_at) = (self.root.clone(), head.clone(), 1_800_000_000_000);
        RequestedLanding { request_id: Digest::ZERO, method, base, head, requested_at, pull_request: None, asker: None }
    }

    async fn build(&self, method: LandingMethod, head: &Bytes, onto: &Bytes) -> Result<Bytes, BuildError> {
        Rebuild::new(&self.git, &self.request(method, head), onto).commit().await
    }

    fn files(&self, commit: &Bytes) -> String {
        self.run(&["ls-tree", "--name-only", &hex::encode(&commit.0)]).replace('\n', " ")
    }

    async fn change(&self, method: LandingMethod, head: &Bytes, onto: &Bytes) -> Digest {
        let check = CheckRule {
            repository: "demo".parse().expect("a name"),
            name: "test".parse().expect("a name"),
            ref_prefixes: Vec::new(),
            command: Text::lossy("make test"),
            time_limit_seconds: 1,
            runners: Vec::new(),
            defining_paths: vec![Text::lossy("Makefile")],
            options: redlatch_types::records::CheckOptions::NONE,
            terms: CheckTerms::default(),
        };
        let built = self.build(method, head, onto).await.expect("no conflict");
        let request = self.request(method, head);
        Rebuild::new(&self.git, &request, onto).change_digest(&built, &[&check], LATEST_LEVEL).await.expect("read")
    }
}

/// Counts the calls of git.
struct Counted<'a> {
    git: &'a Git,
    calls: AtomicUsize,
    /// Whether calls for many commits fail, so that a build works commit by commit.
    refuses_batches: bool,
}

impl Objects for Counted<'_> {
    fn git<'a>(&'a self, arguments: &'a [&'a str], input: &'a [u8]) -> BoxFuture<'a, Result<Output, String>> {
        self.calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        if self.refuses_batches && arguments.iter().any(|it| it.starts_with("--batch")) {
            return Box::pin(async { Err("refused".to_owned()) });
        }
        self.git.git(arguments, input)
    }
}

/// Builds a request, checks the commit, and computes its digest. Also returns the number of calls of git.
async fn counted_build(
    git: &Git,
    request: &RequestedLanding,
    onto: &Bytes,
    refuses_batches: bool,
) -> (Result<(Bytes, Digest), BuildError>, usize) {
    let counted = Counted { git, calls: AtomicUsize::new(0), refuses_batches };
    let result = async {
        let rebuild = Rebuild::new(&counted, request, onto);
        let built = rebuild.commit().await?;
        rebuild.check(&built).await?;
        let change = rebuild.change_digest(&built, &[], LATEST_LEVEL).await?;
        Ok::<_, BuildError>((built, change))
    };
    let result = result.await;
    (result, counted.calls.into_inner())
}

#[tokio::test]
async fn the_calls_of_git_do_not_grow_with_the_commits_of_a_change() {
    for format in [ObjectFormat::Sha1, ObjectFormat::Sha256] {
        let it = History::new(format);
        let onto = it.commit(&it.root, "a", "1\n2\n3\n4\n6\n");
        it.commit(&it.root, "b", "b");
        let heads = Vec::from_iter((0..8).map(|number| it.write("a", &format!("first {number}\n2\n3\n4\n5\n"))));
        let has_batches = it.git.has_version([2, 39]).expect("git runs");
        for method in [Rebase, Merge, Squash] {
            let (_, few_calls) = counted_build(&it.git, &it.request(method, &heads[3]), &onto, false).await;
            let long = it.request(method, &heads[7]);
            let (built, calls) = counted_build(&it.git, &long, &onto, false).await;
            assert!(built.is_ok(), "{method}: {built:?}");
            assert_eq!(calls == few_calls, has_batches, "{method}: {few_calls} and {calls} calls");
            assert_eq!(built, counted_build(&it.git, &long, &onto, true).await.0, "{method}");
        }
        assert_eq!(it.run(&["for-each-ref", "refs/redlatch"]), "");
    }
}

#[tokio::test]
async fn batches_give_the_commits_and_conflicts_of_single_calls() {
    let it = History::new(ObjectFormat::Sha1);
    it.commit(&it.root, "a", "0\n2\n3\n4\n5\n");
    let onto = it.write("other", "theirs");
    // The change makes the branch's edit of the first line too, and takes it back. No guess sees that.
    it.commit(&it.root, "first", "first");
    it.write("a", "0\n2\n3\n4\n6\n");
    it.write("a", "1\n2\n3\n4\n6\n");
    it.write("b", "b");
    let taken_back = it.write("c", "c");

    it.commit(&it.root, "first", "first");
    it.run(&["commit", "-q", "--allow-empty", "--allow-empty-message", "-m", ""]);
    it.run(&["mv", "a", "moved"]);
    it.run(&["-c", "i18n.commitEncoding=ISO-8859-1", "commit", "-q", "-m", "done\n\nfrom :1"]);
    let unusual = it.write("b", "b");
    it.write("other", "mine");
    let conflicting = it.write("c", "c");

    for (head, is_built) in [(taken_back, false), (unusual, true), (conflicting, false)] {
        for method in [Rebase, Squash] {
            let request = it.request(method, &head);
            let (built, _) = counted_build(&it.git, &request, &onto, false).await;
            assert_eq!(built.is_ok(), is_built, "{method}: {built:?}");
            assert_eq!(built, counted_build(&it.git, &request, &onto, true).await.0, "{method}");
        }
    }
}

#[test]
fn remembers_changed_lines_only_for_the_same_commits() {
    let it = History::new(ObjectFormat::Sha1);
    let head = it.write("b", "a new line");
    let lines = ChangedLinesCache::default();
    let listed = lines.between(&it.git, &it.root, &head).expect("git runs");
    assert!(listed.is_some());
    let failing = Git::in_folder(&it.folder.path().join("missing"));
    assert_eq!(lines.between(&failing, &it.root, &head).expect("remembered"), listed);
    assert!(lines.between(&failing, &head, &it.root).is_err());
}

#[test]
fn reads_the_head_of_exactly_the_named_ref() {
    let it = History::new(ObjectFormat::Sha1);
    it.run(&["branch", "topic/a"]);
    let gated = GatedRepository { git: it.git.clone(), forge: None, pull_requests: None, mover: None };
    let head = |name| gated.tip(&Text::lossy(name)).expect("git runs");
    assert_eq!([head("refs/heads/topic/a"), head("HEAD")], [it.root.clone(), it.root.clone()]);
    assert_eq!(head("refs/heads/topic"), Bytes::default());
}

#[tokio::test]
async fn each_method_gives_one_commit_with_both_sides_and_refuses_any_other() {
    for format in [ObjectFormat::Sha1, ObjectFormat::Sha256] {
        let it = History::new(format);
        let (head, onto) = (it.commit(&it.commit(&it.root, "b", ""), "c", "c"), it.commit(&it.root, "d", "d"));
        for (method, commits) in [(Rebase, "4"), (Merge, "5"), (Squash, "3")] {
            let built = it.build(method, &head, &onto).await.expect("no conflict");
            assert_eq!(it.files(&built), "Makefile a b c d");
            assert_eq!(it.run(&["rev-list", "--count", &hex::encode(&built.0)]), commits);
            let request = it.request(method, &head);
            let again = Rebuild::new(&it.git, &request, &onto);
            assert_eq!(again.check(&built).await, Ok(()));
            assert!(matches!(again.check(&it.commit(&built, "e", "e")).await, Err(BuildError::OtherCommit(_))));
            assert_eq!(it.build(method, &head, &built).await, Err(BuildError::Empty));
        }
        assert!(matches!(it.build(Exact, &head, &onto).await, Err(BuildError::Conflict(_))));
        assert_eq!(it.build(Rebase, &head, &it.root).await, Ok(head));
        it.run(&["fsck", "--strict", "--no-dangling"]);
    }
}

#[tokio::test]
async fn landings_with_old_dates_do_not_change_the_digest_of_an_approved_merge() {
    let mut it = History::new(ObjectFormat::Sha1);
    let head = it.commit(&it.root, "b", "b");
    let mut onto = it.commit(&it.root, "c", "c");
    let approved = it.change(Merge, &head, &onto).await;
    it.git = it.git.with("GIT_COMMITTER_DATE", "1500000000 +0000");
    for number in 0..8 {
        onto = it.commit(&onto, "c", &number.to_string());
    }
    assert_eq!(it.change(Merge, &head, &onto).await, approved);
}

#[tokio::test]
async fn a_conflict_names_its_file_and_no_method_restores_an_undone_base() {
    let it = History::new(ObjectFormat::Sha1);
    let (head, onto) = (it.commit(&it.root, "a", "mine"), it.commit(&it.root, "a", "theirs"));
    for method in [Rebase, Merge, Squash] {
        let error = it.build(method, &head, &onto).await.expect_err("a conflict");
        assert_eq!(error.to_string(), "the commit conflicts with the branch in a");
        let on_undone = RequestedLanding { base: head.clone(), ..it.request(method, &it.commit(&head, "b", "")) };
        let error = Rebuild::new(&it.git, &on_undone, &it.root).commit().await.expect_err("refused");
        assert!(error.to_string().ends_with("is not on the branch"), "{error}");
    }
}

#[tokio::test]
async fn a_rebase_skips_landed_commits_and_keeps_the_work_in_a_merge() {
    let it = History::new(ObjectFormat::Sha1);
    let (mut own, mut branch) = (it.root.clone(), it.commit(&it.root, "other", ""));
    for text in ["one", "two", "three"] {
        own = it.commit(&own, "a", text);
        branch = it.build(Rebase, &own, &branch).await.expect("no conflict");
    }
    assert_eq!(it.run(&["rev-list", "--count", &hex::encode(&branch.0)]), "5");

    let side = it.commit(&it.root, "b", "b");
    it.commit(&it.root, "c", "c");
    it.run(&["merge", "-q", "--no-commit", &hex::encode(&side.0)]);
    let built = it.build(Rebase, &it.write("in-merge", "m"), &branch).await.expect("no conflict");
    assert_eq!(it.files(&built), "Makefile a b c in-merge other");
}

#[tokio::test]
async fn the_maintenance_of_a_repository_changes_no_build() {
    for method in [Rebase, Merge, Squash] {
        let it = History::new(ObjectFormat::Sha1);
        let head = it.commit(&it.root, "b", "b");
        let onto = it.commit(&it.root, "other", "");
        let result = async || (it.build(method, &head, &onto).await, it.change(method, &head, &onto).await);
        let before = result().await;
        it.run(&["commit-graph", "write", "--reachable"]);
        assert_eq!(result().await, before, "{method}");
    }
}

#[tokio::test]
async fn work_on_a_commit_that_a_relay_has_undone_brings_that_commit_again() {
    let it = History::new(ObjectFormat::Sha1);
    let kept = it.commit(&it.root, "kept", "kept");
    let bad = it.write("bad", "bad");
    let head = it.write("child", "child");
    let old = it.build(Rebase, &kept, &it.commit(&it.root, "other", "")).await.expect("no conflict");
    let new = it.build(Rebase, &bad, &old).await.expect("no conflict");
    let [old, new] = [old, new].map(|it| hex::encode(it.0));
    let revert = |named: &str| {
        let message = format!("Undo {new}\n\nThe stop with latch 1 has ordered the files of {named}.");
        let id = it.run(&["commit-tree", &format!("{old}^{{tree}}"), "-p", &new, "-m", &message]);
        Bytes(hex::decode(id).expect("an id"))
    };
    let onto = revert(&old);
    for method in [Rebase, Merge, Squash] {
        let request = it.request(method, &head);
        let rebuild = Rebuild::new(&it.git, &request, &onto);
        assert!(matches!(rebuild.commit().await, Err(BuildError::Conflict(_))), "{method}");
        let built = rebuild.reapplying_undone().commit().await.expect("no conflict");
        assert_eq!(it.files(&built), "Makefile a bad child kept other");
        assert_eq!(rebuild.restores_undone(&built).await, Ok(true));
    }

    // The gate's clone gets a commit graph from `git gc`, and a runner's has none. Both must build the same squash.
    let request = it.request(Squash, &head);
    let squash = async || Rebuild::new(&it.git, &request, &onto).reapplying_undone().commit().await;
    let without_graph = squash().await.expect("no conflict");
    it.run(&["commit-graph", "write", "--reachable"]);
    assert_eq!(squash().await, Ok(without_graph));

    let request = it.request(Rebase, &head);
    let build = async |onto| Rebuild::new(&it.git, &request, &onto).reapplying_undone().commit().await;
    build(it.commit(&onto, "kept", "changed later")).await.expect("the copy that was not undone counts as landed");
    for wrong in [hex::encode(&it.root.0), "1".repeat(40)] {
        assert!(matches!(build(revert(&wrong)).await, Err(BuildError::Conflict(_))), "{wrong}");
    }
}

#[tokio::test]
async fn a_child_of_a_squashed_parent_lands_only_its_own_commits() {
    let it = History::new(ObjectFormat::Sha1);
    let parent = it.commit(&it.commit(&it.root, "debug.env", "private"), "feature", "first");
    let squashed = it.build(Squash, &parent, &it.root).await.expect("no conflict");
    let onto = it.commit(&squashed, "feature", "second");
    it.commit(&parent, "notes", "text");
    it.run(&["rm", "-q", "debug.env"]);
    let head = it.write("notes", "more text");
    for method in [Rebase, Merge, Squash] {
        let request = RequestedLanding { base: parent.clone(), ..it.request(method, &head) };
        let rebuild = Rebuild::new(&it.git, &request, &onto);
        let built = rebuild.commit_after(&squashed).await.expect("no conflict");
        assert_eq!(it.files(&built), "Makefile a feature notes");
        assert_eq!(it.run(&["show", &format!("{}:feature", hex::encode(&built.0))]), "second");
        assert_eq!(rebuild.check(&built).await, Ok(()));
        let after_rollback = Rebuild::new(&it.git, &request, &it.root).commit_after(&squashed).await;
        assert!(matches!(after_rollback, Err(BuildError::Conflict(_))), "{after_rollback:?}");
    }
}

#[tokio::test]
async fn a_request_that_does_not_know_its_parent_is_refused_if_it_would_lose_a_removal() {
    let it = History::new(ObjectFormat::Sha1);
    let parent = it.commit(&it.root, "debug.env", "private");
    it.run(&["rm", "-q", "debug.env"]);
    let head = it.write("notes", "text");
    let squashed = it.build(Squash, &parent, &it.root).await.expect("no conflict");
    let other_version = it.commit(&it.root, "debug.env", "as before an amendment");
    for onto in [squashed, other_version] {
        for method in [Rebase, Merge, Squash] {
            assert!(matches!(it.build(method, &head, &onto).await, Err(BuildError::Conflict(_))), "{method}");
        }
    }
}

#[tokio::test]
async fn a_merge_and_a_squash_land_a_removal_although_a_single_commit_conflicts() {
    let it = History::new(ObjectFormat::Sha1);
    it.commit(&it.root, "b", "draft");
    it.run(&["rm", "-q", "a"]);
    let head = it.write("b", "final");
    let onto = it.commit(&it.commit(&it.root, "c", "c"), "b", "final");
    for method in [Merge, Squash] {
        assert_eq!(it.files(&it.build(method, &head, &onto).await.expect("no conflict")), "Makefile b c");
    }
}

#[tokio::test]
async fn an_exact_commit_is_built_on_any_head_that_it_contains() {
    let it = History::new(ObjectFormat::Sha1);
    let parent = it.commit(&it.root, "b", "");
    let head = it.write("c", "");
    assert_eq!(it.build(Exact, &head, &parent).await, Ok(head.clone()));
    assert!(matches!(it.build(Exact, &head, &head).await, Err(BuildError::Conflict(_))));
}

#[test]
fn a_rename_touches_the_rules_of_both_paths() {
    let it = History::new(ObjectFormat::Sha1);
    let rules = PathRules::new(["/a", "/moved", "/other"].map(|pattern| OwnerRule {
        realm: "repo".parse().expect("a name"),
        owned: OwnedTarget::Paths(Text::lossy(pattern)),
        owners: Owners::new(1, ["anna".parse().expect("a name")]),
    }));
    it.run(&["mv", "a", "moved"]);
    let new = it.write("unowned", "text");
    let plain = it.git.contents(&it.git.named_commit("HEAD").expect("a commit").0, None).expect("git runs");
    let listed = it.git.list_owned(plain.clone(), &rules, &it.root, &new).expect("git runs");
    assert_eq!(rules.listed_in(&listed), Some(rules.with_owners().take(2).collect()));
    assert_eq!(listed.ancestors(), plain.ancestors());
    assert_eq!(PathRules::default().listed_in(&listed), None);
}

#[test]
fn changed_lines_do_not_depend_on_the_base_on_blanks_or_on_line_ends() {
    let it = History::new(ObjectFormat::Sha1);
    let lines =
        |old: &Bytes, file: &str, text: &str| it.git.changed_lines(old, &it.commit(old, file, text)).expect("git runs");
    let edit = lines(&it.root, "a", "1\ntwo\n3\n4\n5\n").expect("few lines");
    assert_eq!(Vec::from_iter(edit.files.iter().map(|it| (it.added.len(), it.removed.len()))), [(1, 1)]);
    let later = it.commit(&it.root, "a", "0\n1\n2\n3\n");
    assert_eq!(lines(&later, "a", "0\r\n1\r\n  two\r\n}\r\n3").as_ref(), Some(&edit));
    assert_eq!(lines(&it.root, "picture", "one\ntwo\n\0").map(|it| it.count()), Some(1));
    let many = String::from_iter((0..=CHANGED_LINES_MAX).map(|it| format!("{it}\n")));
    assert_eq!(lines(&it.root, "many", &many), None);

    it.commit(&it.root, "a", "1\ntwo\n3\n4\n5\n");
    let (commit, base) =
        (it.git.named_commit("HEAD").expect("a commit").0, it.git.named_commit("HEAD~").expect("a commit").0);
    let listed = it.git.contents(&commit, Some(&base)).expect("git runs");
    for (lines, is_true) in [(&edit, true), (&ChangedLines::default(), false)] {
        let listed = listed.clone().with_lines(Some(lines));
        assert_eq!(it.git.adds_only(&commit, Some(&base), &listed).expect("git runs"), is_true);
    }
}

#[tokio::test]
async fn a_change_with_a_merge_commit_keeps_its_digest_when_the_branch_moves() {
    let it = History::new(ObjectFormat::Sha1);
    let side = it.commit(&it.root, "side", "");
    it.commit(&it.root, "own", "");
    it.run(&["merge", "-q", "--no-ff", "-m", "Merge the side", &hex::encode(&side.0)]);
    let head = Bytes(hex::decode(it.run(&["rev-parse", "HEAD"])).expect("an id"));
    let moved = it.commit(&it.root, "b", "");
    for method in [Rebase, Merge, Squash] {
        assert_eq!(it.change(method, &head, &moved).await, it.change(method, &head, &it.root).await, "{method}");
    }
}

#[tokio::test]
async fn only_touched_paths_messages_and_defining_files_change_the_digest() {
    let it = History::new(ObjectFormat::Sha1);
    let head = it.commit(&it.root, "a", "0\n2\n3\n4\n5\n");
    let amended = |option: &str| {
        it.run(&["commit", "-q", "--amend", option]);
        Bytes(hex::decode(it.run(&["rev-parse", "HEAD"])).expect("an id"))
    };
    let reworded = amended("-mOther words");
    it.run(&["update-index", "--chmod=+x", "a"]);
    let executable = amended("-mWrite a");
    it.run(&["reset", "-q", "--hard"]);
    for method in [Rebase, Merge, Squash] {
        let approved = it.change(method, &head, &it.root).await;
        assert_eq!(it.change(method, &head, &it.commit(&it.root, "b", "")).await, approved);
        assert_ne!(it.change(method, &head, &it.commit(&it.root, "a", "1\n2\n3\n4\n6\n")).await, approved);
        assert_ne!(it.change(method, &head, &it.commit(&it.root, "Makefile", "")).await, approved);
        assert_ne!(it.change(method, &reworded, &it.root).await, approved);
        assert_ne!(it.change(method, &executable, &it.root).await, approved);
    }
}

#[tokio::test]
async fn a_bare_repository_merges_by_the_attributes_of_the_branch() {
    let it = History::new(ObjectFormat::Sha1);
    let onto = it.commit(&it.commit(&it.root, ".gitattributes", "a merge=union\n"), "a", "theirs\n");
    let request = it.request(Rebase, &it.commit(&it.root, "a", "mine\n"));
    it.run(&["clone", "-q", "--bare", ".", "bare"]);
    let bare = Git::of_directory(&it.folder.path().join("bare"));
    let built = Rebuild::new(&bare, &request, &onto).commit().await;
    assert_eq!(built.is_ok(), bare.has_version([2, 43]).expect("git runs"), "{built:?}");
}

#[tokio::test]
async fn a_squash_keeps_every_author() {
    let mut it = History::new(ObjectFormat::Sha1);
    it.write("b", "");
    it.git = it.git.with("GIT_AUTHOR_NAME", "second");
    it.write("c", "");
    let built = it.build(Squash, &it.write("d", ""), &it.root).await.expect("no conflict");
    let authors = it.run(&["log", "-1", "--format=%an, %(trailers:separator=;)", &hex::encode(&built.0)]);
    assert_eq!(authors, "agent, Co-authored-by: second <agent>");
}

#[tokio::test]
async fn a_squash_ends_with_the_trailers_of_all_commits_from_level_12_on() {
    let it = History::new(ObjectFormat::Sha1);
    for (file, trailer) in [("b", "Fixes: 7"), ("c", "Signed-off-by: Ann <a@x>")] {
        it.write(file, "text");
        it.run(&["commit", "-q", "--amend", "-m", &format!("Write {file}"), "-m", trailer]);
    }
    let head = it.write("d", "text");
    let request = it.request(LandingMethod::Squash, &head);
    let rebuild = Rebuild::new(&it.git, &request, &it.root);
    for (level, trailers) in [(LATEST_LEVEL, "Fixes: 7;Signed-off-by: Ann <a@x>"), (11, "")] {
        let built = rebuild.at_level(level).commit().await.expect("no conflict");
        assert_eq!(it.run(&["log", "-1", "--format=%(trailers:separator=;)", &hex::encode(&built.0)]), trailers);
        rebuild.check(&built).await.expect("every party accepts it");
    }
}

#[tokio::test]
async fn a_merge_or_squash_has_exactly_the_message_that_its_request_names() {
    let it = History::new(ObjectFormat::Sha1);
    let head = it.commit(&it.commit(&it.root, "b", "b"), "c", "c");
    let gated = GatedRepository { git: it.git.clone(), forge: None, pull_requests: None, mover: None };
    let message = "Add b and c (#1)\n";
    let digest = gated.store_message(message).expect("stored");
    let stored = gated.stored_message(digest).await.expect("read");
    let asker = ForgeRequester {
        account_id: 2,
        account: Text::lossy("ann"),
        message: None,
        subject_id: "agent".parse().expect("a name"),
        is_mapped: true,
        asked_at: 1,
        order_id: 1,
    };
    let asker = |named| ForgeRequester { message: Some(named), ..asker.clone() };
    for method in [Merge, Squash] {
        let naming = |named| RequestedLanding { asker: Some(asker(named)), ..it.request(method, &head) };
        let [request, other] = [digest, Digest::of(b"other")].map(naming);
        let [rebuild, of_other] = [&request, &other].map(|request| Rebuild::new(&it.git, request, &it.root));
        let built = rebuild.with_message(stored.clone()).commit().await.expect("no conflict");
        assert_eq!(it.run(&["log", "-1", "--format=%B", &hex::encode(&built.0)]), message.trim_end());
        assert_eq!(rebuild.check(&built).await, Ok(()));
        assert!(matches!(of_other.check(&built).await, Err(BuildError::Conflict(_))));
        assert!(rebuild.check(&it.build(method, &head, &it.root).await.expect("no conflict")).await.is_err());
        assert_ne!(
            rebuild.change_digest(&built, &[], LATEST_LEVEL).await,
            of_other.change_digest(&built, &[], LATEST_LEVEL).await
        );

        let resource =
            GitRef { repository: "demo".parse().expect("a name"), reference: Text::lossy("refs/heads/main") };
        let land = LandPayload { resource, old: it.root.clone(), new: built };
        assert_eq!(gated.brings_merge(&land).expect("git runs"), method == Merge);
        let commits = gated.commits_of(&LandPayload { new: head.clone(), ..land }).await.expect("git runs");
        assert_eq!(commits, ["Write b\n", "Write c\n"].map(|text| ListedCommit::new("agent <agent>", text)));
    }
}

#[tokio::test]
async fn finds_the_end_of_an_archived_log() {
    let (history, digest) = (History::new(ObjectFormat::Sha1), Digest::of(b"failed"));
    history.write(&digest.to_string(), "failed");
    history.run(&["update-ref", &crate::checks::log_archive(&digest), "HEAD"]);
    let gated = GatedRepository { git: history.git.clone(), forge: None, pull_requests: None, mover: None };
    assert_eq!(gated.log_end(&digest.to_string()).await.as_deref(), Some("\n  | failed"));
}
