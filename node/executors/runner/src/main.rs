//! The process `redlatch-runner`. The simulated world starts the runner from the library.

#[cfg(not(madsim))]
mod shell;
#[cfg(not(madsim))]
mod trial;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    match &Vec::from_iter(std::env::args_os())[..] {
        [_, command, request] if command == redlatch_client::trial::COMMAND => match trial::run(request.as_ref()) {
            Ok(()) => std::process::ExitCode::SUCCESS,
            Err(failure) => failure.report(),
        },
        _ => redlatch_service::shell::main::<shell::Runner>(),
    }
}

#[cfg(madsim)]
fn main() {}
