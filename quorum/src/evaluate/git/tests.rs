//! Tests the evaluators `git` and `evidence` on real repositories in temporary folders.

mod blocks;
mod early;
mod flaws;
mod lines;
mod old_tests;
mod owners;
mod packs;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use futures::FutureExt;
use redlatch_base::Ignore;
use redlatch_types::records::{BaseBranch, CheckReport, GateReceipt, GateVerdict, Text};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, EventId, SignatureScope, SigningKey};

use super::*;
use crate::evaluate::EvaluatorError;
use crate::evaluate::evidence::EvidenceConfig;
use crate::evaluate::evidence::EvidenceEvaluator;
use crate::evaluate::testing::{candidate, changed_case, key, land_case, passed_receipt, scope};

/// A bare repository with candidates, and a verifier's clones beside it.
pub(in crate::evaluate) struct World {
    folder: tempfile::TempDir,
}

impl World {
    pub(in crate::evaluate) fn new() -> World {
        let folder = tempfile::tempdir().expect("a folder");
        let world = World { folder };
        world.git(&["init", "--quiet", "--bare", "."], b"");
        world
    }

    pub(in crate::evaluate) fn source(&self) -> PathBuf {
        let path = self.folder.path().join("source.git");
        std::fs::create_dir_all(&path).expect("a folder");
        path
    }

    fn git(&self, arguments: &[&str], stdin: &[u8]) -> String {
        let mut git = redlatch_fakes::git::command(&self.source());
        git.env("GIT_AUTHOR_DATE", "1700000000 +0000").env("GIT_COMMITTER_DATE", "1700000000 +0000");
        redlatch_fakes::git::output(git.args(arguments), stdin)
    }

    fn blob(&self, bytes: &[u8]) -> String {
        self.git(&["hash-object", "-w", "--stdin"], bytes)
    }

    /// Commits files, given by path (at most one folder deep) and content.
    pub(in crate::evaluate) fn commit(&self, files: &[(&str, &[u8])], parents: &[&str]) -> String {
        let mut lines = String::new();
        let folders: BTreeSet<&str> = files.iter().filter_map(|(path, _)| Some(path.split_once('/')?.0)).collect();
        for folder in folders {
            let mut inner = String::new();
            for (path, bytes) in files {
                if let Some((of, name)) = path.split_once('/')
                    && of == folder
                {
                    inner += &format!("100644 blob {}\t{name}\n", self.blob(bytes));
                }
            }
            let tree = self.git(&["mktree"], inner.as_bytes());
            lines += &format!("040000 tree {tree}\t{folder}\n");
        }
        for (path, bytes) in files.iter().filter(|(path, _)| !path.contains('/')) {
            lines += &format!("100644 blob {}\t{path}\n", self.blob(bytes));
        }
        self.commit_of(&lines, parents)
    }

    fn commit_of(&self, tree_lines: &str, parents: &[&str]) -> String {
        let tree = self.git(&["mktree", "--missing"], tree_lines.as_bytes());
        let mut arguments = vec!["commit-tree", "-m", "change", &tree];
        for parent in parents {
            arguments.extend(["-p", parent]);
        }
        self.git(&arguments, b"")
    }

    /// Commits a tree that git itself would not write. Each entry has mode, name and content.
    fn commit_raw(&self, entries: &[(&str, &[u8], &[u8])], parent: &str) -> String {
        let entry = |(mode, name, bytes): &(&str, &[u8], &[u8])| {
            let id = hex::decode(self.blob(bytes)).expect("hex");
            [mode.as_bytes(), b" ", name, b"\0", &id].concat()
        };
        let bytes: Vec<u8> = entries.iter().flat_map(entry).collect();
        let write = ["hash-object", "-w", "-t", "tree", "--literally", "--stdin"];
        let tree = self.git(&write, &bytes);
        self.git(&["commit-tree", "-m", "change", "-p", parent, &tree], b"")
    }

    /// Makes a commit available as a candidate.
    pub(in crate::evaluate) fn offer(&self, commit: &str) {
        let reference = format!("refs/redlatch/candidate/{commit}");
        self.git(&["update-ref", &reference, commit], b"");
    }

