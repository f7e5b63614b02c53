//! What a user need not type: the folder of the organism, the end of an id, and the id of a subject's only grant.

use std::process::Command;

use super::{Answer, Checkout, STEP_TIMEOUT, Value, binary, command, eventually};

const USAGE: i32 = 2;

/// A command in a folder of the clone, without an option or a variable that names the organism.
fn plain(clone: &Checkout, folder: &str, line: &str) -> Command {
    let mut tool = command(&binary("redlatch"));
    tool.current_dir(clone.folder.join(folder)).args(line.split(' '));
    tool
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

pub(super) fn commands_find_the_organism_of_the_clone(clone: &Checkout) {
    std::fs::create_dir(clone.folder.join("empty")).expect("writable");
    Answer::of(&mut plain(clone, "empty", "intent list")).assert_exit(0, &[]);
    clone.git("clone -q --template= ../organism/repositories/demo.git ../second-clone");
    for line in ["intent list", "red show"] {
        let answer = Answer::of(&mut plain(clone, "../second-clone", line));
        answer.assert_exit(0, &[]);
        assert_eq!(answer.err.matches("using this repository's development organism in ").count(), 1, "{answer:#?}");
    }
    Answer::of(&mut plain(clone, "../second-clone", "--config /nowhere red show")).assert_exit(USAGE, &["/nowhere"]);
    Answer::of(&mut plain(clone, ".", "--dir /nowhere intent list")).assert_exit(USAGE, &["/nowhere"]);
    for variable in ["REDLATCH_DIR", "REDLATCH_CONFIG"] {
        Answer::of(plain(clone, ".", "intent list").env(variable, "/nowhere")).assert_exit(USAGE, &["/nowhere"]);
    }
    Answer::of(&mut plain(clone, ".", "mcp")).assert_exit(USAGE, &["no configuration", "redlatch attach"]);
}

/// The clone's HEAD has landed.
pub(super) fn a_prefix_names_an_intent_and_a_log(clone: &Checkout) {
    let proposed = clone.json("operator", "propose check other --command ls");
    let (intent, prefix) = (text(&proposed["intent"]), &text(&proposed["intent"])[..12]);
    clone.run(&format!("approve {prefix} --yes")).assert_exit(USAGE, &["--yes needs the whole digest"]);
    assert_eq!(clone.json("operator", &format!("intent withdraw --intent {prefix}"))["intent"], intent);
    assert_eq!(clone.json("agent", &format!("intent show {prefix}…"))["intent"], intent);
    clone.run("intent show 000000000000").assert_exit(USAGE, &["no intent has an id that starts with 000000000000"]);

    let log = clone.json("agent", "check log");
    assert_eq!(clone.json("agent", &format!("check log {}", &text(&log["log_digest"])[..12])), log);
}

pub(super) fn a_new_agent_finds_the_gated_copy_and_learns_that_it_has_no_grant(clone: &Checkout) {
    clone.json("operator", "admit sam --new agent");
    clone.git("clone -q --bare . ../ungated.git");
    clone.git("remote add origin ../ungated.git");
    clone.commit("sam", "");
    clone.run("land --ref topic --repo origin").assert_exit(1, &["no git gate in front", "went to ../ungated.git"]);

    let detached = Answer::of(&mut clone.command("sam", "-o json land --ref topic --detach"));
    detached.assert_exit(0, &["warning: no grant reaches", "--ask"]);
    let show = format!("queue show {}", text(&detached.json()["request"]));
    let end =
        eventually("the end", STEP_TIMEOUT, || Some(clone.json("sam", &show)).filter(|it| it["state"] == "refused"));
    assert!(text(&end["summary"]).contains("no grant") && text(&end["next"]).contains("--ask"), "{end:#}");
}

/// The clone has a commit with the title `sam` that has not landed on `topic`.
pub(super) fn an_attached_agent_lands_under_its_own_name(clone: &Checkout) {
    Answer::of(&mut plain(clone, ".", "attach cursor")).assert_exit(0, &["naming this agent cursor"]);
    let servers = std::fs::read_to_string(clone.folder.join(".cursor/mcp.json")).expect("written");
    assert!(servers.contains("--as") && servers.contains(r#""cursor""#), "{servers}");
    clone.json("cursor", "land --ref topic");
    eventually("the queue shows name and title", STEP_TIMEOUT, || {
        clone.run("queue").out.lines().any(|it| it.contains(" cursor ") && it.contains(r#""sam""#)).then_some(())
    });
}

/// The agent has no grant afterwards.
pub(super) fn a_subject_names_its_only_grant(clone: &Checkout) {
    let has_grant = || {
        let governance = clone.json("operator", "governance");
        governance["grants"].as_array().expect("a list").iter().any(|it| it["subject"] == "agent")
    };
    assert!(has_grant());
    let proposed = clone.json("operator", "propose grant revoke agent");
    if proposed["decided_by"] == "HUMAN" {
        clone.json("approver", &format!("approve {} --yes", text(&proposed["intent"])));
    }
    eventually("the grant is revoked", STEP_TIMEOUT, || (!has_grant()).then_some(()));

    let repeat = format!("propose grant revoke agent --event-id {}", text(&proposed["event_id"]));
    assert_eq!(clone.json("operator", &repeat)["intent"], proposed["intent"]);
}

/// Everything is stopped afterwards.
pub(super) fn attach_and_a_red_name_the_recorded_organism(clone: &Checkout) {
    let folder = clone.organism.canonicalize().expect("a folder").display().to_string();
    Answer::of(&mut plain(clone, ".", "attach claude")).assert_exit(0, &["naming this agent claude"]);
    let servers = std::fs::read_to_string(clone.folder.join(".mcp.json")).expect("written");
    assert!(servers.contains("--dir") && servers.contains(&folder), "{servers}");

    let grants = clone.json("operator", "governance")["grants"].to_string();
    assert!(!grants.contains("claude"), "the first agent has no grant to copy: {grants}");

    clone.json("operator", "red raise --scope subject:claude --reason drill");
    clone.commit("after-the-stop", "");
    let land = |agent, line| Answer::of(&mut clone.command(agent, line));
    eventually("the stop is complete", STEP_TIMEOUT, || {
        clone.run("journal tail").out.contains("safety_terminal").then_some(())
    });
    land("claude", "land --ref topic --ask").assert_exit(3, &["frozen"]);
    eventually("the other agent lands", STEP_TIMEOUT, || {
        (land("cursor", "land --ref topic").code == Some(0)).then_some(())
    });
    Answer::of(&mut plain(clone, ".", "attach gemini")).assert_exit(0, &["shares the name `agent`", "a stop"]);

    for line in ["red raise --scope everything --reason drill", "red show"] {
        Answer::of(&mut plain(clone, ".", line)).assert_exit(0, &[&folder, "for production, pass --config"]);
    }
}

pub(super) fn a_command_reports_that_the_organism_is_gone(clone: &Checkout) {
    std::fs::rename(&clone.organism, clone.organism.with_extension("moved")).expect("moved");
    Answer::of(&mut plain(clone, ".", "status")).assert_exit(USAGE, &["that organism is gone", "redlatch dev"]);
    Answer::of(&mut plain(clone, ".", "completion bash")).assert_exit(0, &[]);
}
