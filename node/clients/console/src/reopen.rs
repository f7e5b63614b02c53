//! After a stop, a person proposes the reset, and then the return of the grants. Other persons decide both. A
//! person also proposes here how an action with an unknown outcome has ended, and the adoption of a moved ref.
//!
//! The forms on the stops page post to these routes. A form lists the stops or the grants that the page has shown. So a
//! proposal never covers a stop that came later.
//!
//! A proposer may not approve their own proposal. If too few other persons could approve, an operator must propose
//! instead. The served console connects as an operator, so in that case it proposes in its own name.

use std::collections::BTreeSet;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::post;
use redlatch_client::answer::{MovedRef, RepositoryDrift};
use redlatch_client::in_force::InForce;
use redlatch_client::propose::propose_once;
use redlatch_client::{ExitCode, Failure};
use redlatch_journal::decide::names_every_stop;
use redlatch_types::records::{
    ActionClass, ActionPayload, GitRef, GrantPayload, LandPayload, ORGANISM_REALM, ResetPayload, ResolvePayload,
    RestorationPayload, RestoredGrant, Text,
};
use redlatch_types::{Digest, IntentDigest};
use serde::Deserialize;
use serde_json::json;

use crate::live::LiveView;
use crate::page::{json_answer, read_json};
use crate::request::{ConsoleState, run_blocking};
use crate::{ConsoleContext, Routes};

/// The rollback plan of every restoration of grants that the console proposes. The intent holds the digest of this
/// text.
pub(crate) const ROLLBACK_PLAN: &str = "Stop the agent. The reset lowers its grants to A0.";

/// What a form sends.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Form {
    /// Numbers of stops, or ids of grants.
    chosen: Vec<String>,
    #[serde(default)]
    cause: String,
}

pub(crate) fn routes() -> Routes {
    Router::new()
        .route("/stops/reset", post(async |State(context): ConsoleState, body: Bytes| propose(&context, &body, reset)))
        .route("/resolve", post(async |State(context): ConsoleState, body: Bytes| propose(&context, &body, resolution)))
        .route(
            "/adopt",
            post(async |State(context): ConsoleState, body: Bytes| {
                propose(&context, &body, |form, _| adoption(form, &context.live()))
            }),
        )
        .route(
            "/stops/restore",
            post(async |State(context): ConsoleState, body: Bytes| {
                propose(&context, &body, |form, rules| restoration(form, rules, last_reset(&context)?))
            }),
        )
}

/// Proposes the payload that the form describes, and answers with the address of the intent's page. If the same
/// proposal is already waiting, answers with that proposal and makes no second one.
fn propose(
    context: &ConsoleContext,
    body: &[u8],
    payload: impl FnOnce(&Form, &InForce) -> Result<ActionPayload, Failure>,
) -> Response {
    json_answer(run_blocking(async {
        let form = read_json(body)?;
        let mut client = context.current_client().await?;
        let rules = client.in_force().await?;
        let payload = payload(&form, &rules)?;
        let view = context.live();
        if may_propose_as_operator(context, &rules) && other_approvers(&view, &rules, payload.class()).is_none() {
            // Sign with the console's own operator key, and not with the person's key.
            client = context.common.current_client("approver").await?;
        }
        let intent = propose_once(&client, payload).await?;
        Ok(json!({ "page": format!("/intents/{intent}") }))
    }))
}

/// Whether the console may propose in its own name. Only the served console is an operator, and it proposes only for a
/// person who has the scope `organism`.
pub(crate) fn may_propose_as_operator(context: &ConsoleContext, rules: &InForce) -> bool {
    let view = context.live();
    context.logged_in.is_some()
        && view.person.as_ref().is_some_and(|person| rules.may_answer_in(person, ORGANISM_REALM))
}

/// The persons who could approve a proposal of the page's person. `None` if they are too few.
pub(crate) fn other_approvers<'a>(
    view: &LiveView,
    rules: &'a InForce,
    class: ActionClass,
) -> Option<BTreeSet<&'a str>> {
    let enrolled = rules.subjects.iter().filter(|it| it.revoked_at.is_none());
    let in_scope = enrolled.filter(|subject| rules.may_answer_in(subject.subject_id.as_str(), ORGANISM_REALM));
    let able = in_scope.filter(|person| {
        rules.human_keys.iter().any(|key| key.subject_id == person.subject_id && rules.may_decide(key, class))
    });
    let others = BTreeSet::from_iter(able.map(|it| it.subject_id.as_str()).filter(|it| !view.is_mine(it)));
    (others.len() as u64 >= rules.constitution.human_approvals_required.max(1)).then_some(others)
}

