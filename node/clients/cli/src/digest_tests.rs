//! A typed request must have the digest that commit 7760cd70 took of its command line. Otherwise a program could not
//! repeat a request that the earlier tool has sent.

use clap::FromArgMatches;
use redlatch_client::intent::Freeze;
use redlatch_client::mission::{New, parse_number};
use redlatch_terminal::CommandLine;
use redlatch_types::Digest;

use crate::intent::IntentCommand;
use crate::mission::MissionCommand;
use crate::{Arguments, Command, command};

/// `ID` stands for 64 digits, and `FILE` for a file.
const LINES: [&str; 28] = [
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
    "propose constitution FILE",
    "propose reset --cause a --ground 1 --ground 2",
    "propose resolve ID done --head 0a",
];

#[tokio::test]
async fn a_typed_request_has_the_digest_of_its_command_line() {
    let id = "1a".repeat(32);
    let mut command = command();
    for line in LINES {
        let words = ["redlatch"].into_iter().chain(line.split(' ')).chain(["--event-id", "ID"]);
        let words = words.map(|word| match word {
            "ID" => &id,
            "FILE" => "Cargo.toml",
            other => other,
        });
        let matches = command.try_get_matches_from_mut(words).expect(line);
        let earlier = CommandLine::of(&command, &matches).digests();
        let typed = typed_digest(Arguments::from_arg_matches(&matches).expect(line)).await;
        assert_eq!(typed, earlier[0], "{line}");
    }
}

async fn typed_digest(Arguments { common, command }: Arguments) -> Digest {
    let content = match command {
        Command::Intent { command: IntentCommand::Freeze(it) } => Freeze::from(it).content(),
        Command::Mission { command: MissionCommand::New(it) } => New::from(it).content(),
        Command::Mission { command } => {
            let (_, act) = command.act().expect("an act of the agent");
            act.content(parse_number("m7").expect("a mission"))
        }
        Command::Propose(it) => it.change(&common).await.expect("a whole id needs no lookup").content(),
        _ => panic!("this command has no typed request"),
    };
    content.digest().expect("the file is readable")
}
