//! Shows a person only what an amendment changes in the constitution, instead of the whole new constitution.
//!
//! The summary that a person signs ends with `name: value` lines. Each rule has one such line, followed by indented
//! lines with its details.
//!
//! A person signs the whole new constitution, which names the digest of its predecessor. So the predecessor and the
//! differences determine the signed text, and a node cannot hide a difference by reporting other rules.

use std::collections::BTreeSet;

use redlatch_journal::summary::{action_lines, summary};
use redlatch_types::Digest;
use redlatch_types::records::{ActionPayload, AmendPayload, Constitution, Intent, Text};

/// Says how to read the differences.
const LEGEND: &str = "changes: + is added, - is removed, all other rules stay\n";
/// The name of a rule about owners. The order of these rules matters, so if one rule changes, all are shown.
const OWNERS: &str = "owners of";
/// The label of the warning about a list entry that contains a comma, and so reads like several entries.
const AMBIGUOUS: &str = "WARNING, one entry looks like a list";

/// The name and the value in one line of a summary.
type SummaryLine = (&'static str, String);

/// The summary of an amendment, with its differences from `in_force` in place of the whole constitution.
///
/// Returns `None` if the person must read the whole summary. That is the case if the intent does not amend exactly
/// `in_force`, if it changes the order of rules, or if no line differs.
pub fn short_summary(intent: &Intent, in_force: &Constitution) -> Option<String> {
    let ActionPayload::ConstitutionAmend(amendment) = &intent.payload else {
        return None;
    };
    let changes = changes(in_force, &amendment.constitution, intent.feature_level)?;
    let whole = summary(intent, &intent.digest());
    let start = whole.strip_suffix(lines("", &action_lines(&intent.payload, intent.feature_level)).as_str())?;
    Some(format!("{start}{LEGEND}{changes}"))
}

/// The lines that show how `next` differs from `in_force`. `None` in the same cases as for `short_summary`.
fn changes(in_force: &Constitution, next: &Constitution, level: Option<u64>) -> Option<String> {
    if in_force.digest() != next.previous_constitution_digest {
        return None;
    }
    let terms =
        |constitution| action_lines(&ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution })), level);
    // These fields differ in every amendment, so keep them out of the comparison. The summary's line `what` already
    // shows the new version, and when it takes effect.
    let old = terms(Constitution {
        constitution_epoch: next.constitution_epoch,
        effective_at: next.effective_at,
        previous_constitution_digest: next.previous_constitution_digest,
        old_runtime_approval_digest: Digest::ZERO,
        ..in_force.clone()
    });
    let always_shown = (in_force.owner_rules() != next.owner_rules()).then_some(OWNERS);
    let is_detail: fn(&str) -> bool = |name| name.starts_with(' ');
    let mut text = difference(&old, &terms(next.clone()), is_detail, always_shown)?;
    for entry in ambiguous_entries(in_force).union(&ambiguous_entries(next)) {
        text += &format!("{AMBIGUOUS}: {entry}\n");
    }
    (!text.is_empty()).then_some(text)
}

/// The list entries that contain ", ", with which the summary separates entries. One entry "a, b" prints like the two
/// entries "a" and "b", so a change of such an entry may not show in the summary.
fn ambiguous_entries(rules: &Constitution) -> BTreeSet<&Text> {
    let mut lists = vec![&rules.webauthn_origins];
    lists.extend(rules.relying_parties.iter().map(|it| &it.origins));
    lists.extend(rules.protections.iter().map(|it| &it.ref_prefixes));
    for check in &rules.checks {
        lists.extend([
            &check.ref_prefixes,
            &check.defining_paths,
            &check.terms.dependency_paths,
            &check.terms.test_paths,
        ]);
    }
    let scopes = rules.policy_clauses().flat_map(|it| &it.resource_environment_scope);
    let prefixes = scopes.chain(&rules.mission_refs).chain(&rules.reserved_resources).map(|it| &it.ref_prefix);
    lists.into_iter().flatten().chain(prefixes).filter(|it| it.as_str().contains(", ")).collect()
}

/// Compares two summaries rule by rule, and returns the lines that differ. Returns `None` if the rules that both have
/// are in a different order.
///
/// `is_detail` tells from its name whether a line belongs to the preceding rule. A rule with the name `always_shown` is
/// listed even if it is unchanged.
fn difference(
    old: &[SummaryLine],
    new: &[SummaryLine],
    is_detail: fn(&str) -> bool,
    always_shown: Option<&str>,
) -> Option<String> {
    let mut old_rules = old.chunk_by(|_, next| is_detail(next.0)).peekable();
    let mut new_rules = new.chunk_by(|_, next| is_detail(next.0)).peekable();
    let mut text = String::new();
    loop {
        while let Some(removed) = old_rules.next_if(|rule| !new.contains(&rule[0])) {
            text += &lines("- ", removed);
        }
        while let Some(added) = new_rules.next_if(|rule| !old.contains(&rule[0])) {
            text += &lines("+ ", added);
        }
        match (old_rules.next(), new_rules.next()) {
            (None, None) => return Some(text),
            (Some(before), Some(after)) if before[0] == after[0] => {
                if before != after || always_shown == Some(after[0].0) {
                    // Print the rule's first line as a heading. Then compare its details, which are not nested further.
                    text += &lines("", &after[..1]);
                    text += &difference(&before[1..], &after[1..], |_| false, None)?;
                }
            }
            _ => return None,
        }
    }
}

