//! Finds the program and the account of a service on this host, and asks a running service for its state.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Output;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::Failure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The file beside `gate.toml` that makes a gate an effector.
pub(crate) const EFFECTOR_FILE: &str = "effector.toml";
/// The file beside `gate.toml` that names a forge. `gate connect` writes it.
pub(crate) const FORGE_FILE: &str = "forge.toml";
/// Timeout for a diagnostics page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, PartialEq)]
pub(crate) struct DiagnosticsPage {
    /// The HTTP status code.
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Fetches a diagnostics page.
pub(crate) async fn page(address: SocketAddr, path: &str) -> io::Result<DiagnosticsPage> {
    let fetch = async {
        let mut stream = TcpStream::connect(address).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    };
    let answer: io::Result<String> = match world::timeout(PAGE_TIMEOUT, fetch).await {
        Ok(answer) => answer,
        Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut)),
    };
    let answer = answer?;
    parse_page(&answer).ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))
}

fn parse_page(answer: &str) -> Option<DiagnosticsPage> {
    let (headers, body) = answer.split_once("\r\n\r\n")?;
    let status = headers.split(' ').nth(1)?.parse().ok()?;
    Some(DiagnosticsPage { status, body: body.to_owned() })
}

/// The path of an executable that must be beside this one, because all come from the same build.
///
/// # Errors
/// [`Failure`] if it is not there.
pub(crate) fn binary(name: &str) -> Result<PathBuf, Failure> {
    let missing = |text: String| {
        Failure::new(ExitCode::Error, text)
            .hint(format!("build all binaries (`make build`); {name} must be in the same folder as redlatch"))
    };
    let this_executable =
        std::env::current_exe().map_err(|error| missing(format!("cannot find this executable: {error}")))?;
    let path = this_executable.with_file_name(name);
    if path.is_file() { Ok(path) } else { Err(missing(format!("no executable {}", path.display()))) }
}

#[derive(Debug, PartialEq)]
pub(crate) struct AccountIds {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// Name and ids of each account in the text of `/etc/passwd`.
pub(crate) fn accounts(passwd: &str) -> impl Iterator<Item = (&str, AccountIds)> {
    let lines = passwd.lines().map(|it| it.split(':'));
    lines.filter_map(|mut fields| {
        let name = fields.next()?;
        let _password = fields.next()?;
        let uid = fields.next()?.parse().ok()?;
        let gid = fields.next()?.parse().ok()?;
        Some((name, AccountIds { uid, gid }))
    })
}

/// The user id and group id of the account `name` in the text of `/etc/passwd`.
pub(crate) fn ids_of(passwd: &str, name: &str) -> Option<AccountIds> {
    accounts(passwd).find_map(|(account, ids)| (account == name).then_some(ids))
}

/// The standard output of a finished program. If the program has failed, returns an error with its standard error.
pub(crate) fn stdout_of(output: &Output) -> io::Result<String> {
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_status_code_and_body() {
        let answer = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 3\r\n\r\nno\n";
        assert_eq!(parse_page(answer), Some(DiagnosticsPage { status: 503, body: "no\n".to_owned() }));
        assert_eq!(parse_page("HTTP/1.1"), None);
    }
}
