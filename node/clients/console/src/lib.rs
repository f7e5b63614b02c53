//! `redlatch-console`, the pages on which a person sees what waits, decides, and stops.
//!
//! ```text
//!   browser ══ loopback, guard ══▶ console ── the person's own client key, mutual TLS ──▶ nodes, sentinel
//!                                     ├── live: the state, read every second ────▶ pages, notifications
//!                                     ├── history: an index of the journal ──────▶ pages
//!                                     ├── cases: the track records of agents ────▶ pages
//!                                     ├── change: clones of the repositories ────▶ pages
//!                                     └── brain: advice from these clones ───────▶ pages
//! ```
//!
//! The console runs in three ways:
//!
//! `redlatch console` is a person's *own console*, on their computer. It verifies the proof of an intent itself, and
//! renders the text to sign from that intent. So the person trusts only their own computer.
//!
//! `console watch` serves the *shared page* for a whole company. That server could show one text and let people sign
//! another, so it has no route on which anything can be signed or stopped.
//!
//! `console serve` is the *served console*, for a team that trusts its server. It has all pages behind a login.
//!
//! This crate must not depend on RocksDB or openraft, because persons build it on their laptops.

#![forbid(unsafe_code)]

mod brain;
mod cases;
mod change;
mod decision;
mod enrol;
mod error_report;
mod guard;
mod history;
mod html;
mod join;
mod live;
mod logged_in_person;
mod mission_decision;
mod notify;
mod page;
mod pages;
mod passkey;
mod queue;
mod reopen;
mod request;
mod routines;
mod same_user;
mod served;
mod shared_page;
mod stop;
mod webauthn_json;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::serve::Listener;
use clap::{Args, Subcommand};
use futures::future::join_all;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, FileError};
use redlatch_base::routine::Routines;
use redlatch_base::world;
use redlatch_client::answer::ListeningServer;
use redlatch_client::{Client, Failure};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;

use cases::SharedCases;
use change::clones::Clones;
use guard::ConsoleGuard;
use history::SharedHistory;
use live::LiveView;
use logged_in_person::LoggedInPerson;
use notify::NotifySettings;
use same_user::SameUserListener;
use served::ServedConsole;
use shared_page::SharedPage;

/// How long the first page may wait for the nodes.
const FIRST_VIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a page waits for the nodes, although the latest view has not reached them.
const OUTAGE_PATIENCE: Duration = Duration::from_secs(1);

/// How long running requests may take after the console was told to stop.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Options of `redlatch console`.
#[derive(Args)]
pub struct Console {
    /// Port of the console on localhost. The constitution lists the addresses at which persons can approve.
    #[arg(long, default_value_t = 7480)]
    port: u16,
    /// Where to fetch commits and logs of a repository, if the configuration does not say it; may be repeated.
    #[arg(long = "repository", value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    repositories: Vec<(String, String)>,
    #[command(flatten)]
    notify: NotifySettings,
    #[command(subcommand)]
    command: Option<ConsoleCommand>,
}

#[derive(Subcommand)]
enum ConsoleCommand {
    /// Create your passkeys in a browser on this computer.
    Enrol(enrol::EnrolOptions),
    /// Serve a page for a whole company. It shows and notifies, and cannot decide or stop.
    Watch(SharedPage),
    /// Serve the console over TLS, so that persons decide and stop on their phones. They must trust this server.
    Serve(ServedConsole),
}

/// What the routes of a console share.
#[derive(Clone)]
pub(crate) struct ConsoleContext {
    /// The global options. Each action opens a new client from them, so that edits to the client's files apply at once.
    pub(crate) common: CommonOptions,
    /// Address of the console, for example `http://localhost:7480`.
    pub(crate) origin: String,
    /// Its background routines.
    routines: Routines,
    pub(crate) clones: Arc<Clones>,
    pub(crate) brain: Arc<brain::BrainAnswerCache>,
    pub(crate) history: SharedHistory,
    pub(crate) cases: Arc<SharedCases>,
    /// Whether this is the shared page, which cannot decide or stop.
    pub(crate) is_read_only: bool,
    /// The secret that a page's scripts send back with each POST, so that other sites cannot forge the request.
    token: Option<String>,
    live: watch::Receiver<Arc<LiveView>>,
    /// The person who has logged in, if this is the served console.
    pub(crate) logged_in: Option<Arc<LoggedInPerson>>,
    /// Keeps the cache folder alive, if it is a temporary folder.
    _temporary_cache: Option<Arc<TempDir>>,
}

