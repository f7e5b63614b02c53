//! `redlatch gate rehearse`: tries what the relay assumes of a forge, on a scratch repository. It needs no organism.
//!
//! ```text
//!   finish a killed run ▸ inspect ▸ ask, unless it is a scratch repository ▸ trials ▸ clean up
//! ```
//!
//! A rehearsal may only add rules and refs, and never changes existing ones. So it refuses a repository that has a
//! relay, whatever the user confirms. It records its changes in an undo log, so that the next run can clean up after a
//! killed one.

mod trials;

use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, FileError};
use redlatch_client::answer::ForgeRehearsal;
use redlatch_client::{FailureWithAnswer, environment};
use redlatch_gate::GateError;
use redlatch_gate::comparison::Refs;
use redlatch_terminal::output::note;
use redlatch_types::records::{FENCES, RefProtection, Text};
use redlatch_types::{Digest, OrganismId};

use super::undo::{self, UndoLog, UndoStep};
use super::{Connect, access, administrator, check_administrator, confirm, usage};
use crate::forge::rehearsal::{BASE, FOLDER, TrialResult};
use crate::forge::{ForgeApi, ForgeConfig, ForgeStore, rules};

/// Most commits and files of a scratch repository. Forges offer to create a README, a licence and a `.gitignore`.
const COMMITS_MAX: usize = 3;
const FILES_MAX: usize = 3;

/// Options of `redlatch gate rehearse`. They are those of `gate connect`.
#[derive(Args, Clone)]
pub struct Rehearse {
    #[command(flatten)]
    options: Connect,
}

impl Rehearse {
    /// Runs all trials, and then removes what they have added.
    ///
    /// # Errors
    /// [`FailureWithAnswer`] if an assumption fails or stays unknown, or if the cleanup fails. It has no answer if no
    /// trial has run.
    pub async fn run(&self) -> Result<ForgeRehearsal, FailureWithAnswer<ForgeRehearsal>> {
        let mut rehearsal = self.begin().await?;
        let results = rehearsal.try_all().await;
        let cleaned = rehearsal.clean_up().await;
        let answer = ForgeRehearsal {
            url: rehearsal.config.url.clone(),
            forge: format!("{:?}", rehearsal.config.kind).to_lowercase(),
            assumptions: trials::answers(&results),
            cleaned_up: cleaned.is_ok(),
        };
        FailureWithAnswer::unless(cleaned.err().or_else(|| failure_of(&results)).map(Into::into), answer)
    }

    /// Prepares a rehearsal: cleans up after a killed run, and checks that the repository is a scratch one. Asks the
    /// user if that is in doubt.
    async fn begin(&self) -> Result<Rehearsal, redlatch_client::Failure> {
        let named = ForgeConfig::of_url(&self.options.url, self.options.forge, self.options.api.as_deref())?;
        let folder = RehearsalFolder::lock(&named)?;
        // No such file exists. The path only serves to locate the undo log, which is stored beside it.
        let gate = folder.path.join("gate.toml");
        let config = self.options.config(&gate)?;
        let repository = "rehearsal".parse().map_err(|_| usage("cannot name the repository"))?;
        let mut rehearsal = Rehearsal {
            admin: administrator(&config, &self.options.admin_token_file)?,
            relay: config.open()?,
            config,
            protection: RefProtection { repository, ref_prefixes: vec![Text::lossy(BASE)], allows_submodules: false },
            log: UndoLog::beside(&gate)?,
            folder,
            may_have_refs: false,
            pull_number: 0,
            pull_head: Vec::new(),
        };
        let repository = rehearsal.admin.get("").await.map_err(Failure::from)?;
        check_administrator(&repository)?;
        if !rehearsal.log.steps.is_empty() && rehearsal.log.is_for(&repository) {
            // An earlier run has not cleaned up. A relay may have been connected since then, and the cleanup would
            // delete its rules, which have the same names. A fence branch that no rehearsal creates reveals such a
            // relay.
            let refs = rehearsal.with_either_login("look", |it| it.branches_and_tags()).unwrap_or_default();
            let rehearsal_fences = ForgeStore::rehearsal_fences();
            if let Some(fence) = refs.keys().find(|name| name.starts_with(FENCES) && !rehearsal_fences.contains(name)) {
                return Err(in_use(fence).into());
            }
            note("an earlier rehearsal has not cleaned up; do not go on if the repository has got a relay since then");
            rehearsal.log.steps.iter().rev().map(UndoStep::line).for_each(|it| note(&it));
            confirm(self.options.yes, "clean")?;
            rehearsal.may_have_refs = true;
            rehearsal.clean_up().await?;
        }
        // If steps remain, they belong to a deleted repository of the same name.
        rehearsal.log.steps.clear();
        rehearsal.log.repository_id = repository["id"].clone();
        access::identify(&mut rehearsal.config, &rehearsal.admin).await?;
        if let Some(doubt) = rehearsal.inspect().await? {
            note(&format!("{} does not look like a scratch repository: {doubt}", rehearsal.config.project));
            note(
                "a rehearsal adds rules, branches and a label for some minutes, and leaves a closed pull request and issue",
            );
            confirm(self.options.yes, "rehearse")?;
        }
        Ok(rehearsal)
    }
}

