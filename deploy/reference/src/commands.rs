//! Generates the reference page of commands and options. It runs each built program with `--help`, parses the text
//! that clap prints, and does the same for every subcommand.

use crate::Result;
use crate::markdown::{link, opening, prose, required_prose, table};
use crate::programs::BuiltPrograms;

/// The programs that get a section. `redlatch-brain` is left out, because its help appears under `redlatch brain`.
const PROGRAMS: [&str; 6] =
    ["redlatch", "redlatch-node", "redlatch-verifier", "redlatch-sentinel", "redlatch-actuator", "redlatch-runner"];
const INTRODUCTION: &str = "\
People and agents use the tool `redlatch`. The other programs are services, and come at the end of this page.
[`redlatch brain`](#redlatch-brain) starts the program `redlatch-brain`, which takes the same commands.

Every command takes `--help`. The global options of `redlatch` are listed only once. [Output](output.md) explains the
exit codes, and [JSON answers](json.md) lists what `-o json` prints.";
const GLOBAL_HEADING: &str = "Global options:";
/// clap indents the description of an entry at least this far.
const DESCRIPTION_INDENT: &str = "        ";

/// A command or an option in a help text.
#[derive(Clone, PartialEq)]
pub(crate) struct HelpEntry {
    name: String,
    description: String,
}

pub(crate) fn page(programs: &BuiltPrograms) -> Result<String> {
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
    parent_options: &[HelpEntry],
    help: &dyn Fn(&str) -> Result<String>,
) -> Result<String> {
    let text = help(command)?;
    let (about, rest) = text.split_once("Usage: ").ok_or_else(|| format!("{command} prints no usage"))?;
    let (usage, rest) = rest.split_once("\n\n").unwrap_or((rest, ""));
    let usage = Vec::from_iter(usage.lines().map(str::trim)).join("\n");
    let level = "#".repeat(command.split(' ').count().clamp(2, 3));
    let about = required_prose(command, about)?;
    let mut page =
        format!("\n{level} {}\n\n{}.\n\n```text\n{usage}\n```\n", title(command), about.trim_end_matches('.'));
    let mut described_options = parent_options.to_vec();
    let mut inherited = Vec::new();
    let mut subcommands = Vec::new();
    for HelpBlock { heading, body } in blocks(rest) {
        let mut rows = Vec::new();
        let lists_options_or_arguments = body.trim_start().starts_with(['-', '<', '[']);
        // The help of `redlatch` itself groups its subcommands under several headings.
        let lists_subcommands = heading == "Commands:" || (command == "redlatch" && !body.trim().is_empty());
        if lists_options_or_arguments {
            for entry in entries(command, &body)? {
                if heading == GLOBAL_HEADING && parent_options.iter().any(|option| option.name == entry.name) {
                    continue;
                } else if parent_options.contains(&entry) {
                    inherited.push(format!("`{}`", entry.name));
                } else {
                    rows.push([format!("`{}`", entry.name), entry.description.clone()]);
                    described_options.push(entry);
                }
            }
        } else if lists_subcommands {
            for HelpEntry { name, description } in entries(command, &body)? {
                let path = format!("{command} {name}");
                rows.push([link(&format!("`{name}`"), &title(&path)), description]);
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
    subcommands.iter().try_fold(page, |page, subcommand| Ok(page + &section(subcommand, &described_options, help)?))
}

/// The heading of a command. A service's heading begins with "Service", because `redlatch-node` would otherwise have
/// the same link anchor as `redlatch node`.
fn title(command: &str) -> String {
    format!("{}`{command}`", if command.starts_with("redlatch-") { "Service " } else { "" })
}

struct HelpBlock<'a> {
    /// A line without indentation.
    heading: &'a str,
    /// The indented lines that follow it.
    body: String,
}

fn blocks(text: &str) -> Vec<HelpBlock<'_>> {
    let mut blocks: Vec<HelpBlock<'_>> = Vec::new();
    for line in text.lines() {
        match blocks.last_mut() {
            Some(block) if line.is_empty() || line.starts_with(' ') => block.body += &format!("{line}\n"),
            _ => blocks.push(HelpBlock { heading: line, body: String::new() }),
        }
    }
    blocks
}

/// Parses the commands or options in the body of one block. Leaves out `--help` and the command `help`.
fn entries(command: &str, body: &str) -> Result<Vec<HelpEntry>> {
    let mut entries: Vec<(&str, String)> = Vec::new();
    for line in body.lines().filter(|it| !it.trim().is_empty()) {
        match entries.last_mut() {
            Some((_, text)) if line.starts_with(DESCRIPTION_INDENT) => *text += &format!("\n{}", line.trim()),
            _ => {
                let (name, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
                entries.push((name, text.to_owned()));
            }
        }
    }
    entries.retain(|(name, _)| *name != "-h, --help" && name.split(' ').next() != Some("help"));
    let entry = |(name, text): (&str, String)| {
        let description = sentences(&format!("{command} {name}"), &text)?;
        Ok(HelpEntry { name: name.to_owned(), description })
    };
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
    Ok(format!("{}.{}{notes}", required_prose(name, text)?.trim_end_matches('.'), String::from_iter(values)))
}
