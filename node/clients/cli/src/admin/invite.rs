//! The commands that bring a newcomer into an organism. `redlatch invite` prints a link, with which the newcomer runs
//! `redlatch join`. `redlatch attach` connects a coding agent to redlatch's tools.

use redlatch_admin::dev;
use redlatch_admin::found::InstallOutcome;
use redlatch_admin::invite::{self, Invite, Join};
use redlatch_client::FailureWithAnswer;
use redlatch_door::Attach;
use redlatch_terminal::{Common, Done, output};

pub(crate) fn invite(request: &Invite, common: &Common) -> Done {
    super::print(common, &invite::invite(request)?, |it| {
        output::lines(&[("invited", it.party.clone()), ("link", it.link.clone()), ("expires", it.expires_at.clone())])
    })
}

pub(crate) async fn join(request: &Join, common: &Common) -> Done {
    let InstallOutcome { party, problem } = invite::join(request, &output::reporter()).await?;
    let done = common.print_result(FailureWithAnswer::unless(problem, party.answer), |it| {
        output::lines(&[("joined", it.party.clone()), ("organism", it.organism.clone()), ("folder", it.folder.clone())])
    });
    party.advice.iter().for_each(|it| output::note(it));
    done
}

/// Runs `attach`. In a development organism, the agent first gets a subject of its own, which is admitted if it is new.
/// `--undo` has no default agent name, and so skips that step.
pub(crate) async fn attach(request: &Attach, common: &Common) -> Done {
    match request.default_agent_name() {
        Some(name) => request.run(&dev::own_agent(common, name).await?).await,
        None => request.run(common).await,
    }
}
