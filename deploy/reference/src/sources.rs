//! Finds items in the product's sources. Parsing all files would be slow, so a file is parsed when a page needs it.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs;

use syn::parse::ParseStream;
use syn::{Item, Macro};

use crate::Result;
use crate::model::RustDefinition;

const FOLDERS: [&str; 6] = ["deploy/admin", "node", "proto", "quorum", "raft", "sentinel"];
const SKIPPED_FOLDERS: [&str; 5] = ["benches", "cross", "fuzz", "target", "tests"];

/// The files, in the order of their paths.
pub(crate) struct ProductSources(pub(crate) Vec<SourceFile>);

pub(crate) struct SourceFile {
    pub(crate) path: String,
    pub(crate) text: String,
    /// The names of its top-level types, constants and functions.
    names: BTreeSet<String>,
    syntax: OnceCell<syn::Result<syn::File>>,
}

/// An item, and the path of the file that defines it.
pub(crate) struct SourceItem<'a, T> {
    pub(crate) path: &'a str,
    pub(crate) item: T,
}

impl SourceFile {
    pub(crate) fn new(path: String, text: String) -> SourceFile {
        // Find the names without parsing: a top-level item is not indented, and its name follows its keyword.
        let names = text.lines().filter(|line| line.starts_with(char::is_lowercase)).filter_map(|line| {
            let mut words = line.split([' ', '(', '<', ':']);
            words.find(|word| ["struct", "enum", "const", "fn"].contains(word))?;
            words.next().map(str::to_owned)
        });
        SourceFile { names: names.collect(), path, text, syntax: OnceCell::new() }
    }

    pub(crate) fn syntax(&self) -> Result<&syn::File> {
        let syntax = self.syntax.get_or_init(|| syn::parse_file(&self.text));
        syntax.as_ref().map_err(|error| format!("{}: {error}", self.path).into())
    }

    /// Finds the first top-level call of the macro `name`.
    pub(crate) fn call_of(&self, name: &str) -> Result<&Macro> {
        let call = self.syntax()?.items.iter().find_map(|item| match item {
            Item::Macro(it) if it.mac.path.is_ident(name) => Some(&it.mac),
            _ => None,
        });
        call.ok_or_else(|| format!("{} does not call {name}!", self.path).into())
    }
}

impl ProductSources {
    pub(crate) fn read() -> Result<ProductSources> {
        let (mut folders, mut files) = (Vec::from(FOLDERS.map(str::to_owned)), Vec::new());
        while let Some(folder) = folders.pop() {
            let entries = fs::read_dir(&folder);
            for entry in entries.map_err(|error| format!("{folder}: {error}; run this in the repository's root"))? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                let path = format!("{folder}/{name}");
                if entry.file_type()?.is_dir() && !SKIPPED_FOLDERS.contains(&name.as_str()) {
                    folders.push(path);
                } else if name.ends_with(".rs") && name != "tests.rs" {
                    files.push(SourceFile::new(path, fs::read_to_string(entry.path())?));
                }
            }
        }
        files.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(ProductSources(files))
    }

    pub(crate) fn file(&self, path: &str) -> Result<&SourceFile> {
        self.0.iter().find(|it| it.path == path).ok_or_else(|| format!("there is no file {path}").into())
    }

    /// Finds the item that `select` accepts, in the files that define `name`, and returns the result of `select`.
    ///
    /// `near` is the path of the file that uses the name. Imports are not followed. Instead, the file that shares the
    /// most leading folders with `near` wins, and a tie is an error.
    pub(crate) fn find<'a, T>(
        &'a self,
        name: &str,
        near: &str,
        select: impl Fn(&'a Item) -> Option<T>,
    ) -> Result<SourceItem<'a, T>> {
        let closeness =
            |file: &SourceFile| file.path.split('/').zip(near.split('/')).take_while(|(a, b)| a == b).count();
        let mut files = Vec::from_iter(self.0.iter().filter(|it| it.names.contains(name)));
        files.sort_by_key(|it| closeness(it));
        for equally_close in files.chunk_by(|a, b| closeness(a) == closeness(b)).rev() {
            let mut found = Vec::new();
            for file in equally_close {
                found.extend(file.syntax()?.items.iter().find_map(&select).map(|it| (file.path.as_str(), it)));
            }
            match (found.pop(), found.pop()) {
                (Some((path, item)), None) => return Ok(SourceItem { path, item }),
                (Some((a, _)), Some((b, _))) => return Err(format!("{near}: {name} is in {a} and in {b}").into()),
                (None, _) => {}
            }
        }
        Err(format!("{near}: the generator does not know {name}").into())
    }

    /// Finds a type that serde reads.
    pub(crate) fn serde_type(&self, name: &str, near: &str) -> Result<SourceItem<'_, RustDefinition>> {
        self.find(name, near, |item| match item {
            Item::Struct(syn::ItemStruct { ident, .. }) | Item::Enum(syn::ItemEnum { ident, .. }) if ident == name => {
                RustDefinition::of_item(item).ok()?.filter(|it| it.has("derive.Deserialize"))
            }
            _ => None,
        })
    }
}

/// Parses the body of a macro call as a list of entries, each of which ends with a semicolon.
pub(crate) fn entries<T>(call: &Macro, entry: fn(ParseStream<'_>) -> syn::Result<T>) -> syn::Result<Vec<T>> {
    call.parse_body_with(|input: ParseStream<'_>| Ok(Vec::from_iter(input.parse_terminated(entry, syn::Token![;])?)))
}

pub(crate) fn read(path: &str) -> Result<String> {
    fs::read_to_string(path).map_err(|error| format!("cannot read {path}: {error}").into())
}
