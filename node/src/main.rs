//! The program `redlatch-node`. The simulator (`madsim`) starts the node from the library, so `main` is empty in that
//! build.

/// Threads of a node often free what another thread has allocated, and the allocator of the C
/// library is slow at that. That allocator also holds on to much of the memory that RocksDB has freed,
/// so mimalloc replaces C's `malloc` as well as Rust's allocator.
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
