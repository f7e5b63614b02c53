//! Decides two commands: the genesis, and the activation of the quorum's key.
//!
//! The genesis is the first command of a journal. It names all parties and the rules at the start. The quorum's key is
//! the result of a key ceremony, which the verifiers hold after the genesis and after each change of their set.

use std::collections::BTreeSet;

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{APPROVAL_LEVEL, FIRST_LEVEL, LATEST_LEVEL, NODES_MAX, VERIFIER_SEATS};
use redlatch_types::records::{ActorKind, Genesis, KeyConfirmation, Mode, OrganismKind, Roster, grants_digest};
use redlatch_types::sign::check_key;
use redlatch_types::{AutonomyEpoch, Canonical, ConstitutionEpoch, Digest, PublicKey, Refusal, Signed};

use super::deciders::OrganismAfter;
use super::payload::key_is_well_formed;
use super::{class, feature_levels, relying_parties, requirements, roster};
use crate::authority::Authority;
use crate::evolve::evolve;
use crate::guard::{Decision, check_scope, governance, require};
use crate::persons::can_hold_keys;
use crate::planted::Bug;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

/// Accepts the genesis. It is the first command of a journal and is accepted once.
pub(super) fn bootstrap(state: &Authority, genesis: &Signed<Genesis>) -> Decision {
    if state.governance.is_some() {
        return Err(Refusal::AlreadyBootstrapped);
    }
    let record = genesis.record();
    let signed_by_its_root =
        genesis.key() == &record.kernel.pinned_external_root_key && genesis.scope() == &record.scope();
    if !signed_by_its_root {
        return Err(Refusal::Unauthorized);
    }
    if !is_sound(record) {
        return Err(Refusal::BadGenesis);
    }
    let event = Event::Bootstrapped { genesis: Box::new(record.clone()), envelope: genesis.envelope().clone() };
    let mut after_genesis = state.clone();
    evolve(&mut after_genesis, &event);
    let can_be_governed = OrganismAfter::unchanged(governance(&after_genesis)?).can_be_governed();
    require(can_be_governed, Refusal::BadGenesis, Bug::NobodyLeft)?;
    Ok((vec![event], Acceptance::Bootstrapped))
}

/// Whether the genesis is consistent and meets the kernel's minimum requirements. It does not count the
/// subjects, grants and keys: a command is too small to hold more of them than the state allows.
fn is_sound(genesis: &Genesis) -> bool {
    let rules = [
        requirements::is_valid_kernel(&genesis.kernel, genesis.kind),
        class::is_valid_in_genesis(genesis),
        requirements::pins_match(&genesis.kernel, &genesis.roster),
        roster_is_sound(&genesis.roster),
        requirements::is_valid_constitution(&genesis.constitution, &genesis.kernel, &genesis.roster),
        requirements::level_allows_check_paths(&genesis.constitution, genesis.feature_level),
        human_keys_are_sound(genesis),
        genesis.constitution.owner_rules().is_empty(),
        (FIRST_LEVEL..=LATEST_LEVEL).contains(&genesis.feature_level),
        feature_levels::has_only_founding_records(genesis),
        relying_parties::are_sound(&genesis.constitution),
        genesis.feature_level < APPROVAL_LEVEL || relying_parties::first_is_sound(&genesis.constitution),
        keys_are_distinct(genesis),
        subjects_are_sound(genesis),
        constitution_is_sound(genesis),
        activations_are_chained(genesis),
    ];
    rules.into_iter().all(|holds| holds)
}

fn roster_is_sound(roster: &Roster) -> bool {
    let voters = roster.voters().count();
    let names: BTreeSet<_> = roster.nodes.iter().map(|n| &n.name).collect();
    let verifier_names: BTreeSet<_> = roster.verifiers.iter().map(|v| &v.verifier_id).collect();
    (voters == 3 || voters == 5)
        && roster.nodes.len() <= NODES_MAX
        && roster::nodes_are_numbered(&roster.nodes)
        && names.len() == roster.nodes.len()
        && roster.roster_epoch.0 == 1
        && roster::verifiers_are_numbered(&roster.verifiers)
        && verifier_names.len() == VERIFIER_SEATS
}

