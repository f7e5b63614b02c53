//! Renders a kernel's class and allowances, for the holder of the root key to read before signing.

use redlatch_types::records::{RootAllowance, SafetyKernel};

use super::records::SummaryLine;

/// The lines with the kernel's name, whether all parties share one server, and what the root has allowed.
pub(super) fn lines(kernel: &SafetyKernel) -> Vec<SummaryLine> {
    let mut lines = vec![("kernel", kernel.kernel_id.to_string())];
    if kernel.is_one_server() {
        let agents = if kernel.allows(RootAllowance::AgentsAlone) {
            "can earn the right to act alone"
        } else {
            "never act alone: persons decide every action"
        };
        lines.extend([("class", kernel.class().to_string()), ("agents", agents.to_owned())]);
    } else if let Some(first_leaf) = kernel.grown_at() {
        // The organism began on one server, and has since grown to separate servers.
        lines.push(("class", format!("{} from leaf {first_leaf} on", kernel.class())));
    }
    if kernel.allows(RootAllowance::ServedPasskeys) {
        lines.push((
            "passkeys of a served console",
            "can change and reset the organism, and promote releases".to_owned(),
        ));
    }
    lines
}
