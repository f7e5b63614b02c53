//! The options and the output that are shared by all commands that propose a change, such as `redlatch propose`.
//!
//! This file also has the arguments that describe a subject, for proposals that enrol one or replace its key.

use clap::{Args, FromArgMatches};
use redlatch_client::answer::ProposedIntent;
use redlatch_client::propose::{ProposalOptions, ProposedChange, subject};
use redlatch_types::records::ActorKind;
use redlatch_types::{EventId, Name, PublicKey, SubjectId};

use crate::{CommonOptions, ExitResult, output, pasted};

/// Lifetime and event id of a proposal.
#[derive(Args)]
pub struct ProposalArguments {
    /// How long the proposal is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = ProposalOptions::default().ttl)]
    pub ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    #[arg(long, value_name = "HEX")]
    pub event_id: Option<EventId>,
    /// Whether a rule may name what does not exist yet.
    #[arg(skip)]
    pub is_for_future: bool,
}

impl ProposalArguments {
    /// The options in the client library's form.
    pub fn options(&self) -> ProposalOptions {
        ProposalOptions { ttl: self.ttl, event_id: self.event_id, is_for_future: self.is_for_future }
    }

    /// Proposes a change, and prints who decides on it.
    ///
    /// # Errors
    /// [`Failure`](redlatch_client::Failure), also if the journal refuses the change.
    pub async fn submit(&self, change: &ProposedChange, common: &CommonOptions) -> ExitResult {
        let client = common.client("operator")?;
        common.print_with_follow_up(&client.propose(change, self.options()).await?, text)
    }
}

/// The answer to a proposal, for people.
pub fn text(answer: &ProposedIntent) -> String {
    output::outcome_lines(&[
        ("proposed", answer.intent.to_string()),
        ("decision", format!("up to {}", decider(&answer.decided_by))),
        ("event id", answer.event_id.to_string()),
    ])
}

/// Who decides, for people. `decided_by` is the word in a JSON answer.
pub fn decider(decided_by: &str) -> &str {
    match decided_by {
        "HUMAN" => "persons",
        "AGENT_QUORUM" => "redlatch's verifiers",
        "POLICY" => "a rule that persons have set",
        other => other,
    }
}

/// A subject with its key.
#[derive(Args, Clone)]
pub struct SubjectArguments {
    /// Name of the subject.
    pub subject: SubjectId,
    /// The subject's Ed25519 public key, hexadecimal.
    #[arg(long, value_name = "HEX", value_parser = pasted::id::<PublicKey>)]
    key: PublicKey,
    /// Kind of subject. A rotation keeps the current kind.
    #[arg(long, default_value = "agent")]
    kind: ActorKind,
    /// Realm in which the subject may act; may be repeated. A rotation without it keeps the current realms.
    #[arg(long = "scope", value_name = "REALM")]
    scopes: Vec<Name>,
    /// The person who owns this client. Without it, a subject of kind `human` is a new person with a voice.
    #[arg(long)]
    person: Option<SubjectId>,
}

impl From<SubjectArguments> for subject::SubjectDefinition {
    fn from(arguments: SubjectArguments) -> subject::SubjectDefinition {
        subject::SubjectDefinition {
            subject: arguments.subject,
            key: arguments.key,
            kind: arguments.kind,
            scopes: arguments.scopes,
            person: arguments.person,
        }
    }
}

impl SubjectArguments {
    /// Parses the arguments of `propose subject enrol` from one text.
    pub fn from_words(text: &str) -> Result<subject::SubjectDefinition, String> {
        let command = clap::Command::new("subject").no_binary_name(true).disable_help_flag(true);
        let matches = SubjectArguments::augment_args(command)
            .try_get_matches_from(text.split_whitespace())
            .and_then(|matches| SubjectArguments::from_arg_matches(&matches));
        matches.map(Into::into).map_err(|error| {
            let text = error.to_string();
            // The usage follows after an empty line.
            let cause = text.split("\n\n").next().unwrap_or_default();
            cause.trim_start_matches("error: ").to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_words_of_an_enrolment() {
        let key = "11".repeat(32);
        let words = format!("alice --key {key} --kind human --scope organism --scope demo");
        let subject = SubjectArguments::from_words(&words).expect("a subject");
        let record = subject.record(None, 5);
        assert_eq!(record.subject_id.as_str(), "alice");
        assert_eq!(record.public_key, PublicKey([0x11; 32]));
        assert_eq!(record.actor_kind, ActorKind::Human);
        assert_eq!(record.scopes.len(), 2);

        let rotated = SubjectArguments::from_words(&format!("alice --key {key}")).expect("a subject");
        let rotated = rotated.record(Some(&record), 6);
        assert_eq!(rotated.actor_kind, ActorKind::Human);
        assert_eq!(rotated.scopes, record.scopes);

        let missing = SubjectArguments::from_words("alice").expect_err("no key");
        assert!(missing.contains("--key") && !missing.contains("Usage"), "{missing}");
    }
}
