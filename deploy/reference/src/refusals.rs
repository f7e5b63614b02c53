//! Generates the reference page of refusal codes.
//!
//! The journal, the executors and the passkey check each list their refusals in one macro call. Each call becomes a
//! table.

use syn::parse::ParseStream;
use syn::{LitInt, LitStr, Macro, Variant};

use crate::Result;
use crate::markdown::{opening, required_prose, table};
use crate::sources::{ProductSources, entries};

const JOURNAL_FILE: &str = "proto/types/src/refusal.rs";
const EXECUTORS_FILE: &str = "node/executors/gate/src/refusal.rs";
const PASSKEYS_FILE: &str = "raft/core/src/webauthn.rs";
const INTRODUCTION: &str = "\
A refusal means that nothing happened. `redlatch` exits with 3, and prints the code, its meaning and what you can do.
Codes are stable, so a script can rely on them. [Records](records.md) store the number in place of the code.

*Not leader*, *unavailable* (exit 4) and *indeterminate* (exit 5) are not refusals. They are answers of one process,
and [the exit codes](output.md#exit-codes) say what to do about them.";
const OF_EXECUTORS: &str = "
## Refusals of a git gate or effector

A [git gate](../operate/gate.md) or [effector](../guides/calls.md) passes on the refusals above, and has these of its
own. Their code is in the message, which a plain `git push` also prints. In JSON, `code` is only `refused`, unless the
table above has the same code.
";
const OF_PASSKEYS: &str = "
## Why an approval is refused

An *assertion* is a passkey's signed answer. The message of `bad_assertion` can name one of these causes.
";

pub(crate) fn page(sources: &ProductSources) -> Result<String> {
    let of_journal = sources.file(JOURNAL_FILE)?.call_of("refusals")?;
    let of_executors = sources.file(EXECUTORS_FILE)?.call_of("refused")?;
    let of_passkeys = sources.file(PASSKEYS_FILE)?.call_of("refused")?;
    Ok(opening("Refusals", "the tables of refusals in the code", INTRODUCTION)
        + &table(["code", "what it means", "what you can do", "number"], &rows(of_journal)?)
        + OF_EXECUTORS
        + &table(["code", "what it means", "what you can do"], &rows(of_executors)?)
        + OF_PASSKEYS
        + &table(["cause", "what it means"], &rows(of_passkeys)?))
}

/// One row for each entry of the call, sorted by code.
fn rows<const N: usize>(call: &Macro) -> Result<Vec<[String; N]>> {
    let mut rows = Vec::new();
    for cells in entries(call, cells)? {
        let row = cells.iter().map(|it| required_prose(&cells[0], it)).collect::<Result<Vec<_>>>()?;
        rows.push(row.try_into().map_err(|_| format!("{} must fill {N} columns", cells[0]))?);
    }
    rows.sort();
    Ok(rows)
}

/// Parses one entry of the macro call into table cells: the code, the texts, and last the number, if the entry has one.
fn cells(input: ParseStream<'_>) -> syn::Result<Vec<String>> {
    let number: Option<LitInt> = input.parse()?;
    // Skip the Rust variant, which the page does not show.
    input.parse::<Variant>()?;
    let mut cells = vec![format!("`{}`", input.parse::<LitStr>()?.value())];
    while let Some(text) = input.parse::<Option<LitStr>>()? {
        cells.push(text.value());
    }
    cells.extend(number.map(|it| it.base10_digits().to_owned()));
    Ok(cells)
}
