//! Checks who sends a candidate, evidence or a log. The gate's service makes this check for `pre-receive` if it can,
//! because the service has its connections to the nodes already.
//!
//! ```text
//!   pre-receive ── configuration, refs, push options ──▶ socket in the state folder ──▶ gate watch ──▶ nodes
//! ```
//!
//! The service either confirms the push, or closes the connection without an answer. It never refuses a push: without
//! a confirmation, the hook makes all checks itself.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::{file, world};
use redlatch_client::git::ObjectFormat;
use redlatch_executor::config::{self, LoadedGate, file_digests};
use redlatch_executor::queue::on_own_thread;
use redlatch_gate::push::enrolled;
use redlatch_gate::{GateError, GateRefusal};
use redlatch_terminal::output::note;
use redlatch_types::Digest;
use redlatch_types::records::{ActorKind, CandidatePush, ClientIdentity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

use super::update::{self, PushRequest, STDIN_BYTES_MAX};

/// The kinds of subjects that may push evidence.
const EVIDENCE_SENDERS: [ActorKind; 4] = [ActorKind::Agent, ActorKind::Human, ActorKind::Operator, ActorKind::Runner];
/// The kinds of subjects that may push logs. A worker is an agent.
const LOG_SENDERS: [ActorKind; 2] = [ActorKind::Agent, ActorKind::Runner];
/// The kinds of subjects that may push candidates.
const CANDIDATE_SENDERS: [ActorKind; 3] = [ActorKind::Agent, ActorKind::Human, ActorKind::Operator];
/// The socket in the state folder. Rename it if the format of the hook's message changes.
const SOCKET: &str = "senders.socket";
/// The service's only answer.
const CONFIRMED: [u8; 9] = *b"confirmed";
/// How long the hook waits for the service, and the service for the nodes. Each of the service's three calls can wait a
/// quarter of a second for a silent node.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The service ignores a message of this many bytes or more.
const MESSAGE_BYTES_MAX: u64 = 4 * STDIN_BYTES_MAX;

/// A loaded gate with its connections, kept for reuse.
pub(super) struct CachedGate {
    pub(super) loaded: LoadedGate,
    /// The digests of the gate's files. The gate is loaded again when one changes.
    pub(super) digests: Vec<Option<Digest>>,
}

/// Checks that the client may push this kind of ref to this repository. A majority of the nodes must confirm its
/// enrolment. `subjects` caches the nodes' list of subjects for the other refs of this push. The check always fails
/// for a landing, because a landing has no signed statement of its client.
pub(super) async fn check(
    loaded: &mut LoadedGate,
    request: &PushRequest,
    subjects: &mut Option<Vec<ClientIdentity>>,
) -> Result<(), GateError> {
    let (object, sender, allowed_kinds) = match request {
        PushRequest::Candidate { commit, sender } => (commit, sender, &CANDIDATE_SENDERS[..]),
        PushRequest::Evidence { blob, sender, .. } => (blob, sender, &EVIDENCE_SENDERS[..]),
        PushRequest::Log { blob, sender, .. } => (blob, sender, &LOG_SENDERS[..]),
        PushRequest::Landing { .. } => return Err(GateRefusal::ClientNotEnrolled.into()),
    };
    let identity = loaded.gate.identity().clone();
    let signed = sender.open::<CandidatePush>().map_err(|_| GateRefusal::ClientNotEnrolled)?;
    let record = signed.record();
    let is_about_this_push = signed.scope().organism_id == identity.organism
        && record.repository == identity.repository
        && record.object.0 == object.bytes();
    // A revocation is final, so refuse a subject that is known as revoked without asking the nodes.
    let stored_subject = loaded.stored_subjects().holder(signed.key());
    let is_revoked = stored_subject.is_some_and(|it| it.revoked_at.is_some());
    if !is_about_this_push || is_revoked {
        return Err(GateRefusal::ClientNotEnrolled.into());
    }
    let subjects = match subjects {
        Some(cached) => cached,
        None => subjects.insert(loaded.subjects().await?),
    };
    let client_subject = enrolled(subjects, signed.key(), allowed_kinds, &identity.repository);
    client_subject.map(drop).ok_or(GateRefusal::ClientNotEnrolled.into())
}

/// Asks the service, on behalf of the hook. Returns `true` if the service confirms all senders of this push. For a push
/// with a candidate, the service also confirms that no earlier claim or rollback is open.
pub(super) async fn are_confirmed(config: &Path, stdin: &[u8], options: &[String]) -> bool {
    let ask = async {
        let folder = File::open(config::read(config).ok()?.state).ok()?;
        let mut stream = UnixStream::connect(socket_in(&folder)).await.ok()?;
        let config = config.canonicalize().ok()?;
        // A zero byte separates the parts, because no part can contain that byte.
        let mut parts = vec![config.as_os_str().as_bytes(), stdin];
        parts.extend(options.iter().map(String::as_bytes));
        stream.write_all(&parts.join(&0)).await.ok()?;
        stream.shutdown().await.ok()?;
        let mut answer = [0; CONFIRMED.len()];
        stream.read_exact(&mut answer).await.ok()?;
        Some(answer)
    };
    world::timeout(TIMEOUT, ask).await.ok().flatten() == Some(CONFIRMED)
}

/// The service's side: answers one hook at a time. It runs on a thread of its own, so that it delays no rollback. Never
/// returns.
pub(super) async fn serve(config: PathBuf, state: PathBuf, format: ObjectFormat) {
    on_own_thread(async move || {
        if let Err(error) = answer_hooks(&config, &state, format).await {
            let socket = state.join(SOCKET);
            note(&format!("redlatch: the hooks ask the nodes themselves: cannot use {}: {error}", socket.display()));
        }
    })
    .await;
    std::future::pending::<()>().await;
}

async fn answer_hooks(config: &Path, state: &Path, format: ObjectFormat) -> io::Result<()> {
    file::create_private_folder(state).map_err(io::Error::other)?;
    let folder = File::open(state)?;
    if UnixStream::connect(socket_in(&folder)).await.is_err() {
        // An earlier service may have left its socket.
        fs::remove_file(state.join(SOCKET)).ignore("binding the socket reports one that stays");
    }
    let listener = UnixListener::bind(socket_in(&folder))?;
    let mut cached = None;
    loop {
        let stream = next_hook(&listener).await;
        let answer = world::timeout(TIMEOUT, answer(stream, cached.take(), config, format));
        cached = tokio::select! {
            biased;
            gate = answer => gate.ok().flatten(),
            never = turn_away(&listener) => never,
        };
    }
}

/// Answers one hook. Returns the loaded gate, so that the next answer can reuse it, or `None` if something has failed.
async fn answer(
    mut stream: UnixStream,
    cached: Option<CachedGate>,
    config: &Path,
    format: ObjectFormat,
) -> Option<CachedGate> {
    let mut message = Vec::new();
    let mut limited = (&mut stream).take(MESSAGE_BYTES_MAX);
    // A message that uses up the limit may have been cut off, so it gets no answer.
    limited.read_to_end(&mut message).await.ok().filter(|_| limited.limit() > 0)?;
    let requests = parse(&message, config, format)?;
    let digests = file_digests(config).ok()?;
    let mut loaded = match cached.filter(|it| it.digests == digests) {
        Some(earlier) => earlier.loaded,
        None => LoadedGate::load(config).await.ok()?,
    };
    if confirms(&mut loaded, &requests).await.ok()? {
        stream.write_all(&CONFIRMED).await.ok()?;
    }
    Some(CachedGate { loaded, digests })
}

/// Closes each connection at once, so that its hook asks the nodes and does not wait for the busy service.
async fn turn_away(listener: &UnixListener) -> ! {
    loop {
        drop(next_hook(listener).await);
    }
}

async fn next_hook(listener: &UnixListener) -> UnixStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            // For example, the process has no free file descriptor.
            Err(_) => world::sleep(TIMEOUT).await,
        }
    }
}

