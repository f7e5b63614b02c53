//! Runs the commands that `docs/internals/simulation.md` shows, and compares the document's picture with the run.

use std::path::Path;
use std::process::{Command, Output};

use crate::support::printed;

const TEXT: &str = include_str!("../../../docs/internals/simulation.md");
const PICTURE: &str = include_str!("../../../docs/pictures/latch-ignored.svg");

/// Runs a command of the document in `folder`. Its output goes to the file that the command names.
fn run(command: &str, folder: &Path) -> Output {
    let (command, file) = match command.split_once(" > ") {
        Some((command, file)) => (command, Some(file)),
        None => (command, None),
    };
    let mut words = command.split(' ');
    let program = match words.next() {
        Some("redlatch-sim") => env!("CARGO_BIN_EXE_redlatch-sim"),
        Some("redlatch-trace") => env!("CARGO_BIN_EXE_redlatch-trace"),
        other => panic!("the document must run only programs of the simulator, not {other:?}"),
    };
    let output = Command::new(program).args(words).current_dir(folder).output().expect("the program must start");
    if let Some(file) = file {
        std::fs::write(folder.join(file), &output.stdout).expect("the folder must be writable");
    }
    output
}

/// The prominent words of a picture: its latches and failures.
fn words(picture: &str) -> Vec<&str> {
    let loud = ["class=\"latch-word\"", "class=\"failure-word\""];
    let lines = picture.lines();
    let lines = lines.filter(|line| loud.iter().any(|class| line.contains(class)));
    let mut words: Vec<&str> = lines.filter_map(|line| line.split(['<', '>']).nth(2)).collect();
    words.sort_unstable();
    words
}

#[test]
fn the_document_shows_the_picture_of_its_run() {
    let name = format!("documented-{}", std::process::id());
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&folder).expect("the target directory can be written");
    let commands: Vec<&str> =
        TEXT.lines().filter(|line| line.starts_with("redlatch-") && line.contains("run.trace")).collect();
    let (simulate, shows) = commands.split_first().expect("the document has commands");
    let found = run(simulate, &folder);
    assert_eq!(found.status.code(), Some(1), "{}", printed(&found));
    for show in shows {
        let shown = run(show, &folder);
        assert!(shown.status.success(), "{show}: {}", printed(&shown));
    }
    let picture = std::fs::read_to_string(folder.join("latch-ignored.svg"));
    let picture = picture.expect("the document makes the picture");
    assert!(words(PICTURE).contains(&"nothing_positive_after_latch"));
    assert_eq!(
        words(&picture),
        words(PICTURE),
        "docs/pictures/latch-ignored.svg differs from its run; run the commands in docs/internals/simulation.md again"
    );
    std::fs::remove_dir_all(&folder).expect("the folder must exist");
}
