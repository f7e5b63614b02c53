//! `redlatch chaos --week`: plays a team's week on a development organism, with real git.
//!
//! ```text
//!   seed ─▶ agents: commit, stack, pull, land ──┐
//!           persons: approve, remove, undo ─────┼─▶ workspace ─▶ answers, plain git ─▶ judge
//!           a restart of all services ──────────┘
//! ```
//!
//! In each step, an agent or a person takes one random action. The judge checks that the branch has the right content.
//!
//! Each change is one file, whose name begins with the step's number. So the judge can tell from the file names which
//! changes have landed, and needs none of redlatch's code. The seed fixes the random choices, but not the timing of the
//! landings that run meanwhile.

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

use super::workspace::gitea::{Gitea, GiteaOptions};
use super::workspace::{AGENTS, TeamWorkspace};
use super::{summary, system};
use judge::WeekJudge;

/// What can happen in one step.
#[derive(Clone, Copy, Debug)]
enum WeekAction {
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

/// Each action, and how often it comes in a hundred steps.
const ACTIONS: [(WeekAction, usize); 16] = [
    (WeekAction::Add, 27),
    (WeekAction::Delete, 10),
    (WeekAction::Rename, 4),
    (WeekAction::Amend, 3),
    (WeekAction::AmendLanded, 2),
    (WeekAction::Revert, 3),
    (WeekAction::LandUnfinished, 1),
    (WeekAction::PickRefused, 3),
    (WeekAction::TakeOver, 5),
    (WeekAction::Pull, 11),
    (WeekAction::StartAnew, 10),
    (WeekAction::Approve, 9),
    (WeekAction::Decline, 2),
    (WeekAction::Remove, 6),
    (WeekAction::RollBack, 3),
    (WeekAction::Restart, 1),
];

enum EarlyEnd {
    /// The product has broken a promise, and the judge cannot follow it further.
    BrokenPromise(String),
    /// The run itself cannot go on.
    Failure(Failure),
}

impl From<Failure> for EarlyEnd {
    fn from(failure: Failure) -> EarlyEnd {
        EarlyEnd::Failure(failure)
    }
}

/// One run.
struct Week {
    workspace: TeamWorkspace,
    judge: WeekJudge,
    rng: ChaCha20Rng,
    step: u64,
}

/// Plays the week. If redlatch breaks a promise, the temporary folder of the run is kept for inspection.
pub(super) async fn play(
    steps: u64,
    seed: Option<u64>,
    tool: Option<PathBuf>,
    options: &GiteaOptions,
) -> Result<ChaosWeek, Failure> {
    let seed = seed.unwrap_or_else(world::now_unix_ms);
    let tool = tool.map_or_else(|| system::sibling("redlatch"), Ok)?;
    let workspace = TeamWorkspace::open(tool, Gitea::of(options)?).await?;
    let judge = WeekJudge::new(workspace.tip().await?, workspace.files("main").await?);
    let mut week = Week { workspace, judge, rng: ChaCha20Rng::seed_from_u64(seed), step: 0 };
    let ended = tokio::select! {
        biased;
        () = dev::stopped() => Err(EarlyEnd::Failure(system::failed("the week was interrupted"))),
        ended = week.run(steps) => ended,
    };
    week.workspace.stop().await;
    let mut faults = week.judge.broken_promises;
    match ended {
        Ok(()) => {}
        Err(EarlyEnd::BrokenPromise(fault)) => faults.push(fault),
        Err(EarlyEnd::Failure(failure)) if faults.is_empty() => return Err(failure),
        Err(EarlyEnd::Failure(failure)) => faults.push(format!("the week has ended early: {}", failure.text)),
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
        folder: is_broken.then(|| week.workspace.keep().display().to_string()),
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
    async fn run(&mut self, steps: u64) -> Result<(), EarlyEnd> {
        let actions = Vec::from_iter(ACTIONS.iter().flat_map(|(action, weight)| std::iter::repeat_n(*action, *weight)));
        while self.step < steps {
            self.step += 1;
            // Give each step its own stream of random numbers. Timing can change how many numbers a step uses, and that
            // must not change the choices of later steps.
            self.rng.set_stream(self.step);
            self.rng.set_word_pos(0);
            let agent = AGENTS[self.random_below(AGENTS.len())];
            let next = actions[self.random_below(actions.len())];
            let earlier_faults = self.judge.broken_promises.len();
            self.perform(next, agent).await?;
            for fault in &self.judge.broken_promises[earlier_faults..] {
                self.note(&format!("FAULT: {fault}"));
            }
        }
        // At the end, persons approve every request that still waits for them. After that, every request must have
        // ended.
        while self.approve().await? {}
        Ok(())
    }

    async fn perform(&mut self, next: WeekAction, agent: &'static str) -> Result<(), EarlyEnd> {
        match next {
            WeekAction::Add => self.add(agent).await,
            WeekAction::Delete => self.delete(agent).await,
            WeekAction::Rename => self.rename(agent).await,
            WeekAction::Amend => self.amend(agent).await,
            WeekAction::AmendLanded => self.amend_landed(agent).await,
            WeekAction::Revert => self.revert(agent).await,
            WeekAction::LandUnfinished => self.land_unfinished(agent).await,
            WeekAction::PickRefused => self.pick_refused(agent).await,
            WeekAction::TakeOver => self.take_over(agent).await,
            WeekAction::Pull => self.pull(agent).await,
            WeekAction::StartAnew => self.start_anew(agent).await,
            WeekAction::Approve => self.approve().await.map(drop),
            WeekAction::Decline => self.decline().await,
            WeekAction::Remove => self.remove().await,
            WeekAction::RollBack => self.roll_back().await,
            WeekAction::Restart => self.restart().await,
        }
    }

    async fn restart(&mut self) -> Result<(), EarlyEnd> {
        self.note("all services restart");
        self.workspace.stop().await;
        Ok(self.workspace.start().await?)
    }

    /// Returns a random number below `limit`.
    fn random_below(&mut self, limit: usize) -> usize {
        self.rng.next_u32() as usize % limit
    }

    /// Returns a random element, or `None` if `all` is empty.
    fn one_of<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        let position = self.random_below(all.len().max(1));
        all.get(position).cloned()
    }

    fn note(&self, what: &str) {
        output::note(&format!("step {}: {what}", self.step));
    }
}
