//! Extracts the definitions, used names and imports of a source file. Tree-sitter parses the file once, and the module
//! `walk` collects everything in one pass over the syntax tree.

mod cpp;
mod grammar;
mod imports;
mod roles;
mod walk;

use std::ops::ControlFlow;

use redlatch_brain_model::{Extraction, ExtractionOutcome};
use tree_sitter::{ParseOptions, ParseState, Parser, Tree};

use crate::bounds::line_after;
pub(crate) use cpp::is_cpp;
pub(crate) use grammar::Language;

/// A tree needs up to 300 times the memory of its source.
const SOURCE_BYTES_MAX: usize = 4 << 20;
/// Limits the work of a parse. Tree-sitter reports progress after every 100 steps, so one report for every 5 bytes
/// allows 20 steps for each byte. Ordinary code needs about one step for each byte.
const BYTES_PER_REPORT: usize = 5;
const REPORTS_MIN: usize = 1000;

/// Builds the syntax tree, or returns the reason for giving up. The work is limited in steps and not in time, so that
/// the result is the same on every machine.
pub(crate) fn parse(language: Language, source: &[u8]) -> Result<Tree, String> {
    if source.len() > SOURCE_BYTES_MAX {
        return Err(format!("the code has more than {} MiB", SOURCE_BYTES_MAX >> 20));
    }
    parse_within(language, source, REPORTS_MIN + source.len() / BYTES_PER_REPORT)
}

fn parse_within(language: Language, source: &[u8], mut reports_left: usize) -> Result<Tree, String> {
    let mut parser = Parser::new();
    parser.set_language(&language.grammar()).map_err(|error| error.to_string())?;
    let mut count_report = |_: &ParseState| {
        reports_left = reports_left.saturating_sub(1);
        if reports_left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let options = ParseOptions::new().progress_callback(&mut count_report);
    let tree = parser.parse_with_options(&mut |at, _| source.get(at..).unwrap_or_default(), None, Some(options));
    tree.ok_or_else(|| "parsing takes too many steps".to_owned())
}

pub(crate) fn read(language: Language, text: &str) -> Extraction {
    // Some macros of C++ confuse the parser. They are blanked out for the parse, and still recorded as used names.
    let blanked = (language == Language::Cpp).then(|| cpp::blank_annotations(text));
    let tree = match parse(language, blanked.as_ref().map_or(text.as_bytes(), |it| it.bytes.as_slice())) {
        Ok(tree) => tree,
        Err(reason) => {
            return Extraction::empty(ExtractionOutcome::Degraded, format!("words without structure: {reason}"));
        }
    };
    let blanked_macros = blanked.map(|it| it.macros).unwrap_or_default();
    let mut extraction = walk::read(language, &tree, text, blanked_macros);
    if tree.root_node().has_error() {
        extraction.outcome = ExtractionOutcome::Degraded;
        extraction.reason = format!("syntax error on line {}", first_error_line(&tree));
    }
    extraction
}

/// Descends into the first child with an error, until no child has an error.
fn first_error_line(tree: &Tree) -> u32 {
    let mut cursor = tree.walk();
    loop {
        let line = line_after(cursor.node().start_position().row);
        if !cursor.goto_first_child() {
            return line;
        }
        while !cursor.node().has_error() {
            if !cursor.goto_next_sibling() {
                return line;
            }
        }
    }
}

#[cfg(test)]
mod tests;
