//! Collects a source file's symbols (definitions), references (used names) and imports in one pass over its syntax
//! tree. The walk does not recurse, so a deep tree cannot overflow the stack.
//!
//! Scopes are approximate: a name that a function binds anywhere is local in the whole outermost function.

use std::collections::{BTreeMap, HashMap};

use redlatch_brain_model::{Extraction, ExtractionOutcome, Import, Lines, Reference, Symbol, SymbolKind};
use tree_sitter::{Node, Tree, TreeCursor};

use super::grammar::{KindRules, Language, NodeClass, NodeRole};
use super::imports::{self, node_text};
use super::roles::{self, NameContext};
use crate::bounds::{self, TARGET_BYTES_MAX, line_after, one_line};

/// The most bytes that are read for a signature, and that are searched above a definition for its comment.
const SCANNED_BYTES_MAX: usize = 4096;
/// A signature normally begins at the start of its line, so that it includes `export` or a type. If the definition
/// begins to the right of this column, the signature begins with the definition itself.
const SIGNATURE_COLUMN_MAX: usize = 60;
/// The most ancestors of a node that a search looks at, so that a deep tree stays cheap.
const DEPTH_MAX: usize = 16;
static NO_RULES: KindRules = KindRules { class: NodeClass::Other, child_roles: Vec::new() };

/// A node on the path from the root to the cursor.
#[derive(Clone, Copy)]
struct Frame<'t> {
    node: Node<'t>,
    rules: &'static KindRules,
    role: NodeRole,
    /// The ancestor whose rule gave `role`, such as the definition around a function's name. Else `node` itself.
    construct: Node<'t>,
}

/// One occurrence of a name.
#[derive(Clone, Copy)]
pub(super) struct NameUse<'t> {
    pub(super) name: &'t str,
    pub(super) line: u32,
}

/// The variables of a function or of the file.
#[derive(Default)]
struct VariableScope<'t> {
    /// Each variable, with the byte at which its first declaration ends.
    variables: HashMap<&'t str, usize>,
    /// Names that are references unless they turn out to be variables.
    pending: Vec<NameUse<'t>>,
}

impl<'t> VariableScope<'t> {
    /// Ends the scope, and returns the names that are not its variables.
    fn end(&mut self) -> impl Iterator<Item = NameUse<'t>> + use<'t> {
        let VariableScope { variables, pending } = std::mem::take(self);
        pending.into_iter().filter(move |used| !variables.contains_key(used.name))
    }
}

struct SyntaxWalk<'t> {
    language: Language,
    rules_by_kind: &'static [KindRules],
    text: &'t str,
    /// From the root to the parent of the cursor's node.
    ancestors: Vec<Frame<'t>>,
    /// How many functions are around the cursor.
    function_depth: usize,
    /// How many bodies of types are around the cursor.
    type_body_depth: usize,
    /// The names of Rust's inline modules around the cursor.
    modules: Vec<&'t str>,
    /// The scope of the outermost function around the cursor.
    function_scope: VariableScope<'t>,
    file_scope: VariableScope<'t>,
    /// The names that are known to be references.
    uses: Vec<NameUse<'t>>,
    /// The classes that the attributes of C# may mean.
    attributes: Vec<Reference>,
    extraction: Extraction,
}

/// Walks `tree`, which was parsed from `text`. The tree lacks the `blanked_macros` of C++, which are references too.
pub(super) fn read(language: Language, tree: &Tree, text: &str, blanked_macros: Vec<NameUse<'_>>) -> Extraction {
    let mut walk = SyntaxWalk {
        language,
        rules_by_kind: language.rules_by_kind(),
        text,
        ancestors: Vec::new(),
        function_depth: 0,
        type_body_depth: 0,
        modules: Vec::new(),
        function_scope: VariableScope::default(),
        file_scope: VariableScope::default(),
        uses: blanked_macros,
        attributes: Vec::new(),
        extraction: Extraction::empty(ExtractionOutcome::Ingested, "parsed"),
    };
    let mut cursor = tree.walk();
    loop {
        if let Some(frame) = walk.visit(&cursor)
            && cursor.goto_first_child()
        {
            walk.enter(frame);
            continue;
        }
        while !cursor.goto_next_sibling() {
            if !cursor.goto_parent() {
                return walk.finish();
            }
            walk.leave();
        }
    }
}

