//! Tests decisions by persons and policies on nine real processes: governance, releases, resets and
//! approvals.

use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::Answer;
use redlatch_types::Canonical as _;
use redlatch_types::event::{DecisionBasis, Event};

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// Returns the arguments that propose a mode, with evidence and a rollback plan.
fn mode(organism: &Organism, word: &str) -> Vec<String> {
    let proof = organism.file("proof", "every gate passed\n");
    let plan = organism.file("plan", "back to HUMAN_GATED\n");
    let words = ["mode", word, "--evidence", &proof, "--rollback-plan", &plan];
    words.map(str::to_owned).to_vec()
}

fn words(owned: &[String]) -> Vec<&str> {
    owned.iter().map(String::as_str).collect()
}

/// Waits for an intent that needs a person's approval.
fn intent_awaiting_approval(organism: &Organism) -> String {
    eventually("an intent waits for a person", STEP_TIMEOUT, || {
        let frozen = organism.last_leaf("frozen")?;
        let intent = frozen["fields"]["intent"].as_str()?.to_owned();
        let shown = organism.tool(&["-o", "json", "intent", "show", &intent]);
        let decision = shown.json()["decision"].to_string();
        decision.contains("waiting for 1 approval").then_some(intent)
    })
}

#[track_caller]
fn assert_refused(answer: &Answer, code: &str) {
    answer.assert_exit(REFUSED, &[&format!("refused: {code}")]);
}

/// Lands a commit on the main branch with the approval of the deputy.
fn land_with_approval(organism: &Organism, commit: &str) {
    let landed = std::thread::scope(|scope| {
        let landing = scope.spawn(|| organism.land(commit, LAND_TIMEOUT_S));
        let approved = organism.approve("deputy", &intent_awaiting_approval(organism));
        assert_eq!(approved.code, Some(0), "{approved:#?}");
        landing.join().expect("the task must end")
    });
    landed.assert_exit(0, &["approved by deputy"]);
    assert_eq!(organism.head().as_deref(), Some(commit));
}

/// One approval is enough, so the landing ends only with the second decline.
fn both_persons_decline_a_landing(organism: &Organism) {
    let commit = organism.commit("declined");
    let head = organism.head();
    let landed = std::thread::scope(|scope| {
        let landing = scope.spawn(|| organism.land(&commit, LAND_TIMEOUT_S));
        let intent = intent_awaiting_approval(organism);
        for (person, ended) in [("approver", false), ("deputy", true)] {
            let decline = ["decline", &intent, "--yes", "--reason", "wait for tests"];
            let declined = organism.tool_as(person, &[], &decline);
            assert_eq!(declined.code, Some(0), "{declined:#?}");
            assert_eq!(declined.json()["ended"], ended);
        }
        eventually("the journal shows the decline", STEP_TIMEOUT, || {
            let shown = organism.tool(&["-o", "json", "intent", "show", &intent]);
            (shown.json()["state"] == "declined").then_some(())
        });
        landing.join().expect("the task must end")
    });
    let first = "declined by approver: wait for tests";
    let last = "refused: declined by deputy: wait for tests";
    landed.assert_exit(REFUSED, &[first, last]);
    assert!(landed.out.contains(first) && landed.out.contains(last), "the JSON failure has both: {landed:#?}");
    assert_eq!(organism.head(), head);
}

