//! Collects a source file's symbols (definitions), references (used names) and imports in one pass over its syntax
//! tree. The walk does not recurse, so a deep tree cannot overflow the stack.
//!
//! The module `grammar` gives each node a *class* by its kind, and a *role* by its place in its parent. The *owner* of
//! a node is the ancestor whose rule gave that role. For example, a function definition owns the function's name.
//!
//! Scopes are approximate: a name that a function binds anywhere is local in the whole outermost function.

use std::collections::{BTreeMap, HashMap};

use redlatch_brain_model::{Extraction, Import, Lines, Outcome, Reference, Symbol, SymbolKind};
use tree_sitter::{Node, Tree, TreeCursor};

use super::grammar::{Class, Kind, Language, Role};
use super::imports::{self, source};
use super::roles::{self, Place};
use crate::bounds::{self, TARGET_BYTES_MAX, line_after, one_line};

/// The most bytes that are read for a signature, and that are searched above a definition for its comment.
const HEAD_BYTES_MAX: usize = 4096;
/// A signature normally begins at the start of its line, so that it includes `export` or a type. If the definition
/// begins to the right of this column, the signature begins with the definition itself.
const SIGNATURE_COLUMN_MAX: usize = 60;
/// The most ancestors of a node that a search looks at, so that a deep tree stays cheap.
const DEPTH_MAX: usize = 16;
static UNKNOWN: Kind = Kind { class: Class::Other, places: Vec::new() };

/// A node on the path from the root to the cursor.
#[derive(Clone, Copy)]
struct Frame<'t> {
    node: Node<'t>,
    kind: &'static Kind,
    role: Role,
    /// The node whose rule gave `role`. If no rule did, this is `node` itself.
    owner: Node<'t>,
}

/// The variables of a function or of the file.
#[derive(Default)]
struct Scope<'t> {
    /// Each variable, with the byte at which its first declaration ends.
    variables: HashMap<&'t str, usize>,
    /// Names that are references unless they turn out to be variables, with their lines.
    pending: Vec<(&'t str, u32)>,
}

