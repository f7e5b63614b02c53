//! The registry of actions: who decides an action, at which tier and risk, and which effects it has.
//!
//! ```text
//!   (ingress, action, mode) ─▶ row ─▶ default variant, tier, risk, union of effects
//!                                └─▶ POLICY instead, where the mode allows it and a clause matches
//! ```
//!
//! The journal classifies each proposal here when it freezes the intent. The `AuthorityVariant` says who decides:
//! persons, the verifiers' quorum, or a policy clause.
//!
//! An action without a complete set of effects is refused.

use std::sync::LazyLock;

use redlatch_types::records::{
    ActionClass, ActionPayload, AuthorityVariant, Effect, Ingress, Mode, PolicyClause, PolicyEntry, RiskClass, Tier,
};
use redlatch_types::{Canonical, Digest, Refusal};

use crate::planted::Bug;

/// The classification of an action. It is fixed when the intent is frozen.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Classification {
    /// The one variant that may decide.
    pub variant: AuthorityVariant,
    /// The tier that a grant must reach.
    pub tier: Tier,
    /// The risk class that a grant must cover.
    pub risk: RiskClass,
    /// All effects of the action.
    pub effects: &'static [Effect],
}

/// The rules for one class of actions. They are the same for every ingress.
struct RegistryRow {
    action: ActionClass,
    tier: Tier,
    risk: RiskClass,
    /// Decides nothing, but is part of [`registry_digest`], which stored intents name.
    revision: u64,
    /// Who decides in POLICY_AUTONOMOUS and in FULL_AUTONOMY. In HUMAN_GATED persons decide.
    autonomous: [AuthorityVariant; 2],
    effects: &'static [Effect],
}

const QUORUM: AuthorityVariant = AuthorityVariant::AgentQuorum;
const HUMAN: AuthorityVariant = AuthorityVariant::Human;

/// The effects of a change inside the journal, which touches only the organism's own records.
const GOVERN: &[Effect] = &[Effect::RuntimeStoreWrite, Effect::CoordinationRecord, Effect::SovereignMutation];
const LAND: &[Effect] =
    &[Effect::RuntimeStoreWrite, Effect::SourceFilesystemWrite, Effect::CoordinationRecord, Effect::SovereignMutation];
const RELEASE: &[Effect] = &[
    Effect::RuntimeStoreWrite,
    Effect::CoordinationRecord,
    Effect::SovereignMutation,
    Effect::ProcessSpawn,
    Effect::NetworkExpose,
];
const EXTERNAL: &[Effect] =
    &[Effect::RuntimeStoreWrite, Effect::CoordinationRecord, Effect::SovereignMutation, Effect::ProcessSpawn];

/// Builds a row, so that each row of the table below fits on one line.
const fn row(
    action: ActionClass,
    tier: Tier,
    risk: RiskClass,
    revision: u64,
    autonomous: [AuthorityVariant; 2],
    effects: &'static [Effect],
) -> RegistryRow {
    RegistryRow { action, tier, risk, revision, autonomous, effects }
}

/// All actions. An action without a row is refused. Persons decide about persons' keys, the
/// verifiers, resets and unresolved effects in every mode. In FULL_AUTONOMY the quorum decides the
/// remaining governance, if the proposal uses a grant.
#[rustfmt::skip]
const ROWS: &[RegistryRow] = &[
    row(ActionClass::Land,              Tier::A3, RiskClass::Low,    1, [QUORUM, QUORUM], LAND),
    row(ActionClass::ReleasePromote,    Tier::A4, RiskClass::High,   2, [HUMAN,  QUORUM], RELEASE),
    row(ActionClass::BlockRatify,       Tier::A3, RiskClass::Medium, 2, [QUORUM, QUORUM], EXTERNAL),
    row(ActionClass::BlockArchive,      Tier::A3, RiskClass::Medium, 2, [QUORUM, QUORUM], EXTERNAL),
    row(ActionClass::ExternalEffect,    Tier::A3, RiskClass::Medium, 2, [QUORUM, QUORUM], EXTERNAL),
    row(ActionClass::ConstitutionAmend, Tier::A5, RiskClass::High,   2, [HUMAN,  QUORUM], GOVERN),
    row(ActionClass::ModeActivate,      Tier::A5, RiskClass::High,   2, [HUMAN,  QUORUM], GOVERN),
    row(ActionClass::GrantChange,       Tier::A4, RiskClass::High,   2, [HUMAN,  QUORUM], GOVERN),
    row(ActionClass::RosterChange,      Tier::A4, RiskClass::High,   3, [HUMAN,  QUORUM], GOVERN),
    row(ActionClass::VerifierSetChange, Tier::A5, RiskClass::High,   4, [HUMAN,  HUMAN],  GOVERN),
    row(ActionClass::SubjectChange,     Tier::A4, RiskClass::High,   2, [HUMAN,  QUORUM], GOVERN),
    row(ActionClass::KeyChange,         Tier::A5, RiskClass::High,   2, [HUMAN,  HUMAN],  GOVERN),
    row(ActionClass::ResetFrozen,       Tier::A0, RiskClass::High,   2, [HUMAN,  HUMAN],  GOVERN),
    row(ActionClass::ResolveEffect,     Tier::A0, RiskClass::High,   2, [HUMAN,  HUMAN],  GOVERN),
];

