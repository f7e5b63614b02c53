//! The demo with `--strict 2` or more: too many verifiers reject the commit, and their findings name the rule.

use redlatch_client::Failure;
use redlatch_types::event::Event;

use super::cluster::DemoCluster;
use super::journal::read_all_leaves;
use super::landing::{self, Landing, Milestone};
use super::repository::Repository;
use super::timeline::{expect, held, print_detail, print_scene};

/// Exit code of a refusal.
const EXIT_REFUSED: i32 = 3;

/// Shows the refused landing.
///
/// # Errors
/// [`Failure`] if the commit lands, or if it is refused for another reason.
pub(super) async fn play(cluster: &DemoCluster, repository: &Repository, strict: u8) -> Result<(), Failure> {
    print_scene(&format!("{strict} of 4 verifiers reject a commit, so its landing is refused"))?;
    let head = repository.head()?;
    let content = "A change that is larger than these verifiers like.\n".repeat(5);
    let commit = repository.commit("CHANGES", &content)?;
    let from = cluster.size().await?;
    let mut landing = Landing::start(cluster, repository, &commit, from).await?;
    landing.read_until(cluster, Milestone::Frozen).await?;
    let intent = landing.intent()?;
    for verifier in (5 - strict)..=4 {
        let vote = landing::findings(cluster, intent, &format!("v{verifier}")).await?;
        print_detail("vote", &format!("{} {} {}", vote.verifier, vote.verdict, vote.failure_domain))?;
        landing::print_findings(&vote)?;
        landing::expect_too_large(&vote)?;
    }
    let ran = landing.end().await?.expect_exit_code(EXIT_REFUSED)?;
    print_detail("land", ran.error())?;
    let code = ran.error().contains("insufficient_quorum");
    expect(code, "insufficient_quorum", ran.error())?;
    repository.expect_head(head.as_ref())?;
    held("the branch did not move")?;
    for name in cluster.nodes()? {
        let leaves = read_all_leaves(&cluster.node(&name)?).await?;
        let decided = leaves.iter().any(|(event, _)| matches!(event, Event::Authorized(..) | Event::Committed(..)));
        expect(!decided, format!("no decision on {name}"), "a decision")?;
    }
    held("no node's journal has a decision or a commit marker")
}
