//! What a parser reads from one file: its definitions, used names, imports and citations. The brain builds its graph of
//! a repository from these.

use minicbor::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A larger file is not read.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// How much of a file the brain has understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[cbor(index_only)]
#[serde(rename = "Outcome", rename_all = "UPPERCASE")]
pub enum ExtractionOutcome {
    /// Read completely.
    #[n(0)]
    Ingested,
    /// Partly usable: syntax errors, or words without structure.
    #[n(1)]
    Degraded,
    /// No provider, binary, encrypted, too large, a link or a submodule.
    #[n(2)]
    Unsupported,
    /// Corrupt, or the provider has crashed or timed out. Nothing enters the graph.
    #[n(3)]
    Failed,
}

impl ExtractionOutcome {
    /// Whether the file's content is in the graph.
    pub fn is_read(self) -> bool {
        self <= ExtractionOutcome::Degraded
    }
}

/// A range of lines. The first line of a file is 1, and both ends belong to the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Lines {
    /// The first line.
    #[n(0)]
    pub first: u32,
    /// The last line.
    #[n(1)]
    pub last: u32,
}

impl Lines {
    /// Whether `line` is in the range.
    pub fn contains(self, line: u32) -> bool {
        (self.first..=self.last).contains(&line)
    }

    /// Whether both ranges share a line.
    pub fn overlaps(self, other: Lines) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// What a symbol is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SymbolKind {
    /// A function, method or macro.
    #[n(0)]
    Function,
    /// A class, struct, enum, trait, interface or alias.
    #[n(1)]
    Type,
    /// A module or namespace.
    #[n(2)]
    Module,
    /// A constant, a variant of an enum, or a variable at the top level.
    #[n(3)]
    Constant,
    /// A part of a document: a heading with its text, a page, a sheet, a slide, or a top-level key or element.
    #[n(4)]
    Section,
}

/// Something that a file defines.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Symbol {
    /// Its own name, without a module or class.
    #[n(0)]
    pub name: String,
    /// What it is.
    #[n(1)]
    pub kind: SymbolKind,
    /// The whole definition.
    #[n(2)]
    pub lines: Lines,
    /// The start of the definition on one line, at most 200 bytes.
    #[n(3)]
    pub signature: String,
}

/// The uses of one name in a file: calls, types, macros, constants and imported names.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reference {
    /// The last part of the name: `c` for `a::b::c()` and for `a.b.c()`.
    #[n(0)]
    pub name: String,
    /// The lines with a use, ascending.
    #[n(1)]
    pub lines: Vec<u32>,
}

/// An import, include or `mod` declaration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Import {
    /// The target, with `/` between its parts. A target that is relative to the file's folder begins with `./` or `../`.
    #[n(0)]
    pub target: String,
    /// Its line.
    #[n(1)]
    pub line: u32,
}

/// How a document cites something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum CitationKind {
    /// The target of a link or picture without a scheme, with its fragment.
    #[n(0)]
    Link,
    /// Inline code that looks like a path.
    #[n(1)]
    Path,
    /// Inline code that looks like a name in a program, such as `Client::open` or `read_file()`.
    #[n(2)]
    Symbol,
}

/// A link, path or symbol in a document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Citation {
    /// What it looks like.
    #[n(0)]
    pub kind: CitationKind,
    /// The text as written.
    #[n(1)]
    pub text: String,
    /// Its line.
    #[n(2)]
    pub line: u32,
}

/// What a parser has read from one file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Extraction {
    /// How much was understood.
    #[n(0)]
    pub outcome: ExtractionOutcome,
    /// Why, for people.
    #[n(1)]
    pub reason: String,
    /// The text, if it differs from the file's bytes: that of a PDF, of an Office file or of another encoding. All line
    /// numbers then refer to this text.
    #[n(2)]
    pub text: Option<String>,
    /// Definitions and sections, by their first line.
    #[n(3)]
    pub symbols: Vec<Symbol>,
    /// Used names, sorted by name.
    #[n(4)]
    pub references: Vec<Reference>,
    /// Imports, by line.
    #[n(5)]
    pub imports: Vec<Import>,
    /// What a document cites, by line.
    #[n(6)]
    pub citations: Vec<Citation>,
}

impl Extraction {
    /// An extraction without content.
    pub fn empty(outcome: ExtractionOutcome, reason: impl Into<String>) -> Extraction {
        Extraction {
            outcome,
            reason: reason.into(),
            text: None,
            symbols: Vec::new(),
            references: Vec::new(),
            imports: Vec::new(),
            citations: Vec::new(),
        }
    }
}

/// Reads files. Several threads may call it at once.
pub trait Extractor: Sync {
    /// The name and version of the parser for a path, such as `rust/1`. The same parser and the same bytes give the
    /// same extraction.
    fn provider(&self, path: &str) -> &'static str;

    /// Reads one file. A parser that crashes or times out gives the outcome [`ExtractionOutcome::Failed`].
    ///
    /// # Errors
    /// If no file can be read, for example because the parser's process does not start.
    fn extract(&self, path: &str, bytes: &[u8]) -> std::io::Result<Extraction>;
}
