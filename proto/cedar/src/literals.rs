//! Finds the literals in a policy that no intent can ever match. `Policies::parse` calls this after Cedar's validator.
//!
//! Cedar's validator checks only types. It accepts `context.risk == "High"` as a comparison of two strings, although no
//! risk is spelled like that. A `forbid` with this condition would forbid nothing.

use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;
use std::sync::Arc;

use cedar_policy::Policy;
use cedar_policy::pst::{
    BinaryOp, Clause, EntityOrSlot, EntityUID, Expr, Literal, PatternElem, PrincipalConstraint, ResourceConstraint,
    Template, Var,
};
use redlatch_types::Name;
use redlatch_types::records::{AuthorityVariant, Effect, Ingress, Mode, RiskClass, Tier};

use crate::value::tier_number;

/// A comparison with a literal that never occurs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ImpossibleLiteral {
    /// If `false`, the comparison still works, and only this literal is useless.
    pub(crate) is_always_false: bool,
    /// The comparison, the literal, and the values that can occur.
    pub(crate) text: String,
}

/// Returns each comparison in the policy that has a literal which never occurs.
///
/// # Errors
/// A message if the Cedar library cannot produce the policy's syntax tree.
pub(crate) fn impossible_literals(policy: &Policy) -> Result<Vec<ImpossibleLiteral>, String> {
    let syntax = policy.to_pst().map_err(|fault| fault.to_string())?;
    let template = syntax.body();
    let mut found = Vec::new();
    for text in principal_and_resource(template).into_iter().filter_map(invalid_entity) {
        found.push(ImpossibleLiteral { is_always_false: true, text });
    }
    for clause in template.clauses() {
        let (Clause::When(condition) | Clause::Unless(condition)) = clause;
        collect_faults(condition, &mut found);
    }
    Ok(found)
}

fn principal_and_resource(template: &Template) -> Vec<&EntityUID> {
    use PrincipalConstraint as Principal;
    use ResourceConstraint as Resource;
    let principal = match &template.principal {
        Principal::Eq(it) | Principal::In(it) | Principal::IsIn(_, it) => Some(it),
        Principal::Any | Principal::Is(_) => None,
    };
    let resource = match &template.resource {
        Resource::Eq(it) | Resource::In(it) | Resource::IsIn(_, it) => Some(it),
        Resource::Any | Resource::Is(_) => None,
    };
    let named = [principal, resource].into_iter().flatten();
    named
        .filter_map(|target| match target {
            EntityOrSlot::Entity(entity) => Some(entity),
            EntityOrSlot::Slot(_) => None,
        })
        .collect()
}

/// Says why no intent can name this entity. `None` if an intent can.
fn invalid_entity(entity: &EntityUID) -> Option<String> {
    let id = entity.eid.as_str();
    let name = match (entity.ty.to_string().as_str(), id.split_once(':')) {
        ("Subject" | "Realm", _) => id,
        ("Resource", Some((realm, _))) => realm,
        ("Resource", None) => return Some(format!("{entity} never occurs: write realm:path")),
        _ => return None,
    };
    let fault = Name::new(name).err()?;
    Some(format!("{entity} never occurs: {fault}"))
}

/// Adds the impossible literals in `expression`, and in all its subexpressions, to `found`.
fn collect_faults(expression: &Expr, found: &mut Vec<ImpossibleLiteral>) {
    let fault = match expression {
        Expr::BinaryOp { op, left, right } => check_comparison(*op, left, right),
        Expr::Is { expr, in_expr: Some(group), .. } => check_comparison(BinaryOp::In, expr, group),
        Expr::Like { expr, pattern } => check_pattern(expr, pattern),
        _ => None,
    };
    found.extend(fault.map(|ImpossibleLiteral { is_always_false, text }| ImpossibleLiteral {
        is_always_false,
        text: format!("in `{expression}` {text}"),
    }));
    for part in subexpressions(expression) {
        collect_faults(part, found);
    }
}

