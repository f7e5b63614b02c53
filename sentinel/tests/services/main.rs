//! Tests sentinel and actuator as services, over loopback with mutual TLS. Three nodes share one
//! pure journal. The stores can lose power.
//!
//! ```text
//!   officer ─▶ sentinel ─┬─ RED, beats ─▶ RED line ─ actuator ─ hold line ◀─ gate
//!                        │                              └─ safety commands ─┐
//!                        └─ LatchRed ─▶ n1 n2 n3 ◀──────────────────────────┘ one journal, real receipts
//! ```

#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod cluster;
mod evaluate;
mod follow;
mod forgetful;
mod hostile;
mod line;
mod memories;
mod parties;
mod pins;
mod proof;
mod recovery;
mod replaced;
mod reset;
mod signals;
mod stop;
mod trust;

use redlatch_kit::sentinel as world;

use std::future::Future;
use std::time::{Duration, Instant};

/// Polls `condition` until it returns true. `what` describes it in the failure message.
pub(crate) async fn wait_until<F: Future<Output = bool>>(what: &str, mut condition: impl FnMut() -> F) {
    let begun = Instant::now();
    while !condition().await {
        let is_in_time = begun.elapsed() < Duration::from_secs(60);
        assert!(is_in_time, "timeout while waiting for: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
