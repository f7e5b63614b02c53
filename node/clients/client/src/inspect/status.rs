//! Builds the answer of `redlatch status`: the nodes, the other parties, everything that is stopped, and hints that
//! say what operators should do next.
//!
//! Each submodule supplies one part of the answer, and `health` gives the verdict. `overview` puts the result into
//! plain words for people.

mod backup;
mod builds;
mod certificates;
mod development;
mod ends;
mod evidence;
mod hints;
mod overview;
mod pins;
mod servers;
mod verifiers;

use std::collections::BTreeSet;

use redlatch_base::world;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::{self, ClusterResponse};
use redlatch_types::Name;
use redlatch_types::records::{CheckRule, RosterNode};

use crate::answer::{NodeStatusView, OrganismStatus, ProblemEffect};
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::inspect::observe::{HealthFacts, ask_services, merge};
use crate::node_status::{NODE_TIMEOUT, NodeAnswers, StatusWithReports, ask_nodes, combine_answers, reports_of_leader};

pub use crate::node_status::of_nodes;
pub use backup::report_backup;
pub use overview::Overview;

/// How many flaky tests the status names.
const FLAKY_NAMED_MAX: usize = 10;

struct JudgedStatus {
    status: OrganismStatus,
    /// `None` if no node shows the rules.
    rules: Option<InForce>,
}

/// A status whose `state` reflects only the nodes so far.
struct UnjudgedStatus {
    reported: StatusWithReports,
    rules: Option<InForce>,
}

impl Client {
    /// Asks all nodes and the other parties that this subject may ask, and judges the organism's health.
    ///
    /// # Errors
    /// [`Failure`] if no node accepts the caller. An outage is no error: the answer describes it.
    pub async fn status(&self) -> Result<OrganismStatus, Failure> {
        Ok(self.status_with_rules().await?.status)
    }

    async fn status_with_rules(&self) -> Result<JudgedStatus, Failure> {
        let client = &self.for_call().await?;
        let (answer, observed) = futures::join!(collect_details(client), ask_services(client));
        let UnjudgedStatus { reported, rules } = answer?;
        let HealthFacts { mut status, observed } = merge(reported, observed);
        let now_ms = world::now_unix_ms();
        certificates::add_reported(&mut status.certificates, &observed, now_ms);
        status.reported_backups = backup::reported(&observed, now_ms);
        if !status.development && status.has_majority() {
            status.hints.extend(backup::hint(&status));
        }
        status.judge(rules.as_ref(), &observed);
        client.config().adapt_to_dev(&mut status.problems);
        // Add the unlisted builds of services only after `judge`, because such an alarm alone is not a problem. If the
        // boot policy refuses a service, that service reports a fault, which `judge` has seen.
        status.unlisted_builds.extend(rules.iter().flat_map(|it| builds::alarms(it, &observed)));
        let outages = status.problems.iter();
        let outages = outages.filter(|problem| problem.effect == ProblemEffect::Unavailable);
        let hints = outages.map(|outage| format!("{}. {}", outage.text, outage.next));
        status.hints.extend(hints);
        status.hints.extend(flaky_hint(observed.reports.values()));
        Ok(JudgedStatus { status, rules })
    }
}

/// Collects the details of a status from the nodes, the sentinel, the actuator and the verifiers.
async fn collect_details(client: &Client) -> Result<UnjudgedStatus, Failure> {
    let deadline = client.left().min(NODE_TIMEOUT);
    let with_state_digest = true;
    let (NodeAnswers { answers, quarantined }, pinned, verifiers) = futures::join!(
        ask_nodes(client, with_state_digest),
        pins::ask(client, deadline),
        verifiers::ask(client, deadline),
    );
    let mut report = combine_answers(client, &answers, &quarantined)?;
    let own_certificate = [client.certificate()].into_iter();
    let of_nodes = answers.iter().flatten().filter_map(certificates::of_node);
    report.certificates =
        certificates::judge(own_certificate.chain(of_nodes).chain(pinned.certificates), world::now_unix_ms());
    report.parties = pinned.reports;
    report.verifiers = verifiers;
    let rules = add_backup_and_hints(client, &mut report).await;
    report.hints.extend(quarantine_hint(&report.nodes, &answers));
    if report.has_majority() {
        // The crew consists of the workers and reviewers.
        let crew = client.nodes.crew(client.left().min(NODE_TIMEOUT)).await.unwrap_or_default();
        report.hints.extend(crew.members.iter().filter_map(network_hint));
    }
    Ok(UnjudgedStatus { reported: StatusWithReports { status: report, reports: reports_of_leader(&answers) }, rules })
}

/// Returns a hint that names the answering nodes without the setting `quarantine`, if there are any.
fn quarantine_hint(nodes: &[NodeStatusView], answers: &[Result<ClusterResponse, CallError>]) -> Option<String> {
    let lacking = nodes.iter().zip(answers).filter(|(_, answer)| answer.as_ref().is_ok_and(|it| !it.allows_quarantine));
    let names = Vec::from_iter(lacking.map(|(node, _)| node.name.as_str())).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "with damaged data, {names} would exit and keep no evidence. Add quarantine = true to the top of \
             each node's node.toml, and restart it"
        )
    })
}

