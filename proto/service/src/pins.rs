//! Computes the three digests that identify a running process: its executable, the configured list of allowed builds,
//! and the policy by which it decides. The roster pins the last two, so only an approved process can take its role.
//!
//! ```text
//!   the executable ── SHA-256 ─▶ on the list? ◀── builds.txt ── SHA-256 ─▶ pinned by the roster?
//!   the configuration's sections with rules ── SHA-256 ──────────────────▶ pinned by the roster?
//! ```
//!
//! The list is a text file with one build per line: SHA-256 in lower-case hexadecimal, in ascending order. The digest
//! of the list is what `sha256sum` prints for the file.

mod meet;

use std::path::{Path, PathBuf};

use redlatch_base::build_id::build_id;
use redlatch_base::config::{self, ConfigError, ExplicitSettings};
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::{self, FileError};
use redlatch_base::text;
use redlatch_types::pins::{ReportedPins, any_build};
use redlatch_types::{Digest, builds};
use serde::Serialize;

pub use meet::{ExpectedParty, PartyService, ReportingPartyService, monitor_party};

/// The hint of a service that cannot start because the roster pins another build list or policy.
pub const NOT_PINNED_HINT: &str = "install what is pinned, or have the offline root pin this: redlatch root draft";

/// Why the digests cannot be computed.
#[derive(Debug, thiserror::Error)]
pub enum PinsError {
    /// The list cannot be read.
    #[error("list of builds: {0}")]
    File(#[from] FileError),
    /// The list is not in its canonical form. Only one form has the pinned digest.
    #[error("{} line {line}: one SHA-256 per line, lower case, ascending, each once", path.display())]
    InvalidLine {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
    },
    /// The list has a byte-order mark or CRLF line ends, as a Windows editor saves it. That changes its digest.
    #[error("{} has a byte-order mark or CRLF line ends: they change its digest", path.display())]
    WindowsText {
        /// The file.
        path: PathBuf,
    },
    /// This executable is not on the list.
    #[error("this build, {build}, is not on the list {}", path.display())]
    NotListed {
        /// The file.
        path: PathBuf,
        /// SHA-256 of the executable, or `unknown`.
        build: String,
    },
    /// The policy cannot be printed.
    #[error(transparent)]
    Policy(#[from] ConfigError),
}

impl ProcessError for PinsError {
    fn code(&self) -> ExitCode {
        match self {
            PinsError::File(error) => error.code(),
            PinsError::InvalidLine { .. } | PinsError::WindowsText { .. } => ExitCode::Usage,
            PinsError::NotListed { .. } => ExitCode::Refused,
            PinsError::Policy(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            PinsError::File(error) => return error.hint(),
            PinsError::Policy(error) => return error.hint(),
            PinsError::WindowsText { .. } => {
                "save it as UTF-8 without a byte-order mark, with Unix line ends: dos2unix FILE"
            }
            PinsError::InvalidLine { .. } => "sha256sum FILE… | cut -c1-64 | sort -u > builds.txt",
            PinsError::NotListed { .. } => {
                "install a build that is on the list, or have the offline root add this one: redlatch root draft \
                 --add-sentinel-build or --add-actuator-build, see docs/operate/boot.md#after-an-unplanned-upgrade"
            }
        };
        Some(hint.to_owned())
    }
}

/// All settings on which a verdict or a RED of the sentinel depends. The roster pins their digest. Settings with their
/// default value are left out, so a later build with more settings has the same digest.
#[derive(Serialize)]
pub struct SentinelPolicy {
    /// SHA-256 of the Cedar policies. The path of their file does not count.
    pub cedar: Option<String>,
    /// The section `[rules]`, without Cedar policies and tripwires.
    pub rules: ExplicitSettings,
    /// The entries of `[[rules.tripwires]]`.
    pub tripwires: Vec<ExplicitSettings>,
    /// The entries of `[[signals]]`.
    pub signals: Vec<ExplicitSettings>,
}

/// The digest of a policy, as the roster pins it.
///
/// # Errors
/// [`ConfigError`] if TOML cannot express the policy.
pub fn policy_digest<P: Serialize>(policy: &P) -> Result<Digest, ConfigError> {
    Ok(Digest::of(config::print(policy)?.as_bytes()))
}

/// Returns the digests of this process. `list` is the path of the list of builds. An empty path allows every build,
/// which only a development organism accepts.
pub fn reported_pins<P: Serialize>(list: &Path, policy: &P) -> Result<ReportedPins, PinsError> {
    let policy = policy_digest(policy)?;
    let build_id = build_id();
    let build = build_id.parse().unwrap_or(Digest::ZERO);
    if list.as_os_str().is_empty() {
        let builds = any_build();
        return Ok(ReportedPins { build, builds, policy });
    }
    let text = file::read_file(list)?;
    if text::without_byte_order_mark(&text).len() < text.len() || text.contains(&b'\r') {
        let path = list.to_owned();
        return Err(PinsError::WindowsText { path });
    }
    let builds = builds::parse(&text).map_err(|line| PinsError::InvalidLine { path: list.to_owned(), line })?;
    if !builds.contains(&build) {
        return Err(PinsError::NotListed { path: list.to_owned(), build: build_id.to_owned() });
    }
    Ok(ReportedPins { build, builds: Digest::of(&text), policy })
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn rejects_a_build_that_is_not_on_the_list() {
        let folder = tempfile::tempdir().unwrap();
        let list = folder.path().join("builds.txt");
        let runs = |text: &str| {
            std::fs::write(&list, text).unwrap();
            reported_pins(&list, &BTreeMap::<&str, &str>::new())
        };
        let own = build_id();
        let other = "00".repeat(32);
        let both = format!("{other}\n{own}\n");
        let known = runs(&both).expect("on the list");
        assert_eq!(known.builds, Digest::of(both.as_bytes()));
        assert_eq!(known.build.to_string(), own);
        let refused = runs(&format!("{other}\n"));
        assert!(matches!(refused, Err(PinsError::NotListed { .. })));
        for (text, at) in [
            (own.to_owned(), 1),
            (format!("{own}\n{other}\n"), 2),
            (format!("{own}\n{own}\n"), 2),
            (format!("{}\n", own.to_uppercase()), 1),
            (format!("{other}\n\n{own}\n"), 2),
            (format!("{other}  redlatch-sentinel\n"), 1),
        ] {
            let refused = runs(&text);
            assert!(matches!(refused, Err(PinsError::InvalidLine { line, .. }) if line == at), "{text:?}: {refused:?}");
        }
        for text in [format!("{own}\r\n"), format!("\u{feff}{own}\n")] {
            assert!(matches!(runs(&text), Err(PinsError::WindowsText { .. })), "{text:?}");
        }
        let nothing = BTreeMap::<&str, &str>::new();
        assert!(reported_pins(Path::new("/nowhere/builds.txt"), &nothing).is_err());
    }

    #[test]
    fn different_policies_have_different_digests() {
        let of = |text: &str| {
            let policy = BTreeMap::from([("allowed", text)]);
            reported_pins(Path::new(""), &policy).unwrap().policy
        };
        assert_eq!(of("a"), of("a"));
        assert_ne!(of("a"), of("b"));
    }
}
