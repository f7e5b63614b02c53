//! Checks that the top-level modules of a crate, its topics, do not import each other in a circle.
//!
//! An import is a path in production code that leads through the crate's root: `crate::…`, or enough
//! `super::…`. A name that the root imports or re-exports counts for the topic that it comes from.
//! Items that the root itself defines belong to no topic. Circles inside a topic are allowed.
//!
//! A room is a top-level module that only groups topics: each module in it is a topic. Such a topic may keep a released
//! path by a `pub use` from another topic in a room. That line needs no code, so it is no import. Instead, every topic
//! that mentions the name imports the topic that the name comes from.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Source};

/// The roots of the crates that count as one topic each, because their modules import each other.
/// Every other crate is checked. Never add an entry.
const ONE_TOPIC: &[&str] = &[
    "node/executors/gate/src/lib.rs",
    "node/src/lib.rs",
    "proto/types/src/lib.rs",
    "quorum/core/src/lib.rs",
    "quorum/src/lib.rs",
    "sentinel/actuator/src/lib.rs",
    "sentinel/src/lib.rs",
    "sim/src/lib.rs",
];

/// The folders that are rooms.
const ROOMS: &[&str] = &[
    "node/clients/client/src/govern",
    "node/clients/client/src/inspect",
    "node/clients/client/src/services",
    "node/clients/client/src/work",
];

/// A word, `::` or one other character, with the number of its line.
type Token<'a> = (&'a str, usize);

/// For each topic, the topics that it imports, with the first place that does so.
type Imports<'a> = BTreeMap<&'a str, BTreeMap<&'a str, (&'a str, usize)>>;

/// A path in code, or one leaf of a `use` tree.
struct Path<'a> {
    segments: Vec<&'a str>,
    /// The name that a `use` gives it. `*` for a glob.
    name: &'a str,
    line: usize,
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

fn tokens(source: &Source) -> Vec<Token<'_>> {
    let mut found = Vec::new();
    for (line, code) in source.production() {
        let mut rest = code.trim_start();
        while let Some(first) = rest.chars().next() {
            let length = match rest.find(|c| !is_word(c)) {
                Some(0) if rest.starts_with("::") => 2,
                Some(0) => first.len_utf8(),
                end => end.unwrap_or(rest.len()),
            };
            found.push((&rest[..length], line));
            rest = rest[length..].trim_start();
        }
    }
    found
}

/// Takes the next token if it is `expected`.
fn take(rest: &mut &[Token], expected: &str) -> bool {
    let is_next = rest.first().is_some_and(|(text, _)| *text == expected);
    *rest = &rest[usize::from(is_next)..];
    is_next
}

/// Reads one path or `use` tree from the beginning of `rest`. Returns its leaves.
fn read_tree<'a>(rest: &mut &[Token<'a>], mut segments: Vec<&'a str>) -> Vec<Path<'a>> {
    let Some(&(text, line)) = rest.first() else {
        return Vec::new();
    };
    *rest = &rest[1..];
    if text == "{" {
        let mut leaves = Vec::new();
        while !rest.is_empty() && !take(rest, "}") {
            leaves.extend(read_tree(rest, segments.clone()));
            take(rest, ",");
        }
        return leaves;
    }
    if text != "self" {
        segments.push(text);
    }
    if take(rest, "::") {
        return read_tree(rest, segments);
    }
    let mut name = segments.last().copied().unwrap_or(text);
    if take(rest, "as") {
        name = rest.first().map_or(name, |(alias, _)| alias);
    }
    vec![Path { segments, name, line }]
}

/// Returns the paths of a file that begin at a token which `begins` accepts. It gets the previous
/// token and that token.
fn paths<'a>(source: &'a Source, begins: impl Fn(&str, &str) -> bool) -> Vec<Path<'a>> {
    let tokens = tokens(source);
    let starts = (1..tokens.len()).filter(|at| begins(tokens[at - 1].0, tokens[*at].0));
    starts.flat_map(|at| read_tree(&mut &tokens[at..], Vec::new())).collect()
}

/// Counts the inline modules around a line.
fn inline_depth(source: &Source, line: usize) -> usize {
    let before = source.lines[..line].iter().enumerate();
    before
        .filter(|(_, it)| source::mentions(&it.code, "mod") && it.code.ends_with('{'))
        .filter(|(index, _)| source::item_end(&source.lines, *index) >= line)
        .count()
}

