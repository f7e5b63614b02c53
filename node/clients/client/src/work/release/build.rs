//! The first step of `release new`: builds a landed commit once, describes its files in a manifest, and sends the files
//! to the effector.
//!
//! The brief selects one of three ways. With `builders`, runners build (see `order`). With only `build`, this process
//! runs the command as a runner would, in a sandbox on this machine. With neither, the files must exist already.
//! Besides the artifacts, a release has an SBOM, a rollback plan, and a SLSA provenance, which this module writes.

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_link::attestation::STATEMENT;
use redlatch_types::pattern::Pattern;
use redlatch_types::records::{
    BadRelease, BuildOrder, CandidateManifest, GateVerdict, GitRef, ManifestFile, RefProtection, Text,
};
use redlatch_types::{Bytes, SubjectId};
use serde_json::{Value, json};

use super::brief::Brief;
use super::{NewRelease, order, packed};
use crate::checkout;
use crate::checkout::lfs::{LfsPointer, POINTER_BYTES_LIMIT};
use crate::client::Client;
use crate::clone::{self, GatedRemote};
use crate::environment::blocking;
use crate::escape;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::landed::not_landed;
use crate::progress::Reporter;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{Attest, CacheUse, OpenSandbox, SandboxRequest};
use crate::work::call::transfer::ReleaseStore;

const PROVENANCE_FILE: &str = "provenance.intoto.json";
/// Most bytes of an SBOM.
const SBOM_BYTES_MAX: u64 = 64 << 20;

/// A file of the candidate, and where it is.
#[derive(Debug)]
pub(super) struct BuiltFile {
    pub(super) entry: ManifestFile,
    pub(super) path: PathBuf,
}

/// The files that a brief names.
#[derive(Debug)]
pub(super) struct BriefFiles {
    pub(super) artifacts: Vec<BuiltFile>,
    sbom: BuiltFile,
    rollback_plan: BuiltFile,
}

pub(super) struct BuiltCandidate {
    pub(super) manifest: CandidateManifest,
    pub(super) files: Vec<BuiltFile>,
}

/// What a provenance says about the builder.
pub(super) struct BuilderIdentity {
    pub(super) id: String,
    /// Whether the command was isolated from the builder's host.
    pub(super) is_isolated: bool,
}

/// Builds the candidate. When this returns, the effector has all its files.
pub(super) async fn candidate(
    client: &Client,
    brief: &Brief,
    request: &NewRelease,
    version: Text,
    commit: &ObjectId,
    format: ObjectFormat,
) -> Result<CandidateManifest, Failure> {
    let (signer, rules) = client.signer().await?;
    let reporter = client.reporter();
    let agent = &signer.subject.subject_id;
    let terms = brief.terms_for(client, &rules, agent).await?;
    let store = ReleaseStore::of(client, &terms.realm).await?;
    // Ask the effector for the action that promotes this release. If it has none, this fails before the build.
    let definition_digest = store.promoter(&terms.name).await?;
    let source = request.source.as_path();
    let id = Bytes(commit.bytes().to_vec());
    let mut order =
        BuildOrder { terms: terms.clone(), version, commit: id, definition_digest, created_at: world::now_unix_ms() };

    let clone = Git::in_folder(source);
    let repository = Some(&terms.branch.repository);
    let remote = GatedRemote::find(client, &signer, &rules, &clone, repository, "")?;
    let work = tempfile::tempdir().map_err(GitError::Start)?;
    let url = clone::url(&clone, &remote.address);
    // The tip is not needed. The call fails if the branch is not protected.
    client.protected_head(&terms.branch).await?;
    check_landed(work.path(), &url, &terms.branch, commit, format, reporter)?;
    if terms.build.is_some() {
        return Box::pin(order::build_by_runners(client, agent, order, &url, request.wait)).await;
    }
    let root = match brief.build {
        Some(_) => {
            reporter.notice(format!("building commit {commit}"));
            let protection = rules.constitution.protection_of(&remote.name);
            Box::pin(build_here(client, brief, &order, &url, protection, work.path(), request.open_sandbox)).await?
        }
        None => source.to_owned(),
    };
    // The effector's action may have changed during the build.
    order.definition_digest = store.promoter(&terms.name).await?;
    let builder = BuilderIdentity { id: builder_id(client, agent), is_isolated: false };
    let BuiltCandidate { manifest, files } = blocking(|| manifest_of(order, brief, &root, work.path(), &builder))?;
    for BuiltFile { entry, path } in files {
        reporter.notice(format!("sending {}, {} bytes", entry.name, entry.bytes));
        store.put(&entry, &path).await?;
    }
    Ok(manifest)
}

