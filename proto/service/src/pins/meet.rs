//! Lets sentinel and actuator check each other's build and policy against the digests in the roster.
//! They exchange the digests in the gRPC call `meet`.
//!
//! They keep working together even if a digest differs, because a RED counts from any build. The
//! difference is logged, makes the sentinel unready, and appears in `redlatch status`.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::party::{from_wire, meet, to_wire};
use redlatch_base::routine::Routines;
use redlatch_base::transport::{self, Credentials, Link};
use redlatch_base::{server_type, world};
use redlatch_proto::v1;
use redlatch_proto::v1::party_server::{Party, PartyServer};
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::pins::ReportedPins;
use redlatch_types::records::{OrganismKind, PinnedParty};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::diagnostics::{Condition, report};

/// Timeout of one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two checks. The other party may have been restarted meanwhile.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Pause while a party differs from its pin or does not answer.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// What the roster in force pins for the other party. Clones share one value. The task that follows the journal keeps
/// it current, because an act of the root can add builds while the processes run.
#[derive(Clone, Debug)]
pub struct ExpectedParty {
    party: Arc<watch::Sender<PinnedParty>>,
    kind: OrganismKind,
}

impl ExpectedParty {
    /// What the roster pins at the start of this process.
    #[must_use]
    pub fn new(party: PinnedParty, kind: OrganismKind) -> ExpectedParty {
        ExpectedParty { party: Arc::new(watch::Sender::new(party)), kind }
    }

    /// Replaces the expected pins with those of a later roster.
    pub fn update(&self, party: &PinnedParty) {
        self.party.send_replace(party.clone());
    }

    fn check(&self, pins: &ReportedPins) -> Result<(), String> {
        let party = self.party.borrow();
        pins.check(&party, self.kind).map_err(|it| it.to_string())
    }
}

/// The service that reports this process's build and policy, and checks those of the caller.
#[derive(Clone, Debug)]
pub struct PartyService {
    /// The TLS credentials of this process. Answers report how long its certificate is valid.
    pub credentials: Credentials,
    /// Build and policy of this process.
    pub own: ReportedPins,
    /// What the roster pins for the caller, if only one party may use the listener. With `None`, no caller is checked.
    pub caller: Option<ExpectedParty>,
    /// The routines of this process. Answers report the overdue ones.
    pub routines: Routines,
}

impl PartyService {
    /// The tonic service.
    pub fn server(self) -> server_type!(PartyServer<PartyService>) {
        PartyServer::new(self)
    }

    /// The tonic service, whose answers also contain the open REDs and the readiness from the latest `report`.
    pub fn reporting(
        self,
        report: watch::Receiver<v1::PartyReport>,
    ) -> server_type!(PartyServer<ReportingPartyService>) {
        PartyServer::new(ReportingPartyService { service: self, report })
    }
}

/// A [`PartyService`] with a report.
#[derive(Clone, Debug)]
pub struct ReportingPartyService {
    service: PartyService,
    report: watch::Receiver<v1::PartyReport>,
}

#[tonic::async_trait]
impl Party for ReportingPartyService {
    async fn meet(&self, request: Request<v1::MeetRequest>) -> Result<Response<v1::MeetResponse>, Status> {
        let mut answer = self.service.meet(request).await?;
        let v1::PartyReport { open_reds, unready, .. } = self.report.borrow().clone();
        answer.get_mut().report = Some(v1::PartyReport { open_reds, unready, ..report(&self.service.routines) });
        Ok(answer)
    }
}

/// Returns how the caller differs from the roster. Empty if it does not.
fn pin_mismatch(expected: Option<&ExpectedParty>, caller: Option<&v1::RunsAs>) -> String {
    let Some(expected) = expected else {
        return String::new();
    };
    match caller.and_then(from_wire) {
        None => "it does not say what it runs as".to_owned(),
        Some(pins) => expected.check(&pins).err().unwrap_or_default(),
    }
}

#[tonic::async_trait]
impl Party for PartyService {
    async fn meet(&self, request: Request<v1::MeetRequest>) -> Result<Response<v1::MeetResponse>, Status> {
        let who = transport::caller(&request)?.short();
        let caller = request.get_ref().caller.as_ref();
        let objection = pin_mismatch(self.caller.as_ref(), caller);
        if !objection.is_empty() {
            tracing::error!(%who, %objection, "the caller differs from what the roster pins");
        }
        Ok(Response::new(v1::MeetResponse {
            own: Some(to_wire(&self.own)),
            objection,
            certificate: Some(self.credentials.validity().into()),
            supported_level: LATEST_LEVEL,
            report: Some(report(&self.routines)),
        }))
    }
}

/// Checks the other party forever. `condition` is met while both sides match the roster.
pub async fn monitor_party(link: Link, own: ReportedPins, expected: ExpectedParty, condition: Condition) {
    let name = link.peer().name.clone();
    loop {
        let checked = match meet(&link, Some(&own), CALL_TIMEOUT).await {
            Ok(info) if !info.objection.is_empty() => Err(info.objection),
            Ok(info) => expected.check(&info.runs_as),
            Err(why) => Err(why),
        };
        let pause = match checked {
            Ok(()) => {
                condition.met();
                RECHECK_INTERVAL
            }
            Err(why) => {
                condition.unmet(format!("{name}: {why}"));
                RETRY_PAUSE
            }
        };
        world::sleep(pause).await;
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_types::{Digest, SigningKey};

    use super::*;

    #[test]
    fn objects_to_a_pinned_caller_that_differs_or_says_nothing() {
        let own =
            ReportedPins { build: Digest::of(b"build"), builds: Digest::of(b"builds"), policy: Digest::of(b"policy") };
        let party = PinnedParty::new(
            "sentinel".parse().unwrap(),
            SigningKey::from_seed([1; 32]).public_key(),
            own.builds,
            own.policy,
        );
        assert_eq!(pin_mismatch(None, None), "");
        let pinned = ExpectedParty::new(party.clone(), OrganismKind::Production);
        let objection = |caller: Option<&v1::RunsAs>| pin_mismatch(Some(&pinned), caller);
        assert_eq!(objection(Some(&to_wire(&own))), "");
        let mut other = own;
        other.policy = Digest::ZERO;
        let cases = [None, Some(v1::RunsAs::default()), Some(to_wire(&other))];
        for case in cases {
            assert_ne!(objection(case.as_ref()), "", "{case:?}");
        }
        // Acts of the root add a list of builds and a policy while this process runs.
        let mut later = own;
        later.builds = Digest::of(b"later builds");
        assert_ne!(objection(Some(&to_wire(&later))), "");
        let mut party = party;
        party.added_builds.push(later.builds);
        pinned.update(&party);
        assert_eq!(objection(Some(&to_wire(&later))), "");
        later.policy = Digest::of(b"later policy");
        assert_ne!(objection(Some(&to_wire(&later))), "");
        party.added_policies.push(later.policy);
        pinned.update(&party);
        assert_eq!(objection(Some(&to_wire(&later))), "");
        assert_eq!(objection(Some(&to_wire(&own))), "");
    }
}