/// A change of the organism ends the epoch of every intent that waits. No command may offer such an intent.
fn a_change_voids_the_intents_that_wait(organism: &Organism) {
    let commit = organism.commit("voided");
    let (landed, queued) = std::thread::scope(|scope| {
        let landing = scope.spawn(|| organism.land(&commit, LAND_TIMEOUT_S));
        let first = intent_awaiting_approval(organism);
        let late = organism.new_key("late");
        let queued =
            organism.propose(&["subject", "enrol", "late", "--kind", "agent", "--key", &late, "--scope", "demo"]);
        let key = organism.new_key("sam");
        let enrol = ["subject", "enrol", "sam", "--kind", "agent", "--key", &key];
        organism.propose_and_approve(&[&enrol[..], &["--scope", "demo"]].concat());
        let again = eventually("the landing is proposed again", STEP_TIMEOUT, || {
            let listed = organism.tool(&["-o", "json", "intent", "list"]).json();
            let waiting = listed["intents"]
                .as_array()?
                .iter()
                .find(|it| it["stage"] == "frozen" && it["intent"] != *first && it["intent"] != *queued)?;
            waiting["intent"].as_str().map(str::to_owned)
        });
        organism.approve("approver", &again).assert_exit(0, &[]);
        (landing.join().expect("the task must end"), queued)
    });
    landed.assert_exit(0, &["proposing the landing again"]);
    let approved = organism.approve("approver", &queued);
    approved.assert_exit(REFUSED, &["epoch_fenced", "propose the action again"]);
    assert!(!approved.err.contains("approval accepted"), "{approved:#?}");
    let shown = organism.tool(&["intent", "show", &queued]).out;
    assert!(shown.contains("voided: another change"), "{shown}");
    assert!(!shown.contains("redlatch approve"), "{shown}");
    // The node that answers may be behind.
    eventually("the voided intent is not listed", STEP_TIMEOUT, || {
        let listed = organism.tool(&["-o", "json", "intent", "list"]);
        (listed.code == Some(0) && !listed.out.contains(&queued)).then_some(())
    });
}

#[test]
fn persons_decide_governance_and_landings_in_human_gated_mode() {
    let organism = Organism::start("governance");
    organism.propose_and_approve(&words(&mode(&organism, "HUMAN_GATED")));
    let status = organism.status();
    assert_eq!(status["mode"], "HUMAN_GATED");
    assert_eq!(status["autonomy_epoch"], "3");

    // Now a landing needs the approval of a person who did not propose it.
    let commit = organism.commit("gated");
    let intent = std::cell::OnceCell::new();
    let landed = std::thread::scope(|scope| {
        let landing = scope.spawn(|| organism.land(&commit, LAND_TIMEOUT_S));
        let intent = intent.get_or_init(|| intent_awaiting_approval(&organism));
        let approved = organism.approve("deputy", intent);
        assert_eq!(approved.code, Some(0), "{approved:#?}");
        assert_eq!(approved.json()["stage"], "committed");
        landing.join().expect("the task must end")
    });
    landed.assert_exit(0, &["approved by deputy"]);
    assert_eq!(organism.head(), Some(commit));
    both_persons_decline_a_landing(&organism);
    a_change_voids_the_intents_that_wait(&organism);
    // Only the gate can claim a landing. The tool cannot.
    let landing = intent.get().expect("found above");
    let claimed = organism.tool_as("gate", &[], &["effect", "claim", "--fenced", landing]);
    claimed.assert_exit(REFUSED, &["an effector cannot claim a landing"]);

    // The agent's first grant does not reach a landing. So a person still decides.
    let data = organism.file("dataset", "100 drills\n");
    let promote = ["grant", "promote", "--subject", "agent", "--action", "land"];
    let covers = ["--risk", "low", "--resource", "demo:refs/heads/"];
    let files = ["--dataset", &data, "--rollback-plan", &data];
    organism.propose_and_approve(&[&promote[..], &covers, &files].concat());
    let commit = organism.commit("promoted");
    land_with_approval(&organism, &commit);

    // The proposer cannot approve, and an approval needs the key of the person who is asked.
    let back = mode(&organism, "POLICY_AUTONOMOUS");
    let proposal = [&["propose"], &words(&back)[..]].concat();
    let own = organism.tool_as("approver", &[], &proposal);
    assert_eq!(own.code, Some(0), "{own:#?}");
    let intent = own.json()["intent"].as_str().expect("a digest").to_owned();
    assert_refused(&organism.approve("approver", &intent), "approver_excluded");
    let nobody = organism.tool_as("operator", &[], &["approve", &intent, "--yes"]);
    assert_eq!(nobody.code, Some(2), "{nobody:#?}");

    // From now on, two different persons must approve, and all four verifiers.
    let printed = organism.tool(&["constitution"]);
    let edited = printed
        .out
        .replace("human_approvals_required = 1", "human_approvals_required = 2")
        .replace("quorum_threshold = 3", "quorum_threshold = 4");
    assert_ne!(edited, printed.out);
    let file = organism.file("constitution.toml", &edited);
    organism.propose_and_approve(&["constitution", &file]);
    let intent = organism.propose(&words(&mode(&organism, "POLICY_AUTONOMOUS")));
    for _ in 0..2 {
        let alone = ["approve", &intent, "--yes", "--wait", "2"];
        let alone = organism.tool_as("approver", &[], &alone);
        alone.assert_exit(UNAVAILABLE, &["approval accepted: 1 more needed"]);
    }
    // The journal has recorded the first approval, so the second one completes the decision.
    let approved = organism.approve("deputy", &intent);
    assert_eq!(approved.code, Some(0), "{approved:#?}");
    assert_eq!(approved.json()["stage"], "in_force");
    let status = organism.status();
    assert_eq!(status["mode"], "POLICY_AUTONOMOUS");
    assert_eq!(status["constitution_epoch"], "2");

    // The quorum decides again, under the new constitution and epoch.
    let commit = organism.commit("again");
    organism.land(&commit, LAND_TIMEOUT_S).assert_exit(0, &["4 votes opened"]);
    assert_eq!(organism.head(), Some(commit));
}

