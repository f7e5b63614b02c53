//! Decides whether changed package manifests, lock files and other defining paths redefine a check. If a change can
//! alter what the check does, persons must see it.

use crate::syntax::is_among;
use crate::{DefiningPaths, PathMatcher, TestFiles, builds, descriptions, locks, manifests, paths};

/// Most bytes of the causes that one sentence lists. The sentence must fit into a receipt's note, together with the
/// number of the omitted causes.
pub(crate) const CAUSES_BYTES_MAX: usize = 200;

/// Whether a file is a manifest or a lock file that [`TestFiles::redefinition`] understands.
pub fn lists_dependencies(path: &str) -> bool {
    let name = paths::file_name(path);
    is_among(name, manifests::NAMES) || descriptions::is_known(name) || locks::manifest_of(name).is_some()
}

/// Joins the causes that fit into one sentence, and counts the others. `None` without a cause.
pub(crate) fn join_causes(causes: impl Iterator<Item = String>) -> Option<String> {
    let mut causes = causes.peekable();
    let mut sentence = causes.next()?;
    while let Some(cause) = causes.next_if(|cause| sentence.len() + cause.len() < CAUSES_BYTES_MAX) {
        sentence = format!("{sentence}; {cause}");
    }
    Some(match causes.count() {
        0 => sentence,
        count => format!("{sentence:.CAUSES_BYTES_MAX$}; and {count} more"),
    })
}

/// The base's and the candidate's text of a file.
pub(crate) struct FileTexts<'a> {
    pub(crate) old: &'a str,
    pub(crate) new: &'a str,
}

impl TestFiles<'_> {
    /// Returns a sentence that says why the candidate redefines a check with these defining paths, or `None` if it does
    /// not. A higher version of a dependency is no redefinition. The sentence lists all causes that fit, and gives the
    /// number of the others.
    pub fn redefinition(&self, is_defining: PathMatcher<'_>) -> Option<String> {
        join_causes(self.changed_paths().flat_map(|path| self.redefinition_causes(path, is_defining)))
    }

    /// The defining paths that are no redefinition only because nothing but versions, descriptions, comments and layout
    /// has changed. The commit must also pass with the base's version of them. Always empty below feature level 12,
    /// or if [`Criteria::files`](crate::Criteria::files) was not used.
    pub fn build_files(&self) -> Vec<String> {
        let Some(DefiningPaths { is_defining, compares_texts: true }) = self.definition else { return Vec::new() };
        let is_listed =
            |path: &&String| is_defining(path) && !self.has_harmless_update(path) && self.changes_only_versions(path);
        self.changed_paths().filter(is_listed).cloned().collect()
    }

    /// Whether this changed file is reported as a redefinition of the check.
    pub(crate) fn is_redefining(&self, path: &str) -> bool {
        self.definition.is_some_and(|DefiningPaths { is_defining, compares_texts }| {
            if compares_texts { !self.redefinition_causes(path, is_defining).is_empty() } else { is_defining(path) }
        })
    }

    /// `None` if one of the texts is missing or was not supplied.
    pub(crate) fn texts_of(&self, path: &str) -> Option<FileTexts<'_>> {
        match (self.text(&self.old, path), self.text(&self.new, path)) {
            (Ok(old), Ok(new)) => Some(FileTexts { old, new }),
            _ => None,
        }
    }

    /// Whether a manifest has changed so that its text alone proves the change harmless.
    pub(crate) fn has_harmless_update(&self, path: &str) -> bool {
        let name = paths::file_name(path);
        self.texts_of(path).is_some_and(|FileTexts { old, new }| {
            (is_among(name, manifests::NAMES) && manifests::is_harmless_update(name, old, new))
                || (descriptions::is_known(name) && descriptions::is_harmless_update(name, old, new))
        })
    }

    /// Whether a file keeps its mode and follows the rule of `versions.rs`. `false` below feature level 12.
    pub(crate) fn changes_only_versions(&self, path: &str) -> bool {
        self.has_level12_rules
            && self.old.get(path).map(|it| it.mode) == self.new.get(path).map(|it| it.mode)
            && self.texts_of(path).is_some_and(|FileTexts { old, new }| builds::is_harmless_update(path, old, new))
    }

    /// For each new package of a manifest, the end of a sentence that begins with the path. Empty below feature
    /// level 12.
    pub(crate) fn added_packages(&self, path: &str) -> impl Iterator<Item = String> + use<> {
        let name = paths::file_name(path);
        let texts = self.texts_of(path).filter(|_| self.has_level12_rules && is_among(name, manifests::NAMES));
        let added = texts.map(|FileTexts { old, new }| manifests::added_packages(name, old, new)).unwrap_or_default();
        added.into_iter().map(|package| format!("adds the package {package:.80}"))
    }

    /// Lists the ways in which one changed file redefines the check. Empty if the change is harmless.
    fn redefinition_causes(&self, path: &str, is_defining: PathMatcher<'_>) -> Vec<String> {
        let folder = paths::folder_of(path);
        let name = paths::file_name(path);
        if is_defining(path) {
            if self.has_harmless_update(path) || self.changes_only_versions(path) {
                return Vec::new();
            }
            let added = self.added_packages(path).map(|it| format!("{path} {it}"));
            return [format!("{path} defines this check and has changed")].into_iter().chain(added).collect();
        }
        // Any other file matters only if it is the lock file of a manifest that defines the check.
        if !locks::manifest_of(name).is_some_and(|manifest| is_defining(&format!("{folder}{manifest}"))) {
            return Vec::new();
        }
        match self.texts_of(path) {
            Some(FileTexts { old, new }) => {
                locks::objections(name, old, new).iter().map(|it| format!("{path} {it}")).collect()
            }
            None => vec![format!("{path} is new, removed, or too large to compare")],
        }
    }
}
