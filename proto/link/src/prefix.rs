//! Finds resource prefixes that match nothing, and offers the right spelling.
//!
//! The prefix in a rule `realm:prefix` is compared with the beginning of a resource's path, letter by letter. So
//! `demo:main` and `demo:refs/heads/release/*` look right, but match no branch. The client checks the rules in a
//! proposal with this module, and the sentinel those in its configuration.

use std::collections::BTreeSet;

use redlatch_base::config::nearest;
use redlatch_types::records::{CALLS, ORGANISM_REALM, RELEASES};

use crate::spelling::{BRANCHES, NO_ADVICE, Remedy, SpellingMistake, explain, prefix_mistake, ref_mistake};

/// The folders of refs to which a prefix may refer. Benchmarks use `refs/bench/`.
const REF_FOLDERS: [&str; 3] = [BRANCHES, "refs/tags/", "refs/bench/"];
/// The paths of the realm [`ORGANISM_REALM`].
const ORGANISM_PARTS: [&str; 9] =
    ["constitution", "effects", "grants", "grounds", "keys", "mode", "roster/nodes", "roster/verifiers", "subjects"];

/// What is known about the realms that prefixes may name.
#[derive(Clone, Debug, Default)]
pub struct Realms<'a> {
    /// Realms whose paths are git refs.
    repositories: BTreeSet<&'a str>,
    /// All realms that exist. `None` if they are not known.
    all: Option<Vec<&'a str>>,
}

impl<'a> Realms<'a> {
    /// Learns from `rules` which realms are repositories: those for which a rule's prefix begins with `refs/`.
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

    /// Declares that only these realms and the organism's own realm exist. A rule with any other realm is then flawed.
    #[must_use]
    pub fn only(mut self, names: impl IntoIterator<Item = &'a str>) -> Realms<'a> {
        self.all = Some(names.into_iter().chain([ORGANISM_REALM]).collect());
        self
    }

    /// Says why `rule` matches nothing, and what to write. `None` if it can match, or is not `realm:prefix`.
    pub fn flaw(&self, rule: &str) -> Option<String> {
        let (realm, prefix) = rule.split_once(':')?;
        // The resources of an effector are not git refs. `releases/` refers to them only in the realm `*`, which
        // includes effectors. In a named repository, `releases/` probably means branches.
        let is_of_effector = prefix.starts_with(CALLS) || (realm == "*" && prefix.starts_with(RELEASES));
        let is_git =
            |realm: &str| !is_of_effector && (self.repositories.contains(realm) || prefix.starts_with("refs/"));
        // `text` is the typed rule, or a correction of it. An empty prefix is fine if the user has typed it, but a
        // correction must not end up with an empty prefix.
        explain(rule, |text| {
            let (realm, current_prefix) = text.split_once(':')?;
            if let Some(all) = self.all.as_ref().filter(|it| !it.contains(&realm)) {
                let spelling = nearest(realm, all).map(|realm| format!("{realm}:{current_prefix}"));
                return Some(SpellingMistake::new("no other rule or subject names this realm", remedy(spelling)));
            }
            let SpellingMistake { reason, remedy } = match realm {
                _ if prefix.is_empty() => None,
                ORGANISM_REALM => path_mistake(current_prefix).or_else(|| part_mistake(current_prefix)),
                _ if is_git(realm) => full_ref_mistake(current_prefix),
                _ => path_mistake(current_prefix),
            }?;
            Some(match remedy {
                Remedy::Write(texts) => {
                    let rules = texts.iter().map(|it| format!("{realm}:{it}"));
                    SpellingMistake::new(reason, Remedy::Write(rules.collect()))
                }
                advice @ Remedy::Advice(_) => SpellingMistake::new(reason, advice),
            })
        })
    }
}

/// Suggests this spelling. Without one, gives the general advice.
fn remedy(spelling: Option<impl Into<String>>) -> Remedy {
    spelling.map_or(Remedy::Advice(NO_ADVICE), Remedy::write)
}

fn path_mistake(prefix: &str) -> Option<SpellingMistake> {
    if prefix.is_empty() {
        return Some(SpellingMistake::new("it is empty", Remedy::Advice(NO_ADVICE)));
    }
    prefix_mistake(prefix)
}

/// Finds the mistake of a prefix in the organism's own realm: it must be the beginning of one of `ORGANISM_PARTS`.
fn part_mistake(prefix: &str) -> Option<SpellingMistake> {
    let exists = ORGANISM_PARTS.iter().any(|it| it.starts_with(prefix));
    (!exists).then(|| SpellingMistake::new("the organism has no such part", remedy(nearest(prefix, &ORGANISM_PARTS))))
}

/// Finds the mistake of a prefix in a repository. A resource has the full name of its ref, so the short form `main` is
/// a mistake. A prefix that ends within the name of a folder, such as `refs/he`, is fine.
fn full_ref_mistake(prefix: &str) -> Option<SpellingMistake> {
    if !prefix.is_empty() && REF_FOLDERS.iter().any(|it| it.starts_with(prefix)) {
        return None;
    }
    ref_mistake(prefix).or_else(|| {
        let is_full = REF_FOLDERS.iter().any(|it| prefix.starts_with(it));
        let full = format!("{BRANCHES}{}", prefix.strip_prefix("heads/").unwrap_or(prefix));
        (!is_full).then(|| SpellingMistake::new("a branch is named by its full ref", Remedy::write(full)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn realms() -> Realms<'static> {
        Realms::of_rules(["demo:refs/heads/", "stage:channels/"]).only(["demo", "stage"])
    }

    #[test]
    fn releases_match_in_added_realms_and_in_no_repository() {
        assert_eq!(Realms::of_rules(["*:refs/heads/"]).flaw("*:releases/"), None);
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
            ("demo:refs/remotes/fork/main", "demo:refs/heads/main"),
            ("demo:tags/v*", "demo:refs/tags/v"),
            ("demo:release\\1", "demo:refs/heads/release/1"),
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
    fn expands_braces_and_does_not_widen_the_rule() {
        let flaw = realms().flaw("demo:refs/heads/{a,b}").expect("a flaw");
        assert!(flaw.ends_with(r#"write "demo:refs/heads/a" and "demo:refs/heads/b""#), "{flaw}");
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
        for typed in ["demo:refs/", "demo:refs/tags/v", "stage:main", "organism:roster/"] {
            assert_eq!(realms().flaw(typed), None);
        }
    }
}
