//! Converts a CODEOWNERS file into owner rules, for `redlatch propose owners`. This module does no I/O.
//!
//! It reads the file as its forge does, and maps the accounts, teams and email addresses to persons.
//!
//! A line that GitHub skips is skipped with a warning. A line that a forge obeys is never dropped silently, because its
//! files would then lose their owners. If such a line cannot be converted, the caller refuses the import.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{OwnedTarget, OwnerRule, Owners, Text};
use redlatch_types::{Name, SubjectId};

use super::dialect::{ForgeDialect, may_overlap};

/// The keys, such as `@team`, are in lower case, because forges ignore their case.
pub(super) struct PersonsByHandle(BTreeMap<String, Vec<SubjectId>>);

/// The result of reading a CODEOWNERS file.
#[derive(Default)]
pub(super) struct CodeownersImport {
    pub(super) rules: Vec<OwnerRule>,
    pub(super) warnings: Vec<String>,
    /// The handles, patterns and GitLab sections that could not be converted, each with the number of the line where it
    /// first occurs. If this list is not empty, `rules` is incomplete.
    pub(super) unconverted: Vec<String>,
}

impl PersonsByHandle {
    /// Builds the map. `@anna` means the person `anna`, unless a mapping such as `@anna=ben,cleo` says otherwise.
    pub(super) fn new(persons: Vec<SubjectId>, mappings: &[String]) -> Result<PersonsByHandle, String> {
        let mut handles: BTreeMap<String, Vec<SubjectId>> = BTreeMap::new();
        for person in persons {
            handles.entry(format!("@{person}").to_lowercase()).or_default().push(person);
        }
        // If the names of two persons differ only in case, their handle is ambiguous. Drop it, so that it needs a
        // mapping.
        handles.retain(|_, namesakes| namesakes.len() == 1);
        let mut mapped: BTreeMap<String, Vec<SubjectId>> = BTreeMap::new();
        for mapping in mappings {
            let invalid = || format!("--map {mapping:?}: write it as @NAME=anna,ben");
            let (handle, names) = mapping.rsplit_once('=').filter(|(it, _)| is_handle(it)).ok_or_else(invalid)?;
            let members = mapped.entry(handle.to_lowercase()).or_default();
            for name in names.split_terminator(',') {
                members.push(name.trim().parse().map_err(|_| invalid())?);
            }
        }
        handles.extend(mapped);
        Ok(PersonsByHandle(handles))
    }
}

/// Whether a word has the form of an account, a team or an address.
fn is_handle(word: &str) -> bool {
    word.split_once('@').is_some_and(|(_, name)| !name.is_empty())
}

/// Converts each line of the file into a rule, in the file's order. A rule needs the approval of `approvals` owners, or
/// of all its owners if it has fewer than that.
pub(super) fn read(
    text: &str,
    dialect: ForgeDialect,
    handles: &PersonsByHandle,
    realm: &Name,
    approvals: u64,
) -> CodeownersImport {
    let mut import = CodeownersImport::default();
    let mut reported_handles = BTreeSet::new();
    for (number, line) in (1_u64..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let words = words(line);
        let Some((pattern, names)) = words.split_first() else { continue };
        // A line such as `[Section] @team` is a heading of GitLab. The paths below it inherit its owners, so skipping
        // the line would lose owners.
        if pattern.trim_start_matches('^').starts_with('[') && words.iter().any(|it| it.ends_with(']')) {
            import.unconverted.push(format!("a section of GitLab (line {number}; name the owners in each line)"));
            continue;
        }
        let pattern = &match dialect.convert(pattern) {
            Ok(converted) => converted,
            Err(why) => {
                import.unconverted.push(format!("the pattern {pattern} (line {number}; {why})"));
                continue;
            }
        };
        if let Some(flaw) = syntax_flaw(pattern, names) {
            if dialect == ForgeDialect::GitHub {
                import.warnings.push(format!("line {number} is skipped, as on GitHub: {flaw}"));
            } else {
                import.unconverted.push(format!("line {number} ({flaw})"));
            }
            continue;
        }
        let owned = Text::new(pattern).ok().map(OwnedTarget::Paths);
        let rule = owned.map(|owned| OwnerRule { realm: realm.clone(), owned, owners: Owners::new(0, []) });
        let Some(mut rule) = rule.filter(|it| it.validate().is_ok()) else {
            import.unconverted.push(format!("the pattern {pattern} (line {number}; write ? for an escaped character)"));
            continue;
        };
        let mut persons = BTreeSet::new();
        let mut are_all_mapped = true;
        for name in names {
            let members = handles.0.get(&name.to_lowercase());
            are_all_mapped &= members.is_some();
            if members.is_none() && reported_handles.insert(name.to_lowercase()) {
                import.unconverted.push(format!("{name} (line {number})"));
            }
            persons.extend(members.into_iter().flatten().cloned());
        }
        rule.owners = Owners::new(approvals.min(persons.len() as u64), persons);
        if are_all_mapped && !names.is_empty() && rule.owners.approvals < approvals {
            import.warnings.push(format!("line {number} has too few persons, so {pattern} needs {}", rule.owners));
        }
        let loses_files = |earlier: &OwnerRule| {
            earlier.owners != rule.owners
                && matches!(&earlier.owned, OwnedTarget::Paths(it) if may_overlap(it.as_str(), pattern))
        };
        if dialect == ForgeDialect::Gitea && import.rules.iter().any(loses_files) {
            let why =
                "on Gitea every matching line counts, and here only the last, so rewrite it as .github/CODEOWNERS";
            import.unconverted.push(format!("line {number}, which overlaps an earlier line ({why})"));
        }
        import.rules.push(rule);
    }
    import
}