fn lines(sign: &str, terms: &[SummaryLine]) -> String {
    Vec::from_iter(terms.iter().map(|(name, value)| format!("{sign}{name}: {value}\n"))).concat()
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{MAIN, World, development_genesis, id, unit_check};
    use redlatch_types::records::{CheckRule, OwnedTarget, OwnerRule, Owners};

    use super::*;

    fn owner_rule(path: &str) -> OwnerRule {
        let owners = Owners { approvals: 1, persons: vec![id("deputy")] };
        OwnerRule { realm: id("repo"), owned: OwnedTarget::Paths(Text::lossy(path)), owners }
    }

    fn in_force() -> Constitution {
        let mut constitution = development_genesis().constitution;
        constitution.checks = vec![unit_check()];
        constitution.set_owner_rules(&["a", "b"].map(owner_rule));
        constitution
    }

    fn amended(edit: impl FnOnce(&mut Constitution)) -> Constitution {
        let mut next = in_force();
        next.previous_constitution_digest = next.digest();
        next.constitution_epoch = next.constitution_epoch.next();
        edit(&mut next);
        next
    }

    #[test]
    fn shows_only_the_changed_part_of_a_rule() {
        let constitution = amended(|it| it.checks[0].command = Text::lossy("true"));
        let mut world = World::new();
        let landing = world.freeze_landing(MAIN, 0, 1);
        let payload = ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }));
        let intent = Intent { payload, ..world.intent(landing) };
        let text = short_summary(&intent, &in_force()).expect("a difference");
        let changes = "check: unit in repo\n-   command: make test\n+   command: true\n";
        assert!(text.ends_with(&format!("intent: {}\n{LEGEND}{changes}", intent.digest())), "{text}");
    }

    #[test]
    fn shows_a_removed_rule_with_its_parts() {
        let text = changes(&in_force(), &amended(|it| it.checks.clear()), None).expect("a difference");
        assert!(text.starts_with("- check: unit in repo\n") && text.contains("-   command: make test\n"), "{text}");
    }

    #[test]
    fn shows_a_new_rule_about_owners_among_the_others() {
        let rules = ["a", "c", "b"].map(owner_rule);
        let text = changes(&in_force(), &amended(|it| it.set_owner_rules(&rules)), None);
        let [first, added, last] = rules;
        assert_eq!(text, Some(format!("owners of: {first}\n+ owners of: {added}\nowners of: {last}\n")));
    }

    #[test]
    fn shows_a_part_that_moves_to_another_check() {
        let with_seconds = |unit, lint| {
            let check = |name, time_limit_seconds| CheckRule { name: id(name), time_limit_seconds, ..unit_check() };
            amended(|it| it.checks = vec![check("unit", unit), check("lint", lint)])
        };
        let old = with_seconds(1, 2);
        let next = Constitution { previous_constitution_digest: old.digest(), ..with_seconds(2, 1) };
        let expected = "check: unit in repo\n-   seconds: 1\n+   seconds: 2\n\
            check: lint in repo\n-   seconds: 2\n+   seconds: 1\n";
        assert_eq!(changes(&old, &next, None).as_deref(), Some(expected));
    }

    #[test]
    fn warns_if_two_entries_become_one_with_the_same_text() {
        let old = amended(|it| it.checks[0].defining_paths = vec![Text::lossy("a"), Text::lossy("b")]);
        let mut next = Constitution { previous_constitution_digest: old.digest(), ..old.clone() };
        next.checks[0].defining_paths = vec![Text::lossy("a, b")];
        assert_eq!(changes(&old, &next, None), Some(format!("{AMBIGUOUS}: a, b\n")));
    }

    #[test]
    fn gives_no_difference_for_another_predecessor_or_another_order() {
        let next = amended(|it| it.checks.clear());
        let mut forged = in_force();
        forged.checks[0].command = Text::lossy("true");
        assert_eq!(changes(&forged, &next, None), None);
        assert_eq!(changes(&in_force(), &amended(|it| it.set_owner_rules(&["b", "a"].map(owner_rule))), None), None);
    }
}
