//! Refuses commands that earlier builds cannot read, until the organism has reached the feature level that they need.
//! `decide` calls `check` before anything else.
//!
//! While nodes of several builds run together, all of them must write the same leaves. An earlier build refuses these
//! commands before it decides them, and so writes no *audit line*, the leaf that records a refusal. Below the needed
//! feature level, this build must not write that leaf either.
//!
//! A function `is_of_x_level` says whether its argument uses something that the feature level `X_LEVEL` has introduced.
//! A *later* field or record is one that was added after the first version of the record that contains it.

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
    if level < APPROVAL_LEVEL && has_later_approval(command) {
        return Err(Refusal::BadAssertion);
    }
    if level < CHECK_LEVEL && is_of_check_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < BRAIN_LEVEL && is_of_brain_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < SCOPE_LEVEL && is_of_scope_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < RELEASE_BUILD_LEVEL && is_of_build_level(command) {
        return Err(Refusal::FeatureLevel);
    }
    if level < SERVICE_BUILDS_LEVEL && lists_services(command) {
        return Err(Refusal::FeatureLevel);
    }
    let is_later = |it: &GateReceipt| it.has_typed_notes() || it.verdict_and_findings.verdict == GateVerdict::NotRun;
    if level < NOTE_LEVEL && has_receipt(command, is_later) {
        return Err(Refusal::FeatureLevel);
    }

    match first_level(command) {
        Some(first) if level < first => Err(Refusal::FeatureLevel),
        Some(_) | None => Ok(()),
    }
}

/// The first feature level whose builds know the kind of command and its fields, apart from the fields that `check`
/// tests itself. `None` if this function demands no level for the command.
fn first_level(command: &Command) -> Option<u64> {
    match command {
        Command::Mission(it) if is_of_usage_level(&it.payload.act) => Some(USAGE_LEVEL),
        Command::VerifyMission(it) if has_later_terms(&it.record.contract) => Some(USAGE_LEVEL),
        Command::AnswerMission(it) if it.record.decision == MissionDecision::WaiveReadiness => Some(USAGE_LEVEL),
        Command::AnswerMission(it) if matches!(it.record.decision, MissionDecision::WaiveCleanup(_)) => {
            Some(CLOSING_LEVEL)
        }
        Command::Mission(it) if is_of_run_level(&it.payload.act) => Some(RUN_LEVEL),
        Command::VerifyMission(it) if has_terms(&it.record.contract) => Some(RUN_LEVEL),
        Command::Mission(_) | Command::VerifyMission(_) | Command::AnswerMission(_) => Some(MISSION_LEVEL),
        Command::RequestCheck(_) | Command::ReportCheck(_) => Some(CHECK_LEVEL),
        Command::ReportGate(_) => Some(FORGE_LEVEL),
        Command::Queue(it)
            if matches!(it.payload, QueueAct::List(..) | QueueAct::Front(_) | QueueAct::TooLarge(..)) =>
        {
            Some(TEAM_LEVEL)
        }
        Command::Queue(_) => Some(QUEUE_LEVEL),
        Command::AuthorizeHuman(it) if !it.confirmations.is_empty() => Some(QUEUE_LEVEL),
        Command::Evidence(_) => Some(EVIDENCE_LEVEL),
        Command::RootAct(act) if act.record().kernel.evidence_rule_required => Some(FOUNDED_RULE_LEVEL),
        Command::RootAct(act) if !act.record().roster.builds.is_empty() => Some(EVIDENCE_LEVEL),
        Command::ReportOutcome(it) if it.record().result.is_some() => Some(CALL_LEVEL),
        Command::FreezeIntent(freeze) if is_of_call_level(&freeze.payload.payload) => Some(CALL_LEVEL),
        Command::FreezeIntent(freeze) if is_of_forge_level(&freeze.payload) => Some(FORGE_LEVEL),
        Command::AdvanceRoster(_) => Some(ADMISSION_LEVEL),
        Command::FreezeIntent(freeze) if is_of_admission_level(&freeze.payload) => Some(ADMISSION_LEVEL),
        Command::RootAct(act) if has_admissions(act.record()) => Some(ADMISSION_LEVEL),
        Command::FreezeIntent(freeze) => first_level_of_payload(&freeze.payload.payload),
        Command::RootAct(act) => {
            let act = act.record();
            let is_later = act.persons.is_some() || act.only_adds_pins() || has_added_pins(&act.roster);
            is_later.then_some(APPROVAL_LEVEL)
        }
        Command::Bootstrap(..)
        | Command::Tick(..)
        | Command::ActivateQuorumKey(..)
        | Command::Authorize(..)
        | Command::Prepare(..)
        | Command::Commit(..)
        | Command::Abort(..)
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
        | Command::ProveStopPath(..)
        | Command::CountBoot(..)
        | Command::RecordApproval(..)
        | Command::RecordDecline(..) => None,
    }
}

