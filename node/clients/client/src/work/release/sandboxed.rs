//! A runner's build of a release, for a `BuildOrder` that an agent has put into the journal.
//!
//! The first runner that builds sends the files to the effector. Each later runner only checks that it gets the same
//! bytes.
//!
//! ```text
//!   proven order ─▶ landed commit ─▶ sandbox ─▶ PATH \0 SIZE \0 CONTENT … ─▶ manifest ─┬─ first: files to the effector
//!                                                                                     └─ later: compare with the first
//! ```

use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{BuildOrder, BuildRecipe, CandidateManifest, EvidenceAct, GateVerdict, Text};
use redlatch_types::{Digest, SubjectId};

use super::brief::Brief;
use super::build::{BuilderIdentity, BuiltCandidate, BuiltFile, builder_id, manifest_of};
use super::order::builds;
use super::packed;
use crate::client::Client;
use crate::environment::blocking;
use crate::failure::Failure;
use crate::landed::not_landed;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{Attest, CacheUse, Sandbox};
use crate::services::duty::{through_outage, unproven};
use crate::work::call::transfer::ReleaseStore;

/// A disk counts as full if this many bytes cannot be written to it.
const FREE_BYTES_MIN: u64 = 4 << 20;
/// How long a failed upload is repeated. The effector may learn of an order later than this runner.
const SEND_RETRY_TIME: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// An order that the journal has accepted, so persons have ratified its command.
pub struct ProvenBuild {
    /// The order.
    pub order: BuildOrder,
    /// The runner that has built first, and its manifest.
    first: Option<(SubjectId, CandidateManifest)>,
    client: Client,
}

impl Client {
    /// Reads a build order, and proves it with a receipt, so that one node alone cannot make a runner run a command.
    ///
    /// # Errors
    /// [`Failure`] unless a receipt proves the order. If a runner has already built it, a receipt must prove that build
    /// too.
    pub async fn proven_build(&self, digest: Digest) -> Result<ProvenBuild, Failure> {
        let client = self.for_call().await?;
        let build = builds(&client).await?.into_iter().find(|it| it.order.digest() == digest);
        let build = build.ok_or_else(|| unproven("an open order to build"))?;
        let mut acts = vec![(IndexKey::BuildOrder(digest), EvidenceAct::OrderBuild(Box::new(build.order.clone())))];
        if let Some(first) = &build.manifest {
            let runner = build.builders.first().filter(|_| first.order() == build.order);
            let key = IndexKey::ReleaseBuild {
                manifest: first.digest(),
                runner: runner.ok_or_else(|| unproven("the first build"))?.clone(),
            };
            acts.push((key, EvidenceAct::Build(Box::new(first.clone()))));
        }
        for (key, act) in acts {
            let (event, _) = client.proven_event(At::IndexKey(key.to_bytes())).await?;
            if !matches!(event, Event::Evidence { act: recorded, .. } if *recorded == act) {
                return Err(unproven("the order to build, or its first build"));
            }
        }
        Ok(ProvenBuild { order: build.order, first: build.builders.into_iter().next().zip(build.manifest), client })
    }
}

impl ProvenBuild {
    /// Builds the commit without a cache, and reports the manifest or the failure. Returns whether it has succeeded.
    ///
    /// # Errors
    /// [`Failure`] if neither a manifest nor a failure could be reported to the journal.
    pub async fn run(&self, sandbox: &dyn Sandbox) -> Result<bool, Failure> {
        let client = &self.client;
        let terms = &self.order.terms;
        let (signer, rules) = client.signer().await?;
        let runner = &signer.subject.subject_id;
        let branch = &terms.branch;
        let commit = hex::encode(&self.order.commit.0);
        let build = terms.build.as_deref().filter(|_| terms.runners.contains(runner));
        let build = build.ok_or_else(|| unproven("a build that names this runner"))?;
        let address = client.address_for_service(&rules, &branch.repository)?;
        let attest = Attest::of(
            terms.name.clone(),
            &branch.repository,
            &address,
            &commit,
            &build.command,
            terms.time_limit_seconds,
        );
        let mut workspace = Workspace::fetch(sandbox, &attest)?;
        workspace.protection = Some(rules.constitution.protection_of(&branch.repository));
        workspace.terms = client.repository_terms(&branch.repository, runner).await?;
        // Only a commit that has landed on a protected branch may be built. Any other commit makes the build fail.
        let obstacle = match client.for_call().await?.protected_head(branch).await {
            Ok(tip) if workspace.is_on(branch.reference.as_str(), tip.as_ref())? => None,
            Ok(_) => Some(not_landed(&commit, branch)),
            // The branch is not protected.
            Err(failure) if failure.code == ExitCode::Usage => Some(failure),
            Err(failure) => return Err(failure),
        };
        let output = packed::output_of(&workspace);
        if obstacle.is_none() {
            packed::prepare(&mut workspace, build, &self.order.version)?;
        }
        let CheckRun { receipt, log, .. } = workspace.run(None, obstacle, CacheUse::None).await?;
        let found = receipt.verdict_and_findings;
        let built = match found.verdict {
            GateVerdict::Passed => self.finish(build, &output, runner, sandbox.is_isolated()).await,
            _ => Err(Failure::usage(Vec::from_iter(found.findings.iter().map(Text::as_str)).join("; "))),
        };
        let act = match built {
            Ok(manifest) => EvidenceAct::Build(Box::new(manifest)),
            Err(failure) => {
                let reason = blocking(|| reason_to_report(failure, workspace.folder.path()))?;
                let workspace = &workspace;
                let log = &log;
                let signer = &signer;
                through_outage(move || async move {
                    let scope = *client.for_call().await?.signed_status().await?.scope();
                    workspace.push(log, None, signer.in_scope(scope))
                })
                .await?;
                EvidenceAct::FailBuild { order_digest: self.order.digest(), reason, log_digest: found.log_digest }
            }
        };
        client.deliver_evidence(&act).await?;
        Ok(matches!(act, EvidenceAct::Build(_)))
    }

