//! `redlatch server restore`: an ordinary recovery of all parties at once, on a new server with the old name.
//!
//! The command unpacks the backup, and signs the act of the root that begins a new history. That act gives new keys
//! to the verifiers, the sentinel and the actuator. The command then starts all parties, and asks persons for the
//! reset.
//!
//! The nodes keep their keys. So agents and runners on other hosts still trust the nodes, and learn of the act from
//! them.

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use redlatch_base::config::{self, Sources};
use redlatch_base::file::{self, Access};
use redlatch_base::keys;
use redlatch_client::answer::SourceReply;
use redlatch_client::propose::ProposedChange;
use redlatch_client::snapshot::folder::signed_tree_head;
use redlatch_client::{Client, ExitCode, Failure, Reporter};
use redlatch_model::config::NodeConfig;
use redlatch_terminal::output;
use redlatch_tiles::TileFolder;
use redlatch_types::SigningKey;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::event::StopCause;

use super::host::{self, AUTHORITY, PARTIES_FOLDER, RESTORE_FOLDER, server_file};
use super::settings::{FoundingPhase, ServerSettings, absolute};
use super::{Dialogue, backup, builds, forge, founding, parties, repair, root_key, units};
use crate::found::system::run;
use crate::found::{Install, PartyRole, enrolment, one_server};
use crate::recover::{self, CollectRecovery, DraftRecovery};
use crate::root::{self, ActChanges, Replacements, SignAct};

const REASON: &str = "restored from a backup on a new server";
/// The working copy of the backup, in the folder `RESTORE_FOLDER`. It is renamed once every node has its store.
const BACKUP_COPY: &str = "backup";
/// The signed act, in the same folder. Once it exists, a repeated command does not need the root key.
const ACT: &str = "act";

/// Options of `redlatch server restore`.
#[derive(Args)]
pub struct RestoreServer {
    /// The folder that the backup command has copied.
    folder: PathBuf,
    /// File with the console's certificate chain. Default: as on the lost server.
    #[arg(long, value_name = "PEM", requires = "tls_key", value_parser = absolute)]
    tls_certificate: Option<PathBuf>,
    /// File with the key of that certificate.
    #[arg(long, value_name = "PEM", requires = "tls_certificate", value_parser = absolute)]
    tls_key: Option<PathBuf>,
}

fn work_file(name: &str) -> PathBuf {
    Path::new(RESTORE_FOLDER).join(name)
}

/// Continues the organism of a lost server on this one, and waits until persons have approved the reset.
///
/// # Errors
/// [`Failure`] of the first step that fails. A repeat continues there.
pub async fn restore(request: &RestoreServer, dialogue: &impl Dialogue, reporter: &Reporter) -> Result<(), Failure> {
    let _lock = host::begin_command()?;
    host::check_programs()?;
    if !Path::new(RESTORE_FOLDER).exists() {
        host::check_unused()?;
        units::check_fixed_ports()?;
    }
    let root = (!work_file(ACT).exists()).then(|| unpack(&request.folder, dialogue, reporter)).transpose()?;
    let given = ServerSettings {
        tls_certificate: request.tls_certificate.clone(),
        tls_key: request.tls_key.clone(),
        ..ServerSettings::default()
    };
    let settings = ServerSettings::read_existing()?.updated(&given, FoundingPhase::Signed)?;
    settings.store()?;
    units::prepare(&settings)?;
    if let Some(root) = root {
        reporter.notice("Revoke the relay's old token on the forge. With it, the old server could still land.");
        replace_token(&settings, dialogue)?;
        Box::pin(sign_act(&settings, root, dialogue, reporter)).await?;
    }
    if work_file(BACKUP_COPY).exists() {
        install(&settings)?;
    }
    reporter.notice("starting the services");
    units::restart_seats()?;
    // Every outage is expected here, because relay and runners start only after the reset.
    host::await_health(|_| true).await?;
    units::restart_console(&settings).await?;
    Box::pin(reset(&settings, reporter)).await?;
    units::start_services(&settings).await?;
    Box::pin(builds::approve_installed(&settings, reporter)).await?;
    let adopted = Box::pin(end_emergency(&settings, dialogue, reporter)).await;
    // Persons may decline to adopt a branch. So the restore counts as finished even if the adoption has failed.
    host::delete(RESTORE_FOLDER)?;
    adopted.map_err(|failure| failure.hint("the organism is restored; run redlatch server repair"))?;
    let finished = Box::pin(founding::finish(&settings, reporter)).await;
    finished
        .map_err(|failure| failure.hint("the organism is restored; remove this cause, and run redlatch server backup"))
}

/// Restores the forge's rule, which persons may have lifted while the server was lost, and has them adopt new tips.
async fn end_emergency(
    settings: &ServerSettings,
    dialogue: &impl Dialogue,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let protected =
        async { repair::protect(settings, &forge::ask_token(dialogue, forge::ADMINISTRATOR)?, reporter).await };
    if let Err(failure) = protected.await {
        let cause = failure.text;
        reporter
            .notice(format!("the forge's rule stays as it is ({cause}); if it was lifted, run redlatch server repair"));
    }
    Box::pin(repair::adopt(settings, reporter)).await
}

