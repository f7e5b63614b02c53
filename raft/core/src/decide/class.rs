//! The class "one server": how an organism begins in it, and how the root leaves it.

use std::collections::BTreeSet;

use redlatch_types::limits::ONE_SERVER_LEVEL;
use redlatch_types::records::{Allowance, GenesisV1, Mode, RootActV1, RosterV1, SafetyKernelV1};
use redlatch_types::{Envelope, PublicKey};

use super::roster;
use crate::authority::Governance;

/// Whether the root lets the organism enter this mode.
pub(super) fn allows_mode(kernel: &SafetyKernelV1, mode: Mode) -> bool {
    mode == Mode::HumanGated || kernel.allows(Allowance::AgentsAlone)
}

/// Whether the feature level knows the class of a genesis, and the class allows its modes.
pub(super) fn genesis_holds(genesis: &GenesisV1) -> bool {
    let kernel = &genesis.kernel;
    !kernel.is_one_server()
        || (genesis.feature_level >= ONE_SERVER_LEVEL
            && kernel.grown_at().is_none()
            && genesis.activations.iter().all(|it| allows_mode(kernel, it.activated_mode)))
}

/// Whether an act keeps the class, or moves from one server to separate servers.
pub(super) fn act_holds(governance: &Governance, act: &RootActV1) -> bool {
    if governance.feature_level < ONE_SERVER_LEVEL {
        return !act.kernel.is_one_server();
    }
    let before = &governance.kernel;
    let grown_at = act.kernel.grown_at();
    let recovery = act.recovery_optional.as_ref();
    // A backup from before the growth must not undo the growth.
    let agrees = |earlier: &Envelope| {
        let earlier_growth = earlier.open::<RootActV1>().ok().and_then(|it| it.record().kernel.grown_at());
        earlier_growth.is_none() || earlier_growth == grown_at
    };
    if !recovery.is_none_or(|it| it.earlier_acts.iter().all(agrees)) {
        return false;
    }
    if act.kernel.class() == before.class() {
        return grown_at == before.grown_at();
    }
    before.is_one_server()
        && recovery.is_some_and(|it| grown_at == Some(it.kept.size))
        && old_keys_fit_one_domain(&governance.roster, &act.roster)
}

/// The first server has seen all old keys. So they may stay only with parties that can share a server.
fn old_keys_fit_one_domain(before: &RosterV1, after: &RosterV1) -> bool {
    let old_keys = roster::keys_with_repeats(before);
    let has_old = |keys: &[PublicKey]| keys.iter().any(|it| old_keys.contains(it));
    let nodes = after.nodes.iter().filter(|it| has_old(&[it.log_key, it.cosigner_key, it.record_key]));
    let verifiers = after.verifiers.iter().filter(|it| has_old(&[it.vote_key, it.witness_key]));
    let domains: BTreeSet<_> = verifiers.map(|it| &it.failure_domain).collect();
    let keeps_stop_path = has_old(&[after.sentinel.key]) && has_old(&[after.actuator.key]);
    nodes.count() * 2 < after.voters().count() && domains.len() <= 1 && !keeps_stop_path
}
