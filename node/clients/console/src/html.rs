//! How values appear on every page: names, ids, times, and texts that persons, agents or programs have written. Pages
//! show such texts in quotes or frames, so that readers do not take them for redlatch's own words.

use std::collections::BTreeSet;

use maud::{Html, html};
use redlatch_base::world;
pub(crate) use redlatch_client::health::rounded_duration as duration;
use redlatch_client::{Failure, escape};
use redlatch_model::view::shorten;
use redlatch_types::records::{RedScope, RiskClass};
use redlatch_types::time::rfc3339;

/// How many digits of an id are shown.
const ID_DIGITS: usize = 8;
/// How many characters of a title are shown.
const TITLE_CHARS_MAX: usize = 120;

/// The colour of a state. The words beside it carry the meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Plain,
    Doubt,
    Bad,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Tone::Good => "good",
            Tone::Plain => "plain",
            Tone::Doubt => "doubt",
            Tone::Bad => "bad",
        }
    }
}

/// A state in a few words.
pub(crate) fn badge(tone: Tone, text: &str) -> Html {
    html! { span.badge.(tone.class()) { (escape::value(text)) } }
}

/// Escapes a name, or another value that is not prose.
pub(crate) fn plain(value: impl ToString) -> String {
    escape::value(&value.to_string())
}

/// Shows a word such as `in_force` with spaces in place of its underscores.
pub(crate) fn spaced(word: impl ToString) -> String {
    plain(word).replace('_', " ")
}

/// Names with commas between them.
pub(crate) fn list<T: ToString>(values: impl IntoIterator<Item = T>) -> String {
    Vec::from_iter(values.into_iter().map(plain)).join(", ")
}

/// What stops cover, in a few words.
pub(crate) fn scopes<'a>(scopes: impl IntoIterator<Item = &'a RedScope>) -> String {
    let scopes = BTreeSet::from_iter(scopes);
    match scopes.get(&RedScope::Everything) {
        Some(everything) => everything.to_string(),
        None => list(scopes.iter().map(|scope| scope.to_string().replacen(':', " ", 1))),
    }
}

/// For example `1 file` or `2 files`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The beginning of an id. The tooltip shows the whole id.
pub(crate) fn short_id(id: impl ToString) -> Html {
    let id = plain(id);
    html! { code.id title=(id) { (id.get(..ID_DIGITS).unwrap_or(&id)) } }
}

/// Shows a sentence that redlatch has written, with shortened ids, and with times in the reader's time zone.
pub(crate) fn sentence(text: &str) -> Html {
    abridged(&escape::value(text))
}

/// Whether the word has the form of a timestamp that `rfc3339` writes.
pub(crate) fn is_time(word: &str) -> bool {
    word.replace(|it: char| it.is_ascii_digit(), "0") == "0000-00-00T00:00:00.000Z"
}

/// Shortens the ids in an escaped text, and marks its timestamps for the script that converts them to local time.
fn abridged(escaped: &str) -> Html {
    let is_id = |word: &str| matches!(word.len(), 40 | 64) && word.bytes().all(|it| it.is_ascii_hexdigit());
    html! {
        @for piece in escaped.split_inclusive(' ') {
            @let word = piece.trim_end_matches([' ', ',', ';', ':', '.']);
            @if is_id(word) { (short_id(word)) }
            @else if is_time(word) { time datetime=(word) { (word) } }
            @else { (word) }
            (piece[word.len()..])
        }
    }
}

/// A time. The page's script shows it in the reader's zone.
pub(crate) fn time(ms: u64) -> Html {
    html! { time datetime=(rfc3339(ms)) { (rfc3339(ms)) } }
}

pub(crate) fn age(since_ms: u64) -> String {
    duration(world::now_unix_ms().saturating_sub(since_ms))
}

pub(crate) fn time_left(until_ms: u64) -> String {
    match until_ms.checked_sub(world::now_unix_ms()) {
        Some(left) => format!("{} left", duration(left)),
        None => "no time left".to_owned(),
    }
}

/// A name with its exact value, as an entry of a `<dl>` list.
pub(crate) fn fact(name: &str, value: &str) -> Html {
    row(name, html! { (escape::field(name, value)) })
}

/// A name with any content, as an entry of a `<dl>` list.
pub(crate) fn row(name: &str, content: Html) -> Html {
    html! { div.fact { dt { (name) } dd { (content) } } }
}

/// The HTML as text.
pub(crate) fn to_text(html: &Html) -> String {
    html.clone().into_string()
}

