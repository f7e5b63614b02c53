//! The page of refusal codes.

use syn::{Ident, LitInt, LitStr};

use crate::Result;
use crate::markdown::{described, opening, table};
use crate::sources::{Sources, entries};

const FILE: &str = "proto/types/src/refusal.rs";
const INTRODUCTION: &str = "\
A refusal means that nothing happened. `redlatch` exits with 3, and prints the code, its meaning and what you can do.
Codes are stable, so a script can rely on them. [Records](records.md) store the number in place of the code.

*Not leader*, *unavailable* (exit 4) and *indeterminate* (exit 5) are not refusals. They are answers of one process,
and [the exit codes](output.md#exit-codes) say what to do about them.";

pub(crate) fn page(sources: &Sources) -> Result<String> {
    let refusals: Vec<(LitInt, Ident, LitStr, LitStr, LitStr)> =
        entries(sources.file(FILE)?.call_of("refusals")?, |input| {
            Ok((input.parse()?, input.parse()?, input.parse()?, input.parse()?, input.parse()?))
        })?;
    let mut rows = Vec::new();
    for (number, _, code, meaning, hint) in refusals {
        let code = format!("`{}`", code.value());
        rows.push([
            code.clone(),
            described(&code, &meaning.value())?,
            described(&code, &hint.value())?,
            number.to_string(),
        ]);
    }
    rows.sort();
    Ok(opening("Refusals", &format!("`{FILE}`"), INTRODUCTION)
        + &table(["code", "what it means", "what you can do", "number"], &rows))
}
