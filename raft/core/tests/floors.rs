//! Tests each rule for a genesis, and for an act of the offline root key. Each case breaks one rule
//! and then derives all dependent fields again, so that nothing else is wrong.
//!
//! ```text
//!   parties ─▶ pins and seats ─▶ the kernel's digest ─▶ receipts ─▶ sealed
//!        └ a change is made at one stage, and all later stages are derived again
//! ```

use redlatch_journal::development::genesis;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The stage at which a change is made. All later stages are derived from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Parties,
    Pins,
    Constitution,
    Receipts,
}
use Stage::{Constitution, Parties as PartyStage, Pins, Receipts};

type Change = fn(&mut Genesis);

fn seats(roster: &Roster) -> Vec<VerifierSeat> {
    let seat = |v: &RosterVerifier| VerifierSeat {
        verifier_id: v.verifier_id.clone(),
        failure_domain: v.failure_domain.clone(),
    };
    let mut seats: Vec<_> = roster.verifiers.iter().map(seat).collect();
    seats.sort();
    seats
}

/// Makes the kernel name the roster's verifier builds, sentinel and actuator.
fn pin_parties(kernel: &mut SafetyKernel, roster: &Roster) {
    let builds: Vec<Digest> = roster.verifiers.iter().map(|v| v.builds_digest).collect();
    kernel.verifier_binary_digest = Digest::of(&builds.to_canonical());
    kernel.sentinel_identity_binary_policy_digest = roster.sentinel.pin_digest();
    kernel.safety_actuator_identity_binary_policy_digest = roster.actuator.pin_digest();
}

/// `record` with the change at its stage, and all later stages derived again.
fn changed_genesis(mut record: Genesis, stage: Stage, change: Change) -> Genesis {
    let change_at = |current: Stage, record: &mut Genesis| {
        if current == stage {
            change(record);
        }
    };
    change_at(PartyStage, &mut record);
    pin_parties(&mut record.kernel, &record.roster);
    let spec = &mut record.constitution.independence_spec;
    spec.four_voting_verifier_principals = seats(&record.roster);
    spec.nonvoting_sentinel_id = record.roster.sentinel.name.clone();
    change_at(Pins, &mut record);
    record.constitution.safety_kernel_digest = record.kernel.digest();
    change_at(Constitution, &mut record);
    let constitution = record.constitution.clone();
    let grants = grants_digest(record.grants.iter());
    let kernel = record.kernel.digest();
    let mut previous = Digest::ZERO;
    for receipt in &mut record.activations {
        receipt.previous_mode_epoch_digest = previous;
        receipt.target_constitution_digest = constitution.digest();
        receipt.safety_kernel_digest = kernel;
        receipt.quorum_policy_digest = constitution.quorum_policy_digest();
        if previous != Digest::ZERO {
            receipt.previous_constitution_digest = constitution.digest();
            receipt.previous_constitution_epoch = constitution.constitution_epoch;
        }
        let link = (receipt.activated_mode, receipt.activated_autonomy_epoch);
        previous = Digest::of(&link.to_canonical());
    }
    if let Some(last) = record.activations.last_mut() {
        last.grants_digest = grants;
    }
    change_at(Receipts, &mut record);
    record
}

fn genesis_refusal(record: &Genesis) -> Refusal {
    World::before_genesis().refused(seal_genesis(record))
}

#[test]
fn accepts_an_unchanged_genesis_with_derived_fields() {
    for record in [genesis(parties()), production_genesis()] {
        let unchanged = changed_genesis(record.clone(), Receipts, |_| {});
        assert_eq!(unchanged, record);
        World::before_genesis().ok(seal_genesis(&unchanged));
    }
}

