//! The rules that tell the module `walk` what the syntax nodes of each language mean.
//!
//! In tree-sitter, each node has a *kind*, such as `function_item`, and may fill a *field* of its parent, such as
//! `name`. The rules give a node a *class* by its kind, and a *role* by its *place*: its parent's kind and the field it
//! fills. The rules are written with the names of kinds and fields. On first use, they are turned into a table of
//! tree-sitter's numbers, which the walk uses.

use std::num::NonZero;
use std::sync::OnceLock;

use redlatch_brain_model::SymbolKind::{self, Constant, Function, Module, Type};

/// A grammar of tree-sitter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    Rust,
    Python,
    Go,
    JavaScript,
    TypeScript,
    Tsx,
    Java,
    C,
    Cpp,
    CSharp,
    Ruby,
    Kotlin,
    Php,
}

/// What a kind of node is.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Class {
    #[default]
    Other,
    /// A name that may be a local variable.
    Name,
    /// The name of a type.
    TypeName,
    /// The name of a field or method. Unless its place gives it a role, it is a reference only where it is called.
    Member,
    /// A function, which has local variables.
    Scope,
    /// The body of a type, whose variables are fields.
    Body,
    /// A module of Rust.
    Namespace,
    /// A pattern or declarator, which passes its own role on to the names inside it.
    Pattern,
    /// An import statement, which the module `imports` splits into its targets.
    Import,
    /// An expression that may load a file, such as `require`.
    Loader,
    /// Ruby's `:name`.
    Symbol,
    /// A node that the walk skips with all its children, such as a comment or a string.
    Opaque,
}

/// What a node is for its parent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// No rule gives the node a role, so its class decides.
    Plain,
    /// A name that is neither a definition nor a reference.
    Ignored,
    /// Always a reference.
    Used,
    /// A local variable or a parameter.
    Bound,
    /// A declared variable. It becomes a symbol of the file, unless it is local to a function or is a field.
    Declared,
    /// The name in a definition of this kind of symbol.
    Defines(SymbolKind),
    /// A definition if the parent has a body, and otherwise a reference.
    DefinesWithBody(SymbolKind),
    /// A definition if the parent assigns a function.
    Assigned,
    /// A token in the arguments of a macro.
    Token,
    /// The quoted target of an import.
    Imported,
    /// The namespace or package of the file.
    Package,
    /// An attribute of C#: `[Audited]` also means the class `AuditedAttribute`.
    Attribute,
}

/// The rules of one language. Each string in `classes` and `places` is a list, with spaces between its entries.
pub(super) struct Rules {
    /// Each class, with the kinds of node that belong to it.
    pub(super) classes: &'static [(Class, &'static str)],
    /// Each role, with the places that give it. A place is written `parent.field`, or only `parent` for the children
    /// that fill no field.
    pub(super) places: &'static [(Role, &'static str)],
    /// The prefixes of comment, attribute and decorator lines. Such lines directly above a definition are part of it.
    pub(super) preamble: &'static [&'static str],
}

/// The fields of a pattern that bind no name, and so do not inherit the pattern's role.
const OUTSIDE_PATTERN: [&str; 7] = ["type", "value", "right", "size", "parameters", "condition", "key"];
/// The `preamble` of the languages whose comments look like those of C.
const COMMENTS: &[&str] = &["//", "/*", "* ", "*/", "@"];

