//! Takes imports apart.
//!
//! Two kinds of target name no file: `namespace:a/b` is the file's own namespace or package in C#, Kotlin and PHP, and
//! `global:a/b` is a `global using` of C#.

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
        "import_declaration" | "import_header" => java(import, text).into_iter().collect(),
        "import_statement" | "import_from_statement" => python(import, text),
        "using_directive" => csharp(import, text).into_iter().collect(),
        "namespace_use_declaration" => php(import, text),
        "qualified_name" => vec![php_name("", import, text)],
        _ => rust(import, text, modules),
    }
}

/// Appends the parts of a dotted or scoped name. A result over the limit stops growing, and is dropped later.
pub(super) fn join(prefix: &str, name: &str) -> String {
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
    let parts = name.split([':', '.', '\\']).map(|it| it.trim().trim_start_matches("r#"));
    parts.filter(|it| !matches!(*it, "" | "*"))
}

fn java<'t>(import: Node<'t>, text: &'t str) -> Option<Target<'t>> {
    let node = import.named_children(&mut import.walk()).find(|it| it.kind().ends_with("identifier"))?;
    let name = source(node, text);
    let is_whole =
        import.named_children(&mut import.walk()).any(|it| matches!(it.kind(), "asterisk" | "wildcard_import"));
    Some(Target { path: join("", name), name: parts(name).next_back().filter(|_| !is_whole), node })
}

fn csharp<'t>(import: Node<'t>, text: &'t str) -> Option<Target<'t>> {
    let node = import.named_children(&mut import.walk()).filter(|it| !it.is_extra()).last()?;
    let has = |word| import.children(&mut import.walk()).any(|it| it.kind() == word);
    let name = source(node, text).trim_start_matches("global::").split(['<', '(', '[']).next()?;
    let path = format!("{}{}", if has("global") { "global:" } else { "" }, join("", name));
    Some(Target { path, name: parts(name).next_back().filter(|_| has("static") || has("=")), node })
}

fn php<'t>(import: Node<'t>, text: &'t str) -> Vec<Target<'t>> {
    let group = import.child_by_field_name("body");
    let prefix = join("", group.and(import.named_child(0)).map_or("", |it| source(it, text)));
    let list = group.unwrap_or(import);
    let mut cursor = list.walk();
    let names = list.named_children(&mut cursor).filter_map(|it| it.named_child(0));
    names.take(bounds::ITEMS_MAX + 1).map(|it| php_name(&prefix, it, text)).collect()
}

/// A name without a namespace, such as `\strlen`, is only used, and not imported.
fn php_name<'t>(prefix: &str, node: Node<'t>, text: &'t str) -> Target<'t> {
    let name = source(node, text);
    let path = join(prefix, name);
    Target { path: if path.contains('/') { path } else { String::new() }, name: parts(name).next_back(), node }
}

/// The file that an expression of Ruby or PHP loads, without its extension. `None` if the program computes the name.
pub(super) fn loaded(node: Node<'_>, text: &str) -> Option<String> {
    let method = node.child_by_field_name("method").map(|it| source(it, text));
    let is_ruby_loader = matches!(method, Some("require" | "require_relative" | "autoload" | "load"))
        && node.child_by_field_name("receiver").is_none();
    if (node.kind() == "call" && !is_ruby_loader) || node.byte_range().len() > TARGET_BYTES_MAX {
        return None;
    }
    let [before, path, after] = source(node, text).split(['"', '\'']).collect::<Vec<_>>()[..] else {
        return None;
    };
    let path = path.trim_start_matches('/');
    if path.contains(['#', '$']) || after.contains(['+', '$']) || before.contains('$') {
        return None;
    }
    let path = path.strip_suffix(".rb").or(path.strip_suffix(".php")).unwrap_or(path);
    let has = |word| before.contains(word) || after.contains(word);
    if !["require_relative", "__dir__", "__DIR__", "__FILE__"].into_iter().any(has) {
        return Some(path.to_owned());
    }
    let path = "../".repeat(before.matches("dirname").count() + after.matches("dirname").count()) + path;
    // From the file itself, the first step up leads to its folder.
    let path = if has("__FILE__") { path.strip_prefix("../")? } else { &path };
    Some(if path.starts_with("../") { path.to_owned() } else { format!("./{}", path.trim_start_matches("./")) })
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
