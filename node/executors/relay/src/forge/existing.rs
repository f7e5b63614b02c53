//! Finds out how a repository's existing rules, such as required reviews, affect the relay. `gate connect` and
//! `gate check` use the result to refuse or to warn.
//!
//! On GitHub, a push must satisfy all rulesets and also the classic branch protection. The right to bypass
//! one ruleset does not cover the others. On GitLab and Gitea, most rules apply only to a merge made in the forge. The
//! relay pushes instead, so these rules lose their effect.

use redlatch_client::escape;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::BRANCHES;
use redlatch_types::records::{RefProtection, TAGS};
use serde_json::Value;

use super::api::encoded;
use super::{ApiError, ForgeApi, ForgeConfig, ForgeKind, rules};

/// GitHub's rules that refuse no push of the relay.
const HARMLESS: [&str; 3] = ["deletion", "non_fast_forward", "copilot_code_review"];
/// GitHub's rule that refuses only merge commits.
pub(super) const LINEAR: &str = "required_linear_history";

/// What a rule does once the relay lands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RuleEffect {
    /// The rule refuses the relay's pushes.
    Refuses,
    /// The outcome depends on the commit, or the token cannot see enough to tell.
    MayRefuse,
    /// The rule does not apply to the relay's pushes, so it protects nothing any more.
    StopsCounting,
}

#[derive(Debug)]
struct AffectingRule {
    effect: RuleEffect,
    name: String,
}

/// The existing rules that affect the relay.
#[derive(Debug, Default)]
pub(crate) struct ExistingRules(Vec<AffectingRule>);

/// The inputs for judging the rules of one repository.
struct RuleContext<'a> {
    api: &'a ForgeApi,
    relay: &'a ForgeConfig,
    repository: Value,
    /// The prefixes of the full names of the refs that the relay moves.
    prefixes: Vec<String>,
    refs: &'a Refs,
}

impl ExistingRules {
    /// Reads all rules that the token of `api` may see.
    pub(crate) async fn read(
        api: &ForgeApi,
        relay: &ForgeConfig,
        protection: &RefProtection,
        refs: &Refs,
    ) -> Result<ExistingRules, ApiError> {
        let prefixes = rules::moved_prefixes(protection);
        let context = RuleContext { api, relay, repository: api.get("").await?, prefixes, refs };
        let mut found = ExistingRules::default();
        match relay.kind {
            ForgeKind::Github => {
                found.read_rulesets(&context).await?;
                found.read_classic(&context).await?;
            }
            ForgeKind::Gitlab => found.read_gitlab(&context).await?,
            ForgeKind::Gitea => found.read_gitea(&context).await?,
        }
        Ok(found)
    }

    /// Names the rules that would refuse the relay, if there are any.
    pub(crate) fn refusal(&self) -> Option<String> {
        let refusing = self.0.iter().filter(|it| it.effect == RuleEffect::Refuses);
        let names: Vec<&str> = refusing.map(|it| it.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("these rules of the forge would refuse the relay: {}", names.join("; ")))
    }

