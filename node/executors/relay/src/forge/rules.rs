//! The forge's rules that let only the relay move protected refs.
//!
//! This file derives the wanted rules from the journal's [`RefProtection`], and compares them with the rules on the
//! forge. `gate connect` sets the missing rules, and the relay keeps checking that they are not weakened.
//!
//! On GitLab and Gitea, a rule's name is a pattern of refs. On GitHub, each rule is a ruleset with a bypass list.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use redlatch_base::world;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::BRANCHES;
use redlatch_types::records::{FENCES, RefProtection, TAGS, Text};
use serde_json::{Value, json};

use super::api::encoded;
use super::{ApiError, ForgeApi, ForgeConfig, ForgeKind};

/// If the relay may not read the rules, it asks for at most this many branches whether they are marked as protected.
const ASKED_BRANCHES_MAX: usize = 8;

/// The rules also forbid branches and tags whose short name begins with this prefix. With a branch or tag called
/// `refs/heads/main`, git refuses every push to `main` as ambiguous. GitHub forbids such names by itself.
const AMBIGUOUS_PREFIX: &str = "refs/";

/// What `observe` reports as unknown if persons have changed the protection since the last `gate connect`.
pub(crate) const OUTDATED: &str =
    "persons have chosen other protected refs than the forge has: run redlatch gate connect again";

pub(crate) const OTHER_KEY: &str =
    "another deploy key may write, and GitHub lets all deploy keys or none bypass a ruleset";

/// The coarsest resolution with which GitHub shows the time of a ruleset's last change.
const CHANGE_TIME_STEP: Duration = Duration::from_secs(1);

/// One rule on a forge.
#[derive(Clone, Debug)]
pub(crate) struct ForgeRule {
    /// The API path of the list that contains the rule, such as `protected_branches`.
    list: &'static str,
    body: Value,
}

#[derive(Debug)]
pub(crate) struct RuleToSet {
    pub(crate) rule: ForgeRule,
    /// The too weak rule that it replaces, or null if the rule is missing.
    pub(crate) found: Value,
}

/// What the relay has found out about the forge's rules. Both texts are empty if all is well.
pub(crate) struct RulesReport {
    /// Why others can move a protected ref.
    pub(crate) weakness: String,
    /// What the relay cannot find out.
    pub(crate) unknown: String,
}

/// What must change on a forge.
#[derive(Debug, Default)]
pub(crate) struct RuleChanges {
    pub(crate) to_set: Vec<RuleToSet>,
    /// Broader rules that let others move protected refs. People must narrow them.
    pub(crate) obstacles: Vec<String>,
    /// The rules that were set for refs which are no longer protected, with their titles.
    pub(crate) stale: Vec<(String, Value)>,
    /// The wanted rules that the forge has already: the title of each, and the time of its last change.
    pub(crate) present: BTreeMap<String, String>,
    pub(crate) tag_rules_error: Option<ApiError>,
}

impl ForgeRule {
    fn name(&self) -> &str {
        self.body[name_key(self.list)].as_str().unwrap_or_default()
    }

    /// The rule's list and name. The title identifies the rule in messages, in `forge.toml` and in the undo log.
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.list, self.name())
    }

    /// Whether a rule on the forge is as strict as this one.
    fn is_met_by(&self, found: &Value, config: &ForgeConfig) -> bool {
        let mut wanted = self.body.clone();
        // The names may differ.
        wanted[name_key(self.list)] = found[name_key(self.list)].clone();
        match config.kind {
            ForgeKind::Gitea => contains(found, &wanted),
            // GitHub shows the bypass list only to tokens that may edit the ruleset. Without the list, require that
            // the time of the last change is still the one that `gate connect` has recorded.
            ForgeKind::Github if found.get("bypass_actors").is_none() => {
                wanted["bypass_actors"] = Value::Null;
                contains(found, &wanted) && config.rules.get(&self.title()).is_some_and(|it| *it == changed_at(found))
            }
            ForgeKind::Github => contains(found, &wanted),
            ForgeKind::Gitlab => {
                let levels = |name: &str| found[name].as_array().cloned().unwrap_or_default();
                let is_relay = |level: &Value| contains(level, &gitlab_pusher(config));
                let is_no_one = |level: &Value| {
                    level["access_level"] == 0
                        && ["user_id", "group_id", "deploy_key_id"].iter().all(|id| level[id].is_null())
                };
                let movers = [levels("push_access_levels"), levels("create_access_levels")].concat();
                found["allow_force_push"] != true
                    && movers.iter().any(is_relay)
                    && movers.iter().all(|level| is_relay(level) || is_no_one(level))
                    && levels("merge_access_levels").iter().all(is_no_one)
            }
        }
    }

    /// Creates the rule, in place of `found` unless that is null. `relay` names who may push.
    pub(crate) async fn set(&self, api: &ForgeApi, relay: &ForgeConfig, found: &Value) -> Result<(), ApiError> {
        let created = replace(api, self.list, found, &self.body).await?;
        // Check GitLab's answer, because it silently drops the settings that its tier or version does not support.
        if api.config.kind != ForgeKind::Gitlab || self.is_met_by(&created, relay) {
            Ok(())
        } else {
            Err(ApiError::Settings(format!(
                "GitLab has ignored who may push in {}: an account needs Premium, a deploy key needs Premium or version 18.10",
                self.title()
            )))
        }
    }
}

