//! Reads the types that the macros of redlatch-types define. The generator reads source text and expands no macro, so
//! this module parses the arguments of each known macro itself.

use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::{Attribute, Ident, LitInt, LitStr, Macro, Token};

use crate::Result;
use crate::model::{RustDefinition, TypeRef, last_name};
use crate::sources::entries;

/// Returns the types that one macro call defines. The text form of an enum's variant becomes its attribute `word`, and
/// the length of a byte string becomes its attribute `bytes`.
pub(crate) fn definitions(call: &Macro) -> Result<Vec<RustDefinition>> {
    // Each entry of an id macro defines a type that wraps the given type.
    let ids = |wrapped| {
        let ids = entries(call, attributes_and_name)?.into_iter();
        Ok(Vec::from_iter(ids.map(|id| RustDefinition { type_ref: TypeRef::named(wrapped), ..id })))
    };
    match last_name(&call.path).as_str() {
        "digest_id" => ids("Digest"),
        "number_id" => ids("u64"),
        "name_id" => ids("Name"),
        "words" => Ok(vec![call.parse_body_with(text_enum)?]),
        "byte_string" => Ok(vec![call.parse_body_with(byte_string)?]),
        "commands" => {
            let command_enum = RustDefinition {
                name: "RawCommand".into(),
                doc: "A command to the journal.".into(),
                ..RustDefinition::default()
            };
            Ok(vec![command_enum.with_variants(&call.parse_body_with(Punctuated::parse_terminated)?)?])
        }
        // These macros define no type that the pages need.
        "macro_rules" | "record" | "refusals" | "thread_local" | "through_stored_form" => Ok(Vec::new()),
        other => Err(format!("the generator does not understand {other}!").into()),
    }
}

/// Parses a type's attributes, which include its doc comment, and then its name.
fn attributes_and_name(input: ParseStream<'_>) -> syn::Result<RustDefinition> {
    let attributes = input.call(Attribute::parse_outer)?;
    RustDefinition::new(Some(&input.parse()?), &attributes)
}

/// Parses `Name, LENGTH`.
fn byte_string(input: ParseStream<'_>) -> syn::Result<RustDefinition> {
    let mut definition = attributes_and_name(input)?;
    input.parse::<Token![,]>()?;
    definition.set("bytes", input.parse::<LitInt>()?.base10_digits());
    Ok(definition)
}

/// Parses `Name { variants }`: an enum whose variants each have a number and a text form.
fn text_enum(input: ParseStream<'_>) -> syn::Result<RustDefinition> {
    let mut definition = attributes_and_name(input)?;
    let body;
    syn::braced!(body in input);
    definition.variants.extend(body.parse_terminated(text_variant, Token![,])?);
    definition.set("cbor.index_only", "");
    Ok(definition)
}

/// Parses one variant of such an enum: `NUMBER Name "text"`.
fn text_variant(input: ParseStream<'_>) -> syn::Result<RustDefinition> {
    let attributes = input.call(Attribute::parse_outer)?;
    let (number, name, text): (LitInt, Ident, LitStr) = (input.parse()?, input.parse()?, input.parse()?);
    let mut variant = RustDefinition::new(Some(&name), &attributes)?;
    variant.set("n", number.base10_digits());
    variant.set("word", &text.value());
    Ok(variant)
}
