//! Good, bad, corrupt and encrypted samples of each format.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed};
use redlatch_brain_model::ExtractionOutcome::{self, Degraded, Failed, Ingested, Unsupported};
use redlatch_brain_model::{Extractor, FILE_BYTES_MAX};

use super::{FileFormat, InProcessExtractor};
use crate::bounds::ITEMS_MAX;
use crate::samples::{self, outline, page, pdf, read};

#[track_caller]
fn expect(path: &str, bytes: impl AsRef<[u8]>, outcome: ExtractionOutcome, reason: &str) {
    let read = read(path, bytes);
    assert!(read.outcome == outcome && read.reason.starts_with(reason), "{path}: {:?}, {}", read.outcome, read.reason);
    assert!(outcome.is_read() || (read.text.is_none() && read.symbols.is_empty()));
}

#[track_caller]
fn expect_document(path: &str, bytes: impl AsRef<[u8]>, text: Option<&str>, sections: &str) {
    let read = read(path, bytes);
    assert_eq!(
        (read.outcome, read.text.as_deref(), outline(&read).as_str()),
        (Ingested, text, sections),
        "{}",
        read.reason
    );
}

fn texts() -> Vec<(&'static str, &'static str)> {
    [&samples::CODE[..], &[("a.md", samples::MARKDOWN), ("a.json", samples::JSON), ("a.xml", samples::XML)]].concat()
}

#[test]
fn reads_the_sections_and_citations_of_markdown() {
    expect_document(
        "a.md",
        samples::MARKDOWN,
        None,
        "Section The Shop guide 4-11, Section Prices 6-11, Section Länder 12-13",
    );
    let cited = read("a.md", samples::MARKDOWN).citations;
    let cited: Vec<_> = cited.iter().map(|it| format!("{:?} {} {}", it.kind, it.text, it.line)).collect();
    assert_eq!(
        cited.join(", "),
        "Symbol Shop 4, Link ../a.md#top 5, Link map.png 5, Link #prices 5, Path src/shop.rs 7, Path Cargo.toml 7, \
         Symbol Shop::open 7, Symbol total() 7, Symbol MAX_PRICE 7"
    );
}

#[test]
fn reads_the_top_level_of_json_and_xml() {
    expect_document("a.json", samples::JSON, None, "Section name 2-2, Section scripts 3-5, Section läst 6-6");
    expect_document("a.xml", samples::XML, None, "Section project 2-7, Section a & b 3-5, Section empty 6-6");
}

#[test]
fn broken_json_and_xml_keep_their_sections() {
    for (path, text, line, sections) in [
        ("a.json", "{\n// \"no\": {\n\"a\": 1, /* \"b\": */\n\"c\": [", 2, "Section a 3-3, Section c 4-4"),
        ("a.xml", "<a>\n<b></c>\n</a>", 2, "Section a 1-3, Section b 2-3"),
        ("a.xml", "<a>\ncut", 2, "Section a 1-2"),
    ] {
        expect(path, text, Degraded, &format!("syntax error on line {line}"));
        assert_eq!(outline(&read(path, text)), sections);
    }
}

#[test]
fn xml_entities_are_not_expanded() {
    let entities: String = (1..30).map(|it| format!("<!ENTITY e{it} \"&e{0};&e{0};&e{0};\">\n", it - 1)).collect();
    let text = format!("<!DOCTYPE a [<!ENTITY e0 \"ha\">\n{entities}]>\n<a name=\"&e29;\">&e29;</a>\n");
    expect("a.xml", &text, Degraded, "its entities are not expanded");
    assert_eq!(outline(&read("a.xml", &text)), "Section &e29; 32-32");
}