    pub(in crate::evaluate) fn quarantine(&self) -> Arc<Quarantine> {
        Arc::new(Quarantine::new(QuarantineConfig {
            folder: self.folder.path().join("quarantine"),
            source: self.source().display().to_string(),
            search_path: format!("{}:/usr/local/bin:/usr/bin:/bin", self.programs().display()),
            protocols: "file".into(),
            memory_bytes_max: 1 << 30,
        }))
    }

    /// A folder in which the quarantine finds programs first.
    fn programs(&self) -> PathBuf {
        self.folder.path().join("programs")
    }

    /// Records each start of git by the quarantine. A fetch waits while the folder has a file `hold`.
    fn record_starts(&self) {
        let git = r#"#!/bin/sh
(
    while [ "$1" = -c ]; do shift 2; done
    echo "$1" >>"${0%/*}/starts"
    while [ "$1" = fetch ] && [ -e "${0%/*}/hold" ]; do sleep 0.01; done
)
PATH=/usr/local/bin:/usr/bin:/bin
exec git "$@"
"#;
        // A shell writes the program. If this process did, a child of another test could hold the file open for
        // writing, and the kernel would refuse to run it.
        let write = r#"mkdir "$1" && printf %s "$2" >"$1/git" && chmod +x "$1/git""#;
        let mut shell = Command::new("sh");
        shell.args(["-c", write, "sh"]).arg(self.programs()).arg(git);
        assert!(shell.status().expect("sh must start").success());
    }

    /// The subcommands of all recorded starts.
    fn starts(&self) -> Vec<String> {
        let starts = std::fs::read_to_string(self.programs().join("starts"));
        let starts = starts.expect("a recorded start");
        starts.lines().map(str::to_owned).collect()
    }

    /// Evaluates a move of `main` from `old` to `new`.
    async fn judge(&self, old: &str, new: &str) -> Result<EvaluatorReport, EvaluatorError> {
        self.judge_with(Symlinks::Reject, old, new).await
    }

    async fn judge_with(&self, symlinks: Symlinks, old: &str, new: &str) -> Result<EvaluatorReport, EvaluatorError> {
        judge_by(&evaluator(self.quarantine(), symlinks), old, new).await
    }
}

pub(super) fn evaluator(quarantine: Arc<Quarantine>, symlinks: Symlinks) -> GitEvaluator {
    let limits = ChangeLimits { file_bytes_max: 100, changed_bytes_max: 1_000, changed_files_max: 3, commits_max: 5 };
    let forbidden = ["ci/**".into(), "**/secret/**".into()];
    let rules = ChangeRules::new(&["**".into()], &forbidden, symlinks, limits);
    let name = "repo".parse().expect("a name");
    GitEvaluator::new(quarantine, name, rules.expect("rules"))
}

fn object_id(text: &str) -> ObjectId {
    ObjectId::new(&hex::decode(text).expect("hex")).expect("an id")
}

async fn judge_by(evaluator: &GitEvaluator, old: &str, new: &str) -> Result<EvaluatorReport, EvaluatorError> {
    let bytes = |id: &str| hex::decode(id).expect("hex");
    let case = land_case(&bytes(old), &bytes(new), vec![]);
    evaluator.evaluate(&case).await
}

pub(super) async fn expect_approval(evaluator: &GitEvaluator, old: &str, new: &str) {
    let report = judge_by(evaluator, old, new).await.expect("looked");
    assert_eq!(report.objections, [""; 0]);
}

#[tokio::test]
async fn approves_a_change_within_the_rules() {
    let world = World::new();
    let old = world.commit(&[("a", b"one"), ("src/b", b"two")], &[]);
    let new = world.commit(&[("a", b"one"), ("src/b", b"three"), ("src/c", b"")], &[&old]);
    world.offer(&new);
    let report = world.judge(&old, &new).await.expect("looked");
    assert_eq!(report.objections, [""; 0]);
    assert!(report.observations[0].contains("changes 2 files (5 bytes"), "{:?}", report.observations);
    let first = world.judge("", &old).await;
    assert!(first.is_err(), "a commit that was never offered as a candidate must be refused");
    world.offer(&old);
    assert_eq!(world.judge("", &old).await.expect("looked").objections, [""; 0]);
}

