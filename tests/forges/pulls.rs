//! A comment or a label lands a pull request, in the words of GitHub and GitLab.

use redlatch_tests::forge::pulls::{AUTHOR, READER};

use super::*;

const REVIEWER: u64 = 3;

impl Team {
    /// The account may belong to either person, so both approve.
    fn approve_for_an_unmapped_account(&self) {
        let review = self.organism.waiting_intent();
        self.organism.approve("approver", &review).assert_exit(0, &["(user2), not mapped", "needs more approvals"]);
        self.organism.approve("deputy", &review).assert_exit(0, &[]);
    }

    /// Waits until the relay's comment has these words.
    #[track_caller]
    fn wait_for_comment(&self, words: &str) {
        let list = if self.is_gitlab { "notes" } else { "comments" };
        eventually(words, STEP_TIMEOUT, || {
            let bodies = Vec::from_iter(self.forge.stored().lists.get(list)?.iter().map(|it| it["body"].to_string()));
            bodies.iter().any(|it| it.contains("**redlatch:**") && it.contains(words)).then_some(())
        });
    }
}

fn land_by_comment(is_gitlab: bool) {
    let team = Team::new(is_gitlab);
    team.organism.file("key.pub", "ssh-ed25519 AAAA relay\n");
    let key = if is_gitlab { format!(" --ssh-key {}", team.organism.path("key")) } else { String::new() };
    team.connect(&format!(" --yes{key}")).assert_exit(0, &[]);
    team.run("propose forge --account ann=agent").assert_exit(USAGE, &["ID=SUBJECT"]);
    team.run("propose forge --account 2=runner").assert_exit(USAGE, &["no agent or person"]);
    team.organism.propose_and_approve(&["forge", "--others", "agent", "--approvals", "1"]);
    let (forge, head) = (&team.forge, team.git("rev-parse HEAD"));
    forge.stored().pull.is_squashed = true;
    forge.stored().say(AUTHOR, "/land");
    let relay = team.relay("relay.log", "gate relay");
    team.wait_for_comment(&format!("/land {head}"));
    forge.stored().say(AUTHOR, "/land later");
    team.wait_for_comment("Write only");
    // GitLab cannot change the text of a pending status.
    let status = if is_gitlab { "/land" } else { "not in the queue" };
    assert!(json!(forge.stored().all("statuses")).to_string().contains(status));

    forge.stored().review(REVIEWER, false);
    forge.stored().label(AUTHOR, "land");
    team.wait_for_comment("user3 has requested changes");
    for account in [AUTHOR, READER, REVIEWER] {
        forge.stored().review(account, true);
    }
    forge.stored().say(AUTHOR, "/land");
    team.wait_for_comment("waits for persons");
    forge.stored().lists.values_mut().for_each(|it| it.retain(|it| it["user"]["id"] != REVIEWER));
    team.approve_for_an_unmapped_account();
    team.wait_for_comment("has 0 of 1 approvals");

    forge.stored().say(AUTHOR, "/land");
    team.wait_for_comment("waits for approvals on the forge");
    forge.stored().say(READER, "/land cancel");
    forge.stored().review(REVIEWER, true);
    team.wait_for_comment("waits for persons");
    drop(relay);

    team.approve_for_an_unmapped_account();
    let _relay = team.relay("relay.log", "gate relay");
    eventually("the pull request is closed", STEP_TIMEOUT, || forge.stored().pull.is_closed.then_some(()));
    let landed = team.organism.head().filter(|it| *it != head).expect("a squashed commit");
    team.wait_for_comment(&format!("Landed. Commit: {landed}"));
}

#[test]
fn a_comment_on_github_lands_a_squash_after_the_reviews_allow_it() {
    land_by_comment(false);
}

#[test]
fn a_comment_on_gitlab_lands_a_squash_after_the_reviews_allow_it() {
    land_by_comment(true);
}
