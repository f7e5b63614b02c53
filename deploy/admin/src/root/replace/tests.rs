//! Tests which enrolments get a seat, and what a new sentinel's host gets.

use redlatch_types::records::AddedPin;
use redlatch_types::{Digest, SigningKey};

use super::*;
use crate::found::{BootChoice, samples};
use crate::root::draft::ActChanges;

fn root() -> SigningKey {
    SigningKey::from_seed([9; 32])
}

fn act_for(bundle: &Bundle, successors: &Successors, level: u64) -> Result<RootAct, Failure> {
    let rules = InForce::of_genesis(bundle.genesis.clone()).expect("a mode");
    let mut act = ActChanges::with_reason("burnt").base_act(&rules, 0)?;
    successors.put_into_roster(&mut act, &rules.roster, JournalTreeHead { size: 1, root: Digest::ZERO }, level)?;
    Ok(act)
}

#[test]
fn a_new_node_gets_a_number_that_no_node_has_had() {
    let parties = vec![samples::party(21, PartyRole::Node, "n3"), samples::party(20, PartyRole::Node, "n1")];
    let successors = Successors { highest_node_id: 7, ..Successors::of(parties).expect("two parties") };
    let act = act_for(&samples::bundle(&samples::plan(), &root()), &successors, REPLACEMENT_LEVEL).expect("an act");
    let nodes = Vec::from_iter(act.roster.nodes.iter().map(|it| (it.name.as_str(), it.node_id.0)));
    assert_eq!(nodes, [("n2", 2), ("n1", 8), ("n3", 9)]);
    assert!(successors.parties_cut_off(&act.roster).is_empty());
    let all = [successors.parties, vec![samples::party(22, PartyRole::Node, "n2")]].concat();
    assert_eq!(Successors::of(all).expect("three parties").parties_cut_off(&act.roster).len(), 6);
}

#[test]
fn only_the_growth_from_one_server_changes_failure_domains() {
    let mut bundle = samples::bundle(&samples::plan(), &root());
    let moved = vec![samples::party(20, PartyRole::Verifier, "v2"), samples::party(21, PartyRole::Verifier, "v3")];
    let successors = Successors { growth: "a".parse().ok(), ..Successors::of(moved).expect("two parties") };
    let refused = act_for(&bundle, &successors, REPLACEMENT_LEVEL).expect_err("separate servers");
    assert!(refused.text.contains("already runs"), "{refused}");
    bundle.genesis = redlatch_journal::founding::on_one_server(bundle.genesis, &[]);
    let act = act_for(&bundle, &successors, REPLACEMENT_LEVEL).expect("an act");
    let domains = Vec::from_iter(act.roster.verifiers.iter().map(|it| it.failure_domain.as_str()));
    assert_eq!(domains, ["a", "site-v2", "site-v3", "a"]);
    assert!(act_for(&bundle, &Successors { growth: None, ..successors }, REPLACEMENT_LEVEL).is_err());
}

#[test]
fn refuses_an_enrolment_that_cannot_take_a_seat() {
    let bundle = samples::bundle(&samples::plan(), &root());
    let verifier = |number| samples::party(number, PartyRole::Verifier, "v1");
    for (parties, level, reason) in [
        (vec![verifier(20)], REPLACEMENT_LEVEL - 1, "needs feature level 11"),
        (vec![verifier(4)], REPLACEMENT_LEVEL, "a key that is in use"),
        (vec![verifier(20), verifier(21)], REPLACEMENT_LEVEL, "two different enrolments"),
        (vec![Enrolment { domain: "site-v2".to_owned(), ..verifier(20) }], REPLACEMENT_LEVEL, "domain site-v1"),
        (vec![samples::party(20, PartyRole::Sentinel, "second")], REPLACEMENT_LEVEL, "no seat"),
        (vec![samples::party(20, PartyRole::Runner, "runner")], REPLACEMENT_LEVEL, "no seat"),
    ] {
        let refused = Successors::of(parties).and_then(|it| act_for(&bundle, &it, level)).expect_err(reason);
        assert!(refused.text.contains(reason), "{refused}");
    }
}

#[test]
fn warns_of_a_new_node_or_verifier_whose_build_is_refused() {
    let listed = samples::party(20, PartyRole::Node, "n1");
    let other = Enrolment { build: "0b".repeat(32), ..samples::party(21, PartyRole::Verifier, "v1") };
    let remedy = format!("propose builds --verifier {} after this act is in force and persons have reset", other.build);
    let mut plan = samples::plan();
    plan.builds = ["node", "verifier"].map(|it| (it.to_owned(), vec![listed.build.clone()])).into();
    let successors = Successors::of(vec![listed, other]).expect("two parties");
    for (choice, count) in [(BootChoice::Alarm, 0), (BootChoice::Refuse, 1)] {
        plan.boot_policy = Some(choice);
        let act = act_for(&samples::bundle(&plan, &root()), &successors, REPLACEMENT_LEVEL).expect("an act");
        let warnings = successors.refused_build_warnings(&act);
        assert!(warnings.len() == count && warnings.iter().all(|it| it.ends_with(&remedy)), "{warnings:?}");
    }
}

#[test]
fn a_new_sentinel_gets_the_latest_builds_and_the_whole_policy() {
    let old_build = "09".repeat(32);
    let mut plan = samples::plan();
    plan.builds.insert("sentinel".to_owned(), vec![old_build.clone()]);
    let bundle = samples::bundle(&plan, &root());
    let sentinel = samples::party(20, PartyRole::Sentinel, "sentinel");
    let list = Bytes(format!("{old_build}\n{}\n", sentinel.build).into_bytes());
    let mut successors = Successors::of(vec![sentinel]).expect("one party");
    let mut act = act_for(&bundle, &successors, REPLACEMENT_LEVEL).expect("an act");
    let refusal = |it: &Successors, act: &RootAct| it.pinned_texts(&act.roster).expect_err("refused").text;
    assert!(refusal(&successors, &act).contains("list of builds"));
    successors.learn_file(bundle.envelope.to_canonical()).expect("a bundle");
    assert!(refusal(&successors, &act).contains("is not pinned"));

    act.roster.sentinel.added_builds.push(Digest::of(&list.0));
    let party = act.roster.sentinel.name.clone();
    act.added_builds.push(AddedPin { party, earlier: Bytes(Vec::new()), later: list.clone() });
    successors.learn_act(&Envelope::try_sign(bundle.genesis.scope(), &root(), &act).expect("signed"));
    assert_eq!(successors.pinned_texts(&act.roster).expect("all texts")[0], list);

    let policy = format!("cedar = '{}'\nsignals = []\n[rules]\n[[tripwires]]\nname = 'wire'\n", Digest::of(b"permit"));
    act.roster.sentinel.pin_policy(Digest::of(policy.as_bytes()));
    successors.learn_file(policy.into_bytes()).expect("a text");
    assert!(refusal(&successors, &act).contains("Cedar"));
    successors.learn_file(b"permit".to_vec()).expect("a text");
    let texts = successors.pinned_texts(&act.roster).expect("all texts");
    let pinned = PinnedFiles::find(PartyRole::Sentinel, &act.roster, &texts).expect("all texts");
    let settings =
        "builds = './builds.txt'\n[rules]\npolicies = './policies.cedar'\n[[rules.tripwires]]\nname = 'wire'";
    assert_eq!(pinned.settings, settings.parse::<toml::Table>().expect("TOML"));
    assert_eq!(pinned.files, [("builds.txt", list.0), ("policies.cedar", b"permit".to_vec())]);
}
