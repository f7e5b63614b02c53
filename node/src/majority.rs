//! Makes a change of the nodes wait until it leaves a running majority with the whole journal.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_journal::majority;
use redlatch_store::Engine;
use redlatch_types::NodeId;

use crate::context::NodeContext;

const PLAN: RoutinePlan =
    RoutinePlan { patience: Duration::from_secs(5), ..RoutinePlan::new("seats", "change the nodes") };

/// One change that waits. `redlatch status` shows it until this value is dropped.
#[derive(Default)]
pub(crate) struct WaitingChange(Option<Routine>);

impl WaitingChange {
    /// Asks the nodes whether a change to these voters may take effect now. `promoted` must have the whole journal too.
    pub(crate) async fn is_safe<E: Engine>(
        &mut self,
        context: &NodeContext<E>,
        voters: &BTreeSet<NodeId>,
        promoted: Option<NodeId>,
    ) -> bool {
        let whole = context.raft.nodes_with_whole_journal().await;
        let Err(lacking) = majority::check(voters, &whole) else {
            self.0 = None;
            return promoted.is_none_or(|it| whole.contains(&it));
        };
        let names = Vec::from_iter(lacking.into_iter().filter_map(|it| context.name_of(it))).join(", ");
        let error = format!("no majority would run with the whole journal, because of {names}");
        self.0.get_or_insert_with(|| context.routines.add(PLAN, "")).note(Err(error));
        false
    }
}
