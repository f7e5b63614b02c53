//! `redlatch join`: adds the host of an agent or runner to an organism, with the link of an invitation.
//!
//! The command does the work of `enrol` and `install`. It sends the host's enrolment to the served console, waits until
//! persons have approved, and installs the admission file that the console returns.
//!
//! The host signs its own certificate, which other parties accept because the journal has admitted the host. So the
//! root key stays offline.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use http::{Method, StatusCode};
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::setup;
use redlatch_base::transport::{ExternalConnector, HttpError, HttpService};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::client::time_limit;
use redlatch_client::{ExitCode, Failure, Reporter, environment, escape};
use serde::Deserialize;
use serde_json::{Value, json};

use super::store::{InvitationStage, InvitedRole};
use crate::found::enrol::enrol_locally;
use crate::found::enrolment::check_name;
use crate::found::install::options::repository;
use crate::found::{Install, InstallOutcome, RepositorySource, install};

/// What a link has between the console's origin and the secret.
pub(super) const LINK_PATH: &str = "/join#";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// Options of `redlatch join`.
#[derive(Args)]
pub struct Join {
    /// The link that `redlatch invite` has printed.
    pub link: String,
    /// Folder for the keys and the configuration. Default: ~/redlatch/NAME for an agent, and /etc/redlatch for a runner.
    #[arg(long, value_name = "DIR")]
    pub folder: Option<PathBuf>,
    /// Where this host finds a repository; may be repeated. An agent can use its clone's remote instead.
    #[arg(long, value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    pub repository: Vec<RepositorySource>,
    /// File with the access token with which a runner fetches from there.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// How long to wait for the persons, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600)]
    pub wait: u64,
}

/// The console's answer about a link.
#[derive(Deserialize)]
struct LinkState {
    role: InvitedRole,
    name: String,
    stage: InvitationStage,
}

/// Enrols this host, waits for the persons, and writes its configuration. Repeating an interrupted call continues the
/// work.
///
/// # Errors
/// [`Failure`] if the link does not work, if persons decline, or if the time is over.
pub async fn join(request: &Join, reporter: &Reporter) -> Result<InstallOutcome, Failure> {
    let link = InvitationLink::parse(&request.link)?;
    let LinkState { role, name, .. } = link.post("state", Value::Null).await?;
    check_name(&name).map_err(Failure::usage)?;
    let folder = match (role, &request.folder) {
        (InvitedRole::Person, _) => {
            return Err(Failure::usage("this link invites a person").hint("open it in a browser"));
        }
        (_, Some(folder)) => folder.clone(),
        (InvitedRole::Runner, None) => PathBuf::from("/etc/redlatch"),
        (InvitedRole::Agent, None) => {
            let home = environment::variable("HOME").ok_or_else(|| Failure::usage("--folder is missing"))?;
            Path::new(&home).join("redlatch").join(&name)
        }
    };
    let party = enrol_locally(role.party_role(), &name, &folder, Ipv4Addr::LOCALHOST.into())?;
    link.post("host", json!(party)).await?;
    // Persons compare this code with the one on their console. The host computes the code from its own keys, so the
    // console cannot substitute other keys unnoticed.
    reporter.notice(format!("code of {}: {}", party.party(), party.fingerprint()));
    let admission = link.await_admission(time_limit(request.wait), reporter).await?;

    let temporary = tempfile::tempdir().map_err(FileError::io("create a folder in", &std::env::temp_dir()))?;
    let bundle = temporary.path().join("admission");
    file::create_file(&bundle, &admission, Access::Public)?;
    let installation = Install {
        bundle,
        folder,
        repository: request.repository.clone(),
        token_file: request.token_file.clone(),
        ..Install::default()
    };
    // Confirm the file's fingerprint without asking: the console's TLS certificate has already proven who sent the
    // file.
    let installed = install(&installation, &Reporter::default(), |_| Ok(true))?;
    let genesis = setup::read_genesis(&Path::new(&installed.party.answer.folder).join("genesis.cbor"))?;
    reporter.notice(format!("the organism has the id {}", genesis.record().organism_id()));
    Ok(installed)
}

