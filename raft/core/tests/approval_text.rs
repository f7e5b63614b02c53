//! A person reads a summary of a change before they approve it. The summary must show every field
//! of the change, and not only a digest of the whole.

use redlatch_journal::summary::summary;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The summary of `payload`, without the line that may show a digest of the whole.
fn summary_lines(world: &World, intent_digest: IntentDigest, payload: ActionPayload) -> Vec<String> {
    let mut intent = world.intent(intent_digest);
    intent.payload = payload;
    let text = summary(&intent, &intent_digest);
    let lines = text.lines().filter(|line| !line.starts_with("what: "));
    lines.map(str::to_owned).collect()
}

/// Checks that each change of `record` alters the summary.
fn check_every_change_is_visible<T: Clone>(
    what: &str,
    record: &T,
    payload: impl Fn(T) -> ActionPayload,
    changes: &[fn(&mut T)],
) {
    let mut world = World::new();
    let intent_digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let before = summary_lines(&world, intent_digest, payload(record.clone()));
    for (n, change) in changes.iter().enumerate() {
        let mut other = record.clone();
        change(&mut other);
        let after = summary_lines(&world, intent_digest, payload(other));
        assert_ne!(before, after, "{what}: change {n}");
    }
}

fn first_clause(constitution: &mut Constitution) -> &mut PolicyClause {
    let PolicyEntry::Clause(clause) = &mut constitution.policy[0] else { panic!("an owner rule") };
    clause
}

#[test]
fn a_person_sees_every_rule_of_a_constitution() {
    let world = World::new();
    let amend = |it| ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution: it }));
    let mut rules = world.governance().constitution;
    rules.set_policy_clauses(vec![landing_clause()]);
    rules.relying_parties =
        vec![PasskeySite { rp_id: Text::lossy("browser"), origins: vec![Text::lossy("https://browser")] }];
    let changes: [fn(&mut Constitution); 25] = [
        |c| c.constitution_epoch = c.constitution_epoch.next(),
        |c| c.previous_constitution_digest = digest("other"),
        |c| c.effective_at += 1_000,
        |c| c.expires_at = Some(START),
        |c| c.allowed_autonomy_modes.clear(),
        |c| c.objectives_non_goals.push(Text::lossy("grow")),
        |c| c.budgets_risk_actions_digest = digest("other"),
        |c| c.independence_spec.four_voting_verifier_principals[0].failure_domain = id("moon"),
        |c| c.independence_spec.quorum_threshold += 1,
        |c| c.independence_spec.minimum_failure_domains += 1,
        |c| c.independence_spec.blind_isolation_policy_digest = digest("other"),
        |c| c.independence_spec.nonvoting_sentinel_id = id("other"),
        |c| c.independence_spec.proposer_executor_nonvoting ^= true,
        |c| c.amendment_rules.push(Text::lossy("by nobody")),
        |c| c.old_runtime_approval_digest = digest("other"),
        |c| c.safety_kernel_digest = digest("other"),
        |c| c.quorum_signature_required ^= true,
        |c| first_clause(c).resource_environment_scope[0].ref_prefix = Text::lossy("refs/"),
        |c| first_clause(c).required_gates.clear(),
        |c| c.human_approvals_required += 1,
        |c| c.webauthn_rp_id = Text::lossy("elsewhere"),
        |c| c.webauthn_origins.push(Text::lossy("https://elsewhere")),
        |c| c.relying_parties[0].rp_id = Text::lossy("elsewhere"),
        |c| c.relying_parties[0].origins.clear(),
        |c| c.mission_refs = landing_clause().resource_environment_scope,
    ];
    check_every_change_is_visible("constitution", &rules, amend, &changes);
    let changes: [fn(&mut Constitution); 4] = [
        |c| first_clause(c).clause_id = id("other"),
        |c| first_clause(c).action_classes.clear(),
        |c| first_clause(c).risk_domains.push(RiskClass::High),
        |c| first_clause(c).runners.clear(),
    ];
    check_every_change_is_visible("clause", &rules, amend, &changes);
}

#[test]
fn a_setup_without_hosts_reaches_no_host_from_level_12_on_and_keeps_its_earlier_text() {
    let mut world = World::new();
    let intent_digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut check = unit_check();
    check.terms.setup = Some(Text::lossy("npm ci"));
    let mut constitution = world.governance().constitution;
    constitution.checks = vec![check];
    let mut intent = world.intent(intent_digest);
    intent.payload = ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }));
    for (level, expected) in [
        (None, "  setup, with the network: npm ci"),
        (Some(12), "  setup: npm ci\n  setup may reach: no host (any host on a runner with network = true)"),
    ] {
        intent.feature_level = level;
        let text = summary(&intent, &intent_digest);
        assert_eq!(Vec::from_iter(text.lines().filter(|it| it.starts_with("  setup"))).join("\n"), expected);
    }
}

