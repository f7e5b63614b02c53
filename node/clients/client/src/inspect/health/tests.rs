//! Each problem that the verdict names, and its effect.

use std::collections::BTreeMap;

use redlatch_kit::id;
use redlatch_types::Digest;
use redlatch_types::records::{CheckRule, Mode, Text};

use super::*;
use crate::answer::{OutboxEntry, PendingRollback, UnlistedBuild};

/// The facts about an organism.
struct Facts {
    status: OrganismStatus,
    rules: InForce,
    observed: ServiceObservations,
}

impl Facts {
    /// Everything runs. The repository `demo` has a relay and a check. The caller may ask only the nodes.
    fn healthy() -> Facts {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
        rules.relayed.insert("demo".to_owned());
        rules.constitution.checks.push(CheckRule {
            repository: id("demo"),
            name: id("test"),
            ref_prefixes: vec![Text::lossy("refs/heads/")],
            command: Text::lossy("true"),
            time_limit_seconds: 1,
            runners: vec![id("runner")],
            defining_paths: Vec::new(),
            options: redlatch_types::records::CheckOptions::NONE,
            terms: redlatch_types::records::CheckTerms::default(),
        });
        let node = |role: &str| NodeStatusView {
            name: role.to_owned(),
            role: role.to_owned(),
            clock_fit: true,
            ..NodeStatusView::default()
        };
        let status = OrganismStatus {
            nodes: ["leader", "follower", "follower"].map(node).into(),
            quorum_key_epoch: 1.into(),
            stop_path_proven: true,
            ..OrganismStatus::default()
        };
        let all = parties(&status, Some(&rules), &ServiceObservations::default());
        let observed = ServiceObservations {
            last_calls: all.iter().map(|it| (it.id(), 0)).collect(),
            knows_all_calls: true,
            ..ServiceObservations::default()
        };
        Facts { status, rules, observed }
    }

    fn silence(&mut self, party: &str) {
        self.observed.last_calls.insert(party.to_owned(), 180_000);
    }

    fn report(&mut self, party: &str) -> &mut v1::PartyReport {
        self.observed.reports.entry(party.to_owned()).or_default()
    }

    fn fault(&mut self, party: &str, repository: &str, is_blocking: bool) {
        let fault =
            v1::Fault { repository: repository.into(), text: "fails".into(), is_blocking, ..Default::default() };
        self.report(party).faults.push(fault);
    }

    fn judge_nothing(&mut self, verifiers: &[&str]) {
        for it in verifiers {
            self.report(&format!("verifier/{it}")).judged = Some(v1::Judged::default());
        }
    }

    fn drift(&mut self, kind: &str, text: &str) {
        self.status.drifts.push(RepositoryDrift {
            repository: "demo".to_owned(),
            kind: kind.to_owned(),
            text: text.to_owned(),
            moved: None,
        });
    }

    fn hold(&mut self, held: &[&str], sentinel: &str) {
        self.observed.hold = Some(SourceReply::Seen(HoldView {
            held: held.iter().map(ToString::to_string).collect(),
            sentinel: sentinel.to_owned(),
            seen_outbox_epoch: 0.into(),
        }));
    }

    fn revoke(&mut self, name: &str) {
        let mut subjects = self.rules.subjects.iter_mut();
        let subject = subjects.find(|it| it.subject_id.as_str() == name);
        subject.unwrap().revoked_at = Some(1);
    }
}

/// Checks the state after a change, and that the worst problem contains `words`. Empty words mean no problem.
#[track_caller]
fn expect(state: OrganismState, words: &str, change: impl FnOnce(&mut Facts)) {
    let mut facts = Facts::healthy();
    change(&mut facts);
    facts.status.judge(Some(&facts.rules), &facts.observed);
    let problems = &facts.status.problems;
    assert_eq!(facts.status.state, state, "{problems:#?}");
    assert_eq!(problems.is_empty(), words.is_empty(), "{problems:#?}");
    let worst = problems.first().map_or("", |it| &it.text);
    assert!(worst.contains(words), "{problems:#?}");
}

#[track_caller]
fn unavailable(words: &str, change: impl FnOnce(&mut Facts)) {
    expect(OrganismState::Unavailable, words, change);
}

