//! The rules with which a forge lets only the relay move protected refs, and their comparison with what it has.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use redlatch_base::world;
use redlatch_gate::push::BRANCHES;
use redlatch_gate::survey::Refs;
use redlatch_types::records::{FENCES, ProtectionV1, TAGS, Text};
use serde_json::{Value, json};

use super::api::encoded;
use super::{Api, ApiError, ForgeConfig, Kind};

/// Most branches of which the relay asks whether Gitea marks them as protected.
const MARKED_MAX: usize = 8;

/// With a branch or tag called `refs/heads/main`, git refuses every push to `main` as ambiguous. GitHub forbids
/// such names by itself.
const AMBIGUOUS: &str = "refs/";

/// What is unknown of the protection after a new decision of persons.
pub(crate) const OUTDATED: &str =
    "persons have chosen other protected refs than the forge has: run redlatch gate connect again";

pub(crate) const OTHER_KEY: &str =
    "another deploy key may write, and GitHub lets all deploy keys or none bypass a ruleset";

/// The coarsest step of the time of a ruleset's last change.
const CHANGE_TIME_STEP: Duration = Duration::from_secs(1);

/// One rule on a forge.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// The path of the list that contains it.
    list: &'static str,
    body: Value,
}

/// What must change on a forge.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Each rule that is missing or too weak, with the one that it replaces, or null.
    pub(crate) set: Vec<(Rule, Value)>,
    /// Broader rules that let others move protected refs. People must narrow them.
    pub(crate) obstacles: Vec<String>,
    /// The rules that were set for refs which are no longer protected, with their titles.
    pub(crate) stale: Vec<(String, Value)>,
    /// The wanted rules that hold, each with the time of its last change.
    pub(crate) holding: BTreeMap<String, String>,
    /// Why the rules for tags could not be read.
    pub(crate) unread: Option<ApiError>,
}

impl Rule {
    fn name(&self) -> &str {
        self.body[key_of(self.list)].as_str().unwrap_or_default()
    }

    /// Its list and its name, for people.
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.list, self.name())
    }

    /// Whether a rule on the forge is as strict as this one.
    fn is_met_by(&self, found: &Value, config: &ForgeConfig) -> bool {
        let mut wanted = self.body.clone();
        // The names may differ.
        wanted[key_of(self.list)] = found[key_of(self.list)].clone();
        match config.kind {
            Kind::Gitea => contains(found, &wanted),
            // Only an editor sees who may bypass a ruleset. For others it must be unchanged.
            Kind::Github if found.get("bypass_actors").is_none() => {
                wanted["bypass_actors"] = Value::Null;
                contains(found, &wanted) && config.rules.get(&self.title()).is_some_and(|it| *it == changed_at(found))
            }
            Kind::Github => contains(found, &wanted),
            Kind::Gitlab => {
                let levels = |name: &str| found[name].as_array().cloned().unwrap_or_default();
                let is_relay = |it: &Value| contains(it, &gitlab_pusher(config));
                let is_no_one = |it: &Value| {
                    it["access_level"] == 0
                        && ["user_id", "group_id", "deploy_key_id"].iter().all(|id| it[id].is_null())
                };
                let moving = [levels("push_access_levels"), levels("create_access_levels")].concat();
                found["allow_force_push"] != true
                    && moving.iter().any(is_relay)
                    && moving.iter().all(|it| is_relay(it) || is_no_one(it))
                    && levels("merge_access_levels").iter().all(is_no_one)
            }
        }
    }

    /// Creates the rule, in place of `found` unless that is null. `relay` names who may push.
    pub(crate) async fn set(&self, api: &Api, relay: &ForgeConfig, found: &Value) -> Result<(), ApiError> {
        let made = replace(api, self.list, found, &self.body).await?;
        // GitLab silently drops what its tier or version lacks.
        if api.config.kind != Kind::Gitlab || self.is_met_by(&made, relay) {
            Ok(())
        } else {
            Err(ApiError::Settings(format!(
                "GitLab has ignored who may push in {}: an account needs Premium, a deploy key needs Premium or version 18.10",
                self.title()
            )))
        }
    }
}

/// The member that has the name of a rule in this list.
fn key_of(list: &str) -> &'static str {
    match list {
        "branch_protections" => "rule_name",
        "tag_protections" => "name_pattern",
        _ => "name",
    }
}

