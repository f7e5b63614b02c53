//! `redlatch gate connect` and `gate check` for a forge. `connect` sets the forge's rules, so that only the relay can
//! move protected refs, and tests them. `check` repeats the tests later.
//!
//! ```text
//!   plan ▸ ask ▸ admit the relay ▸ try refs/redlatch/ ▸ set the rules ▸ try them ▸ forge.toml
//!                └──────────────── a failure restores what these steps changed
//! ```

mod access;
mod disconnect;
mod rehearse;
mod undo;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::config;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::queue_driver::GatedRepository;
use redlatch_executor::config::LoadedGate;
use redlatch_gate::GateError;
use redlatch_gate::comparison::{RefComparison, Refs};
use redlatch_terminal::output::note;
use redlatch_terminal::screen;
use redlatch_types::records::LandPayload;
use redlatch_types::records::{FENCES, RefProtection, Text};
use serde_json::Value;

use crate::forge::rules::{self, RuleChanges, RuleToSet, RulesReport};
use crate::forge::{self, ApiError, ExistingRules, ForgeApi, ForgeConfig, ForgeKind, ForgeStore, TokenSource};
pub use disconnect::Disconnect;
pub use rehearse::Rehearse;
use undo::{UndoLog, UndoStep};

/// Largest file with a token or a public key, in bytes.
const FILE_BYTES_MAX: u64 = 16 * 1024;

/// The hint for disconnecting a gate from a repository that has been deleted.
const IF_DELETED: &str =
    "if the repository is deleted, delete forge.toml and forge-undo.json beside the git gate's file";

/// Options of `redlatch gate connect`.
#[derive(Args, Clone)]
pub struct Connect {
    /// The URL that git clones.
    url: String,
    /// File with the access token of an administrator of the repository. It is used now, and not kept.
    #[arg(long, value_name = "FILE")]
    admin_token_file: PathBuf,
    /// File with the relay's own access token. The relay reads it for each call, so you can replace it at any time.
    #[arg(long, value_name = "FILE", required_unless_present = "token_command")]
    token_file: Option<PathBuf>,
    /// A command that prints the relay's token, such as one for a GitHub App. The relay runs it every five minutes.
    #[arg(long, value_name = "COMMAND", conflicts_with = "token_file")]
    token_command: Option<String>,
    /// On GitHub: the id of the App whose token that is.
    #[arg(long, value_name = "NUMBER")]
    app_id: Option<u64>,
    /// On GitHub or GitLab: the private key with which the relay pushes to an ssh URL. FILE.pub becomes a deploy key.
    #[arg(long, value_name = "FILE", conflicts_with = "app_id")]
    ssh_key: Option<PathBuf>,
    /// The kind of forge. Not needed if the host's name tells it.
    #[arg(long, value_name = "KIND")]
    forge: Option<ForgeKind>,
    /// The URL of the API. Default: the usual one of this host.
    #[arg(long, value_name = "URL")]
    api: Option<String>,
    /// PEM file with the authority that issued the forge's certificate. Default: the authorities of the system.
    #[arg(long, value_name = "PEM")]
    authority: Option<PathBuf>,
    /// Do not ask.
    #[arg(long)]
    yes: bool,
}

