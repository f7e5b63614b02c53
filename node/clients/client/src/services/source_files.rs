//! Tells by its name whether a file is source code.

/// The endings of source files.
const SOURCE_ENDINGS: [&str; 30] = [
    "py", "pyx", "js", "mjs", "cjs", "jsx", "ts", "mts", "cts", "tsx", "vue", "svelte", "rs", "go", "java", "kt",
    "scala", "groovy", "c", "h", "cc", "cpp", "hpp", "cs", "rb", "php", "pl", "pm", "swift", "sh",
];

/// Whether the path has the ending of a programming language.
pub(crate) fn has_source_ending(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, it)| SOURCE_ENDINGS.contains(&it))
}
