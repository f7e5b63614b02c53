//! Gets the installed programs approved, when `server found` runs again after an upgrade, and in `server restore`.
//!
//! The roster lists the digests of the approved executables. If the boot policy would refuse the
//! installed programs, this module proposes to add their builds to those lists, and waits for persons to approve.

use std::collections::BTreeSet;

use redlatch_base::file;
use redlatch_base::world::Monotonic;
use redlatch_client::answer::OrganismState;
use redlatch_client::client::time_limit;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{ProposalOptions, await_change, propose_once};
use redlatch_client::{Failure, Reporter};
use redlatch_types::Digest;
use redlatch_types::builds::BootPolicy;
use redlatch_types::records::{ActionPayload, AllowedBuilds, RosterPayload};

use super::settings::ServerSettings;
use super::{host, units};
use crate::services::binary;

const UNAPPROVED_BUILDS_HINT: &str = "the boot policy refuses the installed programs until persons approve them. End any stop, and \
                        repeat this command; or install the previous packages";

/// Gets the new builds approved while the old processes still run, so that landings go on while persons decide. Does
/// nothing unless the organism is green, because an organism that does not work may need the restart first.
pub(super) async fn approve_before_restart(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let green_rules = async {
        let client = host::operator().await?;
        host::require(
            matches!(client.status().await?.state, OrganismState::Green | OrganismState::Attention),
            "the organism is not green",
        )?;
        client.in_force().await
    };
    let Ok(rules) = green_rules.await else {
        return Ok(());
    };
    let Some(lists) = extended_lists(&rules, installed)? else {
        return Ok(());
    };
    units::restart_console(settings).await?;
    ask_persons(lists, settings, reporter).await
}

/// Gets the installed builds approved after the restart. Nodes and verifiers process this change even while the boot
/// policy refuses their builds.
pub(super) async fn approve_installed(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let rules = host::retry(async || host::operator().await?.in_force().await).await?;
    let Some(lists) = extended_lists(&rules, installed)? else {
        return Ok(());
    };
    // Wait only for the nodes and the stop path. Every other problem counts as expected.
    host::await_health(|_| true).await?;
    ask_persons(lists, settings, reporter).await
}

/// The digest of an installed program's executable.
fn installed(program: &str) -> Result<Digest, Failure> {
    Ok(file::digest_file(&binary(program)?)?)
}

/// Returns the roster's lists of builds, extended by the installed builds. `None` if the boot policy already accepts
/// all installed builds. The earlier builds stay in the lists, so the administrator can go back to the previous
/// packages.
pub(super) fn extended_lists(
    rules: &InForce,
    installed: impl Fn(&str) -> Result<Digest, Failure>,
) -> Result<Option<AllowedBuilds>, Failure> {
    if BootPolicy::of(&rules.kernel) == BootPolicy::Alarm {
        return Ok(None);
    }
    let extended = |list: &[Digest], programs: &[&str]| -> Result<Vec<Digest>, Failure> {
        let mut builds = programs.iter().map(|it| installed(it)).collect::<Result<BTreeSet<_>, _>>()?;
        builds.extend(list);
        Ok(Vec::from_iter(builds))
    };
    let listed = &rules.roster.builds;
    // An empty list of services allows every build. Keep it empty, because a first entry could refuse the services on
    // other hosts.
    let services: &[&str] = if listed.services.is_empty() { &[] } else { &["redlatch", "redlatch-runner"] };
    let lists = AllowedBuilds {
        nodes: extended(&listed.nodes, &["redlatch-node"])?,
        verifiers: extended(&listed.verifiers, &["redlatch-verifier"])?,
        services: extended(&listed.services, services)?,
    };
    Ok(Some(lists).filter(|it| it != listed))
}

async fn ask_persons(lists: AllowedBuilds, settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let listed = async {
        let client = host::operator().await?;
        let payload = ActionPayload::RosterChange(Box::new(RosterPayload::Builds(lists)));
        let intent = propose_once(&client, payload).await?;
        reporter.notice(format!("waiting for persons, who approve the new builds at {}", settings.origin()));
        client.restart_deadline();
        await_change(&client, intent, Monotonic::now().plus(time_limit(ProposalOptions::default().ttl))).await
    };
    listed.await.map_err(|it| it.hint(UNAPPROVED_BUILDS_HINT))
}
