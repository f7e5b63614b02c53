//! `redlatch-old-tests` finds out whether a change removes, changes or skips an old test.
//!
//! ```text
//!   two listings of git ─▶ TestFiles ─▶ next_blob, supply ─▶ weakened: a sentence for persons, or none
//! ```
//!
//! Runners sign the result, and verifiers compute it again. The crate does no I/O and runs no test. What it does not
//! understand counts as weakened. docs/guides/tests.md lists the rules, and what they cannot see.

#![forbid(unsafe_code)]

mod paths;
mod source;
mod syntax;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use source::Comparison;
use syntax::Language;

/// Most bytes of a test file that is compared.
pub const FILE_BYTES_MAX: u64 = 1 << 20;
/// Most bytes of all files that are compared.
const BYTES_MAX: usize = 16 << 20;
/// Most files that are read, and most files that are moved.
const FILES_MAX: usize = 2_000;
/// With how many added files a removed one is compared.
const MOVES_TRIED_MAX: usize = 4;

/// An entry of `git ls-tree`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct File<'a> {
    mode: &'a str,
    id: &'a str,
    path: &'a [u8],
}

/// Files by path.
type Tree<'a> = BTreeMap<String, File<'a>>;

fn tree(listing: &[u8]) -> Option<Tree<'_>> {
    let entries = listing.split(|it| *it == 0).filter(|it| !it.is_empty());
    let files = entries.map(|entry| {
        let (head, path) = entry.split_at(entry.iter().position(|it| *it == b'\t')?);
        let (mut fields, path) = (str::from_utf8(head).ok()?.split(' '), &path[1..]);
        let (mode, id) = (fields.next()?, fields.nth(1)?);
        let name = str::from_utf8(path).map_or_else(|_| path.escape_ascii().to_string(), str::to_owned);
        Some((name, File { mode, id, path }))
    });
    files.collect()
}

/// The test files of a base and of a candidate.
pub struct TestFiles<'a> {
    old: Tree<'a>,
    new: Tree<'a>,
    is_test: &'a (dyn Fn(&str) -> bool + Sync),
    /// The test paths that differ.
    changed: Vec<String>,
    /// Ids of the blobs that are still to be read.
    unread: Vec<&'a str>,
    /// The blobs that are text, with `\n` as the end of each line.
    texts: BTreeMap<&'a str, String>,
    bytes: usize,
}

impl<'a> TestFiles<'a> {
    /// Reads what `git ls-tree -r -z` prints for the base and for the candidate. `None` if a listing is malformed.
    pub fn new(old: &'a [u8], new: &'a [u8], is_test: &'a (dyn Fn(&str) -> bool + Sync)) -> Option<TestFiles<'a>> {
        let (old, new) = (tree(old)?, tree(new)?);
        let all = old.keys().chain(new.keys().filter(|it| !old.contains_key(*it)));
        let changed = Vec::from_iter(all.filter(|it| old.get(*it) != new.get(*it) && is_test(it)).cloned());
        let compared =
            changed.iter().filter(|it| paths::language(it).is_some() || old.contains_key(*it) && new.contains_key(*it));
        let files = compared.take(FILES_MAX).flat_map(|it| old.get(it).into_iter().chain(new.get(it)));
        // Links and submodules have no text.
        let unread = files.filter(|it| it.mode.starts_with("100")).map(|it| it.id).collect();
        Some(TestFiles { old, new, is_test, changed, unread, texts: BTreeMap::new(), bytes: 0 })
    }

    /// Whether the base has a test file.
    pub fn has_old_tests(&self) -> bool {
        self.old_tests_in("").next().is_some()
    }

    /// Input for `git update-index -z --index-info` that gives the candidate exactly the base's test files.
    pub fn restoring_input(&self) -> Vec<u8> {
        let line = |mode: &str, it: &File| [format!("{mode} {}\t", it.id).as_bytes(), it.path, b"\0"].concat();
        let removed = self.changed.iter().filter_map(|it| self.new.get(it)).map(|it| line("0", it));
        let restored = self.changed.iter().filter_map(|it| self.old.get(it)).map(|it| line(it.mode, it));
        removed.chain(restored).flatten().collect()
    }

    /// The id of a blob that [`TestFiles::weakened`] needs. The caller supplies it unless it exceeds [`FILE_BYTES_MAX`].
    pub fn next_blob(&mut self) -> Option<&'a str> {
        self.unread.pop().filter(|_| self.bytes < BYTES_MAX)
    }

