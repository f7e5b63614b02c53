//! Warns an officer if a new RED names something that the journal does not know. Each node is asked once and briefly.
//! If no node answers, there is no warning.

use std::time::Duration;

use futures::future::join_all;
use redlatch_proto::v1;
use redlatch_types::records::RedScope;

use crate::client::Client;

/// Timeout for one node.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns a warning if the most up-to-date node that answers does not know the name in `scope`.
pub(super) async fn note(client: &Client, scope: &RedScope) -> Option<String> {
    let note = unknown_scope_note(scope)?;
    let nodes = &client.nodes;
    let within = client.left().min(NODE_TIMEOUT);
    let request = v1::ClusterRequest { scope: scope.to_string(), ..v1::ClusterRequest::default() };
    let questions = nodes.members().map(|it| nodes.shown(&it.name, request.clone(), within));
    let answers = join_all(questions).await.into_iter().flatten();
    let newest = answers.max_by_key(|status| status.applied)?;
    (newest.scope_is_known == Some(false)).then_some(note)
}

/// Returns the warning to show if the name in `scope` is unknown. Returns `None` for a scope that cannot be unknown.
fn unknown_scope_note(scope: &RedScope) -> Option<String> {
    const WIDER: &str = "This RED stops nothing that is running now. To stop what is running, raise another RED with \
        --scope everything, action:CLASS or subject:NAME.";
    match scope {
        RedScope::Mission(mission) => Some(format!("No live intent names the mission {mission}. {WIDER}")),
        RedScope::Subject(subject) => Some(format!("No subject {subject} is enrolled. {WIDER}")),
        RedScope::Repository(name) => Some(format!("No subject acts on a repository {name}. {WIDER}")),
        RedScope::Intent(intent) => Some(format!(
            "The journal has no live intent {intent}. Such a RED stops everything: see redlatch red show."
        )),
        RedScope::ActionClass(_) | RedScope::Everything => None,
    }
}
