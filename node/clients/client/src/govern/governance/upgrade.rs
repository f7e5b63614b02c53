//! `redlatch upgrade check`: reports the progress of an upgrade of redlatch itself.
//!
//! The command asks each node and verifier, the sentinel and the actuator for the hash of its executable. It then lists
//! what prevents raising the feature level to this tool's `LATEST_LEVEL`, and names the next step.

use std::time::Duration;

use futures::future::join_all;
use redlatch_base::party::meet;
use redlatch_base::transport::{Link, status_text};
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::{AllowedBuilds, CheckRule, PinnedParty, RosterNode, TestProtection};

use super::scopes;
use crate::answer::{PartyBuild, ReleasedBuilds, UpgradeReport};
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;

/// Timeout for one party.
const PARTY_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
struct ReportedBuild {
    build_id: String,
    supported_level: u64,
    /// How the party differs from its pins, or empty.
    note: String,
}

/// The error says why the party does not answer.
type BuildReply = Result<ReportedBuild, String>;

struct ReleaseMismatch {
    obstacle: String,
    remedy: String,
}

impl Client {
    /// Asks every node and verifier, the sentinel and the actuator what they run. With a `release`, each party and
    /// package that differs from it is an obstacle too.
    pub async fn check_upgrade(&self, release: Option<ReleasedBuilds>) -> Result<UpgradeReport, Failure> {
        let client = &self.for_call().await?;
        let (in_force, parties) = futures::join!(client.in_force(), builds(client));
        let in_force = in_force?;
        let mut upgrade = judge(in_force.feature_level, &in_force.roster.builds, parties);
        if !in_force.is_held() {
            upgrade.suggestions.extend(in_force.constitution.checks.iter().filter_map(report_suggestion));
        }
        upgrade.suggestions.extend(in_force.served_passkeys_suggestion());
        upgrade.suggestions.extend(scopes::suggestions(&in_force));
        if let Some(release) = release {
            upgrade = compare(upgrade, release);
        }
        Ok(with_raise_obstacles(upgrade, &in_force))
    }
}

/// Adds the obstacles that no installation removes: a stop, and realms with too few approvers.
///
/// They come before any installation, because new nodes hold the organism until its level is raised. Only the repair of
/// a faulty party comes earlier, because persons may need that party to decide.
fn with_raise_obstacles(mut upgrade: UpgradeReport, rules: &InForce) -> UpgradeReport {
    upgrade.raise_obstacles = scopes::obstacles(rules);
    let mut step = "run the suggested commands of redlatch upgrade check, and have each one approved";
    if rules.feature_level < LATEST_LEVEL && !rules.stops.is_empty() {
        upgrade.raise_obstacles.insert(0, "a stop is in force, and every stop refuses the raise".to_owned());
        step = "see redlatch red show, and let persons end the stop: redlatch propose reset --cause TEXT";
    }
    if !upgrade.raise_obstacles.is_empty() && !has_faulty_party(&upgrade) {
        step.clone_into(&mut upgrade.next);
    }
    upgrade.obstacles.extend_from_slice(&upgrade.raise_obstacles);
    upgrade
}

fn has_faulty_party(upgrade: &UpgradeReport) -> bool {
    upgrade.parties.iter().any(|it| !it.note.is_empty())
}

/// Suggests how to let a check read a test report. `None` if the check already reads a report, or if it takes its
/// result from the forge's CI.
fn report_suggestion(check: &CheckRule) -> Option<String> {
    let CheckRule { name, repository, terms, .. } = check;
    let command = format!("redlatch propose check {name} --repository {repository} --report");
    let can_add_report = check.options.protection != TestProtection::Report && terms.ci.is_none();
    can_add_report.then(|| format!("check {name} reads no test report; if it runs tests, switch that on: {command}"))
}

/// What each party runs, in the order in which they are upgraded.
pub(super) async fn builds(client: &Client) -> Vec<PartyBuild> {
    let roster = client.rosters().roster();
    let nodes =
        roster.nodes.iter().map(async |node| party_build(format!("node/{}", node.name), ask_node(client, node).await));
    let verifiers = roster.verifiers.iter().map(async |verifier| {
        let name = verifier.verifier_id.as_str();
        party_build(format!("verifier/{name}"), ask_verifier(client, name).await)
    });
    let (nodes, verifiers, actuator, sentinel) = futures::join!(
        join_all(nodes),
        join_all(verifiers),
        ask_pinned(client, &roster.actuator, client.hold_line()),
        ask_pinned(client, &roster.sentinel, client.sentinel()),
    );
    let pinned = [
        party_build(format!("actuator/{}", roster.actuator.name), actuator),
        party_build(format!("sentinel/{}", roster.sentinel.name), sentinel),
    ];
    nodes.into_iter().chain(verifiers).chain(pinned).collect()
}

fn party_build(party: String, answer: BuildReply) -> PartyBuild {
    let (build_id, supported_level, note) = match answer {
        Ok(ReportedBuild { build_id, supported_level, note }) => (build_id, Some(supported_level.into()), note),
        Err(why) => (String::new(), None, format!("does not answer: {why}")),
    };
    PartyBuild { party, build_id, supported_level, note }
}