/// Replaces a rule of a list by `body`. Null stands for no rule.
async fn replace(api: &Api, list: &str, found: &Value, body: &Value) -> Result<Value, ApiError> {
    let path = match list {
        "rulesets" | "tag_protections" => format!("{list}/{}", found["id"]),
        _ => format!("{list}/{}", encoded(found[key_of(list)].as_str().unwrap_or_default())),
    };
    match api.config.kind {
        _ if found.is_null() => api.call(Method::POST, list, body).await,
        _ if body.is_null() => api.call(Method::DELETE, &path, body).await,
        Kind::Github => api.call(Method::PUT, &path, body).await,
        Kind::Gitea => api.call(Method::PATCH, &path, body).await,
        Kind::Gitlab => {
            api.call(Method::DELETE, &path, &Value::Null).await?;
            api.call(Method::POST, list, body).await
        }
    }
}

/// Makes the rule with this title what the forge has shown `before`. Null removes it.
pub(crate) async fn restore(api: &Api, title: &str, before: &Value) -> Result<(), ApiError> {
    let (list, name) = title.split_once(' ').unwrap_or_default();
    let found = read(api, list).await?.into_iter().find(|it| it[key_of(list)] == name && it["inherited"] != true);
    let found = found.unwrap_or_default();
    let body = request_for(api.config.kind, before);
    if request_for(api.config.kind, &found) != body {
        replace(api, list, &found, &body).await?;
    }
    Ok(())
}

/// The request that creates a rule as the forge shows it.
fn request_for(kind: Kind, shown: &Value) -> Value {
    let only = |from: &Value, names: &str| {
        Value::from_iter(names.split(' ').filter(|name| !from[name].is_null()).map(|name| (name, from[name].clone())))
    };
    match kind {
        _ if shown.is_null() => Value::Null,
        Kind::Gitea => shown.clone(),
        Kind::Github => only(shown, "name target enforcement bypass_actors conditions rules"),
        Kind::Gitlab => {
            let mut body = only(shown, "name allow_force_push code_owner_approval_required");
            for right in ["push", "merge", "create", "unprotect"] {
                let role = format!("{right}_access_level");
                let mut others = Vec::new();
                for level in shown[format!("{role}s")].as_array().into_iter().flatten() {
                    let id = ["deploy_key_id", "user_id", "group_id"].into_iter().find(|it| !level[it].is_null());
                    match id {
                        // The free tier knows only this form.
                        None if body[&role].is_null() => body[&role] = level["access_level"].clone(),
                        id => others.push(only(level, id.unwrap_or("access_level"))),
                    }
                }
                if !others.is_empty() {
                    body[format!("allowed_to_{right}")] = others.into();
                } else if shown[format!("{role}s")] == json!([]) && right != "unprotect" {
                    // GitLab's default would admit maintainers.
                    body[&role] = 0.into();
                }
            }
            body
        }
    }
}

pub(super) fn is_own_ruleset(ruleset: &Value) -> bool {
    let name = ruleset["name"].as_str().unwrap_or_default();
    ruleset["source_type"] == "Repository"
        && ["redlatch branch: ", "redlatch tag: "].iter().any(|it| name.starts_with(it))
}

/// The rules of a list. On GitHub these are only the rulesets of redlatch.
async fn read(api: &Api, list: &str) -> Result<Vec<Value>, ApiError> {
    let mut found = api.list(list).await?;
    if api.config.kind == Kind::Github {
        found.retain(is_own_ruleset);
        for ruleset in &mut found {
            *ruleset = api.get(&format!("{list}/{}", ruleset["id"])).await?;
            // Earlier releases have set these patterns too.
            if let Some(Value::Array(patterns)) = ruleset.pointer_mut("/conditions/ref_name/include") {
                patterns.retain(|it| !it.as_str().is_some_and(is_ambiguous));
            }
        }
    }
    Ok(found)
}

fn is_ambiguous(name: &str) -> bool {
    [BRANCHES, TAGS].iter().any(|kind| name.starts_with(&format!("{kind}{AMBIGUOUS}")))
}

/// Whether GitHub keeps the time of a ruleset's last change when only its bypass list changes. The relay sees only that
/// time. The test empties one list for a moment, which admits no one.
pub(crate) async fn hides_bypass_changes(admin: &Api) -> Result<bool, ApiError> {
    let Some(before) = read(admin, "rulesets").await?.into_iter().rfind(|it| it["bypass_actors"] != json!([])) else {
        return Ok(true);
    };
    let mut body = request_for(Kind::Github, &before);
    let actors = std::mem::replace(&mut body["bypass_actors"], json!([]));
    if changed_at(&replace(admin, "rulesets", &before, &body).await?) == changed_at(&before) {
        world::sleep(CHANGE_TIME_STEP).await;
    }
    body["bypass_actors"] = actors;
    Ok(changed_at(&replace(admin, "rulesets", &before, &body).await?) == changed_at(&before))
}

