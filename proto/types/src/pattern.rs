//! Matches paths with `*`, `**` and `?`. A proposer chooses the paths, so the matching time is limited to pattern
//! length times path length.
//!
//! Matching runs the pattern as a nondeterministic automaton: it reads the path byte by byte, and tracks which of the
//! pattern's wildcards and literal bytes may match the next byte.

/// An invalid pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a path pattern: it must be relative, without empty, `.` or `..` parts")]
pub struct BadPattern(pub String);

/// A pattern: `*` matches anything within a name, `**` matches anything, `?` matches one byte of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    text: String,
    parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// `**/`: any number of folders, or none.
    Folders,
    /// `**`: any bytes.
    Anything,
    /// `*`: any bytes except slashes.
    Name,
    /// `?`: one byte except a slash.
    One,
    /// This byte.
    Byte(u8),
}

/// For each part of a pattern, whether it may match the next byte. One more element at the end is true if the whole
/// pattern matches the bytes read so far.
type ActiveParts = Vec<bool>;

impl Pattern {
    /// Parses a pattern.
    pub fn new(text: &str) -> Result<Pattern, BadPattern> {
        let is_invalid = |part: &str| matches!(part, "" | "." | "..");
        if text.split('/').any(is_invalid) {
            return Err(BadPattern(text.to_owned()));
        }
        let mut parts = Vec::new();
        let mut rest = text.as_bytes();
        while let Some(byte) = rest.first() {
            let (part, length) = match rest {
                [b'*', b'*', b'/', ..] => (Part::Folders, 3),
                [b'*', b'*', ..] => (Part::Anything, 2),
                [b'*', ..] => (Part::Name, 1),
                [b'?', ..] => (Part::One, 1),
                _ => (Part::Byte(*byte), 1),
            };
            parts.push(part);
            rest = &rest[length..];
        }
        Ok(Pattern { text: text.to_owned(), parts })
    }

    /// Parses a pattern that also covers the folders that it matches. Returns it, and the pattern for their content.
    pub fn with_content(text: &str) -> Result<[Pattern; 2], BadPattern> {
        let content = if text.ends_with("**") { text.to_owned() } else { format!("{text}/**") };
        Ok([Pattern::new(text)?, Pattern { text: text.to_owned(), ..Pattern::new(&content)? }])
    }

    /// The original text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the pattern matches the whole path.
    pub fn matches(&self, path: &str) -> bool {
        self.active_after(path).last() == Some(&true)
    }

    /// Whether every relative path that matches when appended to `one` also matches when appended to `other`. Both are
    /// folders, written as prefixes such as `src/`. The test is cautious: `true` is certain, but `false` may be wrong.
    pub fn is_narrower_in(&self, one: &str, other: &str) -> bool {
        let after_one = self.active_after(one);
        let after_other = self.active_after(other);
        // Every part that is active after `one` must also be active after `other`.
        after_one.iter().zip(&after_other).all(|(one, other)| !one || *other)
    }

    /// Whether every path below `folder` matches. The test is cautious: it returns `true` only if the pattern ends in
    /// `**`, and that part is active after `folder`. So `false` may be wrong.
    pub fn matches_all_in(&self, folder: &str) -> bool {
        let last = self.parts.len() - 1;
        self.parts[last] == Part::Anything && self.active_after(folder)[last]
    }

    /// The parts that may match next, after the bytes of `path`.
    fn active_after(&self, path: &str) -> ActiveParts {
        // A part is active at the start if all parts before it may be empty.
        let mut is_reached = true;
        let mut active = ActiveParts::with_capacity(self.parts.len() + 1);
        for part in &self.parts {
            active.push(is_reached);
            is_reached &= part.may_be_empty();
        }
        active.push(is_reached);
        for byte in path.bytes() {
            self.advance(&mut active, byte);
        }
        active
    }

    /// Updates the active parts after one more byte.
    fn advance(&self, active: &mut ActiveParts, byte: u8) {
        let is_slash = byte == b'/';
        // Whether the parts before the current one match the path up to and including this byte.
        let mut is_reached = false;
        for (part, is_active) in self.parts.iter().zip(active.iter_mut()) {
            // Whether the part may match more bytes, and whether it may end with this one.
            let (may_continue, may_end) = match part {
                Part::Folders => (true, is_slash),
                Part::Anything => (true, true),
                Part::Name => (!is_slash, !is_slash),
                Part::One => (false, !is_slash),
                Part::Byte(expected) => (false, *expected == byte),
            };
            let was_active = *is_active;
            *is_active = is_reached || (was_active && may_continue);
            is_reached = (was_active && may_end) || (is_reached && part.may_be_empty());
        }
        if let Some(has_matched) = active.last_mut() {
            *has_matched = is_reached;
        }
    }
}

