//! Reads the files that the effector's operator has written: the definitions of the actions with their scripts, and the
//! credentials.
//!
//! The files are read again for each use. So an edit needs no restart, and a call never uses a removed definition.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use redlatch_base::Ignore;
use redlatch_base::file::{self, FileError};
use redlatch_base::text;
use redlatch_types::{Digest, Name};
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::definition::Definition;

/// The file beside `gate.toml` that makes a gate an effector.
pub(crate) const CONFIG_FILE: &str = "effector.toml";
/// Most bytes of a file with definitions, or of a script.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// A shorter credential cannot be masked in a program's output: the positions of the masks would reveal the credential.
const CREDENTIAL_BYTES_MIN: usize = 8;

/// The content of [`CONFIG_FILE`].
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub(crate) struct EffectorConfig {
    /// The address for agents and persons.
    pub(crate) listen: SocketAddr,
    /// A file with definitions, or a folder with such files.
    actions: PathBuf,
    /// A folder with one private file for each credential.
    pub(crate) credentials: PathBuf,
    /// What no program may read or change. It gets its own credentials as variables.
    #[serde(skip)]
    pub(crate) hidden_paths: Vec<PathBuf>,
}

impl Default for EffectorConfig {
    fn default() -> EffectorConfig {
        EffectorConfig {
            listen: (Ipv4Addr::LOCALHOST, 7810).into(),
            actions: PathBuf::new(),
            credentials: PathBuf::new(),
            hidden_paths: Vec::new(),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DefinitionsFile {
    /// One table for each action.
    #[serde(default)]
    actions: BTreeMap<String, Definition>,
}

/// A definition, with the files that are part of it.
#[derive(Clone, Debug)]
pub(crate) struct LoadedAction {
    pub(crate) definition: Definition,
    /// The content of each script, by its path in the command, such as `./publish.sh`.
    pub(crate) scripts: BTreeMap<String, Vec<u8>>,
    /// The definition as persons read it before they approve a call. It has every setting, and the digest of each
    /// script.
    pub(crate) text: String,
}

/// The values of an action's credentials, by name.
pub(crate) type CredentialValues = BTreeMap<String, Zeroizing<String>>;

pub(crate) fn to_text(error: impl std::error::Error) -> String {
    redlatch_base::exit::chain(&error)
}

impl LoadedAction {
    fn read(definition: Definition, folder: &Path) -> Result<LoadedAction, String> {
        definition.check()?;
        let mut scripts = BTreeMap::new();
        for script_path in definition.command.iter().chain(&definition.check).filter(|it| it.starts_with("./")) {
            let script = file::read_at_most(&folder.join(script_path), FILE_BYTES_MAX).map_err(to_text)?;
            let first_line = script.split(|it| *it == b'\n').next().unwrap_or_default();
            let has_byte_order_mark = first_line.starts_with(b"\xef\xbb\xbf#!");
            let has_windows_line_end = first_line.starts_with(b"#!") && first_line.ends_with(b"\r");
            if has_byte_order_mark || has_windows_line_end {
                return Err(format!(
                    "{script_path} cannot run: save it with Unix line ends, and without a byte-order mark"
                ));
            }
            scripts.insert(script_path.clone(), script);
        }
        let mut text = toml::to_string(&definition).map_err(to_text)?;
        for (script_path, script) in &scripts {
            writeln!(text, "# SHA-256 of {script_path:?}: {}", Digest::of(script))
                .ignore("writing into a string cannot fail");
        }
        Ok(LoadedAction { definition, scripts, text })
    }

    /// The digest of the definition and its scripts. A call's intent contains it, and so fixes what will run.
    pub(crate) fn digest(&self) -> Digest {
        Digest::of(self.text.as_bytes())
    }
}

impl EffectorConfig {
    /// All actions, by name.
    pub(crate) fn actions(&self) -> Result<BTreeMap<Name, LoadedAction>, String> {
        let mut actions = BTreeMap::new();
        for path in self.definition_files().map_err(to_text)? {
            let about = |what: String| format!("{}: {what}", path.display());
            let bytes = file::read_at_most(&path, FILE_BYTES_MAX).map_err(to_text)?;
            let content = text::decode(&bytes).map_err(|it| about(it.to_string()))?.replace("\r\n", "\n");
            let defined: DefinitionsFile = toml::from_str(&content).map_err(|it| about(it.to_string()))?;
            for (name, definition) in defined.actions {
                let about = |what: String| about(format!("action {name}: {what}"));
                let action = LoadedAction::read(definition, path.parent().unwrap_or(&path)).map_err(about)?;
                if action.definition.release_name().is_some_and(|it| it != name) {
                    return Err(about(format!("the resource of this release must be releases/{name}")));
                }
                let name = Name::new(&name).map_err(|it| about(it.to_string()))?;
                if actions.insert(name, action).is_some() {
                    return Err(about("another file defines it too".to_owned()));
                }
            }
        }
        // An input with `kept_by` is a file that an earlier call has left. The action of that call must keep a file.
        for (name, action) in &actions {
            let keeps_a_file = |earlier: &str| {
                actions.iter().any(|(name, other)| name.as_str() == earlier && other.definition.keeps.is_some())
            };
            let mut earlier_actions = action.definition.inputs.values().filter_map(|it| it.kept_by.as_deref());
            if let Some(earlier) = earlier_actions.find(|it| !keeps_a_file(it)) {
                return Err(format!("action {name}: `kept_by` names {earlier}, which is no action with `keeps`"));
            }
        }
        Ok(actions)
    }

    /// Returns the files with definitions. Resolves symbolic links, because scripts are beside a link's target.
    fn definition_files(&self) -> Result<Vec<PathBuf>, FileError> {
        let resolved = |path: &Path| path.canonicalize().map_err(FileError::io("read", path));
        if !self.actions.is_dir() {
            return Ok(vec![resolved(&self.actions)?]);
        }
        let entries = std::fs::read_dir(&self.actions).map_err(FileError::io("read", &self.actions))?;
        let paths = entries
            .flatten()
            .filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."))
            .map(|it| it.path());
        paths
            .filter(|path| path.extension().is_some_and(|it| it.eq_ignore_ascii_case("toml")))
            .map(|it| resolved(&it))
            .collect()
    }

    /// Reads the credentials of an action.
    pub(crate) fn secrets(&self, definition: &Definition) -> Result<CredentialValues, String> {
        let read = |name: &String| {
            let bytes = file::read_private(&self.credentials.join(name)).map_err(to_text)?;
            let value = std::str::from_utf8(text::without_byte_order_mark(&bytes)).unwrap_or_default().trim();
            if value.len() >= CREDENTIAL_BYTES_MIN && !value.contains('\0') {
                Ok((name.clone(), Zeroizing::new(value.to_owned())))
            } else {
                Err(format!("the credential {name} must be UTF-8 text of at least {CREDENTIAL_BYTES_MIN} bytes"))
            }
        };
        definition.credentials.iter().map(read).collect()
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::Access;

    use super::*;

    fn digest_of(definitions: &str, script: &str) -> Result<Digest, String> {
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in [("a.TOML", definitions), ("run.sh", script)] {
            file::replace_file(&folder.path().join(name), content.as_bytes(), Access::Public).unwrap();
        }
        let config = EffectorConfig { actions: folder.path().to_owned(), ..EffectorConfig::default() };
        Ok(config.actions()?.values().next().unwrap().digest())
    }

    #[test]
    fn the_digest_covers_settings_and_scripts_but_not_the_form_of_the_file() {
        let (plain, script) = ("[actions.a]\nresource = 'calls/a'\ncommand = ['./run.sh']\n", "#!/bin/sh\n");
        let digest = digest_of(plain, script);
        // The text of release 1.0.0, so an upgrade fails no open call.
        let released = format!(
            "about = \"\"\nresource = \"calls/a\"\ncommand = [\"./run.sh\"]\nchanges_nothing = false\non_red = \"finish\"\n\
             seconds_max = 600\n# SHA-256 of \"./run.sh\": {}\n",
            Digest::of(script.as_bytes())
        );
        assert_eq!(digest, Ok(Digest::of(released.as_bytes())));
        let saved_on_windows = format!("\u{feff}# a comment\n{plain}").replace('\n', "\r\n");
        assert_eq!(digest_of(&saved_on_windows, script).unwrap(), digest.clone().unwrap());
        assert_ne!(digest_of(plain, "#!/bin/bash\n"), digest);
        assert_ne!(digest_of(&format!("{plain}environment.A = 'b'"), script), digest);
        assert!(digest_of(plain, "#!/bin/sh\r\n").unwrap_err().contains("Unix line ends"));
    }

    #[test]
    fn the_shipped_definitions_are_valid() {
        let actions = Path::new("../../../deploy/actions").canonicalize().unwrap();
        let actions = EffectorConfig { actions, ..EffectorConfig::default() }.actions().unwrap();
        assert_eq!(Vec::from_iter(actions.keys().map(Name::as_str)), ["app", "apply", "plan", "publish", "write-file"]);
    }
}
