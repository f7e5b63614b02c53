//! Checks the links that lychee cannot see in the manual's site (`deploy/docs.sh`): those of pages outside the site, and
//! the paths of documents in hints, comments, tests, units and alerting rules. Also checks that the index leads to every
//! page, because the site has only those pages, and that the manual's Rust is compiled.

use crate::finding::{Finding, assert_no_findings};
use crate::source;

/// The index of the manual.
const INDEX: &str = "docs/README.md";
/// Files of earlier releases. They never change, so they name the pages of their time.
const RELEASED: &str = "tests/released/";
/// The program from which the manual quotes its Rust. Every build of the tests compiles it.
const EXAMPLE: &str = "node/clients/client/examples/land.rs";
/// The endings of the files in the folder of the documents.
const ENDINGS: [&str; 4] = [".md", ".json", ".png", ".svg"];

/// Returns the targets of all `[text](target)` links in a line.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0.trim()))
}

/// Returns the anchors of a document's headings, as a forge generates them.
fn anchors(text: &str) -> Vec<String> {
    let mut fenced = false;
    let mut found = Vec::new();
    for line in text.lines() {
        fenced ^= line.trim_start().starts_with("```");
        if !fenced && line.starts_with('#') {
            found.push(slug(line.trim_start_matches('#').trim()));
        }
    }
    found
}

fn slug(heading: &str) -> String {
    let kept = heading.to_lowercase().replace(' ', "-");
    kept.chars().filter(|c| c.is_alphanumeric() || *c == '-' || *c == '_').collect()
}

/// Resolves a relative link in `document` to a path from the repository's root.
fn resolve(document: &str, target: &str) -> String {
    let folder = document.rsplit_once('/').map_or("", |(folder, _)| folder);
    let mut parts: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

/// Finds relative links of a document whose file or heading does not exist. `read` returns a file's
/// text, an empty text for a folder, and `None` if nothing exists.
fn dangling(path: &str, text: &str, read: &dyn Fn(&str) -> Option<String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, line) in text.lines().enumerate() {
        for target in targets(line) {
            if target.contains("://") || target.starts_with("mailto:") {
                continue;
            }
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let target_text = match file {
                "" => Some(text.to_owned()),
                file => read(&resolve(path, file)),
            };
            if !exists(target_text, anchor) {
                findings.push(Finding::new(path, index + 1, target));
            }
        }
    }
    findings
}

/// Whether a file exists and has the heading. An empty anchor names the whole file.
fn exists(text: Option<String>, anchor: &str) -> bool {
    text.is_some_and(|text| anchor.is_empty() || anchors(&text).contains(&anchor.to_owned()))
}

/// Returns file and anchor of each document that a line names. A file whose name is one letter is an
/// example in a test.
fn named_documents(line: &str) -> Vec<(&str, &str)> {
    let paths = line.match_indices("docs/").filter_map(|(at, _)| {
        let mut words = line[at..].split(|c: char| !c.is_alphanumeric() && !"/.-_#".contains(c));
        let path = words.next()?.trim_end_matches('.');
        let (file, anchor) = path.split_once('#').unwrap_or((path, ""));
        let stem = ENDINGS.iter().find_map(|it| file.strip_suffix(it))?;
        (stem.rsplit('/').next()?.len() > 1).then_some((file, anchor))
    });
    paths.collect()
}

/// Finds paths of documents in another file whose page or heading does not exist.
fn stale(path: &str, text: &str, read: &dyn Fn(&str) -> Option<String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, line) in text.lines().enumerate() {
        for (file, anchor) in named_documents(line) {
            if !exists(read(file), anchor) {
                findings.push(Finding::new(path, index + 1, format!("{file} {anchor}")));
            }
        }
    }
    findings
}

/// Reads a file of the checkout, as `dangling` and `stale` expect it.
fn read(path: &str) -> Option<String> {
    let root = redlatch_tests::repository();
    let exists = root.join(path).exists();
    exists.then(|| source::read(&root, path))
}

#[test]
fn every_document_that_code_or_deploy_names_exists() {
    let root = redlatch_tests::repository();
    let findings = source::files()
        .iter()
        .filter(|path| !path.ends_with(".md") && !path.starts_with(RELEASED))
        .flat_map(|path| stale(path, &source::read(&root, path), &read))
        .collect();
    assert_no_findings(findings, "Correct the path or the heading; the path starts at the repository's root.");
}

