//! Reads the target of a mission's `read` step: a URL, a ref of a repository, or a file below a folder. A runner calls
//! this to verify the step, and compares the content with the line that the step's contract expects.
//!
//! An agent chose the target, so the target is not trusted. The runner reads only from the hosts and the folder that
//! its configuration or its command line allows. By default, no host and no folder is allowed. Redirects are not
//! followed.

use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use http::StatusCode;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{ExternalConnector, HttpError, HttpService};
use redlatch_base::{file, world};
use redlatch_types::Digest;
use redlatch_types::records::{Contract, Text};

use super::brief::url_host;
use super::{form, repository};
use crate::config::MissionSources;
use crate::escape;
use crate::failure::Failure;

/// Time limit for a URL.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a file.
pub(super) const FILE_BYTES_MAX: u64 = 64 << 20;
/// The word for a target that does not exist. A contract can expect it, and a runner reports it.
pub(super) const ABSENT: &str = "absent";
/// The result if the target exists although it must not.
const PRESENT: &str = "present";

const FOLDER_HINT: &str = "name the folder that missions may read: `missions.folder` in the configuration, or --folder";
/// The hint if no runner can prove a step of a mission.
const REPLACE_HINT: &str = "a step cannot change, so propose a mission that supersedes this one";

/// Where a runner may read.
pub(crate) struct ReadSources<'a> {
    /// What the runner's configuration allows, plus what its command line adds.
    pub(crate) allowed: MissionSources,
    /// Path or URL of the repository, if an option names one.
    pub(crate) repo: Option<&'a str>,
    /// A PEM file with the only certificate authorities to trust for a URL. `None` means the system's authorities.
    pub(crate) authority: Option<&'a Path>,
    /// Id of the runner's organism.
    pub(crate) organism: String,
}

/// What a runner has found at a target.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TargetContent {
    /// `None` if the target does not exist.
    pub(crate) content: Option<Vec<u8>>,
    /// Where the runner has read, for the record.
    pub(crate) source: String,
}

/// Reads the contract's target.
///
/// # Errors
/// [`Failure`] if the target may not be read, or cannot be read now.
pub(crate) async fn read(contract: &Contract, sources: &ReadSources<'_>) -> Result<TargetContent, Failure> {
    let target = contract.target.as_str();
    let host = url_host(target);
    let place = contract.place.as_str();
    if host.as_ref().is_some_and(|it| it != place) {
        let text = format!("{target} is not on {place}, which the contract names");
        return Err(Failure::new(ExitCode::Refused, text).hint(REPLACE_HINT));
    }
    // `mission new` makes the same check, but the agent may have proposed with an older version or another client.
    form::check_readback(contract).map_err(|failure| {
        let fault = failure.hint.clone().unwrap_or_default();
        failure.hint(format!("{REPLACE_HINT}: {fault}"))
    })?;
    if let Some(host) = host {
        check_listed(&host, &sources.allowed.hosts)?;
        return fetch(contract, sources).await;
    }
    if target.starts_with("refs/") {
        return repository::read(contract, sources);
    }
    let folder = &sources.allowed.folder;
    if folder.as_os_str().is_empty() {
        let target = escape::value(target);
        let text = format!("{target} is a file, and this runner may read no files");
        return Err(Failure::new(ExitCode::Refused, text).hint(FOLDER_HINT));
    }
    let content = read_file(target, folder)?;
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.clone());
    let source = format!("the file {}", folder.join(target).display());
    Ok(TargetContent { content, source })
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

/// The HTTP client for a URL. It trusts the certificate authorities in `authority`, or else those of the system.
fn service(url: &str, authority: Option<&Path>) -> Result<HttpService, Failure> {
    if url.starts_with("http://") {
        return HttpService::local(url).map_err(Failure::usage);
    }
    let parsed = HttpService::parse_url(url).map_err(Failure::usage)?;
    let connector = match authority {
        Some(authority) => ExternalConnector::new(authority, None, "http/1.1")?,
        None => ExternalConnector::with_system_roots(None)?,
    };
    Ok(HttpService::new(parsed, connector))
}

