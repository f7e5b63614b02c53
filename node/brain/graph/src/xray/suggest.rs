//! Suggests new blocks for `View::block_report`, by grouping the source files that are in no block.
//!
//! Files are grouped by folder (see `group_folder`). A group that has only tests joins the group to which most of its
//! references go.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::Block;
use redlatch_brain_model::report::Suggestion;

use crate::kinds::{self, FileRole, folder};
use crate::snapshot::FileId;
use crate::view::View;
use crate::words::quoted;

#[derive(Clone, Copy)]
struct PackageKind {
    /// The file that makes a folder a package.
    manifest: &'static str,
    test_command: &'static str,
}

const PACKAGE_KINDS: [PackageKind; 8] = [
    PackageKind { manifest: "Cargo.toml", test_command: "cargo test" },
    PackageKind { manifest: "go.mod", test_command: "go test ./..." },
    PackageKind { manifest: "package.json", test_command: "npm test" },
    PackageKind { manifest: "pyproject.toml", test_command: "python3 -m pytest" },
    PackageKind { manifest: "setup.py", test_command: "python3 -m pytest" },
    PackageKind { manifest: "pom.xml", test_command: "mvn test" },
    PackageKind { manifest: "build.gradle", test_command: "gradle test" },
    PackageKind { manifest: "build.gradle.kts", test_command: "gradle test" },
];
/// Generic folder names, which say nothing about the code inside.
const GENERIC_FOLDERS: [&str; 12] =
    ["src", "lib", "pkg", "cmd", "internal", "modules", "packages", "main", "java", "com", "org", "io"];
/// The length at which a suggested name is cut. This leaves room to append a number, and the name of a check.
const NAME_BYTES_MAX: usize = 40;

#[derive(Default)]
struct FileGroup<'a> {
    /// Its own folder, then those of the tests that have joined it.
    folders: Vec<&'a str>,
    files: BTreeSet<FileId>,
}

/// Suggests a block for each group of files, the largest group first. `uses` lists, for each file of the snapshot, the
/// files that it uses.
pub(super) fn suggestions(
    view: View<'_>,
    outside_blocks: &[FileId],
    uses: &[Vec<FileId>],
    ratified: &[Block],
) -> Vec<Suggestion> {
    let group_folders: Vec<&str> = view.snapshot.files().iter().map(|it| group_folder(view, &it.path)).collect();
    let mut groups = BTreeMap::<&str, FileGroup<'_>>::new();
    // Skip paths with control characters, backslashes or wildcards: the suggested command could not show them
    // faithfully.
    let is_plain = |path: &str| !path.contains(|letter: char| letter.is_control() || "\\*?".contains(letter));
    for file in outside_blocks.iter().copied().filter(|it| is_plain(view.path(*it))) {
        let own_folder = group_folders[file];
        groups
            .entry(own_folder)
            .or_insert_with(|| FileGroup { folders: vec![own_folder], ..FileGroup::default() })
            .files
            .insert(file);
    }
    let is_tests =
        |group: &FileGroup<'_>| group.files.iter().all(|file| view.snapshot.files()[*file].role == FileRole::Test);
    let test_folders =
        Vec::from_iter(groups.iter().filter(|(_, group)| is_tests(group)).map(|(own_folder, _)| *own_folder));
    for tests in test_folders {
        let mut used = references(uses, &groups[tests], &group_folders);
        used.remove(tests);
        let all: usize = used.values().sum();
        let has_code = |own_folder: &str| groups.get(own_folder).is_some_and(|group| !is_tests(group));
        // The tests join a group only if it has code, and gets more than two thirds of their outgoing references.
        let tested = used.into_iter().find(|&(own_folder, count)| 3 * count > 2 * all && has_code(own_folder));
        if let Some((tested, _)) = tested
            && let Some(joining) = groups.remove(tests)
        {
            let group = groups.entry(tested).or_default();
            group.folders.extend(joining.folders);
            group.files.extend(joining.files);
        }
    }
    let mut groups: Vec<FileGroup<'_>> = groups.into_values().collect();
    groups.sort_by_key(|it| Reverse(it.files.len()));
    let mut taken = ratified.iter().map(|it| it.name.clone()).collect();
    groups.iter().map(|group| suggestion(view, group, uses, &group_folders, &mut taken)).collect()
}

