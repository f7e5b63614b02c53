//! Finds the titles of the commits in the landing queue, for display. The journal has only the ids of the commits, so
//! the titles are read with git.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use redlatch_link::fetch_checks::checked_fetch;

use crate::answer::QueueEntry;
use crate::checkout::source;
use crate::client::Client;
use crate::git::{Git, ObjectId};

/// Time limit for one call of git, so that a slow repository does not hold up the display of the queue. In tests the
/// limit is long, because a test must not depend on the speed of its machine.
const GIT_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 600 } else { 3 });
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

impl Client {
    /// The shortened title of each requested commit, by its id. Reads the current clone, and then the configured
    /// repository. Leaves out the commits that git does not find in time. The titles are untrusted, because agents have
    /// written them.
    pub async fn commit_titles(&self, entries: &[QueueEntry]) -> BTreeMap<String, String> {
        let commits = Vec::from_iter(entries.iter().map(|it| it.head.as_str()));
        let mut titles = read(&Git::in_folder(Path::new(".")), &commits).await;
        for repository in BTreeSet::from_iter(entries.iter().map(|it| &it.repository)) {
            let Some(address) = self.config().address_of(repository) else { continue };
            let missing =
                entries.iter().filter(|entry| entry.repository == *repository && !titles.contains_key(&entry.head));
            let missing = Vec::from_iter(missing.map(|it| it.head.as_str()));
            titles.extend(match source::folder(address) {
                Some(folder) => read(&Git::in_folder(&folder), &missing).await,
                None => fetch(address, &missing).await.unwrap_or_default(),
            });
        }
        titles
    }
}

/// The titles of those `commits` that this repository has, by commit id.
async fn read(git: &Git, commits: &[&str]) -> BTreeMap<String, String> {
    if commits.is_empty() {
        return BTreeMap::new();
    }
    let list = ["rev-list", "--no-walk", "--ignore-missing", "--format=%H %<(50,trunc)%s", "--end-of-options"];
    let listed = git.run_limited(&[&list[..], commits].concat(), OUTPUT_BYTES_MAX, GIT_TIMEOUT).await;
    let (listed, _) = listed.unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let lines = listed.lines().filter_map(|it| it.split_once(' ')).filter(|(id, _)| commits.contains(id));
    lines.map(|(id, title)| (id.to_owned(), title.trim_end().to_owned())).collect()
}

/// Fetches the commits without their files and parents, into a temporary repository, and reads their titles.
async fn fetch(address: &str, commits: &[&str]) -> Option<BTreeMap<String, String>> {
    let (_, format) = ObjectId::of_bytes(&hex::decode(commits.first()?).ok()?)?;
    let folder = tempfile::tempdir().ok()?;
    let git = Git::init(folder.path(), format).ok()?;
    let mut arguments = checked_fetch(&["--quiet", "--depth=1", "--filter=tree:0", "--end-of-options", address]);
    arguments.extend(commits);
    git.for_remote().run_limited(&arguments, OUTPUT_BYTES_MAX, GIT_TIMEOUT).await.ok()?;
    Some(read(&git, commits).await)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[tokio::test]
    async fn finds_a_title_nearby_or_at_a_url_and_skips_a_missing_commit() {
        let folder = tempfile::tempdir().unwrap();
        let git = Git::init(folder.path(), ObjectFormat::Sha1).unwrap();
        let commit = "-c user.name=a -c user.email=a@example.com commit -q --allow-empty -m Title -m Body";
        git.run(&Vec::from_iter(commit.split(' '))).unwrap();
        git.run(&["config", "uploadpack.allowFilter", "true"]).unwrap();
        let id = git.line(&["rev-parse", "HEAD"]).unwrap();
        let expected = BTreeMap::from([(id.clone(), "Title".to_owned())]);
        assert_eq!(read(&git, &[&"1".repeat(40), &id]).await, expected);
        assert_eq!(fetch(&format!("file://{}", folder.path().display()), &[&id]).await, Some(expected));
    }
}
