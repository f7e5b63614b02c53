//! Decides whether a name that one file uses refers to a particular symbol. The walk of `impact` follows only such
//! confirmed uses. An equal name alone is never enough.
//!
//! | symbol | the user must see its file (`FileVisibility`), and |
//! |---|---|
//! | at the top level | use the name bare, or behind the name of its module |
//! | a member of a type | name the type or a function that makes it; for a name like `open_file`, `Direct` is enough |
//! | a constructor, or a method such as `__len__` | use the type |

use std::collections::BTreeSet;

use redlatch_brain_model::{Extraction, ExtractionOutcome, Symbol, SymbolKind};

use crate::kinds::{self, FileRole, Language};
use crate::snapshot::FileId;
use crate::words::{fold, identifiers, is_compound};

/// Before `.`, `::` or `->`, these words mean the type around the use.
const OWN_TYPE: [&str; 5] = ["self", "Self", "this", "cls", "static"];

/// How a file sees another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FileVisibility {
    /// Only through a qualifier.
    None,
    /// It imports a package around the file, or the language has one global namespace.
    Indirect,
    /// It imports the file, or shares its package.
    Direct,
}

/// One version of a file.
pub(super) struct ParsedSource {
    /// `None` for a deleted file.
    pub(super) file: Option<FileId>,
    pub(super) path: String,
    pub(super) language: Option<Language>,
    pub(super) extraction: Extraction,
    lines: Vec<String>,
    /// The names of its module and of the packages around it, normalized by `fold`.
    modules: BTreeSet<String>,
    /// For each symbol, the index of the symbol that encloses it.
    parents: Vec<Option<usize>>,
    /// By symbol. `None` for a symbol that is no member.
    owning_types: Vec<Option<String>>,
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn last_word(text: &str) -> &str {
    &text[text.trim_end_matches(is_word).len()..]
}

/// The type for which a line of Rust begins an `impl` block: `B` for `impl<T> A<T> for b::B<T> where T: C {`.
fn impl_type(line: &str) -> Option<String> {
    let after_impl = line.trim_start().trim_start_matches("unsafe ").strip_prefix("impl")?;
    if !after_impl.starts_with([' ', '<']) {
        return None;
    }
    // Keep only the text outside angle brackets.
    let mut depth = 0;
    let mut outside = String::new();
    for letter in after_impl.replace("->", "").chars() {
        depth += i32::from(letter == '<') - i32::from(letter == '>');
        if depth == 0 {
            outside.push(letter);
        }
    }
    identifiers(outside.split('{').next()?).take_while(|it| *it != "where").last().map(str::to_owned)
}

impl ParsedSource {
    /// `package` is the name by which other crates import the file's crate.
    pub(super) fn new(
        file: Option<FileId>,
        path: &str,
        text: &str,
        extraction: Extraction,
        package: &str,
    ) -> ParsedSource {
        let symbols = &extraction.symbols;
        let mut parents = Vec::<Option<usize>>::new();
        for (at, symbol) in symbols.iter().enumerate() {
            // If two symbols have the same lines, the earlier one encloses the later only if it is a type or a module.
            let is_group = |outer: &Symbol| matches!(outer.kind, SymbolKind::Type | SymbolKind::Module);
            let is_around = |outer: &Symbol| {
                outer.lines.last >= symbol.lines.last && (outer.lines != symbol.lines || is_group(outer))
            };
            let mut earlier = std::iter::successors(at.checked_sub(1), |it| parents[*it]);
            parents.push(earlier.find(|it| is_around(&symbols[*it])));
        }
        let package_declarations =
            text.lines().filter_map(|line| line.strip_prefix("namespace ").or(line.strip_prefix("package ")));
        let modules = kinds::folder(path).split('/').chain([kinds::stem(path), package]);
        let mut source = ParsedSource {
            file,
            path: path.to_owned(),
            language: Language::of(path),
            lines: text.lines().map(str::to_owned).collect(),
            modules: modules
                .chain(package_declarations.flat_map(identifiers))
                .filter(|it| !it.is_empty())
                .map(fold)
                .collect(),
            extraction,
            parents,
            owning_types: Vec::new(),
        };
        source.owning_types = (0..source.parents.len()).map(|it| source.owning_type(it)).collect();
        source
    }