#[test]
fn a_held_organism_is_not_green_and_names_the_next_step() {
    let hold = |it: &mut Facts| it.rules.feature_level = redlatch_types::limits::WORK_LEVEL - 1;
    unavailable("is held at feature level 10", hold);
    let mut facts = Facts::healthy();
    hold(&mut facts);
    facts.status.stops.insert("latch 1".to_owned());
    facts.status.judge(Some(&facts.rules), &facts.observed);
    let steps = Vec::from_iter(facts.status.problems.iter().map(|it| it.next.as_str()));
    assert_eq!(
        (facts.status.state, steps),
        (OrganismState::Stopped, vec!["See redlatch red show", "Run redlatch upgrade check"])
    );
}

#[test]
fn any_overdue_routine_of_any_service_needs_attention() {
    for party in ["gate/gate", "verifier/v1", "runner/runner", "operator/console"] {
        expect(OrganismState::Attention, "cannot do a new task", |it| {
            let fault = v1::Fault { routine: "new".into(), text: "cannot do a new task".into(), ..Default::default() };
            it.report(party).faults.push(fault);
        });
    }
}

#[test]
fn a_failed_backup_and_a_silent_gate_service_need_attention() {
    expect(OrganismState::Attention, "has failed: no space", |it| {
        it.report("agent/watcher").backup_error = "no space".into()
    });
    expect(OrganismState::Attention, "no drift is noticed", |it| {
        it.rules.relayed.clear();
        it.report("gate/gate").silent_ms = 180_000;
    });
}

#[test]
fn an_open_red_is_a_stop_before_any_node_knows_it() {
    let stopped = |change: fn(&mut Facts)| expect(OrganismState::Stopped, "has signed a RED", change);
    stopped(|it| it.report("sentinel/sentinel").open_reds = 1);
    stopped(|it| it.hold(&[], "red_outstanding"));
    stopped(|it| {
        let red = OutboxEntry {
            ordered_by: None,
            ordered_at: None,
            outbox_epoch: None,
            scope: "everything".to_owned(),
            reason: String::new(),
            progress: "chained".to_owned(),
            latch: None,
        };
        it.observed.outbox = Some(SourceReply::Seen(OutboxReport {
            head: 1.into(),
            health: String::new(),
            open: vec![red],
            raised_for: Vec::new(),
        }));
        it.status.nodes.clear();
    });
    expect(OrganismState::Stopped, "blocks everything", |it| {
        it.hold(&["everything"], "beating");
    });
}

#[test]
fn an_open_rollback_is_a_stop_that_names_its_resource() {
    let rollback = |state: &str| PendingRollback {
        latch: 1.into(),
        intent: String::new(),
        resource: "demo:main".to_owned(),
        state: state.to_owned(),
    };
    expect(OrganismState::Stopped, "rollback of demo:main", |it| {
        it.status.rollbacks.push(rollback("ordered"));
    });
    expect(OrganismState::Green, "", |it| {
        it.status.rollbacks.push(rollback("done"));
    });
}

#[test]
fn a_sentinel_or_actuator_that_anyone_misses_is_an_outage() {
    let sentinel = "sentinel/sentinel";
    unavailable("sentinel is silent for 3 min", |it| it.silence(sentinel));
    unavailable("silent for the actuator", |it| it.hold(&[], "silent"));
    unavailable("silent for the leader", |it| {
        it.report(sentinel).unreached_ms = 21_000;
    });
    unavailable("not ready (why)", |it| it.report(sentinel).unready = "why".into());
    unavailable("actuator/actuator is down", |it| {
        it.observed.down.insert("actuator/actuator".to_owned());
    });
    expect(OrganismState::Green, "", |it| it.report(sentinel).unreached_ms = 2_000);
}