#[test]
fn a_policy_decides_only_what_its_clause_and_receipts_cover() {
    let organism = Organism::start("policy");
    organism.wait_until_green();
    let runner = organism.public_key("runner");
    let clause = |gate: &str| {
        format!(
            "\n[[policy_clauses]]\nname = \"tested\"\nactions = [\"land\"]\nrisks = [\"low\"]\n\
             resources = [\"demo:refs/heads/\"]\nrequired_gates = [\"{gate}\"]\nrunners = [\"{runner}\"]\n"
        )
    };
    let amend = |gate: &str| {
        let printed = organism.tool(&["constitution"]).out;
        let without = printed.replace("policy_clauses = []\n", "");
        let kept = without.split("[[policy_clauses]]").next().expect("a part");
        let file = organism.file("constitution.toml", &(kept.to_owned() + &clause(gate)));
        organism.propose_and_approve(&["constitution", &file]);
    };
    amend("gate");
    let commit = organism.commit("tested");
    let landed = organism.land(&commit, LAND_TIMEOUT_S);
    landed.assert_exit(0, &["by policy tested"]);
    assert_eq!(organism.head(), Some(commit.clone()));

    // Require a gate that never ran. The receipts do not satisfy the clause, and no other party may
    // decide.
    amend("other");
    let second = organism.commit("untested");
    organism.land(&second, LAND_TIMEOUT_S).assert_exit(REFUSED, &["insufficient_quorum", "lacks a gate receipt"]);
    assert_eq!(organism.head(), Some(commit));
    let author = organism.author("main");
    let evidence = ["--evidence", &author.attest_as("other", &second)];
    let landed = author.land_with(&[], &second, LAND_TIMEOUT_S, &evidence);
    landed.assert_exit(0, &["by policy tested"]);

    let (_service, queued) = (organism.watch(), organism.commit("queued"));
    let options = ["--evidence", &author.attest_as("other", &queued), "--detach"];
    author.land_with(&[], &queued, LAND_TIMEOUT_S, &options).assert_exit(0, &[]);
    eventually("the queue gives the receipts to the policy", STEP_TIMEOUT, || {
        organism.head().filter(|it| *it == queued)
    });
}