/// Parses a message into the requests of its push. Returns `None` if the message is invalid, or if the hook uses
/// another configuration file than this service.
fn parse(message: &[u8], config: &Path, format: ObjectFormat) -> Option<Vec<PushRequest>> {
    let mut parts = message.split(|byte| *byte == 0);
    if parts.next()? != config.canonicalize().ok()?.as_os_str().as_bytes() {
        return None;
    }
    let updates = update::parse(parts.next()?, format).ok()?;
    let options: Option<Vec<_>> = parts.map(|option| String::from_utf8(option.to_vec()).ok()).collect();
    update::requests(updates, &options?).ok()
}

/// Whether the service can confirm this push. Asks the nodes what the hook would ask them, and caches none of their
/// answers for a later push.
async fn confirms(loaded: &mut LoadedGate, requests: &[PushRequest]) -> Result<bool, GateError> {
    loaded.gate.catch_up().await?;
    let mut subjects = None;
    for request in requests {
        check(loaded, request, &mut subjects).await?;
    }
    let has_candidate = requests.iter().any(|request| matches!(request, PushRequest::Candidate { .. }));
    Ok(!has_candidate || has_nothing_to_settle(loaded).await)
}

/// Whether the gate is known to have no open claim and no open rollback.
pub(super) async fn has_nothing_to_settle(loaded: &LoadedGate) -> bool {
    loaded.is_settled() && loaded.gate.rollbacks().await.is_ok_and(|it| it.is_empty())
}

/// The socket's path by way of the open folder's file descriptor. This path is always short enough: Linux limits the
/// path of a socket to 107 bytes.
fn socket_in(folder: &File) -> String {
    format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd())
}
