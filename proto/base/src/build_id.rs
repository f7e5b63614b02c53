//! Identifies the running build by the digest of its executable.
//!
//! Services report this digest, and compare it with the builds that the organism has approved. A test compares it
//! with the digest of the file that the test meant to start, and so never tests a stale binary.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::OnceLock;

use ring::digest::{Context, SHA256};

use crate::platform;

const CHUNK_BYTES: usize = 1 << 16;

/// SHA-256 of the running executable in lower-case hex, or `unknown` if the executable cannot be read.
///
/// Computed on first use.
pub fn build_id() -> &'static str {
    static ID: OnceLock<String> = OnceLock::new();
    // A simulated process has no executable of its own.
    if cfg!(madsim) {
        return "unknown";
    }
    ID.get_or_init(|| {
        platform::running_executable().and_then(|path| build_id_of(&path)).unwrap_or_else(|_| "unknown".to_owned())
    })
}

/// SHA-256 of an executable file in lower-case hex.
///
/// # Errors
/// The I/O error if the file cannot be read.
pub fn build_id_of(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    // Every service hashes its executable at its start. Without the processor's SHA instructions, ring is twice as fast
    // as the crate sha2.
    let mut hash = Context::new(&SHA256);
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut chunk)? {
            0 => return Ok(hex::encode(hash.finish())),
            read => hash.update(&chunk[..read]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_the_digest_of_the_running_executable() {
        let path = std::env::current_exe().expect("this test's file");
        assert_eq!(build_id(), build_id_of(&path).expect("readable"));
        let other = build_id_of(Path::new("/dev/null")).expect("readable");
        assert_eq!(other, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
        assert_ne!(build_id(), other);
    }
}
