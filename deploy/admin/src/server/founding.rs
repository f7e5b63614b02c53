//! `redlatch server found`: founds the organism, continues an interrupted founding, or repairs and restarts the server.
//!
//! The command skips the steps that are done: signing the bundle, beginning the journal, and connecting the relay to
//! the repository on the forge.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::file::{self, Access};
use redlatch_client::git::Git;
use redlatch_client::propose::Protection;
use redlatch_client::{Client, ClientConfig, ExitCode, Failure, Reporter};
use redlatch_terminal::output;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::{Canonical, SubjectId};
use zeroize::Zeroizing;

use super::host::{
    self, AUTHORITY, BUNDLE, FORGE_AUTHORITY, PARTIES_FOLDER, READY_TIMEOUT, RESTORE_FOLDER, SANDBOX, SERVER_FOLDER,
    server_file,
};
use super::settings::{FoundingPhase, ServerSettings, invalid_settings};
use super::{Dialogue, backup, builds, forge, parties, root_key, trial, units};
use crate::advised::check_confirmed;
use crate::check::trial::report_outcome;
use crate::found::one_server::{self, RepositoryRules};
use crate::found::{AgreeToFounding, BootChoice, PartyRole, StartFounding, agree, start};
use crate::invite::{self, CONSOLE_FOLDER};
use crate::services::FORGE_FILE;

/// This file exists once the journal has begun. It keeps a server that has lost its data from beginning a second
/// journal.
const BEGUN_FILE: &str = "begun";

/// Options of `redlatch server found`.
#[derive(Args)]
pub struct FoundServer {
    #[command(flatten)]
    settings: ServerSettings,
    /// File with the authority that issued the forge's certificate. Default: the authorities of the system.
    #[arg(long, value_name = "PEM")]
    authority: Option<PathBuf>,
    /// Ask for the forge's tokens again, and repair the protection of the repository.
    #[arg(long)]
    new_tokens: bool,
}

/// Takes each step of the founding that is still missing, until this server runs its organism.
///
/// # Errors
/// [`Failure`] of the first step that fails. A repeat continues there.
pub async fn found(request: &FoundServer, dialogue: &impl Dialogue, reporter: &Reporter) -> Result<(), Failure> {
    let _lock = host::begin_command()?;
    let is_signed = server_file(BUNDLE).exists();
    if !is_signed {
        dialogue.check_hand_out()?;
    }
    let settings = check_and_store_settings(request, is_signed).await?;
    let is_connected = is_signed && parties::gate(&settings).folder.join(FORGE_FILE).exists();
    let must_connect = request.new_tokens || !is_connected;
    let admin_token = must_connect.then(|| ask_tokens(&settings, is_connected, dialogue)).transpose()?;
    match &admin_token {
        Some(token) if !is_signed => {
            let rules = Box::pin(confirm_terms(&settings, token, dialogue, reporter)).await?;
            units::prepare(&settings)?;
            sign(&settings, rules, dialogue, reporter).await?;
        }
        _ => units::prepare(&settings)?,
    }
    reporter.notice("starting the services");
    parties::install_all(&settings)?;
    forge::log_in_console(&settings)?;
    let has_begun = server_file(BEGUN_FILE).exists();
    if has_begun {
        Box::pin(builds::approve_before_restart(&settings, reporter)).await?;
    }
    units::restart_seats()?;
    if !has_begun {
        Box::pin(begin(&settings)).await?;
    }
    let rules = host::retry(async || host::operator().await?.in_force().await).await?;
    let connect_result = admin_token.map_or(Ok(()), |token| forge::connect(&settings, &token, reporter));
    // If the repository was already connected, start the services even if connecting again has failed. A wrong new
    // token must not leave a working server without its services.
    if connect_result.is_ok() || is_connected {
        units::start_services(&settings).await?;
    }
    connect_result?;
    Box::pin(builds::approve_installed(&settings, reporter)).await?;
    // If an act has replaced the root key, backups need a backup key that is derived from the new root key.
    let root = rules.kernel.pinned_external_root_key;
    if !root_key::backup_key_file(&root).exists() {
        let key = root_key::ask(dialogue, reporter)?;
        if key.public_key() != root {
            return Err(Failure::usage(format!("backups need the present root key, whose public key is {root}")));
        }
        root_key::store_backup_key(&key)?;
    }
    Box::pin(finish(&settings, reporter)).await
}