/// One run of `gate rehearse`.
struct Rehearsal {
    config: ForgeConfig,
    admin: Arc<ForgeApi>,
    /// The API with the relay's token, for the present `config`.
    relay: Arc<ForgeApi>,
    protection: RefProtection,
    log: UndoLog,
    folder: RehearsalFolder,
    /// Whether a rehearsal may have created refs. If not, the cleanup deletes no ref, even if its name is one that a
    /// rehearsal uses.
    may_have_refs: bool,
    /// The number and the head of the pull request, once it is open.
    pull_number: u64,
    pull_head: Vec<u8>,
}

impl Rehearsal {
    /// Opens a local bare repository of this run, which logs in to the forge like `api`. Repositories with different
    /// names share no objects.
    fn store(&self, name: &str, api: &Arc<ForgeApi>) -> Result<ForgeStore, GateError> {
        ForgeStore::open(Arc::clone(api), &self.folder.clones().join(name), OrganismId(Digest::ZERO))
    }

    /// Runs git as the administrator, and if that fails, as the relay. Either login may lack access to the repository's
    /// contents.
    fn with_either_login<T>(
        &self,
        name: &str,
        work: impl Fn(ForgeStore) -> Result<T, GateError>,
    ) -> Result<T, GateError> {
        self.store(name, &self.admin).and_then(&work).or_else(|_| work(self.store(name, &self.relay)?))
    }

    /// Refuses a repository that a rehearsal could harm. Otherwise returns a reason to doubt that it is a scratch
    /// repository, or `None` if it looks like one.
    async fn inspect(&self) -> Result<Option<String>, Failure> {
        let changes = rules::changes(&self.admin, &self.config, &self.protection).await?;
        if let Some(error) = changes.tag_rules_error {
            return Err(error.into());
        }
        let replaced = changes.to_set.iter().filter(|it| !it.found.is_null()).map(|it| it.rule.title());
        let titles = Vec::from_iter(replaced.chain(changes.present.into_keys()).chain(changes.obstacles));
        if !titles.is_empty() {
            return Err(in_use(&format!("the rules {}", titles.join(", "))));
        }
        let refs = match self.with_either_login("look", |it| it.branches_and_tags()) {
            // The relay's key gets its access only in the first trial.
            Err(error) if !self.config.ssh_key.as_os_str().is_empty() => {
                return Ok(Some(format!("git cannot read it yet: {error}")));
            }
            refs => refs?,
        };
        check_unused(&refs)?;
        let [branch] = Vec::from_iter(refs.keys())[..] else {
            return Ok(Some(format!("it has {} branches and tags", refs.len())));
        };
        let size = self.with_either_login("look", |store| store.size_of(branch, COMMITS_MAX + 1))?;
        Ok((size.commits > COMMITS_MAX || size.files > FILES_MAX)
            .then(|| format!("it has more than {COMMITS_MAX} commits, or more than {FILES_MAX} files")))
    }