    /// One line for each rule that `refusal` does not name, and advice if a rule loses its effect.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let advice =
            "to keep demanding reviews or a CI, see redlatch propose forge --approvals, and propose check --ci";
        let lines = self.0.iter().filter_map(|AffectingRule { effect, name }| match effect {
            RuleEffect::Refuses => None,
            RuleEffect::MayRefuse => Some(format!("may refuse a landing: {name}")),
            RuleEffect::StopsCounting => Some(format!("stops counting: {name}")),
        });
        let needs_advice = self.0.iter().any(|rule| rule.effect == RuleEffect::StopsCounting);
        lines.chain(needs_advice.then(|| advice.to_owned()))
    }

    /// Records that these parts of the rule `title` have this effect. Does nothing if there are no parts.
    fn add(&mut self, effect: RuleEffect, title: &str, parts: &[&str]) {
        if !parts.is_empty() {
            self.0.push(AffectingRule { effect, name: escape::line(&format!("{title} ({})", parts.join(", "))) });
        }
    }

    /// Like `add`, for the settings that are switched on in `rule`. `members` has the names of the settings to look at,
    /// separated by spaces.
    fn add_enabled(&mut self, effect: RuleEffect, title: &str, rule: &Value, members: &str) {
        self.add(effect, title, &Vec::from_iter(members.split(' ').filter(|it| is_enabled(&rule[it]))));
    }

    async fn read_rulesets(&mut self, context: &RuleContext<'_>) -> Result<(), ApiError> {
        let all = context.api.list("rulesets").await?;
        for listed in all.iter().filter(|ruleset| ruleset["enforcement"] == "active" && !rules::is_own_ruleset(ruleset))
        {
            let path = format!("rulesets/{}", listed["id"]);
            let ruleset = context.api.get(&path).await?;
            let target = ruleset["target"].as_str().unwrap_or("branch");
            let refusing = match target {
                "push" => RuleEffect::MayRefuse,
                "branch" if context.is_covered_by(&ruleset, BRANCHES) => RuleEffect::Refuses,
                "tag" if context.is_covered_by(&ruleset, TAGS) => RuleEffect::Refuses,
                _ => continue,
            };
            let effect = match context.may_bypass(&path, &ruleset).await? {
                Some(true) => RuleEffect::StopsCounting,
                Some(false) => refusing,
                None => RuleEffect::MayRefuse,
            };
            let kinds = items(&ruleset["rules"]).map(|it| text(&it["type"]));
            // The relay never moves an existing tag, so a rule against that is harmless too.
            let kinds = kinds.filter(|kind| !HARMLESS.contains(kind) && (target, *kind) != ("tag", "update"));
            let title = format!("ruleset {} of {}", text(&ruleset["name"]), text(&ruleset["source"]));
            // The rule for a linear history refuses only landings that have a merge commit.
            let (of_merges, others): (Vec<_>, Vec<_>) =
                kinds.partition(|kind| *kind == LINEAR && effect == RuleEffect::Refuses);
            self.add(effect, &title, &others);
            self.add(RuleEffect::MayRefuse, &title, &of_merges);
        }
        Ok(())
    }

    /// Reads GitHub's classic branch protection.
    async fn read_classic(&mut self, context: &RuleContext<'_>) -> Result<(), ApiError> {
        let has_relay = |allowed: &Value| match context.relay.app_id {
            0 if context.relay.has_deploy_key() => false,
            0 => items(&allowed["users"]).any(|user| user["id"] == context.relay.account_id),
            app => items(&allowed["apps"]).any(|it| it["id"] == app),
        };
        for branch in context.api.list("branches?protected=true").await? {
            let name = text(&branch["name"]);
            if branch["protection"]["enabled"] == false || !context.is_moved_by_relay(&format!("{BRANCHES}{name}")) {
                continue;
            }
            let title = format!("branch protection of {name}");
            let rule = unless_hidden(context.api.get(&format!("branches/{}/protection", encoded(name))).await)?;
            if rule.is_null() {
                self.add(RuleEffect::MayRefuse, &title, &["this token cannot read it"]);
            }
            let reviews = "required_pull_request_reviews";
            let is_exempt = has_relay(&rule[reviews]["bypass_pull_request_allowances"]);
            self.add_enabled(
                if is_exempt { RuleEffect::StopsCounting } else { RuleEffect::Refuses },
                &title,
                &rule,
                reviews,
            );
            let strict = "required_status_checks required_signatures lock_branch";
            self.add_enabled(RuleEffect::MayRefuse, &title, &rule, LINEAR);
            self.add_enabled(RuleEffect::Refuses, &title, &rule, strict);
            self.add_enabled(RuleEffect::StopsCounting, &title, &rule, "required_conversation_resolution");
            if !has_relay(&rule["restrictions"]) {
                self.add_enabled(RuleEffect::Refuses, &title, &rule, "restrictions");
            }
        }
        Ok(())
    }

    async fn read_gitlab(&mut self, context: &RuleContext<'_>) -> Result<(), ApiError> {
        // The free tier has neither push rules nor approval rules.
        let rule = unless_hidden(context.api.get("push_rule").await)?;
        let strict = "reject_unsigned_commits reject_non_dco_commits commit_committer_check \
            commit_committer_name_check member_check";
        let patterns = "commit_message_regex commit_message_negative_regex author_email_regex branch_name_regex \
            file_name_regex max_file_size prevent_secrets";
        self.add_enabled(RuleEffect::Refuses, "push rule", &rule, strict);
        self.add_enabled(RuleEffect::MayRefuse, "push rule", &rule, patterns);
        let checks = "only_allow_merge_if_pipeline_succeeds only_allow_merge_if_all_discussions_are_resolved \
            only_allow_merge_if_all_status_checks_passed merge_trains_enabled";
        self.add_enabled(RuleEffect::StopsCounting, "merge checks", &context.repository, checks);
        for rule in unless_hidden(context.api.list("approval_rules").await)? {
            let title = format!("approval rule {}", text(&rule["name"]));
            self.add_enabled(RuleEffect::StopsCounting, &title, &rule, "approvals_required");
        }
        for (title, rule) in context.branch_rules("protected_branches", "name").await? {
            self.add_enabled(RuleEffect::StopsCounting, &title, &rule, "code_owner_approval_required");
        }
        Ok(())
    }

    async fn read_gitea(&mut self, context: &RuleContext<'_>) -> Result<(), ApiError> {
        let of_merges = "required_approvals enable_status_check block_on_official_review_requests \
            block_on_outdated_branch";
        for (title, rule) in context.branch_rules("branch_protections", "rule_name").await? {
            self.add_enabled(RuleEffect::Refuses, &title, &rule, "require_signed_commits");
            self.add_enabled(RuleEffect::MayRefuse, &title, &rule, "protected_file_patterns");
            self.add_enabled(RuleEffect::StopsCounting, &title, &rule, of_merges);
        }
        Ok(())
    }
}

