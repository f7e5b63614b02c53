//! Takes one change through the steps of a landing: the queue's build, the runner's job, and the verifiers' rules.

use redlatch_admin::dev::FirstCheck;
use redlatch_client::answer::{PredictedOutcome, Prediction, PredictionReason, ReasonCause};
use redlatch_client::git::ObjectId;
use redlatch_client::runner::{DryRun, DryRunEnd, LocalCandidate};
use redlatch_client::{Failure, escape};
use redlatch_terminal::output;

use crate::cache::CacheFolder;
use crate::commits::UserClone;
use crate::{sandbox, verifiers};

/// What the comparisons of one command share.
pub(crate) struct Predictor<'a> {
    repository: &'a UserClone,
    check: Option<&'a str>,
    setup: Option<&'a str>,
    cache: CacheFolder,
    last_description: Vec<String>,
    /// Whether the checks are an organism's own, which have had their trial.
    pub(crate) uses_organism_checks: bool,
}

impl<'a> Predictor<'a> {
    /// `check` and `setup` replace the commands that a base defines.
    pub(crate) fn new(
        repository: &'a UserClone,
        check: Option<&'a str>,
        setup: Option<&'a str>,
    ) -> Result<Predictor<'a>, Failure> {
        Ok(Predictor {
            repository,
            check,
            setup,
            cache: CacheFolder::of_account()?,
            last_description: Vec::new(),
            uses_organism_checks: false,
        })
    }

    /// The check that a new organism would get on `base`.
    pub(crate) fn check_of(&self, base: &ObjectId) -> Result<FirstCheck, Failure> {
        // A partial clone may lack the files that define the check.
        self.repository.git.fetch_files(&[&base.to_string()])?;
        FirstCheck::of(&self.repository.git, &base.to_string(), self.check, self.setup, &self.cache.folder)
    }

    /// What would become of the change that ends with `head`. `first` is the check of `base`.
    pub(crate) async fn predict(
        &mut self,
        first: &FirstCheck,
        base: &ObjectId,
        head: &ObjectId,
    ) -> Result<Prediction, Failure> {
        let end = match LocalCandidate::of(&self.repository.git, base, head).await? {
            LocalCandidate::Conflict(text) => ended_by(ReasonCause::Conflict, text),
            LocalCandidate::Commit(commit) => {
                self.describe(first);
                self.run(first, base, &commit).await?
            }
        };
        self.prediction(first, base, head, end)
    }

    async fn run(&self, first: &FirstCheck, base: &ObjectId, commit: &ObjectId) -> Result<DryRunEnd, Failure> {
        let repo = &self.repository.path;
        let sandbox = sandbox::open(first.sandbox.clone(), &[], &self.cache.folder)?;
        let reports = &self.cache.reports(&first.sandbox)?;
        let mut end = Box::pin(
            DryRun { check: &first.check, repo, base, commit, reports, is_untried: !self.uses_organism_checks }
                .run(&*sandbox),
        )
        .await?;
        end.reasons.extend(verifiers::objections(repo, base, commit).await?);
        Ok(end)
    }

    /// Prints the commands and where they come from, unless the previous commit had the same.
    fn describe(&mut self, first: &FirstCheck) {
        let setup = first.check.terms.setup.iter();
        let setup =
            setup.map(|command| format!("setup, with access only to the hosts that it uses on the base: {command}"));
        let check = format!("check, without the network: {}", first.check.command);
        let lines = Vec::from_iter(first.notes.iter().cloned().chain(setup).chain([check]));
        if lines != self.last_description {
            lines.iter().for_each(|it| output::note(&escape::line(it)));
            self.last_description = lines;
        }
    }

    fn prediction(
        &self,
        first: &FirstCheck,
        base: &ObjectId,
        head: &ObjectId,
        end: DryRunEnd,
    ) -> Result<Prediction, Failure> {
        Ok(Prediction {
            base: base.to_string(),
            commit: head.to_string(),
            subject: self.repository.subject(head)?,
            verdict: PredictedOutcome::of(&end.reasons),
            setup: first.check.terms.setup.as_ref().map(ToString::to_string).unwrap_or_default(),
            check: first.check.command.to_string(),
            findings: end.findings,
            reasons: end.reasons,
            log: end.log,
        })
    }
}

/// The result of a change whose check has not run.
fn ended_by(cause: ReasonCause, text: String) -> DryRunEnd {
    DryRunEnd { findings: Vec::new(), reasons: vec![PredictionReason { cause, text, path: None }], log: String::new() }
}
