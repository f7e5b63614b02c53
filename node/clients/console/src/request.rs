//! Helpers for all routes: reading and building the query of an address (a URL), and running a request's work on a
//! thread that may block.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use http::Uri;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::Failure;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::ConsoleContext;

/// How long a request may go on after the console was told to shut down. This is shorter than the time for which the
/// server waits for running requests.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) type ConsoleState = State<Arc<ConsoleContext>>;

/// The values after the question mark of an address. Reading an address leaves out empty values.
#[derive(Clone, Debug, Default)]
pub(crate) struct UrlQuery(BTreeMap<String, String>);

impl UrlQuery {
    pub(crate) fn of(uri: &Uri) -> UrlQuery {
        let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        UrlQuery(pairs.into_owned().filter(|(_, value)| !value.is_empty()).collect())
    }

    /// Parses the value with this name. `None` if the query lacks it.
    ///
    /// # Errors
    /// [`Failure`] if the value does not have this type.
    pub(crate) fn get<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.0.get(name).map(|it| parse(it, name)).transpose()
    }

    pub(crate) fn with(mut self, name: &str, value: impl ToString) -> UrlQuery {
        self.0.insert(name.to_owned(), value.to_string());
        self
    }

    /// The address of `path` with these values.
    pub(crate) fn at(&self, path: &str) -> String {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.0).finish();
        format!("{path}?{query}")
    }

    /// # Errors
    /// [`Failure`] if the value is missing, or does not have this type.
    pub(crate) fn require<T: FromStr>(&self, name: &str) -> Result<T, Failure> {
        self.get(name)?.ok_or_else(|| invalid(name))
    }
}

/// Parses a part of an address. `name` names that part in the error message.
///
/// # Errors
/// [`Failure`] if the text does not have this type.
pub(crate) fn parse<T: FromStr>(text: &str, name: &str) -> Result<T, Failure> {
    text.parse().map_err(|_| invalid(name))
}

pub(crate) fn invalid(name: &str) -> Failure {
    Failure::new(ExitCode::Usage, format!("the address has no valid `{name}`"))
        .hint("follow a link on a page of the console")
}

/// Runs the work of one request to its end, and lets it block this thread, as some calls of git do.
///
/// The process cannot exit while this thread is busy. So `STOP_TIMEOUT` after Ctrl-C or SIGTERM, the work is dropped
/// and the request fails.
pub(crate) fn run_blocking<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let stopped = async {
        world::stop_signal().await;
        world::sleep(STOP_TIMEOUT).await;
    };
    let work = async {
        tokio::select! {
            done = work => done,
            () = stopped => {
                let text = "the console was stopped before there was an answer";
                Err(Failure::new(ExitCode::Indeterminate, text)
                    .hint("start it again, and see whether your answer was recorded"))
            }
        }
    };
    block_in_place(|| Handle::current().block_on(work))
}
