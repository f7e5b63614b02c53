//! The undo log: what `gate connect` or `gate rehearse` has changed on a forge, and how to restore it. The log is used
//! after a failed `connect`, by `gate disconnect`, and for the cleanup of a rehearsal.
//!
//! Each step is stored before its change is made, and is safe to run twice. So the log misses no change, even if the
//! forge's answer is lost or the process is killed.

use std::path::{Path, PathBuf};

use http::Method;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::escape;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::access;
use crate::forge::{ApiError, ForgeApi, ForgeConfig, rules};

/// Name of the log beside the gate's configuration.
const FILE: &str = "forge-undo.json";

/// Restores one setting of a forge.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UndoStep {
    /// The rule with this title was `before`. Null means that it did not exist.
    Rule { title: String, before: Value },
    /// This public key was not a deploy key before. The step removes it.
    Key(String),
    /// The membership at this path was `before`. Null means that it did not exist.
    Member { path: String, before: Value },
    /// The repository had these settings.
    Settings(Value),
}

impl UndoStep {
    /// The user sees this name, and steps for the same setting share it.
    fn setting_name(&self) -> String {
        match self {
            UndoStep::Rule { title: name, .. } | UndoStep::Member { path: name, .. } => name.clone(),
            UndoStep::Key(key) => format!("the deploy key {key}"),
            UndoStep::Settings(_) => "the settings of pull requests".to_owned(),
        }
    }

    /// The step's line in the plan that the user confirms.
    pub(super) fn line(&self) -> String {
        let is_new = matches!(
            self,
            UndoStep::Key(_)
                | UndoStep::Rule { before: Value::Null, .. }
                | UndoStep::Member { before: Value::Null, .. }
        );
        format!("  {}  {}", if is_new { "remove " } else { "restore" }, escape::line(&self.setting_name()))
    }

    async fn run(&self, admin: &ForgeApi) -> Result<(), ApiError> {
        let (method, path, body) = match self {
            UndoStep::Rule { title, before } => return rules::restore(admin, title, before).await,
            UndoStep::Settings(before) => return admin.call(Method::PATCH, "", before).await.map(drop),
            UndoStep::Key(key) => {
                let list = access::keys_path(&admin.config);
                let Some(deploy_key) = admin.list(list).await?.into_iter().find(|it| access::is_key(it, key)) else {
                    return Ok(());
                };
                (Method::DELETE, format!("{list}/{}", deploy_key["id"]), &Value::Null)
            }
            UndoStep::Member { path, .. } if admin.find(path).await?.is_none() => return Ok(()),
            UndoStep::Member { path, before: Value::Null } => (Method::DELETE, path.clone(), &Value::Null),
            UndoStep::Member { path, before } => (Method::PUT, path.clone(), before),
        };
        admin.call(method, &path, body).await.map(drop)
    }
}

/// Undoes the changes in this order, and within each group the newest first:
///
/// 1. Restores the replaced rules. They come first, so that a failure leaves no branch without a rule.
/// 2. Removes the added rules, which can forbid deleting the fence branches.
/// 3. Calls `remove_fences` to delete those branches, while the relay still has its access.
/// 4. Restores deploy keys, memberships and settings.
pub(super) async fn restore(
    steps: &[UndoStep],
    admin: &ForgeApi,
    remove_fences: impl FnOnce(),
) -> Result<(), ApiError> {
    let (mut rules, others): (Vec<_>, Vec<_>) =
        steps.iter().rev().partition(|step| matches!(step, UndoStep::Rule { .. }));
    // Moves the added rules to the end: `false` sorts first, and the sort is stable.
    rules.sort_by_key(|step| matches!(step, UndoStep::Rule { before: Value::Null, .. }));
    for step in rules {
        step.run(admin).await?;
    }
    remove_fences();
    for step in others {
        step.run(admin).await?;
    }
    Ok(())
}

/// The steps that restore a repository's settings from before `connect`. The log holds no secret.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct UndoLog {
    pub(super) config: ForgeConfig,
    /// The forge's id of the repository, which a rename keeps. Null if an earlier release of redlatch has connected
    /// the repository.
    pub(super) repository_id: Value,
    /// For each setting, its state before the first change.
    pub(super) steps: Vec<UndoStep>,
    /// The steps that undo the running command.
    #[serde(skip)]
    pub(super) recent: Vec<UndoStep>,
    #[serde(skip)]
    file: PathBuf,
}

impl UndoLog {
    /// The log of a gate. Each rule of `forge.toml` without a stored step gets a step that removes the rule.
    pub(super) fn beside(gate: &Path) -> Result<UndoLog, Failure> {
        let file = gate.with_file_name(FILE);
        let mut log = UndoLog::default();
        if file.exists() {
            let bytes = std::fs::read(&file).map_err(FileError::io("read", &file))?;
            log = serde_json::from_slice(&bytes).map_err(|error| {
                Failure::new(ExitCode::Error, format!("{} is damaged: {error}", file.display()))
                    .hint("delete it; you must then restore replaced rules by hand")
            })?;
        }
        if let Some(config) = ForgeConfig::beside(gate)? {
            config
                .rules
                .keys()
                .for_each(|title| log.add_if_first(UndoStep::Rule { title: title.clone(), before: Value::Null }));
            log.config = config;
        }
        Ok(UndoLog { file, ..log })
    }

    /// Whether the log belongs to this repository, as the forge describes it. A log without an id fits every
    /// repository.
    pub(super) fn is_for(&self, repository: &Value) -> bool {
        self.repository_id.is_null() || self.repository_id == repository["id"]
    }

    /// Whether this gate has added the rule with this title.
    pub(super) fn has_added(&self, title: &str) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(step, UndoStep::Rule { title: added, before: Value::Null } if added == title))
    }

    /// Adds the step, unless the log already has a step for this setting. The earliest step holds the original state.
    fn add_if_first(&mut self, step: UndoStep) {
        if self.steps.iter().all(|earlier| earlier.setting_name() != step.setting_name()) {
            self.steps.push(step);
        }
    }

    /// Stores a step on disk. Call this before making the change that the step undoes.
    pub(super) fn record(&mut self, step: UndoStep) -> Result<(), Failure> {
        self.recent.push(step.clone());
        self.add_if_first(step);
        self.save()
    }

    /// Writes the log. A log without steps has no file.
    pub(super) fn save(&self) -> Result<(), Failure> {
        if self.steps.is_empty() {
            super::remove_file(&self.file)
        } else {
            Ok(file::replace_file(&self.file, format!("{:#}\n", json!(self)).as_bytes(), Access::Public)?)
        }
    }
}
