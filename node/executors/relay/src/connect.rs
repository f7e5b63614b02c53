//! `redlatch gate connect` and `gate check` for a forge: set the protection, and try it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use http::Method;
use redlatch_executor::config::LoadedGate;
use redlatch_gate::GateError;
use redlatch_gate::survey::{Refs, Survey};
use redlatch_link::config;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::file::{self, Access, FileError};
use redlatch_terminal::output::note;
use redlatch_terminal::screen;
use redlatch_types::records::{ProtectionV1, Text};
use serde_json::{Value, json};

use crate::forge::rules::{self, Changes};
use crate::forge::{self, Api, ForgeConfig, Kind, Store, Token};

/// Largest file with a token or a public key, in bytes.
const FILE_BYTES_MAX: u64 = 16 * 1024;
/// The name of the relay's deploy key on the forge.
const KEY_TITLE: &str = "redlatch relay";
/// Roles on GitLab.
const DEVELOPER: u8 = 30;
const MAINTAINER: u8 = 40;

/// Options of `redlatch gate connect`.
#[derive(Args, Clone)]
pub struct Connect {
    /// The URL that git clones.
    url: String,
    /// File with the token of an administrator of the repository. It is used now, and not kept.
    #[arg(long, value_name = "FILE")]
    admin_token_file: PathBuf,
    /// File with the relay's own token. The relay reads it for each call, so you can replace it at any time.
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
    forge: Option<Kind>,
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
    // The file may be a pipe.
    let read =
        std::fs::File::open(path).and_then(|it| std::io::read_to_string(std::io::Read::take(it, FILE_BYTES_MAX)));
    Ok(read.map_err(FileError::io("read", path))?)
}

impl Connect {
    fn config(&self, gate: &Path) -> Result<ForgeConfig, Failure> {
        let absolute =
            |it: &Option<PathBuf>| it.as_deref().and_then(|it| std::path::absolute(it).ok()).unwrap_or_default();
        let config = ForgeConfig {
            token_file: absolute(&self.token_file),
            token_command: self.token_command.clone().unwrap_or_default(),
            ssh_key: absolute(&self.ssh_key),
            authority: absolute(&self.authority),
            app_id: self.app_id.unwrap_or(0),
            rules: ForgeConfig::beside(gate)?.map(|it| it.rules).unwrap_or_default(),
            ..ForgeConfig::of_url(&self.url, self.forge, self.api.as_deref())?
        };
        match (config.kind, self.app_id, &self.ssh_key) {
            (Kind::Github, None, None) => {
                Err(usage("on GitHub only an App or a deploy key can be the one that may push")
                    .hint("add --app-id, or --ssh-key"))
            }
            (Kind::Gitlab | Kind::Gitea, Some(_), _) => Err(usage("--app-id is only for GitHub")),
            (.., Some(_)) if self.url.starts_with("https:") => {
                Err(usage("--ssh-key needs the ssh URL of the repository"))
            }
            _ => Ok(config),
        }
    }

    /// Protects the repository, and stores its settings beside the gate's configuration.
    pub async fn run(&self, gate: &Path) -> Result<(), redlatch_client::Failure> {
        let mut config = self.config(gate)?;
        if ForgeConfig::beside(gate)?.is_some_and(|it| it.url != config.url) {
            note("the URL is new: also change it in the configurations of the verifiers, the runners and the clients");
        }
        let admin = Arc::new(Api::new(&config, Token::Given(read_text(&self.admin_token_file)?))?);
        let loaded = LoadedGate::open(gate).await?;
        // Below its feature level this fails, before anything on the forge has changed.
        let protection = loaded.gate.survey(|| Ok(Refs::new())).await?.protection;
        identify(&mut config, &admin).await?;
        let key = self.deploy_key(&mut config, &admin).await?;
        let changes = rules::changes(&admin, &config, &protection).await?;
        if let Some(error) = changes.unread {
            return Err(Failure::from(error).into());
        }
        if let Some(rule) = changes.obstacles.first() {
            return Err(usage(format!("the forge's rule {rule} lets others move a protected ref"))
                .hint("narrow or delete it on the forge, and run this command again")
                .into());
        }
        note(&plan(&config, &protection, &changes, key.is_some()));
        if !self.yes {
            screen::check_terminal()?;
            if !screen::is_confirmed("type protect to go on", "protect")? {
                return Err(Failure::new(ExitCode::Refused, "nothing was changed").into());
            }
        }

        admit(&mut config, &admin, key).await?;
        protect(&mut config, &admin, &protection).await?;
        if forge::is_connected(gate) {
            // A running relay would take the new rules for weakened ones.
            save(&config, gate)?;
        }
        let store = Store::open(config.open()?, &loaded.state, loaded.gate.identity().organism)?;
        broken(store.broken_assumption()?)?;
        if config.url.starts_with("https:") && store.for_api(admin).try_fence().is_ok() {
            broken(Some("an administrator can still push to a protected branch".to_owned()))?;
        }
        save(&config, gate)?;
        Ok(check(&loaded, &config).await?)
    }