/// Returns the paths of a file that begin with `crate` or `super`, as the crate's root would write them. `module` is the
/// file's module, such as `work/land`.
fn paths_from_root<'a>(source: &'a Source, module: &'a str) -> Vec<Path<'a>> {
    let begins = |previous: &str, text: &str| previous != "::" && matches!(text, "crate" | "super");
    let module: Vec<&str> = module.split('/').collect();
    let mut found = Vec::new();
    for path in paths(source, begins) {
        let ups = path.segments.iter().take_while(|it| matches!(**it, "crate" | "super")).count();
        // `pub(crate)` and `pub(super)` name nothing.
        if ups == path.segments.len() {
            continue;
        }
        let kept = match path.segments[0] {
            "crate" => 0,
            _ => (module.len() + inline_depth(source, path.line)).saturating_sub(ups),
        };
        let segments = module.iter().take(kept).chain(&path.segments[ups..]).copied().collect();
        found.push(Path { segments, ..path });
    }
    found
}

/// Whether a line belongs to a `pub use`.
fn is_in_re_export(source: &Source, line: usize) -> bool {
    let earlier = source.lines[..line - 1].iter().rev().take_while(|it| !it.code.contains(';'));
    earlier.chain([&source.lines[line - 1]]).any(|it| it.code.starts_with("pub use "))
}

/// A file of a crate.
struct File<'a> {
    source: &'a Source,
    /// Such as `work/land/rebase`.
    module: &'a str,
    /// Such as `git`, or `work/land` in a room.
    topic: &'a str,
}

impl<'a> File<'a> {
    /// `None` if the file is not below the crate's folder.
    fn below(folder: &str, source: &'a Source) -> Option<File<'a>> {
        let module = source.path.strip_prefix(folder)?.trim_end_matches(".rs").trim_end_matches("/mod");
        let top = module.split('/').next()?;
        let is_room = ROOMS.iter().any(|room| room.strip_prefix(folder) == Some(top));
        let end = module.match_indices('/').nth(usize::from(is_room)).map_or(module.len(), |(at, _)| at);
        Some(File { source, module, topic: &module[..end] })
    }
}

/// The room of a topic, if it has one.
fn room_of(topic: &str) -> Option<&str> {
    topic.split_once('/').map(|(room, _)| room)
}

/// The topic in a room with which a path from the root begins.
fn topic_in_room<'a>(topics: &BTreeSet<&'a str>, segments: &[&str]) -> Option<&'a str> {
    topics.get(segments.get(..2)?.join("/").as_str()).copied()
}

/// The topics of a crate, and the names that its root imports.
struct Root<'a> {
    topics: BTreeSet<&'a str>,
    /// Each name with its topic in a room, or else with the first segment of its path.
    imported: Vec<(&'a str, &'a str)>,
}

