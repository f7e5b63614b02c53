//! Decides whether a build file has changed only in versions, descriptions, comments and layout.
//!
//! This module chooses the reader for a file, and has the readers for documents, XML and lines. `versions.rs` has the
//! rule. Its text cannot prove such a change harmless, so the runner also runs the check with the base's file.

use serde_json::Value;

use crate::build_scripts::ScriptSyntax;
use crate::syntax::is_among;
use crate::versions::{
    FilePart, has_plain_lines, is_language, is_raised, is_test_tool, is_version, only_versions_differ,
};
use crate::{ci, descriptions, manifests, paths};

/// Tables in which each key is a package, and each value its version. `manifests.rs` knows the usual ones.
const PACKAGE_TABLES: &str = "require require-dev packages dev-packages versions";
/// Elements at the top of a `pom.xml` that only describe the project.
const DESCRIPTIVE_ELEMENTS: &str = "name description url inceptionYear organization licenses developers contributors \
    mailingLists scm issueManagement ciManagement";
/// Files that hold nothing but the version of a language.
const VERSION_FILES: &str =
    ".python-version .ruby-version .node-version .nvmrc .go-version .java-version rust-toolchain";
/// Most levels of XML that are read.
const DEPTH_MAX: usize = 64;

/// Whether the two texts of the file at `path` differ only in what the rule allows.
pub(crate) fn is_harmless_update(path: &str, old: &str, new: &str) -> bool {
    let name = paths::file_name(path);
    if !has_plain_lines(old) || !has_plain_lines(new) {
        false
    } else if ci::is_definition(path) {
        ci::is_yaml(path) && only_versions_differ(ci::parts(old), ci::parts(new))
    } else if name == "go.mod" {
        is_harmless_go_update(old, new)
    } else if is_among(paths::extension_of(name), "json toml") || name == "Pipfile" {
        let (Some(old), Some(mut new)) = (manifests::parse_document(name, old), manifests::parse_document(name, new))
        else {
            return false;
        };
        undo_raises(&[], &old, &mut new);
        old == new || (is_among(name, manifests::NAMES) && manifests::is_kept(&[], Some(&old), Some(&new)))
    } else {
        only_versions_differ(parts(name, old), parts(name, new))
    }
}

fn parts(name: &str, text: &str) -> Option<Vec<FilePart>> {
    let text = descriptions::without_descriptions(name, text);
    if let Some(syntax) = ScriptSyntax::of(name) {
        return Some(syntax.parts(&text));
    }
    match (paths::file_stem(name), paths::extension_of(name)) {
        _ if is_among(name, VERSION_FILES) && is_version(text.trim()) => {
            Some(vec![FilePart::Version(text.trim().into())])
        }
        (_, "xml" | "csproj" | "fsproj" | "props") => xml_parts(&text),
        (_, "ini" | "cfg") => Some(ini_parts(&text)),
        ("Makefile" | "makefile" | "GNUmakefile", _) | (_, "mk" | "properties" | "npmrc") => {
            Some(line_parts(&text, HashLines::AreComments))
        }
        _ => Some(line_parts(&text, HashLines::AreContent)),
    }
}

/// Like the rule of lower levels, but the versions of Go and of its toolchain may rise, or be newly stated.
fn is_harmless_go_update(old: &str, new: &str) -> bool {
    fn version<'a>(line: &'a str, directive: &str) -> Option<&'a str> {
        line.strip_prefix(directive).map(str::trim).filter(|it| is_version(it))
    }
    let directives = ["go ", "toolchain "];
    let rest = |text: &str| {
        let lines = text.lines().filter(|line| directives.iter().all(|it| version(line, it).is_none()));
        Vec::from_iter(lines).join("\n")
    };
    let is_kept = |directive: &str| {
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.lines().filter_map(|it| version(it, directive))));
        match (&old[..], &new[..]) {
            ([old], [new]) => is_raised(old, new),
            ([], [] | [_]) => true,
            // Without a toolchain, Go uses the version of the language.
            ([_], []) => directive != "go ",
            _ => false,
        }
    };
    directives.into_iter().all(is_kept) && manifests::is_harmless_update("go.mod", &rest(old), &rest(new))
}