/// Only the direct ones.
fn subexpressions(expression: &Expr) -> Vec<&Arc<Expr>> {
    match expression {
        Expr::UnaryOp { expr, .. }
        | Expr::GetAttr { expr, .. }
        | Expr::HasAttr { expr, .. }
        | Expr::Like { expr, .. } => vec![expr],
        Expr::BinaryOp { left, right, .. } => vec![left, right],
        Expr::Is { expr, in_expr, .. } => [expr].into_iter().chain(in_expr).collect(),
        Expr::IfThenElse { cond, then_expr, else_expr } => vec![cond, then_expr, else_expr],
        Expr::Set(all) => all.iter().collect(),
        Expr::Record(members) => members.values().collect(),
        Expr::VariadicOp { left, rights, .. } => [left].into_iter().chain(rights).collect(),
        _ => Vec::new(),
    }
}

/// Checks a comparison of an attribute with literals, or with sets of them, in either order.
fn check_comparison(operator: BinaryOp, left: &Expr, right: &Expr) -> Option<ImpossibleLiteral> {
    let compares_values = matches!(
        operator,
        BinaryOp::Eq
            | BinaryOp::NotEq
            | BinaryOp::In
            | BinaryOp::Contains
            | BinaryOp::ContainsAll
            | BinaryOp::ContainsAny
    );
    if !compares_values {
        return None;
    }
    // Checks one side, `literals`, against the other side, `value`. `needs_all` says that every literal must match, so
    // a single impossible literal makes the comparison false.
    let check = |value: &Expr, literals: &Expr, needs_all: bool| {
        let attribute = Attribute::of(value);
        let all_literals = literals_in(literals);
        let faults = all_literals.iter().filter_map(|literal| match literal {
            Literal::EntityUID(entity) => invalid_entity(entity),
            other => attribute.as_ref()?.check_literal(other),
        });
        let faults: Vec<String> = faults.collect();
        let has_possible_literal = faults.len() < all_literals.len();
        let can_hold = operator == BinaryOp::NotEq || (has_possible_literal && !needs_all);
        let text = faults.into_iter().next()?;
        Some(ImpossibleLiteral { is_always_false: !can_hold, text })
    };
    let is_equality_with_set = |side: &Expr| operator == BinaryOp::Eq && matches!(side, Expr::Set(_));
    let needs_all = operator == BinaryOp::ContainsAll || is_equality_with_set(right);
    check(left, right, needs_all).or_else(|| check(right, left, is_equality_with_set(left)))
}

/// Checks a `like` pattern. Returns a fault if no value of the attribute matches.
fn check_pattern(attribute: &Expr, pattern: &[PatternElem]) -> Option<ImpossibleLiteral> {
    let Attribute { name, values } = Attribute::of(attribute)?;
    (!values.any_matches(pattern))
        .then(|| ImpossibleLiteral { is_always_false: true, text: format!("no value fits: context.{name} {values}") })
}

/// Literals that an expression can evaluate to, or can have as elements.
fn literals_in(expression: &Expr) -> Vec<&Literal> {
    match expression {
        Expr::Literal(literal) => vec![literal],
        Expr::Set(all) => all.iter().flat_map(|it| literals_in(it)).collect(),
        Expr::IfThenElse { then_expr, else_expr, .. } => {
            [then_expr, else_expr].into_iter().flat_map(|it| literals_in(it)).collect()
        }
        _ => Vec::new(),
    }
}

/// An attribute of `context` with a limited set of values. [`crate::PolicyQuestion`] fills it.
struct Attribute {
    name: String,
    values: PossibleValues,
}

