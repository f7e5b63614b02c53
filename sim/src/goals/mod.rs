//! Goals that people have for the organism. They are generated from the seed, written into the script and pursued
//! by the workload.
//!
//! ```text
//!   goal, state ─▶ Change(payload)   propose this change next
//!                  Key(command)      activate the verifiers' new key
//!                  Wait              wait for another process
//!                  Done              the goal is reached
//! ```
//!
//! Each step follows from the present state. The work on a goal can therefore be interrupted anywhere and
//! continued.

mod effects;
pub(crate) mod members;
pub(crate) mod terms;

use std::fmt;

use redlatch_journal::Authority;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{ActionPayload, Mode, ResetPayload, Text};

use crate::organism::{AGENTS, Organism, agent_name, agent_number};
use crate::seed::Rng;

/// A goal that people have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Nothing is stopped, and all agents have their earlier permissions back.
    Reset,
    /// The release with this number is published. People decide it.
    Release(u64),
    /// This routine change has landed. A policy decides it, once the constitution allows that.
    Routine(u64),
    /// The organism works in this mode.
    Mode(Mode),
    /// This agent may not land changes.
    Demote(u64),
    /// This agent has no grant.
    Revoke(u64),
    /// This agent's key is revoked for ever. No script generates this goal, because every agent lands a change at the
    /// end of a script.
    Dismiss(u64),
    /// This helper was enrolled, got another key and left.
    Helper(u64),
    /// The person with this number is enrolled, gets a second computer, and leaves.
    Leaver(u64),
    /// The person has enrolled a second passkey, replaced it, and revoked the replacement.
    SpareKey(u64),
    /// The verifiers have this policy.
    Verifiers(u64),
}

/// The next step towards a goal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextStep {
    /// Propose this change.
    Change(ActionPayload),
    /// Activate the quorum's key with this command.
    Key(Box<RawCommand>),
    /// Wait: another process has to act first.
    Wait,
    /// Nothing: the goal is reached.
    Done,
}

impl Goal {
    /// Parses the words of a script line. `None` if they name no goal.
    pub fn parse(words: &[&str]) -> Option<Goal> {
        let number = |word: &str| word.parse().ok();
        Some(match *words {
            ["reset"] => Goal::Reset,
            ["release", it] => Goal::Release(number(it)?),
            ["routine", it] => Goal::Routine(number(it)?),
            ["mode", word] => Goal::Mode(word.parse().ok()?),
            ["demote", agent] => Goal::Demote(agent_number(agent)?),
            ["revoke", agent] => Goal::Revoke(agent_number(agent)?),
            ["dismiss", agent] => Goal::Dismiss(agent_number(agent)?),
            ["leaver", it] => Goal::Leaver(number(it)?),
            ["helper", it] => Goal::Helper(number(it)?),
            ["spare", "key", it] => Goal::SpareKey(number(it)?),
            ["verifiers'", "policy", it] => Goal::Verifiers(number(it)?),
            _ => return None,
        })
    }

    /// The next step towards this goal.
    pub fn next_step(self, organism: &Organism, state: &Authority) -> NextStep {
        let Some(governance) = &state.governance else {
            return NextStep::Wait;
        };
        match self {
            Goal::Reset => reset(state).unwrap_or_else(|| terms::promotions(organism, governance)),
            Goal::Release(number) => effects::release(state, governance, number),
            Goal::Routine(number) => effects::routine(organism, state, governance, number),
            Goal::Mode(mode) => terms::mode(governance, mode),
            Goal::Demote(agent) => terms::demotion(governance, agent),
            Goal::Revoke(agent) => terms::revocation(governance, agent),
            Goal::Dismiss(agent) => members::dismissal(governance, agent),
            Goal::Leaver(number) => members::leaver(organism, governance, number),
            Goal::Helper(number) => members::helper(organism, governance, number),
            Goal::SpareKey(number) => members::spare_key(organism, governance, number),
            Goal::Verifiers(number) => members::verifiers(organism, state, governance, number),
        }
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Goal::Reset => f.write_str("reset"),
            Goal::Release(number) => write!(f, "release {number}"),
            Goal::Routine(number) => write!(f, "routine {number}"),
            Goal::Mode(mode) => write!(f, "mode {mode}"),
            Goal::Demote(agent) => write!(f, "demote {}", agent_name(*agent)),
            Goal::Revoke(agent) => write!(f, "revoke {}", agent_name(*agent)),
            Goal::Dismiss(agent) => write!(f, "dismiss {}", agent_name(*agent)),
            Goal::Leaver(number) => write!(f, "leaver {number}"),
            Goal::Helper(number) => write!(f, "helper {number}"),
            Goal::SpareKey(number) => write!(f, "spare key {number}"),
            Goal::Verifiers(number) => write!(f, "verifiers' policy {number}"),
        }
    }
}

