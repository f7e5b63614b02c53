//! Sends the candidate to the gated repository. The queued and the direct route both begin with this step.
//!
//! The commit and its evidence are pushed to refs of their own, so the branch does not move yet.

use redlatch_gate::push::EVIDENCE;

use super::plan::{LandingCaller, LandingPlan};
use super::{branch, lfs};
use crate::client::Client;
use crate::clone::GatedRemote;
use crate::environment::together;
use crate::failure::Failure;
use crate::progress::Progress;
use crate::push::{self, ImmutableRef, ScopedSigner};

/// Tells the caller if the landing creates a protected ref.
pub(super) fn announce_new_ref(client: &Client, plan: &LandingPlan<'_>) {
    if plan.creates_protected_ref {
        client.reporter().notice(format!(
            "{} does not exist yet: this landing creates it, and it is protected",
            plan.land.resource.reference
        ));
    }
}

/// Sends the commit, its evidence and its Git LFS content to the gated repository. If `is_new` is set, this also checks
/// that the landing moves the branch forward.
pub(super) fn send_candidate(caller: &LandingCaller, plan: &LandingPlan<'_>, is_new: bool) -> Result<(), Failure> {
    let LandingCaller { client, signer, .. } = caller;
    let scope = client.rosters().scope();
    if is_new {
        branch::complete_history(plan, client.reporter())?;
    }
    let inspect = || {
        if is_new {
            branch::check_moves_forward(plan)?;
        }
        // The result says whether LFS content may need an upload. The forge already has the content of a pull request.
        Ok::<_, Failure>(plan.pull_request.is_none() && lfs::may_add_content(plan)?)
    };
    let (pushed, may_add_lfs) = together(|| push_candidate(plan, signer.in_scope(scope)), inspect);
    client.report(Progress::CandidatePushed(pushed?));
    if may_add_lfs? {
        lfs::upload(client, plan)?;
    }
    Ok(())
}

/// Pushes the candidate and its evidence to the gate, signed by this subject. Returns the candidate's ref.
pub(super) fn push_candidate(plan: &LandingPlan<'_>, signer: ScopedSigner<'_>) -> Result<String, Failure> {
    let remote = GatedRemote { name: plan.land.resource.repository.clone(), address: plan.remote.to_owned() };
    let mut refs = vec![ImmutableRef::candidate(&plan.commit)];
    for evidence in &plan.evidence {
        refs.push(ImmutableRef::blob(&plan.git, EVIDENCE, &evidence.bytes)?);
    }
    push::store(&plan.git, &remote, &refs, signer)?;
    Ok(refs.swap_remove(0).reference)
}