/// The JSON member that holds a rule's name in this list.
fn name_key(list: &str) -> &'static str {
    match list {
        "branch_protections" => "rule_name",
        "tag_protections" => "name_pattern",
        _ => "name",
    }
}

/// Replaces the rule `found` by `body`. If `found` is null, this creates a rule. If `body` is null, it deletes `found`.
async fn replace(api: &ForgeApi, list: &str, found: &Value, body: &Value) -> Result<Value, ApiError> {
    let path = match list {
        "rulesets" | "tag_protections" => format!("{list}/{}", found["id"]),
        _ => format!("{list}/{}", encoded(found[name_key(list)].as_str().unwrap_or_default())),
    };
    match api.config.kind {
        _ if found.is_null() => api.call(Method::POST, list, body).await,
        _ if body.is_null() => api.call(Method::DELETE, &path, body).await,
        ForgeKind::Github => api.call(Method::PUT, &path, body).await,
        ForgeKind::Gitea => api.call(Method::PATCH, &path, body).await,
        ForgeKind::Gitlab => {
            api.call(Method::DELETE, &path, &Value::Null).await?;
            api.call(Method::POST, list, body).await
        }
    }
}

/// Restores the rule with this title to `before`, an earlier answer of the forge. Deletes the rule if `before` is null.
pub(crate) async fn restore(api: &ForgeApi, title: &str, before: &Value) -> Result<(), ApiError> {
    let (list, name) = title.split_once(' ').unwrap_or_default();
    let found =
        read(api, list).await?.into_iter().find(|rule| rule[name_key(list)] == name && rule["inherited"] != true);
    let found = found.unwrap_or_default();
    let body = request_for(api.config.kind, before);
    if request_for(api.config.kind, &found) != body {
        replace(api, list, &found, &body).await?;
    }
    Ok(())
}

