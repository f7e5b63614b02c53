//! Tests of the steps of a landing that need no organism.

use redlatch_base::exit::ExitCode;
use redlatch_types::records::{GitRef, OutcomeKind, Text};
use redlatch_types::{Digest, IntentDigest};
use tempfile::TempDir;

use super::answer::{self, outcome_failure};
use super::{branch, rebase, resume};
use crate::failure::Failure;
use crate::git::{Git, ObjectId};
use crate::progress::Reporter;
use crate::push;

const MAIN: &str = "refs/heads/main";

/// A folder with the repository `origin`, in which `main` has three commits.
struct World(TempDir);

impl World {
    fn new() -> World {
        let world = World(tempfile::tempdir().expect("a folder"));
        world.run("git init -q -b main origin; cd origin; git config uploadpack.allowFilter true; mkdir lib");
        world.run("cd origin; seq 30 >list; save old 1; save lib/a 1; save lib/a 2");
        world
    }

    /// Runs a script. In it, `save FILE TEXT` commits a file.
    fn run(&self, script: &str) -> String {
        redlatch_fakes::git::script(self.0.path(), script)
    }

    fn git(&self) -> Git {
        Git::in_folder(&self.0.path().join("work")).with_lazy_fetch()
    }

    /// Rebases HEAD of `work` on `main` of `origin`.
    fn rebase(&self) -> Result<ObjectId, Failure> {
        let (commit, format) = self.git().named_commit("HEAD")?;
        rebase::on_branch(&self.git(), "../origin", MAIN, &commit, format, &Reporter::default())
    }

    /// The files at the top of the rebased commit, and the number of merge commits that it adds.
    fn rebased(&self) -> String {
        let commit = self.rebase().expect("rebased");
        self.run(&format!("cd work; git ls-tree --name-only {commit}; git rev-list --count --merges {commit}"))
    }
}

/// `work` has an unfinished merge of `main`.
fn merging() -> World {
    let world = World::new();
    world.run("git clone -q origin work; (cd work; save topic 1); (cd origin; save b 1)");
    world.run("cd work; git fetch -q; git merge -q --no-commit origin/main; cd ../origin; save c 1");
    world
}

#[test]
fn lands_a_true_merge_if_a_rebase_would_lose_the_changes_of_a_merge_commit() {
    let world = merging();
    world.run("cd work; save adapted 1");
    assert_eq!(world.rebased(), "adapted b c lib list old topic 2");
}

#[test]
fn a_rebased_commit_has_the_latest_past_date_and_keeps_its_author_date() {
    let world = World(tempfile::tempdir().expect("a folder"));
    let at = |time: u32, script| {
        world.run(&format!("export GIT_AUTHOR_DATE='@{time} +0000' GIT_COMMITTER_DATE='@{time} +0000'; {script}"))
    };
    at(
        1_500_000_000,
        "git init -q -b main origin; (cd origin; save a 1); git clone -q origin work; cd work; save topic 1",
    );
    for (time, script) in [(1_600_000_000, "cd origin; save b 1"), (4_000_000_000, "cd origin; save future 1")] {
        at(time, script);
        let commit = world.rebase().expect("rebased");
        assert_eq!(world.run(&format!("cd work; git log -1 --format='%at %ct' {commit}")), "1500000000 1600000000");
    }
}

#[test]
fn continues_no_intent_that_has_ended_or_lacks_its_receipts() {
    use redlatch_types::records::AuthorityVariant::{Human, Policy};
    assert!(resume::can_continue("undecided", Human) && resume::can_continue("committed", Policy));
    assert!(!resume::can_continue("undecided", Policy));
    for state in ["lapsed", "expired", "withheld", "voided", "refused", "outcome_unknown"] {
        assert!(!resume::can_continue(state, Human), "{state}");
    }
}

#[test]
fn rebases_across_a_merge_commit_without_changes() {
    let world = merging();
    world.run("cd work; git commit -qm merge");
    assert_eq!(world.rebased(), "b c lib list old topic 0");
}

#[test]
fn refuses_if_only_the_changes_of_a_merge_commit_conflict() {
    let world = merging();
    world.run("cd work; save c 2");
    let failure = world.rebase().expect_err("a conflict");
    assert!(failure.text.ends_with("conflicts with refs/heads/main in c"), "{failure}");
}

#[test]
fn keeps_a_conflict_that_a_merge_commit_has_resolved() {
    let world = World::new();
    world.run("git clone -q origin work; (cd origin; save old 2); cd work; save old 3");
    world.run("cd work; git pull -q --no-rebase || save old 5; cd ../origin; save c 1");
    let commit = world.rebase().expect("merged");
    assert_eq!(world.run(&format!("git -C work show {commit}:old")), "5");
}

#[test]
fn leaves_out_a_commit_that_has_landed_but_refuses_if_the_branch_has_reverted_it() {
    let world = World::new();
    world.run("git clone -q origin work; (cd work; save x 1; save y 1); cd origin; save b 1; save x 1");
    world.run("cd work; save x 2");
    assert_eq!(world.rebased(), "b lib list old x y 0");
    world.run("git -C work reset -q --hard HEAD^; git -C origin revert --no-edit HEAD");
    let failure = world.rebase().expect_err("x would be lost");
    assert!(failure.text.ends_with("different results in x"), "{failure}");
}

