//! Takes the imports of Rust, Python and Java apart.

use tree_sitter::Node;

use crate::bounds::{self, TARGET_BYTES_MAX};

/// One imported thing.
pub(super) struct Target<'t> {
    /// Its parts, with `/` between them.
    pub(super) path: String,
    /// The name that it refers to, unless it imports a whole module.
    pub(super) name: Option<&'t str>,
    pub(super) node: Node<'t>,
}

/// The text of a node.
pub(super) fn source<'t>(node: Node<'_>, text: &'t str) -> &'t str {
    text.get(node.byte_range()).unwrap_or_default()
}

/// The targets of an import. `modules` are Rust's inline modules around it.
pub(super) fn targets<'t>(import: Node<'t>, text: &'t str, modules: &[&str]) -> Vec<Target<'t>> {
    match import.kind() {
        "import_declaration" => java(import, text).into_iter().collect(),
        "import_statement" | "import_from_statement" => python(import, text),
        _ => rust(import, text, modules),
    }
}

/// Appends the parts of a dotted or scoped name. A result over the limit stops growing, and is dropped later.
fn join(prefix: &str, name: &str) -> String {
    let mut path = prefix.to_owned();
    for part in parts(name) {
        if path.len() > TARGET_BYTES_MAX {
            break;
        }
        // `use a::{self}` imports `a`.
        if part == "self" && !path.is_empty() {
            continue;
        }
        if !path.is_empty() && !path.ends_with('/') {
            path.push('/');
        }
        path.push_str(part);
    }
    path
}

fn parts(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    let parts = name.split([':', '.']).map(|it| it.trim().trim_start_matches("r#"));
    parts.filter(|it| !matches!(*it, "" | "*"))
}

fn java<'t>(import: Node<'t>, text: &'t str) -> Option<Target<'t>> {
    let node = import.named_children(&mut import.walk()).find(|it| it.kind().ends_with("identifier"))?;
    let name = source(node, text);
    let is_whole = source(import, text).contains('*');
    Some(Target { path: join("", name), name: parts(name).next_back().filter(|_| !is_whole), node })
}

fn python<'t>(import: Node<'t>, text: &'t str) -> Vec<Target<'t>> {
    let module = import.child_by_field_name("module_name").map_or("", |it| source(it, text));
    let prefix = match module.len() - module.trim_start_matches('.').len() {
        0 => String::new(),
        1 => "./".to_owned(),
        dots => "../".repeat((dots - 1).min(TARGET_BYTES_MAX)),
    };
    let prefix = join(&prefix, module);
    let mut targets = Vec::new();
    for node in import.children_by_field_name("name", &mut import.walk()) {
        let name = source(node.child_by_field_name("name").unwrap_or(node), text);
        bounds::push(
            &mut targets,
            Target { path: join(&prefix, name), name: (!module.is_empty()).then_some(name), node },
        );
    }
    if targets.is_empty() {
        targets.push(Target { path: prefix, name: None, node: import });
    }
    targets
}

fn rust<'t>(import: Node<'t>, text: &'t str, modules: &[&str]) -> Vec<Target<'t>> {
    let root = import.child_by_field_name("argument").or_else(|| import.child_by_field_name("name"));
    let mut pending: Vec<_> = root.map(|it| (it, String::new())).into_iter().collect();
    let mut targets = Vec::new();
    while let Some((node, prefix)) = pending.pop() {
        match node.kind() {
            "use_list" => {
                let before = pending.len();
                for child in node.named_children(&mut node.walk()).filter(|it| !it.is_extra() && !it.is_error()) {
                    bounds::push(&mut pending, (child, prefix.clone()));
                }
                pending[before..].reverse();
            }
            "scoped_use_list" => {
                let path = node.child_by_field_name("path").map_or("", |it| source(it, text));
                pending.extend(node.child_by_field_name("list").map(|it| (it, join(&prefix, path))));
            }
            "use_as_clause" => pending.extend(node.child_by_field_name("path").map(|it| (it, prefix))),
            kind => {
                let path = source(node, text);
                let name = parts(path)
                    .next_back()
                    .filter(|it| kind != "use_wildcard" && !matches!(*it, "self" | "super" | "crate"));
                bounds::push(&mut targets, Target { path: from_file(join(&prefix, path), modules), name, node });
            }
        }
    }
    targets
}

/// Rewrites a path inside inline modules, so that `self` and `super` start from the file's own module.
pub(super) fn from_file(path: String, modules: &[&str]) -> String {
    let parts: Vec<&str> = path.split('/').collect();
    if modules.is_empty() || !matches!(parts[0], "self" | "super") {
        return path;
    }
    let up = parts.iter().take_while(|it| **it == "super").count();
    match modules.len().checked_sub(up) {
        Some(kept) => {
            let inner = modules[..kept].iter().take(TARGET_BYTES_MAX).chain(&parts[up..]);
            inner.fold("self".to_owned(), |path, part| join(&path, part))
        }
        None => parts[modules.len()..].join("/"),
    }
}