async fn ask_node(client: &Client, node: &RosterNode) -> BuildReply {
    let nodes = client.node_of_roster(node).map_err(|it| it.text)?;
    let status = nodes.cluster(node.name.as_str(), PARTY_TIMEOUT).await.map_err(|it| it.to_string())?;
    Ok(ReportedBuild { build_id: status.build_id, supported_level: status.supported_level, note: String::new() })
}

async fn ask_verifier(client: &Client, name: &str) -> BuildReply {
    let link = client.verifier(name).map_err(|it| it.text)?;
    let mut verifier = VerifierClient::with_interceptor(link.channel(), link.interceptor());
    let answer = world::timeout(PARTY_TIMEOUT, verifier.last(v1::LastRequest {})).await;
    match answer.map_err(|late| late.to_string())? {
        Ok(answer) => Ok(ReportedBuild {
            build_id: answer.get_ref().build_id.clone(),
            supported_level: answer.get_ref().supported_level,
            note: String::new(),
        }),
        // A verifier of the first release does not know this call. Report an empty build id and level 0.
        Err(status) if status.code() == tonic::Code::Unimplemented => Ok(ReportedBuild::default()),
        Err(status) => Err(status_text(&status)),
    }
}

/// Asks the sentinel or the actuator, and compares what it runs with its pins in the roster.
async fn ask_pinned(client: &Client, pins: &PinnedParty, link: Result<Link, Failure>) -> BuildReply {
    let info = meet(&link.map_err(|it| it.text)?, None, PARTY_TIMEOUT).await?;
    let difference = info.runs_as.check(pins, client.genesis.kind).err();
    let note = difference.map(|difference| format!("differs from its pins: {difference}"));
    Ok(ReportedBuild {
        build_id: info.runs_as.build.to_string(),
        supported_level: info.supported_level,
        note: note.unwrap_or_default(),
    })
}

/// The parties that answer, but whose builds do not support this feature level.
pub(super) fn behind(parties: &[PartyBuild], level: u64) -> impl Iterator<Item = &PartyBuild> {
    parties.iter().filter(move |party| party.supported_level.is_some_and(|supported| supported.0 < level))
}

/// Derives the obstacles and the next step from the parties' answers. `listed` has the roster's approved builds.
fn judge(feature_level: u64, listed: &AllowedBuilds, parties: Vec<PartyBuild>) -> UpgradeReport {
    let faulty: Vec<&PartyBuild> = parties.iter().filter(|it| !it.note.is_empty()).collect();
    let outdated: Vec<&PartyBuild> = behind(&parties, LATEST_LEVEL).collect();
    let next = match (faulty.first(), outdated.first()) {
        // Repair a faulty party first. Restarting another party during that outage could cost the majority.
        (Some(first), _) => format!("restart nothing else; run redlatch doctor on the host of {}", first.party),
        (None, Some(first)) => installation_step(first),
        (None, None) if feature_level < LATEST_LEVEL => String::from(
            "install the new package on every executor and client, which this command cannot ask; save a backup, \
             because no party can go back afterwards; then run redlatch raise-level",
        ),
        (None, None) => "nothing: every party supports the level of this tool, and it is in force".to_owned(),
    };
    let faults = faulty.iter().map(|party| format!("{} {}", party.party, party.note));
    let outdated = outdated.iter().map(|party| format!("{} runs a build below level {LATEST_LEVEL}", party.party));
    UpgradeReport {
        feature_level: feature_level.into(),
        supported_level: LATEST_LEVEL.into(),
        node_builds: listed.nodes.iter().map(ToString::to_string).collect(),
        verifier_builds: listed.verifiers.iter().map(ToString::to_string).collect(),
        service_builds: listed.services.iter().map(ToString::to_string).collect(),
        obstacles: faults.chain(outdated).collect(),
        raise_obstacles: Vec::new(),
        next,
        parties,
        suggestions: Vec::new(),
        release: None,
    }
}

fn role(party: &PartyBuild) -> &str {
    party.party.split('/').next().unwrap_or_default()
}

fn installation_step(party: &PartyBuild) -> String {
    let name = &party.party;
    match role(party) {
        "node" | "verifier" => format!("install the new package on the host of {name}, and restart its process"),
        _ => format!(
            "have the root add the new build of {name} with redlatch root draft; then install the new package on its \
             host, and restart its process"
        ),
    }
}

