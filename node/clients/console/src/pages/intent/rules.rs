//! A change of the rules: each term before and after. A node reports what is in force.

use maud::{Markup, html};
use redlatch_client::in_force::InForce;
use redlatch_journal::summary::{head, terms_of};
use redlatch_types::records::{
    ActionPayload, AmendPayload, AutonomyGrantV1, BlockPayload, ClientIdentityV1, GrantPayload, KeyPayload,
    ResetPayload, RosterPayload, SovereignActionIntentV1, SubjectPayload,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Digest, GrantId, IntentDigest, SubjectId};
use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::Content;
use crate::change::lines::before_and_after;
use crate::html::{free_text, is_time, list, plain, quoted, sentence, table};
use crate::pages::{actions, stops};
use crate::{ConsoleContext, reopen};

/// Terms that differ in every amendment, and say nothing about it. The signed text below the table has them.
const CHAINING: [&str; 2] = ["follows", "approved before"];

/// The name and the value of each term.
type Terms = Vec<(String, String)>;

pub(super) fn content(context: &ConsoleContext, intent: &SovereignActionIntentV1, rules: &InForce) -> Content {
    // Each change to the organism begins a new epoch.
    let knows_before = intent.action.is_external() || intent.autonomy_epoch == rules.epoch.autonomy_epoch;
    let (before, after) = sides(&intent.payload, rules);
    let rows = changed(&before, &after);
    let body = html! {
        @for code in codes(&intent.payload) {
            p.warning.compare { "Ask the newcomer for their code, by voice or in person. Approve only if it is " code { (code) } }
        }
        @if let ActionPayload::ResetFrozen(it) = &intent.payload { (reset(context, intent, it, rules)) }
        @else if !knows_before { p.quiet { "The rules have changed since this was proposed, so the page shows only its own terms." } }
        @else if !rows.is_empty() { div #rules { (table(["Term", "Before", "After"], rows.into_iter().map(cells))) } }
        (evidence(context, &intent.payload))
    };
    let concerns = match &intent.payload {
        ActionPayload::EvidenceChange(new) if knows_before => {
            super::evidence::concerns(rules.constitution.evidence_optional.as_deref(), new.as_deref())
        }
        ActionPayload::ResetFrozen(_) if knows_before => stops::open_rollbacks(&context.live()).collect(),
        _ => Vec::new(),
    };
    Content {
        about: html! { "a change of " code { (plain(intent.payload.resource())) } },
        concerns,
        body,
        ..Content::default()
    }
}

/// The fingerprints of the passkeys and the enrolment that the action admits.
fn codes(payload: &ActionPayload) -> Vec<String> {
    match payload {
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(key) | KeyPayload::Rotate(_, key) => vec![key.fingerprint()],
            KeyPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::SubjectChange(change) => match &**change {
            SubjectPayload::Admit(admit) => {
                let of_host = admit.subject.admission_optional.iter().map(|it| it.fingerprint());
                of_host.chain(admit.human_keys.iter().map(|it| it.fingerprint())).collect()
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

fn reset(context: &ConsoleContext, intent: &SovereignActionIntentV1, reset: &ResetPayload, rules: &InForce) -> Markup {
    let lowered = rules.subjects_to_restore(reset);
    let view = context.live();
    let history = context.history.read();
    html! {
        (free_text(intent.proposer_subject_id.as_str(), &[("cause", reset.cause.as_str())]))
        @if !lowered.is_empty() {
            p #next-step { "After the reset, the grants of " (list(lowered)) " are at tier A0. Propose their return under " a href="/stops" { "Stops" } "." }
        }
        (actions::gaps(context, &history))
        @for number in &reset.grounds {
            @match history.index.stops.iter().chain(&view.stops).find(|it| it.ground.number == *number) {
                Some(stop) => (stops::card(context, &view, &history.index, stop)),
                None => p.warning data-unread { "The console has not read stop " (number) " yet. Load the page again." },
            }
        }
    }
}

/// What the two digests of a restoration stand for, if a console has proposed it.
fn evidence(context: &ConsoleContext, payload: &ActionPayload) -> Markup {
    let history = context.history.read();
    if let ActionPayload::GrantChange(change) = payload
        && let GrantPayload::Restore(it) = &**change
        && it.rollback_digest == Digest::of(reopen::ROLLBACK_PLAN.as_bytes())
        && let Some(named) = history.index.action(&IntentDigest(it.dataset_digest))
    {
        return html! {
            p { "Its evidence is " a href={ "/intents/" (named.intent) } { (sentence(&named.what)) } " (" (named.outcome.word()) "): " (quoted(&named.reason)) }
            p { "Its plan for a relapse: " (reopen::ROLLBACK_PLAN) }
        };
    }
    html! {}
}

fn cells((name, before, after): (&str, Option<&str>, Option<&str>)) -> [Markup; 3] {
    let [old, new] = before_and_after(before.unwrap_or_default(), after.unwrap_or_default());
    let cell = |value: Option<&str>, class, text| match value {
        Some(value) if is_time(value) => html! { span.(class) { (sentence(value)) } },
        Some(_) => html! { code.(class) { (text) } },
        None => html! { span.quiet { "none" } },
    };
    [html! { (plain(name)) }, cell(before, "removed", old), cell(after, "added", new)]
}

/// The terms that differ, each with its name and both values.
fn changed<'a>(before: &'a Terms, after: &'a Terms) -> Vec<(&'a str, Option<&'a str>, Option<&'a str>)> {
    let mut rows = Vec::new();
    for step in capture_diff_slices(Algorithm::Myers, before, after).iter().filter(|it| it.tag() != DiffTag::Equal) {
        let mut added = Vec::from_iter(&after[step.new_range()]);
        for (name, old) in &before[step.old_range()] {
            let namesake = added.iter().position(|(added_name, _)| added_name == name);
            let new = namesake.map(|at| added.remove(at)).map(|(_, value)| value.as_str());
            rows.push((&**name, Some(&**old), new));
        }
        rows.extend(added.into_iter().map(|(name, new)| (&**name, None, Some(&**new))));
    }
    rows
}

/// The terms of a payload. An indented term gets the name of the term that it belongs to.
fn terms(payload: &ActionPayload) -> Terms {
    let mut parent = String::new();
    let named = terms_of(payload).into_iter().filter(|(name, _)| !CHAINING.contains(name)).map(|(name, value)| {
        match name.strip_prefix("  ") {
            Some(name) => (format!("{parent}: {name}"), value),
            None if parent.starts_with("verifier ") && name != "verifier" => (format!("{parent}: {name}"), value),
            None => {
                parent = format!("{name} {value}");
                (name.to_owned(), value)
            }
        }
    });
    named.collect()
}

fn block_in_force(change: &BlockPayload, rules: &InForce) -> Terms {
    let block = match change {
        BlockPayload::Ratify(it) => rules.constitution.block(&it.branch.repository, &it.name),
        BlockPayload::Archive(repository, name) => rules.constitution.block(repository, name),
    };
    let ratified = block.cloned().map(BlockPayload::Ratify);
    ratified.map_or_else(Vec::new, |it| terms(&ActionPayload::BlockChange(Box::new(it))))
}

/// The terms in force that the payload concerns, and those that replace them.
fn sides(payload: &ActionPayload, rules: &InForce) -> (Terms, Terms) {
    let one = |name: &str, value: &dyn ToString| vec![(name.to_owned(), value.to_string())];
    let before = match payload {
        ActionPayload::ConstitutionAmend(_) => terms(&ActionPayload::ConstitutionAmend(Box::new(AmendPayload {
            constitution: rules.constitution.clone(),
        }))),
        ActionPayload::BlockChange(change) => block_in_force(change, rules),
        ActionPayload::EvidenceChange(_) => {
            terms(&ActionPayload::EvidenceChange(rules.constitution.evidence_optional.clone()))
        }
        ActionPayload::VerifierSetChange(_) => terms(&ActionPayload::VerifierSetChange(rules.roster.verifiers.clone())),
        ActionPayload::ModeActivate(it) => {
            return (one("mode", &rules.epoch.active_mode), one("mode", &it.mode));
        }
        ActionPayload::GrantChange(it) => return grant_sides(it, rules),
        ActionPayload::SubjectChange(it) => {
            return subject_sides(it, rules).unwrap_or_else(|| (Vec::new(), terms(payload)));
        }
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(_) => Vec::new(),
            KeyPayload::Rotate(id, _) | KeyPayload::Revoke(id) => {
                let keys = rules.human_keys.iter().filter(|it| it.id() == *id);
                keys.flat_map(|it| terms(&ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(it.clone()))))).collect()
            }
        },
        ActionPayload::RosterChange(it) if matches!(**it, RosterPayload::Builds(_)) => {
            let listed = RosterPayload::Builds(rules.roster.builds.clone());
            terms(&ActionPayload::RosterChange(Box::new(listed)))
        }
        ActionPayload::RosterChange(change) => {
            if let RosterPayload::Promote(id) | RosterPayload::Remove(id) = &**change
                && let Some(node) = rules.roster.nodes.iter().find(|it| it.node_id == *id)
            {
                let name = format!("node {}", node.name);
                let after = matches!(**change, RosterPayload::Promote(_)).then(|| one(&name, &"voter"));
                return (one(&name, &node.seat), after.unwrap_or_default());
            }
            Vec::new()
        }
        _ => {
            return payload
                .swap()
                .map(|(old, new)| (one("head", &head(old)), one("head", &head(new))))
                .unwrap_or_default();
        }
    };
    (before, terms(payload))
}

/// `None` for a new subject.
fn subject_sides(change: &SubjectPayload, rules: &InForce) -> Option<(Terms, Terms)> {
    let find = |name: &SubjectId| rules.subjects.iter().find(|it| it.subject_id == *name).cloned();
    let (name, after) = match change {
        SubjectPayload::Rotate(it) => {
            let admission_optional = it.admission_optional.clone().or(find(&it.subject_id)?.admission_optional);
            (&it.subject_id, Some(ClientIdentityV1 { admission_optional, ..it.clone() }))
        }
        SubjectPayload::Revoke(name) => (name, None),
        SubjectPayload::Rescope(name, scopes) => {
            (name, Some(ClientIdentityV1 { scopes: scopes.clone(), ..find(name)? }))
        }
        SubjectPayload::Readmit(name, it) => {
            (name, Some(ClientIdentityV1 { admission_optional: Some(it.clone()), ..find(name)? }))
        }
        SubjectPayload::Enrol(_) | SubjectPayload::Admit(_) | SubjectPayload::AddRepository(_) => {
            return None;
        }
    };
    let of = |it| terms(&ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(it))));
    Some((of(find(name)?), after.map(of).unwrap_or_default()))
}

