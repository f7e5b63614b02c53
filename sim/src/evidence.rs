//! Collects the journal's events that concern the evidence rule, for the invariants about promotions and releases.
//!
//! The evidence rule says which track record an agent needs for a higher tier, and which tests a release needs. Events
//! from before the rule was set are ignored. A simulated world sets at most one rule.

use std::collections::BTreeMap;

use redlatch_types::event::Event;
use redlatch_types::records::{EvidenceAct, EvidenceRequirements, Intent, OutcomeKind};
use redlatch_types::{IntentDigest, SubjectId};

use crate::journal::Journal;

/// The rule, and what has happened under it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) rule: Option<Box<EvidenceRequirements>>,
    /// By position: each evidence act with its signer.
    pub(crate) acts: BTreeMap<u64, (SubjectId, EvidenceAct)>,
    /// By position: the subject that has lost a tier, other than by a reset.
    pub(crate) demotions: BTreeMap<u64, SubjectId>,
    /// The intents that were frozen under the rule.
    intents: BTreeMap<IntentDigest, Intent>,
}

impl Evidence {
    /// Records the next event of the journal.
    pub(crate) fn take(&mut self, position: u64, event: &Event) {
        match event {
            Event::ConstitutionAmended { constitution } => self.rule.clone_from(&constitution.evidence),
            _ if self.rule.is_none() => {}
            Event::Frozen { digest, intent, .. } => {
                self.intents.insert(*digest, (**intent).clone());
            }
            Event::Evidence { act, origination: by } => {
                self.acts.insert(position, (by.subject_id.clone(), (**act).clone()));
            }
            Event::GrantDemoted { grant, .. } if grant.restorable_tier.is_none() => {
                self.demotions.insert(position, grant.subject_id.clone());
            }
            _ => {}
        }
    }
}

impl Journal {
    /// Calls `check` for the freeze and for each positive step of every intent that was frozen under the rule. `check`
    /// gets the position of the step, and its error says which evidence is missing.
    pub(crate) fn check_steps_under_rule(
        &self,
        check: impl Fn(&Journal, &EvidenceRequirements, u64, &Intent) -> Result<(), String>,
    ) -> Result<(), String> {
        let Some(rule) = &self.evidence.rule else {
            return Ok(());
        };
        for (position, step) in &self.intent_steps {
            if let Some(intent) = step.intent.and_then(|it| self.evidence.intents.get(&it))
                && (step.is_positive() || self.freeze_requests.contains_key(position))
            {
                check(self, rule, *position, intent)
                    .map_err(|missing| format!("a promotion is {} at {position} {missing}", step.step))?;
            }
        }
        Ok(())
    }

    /// The intents under the rule whose effects are reported as done at a position in `first..end`.
    pub(crate) fn done_between(&self, first: u64, end: u64) -> impl Iterator<Item = &Intent> {
        self.reported
            .range(first..end)
            .filter(|(_, report)| report.outcome == OutcomeKind::Done && !report.is_rollback)
            .filter_map(|(_, report)| self.evidence.intents.get(&report.intent))
    }
}
