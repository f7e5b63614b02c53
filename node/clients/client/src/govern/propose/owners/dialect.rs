//! The forges read the same CODEOWNERS line differently. This module finds a file's forge, and rewrites its patterns as
//! GitHub would spell them, which is the form of owner rules. It does no I/O.

use std::path::Path;

/// The forge for which a CODEOWNERS file was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForgeDialect {
    GitHub,
    GitLab,
    Gitea,
    /// Only patterns that protect no less than on any forge are accepted.
    Unknown,
}

const FORGE_NAMES: [(&str, ForgeDialect); 5] = [
    ("github", ForgeDialect::GitHub),
    ("gitlab", ForgeDialect::GitLab),
    ("gitea", ForgeDialect::Gitea),
    ("forgejo", ForgeDialect::Gitea),
    ("codeberg", ForgeDialect::Gitea),
];

impl ForgeDialect {
    /// The forge that the file's folder names, or else the host in the first of the repository's addresses that names one.
    pub(super) fn of(file: &Path, addresses: &[String]) -> ForgeDialect {
        let folder = file.parent().and_then(Path::file_name).and_then(|it| it.to_str()?.strip_prefix('.'));
        let hosts = addresses.iter().filter_map(|address| {
            let rest = address.split_once("://").map_or(address.as_str(), |(_, it)| it);
            rest.split('/').next()?.rsplit('@').next()?.split(':').next()
        });
        let mut words = folder.into_iter().chain(hosts.flat_map(|it| it.split(['.', '-'])));
        let named = words.find_map(|word| FORGE_NAMES.iter().find(|(name, _)| word.eq_ignore_ascii_case(name)));
        named.map_or(ForgeDialect::Unknown, |(_, dialect)| *dialect)
    }

    /// Rewrites a pattern, or says why that is impossible.
    pub(super) fn convert(self, pattern: &str) -> Result<String, &'static str> {
        let is_relative = !pattern.starts_with('/') && !pattern.starts_with("**/");
        let is_nested = is_relative && pattern.trim_end_matches('/').contains('/');
        let is_like_expression =
            pattern.contains(".*") || pattern.contains(['(', '|', '^', '$']) || pattern.contains(r"\\");
        match self {
            ForgeDialect::GitLab if pattern.starts_with('!') => Err("an exclusion has no such rule"),
            ForgeDialect::GitLab if is_nested => Ok(format!("**/{pattern}")),
            ForgeDialect::Gitea => of_expression(pattern).ok_or("this regular expression has no such pattern"),
            ForgeDialect::Unknown if is_nested || is_like_expression => {
                Err("the forges read it differently, so move the file into .github, .gitlab or .gitea")
            }
            ForgeDialect::GitHub | ForgeDialect::GitLab | ForgeDialect::Unknown => Ok(pattern.to_owned()),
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
    let is_plain = |character: char| !r"\[](){}|+?*^$!".contains(character);
    let pieces = part.split("[^/]*").map(|piece| {
        let between_dots = piece.split(r"\\.").map(|text| text.chars().all(is_plain).then(|| text.replace('.', "?")));
        Some(between_dots.collect::<Option<Vec<_>>>()?.join("."))
    });
    Some(pieces.collect::<Option<Vec<_>>>()?.join("*"))
}

/// Whether two patterns from [`of_expression`] could match the same file.
pub(super) fn may_overlap(one: &str, other: &str) -> bool {
    let start = |pattern: &'_ str| pattern.split(['*', '?']).next().unwrap_or_default().to_owned();
    let end = |pattern: &'_ str| pattern.rsplit(['*', '?']).next().unwrap_or_default().to_owned();
    (start(one).starts_with(&start(other)) || start(other).starts_with(&start(one)))
        && (end(one).ends_with(&end(other)) || end(other).ends_with(&end(one)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_or_else_the_host_names_the_forge() {
        let of = |file: &str, address: &str| ForgeDialect::of(Path::new(file), &[address.to_owned()]);
        assert_eq!(of("app/.gitlab/CODEOWNERS", "https://github.com/team/app"), ForgeDialect::GitLab);
        assert_eq!(of("CODEOWNERS", "git@gitlab.example.com:team/app.git"), ForgeDialect::GitLab);
        assert_eq!(of("docs/CODEOWNERS", "ssh://git@codeberg.org:22/team/app"), ForgeDialect::Gitea);
        assert_eq!(of("CODEOWNERS", "https://git.example.com/github/app"), ForgeDialect::Unknown);
    }

    #[test]
    fn converts_a_pattern_or_refuses_it() {
        for (dialect, pattern, expected) in [
            (ForgeDialect::GitHub, "db/schema.sql", Some("db/schema.sql")),
            (ForgeDialect::GitLab, "db/schema.sql", Some("**/db/schema.sql")),
            (ForgeDialect::GitLab, "/db/", Some("/db/")),
            (ForgeDialect::Gitea, ".*", Some("/**/*")),
            (ForgeDialect::Gitea, r"web/src/.*\\.js", Some("/web/src/**/*.js")),
            (ForgeDialect::Gitea, r"docs/[^/]*\\.md", Some("/docs/*.md")),
            (ForgeDialect::Gitea, "go.mod", Some("/go?mod")),
            (ForgeDialect::Gitea, r"docs/(a|b)/.*", None),
            (ForgeDialect::Gitea, "web.*", None),
            (ForgeDialect::Unknown, "db/schema.sql", None),
            (ForgeDialect::Unknown, ".*", None),
            (ForgeDialect::Unknown, "/db/*.sql", Some("/db/*.sql")),
        ] {
            assert_eq!(dialect.convert(pattern).ok().as_deref(), expected, "{dialect:?} {pattern}");
        }
        assert!(may_overlap("/**/*", "/web/**/*.js") && !may_overlap("/web/**/*", "/docs/**/*"));
        assert!(!may_overlap("/**/*.go", "/**/*.js"));
    }
}
