//! The section `[[signals]]` of the configuration, and the signals that the sentinel measures
//! itself.
//!
//! A signal is a measurement that causes a RED when it is out of bounds. The sentinel watches four kinds:
//!
//! ```text
//!   [[signals]] ─▶ a signal that a subject reports
//!               ─▶ a signal that the sentinel measures: node/NAME, clock/skew-ms
//!               ─▶ the signal whose reports name an agent: autonomy/errors
//!   always      ─▶ journal/lost-leaves
//! ```

use redlatch_base::setup::SetupFailure;
use redlatch_types::Name;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{DEMOTION_SIGNAL, RedScope};
use redlatch_watch::signals::{Signal, WhenSilent};
use serde::{Deserialize, Serialize};

/// The maximum number of signals in a configuration.
pub const SIGNALS_MAX: usize = 256;

const KEY: &str = "signals";

/// The name prefix of the signals that are a node's heartbeat. The node proves that it is alive by signing a nonce.
pub(crate) const NODE: &str = "node/";
/// State time minus this machine's clock, in milliseconds. Measured whenever a test pulse reaches
/// the journal.
const CLOCK: &str = "clock/skew-ms";
/// Number of proven leaves that a majority of the nodes no longer has.
const LOST_LEAVES: &str = "journal/lost-leaves";

/// One entry of `[[signals]]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SignalConfig {
    /// The signal's name.
    pub name: String,
    /// The enrolled subject that reports it. Empty if the sentinel measures it itself.
    pub reporter: String,
    /// The lowest allowed value.
    pub at_least: Option<i64>,
    /// The highest allowed value.
    pub at_most: Option<i64>,
    /// The signal is stale after this many milliseconds without a reading. 0 means never.
    pub silent_ms: u64,
    /// Whether a stale signal raises a RED. If not, intents in its scope get no verdict while it is
    /// stale.
    pub silence_stops: bool,
    /// What the RED stops: `mission:NAME`, `subject:NAME`, `action:CLASS` or `everything`.
    pub scope: String,
    /// What the RED orders in addition to freeze and fence. A signal cannot order a rollback.
    pub verbs: Vec<String>,
}

/// Converts the configured signals, and adds `journal/lost-leaves`, which the sentinel always watches.
pub fn signals(configs: &[SignalConfig]) -> Result<Vec<Signal>, SetupFailure> {
    if configs.len() > SIGNALS_MAX {
        let what = format!("{} signals are configured, at most {SIGNALS_MAX} are allowed", configs.len());
        return Err(SetupFailure::setting(KEY, what));
    }
    let mut signals = vec![lost_leaves()];
    for config in configs {
        let converted = signal(config);
        let converted = converted.map_err(|what| SetupFailure::setting(KEY, format!("{:?}: {what}", config.name)))?;
        if signals.iter().any(|it| it.name == converted.name) {
            let what = format!("{:?} is configured twice", config.name);
            return Err(SetupFailure::setting(KEY, what));
        }
        signals.push(converted);
    }
    Ok(signals)
}

/// The signal that stops everything if the nodes lose leaves that they have already proven to the sentinel. No
/// configuration can switch this signal off.
fn lost_leaves() -> Signal {
    Signal {
        name: valid_name(LOST_LEAVES),
        reporter: None,
        at_least: None,
        at_most: Some(0),
        silent_ms: 0,
        when_silent: WhenSilent::Ignore,
        scope: RedScope::Everything,
        verbs: Vec::new(),
    }
}

/// Converts the entry for `autonomy/errors`, the signal by which runners report an agent that makes too many errors.
///
/// The reporters and the threshold come from the constitution's evidence rule, and the scope is the agent in each
/// report. So the entry has only a name. It never has to change, and so never needs a new pin of the sentinel's policy.
fn demotion(config: &SignalConfig) -> Result<Signal, String> {
    let only_name = SignalConfig { name: config.name.clone(), ..SignalConfig::default() };
    if *config != only_name {
        return Err("keep only `name`: this signal always stops and demotes the agent that a runner names".to_owned());
    }
    // `lost_leaves` only supplies the other fields. For example, it has no reporter, and ignores silence.
    Ok(Signal { name: valid_name(DEMOTION_SIGNAL), at_most: None, ..lost_leaves() })
}

