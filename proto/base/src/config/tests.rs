//! Tests of configuration: precedence, unknown keys, types, paths and round trips.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::*;
use crate::exit::ExitCode;

/// A section with defaults and an enumeration, like the `[logs]` of a service.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(default)]
struct Logs {
    format: Format,
    filter: String,
}

impl Default for Logs {
    fn default() -> Logs {
        Logs { format: Format::Text, filter: "info".into() }
    }
}

#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Format {
    Json,
    Text,
}

#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(default)]
struct Node {
    name: String,
    listen: Listen,
    peers: BTreeMap<String, SocketAddr>,
    logs: Logs,
}

#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(default)]
struct Listen {
    address: SocketAddr,
    streams_max: u32,
    roles: Vec<String>,
    strict: bool,
    deadline_ms: Option<u64>,
}

impl Default for Node {
    fn default() -> Node {
        Node { name: "n1".into(), listen: Listen::default(), peers: BTreeMap::new(), logs: Logs::default() }
    }
}

impl Default for Listen {
    fn default() -> Listen {
        let address = SocketAddr::from(([127, 0, 0, 1], 7100));
        Listen { address, streams_max: 64, roles: vec![], strict: true, deadline_ms: None }
    }
}

struct File(tempfile::TempDir);

impl File {
    fn new(text: &str) -> File {
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::write(folder.path().join("node.toml"), text).expect("the write must succeed");
        File(folder)
    }

    fn sources(&self) -> Sources {
        Sources::none().file(self.0.path().join("node.toml"))
    }
}

fn refusal(sources: &Sources) -> ConfigError {
    refusal_of::<Node>(sources)
}

fn refusal_of<T: DeserializeOwned + fmt::Debug>(sources: &Sources) -> ConfigError {
    load::<T>(sources).expect_err("it must be refused")
}

#[test]
fn returns_defaults_without_sources() {
    assert_eq!(load::<Node>(&Sources::none()).expect("defaults"), Node::default());
}

#[test]
fn flags_override_variables_override_the_file() {
    let file = File::new("name = \"file\"\n[listen]\nstreams_max = 1\ndeadline_ms = 1\nstrict = false\n");
    let sources = file
        .sources()
        .env("REDLATCH_NAME", "env")
        .env("REDLATCH_LISTEN__STREAMS_MAX", "2")
        .flag("listen.streams_max", "3");
    let node: Node = load(&sources).expect("it must be valid");
    assert_eq!(node.listen.streams_max, 3, "flag");
    assert_eq!(node.name, "env", "variable");
    assert_eq!((node.listen.deadline_ms, node.listen.strict), (Some(1), false), "file");
    assert_eq!(node.listen.address, Listen::default().address, "default");
}

#[test]
fn parses_text_as_the_type_of_its_key() {
    let sources = Sources::none()
        .env("REDLATCH_NAME", "17")
        .env("REDLATCH_LISTEN__ROLES", "node, client")
        .env("REDLATCH_LISTEN__STRICT", "false")
        .env("REDLATCH_LISTEN__DEADLINE_MS", "250")
        .env("REDLATCH_PEERS__N2", "127.0.0.1:7102")
        .env("REDLATCH_LOGS__FORMAT", "json");
    let node: Node = load(&sources).expect("it must be valid");
    assert_eq!(node.name, "17");
    assert_eq!(node.listen.roles, ["node", "client"]);
    assert_eq!((node.listen.strict, node.listen.deadline_ms), (false, Some(250)));
    assert_eq!(node.peers["n2"], SocketAddr::from(([127, 0, 0, 1], 7102)));
    assert_eq!(node.logs.format, Format::Json);
}

#[test]
fn an_unknown_key_names_its_line_and_the_nearest_key() {
    let file = File::new("name = \"n1\"\n\n[listen]\nstrict = true\nadress = \"127.0.0.1:1\"\n");
    let error = refusal(&file.sources());
    let text = error.to_string();
    assert!(text.ends_with("node.toml:5: unknown key `listen.adress`; did you mean `listen.address`?"), "{text}");
    assert_eq!(error.code(), ExitCode::Usage);
    assert!(error.hint().expect("keys").contains("listen.streams_max"));
}

#[test]
fn an_unknown_section_variable_and_flag_are_refused_too() {
    let section = refusal(&File::new("[lisen]\nstrict = true\n").sources()).to_string();
    assert!(section.ends_with("node.toml:1: unknown key `lisen`; did you mean `listen`?"), "{section}");
    let variable = refusal(&Sources::none().env("REDLATCH_LISTEN__STRCT", "true")).to_string();
    assert_eq!(
        variable,
        "environment variable REDLATCH_LISTEN__STRCT: unknown key `listen.strct`; did you mean `listen.strict`?"
    );
    let flag = refusal(&Sources::none().flag("colour", "red")).to_string();
    assert_eq!(flag, "flag --colour: unknown key `colour`");
}