/// Gives `new` the old value wherever it has only raised a version.
fn undo_raises(keys: &[&str], old: &Value, new: &mut Value) {
    if let (Value::Object(old), Value::Object(new)) = (old, &mut *new) {
        for (key, new) in new {
            if let Some(old) = old.get(key) {
                undo_raises(&[keys, &[key]].concat(), old, new);
            }
        }
    } else if value_part(keys, old).zip(value_part(keys, new)).is_some_and(|(old, new)| old.allows(&new)) {
        new.clone_from(old);
    }
}

fn value_part(keys: &[&str], value: &Value) -> Option<FilePart> {
    let (key, tables) = keys.split_last()?;
    match value {
        Value::Array(entries) if is_language(key) => {
            let entries: Option<Vec<String>> = entries.iter().map(|it| Some(it.as_str()?.to_owned())).collect();
            entries.map(FilePart::Languages)
        }
        Value::String(text) if *key == "minversion" => Some(FilePart::setting(key, text)),
        Value::String(_) if keys.iter().any(|it| is_test_tool(it)) => None,
        Value::String(text) if tables.last().is_some_and(|it| is_among(it, PACKAGE_TABLES)) && is_version(text) => {
            Some(FilePart::Version(text.clone()))
        }
        // Below the package's own table, `version` belongs to a dependency, which must not become a pre-release.
        Value::String(text) => Some(match FilePart::setting(key, text) {
            FilePart::OwnVersion(version) if tables.iter().any(|it| it.ends_with("dependencies")) => {
                FilePart::Version(version)
            }
            part => part,
        }),
        _ => None,
    }
}

/// What the lines that begin with `#` are in a file.
#[derive(PartialEq)]
enum HashLines {
    /// They are dropped, with the empty lines, as make does.
    AreComments,
    AreContent,
}

/// Reads a file in which each line counts, and `KEY = VALUE` can set a version.
fn line_parts(text: &str, hash_lines: HashLines) -> Vec<FilePart> {
    let mut has_comments = hash_lines == HashLines::AreComments;
    let mut parts = Vec::new();
    let mut is_continued = false;
    for line in text.lines() {
        // A variable of several lines keeps its comments.
        has_comments &= !line.split_whitespace().take(2).any(|it| it == "define");
        let is_comment = line.is_empty() || line.trim_start_matches(' ').starts_with('#');
        let is_dropped = has_comments && is_comment && !is_continued && !line.ends_with('\\');
        is_continued = line.ends_with('\\');
        if !is_dropped {
            parts.extend(assignment(line));
        }
    }
    parts
}

/// Splits a line such as `VERSION := "1.2"` into the text before the value, the value, and the text after it.
fn assignment(line: &str) -> [FilePart; 3] {
    let (key, rest) = line.split_once(['=', ':']).unwrap_or((line, ""));
    let rest = rest.strip_prefix('=').filter(|_| line[key.len()..].starts_with(':')).unwrap_or(rest);
    let rest = rest.trim_start_matches([' ', '"', '\'']);
    let value = rest.trim_end_matches([' ', '"', '\'', ',']);
    let key = key.trim_end_matches('?').trim();
    let key = key.strip_prefix("export ").unwrap_or(key);
    let is_assignment = !key.contains([' ', '<', '>', '!']) && !line.contains("==");
    let part = if is_assignment { FilePart::setting(key, value) } else { FilePart::fixed(value) };
    [FilePart::fixed(&line[..line.len() - rest.len()]), part, FilePart::fixed(&rest[value.len()..])]
}

