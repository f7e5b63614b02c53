//! Finds likely typing mistakes in a proposed rule: file patterns and ref prefixes that match nothing in the repository
//! today.

use std::path::Path;
use std::time::Duration;

use redlatch_link::spelling::plain_pattern;
use redlatch_types::pattern::Pattern;
use redlatch_types::records::{ResourceScope, TAGS};

use crate::client::Client;
use crate::clone;
use crate::git::{Git, full_ref, listed_refs};
use crate::in_force::InForce;

const BRANCHES: &str = "refs/heads/";
/// How long each call of git may delay a proposal.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The patterns and prefixes that a person has typed for one rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RulePatterns {
    pub(crate) repository: String,
    /// Names the rule in a warning, such as `check test`.
    pub(crate) name: String,
    /// Prefixes of ref names, either short (`main`) or full (`refs/heads/main`).
    pub(crate) prefixes: Vec<String>,
    /// Those of `prefixes` that are in force already, and need not match.
    pub(crate) old_prefixes: Vec<String>,
    /// Patterns of files and folders.
    pub(crate) patterns: Vec<String>,
    /// Whether the patterns match in any letter case.
    pub(crate) ignores_case: bool,
    /// Whether the rule restricts what it matches. Otherwise it permits that.
    pub(crate) is_guard: bool,
}

impl RulePatterns {
    /// The definition with the ref prefix of `scope`. `None` if the scope is not about git refs.
    pub(crate) fn of_scope(name: &str, scope: &ResourceScope) -> Option<RulePatterns> {
        let prefix = scope.ref_prefix.to_string();
        prefix.starts_with("refs/").then(|| RulePatterns {
            repository: scope.repository.to_string(),
            name: name.to_owned(),
            prefixes: vec![prefix],
            ..RulePatterns::default()
        })
    }

    /// Returns a sentence for each prefix and pattern that matches nothing in the repository at `address`. The refs are
    /// listed at `address`, but the files are read from the objects of the local repository `git`. `None` if git cannot
    /// list refs or files.
    pub(crate) fn unmatched(&self, git: &Git, address: &str) -> Option<Vec<String>> {
        let mut prefixes = Vec::from_iter(self.prefixes.iter().map(|it| full_ref(it)));
        // Skip a prefix that covers all branches or all tags, because it cannot be misspelt.
        prefixes.retain(|prefix| !BRANCHES.starts_with(prefix) && prefix != TAGS);
        if prefixes.iter().all(|it| self.old_prefixes.contains(it)) && self.patterns.is_empty() {
            return Some(Vec::new());
        }
        let unmatched = self.compare(&prefixes, git, address)?;
        Some(Vec::from_iter(unmatched.iter().map(|it| format!("{}: {it}", self.name))))
    }

    fn compare(&self, prefixes: &[String], git: &Git, address: &str) -> Option<Vec<String>> {
        let listed = git.for_remote().line(&["ls-remote", "--symref", "--end-of-options", address]).ok()?;
        let refs = listed_refs(listed.as_bytes());
        let mut unmatched = Vec::new();
        // In a repository without a branch, every name is for the future.
        if refs.keys().all(|it| !it.starts_with(BRANCHES)) {
            return Some(unmatched);
        }
        let first_match = |prefix: &str| refs.keys().map(String::as_str).find(|it| it.starts_with(prefix));
        for prefix in
            prefixes.iter().filter(|prefix| first_match(prefix).is_none() && !self.old_prefixes.contains(prefix))
        {
            let tags = prefix.replacen(BRANCHES, TAGS, 1);
            let advice = first_match(&tags).map(|_| format!("; {tags:?} would match a tag"));
            unmatched.push(format!("no ref begins with {prefix:?} today{}", advice.unwrap_or_default()));
        }
        if self.patterns.is_empty() {
            return Some(unmatched);
        }
        // Test the patterns on one ref: the default branch if a prefix covers it, or else the first ref that a prefix
        // matches, or else the default branch anyway.
        let default = listed.lines().find_map(|line| line.strip_prefix("ref: ")?.strip_suffix("\tHEAD"));
        let is_covered = |name: &&str| prefixes.iter().any(|it| name.starts_with(it));
        let covered_ref = default.filter(is_covered).or_else(|| prefixes.iter().find_map(|it| first_match(it)));
        let Some(branch) = covered_ref.or(default) else { return Some(unmatched) };
        let tip = hex::encode(refs.get(branch)?);
        let files = git.run(&["ls-tree", "-r", "-z", "--name-only", "--full-tree", &tip]).ok()?;
        unmatched.extend(self.unmatched_patterns(&String::from_utf8_lossy(&files), branch));
        Some(unmatched)
    }