enum PossibleValues {
    /// One of these words.
    Words(Vec<&'static str>),
    /// Text that consists of these characters.
    Characters(&'static str),
    /// A number in this range.
    Numbers(RangeInclusive<i64>),
}

const HEX: &str = "0123456789abcdef";
const NAME: &str = "abcdefghijklmnopqrstuvwxyz0123456789._-/";

impl Attribute {
    /// Returns the attribute that an expression reads, or `None` unless it reads an attribute with limited values. A
    /// set with one element is treated like that element.
    fn of(expression: &Expr) -> Option<Attribute> {
        fn words<T: Copy>(all: &[T], word: fn(T) -> &'static str) -> PossibleValues {
            PossibleValues::Words(all.iter().map(|it| word(*it)).collect())
        }
        if let Expr::Set(all) = expression {
            return match &all[..] {
                [one] => Attribute::of(one),
                _ => None,
            };
        }
        let name = attribute_path(expression)?;
        let values = match name.as_str() {
            "variant" => words(AuthorityVariant::ALL, AuthorityVariant::word),
            "mode" => words(Mode::ALL, Mode::word),
            "risk" => words(RiskClass::ALL, RiskClass::word),
            "ingress" => words(Ingress::ALL, Ingress::word),
            "effects" => words(Effect::ALL, Effect::word),
            "tier" | "grant.tier" => PossibleValues::Numbers(0..=tier_number(Tier::A5)),
            "intent" | "old" | "new" | "grant.id" => PossibleValues::Characters(HEX),
            "audience" | "mission" | "grant.role" => PossibleValues::Characters(NAME),
            _ => return None,
        };
        Some(Attribute { name, values })
    }

    /// Says why a literal can never equal this attribute. `None` if it can.
    fn check_literal(&self, literal: &Literal) -> Option<String> {
        let Attribute { name, values } = self;
        if values.contains(literal) {
            return None;
        }
        let near = match (values, literal) {
            (PossibleValues::Words(words), Literal::String(text)) => nearest(text, words),
            _ => None,
        };
        let near = near.map_or_else(String::new, |it| format!("; did you mean {it:?}?"));
        let literal = Expr::Literal(literal.clone());
        Some(format!("{literal} never occurs: context.{name} {values}{near}"))
    }
}

/// Returns the path of an attribute of `context`: `grant.tier` for `context.grant.tier`.
fn attribute_path(expression: &Expr) -> Option<String> {
    let Expr::GetAttr { expr, attr } = expression else {
        return None;
    };
    match &**expr {
        Expr::Var(Var::Context) => Some(attr.to_string()),
        inner => Some(format!("{}.{attr}", attribute_path(inner)?)),
    }
}

impl PossibleValues {
    fn contains(&self, literal: &Literal) -> bool {
        match (self, literal) {
            (PossibleValues::Words(words), Literal::String(text)) => words.contains(&text.as_str()),
            (PossibleValues::Characters(all), Literal::String(text)) => {
                !text.is_empty() && text.chars().all(|it| all.contains(it))
            }
            (PossibleValues::Numbers(range), Literal::Long(number)) => range.contains(number),
            // Cedar's validator has already rejected literals of another type.
            _ => true,
        }
    }

    fn any_matches(&self, pattern: &[PatternElem]) -> bool {
        match self {
            PossibleValues::Words(words) => words.iter().any(|word| matches_pattern(word, pattern)),
            PossibleValues::Characters(all) => pattern.iter().all(|element| match element {
                PatternElem::Char(character) => all.contains(*character),
                PatternElem::Wildcard => true,
            }),
            PossibleValues::Numbers(_) => true,
        }
    }
}

impl Display for PossibleValues {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            PossibleValues::Words(words) => write!(f, "is one of {words:?}"),
            PossibleValues::Characters(all) => write!(f, "contains only the characters {all}"),
            PossibleValues::Numbers(range) => write!(f, "is {} to {}", range.start(), range.end()),
        }
    }
}

/// Returns the word that the author probably meant: at most a third of its letters differ. Ignores case.
fn nearest<'a>(text: &str, words: &[&'a str]) -> Option<&'a str> {
    let text = text.to_lowercase();
    let edits = |word: &&str| strsim::osa_distance(&text, &word.to_lowercase());
    let near = words.iter().copied().min_by_key(edits)?;
    (edits(&near) <= near.len() / 3).then_some(near)
}

/// Whether the word matches the pattern. The parts between the wildcards must occur in this order.
fn matches_pattern(word: &str, pattern: &[PatternElem]) -> bool {
    let character = |element: &PatternElem| match element {
        PatternElem::Char(character) => Some(*character),
        PatternElem::Wildcard => None,
    };
    let fixed_parts = pattern.split(|it| character(it).is_none());
    let fixed_parts: Vec<String> = fixed_parts.map(|part| part.iter().filter_map(character).collect()).collect();
    match &fixed_parts[..] {
        [first, middle @ .., last] => {
            let Some(word) = word.strip_prefix(first.as_str()) else { return false };
            let Some(mut rest) = word.strip_suffix(last.as_str()) else { return false };
            for part in middle {
                let Some((_, after)) = rest.split_once(part.as_str()) else { return false };
                rest = after;
            }
            true
        }
        all => all.concat() == word,
    }
}
