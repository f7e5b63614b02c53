//! Steps that run by themselves: their runs, panels and deadlines.
//!
//! A mission has at most one open run, which belongs to one attempt at one position. Workers and reviewers only report.
//! The journal itself decides when to dispatch a run, when a fallback replaces a worker, and when to ask a founder.
//!
//! - `due` finds what follows from the state.
//! - `duties` says what each service has to do.
//! - `evolve` applies the events.
//! - `run_checks` judges the checks of a run.
//!
//! `decide/runs.rs` and `decide/panels.rs` check the commands.

mod due;
mod duties;
mod evolve;
mod run_checks;

use redlatch_types::{MissionNumber, Name, SubjectId};

pub(super) use due::{give_up_question, next_outcome, next_start};
pub use duties::Duty;
pub(super) use evolve::{start_clocks, update};
pub(super) use run_checks::has_checks;

use super::{OpenPanel, PanelStage, PositionProgress, WorkerRun};
use crate::authority::Authority;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

/// Whether a RED keeps this subject from working for the mission in a repository.
fn is_stopped(state: &Authority, number: MissionNumber, repository: &Name, subject: &SubjectId) -> bool {
    fence(state, PositiveAct::Run { mission: number, repository, party: subject }).is_err()
}