#[test]
fn a_repository_needs_its_gate_and_a_runner_for_each_check() {
    let relay = "nothing lands in demo: the gate gate is silent";
    unavailable(relay, |it| it.silence("gate/gate"));
    unavailable("no gate is enrolled", |it| it.revoke("gate"));
    unavailable("its admission has ended", |it| {
        let gate = it.rules.subjects.iter_mut().find(|it| it.subject_id == id("gate"));
        gate.unwrap().admission = Some(redlatch_kit::journal::admission("gate", "gate", &[], 0));
    });
    unavailable("cannot read it", |it| it.drift("unknown", RELAY_UNREACHED));
    let runner = "the runner runner for the check test is silent";
    unavailable(runner, |it| it.silence("runner/runner"));
    unavailable("no runner is enrolled", |it| it.revoke("runner"));
    // Hooks and other runners call only when they are used.
    expect(OrganismState::Green, "", |it| {
        it.rules.relayed.clear();
        it.rules.constitution.checks.clear();
        it.silence("gate/gate");
        it.silence("runner/runner");
    });
}

#[test]
fn verifiers_of_three_domains_must_run_vote_and_judge() {
    expect(OrganismState::Green, "verifier vb: silent", |it| it.silence("verifier/vb"));
    expect(OrganismState::Green, "", |it| it.judge_nothing(&["va"]));
    unavailable("too few verifiers run", |it| {
        let verifiers = &mut it.rules.roster.verifiers;
        verifiers[0].failure_domain = verifiers[1].failure_domain.clone();
        it.silence("verifier/vc");
    });
    unavailable("can vote without va, vb", |it| {
        it.silence("verifier/va");
        it.report("verifier/vb").unready = "it cannot vote".to_owned();
    });
    unavailable("no quorum key", |it| it.status.quorum_key_epoch.0 = 0);
    unavailable("judge it without va, vd", |it| it.judge_nothing(&["va", "vd"]));
    expect(OrganismState::Green, "only persons can decide in demo", |it| {
        it.rules.epoch.active_mode = Mode::HumanGated;
        it.judge_nothing(&["va", "vd"]);
    });
}

#[test]
fn any_three_verifiers_suffice_on_one_server() {
    let on_one_server = |facts: &mut Facts| {
        facts.rules.kernel.set_one_server(&[]);
        facts.rules.roster.verifiers.iter_mut().for_each(|it| it.failure_domain = id("one-server"));
        facts.silence("verifier/vb");
    };
    expect(OrganismState::Green, "verifier vb: silent", on_one_server);
    unavailable("too few verifiers run: 3 are needed", |it| {
        on_one_server(it);
        it.silence("verifier/vc");
    });
}

#[test]
fn believes_the_nodes_about_what_keeps_landings_back() {
    unavailable("no majority", |it| it.status.nodes[0].role.clear());
    unavailable("is full", |it| it.status.nodes[0].disk = "disk full".into());
    unavailable("stop path", |it| it.status.stop_path_proven = false);
    unavailable("constitution has expired", |it| {
        it.rules.constitution.expires_at = Some(0);
    });
    let all = |facts: &mut Facts, change: fn(&mut NodeStatusView)| facts.status.nodes.iter_mut().for_each(change);
    unavailable("witness", |it| all(it, |node| node.witnesses_missing = true));
    unavailable("sign", |it| all(it, |node| node.degraded = "fork".into()));
    expect(OrganismState::Green, "too few witnesses", |it| {
        it.status.nodes[0].witnesses_missing = true;
    });
    expect(OrganismState::Green, "wrong clock", |it| {
        it.status.nodes[0].clock_fit = false;
        (it.status.stop_path_age_ms, it.status.stop_path_proven) = (Some(400_000.into()), false);
    });
    let Facts { mut status, observed, .. } = Facts::healthy();
    status.judge(None, &observed);
    assert_eq!(status.state, OrganismState::Unavailable, "without the rules");
}

#[test]
fn what_is_unknown_of_a_protection_or_a_party_is_no_problem() {
    expect(OrganismState::Green, "", |it| it.drift("unknown", "may not read the rules"));
    expect(OrganismState::Green, "drift in demo", |it| it.drift("moved", ""));
    expect(OrganismState::Green, "", |it| it.observed = ServiceObservations::default());
}

