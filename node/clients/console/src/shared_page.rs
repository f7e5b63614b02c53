//! `redlatch console watch`: serves the shared page, which shows the console's lists to a whole company.
//!
//! A shared server could show people one text and let them sign another. So the page has no route on which a person
//! could sign an answer, make a proposal or raise a RED. It also serves no code, no log and no receipt.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use clap::Args;
use redlatch_admin::found::PagesConfig;
use redlatch_base::world;
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::output::note;
use redlatch_terminal::serving::{self, TlsFiles};
use redlatch_terminal::{CommonOptions, ExitResult};
use tower::ServiceExt;

use crate::guard::{self, ConsoleGuard};
use crate::notify::{self, NotifySettings};
use crate::{ConsoleContext, StartedConsole, announce, listen, live, origin, page, pages};

/// Where readers of the shared page run their own console.
const OWN_CONSOLE: &str = "http://localhost:7480";
/// How long one request may take, with its handshake and its answer.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(30);

/// Options of `redlatch console watch`.
#[derive(Args)]
pub(crate) struct SharedPage {
    /// Address to listen on. Beyond loopback, use an access token and TLS.
    #[arg(long, value_name = "ADDRESS")]
    listen: SocketAddr,
    /// Address of the page for people, for example https://ops.example.
    #[arg(long, value_name = "URL", value_parser = origin)]
    origin: String,
    /// File with the access token that readers type as their password. A missing file is created.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsFiles,
    #[command(flatten)]
    notify: NotifySettings,
}

impl SharedPage {
    /// Serves until Ctrl-C.
    pub(crate) async fn run(mut self, common: &CommonOptions) -> ExitResult {
        // Report wrong options of the webhook before the server starts.
        self.notify.webhook()?;
        // The links in messages lead to the reader's own console, because the shared page cannot show a single intent.
        self.notify.origin = OWN_CONSOLE.to_owned();
        let tls = self.tls.acceptor()?;
        if tls.is_some() && !self.origin.starts_with("https://") {
            return Err(Failure::new(ExitCode::Usage, "with TLS, --origin must begin with https://"));
        }
        let token = self.token_file.as_deref().map(serving::token).transpose()?;
        let missing = serving::missing_protections(self.listen, token.is_some(), tls.is_some());
        if !missing.is_empty() && PagesConfig::of_client(common.client("approver")?.config())?.protect {
            let text = format!("a page on {} needs a login and TLS, because others can reach it", self.listen);
            return Err(Failure::new(ExitCode::Usage, text)
                .hint("pass --token-file, --tls-certificate and --tls-key, or listen on 127.0.0.1"));
        }
        let listener = listen(self.listen, "--listen").await?;
        for warning in missing {
            note(&format!("WARNING: this page {warning}"));
        }
        let guard = Arc::new(ConsoleGuard::of_shared_page(self.origin.clone(), token));
        let StartedConsole { context, views } = ConsoleContext::start(common, self.origin.clone(), None, Vec::new())?;
        let login_hint = self
            .token_file
            .map(|file| format!("; log in with any name, and the token in {} as the password", file.display()));
        announce(common, self.origin, &format!("this page only shows{}", login_hint.unwrap_or_default()))?;
        let routines = context.routines.clone();
        let reporting = crate::routines::report(common.clone(), routines.clone(), self.tls.validity());
        let notifying = futures::future::join(notify::run(self.notify, views.subscribe(), &routines), reporting);
        let routes = guard::protect(routes(context), guard);
        let accepting = serving::accept(listener, tls, CONNECTION_LIFETIME, move |mut request, peer| {
            request.extensions_mut().insert(peer.ip());
            let answer = routes.clone().oneshot(request);
            async move { answer.await.unwrap_or_else(|never| never) }
        });
        tokio::select! {
            () = world::stop_signal() => Ok(0),
            never = accepting => never,
            never = live::follow(common.clone(), views) => never,
            never = crate::routines::run_then_idle(notifying) => never,
        }
    }
}

pub(crate) fn routes(context: Arc<ConsoleContext>) -> Router {
    let metrics =
        async |State(context): State<Arc<ConsoleContext>>| context.live().metrics() + &context.routines.metrics();
    let routes = pages::lists().route("/metrics", get(metrics));
    routes.merge(page::assets()).with_state(context)
}
