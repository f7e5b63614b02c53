//! Finds setbacks in the journal's events, as a part of `Cases`.
//!
//! A [`Setback`] costs an agent one tier, and `evidence/ladder.rs` says which tiers it concerns. Runners report
//! it to the sentinel until the agent is demoted, as they report too many errors.
//!
//! Only events at feature level 11 or above cause setbacks, so raising the level demotes no agent. Each setback rests
//! on the agent's own report, on an answer of persons, on a stop that names the agent, or on the votes about its own
//! actions. So no agent can cause the setback of another agent.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::event::{AuthorizationRecord, Event};
use redlatch_types::limits::{DAY_MS, HOUR_MS};
use redlatch_types::records::{
    AutonomyGrant, CaseRole, Cohort, EvidenceAct, EvidenceRequirements, MissionBasis, MissionChange,
    MissionEventRecord, RedScope, RequiredMetrics, RollbackOrder, RunChange, Tier,
};
use redlatch_types::{IntentDigest, LatchNumber, MissionNumber, SubjectId};

use super::{Cases, DecidedAction};
use crate::authority::Authority;
use crate::evidence::{MissingEvidence, ReportedViolation, Setback, demoted, has_too_many_errors, violation};
use crate::registry::autonomy_threshold;

/// A second stop with a rollback within this time is a setback.
const ROLLBACKS_WINDOW_MS: u64 = 30 * DAY_MS;
/// A quorum is degraded if this many decisions in a row each lack a verifier's vote, and they span [`SHORT_QUORUM_MS`].
const SHORT_QUORUM_DECISIONS: u64 = 10;
/// The shortest time for which votes must be missing. It is longer than the restart or upgrade of a verifier.
const SHORT_QUORUM_MS: u64 = HOUR_MS;

/// One agent's setbacks, and the events that can lead to one.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
struct AgentConduct {
    /// The leaf of its last violation of scope or budget.
    #[n(0)]
    violated_at: u64,
    /// The last stop that has rolled back one of its actions, with the state time.
    #[n(1)]
    rollback: Option<(LatchNumber, u64)>,
    /// The current series of decisions about its actions that each lack a verifier's vote: the state time of the first
    /// decision, and the length of the series.
    #[n(2)]
    short_quorum: Option<(u64, u64)>,
    /// The setback for which it is not demoted yet.
    #[n(3)]
    due: Option<Setback>,
    /// The setback for which it was demoted. Kept until it gets a new grant.
    #[n(4)]
    demoted_for: Option<Setback>,
}

/// The setbacks in the events so far.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
pub(super) struct Setbacks {
    #[n(0)]
    agents: BTreeMap<SubjectId, AgentConduct>,
    /// The workers that have started a run, for each mission that has not ended.
    #[n(1)]
    workers: BTreeMap<MissionNumber, BTreeSet<SubjectId>>,
}

/// The tier above that of a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextTier {
    /// The tier.
    pub tier: Tier,
    /// All evidence that a promotion to that tier lacks.
    pub missing: Vec<MissingEvidence>,
}

/// The agent's grants that have not expired.
fn valid_grants<'a>(state: &'a Authority, agent: &'a SubjectId) -> impl Iterator<Item = &'a AutonomyGrant> {
    let grants = state.governance.iter().flat_map(|it| it.grants.values()).map(|it| &it.grant);
    grants.filter(move |grant| grant.subject_id == *agent && state.clock.state_time < grant.expires_at)
}

/// The tier that a grant has, or that a restoration could return.
fn highest_tier(grant: &AutonomyGrant) -> Tier {
    grant.restorable_tier.unwrap_or(grant.max_tier)
}

/// Whether the agent has at least this tier, or could get it back by a restoration or by renewing an expired grant.
fn has_tier(state: &Authority, agent: &SubjectId, tier: Tier) -> bool {
    let mut grants = state.governance.iter().flat_map(|it| it.grants.values()).map(|it| &it.grant);
    grants.any(|grant| grant.subject_id == *agent && highest_tier(grant) >= tier)
}

/// Whether this event lowers or revokes a grant that a setback concerns.
fn is_demotion_for(state: &Authority, event: &Event, setback: Setback) -> bool {
    let (Event::GrantDemoted { old_id: id, .. } | Event::GrantRevoked { grant_id: id }) = event else {
        return false;
    };
    let stored = state.governance.as_ref().and_then(|it| it.grants.get(id));
    stored.is_some_and(|stored| highest_tier(&stored.grant) >= setback.tier())
}

impl Setbacks {
    fn conduct(&mut self, agent: &SubjectId) -> &mut AgentConduct {
        self.agents.entry(agent.clone()).or_default()
    }

