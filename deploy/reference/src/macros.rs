//! Reads the types that the macros of redlatch-types define. The generator reads source text and expands no macro, so
//! this module parses the arguments of each known macro itself.

use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::{Attribute, Ident, LitInt, LitStr, Macro, Token};

use crate::Result;
use crate::model::{Definition, Type, last_name};
use crate::sources::entries;

/// Returns the types that one macro call defines. The text form of an enum's variant becomes its attribute `word`, and
/// the length of a byte string becomes its attribute `bytes`.
pub(crate) fn definitions(call: &Macro) -> Result<Vec<Definition>> {
    // Each entry of an id macro defines a type that wraps the type named `of`.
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
        // These macros define no type that the pages need.
        "macro_rules" | "record" | "refusals" | "thread_local" | "through_stored_form" => Ok(Vec::new()),
        other => Err(format!("the generator does not understand {other}!").into()),
    }
}

/// Parses a type's attributes, which include its doc comment, and then its name.
fn named(input: ParseStream<'_>) -> syn::Result<Definition> {
    let attributes = input.call(Attribute::parse_outer)?;
    Definition::new(Some(&input.parse()?), &attributes)
}

/// Parses `Name, LENGTH`.
fn byte_string(input: ParseStream<'_>) -> syn::Result<Definition> {
    let mut definition = named(input)?;
    input.parse::<Token![,]>()?;
    definition.set("bytes", input.parse::<LitInt>()?.base10_digits());
    Ok(definition)
}

/// Parses `Name { variants }`: an enum whose variants each have a number and a text form.
fn words(input: ParseStream<'_>) -> syn::Result<Definition> {
    let mut definition = named(input)?;
    let body;
    syn::braced!(body in input);
    definition.variants.extend(body.parse_terminated(word, Token![,])?);
    definition.set("cbor.index_only", "");
    Ok(definition)
}

/// Parses one variant of such an enum: `NUMBER Name "text"`.
fn word(input: ParseStream<'_>) -> syn::Result<Definition> {
    let attributes = input.call(Attribute::parse_outer)?;
    let (number, name, word): (LitInt, Ident, LitStr) = (input.parse()?, input.parse()?, input.parse()?);
    let mut variant = Definition::new(Some(&name), &attributes)?;
    variant.set("n", number.base10_digits());
    variant.set("word", &word.value());
    Ok(variant)
}
