//! `redlatch root`: drafts, signs and submits an act of the offline root.
//!
//! ```text
//!   where the nodes are       where the root key is                      where the nodes are
//!   draft: current roster  ─▶ sign: shows every term, asks for `sign` ─▶ bring ─▶ everything stops
//!          and the changes                                                         └─▶ redlatch propose reset
//! ```
//!
//! The root is a key that is kept offline. Only its acts can replace the sentinel, the actuator or the root itself, or
//! give new keys to persons who have lost theirs. The draft contains the complete record, so the root's machine needs
//! no network. An act grants no rights. It raises the organism's epoch, and stops everything until persons reset the
//! organism. The exception is an act that only adds builds or repositories: it stops nothing.

mod additions;
mod allowances;
pub(crate) mod draft;
pub(crate) mod replace;

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, Destination};
use redlatch_base::keys;
use redlatch_client::answer::{AppliedAct, DraftedAct, SignedAct};
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure, Reporter, refused, unexpected_answer};
use redlatch_journal::IndexKey;
use redlatch_journal::summary::root_act;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_terminal::screen;
use redlatch_types::builds::BootPolicy;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{APPROVAL_LEVEL, REPLACEMENT_LEVEL, VOTERS_MIN};
use redlatch_types::records::{JournalTreeHead, RootAct, Roster, fingerprint};
use redlatch_types::{Canonical, Digest, Envelope, Refusal, Signed, SigningKey};

use crate::advised::{Advised, check_confirmed};
use crate::found::act_file::{EncodedActFile, HostSetup, is_in_roster};
pub use additions::{AddedBuild, Additions};
use additions::{Addition, AdditionKind};
pub use allowances::Allowances;
use draft::ActDraft;
pub use draft::{ActChanges, PersonKey};
pub use replace::Replacements;
use replace::Successors;

/// Options of `redlatch root draft`.
#[derive(Args)]
pub struct DraftAct {
    /// File for the draft; `-` is standard output.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// What the act changes.
    #[command(flatten)]
    pub changes: ActChanges,
    /// The lost parties that the act replaces.
    #[command(flatten)]
    pub replacements: Replacements,
    /// The allowances that the act gives or removes.
    #[command(flatten)]
    pub allowances: Allowances,
}

/// Options of `redlatch root sign`.
#[derive(Args)]
pub struct SignAct {
    /// The draft to sign.
    pub file: PathBuf,
    /// The root's signing key, or the file that refers to it in a PKCS #11 token.
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// File for the signed act; `-` is standard output.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
}

/// The step that follows every draft.
pub(crate) const SIGN_NEXT: &str =
    "next, on the machine with the root key: redlatch root sign DRAFT --key KEY --out ACT";

/// Drafts the next act from the rules in force.
///
/// # Errors
/// [`Failure`] if the roster is not proven, if a change cannot be made, or if an enrolment fits no seat.
pub async fn draft(client: &Client, arguments: &DraftAct) -> Result<Advised<DraftedAct>, Failure> {
    if arguments.replacements.grow.is_some() {
        return Err(Failure::usage("--grow moves most nodes, which a running journal cannot do")
            .hint("use the playbook grow, or redlatch recover draft: see docs/operate/growing.md"));
    }
    if !arguments.replacements.enrolments.is_empty() {
        return draft_replacement(client, arguments).await;
    }
    let out = client.reporter().destination(&arguments.out)?;
    let client = client.for_call().await?;
    let in_force = proven_rules(&client).await?;
    let status = client.signed_status().await?;
    let DraftAct { changes, allowances, .. } = arguments;
    let additions = changes.additions.read(&in_force.roster)?;
    let now = status.record().state_time;
    let mut act = if allowances.is_empty() {
        changes.act(&in_force, &additions, now)?
    } else if additions.is_empty() {
        // Unlike `act`, `base_act` accepts an act without other changes. Here the allowances are the change.
        changes.base_act(&in_force, now)?
    } else {
        return Err(Failure::usage("an act that adds builds or repositories cannot change an allowance"));
    };
    allowances.add_to(&mut act, &in_force)?;
    // A new sentinel raises its predecessor's REDs again only if the act has a statement of the replacement. So add
    // that statement. The two `None`s keep the admissions of sentinel and actuator as they are.
    if in_force.feature_level >= REPLACEMENT_LEVEL && act.roster.sentinel.key != in_force.roster.sentinel.key {
        act.record_replacement(&in_force.roster, latest_tree_head(&client).await?, None, None);
    }
    let draft = ActDraft { scope: *status.scope(), act, setup: None };
    if changes.boot_policy == Some(BootPolicy::Refuse) {
        warn_of_refused_builds(&client).await?;
    }
    for addition in &additions {
        addition.store()?;
    }
    out.create(draft.text().as_bytes(), Access::Public)?;
    let answer = drafted(&draft, &arguments.out, &Successors::default());
    let lists = additions.iter().filter(|it| it.kind == AdditionKind::Builds);
    let advice_about = |addition: &Addition| {
        format!("the new list of builds for {} is in {}", addition.added.party, addition.file.display())
    };
    let advice = lists.map(advice_about).collect();
    Ok(Advised { answer, advice }.and_if(!additions.is_empty(), effect_of_additions(&draft.act)).and(SIGN_NEXT))
}