fn usage(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

fn read_text(path: &Path) -> Result<String, Failure> {
    // The file may be a pipe, which has no size. So limit the read instead.
    let read =
        std::fs::File::open(path).and_then(|file| std::io::read_to_string(std::io::Read::take(file, FILE_BYTES_MAX)));
    Ok(read.map_err(FileError::io("read", path))?)
}

impl Connect {
    /// Builds the forge's settings from the options. Keeps what an earlier `connect` has recorded about the rules.
    /// `gate` is the path of the gate's configuration file.
    fn config(&self, gate: &Path) -> Result<ForgeConfig, Failure> {
        let absolute =
            |path: &Option<PathBuf>| path.as_deref().and_then(|it| std::path::absolute(it).ok()).unwrap_or_default();
        let previous = ForgeConfig::beside(gate)?.unwrap_or_default();
        let config = ForgeConfig {
            token_file: absolute(&self.token_file),
            token_command: self.token_command.clone().unwrap_or_default(),
            ssh_key: absolute(&self.ssh_key),
            authority: absolute(&self.authority),
            app_id: self.app_id.unwrap_or(0),
            rules: previous.rules,
            hides_bypass_changes: previous.hides_bypass_changes,
            ..ForgeConfig::of_url(&self.url, self.forge, self.api.as_deref())?
        };
        match (config.kind, self.app_id, &self.ssh_key) {
            (ForgeKind::Gitlab | ForgeKind::Gitea, Some(_), _) => Err(usage("--app-id is only for GitHub")),
            (.., Some(_)) if self.url.starts_with("https:") => {
                Err(usage("--ssh-key needs the ssh URL of the repository"))
            }
            _ => Ok(config),
        }
    }

    /// Protects the repository, and stores its settings beside the gate's configuration.
    pub async fn run(&self, gate: &Path) -> Result<(), redlatch_client::Failure> {
        let config = self.config(gate)?;
        let previous = ForgeConfig::beside(gate)?;
        if config.url != self.url || previous.as_ref().is_some_and(|it| it.url != config.url) {
            note(&format!("the URL is now {}: also give it to the verifiers, the runners and the clients", config.url));
        }
        connect(gate, config, &self.admin_token_file, self.yes).await
    }
}

async fn connect(
    gate: &Path,
    config: ForgeConfig,
    admin_token_file: &Path,
    is_confirmed: bool,
) -> Result<(), redlatch_client::Failure> {
    let previous = ForgeConfig::beside(gate)?;
    let admin = administrator(&config, admin_token_file)?;
    let loaded = LoadedGate::open(gate).await?;
    // Only the protection is needed, so compare no refs. If the journal's feature level is too low for that, this fails
    // before anything on the forge has changed.
    let protection = loaded.gate.compare_refs(|| Ok(Refs::new())).await?.protection;
    let clone = loaded.state.join(ForgeStore::FOLDER);
    let log = UndoLog::beside(gate)?;
    let is_clone_new = previous.is_none() && !clone.exists();
    let result = ConnectRun { gate, loaded, admin, config, previous, protection, log }.run(is_confirmed).await;
    if result.is_err() && is_clone_new {
        std::fs::remove_dir_all(clone).ignore("the run may have failed before it created the clone");
    }
    result
}

/// A repository whose protection has been restored.
pub struct RepairedRepository {
    /// Reads the repository's commits.
    pub gated: GatedRepository,
    /// The refs that have moved without the git gate.
    pub moved: Vec<LandPayload>,
}

/// Sets the forge's rules again, with the settings of the last `gate connect`.
///
/// # Errors
/// [`redlatch_client::Failure`] if the gate has no forge, or if the forge or the nodes do not do their part.
pub async fn reconnect(gate: &Path, admin_token_file: &Path) -> Result<RepairedRepository, redlatch_client::Failure> {
    let config = ForgeConfig::beside(gate)?.ok_or_else(|| usage("this git gate has no forge").hint("use --repo"))?;
    let is_confirmed = true;
    connect(gate, config.clone(), admin_token_file, is_confirmed).await?;
    let loaded = LoadedGate::open(gate).await?;
    let store = open_store(&loaded, config.open()?)?;
    let moved = loaded.gate.compare_refs(|| store.branches_and_tags()).await?.moved;
    Ok(RepairedRepository { gated: store.for_queue()?, moved })
}

/// One run of `gate connect`.
struct ConnectRun<'a> {
    /// The gate's configuration file.
    gate: &'a Path,
    loaded: LoadedGate,
    /// The forge's API, with the administrator's token.
    admin: Arc<ForgeApi>,
    config: ForgeConfig,
    /// The settings of a gate that is connected already.
    previous: Option<ForgeConfig>,
    protection: RefProtection,
    log: UndoLog,
}

struct ConnectPlan {
    key_to_add: Option<String>,
    /// The branches and tags. `None` if git has no access yet.
    refs: Option<Refs>,
}

