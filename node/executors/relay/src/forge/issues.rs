//! Closes the issues that a landed pull request names with words such as "Fixes #12". A forge does that by itself only
//! if it has seen the pull request merge. So the relay calls this when it has to close the pull request itself.

use http::Method;
use redlatch_gate::push::BRANCHES;
use redlatch_terminal::output::note;
use serde_json::json;

use super::message::description;
use super::orders::words::prose;
use super::{ApiError, ForgeApi, ForgeKind};

/// Most issues that one pull request closes.
const ISSUES_MAX: usize = 20;
const KEYWORDS: &str = "close closes closed fix fixes fixed resolve resolves resolved";
const GITLAB_KEYWORDS: &str = "closing fixing resolving implement implements implemented implementing";

/// The issues of `project` that a description closes. Ignores code, and HTML comments such as the hidden hints of a
/// template.
fn closed_by(description: &str, project: &str, kind: ForgeKind) -> Vec<u64> {
    let text = description.to_lowercase();
    let project = project.to_lowercase();
    let mut parts = text.split("<!--");
    let start = parts.next().unwrap_or_default();
    let shown = String::from_iter([start].into_iter().chain(parts.filter_map(|it| Some(it.split_once("-->")?.1))));
    let extra_keywords = if kind == ForgeKind::Gitlab { GITLAB_KEYWORDS } else { "" };
    let mut issues = Vec::new();
    // Every second part between backticks is inline code, so skip those parts.
    for part in prose(&shown).flat_map(|line| line.split('`').step_by(2)) {
        // Whether the previous word was a keyword, or continues a list after a keyword.
        let mut is_closing = false;
        for word in part
            .split_whitespace()
            .map(|written| written.trim_matches(|sign: char| !sign.is_alphanumeric() && sign != '#'))
        {
            let issue = issue_in(word, &project).filter(|_| is_closing);
            issues.extend(issue.filter(|it| !issues.contains(it)));
            // Only on GitLab does one keyword close a list.
            let continues = kind == ForgeKind::Gitlab && is_closing && (issue.is_some() || word == "and");
            is_closing = continues || KEYWORDS.split(' ').chain(extra_keywords.split_whitespace()).any(|it| it == word);
            if issues.len() == ISSUES_MAX {
                return issues;
            }
        }
    }
    issues
}

/// The number of the issue of `project` to which a word refers: `#12`, `team/app#12`, or the issue's URL.
fn issue_in(word: &str, project: &str) -> Option<u64> {
    let (prefix, number) = word.rsplit_once('#').or(word.rsplit_once("/issues/"))?;
    let is_own_url = prefix.starts_with("https://") && prefix.trim_end_matches("/-").ends_with(&format!("/{project}"));
    number.parse().ok().filter(|_| prefix.is_empty() || prefix == project || is_own_url)
}

impl ForgeApi {
    /// Closes the issues of a pull request that has landed on the ref `base`, if that is the default branch.
    pub(crate) async fn close_issues(&self, number: u64, base: &str) -> Result<(), ApiError> {
        let issues =
            closed_by(description(&self.pull_request_json(number).await?), &self.config.project, self.config.kind);
        if issues.is_empty() || self.get("").await?["default_branch"].as_str() != base.strip_prefix(BRANCHES) {
            return Ok(());
        }
        for issue in issues {
            match self.close_issue(issue).await {
                // A missing issue or permission must not keep the pull request open.
                Err(error @ ApiError::Refused { .. }) => {
                    note(&format!("redlatch: close issue {issue} of {} by hand: {error}", self.config.project));
                }
                closed => closed?,
            }
        }
        Ok(())
    }

    pub(super) async fn close_issue(&self, number: u64) -> Result<(), ApiError> {
        let path = format!("issues/{number}");
        let issue = self.get(&path).await?;
        // On GitHub and Gitea, a pull request is an issue too. Never close one of those.
        if issue["state"] == "closed" || !issue["pull_request"].is_null() {
            return Ok(());
        }
        let (method, body) = match self.config.kind {
            ForgeKind::Github => (Method::PATCH, json!({ "state": "closed", "state_reason": "completed" })),
            ForgeKind::Gitlab => (Method::PUT, json!({ "state_event": "close" })),
            ForgeKind::Gitea => (Method::PATCH, json!({ "state": "closed" })),
        };
        self.call(method, &path, &body).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyword_closes_an_issue_of_the_same_repository() {
        let closed = |text| closed_by(text, "Team/demo", ForgeKind::Github);
        assert_eq!(closed("Fixes #1, closes: team/demo#2.\n- **Resolves** https://x/team/demo/issues/3"), [1, 2, 3]);
        assert_eq!(closed("Fixes #1, #2 and #3. Fixed #1"), [1]);
        assert_eq!(closed("See #1. Fixes other/demo#2 `fixes #3` <!-- Fixes #4 -->\n```\nfixes #5\n```"), [0; 0]);
        assert_eq!(closed_by("Implements #1, #2 and #3, unlike #4", "team/demo", ForgeKind::Gitlab), [1, 2, 3]);
    }
}