/// Drafts an act that replaces lost parties. It needs no verifier, and a repeat is safe.
async fn draft_replacement(client: &Client, arguments: &DraftAct) -> Result<Advised<DraftedAct>, Failure> {
    let out = client.reporter().destination(&arguments.out)?;
    let client = client.for_call().await?;
    let mut successors = Successors::read(&arguments.replacements, &client)?;
    let in_force = proven_rules(&client).await?;
    successors.parties.retain(|party| !is_in_roster(party, &in_force.roster));
    if successors.parties.is_empty() {
        return Err(Failure::usage("nothing would change: these enrolments are in force")
            .hint("install the signed act on their hosts"));
    }
    let status = client.signed_status().await?;
    let tree_head = latest_tree_head(&client).await?;
    // A repeated command must write the same draft, although the journal has grown since. So it reuses the tree head
    // from the draft of the first run.
    let first_run = out.file().and_then(|path| ActDraft::read(path).ok()?.act.replacement());
    let kept = first_run.map_or(tree_head, |it| it.kept);
    let act = replacing_act(arguments, &successors, &in_force, kept, status.record().state_time)?;
    let setup = Some(successors.setup(&client, &in_force, &act.roster)?);
    let draft = ActDraft { scope: *status.scope(), act, setup };
    create_once(&out, draft.text().as_bytes())?;
    let answer = drafted(&draft, &arguments.out, &successors);
    Ok(Advised { answer, advice: successors.refused_build_warnings(&draft.act) }.and(SIGN_NEXT))
}

/// Builds the act that seats the successors, and makes the request's other changes. `now` is the state time.
fn replacing_act(
    arguments: &DraftAct,
    successors: &Successors,
    in_force: &InForce,
    kept: JournalTreeHead,
    now: u64,
) -> Result<RootAct, Failure> {
    let mut act = arguments.changes.base_act(in_force, now)?;
    arguments.allowances.add_to(&mut act, in_force)?;
    successors.put_into_roster(&mut act, &in_force.roster, kept, in_force.feature_level)?;
    check_voters(&in_force.roster, &act.roster)?;
    if act.roster.sentinel.key != in_force.roster.sentinel.key {
        act.old_outbox_root = Some(in_force.outbox_root.unwrap_or(Digest::ZERO));
    }
    Ok(act)
}

/// Refuses a roster that running nodes would refuse because of its voters. The early check saves a wasted trip to the
/// root's machine.
fn check_voters(before: &Roster, after: &Roster) -> Result<(), Failure> {
    if before.voters().filter(|it| after.node(it.node_id).is_some()).count() < before.majority() {
        return Err(Failure::new(ExitCode::Refused, "a running journal must keep a majority of its voters")
            .hint("replace fewer nodes, or use a recovery: docs/runbook/lost-majority.md"));
    }
    if after.voters().count() < VOTERS_MIN {
        return Err(Failure::new(
            ExitCode::Refused,
            format!("fewer than {VOTERS_MIN} nodes would vote after this act"),
        )
        .hint("first run redlatch node promote for the learner, or replace it in the same act"));
    }
    Ok(())
}

