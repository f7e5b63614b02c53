//! Finds typed path patterns, branch names and ref prefixes that can never match, and offers the spelling that works.
//!
//! People bring the habits of shells, `.gitignore` and CI files: `src/{a,b}`, `release/*`, `origin/main`. Records take such
//! text literally, so the rule would silently apply to nothing. These functions judge only what people type. The journal
//! does not use them, and stored definitions keep their meaning.

pub(crate) const BRANCHES: &str = "refs/heads/";
const TAGS: &str = "refs/tags/";
/// Pairs of a wrong beginning of a ref, and the text that replaces it. The first match wins, and case is ignored. So
/// `refs/head/` must come before `refs/`. The first two entries catch only a wrong case.
const WRONG_BEGINNINGS: [(&str, &str); 10] = [
    (BRANCHES, ""),
    (TAGS, TAGS),
    ("refs/head/", ""),
    ("ref/heads/", ""),
    ("refs/branches/", ""),
    ("refs/tag/", TAGS),
    ("refs/", ""),
    ("tags/", TAGS),
    ("./", ""),
    ("/", ""),
];
/// The most corrections for one text. Each pair of braces multiplies the spellings.
const CORRECTIONS_MAX: usize = 64;
pub(crate) const NO_ADVICE: &str = "correct or remove it";

/// Says why the model name in an entry of a price list can never match a model. `None` if it can match.
pub fn price_name_flaw(name: &str) -> Option<String> {
    let is_pattern = name.contains(['*', '?', '^', '$', '|', '{', '}', ',', '\\']);
    (is_pattern || name.trim() != name).then(|| {
        format!(
            "the price {name:?} can match no model, because it is compared as plain text: write one model's name, \
             or \"\" for all models"
        )
    })
}

/// Why a text matches nothing.
pub(crate) struct SpellingMistake {
    pub(crate) reason: &'static str,
    pub(crate) remedy: Remedy,
}

impl SpellingMistake {
    pub(crate) fn new(reason: &'static str, remedy: Remedy) -> SpellingMistake {
        SpellingMistake { reason, remedy }
    }
}

