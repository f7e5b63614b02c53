//! Reads a CODEOWNERS file as GitHub does, and maps its accounts, teams and addresses to persons. Pure.
//!
//! A line that GitHub skips gets a warning. A line that GitHub obeys is never dropped, because its files would then
//! lose their owners.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{Owned, OwnerRule, Owners, Text};
use redlatch_types::{Name, SubjectId};

/// The persons behind each name of the forge. The names are in lower case, because forges ignore their case.
pub(super) struct Handles(BTreeMap<String, Vec<SubjectId>>);

/// What a file says.
#[derive(Default)]
pub(super) struct Import {
    pub(super) rules: Vec<OwnerRule>,
    pub(super) warnings: Vec<String>,
    /// The names and patterns that have no counterpart, each with its first line. With any, the rules are incomplete.
    pub(super) unmapped: Vec<String>,
}

impl Handles {
    /// `@anna` is the person `anna`, unless a mapping such as `@anna=ben,cleo` says otherwise.
    pub(super) fn new(persons: Vec<SubjectId>, mappings: &[String]) -> Result<Handles, String> {
        let mut handles: BTreeMap<String, Vec<SubjectId>> = BTreeMap::new();
        for person in persons {
            handles.entry(format!("@{person}").to_lowercase()).or_default().push(person);
        }
        // Two persons whose names differ only in case need a mapping.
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
        Ok(Handles(handles))
    }
}

/// Whether a word has the form of an account, a team or an address.
fn is_handle(word: &str) -> bool {
    word.split_once('@').is_some_and(|(_, name)| !name.is_empty())
}

/// The rules of a file, in its order. Each needs `approvals` of its owners, or all if it has fewer.
pub(super) fn read(text: &str, handles: &Handles, realm: &Name, approvals: u64) -> Import {
    let mut import = Import::default();
    let mut unknown = BTreeSet::new();
    for (number, line) in (1_u64..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let words = words(line);
        let Some((pattern, names)) = words.split_first() else { continue };
        // On GitLab, the bare paths below such a heading have its owners.
        if pattern.trim_start_matches('^').starts_with('[') && words.iter().any(|it| it.ends_with(']')) {
            import.unmapped.push(format!("a section of GitLab (line {number}; name the owners in each line)"));
            continue;
        }
        if let Some(flaw) = syntax_flaw(pattern, names) {
            import.warnings.push(format!("line {number} is skipped, as on GitHub: {flaw}"));
            continue;
        }
        let owned = Text::new(pattern).ok().map(Owned::Paths);
        let rule = owned.map(|owned| OwnerRule { realm: realm.clone(), owned, owners: Owners::new(0, []) });
        let Some(mut rule) = rule.filter(|it| it.validate().is_ok()) else {
            import.unmapped.push(format!("the pattern {pattern} (line {number}; write ? for an escaped character)"));
            continue;
        };
        let mut persons = BTreeSet::new();
        let mut is_complete = true;
        for name in names {
            let members = handles.0.get(&name.to_lowercase());
            is_complete &= members.is_some();
            if members.is_none() && unknown.insert(name.to_lowercase()) {
                import.unmapped.push(format!("{name} (line {number})"));
            }
            persons.extend(members.into_iter().flatten().cloned());
        }
        rule.owners = Owners::new(approvals.min(persons.len() as u64), persons);
        if is_complete && !names.is_empty() && rule.owners.approvals < approvals {
            import.warnings.push(format!("line {number} has too few persons, so {pattern} needs {}", rule.owners));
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

/// Why GitHub skips a line.
fn syntax_flaw(pattern: &str, names: &[String]) -> Option<String> {
    if pattern.starts_with('!') || pattern.starts_with("\\#") {
        Some("a pattern cannot begin with ! or an escaped #".to_owned())
    } else if pattern.replace("\\[", "").contains('[') {
        Some("a pattern cannot have a range in [ ]".to_owned())
    } else {
        names.iter().find(|it| !is_handle(it)).map(|it| format!("{it} is no account, team or address"))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::id;
    use redlatch_types::records::PathRules;

    use super::*;

    fn import(lines: &[&str], mappings: &[&str], approvals: u64) -> Import {
        let mappings = Vec::from_iter(mappings.iter().map(ToString::to_string));
        let handles = Handles::new(vec![id("anna"), id("ben")], &mappings).expect("valid");
        read(&lines.join("\r\n"), &handles, &id("demo"), approvals)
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
        assert!(import.unmapped.is_empty(), "{:?}", import.unmapped);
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
        let unmapped = import(&lines, &[], 1).unmapped;
        assert_eq!(unmapped[..2], ["@zoe (line 1)", "anna@example.com (line 2)"]);
        assert!(unmapped[2].contains("line 3") && unmapped[3].contains("section"));
        let warnings = import(&lines[..2], &["@zoe=", "anna@example.com="], 2).warnings;
        assert!(warnings[0].ends_with("/a needs 1 of anna") && warnings[1].ends_with("/b needs no owners"));
        for mapping in ["zoe=anna", "@zoe", "@zoe=anna ben"] {
            assert!(Handles::new(Vec::new(), &[mapping.to_owned()]).is_err(), "{mapping}");
        }
    }
}
