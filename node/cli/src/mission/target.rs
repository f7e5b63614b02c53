//! Reads the target of a contract for a runner: a URL, a ref of a repository, or a file below a folder.
//!
//! An agent chose the target. So the runner's configuration names the hosts and the folder that missions may read, or
//! the person who starts the runner does. There is no default. Redirects are not followed.

use std::fs::Metadata;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use http::StatusCode;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::transport::{ExternalConnector, HttpService};
use redlatch_link::{file, world};
use redlatch_types::records::{ContractV1, Text};

use super::brief::{url_host, usage};
use crate::git::Git;

/// Time limit for a URL.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a file.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// The expected value if the target must not exist, and the result if it does not.
const ABSENT: &str = "absent";
/// The result if the target exists although it must not.
const PRESENT: &str = "present";

const FOLDER_HINT: &str =
    "name the folder that missions may read: `missions.folder` in the configuration, or --folder";

/// Where a runner may read.
pub(super) struct Sources<'a> {
    /// Path or URL of the repository.
    pub(super) repo: &'a str,
    /// URLs are read only from these hosts.
    pub(super) hosts: &'a [String],
    /// Files are read only below this folder. `None` if the runner may read no files.
    pub(super) folder: Option<&'a Path>,
    /// Authorities that may have certified the host of a URL.
    pub(super) authority: &'a Path,
}

/// The content of the contract's target. `None` if the target does not exist.
///
/// # Errors
/// [`Failure`] if the target may not be read, or cannot be read now.
pub(super) async fn read(
    contract: &ContractV1,
    sources: &Sources<'_>,
) -> Result<Option<Vec<u8>>, Failure> {
    let target = contract.target.as_str();
    check_form(target)?;
    if let Some(host) = url_host(target) {
        if host != contract.place.as_str() {
            let text = format!(
                "{target} is not on {}, which the contract names",
                contract.place
            );
            return Err(Failure::new(ExitCode::Refused, text));
        }
        check_listed(&host, sources.hosts)?;
        return fetch(target, sources.authority).await;
    }
    if target.starts_with("refs/") {
        return read_ref(target, sources.repo);
    }
    let folder = sources.folder.ok_or_else(|| {
        let text = format!("{target} is a file, and this runner may read no files");
        Failure::new(ExitCode::Refused, text).hint(FOLDER_HINT)
    })?;
    read_file(target, folder)
}

/// Refuses a target that people would understand in another way than a runner. The runner would look for a file of exactly
/// this name, and report that it is absent.
///
/// # Errors
/// [`Failure`] for other URLs than those of the web, and for what a shell would expand.
pub(super) fn check_form(target: &str) -> Result<(), Failure> {
    let is_expanded = target.starts_with('~') || target.contains(['$', '*', '?']);
    if url_host(target).is_none() && (is_expanded || target.contains(":/")) {
        let failure = usage(&format!("a runner cannot read {target}"));
        return Err(failure.hint("name an http or https URL, a ref, or the plain path of one file"));
    }
    Ok(())
}

/// Refuses a host that neither the runner's configuration nor its options list.
fn check_listed(host: &str, hosts: &[String]) -> Result<(), Failure> {
    if hosts.iter().any(|it| it.eq_ignore_ascii_case(host)) {
        return Ok(());
    }
    let text = format!("this runner may not read from {host}");
    Err(Failure::new(ExitCode::Refused, text).hint(format!(
        "if missions may read from it, add it to `missions.hosts` in the configuration, or add --host {host}"
    )))
}

async fn fetch(url: &str, authority: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let service = if url.starts_with("http://") {
        HttpService::local(url).map_err(|error| usage(&error))?
    } else {
        let parsed = HttpService::parse_url(url).map_err(|error| usage(&error))?;
        HttpService::new(parsed, ExternalConnector::new(authority, None, "http/1.1")?)
    };
    let unavailable = |text: String| Failure::new(ExitCode::Unavailable, text);
    let answer = world::timeout(FETCH_TIMEOUT, service.get()).await;
    let answer = answer.map_err(|_| unavailable(format!("{url} did not answer in time")))?;
    let answer = answer.map_err(|error| unavailable(format!("{url} {error}")))?;
    match answer.status() {
        StatusCode::OK => Ok(Some(answer.into_body())),
        StatusCode::NOT_FOUND | StatusCode::GONE => Ok(None),
        status if status.is_redirection() => {
            let text = format!("{url} redirects ({status}), and redirects are not followed");
            Err(Failure::new(ExitCode::Refused, text))
        }
        status => Err(unavailable(format!("{url} answered {status}"))),
    }
}