const RUST: Rules = Rules {
    classes: &[
        (Class::Name, "identifier shorthand_field_identifier"),
        (Class::TypeName, "type_identifier"),
        (Class::Member, "field_identifier"),
        (Class::Scope, "function_item function_signature_item closure_expression"),
        (Class::Namespace, "mod_item"),
        (
            Class::Pattern,
            "tuple_pattern tuple_struct_pattern struct_pattern field_pattern slice_pattern ref_pattern \
            mut_pattern reference_pattern or_pattern captured_pattern match_pattern",
        ),
        (Class::Import, "use_declaration extern_crate_declaration"),
        (Class::Opaque, "line_comment block_comment string_literal raw_string_literal lifetime label"),
    ],
    places: &[
        (Role::Defines(Function), "function_item.name function_signature_item.name macro_definition.name"),
        (
            Role::Defines(Type),
            "struct_item.name enum_item.name union_item.name trait_item.name type_item.name associated_type.name",
        ),
        (Role::Defines(Constant), "const_item.name static_item.name enum_variant.name"),
        (Role::Defines(Module), "mod_item.name"),
        (
            Role::Bound,
            "parameter.pattern let_declaration.pattern let_condition.pattern for_expression.pattern \
            match_arm.pattern closure_parameters",
        ),
        (Role::Used, "macro_invocation.macro"),
        (
            Role::Token,
            "token_tree token_repetition scoped_identifier.path scoped_identifier.name scoped_type_identifier.path",
        ),
        (Role::Ignored, "attribute"),
    ],
    preamble: &["///", "// ", "#[", "/*", "* ", "*/"],
};

const PYTHON: Rules = Rules {
    classes: &[
        (Class::Name, "identifier"),
        (Class::Scope, "function_definition lambda"),
        (Class::Body, "class_definition"),
        (
            Class::Pattern,
            "pattern_list tuple_pattern list_pattern list_splat_pattern dictionary_splat_pattern \
            typed_parameter default_parameter typed_default_parameter",
        ),
        (Class::Import, "import_statement import_from_statement"),
        (Class::Opaque, "future_import_statement string_content"),
    ],
    places: &[
        (Role::Defines(Function), "function_definition.name"),
        (Role::Defines(Type), "class_definition.name"),
        (Role::Declared, "assignment.left"),
        (
            Role::Bound,
            "parameters lambda_parameters for_statement.left for_in_clause.left as_pattern_target named_expression.name",
        ),
        (Role::Used, "attribute.attribute"),
        (Role::Ignored, "keyword_argument.name"),
    ],
    preamble: &["@", "# ", "#:"],
};

const GO: Rules = Rules {
    classes: &[
        (Class::Name, "identifier"),
        (Class::TypeName, "type_identifier"),
        (Class::Member, "field_identifier"),
        (Class::Scope, "function_declaration method_declaration func_literal"),
        (Class::Pattern, "expression_list"),
        (Class::Opaque, "interpreted_string_literal raw_string_literal"),
    ],
    places: &[
        (Role::Defines(Function), "function_declaration.name method_declaration.name method_elem.name"),
        (Role::Defines(Type), "type_spec.name type_alias.name"),
        (Role::Declared, "const_spec.name var_spec.name"),
        (
            Role::Bound,
            "parameter_declaration.name variadic_parameter_declaration.name short_var_declaration.left \
            range_clause.left type_switch_statement.alias receive_statement.left",
        ),
        (Role::Used, "selector_expression.field"),
        (Role::Imported, "import_spec.path"),
    ],
    preamble: COMMENTS,
};

/// JavaScript, TypeScript and TSX. Each grammar has only some of these kinds.
const SCRIPT: Rules = Rules {
    classes: &[
        (Class::Name, "identifier shorthand_property_identifier shorthand_property_identifier_pattern import"),
        (Class::TypeName, "type_identifier"),
        (Class::Member, "property_identifier private_property_identifier"),
        (
            Class::Scope,
            "function_declaration generator_function_declaration function_expression generator_function \
            arrow_function method_definition",
        ),
        (Class::Pattern, "object_pattern array_pattern rest_pattern assignment_pattern object_assignment_pattern"),
        (Class::Opaque, "string regex jsx_closing_element"),
    ],
    places: &[
        (
            Role::Defines(Function),
            "function_declaration.name generator_function_declaration.name method_definition.name \
            function_signature.name method_signature.name abstract_method_signature.name",
        ),
        (
            Role::Defines(Type),
            "class_declaration.name class.name abstract_class_declaration.name interface_declaration.name \
            type_alias_declaration.name enum_declaration.name",
        ),
        (Role::Defines(Module), "internal_module.name module.name"),
        (Role::Defines(Constant), "enum_body.name enum_assignment.name"),
        (Role::Declared, "variable_declarator.name"),
        (Role::Assigned, "assignment_expression.left pair.key field_definition.property public_field_definition.name"),
        (
            Role::Bound,
            "formal_parameters required_parameter.pattern optional_parameter.pattern arrow_function.parameter \
            catch_clause.parameter for_in_statement.left pair_pattern.value function_expression.name",
        ),
        (Role::Used, "member_expression.property import_specifier.name export_specifier.name"),
        (Role::Ignored, "import_specifier.alias export_specifier.alias"),
        (Role::Imported, "import_statement.source export_statement.source import_require_clause.source"),
    ],
    preamble: COMMENTS,
};

