//! `redlatch recover draft`: the act of the root that begins a new history after a backup.
//!
//! The act keeps the rules and parties that were in force last, also those that a lost act of the root has changed. It
//! can replace more of them: nodes whose keys are lost, and everything that `redlatch root draft` can.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_client::answer::DraftedAct;
use redlatch_client::client::random;
use redlatch_client::in_force::InForce;
use redlatch_client::snapshot::folder::{Lock, lock_saved, signed_head};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_model::view;
use redlatch_tiles::TileFolder;
use redlatch_types::limits::{EVIDENCE_LEVEL, REPLACEMENT_LEVEL, SERVICE_BUILDS_LEVEL, VOTERS_MIN};
use redlatch_types::records::{Allowance, ClientIdentityV1, ReplacedPersonsV1, RootActV1, RosterNode, RosterV1, Seat};
use redlatch_types::{Digest, Envelope, OutboxEpoch, PublicKey, RosterEpoch, Scope, Signed, SigningKey, SubjectId};

use super::collect::{Backup, check_organism, collected};
use super::findings::FindingsV1;
use super::history::{earlier_acts, governance, last_number, no_genesis, recovery};
use crate::Advised;
use crate::node::record;
use crate::root::draft::{Changes, Draft};
use crate::root::replace::Successors;
use crate::root::{Replacements, SIGN_NEXT, create_once, drafted};

/// The growth keeps this allowance, because persons with only a phone must approve its reset.
const SERVED_PASSKEYS_STAY: &str = "warning: an intruder on the console's server can still get any change signed. Once \
    persons have local consoles, end that with redlatch root draft --forbid served-passkeys";

/// Options of `redlatch recover draft`.
#[derive(Args, Default)]
pub struct DraftRecovery {
    /// Folder with the backup, after `redlatch recover collect`.
    pub folder: PathBuf,
    /// File for the draft; `-` is standard output.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// A node whose keys are lost, and the record of the node that replaces it, as printed by `redlatch node describe`;
    /// may be repeated.
    #[arg(long = "node", value_name = "NAME=FILE", value_parser = replaced_node)]
    pub nodes: Vec<ReplacedNode>,
    /// Number of the new history. Default: the next one. Choose a higher one if a host was already restored with
    /// another act.
    #[arg(long, value_name = "NUMBER")]
    pub history: Option<u64>,
    /// What else the act changes.
    #[command(flatten)]
    pub changes: Changes,
}

/// A value of `--node`.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplacedNode {
    /// The node whose keys are lost.
    pub name: String,
    /// The file with the record of its successor.
    pub record: PathBuf,
}

fn replaced_node(text: &str) -> Result<ReplacedNode, String> {
    let parts = text.split_once('=');
    let (name, record) = parts.ok_or("expected NAME=FILE")?;
    Ok(ReplacedNode { name: name.to_owned(), record: record.into() })
}

/// Drafts the act that begins a new history after what was collected.
///
/// # Errors
/// [`Failure`] if nothing was collected, or if the nodes would refuse the act.
pub fn draft_act(arguments: &DraftRecovery, reporter: &Reporter) -> Result<Advised<DraftedAct>, Failure> {
    write_draft(arguments, None, reporter)
}

/// Like [`draft_act`], for an act that also replaces lost parties. Their new hosts get addresses and pins from the
/// configuration of `operator`. No node has to answer, and a repeat is safe.
///
/// # Errors
/// As [`draft_act`], or if an enrolment fits no seat.
pub fn draft_act_replacing(
    operator: &Client,
    arguments: &DraftRecovery,
    replacements: &Replacements,
    reporter: &Reporter,
) -> Result<Advised<DraftedAct>, Failure> {
    write_draft(arguments, Some((operator, replacements)), reporter)
}

