//! Refuses commands that earlier builds cannot read, until the organism has reached the feature level that they need.
//! `decide` calls `check` before anything else.
//!
//! While nodes of several builds run together, all of them must write the same leaves. An earlier build refuses these
//! commands before it decides them, and so writes no `Refused` event. Below the needed feature level, this build must
//! not write that event either.

use redlatch_types::Refusal;
use redlatch_types::limits::{
    ADMISSION_LEVEL, APPROVAL_LEVEL, BRAIN_LEVEL, CALL_LEVEL, CHECK_LEVEL, CLOSING_LEVEL, EVIDENCE_LEVEL, FORGE_LEVEL,
    FOUNDED_RULE_LEVEL, MISSION_LEVEL, NOTE_LEVEL, QUEUE_LEVEL, RELEASE_BUILD_LEVEL, RUN_LEVEL, SCOPE_LEVEL,
    SERVICE_BUILDS_LEVEL, TEAM_LEVEL, USAGE_LEVEL,
};
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, AutonomyGrant, BlockPayload, CheckRule, ClientIdentity, Constitution,
    Contract, EnrolledKey, EvidenceAct, EvidenceRequirements, GateReceipt, GateVerdict, Genesis, GrantPayload,
    KeyPayload, MissionAct, MissionDecision, QueueAct, RollbackPlan, RootAct, Roster, RosterPayload, RunAct, RunEnd,
    RunnerEvidence, SubjectPayload,
};

use crate::admit::Command;
use crate::admit::RunnerStatement;
use crate::authority::Authority;
use crate::webauthn::{CredentialKey, check_ignored_parts};

/// Refuses a command if the organism's feature level is below that of a field in it.
pub(super) fn check(state: &Authority, command: &Command) -> Result<(), Refusal> {
    let Some(level) = state.governance.as_ref().map(|it| it.feature_level) else {
        return Ok(());
    };
    if level < APPROVAL_LEVEL && approvals_need_approval_level(command) {
        return Err(Refusal::BadAssertion);
    }
    if level < CHECK_LEVEL && needs_check_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < BRAIN_LEVEL && needs_brain_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < SCOPE_LEVEL && needs_scope_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < RELEASE_BUILD_LEVEL && needs_build_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < SERVICE_BUILDS_LEVEL && lists_services(command) {
        return Err(Refusal::FeatureLevel);
    }
    let needs_note_level = |receipt: &GateReceipt| {
        receipt.has_typed_notes() || receipt.verdict_and_findings.verdict == GateVerdict::NotRun
    };
    if level < NOTE_LEVEL && has_receipt(command, needs_note_level) {
        return Err(Refusal::FeatureLevel);
    }

    match required_level(command) {
        Some(required) if level < required => Err(Refusal::FeatureLevel),
        Some(_) | None => Ok(()),
    }
}