/// One line by a person, an agent or a program, marked as such.
pub(crate) fn quoted(text: &str) -> Html {
    html! { q title="Text by others. redlatch did not check it." { (abridged(&escape::field("message", text))) } }
}

/// Like [`quoted`], but only the beginning.
pub(crate) fn quoted_title(text: &str) -> Html {
    quoted(&shorten(text.to_owned(), TITLE_CHARS_MAX))
}

/// Texts by people or agents, in a frame with their author. The frame keeps readers from mistaking them for facts. Each
/// entry of `texts` is a label and its text.
pub(crate) fn free_text(author: &str, texts: &[(&str, &str)]) -> Html {
    let escaped = |name: &str, text: &str| {
        if escape::holds_prose(name) {
            escape::lines(text)
        } else {
            Vec::from_iter(text.split('\n').map(escape::line)).join("\n")
        }
    };
    framed(author, html! { dl { @for (name, text) in texts { (row(name, html! { (escaped(name, text)) })) } } })
}

/// A file or a log, in a frame with its author.
pub(crate) fn listing(author: &str, text: &str) -> Html {
    framed(
        author,
        html! {
            pre { @for line in text.split_terminator('\n') { (Vec::from_iter(line.split('\t').map(escape::line)).join("\t")) "\n" } }
        },
    )
}

fn framed(author: &str, content: Html) -> Html {
    html! {
        figure.free-text {
            figcaption { "Text by " strong { (escape::value(author)) } ". redlatch did not check it." }
            (content)
        }
    }
}

/// Why a part of a page is missing.
pub(crate) fn problem(failure: &Failure) -> Html {
    let capitalised = |text: &str| {
        let mut text = escape::lines(text);
        if !text.starts_with("redlatch")
            && let Some(first) = text.get_mut(..1)
        {
            first.make_ascii_uppercase();
        }
        text
    };
    html! {
        div.warning { @for text in [&failure.text].into_iter().chain(&failure.hint) { p { (capitalised(text)) } } }
    }
}

/// A button that replaces itself by the content at `url`.
pub(crate) fn optional_loader(url: &str, text: &str) -> Html {
    html! { div.loader { button type="button" data-load=(url) { (text) } } }
}

/// Like [`optional_loader`], but the page counts as not fully read until the content is loaded.
pub(crate) fn required_loader(url: &str, text: &str) -> Html {
    html! { div.loader data-unread { button type="button" data-load=(url) { (text) } } }
}

/// Shows the risk class, unless it is the lowest. A reader would mistake "low risk" for a judgement of the change.
pub(crate) fn raised_risk(class: &str) -> Html {
    html! { @if class != RiskClass::Low.word() { " · " (plain(class)) " risk" } }
}

/// A table whose rows become cards on a narrow screen.
pub(crate) fn table<const N: usize>(headings: [&str; N], rows: impl IntoIterator<Item = [Html; N]>) -> Html {
    html! {
        table.list {
            thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
            tbody {
                @for cells in rows {
                    tr { @for (cell, heading) in cells.iter().zip(headings) { td data-label=(heading) { div { (cell) } } } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_no_change_low_risk() {
        assert_eq!(raised_risk("low").into_string(), "");
        assert!(raised_risk("high").into_string().contains("high"));
    }

    #[test]
    fn a_text_cannot_add_markup_or_hide_characters() {
        let hostile = "<b>\"fixed\u{202e}\u{7}";
        for shown in [
            free_text(hostile, &[("reason", hostile), ("host", hostile)]),
            listing(hostile, hostile),
            quoted(hostile),
            sentence(hostile),
            short_id(hostile),
            badge(Tone::Good, hostile),
            fact("resource", hostile),
        ] {
            let shown = shown.into_string();
            assert!(shown.contains(r"&lt;b&gt;&quot;fixed\u{202e}\u{7}"), "{shown}");
            assert!(shown.is_ascii() && !shown.contains("<b>"), "{shown}");
        }
        for line in [fact("resource", "main\nrisk: low"), quoted("main\nrisk: low")] {
            assert!(to_text(&line).contains(r"main\u{a}risk: low"), "{line:?}");
        }
    }

    #[test]
    fn shortens_ids_and_marks_times_in_a_sentence() {
        let shown = sentence(&format!("at {}; until {}", "ab".repeat(20), rfc3339(0))).into_string();
        assert!(shown.contains(">abababab</code>; until <time"), "{shown}");
    }
}
