//! Sends the candidate.

use super::*;

/// Reports what is about to land, and how the landing starts.
pub(super) fn announce(client: &Client, plan: &Plan<'_>) {
    client.report(Progress::Landing(plan.commit.to_string(), plan.land.resource.clone()));
    if let Start::Found(intent, event_id) = plan.start {
        client.report(Progress::EventId(event_id));
        client.reporter().notice(format!("continuing your open intent {intent}"));
    } else if plan.is_reserved && !plan.is_queued() {
        // Otherwise only PREPARE would show it.
        client.report(Progress::BranchReserved);
    }
    if plan.creates_protected_ref {
        client.reporter().notice(format!(
            "{} does not exist yet: this landing creates it, and it is protected",
            plan.land.resource.reference
        ));
    }
}

/// Sends the commit, its evidence and its Git LFS content to the gated repository. A new landing must move the branch
/// forward.
pub(super) fn send_candidate(client: &Client, signer: &Signer, plan: &Plan<'_>, is_new: bool) -> Result<(), Failure> {
    let scope = client.rosters().scope();
    if is_new {
        branch::complete_history(plan, client.reporter())?;
    }
    let inspect = || {
        if is_new {
            branch::check_moves_forward(plan)?;
        }
        // The forge has the files of a pull request already.
        Ok::<_, Failure>(plan.pull_request.is_none() && lfs::may_add_content(plan)?)
    };
    let (pushed, may_add_lfs) = together(|| push_candidate(plan, (signer, scope)), inspect);
    client.report(Progress::CandidatePushed(pushed?));
    if may_add_lfs? {
        lfs::upload(client, plan)?;
    }
    Ok(())
}

/// Pushes the candidate and its evidence to the gate, signed by this subject. Returns the candidate's ref.
pub(super) fn push_candidate(plan: &Plan<'_>, seal: Seal<'_>) -> Result<String, Failure> {
    let remote = Remote { name: plan.land.resource.repository.clone(), address: plan.remote.to_owned() };
    let mut refs = vec![Stored::candidate(&plan.commit)];
    for evidence in &plan.evidence {
        refs.push(Stored::blob(&plan.git, EVIDENCE, &evidence.bytes)?);
    }
    push::store(&plan.git, &remote, &refs, seal)?;
    Ok(refs.swap_remove(0).reference)
}
