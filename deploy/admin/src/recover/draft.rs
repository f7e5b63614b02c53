//! `redlatch recover draft`: drafts the act of the root that begins a new history after the kept leaves.
//!
//! The new act keeps the last rules and parties, including the changes of acts whose leaves are lost. It can also
//! replace nodes whose keys are lost, and make the changes of `redlatch root draft`.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_client::answer::DraftedAct;
use redlatch_client::client::random;
use redlatch_client::in_force::InForce;
use redlatch_client::snapshot::folder::{Lock, lock_saved, signed_tree_head};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_model::view;
use redlatch_tiles::TileFolder;
use redlatch_types::limits::{EVIDENCE_LEVEL, REPLACEMENT_LEVEL, SERVICE_BUILDS_LEVEL, VOTERS_MIN};
use redlatch_types::records::{ClientIdentity, NodeSeat, ReplacedPersons, RootAct, RootAllowance, Roster, RosterNode};
use redlatch_types::{
    Digest, Envelope, OutboxEpoch, PublicKey, RosterEpoch, SignatureScope, Signed, SigningKey, SubjectId,
};

use super::collect::{RecoveryBasis, VerifiedBackup, check_organism, stored_findings};
use super::findings::RecoveryFindings;
use super::history::{earlier_acts, governance, last_number, no_genesis, recovery};
use crate::Advised;
use crate::node::record;
use crate::root::draft::{ActChanges, ActDraft};
use crate::root::replace::Successors;
use crate::root::{Replacements, SIGN_NEXT, create_once, drafted};

/// The warning after a move from one server to separate servers (`--grow`). That act keeps the allowance
/// `served-passkeys`, because persons who have only a phone must be able to approve the reset after the act.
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
    pub changes: ActChanges,
    /// The lost parties that the act replaces.
    #[command(flatten)]
    pub replacements: Replacements,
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

