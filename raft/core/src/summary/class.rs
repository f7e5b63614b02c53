//! Renders the class and the allowances of a kernel, for the holder of the root key to read before signing.
//!
//! The *class* says whether all parties share one server. An *allowance* is a permission that only the root can give.

use redlatch_types::records::{Allowance, SafetyKernel};

/// The lines with the kernel's name, its class and its allowances.
pub(super) fn terms(kernel: &SafetyKernel) -> Vec<(&'static str, String)> {
    let mut terms = vec![("kernel", kernel.kernel_id.to_string())];
    if kernel.is_one_server() {
        let agents = if kernel.allows(Allowance::AgentsAlone) {
            "can earn the right to act alone"
        } else {
            "never act alone: persons decide every action"
        };
        terms.extend([("class", kernel.class().to_string()), ("agents", agents.to_owned())]);
    } else if let Some(first_leaf) = kernel.grown_at() {
        // The organism began on one server, and has since grown to separate servers.
        terms.push(("class", format!("{} from leaf {first_leaf} on", kernel.class())));
    }
    if kernel.allows(Allowance::ServedPasskeys) {
        terms.push((
            "passkeys of a served console",
            "can change and reset the organism, and promote releases".to_owned(),
        ));
    }
    terms
}