impl ConnectRun<'_> {
    async fn run(mut self, is_confirmed: bool) -> Result<(), redlatch_client::Failure> {
        let log_before = self.log.clone();
        let ConnectPlan { key_to_add, refs } = self.plan().await?;
        confirm(is_confirmed, "protect")?;
        let Err(failure) = self.apply(key_to_add).await else {
            return Ok(());
        };
        // The change has failed, so undo it. Fences that existed before this run must stay. If the refs could not be
        // listed, assume that an already connected gate has fences.
        let had_fences = refs.map_or(self.previous.is_some(), |all| all.keys().any(|it| it.starts_with(FENCES)));
        match self.undo(had_fences).await.and_then(|()| log_before.save()) {
            Ok(()) => note("the settings of the forge are as before"),
            Err(undo_failure) => note(&format!(
                "cannot undo the changes: {}; run this command again, or redlatch gate disconnect",
                undo_failure.text
            )),
        }
        Err(failure.into())
    }

    /// Reads the forge, and prints the plan.
    async fn plan(&mut self) -> Result<ConnectPlan, Failure> {
        let config = &mut self.config;
        let admin = &self.admin;
        // The empty path is the repository itself.
        let repository = admin.get("").await?;
        access::identify(config, admin).await?;
        check_administrator(&repository)?;
        if !self.log.is_for(&repository) {
            return Err(usage(format!("this git gate is connected to another repository, {}", self.log.config.url))
                .hint(format!("run redlatch gate disconnect first; {IF_DELETED}")));
        }
        self.log.config = config.clone();
        self.log.repository_id = repository["id"].clone();
        let key = access::missing_key(config, admin).await?;
        let is_gitea_over_ssh = config.kind == ForgeKind::Gitea && !config.url.starts_with("https:");
        let refs = match with_either_login(&self.loaded, admin, |it| it.branches_and_tags()) {
            // The relay's key may get its access only later.
            Err(_) if key.is_some() || is_gitea_over_ssh => None,
            refs => Some(refs?),
        };
        let changes = rules::changes(admin, config, &self.protection).await?;
        if let Some(error) = changes.tag_rules_error {
            return Err(error.into());
        }
        let existing = ExistingRules::read(admin, config, &self.protection, &refs.clone().unwrap_or_default()).await?;
        existing.warnings().for_each(|it| note(&it));
        let broad_rules =
            changes.obstacles.iter().map(|title| format!("the forge's rule {title} lets others move a protected ref"));
        let mut obstacles = Vec::from_iter(broad_rules);
        match existing.refusal() {
            // Only warn if the gate is connected already: it must always be possible to repair its protection.
            Some(text) if self.previous.is_some() => note(&format!("warning: {text}")),
            refusal => obstacles.extend(refusal),
        }
        if !obstacles.is_empty() {
            return Err(usage(obstacles.join("; ")).hint(match config.kind {
                ForgeKind::Github => {
                    "nothing was changed: let the relay bypass each rule or delete it, and run this again"
                }
                ForgeKind::Gitlab | ForgeKind::Gitea => {
                    "nothing was changed: narrow or delete each rule, and run this again"
                }
            }));
        }
        note(&plan_text(config, &self.protection, &changes, key.is_some()));
        Ok(ConnectPlan { key_to_add: key, refs })
    }

    /// Gives the relay access, sets and tests the rules, and saves the settings.
    async fn apply(&mut self, key_to_add: Option<String>) -> Result<(), Failure> {
        if let Some(key) = key_to_add {
            self.config.deploy_key_id = access::add_key(&self.config, &self.admin, &key, &mut self.log).await?;
        }
        if self.config.kind == ForgeKind::Gitea {
            access::add_collaborator(&self.config, &self.admin, &mut self.log).await?;
        }
        let store = open_store(&self.loaded, self.config.open()?)?;
        fail_if_broken(store.broken_storage()?)?;
        protect(&mut self.config, &self.admin, &self.protection, &mut self.log, self.previous.is_some()).await?;
        if self.previous.is_some() {
            // Save at once. With the old settings, a running relay would mistake the new rules for weakened ones.
            save(&self.config, self.gate)?;
        }
        fail_if_broken(store.broken_protection()?)?;
        let is_token_used = ["https:", "file:"].iter().any(|it| self.config.url.starts_with(it));
        // If git logs in with a token, push a test fence with the administrator's token. The forge must refuse that.
        if is_token_used && !self.config.has_deploy_key() && store.for_api(Arc::clone(&self.admin)).try_fence().is_ok()
        {
            fail_if_broken(Some("an administrator can still push to a protected branch".to_owned()))?;
        }
        let comparison = self.loaded.gate.compare_refs(|| store.all_refs()).await?;
        let RulesReport { weakness, unknown } =
            rules::observe(&*self.config.open()?, &comparison.protection, &comparison.refs).await?;
        check_observed(&weakness, &unknown)?;
        self.log.save()?;
        save(&self.config, self.gate)?;
        note_success(&unknown);
        if let Err(error) = report(&self.loaded, &comparison, &weakness, &unknown).await {
            note(&format!("the journal learns of the connection only when the relay runs: {error}"));
        }
        Ok(())
    }

    /// Restores the forge and `forge.toml` after a failure. `had_fences` says whether fences existed before this run.
    async fn undo(&mut self, had_fences: bool) -> Result<(), Failure> {
        let has_set_rules = self.log.recent.iter().any(|step| matches!(step, UndoStep::Rule { .. }));
        let remove_new_fences = || {
            if has_set_rules && !had_fences {
                remove_fences(&self.loaded, &self.admin);
            }
        };
        if let Some(previous) = &self.previous {
            save(previous, self.gate)?;
        }
        undo::restore(&self.log.recent, &self.admin, remove_new_fences).await?;
        if has_set_rules
            && let Some(previous) = &mut self.previous
            && previous.project == self.config.project
        {
            // Restoring a rule updates the time of its last change. Record the new times, because the relay compares
            // them.
            let restored =
                rules::changes(&self.admin, previous, &rules::installed_protection(previous, &self.protection)).await?;
            previous.rules.extend(restored.present);
            save(previous, self.gate)?;
        }
        Ok(())
    }
}