impl<'a> Root<'a> {
    fn read(source: &'a Source, files: &[File<'a>]) -> Root<'a> {
        let declared = paths(source, |previous, _| previous == "mod");
        let mut topics: BTreeSet<&str> = declared.iter().map(|path| path.name).collect();
        topics.extend(files.iter().map(|file| file.topic).filter(|topic| room_of(topic).is_some()));
        let mut imported = Vec::new();
        for mut path in paths(source, |previous, _| previous == "use") {
            path.segments.retain(|it| *it != "crate");
            if let Some(origin) = topic_in_room(&topics, &path.segments).or(path.segments.first().copied()) {
                imported.push((path.name, origin));
            }
        }
        Root { topics, imported }
    }

    /// Returns the topics to which a path from the root may lead. A whole room stands for all its topics.
    fn targets(&self, segments: &[&'a str]) -> Vec<&'a str> {
        if let Some(topic) = topic_in_room(&self.topics, segments) {
            return vec![topic];
        }
        let mut targets = Vec::new();
        for target in self.topics_of(segments[0]) {
            targets.push(target);
            targets.extend(self.topics.iter().copied().filter(|topic| room_of(topic) == Some(target)));
        }
        targets
    }

    /// Returns the topics from which a name of the root may come. A glob may stand for any name.
    fn topics_of(&self, name: &'a str) -> Vec<&'a str> {
        if name == "*" {
            return self.topics.iter().copied().collect();
        }
        if self.topics.contains(name) {
            return vec![name];
        }
        let is_listed = self.imported.iter().any(|(it, _)| *it == name);
        let wanted = if is_listed { name } else { "*" };
        let origins = self.imported.iter().filter(|(it, _)| *it == wanted);
        origins
            .flat_map(|(_, origin)| match *origin {
                origin if self.topics.contains(origin) => Some(origin),
                // The root imports from a module that it has imported itself.
                origin => {
                    let module = self.imported.iter().find(|(it, _)| *it == origin);
                    module.map(|(_, topic)| *topic)
                }
            })
            .collect()
    }
}

/// Returns the imports between the topics of the crate with this root file.
fn imports<'a>(root_file: &'a Source, sources: &'a [Source]) -> Imports<'a> {
    let folder = root_file.path.trim_end_matches(|c| c != '/');
    let mut files: Vec<File<'a>> = sources.iter().filter_map(|source| File::below(folder, source)).collect();
    let root = Root::read(root_file, &files);
    files.retain(|file| root.topics.contains(file.topic));
    let mut imports = Imports::new();
    let mut add = |file: &File<'a>, target: &'a str, line: usize| {
        if target != file.topic {
            imports.entry(file.topic).or_default().entry(target).or_insert((file.source.path.as_str(), line));
        }
    };
    let mut re_exported: BTreeMap<&str, Vec<&'a str>> = BTreeMap::new();
    for file in &files {
        for path in paths_from_root(file.source, file.module) {
            for target in root.targets(&path.segments) {
                let are_in_rooms = room_of(file.topic).is_some() && room_of(target).is_some() && target != file.topic;
                if are_in_rooms && path.name != "*" && is_in_re_export(file.source, path.line) {
                    re_exported.entry(path.name).or_default().push(target);
                } else {
                    add(file, target, path.line);
                }
            }
        }
    }
    for file in &files {
        for (word, line) in tokens(file.source) {
            for &origin in re_exported.get(word).into_iter().flatten() {
                if !is_in_re_export(file.source, line) {
                    add(file, origin, line);
                }
            }
        }
    }
    imports
}

/// Returns the shortest circle through `start`, which is its first and its last topic.
fn circle_through<'a>(imports: &Imports<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut open = VecDeque::from([vec![start]]);
    while let Some(way) = open.pop_front() {
        for next in imports.get(way.last()?).into_iter().flat_map(BTreeMap::keys) {
            let longer = [way.as_slice(), &[next]].concat();
            if *next == start {
                return Some(longer);
            }
            if seen.insert(*next) {
                open.push_back(longer);
            }
        }
    }
    None
}

/// Finds circles in one crate. Each import of a circle is one finding.
fn circles_of(root_file: &Source, sources: &[Source]) -> Vec<Finding> {
    let imports = imports(root_file, sources);
    let mut findings = Vec::new();
    let circles = imports.keys().filter_map(|it| circle_through(&imports, it));
    // Report a circle only from its alphabetically first topic.
    for circle in circles.filter(|it| it.iter().min() == it.first()) {
        for step in circle.windows(2) {
            let (path, line) = imports[step[0]][step[1]];
            let what = format!("imports {}: {}", step[1], circle.join(" -> "));
            findings.push(Finding::new(path, line, what));
        }
    }
    findings
}

/// Finds circles in all crates but the `exempt` ones, and exemptions that are not needed.
fn circles(sources: &[Source], exempt: &[&str]) -> Vec<Finding> {
    let is_root = |it: &&Source| it.path.ends_with("/lib.rs") || it.path.ends_with("/main.rs");
    let mut findings = Vec::new();
    let mut needless: BTreeSet<&str> = exempt.iter().copied().collect();
    for root_file in sources.iter().filter(is_root) {
        let found = circles_of(root_file, sources);
        if !found.is_empty() && !needless.remove(root_file.path.as_str()) {
            findings.extend(found);
        }
    }
    let what = "is not a crate with a circle: remove it from ONE_TOPIC";
    findings.extend(needless.iter().map(|path| Finding::new(path, 0, what)));
    findings
}

#[test]
fn no_circle_of_imports_crosses_topics() {
    assert_no_findings(
        circles(&source::all(), ONE_TOPIC),
        "Move the shared type into the lower topic, or the code that drives both into a higher one.",
    );
}

mod bad_examples {
    use super::*;

    /// Checks a crate with this root and these files. Returns the findings as text.
    fn check(root: &str, files: &[(&str, &str)], exempt: &[&str]) -> Vec<String> {
        let parse = |(file, text): &(&str, &str)| Source::parse(&format!("x/{file}"), text);
        let root = [("lib.rs", root)];
        let sources: Vec<Source> = root.iter().chain(files).map(parse).collect();
        let findings = circles(&sources, exempt);
        findings.iter().map(Finding::to_string).collect()
    }

    /// Whether a file of the topic `b` imports the topic `a`, which imports `b`.
    fn closes_the_circle(root_imports: &str, file: &str, text: &str) -> bool {
        let root = format!("mod a;\npub mod b;\nmod c;\n{root_imports}");
        let files = [("a.rs", "use crate::b::B;"), (file, text)];
        !check(&root, &files, &[]).is_empty()
    }

    #[test]
    fn a_circle_is_reported_once_with_its_files() {
        let files = [
            ("a.rs", "use crate::d::D;\nuse crate::b::B;"),
            ("b/inner.rs", "fn f() { crate::c::g() }"),
            ("c/mod.rs", "use super::a;"),
        ];
        let expected = [
            "x/a.rs:2: imports b: a -> b -> c -> a",
            "x/b/inner.rs:1: imports c: a -> b -> c -> a",
            "x/c/mod.rs:1: imports a: a -> b -> c -> a",
        ];
        let root = "mod a;\nmod b;\nmod c;\nmod d;";
        assert_eq!(check(root, &files, &[]), expected);
        assert!(check(root, &files[..2], &[]).is_empty());
    }

    #[test]
    fn every_form_of_import_is_found() {
        for (file, text) in [
            ("b.rs", "use crate::{\n    c::{self, C as D},\n    a::{A},\n};"),
            ("b.rs", "use {crate::a::A, std::fmt};"),
            ("b.rs", "use crate::*;"),
            ("b.rs", "use super::{a, c};"),
            ("b.rs", "mod inner {\n    use super::super::a;\n}"),
            ("b.rs", "mod inner {\n}\nuse super::a;"),
            ("b/inner.rs", "type T = Vec<super::super::a::A>;"),
        ] {
            assert!(closes_the_circle("", file, text), "{text}");
        }
    }

    #[test]
    fn a_re_export_hides_no_import() {
        for root in [
            "pub use a::Name;",
            "pub use crate::a::{inner::{Other as Name}};",
            "use self::a::Name::{self};",
            "pub use a::*;",
            "pub use a::inner;\npub use inner::Name;",
        ] {
            let text = "use crate::Name;";
            assert!(closes_the_circle(root, "b.rs", text), "{root}");
        }
        let root = "pub use a::*;\npub use other_crate::Name;";
        assert!(!closes_the_circle(root, "b.rs", "use crate::Name;"));
    }

    #[test]
    fn tests_comments_and_paths_inside_a_topic_are_not_imports() {
        for (file, text) in [
            ("b.rs", "#[cfg(test)]\nmod tests {\n    use crate::a;\n}"),
            ("b.rs", "/// See [`crate::a`].\npub(crate) fn a() {}"),
            ("b.rs", "use crate::c::{a, inner::{a}};"),
            ("b.rs", "mod inner {\n    use super::a;\n}"),
            ("b/inner.rs", "use super::a;\nuse crate::b::a;"),
        ] {
            assert!(!closes_the_circle("", file, text), "{text}");
        }
    }

    /// Whether these texts of `work/a.rs` and `work/c.rs` close a circle. `services/b.rs` and `work/d.rs` import both.
    fn has_circle_in_rooms(a: &str, c: &str) -> bool {
        let files = [
            ("lib.rs", "mod services;\nmod work;\npub use services::{b, free};"),
            ("services/b.rs", "use crate::work::{a, c};"),
            ("services/free.rs", "pub struct Free;"),
            ("work/a.rs", a),
            ("work/c.rs", c),
            ("work/d.rs", "use super::{a, c};"),
        ];
        let sources = files.map(|(file, text)| Source::parse(&format!("node/clients/client/src/{file}"), text));
        !circles(&sources, &[]).is_empty()
    }

    #[test]
    fn each_module_of_a_room_is_a_topic() {
        for text in [
            "use crate::services::b::B;",
            "use crate::b::B;",
            "use crate::services;",
            "use crate::work::d;",
            "use super::d;",
            "use super::*;",
        ] {
            assert!(has_circle_in_rooms(text, ""), "{text}");
        }
        for text in ["use crate::services::free::Free;", "use crate::free;", "use super::c;", "pub(super) fn f() {}"] {
            assert!(!has_circle_in_rooms(text, ""), "{text}");
        }
    }

    #[test]
    fn a_re_export_in_a_room_is_an_import_of_the_topics_that_use_it() {
        let re_export = "pub use crate::services::b::{\n    B,\n};";
        assert!(!has_circle_in_rooms(re_export, "use super::a;"));
        assert!(has_circle_in_rooms(re_export, "use super::a;\nfn f(_: a::B) {}"));
        assert!(has_circle_in_rooms(&format!("{re_export}\nfn f(_: B) {{}}"), ""));
        assert!(has_circle_in_rooms("pub use crate::services::b::*;", ""));
        assert!(has_circle_in_rooms("pub(crate) use crate::services::b::B;", ""));
    }

    #[test]
    fn only_a_crate_with_a_circle_may_be_exempt() {
        let files = [("a.rs", "use crate::b;"), ("b.rs", "use crate::a;")];
        let (root, exempt) = ("mod a;\nmod b;", ["x/lib.rs"]);
        assert!(check(root, &files, &exempt).is_empty());
        assert_eq!(check(root, &files[..1], &exempt).len(), 1);
    }
}
