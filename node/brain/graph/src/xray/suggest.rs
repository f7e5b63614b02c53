//! Suggests new blocks for `View::xray`, by grouping the source files that are in no block.
//!
//! Files with the same *home* folder form a group. A file's home is the nearest package around it, such as a folder
//! with a `Cargo.toml`. Outside of packages, it is the outermost folder whose name is not generic like `src`. A group
//! that has only tests joins the group to which most of its references go.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::Block;
use redlatch_brain_model::report::Suggestion;

use crate::kinds::{self, FileRole, folder};
use crate::snapshot::FileId;
use crate::view::View;
use crate::words::quoted;

/// The file that makes a folder a package, and the usual command for its tests.
const MANIFESTS: [(&str, &str); 8] = [
    ("Cargo.toml", "cargo test"),
    ("go.mod", "go test ./..."),
    ("package.json", "npm test"),
    ("pyproject.toml", "python3 -m pytest"),
    ("setup.py", "python3 -m pytest"),
    ("pom.xml", "mvn test"),
    ("build.gradle", "gradle test"),
    ("build.gradle.kts", "gradle test"),
];
/// Generic folder names, which say nothing about the code inside.
const CONTAINERS: [&str; 12] =
    ["src", "lib", "pkg", "cmd", "internal", "modules", "packages", "main", "java", "com", "org", "io"];
/// The length at which a suggested name is cut. This leaves room to append a number, and the name of a check.
const NAME_BYTES_MAX: usize = 40;

#[derive(Default)]
struct Group<'a> {
    /// Its own folder, then those of the tests that have joined it.
    folders: Vec<&'a str>,
    files: BTreeSet<FileId>,
}

/// Suggests a block for each group of `unowned` files, the largest group first. `uses` lists, for each file of the
/// snapshot, the files that it uses.
pub(super) fn suggestions(
    view: View<'_>,
    unowned: &[FileId],
    uses: &[Vec<FileId>],
    ratified: &[Block],
) -> Vec<Suggestion> {
    let homes: Vec<&str> = view.snapshot.files().iter().map(|it| home(view, &it.path)).collect();
    let mut groups = BTreeMap::<&str, Group<'_>>::new();
    // Skip paths with control characters, backslashes or wildcards: the suggested command could not show them
    // faithfully.
    let is_plain = |path: &str| !path.contains(|it: char| it.is_control() || "\\*?".contains(it));
    for file in unowned.iter().copied().filter(|it| is_plain(view.path(*it))) {
        let home = homes[file];
        groups.entry(home).or_insert_with(|| Group { folders: vec![home], ..Group::default() }).files.insert(file);
    }
    let is_tests = |group: &Group<'_>| group.files.iter().all(|it| view.snapshot.files()[*it].role == FileRole::Test);
    let test_homes = Vec::from_iter(groups.iter().filter(|(_, group)| is_tests(group)).map(|(home, _)| *home));
    for tests in test_homes {
        let mut used = references(uses, &groups[tests], &homes);
        used.remove(tests);
        let all: usize = used.values().sum();
        let has_code = |home: &str| groups.get(home).is_some_and(|group| !is_tests(group));
        // The tests join a group only if it has code, and gets more than two thirds of their outgoing references.
        let tested = used.into_iter().find(|&(home, count)| 3 * count > 2 * all && has_code(home));
        if let Some((tested, _)) = tested
            && let Some(joining) = groups.remove(tests)
        {
            let group = groups.entry(tested).or_default();
            group.folders.extend(joining.folders);
            group.files.extend(joining.files);
        }
    }
    let mut groups: Vec<Group<'_>> = groups.into_values().collect();
    groups.sort_by_key(|it| Reverse(it.files.len()));
    let mut taken = ratified.iter().map(|it| it.name.clone()).collect();
    groups.iter().map(|it| suggestion(view, it, uses, &homes, &mut taken)).collect()
}

/// The entry of `MANIFESTS` for `folder`. Returns `None` if the folder is not a package.
fn manifest(view: View<'_>, folder: &str) -> Option<(&'static str, &'static str)> {
    let has_file = |name: &str| kinds::join(folder, name).is_some_and(|path| view.snapshot.find(&path).is_some());
    MANIFESTS.into_iter().find(|(name, _)| has_file(name))
}

/// `a` and `a/b` for `a/b/c`.
fn folders_above(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(move |(slash, _)| &path[..slash])
}

