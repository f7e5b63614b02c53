//! The options `--allow` and `--forbid` of `redlatch root draft`. They change the permissions in the kernel that only
//! an act of the root can give or remove.

use clap::Args;
use redlatch_client::Failure;
use redlatch_client::in_force::InForce;
use redlatch_journal::founding::needs_served_passkeys;
use redlatch_types::records::{EnrolledKey, RootAct, RootAllowance, SafetyKernel};

/// The allowances that an act gives or removes.
#[derive(Args, Default)]
pub struct Allowances {
    /// With agents-alone, agents on one server can earn the right to act without persons. With served-passkeys, the
    /// passkeys of a served console can change and reset the organism, and promote releases. May be repeated.
    #[arg(long, value_name = "ALLOWANCE")]
    pub allow: Vec<RootAllowance>,
    /// Remove an allowance; may be repeated. Without agents-alone, the mode returns to HUMAN_GATED.
    #[arg(long, value_name = "ALLOWANCE")]
    pub forbid: Vec<RootAllowance>,
}

impl Allowances {
    /// Whether no allowance is named.
    pub fn is_empty(&self) -> bool {
        self.allow.is_empty() && self.forbid.is_empty()
    }

    /// Makes the act give and remove the named allowances.
    pub(super) fn add_to(&self, act: &mut RootAct, in_force: &InForce) -> Result<(), Failure> {
        self.apply(&mut act.kernel)?;
        let passkeys = act.persons.as_ref().map_or(&in_force.human_keys, |it| &it.human_keys);
        self.check_passkeys(passkeys, in_force.constitution.human_approvals_required)
    }

    /// Refuses to forbid served passkeys if too few persons could then approve the reset after the act. The early check
    /// saves a wasted trip to the root's machine.
    fn check_passkeys(&self, keys: &[EnrolledKey], approvals: u64) -> Result<(), Failure> {
        let live = Vec::from_iter(keys.iter().filter(|it| it.revoked_at.is_none()).cloned());
        if self.forbid.contains(&RootAllowance::ServedPasskeys) && needs_served_passkeys(&live, approvals) {
            return Err(Failure::usage("without served passkeys, too few persons could reset the organism")
                .hint("first let persons enrol passkeys for a local console"));
        }
        Ok(())
    }

    /// Sets the named allowances in the kernel. Refuses an allowance that would not change, because the act would then
    /// stop everything for nothing.
    fn apply(&self, kernel: &mut SafetyKernel) -> Result<(), Failure> {
        if self.forbid.contains(&RootAllowance::AgentsAlone) && !kernel.is_one_server() {
            return Err(Failure::usage("on separate servers, persons choose whether agents act alone")
                .hint("redlatch propose mode HUMAN_GATED"));
        }
        let before = kernel.clone();
        for (named, is_allowed, word) in [(&self.allow, true, "allowed"), (&self.forbid, false, "forbidden")] {
            for allowance in named {
                if before.allows(*allowance) == is_allowed {
                    return Err(Failure::usage(format!("{allowance} is {word} already")));
                }
                kernel.set_allowance(*allowance, is_allowed);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_served_passkeys_until_a_person_has_a_local_one() {
        let forbidding = Allowances { allow: Vec::new(), forbid: vec![RootAllowance::ServedPasskeys] };
        let local = redlatch_kit::human_key("anna", 80);
        let site = redlatch_types::records::Text::lossy("ci.example");
        let served = EnrolledKey { relying_party: Some(site), ..local.clone() };
        let revoked = EnrolledKey { revoked_at: Some(1), ..local.clone() };
        assert!(forbidding.check_passkeys(&[served.clone(), revoked], 1).is_err());
        assert!(forbidding.check_passkeys(&[served, local], 1).is_ok());
    }

    #[test]
    fn changes_only_the_named_allowances_and_refuses_a_repeat() {
        let mut kernel = redlatch_kit::genesis_of_init().kernel;
        let forbidding = Allowances { allow: Vec::new(), forbid: vec![RootAllowance::AgentsAlone] };
        assert!(forbidding.apply(&mut kernel).unwrap_err().to_string().contains("propose mode"));
        kernel.set_one_server(&[RootAllowance::ServedPasskeys]);
        let founded = kernel.clone();
        let allowing = Allowances { allow: vec![RootAllowance::AgentsAlone], forbid: Vec::new() };
        allowing.apply(&mut kernel).unwrap();
        assert_eq!(kernel.kernel_id.to_string(), "redlatch-kernel-1.one-server.agents-alone.served-passkeys");
        assert!(allowing.apply(&mut kernel).unwrap_err().to_string().contains("allowed already"));
        forbidding.apply(&mut kernel).unwrap();
        assert_eq!(kernel, founded);
    }
}
