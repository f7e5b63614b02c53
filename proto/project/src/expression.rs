//! Evaluates the expressions of GitHub's workflows, such as `${{ matrix.os || 'ubuntu' }}`.
//!
//! The result is `None` if only a real run knows the value, such as a secret or the output of another job.

use serde_json::Value;

use crate::job::text;
use crate::script::has_word;

/// The most tokens of an expression. This also limits the depth of the recursion.
const TOKENS_MAX: usize = 200;
/// The most bytes of a text that expressions build.
const TEXT_BYTES_MAX: usize = 64 * 1024;
/// The binary operators, from the weakest to the strongest.
const OPERATORS: [&str; 3] = ["||", "&&", "== != < <= > >="];

/// Whether an `if` may hold. An unknown condition counts as true.
pub(crate) fn may_hold(condition: &Value, contexts: &Value) -> bool {
    let source = text(condition).replace("${{", "").replace("}}", "");
    evaluate(&source, contexts).is_none_or(|it| is_true(&it))
}

/// Replaces each expression in a text by its value. An unknown expression stays as it is written.
pub(crate) fn interpolate(source: &Value, contexts: &Value) -> Value {
    let Some(mut rest) = source.as_str() else { return source.clone() };
    let mut result = String::new();
    while let Some((before, (inner, after))) = rest.split_once("${{").and_then(|(a, b)| Some((a, b.split_once("}}")?)))
    {
        match evaluate(inner, contexts).filter(|_| result.len() < TEXT_BYTES_MAX) {
            Some(value) if result.is_empty() && before.is_empty() && after.trim().is_empty() => return value,
            Some(value) => result += &format!("{before}{}", text(&value)),
            None => result += &format!("{before}${{{{{inner}}}}}"),
        }
        rest = after;
    }
    (result + rest).into()
}

pub(crate) fn is_unknown(text: &str) -> bool {
    text.contains("${{")
}

fn is_true(value: &Value) -> bool {
    !(value.is_null() || *value == false || *value == 0 || *value == "")
}

fn evaluate(source: &str, contexts: &Value) -> Option<Value> {
    let mut tokens = Vec::new();
    let mut rest = source.trim();
    while let Some(first) = rest.chars().next() {
        let is_name = |letter: char| letter.is_alphanumeric() || "_-.*".contains(letter);
        let length = match first {
            // Two quotes in a text stand for one, so the text ends after an even number of quotes.
            '\'' => {
                rest.match_indices('\'').skip(1).step_by(2).find(|(at, _)| !rest[at + 1..].starts_with('\''))?.0 + 1
            }
            _ if is_name(first) => rest.find(|it| !is_name(it)).unwrap_or(rest.len()),
            _ if rest.get(..2).is_some_and(|it| has_word("|| && == != <= >=", it)) => 2,
            _ => first.len_utf8(),
        };
        tokens.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    let mut parser = ExpressionParser { tokens: Some(&tokens[..]).filter(|it| it.len() <= TOKENS_MAX)?, contexts };
    parser.binary(0).filter(|_| parser.tokens.is_empty())
}

struct ExpressionParser<'a> {
    tokens: &'a [&'a str],
    contexts: &'a Value,
}