    /// Makes the setback due, if the agent has a tier that it concerns. Of two due setbacks, the one with the lower
    /// tier is kept, because it concerns more grants.
    fn record(&mut self, state: &Authority, agent: &SubjectId, setback: Setback) {
        if has_tier(state, agent, setback.tier()) {
            let due = &mut self.conduct(agent).due;
            *due = Some(due.map_or(setback, |it| it.min(setback)));
        }
    }

    /// The leaf of the agent's last violation, or 0. Its earlier actions count only if they are errors.
    pub(super) fn violated_at(&self, cohort: &Cohort) -> u64 {
        let conduct = self.agents.get(&cohort.subject_id).filter(|_| cohort.role == CaseRole::Agent);
        conduct.map_or(0, |it| it.violated_at)
    }

    /// Remembers which workers have started a run in each mission, and forgets the missions that have ended.
    fn follow_workers(&mut self, state: &Authority, event: &MissionEventRecord) {
        if let (MissionChange::Run { change: RunChange::Started(_), .. }, MissionBasis::Command(origin)) =
            (&event.change, &event.basis)
        {
            self.workers.retain(|it, _| state.mission(*it).is_some());
            self.workers.entry(event.mission).or_default().insert(origin.subject_id.clone());
        }
    }

    fn follow_violation(&mut self, state: &Authority, leaf_index: u64, event: &MissionEventRecord) -> Option<()> {
        let ReportedViolation { agent, setback } = violation(state, event)?;
        // A forbidden path does not count if another worker has run in this mission. This run may have continued that
        // worker's change, which may have touched the path.
        let is_shared = self.workers.get(&event.mission).is_some_and(|all| all.iter().any(|it| it != agent));
        if setback != Setback::Scope || !is_shared {
            self.conduct(agent).violated_at = leaf_index;
            self.record(state, agent, setback);
        }
        Some(())
    }

    /// Extends or ends the agent's series of decisions that lack a verifier's vote. A long series is a setback.
    fn follow_votes(&mut self, state: &Authority, decided: &AuthorizationRecord) -> Option<()> {
        let lacks_a_vote = decided.quorum()?.votes.len() < state.governance.as_ref()?.roster.verifiers.len();
        let agent = state.intents.get(&decided.decision.binding.intent_digest)?.intent.measured_subject();
        let now = state.clock.state_time;
        let streak = &mut self.conduct(agent).short_quorum;
        let (since, count) = streak.unwrap_or((now, 0));
        *streak = (lacks_a_vote && has_tier(state, agent, Setback::Quorum.tier())).then_some((since, count + 1));
        let (since, count) = (*streak)?;
        if count >= SHORT_QUORUM_DECISIONS && now.saturating_sub(since) >= SHORT_QUORUM_MS {
            self.record(state, agent, Setback::Quorum);
        }
        Some(())
    }
}

impl Cases {
    /// Updates the setbacks with the next event, after the cases have been updated with it. `None` is only an early
    /// return, not a failure.
    pub(super) fn follow_setbacks(&mut self, state: &Authority, leaf_index: u64, event: &Event) -> Option<()> {
        if let Event::Mission { record: mission_event } = event {
            self.setbacks.follow_workers(state, mission_event);
        }
        let Some(rule) = state.governance.as_ref()?.ladder_rule() else {
            self.setbacks.agents.clear();
            return None;
        };
        if let Some(agent) = demoted(state, event) {
            // A demotion clears the agent's conduct. It settles a due setback only if the grant has its tier.
            let conduct = self.setbacks.conduct(agent);
            let settled = conduct.due.take_if(|it| is_demotion_for(state, event, *it));
            *conduct = AgentConduct {
                due: conduct.due,
                demoted_for: settled.or(conduct.demoted_for),
                ..AgentConduct::default()
            };
        } else if let Event::GrantGiven { grant, .. } = event {
            let conduct = self.setbacks.conduct(&grant.subject_id);
            conduct.due = conduct.due.filter(|setback| has_tier(state, &grant.subject_id, setback.tier()));
            conduct.demoted_for = None;
        } else if let Event::Mission { record: mission_event } = event {
            self.setbacks.follow_violation(state, leaf_index, mission_event)?;
        } else if let Event::Authorized { authorization: authorized } = event {
            self.setbacks.follow_votes(state, authorized)?;
        } else if let Event::RollbackOrdered { order } = event {
            self.follow_rollback(state, rule, order)?;
        } else {
            // Continue only if persons reject an action with this event, and that is the action's first error.
            let action =
                self.wrong_action(&refused_by_persons(event)?).filter(|it| it.error_leaf == Some(leaf_index))?;
            self.follow_error(state, rule, &action);
        }
        Some(())
    }

