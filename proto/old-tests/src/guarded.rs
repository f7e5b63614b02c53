//! Finds the changes that no test can judge: new packages, CI definitions and the settings of agents.
//!
//! Such files are *guarded*. They act outside the check, often with more rights, so the rules hold for every check.

use crate::dependencies::{CAUSES_BYTES_MAX, lists_dependencies, sentence};
use crate::syntax::is_among;
use crate::{TestFiles, Tree, ci, locks, paths, requirements};

/// Files and folders that instruct or configure agents, in lower case.
const OF_AGENTS: &str = "agents.md agent.md agents.override.md claude.md claude.local.md gemini.md qwen.md skill.md \
    copilot-instructions.md .mcp.json mcp.json .agents .claude .claude-plugin .codex .cursor .cursorrules \
    .cursorignore .gemini .geminiignore .qwen .windsurf .windsurfrules .clinerules .roo .roorules .roomodes \
    .continue .junie .kiro .amazonq .goosehints .openhands .opencode opencode.json opencode.jsonc .aider.conf.yml";
/// The folders of Copilot in `.github`.
const OF_COPILOT: &str = "instructions prompts agents chatmodes skills hooks copilot";
/// Files that name packages or their sources, besides those that [`lists_dependencies`] knows.
const MANIFESTS: &str = "Gemfile Pipfile Podfile pom.xml composer.json deno.json deno.jsonc go.work libs.versions.toml \
    build.gradle build.gradle.kts settings.gradle settings.gradle.kts build.sbt mix.exs pubspec.yaml Package.swift \
    Directory.Packages.props packages.config nuget.config NuGet.Config environment.yml environment.yaml pixi.toml \
    conanfile.txt conanfile.py vcpkg.json cpanfile stack.yaml MODULE.bazel build.zig.zon pnpm-workspace.yaml \
    .gitmodules .npmrc .yarnrc .yarnrc.yml bunfig.toml pip.conf uv.toml";
const MANIFEST_ENDINGS: &str = "csproj fsproj cabal gemfile";
/// Lock files that neither end in `.lock` or `.lockfile`, nor are known to [`locks::manifest_of`].
const LOCKS: &str = "go.work.sum packages.lock.json Package.resolved pylock.toml";
/// Most bytes of a path in a sentence.
const PATH_BYTES_MAX: usize = 120;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Agents,
    Ci,
    Requirements,
    Lock,
    Manifest,
}

fn kind(path: &str) -> Option<Kind> {
    let (_, name) = paths::split(path);
    let (_, ending) = paths::stem(path);
    let is_of_cargo = format!("/{}", path.trim_end_matches(".toml")).ends_with("/.cargo/config");
    if is_of_agents(path) {
        Some(Kind::Agents)
    } else if ci::is_definition(path) {
        Some(Kind::Ci)
    } else if requirements::is_known(path) {
        Some(Kind::Requirements)
    } else if locks::manifest_of(name).is_some() || is_among(name, LOCKS) || is_among(ending, "lock lockfile") {
        Some(Kind::Lock)
    } else {
        let is_named = is_among(name, MANIFESTS) || is_among(ending, MANIFEST_ENDINGS);
        (lists_dependencies(path) || is_named || is_of_cargo).then_some(Kind::Manifest)
    }
}

fn is_of_agents(path: &str) -> bool {
    let path = path.to_lowercase();
    let names = Vec::from_iter(path.split('/'));
    names.iter().any(|it| is_among(it, OF_AGENTS))
        || names.windows(2).any(|it| it[0] == ".github" && is_among(it[1], OF_COPILOT))
}

/// Whether [`TestFiles::guarded`] judges every change of this file, so that no check needs to read it.
pub fn is_guarded(path: &str) -> bool {
    kind(path).is_some()
}

/// Whether a file is guarded, and some of its changes land alone.
pub(crate) fn needs_text(path: &str) -> bool {
    kind(path).is_some_and(|it| it != Kind::Agents && (it != Kind::Ci || ci::is_yaml(path)))
}

impl TestFiles<'_> {
    /// Returns a sentence of at most 240 bytes that says why persons must decide about guarded files, or `None` if they
    /// need not. It leaves out a file of packages that [`TestFiles::redefinition`] reports. Always `None` unless the
    /// comparison is covering.
    pub fn guarded(&self) -> Option<String> {
        let cut = |text: &str, max: usize| text[..text.floor_char_boundary(max)].to_owned();
        let guarded = self.changed_paths().filter(|_| self.is_covering).filter_map(|it| Some((it, kind(it)?)));
        sentence(guarded.flat_map(|(path, kind)| {
            let objections = self.objections(path, kind).into_iter();
            objections.map(move |it| cut(&format!("{} {it}", cut(path, PATH_BYTES_MAX)), CAUSES_BYTES_MAX))
        }))
    }

    /// Each objection is the end of a sentence that begins with the path.
    fn objections(&self, path: &str, kind: Kind) -> Vec<String> {
        let (_, name) = paths::split(path);
        let text_or_empty = |tree: &Tree<'_>| if tree.contains_key(path) { self.text(tree, path) } else { Ok("") };
        let objection = match (kind, self.texts_of(path)) {
            (Kind::Agents, _) => "instructs or configures agents",
            (Kind::Ci, _) if self.has_only_versions(path) => return Vec::new(),
            (Kind::Ci, _) => "defines CI, and changes more than versions",
            _ if self.is_redefining(path) => return Vec::new(),
            (Kind::Requirements, _) => match (text_or_empty(&self.old), text_or_empty(&self.new)) {
                (Ok(old), Ok(new)) => return requirements::objections(old, new),
                _ => "cannot be compared",
            },
            (Kind::Lock, Some((old, new))) => return locks::objections(name, old, new),
            (Kind::Manifest, _) if self.is_updated(path) || self.has_only_versions(path) => return Vec::new(),
            (Kind::Manifest, Some(_)) => "can name packages, and changes more than versions and descriptions",
            (Kind::Lock | Kind::Manifest, None) => "can name packages, and is new, removed, or cannot be compared",
        };
        [objection.to_owned()].into_iter().chain(self.added_packages(path)).collect()
    }
}
