//! The rules that tell the module `walk` what tree-sitter's syntax nodes mean in each language.
//!
//! The rules name node kinds, such as `function_item`, and the fields of a parent node, such as `name`. On first use,
//! they are turned into a table of tree-sitter's numbers, which the walk uses.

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

/// What all nodes of one kind are, wherever they stand.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NodeClass {
    #[default]
    Other,
    /// A name that may be a local variable.
    Name,
    /// The name of a type.
    TypeName,
    /// The name of a field or method. Unless its parent gives it a role, it is a reference only where it is called.
    Member,
    /// A function, which has local variables.
    Function,
    /// The body of a type, whose variables are fields.
    TypeBody,
    RustModule,
    /// A pattern or declarator, which passes its own role on to the names inside it.
    Pattern,
    /// An import statement, which the module `imports` splits into its targets.
    Import,
    /// An expression that may load a file, such as `require`.
    Loader,
    /// Ruby's `:name`.
    RubySymbol,
    /// A node that the walk skips with all its children, such as a comment or a string.
    Skipped,
}

/// What a node does in its parent, such as defining or using a name. It depends on the parent's kind and field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeRole {
    /// No rule gives the node a role, so its class decides.
    ByClass,
    /// A name that is neither a definition nor a reference.
    Ignored,
    /// Always a reference.
    Used,
    /// A local variable or a parameter.
    Local,
    /// A declared variable. It becomes a symbol of the file, unless it is local to a function or is a field.
    Declared,
    /// The name in a definition of this kind of symbol.
    Defines(SymbolKind),
    /// A definition if the parent has a body, and otherwise a reference.
    DefinesWithBody(SymbolKind),
    /// A definition if the parent assigns a function.
    Assigned,
    /// A token in the arguments of a macro.
    MacroToken,
    /// The quoted target of an import.
    Imported,
    /// The namespace or package of the file.
    Package,
    /// An attribute of C#: `[Audited]` also means the class `AuditedAttribute`.
    Attribute,
}

/// The rules of one language. Each string in `classes` and `roles` is a list, with spaces between its entries.
pub(super) struct LanguageRules {
    /// Each class, with the kinds of node that belong to it.
    pub(super) classes: &'static [(NodeClass, &'static str)],
    /// Each role, with the children that have it: `parent.field`, or only `parent` for those that fill no field.
    pub(super) roles: &'static [(NodeRole, &'static str)],
    /// The prefixes of comment, attribute and decorator lines. Such lines directly above a definition are part of it.
    pub(super) preamble: &'static [&'static str],
}

/// The fields of a pattern that bind no name, and so do not inherit the pattern's role.
const OUTSIDE_PATTERN: [&str; 7] = ["type", "value", "right", "size", "parameters", "condition", "key"];
/// The `preamble` of the languages whose comments look like those of C.
const COMMENTS: &[&str] = &["//", "/*", "* ", "*/", "@"];

const RUST: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier shorthand_field_identifier"),
        (NodeClass::TypeName, "type_identifier"),
        (NodeClass::Member, "field_identifier"),
        (NodeClass::Function, "function_item function_signature_item closure_expression"),
        (NodeClass::RustModule, "mod_item"),
        (
            NodeClass::Pattern,
            "tuple_pattern tuple_struct_pattern struct_pattern field_pattern slice_pattern ref_pattern \
            mut_pattern reference_pattern or_pattern captured_pattern match_pattern",
        ),
        (NodeClass::Import, "use_declaration extern_crate_declaration"),
        (NodeClass::Skipped, "line_comment block_comment string_literal raw_string_literal lifetime label"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_item.name function_signature_item.name macro_definition.name"),
        (
            NodeRole::Defines(Type),
            "struct_item.name enum_item.name union_item.name trait_item.name type_item.name associated_type.name",
        ),
        (NodeRole::Defines(Constant), "const_item.name static_item.name enum_variant.name"),
        (NodeRole::Defines(Module), "mod_item.name"),
        (
            NodeRole::Local,
            "parameter.pattern let_declaration.pattern let_condition.pattern for_expression.pattern \
            match_arm.pattern closure_parameters",
        ),
        (NodeRole::Used, "macro_invocation.macro"),
        (
            NodeRole::MacroToken,
            "token_tree token_repetition scoped_identifier.path scoped_identifier.name scoped_type_identifier.path",
        ),
        (NodeRole::Ignored, "attribute"),
    ],
    preamble: &["///", "// ", "#[", "/*", "* ", "*/"],
};