pub(crate) enum Remedy {
    /// The user should write all these texts instead. They may still have other mistakes.
    Write(Vec<String>),
    /// General advice, for cases in which any corrected spelling would be a guess.
    Advice(&'static str),
}

impl Remedy {
    pub(crate) fn write(text: impl Into<String>) -> Remedy {
        Remedy::Write(vec![text.into()])
    }
}

/// Returns a typed path pattern in the form that records store: without `./` at its beginning and `/` at its end.
pub fn plain_pattern(typed: &str) -> &str {
    typed.trim_start_matches("./").trim_end_matches('/')
}

/// Says why a pattern of paths in a repository matches nothing, and what to write. `None` if it can match.
pub fn pattern_flaw(typed: &str) -> Option<String> {
    explain(typed, |pattern| {
        let plain = plain_pattern(pattern);
        syntax_mistake(plain).or_else(|| impossible_path_mistake(plain))
    })
}

/// Like [`pattern_flaw`], for files on a disk, which may lie in any folder.
pub fn file_pattern_flaw(typed: &str) -> Option<String> {
    explain(typed, syntax_mistake)
}

/// Says why a prefix of refs matches nothing, and what to write. `None` if it can match. The prefix may be short
/// (`release/`) or full (`refs/heads/release/`).
pub fn ref_prefix_flaw(typed: &str) -> Option<String> {
    explain(typed, ref_mistake)
}

/// Says why a short or full name is not the branch or tag that was meant, and what to write. `None` if it can be.
pub fn ref_name_flaw(typed: &str) -> Option<String> {
    explain(typed, |name| {
        let is_several = name.contains(['*', '?', '[']) || alternatives(name).is_some();
        if is_several || name.is_empty() || name.ends_with(['/', '.']) || name.ends_with(".lock") {
            let advice = Remedy::Advice("name one branch, such as main");
            return Some(SpellingMistake::new("it is not the name of a branch", advice));
        }
        // Git allows braces in a name, except after `@`, but `ref_mistake` would report them as a wildcard.
        ref_mistake(name).filter(|_| !name.contains('{') || name.contains("@{"))
    })
}

/// Returns the sentence that describes the first mistake of `typed`. `None` if `find` finds no mistake. To suggest
/// working spellings, it applies the remedies of `find` again and again, until no mistake is left or a remedy is only
/// advice.
pub(crate) fn explain(typed: &str, find: impl Fn(&str) -> Option<SpellingMistake>) -> Option<String> {
    let reason = find(typed)?.reason;
    let mut pending = vec![typed.to_owned()];
    let mut spellings = Vec::new();
    let mut advice = NO_ADVICE.to_owned();
    for _ in 0..CORRECTIONS_MAX {
        let Some(text) = pending.pop() else {
            advice = format!("write {}", spellings.join(" and "));
            break;
        };
        match find(&text).map(|it| it.remedy) {
            None => spellings.push(format!("{text:?}")),
            Some(Remedy::Write(texts)) => pending.extend(texts.into_iter().rev()),
            Some(Remedy::Advice(text)) => {
                text.clone_into(&mut advice);
                break;
            }
        }
    }
    Some(format!("{typed:?} matches nothing, because {reason}: {advice}"))
}

/// Expands the first `{a,b}` as a shell would. `None` if there is no such list. Braces without a comma are a part of a
/// name.
fn alternatives(text: &str) -> Option<Vec<String>> {
    text.match_indices('}').find_map(|(end, _)| {
        let (before, list) = text[..end].rsplit_once('{')?;
        let expand = |alternative: &str| format!("{before}{}{}", alternative.trim(), &text[end + 1..]);
        (list.contains(',') && !list.contains('}')).then(|| list.split(',').map(expand).collect())
    })
}

/// The mistakes that patterns and prefixes share.
fn shell_mistake(text: &str) -> Option<SpellingMistake> {
    if text.trim() != text {
        return Some(SpellingMistake::new("it begins or ends with white space", Remedy::write(text.trim())));
    }
    if text.contains('\\') {
        let unescaped = text.replace("\\[", "[").replace("\\]", "]").replace("\\ ", " ");
        let reason = "a backslash neither separates nor escapes";
        return Some(SpellingMistake::new(reason, Remedy::write(unescaped.replace('\\', "/"))));
    }
    alternatives(text).map(|expanded| SpellingMistake::new("braces are not expanded", Remedy::Write(expanded)))
}

/// Finds the syntax of other pattern languages.
fn syntax_mistake(pattern: &str) -> Option<SpellingMistake> {
    let is_regex = pattern.starts_with('^') || pattern.ends_with('$') || pattern.contains('|');
    let (reason, advice) = if pattern.starts_with('!') {
        ("a leading ! would exclude nothing", "list the paths that you mean")
    } else if is_regex {
        ("a pattern is no regular expression", "use *, ** and ?, and one pattern for each alternative")
    } else if has_class(pattern) {
        ("brackets are no set of characters", "write ? for one character, or one pattern for each")
    } else {
        return shell_mistake(pattern);
    };
    Some(SpellingMistake::new(reason, Remedy::Advice(advice)))
}

/// Whether brackets are meant as a set of characters: `[0-9]`, `[!a]`, `[Mm]` or `*.[ch]`. Other brackets are accepted,
/// because file names such as `app/[id]` are common.
fn has_class(pattern: &str) -> bool {
    pattern.match_indices('[').any(|(at, _)| {
        let Some((set, _)) = pattern[at + 1..].split_once(']') else {
            return false;
        };
        let is_range = |chunk: &[u8]| matches!(chunk, [from, b'-', to] if from < to);
        let is_both_cases = matches!(set.as_bytes(), [a, b] if a != b && a.eq_ignore_ascii_case(b));
        let has_only_ranges = !set.is_empty() && set.as_bytes().chunks(3).all(is_range);
        has_only_ranges || is_both_cases || set.starts_with(['!', '^']) || pattern[..at].ends_with("*.")
    })
}

/// Finds paths that cannot occur in a commit, such as an absolute path or `.git`.
fn impossible_path_mistake(pattern: &str) -> Option<SpellingMistake> {
    let has = |name: &str| pattern.split('/').any(|it| it == name);
    Some(if matches!(pattern, "" | "." | "...") {
        SpellingMistake::new("it names no file or folder", Remedy::Advice("write '**' for every path"))
    } else if pattern.starts_with('/') || pattern.starts_with("~/") || has("..") {
        let advice = "begin at the top of the repository, without a slash, as in src/app";
        SpellingMistake::new("an absolute path, or a path with .., is not a path pattern", Remedy::Advice(advice))
    } else if has("") || has(".") {
        let parts = Vec::from_iter(pattern.split('/').filter(|part| !matches!(*part, "" | ".")));
        SpellingMistake::new("a path has no empty part and no part .", Remedy::write(parts.join("/")))
    } else if has("...") {
        SpellingMistake::new("only Go reads ... as all folders", Remedy::write(pattern.replace("...", "**")))
    } else if has(".git") {
        SpellingMistake::new("no commit contains .git", Remedy::Advice(NO_ADVICE))
    } else {
        return None;
    })
}

/// Finds wildcards and other shell syntax in a prefix. A prefix is compared literally, so these match nothing.
pub(crate) fn prefix_mistake(prefix: &str) -> Option<SpellingMistake> {
    shell_mistake(prefix).or_else(|| {
        let (literal, rest) = prefix.split_at(prefix.find(['*', '?', '[', '{'])?);
        let remedy = match rest.trim_matches(['*', '/']) {
            "" => Remedy::write(literal),
            _ => Remedy::Advice("write the beginning that the names share, or list the names"),
        };
        Some(SpellingMistake::new("a prefix has no wildcards", remedy))
    })
}

/// Finds the mistake of a short or full prefix of refs. After `refs/heads/`, every name that git allows is taken as
/// intended, even one such as `origin/main`.
pub(crate) fn ref_mistake(prefix: &str) -> Option<SpellingMistake> {
    if prefix.is_empty() {
        return Some(SpellingMistake::new("it is empty", Remedy::write(BRANCHES)));
    }
    prefix_mistake(prefix).or_else(|| beginning_mistake(prefix)).or_else(|| {
        let is_illegal = prefix.contains(|character: char| character.is_control() || " ~^:".contains(character))
            || ["..", "//", "/.", ".lock/", "@{"].iter().any(|it| prefix.contains(it))
            || prefix.starts_with('.');
        is_illegal.then_some(SpellingMistake::new("git allows no such ref", Remedy::Advice(NO_ADVICE)))
    })
}

/// Finds a wrong beginning of a ref, such as `HEAD`, `origin/` or `refs/head/`.
fn beginning_mistake(prefix: &str) -> Option<SpellingMistake> {
    // Benchmarks use `refs/bench/`.
    if [BRANCHES, TAGS, "refs/bench/"].iter().any(|it| prefix.starts_with(it)) {
        return None;
    }
    if prefix == "HEAD" {
        return Some(SpellingMistake::new("HEAD is no branch", Remedy::Advice("name the branch, such as main")));
    }
    let remote_branch = prefix.trim_start_matches("refs/").strip_prefix("remotes/");
    let remote_branch = remote_branch.and_then(|it| it.split_once('/')).map(|(_remote, name)| name);
    if let Some(name) = remote_branch.or(prefix.strip_prefix("origin/")) {
        return Some(SpellingMistake::new(
            "only a clone has the name of a remote before a branch",
            Remedy::write(name),
        ));
    }
    let meant = match prefix {
        "refs/heads" | "refs/tags" => format!("{prefix}/"),
        _ => WRONG_BEGINNINGS.iter().find_map(|(wrong, right)| {
            let (beginning, rest) = prefix.split_at_checked(wrong.len())?;
            beginning.eq_ignore_ascii_case(wrong).then(|| format!("{right}{rest}"))
        })?,
    };
    Some(SpellingMistake::new("a full ref begins with refs/heads/ or refs/tags/", Remedy::write(meant)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_advice(flaw: fn(&str) -> Option<String>, cases: &[(&str, &str)]) {
        for (typed, advice) in cases {
            let text = flaw(typed).expect(typed);
            assert!(text.contains(advice), "{text}");
        }
    }

    #[test]
    fn refuses_patterns_of_other_languages_and_offers_a_spelling() {
        assert_advice(
            pattern_flaw,
            &[
                ("src/{pay,bill}", r#"braces are not expanded: write "src/pay" and "src/bill""#),
                (r".\{a, b}\*.{c,h}", r#"write "a/*.c" and "a/*.h" and "b/*.c" and "b/*.h""#),
                (r"app/\[id\]", r#"write "app/[id]""#),
                ("src//a/./b ", r#"write "src/a/b""#),
                ("./pkg/...", r#"write "pkg/**""#),
                ("*.[ch]", "write ?"),
                ("v[0-9]", "write ?"),
                ("[Mm]akefile", "write ?"),
                (r"^src/.*\.py$", "no regular expression"),
                ("!docs", "exclude nothing"),
                ("/src", "top of the repository"),
                ("./", "'**'"),
                (".git/hooks", "no commit"),
                (&"{a,b}".repeat(40), NO_ADVICE),
            ],
        );
    }

    #[test]
    fn accepts_names_that_only_look_like_other_languages() {
        let names = "./src/ **/*.rs app/[id]/[...slug].tsx [user-id] {{project}}/{id} $id.tsx .* .github a,b";
        for typed in names.split(' ').chain(["My Documents"]) {
            assert_eq!(pattern_flaw(typed), None);
        }
        assert_eq!(file_pattern_flaw("../out/*.whl"), None);
    }

    #[test]
    fn refuses_prefixes_that_no_ref_has_and_offers_a_spelling() {
        assert_advice(
            ref_prefix_flaw,
            &[
                ("release/*", r#"no wildcards: write "release/""#),
                ("**", r#"write "refs/heads/""#),
                ("origin/{main,release/*}", r#"write "main" and "release/""#),
                ("refs/remotes/fork/main", r#"write "main""#),
                (r"release\1", r#"write "release/1""#),
                ("tags/v*", r#"write "refs/tags/v""#),
                ("refs/tags", r#"write "refs/tags/""#),
                ("*-stable", "list the names"),
                ("HEAD", "name the branch"),
                ("main dev", "git allows no such ref"),
            ],
        );
        for typed in ["main", "heads/a", "v1.", "refs/heads/", "refs/heads/origin/main", "upstream/latest"] {
            assert_eq!(ref_prefix_flaw(typed), None);
        }
    }

    #[test]
    fn a_name_is_one_branch_or_tag() {
        assert_advice(
            ref_name_flaw,
            &[
                ("origin/main", r#"write "main""#),
                ("release/*", "name one branch"),
                ("release/", "name one branch"),
                ("{a,b}", "name one branch"),
            ],
        );
        for typed in ["main", "a{b}", "refs/tags/v1", "refs/heads/origin/main"] {
            assert_eq!(ref_name_flaw(typed), None);
        }
    }
}