/// The first feature level whose builds know the kind of command and its fields, apart from the fields that `check`
/// tests itself. `None` if this function demands no level for the command.
fn required_level(command: &Command) -> Option<u64> {
    match command {
        Command::Mission(it) if needs_usage_level(&it.payload.act) => Some(USAGE_LEVEL),
        Command::VerifyMission(it) if terms_need_usage_level(&it.record.contract) => Some(USAGE_LEVEL),
        Command::AnswerMission(it) if it.record.decision == MissionDecision::WaiveReadiness => Some(USAGE_LEVEL),
        Command::AnswerMission(answer) if matches!(answer.record.decision, MissionDecision::WaiveCleanup(_)) => {
            Some(CLOSING_LEVEL)
        }
        Command::Mission(it) if needs_run_level(&it.payload.act) => Some(RUN_LEVEL),
        Command::VerifyMission(it) if has_terms(&it.record.contract) => Some(RUN_LEVEL),
        Command::Mission(_) | Command::VerifyMission(_) | Command::AnswerMission(_) => Some(MISSION_LEVEL),
        Command::RequestCheck(_) | Command::ReportCheck(_) => Some(CHECK_LEVEL),
        Command::ReportGate(_) => Some(FORGE_LEVEL),
        Command::Queue(queue)
            if matches!(queue.payload, QueueAct::List { .. } | QueueAct::Front { .. } | QueueAct::TooLarge { .. }) =>
        {
            Some(TEAM_LEVEL)
        }
        Command::Queue(_) => Some(QUEUE_LEVEL),
        Command::AuthorizeHuman(it) if !it.confirmations.is_empty() => Some(QUEUE_LEVEL),
        Command::Evidence(_) => Some(EVIDENCE_LEVEL),
        Command::RootAct(act) if act.record().kernel.evidence_rule_required => Some(FOUNDED_RULE_LEVEL),
        Command::RootAct(act) if !act.record().roster.builds.is_empty() => Some(EVIDENCE_LEVEL),
        Command::ReportOutcome(it) if it.record().result.is_some() => Some(CALL_LEVEL),
        Command::FreezeIntent(freeze) if needs_call_level(&freeze.payload.payload) => Some(CALL_LEVEL),
        Command::FreezeIntent(freeze) if needs_forge_level(&freeze.payload) => Some(FORGE_LEVEL),
        Command::AdvanceRoster(_) => Some(ADMISSION_LEVEL),
        Command::FreezeIntent(freeze) if needs_admission_level(&freeze.payload) => Some(ADMISSION_LEVEL),
        Command::RootAct(act) if has_admissions(act.record()) => Some(ADMISSION_LEVEL),
        Command::FreezeIntent(freeze) => required_level_of_payload(&freeze.payload.payload),
        Command::RootAct(act) => {
            let act = act.record();
            let needs_approval_level = act.persons.is_some() || act.only_adds_pins() || has_added_pins(&act.roster);
            needs_approval_level.then_some(APPROVAL_LEVEL)
        }
        Command::Bootstrap(..)
        | Command::Tick { .. }
        | Command::ActivateQuorumKey(..)
        | Command::Authorize(..)
        | Command::Prepare { .. }
        | Command::Commit(..)
        | Command::Abort { .. }
        | Command::Withdraw(..)
        | Command::ClaimEffect(..)
        | Command::ReportOutcome(..)
        | Command::LatchRed(..)
        | Command::StoreSafetyIntent(..)
        | Command::PrepareSafety(..)
        | Command::ClaimSafety(..)
        | Command::FinishSafety(..)
        | Command::AcknowledgeOutbox(..)
        | Command::Checkpoint
        | Command::OpenChallenge(..)
        | Command::AuthorizeHuman(..)
        | Command::AuthorizePolicy(..)
        | Command::Activate(..)
        | Command::RaiseFeatureLevel(..)
        | Command::Rejoin(..)
        | Command::ProveStopPath { .. }
        | Command::CountBoot(..)
        | Command::RecordApproval(..)
        | Command::RecordDecline(..) => None,
    }
}

/// Whether a kind of command that is older than `CHECK_LEVEL` uses a field of that level. These fields are about named
/// checks, and about what a mission delivers.
fn needs_check_level(command: &Command) -> bool {
    if let Command::FreezeIntent(freeze) = command {
        let proposal = &freeze.payload;
        return proposal.base.is_some()
            || !proposal.waived_checks.is_empty()
            || matches!(&proposal.payload, ActionPayload::ConstitutionAmend(amend)
                if !amend.constitution.checks.is_empty() || !amend.constitution.blocks.is_empty());
    }
    if let Command::VerifyMission(verify) = command {
        return matches!(verify.record.evidence, RunnerEvidence::Failure(_))
            || matches!(&verify.statement, RunnerStatement::Receipt(it) if it.record().check.is_some());
    }
    matches!(command, Command::Mission(it) if matches!(it.payload.act, MissionAct::GiveUp(_)))
        || matches!(command, Command::AuthorizePolicy(policy)
 if policy.receipts.iter().any(|receipt| receipt.record().check.is_some()))
}