    /// Returns a sentence for each pattern that matches no file of `branch`. `files` lists the paths, each followed by a
    /// zero byte.
    fn unmatched_patterns(&self, files: &str, branch: &str) -> Vec<String> {
        let fold_case = |text: &str| {
            if self.ignores_case { text.to_lowercase() } else { text.to_owned() }
        };
        let files = fold_case(files);
        let matches = |pattern: &str| {
            // A pattern may name a folder or a file.
            let texts = [format!("{pattern}/**"), pattern.to_owned()];
            let mut patterns = texts.iter().filter_map(|it| Pattern::new(&fold_case(it)).ok());
            patterns.any(|compiled| files.split_terminator('\0').any(|file| compiled.matches(file)))
        };
        let patterns = self.patterns.iter().map(|it| plain_pattern(it));
        let describe = |pattern: &str| {
            let anywhere = format!("**/{pattern}");
            let advice = matches(&anywhere).then(|| format!("; {anywhere:?} would match in every folder"));
            format!("{pattern:?} matches no file on {branch} today{}", advice.unwrap_or_default())
        };
        patterns.filter(|it| !matches(it)).map(describe).collect()
    }
}

impl Client {
    /// Returns a sentence for each repository, prefix and pattern of a guard that matches nothing today. Tells the user
    /// of the same in the other `definitions`.
    pub(crate) fn unmatched_guards(
        &self,
        rules: &InForce,
        definitions: impl IntoIterator<Item = RulePatterns>,
    ) -> Vec<String> {
        let mut of_guards = Vec::new();
        for definition in definitions {
            match self.unmatched(rules, &definition) {
                Some(unmatched) if definition.is_guard => of_guards.extend(unmatched),
                Some(unmatched) => {
                    unmatched.iter().for_each(|sentence| self.reporter().notice(format!("note: {sentence}")))
                }
                None => self.reporter().notice(format!(
                    "warning: {}: cannot tell what it matches today: that needs a current clone",
                    definition.name
                )),
            }
        }
        of_guards
    }

    /// Like [`RulePatterns::unmatched`]. Finds nothing in a repository whose address this client does not know.
    fn unmatched(&self, rules: &InForce, definition: &RulePatterns) -> Option<Vec<String>> {
        let RulePatterns { name, repository, .. } = definition;
        let Ok(repository) = rules.named_repository(repository) else {
            return Some(vec![format!("{name}: no git gate has a repository {repository:?} today")]);
        };
        let Some(address) = &clone::address_to_read(self, rules, &repository) else {
            return Some(Vec::new());
        };
        // Read the files from the repository itself if it is local, and otherwise from the caller's clone.
        let (folder, address) = if Path::new(address).is_dir() { (&address[..], ".") } else { (".", &address[..]) };
        definition.unmatched(&Git::in_folder(Path::new(folder)).within(LOOKUP_TIMEOUT), address)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    /// A repository with the branch `main`, the tag `v1` and the file `src/Pay/a.sql`.
    pub(crate) fn repository(folder: &Path) -> Git {
        let git = Git::init(folder, ObjectFormat::Sha1).expect("a repository");
        std::fs::create_dir_all(folder.join("src/Pay")).expect("a folder");
        std::fs::write(folder.join("src/Pay/a.sql"), "a").expect("a file");
        for line in ["checkout -b main", "add .", "-c user.name=a -c user.email=a@b commit -m a", "tag v1"] {
            git.run(&Vec::from_iter(line.split(' '))).expect(line);
        }
        git
    }

    #[test]
    fn names_what_matches_nothing_and_what_would_match() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = repository(folder.path());
        let mut definition = RulePatterns {
            repository: "demo".to_owned(),
            name: "x".to_owned(),
            prefixes: ["main", "v", "refs/tags/"].map(str::to_owned).to_vec(),
            patterns: ["./src/", "*.sql", "src/pay"].map(str::to_owned).to_vec(),
            ..RulePatterns::default()
        };
        let expected = [
            r#"x: no ref begins with "refs/heads/v" today; "refs/tags/v" would match a tag"#,
            r#"x: "*.sql" matches no file on refs/heads/main today; "**/*.sql" would match in every folder"#,
            r#"x: "src/pay" matches no file on refs/heads/main today"#,
        ];
        assert_eq!(definition.unmatched(&git, ".").expect("readable"), expected);
        definition.ignores_case = true;
        assert_eq!(definition.unmatched(&git, ".").expect("readable"), expected[..2]);
        assert_eq!(definition.unmatched(&git, "./none"), None);
    }
}
