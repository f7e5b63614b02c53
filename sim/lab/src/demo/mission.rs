//! The demo with `--mission`: a mission advances only on proof, and keeps its progress through an interruption,
//! the loss of the leader and a stop.
//!
//! ```text
//!   m1: commit ─▶ branch ─▶ answer ─▶ commit ─▶ commit ─▶ RED ─▶ reset ─▶ test ─▶ answer ─▶ closed
//!                    └─ the leader is killed                                                   │
//!   m2: waits in the queue ──────────────────────────────────────────────────────────────────▶ opens
//! ```
//!
//! After each command, the next mission events in the journal must be exactly the expected ones.

use std::time::Duration;

use redlatch_base::file::{self, Access};
use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_client::answer::{ApprovedIntent, MissionNextStep, ProposedIntent};
use redlatch_types::event::Event;

use super::cluster::{DemoCluster, LeaderInTerm};
use super::journal::{DemoJournal, EventAt, read_all_leaves};
use super::landing::{self, DemoLanding, LandingMilestone};
use super::repository::{DemoRepository, text};
use super::stop;
use super::timeline::{expect, print_detail, print_leaf, print_passed, print_scene};
use super::tool::CommandOutput;

/// Three landings and a test. The brief has no acceptance step, so it gets the default: a person judges the result.
const FIRST_BRIEF: &str = "goal = 'The parser accepts Windows line ends'\n\
    [[steps]]\nland = 'refs/heads/main'\n\
    [[steps]]\nland = 'refs/heads/main'\n\
    [[steps]]\nland = 'refs/heads/main'\n\
    [[steps]]\ncommand = 'cat PARSER.md TESTS.md MANUAL.md'\n";
const SECOND_BRIEF: &str = "goal = 'The parser is fast'\n[[steps]]\ncommand = 'cat PARSER.md'\n";
/// Timeout for one event of a mission.
const EVENT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Exit code of a refusal.
const EXIT_REFUSED: i32 = 3;

/// The organism, and everything that happened to its missions so far.
struct MissionDemo<'a> {
    cluster: &'a mut DemoCluster,
    repository: &'a DemoRepository,
    journal: DemoJournal,
    /// The mission events that were read so far, for example `m1 opened`.
    events: Vec<String>,
}

struct MissionEventAt {
    at: u64,
    text: String,
}

/// Shows a mission from its brief to its end.
///
/// # Errors
/// [`Failure`] if the journal has an unexpected event, or if a command fails.
pub(super) async fn play(cluster: &mut DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    let nodes = cluster.client()?.another_connection()?;
    let journal = DemoJournal::new(nodes, cluster.size().await?);
    let mut demo = MissionDemo { cluster, repository, journal, events: Vec::new() };
    demo.propose_two_missions().await?;
    print_scene("the first commit lands, which proves step 1")?;
    demo.land("1", "PARSER.md").await?;
    demo.lose_leader_in_branch().await?;
    print_scene("two more commits land, which proves steps 2 and 3")?;
    demo.land("2", "TESTS.md").await?;
    let commit = demo.land("3", "MANUAL.md").await?;
    demo.stop_and_reset(&commit).await?;
    demo.close().await
}