#[test]
fn a_build_is_a_problem_only_if_it_is_certainly_unlisted() {
    let mut world = redlatch_kit::World::new();
    let authority = &mut world.state.authority;
    let reported = BTreeMap::from([(id("vb"), "<no digest>".to_owned())]);
    for (level, list, expected, words) in [
        (8, vec![], None, ""),
        (9, vec![], Some(false), ""),
        (9, vec![Digest::of(b"listed")], Some(true), "vb: unlisted build"),
    ] {
        let governance = authority.governance.as_mut().unwrap();
        (governance.feature_level, governance.roster.builds.verifiers) = (level, list);
        let own = governance.roster.nodes[0].node_id;
        let found = redlatch_model::builds::unlisted(authority, own, "unknown", &reported);
        assert_eq!(found.first().map(|it| it.is_certain), expected);
        expect(OrganismState::Green, words, |it| {
            it.status.unlisted_builds = found.into_iter().map(Into::into).collect();
        });
    }
}

#[test]
fn refused_builds_are_an_outage_only_if_too_few_parties_remain() {
    for (state, role, names) in [
        (OrganismState::Green, "node", "n1"),
        (OrganismState::Unavailable, "node", "n1 n2"),
        (OrganismState::Green, "verifier", "va"),
        (OrganismState::Unavailable, "verifier", "va vb"),
    ] {
        expect(state, "the boot policy refuses", |it| {
            it.rules.kernel.verified_boot_policy_digest = BootPolicy::Refuse.digest();
            let build = |name: &str| UnlistedBuild {
                role: role.into(),
                name: name.into(),
                build_id: String::new(),
                is_certain: true,
            };
            it.status.unlisted_builds = names.split(' ').map(build).collect();
        });
    }
}

#[test]
fn counts_the_problems_of_each_effect_for_alerts() {
    let text = metrics(&[Problem::unavailable("", "")]);
    for line in ["{effect=\"stopped\"} 0\n", "{effect=\"unavailable\"} 1\n"] {
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn a_fault_is_an_outage_only_if_no_other_service_can_do_the_work() {
    unavailable("nothing lands in demo: the gate gate fails", |it| it.fault("gate/gate", "demo", true));
    unavailable("the runner runner for the check test fails", |it| it.fault("runner/runner", "demo", true));
    expect(OrganismState::Green, "in demo, the runner runner fails", |it| {
        let mut spare = it.rules.subjects.iter().find(|it| it.subject_id == id("runner")).unwrap().clone();
        spare.subject_id = id("spare");
        it.rules.subjects.push(spare);
        it.rules.constitution.checks[0].runners.push(id("spare"));
        it.observed.last_calls.insert("runner/spare".to_owned(), 0);
        it.fault("runner/runner", "demo", true);
    });
    expect(OrganismState::Green, "the verifier va fails", |it| it.fault("verifier/va", "demo", true));
    unavailable("can fetch it without va, vb", |it| {
        it.fault("verifier/va", "", true);
        it.silence("verifier/vb");
    });
    expect(OrganismState::Green, "", |it| it.fault("runner/runner", "retired", true));
    expect(OrganismState::Green, "", |it| it.fault("client/agent", "demo", true));
}

#[test]
fn a_stalled_or_moved_branch_is_an_outage_and_a_warning_is_none() {
    unavailable("in demo, fails", |it| it.fault("node/leader", "demo", true));
    unavailable("in demo, refs/heads/main has moved", |it| it.drift("moved", "refs/heads/main has moved"));
    expect(OrganismState::Green, "drift in demo", |it| it.drift("moved", "refs/tags/v1 has moved"));
    expect(OrganismState::Green, "in demo, fails", |it| it.fault("node/leader", "demo", false));
    expect(OrganismState::Green, "the gate gate fails", |it| it.fault("gate/gate", "demo", false));
    expect(OrganismState::Green, "actuator: nearly full", |it| {
        it.report("actuator/actuator").disk = "nearly full".into()
    });
}

#[test]
fn the_metrics_name_dead_parties_certificates_and_the_backup() {
    let mut facts = Facts::healthy();
    facts.silence("verifier/va");
    facts.report("client/anna").certificate = Some(v1::Certificate { expires_at_ms: 7, ..Default::default() });
    let text = party_metrics(&parties(&facts.status, Some(&facts.rules), &facts.observed), &facts.observed, Some(9));
    for line in [
        "is_down{name=\"va\",role=\"verifier\"} 1\n",
        "is_down{name=\"vb\",role=\"verifier\"} 0\n",
        "expiry_milliseconds{holder=\"client/anna\"} 7\n",
        "backup_age_milliseconds 9\n",
    ] {
        assert!(text.contains(line), "{text}");
    }
}