/// The next step towards a constitution that requires `number` persons to approve a change.
pub fn require_approvals(state: &Authority, number: u64) -> NextStep {
    let Some(governance) = &state.governance else {
        return NextStep::Wait;
    };
    if governance.constitution.human_approvals_required == number {
        return NextStep::Done;
    }
    NextStep::Change(terms::amend_constitution(governance, |constitution| {
        constitution.human_approvals_required = number;
    }))
}

/// Generates the details of one kind of goal.
type Make = fn(&mut Rng) -> Goal;

/// Weights of the random mix. A reset is most frequent, because everything else waits for it.
const WEIGHTS: [(u64, Make); 9] = [
    (16, |_| Goal::Reset),
    (4, |rng| Goal::Release(rng.below(100))),
    (4, |rng| Goal::Routine(rng.below(100))),
    (5, |rng| {
        let mode = rng.one_of(Mode::ALL);
        Goal::Mode(mode.unwrap_or(Mode::HumanGated))
    }),
    (2, |rng| Goal::Demote(agent(rng))),
    (2, |rng| Goal::Revoke(agent(rng))),
    (3, |rng| Goal::Helper(rng.below(100))),
    (2, |rng| Goal::SpareKey(rng.below(100))),
    (2, |rng| Goal::Verifiers(rng.below(100))),
];

/// Generates the next goal.
pub fn generate(rng: &mut Rng) -> Goal {
    let total = WEIGHTS.iter().map(|(weight, _)| weight).sum();
    let mut roll = rng.below(total);
    for (weight, make) in WEIGHTS {
        if roll < weight {
            return make(rng);
        }
        roll -= weight;
    }
    Goal::Reset
}

fn agent(rng: &mut Rng) -> u64 {
    rng.between(1, AGENTS + 1)
}

/// The next step towards ending all stops: wait until every stop is complete, then propose one reset of all stops.
/// `None` if nothing is stopped. A reset gives the stopped subjects only the lowest tier, so they must be promoted
/// afterwards.
pub(crate) fn reset(state: &Authority) -> Option<NextStep> {
    if state.pending_latches().next().is_some() {
        return Some(NextStep::Wait);
    }
    let grounds: Vec<_> = state.stops.keys().copied().collect();
    (!grounds.is_empty()).then(|| {
        NextStep::Change(ActionPayload::ResetFrozen(ResetPayload {
            grounds,
            cause: Text::lossy("simulated, and repaired"),
        }))
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::event::{StopCause, StopInForce};
    use redlatch_types::records::RedScope;
    use redlatch_types::{LatchNumber, StopNumber};

    use super::*;

    #[test]
    fn a_reset_names_every_ground() {
        let mut state = Authority::default();
        assert_eq!(reset(&state), None);
        for number in [2, 5] {
            let stop = StopInForce {
                number: StopNumber(number),
                scopes: vec![RedScope::Everything],
                cause: StopCause::Latch(LatchNumber(number)),
            };
            state.stops.insert(stop.number, stop);
        }
        let Some(NextStep::Change(ActionPayload::ResetFrozen(reset))) = reset(&state) else {
            panic!("no reset of {:?}", state.stops);
        };
        assert_eq!(reset.grounds, [StopNumber(2), StopNumber(5)]);
    }
}