/// A console whose background tasks for the history and the cases run.
struct StartedConsole {
    context: Arc<ConsoleContext>,
    /// `live::follow` publishes each new view through this sender.
    views: watch::Sender<Arc<LiveView>>,
}

/// The routes of one part of the console.
pub(crate) type Routes = Router<Arc<ConsoleContext>>;

impl ConsoleContext {
    /// Creates the context, and starts the background tasks for the history and the cases. If `token` is `None`, the
    /// pages can neither decide nor stop.
    fn start(
        common: &CommonOptions,
        origin: String,
        token: Option<String>,
        repositories: Vec<(String, String)>,
    ) -> Result<StartedConsole, Failure> {
        let ConsoleCacheFolder { path: cache, temporary } = cache_folder(&common.client("approver")?.config().state)?;
        let history = SharedHistory::default();
        let (views, live) = watch::channel(Arc::default());
        world::spawn(history.clone().follow(common.clone(), cache.clone()));
        let cases = Arc::<SharedCases>::default();
        world::spawn(Arc::clone(&cases).follow(common.clone()));
        let context = ConsoleContext {
            common: common.clone(),
            origin,
            clones: Arc::new(Clones::new(cache, repositories)),
            brain: Arc::default(),
            routines: Routines::default(),
            history,
            cases,
            is_read_only: token.is_none(),
            token,
            live,
            logged_in: None,
            _temporary_cache: temporary.map(Arc::new),
        };
        context.routines.log_with(redlatch_terminal::output::note);
        Ok(StartedConsole { context: Arc::new(context), views })
    }

    /// Waits until the console has asked the nodes for the first time, but not for long.
    async fn wait_for_first_view(&self) {
        let is_known = |view: &Arc<LiveView>| view.read_at.is_some() || view.problem.is_some();
        let mut live = self.live.clone();
        world::timeout(FIRST_VIEW_TIMEOUT, live.wait_for(is_known)).await.ignore("the timeout only ends the wait");
    }

    /// Runs a call to the nodes, but gives up early during an outage, so that the page with the stop button appears.
    pub(crate) async fn unless_down<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let mut live = self.live.clone();
        let outage = async {
            world::sleep(OUTAGE_PATIENCE).await;
            let is_down = live.wait_for(|it| it.problem.is_some()).await.is_ok();
            if !is_down {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            result = call => result,
            () = outage => Err(Failure::new(ExitCode::Unavailable, "the nodes do not answer").hint("Stop works without them")),
        }
    }

    /// The latest view of the organism.
    pub(crate) fn live(&self) -> Arc<LiveView> {
        let shared = Arc::clone(&self.live.borrow());
        match &self.logged_in {
            Some(logged_in) => logged_in.view(shared),
            None => shared,
        }
    }

    /// The same console, for one session of a person.
    fn for_person(&self, logged_in: LoggedInPerson, token: String) -> Arc<ConsoleContext> {
        let logged_in = Some(Arc::new(logged_in));
        Arc::new(ConsoleContext { logged_in, token: Some(token), is_read_only: false, ..self.clone() })
    }

    /// Fails if the logged-in person's scopes do not include this repository or realm. Only the served console needs
    /// this check, because it fetches with the server's credentials, and not with the person's.
    pub(crate) fn check_may_read(&self, repository: &str) -> Result<(), Failure> {
        let Some(logged_in) = &self.logged_in else { return Ok(()) };
        let view = self.live();
        if view.rules.as_ref().is_some_and(|rules| rules.may_answer_in(&logged_in.person, repository)) {
            return Ok(());
        }
        Err(Failure::new(ExitCode::Refused, format!("the repository {repository} is outside your scopes"))
            .hint("an operator can add it with redlatch propose subject scopes"))
    }