/// Whether a kind of command that is older than `SCOPE_LEVEL` uses a field of that level: the terms of a check, the
/// contents of a landing, the first rules of an added repository, rules for the queue, or a result about old tests,
/// hosts or a metric.
fn needs_scope_level(command: &Command) -> bool {
    let Command::FreezeIntent(freeze) = command else {
        return has_receipt(command, result_needs_scope_level);
    };
    let payload = &freeze.payload.payload;
    freeze.payload.contents.is_some()
        || payload.bundled_constitution().is_some()
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if has_queue_rules(&it.constitution))
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if it.constitution.all_checks().any(has_check_terms))
        || matches!(payload, ActionPayload::BlockChange(change)
 if matches!(&**change, BlockPayload::Ratify(block) if block.checks.iter().any(has_check_terms)))
}

/// Whether a command is about a runner's build, or has a rule or a review with a field of [`RELEASE_BUILD_LEVEL`].
fn needs_build_level(command: &Command) -> bool {
    if let Command::FreezeIntent(freeze) = command {
        let payload = &freeze.payload.payload;
        return matches!(payload, ActionPayload::EvidenceChange(it) if releases_need_build_level(it.as_deref()))
            || matches!(payload, ActionPayload::ConstitutionAmend(amend)
                if releases_need_build_level(amend.constitution.evidence.as_deref()));
    }
    if let Command::Mission(mission) = command
        && let MissionAct::Run { act, .. } = &mission.payload.act
        && let RunAct::Review { answer: review, .. } | RunAct::Reveal { answer: review, .. } | RunAct::Choose(review) =
            &**act
    {
        return review.release.is_some();
    }
    let Command::Evidence(evidence) = command else {
        return false;
    };
    match &evidence.payload {
        EvidenceAct::OrderBuild(_) | EvidenceAct::Build(_) | EvidenceAct::FailBuild { .. } => true,
        EvidenceAct::Review { review, .. } | EvidenceAct::Reveal { review, .. } => review.release.is_some(),
        EvidenceAct::Request(_)
        | EvidenceAct::Measure(_)
        | EvidenceAct::MarkWrong { .. }
        | EvidenceAct::Seal { .. }
        | EvidenceAct::Gate { .. } => false,
    }
}

/// Whether a command gives the roster a list of the builds of services, such as gates and runners.
fn lists_services(command: &Command) -> bool {
    if let Command::FreezeIntent(freeze) = command
        && let ActionPayload::RosterChange(change) = &freeze.payload.payload
    {
        return matches!(&**change, RosterPayload::Builds(it) if !it.services.is_empty());
    }
    matches!(command, Command::RootAct(act) if !act.record().roster.builds.services.is_empty())
}

/// Whether an evidence rule has terms for a release that need `RELEASE_BUILD_LEVEL`.
fn releases_need_build_level(rule: Option<&EvidenceRequirements>) -> bool {
    rule.into_iter().flat_map(|it| &it.releases).any(|it| it.uses_build_level())
}

fn has_queue_rules(constitution: &Constitution) -> bool {
    !constitution.change_approvals.is_empty() || !constitution.forges.is_empty()
}

/// Whether a receipt says what has become of the old tests, or names hosts or a metric.
fn result_needs_scope_level(receipt: &GateReceipt) -> bool {
    receipt.check.iter().any(|check| check.old_tests.is_some() || check.traffic.is_some())
        || receipt.verdict_and_findings.metric.is_some()
}

