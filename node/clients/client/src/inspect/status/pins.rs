//! Asks the sentinel and the actuator which build and policy they run, and compares the answers with the roster, for
//! `redlatch status`. The roster *pins* their keys, builds and policies: it lists the only ones that are allowed.

use std::time::Duration;

use redlatch_base::party::meet;
use redlatch_base::transport::Link;
use redlatch_base::validity::Validity;
use redlatch_types::records::PinnedParty;

use crate::answer::{PinnedPartyReport, RosterPins};
use crate::client::Client;
use crate::failure::Failure;

/// Asks the sentinel and the actuator at the same time, each for at most `within`. Returns how each compares with its
/// pins, and their certificates with the holders' names.
pub(super) async fn ask(client: &Client, within: Duration) -> (Vec<PinnedPartyReport>, Vec<(String, Validity)>) {
    let roster = client.rosters().roster();
    let (sentinel, actuator) = futures::join!(
        ask_party(client, &roster.sentinel, client.sentinel(), within),
        ask_party(client, &roster.actuator, client.hold_line(), within),
    );
    let (parties, certificates): (_, Vec<_>) = [sentinel, actuator].into_iter().unzip();
    (parties, certificates.into_iter().flatten().collect())
}

async fn ask_party(
    client: &Client,
    party: &PinnedParty,
    link: Result<Link, Failure>,
    within: Duration,
) -> (PinnedPartyReport, Option<(String, Validity)>) {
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
            (silent, None)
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
            (pinned, met.certificate.map(|it| (holder, it)))
        }
    }
}