fn write_draft(
    arguments: &DraftRecovery,
    replacing: Option<(&Client, &Replacements)>,
    reporter: &Reporter,
) -> Result<Advised<DraftedAct>, Failure> {
    let out = reporter.destination(&arguments.out)?;
    // Check every input first, because deciding the leaves again takes long.
    let _lock = lock_saved(&arguments.folder, Lock::Read, reporter)?;
    collected(&TileFolder::new(&arguments.folder))?;
    if replacing.is_none() && out.file().is_some_and(std::path::Path::exists) {
        let path = arguments.out.clone();
        return Err(FileError::Exists { path }.into());
    }
    let mut replaced = Vec::new();
    for node in &arguments.nodes {
        replaced.push((node.name.as_str(), record::read(&node.record)?));
    }
    let successors = replacing.map(|(operator, request)| read_successors(operator, request, &arguments.folder));
    let mut successors = successors.transpose()?.unwrap_or_default();
    let (state, findings) = Backup::read(&arguments.folder, reporter)?.into_kept()?;
    findings.acts.iter().for_each(|it| successors.learn_act(it));
    let mut draft = draft_with(&state, &findings, &arguments.changes, &replaced, arguments.history, &successors)?;
    let rules = InForce::read(&view::in_force(&state.authority).ok_or_else(no_genesis)?)?;
    draft.setup = replacing.map(|(operator, _)| successors.setup(operator, &rules, &draft.act.roster)).transpose()?;
    check(state, &draft)?;
    create_once(&out, draft.text().as_bytes())?;
    let mut must_replace = missing_verifiers(&draft.act.roster, &findings, &successors);
    let mut advice = Vec::from_iter(verifiers_advice(&must_replace, rules.feature_level));
    if successors.growth.is_some() && draft.act.kernel.allows(Allowance::ServedPasskeys) {
        advice.push(SERVED_PASSKEYS_STAY.to_owned());
    }
    advice.extend(successors.refused_builds(&draft.act));
    let cut_off = successors.cut_off(&draft.act.roster);
    if !cut_off.is_empty() {
        advice.push(format!("warning: this act replaces every node, so it must also replace {}", cut_off.join(", ")));
        must_replace = cut_off;
    }
    let answer = DraftedAct { must_replace, ..drafted(&draft, &arguments.out, &successors) };
    let silent = format!(
        "these parties did not say what they know: {}. If you can start one of them, run redlatch recover collect \
         again before the root signs",
        findings.silent.join(", ")
    );
    Ok(Advised { answer, advice }.and_if(!findings.silent.is_empty(), silent).and(SIGN_NEXT))
}

/// The backup may know later rosters than the operator.
fn read_successors(operator: &Client, request: &Replacements, backup: &Path) -> Result<Successors, Failure> {
    let folder = TileFolder::new(backup);
    check_organism(backup, &signed_head(&folder)?, operator)?;
    let mut rosters = operator.rosters().clone();
    let links = folder.rosters()?;
    for link in &links {
        // A link that does not follow changes nothing.
        let _ = rosters.add_link_among(link, &links);
    }
    let mut successors = Successors::read(request, operator)?;
    successors.learn_rosters(&rosters);
    Ok(successors)
}

/// The verifiers that have not answered, and that the act keeps.
fn missing_verifiers(roster: &RosterV1, findings: &FindingsV1, successors: &Successors) -> Vec<String> {
    let names = roster.verifiers.iter().map(|it| it.verifier_id.to_string());
    let kept = names.filter(|name| successors.parties.iter().all(|it| it.name != *name));
    kept.filter(|name| findings.silent.contains(name)).map(|name| format!("verifier/{name}")).collect()
}

fn verifiers_advice(missing: &[String], feature_level: u64) -> Option<String> {
    let step = if feature_level >= REPLACEMENT_LEVEL {
        "this act must replace it: enrol it on its new host, and draft again with --replace NAME.enrol".to_owned()
    } else {
        format!("persons must replace it, which needs three verifiers: the root cannot below level {REPLACEMENT_LEVEL}")
    };
    (!missing.is_empty()).then(|| {
        format!(
            "warning: no answer from {}. The reset needs three verifiers, and their new key needs all four. If a \
             verifier has lost its disk or its keys, {step}",
            missing.join(", ")
        )
    })
}

/// Builds the act that begins the next history after the leaves of `state`.
///
/// # Errors
/// [`Failure`] if a change cannot be made, if a lost act of the root does not follow, or if the last key of a person is
/// unknown.
pub(super) fn draft(
    state: &State,
    findings: &FindingsV1,
    changes: &Changes,
    nodes: &[(&str, RosterNode)],
    history: Option<u64>,
) -> Result<Draft, Failure> {
    draft_with(state, findings, changes, nodes, history, &Successors::default())
}

