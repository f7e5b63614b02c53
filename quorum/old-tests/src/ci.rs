//! Knows the CI definitions, and reads those in YAML.
//!
//! The reader works on lines. A parser would drop the comment that gives a pinned commit its version, and would read
//! Python `3.10` as the number 3.1.

use crate::paths;
use crate::syntax::is_among;
use crate::versions::{FilePart, is_language, is_version};

/// Folders in which every file defines CI, in lower case.
const FOLDERS: &str = ".github/workflows .github/actions .gitea/workflows .gitea/actions .forgejo/workflows \
    .forgejo/actions .gitlab/ci .gitlab-ci .circleci .buildkite .woodpecker .semaphore .teamcity .tekton .builds \
    .azure-pipelines .dependabot";
/// Names of files in YAML that define CI, or tools that run with its rights. They lack the extension and a leading dot.
const YAML_NAMES: &str = "action travis drone woodpecker cirrus appveyor bitbucket-pipelines buildkite buildspec \
    cloudbuild codemagic bitrise readthedocs pre-commit-config pre-commit-hooks lefthook dependabot mergify goreleaser";
/// Such files in other formats, without a leading dot.
const OTHER_NAMES: &str = "renovate.json renovate.json5 renovaterc renovaterc.json renovaterc.json5 drone.star \
    drone.jsonnet cirrus.star prek.toml";

/// Whether a file defines CI, a local action, git's hooks or a bot that updates dependencies.
pub(crate) fn is_definition(path: &str) -> bool {
    let path = format!("/{}", path.to_lowercase());
    let name = paths::file_name(&path).trim_start_matches('.');
    let stem = paths::file_stem(name);
    let extension = paths::extension_of(name);
    let is_named = is_among(stem, YAML_NAMES) || stem.ends_with("gitlab-ci") || stem.starts_with("azure-pipelines");
    FOLDERS.split(' ').any(|folder| format!("{path}/").contains(&format!("/{folder}/")))
        || (is_yaml(name) && is_named)
        || is_among(name, OTHER_NAMES)
        || stem == "jenkinsfile"
        || extension == "jenkinsfile"
}

pub(crate) fn is_yaml(path: &str) -> bool {
    is_among(paths::extension_of(path), "yml yaml")
}

/// A line that is no comment, such as `  - uses: a/b@v1 # c`.
struct YamlLine<'a> {
    /// The indentation, dashes, and the key with its colon.
    before_value: &'a str,
    /// Empty if the line has no key.
    key: &'a str,
    /// With its comment.
    value: &'a str,
    /// The column of the key, or else of the last dash. Deeper lines continue the value.
    column: usize,
}

impl YamlLine<'_> {
    fn of(text: &str) -> YamlLine<'_> {
        let mut column = indentation(text);
        let mut rest = &text[column..];
        while let Some(item) = rest.strip_prefix("- ") {
            column = text.len() - rest.len();
            rest = item.trim_start_matches(' ');
        }
        let is_key = |key: &str| !key.starts_with(['[', '{', '"', '\'', '|', '>', '#']) && !key.contains(" #");
        let pair = rest.split_once(": ").or_else(|| Some((rest.strip_suffix(':')?, "")));
        let (key, value) = pair.filter(|(key, _)| is_key(key)).unwrap_or(("", rest));
        if !key.is_empty() {
            column = text.len() - rest.len();
        }
        let value = value.trim_start_matches(' ');
        YamlLine { before_value: text[..text.len() - value.len()].trim_end(), key, value, column }
    }
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Reads a CI definition in YAML. `None` if a quoted text does not end where its indentation says.
pub(crate) fn parts(text: &str) -> Option<Vec<FilePart>> {
    let mut parts = Vec::new();
    let mut lines = text.lines().peekable();
    // Whether the last line was the key of a list of versions, or an entry of that list.
    let mut is_in_list = false;
    while let Some(text) = lines.next() {
        if text.trim_start_matches(' ').starts_with('#') || text.trim().is_empty() {
            continue;
        }
        let line = YamlLine::of(text);
        let is_parent = line.value.is_empty()
            || line.value.starts_with('#')
            || (line.value.starts_with('&') && !line.value.contains(' '));
        let mut whole = line.value.to_owned();
        while let Some(next) =
            lines.next_if(|next| !is_parent && (next.trim().is_empty() || indentation(next) > line.column))
        {
            whole.extend(["\n", next]);
        }
        let whole = whole.trim_end();
        let CommentedValue { value, comment } = split_comment(whole)?;
        let is_entry = is_in_list && line.key.is_empty() && line.before_value.trim() == "-" && !value.contains('\n');
        is_in_list = is_entry || (value.is_empty() && is_language(line.key));
        if is_entry && let Some(FilePart::Languages(entries)) = parts.last_mut() {
            entries.push(unquoted(value).to_owned());
            continue;
        }
        parts.push(FilePart::fixed(line.before_value));
        parts.push(if is_in_list { FilePart::Languages(Vec::new()) } else { classify(line.key, value, comment) });
    }
    Some(parts)
}

struct CommentedValue<'a> {
    value: &'a str,
    comment: &'a str,
}

/// Splits a value from its comment. A value of several lines has none, because it can be a script.
fn split_comment(text: &str) -> Option<CommentedValue<'_>> {
    let has_quotes = text.starts_with(['"', '\'', '[', '{']);
    let mut quote = None;
    let mut previous = ' ';
    for (at, letter) in text.char_indices() {
        match quote {
            Some('"') if previous == '\\' => {
                previous = '.';
                continue;
            }
            Some(open) if letter == open => quote = None,
            None if has_quotes && "\"'".contains(letter) => quote = Some(letter),
            None if letter == '#' && previous == ' ' && !text.contains('\n') => {
                return Some(CommentedValue { value: text[..at].trim_end(), comment: &text[at + 1..] });
            }
            _ => {}
        }
        previous = letter;
    }
    quote.is_none().then_some(CommentedValue { value: text, comment: "" })
}

fn unquoted(value: &str) -> &str {
    let inner = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
    inner.unwrap_or(value)
}

fn classify(key: &str, value: &str, comment: &str) -> FilePart {
    let plain = unquoted(value);
    let list = value.strip_prefix('[').and_then(|it| it.strip_suffix(']')).filter(|it| !it.contains('#'));
    let dependency = |name: &str, version: &str| {
        if version.len() >= 7 && version.bytes().all(|it| it.is_ascii_hexdigit()) {
            let version = comment.split([' ', '=', '@']).find(|it| is_version(it)).unwrap_or_default();
            FilePart::Pin { name: name.to_owned(), commit: plain.to_owned(), version: version.to_owned() }
        } else if is_version(version.trim_start_matches("release/")) {
            FilePart::Dependency { name: name.to_owned(), version: version.to_owned() }
        } else {
            FilePart::fixed(value)
        }
    };
    match (key, plain.split_once('@'), plain.split_once(':')) {
        ("uses", Some((action, version)), _) => dependency(action, version),
        // The hook's repository is in another line.
        ("rev", ..) => dependency("", plain),
        ("image" | "container", None, Some((image, tag))) if is_language(paths::file_name(image)) => {
            dependency(image, tag)
        }
        _ if !is_language(key) => FilePart::fixed(value),
        _ if is_version(plain) => FilePart::Version(plain.to_owned()),
        _ => list.map_or(FilePart::fixed(value), |list| {
            let entries = list.split(',').map(|it| unquoted(it.trim())).filter(|it| !it.is_empty());
            FilePart::Languages(entries.map(str::to_owned).collect())
        }),
    }
}
