//! Reserves the upper half of the process's file descriptors for listeners that must always accept a connection.
//!
//! ```text
//!   0 ─────────────────────── half ─────────────────────── RLIMIT_NOFILE
//!   all connections and files    │ only connections of important listeners
//! ```
//!
//! A new descriptor gets the lowest free number (POSIX.1-2017 §2.14). A less important listener closes a new connection
//! if its number is in the upper half. So the upper half stays free for the others, and nothing has to be counted.

use std::os::fd::AsRawFd;

use rustix::process::{Resource, getrlimit};

/// The limit on open descriptors of this process.
pub(crate) fn max() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX))
}

/// Whether a new descriptor is outside the reserved upper half.
pub fn is_in_lower_half(descriptor: &impl AsRawFd) -> bool {
    usize::try_from(descriptor.as_raw_fd()).is_ok_and(|number| number < max() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_descriptors_of_the_lower_half() {
        let low = std::fs::File::open("/").expect("the root folder must open");
        assert!(is_in_lower_half(&low));
        let half = i32::try_from(max() / 2).expect("the system's own limit is lower");
        let high = rustix::io::fcntl_dupfd_cloexec(&low, half).expect("the descriptor must be free");
        assert!(!is_in_lower_half(&high));
    }
}