/// Whether a mode allows a variant to decide an action. If it does not, the command is refused with
/// `wrong_variant`.
pub fn mode_allows(mode: Mode, action: ActionClass, variant: AuthorityVariant) -> bool {
    match (mode, variant) {
        (_, AuthorityVariant::Human) => true,
        (Mode::HumanGated, _) => false,
        (Mode::PolicyAutonomous, _) => action.is_operational(),
        (Mode::FullAutonomy, AuthorityVariant::Policy) => action.is_operational(),
        (Mode::FullAutonomy, AuthorityVariant::AgentQuorum) => {
            ROWS.iter().any(|row| row.action == action && row.autonomous[1] == QUORUM)
        }
    }
}

/// The lowest tier and mode at which no person decides an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutonomyThreshold {
    /// The tier that the agent's grant must reach.
    pub tier: Tier,
    /// The mode that the organism must reach.
    pub mode: Mode,
}

/// From where on an agent may take this action alone. `None` if persons always decide it.
pub fn autonomy_threshold(action: ActionClass) -> Option<AutonomyThreshold> {
    let row = ROWS.iter().find(|it| it.action == action)?;
    match row.autonomous {
        [QUORUM, _] => Some(AutonomyThreshold { tier: row.tier, mode: Mode::PolicyAutonomous }),
        [_, QUORUM] => Some(AutonomyThreshold { tier: row.tier, mode: Mode::FullAutonomy }),
        _ => None,
    }
}

/// Whether `ingress`, the way by which a proposal arrives, allows the action. People and agents may
/// propose everything. Hooks and jobs may propose day-to-day work only. Recovery and migration may
/// propose nothing.
fn ingress_allows(ingress: Ingress, action: ActionClass) -> bool {
    match ingress {
        Ingress::Mcp | Ingress::Rest | Ingress::Cli => true,
        Ingress::Hook | Ingress::Job => action.is_operational(),
        Ingress::Recovery | Ingress::Migration => false,
    }
}

/// Classifies a payload that comes in by `ingress` in `mode`, under the constitution's clauses.
///
/// # Errors
/// [`Refusal::UnknownAction`] if the registry has no row for this action, or if the ingress does not allow it.
pub fn classify(
    ingress: Ingress,
    payload: &ActionPayload,
    mode: Mode,
    policy: &[PolicyEntry],
) -> Result<Classification, Refusal> {
    let action = payload.class();
    let row = ROWS
        .iter()
        .find(|it| it.action == action)
        .filter(|_| ingress_allows(ingress, action) || Bug::AnyIngressServes.planted())
        .ok_or(Refusal::UnknownAction)?;
    let default_variant = match mode {
        Mode::HumanGated => HUMAN,
        Mode::PolicyAutonomous => row.autonomous[0],
        Mode::FullAutonomy => row.autonomous[1],
    };
    let policy_decides = default_variant == QUORUM
        && mode_allows(mode, action, AuthorityVariant::Policy)
        && matching_clauses(policy, payload, row.risk).next().is_some();
    Ok(Classification {
        variant: if policy_decides { AuthorityVariant::Policy } else { default_variant },
        tier: tier_with_parts(row, payload),
        risk: row.risk,
        effects: row.effects,
    })
}

/// The highest tier among an action and its parts: the other actions that it bundles.
fn tier_with_parts(row: &RegistryRow, payload: &ActionPayload) -> Tier {
    let parts = payload.parts();
    let rows = ROWS.iter().filter(|row| parts.iter().any(|part| part.class() == row.action));
    rows.map(|it| it.tier).fold(row.tier, Tier::max)
}

