//! What `--version` prints: the release, and the commit from which the program was built.
//!
//! Each `main` passes the commit in. If a library read the commit, every new commit would force all crates to be
//! recompiled.

use std::sync::OnceLock;

static VERSION: OnceLock<String> = OnceLock::new();

/// Records the commit from which this program was built. Call it first in `main`, with `option_env!("SOURCE_COMMIT")`.
pub fn set_commit(commit: Option<&str>) {
    VERSION.get_or_init(|| describe(commit));
}

/// Returns a text such as `1.0.0 (commit 0123456789ab)`.
pub fn text() -> &'static str {
    VERSION.get_or_init(|| describe(None))
}

fn describe(commit: Option<&str>) -> String {
    let commit = commit.filter(|it| !it.is_empty()).unwrap_or("unknown");
    format!("{} (commit {commit})", env!("CARGO_PKG_VERSION"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_git_says_that_its_commit_is_unknown() {
        assert!(describe(Some("0a1b")).ends_with(" (commit 0a1b)"));
        assert!([None, Some("")].into_iter().all(|it| describe(it).ends_with(" (commit unknown)")));
    }
}
