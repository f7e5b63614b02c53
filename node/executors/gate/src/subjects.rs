//! Fetches the subjects that are currently enrolled, from a majority of the voting nodes.
//!
//! The hooks use the list to check who pushes a candidate, and the effector uses it to check its callers.

use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::{CallError, Nodes};

use crate::gate::Gate;
use crate::refusal::GateError;
use crate::rules::subjects::{AgreedSubjects, SubjectMap, agreed};
use crate::voters::{NoMajority, answers};

/// Timeout of one attempt: a hung voter must not delay the next attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two attempts, for example while the nodes elect a leader.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Asks all `voters` until a majority answers, then compares the answers.
///
/// # Errors
/// [`NoMajority`] if no majority answers `within` that time.
pub async fn fetch_subjects<'a>(
    nodes: &Nodes,
    voters: impl Iterator<Item = &'a str> + Clone,
    majority: usize,
    within: Duration,
) -> Result<AgreedSubjects, NoMajority> {
    let begun = Monotonic::now();
    loop {
        let timeout = ATTEMPT_TIMEOUT.min(within.saturating_sub(begun.elapsed()));
        let questions = voters.clone().map(|name| subjects_by_id(nodes, name, timeout));
        match answers(questions, majority, timeout).await {
            Ok(answers) => return Ok(agreed(&answers, majority)),
            Err(error) if begun.elapsed() + RETRY_PAUSE >= within => return Err(error),
            Err(_) => world::sleep(RETRY_PAUSE).await,
        }
    }
}

/// Asks one voter for the enrolled subjects.
async fn subjects_by_id(nodes: &Nodes, voter: &str, within: Duration) -> Result<SubjectMap, CallError> {
    let subjects = nodes.subjects(voter, within).await?;
    let by_id = subjects.into_iter().map(|subject| (subject.subject_id.clone(), subject));
    Ok(by_id.collect())
}

impl Gate {
    /// Asks the voters for the enrolled subjects. Warns about each subject on which they disagree.
    ///
    /// # Errors
    /// [`GateError::Unavailable`] if no majority of the voters answers in time.
    pub async fn subjects(&self) -> Result<AgreedSubjects, GateError> {
        let voters = self.roster_view.voters.keys().map(String::as_str);
        let majority = self.roster().majority();
        let within = self.parts.time_limits.deadline;
        let agreed = fetch_subjects(&self.roster_view.nodes, voters, majority, within).await;
        let agreed = agreed.map_err(|error| error.to_gate_error(self.roster_view.voters.len(), "who is enrolled"))?;
        for subject in &agreed.disputed {
            self.notify(&format!(
                "{subject} is ignored: one node shows a later change of this subject than the other nodes"
            ));
        }
        Ok(agreed)
    }
}
