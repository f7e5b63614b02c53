//! Writes Markdown that reads the same on a forge and in mdBook.

use crate::Result;

/// The beginning of a page.
pub(crate) fn opening(title: &str, source: &str, introduction: &str) -> String {
    format!("# {title}\n\n*`make docs` generates this page from {source}. Do not edit it.*\n\n{introduction}\n")
}

/// A table, or nothing if it has no rows.
pub(crate) fn table<const N: usize>(head: [&str; N], rows: &[[String; N]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let line = |row: &[String; N]| format!("| {} |\n", row.each_ref().map(|it| it.replace('|', "\\|")).join(" | "));
    format!("\n| {} |\n|{}\n{}", head.join(" | "), "---|".repeat(N), String::from_iter(rows.iter().map(line)))
}

/// A link to a heading of the same page.
pub(crate) fn link(text: &str, heading: &str) -> String {
    link_to("", text, heading)
}

/// A link to a heading of `page`.
pub(crate) fn link_to(page: &str, text: &str, heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|it| it.is_alphanumeric() || "-_".contains(it));
    format!("[{text}]({page}#{anchor})")
}

/// The description of `name` as one line of Markdown. Fails if there is none.
pub(crate) fn described(name: &str, text: &str) -> Result<String> {
    match prose(text) {
        line if line.is_empty() => Err(format!("{name} has no description: give it a doc comment").into()),
        line => Ok(line),
    }
}

/// Turns a doc comment or a help text into one line of Markdown. Diagrams and examples in code blocks stay in the code.
pub(crate) fn prose(text: &str) -> String {
    let line = Vec::from_iter(text.split("```").step_by(2).flat_map(str::split_whitespace)).join(" ");
    let line = without_rustdoc_links(&line);
    let parts = line.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Vec::from_iter(part.split(' ').map(plain_word)).join(" "),
        _ => part.to_owned(),
    });
    Vec::from_iter(parts).join("`")
}

/// Escapes a word outside code. The path of a page becomes a link. An option becomes code, which keeps its dashes.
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
    // A star beside letters is emphasis, and any other is a wildcard.
    let letters = bare.trim_matches('*');
    if !letters.is_empty() && letters.chars().all(char::is_alphabetic) {
        return word.to_owned();
    }
    word.replace('\\', "\\\\").replace('<', "&lt;").replace('*', "\\*").replace('[', "\\[")
}

/// Keeps only the name of a linked item, without its modules.
fn without_rustdoc_links(text: &str) -> String {
    let parts = text.split_once("[`").and_then(|(before, rest)| Some((before, rest.split_once("`]")?)));
    let Some((before, (mut name, rest))) = parts else {
        return text.to_owned();
    };
    while let Some((_, inner)) = name.split_once("::").filter(|_| name.starts_with(char::is_lowercase)) {
        name = inner;
    }
    let rest = rest.strip_prefix('(').and_then(|it| it.split_once(')')).map_or(rest, |(_, after)| after);
    format!("{before}`{name}`{}", without_rustdoc_links(rest))
}
