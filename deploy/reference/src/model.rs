//! A simplified view of the product's Rust types, built from the syntax trees of `syn`.
//!
//! It keeps what the reference pages need to know about a type: its fields or variants, their doc comments and their
//! attributes.

use std::collections::BTreeMap;

use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, GenericArgument, Ident, Item, Lit, LitInt, Meta, PathArguments, Token};

use crate::Result;

/// A use of a type, for example in a field, without its module path and without any `Box` or `Arc` around it.
/// The name of a tuple is `()`, and the name of an array is `[]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeRef {
    pub(crate) name: String,
    pub(crate) arguments: Vec<TypeRef>,
}

/// A type, a variant or a field.
#[derive(Clone, Debug, Default)]
pub(crate) struct RustDefinition {
    /// Empty for a field of a tuple.
    pub(crate) name: String,
    pub(crate) doc: String,
    /// The attributes, under keys such as `serde.rename`, `derive.Encode` and `n` (the number in CBOR). An attribute
    /// that is only a flag has an empty value.
    pub(crate) attributes: BTreeMap<String, String>,
    /// The type of a field, or what an alias stands for.
    pub(crate) type_ref: TypeRef,
    pub(crate) fields: Vec<RustDefinition>,
    pub(crate) variants: Vec<RustDefinition>,
}

/// The possible values of an enum, as Markdown.
pub(crate) struct EnumValues {
    /// The variants as serde spells them, joined by "or".
    pub(crate) spellings: String,
    /// The doc comment of each variant that has one, after the variant's spelling.
    pub(crate) meanings: String,
}

impl TypeRef {
    pub(crate) fn named(name: &str) -> TypeRef {
        TypeRef { name: name.to_owned(), arguments: Vec::new() }
    }

    /// Converts a type as it is written in the source. An unsupported form, such as a reference, gets a placeholder
    /// name, so that generation fails only if a page needs this type.
    pub(crate) fn read(written: &syn::Type) -> TypeRef {
        let segment = match written {
            syn::Type::Path(it) => it.path.segments.last(),
            syn::Type::Tuple(tuple) => {
                return TypeRef { name: "()".into(), arguments: tuple.elems.iter().map(TypeRef::read).collect() };
            }
            syn::Type::Array(it) => return TypeRef { name: "[]".into(), arguments: vec![TypeRef::read(&it.elem)] },
            _ => None,
        };
        let Some(segment) = segment else { return TypeRef::named("an unsupported type") };
        let mut arguments = Vec::new();
        if let PathArguments::AngleBracketed(list) = &segment.arguments {
            arguments.extend(list.args.iter().filter_map(|argument| match argument {
                GenericArgument::Type(argument) => Some(TypeRef::read(argument)),
                _ => None,
            }));
        }
        match (segment.ident.to_string(), &arguments[..]) {
            (name, [inner]) if name == "Box" || name == "Arc" => inner.clone(),
            (name, _) => TypeRef { name, arguments },
        }
    }

    /// Name and arguments, for a `match`.
    pub(crate) fn parts(&self) -> (&str, &[TypeRef]) {
        (&self.name, &self.arguments)
    }

    /// Resolves the type of a field of `owner`. If the type is the generic parameter `T`, returns the first type
    /// argument of `owner`. Otherwise returns the type unchanged.
    pub(crate) fn resolve_in<'a>(&'a self, owner: &'a TypeRef) -> &'a TypeRef {
        owner.arguments.first().filter(|_| self.name == "T").unwrap_or(self)
    }
}

