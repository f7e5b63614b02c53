//! Reads and checks briefs.

use redlatch_base::exit::ExitCode;
use redlatch_types::{Digest, PublicKey};

use super::*;

pub(in crate::work::mission) fn subject(name: &str, actor_kind: ActorKind) -> ClientIdentity {
    ClientIdentity {
        subject_id: name.parse().expect("a name"),
        actor_kind,
        public_key: PublicKey([1; 32]),
        app_host_identity: Text::default(),
        enrollment_evidence: Digest::ZERO,
        scopes: vec!["demo".parse().expect("a name")],
        issuer: "root".parse().expect("a name"),
        created_at: 0,
        revoked_at: None,
        person: None,
        admission: None,
    }
}

#[test]
fn a_missing_file_is_a_missing_brief() {
    let folder = tempfile::tempdir().expect("a folder");
    for path in [folder.path().join("none.toml"), folder.path().to_owned()] {
        let failure = read(&path).expect_err("no file");
        assert!(failure.text.contains("cannot read the brief"), "{failure}");
        let hint = failure.hint.unwrap_or_default();
        assert!(!hint.contains("--config"), "{hint}");
    }
}

fn brief_of(toml: &str) -> Result<MissionBrief, Failure> {
    brief_with(toml, TermDefaults::Proposed(&[]))
}

pub(in crate::work::mission) fn brief_with(toml: &str, defaults: TermDefaults<'_>) -> Result<MissionBrief, Failure> {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("brief.toml");
    std::fs::write(&path, toml).expect("written");
    let subjects = [subject("agent", ActorKind::Agent), subject("runner", ActorKind::Runner)];
    let caller = BriefContext { subject: &subjects[0], subjects: &subjects, places: subjects[0].scopes.clone() };
    read(&path)?.with_branches(|_| Ok("main".to_owned()))?.brief(&caller, defaults)
}

const SHORT: &str = "goal = 'a parser'\n[[steps]]\ncommand = 'make test'\n";

#[test]
fn a_goal_and_a_test_command_are_enough() {
    let brief = brief_of(SHORT).expect("complete");
    assert_eq!(brief.agent.as_str(), "agent");
    let methods: Vec<ProofMethod> = brief.steps.iter().map(|it| it.method).collect();
    assert_eq!(methods, [ProofMethod::Command, ProofMethod::Judgement]);
    assert_eq!(brief.steps[0].verifiers[0].as_str(), "runner");
    let windows = format!("\u{feff}{}", SHORT.replace('\n', "\r\n"));
    assert_eq!(brief_of(&windows).expect("complete"), brief);
}

#[test]
fn work_lands_on_the_default_branch_unless_it_names_one() {
    for (land, expected) in [(None, "master"), (Some("topic"), "topic")] {
        let mut file = BriefFile::default();
        file.steps.push(StepFile {
            work: Some("repair it".to_owned()),
            land: land.map(str::to_owned),
            ..StepFile::default()
        });
        let file = file.with_branches(|_| Ok("master".to_owned())).expect("a branch");
        assert_eq!(file.steps[0].land.as_deref(), Some(expected));
    }
}

#[test]
fn never_joins_the_lines_of_a_command() {
    let with = |command| brief_of(&SHORT.replace("'make test'", command));
    let failure = with("'''\necho testing\nfalse\n'''").expect_err("two lines");
    assert_eq!(failure.text, "step 1: command must be one line");
    assert_eq!(with("'''\nmake test\n'''"), brief_of(SHORT));
}

#[test]
fn keeps_a_long_goal_whole() {
    let goal = "a".repeat(60_000);
    let brief = brief_of(&SHORT.replace("a parser", &goal)).expect("complete");
    assert_eq!(brief.goal.as_str(), goal);
    assert_eq!(brief.steps[1].claim.as_str(), "the goal is reached");
}

#[test]
fn readiness_steps_come_first() {
    let item = "[[steps]]\nphase = 'readiness'\ncommand = 'git --version'\n";
    let brief = brief_of(&format!("{SHORT}{item}")).expect("complete");
    let phases: Vec<StepPhase> = brief.steps.iter().map(|it| it.phase).collect();
    assert_eq!(phases, [StepPhase::Readiness, StepPhase::Work, StepPhase::Acceptance]);
    assert_eq!(brief.steps[0].target.as_str(), "git --version");
}