    /// The manifest that this runner can sign for the output of its build.
    async fn finish(
        &self,
        build: &BuildRecipe,
        output: &Path,
        runner: &SubjectId,
        is_isolated: bool,
    ) -> Result<CandidateManifest, Failure> {
        // A later runner names the first builder too, so that both get the same provenance file.
        let id = builder_id(&self.client, self.first.as_ref().map_or(runner, |(first, _)| first));
        let builder = &BuilderIdentity { id, is_isolated };
        let work = output.with_file_name("built");
        let root = work.join("files");
        file::create_private_folder(&work)?;
        let BuiltCandidate { manifest: this_build, files } = blocking(|| {
            packed::extract(output, &root)?;
            manifest_of(self.order.clone(), &Brief::of_build(build), &root, &work, builder)
        })?;
        if let Some((_, first)) = &self.first {
            return check_same(first, &this_build).map(|()| first.clone());
        }
        let begun = Monotonic::now();
        loop {
            match self.send(&files).await {
                Err(_) if begun.elapsed() < SEND_RETRY_TIME => world::sleep(RETRY_PAUSE).await,
                sent => return sent.map(|()| this_build),
            }
        }
    }

    async fn send(&self, files: &[BuiltFile]) -> Result<(), Failure> {
        let store = ReleaseStore::of(&self.client, &self.order.terms.realm).await?;
        for file in files {
            store.put(&file.entry, &file.path).await?;
        }
        Ok(())
    }
}

/// The reason to report to the journal for a failed build. That report ends the order for all runners.
///
/// # Errors
/// [`Failure`] after an outage, or if the disk of `folder` is full or broken. These are faults of this runner and
/// not of the commit, so they must not end the order. Git and the shell report a full disk only as text, so this
/// function tests the disk with a write.
fn reason_to_report(failure: Failure, folder: &Path) -> Result<Text, Failure> {
    if failure.code == ExitCode::Unavailable {
        return Err(failure);
    }
    let written = tempfile::tempfile_in(folder).and_then(|mut probe| {
        io::copy(&mut io::repeat(1).take(FREE_BYTES_MIN), &mut probe)?;
        probe.sync_all()
    });
    written.map_err(FileError::io("write to", folder))?;
    Ok(Text::lossy(&failure.text))
}

/// Checks that this runner's build has the same files as the first build. The SBOM is not compared, because most SBOMs
/// have a time or a random id.
fn check_same(first: &CandidateManifest, this_build: &CandidateManifest) -> Result<(), Failure> {
    let [first, this_build] = [first, this_build].map(|manifest| {
        Vec::from_iter(manifest.artifacts.iter().chain([&manifest.rollback_plan, &manifest.provenance]))
    });
    let first_difference = (0..first.len().max(this_build.len())).find(|at| first.get(*at) != this_build.get(*at));
    match first_difference.and_then(|at| first.get(at).or(this_build.get(at))) {
        Some(file) => {
            Err(Failure::usage(format!("the build is not reproducible: {} differs from the first build", file.name)))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_no_failure_after_an_outage_or_with_an_unwritable_folder() {
        let (folder, failed) = (tempfile::tempdir().unwrap(), Failure::usage("exit code 1"));
        assert_eq!(reason_to_report(failed.clone(), folder.path()).unwrap().as_str(), "exit code 1");
        assert!(reason_to_report(failed, &folder.path().join("absent")).is_err());
        assert!(reason_to_report(Failure::new(ExitCode::Unavailable, "no answer"), folder.path()).is_err());
    }

    #[test]
    fn only_the_sbom_may_differ_from_the_first_build() {
        let first = redlatch_kit::release_manifest();
        let accepts = |change: fn(&mut CandidateManifest)| {
            let mut own = first.clone();
            change(&mut own);
            check_same(&first, &own).is_ok()
        };
        assert!(accepts(|it| it.sbom.digest = Digest::ZERO));
        assert!(!accepts(|it| it.artifacts[0].digest = Digest::ZERO));
        assert!(!accepts(|it| it.artifacts.clear()));
        assert!(!accepts(|it| it.rollback_plan.digest = Digest::ZERO));
        assert!(!accepts(|it| it.provenance.digest = Digest::ZERO));
    }
}
