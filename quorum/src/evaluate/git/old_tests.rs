//! Compares the tests, the defining paths and the guarded files of a candidate with those of its base.

use redlatch_old_tests::{Criteria, FILE_BYTES_MAX};

use super::base::LISTING_BYTES_MAX;
use super::command::GitFault;
use super::{LandingRefs, ObjectId, Quarantine};
use crate::evaluate::EvaluatorError;

/// What the texts of a candidate and its base say about one check.
pub(in crate::evaluate) struct CheckFilesComparison {
    /// Whether the runner must have run the base's tests too.
    pub(in crate::evaluate) needs_second_run: bool,
    /// The first weakened test.
    pub(in crate::evaluate) weakening: Option<String>,
    /// Why the candidate redefines the check.
    pub(in crate::evaluate) redefinition: Option<String>,
    /// How the candidate changes packages, CI definitions or the settings of agents.
    pub(in crate::evaluate) guarded: Option<String>,
}

impl Quarantine {
    /// Computes what an honest runner has computed. Both commits must be fetched.
    pub(in crate::evaluate) async fn compare_files(
        &self,
        criteria: Criteria<'_>,
        landing: LandingRefs<'_>,
        base: &ObjectId,
    ) -> Result<CheckFilesComparison, EvaluatorError> {
        let compared = || async {
            let git = self.git(base.format()).await?;
            let mut listings = Vec::new();
            for id in [base, landing.candidate].map(ToString::to_string) {
                let listing = git.read("ls-tree", &["ls-tree", "-r", "-z", &id], LISTING_BYTES_MAX).await?;
                listings.push(
                    listing.ok_or(GitFault::TooMany { what: "bytes in the list of files", max: LISTING_BYTES_MAX })?,
                );
            }
            let mut files = criteria.files(&listings[0], &listings[1]).ok_or(GitFault::Unreadable("ls-tree"))?;
            let mut objects = self.candidate_reader(landing).await?;
            while let Some(name) = files.next_blob() {
                let id = ObjectId::of_line(name.as_bytes()).ok_or(GitFault::Unreadable("ls-tree"))?;
                if objects.size("blob", &id).await? <= FILE_BYTES_MAX {
                    files.supply(name, &objects.read("blob", &id, FILE_BYTES_MAX).await?);
                }
            }
            self.release_reader(objects);
            Ok(CheckFilesComparison {
                needs_second_run: files.needs_second_run(),
                weakening: files.weakened(),
                redefinition: files.redefinition(criteria.is_defining),
                guarded: files.guarded(),
            })
        };
        self.repairing(base.format(), compared).await
    }
}