    /// A client that signs as the person who uses the page. Asks no node.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        let client = self.common.client("approver")?;
        Ok(match &self.logged_in {
            Some(logged_in) => client.with_signing_key(logged_in.key.clone()),
            None => client,
        })
    }

    /// Like [`ConsoleContext::client`], but first updates the client to the current roster.
    pub(crate) async fn current_client(&self) -> Result<Client, Failure> {
        self.client()?.for_call().await
    }
}

struct ConsoleCacheFolder {
    path: PathBuf,
    /// Deletes a temporary folder when it is dropped.
    temporary: Option<TempDir>,
}

/// The folder for the index and the clones. It is temporary if the client has no writable state folder.
fn cache_folder(state: &Path) -> Result<ConsoleCacheFolder, FileError> {
    let permanent = std::path::absolute(state).map(|it| it.join("console"));
    if let Ok(permanent) = permanent
        && file::create_private_folder(&permanent).is_ok()
    {
        return Ok(ConsoleCacheFolder { path: permanent, temporary: None });
    }
    let temporary = tempfile::tempdir().map_err(FileError::io("create a folder in", &std::env::temp_dir()))?;
    let private = temporary.path().join("console");
    file::create_private_folder(&private)?;
    Ok(ConsoleCacheFolder { path: private, temporary: Some(temporary) })
}

/// Reads `NAME=PATH-OR-URL`.
fn repository(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        // Git would read a hyphen at the beginning as an option.
        Some((name, remote)) if !name.is_empty() && !remote.is_empty() && !remote.starts_with('-') => {
            Ok((name.to_owned(), remote.to_owned()))
        }
        _ => Err("expected NAME=PATH-OR-URL".to_owned()),
    }
}

/// Reads a web origin, with or without a slash at its end.
fn origin(text: &str) -> Result<String, String> {
    let origin = text.strip_suffix('/').unwrap_or(text);
    let host = origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://"));
    let is_host = |host: &str| {
        let is_allowed = |character: char| {
            character.is_ascii_lowercase() || character.is_ascii_digit() || ".-:[]".contains(character)
        };
        !host.is_empty() && host.chars().all(is_allowed)
    };
    match host {
        Some(host) if is_host(host) => Ok(origin.to_owned()),
        _ => Err("expected https://HOST in lower case, without a path".to_owned()),
    }
}

/// Serves the console until Ctrl-C.
///
/// # Errors
/// [`Failure`] if the configuration is not valid, or if the port is taken.
pub async fn run(arguments: Console, common: &CommonOptions) -> ExitResult {
    let Console { port, repositories, notify, command } = arguments;
    match command {
        None => run_own(port, repositories, notify, common).await,
        Some(ConsoleCommand::Enrol(arguments)) => enrol::run(&arguments, common.output).await,
        Some(ConsoleCommand::Watch(arguments)) => arguments.run(common).await,
        Some(ConsoleCommand::Serve(arguments)) => Box::pin(arguments.run(common)).await,
    }
}

/// Runs a person's own console.
async fn run_own(
    port: u16,
    repositories: Vec<(String, String)>,
    mut notify: NotifySettings,
    common: &CommonOptions,
) -> ExitResult {
    // Report a missing key or a wrong option now, and not on the first page.
    common.client("approver")?.key()?;
    notify.webhook()?;
    let listeners = listen_on_loopback(port).await?;
    let origin = origin_of(&listeners, port);
    notify.origin = origin.clone();
    let guard = Arc::new(ConsoleGuard::of_own_console(origin.clone()));
    let StartedConsole { context, views } = ConsoleContext::start(common, origin, guard.token(), repositories)?;
    let live = views.subscribe();
    let url = guard.start_url().unwrap_or_default();
    announce(common, url, "only you should open this address")?;
    let routes = guard::protect(own_routes(Arc::clone(&context)), guard);
    let notifying = notify::run(notify, live.clone(), &context.routines);
    let warning = warn_unlisted_origin(live.clone(), &context.origin);
    tokio::select! {
        () = serve(listeners, routes) => Ok(0),
        never = live::follow(common.clone(), views) => never,
        never = routines::run_then_idle(futures::future::join(notifying, warning)) => never,
    }
}