/// The words of a line, without its comment. A backslash keeps a blank within a word.
fn words(line: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for part in line.split([' ', '\t']) {
        match words.last_mut().filter(|it| it.ends_with('\\')) {
            Some(word) => {
                word.pop();
                word.push(' ');
                word.push_str(part);
            }
            None if part.starts_with('#') => break,
            None if part.is_empty() => {}
            None => words.push(part.to_owned()),
        }
    }
    words
}

/// Returns the reason why GitHub would skip a line with this pattern and these owners, or `None` if it obeys the line.
fn syntax_flaw(pattern: &str, names: &[String]) -> Option<String> {
    if pattern.starts_with('!') || pattern.starts_with("\\#") {
        Some("a pattern cannot begin with ! or an escaped #".to_owned())
    } else if pattern.replace("\\[", "").contains('[') {
        Some("a pattern cannot have a range in [ ]".to_owned())
    } else {
        names.iter().find(|it| !is_handle(it)).map(|name| format!("{name} is no account, team or address"))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::id;
    use redlatch_types::records::PathRules;

    use super::*;

    fn import(lines: &[&str], mappings: &[&str], approvals: u64) -> CodeownersImport {
        let mappings = Vec::from_iter(mappings.iter().map(ToString::to_string));
        let handles = PersonsByHandle::new(vec![id("anna"), id("ben")], &mappings).expect("valid");
        read(&lines.join("\r\n"), ForgeDialect::GitHub, &handles, &id("demo"), approvals)
    }

    #[test]
    fn the_files_of_gitlab_and_gitea_keep_their_owners_or_are_refused() {
        let handles = PersonsByHandle::new(vec![id("anna"), id("ben")], &[]).expect("valid");
        let import = |dialect, text: &str| read(text, dialect, &handles, &id("demo"), 1);
        let owns = |dialect, text, file| PathRules::new(import(dialect, text).rules).rule_of(file).is_some();
        assert!(owns(ForgeDialect::GitLab, "db/schema.sql @anna", "api/db/schema.sql"));
        assert!(!owns(ForgeDialect::GitHub, "db/schema.sql @anna", "api/db/schema.sql"));
        assert!(
            owns(ForgeDialect::Gitea, ".* @anna", "code.txt")
                && owns(ForgeDialect::Gitea, ".* @anna", "src/deep/code.txt")
        );
        assert!(
            owns(ForgeDialect::Gitea, r"web/.*\\.js @anna", "web/a/b.js")
                && owns(ForgeDialect::Gitea, "web/.* @anna", "web/b")
        );
        for (dialect, text) in
            [(ForgeDialect::Gitea, ".* @anna\nweb/.* @ben"), (ForgeDialect::GitLab, "* @anna\n!/docs/")]
        {
            assert_eq!(import(dialect, text).unconverted.len(), 1, "{text}");
        }
    }

    #[test]
    fn each_file_gets_the_owners_that_github_gives_it() {
        let lines = [
            "\u{feff}# The shop",
            "*\t@Anna   @ben",
            "",
            "  *.sql @ben #and not @anna",
            "/pay/ @shop/money",
            "/pay/texts",
            "help/* ben@example.com",
            r"/old\ c#/ @anna",
            "!/pay/a @ben",
            "*.[ch] @ben",
            r"\#a @ben",
            "/pay/ ben",
        ];
        let import = import(&lines, &["@Shop/money=anna", "@shop/money=cleo", "ben@example.com=ben"], 1);
        assert!(import.unconverted.is_empty(), "{:?}", import.unconverted);
        assert_eq!(import.warnings.len(), 4);
        assert!(import.warnings[0].starts_with("line 9 is skipped"));
        let rules = PathRules::new(import.rules);
        for (path, owners) in [
            ("a.c", "1 of anna, ben"),
            ("db/a.sql", "1 of ben"),
            ("pay/a.sql", "1 of anna, cleo"),
            ("Pay/a", "1 of anna, ben"),
            ("pay/texts/en", "no owners"),
            ("help/a", "1 of ben"),
            ("help/a/b", "1 of anna, ben"),
            ("old c#/a", "1 of anna"),
        ] {
            assert_eq!(rules.rule_of(path).expect(path).owners.to_string(), owners, "{path}");
        }
    }

    #[test]
    fn names_all_that_it_cannot_map_and_each_line_that_gets_weaker() {
        let lines = ["/a @zoe @anna", "/b @Zoe anna@example.com", r"/\[id\]/ @anna", "[Back end] @anna"];
        let unconverted = import(&lines, &[], 1).unconverted;
        assert_eq!(unconverted[..2], ["@zoe (line 1)", "anna@example.com (line 2)"]);
        assert!(unconverted[2].contains("line 3") && unconverted[3].contains("section"));
        let warnings = import(&lines[..2], &["@zoe=", "anna@example.com="], 2).warnings;
        assert!(warnings[0].ends_with("/a needs 1 of anna") && warnings[1].ends_with("/b needs no owners"));
        for mapping in ["zoe=anna", "@zoe", "@zoe=anna ben"] {
            assert!(PersonsByHandle::new(Vec::new(), &[mapping.to_owned()]).is_err(), "{mapping}");
        }
    }
}