fn grant_sides(change: &GrantPayload, rules: &InForce) -> (Terms, Terms) {
    let find = |id: &GrantId| {
        let (grant, used) = rules.grants.iter().find(|(it, _)| it.id() == *id)?;
        Some(AutonomyGrantV1 { budget: grant.budget.saturating_sub(*used), ..grant.clone() })
    };
    let with_tier = |id, max_tier| (find(id), find(id).map(|it| AutonomyGrantV1 { max_tier, ..it }));
    let pairs = match change {
        GrantPayload::Promote(it) => {
            // The new grant inherits what the old one has used.
            let replaced = rules.grants.iter().find(|(old, _)| Some(old.id()) == it.replaces_optional);
            let budget = it.grant.budget.saturating_sub(replaced.map_or(0, |(_, used)| *used));
            vec![(it.replaces_optional.as_ref().and_then(find), Some(AutonomyGrantV1 { budget, ..it.grant.clone() }))]
        }
        GrantPayload::Demote(id, tier) => vec![with_tier(id, *tier)],
        GrantPayload::Restore(restoration) => {
            restoration.grants.iter().map(|it| with_tier(&it.grant_id, it.tier)).collect()
        }
        GrantPayload::Revoke(id) => vec![(find(id), None)],
        GrantPayload::Renew(it) => {
            let renewed = |old| AutonomyGrantV1 {
                budget: it.budget,
                daily_budget_optional: it.daily_budget_optional,
                expires_at: it.expires_at,
                ..old
            };
            vec![(find(&it.grant_id), find(&it.grant_id).map(renewed))]
        }
    };
    let (before, after): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let terms_of_all =
        |grants: &[Option<AutonomyGrantV1>]| -> Terms { grants.iter().flatten().flat_map(grant_terms).collect() };
    (terms_of_all(&before), terms_of_all(&after))
}

