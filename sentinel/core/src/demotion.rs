//! The demotion signal: runners report an agent that has too many errors.
//!
//! ```text
//!   reading about an agent ─▶ runner of the evidence rule? · present epoch? ─▶ Trip on that agent, with `demote`
//! ```
//!
//! Unlike other signals, this one keeps no reading. The demotion itself removes the cause, because the agent's cases
//! begin again. So a reset waits for no new reading, also after a restart.
//!
//! Each RED lowers the agent by one tier, so all reports of the same errors must give one RED. They have one cause
//! while that RED stands. After its reset they have an earlier epoch.

use redlatch_types::in_force::InForceV1;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{DEMOTION_SIGNAL, RedScope, Text};
use redlatch_types::{AutonomyEpoch, Digest, Name, SubjectId};

use crate::causes::Trip;
use crate::signals::Reading;
use crate::{Officers, RedCall, Signals};

/// A reading that names an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentReading {
    /// The number of the agent's errors if they are too many, or else 0.
    pub reading: Reading,
    /// The agent.
    pub agent: SubjectId,
    /// The autonomy epoch in which the runner has counted.
    pub epoch: AutonomyEpoch,
}

/// Why a report with such a reading is refused. None of its readings counts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoDemotion {
    /// The configuration lacks the demotion signal, or the reading is of another signal.
    #[error("the sentinel has no signal {0} that names an agent: see docs/operate/sentinel.md#demotion")]
    NoSignal(Name),
    /// Persons have not chosen this reporter.
    #[error("the evidence rule does not list the runner {0}")]
    NotListed(SubjectId),
    /// A runner must not stop the persons who could reset its RED.
    #[error("{0} is not an agent")]
    NoAgent(SubjectId),
}

impl AgentReading {
    /// The stop that the reading asks for. `None` if it has no errors or is outdated.
    ///
    /// # Errors
    /// [`NoDemotion`]. With a reading of 0, a runner learns whether its reports would be accepted.
    pub fn trip(
        &self,
        reporter: &SubjectId,
        signals: &Signals,
        in_force: &InForceV1,
        subjects: &Officers,
    ) -> Result<Option<Trip>, NoDemotion> {
        let name = &self.reading.name;
        let errors = self.reading.highest;
        let agent = &self.agent;
        if !signals.is_demotion(name) {
            return Err(NoDemotion::NoSignal(name.clone()));
        }
        let rule = in_force.constitution.evidence_optional.as_ref();
        if rule.is_none_or(|it| !it.runners.contains(reporter)) {
            return Err(NoDemotion::NotListed(reporter.clone()));
        }
        // A later epoch counts: a stop must not wait until the sentinel has read the journal.
        if errors <= 0 || self.epoch < in_force.autonomy_epoch {
            return Ok(None);
        }
        if !subjects.is_agent(agent) {
            return Err(NoDemotion::NoAgent(agent.clone()));
        }
        Ok(Some(Trip {
            cause: cause(agent),
            // With a reporter, the trip could join another RED of this runner, which demotes no agent.
            reporter: None,
            call: RedCall {
                scope: RedScope::Subject(agent.clone()),
                verbs: vec![NegativeVerb::Demote],
                rollback_plan: None,
                source: None,
                proposer: None,
                reason: Text::lossy(&format!(
                    "signal {name}: {agent} has too many errors or setbacks for its tier; {reporter} has counted {errors}"
                )),
            },
        }))
    }
}

/// The cause of an agent's demotion. A digest replaces a name that is too long.
fn cause(agent: &SubjectId) -> Name {
    let digest = Digest::of(agent.as_str().as_bytes()).to_string();
    Name::new(&format!("{DEMOTION_SIGNAL}/{agent}"))
        .or_else(|_| Name::new(&format!("{DEMOTION_SIGNAL}/{digest:.32}")))
        .expect("the signal and 32 hex digits must be a valid name")
}
