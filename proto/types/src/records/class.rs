//! Whether an organism runs on one server, and what its root allows. The safety kernel records both.

use std::collections::BTreeSet;
use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use super::governance::SafetyKernel;
use super::root::RootAct;
use super::roster::RosterVerifier;
use crate::limits::{FAILURE_DOMAINS_MIN, GROUP_SIGNERS};
use crate::stored::KernelName;

/// The failure domain that a founding on one server gives to all verifiers.
pub const ONE_SERVER_DOMAIN: &str = "one-server";

words! {
    /// Whether the parties of an organism fail independently.
    OrganismClass {
        /// A decision needs verifiers in three failure domains.
        1 SeparateServers "separate servers",
        /// All parties share a server. Its administrator can forge any decision.
        2 OneServer "one server",
    }
}

words! {
    /// What only the root can allow.
    RootAllowance {
        /// Agents on one server can earn the right to act without persons. On separate servers they always can.
        1 AgentsAlone "agents-alone",
        /// Passkeys of a served console can change and reset the organism, and promote releases.
        2 ServedPasskeys "served-passkeys",
    }
}

impl SafetyKernel {
    /// The organism's class under this kernel.
    pub fn class(&self) -> OrganismClass {
        if self.is_one_server() { OrganismClass::OneServer } else { OrganismClass::SeparateServers }
    }

    /// Whether all parties share one server. The name alone is not enough, because levels below 11 accept a kernel with
    /// any name. But they never accept a minimum of one failure domain.
    pub fn is_one_server(&self) -> bool {
        self.minimum_failure_domains == 1 && self.kernel_id.says_one_server()
    }

    /// The position of the first leaf on separate servers, if the organism began on one server and has grown.
    pub fn grown_at(&self) -> Option<u64> {
        self.kernel_id.grown_at()
    }

    /// Whether these verifiers could sign a decision: three of them, and on separate servers from three domains.
    pub fn has_enough_signers(&self, verifiers: &[&RosterVerifier]) -> bool {
        let domains = BTreeSet::from_iter(verifiers.iter().map(|it| &it.failure_domain));
        verifiers.len() >= GROUP_SIGNERS && (self.is_one_server() || domains.len() >= GROUP_SIGNERS)
    }

    /// Whether the root allows this.
    pub fn allows(&self, allowance: RootAllowance) -> bool {
        self.implies(allowance) || self.kernel_id.allows(allowance)
    }

    /// Gives or removes an allowance. On separate servers, [`RootAllowance::AgentsAlone`] always holds and cannot be
    /// removed.
    pub fn set_allowance(&mut self, allowance: RootAllowance, is_allowed: bool) {
        let mut allowances = self.allowances();
        allowances.retain(|it| *it != allowance);
        allowances.extend(is_allowed.then_some(allowance));
        self.update_name(self.grown_at(), &allowances);
    }

    /// Makes this the kernel of a founding on one server, with exactly these allowances.
    pub fn set_one_server(&mut self, allowances: &[RootAllowance]) {
        self.minimum_failure_domains = 1;
        self.update_name(None, allowances);
    }

    /// Whether the allowance holds by itself. On separate servers, agents can always earn the right to act alone.
    fn implies(&self, allowance: RootAllowance) -> bool {
        allowance == RootAllowance::AgentsAlone && self.minimum_failure_domains >= FAILURE_DOMAINS_MIN
    }

    fn allowances(&self) -> Vec<RootAllowance> {
        RootAllowance::ALL.iter().copied().filter(|it| self.allows(*it)).collect()
    }

    /// Stores these facts in the kernel's name. The class follows from `minimum_failure_domains`, so the caller must
    /// set that field first.
    fn update_name(&mut self, grown_at: Option<u64>, allowances: &[RootAllowance]) {
        let given = RootAllowance::ALL
            .iter()
            .copied()
            .filter(|allowance| allowances.contains(allowance) && !self.implies(*allowance));
        let given = Vec::from_iter(given);
        self.kernel_id = if self.minimum_failure_domains < FAILURE_DOMAINS_MIN {
            KernelName::of_one_server(&given)
        } else {
            KernelName::of_separate_servers(grown_at, &given)
        };
    }
}

impl RootAct {
    /// Changes the act's kernel so that this recovery moves the organism from one server to separate servers. The
    /// allowances stay. Does nothing if the act is not a recovery.
    pub fn grow(&mut self) {
        let Some(recovery) = &self.recovery else {
            return;
        };
        let allowances = self.kernel.allowances();
        self.kernel.minimum_failure_domains = self.kernel.minimum_failure_domains.max(FAILURE_DOMAINS_MIN);
        self.kernel.update_name(Some(recovery.kept.size), &allowances);
    }
}