/// Returns the rules in force, if their roster is the one that the client has verified since the genesis. The root
/// signs every key in the draft, so the report of one node is not enough.
async fn proven_rules(client: &Client) -> Result<InForce, Failure> {
    let in_force = client.in_force().await?;
    if !has_proven_parties(&in_force.roster, client.rosters().roster()) {
        let text = "the roster reported by a node differs from the proven one";
        return Err(Failure::new(ExitCode::Refused, text).hint(
            "update the trust policy: redlatch trust-policy update; if too few verifiers are left to sign the last \
             change, replace them in a recovery: docs/runbook/lost-majority.md",
        ));
    }
    Ok(in_force)
}

/// Whether the reported roster has the same parties as the proven one. A later roster may differ in which nodes vote,
/// because a node can rejoin as a learner while too few verifiers are left to sign the proof of that change.
fn has_proven_parties(reported: &Roster, proven: &Roster) -> bool {
    if reported.roster_epoch <= proven.roster_epoch {
        return reported == proven;
    }
    let mut with_proven_votes = Roster { roster_epoch: proven.roster_epoch, ..reported.clone() };
    with_proven_votes.nodes.iter_mut().zip(&proven.nodes).for_each(|(node, known)| node.seat = known.seat);
    with_proven_votes == *proven
}

/// The latest tree head that a majority of the nodes has signed.
async fn latest_tree_head(client: &Client) -> Result<JournalTreeHead, Failure> {
    client.fresh_tree_head().await.map(|receipt| JournalTreeHead { size: receipt.size, root: receipt.root })
}

pub(crate) fn drafted(draft: &ActDraft, file: &Path, successors: &Successors) -> DraftedAct {
    DraftedAct {
        act: draft.act.number.into(),
        file: file.display().to_string(),
        replaced: successors.answer(),
        must_replace: Vec::new(),
    }
}

/// Creates a public file, unless it already has exactly these bytes.
pub(crate) fn create_once(out: &Destination, bytes: &[u8]) -> Result<(), Failure> {
    if out.file().is_some_and(|path| file::read_file(path).is_ok_and(|it| it == bytes)) {
        return Ok(());
    }
    Ok(out.create(bytes, Access::Public)?)
}

/// Warns of each node and verifier whose running build the boot policy would refuse.
async fn warn_of_refused_builds(client: &Client) -> Result<(), Failure> {
    let upgrade = Box::pin(client.check_upgrade(None)).await?;
    for (role, listed) in [("node/", &upgrade.node_builds), ("verifier/", &upgrade.verifier_builds)] {
        let answering =
            upgrade.parties.iter().filter(|running| running.party.starts_with(role) && !running.build_id.is_empty());
        for refused in answering.filter(|it| !listed.contains(&it.build_id)) {
            let party = &refused.party;
            client.reporter().notice(format!("warning: this act refuses {party}, whose build is not listed"));
        }
    }
    Ok(())
}

/// Returns the advice that says whether this act, which adds builds or repositories, will stop everything.
///
/// A higher feature level avoids the stop. The advice says to upgrade every process before raising the level, because
/// sentinel, actuator and gates also read the journal, and old builds cannot read the records of a higher level.
fn effect_of_additions(act: &RootAct) -> String {
    if act.only_adds_pins() {
        return "this act will freeze nothing: it only adds builds or repositories".to_owned();
    }
    format!(
        "this act will freeze everything, because the organism is below feature level {APPROVAL_LEVEL}; to avoid that, \
         first run a build of that level in every process, also sentinel, actuator and executors, then run redlatch \
         raise-level and draft the act again; if the new builds need this act to start, the freeze is necessary"
    )
}