    pub(super) fn symbols(&self) -> &[Symbol] {
        &self.extraction.symbols
    }

    fn line(&self, number: u32) -> &str {
        self.lines.get((number as usize).wrapping_sub(1)).map_or("", String::as_str)
    }

    fn parent(&self, at: usize) -> Option<&Symbol> {
        self.parents[at].map(|it| &self.symbols()[it])
    }

    /// The name of the type of which the symbol `at` is a member, or `None` if it is no member.
    ///
    /// Usually this is the enclosing symbol. Go, Rust and C++ define methods outside their type, so there the name
    /// comes from the receiver, the `impl` line or the qualifier.
    fn owning_type(&self, at: usize) -> Option<String> {
        let symbol = &self.symbols()[at];
        let is_ruby = self.language == Some(Language::Ruby);
        let has_members = |parent: &&Symbol| matches!(parent.kind, SymbolKind::Type | SymbolKind::Constant) || is_ruby;
        let is_c_constant = self.language == Some(Language::C) && symbol.kind == SymbolKind::Constant;
        if let Some(parent) = self.parent(at).filter(has_members) {
            return (!is_c_constant).then(|| parent.name.clone());
        }
        match self.language? {
            Language::Go => {
                let receiver = symbol.signature.strip_prefix("func (")?.split([')', '[']).next()?;
                identifiers(receiver).last().map(str::to_owned)
            }
            Language::Rust => {
                // The `impl` is on the symbol's own line, or on the nearest line above it that is indented less.
                let indent = |line: &str| line.len() - line.trim_start().len();
                let first_line = self.line(symbol.lines.first);
                let above =
                    (1..symbol.lines.first).rev().take_while(|_| indent(first_line) > 0).map(|it| self.line(it));
                let mut outer = above
                    .filter(|line| indent(line) < indent(first_line) && !matches!(line.trim(), "" | "{" | "where"));
                impl_type(first_line).or_else(|| impl_type(outer.next()?))
            }
            Language::C => {
                let (before, _) = symbol.signature.split_once(&format!("::{}(", symbol.name))?;
                let generic = before.rsplit_once('<').filter(|_| before.ends_with('>'));
                Some(last_word(generic.map_or(before, |(name, _)| name)).to_owned())
            }
            _ => None,
        }
    }

    /// The index of the smallest symbol that contains a line.
    pub(super) fn symbol_at_line(&self, line: u32) -> Option<usize> {
        let last = self.symbols().partition_point(|it| it.lines.first <= line).checked_sub(1);
        std::iter::successors(last, |it| self.parents[*it]).find(|at| self.symbols()[*at].lines.contains(line))
    }

    /// The symbol whose name a caller writes to reach the symbol `at`. For a local symbol this is the outermost
    /// function around it. For a constructor or another implicitly called method it is the type. Otherwise it is `at`
    /// itself.
    pub(super) fn called_as(&self, at: usize) -> usize {
        let name = self.symbols()[at].name.as_str();
        let is_implicit = match self.language {
            Some(Language::Python) => name.starts_with("__") && name.ends_with("__"),
            Some(Language::Php) => name.starts_with("__"),
            Some(Language::Ruby) => name == "initialize",
            _ => name == "constructor",
        };
        let outer = std::iter::successors(self.parents[at], |it| self.parents[*it]);
        // Trust the nesting only after a clean parse: a syntax error can make one function seem to contain the next
        // ones.
        let is_exact = self.extraction.outcome == ExtractionOutcome::Ingested;
        let function =
            outer.filter(|outer_at| is_exact && self.symbols()[*outer_at].kind == SymbolKind::Function).last();
        function.or(self.parents[at].filter(|_| is_implicit)).unwrap_or(at)
    }

    /// Whether a symbol is a module that only groups other symbols. Many files can declare the same module, so its name
    /// is not followed. A Ruby module with methods is a mixin, and not a namespace.
    pub(super) fn is_namespace(&self, at: usize) -> bool {
        let symbol = &self.symbols()[at];
        let is_method =
            |member: usize| self.parents[member] == Some(at) && self.symbols()[member].kind == SymbolKind::Function;
        let is_mixin = || self.language == Some(Language::Ruby) && (at..self.parents.len()).any(is_method);
        symbol.kind == SymbolKind::Module && !is_mixin()
    }

