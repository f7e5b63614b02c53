//! Fixes the names in the digests of requests. The journal stores these digests, so with another name a user could not
//! repeat a request after an upgrade.

use std::collections::BTreeMap;

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};
use redlatch_client::intent::LandingFreeze;
use redlatch_client::mission::{NewMission, parse_number};
use redlatch_types::Digest;

use crate::intent::IntentCommand;
use crate::mission::MissionSubcommand;
use crate::{Arguments, Command, command};

const FILE: &str = "Cargo.toml";

/// `ID` stands for 64 digits, and `FILE` for a file.
const LINES: [&str; 30] = [
    "intent freeze --repo demo --ref main --new HEAD --ttl 5",
    "intent freeze --repo demo --ref main --old a --new b --executor gate",
    "mission new FILE --renew m7",
    "mission claim m7 --commit HEAD --note done --used a --used b",
    "mission claim m7 --absent",
    "mission claim m7 --file FILE",
    "mission branch m7 --cause a --command ls",
    "mission branch m7 --cause a --kind spending --amount 5 --parallel --judge b --claim c --place d",
    "mission branch m7 --cause a --read b --expected c --land d --verifier e",
    "mission resolve m7 2",
    "mission resolve m7 2 --park",
    "mission spend m7 5 --for tests",
    "mission assign m7 other",
    "mission close m7 --note a --note b",
    "mission close m7 --draft",
    "propose mode HUMAN_GATED --evidence FILE --rollback-plan FILE",
    "propose grant promote --replaces ID --dataset FILE --rollback-plan FILE",
    "propose grant promote --subject a --role b --action land --risk low --resource demo:refs/ --mode HUMAN_GATED --tier A0 --budget 5 --life 6 --dataset FILE --rollback-plan FILE",
    "propose grant demote ID A1",
    "propose grant demote agent A1",
    "propose grant revoke ID",
    "propose grant revoke agent",
    "propose subject enrol a --key ID --kind runner --scope demo --person b",
    "propose subject revoke a",
    "propose key rotate ID FILE",
    "propose check test --command make --ref a --time-limit 5 --runner b --path c --setup d --host e --tries 2 --lfs",
    "propose check test --setup= --setup-host= --test-path a --old-tests-may-change --report",
    "propose constitution FILE",
    "propose reset --cause a --ground 1 --ground 2",
    "propose resolve ID done --head 0a",
];

#[tokio::test]
async fn a_typed_request_has_the_digest_of_its_command_line() {
    let id = "1a".repeat(32);
    let mut command = command();
    for line in LINES {
        let words = ["redlatch"].into_iter().chain(line.split(' '));
        let words = words.map(|word| match word {
            "ID" => &id,
            "FILE" => FILE,
            other => other,
        });
        let matches = command.try_get_matches_from_mut(words).expect(line);
        let typed = typed_digest(Arguments::from_arg_matches(&matches).expect(line)).await;
        assert_eq!(typed, digest_of_given(&command, &matches), "{line}");
    }
}

/// The digest of the subcommands, and of the given arguments in the order of their ids.
fn digest_of_given(mut command: &clap::Command, mut matches: &ArgMatches) -> Digest {
    let mut parts = Vec::new();
    let mut given = BTreeMap::new();
    while let Some((name, inner)) = matches.subcommand() {
        parts.push(name.as_bytes().to_vec());
        command = command.find_subcommand(name).expect("a parsed command");
        matches = inner;
        for id in command.get_arguments().map(|it| it.get_id().as_str()) {
            // The life of a proposal does not change what it asks for.
            if id != "ttl" && matches.value_source(id) == Some(ValueSource::CommandLine) {
                given.insert(id, matches.get_raw(id).into_iter().flatten());
            }
        }
    }
    for (id, values) in given {
        parts.push(id.as_bytes().to_vec());
        parts.extend(values.map(|it| match it.to_str() {
            Some(FILE) => std::fs::read(FILE).expect("the file is readable"),
            _ => it.as_encoded_bytes().to_vec(),
        }));
    }
    Digest::of(&Vec::from_iter(parts.iter().flat_map(|it| Digest::of(it).0)))
}

async fn typed_digest(Arguments { common, command }: Arguments) -> Digest {
    let content = match command {
        Command::Intent { command: IntentCommand::Freeze(it) } => LandingFreeze::from(it).content(),
        Command::Mission { command: MissionSubcommand::New(it) } => NewMission::from(it).content(),
        Command::Mission { command } => {
            let act = command.into_agent_command().expect("an act of the agent").act;
            act.content(parse_number("m7").expect("a mission"))
        }
        Command::Propose(it) => it.change(&common).await.expect("a whole id needs no lookup").content(),
        _ => panic!("this command has no typed request"),
    };
    content.digest().expect("the file is readable")
}
