//! Checks that the client's top-level modules do not import each other in a circle. A folder counts as one module.

use std::collections::BTreeMap;

use crate::finding::{Finding, assert_no_findings, places};
use crate::source::{self, Source};

const CLIENT: &str = "node/clients/client/src/";

/// Imports that still close a circle, each as importer and imported module. Never add an entry.
const TOLERATED: &[(&str, &str)] =
    &[("govern", "services"), ("inspect", "services"), ("work", "govern"), ("work", "inspect"), ("work", "services")];

/// Maps an importer and an imported module to one file with that import.
type Imports<'a> = BTreeMap<(String, String), &'a str>;

fn production_text(source: &Source) -> String {
    source.production().flat_map(|(_, code)| [code, "\n"]).collect()
}

fn first_word(code: &str) -> &str {
    code.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap_or_default()
}

/// Returns the first name of each path at the beginning of `code`: `a` for `a::b`, and `a` and `c` for `{a::b, c}`.
fn first_names(code: &str) -> Vec<&str> {
    let Some(list) = code.strip_prefix('{') else {
        return vec![first_word(code)];
    };
    let mut names = vec![first_word(list)];
    let mut depth = 0;
    for (at, character) in list.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => names.push(first_word(&list[at + 1..])),
            _ => {}
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

/// Maps each name that the crate's root imports or re-exports to the module that it comes from.
fn origins(root: &str) -> BTreeMap<&str, &str> {
    let mut origins = BTreeMap::new();
    for (module, names) in root.split("use ").skip(1).filter_map(|path| path.split_once("::")) {
        origins.extend(first_names(names).into_iter().map(|name| (name, module)));
    }
    origins
}

fn imports(sources: &[Source]) -> Imports<'_> {
    let root = sources.iter().find(|source| source.path == format!("{CLIENT}lib.rs")).expect("the client has a root");
    let root = production_text(root);
    let origins = origins(&root);
    let mut imports = Imports::new();
    for source in sources {
        let Some(file) = source.path.strip_prefix(CLIENT) else { continue };
        let importer = first_word(file);
        let up_to_root = "super::".repeat(file.trim_end_matches("/mod.rs").split('/').count());
        let code = production_text(source).replace(&up_to_root, "crate::");
        for name in code.split("crate::").skip(1).flat_map(first_names) {
            let imported = origins.get(name).copied().unwrap_or(name);
            if imported != importer {
                imports.insert((importer.to_owned(), imported.to_owned()), &source.path);
            }
        }
    }
    imports
}

/// Finds the imports that lie on a circle or between two circles.
fn circles(mut imports: Imports<'_>) -> Vec<Finding> {
    // On a circle, one import leads to the importer, and another one leaves the imported module.
    loop {
        let before = imports.clone();
        imports.retain(|(importer, imported), _| {
            before.keys().any(|(_, to)| to == importer) && before.keys().any(|(from, _)| from == imported)
        });
        if imports.len() == before.len() {
            break;
        }
    }
    imports.iter().map(|((from, to), path)| Finding::new(path, 0, format!("{from} imports {to}"))).collect()
}

#[test]
fn the_folders_of_the_client_import_each_other_in_no_circle() {
    let sources = source::all();
    let mut imports = imports(&sources);
    for &(importer, imported) in TOLERATED {
        let removed = imports.remove(&(importer.to_owned(), imported.to_owned()));
        assert!(removed.is_some(), "{importer} no longer imports {imported}: remove the entry from TOLERATED");
    }
    assert_no_findings(circles(imports), "Move the shared code into the lower module, or beside both.");
}

#[test]
fn a_circle_is_found_through_each_form_of_import() {
    let check = |text: &str| {
        let files = [
            ("lib.rs", "pub use a::{\n    Exported,\n};"),
            ("a/mod.rs", "use super::b::B;\nuse crate::c;"),
            ("b/inner.rs", text),
        ];
        circles(imports(&files.map(|(file, text)| Source::parse(&format!("{CLIENT}{file}"), text))))
    };
    let expected = [("node/clients/client/src/a/mod.rs", 0), ("node/clients/client/src/b/inner.rs", 0)];
    for text in ["use crate::a::A;", "use crate::{\n    c::{C, D},\n    a,\n};", "crate::Exported", "super::super::a"] {
        assert_eq!(places(&check(text)), expected, "{text}");
    }
    for text in ["use crate::c::{a, d};", "use super::a;", "// crate::a", "#[cfg(test)]\nuse crate::a;"] {
        assert_eq!(check(text), [], "{text}");
    }
}