    fn lines_with(&self, name: &str) -> &[u32] {
        let all = &self.extraction.references;
        all.binary_search_by(|it| it.name.as_str().cmp(name)).map_or(&[], |at| &all[at].lines)
    }

    /// The word before `.`, `::` or `->` at each occurrence of `name` in a line. It is `None` for a bare name, and an
    /// empty string if the name follows an expression, as in `f().name`.
    fn qualifiers<'a>(&'a self, line: u32, name: &'a str) -> impl Iterator<Item = Option<&'a str>> {
        let text = self.line(line);
        let sides = text.match_indices(name).map(move |(at, _)| (&text[..at], &text[at + name.len()..]));
        let whole_words = sides.filter(|(before, after)| !before.ends_with(is_word) && !after.starts_with(is_word));
        whole_words.map(|(before, _)| {
            let left = [".", "::", "->"].iter().find_map(|it| before.strip_suffix(it))?;
            let is_global = before.ends_with("::") && !left.ends_with(|letter| is_word(letter) || letter == '>');
            // The name in `..name` and in a global `::name` is bare.
            (!left.ends_with('.') && !is_global).then(|| last_word(left.trim_end_matches(['?', '!', '&'])))
        })
    }

    /// Whether this file sees the top-level `name` of `other` without an import of that very file.
    fn sees_indirectly(&self, other: &ParsedSource, name: &str) -> bool {
        let imports_package = |target: &str| {
            // `Some(module)` if the import has the form `module/name`.
            let module_of_name = target.strip_suffix(name).and_then(|it| it.strip_suffix('/'));
            let module = module_of_name.unwrap_or(target).trim_end_matches(".js").trim_end_matches("/index");
            let first = module.split('/').next().unwrap_or_default();
            let last = module.rsplit(['/', ':']).next();
            let is_around = |folder: String| folder.is_empty() || other.path.starts_with(&format!("{folder}/"));
            let is_local = matches!(first, "." | ".." | "crate" | "super" | "self");
            let is_its_module = |part: &str| other.modules.contains(&fold(part));
            let imports_name = || module_of_name.is_some() && (is_local || is_its_module(first));
            let imports_folder = || is_local && kinds::join(kinds::folder(&self.path), module).is_some_and(is_around);
            last.is_some_and(is_its_module) || imports_name() || matches!(module, "crate" | "super") || imports_folder()
        };
        let is_test = |source: &ParsedSource| FileRole::of(&source.path, "") == FileRole::Test;
        // Ruby and C have one global namespace, so every file sees every other, except that only tests see tests.
        let is_global =
            matches!(self.language, Some(Language::Ruby | Language::C)) && (is_test(self) || !is_test(other));
        let shares_package = self.has_packages() && kinds::folder(&self.path) == kinds::folder(&other.path);
        is_global || shares_package || self.extraction.imports.iter().any(|it| imports_package(&it.target))
    }

    /// Whether the files of one package see each other without an import.
    pub(super) fn has_packages(&self) -> bool {
        matches!(self.language, Some(Language::Go | Language::Java | Language::CSharp | Language::Php))
    }