impl RuleContext<'_> {
    fn is_moved_by_relay(&self, name: &str) -> bool {
        self.prefixes.iter().any(|it| name.starts_with(it))
    }

    /// Whether a ruleset applies to a ref below `kind` that the relay moves. This tests the existing refs, and also
    /// made-up example names, which represent refs that may be created later.
    fn is_covered_by(&self, ruleset: &Value, kind: &str) -> bool {
        let conditions = &ruleset["conditions"]["ref_name"];
        let [included, excluded] = ["include", "exclude"].map(|list| {
            Vec::from_iter(items(&conditions[list]).map(|entry| match text(entry) {
                "~ALL" => format!("{kind}**/*"),
                "~DEFAULT_BRANCH" => format!("{BRANCHES}{}", text(&self.repository["default_branch"])),
                pattern => pattern.to_owned(),
            }))
        });
        let examples = self
            .prefixes
            .iter()
            .map(|prefix| if prefix.ends_with('/') { format!("{prefix}0") } else { prefix.clone() });
        let examples = examples.chain(included.iter().map(|it| it.replace('*', "0")));
        let matches_any = |patterns: &[String], name: &str| {
            patterns.iter().any(|pattern| matches_pattern(pattern.as_bytes(), name.as_bytes()))
        };
        let mut names = examples
            .chain(self.refs.keys().cloned())
            .filter(|name| name.starts_with(kind) && self.is_moved_by_relay(name));
        let is_selected = |name: &str| matches_any(&included, name) && !matches_any(&excluded, name);
        names.any(|name| conditions.is_null() || is_selected(&name))
    }

    /// Whether the relay may bypass a ruleset. `None` if neither the token of `api` nor the relay's token can tell.
    async fn may_bypass(&self, path: &str, ruleset: &Value) -> Result<Option<bool>, ApiError> {
        let relay = rules::github_actor(self.relay);
        let is_full = |mode: &Value| mode == "always" || mode == "exempt";
        let is_relay =
            |actor: &&Value| actor["actor_type"] == relay["actor_type"] && actor["actor_id"] == relay["actor_id"];
        let listed = ruleset.get("bypass_actors");
        let listed = listed.map(|all| items(all).filter(is_relay).any(|it| is_full(&it["bypass_mode"])));
        if listed == Some(true) || self.relay.has_deploy_key() {
            return Ok(listed);
        }
        // The bypass list is not conclusive: an organisation hides its list, and a listed team or role can include the
        // relay. So ask GitHub with the relay's own token.
        let relay_api = self.relay.open().map_err(|it| ApiError::Settings(it.text))?;
        Ok(unless_hidden(relay_api.get(path).await)?.get("current_user_can_bypass").map(is_full).or(listed))
    }

    /// The rules of GitLab or Gitea that can apply to a branch that the relay moves, with their titles.
    async fn branch_rules(&self, list: &str, key: &str) -> Result<Vec<(String, Value)>, ApiError> {
        let mut found = unless_hidden(self.api.list(list).await)?;
        found.retain(|rule| {
            let name = format!("{BRANCHES}{}", text(&rule[key]));
            let before_wildcard = name.split_once(['*', '?', '[', '{']).map(|(start, _)| start);
            self.is_moved_by_relay(&name)
                || before_wildcard.is_some_and(|start| self.prefixes.iter().any(|it| it.starts_with(start)))
        });
        Ok(found.into_iter().map(|rule| (format!("{list} {}", text(&rule[key])), rule)).collect())
    }
}

/// Whether a name fits a pattern of GitHub. To keep this simple, a set such as `[a-z]` matches any one character.
pub(super) fn matches_pattern(pattern: &[u8], name: &[u8]) -> bool {
    let slash = name.iter().position(|it| *it == b'/');
    match (pattern, name) {
        ([b'*', b'*', b'/', rest @ ..], _) => {
            matches_pattern(rest, name) || slash.is_some_and(|at| matches_pattern(pattern, &name[at + 1..]))
        }
        ([b'*', rest @ ..], _) => (0..=slash.unwrap_or(name.len())).any(|at| matches_pattern(rest, &name[at..])),
        ([b'[', set @ ..], [_, tail @ ..]) => {
            set.splitn(2, |it| *it == b']').nth(1).is_some_and(|it| matches_pattern(it, tail))
        }
        ([wanted, rest @ ..], [first, tail @ ..]) => {
            (wanted == first || *wanted == b'?') && matches_pattern(rest, tail)
        }
        _ => pattern.is_empty() && name.is_empty(),
    }
}

/// Whether a setting is switched on.
fn is_enabled(setting: &Value) -> bool {
    match setting {
        Value::Object(members) => members.get("enabled").or(members.get("contexts")).is_none_or(is_enabled),
        Value::Array(all) => !all.is_empty(),
        Value::String(text) => !text.is_empty(),
        Value::Number(number) => number.as_u64() != Some(0),
        Value::Bool(is_on) => *is_on,
        Value::Null => false,
    }
}

/// Replaces the error "missing or not visible to this token" by an empty value.
pub(super) fn unless_hidden<T: Default>(answer: Result<T, ApiError>) -> Result<T, ApiError> {
    answer.or_else(|error| if error.is_hidden() { Ok(T::default()) } else { Err(error) })
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