    /// The public key that the forge must get as a deploy key. `None` if it needs none, or has it.
    async fn deploy_key(&self, config: &mut ForgeConfig, admin: &Api) -> Result<Option<String>, Failure> {
        let Some(file) = self.ssh_key.as_ref().filter(|_| config.kind != Kind::Gitea) else {
            return Ok(None);
        };
        let key =
            read_text(&file.with_added_extension("pub"))?.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
        let keys = admin.list(keys_path(config)).await?;
        let (own, others): (Vec<_>, Vec<_>) =
            keys.iter().partition(|it| it["key"].as_str().is_some_and(|it| it.starts_with(&key)));
        if config.kind == Kind::Github && others.iter().any(|it| it["read_only"] != true) {
            return Err(usage(
                "another deploy key may write, and GitHub lets all deploy keys or none bypass a ruleset",
            )
            .hint("delete that key, or use an App"));
        }
        config.deploy_key_id = own.first().and_then(|it| it["id"].as_u64()).unwrap_or(0);
        Ok((config.deploy_key_id == 0).then_some(key))
    }
}

fn keys_path(config: &ForgeConfig) -> &'static str {
    if config.kind == Kind::Gitlab { "deploy_keys" } else { "keys" }
}

/// Finds the account of the relay's token.
async fn identify(config: &mut ForgeConfig, admin: &Api) -> Result<(), Failure> {
    if config.app_id != 0 {
        return Ok(());
    }
    let own = config.open()?.get("/user").await?;
    let name = own["login"].as_str().or(own["username"].as_str());
    let (name, id) = name
        .zip(own["id"].as_u64())
        .ok_or_else(|| usage("the API names no account for the token").hint("check --forge and --api"))?;
    (config.account, config.account_id) = (name.to_owned(), id);
    match admin.get("/user").await?["id"] == id {
        true => Err(usage("both tokens are of one account, so the relay could lift the protection")
            .hint("give the relay an account of its own")),
        false => Ok(()),
    }
}

/// Gives the relay its access.
async fn admit(config: &mut ForgeConfig, admin: &Api, key: Option<String>) -> Result<(), Failure> {
    if let Some(key) = key {
        let made = match config.kind {
            Kind::Gitlab => add_key_as_relay(config, admin, &key).await?,
            Kind::Github | Kind::Gitea => {
                admin.call(Method::POST, "keys", &json!({ "title": KEY_TITLE, "key": key, "read_only": false })).await?
            }
        };
        config.deploy_key_id = made["id"].as_u64().unwrap_or(0);
    }
    if config.kind == Kind::Gitea {
        admin
            .call(Method::PUT, &format!("collaborators/{}", config.account), &json!({ "permission": "write" }))
            .await?;
        admin.call(Method::PATCH, "", &json!({ "has_pull_requests": true, "allow_manual_merge": true })).await?;
    }
    Ok(())
}

fn save(config: &ForgeConfig, gate: &Path) -> Result<(), Failure> {
    let text = format!("# Written by redlatch gate connect. Run that again to change it.\n{}", config::print(config)?);
    file::replace_file(&gate.with_file_name(forge::FILE), text.as_bytes(), Access::Public)?;
    Ok(())
}