const PYTHON: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier"),
        (NodeClass::Function, "function_definition lambda"),
        (NodeClass::TypeBody, "class_definition"),
        (
            NodeClass::Pattern,
            "pattern_list tuple_pattern list_pattern list_splat_pattern dictionary_splat_pattern \
            typed_parameter default_parameter typed_default_parameter",
        ),
        (NodeClass::Import, "import_statement import_from_statement"),
        (NodeClass::Skipped, "future_import_statement string_content"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_definition.name"),
        (NodeRole::Defines(Type), "class_definition.name"),
        (NodeRole::Declared, "assignment.left"),
        (
            NodeRole::Local,
            "parameters lambda_parameters for_statement.left for_in_clause.left as_pattern_target named_expression.name",
        ),
        (NodeRole::Used, "attribute.attribute"),
        (NodeRole::Ignored, "keyword_argument.name"),
    ],
    preamble: &["@", "# ", "#:"],
};

const GO: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier"),
        (NodeClass::TypeName, "type_identifier"),
        (NodeClass::Member, "field_identifier"),
        (NodeClass::Function, "function_declaration method_declaration func_literal"),
        (NodeClass::Pattern, "expression_list"),
        (NodeClass::Skipped, "interpreted_string_literal raw_string_literal"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_declaration.name method_declaration.name method_elem.name"),
        (NodeRole::Defines(Type), "type_spec.name type_alias.name"),
        (NodeRole::Declared, "const_spec.name var_spec.name"),
        (
            NodeRole::Local,
            "parameter_declaration.name variadic_parameter_declaration.name short_var_declaration.left \
            range_clause.left type_switch_statement.alias receive_statement.left",
        ),
        (NodeRole::Used, "selector_expression.field"),
        (NodeRole::Imported, "import_spec.path"),
    ],
    preamble: COMMENTS,
};

/// JavaScript, TypeScript and TSX. Each grammar has only some of these kinds.
const SCRIPT: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier shorthand_property_identifier shorthand_property_identifier_pattern import"),
        (NodeClass::TypeName, "type_identifier"),
        (NodeClass::Member, "property_identifier private_property_identifier"),
        (
            NodeClass::Function,
            "function_declaration generator_function_declaration function_expression generator_function \
            arrow_function method_definition",
        ),
        (NodeClass::Pattern, "object_pattern array_pattern rest_pattern assignment_pattern object_assignment_pattern"),
        (NodeClass::Skipped, "string regex jsx_closing_element"),
    ],
    roles: &[
        (
            NodeRole::Defines(Function),
            "function_declaration.name generator_function_declaration.name method_definition.name \
            function_signature.name method_signature.name abstract_method_signature.name",
        ),
        (
            NodeRole::Defines(Type),
            "class_declaration.name class.name abstract_class_declaration.name interface_declaration.name \
            type_alias_declaration.name enum_declaration.name",
        ),
        (NodeRole::Defines(Module), "internal_module.name module.name"),
        (NodeRole::Defines(Constant), "enum_body.name enum_assignment.name"),
        (NodeRole::Declared, "variable_declarator.name"),
        (
            NodeRole::Assigned,
            "assignment_expression.left pair.key field_definition.property public_field_definition.name",
        ),
        (
            NodeRole::Local,
            "formal_parameters required_parameter.pattern optional_parameter.pattern arrow_function.parameter \
            catch_clause.parameter for_in_statement.left pair_pattern.value function_expression.name",
        ),
        (NodeRole::Used, "member_expression.property import_specifier.name export_specifier.name"),
        (NodeRole::Ignored, "import_specifier.alias export_specifier.alias"),
        (NodeRole::Imported, "import_statement.source export_statement.source import_require_clause.source"),
    ],
    preamble: COMMENTS,
};

const JAVA: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier"),
        (NodeClass::TypeName, "type_identifier"),
        (NodeClass::Function, "method_declaration constructor_declaration lambda_expression static_initializer"),
        (NodeClass::TypeBody, "class_body interface_body enum_body annotation_type_body"),
        (NodeClass::Pattern, "inferred_parameters"),
        (NodeClass::Import, "import_declaration"),
        (NodeClass::Skipped, "package_declaration string_literal"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "method_declaration.name annotation_type_element_declaration.name"),
        (
            NodeRole::Defines(Type),
            "class_declaration.name interface_declaration.name enum_declaration.name record_declaration.name \
            annotation_type_declaration.name",
        ),
        (NodeRole::Defines(Constant), "enum_constant.name"),
        (NodeRole::Declared, "variable_declarator.name"),
        (
            NodeRole::Local,
            "formal_parameter.name catch_formal_parameter.name enhanced_for_statement.name resource.name \
            lambda_expression.parameters instanceof_expression.name",
        ),
        (NodeRole::Used, "method_invocation.name field_access.field"),
        (NodeRole::Ignored, "constructor_declaration.name element_value_pair.key"),
    ],
    preamble: COMMENTS,
};