async fn fetch(contract: &Contract, sources: &ReadSources<'_>) -> Result<TargetContent, Failure> {
    let url = contract.target.as_str();
    let service = service(url, sources.authority)?.through_system_proxy();
    let answer = world::timeout(FETCH_TIMEOUT, service.get()).await;
    let late = || HttpError::NoAnswer(format!("{} s have passed", FETCH_TIMEOUT.as_secs()));
    let answer = answer.unwrap_or_else(|_| Err(late()));
    let answer = answer.map_err(|error| request_failure(url, &error))?;
    let status = answer.status();
    let content = match status {
        StatusCode::OK => Some(answer.into_body()),
        StatusCode::GONE => None,
        StatusCode::NOT_FOUND => {
            if contract.expected.as_str() == ABSENT {
                check_public(url, &sources.allowed.public)?;
            }
            None
        }
        status => return Err(status_failure(url, status)),
    };
    let source = format!("{url}, which answered {status} without a login");
    Ok(TargetContent { content, source })
}

/// Accepts a 404 as proof of absence only if the URL is below one of the `public` URLs. Elsewhere, a 404 may only mean
/// that the runner has no login, because forges answer 404 for everything private.
fn check_public(url: &str, public: &[String]) -> Result<(), Failure> {
    let covers = |prefix: &String| {
        let rest = url.strip_prefix(prefix.trim_end_matches('/'));
        let is_below = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        is_below && url_host(prefix).is_some()
    };
    if public.iter().any(covers) {
        return Ok(());
    }
    let text = format!("{url} answered 404, but a server may also answer so for want of a login");
    Err(Failure::new(ExitCode::Refused, text).hint(
        "if the server shows everything below a URL without a login, name that URL in `missions.public` in the \
         configuration, or with --public",
    ))
}

fn request_failure(url: &str, error: &HttpError) -> Failure {
    let (code, hint) = match error {
        HttpError::TooLarge { .. } => {
            (ExitCode::Refused, format!("{REPLACE_HINT}: read a smaller page, or check this one with a command"))
        }
        HttpError::Untrusted(_) => (
            ExitCode::Refused,
            "if a private authority has certified the host, name its PEM file with --authority".to_owned(),
        ),
        HttpError::Unreached(_) | HttpError::NoAnswer(_) => (
            ExitCode::Unavailable,
            "check that the server runs, and HTTPS_PROXY if this host needs a proxy; then run the command again"
                .to_owned(),
        ),
    };
    Failure::new(code, format!("{url} {error}")).hint(hint)
}

/// The failure for a status that shows neither the content nor its absence.
fn status_failure(url: &str, status: StatusCode) -> Failure {
    let text = format!("{url} answered {status}");
    let refused = |text, advice| Failure::new(ExitCode::Refused, text).hint(format!("{REPLACE_HINT}: {advice}"));
    match status.as_u16() {
        408 | 425 | 429 | 500 | 502..=504 | 520..=530 => {
            Failure::new(ExitCode::Unavailable, text).hint("run the command again later")
        }
        300..=399 => refused(
            format!("{url} redirects ({status}), and redirects are not followed"),
            "name the URL to which it redirects",
        ),
        401 | 403 | 407 => refused(
            text + ", and a runner has no login",
            "check the page with a command, which gets a token by --pass-env",
        ),
        _ => refused(text, "name a URL that answers 200"),
    }
}

fn read_file(target: &str, folder: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let Some(path) = resolve_in_folder(target, folder)? else {
        return Ok(None);
    };
    if !path.is_file() {
        let text = format!("{} exists, and is not a regular file", path.display());
        return Err(Failure::new(ExitCode::Refused, text));
    }
    let too_large = |failure: Failure| Failure::new(ExitCode::Refused, failure.text);
    super::limits::check_file(&path, FILE_BYTES_MAX).map_err(too_large)?;
    Ok(Some(file::read_at_most(&path, FILE_BYTES_MAX)?))
}

