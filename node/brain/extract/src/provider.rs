//! Selects the *provider* of a file, which is the parser for its format, and runs that parser in the calling process.
//! The sandboxed child calls this code for each file that it receives.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use redlatch_brain_model::{Extraction, Extractor, FILE_BYTES_MAX, Outcome};

use crate::code::{self, Language};
use crate::process::{Process, TIMEOUT};
use crate::{bounds, json, markdown, office, pdf, text, xml};

/// The parser that reads a file.
#[derive(Clone, Copy)]
pub(crate) enum Provider {
    Code(Language),
    /// A `.h` file, whose content decides whether it is C or C++.
    Header,
    Markdown,
    Json,
    Xml,
    Office,
    /// With the path of `pdftotext`, if it is installed.
    Pdf(Option<&'static Path>),
    Text,
}

impl Provider {
    pub(crate) fn of(path: &str) -> Provider {
        let extension = path.rsplit_once('.').map_or("", |it| it.1);
        match extension.to_ascii_lowercase().as_str() {
            "rs" => Provider::Code(Language::Rust),
            "py" | "pyi" => Provider::Code(Language::Python),
            "go" => Provider::Code(Language::Go),
            "js" | "jsx" | "mjs" | "cjs" => Provider::Code(Language::JavaScript),
            "ts" | "mts" | "cts" => Provider::Code(Language::TypeScript),
            "tsx" => Provider::Code(Language::Tsx),
            "java" => Provider::Code(Language::Java),
            "c" => Provider::Code(Language::C),
            "h" => Provider::Header,
            "cc" | "cpp" | "cxx" | "hh" | "hpp" | "hxx" | "inl" | "ipp" | "tpp" => Provider::Code(Language::Cpp),
            "cs" => Provider::Code(Language::CSharp),
            "rb" | "rake" | "ru" => Provider::Code(Language::Ruby),
            "kt" | "kts" => Provider::Code(Language::Kotlin),
            "php" | "phtml" => Provider::Code(Language::Php),
            "md" | "markdown" | "mdx" => Provider::Markdown,
            "json" | "jsonc" => Provider::Json,
            "xml" | "xsd" | "xsl" | "xslt" | "svg" => Provider::Xml,
            "docx" | "docm" | "xlsx" | "xlsm" | "pptx" | "pptm" | "odt" | "ods" | "odp" => Provider::Office,
            "pdf" => Provider::Pdf(pdf::program()),
            _ if path.rsplit('/').next() == Some("Rakefile") => Provider::Code(Language::Ruby),
            _ => Provider::Text,
        }
    }

    /// The provider's name and version, which a snapshot stores with each file. Raise the version whenever the provider
    /// reads any file differently, so that the next ingest parses its files again.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Provider::Code(Language::Rust) => "rust/1",
            Provider::Code(Language::Python) => "python/1",
            Provider::Code(Language::Go) => "go/1",
            Provider::Code(Language::JavaScript) => "javascript/1",
            Provider::Code(Language::TypeScript) => "typescript/1",
            Provider::Code(Language::Tsx) => "tsx/1",
            Provider::Code(Language::Java) => "java/1",
            Provider::Code(Language::C) => "c/1",
            Provider::Code(Language::Cpp) => "cpp/1",
            Provider::Code(Language::CSharp) => "csharp/1",
            Provider::Code(Language::Ruby) => "ruby/1",
            Provider::Code(Language::Kotlin) => "kotlin/1",
            Provider::Code(Language::Php) => "php/1",
            Provider::Header => "header/1",
            Provider::Markdown => "markdown/1",
            Provider::Json => "json/1",
            Provider::Xml => "xml/1",
            Provider::Office => "office/1",
            Provider::Pdf(Some(_)) => "pdf/1",
            Provider::Pdf(None) => "pdf-unavailable/1",
            Provider::Text => "text/1",
        }
    }

    /// Reads a file. Without a sandbox around this call, the file must be trusted.
    pub(crate) fn read(self, bytes: &[u8]) -> io::Result<Extraction> {
        if let Some(extraction) = without_parser(bytes) {
            return Ok(extraction);
        }
        let extraction = match self {
            Provider::Pdf(program) => pdf::read(program, bytes, |it| Process::start(pdf::command(it), TIMEOUT))?,
            Provider::Office => office::read(bytes),
            _ => match text::decode(bytes) {
                None => Extraction::empty(Outcome::Unsupported, "binary"),
                Some(Cow::Borrowed(text)) => self.read_text(text),
                // The text was converted, so the extraction must carry it: its line numbers refer to this text.
                Some(Cow::Owned(text)) => {
                    let parsed = self.read_text(&text);
                    Extraction { text: Some(text), ..parsed }
                }
            },
        };
        Ok(bounds::apply(extraction, bytes))
    }

    fn read_text(self, text: &str) -> Extraction {
        match (self, text::machine_made(text)) {
            // Markdown is parsed even if it is generated, because links point to the headings of generated pages too.
            (Provider::Markdown, _) => markdown::read(text),
            (_, Some(reason)) => Extraction::empty(Outcome::Degraded, reason),
            (Provider::Code(language), None) => code::read(language, text),
            (Provider::Header, None) => code::read(header_language(text), text),
            (Provider::Json, None) => json::read(text),
            (Provider::Xml, None) => xml::read(text),
            _ => Extraction::empty(Outcome::Degraded, "words without structure: no parser knows this kind of file"),
        }
    }
}

fn header_language(text: &str) -> Language {
    if code::is_cpp(text) { Language::Cpp } else { Language::C }
}

/// The extraction of a file that needs no parser, because it is empty, too large, encrypted or a Git LFS pointer.
/// Returns `None` for any other file.
pub(crate) fn without_parser(bytes: &[u8]) -> Option<Extraction> {
    if bytes.is_empty() {
        return Some(Extraction::empty(Outcome::Ingested, "empty"));
    }
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Some(Extraction::empty(
            Outcome::Unsupported,
            format!("too large: more than {} MiB", FILE_BYTES_MAX >> 20),
        ));
    }
    text::placeholder(bytes).map(|reason| Extraction::empty(Outcome::Unsupported, reason))
}

/// Reads files in the calling process, without a sandbox. It is for tests and trusted files.
#[derive(Clone, Copy, Debug, Default)]
pub struct InProcess;

impl Extractor for InProcess {
    fn provider(&self, path: &str) -> &'static str {
        Provider::of(path).name()
    }

    fn extract(&self, path: &str, bytes: &[u8]) -> io::Result<Extraction> {
        Provider::of(path).read(bytes)
    }
}

/// Runs only tree-sitter on a file, in the calling process, as the baseline of a benchmark. Returns whether it built a tree.
pub fn parse_only(path: &str, bytes: &[u8]) -> bool {
    match Provider::of(path) {
        Provider::Code(language) => code::parse(language, bytes).is_ok(),
        Provider::Header => code::parse(header_language(&String::from_utf8_lossy(bytes)), bytes).is_ok(),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