/// Reads a `tox.ini` or a `setup.cfg`. An indented line belongs to the entry above it.
fn ini_parts(text: &str) -> Vec<FilePart> {
    let mut parts = Vec::new();
    let mut lines =
        text.lines().filter(|line| !line.trim().is_empty() && !line.trim().starts_with(['#', ';'])).peekable();
    while let Some(line) = lines.next() {
        let (key, first) = line.split_once('=').unwrap_or((line, ""));
        let key = key.trim_end();
        let mut values = Vec::from_iter(Some(first.trim()).filter(|it| !it.is_empty()));
        // After the name of a section, an indented line begins an entry.
        while let Some(next) = lines.next_if(|line| line.starts_with([' ', '\t']) && !key.starts_with(['[', ' ', '\t']))
        {
            values.push(next.trim());
        }
        parts.push(FilePart::Fixed(format!("{key}=")));
        if is_language(key) {
            let list = values.join(",").replace('{', ",{,").replace('}', ",},");
            let entries = list.split(',').map(str::trim).filter(|it| !it.is_empty());
            parts.push(FilePart::Languages(entries.map(str::to_owned).collect()));
        } else {
            let part = |value: &str| {
                if is_version(value) { FilePart::setting(key, value) } else { FilePart::dependency(value) }
            };
            parts.extend(values.into_iter().map(part));
        }
        parts.push(FilePart::fixed("\n"));
    }
    parts
}

/// Reads a project of Maven or .NET. `None` if it is malformed, or has a declaration that could define entities.
fn xml_parts(mut rest: &str) -> Option<Vec<FilePart>> {
    let mut parts = Vec::new();
    let mut open: Vec<&str> = Vec::new();
    let mut artifact = "";
    let is_descriptive = |open: &[&str]| matches!(open, ["project", top, ..] if is_among(top, DESCRIPTIVE_ELEMENTS));
    while let Some((text, after)) = rest.split_once('<') {
        let text = text.trim();
        if open.last() == Some(&"artifactId") {
            artifact = text;
        }
        if !text.is_empty() && !is_descriptive(&open) {
            parts.push(element_part(&open, artifact, text));
        }
        if let Some(comment) = after.strip_prefix("!--") {
            (_, rest) = comment.split_once("-->")?;
            continue;
        }
        let is_data = after.starts_with("![CDATA[");
        let tag;
        (tag, rest) = after.split_once(if is_data { "]]>" } else { ">" })?;
        let name = tag.split([' ', '\t', '\n', '/']).next()?;
        let was_descriptive = is_descriptive(&open);
        if let Some(closed) = tag.strip_prefix('/') {
            open.pop().filter(|it| *it == closed.trim())?;
        } else if !tag.starts_with(['?', '!']) && !tag.ends_with('/') {
            open.push(name);
        }
        let is_free = was_descriptive || is_descriptive(&open);
        // A quoted `>` does not end a tag, so the reader could be wrong about where the description ends.
        let is_unclear = tag.starts_with('!') || (is_free && tag.contains(['"', '\'', '?']));
        if (is_unclear && !is_data) || open.len() > DEPTH_MAX {
            return None;
        }
        let version = tag.split_once(" Version=\"").and_then(|(before, rest)| Some((before, rest.split_once('"')?)));
        match version {
            _ if is_free => {}
            Some((before, (version, tail))) if is_version(version) && !is_test_tool(before) => {
                parts.extend([
                    FilePart::Fixed(format!("<{before}")),
                    FilePart::Version(version.to_owned()),
                    FilePart::fixed(tail),
                ]);
            }
            _ => parts.push(FilePart::Fixed(format!("<{tag}>"))),
        }
    }
    (open.is_empty() && rest.trim().is_empty()).then_some(parts)
}

/// The part for the text in the last of the `open` elements. `artifact` is the last package that the file has named.
fn element_part(open: &[&str], artifact: &str, text: &str) -> FilePart {
    let key = open.last().copied().unwrap_or_default();
    let is_own = matches!(open, ["project", _] | ["Project", "PropertyGroup", _]);
    match FilePart::setting(key, text) {
        // A version in `activation` chooses a profile.
        _ if open.contains(&"activation") || (key == "version" && !is_own && is_test_tool(artifact)) => {
            FilePart::fixed(text)
        }
        FilePart::OwnVersion(version) if !is_own => FilePart::Version(version),
        part => part,
    }
}