/// Checks the server and the options. Merges the options into the stored settings, and stores and returns the result.
async fn check_and_store_settings(request: &FoundServer, is_signed: bool) -> Result<ServerSettings, Failure> {
    if Path::new(RESTORE_FOLDER).exists() {
        return Err(Failure::new(ExitCode::Refused, "a restore is unfinished").hint("repeat redlatch server restore"));
    }
    let stored = ServerSettings::read()?;
    if stored.is_none() {
        host::check_unused()?;
        units::check_console_port(&request.settings)?;
        units::check_fixed_ports()?;
    }
    let phase = if is_signed { FoundingPhase::Signed } else { FoundingPhase::Unsigned };
    let settings = stored.unwrap_or_default().updated(&request.settings, phase)?;
    // This fails if two parties would have the same name.
    parties::all(&settings)?;
    host::check_programs()?;
    host::check_still_one_server().await?;
    host::call("mkdir", &["-p", PARTIES_FOLDER])?;
    file::create_private_folder(Path::new(SERVER_FOLDER))?;
    if let Some(path) = &request.authority {
        file::replace_file(&server_file(FORGE_AUTHORITY), &file::read_file(path)?, Access::Public)?;
    }
    settings.store()?;
    Ok(settings)
}

/// Asks for both tokens of the forge. Stores the relay's token, and returns the administrator's token.
fn ask_tokens(
    settings: &ServerSettings,
    is_connected: bool,
    dialogue: &impl Dialogue,
) -> Result<Zeroizing<String>, Failure> {
    let relay = forge::ask_token(dialogue, forge::RELAY)?;
    let administrator = forge::ask_token(dialogue, forge::ADMINISTRATOR)?;
    if relay == administrator {
        return Err(Failure::usage("both tokens are the same").hint("give the relay a forge account of its own"));
    }
    // Test the relay's token with a fetch, but not before the first connection: until then, the relay's account may
    // have no access.
    if is_connected {
        forge::fetch(settings, &relay)?;
    }
    forge::store_token(&relay)?;
    forge::give_token_to_gates(settings, &relay)?;
    Ok(administrator)
}

/// Derives the repository's first rules from its files, tries the check, and shows what the root will sign. Returns the
/// rules if the administrator confirms them.
async fn confirm_terms(
    settings: &ServerSettings,
    token: &str,
    dialogue: &impl Dialogue,
    reporter: &Reporter,
) -> Result<RepositoryRules, Failure> {
    // The trial needs the branch's history, as a runner does.
    let clone_option = if settings.has_runners() { "--single-branch" } else { "--depth=1" };
    let fetched = forge::fetch_with(settings, token, clone_option)?;
    let clone = fetched.path().join("clone");
    let forge::CheckWithSandbox { mut check, sandbox } = forge::first_check(settings, &clone, reporter)?;
    let mut refs = settings.protect.clone();
    if refs.is_empty() {
        refs.push(Git::of_directory(&clone).line(&["symbolic-ref", "HEAD"]).map_err(invalid_settings)?);
    }
    let refs = Protection { refs, ..Protection::default() }.with_tags().refs;
    let untried = forge::rules(settings, check.clone(), refs.clone())?;
    let result = trial::run(settings, &untried, &sandbox, fetched.path(), reporter).await;
    if let Some(tried) = report_outcome(&untried.check, result, reporter) {
        check = check.with_result_of(&tried, LATEST_LEVEL);
    }
    let or_none = |text: &str| if text.is_empty() { "none".to_owned() } else { text.to_owned() };
    let autonomy = if settings.allow_autonomy { "can earn the right to land alone" } else { "never land alone" };
    let upgrades = match settings.boot_policy.unwrap_or_default() {
        BootChoice::Alarm => "need no approval",
        BootChoice::Refuse => "land nothing until persons approve the new builds",
    };
    reporter.notice(output::lines(&[
        ("class", "one server: it protects against agents, and not against its administrator".to_owned()),
        ("persons", format!("{} decide, and change the rules, at {}", settings.person.join(", "), settings.origin())),
        ("agents", autonomy.to_owned()),
        ("upgrades", upgrades.to_owned()),
        ("repository", settings.url().to_owned()),
        ("protected", format!("only the relay will move the refs that begin with {}", refs.join(", "))),
        ("check", check.command.clone()),
        ("setup", or_none(&check.setup)),
        ("setup hosts", or_none(&check.setup_hosts.join(", "))),
    ]));
    let rules = forge::rules(settings, check, refs)?;
    check_confirmed(dialogue.confirm("found", "to go on")?, "founded")?;
    file::replace_file(
        &server_file(SANDBOX),
        toml::to_string(&sandbox).map_err(invalid_settings)?.as_bytes(),
        Access::Public,
    )?;
    Ok(rules)
}

