//! Builds a long change without starting git for each commit.
//!
//! A rebase runs one merge for each commit, and each merge starts from the tree that the previous merge has produced.
//! Git can run a list of merges in one process, but before 2.49 it prints the results only after the whole list. So
//! this module first guesses the tree from which each merge starts, and then runs the merges of [`Rebuild::pick_each`]
//! in chunks, each in one process. The result of a merge is used only if its guess equals the result of the previous
//! merge, and the next chunk begins at the first wrong guess. So a wrong guess costs time, but never changes a commit.
//!
//! `None` always means that the caller must do the work commit by commit, as it must with git 2.38. All error
//! messages come from the code of that slower path.

use super::{BuildError, CommitParts, RebasedTip, Rebuild};

/// Fewest commits of a batch. With fewer commits, handling them one by one starts fewer processes.
const BATCH_COMMITS_MIN: usize = 4;
/// Most bytes of commits that one call reads.
const READ_BYTES_MAX: usize = 16 << 20;
/// Most trees that one chunk guesses. Each guess repeats the work of all earlier commits of its chunk.
const GUESSES_MAX: usize = 32;
/// `git fast-import` needs the name of a ref. The import never creates this ref.
const IMPORT_REF: &str = "refs/redlatch/import";

struct CommitToPick {
    id: String,
    parent: String,
    /// Whether the commit has the files of its parent.
    is_empty: bool,
    commit: CommitParts,
}

struct BatchMergeResult {
    tree: String,
    is_clean: bool,
}

