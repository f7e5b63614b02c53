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
use crate::model::{Definition, Type, last_name};
use crate::sources::Sources;

/// Evaluates expressions in the source file `path`. An empty value evaluates to `Null`, a duration to its milliseconds,
/// and an enum's variant to its name.
#[derive(Clone)]
pub(crate) struct Evaluator<'a> {
    sources: &'a Sources,
    path: &'a str,
    variables: BTreeMap<String, Value>,
    closures: BTreeMap<String, &'a syn::ExprClosure>,
}

impl<'a> Evaluator<'a> {
    pub(crate) fn new(sources: &'a Sources, path: &'a str) -> Evaluator<'a> {
        Evaluator { sources, path, variables: BTreeMap::new(), closures: BTreeMap::new() }
    }

    /// The value of `name::default()`. It is `Null` for `#[derive(Default)]`.
    pub(crate) fn default_of(&self, name: &str) -> Result<Value> {
        // `body` is the block of a handwritten `default()`, or `None` if the struct derives it.
        let (path, body) = self.sources.find(name, self.path, |item| match item {
            Item::Struct(it) if it.ident == name => {
                Definition::new(None, &it.attrs).ok()?.has("derive.Default").then_some(None)
            }
            Item::Impl(it) if Type::read(&it.self_ty).name == name => match (&it.trait_, it.items.first()) {
                (Some((path, _)), Some(ImplItem::Fn(it))) if path.is_ident("Default") => Some(Some(&it.block)),
                _ => None,
            },
            _ => None,
        })?;
        body.map_or(Ok(Value::Null), |it| Evaluator::new(self.sources, path).block(it))
    }

    /// The result of a function without arguments.
    pub(crate) fn result_of(&self, name: &str) -> Result<Value> {
        let (path, body) = self.sources.find(name, self.path, |item| match item {
            Item::Fn(it) if it.sig.ident == name => Some(&it.block),
            _ => None,
        })?;
        Evaluator::new(self.sources, path).block(body)
    }

    fn unknown<T>(&self, what: &str) -> Result<T> {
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
        self.unknown("such a statement")
    }

    /// Assigns `value` to the variables of a pattern.
    fn bind(&mut self, pattern: &Pat, value: &Value) -> Result<()> {
        match pattern {
            Pat::Ident(it) => {
                self.variables.insert(it.ident.to_string(), value.clone());
                Ok(())
            }
            Pat::Struct(it) => it.fields.iter().try_for_each(|it| self.bind(&it.pat, &value[name_of(&it.member)])),
            _ => self.unknown("such a pattern"),
        }
    }

    fn values(&self, list: &Punctuated<Expr, Token![,]>) -> Result<Vec<Value>> {
        list.iter().map(|it| self.value(it)).collect()
    }

    pub(crate) fn value(&self, expression: &Expr) -> Result<Value> {
        match expression {
            Expr::Lit(it) => match &it.lit {
                Lit::Str(text) => Ok(text.value().into()),
                Lit::Int(number) => Ok(number.base10_parse::<u64>()?.into()),
                Lit::Bool(truth) => Ok(truth.value.into()),
                _ => self.unknown("such a literal"),
            },
            Expr::Binary(it) => match (self.value(&it.left)?.as_u64(), it.op, self.value(&it.right)?.as_u64()) {
                (Some(left), BinOp::Mul(_), Some(right)) => Ok((left * right).into()),
                (Some(left), BinOp::Shl(_), Some(right)) => Ok((left << right).into()),
                _ => self.unknown("such an operator"),
            },
            // The only supported tuple is the argument of `SocketAddr::from`.
            Expr::Tuple(it) => match &self.values(&it.elems)?[..] {
                [Value::String(host), Value::Number(port)] => Ok(format!("{host}:{port}").into()),
                _ => self.unknown("a tuple that is not an address"),
            },
            Expr::MethodCall(it) => {
                match (it.method.to_string().as_str(), it.args.first(), self.value(&it.receiver)?) {
                    ("into" | "to_owned", None, value) => Ok(value),
                    ("map", Some(Expr::Path(function)), value) if last_name(&function.path) == "to_owned" => Ok(value),
                    // `word()` gives a variant's text form. For a name of one word, that is the name in lower case.
                    ("word", None, Value::String(name)) if !name[1..].contains(char::is_uppercase) => {
                        Ok(name.to_lowercase().into())
                    }
                    (method, ..) => self.unknown(method),
                }
            }
            Expr::Struct(it) if it.rest.is_none() => {
                it.fields.iter().map(|it| Ok((name_of(&it.member), self.value(&it.expr)?))).collect()
            }
            Expr::Macro(it) if it.mac.path.is_ident("vec") => {
                Ok(self.values(&it.mac.parse_body_with(Punctuated::parse_terminated)?)?.into())
            }
            Expr::Array(it) => Ok(self.values(&it.elems)?.into()),
            Expr::Field(it) => Ok(self.value(&it.base)?[name_of(&it.member)].clone()),
            Expr::Path(it) => self.named(&last_name(&it.path)),
            Expr::Call(it) => self.call(it),
            _ => self.unknown("such an expression"),
        }
    }

    /// The value of a name: a variable, an enum's variant, or a constant.
    fn named(&self, name: &str) -> Result<Value> {
        match (name, self.variables.get(name)) {
            (_, Some(value)) => Ok(value.clone()),
            ("None", _) => Ok(Value::Null),
            ("LOCALHOST", _) => Ok("127.0.0.1".into()),
            // A name in camel case is a variant. Any other name must be a constant.
            _ if name.starts_with(char::is_uppercase) && name.contains(char::is_lowercase) => Ok(name.into()),
            _ => {
                let (path, constant) = self.sources.find(name, self.path, |item| match item {
                    Item::Const(it) if it.ident == name => Some(&it.expr),
                    _ => None,
                })?;
                Evaluator::new(self.sources, path).value(constant)
            }
        }
    }

    fn call(&self, call: &ExprCall) -> Result<Value> {
        let Expr::Path(function) = &*call.func else { return self.unknown("such a call") };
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
            _ => name.strip_suffix("::default").map_or_else(|| self.unknown(&name), |it| self.default_of(it)),
        }
    }
}

fn name_of(member: &Member) -> String {
    match member {
        Member::Named(name) => name.to_string(),
        Member::Unnamed(place) => place.index.to_string(),
    }
}
