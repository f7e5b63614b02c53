//! Finds the changes that no test can judge: new packages, CI definitions and the settings of agents.
//!
//! These guarded files act outside the check, often with more rights, so the rules hold for every check.

use crate::dependencies::{CAUSES_BYTES_MAX, FileTexts, join_causes, lists_dependencies};
use crate::syntax::is_among;
use crate::{FileListing, TestFiles, ci, locks, paths, requirements};

/// Files and folders that instruct or configure agents, in lower case.
const AGENT_FILES: &str = "agents.md agent.md agents.override.md claude.md claude.local.md gemini.md qwen.md skill.md \
    copilot-instructions.md .mcp.json mcp.json .agents .claude .claude-plugin .codex .cursor .cursorrules \
    .cursorignore .gemini .geminiignore .qwen .windsurf .windsurfrules .clinerules .roo .roorules .roomodes \
    .continue .junie .kiro .amazonq .goosehints .openhands .opencode opencode.json opencode.jsonc .aider.conf.yml";
/// The folders of Copilot in `.github`.
const COPILOT_FOLDERS: &str = "instructions prompts agents chatmodes skills hooks copilot";
/// Files that name packages or their sources, besides those that [`lists_dependencies`] knows.
const MANIFESTS: &str = "Gemfile Pipfile Podfile pom.xml composer.json deno.json deno.jsonc go.work libs.versions.toml \
    build.gradle build.gradle.kts settings.gradle settings.gradle.kts build.sbt mix.exs pubspec.yaml Package.swift \
    Directory.Packages.props packages.config nuget.config NuGet.Config environment.yml environment.yaml pixi.toml \
    conanfile.txt conanfile.py vcpkg.json cpanfile stack.yaml MODULE.bazel build.zig.zon pnpm-workspace.yaml \
    .gitmodules .npmrc .yarnrc .yarnrc.yml bunfig.toml pip.conf uv.toml";
const MANIFEST_EXTENSIONS: &str = "csproj fsproj cabal gemfile";
/// Lock files that neither end in `.lock` or `.lockfile`, nor are known to [`locks::manifest_of`].
const LOCKS: &str = "go.work.sum packages.lock.json Package.resolved pylock.toml";
/// Most bytes of a path in a sentence.
const PATH_BYTES_MAX: usize = 120;

#[derive(Clone, Copy, PartialEq, Eq)]
enum GuardedKind {
    Agents,
    Ci,
    Requirements,
    Lock,
    Manifest,
}

fn guarded_kind(path: &str) -> Option<GuardedKind> {
    let name = paths::file_name(path);
    let extension = paths::extension_of(path);
    let is_cargo_config = format!("/{}", path.trim_end_matches(".toml")).ends_with("/.cargo/config");
    if is_agent_file(path) {
        Some(GuardedKind::Agents)
    } else if ci::is_definition(path) {
        Some(GuardedKind::Ci)
    } else if requirements::is_known(path) {
        Some(GuardedKind::Requirements)
    } else if locks::manifest_of(name).is_some() || is_among(name, LOCKS) || is_among(extension, "lock lockfile") {
        Some(GuardedKind::Lock)
    } else {
        let is_named = is_among(name, MANIFESTS) || is_among(extension, MANIFEST_EXTENSIONS);
        (lists_dependencies(path) || is_named || is_cargo_config).then_some(GuardedKind::Manifest)
    }
}

fn is_agent_file(path: &str) -> bool {
    let path = path.to_lowercase();
    let names = Vec::from_iter(path.split('/'));
    names.iter().any(|it| is_among(it, AGENT_FILES))
        || names.windows(2).any(|pair| pair[0] == ".github" && is_among(pair[1], COPILOT_FOLDERS))
}

/// Whether [`TestFiles::guarded`] judges every change of this file, so that no check needs to read it.
pub fn is_guarded(path: &str) -> bool {
    guarded_kind(path).is_some()
}

/// Whether a file is guarded, and some of its changes land alone.
pub(crate) fn needs_text(path: &str) -> bool {
    guarded_kind(path).is_some_and(|kind| kind != GuardedKind::Agents && (kind != GuardedKind::Ci || ci::is_yaml(path)))
}

impl TestFiles<'_> {
    /// Returns a sentence of at most 240 bytes that says why persons must decide about guarded files, or `None` if they
    /// need not. It leaves out a file of packages that [`TestFiles::redefinition`] reports. Always `None` below
    /// feature level 12.
    pub fn guarded(&self) -> Option<String> {
        let cut = |text: &str, max: usize| text[..text.floor_char_boundary(max)].to_owned();
        let guarded = self
            .changed_paths()
            .filter(|_| self.has_level12_rules)
            .filter_map(|path| Some((path, guarded_kind(path)?)));
        join_causes(guarded.flat_map(|(path, kind)| {
            let objections = self.objections(path, kind).into_iter();
            objections
                .map(move |objection| cut(&format!("{} {objection}", cut(path, PATH_BYTES_MAX)), CAUSES_BYTES_MAX))
        }))
    }

    /// Each objection is the end of a sentence that begins with the path.
    fn objections(&self, path: &str, kind: GuardedKind) -> Vec<String> {
        let name = paths::file_name(path);
        let text_or_empty =
            |tree: &FileListing<'_>| if tree.contains_key(path) { self.text(tree, path) } else { Ok("") };
        let objection = match (kind, self.texts_of(path)) {
            (GuardedKind::Agents, _) => "instructs or configures agents",
            (GuardedKind::Ci, _) if self.changes_only_versions(path) => return Vec::new(),
            (GuardedKind::Ci, _) => "defines CI, and changes more than versions",
            _ if self.is_redefining(path) => return Vec::new(),
            (GuardedKind::Requirements, _) => match (text_or_empty(&self.old), text_or_empty(&self.new)) {
                (Ok(old), Ok(new)) => return requirements::objections(old, new),
                _ => "cannot be compared",
            },
            (GuardedKind::Lock, Some(FileTexts { old, new })) => return locks::objections(name, old, new),
            (GuardedKind::Manifest, _) if self.has_harmless_update(path) || self.changes_only_versions(path) => {
                return Vec::new();
            }
            (GuardedKind::Manifest, Some(_)) => "can name packages, and changes more than versions and descriptions",
            (GuardedKind::Lock | GuardedKind::Manifest, None) => {
                "can name packages, and is new, removed, or cannot be compared"
            }
        };
        [objection.to_owned()].into_iter().chain(self.added_packages(path)).collect()
    }
}