/// Adds an obstacle for each package, list of builds and party that does not match the release.
fn compare(mut upgrade: UpgradeReport, release: ReleasedBuilds) -> UpgradeReport {
    let mut mismatches = Vec::new();
    for name in release.differing_packages.iter().flatten() {
        let step = "install nothing; take the packages from the release's folder `files`";
        mismatches.push(ReleaseMismatch {
            obstacle: format!("the package {name} is not that of the release"),
            remedy: step.to_owned(),
        });
    }
    let services = ReleasedBuilds::SERVICES.into_iter().filter(|it| !release.of_role(it).is_empty());
    let lists = [("node", &upgrade.node_builds), ("verifier", &upgrade.verifier_builds)];
    for (role, listed) in lists.into_iter().chain(services.map(|it| (it, &upgrade.service_builds))) {
        if !listed.is_empty() && !release.of_role(role).iter().any(|it| listed.contains(it)) {
            let step = "run redlatch propose builds with the same --release, and let persons approve";
            mismatches.push(ReleaseMismatch {
                obstacle: format!("the roster does not list the released build for {role}s"),
                remedy: step.to_owned(),
            });
        }
    }
    let answering = upgrade.parties.iter().filter(|it| it.supported_level.is_some());
    for party in answering.filter(|party| !release.of_role(role(party)).contains(&party.build_id)) {
        mismatches.push(ReleaseMismatch {
            obstacle: format!("{} runs a build that is not in the release", party.party),
            remedy: installation_step(party),
        });
    }
    // The repair of a faulty party stays the first step.
    if !has_faulty_party(&upgrade)
        && let Some(first) = mismatches.first()
    {
        upgrade.next.clone_from(&first.remedy);
    }
    upgrade.obstacles.extend(mismatches.into_iter().map(|mismatch| mismatch.obstacle));
    UpgradeReport { release: Some(release), ..upgrade }
}

#[cfg(test)]
mod tests {
    use redlatch_types::StopNumber;
    use redlatch_types::event::{StopCause, StopInForce};
    use redlatch_types::records::RedScope;

    use super::*;

    fn running(name: &str, level: u64) -> PartyBuild {
        party_build(
            name.to_owned(),
            Ok(ReportedBuild { build_id: "ab".repeat(32), supported_level: level, note: String::new() }),
        )
    }

    #[test]
    fn compares_the_packages_then_the_lists_then_each_party_with_the_release() {
        let compared = |differing: &[&str], listed: u8, party| {
            let release = ReleasedBuilds {
                builds: [("node".to_owned(), vec!["ab".repeat(32)])].into(),
                differing_packages: Some(differing.iter().map(ToString::to_string).collect()),
                ..ReleasedBuilds::default()
            };
            let listed =
                AllowedBuilds { nodes: vec![redlatch_types::Digest([listed; 32])], ..AllowedBuilds::default() };
            compare(judge(LATEST_LEVEL, &listed, vec![party]), release)
        };
        // A released program does not count for another role.
        let other = || running("verifier/v1", LATEST_LEVEL);
        for (upgrade, obstacles, next) in [
            (compared(&["a.deb"], 0, party_build("node/n1".to_owned(), Err(String::new()))), 3, "restart nothing"),
            (compared(&["a.deb"], 0, other()), 3, "install nothing"),
            (compared(&[], 0, other()), 2, "run redlatch propose builds"),
            (compared(&[], 0xab, other()), 1, "install the new package on the host of verifier/v1"),
            (compared(&[], 0xab, running("node/n1", LATEST_LEVEL)), 0, "nothing"),
        ] {
            assert!(upgrade.obstacles.len() == obstacles && upgrade.next.starts_with(next), "{upgrade:?}");
        }
    }

    #[test]
    fn a_stop_and_missing_scopes_come_after_a_repair_and_before_any_installation() {
        let check = |rules: &InForce, party| {
            with_raise_obstacles(judge(rules.feature_level, &AllowedBuilds::default(), vec![party]), rules)
        };
        let mut rules = scopes::tests::with_ops(10, &["gate"]);
        let upgrade = check(&rules, running("node/n1", 10));
        assert!(upgrade.next.contains("suggested commands") && upgrade.obstacles.len() == 2, "{upgrade:?}");
        assert_eq!(upgrade.raise_obstacles, ["at level 11, too few persons could approve in ops"]);

        let cause = StopCause::RootAct { number: 1 };
        rules.stops.push(StopInForce { number: StopNumber(1), scopes: vec![RedScope::Everything], cause });
        let upgrade = check(&rules, running("node/n1", LATEST_LEVEL));
        assert!(upgrade.next.contains("redlatch propose reset") && upgrade.obstacles[0].contains("a stop"));
        assert_eq!(upgrade.obstacles, upgrade.raise_obstacles);
        assert!(check(&rules, party_build("node/n1".to_owned(), Err(String::new()))).next.contains("doctor"));

        rules.feature_level = LATEST_LEVEL;
        assert_eq!(check(&rules, running("node/n1", LATEST_LEVEL)).obstacles, [""; 0], "no raise is left");
    }

    #[test]
    fn names_one_step_after_the_other() {
        let next = |level, parties| judge(level, &AllowedBuilds::default(), parties).next;
        let (new, old) = (LATEST_LEVEL, 0);
        let silent = party_build("node/n3".to_owned(), Err("refused".to_owned()));
        assert!(next(8, vec![running("node/n1", old), silent]).ends_with("doctor on the host of node/n3"));
        assert!(next(8, vec![running("node/n1", new), running("node/n2", old)]).contains("host of node/n2"));
        assert!(next(8, vec![running("sentinel/s", old)]).contains("root draft"));
        assert!(next(8, vec![running("node/n1", new)]).ends_with("redlatch raise-level"));
        assert!(next(new, vec![running("node/n1", new)]).starts_with("nothing"));
    }
}
