//! Generates the reference pages of the manual. `make docs` runs this program in the repository's root.
//!
//! ```text
//!   the sources, read with syn ─▶ configuration, refusals, metrics, records, json ─┐
//!   the built programs ─────────▶ commands, tools ─────────────────────────────────┴─▶ docs/reference
//!   measurements, planted faults, intents, the release brief ─▶ inserts ─▶ tables in other pages
//! ```
//!
//! It links no crate of the product, so it can describe private types, and it builds quickly. A missing description is
//! an error, and so is source code that the program does not understand. So a page never silently leaves something out.

mod commands;
mod configuration;
mod defaults;
mod inserts;
mod intents;
mod json;
mod macros;
mod markdown;
mod measured;
mod metrics;
mod model;
mod programs;
mod records;
mod refusals;
mod sources;
mod tools;

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use programs::BuiltPrograms;
use sources::ProductSources;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// What to do with an outdated page.
#[derive(Clone, Copy, PartialEq)]
enum PageAction {
    Write,
    /// Write nothing, and fail.
    Check,
}

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let outcome = match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["--programs", folder] => run(folder, PageAction::Write),
        ["--programs", folder, "--check"] | ["--check", "--programs", folder] => run(folder, PageAction::Check),
        _ => Err("usage: redlatch-reference --programs DIR [--check]".into()),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(2)
    })
}

/// Generates all pages and inserts. `folder` has the built programs. A page that fails is reported, and the other pages
/// are still generated.
fn run(folder: &str, action: PageAction) -> Result<ExitCode> {
    let sources = ProductSources::read()?;
    let programs = BuiltPrograms(folder.into());
    let pages = [
        ("commands", commands::page(&programs)),
        ("configuration", configuration::page(&sources)),
        ("json", json::page(&sources)),
        ("metrics", metrics::page(&sources)),
        ("refusals", refusals::page(&sources)),
        ("tools", tools::page(&programs)),
    ];
    let mut code = ExitCode::SUCCESS;
    let mut write = |path: &str, page: Result<String>| {
        if let Err(error) = page.and_then(|page| update(Path::new(path), &page, action)) {
            eprintln!("error: {path}: {error}");
            code = ExitCode::FAILURE;
        }
    };
    for (name, page) in pages {
        write(&format!("docs/reference/{name}.md"), page);
    }
    match records::pages(&sources) {
        Ok(generated) => {
            // Report each page in the folder that is not generated. Before the first run the folder is missing, which
            // is no error.
            for entry in fs::read_dir(records::PAGES).into_iter().flatten() {
                let file = entry?.path();
                let path = file.display().to_string();
                if file.extension().is_some_and(|it| it == "md") && !generated.contains_key(&path) {
                    write(&path, Err("no topic has this page: remove the file, and the links to it".into()));
                }
            }
            for (path, page) in generated {
                write(&path, Ok(page));
            }
        }
        Err(error) => write(records::PAGES, Err(error)),
    }
    for (path, name, source, generate) in inserts::ALL {
        let text = generate(&sources::read(source)?);
        write(path, text.and_then(|text| inserts::replace(&sources::read(path)?, name, &text)));
    }
    Ok(code)
}

fn update(path: &Path, page: &str, action: PageAction) -> Result<()> {
    if fs::read_to_string(path).is_ok_and(|written| written == page) {
        Ok(())
    } else if action == PageAction::Check {
        Err("the page differs from the code: run `make docs`, and commit the result".into())
    } else {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        Ok(fs::write(path, page)?)
    }
}

#[cfg(test)]
mod tests;
