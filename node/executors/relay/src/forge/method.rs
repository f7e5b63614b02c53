//! Chooses between merge, squash and rebase, by the settings of the repository and the rules of the branch. The
//! relay needs this method when an account on the forge orders the landing of a pull request.

use redlatch_gate::push::BRANCHES;
use redlatch_types::records::LandingMethod::{self, Merge, Rebase, Squash};
use serde_json::Value;

use super::api::encoded;
use super::existing::{LINEAR, items, unless_hidden};
use super::{ApiError, ForgeApi, ForgeKind};

/// How pull requests may land on one branch.
#[derive(Debug)]
pub(crate) struct AllowedMethods {
    /// The allowed methods, the preferred one first.
    allowed: Vec<LandingMethod>,
    /// Whether the forge refuses a push with a merge commit.
    is_linear: bool,
}

impl AllowedMethods {
    fn of(kind: ForgeKind, settings: &Value, rules: &[Value]) -> AllowedMethods {
        let is_one_of = |name: &str, words: &[&str]| words.iter().any(|it| settings[name] == *it);
        let mut allowed = match kind {
            ForgeKind::Github => {
                let all =
                    [(Merge, "allow_merge_commit"), (Squash, "allow_squash_merge"), (Rebase, "allow_rebase_merge")];
                all.into_iter().filter(|(_, name)| settings[name] != false).map(|(method, _)| method).collect()
            }
            ForgeKind::Gitlab if is_one_of("squash_option", &["always", "default_on"]) => vec![Squash],
            ForgeKind::Gitlab if is_one_of("merge_method", &["ff", "rebase_merge"]) => vec![Rebase],
            ForgeKind::Gitea if is_one_of("default_merge_style", &["squash"]) => vec![Squash],
            ForgeKind::Gitea if is_one_of("default_merge_style", &["rebase", "rebase-merge", "fast-forward-only"]) => {
                vec![Rebase]
            }
            ForgeKind::Gitlab | ForgeKind::Gitea => vec![Merge],
        };
        allowed.retain(|method| rules.iter().all(|rule| allows(rule, *method)));
        AllowedMethods { allowed, is_linear: has_linear(rules) }
    }

    /// The preferred method that works for a pull request, or `None` if no method does. A rebase can keep the pull
    /// request's merge commits. So it is skipped if there are such commits, and the branch demands a linear history.
    pub(crate) fn choose(&self, has_merges: bool) -> Option<LandingMethod> {
        self.allowed.iter().copied().find(|method| *method != Rebase || !has_merges || !self.is_linear)
    }
}

fn has_linear(rules: &[Value]) -> bool {
    rules.iter().any(|it| it["type"] == LINEAR)
}

/// Whether one of GitHub's rules allows a method.
fn allows(rule: &Value, method: LandingMethod) -> bool {
    let parameters = &rule["parameters"];
    let names_method = |value: &Value| value.as_str().is_some_and(|word| word.eq_ignore_ascii_case(method.word()));
    let is_listed = parameters.get("allowed_merge_methods").is_none_or(|all| items(all).any(names_method));
    is_listed && parameters.get("merge_method").is_none_or(names_method) && (rule["type"] != LINEAR || method != Merge)
}

impl ForgeApi {
    /// The methods for the ref `base`, in a repository with these settings.
    pub(crate) async fn methods(&self, settings: &Value, base: &str) -> Result<AllowedMethods, ApiError> {
        Ok(AllowedMethods::of(self.config.kind, settings, &self.branch_rules(base).await?))
    }

    /// Whether the forge refuses merge commits on this ref.
    pub(super) async fn is_linear(&self, reference: &str) -> Result<bool, ApiError> {
        Ok(has_linear(&self.branch_rules(reference).await?))
    }

    /// GitHub's rules for a ref, even those that the relay may bypass. Empty on other forges. The
    /// classic branch protection adds its demand for a linear history, but most tokens cannot read it.
    pub(super) async fn branch_rules(&self, reference: &str) -> Result<Vec<Value>, ApiError> {
        let (ForgeKind::Github, Some(branch)) = (self.config.kind, reference.strip_prefix(BRANCHES).map(encoded))
        else {
            return Ok(Vec::new());
        };
        let mut rules = unless_hidden(self.list(&format!("rules/branches/{branch}")).await)?;
        if unless_hidden(self.get(&format!("branches/{branch}/protection")).await)?[LINEAR]["enabled"] == true {
            rules.push(serde_json::json!({ "type": LINEAR }));
        }
        Ok(rules)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_method_obeys_the_settings_and_every_rule_of_the_branch() {
        let linear = json!({ "type": LINEAR });
        let only = |word: &str| json!({ "type": "pull_request", "parameters": { "allowed_merge_methods": [word] } });
        let queue = json!({ "type": "merge_queue", "parameters": { "merge_method": "REBASE" } });
        let no_squash = json!({ "allow_squash_merge": false });
        for (settings, rules, plain, with_merges) in [
            (json!({}), vec![], Some(Merge), Some(Merge)),
            (json!({ "allow_merge_commit": false }), vec![], Some(Squash), Some(Squash)),
            (json!({}), vec![linear.clone()], Some(Squash), Some(Squash)),
            (json!({}), vec![queue], Some(Rebase), Some(Rebase)),
            (json!({}), vec![only("squash")], Some(Squash), Some(Squash)),
            (no_squash.clone(), vec![linear], Some(Rebase), None),
            (no_squash, vec![only("squash")], None, None),
        ] {
            let methods = AllowedMethods::of(ForgeKind::Github, &settings, &rules);
            assert_eq!([false, true].map(|it| methods.choose(it)), [plain, with_merges], "{methods:?}");
        }
    }
}
