//! `redlatch root`: drafts, signs and submits an act of the offline root.
//!
//! ```text
//!   where the nodes are       where the root key is                      where the nodes are
//!   draft: current roster  ─▶ sign: shows every term, asks for `sign` ─▶ bring ─▶ everything frozen
//!          and the changes                                                         └─▶ redlatch propose reset
//! ```
//!
//! The root is a key that is kept offline. Only its acts can replace the sentinel, the actuator or the root itself, or
//! give new keys to persons who can no longer decide. The draft contains the complete record, so the root's machine
//! needs no network. An act grants no rights. It raises the organism's epoch and freezes everything until persons reset
//! it. An act that only adds builds or repositories freezes nothing.

mod additions;
pub(crate) mod draft;

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::keys;
use redlatch_client::answer::{AppliedAct, DraftedAct, SignedAct};
use redlatch_client::{Client, Failure, Reporter, refused, unexpected_answer};
use redlatch_journal::IndexKey;
use redlatch_journal::summary::root_act;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_terminal::screen;
use redlatch_types::builds::BootPolicy;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::APPROVAL_LEVEL;
use redlatch_types::records::RootActV1;
use redlatch_types::{Canonical, Envelope, Refusal, Signed};

use crate::advised::{Advised, check_confirmed};
use additions::{Addition, Pin};
pub use additions::{Additions, Build};
use draft::Draft;
pub use draft::{Changes, PersonKey};