/// Returns the pages to which the index does not link. The site lacks them.
fn unlisted(mut files: Vec<String>, index: &str) -> Vec<String> {
    let is_listed = |page: &str| page == INDEX || targets(index).any(|it| resolve(INDEX, it) == page);
    files.retain(|path| path.ends_with(".md") && !is_listed(path));
    files
}

#[test]
fn the_site_has_every_page_of_the_manual_and_the_links_of_other_pages_work() {
    let text = |path: &str| read(path).expect("the page exists");
    let pages = unlisted(source::files(), &text(INDEX));
    let of_manual = pages.iter().filter(|path| path.starts_with("docs/"));
    let findings = of_manual.map(|page| Finding::new(page, 0, "is in no index")).collect();
    assert_no_findings(findings, "Link to the page from docs/README.md, under its reader.");
    let findings = pages.iter().flat_map(|path| dangling(path, &text(path), &read)).collect();
    assert_no_findings(findings, "Correct the path or the heading; links are relative to the document.");
}

/// Returns the blocks of Rust in a page, each as its lines without indentation.
fn rust_blocks(page: &str) -> Vec<Vec<&str>> {
    let blocks = page.split("```rust\n").skip(1);
    blocks.map(|rest| rest.lines().map(str::trim).take_while(|it| *it != "```").collect()).collect()
}

fn is_excerpt(block: &[&str], program: &str) -> bool {
    let lines = Vec::from_iter(program.lines().map(str::trim));
    lines.windows(block.len()).any(|it| it == block)
}

#[test]
fn the_rust_of_the_library_guide_is_an_excerpt_of_the_compiled_example() {
    let guide = read("docs/guides/library.md").expect("the guide exists");
    let example = read(EXAMPLE).expect("the example exists");
    let blocks = rust_blocks(&guide);
    assert!(!blocks.is_empty(), "the guide shows no Rust");
    for block in blocks {
        assert!(is_excerpt(&block, &example), "{EXAMPLE} lacks these lines: {block:#?}");
    }
}

mod bad_examples {
    use super::*;
    use crate::finding::places;

    #[test]
    fn rust_that_differs_from_the_example_is_found() {
        let blocks = rust_blocks("```rust\na();\nb();\n```\n```sh\nls\n```\n```rust\na();\nc();\n```\n");
        let found = Vec::from_iter(blocks.iter().map(|it| is_excerpt(it, "{\n    a();\n    b();\n    c();\n}\n")));
        assert_eq!(found, [true, false]);
    }

    #[test]
    fn a_page_that_no_index_lists_is_found() {
        let pages = ["docs/a.md", "docs/x/b.md", "docs/x/c.md"].map(str::to_owned);
        assert_eq!(unlisted(pages.into(), "[a](a.md)\n[b](x/b.md)"), ["docs/x/c.md"]);
    }

    #[test]
    fn a_missing_file_and_a_missing_heading_are_found() {
        let read = |path: &str| (path == "docs/a.md").then(|| "# One, two!\n".to_owned());
        let text = "[a](a.md) [b](b.md)\n[c](a.md#one-two) [d](a.md#three)\n[e](https://x.y/z)\n[j](../docs/a.md) [k](#nowhere)\n";
        let found = dangling("docs/b.md", text, &read);
        let here = "docs/b.md";
        assert_eq!(places(&found), [(here, 1), (here, 2), (here, 4)]);
    }

    #[test]
    fn a_moved_page_and_a_missing_heading_are_found_in_other_files() {
        let read = |path: &str| path.ends_with("/new/page.md").then(|| "# One\n".to_owned());
        let text = [
            "hint(\"see DOCS/new/page.md#one.\") // DOCS/a.md and DOCS/** are examples",
            "Documentation=file:///usr/share/doc/redlatch/DOCS/page.md",
            "include_str!(\"../DOCS/pictures/gone.svg\")",
            "# The roster pins it (DOCS/new/page.md#two).",
        ];
        // In capitals, so that the rule does not find these paths in this file.
        let text = text.join("\n").replace("DOCS", "docs");
        let found = stale("x", &text, &read);
        assert_eq!(places(&found), [("x", 2), ("x", 3), ("x", 4)]);
    }
}
