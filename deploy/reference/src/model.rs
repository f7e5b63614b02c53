//! What the pages need to know about a type: its fields or variants, their comments and their attributes.

use std::collections::BTreeMap;

use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, GenericArgument, Ident, Item, Lit, LitInt, Meta, PathArguments, Token};

use crate::Result;

/// A type where it is used, without its modules and boxes. A tuple has the name `()`, and an array `[]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Type {
    pub(crate) name: String,
    pub(crate) arguments: Vec<Type>,
}

/// A type, a variant or a field.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    /// Empty for a field of a tuple.
    pub(crate) name: String,
    pub(crate) doc: String,
    /// By keys such as `serde.rename`, `derive.Encode` and `n`. The value of a flag is empty.
    pub(crate) attributes: BTreeMap<String, String>,
    /// The type of a field, or what an alias stands for.
    pub(crate) of: Type,
    pub(crate) fields: Vec<Definition>,
    pub(crate) variants: Vec<Definition>,
}

impl Type {
    pub(crate) fn named(name: &str) -> Type {
        Type { name: name.to_owned(), arguments: Vec::new() }
    }

    /// A form that no page can show gets a name that no page knows.
    pub(crate) fn read(written: &syn::Type) -> Type {
        let segment = match written {
            syn::Type::Path(it) => it.path.segments.last(),
            syn::Type::Tuple(it) => {
                return Type { name: "()".into(), arguments: it.elems.iter().map(Type::read).collect() };
            }
            syn::Type::Array(it) => return Type { name: "[]".into(), arguments: vec![Type::read(&it.elem)] },
            _ => None,
        };
        let Some(segment) = segment else { return Type::named("an unsupported type") };
        let mut arguments = Vec::new();
        if let PathArguments::AngleBracketed(list) = &segment.arguments {
            arguments.extend(list.args.iter().filter_map(|it| match it {
                GenericArgument::Type(it) => Some(Type::read(it)),
                _ => None,
            }));
        }
        match (segment.ident.to_string(), &arguments[..]) {
            (name, [inner]) if name == "Box" || name == "Arc" => inner.clone(),
            (name, _) => Type { name, arguments },
        }
    }

    /// Name and arguments, for a `match`.
    pub(crate) fn parts(&self) -> (&str, &[Type]) {
        (&self.name, &self.arguments)
    }

    /// Replaces the parameter `T` by the argument of the type that has this field.
    pub(crate) fn inside<'a>(&'a self, owner: &'a Type) -> &'a Type {
        owner.arguments.first().filter(|_| self.name == "T").unwrap_or(self)
    }
}

impl Definition {
    pub(crate) fn new(name: Option<&Ident>, attributes: &[Attribute]) -> syn::Result<Definition> {
        let mut new =
            Definition { name: name.map(|it| it.unraw().to_string()).unwrap_or_default(), ..Definition::default() };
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

    /// `None` if the item defines no type.
    pub(crate) fn of_item(item: &Item) -> syn::Result<Option<Definition>> {
        Ok(Some(match item {
            Item::Struct(it) => Definition::with_fields(&it.ident, &it.attrs, &it.fields)?,
            Item::Enum(it) => Definition::new(Some(&it.ident), &it.attrs)?.with_variants(&it.variants)?,
            Item::Type(it) => Definition { of: Type::read(&it.ty), ..Definition::new(Some(&it.ident), &it.attrs)? },
            _ => return Ok(None),
        }))
    }

    fn with_fields(name: &Ident, attributes: &[Attribute], fields: &syn::Fields) -> syn::Result<Definition> {
        let mut new = Definition::new(Some(name), attributes)?;
        for field in fields {
            new.fields
                .push(Definition { of: Type::read(&field.ty), ..Definition::new(field.ident.as_ref(), &field.attrs)? });
        }
        Ok(new)
    }

    pub(crate) fn with_variants(self, variants: &Punctuated<syn::Variant, Token![,]>) -> syn::Result<Definition> {
        let variants = variants.iter().map(|it| Definition::with_fields(&it.ident, &it.attrs, &it.fields));
        Ok(Definition { variants: variants.collect::<syn::Result<_>>()?, ..self })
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

    /// Fails on an attribute of the group that the page does not know, because it may change the format.
    pub(crate) fn check_attributes(&self, group: &str, known: &[&str]) -> Result<()> {
        let mut keys = self.attributes.keys().filter_map(|it| it.strip_prefix(group)?.strip_prefix('.'));
        if let Some(key) = keys.find(|it| !known.contains(it)) {
            return Err(format!("{}: the generator does not understand {group}({key})", self.name).into());
        }
        self.fields.iter().chain(&self.variants).try_for_each(|it| it.check_attributes(group, known))
    }

    /// How serde spells one of its fields or variants.
    pub(crate) fn spelling(&self, member: &Definition) -> Result<String> {
        let separated = |(index, letter): (usize, char)| {
            (index > 0 && letter.is_uppercase()).then_some('_').into_iter().chain([letter])
        };
        match (member.get("serde.rename"), self.get("serde.rename_all")) {
            (Some(name), _) => Ok(name.to_owned()),
            (_, None) => Ok(member.name.clone()),
            (_, Some("lowercase")) => Ok(member.name.to_lowercase()),
            (_, Some("snake_case")) => {
                Ok(String::from_iter(member.name.char_indices().flat_map(separated)).to_lowercase())
            }
            (_, Some(rule)) => Err(format!("{}: the generator does not understand {rule}", self.name).into()),
        }
    }

    /// The words of an enum without fields, and the comments of those that have one.
    pub(crate) fn words(&self) -> Result<(String, String)> {
        let (mut words, mut comments) = (Vec::new(), String::new());
        for variant in &self.variants {
            if !variant.fields.is_empty() {
                return Err(format!("{}: the generator expects a variant without fields", variant.name).into());
            }
            let word = format!("`{}`", self.spelling(variant)?);
            if !variant.doc.is_empty() {
                comments += &format!(" {word}: {}", crate::markdown::prose(&variant.doc));
            }
            words.push(word);
        }
        Ok((words.join(" or "), comments))
    }
}

pub(crate) fn last_name(path: &syn::Path) -> String {
    path.segments.last().map(|it| it.ident.to_string()).unwrap_or_default()
}

/// The text of `key = "text"`, and otherwise nothing.
fn text_of(meta: &Meta) -> String {
    match meta.require_name_value().map(|it| &it.value) {
        Ok(Expr::Lit(ExprLit { lit: Lit::Str(text), .. })) => text.value(),
        _ => String::new(),
    }
}
