//! Loads a configuration from defaults, one TOML file, environment variables and flags. Later sources win.
//!
//! ```text
//!  default (serde)  <  file.toml  <  REDLATCH_SECTION__KEY=…  <  --section.key …   ->  load::<T>()  ->  T
//! ```
//!
//! An unknown key is an error. The error says where the key is (file and line, variable, or flag) and names the most
//! similar valid key. `T` is any serde type whose structs have `#[serde(default)]`. Configuration types must not use
//! `#[serde(flatten)]`, because it hides key names from this check.
//!
//! A relative path in a file is resolved against the folder of the file. A relative path in a variable or flag is
//! resolved against the working directory.
//!
//! Each process checks by itself whether its values fit together.

mod nearest;
mod read;
mod relative_path;
mod value;

use std::fmt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exit::{ExitCode, ProcessError};
use crate::file::FileError;
use value::ConfigNode;

pub use nearest::nearest;
pub use relative_path::path_or_url;

/// Prefix of all environment variables of the product.
pub const ENV_PREFIX: &str = "REDLATCH_";
/// The variable that names the configuration file. It is not a configuration key.
pub const ENV_FILE: &str = "REDLATCH_CONFIG";

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingOrigin {
    /// In the file, on this line (from 1).
    File {
        /// The file.
        path: PathBuf,
        /// The line.
        line: usize,
    },
    /// In an environment variable.
    Env(String),
    /// On the command line.
    Flag(String),
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingOrigin::File { path, line } => write!(f, "{}:{line}", path.display()),
            SettingOrigin::Env(name) => write!(f, "environment variable {name}"),
            SettingOrigin::Flag(name) => write!(f, "flag --{name}"),
        }
    }
}

/// Why the configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The file is too large.
    #[error(transparent)]
    File(FileError),
    /// The file is not TOML.
    #[error("{origin}: not TOML: {message}")]
    Syntax {
        /// Where the parser stopped.
        origin: SettingOrigin,
        /// What the parser said.
        message: String,
    },
    /// An unknown key.
    #[error("{origin}: unknown key `{key}`{}", suggestion(nearest))]
    UnknownKey {
        /// Where the key was set.
        origin: SettingOrigin,
        /// The whole key, dotted.
        key: String,
        /// The most similar valid key, dotted, if there is one.
        nearest: Option<String>,
        /// All valid keys of this table.
        valid: Vec<String>,
    },
    /// A value of the wrong type, or a required key that is missing.
    #[error("{}`{key}`: {message}", origin_prefix(origin))]
    Invalid {
        /// Where the value was set. `None` for a missing key.
        origin: Option<SettingOrigin>,
        /// The whole key, dotted.
        key: String,
        /// What is wrong.
        message: String,
    },
    /// A variable whose value is not valid Unicode.
    #[error("environment variable {0} is not Unicode")]
    NotUnicode(String),
    /// The effective configuration cannot be written as TOML.
    #[error("the configuration cannot be printed as TOML")]
    Unprintable(#[from] toml::ser::Error),
}

fn suggestion(nearest: &Option<String>) -> String {
    nearest.as_ref().map(|key| format!("; did you mean `{key}`?")).unwrap_or_default()
}

fn origin_prefix(origin: &Option<SettingOrigin>) -> String {
    origin.as_ref().map(|origin| format!("{origin}: ")).unwrap_or_default()
}

impl ProcessError for ConfigError {
    fn code(&self) -> ExitCode {
        match self {
            ConfigError::Unprintable(_) => ExitCode::Error,
            _ => ExitCode::Usage,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            ConfigError::Unreadable { .. } => Some(format!("name an existing file with --config or {ENV_FILE}")),
            ConfigError::File(error) => error.hint(),
            ConfigError::UnknownKey { valid, .. } => Some(format!("valid keys here: {}", valid.join(", "))),
            _ => None,
        }
    }
}

