//! A machine on which no sandbox starts.

use super::*;

const USAGE: i32 = 2;

/// Runs a program of redlatch in `folder`, where `bwrap` always fails, and expects a refusal with the remedy.
#[track_caller]
fn assert_refuses(folder: &Path, program: &str, line: &str) {
    let mut broken = command(Path::new("bwrap"));
    broken.current_dir(folder).args(["--dev-bind", "/", "/", "--ro-bind", "/bin/false", "/usr/bin/bwrap", "--"]);
    broken.arg(binary(program)).args(line.split(' '));
    Answer::of(&mut broken).assert_exit(USAGE, &["the sandbox does not start", "apt-get install bubblewrap"]);
}

/// `redlatch dev` has made the clone's organism.
pub(super) fn nothing_starts_without_a_sandbox(clone: &Checkout) {
    assert_refuses(&clone.folder, "redlatch", "dev ../unmade --repo . --check ls");
    assert!(!clone.folder.with_file_name("unmade").exists());
    assert_refuses(&clone.folder, "redlatch", "dev ../organism");
    assert_refuses(&clone.folder, "redlatch", "demo");
    assert_refuses(&clone.organism.join("clients/runner"), "redlatch-runner", "--config runner.toml");
}
