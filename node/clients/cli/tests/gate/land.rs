//! Tests `redlatch land`, from the push of the candidate to the reported outcome.

use std::process::Command;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_proto::v1;
use redlatch_types::records::{GitRef, LandPayload, RedScope, Text};
use redlatch_types::{Bytes, Digest};

use crate::bench::{Bench, CommandResult, git_in, redlatch};
use crate::cluster::NodeBehaviour;
use crate::world::{Outbox, id};

const MAIN: &str = "refs/heads/main";

impl Bench {
    pub fn candidate(&self, commit: &str) -> Digest {
        let land = LandPayload {
            resource: GitRef { repository: id("repo"), reference: Text::lossy(MAIN) },
            old: Bytes(vec![]),
            new: Bytes(hex::decode(commit).expect("hex")),
        };
        land.candidate_digest()
    }

    fn redlatch_land(&self, commit: &str, options: &[&str]) -> CommandResult {
        run(&mut self.land_command(MAIN, commit, options))
    }

    /// Starts a landing that no party decides. Returns once its intent is frozen.
    async fn start_landing(&self, commit: &str) -> tokio::task::JoinHandle<CommandResult> {
        let mut land = self.land_command(MAIN, commit, &[]);
        let intents = || self.cluster.lock().world.state.authority.intents.len();
        let before = intents();
        let landing = tokio::task::spawn_blocking(move || run(&mut land));
        while intents() == before && !landing.is_finished() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        landing
    }

    fn land_command(&self, branch: &str, commit: &str, options: &[&str]) -> Command {
        let (config, repo, clone) = (self.path("agent.toml"), self.path("repo.git"), self.path("clone"));
        let mut arguments = vec!["--config", &config, "-o", "json", "land", "--repo", &repo];
        arguments.extend(["--source", &clone, "--ref", branch, "--commit", commit]);
        let mut land = Command::new(env!("CARGO_BIN_EXE_redlatch"));
        land.args(arguments).args(options).env_remove("REDLATCH_DIR");
        land
    }
}

