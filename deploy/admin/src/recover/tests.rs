//! Tests of `collect` and `draft` together, without nodes: the journal is decided here.

use std::collections::BTreeMap;

use clap::Parser;
use redlatch_base::file::{self, Access};
use redlatch_client::snapshot;
use redlatch_kit::history::{History, Signer};
use redlatch_kit::{
    MAIN, NO_COMMIT, ROOT, VERIFIERS, World, growth_act, heads, key, one_server_genesis, recovery_act, root_act,
    sealed_root_act,
};
use redlatch_tiles::TileFolder;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::in_force::RootInForce;
use redlatch_types::records::{ClientIdentity, JournalRecovery, ReplacedPersons, RootAct};
use redlatch_types::{Canonical, SubjectId};

use super::collect::{RecoveryBasis, VerifiedBackup};
use super::draft::{check, draft};
use super::known::KnownFacts;
use super::survivors::{RememberedRevocation, SurvivorAnswers};
use super::tail::SurvivorTail;
use crate::root::draft::ActChanges;

/// The options of `collect` that name what people know.
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    known: KnownFacts,
}

fn save(folder: &TileFolder, world: &World) {
    let head = heads::head(world, VERIFIERS.len());
    snapshot::store(folder, &world.leaves, &head, &heads::rosters(world)).expect("saved");
}

/// A new folder with this journal.
fn saved(world: &World) -> (tempfile::TempDir, TileFolder) {
    let place = tempfile::tempdir().expect("a folder");
    let folder = TileFolder::new(place.path());
    save(&folder, world);
    (place, folder)
}

fn backup(folder: &TileFolder) -> VerifiedBackup {
    VerifiedBackup::read(folder.path(), &redlatch_client::Reporter::default()).expect("a good backup")
}

/// The act of the root that follows from what was collected. The nodes accept it.
fn drafted(folder: &TileFolder) -> RootAct {
    let RecoveryBasis { state, findings } = backup(folder).into_basis().expect("collected");
    let changes = ActChanges::with_reason("the nodes burnt");
    let draft = draft(&state, &findings, &changes, &[], None).expect("sound");
    check(state, &draft).expect("the nodes must accept it");
    draft.act
}

/// Collects the leaves of one survivor, and what people know. Returns the act that follows.
fn collected(folder: &TileFolder, survivor: &[Vec<u8>], known: &KnownFacts) -> RootAct {
    let answers =
        SurvivorAnswers { tails: vec![SurvivorTail::applied(survivor.to_vec())], ..SurvivorAnswers::default() };
    let collected = backup(folder).collect(answers, &[], known);
    collected.expect("nothing contradicts the backup");
    drafted(folder)
}

/// The recovery of an act, which must follow for a client that knows only the genesis.
fn recovery(world: &World, act: RootAct) -> JournalRecovery {
    let recovery = act.recovery.expect("a recovery");
    let Some(Event::Bootstrapped { genesis, .. }) = world.events.first() else {
        panic!("a journal must begin with its genesis")
    };
    let followed = RootInForce::of_genesis(genesis).before(&recovery);
    followed.expect("every client must be able to follow");
    recovery
}

#[test]
fn names_an_act_of_the_root_that_only_survivors_have() {
    let mut world = World::new();
    let (_place, folder) = saved(&world);
    let size = world.leaves.len();
    let act = root_act(&world, |_| {});
    let command = sealed_root_act(&world, &act, ROOT);
    world.ok(command);
    let drafted = collected(&folder, &world.leaves[size..], &KnownFacts::default());
    assert_eq!(drafted.roster.sentinel, act.roster.sentinel);
    let recovery = recovery(&world, drafted);
    assert_eq!((recovery.root_acts, recovery.earlier_acts.len()), (1, 1));
}

#[test]
fn a_second_loss_before_the_next_backup_leads_to_a_third_history() {
    let mut world = World::new();
    let (with_survivor, without) = (saved(&world), saved(&world));
    let act = recovery_act(&world, |_| {});
    let file = without.0.path().join("act.signed");
    let signed = act.envelope().to_canonical();
    file::replace_file(&file, &signed, Access::Public).expect("written");
    let begun = world.state.begin_history(&act);
    let leaves = begun.expect("the act must follow").leaves;

    let by_survivor = collected(&with_survivor.1, &leaves, &KnownFacts::default());
    let file = file.display().to_string();
    let known = Arguments::parse_from(["collect", "--act", &file]).known;
    let by_act = collected(&without.1, &[], &known);
    assert_eq!(by_act, by_survivor);
    let recovery = recovery(&world, by_act);
    assert_eq!((recovery.history, recovery.kept), (2, world.state.size_and_root()));
}

