//! Lists the commits and trees that a landing brings. The proposer tells the journal, and the gate lists them again.

use redlatch_types::Bytes;
use redlatch_types::records::ContentsV1;

use crate::git::{Git, GitError, ObjectId};

fn id(text: &str) -> Result<Bytes, GitError> {
    hex::decode(text).map(Bytes).map_err(|_| GitError::Unreadable("rev-list"))
}

impl Git {
    /// What `commit` brings that the history of `base` does not have. If this repository lacks `base`, all ancestors count.
    pub fn contents(&self, commit: &ObjectId, base: Option<&ObjectId>) -> Result<ContentsV1, GitError> {
        let name = commit.to_string();
        let limit = format!("--max-count={}", ContentsV1::ANCESTORS_MAX + 2);
        let excluded = base.map(|it| format!("^{it}"));
        let mut arguments = vec!["rev-list", "--ignore-missing", "--format=%H %T %P", &limit, &name];
        arguments.extend(excluded.as_deref());
        let listed = self.line(&arguments)?;
        let (mut tree, mut ancestors, mut has_root) = (None, Vec::new(), false);
        for line in listed.lines().filter(|it| !it.starts_with("commit ")) {
            let ids = Vec::from_iter(line.split_whitespace());
            let [own, own_tree, parents @ ..] = &ids[..] else {
                return Err(GitError::Unreadable("rev-list"));
            };
            has_root |= parents.is_empty();
            if *own == name {
                tree = Some(id(own_tree)?);
            } else {
                ancestors.extend([id(own)?, id(own_tree)?]);
            }
        }
        let tree = match tree {
            Some(tree) => tree,
            None => id(&self.line(&["rev-parse", "--verify", &format!("{name}^{{tree}}")])?)?,
        };
        // A shallow clone shows its oldest commits without their parents.
        let is_cut = ancestors.len() > 2 * ContentsV1::ANCESTORS_MAX || has_root && self.is_shallow();
        Ok(ContentsV1 { tree, ancestors_optional: (!is_cut).then_some(ancestors), rebased_from_optional: None })
    }

    /// Like [`Git::contents`], for a commit that is a rebase of `original`. What the original brings counts too.
    pub(crate) fn rebased_contents(
        &self,
        commit: &ObjectId,
        original: &ObjectId,
        base: Option<&ObjectId>,
    ) -> Result<ContentsV1, GitError> {
        let (own, first) = (self.contents(commit, base)?, self.contents(original, base)?);
        let original = Bytes(original.bytes().to_vec());
        let lists = own.ancestors_optional.zip(first.ancestors_optional);
        let all = lists.map(|(own, earlier)| [own, earlier, vec![original.clone(), first.tree]].concat());
        Ok(ContentsV1 {
            tree: own.tree,
            ancestors_optional: all.filter(|it| it.len() <= 2 * ContentsV1::ANCESTORS_MAX),
            rebased_from_optional: Some(original),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn lists_the_new_commits_with_their_trees_unless_the_clone_hides_some() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git runs");
        let [base, middle, tip] = ["a", "b", "c"].map(|name| {
            std::fs::write(folder.path().join(name), name).expect("written");
            git.run(&["add", name]).expect("git runs");
            git.run(&["-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", name]).expect("git runs");
            git.named_commit("HEAD").expect("a commit").0
        });
        let contents = |commit, base| git.contents(commit, base).expect("git runs");
        let (whole, of_middle) = (contents(&tip, Some(&base)), contents(&middle, Some(&middle)));
        let expected = vec![Bytes(middle.bytes().to_vec()), of_middle.tree.clone()];
        assert_eq!(whole.ancestors_optional, Some(expected));
        assert_eq!(of_middle.ancestors_optional, Some(Vec::new()));

        let rebased = git.rebased_contents(&middle, &tip, Some(&base)).expect("git runs");
        let original = Bytes(tip.bytes().to_vec());
        assert!(rebased.ancestors_optional.is_some_and(|it| it.contains(&original) && it.contains(&whole.tree)));
        assert_eq!(rebased.rebased_from_optional, Some(original));

        let (unknown, _) = ObjectId::of_bytes(&[1; 20]).expect("an id");
        assert!(contents(&tip, Some(&unknown)).covers(&whole));
        assert!(!contents(&tip, Some(&middle)).covers(&whole));
        assert!(!ContentsV1 { tree: of_middle.tree, ..whole.clone() }.covers(&whole));

        std::fs::write(folder.path().join(".git/shallow"), format!("{middle}\n")).expect("written");
        assert_eq!(contents(&tip, Some(&base)).ancestors_optional, None);
    }
}
