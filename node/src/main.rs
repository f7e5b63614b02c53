//! The process `redlatch-node`: configuration, RocksDB, diagnostics, signals and exit code. The
//! library holds everything else. The simulated world starts nodes from the library and does not
//! need this process.

#[cfg(not(madsim))]
mod shell;

/// Threads of a node often free what another thread has allocated, and the allocator of the C
/// library is slow at that. It also keeps much of what RocksDB has freed, so mimalloc
/// replaces `malloc` as well.
#[cfg(not(madsim))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<shell::Node>()
}

#[cfg(madsim)]
fn main() {}
