//! The commands that show an organism's rules, and those for an upgrade.
//!
//! `redlatch governance` shows who may do what, and `constitution` prints the rules for editing. `upgrade check` shows
//! which build each party runs. `raise-level` finishes an upgrade.

use std::path::{Path, PathBuf};

use redlatch_client::answer::{GovernanceReport, GovernedDecider, GovernedGrant, ReleasedBuilds, UpgradeReport};
use redlatch_client::deciders::SECOND_KEY;
use redlatch_client::{Failure, release};
use redlatch_terminal::{CommonOptions, ExitResult, output};

pub(crate) async fn run(common: &CommonOptions) -> ExitResult {
    common.print(&common.client("operator")?.governance().await?, text)
}

pub(crate) async fn constitution(common: &CommonOptions) -> ExitResult {
    output::write_text(&common.client("operator")?.constitution().await?)?;
    Ok(0)
}

pub(crate) async fn raise_level(common: &CommonOptions) -> ExitResult {
    let level = common.client("operator")?.raise_level().await?;
    common.print(&level, |answer| output::lines(&[("feature level", answer.feature_level.to_string())]))
}

/// Commands of `redlatch upgrade`.
#[derive(clap::Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show each party's build, what is in the way, and the next step (exit code 1 if anything is in the way).
    Check {
        #[command(flatten)]
        release: ReleaseOptions,
        /// Also compare each package in this folder with the release.
        #[arg(long, value_name = "DIR", requires = "release")]
        packages: Option<PathBuf>,
    },
}

#[derive(clap::Args)]
pub(crate) struct ReleaseOptions {
    /// Verify this folder of a stable release of redlatch, and use the builds in its packages.
    #[arg(long, value_name = "DIR")]
    release: Option<PathBuf>,
    /// The trust policy of the organism that has released it. Default: that of your own organism.
    #[arg(long, value_name = "FILE", requires = "release")]
    policy: Option<PathBuf>,
}

impl ReleaseOptions {
    /// Verifies the release in the folder of `--release`, and returns its builds. `None` if that option is not given.
    /// If `packages` is a folder, its packages are also compared with the release.
    pub(crate) fn read(
        self,
        packages: Option<&Path>,
        common: &CommonOptions,
    ) -> Result<Option<ReleasedBuilds>, Failure> {
        let Some(folder) = self.release else {
            return Ok(None);
        };
        let policy = match self.policy {
            Some(policy) => policy,
            None => common.client("operator")?.policy_file().to_owned(),
        };
        release::released_builds(&folder, &policy, packages).map(Some)
    }
}

pub(crate) async fn upgrade(
    UpgradeCommand::Check { release, packages }: UpgradeCommand,
    common: &CommonOptions,
) -> ExitResult {
    let release = release.read(packages.as_deref(), common)?;
    let upgrade = common.client("operator")?.check_upgrade(release).await?;
    common.print(&upgrade, upgrade_text)?;
    Ok(u8::from(!upgrade.obstacles.is_empty()))
}

pub(crate) fn release_lines(release: &ReleasedBuilds) -> Vec<(&'static str, String)> {
    let mut lines = vec![("release", format!("{}, verified, from {}", release.version, release.origin))];
    lines.push(("built by", release.built_by.clone()));
    if !release.gates_not_run.is_empty() {
        lines.push(("gates not run", release.gates_not_run.join(", ")));
    }
    for (role, builds) in &release.builds {
        lines.extend(builds.iter().map(|build| ("released", format!("{build} {role}"))));
    }
    if release.differing_packages.as_ref().is_some_and(Vec::is_empty) {
        lines.push(("packages", "each is that of the release".to_owned()));
    }
    lines
}

fn upgrade_text(upgrade: &UpgradeReport) -> String {
    let rows = upgrade.parties.iter().map(|party| {
        let level = match party.supported_level.map(|level| level.0) {
            None => "-".to_owned(),
            Some(0) => "below 9".to_owned(),
            Some(level) => level.to_string(),
        };
        vec![party.party.clone(), party.build_id.get(..12).unwrap_or("-").to_owned(), level]
    });
    let level = format!("{} in force, {} in this tool", upgrade.feature_level, upgrade.supported_level);
    let mut lines = vec![("feature level", level)];
    for (name, builds) in [
        ("listed for nodes", &upgrade.node_builds),
        ("listed for verifiers", &upgrade.verifier_builds),
        ("listed for services", &upgrade.service_builds),
    ] {
        lines.extend(builds.iter().map(|it| (name, it.clone())));
    }
    for (role, listed) in [("node/", &upgrade.node_builds), ("verifier/", &upgrade.verifier_builds)] {
        // Warn about each party that reports a build outside its role's list. An empty list allows every build.
        let reporting =
            upgrade.parties.iter().filter(|party| party.party.starts_with(role) && !party.build_id.is_empty());
        let unlisted = reporting.filter(|party| !listed.is_empty() && !listed.contains(&party.build_id));
        lines.extend(
            unlisted.map(|party| ("warning", format!("{} runs an unlisted build: see redlatch status", party.party))),
        );
    }
    if let Some(release) = &upgrade.release {
        lines.extend(release_lines(release));
    }
    lines.extend(upgrade.obstacles.iter().map(|it| ("in the way", it.clone())));
    lines.extend(upgrade.suggestions.iter().map(|it| ("suggested", it.clone())));
    lines.push(("next", upgrade.next.clone()));
    if !upgrade.obstacles.is_empty() && upgrade.feature_level.0 < upgrade.supported_level.0 {
        lines.push(("at the end", "redlatch raise-level".to_owned()));
    }
    let table = output::table(&["PARTY", "BUILD", "LEVEL"], &rows.collect::<Vec<_>>());
    format!("{table}\n{}", output::lines(&lines))
}

