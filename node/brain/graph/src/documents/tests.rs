//! Document truth on small repositories.

use super::*;
use crate::testing::Project;
use crate::{PermittedPaths, ingest};

const CODE: &str = "pub fn read_file() {}\n\npub fn write_file() {}\n\npub fn old_name() {}\n";
const GUIDE: &str = "# Set up & run\n\nOne.\n\n# Usage\n\nTwo.\n\n# Usage\n\n<a id=\"later\"></a>\n";

fn check(project: &Project, paths: &PermittedPaths, path: Option<&str>) -> CitationReport {
    let snapshot = ingest(&project.repository, &project.plan(paths)).unwrap().snapshot;
    let request = Documents { path: path.map(str::to_owned), limit: None };
    project.view(&snapshot).documents(&request).unwrap().truth.unwrap()
}

fn findings(truth: &CitationReport) -> Vec<String> {
    truth.findings.iter().map(|it| format!("{:?} {}", it.state, it.cited)).collect()
}

#[test]
fn tells_fresh_changed_missing_and_ambiguous_citations_apart() {
    let project = Project::new();
    let readme = "`read_file()` `write_file` `old_name` `shared_name()` `src/io.rs` `src/gone.rs` `src/`\n\
        [a](docs/my%20guide.md#set-up--run) [b](docs/my%20guide.md#usage) [c](docs/my%20guide.md#nowhere) [d](docs/my%20guide.md)\n";
    let twin = "pub fn shared_name() {}\n";
    project.commit(
        "Start",
        &[
            ("README.md", readme),
            ("src/io.rs", CODE),
            ("src/gone.rs", twin),
            ("src/b.rs", twin),
            ("docs/my guide.md", GUIDE),
        ],
    );
    project.git(&["mv", "src/gone.rs", "src/a.rs"]);
    let code = "use a::b;\r\n\r\npub fn read_file() {}\r\n\r\npub fn write_file() { todo() }\r\n";
    project.commit("Change", &[("src/io.rs", code), ("docs/my guide.md", &GUIDE.replace("Two", "Three"))]);
    let truth = check(&project, &PermittedPaths::all(), None);
    let missing = ["Missing old_name", "Missing src/gone.rs", "Missing docs/my%20guide.md#nowhere"];
    let changed = ["Changed write_file", "Changed src/io.rs", "Changed docs/my%20guide.md#usage"];
    assert_eq!(findings(&truth), [&missing[..], &changed, &["Ambiguous shared_name()"]].concat());
    assert_eq!(truth.findings[1].reason, "it has moved to src/a.rs");
    assert_eq!([truth.documents, truth.fresh, truth.missing, truth.changed, truth.ambiguous], [2, 4, 3, 3, 1]);

    // An edit of the document answers the changes, but brings nothing back.
    project.commit("Edit", &[("README.md", &format!("{readme}\nMore.\n"))]);
    let truth = check(&project, &PermittedPaths::all(), Some("./README.md"));
    assert_eq!((truth.documents, truth.changed), (1, 0));
    assert!(findings(&truth).contains(&"Missing src/gone.rs".to_owned()));
}

#[test]
fn raises_no_alarm_for_what_never_was_in_the_repository() {
    let project = Project::new();
    let readme = "`max_size` `std::fs::read_file` `refs/heads/main` `config.toml` [a](../../issues) [b](/api/index.html)\n\
        [c](guide.md#usage-1) [d](guide.md#later) [e](guide) [f](Guide.md) [g](never.md) [h](@/a.md)\n";
    project.commit(
        "Start",
        &[("README.md", readme), ("io.rs", CODE), ("guide.md", GUIDE), ("CHANGELOG.md", "[a](old.md)\n")],
    );
    let truth = check(&project, &PermittedPaths::all(), None);
    assert_eq!(findings(&truth), ["Missing Guide.md", "Missing never.md"]);
    assert_eq!(truth.findings[0].reason, "the letter case differs from guide.md");
    assert_eq!((truth.unchecked, truth.fresh), (7, 3));
    assert_eq!(findings(&check(&project, &PermittedPaths::all(), Some("CHANGELOG.md"))), ["Missing old.md"]);
}

#[test]
fn says_nothing_about_paths_that_are_not_permitted() {
    let project = Project::new();
    let readme = "`old_name` `secret/gone.rs` `secret/io.rs` [a](../secret/io.rs)\n";
    project.commit("Start", &[("open/README.md", readme), ("secret/io.rs", CODE), ("secret/gone.rs", "")]);
    project.git(&["rm", "--quiet", "secret/gone.rs"]);
    project.commit("Change", &[("secret/io.rs", "\n")]);
    assert_eq!(check(&project, &PermittedPaths::all(), None).findings.len(), 4);
    let truth = check(&project, &PermittedPaths::new(vec!["open".to_owned()], |it| it.starts_with("open/")), None);
    assert_eq!((findings(&truth), truth.unchecked), (Vec::new(), 4));
}

#[test]
fn refuses_an_unknown_path_and_says_what_it_leaves_out() {
    let project = Project::new();
    project.commit("Start", &[("docs/a.md", "[a](b.md) [c](c.md)\n")]);
    let snapshot = project.snapshot();
    let ask =
        |path: &str| project.view(&snapshot).documents(&Documents { path: Some(path.to_owned()), limit: Some(1) });
    assert!(["doc", "../docs", ""].iter().all(|it| ask(it).is_err_and(|error| error.is_usage())));
    let answer = ask("docs/").unwrap();
    assert!(answer.limits.iter().any(|it| it.kind == LimitKind::Truncated));
    assert_eq!(answer.truth.map(|it| (it.missing, it.findings.len())), Some((2, 1)));
}