impl Rebuild<'_> {
    /// Reads commits, in a batch if possible. Returns what `part` extracts from each commit.
    pub(super) async fn read_all<T: Send>(
        &self,
        ids: &[String],
        part: fn(CommitParts) -> T,
    ) -> Result<Vec<T>, BuildError> {
        if let Some(commits) = self.read_batch(ids).await {
            return Ok(commits.into_iter().map(part).collect());
        }
        let mut parts = Vec::new();
        for id in ids {
            parts.push(part(self.read_commit(id).await?));
        }
        Ok(parts)
    }

    /// Returns the same result as [`Rebuild::pick_each`], with fewer processes.
    pub(super) async fn pick_batch(&self, ids: &[String], tree: &str) -> Option<Result<RebasedTip, BuildError>> {
        let picks = self.picks(ids).await?;
        let trees = match self.picked_trees(&picks, tree).await? {
            Ok(trees) => trees,
            Err(error) => return Some(Err(error)),
        };
        let mut copies = Vec::new();
        for (pick, step) in picks.into_iter().zip(trees.windows(2)) {
            // `step` has the trees before and after this commit. Drop a commit that has become empty, but keep one that
            // was empty before.
            if pick.is_empty || step[0] != step[1] {
                let parent = copies.is_empty().then(|| self.onto.clone());
                copies.push(CommitParts { tree: step[1].clone(), parent, ..pick.commit });
            }
        }
        let last = self.write_batch(&copies).await?.pop().unwrap_or_else(|| self.onto.clone());
        Some(Ok(RebasedTip { commit: last, tree: trees.last()?.clone() }))
    }

    async fn picks(&self, ids: &[String]) -> Option<Vec<CommitToPick>> {
        let commits = self.read_batch(ids).await?;
        let parent_ids: Vec<String> = commits.iter().map(|it| it.parent.clone()).collect::<Option<_>>()?;
        let parents = self.read_batch(&parent_ids).await?;
        let mut picks = Vec::new();
        for ((id, commit), parent) in ids.iter().zip(commits).zip(parents) {
            let is_empty = commit.tree == parent.tree;
            picks.push(CommitToPick { id: id.clone(), parent: commit.parent.clone()?, is_empty, commit });
        }
        picks.iter().all(|it| self.is_plain(&it.commit)).then_some(picks)
    }

    /// Runs the merges in chunks. Returns the tree `first`, followed by the tree after each commit.
    async fn picked_trees(&self, picks: &[CommitToPick], first: &str) -> Option<Result<Vec<String>, BuildError>> {
        let mut trees = vec![first.to_owned()];
        let mut candidate_trees = self.candidate_trees(picks.len()).await;
        let mut chunk_size = picks.len();
        while trees.len() <= picks.len() {
            let done = trees.len() - 1;
            if candidate_trees.is_none() {
                chunk_size = chunk_size.min(GUESSES_MAX);
            }
            let chunk = &picks[done..picks.len().min(done + chunk_size)];
            let mut starts = match candidate_trees.take() {
                Some(guesses) => guesses,
                None => self.guessed_trees(chunk, &trees[done]).await?,
            };
            starts.insert(0, trees[done].clone());
            let siblings = Vec::from_iter(chunk.iter().zip(&starts).map(|(pick, tree)| self.sibling(pick, tree)));
            let siblings = self.write_batch(&siblings).await?;
            let results = self.merge_batch(&siblings, chunk).await?;
            for (index, merged) in results.into_iter().enumerate() {
                // This merge has started from a wrong guess, so the rest of the chunk is useless.
                if trees.last() != Some(&starts[index]) {
                    break;
                }
                // Repeat a conflicting merge alone, to get its error message.
                if !merged.is_clean {
                    return self.merged_tree(&siblings[index], &chunk[index].id).await.err().map(Err);
                }
                trees.push(merged.tree);
            }
            // The next chunk gets twice as many commits as this chunk has finished. So the total number of merges stays
            // proportional to the number of commits, even if many guesses are wrong.
            chunk_size = 2 * (trees.len() - 1 - done);
        }
        Some(Ok(trees))
    }

    /// The trees of the candidate that is being checked, if it has exactly `count` new commits. They serve as the
    /// guesses of the first chunk, and are verified like all guesses.
    async fn candidate_trees(&self, count: usize) -> Option<Vec<String>> {
        let range = format!("{}..{}", self.onto, self.candidate.as_ref()?);
        let limit = format!("--max-count={}", count + 1);
        let list = ["rev-list", "--first-parent", "--reverse", "--no-commit-header", "--format=%T", &limit, &range];
        let trees = self.lines(&list, "").await?;
        (trees.len() == count).then_some(trees)
    }

    /// Guesses the tree after each commit: merges that commit into `tree`, together with all commits before it.
    async fn guessed_trees(&self, picks: &[CommitToPick], tree: &str) -> Option<Vec<String>> {
        let first = picks.first()?;
        let sibling = self.write_commit(&self.commit_by_redlatch(tree.to_owned(), ""), &[&first.parent]).await.ok()?;
        let merged = self.merge_batch(&vec![sibling; picks.len()], picks).await?;
        Some(merged.into_iter().map(|it| it.tree).collect())
    }

    /// A temporary commit with this tree and the parent of `pick`. Merging `pick` into it applies only that one commit.
    fn sibling(&self, pick: &CommitToPick, tree: &str) -> CommitParts {
        CommitParts { parent: Some(pick.parent.clone()), ..self.commit_by_redlatch(tree.to_owned(), "") }
    }

    /// Merges each of `picks` into the commit at the same index in `ours`.
    async fn merge_batch(&self, ours: &[String], picks: &[CommitToPick]) -> Option<Vec<BatchMergeResult>> {
        let input = String::from_iter(ours.iter().zip(picks).map(|(ours, pick)| format!("{ours} {}\n", pick.id)));
        let arguments = ["merge-tree", "--write-tree", "-z", "--name-only", "--no-messages", "--stdin"];
        let output = self.run_git(&arguments, input.as_bytes()).await.ok()?;
        let output = String::from_utf8_lossy(&output);
        let mut results = Vec::new();
        // For each merge, git prints its status, its tree, its conflicting files, and an empty field. Each field ends
        // with a NUL.
        for record in output.split_terminator("\0\0") {
            let mut fields = record.split('\0');
            let is_clean = fields.next()? == "1";
            results.push(BatchMergeResult { tree: fields.next()?.to_owned(), is_clean });
        }
        (results.len() == picks.len()).then_some(results)
    }

    async fn read_batch(&self, ids: &[String]) -> Option<Vec<CommitParts>> {
        if ids.len() < BATCH_COMMITS_MIN {
            return None;
        }
        let input = ids.join("\n") + "\n";
        let headers = self.lines(&["cat-file", "--batch-check=%(objecttype) %(objectsize)"], &input).await?;
        let sizes: Vec<usize> =
            headers.iter().map(|header| header.strip_prefix("commit ")?.parse().ok()).collect::<Option<_>>()?;
        if sizes.len() != ids.len() || sizes.iter().copied().fold(0, usize::saturating_add) > READ_BYTES_MAX {
            return None;
        }
        let output = self.contents(ids).await?;
        let mut rest = &output[..];
        // Each commit takes `size + 2` bytes of the output, with the line feeds around it.
        sizes.into_iter().map(|size| CommitParts::parse(&rest.split_off(..size + 2)?[1..=size])).collect()
    }

    /// The content of each object, with a line feed before and after it.
    async fn contents(&self, ids: &[String]) -> Option<Vec<u8>> {
        self.run_git(&["cat-file", "--batch="], (ids.join("\n") + "\n").as_bytes()).await.ok()
    }

    /// Stores commits, and returns their ids. If `parent` is `None`, the previous commit of the list is the parent.
    async fn write_batch(&self, commits: &[CommitParts]) -> Option<Vec<String>> {
        if commits.is_empty() {
            return Some(Vec::new());
        }
        let mut input = Vec::new();
        for (index, commit) in commits.iter().enumerate() {
            let mark = index + 1;
            let parent = commit.parent.clone().unwrap_or_else(|| format!(":{index}"));
            input.extend(format!("commit {IMPORT_REF}\nmark :{mark}\n").bytes());
            input.extend(self.headers(commit));
            input.extend(format!("data {}\n", commit.message.len()).bytes());
            input.extend(&commit.message);
            input.extend(format!("\nfrom {parent}\nM 040000 {} \"\"\n\nget-mark :{mark}\n", commit.tree).bytes());
        }
        input.extend(format!("reset {IMPORT_REF}\n\ndone\n").bytes());
        let output = self.run_git(&["fast-import", "--quiet", "--done"], &input).await.ok()?;
        let ids = Vec::from_iter(String::from_utf8_lossy(&output).lines().map(str::to_owned));
        // Git has composed these commits. They must have exactly the bytes that `write_commit` would store.
        let mut expected = Vec::new();
        for (index, commit) in commits.iter().enumerate() {
            let parent = commit.parent.as_ref().or_else(|| ids.get(index.checked_sub(1)?))?;
            expected.extend([&b"\n"[..], &self.encode(commit, &[parent]), b"\n"].concat());
        }
        (self.contents(&ids).await? == expected).then_some(ids)
    }

    async fn lines(&self, arguments: &[&str], input: &str) -> Option<Vec<String>> {
        let output = self.run_git(arguments, input.as_bytes()).await.ok()?;
        Some(String::from_utf8_lossy(&output).lines().map(str::to_owned).collect())
    }

    /// Whether the copy of a commit is so regular that every version of git accepts it. Only such commits may be in a
    /// batch, because `fast-import` refuses other flaws than `hash-object`, which the slower path uses.
    fn is_plain(&self, commit: &CommitParts) -> bool {
        let committer = [&commit.committer, self.date().as_bytes()].concat();
        is_plain_identity(&commit.author)
            && is_plain_identity(&committer)
            && !self.headers(commit).contains(&0)
            && !commit.message.contains(&0)
    }
}

