//! The program `redlatch-node`. The simulated world starts the node from the library.

/// Threads of a node often free what another thread has allocated, and the allocator of the C
/// library is slow at that. It also keeps much of what RocksDB has freed, so mimalloc
/// replaces `malloc` as well.
#[cfg(not(madsim))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_node::shell::main()
}

#[cfg(madsim)]
fn main() {}