#[test]
fn a_person_sees_every_term_and_the_evidence_of_a_grant() {
    let world = World::new();
    let promotion = PromotionPayload {
        grant: world.governance().grants[&world.grant("agent")].grant.clone(),
        replaces: None,
        dataset_digest: digest("data"),
        rollback_digest: digest("back"),
    };
    let changes: [fn(&mut PromotionPayload); 17] = [
        |p| p.grant.subject_id = id("other"),
        |p| p.grant.role_id = id("other"),
        |p| p.grant.mode = Mode::FullAutonomy,
        |p| p.grant.max_tier = Tier::A5,
        |p| p.grant.action_classes.clear(),
        |p| p.grant.risk_domains.push(RiskClass::High),
        |p| p.grant.resource_environment_scope[0].ref_prefix = Text::lossy("refs/"),
        |p| p.grant.budget += 1,
        |p| p.grant.promotion_receipt_id = digest("other"),
        |p| p.grant.issued_at += 1_000,
        |p| p.grant.expires_at += 1_000,
        |p| p.grant.constitution_epoch = p.grant.constitution_epoch.next(),
        |p| p.grant.autonomy_epoch = p.grant.autonomy_epoch.next(),
        |p| p.grant.delegate_subject_ids.push(id("other")),
        |p| p.replaces = Some(p.grant.id()),
        |p| p.dataset_digest = digest("other"),
        |p| p.rollback_digest = digest("other"),
    ];
    let change = |it| ActionPayload::GrantChange(Box::new(GrantPayload::Promote(it)));
    check_every_change_is_visible("grant", &promotion, change, &changes);
    let mode = ModePayload {
        mode: Mode::HumanGated,
        activates_at: START,
        gate_receipts_digest: digest("gates"),
        rollback_plan_digest: digest("plan"),
    };
    let changes: [fn(&mut ModePayload); 4] = [
        |m| m.mode = Mode::FullAutonomy,
        |m| m.activates_at += 1_000,
        |m| m.gate_receipts_digest = digest("other"),
        |m| m.rollback_plan_digest = digest("other"),
    ];
    check_every_change_is_visible("mode", &mode, ActionPayload::ModeActivate, &changes);
}

#[test]
fn a_person_sees_whose_key_it_is_and_what_it_may_do() {
    let changes: [fn(&mut ClientIdentity); 10] = [
        |s| s.subject_id = id("other"),
        |s| s.actor_kind = ActorKind::Human,
        |s| s.public_key = key(99).public_key(),
        |s| s.app_host_identity = Text::lossy("elsewhere"),
        |s| s.enrollment_evidence = digest("other"),
        |s| s.scopes.push(id("organism")),
        |s| s.issuer = id("other"),
        |s| s.created_at += 1_000,
        |s| s.revoked_at = Some(START),
        |s| s.person = Some(id("alice")),
    ];
    for wrap in [SubjectPayload::Enrol, SubjectPayload::Rotate] {
        let change = |it| ActionPayload::SubjectChange(Box::new(wrap(it)));
        check_every_change_is_visible("subject", &new_subject("new", 60), change, &changes);
    }
    let human_key_record = human_key("alice", OWNER);
    let changes: [fn(&mut EnrolledKey); 14] = [
        |k| k.subject_id = id("bob"),
        |k| k.credential_id.0.push(0),
        |k| k.public_key.0.push(0),
        |k| k.platform = Text::lossy("other"),
        |k| k.attestation_class = AttestationClass::Hardware,
        |k| k.app_host_identity = Text::lossy("elsewhere"),
        |k| k.enrollment_evidence = digest("other"),
        |k| k.scopes.clear(),
        |k| k.created_at += 1_000,
        |k| k.rotated_at = Some(START),
        |k| k.revoked_at = Some(START),
        |k| k.counter += 1,
        |k| k.backup_eligible ^= true,
        |k| k.relying_party = Some(Text::lossy("elsewhere")),
    ];
    let enrol = |it| ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(it)));
    check_every_change_is_visible("key", &human_key_record, enrol, &changes);
    let rotate = |it: EnrolledKey| {
        ActionPayload::KeyChange(Box::new(KeyPayload::Rotate { old_id: human_key_record.id(), key: it }))
    };
    check_every_change_is_visible("key", &human_key_record, rotate, &changes);
}

#[test]
fn a_person_sees_every_key_of_a_node_and_of_a_verifier() {
    let changes: [fn(&mut RosterNode); 6] = [
        |n| n.node_id = NodeId(9),
        |n| n.name = id("other"),
        |n| n.seat = NodeSeat::Voter,
        |n| n.log_key = key(99).public_key(),
        |n| n.cosigner_key = key(99).public_key(),
        |n| n.record_key = key(99).public_key(),
    ];
    let join = |it| ActionPayload::RosterChange(Box::new(RosterPayload::Join(it)));
    check_every_change_is_visible("node", &fourth_node(), join, &changes);
    let verifiers = World::new().governance().roster.verifiers;
    let changes: [fn(&mut Vec<RosterVerifier>); 8] = [
        |v| v[3].verifier_id = id("other"),
        |v| v[3].identifier = 9,
        |v| v[3].failure_domain = id("moon"),
        |v| v[3].vote_key = key(99).public_key(),
        |v| v[3].witness_key = key(99).public_key(),
        |v| v[3].builds_digest = digest("other"),
        |v| v[3].policy_digest = digest("other"),
        |v| v.truncate(3),
    ];
    check_every_change_is_visible("verifiers", &verifiers, ActionPayload::VerifierSetChange, &changes);
}