/// Whether an author or committer has exactly the form `NAME <ADDRESS> SECONDS +HHMM`.
fn is_plain_identity(identity: &[u8]) -> bool {
    let identity = String::from_utf8_lossy(identity);
    let Some((person, date)) = identity.split_once("> ") else {
        return false;
    };
    let (Some((name, address)), Some((seconds, zone))) = (person.split_once(" <"), date.split_once(' ')) else {
        return false;
    };
    let is_zone =
        |digits: &str| digits.parse::<u16>().is_ok_and(|offset| offset <= 1_400 && format!("{offset:04}") == digits);
    !name.is_empty()
        && [name, address].iter().all(|it| !it.contains(['<', '>']))
        && seconds.parse::<u32>().is_ok_and(|it| it.to_string() == seconds)
        && zone.strip_prefix(['+', '-']).is_some_and(is_zone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_unusual_identities_to_hash_object() {
        for identity in ["A B <a@b> 1700000000 +0530", "a <> 0 -0000"] {
            assert!(is_plain_identity(identity.as_bytes()), "{identity}");
        }
        let persons = ["<a>", " <a>", "a<a>", "a <a> <b>", "a <<a>", "a> <a>"].map(|it| format!("{it} 1 +0000"));
        let dates = ["01 +0000", "+1 +0000", "1 0000", "1 +000", "1 +1500", "1 +0000 ", "1"];
        for identity in persons.into_iter().chain(dates.map(|it| format!("a <a> {it}"))) {
            assert!(!is_plain_identity(identity.as_bytes()), "{identity}");
        }
    }
}