impl Part {
    fn may_be_empty(self) -> bool {
        matches!(self, Part::Folders | Part::Anything | Part::Name)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Uses a fixed seed, so every run has the same cases.
    fn cases() -> ProptestConfig {
        ProptestConfig {
            cases: 20_000,
            rng_seed: RngSeed::Fixed(0),
            failure_persistence: None,
            ..ProptestConfig::default()
        }
    }

    /// The definition of patterns: the matcher of the first release. Its time grows exponentially with the number of
    /// stars.
    fn by_definition(pattern: &[u8], path: &[u8]) -> bool {
        match pattern {
            [] => path.is_empty(),
            [b'*', b'*', b'/', rest @ ..] => {
                let folders = (0..path.len()).filter(|at| path[*at] == b'/');
                by_definition(rest, path) || folders.map(|at| &path[at + 1..]).any(|it| by_definition(rest, it))
            }
            [b'*', b'*', rest @ ..] => (0..=path.len()).any(|at| by_definition(rest, &path[at..])),
            [b'*', rest @ ..] => {
                let slash = path.iter().position(|byte| *byte == b'/');
                (0..=slash.unwrap_or(path.len())).any(|at| by_definition(rest, &path[at..]))
            }
            [b'?', rest @ ..] => {
                path.split_first().is_some_and(|(byte, path)| *byte != b'/' && by_definition(rest, path))
            }
            [byte, rest @ ..] => {
                path.split_first().is_some_and(|(first, path)| first == byte && by_definition(rest, path))
            }
        }
    }

    fn pattern(text: &str) -> Pattern {
        Pattern::new(text).expect("a pattern")
    }

    proptest! {
        #![proptest_config(cases())]

        #[test]
        fn matches_the_same_paths_as_the_definition(text in "[ab*?/]{1,8}", path in "[ab/]{0,8}") {
            if let Ok(pattern) = Pattern::new(&text) {
                prop_assert_eq!(
                    pattern.matches(&path),
                    by_definition(text.as_bytes(), path.as_bytes())
                );
            }
        }

        #[test]
        fn statements_about_a_folder_hold_for_all_paths_in_it(
            text in "[ab*?/]{1,8}",
            one in "([ab]{1,2}/){0,2}",
            other in "([ab]{1,2}/){0,2}",
            path in "[ab]{1,2}(/[ab]{1,2}){0,2}",
        ) {
            if let Ok(pattern) = Pattern::new(&text) {
                let is_like = |folder: &str| pattern.matches(&format!("{folder}{path}"));
                if pattern.is_narrower_in(&one, &other) {
                    prop_assert!(!is_like(&one) || is_like(&other));
                }
                prop_assert!(!pattern.matches_all_in(&one) || is_like(&one));
            }
        }
    }

    /// The matcher of the first release would never finish here.
    #[test]
    fn many_stars_do_not_slow_down_the_matching() {
        let stars = pattern(&("*a".repeat(60) + "**/" + &"**a".repeat(60) + "b"));
        assert!(!stars.matches(&"a".repeat(4_096)));
        assert!(stars.matches(&("a".repeat(4_095) + "b")));
    }

    #[test]
    fn only_double_stars_match_across_folders() {
        let cases = [
            ("*.rs", "a.rs", true),
            ("*.rs", "a/b.rs", false),
            ("**/*.rs", "b.rs", true),
            ("**/*.rs", "a/c/b.rs", true),
            ("src/**", "src/a/b", true),
            ("src/**", "srcs/a", false),
            ("a?c", "abc", true),
            ("a?c", "a/c", false),
            ("docs/*/x", "docs/a/x", true),
            ("docs/*/x", "docs/a/b/x", false),
            ("**", "any/thing", true),
        ];
        for (text, path, expected) in cases {
            assert_eq!(pattern(text).matches(path), expected, "{text} {path}");
        }
        for bad in ["", "/a", "a//b", "a/../b", "./a", "a/"] {
            assert!(Pattern::new(bad).is_err(), "{bad}");
        }
    }
}