fn text(rules: &GovernanceReport) -> String {
    let mode = format!("{} at epoch {}", rules.mode, rules.autonomy_epoch);
    let mut text = output::lines(&[
        ("mode", mode),
        ("constitution", rules.constitution_epoch.to_string()),
        ("roster", rules.roster_epoch.to_string()),
        ("persons required", rules.persons_required.to_string()),
    ]);
    let mut add_table = |headings: &[&str], rows: Vec<Vec<String>>| {
        if !rows.is_empty() {
            text.push('\n');
            text.push_str(&output::table(headings, &rows));
        }
    };
    let nodes = rules.nodes.iter();
    let nodes = nodes.map(|node| vec![node.node.clone(), node.number.to_string(), node.seat.clone()]);
    add_table(&["NODE", "NUMBER", "SEAT"], nodes.collect());
    let note = |revoked: bool| if revoked { "revoked" } else { "" }.to_owned();
    let subjects = rules.subjects.iter().map(|subject| {
        let name = subject.subject.clone();
        let note = match &subject.admitted_until {
            Some(until) if !subject.revoked => format!("admitted until {until}"),
            _ => note(subject.revoked),
        };
        vec![name, subject.kind.clone(), subject.scopes.join(" "), note]
    });
    add_table(&["SUBJECT", "KIND", "SCOPES", "NOTE"], subjects.collect());
    let headings = ["GRANT", "SUBJECT", "TIER", "MODE", "ACTIONS", "USED", "UNTIL", "RESOURCES"];
    add_table(&headings, rules.grants.iter().map(grant_row).collect());
    let repositories =
        rules.repositories.iter().map(|repository| vec![repository.repository.clone(), repository.url.clone()]);
    add_table(&["REPOSITORY", "URL"], repositories.collect());
    let owners = rules.owners.iter().map(|rule| {
        let resource = rule.resource.as_ref().map(|prefix| format!("the resources {prefix}"));
        let owned = rule.path.clone().or(resource).unwrap_or_else(|| "all actions".to_owned());
        vec![rule.realm.clone(), owned, rule.approvals.to_string(), rule.persons.join(" ")]
    });
    add_table(&["REALM", "OWNED", "APPROVALS", "OWNERS"], owners.collect());
    let keys = rules.human_keys.iter().map(|key| {
        vec![key.key.clone(), key.person.clone(), key.device.clone(), key.location.clone(), note(key.revoked)]
    });
    add_table(&["KEY", "PERSON", "DEVICE", "KEPT", "NOTE"], keys.collect());
    let stops = rules.grounds.iter().map(|stop| vec![stop.ground.to_string(), stop.cause.clone()]);
    add_table(&["GROUND", "CAUSE"], stops.collect());
    text + &deciders_text(&rules.deciders)
}

fn grant_row(grant: &GovernedGrant) -> Vec<String> {
    let daily = grant.daily_budget.map(|budget| format!(", {budget} a day"));
    let used = format!("{} of {}{}", grant.committed, grant.budget, daily.unwrap_or_default());
    let was = grant.restorable_tier.as_ref().map(|tier| format!(" (was {tier})"));
    let tier = format!("{}{}", grant.tier, was.unwrap_or_default());
    vec![
        grant.grant.clone(),
        grant.subject.clone(),
        tier,
        grant.mode.clone(),
        grant.actions.join(" "),
        used,
        grant.expires_at.clone(),
        grant.resources.join(" "),
    ]
}

/// The table of the persons who can decide. It warns about each person without whom the others cannot decide, and about
/// each person who needs a second key.
fn deciders_text(deciders: &[GovernedDecider]) -> String {
    if !deciders.iter().any(|it| it.can_approve) {
        return "\nwarning: no person can approve changes to the organism\n".to_owned();
    }
    let rows: Vec<Vec<String>> = deciders
        .iter()
        .map(|decider| {
            let approves = if decider.can_approve { "yes" } else { "no" };
            let others = if decider.may_be_absent { "yes" } else { "NO" };
            vec![decider.person.clone(), approves.to_owned(), decider.keys.to_string(), others.to_owned()]
        })
        .collect();
    let headings = ["PERSON", "CAN APPROVE", "KEYS", "OTHERS CAN DECIDE ALONE"];
    let mut text = format!("\n{}", output::table(&headings, &rows));
    for decider in deciders.iter().filter(|it| !it.may_be_absent) {
        text += &format!("warning: without {}, persons cannot decide: enrol a key of another person\n", decider.person);
    }
    for decider in deciders.iter().filter(|it| it.needs_second_key) {
        text += &format!("warning: {} has one key; {SECOND_KEY}\n", decider.person);
    }
    text
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::AttestationClass;

    use super::*;

    #[test]
    fn warns_about_a_person_on_whom_the_organism_depends() {
        let mut rules =
            redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let shown = text(&GovernanceReport::from(&rules));
        assert!(shown.contains("PERSON    CAN APPROVE") && !shown.contains("warning"), "{shown}");
        for key in &mut rules.human_keys {
            key.attestation_class = AttestationClass::Platform;
        }
        let shown = text(&GovernanceReport::from(&rules));
        assert!(shown.contains("warning: deputy has one key; a person with one key is locked out"), "{shown}");
        rules.human_keys.retain(|it| it.subject_id.as_str() == "approver");
        let shown = text(&GovernanceReport::from(&rules));
        assert!(shown.contains("warning: without approver, persons cannot decide"), "{shown}");
        rules.human_keys.clear();
        let shown = text(&GovernanceReport::from(&rules));
        assert!(shown.contains("warning: no person can approve"), "{shown}");
    }
}
