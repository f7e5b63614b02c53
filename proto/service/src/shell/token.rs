//! Watches the PKCS #11 token (a signing device) that holds a service's key. Asks it for a test signature every second,
//! and reports the result in the log, the readiness and the metrics.

use std::time::Duration;

use redlatch_base::{keys, world};

use crate::diagnostics::{Diagnostics, GaugeName};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// 1 while the service's token does not sign. Absent without a token. See docs/operate/tokens.md.
const FAULTS: GaugeName = GaugeName::new("redlatch_token_faults_count");
/// Time of the token's last test signature, with its wait and its verification.
const SIGNATURE: GaugeName = GaugeName::new("redlatch_token_signature_microseconds");

/// Starts the task, if a key of this process is in a token.
pub(super) fn monitor(diagnostics: &Diagnostics) {
    if !keys::uses_tokens() {
        return;
    }
    let condition = diagnostics.readiness.condition("token", "the token has not signed yet");
    let faults = diagnostics.metrics.gauge(FAULTS, "1 while the token does not sign", &[]);
    let signature = diagnostics.metrics.gauge(SIGNATURE, "Time of the token's last test signature", &[]);
    world::spawn(async move {
        let mut current_fault = None;
        loop {
            match world::blocking(keys::probe_tokens).await {
                Ok(time) => {
                    signature.set(time.as_micros());
                    condition.met();
                    if current_fault.take().is_some() {
                        tracing::info!("the token signs again");
                    }
                }
                Err(fault) if current_fault.as_ref() == Some(&fault) => {}
                Err(fault) => {
                    tracing::error!("this process signs nothing: {fault}");
                    condition.unmet(fault.to_string());
                    current_fault = Some(fault);
                }
            }
            faults.set(u8::from(current_fault.is_some()));
            world::sleep(PROBE_INTERVAL).await;
        }
    });
}