#[test]
fn names_the_missing_field() {
    let cases = [
        ("[[steps]]\ncommand = 'make test'\n", "goal"),
        ("goal = 'a parser'\n", "steps"),
        ("goal = 'a parser'\n[[steps]]\nclaim = 'x'\n", "command"),
        ("goal = 'a parser'\n[[steps]]\njudge = 'README'\n", "step 1: claim"),
        ("goal = 'a parser'\n[[steps]]\ncommand = 'ls'\n[[steps]]\nread = 'README'\n", "step 2: expected"),
        ("goal = 'a parser'\n[[steps]]\nphase = 'reset'\ncommand = 'ls'\n", "step 1: phase reset needs read"),
        ("goal = 'a parser'\n[[steps]]\nphase = 'readiness'\nland = 'refs/heads/main'\n", "step 1: phase readiness"),
        ("goals = 'a parser'\n", "goals"),
    ];
    for (toml, field) in cases {
        let failure = brief_of(toml).expect_err(toml);
        assert_eq!(failure.code, ExitCode::Usage, "{failure}");
        assert!(failure.text.contains(field), "{failure}");
    }
}

fn step_of(keys: &str) -> Result<Contract, Failure> {
    let brief = brief_of(&format!("goal = 'a parser'\n[[steps]]\n{keys}\n"));
    brief.map(|it| it.steps[0].clone())
}

#[test]
fn refuses_steps_that_can_never_be_proven() {
    let id = "1a".repeat(20);
    let read = |target: &str, expected: &str| format!("read = '{target}'\nexpected = '{expected}'");
    let branches = ["refs/tags/v1", "release/*", "my branch", "a..b", "HEAD", &id];
    let landings = branches.map(|it| (format!("land = '{it}'"), "name one branch"));
    let others = [
        ("command = 'test -f a'".to_owned(), "echo ok"),
        (read("refs/heads/main", "1a2b3c"), "full id"),
        (read("http://example.org/a", "2.0"), "https"),
        (read("https://me:secret@example.org/a", "2.0"), "login"),
        (read("https://example.org/a/%2E%2E/b", "absent"), "one page"),
        (read("https://example.org/a", "2.0") + "\nplace = 'demo'", "its host"),
        (read("../a", "2.0"), "below"),
        (read("docs/", "2.0"), "one file"),
        (read("example.org/a", "absent"), "begin it with ./"),
    ];
    for (keys, hint) in landings.into_iter().chain(others) {
        let failure = step_of(&keys).expect_err(&keys);
        assert_eq!(failure.code, ExitCode::Usage, "{failure}");
        assert!(failure.text.starts_with("step 1: "), "{failure}");
        assert!(failure.to_string().contains(hint), "{failure}");
    }
    for target in ["./example.org/a", "conf.d/a.txt", ".ssh/key", "refs/tags/v1"] {
        step_of(&read(target, "absent")).expect(target);
    }
    let landing = step_of("land = 'main'").expect("a short name");
    assert_eq!(landing.target.as_str(), "refs/heads/main");
    let tag = step_of(&read("refs/tags/v1", &id.to_uppercase())).expect("an id");
    assert_eq!(tag.expected.as_str(), id);
}

#[test]
fn a_limit_names_the_field_the_amount_and_the_limit() {
    let list = |key| {
        let names: Vec<String> = (0..65).map(|n| format!("x{n}")).collect();
        format!("{key} = {names:?}\n")
    };
    let step = "[[steps]]\ncommand = 'ls'\n";
    let long = "a".repeat(1_025);
    for (toml, expected) in [
        (list("places") + SHORT, "places has 65 entries, but the limit is 64"),
        (list("contacts") + SHORT, "contacts has 65 entries, but the limit is 64"),
        (SHORT.to_owned() + &list("verifiers"), "verifiers has 65 entries"),
        (
            SHORT.to_owned() + &step.repeat(127),
            "steps has 129 entries with the added acceptance step, but the limit is 128",
        ),
        (SHORT.replace("make test", &long), "step 1: command has 1025 bytes, but the limit is 1024"),
        (SHORT.replace("a parser", "a\tb"), "goal has the control character \\t"),
        ("#".repeat(2 << 20), "brief.toml has 2097152 bytes, but the limit is 1048576"),
    ] {
        let failure = brief_of(&toml).expect_err(expected);
        assert!(failure.text.contains(expected), "{failure}");
    }
    let mut file = BriefFile::default();
    file.readiness.tools = vec!["git".to_owned(); 100];
    let failure = file.readiness().expect_err("too many");
    assert_eq!(failure.text, "readiness.tools has 100 entries, but the limit is 64");
}

#[test]
fn the_place_of_a_url_is_its_host() {
    assert_eq!(url_host("https://Example.org:8443/a"), Some("example.org".into()));
    for other in ["refs/heads/main", "docs/a.md", "file://host/a"] {
        assert_eq!(url_host(other), None, "{other}");
    }
}