#[tokio::test]
async fn rejects_a_commit_that_violates_a_rule() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let gitlink = format!("160000 commit {}\tmodule\n", "11".repeat(20));
    let symlink = format!("120000 blob {}\tlink\n", world.blob(b"/etc/passwd"));
    let cases = [
        (
            world.commit(&[("a", &[b'x'; 101])], &[&old]),
            "file a has 101 bytes; at most 100 are allowed (evaluate.git.file_bytes_max)",
        ),
        (world.commit(&[("a", b"one"), ("ci/run", b"x")], &[&old]), "path ci/run is forbidden by ci/**"),
        (
            world.commit(&[("a", b"1"), ("b", b"1"), ("c", b"1"), ("d", b"1")], &[&old]),
            "more than 3 files change (evaluate.git.changed_files_max)",
        ),
        (world.commit_of(&gitlink, &[&old]), "path module is a commit of another repository"),
        (world.commit_of(&symlink, &[&old]), "path link is a symbolic link; evaluate.git.symlinks allows none"),
    ];
    for (new, says) in cases {
        world.offer(&new);
        let report = world.judge(&old, &new).await.expect("looked");
        assert!(report.objections.iter().any(|it| it == says), "{says}: {report:?}");
    }
}

/// `out` and `module` are in the old commit, so the rules do not apply to them.
#[tokio::test]
async fn approves_only_symbolic_links_inside_the_repository() {
    let world = World::new();
    let link = |name: &str, target: &str| format!("120000 blob {}\t{name}\n", world.blob(target.as_bytes()));
    let module = format!("160000 commit {}\tmodule\n", "11".repeat(20));
    let folder_with = |name: &str, link: String| {
        let tree = world.git(&["mktree"], link.as_bytes());
        format!("040000 tree {tree}\t{name}\n")
    };
    let older = folder_with("older", link("secret", "../public"));
    let before = link("out", "/etc") + &module + &older;
    let folder = folder_with("folder", link("up", "../a"));
    let old = world.commit_of(&(before.clone() + &folder), &[]);
    let good = [
        link("link", "missing"),
        link("link", "folder/up"),
        link("one", "two") + &link("two", "folder"),
        // The same commit replaces the target's folder by a link.
        link("link", "folder/x") + &link("folder", "."),
    ];
    let bad = [
        (link("link", "/etc/passwd"), "which is absolute"),
        (link("link", ".Git/hooks"), "which names git's own folder"),
        (link("link", "out/passwd"), r#"out links to "/etc""#),
        (link("link", "module/x"), "module is a commit of another"),
        (link("one", "two") + &link("two", "one"), "more than 40 links"),
        (link("link", "folder/../../x") + &link("folder", "."), "which goes up after a name"),
        (link("ci", "folder"), "it could hold paths that ci/** forbids"),
        (
            folder_with("new", link("secret", "../older/secret")),
            r#"to "public": it could hold paths that **/secret/** forbids"#,
        ),
    ];
    let cases = good.into_iter().map(|lines| (lines, None));
    let bad = bad.into_iter().map(|(lines, says)| (lines, Some(says)));
    for (lines, says) in cases.chain(bad) {
        let kept = if lines.contains("\tfolder\n") { "" } else { &folder };
        let new = world.commit_of(&format!("{before}{kept}{lines}"), &[&old]);
        world.offer(&new);
        let judged = world.judge_with(Symlinks::Inside, &old, &new).await;
        let objections = judged.expect("looked").objections.join("; ");
        match says {
            None => assert_eq!(objections, "", "{lines}"),
            Some(says) => assert!(objections.contains(says), "{says}: {objections}"),
        }
    }
}

/// As text, such a link could look the same as an older one, and would not be checked.
#[tokio::test]
async fn rejects_a_symbolic_link_whose_path_is_not_text() {
    let world = World::new();
    let first = world.commit(&[("a", b"one")], &[]);
    let harmless = ("120000", "a\u{fffd}".as_bytes(), &b"x"[..]);
    let old = world.commit_raw(&[harmless], &first);
    let new = world.commit_raw(&[harmless, ("120000", b"a\xff", b"/etc/passwd")], &old);
    world.offer(&new);
    let report = world.judge_with(Symlinks::Inside, &old, &new).await;
    let objections = report.expect("looked").objections.join("; ");
    assert!(objections.contains("its path is not UTF-8"), "{objections}");
}

/// Git checks out such trees, so the evaluator must judge them as git does.
#[tokio::test]
async fn detects_odd_file_modes_and_ambiguous_names() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let link = world.commit_raw(&[("120644", b"link", b"/etc/passwd")], &old);
    world.offer(&link);
    let report = world.judge(&old, &link).await.expect("looked");
    let says = "path link is a symbolic link; evaluate.git.symlinks allows none";
    assert!(report.objections.iter().any(|it| it == says), "{report:?}");

    let two = [("120000", &b"a\xfe"[..], &b"/etc/passwd"[..]), ("100644", b"a\xff", b"harmless")];
    let alike = world.commit_raw(&two, &old);
    world.offer(&alike);
    let fault = world.judge(&old, &alike).await.expect_err("ambiguous");
    assert!(fault.starts_with("more than one changed path looks like"), "{fault}");

    let inner = world.commit_raw(&[("100644", &[b'x'; 4_000], b"")], &old);
    let inner = world.git(&["rev-parse", &format!("{inner}^{{tree}}")], b"");
    let folder = "f".repeat(200);
    let deep = world.commit_of(&format!("040000 tree {inner}\t{folder}\n"), &[&old]);
    world.offer(&deep);
    let fault = world.judge(&old, &deep).await.expect_err("too long");
    assert!(fault.contains("more than 4096 bytes in a path"), "{fault}");
}

