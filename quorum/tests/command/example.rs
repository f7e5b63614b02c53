//! Tests that the example program in the documentation works.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use redlatch_verifier::evaluate::Evaluator;

use crate::fixture::with_fixture;
use crate::testing;

/// The program from `docs/operate/evaluators.md`.
fn program() -> String {
    let path = Path::new("../docs/operate/evaluators.md");
    let page = fs::read_to_string(path).unwrap();
    let (_, after) = page.split_once("```perl\n").unwrap();
    after.split_once("```").unwrap().0.to_owned()
}

#[test]
fn the_documented_program_finds_a_private_key() {
    with_fixture(async |mut fixture| {
        fixture.config.program = fixture.folder.path().join("private-keys");
        fixture.config.clone = true;
        fs::write(&fixture.config.program, program()).unwrap();
        let executable = fs::Permissions::from_mode(0o755);
        fs::set_permissions(&fixture.config.program, executable).unwrap();
        let evaluator = fixture.evaluator(&fixture.config).unwrap();
        let key = "-----BEGIN OPENSSH PRIVATE KEY-----\n";
        let clean = testing::land_case(&[], &fixture.candidate(&[("notes", "none\n")]), vec![]);
        let report = evaluator.evaluate(&clean).await.unwrap();
        assert_eq!(report.observations, ["no private key in the tree"], "{report:?}");
        let leaky = testing::land_case(&[], &fixture.candidate(&[("notes", key)]), vec![]);
        let report = evaluator.evaluate(&leaky).await.unwrap();
        assert_eq!(report.objections.len(), 1, "{report:?}");
        assert!(report.objections[0].ends_with("notes holds a private key"));
        // If the candidate is missing, the program is not started.
        let gone = testing::land_case(&[], &[9; 20], vec![]);
        assert!(evaluator.evaluate(&gone).await.is_err());
    });
}