/// Signs a draft with the root's key, if `confirm` accepts its terms. Needs no network.
///
/// # Errors
/// [`Failure`] if the draft or the key cannot be read.
pub fn sign(
    arguments: &SignAct,
    reporter: &Reporter,
    confirm: impl FnOnce(&str) -> Result<bool, Failure>,
) -> Result<Advised<SignedAct>, Failure> {
    sign_with(arguments, || Ok(keys::open_key(&arguments.key, keys::COMMAND_TIMEOUT)?), reporter, confirm)
}

/// Like [`sign`], with the key from `open_key` in place of the request's file.
pub(crate) fn sign_with(
    arguments: &SignAct,
    open_key: impl FnOnce() -> Result<SigningKey, Failure>,
    reporter: &Reporter,
    confirm: impl FnOnce(&str) -> Result<bool, Failure>,
) -> Result<Advised<SignedAct>, Failure> {
    let out = reporter.destination(&arguments.out)?;
    let draft = ActDraft::read(&arguments.file)?;
    let key = open_key()?;
    let summary = format!(
        "organism: {}\norganism epoch: {}\n{}",
        draft.scope.organism_id.0,
        draft.scope.organism_epoch,
        root_act(&draft.act)
    );
    let mut terms = draft.setup.as_ref().map(HostSetup::terms).unwrap_or_default();
    terms += &screen::root_act(&summary, &draft.act, &key.public_key().to_string());
    check_confirmed(confirm(&terms)?, "signed")?;
    let envelope = Envelope::try_sign(draft.scope, &key, &draft.act)?;
    let has_new_hosts = draft.setup.is_some();
    let bytes = match draft.setup {
        Some(setup) => EncodedActFile { act: envelope, setup }.to_canonical(),
        None => envelope.to_canonical(),
    };
    create_once(&out, &bytes)?;
    let answer = SignedAct {
        fingerprint: has_new_hosts.then(|| fingerprint(&Digest::of(&bytes))),
        act: draft.act.number.into(),
        by: key.public_key().to_string(),
        file: arguments.out.display().to_string(),
    };
    let install = "first, on each new host: redlatch install ACT; read the fingerprint aloud to its administrator";
    Ok(Advised::new(answer).and_if(has_new_hosts, install).and(match draft.act.recovery {
        Some(_) => "next, on every node host: redlatch restore BACKUP ACT --config NODE.toml",
        None => "next, on a machine that reaches the nodes: redlatch root bring ACT",
    }))
}

/// Reads an act that `redlatch root sign` has written.
///
/// # Errors
/// [`Failure`] if the file is not an act, or if its signature is not valid.
pub(crate) fn read_act(path: &Path) -> Result<Signed<RootAct>, Failure> {
    let bytes = file::read_file(path)?;
    let envelope =
        Envelope::from_canonical(&bytes).or_else(|_| EncodedActFile::from_canonical(&bytes).map(|it| it.act)).ok();
    let signed = envelope.and_then(|envelope| envelope.open::<RootAct>().ok());
    signed.ok_or_else(|| {
        let text = format!("{} is not a signed act of a root", path.display());
        Failure::new(ExitCode::Usage, text).hint("create one with redlatch root sign")
    })
}

/// Submits the signed act in a file to the nodes. A repeat is safe.
///
/// # Errors
/// [`Failure`] if the journal refuses the act, or if the act is that of a recovery.
pub async fn submit(client: &Client, path: &Path) -> Result<Advised<AppliedAct>, Failure> {
    let signed = read_act(path)?;
    let act = signed.record();
    let envelope = signed.envelope().clone();
    if act.recovery.is_some() {
        let text = "this act begins a new history of the journal, and running nodes refuse it";
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("restore every node host with it: redlatch restore BACKUP ACT --config NODE.toml"));
    }
    let client = client.for_call().await?;
    let command = RawCommand::RootAct(envelope.clone());
    let submitted = client.submit(&command).await?;
    match submitted.accepted() {
        Ok(Acceptance::RootActed { number }) if number == act.number => {}
        Ok(other) => return Err(unexpected_answer(&other)),
        // The act was sent before, perhaps from another machine, and has already taken effect.
        Err(refusal) if may_be_repeat(refusal) && is_in_journal(&client, act, &envelope).await? => {}
        Err(refusal) => return Err(refused(refusal)),
    }
    if act.replacement().is_some() {
        // Store the pins of the new parties at once, so that this client can later raise a RED without asking a node. A
        // failure is harmless, because every later command tries again.
        client.refresh_rosters().await.ignore("every later command tries again");
    }
    let answer = AppliedAct { act: act.number.into(), kernel: act.kernel.digest().to_string() };
    Ok(Advised::new(answer).and(if !act.added_builds.is_empty() {
        "nothing is stopped; now give the new list of builds to the party, then install the new build"
    } else if act.only_adds_pins() {
        "nothing is stopped; now restart the sentinel with the new rules"
    } else {
        "everything is stopped; sentinel, actuator and verifiers stop once and must be restarted; \
             then run redlatch propose reset --cause TEXT"
    }))
}

