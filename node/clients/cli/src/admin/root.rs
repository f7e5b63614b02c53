//! `redlatch root`: the three steps of an *act*, an order signed with the organism's offline root key. An operator
//! writes it with `draft`, the key's holder signs it offline with `sign`, and an operator submits it with `bring`.

use std::path::PathBuf;

use clap::Subcommand;
use redlatch_admin::root::{self, DraftAct, SignAct};
use redlatch_client::answer::DraftedAct;
use redlatch_terminal::{Common, Done, output};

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

pub(crate) async fn run(command: &RootCommand, common: &Common) -> Done {
    match command {
        RootCommand::Draft(request) => {
            output::keep_apart(&request.out);
            let drafted = root::draft(&common.client("operator")?, request).await?;
            print(common, &drafted, draft_text)
        }
        RootCommand::Sign { request, confirmation } => {
            output::keep_apart(&request.out);
            let signed = root::sign(request, &output::reporter(), |terms| confirmation.ask(terms))?;
            print(common, &signed, |it| {
                let mut lines =
                    vec![("act", it.act.to_string()), ("signed by", it.by.clone()), ("file", it.file.clone())];
                lines.extend(it.fingerprint.clone().map(|text| ("fingerprint", text)));
                output::lines(&lines)
            })
        }
        RootCommand::Bring { file } => {
            let applied = root::submit(&common.client("operator")?, file).await?;
            print(common, &applied, |it| output::lines(&[("acted", it.act.to_string()), ("kernel", it.kernel.clone())]))
        }
    }
}

pub(super) fn draft_text(answer: &DraftedAct) -> String {
    let mut lines = vec![("act", answer.act.to_string()), ("draft", answer.file.clone())];
    lines.extend(
        answer.replaced.iter().map(|it| ("replaces", format!("{}, new fingerprint {}", it.party, it.fingerprint))),
    );
    output::lines(&lines)
}