fn draft_with(
    state: &State,
    findings: &FindingsV1,
    changes: &Changes,
    nodes: &[(&str, RosterNode)],
    history: Option<u64>,
    successors: &Successors,
) -> Result<Draft, Failure> {
    let kept = governance(state)?;
    let acts = earlier_acts(state, findings)?;
    let answer = view::in_force(&state.authority).ok_or_else(no_genesis)?;
    let mut in_force = InForce::read(&answer)?;
    let mut persons = None;
    let lost = acts.iter().map(Signed::record);
    for act in lost.filter(|act| act.number > kept.root_acts) {
        in_force.kernel = act.kernel.clone();
        in_force.roster = act.roster.clone();
        persons = merged(persons, act.persons_optional.clone());
    }
    let persons = persons.map(|it| without_ended(it, kept, findings));
    let persons = persons.transpose()?;
    recover_roster(&mut in_force.roster, kept, findings, nodes)?;
    let sentinel = in_force.roster.sentinel.key;
    let last = last_number(findings)?;
    // The act follows from every roster and act that a party may know.
    in_force.root_acts = last;
    in_force.roster.roster_epoch = RosterEpoch(last);
    let mut act = changes.for_recovery(&in_force, state.authority.clock.state_time)?;
    act.persons_optional = merged(persons, act.persons_optional);
    if let Some(persons) = &mut act.persons_optional {
        let revoked = &findings.revoked_keys;
        persons.human_keys.retain(|key| !revoked.contains(&key.id()));
    }
    successors.seat(&mut act, &kept.roster, findings.kept, kept.feature_level)?;
    let sentinel_after = act.roster.sentinel.key;
    // A lost act may have replaced the sentinel already.
    let old_sentinel = if sentinel_after == sentinel { kept.roster.sentinel.key } else { sentinel };
    act.old_outbox_root_optional = (sentinel_after != kept.roster.sentinel.key).then(|| {
        let (_, root) = outbox(state, kept, findings, &old_sentinel);
        root
    });
    let mut recovery = recovery(kept, findings, &acts, last);
    recovery.history = history.unwrap_or(recovery.history);
    (recovery.outbox_epoch, recovery.outbox_root) = outbox(state, kept, findings, &sentinel_after);
    act.recovery_optional = Some(recovery);
    if successors.growth.is_some() {
        act.grow();
    }
    let scope = Scope { organism_epoch: last, ..kept.scope() };
    Ok(Draft { scope, act, setup: None })
}

/// Updates `roster` with the last one that a party knows, and replaces the lost `nodes`.
fn recover_roster(
    roster: &mut RosterV1,
    kept: &Governance,
    findings: &FindingsV1,
    nodes: &[(&str, RosterNode)],
) -> Result<(), Failure> {
    // The leaves that removed a node or a verifier may be lost. Its keys must not return.
    let last_roster = findings.roster.as_ref();
    let is_later = |it: &&RosterV1| it.roster_epoch > roster.roster_epoch;
    if let Some(last) = last_roster.filter(is_later) {
        roster.nodes.clone_from(&last.nodes);
        roster.verifiers.clone_from(&last.verifiers);
        roster.builds.clone_from(&last.builds);
    }
    // The leaf that raised the level may be lost too.
    if kept.feature_level < EVIDENCE_LEVEL {
        roster.builds = Default::default();
    } else if kept.feature_level < SERVICE_BUILDS_LEVEL {
        roster.builds.services.clear();
    }
    for (name, node) in nodes {
        replace_node(roster, name, node)?;
    }
    restore_votes(roster);
    Ok(())
}

/// The last known entry of the outbox that belongs to this sentinel, and the root after it.
fn outbox(state: &State, kept: &Governance, findings: &FindingsV1, sentinel: &PublicKey) -> (OutboxEpoch, Digest) {
    let journal = &state.authority.outbox;
    let latched = (journal.number, journal.root.unwrap_or(Digest::ZERO));
    let latched = Some(latched).filter(|_| kept.roster.sentinel.key == *sentinel);
    let last = latched.max(findings.outboxes.get(sentinel).copied());
    last.unwrap_or((OutboxEpoch(0), Digest::ZERO))
}