/// Drafts the act that begins a new history after what was collected. No node has to answer.
///
/// Only an act that replaces parties opens `operator`: the new hosts get addresses and pins from its configuration.
///
/// # Errors
/// [`Failure`] if nothing was collected, if an enrolment fits no seat, or if the nodes would refuse the act.
pub fn draft_act(
    operator: impl FnOnce() -> Result<Client, Failure>,
    arguments: &DraftRecovery,
    reporter: &Reporter,
) -> Result<Advised<DraftedAct>, Failure> {
    let replacements = &arguments.replacements;
    let operator = (!replacements.enrolments.is_empty()).then(operator).transpose()?;
    let out = reporter.destination(&arguments.out)?;
    // Check every input first, because the replay takes long.
    let _lock = lock_saved(&arguments.folder, Lock::Read, reporter)?;
    stored_findings(&TileFolder::new(&arguments.folder))?;
    // With successors, a repeat may find its own draft. `create_once` accepts that below.
    if operator.is_none() && out.file().is_some_and(std::path::Path::exists) {
        let path = arguments.out.clone();
        return Err(FileError::Exists { path }.into());
    }
    let mut replaced = Vec::new();
    for node in &arguments.nodes {
        replaced.push((node.name.as_str(), record::read(&node.record)?));
    }
    let successors = operator.as_ref().map(|client| read_successors(client, replacements, &arguments.folder));
    let mut successors = successors.transpose()?.unwrap_or_default();
    let RecoveryBasis { state, findings } = VerifiedBackup::read(&arguments.folder, reporter)?.into_basis()?;
    findings.acts.iter().for_each(|it| successors.learn_act(it));
    let mut draft = draft_with(&state, &findings, &arguments.changes, &replaced, arguments.history, &successors)?;
    let rules = InForce::read(&view::in_force(&state.authority).ok_or_else(no_genesis)?)?;
    draft.setup = operator.map(|client| successors.setup(&client, &rules, &draft.act.roster)).transpose()?;
    check(state, &draft)?;
    create_once(&out, draft.text().as_bytes())?;
    let mut must_replace = missing_verifiers(&draft.act.roster, &findings, &successors);
    let mut advice = Vec::from_iter(verifiers_advice(&must_replace, rules.feature_level));
    if successors.growth.is_some() && draft.act.kernel.allows(RootAllowance::ServedPasskeys) {
        advice.push(SERVED_PASSKEYS_STAY.to_owned());
    }
    advice.extend(successors.refused_build_warnings(&draft.act));
    let cut_off = successors.parties_cut_off(&draft.act.roster);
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

/// Reads the successors' enrolments. Also takes the rosters in the backup into account, because they may be newer than
/// the operator's.
fn read_successors(operator: &Client, request: &Replacements, backup: &Path) -> Result<Successors, Failure> {
    let folder = TileFolder::new(backup);
    check_organism(backup, &signed_tree_head(&folder)?, operator)?;
    let mut rosters = operator.rosters().clone();
    let links = folder.rosters()?;
    for link in &links {
        rosters
            .add_link_among(link, &links)
            .ignore("a link that does not extend the chain leaves it unchanged, so the error can be ignored");
    }
    let mut successors = Successors::read(request, operator)?;
    successors.learn_rosters(&rosters);
    Ok(successors)
}

/// The verifiers that did not answer `recover collect`, and that the act does not replace.
fn missing_verifiers(roster: &Roster, findings: &RecoveryFindings, successors: &Successors) -> Vec<String> {
    let names = roster.verifiers.iter().map(|it| it.verifier_id.to_string());
    let staying = names.filter(|name| successors.parties.iter().all(|it| it.name != *name));
    staying.filter(|name| findings.silent.contains(name)).map(|name| format!("verifier/{name}")).collect()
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
    findings: &RecoveryFindings,
    changes: &ActChanges,
    nodes: &[(&str, RosterNode)],
    history: Option<u64>,
) -> Result<ActDraft, Failure> {
    draft_with(state, findings, changes, nodes, history, &Successors::default())
}

/// Like `draft`, but also gives the `successors` their seats.
fn draft_with(
    state: &State,
    findings: &RecoveryFindings,
    changes: &ActChanges,
    nodes: &[(&str, RosterNode)],
    history: Option<u64>,
    successors: &Successors,
) -> Result<ActDraft, Failure> {
    let kept_governance = governance(state)?;
    let acts = earlier_acts(state, findings)?;
    let answer = view::in_force(&state.authority).ok_or_else(no_genesis)?;
    let mut in_force = InForce::read(&answer)?;
    let mut persons = None;
    let lost_acts = acts.iter().map(Signed::record).filter(|act| act.number > kept_governance.root_acts);
    for act in lost_acts {
        in_force.kernel = act.kernel.clone();
        in_force.roster = act.roster.clone();
        persons = merge_persons(persons, act.persons.clone());
    }
    let persons = persons.map(|persons| with_later_changes(persons, kept_governance, findings));
    let persons = persons.transpose()?;
    recover_roster(&mut in_force.roster, kept_governance, findings, nodes)?;
    let sentinel_before = in_force.roster.sentinel.key;
    let last = last_number(kept_governance, findings)?;
    // The lost journal never reached the number `last`. So the new act and its roster come after every act and roster
    // that any party may know.
    in_force.root_acts = last;
    in_force.roster.roster_epoch = RosterEpoch(last);
    let mut act = changes.base_act(&in_force, state.authority.clock.state_time)?;
    act.persons = merge_persons(persons, act.persons);
    if let Some(persons) = &mut act.persons {
        let revoked = &findings.revoked_keys;
        persons.human_keys.retain(|key| !revoked.contains(&key.id()));
    }
    successors.put_into_roster(&mut act, &kept_governance.roster, findings.kept, kept_governance.feature_level)?;
    let sentinel_after = act.roster.sentinel.key;
    // If this act keeps the sentinel, a lost act may have replaced it. The old sentinel is then that of the kept
    // leaves.
    let old_sentinel =
        if sentinel_after == sentinel_before { kept_governance.roster.sentinel.key } else { sentinel_before };
    act.old_outbox_root = (sentinel_after != kept_governance.roster.sentinel.key).then(|| {
        let (_, root) = outbox_end(state, kept_governance, findings, &old_sentinel);
        root
    });
    let mut recovery = recovery(kept_governance, findings, &acts, last);
    recovery.history = history.unwrap_or(recovery.history);
    (recovery.outbox_epoch, recovery.outbox_root) = outbox_end(state, kept_governance, findings, &sentinel_after);
    act.recovery = Some(recovery);
    if successors.growth.is_some() {
        act.grow();
    }
    let scope = SignatureScope { organism_epoch: last, ..kept_governance.scope() };
    Ok(ActDraft { scope, act, setup: None })
}

/// Updates `roster` from the newest roster in the findings, and replaces the lost `nodes`.
fn recover_roster(
    roster: &mut Roster,
    kept_governance: &Governance,
    findings: &RecoveryFindings,
    nodes: &[(&str, RosterNode)],
) -> Result<(), Failure> {
    // The leaf that removed a node or a verifier may be lost, but the removed party's keys must not return.
    let last_roster = findings.roster.as_ref();
    let is_later = |last: &&Roster| last.roster_epoch > roster.roster_epoch;
    if let Some(last) = last_roster.filter(is_later) {
        roster.nodes.clone_from(&last.nodes);
        roster.verifiers.clone_from(&last.verifiers);
        roster.builds.clone_from(&last.builds);
    }
    // The leaf that raised the feature level may be lost too. Drop the lists of builds that the kept level cannot have.
    if kept_governance.feature_level < EVIDENCE_LEVEL {
        roster.builds = Default::default();
    } else if kept_governance.feature_level < SERVICE_BUILDS_LEVEL {
        roster.builds.services.clear();
    }
    for (name, node) in nodes {
        replace_node(roster, name, node)?;
    }
    restore_votes(roster);
    Ok(())
}

/// The number of the last known entry in this sentinel's outbox, and the outbox root after that entry. Both are zero if
/// neither the kept leaves nor the findings know an entry.
fn outbox_end(
    state: &State,
    kept_governance: &Governance,
    findings: &RecoveryFindings,
    sentinel: &PublicKey,
) -> (OutboxEpoch, Digest) {
    let journal = &state.authority.outbox;
    let latched = (journal.number, journal.root.unwrap_or(Digest::ZERO));
    let latched = (kept_governance.roster.sentinel.key == *sentinel).then_some(latched);
    let last = latched.max(findings.outboxes.get(sentinel).copied());
    last.unwrap_or((OutboxEpoch(0), Digest::ZERO))
}

/// Brings the persons that lost acts have named up to date. Removes those who were revoked later. A person who got a
/// new key later gets the record with that key.
///
/// # Errors
/// [`Failure`] if it is unknown which key of a person is the last one.
fn with_later_changes(
    mut persons: ReplacedPersons,
    kept_governance: &Governance,
    findings: &RecoveryFindings,
) -> Result<ReplacedPersons, Failure> {
    let is_revoked = |name: &SubjectId| {
        let mut changed = findings.subjects.iter();
        changed.any(|subject| subject.subject_id == *name && subject.revoked_at.is_some())
    };
    persons.subjects.retain(|it| !is_revoked(&it.subject_id));
    persons.human_keys.retain(|it| !is_revoked(&it.subject_id));
    for person in &mut persons.subjects {
        if let Some(later) = later_record(person, kept_governance, findings)? {
            *person = later.clone();
        }
    }
    // Leave out a person who is enrolled in the kept leaves, and whose record is in the findings. The recovery itself
    // applies that record.
    let is_repeated = |subject: &ClientIdentity| {
        kept_governance.enrolled(&subject.subject_id).is_some() && findings.subjects.contains(subject)
    };
    persons.subjects.retain(|it| !is_repeated(it));
    Ok(persons)
}

/// Returns the record in the findings that has replaced `person`, which is a record from a lost act. `None` if the
/// act's record is the latest.
///
/// Creation times cannot always settle the order. The act's record has the time of the draft, but the nodes may have
/// accepted the act much later. So a key that was changed after the draft can still be older than the act. In that
/// case, people must say which key came last.
///
/// # Errors
/// [`Failure`] if it is unknown which of two keys is the last one.
fn later_record<'a>(
    person: &ClientIdentity,
    kept_governance: &Governance,
    findings: &'a RecoveryFindings,
) -> Result<Option<&'a ClientIdentity>, Failure> {
    let name = &person.subject_id;
    let mut changed = findings.subjects.iter();
    let Some(changed) = changed.find(|it| it.subject_id == *name) else {
        return Ok(None);
    };
    // The lost act is later than all kept leaves. So it is also later than a change that those leaves have or
    // supersede.
    let is_in_kept_leaves = kept_governance
        .subjects
        .get(name)
        .is_some_and(|known| known.created_at > changed.created_at || known.public_key == changed.public_key);
    if is_in_kept_leaves || changed.created_at < person.created_at {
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

/// Combines the persons that two acts name. Only the later act's approval keys remain, because such an act revokes all
/// earlier keys. A subject of the earlier act remains unless the later act names it too.
fn merge_persons(earlier: Option<ReplacedPersons>, later: Option<ReplacedPersons>) -> Option<ReplacedPersons> {
    match (earlier, later) {
        (Some(earlier), Some(mut later)) => {
            let is_only_in_earlier = |candidate: &ClientIdentity| {
                let mut subjects = later.subjects.iter();
                subjects.all(|subject| subject.subject_id != candidate.subject_id)
            };
            let subjects: Vec<_> = earlier.subjects.into_iter().filter(is_only_in_earlier).collect();
            later.subjects.extend(subjects);
            Some(later)
        }
        (earlier, later) => later.or(earlier),
    }
}

/// Replaces the node `name` by `node`, with its keys, name and number. The new node is a voter if the old one was.
fn replace_node(roster: &mut Roster, name: &str, node: &RosterNode) -> Result<(), Failure> {
    let position = roster.nodes.iter().position(|it| it.name.as_str() == name);
    let Some(position) = position else {
        return Err(Failure::usage(format!("no node of the roster is named {name}")));
    };
    let replaced = roster.nodes.remove(position);
    let mut others = roster.nodes.iter();
    if others.any(|other| other.node_id == node.node_id || other.name == node.name) {
        let text = format!("another node is named {} or has its number", node.name);
        return Err(Failure::usage(text).hint("give the new node a name and a number that no node has"));
    }
    roster.nodes.push(RosterNode { seat: replaced.seat, ..node.clone() });
    roster.nodes.sort_by_key(|it| it.node_id);
    // A joining node may have been meant to replace the old node. Clear that note, because the old node is gone.
    for joining in roster.nodes.iter_mut().filter_map(|it| it.joining.as_mut()) {
        joining.replaces.take_if(|it| *it == replaced.node_id);
    }
    Ok(())
}

/// Gives learners a vote until there are enough voters. A node that once lost its disk is a learner until its
/// promotion, and no promotion can be decided without a majority. The vote is safe, because all nodes begin the new
/// history with equal stores.
fn restore_votes(roster: &mut Roster) {
    let missing = VOTERS_MIN.saturating_sub(roster.voters().count());
    let nodes = roster.nodes.iter_mut();
    let learners = nodes.filter(|it| it.seat == NodeSeat::Learner);
    for node in learners.take(missing) {
        node.seat = NodeSeat::Voter;
    }
}

/// Checks an act as the nodes will. The root has not signed the act yet, so the check puts a throwaway key in the
/// root's place and signs with that key. It leaves out the earlier acts, which the real root has signed.
///
/// # Errors
/// [`Failure`] with the reason for which the nodes would refuse it.
pub(super) fn check(mut state: State, draft: &ActDraft) -> Result<(), Failure> {
    let key = SigningKey::from_seed(random().0);
    let mut act = draft.act.clone();
    if let (Some(kept_governance), Some(recovery)) = (&mut state.authority.governance, &mut act.recovery) {
        kept_governance.kernel.pinned_external_root_key = key.public_key();
        act.previous_kernel_digest = kept_governance.kernel.digest();
        recovery.earlier_acts.clear();
        recovery.root_acts = kept_governance.root_acts;
    }
    let signed = Envelope::sign(draft.scope, &key, &act).open::<RootAct>();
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
    use redlatch_types::records::EnrolledKey;
    use redlatch_types::{Canonical, NodeId};

    use super::*;
    use crate::found::{init, samples};
    use redlatch_terminal::screen;

    /// The state of a new organism in `folder`, the key of its root, and findings without a loss.
    fn new_organism(folder: &Path) -> (State, SigningKey, RecoveryFindings) {
        let organism = folder.join("organism");
        init::make_for_tests(&organism);
        let genesis = setup::read_genesis(&organism.join("genesis.cbor")).expect("signed");
        let command = RawCommand::Bootstrap(genesis.envelope().clone()).to_canonical();
        let mut state = State::new();
        state.apply(EntryId::default(), &[command]);
        let root = keys::load_key(&organism.join("authority/root.key")).expect("a key");
        let mut findings = RecoveryFindings::new(0, state.size_and_root());
        findings.highest_counter = state.highest_number();
        (state, root, findings)
    }

    fn begin(state: &State, draft: &ActDraft, root: &SigningKey) -> Governance {
        let mut state = state.clone();
        check(state.clone(), draft).expect("sound");
        let signed = Envelope::sign(draft.scope, root, &draft.act);
        let signed = signed.open().expect("signed");
        state.begin_history(&signed).expect("the act must follow");
        state.authority.governance.expect("a governance")
    }

    fn subject(state: &State, name: &str) -> ClientIdentity {
        let governance = governance(state).expect("a genesis");
        governance.subjects[&name.parse().expect("a name")].clone()
    }

    #[test]
    fn the_nodes_accept_the_drafted_growth_to_three_servers() {
        let root = SigningKey::from_seed([9; 32]);
        let genesis = on_one_server(samples::bundle(&samples::plan(), &root).genesis, &[RootAllowance::ServedPasskeys]);
        let command = RawCommand::Bootstrap(Envelope::sign(genesis.scope(), &root, &genesis)).to_canonical();
        let mut state = State::new();
        state.apply(EntryId::default(), &[command]);
        let mut findings = RecoveryFindings::new(0, state.size_and_root());
        findings.highest_counter = state.highest_number();
        let moving = samples::plan().parties.into_iter();
        let moving = moving.filter(|it| ["n2", "n3", "v2", "v3", "actuator"].contains(&it.name.as_str()));
        let moved = moving.zip(20..).map(|(it, number)| samples::party(number, it.role, &it.name));
        let mut successors = Successors::of(moved.collect()).expect("five parties");
        successors.growth = "a".parse().ok();
        let draft = draft_with(&state, &findings, &ActChanges::with_reason("growth"), &[], None, &successors);
        let after = begin(&state, &draft.expect("sound"), &root);
        assert_eq!(after.kernel.grown_at(), Some(findings.kept.size));
    }

    #[test]
    fn the_drafted_act_begins_a_history_and_repeats_revocations() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        findings.last_seen.size += 7;
        findings.add_subject(ClientIdentity { revoked_at: Some(1), ..subject(&state, "agent") });
        let changes = ActChanges::with_reason("n2 and n3 burnt");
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
        let lost = ActChanges::with_reason("a new root").base_act(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.kernel.pinned_external_root_key = new_root.public_key();
        findings.add_act(Envelope::sign(governance.scope(), &root, &lost));
        let changes = ActChanges::with_reason("the nodes burnt");
        let draft = draft(&state, &findings, &changes, &[], Some(4)).expect("sound");
        let after = begin(&state, &draft, &new_root);
        assert_eq!(after.history, 4);
        assert_eq!(after.kernel.pinned_external_root_key, new_root.public_key());

        // An act that was not named is missing.
        lost.number = 3;
        findings.acts = vec![Envelope::sign(governance.scope(), &root, &lost)];
        let refused = earlier_acts(&state, &findings).expect_err("act 1 is missing");
        assert_eq!(refused.code, ExitCode::Refused);
    }

    #[test]
    fn a_key_that_the_kept_leaves_have_replaced_does_not_return() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, _, mut findings) = new_organism(folder.path());
        let current = subject(&state, "agent");
        let with_key =
            |key, created_at| ClientIdentity { public_key: PublicKey([key; 32]), created_at, ..current.clone() };
        let repeated = |findings: &RecoveryFindings| {
            let changes = ActChanges::with_reason("the nodes burnt");
            let draft = draft(&state, findings, &changes, &[], None).expect("sound");
            draft.act.recovery.expect("a recovery").subjects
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
        let person = |name: &str, key, created_at| ClientIdentity {
            subject_id: name.parse().expect("a name"),
            public_key: PublicKey([key; 32]),
            created_at,
            ..subject(&state, "agent")
        };
        let stored = governance.human_keys.values().next().expect("a key");
        let approval_key = |name: &str| EnrolledKey { subject_id: name.parse().expect("a name"), ..stored.key.clone() };
        let lost = ActChanges::with_reason("new persons").base_act(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.persons = Some(ReplacedPersons {
            subjects: vec![person("stays", 1, 10), person("leaves", 2, 10), person("rotates", 3, 10)],
            human_keys: vec![approval_key("stays"), approval_key("leaves")],
        });
        findings.add_act(Envelope::sign(governance.scope(), &root, &lost));
        findings.add_subject(ClientIdentity { revoked_at: Some(20), ..person("leaves", 2, 10) });
        findings.add_subject(person("rotates", 4, 20));
        let changes = ActChanges::with_reason("the nodes burnt");
        let drafted = |findings: &RecoveryFindings| {
            let draft = draft(&state, findings, &changes, &[], None)?;
            Ok::<_, Failure>(draft.act.persons.expect("persons"))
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
        let changes = ActChanges::with_reason("n2 burnt");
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
        let kept_governance = state.authority.governance.as_mut().expect("a genesis");
        kept_governance.roster.nodes[2].seat = NodeSeat::Learner;
        let changes = ActChanges::with_reason("n2 burnt before n3 was promoted");
        let draft = draft(&state, &findings, &changes, &[], None).expect("sound");
        let after = begin(&state, &draft, &root);
        assert_eq!(after.roster.voters().count(), 3);
    }

    #[test]
    fn a_new_sentinel_begins_a_new_outbox() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, _, mut findings) = new_organism(folder.path());
        let kept_governance = governance(&state).expect("a genesis");
        let sentinel = kept_governance.roster.sentinel.key;
        assert_eq!(outbox_end(&state, kept_governance, &findings, &sentinel).0, OutboxEpoch(0));
        findings.add_outbox(sentinel, (OutboxEpoch(5), Digest([5; 32])));
        let last = outbox_end(&state, kept_governance, &findings, &sentinel);
        assert_eq!(last, (OutboxEpoch(5), Digest([5; 32])));
    }

    #[test]
    fn the_successor_of_a_sentinel_does_not_get_its_outbox() {
        let folder = tempfile::tempdir().expect("a folder");
        let (state, root, mut findings) = new_organism(folder.path());
        let kept_governance = governance(&state).expect("a genesis");
        let rules = view::in_force(&state.authority).expect("a genesis");
        let rules = InForce::read(&rules).expect("the rules");
        let (old, new) = (kept_governance.roster.sentinel.key, SigningKey::from_seed([7; 32]).public_key());
        let old_end = (OutboxEpoch(41), Digest([4; 32]));
        let lost = ActChanges::with_reason("a new sentinel").base_act(&rules, 0);
        let mut lost = lost.expect("an act");
        lost.roster.sentinel.key = new;
        lost.kernel.sentinel_identity_binary_policy_digest = lost.roster.sentinel.pin_digest();
        lost.old_outbox_root = Some(old_end.1);
        findings.add_act(Envelope::sign(kept_governance.scope(), &root, &lost));
        findings.add_outbox(old, old_end);
        let drafted = |findings: &RecoveryFindings| {
            let changes = ActChanges::with_reason("the nodes burnt");
            let draft = draft(&state, findings, &changes, &[], None).expect("sound");
            check(state.clone(), &draft).expect("sound");
            assert_eq!(draft.act.old_outbox_root, Some(old_end.1));
            let recovery = draft.act.recovery.expect("a recovery");
            (recovery.outbox_epoch, recovery.outbox_root)
        };
        assert_eq!(drafted(&findings), (OutboxEpoch(0), Digest::ZERO));
        let new_end = (OutboxEpoch(3), Digest([3; 32]));
        findings.add_outbox(new, new_end);
        assert_eq!(drafted(&findings), new_end);
    }
}
