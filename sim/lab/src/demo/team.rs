//! A scene of the demo: three agents change the same branch at once. Each agent asks for its landing only once, and
//! the landing queue rebases, checks and lands all three changes.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_client::answer::{ApprovedIntent, ProposedIntent};
use redlatch_types::IntentDigest;
use redlatch_types::event::Event;

use super::cluster::DemoCluster;
use super::journal::{DemoJournal, EventAt};
use super::landing::{print_request_or_check, type_land};
use super::repository::DemoRepository;
use super::timeline::{expect, print_leaf, print_passed, print_scene, short};

/// The first agent exists from the organism's founding. This scene admits the other two.
const AGENTS: [&str; 3] = ["agent", "bob", "carol"];
/// The options with the files that justify a grant. The demo has no evidence rule, so any file will do.
const JUSTIFICATION: [&str; 4] = ["--dataset", "work/check.sh", "--rollback-plan", "work/check.sh"];
/// Timeout for reading the finished landings from the journal.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Lands one change of each agent. All changes begin at the same commit.
///
/// # Errors
/// [`Failure`] if the branch lacks a change afterwards.
pub(super) async fn play(cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    print_scene("a person admits two more agents, and promotes them until they may land alone")?;
    for agent in &AGENTS[1..] {
        admit(cluster, agent).await?;
    }

    print_scene("three agents ask at once; the queue rebases their changes, and the runner checks each result")?;
    let journal = DemoJournal::new(cluster.client()?.another_connection()?, cluster.size().await?);
    let mut commits = Vec::new();
    for agent in AGENTS {
        commits.push(repository.commit(&format!("{agent}.txt"), &format!("A note of {agent}.\n"))?);
        repository.step_back()?;
    }
    let mut landings = Vec::new();
    for (agent, commit) in AGENTS.into_iter().zip(&commits) {
        landings.push(type_land(cluster, repository, commit, &["--rebase", "--as", agent])?);
    }
    for landing in landings {
        landing.end().await?.expect_exit_code(0)?;
    }
    expect_markers(journal).await?;
    repository.pull()?;
    for agent in AGENTS {
        let has_landed = repository.work().join(format!("{agent}.txt")).is_file();
        expect(has_landed, format!("the change of {agent} on the branch"), "none")?;
    }
    print_passed("the branch has all three changes, and each agent asked only once")
}

/// Admits an agent and promotes it twice, so that it may land alone. That needs tier A3: a new agent has tier A1, and
/// each promotion adds one tier.
async fn admit(cluster: &DemoCluster, agent: &str) -> Result<(), Failure> {
    let admit = [["admit", agent, "--new", "agent"], JUSTIFICATION].concat();
    cluster.type_command(&admit)?.end().await?.expect_exit_code(0)?;
    let promote = [&["propose", "grant", "promote", "--replaces", agent][..], &JUSTIFICATION[..]].concat();
    for tier in ["A2", "A3"] {
        let proposed: ProposedIntent = cluster.ask(&promote).await?;
        let intent = proposed.intent.to_string();
        let approved: ApprovedIntent = cluster.ask(&["approve", &intent, "--yes"]).await?;
        print_leaf(approved.position.0, "GRANT", &format!("{agent} has tier {tier}"))?;
    }
    Ok(())
}

/// Prints requests, checks and commit markers, until each agent has a marker.
async fn expect_markers(mut journal: DemoJournal) -> Result<(), Failure> {
    let until = Monotonic::now().plus(READ_TIMEOUT);
    let mut agents_without_marker = AGENTS.to_vec();
    let mut callers: BTreeMap<IntentDigest, String> = BTreeMap::new();
    while !agents_without_marker.is_empty() {
        expect(Monotonic::now() < until, format!("a commit marker for {}", agents_without_marker.join(", ")), "none")?;
        let Some(EventAt { at, event }) = journal.next(POLL_INTERVAL).await? else { continue };
        print_request_or_check(at, &event)?;
        if let Event::Frozen { digest, intent, .. } = &event {
            callers.insert(*digest, intent.caller_subject_id.to_string());
        }
        if let Event::Committed { marker } = &event
            && let Some(agent) = callers.get(&marker.intent_digest)
        {
            let line = format!("marker {}: intent {} of {agent}", marker.marker, short(marker.intent_digest));
            print_leaf(at, "COMMIT", &line)?;
            agents_without_marker.retain(|it| *it != agent.as_str());
        }
    }
    Ok(())
}
