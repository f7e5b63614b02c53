//! Hides the effector's keys, credentials and state from the programs of its actions. They run under the effector's
//! account, and some of them run code that an agent has landed.
//!
//! Landlock can only allow. So this file allows all siblings of a hidden path, and of each of its ancestors.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, path_beneath_rules,
};
use tokio::process::{Child, Command};
use tokio::runtime::Handle;

/// Starts a program that can neither read nor change the `hidden` files and folders, except the folder `own`. A kernel
/// before Linux 5.19 restricts nothing.
pub(crate) fn spawn(command: &mut Command, hidden: &[PathBuf], own: &Path) -> io::Result<Child> {
    if hidden.is_empty() {
        return command.spawn();
    }
    let runtime = Handle::current();
    // Landlock restricts the calling thread for good, and its children.
    let start = || {
        let _runtime = runtime.enter();
        restrict_thread(paths_outside(hidden).into_iter().chain([own.to_owned()])).map_err(io::Error::other)?;
        command.spawn()
    };
    std::thread::scope(|scope| scope.spawn(start).join()).unwrap_or_else(|it| std::panic::resume_unwind(it))
}

/// The files and folders that together contain all that exists outside `hidden`.
fn paths_outside(hidden: &[PathBuf]) -> Vec<PathBuf> {
    // A credential can be a link to a file elsewhere.
    let entries = hidden.iter().flat_map(|it| entries_of(it));
    let hidden = Vec::from_iter(hidden.iter().cloned().chain(entries).filter_map(|it| it.canonicalize().ok()));
    let is_hidden = |path: &Path| hidden.iter().any(|it| path.starts_with(it));
    let ancestors = BTreeSet::from_iter(hidden.iter().flat_map(|it| it.ancestors()).chain([Path::new("/")]));
    let siblings = ancestors.iter().flat_map(|it| entries_of(it));
    // A rule for a link would count for its target.
    siblings.filter(|path| !path.is_symlink() && !is_hidden(path) && !ancestors.contains(path.as_path())).collect()
}

/// Empty for a file, and for a folder that this account cannot list.
fn entries_of(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path())
}

fn restrict_thread(allowed: impl Iterator<Item = PathBuf>) -> Result<(), landlock::RulesetError> {
    // Under the first version of Landlock, no file could move to another folder.
    let rights = AccessFs::from_all(ABI::V2) & !AccessFs::ReadDir;
    Ruleset::default()
        .set_compatibility(CompatLevel::SoftRequirement)
        .handle_access(rights)?
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(AccessFs::Truncate)?
        .create()?
        .add_rules(path_beneath_rules(allowed, rights | AccessFs::Truncate))?
        .restrict_self()
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_uses_its_own_folder_and_no_secret() {
        let folder = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-ec", script]).current_dir(folder.path());
            shell
        };
        let prepare = "mkdir -p credentials state/own state/other vault site; touch key vault/token state/other/run
                       ln -s ../vault/token credentials/token; ln -s state link";
        assert!(shell(prepare).status().await.unwrap().success());
        let hidden = ["key", "credentials", "state"].map(|it| folder.path().join(it));
        for (script, is_allowed) in [
            ("echo a >state/own/a; mkdir site/new; mv state/own/a site/new; cat site/new/a >/dev/null; ls /", true),
            ("cat key", false),
            ("cat credentials/token", false),
            ("cat vault/token", false),
            ("cat link/other/run", false),
            ("echo a >state/other/run", false),
            ("rm state/other/run", false),
            ("ln key state/own/key", false),
        ] {
            let mut program = spawn(&mut shell(script), &hidden, &folder.path().join("state/own")).unwrap();
            assert_eq!(program.wait().await.unwrap().success(), is_allowed, "{script}");
        }
    }
}