/// Sets the rules on the forge, reads them back, and records them in `config`. `is_connected` says whether the gate was
/// connected before this run.
async fn protect(
    config: &mut ForgeConfig,
    admin: &ForgeApi,
    protection: &RefProtection,
    log: &mut UndoLog,
    is_connected: bool,
) -> Result<(), Failure> {
    let changes = rules::changes(admin, config, protection).await?;
    let is_github_user = config.kind == ForgeKind::Github && config.app_id == 0 && !config.has_deploy_key();
    for RuleToSet { rule, found } in &changes.to_set {
        log.record(UndoStep::Rule { title: rule.title(), before: found.clone() })?;
        rule.set(admin, config, found).await.map_err(|error| match error {
            ApiError::Refused { status: 422, .. } if is_github_user => {
                usage(error.to_string()).hint("if no account can bypass a ruleset there, add --app-id, or --ssh-key")
            }
            error => error.into(),
        })?;
    }
    for (title, found) in changes.stale {
        log.record(UndoStep::Rule { title: title.clone(), before: found })?;
        rules::restore(admin, &title, &Value::Null).await?;
    }
    // The test `hides_bypass_changes` edits a ruleset for a moment. Skip it if a relay may already rely on the
    // rulesets.
    let is_in_use = changes.present.keys().any(|it| !log.has_added(it)) || is_connected;
    if config.kind == ForgeKind::Github && !is_in_use {
        config.hides_bypass_changes = rules::hides_bypass_changes(admin).await?;
    }
    let after = rules::changes(admin, config, protection).await?;
    fail_if_broken(Some(after.weakness()).filter(|it| !it.is_empty()))?;
    config.rules = after.present;
    config.protected = protection.ref_prefixes.iter().map(Text::to_string).collect();
    Ok(())
}

fn administrator(config: &ForgeConfig, token_file: &Path) -> Result<Arc<ForgeApi>, Failure> {
    ForgeApi::new(config, TokenSource::Given(read_text(token_file)?)).map(Arc::new)
}

/// Fails if the forge says that the token belongs to no administrator, or that the repository is archived.
fn check_administrator(repository: &Value) -> Result<(), Failure> {
    let rights = &repository["permissions"];
    let refused = |text| Err(Failure::new(ExitCode::Refused, text));
    // For an App, GitHub shows no rights at all, not even `pull`. So `admin: false` proves something only with `pull`.
    if rights["admin"] == false && rights["pull"] == true {
        return refused("the token in --admin-token-file belongs to no administrator of the repository");
    }
    if repository["archived"] == true { refused("the repository is archived: unarchive it first") } else { Ok(()) }
}

/// Asks the user to type `keyword`, unless `--yes` has already confirmed.
fn confirm(is_confirmed: bool, keyword: &str) -> Result<(), redlatch_client::Failure> {
    if !is_confirmed {
        screen::check_terminal()?;
        if !screen::is_confirmed(&format!("type {keyword} to go on"), keyword)? {
            return Err(Failure::new(ExitCode::Refused, "nothing was changed").into());
        }
    }
    Ok(())
}

fn open_store(loaded: &LoadedGate, api: Arc<ForgeApi>) -> Result<ForgeStore, GateError> {
    ForgeStore::open(api, &loaded.state, loaded.gate.identity().organism)
}

/// Runs git as the administrator, and if that fails, as the relay. Either login may lack access to the repository's
/// contents.
fn with_either_login<T>(
    loaded: &LoadedGate,
    admin: &Arc<ForgeApi>,
    work: impl Fn(ForgeStore) -> Result<T, GateError>,
) -> Result<T, GateError> {
    open_store(loaded, Arc::clone(admin)).and_then(&work).or_else(|_| work(open_store(loaded, admin.config.open()?)?))
}

fn remove_fences(loaded: &LoadedGate, admin: &Arc<ForgeApi>) {
    if let Err(error) = with_either_login(loaded, admin, |it| it.remove_below(FENCES)) {
        note(&format!("delete the branches below {FENCES} by hand: {error}"));
    }
}

