//! Finds the owner rules that apply to a landing or a call.
//!
//! An owner rule for paths has a pattern, as in a CODEOWNERS file. Each file belongs to the last rule that matches it.
//!
//! The journal cannot read git. So the gate or the proposer lists the rules whose files a landing touches, and
//! verifiers compute them again.

use std::collections::BTreeSet;

use super::action::ActionPayload;
use super::declined::LandingContents;
use super::governance::Constitution;
use super::owners::{OwnedTarget, OwnerRule};
use crate::bytes::Digest;
use crate::ids::Name;
use crate::pattern::Pattern;

/// A pattern of a CODEOWNERS file, as GitHub reads it.
#[derive(Debug, Clone)]
pub(super) struct CodeownersPattern {
    /// A path matches if it matches one of these: the glob for the file itself, or the glob for files in a matching
    /// folder.
    globs: Vec<Pattern>,
    /// Every matching path begins with this text.
    start: String,
    /// Every matching path contains this text. Searching for it is much faster than matching the globs.
    literal: String,
}

impl CodeownersPattern {
    /// Parses a pattern. Returns `None` if GitHub would skip the pattern, or if it could match no path.
    pub(super) fn new(text: &str) -> Option<CodeownersPattern> {
        if text.starts_with('!') || text.contains(['[', ']', '\\']) {
            return None;
        }
        let is_folder = text.ends_with('/');
        let body = text.strip_suffix('/').unwrap_or(text);
        // A pattern without an inner or leading slash matches in every folder.
        let any_folder = if body.contains('/') { "" } else { "**/" };
        let names = Vec::from_iter(body.strip_prefix('/').unwrap_or(body).split('/').map(with_single_stars));
        let glob = format!("{any_folder}{}", names.join("/"));
        let mut globs = Vec::new();
        if !is_folder {
            globs.push(Pattern::new(&glob).ok()?);
        }
        // Unlike in .gitignore, `docs/*` does not cover the files of nested folders.
        if is_folder || names.last().is_some_and(|it| it != "*") {
            globs.push(Pattern::new(&format!("{glob}/**")).ok()?);
        }
        let start = glob.split(['*', '?']).next()?.to_owned();
        let literal = glob.split(['*', '?', '/']).max_by_key(|it| it.len())?.to_owned();
        Some(CodeownersPattern { globs, start, literal })
    }

    fn matches(&self, path: &str) -> bool {
        path.starts_with(&self.start) && path.contains(&self.literal) && self.globs.iter().any(|it| it.matches(path))
    }
}

/// Reduces each run of stars in one name of a path to a single star, unless the whole name is `**`. In CODEOWNERS, two
/// stars cross folders only as a whole name, but in a `Pattern` they always do.
fn with_single_stars(name: &str) -> String {
    let mut letters = Vec::from_iter(name.chars());
    letters.dedup_by(|next, last| name != "**" && *next == '*' && *last == '*');
    String::from_iter(letters)
}

/// The rules for the paths of one repository, in their order.
#[derive(Debug, Clone, Default)]
pub struct PathRules(Vec<PathRule>);

#[derive(Debug, Clone)]
struct PathRule {
    pattern: CodeownersPattern,
    rule: OwnerRule,
}

impl PathRules {
    /// Keeps the rules that are about paths, and skips all others. Also skips a rule with an invalid pattern, but a
    /// constitution in force has no such rule.
    pub fn new(rules: impl IntoIterator<Item = OwnerRule>) -> PathRules {
        let with_pattern = |rule: OwnerRule| {
            let OwnedTarget::Paths(text) = &rule.owned else { return None };
            Some(PathRule { pattern: CodeownersPattern::new(text.as_str())?, rule })
        };
        PathRules(rules.into_iter().filter_map(with_pattern).collect())
    }

    /// The rules that name persons.
    pub fn with_owners(&self) -> impl Iterator<Item = &OwnerRule> {
        self.0.iter().map(|it| &it.rule).filter(|it| !it.owners.persons.is_empty())
    }

    /// Whether any path has owners.
    pub fn has_owners(&self) -> bool {
        self.with_owners().next().is_some()
    }

    /// The last rule that matches a file. It may name no persons.
    pub fn rule_of(&self, path: &str) -> Option<&OwnerRule> {
        self.index_of(path).map(|index| &self.0[index].rule)
    }

    fn index_of(&self, path: &str) -> Option<usize> {
        self.0.iter().rposition(|it| it.pattern.matches(path))
    }

    /// Digest of the patterns, in their order. A list of touched rules begins with it, so that the list is valid only
    /// for these patterns.
    fn digest(&self) -> Digest {
        Digest::of(String::from_iter(self.0.iter().map(|it| format!("{}\n", it.rule.owned))).as_bytes())
    }

    /// Encodes the list of touched rules: the digest of the patterns, and then one byte for each rule. The byte is 1 if
    /// one of the `changed` paths belongs to the rule, and 0 otherwise.
    pub(super) fn list(&self, changed: &[String]) -> Vec<u8> {
        let touched = BTreeSet::from_iter(changed.iter().filter_map(|it| self.index_of(it)));
        self.digest().0.into_iter().chain((0..self.0.len()).map(|it| u8::from(touched.contains(&it)))).collect()
    }