/// The clauses that decide `payload` at `risk`, in the constitution's order.
pub fn matching_clauses<'a>(
    policy: &'a [PolicyEntry],
    payload: &'a ActionPayload,
    risk: RiskClass,
) -> impl Iterator<Item = &'a PolicyClause> {
    let resource = payload.resource();
    policy.iter().filter_map(PolicyEntry::clause).filter(move |clause| {
        clause.action_classes.contains(&payload.class())
            && clause.risk_domains.contains(&risk)
            && clause.resource_environment_scope.iter().any(|scope| resource.covered_by(scope))
    })
}

/// Digest over every row, in order. Intents and constitutions name it.
pub fn registry_digest() -> Digest {
    // Compute the digest only once: the rows are constants, and every frozen intent needs it.
    static DIGEST: LazyLock<Digest> = LazyLock::new(|| {
        let mut bytes = Vec::new();
        for row in ROWS {
            bytes.extend((row.action, row.revision, row.autonomous.to_vec()).to_canonical());
            bytes.extend((row.tier, row.risk, row.effects.to_vec()).to_canonical());
        }
        Digest::of(&bytes)
    });
    *DIGEST
}

impl Classification {
    /// The classification for a proposal without a grant. Persons then decide changes of the
    /// organism, in every mode. Otherwise the organism would be stuck in a mode in which the quorum governs, once no
    /// subject holds a grant to change the mode.
    #[must_use]
    pub fn without_grant(self, action: ActionClass) -> Classification {
        if action.is_operational() {
            return self;
        }
        Classification { variant: HUMAN, ..self }
    }

