//! Corrects the cases in which the rules of the module `grammar` give a name the wrong role.
//!
//! The rules look only at the syntax nodes above the name. `walk` calls this module to look at the text as well.

use redlatch_brain_model::SymbolKind::{Constant, Function};
use tree_sitter::Node;

use super::grammar::{Language, NodeRole};

/// A name, with all text of the file before and after it, and the syntax nodes around it.
pub(super) struct NameContext<'t> {
    pub(super) before: &'t str,
    pub(super) name: &'t str,
    pub(super) after: &'t str,
    pub(super) parent: Node<'t>,
    /// The node whose rule gave the name its role: the parent or, inside a pattern, a node further up.
    pub(super) construct: Node<'t>,
}

/// Returns the corrected role of the name, or `role` if no special case applies.
pub(super) fn correct(language: Language, role: NodeRole, context: &NameContext<'_>) -> NodeRole {
    let NameContext { before, name, after, parent, construct } = context;
    let is_capital = name.starts_with(char::is_uppercase);
    match (language, role) {
        // A function without a return type is a constructor or destructor inside its class, or a macro such as
        // `TEST(a, b) {}`. Its name refers to the class or macro, and defines nothing.
        (Language::Cpp, NodeRole::Defines(Function) | NodeRole::Declared)
            if matches!(parent.kind(), "function_declarator" | "destructor_name")
                && !before.ends_with("::~")
                && construct.child_by_field_name("type").is_none() =>
        {
            NodeRole::Used
        }
        // The parameter of a record often has the name of its type, and must not hide the type.
        (Language::CSharp, NodeRole::Local) if is_capital => NodeRole::Ignored,
        // In Ruby, the first letter tells a constant from a variable.
        (Language::Ruby, NodeRole::Declared) if is_capital => NodeRole::Defines(Constant),
        (Language::Ruby, NodeRole::Declared) => NodeRole::Local,
        // These grammars have no field that separates a declared name from its value. A name after `=` is the value.
        (Language::Kotlin | Language::Php, _) if before.trim_end().ends_with('=') => NodeRole::ByClass,
        (Language::Kotlin, _) => match parent.kind() {
            // The declared name is nested in a `variable_declaration`, so a direct child declares nothing.
            "property_declaration" => NodeRole::ByClass,
            "variable_declaration" if role == NodeRole::ByClass => NodeRole::Local,
            // The label of a named argument, as in `f(size = 1)`.
            "value_argument" if after.trim_start().starts_with('=') => NodeRole::Ignored,
            _ => role,
        },
        _ => role,
    }
}

/// The role of Ruby's `:name` as an argument of `method`. `is_first` says whether it is the first argument. Unless the
/// call defines a method, the symbol counts as a use, because it often refers to a method, as in `send(:name)`.
pub(super) fn of_ruby_symbol(method: &str, is_first: bool) -> NodeRole {
    match method {
        "attr_reader" | "attr_writer" | "attr_accessor" => NodeRole::Defines(Function),
        "define_method" | "alias_method" if is_first => NodeRole::Defines(Function),
        _ => NodeRole::Used,
    }
}
