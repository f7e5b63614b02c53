//! Resolves the arguments.

use super::*;

/// What the clone and its remote say about a landing.
pub(super) struct Resolved {
    pub(super) commit: ObjectId,
    pub(super) rebased_from: Option<ObjectId>,
    pub(super) format: ObjectFormat,
    pub(super) pull_request: Option<PullRequestV1>,
    /// The head of the branch, if the search for the branch has shown it.
    pub(super) listed_head: Option<Vec<u8>>,
    /// The gate whose service carries the landing.
    pub(super) carrier: Option<SubjectId>,
    /// Whether that service builds the commit that lands.
    pub(super) is_built: bool,
}

/// Fills in what the clone says, and rebases the commit if no gate does. A name such as HEAD becomes an id, because
/// it may mean another commit later.
pub(super) async fn complete(
    arguments: &mut Land,
    route: Route,
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
) -> Result<Resolved, Failure> {
    let git = Git::in_folder(&arguments.source).with_lazy_fetch();
    let find_target = || {
        let remote = Remote::find(client, (signer, in_force), &git, arguments.repository.as_ref(), &arguments.repo)?;
        if !arguments.reference.is_empty() {
            return Ok(((arguments.reference.clone(), None), remote));
        }
        let protection = in_force.constitution.protection_of(&remote.name);
        let is_target = |it: &str| arguments.pull_request.is_none() && protection.covers(it);
        Ok::<_, Failure>((clone::branch(&git, &remote.address, is_target)?, remote))
    };
    let (target, named) = together(find_target, || git.named_commit(&arguments.commit));
    let (named, format) = named.map_err(no_source)?;
    let ((reference, listed_head), remote) = target?;
    let mut commit = named.clone();
    arguments.reference = reference;
    if arguments.rebase
        && (!arguments.evidence.is_empty() || arguments.intent.is_some() || arguments.event_id.is_some())
    {
        return Err(usage("--rebase makes another commit, so it takes no --evidence, --intent or --event-id"));
    }
    let branch = GitRef { repository: remote.name.clone(), reference: branch::name(&git, &arguments.reference)? };
    let carrier = route::carrier(client, (signer, in_force), (arguments, route), (&branch, &commit)).await?;
    let is_built = carrier.is_some() && arguments.queued_method() != LandingMethod::Exact;
    let mut pull_request = None;
    if let Some(number) = arguments.pull_request {
        let (request, merged) =
            relayed::candidate(&git, &remote, in_force, number, &branch.reference, client.reporter())?;
        commit = ObjectId::of_bytes(&request.head.0).filter(|_| is_built).map_or(merged, |(head, _)| head);
        pull_request = Some(request);
    }
    if arguments.rebase && !is_built {
        let branch = (remote.address.as_str(), branch.reference.as_str());
        commit = rebase::on_branch(&git, branch, &commit, format, client.reporter())?;
    }
    if commit != named {
        git.commit(&commit, format)?;
    }
    arguments.commit = commit.to_string();
    (arguments.repository, arguments.repo) = (Some(remote.name), remote.address);
    Ok(Resolved {
        rebased_from: (arguments.rebase && commit != named).then_some(named),
        commit,
        format,
        pull_request,
        listed_head,
        carrier,
        is_built,
    })
}

/// Checks the source repository, the journal and the branch.
pub(super) async fn plan<'a>(
    arguments: &'a Land,
    resolved: Resolved,
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
) -> Result<Plan<'a>, Failure> {
    let Resolved { commit, format, is_built, .. } = resolved;
    let git = Git::in_folder(&arguments.source).with_lazy_fetch();
    let resource = GitRef {
        repository: arguments.repository.clone().ok_or_else(|| signer.no_repository())?,
        reference: branch::name(&git, &arguments.reference)?,
    };
    // A repeat is the same request if commit and branch are the same, whatever names the user gave for them.
    let mut content = [resource.to_canonical(), commit.bytes().to_vec()].concat();
    content.extend(arguments.mission.iter().flat_map(|it| it.0.to_be_bytes()));
    let request_digest = Digest::of(&content);
    let request = client.request(signer, arguments.event_id, request_digest);
    let (request, first) = request.await?;
    // An earlier push may have moved the branch already, so its current head does not matter.
    let earlier = resume::earlier(client, first, arguments.intent, (&resource, &commit)).await?;
    let (start, land, is_reserved) = if let Some((start, land)) = earlier {
        (start, land, false)
    } else {
        if let Some(mission) = arguments.mission {
            mission::check_landing(client, mission, arguments.step, resource.id()).await?;
        }
        let listed = resolved.listed_head;
        let read_head = || push::remote_head(&git, &arguments.repo, resource.reference.as_str(), format);
        let (old, state) = branch::state(client, &resource, (listed, is_built), read_head).await?;
        let land = LandPayload { resource, old: Bytes(old), new: Bytes(commit.bytes().to_vec()) };
        (Start::Freeze(request, state.store_version), land, state.reserved_by.is_some())
    };
    let organism = client.genesis.organism_id();
    let subjects = &in_force.subjects;
    let evidence = evidence::read(&arguments.evidence, &land, organism, subjects)?;
    Ok(Plan {
        git,
        source: &arguments.source,
        format,
        remote: &arguments.repo,
        waived: Vec::from_iter(BTreeSet::from_iter(arguments.waive.clone())),
        pull_request: resolved.pull_request,
        carrier: resolved.carrier,
        creates_protected_ref: land.old.0.is_empty() && in_force.constitution.protects(&land.resource),
        is_reserved,
        land,
        commit,
        rebased_from: resolved.rebased_from,
        evidence,
        executor: arguments.executor.as_ref(),
        mission: arguments.mission,
        start,
        request_digest,
        ask: arguments.ask,
        wait: arguments.wait.map(|it| it.min(TIME_LIMIT_MAX)),
    })
}

/// The failure of the first call of git in the source repository.
pub(super) fn no_source(error: GitError) -> Failure {
    let failure = Failure::from(error);
    match failure.hint {
        Some(_) => failure,
        None => failure.hint("run this command in a git repository, or name one with --source"),
    }
}
