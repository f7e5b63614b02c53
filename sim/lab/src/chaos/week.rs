//! `redlatch chaos --week`: plays a team's week on a development organism, with real git.
//!
//! ```text
//!   seed ─▶ agents: commit, stack, pull, land ──┐
//!           persons: approve, remove, undo ─────┼─▶ office ─▶ answers, plain git ─▶ judge
//!           a restart of all services ──────────┘
//! ```
//!
//! A week is a series of *steps*. Each step makes one random *move* of an agent or a person. The *office* holds the
//! organism and the work trees, and runs the commands. The *judge* checks that the branch has the right content.
//!
//! Each *change* is one file, whose name begins with the change's number. So the judge can tell from the file names
//! which changes have landed, and needs none of redlatch's code. The seed fixes the random choices, but not the timing
//! of the landings that run meanwhile.

mod agents;
mod judge;
mod persons;

use std::path::PathBuf;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use redlatch_admin::dev;
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_client::answer::ChaosWeek;
use redlatch_terminal::output;

use super::office::gitea::{Gitea, GiteaOptions};
use super::office::{AGENTS, Office};
use super::{summary, system};
use judge::Judge;

/// What can happen in one step.
#[derive(Clone, Copy, Debug)]
enum Move {
    Add,
    Delete,
    Rename,
    Amend,
    AmendLanded,
    Revert,
    LandUnfinished,
    PickRefused,
    TakeOver,
    Pull,
    StartAnew,
    Approve,
    Decline,
    Remove,
    RollBack,
    Restart,
}

/// Each move, and how often it comes in a hundred steps.
const MOVES: [(Move, usize); 16] = [
    (Move::Add, 27),
    (Move::Delete, 10),
    (Move::Rename, 4),
    (Move::Amend, 3),
    (Move::AmendLanded, 2),
    (Move::Revert, 3),
    (Move::LandUnfinished, 1),
    (Move::PickRefused, 3),
    (Move::TakeOver, 5),
    (Move::Pull, 11),
    (Move::StartAnew, 10),
    (Move::Approve, 9),
    (Move::Decline, 2),
    (Move::Remove, 6),
    (Move::RollBack, 3),
    (Move::Restart, 1),
];

/// Why a week ends early.
enum Halt {
    /// The product has broken a promise, and the judge cannot follow it further.
    Fault(String),
    /// The run itself cannot go on.
    Failure(Failure),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Halt {
        Halt::Failure(failure)
    }
}

/// One run.
struct Week {
    office: Office,
    judge: Judge,
    rng: ChaCha20Rng,
    step: u64,
}

/// Plays the week. A *fault* here is a promise that redlatch has broken. If there is a fault, the temporary folder of
/// the run is kept for inspection.
pub(super) async fn play(
    steps: u64,
    seed: Option<u64>,
    tool: Option<PathBuf>,
    options: &GiteaOptions,
) -> Result<ChaosWeek, Failure> {
    let seed = seed.unwrap_or_else(world::now_unix_ms);
    let tool = tool.map_or_else(|| system::sibling("redlatch"), Ok)?;
    let office = Office::open(tool, Gitea::of(options)?).await?;
    let judge = Judge::new(office.head().await?, office.files("main").await?);
    let mut week = Week { office, judge, rng: ChaCha20Rng::seed_from_u64(seed), step: 0 };
    let ended = tokio::select! {
        biased;
        () = dev::stopped() => Err(Halt::Failure(system::failed("the week was interrupted"))),
        ended = week.run(steps) => ended,
    };
    week.office.stop().await;
    let mut faults = week.judge.faults;
    match ended {
        Ok(()) => {}
        Err(Halt::Fault(fault)) => faults.push(fault),
        Err(Halt::Failure(failure)) if faults.is_empty() => return Err(failure),
        Err(Halt::Failure(failure)) => faults.push(format!("the week has ended early: {}", failure.text)),
    }
    let is_broken = !faults.is_empty();
    Ok(ChaosWeek {
        verdict: if is_broken { "broken" } else { summary::HELD }.to_owned(),
        seed: seed.into(),
        steps: week.step.into(),
        landings: week.judge.totals.landings.into(),
        approvals: week.judge.totals.approvals.into(),
        refusals: week.judge.totals.refusals.into(),
        faults,
        folder: is_broken.then(|| week.office.keep().display().to_string()),
    })
}

pub(super) fn text(week: &ChaosWeek) -> String {
    let mut lines = vec![
        ("verdict", week.verdict.clone()),
        ("seed", week.seed.to_string()),
        ("steps", week.steps.to_string()),
        ("landings", week.landings.to_string()),
        ("approvals", week.approvals.to_string()),
        ("refusals", week.refusals.to_string()),
    ];
    lines.extend(week.faults.iter().map(|it| ("fault", it.clone())));
    lines.extend(week.folder.iter().map(|it| ("files", it.clone())));
    output::lines(&lines)
}

impl Week {
    async fn run(&mut self, steps: u64) -> Result<(), Halt> {
        let moves = Vec::from_iter(MOVES.iter().flat_map(|(it, weight)| std::iter::repeat_n(*it, *weight)));
        while self.step < steps {
            self.step += 1;
            // Give each step its own stream of random numbers. Timing can change how many numbers a step uses, and that
            // must not change the choices of later steps.
            self.rng.set_stream(self.step);
            self.rng.set_word_pos(0);
            let agent = AGENTS[self.below(AGENTS.len())];
            let next = moves[self.below(moves.len())];
            let earlier_faults = self.judge.faults.len();
            self.make(next, agent).await?;
            for fault in &self.judge.faults[earlier_faults..] {
                self.note(&format!("FAULT: {fault}"));
            }
        }
        // At the end, persons approve every request that still waits for them. After that, every request must have
        // ended.
        while self.approve().await? {}
        Ok(())
    }

    async fn make(&mut self, next: Move, agent: &'static str) -> Result<(), Halt> {
        match next {
            Move::Add => self.add(agent).await,
            Move::Delete => self.delete(agent).await,
            Move::Rename => self.rename(agent).await,
            Move::Amend => self.amend(agent).await,
            Move::AmendLanded => self.amend_landed(agent).await,
            Move::Revert => self.revert(agent).await,
            Move::LandUnfinished => self.land_unfinished(agent).await,
            Move::PickRefused => self.pick_refused(agent).await,
            Move::TakeOver => self.take_over(agent).await,
            Move::Pull => self.pull(agent).await,
            Move::StartAnew => self.start_anew(agent).await,
            Move::Approve => self.approve().await.map(drop),
            Move::Decline => self.decline().await,
            Move::Remove => self.remove().await,
            Move::RollBack => self.roll_back().await,
            Move::Restart => self.restart().await,
        }
    }

    async fn restart(&mut self) -> Result<(), Halt> {
        self.note("all services restart");
        self.office.stop().await;
        Ok(self.office.start().await?)
    }

    /// Returns a random number below `limit`.
    fn below(&mut self, limit: usize) -> usize {
        self.rng.next_u32() as usize % limit
    }

    /// Returns a random element, or `None` if `all` is empty.
    fn one_of<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        let position = self.below(all.len().max(1));
        all.get(position).cloned()
    }

    fn note(&self, what: &str) {
        output::note(&format!("step {}: {what}", self.step));
    }
}
