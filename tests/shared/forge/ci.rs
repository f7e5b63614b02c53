//! GitHub's lists of the results of CI. They ignore every filter, so the reader must verify each item.

use serde_json::{Value, json};

use super::Stored;

/// The answer to a GET of such a list. `None` for another path.
pub(super) fn results(stored: &Stored, parts: &[&str]) -> Option<Value> {
    let items = |list: &str| stored.lists.get(list).cloned().unwrap_or_default();
    let counted = |list: &str| json!({ "total_count": items(list).len(), list: items(list) });
    match parts {
        ["actions", "runs"] => Some(counted("workflow_runs")),
        ["commits", _, "check-runs"] => Some(counted("check_runs")),
        ["commits", _, "statuses"] => stored.lists.get("ci_statuses").map(|it| json!(it)),
        _ => None,
    }
}
