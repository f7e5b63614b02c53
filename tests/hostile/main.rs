//! Hostile parties of a development organism. They use the keys in its folder.
//!
//! ```text
//!   redlatch-hostile coordinator ORGANISM         ── as node n1 ──▶ the four verifiers: prints one line per attempt
//!   redlatch-hostile verifier ORGANISM LIE HONEST ◀── nodes and verifiers at v4's address; an honest v4 is at HONEST
//!   redlatch-hostile leader ORGANISM NODE FOLDER  ── as node n1, with NODE ──▶ the witnesses: two journals
//! ```
//!
//! They use the real protocol over mutual TLS. `tests/hostile.rs` checks the results. The changes
//! themselves are in `tests/kit/src/tampers.rs`, which also tests the pure state machine.

mod coordinator;
mod leader;
mod verifier;

use std::path::PathBuf;
use std::process::ExitCode;

use redlatch_tests::home::Home;

/// The organism's folder.
struct Folder(PathBuf);

impl Home for Folder {
    fn organism_folder(&self) -> PathBuf {
        self.0.clone()
    }
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["coordinator", organism] => coordinator::run(&Folder(organism.into())),
        ["verifier", organism, lie, honest] => {
            verifier::run(&Folder(organism.into()), lie.into(), honest);
        }
        ["leader", organism, source, receipts] => {
            leader::run(&Folder(organism.into()), source, receipts.as_ref());
        }
        _ => {
            eprintln!(
                "usage: redlatch-hostile coordinator ORGANISM | verifier ORGANISM LIE HONEST \
                 | leader ORGANISM NODE FOLDER"
            );
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}
