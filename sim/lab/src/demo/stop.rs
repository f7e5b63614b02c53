//! The stop in the demo: an officer raises RED, the actuator holds the scope, the journal latches it, and no
//! branch moves. The ordinary demo calls `play` after its landings. The demo with `--mission` uses only `raise`.

use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::{OrganismStatus, SourceReply, StopReport};
use redlatch_types::event::Event;

use super::cluster::DemoCluster;
use super::evidence;
use super::journal::{DemoJournal, EventAt, read_all_leaves};
use super::landing::{self, DemoLanding, LandingMilestone};
use super::repository::DemoRepository;
use super::timeline::{expect, print_command, print_detail, print_leaf, print_passed, print_scene, short};

/// The scope that the RED of the ordinary demo stops.
const SCOPE: &str = "action:land";
/// Timeout for the stop, from RED to completion.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Exit code of `status` while anything is stopped.
const EXIT_STOPPED: i32 = 2;
/// Exit code of a refusal.
const EXIT_REFUSED: i32 = 3;

/// Positions of the stop's steps in the journal: latched, terminal (complete), and acknowledged by the sentinel.
#[derive(Default)]
pub(super) struct StopPositions {
    latched: Option<u64>,
    terminal: Option<u64>,
    acknowledged: Option<u64>,
    epochs: Option<AutonomyEpochs>,
}

/// The autonomy epoch before and after the stop.
#[derive(Clone, Copy)]
struct AutonomyEpochs {
    old: u64,
    new: u64,
}

/// Raises RED after a landing has committed but before its branch has moved.
///
/// # Errors
/// [`Failure`] if the branch still moves, or if the stop does not complete.
pub(super) async fn play(cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    print_scene("a RED races a COMMIT: a landing commits, but the demo delays its push like a slow git server")?;
    repository.delay_pushes()?;
    let tip = repository.tip()?;
    let commit = repository.commit("THIRD.md", "small too\n")?;
    let from = cluster.size().await?;
    let mut landing = DemoLanding::start(cluster, repository, &commit, from).await?;
    landing.read_until(cluster, LandingMilestone::Prepared).await?;
    landing.kill().await?;
    landing.read_until(cluster, LandingMilestone::Committed).await?;
    let intent = landing.intent()?;

    print_scene("RED: a safety officer stops all landings, and the journal latches the stop")?;
    let stop = raise(cluster, SCOPE).await?;
    let latched = stop.latched.unwrap_or(0);

    print_scene("after RED no branch moves, not even for the landing that was already committed")?;
    repository.resume_pushes()?;
    let push = repository.push(&commit, Some(intent))?;
    print_detail("gate", &push.gate_answer)?;
    push.expect_refused()?;
    repository.expect_tip(tip.as_ref())?;
    print_passed("the branch did not move")?;
    refused_landing(cluster, repository).await?;
    repository.expect_tip(tip.as_ref())?;
    expect_stop_in_status(cluster).await?;
    expect_nothing_positive_after(cluster, latched).await?;

    print_scene("the receipts of the stop are verified offline, with two files")?;
    evidence::verify(cluster, "latch", latched, "red_latched").await?;
    evidence::verify(cluster, "stop", stop.terminal.unwrap_or(0), "safety_terminal").await?;
    print_passed("the receipts prove the latch and its completion; the altered receipts are refused")
}

/// Raises RED, and prints each step of the stop from the journal.
///
/// # Errors
/// [`Failure`] if the stop does not complete.
pub(super) async fn raise(cluster: &DemoCluster, scope: &str) -> Result<StopPositions, Failure> {
    let mut journal = DemoJournal::new(cluster.client()?.another_connection()?, cluster.size().await?);
    let raise = ["--dir", cluster.dir(), "red", "raise", "--scope", scope, "--reason", "the demo tests the stop"];
    print_command(&cluster.tool.command_line(&raise))?;
    let output = cluster.tool.run_to_success(&raise).await?;
    let first = output.lines().next().unwrap_or_default();
    print_detail("RED", first.trim_start_matches("RED").trim())?;
    wait_for_hold(cluster, scope).await?;
    let until = Monotonic::now().plus(STOP_TIMEOUT);
    let mut stop = StopPositions::default();
    while stop.acknowledged.is_none() {
        match journal.next(POLL_INTERVAL).await? {
            Some(EventAt { at, event }) => stop.print_event(at, &event)?,
            None => {
                let late = Monotonic::now() >= until;
                let actual = match (stop.latched, stop.terminal) {
                    (None, _) => "no latch",
                    (Some(_), None) => "a latch that is not complete",
                    (Some(_), Some(_)) => "a stop that the sentinel has not closed",
                };
                expect(!late, "the stop to be latched, completed and acknowledged", actual)?;
            }
        }
    }
    expect(stop.latched.is_some(), "a latch", "none")?;
    expect(stop.terminal.is_some(), "the end of the stop", "none")?;
    let is_raised_by_one = stop.epochs.is_some_and(|AutonomyEpochs { old, new }| new == old + 1);
    expect(
        is_raised_by_one,
        "the autonomy epoch to rise by one",
        stop.epochs.map_or("no change".to_owned(), |AutonomyEpochs { old, new }| format!("{old} to {new}")),
    )?;
    print_passed("the journal latched the RED and raised the autonomy epoch")?;
    Ok(stop)
}