const JAVA: Rules = Rules {
    classes: &[
        (Class::Name, "identifier"),
        (Class::TypeName, "type_identifier"),
        (Class::Scope, "method_declaration constructor_declaration lambda_expression static_initializer"),
        (Class::Body, "class_body interface_body enum_body annotation_type_body"),
        (Class::Pattern, "inferred_parameters"),
        (Class::Import, "import_declaration"),
        (Class::Opaque, "package_declaration string_literal"),
    ],
    places: &[
        (Role::Defines(Function), "method_declaration.name annotation_type_element_declaration.name"),
        (
            Role::Defines(Type),
            "class_declaration.name interface_declaration.name enum_declaration.name record_declaration.name \
            annotation_type_declaration.name",
        ),
        (Role::Defines(Constant), "enum_constant.name"),
        (Role::Declared, "variable_declarator.name"),
        (
            Role::Bound,
            "formal_parameter.name catch_formal_parameter.name enhanced_for_statement.name resource.name \
            lambda_expression.parameters instanceof_expression.name",
        ),
        (Role::Used, "method_invocation.name field_access.field"),
        (Role::Ignored, "constructor_declaration.name element_value_pair.key"),
    ],
    preamble: COMMENTS,
};

const C: Rules = Rules {
    classes: &[
        (Class::Name, "identifier"),
        (Class::TypeName, "type_identifier"),
        (Class::Member, "field_identifier"),
        (Class::Scope, "function_definition"),
        (
            Class::Pattern,
            "init_declarator pointer_declarator array_declarator function_declarator parenthesized_declarator \
            attributed_declarator",
        ),
        (Class::Opaque, "string_literal preproc_params"),
    ],
    places: &[
        (Role::Defines(Function), "function_definition.declarator preproc_function_def.name"),
        (Role::Defines(Type), "type_definition.declarator"),
        (Role::DefinesWithBody(Type), "struct_specifier.name union_specifier.name enum_specifier.name"),
        (Role::Defines(Constant), "preproc_def.name enumerator.name"),
        (Role::Declared, "declaration.declarator"),
        (Role::Bound, "parameter_declaration.declarator"),
        (Role::Imported, "preproc_include.path"),
    ],
    preamble: COMMENTS,
};

const CPP: Rules = Rules {
    classes: &[
        (Class::Name, "identifier"),
        (Class::TypeName, "type_identifier namespace_identifier"),
        (Class::Member, "field_identifier"),
        (Class::Scope, "function_definition lambda_expression compound_statement"),
        (Class::Body, "field_declaration_list"),
        (
            Class::Pattern,
            "init_declarator pointer_declarator array_declarator function_declarator parenthesized_declarator \
            attributed_declarator reference_declarator variadic_declarator structured_binding_declarator \
            qualified_identifier template_function nested_namespace_specifier destructor_name",
        ),
        (Class::Opaque, "string_literal raw_string_literal preproc_params"),
    ],
    places: &[
        (Role::Defines(Function), "function_definition.declarator preproc_function_def.name"),
        (Role::Defines(Type), "type_definition.declarator alias_declaration.name concept_definition.name"),
        (
            Role::DefinesWithBody(Type),
            "class_specifier.name struct_specifier.name union_specifier.name enum_specifier.name",
        ),
        (Role::Defines(Module), "namespace_definition.name"),
        (Role::Defines(Constant), "preproc_def.name enumerator.name"),
        (Role::Declared, "declaration.declarator field_declaration.declarator"),
        (
            Role::Bound,
            "parameter_declaration.declarator optional_parameter_declaration.declarator \
            variadic_parameter_declaration.declarator for_range_loop.declarator",
        ),
        (Role::Used, "qualified_identifier.scope template_method.name"),
        (Role::Imported, "preproc_include.path"),
    ],
    preamble: COMMENTS,
};

