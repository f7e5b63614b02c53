//! Tests policies, as an operator would write them, on frozen intents.

use redlatch_types::records::{ActionClass, ActionPayload, Intent, Mode, ModePayload};
use redlatch_types::{Bytes, Digest};

use super::*;
use crate::evaluate::testing::{call_case, changed_case, genesis_grants, land_case};
use crate::evaluate::{BallotCount, BallotHistory};

fn case() -> EvaluatorInput {
    EvaluatorInput { grant: genesis_grants().into_iter().next(), ..land_case(&[1; 20], &[2; 20], vec![]) }
}

fn policies(text: &str) -> Policies {
    match Policies::parse(text.as_bytes(), SCHEMA) {
        Ok(policies) => policies,
        Err(fault) => panic!("{fault}: {text}"),
    }
}

fn judged(text: &str, case: &EvaluatorInput) -> EvaluatorReport {
    judge(&policies(text), case).expect("a question")
}

/// Whether a policy with this condition permits the case.
fn permits(condition: &str, case: &EvaluatorInput) -> bool {
    let text = format!("permit(principal, action, resource) when {{ {condition} }};");
    judged(&text, case).objections.is_empty()
}

#[test]
fn rejects_a_forbidden_intent_and_names_the_policy() {
    let scope = r#"principal == Subject::"agent", action == Action::"land", resource in Realm::"repo""#;
    let permit = format!(r#"@id("landings") permit({scope});"#);
    let forbid = r#"@id("quiet-hours") forbid(principal, action, resource) when { context.risk != "high" };"#;
    let good = judged(&permit, &case());
    assert_eq!(good.observations, ["permitted by landings"]);
    assert_eq!(good.objections, [""; 0]);
    let both = judged(&format!("{permit}{forbid}"), &case());
    assert_eq!(both.objections, ["forbidden by quiet-hours"]);
    let neither = judged(&permit.replace("agent", "nobody"), &case());
    assert_eq!(neither.objections, ["no policy permits it"]);
}

#[test]
fn each_attribute_of_the_schema_has_the_value_of_the_case() {
    let mut case = case();
    case.past = BallotHistory {
        proposer_hour: BallotCount { ballots: 3, approved: 2 },
        resource_day: BallotCount { ballots: 9, approved: 1 },
        ..BallotHistory::default()
    };
    let grant = case.grant.clone().expect("known");
    let (digest, intent) = (case.frozen.digest(), case.intent().clone());
    for condition in [
        r#"resource == Resource::"repo:refs/heads/main" && resource.path like "refs/heads/*""#.into(),
        format!(r#"context.intent == "{digest}""#),
        r#"context.caller == Subject::"agent""#.into(),
        format!(r#"context.authority == Subject::"{}""#, intent.decision_subject_id),
        r#"context has executor && context.executor == Subject::"gate""#.into(),
        "!(context has promotion_target) && !(context has mission)".into(),
        format!(r#"context.audience == "{}""#, intent.audience),
        format!(
            r#"context.variant == "{}" && context.mode == "{}""#,
            intent.required_authority_variant, intent.active_mode
        ),
        format!(r#"context.tier == {}"#, &intent.tier.word()[1..]),
        format!(r#"context.risk == "{}" && context.ingress == "cli""#, intent.risk),
        format!(r#"context.effects.contains("{}")"#, intent.effects[0]),
        "context.evidence == 0".into(),
        format!(r#"context has old && context.old == "{}""#, "01".repeat(20)),
        format!(r#"context has new && context.new == "{}""#, "02".repeat(20)),
        format!(
            "context.frozen_at == {} && context.expires_at == {} && context.effect_deadline == {}",
            case.frozen.state_time(),
            intent.expires_at,
            intent.effect_deadline_ms
        ),
        format!(
            r#"context has grant && context.grant.id == "{}" && context.grant.budget == {}"#,
            grant.id(),
            grant.budget
        ),
        format!(
            r#"context has grant && context.grant.subject == Subject::"{}" && context.grant.role == "{}""#,
            grant.subject_id, grant.role_id
        ),
        format!(
            "context has grant && context.grant.tier == {} && context.grant.issued_at == {} && context.grant.expires_at == {}",
            &grant.max_tier.word()[1..],
            grant.issued_at,
            grant.expires_at
        ),
        "context.history.proposer_hour.ballots == 3 && context.history.proposer_hour.approved == 2".into(),
        "context.history.resource_day.ballots == 9 && context.history.resource_hour.ballots == 0".into(),
        "context.history.proposer_day.approved == 0".into(),
    ] {
        assert!(permits(&condition, &case), "{condition}");
        assert!(!permits(&format!("!({condition})"), &case), "{condition}");
    }
}

#[test]
fn omits_the_attributes_that_a_case_lacks() {
    let mode = |intent: &mut Intent, _: &mut u64| {
        intent.action = ActionClass::ModeActivate;
        intent.payload = ActionPayload::ModeActivate(ModePayload {
            mode: Mode::HumanGated,
            activates_at: 0,
            gate_receipts_digest: Digest::ZERO,
            rollback_plan_digest: Digest::ZERO,
        });
    };
    let case = changed_case(&[], &[1; 20], vec![], mode);
    let condition = r#"resource == Resource::"organism:mode" && !(context has new)"#;
    assert!(permits(condition, &case));
    let first = land_case(&[], &[1; 20], vec![]);
    assert!(permits("!(context has old) && context has new", &first));
    assert!(permits("!(context has grant)", &first), "an unknown grant must be absent");
}

#[test]
fn the_schema_knows_every_action_class() {
    for class in ActionClass::ALL {
        let text = format!(r#"permit(principal, action == Action::"{class}", resource);"#);
        policies(&text);
    }
}

#[test]
fn rejects_if_a_policy_fails_even_if_another_permits() {
    let overflow = "context.frozen_at * 9223372036854775807 > 0";
    let text = format!(
        "permit(principal, action, resource);
         @id(\"budget\") forbid(principal, action, resource) when {{ {overflow} }};"
    );
    let report = judged(&text, &case());
    assert_eq!(report.objections.len(), 1, "{report:?}");
    assert!(report.objections[0].contains("overflow"), "{report:?}");
}

#[test]
fn rejects_a_number_that_is_too_large_for_cedar() {
    let far = |intent: &mut Intent, _: &mut u64| intent.expires_at = u64::MAX;
    let case = changed_case(&[], &[1; 20], vec![], far);
    let message = judge(&policies("permit(principal, action, resource);"), &case);
    assert!(message.expect_err("refused").contains("too large"));
}

#[test]
fn the_same_case_always_has_the_same_finding() {
    let each =
        |n: u8| format!("@id(\"p{n}\") permit(principal, action, resource) when {{ context.tier < {n} || true }};");
    let text: String = (0..20).map(each).collect();
    let first = judged(&text, &case());
    for _ in 0..5 {
        assert_eq!(judged(&text, &case()), first);
    }
}

#[test]
fn refuses_invalid_policies() {
    let condition = |it: &str| format!("permit(principal, action, resource) when {{ {it} }};").into_bytes();
    let deep = format!("{}true{}", "!(".repeat(500), ")".repeat(500));
    for (bytes, says) in [
        (b"permit(principal, action)".to_vec(), "not valid Cedar"),
        (b"// nothing".to_vec(), "no policy in it"),
        (vec![0xff], "not UTF-8"),
        (vec![b' '; (1 << 20) + 1], "more than"),
        (b"permit(principal == ?principal, action, resource);".to_vec(), "template"),
        (condition("context.proposr == 1"), "proposr"),
        (condition("context.tier == \"A3\""), "type"),
        (condition("context.grant.budget > 1"), "grant"),
        (condition("context.tier > 1 && false"), "impossible"),
        (condition(&deep), "not valid Cedar"),
        (br#"permit(principal, action == Action::"landing", resource);"#.to_vec(), "landing"),
    ] {
        let fault = Policies::parse(&bytes, SCHEMA).expect_err(says).to_string();
        assert!(fault.contains(says), "{says}: {fault}");
    }
}

#[test]
fn refuses_a_comparison_that_is_never_true_and_lists_the_possible_values() {
    let refused = |policy: &str| match Policies::parse(policy.as_bytes(), SCHEMA) {
        Ok(_) => panic!("{policy} must be refused"),
        Err(fault) => fault.to_string(),
    };
    for (condition, says) in [
        (r#"context.risk == "High""#, r#"did you mean "high"?"#),
        (r#""High" == context.risk"#, r#"["low", "medium", "high"]"#),
        (r#"["LOW", "HIGH"].contains(context.risk)"#, r#""LOW" never"#),
        (r#"[context.risk].contains("none")"#, r#""none" never"#),
        (r#"context.effects.contains("read")"#, r#""READ""#),
        (r#"context.effects.containsAny(["LAND"])"#, r#""LAND" never"#),
        (r#"context.effects.containsAll(["READ", "LAND"])"#, r#""LAND" never"#),
        (r#"context.effects == ["READ", "LAND"]"#, r#""LAND" never"#),
        (r#"context.ingress like "CLI*""#, "no value fits"),
        (r#"context.variant like "*QUORUM*AGENT*""#, "no value fits"),
        ("context.tier == 6", "context.tier is 0 to 5"),
        ("context has grant && [7, 9].contains(context.grant.tier)", "0 to 5"),
        (r#"context has new && context.new == "ABCD""#, "0123456789abcdef"),
        (r#"context has old && context.old == """#, r#""" never"#),
        (r#"context.audience == "Everybody""#, "contains only"),
        (r#"context.caller == Subject::"Agent""#, "is no name"),
        (r#"resource in Realm::"My App""#, "is no name"),
        (r#"resource == Resource::"refs/heads/main""#, "realm:path"),
    ] {
        for clause in ["when", "unless"] {
            let policy = format!(
                "permit(principal, action, resource);
                 @id(\"mine\") forbid(principal, action, resource) {clause} {{ {condition} }};"
            );
            let message = refused(&policy);
            assert!(message.starts_with("policy mine: "), "{message}");
            assert!(message.contains(says), "{condition}: {message}");
        }
    }
    let message = refused(r#"permit(principal == Subject::"Agent", action, resource);"#);
    assert!(message.contains(r#"Subject::"Agent" never occurs"#), "{message}");
}

/// Such policies were valid in the first release, and still decide as written. So they get a warning and no error.
#[test]
fn warns_of_a_value_that_never_occurs() {
    let remarks = |condition: &str| {
        let text = format!("permit(principal, action, resource) when {{ {condition} }};");
        CedarEvaluator::new(policies(&text)).remarks()
    };
    for (condition, says) in [
        (r#"context.risk != "critical""#, r#""critical" never"#),
        (r#"["low", "moderate"].contains(context.risk)"#, r#""moderate" never"#),
        (r#"context.effects.containsAny(["READ", "WRITE"])"#, r#""WRITE" never"#),
        (r#"principal != Subject::"Agent""#, r#"Subject::"Agent" never"#),
        (r#"context.mode == (if context.tier > 2 then "FULL" else "HUMAN_GATED")"#, r#""FULL" never"#),
    ] {
        let message = remarks(condition);
        assert_eq!(message.len(), 1, "{condition}: {message:?}");
        assert!(message[0].starts_with("policy policy0: in `"), "{message:?}");
        assert!(message[0].contains(says), "{message:?}");
    }
    for condition in [
        r#"context.risk == "low" || context.risk != "high""#,
        r#"context.variant like "*AGENT*QUORUM" && context.ingress like "c*""#,
        r#"context.risk like "*" && context.risk like "high""#,
        "context.tier == 5 && context.tier < 6",
        r#"context has new && context.new like "00*""#,
        r#"resource.path == "Any/Thing" && {risk: "High"}.risk == "High""#,
        r#"resource in [Realm::"app", Realm::"organism"]"#,
    ] {
        assert_eq!(remarks(condition), [""; 0], "{condition}");
    }
}

#[tokio::test]
async fn evaluates_policies_on_a_blocking_thread() {
    let evaluator = CedarEvaluator::new(policies("permit(principal, action, resource);"));
    let report = evaluator.evaluate(&case()).await.expect("a report");
    assert_eq!(report.observations, ["permitted by policy0"]);
}

#[test]
fn a_head_of_any_length_is_text() {
    let long = |intent: &mut Intent, _: &mut u64| {
        if let ActionPayload::Land(land) = &mut intent.payload {
            land.new = Bytes(vec![0xab; 4_096]);
        }
    };
    let case = changed_case(&[], &[1; 20], vec![], long);
    assert!(permits("context has new", &case));
}

#[test]
fn policies_and_other_evaluators_see_a_call_itself() {
    let called = call_case();
    let has = |kind: &str, name: &str, pattern: &str| {
        let values = format!("context.call.{kind}");
        format!(
            r#"context has call && context.call.name == "publish" && {values}.hasTag("{name}") && {values}.getTag("{name}") like "{pattern}""#
        )
    };
    assert!(permits(&has("arguments", "tag", "next"), &called) && permits(&has("inputs", "package", "00*"), &called));
    assert!(
        !permits(&has("arguments", "tag", "latest"), &called) && !permits(&has("arguments", "tag", "next"), &case())
    );
    let document = crate::evaluate::document::of(&called);
    assert_eq!(document["intent"]["payload"]["call"]["arguments"][0]["value"], "next");
}
