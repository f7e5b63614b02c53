//! The service of each gate whose repository is in the organism's folder.

use std::path::Path;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_terminal::Common;

use super::kinds::{GATE, configurations, repository};
use super::process::{POLL_INTERVAL, Process};

/// How long `ready` waits for a service. Agents land by themselves until it runs.
const START_WAIT: Duration = Duration::from_secs(10);

/// Starts the services, and waits until they carry the landing queue.
pub(super) async fn start(folder: &Path, processes: &mut Vec<Process>, operator: &Common) -> Result<(), Failure> {
    for (name, file) in configurations(folder, &GATE)?.into_iter().filter(|(_, it)| repository(it, folder).is_some()) {
        processes.push(Process::start(&GATE, &name, &file, folder)?);
        let client = operator.client("operator")?;
        let started = Monotonic::now();
        while started.elapsed() < START_WAIT && client.queue().await.is_ok_and(|it| !it.carriers.contains(&name)) {
            world::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
