//! What must happen after a call has succeeded, and who must do it. For example, persons must approve a proposal.
//!
//! A call returns this next step beside its answer, so that the tool can show the command to run.

use std::fmt;

use redlatch_types::records::OrganismKind;
use redlatch_types::{IntentDigest, MissionNumber, SubjectId};

use crate::authenticator::command_for_person;

/// An answer, and the step that must follow it.
#[derive(Debug, PartialEq)]
pub struct WithFollowUp<T> {
    /// The answer.
    pub answer: T,
    /// The next step. `None` if the organism goes on by itself.
    pub next: Option<FollowUp>,
}

/// The next step. Its text names the command to run. For a person, that command depends on the kind of organism:
/// persons decide in a terminal in development, and in the console in production.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FollowUp {
    /// Persons must decide this intent.
    Approve {
        /// The intent.
        intent: IntentDigest,
        /// How many other intents wait for persons.
        others: usize,
        /// The kind of organism.
        kind: OrganismKind,
    },
    /// This agent must say that it is ready for the mission.
    StoreReadiness {
        /// The mission.
        mission: MissionNumber,
        /// The agent.
        agent: SubjectId,
    },
    /// The agent must prove the steps of the mission's phase `readiness`.
    ProveReadiness(MissionNumber),
    /// A person must confirm the scope of the mission.
    Confirm {
        /// The mission.
        mission: MissionNumber,
        /// The kind of organism.
        kind: OrganismKind,
    },
}

impl fmt::Display for FollowUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FollowUp::Approve { intent, others, kind } => {
                let command = command_for_person(*kind, format!("redlatch approve {intent}"));
                match others {
                    0 => f.write_str(&command),
                    _ => write!(f, "{command}\n{others} more wait for persons"),
                }
            }
            FollowUp::StoreReadiness { mission, agent } => {
                write!(f, "{agent} runs redlatch mission new FILE --renew {}", mission.id())
            }
            FollowUp::ProveReadiness(mission) => {
                write!(f, "prove the readiness; redlatch mission next {} says how", mission.id())
            }
            FollowUp::Confirm { mission, kind } => {
                let confirm = format!("redlatch mission confirm {}", mission.id());
                write!(f, "a person runs {}", command_for_person(*kind, confirm))
            }
        }
    }
}
