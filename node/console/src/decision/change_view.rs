//! Shows the change of a landing as HTML: the files, and the lines of each.
//!
//! A sign before each line says what is added and what is removed, so the page needs no colours. Unusual characters
//! appear as marked escapes.

use maud::{Markup, html};
use redlatch_client::{Failure, escape};
use redlatch_link::exit::ExitCode;
use redlatch_types::records::{LandPayload, SovereignActionIntentV1};

use super::change::{self, Change, FILES_MAX, PATCH_BYTES_MAX};
use crate::ConsoleContext;
use crate::diff::{CHANGED_LINES_MAX, Extent, FileChange, Kind, Line, Sign};
use crate::page::{fact, free_text};

/// The section about a landing's change, and whether it shows the whole change.
pub(super) async fn section(
    context: &ConsoleContext,
    intent: &SovereignActionIntentV1,
    land: &LandPayload,
) -> (Markup, bool) {
    let name = land.resource.repository.as_str();
    let source = context.repositories.get(name).map(String::as_str);
    let change = match source {
        Some(source) => change::read(source, land).await,
        None => Err(Failure::new(
            ExitCode::Usage,
            format!("the console has no clone of {name}, so it cannot show the change"),
        )
        .hint(format!(
            "start it again with --repository {name}=PATH-OR-URL"
        ))),
    };
    let is_readable = change.as_ref().is_ok_and(Change::is_readable);
    let shown = match &change {
        Ok(change) => files(change, intent.proposer_subject_id.as_str()),
        Err(failure) => problem(failure),
    };
    let markup = html! {
        section aria-labelledby="change" {
            h2 #change { "What the commit changes" }
            dl {
                (fact("old commit", &id(&land.old.0)))
                (fact("new commit", &id(&land.new.0)))
            }
            (shown)
            @if !is_readable {
                div.warning {
                    p { "This page does not show the whole change. Read it in a terminal:" }
                    pre { code { (escape::line(&change::reading_command(source, land))) } }
                }
            }
        }
    };
    (markup, is_readable)
}

fn id(bytes: &[u8]) -> String {
    match bytes.is_empty() {
        true => "none: the branch is new".to_owned(),
        false => hex::encode(bytes),
    }
}

fn problem(failure: &Failure) -> Markup {
    html! {
        p.warning { (escape::lines(&failure.text)) }
        @if let Some(hint) = &failure.hint {
            p { (escape::lines(hint)) }
        }
    }
}

/// The commit's own words, the list of files, and their lines.
fn files(change: &Change, proposer: &str) -> Markup {
    let commit = &change.commit;
    let texts = [
        ("author", commit.author.as_str()),
        ("committer", commit.committer.as_str()),
        ("message", commit.message.as_str()),
    ];
    let not_listed = change.files.len().saturating_sub(FILES_MAX);
    let listed = || change.files.iter().take(FILES_MAX).enumerate();
    html! {
        (free_text(proposer, &texts))
        @if !change.follows_directly {
            p {
                "The text is about the last commit only. The files below show the change from the old commit to the "
                "new one, with everything in between."
            }
        }
        table.files {
            thead { tr { th { "File" } th { "Change" } th { "Added" } th { "Removed" } } }
            tbody {
                @for (number, file) in listed() {
                    tr {
                        td { a href=(format!("#file-{number}")) { (text(&file.path, false)) } }
                        td { (what(file)) }
                        td { (count(file.counts.map(|it| it.0))) }
                        td { (count(file.counts.map(|it| it.1))) }
                    }
                }
            }
        }
        @if not_listed > 0 {
            p.warning { (not_listed) " more files are not listed." }
        }
        @for (number, file) in listed() {
            (lines_of_file(number, file))
        }
    }
}

fn lines_of_file(number: usize, file: &FileChange) -> Markup {
    let hidden = hidden(file);
    html! {
        section.file id=(format!("file-{number}")) {
            h3 { (text(&file.path, false)) }
            p {
                (what(file))
                @if file.old_path != file.path {
                    ", renamed from " (text(&file.old_path, false))
                }
            }
            (lines(&file.hunks))
            @if let Some(hidden) = hidden {
                p.warning { (hidden) }
            }
        }
    }
}

/// What the change does to the file as a whole.
fn what(file: &FileChange) -> String {
    let word = |kind: Kind| match kind {
        Kind::Absent => "nothing",
        Kind::File => "file",
        Kind::Executable => "executable file",
        Kind::Link => "symbolic link",
        Kind::Submodule => "submodule",
    };
    match (file.old_kind, file.new_kind) {
        (Kind::Absent, new) => format!("new {}", word(new)),
        (old, Kind::Absent) => format!("deleted {}", word(old)),
        (Kind::File, Kind::Executable) => "becomes executable".to_owned(),
        (Kind::Executable, Kind::File) => "is no longer executable".to_owned(),
        (old, new) if old != new => format!("{} becomes {}", word(old), word(new)),
        (kind, _) => format!("changed {}", word(kind)),
    }
}

