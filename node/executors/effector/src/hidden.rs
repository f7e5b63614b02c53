//! Hides the effector's keys, credentials and state from the programs of its actions. They run under the effector's
//! account, and some of them run code that an agent has landed.
//!
//! Landlock can only allow. So a program may read everything beside the way from `/` to a hidden path.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use landlock::{AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, path_beneath_rules};
use tokio::process::{Child, Command};
use tokio::runtime::Handle;

/// What a program may read.
pub(crate) struct Readable(Vec<PathBuf>);

impl Readable {
    /// The folder `own`, and all that exists now outside the `hidden` files and folders.
    pub(crate) fn without(hidden: &[PathBuf], own: &Path) -> Readable {
        // A credential can be a link to a file in another place.
        let entries = hidden.iter().flat_map(|it| entries_of(it));
        let hidden = Vec::from_iter(hidden.iter().cloned().chain(entries).filter_map(|it| it.canonicalize().ok()));
        let is_hidden = |path: &Path| hidden.iter().any(|it| path.starts_with(it));
        let ways = BTreeSet::from_iter(hidden.iter().flat_map(|it| it.ancestors()).chain([Path::new("/")]));
        let beside = ways.iter().flat_map(|it| entries_of(it));
        // A rule for a link would count for its target.
        let readable = beside.filter(|it| !it.is_symlink() && !is_hidden(it) && !ways.contains(it.as_path()));
        Readable(readable.chain([own.to_owned()]).collect())
    }

    /// Starts a program that can read nothing else. A kernel before Linux 5.19 restricts nothing.
    pub(crate) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        let runtime = Handle::current();
        // Landlock restricts the calling thread for good, and its children.
        let start = || {
            let _runtime = runtime.enter();
            self.restrict_thread().map_err(io::Error::other)?;
            command.spawn()
        };
        std::thread::scope(|scope| scope.spawn(start).join()).unwrap_or_else(|it| std::panic::resume_unwind(it))
    }

    fn restrict_thread(&self) -> Result<(), landlock::RulesetError> {
        // Without the right `Refer`, no file could move to another folder.
        let rights = AccessFs::ReadFile | AccessFs::Refer;
        let ruleset = Ruleset::default().set_compatibility(CompatLevel::SoftRequirement).handle_access(rights)?;
        ruleset.create()?.add_rules(path_beneath_rules(&self.0, rights))?.restrict_self().map(drop)
    }
}

/// Empty for a file, and for a folder that this account cannot list.
fn entries_of(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path())
}