    /// Removes what the trials have added. After a failure the log stays, so that the next run finishes the work.
    async fn clean_up(&mut self) -> Result<(), Failure> {
        let closed = self.admin.close_rehearsal().await;
        let mut removed = Ok(());
        let remove_refs = || {
            if self.may_have_refs {
                removed = self.with_either_login("relay", |it| it.remove_rehearsal());
            }
        };
        let restored = undo::restore(&self.log.steps, &self.admin, remove_refs).await;
        let cleaned = restored.and(closed).map_err(Failure::from).and(removed.map_err(Failure::from));
        cleaned.map_err(|failure| {
            Failure::new(ExitCode::Error, format!("cannot clean up {}: {}", self.config.project, failure.text))
                .hint("run this command again to finish, or delete the repository")
        })?;
        self.may_have_refs = false;
        self.log.steps.clear();
        self.log.save()
    }
}

fn in_use(what: &str) -> Failure {
    Failure::new(ExitCode::Refused, format!("a rehearsal would change {what}, so nothing was tried"))
        .hint("name a new repository; redlatch gate check tests one that has a relay")
}

/// Refuses a repository that has refs of a relay or of another rehearsal. Also refuses an empty repository: the
/// rehearsal's first branch would become the default branch, which cannot be deleted.
fn check_unused(refs: &Refs) -> Result<(), Failure> {
    let ambiguous = ForgeStore::ambiguous_names();
    if let Some(name) =
        refs.keys().find(|name| name.starts_with(FENCES) || name.starts_with(FOLDER) || ambiguous.contains(name))
    {
        return Err(in_use(name));
    }
    if refs.is_empty() {
        return Err(usage("the repository is empty, and a forge does not let a rehearsal delete the first branch")
            .hint("add a README to it"));
    }
    Ok(())
}

fn failure_of(results: &[TrialResult]) -> Option<Failure> {
    let failed = results.iter().filter(|result| matches!(result, TrialResult::Fails(_))).count();
    if failed > 0 {
        let text = format!("the relay cannot rely on this forge (failed assumptions: {failed})");
        return Some(Failure::new(ExitCode::Error, text).hint("correct what the reasons name, and rehearse again"));
    }
    let has_unknown = results.iter().any(|result| matches!(result, TrialResult::Unknown(_)));
    has_unknown.then(|| Failure::new(ExitCode::Unavailable, "some trials have no result").hint("rehearse again"))
}

/// The folder of the rehearsals on one repository. Only the log of an unfinished cleanup outlasts a run.
struct RehearsalFolder {
    path: PathBuf,
    _lock: File,
}

impl RehearsalFolder {
    fn lock(config: &ForgeConfig) -> Result<RehearsalFolder, Failure> {
        let folder_in = |name| environment::variable(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let state_home = folder_in("XDG_STATE_HOME").or_else(|| Some(folder_in("HOME")?.join(".local/state")));
        let state_home = state_home.ok_or_else(|| usage("a rehearsal has no folder for its log").hint("set HOME"))?;
        let digest = Digest::of(format!("{} {}", config.api, config.project).as_bytes());
        let path = state_home.join("redlatch/rehearsals").join(&digest.to_string()[..16]);
        file::create_private_folder(&path)?;
        let lock = File::open(&path).map_err(FileError::io("open", &path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                Failure::new(ExitCode::Unavailable, format!("another rehearsal runs on {}", config.project))
                    .hint("wait for its end")
            }
            TryLockError::Error(error) => FileError::io("lock", &path)(error).into(),
        })?;
        let folder = RehearsalFolder { path, _lock: lock };
        // Remove the clones that a killed run has left.
        std::fs::remove_dir_all(folder.clones()).ignore("what is left does no harm, and may be gone already");
        Ok(folder)
    }

    fn clones(&self) -> PathBuf {
        self.path.join("clones")
    }
}

impl Drop for RehearsalFolder {
    fn drop(&mut self) {
        std::fs::remove_dir_all(self.clones()).ignore("what is left does no harm, and may be gone already");
        std::fs::remove_dir(&self.path)
            .ignore("this fails if the folder still holds an undo log, which the next run needs");
    }
}
