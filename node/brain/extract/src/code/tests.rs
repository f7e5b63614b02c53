//! What each language gives, and the limits of parsing.

use redlatch_brain_model::{Extraction, ExtractionOutcome};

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
    assert_eq!(read.outcome, ExtractionOutcome::Ingested, "{}", read.reason);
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
fn reads_cpp() {
    let read = check(
        "a.cpp",
        samples::CPP,
        [
            "Module shop 2-23, Type Id 3-3, Type Mode 4-4, Constant Fast 4-4, Type Shop 5-13, Function first 10-10, Function count 11-11, Function sell 14-17, Function Till 18-18, Function Cart 18-18",
            "Base Cart Item Key LIMIT MOST NO_API Price Row SHOP_API Sell Shop T TEST TEST_CASE Till Tills as check db load parts size_",
            "db/store.h",
        ],
    );
    assert_eq!(signature(&read, "Shop"), "class SHOP_API Shop : public Base<T>");
}

#[test]
fn reads_csharp() {
    let read = check(
        "A.cs",
        samples::CSHARP,
        [
            "Type Till 5-16, Constant Limit 8-8, Constant Mode 11-11, Function Sell 12-15, Type Mode 17-17, Constant Fast 17-17",
            "Audited AuditedAttribute Base Item Key Limit Load Mode Open Parts Price Prices Row Store Sum",
            "global:Shop/Db Shop/Prices Shop/Keys/Key namespace:Shop/Front",
        ],
    );
    assert_eq!(signature(&read, "Till"), "public class Till<T> : Base");
    let nested = "namespace A { namespace B.C { record Sale(Item Item); } }";
    check("A.cs", nested, ["Type Sale 1-1", "Item", "namespace:A namespace:A/B/C"]);
}

#[test]
fn reads_ruby() {
    let read = check(
        "a.rb",
        samples::RUBY,
        [
            "Module Shop 3-19, Constant LIMIT 5-5, Type Till 6-18, Function total 8-8, Function sell 10-14, Function open? 15-15, Function owner 16-16, Function vend 17-17",
            "Base Cart Db Front LIMIT attr_reader audit autoload before_action each load open? price require require_relative round sell store",
            "db/store ./item shop/cart",
        ],
    );
    assert_eq!(signature(&read, "sell"), "def sell(item, count = LIMIT, *rest)");
}

#[test]
fn reads_kotlin() {
    let read = check(
        "A.kt",
        samples::KOTLIN,
        [
            "Type Till 4-13, Function sell 7-12, Constant LIMIT 14-14, Type Mode 15-15, Constant FAST 15-15, Type Tills 16-16, Type Id 17-17",
            "Audited Base Cart Int Item Key LIMIT MOST Price Store TAX load parts price round",
            "namespace:com/shop com/shop/db/Store com/shop/prices",
        ],
    );
    assert_eq!(signature(&read, "sell"), "fun Cart.sell(item: Item, count: Int = MOST): Price");
}

#[test]
fn reads_php() {
    let read = check(
        "a.php",
        samples::PHP,
        [
            "Type Till 6-14, Constant LIMIT 9-9, Function sell 10-13, Type Mode 15-15, Constant Fast 15-15",
            "Audited Base Item LIMIT MOST Price Rate Row Store __DIR__ add load round",
            "namespace:Shop/Front Shop/Db/Store Shop/Db/Row Shop/round ../boot Shop/Price Tax/Rate",
        ],
    );
    assert_eq!(signature(&read, "Till"), "class Till extends Base");
}

#[test]
fn the_content_of_a_header_decides_between_c_and_cpp() {
    assert_eq!(read("a.h", samples::CPP), read("a.cpp", samples::CPP));
    let c = "// Like std::swap.\nint swap(int new, int delete) { return new + delete; }\n";
    check("a.h", c, ["Function swap 1-2", "", ""]);
}

#[test]
fn a_loaded_path_starts_from_the_folder_of_its_file() {
    for (path, source, target) in [
        ("v1.0/Rakefile", "require File.expand_path('../a', __FILE__)", "./a"),
        ("a.rb", "require File.expand_path('../a', __dir__)", "../a"),
        ("a.rb", "YAML.load 'a'; require 'a/' + name", ""),
        ("a.php", "<?php require dirname(__FILE__) . '/a.php';", "./a"),
        ("a.php", "<?php include(dirname(__DIR__) . '/a.php');", "../a"),
        ("a.php", "<?php require $name . '.php';", ""),
    ] {
        assert_eq!(imports(&read(path, source)), target, "{source}");
    }
}

#[test]
fn every_rule_names_a_kind_and_a_field_of_its_grammar() {
    use Language::*;
    let single = [Rust, Python, Go, Java, C, Cpp, CSharp, Ruby, Kotlin, Php];
    for family in single.chunks(1).chain([&[JavaScript, TypeScript, Tsx][..]]) {
        let rules = family[0].rules();
        let roles = entries(rules.roles).map(|it| it.1);
        for entry in entries(rules.classes).map(|it| it.1).chain(roles) {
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
        assert_eq!(broken.outcome, ExtractionOutcome::Degraded, "{path}");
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
    assert_eq!((read.outcome, read.symbols.len()), (ExtractionOutcome::Degraded, 0));
    assert!(read.reason.contains("more than 4 MiB"), "{}", read.reason);
}