fn has_receipt(command: &Command, predicate: fn(&GateReceipt) -> bool) -> bool {
    matches!(command, Command::ReportCheck(receipt) if predicate(receipt.record()))
        || matches!(command, Command::AuthorizePolicy(policy) if policy.receipts.iter().any(|it| predicate(it.record())))
        || matches!(command, Command::Evidence(act)
            if matches!(&act.payload, EvidenceAct::Gate { receipt, .. } if predicate(receipt)))
        || matches!(command, Command::VerifyMission(verify)
            if matches!(&verify.statement, RunnerStatement::Receipt(receipt) if predicate(receipt.record())))
}

fn has_check_terms(check: &CheckRule) -> bool {
    !check.terms.is_empty()
}

/// Whether a kind of command that is older than `BRAIN_LEVEL` lists served paths, names a brain as a subject, or is
/// sent by a brain.
fn needs_brain_level(command: &Command) -> bool {
    let envelope = if let Command::FreezeIntent(freeze) = command {
        let payload = &freeze.payload.payload;
        if matches!(payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.served_paths.is_empty())
            || matches!(payload, ActionPayload::SubjectChange(change)
 if matches!(&**change, SubjectPayload::Enrol(new) | SubjectPayload::Rotate(new) if is_brain(new)))
        {
            return true;
        }
        &freeze.envelope
    } else if let Command::Withdraw(withdraw) = command {
        &withdraw.envelope
    } else if let Command::OpenChallenge(request) = command {
        &request.envelope
    } else if let Command::Mission(mission) = command {
        &mission.envelope
    } else {
        return matches!(command, Command::RootAct(act) if subjects_of(act.record()).any(is_brain));
    };
    envelope.record().actor_kind == ActorKind::Brain
}

fn is_brain(subject: &ClientIdentity) -> bool {
    subject.actor_kind == ActorKind::Brain
}

fn needs_usage_level(act: &MissionAct) -> bool {
    let run_needs_usage_level = |act: &RunAct| {
        matches!(act, RunAct::Reserve(_) | RunAct::Settle(_) | RunAct::OverBudget { .. } | RunAct::NoVerdict(_))
            || matches!(act, RunAct::Ready | RunAct::Unready(_))
            || matches!(act, RunAct::Fail { end: RunEnd::OverBudget | RunEnd::NoVerdict, .. })
    };
    matches!(act, MissionAct::Run { act: run, .. } if run_needs_usage_level(run))
        || matches!(act, MissionAct::New(brief) if brief.steps.iter().any(terms_need_usage_level))
        || matches!(act, MissionAct::Branch(it) if terms_need_usage_level(&it.contract))
}

/// Whether the contract of a mission's step has terms that need `USAGE_LEVEL`.
fn terms_need_usage_level(contract: &Contract) -> bool {
    !contract.terms.access.is_empty()
        || contract.terms.has_seats()
        || contract.terms.release.iter().any(|it| it.terms.uses_build_level())
}

fn needs_run_level(act: &MissionAct) -> bool {
    matches!(act, MissionAct::Run { .. } | MissionAct::Note(_))
        || matches!(act, MissionAct::New(brief) if brief.steps.iter().any(has_terms))
        || matches!(act, MissionAct::Branch(it) if it.kind.is_about_runs() || has_terms(&it.contract))
}

/// Whether the contract of a mission's step has a task or any terms. Both need `RUN_LEVEL`.
fn has_terms(contract: &Contract) -> bool {
    contract.task.is_some() || !contract.terms.is_empty()
}

fn needs_forge_level(proposal: &ActionProposal) -> bool {
    let has_protections =
        matches!(&proposal.payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.protections.is_empty());
    has_protections || proposal.pull_request.is_some() || proposal.rollback == RollbackPlan::Revert
}

fn needs_call_level(payload: &ActionPayload) -> bool {
    payload.call().is_some()
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.reserved_resources.is_empty())
}

fn needs_admission_level(proposal: &ActionProposal) -> bool {
    let has_newer_grant = matches!(&proposal.payload, ActionPayload::GrantChange(change)
        if matches!(&**change, GrantPayload::Promote(it) if grant_needs_admission_level(&it.grant)));
    proposal.asks_persons.is_some() || proposal.payload.needs_persons() || has_newer_grant
}

