//! Runs the tests of a release candidate for a runner, and fetches the candidate's material for a reviewer.
//!
//! Each job fetches the files from the effector again, and compares them with the manifest.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_journal::evidence::{UnmetMetric, check_metric};
use redlatch_journal::summary::manifest_lines;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{
    CandidateManifest, EvidenceAct, GateFindings, GateVerdict, ManifestFile, MissionChange, RefProtection, TestMetric,
    Text,
};
use redlatch_types::{MissionNumber, Name, Refusal};

use super::review::{DOCUMENT_BYTES_MAX, document};
use super::{RETRY_PAUSE, ReviewMaterial};
use crate::checks::{log_end, read_log};
use crate::client::{Client, SubjectSigner};
use crate::failure::Failure;
use crate::git::Git;
use crate::landed::not_landed;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{Artifacts, Attest, CacheUse, Sandbox};
use crate::services::duty::{Remark, through_outage, unproven};
use crate::work::mission::facts::MissionFacts;

/// How long a failed fetch is repeated. The effector may learn of a candidate later than this service.
const FETCH_RETRY_TIME: Duration = Duration::from_secs(30);
/// How much of the end of a log is searched for a metric. When the sandbox shortens a long log, it keeps at least this
/// much of the end.
const METRIC_BYTES_MAX: usize = 512 * 1_024;

/// A candidate that persons have confirmed, and whose terms name this service.
pub struct ProvenRelease {
    /// Its manifest.
    pub manifest: CandidateManifest,
    mission: MissionNumber,
    /// Path or URL of the repository.
    address: String,
    protection: RefProtection,
    client: Client,
    signer: SubjectSigner,
}

impl Client {
    /// Reads the release candidate of a mission, and verifies the receipts. So one node alone cannot make a service run
    /// its commands.
    ///
    /// # Errors
    /// [`Failure`] unless receipts prove the manifest and its confirmation.
    pub async fn proven_release(&self, mission: MissionNumber) -> Result<ProvenRelease, Failure> {
        let client = self.for_call().await?;
        let (signer, rules) = client.signer().await?;
        let facts = MissionFacts::fetch(&client, mission).await?;
        let this_service = &signer.subject.subject_id;
        let manifest = facts.brief.manifest().filter(|manifest| {
            manifest.terms.runners.contains(this_service) || manifest.terms.reviewers.contains(this_service)
        });
        let manifest = manifest.ok_or_else(|| unproven("a release that names this service"))?.clone();
        let unconfirmed = || unproven("that persons have confirmed the release");
        let opened = facts.events.iter().find(|it| it.change == MissionChange::Opened);
        let key = IndexKey::Mission { mission, event_number: opened.ok_or_else(unconfirmed)?.event_number };
        match client.proven_event(At::IndexKey(key.to_bytes())).await?.0 {
            Event::Mission { record } if record.mission == mission && record.change == MissionChange::Opened => {
                Ok(ProvenRelease {
                    address: client.address_for_service(&rules, &manifest.terms.branch.repository)?,
                    protection: rules.constitution.protection_of(&manifest.terms.branch.repository),
                    manifest,
                    mission,
                    client,
                    signer,
                })
            }
            _ => Err(unconfirmed()),
        }
    }
}

impl ProvenRelease {
    /// Fetches all files into a new folder below `parent`. The inner error names a file that differs from the manifest,
    /// which is a finding against the candidate. The outer error, such as an outage, says nothing about the candidate.
    async fn fetch_files(&self, parent: &Path) -> Result<Result<Artifacts, Failure>, Failure> {
        let folder = parent.join("artifacts");
        let version = self.manifest.version.to_string();
        let begun = Monotonic::now();
        loop {
            fs::create_dir(&folder).map_err(FileError::io("create", &folder))?;
            match self.client.fetch_release_files(&self.manifest, &folder).await {
                Ok(()) => return Ok(Ok(Artifacts { folder, version })),
                Err(failure) if failure.refusal == Some(Refusal::CandidateMismatch) => {
                    return Ok(Err(failure));
                }
                Err(failure) if begun.elapsed() >= FETCH_RETRY_TIME => return Err(failure),
                Err(_) => fs::remove_dir_all(&folder).map_err(FileError::io("remove", &folder))?,
            }
            world::sleep(RETRY_PAUSE).await;
        }
    }