/// The sources of a configuration. Later sources win: file, environment, flags.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    file: Option<PathBuf>,
    env: Vec<(String, String)>,
    flags: Vec<(String, String)>,
    /// Whether a relative path in the file may also be resolved against the working directory, as in release 0.1.0.
    try_working_directory: bool,
}

impl Sources {
    /// No sources: only defaults.
    pub fn none() -> Sources {
        Sources::default()
    }

    /// The sources of this process: its environment variables, and `file`, or else the file that [`ENV_FILE`] names.
    /// `reserved` are variables with the product's prefix that are not configuration keys.
    pub fn of_process(file: Option<&Path>, reserved: &[&str]) -> Result<Sources, ConfigError> {
        let mut sources = Sources { try_working_directory: true, ..Sources::none() };
        sources.file = file.map(Path::to_owned).or_else(|| std::env::var_os(ENV_FILE).map(PathBuf::from));
        for (name, value) in std::env::vars_os() {
            let Some(name) = name.to_str().filter(|name| name.starts_with(ENV_PREFIX)) else {
                continue;
            };
            if name == ENV_FILE || reserved.contains(&name) {
                continue;
            }
            let value = value.into_string().map_err(|_| ConfigError::NotUnicode(name.to_owned()))?;
            sources = sources.env(name, value);
        }
        // Sort, so that the order of the environment has no effect.
        sources.env.sort();
        Ok(sources)
    }

    /// Resolves relative paths in the file only from the folder of the file.
    #[must_use]
    pub fn relative_to_file(mut self) -> Sources {
        self.try_working_directory = false;
        self
    }

    /// Reads this file.
    #[must_use]
    pub fn file(mut self, path: impl Into<PathBuf>) -> Sources {
        self.file = Some(path.into());
        self
    }

    /// Adds a variable: `REDLATCH_LISTEN__ADDRESS` is the key `listen.address`.
    #[must_use]
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Sources {
        self.env.push((name.into(), value.into()));
        self
    }

    /// Adds a flag's value under its dotted key.
    #[must_use]
    pub fn flag(mut self, key: impl Into<String>, value: impl Into<String>) -> Sources {
        self.flags.push((key.into(), value.into()));
        self
    }

    fn merged(&self) -> Result<ConfigNode, ConfigError> {
        let mut root = match &self.file {
            Some(path) => value::parse_file(path)?,
            None => ConfigNode::root(),
        };
        for (name, text) in &self.env {
            let key = name.strip_prefix(ENV_PREFIX).unwrap_or(name).to_ascii_lowercase();
            root.set(key.split("__"), text, &SettingOrigin::Env(name.clone()));
        }
        for (key, text) in &self.flags {
            root.set(key.split('.'), text, &SettingOrigin::Flag(key.clone()));
        }
        Ok(root)
    }
}

/// Loads a configuration: merges all sources key by key and checks the result against `T`.
pub fn load<T: DeserializeOwned>(sources: &Sources) -> Result<T, ConfigError> {
    read::read(sources.merged()?, sources.try_working_directory)
}

/// Prints the effective configuration as a TOML file that [`load`] can read.
///
/// # Errors
/// [`ConfigError`] if TOML cannot express it.
pub fn print<T: Serialize>(config: &T) -> Result<String, ConfigError> {
    Ok(toml::to_string_pretty(config)?)
}

/// The settings of a section that differ from its defaults. Because defaults are left out, this value stays the same if
/// a later build adds keys to the section.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ExplicitSettings(toml::Table);

impl ExplicitSettings {
    /// Reads the settings of this section.
    ///
    /// # Errors
    /// [`ConfigError`] if TOML cannot express the section.
    pub fn by<T: Default + Serialize>(section: &T) -> Result<ExplicitSettings, ConfigError> {
        let defaults = toml::Table::try_from(T::default())?;
        let mut explicit = toml::Table::try_from(section)?;
        explicit.retain(|key, value| defaults.get(key) != Some(value));
        Ok(ExplicitSettings(explicit))
    }
}

#[cfg(test)]
mod tests;