fn grant_terms(it: &AutonomyGrantV1) -> Terms {
    let terms = [
        ("tier", it.max_tier.to_string()),
        ("mode", it.mode.to_string()),
        ("actions", list(&it.action_classes)),
        ("risks", list(&it.risk_domains)),
        (
            "resources",
            list(
                it.resource_environment_scope.iter().map(|scope| format!("{}:{}", scope.repository, scope.ref_prefix)),
            ),
        ),
        ("actions left", it.budget.to_string()),
        ("actions a day", list(it.daily_budget_optional)),
        ("until", rfc3339(it.expires_at)),
        ("delegates", list(&it.delegate_subject_ids)),
    ];
    let terms = terms.into_iter().filter(|(_, value)| !value.is_empty());
    terms.map(|(name, value)| (format!("grant of {}: {name}", it.subject_id), value)).collect()
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{development_genesis, id, unit_check};
    use redlatch_types::records::{Text, Tier};

    use super::*;

    fn rows(payload: ActionPayload, rules: &InForce) -> Vec<String> {
        let (before, after) = sides(&payload, rules);
        let rows = changed(&before, &after).into_iter();
        rows.map(|(name, old, new)| format!("{name}: {} > {}", old.unwrap_or("-"), new.unwrap_or("-"))).collect()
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
        let demotion = GrantPayload::Demote(rules.grants[0].0.id(), Tier::A1);
        assert_eq!(rows(ActionPayload::GrantChange(Box::new(demotion)), &rules), ["grant of agent: tier: A3 > A1"]);
        let subject = |it| rows(ActionPayload::SubjectChange(Box::new(it)), &rules);
        assert_eq!(subject(SubjectPayload::Rescope(id("agent"), vec![id("web")])), ["acts in: repo > web"]);
        assert_eq!(subject(SubjectPayload::Revoke(id("agent")))[0], "subject: agent > -");
    }
}
