//! Selects the links between files that the report on blocks treats as dependencies.
//!
//! An import or a shared package must confirm a link. An equal name alone is too weak to claim a dependency.

use std::collections::BTreeMap;

use crate::error::Error;
use crate::kinds::{self, Language};
use crate::snapshot::FileId;
use crate::view::View;

/// For each file of the snapshot, the files that it uses through a confirmed link. The list is empty unless the file is
/// source code.
pub(super) fn all(view: View<'_>) -> Result<Vec<Vec<FileId>>, Error> {
    let files = view.snapshot.files();
    // Rust imports another crate by a name that is only in its `Cargo.toml`, so collect these names first.
    let mut crates = BTreeMap::new();
    for (id, file) in files.iter().enumerate() {
        if kinds::file_name(&file.path) == "Cargo.toml"
            && let Some(name) = crate_name(&view.text(id)?)
        {
            crates.insert(kinds::folder(&file.path), name);
        }
    }
    (0..files.len()).map(|user| imported_by(view, user, &crates)).collect()
}

/// The files that `user` imports. `crates` has the name of each Rust crate, by its folder.
fn imported_by(view: View<'_>, user: FileId, crates: &BTreeMap<&str, String>) -> Result<Vec<FileId>, Error> {
    let imports = match Language::of(view.path(user)) {
        None => return Ok(Vec::new()),
        Some(Language::Rust) => view.snapshot.extraction(user)?.imports,
        Some(_) => Vec::new(),
    };
    let is_imported = |name: &String| imports.iter().any(|import| import.target.split('/').next() == Some(name));
    let is_in_imported_crate = |path: &str| {
        let mut folders = path.rmatch_indices('/').map(|(slash, _)| &path[..slash]).chain([""]);
        folders.find_map(|folder| crates.get(folder)).is_some_and(is_imported)
    };
    let links = view.snapshot.dependencies(user)?.into_iter();
    let trusted = links.filter(|link| link.is_certain || is_in_imported_crate(view.path(link.file)));
    Ok(trusted.map(|link| link.file).collect())
}

/// The name by which Rust code imports the crate, from the text of its `Cargo.toml`. `None` if it has no package name.
pub(crate) fn crate_name(manifest: &str) -> Option<String> {
    let (_, package) = manifest.split_once("[package]")?;
    let mut settings = package.lines().filter_map(|line| line.split_once('='));
    let (_, value) = settings.find(|(key, _)| key.trim() == "name")?;
    Some(value.split(['"', '\'']).nth(1)?.replace('-', "_"))
}