/// Everything that a person can see and do in their own console.
fn own_routes(context: Arc<ConsoleContext>) -> Router {
    pages::lists()
        .merge(pages::details(Arc::clone(&context)))
        .merge(brain::routes())
        .merge(reopen::routes())
        .merge(decision::routes())
        .merge(error_report::routes())
        .merge(mission_decision::routes())
        .merge(queue::routes())
        .merge(stop::routes())
        .merge(page::assets())
        .with_state(context)
}

fn announce(common: &CommonOptions, url: String, about: &str) -> Result<(), Failure> {
    let answer = ListeningServer { url };
    output::print(common.output, &answer, |answer| {
        output::lines(&[("open", answer.url.clone()), ("note", about.to_owned()), ("end", "Ctrl-C".to_owned())])
    })?;
    Ok(())
}

/// Warns in the terminal if the constitution does not list the console's address, so that no passkey works there.
async fn warn_unlisted_origin(mut live: watch::Receiver<Arc<LiveView>>, origin: &str) {
    let Ok(view) = live.wait_for(|it| it.origins.is_some()).await else {
        return;
    };
    if let Some(problem) = page::unlisted_origin(&view, origin) {
        note(&problem);
    }
}

/// Listens on 127.0.0.1, and on [::1] if this computer has it. A browser may use either address for `localhost`, so
/// this fails if another program has the port on either address. Other users of the computer cannot connect.
///
/// # Errors
/// [`Failure`] if the port is taken.
async fn listen_on_loopback(port: u16) -> Result<Vec<SameUserListener>, Failure> {
    let first = listen(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), "--port").await?;
    // The system chooses a port for port 0.
    let port = first.local_addr().map_or(port, |it| it.port());
    let second = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    let listeners = match TcpListener::bind(second).await {
        Ok(second) => vec![first, second],
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            return Err(not_bound(second, "--port", &error));
        }
        Err(_) => vec![first],
    };
    Ok(listeners.into_iter().map(SameUserListener::new).collect())
}

async fn listen(address: SocketAddr, option: &str) -> Result<TcpListener, Failure> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|error| not_bound(address, option, &error))
}

fn not_bound(address: SocketAddr, option: &str, error: &io::Error) -> Failure {
    let port = address.port();
    let text = match error.kind() {
        io::ErrorKind::AddrInUse => format!("port {port} is taken on {}", address.ip()),
        _ => format!("cannot listen on {address}: {error}"),
    };
    Failure::new(ExitCode::Unavailable, text).hint(format!(
        "end the program that uses the port, perhaps another console, or choose another one with {option}"
    ))
}

/// The address of a console for its own browser.
fn origin_of(listeners: &[SameUserListener], port: u16) -> String {
    let bound = listeners.first().and_then(|it| it.local_addr().ok());
    format!("http://localhost:{}", bound.map_or(port, |address| address.port()))
}

