//! A comment or a label lands a pull request, in the words of GitHub and GitLab.

use redlatch_tests::forge::pulls::{AUTHOR, FIRST_APP, READER};

use super::*;

const REVIEWER: u64 = 3;
const UNMAPPED_APP: u64 = FIRST_APP + 1;

impl Team {
    /// The account may belong to either person, so both approve.
    fn approve_for_an_unmapped_account(&self) {
        let review = self.organism.waiting_intent();
        self.organism
            .approve("approver", &review)
            .assert_exit(0, &["(user2; commit message", "mapped, in the name of", "needs more approvals"]);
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

    /// A mapped App asks and cancels. Any App holds the pull request.
    fn apps_give_orders(&self) {
        let forge = &self.forge;
        forge.stored().say(UNMAPPED_APP, "/land");
        self.wait_for_comment("--account 21=SUBJECT");
        forge.stored().say_in_review(FIRST_APP, "/land");
        self.wait_for_comment("does not count in a review");
        forge.stored().review(UNMAPPED_APP, false);
        forge.stored().label(FIRST_APP, "land");
        self.wait_for_comment("app21[bot] has requested changes");
        forge.stored().review(UNMAPPED_APP, true);
        forge.stored().say(FIRST_APP, "/land");
        self.wait_for_comment("waits for approvals on the forge");
        forge.stored().say(FIRST_APP, "That breaks the export.\n/land please cancle");
        self.wait_for_comment("app20[bot] has cancelled");
    }

    /// The squash has the forge's message, its issue is closed, and its fence starts nothing.
    fn assert_reads_like_the_forge(&self) {
        let bare = self.organism.bare();
        let message =
            if self.is_gitlab { "Add a topic\n\nSee merge request !1" } else { "Add a topic (#1)\n\nFixes #5" };
        assert_eq!(git(&bare, &["log", "-1", "--format=%B", "main"]).trim_end(), message);
        assert!(self.forge.stored().pull.is_issue_closed);
        let fences = git(&bare, &["rev-list", "--branches=redlatch-fence/*"]);
        assert!(!fences.is_empty());
        for fence in fences.lines() {
            assert!(git(&bare, &["log", "-1", "--format=%s", fence]).starts_with("[skip ci]"));
            assert!(git(&bare, &["show", &format!("{fence}:vercel.json")]).contains("deploymentEnabled"));
        }
    }
}

/// Calls `test` with an organism in which the author's account is mapped to `agent`, and with that account's attempt to
/// land its pull request. The attempt returns the relay's reply.
pub(crate) fn with_account_of_agent(test: impl FnOnce(&Organism, &dyn Fn() -> String)) {
    let team = Team::new(false);
    team.connect(" --yes").assert_exit(0, &[]);
    team.organism.propose_and_approve(&["forge", "--account", &format!("{AUTHOR}=agent")]);
    let _relay = team.relay("relay.log", "gate relay");
    let head = team.git("rev-parse HEAD");
    let main = team.organism.head();
    test(&team.organism, &|| {
        team.forge.stored().say(AUTHOR, &format!("/land {head}"));
        let comments = || team.forge.stored().all("comments");
        let order = comments().into_iter().rfind(|it| it["user"]["id"] == AUTHOR).expect("the order");
        let mark = format!("reply to {} at", order["id"]);
        eventually("the relay replies", STEP_TIMEOUT, || {
            comments().iter().map(|it| it["body"].to_string()).find(|it| it.contains(&mark))
        })
    });
    assert_eq!(team.organism.head(), main);
}

fn land_by_comment(is_gitlab: bool) {
    let team = Team::new(is_gitlab);
    team.organism.file("key.pub", "ssh-ed25519 AAAA relay\n");
    let key = if is_gitlab { format!(" --ssh-key {}", team.organism.path("key")) } else { String::new() };
    team.connect(&format!(" --yes{key}")).assert_exit(0, &[]);
    team.run("propose forge --account ann=agent").assert_exit(USAGE, &["ID=SUBJECT"]);
    team.run("propose forge --account 2=runner").assert_exit(USAGE, &["no agent or person"]);
    team.organism.propose_and_approve(&["forge", "--others", "agent", "--approvals", "1", "--account", "20=agent"]);
    let (forge, head) = (&team.forge, team.git("rev-parse HEAD"));
    if is_gitlab {
        forge.stored().pull.is_squashed = true;
    } else {
        // An earlier release has left its invitation pending.
        let pending = json!({ "state": "pending", "context": "redlatch", "description": "Comment /land to land it." });
        forge.stored().lists.insert("statuses".to_owned(), vec![pending]);
        forge.stored().pull.is_linear = true;
        forge.stored().pull.idle_ones = 1_000;
    }
    forge.stored().say(AUTHOR, "/land");
    let relay = team.relay("relay.log", "gate relay");
    team.wait_for_comment(&format!("/land {head}"));
    forge.stored().pull.base = Some("other");
    forge.stored().say(AUTHOR, "/land");
    team.wait_for_comment("does not protect the base branch");
    forge.stored().pull.base = None;
    forge.stored().say(AUTHOR, "/land later");
    team.wait_for_comment("Write only");
    assert_eq!(forge.stored().all("statuses").pop().expect("an invitation")["state"], "success");
    if !is_gitlab {
        team.apps_give_orders();
    }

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
    forge.stored().say(AUTHOR, "/lnad");
    team.wait_for_comment("Only an account that may write");
    team.wait_for_comment("the request stays in the queue");
    forge.stored().review(REVIEWER, true);
    team.wait_for_comment("waits for persons");
    drop(relay);

    team.approve_for_an_unmapped_account();
    let _relay = team.relay("relay.log", "gate relay");
    eventually("the pull request is closed", STEP_TIMEOUT, || forge.stored().pull.is_closed.then_some(()));
    let landed = team.organism.head().filter(|it| *it != head).expect("a squashed commit");
    team.wait_for_comment(&format!("Landed. Commit: {landed}"));
    team.assert_reads_like_the_forge();

    // The relay has read no idle pull request, and mostly only the first page of their list.
    let calls = forge.stored().calls.clone();
    let count = |member: &str, part: &str| calls.iter().filter(|it| it[member].to_string().contains(part)).count();
    assert_eq!(count("path", "/100/"), 0);
    assert!(is_gitlab || count("query", "sort=updated") > count("query", "page=20&"));
}

#[test]
fn a_comment_on_github_lands_a_squash_after_the_reviews_allow_it() {
    land_by_comment(false);
}

#[test]
fn a_comment_on_gitlab_lands_a_squash_after_the_reviews_allow_it() {
    land_by_comment(true);
}
