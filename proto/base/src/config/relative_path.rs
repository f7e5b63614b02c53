//! Resolves the relative paths in a configuration file against the folder of that file.
//!
//! Release 0.1.0 resolved them against the working directory. A process must not begin with an empty store while its
//! data lies there, so a file or store that exists only in the working directory is an error.

use std::path::{Component, Path, PathBuf};

use serde::de::{Deserialize, Deserializer, Visitor};

/// The name by which a [`path_or_url`] identifies itself to the deserializer.
pub(super) const PATH_OR_URL: &str = "path or URL";

/// What serde says it expects for a `PathBuf`.
pub(super) const SERDE_PATH: &str = "path string";

/// Deserializes a text that is a path or a URL. A text that begins with `./` or `../` is resolved against the folder of
/// the configuration file.
pub fn path_or_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    struct PathOrUrlVisitor;
    impl<'de> Visitor<'de> for PathOrUrlVisitor {
        type Value = String;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(PATH_OR_URL)
        }

        fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<String, D::Error> {
            String::deserialize(inner)
        }
    }
    deserializer.deserialize_newtype_struct(PATH_OR_URL, PathOrUrlVisitor)
}

/// Whether a path is explicitly relative to the folder of the configuration file.
pub(super) fn is_file_relative(path: &str) -> bool {
    path.starts_with("./") || path.starts_with("../")
}

/// Makes `path`, a value in the configuration `file`, absolute. With `try_working_directory`, the path may also be
/// resolved against the working directory.
///
/// # Errors
/// A message that names both places, if the path exists only in the working directory, or in both and does not begin
/// with `./` or `../`.
pub(super) fn resolve(file: &Path, path: &str, try_working_directory: bool) -> Result<PathBuf, String> {
    let named = Path::new(path);
    if path.is_empty() || named.is_absolute() {
        return Ok(named.to_owned());
    }
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let file = absolute(file);
    let folder = file.parent().unwrap_or(Path::new(""));
    let parts = named.components().filter(|it| *it != Component::CurDir);
    let from_file = parts.fold(folder.to_owned(), |path, part| path.join(part));
    let from_working_directory = absolute(named);
    let is_same = || from_working_directory.canonicalize().ok() == from_file.canonicalize().ok();
    if !try_working_directory || !is_file_or_store(&from_working_directory) || is_same() {
        return Ok(from_file);
    }
    match (is_file_or_store(&from_file), is_file_relative(path)) {
        (false, _) => Err(format!(
            "{path} means {}, but exists only as {}: write the whole path",
            from_file.display(),
            from_working_directory.display()
        )),
        (true, true) => Ok(from_file),
        (true, false) => Err(format!(
            "{path} is {} and {}: write the whole path",
            from_file.display(),
            from_working_directory.display()
        )),
    }
}

/// Whether the path is a file, or a folder in which a process keeps its state. Other folders are ignored, because they
/// may have the same name by chance.
fn is_file_or_store(path: &Path) -> bool {
    let state_files = ["LOCK", "lock", "rosters"];
    path.is_file() || state_files.iter().any(|name| path.join(name).is_file())
}
