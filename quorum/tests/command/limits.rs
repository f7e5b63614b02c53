//! Tests the resource limits of programs, and that no process outlives its run.

use futures::future::join;
use redlatch_verifier::evaluate::Evaluator;

use crate::fixture::{APPROVE, Fixture, runs, with_fixture};

/// Checks that a script fails only with the stricter setting.
async fn fails_only_with(mut fixture: Fixture, set: fn(&mut Fixture), script: &str, says: &str) {
    let script = format!("{script} && {APPROVE}");
    let report = fixture.run(&script).await;
    assert_eq!(report.observations, ["looked"], "{report:?}");
    set(&mut fixture);
    let trouble = fixture.trouble_with(&script).await;
    assert!(trouble.contains(says), "{trouble}");
}

#[test]
fn limits_the_number_of_processes() {
    with_fixture(async |mut fixture| {
        fixture.config.processes_max = 1_000;
        let fork = "perl -e 'for (1..150) { my $p = fork; defined $p or die \"$!\\n\"; $p or sleep 60 and exit }'";
        let few = |it: &mut Fixture| it.config.processes_max = 16;
        fails_only_with(fixture, few, fork, "Resource temporarily unavailable").await;
    });
}

#[test]
fn the_verifiers_threads_do_not_count_against_the_process_limit() {
    with_fixture(async |mut fixture| {
        fixture.config.processes_max = 16;
        let fork = "perl -e 'for (1..4) { my $p = fork; defined $p or die \"$!\\n\"; $p or exit }'";
        let (release, threads) = std::sync::mpsc::channel::<()>();
        let threads = std::sync::Arc::new(std::sync::Mutex::new(threads));
        for _ in 0..40 {
            let threads = std::sync::Arc::clone(&threads);
            std::thread::spawn(move || threads.lock().unwrap().recv());
        }
        let report = fixture.run(&format!("{fork} && {APPROVE}")).await;
        drop(release);
        assert_eq!(report.observations, ["looked"], "{report:?}");
    });
}

#[test]
fn limits_memory_file_size_and_processor_time() {
    with_fixture(async |fixture| {
        let small = |it: &mut Fixture| it.config.memory_bytes_max = 128 << 20;
        let take = "perl -e '$x = \"x\" x 300_000_000'";
        fails_only_with(fixture, small, take, "Out of memory").await;
    });
    with_fixture(async |fixture| {
        let small = |it: &mut Fixture| it.config.file_bytes_max = 1_000_000;
        let write = "head -c 1000001 /dev/zero > file";
        fails_only_with(fixture, small, write, "File size limit exceeded").await;
    });
    with_fixture(async |mut fixture| {
        fixture.config.cpu_seconds_max = 1;
        let trouble = fixture.trouble_with("while :; do :; done").await;
        let why = "standard error: ended by signal 24: it used more processor time than it may";
        assert!(trouble.ends_with(why), "{trouble}");
    });
}

#[test]
fn kills_a_hanging_program_with_all_its_processes() {
    with_fixture(async |mut fixture| {
        fixture.config.deadline_ms = 500;
        let sleep = format!("sleep 7{}", std::process::id());
        let report = fixture.run(&format!("trap '' TERM; {sleep} & {sleep}")).await;
        assert!(report.objections[0].starts_with("no answer within "), "{report:?}");
        assert!(!runs(&sleep["sleep ".len()..]));
    });
}

#[test]
fn kills_background_processes_after_the_answer() {
    with_fixture(async |fixture| {
        let sleep = format!("8{}", std::process::id());
        let away = "< /dev/null > /dev/null 2>&1 &";
        let script = format!("(sleep {sleep} {away}); (setsid -f sleep {sleep} {away}); {APPROVE}");
        let report = fixture.run(&script).await;
        assert_eq!(report.observations, ["looked"], "{report:?}");
        assert!(!runs(&sleep));
    });
}

#[test]
fn limits_how_many_runs_are_active_at_once() {
    with_fixture(async |mut fixture| {
        let lock = fixture.folder.path().join("lock");
        std::fs::write(&lock, "").unwrap();
        fixture.config.read = vec![lock.clone()];
        // The script fails if another run is active.
        let alone = format!("exec 9< {}; flock -n 9 && sleep 0.2 && {APPROVE}", lock.display());
        fixture.config.arguments = vec!["-c".into(), alone];
        fixture.config.runs_max = 1;
        let evaluator = fixture.evaluator(&fixture.config).unwrap();
        let case = crate::case();
        let (one, two) = join(evaluator.evaluate(&case), evaluator.evaluate(&case)).await;
        assert_eq!(one.unwrap().observations, ["looked"]);
        assert_eq!(two.unwrap().observations, ["looked"]);
    });
}