impl RustDefinition {
    pub(crate) fn new(name: Option<&Ident>, attributes: &[Attribute]) -> syn::Result<RustDefinition> {
        let name = name.map(|it| it.unraw().to_string()).unwrap_or_default();
        let mut new = RustDefinition { name, ..RustDefinition::default() };
        for attribute in attributes {
            match last_name(attribute.path()).as_str() {
                "doc" => new.doc += &(text_of(&attribute.meta) + "\n"),
                "n" => new.set("n", attribute.parse_args::<LitInt>()?.base10_digits()),
                "default" => new.set("default", ""),
                group @ ("serde" | "cbor" | "derive") => {
                    for meta in attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)? {
                        new.set(&format!("{group}.{}", last_name(meta.path())), &text_of(&meta));
                    }
                }
                _ => {}
            }
        }
        Ok(new)
    }

    /// Reads a struct, an enum or a type alias. Returns `None` for any other item.
    pub(crate) fn of_item(item: &Item) -> syn::Result<Option<RustDefinition>> {
        Ok(Some(match item {
            Item::Struct(it) => RustDefinition::with_fields(&it.ident, &it.attrs, &it.fields)?,
            Item::Enum(it) => RustDefinition::new(Some(&it.ident), &it.attrs)?.with_variants(&it.variants)?,
            Item::Type(alias) => RustDefinition {
                type_ref: TypeRef::read(&alias.ty),
                ..RustDefinition::new(Some(&alias.ident), &alias.attrs)?
            },
            _ => return Ok(None),
        }))
    }

    fn with_fields(name: &Ident, attributes: &[Attribute], fields: &syn::Fields) -> syn::Result<RustDefinition> {
        let mut new = RustDefinition::new(Some(name), attributes)?;
        for field in fields {
            let untyped_field = RustDefinition::new(field.ident.as_ref(), &field.attrs)?;
            new.fields.push(RustDefinition { type_ref: TypeRef::read(&field.ty), ..untyped_field });
        }
        Ok(new)
    }

    pub(crate) fn with_variants(self, variants: &Punctuated<syn::Variant, Token![,]>) -> syn::Result<RustDefinition> {
        let variants =
            variants.iter().map(|variant| RustDefinition::with_fields(&variant.ident, &variant.attrs, &variant.fields));
        Ok(RustDefinition { variants: variants.collect::<syn::Result<_>>()?, ..self })
    }

    pub(crate) fn set(&mut self, key: &str, value: &str) {
        self.attributes.insert(key.to_owned(), value.to_owned());
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.attributes.get(key).map(String::as_str)
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.attributes.contains_key(key)
    }

    /// Fails if this definition, or one of its fields or variants, has an attribute of `group` (such as `serde`) that
    /// is not in `known`. Such an attribute may change the format, and the page would then be wrong.
    pub(crate) fn check_attributes(&self, group: &str, known: &[&str]) -> Result<()> {
        let mut keys = self.attributes.keys().filter_map(|key| key.strip_prefix(group)?.strip_prefix('.'));
        if let Some(key) = keys.find(|it| !known.contains(it)) {
            return Err(format!("{}: the generator does not understand {group}({key})", self.name).into());
        }
        self.fields.iter().chain(&self.variants).try_for_each(|it| it.check_attributes(group, known))
    }

    /// The name under which serde reads and writes `member`, which is a field or variant of this type.
    pub(crate) fn spelling(&self, member: &RustDefinition) -> Result<String> {
        let underscore_before_capital = |(index, letter): (usize, char)| {
            (index > 0 && letter.is_uppercase()).then_some('_').into_iter().chain([letter])
        };
        match (member.get("serde.rename"), self.get("serde.rename_all")) {
            (Some(name), _) => Ok(name.to_owned()),
            (_, None) => Ok(member.name.clone()),
            (_, Some("lowercase")) => Ok(member.name.to_lowercase()),
            (_, Some("snake_case")) => {
                Ok(String::from_iter(member.name.char_indices().flat_map(underscore_before_capital)).to_lowercase())
            }
            (_, Some(rule)) => Err(format!("{}: the generator does not understand {rule}", self.name).into()),
        }
    }

    /// Describes an enum whose variants have no fields.
    pub(crate) fn enum_values(&self) -> Result<EnumValues> {
        let (mut spellings, mut meanings) = (Vec::new(), String::new());
        for variant in &self.variants {
            if !variant.fields.is_empty() {
                return Err(format!("{}: the generator expects a variant without fields", variant.name).into());
            }
            let spelling = format!("`{}`", self.spelling(variant)?);
            if !variant.doc.is_empty() {
                meanings += &format!(" {spelling}: {}", crate::markdown::prose(&variant.doc));
            }
            spellings.push(spelling);
        }
        Ok(EnumValues { spellings: spellings.join(" or "), meanings })
    }
}

pub(crate) fn last_name(path: &syn::Path) -> String {
    path.segments.last().map(|it| it.ident.to_string()).unwrap_or_default()
}

/// The text of an attribute of the form `key = "text"`. For any other form, the result is empty.
fn text_of(meta: &Meta) -> String {
    match meta.require_name_value().map(|it| &it.value) {
        Ok(Expr::Lit(ExprLit { lit: Lit::Str(text), .. })) => text.value(),
        _ => String::new(),
    }
}
