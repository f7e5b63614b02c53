//! X-RAY: suggests blocks, and compares the snapshot with the ratified ones. It changes no block.

mod suggest;
#[cfg(test)]
mod tests;
mod uses;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::report::{Blocks, Drift, DriftKind, Xray};
use redlatch_brain_model::{Answer, Block, Limit, LimitKind, Verdict};

use crate::error::Error;
use crate::ingest::history;
use crate::kinds::{self, Role};
use crate::snapshot::FileId;
use crate::view::{View, bounded, counted, some_of};
pub(crate) use uses::crate_name;

type Covers<'a> = &'a dyn Fn(&Block, &str) -> bool;

/// A ratified block with its files.
struct Members<'a> {
    block: &'a Block,
    files: BTreeSet<FileId>,
    /// The other files that its code uses, each with one user.
    used: BTreeMap<FileId, FileId>,
}

impl View<'_> {
    /// Suggests blocks for the source files that have none, and lists the drift of the `ratified` blocks. `covers` tells
    /// whether the paths of any block cover a file.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a request over a limit, [`Error::Corrupt`].
    pub fn xray(
        &self,
        request: &Blocks,
        ratified: &[Block],
        covers: &dyn Fn(&Block, &str) -> bool,
    ) -> Result<Answer, Error> {
        let limit = bounded("limit", request.limit, 20, 1_000)?;
        let files = self.snapshot.files();
        let uses = uses::all(*self)?;
        let members = |block| {
            let own: BTreeSet<FileId> = (0..files.len()).filter(|it| covers(block, self.path(*it))).collect();
            let users = own.iter().rev().filter(|it| files[**it].role == Role::Code);
            let used = users.flat_map(|user| uses[*user].iter().map(|file| (*file, *user)));
            Members { block, used: used.filter(|(file, _)| !own.contains(file)).collect(), files: own }
        };
        let blocks: Vec<Members<'_>> = ratified.iter().map(members).collect();
        let is_unowned = |file: &FileId| {
            matches!(files[*file].role, Role::Code | Role::Test) && blocks.iter().all(|it| !it.files.contains(file))
        };
        let unowned: Vec<FileId> = (0..files.len()).filter(is_unowned).collect();
        let mut suggestions = suggest::suggestions(*self, &unowned, &uses, ratified);

        let mut answer =
            self.answer(Verdict::Verify, "references match by name and import, and only a decision ratifies a block");
        let mut left_out = suggestions.len().saturating_sub(limit);
        suggestions.truncate(limit);
        let mut drift = Vec::new();
        if !blocks.is_empty() {
            for kind in [
                self.moved_members(&blocks, covers)?,
                self.empty_paths(&blocks, covers),
                self.unowned(&unowned),
                self.undeclared(&blocks),
            ] {
                left_out += kind.len().saturating_sub(limit);
                drift.extend(kind.into_iter().take(limit));
            }
        }
        if left_out > 0 {
            answer.limits.push(Limit {
                kind: LimitKind::Truncated,
                text: format!("{left_out} more not listed: raise the limit"),
            });
        }
        Ok(Answer { xray: Some(Xray { suggestions, drift }), ..answer })
    }

    /// Files that have moved out of a block, unless another block has them and the first one no longer uses them.
    fn moved_members(&self, blocks: &[Members<'_>], covers: Covers<'_>) -> Result<Vec<Drift>, Error> {
        let mut drift = Vec::new();
        let mut seen = BTreeSet::new();
        for (old, new) in history::moves(&history::stored(self.snapshot)?) {
            let Some(file) = self.snapshot.find(&new) else {
                continue;
            };
            for Members { block, used, .. } in
                blocks.iter().filter(|it| !it.files.contains(&file) && covers(it.block, &old))
            {
                let is_drift = used.contains_key(&file) || blocks.iter().all(|it| !it.files.contains(&file));
                if is_drift && seen.insert((&block.name, file)) {
                    let reason = format!("it has moved out of the block, from {old}");
                    drift.push(Drift {
                        kind: DriftKind::MovedMember,
                        block: Some(block.name.clone()),
                        path: new.clone(),
                        reason,
                    });
                }
            }
        }
        Ok(drift)
    }

    fn empty_paths(&self, blocks: &[Members<'_>], covers: Covers<'_>) -> Vec<Drift> {
        let mut drift = Vec::new();
        for Members { block, files, .. } in blocks {
            for path in &block.paths {
                let alone = Block { name: block.name.clone(), paths: vec![path.clone()] };
                if !files.iter().any(|it| covers(&alone, self.path(*it))) {
                    let reason = "the snapshot has no such file".to_owned();
                    drift.push(Drift {
                        kind: DriftKind::EmptyPath,
                        block: Some(alone.name),
                        path: path.clone(),
                        reason,
                    });
                }
            }
        }
        drift
    }

    /// One drift for each folder, the largest first.
    fn unowned(&self, files: &[FileId]) -> Vec<Drift> {
        let mut folders = BTreeMap::<&str, Vec<&str>>::new();
        for path in files.iter().map(|it| self.path(*it)) {
            folders.entry(kinds::folder(path)).or_default().push(kinds::file_name(path));
        }
        let mut folders = Vec::from_iter(folders);
        folders.sort_by_key(|(_, names)| std::cmp::Reverse(names.len()));
        let drift = |(folder, names): (&str, Vec<&str>)| Drift {
            kind: DriftKind::Unowned,
            block: None,
            path: if folder.is_empty() { "." } else { folder }.to_owned(),
            reason: format!("{} in no block: {}", counted(names.len(), "source file"), some_of(names)),
        };
        folders.into_iter().map(drift).collect()
    }

    /// A change to such a file does not run the checks of the block that uses it. A block declares the dependency by
    /// covering the file too.
    fn undeclared(&self, blocks: &[Members<'_>]) -> Vec<Drift> {
        let mut drift = Vec::new();
        for Members { block, used, .. } in blocks {
            for other in blocks {
                let mut shared = used.iter().filter(|&(file, _)| other.files.contains(file));
                let Some((file, user)) = shared.next() else {
                    continue;
                };
                let count = counted(shared.count() + 1, "file");
                let reason = format!(
                    "{} uses it; the block's paths lack {count} that it uses of {}",
                    self.path(*user),
                    other.block.name
                );
                drift.push(Drift {
                    kind: DriftKind::UndeclaredDependency,
                    block: Some(block.name.clone()),
                    path: self.path(*file).to_owned(),
                    reason,
                });
            }
        }
        drift
    }
}
