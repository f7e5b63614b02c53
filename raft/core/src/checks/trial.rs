//! Shows persons the result of trying out a proposed check.
//!
//! The proposer runs the check on the tip of the default branch, and on a copy whose source files are
//! broken on purpose. The proposer states the verdict by adding a digest of it to the intent's evidence. The summary
//! finds the verdict again by computing the digest of each possible verdict.

use redlatch_types::Digest;
use redlatch_types::records::{ActionPayload, CheckOptions, CheckRule, Intent};

/// What the trial of a check has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialVerdict {
    /// The tip passes, and a copy with broken source files fails.
    Sound,
    /// The tip passes, and has no source file to break.
    NoSources,
    /// The tip fails.
    HeadFails,
    /// The copy with broken source files passes.
    BrokenPasses,
    /// The tip passes and the broken copy fails, but the check's report has no test.
    NoTests,
}

impl TrialVerdict {
    /// Whether the check cannot be relied on.
    pub fn is_warning(self) -> bool {
        matches!(self, TrialVerdict::HeadFails | TrialVerdict::BrokenPasses | TrialVerdict::NoTests)
    }

    /// The evidence that states this verdict about a check.
    pub fn evidence(self, check: &CheckRule) -> Digest {
        Digest::of_parts(&[b"redlatch/v1/check-trial\0", &check.digest().0, self.text().as_bytes()])
    }

    fn text(self) -> &'static str {
        match self {
            TrialVerdict::Sound => "passes on the default branch, and fails if its source files are broken",
            TrialVerdict::NoSources => "passes on the default branch, which has no source file to break",
            TrialVerdict::HeadFails => "FAILS on the default branch",
            TrialVerdict::BrokenPasses => "DOES NOT TEST THE COMMIT: it passes although the source files are broken",
            TrialVerdict::NoTests => "passes on the default branch, but NO TEST reports a result",
        }
    }
}

/// Returns one line for each verdict that an amendment states. Only a check with terms gets a line. Builds below
/// feature level 10 write no such lines, and for a check without terms they must render the same text as this build.
pub(crate) fn lines(intent: &Intent) -> Vec<String> {
    use TrialVerdict::{BrokenPasses, HeadFails, NoSources, NoTests, Sound};
    let ActionPayload::ConstitutionAmend(amend) = &intent.payload else {
        return Vec::new();
    };
    let checks =
        amend.constitution.checks.iter().filter(|check| !check.terms.is_empty() && !intent.evidence.is_empty());
    let all_verdicts =
        checks.flat_map(|check| [Sound, NoSources, HeadFails, BrokenPasses, NoTests].map(|it| (check, it)));
    // `NoTests` is recognised only for a check with options, which exist from feature level 11 on.
    let possible = all_verdicts.filter(|(check, verdict)| *verdict != NoTests || check.options != CheckOptions::NONE);
    let stated = possible.filter(|(check, verdict)| intent.evidence.contains(&verdict.evidence(check)));
    stated.map(|(check, verdict)| format!("check {} {}", check.name, verdict.text())).collect()
}
