//! Decides whether changed manifests, lock files and other defining paths redefine a check.
//!
//! A *manifest* here is a package's file such as `Cargo.toml` or `package.json`. A change *redefines* a check if it can
//! alter what the check does, so that persons must see the change. Each reason for that is a *cause*.

use crate::syntax::is_among;
use crate::{Matcher, TestFiles, builds, descriptions, locks, manifests, paths};

/// Most bytes of the causes that one sentence lists. The sentence must fit into a receipt's note, together with the
/// number of the omitted causes.
pub(crate) const CAUSES_BYTES_MAX: usize = 200;

/// Whether a file is a manifest or a lock file that [`TestFiles::redefinition`] understands.
pub fn lists_dependencies(path: &str) -> bool {
    let (_, name) = paths::split(path);
    is_among(name, manifests::NAMES) || descriptions::is_known(name) || locks::manifest_of(name).is_some()
}

/// Joins the causes that fit into one sentence, and counts the others. `None` without a cause.
pub(crate) fn sentence(causes: impl Iterator<Item = String>) -> Option<String> {
    let mut causes = causes.peekable();
    let mut sentence = causes.next()?;
    while let Some(cause) = causes.next_if(|it| sentence.len() + it.len() < CAUSES_BYTES_MAX) {
        sentence = format!("{sentence}; {cause}");
    }
    Some(match causes.count() {
        0 => sentence,
        count => format!("{sentence:.CAUSES_BYTES_MAX$}; and {count} more"),
    })
}

impl TestFiles<'_> {
    /// Returns a sentence that says why the candidate redefines a check with these defining paths, or `None` if it does
    /// not. A higher version of a dependency is no redefinition. The sentence lists all causes that fit, and gives the
    /// number of the others.
    pub fn redefinition(&self, is_defining: Matcher<'_>) -> Option<String> {
        sentence(self.changed_paths().flat_map(|it| self.causes_in(it, is_defining)))
    }

    /// The defining paths that are no redefinition only because nothing but versions, descriptions, comments and layout
    /// has changed. The commit must also pass with the base's version of them. Empty unless the comparison is covering,
    /// and [`Criteria::files`](crate::Criteria::files) has made it.
    pub fn build_files(&self) -> Vec<String> {
        let Some((is_defining, true)) = self.definition else { return Vec::new() };
        let is_listed = |path: &&String| is_defining(path) && !self.is_updated(path) && self.has_only_versions(path);
        self.changed_paths().filter(is_listed).cloned().collect()
    }

    /// Whether this changed file is reported as a redefinition of the check.
    pub(crate) fn is_redefining(&self, path: &str) -> bool {
        self.definition.is_some_and(|(is_defining, compares_texts)| {
            if compares_texts { !self.causes_in(path, is_defining).is_empty() } else { is_defining(path) }
        })
    }

    /// The base's and the candidate's text of a file. `None` if one is missing or was not supplied.
    pub(crate) fn texts_of(&self, path: &str) -> Option<(&str, &str)> {
        match (self.text(&self.old, path), self.text(&self.new, path)) {
            (Ok(old), Ok(new)) => Some((old, new)),
            _ => None,
        }
    }

    /// Whether a manifest has changed so that its text alone proves the change harmless.
    pub(crate) fn is_updated(&self, path: &str) -> bool {
        let (_, name) = paths::split(path);
        self.texts_of(path).is_some_and(|(old, new)| {
            (is_among(name, manifests::NAMES) && manifests::is_update(name, old, new))
                || (descriptions::is_known(name) && descriptions::is_update(name, old, new))
        })
    }

    /// Whether the comparison is covering, and a file keeps its mode and follows the rule of `versions.rs`.
    pub(crate) fn has_only_versions(&self, path: &str) -> bool {
        self.is_covering
            && self.old.get(path).map(|it| it.mode) == self.new.get(path).map(|it| it.mode)
            && self.texts_of(path).is_some_and(|(old, new)| builds::is_update(path, old, new))
    }

    /// For each new package of a manifest, the end of a sentence that begins with the path. None unless the comparison
    /// is covering.
    pub(crate) fn added_packages(&self, path: &str) -> impl Iterator<Item = String> + use<> {
        let (_, name) = paths::split(path);
        let texts = self.texts_of(path).filter(|_| self.is_covering && is_among(name, manifests::NAMES));
        let added = texts.map(|(old, new)| manifests::added_packages(name, old, new)).unwrap_or_default();
        added.into_iter().map(|it| format!("adds the package {it:.80}"))
    }

    /// Lists the ways in which one changed file redefines the check. Empty if the change is harmless.
    fn causes_in(&self, path: &str, is_defining: Matcher<'_>) -> Vec<String> {
        let (folder, name) = paths::split(path);
        if is_defining(path) {
            if self.is_updated(path) || self.has_only_versions(path) {
                return Vec::new();
            }
            let added = self.added_packages(path).map(|it| format!("{path} {it}"));
            return [format!("{path} defines this check and has changed")].into_iter().chain(added).collect();
        }
        // Any other file matters only if it is the lock file of a manifest that defines the check.
        if !locks::manifest_of(name).is_some_and(|it| is_defining(&format!("{folder}{it}"))) {
            return Vec::new();
        }
        match self.texts_of(path) {
            Some((old, new)) => locks::objections(name, old, new).iter().map(|it| format!("{path} {it}")).collect(),
            None => vec![format!("{path} is new, removed, or too large to compare")],
        }
    }
}
