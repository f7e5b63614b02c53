//! Answers the calls that ask which rules and parties are in force, which evidence an action needs, and which feature
//! level this build supports.

use redlatch_base::{PeerIdentity, Role};
use redlatch_model::view;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::records::FeatureSupport;
use redlatch_types::{Canonical, Envelope};
use tonic::Status;

use super::{NodeContext, access, read};

/// The rules and parties in force. The answer has no proof: a caller needs it only to write a
/// proposal, which the journal checks.
pub(super) async fn governance<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
) -> Result<v1::GovernanceResponse, Status> {
    read::read_point(context).await?;
    let in_force = context.raft.read(|state| match access::revoked(&state.authority, caller) {
        // A revoked gate learns only that it is revoked.
        Some(subject) => {
            Some(v1::GovernanceResponse { subjects: vec![subject.to_canonical()], ..v1::GovernanceResponse::default() })
        }
        None => view::in_force(&state.authority),
    });
    in_force.ok_or_else(no_genesis)
}

/// The evidence that an action needs and lacks, and the release candidates.
pub(super) async fn evidence<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::EvidenceRequest,
) -> Result<v1::EvidenceResponse, Status> {
    read::read_point(context).await?;
    let answer = context.raft.read(|state| view::evidence(&state.authority, request));
    answer.map_err(|fault| NoAnswer::Invalid.status(format!("cannot read the action: {fault}")))
}

fn no_genesis() -> Status {
    NoAnswer::Unavailable.status("the journal has no genesis yet; try again later")
}

/// This node's signed statement of the feature level that its build supports. Operators collect one from
/// each node before they raise the organism's level.
pub(super) fn feature<E: Engine>(context: &NodeContext<E>, role: Role) -> Result<v1::FeatureResponse, Status> {
    if role != Role::Operator {
        return Err(NoAnswer::Denied.status(format!("role {role} may not raise the feature level")));
    }
    let in_force = context.raft.read(|state| {
        let governance = state.authority.governance.as_ref()?;
        Some((governance.scope(), governance.roster.roster_epoch))
    });
    let (scope, roster_epoch) = in_force.ok_or_else(no_genesis)?;
    let support =
        FeatureSupport { node_id: context.raft.node_id(), roster_epoch, feature_level: context.feature_level };
    let support =
        Envelope::try_sign(scope, &context.record_key, &support).map_err(|it| NoAnswer::Unavailable.status(it.0))?;
    Ok(v1::FeatureResponse { support: support.to_canonical() })
}
