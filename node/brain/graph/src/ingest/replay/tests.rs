//! Calibration on generated histories.

use std::fmt::Write as _;

use redlatch_brain_model::{BrainAnswer, Confidence, HitRate, Seek};

use super::*;
use crate::testing::Project;
use crate::{IngestPlan, PermittedPaths, ingest};

/// Each of 180 commits appends a line to one of eight files. `change` gives subject and line for a commit's number.
fn history(change: impl Fn(usize) -> (String, String)) -> Project {
    let (project, mut stream, mut texts) = (Project::new(), String::new(), vec![String::new(); 8]);
    for number in 0..180 {
        let ((subject, line), file) = (change(number), number % 8);
        writeln!(texts[file], "{line}").unwrap();
        writeln!(stream, "commit refs/heads/main\ncommitter a <a@example.org> {} +0000", 1_000_000 + number).unwrap();
        writeln!(stream, "data <<END\n{subject}\nEND\nM 644 inline part{file}.py\ndata <<END\n{}END", texts[file])
            .unwrap();
        if number == 150 {
            let subjects = Vec::from_iter((0..=number).map(|it| change(it).0)).join("\n");
            writeln!(stream, "M 644 inline CHANGELOG.md\ndata <<END\n{subjects}\nEND").unwrap();
        } else if number == 0 {
            stream.push_str("M 644 inline CHANGELOG.md\ndata 0\n");
        }
    }
    project.repository.run(&["fast-import", "--quiet"], stream.as_bytes()).unwrap();
    project
}

/// Each subject has words that its file had before.
fn predictable() -> Project {
    history(|it| (format!("Tune part{0} gear{0} lever{0}", it % 8), format!("def gear{0}(lever{0}): pass", it % 8)))
}

fn seek(project: &Project, snapshot: &Snapshot, words: &str) -> (Confidence, HitRate) {
    let BrainAnswer { verdict, hit_rate, .. } =
        project.view(snapshot).seek(&Seek { words: words.to_owned(), limit: None }).unwrap();
    (verdict, hit_rate.unwrap())
}

#[test]
fn acts_on_plain_words_only_after_a_measurement_and_gives_each_verdict_its_own_rate() {
    let (project, words) = (predictable(), "tune the lever3 and gear3 of part3");
    let snapshot = project.snapshot();
    let (verdict, rate) = seek(&project, &snapshot, words);
    assert_eq!((verdict, rate.percent, rate.hits), (Confidence::Act, Some(100), rate.tasks));
    let (verdict, rate) = seek(&project, &snapshot, "pass the kerberos keytab to ingress");
    assert_eq!((verdict, rate.percent, rate.answers), (Confidence::Abstain, None, 0));

    // Commits of other paths are no history, whatever the previous snapshot has measured.
    let paths = PermittedPaths::new(vec!["part3.py".to_owned()], |it| it == "part3.py");
    let served = ingest(&project.repository, &IngestPlan { previous: Some(&snapshot), ..project.plan(&paths) })
        .unwrap()
        .snapshot;
    let (verdict, rate) = seek(&project, &served, words);
    assert_eq!((verdict, rate.text.as_str()), (Confidence::Verify, "not measured, because the history is too short"));
}

#[test]
fn a_commit_is_not_found_by_its_own_subject_its_new_words_or_a_later_changelog() {
    let project = history(|it| (format!("gear{it} lever{it} wheel{it}"), format!("def gear{it}(lever{it}): pass")));
    let (_, rate) = seek(&project, &project.snapshot(), "kerberos");
    assert_eq!((rate.percent, rate.answers), (Some(0), rate.tasks));
}

#[test]
fn an_incremental_ingest_copies_the_calibration_until_the_base_changes() {
    let (project, paths) = (predictable(), PermittedPaths::all());
    let at = |revision: &str, previous: Option<&Snapshot>| {
        let commit = project.repository.resolve(revision).unwrap();
        ingest(&project.repository, &IngestPlan { commit, previous, ..project.plan(&paths) }).unwrap().snapshot
    };
    let (mut full, old) = (project.snapshot(), at("HEAD~12", None));
    assert_ne!(old.header.calibration, full.header.calibration);
    for previous in [&old, &full] {
        assert_eq!(at("HEAD", Some(previous)).digest(), full.digest());
    }
    full.header.calibration = old.header.calibration;
    assert_eq!(at("HEAD", Some(&full)).header.calibration, old.header.calibration);
}

#[test]
fn says_that_a_partial_clone_allows_no_measurement() {
    let (origin, project) = (predictable(), Project::new());
    origin.git(&["config", "uploadpack.allowFilter", "true"]);
    project.git(&["remote", "add", "origin", &format!("file://{}", origin.path().display())]);
    project.git(&["fetch", "--quiet", "--filter=blob:none", "origin"]);
    project.git(&["reset", "--quiet", "--hard", "origin/main"]);
    assert!(seek(&project, &project.snapshot(), "gear3").1.text.contains("the clone lacks"));
}

#[test]
fn a_subject_without_blanks_can_be_a_task() {
    assert!(is_question("Retry failed uploads") && is_question("修复上传失败"));
    assert!(!is_question("Fix uploads") && !is_question("修复上传"));
}
