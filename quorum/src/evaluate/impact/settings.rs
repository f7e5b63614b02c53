//! Settings of the evaluator `impact`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::setup::SetupFailure;
use redlatch_types::Name;
use redlatch_types::limits::EVALUATION_MS_MAX;
use redlatch_types::pattern::Pattern;
use serde::{Deserialize, Serialize};

use super::{FILES_MAX, ImpactEvaluator, ImpactRules};
use crate::evaluate::command::{CommandConfig, Protection, SandboxHost};

/// The time between the evaluator's own deadline and that of the evaluator set.
pub(super) const MARGIN: Duration = Duration::from_secs(1);
/// The longest chain of references that the brain follows.
const HOPS_MAX: u32 = 3;
/// How long the brain's program may run. It keeps running after its ballot has stopped waiting.
const RUN_SECONDS_MAX: u64 = 30 * 60;

/// The section `[evaluate.impact]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ImpactConfig {
    /// Absolute path of `redlatch-brain`.
    pub program: PathBuf,
    /// Patterns of files that a change must not reach, unless it changes them too.
    pub guarded_paths: Vec<String>,
    /// How many references may lie between the change and a file that counts as reached: 1 to 3.
    pub hops: u32,
    /// Largest number of reached files, not counting tests and documents.
    pub dependants_max: u32,
    /// How long a ballot waits for the impact, in milliseconds.
    pub deadline_ms: u64,
    /// Address space of each of the program's processes, in bytes.
    pub memory_bytes_max: u64,
    /// Protections of the sandbox that the Linux kernel may lack: `files`, `signals`.
    pub may_lack: Vec<Protection>,
}

impl Default for ImpactConfig {
    fn default() -> ImpactConfig {
        ImpactConfig {
            program: "/usr/bin/redlatch-brain".into(),
            guarded_paths: Vec::new(),
            hops: 1,
            dependants_max: FILES_MAX,
            deadline_ms: 60_000,
            memory_bytes_max: 4 << 30,
            may_lack: Vec::new(),
        }
    }
}

impl ImpactConfig {
    /// Creates the evaluator.
    ///
    /// # Errors
    /// [`SetupFailure::Setting`] if a setting is invalid, or if this machine cannot enforce the sandbox.
    pub fn evaluator(&self, host: &SandboxHost<'_>) -> Result<ImpactEvaluator, SetupFailure> {
        let rules = Arc::new(self.rules()?);
        let deadline = Duration::from_millis(self.deadline_ms);
        let longest = Duration::from_millis(EVALUATION_MS_MAX) - MARGIN;
        if deadline.is_zero() || deadline > longest {
            let what = format!("must be 1 to {}: no ballot waits longer", longest.as_millis());
            return Err(SetupFailure::setting("evaluate.impact.deadline_ms", what));
        }
        let program = CommandConfig {
            program: self.program.clone(),
            deadline_ms: RUN_SECONDS_MAX * 1_000,
            cpu_seconds_max: RUN_SECONDS_MAX,
            memory_bytes_max: self.memory_bytes_max,
            // Indexing uses a thread and a parser for each core.
            processes_max: 512,
            file_bytes_max: 4 << 30,
            may_lack: self.may_lack.clone(),
            ..CommandConfig::default()
        };
        // A run may outlast its ballot, so the deadline of the evaluator does not limit the program.
        let host = SandboxHost { deadline: Duration::MAX, ..*host };
        let program = program.sandboxed(Name::new("impact").expect("a name"), &host);
        Ok(ImpactEvaluator {
            program: program.map_err(|what| SetupFailure::setting("evaluate.impact", what))?,
            quarantine: Arc::clone(host.quarantine),
            rules,
            deadline,
        })
    }

    /// Builds the rules from these settings.
    ///
    /// # Errors
    /// [`SetupFailure::Setting`] if a setting is invalid.
    pub(in crate::evaluate) fn rules(&self) -> Result<ImpactRules, SetupFailure> {
        if !(1..=HOPS_MAX).contains(&self.hops) {
            let what = format!("must be 1 to {HOPS_MAX}");
            return Err(SetupFailure::setting("evaluate.impact.hops", what));
        }
        if self.dependants_max > FILES_MAX {
            let what = format!("must be at most {FILES_MAX}: the brain lists no more");
            return Err(SetupFailure::setting("evaluate.impact.dependants_max", what));
        }
        let guarded = self.guarded_paths.iter().map(|it| Pattern::with_content(it));
        let guarded = guarded
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| SetupFailure::setting("evaluate.impact.guarded_paths", error.to_string()))?;
        Ok(ImpactRules {
            guarded: guarded.into_flattened(),
            hops: self.hops,
            dependants_max: self.dependants_max as usize,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guarded_name_covers_its_folder() {
        let config = ImpactConfig { guarded_paths: vec!["pay".to_owned()], ..ImpactConfig::default() };
        let guarded = config.rules().expect("valid").guarded;
        let covered = ["pay", "pay/a/b.py", "payroll/a.py"].map(|path| guarded.iter().any(|it| it.matches(path)));
        assert_eq!(covered, [true, true, false]);
    }
}