/// Enrols all parties, collects the persons' passkeys, generates the root key, and signs the bundle. The bundle is
/// stored only after the administrator has saved the root key, so no organism has a root key that was never saved.
async fn sign(
    settings: &ServerSettings,
    rules: RepositoryRules,
    dialogue: &impl Dialogue,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let parties = parties::all(settings)?.iter().map(|it| it.enrol(settings)).collect::<Result<_, _>>()?;
    units::restart_console(settings).await?;
    reporter.notice("Send each person their link, and call them for the code that their page shows at its end.");
    let origin = settings.origin();
    let compare = |person: &SubjectId, code: &str| {
        dialogue.ask(&format!("code that {person} sees")).map(|typed| is_same_code(&typed, code))
    };
    let passkeys =
        invite::first_passkeys(Path::new(CONSOLE_FOLDER), &origin, &persons(settings)?, reporter, compare).await?;
    let boot_policy = settings.boot_policy.unwrap_or_default();
    let plan = one_server::plan(&settings.repository_name(), settings.host(), &origin, parties, &passkeys, boot_policy);
    root_key::lock_memory(reporter);
    let root = root_key::generate();
    let bundle = one_server::sign(&plan, rules, settings.allow_autonomy, &root, &server_file(AUTHORITY))?;
    root_key::hand_out(&root, dialogue, reporter)?;
    root_key::store_backup_key(&root)?;
    backup::set_aside()?;
    Ok(file::create_file(&server_file(BUNDLE), &bundle.envelope.to_canonical(), Access::Public)?)
}

/// Whether the typed text is this code. Ignores white space and the case of letters.
pub(super) fn is_same_code(typed: &str, code: &str) -> bool {
    let digits = |text: &str| String::from_iter(text.split_whitespace());
    digits(typed).eq_ignore_ascii_case(&digits(code))
}

fn persons(settings: &ServerSettings) -> Result<Vec<SubjectId>, Failure> {
    settings.person.iter().map(|name| name.parse().map_err(invalid_settings)).collect()
}

/// Copies each person's client key to the console, and runs `found agree` with that key. Then begins the journal.
async fn begin(settings: &ServerSettings) -> Result<(), Failure> {
    let request = AgreeToFounding { bundle: server_file(BUNDLE) };
    for person in persons(settings)? {
        let signing_key = parties::subject(PartyRole::Person, person.as_str()).folder.join("keys/signing.key");
        let copy = invite::person_key(Path::new(CONSOLE_FOLDER), &person);
        forge::console_account()?.store(&copy, &file::read_private(&signing_key)?)?;
        let client = Client::open(ClientConfig { signing_key, ..host::operator_config()? })?;
        host::retry(async || agree(&client.clone(), &request).await).await?;
    }
    let operator = Client::open(host::operator_config()?)?;
    start(&operator, &StartFounding { bundle: request.bundle, wait: READY_TIMEOUT.as_secs() }).await?;
    Ok(file::create_file(&server_file(BEGUN_FILE), b"", Access::Public)?)
}

/// Waits until the organism works, and backs it up.
pub(super) async fn finish(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    if !settings.has_runners() {
        reporter.notice("no check runs until r1 and r2 run on another machine: docs/operate/one-server.md");
    }
    // If the runners run elsewhere, their outage is expected.
    for problem in host::await_health(|problem| !settings.has_runners() && problem.party.starts_with("runner/")).await?
    {
        reporter.notice(format!("warning: {}. {}", problem.text, problem.next));
    }
    backup::save(settings, reporter).await?;
    reporter.notice(format!("ready: {}", settings.origin()));
    Ok(())
}
