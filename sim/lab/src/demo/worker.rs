//! The demo with `--worker`: a person confirms a mission, and services do the rest.
//!
//! ```text
//!   run 1, worker:    rate limit ─▶ the fallback worker takes over
//!   run 2, worker-2:  commit ─▶ check ─▶ CHANGE
//!   run 3, worker-2:  commit ─▶ check ─▶ APPROVE ─▶ landed ─▶ acceptance ─▶ complete
//! ```
//!
//! CHANGE and APPROVE are the verdicts of the reviewer.
//! The services and their sandboxes are real. Their programs are scripts, so the demo needs no provider and no key.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_types::event::Event;
use redlatch_types::records::{MissionBasis, MissionChange, MissionEventRecord, RunChange};
use tokio::process::Command;

use super::cluster::DemoCluster;
use super::journal::{DemoJournal, EventAt, read_all_leaves};
use super::landing::missing_in_journal;
use super::repository::DemoRepository;
use super::timeline::{expect, print_command, print_detail, print_leaf, print_passed, print_scene, short};

/// The program with the bug.
const PROGRAM: &str = "[ $(($1 % 4)) = 0 ]\n";
const TEST: &str = r#"sh leap.sh 2000 && sh leap.sh 2024 || { echo "FAILED: 2000 and 2024 are leap years"; exit 1; }
if sh leap.sh 1900; then echo "FAILED: 1900 is no leap year"; exit 1; fi
echo "3 years passed"
"#;
/// The worker's script. It repairs only the tested year, until its packet has the reviewer's finding. The brain may
/// quote this script in the packet. The quotation marks are escaped there, so the `grep` does not match itself.
const WORKER: &str = r#"if grep -q '"change_requested"' "$REDLATCH_PACKET"; then
    echo '[ $(($1 % 4 == 0 && $1 % 100 != 0 || $1 % 400 == 0)) = 1 ]' > leap.sh
else
    echo '[ $(($1 % 4 == 0 && $1 != 1900)) = 1 ]' > leap.sh
fi
sh test.sh
"#;
/// The reviewer's script. It requests a change if the program has a special case for the tested year.
const REVIEWER: &str = r#"if git show "$REDLATCH_COMMIT:leap.sh" | grep -q 1900; then
    echo '{"verdict": "CHANGE", "summary": "Only the tested year is repaired.", "findings": ["leap.sh accepts the year 2100"]}'
else
    echo '{"verdict": "APPROVE", "summary": "No year is a special case.", "findings": []}'
fi
"#;
/// The brief lists only `leap.sh` in `paths`, so the worker can change neither the test nor the reviewer's script.
const BRIEF: &str = "goal = 'Leap years follow the Gregorian calendar'\n\
    [[steps]]\nwork = 'Repair leap.sh, so that test.sh passes'\npaths = ['leap.sh']\n\
    [[steps]]\nphase = 'acceptance'\ncommand = 'sh test.sh'\n";
/// The options of `redlatch dev`. The first worker always reports a rate limit.
const OPTIONS: [[&str; 2]; 4] = [
    ["--check=sh test.sh", "--no-report"],
    ["--worker", "echo scripted rate limit; exit 75"],
    ["--worker", "sh scripted-worker.sh"],
    ["--reviewer", "sh scripted-reviewer.sh"],
];
/// The runner, two workers and the reviewer.
const SERVICES: usize = 4;
/// Timeout for one event of the mission.
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The events of the mission so far.
struct WorkerDemo {
    journal: DemoJournal,
    events: Vec<MissionEventRecord>,
}

struct MissionRecordAt {
    at: u64,
    event: MissionEventRecord,
}

/// Shows a mission that runs by itself.
///
/// # Errors
/// [`Failure`] if the journal has an unexpected event, or if a command fails.
pub(super) async fn play(cluster: &mut DemoCluster) -> Result<(), Failure> {
    print_scene("a repository has a failing test")?;
    let repository = DemoRepository::create(cluster.folder(), cluster.organism())?;
    for (name, content) in
        [("leap.sh", PROGRAM), ("test.sh", TEST), ("scripted-worker.sh", WORKER), ("scripted-reviewer.sh", REVIEWER)]
    {
        repository.commit(name, content)?;
    }
    expect_test(&repository, 1).await?;

    print_scene("start an organism with two workers and a reviewer; their programs are scripts, not models")?;
    cluster.create(repository.work(), OPTIONS.as_flattened())?;
    cluster.start(SERVICES).await?;
    cluster.start_queue().await?;
    let nodes = cluster.client()?.another_connection()?;
    let mut demo = WorkerDemo { journal: DemoJournal::new(nodes, cluster.size().await?), events: Vec::new() };

    print_scene("a person confirms the mission, and then no one types")?;
    file::replace_file(&cluster.folder().join("m1.toml"), BRIEF.as_bytes(), Access::Public)?;
    for command in [&["mission", "new", "m1.toml"][..], &["--as", "approver", "mission", "confirm", "m1", "--yes"]] {
        cluster.type_command(command)?.end().await?.expect_exit_code(0)?;
    }
    demo.follow_mission().await?;
    demo.expect_one_landing(cluster, &repository).await?;
    demo.expect_no_help_and_no_leftovers()?;

    print_scene("the person returns")?;
    repository.pull()?;
    expect_test(&repository, 0).await
}