/// The outcome that a person has chosen for an action that its executor could not observe.
fn resolution(form: &Form, _: &InForce) -> Result<ActionPayload, Failure> {
    let chosen = form.chosen.first().and_then(|it| it.split_once(' '));
    let parsed = chosen.and_then(|(id, outcome)| Some((id.parse().ok()?, outcome.parse().ok()?)));
    let (transaction_id, outcome) = parsed.ok_or_else(|| usage("say whether the action has happened"))?;
    Ok(ActionPayload::ResolveEffect(ResolvePayload { transaction_id, outcome, observed_head: Default::default() }))
}

/// The value by which a form names a move.
pub(crate) fn name_of_move(drift: &RepositoryDrift, moved: &MovedRef) -> String {
    format!("{}:{}:{}:{}", drift.repository, moved.r#ref, moved.from, moved.to)
}

/// Each moved ref with its drift.
pub(crate) fn moved_refs(view: &LiveView) -> impl Iterator<Item = (&RepositoryDrift, &MovedRef)> {
    view.status.drifts.iter().filter_map(|drift| Some((drift, drift.moved.as_ref()?)))
}

/// The adoption of exactly the commit that the page has shown.
fn adoption(form: &Form, view: &LiveView) -> Result<ActionPayload, Failure> {
    let (drift, moved) = form.select(moved_refs(view), |(drift, it)| name_of_move(drift, it))?[0];
    let parse = || {
        let resource = GitRef { repository: drift.repository.parse().ok()?, reference: Text::new(&moved.r#ref).ok()? };
        Some(LandPayload {
            resource,
            old: hex::decode(&moved.from).ok()?.into(),
            new: hex::decode(&moved.to).ok()?.into(),
        })
    };
    parse().map(ActionPayload::AdoptHead).ok_or_else(|| usage("the nodes have named an invalid ref"))
}

fn usage(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

impl Form {
    /// The items of `offered` that the person has chosen. Fails if nothing is chosen, or if a chosen item is not
    /// offered any more.
    fn select<T>(&self, offered: impl Iterator<Item = T>, id: impl Fn(&T) -> String) -> Result<Vec<T>, Failure> {
        let found = Vec::from_iter(offered.filter(|it| self.chosen.contains(&id(it))));
        match self.chosen.len() {
            0 => Err(usage("nothing is chosen").hint("tick at least one box")),
            count if count != found.len() => Err(usage("the list has changed meanwhile").hint("load the page again")),
            _ => Ok(found),
        }
    }
}

fn reset(form: &Form, rules: &InForce) -> Result<ActionPayload, Failure> {
    let stops = form.select(rules.stops.iter().map(|it| it.number), ToString::to_string)?;
    let cause =
        Text::new(form.cause.trim()).map_err(|error| usage(format!("the cause cannot be recorded: {error}")))?;
    if cause.as_str().is_empty() {
        return Err(usage("the cause is empty").hint("say what went wrong, and how it was repaired"));
    }
    let reset = ResetPayload { grounds: stops, cause };
    if !names_every_stop(rules.stops.iter(), &reset) {
        return Err(usage("another stop covers the same scope").hint("read it, and tick it too"));
    }
    Ok(ActionPayload::ResetFrozen(reset))
}

/// The grants that a reset has lowered, each with its earlier tier.
pub(crate) fn lowered_grants(rules: &InForce) -> impl Iterator<Item = RestoredGrant> {
    rules.grants.iter().filter_map(|(grant, _)| {
        let tier = grant.restorable_tier.filter(|tier| *tier > grant.max_tier)?;
        Some(RestoredGrant { grant_id: grant.id(), subject_id: grant.subject_id.clone(), tier })
    })
}

/// The payload that restores the chosen grants. A restoration must give the digest of the data that justify it. This
/// uses the reset's intent, because approvers can read the reset's cause in the journal.
fn restoration(form: &Form, rules: &InForce, reset: IntentDigest) -> Result<ActionPayload, Failure> {
    let mut grants = form.select(lowered_grants(rules), |it| it.grant_id.to_string())?;
    grants.sort_by_key(|it| it.grant_id);
    let restoration =
        RestorationPayload { grants, dataset_digest: reset.0, rollback_digest: Digest::of(ROLLBACK_PLAN.as_bytes()) };
    Ok(ActionPayload::GrantChange(Box::new(GrantPayload::Restore(restoration))))
}

/// The intent of the latest reset.
///
/// # Errors
/// [`Failure`] until the index of the history has caught up, and has a reset for every stop.
pub(crate) fn last_reset(context: &ConsoleContext) -> Result<IntentDigest, Failure> {
    let history = context.history.read();
    // A stop without a reset counts as the latest, so the call fails while one is in force.
    let last = history.index.stops.iter().max_by_key(|stop| stop.reset.map_or(u64::MAX, |(_, at)| at));
    let reset = last.and_then(|it| it.reset).filter(|_| history.is_caught_up);
    reset.map(|(intent, _)| intent).ok_or_else(|| {
        Failure::new(ExitCode::Unavailable, "a stop is in force, or the console has not read its reset yet")
            .hint("load the page again in a moment")
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::event::{StopCause, StopInForce};
    use redlatch_types::records::RedScope;
    use redlatch_types::{LatchNumber, StopNumber};

    use super::*;
    use crate::logged_in_person::LoggedInPerson;

    #[test]
    fn an_operator_proposes_only_if_too_few_other_persons_could_approve() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
        let view = LiveView { person: Some("approver".to_owned()), ..LiveView::default() };
        assert_eq!(other_approvers(&view, &rules, ActionClass::ResetFrozen), Some(BTreeSet::from(["deputy"])));
        rules.constitution.human_approvals_required = 2;
        assert_eq!(other_approvers(&view, &rules, ActionClass::ResetFrozen), None);
    }

    #[test]
    fn the_console_proposes_only_for_a_visitor_with_the_scope_of_the_organism() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
        rules.feature_level = redlatch_types::limits::TEAM_LEVEL;
        let view = LiveView { person: Some("approver".to_owned()), ..LiveView::default() };
        let own = crate::tests::context(false, view);
        let served = own.for_person(LoggedInPerson::new("approver".to_owned(), "approver.key".into()), String::new());
        assert!(!may_propose_as_operator(&own, &rules));
        assert!(may_propose_as_operator(&served, &rules));
        for subject in &mut rules.subjects {
            subject.scopes.retain(|it| it.as_str() != ORGANISM_REALM);
        }
        assert!(!may_propose_as_operator(&served, &rules));
    }

    #[test]
    fn an_adoption_names_no_head_that_the_person_has_not_seen() {
        let mut view = LiveView::default();
        let moved = MovedRef { r#ref: "refs/heads/main".to_owned(), from: "0a".to_owned(), to: "0b".to_owned() };
        view.status.drifts = vec![RepositoryDrift {
            repository: "demo".to_owned(),
            kind: "moved".to_owned(),
            text: String::new(),
            moved: Some(moved),
        }];
        let propose = |head: &str| {
            let form = Form { chosen: vec![format!("demo:refs/heads/main:0a:{head}")], cause: String::new() };
            adoption(&form, &view).map_err(|it| it.text)
        };
        assert!(matches!(propose("0b"), Ok(ActionPayload::AdoptHead(it)) if it.old.0 == [10] && it.new.0 == [11]));
        assert_eq!(propose("0c"), Err("the list has changed meanwhile".to_owned()));
    }

    #[test]
    fn a_reset_covers_no_stop_that_the_person_has_not_chosen() {
        let mut rules = InForce::of_genesis(redlatch_kit::development_genesis()).unwrap();
        let stop = |it| StopInForce {
            number: StopNumber(it),
            scopes: vec![RedScope::Everything],
            cause: StopCause::Latch(LatchNumber(it)),
        };
        rules.stops = vec![stop(1), stop(2)];
        let propose = |chosen: &str, cause: &str| {
            let form = Form { chosen: chosen.chars().map(String::from).collect(), cause: cause.to_owned() };
            reset(&form, &rules).map(drop).map_err(|it| it.text)
        };
        assert_eq!(propose("21", "repaired"), Ok(()));
        for (chosen, cause, why) in
            [("1", "x", "another stop"), ("", "x", "nothing"), ("123", "x", "changed"), ("12", " ", "empty")]
        {
            assert!(propose(chosen, cause).is_err_and(|it| it.contains(why)), "{why}");
        }
    }
}