#[test]
fn a_value_of_the_wrong_kind_names_its_key_and_line() {
    let cases = [
        ("[listen]\nstreams_max = \"many\"\n", ":2: `listen.streams_max`: "),
        ("[listen]\nstreams_max = -1\n", ":2: `listen.streams_max`: "),
        ("[listen]\naddress = \"here\"\n", ":2: `listen.address`: "),
        ("listen = 5\n", ":1: `listen`: a table of keys is expected"),
        ("[logs]\nformat = \"xml\"\n", ":2: `logs.format`: unknown variant `xml`"),
        ("name = \"a\"\nname = \"b\"\n", ":2: not TOML: "),
        ("name = \n", ":1: not TOML: "),
    ];
    for (text, part) in cases {
        let message = refusal(&File::new(text).sources()).to_string();
        assert!(message.contains(part), "{text:?}: {message}");
    }
    let text = refusal(&Sources::none().env("REDLATCH_LISTEN__STREAMS_MAX", "x")).to_string();
    assert_eq!(
        text,
        "environment variable REDLATCH_LISTEN__STREAMS_MAX: `listen.streams_max`: `x` is not a whole number"
    );
}

#[test]
fn a_missing_file_is_a_usage_error() {
    let error = refusal(&Sources::none().file("/nowhere/node.toml"));
    assert_eq!(error.code(), ExitCode::Usage);
    assert!(error.to_string().contains("/nowhere/node.toml"));
}

#[test]
fn loads_what_print_writes() {
    let mut node = Node { name: "n\"3".into(), ..Node::default() };
    node.peers.insert("n2".into(), SocketAddr::from(([127, 0, 0, 1], 7102)));
    node.listen.deadline_ms = Some(9);
    let file = File::new(&print(&node).expect("printable"));
    assert_eq!(load::<Node>(&file.sources()).expect("it must be valid"), node);
}

#[derive(Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
struct Paths {
    data: PathBuf,
    keys: BTreeMap<String, PathBuf>,
    read: Vec<PathBuf>,
    word: String,
    #[serde(deserialize_with = "path_or_url")]
    source: String,
}

#[test]
fn a_relative_path_counts_from_the_folder_of_its_file() {
    let file = File::new(
        "data = \"./data\"\nread = [\"/etc\", \"more\"]\nword = \"./word\"\nsource = \"../app.git\"\n\
         [keys]\nlog = \"../log.key\"\n",
    );
    let folder = file.0.path();
    let paths: Paths = load(&file.sources()).expect("it must be valid");
    assert_eq!(paths.data.to_str(), folder.join("data").to_str());
    assert_eq!(paths.keys["log"], folder.join("../log.key"));
    assert_eq!(paths.read, [PathBuf::from("/etc"), folder.join("more")]);
    assert_eq!(paths.word, "./word", "no path");
    assert_eq!(Path::new(&paths.source), folder.join("../app.git"));
    // A path that is typed in a shell counts from the working directory.
    let typed = file.sources().flag("data", "data").flag("source", "../x");
    let paths: Paths = load(&typed).expect("it must be valid");
    assert_eq!((paths.data, paths.source), ("data".into(), "../x".into()));
    for elsewhere in ["https://git.example/app.git", "git@example:app.git", "app.git"] {
        let file = File::new(&format!("source = \"{elsewhere}\"\n"));
        let paths: Paths = load(&file.sources()).expect("it must be valid");
        assert_eq!(paths.source, elsewhere);
    }
}

#[test]
fn a_path_that_exists_only_in_the_working_directory_is_refused() {
    // Tests run in the folder of their package.
    let load_data = |path: &str, try_working_directory| {
        let file = File::new(&format!("data = {path:?}\n"));
        let paths: Result<Paths, _> = load(&Sources { try_working_directory, ..file.sources() });
        paths.map(|it| assert_eq!(it.data, file.0.path().join(path))).map_err(|it| it.to_string())
    };
    assert!(load_data("Cargo.toml", true).is_err_and(|it| it.contains("exists only as")));
    assert_eq!(load_data("Cargo.toml", false), Ok(()));
    // An unused folder of the same name is there by chance.
    assert_eq!(load_data("src", true), Ok(()));
}

#[test]
fn reads_files_saved_by_windows_editors_or_names_the_error() {
    let save = |bytes: &[u8]| {
        let file = File::new("");
        std::fs::write(file.0.path().join("node.toml"), bytes).expect("the write must succeed");
        file
    };
    let file = save(b"\xef\xbb\xbfname = \"n2\"\r\n[listen]\r\nstrict = false");
    let node: Node = load(&file.sources()).expect("it must be valid");
    assert_eq!((node.name.as_str(), node.listen.strict), ("n2", false));
    let cases: [(&[u8], &str); 3] = [
        (
            "# a “comment”\n[listen]\naddress = “127.0.0.1:1”\n".as_bytes(),
            "; also check line 3, column 11: type \" instead of “ (U+201C)",
        ),
        (
            b"name = \"n\xe4\"\n",
            "node.toml:1: not TOML: line 1, column 10: byte e4 is not UTF-8: save the file as UTF-8",
        ),
        (b"\xff\xfen\0", "node.toml:1: not TOML: the file is encoded in UTF-16: save it as UTF-8"),
    ];
    for (bytes, text) in cases {
        let error = refusal(&save(bytes).sources()).to_string();
        assert!(error.ends_with(text), "{error}");
    }
}

#[test]
fn keeps_the_position_of_a_syntax_error_after_typographic_text() {
    let file = File::new("name = \"\"\"\n“n1”\n\"\"\"\nlisten = = 1\n");
    let error = refusal(&file.sources()).to_string();
    assert!(error.contains("node.toml:4: not TOML: "), "{error}");
}