/// The parts of an invitation's link, `ORIGIN/join#SECRET`.
struct InvitationLink<'a> {
    origin: &'a str,
    secret: &'a str,
}

impl InvitationLink<'_> {
    fn parse(text: &str) -> Result<InvitationLink<'_>, Failure> {
        let parts = text.trim().split_once(LINK_PATH).filter(|(origin, _)| HttpService::parse_url(origin).is_ok());
        parts.map(|(origin, secret)| InvitationLink { origin, secret }).ok_or_else(|| {
            Failure::usage("this is no link of redlatch invite")
                .hint("pass the whole link in quotes: 'https://HOST/join#SECRET'")
        })
    }

    /// Posts the secret and `content` to the console's path `/join/STEP`, and returns the state of the link.
    async fn post(&self, step: &str, content: Value) -> Result<LinkState, Failure> {
        let origin = self.origin;
        let unavailable = |why: String| Failure::new(ExitCode::Unavailable, format!("the console at {origin} {why}"));
        let url = HttpService::parse_url(&format!("{origin}/join/{step}")).map_err(Failure::usage)?;
        let connector = ExternalConnector::with_system_roots(None).map_err(|it| Failure::usage(it.to_string()))?;
        let console = HttpService::new(url, connector).through_system_proxy();
        let headers = [("origin", origin.to_owned())];
        let body = json!({ "secret": self.secret, "content": content }).to_string().into_bytes();
        let answer = world::timeout(ANSWER_TIMEOUT, console.call(Method::POST, &headers, body, ANSWER_BYTES_MAX)).await;
        let answer = answer.map_err(|_| unavailable("does not answer".to_owned()))?.map_err(|error| match error {
            HttpError::Untrusted(_) => Failure::usage(format!("the console at {origin} {error}"))
                .hint("if your company has issued its certificate, name that authority in SSL_CERT_FILE"),
            _ => unavailable(error.to_string()),
        })?;
        let status = answer.status();
        let body: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        let is_refused =
            matches!(status, StatusCode::FORBIDDEN | StatusCode::BAD_REQUEST | StatusCode::TOO_MANY_REQUESTS);
        if is_refused && let Some(text) = body["error"].as_str() {
            let hint = body["hint"].as_str().map(str::to_owned);
            return Err(Failure { hint, ..Failure::new(ExitCode::Refused, text) });
        }
        serde_json::from_value(body).map_err(|_| unavailable(format!("has sent no invitation: status {status}")))
    }

    /// Polls the console until this host is admitted, and returns the admission file. Keeps trying while the console is
    /// unavailable, so the wait survives a restart of the console.
    async fn await_admission(&self, limit: Duration, reporter: &Reporter) -> Result<Vec<u8>, Failure> {
        let started = Monotonic::now();
        let mut reported = String::new();
        loop {
            let not_admitted = |why: String| {
                Failure::new(ExitCode::Refused, format!("this host was not admitted: {why}"))
                    .hint("remove the cause, and ask for a new invitation")
            };
            let state = match self.post("state", Value::Null).await.map(|it| it.stage) {
                Ok(InvitationStage::Joined(file)) => {
                    return BASE64_STANDARD.decode(file).map_err(|it| not_admitted(it.to_string()));
                }
                Ok(InvitationStage::Ended(why)) => return Err(not_admitted(why)),
                Ok(InvitationStage::Open) => return Err(not_admitted("the console has lost its keys".to_owned())),
                Ok(InvitationStage::Waiting(text)) => text,
                Err(failure) if failure.code == ExitCode::Unavailable => failure.text,
                Err(failure) => return Err(failure),
            };
            if started.elapsed() >= limit {
                return Err(Failure::new(ExitCode::Unavailable, format!("not admitted in time: {state}"))
                    .hint("run this command again: it continues"));
            }
            if state != reported {
                reporter.notice(escape::line(&state));
                reported = state;
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }
}