    /// The lines of this file that use the symbol `at` of `other`, which may be this file. `is_linked` says that this
    /// file has a certain link to `other`, through an import or a shared package.
    pub(super) fn lines_using(&self, other: &ParsedSource, at: usize, is_linked: bool) -> Vec<u32> {
        let symbol = &other.symbols()[at];
        let owning_type = other.owning_types[at].as_deref();
        let name = symbol.name.as_str();
        let is_same = std::ptr::eq(self, other);
        let lines = self.lines_with(name);
        let is_static = other.language == Some(Language::C) && symbol.signature.starts_with("static ");
        let is_private = is_static && !is_linked && kinds::extension(&other.path).starts_with('c');
        if lines.is_empty() || self.language != other.language || is_private {
            return Vec::new();
        }
        let visibility = if is_linked {
            FileVisibility::Direct
        } else if self.sees_indirectly(other, owning_type.unwrap_or(name)) {
            FileVisibility::Indirect
        } else {
            FileVisibility::None
        };
        // A symbol of the same name in this file hides the symbol of `other`. C is an exception, because there a file
        // declares what another file defines.
        let hides = |(local, local_type): (&Symbol, &Option<String>)| {
            local.name == name && local_type.is_some() == owning_type.is_some()
        };
        let is_hidden =
            !is_same && self.language != Some(Language::C) && self.symbols().iter().zip(&self.owning_types).any(hides);
        let holds_type = owning_type.is_some_and(|type_name| self.may_hold_type(other, type_name, visibility));
        let is_meant = |line: u32, qualifier: Option<&str>| match (owning_type, qualifier) {
            (_, None) if is_hidden => false,
            // A top-level symbol, used by its bare name. Go allows that only within one package.
            (None, None) if self.language == Some(Language::Go) => {
                kinds::folder(&self.path) == kinds::folder(&other.path)
            }
            (None, None) => visibility > FileVisibility::None,
            (None, Some(qualifier)) => self.matches_qualifier(other, at, qualifier, visibility),
            // A member, used behind a value or a type.
            (Some(owning_type), Some(qualifier)) if !OWN_TYPE.contains(&qualifier) => {
                let is_other_type = self.language == Some(Language::Rust) && qualifier.starts_with(char::is_uppercase);
                (fold(qualifier) == fold(owning_type) && visibility > FileVisibility::None)
                    || (holds_type && (qualifier == owning_type || !is_other_type))
                    || (is_linked && is_compound(name))
            }
            // A member, used by its bare name or behind a word such as `self`.
            (Some(_), _) => {
                let is_inside = self
                    .symbol_at_line(line)
                    .is_some_and(|enclosing| self.owning_types[enclosing].as_deref() == owning_type);
                !is_hidden && (is_same || holds_type || is_inside || (is_linked && is_compound(name)))
            }
        };
        let has_use = |line: u32| self.qualifiers(line, name).any(|qualifier| is_meant(line, qualifier));
        lines.iter().copied().filter(|line| has_use(*line)).collect()
    }

    /// Whether `qualifier.name` in this file can refer to the top-level symbol `at` of `other`. Usually the qualifier
    /// must be the symbol's module, or an alias of that module.
    fn matches_qualifier(&self, other: &ParsedSource, at: usize, qualifier: &str, visibility: FileVisibility) -> bool {
        let symbol = &other.symbols()[at];
        let is_alias = || {
            let mut lines =
                self.extraction.imports.iter().map(|import| (self.line(import.line), kinds::file_name(&import.target)));
            lines.any(|(line, last)| {
                other.modules.contains(&fold(kinds::stem(last))) && identifiers(line).any(|it| it == qualifier)
            })
        };
        // An extension function of Kotlin is called on a value, so any qualifier is possible.
        let is_extension = symbol.signature.contains(&format!(".{}(", symbol.name));
        let needs_import = matches!(self.language, Some(Language::Go | Language::Python | Language::Script));
        (other.modules.contains(&fold(qualifier)) && (visibility > FileVisibility::None || !needs_import))
            || matches!(qualifier, "crate" | "super")
            || other.parent(at).is_some_and(|it| it.name == qualifier)
            || (visibility == FileVisibility::Direct && is_extension)
            || is_alias()
    }

    /// Whether this file may hold a value of `owning_type` from `other`. It may if it mentions the type, or uses a
    /// top-level symbol of `other` that mentions the type, such as a function that returns it.
    ///
    /// If this file does not see `other`, it must mention the type behind its module or behind `crate`.
    fn may_hold_type(&self, other: &ParsedSource, owning_type: &str, visibility: FileVisibility) -> bool {
        let mut qualifiers = self.lines_with(owning_type).iter().flat_map(|it| self.qualifiers(*it, owning_type));
        if visibility == FileVisibility::None {
            return qualifiers
                .flatten()
                .any(|qualifier| qualifier == "crate" || other.modules.contains(&fold(qualifier)));
        }
        let reopens = self.language == Some(Language::Ruby) && self.symbols().iter().any(|it| it.name == owning_type);
        let mut makers = other.lines_with(owning_type).iter().filter_map(|it| other.symbol_at_line(*it));
        qualifiers.next().is_some()
            || reopens
            || makers.any(|maker| {
                other.owning_types[maker].is_none() && !self.lines_with(&other.symbols()[maker].name).is_empty()
            })
    }
}
