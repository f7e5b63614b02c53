//! The process `redlatch-verifier`. It adds configuration, store, diagnostics and signals to the library. The
//! simulation uses the library only.

#[cfg(not(madsim))]
mod shell;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_verifier::evaluate::command::sandbox::main(std::env::args_os())
        .unwrap_or_else(redlatch_service::shell::main::<shell::Verifier>)
}

#[cfg(madsim)]
fn main() {}