/// Checks that an effector claims nothing while the actuator is down. Returns its later claim.
fn claim_after_outage(organism: &Organism, claim: impl Fn() -> Answer) -> Answer {
    organism.suspend("actuator");
    claim().assert_exit(UNAVAILABLE, &["hold_line_missing", "effect claim again"]);
    assert_eq!(organism.last_leaf("effect_claimed"), None);
    organism.resume("actuator");
    eventually("the actuator permits again", STEP_TIMEOUT, || Some(claim()).filter(|it| it.code != Some(UNAVAILABLE)))
}

/// Several copies of an effector claim one effect. Returns the transaction.
fn claim_once_and_report_unknown(organism: &Organism, effector: &[(&str, &str)], intent: &str) -> String {
    let run = |words: &[&str]| organism.tool_as("gate", effector, &[&["effect"], words].concat());
    let answered = |words: &[&str]| {
        eventually("the actuator answers", STEP_TIMEOUT, || Some(run(words)).filter(|it| it.code != Some(UNAVAILABLE)))
    };
    let won = answered(&["claim", intent]);
    won.assert_exit(0, &[]);
    answered(&["claim", intent]).assert_exit(REFUSED, &["already_spent"]);
    answered(&["claim", intent]).assert_exit(REFUSED, &["already_spent"]);
    answered(&["claim", "--fenced", intent]).assert_exit(REFUSED, &["already_spent"]);
    // A copy that has lost must not end the winner's claim.
    run(&["report", intent, "failed"]).assert_exit(REFUSED, &["--effect-key"]);
    let key = won.json()["effect_key"].as_str().expect("a key").to_owned();
    let report = || run(&["report", intent, "outcome_unknown", "--effect-key", &key]);
    report().assert_exit(0, &[]);
    report().json()["transaction"].as_str().expect("an id").to_owned()
}

/// Runs the commands that `upgrade check` suggests for a realm that no person has.
fn give_persons_the_missing_scopes(organism: &Organism) {
    let suggested = organism.tool(&["-o", "json", "upgrade", "check"]).json()["suggestions"].to_string();
    for (person, other) in [("approver", "deputy"), ("deputy", "approver")] {
        let change = ["subject", "scopes", person, "demo", "organism", "stage"];
        assert!(suggested.contains(&change.join(" ")), "{suggested}");
        organism.approve(other, &organism.propose(&change)).assert_exit(0, &[]);
    }
}

