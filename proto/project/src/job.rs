//! A job of a CI file, in a form that is the same for every forge, and what the readers of these files share.

use std::cmp::Reverse;

use serde_json::{Map, Value};

use crate::ecosystem::ProjectFiles;
use crate::outcome::{JobOrigin, Omission, OmissionReason};
use crate::script::has_part;

/// The most bytes of a CI file, and of its texts after aliases are expanded.
const FILE_BYTES_MAX: usize = 512 * 1024;
/// The most values of a CI file after aliases are expanded.
const VALUES_MAX: usize = 50_000;
/// The most rows of a matrix that are built. GitHub has the same limit.
pub(crate) const ROWS_MAX: usize = 256;
/// The most steps of a job, and the most files that one file may include.
pub(crate) const PARTS_MAX: usize = 100;
/// Words in the name of a job, or in a row of its matrix, which say that it is not the ordinary run of the tests.
const UNUSUAL: &str = "nightly beta dev head pypy pypy3 graalpy jruby truffleruby miri msrv minimal minimum min lowest \
    oldest valgrind sanitize sanitizer sanitizers asan ubsan tsan msan cross wasm wasm32 i686 arm arm64 aarch64 musl \
    android mingw bench benchmark fuzz e2e integration browser downstream examples lint docs doc typing types mypy \
    coverage release publish deploy pages experimental";

/// The values of one row of a matrix.
pub(crate) type MatrixRow = Map<String, Value>;
/// Pairs of a variable's name and its value.
pub(crate) type EnvVariables = Vec<(String, String)>;

#[derive(Clone, Default)]
pub(crate) struct CiJob {
    pub(crate) origin: JobOrigin,
    pub(crate) variables: EnvVariables,
    /// Whether `$NAME` in the value of a variable stands for another variable, as it does on GitLab.
    pub(crate) expands_variables: bool,
    pub(crate) services: Vec<CiService>,
    pub(crate) steps: Vec<CiStep>,
    pub(crate) omissions: Vec<Omission>,
    /// Grows with each sign that this is not the ordinary run of the tests.
    pub(crate) penalty: usize,
}

/// A script that runs in a shell of its own.
#[derive(Clone, Default)]
pub(crate) struct CiStep {
    pub(crate) script: String,
    pub(crate) folder: String,
    pub(crate) variables: EnvVariables,
}

/// A container that runs beside a job.
#[derive(Clone, Default)]
pub(crate) struct CiService {
    /// The name under which the job reaches the container.
    pub(crate) host: String,
    pub(crate) image: String,
    pub(crate) port: Option<u16>,
    pub(crate) variables: EnvVariables,
}

/// Reads a YAML file. Of several documents, returns the last one, because GitLab puts a header first.
pub(crate) fn read_yaml(files: ProjectFiles<'_>, path: &str) -> Result<Value, Omission> {
    let source = (files.read)(path);
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_nodes: VALUES_MAX, max_total_scalar_bytes: FILE_BYTES_MAX, enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: VALUES_MAX },
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins,
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        local_tags_as_maps: true,
        with_snippet: false,
    };
    let parse = || serde_saphyr::from_multiple_with_options::<Value>(&source, options).ok()?.pop();
    let document = (source.len() <= FILE_BYTES_MAX).then(parse).flatten();
    document.filter(Value::is_object).ok_or_else(|| Omission::new(path, OmissionReason::Unreadable))
}

/// A scalar as a script would see it. Empty for any other value.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        _ => String::new(),
    }
}

/// The items of a list. A single value counts as a list of one.
pub(crate) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        _ => std::slice::from_ref(value),
    }
}

pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// All combinations of the values of these keys.
pub(crate) fn combinations<'a>(axes: impl Iterator<Item = (&'a String, &'a Value)>) -> Vec<MatrixRow> {
    axes.take(PARTS_MAX).fold(vec![MatrixRow::new()], |rows, (key, values)| {
        let with =
            |row: &MatrixRow, value: &Value| row.clone().into_iter().chain([(key.clone(), value.clone())]).collect();
        rows.iter().flat_map(|row| items(values).iter().map(move |it| with(row, it))).take(ROWS_MAX).collect()
    })
}

/// The words of a name, without the chores that a job such as `lint-and-test` does beside its tests.
pub(crate) fn without_chores(name: &str) -> String {
    let is_joint = has_part("and", name) && has_part("test tests", name);
    let is_chore = |word: &str| is_joint && has_part("lint coverage docs release publish deploy", word);
    Vec::from_iter(name.split(|it: char| !it.is_alphanumeric()).filter(|it| !is_chore(it))).join(" ")
}

/// How much a name says that a job is not the ordinary run of the tests.
pub(crate) fn penalty(name: &str) -> usize {
    2 * without_chores(name).split(' ').filter(|it| has_part(UNUSUAL, it)).count()
}

/// Whether the labels of a runner name another system than Linux.
pub(crate) fn is_other_system(labels: &str) -> bool {
    has_part("windows win macos mac osx darwin msvc freebsd", labels)
}

/// A row of a matrix, adapted to this machine.
#[derive(Default)]
pub(crate) struct AdaptedRow {
    /// Lowest for an ordinary row that needs no change.
    pub(crate) penalty: usize,
    pub(crate) row: MatrixRow,
}

/// Puts this machine's version of Python into a row, because jobs choose their environments by that value.
pub(crate) fn adapt(mut row: MatrixRow, files: ProjectFiles<'_>) -> AdaptedRow {
    let mut sum = 0;
    for (key, value) in &mut row {
        sum += if *value == true { penalty(key) } else { penalty(&value.to_string()) };
        let old = text(value);
        let is_version = key.to_lowercase().starts_with("py") && (old.starts_with("3.") || old.contains("${{"));
        let new = if is_version { (files.python_version)() } else { with_installed_python(&old, files) };
        if new != old && !new.is_empty() {
            sum += 1;
            *value = new.into();
        }
    }
    AdaptedRow { penalty: sum, row }
}

/// Orders rows from the newest toolchain to the oldest, because rows for old toolchains often leave out tests.
pub(crate) fn toolchain_age(row: &MatrixRow) -> Reverse<Vec<u32>> {
    let versions = row
        .iter()
        .filter(|(key, _)| has_part("rust toolchain channel node go ruby java", key))
        .map(|(_, value)| text(value));
    Reverse(
        versions
            .flat_map(|version| Vec::from_iter(version.split('.').map(|number| number.parse().unwrap_or(u32::MAX))))
            .collect(),
    )
}

/// Replaces the version in the name of an environment of tox, such as `py312-django`, by this machine's version.
pub(crate) fn with_installed_python(name: &str, files: ProjectFiles<'_>) -> String {
    let is_version =
        |text: &&str| !text.is_empty() && text.chars().all(|letter| letter.is_ascii_digit() || letter == '.');
    let factors = name.split('-').map(|factor| {
        match factor.strip_prefix("py3").filter(is_version).map(|it| (it, (files.python_version)())) {
            Some((old, own)) if old.starts_with('.') => format!("py{own}"),
            Some((_, own)) => format!("py{}", own.replace('.', "")),
            None => factor.to_owned(),
        }
    });
    Vec::from_iter(factors).join("-")
}

/// A row as users read it, such as `os=ubuntu-latest`.
pub(crate) fn describe(row: &MatrixRow) -> Vec<String> {
    let shown =
        row.iter().map(|(key, value)| (key, if value.is_object() { text(&value["name"]) } else { text(value) }));
    shown
        .filter(|(_, value)| !value.is_empty() && !value.contains("${{"))
        .map(|(key, value)| format!("{key}={value}"))
        .collect()
}
