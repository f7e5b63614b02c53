//! libFuzzer searches for a command that panics a replica. It runs `admit`, `decide` and `evolve`
//! on generated commands.
//!
//! `raft/core/tests/poison.rs` runs each input and checks the result. The ordinary tests run it
//! with inputs of a seeded generator. Add every crash that is found here to those tests.
#![no_main]

#[path = "../../tests/poison.rs"]
mod poison;
#[path = "../../tests/resealed.rs"]
mod resealed;
#[path = "../../../../tests/kit/src/journal/mod.rs"]
mod world;

use std::path::Path;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;

/// Building the histories takes seconds. Running one input takes a millisecond.
static BENCH: LazyLock<poison::CommandFuzzer> = LazyLock::new(poison::CommandFuzzer::new);

/// Writes a seed input for every command of the histories to the folder in `FUZZ_SEEDS`.
fn write_seeds() {
    let Some(folder) = std::env::var_os("FUZZ_SEEDS") else {
        return;
    };
    for (n, seed) in BENCH.seeds().iter().enumerate() {
        let path = Path::new(&folder).join(format!("seed-{n:03}"));
        std::fs::write(&path, seed).expect("the folder of the seeds can be written");
    }
}

fuzz_target!(init: write_seeds(), |input: &[u8]| {
    BENCH.run_input(input);
});
