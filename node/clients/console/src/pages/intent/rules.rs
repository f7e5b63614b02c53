//! The content of an intent's page for a change of the rules, such as an amendment, a grant, a new subject or a reset.
//!
//! The page shows a table of the signed terms that change, with their values before and after. The values before come
//! from a node's report of the rules in force.

use maud::{Html, html};
use redlatch_client::in_force::InForce;
use redlatch_journal::summary::{action_lines, head_text};
use redlatch_types::records::{
    ActionPayload, AmendPayload, AutonomyGrant, BlockPayload, ClientIdentity, GrantPayload, Intent, KeyPayload,
    ResetPayload, RosterPayload, SubjectPayload,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Digest, GrantId, IntentDigest, SubjectId};
use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::IntentContent;
use crate::change::lines::before_and_after;
use crate::html::{free_text, is_time, list, plain, quoted, sentence, table};
use crate::pages::{actions, stops};
use crate::{ConsoleContext, reopen};

/// Terms that link an amendment to the previous constitution. They differ in every amendment and say nothing about its
/// content, so the table leaves them out. The signed text below the table still has them.
const LINKING_TERMS: [&str; 2] = ["follows", "approved before"];

/// The name and the value of each term.
type SignedTerms = Vec<(String, String)>;

/// The terms in force that a payload concerns, and the terms that replace them.
#[derive(Default)]
struct TermsChange {
    before: SignedTerms,
    after: SignedTerms,
}

/// A term that differs. A value is `None` if the term is absent on that side.
struct ChangedTerm<'a> {
    name: &'a str,
    before: Option<&'a str>,
    after: Option<&'a str>,
}