    /// Takes the content of a blob.
    pub fn supply(&mut self, id: &'a str, content: &[u8]) {
        self.bytes += content.len();
        if let Some(text) = str::from_utf8(content).ok().filter(|it| !it.contains('\0')) {
            self.texts.insert(id, text.replace("\r\n", "\n"));
        }
    }

    /// Names the first old test that the candidate removes, changes or can skip.
    pub fn weakened(&self) -> Option<String> {
        let (old, mut added): (Vec<&String>, Vec<&String>) =
            self.changed.iter().partition(|it| self.old.contains_key(*it));
        if old.len() > FILES_MAX {
            return Some(format!("more than {FILES_MAX} old test files have changed"));
        }
        if let Some(found) = added.iter().find_map(|it| Some(format!("{it} {}", self.configures(it)?))) {
            return Some(found);
        }
        for path in old {
            let found = match self.new.contains_key(path) {
                true => self.compare(path, path).map(|it| format!("{path} {it}")),
                false => self.take_move(path, &mut added).err(),
            };
            if found.is_some() {
                return found;
            }
        }
        added.iter().find_map(|it| Some(format!("{it} {}", self.switches_off(it)?)))
    }

    fn old_tests_in<'s>(&'s self, folder: &'s str) -> impl Iterator<Item = &'s String> {
        let from = self.old.range(folder.to_owned()..).map(|(path, _)| path);
        from.take_while(move |it| it.starts_with(folder)).filter(|it| (self.is_test)(it))
    }

    fn text(&self, tree: &Tree<'_>, path: &str) -> Result<&str, String> {
        let file = tree.get(path).filter(|it| it.mode.starts_with("100"));
        let text = file.and_then(|it| self.texts.get(it.id)).map(String::as_str);
        text.ok_or_else(|| "is binary or too large to compare".to_owned())
    }

    /// How the candidate's file at `to` is weaker than the base's file at `from`.
    fn compare(&self, from: &str, to: &str) -> Option<String> {
        let (old, new) = (self.old.get(from)?, self.new.get(to)?);
        if old.mode != new.mode {
            return Some("has another mode".to_owned());
        }
        if old.id == new.id {
            return None;
        }
        let (old, new) = match (self.text(&self.old, from), self.text(&self.new, to)) {
            (Ok(old), Ok(new)) => (old, new),
            (Err(why), _) | (_, Err(why)) => return Some(why),
        };
        let Some(language) = paths::language(from) else {
            let lines = |text| str::lines(text).map(str::trim_end).filter(|it| !it.is_empty());
            let is_json = paths::stem(from).1 == "json";
            let json = |text| Some(syntax::flat(&syntax::parse(text, Language::JavaScript).filter(|_| is_json)?, None));
            let is_same = lines(old).eq(lines(new)) || json(old).is_some_and(|it| Some(it) == json(new));
            return (!is_same).then(|| "has changed".to_owned());
        };
        let comparison = Comparison { language, is_moved: from != to };
        match language {
            // A class has the name of its file.
            Language::Java => comparison.weakened(&old.replace(paths::stem(from).0, paths::stem(to).0), new),
            _ => comparison.weakened(old, new),
        }
    }

    /// Takes the added file to which an old one has moved. The error is the sentence about the old one.
    fn take_move(&self, from: &str, added: &mut Vec<&String>) -> Result<(), String> {
        let id = |tree: &Tree<'a>, path: &str| tree.get(path).map(|it| it.id);
        let distance = |to: &str| {
            (
                id(&self.old, from) != id(&self.new, to),
                paths::split(from).1 != paths::split(to).1,
                !paths::keeps_marks(from, to),
            )
        };
        let mut nearest = Vec::from_iter(added.iter().enumerate().map(|(at, to)| (distance(to), at)));
        nearest.sort_unstable();
        let mut found = None;
        for ((_, has_other_name, _), at) in nearest.into_iter().take(MOVES_TRIED_MAX) {
            let to = added[at];
            match self.compare(from, to) {
                None if self.stays_collected(from, to) => {
                    added.remove(at);
                    return Ok(());
                }
                None => found = found.or(Some(format!("{from} has moved to {to}, where it may no longer run"))),
                Some(how) if !has_other_name => found = found.or(Some(format!("{from}, moved to {to}, {how}"))),
                Some(_) => {}
            }
        }
        Err(found.unwrap_or_else(|| format!("{from} is removed")))
    }

