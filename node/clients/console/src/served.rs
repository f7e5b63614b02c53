//! `redlatch console serve`: one console for a team, over TLS at a real domain name, so that persons need only a phone.
//!
//! ```text
//!   phone ══ TLS ══▶ public: host, origin, rate ─┬─▶ invitations, scripts, login
//!                                                └─▶ session ─▶ the pages of one person
//! ```
//!
//! The console connects to the nodes under its own identity. It also stores a client key for each person, and signs the
//! person's commands with that key, so the journal and the sentinel know who acts. The client key approves nothing:
//! each approval needs the person's passkey.

mod backup_due;
mod login;
mod public;
mod sessions;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clap::Args;
use redlatch_admin::invite::{CONSOLE_FOLDER, Invitations, person_key, propose_newcomers};
use redlatch_base::{keys, world};
use redlatch_client::{ExitCode, Failure};
use redlatch_journal::decide::origin_is_sound;
use redlatch_terminal::serving::{self, TlsFiles};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::SubjectId;
use tower::ServiceExt;

use crate::logged_in_person::LoggedInPerson;
use crate::notify::{self, NotifySettings};
use crate::{
    ConsoleContext, StartedConsole, announce, join, listen, live, origin, own_routes, page, repository,
    warn_unlisted_origin,
};

/// How long one request may take, with its handshake and its answer. The pages' scripts wait for the same time.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(90);
/// With this many open connections, each new connection closes an old connection.
const OPEN_CONNECTIONS_MAX: usize = 200;

/// Options of `redlatch console serve`.
#[derive(Args)]
pub(crate) struct ServedConsole {
    /// Address to listen on.
    #[arg(long, value_name = "ADDRESS")]
    listen: SocketAddr,
    /// Address of the console for persons, for example https://ci.example.com. The constitution must list it.
    #[arg(long, value_name = "URL", value_parser = secure_origin)]
    origin: String,
    /// Folder with the invitations and the client keys of persons.
    #[arg(long, value_name = "DIR", default_value = CONSOLE_FOLDER)]
    folder: PathBuf,
    /// Where to fetch commits and logs of a repository, if the configuration does not say it; may be repeated.
    #[arg(long = "repository", value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    repositories: Vec<(String, String)>,
    #[command(flatten)]
    tls: TlsFiles,
    #[command(flatten)]
    notify: NotifySettings,
}

impl ServedConsole {
    /// Serves until Ctrl-C.
    pub(crate) async fn run(mut self, common: &CommonOptions) -> ExitResult {
        let tls = self.tls.acceptor()?.ok_or_else(|| {
            Failure::new(ExitCode::Usage, "the served console never starts without TLS")
                .hint("pass --tls-certificate and --tls-key")
        })?;
        // Report wrong options of the webhook before the server starts.
        self.notify.webhook()?;
        self.notify.origin = self.origin.clone();
        let listener = listen(self.listen, "--listen").await?;
        // The first persons make their passkeys before the founding writes the configuration. So if that file is
        // missing, the console starts anyway, and serves only invitations.
        let is_founded = common.config.as_ref().is_none_or(|it| it.try_exists().unwrap_or(true));
        let start = || ConsoleContext::start(common, self.origin.clone(), None, self.repositories.clone());
        let started = is_founded.then(start).transpose()?;
        let (pages, about) = match &started {
            Some(StartedConsole { context, .. }) => {
                (behind_login(context, self.folder.clone()), "persons log in with their passkeys")
            }
            None => (not_founded(), "only invitations work, because the file of --config is missing"),
        };
        let store = Invitations::of_console(&self.folder);
        store.set_origin(&self.origin)?;
        let invitations = join::routes(store.clone(), &self.origin);
        let routes = public::protect(pages.merge(invitations).merge(page::assets::<()>()), self.origin.clone());
        announce(common, self.origin, about)?;
        let accepting = serving::accept_fairly(
            listener,
            Some(tls),
            CONNECTION_LIFETIME,
            OPEN_CONNECTIONS_MAX,
            move |mut request, peer| {
                request.extensions_mut().insert(peer.ip());
                let answer = routes.clone().oneshot(request);
                async move { answer.await.unwrap_or_else(|never| never) }
            },
        );
        let settings = self.notify;
        let served = self.tls.validity();
        let background_work = async move {
            let Some(StartedConsole { context, views }) = started else {
                return std::future::pending().await;
            };
            let notifying = notify::run(settings, views.subscribe(), &context.routines);
            let warning = warn_unlisted_origin(views.subscribe(), &context.origin);
            let proposing = propose_newcomers(&store, || common.client("operator"));
            let announcing = backup_due::announce(&self.folder, views.subscribe(), &context.routines);
            let reporting = crate::routines::report(common.clone(), context.routines.clone(), served);
            tokio::select! {
                never = live::follow(common.clone(), views) => never,
                never = crate::routines::run_then_idle(futures::future::join(notifying, warning)) => never,
                never = proposing => never,
                never = announcing => never,
                never = reporting => never,
            }
        };
        tokio::select! {
            () = world::stop_signal() => Ok(0),
            never = accepting => never,
            never = Box::pin(background_work) => never,
        }
    }
}

/// Reads an origin with TLS, at which a browser can use passkeys.
fn secure_origin(text: &str) -> Result<String, String> {
    let origin = origin(text)?;
    let host = origin.strip_prefix("https://").and_then(|it| it.split(':').next());
    if !host.is_some_and(|it| origin_is_sound(&origin, it)) {
        return Err("expected https://NAME or https://NAME:PORT, without an IP address and without :443".to_owned());
    }
    Ok(origin)
}

fn not_founded() -> Router {
    Router::new().fallback(async || {
        let failure = Failure::new(ExitCode::Unavailable, "the founding has not ended yet");
        page::refusal(&failure.hint("load this page again in a moment"), None)
    })
}

/// The console's pages behind the login. Each session gets routes of its own, because the routes store the challenges
/// that wait for a signature, and no person may get another person's challenge.
fn behind_login(context: &Arc<ConsoleContext>, folder: PathBuf) -> Router {
    let shared = Arc::clone(context);
    login::routes(Arc::clone(context), move |person, token| {
        let key = person_key(&folder, person);
        check_client_key(&shared, person, &key)?;
        Ok(own_routes(shared.for_person(LoggedInPerson::new(person.to_string(), key), token)))
    })
}

/// Checks that the file has a client key of this person. Otherwise a stop would fail, or name another person.
fn check_client_key(context: &ConsoleContext, person: &SubjectId, file: &Path) -> Result<(), Failure> {
    let key = keys::load_key(file).ok().map(|it| it.public_key());
    let view = context.live();
    let mut subjects = view.rules.iter().flat_map(|it| &it.subjects);
    if subjects
        .any(|subject| Some(subject.public_key) == key && subject.person() == person && subject.revoked_at.is_none())
    {
        return Ok(());
    }
    Err(Failure::new(ExitCode::Refused, format!("the console has no enrolled client key of {person}"))
        .hint(format!("ask the server's administrator to run redlatch invite person {person}")))
}
