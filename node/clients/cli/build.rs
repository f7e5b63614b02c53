//! Sets `SOURCE_COMMIT`, the commit that `--version` prints, in a build without make, such as `cargo install`. Under
//! make, deploy/env.sh has already set that variable.

use std::path::Path;
use std::process::Command;

/// Git appends to this file whenever `HEAD` moves, so cargo watches it to know when to run this script again.
const HEAD_LOG: &str = "../../../.git/logs/HEAD";

fn main() {
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    if std::env::var_os("SOURCE_COMMIT").is_some() || !Path::new(HEAD_LOG).exists() {
        return;
    }
    println!("cargo::rerun-if-changed={HEAD_LOG}");
    if let Ok(git) =
        Command::new("git").args(["describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"]).output()
    {
        println!("cargo::rustc-env=SOURCE_COMMIT={}", String::from_utf8_lossy(&git.stdout).trim());
    }
}