/// The canonical path of `target` in the folder. `None` if there is no such file. Fails if the path leaves the folder.
fn resolve_in_folder(target: &str, folder: &Path) -> Result<Option<PathBuf>, Failure> {
    let real = |path: &Path| match path.canonicalize() {
        Ok(path) => Ok(Some(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => {
            let text = format!("cannot find {}: {error}", path.display());
            Err(Failure::new(ExitCode::Error, text))
        }
    };
    let Some(root) = real(folder)? else {
        let text = format!("the folder {} does not exist", folder.display());
        return Err(Failure::usage(text).hint(FOLDER_HINT));
    };
    let path = root.join(target);
    let found = real(&path)?;
    // Resolve the longest part of the path that exists, and require that it is inside the folder. So a missing file
    // counts as absent only if it would be inside the folder. A broken symbolic link does not resolve, and is refused.
    let existing = path.ancestors().find(|it| it.symlink_metadata().is_ok());
    let resolved = existing.map(real).transpose()?.flatten();
    let goes_up = Path::new(target).components().any(|it| it == Component::ParentDir);
    if goes_up || !resolved.is_some_and(|it| it.starts_with(&root)) {
        let text = format!("{target} is not below {}", folder.display());
        return Err(Failure::new(ExitCode::Refused, text).hint(FOLDER_HINT));
    }
    Ok(found)
}

/// What the runner reports: the expected text if one line of the content is exactly that, or else the first line that
/// is not empty. Missing content gives `absent`, and content that should be absent gives `present`.
pub(crate) fn result(content: Option<&[u8]>, expected: &Text) -> Text {
    let Some(content) = content else {
        return Text::lossy(ABSENT);
    };
    if expected.as_str() == ABSENT {
        return Text::lossy(PRESENT);
    }
    let content = String::from_utf8_lossy(content);
    let mut lines = content.trim_start_matches('\u{feff}').lines().map(str::trim);
    if lines.clone().any(|line| line == expected.as_str()) {
        return expected.clone();
    }
    Text::lossy(lines.find(|line| !line.is_empty()).unwrap_or_default())
}

/// The value of a claim that is only about the expected line, and not about the whole content. Such a claim still holds
/// if the rest of the content changes.
pub(crate) fn expected_value(contract: &Contract) -> Digest {
    match contract.expected.as_str() {
        ABSENT => Digest::of(b""),
        line => Digest::of(line.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::Ignore;

    use std::io::{BufRead, BufReader, Write};
    use std::sync::Arc;

    use redlatch_types::records::{ProofMethod, StepPhase};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection, StreamOwned};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server on this machine that gives one answer. Returns its URL.
    async fn server(answer: &str) -> String {
        let answer = answer.to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("bound").port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a caller");
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                let read = stream.read_buf(&mut request).await.expect("a request");
                assert_ne!(read, 0, "the request is cut off");
            }
            stream
                .write_all(answer.as_bytes())
                .await
                .ignore("the caller closes the connection early if the answer is too large");
        });
        format!("http://127.0.0.1:{port}/version")
    }

    /// Reads a target as a runner that may read from these hosts, and no files.
    async fn read_from(hosts: &[&str], target: &str, place: &str) -> Result<Option<Vec<u8>>, Failure> {
        let allowed =
            MissionSources { hosts: hosts.iter().map(ToString::to_string).collect(), ..MissionSources::default() };
        let seen = read_as(allowed, target, place, "2.0").await;
        seen.map(|it| it.content)
    }

    async fn read_as(
        allowed: MissionSources,
        target: &str,
        place: &str,
        expected: &str,
    ) -> Result<TargetContent, Failure> {
        let contract = Contract {
            phase: StepPhase::Work,
            claim: Text::lossy("it is released"),
            method: ProofMethod::Readback,
            place: place.parse().expect("a name"),
            target: Text::lossy(target),
            expected: Text::lossy(expected),
            verifiers: Vec::new(),
            task: None,
            terms: Default::default(),
        };
        let sources = ReadSources { allowed, repo: None, authority: None, organism: String::new() };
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
        assert_eq!(read_url(&url, "127.0.0.1").await, Ok(Some(b"2.0\n".to_vec())));
        let gone = server("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n").await;
        assert_eq!(read_url(&gone, "127.0.0.1").await, Ok(None));
        let answer = "HTTP/1.1 302 Found\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n";
        let redirect = server(answer).await;
        let refused = read_url(&redirect, "127.0.0.1").await;
        let refused = refused.expect_err("a redirect");
        assert!(refused.text.contains("redirects"), "{refused}");
    }

    #[tokio::test]
    async fn a_404_proves_absence_only_below_a_public_url() {
        let read = async |status: &str, public: fn(&str) -> String| {
            let url = server(&format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n")).await;
            let allowed = MissionSources {
                hosts: vec!["127.0.0.1".to_owned()],
                public: vec![public(&url)],
                ..MissionSources::default()
            };
            read_as(allowed, &url, "127.0.0.1", ABSENT).await
        };
        let others: [fn(&str) -> String; 2] = [|_| String::new(), |it| it.replace("sion", "")];
        for other in others {
            let refused = read("404 Not Found", other).await.expect_err("not public");
            assert_eq!(refused.code, ExitCode::Refused, "{refused}");
            assert!(refused.to_string().contains("--public"), "{refused}");
        }
        let seen = read("404 Not Found", |it| it.replace("version", "")).await;
        let seen = seen.expect("public");
        assert_eq!(seen.content, None);
        assert!(seen.source.ends_with("404 Not Found without a login"));
        let gone = read("410 Gone", |_| String::new()).await;
        assert_eq!(gone.map(|it| it.content), Ok(None));
    }

    #[tokio::test]
    async fn only_what_a_retry_can_cure_is_unavailable() {
        for (status, bytes, code, cause) in [
            ("200 OK", 70_000, ExitCode::Refused, "smaller page"),
            ("403 Forbidden", 0, ExitCode::Refused, "no login"),
            ("400 Bad Request", 0, ExitCode::Refused, "400"),
            ("429 Too Many Requests", 0, ExitCode::Unavailable, "again"),
            ("503 Service Unavailable", 0, ExitCode::Unavailable, "again"),
        ] {
            let head = format!("HTTP/1.1 {status}\r\ncontent-length: {bytes}\r\n\r\n");
            let url = server(&(head + &"a".repeat(bytes))).await;
            let failure = read_url(&url, "127.0.0.1").await.expect_err(status);
            assert_eq!(failure.code, code, "{failure}");
            assert!(failure.to_string().contains(cause), "{failure}");
        }
    }

    #[tokio::test]
    async fn a_private_host_is_trusted_only_with_its_authority() {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("made");
        let folder = tempfile::tempdir().expect("a folder");
        let authority = folder.path().join("ca.pem");
        std::fs::write(&authority, made.cert.pem()).expect("written");
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let provider = redlatch_base::transport::tls_provider();
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key);
        let config = Arc::new(config.expect("a configuration"));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("https://{}/", listener.local_addr().expect("bound"));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take(2) {
                let connection = ServerConnection::new(config.clone()).expect("a connection");
                let mut stream = StreamOwned::new(connection, stream);
                let head = BufReader::new(&mut stream).lines();
                if head.map_while(Result::ok).any(|line| line.is_empty()) {
                    let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                    stream.write_all(answer).expect("sent");
                }
            }
        });
        let by_system = service(&url, None).expect("the system's authorities");
        let failure = request_failure(&url, &by_system.get().await.expect_err("unknown"));
        assert_eq!(failure.code, ExitCode::Refused, "{failure}");
        assert!(failure.to_string().contains("--authority"), "{failure}");
        let by_file = service(&url, Some(authority.as_path())).expect("an authority");
        assert_eq!(by_file.get().await.expect("trusted").status(), 200);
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
            "refs/heads/tmp/",
            "refs/head/main",
            "origin/main",
            "localhost:8443/token",
            "example.org/token",
            "127.0.0.1/token",
            "sub\\token",
            "./{token,key}",
            "token key",
        ] {
            let failure = read_as(MissionSources::default(), target, "demo", ABSENT).await;
            let failure = failure.expect_err(target);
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
        for target in ["../secret", "none/../notes", "link", ".", &absolute, &missing] {
            let failure = read_file(target, &folder).expect_err(target);
            assert_eq!(failure.code, ExitCode::Refused, "{failure}");
        }
    }
}
