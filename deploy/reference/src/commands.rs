//! Generates the reference page of commands and options. It runs each built program with `--help`, parses the text
//! that clap prints, and does the same for every subcommand.

use crate::Result;
use crate::markdown::{described, link, opening, prose, table};
use crate::programs::Programs;

/// The programs that get a section. `redlatch-brain` is left out, because its help appears under `redlatch brain`.
const PROGRAMS: [&str; 6] =
    ["redlatch", "redlatch-node", "redlatch-verifier", "redlatch-sentinel", "redlatch-actuator", "redlatch-runner"];
const INTRODUCTION: &str = "\
People and agents use the tool `redlatch`. The other programs are services, and come at the end of this page.
[`redlatch brain`](#redlatch-brain) starts the program `redlatch-brain`, which takes the same commands.

Every command takes `--help`. The global options of `redlatch` are listed only once. [Output](output.md) explains the
exit codes, and [JSON answers](json.md) lists what `-o json` prints.";
const GLOBAL: &str = "Global options:";
/// clap indents the description of an entry at least this far.
const CONTINUATION: &str = "        ";

/// The name of a command or an option, and its description.
type Entry = [String; 2];

pub(crate) fn page(programs: &Programs) -> Result<String> {
    let help = |command: &str| match command {
        "redlatch" => programs.output("redlatch help --all"),
        _ => programs.output(&format!("{command} --help")),
    };
    let sections: Result<String> = PROGRAMS.iter().map(|it| section(it, &[], &help)).collect();
    Ok(opening("Commands", "the help of the programs", INTRODUCTION) + &sections?)
}

/// Describes a command and all its subcommands. `parent_options` has the options that the sections of its parents have
/// already described. `help` returns the help text of a command.
pub(crate) fn section(
    command: &str,
    parent_options: &[Entry],
    help: &dyn Fn(&str) -> Result<String>,
) -> Result<String> {
    let text = help(command)?;
    let (about, rest) = text.split_once("Usage: ").ok_or_else(|| format!("{command} prints no usage"))?;
    let (usage, rest) = rest.split_once("\n\n").unwrap_or((rest, ""));
    let usage = Vec::from_iter(usage.lines().map(str::trim)).join("\n");
    let level = "#".repeat(command.split(' ').count().clamp(2, 3));
    let about = described(command, about)?;
    let mut page =
        format!("\n{level} {}\n\n{}.\n\n```text\n{usage}\n```\n", title(command), about.trim_end_matches('.'));
    let mut described_options = parent_options.to_vec();
    let mut inherited = Vec::new();
    let mut subcommands = Vec::new();
    for (heading, body) in blocks(rest) {
        let mut rows = Vec::new();
        let lists_options_or_arguments = body.trim_start().starts_with(['-', '<', '[']);
        // The help of `redlatch` itself groups its subcommands under several headings.
        let lists_subcommands = heading == "Commands:" || (command == "redlatch" && !body.trim().is_empty());
        if lists_options_or_arguments {
            for entry in entries(command, &body)? {
                if heading == GLOBAL && parent_options.iter().any(|it| it[0] == entry[0]) {
                    continue;
                } else if parent_options.contains(&entry) {
                    inherited.push(format!("`{}`", entry[0]));
                } else {
                    rows.push([format!("`{}`", entry[0]), entry[1].clone()]);
                    described_options.push(entry);
                }
            }
        } else if lists_subcommands {
            for [name, about] in entries(command, &body)? {
                let path = format!("{command} {name}");
                rows.push([link(&format!("`{name}`"), &title(&path)), about]);
                subcommands.push(path);
            }
        } else if body.trim().is_empty() {
            page += &format!("\n{}\n", prose(heading));
        } else {
            page += &format!("\n{}\n\n```text\n{}\n```\n", prose(heading), body.trim_matches('\n'));
        }
        page += &table([heading.trim_end_matches(':'), "Meaning"], &rows);
    }
    if !inherited.is_empty() {
        page += &format!("\nLike its parent command, it takes {}.\n", inherited.join(", "));
    }
    subcommands.iter().try_fold(page, |page, it| Ok(page + &section(it, &described_options, help)?))
}

/// The heading of a command. A service's heading begins with "Service", because `redlatch-node` would otherwise have
/// the same link anchor as `redlatch node`.
fn title(command: &str) -> String {
    format!("{}`{command}`", if command.starts_with("redlatch-") { "Service " } else { "" })
}

/// Splits a help text into blocks. Each block has a heading, which is a line without indentation, and a body with the
/// indented lines that follow it.
fn blocks(text: &str) -> Vec<(&str, String)> {
    let mut blocks: Vec<(&str, String)> = Vec::new();
    for line in text.lines() {
        match blocks.last_mut() {
            Some((_, body)) if line.is_empty() || line.starts_with(' ') => *body += &format!("{line}\n"),
            _ => blocks.push((line, String::new())),
        }
    }
    blocks
}

/// Parses the commands or options in the body of one block. Leaves out `--help` and the command `help`.
fn entries(command: &str, body: &str) -> Result<Vec<Entry>> {
    let mut entries: Vec<(&str, String)> = Vec::new();
    for line in body.lines().filter(|it| !it.trim().is_empty()) {
        match entries.last_mut() {
            Some((_, text)) if line.starts_with(CONTINUATION) => *text += &format!("\n{}", line.trim()),
            _ => {
                let (name, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
                entries.push((name, text.to_owned()));
            }
        }
    }
    entries.retain(|(name, _)| *name != "-h, --help" && name.split(' ').next() != Some("help"));
    let entry = |(name, text): (&str, String)| Ok([name.to_owned(), sentences(&format!("{command} {name}"), &text)?]);
    entries.into_iter().map(entry).collect()
}

/// Returns the description of the entry `name` as sentences. This includes clap's list of possible values, and its
/// notes in brackets, such as `[default: 5]`.
fn sentences(name: &str, text: &str) -> Result<String> {
    let (mut text, mut notes) = (text.trim(), String::new());
    while let Some((before, note)) = text.strip_suffix(']').and_then(|it| it.rsplit_once('[')) {
        let sentence = match note.split_once(": ") {
            Some(("default", value)) if value.contains(' ') => format!(" Default: {}.", prose(value)),
            Some(("default", value)) => format!(" Default: `{value}`."),
            Some(("env", variable)) => format!(" Variable: `{}`.", variable.trim_end_matches('=')),
            Some(("possible values", values)) => format!(" Values: `{}`.", values.replace(", ", "`, `")),
            _ => break,
        };
        notes.insert_str(0, &sentence);
        text = before.trim_end();
    }
    let (text, values) = text.split_once("Possible values:").unwrap_or((text, ""));
    let values = values.split("\n- ").skip(1).map(|value| match value.split_once(':') {
        Some((word, meaning)) => format!(" `{word}`: {}.", prose(meaning).trim_end_matches('.')),
        None => format!(" `{value}`."),
    });
    Ok(format!("{}.{}{notes}", described(name, text)?.trim_end_matches('.'), String::from_iter(values)))
}