#[tokio::test]
async fn rejects_a_missing_or_unrelated_commit() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let fault = world.judge(&old, &"11".repeat(20)).await.expect_err("not there");
    assert!(fault.starts_with("git fetch failed"), "{fault}");
    let stranger = world.commit(&[("a", b"two")], &[]);
    world.offer(&stranger);
    let report = world.judge(&old, &stranger).await.expect("looked");
    assert_eq!(report.objections, [format!("commit {stranger} does not descend from {old}")]);
    // Too many commits between the heads reject.
    let mut far = old.clone();
    for step in 0..7u8 {
        far = world.commit(&[("a", &[step])], &[&far]);
    }
    world.offer(&far);
    let report = world.judge(&old, &far).await.expect("looked");
    assert!(report.is_only_too_large && report.objections[0].contains("more than 5 commits"), "{report:?}");
}

#[tokio::test]
async fn ignores_replace_refs() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let harmless = world.commit(&[("a", b"two")], &[&old]);
    let bad = world.commit(&[("ci/run", b"x")], &[&old]);
    world.offer(&bad);
    world.git(&["update-ref", &format!("refs/replace/{bad}"), &harmless], b"");
    let report = world.judge(&old, &bad).await.expect("looked");
    assert!(!report.objections.is_empty(), "{report:?}");
}

#[tokio::test]
async fn detects_a_forged_object_by_its_hash() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    world.offer(&new);
    assert_eq!(world.judge(&old, &new).await.expect("looked").objections, [""; 0]);
    // An attacker with access to the clone replaces the content of a blob.
    let blob = world.git(&["rev-parse", &format!("{new}:a")], b"");
    let clone = world.folder.path().join("quarantine/sha1.git");
    let objects = clone.join("objects");
    let forged = world.folder.path().join("source.git/objects");
    std::fs::remove_dir_all(objects.join("pack")).expect("packs are gone");
    copy(&forged, &objects);
    let place = objects.join(&blob[..2]).join(&blob[2..]);
    let other = world.blob(b"ten");
    std::fs::remove_file(&place).expect("the honest object");
    std::fs::copy(forged.join(&other[..2]).join(&other[2..]), &place).expect("forged");
    let fault = world.judge(&old, &new).await.expect_err("found");
    assert_eq!(&*fault, format!("object {blob} is corrupt: its content does not match its id"));
}

#[tokio::test]
async fn starts_git_only_to_fetch_something_new() {
    let world = World::new();
    world.record_starts();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    world.offer(&new);
    let quarantine = world.quarantine();
    let evaluator = evaluator(Arc::clone(&quarantine), Symlinks::Reject);
    for _ in 0..3 {
        expect_approval(&evaluator, &old, &new).await;
    }
    assert_eq!(world.starts(), ["init", "cat-file", "fetch"]);

    // The running process must find what was fetched after its start.
    let next = world.commit(&[("a", b"three")], &[&new]);
    world.offer(&next);
    attach(&world, b"evidence");
    for _ in 0..2 {
        expect_approval(&evaluator, &new, &next).await;
        let digest = Digest::of(b"evidence");
        let id = object_id(&next);
        let landing = LandingRefs { candidate: &id, evidence: &[digest] };
        let evidence = quarantine.evidence(landing, &digest).await;
        assert_eq!(evidence.expect("fetched"), b"evidence");
    }
    let expected = ["init", "cat-file", "fetch", "fetch", "fetch"];
    assert_eq!(world.starts(), expected);
}