#[test]
fn a_release_is_approved_by_a_person_and_claimed_once() {
    let mut organism = Organism::start("release");
    organism.reconfigure("sentinel", |text| text.replacen("allowed = [", "allowed = [\n    \"stage:channels/\",", 1));
    for (name, kind) in [("effector", "gate"), ("releaser", "agent")] {
        let key = organism.new_key(name);
        let enrol = ["subject", "enrol", name, "--kind", kind, "--key", &key];
        organism.propose_and_approve(&[&enrol[..], &["--scope", "stage"]].concat());
    }
    give_persons_the_missing_scopes(&organism);
    // A rotation without a scope keeps the old scopes.
    let key = organism.new_key("effector-next");
    organism.propose_and_approve(&["subject", "rotate", "effector", "--key", &key]);
    let (effector, releaser) = (organism.key_file("effector-next"), organism.key_file("releaser"));
    let effector = [("REDLATCH_SIGNING_KEY", effector.as_str())];
    let releaser = [("REDLATCH_SIGNING_KEY", releaser.as_str())];
    let release = |old: &str, new: &str| {
        let what = ["propose", "release", "--realm", "stage"];
        let path = ["--path", "channels/stable", "--old", old, "--new", new];
        let proposed = organism.tool_as("agent", &releaser, &[&what[..], &path].concat());
        assert_eq!(proposed.code, Some(0), "{proposed:#?}");
        assert_eq!(proposed.json()["decided_by"], "HUMAN");
        proposed.json()["intent"].as_str().expect("a digest").to_owned()
    };
    let claim = |intent: &str| organism.tool_as("gate", &effector, &["effect", "claim", "--fenced", intent]);
    let report = |intent: &str, outcome: &str| {
        let report = ["effect", "report", intent, outcome];
        organism.tool_as("gate", &effector, &report)
    };
    let first = release("", "aa01");
    let stale = release("", "bb02");
    assert_eq!(claim(&first).code, Some(REFUSED), "the landing is not committed yet");
    let approved = organism.approve("approver", &first);
    assert_eq!(approved.json()["stage"], "committed", "{approved:#?}");
    let claimed = claim_after_outage(&organism, || claim(&first));
    assert_eq!(claimed.code, Some(0), "{claimed:#?}");
    assert_eq!(claimed.json()["new"], "aa01");
    assert_eq!(claim(&first).json(), claimed.json(), "a repeated claim gets the same answer");
    // While the effect is claimed, no other intent can change the channel.
    let waiting = ["approve", &stale, "--yes", "--wait", "3"];
    let waiting = organism.tool_as("approver", &[], &waiting);
    assert_ne!(waiting.code, Some(0), "{waiting:#?}");
    let reported = report(&first, "done");
    assert_eq!(reported.code, Some(0), "{reported:#?}");
    assert_eq!(claim(&first).code, Some(REFUSED), "the effect is already reported");

    // The intent for the old head is void. A new intent for the current head succeeds.
    let shown = organism.tool(&["-o", "json", "intent", "show", &stale]);
    assert!(!shown.out.contains("committed"), "{shown:#?}");
    let next = release("aa01", "cc03");
    let approved = organism.approve("deputy", &next);
    assert_eq!(approved.code, Some(0), "{approved:#?}");
    // An unknown outcome blocks the channel until a person decides what happened.
    let transaction = claim_once_and_report_unknown(&organism, &effector, &next);

    let blocked = release("aa01", "dd04");
    let approve = ["approve", &blocked, "--yes", "--wait", "3"];
    assert_ne!(organism.tool_as("approver", &[], &approve).code, Some(0));
    organism.propose_and_approve(&["resolve", &transaction[..12], "done", "--head", "cc03"]);
    let last = release("cc03", "ee05");
    let approved = organism.approve("deputy", &last);
    assert_eq!(approved.code, Some(0), "{approved:#?}");
    // The client must ask every node, because a single one may know of a stop.
    let config = std::fs::read_to_string(organism.organism_folder().join("clients/gate/client.toml"));
    let config = config.expect("`redlatch init` creates it");
    let lines = config.lines().filter(|line| !line.starts_with("n3 = "));
    let without = lines.collect::<Vec<_>>().join("\n");
    assert_ne!(without.lines().count(), config.lines().count(), "{config}");
    let without = without.replace("\"./", "\"../gate/");
    let folder = organism.organism_folder().join("clients/two");
    std::fs::create_dir(&folder).expect("writable");
    std::fs::write(folder.join("client.toml"), without).expect("writable");
    let partly = organism.tool_as("two", &effector, &["effect", "claim", "--fenced", &last]);
    partly.assert_exit(2, &["every voter must be asked"]);
    // An effect that was claimed before a stop cannot be claimed again after it.
    assert_eq!(claim(&last).code, Some(0));
    let order = ["red", "raise", "--scope", "everything", "--reason", "drill"];
    let raised = organism.tool(&order);
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    claim(&last).assert_exit(REFUSED, &["claimed, but refused now"]);
}