fn run(command: &mut Command) -> CommandResult {
    CommandResult::of(&command.output().expect("redlatch starts"))
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_a_commit_with_evidence_and_reports_every_step() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let b = &bench.commits[1];
    bench.attest("runner.toml", b, "ls", &[]).ok();
    let receipt = bench.path("receipt");
    let text = bench.redlatch_land(b, &["--evidence", &receipt]).ok();
    for step in ["frozen", "authorized", "prepared", "committed", "effect_claimed"] {
        assert!(text.contains(step), "no {step} in:\n{text}");
    }
    assert!(text.contains("\"outcome\":\"done\""), "{text}");
    assert_eq!(bench.head(MAIN), *b);
    let bytes = std::fs::read(&receipt).expect("read");
    let digest = Digest::of(&bytes);
    let stored = bench.bare(&["cat-file", "-s", &format!("refs/redlatch/evidence/{digest}")]);
    assert_eq!(stored.ok().trim(), bytes.len().to_string());
    let shared = bench.cluster.lock();
    let mut intents = shared.world.state.authority.intents.values();
    assert_eq!(intents.next().expect("one").intent.evidence, [digest]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_two_commits_in_a_row() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [_, b, c] = bench.first_commits();
    bench.redlatch_land(b, &[]).ok();
    bench.redlatch_land(c, &[]).ok();
    assert_eq!(bench.head(MAIN), *c);
    let again = bench.redlatch_land(c, &[]);
    assert_eq!(again.code, 3, "{}", again.text);
    let text = again.refused("unlandable_candidate: the commit is already the head of the branch");
    assert!(!text.contains("missing") && !text.contains("refs/redlatch"), "{text}");
    bench.redlatch_land(b, &[]).refused("already contains the commit");
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_short_names_of_branches_and_commits() {
    let bench = Bench::new().await;
    let [a, _, c] = bench.first_commits();
    for name in ["HEAD", "refs/notes/v1", "two..dots", "", a.as_str()] {
        let result = run(&mut bench.land_command(name, "HEAD", &[]));
        assert_eq!(result.code, 2, "{name}: {}", result.text);
        result.refused("name a branch");
    }
    let mut freeze = Command::new(env!("CARGO_BIN_EXE_redlatch"));
    freeze.current_dir(bench.at("clone")).env_remove("REDLATCH_DIR");
    freeze.args(["--config", &bench.path("agent.toml"), "intent", "freeze"]);
    freeze.args(["--repo", "repo", "--ref", "main", "--old", "HEAD~2", "--new", "HEAD"]);
    run(&mut freeze).ok();
    {
        let mut shared = bench.cluster.lock();
        let mut intents = shared.world.state.authority.intents.values();
        let land = intents.next().expect("one").intent.payload.land().expect("a landing");
        assert_eq!(land.resource.reference.as_str(), MAIN);
        assert_eq!([&hex::encode(&land.old.0), &hex::encode(&land.new.0)], [a, c]);
        shared.decides = true;
    }
    run(&mut bench.land_command("main", "HEAD", &[])).ok();
    assert_eq!(bench.head(MAIN), *c);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loser_of_two_landings_ends_at_once_and_lands_after_a_rebase() {
    let mut bench = Bench::new().await;
    let [a, b, _] = bench.first_commits().map(String::clone);
    bench.git(&["checkout", "-q", "-b", "other", &a]).ok();
    let other = bench.commit("other", "content");
    bench.cluster.lock().progress.stage = "frozen".into();
    let loser = bench.start_landing(&other).await;
    bench.cluster.lock().decides = true;
    bench.redlatch_land(&b, &[]).ok();
    // The second landing starts after the winner.
    for lost in [loser.await.expect("ends"), bench.redlatch_land(&other, &[])] {
        assert_eq!(lost.code, 3, "{}", lost.text);
        let text = lost.refused("stale_head");
        assert!(text.contains("moved on to") && text.contains("rebase"), "{text}");
    }
    bench.git(&["rebase", "-q", &b]).ok();
    bench.redlatch_land("HEAD", &[]).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn proposes_again_if_an_outage_of_verifiers_ends_the_ballot() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let landing = bench.start_landing(b).await;
    let vote = |(verifier, state): (&str, &str)| v1::ProgressVote {
        verifier: verifier.into(),
        state: state.into(),
        ..v1::ProgressVote::default()
    };
    let votes = [("va", "ready"), ("vb", "ready"), ("vc", "silent"), ("vd", "silent")];
    {
        let mut shared = bench.cluster.lock();
        shared.progress = v1::ProgressResponse {
            refusal: "insufficient_quorum".into(),
            over: true,
            votes: votes.map(vote).into(),
            ..v1::ProgressResponse::default()
        };
        shared.decides = true;
    }
    let text = landing.await.expect("ends").ok();
    assert!(text.contains("offline: vc, vd"), "{text}");
    assert_eq!(bench.head(MAIN), *b);
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_the_content_of_git_lfs_or_refuses() {
    let mut bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    bench.git(&["lfs", "install", "--local"]).ok();
    bench.git(&["lfs", "track", "*.bin"]).ok();
    // The harder case: no remote has the path in `--repo`.
    bench.git(&["remote", "remove", "origin"]).ok();
    // Only the history has the first content.
    bench.commit("a.bin", "first");
    let commit = bench.commit("a.bin", "second");
    let refused = |result: CommandResult, hint: &str| {
        assert_eq!(result.code, 3, "{}", result.text);
        assert!(result.refused(hint).contains("Git LFS"));
        assert!(bench.cluster.lock().world.state.authority.intents.is_empty());
    };
    let path = std::env::var_os("PATH").expect("a path");
    let git = std::env::split_paths(&path).map(|it| it.join("git")).find(|it| it.is_file());
    std::fs::create_dir(bench.at("only-git")).expect("created");
    std::os::unix::fs::symlink(git.expect("git"), bench.at("only-git/git")).expect("linked");
    let mut land = bench.land_command(MAIN, &commit, &[]);
    refused(run(land.env("PATH", bench.at("only-git"))), "install git-lfs");
    let (store, away) = (bench.at("clone/.git/lfs/objects"), bench.at("away"));
    std::fs::rename(&store, &away).expect("moved");
    refused(bench.redlatch_land(&commit, &[]), "git lfs fetch");
    std::fs::remove_dir_all(&store).ignore("what is left does no harm, and may be gone already");
    std::fs::rename(&away, &store).expect("moved");
    bench.redlatch_land(&commit, &[]).ok();
    for content in ["first", "second"] {
        let id = Digest::of(content.as_bytes()).to_string();
        let file = format!("repo.git/lfs/objects/{}/{}/{id}", &id[..2], &id[2..4]);
        assert_eq!(std::fs::read_to_string(bench.at(&file)).expect("uploaded"), content);
    }
    bench.git(&["remote", "add", "origin", "../repo.git"]).ok();
    // A new branch needs no content that another branch has.
    std::fs::remove_dir_all(&store).expect("removed");
    run(&mut bench.land_command("copy", &commit, &[])).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_any_number_of_seconds_to_wait() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let b = &bench.commits[1];
    bench.redlatch_land(b, &["--wait", &u64::MAX.to_string()]).ok();
    assert_eq!(bench.head(MAIN), *b);
}

#[tokio::test(flavor = "multi_thread")]
async fn withdraws_the_intent_if_no_commit_follows_in_time() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let result = bench.redlatch_land(b, &["--wait", "1"]);
    assert_eq!(result.code, 4, "{}", result.text);
    result.refused("no COMMIT");
    assert_eq!(bench.head(MAIN), *a);
    let intents = bench.cluster.lock().world.state.authority.intents.len();
    assert_eq!(intents, 0, "the intent must be withdrawn");
    bench.cluster.lock().decides = true;
    bench.redlatch_land(b, &[]).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn withdraws_the_intent_if_the_journal_cannot_be_followed() {
    let bench = Bench::new().await;
    for node in 1..=3 {
        bench.cluster.set_behaviour(node, NodeBehaviour::NoStream);
    }
    let result = bench.redlatch_land(&bench.commits[1], &[]);
    let text = result.refused("no one may follow the journal");
    assert!(text.contains("was withdrawn"), "{text}");
    let shared = bench.cluster.lock();
    assert!(shared.world.state.authority.intents.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_the_code_and_findings_of_a_failed_decision() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let vote = |verifier: &str, verdict: &str, sentence: &str| v1::ProgressVote {
        verifier: verifier.into(),
        state: "opened".into(),
        verdict: verdict.into(),
        findings: vec![v1::ProgressFinding {
            is_only_too_large: false,
            evaluator: "git".into(),
            verdict: verdict.into(),
            sentences: vec![sentence.into()],
        }],
        ..v1::ProgressVote::default()
    };
    for (code, over) in [("insufficient_quorum", true), ("sentinel_required", false)] {
        bench.cluster.lock().progress = v1::ProgressResponse {
            refusal: code.into(),
            over,
            votes: vec![vote("va", "APPROVE", "small"), vote("vb", "REJECT", "larger than 10 files")],
            ..v1::ProgressResponse::default()
        };
        let result = bench.redlatch_land(b, &["--wait", "3"]);
        assert_eq!(result.code, 3, "{}", result.text);
        let text = result.refused(code);
        assert!(text.contains("vb REJECT"), "{text}");
        assert!(text.contains("larger than 10 files"), "{text}");
        assert!(bench.cluster.lock().world.state.authority.intents.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_the_refusal_code_of_the_gate() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let b = &bench.commits[1];
    bench.cluster.set_behaviour(2, NodeBehaviour::Scope(redlatch_types::records::ScopeState::RedHeld));
    let result = bench.redlatch_land(b, &[]);
    assert_eq!(result.code, 3, "{}", result.text);
    result.refused("red_latched");
}

#[tokio::test(flavor = "multi_thread")]
async fn resumes_an_interrupted_landing_by_its_intent() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let b = &bench.commits[1];
    bench.cluster.set_behaviour(2, NodeBehaviour::Nothing);
    bench.cluster.set_behaviour(3, NodeBehaviour::Nothing);
    let result = bench.redlatch_land(b, &["--wait", "5"]);
    assert_eq!(result.code, 4, "{}", result.text);
    assert!(result.refused("status_missing").contains("--intent"));
    bench.cluster.set_behaviour(2, NodeBehaviour::Truth);
    bench.cluster.set_behaviour(3, NodeBehaviour::Truth);
    let intent = *bench.cluster.lock().world.state.authority.intents.keys().next().expect("one");
    bench.redlatch_land(b, &["--intent", &intent.to_string()]).ok();
    assert_eq!(bench.head(MAIN), *b);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_after_the_commit_ends_a_landing_whose_gate_is_down() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    bench.push_candidate(b).ok();
    let intent = bench.committed(MAIN, a, b).to_string();
    let down = "#!/bin/sh\necho 'error: unavailable hold_line_missing' >&2; exit 1\n";
    std::fs::write(bench.at("repo.git/hooks/pre-receive"), down).expect("written");
    {
        let world = &mut bench.cluster.lock().world;
        let red = Outbox::new().red(world, &RedScope::Subject(id("agent")));
        let latch = world.latch(red);
        world.stop(latch);
    }
    let result = bench.redlatch_land(b, &["--intent", &intent]);
    assert_eq!(result.code, 3, "{}", result.text);
    result.refused("has not landed");
}

/// A push can move the branch although its answer is lost.
#[tokio::test(flavor = "multi_thread")]
async fn resumes_a_landing_whose_push_has_moved_the_branch() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land(intent, b, MAIN).ok();
    let resume = || {
        let resumed = bench.redlatch_land(b, &["--intent", &intent.to_string()]);
        let text = resumed.ok();
        assert!(text.contains(&format!("\"old\":\"{a}\"")), "{text}");
        assert!(text.contains("\"outcome\":\"done\""), "{text}");
    };
    resume();
    assert_eq!(bench.head(MAIN), *b);
    bench.cluster.lock().decides = true;
    bench.redlatch_land(c, &[]).ok();
    resume();
    assert_eq!(bench.head(MAIN), *c);
}

#[tokio::test(flavor = "multi_thread")]
async fn resumes_only_an_intent_for_the_same_commit_and_branch() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let on_main = bench.freeze(MAIN, a, b).to_string();
    let elsewhere = bench.freeze("refs/heads/other", "", b).to_string();
    for (commit, intent, text) in [
        (c, on_main, format!("lands commit {b} on {MAIN} of repo")),
        (b, elsewhere, format!("lands commit {b} on refs/heads/other")),
    ] {
        let result = bench.redlatch_land(commit, &["--intent", &intent]);
        assert_eq!(result.code, 2, "{}", result.text);
        result.refused(&text);
        let candidate = format!("refs/redlatch/candidate/{commit}");
        assert_eq!(bench.head(&candidate), "", "nothing may be pushed");
    }
    let shared = bench.cluster.lock();
    let intents = &shared.world.state.authority.intents;
    assert_eq!(intents.len(), 2, "both intents stay frozen");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_bad_input_before_it_freezes_an_intent() {
    let bench = Bench::new().await;
    let [_, b, c] = bench.first_commits();
    bench.attest("runner.toml", c, "ls", &[]).ok();
    let other = bench.path("receipt");
    let mut bytes = std::fs::read(&other).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(bench.at("altered"), &bytes).expect("written");
    std::fs::write(bench.at("report.txt"), "all green").expect("written");
    let (altered, unsigned) = (bench.path("altered"), bench.path("report.txt"));
    let cases = [
        (bench.redlatch_land("1234567890123456789012345678901234567890", &[]), 3, "does not exist"),
        (bench.redlatch_land(b, &["--evidence", &other]), 3, "another candidate"),
        (bench.redlatch_land(b, &["--evidence", &altered]), 3, "evidence"),
        (bench.redlatch_land(b, &["--evidence", &unsigned]), 3, "no evidence"),
        (bench.redlatch_land(b, &["--repository", "other"]), 3, "client_refused"),
        (bench.redlatch_land(b, &["--executor", "agent"]), 3, "self_authorization"),
    ];
    for (result, code, text) in cases {
        assert_eq!(result.code, code, "{text}: {}", result.text);
        result.refused(text);
    }
    assert!(bench.cluster.lock().world.state.authority.intents.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_subject_without_a_repository() {
    let bench = Bench::new().await;
    {
        let mut shared = bench.cluster.lock();
        let subjects = shared.world.governance().subjects;
        let mut subjects: Vec<_> = subjects.values().cloned().collect();
        subjects.iter_mut().for_each(|it| it.scopes.clear());
        for node in 1..=3 {
            shared.subjects_of.insert(node, Some(subjects.clone()));
        }
    }
    let result = bench.redlatch_land(&bench.commits[1], &[]);
    assert_eq!(result.code, 2, "{}", result.text);
    result.refused("agent is enrolled for no repository");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_branch_that_moved_without_the_gate() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [a, b, c] = bench.first_commits();
    bench.redlatch_land(b, &[]).ok();
    bench.bare(&["update-ref", MAIN, a]).ok();
    let result = bench.redlatch_land(c, &[]);
    assert_eq!(result.code, 3, "{}", result.text);
    result.refused("stale_head");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_repository_without_a_gate() {
    let bench = Bench::new().await;
    git_in(bench.folder.path(), &["init", "-q", "--bare", "open.git"]).ok();
    let (config, repo) = (bench.path("agent.toml"), bench.path("open.git"));
    let clone = bench.path("clone");
    let b = &bench.commits[1];
    let land = |repo: &str| {
        redlatch(&["--config", &config, "land", "--repo", repo, "--source", &clone, "--ref", MAIN, "--commit", b])
    };
    land(&repo).refused("no git gate in front");
    let result = land(&bench.path("nowhere.git"));
    assert_eq!(result.code, 2, "no retry helps: {}", result.text);
    result.refused("check --repo");
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_evidence_only_under_its_own_digest() {
    let bench = Bench::new().await;
    let push = |name: &str, content: &[u8], digest: Digest| {
        std::fs::write(bench.at(name), content).expect("written");
        let blob = bench.git(&["hash-object", "-w", &bench.path(name)]).ok().trim().to_owned();
        let option = bench.candidate_option(crate::world::AGENT, "repo", &blob);
        bench.push(&[&option], &format!("{blob}:refs/redlatch/evidence/{digest}"))
    };
    push("small", b"receipt", Digest::of(b"other")).refused("evidence_name");
    let large = vec![7; 64 * 1024 + 1];
    push("large", &large, Digest::of(&large)).refused("evidence_name");
    push("small", b"receipt", Digest::of(b"receipt")).ok();
}