/// Checks that every key is valid and appears once. So no party counts twice or signs in two roles.
fn keys_are_distinct(genesis: &Genesis) -> bool {
    let mut keys: Vec<PublicKey> = roster::keys_with_repeats(&genesis.roster);
    keys.push(genesis.kernel.pinned_external_root_key);
    keys.extend(genesis.subjects.iter().map(|s| s.public_key));
    let distinct: BTreeSet<_> = keys.iter().collect();
    distinct.len() == keys.len() && keys.iter().all(|k| check_key(k).is_ok())
}

fn subjects_are_sound(genesis: &Genesis) -> bool {
    let are_sorted = genesis.subjects.windows(2).all(|w| w[0].subject_id < w[1].subject_id);
    let parties = roster::names(&genesis.roster);
    let no_party_is_a_subject = genesis.subjects.iter().all(|s| {
        let name = s.subject_id.as_str();
        !parties.contains(name) && name != requirements::OWNER && name != requirements::ISSUER
    });
    let grants_name_subjects =
        genesis.grants.iter().all(|g| genesis.subjects.iter().any(|s| s.subject_id == g.subject_id));
    // Grants start under the genesis' own constitution, and in the epoch with which the organism begins. That is the
    // epoch of the genesis' last activation.
    let first_epoch = genesis.activations.last().map(|a| a.activated_autonomy_epoch);
    let grants_begin_here = genesis.grants.iter().all(|g| {
        g.constitution_epoch == genesis.constitution.constitution_epoch
            && Some(g.autonomy_epoch) == first_epoch
            && g.issued_at <= genesis.created_at
    });
    let ids: BTreeSet<_> = genesis.grants.iter().map(|g| g.id()).collect();
    are_sorted
        && no_party_is_a_subject
        && ids.len() == genesis.grants.len()
        && grants_name_subjects
        && grants_begin_here
}

/// Checks the persons' keys: each belongs to an enrolled person, is well formed, unrevoked and of an
/// allowed kind, and appears once.
fn human_keys_are_sound(genesis: &Genesis) -> bool {
    let are_sorted = genesis.human_keys.windows(2).all(|w| w[0].id() < w[1].id());
    let credentials: BTreeSet<_> = genesis.human_keys.iter().map(|k| &k.credential_id).collect();
    // One authenticator must not count as two persons.
    let keys: BTreeSet<_> = genesis.human_keys.iter().map(|k| &k.public_key).collect();
    let each_sound = genesis.human_keys.iter().all(|key| {
        let belongs_to_person = genesis.subjects.iter().any(|s| {
            s.subject_id == key.subject_id
                && s.actor_kind == ActorKind::Human
                && can_hold_keys(s, genesis.feature_level)
        });
        belongs_to_person
            && key.revoked_at.is_none()
            && key.rotated_at.is_none()
            && key_is_well_formed(key, genesis.feature_level)
            && genesis.constitution.relying_party_of(key).is_some()
            && genesis.kernel.human_attestation_classes.contains(&key.attestation_class)
    });
    are_sorted && credentials.len() == genesis.human_keys.len() && keys.len() == genesis.human_keys.len() && each_sound
}

fn constitution_is_sound(genesis: &Genesis) -> bool {
    let constitution = &genesis.constitution;
    constitution.constitution_epoch.0 == 1
        && constitution.previous_constitution_digest == Digest::ZERO
        && constitution.old_runtime_approval_digest == Digest::ZERO
        && constitution.effective_at <= genesis.created_at
}