#[test]
fn rebases_in_shallow_partial_and_sparse_clones_and_in_worktrees() {
    let clone = "git clone -q -b topic file://$PWD/origin";
    for make in [
        format!("{clone} --depth 1 work"),
        format!("{clone} --filter=blob:none work"),
        format!("{clone} --filter=tree:0 --sparse work"),
        format!("{clone} --depth 1 --filter=blob:none --sparse work"),
        format!("{clone} first; git -C first worktree add -q ../work"),
    ] {
        let world = World::new();
        world.run("cd origin; git switch -qc topic; save t 1; save t 2; git switch -q main");
        world.run(&format!(
            "{make}; (cd work; sed -i 2d list; save u 1); cd origin; git rm -q old; sed -i 20d list; save lib/a 3"
        ));
        let refs = world.run("git -C work for-each-ref");
        assert_eq!(world.rebased(), "lib list t u 0", "{make}");
        assert_eq!(world.run("git -C work for-each-ref"), refs, "{make}");
    }
}

#[test]
fn refuses_to_rebase_in_a_shallow_clone_that_cannot_get_its_history() {
    let world = World::new();
    world.run("cd origin; git switch -qc topic; save t 1; git switch -q main; git rm -q old; save b 1");
    world.run("git clone -q --depth 1 -b topic file://$PWD/origin work; git -C work remote remove origin");
    let failure = world.rebase().expect_err("no common commit");
    assert!(failure.to_string().contains("git fetch --unshallow"), "{failure}");
}

#[test]
fn refuses_only_new_names_that_look_like_the_default_branch() {
    let is_typo = |name: &str, default| branch::is_typo(name, default, ["fork"].into_iter());
    for name in "Main mian mai mainn maim master origin/main fork/main remotes/origin/main origin/HEAD".split(' ') {
        assert!(is_typo(name, "main"), "{name}");
    }
    for name in ["next", "main2", "maintenance", "alice/main", "origin/next"] {
        assert!(!is_typo(name, "main"), "{name}");
    }
    assert!(!is_typo("release/1.3", "release/1.2") && !is_typo("main", "develop"));

    let world = World::new();
    world.run("git init -q work; git init -q -b master empty");
    let check = |remote, reference| branch::check_new_name(&world.git(), remote, reference);
    let failure = check("../origin", "refs/heads/master").expect_err("a slip");
    assert_eq!(failure.code, ExitCode::Refused);
    assert_eq!(failure.hint.as_deref(), Some("land with --ref main, or add --new-branch to create master"));
    check("../origin", "refs/heads/next").expect("a new branch");
    world.run("cd work; git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a; git tag next");
    let hint = check("../origin", "refs/heads/next").expect_err("a tag").hint.unwrap_or_default();
    assert!(hint.contains("--ref refs/tags/next"), "{hint}");
    check("../empty", MAIN).expect("the first branch");
}

#[test]
fn the_printed_commands_bring_the_commit_to_origin_and_to_the_clone() {
    let world = World::new();
    world.run(
        "git clone -q --bare origin forge; git clone -q forge work; mv origin 'the copy'; cd 'the copy'; save b 1",
    );
    world.run("git -C work fetch -q '../the copy'");
    let (commit, _) = world.git().named_commit("FETCH_HEAD").expect("a commit");
    let location = |remote, is_relayed| {
        answer::location(&world.git(), &answer::addresses(&world.git(), remote), MAIN, &commit, is_relayed, None)
    };
    let copy = location("../the copy", false);
    assert!(copy.address.starts_with('/') && !copy.is_origin, "{copy:?}");
    for command in [copy.push_command, copy.pull_command] {
        world.run(&format!("cd work; {}", command.expect("a command")));
    }
    assert_eq!(world.run("git -C forge rev-parse main; git -C work rev-parse HEAD"), format!("{commit} {commit}"));
    let addresses = answer::addresses(&world.git(), "../the copy");
    let carried = answer::location(&world.git(), &addresses, MAIN, &commit, false, Some(7));
    let fetch = format!("redlatch receipt fetch '{}' --position 7", copy.address);
    let push = format!("git push origin {commit}:{MAIN} refs/redlatch/receipts");
    assert_eq!(carried.push_command, Some(format!("{fetch} && {push}")));
    let forge = location("../forge", false);
    assert_eq!((forge.is_origin, forge.push_command, forge.pull_command), (true, None, None));

    world.run("git -C work remote set-url origin git@example.org:team/a.git");
    let forge = location("https://me:secret@example.org/team/a", true);
    assert_eq!((forge.address.as_str(), forge.is_origin), ("https://example.org/team/a", true));
}

#[test]
fn a_push_is_repeated_if_the_gate_has_not_seen_the_commit_yet() {
    let is_repeated = |code: &str| {
        let messages = format!("remote: error: refused {code}: A reason.\nremote: hint: refused not_committed: a\n");
        push::is_temporary(&push::push_failure(&messages, MAIN))
    };
    assert!(is_repeated("not_committed") && !is_repeated("held"));
}

#[test]
fn only_a_done_effect_is_a_success() {
    let branch = GitRef { repository: "repo".parse().expect("a name"), reference: Text::lossy("refs/heads/main") };
    let intent = IntentDigest(Digest::ZERO);
    let exit_code = |outcome| outcome_failure(&branch, intent, outcome).map(|it| it.code);
    assert_eq!(exit_code(OutcomeKind::Done), None);
    for outcome in [OutcomeKind::Failed, OutcomeKind::OutcomeUnknown] {
        assert_eq!(exit_code(outcome), Some(ExitCode::Error), "{outcome}");
    }
}