/// Whether another one of these deploy keys can bypass the rulesets.
pub(crate) fn has_other_writer(config: &ForgeConfig, keys: &[Value]) -> bool {
    config.kind == Kind::Github && keys.iter().any(|it| it["id"] != config.deploy_key_id && it["read_only"] != true)
}

/// The time of a rule's last change, in Unix milliseconds. GitHub shows it in the time zone of the caller.
fn changed_at(rule: &Value) -> String {
    let text = rule["updated_at"].as_str().unwrap_or_default();
    chrono::DateTime::parse_from_rfc3339(text).map_or(text.to_owned(), |it| it.timestamp_millis().to_string())
}

/// Whether `found` has all members of `wanted`. Lists must have the same length, and a missing one is empty.
fn contains(found: &Value, wanted: &Value) -> bool {
    match (wanted, found) {
        (Value::Object(members), _) => members.iter().all(|(name, it)| contains(&found[name], it)),
        (Value::Array(wanted), Value::Array(found)) => {
            wanted.len() == found.len() && wanted.iter().all(|it| found.iter().any(|one| contains(one, it)))
        }
        (Value::Array(wanted), Value::Null) => wanted.is_empty(),
        _ => found == wanted,
    }
}

/// The beginnings of the short names of the protected refs below `kind`.
fn prefixes(protection: &ProtectionV1, kind: &str) -> Vec<String> {
    let decided = protection.ref_prefixes.iter().map(Text::as_str).chain([FENCES]);
    let mut found: Vec<String> = decided.filter_map(|it| Some(it.strip_prefix(kind)?.to_owned())).collect();
    if protection.ref_prefixes.is_empty() {
        // All refs are protected, and every name begins with the empty prefix.
        found.push(String::new());
    }
    found.push(AMBIGUOUS.to_owned());
    if kind == TAGS {
        // Git reads the name `main` as a tag before it reads it as a branch.
        let branches = protection.ref_prefixes.iter().filter_map(|it| it.as_str().strip_prefix(BRANCHES));
        found.extend(branches.filter(|it| !it.is_empty()).map(str::to_owned));
    }
    found.sort();
    found.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
    found
}

/// The beginnings of the full names of the refs that the relay moves.
pub(super) fn moved_prefixes(protection: &ProtectionV1) -> Vec<String> {
    let mut moved: Vec<&str> = protection.ref_prefixes.iter().map(Text::as_str).collect();
    if moved.is_empty() {
        moved.extend([BRANCHES, TAGS]);
    }
    moved.push(FENCES);
    moved.into_iter().map(str::to_owned).collect()
}

/// The relay in a bypass list.
pub(super) fn github_actor(config: &ForgeConfig) -> Value {
    let (kind, id) = match config.app_id {
        0 if config.has_deploy_key() => ("DeployKey", None),
        0 => ("User", Some(config.account_id)),
        app => ("Integration", Some(app)),
    };
    json!({ "actor_id": id, "actor_type": kind, "bypass_mode": "always" })
}

fn gitlab_pusher(config: &ForgeConfig) -> Value {
    match config.deploy_key_id {
        0 => json!({ "user_id": config.account_id }),
        id => json!({ "deploy_key_id": id }),
    }
}

/// The rules for a protection.
fn wanted(config: &ForgeConfig, protection: &ProtectionV1) -> Vec<Rule> {
    let branches = prefixes(protection, BRANCHES);
    let tags = prefixes(protection, TAGS);
    let account = [&config.account];
    let pusher = [gitlab_pusher(config)];
    let each = |prefixes: &[String], list, glob, body: Value| {
        let key = key_of(list);
        let rule = |prefix: &String| {
            let mut body = body.clone();
            body[key] = json!(format!("{prefix}{glob}"));
            // GitLab's manual says that the level "no one" also excludes a deploy key.
            if config.deploy_key_id != 0
                && let Some(members) = body.as_object_mut()
            {
                members.retain(|name, _| !["push_access_level", "create_access_level"].contains(&name.as_str()));
            }
            Rule { list, body }
        };
        prefixes.iter().map(rule).collect::<Vec<_>>()
    };
    match config.kind {
        Kind::Gitea => [
            each(&branches, "branch_protections", "**", json!({
                "enable_push": true, "enable_push_whitelist": true, "push_whitelist_usernames": account,
                "push_whitelist_teams": [], "push_whitelist_deploy_keys": false, "enable_force_push": false,
                "enable_merge_whitelist": true, "merge_whitelist_usernames": account, "merge_whitelist_teams": [],
                "block_admin_merge_override": true, "unprotected_file_patterns": "",
            })),
            each(&tags, "tag_protections", "**", json!({ "whitelist_usernames": account, "whitelist_teams": [] })),
        ],
        Kind::Gitlab => [
            each(&branches, "protected_branches", "*", json!({
                "push_access_level": 0, "merge_access_level": 0, "allow_force_push": false, "allowed_to_push": pusher,
            })),
            each(&tags, "protected_tags", "*", json!({ "create_access_level": 0, "allowed_to_create": pusher })),
        ],
        Kind::Github => [
            rulesets(config, ("branch", BRANCHES), &branches, [&["creation", "update"], &["deletion", "non_fast_forward"]]),
            rulesets(config, ("tag", TAGS), &tags, [&["creation"], &["update", "deletion"]]),
        ],
    }
    .concat()
}