const C: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier"),
        (NodeClass::TypeName, "type_identifier"),
        (NodeClass::Member, "field_identifier"),
        (NodeClass::Function, "function_definition"),
        (
            NodeClass::Pattern,
            "init_declarator pointer_declarator array_declarator function_declarator parenthesized_declarator \
            attributed_declarator",
        ),
        (NodeClass::Skipped, "string_literal preproc_params"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_definition.declarator preproc_function_def.name"),
        (NodeRole::Defines(Type), "type_definition.declarator"),
        (NodeRole::DefinesWithBody(Type), "struct_specifier.name union_specifier.name enum_specifier.name"),
        (NodeRole::Defines(Constant), "preproc_def.name enumerator.name"),
        (NodeRole::Declared, "declaration.declarator"),
        (NodeRole::Local, "parameter_declaration.declarator"),
        (NodeRole::Imported, "preproc_include.path"),
    ],
    preamble: COMMENTS,
};

const CPP: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier"),
        (NodeClass::TypeName, "type_identifier namespace_identifier"),
        (NodeClass::Member, "field_identifier"),
        (NodeClass::Function, "function_definition lambda_expression compound_statement"),
        (NodeClass::TypeBody, "field_declaration_list"),
        (
            NodeClass::Pattern,
            "init_declarator pointer_declarator array_declarator function_declarator parenthesized_declarator \
            attributed_declarator reference_declarator variadic_declarator structured_binding_declarator \
            qualified_identifier template_function nested_namespace_specifier destructor_name",
        ),
        (NodeClass::Skipped, "string_literal raw_string_literal preproc_params"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_definition.declarator preproc_function_def.name"),
        (NodeRole::Defines(Type), "type_definition.declarator alias_declaration.name concept_definition.name"),
        (
            NodeRole::DefinesWithBody(Type),
            "class_specifier.name struct_specifier.name union_specifier.name enum_specifier.name",
        ),
        (NodeRole::Defines(Module), "namespace_definition.name"),
        (NodeRole::Defines(Constant), "preproc_def.name enumerator.name"),
        (NodeRole::Declared, "declaration.declarator field_declaration.declarator"),
        (
            NodeRole::Local,
            "parameter_declaration.declarator optional_parameter_declaration.declarator \
            variadic_parameter_declaration.declarator for_range_loop.declarator",
        ),
        (NodeRole::Used, "qualified_identifier.scope template_method.name"),
        (NodeRole::Imported, "preproc_include.path"),
    ],
    preamble: COMMENTS,
};

const CSHARP: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier implicit_parameter"),
        (NodeClass::Function, "method_declaration constructor_declaration lambda_expression block global_statement"),
        (NodeClass::TypeBody, "declaration_list"),
        (NodeClass::Import, "using_directive"),
        (NodeClass::Skipped, "string_literal raw_string_literal documentation_comment"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "method_declaration.name local_function_statement.name"),
        (
            NodeRole::Defines(Type),
            "class_declaration.name struct_declaration.name interface_declaration.name enum_declaration.name \
            record_declaration.name delegate_declaration.name",
        ),
        (NodeRole::Defines(Constant), "enum_member_declaration.name property_declaration.name event_declaration.name"),
        (NodeRole::Declared, "variable_declarator.name"),
        (
            NodeRole::Local,
            "parameter.name lambda_expression.parameters foreach_statement.left catch_declaration.name \
            declaration_expression.name declaration_pattern.name parenthesized_variable_designation.name",
        ),
        (NodeRole::Used, "member_access_expression.name member_binding_expression.name"),
        (NodeRole::Attribute, "attribute.name"),
        (NodeRole::Ignored, "constructor_declaration.name argument.name type_parameter.name"),
        (NodeRole::Package, "namespace_declaration.name file_scoped_namespace_declaration.name"),
    ],
    preamble: COMMENTS,
};

const RUBY: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "identifier constant"),
        (NodeClass::RubySymbol, "simple_symbol"),
        (NodeClass::Function, "method singleton_method block do_block lambda"),
        (
            NodeClass::Pattern,
            "scope_resolution setter left_assignment_list rest_assignment destructured_parameter optional_parameter \
            keyword_parameter splat_parameter hash_splat_parameter block_parameter",
        ),
        (NodeClass::Loader, "call"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "method.name singleton_method.name alias.name"),
        (NodeRole::Defines(Type), "class.name"),
        (NodeRole::Defines(Module), "module.name"),
        (NodeRole::Declared, "assignment.left operator_assignment.left"),
        (NodeRole::Local, "method_parameters block_parameters lambda_parameters exception_variable for.pattern"),
        (NodeRole::Used, "call.method scope_resolution.scope alias.alias block_argument"),
    ],
    preamble: &["# "],
};

