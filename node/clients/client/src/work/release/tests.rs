//! Tests of briefs and of the files that they name. tests/checks/releases.rs has a whole release.

use std::fs;

use redlatch_kit::id;
use redlatch_types::records::{BuildOrder, GitRef, ReleaseTerms};
use redlatch_types::{Bytes, Digest, Refusal};

use super::*;

const BRIEF: &str = "name = 'app'\nartifacts = ['dist/*', './dist/app.tar']\nsbom = 'dist/sbom.json'\nrollback_plan = 'PLAN'\n\
                     [[gates]]\nname = 'rehearsal'\ncommand = 'ls'\n[[gates]]\nname = 'windows'\n";

fn read(text: &str) -> Result<Brief, Failure> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    Brief::read(file.path())
}

fn terms(text: &str) -> Result<ReleaseTerms, Failure> {
    read(text)?.applied_to(ReleaseTerms {
        name: id("app"),
        branch: GitRef { repository: id("demo"), reference: Text::lossy("refs/heads/main") },
        realm: id("ops"),
        gates: Vec::new(),
        rehearsal: id("rehearsal"),
        final_gate: id("final"),
        time_limit_seconds: 60,
        runners: vec![id("runner")],
        reviewers: vec![id("reviewer")],
        hosts: Vec::new(),
        build: None,
        threats: Vec::new(),
    })
}

#[test]
fn names_the_mistake_in_a_brief() {
    let saved_on_windows = format!("\u{feff}{BRIEF}").replace('\n', "\r\n");
    assert_eq!(terms(&saved_on_windows).unwrap(), terms(BRIEF).unwrap());
    for (old, new, reason) in [
        ("rollback_plan = 'PLAN'", "", "rollback_plan is missing"),
        ("command = 'ls'", "", "rehearsal must be a gate with a command"),
        ("command", "comand", "comand"),
        ("sbom =", "builders = 1\nsbom =", "needs the command `build`"),
        ("sbom =", "build = 'make'\nbuilders = 2\nsbom =", "as many runners as builders"),
        ("'PLAN'", "'../PLAN'\nbuild = 'make'\nbuilders = 1", "relative paths"),
        ("'ls'", "'ls'\nat_least = 1", "a metric needs"),
        ("'ls'", "'ls'\nmetric = 'ms'", "a metric needs"),
        ("'ls'", "'ls'\nmetric = 'ms'\nat_least = 2\nat_most = 1.5", "a metric needs"),
        ("'ls'", "'true'", "gate rehearsal: the command prints nothing"),
        ("'windows'", "'final'", "a name of its own"),
        ("sbom =", "build = \"false\\nls\"\nsbom =", "build must be one line"),
    ] {
        let failure = terms(&BRIEF.replace(old, new)).unwrap_err();
        assert!(failure.text.contains(reason), "{failure}");
    }
}

#[test]
fn a_gate_names_a_specification_with_the_defaults_of_an_agent() {
    let corpus = Digest::of(b"cases");
    let spec = |keys: &str| {
        let keys = keys.replace("CORPUS", &format!("corpus = '{corpus}'"));
        let terms = terms(&BRIEF.replace("'ls'", &format!("'ls'\nmetric = 'wrong'\n{keys}"))).map_err(|it| it.text)?;
        let spec = terms.metric_of(&id("rehearsal")).and_then(|it| it.spec()).unwrap();
        Ok::<_, String>((spec.corpus, spec.cases_min, spec.error_ppm_max))
    };
    assert_eq!(spec("CORPUS"), Ok((corpus, 60, 50_000)));
    assert_eq!(spec("CORPUS\ncases = 200\nerror_bound = 2.5"), Ok((corpus, 200, 25_000)));
    assert_eq!(spec("CORPUS\nerror_bound = 1"), Ok((corpus, 60, 10_000)));
    for (keys, reason) in [
        ("cases = 200\nat_most = 1", "needs metric and corpus"),
        ("CORPUS\nat_most = 1", "neither at_least nor at_most"),
        ("corpus = 'cases.jsonl'", "must be a SHA-256"),
        ("CORPUS\ncases = 0", "cases must be"),
        ("CORPUS\nerror_bound = 100", "below 100"),
        ("CORPUS\nerror_bound = 0.00015", "four decimals"),
    ] {
        assert!(spec(keys).is_err_and(|it| it.contains(reason)), "{keys}");
    }
}

