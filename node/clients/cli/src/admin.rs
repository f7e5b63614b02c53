//! The commands with which administrators found, maintain and recover an organism. These modules only read the
//! arguments, ask for confirmation and print the answers. The crate `redlatch-admin` does the work.

pub(crate) mod found;
pub(crate) mod host;
pub(crate) mod invite;
#[cfg(feature = "host")]
pub(crate) mod node;
#[cfg(feature = "host")]
pub(crate) mod recover;
pub(crate) mod root;
#[cfg(feature = "host")]
pub(crate) mod server;

use clap::Args;
use redlatch_admin::Advised;
use redlatch_client::Failure;
use redlatch_client::answer::JsonAnswer;
use redlatch_terminal::{CommonOptions, ExitResult, output, screen};

// The option of a command that signs with the root's key.
#[derive(Args)]
pub(crate) struct Confirmation {
    /// Do not ask for confirmation. Use this only if the terms were already read.
    #[arg(long)]
    yes: bool,
}

impl Confirmation {
    /// Shows the terms, and asks the person. Only the full word `sign` counts as yes.
    fn ask(&self, terms: &str) -> Result<bool, Failure> {
        output::note(terms);
        Ok(self.yes || ask("type `sign` to sign", "sign")?)
    }
}

/// Asks `question` in the terminal, and returns whether the person has typed `word`. Fails without a terminal.
fn ask(question: &str, word: &str) -> Result<bool, Failure> {
    screen::check_terminal()?;
    screen::is_confirmed(question, word)
}

/// Prints an answer, and then its advice on standard error.
fn print<T: JsonAnswer>(common: &CommonOptions, advised: &Advised<T>, text: impl FnOnce(&T) -> String) -> ExitResult {
    common.print(&advised.answer, text)?;
    advised.advice.iter().for_each(|it| output::note(it));
    Ok(0)
}