pub(super) fn content(context: &ConsoleContext, intent: &Intent, rules: &InForce) -> IntentContent {
    // Each change to the organism begins a new epoch. So the rules in force are the "before" of such a change only
    // while the intent's epoch lasts.
    let knows_before = intent.action.is_external() || intent.autonomy_epoch == rules.epoch.autonomy_epoch;
    let TermsChange { before, after } = terms_change(&intent.payload, rules, intent.feature_level);
    let rows = changed_terms(&before, &after);
    let body = html! {
        @for code in codes(&intent.payload) {
            p.warning.compare { "The newcomer reads their code aloud, on a call or in person. It must be " code { (code) } }
        }
        @if let ActionPayload::ResetFrozen(it) = &intent.payload { (reset(context, intent, it, rules)) }
        @else if !knows_before { p.quiet { "The rules have changed since this was proposed, so the page shows only its own terms." } }
        @else if !rows.is_empty() { div #rules { (table(["Term", "Before", "After"], rows.into_iter().map(cells))) } }
        (restoration_evidence(context, &intent.payload))
    };
    let concerns = match &intent.payload {
        ActionPayload::EvidenceChange(new) if knows_before => {
            super::evidence::concerns(rules.constitution.evidence.as_deref(), new.as_deref())
        }
        ActionPayload::ResetFrozen(_) if knows_before => stops::open_rollbacks(&context.live()).collect(),
        payload if knows_before => Vec::from_iter(rules.last_owner_key_warning(payload).map(|it| sentence(&it))),
        _ => Vec::new(),
    };
    IntentContent {
        about: html! { "a change of " code { (plain(intent.payload.resource())) } },
        concerns,
        body,
        ..IntentContent::default()
    }
}

/// The codes that the approver must compare with the newcomer: the fingerprint of each passkey that the action enrols,
/// and that of a new subject's admission.
pub(super) fn codes(payload: &ActionPayload) -> Vec<String> {
    match payload {
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(key) | KeyPayload::Rotate { key, .. } => vec![key.fingerprint()],
            KeyPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::SubjectChange(change) => match &**change {
            SubjectPayload::Admit(admit) => {
                let of_host = admit.subject.admission.iter().map(|it| it.fingerprint());
                of_host.chain(admit.human_keys.iter().map(|it| it.fingerprint())).collect()
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// The body for a reset: its cause, the agents whose grants will be at tier A0, and a card for each stop that it ends.
fn reset(context: &ConsoleContext, intent: &Intent, reset: &ResetPayload, rules: &InForce) -> Html {
    let lowered = rules.subjects_to_restore(reset);
    let view = context.live();
    let history = context.history.read();
    html! {
        (free_text(intent.proposer_subject_id.as_str(), &[("cause", reset.cause.as_str())]))
        @if !lowered.is_empty() {
            p #next-step { "After the reset, the grants of " (list(lowered)) " are at tier A0. Propose their return under " a href="/stops" { "Stops" } "." }
        }
        (actions::gap_warnings(context, &history))
        @for number in &reset.grounds {
            @match history.index.stops.iter().chain(&view.stops).find(|it| it.record.number == *number) {
                Some(stop) => (stops::card(context, &view, &history.index, stop)),
                None => p.warning data-unread { "The console has not read stop " (number) " yet. Load the page again." },
            }
        }
    }
}

/// Explains the two digests in a restoration of grants. If a console has proposed the restoration (see `reopen.rs`),
/// they are the digests of the reset's intent and of a fixed rollback plan. Empty for any other intent.
fn restoration_evidence(context: &ConsoleContext, payload: &ActionPayload) -> Html {
    let history = context.history.read();
    if let ActionPayload::GrantChange(change) = payload
        && let GrantPayload::Restore(restoration) = &**change
        && restoration.rollback_digest == Digest::of(reopen::ROLLBACK_PLAN.as_bytes())
        && let Some(reset_action) = history.index.action(&IntentDigest(restoration.dataset_digest))
    {
        return html! {
            p { "Its evidence is " a href={ "/intents/" (reset_action.intent) } { (sentence(&reset_action.what)) } " (" (reset_action.outcome.word()) "): " (quoted(&reset_action.reason)) }
            p { "Its plan for a relapse: " (reopen::ROLLBACK_PLAN) }
        };
    }
    html! {}
}

/// One row of the table: a term's name, and its values before and after with the changed words marked.
fn cells(term: ChangedTerm<'_>) -> [Html; 3] {
    let ChangedTerm { name, before, after } = term;
    let [old, new] = before_and_after(before.unwrap_or_default(), after.unwrap_or_default());
    let cell = |value: Option<&str>, class, text| match value {
        Some(value) if is_time(value) => html! { span.(class) { (sentence(value)) } },
        Some(_) => html! { code.(class) { (text) } },
        None => html! { span.quiet { "none" } },
    };
    [html! { (plain(name)) }, cell(before, "removed", old), cell(after, "added", new)]
}

fn changed_terms<'a>(before: &'a SignedTerms, after: &'a SignedTerms) -> Vec<ChangedTerm<'a>> {
    let mut rows = Vec::new();
    for step in capture_diff_slices(Algorithm::Myers, before, after).iter().filter(|it| it.tag() != DiffTag::Equal) {
        let mut added = Vec::from_iter(&after[step.new_range()]);
        for (name, old) in &before[step.old_range()] {
            let namesake = added.iter().position(|(added_name, _)| added_name == name);
            let new = namesake.map(|at| added.remove(at)).map(|(_, value)| value.as_str());
            rows.push(ChangedTerm { name, before: Some(old.as_str()), after: new });
        }
        rows.extend(added.into_iter().map(|(name, new)| ChangedTerm { name, before: None, after: Some(new.as_str()) }));
    }
    rows
}

/// The terms of a payload, without those in `LINKING_TERMS`. An indented term belongs to the term above it, and gets
/// that parent as a prefix of its name. All terms that follow a verifier belong to that verifier, even without
/// indentation.
fn terms_at(payload: &ActionPayload, level: Option<u64>) -> SignedTerms {
    let mut parent = String::new();
    let named = action_lines(payload, level).into_iter().filter(|(name, _)| !LINKING_TERMS.contains(name)).map(
        |(name, value)| match name.strip_prefix("  ") {
            Some(name) => (format!("{parent}: {name}"), value),
            None if parent.starts_with("verifier ") && name != "verifier" => (format!("{parent}: {name}"), value),
            None => {
                parent = format!("{name} {value}");
                (name.to_owned(), value)
            }
        },
    );
    named.collect()
}

/// The current terms of the block that the change concerns. Empty if the block is new.
fn block_in_force(change: &BlockPayload, rules: &InForce, level: Option<u64>) -> SignedTerms {
    let block = match change {
        BlockPayload::Ratify(it) => rules.constitution.block(&it.branch.repository, &it.name),
        BlockPayload::Archive { repository, name } => rules.constitution.block(repository, name),
    };
    let ratified = block.cloned().map(BlockPayload::Ratify);
    ratified.map_or_else(Vec::new, |ratification| terms_at(&ActionPayload::BlockChange(Box::new(ratification)), level))
}

fn terms_change(payload: &ActionPayload, rules: &InForce, level: Option<u64>) -> TermsChange {
    let terms = |it: &ActionPayload| terms_at(it, level);
    let single_term = |name: &str, value: &dyn ToString| vec![(name.to_owned(), value.to_string())];
    // Most arms describe the current state as a payload of the same kind, so that both sides have the same terms. An
    // arm that builds both sides itself returns early.
    let before = match payload {
        ActionPayload::ConstitutionAmend(_) => terms(&ActionPayload::ConstitutionAmend(Box::new(AmendPayload {
            constitution: rules.constitution.clone(),
        }))),
        ActionPayload::BlockChange(change) => block_in_force(change, rules, level),
        ActionPayload::EvidenceChange(_) => terms(&ActionPayload::EvidenceChange(rules.constitution.evidence.clone())),
        ActionPayload::VerifierSetChange(_) => terms(&ActionPayload::VerifierSetChange(rules.roster.verifiers.clone())),
        ActionPayload::ModeActivate(activation) => {
            return TermsChange {
                before: single_term("mode", &rules.epoch.active_mode),
                after: single_term("mode", &activation.mode),
            };
        }
        ActionPayload::GrantChange(it) => return grant_terms_change(it, rules),
        ActionPayload::SubjectChange(change) => {
            return subject_terms_change(change, rules)
                .unwrap_or_else(|| TermsChange { before: Vec::new(), after: terms(payload) });
        }
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(_) => Vec::new(),
            KeyPayload::Rotate { old_id: id, .. } | KeyPayload::Revoke(id) => {
                let keys = rules.human_keys.iter().filter(|it| it.id() == *id);
                keys.flat_map(|key| terms(&ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(key.clone())))))
                    .collect()
            }
        },
        ActionPayload::RosterChange(change) if matches!(**change, RosterPayload::Builds(_)) => {
            let listed = RosterPayload::Builds(rules.roster.builds.clone());
            terms(&ActionPayload::RosterChange(Box::new(listed)))
        }
        ActionPayload::RosterChange(change) => {
            if let RosterPayload::Promote(id) | RosterPayload::Remove(id) = &**change
                && let Some(node) = rules.roster.nodes.iter().find(|it| it.node_id == *id)
            {
                let name = format!("node {}", node.name);
                let after = matches!(**change, RosterPayload::Promote(_)).then(|| single_term(&name, &"voter"));
                return TermsChange { before: single_term(&name, &node.seat), after: after.unwrap_or_default() };
            }
            Vec::new()
        }
        _ => {
            return payload
                .old_and_new_head()
                .map(|(old, new)| TermsChange {
                    before: single_term("head", &head_text(old)),
                    after: single_term("head", &head_text(new)),
                })
                .unwrap_or_default();
        }
    };
    TermsChange { before, after: terms(payload) }
}

/// The terms of a subject before and after the change. `None` if the change concerns no existing subject.
fn subject_terms_change(change: &SubjectPayload, rules: &InForce) -> Option<TermsChange> {
    let find = |name: &SubjectId| rules.subjects.iter().find(|it| it.subject_id == *name).cloned();
    let (name, after) = match change {
        SubjectPayload::Rotate(rotated) => {
            let admission = rotated.admission.clone().or(find(&rotated.subject_id)?.admission);
            (&rotated.subject_id, Some(ClientIdentity { admission, ..rotated.clone() }))
        }
        SubjectPayload::Revoke(name) => (name, None),
        SubjectPayload::Rescope { subject_id: name, scopes } => {
            (name, Some(ClientIdentity { scopes: scopes.clone(), ..find(name)? }))
        }
        SubjectPayload::Readmit { subject_id: name, admission } => {
            (name, Some(ClientIdentity { admission: Some(admission.clone()), ..find(name)? }))
        }
        SubjectPayload::Enrol(_) | SubjectPayload::Admit(_) | SubjectPayload::AddRepository(_) => {
            return None;
        }
    };
    let subject_terms =
        |identity| terms_at(&ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(identity))), None);
    Some(TermsChange { before: subject_terms(find(name)?), after: after.map(subject_terms).unwrap_or_default() })
}