/// The name of a subject in a provenance.
pub(super) fn builder_id(client: &Client, builder: &SubjectId) -> String {
    format!("urn:redlatch:{}:{builder}", client.genesis.organism_id())
}

/// Describes the files below `root`, and writes their provenance into `work`.
pub(super) fn manifest_of(
    order: BuildOrder,
    brief: &Brief,
    root: &Path,
    work: &Path,
    builder: &BuilderIdentity,
) -> Result<BuiltCandidate, Failure> {
    let BriefFiles { artifacts: mut files, sbom, rollback_plan } = collect(brief, root)?;
    let provenance =
        write_statement(&provenance(&files, &order, brief.build.as_deref(), builder), work.join(PROVENANCE_FILE))?;
    let BuildOrder { terms, version, commit, definition_digest, created_at } = order;
    let manifest = CandidateManifest {
        definition_digest,
        terms,
        version,
        commit,
        artifacts: files.iter().map(|it| it.entry.clone()).collect(),
        sbom: sbom.entry.clone(),
        provenance: provenance.entry.clone(),
        rollback_plan: rollback_plan.entry.clone(),
        created_at,
    };
    manifest.validate().map_err(|it| Failure::usage(it.to_string()))?;
    files.extend([sbom, provenance, rollback_plan]);
    Ok(BuiltCandidate { manifest, files })
}

/// Fetches the branch into a new clone below `work`. Refuses a commit that has not landed there.
fn check_landed(
    work: &Path,
    url: &str,
    branch: &GitRef,
    commit: &ObjectId,
    format: ObjectFormat,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let tree = work.join("tree");
    let landed = "refs/landed";
    file::create_private_folder(&tree)?;
    let git = Git::init(&tree, format)?;
    checkout::fetch(&tree, url, &format!("{}:{landed}", branch.reference), reporter)?;
    let [id, tip] = [commit, &git.resolve(landed, format)?].map(|it| Bytes(it.bytes().to_vec()));
    if git.has_landed(&id, &tip)? { Ok(()) } else { Err(not_landed(&commit.to_string(), branch)) }
}

/// Builds the commit in a sandbox on this machine, after the setup of the repository's check. Shows the log, and
/// returns the folder below `work` that has the built files.
async fn build_here(
    client: &Client,
    brief: &Brief,
    order: &BuildOrder,
    url: &str,
    protection: RefProtection,
    work: &Path,
    open: OpenSandbox,
) -> Result<PathBuf, Failure> {
    let build = brief.build_recipe(1)?;
    let terms = &order.terms;
    let repository = &terms.branch.repository;
    let check_terms = client.terms_with_setup(repository, |_| true).await?;
    let setup = check_terms.setup.as_ref().map_or("", |it| it.as_str());
    let sandbox = open(&SandboxRequest { setup, ..SandboxRequest::of(client, work, build.command.as_str()) })?;
    let commit = hex::encode(&order.commit.0);
    let attest = Attest::of(terms.name.clone(), repository, url, &commit, &build.command, terms.time_limit_seconds);
    let mut workspace = Workspace::fetch(&*sandbox, &attest)?;
    workspace.protection = Some(protection);
    workspace.terms = check_terms;
    packed::prepare(&mut workspace, &build, &order.version)?;
    let CheckRun { receipt, log, .. } = workspace.run(None, None, CacheUse::None).await?;
    client.restart_deadline();
    for line in crate::logs::without_colours(&String::from_utf8_lossy(&log)).lines() {
        client.reporter().notice(format!("  | {}", escape::line(line.trim_end())));
    }
    let found = receipt.verdict_and_findings;
    if found.verdict != GateVerdict::Passed {
        let findings = Vec::from_iter(found.findings.iter().map(Text::as_str)).join("; ");
        return Err(Failure::new(ExitCode::Error, format!("the build has failed: {findings}"))
            .hint("it runs in a sandbox, without the network and without your own files and variables"));
    }
    let root = work.join("files");
    blocking(|| packed::extract(&packed::output_of(&workspace), &root))?;
    Ok(root)
}

/// Finds and hashes the brief's files below `root`.
pub(super) fn collect(brief: &Brief, root: &Path) -> Result<BriefFiles, Failure> {
    let single_file = |key: &str, pattern: &str| match <[PathBuf; 1]>::try_from(matching_files(root, key, pattern)?) {
        Ok([path]) => describe_file(path),
        Err(_) => Err(Failure::usage(format!("{key}: several files match {pattern}"))),
    };
    let sbom = single_file("sbom", &brief.sbom)?;
    let rollback_plan = single_file("rollback_plan", &brief.rollback_plan)?;
    let content = String::from_utf8_lossy(&file::read_at_most(&sbom.path, SBOM_BYTES_MAX)?).to_ascii_lowercase();
    if !["cyclonedx", "spdx"].iter().any(|it| content.contains(it)) {
        return Err(Failure::usage(format!("sbom: {} is no CycloneDX or SPDX document in UTF-8", brief.sbom)));
    }
    let mut paths = Vec::new();
    for pattern in &brief.artifacts {
        paths.extend(matching_files(root, "artifacts", pattern)?);
    }
    paths.sort();
    paths.dedup();
    paths.retain(|path| *path != sbom.path && *path != rollback_plan.path);
    let artifacts = paths.into_iter().map(describe_file).collect::<Result<_, _>>()?;
    Ok(BriefFiles { artifacts, sbom, rollback_plan })
}

