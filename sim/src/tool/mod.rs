//! The command line of the simulator. The right column names the module that carries out each option.
//!
//! ```text
//!   --seed N        one run, in this process                                  one
//!   --replay FILE   the same, from a recorded script                          one
//!   --minimize      the fewest operations that still fail in the same way     minimize ─┐
//!   --seeds A..B    each in its own process, --jobs at a time                 seeds ────┴▶ child: --seed, --replay
//! ```
//!
//! A second run in the same process would differ from the same run in a fresh process. So for several runs, this
//! program starts itself as a child process for each run.

mod arguments;
mod child;
mod minimize;
mod one;
mod progress;
mod seeds;

use std::process::ExitCode;

use clap::Parser;

use arguments::{Arguments, RunRequest};

/// Exit code for a wrong command line, or for a file that cannot be used.
const USAGE: u8 = 2;

/// Reads the command line and carries it out.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(seeds) = &arguments.seeds {
        return seeds::run(&arguments, seeds.clone());
    }
    let request = match RunRequest::from_arguments(&arguments) {
        Ok(request) => request,
        Err(why) => {
            eprintln!("{why}");
            return ExitCode::from(USAGE);
        }
    };
    if arguments.minimize { minimize::run(&arguments, &request) } else { one::run(&arguments, request) }
}
