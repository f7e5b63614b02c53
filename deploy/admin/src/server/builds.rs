//! Asks persons to list the installed programs, if the boot policy would refuse them.

use std::collections::BTreeSet;

use redlatch_base::file;
use redlatch_base::world::Monotonic;
use redlatch_client::answer::State;
use redlatch_client::client::time_limit;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{Terms, await_change, propose_once};
use redlatch_client::{Failure, Reporter};
use redlatch_types::Digest;
use redlatch_types::builds::BootPolicy;
use redlatch_types::records::{ActionPayload, BuildsV1, RosterPayload};

use super::settings::ServerSettings;
use super::{host, units};
use crate::services::binary;

const WAYS_OUT: &str = "the boot policy refuses the installed programs until persons approve them. End any stop, and \
                        repeat this command; or install the previous packages";

/// Lists the new builds while the old processes still run, so that landings go on while persons decide. An organism
/// that does not work may need the restart first.
pub(super) async fn list_before_restart(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let green_rules = async {
        let client = host::operator().await?;
        host::require(client.status().await?.state == State::Green, "the organism is not green")?;
        client.in_force().await
    };
    let Ok(rules) = green_rules.await else {
        return Ok(());
    };
    let Some(lists) = longer_lists(&rules, installed)? else {
        return Ok(());
    };
    units::restart_console(settings).await?;
    ask_persons(lists, settings, reporter).await
}

/// Lists the builds of the restarted processes. Refused nodes and verifiers still carry this change.
pub(super) async fn list_installed(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let rules = host::retry(async || host::operator().await?.in_force().await).await?;
    let Some(lists) = longer_lists(&rules, installed)? else {
        return Ok(());
    };
    host::await_health(|_| true).await?;
    ask_persons(lists, settings, reporter).await
}

fn installed(program: &str) -> Result<Digest, Failure> {
    Ok(file::digest_file(&binary(program)?)?)
}

/// The roster's lists with the installed builds. `None` if the boot policy refuses none of these builds. The earlier
/// builds stay, so the administrator can go back.
pub(super) fn longer_lists(
    rules: &InForce,
    installed: impl Fn(&str) -> Result<Digest, Failure>,
) -> Result<Option<BuildsV1>, Failure> {
    if BootPolicy::of(&rules.kernel) == BootPolicy::Alarm {
        return Ok(None);
    }
    let longer = |list: &[Digest], programs: &[&str]| -> Result<Vec<Digest>, Failure> {
        let mut builds = programs.iter().map(|it| installed(it)).collect::<Result<BTreeSet<_>, _>>()?;
        builds.extend(list);
        Ok(Vec::from_iter(builds))
    };
    let listed = &rules.roster.builds;
    // A first list of services could refuse those on other hosts.
    let services: &[&str] = if listed.services.is_empty() { &[] } else { &["redlatch", "redlatch-runner"] };
    let lists = BuildsV1 {
        nodes: longer(&listed.nodes, &["redlatch-node"])?,
        verifiers: longer(&listed.verifiers, &["redlatch-verifier"])?,
        services: longer(&listed.services, services)?,
    };
    Ok(Some(lists).filter(|it| it != listed))
}

async fn ask_persons(lists: BuildsV1, settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let listed = async {
        let client = host::operator().await?;
        let payload = ActionPayload::RosterChange(Box::new(RosterPayload::Builds(lists)));
        let intent = propose_once(&client, payload).await?;
        reporter.notice(format!("waiting for persons, who approve the new builds at {}", settings.origin()));
        client.restart_deadline();
        await_change(&client, intent, Monotonic::now().plus(time_limit(Terms::default().ttl))).await
    };
    listed.await.map_err(|it| it.hint(WAYS_OUT))
}