/// Options of `redlatch root draft`.
#[derive(Args)]
pub struct DraftAct {
    /// File for the draft; `-` is standard output.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// What the act changes.
    #[command(flatten)]
    pub changes: Changes,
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
/// [`Failure`] if the roster is not proven, or if a change cannot be made.
pub async fn draft(client: &Client, arguments: &DraftAct) -> Result<Advised<DraftedAct>, Failure> {
    let out = client.reporter().destination(&arguments.out)?;
    let client = client.for_call().await?;
    let in_force = client.in_force().await?;
    // The root signs every key in the draft, so the roster must be proven, not just reported by one node.
    if in_force.roster != *client.rosters().roster() {
        let text = "the roster reported by a node differs from the proven one";
        return Err(Failure::new(ExitCode::Refused, text).hint("update the trust policy: redlatch trust-policy update"));
    }
    let status = client.signed_status().await?;
    let changes = &arguments.changes;
    let additions = changes.additions.read(&in_force.roster)?;
    let draft = Draft { scope: *status.scope(), act: changes.act(&in_force, &additions, status.record().state_time)? };
    if changes.boot_policy == Some(BootPolicy::Refuse) {
        warn_of_refused_builds(&client).await?;
    }
    for addition in &additions {
        addition.store()?;
    }
    out.create(draft.text().as_bytes(), Access::Public)?;
    let answer = DraftedAct { act: draft.act.number.into(), file: arguments.out.display().to_string() };
    let lists = additions.iter().filter(|it| it.pin == Pin::Builds);
    let place = |it: &Addition| format!("the new list of builds for {} is in {}", it.added.party, it.file.display());
    let advice = lists.map(place).collect();
    Ok(Advised { answer, advice }.and_if(!additions.is_empty(), effect_of_additions(&draft.act)).and(SIGN_NEXT))
}

/// Names each node and verifier whose running build the boot policy would refuse.
async fn warn_of_refused_builds(client: &Client) -> Result<(), Failure> {
    let upgrade = Box::pin(client.check_upgrade()).await?;
    for (role, listed) in [("node/", &upgrade.node_builds), ("verifier/", &upgrade.verifier_builds)] {
        let answering = upgrade.parties.iter().filter(|it| it.party.starts_with(role) && !it.build_id.is_empty());
        for it in answering.filter(|it| !listed.contains(&it.build_id)) {
            let party = &it.party;
            client.reporter().notice(format!("warning: this act refuses {party}, whose build is not listed"));
        }
    }
    Ok(())
}

/// Whether an act that adds builds or repositories freezes everything. Sentinel, actuator and gates follow the journal,
/// and old builds cannot read the records of a higher level. So every process is upgraded before the level is raised.
fn effect_of_additions(act: &RootActV1) -> String {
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
    let out = reporter.destination(&arguments.out)?;
    let draft = Draft::read(&arguments.file)?;
    let key = keys::open_key(&arguments.key, keys::COMMAND_TIMEOUT)?;
    let summary = format!(
        "organism: {}\norganism epoch: {}\n{}",
        draft.scope.organism_id.0,
        draft.scope.organism_epoch,
        root_act(&draft.act)
    );
    let terms = screen::root_act(&summary, &draft.act, &key.public_key().to_string());
    check_confirmed(confirm(&terms)?, "signed")?;
    let envelope = Envelope::try_seal(draft.scope, &key, &draft.act)?;
    out.create(&envelope.to_canonical(), Access::Public)?;
    let answer = SignedAct {
        act: draft.act.number.into(),
        by: key.public_key().to_string(),
        file: arguments.out.display().to_string(),
    };
    Ok(Advised::new(answer).and(match draft.act.recovery_optional {
        Some(_) => "next, on every node host: redlatch restore BACKUP ACT --config NODE.toml",
        None => "next, on a machine that reaches the nodes: redlatch root bring ACT",
    }))
}

/// Reads an act that `redlatch root sign` has written.
///
/// # Errors
/// [`Failure`] if the file is no act, or if its signature is not valid.
pub(crate) fn read_act(path: &Path) -> Result<Signed<RootActV1>, Failure> {
    let bytes = file::read_file(path)?;
    let envelope = Envelope::from_canonical(&bytes).ok();
    let signed = envelope.and_then(|envelope| envelope.open::<RootActV1>().ok());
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
    if act.recovery_optional.is_some() {
        let text = "this act begins a new history of the journal, and running nodes refuse it";
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("restore every node host with it: redlatch restore BACKUP ACT --config NODE.toml"));
    }
    let client = client.for_call().await?;
    let command = RawCommand::RootAct(envelope.clone());
    let submitted = client.submit(&command).await?;
    match submitted.accepted() {
        Ok(Accepted::RootActed(number)) if number == act.number => {}
        Ok(other) => return Err(unexpected_answer(&other)),
        // The act was sent before, perhaps from another machine, and has already taken effect.
        Err(refusal) if may_be_repeat(refusal) && is_in_journal(&client, act, &envelope).await? => {}
        Err(refusal) => return Err(refused(refusal)),
    }
    let answer = AppliedAct { act: act.number.into(), kernel: act.kernel.digest().to_string() };
    Ok(Advised::new(answer).and(if !act.added_builds.is_empty() {
        "nothing is frozen; now give the new list of builds to the party, then install the new build"
    } else if act.only_adds_pins() {
        "nothing is frozen; now restart the sentinel with the new rules"
    } else {
        "everything is frozen; sentinel, actuator and verifiers stop once and must be restarted; \
             then run redlatch propose reset --cause TEXT"
    }))
}

/// Whether this refusal can mean that the act is already in force: it was signed for the previous epoch and kernel.
fn may_be_repeat(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::WrongState | Refusal::WrongOrganism)
}

/// Whether the journal contains exactly this act with exactly this signature.
async fn is_in_journal(client: &Client, act: &RootActV1, envelope: &Envelope) -> Result<bool, Failure> {
    let at = At::IndexKey(IndexKey::RootAct(act.number).to_bytes());
    match client.ask(async |left| client.nodes.leaf(at, left).await).await {
        Ok((_, leaf)) => Ok(matches!(
            Event::from_canonical(&leaf),
            Ok(Event::RootActed(_, _, stored)) if stored == *envelope
        )),
        Err(CallError::Absent(_)) => Ok(false),
        Err(other) => Err(other.into()),
    }
}
