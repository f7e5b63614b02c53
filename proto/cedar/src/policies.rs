//! Parses, validates and evaluates Cedar policies. A verifier or the sentinel parses its policy file at startup, and
//! then asks the policies about each intent.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use cedar_policy::{Authorizer, Decision, PolicyId, PolicySet, Schema, ValidationMode, Validator};

use crate::literals;
use crate::request::{CedarInput, PolicyQuestion};

/// Largest policy file, in bytes.
const BYTES_MAX: usize = 1 << 20;
/// Deepest nesting of an expression. Deeper nesting could exhaust the stack.
const DEPTH_MAX: usize = 100;

/// Why policies are rejected.
#[derive(Debug, thiserror::Error)]
pub enum BadPolicies {
    /// The file is too large.
    #[error("more than {BYTES_MAX} bytes")]
    TooLarge,
    /// The file is not text.
    #[error("not UTF-8")]
    NotText,
    /// The text is not valid Cedar.
    #[error("not valid Cedar: {0}")]
    Syntax(String),
    /// The file has no policy.
    #[error("no policy in it: to refuse everything, write a `forbid`")]
    Empty,
    /// A template has no effect until it is linked, and redlatch links none.
    #[error("a template (`?principal`, `?resource`) has no effect: write a policy without slots")]
    Template,
    /// A policy uses an unknown name, compares values of different types, or can never apply.
    #[error("{0}")]
    Invalid(String),
    /// A comparison can never be true, because its literal never occurs.
    #[error("policy {policy}: {fault}")]
    Never {
        /// The policy's annotation `@id("…")`, or its position in the file.
        policy: String,
        /// The comparison, the literal, and the values that can occur.
        fault: String,
    },
}

/// The result of an evaluation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyAnswer {
    /// Whether a policy permits the request and none forbids it.
    pub permitted: bool,
    /// Each by its annotation `@id("…")` or its position in the file. Empty if no policy applies, which is a denial.
    pub deciding_policies: Vec<String>,
    /// Policies whose evaluation failed, each with its reason. Cedar ignores such policies, so a failed `forbid` would
    /// let the request through. The caller must therefore treat any failure as a denial.
    pub failures: Vec<String>,
}

impl Display for PolicyAnswer {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let by = self.deciding_policies.join(", ");
        match (self.permitted, self.deciding_policies.is_empty()) {
            (true, _) => write!(f, "permitted by {by}"),
            (false, false) => write!(f, "forbidden by {by}"),
            (false, true) => f.write_str("no policy permits it"),
        }
    }
}

/// Policies that are valid under the caller's schema.
#[derive(Debug)]
pub struct Policies {
    policies: PolicySet,
    schema: Schema,
    remarks: Vec<String>,
}

impl Policies {
    /// Parses policies and validates them against `schema`. The schema is compiled into the caller, so a misspelt name
    /// is an error at startup.
    ///
    /// # Panics
    /// If `schema` is not a valid schema.
    pub fn parse(bytes: &[u8], schema: &str) -> Result<Policies, BadPolicies> {
        if bytes.len() > BYTES_MAX {
            return Err(BadPolicies::TooLarge);
        }
        let text = std::str::from_utf8(bytes).map_err(|_| BadPolicies::NotText)?;
        let policies = PolicySet::from_str_with_depth_limit(text, DEPTH_MAX)
            .map_err(|fault| BadPolicies::Syntax(fault.to_string()))?;
        if policies.num_of_templates() > 0 {
            return Err(BadPolicies::Template);
        }
        if policies.is_empty() {
            return Err(BadPolicies::Empty);
        }
        let (schema, warnings) = Schema::from_cedarschema_str(schema).expect("the build's own");
        debug_assert_eq!(warnings.count(), 0);
        let validation = Validator::new(schema.clone()).validate(&policies, ValidationMode::Strict);
        let errors = validation.validation_errors().map(ToString::to_string);
        // Treat warnings as errors. A warning can mean that a policy never applies, such as a `forbid` that forbids
        // nothing.
        let warnings = validation.validation_warnings().map(ToString::to_string);
        let first_fault = errors.min().or_else(|| warnings.min());
        if let Some(fault) = first_fault {
            return Err(BadPolicies::Invalid(fault));
        }
        let mut policies = Policies { policies, schema, remarks: Vec::new() };
        policies.check_literals()?;
        Ok(policies)
    }

    /// Rejects comparisons that can never be true. The validator does not find them, because it checks only types.
    fn check_literals(&mut self) -> Result<(), BadPolicies> {
        let mut impossible_literals = Vec::new();
        for policy in self.policies.policies() {
            let in_policy = literals::impossible_literals(policy).map_err(BadPolicies::Invalid)?;
            let name = self.name(policy.id());
            impossible_literals.extend(in_policy.into_iter().map(|it| (name.clone(), it)));
        }
        // Sort, because the library returns policies in no fixed order.
        impossible_literals.sort();
        if let Some((policy, fault)) = impossible_literals.iter().find(|(_, it)| it.is_always_false) {
            return Err(BadPolicies::Never { policy: policy.clone(), fault: fault.text.clone() });
        }
        let remarks = impossible_literals.into_iter();
        self.remarks = remarks.map(|(policy, fault)| format!("policy {policy}: {}", fault.text)).collect();
        Ok(())
    }

    /// Returns a warning for each literal that never occurs, but whose comparison still works.
    pub fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Evaluates the policies.
    ///
    /// # Errors
    /// A message if the question does not fit the schema.
    pub fn ask(&self, question: PolicyQuestion<'_>) -> Result<PolicyAnswer, String> {
        let CedarInput { request, entities } = question.into_input(&self.schema)?;
        let response = Authorizer::new().is_authorized(&request, &self.policies, &entities);
        let diagnostics = response.diagnostics();
        // Collect into sorted sets, because the library returns reasons and errors in no fixed order.
        let by: BTreeSet<String> = diagnostics.reason().map(|id| self.name(id)).collect();
        let failures: BTreeSet<String> = diagnostics.errors().map(ToString::to_string).collect();
        Ok(PolicyAnswer {
            permitted: response.decision() == Decision::Allow,
            deciding_policies: by.into_iter().collect(),
            failures: failures.into_iter().collect(),
        })
    }

    /// Returns the policy's annotation `@id("…")`, or its position in the file.
    fn name(&self, id: &PolicyId) -> String {
        let named = self.policies.annotation(id, "id").filter(|it| !it.is_empty());
        named.map_or_else(|| id.to_string(), ToOwned::to_owned)
    }
}