const KOTLIN: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "simple_identifier interpolated_identifier"),
        (NodeClass::TypeName, "type_identifier"),
        (
            NodeClass::Function,
            "function_declaration secondary_constructor anonymous_initializer anonymous_function lambda_literal \
            getter setter",
        ),
        (NodeClass::TypeBody, "class_body enum_class_body"),
        (NodeClass::Pattern, "variable_declaration"),
        (NodeClass::Import, "import_header"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_declaration"),
        (NodeRole::Defines(Type), "class_declaration object_declaration companion_object type_alias"),
        (NodeRole::Defines(Constant), "enum_entry"),
        (NodeRole::Declared, "property_declaration"),
        (NodeRole::Local, "parameter class_parameter parameter_with_optional_type catch_block"),
        (NodeRole::Used, "navigation_suffix"),
        (NodeRole::Package, "package_header"),
    ],
    preamble: COMMENTS,
};

/// PHP's variables begin with `$`, so they cannot shadow a function or type. These rules therefore need no scopes.
const PHP: LanguageRules = LanguageRules {
    classes: &[
        (NodeClass::Name, "name"),
        (NodeClass::Import, "namespace_use_declaration qualified_name"),
        (NodeClass::Loader, "require_expression require_once_expression include_expression include_once_expression"),
        (NodeClass::Skipped, "variable_name"),
    ],
    roles: &[
        (NodeRole::Defines(Function), "function_definition.name method_declaration.name"),
        (
            NodeRole::Defines(Type),
            "class_declaration.name interface_declaration.name trait_declaration.name enum_declaration.name",
        ),
        (NodeRole::Defines(Constant), "const_element enum_case.name"),
        (NodeRole::Ignored, "argument.name member_access_expression.name nullsafe_member_access_expression.name"),
        (NodeRole::Package, "namespace_definition.name"),
    ],
    preamble: COMMENTS,
};

#[derive(Clone, Default)]
pub(super) struct KindRules {
    pub(super) class: NodeClass,
    /// The roles of its children, by the number of the field. `None` stands for the children that fill no field.
    pub(super) child_roles: Vec<(Option<NonZero<u16>>, NodeRole)>,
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

    pub(super) fn rules(self) -> &'static LanguageRules {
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

    /// Indexed by tree-sitter's number of the node kind.
    pub(super) fn rules_by_kind(self) -> &'static [KindRules] {
        static TABLES: [OnceLock<Vec<KindRules>>; 13] = [const { OnceLock::new() }; 13];
        TABLES[self as usize].get_or_init(|| build_table(&self.grammar(), self.rules()))
    }
}

/// Splits the lists of `LanguageRules::classes` or `LanguageRules::roles`, and pairs each entry with its class or role.
pub(super) fn entries<T: Copy>(lists: &'static [(T, &'static str)]) -> impl Iterator<Item = (T, &'static str)> {
    lists.iter().flat_map(|(meaning, list)| list.split_whitespace().map(|it| (*meaning, it)))
}

/// Turns the rules into a table that is indexed by the grammar's number for each kind of node.
fn build_table(grammar: &tree_sitter::Language, rules: &LanguageRules) -> Vec<KindRules> {
    let mut rules_by_kind = vec![KindRules::default(); grammar.node_kind_count()];
    let is_named_node = true;
    // A kind that this grammar lacks gets the number 0. No node has that number, so the rule has no effect.
    let number = |name| usize::from(grammar.id_for_node_kind(name, is_named_node));
    for (role, child) in entries(rules.roles) {
        let (parent, field) = match child.split_once('.') {
            Some((parent, field)) => (parent, grammar.field_id_for_name(field)),
            None => (child, None),
        };
        rules_by_kind[number(parent)].child_roles.push((field, role));
    }
    let outside = OUTSIDE_PATTERN.iter().filter_map(|it| grammar.field_id_for_name(it));
    let outside: Vec<_> = outside.map(|it| (Some(it), NodeRole::ByClass)).collect();
    for (class, name) in entries(rules.classes) {
        let kind = &mut rules_by_kind[number(name)];
        kind.class = class;
        if class == NodeClass::Pattern {
            kind.child_roles.extend(&outside);
        }
    }
    rules_by_kind
}