fn line(node: Node<'_>) -> u32 {
    line_after(node.start_position().row)
}

/// A name without the quoting of Rust, Ruby and Kotlin.
fn unquoted<'t>(name: Node<'_>, text: &'t str) -> &'t str {
    node_text(name, text).trim_start_matches("r#").trim_matches([':', '`'])
}

fn assigned_value(construct: Node<'_>) -> Option<Node<'_>> {
    construct.child_by_field_name("value").or_else(|| construct.child_by_field_name("right"))
}

impl<'t> SyntaxWalk<'t> {
    fn rules_of(&self, node: Node<'_>) -> &'static KindRules {
        self.rules_by_kind.get(usize::from(node.kind_id())).unwrap_or(&NO_RULES)
    }

    /// The frame of the cursor's node. Inside a pattern, a node without a rule of its own inherits the pattern's role.
    fn frame_at(&self, cursor: &TreeCursor<'t>) -> Frame<'t> {
        let node = cursor.node();
        let frame = Frame { node, rules: self.rules_of(node), role: NodeRole::ByClass, construct: node };
        let Some(parent) = self.ancestors.last().filter(|it| !it.rules.child_roles.is_empty()) else {
            return frame;
        };
        let field = cursor.field_id();
        match parent.rules.child_roles.iter().find(|(rule_field, _)| *rule_field == field) {
            Some((_, role)) => Frame { role: *role, construct: parent.node, ..frame },
            None if parent.rules.class == NodeClass::Pattern => {
                Frame { role: parent.role, construct: parent.construct, ..frame }
            }
            None => frame,
        }
    }

    /// Records the cursor's node. Returns its frame if its children need a visit.
    fn visit(&mut self, cursor: &TreeCursor<'t>) -> Option<Frame<'t>> {
        let node = cursor.node();
        if !node.is_named() {
            return None;
        }
        let frame = self.frame_at(cursor);
        let Frame { role, construct, .. } = frame;
        match (frame.rules.class, role) {
            (_, NodeRole::Imported) => {
                let target = node_text(node, self.text).trim_matches(['"', '\'', '`', '<', '>']);
                self.record_import(target.to_owned(), node);
            }
            (_, NodeRole::Package) if !node.is_extra() => self.record_package(node, construct),
            (NodeClass::Skipped, _) => {}
            (NodeClass::Loader, _) => {
                self.record_import(imports::loaded_file(node, self.text).unwrap_or_default(), node);
                return Some(frame);
            }
            // A symbol of Ruby is recorded only if it is the argument of a call.
            (NodeClass::RubySymbol, NodeRole::ByClass) => self.record_name(self.as_argument(frame)?),
            // `a.b = function () {}` defines `b`.
            (_, NodeRole::Assigned) if self.assigns_function(construct) && node.kind() == "member_expression" => {
                self.record_definition(node.child_by_field_name("property")?, SymbolKind::Function, construct);
            }
            (NodeClass::Name | NodeClass::TypeName | NodeClass::Member | NodeClass::RubySymbol, _) => {
                self.record_name(frame)
            }
            (NodeClass::Import, _) => {
                for target in imports::targets(node, self.text, &self.modules) {
                    self.uses.extend(target.name.map(|name| NameUse { name, line: line(target.node) }));
                    self.record_import(target.path, target.node);
                }
            }
            // Rust's `mod name;` imports the file of that module.
            (NodeClass::RustModule, _) if node.child_by_field_name("body").is_none() => {
                let name = node_text(node.child_by_field_name("name")?, self.text).trim_start_matches("r#");
                self.record_import(imports::relative_to_file(format!("self/{name}"), &self.modules), node);
            }
            _ => return Some(frame),
        }
        None
    }

    fn enter(&mut self, frame: Frame<'t>) {
        match frame.rules.class {
            NodeClass::Function => self.function_depth += 1,
            NodeClass::TypeBody => self.type_body_depth += 1,
            NodeClass::RustModule => {
                self.modules.push(frame.node.child_by_field_name("name").map_or("", |it| node_text(it, self.text)))
            }
            _ => {}
        }
        self.ancestors.push(frame);
    }

    fn leave(&mut self) {
        match self.ancestors.pop().map(|it| it.rules.class) {
            Some(NodeClass::Function) => {
                self.function_depth -= 1;
                if self.function_depth == 0 {
                    self.file_scope.pending.extend(self.function_scope.end());
                }
            }
            Some(NodeClass::TypeBody) => self.type_body_depth -= 1,
            Some(NodeClass::RustModule) => drop(self.modules.pop()),
            _ => {}
        }
    }

    fn scope(&mut self) -> &mut VariableScope<'t> {
        if self.function_depth > 0 { &mut self.function_scope } else { &mut self.file_scope }
    }

    fn record_import(&mut self, target: String, node: Node<'_>) {
        if !target.is_empty() {
            bounds::push(&mut self.extraction.imports, Import { target, line: line(node) });
        }
    }

    /// Records the file's namespace as the import `namespace:a/b`. C# can nest namespaces, so the names of the
    /// enclosing namespaces come first.
    fn record_package(&mut self, name: Node<'_>, construct: Node<'_>) {
        let outer = self.ancestors.iter().take(DEPTH_MAX).map(|it| it.node);
        let outer = outer.filter(|node| *node != construct && node.kind_id() == construct.kind_id());
        let names = outer.filter_map(|it| it.child_by_field_name("name")).chain([name]);
        let path = names.fold(String::new(), |path, part| imports::join(&path, node_text(part, self.text)));
        self.record_import(format!("namespace:{path}"), name);
    }

    /// Returns the frame of Ruby's `:name` with the role that it has as the argument of a call. Returns `None` if the
    /// symbol is not an argument.
    fn as_argument(&self, frame: Frame<'t>) -> Option<Frame<'t>> {
        let [call, arguments] = self.ancestors.last_chunk::<2>()?.map(|it| it.node);
        let method = node_text(call.child_by_field_name("method")?, self.text);
        let role = roles::of_ruby_symbol(method, arguments.named_child(0) == Some(frame.node));
        (arguments.kind() == "argument_list").then_some(Frame { role, construct: call, ..frame })
    }

    fn assigns_function(&self, construct: Node<'_>) -> bool {
        assigned_value(construct).is_some_and(|assigned| self.rules_of(assigned).class == NodeClass::Function)
    }

    /// Records a name as a definition, a variable, a reference or an import, depending on its role and class.
    fn record_name(&mut self, frame: Frame<'t>) {
        let Frame { node, role, construct, .. } = frame;
        let name = unquoted(node, self.text);
        let (Some(before), Some(after)) = (self.text.get(..node.start_byte()), self.text.get(node.end_byte()..)) else {
            return;
        };
        let is_call = after.starts_with('(') || after.starts_with("::<");
        let is_capital = name.starts_with(char::is_uppercase);
        let used = NameUse { name, line: line(node) };
        let parent = self.ancestors.last().map_or(node, |it| it.node);
        let role = roles::correct(self.language, role, &NameContext { before, name, after, parent, construct });
        match (role, frame.rules.class) {
            _ if matches!(name, "" | "_") => {}
            (NodeRole::Ignored, _) => {}
            (NodeRole::Defines(kind), _) => self.record_definition(node, kind, construct),
            (NodeRole::DefinesWithBody(kind), _) if construct.child_by_field_name("body").is_some() => {
                self.record_definition(node, kind, construct)
            }
            (NodeRole::Assigned, _) if self.assigns_function(construct) => {
                self.record_definition(node, SymbolKind::Function, construct)
            }
            (NodeRole::Attribute, _) => {
                self.uses.push(used);
                self.attributes.push(Reference { name: format!("{name}Attribute"), lines: vec![line(node)] });
            }
            (NodeRole::Used, _) | (_, NodeClass::TypeName) => self.uses.push(used),
            // In a pattern or macro of Rust, a capitalized name is a constant, type or variant, and not a variable.
            (NodeRole::Local | NodeRole::MacroToken, _) if is_capital && self.language == Language::Rust => {
                self.uses.push(used)
            }
            (NodeRole::Local, _) => self.record_local(name, construct),
            (NodeRole::Declared, _) => self.record_declaration(name, frame),
            // Tokens have no structure, so the text decides. In `a::b`, only `b` is a reference. In `a.b`, `b` is a
            // reference only if it is called.
            (NodeRole::MacroToken, _) if after.starts_with("::") && !is_call => {}
            (NodeRole::MacroToken, _) if before.ends_with("::") => self.uses.push(used),
            (NodeRole::MacroToken, _) if before.ends_with('.') && !before.ends_with("..") => {
                self.uses.extend(is_call.then_some(used))
            }
            (_, NodeClass::Member) => self.uses.extend(is_call.then_some(used)),
            _ if self.language.is_script() && matches!(name, "require" | "import") => {
                self.record_import(quoted_argument(after).unwrap_or_default().to_owned(), node);
            }
            // A call is a reference unless a local variable of that name is already declared. In `let a = a()` the
            // declaration has not ended yet, so the call is a reference.
            _ if is_call => {
                let is_local = self.function_scope.variables.get(name).is_some_and(|end| *end <= node.start_byte());
                if !is_local {
                    self.uses.push(used);
                }
            }
            _ => self.scope().pending.push(used),
        }
    }

    /// Records `name` as a variable of the current scope.
    fn record_local(&mut self, name: &'t str, construct: Node<'_>) {
        // If the construct has a body, as a loop does, the variable is visible from the start of that body.
        let end = construct.child_by_field_name("body").map_or(construct.end_byte(), |it| it.start_byte());
        self.scope().variables.entry(name).or_insert(end);
    }

    /// Records a declared name. `const a = require(…)` uses `a`, and a local variable or a field is only bound. Any
    /// other declaration defines a symbol.
    fn record_declaration(&mut self, name: &'t str, frame: Frame<'t>) {
        let Frame { node, construct, .. } = frame;
        let is_prototype = self.ancestors.last().is_some_and(|parent| parent.node.kind() == "function_declarator");
        let is_field = self.type_body_depth > 0 && !is_prototype && !name.starts_with(char::is_uppercase);
        if self.language.is_script()
            && assigned_value(construct).is_some_and(|assigned| node_text(assigned, self.text).starts_with("require("))
        {
            self.uses.push(NameUse { name, line: line(node) });
        } else if self.function_depth > 0 || is_field {
            self.record_local(name, construct);
        } else if self.assigns_function(construct) || is_prototype {
            self.record_definition(node, SymbolKind::Function, construct);
        } else {
            self.record_definition(node, SymbolKind::Constant, construct);
        }
    }

    /// Adds the symbol that `construct` defines. Its lines include the comments above it and, in C++, its `template`
    /// clause.
    fn record_definition(&mut self, name: Node<'_>, kind: SymbolKind, construct: Node<'_>) {
        if self.extraction.symbols.len() > bounds::ITEMS_MAX || name.byte_range().is_empty() {
            return;
        }
        let end = construct.end_position();
        let parent =
            self.ancestors.iter().rev().take(DEPTH_MAX).map(|it| it.node).skip_while(|it| *it != construct).nth(1);
        let whole = parent.filter(|parent| parent.kind() == "template_declaration").unwrap_or(construct);
        let first = line_after(whole.start_position().row.saturating_sub(self.preamble_lines(whole)));
        // A directive of C includes its line break, so it ends in column 0 of the next line. Leave that line out.
        let last = line_after(end.row.saturating_sub(usize::from(end.column == 0)));
        self.extraction.symbols.push(Symbol {
            name: unquoted(name, self.text).to_owned(),
            kind,
            lines: Lines { first, last },
            signature: self.signature(name, kind, construct),
        });
    }

    /// The number of lines with comments, attributes and decorators directly above a definition.
    fn preamble_lines(&self, construct: Node<'_>) -> usize {
        let end = line_start(construct);
        let before_on_line = self.text.get(end..construct.start_byte()).unwrap_or_default();
        // If other code precedes the definition on its line, the lines above belong to that code.
        if before_on_line.len() > SIGNATURE_COLUMN_MAX || before_on_line.contains(['{', '(', ',', ';']) {
            return 0;
        }
        let above = self.text.get(self.text.floor_char_boundary(end.saturating_sub(SCANNED_BYTES_MAX))..end);
        let prefixes = self.language.rules().preamble;
        let is_preamble = |line: &&str| matches!(*line, "*" | "#") || prefixes.iter().any(|it| line.starts_with(it));
        above.unwrap_or_default().lines().rev().map(str::trim).take_while(is_preamble).count()
    }

    /// The text of a definition up to its body, on one line. A definition without a body is cut after its first line,
    /// unless it is a function.
    fn signature(&self, name: Node<'_>, kind: SymbolKind, construct: Node<'_>) -> String {
        // Annotations could fill the whole signature. If the definition begins with one, start at the name's line.
        let annotation = match self.language {
            Language::CSharp => '[',
            Language::Php => '#',
            _ => '@',
        };
        let first = if node_text(construct, self.text).starts_with(annotation) { name } else { construct };
        let start =
            if first.start_position().column <= SIGNATURE_COLUMN_MAX { line_start(first) } else { first.start_byte() };
        let body = match self.language {
            Language::Kotlin => construct.named_children(&mut construct.walk()).find(|it| it.kind().ends_with("_body")),
            // Ruby's grammar puts comments before the first statement outside the body, so they end the signature too.
            Language::Ruby => construct
                .children(&mut construct.walk())
                .find(|child| matches!(child.kind(), "comment" | "body_statement" | "end")),
            _ => {
                construct.child_by_field_name("body").or_else(|| assigned_value(construct)?.child_by_field_name("body"))
            }
        };
        let body_start = body.filter(|body| body.start_byte() > name.start_byte()).map(|it| it.start_byte());
        let limit =
            self.text.floor_char_boundary(body_start.unwrap_or(construct.end_byte()).min(start + SCANNED_BYTES_MAX));
        let declaration = self.text.get(start..limit).unwrap_or_default();
        let declaration = if body_start.is_some() || kind == SymbolKind::Function {
            declaration
        } else {
            declaration.lines().next().unwrap_or_default()
        };
        one_line(declaration.trim_end().trim_end_matches(['{', ':', ';']))
    }

    fn finish(mut self) -> Extraction {
        let mut names: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        self.uses.extend(self.file_scope.end());
        for used in self.uses {
            names.entry(used.name).or_default().push(used.line);
        }
        for attribute in &self.attributes {
            names.entry(attribute.name.as_str()).or_default().extend(&attribute.lines);
        }
        self.extraction.references =
            names.into_iter().map(|(name, lines)| Reference { name: name.to_owned(), lines }).collect();
        self.extraction
    }
}

fn line_start(node: Node<'_>) -> usize {
    node.start_byte().saturating_sub(node.start_position().column)
}

/// Returns `a` if `call` begins with `("a")` or `("a",`. Returns `None` if the first argument is not a plain string.
fn quoted_argument(call: &str) -> Option<&str> {
    let call = &call[..call.floor_char_boundary(TARGET_BYTES_MAX)];
    let (argument, rest) = call.strip_prefix('(')?.trim_start().strip_prefix(['"', '\''])?.split_once(['"', '\''])?;
    rest.trim_start().starts_with([')', ',']).then_some(argument)
}
