//! Checks opening comments, words banned in the pure crates, and code that may exist only once.

use crate::finding::{Finding, assert_no_findings, places};
use crate::source::{self, Source, mentions};

/// Source folders of the pure crates.
const CORES: [&str; 4] = ["proto/types/src/", "raft/core/src/", "quorum/core/src/", "sentinel/core/src/"];

/// Words that may not appear in a pure crate: clocks, randomness, runtime, I/O, unordered maps,
/// floats and panics would make the state differ between nodes.
const BANNED_IN_CORES: [&str; 20] = [
    "SystemTime",
    "Instant::now",
    "thread_rng",
    "OsRng",
    "getrandom",
    "tokio",
    "tonic",
    "async fn",
    "HashMap",
    "HashSet",
    "f32",
    "f64",
    "std::fs",
    "std::net",
    "std::env",
    "std::thread",
    "println!",
    "eprintln!",
    ".unwrap()",
    "unsafe",
];

/// Source folders of the typed calls, and the one part of them that is a command.
const LIBRARIES: [&str; 2] = ["node/clients/client/src/", "deploy/admin/src/"];
const DEV_COMMAND: &str = "deploy/admin/src/dev";

/// Calls that print, or that ask a person.
const TERMINAL_CALLS: [&str; 9] = [
    "println!",
    "eprintln!",
    "output::note",
    "output::print",
    "output::reporter",
    "output::write_text",
    "output::{",
    "io::stdin",
    "screen::is_confirmed",
];

/// Source folders of the parties whose keys can be in a token, and their one file that keeps an unsigned record.
const TOKEN_USERS: [&str; 4] = ["node/src/", "raft/src/", "quorum/", "sentinel/"];
const OUTBOX: &str = "sentinel/core/src/outbox/mod.rs";

/// The only file that may verify Ed25519 signatures.
const VERIFIER: &str = "proto/types/src/sign.rs";

/// Calls that verify an Ed25519 signature.
const VERIFICATIONS: [&str; 5] =
    ["verify_strict(", "verify_prehashed(", "verify_batch(", "raw_verify(", "raw_verify_prehashed("];

/// A library's opening comment must contain one of these words, to say what the library does not
/// do.
const DENIALS: [&str; 4] = ["not", "no", "never", "nothing"];

fn opens_with_purpose(sources: &[Source]) -> Vec<Finding> {
    let silent = sources.iter().filter(|source| {
        let first = source.lines.first().map_or("", |line| line.raw.as_str());
        !first.starts_with("//! ")
    });
    silent.map(|source| Finding::new(&source.path, 1, "does not open with //!")).collect()
}

fn libraries_open_with_a_picture(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources.iter().filter(|it| it.path.ends_with("/lib.rs")) {
        let opening: Vec<&str> =
            source.lines.iter().map(|line| line.raw.as_str()).take_while(|line| line.starts_with("//!")).collect();
        if !opening.iter().any(|line| line.starts_with("//! ```text")) {
            findings.push(Finding::new(&source.path, 1, "no ```text diagram in //!"));
        }
        let opening = opening.join(" ").to_lowercase();
        if !DENIALS.iter().any(|word| mentions(&opening, word)) {
            findings.push(Finding::new(&source.path, 1, "does not say what it does not do"));
        }
    }
    findings
}

fn banned_in_cores(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let cores = sources.iter().filter(|source| CORES.iter().any(|core| source.path.starts_with(core)));
    for source in cores {
        for (number, code) in source.production() {
            let attribute = code.trim_start().starts_with("#!");
            for word in BANNED_IN_CORES {
                if !attribute && mentions(code, word) {
                    findings.push(Finding::new(&source.path, number, word));
                }
            }
        }
    }
    findings
}

fn terminal_in_libraries(sources: &[Source]) -> Vec<Finding> {
    let is_library = |path: &str| LIBRARIES.iter().any(|it| path.starts_with(it)) && !path.starts_with(DEV_COMMAND);
    let mut findings = Vec::new();
    for source in sources.iter().filter(|it| is_library(&it.path)) {
        for (number, code) in source.production() {
            let calls = TERMINAL_CALLS.iter().filter(|it| code.contains(**it));
            findings.extend(calls.map(|it| Finding::new(&source.path, number, *it)));
        }
    }
    findings
}

/// Finds production lines that verify a signature with ed25519-dalek.
fn verifications(sources: &[Source]) -> Vec<Finding> {
    let mut calls = Vec::new();
    for source in sources {
        let dalek = source.production().any(|(_, code)| code.contains("ed25519_dalek"));
        for (number, code) in source.production() {
            let by_name = VERIFICATIONS.iter().any(|name| code.contains(name));
            let by_trait = dalek && (code.contains(".verify(") || mentions(code, "Verifier"));
            if by_name || by_trait {
                calls.push(Finding::new(&source.path, number, code.trim()));
            }
        }
    }
    calls
}

fn one_verification(sources: &[Source]) -> Vec<Finding> {
    let calls = verifications(sources);
    if places(&calls).iter().filter(|(path, _)| *path == VERIFIER).count() == 0 {
        return vec![Finding::new(VERIFIER, 0, "the one verification is not here")];
    }
    let (mut here, elsewhere): (Vec<_>, Vec<_>) = calls.into_iter().partition(|call| call.path == VERIFIER);
    here.drain(..1);
    here.into_iter().chain(elsewhere).collect()
}