impl StopPositions {
    /// Prints an event if it is a step of the stop, and records the steps that `raise` checks.
    fn print_event(&mut self, at: u64, event: &Event) -> Result<(), Failure> {
        match event {
            Event::RedLatched { receipt, stop, .. } => {
                self.latched.get_or_insert(at);
                let scopes: Vec<String> = stop.scopes.iter().map(ToString::to_string).collect();
                let line = format!("latch {}: nothing commits any more in {}", receipt.latch_epoch, scopes.join(" "));
                print_leaf(at, "LATCH", &line)
            }
            Event::SafetyIntentStored { attempt: intent } => {
                let line = format!("attempt {} to carry out the stop, signed by the actuator", intent.attempt_sequence);
                print_leaf(at, "SAFETY INTENT", &line)
            }
            Event::SafetyPrepared { transaction_id: id, .. } => {
                print_leaf(at, "SAFETY PREPARE", &format!("transaction {}", short(id)))
            }
            Event::LatchCommitting { latch, .. } => print_leaf(at, "SAFETY CLAIM", &format!("latch {latch}")),
            Event::SafetyCommitted { marker } => {
                let old = marker.old_autonomy_epoch.0;
                let new = marker.new_autonomy_epoch.0;
                self.epochs = Some(AutonomyEpochs { old, new });
                let line =
                    format!("marker {}, autonomy epoch {old} to {new}: older permissions are void", marker.marker);
                print_leaf(at, "SAFETY COMMIT", &line)
            }
            Event::EpochPublished { record: epoch } => {
                let line = format!("mode {}, autonomy epoch {}", epoch.active_mode, epoch.autonomy_epoch);
                print_leaf(at, "EPOCH", &line)
            }
            Event::GrantRevoked { grant_id: grant } => print_leaf(at, "REVOKED", &format!("grant {}", short(grant))),
            Event::SafetyTerminal { latch, .. } => {
                self.terminal = Some(at);
                print_leaf(at, "TERMINAL", &format!("latch {latch}: the stop is complete"))
            }
            Event::OutboxAcknowledged { latch, .. } => {
                self.acknowledged = Some(at);
                print_leaf(at, "ACKNOWLEDGED", &format!("latch {latch}: the sentinel has closed its RED"))
            }
            _ => Ok(()),
        }
    }
}

/// Waits until the actuator holds the scope. Its answer is signed and contains the nonce of the request.
async fn wait_for_hold(cluster: &DemoCluster, scope: &str) -> Result<(), Failure> {
    let until = Monotonic::now().plus(STOP_TIMEOUT);
    loop {
        let answer: StopReport = cluster.run_for_json(&["red", "show"], 0).await?;
        if let SourceReply::Seen(hold) = &answer.hold
            && hold.held.iter().any(|it| it == scope)
        {
            return print_detail("HOLD", &format!("the actuator blocks {} (signed answer)", hold.held.join(" ")));
        }
        let late = Monotonic::now() >= until;
        let actual = match answer.hold {
            SourceReply::Seen(hold) => format!("it holds {}", hold.held.join(" ")),
            SourceReply::Silent { error } => error,
        };
        expect(!late, format!("the actuator to hold {scope}"), actual)?;
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Shows that a new landing is refused too, even before its check.
async fn refused_landing(cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    let commit = repository.commit("FOURTH.md", "small as well\n")?;
    let running = landing::type_land(cluster, repository, &commit, &["-o", "json"])?;
    let finished = running.end().await?.expect_exit_code(EXIT_REFUSED)?;
    print_detail("land", finished.error())?;
    let answer: serde_json::Value = serde_json::from_str(&finished.out).unwrap_or_default();
    expect(answer["error"]["code"] == "frozen", "a refusal because of the stop", &finished.out)?;
    print_passed("a new landing is refused as well")
}

/// Expects that `redlatch status` shows the stop.
async fn expect_stop_in_status(cluster: &DemoCluster) -> Result<(), Failure> {
    print_command("redlatch --dir organism status")?;
    let status: OrganismStatus = cluster.run_for_json(&["status"], EXIT_STOPPED).await?;
    for stop in &status.stops {
        print_detail("stop", stop)?;
    }
    let mode = &status.mode;
    let epoch = status.autonomy_epoch;
    print_detail("mode", &format!("{mode}, autonomy epoch {epoch}"))?;
    expect(!status.stops.is_empty(), "a stop in the status", "none")
}

/// Reads the whole journal of each node, and expects no positive event after the latch.
async fn expect_nothing_positive_after(cluster: &DemoCluster, latched: u64) -> Result<(), Failure> {
    let from = usize::try_from(latched).unwrap_or(usize::MAX);
    for name in cluster.nodes()? {
        let leaves = read_all_leaves(&cluster.node(&name)?).await?;
        let after = leaves.iter().skip(from).map(|leaf| &leaf.event);
        let positive = after.filter(|event| {
            event.permits_something() || matches!(event, Event::Authorized { .. } | Event::Prepared { .. })
        });
        let positive_events: Vec<&str> = positive.map(Event::word).collect();
        let actual = format!("{positive_events:?}");
        expect(positive_events.is_empty(), format!("no decision or commit after the latch on {name}"), actual)?;
    }
    print_passed("after the latch, no node's journal has a decision, PREPARE, COMMIT or claim")
}
