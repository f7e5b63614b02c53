//! Accepts ids as people paste them: with capital letters, or with spaces around or between the digits.
//!
//! The id types accept only one spelling, because signatures cover it. This module normalizes every command-line
//! argument of these types first.

use std::any::TypeId;
use std::fmt::Display;
use std::str::FromStr;

use clap::Command;
use clap::builder::ValueParser;
use redlatch_base::text::pasted_id;
use redlatch_types::{Digest, EventId, GrantId, HumanKeyId, IntentDigest, PublicKey, TransactionId};

/// Parses an id after normalizing it.
pub fn id<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    let normalized = pasted_id(text);
    let text = normalized.as_deref().unwrap_or(text);
    text.parse().map_err(|error: T::Err| error.to_string())
}

/// Makes every id argument of a command, and of its subcommands, accept pasted ids.
pub fn accept_pasted_ids(command: Command) -> Command {
    let id_parsers = [
        parser::<Digest>(),
        parser::<EventId>(),
        parser::<GrantId>(),
        parser::<HumanKeyId>(),
        parser::<IntentDigest>(),
        parser::<PublicKey>(),
        parser::<TransactionId>(),
    ];
    let command = command.mut_args(|argument| {
        let type_id = argument.get_value_parser().type_id();
        let parser = id_parsers.iter().find(|(it, _)| type_id == *it);
        match parser {
            Some((_, parser)) => argument.value_parser(parser.clone()),
            None => argument,
        }
    });
    command.mut_subcommands(accept_pasted_ids)
}

fn parser<T>() -> (TypeId, ValueParser)
where
    T: FromStr<Err: Display> + Clone + Send + Sync + 'static,
{
    (TypeId::of::<T>(), ValueParser::new(id::<T>))
}