/// Finds uses of FROST's `SigningNonces` in more than one file. Our own type around it prevents a
/// second use of a nonce.
fn bare_nonces(sources: &[Source]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for source in sources.iter().filter(|it| it.shipped()) {
        for (number, code) in source.production() {
            if mentions(code, "SigningNonces") {
                findings.push(Finding::new(&source.path, number, code.trim()));
            }
        }
    }
    let first = findings.first().map(|it| it.path.clone());
    findings.retain(|it| Some(&it.path) != first.as_ref());
    findings
}

#[test]
fn services_expect_their_keys_to_fail() {
    let mut findings = Vec::new();
    for source in source::all().iter().filter(|it| it.shipped() && it.path != OUTBOX) {
        if TOKEN_USERS.iter().any(|it| source.path.starts_with(it)) {
            let calls = source.production().filter(|(_, it)| it.contains("Envelope::sign(") || it.contains(".seed()"));
            findings.extend(calls.map(|(line, _)| Finding::new(&source.path, line, "needs a key in memory")));
        }
    }
    assert_no_findings(findings, "The key may be in a token: use Envelope::try_sign, and clone the key.");
}

#[test]
fn every_file_opens_with_its_purpose() {
    assert_no_findings(
        opens_with_purpose(&source::all()),
        "Begin the file with `//! ` and a sentence that says what the file is for.",
    );
}

#[test]
fn every_library_opens_with_a_picture() {
    assert_no_findings(
        libraries_open_with_a_picture(&source::all()),
        "Begin lib.rs with its purpose, a small diagram in ```text, and what it does not do.",
    );
}

#[test]
fn cores_use_no_clock_randomness_or_runtime() {
    assert_no_findings(
        banned_in_cores(&source::all()),
        "Keep the core pure: take time and randomness as arguments, use BTreeMap, and return errors.",
    );
}

#[test]
fn typed_calls_use_no_terminal() {
    assert_no_findings(
        terminal_in_libraries(&source::all()),
        "Return the text in the answer, or give it to the Reporter. The tool prints it.",
    );
}

#[test]
fn there_is_one_ed25519_verification() {
    assert_no_findings(
        one_verification(&source::all()),
        "Call redlatch_types::sign::verify: another implementation could accept other signatures.",
    );
}

#[test]
fn signing_nonces_have_one_home() {
    assert_no_findings(
        bare_nonces(&source::all()),
        "Use the nonce type of the signing session, which can be used only once.",
    );
}

mod bad_examples {
    use super::*;

    #[test]
    fn a_silent_file_is_found() {
        let sources = [
            Source::parse("a/src/x.rs", "// no\n"),
            Source::parse("a/src/y.rs", "//! Yes.\n"),
            Source::parse("a/src/z.rs", ""),
        ];
        let found = opens_with_purpose(&sources);
        assert_eq!(places(&found), [("a/src/x.rs", 1), ("a/src/z.rs", 1)]);
    }

    #[test]
    fn a_library_without_picture_or_limits_is_found() {
        let good = "//! A.\n//! ```text\n//! a -> b\n//! ```\n//! It does not c.\n";
        let sources = [Source::parse("a/src/lib.rs", "//! A.\n"), Source::parse("b/src/lib.rs", good)];
        assert_eq!(libraries_open_with_a_picture(&sources).len(), 2);
    }

    #[test]
    fn banned_words_in_a_core_are_found_outside_tests_only() {
        let text = "//! Uses no HashMap.\nuse std::collections::HashMap;\nlet a: f64 = b.unwrap();\n#[cfg(test)]\nmod tests {\n    use std::collections::HashMap;\n}\n";
        let sources = [Source::parse("raft/core/src/a.rs", text), Source::parse("raft/src/a.rs", text)];
        let found = banned_in_cores(&sources);
        let here = "raft/core/src/a.rs";
        assert_eq!(places(&found), [(here, 2), (here, 3), (here, 3)]);
    }

    #[test]
    fn a_typed_call_that_prints_is_found() {
        let paths = ["deploy/admin/src/root.rs", "deploy/admin/src/dev.rs", "node/clients/cli/src/key.rs"];
        let sources = paths.map(|it| Source::parse(it, "output::note(text);\n"));
        assert_eq!(places(&terminal_in_libraries(&sources)), [(paths[0], 1)]);
    }

    #[test]
    fn a_second_verification_is_found() {
        let one = Source::parse(VERIFIER, "key.verify_strict(m, &s)\n");
        let other =
            Source::parse("node/src/a.rs", "use ed25519_dalek::VerifyingKey;\nkey.verify(m, &s);\nour.verify(m);\n");
        let ours = Source::parse("node/src/b.rs", "sign::verify(k, m, s);\nreceipt.verify(m);\n");
        assert_eq!(one_verification(&[one.clone(), ours]), []);
        let found = one_verification(&[one.clone(), other]);
        assert_eq!(places(&found), [("node/src/a.rs", 2), ("node/src/a.rs", 3)]);
        let twice = Source::parse(VERIFIER, "k.verify_strict(m, &s);\nk.verify_strict(m, &s);\n");
        assert_eq!(places(&one_verification(&[twice])), [(VERIFIER, 2)]);
    }

    #[test]
    fn a_verifier_without_verification_is_found() {
        let empty = Source::parse(VERIFIER, "Ok(())\n");
        assert_eq!(places(&one_verification(&[empty])), [(VERIFIER, 0)]);
    }

    #[test]
    fn nonces_in_a_second_file_are_found() {
        let home = Source::parse("quorum/core/src/nonce.rs", "struct N(SigningNonces);\n");
        let store = Source::parse("quorum/src/store.rs", "fn keep(n: &SigningNonces) {}\n");
        assert_eq!(bare_nonces(std::slice::from_ref(&home)), []);
        assert_eq!(places(&bare_nonces(&[home, store])), [("quorum/src/store.rs", 1)]);
    }
}
