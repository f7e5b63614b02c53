//! `redlatch serve`: the catalog over HTTP, as one agent.

mod guard;
mod openapi;
mod routes;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use clap::Args;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use redlatch_client::answer::Serving;
use redlatch_client::client::random;
use redlatch_client::{ExitCode, Failure};
use redlatch_link::file::{self, Access};
use redlatch_link::world;
use redlatch_terminal::{Common, Done, output};
use redlatch_types::records::Ingress;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;

use crate::context::{Door, DoorOptions};
use crate::operations::landing;
use crate::words::usage;
use guard::Guard;
use routes::{READ_TIMEOUT, Routes, STREAM_TIME};

const CONNECTIONS_MAX: usize = 256;
const HEADER_BYTES_MAX: usize = 16 << 10;
const TOKEN_CHARS_MIN: usize = 32;
/// Pause after a failure to accept, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Options of `redlatch serve`.
#[derive(Args)]
pub struct Serve {
    /// File with the token that callers must send. A missing file is created.
    #[arg(long, value_name = "FILE", required_unless_present = "openapi")]
    token_file: Option<PathBuf>,
    /// Address to listen on. Beyond loopback it needs TLS.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7490")]
    listen: SocketAddr,
    /// PEM file with the server's certificate chain.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with the certificate's key.
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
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
    door: DoorOptions,
}

impl Serve {
    /// Serves until Ctrl-C. Unfinished landings stay in their records.
    ///
    /// # Errors
    /// [`Failure`] if the configuration is not an agent's, or if token, certificate or address cannot be used.
    pub async fn run(&self, common: &Common) -> Done {
        let (Some(token_file), false) = (&self.token_file, self.openapi) else {
            return output::write_text(&format!("{:#}\n", openapi::document())).map(|_| 0);
        };
        let (tls, token) = (self.tls()?, token(token_file)?);
        let door = Door::open(&self.door, common, Ingress::Rest).await?;
        let bound = TcpListener::bind(self.listen)
            .await
            .and_then(|it| Ok((it.local_addr()?, it)));
        let (address, listener) = bound.map_err(|error| {
            Failure::new(
                ExitCode::Unavailable,
                format!("cannot listen on {}: {error}", self.listen),
            )
            .hint("choose another address with --listen")
        })?;
        world::spawn(landing::resume(Arc::clone(&door)));
        let url = format!(
            "{}://{address}",
            if tls.is_some() { "https" } else { "http" }
        );
        common.print(&Serving { url }, |it| {
            output::lines(&[
                ("url", it.url.clone()),
                ("token in", token_file.display().to_string()),
                ("end", "Ctrl-C".to_owned()),
            ])
        })?;
        let guard = Guard::new(&token, address.ip(), &self.hosts, self.rate);
        let accepting = accept(
            listener,
            tls,
            Arc::new(Routes::new(Arc::clone(&door), guard)),
        );
        let serving = async {
            tokio::select! {
                () = world::stop_signal() => {}
                never = accepting => match never {},
            }
        };
        door.present_during(serving).await;
        Ok(0)
    }

    fn tls(&self) -> Result<Option<TlsAcceptor>, Failure> {
        let (Some(chain), Some(key)) = (&self.tls_certificate, &self.tls_key) else {
            return match self.listen.ip().is_loopback() {
                true => Ok(None),
                false => Err(usage(format!(
                    "{} is not a loopback address, so it needs TLS",
                    self.listen
                ))
                .hint("pass --tls-certificate and --tls-key")),
            };
        };
        let invalid = |path: &Path, why: &dyn std::fmt::Display| {
            usage(format!("cannot use {}: {why}", path.display()))
        };
        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(&file::read_file(chain)?).collect();
        let certificates = certificates.map_err(|it| invalid(chain, &it))?;
        let secret = PrivateKeyDer::from_pem_slice(&file::read_private(key)?)
            .map_err(|it| invalid(key, &it))?;
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ))
        .with_safe_default_protocol_versions()
        .and_then(|it| {
            it.with_no_client_auth()
                .with_single_cert(certificates, secret)
        });
        Ok(Some(TlsAcceptor::from(Arc::new(
            config.map_err(|it| invalid(chain, &it))?,
        ))))
    }
}

fn token(path: &Path) -> Result<String, Failure> {
    if !path.exists() {
        file::create_file(path, format!("{}\n", random()).as_bytes(), Access::Private)?;
    }
    let saved = file::read_private(path)?;
    let token = String::from_utf8_lossy(&saved)
        .trim_start_matches('\u{feff}')
        .trim()
        .to_owned();
    if token.len() < TOKEN_CHARS_MIN || !token.chars().all(|it| it.is_ascii_graphic()) {
        let text = format!(
            "{} must have one token of at least {TOKEN_CHARS_MIN} ASCII characters",
            path.display()
        );
        return Err(usage(text).hint("delete the file, and this command creates a token"));
    }
    Ok(token)
}

/// Each connection has one request, and a limited life. So a slow caller holds its place only for a while.
async fn accept(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    routes: Arc<Routes>,
) -> Infallible {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let place = Arc::clone(&places).acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            world::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (tls, routes) = (tls.clone(), Arc::clone(&routes));
        world::spawn(world::timeout(STREAM_TIME + 2 * READ_TIMEOUT, async move {
            match tls {
                None => answer(stream, routes).await,
                Some(tls) => {
                    if let Ok(Ok(stream)) = world::timeout(READ_TIMEOUT, tls.accept(stream)).await {
                        answer(stream, routes).await;
                    }
                }
            }
            drop(place);
        }));
    }
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, routes: Arc<Routes>) {
    let service = service_fn(move |request: http::Request<_>| {
        let routes = Arc::clone(&routes);
        async move { Ok::<_, Infallible>(routes.answer(request.map(Body::new)).await) }
    });
    let mut server = http1::Builder::new();
    server.keep_alive(false).max_buf_size(HEADER_BYTES_MAX);
    server
        .timer(TokioTimer::new())
        .header_read_timeout(READ_TIMEOUT);
    // A broken connection concerns only its caller.
    let _ = server.serve_connection(TokioIo::new(stream), service).await;
}