#[test]
fn the_root_sees_every_term_of_its_act() {
    let world = World::new();
    let act = root_act(&world, |_| {});
    let changes: [fn(&mut RootAct); 33] = [
        |a| a.number += 1,
        |a| a.previous_kernel_digest = digest("other"),
        |a| a.reason = Text::lossy("another"),
        |a| a.old_outbox_root = None,
        |a| a.kernel.kernel_id = id::<redlatch_types::Name>("other").into(),
        |a| a.kernel.verifier_binary_digest = digest("other"),
        |a| a.kernel.canonicalization_version += 1,
        |a| a.kernel.pinned_external_root_key = key(99).public_key(),
        |a| a.kernel.verified_boot_policy_digest = digest("other"),
        |a| a.kernel.immutable_invariants_digest = digest("other"),
        |a| a.kernel.minimum_verifier_seats += 1,
        |a| a.kernel.minimum_quorum_threshold += 1,
        |a| a.kernel.minimum_failure_domains += 1,
        |a| a.kernel.proposer_executor_nonvoting ^= true,
        |a| a.kernel.sentinel_required_and_nonvoting ^= true,
        |a| a.kernel.sentinel_red_absolute_veto ^= true,
        |a| a.kernel.sentinel_outbox_antirollback_required ^= true,
        |a| a.kernel.sentinel_identity_binary_policy_digest = digest("other"),
        |a| a.kernel.safety_actuator_identity_binary_policy_digest = digest("other"),
        |a| a.kernel.required_sentinel_unavailable_fail_closed ^= true,
        |a| a.kernel.human_attestation_classes.clear(),
        |a| a.roster.roster_epoch = a.roster.roster_epoch.next(),
        |a| a.roster.nodes[0].log_key = key(99).public_key(),
        |a| a.roster.verifiers[0].vote_key = key(99).public_key(),
        |a| a.roster.sentinel.name = id("other"),
        |a| a.roster.sentinel.key = key(99).public_key(),
        |a| a.roster.sentinel.builds_digest = digest("other"),
        |a| a.roster.sentinel.policy_digest = digest("other"),
        |a| a.roster.actuator.name = id("other"),
        |a| a.roster.actuator.key = key(99).public_key(),
        |a| a.roster.actuator.builds_digest = digest("other"),
        |a| a.roster.actuator.policy_digest = digest("other"),
        |a| a.roster.nodes.truncate(2),
    ];
    let before = root_act_text(&act);
    for (n, change) in changes.iter().enumerate() {
        let mut other = act.clone();
        change(&mut other);
        assert_ne!(before, root_act_text(&other), "change {n}");
    }
    let mut replaced = act.clone();
    replaced.persons = Some(replaced_persons(&world, &[("alice", 61)]));
    let text = root_act_text(&replaced);
    for part in [
        "earlier approval keys: all are revoked".to_owned(),
        format!("key: {}", key(61).public_key()),
        format!("key id: {}", human_key("alice", 61).id()),
    ] {
        assert!(text.contains(&part), "{part} in\n{text}");
    }
}

#[test]
fn the_root_sees_each_build_that_its_act_adds() {
    let (known, new) = (digest("known"), digest("new"));
    let list = |builds: &[Digest]| {
        let text = redlatch_types::builds::print(builds.to_vec());
        Bytes(text.into_bytes())
    };
    let act = root_act(&World::new(), |act| {
        act.roster.sentinel.added_builds = vec![digest("a list")];
        act.added_builds =
            vec![AddedPin { party: id("sentinel"), earlier: list(&[known]), later: list(&[known, new]) }];
    });
    let text = root_act_text(&act);
    assert!(text.contains("more builds for: sentinel"), "{text}");
    assert!(text.contains(&format!("new build: {new}")), "{text}");
    assert!(!text.contains(&format!("new build: {known}")), "{text}");
    assert!(text.contains(&format!("or builds: {}", digest("a list"))));
}

#[test]
fn the_root_sees_each_repository_that_its_act_adds() {
    let policy = |text: &str| Bytes(format!("[rules]\n{text}\n").into_bytes());
    let act = root_act(&World::new(), |act| {
        act.roster.sentinel.added_policies = vec![digest("a policy")];
        act.added_policies = vec![AddedPin {
            party: id("sentinel"),
            earlier: policy("allowed = [\"demo:r/\"]"),
            later: policy("allowed = [\n    \"demo:r/\",\n    \"shop:r/\",\n]"),
        }];
    });
    let text = root_act_text(&act);
    assert!(text.contains("more repositories for: sentinel"), "{text}");
    assert!(text.contains("new repository: shop:r/"), "{text}");
    assert!(!text.contains("new repository: demo:r/"), "{text}");
    assert!(text.contains(&format!("or policy: {}", digest("a policy"))));
}

fn root_act_text(act: &RootAct) -> String {
    redlatch_journal::summary::root_act(act)
}