const CSHARP: Rules = Rules {
    classes: &[
        (Class::Name, "identifier implicit_parameter"),
        (Class::Scope, "method_declaration constructor_declaration lambda_expression block global_statement"),
        (Class::Body, "declaration_list"),
        (Class::Import, "using_directive"),
        (Class::Opaque, "string_literal raw_string_literal documentation_comment"),
    ],
    places: &[
        (Role::Defines(Function), "method_declaration.name local_function_statement.name"),
        (
            Role::Defines(Type),
            "class_declaration.name struct_declaration.name interface_declaration.name enum_declaration.name \
            record_declaration.name delegate_declaration.name",
        ),
        (Role::Defines(Constant), "enum_member_declaration.name property_declaration.name event_declaration.name"),
        (Role::Declared, "variable_declarator.name"),
        (
            Role::Bound,
            "parameter.name lambda_expression.parameters foreach_statement.left catch_declaration.name \
            declaration_expression.name declaration_pattern.name parenthesized_variable_designation.name",
        ),
        (Role::Used, "member_access_expression.name member_binding_expression.name"),
        (Role::Attribute, "attribute.name"),
        (Role::Ignored, "constructor_declaration.name argument.name type_parameter.name"),
        (Role::Package, "namespace_declaration.name file_scoped_namespace_declaration.name"),
    ],
    preamble: COMMENTS,
};

const RUBY: Rules = Rules {
    classes: &[
        (Class::Name, "identifier constant"),
        (Class::Symbol, "simple_symbol"),
        (Class::Scope, "method singleton_method block do_block lambda"),
        (
            Class::Pattern,
            "scope_resolution setter left_assignment_list rest_assignment destructured_parameter optional_parameter \
            keyword_parameter splat_parameter hash_splat_parameter block_parameter",
        ),
        (Class::Loader, "call"),
    ],
    places: &[
        (Role::Defines(Function), "method.name singleton_method.name alias.name"),
        (Role::Defines(Type), "class.name"),
        (Role::Defines(Module), "module.name"),
        (Role::Declared, "assignment.left operator_assignment.left"),
        (Role::Bound, "method_parameters block_parameters lambda_parameters exception_variable for.pattern"),
        (Role::Used, "call.method scope_resolution.scope alias.alias block_argument"),
    ],
    preamble: &["# "],
};

const KOTLIN: Rules = Rules {
    classes: &[
        (Class::Name, "simple_identifier interpolated_identifier"),
        (Class::TypeName, "type_identifier"),
        (
            Class::Scope,
            "function_declaration secondary_constructor anonymous_initializer anonymous_function lambda_literal \
            getter setter",
        ),
        (Class::Body, "class_body enum_class_body"),
        (Class::Pattern, "variable_declaration"),
        (Class::Import, "import_header"),
    ],
    places: &[
        (Role::Defines(Function), "function_declaration"),
        (Role::Defines(Type), "class_declaration object_declaration companion_object type_alias"),
        (Role::Defines(Constant), "enum_entry"),
        (Role::Declared, "property_declaration"),
        (Role::Bound, "parameter class_parameter parameter_with_optional_type catch_block"),
        (Role::Used, "navigation_suffix"),
        (Role::Package, "package_header"),
    ],
    preamble: COMMENTS,
};

/// PHP's variables begin with `$`, so they cannot shadow a function or type. These rules therefore need no scopes.
const PHP: Rules = Rules {
    classes: &[
        (Class::Name, "name"),
        (Class::Import, "namespace_use_declaration qualified_name"),
        (Class::Loader, "require_expression require_once_expression include_expression include_once_expression"),
        (Class::Opaque, "variable_name"),
    ],
    places: &[
        (Role::Defines(Function), "function_definition.name method_declaration.name"),
        (
            Role::Defines(Type),
            "class_declaration.name interface_declaration.name trait_declaration.name enum_declaration.name",
        ),
        (Role::Defines(Constant), "const_element enum_case.name"),
        (Role::Ignored, "argument.name member_access_expression.name nullsafe_member_access_expression.name"),
        (Role::Package, "namespace_definition.name"),
    ],
    preamble: COMMENTS,
};

