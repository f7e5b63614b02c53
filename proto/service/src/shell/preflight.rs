//! The part of `config check` that tries this machine: can the process write to its data folder, and are its
//! addresses free?
//!
//! The check binds all addresses together and creates a folder, then undoes both. If a process already runs on the data
//! folder, its addresses are in use, so the check skips them.

use std::fs::{self, File, TryLockError};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use redlatch_base::exit::Failure;
use redlatch_base::file::FileError;
use redlatch_base::transport;

/// The data folder and the addresses that a process uses.
#[derive(Clone, Debug, Default)]
pub struct HostResources<'a> {
    /// The data folder.
    pub data: Option<&'a Path>,
    /// All listening addresses except the one for diagnostics.
    pub addresses: Vec<SocketAddr>,
}

/// The names of the file that a running process keeps locked in its data folder. A node uses `lock`, the others `LOCK`.
const LOCK_FILES: [&str; 2] = ["LOCK", "lock"];

/// Tries the data folder and the addresses. Returns a remark instead if a process already runs on the data folder.
///
/// # Errors
/// The [`Failure`] with which the start would end.
pub(super) fn run(host_resources: &HostResources<'_>, diagnostics: SocketAddr) -> Result<Option<String>, Failure> {
    if let Some(data) = host_resources.data.filter(|data| is_locked(data)) {
        let data = data.display();
        return Ok(Some(format!("a process runs on {data}: the addresses were not tried")));
    }
    // Keep all listeners open until the end, so that an address that is configured twice is detected.
    let mut listeners = vec![bind(diagnostics)?];
    if let Some(data) = host_resources.data {
        check_folder(data)?;
    }
    for address in &host_resources.addresses {
        listeners.push(bind(*address)?);
    }
    Ok(None)
}

fn bind(address: SocketAddr) -> Result<TcpListener, Failure> {
    Ok(TcpListener::bind(address).map_err(|source| transport::not_bound(address, source))?)
}

fn is_locked(data: &Path) -> bool {
    let files = LOCK_FILES.iter().filter_map(|name| File::open(data.join(name)).ok());
    files.into_iter().any(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Refuses a folder that this account can neither write to nor create.
fn check_folder(path: &Path) -> Result<(), FileError> {
    let absolute = std::path::absolute(path).map_err(FileError::io("create", path))?;
    let existing = absolute.ancestors().find(|it| it.exists());
    let existing = existing.unwrap_or(Path::new("/"));
    let probe = existing.join(format!(".redlatch-check.{}", std::process::id()));
    fs::create_dir(&probe).and_then(|()| fs::remove_dir(&probe)).map_err(FileError::io("create", path))
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::ExitCode;

    use super::*;
    use crate::store::DataFolder;

    fn any_free_port() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 0))
    }

    #[test]
    fn refuses_an_address_in_use_and_a_folder_that_cannot_be_created() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let data = folder.path().join("a/b");
        let listener = TcpListener::bind(any_free_port()).expect("it must be free");
        let busy = listener.local_addr().expect("the socket must be bound");
        let host_resources = |data, addresses| HostResources { data: Some(data), addresses };
        assert_eq!(run(&host_resources(&data, vec![any_free_port()]), any_free_port()), Ok(None));
        assert!(!data.exists(), "the check must not create the data folder");
        for (host_resources, diagnostics) in
            [(host_resources(&data, vec![busy]), any_free_port()), (host_resources(&data, vec![]), busy)]
        {
            let failure = run(&host_resources, diagnostics).expect_err("the address is in use");
            assert_eq!(failure.code, ExitCode::Unavailable, "{failure}");
        }
        std::fs::write(folder.path().join("a"), "no folder").expect("the write must succeed");
        let failure = run(&host_resources(&data, vec![]), any_free_port()).expect_err("a file is in the way");
        assert!(failure.text.contains("cannot create"), "{failure}");
    }

    #[test]
    fn skips_the_addresses_of_a_process_that_already_runs() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let _lock = DataFolder::open(folder.path()).expect("no other process uses the folder");
        let listener = TcpListener::bind(any_free_port()).expect("it must be free");
        let host_resources = HostResources {
            data: Some(folder.path()),
            addresses: vec![listener.local_addr().expect("the socket must be bound")],
        };
        let remark = run(&host_resources, any_free_port()).expect("no failure");
        assert!(remark.expect("a remark").contains("a process runs on"));
    }
}
