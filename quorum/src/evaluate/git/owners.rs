//! Checks that an intent names the owners of every path that its landing changes.

use super::{LandingRefs, ObjectId, Quarantine};
use crate::evaluate::EvaluatorError;
use crate::evaluate::EvaluatorInput;

impl Quarantine {
    /// Returns an objection if the landing changes a path that has owners, and the intent does not name those owners. A
    /// moved file changes both of its paths, and a new ref without a base changes all paths.
    pub(super) async fn missing_owners(&self, input: &EvaluatorInput) -> Result<Option<String>, EvaluatorError> {
        let intent = input.intent();
        let named_owners = intent.needed_owners();
        // If the intent names the owners of every rule, no owner can be missing, and nothing needs to be fetched.
        let Some(unnamed_rule) = input.path_rules.with_owners().find(|it| !named_owners.contains(&it.owners)) else {
            return Ok(None);
        };
        let land = intent.payload.land().ok_or("no landing")?;
        let base = land.base_commit(intent.base.as_ref());
        if base.0.is_empty() {
            return Ok(Some(format!("a new ref without a base also needs the owners of {unnamed_rule}")));
        }
        let candidate = &ObjectId::new(&land.new.0).ok_or("the candidate is not a full object id")?;
        let landing = LandingRefs { candidate, evidence: &intent.evidence };
        let changed = self.paths_against_base(intent, landing, &base.0).await?;
        Ok(changed.iter().find_map(|path| {
            let owners = &input.path_rules.rule_of(path)?.owners;
            let is_missing = !owners.persons.is_empty() && !named_owners.contains(owners);
            is_missing.then(|| format!("path {path} needs its owners ({owners}), but the proposal does not list it"))
        }))
    }
}
