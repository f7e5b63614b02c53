//! Compares an excerpt in a document with a program's real output. The excerpt has the same lines
//! in the same order, and `…` where it leaves lines out.
//!
//! Positions, identifiers, times and column widths differ between runs, so the comparison ignores
//! them.

/// A line that marks left-out lines.
const GAP: &str = "…";

/// Returns the first code block after the line that begins with `opening`.
pub fn block<'a>(document: &'a str, opening: &str) -> Vec<&'a str> {
    let after = document.lines().skip_while(|it| !it.starts_with(opening));
    let block = after.skip_while(|it| !it.starts_with("```")).skip(1);
    block.take_while(|it| !it.starts_with("```")).collect()
}

/// Returns the first difference between an excerpt and the complete output, or `None` if they
/// agree.
pub fn first_difference(excerpt: &[&str], output: &str) -> Option<String> {
    let output: Vec<String> = output.lines().filter_map(normalize).collect();
    let excerpt: Vec<String> = excerpt.iter().filter_map(|it| normalize(it)).collect();
    let mut parts = excerpt.split(|line| line == GAP);
    // The first part must match the beginning of the output.
    let first = parts.next().unwrap_or_default();
    if let Some(at) = (0..first.len()).find(|at| output.get(*at) != first.get(*at)) {
        return Some(difference(&first[at], output.get(at)));
    }
    let mut matched = first.len();
    let mut parts = parts.peekable();
    if parts.peek().is_none() && matched < output.len() {
        return Some(difference("the end", output.get(matched)));
    }
    while let Some(part) = parts.next() {
        let rest = &output[matched..];
        let is_last = parts.peek().is_none();
        let at = if is_last {
            // The last part must match the end of the output.
            rest.ends_with(part).then(|| rest.len() - part.len())
        } else {
            (0..=rest.len().saturating_sub(part.len())).find(|at| rest[*at..].starts_with(part))
        };
        match at {
            Some(at) => matched += at + part.len(),
            None => return Some(describe_missing_part(part, rest)),
        }
    }
    None
}

fn difference(shown: &str, printed: Option<&String>) -> String {
    let printed = printed.map_or("the end", String::as_str);
    format!("in the document: {shown}\nprinted:         {printed}")
}

/// Describes the first line of a part that the output does not contain.
fn describe_missing_part(part: &[String], rest: &[String]) -> String {
    let longest = (0..rest.len())
        .map(|at| {
            let pairs = part.iter().zip(&rest[at..]);
            (pairs.take_while(|(a, b)| a == b).count(), at)
        })
        .max_by_key(|(equal, at)| (*equal, std::cmp::Reverse(*at)));
    match (longest, part.first()) {
        (Some((equal, at)), Some(_)) if equal > 0 && equal < part.len() => {
            difference(&part[equal], rest.get(at + equal))
        }
        (_, Some(first)) => {
            format!("in the document, but not printed after the lines before: {first}")
        }
        (_, None) => "nothing".to_owned(),
    }
}

/// Returns a line without the parts that differ between runs, or `None` for an empty line.
fn normalize(line: &str) -> Option<String> {
    let line = line.trim_end();
    if line.is_empty() || line.trim_start() == GAP {
        return (!line.is_empty()).then(|| GAP.to_owned());
    }
    let text = line.trim_start();
    let digits = text.find(|it: char| !it.is_ascii_digit()).unwrap_or(0);
    let has_position = digits > 0 && line.starts_with(' ') && text[digits..].starts_with(' ');
    let (start, rest) = if has_position {
        ("<position>".to_owned(), &text[digits..])
    } else {
        (line[..line.len() - text.len()].to_owned(), text)
    };
    // Ignore column widths, because they depend on the widest cell.
    let words = rest.split_whitespace().map(normalize_word);
    Some(start + &words.collect::<Vec<_>>().join(" "))
}

/// Replaces an identifier or a time by its kind. Keeps any other word.
fn normalize_word(word: &str) -> String {
    let bare = word.trim_end_matches([',', ':', ';']);
    let tail = &word[bare.len()..];
    let hex = |text: &str| text.len() >= 8 && text.bytes().all(|it| it.is_ascii_hexdigit());
    // Identifiers are shortened with `…`, or complete. The shortest complete one is a git object
    // id.
    let is_id = bare.strip_suffix(GAP).is_some_and(hex) || bare.len() >= 40 && hex(bare);
    let normalized = if is_id {
        "<id>"
    } else if bare.len() == 24 && bare.ends_with('Z') && bare.as_bytes()[10] == b'T' {
        "<time>"
    } else {
        bare
    };
    format!("{normalized}{tail}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTED: &str = "== one\n$ go\n     4  FROZEN  intent 2b89928a7d70…: main\n        GREEN   until 2026-11-30T13:37:07.156Z\n    ok  first\n\n== two\n    12  LATCH   latch 1\n    ok  second\n\nall held\n";

    fn difference_to_printed(excerpt: &str) -> Option<String> {
        first_difference(&excerpt.lines().collect::<Vec<_>>(), PRINTED)
    }

    #[test]
    fn accepts_left_out_lines_only_at_a_mark() {
        for shown in [
            PRINTED,
            "…\n",
            "== one\n…\n",
            "…\nall held\n",
            "== one\n$ go\n  …\n    ok  first\n== two\n…\nall held",
            "…\n    17  FROZEN  intent 0123456789ab…: main\n        GREEN   until 1999-01-01T00:00:00.000Z\n    ok  first\n…",
        ] {
            assert_eq!(difference_to_printed(shown), None, "{shown}");
        }
    }

    #[test]
    fn finds_every_difference() {
        let differences = [
            // Lines are missing without a mark.
            ("== one\n…\n        GREEN   until 2026-11-30T13:37:07.156Z\n== two\n…", "ok first"),
            ("$ go\n…", "== one"),
            ("== one\n…\n    ok  second", "ok second"),
            ("== one\n$ go", "FROZEN"),
            // Another order, another text, an additional line.
            ("…\n== two\n…\n== one\n…", "== one"),
            ("…\n    12  LATCH   latch 2\n…", "latch 2"),
            ("…\nall held\nand more", "and more"),
        ];
        for (shown, names) in differences {
            let found = difference_to_printed(shown).unwrap_or_else(|| panic!("nothing found in {shown}"));
            assert!(found.contains(names), "{shown}\n{found}");
        }
    }

    #[test]
    fn a_block_is_the_first_after_its_opening() {
        let text = "```sh\na\n```\nWhat it prints:\n\n```text\nb\nc\n```\n```text\nd\n```\n";
        assert_eq!(block(text, "What it prints"), ["b", "c"]);
        assert!(block(text, "What else").is_empty());
    }
}