/// The folder of a file's group.
fn home<'a>(view: View<'_>, path: &'a str) -> &'a str {
    if let Some(package) = folders_above(path).rfind(|it| manifest(view, it).is_some()) {
        return package;
    }
    folders_above(path).find(|it| !CONTAINERS.contains(&kinds::file_name(it))).unwrap_or(folder(path))
}

/// How many of a group's references go to each group.
fn references<'a>(uses: &[Vec<FileId>], group: &Group<'_>, homes: &[&'a str]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for used in group.files.iter().flat_map(|it| &uses[*it]) {
        *counts.entry(homes[*used]).or_default() += 1;
    }
    counts
}

fn suggestion(
    view: View<'_>,
    group: &Group<'_>,
    uses: &[Vec<FileId>],
    homes: &[&str],
    taken: &mut BTreeSet<String>,
) -> Suggestion {
    let top = group.folders[0];
    let name = free_name(top, taken);
    let paths = patterns(view, group, homes);
    let used = references(uses, group, homes);
    let inside: usize = group.folders.iter().filter_map(|it| used.get(it)).sum();
    let package = manifest(view, top);
    let kind = package.map_or("a folder".to_owned(), |(file, _)| format!("a package by its {file}"));
    let tests = if group.folders.len() > 1 { ", with the tests that use it" } else { "" };
    let reason = match used.values().sum::<usize>() {
        0 => format!("{kind}{tests}"),
        all => format!("{kind}{tests}; {} % of its references stay inside", 100 * inside / all),
    };
    let check = match package {
        Some((_, test)) if !top.is_empty() => {
            format!("cd {} && {test}", quoted(&format!("./{top}")))
        }
        _ => manifest(view, "").map_or("make test", |(_, test)| test).to_owned(),
    };
    let options: String = paths.iter().map(|it| format!(" --path={}", quoted(it))).collect();
    let command = format!("redlatch block ratify {name}{options} --check={}", quoted(&format!("test={check}")));
    Suggestion { name, paths, files: u32::try_from(group.files.len()).unwrap_or(u32::MAX), reason, command }
}

/// A short list of patterns that cover the group's files, and no source file of another group or block.
///
/// A file gets the outermost folder in its home that holds no such foreign file. Failing that, it gets `*.EXTENSION` in
/// its own folder, or its exact path if that pattern would match a foreign file.
fn patterns(view: View<'_>, group: &Group<'_>, homes: &[&str]) -> Vec<String> {
    let files = view.snapshot.files();
    let others = files
        .iter()
        .enumerate()
        .filter(|(id, it)| matches!(it.role, FileRole::Code | FileRole::Test) && !group.files.contains(id));
    let mut foreign_folders = BTreeSet::from([""]);
    let mut foreign_kinds = BTreeSet::new();
    for path in others.map(|(_, file)| file.path.as_str()) {
        foreign_folders.extend(folders_above(path));
        foreign_kinds.insert((folder(path), kinds::extension(path)));
    }
    let pattern = |file: &FileId| {
        let path = files[*file].path.as_str();
        let kind = (folder(path), kinds::extension(path));
        match folders_above(path).find(|it| it.len() >= homes[*file].len() && !foreign_folders.contains(it)) {
            Some(own) => own.to_owned(),
            None if foreign_kinds.contains(&kind) => path.to_owned(),
            None => {
                let (parent, extension) = kind;
                kinds::join(parent, &format!("*.{extension}")).unwrap_or_default()
            }
        }
    };
    Vec::from_iter(group.files.iter().map(pattern).collect::<BTreeSet<_>>())
}

/// Chooses a block name that the journal accepts and that is not in `taken`, and adds it to `taken`. The name uses as
/// few of the folder's last parts as possible. If even the whole path is taken, a number is appended.
fn free_name(folder: &str, taken: &mut BTreeSet<String>) -> String {
    let spelled = |text: &str| {
        let lower = text.to_lowercase();
        let words = lower.split(|it: char| !it.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let mut name = Vec::from_iter(words).join("-");
        name.truncate(NAME_BYTES_MAX);
        if name.is_empty() { "top".to_owned() } else { name }
    };
    let endings = folder.rmatch_indices('/').map(|(slash, _)| &folder[slash..]).chain([folder]).map(spelled);
    let numbered = (2..).map(|number| format!("{}-{number}", spelled(folder)));
    endings.chain(numbered).find(|it| taken.insert(it.clone())).unwrap_or_default()
}
