//! Collects the files that no parser has fully read, so that an `impact` may miss their users.
//!
//! A changed file of unparsed code makes the answer abstain. The others mostly add a warning. A file of an unknown kind
//! is treated as code.

use std::collections::BTreeSet;

use redlatch_brain_model::{BrainAnswer, Confidence, Extraction, ExtractionOutcome, Limit, LimitKind};

use crate::kinds::{self, FileRole, Language};
use crate::snapshot::{CommittedFile, Snapshot};
use crate::view::{counted, some_of};

/// The extensions of data files, which define nothing that code could call. A file without an extension is listed by
/// its whole name.
const DATA_EXTENSIONS: &str = "json jsonc jsonl yaml yml toml ini cfg conf properties env xml xsd csv tsv txt lock sum mod snap golden \
    po pot pem crt der svg png jpg jpeg gif ico webp woff woff2 ttf otf mp3 mp4 gitignore gitattributes gitkeep \
    dockerignore editorconfig mailmap codeowners license copying notice authors readme changelog changes news version";

/// In lower case.
fn extension_or_name(path: &str) -> String {
    kinds::file_name(path).rsplit('.').next().unwrap_or_default().to_ascii_lowercase()
}

fn is_data(path: &str) -> bool {
    let kind = extension_or_name(path);
    DATA_EXTENSIONS.split(' ').any(|it| it == kind) && kinds::file_name(path) != "CMakeLists.txt"
}

/// The language of a file, by its extension or by the program in its first line.
fn language(path: &str, text: &str) -> String {
    let extension = kinds::extension(path);
    let name = kinds::file_name(path);
    let command = text.lines().next().and_then(|it| it.strip_prefix("#!")).unwrap_or_default();
    let program =
        command.split_whitespace().map(kinds::file_name).find(|word| *word != "env" && !word.starts_with('-'));
    let known = Language::of(path).map(|language| match language {
        Language::Rust => "Rust",
        Language::Python => "Python",
        Language::Go => "Go",
        Language::Script if extension.contains('t') => "TypeScript",
        Language::Script => "JavaScript",
        Language::Java if extension == "java" => "Java",
        Language::Java => "Kotlin",
        Language::C if extension.len() == 1 => "C",
        Language::C => "C++",
        Language::CSharp => "C#",
        Language::Ruby => "Ruby",
        Language::Php => "PHP",
    });
    match (known.or(kinds::unparsed_language(path)), program) {
        (Some(language), _) => language.to_owned(),
        (_, Some(program)) => format!("{program:.20} script"),
        _ if name == "CMakeLists.txt" => "CMake".to_owned(),
        _ if name.ends_with("file") => name.to_owned(),
        _ if extension.is_empty() => "unknown language".to_owned(),
        _ => extension.to_uppercase(),
    }
}

/// The changed files that no parser has read completely, each with its language.
#[derive(Default)]
pub(super) struct UnparsedFiles {
    /// Code in which the brain found no structure, or for which it has no parser.
    code: BTreeSet<String>,
    /// Data files. The brain does not know which code reads them.
    data: BTreeSet<String>,
    /// Source files that the brain has understood only in part.
    partial: BTreeSet<String>,
}

fn listed(files: &BTreeSet<String>) -> String {
    some_of(files.iter().map(String::as_str))
}

impl UnparsedFiles {
    /// Records a changed file if it was not fully parsed. A document is never recorded, because no code calls it.
    pub(super) fn record(&mut self, path: &str, text: &str, extraction: &Extraction) {
        let language = language(path, text);
        let is_script = text.starts_with("#!");
        if Language::of(path).is_some() {
            let has_structure =
                !(extraction.symbols.is_empty() && extraction.references.is_empty() && extraction.imports.is_empty());
            let files = if has_structure { &mut self.partial } else { &mut self.code };
            if extraction.outcome != ExtractionOutcome::Ingested {
                files.insert(format!("{path} ({language}: {})", extraction.reason));
            }
        } else if is_script || FileRole::of(kinds::file_name(path), "") != FileRole::Document {
            let files = if is_data(path) && !is_script { &mut self.data } else { &mut self.code };
            files.insert(format!("{path} ({language})"));
        }
    }

    /// Like `record`, for a deleted file. The users of a deleted file are found by its symbols, so a file that defined
    /// no symbol is recorded too.
    pub(super) fn record_deleted(&mut self, path: &str, text: &str, extraction: &Extraction) {
        self.record(path, text, extraction);
        if extraction.outcome == ExtractionOutcome::Ingested && extraction.symbols.is_empty() {
            self.partial.insert(format!("{path} (deleted, and defined no name)"));
        }
    }

    /// Records a source file whose old version was not fully parsed, because some removed symbols may then be unknown.
    pub(super) fn record_old_version(&mut self, path: &str, extraction: &Extraction) {
        if Language::of(path).is_some() && extraction.outcome != ExtractionOutcome::Ingested {
            self.partial.insert(format!("the old version of {path}"));
        }
    }

    /// Adds the files to `answer`. Unparsed code changes the verdict to `abstain`.
    ///
    /// A data file does so too if `is_named`, which means that the question names a file or symbol and not two commits.
    /// Between commits, a data file only adds a warning, because most commits change some data.
    pub(super) fn add_to(mut self, answer: &mut BrainAnswer, is_named: bool) {
        if is_named {
            self.code.append(&mut self.data);
        }
        let mut limit = |text| answer.limits.push(Limit { kind: LimitKind::UnreadFiles, text });
        if !self.partial.is_empty() {
            limit(format!("only partly understood, so users may be missing: {}", listed(&self.partial)));
            answer.reason += "; users may be missing";
        }
        if !self.data.is_empty() {
            limit(format!("the brain does not know which code reads {}", listed(&self.data)));
            answer.reason += &format!("; the effect of {} is not known", counted(self.data.len(), "data file"));
        }
        if !self.code.is_empty() {
            answer.verdict = Confidence::Abstain;
            answer.reason =
                format!("the brain could not read {}, so it does not know what the change reaches", listed(&self.code));
        }
    }
}

/// Warns of the snapshot's unparsed source files, because they may contain callers that the brain cannot see. Returns
/// `None` if there is no such file.
pub(super) fn unparsed_callers(snapshot: &Snapshot) -> Option<Limit> {
    let is_unparsed = |file: &&CommittedFile| match Language::of(&file.path) {
        Some(_) => {
            !file.outcome.is_read() || (file.role == FileRole::Generated && file.outcome == ExtractionOutcome::Degraded)
        }
        None => kinds::unparsed_language(&file.path).is_some(),
    };
    let mut files = Vec::from_iter(snapshot.files().iter().filter(is_unparsed));
    files.sort_by_key(|it| it.role != FileRole::Code);
    let languages = Vec::from_iter(BTreeSet::from_iter(files.iter().map(|it| language(&it.path, "")))).join(", ");
    let count = counted(files.len(), "file");
    let paths = some_of(files.iter().map(|it| it.path.as_str()));
    let text = format!("callers may be in {count} that the brain cannot parse ({languages}): {paths}");
    (!files.is_empty()).then_some(Limit { kind: LimitKind::UnreadFiles, text })
}