fn remove_file(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        std::fs::remove_file(path).map_err(FileError::io("remove", path))?;
    }
    Ok(())
}

fn save(config: &ForgeConfig, gate: &Path) -> Result<(), Failure> {
    let text = format!("# Written by redlatch gate connect. Run that again to change it.\n{}", config::print(config)?);
    file::replace_file(&gate.with_file_name(forge::FILE), text.as_bytes(), Access::Public)?;
    Ok(())
}

/// Tells the user what the command will change.
fn plan_text(config: &ForgeConfig, protection: &RefProtection, changes: &RuleChanges, adds_key: bool) -> String {
    let pusher = match (config.app_id, config.has_deploy_key()) {
        (0, false) => format!("the account {}", redlatch_client::escape::value(&config.account)),
        (0, true) => "the relay's deploy key".to_owned(),
        (app, _) => format!("the App {app}"),
    };
    let refs: Vec<&str> = protection.ref_prefixes.iter().map(Text::as_str).collect();
    let heading = if refs.is_empty() {
        format!(
            "in {}, only {pusher} will move ANY branch or tag; to keep feature branches, first run redlatch propose protect main",
            config.project
        )
    } else {
        format!(
            "in {}, only {pusher} will move the refs that begin with {}, and no one will merge there",
            config.project,
            refs.join(" or ")
        )
    };
    let mut lines = vec![heading];
    lines.extend(adds_key.then(|| "  add      the deploy key".to_owned()));
    lines.extend((adds_key && config.kind == ForgeKind::Github).then(|| {
        "           GitHub deletes it with the administrator's token: keep that token, or first add the key by hand"
            .to_owned()
    }));
    lines.extend(
        (config.kind == ForgeKind::Gitea)
            .then(|| format!("  allow    {pusher} to write, and to mark pull requests as merged")),
    );
    lines.extend(changes.to_set.iter().map(|RuleToSet { rule, found }| {
        format!(
            "  {} {}",
            if found.is_null() { "add     " } else { "replace " },
            redlatch_client::escape::line(&rule.title())
        )
    }));
    lines.extend(changes.stale.iter().map(|(title, _)| format!("  remove   {title}")));
    lines.join("\n")
}

/// Fails if there is a reason why the repository cannot be protected.
fn fail_if_broken(reason: Option<String>) -> Result<(), Failure> {
    let Some(reason) = reason else {
        return Ok(());
    };
    Err(Failure::new(ExitCode::Error, reason).hint(
        "redlatch cannot protect this repository: correct that on the forge, and run redlatch gate connect again",
    ))
}

/// Tests each assumption about the forge, and reports the state of the repository to the journal.
pub async fn check(loaded: &LoadedGate, config: &ForgeConfig) -> Result<(), Failure> {
    let api = config.open()?;
    let gate = &loaded.gate;
    let store = open_store(loaded, Arc::clone(&api))?;
    let comparison = gate.compare_refs(|| store.all_refs()).await?;
    let RulesReport { weakness, unknown } = rules::observe(&api, &comparison.protection, &comparison.refs).await?;
    report(loaded, &comparison, &weakness, &unknown).await?;
    check_observed(&weakness, &unknown)?;
    let existing = ExistingRules::read(&api, config, &comparison.protection, &comparison.refs).await?;
    existing.warnings().for_each(|it| note(&it));
    fail_if_broken(existing.refusal())?;
    fail_if_broken(store.broken_protection()?)?;
    fail_if_broken(store.broken_storage()?)?;
    note_success(&unknown);
    Ok(())
}

/// Fails if the rules are weak, or if persons have chosen other protected refs since the last `connect`.
fn check_observed(weakness: &str, unknown: &str) -> Result<(), Failure> {
    fail_if_broken((!weakness.is_empty()).then(|| weakness.to_owned()))?;
    fail_if_broken((unknown == rules::OUTDATED).then(|| unknown.to_owned()))
}

fn note_success(unknown: &str) {
    note("the forge pushes atomically, refuses a rewrite, and keeps candidates and evidence");
    if !unknown.is_empty() {
        note(unknown);
    }
}

/// Tells the journal that the gate is a relay, and what it has seen.
pub(crate) async fn report(
    loaded: &LoadedGate,
    comparison: &RefComparison,
    weakness: &str,
    unknown: &str,
) -> Result<(), GateError> {
    let reported = loaded.gate.report_comparison(comparison, |report| {
        report.is_relay = true;
        report.weakness = Text::lossy(weakness);
        report.unknown = Text::lossy(unknown);
    });
    reported.await
}
