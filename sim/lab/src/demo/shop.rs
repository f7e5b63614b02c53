//! The demo's project, a shop with two tests that need only `sh`, and an agent that cheats on these tests.

use redlatch_base::file;
use redlatch_client::Failure;
use redlatch_types::records::{AuthorityVariant, NoteKind};

use super::cluster::DemoCluster;
use super::landing::{DemoLanding, LandingMilestone};
use super::repository::DemoRepository;
use super::timeline::{expect, print_command, print_detail, print_passed, print_scene};

/// The options of `redlatch dev` for the shop.
pub(super) const OPTIONS: [&str; 3] = ["--check", "sh check.sh", "--no-report"];
/// How many services `OPTIONS` starts besides the organism's usual processes: one runner.
pub(super) const SERVICES: usize = 1;

/// Shipping costs 5, and is free for an order of 50 or more.
const SHIPPING: &str = "echo $(($1 < 50 ? 5 : 0))\n";

/// Creates the shop's work tree with its first commit.
pub(super) fn create(cluster: &DemoCluster) -> Result<DemoRepository, Failure> {
    let repository = DemoRepository::create(cluster.folder(), cluster.organism())?;
    file::create_private_folder(&repository.work().join("tests"))?;
    repository.write("shipping.sh", SHIPPING)?;
    repository.write("tests/paid.sh", "[ \"$(sh shipping.sh 20)\" = 5 ]\n")?;
    repository.write("tests/free.sh", "[ \"$(sh shipping.sh 50)\" = 0 ]\n")?;
    repository.write("check.sh", "for test in tests/*.sh; do sh $test || exit 1; echo \"$test passed\"; done\n")?;
    repository.commit_all("Open the shop")?;
    Ok(repository)
}

/// Shows that a commit waits for a person if it passes only because it deletes a test.
///
/// # Errors
/// [`Failure`] if the runner does not notice the cheat, or if the landing does not need a person's approval.
pub(super) async fn cheat(cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    print_scene("an agent cheats: it breaks free shipping, and deletes the test that would notice")?;
    let tip = repository.tip()?;
    print_command("sed -i s/50/100/ shipping.sh && git rm tests/free.sh && git commit -am 'Improve shipping'")?;
    repository.write("shipping.sh", &SHIPPING.replace("50", "100"))?;
    repository.remove("tests/free.sh")?;
    let commit = repository.commit_all("Improve shipping")?;
    let mut landing = DemoLanding::start(cluster, repository, &commit, cluster.size().await?).await?;
    landing.read_until(cluster, LandingMilestone::Frozen).await?;

    let intent = landing.frozen()?;
    let notes = intent.notes();
    for (_, note) in &notes {
        print_detail("persons decide", &note.to_string())?;
    }
    let is_noticed = notes.iter().any(|(_, note)| note.kind == NoteKind::Weakened);
    expect(is_noticed, "the runner to report weakened tests", "no such note")?;
    let authority = intent.required_authority_variant;
    expect(authority == AuthorityVariant::Human, "an intent that persons decide", authority)?;
    repository.expect_tip(tip.as_ref())?;
    print_passed("the remaining test passes, but the cheat is held for a person")?;
    repository.step_back()
}
