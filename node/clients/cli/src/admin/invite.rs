//! The commands that bring a newcomer into an organism. `redlatch invite` prints a link, with which the newcomer runs
//! `redlatch join`. `redlatch attach` connects a coding agent to redlatch's tools.

use redlatch_admin::dev;
use redlatch_admin::found::InstallOutcome;
use redlatch_admin::invite::{self, Invite, Join};
use redlatch_client::FailureWithAnswer;
use redlatch_door::Attach;
use redlatch_terminal::{CommonOptions, ExitResult, output};

pub(crate) fn invite(request: &Invite, common: &CommonOptions) -> ExitResult {
    super::print(common, &invite::invite(request)?, |invitation| {
        output::lines(&[
            ("invited", invitation.party.clone()),
            ("link", invitation.link.clone()),
            ("expires", invitation.expires_at.clone()),
        ])
    })
}

pub(crate) async fn join(request: &Join, common: &CommonOptions) -> ExitResult {
    let InstallOutcome { party, problem } = invite::join(request, &output::reporter()).await?;
    let done = common.print_result(FailureWithAnswer::unless(problem, party.answer), |joined| {
        output::lines(&[
            ("joined", joined.party.clone()),
            ("organism", joined.organism.clone()),
            ("folder", joined.folder.clone()),
        ])
    });
    party.advice.iter().for_each(|it| output::note(it));
    done
}

/// Runs `attach`. In a development organism, the agent first gets a subject of its own, which is admitted if it is new.
/// `--undo` has no default agent name, and so skips that step.
pub(crate) async fn attach(request: &Attach, common: &CommonOptions) -> ExitResult {
    match request.default_agent_name() {
        Some(name) => request.run(&dev::own_agent(common, name).await?).await,
        None => request.run(common).await,
    }
}
