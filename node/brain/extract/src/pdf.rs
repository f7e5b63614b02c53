//! Reads the text of a PDF with poppler's `pdftotext`. Each page is a section.

use std::io;
use std::path::Path;
use std::process::Command;

use redlatch_brain_model::{Extraction, ExtractionOutcome};

use crate::bounds::{self, DocumentOutline, TEXT_BYTES_MAX, line_after};
use crate::process::{ConversionOutput, ParserProcess};

/// Where to look for `pdftotext`. `PATH` is not searched, because it may lead into the repository.
const PROGRAMS: [&str; 3] = ["/usr/bin/pdftotext", "/usr/local/bin/pdftotext", "/opt/homebrew/bin/pdftotext"];
/// Exit codes of `pdftotext`.
const CANNOT_OPEN: i32 = 1;
const NOT_PERMITTED: i32 = 3;

/// The path of `pdftotext`, or `None` if it is not installed.
pub(crate) fn program() -> Option<&'static Path> {
    PROGRAMS.into_iter().map(Path::new).find(|it| it.is_file())
}

/// The command that reads a PDF from standard input, and writes its text to standard output.
pub(crate) fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.args(["-enc", "UTF-8", "-eol", "unix", "-", "-"]).env_clear();
    command
}

/// Reads a PDF with the process that `start` returns, which runs [`command`].
pub(crate) fn read(
    program: Option<&Path>,
    bytes: &[u8],
    start: impl FnOnce(&Path) -> io::Result<ParserProcess>,
) -> io::Result<Extraction> {
    let Some(program) = program else {
        return Ok(Extraction::empty(
            ExtractionOutcome::Unsupported,
            "pdftotext is not installed: install the package poppler-utils",
        ));
    };
    let mut process = start(program)?;
    let ConversionOutput { stdout, status } = match process.convert(bytes, TEXT_BYTES_MAX) {
        Ok(ended) => ended,
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
            return Ok(bounds::too_much_text());
        }
        Err(error) => return Ok(process.failure(&error)),
    };
    let stderr = process.stderr_text();
    Ok(match status.code() {
        Some(0) => extract_pages(&String::from_utf8_lossy(&stdout), stderr.contains("Syntax Error")),
        Some(CANNOT_OPEN) if stderr.contains("password") || stderr.contains("security handler") => {
            Extraction::empty(ExtractionOutcome::Unsupported, "encrypted")
        }
        Some(NOT_PERMITTED) => {
            Extraction::empty(ExtractionOutcome::Unsupported, "encrypted: its text may not be copied")
        }
        Some(CANNOT_OPEN) => Extraction::empty(ExtractionOutcome::Failed, "corrupt: pdftotext cannot open it"),
        _ => Extraction::empty(ExtractionOutcome::Failed, format!("pdftotext failed ({status})")),
    })
}

/// Builds the extraction from the output of `pdftotext`. `is_damaged` says that the program reported syntax errors.
fn extract_pages(output: &str, is_damaged: bool) -> Extraction {
    let mut text = String::new();
    let mut line_count = 0;
    let mut outline = DocumentOutline::default();
    // A form feed ends each page.
    for (number, page) in output.split('\u{c}').map(str::trim).enumerate().filter(|(_, page)| !page.is_empty()) {
        outline.begin(1, &format!("Page {}", number + 1), line_after(line_count));
        for line in page.lines() {
            text.extend([line, "\n"]);
            line_count += 1;
        }
    }
    let (outcome, reason) = match (text.is_empty(), is_damaged) {
        (true, true) => (ExtractionOutcome::Failed, "corrupt: pdftotext finds errors and no text"),
        (true, false) => (ExtractionOutcome::Unsupported, "the document has no text: it may be a scan"),
        (false, true) => (ExtractionOutcome::Degraded, "syntax errors: some text may be missing"),
        (false, false) => (ExtractionOutcome::Ingested, "parsed"),
    };
    Extraction { text: Some(text), symbols: outline.into_sections(), ..Extraction::empty(outcome, reason) }
}
