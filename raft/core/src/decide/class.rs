//! Checks how an organism begins on one server, and how the root moves it to separate servers. The checks of a genesis,
//! of a change of the mode and of an act of the root call this file.
//!
//! The kernel's `class` says whether all parties share one server. The move to separate servers is a recovery, and the
//! kernel's `grown_at` is the position of the first leaf after it.

use std::collections::BTreeSet;

use redlatch_types::limits::ONE_SERVER_LEVEL;
use redlatch_types::records::{Genesis, Mode, RootAct, RootAllowance, Roster, SafetyKernel};
use redlatch_types::{Envelope, PublicKey};

use super::roster;
use crate::authority::Governance;

/// Whether the root lets the organism enter this mode.
pub(super) fn allows_mode(kernel: &SafetyKernel, mode: Mode) -> bool {
    mode == Mode::HumanGated || kernel.allows(RootAllowance::AgentsAlone)
}

/// Whether the class of a genesis is valid. A genesis on one server needs a feature level that knows this class, must
/// not have a `grown_at`, and may activate only modes that its kernel allows.
pub(super) fn is_valid_in_genesis(genesis: &Genesis) -> bool {
    let kernel = &genesis.kernel;
    !kernel.is_one_server()
        || (genesis.feature_level >= ONE_SERVER_LEVEL
            && kernel.grown_at().is_none()
            && genesis.activations.iter().all(|activation| allows_mode(kernel, activation.activated_mode)))
}

/// Whether an act of the root either keeps the class, or is a valid move from one server to separate servers.
pub(super) fn is_valid_in_act(governance: &Governance, act: &RootAct) -> bool {
    if governance.feature_level < ONE_SERVER_LEVEL {
        return !act.kernel.is_one_server();
    }
    let before = &governance.kernel;
    let grown_at = act.kernel.grown_at();
    let recovery = act.recovery.as_ref();
    // A recovery from a backup that is older than the move must not undo the move. The recovery lists the acts that
    // the backup lacks. If one of them has a `grown_at`, this act must have the same.
    let agrees_on_grown_at = |earlier: &Envelope| {
        let earlier_grown_at = earlier.open::<RootAct>().ok().and_then(|it| it.record().kernel.grown_at());
        earlier_grown_at.is_none() || earlier_grown_at == grown_at
    };
    if !recovery.is_none_or(|recovery| recovery.earlier_acts.iter().all(agrees_on_grown_at)) {
        return false;
    }
    if act.kernel.class() == before.class() {
        return grown_at == before.grown_at();
    }
    // The class changes, so the act must be the move to separate servers.
    before.is_one_server()
        && recovery.is_some_and(|it| grown_at == Some(it.kept.size))
        && old_keys_fit_one_domain(&governance.roster, &act.roster)
}

/// Whether the parties that keep an old key could all share one server: a minority of the nodes, the verifiers of one
/// failure domain, and either the sentinel or the actuator. This is required because the first server has seen all old
/// keys.
fn old_keys_fit_one_domain(before: &Roster, after: &Roster) -> bool {
    let old_keys = roster::keys_with_repeats(before);
    let has_old_key = |keys: &[PublicKey]| keys.iter().any(|it| old_keys.contains(it));
    let nodes = after.nodes.iter().filter(|node| has_old_key(&[node.log_key, node.cosigner_key, node.record_key]));
    let verifiers = after.verifiers.iter().filter(|verifier| has_old_key(&[verifier.vote_key, verifier.witness_key]));
    let domains: BTreeSet<_> = verifiers.map(|it| &it.failure_domain).collect();
    let keeps_stop_path = has_old_key(&[after.sentinel.key]) && has_old_key(&[after.actuator.key]);
    nodes.count() * 2 < after.voters().count() && domains.len() <= 1 && !keeps_stop_path
}
