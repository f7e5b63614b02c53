//! Turns the option `--worker` or `--reviewer` into a section of `runner.toml`. The runner checks its settings.

use std::path::Path;

use redlatch_client::Failure;
use redlatch_link::config::{self, Sources};
use redlatch_link::exit::ExitCode;
use toml::{Table, Value};

/// The role of a worker, and the name of its section.
pub(crate) const WORKER: &str = "worker";
/// The same for a reviewer.
pub(crate) const REVIEWER: &str = "reviewer";
/// What the options accept.
pub(crate) const CHOICES: &str = "name claude, codex, gemini, a file NAME.toml, or a command";

/// The samples, by the name of their program.
const SAMPLES: [(&str, &str); 3] = [
    ("claude", include_str!("../../../providers/claude.toml")),
    ("codex", include_str!("../../../providers/codex.toml")),
    ("gemini", include_str!("../../../providers/gemini.toml")),
];

/// The program or model behind a worker or reviewer.
#[derive(Clone)]
pub(crate) struct Provider {
    /// [`WORKER`] or [`REVIEWER`].
    pub(crate) role: &'static str,
    pub(crate) section: Table,
}

impl Provider {
    /// Reads the name of a sample, the path of a file like the samples, or a command.
    ///
    /// # Errors
    /// [`Failure`] if the choice is empty, or if its file has no section for this role.
    pub(crate) fn read(role: &'static str, choice: &str) -> Result<Provider, Failure> {
        let invalid = |what: &str| Failure::new(ExitCode::Usage, format!("--{role} {choice:?} {what}")).hint(CHOICES);
        let is_file = choice.ends_with(".toml") && (!choice.contains(' ') || Path::new(choice).is_file());
        let mut file: Table = match SAMPLES.iter().find(|(name, _)| *name == choice) {
            Some((_, text)) => text.parse().map_err(|_| invalid("is not TOML"))?,
            None if is_file && !Path::new(choice).exists() => {
                return Err(invalid("does not exist"));
            }
            None if is_file => config::load(&Sources::none().file(choice))?,
            None if choice.trim().is_empty() => return Err(invalid("is empty")),
            None => {
                let settings = [("provider", "command"), ("command", choice)];
                let section = Table::from_iter(settings.map(|(key, it)| (key.to_owned(), it.into())));
                return Ok(Provider { role, section });
            }
        };
        match file.remove(role) {
            Some(Value::Table(section)) => Ok(Provider { role, section }),
            _ => Err(invalid(&format!("has no section [{role}]"))),
        }
    }

    /// Variable and file of each key of the program. A relative path counts from the folder of `runner.toml`.
    pub(crate) fn key_files(&self) -> impl Iterator<Item = (&str, &Path)> {
        let files = self.section.get("key_files").and_then(Value::as_table);
        files.into_iter().flatten().filter_map(|(variable, file)| {
            Some((variable.as_str(), Path::new(file.as_str()?.trim_start_matches("./"))))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_samples_files_and_commands() {
        let model = concat!(env!("CARGO_MANIFEST_DIR"), "/../providers/model.toml");
        let samples = SAMPLES.map(|(name, _)| (name, name));
        for (choice, name) in samples.into_iter().chain([(model, "model"), ("claude --settings a.toml", "command")]) {
            let provider = Provider::read(REVIEWER, choice).expect(choice);
            assert_eq!(provider.section["provider"].as_str(), Some(name));
        }
        for (choice, reason) in [(model, "no section [worker]"), (" ", "is empty"), ("lost.toml", "does not exist")] {
            let failure = Provider::read(WORKER, choice).err().expect(choice);
            assert!(failure.text.contains(reason), "{failure}");
        }
    }
}
