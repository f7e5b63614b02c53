//! The demo with `--strict 2` or more: too many verifiers reject the commit, and their findings name the rule.

use redlatch_client::Failure;
use redlatch_proto::v1::ProgressVote;
use redlatch_types::IntentDigest;
use redlatch_types::event::Event;

use super::cluster::DemoCluster;
use super::journal::read_all_leaves;
use super::landing::{self, DemoLanding, LandingMilestone};
use super::repository::DemoRepository;
use super::timeline::{expect, print_detail, print_passed, print_scene};

/// Exit code of a refusal.
const EXIT_REFUSED: i32 = 3;
/// How many commits the demo proposes at most. For a refused landing, the leader asks each verifier only once for its
/// findings, and can miss the answer on a busy machine. The demo then tries again with a new commit.
const ATTEMPTS_MAX: usize = 3;

/// Shows the refused landing. `strict` is the number of verifiers that have the stricter size limit.
///
/// # Errors
/// [`Failure`] if the commit lands, or if it is refused for another reason.
pub(super) async fn play(cluster: &DemoCluster, repository: &DemoRepository, strict: u8) -> Result<(), Failure> {
    print_scene(&format!("{strict} of 4 verifiers reject a commit, so its landing is refused"))?;
    let tip = repository.tip()?;
    let mut attempt = 1;
    let (landing, votes) = loop {
        let content = "A change that is larger than these verifiers like.\n".repeat(4 + attempt);
        let commit = repository.commit("CHANGES", &content)?;
        let mut landing = DemoLanding::start(cluster, repository, &commit, cluster.size().await?).await?;
        landing.read_until(cluster, LandingMilestone::Frozen).await?;
        let votes = strict_votes(cluster, landing.intent()?, strict).await;
        if votes.is_ok() || attempt == ATTEMPTS_MAX {
            break (landing, votes?);
        }
        landing.end().await?;
        print_detail("again", "the leader lacks the findings of a verifier")?;
        repository.step_back()?;
        attempt += 1;
    };
    for vote in votes {
        print_detail("vote", &format!("{} {} {}", vote.verifier, vote.verdict, vote.failure_domain))?;
        landing::print_findings(&vote)?;
        landing::expect_too_large(&vote)?;
    }
    let finished = landing.end().await?.expect_exit_code(EXIT_REFUSED)?;
    print_detail("land", finished.error())?;
    let lacks_quorum = finished.error().contains("insufficient_quorum");
    expect(lacks_quorum, "insufficient_quorum", finished.error())?;
    repository.expect_tip(tip.as_ref())?;
    print_passed("the branch did not move")?;
    for name in cluster.nodes()? {
        let leaves = read_all_leaves(&cluster.node(&name)?).await?;
        let decided =
            leaves.iter().any(|leaf| matches!(leaf.event, Event::Authorized { .. } | Event::Committed { .. }));
        expect(!decided, format!("no decision on {name}"), "a decision")?;
    }
    print_passed("no node's journal has a decision or a commit marker")
}

/// The votes of the last `strict` verifiers, with their findings.
async fn strict_votes(cluster: &DemoCluster, intent: IntentDigest, strict: u8) -> Result<Vec<ProgressVote>, Failure> {
    let mut votes = Vec::new();
    for verifier in (5 - strict)..=4 {
        votes.push(landing::findings(cluster, intent, &format!("v{verifier}")).await?);
    }
    Ok(votes)
}