#[test]
fn reads_office_and_open_document_files() {
    expect_document("a.docx", samples::docx(), Some("Prices\nTea & cake\nA note\n"), "Section Prices 1-3");
    let cells = r#"<c t="s"><v>0</v></c><c><f>A1</f><v>12</v></c><c t="inlineStr"><is><t>kg</t></is></c>"#;
    expect_document("a.xlsx", samples::xlsx("tea", cells), Some("Stock\ntea\t12\tkg\n"), "Section Stock 1-2");
    let slides = "Slide 1\nWelcome\nSlide 2\nThanks\n";
    expect_document("a.pptx", samples::pptx(), Some(slides), "Section Slide 1 1-2, Section Slide 2 3-4");
    for (path, content, text) in [
        ("a.odt", r#"<o><t:h t:outline-level="2">Tea</t:h><t:p>a<t:s/>b</t:p></o>"#, "Tea\na b\n"),
        (
            "a.ods",
            r#"<spreadsheet><table t:name="Tea"><table-row><p>a</p><p>b</p></table-row></table></spreadsheet>"#,
            "Tea\na\tb\n",
        ),
        ("a.odp", r#"<d:page d:name="Tea"><t:p>a</t:p></d:page>"#, "Tea\na\n"),
    ] {
        expect_document(path, samples::open_document("<m/>", content), Some(text), "Section Tea 1-2");
    }
}

#[test]
fn a_corrupt_office_file_fails() {
    for (path, good) in [("a.docx", samples::docx()), ("a.xlsx", samples::xlsx("a", "")), ("a.pptx", samples::pptx())] {
        expect(path, &good[..good.len() / 2], Failed, "corrupt: not a zip archive");
        let mut damaged = good;
        damaged[60] ^= 0xff;
        expect(path, damaged, Failed, "corrupt");
    }
    expect("a.docx", samples::zip(&[("other", "a")]), Failed, "corrupt: the archive holds no document");
    expect(
        "a.docx",
        samples::zip(&[("word/document.xml", "<p><t>a</p>")]),
        Failed,
        "corrupt: word/document.xml has a syntax",
    );
    expect("a.xlsx", samples::xlsx("a", r#"<c t="s"><v>1</v></c>"#), Failed, "corrupt: xl/worksheets/one.xml refers");
    expect("a.docx", samples::zip(&[("word/document.xml", "<p/>")]), Unsupported, "the document has no text");
}

#[test]
fn an_encrypted_file_is_unsupported() {
    for path in ["a.docx", "a.xlsx", "a.pptx"] {
        expect(path, b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\0\0", Unsupported, "encrypted");
    }
    let mut locked = samples::docx();
    // The lowest bit of an entry's flags says that the entry has a password.
    let entry = locked.windows(4).position(|it| it == b"PK\x01\x02").unwrap();
    locked[entry + 8] |= 1;
    expect("a.docx", locked, Unsupported, "encrypted");
    expect("a.odt", samples::open_document("<m><m:encryption-data/></m>", "x"), Unsupported, "encrypted");
    expect("a.pdf", samples::encrypted_pdf(), Unsupported, "encrypted");
    for (path, _) in texts() {
        expect(path, b"\0GITCRYPT\0\x81\x12", Unsupported, "encrypted");
        expect(path, "-----BEGIN PGP MESSAGE-----\nhQEM\n", Unsupported, "encrypted");
    }
}

#[test]
fn an_archive_that_expands_without_end_is_refused() {
    // Each part is below the limit, and their sum is above it.
    let part = format!("<p><t>a</t><!--{}--></p>", " ".repeat(33 << 20));
    let bomb = samples::zip(&[("word/document.xml", &part), ("word/footnotes.xml", &part)]);
    expect("a.docx", bomb, Unsupported, "too large: it unpacks");
    let repeated = samples::xlsx(&"a".repeat(1 << 20), &r#"<c t="s"><v>0</v></c>"#.repeat(50_000));
    expect("a.xlsx", repeated, Unsupported, "too large: its text");
}

#[test]
fn reads_the_pages_of_a_pdf() {
    let good = pdf(&[&page("Tea"), "", &page("Cake")], "");
    expect_document("a.pdf", &good, Some("Tea\nCake\n"), "Section Page 1 1-1, Section Page 3 2-2");
    expect("a.pdf", pdf(&[&format!("{} nonsense", page("Tea"))], ""), Degraded, "syntax errors");
    expect("a.pdf", pdf(&[""], ""), Unsupported, "the document has no text");
    expect("a.pdf", &good[..40], Failed, "corrupt");
    expect("a.pdf", "no PDF", Failed, "corrupt");
}

#[test]
fn without_pdftotext_a_pdf_is_unsupported_under_another_provider() {
    let read = FileFormat::Pdf(None).read(&pdf(&[&page("Tea")], "")).unwrap();
    assert!(read.outcome == Unsupported && read.reason.contains("poppler-utils"), "{read:?}");
    assert_ne!(FileFormat::Pdf(None).parser_version(), InProcessExtractor.provider("a.pdf"));
}

#[test]
fn letter_case_byte_order_marks_and_line_ends_change_nothing() {
    for (path, text) in texts() {
        let plain = read(path, text);
        assert_eq!(read(&path.to_uppercase(), text), plain, "{path}");
        assert_eq!(read(path, format!("\u{feff}{text}")), plain, "{path}");
        assert_eq!(read(path, text.replace('\n', "\r\n")), plain, "{path}");

        let wide = |mark: &str, unit: fn(u16) -> [u8; 2]| {
            mark.encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
        };
        let mut converted: Vec<Vec<u8>> = vec![text.replace('\n', "\r").into_bytes()];
        converted.extend(
            ["\u{feff}", ""].into_iter().flat_map(|mark| [wide(mark, u16::to_le_bytes), wide(mark, u16::to_be_bytes)]),
        );
        for bytes in converted {
            let mut read = read(path, bytes);
            assert_eq!(read.text.take().as_deref(), Some(text), "{path}");
            assert_eq!(read, plain, "{path}");
        }
    }
}

#[test]
fn latin_1_is_converted() {
    expect_document("a.py", b"def gr\xfc\xdfe(): pass\n", Some("def grüße(): pass\n"), "Function grüße 1-1");
}

#[test]
fn minified_and_generated_files_give_only_words() {
    for (path, text, reason) in [
        ("a.js", "function a(b){return b+1};".repeat(200), "minified"),
        ("a.css", "a{color:red}".repeat(400), "minified"),
        ("a.go", format!("// Licence\n\n// Code generated by a tool. DO NOT EDIT.\n{}", samples::GO), "generated"),
        ("Cargo.lock", "# This file is automatically @generated by Cargo.\n".to_owned(), "generated"),
        ("a.json", "{\n  \"lockfileVersion\": 3\n}\n".to_owned(), "generated"),
    ] {
        expect(path, &text, Degraded, reason);
        assert_eq!(outline(&read(path, &text)), "");
    }
    expect("a.go", format!("{}// Code generated by a tool. DO NOT EDIT.\n", samples::GO), Ingested, "parsed");
    expect("a.txt", "long lines of prose ".repeat(400), Degraded, "words without structure");
}

#[test]
fn files_without_readable_content_are_unsupported() {
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 9\n";
    for path in ["a.rs", "a.md", "a.json", "a.xml", "a.png"] {
        expect(path, b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR", Unsupported, "binary");
        expect(path, b"\x80\x01\x02\x03\x04\x9f", Unsupported, "binary");
    }
    for path in ["a.rs", "a.pdf", "a.docx", "a.bin"] {
        expect(path, pointer, Unsupported, "a Git LFS pointer");
    }
    expect("a.txt", vec![b'a'; usize::try_from(FILE_BYTES_MAX).unwrap() + 1], Unsupported, "too large");
}

#[test]
fn no_output_from_a_file_with_content_is_never_ingested() {
    for (path, text) in [
        ("a.rs", "// a\n"),
        ("a.py", "\n"),
        ("a.md", "words"),
        ("a.json", "[1]"),
        ("a.xml", "<!-- -->"),
        ("Makefile", "a:"),
    ] {
        expect(path, text, Degraded, "words without structure");
        expect(path, "", Ingested, "empty");
    }
}

#[test]
fn deep_nesting_needs_no_stack() {
    let nest = |open: &str, inner: &str, close: &str| format!("{}{inner}{}", open.repeat(30_000), close.repeat(30_000));
    for (path, text) in [
        ("a.rs", format!("const A: u8 = {};", nest("(\n", "B", ")\n"))),
        ("a.js", format!("const A = {};", nest("[\n", "B", "]\n"))),
        ("a.py", format!("A = {}", nest("(\n", "B", "\n)"))),
        ("a.json", format!("{{\"A\":{}}}", nest("[\n", "1", "]\n"))),
        ("a.xml", nest("<A>\n", "", "</A>\n")),
        ("a.md", format!("# A\n{}", nest("> ", "a", ""))),
    ] {
        let read = read(path, text);
        assert_eq!((read.outcome, read.symbols[0].name.as_str()), (Ingested, "A"), "{path}: {}", read.reason);
    }
    expect("a.rs", format!("use {};", nest("a::{\n", "B", "}\n")), Degraded, "some names are left out");
}

#[test]
fn lists_and_names_are_bounded() {
    let many = read("a.md", "# a\n".repeat(ITEMS_MAX + 5));
    assert_eq!((many.outcome, many.symbols.len()), (Degraded, ITEMS_MAX));
    let long = read("a.rs", format!("fn {}() {{}}\nfn b({}) {{}}\n", "a".repeat(201), "ä: u8,\n".repeat(99)));
    assert_eq!((long.outcome, long.symbols.len()), (Degraded, 1));
    assert!((190..=200).contains(&long.symbols[0].signature.len()));
}

proptest! {
    #![proptest_config(Config { cases: 1500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_input_panics_and_lines_lie_within_the_text(
        sample: Index,
        edits in prop::collection::vec((any::<Index>(), 0..30_usize, prop_oneof![
            prop::collection::vec(any::<u8>(), 0..3),
            "[\\[\\]{}()<>\"'`#&;:,.*/\\\\ \r\na-cä😀]{0,8}".prop_map(String::into_bytes),
        ]), 0..8),
    ) {
        let mut files: Vec<_> = texts().into_iter().map(|(path, text)| (path, Vec::from(text))).collect();
        files.push(("a.docx", samples::docx()));
        let (path, mut bytes) = files.swap_remove(sample.index(files.len()));
        for (at, removed, inserted) in edits {
            let at = at.index(bytes.len() + 1);
            bytes.splice(at..bytes.len().min(at + removed), inserted);
        }
        let read = read(path, &bytes);
        let count = read.text.as_ref().map_or(&bytes[..], String::as_bytes).split_inclusive(|it| *it == b'\n').count();
        let lines = read.symbols.iter().flat_map(|it| [it.lines.first, it.lines.last]);
        let lines = lines.chain(read.references.iter().flat_map(|it| it.lines.clone()));
        let mut lines = lines.chain(read.imports.iter().map(|it| it.line)).chain(read.citations.iter().map(|it| it.line));
        prop_assert!(lines.all(|it| (1..=count).contains(&(it as usize))), "{read:?}");
        prop_assert!(!read.reason.is_empty() && read.symbols.iter().all(|it| it.lines.first <= it.lines.last));
        prop_assert_eq!(&read, &crate::bounds::apply(read.clone(), &bytes));
    }
}
