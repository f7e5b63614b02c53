//! Reads the types that the macros of redlatch-types define.

use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::{Attribute, Ident, LitInt, LitStr, Macro, Token};

use crate::Result;
use crate::model::{Definition, Type, last_name};
use crate::sources::entries;

/// The types of one call. A value's text form is in the attribute `word`, and a byte string's length in `bytes`.
pub(crate) fn definitions(call: &Macro) -> Result<Vec<Definition>> {
    let ids =
        |of| Ok(Vec::from_iter(entries(call, named)?.into_iter().map(|it| Definition { of: Type::named(of), ..it })));
    match last_name(&call.path).as_str() {
        "digest_id" => ids("Digest"),
        "number_id" => ids("u64"),
        "name_id" => ids("Name"),
        "words" => Ok(vec![call.parse_body_with(words)?]),
        "byte_string" => Ok(vec![call.parse_body_with(byte_string)?]),
        "commands" => {
            let head = Definition {
                name: "RawCommand".into(),
                doc: "A command to the journal.".into(),
                ..Definition::default()
            };
            Ok(vec![head.with_variants(&call.parse_body_with(Punctuated::parse_terminated)?)?])
        }
        "macro_rules" | "record" | "refusals" | "thread_local" => Ok(Vec::new()),
        other => Err(format!("the generator does not understand {other}!").into()),
    }
}

fn named(input: ParseStream<'_>) -> syn::Result<Definition> {
    let attributes = input.call(Attribute::parse_outer)?;
    Definition::new(Some(&input.parse()?), &attributes)
}

fn byte_string(input: ParseStream<'_>) -> syn::Result<Definition> {
    let mut definition = named(input)?;
    input.parse::<Token![,]>()?;
    definition.set("bytes", input.parse::<LitInt>()?.base10_digits());
    Ok(definition)
}

fn words(input: ParseStream<'_>) -> syn::Result<Definition> {
    let mut definition = named(input)?;
    let body;
    syn::braced!(body in input);
    definition.variants.extend(body.parse_terminated(word, Token![,])?);
    definition.set("cbor.index_only", "");
    Ok(definition)
}

fn word(input: ParseStream<'_>) -> syn::Result<Definition> {
    let attributes = input.call(Attribute::parse_outer)?;
    let (number, name, word): (LitInt, Ident, LitStr) = (input.parse()?, input.parse()?, input.parse()?);
    let mut variant = Definition::new(Some(&name), &attributes)?;
    variant.set("n", number.base10_digits());
    variant.set("word", &word.value());
    Ok(variant)
}
