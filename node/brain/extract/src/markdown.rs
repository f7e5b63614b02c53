//! Reads the sections of Markdown, and the links, paths and symbols that it cites.

use pulldown_cmark::{Event, LinkType, Options, Parser, Tag, TagEnd};
use redlatch_brain_model::{Citation, CitationKind, Extraction, ExtractionOutcome};

use crate::bounds::{self, DocumentOutline};
use crate::text::LineFinder;

/// The extensions that make inline code such as `a.b` a file name. With any other ending, `b` is a member of `a`.
const EXTENSIONS: &str = "c cc cfg cjs conf cpp css csv go h hpp html ini java js json jsx lock md mjs pdf png proto py rb \
    rs rst sh sql svg toml ts tsx txt xml yaml yml";

pub(crate) fn read(text: &str) -> Extraction {
    let options = Options::ENABLE_TABLES | Options::ENABLE_FOOTNOTES | Options::ENABLE_YAML_STYLE_METADATA_BLOCKS;
    let mut extraction = Extraction::empty(ExtractionOutcome::Ingested, "parsed");
    let mut lines = LineFinder::new(text);
    let mut outline = DocumentOutline::default();
    // While inside a heading: its line, and its text so far.
    let mut heading: Option<(u32, String)> = None;
    for (event, range) in Parser::new_ext(text, options).into_offset_iter() {
        match (&event, &mut heading) {
            (Event::Text(part) | Event::Code(part), Some((_, name))) => name.push_str(part),
            (Event::SoftBreak | Event::HardBreak, Some((_, name))) => name.push(' '),
            (Event::Start(Tag::Heading { .. }), _) => heading = Some((lines.line(range.start), String::new())),
            (Event::End(TagEnd::Heading(level)), Some((line, name))) => {
                outline.begin(*level as u8, name, *line);
                heading = None;
            }
            _ => {}
        }
        let cited = match &event {
            Event::Code(code) => kind_of_code(code).map(|kind| (kind, code)),
            Event::Start(Tag::Link { link_type, dest_url, .. } | Tag::Image { link_type, dest_url, .. }) => {
                (*link_type != LinkType::Email && is_local(dest_url)).then_some((CitationKind::Link, dest_url))
            }
            _ => None,
        };
        if let Some((kind, text)) = cited {
            bounds::push(
                &mut extraction.citations,
                Citation { kind, text: text.to_string(), line: lines.line(range.start) },
            );
        }
    }
    extraction.symbols = outline.into_sections();
    extraction
}

fn is_local(target: &str) -> bool {
    let has_scheme = target.split(['/', '#', '?']).next().is_some_and(|it| it.contains(':'));
    !target.is_empty() && !has_scheme && !target.starts_with("//")
}

/// Whether a piece of inline code cites a path or a symbol. Returns `None` if it looks like neither. A plain word gives
/// `None` too, because it is just as often a command or a value.
fn kind_of_code(code: &str) -> Option<CitationKind> {
    let is_path_like = code.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter))
        && code.contains(char::is_alphabetic);
    let has_extension = code.rsplit_once('.').is_some_and(|(stem, ending)| {
        !stem.is_empty() && EXTENSIONS.split(' ').any(|it| it.eq_ignore_ascii_case(ending))
    });
    if is_path_like && (code.contains('/') || has_extension) {
        // An absolute path or a command-line option is not a file of the repository.
        return (!code.starts_with(['/', '-'])).then_some(CitationKind::Path);
    }
    let name = code.trim_end_matches("()").trim_end_matches('!');
    let is_identifier = |part: &str| {
        part.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && part.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
    };
    let is_name = name.split("::").flat_map(|it| it.split('.')).all(is_identifier);
    let has_both_cases = name.contains(char::is_uppercase) && name.contains(char::is_lowercase);
    let is_call_or_macro = name.len() < code.len();
    let looks_like_code = is_call_or_macro || name.contains(['_', ':']) || has_both_cases;
    (is_name && looks_like_code).then_some(CitationKind::Symbol)
}