/// Converts one entry of `[[signals]]`. The error says what is wrong with the entry.
fn signal(config: &SignalConfig) -> Result<Signal, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let name: Name = config.name.parse().map_err(|error| text(&error))?;
    let reporter = match config.reporter.as_str() {
        // The demotion signal has its own conversion, and skips the rest of this function.
        "" if config.name == DEMOTION_SIGNAL => return demotion(config),
        "" if is_measured_here(&config.name) => None,
        "" => return Err("`reporter` is missing".to_owned()),
        _ if is_measured_here(&config.name) => {
            return Err("remove `reporter`: the sentinel measures it".to_owned());
        }
        reporter => Some(reporter.parse().map_err(|error| text(&error))?),
    };
    let scope: RedScope = config.scope.parse().map_err(|error| text(&error))?;
    if matches!(scope, RedScope::Intent(_)) {
        return Err("the scope cannot be one intent".to_owned());
    }
    if config.at_least.is_none() && config.at_most.is_none() && config.silent_ms == 0 {
        return Err("set at_least, at_most or silent_ms".to_owned());
    }
    let verbs = config.verbs.iter().map(|word| {
        let found = NegativeVerb::from_word(word);
        found
            .filter(|verb| *verb != NegativeVerb::Rollback)
            .ok_or_else(|| format!("{word:?} is not a verb for signals"))
    });
    Ok(Signal {
        name,
        reporter,
        at_least: config.at_least,
        at_most: config.at_most,
        silent_ms: config.silent_ms,
        when_silent: match (config.silent_ms, config.silence_stops) {
            (0, _) => WhenSilent::Ignore,
            (_, false) => WhenSilent::CannotJudge,
            (_, true) => WhenSilent::Stop,
        },
        scope,
        verbs: verbs.collect::<Result<_, _>>()?,
    })
}

/// Whether the sentinel measures the signal with this name itself.
fn is_measured_here(name: &str) -> bool {
    name.starts_with(NODE) || [CLOCK, LOST_LEAVES].contains(&name)
}

fn valid_name(name: &str) -> Name {
    Name::new(name).expect("the constant must be a valid name")
}

/// The name of the signal for clock skew.
pub(crate) fn clock_skew_name() -> Name {
    valid_name(CLOCK)
}

/// The name of the signal for lost leaves.
pub(crate) fn lost_leaves_name() -> Name {
    valid_name(LOST_LEAVES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load() -> SignalConfig {
        SignalConfig {
            name: "load".into(),
            reporter: "watchdog".into(),
            at_most: Some(80),
            scope: "action:land".into(),
            verbs: vec!["revoke".into()],
            ..SignalConfig::default()
        }
    }

    #[test]
    fn always_watches_for_lost_leaves_and_reads_configured_signals() {
        assert_eq!(signals(&[]).unwrap(), [lost_leaves()]);
        let node = SignalConfig {
            name: "node/n1".into(),
            silent_ms: 60_000,
            silence_stops: true,
            scope: "everything".into(),
            ..SignalConfig::default()
        };
        let read = signals(&[load(), node]).unwrap();
        assert_eq!(read[1].at_most, Some(80));
        assert_eq!(read[1].when_silent, WhenSilent::Ignore);
        assert_eq!((read[2].reporter.clone(), read[2].when_silent), (None, WhenSilent::Stop));
    }

    #[test]
    fn names_the_signal_that_is_invalid() {
        type Change = fn(&mut SignalConfig);
        let changes: [Change; 9] = [
            |it| (it.name, it.reporter) = (DEMOTION_SIGNAL.into(), String::new()),
            |it| it.name = "Load".into(),
            |it| it.reporter.clear(),
            |it| it.name = "node/n1".into(),
            |it| it.scope = "the-lot".into(),
            |it| it.scope = format!("intent:{}", "ab".repeat(32)),
            |it| it.at_most = None,
            |it| it.verbs = vec!["land".into()],
            |it| it.verbs = vec!["rollback".into()],
        ];
        for (at, change) in changes.into_iter().enumerate() {
            let mut config = load();
            change(&mut config);
            let failure = signals(&[config.clone()]).expect_err("the signal must be refused").to_string();
            assert!(failure.contains(&config.name), "{at}: {failure}");
        }
        assert!(signals(&[load(), load()]).is_err(), "a name must be unique");
        let too_many = vec![load(); SIGNALS_MAX + 1];
        assert!(signals(&too_many).is_err());
    }
}