#[test]
fn m1_i21_enforces_each_floor_of_the_kernel() {
    let breaks: &[(&str, Stage, Change)] = &[
        ("seats", PartyStage, |g| g.kernel.minimum_verifier_seats = 3),
        ("threshold", PartyStage, |g| g.kernel.minimum_quorum_threshold = 2),
        ("domains", PartyStage, |g| g.kernel.minimum_failure_domains = 2),
        ("a voting proposer", PartyStage, |g| g.kernel.proposer_executor_nonvoting = false),
        ("no sentinel", PartyStage, |g| g.kernel.sentinel_required_and_nonvoting = false),
        ("no veto", PartyStage, |g| g.kernel.sentinel_red_absolute_veto = false),
        ("a rolled back outbox", PartyStage, |g| {
            g.kernel.sentinel_outbox_antirollback_required = false;
        }),
        ("open without a sentinel", PartyStage, |g| {
            g.kernel.required_sentinel_unavailable_fail_closed = false;
        }),
        ("canonicalization", PartyStage, |g| g.kernel.canonicalization_version = 2),
        ("verifiers' builds", Pins, |g| g.kernel.verifier_binary_digest = digest("x")),
        ("sentinel", Pins, |g| {
            g.kernel.sentinel_identity_binary_policy_digest = digest("x");
        }),
        ("actuator", Pins, |g| {
            g.kernel.safety_actuator_identity_binary_policy_digest = digest("x");
        }),
        ("five required seats of four", PartyStage, |g| g.kernel.minimum_verifier_seats = 5),
        ("threshold above the constitution's", PartyStage, |g| g.kernel.minimum_quorum_threshold = 4),
        ("domains above the constitution's", PartyStage, |g| g.kernel.minimum_failure_domains = 4),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let soft = changed_genesis(production_genesis(), PartyStage, |g| {
        g.kernel.human_attestation_classes.push(AttestationClass::Software);
    });
    assert_eq!(genesis_refusal(&soft), Refusal::BadGenesis, "a key in a file");
}

#[test]
fn m1_i21_enforces_each_term_of_the_constitution() {
    let breaks: &[(&str, Stage, Change)] = &[
        ("kernel", Constitution, |g| g.constitution.safety_kernel_digest = digest("x")),
        ("registry", Constitution, |g| {
            g.constitution.budgets_risk_actions_digest = digest("x");
        }),
        ("other seats", Constitution, |g| {
            let spec = &mut g.constitution.independence_spec;
            spec.four_voting_verifier_principals[0].failure_domain = id("elsewhere");
        }),
        ("five votes of four", Constitution, |g| {
            g.constitution.independence_spec.quorum_threshold = 5;
        }),
        ("five domains of four", Constitution, |g| {
            g.constitution.independence_spec.minimum_failure_domains = 5;
        }),
        ("below the threshold", Constitution, |g| {
            g.constitution.independence_spec.quorum_threshold = 2;
        }),
        ("below the domains", Constitution, |g| {
            g.constitution.independence_spec.minimum_failure_domains = 2;
        }),
        ("a voting proposer", Constitution, |g| {
            g.constitution.independence_spec.proposer_executor_nonvoting = false;
        }),
        ("another sentinel", Constitution, |g| {
            g.constitution.independence_spec.nonvoting_sentinel_id = id("x");
        }),
        ("no approval by persons", Constitution, |g| g.constitution.human_approvals_required = 0),
        ("epoch", Constitution, |g| {
            g.constitution.constitution_epoch = ConstitutionEpoch(2);
            for grant in &mut g.grants {
                grant.constitution_epoch = ConstitutionEpoch(2);
            }
        }),
        ("a previous constitution", Constitution, |g| {
            g.constitution.previous_constitution_digest = digest("x");
        }),
        ("approved by itself", Constitution, |g| {
            g.constitution.old_runtime_approval_digest = digest("x");
        }),
        ("effective in the future", Constitution, |g| {
            g.constitution.effective_at = g.created_at + 1;
        }),
        ("too many clauses", Constitution, |g| {
            g.constitution.set_policy_clauses(vec![landing_clause(); limits::POLICY_CLAUSES_MAX + 1]);
        }),
        ("an unreleased level", Receipts, |g| g.feature_level = limits::FIRST_LEVEL - 1),
        ("an unsupported level", Receipts, |g| {
            g.feature_level = redlatch_types::limits::LATEST_LEVEL + 1;
        }),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let most = changed_genesis(genesis(parties()), Constitution, |g| {
        g.constitution.set_policy_clauses(vec![landing_clause(); limits::POLICY_CLAUSES_MAX]);
    });
    World::before_genesis().ok(seal_genesis(&most));
}

/// A clause names at least one item of each kind, and at most as many as the limit allows.
#[test]
fn m1_i8_refuses_a_clause_with_an_empty_or_too_long_list() {
    type Clause = fn(&mut PolicyClause, usize);
    let lists: [Clause; 5] = [
        |c, n| c.action_classes = vec![ActionClass::Land; n],
        |c, n| c.risk_domains = vec![RiskClass::Low; n],
        |c, n| {
            let scope = c.resource_environment_scope[0].clone();
            c.resource_environment_scope = vec![scope; n];
        },
        |c, n| c.required_gates = vec![id("unit"); n],
        |c, n| c.runners = vec![key(RUNNER).public_key(); n],
    ];
    let mut world = World::new();
    for (index, list) in lists.into_iter().enumerate() {
        for n in [0, limits::SCOPES_MAX + 1] {
            let change = world.amendment(|c| {
                let mut clause = landing_clause();
                list(&mut clause, n);
                c.set_policy_clauses(vec![clause]);
            });
            let refused = world.refused_change(change);
            assert_eq!(refused, Refusal::KernelFloor, "list {index} of {n}");
        }
        let change = world.amendment(|c| {
            let mut clause = landing_clause();
            list(&mut clause, limits::SCOPES_MAX);
            c.set_policy_clauses(vec![clause]);
        });
        world.freeze_change(change);
    }
    let change = world.amendment(|c| {
        let mut clause = landing_clause();
        clause.action_classes.push(ActionClass::KeyChange);
        c.set_policy_clauses(vec![clause]);
    });
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
}

#[test]
fn a_roster_has_three_or_five_voters_and_four_verifiers_each_once() {
    let breaks: &[(&str, Stage, Change)] = &[
        ("epoch", PartyStage, |g| g.roster.roster_epoch = RosterEpoch(2)),
        ("four voters", PartyStage, |g| {
            g.roster.nodes.push(roster_node(4, NodeSeat::Voter));
        }),
        ("ten nodes", PartyStage, |g| g.roster.nodes.extend((4..=10).map(learner))),
        ("node 0", PartyStage, |g| g.roster.nodes[0].node_id = NodeId(0)),
        ("a node twice", PartyStage, |g| g.roster.nodes[1].node_id = NodeId(1)),
        ("a node's name twice", PartyStage, |g| g.roster.nodes[1].name = id("n1")),
        ("a verifier's name twice", PartyStage, |g| {
            g.roster.verifiers[1].verifier_id = id("va");
        }),
        ("an identifier twice", PartyStage, |g| g.roster.verifiers[1].identifier = 1),
        ("identifier 0", PartyStage, |g| g.roster.verifiers[0].identifier = 0),
        ("five verifiers", PartyStage, |g| {
            let mut fifth = g.roster.verifiers[3].clone();
            fifth.identifier = 5;
            fifth.verifier_id = id("ve");
            fifth.vote_key = key(160).public_key();
            fifth.witness_key = key(161).public_key();
            g.roster.verifiers.push(fifth);
        }),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let nine = changed_genesis(genesis(parties()), PartyStage, |g| {
        g.roster.nodes.extend((4..=9).map(learner));
    });
    World::before_genesis().ok(seal_genesis(&nine));
}

/// Adds subjects with different keys until there are `n`, in order.
fn add_subjects(g: &mut Genesis, n: usize) {
    let first = g.subjects[0].clone();
    for i in g.subjects.len()..n {
        let mut seed = [200; 32];
        seed[..8].copy_from_slice(&(i as u64).to_be_bytes());
        g.subjects.push(ClientIdentity {
            subject_id: id(&format!("s{i}")),
            public_key: SigningKey::from_seed(seed).public_key(),
            ..first.clone()
        });
    }
    g.subjects.sort_by(|a, b| a.subject_id.cmp(&b.subject_id));
}

/// Replaces the grants by `n` different ones.
fn set_grants(g: &mut Genesis, n: usize) {
    let first = g.grants[0].clone();
    g.grants = (1..=n as u64).map(|budget| AutonomyGrant { budget, ..first.clone() }).collect();
}

#[test]
fn refuses_a_genesis_with_invalid_subjects_or_grants() {
    let rename_gate = |g: &mut Genesis, name: &str| {
        // A subject without a grant and without an approval key.
        let gate = g.subjects.iter_mut().find(|s| s.subject_id == id("gate"));
        gate.expect("must be enrolled").subject_id = id(name);
        g.subjects.sort_by(|a, b| a.subject_id.cmp(&b.subject_id));
    };
    for name in ["va", "n1", "sentinel", "actuator", "owner", "journal"] {
        let mut record = genesis(parties());
        rename_gate(&mut record, name);
        let record = changed_genesis(record, Receipts, |_| {});
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{name}");
    }
    let breaks: &[(&str, Stage, Change)] = &[
        ("out of order", PartyStage, |g| g.subjects.swap(0, 1)),
        ("a grant twice", PartyStage, |g| g.grants[1] = g.grants[0].clone()),
        ("a grant of nobody", PartyStage, |g| g.grants[0].subject_id = id("nobody")),
        ("grant of another constitution", PartyStage, |g| {
            g.grants[0].constitution_epoch = ConstitutionEpoch(2);
        }),
        ("grant of another epoch", PartyStage, |g| g.grants[0].autonomy_epoch = AutonomyEpoch(1)),
        ("grant of the future", PartyStage, |g| g.grants[0].issued_at = g.created_at + 1),
        ("the root's key", PartyStage, |g| {
            g.subjects[0].public_key = g.kernel.pinned_external_root_key;
        }),
        ("a subject twice", PartyStage, |g| {
            let mut twin = g.subjects[0].clone();
            twin.public_key = key(160).public_key();
            g.subjects.insert(1, twin);
        }),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let mut with_grants = changed_genesis(production_genesis(), PartyStage, |g| g.grants = genesis(parties()).grants);
    for grant in &mut with_grants.grants {
        grant.autonomy_epoch = AutonomyEpoch(1);
    }
    let with_grants = changed_genesis(with_grants, Receipts, |_| {});
    assert_eq!(genesis_refusal(&with_grants), Refusal::BadGenesis, "grants in production");
}

/// A genesis with more records than the limits allow does not fit into one command.
#[test]
fn a_genesis_with_too_many_records_exceeds_the_command_size() {
    let more: [Change; 3] = [
        |g| add_subjects(g, limits::SUBJECTS_MAX + 1),
        |g| set_grants(g, limits::GRANTS_MAX + 1),
        |g| g.human_keys = vec![g.human_keys[0].clone(); limits::HUMAN_KEYS_MAX + 1],
    ];
    for change in more {
        let record = changed_genesis(genesis(parties()), PartyStage, change);
        assert_eq!(genesis_refusal(&record), Refusal::LimitExceeded);
    }
}

#[test]
fn m1_i12_refuses_a_genesis_with_invalid_approval_keys() {
    let breaks: &[(&str, Stage, Change)] = &[
        ("out of order", PartyStage, |g| g.human_keys.reverse()),
        ("the same twice", PartyStage, |g| g.human_keys[1] = g.human_keys[0].clone()),
        ("of nobody", PartyStage, |g| change_first_key(g, |k| k.subject_id = id("nobody"))),
        ("of an agent", PartyStage, |g| change_first_key(g, |k| k.subject_id = id("agent"))),
        ("revoked", PartyStage, |g| change_first_key(g, |k| k.revoked_at = Some(START))),
        ("rotated", PartyStage, |g| change_first_key(g, |k| k.rotated_at = Some(START))),
        ("not a point of the curve", PartyStage, |g| change_first_key(g, |k| k.public_key = Bytes(vec![4; 77]))),
        ("no credential", PartyStage, |g| change_first_key(g, |k| k.credential_id = Bytes(Vec::new()))),
        ("a long credential", PartyStage, |g| {
            change_first_key(g, |k| k.credential_id = Bytes(vec![1; limits::CREDENTIAL_ID_LEN_MAX + 1]));
        }),
        ("a credential of two persons", PartyStage, |g| {
            let other = g.human_keys[0].credential_id.clone();
            g.human_keys[1].credential_id = other;
            g.human_keys.sort_by_key(EnrolledKey::id);
        }),
        ("a key of two persons", PartyStage, |g| {
            let other = g.human_keys[0].public_key.clone();
            g.human_keys[1].public_key = other;
            g.human_keys.sort_by_key(EnrolledKey::id);
        }),
        ("a key in a file, not allowed", PartyStage, |g| {
            g.kernel.human_attestation_classes = vec![AttestationClass::Hardware];
        }),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let longest = changed_genesis(genesis(parties()), PartyStage, |g| {
        change_first_key(g, |k| k.credential_id = Bytes(vec![1; limits::CREDENTIAL_ID_LEN_MAX]));
    });
    World::before_genesis().ok(seal_genesis(&longest));
}

/// Changes the key of one person and keeps the order.
fn change_first_key(genesis: &mut Genesis, change: fn(&mut EnrolledKey)) {
    change(&mut genesis.human_keys[0]);
    genesis.human_keys.sort_by_key(EnrolledKey::id);
}

#[test]
fn m1_i18_checks_each_link_between_the_activations_of_a_genesis() {
    let breaks: &[(&str, Stage, Change)] = &[
        ("mode before", Receipts, |g| {
            g.activations[1].previous_mode_epoch_digest = digest("x");
        }),
        ("epoch before", Receipts, |g| {
            g.activations[1].previous_autonomy_epoch = AutonomyEpoch(0);
        }),
        ("constitution", Receipts, |g| {
            g.activations[1].target_constitution_digest = digest("x");
        }),
        ("kernel", Receipts, |g| g.activations[1].safety_kernel_digest = digest("x")),
        ("quorum policy", Receipts, |g| g.activations[1].quorum_policy_digest = digest("x")),
        ("constitution before", Receipts, |g| {
            g.activations[1].previous_constitution_digest = digest("x");
        }),
        ("constitution epoch before", Receipts, |g| {
            g.activations[1].previous_constitution_epoch = ConstitutionEpoch(0);
        }),
        ("issued late", Receipts, |g| {
            g.activations[1].issued_at = g.activations[1].activates_at + 1;
        }),
        ("active in the future", Receipts, |g| {
            g.activations[1].activates_at = g.created_at + 1;
        }),
        ("grants", Receipts, |g| g.activations[1].grants_digest = digest("x")),
        ("a mode that is not allowed", PartyStage, |g| {
            g.activations[1].activated_mode = Mode::FullAutonomy;
        }),
        ("no person first", PartyStage, |g| {
            g.activations[0].activated_mode = Mode::PolicyAutonomous;
        }),
        ("a skipped epoch", PartyStage, |g| {
            g.activations[1].activated_autonomy_epoch = AutonomyEpoch(3);
            for grant in &mut g.grants {
                grant.autonomy_epoch = AutonomyEpoch(3);
            }
        }),
        ("a third activation", PartyStage, |g| {
            let mut third = g.activations[1].clone();
            third.previous_autonomy_epoch = AutonomyEpoch(2);
            third.activated_autonomy_epoch = AutonomyEpoch(3);
            g.activations.push(third);
            for grant in &mut g.grants {
                grant.autonomy_epoch = AutonomyEpoch(3);
            }
        }),
        ("no activation", PartyStage, |g| {
            g.activations.clear();
            g.grants.clear();
        }),
    ];
    for (case, stage, change) in breaks {
        let record = changed_genesis(genesis(parties()), *stage, *change);
        assert_eq!(genesis_refusal(&record), Refusal::BadGenesis, "{case}");
    }
    let second = changed_genesis(production_genesis(), PartyStage, |g| {
        let mut second = genesis(parties()).activations[1].clone();
        second.grants_digest = Digest::ZERO;
        g.activations.push(second);
    });
    assert_eq!(genesis_refusal(&second), Refusal::BadGenesis, "a second one in production");
}

#[test]
fn refuses_a_genesis_that_is_signed_for_another_scope() {
    let record = genesis(parties());
    let mut scope = record.scope();
    scope.organism_epoch = 2;
    let sealed = Envelope::sign(scope, &key(ROOT), &record);
    let command = redlatch_types::command::RawCommand::Bootstrap(sealed);
    assert_eq!(World::before_genesis().refused(command), Refusal::Unauthorized);
}

/// An act of the root, after `change` has altered it, with matching pins.
fn root_act_with_pins(world: &World, change: fn(&mut RootAct)) -> RootAct {
    let mut act = root_act(world, change);
    pin_parties(&mut act.kernel, &act.roster);
    act
}

#[test]
fn m1_i21_enforces_each_rule_for_an_act_of_the_root() {
    type Act = fn(&mut RootAct);
    let breaks: &[(&str, Act)] = &[
        ("seats", |a| a.kernel.minimum_verifier_seats = 3),
        ("five seats of four", |a| a.kernel.minimum_verifier_seats = 5),
        ("a weak key", |a| {
            a.roster.nodes[0].log_key = PublicKey([0; 32]);
            a.roster.nodes[0].log_key.0[0] = 1;
        }),
        ("a key in two places", |a| a.roster.actuator.key = a.roster.sentinel.key),
        ("a key of a subject", |a| a.roster.sentinel.key = key(AGENT).public_key()),
        ("the new root's key", |a| a.kernel.pinned_external_root_key = key(70).public_key()),
        ("a name twice", |a| a.roster.actuator.name = id("sentinel")),
        ("a node's name twice", |a| a.roster.nodes[1].name = id("n1")),
        ("two voters", |a| a.roster.nodes[0].seat = NodeSeat::Learner),
        ("ten nodes", |a| a.roster.nodes.extend((4..=10).map(learner))),
        ("one failure domain", |a| {
            for verifier in &mut a.roster.verifiers {
                verifier.failure_domain = id("east");
            }
        }),
        ("the end of a chain that continues", |a| {
            a.roster.sentinel.key = key(SENTINEL).public_key();
        }),
    ];
    let mut world = World::new();
    for (case, change) in breaks {
        let act = sealed_root_act(&world, &root_act_with_pins(&world, *change), ROOT);
        assert_eq!(world.refused(act), Refusal::KernelFloor, "{case}");
    }
    let pins: &[(&str, Act)] = &[
        ("verifiers", |a| a.kernel.verifier_binary_digest = digest("x")),
        ("actuator", |a| {
            a.kernel.safety_actuator_identity_binary_policy_digest = digest("x");
        }),
    ];
    for (case, change) in pins {
        let mut act = root_act_with_pins(&world, |_| {});
        change(&mut act);
        let act = sealed_root_act(&world, &act, ROOT);
        assert_eq!(world.refused(act), Refusal::KernelFloor, "{case}");
    }
    let nine = root_act_with_pins(&world, |a| a.roster.nodes.extend((4..=9).map(learner)));
    let act = sealed_root_act(&world, &nine, ROOT);
    world.ok(act);
}

/// The owner of the old key can send another RED between draft and act. The act must replace the
/// old sentinel all the same.
#[test]
fn m1_i32_an_act_may_name_an_old_outbox_root_that_is_out_of_date() {
    let mut world = World::new();
    let without_root = root_act(&world, |act| act.old_outbox_root = None);
    let without_root = sealed_root_act(&world, &without_root, ROOT);
    assert_eq!(world.refused(without_root), Refusal::KernelFloor);
    let drafted = root_act(&world, |_| {});
    let mut old_sentinel = Outbox::new();
    let red = old_sentinel.red(&world, &RedScope::Subject(id("other")));
    world.latch(red);
    world.ok(sealed_root_act(&world, &drafted, ROOT));
    assert_eq!(world.governance().roster.sentinel, drafted.roster.sentinel);
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(0));
}

/// An act replaces only what it names. The constitution then names the new parties.
#[test]
fn an_act_of_the_root_replaces_what_it_names_and_nothing_else() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Subject(id("other")));
    world.latch(red);
    let act = root_act_with_pins(&world, |a| {
        a.roster.sentinel.key = key(SENTINEL).public_key();
        a.old_outbox_root = None;
        a.roster.actuator.key = key(71).public_key();
    });
    let act = sealed_root_act(&world, &act, ROOT);
    world.ok(act);
    assert_eq!(world.state.authority.outbox.root, Some(outbox.root));
    let governance = world.governance();
    let epoch = &governance.epoch;
    assert_eq!(epoch.constitution_digest, governance.constitution.digest());
    assert_eq!(epoch.constitution_epoch, ConstitutionEpoch(2));
    assert_eq!(epoch.effective_at, world.now());
    assert!(world.governance().quorum_key.is_some(), "the same verifiers");
    let act = root_act_with_pins(&world, |a| {
        a.number = 2;
        a.roster.sentinel.key = key(SENTINEL).public_key();
        a.roster.sentinel.name = id("watcher");
        a.old_outbox_root = None;
        a.roster.verifiers[0].failure_domain = id("elsewhere");
    });
    let act = sealed_root_act(&world, &act, ROOT);
    world.ok(act);
    let governance = world.governance();
    assert!(governance.quorum_key.is_none(), "other verifiers");
    let spec = governance.constitution.independence_spec;
    assert_eq!(spec.nonvoting_sentinel_id, id("watcher"));
    assert_eq!(spec.four_voting_verifier_principals, seats(&governance.roster));
    assert_eq!(governance.epoch.quorum_key_epoch, KeyEpoch(0));
}
