//! Finds the rules of a proposal that are valid, but match nothing, so that a typing error guards nothing.
//!
//! `Client::propose` calls this before it submits a proposal.

use redlatch_types::Name;
use redlatch_types::records::{ActionPayload, Constitution, Text};

use super::change::ProposedChange;
use super::check::Check;
use crate::client::Client;
use crate::in_force::InForce;
use crate::unmatched::RulePatterns;

/// Returns a sentence for each new guard that matches nothing today. A permission that matches nothing does no harm, so
/// the user is only told of it. `payload` is the action that was built from `change`.
pub(super) fn guards(
    client: &Client,
    change: &ProposedChange,
    payload: &ActionPayload,
    in_force: &InForce,
) -> Vec<String> {
    let definitions = match (change, payload) {
        (ProposedChange::Owners(owners), _) => return owners.unmatched(in_force),
        (ProposedChange::RatifyBlock(block), _) => {
            let of_block = RulePatterns {
                repository: block.repository.as_ref().map(ToString::to_string).unwrap_or_default(),
                name: format!("block {}", block.name),
                prefixes: vec![block.branch.clone()],
                patterns: block.paths.clone(),
                ignores_case: true,
                is_guard: true,
                old_prefixes: Vec::new(),
            };
            let checks = block
                .checks
                .iter()
                .map(|check| RulePatterns { repository: of_block.repository.clone(), ..check.definition() });
            checks.chain([of_block.clone()]).collect()
        }
        (ProposedChange::PromoteGrant(promotion), _) if promotion.replaces.is_none() => {
            let scopes = promotion.resources.iter();
            scopes.filter_map(|scope| RulePatterns::of_scope("--resource", scope)).collect()
        }
        (_, ActionPayload::ConstitutionAmend(it)) => added(&in_force.constitution, &it.constitution),
        _ => Vec::new(),
    };
    let mut unmatched = client.unmatched_guards(in_force, definitions);
    if let ActionPayload::ConstitutionAmend(amendment) = payload {
        let reserved = amendment.constitution.reserved_resources.iter();
        let new = reserved.filter(|scope| !in_force.constitution.reserved_resources.contains(scope));
        let is_known = |realm: &Name| in_force.subjects.iter().any(|it| it.scopes.contains(realm));
        let unknown = new.map(|it| &it.repository).filter(|it| !is_known(it));
        unmatched.extend(unknown.map(|realm| format!("reserved_resources: no subject has the realm {realm}")));
    }
    unmatched
}

/// The patterns and prefixes that `next` adds.
fn added(current: &Constitution, next: &Constitution) -> Vec<RulePatterns> {
    let current_definitions = definitions(current);
    let mut all = definitions(next);
    all.retain(|it| !current_definitions.contains(it));
    // A check's definition lacks its default paths, and those of an earlier command may still be listed.
    let of_checks =
        current.checks.iter().flat_map(|check| check.defining_paths.iter().chain(&check.terms.dependency_paths));
    let of_checks = Vec::from_iter(of_checks.map(Text::to_string));
    for new in &mut all {
        new.patterns.retain(|it| !of_checks.contains(it));
        for old in current_definitions.iter().filter(|old| (&old.repository, &old.name) == (&new.repository, &new.name))
        {
            new.old_prefixes.extend(old.prefixes.iter().cloned());
            new.patterns.retain(|it| !old.patterns.contains(it));
        }
    }
    all
}

/// The definitions of a constitution's checks, protections, served paths, mission refs and policy clauses.
fn definitions(constitution: &Constitution) -> Vec<RulePatterns> {
    let texts = |list: &[Text]| list.iter().map(Text::to_string).collect();
    let checks = constitution.checks.iter().map(|it| Check::of(it).definition());
    let protections = constitution.protections.iter().map(|protection| RulePatterns {
        repository: protection.repository.to_string(),
        name: "protection".to_owned(),
        prefixes: texts(&protection.ref_prefixes),
        is_guard: true,
        ..RulePatterns::default()
    });
    let served = constitution.served_paths.iter().map(|served| RulePatterns {
        repository: served.repository.to_string(),
        name: "served paths".to_owned(),
        patterns: texts(&served.paths),
        ..RulePatterns::default()
    });
    let missions = constitution.mission_refs.iter().filter_map(|scope| RulePatterns::of_scope("mission_refs", scope));
    let missions = missions.map(|definition| RulePatterns { is_guard: true, ..definition });
    let clauses = constitution.policy_clauses().flat_map(|clause| {
        let scopes = clause.resource_environment_scope.iter();
        scopes.filter_map(|scope| RulePatterns::of_scope(&format!("clause {}", clause.clause_id), scope))
    });
    checks.chain(protections).chain(served).chain(missions).chain(clauses).collect()
}

#[cfg(test)]
mod tests {
    use super::super::ServedPaths;
    use super::*;

    #[test]
    fn compares_only_what_an_amendment_adds() {
        let serving = |paths: &[&str]| {
            let mut constitution = redlatch_kit::genesis_of_init().constitution;
            let served =
                ServedPaths { repository: "demo".to_owned(), paths: paths.iter().map(ToString::to_string).collect() };
            ServedPaths::replace(&[served], &mut constitution).expect("valid");
            constitution
        };
        let (current, next) = (serving(&["a"]), serving(&["a", "b"]));
        assert_eq!(added(&current, &current), []);
        assert_eq!(added(&current, &next)[0].patterns, ["b"]);
    }
}
