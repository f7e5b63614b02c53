//! Forged commands: requests in another subject's name, and decisions that do not follow from the votes. Scenarios
//! send them to test that the journal refuses them. The simulator has the quorum's key, so even a forged decision has a
//! valid group signature.

use redlatch_journal::Authority;
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::records::{CommandHeader, QuorumDecision, SentinelVerdict, VoteVerdict};
use redlatch_types::{Digest, Envelope};

use crate::organism::{Organism, SENTINEL, VERIFIERS, agent_name};

/// What is wrong with a forged decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgery {
    /// An agent signed the GREEN.
    GreenOfAnAgent,
    /// The GREEN is older than the frozen intent.
    GreenBeforeTheFreeze,
    /// Only two verifiers approve.
    TwoVotes,
    /// The seal list has a different vote in place of one that the decision counts.
    AnotherSheet,
    /// The signed record leaves out a vote.
    HiddenVote,
}

impl Forgery {
    /// All forgeries.
    pub const ALL: [Forgery; 5] = [
        Forgery::GreenOfAnAgent,
        Forgery::GreenBeforeTheFreeze,
        Forgery::TwoVotes,
        Forgery::AnotherSheet,
        Forgery::HiddenVote,
    ];
}

/// Signs a freeze request again, with the key of `agent`. The request still names its original caller. Other commands
/// are returned unchanged.
pub fn signed_by(organism: &Organism, agent: u64, command: RawCommand) -> RawCommand {
    match command {
        RawCommand::FreezeIntent { envelope, payload } => {
            let opened = envelope.open::<CommandHeader>();
            let opened = opened.expect("it was signed a moment ago");
            let key = organism.party_key(&agent_name(agent));
            let envelope = Envelope::sign(envelope.scope, &key, opened.record());
            RawCommand::FreezeIntent { envelope, payload }
        }
        other => other,
    }
}

/// Turns an honest decision into a forged one. `None` if the state does not have the intent.
pub fn authorization(
    organism: &Organism,
    state: &Authority,
    honest: &Authorization,
    forgery: Forgery,
) -> Option<Authorization> {
    let intent = honest.intent_digest;
    let Authorization { green, mut votes, mut sheet, decision, .. } = honest.clone();
    let sign_verdict =
        |by: &str, verdict: &SentinelVerdict| Envelope::sign(green.scope, &organism.party_key(by), verdict);
    let mut verdict = green.open::<SentinelVerdict>().ok()?.record().clone();
    match forgery {
        Forgery::GreenOfAnAgent => {
            let green = sign_verdict(&agent_name(1), &verdict);
            organism.decision_on_votes(state, intent, green, votes)
        }
        Forgery::GreenBeforeTheFreeze => {
            verdict.issued_at = state.intents.get(&intent)?.frozen_at - 1;
            let green = sign_verdict(SENTINEL, &verdict);
            organism.decision_on_votes(state, intent, green, votes)
        }
        Forgery::TwoVotes => {
            votes.truncate(2);
            organism.decision_on_votes(state, intent, green, votes)
        }
        Forgery::AnotherSheet => {
            sheet.seals[0].seal = Digest::of(b"another vote");
            organism.decision_with_sheet(state, intent, green, votes, sheet)
        }
        Forgery::HiddenVote => {
            let signed_record = decision.open::<QuorumDecision>().ok()?;
            let mut record = signed_record.record().clone();
            record.signed_votes_dissents.pop();
            Some(Authorization { decision: organism.sign_as_quorum(&record), ..honest.clone() })
        }
    }
}

/// An honest decision that includes the fourth verifier's rejection.
pub fn with_dissent(organism: &Organism, state: &Authority, honest: &Authorization) -> Option<Authorization> {
    let intent = honest.intent_digest;
    let (fourth, _) = VERIFIERS[3];
    let dissent = organism.vote(state, fourth, intent, VoteVerdict::Reject)?;
    let votes = [&honest.votes[..], &[dissent]].concat();
    organism.decision_on_votes(state, intent, honest.green.clone(), votes)
}
