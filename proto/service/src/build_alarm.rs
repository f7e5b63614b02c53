//! The alarm of a gate, effector, runner or brain whose own build is not in the roster's list.
//!
//! Unlike the alarm in `alarm.rs`, this one does not end the process. It only sets a metric and gives a warning.

use redlatch_base::build_id::build_id;
use redlatch_types::records::Roster;

use crate::diagnostics::{Diagnostics, Gauge, GaugeName};

/// 1 if the build of this process is not in the roster's list. See docs/operate/upgrade.md#lists-of-builds.
const UNLISTED: GaugeName = GaugeName::new("redlatch_builds_unlisted_count");

/// Shows an unlisted build in the metrics of its service.
pub struct BuildAlarm(Gauge);

impl BuildAlarm {
    /// An alarm that is off.
    pub fn new(diagnostics: &Diagnostics) -> BuildAlarm {
        BuildAlarm(diagnostics.metrics.gauge(UNLISTED, "Parties whose build is not in its list.", &[]))
    }

    /// Compares the running build with a proven roster. Returns a warning for the log when the alarm begins.
    pub fn update(&self, roster: &Roster) -> Option<String> {
        let was_unlisted = self.0.value() > 0;
        let is_unlisted = roster.builds.lacks_service(build_id);
        self.0.set(usize::from(is_unlisted));
        let remedy = "install a listed build, or run redlatch propose builds --service";
        (is_unlisted && !was_unlisted).then(|| format!("UNLISTED BUILD: {remedy} {}", build_id()))
    }
}
