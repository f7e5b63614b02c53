//! The step of an ingest that links each file to the files that it uses. It goes by imports and names, without a
//! compiler, so links can be wrong or missing.
//!
//! An import gives a link with `FileLink::is_certain`. So does a used name, to each file that defines it and is imported or
//! in the same package. Without such a file, the links are uncertain: to the few files that define the name, unless it
//! is a plain word such as `open`, or else to the defining files that an imported package exports.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use crate::kinds::{self, FileRole, Language, folder};
use crate::snapshot::{CommittedFile, FileId, FileLink, FileLinks, IndexedContent};
use crate::words::{fold, is_compound};

/// If more files than this define a name, the name alone is too ambiguous for a link.
const DEFINITIONS_MAX: usize = 3;
/// If an import matches more modules than this, it links to none of them.
const MODULES_MAX: usize = 64;
/// The weight of an import, or of a name with one definition.
const FULL_WEIGHT: u32 = 12;
/// The two values of `FileLink::is_certain`.
const CERTAIN: bool = true;
const UNCERTAIN: bool = false;
/// The stems of files that are the module of their whole folder, such as `mod.rs` and `index.ts`.
const FOLDER_FILES: [&str; 5] = ["mod", "lib", "main", "__init__", "index"];

/// A `global using` of C#.
struct GlobalUsing<'a> {
    project_folder: &'a str,
    namespace: &'a str,
}

struct LinkResolver<'a> {
    files: &'a [CommittedFile],
    languages: Vec<Option<Language>>,
    /// The files that define a name, ascending.
    definitions: FxHashMap<&'a str, Vec<FileId>>,
    /// The module of each source file: its path without the extension, or its folder.
    modules: Vec<&'a str>,
    /// The files by each ending of their module: the module `a/b/c` is listed under `a/b/c`, `b/c` and `c`.
    by_ending: FxHashMap<&'a str, Vec<FileId>>,
    /// The files of Go and Java in each folder, which see each other's names.
    packages: FxHashMap<&'a str, Vec<FileId>>,
    /// The files of C#, Java, Kotlin and PHP in each namespace.
    namespaces: FxHashMap<&'a str, Vec<FileId>>,
    global_imports: Vec<GlobalUsing<'a>>,
    /// What each of the [`FOLDER_FILES`] imports, and so may export.
    exports: FxHashMap<FileId, Vec<FileId>>,
}

/// The links of each file in both directions, in the order of `files`.
pub(super) fn links(files: &[CommittedFile], contents: &[IndexedContent<'_>]) -> Vec<FileLinks> {
    let resolver = LinkResolver::new(files, contents);
    let mut all = vec![FileLinks::default(); files.len()];
    for (id, content) in contents.iter().enumerate() {
        for link in resolver.dependencies(id, content) {
            all[link.file].dependants.push(FileLink { file: id, ..link });
            all[id].dependencies.push(link);
        }
    }
    all
}

/// `a/b/c`, `b/c` and `c`.
fn endings(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |ending| ending.split_once('/').map(|(_, rest)| rest))
}

/// `a/b/c`, `a/b` and `a`.
fn beginnings(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |beginning| beginning.rsplit_once('/').map(|(parent, _)| parent))
}

fn module(path: &str, language: Option<Language>) -> &str {
    match language {
        None | Some(Language::C) => path,
        Some(Language::Rust | Language::Python | Language::Script) if FOLDER_FILES.contains(&kinds::stem(path)) => {
            folder(path)
        }
        Some(_) => path.rsplit_once('.').map_or(path, |(stem, _)| stem),
    }
}

/// The namespaces to which a file belongs. The global namespace is the empty string.
fn namespaces<'a>(path: &'a str, language: Option<Language>, content: &IndexedContent<'a>) -> Vec<&'a str> {
    let declared = Vec::from_iter(content.imports.lines().filter_map(|it| it.strip_prefix("namespace:")));
    match language {
        _ if !declared.is_empty() => declared,
        Some(Language::CSharp | Language::Php) => vec![""],
        Some(Language::Java) => Vec::from_iter(folder(path).split_once("/java/").map(|(_, package)| package)),
        _ => Vec::new(),
    }
}

