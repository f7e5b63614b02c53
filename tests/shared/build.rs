//! Finds the product's binaries next to the test executable, and rejects stale ones.
//!
//! The compiler writes a dep-info file next to each binary. It lists every source file of the
//! binary. A binary is fresh if all of these files lie in *this* checkout and none changed after
//! the build. So a test never runs an old binary, or that of another checkout.
//!
//! This module does not build anything: `make test` does that first.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Returns the root of the checkout in which the test runs.
pub fn repository() -> PathBuf {
    let package = std::env::current_dir().expect("cargo runs a test in the folder of its package");
    let root = package.ancestors().find(|it| it.join("rust-toolchain.toml").is_file());
    root.expect("a test must run in a checkout").to_path_buf()
}

/// Returns the path of a product binary, from a folder above the running test executable.
///
/// # Panics
/// If the binary is missing or [`Stale`]. The message says how to build it.
pub fn binary(name: &str) -> PathBuf {
    let executable = std::env::current_exe().expect("a running test has a path");
    let builds = executable.ancestors().find(|it| it.ends_with("build"));
    let profile = builds.and_then(Path::parent).expect("a test executable lies below <target>/<profile>/build");
    let path = profile.join(name);
    let dep_info = std::fs::read_to_string(profile.join(format!("{name}.d"))).ok();
    if let Err(stale) = freshness(&path, dep_info.as_deref(), &repository(), &modified) {
        panic!("{}: {stale}; build the binaries first: make build", path.display());
    }
    path
}

/// Why a binary does not match this checkout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stale {
    /// The binary does not exist.
    Missing,
    /// The compiler's list of sources is missing or empty.
    Unlisted,
    /// A source file lies outside this checkout.
    Foreign(PathBuf),
    /// A source file no longer exists.
    Gone(PathBuf),
    /// A source file changed after the build.
    Older(PathBuf),
}

impl fmt::Display for Stale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stale::Missing => write!(f, "the binary does not exist"),
            Stale::Unlisted => write!(f, "its dep-info (.d) is missing or empty"),
            Stale::Foreign(source) => {
                write!(f, "built from another checkout: {}", source.display())
            }
            Stale::Gone(source) => write!(f, "its source no longer exists: {}", source.display()),
            Stale::Older(source) => write!(f, "older than its source {}", source.display()),
        }
    }
}

/// Checks a binary against its dep-info. `modified` returns a file's modification time, or `None`
/// if there is no such file.
pub fn freshness(
    binary: &Path,
    dep_info: Option<&str>,
    root: &Path,
    modified: &dyn Fn(&Path) -> Option<SystemTime>,
) -> Result<(), Stale> {
    let linked = modified(binary).ok_or(Stale::Missing)?;
    let sources = dep_info.map(listed_sources).unwrap_or_default();
    if sources.is_empty() {
        return Err(Stale::Unlisted);
    }
    for source in sources {
        // Generated code lies in the target directory. It depends only on the listed sources.
        let generated = source.components().any(|part| part.as_os_str() == "out");
        if generated && !source.starts_with(root) {
            continue;
        }
        if !source.starts_with(root) {
            return Err(Stale::Foreign(source));
        }
        match modified(&source) {
            None => return Err(Stale::Gone(source)),
            Some(changed) if changed > linked => return Err(Stale::Older(source)),
            Some(_) => {}
        }
    }
    Ok(())
}

/// Reads the right-hand side of a dep-info line. A space inside a path is written as `\ `.
fn listed_sources(dep_info: &str) -> Vec<PathBuf> {
    let Some((_, list)) = dep_info.lines().next().and_then(|line| line.split_once(": ")) else {
        return Vec::new();
    };
    list.replace("\\ ", "\0").split_whitespace().map(|path| PathBuf::from(path.replace('\0', " "))).collect()
}

fn modified(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|it| it.modified()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Checks a binary that was built at second 10, with these source files.
    fn judge(dep_info: Option<&str>, files: &[(&str, u64)]) -> Result<(), Stale> {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let modified = |path: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found.map(|(_, second)| at(*second))
        };
        freshness(Path::new("/t/node"), dep_info, Path::new("/repo"), &modified)
    }

    #[test]
    fn a_binary_newer_than_all_its_sources_is_fresh() {
        let dep_info = "/t/node: /repo/a.rs /repo/b\\ c.rs /t/build/x/out/gen.rs\n";
        let files = [("/t/node", 10), ("/repo/a.rs", 9), ("/repo/b c.rs", 10)];
        assert_eq!(judge(Some(dep_info), &files), Ok(()));
    }

    #[test]
    fn a_changed_source_makes_it_stale() {
        let files = [("/t/node", 10), ("/repo/a.rs", 11)];
        let stale = Stale::Older("/repo/a.rs".into());
        assert_eq!(judge(Some("/t/node: /repo/a.rs"), &files), Err(stale));
    }

    #[test]
    fn another_checkout_in_the_same_target_directory_is_refused() {
        let files = [("/t/node", 10), ("/clone/a.rs", 1)];
        let stale = Stale::Foreign("/clone/a.rs".into());
        assert_eq!(judge(Some("/t/node: /clone/a.rs"), &files), Err(stale));
    }

    #[test]
    fn missing_files_are_named() {
        assert_eq!(judge(None, &[]), Err(Stale::Missing));
        assert_eq!(judge(None, &[("/t/node", 10)]), Err(Stale::Unlisted));
        let gone = Stale::Gone("/repo/a.rs".into());
        assert_eq!(judge(Some("/t/node: /repo/a.rs"), &[("/t/node", 10)]), Err(gone));
    }
}