/// GitHub's two rulesets: what only the relay may do, and what no one may do.
fn rulesets(
    config: &ForgeConfig,
    (target, kind): (&str, &str),
    prefixes: &[String],
    [of_relay, of_no_one]: [&[&str]; 2],
) -> Vec<Rule> {
    let include = prefixes.iter().flat_map(|it| [format!("{kind}{it}*"), format!("{kind}{it}*/**/*")]);
    let include = Vec::from_iter(include.filter(|it| !is_ambiguous(it)));
    let relay = json!([github_actor(config)]);
    let ruleset = |(who, rules, bypass): (&str, &[&str], Value)| Rule {
        list: "rulesets",
        body: json!({
            "name": format!("redlatch {target}: {who}"), "target": target, "enforcement": "active", "bypass_actors": bypass,
            "conditions": { "ref_name": { "include": include, "exclude": [] } },
            "rules": rules.iter().map(|it| json!({ "type": it })).collect::<Vec<_>>(),
        }),
    };
    [("only the relay", of_relay, relay), ("no one", of_no_one, json!([]))].map(ruleset).into()
}

/// Compares the rules of a forge with those that a protection needs. `config` names the relay.
pub(crate) async fn changes(api: &Api, config: &ForgeConfig, protection: &ProtectionV1) -> Result<Changes, ApiError> {
    let rules = wanted(config, protection);
    let mut changes = Changes::default();
    let all = wanted(config, &ProtectionV1 { ref_prefixes: Vec::new(), ..protection.clone() });
    for (list, key) in BTreeMap::from_iter(all.iter().map(|it| (it.list, key_of(it.list)))) {
        let own: Vec<&Rule> = rules.iter().filter(|it| it.list == list).collect();
        let found = match read(api, list).await {
            // On GitLab a developer can read only the rules for branches.
            Err(error) if error.is_hidden() && list == "protected_tags" => {
                changes.unread = Some(error);
                continue;
            }
            found => found?,
        };
        let missing =
            own.iter().filter(|rule| found.iter().all(|it| it[key] != rule.name() || it["inherited"] == true));
        changes.set.extend(missing.map(|it| ((*it).clone(), Value::Null)));
        found.iter().for_each(|it| changes.judge(config, &own, (list, key), it));
    }
    // If the forge cannot name the relay, that shows before a rule for people's branches has changed.
    changes.set.sort_by_key(|(rule, _)| !rule.name().starts_with(&FENCES[BRANCHES.len()..]));
    Ok(changes)
}

impl Changes {
    /// Judges one rule of the forge. Its name is a pattern, except on GitHub, where rules only add up.
    fn judge(&mut self, config: &ForgeConfig, own: &[&Rule], (list, key): (&str, &str), found: &Value) {
        let name = found[key].as_str().unwrap_or_default();
        let title = format!("{list} {name}");
        let is_pattern = config.kind != Kind::Github;
        // Gitea reads a name between slashes as a regular expression.
        let literal_start =
            if name.starts_with('/') { "" } else { name.split(['*', '?', '[', '{']).next().unwrap_or_default() };
        let has_wildcard = is_pattern && literal_start != name;
        let prefix = |rule: &Rule| rule.name().trim_end_matches('*').to_owned();
        // A wanted rule that covers all refs of the found one, and a wanted rule whose refs the found one may cover.
        let wider =
            own.iter().find(|rule| rule.name() == name || (is_pattern && literal_start.starts_with(&prefix(rule))));
        let narrower = own.iter().find(|rule| has_wildcard && prefix(rule).starts_with(literal_start));
        match (wider, narrower) {
            // Only a group's owners can change an inherited rule.
            (Some(rule), _) | (_, Some(rule)) if found["inherited"] == true => {
                self.obstacles.extend((!rule.is_met_by(found, config)).then_some(title));
            }
            (Some(rule), _) if !rule.is_met_by(found, config) => {
                let mut rule = (*rule).clone();
                rule.body[key] = json!(name);
                self.set.push((rule, found.clone()));
            }
            (Some(rule), _) if rule.name() == name => {
                self.holding.insert(title, changed_at(found));
            }
            (None, _) if config.rules.contains_key(&title) => self.stale.push((title, found.clone())),
            (None, Some(rule)) if !rule.is_met_by(found, config) => self.obstacles.push(title),
            _ => {}
        }
    }