/// The files below `root` that match `path`. Only the last part of the path is a pattern. As in a shell, hidden files
/// do not match. Fails if no file matches, and then names the brief's `key`.
fn matching_files(root: &Path, key: &str, path: &str) -> Result<Vec<PathBuf>, Failure> {
    let (folder, name) = path.split_at(path.rfind('/').map_or(0, |it| it + 1));
    let pattern = Pattern::new(name).ok();
    let matches = |name: &str| !name.starts_with('.') && pattern.as_ref().is_some_and(|it| it.matches(name));
    let entries = fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let named = entries.filter(|entry| matches(&entry.file_name().to_string_lossy())).map(|it| it.path());
    let files = Vec::from_iter(named.filter(|it| !it.is_dir()));
    if files.is_empty() {
        return Err(Failure::usage(format!("{key}: no file matches {path}")).hint(
            "with `build`, a file must be in the commit, or come from the build; pack a folder into an archive",
        ));
    }
    Ok(files)
}

fn write_statement(statement: &Value, path: PathBuf) -> Result<BuiltFile, Failure> {
    file::create_file(&path, format!("{statement:#}\n").as_bytes(), Access::Private)?;
    describe_file(path)
}

/// Finds the name, size and digest of a file. Refuses an empty file, and a pointer of Git LFS.
fn describe_file(path: PathBuf) -> Result<BuiltFile, Failure> {
    let name = manifest_text("the file", &path.file_name().unwrap_or_default().to_string_lossy())?;
    // A pipe or a device also has the size 0, so it is refused like an empty file.
    let bytes = path.metadata().map_err(FileError::io("read", &path))?.len();
    if bytes == 0 {
        return Err(Failure::usage(format!("the file {name} is empty")));
    }
    if bytes < POINTER_BYTES_LIMIT && LfsPointer::parse(&file::read_at_most(&path, bytes)?).is_some() {
        return Err(Failure::usage(format!("the file {name} is a pointer of Git LFS, and not its content"))
            .hint("give it the attribute filter=lfs in the commit; without `build`, run git lfs pull"));
    }
    let digest = file::digest_file(&path)?;
    Ok(BuiltFile { entry: ManifestFile { name, digest, bytes }, path })
}

/// Checks that a text is allowed in a manifest as a version or a file name. `what` names the text in the error.
pub(super) fn manifest_text(what: &str, text: &str) -> Result<Text, Failure> {
    let accepted = Text::new(text).ok().filter(CandidateManifest::accepts_name);
    accepted.ok_or_else(|| Failure::usage(format!("{what} {text:?}: {}", BadRelease::UnsafeName)))
}

/// The in-toto statement, with a predicate of SLSA provenance v1. Without a command, it claims no build.
pub(super) fn provenance(
    artifacts: &[BuiltFile],
    order: &BuildOrder,
    command: Option<&str>,
    builder: &BuilderIdentity,
) -> Value {
    let entries = artifacts.iter().map(|it| &it.entry);
    let subjects =
        entries.map(|file| json!({"name": file.name.as_str(), "digest": {"sha256": file.digest.to_string()}}));
    let branch = &order.terms.branch;
    let version = &order.version;
    let kind = match (&order.terms.build, command) {
        (Some(_), _) if builder.is_isolated => "runner-sandbox",
        (Some(_), _) => "runner-unisolated",
        (None, Some(_)) => "fresh-checkout",
        (None, None) => "supplied-files",
    };
    json!({
        "_type": STATEMENT,
        "subject": Vec::from_iter(subjects),
        "predicateType": "https://slsa.dev/provenance/v1",
        "predicate": {
            "buildDefinition": {
                "buildType": format!("urn:redlatch:build:{kind}:v1"),
                "externalParameters": {
                    "ref": branch.reference.as_str(),
                    "version": version.as_str(),
                    "command": command,
                },
                "resolvedDependencies": [{
                    "name": branch.repository.as_str(),
                    "digest": {"gitCommit": hex::encode(&order.commit.0)},
                }],
            },
            "runDetails": {"builder": {"id": builder.id}},
        },
    })
}