/// Whether the grant has a field that needs `ADMISSION_LEVEL`.
fn grant_needs_admission_level(grant: &AutonomyGrant) -> bool {
    grant.daily_budget.is_some() || grant.restorable_tier.is_some()
}

fn subjects_of(act: &RootAct) -> impl Iterator<Item = &ClientIdentity> {
    let persons = act.persons.iter().flat_map(|it| &it.subjects);
    let recovered = act.recovery.iter().flat_map(|it| &it.subjects);
    persons.chain(recovered)
}

fn has_admissions(act: &RootAct) -> bool {
    act.roster.has_admissions() || subjects_of(act).any(|it| it.admission.is_some())
}

fn required_level_of_payload(payload: &ActionPayload) -> Option<u64> {
    match payload {
        ActionPayload::ConstitutionAmend(it) if it.constitution.evidence.is_some() => Some(EVIDENCE_LEVEL),
        ActionPayload::ConstitutionAmend(amend) if !amend.constitution.mission_refs.is_empty() => Some(MISSION_LEVEL),
        ActionPayload::ConstitutionAmend(amend) => lists_relying_parties(&amend.constitution).then_some(APPROVAL_LEVEL),
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(key) | KeyPayload::Rotate { key, .. } => {
                names_relying_party(key).then_some(APPROVAL_LEVEL)
            }
            KeyPayload::Revoke(_) => None,
        },
        ActionPayload::Land(..)
        | ActionPayload::ReleasePromote(..)
        | ActionPayload::ModeActivate(..)
        | ActionPayload::GrantChange(..)
        | ActionPayload::RosterChange(..)
        | ActionPayload::ResetFrozen(..)
        | ActionPayload::BlockRatify(..)
        | ActionPayload::BlockArchive(..)
        | ActionPayload::SubjectChange(..)
        | ActionPayload::VerifierSetChange(..)
        | ActionPayload::ExternalEffect(..)
        | ActionPayload::Call(..)
        | ActionPayload::AdoptHead(..)
        | ActionPayload::BlockChange(..)
        | ActionPayload::EvidenceChange(..)
        | ActionPayload::ResolveEffect(..) => None,
    }
}

/// Whether the command has an approval that builds below `APPROVAL_LEVEL` already refuse in `admit`. Those builds
/// refuse such a command even if it only repeats a decision, so this build must do the same.
fn approvals_need_approval_level(command: &Command) -> bool {
    let mut approvals = command.approvals().iter().map(|it| it.record());
    approvals.any(|approval| {
        let key = CredentialKey::from_cose(&approval.public_key.0);
        key.is_ok_and(|key| key.feature_level() >= APPROVAL_LEVEL)
            || check_ignored_parts(&approval.authenticator_data.0).is_err()
    })
}

/// Whether a genesis has nothing that only persons can add later: no admissions, because the parties of a founding have
/// certificates, no blocks, and no renewed or restored grants.
pub(super) fn has_only_founding_records(genesis: &Genesis) -> bool {
    let has_admissions = genesis.roster.has_admissions() || genesis.subjects.iter().any(|it| it.admission.is_some());
    !has_admissions && genesis.constitution.blocks.is_empty() && !genesis.grants.iter().any(grant_needs_admission_level)
}

fn lists_relying_parties(constitution: &Constitution) -> bool {
    !constitution.relying_parties.is_empty()
}

/// Whether the roster pins further builds or policies for the sentinel or the actuator, beside their original ones.
fn has_added_pins(roster: &Roster) -> bool {
    let parties = [&roster.sentinel, &roster.actuator];
    parties.iter().any(|party| {
        !(party.added_builds.is_empty() && party.added_policies.is_empty() && party.replacement.is_empty())
    })
}

fn names_relying_party(key: &EnrolledKey) -> bool {
    key.relying_party.is_some()
}