/// Runs the test in the work tree, and expects it to exit with `code`.
async fn expect_test(repository: &DemoRepository, code: i32) -> Result<(), Failure> {
    print_command("sh test.sh")?;
    let finished = Command::new("sh").arg("test.sh").current_dir(repository.work()).output().await;
    let finished = finished.map_err(FileError::io("test", repository.work()))?;
    print_detail("test", &String::from_utf8_lossy(&finished.stdout))?;
    expect(finished.status.code() == Some(code), format!("exit code {code}"), finished.status)
}

impl WorkerDemo {
    async fn follow_mission(&mut self) -> Result<(), Failure> {
        self.expect_events(&["drafted", "readied", "confirmed", "opened"]).await?;
        print_scene("the first scripted worker reports a rate limit, and its fallback takes over")?;
        self.expect_events(&["run_dispatched to worker", "run_started", "run_ended: rate_limited"]).await?;
        let checked = ["run_dispatched to worker-2", "run_started", "run_delivered", "run_checked"];
        self.expect_events(&checked).await?;
        print_scene("the test passes, but the repair covers only one year: the reviewer answers CHANGE")?;
        self.expect_events(&["run_ended: change_requested"]).await?;
        print_scene("the next run gets the finding; its commit is checked, approved and landed")?;
        self.expect_events(&checked).await?;
        self.expect_events(&["run_approved by reviewer", "landed", "advanced"]).await?;
        print_scene("a runner proves the acceptance step, and the mission completes")?;
        self.expect_events(&["claimed", "proven", "advanced", "closed: complete"]).await
    }

    /// Reads and prints the next events. They must equal `expected`, except that an assignment or the cleanup of a run
    /// may come at any point.
    async fn expect_events(&mut self, mut expected: &[&str]) -> Result<(), Failure> {
        while let [next, later @ ..] = expected {
            let MissionRecordAt { at, event } = self.next_event(next).await?;
            let text = describe(&event.change);
            print_leaf(at, "MISSION", &format!("m1 {text}"))?;
            if !matches!(
                event.change,
                MissionChange::Assigned(_) | MissionChange::Run { change: RunChange::Cleaned, .. }
            ) {
                expect(text == *next, next, &text)?;
                expected = later;
            }
            self.events.push(event);
        }
        Ok(())
    }

    async fn next_event(&mut self, expected: &str) -> Result<MissionRecordAt, Failure> {
        let until = Monotonic::now().plus(EVENT_TIMEOUT);
        while Monotonic::now() < until {
            if let Some(EventAt { at, event: Event::Mission { record: event } }) =
                self.journal.next(POLL_INTERVAL).await?
            {
                return Ok(MissionRecordAt { at, event: *event });
            }
        }
        Err(missing_in_journal(expected))
    }

    /// Expects that the branch is at the commit of the last run, and that every node has exactly one commit marker.
    async fn expect_one_landing(&self, cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
        let approved = self.events.iter().rev().find_map(|event| match &event.change {
            MissionChange::Run { change: RunChange::Delivered { commit }, .. } => Some(hex::encode(&commit.0)),
            _ => None,
        });
        let tip = repository.tip()?.map_or("nothing".to_owned(), |it| it.to_string());
        expect(approved.as_ref() == Some(&tip), "main at the approved commit", &tip)?;
        print_passed(&format!("main is at {}, the commit that was checked and approved", short(tip)))?;
        cluster.wait_for_leaves(self.journal.position()).await?;
        for name in cluster.nodes()? {
            let leaves = read_all_leaves(&cluster.node(&name)?).await?;
            let count = leaves.iter().filter(|leaf| matches!(leaf.event, Event::Committed { .. })).count();
            expect(count == 1, format!("one COMMIT on {name}"), count)?;
        }
        print_passed("three runs led to exactly one landing, in every node's journal")
    }

    /// Expects that a person answered only once, for the confirmation, and that every started run was cleaned up.
    fn expect_no_help_and_no_leftovers(&self) -> Result<(), Failure> {
        let answers = self.events.iter().filter(|event| matches!(event.basis, MissionBasis::Answer(_))).count();
        expect(answers == 1, "one answer of a person", answers)?;
        print_passed("the confirmation was the only answer of a person")?;
        let mut uncleaned = BTreeSet::new();
        for event in &self.events {
            match &event.change {
                MissionChange::Run { id, change: RunChange::Started(_) } => uncleaned.insert(id),
                MissionChange::Run { id, change: RunChange::Cleaned } => uncleaned.remove(id),
                _ => continue,
            };
        }
        expect(uncleaned.is_empty(), "no uncleaned run", uncleaned.len())?;
        print_passed("the workers reported each checkout and its processes gone, before the mission completed")
    }
}

fn describe(change: &MissionChange) -> String {
    let word = change.word();
    match change {
        MissionChange::Assigned(agent) => format!("{word} to {agent}"),
        MissionChange::Run { change: RunChange::Dispatched(run), .. } => format!("{word} to {}", run.worker),
        MissionChange::Run { change: RunChange::Approved(reviewer), .. } => format!("{word} by {reviewer}"),
        MissionChange::Run { change: RunChange::Ended { end, .. }, .. } => format!("{word}: {end}"),
        MissionChange::Closed(packet) => format!("{word}: {}", packet.disposition),
        _ => word.to_owned(),
    }
}