#[tokio::test]
async fn fetches_a_candidate_together_with_its_evidence() {
    let world = World::new();
    world.record_starts();
    let quarantine = world.quarantine();
    let (one, two) = (Digest::of(b"one"), Digest::of(b"two"));
    attach(&world, b"one");
    attach(&world, b"two");
    let first = world.commit(&[("a", b"one")], &[]);
    world.offer(&first);
    let id = object_id(&first);
    let landing = LandingRefs { candidate: &id, evidence: &[one, two] };
    // The evaluators run at the same time, so any of them may be the first.
    let evidence = quarantine.evidence(landing, &two).await;
    assert_eq!(evidence.expect("fetched"), b"two");
    quarantine.release_reader(quarantine.candidate_reader(landing).await.expect("known"));
    let evidence = quarantine.evidence(landing, &one).await;
    assert_eq!(evidence.expect("known"), b"one");
    assert_eq!(world.starts(), ["init", "cat-file", "fetch"]);
}

#[tokio::test]
async fn fetches_a_candidate_although_its_evidence_is_missing() {
    let world = World::new();
    let quarantine = world.quarantine();
    let new = world.commit(&[("a", b"one")], &[]);
    world.offer(&new);
    let (id, missing) = (object_id(&new), Digest::of(b"missing"));
    let landing = LandingRefs { candidate: &id, evidence: &[missing] };
    quarantine.release_reader(quarantine.candidate_reader(landing).await.expect("fetched"));
    let fault = quarantine.evidence(landing, &missing).await;
    let fault = fault.expect_err("the source lacks it");
    assert!(fault.contains("git fetch failed"), "{fault}");
}

#[tokio::test]
async fn replaces_git_after_an_interrupted_read() {
    let world = World::new();
    world.record_starts();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    world.offer(&new);
    let quarantine = world.quarantine();
    let id = object_id(&new);
    let landing = LandingRefs { candidate: &id, evidence: &[] };
    let mut objects = quarantine.candidate_reader(landing).await.expect("fetched");
    // Size 0 is exceeded, so the content stays unread.
    let fault = objects.read("commit", &id, 0).await.expect_err("too large");
    assert!(fault.to_string().contains("at most 0 are allowed"), "{fault}");
    quarantine.release_reader(objects);
    let mut objects = quarantine.candidate_reader(landing).await.expect("known");
    // Sends the request, and drops the future before the reply.
    drop(objects.read("commit", &id, 1_000).now_or_never());
    quarantine.release_reader(objects);
    expect_approval(&evaluator(quarantine, Symlinks::Reject), &old, &new).await;
    assert_eq!(world.starts()[..4], ["init", "cat-file", "fetch", "cat-file"]);
}

#[tokio::test]
async fn replaces_the_process_of_a_deleted_clone() {
    let world = World::new();
    world.record_starts();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    world.offer(&new);
    let evaluator = evaluator(world.quarantine(), Symlinks::Reject);
    expect_approval(&evaluator, &old, &new).await;
    let clone = world.folder.path().join("quarantine/sha1.git");
    std::fs::remove_dir_all(clone).expect("deleted");
    expect_approval(&evaluator, &old, &new).await;
    let once = ["init", "cat-file", "fetch"];
    assert_eq!(world.starts(), [once, once].concat());
}

fn copy(from: &std::path::Path, to: &std::path::Path) {
    for entry in std::fs::read_dir(from).expect("readable") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir_all(&target).expect("a folder");
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).ignore("objects are read-only; an existing copy is identical");
        }
    }
}

fn receipt(new: &str, runner: &SigningKey, change: impl FnOnce(&mut GateReceipt)) -> Vec<u8> {
    let mut receipt = passed_receipt(candidate(&hex::decode(new).expect("hex")));
    change(&mut receipt);
    Envelope::sign(scope(), runner, &receipt).to_canonical()
}