/// The terms of the affected grants before and after the change. Each budget is the number of actions that are left.
fn grant_terms_change(change: &GrantPayload, rules: &InForce) -> TermsChange {
    let find = |id: &GrantId| {
        let (grant, used) = rules.grants.iter().find(|(it, _)| it.id() == *id)?;
        Some(AutonomyGrant { budget: grant.budget.saturating_sub(*used), ..grant.clone() })
    };
    let with_tier = |id, max_tier| (find(id), find(id).map(|it| AutonomyGrant { max_tier, ..it }));
    // Each affected grant before and after. `None` means that the grant does not exist on that side.
    let pairs = match change {
        GrantPayload::Promote(promotion) => {
            // The new grant inherits what the old one has used.
            let replaced = rules.grants.iter().find(|(old, _)| Some(old.id()) == promotion.replaces);
            let budget = promotion.grant.budget.saturating_sub(replaced.map_or(0, |(_, used)| *used));
            vec![(
                promotion.replaces.as_ref().and_then(find),
                Some(AutonomyGrant { budget, ..promotion.grant.clone() }),
            )]
        }
        GrantPayload::Demote { grant_id: id, tier } => vec![with_tier(id, *tier)],
        GrantPayload::Restore(restoration) => {
            restoration.grants.iter().map(|restored| with_tier(&restored.grant_id, restored.tier)).collect()
        }
        GrantPayload::Revoke(id) => vec![(find(id), None)],
        GrantPayload::Renew(renewal) => {
            let renewed = |old| AutonomyGrant {
                budget: renewal.budget,
                daily_budget: renewal.daily_budget,
                expires_at: renewal.expires_at,
                ..old
            };
            vec![(find(&renewal.grant_id), find(&renewal.grant_id).map(renewed))]
        }
    };
    let (before, after): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let terms_of_all =
        |grants: &[Option<AutonomyGrant>]| -> SignedTerms { grants.iter().flatten().flat_map(grant_terms).collect() };
    TermsChange { before: terms_of_all(&before), after: terms_of_all(&after) }
}