    /// Runs a test, pushes its log, and reports the result, whether it has passed or not.
    ///
    /// # Errors
    /// [`Failure`] if no result could be recorded in the journal.
    pub async fn run_test(&self, test: &Name, sandbox: &dyn Sandbox) -> Result<GateVerdict, Failure> {
        let manifest = &self.manifest;
        let terms = &self.manifest.terms;
        let commit = hex::encode(&manifest.commit.0);
        let branch = &terms.branch;
        let (_, command) = terms.required().find(|(it, _)| *it == test).ok_or_else(|| unproven("the gate"))?;
        let attest =
            Attest::of(test.clone(), &branch.repository, &self.address, &commit, command, terms.time_limit_seconds);
        let mut workspace = Workspace::fetch(sandbox, &attest)?;
        workspace.protection = Some(self.protection.clone());
        workspace.terms = self.client.repository_terms(&branch.repository, &self.signer.subject.subject_id).await?;
        // An `Err` in `artifacts` fails the test, with a receipt. A returned error leaves the test without a result.
        let artifacts = match self.client.for_call().await?.protected_head(branch).await {
            Ok(tip) if workspace.is_on(branch.reference.as_str(), tip.as_ref())? => {
                self.fetch_files(workspace.folder.path()).await?
            }
            Ok(_) => Err(not_landed(&commit, branch)),
            // The branch is not protected.
            Err(failure) if failure.code == ExitCode::Usage => Err(failure),
            Err(failure) => return Err(failure),
        };
        workspace.artifacts = artifacts.as_ref().ok().cloned();
        let obstacle = artifacts.err();
        let CheckRun { mut receipt, log, .. } = workspace.run(None, obstacle, CacheUse::None).await?;
        receipt.release_candidate_digest = manifest.digest();
        if workspace.artifacts.is_some() {
            receipt.artifact_digests = manifest.file_digests();
        }
        if let Some(metric) = terms.metric_of(test) {
            measure(metric, &log, &mut receipt.verdict_and_findings);
        }
        let workspace = &workspace;
        let log = &log;
        through_outage(move || async move {
            let scope = *self.client.for_call().await?.signed_status().await?.scope();
            workspace.push(log, None, self.signer.in_scope(scope))
        })
        .await?;
        let verdict = receipt.verdict_and_findings.verdict;
        self.client.deliver_evidence(&EvidenceAct::Gate { mission: self.mission, receipt: Box::new(receipt) }).await?;
        Ok(verdict)
    }

    /// Fetches what a reviewer judges, below `parent`. A reviewer that is only a model cannot open files, so the packet
    /// also contains the release's documents and the tests' logs as text.
    ///
    /// # Errors
    /// [`Failure`] if receipts do not prove that the tests have passed, or if the repository or the effector does not
    /// answer.
    pub async fn material(&self, parent: &Path) -> Result<ReviewMaterial, Failure> {
        let manifest = &self.manifest;
        let terms = manifest_lines(manifest).into_iter().map(|(name, value)| format!("\n{name}: {value}"));
        let mut remarks = vec![Remark { by: "journal".to_owned(), kind: "manifest", text: terms.collect() }];
        for test in &manifest.terms.gates {
            if test.command.is_some() {
                remarks.push(self.passed_test(&test.name).await?);
            }
        }
        let task = format!("Release {} {}", manifest.terms.name, manifest.version);
        let mut material =
            ReviewMaterial::fetch(parent, &self.address, &self.protection, &manifest.commit, &manifest.commit, task)?;
        match self.fetch_files(material.folder.path()).await? {
            Ok(artifacts) => {
                for (kind, file) in [
                    ("rollback_plan", &manifest.rollback_plan),
                    ("provenance", &manifest.provenance),
                    ("sbom", &manifest.sbom),
                ] {
                    remarks.push(document(
                        if manifest.terms.build.is_some() { "builder" } else { "proposer" },
                        kind,
                        &read_beginning(&artifacts, file)?,
                        file.bytes > DOCUMENT_BYTES_MAX,
                    ));
                }
                material.artifacts = Some(artifacts);
            }
            Err(failure) => material.defect = Some(failure.text),
        }
        material.packet.findings = remarks;
        Ok(material)
    }