#[test]
fn a_brief_takes_its_defaults_from_the_rule_and_cannot_contradict_it() {
    let rule = [terms(BRIEF).unwrap()];
    assert_eq!(read(BRIEF).unwrap().ratified(&rule).unwrap(), rule[0]);
    for other in [
        BRIEF.replace("'ls'", "'echo ok'"),
        BRIEF.replace("'app'", "'other'"),
        format!("reviewers = ['friend']\n{BRIEF}"),
    ] {
        assert_eq!(read(&other).unwrap().ratified(&rule).unwrap_err().refusal, Some(Refusal::NotMeasured));
    }
}

#[test]
fn lists_each_file_once_and_names_an_unusable_one() {
    let collect = |changed: (&str, &str), brief: &str| {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("dist/folder")).unwrap();
        for (name, content) in
            [("dist/app.tar", "app"), ("dist/sbom.json", r#"{"bomFormat": "CycloneDX"}"#), ("PLAN", "go back"), changed]
        {
            fs::write(root.path().join(name), content).unwrap();
        }
        build::collect(&read(brief).unwrap(), root.path())
    };
    let artifacts = collect(("dist/.gitignore", "*"), BRIEF).unwrap().artifacts;
    assert_eq!(Vec::from_iter(artifacts.iter().map(|it| it.entry.digest)), [Digest::of(b"app")]);
    let pointer = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{}\nsize 5\n", Digest::ZERO);
    for (changed, brief, reason) in [
        (("dist/model", pointer.as_str()), BRIEF, "model is a pointer of Git LFS"),
        (("PLAN", ""), BRIEF, "PLAN is empty"),
        (("dist/sbom.json", "{}"), BRIEF, "no CycloneDX or SPDX"),
        (("dist/-rf", "x"), BRIEF, "\"-rf\""),
        (("x", "x"), &BRIEF.replace("app.tar", "*.deb"), "no file matches ./dist/*.deb"),
    ] {
        let failure = collect(changed, brief).unwrap_err();
        assert!(failure.text.contains(reason), "{failure}");
    }
}

#[test]
fn a_provenance_claims_a_sandbox_only_for_an_isolated_build() {
    let order = BuildOrder {
        terms: terms(&format!("build = 'make'\nbuilders = 1\n{BRIEF}")).unwrap(),
        version: Text::lossy("1.0"),
        commit: Bytes(vec![1; 20]),
        definition_digest: Digest::ZERO,
        created_at: 0,
    };
    for (is_isolated, kind) in [(true, "runner-sandbox"), (false, "runner-unisolated")] {
        let builder = build::BuilderIdentity { id: String::new(), is_isolated };
        let statement = build::provenance(&[], &order, Some("make"), &builder);
        assert_eq!(statement["predicate"]["buildDefinition"]["buildType"], format!("urn:redlatch:build:{kind}:v1"));
    }
}

#[test]
fn shows_that_a_review_has_named_no_model() {
    for (provider, model, shown) in
        [(Some("own"), Some("m"), "zed, own, m"), (Some("own"), None, "zed, own, no named model"), (None, None, "zed")]
    {
        let result = serde_json::json!({
            "name": "review", "state": "passed", "is_required": true, "about": "", "findings": [],
            "by": "zed", "provider": provider, "model": model,
        });
        assert_eq!(serde_json::from_value::<crate::answer::ReleaseResult>(result).unwrap().signer(), shown);
    }
}