    /// Digest of the classification. The intent names it.
    pub fn digest(&self) -> Digest {
        Digest::of(&(self.variant, self.tier, self.risk, self.effects.to_vec()).to_canonical())
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{
        ExternalResource, GitRef, LandPayload, ModePayload, ResetPayload, ResourceScope, SwapPayload, Text,
    };
    use redlatch_types::{Bytes, StopNumber};

    use super::*;

    /// A payload of every class that can be built without a journal around it.
    fn payloads() -> Vec<ActionPayload> {
        let swap = || SwapPayload {
            resource: ExternalResource { realm: "stage".parse().unwrap(), path: Text::lossy("channels/stable") },
            old: Bytes(vec![]),
            new: Bytes(vec![1]),
        };
        vec![
            ActionPayload::Land(LandPayload {
                resource: GitRef { repository: "repo".parse().unwrap(), reference: Text::lossy("refs/heads/main") },
                old: Bytes(vec![]),
                new: Bytes(vec![1; 20]),
            }),
            ActionPayload::ReleasePromote(swap()),
            ActionPayload::BlockRatify(swap()),
            ActionPayload::BlockArchive(swap()),
            ActionPayload::ExternalEffect(swap()),
            ActionPayload::ModeActivate(ModePayload {
                mode: Mode::HumanGated,
                activates_at: 0,
                gate_receipts_digest: Digest::ZERO,
                rollback_plan_digest: Digest::ZERO,
            }),
            ActionPayload::ResetFrozen(ResetPayload { grounds: vec![StopNumber(1)], cause: Text::default() }),
            ActionPayload::VerifierSetChange(Vec::new()),
        ]
    }

    /// A clause that matches every operational payload above.
    fn clause() -> PolicyClause {
        let scope = |realm: &str, prefix: &str| ResourceScope {
            repository: realm.parse().unwrap(),
            ref_prefix: Text::lossy(prefix),
        };
        PolicyClause {
            clause_id: "all".parse().unwrap(),
            action_classes: ActionClass::ALL.to_vec(),
            risk_domains: RiskClass::ALL.to_vec(),
            resource_environment_scope: vec![scope("repo", "refs/"), scope("stage", "channels/")],
            required_gates: vec!["unit".parse().unwrap()],
            runners: vec![redlatch_types::PublicKey([1; 32])],
        }
    }

    #[test]
    fn m1_i3_every_combination_has_a_complete_set_of_effects_or_is_refused() {
        let mut classified = 0;
        for ingress in Ingress::ALL {
            for payload in payloads() {
                for mode in Mode::ALL {
                    for clauses in [vec![], vec![PolicyEntry::Clause(clause())]] {
                        let found = classify(*ingress, &payload, *mode, &clauses);
                        let class = payload.class();
                        match found {
                            Ok(found) => {
                                classified += 1;
                                assert!(found.effects.contains(&Effect::SovereignMutation));
                                assert!(found.effects.contains(&Effect::CoordinationRecord));
                                assert!(mode_allows(*mode, class, found.variant), "{class}");
                                assert!(ingress_allows(*ingress, class));
                            }
                            Err(refusal) => assert_eq!(refusal, Refusal::UnknownAction),
                        }
                    }
                }
            }
        }
        assert!(classified > 100, "only {classified} classifications");
    }

    #[test]
    fn every_class_has_one_row_and_the_table_of_modes_holds_over_all_cells() {
        assert!(ROWS.iter().all(|r| !r.effects.is_empty()));
        for class in ActionClass::ALL {
            assert_eq!(ROWS.iter().filter(|r| r.action == *class).count(), 1, "{class}");
            for mode in Mode::ALL {
                assert!(mode_allows(*mode, *class, AuthorityVariant::Human));
                let policy = mode_allows(*mode, *class, AuthorityVariant::Policy);
                let quorum = mode_allows(*mode, *class, AuthorityVariant::AgentQuorum);
                match mode {
                    Mode::HumanGated => assert!(!policy && !quorum, "{class}"),
                    Mode::PolicyAutonomous => {
                        assert_eq!(policy, class.is_operational());
                        assert_eq!(quorum, class.is_operational());
                    }
                    Mode::FullAutonomy => assert_eq!(policy, class.is_operational()),
                }
            }
        }
        let decided_by_persons = [
            ActionClass::KeyChange,
            ActionClass::ResetFrozen,
            ActionClass::ResolveEffect,
            ActionClass::VerifierSetChange,
        ];
        for class in decided_by_persons {
            let quorum = AuthorityVariant::AgentQuorum;
            assert!(!mode_allows(Mode::FullAutonomy, class, quorum), "{class}");
        }
    }

    #[test]
    fn a_clause_decides_what_it_names_and_an_empty_list_names_nothing() {
        let land = payloads().remove(0);
        let mode = Mode::PolicyAutonomous;
        let variant = |clauses: &[PolicyEntry]| classify(Ingress::Cli, &land, mode, clauses).map(|c| c.variant);
        assert_eq!(variant(&[]), Ok(AuthorityVariant::AgentQuorum));
        assert_eq!(variant(&[PolicyEntry::Clause(clause())]), Ok(AuthorityVariant::Policy));
        type Empty = fn(&mut PolicyClause);
        let clear_one_list: [Empty; 4] = [
            |c| c.action_classes.clear(),
            |c| c.risk_domains.clear(),
            |c| c.resource_environment_scope.clear(),
            |c| c.resource_environment_scope[0].ref_prefix = Text::default(),
        ];
        for empty in clear_one_list {
            let mut clause = clause();
            empty(&mut clause);
            assert_eq!(variant(&[PolicyEntry::Clause(clause)]), Ok(AuthorityVariant::AgentQuorum));
        }
        // Clauses decide neither actions that need persons (payload 1, a release) nor changes of
        // the organism (payload 5, a change of the mode).
        let mut everywhere = clause();
        everywhere.resource_environment_scope.push(ResourceScope {
            repository: redlatch_types::records::ORGANISM_REALM.parse().unwrap(),
            ref_prefix: Text::lossy("m"),
        });
        let variant_of = |payload: usize, mode| {
            let payload = &payloads()[payload];
            let clauses = [PolicyEntry::Clause(everywhere.clone())];
            classify(Ingress::Cli, payload, mode, &clauses).map(|c| c.variant)
        };
        assert_eq!(variant_of(1, Mode::PolicyAutonomous), Ok(AuthorityVariant::Human));
        assert_eq!(variant_of(1, Mode::FullAutonomy), Ok(AuthorityVariant::Policy));
        let mode = &payloads()[5];
        assert!(mode.resource().covered_by(&everywhere.resource_environment_scope[2]), "{}", mode.resource());
        assert_eq!(variant_of(5, Mode::FullAutonomy), Ok(AuthorityVariant::AgentQuorum));
        let human = classify(Ingress::Cli, &land, Mode::HumanGated, &[PolicyEntry::Clause(clause())]);
        assert_eq!(human.map(|c| c.variant), Ok(AuthorityVariant::Human));
    }
}
