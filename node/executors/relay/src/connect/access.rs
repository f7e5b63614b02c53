//! Finds the relay's account on a forge, and gives the relay access to the repository. `gate connect` and
//! `gate rehearse` call these functions. `admin` is the forge's API with the administrator's token, and each change is
//! first recorded in the undo log.

use http::Method;
use redlatch_base::exit::Failure;
use serde_json::{Value, json};

use super::undo::{UndoLog, UndoStep};
use super::{read_text, usage};
use crate::forge::{ApiError, ForgeApi, ForgeConfig, ForgeKind, rules};

/// The name of the relay's deploy key on the forge.
const KEY_TITLE: &str = "redlatch relay";
/// Roles on GitLab.
const DEVELOPER: u8 = 30;
const MAINTAINER: u8 = 40;

pub(super) fn keys_path(config: &ForgeConfig) -> &'static str {
    if config.kind == ForgeKind::Gitlab { "deploy_keys" } else { "keys" }
}

/// Whether a deploy key has the type and the data of `key`. The comment at the end of the deploy key is ignored.
pub(super) fn is_key(deploy_key: &Value, key: &str) -> bool {
    deploy_key["key"].as_str().is_some_and(|listed| listed.split_whitespace().take(2).eq(key.split(' ')))
}

/// Finds the account of the relay's token, and stores it in `config`. Refuses an account that could lift the
/// protection. Does nothing for a GitHub App, which has no account.
pub(super) async fn identify(config: &mut ForgeConfig, admin: &ForgeApi) -> Result<(), Failure> {
    if config.app_id != 0 {
        return Ok(());
    }
    let relay = config.open()?;
    let user = relay.get("/user").await?;
    let name = user["login"].as_str().or(user["username"].as_str());
    let (Some(name), Some(id)) = (name, user["id"].as_u64()) else {
        return Err(usage("the API names no account for the token").hint("check --forge and --api"));
    };
    config.account = name.to_owned();
    config.account_id = id;
    if admin.get("/user").await?["id"] == id {
        return Err(usage("both tokens are of one account, so the relay could lift the protection")
            .hint("give the relay an account of its own"));
    }
    if config.kind == ForgeKind::Github
        && !config.has_deploy_key()
        && relay.get("").await?["permissions"]["admin"] == true
    {
        return Err(usage("the relay's account is an administrator, so it could lift the protection")
            .hint("give it the role Write"));
    }
    // `add_key_as_relay` makes the account a maintainer for a moment. A killed run can have left it in that role.
    if config.kind == ForgeKind::Gitlab
        && let Some(member) = admin.find(&format!("members/all/{id}")).await?
        && member["access_level"].as_u64() >= Some(MAINTAINER.into())
    {
        return Err(usage("the relay's account is a maintainer, so it could lift the protection")
            .hint("give it the role Developer"));
    }
    Ok(())
}

/// Returns the public key that must still be added as a deploy key. Returns `None` if the relay uses no deploy key, or
/// if the forge has the key already. In that case the key's id is stored in `config`.
pub(super) async fn missing_key(config: &mut ForgeConfig, admin: &ForgeApi) -> Result<Option<String>, Failure> {
    if !config.has_deploy_key() {
        return Ok(None);
    }
    let key = read_text(&config.ssh_key.with_added_extension("pub"))?;
    let key = key.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
    let keys = admin.list(keys_path(config)).await?;
    config.deploy_key_id = keys.iter().find(|it| is_key(it, &key)).and_then(|it| it["id"].as_u64()).unwrap_or(0);
    if rules::has_other_writer(config, &keys) {
        return Err(usage(rules::OTHER_KEY).hint("delete that key, or use an App"));
    }
    Ok((config.deploy_key_id == 0).then_some(key))
}

/// Adds the relay's deploy key, and returns its id.
pub(super) async fn add_key(
    config: &ForgeConfig,
    admin: &ForgeApi,
    key: &str,
    log: &mut UndoLog,
) -> Result<u64, Failure> {
    log.record(UndoStep::Key(key.to_owned()))?;
    let created = match config.kind {
        ForgeKind::Gitlab => add_key_as_relay(config, admin, key, log).await?,
        ForgeKind::Github | ForgeKind::Gitea => {
            let body = json!({ "title": KEY_TITLE, "key": key, "read_only": false });
            admin.call(Method::POST, "keys", &body).await.map_err(|error| match error {
                ApiError::Refused { status: 422, .. } => Failure::from(error)
                    .hint("allow deploy keys in the organisation's settings, and use a new key for each repository"),
                error => error.into(),
            })?
        }
    };
    Ok(created["id"].as_u64().unwrap_or(0))
}

/// Adds the deploy key on GitLab. There, the account that adds a deploy key can push wherever the key can. So the
/// relay's own account adds the key. The account becomes a maintainer for that call, and a developer afterwards.
async fn add_key_as_relay(
    config: &ForgeConfig,
    admin: &ForgeApi,
    key: &str,
    log: &mut UndoLog,
) -> Result<Value, Failure> {
    let member = format!("members/{}", config.account_id);
    let relay = config.open()?;
    // An account that has its role through a group is not a direct member of the project, and must join it.
    let direct_membership =
        admin.find(&member).await?.map(|membership| json!({ "access_level": membership["access_level"] }));
    log.record(UndoStep::Member { path: member.clone(), before: direct_membership.clone().unwrap_or_default() })?;
    let joining = json!({ "user_id": config.account_id, "access_level": MAINTAINER });
    match direct_membership {
        Some(_) => admin.call(Method::PUT, &member, &json!({ "access_level": MAINTAINER })).await?,
        None => admin.call(Method::POST, "members", &joining).await?,
    };
    let created =
        relay.call(Method::POST, "deploy_keys", &json!({ "title": KEY_TITLE, "key": key, "can_push": true })).await?;
    admin.call(Method::PUT, &member, &json!({ "access_level": DEVELOPER })).await?;
    Ok(created)
}

/// On Gitea, lets the relay's account write, and mark pull requests as merged.
pub(super) async fn add_collaborator(config: &ForgeConfig, admin: &ForgeApi, log: &mut UndoLog) -> Result<(), Failure> {
    let path = format!("collaborators/{}", config.account);
    let before = match admin.find(&path).await? {
        Some(_) => json!({ "permission": admin.get(&format!("{path}/permission")).await?["permission"] }),
        None => Value::Null,
    };
    log.record(UndoStep::Member { path: path.clone(), before })?;
    admin.call(Method::PUT, &path, &json!({ "permission": "write" })).await?;

    let repository = admin.get("").await?;
    let names = ["has_pull_requests", "allow_manual_merge"];
    log.record(UndoStep::Settings(Value::from_iter(names.map(|name| (name, repository[name].clone())))))?;
    admin.call(Method::PATCH, "", &Value::from_iter(names.map(|it| (it, true)))).await?;
    Ok(())
}