/// Converts a rule, as the forge shows it, to the body of a request that creates the same rule.
fn request_for(kind: ForgeKind, shown: &Value) -> Value {
    // Copies only these members, whose names are separated by spaces.
    let only = |from: &Value, names: &str| {
        Value::from_iter(names.split(' ').filter(|name| !from[name].is_null()).map(|name| (name, from[name].clone())))
    };
    match kind {
        _ if shown.is_null() => Value::Null,
        ForgeKind::Gitea => shown.clone(),
        ForgeKind::Github => only(shown, "name target enforcement bypass_actors conditions rules"),
        ForgeKind::Gitlab => {
            let mut body = only(shown, "name allow_force_push code_owner_approval_required");
            // GitLab shows a list such as `push_access_levels`. A request has one role in `push_access_level`, and all
            // other entries in `allowed_to_push`.
            for right in ["push", "merge", "create", "unprotect"] {
                let role = format!("{right}_access_level");
                let mut others = Vec::new();
                for level in shown[format!("{role}s")].as_array().into_iter().flatten() {
                    let id = ["deploy_key_id", "user_id", "group_id"].into_iter().find(|it| !level[it].is_null());
                    match id {
                        // The first plain role goes into the single member, which is the only form that the free tier
                        // knows.
                        None if body[&role].is_null() => body[&role] = level["access_level"].clone(),
                        id => others.push(only(level, id.unwrap_or("access_level"))),
                    }
                }
                if !others.is_empty() {
                    body[format!("allowed_to_{right}")] = others.into();
                } else if shown[format!("{role}s")] == json!([]) && right != "unprotect" {
                    // Level 0 means "no one". Without a level, GitLab would admit maintainers.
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
async fn read(api: &ForgeApi, list: &str) -> Result<Vec<Value>, ApiError> {
    let mut found = api.list(list).await?;
    if api.config.kind == ForgeKind::Github {
        found.retain(is_own_ruleset);
        for ruleset in &mut found {
            *ruleset = api.get(&format!("{list}/{}", ruleset["id"])).await?;
            // Ignore the patterns for ambiguous names, which earlier releases of redlatch have set too.
            if let Some(Value::Array(patterns)) = ruleset.pointer_mut("/conditions/ref_name/include") {
                patterns.retain(|pattern| !pattern.as_str().is_some_and(is_ambiguous));
            }
        }
    }
    Ok(found)
}

fn is_ambiguous(name: &str) -> bool {
    [BRANCHES, TAGS].iter().any(|kind| name.starts_with(&format!("{kind}{AMBIGUOUS_PREFIX}")))
}

/// Tests whether GitHub leaves the time of a ruleset's last change as it is when only the bypass list changes. If so,
/// the relay cannot notice such a change, because it sees only that time. The test empties one bypass list for a
/// moment. That is safe, because an empty list admits no one.
pub(crate) async fn hides_bypass_changes(admin: &ForgeApi) -> Result<bool, ApiError> {
    let Some(before) = read(admin, "rulesets").await?.into_iter().rfind(|it| it["bypass_actors"] != json!([])) else {
        return Ok(true);
    };
    let mut body = request_for(ForgeKind::Github, &before);
    let actors = std::mem::replace(&mut body["bypass_actors"], json!([]));
    // An unchanged time may only mean that the clock has not ticked yet. Then wait before the second change.
    if changed_at(&replace(admin, "rulesets", &before, &body).await?) == changed_at(&before) {
        world::sleep(CHANGE_TIME_STEP).await;
    }
    body["bypass_actors"] = actors;
    Ok(changed_at(&replace(admin, "rulesets", &before, &body).await?) == changed_at(&before))
}

/// Whether a deploy key other than the relay's may write. On GitHub, such a key could bypass the rulesets too.
pub(crate) fn has_other_writer(config: &ForgeConfig, keys: &[Value]) -> bool {
    config.kind == ForgeKind::Github
        && keys.iter().any(|key| key["id"] != config.deploy_key_id && key["read_only"] != true)
}

/// The time of a rule's last change, in Unix milliseconds. The text itself is not comparable, because GitHub shows the
/// time in the caller's time zone.
fn changed_at(rule: &Value) -> String {
    let text = rule["updated_at"].as_str().unwrap_or_default();
    chrono::DateTime::parse_from_rfc3339(text).map_or(text.to_owned(), |it| it.timestamp_millis().to_string())
}

/// Whether `found` has all members of `wanted`. Two arrays must have the same length, but may differ in order. A
/// missing array is treated as empty.
fn contains(found: &Value, wanted: &Value) -> bool {
    match (wanted, found) {
        (Value::Object(members), _) => members.iter().all(|(name, value)| contains(&found[name], value)),
        (Value::Array(wanted), Value::Array(found)) => {
            wanted.len() == found.len() && wanted.iter().all(|item| found.iter().any(|one| contains(one, item)))
        }
        (Value::Array(wanted), Value::Null) => wanted.is_empty(),
        _ => found == wanted,
    }
}

/// The prefixes of the short names that need a rule. `kind` is `refs/heads/` or `refs/tags/`. Beside the protected
/// refs, they cover the fence branches, and the names that git could confuse with a protected branch.
fn prefixes(protection: &RefProtection, kind: &str) -> Vec<String> {
    let decided = protection.ref_prefixes.iter().map(Text::as_str).chain([FENCES]);
    let mut found: Vec<String> = decided.filter_map(|prefix| Some(prefix.strip_prefix(kind)?.to_owned())).collect();
    if protection.ref_prefixes.is_empty() {
        // All refs are protected, and every name begins with the empty prefix.
        found.push(String::new());
    }
    found.push(AMBIGUOUS_PREFIX.to_owned());
    if kind == TAGS {
        // Git reads the name `main` as a tag before it reads it as a branch. So protect the branches' names as tags
        // too.
        let branches = protection.ref_prefixes.iter().filter_map(|it| it.as_str().strip_prefix(BRANCHES));
        found.extend(branches.filter(|it| !it.is_empty()).map(str::to_owned));
    }
    found.sort();
    // Drop each prefix that a shorter prefix already covers.
    found.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
    found
}

/// The prefixes of the full names of the refs that the relay moves.
pub(super) fn moved_prefixes(protection: &RefProtection) -> Vec<String> {
    let mut moved: Vec<&str> = protection.ref_prefixes.iter().map(Text::as_str).collect();
    if moved.is_empty() {
        moved.extend([BRANCHES, TAGS]);
    }
    moved.push(FENCES);
    moved.into_iter().map(str::to_owned).collect()
}

/// The entry for the relay in a bypass list on GitHub.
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

/// The rules that the forge must have to enforce a protection.
fn wanted(config: &ForgeConfig, protection: &RefProtection) -> Vec<ForgeRule> {
    let branches = prefixes(protection, BRANCHES);
    let tags = prefixes(protection, TAGS);
    let account = [&config.account];
    let pusher = [gitlab_pusher(config)];
    // Makes one rule for each prefix. The rule's name is the prefix, followed by the wildcard `glob`.
    let per_prefix = |prefixes: &[String], list, glob, body: Value| {
        let key = name_key(list);
        let rule = |prefix: &String| {
            let mut body = body.clone();
            body[key] = json!(format!("{prefix}{glob}"));
            // GitLab's manual says that the level "no one" also excludes a deploy key. So with a deploy key, leave
            // that level out.
            if config.deploy_key_id != 0
                && let Some(members) = body.as_object_mut()
            {
                members.retain(|name, _| !["push_access_level", "create_access_level"].contains(&name.as_str()));
            }
            ForgeRule { list, body }
        };
        prefixes.iter().map(rule).collect::<Vec<_>>()
    };
    match config.kind {
        ForgeKind::Gitea => [
            per_prefix(&branches, "branch_protections", "**", json!({
                "enable_push": true, "enable_push_whitelist": true, "push_whitelist_usernames": account,
                "push_whitelist_teams": [], "push_whitelist_deploy_keys": false, "enable_force_push": false,
                "enable_merge_whitelist": true, "merge_whitelist_usernames": account, "merge_whitelist_teams": [],
                "block_admin_merge_override": true, "unprotected_file_patterns": "",
            })),
            per_prefix(&tags, "tag_protections", "**", json!({
                "whitelist_usernames": account, "whitelist_teams": [],
            })),
        ],
        ForgeKind::Gitlab => [
            per_prefix(&branches, "protected_branches", "*", json!({
                "push_access_level": 0, "merge_access_level": 0, "allow_force_push": false, "allowed_to_push": pusher,
            })),
            per_prefix(&tags, "protected_tags", "*", json!({ "create_access_level": 0, "allowed_to_create": pusher })),
        ],
        ForgeKind::Github => [
            rulesets(config, "branch", BRANCHES, &branches, &["creation", "update"], &["deletion", "non_fast_forward"]),
            rulesets(config, "tag", TAGS, &tags, &["creation"], &["update", "deletion"]),
        ],
    }
    .concat()
}

/// GitHub's two rulesets for either branches or tags. The first restricts the operations `of_relay` to the relay. The
/// second forbids the operations `of_no_one` to everyone.
fn rulesets(
    config: &ForgeConfig,
    target: &str,
    kind: &str,
    prefixes: &[String],
    of_relay: &[&str],
    of_no_one: &[&str],
) -> Vec<ForgeRule> {
    let include = prefixes.iter().flat_map(|prefix| [format!("{kind}{prefix}*"), format!("{kind}{prefix}*/**/*")]);
    let include = Vec::from_iter(include.filter(|it| !is_ambiguous(it)));
    let relay = json!([github_actor(config)]);
    let ruleset = |who: &str, rules: &[&str], bypass: Value| ForgeRule {
        list: "rulesets",
        body: json!({
            "name": format!("redlatch {target}: {who}"), "target": target, "enforcement": "active", "bypass_actors": bypass,
            "conditions": { "ref_name": { "include": include, "exclude": [] } },
            "rules": rules.iter().map(|it| json!({ "type": it })).collect::<Vec<_>>(),
        }),
    };
    vec![ruleset("only the relay", of_relay, relay), ruleset("no one", of_no_one, json!([]))]
}

/// Compares the rules of a forge with those that a protection needs. `config` names the relay.
pub(crate) async fn changes(
    api: &ForgeApi,
    config: &ForgeConfig,
    protection: &RefProtection,
) -> Result<RuleChanges, ApiError> {
    let rules = wanted(config, protection);
    let mut changes = RuleChanges::default();
    // The rules that protect all refs serve only to enumerate the forge's lists.
    let rules_for_all_refs = wanted(config, &RefProtection { ref_prefixes: Vec::new(), ..protection.clone() });
    for (list, key) in BTreeMap::from_iter(rules_for_all_refs.iter().map(|rule| (rule.list, name_key(rule.list)))) {
        let wanted_in_list: Vec<&ForgeRule> = rules.iter().filter(|it| it.list == list).collect();
        let found = match read(api, list).await {
            // On GitLab a developer can read only the rules for branches.
            Err(error) if error.is_hidden() && list == "protected_tags" => {
                changes.tag_rules_error = Some(error);
                continue;
            }
            found => found?,
        };
        let missing = wanted_in_list
            .iter()
            .filter(|rule| found.iter().all(|existing| existing[key] != rule.name() || existing["inherited"] == true));
        changes.to_set.extend(missing.map(|rule| RuleToSet { rule: (*rule).clone(), found: Value::Null }));
        for existing in &found {
            changes.compare(config, &wanted_in_list, list, existing);
        }
    }
    // Set the rule for the fence branches first. If the forge cannot restrict pushes to the relay, `gate connect` then
    // fails before it has changed a rule for people's branches.
    changes.to_set.sort_by_key(|RuleToSet { rule, .. }| !rule.name().starts_with(&FENCES[BRANCHES.len()..]));
    Ok(changes)
}

impl RuleChanges {
    /// Compares the rule `found` on the forge with the wanted rules of its list, and records the result in `self`.
    ///
    /// On GitLab and Gitea a rule's name is a pattern, and an overlapping rule can weaken a wanted one. On GitHub each
    /// ruleset only adds restrictions, so only a ruleset with the same name matters.
    fn compare(&mut self, config: &ForgeConfig, wanted_in_list: &[&ForgeRule], list: &str, found: &Value) {
        let key = name_key(list);
        let name = found[key].as_str().unwrap_or_default();
        let title = format!("{list} {name}");
        let is_pattern = config.kind != ForgeKind::Github;
        // The part of the name before its first wildcard. Gitea reads a name between slashes as a regular expression,
        // which may match any ref.
        let literal_start =
            if name.starts_with('/') { "" } else { name.split(['*', '?', '[', '{']).next().unwrap_or_default() };
        let has_wildcard = is_pattern && literal_start != name;
        let prefix = |rule: &ForgeRule| rule.name().trim_end_matches('*').to_owned();
        // `wider` is a wanted rule that covers all refs of the found rule. `narrower` is a wanted rule whose refs the
        // found rule may cover.
        let wider = wanted_in_list
            .iter()
            .find(|rule| rule.name() == name || (is_pattern && literal_start.starts_with(&prefix(rule))));
        let narrower = wanted_in_list.iter().find(|rule| has_wildcard && prefix(rule).starts_with(literal_start));
        match (wider, narrower) {
            // Only a group's owners can change an inherited rule. If it is too weak, it is an obstacle.
            (Some(rule), _) | (_, Some(rule)) if found["inherited"] == true => {
                self.obstacles.extend((!rule.is_met_by(found, config)).then_some(title));
            }
            // The found rule covers only protected refs, and is too weak: replace it, and keep its name.
            (Some(rule), _) if !rule.is_met_by(found, config) => {
                let mut rule = (*rule).clone();
                rule.body[key] = json!(name);
                self.to_set.push(RuleToSet { rule, found: found.clone() });
            }
            (Some(rule), _) if rule.name() == name => {
                self.present.insert(title, changed_at(found));
            }
            // An earlier `gate connect` has set the found rule, but it is not wanted any more.
            (None, _) if config.rules.contains_key(&title) => self.stale.push((title, found.clone())),
            // The found rule is too weak, and also covers other refs, so people must narrow it.
            (None, Some(rule)) if !rule.is_met_by(found, config) => self.obstacles.push(title),
            _ => {}
        }
    }

    /// Why others than the relay can move a protected ref. Empty if they cannot.
    pub(crate) fn weakness(&self) -> String {
        let titles: Vec<String> = self.to_set.iter().map(|it| it.rule.title()).chain(self.obstacles.clone()).collect();
        if titles.is_empty() {
            String::new()
        } else {
            format!("the forge lacks these rules, or they let others move a protected ref: {}", titles.join(", "))
        }
    }
}

/// Checks the forge's rules with the relay's own token. `decided` is the protection that the journal has now.
pub(crate) async fn observe(api: &ForgeApi, decided: &RefProtection, refs: &Refs) -> Result<RulesReport, ApiError> {
    // Compare with the protection that `gate connect` has set. If persons have decided on another one since then, the
    // forge has weakened nothing, so the difference must raise no RED.
    let installed = installed_protection(&api.config, decided);
    let RulesReport { mut weakness, mut unknown } = observe_rules(api, &installed, refs).await?;
    let mut add_unknown = |part: &str| unknown = format!("{unknown}; {part}").trim_start_matches("; ").to_owned();
    if api.config.hides_bypass_changes {
        add_unknown("this GitHub does not show the relay when a bypass list changes");
    }
    if api.config.kind == ForgeKind::Github && api.config.has_deploy_key() && weakness.is_empty() {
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
    Ok(RulesReport { weakness, unknown: if installed == *decided { unknown } else { OUTDATED.to_owned() } })
}

/// The protection that `gate connect` has set.
pub(crate) fn installed_protection(config: &ForgeConfig, decided: &RefProtection) -> RefProtection {
    RefProtection { ref_prefixes: config.protected.iter().map(|it| Text::lossy(it)).collect(), ..decided.clone() }
}

/// If the relay may not read the rules, it asks the forge whether single branches are marked as protected.
async fn observe_rules(api: &ForgeApi, protection: &RefProtection, refs: &Refs) -> Result<RulesReport, ApiError> {
    if api.get("").await?["archived"] == true {
        return Err(ApiError::Unavailable("has archived the repository".to_owned()));
    }
    if let Some(name) = refs.keys().find(|it| is_ambiguous(it)) {
        let weakness = format!("{name} can make git refuse the relay's pushes as ambiguous: delete it");
        return Ok(RulesReport { weakness, unknown: String::new() });
    }
    match changes(api, &api.config, protection).await {
        Err(error) if error.is_hidden() => {}
        Err(error) => return Err(error),
        Ok(changes) => {
            let unknown = if changes.tag_rules_error.is_some() {
                "the relay may not read the forge's rules for tags"
            } else {
                ""
            };
            return Ok(RulesReport { weakness: changes.weakness(), unknown: unknown.to_owned() });
        }
    }
    let folder = if api.config.kind == ForgeKind::Gitlab { "repository/branches" } else { "branches" };
    let protected_prefixes = prefixes(protection, BRANCHES);
    let mut branches: Vec<_> = refs
        .keys()
        .filter(|name| protected_prefixes.iter().any(|prefix| name.starts_with(&format!("{BRANCHES}{prefix}"))))
        .collect();
    branches.sort_by_key(|name| (name.starts_with(FENCES), name.len()));
    let mut unknown =
        "the relay may not read the rules of the forge; it sees only whether a branch is marked as protected"
            .to_owned();
    if branches.len() > ASKED_BRANCHES_MAX {
        unknown += &format!(", and asks only about the {ASKED_BRANCHES_MAX} shortest names");
    }
    for branch in branches.into_iter().take(ASKED_BRANCHES_MAX) {
        if api.get(&format!("{folder}/{}", encoded(&branch[BRANCHES.len()..]))).await?["protected"] != true {
            return Ok(RulesReport { weakness: format!("the forge does not protect {branch}"), unknown });
        }
    }
    Ok(RulesReport { weakness: String::new(), unknown })
}
