//! Warns a proposer of definitions that are valid, but probably do less than was meant.
//!
//! `Client::propose` calls this before it submits a proposal. A *definition* consists of the path patterns and ref
//! prefixes that the user has typed for one rule, such as a check or a block.

use redlatch_types::records::{ActionPayload, ConstitutionV1, GitRef, Text};

use super::change::Change;
use super::check::Check;
use crate::client::Client;
use crate::client::unmatched::Definition;
use crate::in_force::InForce;

/// Warns of default defining paths that a check leaves out, of refs that lose their protection, and of patterns and
/// prefixes that match nothing in the repository today. `payload` is the action that was built from `change`.
pub(super) fn report(client: &Client, change: &Change, payload: &ActionPayload, in_force: &InForce) {
    let warn_and_define = |check: &Check| {
        if let Some(text) = check.dropped_defaults() {
            client.reporter().notice(format!("warning: {text}"));
        }
        check.definition()
    };
    if let ActionPayload::ConstitutionAmend(it) = payload {
        for warning in freed(&in_force.constitution, &it.constitution) {
            client.reporter().notice(warning);
        }
    }
    let definitions = match (change, payload) {
        (Change::Check(check), _) if !check.command.is_empty() => vec![warn_and_define(check)],
        (Change::RatifyBlock(block), _) => {
            let of_block = Definition {
                repository: block.repository.as_ref().map(ToString::to_string).unwrap_or_default(),
                name: format!("block {}", block.name),
                prefixes: vec![block.branch.clone()],
                patterns: block.paths.clone(),
                ignores_case: true,
            };
            let checks = block
                .checks
                .iter()
                .map(|it| Definition { repository: of_block.repository.clone(), ..warn_and_define(it) });
            checks.chain([of_block.clone()]).collect()
        }
        (Change::PromoteGrant(it), _) if it.replaces.is_none() => {
            let scopes = it.resources.iter();
            scopes.filter_map(|it| Definition::of_scope("--resource", it)).collect()
        }
        (_, ActionPayload::ConstitutionAmend(it)) => added(&in_force.constitution, &it.constitution),
        _ => Vec::new(),
    };
    client.warn_of_unmatched(in_force, definitions);
}

/// Returns a warning for each prefix that `current` lists as protected, and that `next` does not protect.
fn freed(current: &ConstitutionV1, next: &ConstitutionV1) -> Vec<String> {
    let listed = current.protections.iter().flat_map(|protection| {
        protection
            .ref_prefixes
            .iter()
            .map(|it| GitRef { repository: protection.repository.clone(), reference: it.clone() })
    });
    let warning = |GitRef { repository, reference }| {
        format!(
            "warning: {reference} of {repository} will NOT be protected any more: the new list replaces the old one"
        )
    };
    listed.filter(|it| !next.protects(it)).map(warning).collect()
}

/// The patterns and prefixes that `next` adds.
fn added(current: &ConstitutionV1, next: &ConstitutionV1) -> Vec<Definition> {
    let current_definitions = definitions(current);
    let mut all = definitions(next);
    all.retain(|it| !current_definitions.contains(it));
    for new in &mut all {
        for old in current_definitions.iter().filter(|it| (&it.repository, &it.name) == (&new.repository, &new.name)) {
            new.prefixes.retain(|it| !old.prefixes.contains(it));
            new.patterns.retain(|it| !old.patterns.contains(it));
        }
    }
    all
}

/// The definitions of a constitution's checks, protections, served paths, mission refs and policy clauses.
fn definitions(constitution: &ConstitutionV1) -> Vec<Definition> {
    let texts = |list: &[Text]| list.iter().map(Text::to_string).collect();
    let checks = constitution.checks.iter().map(|it| Check::of(it).definition());
    let protections = constitution.protections.iter().map(|it| Definition {
        repository: it.repository.to_string(),
        name: "protection".to_owned(),
        prefixes: texts(&it.ref_prefixes),
        ..Definition::default()
    });
    let served = constitution.served_paths.iter().map(|it| Definition {
        repository: it.repository.to_string(),
        name: "served paths".to_owned(),
        patterns: texts(&it.paths),
        ..Definition::default()
    });
    let missions = constitution.mission_refs.iter().map(|it| ("mission_refs".to_owned(), it));
    let clauses = constitution.policy_clauses().flat_map(|clause| {
        let scopes = clause.resource_environment_scope.iter();
        scopes.map(|it| (format!("clause {}", clause.clause_id), it))
    });
    let scopes = missions.chain(clauses).filter_map(|(name, it)| Definition::of_scope(&name, it));
    checks.chain(protections).chain(served).chain(scopes).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{Protection, ServedPaths};
    use super::*;

    #[test]
    fn warns_of_a_prefix_that_loses_its_protection() {
        let protecting = |refs: &str| {
            let refs = refs.split(' ').map(str::to_owned).collect();
            let protection = Protection { repository: "demo".to_owned(), refs, submodules: false };
            let protections = vec![protection.record().expect("valid")];
            ConstitutionV1 { protections, ..redlatch_kit::genesis_of_init().constitution }
        };
        let counts = ["refs/tags/v", "main refs/tags/v"].map(|it| freed(&protecting("main"), &protecting(it)).len());
        assert_eq!(counts, [1, 0]);
    }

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
