//! The sentinel's policy as text: its settings in TOML, as `redlatch-sentinel config policy` prints
//! them. The roster pins the SHA-256 of the text.
//!
//! The list `allowed` in the section `[rules]` names the repositories and refs on which the sentinel allows actions. An
//! act of the root can add entries to this list without a stop. This module compares two policies, and finds the
//! added entries. It does not parse TOML. It knows only the two forms below, in which the sentinel prints the list. It
//! refuses every text that could contain a multi-line string, because a line of that string could imitate the list.
//!
//! ```text
//!   [rules]                             [rules]
//!   allowed = ["demo:refs/heads/"]      allowed = [
//!                                           "demo:refs/heads/",
//!                                           "shop:refs/heads/",
//!                                       ]
//! ```

use std::collections::BTreeSet;

use crate::records::AddedPin;

/// Longest policy that an act of the root can extend, in bytes.
pub const POLICY_BYTES_MAX: usize = 64 * 1_024;

/// An entry of `allowed` with this prefix applies to every repository that persons have added.
pub const EVERY_ADDED: &str = "*:";

/// A policy, split into the entries of `allowed` and all other lines.
struct PolicyText<'a> {
    allowed: BTreeSet<&'a str>,
    other_lines: Vec<&'a str>,
}

impl AddedPin {
    /// The entries that the later policy allows in addition, in ascending order. `None` if no
    /// entry was added, if the policies differ in anything else, or if a text is ambiguous.
    pub fn added_repositories(&self) -> Option<Vec<&str>> {
        let earlier = split_policy(&self.earlier.0)?;
        let later = split_policy(&self.later.0)?;
        let only_adds = earlier.other_lines == later.other_lines && earlier.allowed.is_subset(&later.allowed);
        let added: Vec<&str> = later.allowed.difference(&earlier.allowed).copied().collect();
        (only_adds && !added.is_empty()).then_some(added)
    }

    /// Whether the later policy differs from the earlier one only by more allowed repositories.
    pub fn only_adds_repositories(&self) -> bool {
        self.added_repositories().is_some()
    }
}

/// Splits a policy. `None` if it is too long, or not in the printed form.
fn split_policy(policy: &[u8]) -> Option<PolicyText<'_>> {
    if policy.len() > POLICY_BYTES_MAX {
        return None;
    }
    let text = std::str::from_utf8(policy).ok()?;
    // Refuse triple quotes and carriage returns. Then every string ends on the line on which it begins.
    if text.contains("\"\"\"") || text.contains("'''") || text.contains('\r') {
        return None;
    }
    let mut allowed = BTreeSet::new();
    let mut other_lines = Vec::new();
    let mut is_in_rules = false;
    let mut lines = text.split('\n');
    while let Some(line) = lines.next() {
        // Only a header begins with a bracket: the lines of a list are indented.
        if line.starts_with('[') {
            is_in_rules = line == "[rules]";
        }
        match line.strip_prefix("allowed = [").filter(|_| is_in_rules) {
            None => other_lines.push(line),
            // A second list is ambiguous.
            Some(_) if !allowed.is_empty() => return None,
            // The list has one entry on each line.
            Some("") => loop {
                match lines.next()? {
                    "]" => break,
                    line => allowed.insert(unquote(line.strip_prefix("    ")?.strip_suffix(',')?)?),
                };
            },
            // The list has a single entry, on the same line.
            Some(rest) => {
                allowed.insert(unquote(rest.strip_suffix(']')?)?);
            }
        }
    }
    Some(PolicyText { allowed, other_lines })
}

/// The text between the quotes. `None` if the value is not exactly one string without escapes.
fn unquote(value: &str) -> Option<&str> {
    let text = value.strip_prefix('"')?.strip_suffix('"')?;
    let is_plain = !text.contains(['"', '\\']) && !text.contains(char::is_control);
    is_plain.then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::Bytes;

    const NOTHING: &str = "tripwires = []\nsignals = []\n\n[rules]\nevidence_min = 1\n";
    const ONE: &str = "tripwires = []\nsignals = []\n\n[rules]\nallowed = [\"a:r/\"]\nevidence_min = 1\n";
    const TWO: &str = "tripwires = []\nsignals = []\n\n[rules]\nallowed = [\n    \"a:r/\",\n    \
                       \"b:r/[x]\",\n]\nevidence_min = 1\n";

    fn added(earlier: &str, later: &str) -> Option<Vec<String>> {
        let pin = AddedPin {
            party: "sentinel".parse().expect("a name"),
            earlier: Bytes(earlier.as_bytes().to_vec()),
            later: Bytes(later.as_bytes().to_vec()),
        };
        let new = pin.added_repositories()?;
        Some(new.into_iter().map(str::to_owned).collect())
    }

    fn texts(list: &[&str]) -> Option<Vec<String>> {
        Some(list.iter().map(|it| (*it).to_owned()).collect())
    }

    #[test]
    fn finds_the_repositories_that_were_added() {
        assert_eq!(added(NOTHING, ONE), texts(&["a:r/"]));
        assert_eq!(added(ONE, TWO), texts(&["b:r/[x]"]));
        assert_eq!(added(NOTHING, TWO), texts(&["a:r/", "b:r/[x]"]));
    }

    #[test]
    fn refuses_every_other_difference() {
        let cases = [
            ("the same policy", ONE, ONE.to_owned()),
            ("fewer repositories", TWO, ONE.to_owned()),
            ("another one", ONE, ONE.replace("a:r/", "b:r/")),
            ("another limit", ONE, TWO.replace("_min = 1", "_min = 0")),
            ("one line less", ONE, TWO.replace("signals = []\n", "")),
            ("another section", ONE, TWO.replace("[rules]", "[other]")),
            ("no policy", "", ONE.to_owned()),
        ];
        for (case, earlier, later) in cases {
            assert_eq!(added(earlier, &later), None, "{case}");
        }
    }

    #[test]
    fn a_value_cannot_pass_for_a_line() {
        let with = |value: &str| TWO.replace("\"b:r/[x]\"", value);
        for value in
            ["'b\"'", "\"b\\\"\"", "\"b\", \"c\"", "\"b\"]", "\"b\t\"", "\"\"\"\nb\"\"\"", "'''\nb'''", "b", "\""]
        {
            assert_eq!(added(ONE, &with(value)), None, "{value}");
        }
        // The longer list is part of a string in another setting.
        let hidden = |list: &str| format!("[rules]\nforbidden = \"\"\"\n{list}\n\"\"\"\n");
        let (one, two) = ("allowed = [\"a\"]", "allowed = [\n    \"a\",\n    \"b\",\n]");
        assert_eq!(added(&hidden(one), &hidden(two)), None);
        let twice = format!("{ONE}allowed = [\"b\"]\n");
        assert_eq!(added(ONE, &twice), None);
        assert_eq!(added(ONE, &TWO.replace('\n', "\r\n")), None);
        let open = "[rules]\nallowed = [\n    \"a:r/\",\n";
        assert_eq!(added("[rules]\n", open), None);
    }

    #[test]
    fn refuses_a_policy_that_is_too_long() {
        let long = |entries: usize| {
            let lines = (0..entries).map(|it| format!("    \"a:{it:06}\",\n"));
            format!("[rules]\nallowed = [\n{}]\n", lines.collect::<String>())
        };
        assert!(added(&long(2), &long(3)).is_some());
        assert_eq!(added(&long(2), &long(POLICY_BYTES_MAX / 15)), None);
    }
}