/// `None` if the folder is not a package.
fn package_kind(view: View<'_>, folder: &str) -> Option<PackageKind> {
    let has_file = |name: &str| kinds::join(folder, name).is_some_and(|path| view.snapshot.find(&path).is_some());
    PACKAGE_KINDS.into_iter().find(|kind| has_file(kind.manifest))
}

/// `a` and `a/b` for `a/b/c`.
fn folders_above(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(move |(slash, _)| &path[..slash])
}

/// The nearest package around a file, or else the outermost folder whose name is not generic like `src`.
fn group_folder<'a>(view: View<'_>, path: &'a str) -> &'a str {
    if let Some(package) = folders_above(path).rfind(|it| package_kind(view, it).is_some()) {
        return package;
    }
    folders_above(path).find(|folder| !GENERIC_FOLDERS.contains(&kinds::file_name(folder))).unwrap_or(folder(path))
}

/// How many of a group's references go to each group.
fn references<'a>(uses: &[Vec<FileId>], group: &FileGroup<'_>, group_folders: &[&'a str]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for used in group.files.iter().flat_map(|it| &uses[*it]) {
        *counts.entry(group_folders[*used]).or_default() += 1;
    }
    counts
}

fn suggestion(
    view: View<'_>,
    group: &FileGroup<'_>,
    uses: &[Vec<FileId>],
    group_folders: &[&str],
    taken: &mut BTreeSet<String>,
) -> Suggestion {
    let own_folder = group.folders[0];
    let name = free_name(own_folder, taken);
    let paths = patterns(view, group, group_folders);
    let used = references(uses, group, group_folders);
    let inside: usize = group.folders.iter().filter_map(|it| used.get(it)).sum();
    let package = package_kind(view, own_folder);
    let kind =
        package.map_or("a folder".to_owned(), |PackageKind { manifest: file, .. }| format!("a package by its {file}"));
    let tests = if group.folders.len() > 1 { ", with the tests that use it" } else { "" };
    let reason = match used.values().sum::<usize>() {
        0 => format!("{kind}{tests}"),
        all => format!("{kind}{tests}; {} % of its references stay inside", 100 * inside / all),
    };
    let check = match package {
        Some(PackageKind { test_command: test, .. }) if !own_folder.is_empty() => {
            format!("cd {} && {test}", quoted(&format!("./{own_folder}")))
        }
        _ => package_kind(view, "").map_or("make test", |kind| kind.test_command).to_owned(),
    };
    let options: String = paths.iter().map(|it| format!(" --path={}", quoted(it))).collect();
    let command = format!("redlatch block ratify {name}{options} --check={}", quoted(&format!("test={check}")));
    Suggestion { name, paths, files: u32::try_from(group.files.len()).unwrap_or(u32::MAX), reason, command }
}

/// A short list of patterns that cover the group's files, and no source file of another group or block.
///
/// A file gets the outermost folder within its group's folder that holds no such foreign file. Failing that, it gets
/// `*.EXTENSION` in its own folder, or its exact path if that pattern would match a foreign file.
fn patterns(view: View<'_>, group: &FileGroup<'_>, group_folders: &[&str]) -> Vec<String> {
    let files = view.snapshot.files();
    let others = files
        .iter()
        .enumerate()
        .filter(|(id, file)| matches!(file.role, FileRole::Code | FileRole::Test) && !group.files.contains(id));
    let mut foreign_folders = BTreeSet::from([""]);
    let mut foreign_kinds = BTreeSet::new();
    for path in others.map(|(_, file)| file.path.as_str()) {
        foreign_folders.extend(folders_above(path));
        foreign_kinds.insert((folder(path), kinds::extension(path)));
    }
    let pattern = |file: &FileId| {
        let path = files[*file].path.as_str();
        let kind = (folder(path), kinds::extension(path));
        match folders_above(path)
            .find(|folder| folder.len() >= group_folders[*file].len() && !foreign_folders.contains(folder))
        {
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
