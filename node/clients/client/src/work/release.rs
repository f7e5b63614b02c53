//! Releases: builds a candidate once, takes its mission to stable, and verifies the result offline.
//!
//! ```text
//!   brief ─▶ build ─▶ files to the effector ─▶ mission ─▶ tests, review ─▶ canary ─▶ stable ─▶ folder ─▶ verify
//! ```
//!
//! The client stores nothing. The journal has the manifest and the effector has the files, so a repeated command
//! continues where the last one stopped.

mod brief;
mod build;
mod drive;
mod folder;
mod order;
mod packages;
mod packed;
mod record;
mod sandboxed;
mod stage;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_journal::evidence::ReleaseCandidate;
use redlatch_types::records::{CandidateManifest, ReleaseChannel, Text};
use redlatch_types::{MissionNumber, Name};

use crate::answer::ReleaseReport;
use crate::client::Client;
use crate::failure::{Failure, FailureWithAnswer};
use crate::git::{Git, ObjectId};
use crate::services::attest::OpenSandbox;
use crate::work::call::transfer::ReleaseStore;
use crate::work::mission::facts::{
    LiveMissionState, candidates, fetch_brief, fetch_live, fetch_state, fetch_unproven_brief,
};
use brief::Brief;
use record::FetchedRecord;
use stage::ReleaseStage;

pub use crate::work::call::transfer::PIECE_BYTES_MAX;
pub use brief::tests_of;
pub use folder::verify;
pub use packages::released_builds;
pub use sandboxed::ProvenBuild;

/// How many of the latest missions are searched for a released version, and how many are read at a time.
const SEARCHED_MISSIONS_MAX: usize = 1_024;
const MISSIONS_PER_READ: usize = 32;

/// A request to release one commit.
#[derive(Clone, Debug)]
pub struct NewRelease {
    /// The version, for people.
    pub version: String,
    /// The brief, in TOML.
    pub brief: PathBuf,
    /// A clone of the repository. Without `build`, the brief's paths start here.
    pub source: PathBuf,
    /// The commit: its id, or any name that git resolves in the clone.
    pub commit: String,
    /// The last channel to promote to.
    pub to: ReleaseChannel,
    /// How long to wait. The limit applies twice: to the runners' build, if there is one, and to everything after the
    /// build.
    pub wait: Duration,
    /// A folder that [`Client::save_release`] has written. If the effector has lost files, a repeated command sends
    /// them again from this folder.
    pub saved: Option<PathBuf>,
    /// Opens the sandbox for a brief with `build` and without `builders`.
    pub open_sandbox: OpenSandbox,
}

impl Client {
    /// Builds and proposes a candidate, or continues the one with this version and commit. Proposes each promotion when
    /// it is due. Ends the mission of a candidate that has failed.
    ///
    /// # Errors
    /// [`FailureWithAnswer`] unless the candidate has been promoted to the requested channel.
    pub async fn new_release(&self, request: &NewRelease) -> Result<ReleaseReport, FailureWithAnswer<ReleaseReport>> {
        let mission = find_or_propose(self, request).await?;
        let failure = drive::drive(self, mission, request).await.err();
        match self.release(Some(mission)).await {
            Ok(report) => FailureWithAnswer::unless(failure, report),
            Err(unread) => Err(failure.unwrap_or(unread).into()),
        }
    }

    /// The results of a release, or of the latest one. Only the manifest is proven.
    ///
    /// # Errors
    /// [`Failure`] if the mission is no release, or if no node answers.
    pub async fn release(&self, mission: Option<MissionNumber>) -> Result<ReleaseReport, Failure> {
        let client = &self.for_call().await?;
        let mission = match mission {
            Some(mission) => mission,
            None => latest(client).await?,
        };
        let manifest = client.release_manifest(mission).await?;
        let next = ReleaseStage::fetch(client, mission, &manifest).await?.sentence(&manifest);
        let FetchedRecord { record, state } = record::fetch(client, mission, manifest).await?;
        Ok(record.report(state, next))
    }

    /// The manifest of a release, as a receipt proves it.
    async fn release_manifest(&self, mission: MissionNumber) -> Result<CandidateManifest, Failure> {
        let client = &self.for_call().await?;
        let none = || {
            Failure::usage(format!("{} is no release", mission.id())).hint("redlatch release show shows the latest one")
        };
        if !(1..=fetch_live(client, Some(mission)).await?.last).contains(&mission.0) {
            return Err(none());
        }
        fetch_brief(client, mission).await?.manifest().cloned().ok_or_else(none)
    }
}

/// Returns the earlier mission for this version and commit, if there is one. Otherwise builds the candidate, and
/// proposes a new mission.
async fn find_or_propose(client: &Client, request: &NewRelease) -> Result<MissionNumber, Failure> {
    let brief = Brief::read(&request.brief)?;
    let version = build::manifest_text("the version", &request.version)?;
    let (commit, format) = Git::in_folder(&request.source).named_commit(&request.commit)?;
    let client = &client.for_call().await?;
    if let Some(mission) = earlier_mission(client, &brief, &version, &commit).await? {
        client.reporter().notice(format!("{} has this candidate, so nothing is built", mission.id()));
        restore_files(client, mission, request.saved.as_deref()).await?;
        return Ok(mission);
    }
    let manifest = build::candidate(client, &brief, request, version, &commit, format).await?;
    let mission = client.draft_release(&manifest, brief.deadline, brief.budget).await?;
    client.reporter().notice(format!("mission {}, manifest {}", mission.id(), manifest.digest()));
    Ok(mission)
}

