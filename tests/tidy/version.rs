//! Checks that programs, changelog and Ansible collection name the same version.

use crate::source;

#[test]
fn the_changelog_begins_with_this_release_and_its_upgrade_steps() {
    let changelog = source::read(&redlatch_tests::repository(), "CHANGELOG.md");
    let latest = changelog.split("\n## ").nth(1).expect("a release");
    assert!(latest.starts_with(env!("CARGO_PKG_VERSION")) && latest.contains("\n### Upgrade"));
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
