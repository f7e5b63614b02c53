//! A reviewer's jobs outside runs: the review of a release, and sealed verdicts on landings.
//!
//! The reviewer judges a landing that persons decide, and at first sends only the seal of its verdict. It reveals the
//! verdict once it has proof that the persons have decided. So neither side can copy from the other, and their
//! agreement is evidence of the reviewer's quality.
//!
//! ```text
//!   landing ─▶ program ─▶ inbox, on disk ─▶ Seal ─▶ persons decide, proven ─▶ Reveal
//! ```

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_client::duty::Assignment;
use redlatch_client::runner::{EvidenceJob, ProvenLanding, ProvenRelease, ReviewMaterial};
use redlatch_types::limits::{INTENT_TTL_MS_MAX, SEAL_TTL_MS};
use redlatch_types::records::{EvidenceAct, ReviewAnswer, StepAccess};
use redlatch_types::{Canonical, Digest, IntentDigest, MissionNumber};

use super::judge::{SaltedAnswer, read_sealed_answer, rejection, report_no_verdict};
use super::permit::ProgramPermit;
use super::prompt::{Prompt, PromptRole};
use super::{AgentHandler, failure};

/// How long the program may take for a landing. The reviews of runs wait meanwhile.
const LANDING_SECONDS: u64 = 10 * 60;
/// Sealed verdicts belong to no mission, so `tokens_max` applies to each day.
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn prompt(role: PromptRole, material: &ReviewMaterial) -> Prompt<'_> {
    Prompt {
        commit: material.commit.clone(),
        diff: &material.diff,
        artifacts: material.artifacts.as_ref(),
        ..Prompt::new(role, &material.packet, &material.packet.base)
    }
}

impl AgentHandler {
    pub(super) async fn serve_evidence(&self, job: &[u8]) -> Result<(), Failure> {
        self.provider.check_reviewer()?;
        self.client.refresh_rosters().await?;
        self.client.check_may_work().await?;
        let act = match EvidenceJob::from_canonical(job) {
            Ok(EvidenceJob::Seal(intent)) => Box::pin(self.seal_verdict(intent)).await?,
            Ok(EvidenceJob::Reveal(intent)) => Box::pin(self.reveal_verdict(intent)).await?,
            Ok(EvidenceJob::Review(mission)) => Box::pin(self.review_release(mission)).await?,
            _ => return Err(failure("a reviewer of this version has no such job")),
        };
        self.client.deliver_evidence(&act).await?;
        tracing::info!(act = act.word(), "recorded evidence");
        Ok(())
    }

    /// Asks the provider for a verdict. Rejects without asking if the material is already known to have a defect.
    async fn verdict(
        &self,
        id: Digest,
        material: &ReviewMaterial,
        prompt: &Prompt<'_>,
        seconds: u64,
        permit: &ProgramPermit,
    ) -> Result<ReviewAnswer, Failure> {
        match &material.defect {
            Some(defect) => Ok(rejection(defect)),
            None => self.provider.ask(id, material.tree(), prompt, seconds, permit).await,
        }
    }

    async fn review_release(&self, mission: MissionNumber) -> Result<EvidenceAct, Failure> {
        let release = self.client.proven_release(mission).await?;
        let assignment = Arc::new(self.client.assignment(mission, release.manifest.digest()).await?);
        self.provider.enter_retry_scope(&assignment);
        let review = self.judge_release(&release, &assignment).await;
        if let Err(failure) = &review {
            report_no_verdict(&assignment, &failure.text).await;
        }
        Ok(EvidenceAct::Review { mission, manifest_digest: assignment.id, review: review? })
    }