impl<'a> ExpressionParser<'a> {
    fn take_if(&mut self, accepts: impl Fn(&str) -> bool) -> Option<&'a str> {
        let (first, rest) = self.tokens.split_first().filter(|(first, _)| accepts(first))?;
        self.tokens = rest;
        Some(first)
    }

    fn binary(&mut self, level: usize) -> Option<Value> {
        let Some(operators) = OPERATORS.get(level) else { return self.operand() };
        let mut left = self.binary(level + 1);
        while let Some(operator) = self.take_if(|it| has_word(operators, it)) {
            let right = self.binary(level + 1);
            left = match (operator, left) {
                ("||" | "&&", Some(left)) if is_true(&left) == (operator == "||") => Some(left),
                ("||" | "&&", Some(_)) => right,
                ("&&", None) => right.filter(|it| !is_true(it)),
                (_, left) => left.zip(right).map(|(left, right)| compare(operator, &left, &right).into()),
            };
        }
        left
    }

    fn operand(&mut self) -> Option<Value> {
        let token = self.take_if(|_| true)?;
        if token == "!" {
            return self.operand().map(|it| (!is_true(&it)).into());
        } else if token == "(" {
            return self.list(")")?.pop();
        } else if let Some(quoted) = token.strip_prefix('\'') {
            return Some(quoted.strip_suffix('\'')?.replace("''", "'").into());
        } else if let Ok(literal) = token.parse() {
            return Some(literal);
        } else if self.take_if(|it| it == "(").is_some() {
            return call(&token.to_lowercase(), &self.list(")")?);
        }
        let mut path = token.to_owned();
        while let Some(next) = self.take_if(|it| it.starts_with(['[', '.'])) {
            path += &if next == "[" { format!(".{}", text(self.list("]")?.first()?)) } else { next.to_owned() };
        }
        // The check stops at the first step that fails, so all earlier steps have succeeded.
        if path.starts_with("steps.") && path.ends_with(".outcome") {
            return Some("success".into());
        }
        // A missing member is null in these contexts, because the workflow defines them completely.
        let is_complete = path.split('.').next().is_some_and(|it| has_word("matrix env inputs", it));
        let found = path.split('.').try_fold(self.contexts, |value, key| match value {
            Value::Array(items) => items.get(key.parse::<usize>().ok()?),
            Value::Object(members) => {
                members.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, member)| member)
            }
            _ => Some(value).filter(|it| is_unknown(&text(it))),
        });
        let missing = (is_complete || path.ends_with(".cache-hit")).then_some(&Value::Null);
        found.or(missing).filter(|it| !is_unknown(&text(it))).cloned()
    }

    /// Reads values with commas between them, and the token `end`.
    fn list(&mut self, end: &str) -> Option<Vec<Value>> {
        let mut values = Vec::new();
        while !self.tokens.is_empty() && self.take_if(|it| it == end).is_none() {
            values.push(self.binary(0));
            self.take_if(|it| it == ",");
        }
        values.into_iter().collect()
    }
}

/// Compares as GitHub does: two texts without regard to case, and other values as numbers.
fn compare(operator: &str, left: &Value, right: &Value) -> bool {
    let number = |value: &Value| match value {
        _ if !is_true(value) => Some(0.0),
        Value::Bool(_) => Some(1.0),
        _ => text(value).parse::<f64>().ok(),
    };
    let order = match (left.as_str(), right.as_str()) {
        (Some(left), Some(right)) => Some(left.to_lowercase().cmp(&right.to_lowercase())),
        _ => number(left).zip(number(right)).and_then(|(left, right)| left.partial_cmp(&right)),
    };
    let accepted = order.map_or("!=", |order| {
        if order.is_lt() {
            "!= < <="
        } else if order.is_eq() {
            "== <= >="
        } else {
            "!= > >="
        }
    });
    has_word(accepted, operator)
}

fn call(name: &str, arguments: &[Value]) -> Option<Value> {
    let lower = |it: &Value| text(it).to_lowercase();
    Some(match (name, arguments) {
        ("success" | "always", []) => true.into(),
        ("failure" | "cancelled", []) => false.into(),
        ("contains", [Value::Array(items), item]) => items.iter().any(|it| compare("==", it, item)).into(),
        ("contains", [whole, part]) => lower(whole).contains(&lower(part)).into(),
        ("startswith", [whole, part]) => lower(whole).starts_with(&lower(part)).into(),
        ("endswith", [whole, part]) => lower(whole).ends_with(&lower(part)).into(),
        ("fromjson", [json]) => text(json).parse().ok()?,
        ("join", [Value::Array(items), rest @ ..]) => {
            let separator = Some(rest.first().map_or(",".to_owned(), text)).filter(|it| it.len() < TOKENS_MAX)?;
            Vec::from_iter(items.iter().map(text)).join(&separator).into()
        }
        ("format", [pattern, values @ ..]) => {
            let mut result = text(pattern);
            for (index, value) in values.iter().map(text).enumerate() {
                let placeholder = format!("{{{index}}}");
                let fits = result.len() + result.matches(&placeholder).count() * value.len() <= TEXT_BYTES_MAX;
                result = fits.then(|| result.replace(&placeholder, &value))?;
            }
            result.into()
        }
        _ => return None,
    })
}