/// Whether a kind of command that is older than `CHECK_LEVEL` uses a field of that level. These fields are about named
/// checks, and about what a mission delivers.
fn is_of_check_level(command: &Command) -> bool {
    if let Command::FreezeIntent(freeze) = command {
        let proposal = &freeze.payload;
        return proposal.base.is_some()
            || !proposal.waived_checks.is_empty()
            || matches!(&proposal.payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.checks.is_empty() || !it.constitution.blocks.is_empty());
    }
    if let Command::VerifyMission(reading) = command {
        return matches!(reading.record.evidence, RunnerEvidence::Failure(_))
            || matches!(&reading.statement, RunnerStatement::Receipt(it) if it.record().check.is_some());
    }
    matches!(command, Command::Mission(it) if matches!(it.payload.act, MissionAct::GiveUp(_)))
        || matches!(command, Command::AuthorizePolicy(it)
            if it.receipts.iter().any(|receipt| receipt.record().check.is_some()))
}

/// Whether a kind of command that is older than `SCOPE_LEVEL` uses a field of that level: the terms of a check, the
/// contents of a landing, the first rules of an added repository, rules for the queue, or a result about old tests,
/// hosts or a metric.
fn is_of_scope_level(command: &Command) -> bool {
    let Command::FreezeIntent(freeze) = command else {
        return has_receipt(command, is_later_result);
    };
    let payload = &freeze.payload.payload;
    freeze.payload.contents.is_some()
        || payload.bundled_constitution().is_some()
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if has_queue_rules(&it.constitution))
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if it.constitution.all_checks().any(has_check_terms))
        || matches!(payload, ActionPayload::BlockChange(it)
            if matches!(&**it, BlockPayload::Ratify(block) if block.checks.iter().any(has_check_terms)))
}