impl<'t> Scope<'t> {
    /// Ends the scope, and returns the names that are not its variables.
    fn end(&mut self) -> impl Iterator<Item = (&'t str, u32)> + use<'t> {
        let Scope { variables, pending } = std::mem::take(self);
        pending.into_iter().filter(move |&(name, _)| !variables.contains_key(name))
    }
}

struct Walk<'t> {
    language: Language,
    kinds: &'static [Kind],
    text: &'t str,
    /// The ancestors of the cursor's node, from the root to its parent.
    path: Vec<Frame<'t>>,
    /// How many functions are around the cursor.
    functions: usize,
    /// How many bodies of types are around the cursor.
    bodies: usize,
    /// The names of Rust's inline modules around the cursor.
    modules: Vec<&'t str>,
    /// The scope of the outermost function around the cursor.
    function: Scope<'t>,
    file: Scope<'t>,
    /// The names that are known to be references, with their lines.
    uses: Vec<(&'t str, u32)>,
    /// The classes that the attributes of C# may mean.
    attributes: Vec<(String, u32)>,
    /// The result so far.
    read: Extraction,
}

/// Walks `tree`, which was parsed from `text`. `hidden` lists the macros of C++ that were blanked out before the parse,
/// with their rows. They are added to the references.
pub(super) fn read(language: Language, tree: &Tree, text: &str, hidden: &[(&str, usize)]) -> Extraction {
    let mut walk = Walk {
        language,
        kinds: language.kinds(),
        text,
        path: Vec::new(),
        functions: 0,
        bodies: 0,
        modules: Vec::new(),
        function: Scope::default(),
        file: Scope::default(),
        uses: hidden.iter().map(|&(name, row)| (name, line_after(row))).collect(),
        attributes: Vec::new(),
        read: Extraction::empty(Outcome::Ingested, "parsed"),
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
fn bare<'t>(name: Node<'_>, text: &'t str) -> &'t str {
    source(name, text).trim_start_matches("r#").trim_matches([':', '`'])
}

/// The value that a declaration or an assignment gives.
fn value(owner: Node<'_>) -> Option<Node<'_>> {
    owner.child_by_field_name("value").or_else(|| owner.child_by_field_name("right"))
}

impl<'t> Walk<'t> {
    fn kind(&self, node: Node<'_>) -> &'static Kind {
        self.kinds.get(usize::from(node.kind_id())).unwrap_or(&UNKNOWN)
    }

    /// The role and the owner of the cursor's node. Inside a pattern, a node without a rule of its own inherits both
    /// from the pattern. Returns `None` if no rule applies.
    fn role(&self, cursor: &TreeCursor<'t>) -> Option<(Role, Node<'t>)> {
        let parent = self.path.last().filter(|it| !it.kind.places.is_empty())?;
        let field = cursor.field_id();
        match parent.kind.places.iter().find(|(place, _)| *place == field) {
            Some((_, role)) => Some((*role, parent.node)),
            None => (parent.kind.class == Class::Pattern).then_some((parent.role, parent.owner)),
        }
    }

    /// Records the cursor's node. Returns its frame if its children need a visit.
    fn visit(&mut self, cursor: &TreeCursor<'t>) -> Option<Frame<'t>> {
        let node = cursor.node();
        if !node.is_named() {
            return None;
        }
        let kind = self.kind(node);
        let (role, owner) = self.role(cursor).unwrap_or((Role::Plain, node));
        let frame = Frame { node, kind, role, owner };
        match (kind.class, role) {
            (_, Role::Imported) => {
                let target = source(node, self.text).trim_matches(['"', '\'', '`', '<', '>']);
                self.import(target.to_owned(), node);
            }
            (_, Role::Package) if !node.is_extra() => self.package(node, owner),
            (Class::Opaque, _) => {}
            (Class::Loader, _) => {
                self.import(imports::loaded(node, self.text).unwrap_or_default(), node);
                return Some(frame);
            }
            // A symbol of Ruby is recorded only if it is the argument of a call.
            (Class::Symbol, Role::Plain) => self.record_name(self.as_argument(frame)?),
            // `a.b = function () {}` defines `b`.
            (_, Role::Assigned) if self.assigns_function(owner) && node.kind() == "member_expression" => {
                self.define(node.child_by_field_name("property")?, SymbolKind::Function, owner);
            }
            (Class::Name | Class::TypeName | Class::Member | Class::Symbol, _) => self.record_name(frame),
            (Class::Import, _) => {
                for target in imports::targets(node, self.text, &self.modules) {
                    self.uses.extend(target.name.map(|it| (it, line(target.node))));
                    self.import(target.path, target.node);
                }
            }
            // Rust's `mod name;` imports the file of that module.
            (Class::Namespace, _) if node.child_by_field_name("body").is_none() => {
                let name = source(node.child_by_field_name("name")?, self.text).trim_start_matches("r#");
                self.import(imports::from_file(format!("self/{name}"), &self.modules), node);
            }
            _ => return Some(frame),
        }
        None
    }

    fn enter(&mut self, frame: Frame<'t>) {
        match frame.kind.class {
            Class::Scope => self.functions += 1,
            Class::Body => self.bodies += 1,
            Class::Namespace => {
                self.modules.push(frame.node.child_by_field_name("name").map_or("", |it| source(it, self.text)))
            }
            _ => {}
        }
        self.path.push(frame);
    }

    fn leave(&mut self) {
        match self.path.pop().map(|it| it.kind.class) {
            Some(Class::Scope) => {
                self.functions -= 1;
                if self.functions == 0 {
                    self.file.pending.extend(self.function.end());
                }
            }
            Some(Class::Body) => self.bodies -= 1,
            Some(Class::Namespace) => drop(self.modules.pop()),
            _ => {}
        }
    }

    fn scope(&mut self) -> &mut Scope<'t> {
        if self.functions > 0 { &mut self.function } else { &mut self.file }
    }

    fn import(&mut self, target: String, node: Node<'_>) {
        if !target.is_empty() {
            bounds::push(&mut self.read.imports, Import { target, line: line(node) });
        }
    }

    /// Records the file's namespace as the import `namespace:a/b`. C# can nest namespaces, so the names of the
    /// enclosing namespaces come first.
    fn package(&mut self, name: Node<'_>, owner: Node<'_>) {
        let outer = self.path.iter().take(DEPTH_MAX).map(|it| it.node);
        let outer = outer.filter(|it| *it != owner && it.kind_id() == owner.kind_id());
        let names = outer.filter_map(|it| it.child_by_field_name("name")).chain([name]);
        let path = names.fold(String::new(), |path, it| imports::join(&path, source(it, self.text)));
        self.import(format!("namespace:{path}"), name);
    }

    /// Returns the frame of Ruby's `:name` with the role that it has as the argument of a call. Returns `None` if the
    /// symbol is not an argument.
    fn as_argument(&self, frame: Frame<'t>) -> Option<Frame<'t>> {
        let [call, arguments] = self.path.last_chunk::<2>()?.map(|it| it.node);
        let method = source(call.child_by_field_name("method")?, self.text);
        let role = roles::of_symbol(method, arguments.named_child(0) == Some(frame.node));
        (arguments.kind() == "argument_list").then_some(Frame { role, owner: call, ..frame })
    }

    fn assigns_function(&self, owner: Node<'_>) -> bool {
        value(owner).is_some_and(|it| self.kind(it).class == Class::Scope)
    }

    /// Records a name as a definition, a variable, a reference or an import, depending on its role and class.
    fn record_name(&mut self, frame: Frame<'t>) {
        let Frame { node, role, owner, .. } = frame;
        let name = bare(node, self.text);
        let (Some(before), Some(after)) = (self.text.get(..node.start_byte()), self.text.get(node.end_byte()..)) else {
            return;
        };
        let is_call = after.starts_with('(') || after.starts_with("::<");
        let is_capital = name.starts_with(char::is_uppercase);
        let used = (name, line(node));
        let parent = self.path.last().map_or(node, |it| it.node);
        let role = roles::correct(self.language, role, &Place { before, name, after, parent, owner });
        match (role, frame.kind.class) {
            _ if matches!(name, "" | "_") => {}
            (Role::Ignored, _) => {}
            (Role::Defines(kind), _) => self.define(node, kind, owner),
            (Role::DefinesWithBody(kind), _) if owner.child_by_field_name("body").is_some() => {
                self.define(node, kind, owner)
            }
            (Role::Assigned, _) if self.assigns_function(owner) => self.define(node, SymbolKind::Function, owner),
            (Role::Attribute, _) => {
                self.uses.push(used);
                self.attributes.push((format!("{name}Attribute"), line(node)));
            }
            (Role::Used, _) | (_, Class::TypeName) => self.uses.push(used),
            // In a pattern or macro of Rust, a capitalized name is a constant, type or variant, and not a variable.
            (Role::Bound | Role::Token, _) if is_capital && self.language == Language::Rust => self.uses.push(used),
            (Role::Bound, _) => self.bind(name, owner),
            (Role::Declared, _) => self.declare(name, frame),
            // Tokens have no structure, so the text decides. In `a::b`, only `b` is a reference. In `a.b`, `b` is a
            // reference only if it is called.
            (Role::Token, _) if after.starts_with("::") && !is_call => {}
            (Role::Token, _) if before.ends_with("::") => self.uses.push(used),
            (Role::Token, _) if before.ends_with('.') && !before.ends_with("..") => {
                self.uses.extend(is_call.then_some(used))
            }
            (_, Class::Member) => self.uses.extend(is_call.then_some(used)),
            _ if self.language.is_script() && matches!(name, "require" | "import") => {
                self.import(quoted_argument(after).unwrap_or_default().to_owned(), node);
            }
            // A call is a reference unless a local variable of that name is already declared. In `let a = a()` the
            // declaration has not ended yet, so the call is a reference.
            _ if is_call => {
                let is_local = self.function.variables.get(name).is_some_and(|end| *end <= node.start_byte());
                if !is_local {
                    self.uses.push(used);
                }
            }
            _ => self.scope().pending.push(used),
        }
    }

    /// Records `name` as a variable of the current scope.
    fn bind(&mut self, name: &'t str, owner: Node<'_>) {
        // If the owner has a body, as a loop does, the variable is visible from the start of that body.
        let end = owner.child_by_field_name("body").map_or(owner.end_byte(), |it| it.start_byte());
        self.scope().variables.entry(name).or_insert(end);
    }

    /// Records a declared name. `const a = require(…)` uses `a`, and a local variable or a field is only bound. Any
    /// other declaration defines a symbol.
    fn declare(&mut self, name: &'t str, Frame { node, owner, .. }: Frame<'t>) {
        let is_prototype = self.path.last().is_some_and(|it| it.node.kind() == "function_declarator");
        let is_field = self.bodies > 0 && !is_prototype && !name.starts_with(char::is_uppercase);
        if self.language.is_script() && value(owner).is_some_and(|it| source(it, self.text).starts_with("require(")) {
            self.uses.push((name, line(node)));
        } else if self.functions > 0 || is_field {
            self.bind(name, owner);
        } else if self.assigns_function(owner) || is_prototype {
            self.define(node, SymbolKind::Function, owner);
        } else {
            self.define(node, SymbolKind::Constant, owner);
        }
    }

    /// Adds the symbol that `owner` defines. Its lines include the comments above it and, in C++, its `template`
    /// clause.
    fn define(&mut self, name: Node<'_>, kind: SymbolKind, owner: Node<'_>) {
        if self.read.symbols.len() > bounds::ITEMS_MAX || name.byte_range().is_empty() {
            return;
        }
        let end = owner.end_position();
        let parent = self.path.iter().rev().take(DEPTH_MAX).map(|it| it.node).skip_while(|it| *it != owner).nth(1);
        let whole = parent.filter(|it| it.kind() == "template_declaration").unwrap_or(owner);
        let first = line_after(whole.start_position().row.saturating_sub(self.preamble_lines(whole)));
        // A directive of C includes its line break, so it ends in column 0 of the next line. Leave that line out.
        let last = line_after(end.row.saturating_sub(usize::from(end.column == 0)));
        self.read.symbols.push(Symbol {
            name: bare(name, self.text).to_owned(),
            kind,
            lines: Lines { first, last },
            signature: self.signature(name, kind, owner),
        });
    }

    /// The number of lines with comments, attributes and decorators directly above a definition.
    fn preamble_lines(&self, owner: Node<'_>) -> usize {
        let end = line_start(owner);
        let before_on_line = self.text.get(end..owner.start_byte()).unwrap_or_default();
        // If other code precedes the definition on its line, the lines above belong to that code.
        if before_on_line.len() > SIGNATURE_COLUMN_MAX || before_on_line.contains(['{', '(', ',', ';']) {
            return 0;
        }
        let above = self.text.get(self.text.floor_char_boundary(end.saturating_sub(HEAD_BYTES_MAX))..end);
        let prefixes = self.language.rules().preamble;
        let is_preamble = |line: &&str| matches!(*line, "*" | "#") || prefixes.iter().any(|it| line.starts_with(it));
        above.unwrap_or_default().lines().rev().map(str::trim).take_while(is_preamble).count()
    }

    /// The text of a definition up to its body, on one line. A definition without a body is cut after its first line,
    /// unless it is a function.
    fn signature(&self, name: Node<'_>, kind: SymbolKind, owner: Node<'_>) -> String {
        // Annotations could fill the whole signature. If the definition begins with one, start at the name's line.
        let annotation = match self.language {
            Language::CSharp => '[',
            Language::Php => '#',
            _ => '@',
        };
        let first = if source(owner, self.text).starts_with(annotation) { name } else { owner };
        let start =
            if first.start_position().column <= SIGNATURE_COLUMN_MAX { line_start(first) } else { first.start_byte() };
        let body = match self.language {
            Language::Kotlin => owner.named_children(&mut owner.walk()).find(|it| it.kind().ends_with("_body")),
            // Ruby's grammar puts comments before the first statement outside the body, so they end the signature too.
            Language::Ruby => {
                owner.children(&mut owner.walk()).find(|it| matches!(it.kind(), "comment" | "body_statement" | "end"))
            }
            _ => owner.child_by_field_name("body").or_else(|| value(owner)?.child_by_field_name("body")),
        };
        let body_start = body.filter(|it| it.start_byte() > name.start_byte()).map(|it| it.start_byte());
        let limit = self.text.floor_char_boundary(body_start.unwrap_or(owner.end_byte()).min(start + HEAD_BYTES_MAX));
        let head = self.text.get(start..limit).unwrap_or_default();
        let head = if body_start.is_some() || kind == SymbolKind::Function {
            head
        } else {
            head.lines().next().unwrap_or_default()
        };
        one_line(head.trim_end().trim_end_matches(['{', ':', ';']))
    }

    fn finish(mut self) -> Extraction {
        let mut names: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        self.uses.extend(self.file.end());
        let mut uses: Vec<(&str, u32)> = self.uses;
        uses.extend(self.attributes.iter().map(|(name, line)| (name.as_str(), *line)));
        for (name, line) in uses {
            names.entry(name).or_default().push(line);
        }
        self.read.references =
            names.into_iter().map(|(name, lines)| Reference { name: name.to_owned(), lines }).collect();
        self.read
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
