//! Decides whether changed manifests, lock files and other defining paths redefine a check.
//!
//! A *manifest* here is a package's file such as `Cargo.toml` or `package.json`. A change *redefines* a check if it can
//! alter what the check does, so that persons must see the change. Each reason for that is a *cause*.

use crate::syntax::is_among;
use crate::{Matcher, TestFiles, descriptions, locks, manifests, paths};

/// Most bytes of the causes that one sentence lists. The sentence must fit into a receipt's note, together with the
/// number of the omitted causes.
const CAUSES_BYTES_MAX: usize = 200;

/// Whether a file is a manifest or a lock file that [`TestFiles::redefinition`] understands.
pub fn lists_dependencies(path: &str) -> bool {
    let (_, name) = paths::split(path);
    is_among(name, manifests::NAMES) || descriptions::is_known(name) || locks::manifest_of(name).is_some()
}

impl TestFiles<'_> {
    /// Returns a sentence that says why the candidate redefines a check with these defining paths, or `None` if it does
    /// not. A higher version of a dependency is no redefinition. The sentence lists all causes that fit, and gives the
    /// number of the others.
    pub fn redefinition(&self, is_defining: Matcher<'_>) -> Option<String> {
        let mut causes = self.changed_paths().flat_map(|it| self.causes_in(it, is_defining)).peekable();
        let mut sentence = causes.next()?;
        while let Some(cause) = causes.next_if(|it| sentence.len() + it.len() < CAUSES_BYTES_MAX) {
            sentence = format!("{sentence}; {cause}");
        }
        Some(match causes.count() {
            0 => sentence,
            count => format!("{sentence:.CAUSES_BYTES_MAX$}; and {count} more"),
        })
    }

    /// Lists the ways in which one changed file redefines the check. Empty if the change is harmless.
    fn causes_in(&self, path: &str, is_defining: Matcher<'_>) -> Vec<String> {
        let (folder, name) = paths::split(path);
        let texts = match (self.text(&self.old, path), self.text(&self.new, path)) {
            (Ok(old), Ok(new)) => Some((old, new)),
            _ => None,
        };
        if is_defining(path) {
            let is_update = |(old, new)| {
                (is_among(name, manifests::NAMES) && manifests::is_update(name, old, new))
                    || (descriptions::is_known(name) && descriptions::is_update(name, old, new))
            };
            if texts.is_some_and(is_update) {
                return Vec::new();
            }
            return vec![format!("{path} defines this check and has changed")];
        }
        // Any other file matters only if it is the lock file of a manifest that defines the check.
        if !locks::manifest_of(name).is_some_and(|it| is_defining(&format!("{folder}{it}"))) {
            return Vec::new();
        }
        match texts {
            Some((old, new)) => locks::objections(name, old, new).iter().map(|it| format!("{path} {it}")).collect(),
            None => vec![format!("{path} is new, removed, or too large to compare")],
        }
    }
}