    /// Whether the usual tools find a file at its new path too.
    fn stays_collected(&self, from: &str, to: &str) -> bool {
        let ((old_folder, _), (folder, name)) = (paths::split(from), paths::split(to));
        let (old_root, root, language) = (paths::root(from), paths::root(to), paths::language(from));
        let is_root_renamed = old_folder.strip_prefix(old_root) == folder.strip_prefix(root)
            && self.new.range(old_root.to_owned()..).next().is_none_or(|(it, _)| !it.starts_with(old_root));
        let has_peer =
            || self.old_tests_in(folder).any(|it| paths::split(it).0 == folder && paths::keeps_marks(from, it));
        let is_package = || {
            let mut folders = to.match_indices('/').filter(|(at, _)| *at >= root.len());
            folders.all(|(at, _)| self.new.contains_key(&format!("{}/__init__.py", &to[..at])))
        };
        // pytest searches all folders, but unittest searches only packages, and mocha and cargo only one folder.
        let is_searched = || match language {
            Some(Language::Python) => {
                is_package() || self.text(&self.old, from).is_ok_and(|it| !it.contains("TestCase"))
            }
            Some(Language::JavaScript) => {
                let is_of_mocha = matches!(root.rsplit('/').nth(1), Some("test" | "spec"));
                (name.contains(".test.") || name.contains(".spec.")) && !is_of_mocha
                    || root.ends_with("__tests__/")
                    || has_peer()
            }
            Some(Language::Rust) => folder == root || has_peer(),
            Some(Language::Go | Language::Java) => true,
            None => old_folder.rsplit('/').nth(1) == folder.rsplit('/').nth(1),
        };
        let is_same_root = old_root == root || language == Some(Language::Go);
        paths::keeps_marks(from, to)
            && (old_folder == folder
                || is_root_renamed && self.is_root_found(from, to)
                || is_same_root && is_searched())
    }

    /// Whether tools find a folder of tests at its new place. Some look only for a fixed name beside their manifest.
    fn is_root_found(&self, from: &str, to: &str) -> bool {
        let (old_root, root, language) = (paths::root(from), paths::root(to), paths::language(from));
        let is_beside = |name: &str, manifests: &str| {
            let project = root.strip_suffix(name).filter(|it| it.is_empty() || it.ends_with('/'));
            project.is_some_and(|it| manifests.split(' ').any(|file| self.new.contains_key(&format!("{it}{file}"))))
        };
        match language {
            Some(Language::Rust) => is_beside("tests/", "Cargo.toml"),
            Some(Language::Java) => is_beside("src/test/", "pom.xml build.gradle build.gradle.kts"),
            Some(Language::JavaScript) => {
                old_root.rsplit('/').nth(1).is_some_and(|it| is_beside(&format!("{it}/"), "package.json"))
            }
            Some(Language::Python | Language::Go) | None => true,
        }
    }

    /// How an added file changes the way in which the old tests of its folder run.
    fn configures(&self, path: &str) -> Option<String> {
        let (folder, name) = paths::split(path);
        if paths::is_settings(path) {
            if paths::is_data(folder) {
                return None;
            }
            let folder = if name == "go.mod" { folder } else { paths::root(path) };
            let is_affected = |it: &String| !it.contains("testdata/") && self.new.contains_key(it);
            return self
                .old_tests_in(folder)
                .any(is_affected)
                .then(|| "is new, and can switch off old tests".to_owned());
        }
        let language = paths::language(path).filter(|_| matches!(name, "conftest.py" | "__init__.py"))?;
        self.old_tests_in(folder).next()?;
        let comparison = Comparison { language, is_moved: false };
        self.text(&self.new, path).map_or_else(Some, |it| comparison.weakened("", it))
    }

    /// How an added file can switch off old tests that run in the same process.
    fn switches_off(&self, path: &str) -> Option<String> {
        let (language, (folder, _)) = (paths::language(path)?, paths::split(path));
        let is_affected = |it: &String| match language {
            Language::Go => paths::split(it).0 == folder,
            // Cargo starts a process for each file.
            Language::Rust => false,
            _ => paths::language(it) == Some(language),
        };
        let comparison = Comparison { language, is_moved: false };
        let found = self.text(&self.new, path).map_or_else(Some, |it| comparison.switches_off(it))?;
        self.old_tests_in("").any(is_affected).then_some(found)
    }
}
