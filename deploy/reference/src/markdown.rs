//! Helpers with which all generated pages write their Markdown. The result looks the same on a forge and in mdBook.

use crate::Result;

/// The beginning of a page.
pub(crate) fn opening(title: &str, source: &str, introduction: &str) -> String {
    format!("# {title}\n\n*`make docs` generates this page from {source}. Do not edit it.*\n\n{introduction}\n")
}

/// A table, or nothing if it has no rows.
pub(crate) fn table<const N: usize>(columns: [&str; N], rows: &[[String; N]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let line = |row: &[String; N]| format!("| {} |\n", row.each_ref().map(|cell| cell.replace('|', "\\|")).join(" | "));
    format!("\n| {} |\n|{}\n{}", columns.join(" | "), "---|".repeat(N), String::from_iter(rows.iter().map(line)))
}

/// A link to a heading of the same page.
pub(crate) fn link(text: &str, heading: &str) -> String {
    link_to("", text, heading)
}

/// A link to a heading of `page`.
pub(crate) fn link_to(page: &str, text: &str, heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    format!("[{text}]({page}#{anchor})")
}

/// Like [`prose`], for the description of `name`. Fails if there is none.
pub(crate) fn required_prose(name: &str, text: &str) -> Result<String> {
    match prose(text) {
        line if line.is_empty() => Err(format!("{name} has no description: give it a doc comment").into()),
        line => Ok(line),
    }
}

/// Turns a doc comment or a help text into one line of Markdown. Drops fenced code blocks, such as diagrams and
/// examples.
pub(crate) fn prose(text: &str) -> String {
    let line = Vec::from_iter(text.split("```").step_by(2).flat_map(str::split_whitespace)).join(" ");
    let line = without_rustdoc_links(&line);
    // Parts with an even index are outside backticks. Only those are escaped.
    let parts = line.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Vec::from_iter(part.split(' ').map(plain_word)).join(" "),
        _ => part.to_owned(),
    });
    Vec::from_iter(parts).join("`")
}

/// Escapes a word outside code. The path of a page becomes a link. An option becomes code, so that its two hyphens are
/// not rendered as a dash.
fn plain_word(word: &str) -> String {
    let bare = word.trim_matches(['(', ')', '.', ',', ';', ':']);
    if let Some(target) = bare.strip_prefix("docs/")
        && let Some((page, _)) = target.split_once(".md")
    {
        return word.replace(bare, &format!("[{page}](../{target})"));
    }
    if bare.starts_with("--") {
        return word.replace(bare, &format!("`{bare}`"));
    }
    // Stars around a word of letters mean emphasis, and stay. Any other star is a wildcard, and is escaped.
    let letters = bare.trim_matches('*');
    if !letters.is_empty() && letters.chars().all(char::is_alphabetic) {
        return word.to_owned();
    }
    word.replace('\\', "\\\\").replace('<', "&lt;").replace('*', "\\*").replace('[', "\\[")
}

/// Replaces each rustdoc link by the name of the linked item as code, without the item's modules.
fn without_rustdoc_links(text: &str) -> String {
    let parts = text.split_once("[`").and_then(|(before, rest)| Some((before, rest.split_once("`]")?)));
    let Some((before, (mut name, rest))) = parts else {
        return text.to_owned();
    };
    while let Some((_, inner)) = name.split_once("::").filter(|_| name.starts_with(char::is_lowercase)) {
        name = inner;
    }
    // Drop the link's target in parentheses, if it has one.
    let rest = rest.strip_prefix('(').and_then(|it| it.split_once(')')).map_or(rest, |(_, after)| after);
    format!("{before}`{name}`{}", without_rustdoc_links(rest))
}