/// The rules for one kind of node.
#[derive(Clone, Default)]
pub(super) struct Kind {
    pub(super) class: Class,
    /// The roles of its children, by the number of the field. `None` stands for the children that fill no field.
    pub(super) places: Vec<(Option<NonZero<u16>>, Role)>,
}

impl Language {
    pub(super) fn grammar(self) -> tree_sitter::Language {
        tree_sitter::Language::new(match self {
            Language::Rust => tree_sitter_rust::LANGUAGE,
            Language::Python => tree_sitter_python::LANGUAGE,
            Language::Go => tree_sitter_go::LANGUAGE,
            Language::JavaScript => tree_sitter_javascript::LANGUAGE,
            Language::TypeScript => tree_sitter_typescript::LANGUAGE_TYPESCRIPT,
            Language::Tsx => tree_sitter_typescript::LANGUAGE_TSX,
            Language::Java => tree_sitter_java::LANGUAGE,
            Language::C => tree_sitter_c::LANGUAGE,
            Language::Cpp => tree_sitter_cpp::LANGUAGE,
            Language::CSharp => tree_sitter_c_sharp::LANGUAGE,
            Language::Ruby => tree_sitter_ruby::LANGUAGE,
            Language::Kotlin => tree_sitter_kotlin_sg::LANGUAGE,
            Language::Php => tree_sitter_php::LANGUAGE_PHP,
        })
    }

    pub(super) fn is_script(self) -> bool {
        matches!(self, Language::JavaScript | Language::TypeScript | Language::Tsx)
    }

    pub(super) fn rules(self) -> &'static Rules {
        match self {
            Language::Rust => &RUST,
            Language::Python => &PYTHON,
            Language::Go => &GO,
            Language::JavaScript | Language::TypeScript | Language::Tsx => &SCRIPT,
            Language::Java => &JAVA,
            Language::C => &C,
            Language::Cpp => &CPP,
            Language::CSharp => &CSHARP,
            Language::Ruby => &RUBY,
            Language::Kotlin => &KOTLIN,
            Language::Php => &PHP,
        }
    }

    /// The rules, indexed by the number of the kind.
    pub(super) fn kinds(self) -> &'static [Kind] {
        static TABLES: [OnceLock<Vec<Kind>>; 13] = [const { OnceLock::new() }; 13];
        TABLES[self as usize].get_or_init(|| table(&self.grammar(), self.rules()))
    }
}

/// Splits the lists of `Rules::classes` or `Rules::places`, and pairs each entry with its class or role.
pub(super) fn entries<T: Copy>(lists: &'static [(T, &'static str)]) -> impl Iterator<Item = (T, &'static str)> {
    lists.iter().flat_map(|(meaning, list)| list.split_whitespace().map(|it| (*meaning, it)))
}

/// Turns the rules into a table that is indexed by the grammar's number for each kind of node.
fn table(grammar: &tree_sitter::Language, rules: &Rules) -> Vec<Kind> {
    let mut kinds = vec![Kind::default(); grammar.node_kind_count()];
    let is_named_node = true;
    // A kind that this grammar lacks gets the number 0. No node has that number, so the rule has no effect.
    let number = |name| usize::from(grammar.id_for_node_kind(name, is_named_node));
    for (role, place) in entries(rules.places) {
        let (parent, field) = match place.split_once('.') {
            Some((parent, field)) => (parent, grammar.field_id_for_name(field)),
            None => (place, None),
        };
        kinds[number(parent)].places.push((field, role));
    }
    let outside = OUTSIDE_PATTERN.iter().filter_map(|it| grammar.field_id_for_name(it));
    let outside: Vec<_> = outside.map(|it| (Some(it), Role::Plain)).collect();
    for (class, name) in entries(rules.classes) {
        let kind = &mut kinds[number(name)];
        kind.class = class;
        if class == Class::Pattern {
            kind.places.extend(&outside);
        }
    }
    kinds
}