/// What the page does not show of a file.
fn hidden(file: &FileChange) -> Option<String> {
    let is_submodule = [file.old_kind, file.new_kind].contains(&Kind::Submodule);
    let limits = format!(
        "a page shows at most {CHANGED_LINES_MAX} changed lines and {} KiB",
        PATCH_BYTES_MAX / 1024
    );
    match file.extent {
        _ if is_submodule => Some(
            "The files of a submodule are in another repository. They are not shown.".to_owned(),
        ),
        _ if file.counts.is_none() => {
            Some("This file is binary. Its content is not shown.".to_owned())
        }
        Extent::Whole => None,
        Extent::Beginning => Some(format!("The rest of this file is not shown: {limits}.")),
        Extent::Nothing => Some(format!("This file is not shown: {limits}.")),
    }
}

fn count(lines: Option<u64>) -> String {
    lines.map_or_else(|| "binary".to_owned(), |lines| lines.to_string())
}

/// Lines with their numbers and signs. Each group is a part of its own.
pub(super) fn lines(groups: &[Vec<Line>]) -> Markup {
    let number = |it: Option<u32>| it.map_or_else(String::new, |it| it.to_string());
    let words = |sign: Sign| match sign {
        Sign::Same => ("same", " "),
        Sign::Added => ("added", "+"),
        Sign::Removed => ("removed", "-"),
    };
    html! {
        @if !groups.is_empty() {
            table.lines {
                @for group in groups {
                    tbody {
                        @for line in group {
                            tr class=(words(line.sign).0) {
                                td.number { (number(line.old)) }
                                td.number { (number(line.new)) }
                                td.sign { (words(line.sign).1) }
                                td.text {
                                    (text(&line.text, true))
                                    @if !line.has_line_feed {
                                        em { " (no line feed at the end)" }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Bytes of a file or name as text, with each unusual character as a marked escape.
fn text(bytes: &[u8], keeps_tabs: bool) -> Markup {
    html! {
        @for (text, is_escape) in pieces(bytes, keeps_tabs) {
            @if is_escape {
                mark { (text) }
            } @else {
                (text)
            }
        }
    }
}

/// Splits text into parts that are shown as they are, and escapes. The second value tells an escape.
fn pieces(bytes: &[u8], keeps_tabs: bool) -> Vec<(String, bool)> {
    let mut pieces: Vec<(String, bool)> = Vec::new();
    let mut push = |text: &str, is_escape: bool| match pieces.last_mut() {
        Some((last, kind)) if *kind == is_escape => last.push_str(text),
        _ => pieces.push((text.to_owned(), is_escape)),
    };
    for chunk in bytes.utf8_chunks() {
        let escaped = escape::line(chunk.valid());
        let mut rest = escaped.as_str();
        for it in chunk.valid().chars() {
            if let Some(after) = rest.strip_prefix(it) {
                push(it.encode_utf8(&mut [0; 4]), false);
                rest = after;
                continue;
            }
            let escape = it.escape_unicode().to_string();
            rest = rest.strip_prefix(escape.as_str()).unwrap_or_default();
            match it == '\t' && keeps_tabs {
                true => push("\t", false),
                false => push(&escape, true),
            }
        }
        for byte in chunk.invalid() {
            push(&format!("\\x{byte:02x}"), true);
        }
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::change::tests::repository;
    use super::*;

    fn shown(text: &[u8]) -> String {
        self::text(text, true).into_string()
    }

    #[test]
    fn unusual_characters_are_marked_and_code_stays_readable() {
        assert_eq!(shown(b"\tif a < b {"), "\tif a &lt; b {");
        assert_eq!(
            shown("ok\u{202e}\u{200b}x".as_bytes()),
            r"ok<mark>\u{202e}\u{200b}</mark>x"
        );
        assert_eq!(shown("p\u{430}y()".as_bytes()), r"p<mark>\u{430}</mark>y()");
        assert_eq!(shown(b"caf\xe9\r"), r"caf<mark>\xe9\u{d}</mark>");
        // Only a real escape is marked, and not a text that looks like one.
        assert_eq!(shown(br"\u{202e}"), r"\u{202e}");
        assert_eq!(
            text(b"a\tb\n", false).into_string(),
            r"a<mark>\u{9}</mark>b<mark>\u{a}</mark>"
        );
    }

    #[tokio::test]
    async fn a_commit_cannot_add_markup_or_hide_text() {
        let folder = tempfile::tempdir().expect("a folder");
        let message = "<script>alert(1)</script>\n\n\u{202e}ylno\u{200b}";
        let content = "<script>x</script>\u{2066}\n".as_bytes();
        let land = repository(folder.path(), message, content);
        let source = folder.path().to_string_lossy();
        let change = change::read(&source, &land).await.expect("read");
        let page = files(&change, "agent").into_string();
        assert!(!page.contains("<script"), "{page}");
        assert!(
            page.contains("&lt;script&gt;alert(1)&lt;/script&gt;"),
            "{page}"
        );
        assert!(page.contains(r"\u{202e}ylno\u{200b}"), "{page}");
        assert!(
            page.contains(r"&lt;script&gt;x&lt;/script&gt;<mark>\u{2066}</mark>"),
            "{page}"
        );
        assert!(page.contains("becomes executable"), "{page}");
    }
}
