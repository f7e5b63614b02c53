//! Decides the commands of a panel: several agents that answer one question independently.
//!
//! Each member first records the salted hash of its answer, the seal. The members reveal their answers only after the
//! sealing has closed, so the journal shows no answer while a member can still seal. Finally the chair gives the
//! panel's verdict.

use redlatch_types::records::{PanelTerms, ReviewAnswer, RunChange};
use redlatch_types::{Digest, Refusal, SubjectId};

use super::runs::check_summary;
use super::{LiveMission, check_no_red_on};
use crate::guard::{ensure, require};
use crate::mission::{OpenPanel, PanelStage};
use crate::planted::Bug;

struct AwaitedPanel<'a> {
    terms: &'a PanelTerms,
    panel: &'a OpenPanel,
}

/// Returns the panel with this id. Refuses unless the current position waits for that panel, and the panel was opened
/// in the current organism epoch.
fn awaited_panel_with_id<'a>(live: &LiveMission<'a>, id: &Digest) -> Result<AwaitedPanel<'a>, Refusal> {
    let panel = live.mission.current_progress().and_then(|it| it.panel.as_ref());
    let panel = panel.filter(|panel| panel.id == *id && panel.epoch == live.governance.organism_epoch);
    let (terms, panel) = live.mission.awaited_panel().zip(panel).ok_or(Refusal::StaleScope)?;
    Ok(AwaitedPanel { terms, panel })
}

/// Records a member's seal. Each member seals only once.
pub(super) fn seal(
    live: &LiveMission<'_>,
    id: &Digest,
    member: &SubjectId,
    seal: &Digest,
) -> Result<RunChange, Refusal> {
    let AwaitedPanel { terms, panel } = awaited_panel_with_id(live, id)?;
    ensure(terms.members.contains(member), Refusal::Unauthorized)?;
    let is_first = panel.stage == PanelStage::Sealing && !panel.seals.contains_key(member);
    ensure(is_first, Refusal::WrongState)?;
    Ok(RunChange::Sealed { member: member.clone(), seal: *seal })
}

/// Records that a member has revealed its answer. The answer and the salt must match the member's seal.
pub(super) fn reveal(
    live: &LiveMission<'_>,
    id: &Digest,
    member: &SubjectId,
    answer: &ReviewAnswer,
    salt: &Digest,
) -> Result<RunChange, Refusal> {
    let panel = awaited_panel_with_id(live, id)?.panel;
    let seal = panel.seals.get(member).ok_or(Refusal::Unauthorized)?;
    require(panel.stage == PanelStage::Revealing, Refusal::WrongState, Bug::PanelRevealsEarly)?;
    ensure(!panel.answers.contains_key(member), Refusal::WrongState)?;
    ensure(answer.seal(id, member, salt) == *seal, Refusal::CandidateMismatch)?;
    Ok(RunChange::Revealed(member.clone()))
}

/// Records the chair's verdict. The chair must give a summary, and at least one reason in `findings`.
pub(super) fn choose(
    live: &LiveMission<'_>,
    id: &Digest,
    chair: &SubjectId,
    answer: &ReviewAnswer,
) -> Result<RunChange, Refusal> {
    let AwaitedPanel { terms, panel } = awaited_panel_with_id(live, id)?;
    ensure(terms.chair == *chair, Refusal::Unauthorized)?;
    ensure(panel.stage == PanelStage::Choosing, Refusal::WrongState)?;
    check_no_red_on(live.state, live.number, chair)?;
    check_summary(answer)?;
    let has_reason = answer.findings.iter().any(|it| !it.as_str().trim().is_empty());
    ensure(has_reason, Refusal::Incomplete)?;
    Ok(RunChange::Chosen(answer.verdict))
}