/// Returns a hint that names the tests which runners know as flaky, if there are any.
fn flaky_hint<'a>(reports: impl Iterator<Item = &'a v1::PartyReport>) -> Option<String> {
    let tests = BTreeSet::from_iter(reports.flat_map(|it| &it.flaky_tests).map(String::as_str));
    let named = Vec::from_iter(tests.iter().copied().take(FLAKY_NAMED_MAX)).join("; ");
    let more = if tests.len() > FLAKY_NAMED_MAX { "; and more" } else { "" };
    (!tests.is_empty())
        .then(|| format!("repair these flaky tests, which fail and pass on the same files: {named}{more}"))
}

/// Returns a hint if the program of this worker or reviewer can reach any host.
fn network_hint(member: &v1::CrewMember) -> Option<String> {
    if member.announcement.as_ref()?.is_confined {
        return None;
    }
    Some(format!("the program of {} has its host's whole network: to limit it, see docs/operate/proxy.md", member.name))
}

/// Adds the age of the last backup, and what operators should do next. Returns the rules, if a node shows them.
async fn add_backup_and_hints(client: &Client, report: &mut OrganismStatus) -> Option<InForce> {
    let backup = match client.backup() {
        Some(folder) => backup::last(folder, client.genesis.organism_id()),
        None => Ok(None),
    };
    let backup = backup.unwrap_or_else(|failure| {
        client.reporter().notice(format!("the backup cannot be used: {}", failure.text));
        None
    });
    let now_ms = world::now_unix_ms();
    let signed_at_ms = backup.as_ref().map(|it| it.signed_at_ms);
    report.backup_age_ms = signed_at_ms.map(|it| now_ms.saturating_sub(it).into());
    let is_answering = |voter: &&RosterNode| report.answering().any(|it| it.name == voter.name.as_str());
    let roster = client.rosters().roster();
    let answering = roster.voters().filter(is_answering).count();
    let mut in_force = None;
    if answering > 0 {
        let governance = client.nodes.governance(client.left().min(NODE_TIMEOUT)).await.ok();
        in_force = governance.and_then(|it| InForce::read(&it).ok());
    }
    let situation = hints::RecoverySituation {
        voters: roster.voters().count(),
        answering,
        history: report.history.0,
        begun_by: report.begun_by.map(|it| it.0),
        stops: in_force.as_ref().map_or(&[], |it| &it.stops),
        folder: client.backup().map(|it| it.display().to_string()),
        backed_up: backup.map(|it| it.checkpoint.origin.history),
    };
    report.hints = situation.hints();
    if answering == 0
        && let Some(hint) = client.config().start_hint()
    {
        report.hints.insert(0, hint);
    }
    if report.rollbacks.len() >= redlatch_model::view::ROLLBACKS_MAX {
        let hint = "more rollbacks may exist: redlatch red show lists all";
        report.hints.push(hint.to_owned());
    }
    if let Some(in_force) = &in_force {
        report.hints.extend(ends::hints(in_force, report.state_time()));
        if !report.development {
            report.shared_servers = servers::shared(client.config(), roster);
        }
        // The commands of these hints work only after the raise.
        if !report.development && !in_force.is_held() {
            report.hints.extend(evidence::hints(in_force));
            report.hints.extend(builds::hint(in_force));
        }
        report.hints.extend(client.config().trial_warnings(in_force));
        let has_checks = |name: &&Name| in_force.constitution.checks.iter().any(|it| it.repository == **name);
        let unchecked = in_force.gated_repositories().into_iter().filter(|it| !has_checks(it));
        report.unchecked_repositories = unchecked.map(ToString::to_string).collect();
        let protection = |check: &CheckRule| {
            format!("check {} in {}: {}", check.name, check.repository, check.options.protection.meaning())
        };
        report.protections = in_force.constitution.checks.iter().map(protection).collect();
    }
    in_force
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_only_the_nodes_that_answer_without_the_quarantine_setting() {
        let nodes =
            ["n1", "n2", "n3"].map(|name| NodeStatusView { name: name.to_owned(), ..NodeStatusView::default() });
        let [with, without] = [true, false].map(|it| ClusterResponse { allows_quarantine: it, ..Default::default() });
        let answers = [Ok(with), Err(CallError::Unavailable(String::new())), Ok(without)];
        assert_eq!(quarantine_hint(&nodes[..2], &answers[..2]), None);
        let hint = quarantine_hint(&nodes, &answers).expect("a hint");
        assert!(hint.contains("data, n3 would exit") && hint.contains("quarantine = true"), "{hint}");
    }

    #[test]
    fn only_a_service_that_is_not_confined_gets_a_hint() {
        for is_confined in [false, true] {
            let announcement = Some(v1::Announcement { is_confined, ..Default::default() });
            assert_eq!(network_hint(&v1::CrewMember { name: "zed".to_owned(), announcement }).is_none(), is_confined);
        }
    }
}