/// Checks that each activation receipt of the genesis follows the previous one. The first activates HUMAN_GATED at
/// epoch 1. Only a development genesis may have a second activation, and grants. In production, autonomy always starts
/// with a decision.
fn activations_are_chained(genesis: &Genesis) -> bool {
    let activations_max = match genesis.kind {
        OrganismKind::Production => 1,
        OrganismKind::Development => 2,
    };
    let constitution = &genesis.constitution;
    let grants_allowed = genesis.kind == OrganismKind::Development || genesis.grants.is_empty();
    let mut previous_mode_and_epoch = Digest::ZERO;
    let mut epoch = AutonomyEpoch(0);
    let mut constitution_before = (ConstitutionEpoch(0), Digest::ZERO);
    for receipt in &genesis.activations {
        let follows = receipt.previous_mode_epoch_digest == previous_mode_and_epoch
            && receipt.previous_autonomy_epoch == epoch
            && receipt.activated_autonomy_epoch == epoch.next()
            && receipt.target_constitution_digest == genesis.constitution.digest()
            && receipt.safety_kernel_digest == genesis.kernel.digest()
            && receipt.quorum_policy_digest == constitution.quorum_policy_digest()
            && (receipt.previous_constitution_epoch, receipt.previous_constitution_digest) == constitution_before
            && receipt.issued_at <= receipt.activates_at
            && receipt.activates_at <= genesis.created_at
            && genesis.constitution.allowed_autonomy_modes.contains(&receipt.activated_mode);
        if !follows {
            return false;
        }
        previous_mode_and_epoch =
            Digest::of(&(receipt.activated_mode, receipt.activated_autonomy_epoch).to_canonical());
        epoch = receipt.activated_autonomy_epoch;
        constitution_before = (constitution.constitution_epoch, constitution.digest());
    }
    let first_is_human = genesis.activations.first().is_some_and(|r| r.activated_mode == Mode::HumanGated);
    let last_names_grants =
        genesis.activations.last().is_some_and(|r| r.grants_digest == grants_digest(genesis.grants.iter()));
    grants_allowed && first_is_human && last_names_grants && genesis.activations.len() <= activations_max
}

/// Activates a key of the quorum. All four verifiers of the roster must confirm the same transcript of the key
/// ceremony. So no verifier is left with a share of another key. While a key is in force, no other key is accepted. A
/// change of the verifiers voids the key first.
pub(super) fn activate_quorum_key(state: &Authority, confirmations: &[Signed<KeyConfirmation>]) -> Decision {
    let governance = governance(state)?;
    let first = confirmations.first().ok_or(Refusal::InsufficientQuorum)?;
    let confirmed_key = first.record();
    if let Some(active) = &governance.quorum_key {
        let repeat = active.group_key == confirmed_key.group_key
            && active.epoch == confirmed_key.quorum_key_epoch
            && active.public_key_package_digest == confirmed_key.public_key_package_digest;
        return if repeat {
            Ok((Vec::new(), Acceptance::QuorumKeyActivated(active.epoch)))
        } else {
            Err(Refusal::NotSupported)
        };
    }
    fence(state, PositiveAct::Organism)?;
    if confirmed_key.quorum_key_epoch != governance.last_key_epoch.next()
        || confirmed_key.roster_epoch != governance.roster.roster_epoch
    {
        return Err(Refusal::StaleRoster);
    }
    check_key(&confirmed_key.group_key).map_err(|_| Refusal::BadSignature)?;
    let mut confirmed = BTreeSet::new();
    for confirmation in confirmations {
        check_scope(governance, confirmation.scope())?;
        let verifier = governance.roster.verifier_by_vote_key(confirmation.key()).ok_or(Refusal::Unauthorized)?;
        let record = confirmation.record();
        let confirms_same_key = record.verifier_id == verifier.verifier_id
            && record.quorum_key_epoch == confirmed_key.quorum_key_epoch
            && record.roster_epoch == confirmed_key.roster_epoch
            && record.transcript_digest == confirmed_key.transcript_digest
            && record.group_key == confirmed_key.group_key
            && record.public_key_package_digest == confirmed_key.public_key_package_digest;
        if !confirms_same_key || !confirmed.insert(verifier.verifier_id.clone()) {
            return Err(Refusal::InsufficientQuorum);
        }
    }
    if confirmed.len() != governance.roster.verifiers.len() {
        return Err(Refusal::InsufficientQuorum);
    }
    let event = Event::QuorumKeyActivated {
        epoch: confirmed_key.quorum_key_epoch,
        group_key: confirmed_key.group_key,
        package_digest: confirmed_key.public_key_package_digest,
        confirmations: confirmations.iter().map(|c| c.envelope().clone()).collect(),
    };
    Ok((vec![event], Acceptance::QuorumKeyActivated(confirmed_key.quorum_key_epoch)))
}