/// The caller's live mission with this version and commit, or else the mission that has already released them. `None`
/// if a new mission is needed.
///
/// If the caller has a live release of another version or commit of this product, that release is given up if it has
/// failed, and is an error otherwise. A version that was released from another commit is an error too.
async fn earlier_mission(
    client: &Client,
    brief: &Brief,
    version: &Text,
    commit: &ObjectId,
) -> Result<Option<MissionNumber>, Failure> {
    let (signer, rules) = client.signer().await?;
    let name = brief.name()?;
    rules.check_not_held()?;
    for mission in client.missions_of(&signer.subject.subject_id).await? {
        let Some(open) = live_manifest(client, mission).await?.filter(|it| it.terms.name == name) else {
            continue;
        };
        if open.version == *version && open.commit.0 == commit.bytes() {
            return Ok(Some(mission));
        }
        let id = mission.id();
        let at = hex::encode(&open.commit.0);
        let ReleaseStage::Failed(reason) = ReleaseStage::fetch(client, mission, &open).await? else {
            return Err(Failure::new(
                ExitCode::Refused,
                format!("{id} still releases {name} {} from commit {at}", open.version),
            )
            .hint(format!(
                "continue it with that version and --commit, or end it: redlatch mission give-up {id} --reason TEXT"
            )));
        };
        client.reporter().notice(drive::give_up(client, mission, &reason).await?);
    }
    match find_released(client, &name, version).await? {
        Some(candidate) if candidate.manifest.commit.0 != commit.bytes() => {
            let text = format!("{} has released {name} {version} from another commit", candidate.mission.id());
            Err(Failure::usage(text).hint("choose a new version"))
        }
        released => Ok(released.map(|it| it.mission)),
    }
}

/// The candidate with this version that has reached stable. The nodes' state keeps only the latest candidate of each
/// product, so this searches the briefs of earlier missions.
async fn find_released(client: &Client, name: &Name, version: &Text) -> Result<Option<ReleaseCandidate>, Failure> {
    let last = fetch_live(client, None).await?.last;
    let missions = Vec::from_iter((1..=last).rev().take(SEARCHED_MISSIONS_MAX).map(MissionNumber));
    for missions in missions.chunks(MISSIONS_PER_READ) {
        let briefs = join_all(missions.iter().map(|it| fetch_unproven_brief(client, *it))).await;
        client.restart_deadline();
        for (mission, brief) in missions.iter().zip(briefs) {
            let brief = brief?;
            if let Some(manifest) =
                brief.manifest().filter(|manifest| manifest.terms.name == *name && manifest.version == *version)
            {
                let record = record::fetch(client, *mission, manifest.clone()).await?.record;
                if record.candidate.is_released() {
                    return Ok(Some(record.candidate));
                }
            }
        }
    }
    if last > SEARCHED_MISSIONS_MAX as u64 {
        client.reporter().notice(format!(
            "searched only the latest {SEARCHED_MISSIONS_MAX} missions for an earlier release of {name} {version}"
        ));
    }
    Ok(None)
}

/// Makes sure that the effector still has the files of an open release. Missing files are sent again from the `saved`
/// folder, if its files are intact. Otherwise a missing file is an error, because waiting would be useless.
async fn restore_files(client: &Client, mission: MissionNumber, saved: Option<&Path>) -> Result<(), Failure> {
    let manifest = client.release_manifest(mission).await?;
    let stage = ReleaseStage::fetch(client, mission, &manifest).await?;
    if matches!(
        stage,
        ReleaseStage::Ended | ReleaseStage::Complete | ReleaseStage::Failed(_) | ReleaseStage::Blocked(_)
    ) {
        return Ok(());
    }
    let store = ReleaseStore::of(client, &manifest.terms.realm).await?;
    let copies = saved.and_then(|path| folder::intact_files(path, &manifest));
    for file in Vec::from_iter(manifest.files()) {
        match &copies {
            Some(copies) => store.put(file, &copies.join(file.name.as_str())).await?,
            // Ask for the empty piece at the end, only to check that the effector has the file.
            None => drop(store.piece(file, file.bytes).await.map_err(|failure| match failure.code {
                ExitCode::Refused => failure.hint(format!(
                    "name a saved folder with {} in --out, or end the release: redlatch mission give-up {} --reason TEXT", file.name, mission.id())),
                _ => failure,
            })?),
        }
    }
    Ok(())
}

/// The manifest of a live mission, without a receipt.
async fn live_manifest(client: &Client, mission: MissionNumber) -> Result<Option<CandidateManifest>, Failure> {
    let manifest = |live: LiveMissionState| live.state.scope.steps.into_iter().find_map(|step| step.terms.release);
    Ok(fetch_state(client, mission).await?.and_then(manifest).map(|it| *it))
}

/// The newest mission that is a release, among the stored candidates and the live missions.
async fn latest(client: &Client) -> Result<MissionNumber, Failure> {
    let live = fetch_live(client, None).await?.missions;
    let mut latest = candidates(client).await?.iter().map(|it| it.mission).max();
    for listed in live {
        let mission = MissionNumber(listed.mission);
        if Some(mission) > latest && live_manifest(client, mission).await?.is_some() {
            latest = Some(mission);
        }
    }
    latest.ok_or_else(|| Failure::usage("there is no release yet").hint("redlatch release new VERSION begins one"))
}

fn unreadable(fault: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot read a node's answer about the release: {fault}"))
        .hint("install the version that the nodes run")
}
