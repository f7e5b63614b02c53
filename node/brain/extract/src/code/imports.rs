//! Splits the import statements that the module `walk` finds into one path for each imported thing.
//!
//! In every language, the path is written with slashes: `use a::{b, c}` gives `a/b` and `a/c`. Two special
//! forms do not refer to a file. `namespace:a/b` is the file's own namespace or package in C#, Kotlin and PHP, and
//! `global:a/b` is a `global using` of C#.

use tree_sitter::Node;

use crate::bounds::{self, TARGET_BYTES_MAX};

/// One imported thing.
pub(super) struct ImportTarget<'t> {
    /// The parts of the imported path, joined by `/`.
    pub(super) path: String,
    /// The name of the imported item. `None` if a whole module is imported.
    pub(super) name: Option<&'t str>,
    pub(super) node: Node<'t>,
}

pub(super) fn node_text<'t>(node: Node<'_>, text: &'t str) -> &'t str {
    text.get(node.byte_range()).unwrap_or_default()
}

/// The targets of an import. In Rust, `modules` are the inline modules that contain the import, outermost first.
pub(super) fn targets<'t>(import: Node<'t>, text: &'t str, modules: &[&str]) -> Vec<ImportTarget<'t>> {
    match import.kind() {
        "import_declaration" | "import_header" => java_target(import, text).into_iter().collect(),
        "import_statement" | "import_from_statement" => python_targets(import, text),
        "using_directive" => csharp_target(import, text).into_iter().collect(),
        "namespace_use_declaration" => php_targets(import, text),
        "qualified_name" => vec![php_name("", import, text)],
        _ => rust_targets(import, text, modules),
    }
}

/// Appends the parts of a name such as `a.b` or `a::b` to the path `prefix`. Once the path exceeds `TARGET_BYTES_MAX`,
/// no more parts are added, and `bounds::apply` later drops the import.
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
    parts.filter(|part| !matches!(*part, "" | "*"))
}

/// Kotlin has the same form.
fn java_target<'t>(import: Node<'t>, text: &'t str) -> Option<ImportTarget<'t>> {
    let node = import.named_children(&mut import.walk()).find(|it| it.kind().ends_with("identifier"))?;
    let name = node_text(node, text);
    let is_wildcard =
        import.named_children(&mut import.walk()).any(|child| matches!(child.kind(), "asterisk" | "wildcard_import"));
    Some(ImportTarget { path: join("", name), name: parts(name).next_back().filter(|_| !is_wildcard), node })
}

fn csharp_target<'t>(import: Node<'t>, text: &'t str) -> Option<ImportTarget<'t>> {
    let node = import.named_children(&mut import.walk()).filter(|it| !it.is_extra()).last()?;
    let has = |word| import.children(&mut import.walk()).any(|it| it.kind() == word);
    let name = node_text(node, text).trim_start_matches("global::").split(['<', '(', '[']).next()?;
    let path = format!("{}{}", if has("global") { "global:" } else { "" }, join("", name));
    // Only `using static` and an alias refer to a single item. A plain `using` imports a whole namespace.
    Some(ImportTarget { path, name: parts(name).next_back().filter(|_| has("static") || has("=")), node })
}

fn php_targets<'t>(import: Node<'t>, text: &'t str) -> Vec<ImportTarget<'t>> {
    // In `use A\{B, C}`, the braces are the group, and the first child is the prefix that its names share.
    let group = import.child_by_field_name("body");
    let prefix = join("", group.and(import.named_child(0)).map_or("", |it| node_text(it, text)));
    let list = group.unwrap_or(import);
    let mut cursor = list.walk();
    let names = list.named_children(&mut cursor).filter_map(|it| it.named_child(0));
    names.take(bounds::ITEMS_MAX + 1).map(|it| php_name(&prefix, it, text)).collect()
}

/// The target for one name of PHP. A name without a namespace, such as `\strlen`, gets an empty path, so that it is
/// recorded as a used name but not as an import.
fn php_name<'t>(prefix: &str, node: Node<'t>, text: &'t str) -> ImportTarget<'t> {
    let name = node_text(node, text);
    let path = join(prefix, name);
    ImportTarget { path: if path.contains('/') { path } else { String::new() }, name: parts(name).next_back(), node }
}

