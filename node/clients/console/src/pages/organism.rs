//! The organism page: every party with its health, the agents with their grants, the persons, and the manifest.

use maud::{Html, html};
use redlatch_client::health::{self, PartyCondition};
use redlatch_client::in_force::InForce;
use redlatch_client::manifest::RepositoryGarden;
use redlatch_types::records::{ActorKind, AutonomyGrant, ClientIdentity};

use crate::ConsoleContext;
use crate::html::{Tone, badge, counted, list, plain, quoted, sentence, short_id, table, time, time_left};
use crate::live::LiveView;
use crate::request::UrlQuery;

pub(super) fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    let parties = health::parties(&view.status, view.rules.as_deref(), &view.observed);
    let parties = parties.into_iter().map(|party| {
        let tone = match party.condition {
            PartyCondition::Running => Tone::Good,
            PartyCondition::Idle => Tone::Plain,
            PartyCondition::Unknown => Tone::Doubt,
            PartyCondition::Impaired | PartyCondition::Down => Tone::Bad,
        };
        let health = if view.is_current() { badge(tone, &party.state) } else { badge(Tone::Doubt, "unknown") };
        [html! { strong { (plain(party.name)) } }, html! { (party.role) }, health, sentence(&party.note)]
    });
    let facts = view.manifest.iter().flat_map(|it| &it.facts).map(|fact| {
        let tone = if fact.freshness == "fresh" { Tone::Good } else { Tone::Doubt };
        let source =
            html! { (plain(&fact.source)) @if let Some(revision) = fact.revision { ", revision " (revision.0) } };
        [
            html! { (fact.name) },
            sentence(fact.value.as_deref().unwrap_or("not known")),
            badge(tone, &fact.freshness),
            source,
        ]
    });
    html! {
        div #live {
            @for it in view.alarms() { p.alarm { (sentence(&it.text)) ". " (sentence(&it.next)) "." } }
            @for drift in &view.status.drifts {
                @if drift.is_known() { p.warning { "Drift in " (plain(&drift.repository)) ": " (quoted(&drift.text)) } }
                @else { p.quiet { (plain(&drift.repository)) ": " (quoted(&drift.text)) } }
            }
            @if let Some(rules) = &view.rules { h2 { "Agents" } (agents(&view, rules)) }
            h2 { "Services" }
            @if view.status.one_server {
                p { "This organism runs on one server. It protects against agents, and not against that server's administrator." }
            }
            (table(["Party", "Role", "Health", "Note"], parties))
            @if let Some(rules) = &view.rules { h2 { "Persons and operators" } (persons(rules)) (owners(rules)) }
            h2 { "What has gone stale" }
            (stale_counts(&view.work.gardens))
            details #manifest { summary { "Manifest" } (table(["Fact", "Value", "Freshness", "Source"], facts)) }
        }
    }
}

/// The table of the brain's counts of stale notes, broken citations and drift of blocks in each repository.
fn stale_counts(all: &[RepositoryGarden]) -> Html {
    if all.is_empty() {
        return html! { p.quiet { "Not known." } };
    }
    let rows = all.iter().map(|stale| {
        let [notes, citations, drift] = stale.counts.counts().map(|(_, count)| match count {
            Some(count) => html! { (count) },
            None => badge(Tone::Doubt, "not known"),
        });
        let note = html! {
            @if stale.problem.is_empty() { "an estimate for commit " (short_id(&stale.commit)) }
            @else { (quoted(&stale.problem)) }
        };
        [html! { strong { (plain(&stale.repository)) } }, notes, citations, drift, note]
    });
    table(["Repository", "Stale notes", "Broken citations", "Drift of blocks", "Note"], rows)
}

fn enrolled(rules: &InForce) -> impl Iterator<Item = &ClientIdentity> {
    rules.subjects.iter().filter(|it| it.revoked_at.is_none())
}

fn name(subject: &ClientIdentity) -> Html {
    html! {
        span.title { a href=(UrlQuery::default().with("agent", &subject.subject_id).at("/history")) { (plain(&subject.subject_id)) } }
        @if let Some(it) = &subject.admission { span.about { "admitted until " (time(it.expires_at)) } }
    }
}

