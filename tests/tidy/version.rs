//! Checks that programs, changelog and Ansible collection name the same version.

use crate::source;

#[test]
fn each_release_has_at_most_ten_lines_of_news_before_its_upgrade_steps() {
    let changelog = source::read(&redlatch_tests::repository(), "CHANGELOG.md");
    let releases: Vec<&str> = changelog.split("\n## ").skip(1).collect();
    assert!(releases[0].starts_with(env!("CARGO_PKG_VERSION")) && releases[0].contains("\n### Upgrade"));
    for release in releases {
        let news = release.lines().skip(1).take_while(|it| !it.starts_with("### Upgrade"));
        assert!(news.filter(|it| !it.is_empty()).count() <= 10, "{release}");
    }
}

#[test]
fn every_program_names_the_version_and_its_commit() {
    let version = env!("CARGO_PKG_VERSION");
    // Only a build by make knows the commit for all programs.
    let commit = std::env::var("SOURCE_COMMIT").unwrap_or_default();
    for kind in ["", "-node", "-verifier", "-sentinel", "-actuator", "-runner", "-brain"] {
        let program = redlatch_tests::binary(&format!("redlatch{kind}"));
        let printed = std::process::Command::new(program).arg("--version").output().expect("it starts").stdout;
        let printed = String::from_utf8_lossy(&printed);
        assert!(printed.starts_with(&format!("redlatch{kind} {version} (commit {commit}")), "{printed}");
    }
    let collection = source::read(&redlatch_tests::repository(), "deploy/ansible/galaxy.yml");
    assert!(collection.contains(&format!("\nversion: {version}\n")));
}
