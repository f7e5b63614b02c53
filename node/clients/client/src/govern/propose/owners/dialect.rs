//! The forges read the same CODEOWNERS line differently. This module finds a file's forge, and rewrites its patterns as
//! GitHub would spell them, which is the form of owner rules. It does no I/O.

use std::path::Path;

/// The forge for which a CODEOWNERS file was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    GitHub,
    GitLab,
    Gitea,
    /// Only patterns that protect no less than on any forge are accepted.
    Unknown,
}

const NAMES: [(&str, Dialect); 5] = [
    ("github", Dialect::GitHub),
    ("gitlab", Dialect::GitLab),
    ("gitea", Dialect::Gitea),
    ("forgejo", Dialect::Gitea),
    ("codeberg", Dialect::Gitea),
];

impl Dialect {
    /// The forge that the file's folder names, or else the host in the first of the repository's addresses that names one.
    pub(super) fn of(file: &Path, addresses: &[String]) -> Dialect {
        let folder = file.parent().and_then(Path::file_name).and_then(|it| it.to_str()?.strip_prefix('.'));
        let hosts = addresses.iter().filter_map(|address| {
            let rest = address.split_once("://").map_or(address.as_str(), |(_, it)| it);
            rest.split('/').next()?.rsplit('@').next()?.split(':').next()
        });
        let mut words = folder.into_iter().chain(hosts.flat_map(|it| it.split(['.', '-'])));
        let named = words.find_map(|word| NAMES.iter().find(|(name, _)| word.eq_ignore_ascii_case(name)));
        named.map_or(Dialect::Unknown, |(_, dialect)| *dialect)
    }

    /// Rewrites a pattern, or says why that is impossible.
    pub(super) fn convert(self, pattern: &str) -> Result<String, &'static str> {
        let is_relative = !pattern.starts_with('/') && !pattern.starts_with("**/");
        let is_nested = is_relative && pattern.trim_end_matches('/').contains('/');
        let is_like_expression =
            pattern.contains(".*") || pattern.contains(['(', '|', '^', '$']) || pattern.contains(r"\\");
        match self {
            Dialect::GitLab if pattern.starts_with('!') => Err("an exclusion has no such rule"),
            Dialect::GitLab if is_nested => Ok(format!("**/{pattern}")),
            Dialect::Gitea => of_expression(pattern).ok_or("this regular expression has no such pattern"),
            Dialect::Unknown if is_nested || is_like_expression => {
                Err("the forges read it differently, so move the file into .github, .gitlab or .gitea")
            }
            Dialect::GitHub | Dialect::GitLab | Dialect::Unknown => Ok(pattern.to_owned()),
        }
    }
}

/// Rewrites a regular expression of Gitea, which must match the whole path. In the file, `\\.` is a dot.
fn of_expression(expression: &str) -> Option<String> {
    let expression = expression.trim_start_matches('^').trim_end_matches('$');
    let (folder, name) = match expression.split_once(".*") {
        Some((folder, name)) if (folder.is_empty() || folder.ends_with('/')) && !name.contains('/') => (folder, name),
        Some(_) => return None,
        None => return Some(format!("/{}", literal(expression)?)),
    };
    Some(format!("/{}**/*{}", literal(folder)?, literal(name)?))
}

/// Rewrites a part of an expression in which only `[^/]*` and the dot are special.
fn literal(part: &str) -> Option<String> {
    let is_plain = |it: char| !r"\[](){}|+?*^$!".contains(it);
    let pieces = part.split("[^/]*").map(|piece| {
        let between_dots = piece.split(r"\\.").map(|it| it.chars().all(is_plain).then(|| it.replace('.', "?")));
        Some(between_dots.collect::<Option<Vec<_>>>()?.join("."))
    });
    Some(pieces.collect::<Option<Vec<_>>>()?.join("*"))
}

/// Whether two patterns from [`of_expression`] could match the same file.
pub(super) fn may_overlap(one: &str, other: &str) -> bool {
    let start = |it: &'_ str| it.split(['*', '?']).next().unwrap_or_default().to_owned();
    let end = |it: &'_ str| it.rsplit(['*', '?']).next().unwrap_or_default().to_owned();
    (start(one).starts_with(&start(other)) || start(other).starts_with(&start(one)))
        && (end(one).ends_with(&end(other)) || end(other).ends_with(&end(one)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_or_else_the_host_names_the_forge() {
        let of = |file: &str, address: &str| Dialect::of(Path::new(file), &[address.to_owned()]);
        assert_eq!(of("app/.gitlab/CODEOWNERS", "https://github.com/team/app"), Dialect::GitLab);
        assert_eq!(of("CODEOWNERS", "git@gitlab.example.com:team/app.git"), Dialect::GitLab);
        assert_eq!(of("docs/CODEOWNERS", "ssh://git@codeberg.org:22/team/app"), Dialect::Gitea);
        assert_eq!(of("CODEOWNERS", "https://git.example.com/github/app"), Dialect::Unknown);
    }

    #[test]
    fn converts_a_pattern_or_refuses_it() {
        for (dialect, pattern, expected) in [
            (Dialect::GitHub, "db/schema.sql", Some("db/schema.sql")),
            (Dialect::GitLab, "db/schema.sql", Some("**/db/schema.sql")),
            (Dialect::GitLab, "/db/", Some("/db/")),
            (Dialect::Gitea, ".*", Some("/**/*")),
            (Dialect::Gitea, r"web/src/.*\\.js", Some("/web/src/**/*.js")),
            (Dialect::Gitea, r"docs/[^/]*\\.md", Some("/docs/*.md")),
            (Dialect::Gitea, "go.mod", Some("/go?mod")),
            (Dialect::Gitea, r"docs/(a|b)/.*", None),
            (Dialect::Gitea, "web.*", None),
            (Dialect::Unknown, "db/schema.sql", None),
            (Dialect::Unknown, ".*", None),
            (Dialect::Unknown, "/db/*.sql", Some("/db/*.sql")),
        ] {
            assert_eq!(dialect.convert(pattern).ok().as_deref(), expected, "{dialect:?} {pattern}");
        }
        assert!(may_overlap("/**/*", "/web/**/*.js") && !may_overlap("/web/**/*", "/docs/**/*"));
        assert!(!may_overlap("/**/*.go", "/**/*.js"));
    }
}