/// Whether a command is about a runner's build, or has a rule or a review with a field of [`RELEASE_BUILD_LEVEL`].
fn is_of_build_level(command: &Command) -> bool {
    if let Command::FreezeIntent(freeze) = command {
        let payload = &freeze.payload.payload;
        return matches!(payload, ActionPayload::EvidenceChange(it) if has_later_release(it.as_deref()))
            || matches!(payload, ActionPayload::ConstitutionAmend(it) if has_later_release(it.constitution.evidence.as_deref()));
    }
    if let Command::Mission(it) = command
        && let MissionAct::Run(_, act) = &it.payload.act
        && let RunAct::Review(.., review) | RunAct::Reveal(review, _) | RunAct::Choose(review) = &**act
    {
        return review.release.is_some();
    }
    let Command::Evidence(it) = command else {
        return false;
    };
    match &it.payload {
        EvidenceAct::OrderBuild(_) | EvidenceAct::Build(_) | EvidenceAct::FailBuild(..) => true,
        EvidenceAct::Review(.., it) | EvidenceAct::Reveal(_, it, _) => it.release.is_some(),
        EvidenceAct::Request(_)
        | EvidenceAct::Measure(_)
        | EvidenceAct::MarkWrong(..)
        | EvidenceAct::Seal(..)
        | EvidenceAct::Gate(..) => false,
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
fn has_later_release(rule: Option<&EvidenceRequirements>) -> bool {
    rule.into_iter().flat_map(|it| &it.releases).any(|it| it.is_of_build_level())
}

fn has_queue_rules(constitution: &Constitution) -> bool {
    !constitution.change_approvals.is_empty() || !constitution.forges.is_empty()
}

/// Whether a receipt says what has become of the old tests, or names hosts or a metric.
fn is_later_result(receipt: &GateReceipt) -> bool {
    receipt.check.iter().any(|it| it.old_tests.is_some() || it.traffic.is_some())
        || receipt.verdict_and_findings.metric.is_some()
}

fn has_receipt(command: &Command, is_later: fn(&GateReceipt) -> bool) -> bool {
    matches!(command, Command::ReportCheck(receipt) if is_later(receipt.record()))
        || matches!(command, Command::AuthorizePolicy(policy) if policy.receipts.iter().any(|it| is_later(it.record())))
        || matches!(command, Command::Evidence(act)
            if matches!(&act.payload, EvidenceAct::Gate(_, receipt) if is_later(receipt)))
        || matches!(command, Command::VerifyMission(reading)
            if matches!(&reading.statement, RunnerStatement::Receipt(receipt) if is_later(receipt.record())))
}

fn has_check_terms(check: &CheckRule) -> bool {
    !check.terms.is_empty()
}

/// Whether a kind of command that is older than `BRAIN_LEVEL` lists served paths, names a brain as a subject, or is
/// sent by a brain.
fn is_of_brain_level(command: &Command) -> bool {
    let envelope = if let Command::FreezeIntent(it) = command {
        let payload = &it.payload.payload;
        if matches!(payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.served_paths.is_empty())
            || matches!(payload, ActionPayload::SubjectChange(it)
                if matches!(&**it, SubjectPayload::Enrol(new) | SubjectPayload::Rotate(new) if is_brain(new)))
        {
            return true;
        }
        &it.envelope
    } else if let Command::Withdraw(it) = command {
        &it.envelope
    } else if let Command::OpenChallenge(it) = command {
        &it.envelope
    } else if let Command::Mission(it) = command {
        &it.envelope
    } else {
        return matches!(command, Command::RootAct(act) if subjects_of(act.record()).any(is_brain));
    };
    envelope.record().actor_kind == ActorKind::Brain
}

fn is_brain(subject: &ClientIdentity) -> bool {
    subject.actor_kind == ActorKind::Brain
}

fn is_of_usage_level(act: &MissionAct) -> bool {
    let is_later = |it: &RunAct| {
        matches!(it, RunAct::Reserve(_) | RunAct::Settle(_) | RunAct::OverBudget(_) | RunAct::NoVerdict(_))
            || matches!(it, RunAct::Ready | RunAct::Unready(_))
            || matches!(it, RunAct::Fail(RunEnd::OverBudget | RunEnd::NoVerdict, _))
    };
    matches!(act, MissionAct::Run(_, it) if is_later(it))
        || matches!(act, MissionAct::New(brief) if brief.steps.iter().any(has_later_terms))
        || matches!(act, MissionAct::Branch(it) if has_later_terms(&it.contract))
}

/// Whether the contract of a mission's step has terms that need `USAGE_LEVEL`.
fn has_later_terms(contract: &Contract) -> bool {
    !contract.terms.access.is_empty()
        || contract.terms.has_seats()
        || contract.terms.release.iter().any(|it| it.terms.is_of_build_level())
}

fn is_of_run_level(act: &MissionAct) -> bool {
    matches!(act, MissionAct::Run(..) | MissionAct::Note(_))
        || matches!(act, MissionAct::New(brief) if brief.steps.iter().any(has_terms))
        || matches!(act, MissionAct::Branch(it) if it.kind.is_of_runs() || has_terms(&it.contract))
}

/// Whether the contract of a mission's step has a task or any terms. Both need `RUN_LEVEL`.
fn has_terms(contract: &Contract) -> bool {
    contract.task.is_some() || !contract.terms.is_empty()
}

fn is_of_forge_level(proposal: &ActionProposal) -> bool {
    let has_protections =
        matches!(&proposal.payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.protections.is_empty());
    has_protections || proposal.pull_request.is_some() || proposal.rollback == RollbackPlan::Revert
}

fn is_of_call_level(payload: &ActionPayload) -> bool {
    payload.call().is_some()
        || matches!(payload, ActionPayload::ConstitutionAmend(it) if !it.constitution.reserved_resources.is_empty())
}

fn is_of_admission_level(proposal: &ActionProposal) -> bool {
    let has_later_grant = matches!(&proposal.payload, ActionPayload::GrantChange(change)
        if matches!(&**change, GrantPayload::Promote(it) if is_later_grant(&it.grant)));
    proposal.asks_persons.is_some() || proposal.payload.needs_persons() || has_later_grant
}

/// Whether the grant has a field that needs `ADMISSION_LEVEL`.
fn is_later_grant(grant: &AutonomyGrant) -> bool {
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

fn first_level_of_payload(payload: &ActionPayload) -> Option<u64> {
    match payload {
        ActionPayload::ConstitutionAmend(it) if it.constitution.evidence.is_some() => Some(EVIDENCE_LEVEL),
        ActionPayload::ConstitutionAmend(amend) if !amend.constitution.mission_refs.is_empty() => Some(MISSION_LEVEL),
        ActionPayload::ConstitutionAmend(amend) => lists_relying_parties(&amend.constitution).then_some(APPROVAL_LEVEL),
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(key) | KeyPayload::Rotate(_, key) => names_relying_party(key).then_some(APPROVAL_LEVEL),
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
fn has_later_approval(command: &Command) -> bool {
    let mut approvals = command.approvals().iter().map(|it| it.record());
    approvals.any(|it| {
        let key = CredentialKey::from_cose(&it.public_key.0);
        key.is_ok_and(|key| key.feature_level() >= APPROVAL_LEVEL)
            || check_ignored_parts(&it.authenticator_data.0).is_err()
    })
}

/// Whether a genesis has nothing that only persons can add later: no admissions, because the parties of a founding have
/// certificates, no blocks, and no renewed or restored grants.
pub(super) fn has_only_founding_records(genesis: &Genesis) -> bool {
    let has_admissions = genesis.roster.has_admissions() || genesis.subjects.iter().any(|it| it.admission.is_some());
    !has_admissions && genesis.constitution.blocks.is_empty() && !genesis.grants.iter().any(is_later_grant)
}

fn lists_relying_parties(constitution: &Constitution) -> bool {
    !constitution.relying_parties.is_empty()
}

/// Whether the roster pins further builds or policies for the sentinel or the actuator, beside their original ones.
fn has_added_pins(roster: &Roster) -> bool {
    let parties = [&roster.sentinel, &roster.actuator];
    parties.iter().any(|it| !(it.added_builds.is_empty() && it.added_policies.is_empty() && it.replacement.is_empty()))
}

fn names_relying_party(key: &EnrolledKey) -> bool {
    key.relying_party.is_some()
}
