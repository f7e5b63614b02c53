//! Compares the test files of a candidate with those of its base.

use redlatch_old_tests::{FILE_BYTES_MAX, TestFiles};
use redlatch_types::records::{CheckV1, path_matcher};

use super::base::LISTING_BYTES_MAX;
use super::command::GitFault;
use super::{LandingRefs, ObjectId, Quarantine};

impl Quarantine {
    /// Whether the base has a test file, and how the candidate weakens the old tests. Both commits must be fetched.
    pub(in crate::evaluate) async fn compare_tests(
        &self,
        check: &CheckV1,
        landing: LandingRefs<'_>,
        base: &ObjectId,
    ) -> Result<(bool, Option<String>), String> {
        let compared = async {
            let git = self.git(base.format()).await?;
            let mut listings = Vec::new();
            for id in [base, landing.candidate].map(ToString::to_string) {
                let listing = git.read("ls-tree", &["ls-tree", "-r", "-z", &id], LISTING_BYTES_MAX).await?;
                listings.push(
                    listing.ok_or(GitFault::TooMany { what: "bytes in the list of files", max: LISTING_BYTES_MAX })?,
                );
            }
            let is_test = path_matcher(&check.terms.test_paths);
            let mut files =
                TestFiles::new(&listings[0], &listings[1], &is_test).ok_or(GitFault::Unreadable("ls-tree"))?;
            if check.terms.old_tests_may_change {
                return Ok((files.has_old_tests(), None));
            }
            let mut objects = self.candidate(landing).await?;
            while let Some(name) = files.next_blob() {
                let id = ObjectId::of_line(name.as_bytes()).ok_or(GitFault::Unreadable("ls-tree"))?;
                if objects.size("blob", &id).await? <= FILE_BYTES_MAX {
                    files.supply(name, &objects.read("blob", &id, FILE_BYTES_MAX).await?);
                }
            }
            self.keep(objects);
            Ok((files.has_old_tests(), files.weakened()))
        };
        compared.await.map_err(|fault: GitFault| fault.to_string())
    }
}
