//! `redlatch serve`: offers the agent's tools as a REST API.
//!
//! The server signs with one agent's key, so every caller that has the access token acts as that agent. This file
//! starts the server. `guard` checks the headers of each request, and `routes` answers the request.

mod guard;
mod openapi;
mod routes;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use redlatch_base::world;
use redlatch_client::answer::ListeningServer;
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::serving::{self, READ_TIMEOUT, TlsFiles};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::records::Ingress;
use tokio::net::TcpListener;

use crate::argument_types::usage;
use crate::context::{ToolContext, ToolServerOptions};
use crate::operations::landing;
use guard::RequestGuard;
use routes::{RestRoutes, STREAM_LIFETIME};

/// Options of `redlatch serve`.
#[derive(Args)]
pub struct Serve {
    /// File with the access token that callers must send. A missing file is created.
    #[arg(long, value_name = "FILE", required_unless_present = "openapi")]
    token_file: Option<PathBuf>,
    /// Address to listen on. Beyond loopback it needs TLS.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7490")]
    listen: SocketAddr,
    #[command(flatten)]
    tls: TlsFiles,
    /// A name under which callers reach the server, without a port; may be repeated. localhost and the address count too.
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
    /// Most requests a second, on average.
    #[arg(long, value_name = "NUMBER", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Print the OpenAPI description, and exit.
    #[arg(long)]
    openapi: bool,
    #[command(flatten)]
    door: ToolServerOptions,
}

impl Serve {
    /// Serves until Ctrl-C. Unfinished landings stay in their records.
    ///
    /// # Errors
    /// [`Failure`] if the configuration is not an agent's, or if token, certificate or address cannot be used.
    pub async fn run(&self, common: &CommonOptions) -> ExitResult {
        // With `--openapi`, only print the description. Without that option, clap requires a token file.
        let (Some(token_file), false) = (&self.token_file, self.openapi) else {
            return output::write_text(&format!("{:#}\n", openapi::document())).map(|_| 0);
        };
        let tls = self.tls.acceptor()?;
        if tls.is_none() && !self.listen.ip().is_loopback() {
            let text = format!("{} is not a loopback address, so it needs TLS", self.listen);
            return Err(usage(text).hint("pass --tls-certificate and --tls-key"));
        }
        let token = serving::token(token_file)?;
        let context = ToolContext::open(&self.door, common, Ingress::Rest).await?;
        let bound = TcpListener::bind(self.listen).await.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) = bound.map_err(|error| {
            Failure::new(ExitCode::Unavailable, format!("cannot listen on {}: {error}", self.listen))
                .hint("choose another address with --listen")
        })?;
        world::spawn(landing::resume(Arc::clone(&context)));
        let url = format!("{}://{address}", if tls.is_some() { "https" } else { "http" });
        common.print(&ListeningServer { url }, |server| {
            output::lines(&[
                ("url", server.url.clone()),
                ("token in", token_file.display().to_string()),
                ("end", "Ctrl-C".to_owned()),
            ])
        })?;
        let guard = RequestGuard::new(&token, address.ip(), &self.hosts, self.rate);
        let routes = Arc::new(RestRoutes::new(Arc::clone(&context), guard));
        let accepting = serving::accept(listener, tls, STREAM_LIFETIME + 2 * READ_TIMEOUT, move |request, peer| {
            let routes = Arc::clone(&routes);
            async move { routes.answer(request, peer.ip()).await }
        });
        let serving = async {
            tokio::select! {
                () = world::stop_signal() => {}
                never = accepting => never,
            }
        };
        context.present_during(serving).await;
        Ok(0)
    }
}