/// The file that an expression of Ruby or PHP loads, without its extension. A path that is relative to the loading file
/// begins with `./` or `../`. Returns `None` if the expression loads no file, or computes the name at run time.
pub(super) fn loaded_file(node: Node<'_>, text: &str) -> Option<String> {
    let method = node.child_by_field_name("method").map(|it| node_text(it, text));
    let is_ruby_loader = matches!(method, Some("require" | "require_relative" | "autoload" | "load"))
        && node.child_by_field_name("receiver").is_none();
    if (node.kind() == "call" && !is_ruby_loader) || node.byte_range().len() > TARGET_BYTES_MAX {
        return None;
    }
    // The expression must contain exactly one quoted string.
    let [before, path, after] = node_text(node, text).split(['"', '\'']).collect::<Vec<_>>()[..] else {
        return None;
    };
    let path = path.trim_start_matches('/');
    let is_computed = path.contains(['#', '$']) || after.contains(['+', '$']) || before.contains('$');
    if is_computed {
        return None;
    }
    let path = path.strip_suffix(".rb").or(path.strip_suffix(".php")).unwrap_or(path);
    let has = |word| before.contains(word) || after.contains(word);
    let is_relative = ["require_relative", "__dir__", "__DIR__", "__FILE__"].into_iter().any(has);
    if !is_relative {
        return Some(path.to_owned());
    }
    // Each call of `dirname` goes one step up.
    let path = "../".repeat(before.matches("dirname").count() + after.matches("dirname").count()) + path;
    // `__FILE__` is the file itself, so the first step up only reaches the file's own folder.
    let path = if has("__FILE__") { path.strip_prefix("../")? } else { &path };
    Some(if path.starts_with("../") { path.to_owned() } else { format!("./{}", path.trim_start_matches("./")) })
}

fn python_targets<'t>(import: Node<'t>, text: &'t str) -> Vec<ImportTarget<'t>> {
    let module = import.child_by_field_name("module_name").map_or("", |it| node_text(it, text));
    let leading_dots = module.len() - module.trim_start_matches('.').len();
    let prefix = match leading_dots {
        0 => String::new(),
        1 => "./".to_owned(),
        dots => "../".repeat((dots - 1).min(TARGET_BYTES_MAX)),
    };
    let prefix = join(&prefix, module);
    let mut targets = Vec::new();
    for node in import.children_by_field_name("name", &mut import.walk()) {
        let name = node_text(node.child_by_field_name("name").unwrap_or(node), text);
        bounds::push(
            &mut targets,
            ImportTarget { path: join(&prefix, name), name: (!module.is_empty()).then_some(name), node },
        );
    }
    // `from a import *` lists no name, and imports the whole module.
    if targets.is_empty() {
        targets.push(ImportTarget { path: prefix, name: None, node: import });
    }
    targets
}

fn rust_targets<'t>(import: Node<'t>, text: &'t str, modules: &[&str]) -> Vec<ImportTarget<'t>> {
    let root = import.child_by_field_name("argument").or_else(|| import.child_by_field_name("name"));
    let mut pending: Vec<_> = root.map(|it| (it, String::new())).into_iter().collect();
    let mut targets = Vec::new();
    while let Some((node, prefix)) = pending.pop() {
        match node.kind() {
            "use_list" => {
                let before = pending.len();
                for child in
                    node.named_children(&mut node.walk()).filter(|child| !child.is_extra() && !child.is_error())
                {
                    bounds::push(&mut pending, (child, prefix.clone()));
                }
                // `pending` is a stack, so reversing the new entries keeps the targets in the order of the source.
                pending[before..].reverse();
            }
            "scoped_use_list" => {
                let path = node.child_by_field_name("path").map_or("", |it| node_text(it, text));
                pending.extend(node.child_by_field_name("list").map(|it| (it, join(&prefix, path))));
            }
            "use_as_clause" => pending.extend(node.child_by_field_name("path").map(|it| (it, prefix))),
            kind => {
                let path = node_text(node, text);
                let name = parts(path)
                    .next_back()
                    .filter(|last_part| kind != "use_wildcard" && !matches!(*last_part, "self" | "super" | "crate"));
                bounds::push(
                    &mut targets,
                    ImportTarget { path: relative_to_file(join(&prefix, path), modules), name, node },
                );
            }
        }
    }
    targets
}

/// Rewrites a path inside inline modules, so that `self` and `super` start from the file's own module.
pub(super) fn relative_to_file(path: String, modules: &[&str]) -> String {
    let parts: Vec<&str> = path.split('/').collect();
    if modules.is_empty() || !matches!(parts[0], "self" | "super") {
        return path;
    }
    let super_count = parts.iter().take_while(|it| **it == "super").count();
    // Each `super` leaves one inline module. Any further `super` leaves the file, and stays in the path.
    match modules.len().checked_sub(super_count) {
        Some(kept) => {
            let inner = modules[..kept].iter().take(TARGET_BYTES_MAX).chain(&parts[super_count..]);
            inner.fold("self".to_owned(), |path, part| join(&path, part))
        }
        None => parts[modules.len()..].join("/"),
    }
}