/// The persons of lost acts, without those who were revoked later. If a person got a new key later, that key counts.
///
/// # Errors
/// [`Failure`] if it is unknown which key of a person is the last one.
fn without_ended(
    mut persons: ReplacedPersonsV1,
    kept: &Governance,
    findings: &FindingsV1,
) -> Result<ReplacedPersonsV1, Failure> {
    let is_revoked = |name: &SubjectId| {
        let mut changed = findings.subjects.iter();
        changed.any(|it| it.subject_id == *name && it.revoked_at_optional.is_some())
    };
    persons.subjects.retain(|it| !is_revoked(&it.subject_id));
    persons.human_keys.retain(|it| !is_revoked(&it.subject_id));
    for person in &mut persons.subjects {
        if let Some(later) = later_record(person, kept, findings)? {
            *person = later.clone();
        }
    }
    // The recovery itself repeats the change of a subject that the kept leaves have.
    let is_repeated = |it: &ClientIdentityV1| kept.enrolled(&it.subject_id).is_some() && findings.subjects.contains(it);
    persons.subjects.retain(|it| !is_repeated(it));
    Ok(persons)
}

/// The record that has replaced the one of a lost act. A record of the act has the time of its draft, and the nodes may
/// have accepted the act much later. So a key that was changed after the draft can be older than the act.
///
/// # Errors
/// [`Failure`] if it is unknown which of two keys is the last one.
fn later_record<'a>(
    person: &ClientIdentityV1,
    kept: &Governance,
    findings: &'a FindingsV1,
) -> Result<Option<&'a ClientIdentityV1>, Failure> {
    let name = &person.subject_id;
    let mut changed = findings.subjects.iter();
    let Some(changed) = changed.find(|it| it.subject_id == *name) else {
        return Ok(None);
    };
    // The lost act is later than all kept leaves.
    let is_kept = kept
        .subjects
        .get(name)
        .is_some_and(|known| known.created_at > changed.created_at || known.public_key == changed.public_key);
    if is_kept || changed.created_at < person.created_at {
        return Ok(None);
    }
    let key = changed.public_key;
    let key_of_act = person.public_key;
    match findings.last_keys.get(name) {
        _ if key == key_of_act => Ok(Some(changed)),
        Some(last) if *last == key => Ok(Some(changed)),
        Some(last) if *last == key_of_act => Ok(None),
        _ => {
            let text = format!(
                "the last key of {name} is unknown: a receipt shows {key}, and an act of the root {key_of_act}"
            );
            Err(Failure::new(ExitCode::Refused, text).hint(format!(
                "find out which came later, and name it: redlatch recover collect BACKUP --last-key {name}=HEX"
            )))
        }
    }
}

/// The persons after two acts, of which the later one revokes all earlier approval keys.
fn merged(earlier: Option<ReplacedPersonsV1>, later: Option<ReplacedPersonsV1>) -> Option<ReplacedPersonsV1> {
    match (earlier, later) {
        (Some(earlier), Some(mut later)) => {
            let is_new = |it: &ClientIdentityV1| {
                let mut subjects = later.subjects.iter();
                subjects.all(|subject| subject.subject_id != it.subject_id)
            };
            let subjects: Vec<_> = earlier.subjects.into_iter().filter(is_new).collect();
            later.subjects.extend(subjects);
            Some(later)
        }
        (earlier, later) => later.or(earlier),
    }
}

/// Replaces the keys, the name and the number of a node. Its seat stays.
fn replace_node(roster: &mut RosterV1, name: &str, node: &RosterNode) -> Result<(), Failure> {
    let position = roster.nodes.iter().position(|it| it.name.as_str() == name);
    let Some(position) = position else {
        return Err(Failure::usage(format!("no node of the roster is named {name}")));
    };
    let replaced = roster.nodes.remove(position);
    let mut others = roster.nodes.iter();
    if others.any(|it| it.node_id == node.node_id || it.name == node.name) {
        let text = format!("another node is named {} or has its number", node.name);
        return Err(Failure::usage(text).hint("give the new node a name and a number that no node has"));
    }
    roster.nodes.push(RosterNode { seat: replaced.seat, ..node.clone() });
    roster.nodes.sort_by_key(|it| it.node_id);
    // No joining node can replace the old one any more.
    for joining in roster.nodes.iter_mut().filter_map(|it| it.joining_optional.as_mut()) {
        joining.replaces_optional.take_if(|it| *it == replaced.node_id);
    }
    Ok(())
}

/// Gives learners a vote until there are enough voters. A node that has lost its disk has no vote until its promotion,
/// which a lost majority cannot decide. All nodes begin the new history with equal stores.
fn restore_votes(roster: &mut RosterV1) {
    let missing = VOTERS_MIN.saturating_sub(roster.voters().count());
    let nodes = roster.nodes.iter_mut();
    let learners = nodes.filter(|it| it.seat == Seat::Learner);
    for node in learners.take(missing) {
        node.seat = Seat::Voter;
    }
}