/// Whether this refusal can mean that the act is already in force. The journal refuses a repeated act because it was
/// signed for the epoch and kernel from before its own effect.
fn may_be_repeat(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::WrongState | Refusal::WrongOrganism)
}

/// Whether the journal contains exactly this act with exactly this signature.
async fn is_in_journal(client: &Client, act: &RootAct, envelope: &Envelope) -> Result<bool, Failure> {
    let at = At::IndexKey(IndexKey::RootAct(act.number).to_bytes());
    match client.ask(async |time_left| client.nodes.leaf(at, time_left).await).await {
        Ok((_, leaf)) => Ok(matches!(
            Event::from_canonical(&leaf),
            Ok(Event::RootActed { envelope: stored, .. }) if stored == *envelope
        )),
        Err(CallError::Absent(_)) => Ok(false),
        Err(other) => Err(other.into()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use redlatch_kit::{ROOT, World, one_server_genesis, sealed_root_act};
    use redlatch_types::records::{NodeSeat, RootAllowance};

    use super::*;
    use crate::found::{PartyRole, samples};

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        request: DraftAct,
    }

    #[test]
    fn one_act_replaces_a_party_and_gives_an_allowance() {
        let line = "draft --out act --reason burnt --replace lost.enrol --allow agents-alone";
        let request = Arguments::try_parse_from(line.split(' ')).expect("valid").request;
        let genesis = one_server_genesis();
        let mut world = World::founded_by(&genesis);
        let rules = InForce::of_genesis(genesis).expect("a mode");
        let lost = &rules.roster.verifiers[0];
        let mut successor = samples::party(20, PartyRole::Verifier, lost.verifier_id.as_str());
        successor.domain = lost.failure_domain.to_string();
        let successors = Successors::of(vec![successor.clone()]).expect("one party");
        let act =
            replacing_act(&request, &successors, &rules, world.state.size_and_root(), world.now()).expect("an act");

        let command = sealed_root_act(&world, &act, ROOT);
        world.ok(command);
        let after = world.governance();
        assert!(is_in_roster(&successor, &after.roster));
        assert!(after.kernel.allows(RootAllowance::AgentsAlone));
    }

    #[test]
    fn a_running_journal_keeps_a_majority_and_three_voters() {
        let before = redlatch_kit::genesis_of_init().roster;
        let mut after = before.clone();
        after.nodes[2].node_id.0 = 9;
        assert_eq!(check_voters(&before, &after), Ok(()));
        after.nodes[1].seat = NodeSeat::Learner;
        assert!(check_voters(&before, &after).expect_err("two voters").text.contains("fewer than 3"));
        after.nodes[1].node_id.0 = 8;
        assert!(check_voters(&before, &after).expect_err("two new nodes").text.contains("majority"));
    }

    #[test]
    fn an_unproven_roster_may_change_a_vote_but_no_key() {
        let proven = redlatch_kit::genesis_of_init().roster;
        let mut reported = proven.clone();
        reported.nodes[0].seat = NodeSeat::Learner;
        assert!(!has_proven_parties(&reported, &proven), "the same version");
        reported.roster_epoch = proven.roster_epoch.next();
        assert!(has_proven_parties(&reported, &proven));
        reported.verifiers[0].vote_key = proven.sentinel.key;
        assert!(!has_proven_parties(&reported, &proven));
    }
}
