//! Who may push. A hook of the bare repository asks the server about each ref.
//!
//! On GitHub a push must pass every rule, and a bypass covers one ruleset. On GitLab the most permissive rule counts.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use super::{ADMIN_TOKEN, RELAY_ID, Stored};

/// Git has no login for a local repository, so the hook reads it from the variables that the relay gives to git.
const HOOK: &str = r#"#!/usr/bin/env bash
login=agent
if [[ $GIT_CONFIG_VALUE_0 == Authorization:* ]]; then login=$(base64 -d <<<"${GIT_CONFIG_VALUE_0##* }"); fi
if [ -n "$SSH_KEY" ]; then login=key; fi
while read -r old new ref; do
    case $ref in refs/heads/* | refs/tags/*) ;; *) continue ;; esac
    if [ -z "${new//0/}" ]; then facts=deletion; elif [ -z "${old//0/}" ]; then facts=creation; else
        facts=update
        git merge-base --is-ancestor $old $new || facts+=,non_fast_forward
        git diff --quiet $old $new -- .github/workflows || facts+=,workflow
    fi
    exec 3<>/dev/tcp/127.0.0.1/PORT
    printf 'PUSH %s %s %s\n\n' "${login#*:}" "$ref" $facts >&3
    read -r answer <&3
    [ "$answer" = ok ] || { echo "error: $ref: $answer" >&2; exit 1; }
done
"#;

/// GitHub's rules that no direct push of the tests meets.
const UNMET: [&str; 3] = ["pull_request", "required_status_checks", "required_signatures"];

pub(super) fn install_hook(bare: &Path, port: u16) {
    let file = bare.join("hooks/pre-receive");
    // A repository with the hooks of a gate uses only the API.
    if !file.exists() {
        std::fs::create_dir_all(bare.join("hooks")).expect("a folder");
        std::fs::write(&file, HOOK.replace("PORT", &port.to_string())).expect("written");
        std::fs::set_permissions(file, PermissionsExt::from_mode(0o755)).expect("executable");
    }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn may_bypass(ruleset: &Value, actor: &str) -> bool {
    let mut own = items(&ruleset["bypass_actors"]).filter(|it| it["actor_type"] == actor);
    own.any(|it| it["bypass_mode"] != "pull_request" && (actor == "DeployKey" || it["actor_id"] == RELAY_ID))
}

impl Stored {
    /// The kind of actor that has the relay's token.
    pub(super) fn token_actor(&self) -> &'static str {
        if self.settings.is_account { "User" } else { "Integration" }
    }

    /// The answer to a line of the hook.
    pub(super) fn judge_push(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split([' ', ',']).collect();
        let (login, name, facts) = (words[0], words[1], &words[2..]);
        let refusal = match self.is_gitlab {
            _ if name == "refs/heads/main" && self.push_fault.is_some() => self.push_fault.take().map(str::to_owned),
            true => (!self.gitlab_allows(login, name, facts)).then(|| "the ref is protected".to_owned()),
            false => self.github_refusal(login, name, facts),
        };
        refusal.unwrap_or("ok".to_owned())
    }

    fn github_refusal(&self, login: &str, name: &str, facts: &[&str]) -> Option<String> {
        let actor = match login {
            "key" if !self.all("keys").is_empty() => "DeployKey",
            "key" | "agent" | ADMIN_TOKEN => "",
            _ => self.token_actor(),
        };
        if name.starts_with("refs/heads/refs/") || name.starts_with("refs/tags/refs/") {
            return Some("GH014: Sorry, branch or tag names starting with 'refs/' are not allowed".to_owned());
        }
        if self.settings.forbids_workflows && facts.contains(&"workflow") {
            return Some("refusing to allow a GitHub App to create or update a workflow".to_owned());
        }
        if name == "refs/heads/main" && self.settings.other_rule.is_some() {
            return Some("GH006: Protected branch update failed".to_owned());
        }
        let fits = |pattern: &Value| match pattern.as_str().unwrap_or_default().split_once('*') {
            Some((fixed, more)) => name.strip_prefix(fixed).is_some_and(|it| it.contains('/') == more.contains('/')),
            None => pattern == name || pattern == "~ALL" || pattern == "~DEFAULT_BRANCH" && name == "refs/heads/main",
        };
        let broken = self.all("rulesets").into_iter().find(|ruleset| {
            let has = |list: &str| items(&ruleset["conditions"]["ref_name"][list]).any(fits);
            let is_target = (ruleset["target"] == "tag") == name.starts_with("refs/tags/");
            let applies = ruleset["enforcement"] == "active" && is_target && has("include") && !has("exclude");
            let is_broken =
                items(&ruleset["rules"]).any(|rule| facts.iter().chain(&UNMET).any(|it| rule["type"] == *it));
            applies && is_broken && !may_bypass(ruleset, actor)
        });
        broken.map(|it| format!("GH013: Repository rule violations found in {}", it["name"]))
    }

    fn gitlab_allows(&self, login: &str, name: &str, facts: &[&str]) -> bool {
        let (mut rules, levels, short) = match name.strip_prefix("refs/tags/") {
            Some(tag) => (self.all("protected_tags"), "create_access_levels", tag),
            None => (self.all("protected_branches"), "push_access_levels", &name["refs/heads/".len()..]),
        };
        let fits = |pattern: &str| pattern.strip_suffix('*').map_or(pattern == short, |it| short.starts_with(it));
        rules.retain(|it| it["name"].as_str().is_some_and(fits));
        let (is_admin, keys) = (login == ADMIN_TOKEN, self.all("deploy_keys"));
        let admits = |level: &Value| match level.get("deploy_key_id") {
            Some(id) => keys.iter().any(|it| it["id"] == *id) && (login == "key" || is_admin && self.is_key_of_admin),
            None => level["access_level"] == 30 || level["access_level"] == 40 && is_admin,
        };
        let is_possible = match facts {
            ["creation"] => true,
            _ if facts == ["deletion"] || name.starts_with("refs/tags/") => false,
            _ => !facts.contains(&"non_fast_forward") || rules.iter().any(|it| it["allow_force_push"] == true),
        };
        rules.is_empty() || is_possible && rules.iter().any(|it| items(&it[levels]).any(admits))
    }
}
