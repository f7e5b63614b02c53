//! The answer of `redlatch brain blocks`. It suggests new blocks for the source files that are in no block, and lists
//! the drift of the ratified blocks. It never changes a block.

mod suggest;
#[cfg(test)]
mod tests;
mod uses;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::report::{BlockReport, Blocks, Drift, DriftKind};
use redlatch_brain_model::{Block, BrainAnswer, Confidence, Limit, LimitKind};

use crate::error::Error;
use crate::ingest::history;
use crate::kinds::{self, FileRole};
use crate::snapshot::FileId;
use crate::view::{View, bounded, counted, some_of};
pub(crate) use uses::crate_name;

/// Tells whether the paths of a block cover the file with the given path.
type Covers<'a> = &'a dyn Fn(&Block, &str) -> bool;

/// A ratified block with its files.
struct BlockFiles<'a> {
    block: &'a Block,
    files: BTreeSet<FileId>,
    /// The files outside the block that its code uses. Each maps to one file of the block that uses it.
    used: BTreeMap<FileId, FileId>,
}

impl View<'_> {
    /// Suggests blocks for the source files that are in no block, and lists the drift of the `ratified` blocks.
    /// `covers` tells whether the paths of a given block cover a file. It must also work for a block that is not in
    /// `ratified`.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a request over a limit, and [`Error::Corrupt`] for a damaged snapshot.
    pub fn block_report(
        &self,
        request: &Blocks,
        ratified: &[Block],
        covers: &dyn Fn(&Block, &str) -> bool,
    ) -> Result<BrainAnswer, Error> {
        let limit = bounded("limit", request.limit, 20, 1_000)?;
        let files = self.snapshot.files();
        let uses = uses::all(*self)?;
        let with_files = |block| {
            let block_files: BTreeSet<FileId> = (0..files.len()).filter(|it| covers(block, self.path(*it))).collect();
            let users = block_files.iter().rev().filter(|it| files[**it].role == FileRole::Code);
            let used = users.flat_map(|user| uses[*user].iter().map(|file| (*file, *user)));
            BlockFiles {
                block,
                used: used.filter(|(file, _)| !block_files.contains(file)).collect(),
                files: block_files,
            }
        };
        let blocks: Vec<BlockFiles<'_>> = ratified.iter().map(with_files).collect();
        let is_outside_blocks = |file: &FileId| {
            matches!(files[*file].role, FileRole::Code | FileRole::Test)
                && blocks.iter().all(|it| !it.files.contains(file))
        };
        let outside_blocks: Vec<FileId> = (0..files.len()).filter(is_outside_blocks).collect();
        let mut suggestions = suggest::suggestions(*self, &outside_blocks, &uses, ratified);

        let mut answer = self
            .answer(Confidence::Verify, "references match by name and import, and only a decision ratifies a block");
        let mut left_out = suggestions.len().saturating_sub(limit);
        suggestions.truncate(limit);
        let mut drift = Vec::new();
        if !blocks.is_empty() {
            for drift_of_one_kind in [
                self.moved_members(&blocks, covers)?,
                self.empty_paths(&blocks, covers),
                self.folders_outside_blocks(&outside_blocks),
                self.undeclared_dependencies(&blocks),
            ] {
                left_out += drift_of_one_kind.len().saturating_sub(limit);
                drift.extend(drift_of_one_kind.into_iter().take(limit));
            }
        }
        if left_out > 0 {
            answer.limits.push(Limit {
                kind: LimitKind::Truncated,
                text: format!("{left_out} more not listed: raise the limit"),
            });
        }
        Ok(BrainAnswer { xray: Some(BlockReport { suggestions, drift }), ..answer })
    }

    /// Reports each file that has moved out of a block, if that block still uses the file, or if the file is in no
    /// block.
    fn moved_members(&self, blocks: &[BlockFiles<'_>], covers: Covers<'_>) -> Result<Vec<Drift>, Error> {
        let mut drift = Vec::new();
        let mut seen = BTreeSet::new();
        for (old, new) in history::moves(&history::stored(self.snapshot)?) {
            let Some(file) = self.snapshot.find(&new) else {
                continue;
            };
            for BlockFiles { block, used, .. } in blocks
                .iter()
                .filter(|block_files| !block_files.files.contains(&file) && covers(block_files.block, &old))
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

    /// Reports each path in a block's definition that matches no file.
    fn empty_paths(&self, blocks: &[BlockFiles<'_>], covers: Covers<'_>) -> Vec<Drift> {
        let mut drift = Vec::new();
        for BlockFiles { block, files, .. } in blocks {
            for path in &block.paths {
                let single_path_block = Block { name: block.name.clone(), paths: vec![path.clone()] };
                if !files.iter().any(|file| covers(&single_path_block, self.path(*file))) {
                    let reason = "the snapshot has no such file".to_owned();
                    drift.push(Drift {
                        kind: DriftKind::EmptyPath,
                        block: Some(single_path_block.name),
                        path: path.clone(),
                        reason,
                    });
                }
            }
        }
        drift
    }

    /// Reports the source files that are in no block, with one entry for each folder. The folder with the most is
    /// first.
    fn folders_outside_blocks(&self, files: &[FileId]) -> Vec<Drift> {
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

    /// Reports each block that uses files of another block without covering them. A change to such a file does not run
    /// the checks of the block that uses it. A block declares the dependency by covering the file too.
    fn undeclared_dependencies(&self, blocks: &[BlockFiles<'_>]) -> Vec<Drift> {
        let mut drift = Vec::new();
        for BlockFiles { block, used, .. } in blocks {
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
