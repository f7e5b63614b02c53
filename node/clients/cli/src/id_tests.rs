//! Every argument that takes an id accepts its first digits, unless the manual says why it must be whole.

use std::any::TypeId;

use clap::{Arg, Command};
use redlatch_client::lookup::ShortId;
use redlatch_types::records::RedScope;
use redlatch_types::{
    CapabilityId, ChallengeId, Digest, EventId, GrantId, HumanKeyId, IntentDigest, OrganismId, ResourceId,
    TransactionId,
};

/// Relative to the crate's folder, in which tests run.
const PAGE: &str = "../../../docs/reference/ids.md";

/// The types that accept only all digits of an id.
const WHOLE_TYPES: [TypeId; 11] = [
    TypeId::of::<CapabilityId>(),
    TypeId::of::<ChallengeId>(),
    TypeId::of::<Digest>(),
    TypeId::of::<EventId>(),
    TypeId::of::<GrantId>(),
    TypeId::of::<HumanKeyId>(),
    TypeId::of::<IntentDigest>(),
    TypeId::of::<OrganismId>(),
    TypeId::of::<RedScope>(),
    TypeId::of::<ResourceId>(),
    TypeId::of::<TransactionId>(),
];

/// All arguments of a command and its subcommands, each with the words of its command.
fn arguments(command: &Command, path: &str) -> Vec<(String, Arg)> {
    let own = command.get_arguments().map(|it| (path.to_owned(), it.clone()));
    let inner = command.get_subcommands().flat_map(|it| arguments(it, format!("{path} {}", it.get_name()).trim()));
    own.chain(inner).collect()
}

/// The part of the page below this heading.
fn section(heading: &str) -> String {
    let page = std::fs::read_to_string(PAGE).expect("the page is readable");
    page.split("\n## ").find(|it| it.starts_with(heading)).expect("a section").to_owned()
}

#[test]
fn every_id_argument_accepts_a_prefix_or_is_documented_as_whole() {
    let (mut short, mut whole) = (0, 0);
    for (path, argument) in arguments(&crate::command(), "") {
        let (kind, name) = (argument.get_value_parser().type_id(), argument.get_id().as_str());
        if kind == TypeId::of::<ShortId>() {
            assert!(section("Prefixes").contains(&format!("`{path}")), "docs/reference/ids.md lacks {path}");
            short += 1;
        } else if WHOLE_TYPES.iter().any(|it| kind == *it) {
            let is_documented = argument.get_long().is_some_and(|it| section("Whole").contains(&format!("--{it}`")));
            assert!(is_documented, "{path}: give {name} the type ShortId, or explain it in docs/reference/ids.md");
            whole += 1;
        } else {
            assert!(!["intent", "transaction", "digest"].contains(&name), "{path}: give {name} the type ShortId");
        }
    }
    assert!(short > 0 && whole > 0);
}
