//! Syntax colours for a diff: finds the keywords, strings, numbers and comments of a line. Returns only CSS classes,
//! so the colouring cannot change the text.
//!
//! Each line is read alone, because a hunk can begin inside a string. As a result, one line cannot make another line
//! look like a comment.

use hl_lite::{Kind, Lang};

/// A longer line has no colours, so that no lexer nests deeply.
const LINE_BYTES_MAX: usize = 400;
/// After this many coloured bytes, the remaining lines of the same HTTP response have no colours.
const BYTES_MAX: usize = 128 << 10;
/// File extensions that `hl_lite` does not know. These files are coloured as TypeScript, which has the same comments
/// and strings, and many of the same keywords.
const LIKE_TYPESCRIPT: [&str; 12] = ["mts", "cts", "c", "h", "cc", "cpp", "hpp", "cs", "go", "java", "kt", "swift"];

/// Colours the lines of one HTTP response.
#[derive(Default)]
pub(super) struct SyntaxHighlighter {
    language: Option<Lang>,
    bytes_read: usize,
}

impl SyntaxHighlighter {
    /// Chooses the language of the next lines by the extension of their file.
    pub(super) fn begin_file(&mut self, path: &[u8]) {
        let path = String::from_utf8_lossy(path);
        let is_like_typescript = path.rsplit_once('.').is_some_and(|(_, it)| LIKE_TYPESCRIPT.contains(&it));
        self.language = Lang::from_path(&path).or(is_like_typescript.then_some(Lang::TypeScript));
    }

    /// The CSS class of each byte. Empty if the line has no colours.
    pub(super) fn classes(&mut self, line: &[u8]) -> Vec<Option<&'static str>> {
        let fits = line.len() <= LINE_BYTES_MAX && self.bytes_read < BYTES_MAX;
        let Some(language) = self.language.filter(|_| fits) else {
            return Vec::new();
        };
        self.bytes_read += line.len();
        // Replace each non-ASCII byte by `x`, because a line need not be UTF-8, and each byte must keep its position.
        let ascii = String::from_iter(line.iter().map(|byte| if byte.is_ascii() { char::from(*byte) } else { 'x' }));
        let spans = hl_lite::highlight(language, &ascii);
        spans.iter().flat_map(|span| std::iter::repeat_n(class(span.kind), span.text.len())).collect()
    }
}

fn class(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Keyword | Kind::Tag => Some("keyword"),
        Kind::String => Some("string"),
        Kind::Number | Kind::Constant => Some("constant"),
        Kind::Comment => Some("comment"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_language_gives_one_class_for_each_byte() {
        let (mut syntax, line) = (SyntaxHighlighter::default(), Vec::from_iter(0..=u8::MAX));
        let extensions = "rs sh css dockerfile html js json md py toml ts yml go";
        for extension in extensions.split(' ') {
            syntax.begin_file(format!("a.{extension}").as_bytes());
            assert_eq!(syntax.classes(&line).len(), line.len(), "{extension}");
        }
    }

    #[test]
    fn leaves_long_lines_and_the_rest_of_a_large_answer_plain() {
        let mut syntax = SyntaxHighlighter { bytes_read: BYTES_MAX - 1, language: None };
        syntax.begin_file(b"a.py");
        assert!(syntax.classes(&[b'#'; LINE_BYTES_MAX + 1]).is_empty());
        assert_eq!(syntax.classes(b"#"), [Some("comment")]);
        syntax.begin_file(b"b.py");
        assert!(syntax.classes(b"#").is_empty());
    }
}