    /// The rules that a landing lists as touched. `None` if the landing has no such list, or if its list was made for
    /// other patterns.
    pub fn listed_in(&self, contents: &LandingContents) -> Option<Vec<&OwnerRule>> {
        let flags =
            contents.touched_rules()?.0.strip_prefix(&self.digest().0[..]).filter(|it| it.len() == self.0.len())?;
        Some(self.0.iter().zip(flags).filter(|(_, flag)| **flag != 0).map(|(entry, _)| &entry.rule).collect())
    }

    /// Returns the rules that may lose a file if `next` replaces these rules.
    ///
    /// A rule loses its files if `next` lacks it. Because the last matching rule wins, a rule may also lose files to a
    /// later rule in `next` whose pattern may overlap its own. That later rule counts only if its pattern did not
    /// already come after the rule.
    pub fn narrowed_by(&self, next: &PathRules) -> Vec<&OwnerRule> {
        let index_here = |entry: &PathRule| self.0.iter().rposition(|it| it.rule.owned == entry.rule.owned);
        // For each rule of `next`, the index that its pattern has among the present rules. `None` for a new pattern.
        let present_indexes = Vec::from_iter(next.0.iter().map(index_here));
        let is_narrowed = |index: usize, PathRule { pattern, rule }: &PathRule| {
            let Some(index_in_next) = next.0.iter().rposition(|it| it.rule == *rule) else { return true };
            next.0.iter().zip(&present_indexes).skip(index_in_next + 1).any(|(later, present_index)| {
                let later_start = &later.pattern.start;
                let may_overlap = later_start.starts_with(&pattern.start) || pattern.start.starts_with(later_start);
                may_overlap && present_index.is_none_or(|it| it <= index)
            })
        };
        let narrowed = self.0.iter().enumerate().filter(|(index, entry)| is_narrowed(*index, entry));
        narrowed.map(|(_, entry)| &entry.rule).collect()
    }
}

impl Constitution {
    /// The rules for the paths of a repository.
    pub fn path_rules(&self, repository: &Name) -> PathRules {
        PathRules::new(self.owner_rules().into_iter().filter(|it| it.realm == *repository))
    }

    /// Whether the action is a landing in a repository that has owned paths. Verifiers then check who must approve it.
    pub fn has_owned_paths(&self, payload: &ActionPayload) -> bool {
        payload.land().is_some_and(|land| self.path_rules(&land.resource.repository).has_owners())
    }

    /// The rules whose owners must approve an action outside the journal. If a landing has no valid list of touched
    /// rules, every rule for paths in its repository counts as touched.
    pub fn rules_owning(&self, payload: &ActionPayload, contents: Option<&LandingContents>) -> Vec<OwnerRule> {
        let resource = payload.resource();
        let mut rules = self.owner_rules();
        rules.retain(|it| it.covers(&resource));
        if let Some(land) = payload.land() {
            let paths = self.path_rules(&land.resource.repository);
            let touched = contents.and_then(|it| paths.listed_in(it)).unwrap_or_else(|| paths.with_owners().collect());
            rules.extend(touched.into_iter().filter(|it| !it.owners.persons.is_empty()).cloned());
        }
        rules
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Owners, Text};

    fn rules(patterns: &str) -> PathRules {
        PathRules::new(patterns.split(' ').map(|it| OwnerRule {
            realm: "repo".parse().unwrap(),
            owned: OwnedTarget::Paths(Text::lossy(it)),
            owners: Owners::new(1, ["anna".parse().unwrap()]),
        }))
    }

    #[test]
    fn matches_paths_as_github_does() {
        for (pattern, matching, others) in [
            ("*", "a a/b/c", ""),
            ("*.js", "a.js b/a.js", "a.jsx a.JS"),
            ("/build/logs/", "build/logs/a build/logs/a/b", "build/logs a/build/logs/b"),
            ("docs/*", "docs/a.md", "docs/a/b.md a/docs/b.md"),
            ("apps/", "apps/a b/apps/a/c", "apps myapps/a"),
            ("**/logs", "logs/a a/b/logs/c logs", "blogs/a"),
            ("/a/**/b", "a/b a/x/y/b a/b/c", "a/xb"),
            ("/a**b", "ab axb", "a/b"),
            ("/*", "a", "a/b"),
        ] {
            let rules = rules(pattern);
            assert!(matching.split_whitespace().all(|it| rules.rule_of(it).is_some()), "{pattern}");
            assert!(others.split_whitespace().all(|it| rules.rule_of(it).is_none()), "{pattern}");
        }
        for invalid in ["", "/", "!a", "[ab]", "a//b", "../a"] {
            assert!(CodeownersPattern::new(invalid).is_none(), "{invalid}");
        }
    }

    #[test]
    fn a_rule_is_narrowed_if_it_goes_or_another_one_moves_behind_it() {
        let current = rules("/src/ /src/pay/ /docs/");
        for (next, expected) in [
            ("* /docs/ /src/ /src/pay/ /web/", ""),
            ("/src/ /src/pay/", "/docs/"),
            ("/src/pay/ /src/ /docs/", "/src/pay/"),
            ("/src/ /src/pay/ /docs/ /src/a", "/src/"),
            ("/src/ /src/pay/ *.rs /docs/", "/src/ /src/pay/"),
        ] {
            let narrowed = Vec::from_iter(current.narrowed_by(&rules(next)).iter().map(|it| it.owned.to_string()));
            assert_eq!(narrowed.join(" "), expected, "{next}");
        }
    }
}