impl MissionDemo<'_> {
    async fn propose_two_missions(&mut self) -> Result<(), Failure> {
        print_scene("an agent proposes two missions, and a person confirms their scope")?;
        self.propose("m1", FIRST_BRIEF).await?;
        self.expect_events(&["m1 drafted", "m1 readied", "m1 confirmed", "m1 opened"]).await?;
        self.propose("m2", SECOND_BRIEF).await?;
        self.expect_events(&["m2 drafted", "m2 readied", "m2 confirmed"]).await?;
        print_passed("mission m1 has the only slot, and m2 waits")
    }

    async fn propose(&self, mission: &str, brief: &str) -> Result<(), Failure> {
        let path = self.cluster.folder().join(format!("{mission}.toml"));
        file::replace_file(&path, brief.as_bytes(), Access::Public)?;
        self.act("agent", &["new", text(&path)?]).await?;
        self.act("approver", &["confirm", mission, "--yes"]).await
    }

    /// Lands a commit that adds one file, for a step of the first mission. Returns the commit's id.
    async fn land(&mut self, step: &str, file_name: &str) -> Result<String, Failure> {
        let commit = self.repository.commit(file_name, "small\n")?;
        let from = self.cluster.size().await?;
        let options = ["--mission", "m1", "--step", step];
        let landing = DemoLanding::start_with(self.cluster, self.repository, &commit, from, &options);
        let mut landing = landing.await?;
        landing.read_until(self.cluster, LandingMilestone::Reported).await?;
        landing.expect_complete().await?;
        self.repository.expect_tip(Some(&commit))?;
        self.expect_events(&["m1 landed", "m1 advanced"]).await?;
        Ok(commit.to_string())
    }

    /// Kills the leader while a mission branch is open. After the answer, the work must return to the same step.
    async fn lose_leader_in_branch(&mut self) -> Result<(), Failure> {
        print_scene("the agent has a question for a person: a branch interrupts step 2")?;
        let question = [
            "branch",
            "m1",
            "--cause",
            "old-files",
            "--kind",
            "judgement",
            "--judge",
            "PARSER.md",
            "--claim",
            "the parser may change old files",
        ];
        self.act("agent", &question).await?;
        self.expect_events(&["m1 branch_opened"]).await?;

        print_scene("the leader is killed, and a person answers")?;
        let LeaderInTerm { name: leader, term } = self.cluster.leader().await?;
        self.cluster.kill_leader(&leader, term).await?;
        self.act("approver", &["answer", "m1", "--yes"]).await?;
        self.expect_events(&["m1 proven", "m1 advanced"]).await?;
        self.cluster.expect_leader_after(term).await?;
        self.cluster.restart(&leader).await?;
        self.expect_next("m1, step 2: land").await?;
        print_passed("the work is back at the step that the branch interrupted")
    }

    /// Stops the mission before its test is proven. No proof counts until a person resets the stop.
    async fn stop_and_reset(&mut self, commit: &str) -> Result<(), Failure> {
        print_scene("RED: a safety officer stops the mission before its test is proven")?;
        // Kill the runner first. Otherwise it would prove the claim before the RED is raised.
        self.cluster.kill("runner").await?;
        self.act("agent", &["claim", "m1", "--commit", commit]).await?;
        self.expect_events(&["m1 claimed"]).await?;
        stop::raise(self.cluster, "mission:m1").await?;
        let log = self.cluster.folder().join("test.log");
        let repo = text(self.repository.work())?;
        let log = text(&log)?;
        let verify = ["verify", "m1", "--repo", repo, "--commit", commit, "--log", log];
        let stopped = self.run("runner", &verify).await?;
        let stopped = stopped.expect_exit_code(EXIT_REFUSED)?;
        print_detail("verify", stopped.error())?;
        self.expect_next("m1, step 4: verify, stopped by frozen").await?;
        print_passed("no proof counts during the stop; the mission keeps its slot")?;

        print_scene("a person resets the stop, and the runner proves the test")?;
        let reset = ["propose", "reset", "--cause", "the demo has tested the stop"];
        let proposed: ProposedIntent = self.cluster.ask(&reset).await?;
        let intent = proposed.intent.to_string();
        let approved: ApprovedIntent = self.cluster.ask(&["approve", &intent, "--yes"]).await?;
        let reset_at = approved.position.0;
        print_leaf(reset_at, "RESET", "approved by a person, and in force")?;
        self.cluster.restart("runner").await?;
        let proven_at = self.expect_events(&["m1 proven"]).await?;
        let expected = format!("no proof before the reset at {reset_at}");
        expect(proven_at > reset_at, expected, proven_at)?;
        self.expect_events(&["m1 advanced"]).await?;
        print_passed("the mission advanced only after the reset")
    }

    async fn close(&mut self) -> Result<(), Failure> {
        print_scene("the agent cannot complete the mission before a person accepts the result")?;
        let close = ["close", "m1", "--note", "old files are changed too"];
        let early = self.run("agent", &close).await?;
        let early = early.expect_exit_code(EXIT_REFUSED)?;
        print_detail("close", early.error())?;
        let is_unproven = early.error().contains("not_proven");
        expect(is_unproven, "not_proven", early.error())?;
        self.act("approver", &["answer", "m1", "--yes"]).await?;
        self.expect_events(&["m1 proven", "m1 advanced"]).await?;

        print_scene("the mission is complete, and the next one gets the slot")?;
        self.act("agent", &close).await?;
        let last = self.expect_events(&["m1 closed", "m2 opened"]).await?;
        self.expect_next("m2, step 1: claim").await?;
        self.expect_same_events_everywhere(last).await
    }

    /// Runs a mission command as this party. It must succeed.
    async fn act(&self, party: &str, command: &[&str]) -> Result<(), Failure> {
        let finished = self.run(party, command).await?;
        finished.expect_exit_code(0).map(drop)
    }

    async fn run(&self, party: &str, command: &[&str]) -> Result<CommandOutput, Failure> {
        let arguments = [&["--as", party, "mission"][..], command].concat();
        self.cluster.type_command(&arguments)?.end().await
    }

    /// Expects that `mission next` answers with this mission, step and action. The command gets no arguments, so the
    /// answer comes from the nodes alone.
    async fn expect_next(&self, expected: &str) -> Result<(), Failure> {
        let answer: MissionNextStep = self.cluster.ask(&["mission", "next"]).await?;
        let step = answer.contract.as_ref().and_then(|it| it.step);
        let step = step.map_or("no step".to_owned(), |it| format!("step {it}"));
        let mut position = format!("{}, {step}: {}", answer.mission, answer.next);
        if let Some(code) = &answer.stopped_by {
            position += &format!(", stopped by {code}");
        }
        print_detail("next", &position)?;
        expect(position == expected, expected, &position)
    }

    /// Reads and prints the next mission events, which must equal `expected`. Returns the position of the last event.
    async fn expect_events(&mut self, expected: &[&str]) -> Result<u64, Failure> {
        let mut last = 0;
        for expected in expected {
            let MissionEventAt { at, text: event } = self.next_event(expected).await?;
            print_leaf(at, "MISSION", &event)?;
            expect(event == *expected, expected, &event)?;
            self.events.push(event);
            last = at;
        }
        Ok(last)
    }

    /// Waits for the next mission event. `expected` is only for the error message.
    async fn next_event(&mut self, expected: &str) -> Result<MissionEventAt, Failure> {
        let until = Monotonic::now().plus(EVENT_TIMEOUT);
        while Monotonic::now() < until {
            if let Some(EventAt { at, event }) = self.journal.next(POLL_INTERVAL).await?
                && let Some(event) = mission_event(&event)
            {
                return Ok(MissionEventAt { at, text: event });
            }
        }
        Err(landing::missing_in_journal(expected))
    }

    /// Reads the whole journal of each node, and expects the mission events that this demo has seen, and no others.
    /// `last` is the position of the last such event.
    async fn expect_same_events_everywhere(&self, last: u64) -> Result<(), Failure> {
        self.cluster.wait_for_leaves(last.saturating_add(1)).await?;
        for name in self.cluster.nodes()? {
            let leaves = read_all_leaves(&self.cluster.node(&name)?).await?;
            let events = leaves.iter().filter_map(|leaf| mission_event(&leaf.event));
            let events: Vec<String> = events.collect();
            let expected = format!("the same events of missions on {name}");
            expect(events == self.events, expected, events.join(", "))?;
        }
        let count = self.events.len();
        print_passed(&format!("every node's journal has the same {count} events of missions, in this order"))
    }
}

/// What happened to which mission, for example `m1 opened`.
fn mission_event(event: &Event) -> Option<String> {
    match event {
        Event::Mission { record: event } => Some(format!("{} {}", event.mission.id(), event.change.word())),
        _ => None,
    }
}
