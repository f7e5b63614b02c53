//! Finds resource prefixes that match nothing, and offers the right spelling.
//!
//! People write a set of resources as `realm:prefix`. The prefix is compared with the beginning of a path, letter by
//! letter. So `demo:main` and `demo:refs/heads/release/*` look right, and match no branch.

use std::collections::BTreeSet;

use redlatch_base::config::nearest;
use redlatch_types::records::{CALLS, ORGANISM_REALM, RELEASES};

const BRANCHES: &str = "refs/heads/";
/// The refs that a prefix may be about. Benchmarks use the last.
const REF_FOLDERS: [&str; 3] = [BRANCHES, "refs/tags/", "refs/bench/"];
/// What people write in place of [`BRANCHES`]. A longer text comes before its own beginning.
const WRONG_BEGINNINGS: [&str; 9] = [
    "refs/remotes/origin/",
    "refs/heads/",
    "refs/head/",
    "ref/heads/",
    "refs/branches/",
    "refs/",
    "heads/",
    "origin/",
    "./",
];
/// The paths of the realm [`ORGANISM_REALM`].
const ORGANISM_PARTS: [&str; 9] = [
    "constitution",
    "effects",
    "grants",
    "grounds",
    "keys",
    "mode",
    "roster/nodes",
    "roster/verifiers",
    "subjects",
];

/// What is known about the realms that prefixes may name.
#[derive(Clone, Debug, Default)]
pub struct Realms<'a> {
    /// Realms whose paths are git refs.
    repositories: BTreeSet<&'a str>,
    /// All realms that exist. `None` if they are not known.
    all: Option<Vec<&'a str>>,
}

