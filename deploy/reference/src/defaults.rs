//! Computes the defaults for the page of configuration keys. It is a tiny interpreter for the Rust source of `Default`
//! implementations and default functions, and its values are JSON.
//!
//! The services' command `config print` cannot supply the defaults: it leaves out optional tables and the entries of
//! lists, and several files have no such command. This module knows only the few forms of Rust that the defaults use.
//! Any other form is an error.

use std::collections::BTreeMap;

use serde_json::Value;
use syn::punctuated::Punctuated;
use syn::{BinOp, Block, Expr, ExprCall, ImplItem, Item, Lit, Member, Pat, Stmt, Token};

use crate::Result;
use crate::model::{RustDefinition, TypeRef, last_name};
use crate::sources::{ProductSources, SourceItem};

/// Evaluates expressions in the source file `path`. An empty value evaluates to `Null`, a duration to its milliseconds,
/// and an enum's variant to its name.
#[derive(Clone)]
pub(crate) struct ConstInterpreter<'a> {
    sources: &'a ProductSources,
    path: &'a str,
    variables: BTreeMap<String, Value>,
    closures: BTreeMap<String, &'a syn::ExprClosure>,
}

impl<'a> ConstInterpreter<'a> {
    pub(crate) fn new(sources: &'a ProductSources, path: &'a str) -> ConstInterpreter<'a> {
        ConstInterpreter { sources, path, variables: BTreeMap::new(), closures: BTreeMap::new() }
    }

    /// The value of `name::default()`. It is `Null` for `#[derive(Default)]`.
    pub(crate) fn default_of(&self, name: &str) -> Result<Value> {
        // `body` is the block of a handwritten `default()`, or `None` if the struct derives it.
        let SourceItem { path, item: body } = self.sources.find(name, self.path, |item| match item {
            Item::Struct(declaration) if declaration.ident == name => {
                RustDefinition::new(None, &declaration.attrs).ok()?.has("derive.Default").then_some(None)
            }
            Item::Impl(block) if TypeRef::read(&block.self_ty).name == name => {
                match (&block.trait_, block.items.first()) {
                    (Some((path, _)), Some(ImplItem::Fn(function))) if path.is_ident("Default") => {
                        Some(Some(&function.block))
                    }
                    _ => None,
                }
            }
            _ => None,
        })?;
        body.map_or(Ok(Value::Null), |block| ConstInterpreter::new(self.sources, path).block(block))
    }

    /// The result of a function without arguments.
    pub(crate) fn result_of(&self, name: &str) -> Result<Value> {
        let SourceItem { path, item: body } = self.sources.find(name, self.path, |item| match item {
            Item::Fn(it) if it.sig.ident == name => Some(&it.block),
            _ => None,
        })?;
        ConstInterpreter::new(self.sources, path).block(body)
    }

    fn unsupported<T>(&self, what: &str) -> Result<T> {
        Err(format!("{}: the generator cannot compute a default with {what}", self.path).into())
    }

    /// Evaluates a function's body, which must consist of `let` statements and a final expression.
    fn block(mut self, block: &'a Block) -> Result<Value> {
        for statement in &block.stmts {
            match statement {
                Stmt::Expr(last, None) => return self.value(last),
                Stmt::Local(syn::Local { pat, init: Some(init), .. }) => match (pat, &*init.expr) {
                    (Pat::Ident(name), Expr::Closure(closure)) => {
                        self.closures.extend([(name.ident.to_string(), closure)])
                    }
                    (_, other) => self.bind(pat, &self.value(other)?)?,
                },
                _ => break,
            }
        }
        self.unsupported("such a statement")
    }

    /// Assigns `value` to the variables of a pattern.
    fn bind(&mut self, pattern: &Pat, value: &Value) -> Result<()> {
        match pattern {
            Pat::Ident(variable) => {
                self.variables.insert(variable.ident.to_string(), value.clone());
                Ok(())
            }
            Pat::Struct(parts) => {
                parts.fields.iter().try_for_each(|field| self.bind(&field.pat, &value[name_of(&field.member)]))
            }
            _ => self.unsupported("such a pattern"),
        }
    }

    fn values(&self, list: &Punctuated<Expr, Token![,]>) -> Result<Vec<Value>> {
        list.iter().map(|it| self.value(it)).collect()
    }

    pub(crate) fn value(&self, expression: &Expr) -> Result<Value> {
        match expression {
            Expr::Lit(literal) => match &literal.lit {
                Lit::Str(text) => Ok(text.value().into()),
                Lit::Int(number) => Ok(number.base10_parse::<u64>()?.into()),
                Lit::Bool(truth) => Ok(truth.value.into()),
                _ => self.unsupported("such a literal"),
            },
            Expr::Binary(binary) => {
                match (self.value(&binary.left)?.as_u64(), binary.op, self.value(&binary.right)?.as_u64()) {
                    (Some(left), BinOp::Mul(_), Some(right)) => Ok((left * right).into()),
                    (Some(left), BinOp::Shl(_), Some(right)) => Ok((left << right).into()),
                    _ => self.unsupported("such an operator"),
                }
            }
            // The only supported tuple is the argument of `SocketAddr::from`.
            Expr::Tuple(tuple) => match &self.values(&tuple.elems)?[..] {
                [Value::String(host), Value::Number(port)] => Ok(format!("{host}:{port}").into()),
                _ => self.unsupported("a tuple that is not an address"),
            },
            Expr::MethodCall(call) => {
                match (call.method.to_string().as_str(), call.args.first(), self.value(&call.receiver)?) {
                    ("into" | "to_owned", None, value) => Ok(value),
                    ("map", Some(Expr::Path(function)), value) if last_name(&function.path) == "to_owned" => Ok(value),
                    // `word()` gives a variant's text form. For a name of one word, that is the name in lower case.
                    ("word", None, Value::String(name)) if !name[1..].contains(char::is_uppercase) => {
                        Ok(name.to_lowercase().into())
                    }
                    (method, ..) => self.unsupported(method),
                }
            }
            Expr::Struct(literal) if literal.rest.is_none() => {
                literal.fields.iter().map(|field| Ok((name_of(&field.member), self.value(&field.expr)?))).collect()
            }
            Expr::Macro(call) if call.mac.path.is_ident("vec") => {
                Ok(self.values(&call.mac.parse_body_with(Punctuated::parse_terminated)?)?.into())
            }
            Expr::Array(it) => Ok(self.values(&it.elems)?.into()),
            Expr::Field(it) => Ok(self.value(&it.base)?[name_of(&it.member)].clone()),
            Expr::Path(it) => self.value_of_name(&last_name(&it.path)),
            Expr::Call(it) => self.call(it),
            _ => self.unsupported("such an expression"),
        }
    }

    /// The value of a name: a variable, an enum's variant, or a constant.
    fn value_of_name(&self, name: &str) -> Result<Value> {
        match (name, self.variables.get(name)) {
            (_, Some(value)) => Ok(value.clone()),
            ("None", _) => Ok(Value::Null),
            ("LOCALHOST", _) => Ok("127.0.0.1".into()),
            // A name in camel case is a variant. Any other name must be a constant.
            _ if name.starts_with(char::is_uppercase) && name.contains(char::is_lowercase) => Ok(name.into()),
            _ => {
                let SourceItem { path, item: constant } = self.sources.find(name, self.path, |item| match item {
                    Item::Const(it) if it.ident == name => Some(&it.expr),
                    _ => None,
                })?;
                ConstInterpreter::new(self.sources, path).value(constant)
            }
        }
    }

    fn call(&self, call: &ExprCall) -> Result<Value> {
        let Expr::Path(function) = &*call.func else { return self.unsupported("such a call") };
        let name = Vec::from_iter(function.path.segments.iter().map(|it| it.ident.to_string())).join("::");
        let arguments = self.values(&call.args)?;
        if let Some(closure) = self.closures.get(&name) {
            let mut inner = self.clone();
            closure.inputs.iter().zip(&arguments).try_for_each(|(pattern, value)| inner.bind(pattern, value))?;
            return inner.value(&closure.body);
        }
        match (name.as_str(), &arguments[..]) {
            ("String::new" | "PathBuf::new" | "Vec::new" | "BTreeMap::new", []) => Ok(Value::Null),
            ("String::default" | "PathBuf::default" | "BTreeMap::default", []) => Ok(Value::Null),
            ("SocketAddr::from" | "Some" | "millis", [value]) => Ok(value.clone()),
            ("Duration::from_secs", [seconds]) => Ok(seconds.as_u64().map(|it| it * 1_000).into()),
            _ => name.strip_suffix("::default").map_or_else(|| self.unsupported(&name), |it| self.default_of(it)),
        }
    }
}

fn name_of(member: &Member) -> String {
    match member {
        Member::Named(name) => name.to_string(),
        Member::Unnamed(position) => position.index.to_string(),
    }
}
