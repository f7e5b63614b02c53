//! Corrects the role of a name where its place in the grammar does not decide it.

use redlatch_brain_model::SymbolKind::{Constant, Function};
use tree_sitter::Node;

use super::grammar::{Language, Role};

/// A name and what surrounds it.
pub(super) struct Place<'t> {
    pub(super) before: &'t str,
    pub(super) name: &'t str,
    pub(super) after: &'t str,
    pub(super) parent: Node<'t>,
    /// The node that has given the role.
    pub(super) owner: Node<'t>,
}

pub(super) fn correct(language: Language, role: Role, place: &Place<'_>) -> Role {
    let Place { before, name, after, parent, owner } = place;
    let is_capital = name.starts_with(char::is_uppercase);
    match (language, role) {
        // Without a type, this is a constructor or destructor in its class, or a macro such as `TEST(a, b) {}`.
        (Language::Cpp, Role::Defines(Function) | Role::Declared)
            if matches!(parent.kind(), "function_declarator" | "destructor_name")
                && !before.ends_with("::~")
                && owner.child_by_field_name("type").is_none() =>
        {
            Role::Used
        }
        // The parameter of a record often has the name of its type, and must not hide the type.
        (Language::CSharp, Role::Bound) if is_capital => Role::Ignored,
        (Language::Ruby, Role::Declared) if is_capital => Role::Defines(Constant),
        (Language::Ruby, Role::Declared) => Role::Bound,
        // No field tells a name from its value.
        (Language::Kotlin | Language::Php, _) if before.trim_end().ends_with('=') => Role::Plain,
        (Language::Kotlin, _) => match parent.kind() {
            "property_declaration" => Role::Plain,
            "variable_declaration" if role == Role::Plain => Role::Bound,
            "value_argument" if after.trim_start().starts_with('=') => Role::Ignored,
            _ => role,
        },
        _ => role,
    }
}

/// The role of Ruby's `:name` among the arguments of `method`. It often names a method, as in `send(:name)`.
pub(super) fn of_symbol(method: &str, is_first: bool) -> Role {
    match method {
        "attr_reader" | "attr_writer" | "attr_accessor" => Role::Defines(Function),
        "define_method" | "alias_method" if is_first => Role::Defines(Function),
        _ => Role::Used,
    }
}