    /// A remark with the end of a test's log. Fails unless a receipt proves that the test has passed.
    async fn passed_test(&self, test: &Name) -> Result<Remark, Failure> {
        let client = self.client.for_call().await?;
        let key = IndexKey::ReleaseTest { mission: self.mission, test: test.clone() };
        if let Event::Evidence { act, origination: origin } = client.proven_event(At::IndexKey(key.to_bytes())).await?.0
            && let EvidenceAct::Gate { receipt, .. } = *act
            && receipt.gate_id == *test
            && receipt.check(&self.manifest.digest()).is_ok()
        {
            let log =
                read_log(&Git::in_folder(Path::new(".")), &self.address, &receipt.verdict_and_findings.log_digest)
                    .await;
            let end = log.map_or_else(|failure| format!("\n{}", failure.text), |it| log_end(&it));
            return Ok(Remark {
                by: origin.subject_id.to_string(),
                kind: "gate",
                text: format!("{test} has passed{end}"),
            });
        }
        Err(unproven(&format!("that the gate {test} has passed")))
    }
}

/// Takes the metric's value from the last line of the form `NAME=VALUE` in the log, and adds it to the findings. Sets
/// the verdict to failed if the value is missing, or does not meet the metric.
fn measure(metric: &TestMetric, log: &[u8], found: &mut GateFindings) {
    let skipped = log.len().saturating_sub(METRIC_BYTES_MAX);
    let log = String::from_utf8_lossy(&log[skipped..]);
    let start = format!("{}=", metric.name);
    // The cut may have split the first line.
    let whole_lines = log.lines().skip(usize::from(skipped > 0));
    found.metric = whole_lines.filter_map(|it| it.strip_prefix(&start)).last().map(|it| Text::lossy(it.trim()));
    let checked = found.metric.as_ref().map(|value| (value, check_metric(metric, value)));
    if !matches!(checked, Some((_, Ok(())))) {
        found.verdict = GateVerdict::Failed;
    }
    let form = if metric.spec().is_some() { "ERRORS/CASES CORPUS" } else { "NUMBER" };
    found.findings.push(Text::lossy(&match checked {
        Some((value, Ok(()) | Err(UnmetMetric::Threshold))) => format!("{metric}, and is {value}"),
        Some((value, Err(unmet))) => format!("{metric}, and is {value}: {unmet}"),
        None => format!("{metric}, but the end of the log has no line {start}{form}"),
    }));
}

/// Reads at most the first `DOCUMENT_BYTES_MAX` bytes of a release's file.
fn read_beginning(artifacts: &Artifacts, file: &ManifestFile) -> Result<Vec<u8>, FileError> {
    let path = artifacts.folder.join(file.name.as_str());
    let mut bytes = Vec::new();
    File::open(&path)
        .and_then(|opened| opened.take(DOCUMENT_BYTES_MAX).read_to_end(&mut bytes))
        .map_err(FileError::io("read", &path))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn the_last_printed_value_decides_and_a_missing_one_fails() {
        let metric = TestMetric { name: redlatch_kit::id("ms"), min: None, max: Some(Text::lossy("2.5")) };
        let early = format!("ms=1{}", "\n".repeat(METRIC_BYTES_MAX));
        for (log, passes) in [
            ("ms=9\nms=2.5\r\nok", true),
            ("ms=1\nms=2.6", false),
            ("ms=NaN", false),
            ("ms=", false),
            ("items=1", false),
            (early.as_str(), false),
        ] {
            assert_eq!(measured(&metric, log).verdict == GateVerdict::Passed, passes, "{log}");
        }
    }

    #[test]
    fn a_sample_that_misses_its_specification_fails_and_says_what_it_lacks() {
        let corpus = Digest::of(b"cases");
        let metric = TestMetric::with_spec(redlatch_kit::id("wrong"), &corpus, 60, "5").unwrap();
        assert_eq!(measured(&metric, &format!("wrong=0/60 {corpus}  -")).verdict, GateVerdict::Passed);
        let found = measured(&metric, &format!("wrong=1/60 {corpus}"));
        assert_eq!(found.verdict, GateVerdict::Failed);
        let lack = "the upper bound is 7.664%, so the corpus needs 33 more cases without an error";
        assert!(found.findings[0].as_str().ends_with(lack), "{found:?}");
    }

    fn measured(metric: &TestMetric, log: &str) -> GateFindings {
        let mut found = GateFindings {
            verdict: GateVerdict::Passed,
            exit_code: Some(0),
            started_at_clock: 0,
            ended_at_clock: 0,
            log_digest: Digest::ZERO,
            log_bytes: 1,
            findings: Vec::new(),
            metric: None,
        };
        measure(metric, log.as_bytes(), &mut found);
        found
    }
}
