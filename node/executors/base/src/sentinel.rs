//! Lets `gate watch` and the relay raise an alarm if refs can move, or have moved, without the gate.
//!
//! The gate reports one signal to the sentinel, named `gate/REPOSITORY`. The value 0 means that all is well, 1 is a
//! warning, and 2 is an alarm, for which the sentinel may order a stop.

use std::time::Duration;

use redlatch_base::exit::Failure;
use redlatch_base::text::cut_list;
use redlatch_base::transport::{self, Dialer, Link};
use redlatch_base::{PeerIdentity, Role, client_type, world};
use redlatch_gate::gate_config_error;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_types::Name;
use redlatch_types::limits::MOVED_REFS_MAX;
use redlatch_types::records::LandPayload;
use redlatch_types::records::Roster;

/// Timeout for the sentinel's answer.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The signal's value if refs move without the gate.
pub const BYPASSED: i64 = 2;

/// The gate's signal, and the link over which the sentinel gets it.
pub struct SentinelSignal {
    link: Link,
    signal: Name,
}

impl SentinelSignal {
    /// A link to the sentinel in the roster, or `None` without an address. Not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if the address or a name is invalid.
    pub(super) fn new(
        dialer: &Dialer,
        address: &str,
        roster: &Roster,
        repository: &Name,
    ) -> Result<Option<SentinelSignal>, Failure> {
        if address.is_empty() {
            return Ok(None);
        }
        let wrong = |error: &dyn std::fmt::Display| gate_config_error(&format!("`sentinel`: {error}"));
        let organism = dialer.identity().organism;
        let name = roster.sentinel.name.as_str();
        let peer = PeerIdentity::new(organism, Role::Sentinel, name);
        let peer = peer.map_err(|error| wrong(&error))?;
        let signal = Name::new(&format!("gate/{repository}"));
        Ok(Some(SentinelSignal {
            link: dialer.channel(address, &peer)?,
            signal: signal.map_err(|error| wrong(&error))?,
        }))
    }

    /// Reports the gate's signal. `moved` lists the refs that have moved without the gate. `signalled` is the list from
    /// the previous report, and this call updates it.
    ///
    /// If `moved` has a new entry, first reports [`BYPASSED`]. Then always reports `value`, raised to at least 1 if
    /// `moved` is not empty. So each move raises the alarm only once. A lasting alarm would prevent the reset, and
    /// persons must reset before they can adopt the ref's new head.
    pub async fn report(
        &self,
        value: i64,
        moved: &[LandPayload],
        signalled: &mut Vec<LandPayload>,
    ) -> Result<(), String> {
        if moved != signalled && moved.iter().any(|it| !signalled.contains(it)) {
            self.send(BYPASSED).await?;
        }
        *signalled = moved.to_vec();
        let minimum = i64::from(!moved.is_empty());
        self.send(value.max(minimum)).await
    }

    async fn send(&self, value: i64) -> Result<(), String> {
        let reading =
            v1::Reading { name: self.signal.to_string(), lowest: value, highest: value, ..v1::Reading::default() };
        let request = v1::ReportRequest { readings: vec![reading] };
        let channel = self.link.channel();
        let interceptor = self.link.interceptor();
        let mut client: SignalClient = SentinelClient::with_interceptor(channel, interceptor);
        match world::timeout(REPORT_TIMEOUT, client.report(request)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(status)) => Err(transport::status_text(&status)),
            Err(late) => Err(late.to_string()),
        }
    }
}

type SignalClient = client_type!(SentinelClient);

/// Names the refs that have moved without the gate. `None` if there are none.
pub fn drift_text(moved: &[LandPayload]) -> Option<String> {
    let names = moved.iter().map(|it| it.resource.reference.to_string());
    let names = cut_list(names, MOVED_REFS_MAX);
    (!names.is_empty()).then(|| {
        format!("moved without the gate: {}; persons can accept that with redlatch propose adopt", names.join(", "))
    })
}
