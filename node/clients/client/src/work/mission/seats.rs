//! Reads the seats of a step from a brief, and describes them for the person who confirms the mission.
//!
//! For each seat (worker, reviewer, panel member or chair), the brief can say which capabilities its service needs, and
//! give an instruction. It can also require that the workers prove their readiness before the mission opens.

use redlatch_types::records::{Contract, SeatRole, SeatTerms, StepTerms};
use redlatch_types::{MissionNumber, Name, SubjectId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use super::brief::{StepFile, names, one_line, text};
use super::hints::join;
use super::terms::TermDefaults;
use crate::failure::Failure;

/// One value for each role.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ByRole<T: Default> {
    /// For every worker.
    worker: T,
    /// For every reviewer.
    reviewer: T,
    /// For every member of the panel.
    member: T,
    /// For the chair of the panel.
    chair: T,
}

/// One seat of a panel.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MemberFile {
    /// The worker or reviewer in this seat. Default: a ready one with the needed capabilities.
    pub(super) name: Option<String>,
    /// The capabilities that this member must have.
    pub(super) needs: Vec<String>,
    /// The instruction for this member.
    instruction: String,
}

impl<T: Default> ByRole<T> {
    fn of(&self, role: SeatRole) -> &T {
        match role {
            SeatRole::Worker => &self.worker,
            SeatRole::Reviewer => &self.reviewer,
            SeatRole::Member => &self.member,
            SeatRole::Chair => &self.chair,
        }
    }
}

/// Deserializes a TOML table. A value that is not a table is read as a table that has this value under `key`.
fn table<T: DeserializeOwned, E: serde::de::Error>(key: &str, value: toml::Value) -> Result<T, E> {
    let table = match value {
        toml::Value::Table(table) => table,
        short => toml::Table::from_iter([(key.to_owned(), short)]),
    };
    table.try_into().map_err(|error: toml::de::Error| E::custom(error.message()))
}

pub(super) fn read_needs<'a, D: Deserializer<'a>>(input: D) -> Result<ByRole<Vec<String>>, D::Error> {
    table("worker", toml::Value::deserialize(input)?)
}

pub(super) fn read_panel<'a, D: Deserializer<'a>>(input: D) -> Result<Option<Vec<MemberFile>>, D::Error> {
    Vec::deserialize(input)?.into_iter().map(|it| table("name", it).map(Some)).collect()
}

impl StepFile {
    /// The capabilities that every service in this role needs.
    pub(super) fn needs_of(&self, role: SeatRole) -> Result<Vec<Name>, Failure> {
        names("needs", self.needs.of(role))
    }

    /// Refuses needs or an instruction for a role that the step does not have.
    pub(super) fn check_roles(&self) -> Result<(), Failure> {
        SeatRole::ALL.iter().try_for_each(|role| {
            let (key, exists) = match role {
                SeatRole::Worker | SeatRole::Reviewer => ("work", self.work.is_some()),
                SeatRole::Member | SeatRole::Chair => ("panel", self.panel.is_some()),
            };
            let is_unused = self.needs.of(*role).is_empty() && self.instructions.of(*role).is_empty();
            if exists || is_unused {
                return Ok(());
            }
            Err(Failure::usage(format!("needs and instructions of a {role} are only for a step with {key}"))
                .hint("see docs/guides/seats.md"))
        })
    }

    /// Adds the seats, the setup command and the required workers to `terms`, which must already list the step's
    /// services.
    ///
    /// The workers must prove their readiness if the step names them or has a `setup`. When a mission is renewed, they
    /// must do so exactly if the `proposed` step required that.
    pub(super) fn add_seats(
        &self,
        terms: &mut StepTerms,
        defaults: TermDefaults<'_>,
        proposed: Option<&Contract>,
    ) -> Result<(), Failure> {
        for &role in SeatRole::ALL {
            // The terms of the work already have the worker's capabilities.
            let capabilities = if role == SeatRole::Worker { Vec::new() } else { self.needs_of(role)? };
            let instruction = text("instructions", self.instructions.of(role))?;
            terms.seats.push(SeatTerms { role, member: None, capabilities, instruction });
        }
        for (seat, member) in self.panel.iter().flatten().zip(terms.panel.iter().flat_map(|it| &it.members)) {
            terms.seats.push(SeatTerms {
                role: SeatRole::Member,
                member: Some(member.clone()),
                capabilities: names("needs", &seat.needs)?,
                instruction: text("instruction", &seat.instruction)?,
            });
        }
        terms.seats.retain(|seat| !seat.capabilities.is_empty() || !seat.instruction.as_str().is_empty());
        terms.setup = self.setup.as_deref().map(|it| one_line("setup", it)).transpose()?;
        let must_prove = match defaults {
            TermDefaults::Announced { .. } => !self.workers.is_empty() || self.setup.is_some(),
            TermDefaults::Proposed(_) => proposed.is_some_and(|step| !step.terms.required_workers.is_empty()),
        };
        if must_prove && let Some(work) = &terms.work {
            terms.required_workers.clone_from(&work.workers);
        }
        Ok(())
    }
}