impl<'a> LinkResolver<'a> {
    fn new(files: &'a [CommittedFile], contents: &[IndexedContent<'a>]) -> LinkResolver<'a> {
        let languages: Vec<_> = files.iter().map(|it| Language::of(&it.path)).collect();
        let modules: Vec<&str> =
            files.iter().zip(&languages).map(|(file, language)| module(&file.path, *language)).collect();
        let mut resolver = LinkResolver {
            files,
            languages,
            modules,
            definitions: FxHashMap::default(),
            by_ending: FxHashMap::default(),
            packages: FxHashMap::default(),
            namespaces: FxHashMap::default(),
            global_imports: Vec::new(),
            exports: FxHashMap::default(),
        };
        for (id, content) in contents.iter().enumerate() {
            let Some(language) = resolver.languages[id] else {
                continue;
            };
            for name in content.defines.lines() {
                resolver.definitions.entry(name).or_default().push(id);
            }
            for ending in endings(resolver.modules[id]) {
                resolver.by_ending.entry(ending).or_default().push(id);
            }
            if matches!(language, Language::Go | Language::Java) {
                resolver.packages.entry(folder(&files[id].path)).or_default().push(id);
            }
            for name in namespaces(&files[id].path, Some(language), content) {
                resolver.namespaces.entry(name).or_default().push(id);
            }
            let project_folder = folder(&files[id].path).trim_end_matches("Properties").trim_end_matches('/');
            let global = content.imports.lines().filter_map(|it| it.strip_prefix("global:"));
            resolver.global_imports.extend(global.map(|namespace| GlobalUsing { project_folder, namespace }));
        }
        for id in (0..files.len()).filter(|file| FOLDER_FILES.contains(&kinds::stem(&files[*file].path))) {
            let imported = contents[id].imports.lines().flat_map(|it| resolver.imported(id, it));
            let imported = Vec::from_iter(BTreeSet::from_iter(imported));
            resolver.exports.insert(id, imported);
        }
        resolver
    }

    /// The links from file `id` to the files that it imports, cites, or uses a name of.
    fn dependencies(&self, id: FileId, content: &IndexedContent<'_>) -> Vec<FileLink> {
        let mut links = BTreeMap::new();
        let mut add = |file, weight, is_certain| {
            let link = links.entry(file).or_insert(FileLink { file, weight: 0, is_certain });
            link.weight = link.weight.saturating_add(weight);
            link.is_certain |= is_certain;
        };
        let mut imported: Vec<FileId> = content.imports.lines().flat_map(|it| self.imported(id, it)).collect();
        imported.extend(content.cites.lines().filter_map(|it| self.cited(id, it)));
        imported.sort_unstable();
        imported.dedup();
        for file in &imported {
            add(*file, FULL_WEIGHT, CERTAIN);
        }
        let mut scopes = self.visible_packages(id, content);
        scopes.extend(self.visible_namespaces(id, content));
        scopes.push(&imported);
        // Follow the exports of the imported files two levels deep.
        let exports = |file: &FileId| self.exports.get(file).into_iter().flatten();
        let exported = imported.iter().flat_map(exports).flat_map(|reexporter| exports(reexporter).chain([reexporter]));
        let exported = Vec::from_iter(BTreeSet::from_iter(exported.copied()));

        let defined_here: Vec<&str> = content.defines.lines().collect();
        for name in content.uses.lines() {
            let Some(defining) = self.definitions.get(name) else {
                continue;
            };
            let mut found: Vec<FileId> = scopes
                .iter()
                .flat_map(|scope| intersection(scope, defining))
                .filter(|it| self.may_use(id, *it))
                .collect();
            found.sort_unstable();
            found.dedup();
            // A package can have many methods of one name. Then keep only files that are imported or have that name.
            if found.len() > DEFINITIONS_MAX {
                found.retain(|file| {
                    imported.binary_search(file).is_ok() || kinds::stem(&self.files[*file].path) == name
                });
            }
            for file in &found {
                add(*file, shared_weight(found.len()), CERTAIN);
            }
            // In C, keep looking even after a match, because a header only declares what another file defines.
            let keeps_looking = found.is_empty() || self.languages[id] == Some(Language::C);
            if !keeps_looking || defined_here.binary_search(&name).is_ok() {
                continue;
            }
            let likely = if self.languages[id] == Some(Language::Ruby) {
                self.ruby_definitions(id, name, defining)
            } else if defining.len() <= DEFINITIONS_MAX && (is_distinctive(name) || !found.is_empty()) {
                defining.clone()
            } else {
                intersection(&exported, defining).collect()
            };
            if likely.len() <= DEFINITIONS_MAX {
                let others = likely.iter().filter(|file| self.may_use(id, **file) && !found.contains(file));
                for file in others {
                    add(*file, shared_weight(2 * likely.len()), UNCERTAIN);
                }
            }
        }
        links.remove(&id);
        links.into_values().collect()
    }

    /// The files that a name in Ruby probably refers to, since Ruby needs no import. If many files define a class of
    /// this name, it chooses the nearest files that are named after the class.
    fn ruby_definitions(&self, id: FileId, name: &str, defining: &[FileId]) -> Vec<FileId> {
        let usable = defining.iter().copied().filter(|it| self.may_use(id, *it));
        let first = Vec::from_iter(usable.clone().take(DEFINITIONS_MAX + 1));
        if first.len() <= DEFINITIONS_MAX || defining.len() > MODULES_MAX || !name.starts_with(char::is_uppercase) {
            return first;
        }
        let named = usable.filter(|file| fold(kinds::stem(&self.files[*file].path)) == fold(name));
        self.nearest(&self.files[id].path, named.collect())
    }

    /// Whether a link from `user` to `used` is possible. Both need the same language, unless `user` is a document.
    /// Ordinary code never uses a test.
    fn may_use(&self, user: FileId, used: FileId) -> bool {
        let user_role = self.files[user].role;
        let used_role = self.files[used].role;
        let is_language_compatible = user_role == FileRole::Document || self.languages[user] == self.languages[used];
        is_language_compatible && user != used && (used_role != FileRole::Test || user_role != FileRole::Code)
    }

    /// The file's own package, and those that it imports whole.
    fn visible_packages(&self, id: FileId, content: &IndexedContent<'_>) -> Vec<&[FileId]> {
        let own = folder(&self.files[id].path);
        let package = |name: &str| self.packages.get(name).map(Vec::as_slice);
        match self.languages[id] {
            Some(Language::Go) => {
                content.imports.lines().filter_map(|it| endings(it).find_map(package)).chain(package(own)).collect()
            }
            // Java's tests are in the same package as the code, below another root.
            Some(Language::Java) => {
                let tested = own.contains("src/test/").then(|| own.replacen("src/test/", "src/main/", 1));
                package(own).into_iter().chain(tested.as_deref().and_then(package)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The file's own namespaces, and those that it imports whole. C# also sees the namespaces around its own.
    fn visible_namespaces(&self, id: FileId, content: &IndexedContent<'_>) -> Vec<&[FileId]> {
        let path = &self.files[id].path;
        let own = namespaces(path, self.languages[id], content);
        let mut names = BTreeSet::from_iter(own.iter().copied().chain(content.imports.lines()).chain([""]));
        if self.languages[id] == Some(Language::CSharp) {
            names.extend(own.into_iter().flat_map(beginnings));
            let is_in = |project: &str| project.is_empty() || beginnings(path).any(|it| it == project);
            let global = self.global_imports.iter().filter(|it| is_in(it.project_folder));
            names.extend(global.map(|it| it.namespace));
        }
        names.into_iter().filter_map(|name| self.namespaces.get(name).map(Vec::as_slice)).collect()
    }

    /// For `a/b/C`, the files that define `C` in the namespace `a/b`.
    fn namespace_members(&self, id: FileId, target: &str) -> Option<Vec<FileId>> {
        let (namespace, name) = target.rsplit_once('/')?;
        let found = intersection(self.namespaces.get(namespace)?, self.definitions.get(name)?);
        let usable = Vec::from_iter(found.filter(|file| self.may_use(id, *file)));
        (!usable.is_empty()).then_some(usable)
    }

    /// The files that the import `target` in file `id` refers to. The last parts of `target` may be items inside a
    /// module, so in some languages the search also tries it without its last one or two parts.
    fn imported(&self, id: FileId, target: &str) -> Vec<FileId> {
        let path = &self.files[id].path;
        let language = self.languages[id];
        let (first, rest) = target.split_once('/').unwrap_or((target, ""));
        if let Some(files) = self.namespace_members(id, target)
            && !path.ends_with(".java")
        {
            return files;
        }
        let own = self.modules[id];
        // A relative import can be turned into a path from the top of the repository.
        let path_from_top = match (language, first) {
            (Some(Language::Go | Language::CSharp) | None, _) => return Vec::new(),
            (Some(Language::Rust), "self" | ".") => kinds::join(own, rest),
            (Some(Language::Rust), "super") => {
                let parts = Vec::from_iter(target.split('/').map(|part| if part == "super" { ".." } else { part }));
                kinds::join(own, &parts.join("/"))
            }
            (Some(Language::Rust), "crate") => {
                beginnings(own).find(|it| kinds::file_name(it) == "src").and_then(|root| kinds::join(root, rest))
            }
            (_, "." | "..") => kinds::join(folder(path), target),
            _ => None,
        };
        let target = path_from_top.as_deref().unwrap_or(target);
        // TypeScript imports `a.ts` as `a.js`.
        let target = if language == Some(Language::Script) {
            target.trim_end_matches(".js").trim_end_matches(".ts").trim_end_matches("/index").trim_start_matches("@/")
        } else {
            target
        };
        let tries = match language {
            Some(Language::C | Language::Script | Language::Ruby | Language::Php) => 1,
            _ => 3,
        };
        for name in beginnings(target).take(tries) {
            let candidates = self.by_ending.get(name).filter(|it| it.len() <= MODULES_MAX);
            let is_meant = |file: &&FileId| {
                self.may_use(id, **file) && self.is_importable(id, **file, name, path_from_top.is_some())
            };
            let found: Vec<FileId> = candidates.into_iter().flatten().filter(is_meant).copied().collect();
            if !found.is_empty() {
                return self.nearest(path, found);
            }
        }
        self.namespace_members(id, target).unwrap_or_default()
    }

    /// Whether an import of `name` in `user` can refer to `file`, whose module ends with `name`.
    ///
    /// A name from the top must be the whole module. A name of only one part must also be in a folder from which the
    /// language would load it, so `json` does not refer to `flask/json`.
    fn is_importable(&self, user: FileId, file: FileId, name: &str, is_from_top: bool) -> bool {
        let root = self.modules[file].strip_suffix(name).unwrap_or_default().trim_end_matches('/');
        if root.is_empty() {
            return true;
        }
        if is_from_top {
            return false;
        }
        name.contains('/')
            || self.languages[user] == Some(Language::C)
            || [self.modules[user], folder(&self.files[user].path)].contains(&root)
            || (self.languages[user] == Some(Language::Python) && matches!(kinds::file_name(root), "src" | "lib"))
            || (self.languages[user] == Some(Language::Ruby)
                && matches!(kinds::file_name(root), "lib" | "test" | "spec"))
    }

    /// Those of the files that share the most folders with `path`.
    fn nearest(&self, path: &str, mut files: Vec<FileId>) -> Vec<FileId> {
        let shared =
            |file: &FileId| path.split('/').zip(self.files[*file].path.split('/')).take_while(|(a, b)| a == b).count();
        let most = files.iter().map(shared).max();
        files.retain(|it| Some(shared(it)) == most);
        files
    }

    /// The file that a link or path in the document `id` refers to, from the document's folder or else from the top.
    fn cited(&self, id: FileId, text: &str) -> Option<FileId> {
        let target = text.split(['#', '?']).next()?;
        let find = |path: String| self.files.binary_search_by(|it| it.path.cmp(&path)).ok();
        [folder(&self.files[id].path), ""].into_iter().find_map(|base| find(kinds::join(base, target)?))
    }
}

/// The files that are in both sorted lists.
fn intersection<'a>(one: &'a [FileId], other: &'a [FileId]) -> impl Iterator<Item = FileId> + 'a {
    let (short, long) = if one.len() < other.len() { (one, other) } else { (other, one) };
    short.iter().copied().filter(move |it| long.binary_search(it).is_ok())
}

/// The weight of a link to one of several definitions.
fn shared_weight(definitions: usize) -> u32 {
    u32::try_from(definitions).map_or(1, |it| (FULL_WEIGHT / it).max(1))
}

/// Whether a name is specific enough for a link without an import. A plain word in lower case is not, because a library
/// often has a function of the same name.
fn is_distinctive(name: &str) -> bool {
    name.starts_with(char::is_uppercase) || is_compound(name)
}