    async fn judge_release(
        &self,
        release: &ProvenRelease,
        assignment: &Arc<Assignment>,
    ) -> Result<ReviewAnswer, Failure> {
        let manifest = &release.manifest;
        let digest = assignment.id;
        let permit = self.permit(assignment, &StepAccess::default())?;
        self.provider.check_hosts(&manifest.terms.hosts)?;
        self.provider.check_tries(digest)?;
        // Terms with a build, threats or a metric demand that an approval names its provider and model.
        if manifest.terms.uses_build_level() {
            self.provider.check_names(&permit)?;
        }
        let material = release.material(self.provider.folder()).await?;
        let prompt = Prompt {
            manifest: digest.to_string(),
            files: manifest.files().map(|file| format!("{}  {}", file.digest, file.name)).collect(),
            threats: manifest.terms.threats.iter().map(ToString::to_string).collect(),
            ..prompt(PromptRole::Release, &material)
        };
        let review = self.verdict(digest, &material, &prompt, manifest.terms.time_limit_seconds, &permit).await;
        let names = self.provider.model_names(&permit);
        let mut review = permit.settle(assignment).await.and(review)?;
        // Add the names of the provider and the model, if they were asked.
        if material.defect.is_none() {
            let stated = review.release.get_or_insert_default();
            stated.provider = names.provider;
            stated.model = names.model;
        }
        if manifest.terms.is_answered_by(&review) {
            Ok(review)
        } else {
            Err(failure("an approval needs one answer for each threat in `threats`, and a known model"))
        }
    }

    /// The inbox file of a sealed verdict. Its extension is the state time until which the file must be kept: until
    /// then the journal can ask for the verdict, even a second time after a recovery.
    fn verdict_file(&self, landing: &ProvenLanding) -> PathBuf {
        let until = landing.intent.expires_at.saturating_add(SEAL_TTL_MS);
        self.inbox.join(format!("{}.{until}", landing.intent.digest()))
    }

    /// Judges a landing, and returns the seal of the verdict. Stores the verdict first, so that it can still be
    /// revealed after a restart.
    async fn seal_verdict(&self, intent: IntentDigest) -> Result<EvidenceAct, Failure> {
        let landing = self.client.proven_landing(intent).await?;
        let verdict_file = self.verdict_file(&landing);
        if !verdict_file.exists() {
            self.provider.check_tries(intent.0)?;
            // The journal has accepted this intent, so its clock has reached at least this time.
            let earliest_state_time = landing.intent.expires_at.saturating_sub(INTENT_TTL_MS_MAX);
            remove_expired(&self.inbox, earliest_state_time);
            let material = landing.material(self.provider.folder()).await?;
            let prompt = prompt(PromptRole::Landing, &material);
            let permit =
                ProgramPermit::outside_mission(self.allowance(&format!("day-{}", world::now_unix_ms() / DAY_MS))?);
            let review = self.verdict(intent.0, &material, &prompt, LANDING_SECONDS, &permit).await?;
            file::create_file(&verdict_file, &(review, random()).to_canonical(), Access::Private)?;
        }
        let SaltedAnswer { answer: review, salt } = read_sealed_answer(&verdict_file)?;
        Ok(EvidenceAct::Seal { intent, seal: review.seal(&intent.0, &landing.reviewer, &salt) })
    }

    async fn reveal_verdict(&self, intent: IntentDigest) -> Result<EvidenceAct, Failure> {
        let landing = self.client.proven_landing(intent).await?;
        landing.check_decided().await?;
        let SaltedAnswer { answer: review, salt } = read_sealed_answer(&self.verdict_file(&landing))?;
        Ok(EvidenceAct::Reveal { intent, review, salt })
    }
}

/// Removes the verdicts that the journal no longer accepts at state time `now`. Ignores errors, because a file that
/// stays does no harm.
fn remove_expired(inbox: &Path, now: u64) {
    for path in fs::read_dir(inbox).into_iter().flatten().flatten().map(|it| it.path()) {
        let until = path.extension().and_then(|it| it.to_str()?.parse::<u64>().ok());
        if until.is_some_and(|it| it <= now) {
            fs::remove_file(path).ignore("what is left does no harm, and may be gone already");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_expired_verdicts_and_no_file_of_a_run() {
        let inbox = tempfile::tempdir().expect("a folder");
        let files = ["ab.100", "ab.101", "12"].map(|it| inbox.path().join(it));
        for file in &files {
            fs::write(file, "").expect("written");
        }
        remove_expired(inbox.path(), 100);
        assert_eq!(files.map(|it| it.exists()), [false, true, true]);
    }
}
