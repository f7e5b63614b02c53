//! The demotion signal: runners report an agent that has too many errors. This file checks such a report, and
//! turns it into the trigger of a RED.
//!
//! ```text
//!   reading about an agent ─▶ runner of the evidence rule? · present epoch? ─▶ RED on that agent, with `demote`
//! ```
//!
//! Unlike other signals, this one keeps no reading. The demotion itself removes the cause, because the agent's track
//! record begins again. So a reset does not wait for a new reading, not even after a restart.
//!
//! Each RED lowers the agent by one tier, so all reports of the same errors must give one RED. Until that RED is
//! reset, further reports have the same cause, and join the RED. After the reset they are ignored, because they name an
//! autonomy epoch that has ended.

use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{DEMOTION_SIGNAL, RedScope, Text};
use redlatch_types::{AutonomyEpoch, Digest, Name, SubjectId};

use crate::causes::RedTrigger;
use crate::signals::SignalReading;
use crate::{Officers, RedDemand, Signals};

/// A reading that names an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentReading {
    /// The number of the agent's errors if they are too many, or else 0.
    pub reading: SignalReading,
    /// The agent.
    pub agent: SubjectId,
    /// The autonomy epoch in which the runner has counted.
    pub epoch: AutonomyEpoch,
}

/// Why a report with such a reading is refused. None of its readings counts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DemotionRefused {
    /// The configuration lacks the demotion signal, or the reading is of another signal.
    #[error("the sentinel has no signal {0} that names an agent: see docs/operate/sentinel.md#demotion")]
    NoSignal(Name),
    /// The constitution's evidence rule does not list this reporter as a runner.
    #[error("the evidence rule does not list the runner {0}")]
    NotListed(SubjectId),
    /// The subject is not an agent. A runner must not stop the persons who could reset its RED.
    #[error("{0} is not an agent")]
    NoAgent(SubjectId),
}

impl AgentReading {
    /// The stop that the reading asks for. `None` if the reading reports no errors, or is from an earlier epoch.
    ///
    /// # Errors
    /// [`DemotionRefused`]. With a reading of 0, a runner learns whether its reports would be accepted.
    pub fn trigger(
        &self,
        reporter: &SubjectId,
        signals: &Signals,
        in_force: &GovernanceInForce,
        subjects: &Officers,
    ) -> Result<Option<RedTrigger>, DemotionRefused> {
        let name = &self.reading.name;
        let errors = self.reading.highest;
        let agent = &self.agent;
        if !signals.is_demotion(name) {
            return Err(DemotionRefused::NoSignal(name.clone()));
        }
        let rule = in_force.constitution.evidence.as_ref();
        if rule.is_none_or(|it| !it.runners.contains(reporter)) {
            return Err(DemotionRefused::NotListed(reporter.clone()));
        }
        // A reading from a later epoch than the known one is accepted, because a stop must not wait until the
        // sentinel has read the journal.
        if errors <= 0 || self.epoch < in_force.autonomy_epoch {
            return Ok(None);
        }
        if !subjects.is_agent(agent) {
            return Err(DemotionRefused::NoAgent(agent.clone()));
        }
        Ok(Some(RedTrigger {
            cause: cause(agent),
            // Name no reporter. Otherwise the trigger could join another RED of this runner, and that RED would not
            // demote the agent.
            reporter: None,
            demand: RedDemand {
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

/// The cause of an agent's demotion. If the agent's name is too long for a cause, its digest is used instead.
fn cause(agent: &SubjectId) -> Name {
    let digest = Digest::of(agent.as_str().as_bytes()).to_string();
    Name::new(&format!("{DEMOTION_SIGNAL}/{agent}"))
        .or_else(|_| Name::new(&format!("{DEMOTION_SIGNAL}/{digest:.32}")))
        .expect("the signal and 32 hex digits must be a valid name")
}