/// Asks for the root key, copies the backup to the working folder, and extracts the archive with the keys and settings.
/// Returns the root key. Writes nothing unless that key decrypts and authenticates the archive.
fn unpack(folder: &Path, dialogue: &impl Dialogue, reporter: &Reporter) -> Result<SigningKey, Failure> {
    if signed_tree_head(&TileFolder::new(folder))?.checkpoint.origin.stage != DeploymentStage::OneServer {
        return Err(Failure::usage("this is no backup of one server").hint("see docs/runbook/lost-server.md"));
    }
    let encrypted = file::read_file(&folder.join(backup::ARCHIVE))?;
    let root = root_key::ask(dialogue, reporter)?;
    let archive = keys::backup::decrypt(&keys::backup::derive_key(&root)[..], &encrypted).ok_or_else(|| {
        Failure::new(ExitCode::Refused, format!("this is another root's key, or {} is damaged", backup::ARCHIVE))
    })?;
    file::create_private_folder(Path::new(RESTORE_FOLDER))?;
    host::delete(work_file(BACKUP_COPY))?;
    run(Command::new("cp").args(["-rLT", "--"]).arg(folder).arg(work_file(BACKUP_COPY)), b"")?;
    // Delete the findings of any earlier recovery. No signature covers them, so forged findings could change the act.
    host::delete(work_file(BACKUP_COPY).join("recovery"))?;
    // The accounts must exist first, because the archive names them as the owners of its files.
    units::create_accounts()?;
    run(Command::new("tar").args(["--extract", "--directory", "/"]), &archive)?;
    host::call("sync", &["--file-system", PARTIES_FOLDER, RESTORE_FOLDER])?;
    Ok(root)
}

fn replace_token(settings: &ServerSettings, dialogue: &impl Dialogue) -> Result<(), Failure> {
    let token = forge::ask_token(dialogue, forge::RELAY)?;
    forge::fetch(settings, &token)?;
    forge::store_token(&token)?;
    forge::give_token_to_gates(settings, &token)
}

/// Enrols the parties that get new keys, and runs `recover collect`, `recover draft` and `root sign`.
async fn sign_act(
    settings: &ServerSettings,
    key: SigningKey,
    dialogue: &impl Dialogue,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let mut replacements = Replacements::default();
    for party in parties::instances().iter().filter(|it| it.is_replaced_by_restore()) {
        party.enrol(settings)?;
        replacements.enrolments.push(party.enrolment_file());
    }
    let operator = || Client::open(host::operator_config()?);
    let folder = work_file(BACKUP_COPY);
    // No party is running yet, so none will answer. The default reporter hides the notices about that.
    recover::collect(
        operator,
        &CollectRecovery { folder: folder.clone(), ..CollectRecovery::default() },
        &Reporter::default(),
    )
    .await?;
    let out = work_file("draft");
    host::delete(&out)?;
    let changes = ActChanges::with_reason(REASON);
    let draft = DraftRecovery { folder, out, changes, replacements, ..DraftRecovery::default() };
    recover::draft_act(operator, &draft, reporter)?;
    let tree_head = signed_tree_head(&TileFolder::new(&draft.folder))?;
    reporter.notice(output::lines(&[
        ("organism", tree_head.checkpoint.origin.organism.to_string()),
        ("backup of", output::time(tree_head.signed_at_ms)),
        ("forgotten", "every later landing, stop, revocation and refusal".to_owned()),
        ("new keys", "for the verifiers, the sentinel and the actuator; persons and rules stay".to_owned()),
        ("do not sign", "if the old server still runs, or if the organism has grown since".to_owned()),
    ]));
    // The administrator confirms only the summary above. This process has drafted the act itself, from proven leaves
    // and from keys that it has generated, so the full terms need no review.
    let confirm = |_: &str| dialogue.confirm("sign", "to begin a new history");
    let request = SignAct { file: draft.out, key: PathBuf::new(), out: work_file(ACT) };
    root::sign_with(&request, || Ok(key), reporter, confirm).map(drop)
}

/// Installs all parties, and gives each node its store.
fn install(settings: &ServerSettings) -> Result<(), Failure> {
    let quiet = &Reporter::default();
    let organism = Client::open(host::operator_config()?)?.genesis.organism_id();
    for party in parties::instances().iter().filter(|it| it.is_replaced_by_restore()) {
        parties::install(&Install { bundle: work_file(ACT), ..party.install_request(settings) }, quiet)?;
        let pem = one_server::certify(&server_file(AUTHORITY), organism, &enrolment::read(&party.enrolment_file())?)?;
        file::replace_file(&party.folder.join("tls/tls.pem"), pem.as_bytes(), Access::Public)?;
    }
    parties::install_all(settings)?;
    forge::log_in_console(settings)?;
    for node in parties::instances().iter().filter(|it| it.role == PartyRole::Node) {
        let node: NodeConfig = config::load(&Sources::none().file(node.folder.join("node.toml")))?;
        crate::restore::node(&node, &work_file(BACKUP_COPY), &work_file(ACT), quiet, || Ok(true))?;
    }
    backup::set_aside()?;
    run(Command::new("mv").arg(work_file(BACKUP_COPY)).arg(work_file("restored")), b"")?;
    Ok(file::sync_folder(&work_file(ACT))?)
}

/// Asks the persons to end the act's stop, and waits for the verifiers' new key.
async fn reset(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    // A new sentinel first raises the REDs that it inherits, and each RED would void a proposed reset. So wait until
    // the sentinel has no open RED.
    host::retry(async || {
        let outbox = host::operator().await?.stops().await?.outbox;
        host::require(matches!(outbox, SourceReply::Seen(it) if it.open.is_empty()), "the sentinel has an open stop")
    })
    .await?;
    let client = host::operator().await?;
    if client.in_force().await?.stops.iter().any(|stop| matches!(stop.cause, StopCause::RootAct { .. })) {
        let change = ProposedChange::Reset { cause: REASON.to_owned(), stops: Vec::new() };
        repair::ask_persons(&change, "the reset", settings, reporter).await?;
    }
    host::retry(async || {
        let (key, _) = host::operator().await?.key_status().await?;
        host::require(key.confirmed, "the verifiers have not made their new key")
    })
    .await
}