/// One row for each grant, and for each agent that has no grant. The last column shows the agent's connected tool
/// servers.
fn agents(view: &LiveView, rules: &InForce) -> Html {
    let mut rows = Vec::new();
    for subject in enrolled(rules) {
        let subject_grants = rules.grants.iter().filter(|(grant, _)| grant.subject_id == subject.subject_id);
        let mut grants =
            Vec::from_iter(subject_grants.map(|(given, used)| grant(given, *used, rules, view.status.state_time())));
        if grants.is_empty() && subject.actor_kind == ActorKind::Agent {
            grants.push([html! { "none" }, html! {}, html! {}]);
        }
        let present = view.manifest.iter().flat_map(|it| &it.present);
        let present = Vec::from_iter(present.filter(|server| server.subject == subject.subject_id.as_str()));
        let present = html! {
            @if present.is_empty() { span.quiet { "no tool server" } }
            @for it in present { div { (badge(Tone::Good, &it.ingress)) " " (quoted(&it.activity)) } }
        };
        rows.extend(
            grants.into_iter().map(|[grant, budget, end]| [name(subject), grant, budget, end, present.clone()]),
        );
    }
    table(["Agent", "Grant", "Budget", "Ends", "Connected"], rows)
}

/// What a grant allows, what is left of it, and when it ends.
fn grant(grant: &AutonomyGrant, used: u64, rules: &InForce, now: u64) -> [Html; 3] {
    let scopes =
        grant.resource_environment_scope.iter().map(|scope| format!("{}:{}", scope.repository, scope.ref_prefix));
    let today = rules.committed_today.get(&grant.id()).copied().unwrap_or(0);
    [
        html! {
            strong { (grant.max_tier) } " for " (list(&grant.action_classes))
            @if let Some(tier) = grant.restorable_tier { " " (badge(Tone::Doubt, &format!("{tier} before a stop"))) }
            @if grant.mode != rules.epoch.active_mode { " " (badge(Tone::Plain, &format!("only in {}", grant.mode))) }
            span.about { code { (list(scopes)) } " · risk " (list(&grant.risk_domains)) }
        },
        html! {
            (grant.budget.saturating_sub(used)) " of " (grant.budget) " left"
            @if let Some(daily) = grant.daily_budget { span.about { (today) " of " (daily) " used today" } }
        },
        html! {
            (time_left(grant.expires_at))
            @if grant.is_running_out(used, now) { " " (badge(Tone::Doubt, "needs a renewal")) }
            span.about { (time(grant.expires_at)) }
        },
    ]
}

fn owners(rules: &InForce) -> Html {
    let all = rules.constitution.owner_rules();
    let rows = all.iter().map(|rule| {
        [html! { (plain(&rule.realm)) }, html! { code { (plain(&rule.owned)) } }, html! { (plain(&rule.owners)) }]
    });
    html! { @if !all.is_empty() { h2 { "Owners" } (table(["Realm", "Owned", "Must approve"], rows)) } }
}

/// The table of persons and operators. A single key is marked as doubtful, because losing it locks the person out.
fn persons(rules: &InForce) -> Html {
    let persons =
        enrolled(rules).filter(|subject| matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator));
    let rows = persons.map(|person| {
        let keys = rules.human_keys.iter().filter(|key| key.subject_id == person.subject_id && rules.is_usable(key));
        let (role, keys) = match (person.actor_kind, keys.count()) {
            (ActorKind::Operator, 0) => ("operator", html! {}),
            (_, count) => ("person", badge(if count > 1 { Tone::Good } else { Tone::Doubt }, &counted(count, "key"))),
        };
        [name(person), html! { (role) }, keys, html! { (list(&person.scopes)) }]
    });
    table(["Name", "Role", "Approves with", "Acts in"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_a_missing_count_as_not_known_with_its_reason_as_text() {
        let mut garden = RepositoryGarden { problem: "<b>".to_owned(), ..RepositoryGarden::default() };
        garden.counts.stale_notes = Some(417);
        let page = stale_counts(&[garden]).into_string();
        assert!(page.contains("417") && page.contains("&lt;b&gt;"), "{page}");
        assert_eq!(page.matches("not known").count(), 2, "{page}");
    }

    #[test]
    fn shows_an_agents_budget_and_its_activity_as_text() {
        let agent = serde_json::json!({
            "subject": "agent", "instance": "", "ingress": "mcp", "activity": "<b>land", "age_ms": "2000", "time_to_live_ms": "1",
        });
        let manifest = serde_json::json!({
            "schema": "", "organism_id": "", "generated_at": "", "manifest_sha256": "", "facts": [], "present": [agent],
        });
        let view = LiveView { manifest: serde_json::from_value(manifest).ok(), ..LiveView::default() };
        let mut rules = InForce::of_genesis(redlatch_kit::development_genesis()).unwrap();
        rules.grants[0].0.budget = 100;
        rules.grants[0].1 = 97;
        let page = agents(&view, &rules).into_string();
        for part in ["&lt;b&gt;land</q>", "3 of 100 left", "needs a renewal"] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
    }
}