    /// Why others than the relay can move a protected ref. Empty if they cannot.
    pub(crate) fn weakness(&self) -> String {
        let titles: Vec<String> = self.set.iter().map(|(it, _)| it.title()).chain(self.obstacles.clone()).collect();
        if titles.is_empty() {
            String::new()
        } else {
            format!("the forge lacks these rules, or they let others move a protected ref: {}", titles.join(", "))
        }
    }
}

/// What the relay's own token shows of the protection: its weakness, and what stays unknown.
pub(crate) async fn observe(api: &Api, decided: &ProtectionV1, refs: &Refs) -> Result<(String, String), ApiError> {
    // A new decision of persons is no weakening by the forge, and must raise no RED.
    let set = connected(&api.config, decided);
    let (mut weakness, mut unknown) = observe_rules(api, &set, refs).await?;
    let mut add_unknown = |part: &str| unknown = format!("{unknown}; {part}").trim_start_matches("; ").to_owned();
    if api.config.hides_bypass_changes {
        add_unknown("this GitHub does not show the relay when a bypass list changes");
    }
    if api.config.kind == Kind::Github && api.config.has_deploy_key() && weakness.is_empty() {
        match api.list("keys").await {
            Ok(keys) if has_other_writer(&api.config, &keys) => OTHER_KEY.clone_into(&mut weakness),
            Err(error) if error.is_hidden() => {
                add_unknown(
                    "the relay may not read the deploy keys, and each one that writes can move a protected ref",
                );
            }
            Err(error) => return Err(error),
            Ok(_) => {}
        }
    }
    Ok((weakness, if set == *decided { unknown } else { OUTDATED.to_owned() }))
}

/// The protection that `gate connect` has set.
pub(crate) fn connected(config: &ForgeConfig, decided: &ProtectionV1) -> ProtectionV1 {
    ProtectionV1 { ref_prefixes: config.protected.iter().map(|it| Text::lossy(it)).collect(), ..decided.clone() }
}

/// Returns the weakness of the rules, and what stays unknown. If the rules are hidden, it asks about single branches.
async fn observe_rules(api: &Api, protection: &ProtectionV1, refs: &Refs) -> Result<(String, String), ApiError> {
    if api.get("").await?["archived"] == true {
        return Err(ApiError::Unavailable("has archived the repository".to_owned()));
    }
    if let Some(name) = refs.keys().find(|it| is_ambiguous(it)) {
        return Ok((format!("{name} can make git refuse the relay's pushes as ambiguous: delete it"), String::new()));
    }
    match changes(api, &api.config, protection).await {
        Err(error) if error.is_hidden() => {}
        Err(error) => return Err(error),
        Ok(changes) => {
            let unknown =
                if changes.unread.is_some() { "the relay may not read the forge's rules for tags" } else { "" };
            return Ok((changes.weakness(), unknown.to_owned()));
        }
    }
    let folder = if api.config.kind == Kind::Gitlab { "repository/branches" } else { "branches" };
    let ruled = prefixes(protection, BRANCHES);
    let mut branches: Vec<_> =
        refs.keys().filter(|it| ruled.iter().any(|prefix| it.starts_with(&format!("{BRANCHES}{prefix}")))).collect();
    branches.sort_by_key(|it| (it.starts_with(FENCES), it.len()));
    let mut unknown =
        "the relay may not read the rules of the forge; it sees only whether a branch is marked as protected"
            .to_owned();
    if branches.len() > MARKED_MAX {
        unknown += &format!(", and asks only about the {MARKED_MAX} shortest names");
    }
    for branch in branches.into_iter().take(MARKED_MAX) {
        if api.get(&format!("{folder}/{}", encoded(&branch[BRANCHES.len()..]))).await?["protected"] != true {
            return Ok((format!("the forge does not protect {branch}"), unknown));
        }
    }
    Ok((String::new(), unknown))
}