/// Sets the rules, reads them back, and notes them in `config`.
async fn protect(config: &mut ForgeConfig, admin: &Api, protection: &ProtectionV1) -> Result<(), Failure> {
    let changes = rules::changes(admin, config, protection).await?;
    for (rule, id) in &changes.set {
        rule.set(admin, config, id.as_deref()).await?;
    }
    for path in &changes.stale {
        admin.call(Method::DELETE, path, &Value::Null).await?;
    }
    let after = rules::changes(admin, config, protection).await?;
    broken(Some(after.weakness()).filter(|it| !it.is_empty()))?;
    config.rules = after.holding;
    config.protected = protection.ref_prefixes.iter().map(Text::to_string).collect();

    Ok(())
}

/// On GitLab the account that adds a deploy key can push wherever the key can. So the relay's account adds it, and is a
/// maintainer for that moment.
async fn add_key_as_relay(config: &ForgeConfig, admin: &Api, key: &str) -> Result<Value, Failure> {
    let (member, own) = (format!("members/{}", config.account_id), config.open()?);
    admin.call(Method::PUT, &member, &json!({ "access_level": MAINTAINER })).await?;
    let made =
        own.call(Method::POST, "deploy_keys", &json!({ "title": KEY_TITLE, "key": key, "can_push": true })).await;
    admin.call(Method::PUT, &member, &json!({ "access_level": DEVELOPER })).await?;
    Ok(made?)
}

/// What the command will do, for people.
fn plan(config: &ForgeConfig, protection: &ProtectionV1, changes: &Changes, adds_key: bool) -> String {
    let pusher = match (config.app_id, config.kind == Kind::Gitea || config.ssh_key.as_os_str().is_empty()) {
        (0, true) => format!("the account {}", redlatch_client::escape::value(&config.account)),
        (0, false) => "the relay's deploy key".to_owned(),
        (app, _) => format!("the App {app}"),
    };
    let refs: Vec<&str> = protection.ref_prefixes.iter().map(Text::as_str).collect();
    let mut lines = vec![match refs.is_empty() {
        true => format!(
            "in {}, only {pusher} will move ANY branch or tag; to keep feature branches, first run redlatch propose protect main",
            config.project
        ),
        false => format!(
            "in {}, only {pusher} will move the refs that begin with {}, and no one will merge there",
            config.project,
            refs.join(" or ")
        ),
    }];
    lines.extend(adds_key.then(|| "  add      the deploy key".to_owned()));
    lines.extend(
        (config.kind == Kind::Gitea)
            .then(|| format!("  allow    {pusher} to write, and to mark pull requests as merged")),
    );
    lines.extend(changes.set.iter().map(|(rule, id)| {
        format!(
            "  {} {}",
            if id.is_some() { "replace " } else { "add     " },
            redlatch_client::escape::line(&rule.title())
        )
    }));
    lines.extend(changes.stale.iter().map(|it| format!("  remove   {it}")));
    lines.join("\n")
}

fn broken(reason: Option<String>) -> Result<(), Failure> {
    reason.map_or(Ok(()), |it| {
        Err(Failure::new(ExitCode::Error, it).hint(
            "redlatch cannot protect this repository: correct that on the forge, and run redlatch gate connect again",
        ))
    })
}

/// Tests each assumption about the forge, and reports the state of the repository to the journal.
pub async fn check(loaded: &LoadedGate, config: &ForgeConfig) -> Result<(), Failure> {
    let (api, gate) = (config.open()?, &loaded.gate);
    let store = Store::open(Arc::clone(&api), &loaded.state, gate.identity().organism)?;
    let survey = gate.survey(|| store.refs(true)).await?;
    let (weakness, unknown) = rules::observe(&api, &survey.protection, &survey.refs).await?;
    report(loaded, &survey, &weakness, &unknown).await?;
    broken(Some(weakness).filter(|it| !it.is_empty()))?;
    broken(Some(unknown.clone()).filter(|it| it == rules::OUTDATED))?;
    broken(store.broken_assumption()?)?;
    note("the forge pushes atomically, refuses a rewrite, and keeps candidates and evidence");
    if !unknown.is_empty() {
        note(&unknown);
    }
    Ok(())
}

/// Tells the journal that the gate is a relay, and what it has seen.
pub(crate) async fn report(
    loaded: &LoadedGate,
    survey: &Survey,
    weakness: &str,
    unknown: &str,
) -> Result<(), GateError> {
    let described = loaded.gate.report_survey(survey, |it| {
        (it.is_relay, it.weakness, it.unknown) = (true, Text::lossy(weakness), Text::lossy(unknown));
    });
    described.await
}