fn grant_terms(grant: &AutonomyGrant) -> SignedTerms {
    let terms = [
        ("tier", grant.max_tier.to_string()),
        ("mode", grant.mode.to_string()),
        ("actions", list(&grant.action_classes)),
        ("risks", list(&grant.risk_domains)),
        (
            "resources",
            list(
                grant
                    .resource_environment_scope
                    .iter()
                    .map(|scope| format!("{}:{}", scope.repository, scope.ref_prefix)),
            ),
        ),
        ("actions left", grant.budget.to_string()),
        ("actions a day", list(grant.daily_budget)),
        ("until", rfc3339(grant.expires_at)),
        ("delegates", list(&grant.delegate_subject_ids)),
    ];
    let terms = terms.into_iter().filter(|(_, value)| !value.is_empty());
    terms.map(|(name, value)| (format!("grant of {}: {name}", grant.subject_id), value)).collect()
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{development_genesis, id, unit_check};
    use redlatch_types::records::{Text, Tier};

    use super::*;

    fn rows(payload: ActionPayload, rules: &InForce) -> Vec<String> {
        let TermsChange { before, after } = terms_change(&payload, rules, None);
        let rows = changed_terms(&before, &after).into_iter();
        rows.map(|ChangedTerm { name, before: old, after: new }| {
            format!("{name}: {} > {}", old.unwrap_or("-"), new.unwrap_or("-"))
        })
        .collect()
    }

    #[test]
    fn shows_only_the_changed_terms_each_with_its_owner() {
        let mut rules = InForce::of_genesis(development_genesis()).unwrap();
        rules.constitution.checks = vec![unit_check()];
        let mut constitution = rules.constitution.clone();
        constitution.checks[0].command = Text::lossy("true");
        let amendment = ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }));
        assert_eq!(rows(amendment, &rules), [format!("check unit in repo: command: {} > true", unit_check().command)]);
        rules.roster.builds.nodes = vec![Digest::ZERO];
        let no_lists = Box::new(RosterPayload::Builds(Default::default()));
        assert_eq!(
            rows(ActionPayload::RosterChange(no_lists), &rules),
            [format!("build of a node: {} > -", Digest::ZERO)]
        );
        let demotion = GrantPayload::Demote { grant_id: rules.grants[0].0.id(), tier: Tier::A1 };
        assert_eq!(rows(ActionPayload::GrantChange(Box::new(demotion)), &rules), ["grant of agent: tier: A3 > A1"]);
        let subject = |it| rows(ActionPayload::SubjectChange(Box::new(it)), &rules);
        assert_eq!(
            subject(SubjectPayload::Rescope { subject_id: id("agent"), scopes: vec![id("web")] }),
            ["acts in: repo > web"]
        );
        assert_eq!(subject(SubjectPayload::Revoke(id("agent")))[0], "subject: agent > -");
    }
}