/// Checks an act as the nodes will. The root has not signed it yet, so a key of this check takes the root's place.
///
/// # Errors
/// [`Failure`] with the reason for which the nodes would refuse it.
pub(super) fn check(mut state: State, draft: &Draft) -> Result<(), Failure> {
    let key = SigningKey::from_seed(random().0);
    let mut act = draft.act.clone();
    if let (Some(kept), Some(recovery)) = (&mut state.authority.governance, &mut act.recovery_optional) {
        kept.kernel.pinned_external_root_key = key.public_key();
        act.previous_kernel_digest = kept.kernel.digest();
        recovery.earlier_acts.clear();
        recovery.root_acts = kept.root_acts;
    }
    let signed = Envelope::seal(draft.scope, &key, &act).open::<RootActV1>();
    let signed = signed.map_err(|why| Failure::new(ExitCode::Error, why.to_string()))?;
    state.begin_history(&signed).map(drop).map_err(|refusal| {
        let text = format!("the nodes would refuse this act: {refusal}");
        Failure::new(ExitCode::Refused, text).hint(refusal.hint())
    })
}

#[cfg(test)]
mod tests {
    use redlatch_base::{keys, setup};
    use redlatch_journal::EntryId;
    use redlatch_journal::founding::on_one_server;
    use redlatch_journal::summary::root_act;
    use redlatch_types::command::RawCommand;
    use redlatch_types::records::HumanKeyV1;
    use redlatch_types::{Canonical, NodeId};

    use super::*;
    use crate::found::{init, samples};
    use redlatch_terminal::screen;

    /// The state of a new organism in `folder`, the key of its root, and findings without a loss.
    fn new_organism(folder: &Path) -> (State, SigningKey, FindingsV1) {
        let organism = folder.join("organism");
        init::make_for_tests(&organism);
        let genesis = setup::read_genesis(&organism.join("genesis.cbor")).expect("signed");
        let command = RawCommand::Bootstrap(genesis.envelope().clone()).to_canonical();
        let mut state = State::new();
        state.apply(EntryId::default(), &[command]);
        let root = keys::load_key(&organism.join("authority/root.key")).expect("a key");
        let mut findings = FindingsV1::new(0, state.kept());
        findings.highest = state.highest_number();
        (state, root, findings)
    }

    fn begin(state: &State, draft: &Draft, root: &SigningKey) -> Governance {
        let mut state = state.clone();
        check(state.clone(), draft).expect("sound");
        let signed = Envelope::seal(draft.scope, root, &draft.act);
        let signed = signed.open().expect("signed");
        state.begin_history(&signed).expect("the act must follow");
        state.authority.governance.expect("a governance")
    }

    fn subject(state: &State, name: &str) -> ClientIdentityV1 {
        let governance = governance(state).expect("a genesis");
        governance.subjects[&name.parse().expect("a name")].clone()
    }

    #[test]
    fn the_nodes_accept_the_drafted_growth_to_three_servers() {
        let root = SigningKey::from_seed([9; 32]);
        let genesis = on_one_server(samples::bundle(&samples::plan(), &root).genesis, &[Allowance::ServedPasskeys]);
        let command = RawCommand::Bootstrap(Envelope::seal(genesis.scope(), &root, &genesis)).to_canonical();
        let mut state = State::new();
        state.apply(EntryId::default(), &[command]);
        let mut findings = FindingsV1::new(0, state.kept());
        findings.highest = state.highest_number();
        let moving = samples::plan().parties.into_iter();
        let moving = moving.filter(|it| ["n2", "n3", "v2", "v3", "actuator"].contains(&it.name.as_str()));
        let moved = moving.zip(20..).map(|(it, number)| samples::party(number, it.role, &it.name));
        let mut successors = Successors::of(moved.collect()).expect("five parties");
        successors.growth = "a".parse().ok();
        let draft = draft_with(&state, &findings, &Changes::with_reason("growth"), &[], None, &successors);
        let after = begin(&state, &draft.expect("sound"), &root);
        assert_eq!(after.kernel.grown_at(), Some(findings.kept.size));
    }

