//! Logs: one record per line on standard error, as JSON or text, with RFC 3339 times in UTC.
//!
//! Records about an intent have its digest in the field [`INTENT_ID`]. Secrets have no `Debug` or `Display`, so they
//! cannot get into a record. This module therefore does not search records for secrets.

#[cfg(not(madsim))]
mod stderr;

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::log_config::{Format, Logs};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::time::SystemTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The field with the digest of the intent that a record is about.
pub const INTENT_ID: &str = "intent_id";

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum LogsError {
    /// The filter is not in the filter syntax.
    #[error("logs.filter `{filter}` is not a valid filter")]
    Filter {
        /// What was configured.
        filter: String,
        /// What is wrong with it.
        source: tracing_subscriber::filter::ParseError,
    },
    /// A subscriber is installed already.
    #[error("logging is already set up in this process")]
    AlreadySetUp,
}

impl ProcessError for LogsError {
    fn code(&self) -> ExitCode {
        match self {
            LogsError::Filter { .. } => ExitCode::Usage,
            LogsError::AlreadySetUp => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            LogsError::Filter { .. } => Some("try `info` or `info,redlatch_raft=debug`".into()),
            LogsError::AlreadySetUp => None,
        }
    }
}

/// Filter directives that silence two modules of openraft, which warn of an offline peer ten times a second. Nothing is
/// lost, because openraft's heartbeat also warns, once, and names the peer.
const REPEATED_WARNINGS: &str = "openraft::replication=error,openraft::engine::handler::replication_handler=error,";

/// Parses the filter that selects the records.
pub fn filter(logs: &Logs) -> Result<EnvFilter, LogsError> {
    let quiet = if logs.filter.split(',').any(|it| it == "openraft=warn") { REPEATED_WARNINGS } else { "" };
    EnvFilter::try_new(quiet.to_owned() + &logs.filter)
        .map_err(|source| LogsError::Filter { filter: logs.filter.clone(), source })
}

/// Installs the log subscriber of the process. Works only once.
pub fn install(logs: &Logs) -> Result<(), LogsError> {
    let filter = filter(logs)?;
    #[cfg(not(madsim))]
    let writer = stderr::writer;
    #[cfg(madsim)]
    let writer = std::io::stderr;
    // A closed standard error must not end the process, so internal errors are not reported.
    let layer = tracing_subscriber::fmt::layer()
        .with_timer(SystemTime)
        .with_writer(writer)
        .with_ansi(false)
        .log_internal_errors(false);
    let base = tracing_subscriber::registry().with(filter);
    let installed = match logs.format {
        Format::Json => base.with(layer.json().flatten_event(true)).try_init(),
        Format::Text => base.with(layer).try_init(),
    };
    installed.map_err(|_| LogsError::AlreadySetUp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_repeated_warnings_of_openraft_unless_the_filter_asks_for_more() {
        let parsed =
            |text: &str| filter(&Logs { filter: text.into(), ..Logs::default() }).expect("a filter").to_string();
        assert!(parsed("info,openraft=warn").contains("openraft::replication=error"));
        assert_eq!(parsed("openraft=debug"), "openraft=debug");
    }

    #[test]
    fn a_bad_filter_is_a_usage_error_that_names_it() {
        let logs = Logs { filter: "redlatch=loud=er".into(), ..Logs::default() };
        let failure = install(&logs).expect_err("not a filter").failure();
        assert_eq!(failure.code, ExitCode::Usage);
        assert!(failure.text.contains("redlatch=loud=er"), "{failure}");
    }
}
