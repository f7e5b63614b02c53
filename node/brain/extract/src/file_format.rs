//! Selects the parser for a file's format, and runs it in the calling process. The sandboxed child calls this code for
//! each file that it receives.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use redlatch_brain_model::{Extraction, ExtractionOutcome, Extractor, FILE_BYTES_MAX};

use crate::code::{self, Language};
use crate::process::{ParserProcess, TIMEOUT};
use crate::{bounds, json, markdown, office, pdf, text, xml};

/// Each format has one parser.
#[derive(Clone, Copy)]
pub(crate) enum FileFormat {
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

impl FileFormat {
    pub(crate) fn of(path: &str) -> FileFormat {
        let extension = path.rsplit_once('.').map_or("", |it| it.1);
        match extension.to_ascii_lowercase().as_str() {
            "rs" => FileFormat::Code(Language::Rust),
            "py" | "pyi" => FileFormat::Code(Language::Python),
            "go" => FileFormat::Code(Language::Go),
            "js" | "jsx" | "mjs" | "cjs" => FileFormat::Code(Language::JavaScript),
            "ts" | "mts" | "cts" => FileFormat::Code(Language::TypeScript),
            "tsx" => FileFormat::Code(Language::Tsx),
            "java" => FileFormat::Code(Language::Java),
            "c" => FileFormat::Code(Language::C),
            "h" => FileFormat::Header,
            "cc" | "cpp" | "cxx" | "hh" | "hpp" | "hxx" | "inl" | "ipp" | "tpp" => FileFormat::Code(Language::Cpp),
            "cs" => FileFormat::Code(Language::CSharp),
            "rb" | "rake" | "ru" => FileFormat::Code(Language::Ruby),
            "kt" | "kts" => FileFormat::Code(Language::Kotlin),
            "php" | "phtml" => FileFormat::Code(Language::Php),
            "md" | "markdown" | "mdx" => FileFormat::Markdown,
            "json" | "jsonc" => FileFormat::Json,
            "xml" | "xsd" | "xsl" | "xslt" | "svg" => FileFormat::Xml,
            "docx" | "docm" | "xlsx" | "xlsm" | "pptx" | "pptm" | "odt" | "ods" | "odp" => FileFormat::Office,
            "pdf" => FileFormat::Pdf(pdf::program()),
            _ if path.rsplit('/').next() == Some("Rakefile") => FileFormat::Code(Language::Ruby),
            _ => FileFormat::Text,
        }
    }

    /// The parser's name and version, which a snapshot stores with each file. Raise the version whenever the parser
    /// reads any file differently, so that the next ingest parses its files again.
    pub(crate) fn parser_version(self) -> &'static str {
        match self {
            FileFormat::Code(Language::Rust) => "rust/1",
            FileFormat::Code(Language::Python) => "python/1",
            FileFormat::Code(Language::Go) => "go/1",
            FileFormat::Code(Language::JavaScript) => "javascript/1",
            FileFormat::Code(Language::TypeScript) => "typescript/1",
            FileFormat::Code(Language::Tsx) => "tsx/1",
            FileFormat::Code(Language::Java) => "java/1",
            FileFormat::Code(Language::C) => "c/1",
            FileFormat::Code(Language::Cpp) => "cpp/1",
            FileFormat::Code(Language::CSharp) => "csharp/1",
            FileFormat::Code(Language::Ruby) => "ruby/1",
            FileFormat::Code(Language::Kotlin) => "kotlin/1",
            FileFormat::Code(Language::Php) => "php/1",
            FileFormat::Header => "header/1",
            FileFormat::Markdown => "markdown/1",
            FileFormat::Json => "json/1",
            FileFormat::Xml => "xml/1",
            FileFormat::Office => "office/1",
            FileFormat::Pdf(Some(_)) => "pdf/1",
            FileFormat::Pdf(None) => "pdf-unavailable/1",
            FileFormat::Text => "text/1",
        }
    }

    /// Reads a file. Without a sandbox around this call, the file must be trusted.
    pub(crate) fn read(self, bytes: &[u8]) -> io::Result<Extraction> {
        if let Some(extraction) = without_parser(bytes) {
            return Ok(extraction);
        }
        let extraction = match self {
            FileFormat::Pdf(program) => {
                pdf::read(program, bytes, |path| ParserProcess::start(pdf::command(path), TIMEOUT))?
            }
            FileFormat::Office => office::read(bytes),
            _ => match text::decode(bytes) {
                None => Extraction::empty(ExtractionOutcome::Unsupported, "binary"),
                Some(Cow::Borrowed(text)) => self.read_text(text),
                // The text was converted, so the extraction must include it: its line numbers refer to this text.
                Some(Cow::Owned(text)) => {
                    let parsed = self.read_text(&text);
                    Extraction { text: Some(text), ..parsed }
                }
            },
        };
        Ok(bounds::apply(extraction, bytes))
    }

    fn read_text(self, text: &str) -> Extraction {
        match (self, text::generated_reason(text)) {
            // Markdown is parsed even if it is generated, because links point to the headings of generated pages too.
            (FileFormat::Markdown, _) => markdown::read(text),
            (_, Some(reason)) => Extraction::empty(ExtractionOutcome::Degraded, reason),
            (FileFormat::Code(language), None) => code::read(language, text),
            (FileFormat::Header, None) => code::read(header_language(text), text),
            (FileFormat::Json, None) => json::read(text),
            (FileFormat::Xml, None) => xml::read(text),
            _ => Extraction::empty(
                ExtractionOutcome::Degraded,
                "words without structure: no parser knows this kind of file",
            ),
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
        return Some(Extraction::empty(ExtractionOutcome::Ingested, "empty"));
    }
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Some(Extraction::empty(
            ExtractionOutcome::Unsupported,
            format!("too large: more than {} MiB", FILE_BYTES_MAX >> 20),
        ));
    }
    text::unreadable_reason(bytes).map(|reason| Extraction::empty(ExtractionOutcome::Unsupported, reason))
}

/// Reads files in the calling process, without a sandbox. It is for tests and trusted files.
#[derive(Clone, Copy, Debug, Default)]
pub struct InProcessExtractor;

impl Extractor for InProcessExtractor {
    fn provider(&self, path: &str) -> &'static str {
        FileFormat::of(path).parser_version()
    }

    fn extract(&self, path: &str, bytes: &[u8]) -> io::Result<Extraction> {
        FileFormat::of(path).read(bytes)
    }
}

/// Runs only tree-sitter on a file, in the calling process, as the baseline of a benchmark. Returns whether it built a tree.
pub fn parse_only(path: &str, bytes: &[u8]) -> bool {
    match FileFormat::of(path) {
        FileFormat::Code(language) => code::parse(language, bytes).is_ok(),
        FileFormat::Header => code::parse(header_language(&String::from_utf8_lossy(bytes)), bytes).is_ok(),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