    #[test]
    fn the_drafted_act_begins_a_history_and_repeats_revocations() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        findings.last_seen.size += 7;
        findings.add_subject(ClientIdentityV1 { revoked_at_optional: Some(1), ..subject(&state, "agent") });
        let changes = Changes::with_reason("n2 and n3 burnt");
        let draft = draft(&state, &findings, &changes, &[], None).expect("sound");
        let after = begin(&state, &draft, &root);
        assert_eq!((after.history, after.root_acts), (1, 1_000_001));
        assert!(after.enrolled(&"agent".parse().expect("a name")).is_none());

        let shown = screen::root_act(&root_act(&draft.act), &draft.act, "key");
        let shown = shown.replace("\n  > ", " ");
        for term in [
            "new history of the journal: 1",
            "leaves that are lost: 7",
            "revoked: agent",
            "every node host must be restored with this act",
        ] {
            assert!(shown.contains(term), "no {term:?} in {shown}");
        }
    }

    #[test]
    fn a_lost_act_of_the_root_stays_in_force() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        let new_root = SigningKey::from_seed([7; 32]);
        let governance = governance(&state).expect("a genesis");
        let rules = view::in_force(&state.authority).expect("a genesis");
        let rules = InForce::read(&rules).expect("the rules");
        let lost = Changes::with_reason("a new root").for_recovery(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.kernel.pinned_external_root_key = new_root.public_key();
        findings.add_act(Envelope::seal(governance.scope(), &root, &lost));
        let changes = Changes::with_reason("the nodes burnt");
        let draft = draft(&state, &findings, &changes, &[], Some(4)).expect("sound");
        let after = begin(&state, &draft, &new_root);
        assert_eq!(after.history, 4);
        assert_eq!(after.kernel.pinned_external_root_key, new_root.public_key());

        // An act that was not named is missing.
        lost.number = 3;
        findings.acts = vec![Envelope::seal(governance.scope(), &root, &lost)];
        let refused = earlier_acts(&state, &findings).expect_err("act 1 is missing");
        assert_eq!(refused.code, ExitCode::Refused);
    }

    #[test]
    fn a_key_that_the_kept_leaves_have_replaced_does_not_return() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, _, mut findings) = new_organism(folder.path());
        let current = subject(&state, "agent");
        let with_key =
            |key, created_at| ClientIdentityV1 { public_key: PublicKey([key; 32]), created_at, ..current.clone() };
        let repeated = |findings: &FindingsV1| {
            let changes = Changes::with_reason("the nodes burnt");
            let draft = draft(&state, findings, &changes, &[], None).expect("sound");
            draft.act.recovery_optional.expect("a recovery").subjects
        };
        findings.add_subject(with_key(1, current.created_at - 1));
        assert!(repeated(&findings).is_empty(), "the kept key is newer");
        let later = with_key(2, current.created_at + 1);
        findings.add_subject(later.clone());
        assert_eq!(repeated(&findings), [later]);
    }

    #[test]
    fn persons_of_a_lost_act_stay_revoked() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        let governance = governance(&state).expect("a genesis");
        let rules = view::in_force(&state.authority).expect("a genesis");
        let rules = InForce::read(&rules).expect("the rules");
        let person = |name: &str, key, created_at| ClientIdentityV1 {
            subject_id: name.parse().expect("a name"),
            public_key: PublicKey([key; 32]),
            created_at,
            ..subject(&state, "agent")
        };
        let stored = governance.human_keys.values().next().expect("a key");
        let approval_key = |name: &str| HumanKeyV1 { subject_id: name.parse().expect("a name"), ..stored.key.clone() };
        let lost = Changes::with_reason("new persons").for_recovery(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.persons_optional = Some(ReplacedPersonsV1 {
            subjects: vec![person("stays", 1, 10), person("leaves", 2, 10), person("rotates", 3, 10)],
            human_keys: vec![approval_key("stays"), approval_key("leaves")],
        });
        findings.add_act(Envelope::seal(governance.scope(), &root, &lost));
        findings.add_subject(ClientIdentityV1 { revoked_at_optional: Some(20), ..person("leaves", 2, 10) });
        findings.add_subject(person("rotates", 4, 20));
        let changes = Changes::with_reason("the nodes burnt");
        let drafted = |findings: &FindingsV1| {
            let draft = draft(&state, findings, &changes, &[], None)?;
            Ok::<_, Failure>(draft.act.persons_optional.expect("persons"))
        };
        // The act may have come before or after the key that a receipt shows.
        let refused = drafted(&findings).expect_err("the last key is unknown");
        assert_eq!(refused.code, ExitCode::Refused);
        let hint = refused.hint.expect("a hint");
        assert!(hint.contains("--last-key rotates="), "{hint}");
        let name: SubjectId = "rotates".parse().expect("a name");
        for last in [person("rotates", 4, 20), person("rotates", 3, 10)] {
            findings.last_keys.insert(name.clone(), last.public_key);
            let persons = drafted(&findings).expect("sound");
            assert_eq!(persons.subjects, [person("stays", 1, 10), last]);
            assert_eq!(persons.human_keys, [approval_key("stays")]);
        }
    }

    #[test]
    fn a_new_node_takes_the_seat_of_a_lost_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, findings) = new_organism(folder.path());
        let key = |seed| SigningKey::from_seed([seed; 32]).public_key();
        let nodes = &governance(&state).expect("a genesis").roster.nodes;
        let new = RosterNode {
            node_id: NodeId(4),
            name: "n4".parse().expect("a name"),
            log_key: key(1),
            cosigner_key: key(2),
            record_key: key(3),
            ..nodes[0].clone()
        };
        let changes = Changes::with_reason("n2 burnt");
        let replaced = [("n2", new.clone())];
        let draft = draft(&state, &findings, &changes, &replaced, None).expect("sound");
        let after = begin(&state, &draft, &root);
        let names: Vec<&str> = after.roster.nodes.iter().map(|it| it.name.as_str()).collect();
        assert_eq!(names, ["n1", "n3", "n4"]);
        let mut roster = after.roster;
        assert!(replace_node(&mut roster, "n2", &new).is_err(), "n2 is gone");
        assert!(replace_node(&mut roster, "n1", &new).is_err(), "n4 has a seat");
    }

    #[test]
    fn a_node_that_has_lost_its_disk_votes_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let (mut state, root, findings) = new_organism(folder.path());
        let kept = state.authority.governance.as_mut().expect("a genesis");
        kept.roster.nodes[2].seat = Seat::Learner;
        let changes = Changes::with_reason("n2 burnt before n3 was promoted");
        let draft = draft(&state, &findings, &changes, &[], None).expect("sound");
        let after = begin(&state, &draft, &root);
        assert_eq!(after.roster.voters().count(), 3);
    }

    #[test]
    fn a_new_sentinel_begins_a_new_outbox() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, _, mut findings) = new_organism(folder.path());
        let kept = governance(&state).expect("a genesis");
        let sentinel = kept.roster.sentinel.key;
        assert_eq!(outbox(&state, kept, &findings, &sentinel).0, OutboxEpoch(0));
        findings.add_outbox(sentinel, (OutboxEpoch(5), Digest([5; 32])));
        let last = outbox(&state, kept, &findings, &sentinel);
        assert_eq!(last, (OutboxEpoch(5), Digest([5; 32])));
    }

    #[test]
    fn the_successor_of_a_sentinel_does_not_get_its_outbox() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        let kept = governance(&state).expect("a genesis");
        let rules = view::in_force(&state.authority).expect("a genesis");
        let rules = InForce::read(&rules).expect("the rules");
        let (old, new) = (kept.roster.sentinel.key, SigningKey::from_seed([7; 32]).public_key());
        let old_end = (OutboxEpoch(41), Digest([4; 32]));
        let lost = Changes::with_reason("a new sentinel").for_recovery(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.roster.sentinel.key = new;
        lost.kernel.sentinel_identity_binary_policy_digest = lost.roster.sentinel.pin_digest();
        lost.old_outbox_root_optional = Some(old_end.1);
        findings.add_act(Envelope::seal(kept.scope(), &root, &lost));
        findings.add_outbox(old, old_end);
        let drafted = |findings: &FindingsV1| {
            let changes = Changes::with_reason("the nodes burnt");
            let draft = draft(&state, findings, &changes, &[], None).expect("sound");
            check(state.clone(), &draft).expect("sound");
            assert_eq!(draft.act.old_outbox_root_optional, Some(old_end.1));
            let recovery = draft.act.recovery_optional.expect("a recovery");
            (recovery.outbox_epoch, recovery.outbox_root)
        };
        assert_eq!(drafted(&findings), (OutboxEpoch(0), Digest::ZERO));
        let new_end = (OutboxEpoch(3), Digest([3; 32]));
        findings.add_outbox(new, new_end);
        assert_eq!(drafted(&findings), new_end);
    }
}