/// The gate accepts candidates from every subject in the journal, and not only from those in the
/// genesis.
#[test]
fn an_agent_enrolled_after_genesis_can_land() {
    let organism = Organism::start("newcomer");
    let key = organism.new_key("newcomer");
    let enrol = ["subject", "enrol", "newcomer", "--kind", "agent"];
    organism.propose_and_approve(&[&enrol[..], &["--key", &key, "--scope", "demo"]].concat());
    // The new agent has no grant, so persons decide its landings.
    organism.propose_and_approve(&words(&mode(&organism, "HUMAN_GATED")));
    let author = organism.author("newcomer");
    let commit = author.commit("news");
    let receipt = author.attest(&commit);
    let file = organism.key_file("newcomer");
    let settings = [("REDLATCH_SIGNING_KEY", file.as_str())];
    let landed = std::thread::scope(|scope| {
        let landing = scope.spawn(|| {
            let evidence = ["--evidence", &receipt];
            author.land_with(&settings, &commit, LAND_TIMEOUT_S, &evidence)
        });
        let approved = organism.approve("approver", &intent_awaiting_approval(&organism));
        assert_eq!(approved.code, Some(0), "{approved:#?}");
        landing.join().expect("the task must end")
    });
    landed.assert_exit(0, &["approved by approver"]);
    assert_eq!(author.head(), Some(commit));
}

/// Whether the first stop is complete. Reads `red show`, because `status` omits acknowledged
/// latches.
fn is_terminal(organism: &Organism) -> bool {
    let shown = organism.tool(&["-o", "json", "red", "show"]).json();
    shown["latches"][0]["terminal_at"].is_string()
}

#[test]
fn a_reset_by_a_person_reopens_a_frozen_scope_at_tier_a0() {
    let mut organism = Organism::start("reset");
    organism
        .reconfigure("sentinel", |text| text.replacen("forbidden = [", "forbidden = [\"demo:refs/heads/secret\"", 1));
    let secret = organism.author("secret");
    let words_of_rule = ["sentinel_required", "forbidden resource", "choose another"];
    let forbidden = secret.land(&secret.commit("hidden"), LAND_TIMEOUT_S);
    forbidden.assert_exit(REFUSED, &words_of_rule);
    let first = organism.commit("before");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);
    let order = ["red", "raise", "--scope", "everything", "--reason", "drill"];
    let raised = organism.tool(&order);
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    eventually("the stop is terminal", STEP_TIMEOUT, || is_terminal(&organism).then_some(()));
    let stopped = organism.commit("stopped");
    let words_of_stop = ["sentinel_required", "a RED", "redlatch status shows who ordered the stop"];
    let refused = organism.land(&stopped, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &words_of_stop);

    // Now only a reset passes, and only a person can decide it.
    let epoch = |organism: &Organism| organism.status()["autonomy_epoch"].clone();
    let during = epoch(&organism);
    let other = organism.propose(&words(&mode(&organism, "HUMAN_GATED")));
    let approved = organism.tool_as("approver", &[], &["approve", &other, "--yes", "--wait", "5"]);
    approved.assert_exit(REFUSED, &words_of_stop);
    // A padded cause cannot pass for a fact about the reset.
    let cause = format!("the drill is over{}risk: low", " ".repeat(63));
    let next_step = ["each landing of agent", "redlatch propose grant restore\n"];
    let proposed = organism.tool_as("operator", &[], &["propose", "reset", "--cause", &cause]);
    proposed.assert_exit(0, &next_step);
    let approved = organism.approve("approver", proposed.json()["intent"].as_str().expect("a digest"));
    approved.assert_exit(0, &next_step);
    assert_eq!(approved.json()["stage"], "in_force", "{approved:#?}");
    let (facts, cause) = approved.err.split_once("written by ").expect("the cause comes last");
    assert!(facts.contains("\nrisk: high\n"), "{facts}");
    assert!(!facts.contains("drill"), "{facts}");
    assert!(cause.contains("  | cause: the drill is over"), "{cause}");
    assert!(!cause.contains("\nrisk"), "{cause}");
    assert_ne!(epoch(&organism), during);
    eventually("the organism is green again", STEP_TIMEOUT, || (organism.status()["state"] == "green").then_some(()));

    // After a reset, every grant is at tier A0. One restoration without files gives the tier back.
    assert_eq!(organism.grant_of("agent").1, "A0");
    let refused = organism.land(&stopped, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &["redlatch propose grant restore"]);
    organism.propose_and_approve(&["grant", "restore"]);
    // The gate asks the actuator too, which no longer holds the scope.
    let landed = organism.land(&stopped, LAND_TIMEOUT_S);
    landed.assert_exit(0, &["votes opened"]);
    assert_eq!(organism.head(), Some(stopped));
}

