//! The references that X-RAY trusts. A name alone is too weak to claim a dependency.

use std::collections::BTreeMap;

use crate::error::Error;
use crate::kinds::{self, Language};
use crate::snapshot::FileId;
use crate::view::View;

/// For each source file, the files that it uses with an import.
pub(super) fn all(view: View<'_>) -> Result<Vec<Vec<FileId>>, Error> {
    let files = view.snapshot.files();
    // Rust imports another crate by a name that only its manifest has.
    let mut crates = BTreeMap::new();
    for (id, file) in files.iter().enumerate().filter(|it| kinds::file_name(&it.1.path) == "Cargo.toml") {
        crates.extend(crate_name(&view.text(id)?).map(|name| (kinds::folder(&file.path), name)));
    }
    let crate_of =
        |path: &str| path.rmatch_indices('/').map(|it| &path[..it.0]).chain([""]).find_map(|it| crates.get(it));
    let uses = |user: FileId| {
        let imports = match Language::of(view.path(user)) {
            None => return Ok(Vec::new()),
            Some(Language::Rust) => view.snapshot.extraction(user)?.imports,
            Some(_) => Vec::new(),
        };
        let is_imported = |name: &String| imports.iter().any(|it| it.target.split('/').next() == Some(name));
        let links = view.snapshot.dependencies(user)?.into_iter();
        Ok(links
            .filter(|it| it.is_certain || crate_of(view.path(it.file)).is_some_and(is_imported))
            .map(|it| it.file)
            .collect())
    };
    (0..files.len()).map(uses).collect()
}

pub(crate) fn crate_name(manifest: &str) -> Option<String> {
    let package = manifest.split_once("[package]")?.1;
    let value = package.lines().find_map(|it| it.split_once('=').filter(|it| it.0.trim() == "name"))?.1;
    Some(value.split(['"', '\'']).nth(1)?.replace('-', "_"))
}
