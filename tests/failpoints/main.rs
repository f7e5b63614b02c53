//! Runs the product's processes with failpoints: a test can make them wait at certain steps.
//!
//! ```text
//!   redlatch-failpoints FOLDER KIND [arguments of the process]     KIND: node, verifier, voter, sentinel, actuator
//!   redlatch-failpoints FOLDER effector GATE-CONFIGURATION
//!
//!   test: creates FOLDER/verifier.open ─▶ the process reaches the step, creates FOLDER/verifier.open.reached, waits
//!   test: kills or suspends the process ─▶ removes FOLDER/verifier.open ─▶ a process that still runs continues
//! ```
//!
//! This binary uses the product's own services. A `voter` is a verifier that approves
//! everything at once, so that a ballot needs no repository. Only the thread that reaches the step
//! waits.

mod voter;

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use redlatch_base::failpoint;
use redlatch_service::shell;

fn main() -> ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    let mut arguments = std::env::args_os().skip(1);
    let (Some(folder), Some(kind)) = (arguments.next(), arguments.next()) else {
        eprintln!("usage: redlatch-failpoints FOLDER node|verifier|voter|sentinel|actuator|effector …");
        return ExitCode::from(2);
    };
    failpoint::observe(move |step| wait_while_armed(Path::new(&folder), step));
    let mut arguments = std::iter::once(OsString::from("redlatch-failpoints")).chain(arguments);
    let result = match kind.to_str() {
        Some("node") => shell::run::<redlatch_node::shell::NodeService>(arguments),
        Some("verifier") => shell::run::<redlatch_verifier::shell::Verifier>(arguments),
        Some("voter") => shell::run::<voter::Voter>(arguments),
        Some("sentinel") => shell::run::<redlatch_sentinel::shell::Sentinel>(arguments),
        Some("actuator") => shell::run::<redlatch_actuator::shell::Actuator>(arguments),
        Some("effector") => {
            let (config, runtime) =
                (arguments.nth(1).unwrap_or_default(), tokio::runtime::Runtime::new().expect("a runtime"));
            runtime.block_on(redlatch_effector::serve(Path::new(&config)))
        }
        _ => {
            eprintln!("no such process: {}", kind.display());
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// Waits at an armed step until the test disarms it.
#[expect(clippy::disallowed_methods, reason = "the whole thread must wait, like a process that is stopped there")]
fn wait_while_armed(folder: &Path, step: &str) {
    let armed = folder.join(step);
    let Ok(number) = fs::read(&armed) else {
        return;
    };
    fs::write(folder.join(format!("{step}.reached")), "").expect("the folder of the test is writable");
    // Another number means that the test has disarmed the step and armed it again meanwhile.
    while fs::read(&armed).is_ok_and(|it| it == number) {
        sleep(Duration::from_millis(1));
    }
}