async fn judge_evidence(world: &World, new: &str, files: &[Vec<u8>]) -> EvaluatorReport {
    let digests: Vec<Digest> = files.iter().map(|bytes| Digest::of(bytes)).collect();
    let case = land_case(&[], &hex::decode(new).expect("hex"), digests);
    let runners = BTreeSet::from([key(7).public_key()]);
    let evaluator = EvidenceEvaluator::new(world.quarantine(), scope().organism_id, runners, 1, vec![]);
    evaluator.evaluate(&case).await.expect("looked")
}

fn attach(world: &World, bytes: &[u8]) {
    let reference = format!("refs/redlatch/evidence/{}", Digest::of(bytes));
    let blob = world.blob(bytes);
    world.git(&["update-ref", &reference, &blob], b"");
}

#[tokio::test]
async fn counts_only_passed_receipts_of_configured_runners_for_this_commit() {
    let world = World::new();
    let new = world.commit(&[("a", b"one")], &[]);
    let good = receipt(&new, &key(7), |_| {});
    attach(&world, &good);
    let report = judge_evidence(&world, &new, std::slice::from_ref(&good)).await;
    assert_eq!(report.objections, [""; 0]);
    assert!(report.observations[0].contains(r#"check "unit" passed"#), "{report:?}");

    let other_commit = receipt(&"22".repeat(20), &key(7), |_| {});
    let failed = receipt(&new, &key(7), |it| {
        it.verdict_and_findings.verdict = GateVerdict::Failed;
    });
    let stranger = receipt(&new, &key(8), |_| {});
    let signed = Envelope::from_canonical(&good).expect("a record");
    let signed = signed.open::<GateReceipt>().expect("signed");
    let next = SignatureScope { organism_epoch: scope().organism_epoch + 1, ..scope() };
    let other_epoch = Envelope::sign(next, &key(7), signed.record());
    let unsigned = b"passed, honestly".to_vec();
    let mut altered = good.clone();
    *altered.last_mut().expect("bytes") ^= 1;
    let missing = receipt(&new, &key(7), |it| it.provider_key_version = 2);
    for (bytes, says) in [
        (other_commit, "for another candidate"),
        (failed, "the command failed"),
        (stranger, "configured runners have passed too few checks: 0 of 1"),
        (other_epoch.to_canonical(), "for another organism or epoch"),
        (unsigned, "it is not a signed record"),
        (altered, "signature is not valid"),
    ] {
        attach(&world, &bytes);
        let report = judge_evidence(&world, &new, &[bytes]).await;
        assert!(report.objections.join("; ").contains(says), "{says}: {report:?}");
    }
    let report = judge_evidence(&world, &new, &[missing]).await;
    assert!(report.objections[0].contains("git fetch failed"), "{report:?}");
    assert!(!judge_evidence(&world, &new, &[]).await.objections.is_empty());
}

#[tokio::test]
async fn rejects_evidence_whose_content_differs_from_its_digest() {
    let world = World::new();
    let new = world.commit(&[("a", b"one")], &[]);
    let good = receipt(&new, &key(7), |_| {});
    let named = receipt(&new, &key(7), |it| it.provider_key_version = 9);
    let reference = format!("refs/redlatch/evidence/{}", Digest::of(&named));
    let blob = world.blob(&good);
    world.git(&["update-ref", &reference, &blob], b"");
    let report = judge_evidence(&world, &new, &[named]).await;
    assert!(report.objections[0].contains("does not match its digest"), "{report:?}");
}

#[tokio::test]
async fn a_new_branch_is_compared_with_the_commit_at_which_it_left_the_default_branch() {
    let world = World::new();
    let files: [(&str, &[u8]); 5] = [("a", b"1"), ("b", b"1"), ("c", b"1"), ("d", b"1"), ("e", b"1")];
    let fork = world.commit(&files[..4], &[]);
    let new = world.commit(&files, &[&fork]);
    world.offer(&new);
    let whole_tree = world.judge("", &new).await.expect("looked");
    assert_eq!(whole_tree.objections, ["more than 3 files change (evaluate.git.changed_files_max)"]);

    world.git(&["update-ref", "HEAD", &world.commit(&[("z", b"1")], &[&fork])], b"");
    let report = world.judge("", &new).await.expect("looked");
    assert!(report.objections.is_empty() && report.observations[0].contains("changes 1 file "), "{report:?}");

    world.offer(&fork);
    let unchanged = world.judge("", &fork).await.expect("looked");
    assert_eq!(unchanged.objections, [""; 0]);

    std::fs::remove_dir_all(world.source()).expect("removed");
    let in_outage = world.judge("", &new).await;
    assert!(matches!(in_outage, Err(EvaluatorError::Trouble(_))), "{in_outage:?}");
}

#[tokio::test]
async fn a_named_base_counts_only_for_a_branch_with_checks_and_no_free_branch_is_a_base() {
    let world = World::new();
    let base = world.commit(&[("ci/run", b"1")], &[]);
    let new = world.commit(&[("ci/run", b"1"), ("a", b"1")], &[&base]);
    world.git(&["update-ref", "refs/heads/scratch", &base], b"");
    world.offer(&new);
    let bytes = |id| hex::decode(id).expect("hex");
    let mut case = changed_case(&[], &bytes(&new), vec![], |intent, _| {
        intent.base = Some(BaseBranch { reference: Text::lossy("refs/heads/scratch"), head: Bytes(bytes(&base)) });
    });
    let evaluator = evaluator(world.quarantine(), Symlinks::Reject);
    let unchecked = evaluator.evaluate(&case).await.expect("looked");
    assert_eq!(unchecked.objections, ["path ci/run is forbidden by ci/**"]);

    case.checks = vec![(redlatch_kit::journal::unit_check(), BTreeSet::new())];
    let checked = evaluator.evaluate(&case).await.expect("looked");
    assert_eq!(checked.objections, [""; 0]);

    // Anyone can push to a free branch, whether the intent names it or it is the default branch.
    world.git(&["symbolic-ref", "HEAD", "refs/heads/scratch"], b"");
    for checks in [case.checks.clone(), Vec::new()] {
        for (prefix, findings) in [("refs/heads/scratch", 0), ("refs/heads/main", 1)] {
            case.checks = checks.clone();
            case.protection = Some(redlatch_types::records::RefProtection {
                repository: "repo".parse().expect("a name"),
                ref_prefixes: vec![Text::lossy(prefix)],
                allows_submodules: false,
            });
            let report = evaluator.evaluate(&case).await.expect("looked");
            assert_eq!(report.objections.len(), findings, "{prefix}: {report:?}");
        }
    }
}

#[tokio::test]
async fn recomputes_whether_a_landing_changes_the_definition_of_its_check() {
    let world = World::new();
    let old = world.commit(&[("Makefile", b"test"), ("a", b"1")], &[]);
    let check = redlatch_kit::journal::unit_check();
    let judge = async |makefile: &[u8], runner: u8, is_redefined: bool| {
        let new = world.commit(&[("Makefile", makefile), ("a", b"2")], &[&old]);
        world.offer(&new);
        let bytes = |id| hex::decode(id).expect("hex");
        let checked = CheckReport {
            definition_digest: check.digest(),
            notes: None,
            base_commit: Bytes(bytes(&old)),
            is_redefined,
            traffic: None,
            old_tests: None,
            request_id: EventId(Digest::ZERO),
            blocks: Vec::new(),
        };
        let file = receipt(&new, &key(runner), |it| it.check = Some(checked));
        attach(&world, &file);
        let mut case = land_case(&bytes(&old), &bytes(&new), vec![Digest::of(&file)]);
        case.checks = vec![(check.clone(), BTreeSet::from([key(7).public_key()]))];
        let config = EvidenceConfig {
            runner_keys: vec![key(8).public_key().to_string()],
            constitution_runners: Some(true),
            ..EvidenceConfig::default()
        };
        let evaluator = config.evaluator(&world.quarantine(), scope().organism_id).expect("valid");
        evaluator.evaluate(&case).await.expect("looked").objections.join("; ")
    };
    assert_eq!(judge(b"test", 7, false).await, "");
    // The journal can have recorded another receipt than the one that a verifier reads.
    for is_redefined in [false, true] {
        let objections = judge(b"true", 7, is_redefined).await;
        assert!(objections.contains("the runner has signed that it has not"));
    }
    assert!(judge(b"test", 8, false).await.contains("check unit has no passed receipt"));
}
