//! Asks the sentinel and the actuator which build and policy they run, and compares the answers with the roster, for
//! `redlatch status`.

use std::time::Duration;

use redlatch_base::party::meet;
use redlatch_base::transport::Link;
use redlatch_base::validity::Validity;
use redlatch_types::records::PinnedParty;

use crate::answer::{PinnedPartyReport, RosterPins};
use crate::client::Client;
use crate::failure::Failure;

/// How the sentinel and the actuator compare with their pins.
pub(super) struct PinnedParties {
    pub(super) reports: Vec<PinnedPartyReport>,
    /// By the holder's name.
    pub(super) certificates: Vec<(String, Validity)>,
}

struct PinnedAnswer {
    report: PinnedPartyReport,
    certificate: Option<(String, Validity)>,
}

/// Asks the sentinel and the actuator at the same time, each for at most `within`.
pub(super) async fn ask(client: &Client, within: Duration) -> PinnedParties {
    let roster = client.rosters().roster();
    let (sentinel, actuator) = futures::join!(
        ask_party(client, &roster.sentinel, client.sentinel(), within),
        ask_party(client, &roster.actuator, client.hold_line(), within),
    );
    PinnedParties {
        reports: vec![sentinel.report, actuator.report],
        certificates: sentinel.certificate.into_iter().chain(actuator.certificate).collect(),
    }
}

async fn ask_party(
    client: &Client,
    party: &PinnedParty,
    link: Result<Link, Failure>,
    within: Duration,
) -> PinnedAnswer {
    let name = party.name.to_string();
    let pins = RosterPins {
        key: party.key.to_string(),
        builds: party.latest_builds().to_string(),
        policy: party.latest_policy().to_string(),
    };
    let answer = match &link {
        Ok(link) => meet(link, None, within).await,
        Err(failure) => Err(failure.text.clone()),
    };
    match answer {
        Err(why) => {
            let silent = PinnedPartyReport { name, pins, build_id: None, policy: None, as_pinned: None, note: why };
            PinnedAnswer { report: silent, certificate: None }
        }
        Ok(met) => {
            let mismatch = met.runs_as.check(party, client.genesis.kind).err();
            let holder = link.map_or_else(|_| name.clone(), |it| it.peer().short());
            let pinned = PinnedPartyReport {
                name,
                pins,
                build_id: Some(met.runs_as.build.to_string()),
                policy: Some(met.runs_as.policy.to_string()),
                as_pinned: Some(mismatch.is_none()),
                note: mismatch.map_or_else(String::new, |it| it.to_string()),
            };
            PinnedAnswer { report: pinned, certificate: met.certificate.map(|it| (holder, it)) }
        }
    }
}
