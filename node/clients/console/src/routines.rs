//! The background routines of a console. Its metrics show them, and a served console also reports them to the nodes.

use std::time::Duration;

use redlatch_base::routine::{RoutinePlan, Routines};
use redlatch_base::validity::Validity;
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_terminal::CommonOptions;
use redlatch_types::time::rfc3339;

/// Pause between two reports. The nodes forget a report after a minute.
const REPORT_INTERVAL: Duration = Duration::from_secs(20);
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// A routine that runs only when something happens.
pub(crate) const fn on_demand(name: &'static str, task: &'static str) -> RoutinePlan {
    RoutinePlan { silence_max: Some(Duration::MAX), ..RoutinePlan::new(name, task) }
}

/// Runs work whose end must not end the console.
pub(crate) async fn run_then_idle(work: impl Future) -> ! {
    work.await;
    std::future::pending().await
}

/// Watches the certificate that browsers get, and reports the overdue routines. Only an operator's report counts.
pub(crate) async fn report(common: CommonOptions, routines: Routines, served: Option<Validity>) -> ! {
    let certificate = routines.add(RoutinePlan { patience: Duration::ZERO, ..RoutinePlan::new("site", "") }, "");
    loop {
        certificate.note(served.as_ref().map_or(Ok(()), |validity| check_certificate(validity, world::now_unix_ms())));
        let faults = routines.faults();
        // The pages show it if the nodes cannot be asked.
        if !faults.is_empty()
            && let Ok(client) = common.current_client("approver").await
        {
            client.nodes.send_report(v1::PartyReport { faults, ..v1::PartyReport::default() }, REPORT_TIMEOUT).await;
        }
        world::sleep(REPORT_INTERVAL).await;
    }
}

/// Fails in the last quarter of the certificate's life. Certbot renews when a third is left.
fn check_certificate(served: &Validity, now_ms: u64) -> Result<(), String> {
    let lifetime_ms = served.expires_at_ms.saturating_sub(served.starts_at_ms);
    if served.expires_at_ms.saturating_sub(now_ms) > lifetime_ms / 4 {
        return Ok(());
    }
    let expiry = rfc3339(served.expires_at_ms);
    Err(format!("needs a new certificate for browsers, or else no phone can approve or stop after {expiry}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asks_for_a_certificate_in_the_last_quarter_of_its_life() {
        let served = Validity { starts_at_ms: 100, expires_at_ms: 500, refused_reload: String::new() };
        assert_eq!([399, 400, 900].map(|now_ms| check_certificate(&served, now_ms).is_ok()), [true, false, false]);
    }
}
