//! `redlatch root`: the three steps of an act of the offline root key. An operator writes the act with `draft`, the
//! key's holder signs it offline with `sign`, and an operator submits it with `bring`.

use std::path::PathBuf;

use clap::Subcommand;
use redlatch_admin::root::{self, DraftAct, SignAct};
use redlatch_client::answer::DraftedAct;
use redlatch_terminal::{CommonOptions, ExitResult, output};

use super::{Confirmation, print};

#[derive(Subcommand)]
pub(crate) enum RootCommand {
    /// Draft an act that changes the named settings and keeps all others.
    Draft(Box<DraftAct>),
    /// Show every term of a draft and sign it with the root key. Needs no network.
    Sign {
        #[command(flatten)]
        request: SignAct,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Submit a signed act to the nodes. This freezes everything until persons reset it, unless the act only adds
    /// builds.
    Bring {
        /// The signed act.
        file: PathBuf,
    },
}

pub(crate) async fn run(command: &RootCommand, common: &CommonOptions) -> ExitResult {
    match command {
        RootCommand::Draft(request) => {
            output::reserve_if_stdout(&request.out);
            let drafted = root::draft(&common.client("operator")?, request).await?;
            print(common, &drafted, draft_text)
        }
        RootCommand::Sign { request, confirmation } => {
            output::reserve_if_stdout(&request.out);
            let signed = root::sign(request, &output::reporter(), |terms| confirmation.ask(terms))?;
            print(common, &signed, |answer| {
                let mut lines = vec![
                    ("act", answer.act.to_string()),
                    ("signed by", answer.by.clone()),
                    ("file", answer.file.clone()),
                ];
                lines.extend(answer.fingerprint.clone().map(|text| ("fingerprint", text)));
                output::lines(&lines)
            })
        }
        RootCommand::Bring { file } => {
            let applied = root::submit(&common.client("operator")?, file).await?;
            print(common, &applied, |answer| {
                output::lines(&[("acted", answer.act.to_string()), ("kernel", answer.kernel.clone())])
            })
        }
    }
}

pub(super) fn draft_text(answer: &DraftedAct) -> String {
    let mut lines = vec![("act", answer.act.to_string()), ("draft", answer.file.clone())];
    lines.extend(
        answer
            .replaced
            .iter()
            .map(|replaced| ("replaces", format!("{}, new fingerprint {}", replaced.party, replaced.fingerprint))),
    );
    output::lines(&lines)
}
