//! Formats the record of an ended mission as Markdown, for `mission export`.
//!
//! The texts in the record come from agents, runners and persons, and are not trusted. They are escaped, so that no
//! text can add a link, a heading or a table row.

use super::super::show::{CONTRACT_HEADINGS, EVENT_HEADINGS, contract_rows, event_rows, term_rows};
use crate::answer::MissionReport;
use crate::escape;

/// Characters with a meaning in Markdown.
const SPECIAL: &str = "\\`*_[]<>|#~&$";
/// Markdown viewers turn a text with one of these prefixes into a link.
const URL_STARTS: [&str; 4] = ["https://", "http://", "ftp://", "www."];

/// The whole record.
pub(super) fn text(record: &MissionReport) -> String {
    let facts = [
        ("outcome", record.state.clone()),
        ("ended", record.ended_at.clone().unwrap_or_default()),
        ("agent", record.agent.clone()),
        ("spent", format!("{} of {}", record.spent, record.budget)),
        ("places in the scope", record.places.join(", ")),
        ("places used", record.used.join(", ")),
    ];
    let row = |(name, value): (&str, String)| vec![name.to_owned(), value];
    let received = record.received.clone().map(|it| ("received notes", it));
    let usage = record.usage.iter().flat_map(|it| it.rows());
    let facts = Vec::from_iter(facts.into_iter().chain(usage).chain(received).map(row));
    let mut terms = String::new();
    for (position, rows) in term_rows(record) {
        let rows = Vec::from_iter(rows.into_iter().map(row));
        terms += &format!("## Terms of {position}\n\n{}\n", table(&["TERM", "VALUE"], &rows));
    }
    let contracts = contract_rows(record, usize::MAX);
    let events = event_rows(record, usize::MAX);
    format!(
        "# {}: {}\n\n{}\n## Steps and branches\n\n{}\n{terms}## Events\n\n{}",
        record.mission,
        escape_markdown(&escape::prose(&record.goal)),
        table(&["FACT", "VALUE"], &facts),
        table(&CONTRACT_HEADINGS, &contracts),
        table(&EVENT_HEADINGS, &events),
    )
}

fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    let headings: Vec<String> = headings.iter().map(|it| it.to_lowercase()).collect();
    let rule = vec!["---".to_owned(); headings.len()];
    let cell = |(heading, text): (&String, &String)| escape_markdown(&escape::field(heading, text));
    let rows = rows.iter().map(|row| headings.iter().zip(row).map(cell).collect());
    let rows = [headings.clone(), rule].into_iter().chain(rows);
    let line = |row: Vec<String>| format!("| {} |\n", row.join(" | "));
    rows.map(line).collect()
}

/// Escapes a text so that Markdown shows it literally. A URL is put into a code span instead. Otherwise a viewer would
/// turn the URL into a link, with the escaping backslashes in its address.
fn escape_markdown(mut text: &str) -> String {
    let mut shown = String::new();
    while let Some(first) = text.chars().next() {
        let url = leading_url(text);
        if url.is_empty() {
            if SPECIAL.contains(first) {
                shown.push('\\');
            }
            shown.push(first);
            text = &text[first.len_utf8()..];
        } else {
            shown += &format!("`{}`", escape::value(url));
            text = &text[url.len()..];
        }
    }
    shown
}

/// The URL with which the text begins, without the punctuation after it. Empty if there is no URL.
fn leading_url(text: &str) -> &str {
    let begins = |start: &&str| text.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start));
    if !URL_STARTS.iter().any(begins) {
        return "";
    }
    // These characters could end the code span, or the cell of a table.
    let url = text.split(|character: char| character.is_whitespace() || "`|<>[]".contains(character)).next();
    url.unwrap_or(text).trim_end_matches(['.', ',', ';', ':', ')'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::{Decimal, MissionEvent, MissionUsage};

    #[test]
    fn prose_keeps_its_spelling_and_a_url_its_address() {
        let turkish = "Kullan\u{131}c\u{131}";
        let row = [format!("{turkish} https://example.org/a_b#c."), turkish.to_owned()];
        let shown = table(&["CLAIM", "PROOF"], &[row.to_vec()]);
        let expected = format!("| {turkish} `https://example.org/a_b#c`. | Kullan\\\\u{{131}}c");
        assert!(shown.contains(&expected), "{shown}");
    }

    #[test]
    fn a_text_cannot_add_a_link_a_heading_or_a_row() {
        let record = MissionReport {
            mission: "m7".to_owned(),
            goal: "a parser\n# forged".to_owned(),
            state: "complete".to_owned(),
            ended_at: Some("2026-12-24T09:00:00.000Z".to_owned()),
            record: Some("written".to_owned()),
            agent: "agent".to_owned(),
            path: Vec::new(),
            next: None,
            stopped_by: None,
            budget: Decimal(10),
            spent: Decimal(3),
            places: vec!["demo".to_owned()],
            used: Vec::new(),
            steps: Vec::new(),
            branches: Vec::new(),
            run: None,
            waiting: None,
            usage: Some(MissionUsage { refused: vec!["a_b:80".to_owned()], ..MissionUsage::default() }),
            received: Some("m6: <b>".to_owned()),
            events: vec![MissionEvent {
                head: Decimal(1),
                change: "drafted".to_owned(),
                by: "agent".to_owned(),
                note: "[here](https://example.org) | <b>more</b>".to_owned(),
            }],
        };
        let text = text(&record);
        assert!(text.starts_with("# m7: a parser\\\\u{a}\\# forged\n"), "{text}");
        assert!(text.contains("| spent | 3 of 10 |\n"), "{text}");
        assert!(text.contains(r"| received notes | m6: \<b\> |"), "{text}");
        assert!(text.contains(r"| refused hosts | a\_b:80 |"), "{text}");
        let note = "| \\[here\\](`https://example.org`) \\| \\<b\\>more\\</b\\> |\n";
        assert!(text.ends_with(note), "{text}");
    }
}
