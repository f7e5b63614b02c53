//! What every service says about its process, for `redlatch status`.

use std::time::Duration;

use redlatch_base::build_id::build_id;
use redlatch_base::routine::Routines;
use redlatch_base::version;
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;

use super::disk;

/// Longest pause between two reports to the nodes.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How often a service checks whether it has something new to report.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the overdue routines, the warning about this process's disk, and its version and build.
pub fn report(routines: &Routines) -> v1::PartyReport {
    let binary = v1::Binary { version: version::text().to_owned(), build_id: build_id().to_owned() };
    let disk = disk::warning().unwrap_or_default();
    v1::PartyReport { faults: routines.faults(), disk, binary: Some(binary), ..v1::PartyReport::default() }
}

/// Passes a report to `send` at regular intervals, and as soon as the number of faults changes.
pub async fn keep_reporting<F: Future<Output = ()>>(
    routines: &Routines,
    mut send: impl FnMut(v1::PartyReport) -> F,
) -> ! {
    loop {
        let sent = report(routines);
        let faults = sent.faults.len();
        let sent_at = Monotonic::now();
        send(sent).await;
        while sent_at.elapsed() + POLL_INTERVAL <= REPORT_INTERVAL && routines.faults().len() == faults {
            world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        }
    }
}