/// Only the authenticator's signature identifies an approver. Names, credential ids and claimed
/// keys in the request do not count, and neither does the party that submits it.
#[test]
fn the_authenticator_and_not_the_request_identifies_the_approver() {
    let organism = Organism::start("approver");
    let authenticator = |who: &str| {
        let file = organism.organism_folder().join(format!("clients/{who}/authenticator.toml"));
        std::fs::read_to_string(file).expect("`redlatch init` creates it")
    };
    let line = |text: &str, name: &str| {
        let found = text.lines().find(|line| line.starts_with(name));
        found.expect("a setting of the file").to_owned()
    };
    let approve_with = |who: &str, file: &str, intent: &str| {
        let settings = [("REDLATCH_AUTHENTICATOR", file)];
        organism.tool_as(who, &settings, &["approve", intent, "--yes"])
    };
    let (approver, deputy) = (authenticator("approver"), authenticator("deputy"));

    // The deputy signs in the approver's name, with the approver's credential id.
    let forged = approver.replace(&line(&approver, "secret"), &line(&deputy, "secret"));
    assert_ne!(forged, approver);
    let forged = write_private(&organism, "forged.toml", &forged);
    let intent = organism.propose(&words(&mode(&organism, "HUMAN_GATED")));
    approve_with("approver", &forged, &intent).assert_exit(REFUSED, &["bad_assertion"]);
    // A party cannot open a challenge for another person.
    approve_with("deputy", &forged, &intent).assert_exit(REFUSED, &["unauthorized"]);

    // The approver is the proposer, and cannot approve. It does not help if the deputy submits the
    // approval.
    let mode = mode(&organism, "HUMAN_GATED");
    let mut proposal = vec!["propose"];
    proposal.extend(words(&mode));
    let own = organism.tool_as("approver", &[], &proposal);
    assert_eq!(own.code, Some(0), "{own:#?}");
    let own = own.json()["intent"].as_str().expect("a digest").to_owned();
    organism.approve("approver", &own).assert_exit(REFUSED, &["approver_excluded"]);
    let carried = write_private(&organism, "approver.toml", &approver);
    approve_with("deputy", &carried, &own).assert_exit(REFUSED, &["approver_excluded"]);

    let approved = organism.approve("deputy", &own);
    assert_eq!(approved.code, Some(0), "{approved:#?}");
    assert_eq!(approvers(&organism, &own), ["deputy"]);
}

/// Returns who approved an intent, according to the journal.
fn approvers(organism: &Organism, intent: &str) -> Vec<String> {
    let caller = Caller::of(organism, "clients/agent");
    eventually("the decision is on the first node", STEP_TIMEOUT, || {
        let leaves = caller.leaves("n1");
        leaves.iter().find_map(|leaf| {
            let Ok(Event::Authorized { authorization: body }) = Event::from_canonical(leaf) else {
                return None;
            };
            let DecisionBasis::Human { decision, .. } = body.basis else {
                return None;
            };
            let this = decision.binding.intent_digest.to_string() == intent;
            this.then(|| decision.approvers.iter().map(|it| it.to_string()).collect())
        })
    })
}

/// Writes a file that only its owner can read.
fn write_private(organism: &Organism, name: &str, content: &str) -> String {
    use std::os::unix::fs::PermissionsExt as _;
    let path = organism.file(name, content);
    let mode = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(&path, mode).expect("the file was just made");
    path
}
