//! Runs the product's built programs, for the reference pages that are generated from their output.

use std::path::PathBuf;
use std::process::Command;

use crate::Result;

/// The folder with the programs.
pub(crate) struct BuiltPrograms(pub(crate) PathBuf);

impl BuiltPrograms {
    /// Runs a command line, and returns its standard output. The program gets neither the caller's environment nor a
    /// terminal, and `COLUMNS` is so large that it wraps no line.
    pub(crate) fn output(&self, line: &str) -> Result<String> {
        let mut words = line.split(' ');
        let program = self.0.join(words.next().unwrap_or_default());
        let output = Command::new(&program).args(words).env_clear().env("COLUMNS", "10000").output();
        let output = output.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        if !output.status.success() {
            return Err(format!("`{line}` has failed: {}", String::from_utf8_lossy(&output.stderr)).into());
        }
        Ok(String::from_utf8(output.stdout)?)
    }
}
