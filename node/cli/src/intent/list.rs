//! `redlatch intent list`: the intents that are not over, and which of them wait for persons.
//!
//! One node reports them, and nothing proves them. `redlatch approve` proves an intent before a person decides.

use redlatch_node::view::shorten;
use redlatch_proto::v1;
use redlatch_types::records::{AuthorityVariant, OrganismKind};

use crate::answer::{LiveIntent, LiveIntents};
use crate::approve::authenticator;
use crate::client::Client;
use crate::{Common, Done, output};

/// Most characters of a change in the table. JSON has the whole text.
const CHANGE_CHARS_MAX: usize = 100;

pub(super) async fn run(client: &Client, common: &Common) -> Done {
    let listed = client.ask(async |left| client.nodes.intents(left).await);
    let intents = listed.await?.intents.into_iter().map(live_intent).collect();
    let answer = LiveIntents { intents };
    output::print(common.output, &answer, text)?;
    if let Some(next) = next_step(&answer.intents, client.genesis.kind) {
        output::note(&next);
    }
    Ok(0)
}

fn live_intent(it: v1::LiveIntent) -> LiveIntent {
    LiveIntent {
        intent: hex::encode(&it.intent_digest),
        stage: it.stage,
        decided_by: it.variant,
        action: it.action,
        change: it.change,
        resource: it.resource,
        proposer: it.proposer,
        risk: it.risk,
        approvers: it.approvers,
        required: it.required,
        decliners: it.decliners,
        expires_at: output::time(it.expires_at_ms),
    }
}

/// Whether persons must still decide the intent.
fn waits_for_persons(intent: &LiveIntent) -> bool {
    intent.stage == "frozen" && intent.decided_by == AuthorityVariant::Human.word()
}

fn next_step(intents: &[LiveIntent], kind: OrganismKind) -> Option<String> {
    let mut waiting = intents.iter().filter(|it| waits_for_persons(it));
    let first = waiting.next()?;
    let approve = format!("redlatch approve {}", first.intent);
    let command = authenticator::command_for_person(kind, approve);
    let next = format!("next: {command}");
    Some(match waiting.count() {
        0 => next,
        others => format!("{next}\n{others} more wait for persons"),
    })
}

fn text(answer: &LiveIntents) -> String {
    if answer.intents.is_empty() {
        return "no live intents\n".to_owned();
    }
    let rows: Vec<Vec<String>> = answer.intents.iter().map(row).collect();
    let headings = [
        "INTENT",
        "STAGE",
        "DECIDED BY",
        "APPROVALS",
        "UNTIL",
        "PROPOSER",
        "RESOURCE",
        "WHAT",
    ];
    output::table(&headings, &rows)
}

fn row(intent: &LiveIntent) -> Vec<String> {
    let approvals = match intent.required {
        // The journal drops the approvals once they have decided.
        required if waits_for_persons(intent) => {
            format!("{} of {required}", intent.approvers.len())
        }
        _ => String::new(),
    };
    let change = format!("{}: {}", intent.action, intent.change);
    vec![
        intent.intent.clone(),
        intent.stage.clone(),
        intent.decided_by.clone(),
        approvals,
        intent.expires_at.clone(),
        intent.proposer.clone(),
        intent.resource.clone(),
        shorten(change, CHANGE_CHARS_MAX),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intent(digit: u8, stage: &str, variant: &str) -> LiveIntent {
        live_intent(v1::LiveIntent {
            intent_digest: vec![digit; 32],
            stage: stage.to_owned(),
            variant: variant.to_owned(),
            action: "land".to_owned(),
            change: "from 0b to 1c".to_owned(),
            resource: "demo refs/heads/m\u{430}in".to_owned(),
            proposer: "agent".to_owned(),
            approvers: vec!["approver".to_owned()],
            required: 2,
            ..v1::LiveIntent::default()
        })
    }

    #[test]
    fn shows_the_approvals_and_escapes_texts() {
        let intents = vec![intent(0x1a, "frozen", "HUMAN")];
        let shown = text(&LiveIntents { intents });
        let words = ["1 of 2", "m\\u{430}in", "land: from 0b to 1c", "1970-01-01"];
        assert!(words.iter().all(|it| shown.contains(it)), "{shown}");
        let intents = Vec::new();
        assert_eq!(text(&LiveIntents { intents }), "no live intents\n");
    }

    #[test]
    fn names_the_next_command_only_for_intents_that_wait_for_persons() {
        let decided = intent(1, "committed", "HUMAN");
        let of_quorum = intent(2, "frozen", "AGENT_QUORUM");
        let void = intent(5, "void", "HUMAN");
        assert_eq!((&*row(&decided)[3], &*row(&void)[3]), ("", ""));
        let development = OrganismKind::Development;
        assert_eq!(next_step(&[decided, of_quorum, void], development), None);
        let waiting = [intent(3, "frozen", "HUMAN"), intent(4, "frozen", "HUMAN")];
        let next = format!("next: redlatch approve {}", "03".repeat(32));
        assert_eq!(next_step(&waiting[..1], development), Some(next.clone()));
        let more = format!("{next}\n1 more wait for persons");
        assert_eq!(next_step(&waiting, development), Some(more));
        let next = next_step(&waiting[..1], OrganismKind::Production);
        assert_eq!(next.as_deref(), Some("next: redlatch console"));
    }
}
