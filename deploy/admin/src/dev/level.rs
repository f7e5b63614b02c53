//! Raises the feature level of a development organism from an earlier release, which would otherwise refuse daily work.
//!
//! `redlatch dev` runs every party from one installation, and has the operator's key. So no step of an upgrade is left
//! but the raise. A raise cannot be undone, so a production organism is never raised here.

use std::time::Duration;

use redlatch_base::world;
use redlatch_client::{Failure, Reporter};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::records::OrganismKind;

/// Pause between two tries at the raise.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Raises the level of a held organism. If that is not possible yet, prints a warning, and returns its cause for
/// [`raise_later`].
pub(super) async fn raise_at_start(operator: &CommonOptions) -> Option<String> {
    let cause = try_raise(operator).await.err()?.text;
    warn(&cause);
    Some(cause)
}

/// Tries the raise until it succeeds, for example after persons have ended a stop. `warned` is the cause of the last
/// warning, or `None` if the organism is not held.
pub(super) async fn raise_later(operator: &CommonOptions, warned: Option<String>) {
    let Some(mut warned) = warned else { return };
    loop {
        world::sleep(RETRY_PAUSE).await;
        let Err(failure) = try_raise(operator).await else { return };
        if failure.text != warned {
            warn(&failure.text);
            warned = failure.text;
        }
    }
}

fn warn(cause: &str) {
    output::note(&format!("WARNING: cannot raise the feature level yet: {cause}; see redlatch upgrade check"));
}

/// Does nothing unless the organism is a held development organism.
async fn try_raise(operator: &CommonOptions) -> Result<(), Failure> {
    let client = operator.current_client("operator").await?.with_reporter(Reporter::default());
    if client.genesis.kind != OrganismKind::Development || !client.in_force().await?.is_held() {
        return Ok(());
    }
    // Ask first, because each refused raise would add an entry to the nodes' logs.
    let obstacles = Box::pin(client.check_upgrade(None)).await?.raise_obstacles;
    if !obstacles.is_empty() {
        return Err(Failure::new(redlatch_client::ExitCode::Refused, obstacles.join("; ")));
    }
    let level = Box::pin(client.raise_level()).await?.feature_level;
    output::note(&format!("raised the feature level to {level}, so earlier releases can no longer run this organism"));
    Ok(())
}