impl<'a> Realms<'a> {
    /// Takes a realm for a repository if one of `rules` names a ref in it.
    pub fn of_rules(rules: impl IntoIterator<Item = &'a str>) -> Realms<'a> {
        let parts = rules.into_iter().filter_map(|it| it.split_once(':'));
        let refs = parts.filter(|(_, prefix)| prefix.starts_with("refs/"));
        Realms::default().with_repositories(refs.map(|(realm, _)| realm))
    }

    /// Adds realms that are repositories.
    #[must_use]
    pub fn with_repositories(mut self, names: impl IntoIterator<Item = &'a str>) -> Realms<'a> {
        self.repositories.extend(names);
        self
    }

    /// Says that no realm exists besides these and the organism.
    #[must_use]
    pub fn only(mut self, names: impl IntoIterator<Item = &'a str>) -> Realms<'a> {
        self.all = Some(names.into_iter().chain([ORGANISM_REALM]).collect());
        self
    }

    /// Says why `rule` matches nothing, and what to write. `None` if it can match, or is not `realm:prefix`.
    pub fn flaw(&self, rule: &str) -> Option<String> {
        let (realm, prefix) = rule.split_once(':')?;
        let (reason, spelling) = match self.all.as_ref().filter(|it| !it.contains(&realm)) {
            Some(all) => (
                "no other rule or subject names this realm",
                nearest(realm, all).map(|realm| format!("{realm}:{prefix}")),
            ),
            None => {
                let (reason, prefix) = self.prefix_flaw(realm, prefix)?;
                (reason, prefix.map(|prefix| format!("{realm}:{prefix}")))
            }
        };
        let advice = spelling.map_or("correct or remove it".to_owned(), |it| {
            format!("write {it:?}")
        });
        Some(format!(
            "{rule:?} matches nothing, because {reason}: {advice}"
        ))
    }

    /// The reason why a prefix matches nothing, and the prefix that was probably meant.
    fn prefix_flaw(&self, realm: &str, prefix: &str) -> Option<(&'static str, Option<String>)> {
        let literal = prefix
            .split(['*', '?', '[', '{'])
            .next()
            .unwrap_or_default();
        // The realm `*` includes effectors. In a named repository, `releases/` probably means branches.
        let is_of_effector =
            prefix.starts_with(CALLS) || realm == "*" && prefix.starts_with(RELEASES);
        let is_git =
            !is_of_effector && (self.repositories.contains(realm) || prefix.starts_with("refs/"));
        let found = match realm {
            ORGANISM_REALM => part_flaw(literal),
            _ if is_git => ref_flaw(literal),
            _ => None,
        };
        found.or_else(|| {
            let spelling = match literal {
                "" => is_git.then_some(BRANCHES),
                literal => Some(literal),
            };
            let reason = "a prefix has no wildcards";
            (literal != prefix).then(|| (reason, spelling.map(str::to_owned)))
        })
    }
}

fn part_flaw(prefix: &str) -> Option<(&'static str, Option<String>)> {
    let spelling = || nearest(prefix, &ORGANISM_PARTS).map(str::to_owned);
    let exists = ORGANISM_PARTS.iter().any(|it| it.starts_with(prefix));
    (!exists).then(|| ("the organism has no such part", spelling()))
}

fn ref_flaw(prefix: &str) -> Option<(&'static str, Option<String>)> {
    let is_illegal = |it: char| it.is_control() || " ~^:\\".contains(it);
    if prefix.contains(is_illegal) || prefix.contains("..") || prefix.contains("//") {
        let trimmed = prefix.trim();
        let spelling = (trimmed != prefix && ref_flaw(trimmed).is_none()).then_some(trimmed);
        return Some(("git allows no such ref", spelling.map(str::to_owned)));
    }
    let fits = |folder: &&str| prefix.starts_with(folder) || folder.starts_with(prefix);
    if REF_FOLDERS.iter().any(fits) {
        return None;
    }
    let prefix = prefix.trim_start_matches('/');
    let branch = WRONG_BEGINNINGS.iter().find_map(|wrong| {
        let (beginning, rest) = prefix.split_at_checked(wrong.len())?;
        beginning.eq_ignore_ascii_case(wrong).then_some(rest)
    });
    let spelling = format!("{BRANCHES}{}", branch.unwrap_or(prefix));
    Some(("a branch is named by its full ref", Some(spelling)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn realms() -> Realms<'static> {
        Realms::of_rules(["demo:refs/heads/", "stage:channels/"]).only(["demo", "stage"])
    }

    #[test]
    fn releases_match_in_added_realms_and_in_no_repository() {
        assert_eq!(
            Realms::of_rules(["*:refs/heads/"]).flaw("*:releases/"),
            None
        );
        assert!(realms().flaw("demo:releases/").is_some());
    }

    #[test]
    fn offers_a_spelling_that_matches() {
        for (typed, meant) in [
            ("demo:main", "demo:refs/heads/main"),
            ("demo:refs/heads/release/*", "demo:refs/heads/release/"),
            ("demo:release/**", "demo:refs/heads/release/"),
            ("demo:*", "demo:refs/heads/"),
            ("demo:refs/main", "demo:refs/heads/main"),
            ("demo:origin/main", "demo:refs/heads/main"),
            ("demo:/Refs/Heads/Main", "demo:refs/heads/Main"),
            ("demo: refs/heads/main", "demo:refs/heads/main"),
            ("dmeo:refs/heads/", "demo:refs/heads/"),
            ("stage:channels/*", "stage:channels/"),
            ("organism:grant/", "organism:grants"),
        ] {
            let flaw = realms().flaw(typed).expect(typed);
            assert!(flaw.ends_with(&format!("write {meant:?}")), "{flaw}");
            assert_eq!(realms().flaw(meant), None);
        }
    }

    #[test]
    fn offers_no_spelling_if_it_would_be_a_guess() {
        for typed in ["demo:refs/heads/my branch", "shopping:refs/", "organism:*"] {
            let flaw = realms().flaw(typed).expect(typed);
            assert!(flaw.ends_with("correct or remove it"), "{flaw}");
        }
    }

    #[test]
    fn accepts_every_beginning_of_a_path() {
        for typed in [
            "demo:refs/",
            "demo:refs/tags/v",
            "stage:main",
            "organism:roster/",
        ] {
            assert_eq!(realms().flaw(typed), None);
        }
    }
}
