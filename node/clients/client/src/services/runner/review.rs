//! Fetches what a reviewer judges outside a mission's run: a landing, or a release candidate.
//!
//! For a landing that persons decide, the reviewer first publishes only the seal of its verdict. It reveals the verdict
//! once no person can decide the landing any more. The landing then counts as a case in the reviewer's track record.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::records::{AuthorityVariant, Intent, RefProtection};
use redlatch_types::{Bytes, Digest, IntentDigest, SubjectId};
use tempfile::TempDir;

use crate::checkout::history::HistoryCache;
use crate::checkout::{self, tags};
use crate::client::Client;
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::InForce;
use crate::intent::frozen::fetch_intent;
use crate::progress::Reporter;
use crate::services::attest::Artifacts;
use crate::services::duty::{Packet, Remark, compare, object_id, unproven};

/// Most bytes of one document in a packet.
pub(super) const DOCUMENT_BYTES_MAX: u64 = 32 << 10;
/// How long git may take for the commit messages.
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// What a reviewer reads. Dropping this removes the files.
pub struct ReviewMaterial {
    /// The task and the documents. Its base is the commit that is checked out.
    pub packet: Packet,
    /// The commit under review, in hexadecimal.
    pub commit: String,
    /// The diff of a landing.
    pub diff: String,
    /// The files of a release.
    pub artifacts: Option<Artifacts>,
    /// A reason to reject the change or the release without starting the reviewer's program.
    pub defect: Option<String>,
    git: Git,
    pub(super) folder: TempDir,
}

impl ReviewMaterial {
    /// Clones a commit below `parent`, and checks out `base`. If `base` is empty, no files are checked out.
    pub(super) fn fetch(
        parent: &Path,
        address: &str,
        protection: &RefProtection,
        base: &Bytes,
        commit: &Bytes,
        task: String,
    ) -> Result<ReviewMaterial, Failure> {
        let (id, format) = object_id(commit)?;
        let reporter = Reporter::default();
        let folder = tempfile::tempdir_in(parent).map_err(FileError::io("write", parent))?;
        let history = HistoryCache::of(parent, address, format);
        let git = checkout::clone_commit(folder.path(), address, &id, format, Some(&history), &reporter)?;
        if !base.0.is_empty() {
            let (base, _) = object_id(base)?;
            checkout::fetch_beside(&git, &id, address, &base)?;
            tags::add(&git, address, &base, |it| protection.covers(it))?;
            checkout::check_out(&git, &base, format)?;
            checkout::make_editable(&git, address, &base.to_string())?;
        }
        let packet = Packet {
            goal: String::new(),
            claim: task.clone(),
            task,
            paths: Vec::new(),
            checks: Vec::new(),
            findings: Vec::new(),
            digest: Digest::ZERO,
            base: base.clone(),
            previous: None,
            seat: crate::services::duty::SeatOrders::default(),
        };
        Ok(ReviewMaterial {
            packet,
            commit: id.to_string(),
            diff: String::new(),
            artifacts: None,
            defect: None,
            git,
            folder,
        })
    }

    /// The folder with the checkout.
    pub fn tree(&self) -> &Path {
        self.git.folder()
    }

    /// Adds the diff against the base, and the messages of the commits between them.
    async fn add_change(&mut self, author: &str) -> Result<(), Failure> {
        let base = match self.packet.base.0.as_slice() {
            // Without a base the index is empty, so this gives the empty tree.
            [] => self.git.line(&["write-tree"])?,
            base => hex::encode(base),
        };
        match compare(&self.git, &base, &self.commit).await {
            Err(failure) if failure.code == ExitCode::Usage => self.defect = Some(failure.text),
            change => self.diff = change?.diff,
        }
        let arguments = ["log", "--format=%H%n%B", &self.commit, "--not", &base, "--"];
        let (messages, is_cut) = self.git.run_limited(&arguments, DOCUMENT_BYTES_MAX, LOG_TIMEOUT).await?;
        self.packet.findings.push(document(author, "commits", &messages, is_cut));
        Ok(())
    }
}

/// A remark with the text of a document by the author `by`. If `is_cut` is set, the text says that its end is missing.
pub(super) fn document(by: &str, kind: &'static str, bytes: &[u8], is_cut: bool) -> Remark {
    let end = if is_cut { "\n[the rest is left out]" } else { "" };
    Remark { by: by.to_owned(), kind, text: String::from_utf8_lossy(bytes).replace('\0', "\\0") + end }
}

/// A landing on which this reviewer seals a verdict.
pub struct ProvenLanding {
    /// The intent.
    pub intent: Intent,
    /// The subject of this service.
    pub reviewer: SubjectId,
    rules: InForce,
    client: Client,
}

impl Client {
    /// Reads the intent that the leader has named.
    ///
    /// # Errors
    /// [`Failure`] if no receipt proves it.
    pub async fn proven_landing(&self, intent: IntentDigest) -> Result<ProvenLanding, Failure> {
        let client = self.for_call().await?;
        let (signer, rules) = client.signer().await?;
        let intent = fetch_intent(&client, intent).await?;
        Ok(ProvenLanding { intent, reviewer: signer.subject.subject_id, rules, client })
    }
}

impl ProvenLanding {
    /// Fetches the change below `parent`. The checkout has the files of the base, so that the change cannot plant
    /// settings for the program that reviews it.
    ///
    /// # Errors
    /// [`Failure`] if the constitution that the intent names does not let this reviewer see the change, or if the
    /// repository does not answer.
    pub async fn material(&self, parent: &Path) -> Result<ReviewMaterial, Failure> {
        let intent = &self.intent;
        let constitution = &self.rules.constitution;
        let rule = constitution.evidence.as_ref();
        let is_case = constitution.digest() == intent.constitution_digest
            && rule.is_some_and(|rule| rule.hides_verdicts && rule.reviewers.contains(&self.reviewer))
            && intent.required_authority_variant == AuthorityVariant::Human
            && intent.mission_id.is_none();
        let land = intent.payload.land().filter(|_| is_case);
        let land = land.ok_or_else(|| unproven("that the intent is a case of this reviewer"))?;
        let address = self.client.address_for_service(&self.rules, &land.resource.repository)?;
        let task = format!("Land the commit on {} of {}", land.resource.reference, land.resource.repository);
        let base = land.base_commit(intent.base.as_ref());
        let protection = constitution.protection_of(&land.resource.repository);
        let mut material = ReviewMaterial::fetch(parent, &address, &protection, base, &land.new, task)?;
        material.add_change(intent.caller_subject_id.as_str()).await?;
        Ok(material)
    }

    /// Checks that no person can still decide the landing. Call it before revealing the verdict. Without this check,
    /// one node could obtain the verdict early.
    ///
    /// # Errors
    /// [`Failure`] if the intent has not expired by this host's clock, and no receipt proves its decision or its end.
    pub async fn check_decided(&self) -> Result<(), Failure> {
        let digest = self.intent.digest();
        if world::now_unix_ms() >= self.intent.expires_at {
            return Ok(());
        }
        let prove = move |key: IndexKey| {
            Box::pin(async move {
                let (event, _) = self.client.for_call().await?.proven_event(At::IndexKey(key.to_bytes())).await?;
                if IndexKey::of(&event).contains(&key) { Ok(()) } else { Err(unproven("the decision")) }
            })
        };
        let proofs = [IndexKey::Authorized(digest), IndexKey::Ended(digest)].map(prove);
        futures::future::select_ok(proofs).await.map(drop)
    }
}