#[test]
fn a_backup_from_one_server_keeps_the_growth_and_counts_later_heads() {
    let genesis = one_server_genesis();
    let mut world = World::founded_by(&genesis);
    let (_place, folder) = saved(&world);
    let growth = growth_act(&world, |_| {});
    let kernel = &growth.record().kernel;
    let begun = world.state.begin_history(&growth).expect("the act must follow").leaves;
    let with_lost_leaf = [world.leaves.clone(), begun.clone(), vec![b"lost".to_vec()]].concat();
    let size = with_lost_leaf.len() as u64;
    let signers = [4, 5].map(|n| Signer { name: format!("n{n}"), keys: [key(100 + n), key(110 + n)] });
    let head = History::of(genesis.origin().under(kernel, 1), with_lost_leaf, signers).head(size);

    let answers = SurvivorAnswers {
        tails: vec![SurvivorTail::applied(begun)],
        tree_heads: vec![head],
        ..SurvivorAnswers::default()
    };
    backup(&folder).collect(answers, &[], &KnownFacts::default()).expect("nothing contradicts the backup");
    let act = drafted(&folder);
    assert_eq!(act.kernel, *kernel);
    let recovery = recovery(&world, act);
    assert_eq!((recovery.history, recovery.last_seen.size), (2, size));
}

#[test]
fn a_backup_that_grows_after_collect_changes_nothing() {
    let mut world = World::new();
    let (_place, folder) = saved(&world);
    let size = world.leaves.len();
    world.land(MAIN, NO_COMMIT, 7);
    let before = collected(&folder, &world.leaves[size..], &KnownFacts::default());
    save(&folder, &world);
    assert_eq!(drafted(&folder), before);
}

#[test]
fn a_node_whose_removal_is_lost_does_not_return() {
    let world = World::new();
    let (_place, folder) = saved(&world);
    let mut last = world.governance().roster;
    last.roster_epoch = last.roster_epoch.next();
    last.nodes[2] = redlatch_kit::roster_node(4, last.nodes[2].seat);
    let known = KnownFacts::default();
    let rosters = [last.clone(), world.governance().roster];
    let collected = backup(&folder).collect(SurvivorAnswers::default(), &rosters, &known);
    collected.expect("nothing contradicts the backup");
    assert_eq!(drafted(&folder).roster.nodes, last.nodes);
}

#[test]
fn keeps_a_lost_list_of_builds_if_the_level_of_the_backup_has_lists() {
    for (level, kept) in [(8, (0, 0)), (9, (1, 0)), (10, (1, 1))] {
        let world = World::at_level(level);
        let (_place, folder) = saved(&world);
        let mut last = world.governance().roster;
        last.roster_epoch = last.roster_epoch.next();
        last.builds.nodes = vec![redlatch_types::Digest::of(b"new")];
        last.builds.services = last.builds.nodes.clone();
        let collected = backup(&folder).collect(SurvivorAnswers::default(), &[last], &KnownFacts::default());
        collected.expect("nothing contradicts the backup");
        let builds = drafted(&folder).roster.builds;
        assert_eq!((builds.nodes.len(), builds.services.len()), kept);
    }
}

#[test]
fn a_subject_that_a_verifier_remembers_as_revoked_does_not_return() {
    let world = World::new();
    let name: SubjectId = "agent".parse().expect("a name");
    let enrolled_at = world.governance().subjects[&name].created_at;
    let revoked_again = |at: u64| {
        let (_place, folder) = saved(&world);
        let answers = SurvivorAnswers {
            revoked: BTreeMap::from([(
                name.clone(),
                RememberedRevocation { revoked_at: at, verifier: "v1".to_owned() },
            )]),
            ..SurvivorAnswers::default()
        };
        let collected = backup(&folder).collect(answers, &[], &KnownFacts::default());
        collected.expect("nothing contradicts the backup");
        let subjects = recovery(&world, drafted(&folder)).subjects.into_iter();
        let names = subjects.map(|it| (it.subject_id, it.revoked_at));
        names.collect::<Vec<_>>()
    };
    let at = enrolled_at + 1;
    assert_eq!(revoked_again(at), [(name.clone(), Some(at))]);
    let earlier = revoked_again(enrolled_at - 1);
    assert!(earlier.is_empty(), "the name was enrolled again later");
}

#[test]
fn a_person_of_a_lost_act_can_be_revoked() {
    let world = World::new();
    let (place, folder) = saved(&world);
    let known_subjects = world.governance().subjects.into_values();
    let someone = known_subjects.last().expect("a subject");
    let person = |name: &str| ClientIdentity { subject_id: name.parse().expect("a name"), ..someone.clone() };
    let act = root_act(&world, |act| {
        act.persons =
            Some(ReplacedPersons { subjects: vec![person("stays"), person("leaves")], human_keys: Vec::new() });
    });
    let RawCommand::RootAct(signed) = sealed_root_act(&world, &act, ROOT) else {
        panic!("an act of the root must be sealed as one")
    };
    let file = place.path().join("act.signed");
    file::replace_file(&file, &signed.to_canonical(), Access::Public).expect("written");
    let file = file.display().to_string();
    let known = Arguments::parse_from(["collect", "--act", &file, "--revoked", "leaves"]).known;
    let collected = backup(&folder).collect(SurvivorAnswers::default(), &[], &known);
    collected.expect("the act must name the person");
    let RecoveryBasis { state, findings } = backup(&folder).into_basis().expect("collected");
    let changes = ActChanges::with_reason("the nodes burnt");
    let draft = draft(&state, &findings, &changes, &[], None).expect("sound");
    let persons = draft.act.persons.expect("persons");
    assert_eq!(persons.subjects, [person("stays")]);
}
