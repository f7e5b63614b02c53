//! The routes for the settings of a repository: rules, deploy keys and members. GitLab has the free tier.

use serde_json::{Value, json};

use super::pushes::{items, may_bypass};
use super::{RELAY_ID, Stored};

const LISTS: [&str; 6] = ["rulesets", "keys", "deploy_keys", "protected_branches", "protected_tags", "approval_rules"];
const MAINTAINER: u64 = 40;

/// The settings that are no list, and the ways in which servers differ.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    /// GitHub's classic protection of `main`, or GitLab's push rule.
    pub other_rule: Option<Value>,
    /// Whether the relay's token belongs to an account, and not to an App.
    pub is_account: bool,
    /// Whether the relay's token may read the deploy keys.
    pub shows_keys: bool,
    /// Whether the relay's token lacks the permission Workflows.
    pub forbids_workflows: bool,
    /// Whether no account can bypass a ruleset, and a new bypass list keeps the time of the last change.
    pub is_old: bool,
    /// On GitLab, the day on which the relay's token expires. GitHub names it in a header.
    pub token_expiry: Option<&'static str>,
}

fn refused(status: u16, message: &str) -> (u16, Value) {
    (status, json!({ "message": message }))
}

impl Stored {
    /// The items of a list.
    pub fn all(&self, list: &str) -> Vec<Value> {
        self.lists.get(list).cloned().unwrap_or_default()
    }

    /// Answers a call about the settings. `None` for another route.
    pub(super) fn setting(
        &mut self,
        is_admin: bool,
        method: &str,
        parts: &[&str],
        body: &Value,
    ) -> Option<(u16, Value)> {
        let is_open = match parts {
            ["branches"] | ["rulesets" | "protected_branches", ..] => true,
            ["keys"] => self.settings.shows_keys,
            ["members"] | ["members", _] | ["push_rule"] | ["branches", _, "protection"] => false,
            [list, ..] if LISTS.contains(list) => false,
            _ => return None,
        };
        let is_allowed = is_admin || self.role >= MAINTAINER || is_open && method == "GET";
        let other = self.settings.other_rule.clone();
        Some(match (method, parts) {
            _ if !is_allowed => refused(403, "Forbidden"),
            (_, ["members", ..]) => self.member(method, body),
            ("GET", ["branches"]) => (200, json!([{ "name": "main", "protection": { "enabled": other.is_some() } }])),
            ("GET", ["push_rule" | "branches", ..]) => other.map_or(refused(404, "Not Found"), |it| (200, it)),
            ("GET", [list]) => (200, self.all(list).into_iter().map(|it| without(it, "rules bypass_actors")).collect()),
            ("POST", [list]) => self.add(is_admin, list, body.clone()),
            (_, [list, name]) => self.change(is_admin, method, (list, name), body),
            _ => refused(404, "Not Found"),
        })
    }

    /// With the role 0, the relay is a developer only through its group.
    fn member(&mut self, method: &str, body: &Value) -> (u16, Value) {
        let status = match (method, self.role) {
            ("POST", 0) => 201,
            ("POST", _) => return refused(409, "Member already exists"),
            (_, 0) => return refused(404, "Not Found"),
            ("DELETE", _) => 204,
            _ => 200,
        };
        if method != "GET" {
            self.role = body["access_level"].as_u64().unwrap_or(0);
        }
        (status, json!({ "id": RELAY_ID, "access_level": self.role }))
    }

    fn add(&mut self, is_admin: bool, list: &str, mut item: Value) -> (u16, Value) {
        let is_taken = item["name"].is_string() && self.all(list).iter().any(|it| it["name"] == item["name"]);
        let has_user = items(&item["bypass_actors"]).any(|it| it["actor_type"] == "User");
        let is_doubtful = item["conditions"].to_string().contains("/refs/");
        if !super::has_known_members(list, &item) || is_taken || is_doubtful || has_user && self.settings.is_old {
            return refused(422, "Validation Failed");
        }
        let rights: &[&str] = match list {
            "protected_branches" => &["push", "merge"],
            "protected_tags" => &["create"],
            _ => &[],
        };
        for right in rights {
            let (role, named) = (format!("{right}_access_level"), format!("allowed_to_{right}"));
            // The free tier drops an entry for a user.
            let keys = items(&item[&named]).filter_map(|it| it.get("deploy_key_id"));
            let keys = Vec::from_iter(keys.map(|it| json!({ "access_level": MAINTAINER, "deploy_key_id": it })));
            let level = item[&role].as_u64().or(keys.is_empty().then_some(MAINTAINER));
            item[format!("{role}s")] = level.map(|it| json!({ "access_level": it })).into_iter().chain(keys).collect();
            item = without(item, &format!("{role} {named}"));
        }
        self.ids += 1;
        match list {
            "rulesets" => {
                (item["source_type"], item["source"]) = ("Repository".into(), "team/demo".into());
                item["updated_at"] = self.change_time();
            }
            "deploy_keys" => self.is_key_of_admin = is_admin,
            _ => {}
        }
        if rights.is_empty() {
            item["id"] = self.ids.into();
        }
        self.lists.entry(list.to_owned()).or_default().push(item.clone());
        (201, item)
    }

    fn change_time(&mut self) -> Value {
        self.ids += 1;
        format!("2026-01-01T12:00:00.{:03}+02:00", self.ids).into()
    }

    fn change(&mut self, is_admin: bool, method: &str, (list, name): (&str, &str), body: &Value) -> (u16, Value) {
        let (name, relay) = (name.replace("%2A", "*").replace("%2F", "/"), self.token_actor());
        let now = (method == "PUT" && !self.settings.is_old).then(|| self.change_time());
        let all = self.lists.entry(list.to_owned()).or_default();
        let is_named = |it: &Value| it["name"] == name || name.parse::<u64>().is_ok_and(|id| it["id"] == id);
        let Some(at) = all.iter().position(is_named) else {
            return refused(404, "Not Found");
        };
        let mut item = all[at].clone();
        match (method, list) {
            ("DELETE", _) => return (204, all.remove(at)),
            ("PUT", "rulesets") => {
                body.as_object().into_iter().flatten().for_each(|(name, it)| item[name] = it.clone());
                item["updated_at"] = now.unwrap_or(item["updated_at"].clone());
                all[at] = item.clone();
            }
            ("GET", "rulesets") if !is_admin => {
                item["current_user_can_bypass"] = if may_bypass(&item, relay) { "always" } else { "never" }.into();
                // Each caller sees its own time zone.
                if let Some(Value::String(time)) = item.get_mut("updated_at") {
                    *time = time.replace("T12", "T10").replace("+02:00", "Z");
                }
            }
            ("GET", "rulesets") => {}
            _ => return refused(404, "Not Found"),
        }
        let is_editor = is_admin && item["source_type"] == "Repository";
        (200, without(item, if is_editor { "" } else { "bypass_actors" }))
    }
}

fn without(mut item: Value, names: &str) -> Value {
    item.as_object_mut().into_iter().for_each(|it| it.retain(|name, _| names.split(' ').all(|it| it != name)));
    item
}
