//! Decides whether `setup.py`, `setup.cfg` or a gemspec has changed only in what describes its package.
//!
//! These files can run or name any code. So each line must stay, unless it is a comment or plain descriptive text.

use crate::syntax::is_among;

/// The first parts of the classifiers of Python's packages.
const CLASSIFIERS: [&str; 10] = [
    "Development Status",
    "Environment",
    "Framework",
    "Intended Audience",
    "License",
    "Natural Language",
    "Operating System",
    "Programming Language",
    "Topic",
    "Typing",
];
/// Keys that only describe a package. `url` is not among them, because a script may download from that address.
const DESCRIPTIVE_KEYS: &str = "description summary keywords classifiers license homepage author author_email email \
    maintainer maintainer_email python_requires required_ruby_version bug_tracker_uri changelog_uri documentation_uri \
    funding_uri homepage_uri source_code_uri rubygems_mfa_required";

pub(crate) fn is_known(name: &str) -> bool {
    is_among(name, "setup.py setup.cfg") || name.ends_with(".gemspec")
}

/// Whether both versions of the file with this name differ only in descriptions.
pub(crate) fn is_harmless_update(name: &str, old: &str, new: &str) -> bool {
    if name == "setup.cfg" { setting_lines(old) == setting_lines(new) } else { code_lines(old) == code_lines(new) }
}

/// The text of the file with this name without its descriptions. A file that is not known here stays as it is.
pub(crate) fn without_descriptions(name: &str, text: &str) -> String {
    match name {
        "setup.cfg" => setting_lines(text).join("\n"),
        _ if is_known(name) => code_lines(text).join("\n"),
        _ => text.to_owned(),
    }
}

fn is_descriptive(key: &str) -> bool {
    is_among(key, DESCRIPTIVE_KEYS)
}

/// The lines of a `setup.cfg`, without its descriptive entries. An indented line belongs to the entry above it.
fn setting_lines(text: &str) -> Vec<&str> {
    let mut section = "";
    let mut is_description = false;
    let mut kept = Vec::new();
    for line in text.split(['\n', '\r']).filter(|line| !line.trim().is_empty() && !line.starts_with(['#', ';'])) {
        if line.trim_start().starts_with('[') {
            section = line.trim();
            is_description = false;
        } else if !line.starts_with(char::is_whitespace) {
            let has_key = line.split_once('=').is_some_and(|(key, _)| is_descriptive(key.trim()));
            is_description = has_key && is_among(section, "[metadata] [options]");
        }
        if !is_description {
            kept.push(line);
        }
    }
    kept
}

/// The lines of a program in Python or Ruby, without those that only describe.
fn code_lines(text: &str) -> Vec<&str> {
    let mut kept: Vec<&str> = Vec::new();
    for line in text.split(['\n', '\r']) {
        // After an unfinished line such as `files =`, keep even a descriptive line. An inserted line would become the
        // value there.
        let continues =
            kept.last().is_some_and(|previous| previous.trim_end().ends_with(['\\', '=', '>', '<', '+', '&', '.']));
        if continues || !only_describes(line.trim()) {
            kept.push(line);
        }
    }
    kept
}

fn only_describes(line: &str) -> bool {
    line.is_empty() || is_plain_comment(line) || is_classifier(line) || assigns_description(line)
}

/// Whether a line is a comment that cannot have any effect. A line that looks like a comment may be inside a multi-line
/// string, where a quote or a brace could start code. A comment with `coding` changes how the file is decoded.
fn is_plain_comment(line: &str) -> bool {
    line.strip_prefix("# ").is_some_and(|comment| is_plain(comment) && !comment.contains("coding"))
}

fn is_classifier(line: &str) -> bool {
    let parts = line.strip_suffix(',').and_then(literal).and_then(|it| it.split_once(" :: "));
    parts.is_some_and(|(first, _)| CLASSIFIERS.contains(&first))
}

/// Whether a line is like `author="A",` or `spec.email = "B"` or `"funding_uri" => "C",`.
fn assigns_description(line: &str) -> bool {
    let Some((target, value)) = line.split_once('=') else { return false };
    let target = target.trim_end();
    let member = ["s.", "spec.", "gem."].into_iter().find_map(|it| target.strip_prefix(it));
    // Except for a member of the gemspec, the line must end with a comma, so that it is an argument or a table entry.
    // Without the comma, it would set a variable that other code can read.
    let key = member.or(line.ends_with(',').then(|| literal(target).unwrap_or(target)));
    key.is_some_and(is_descriptive) && literal(value.trim_start_matches('>').trim_end_matches(',').trim()).is_some()
}

/// Returns the text inside a string literal. `None` if `code` is no literal, or could have escapes or interpolated
/// code.
fn literal(code: &str) -> Option<&str> {
    let text = ['"', '\''].into_iter().find_map(|quote| code.strip_prefix(quote)?.strip_suffix(quote))?;
    is_plain(text).then_some(text)
}

fn is_plain(text: &str) -> bool {
    !text.contains(['"', '\'', '`', '\\', '#', '{', '}'])
}
