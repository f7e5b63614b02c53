//! What each language gives, and the limits of parsing.

use redlatch_brain_model::{Extraction, Outcome};

use super::grammar::{Language, entries};
use super::parse_within;
use crate::parse_only;
use crate::samples::{self, outline, read};

fn names(read: &Extraction) -> String {
    read.references.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(" ")
}

fn imports(read: &Extraction) -> String {
    read.imports.iter().map(|it| it.target.as_str()).collect::<Vec<_>>().join(" ")
}

fn signature<'a>(read: &'a Extraction, name: &str) -> &'a str {
    &read.symbols.iter().find(|it| it.name == name).unwrap().signature
}

/// Compares symbols, used names and imports.
#[track_caller]
fn check(path: &str, source: &str, expected: [&str; 3]) -> Extraction {
    let read = read(path, source);
    assert_eq!(read.outcome, Outcome::Ingested, "{}", read.reason);
    assert_eq!([outline(&read), names(&read), imports(&read)], expected);
    read
}

#[test]
fn reads_rust() {
    let read = check(
        "a.rs",
        samples::RUST,
        [
            "Constant LIMIT 3-3, Type Mode 4-6, Constant Fast 6-6, Constant Slow 6-6, Function open 8-16, Module tests 18-22, Function shout 23-23",
            "Client Clone Config Fast LIMIT Mode Some Store assert_eq checked convert load map parse send size",
            "self/wire crate/store crate/store/Store crate/store/disk/load crate/store/all self super/up self/tests/inner",
        ],
    );
    assert_eq!(signature(&read, "open"), "pub fn open( config: &Config, done: fn(), ) -> Mode");
    assert_eq!(read.references.iter().find(|it| it.name == "Mode").unwrap().lines, [11, 15]);
}

#[test]
fn reads_python() {
    let read = check(
        "a.py",
        samples::PYTHON,
        [
            "Constant LIMIT 6-6, Type Shop 7-14, Constant OPEN 8-8, Function sell 10-14",
            "Base Item LIMIT cached load price sibling stock total",
            "os/path ./sibling ../core/db/load ../core/db/Base star",
        ],
    );
    assert_eq!(signature(&read, "sell"), "def sell(self, item: Item, count=LIMIT, *rest)");
}

#[test]
fn reads_go() {
    let read = check(
        "a.go",
        samples::GO,
        [
            "Constant Limit 6-6, Type Shop 7-7, Type Seller 8-8, Function Sell 8-8, Function Sell 9-15",
            "Item Limit Load Println Shop db error fmt handler int items",
            "fmt example.com/shop/db",
        ],
    );
    assert_eq!(signature(&read, "Limit"), "const Limit = 3");
}

#[test]
fn reads_javascript() {
    for path in ["a.js", "a.jsx", "a.mjs", "a.cjs"] {
        let read = check(
            path,
            samples::JAVASCRIPT,
            [
                "Constant LIMIT 4-4, Function total 5-5, Type Shop 6-11, Function sell 7-10, Function close 12-12",
                "Base LIMIT View exports join load price save sum",
                "./db.js node:path ../all ./lazy",
            ],
        );
        assert_eq!(signature(&read, "total"), "export const total = (items) =>");
    }
}

#[test]
fn reads_typescript() {
    for path in ["a.ts", "a.tsx"] {
        check(
            path,
            samples::TYPESCRIPT,
            [
                "Type Seller 2-2, Function sell 2-2, Type Id 3-3, Type Mode 4-4, Constant Fast 4-4, Constant Slow 4-4, Module Shop 5-7, Function open 6-6",
                "Id Item Price Seller create",
                "./item",
            ],
        );
    }
}

#[test]
fn reads_java() {
    let read = check(
        "A.java",
        samples::JAVA,
        [
            "Type Shop 4-14, Constant LIMIT 5-5, Function sell 8-12, Type Mode 13-13, Constant FAST 13-13",
            "Base Item LIMIT Override Price Store ZERO load",
            "com/shop/db/Store java/util",
        ],
    );
    assert_eq!(signature(&read, "sell"), "public Price sell(Item item)");
}

#[test]
fn reads_c() {
    let read = check(
        "a.c",
        samples::C,
        [
            "Constant LIMIT 3-3, Function TWICE 4-4, Type shop 5-5, Type shop_t 5-5, Type mode 6-6, Constant FAST 6-6, Constant opened 7-7, Function shop_close 8-8, Function shop_open 9-13",
            "LIMIT item load on_open opened shop_t",
            "stdio.h db/store.h",
        ],
    );
    assert_eq!(signature(&read, "shop_open"), "static shop_t *shop_open(struct item *first)");
}

#[test]
fn every_rule_names_a_kind_and_a_field_of_its_grammar() {
    use Language::*;
    for family in [&[Rust][..], &[Python], &[Go], &[JavaScript, TypeScript, Tsx], &[Java], &[C]] {
        let rules = family[0].rules();
        let places = entries(rules.places).map(|it| it.1);
        for entry in entries(rules.classes).map(|it| it.1).chain(places) {
            let mut parts = entry.split('.');
            let (kind, field) = (parts.next().unwrap(), parts.next());
            let is_known = family.iter().map(|it| it.grammar()).any(|grammar| {
                grammar.id_for_node_kind(kind, true) != 0
                    && field.is_none_or(|it| grammar.field_id_for_name(it).is_some())
            });
            assert!(is_known, "{family:?} has no {entry}");
        }
    }
}

#[test]
fn a_syntax_error_degrades_the_file_and_keeps_the_rest() {
    for (path, source) in samples::CODE {
        let broken = read(path, format!("{source}) ] ) ?\n"));
        assert_eq!(broken.outcome, Outcome::Degraded, "{path}");
        assert_eq!(broken.reason, format!("syntax error on line {}", source.lines().count() + 1), "{path}");
        assert_eq!(broken.imports, read(path, source).imports, "{path}");
    }
}

#[test]
fn parsing_stops_after_its_steps() {
    let source = "fn f() { g(1); }\n".repeat(200);
    assert!(parse_within(Language::Rust, source.as_bytes(), 10).is_err());
    assert!(parse_only("a.rs", source.as_bytes()));
    assert!(!parse_only("a.md", b"# a"));
}

#[test]
fn very_large_code_gives_only_words() {
    let read = read("a.c", "int a;\n".repeat(700_000));
    assert_eq!((read.outcome, read.symbols.len()), (Outcome::Degraded, 0));
    assert!(read.reason.contains("more than 4 MiB"), "{}", read.reason);
}
