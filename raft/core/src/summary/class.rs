//! The class and the allowances of a kernel, for the root that signs it.

use redlatch_types::records::{Allowance, SafetyKernelV1};

/// The kernel's name, and what its marks mean.
pub(super) fn terms(kernel: &SafetyKernelV1) -> Vec<(&'static str, String)> {
    let mut terms = vec![("kernel", kernel.kernel_id.to_string())];
    if kernel.is_one_server() {
        let agents = if kernel.allows(Allowance::AgentsAlone) {
            "can earn the right to act alone"
        } else {
            "never act alone: persons decide every action"
        };
        terms.extend([("class", kernel.class().to_string()), ("agents", agents.to_owned())]);
    } else if let Some(first) = kernel.grown_at() {
        terms.push(("class", format!("{} from leaf {first} on", kernel.class())));
    }
    if kernel.allows(Allowance::ServedPasskeys) {
        terms.push((
            "passkeys of a served console",
            "can change and reset the organism, and promote releases".to_owned(),
        ));
    }
    terms
}