    /// The action of an intent, if it is an error, and later than its agent's last demotion.
    fn wrong_action(&self, intent: &IntentDigest) -> Option<DecidedAction> {
        let action = self.actions.get(*self.by_intent.get(intent)?)?;
        let is_current = self.demoted.get(&action.agent).is_none_or(|at| *at <= action.leaf_index);
        (is_current && action.error_leaf.is_some()).then(|| action.clone())
    }

    /// Records the rollback of an agent's action, and a setback if another stop has recently ordered one too. Only a
    /// stop that names this agent counts, because a stop with a wider scope may have another agent as its cause.
    fn follow_rollback(&mut self, state: &Authority, rule: &EvidenceRequirements, order: &RollbackOrder) -> Option<()> {
        let scopes = &state.latches.get(&order.latch_epoch)?.receipt.mandate.scopes;
        let action = self.wrong_action(&order.intent_digest);
        let action = action.filter(|action| scopes.contains(&RedScope::Subject(action.agent.clone())))?;
        let now = state.clock.state_time;
        let earlier = self.setbacks.conduct(&action.agent).rollback.replace((order.latch_epoch, now));
        if earlier.is_some_and(|(stop, at)| stop != order.latch_epoch && now.saturating_sub(at) < ROLLBACKS_WINDOW_MS) {
            self.setbacks.record(state, &action.agent, Setback::Rollbacks);
        }
        self.follow_error(state, rule, &action);
        Some(())
    }

    /// Records the setbacks that a new error can cause. `Incident`: the action needs tier A4 or above, and has taken
    /// effect. `Drift`: a grant at A5 has too many recent errors for half of the rule's error bound.
    fn follow_error(&mut self, state: &Authority, rule: &EvidenceRequirements, action: &DecidedAction) {
        let agent = &action.agent;
        let needs_high_tier =
            autonomy_threshold(action.class).is_some_and(|threshold| threshold.tier >= Setback::Incident.tier());
        if needs_high_tier && action.done_at.is_some() {
            self.setbacks.record(state, agent, Setback::Incident);
        }
        let spec = RequiredMetrics { error_ppm_max: rule.agent_spec.error_ppm_max / 2, ..rule.agent_spec.clone() };
        let has_drifted = valid_grants(state, agent)
            .filter(|grant| highest_tier(grant) >= Setback::Drift.tier())
            .flat_map(|grant| self.counts(&Cohort::of_grant(grant), &spec, state.clock.state_time))
            .any(|it| has_too_many_errors(&spec, &it));
        if has_drifted {
            self.setbacks.record(state, agent, Setback::Drift);
        }
    }

    /// The agents that must fall by a tier because of a setback.
    pub fn due_setbacks(&self, state: &Authority) -> BTreeMap<SubjectId, Setback> {
        let due = self.setbacks.agents.iter().filter_map(|(agent, it)| Some((agent.clone(), it.due?)));
        due.filter(|(agent, setback)| valid_grants(state, agent).any(|it| highest_tier(it) >= setback.tier())).collect()
    }

    /// The agents that a setback has demoted, and that have got no new grant since.
    pub fn past_setbacks(&self) -> BTreeMap<SubjectId, Setback> {
        self.setbacks.agents.iter().filter_map(|(agent, conduct)| Some((agent.clone(), conduct.demoted_for?))).collect()
    }

    /// Returns the next higher tier for a grant. `None` at the highest tier, and without an evidence rule.
    pub fn next_tier(&self, state: &Authority, grant: &AutonomyGrant) -> Option<NextTier> {
        let rule = state.evidence_rule()?;
        let tier = Tier::ALL.iter().copied().find(|it| *it > grant.max_tier)?;
        let counts = |cohort: &Cohort| self.counts(cohort, rule.spec(cohort.role), state.clock.state_time);
        Some(NextTier { tier, missing: state.missing_for_tier(grant, tier, counts) })
    }
}

/// The intent that a person declines, sends back or marks as wrong with this event.
fn refused_by_persons(event: &Event) -> Option<IntentDigest> {
    if let Event::DeclineRecorded { intent_digest: intent, .. } = event {
        Some(*intent)
    } else if let Event::Queue { record: queue_event, .. } = event {
        queue_event.sent_back().map(|it| it.intent)
    } else if let Event::Evidence { act, .. } = event
        && let EvidenceAct::MarkWrong { intent, .. } = &**act
    {
        Some(*intent)
    } else {
        None
    }
}