/// The object id to which a ref points, as text.
fn read_ref(reference: &str, repo: &str) -> Result<Option<Vec<u8>>, Failure> {
    let git = Git::in_folder(Path::new(".")).for_remote();
    let listed = git.run(&["ls-remote", "--end-of-options", repo, reference])?;
    let listed = String::from_utf8_lossy(&listed);
    let mut refs = listed.lines().filter_map(|line| line.split_once('\t'));
    let found = refs.find(|(_, name)| *name == reference);
    Ok(found.map(|(id, _)| id.as_bytes().to_vec()))
}

fn read_file(target: &str, folder: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let Some(path) = below(target, folder)? else {
        return Ok(None);
    };
    let is_readable = |it: Metadata| it.is_file() && it.len() <= FILE_BYTES_MAX;
    if !path.metadata().is_ok_and(is_readable) {
        let most = FILE_BYTES_MAX >> 20;
        let text = format!("{target} is not a regular file of at most {most} MiB");
        return Err(Failure::new(ExitCode::Refused, text));
    }
    Ok(Some(file::read_file(&path)?))
}

/// The real path of a file in the folder. `None` if there is no such file.
fn below(target: &str, folder: &Path) -> Result<Option<PathBuf>, Failure> {
    let real = |path: &Path| match path.canonicalize() {
        Ok(path) => Ok(Some(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => {
            let text = format!("cannot find {}: {error}", path.display());
            Err(Failure::new(ExitCode::Error, text))
        }
    };
    let Some(root) = real(folder)? else {
        return Err(usage(&format!(
            "the folder {} does not exist",
            folder.display()
        )));
    };
    let path = root.join(target);
    let found = real(&path)?;
    // A missing file is absent only if its place is below the folder. A broken link has no place.
    let existing = path.ancestors().find(|it| it.symlink_metadata().is_ok());
    let place = existing.map(real).transpose()?.flatten();
    let goes_up = Path::new(target)
        .components()
        .any(|it| it == Component::ParentDir);
    if goes_up || !place.is_some_and(|it| it.starts_with(&root)) {
        let text = format!("{target} is not below {}", folder.display());
        return Err(Failure::new(ExitCode::Refused, text).hint(FOLDER_HINT));
    }
    Ok(found)
}

/// What the runner reports: the expected text if one line of the content is exactly that, or else the first line.
pub(super) fn result(content: Option<&[u8]>, expected: &Text) -> Text {
    let Some(content) = content else {
        return Text::lossy(ABSENT);
    };
    if expected.as_str() == ABSENT {
        return Text::lossy(PRESENT);
    }
    let content = String::from_utf8_lossy(content);
    let mut lines = content
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim);
    if lines.clone().any(|line| line == expected.as_str()) {
        return expected.clone();
    }
    Text::lossy(lines.find(|line| !line.is_empty()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{ProofMethod, StepPhase};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server on this machine that gives one answer. Returns its URL.
    async fn server(answer: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("bound").port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a caller");
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                let read = stream.read_buf(&mut request).await.expect("a request");
                assert_ne!(read, 0, "the request is cut off");
            }
            stream.write_all(answer.as_bytes()).await.expect("sent");
        });
        format!("http://127.0.0.1:{port}/version")
    }

    /// Reads a target as a runner that may read from these hosts, and no files.
    async fn read_from(
        hosts: &[&str],
        target: &str,
        place: &str,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        let contract = ContractV1 {
            phase: StepPhase::Work,
            claim: Text::lossy("it is released"),
            method: ProofMethod::Readback,
            place: place.parse().expect("a name"),
            target: Text::lossy(target),
            expected: Text::lossy("2.0"),
            verifiers: Vec::new(),
        };
        let sources = Sources {
            repo: ".",
            hosts: &hosts,
            folder: None,
            authority: Path::new("unused.pem"),
        };
        read(&contract, &sources).await
    }

    async fn read_url(url: &str, place: &str) -> Result<Option<Vec<u8>>, Failure> {
        read_from(&["127.0.0.1"], url, place).await
    }

    #[tokio::test]
    async fn connects_only_to_a_host_that_the_runner_lists() {
        // The server answers once. So the last call succeeds only if the refused ones have not connected.
        let url = server("HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\n2.0\n").await;
        let without_it: [&[&str]; 2] = [&[], &["localhost", "127.0.0"]];
        for hosts in without_it {
            let refused = read_from(hosts, &url, "127.0.0.1").await;
            let refused = refused.expect_err("an unlisted host");
            assert_eq!(refused.code, ExitCode::Refused, "{refused}");
            assert!(refused.text.contains("127.0.0.1"), "{refused}");
            let hint = refused.hint.expect("a hint");
            assert!(hint.contains("--host 127.0.0.1"), "{hint}");
        }
        let listed = read_from(&["localhost", "127.0.0.1"], &url, "127.0.0.1").await;
        assert_eq!(listed, Ok(Some(b"2.0\n".to_vec())));
    }

    #[test]
    fn a_listed_host_may_be_written_in_capitals() {
        let hosts = ["Example.org".to_owned()];
        assert_eq!(check_listed("example.org", &hosts), Ok(()));
        for other in ["www.example.org", "example.org.test", "org"] {
            let failure = check_listed(other, &hosts).expect_err(other);
            assert_eq!(failure.code, ExitCode::Refused, "{failure}");
        }
    }

    #[tokio::test]
    async fn reads_no_file_without_a_folder() {
        let refused = read_from(&[], "Cargo.toml", "demo").await;
        let refused = refused.expect_err("no folder");
        assert_eq!(refused.code, ExitCode::Refused, "{refused}");
        let hint = refused.hint.expect("a hint");
        assert!(hint.contains("--folder"), "{hint}");
    }

    #[tokio::test]
    async fn reads_a_url_from_its_place_and_follows_no_redirect() {
        let url = server("HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\n2.0\n").await;
        let refused = read_url(&url, "localhost").await.expect_err("another host");
        assert_eq!(refused.code, ExitCode::Refused, "{refused}");
        assert_eq!(
            read_url(&url, "127.0.0.1").await,
            Ok(Some(b"2.0\n".to_vec()))
        );
        let gone = server("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n").await;
        assert_eq!(read_url(&gone, "127.0.0.1").await, Ok(None));
        let answer = "HTTP/1.1 302 Found\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n";
        let redirect = server(answer).await;
        let refused = read_url(&redirect, "127.0.0.1").await;
        let refused = refused.expect_err("a redirect");
        assert!(refused.text.contains("redirects"), "{refused}");
    }

    #[test]
    fn reports_the_expected_line_or_else_the_first_one() {
        let found = |content: Option<&str>, expected| {
            let result = result(content.map(str::as_bytes), &Text::lossy(expected));
            result.to_string()
        };
        assert_eq!(found(Some("a\r\nversion 2\n"), "version 2"), "version 2");
        assert_eq!(found(Some("\nversion 1\n"), "version 2"), "version 1");
        assert_eq!(found(Some("\u{feff}2.0\r\n"), "2.0"), "2.0");
        assert_eq!(found(Some(""), "version 2"), "");
        assert_eq!(found(None, "version 2"), "absent");
        assert_eq!(found(None, "absent"), "absent");
        assert_eq!(found(Some("absent"), "absent"), "present");
    }

    #[tokio::test]
    async fn never_takes_a_pattern_or_another_url_for_an_absent_file() {
        for target in [
            "file:///srv/token",
            "~/token",
            "$HOME/token",
            "*.lock",
            "refs/heads/*",
        ] {
            let failure = read_from(&[], target, "demo").await.expect_err(target);
            assert_eq!(failure.text, format!("a runner cannot read {target}"));
        }
    }

    /// Root may enter every folder, so another error stands in for a denied access.
    #[test]
    fn a_file_that_cannot_be_looked_up_is_not_absent() {
        let folder = tempfile::tempdir().expect("a folder");
        let failure = read_file(&"a".repeat(300), folder.path()).expect_err("too long");
        assert!(failure.text.starts_with("cannot find"), "{failure}");
    }

    #[test]
    fn reads_only_regular_files_below_the_folder() {
        let outside = tempfile::tempdir().expect("a folder");
        std::fs::write(outside.path().join("secret"), "key").expect("written");
        let folder = outside.path().join("work");
        std::fs::create_dir(&folder).expect("made");
        std::fs::write(folder.join("notes"), "solved\n").expect("written");
        std::os::unix::fs::symlink("../secret", folder.join("link")).expect("made");
        assert_eq!(read_file("notes", &folder), Ok(Some(b"solved\n".to_vec())));
        assert_eq!(read_file("token", &folder), Ok(None));
        let absolute = outside.path().join("secret").display().to_string();
        let missing = format!("{absolute}s");
        for target in [
            "../secret",
            "none/../notes",
            "link",
            ".",
            &absolute,
            &missing,
        ] {
            let failure = read_file(target, &folder).expect_err(target);
            assert_eq!(failure.code, ExitCode::Refused, "{failure}");
        }
    }
}
