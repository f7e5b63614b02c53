//! Finds the order in the text of a comment or review: `/land`, `/land COMMIT` or `/land cancel`. Pure.
//!
//! A landing needs the exact words, alone in the first line. A cancel is recognised generously: in any line, with
//! typos, and in other words. So in doubt, nothing lands.

use super::{OrderAction, UnclearReason};

const COMMAND: &str = "land";
/// The words after `/land` that withdraw a landing.
const CANCEL_WORDS: [&str; 4] = ["cancel", "abort", "stop", "withdraw"];
/// The words that withdraw a landing only directly beside `/land`.
const NEGATIONS: [&str; 7] = ["no", "not", "don't", "dont", "never", "wait", "hold"];

/// The lines of a Markdown text, without those in code blocks.
pub(in crate::forge) fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_block = false;
    text.lines().map(str::trim).filter(move |line| {
        let is_fence = line.starts_with("~~~") || line.strip_prefix("```").is_some_and(|it| !it.contains('`'));
        is_in_block ^= is_fence;
        !is_fence && !is_in_block
    })
}

/// What a text asks for. Quotations and code blocks ask for nothing.
pub(super) fn action_in(text: &str) -> Option<OrderAction> {
    let text = text.to_lowercase();
    let actions = Vec::from_iter(prose(&text).filter(|it| !it.starts_with('>')).filter_map(action_in_line));
    if actions.contains(&OrderAction::Cancel) {
        return Some(OrderAction::Cancel);
    }
    let first_line = Vec::from_iter(text.trim_start().lines().next()?.split_whitespace());
    match first_line[..] {
        ["/land"] => Some(OrderAction::Land(String::new())),
        ["/land", named] if named.bytes().all(|it| it.is_ascii_hexdigit()) => Some(OrderAction::Land(named.to_owned())),
        _ => actions.into_iter().next(),
    }
}

/// Returns `Cancel` if the line cancels a landing, and `Unclear` if it looks like another attempt at `/land`. Returns
/// `None` if it has no command, or only mentions `/land` as code within a sentence.
fn action_in_line(line: &str) -> Option<OrderAction> {
    // Read "/ land" as "/land".
    let line = line.strip_prefix("/ ").map_or(line.to_owned(), |it| format!("/{it}"));
    let written = Vec::from_iter(line.split_whitespace());
    let words = Vec::from_iter(written.iter().map(|word| word.trim_matches(|sign: char| !sign.is_alphanumeric())));
    let has_slash = |at: usize| written[at].trim_start_matches(['`', '*', '_', '"', '(']).starts_with(['/', '\\']);
    // Allow a typo only in the first word. Within a sentence, a word that is similar to `/land` is more likely a path.
    let is_command =
        |at: usize| has_slash(at) && if at == 0 { is_like(words[0], COMMAND) } else { words[at] == COMMAND };
    // `/unland` or `/cancel land`.
    let is_reversed = match words[..] {
        ["unland", ..] => true,
        [first, second, ..] => is_cancel(first) && second.starts_with(COMMAND),
        _ => false,
    };
    if is_reversed && has_slash(0) {
        return Some(OrderAction::Cancel);
    }
    let at = (0..words.len()).find(|it| is_command(*it))?;
    // The rest of a word such as `/land-cancel`.
    let joined = words[at].strip_prefix(COMMAND).map(|rest| rest.trim_start_matches(['-', '_', ':', '/']));
    let mut later = joined.into_iter().chain(words[at + 1..].iter().copied());
    let mut neighbours = at.checked_sub(1).into_iter().chain([at + 1]).filter_map(|it| words.get(it));
    if later.any(is_cancel) || neighbours.any(|word| NEGATIONS.contains(word) || is_cancel(word)) {
        return Some(OrderAction::Cancel);
    }
    let is_mention = at > 0 && written[at].starts_with('`');
    (!is_mention).then_some(OrderAction::Unclear(UnclearReason::Words))
}

fn is_cancel(word: &str) -> bool {
    // Only "cancel" may have any kind of typo. "abort" and "stop" are just one letter away from "about" and "step".
    let [cancel, ..] = CANCEL_WORDS;
    is_like(word, cancel) || CANCEL_WORDS.iter().any(|wanted| word.starts_with(wanted) || is_swapped(word, wanted))
}

/// Whether a word begins with the wanted one, or differs from it by one typo.
fn is_like(word: &str, wanted: &str) -> bool {
    let [word_rest, wanted_rest] = differing_parts(word, wanted);
    word.starts_with(wanted) || (word_rest.len() <= 1 && wanted_rest.len() <= 1) || is_swapped(word, wanted)
}

/// Whether two neighbouring letters have changed places.
fn is_swapped(word: &str, wanted: &str) -> bool {
    matches!(differing_parts(word, wanted), [[a, b], [c, d]] if a == d && b == c)
}

/// Both words without their common beginning and end.
fn differing_parts<'a>(word: &'a str, wanted: &'a str) -> [&'a [u8]; 2] {
    let start = word.bytes().zip(wanted.bytes()).take_while(|(a, b)| a == b).count();
    let [word_rest, wanted_rest] = [word, wanted].map(|it| &it.as_bytes()[start..]);
    let end = word_rest.iter().rev().zip(wanted_rest.iter().rev()).take_while(|(a, b)| a == b).count();
    [&word_rest[..word_rest.len() - end], &wanted_rest[..wanted_rest.len() - end]]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_first_line_asks_for_a_landing() {
        assert_eq!(action_in(" /Land \r\nthanks"), Some(OrderAction::Land(String::new())));
        assert_eq!(action_in("/land AB12"), Some(OrderAction::Land("ab12".to_owned())));
        for text in ["Good.\n/land", "LGTM /land", "/lnad", "/lan", "/landing", "/ land", "`/land`", "/land about now"]
        {
            assert_eq!(action_in(text), Some(OrderAction::Unclear(UnclearReason::Words)), "{text}");
        }
    }

    #[test]
    fn a_cancel_counts_in_any_line_and_spelling() {
        let plain = ["/land cancel, it is wrong", "/land abort", "Wait.\n/land cancel", "/land\n/land stop"];
        let misspelt = ["/land please cancel", "/land cancle", "/lnad canel", "/land-cancel", "`/land cancel`"];
        let reworded = ["/cancel landing", "/unland", "Do not /land", "/land wait", "Oh no, /land cancel!"];
        for text in plain.into_iter().chain(misspelt).chain(reworded) {
            assert_eq!(action_in(text), Some(OrderAction::Cancel), "{text}");
        }
    }

    #[test]
    fn quotations_and_other_commands_are_no_orders() {
        let quoted = ["> /land cancel", "```\n/land cancel\n```", "You can comment `/land` now."];
        for text in quoted.into_iter().chain(["", "/lgtm", "/plan", "/cancel", "See /landing/page", "land it", "/"]) {
            assert_eq!(action_in(text), None, "{text}");
        }
    }
}