/// Chooses a different service for each seat, by backtracking. `None` if that is not possible.
///
/// `candidates` has one list for each seat, with the preferred services first. `taken` has the services that are
/// already chosen for the first seats.
pub(super) fn assign(candidates: &[Vec<SubjectId>], taken: Vec<SubjectId>) -> Option<Vec<SubjectId>> {
    let Some(seat_candidates) = candidates.get(taken.len()) else {
        return Some(taken);
    };
    // Each later seat takes away at most one candidate, so it is enough to try one more candidate than there are later
    // seats.
    let mut free = seat_candidates.iter().filter(|it| !taken.contains(it)).take(candidates.len() - taken.len());
    free.find_map(|service| assign(candidates, [&taken[..], std::slice::from_ref(service)].concat()))
}

/// The command with which a founder lets the mission open although its workers have not proven their readiness.
pub(super) fn waive_readiness_command(mission: MissionNumber) -> String {
    format!("redlatch mission answer {} --waive-readiness --reason TEXT", mission.id())
}

/// The step's seats, setup and required workers as rows of label and text, for the person who confirms the step.
pub(super) fn rows(terms: &StepTerms) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    for seat in &terms.seats {
        let holder = seat.member.as_ref().map_or(seat.role.to_string(), |it| format!("member {it}"));
        let parts = [("seat needs", join(&seat.capabilities)), ("instruction", seat.instruction.to_string())];
        rows.extend(
            parts.iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| (*name, format!("{holder}: {text}"))),
        );
    }
    rows.extend(terms.setup.iter().map(|it| ("setup command", it.to_string())));
    rows.push(("must be ready", join(&terms.required_workers)));
    rows.retain(|(_, it)| !it.is_empty());
    rows
}

#[cfg(test)]
mod tests {
    use super::super::brief::tests::brief_with;
    use super::super::terms::tests::organism;
    use super::*;

    /// The terms that a person reads, or the refusal.
    fn shown(keys: &str) -> String {
        let (rules, crew) = organism();
        let file = format!("goal = 'g'\n[[steps]]\nwork = 'w'\n{keys}");
        let brief = match brief_with(&file, TermDefaults::Announced { rules: &rules, crew: &crew }) {
            Ok(brief) => brief,
            Err(failure) => return failure.text,
        };
        assert_eq!(brief_with(&file, TermDefaults::Proposed(&brief.steps)).unwrap(), brief, "a renewal");
        Vec::from_iter(super::super::runs::terms(&brief.steps[0].terms).iter().map(|it| format!("{}: {}", it.0, it.1)))
            .join("; ")
    }

    #[test]
    fn capabilities_choose_each_seat() {
        for (keys, expected) in [
            ("needs = ['skill-ada']", "worker: ada; fallback workers: (none); reviewers: rev"),
            ("needs.reviewer = ['law']", "rev lacks the capability law"),
            ("panel = [{}, { needs = ['skill-zed'] }]", "panel: ada, zed; chair: rev"),
            ("panel = [{}, {}]\nneeds.chair = ['skill-zed']", "panel: ada, rev; chair: zed"),
            ("panel = [{}, {}]\nneeds.member = ['skill-zed']", "too few services"),
            ("panel = ['zed', { name = 'ada', needs = ['law'] }]", "ada cannot be a panel member"),
            ("panel = ['zed', { instruction = 'be brief' }]", "instruction: member ada: be brief"),
            ("instructions.chair = 'be brief'", "only for a step with panel"),
            ("needs.judge = ['law']", "judge"),
            ("workers = ['ada']", "must be ready: ada"),
            ("setup = 'make tools'", "setup command: make tools; must be ready: zed, ada"),
        ] {
            let shown = shown(keys);
            assert!(shown.contains(expected), "{keys}: {shown}");
        }
    }
}