/// Serves until Ctrl-C or SIGTERM, and lets running requests finish.
async fn serve(listeners: Vec<impl Listener<Addr = SocketAddr>>, routes: Router) {
    let servers = listeners.into_iter().map(|listener| {
        axum::serve(listener, routes.clone()).with_graceful_shutdown(world::stop_signal()).into_future()
    });
    let stopped = async {
        world::stop_signal().await;
        world::sleep(SHUTDOWN_TIMEOUT).await;
    };
    tokio::select! {
        _ = join_all(servers) => {}
        () = stopped => {}
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::{Method, Request, StatusCode};
    use tower::ServiceExt;

    use super::*;
    use redlatch_terminal::output::Format;

    /// A console that shows `view`.
    pub(crate) fn context(is_read_only: bool, view: LiveView) -> Arc<ConsoleContext> {
        let (_, live) = watch::channel(Arc::new(view));
        let common = CommonOptions {
            config: None,
            dir: None,
            subject: None,
            output: Format::Table,
            deadline: 1,
            verbose: false,
            command_line: Default::default(),
            recorded: None,
            is_found_by_origin: false,
            attached: Vec::new(),
        };
        Arc::new(ConsoleContext {
            common,
            origin: "http://localhost:7480".to_owned(),
            clones: Arc::new(Clones::new(PathBuf::new(), Vec::new())),
            logged_in: None,
            brain: Arc::default(),
            routines: Routines::default(),
            history: SharedHistory::default(),
            cases: Arc::default(),
            _temporary_cache: None,
            is_read_only,
            token: None,
            live,
        })
    }

    async fn status(routes: &Router, method: Method, path: &str) -> StatusCode {
        let request = Request::builder().method(method).uri(path);
        let request = request.body(Body::empty()).expect("a request");
        let answer = routes.clone().oneshot(request).await;
        answer.expect("an answer").status()
    }

    #[tokio::test]
    async fn the_shared_page_has_no_route_for_a_decision_or_a_stop() {
        let intent = format!("/intents/{}", "ab".repeat(32));
        let shared = shared_page::routes(context(true, live::tests::running()));
        for path in ["/", "/queue", "/metrics"] {
            assert_eq!(status(&shared, Method::GET, path).await, StatusCode::OK);
        }
        for (method, path) in [
            (Method::GET, intent.clone()),
            (Method::POST, format!("{intent}/question")),
            (Method::POST, format!("{intent}/answer")),
            (Method::POST, format!("{intent}/wrong")),
            (Method::GET, "/missions/m7".to_owned()),
            (Method::POST, "/missions/m7/question".to_owned()),
            (Method::POST, "/missions/m7/answer".to_owned()),
            (Method::POST, "/queue/ab/remove".to_owned()),
            (Method::POST, "/queue/ab/send-back".to_owned()),
            (Method::POST, "/red".to_owned()),
            (Method::POST, "/stops/reset".to_owned()),
            (Method::POST, "/stops/restore".to_owned()),
            (Method::GET, "/receipts/1".to_owned()),
            (Method::GET, "/git/lines".to_owned()),
            (Method::GET, "/git/log".to_owned()),
            (Method::GET, "/live/impact".to_owned()),
            (Method::GET, "/live/drift".to_owned()),
        ] {
            let found = status(&shared, method, &path).await;
            assert_eq!(found, StatusCode::NOT_FOUND, "{path}");
        }
        let own = own_routes(context(false, LiveView::default()));
        let raised = status(&own, Method::POST, "/red").await;
        assert_eq!(raised, StatusCode::BAD_REQUEST, "an empty order");
    }

    #[tokio::test]
    async fn a_taken_port_is_named() {
        let taken = listen_on_loopback(0).await.expect("a free port");
        let port = taken[0].local_addr().expect("an address").port();
        let failure = listen_on_loopback(port).await.expect_err("taken");
        assert!(failure.text.contains(&port.to_string()), "{failure}");
        assert!(failure.to_string().contains("--port"), "{failure}");
    }

    #[test]
    fn a_repository_cannot_pass_for_an_option_of_git() {
        let pair = |name: &str, remote: &str| Ok((name.to_owned(), remote.to_owned()));
        assert_eq!(repository("demo=/srv/a=b.git"), pair("demo", "/srv/a=b.git"));
        for wrong in ["", "demo", "=x", "demo=", "demo=--upload-pack=reboot"] {
            assert!(repository(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_origin_has_no_path() {
        assert_eq!(origin("https://ops.example/"), Ok("https://ops.example".to_owned()));
        for wrong in ["", "ops.example", "https://", "https://a/b", "https://a@b"] {
            assert!(origin(wrong).is_err(), "{wrong}");
        }
    }
}
