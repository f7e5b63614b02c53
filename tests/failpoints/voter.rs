//! A verifier that approves everything at once.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::exit::Failure;
use redlatch_base::transport::Credentials;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{Service, ShellSettings};
use redlatch_types::Name;
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, EvaluatorSet};
use redlatch_verifier::shell::Verifier;

pub(super) struct Voter;

impl Service for Voter {
    const NAME: &'static str = "redlatch-verifier";
    const ABOUT: &'static str = Verifier::ABOUT;
    const EXAMPLE_SETTING: &'static str = Verifier::EXAMPLE_SETTING;

    type Config = <Verifier as Service>::Config;
    type Files = <Verifier as Service>::Files;
    type Process = <Verifier as Service>::Process;

    fn settings(config: &Self::Config) -> ShellSettings<'_> {
        Verifier::settings(config)
    }

    fn read(config: &Self::Config) -> Result<Self::Files, Failure> {
        let mut files = Verifier::read(config)?;
        files.evaluator_set = EvaluatorSet::new(vec![Arc::new(ApproveAll)], Duration::from_secs(5));
        Ok(files)
    }

    fn credentials(files: &Self::Files) -> &Credentials {
        Verifier::credentials(files)
    }

    async fn start(
        config: Self::Config,
        files: Self::Files,
        diagnostics: Diagnostics,
        starting: &Condition,
    ) -> Result<Self::Process, Failure> {
        Verifier::start(config, files, diagnostics, starting).await
    }

    async fn run(process: Self::Process, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        Verifier::run(process, stop).await
    }
}

struct ApproveAll;

impl Evaluator for ApproveAll {
    fn name(&self) -> Name {
        Name::new("approves").expect("a name")
    }

    fn evaluate<'a>(&'a self, _: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        let report = EvaluatorReport {
            observations: vec!["this evaluator approves everything".to_owned()],
            ..EvaluatorReport::default()
        };
        Box::pin(async move { Ok(report) })
    }
}
