//! Predicts a landing with an organism's own checks, for the dry run of an agent's tool `land`.

use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::{file, world};
use redlatch_client::Failure;
use redlatch_client::answer::{PredictedOutcome, Prediction, PredictionReason, ReasonCause};
use redlatch_client::git::ObjectId;
use redlatch_types::Canonical;
use redlatch_types::records::CheckRule;
use toml::{Table, Value};

use crate::commits::UserClone;
use crate::predict::Predictor;

/// How often the command checks whether its caller still runs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The hidden options of `compare`, with which an agent's server starts a dry run.
#[derive(Args)]
pub(crate) struct DryRunOptions {
    /// A file with the checks of an organism, as canonical CBOR.
    #[arg(long, hide = true, conflicts_with_all = ["last", "check", "setup", "exempt_paths"])]
    definitions: Option<PathBuf>,
    /// A file that these checks must not read.
    #[arg(long, hide = true, requires = "definitions")]
    hide: Vec<PathBuf>,
    /// The id of the parent process. The command ends if that process does.
    #[arg(long, hide = true, requires = "definitions")]
    caller: Option<u32>,
}

impl DryRunOptions {
    /// The prediction with the organism's checks. `None` if the options name no checks.
    pub(crate) async fn predict(
        &self,
        repository: &UserClone,
        base: &ObjectId,
        head: &ObjectId,
    ) -> Result<Option<Prediction>, Failure> {
        let Some(definitions) = &self.definitions else {
            return Ok(None);
        };
        let mut running = Box::pin(run_checks(repository, definitions, &self.hide, base, head));
        while self.caller.is_none_or(|it| it == parent_id()) {
            if let Ok(predicted) = world::timeout(POLL_INTERVAL, running.as_mut()).await {
                return predicted.map(Some);
            }
        }
        // Dropping the future ends the processes of the sandbox.
        Err(Failure::new(ExitCode::Error, "the server that has asked for this dry run has ended"))
    }
}

/// Runs the checks in the file `definitions` until one fails. No check can read `secrets`. The answer names the
/// commands of the first check.
async fn run_checks(
    repository: &UserClone,
    definitions: &Path,
    secrets: &[PathBuf],
    base: &ObjectId,
    head: &ObjectId,
) -> Result<Prediction, Failure> {
    let checks = Vec::<CheckRule>::from_canonical(&file::read_file(definitions)?);
    let checks = checks.map_err(|error| Failure::usage(format!("--definitions: {error}")))?;
    let mut predictions = Vec::new();
    let mut is_tested = false;
    for check in checks {
        // The commands decide which toolchains the sandbox shows.
        let command = check.command.to_string();
        let setup = check.terms.setup.as_ref().map(ToString::to_string).unwrap_or_default();
        let mut predictor = Predictor::new(repository, Some(command.as_str()), Some(setup.as_str()))?;
        predictor.uses_organism_checks = true;
        let mut first = predictor.check_of(base)?;
        first.check = check;
        hide(&mut first.sandbox, secrets)?;
        let prediction = predictor.predict(&first, base, head).await?;
        is_tested |= first.check.reads_sources() && !prediction.reasons.iter().any(is_untested);
        let has_failed = prediction.verdict == PredictedOutcome::Fails;
        predictions.push(prediction);
        if has_failed {
            break;
        }
    }
    merge_predictions(predictions, is_tested).ok_or_else(|| Failure::usage("--definitions: the file has no check"))
}

fn is_untested(reason: &PredictionReason) -> bool {
    reason.cause == ReasonCause::Untested
}

/// Adds files to the key `hidden` of a section `[sandbox]`.
fn hide(sandbox: &mut Table, secrets: &[PathBuf]) -> Result<(), Failure> {
    let hidden = sandbox.entry("hidden").or_insert(Value::Array(Vec::new())).as_array_mut();
    let hidden = hidden.ok_or_else(|| Failure::usage("`sandbox.hidden` is no list"))?;
    for secret in secrets {
        // A key that a TPM has encrypted has no file under its own name.
        let path = secret.canonicalize().unwrap_or_else(|_| secret.clone());
        let path = Value::try_from(path).map_err(|error| Failure::usage(format!("cannot hide a key: {error}")))?;
        hidden.push(path);
    }
    Ok(())
}

/// One prediction for all checks. `is_tested` says that one check has tested every changed file, which is enough.
fn merge_predictions(predictions: Vec<Prediction>, is_tested: bool) -> Option<Prediction> {
    let mut predictions = predictions.into_iter();
    let mut whole = predictions.next()?;
    for mut next in predictions {
        next.reasons.retain(|it| !whole.reasons.contains(it));
        whole.reasons.extend(next.reasons);
        whole.findings.extend(next.findings);
        whole.log.push_str(&next.log);
    }
    whole.reasons.retain(|it| !(is_tested && is_untested(it)));
    whole.verdict = PredictedOutcome::of(&whole.reasons);
    Some(whole)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn asking(causes: &[&str]) -> Prediction {
        let reasons = Vec::from_iter(causes.iter().map(|it| json!({ "cause": it, "text": it })));
        let prediction = json!({ "base": "", "commit": "", "subject": "", "verdict": "ask", "setup": "", "check": "",
            "findings": [], "reasons": reasons, "log": "" });
        serde_json::from_value(prediction).expect("a prediction")
    }

    #[test]
    fn one_check_that_has_tested_the_change_is_enough_and_no_reason_repeats() {
        let whole = merge_predictions(vec![asking(&["untested"]), asking(&[])], true).expect("a prediction");
        assert_eq!((whole.verdict, whole.reasons.len()), (PredictedOutcome::Alone, 0));
        let whole = merge_predictions(vec![asking(&["untested"]), asking(&["untested", "check_failed"])], false);
        assert_eq!(whole.map(|it| (it.verdict, it.reasons.len())), Some((PredictedOutcome::Fails, 2)));
    }

    #[test]
    fn keys_are_hidden_beside_what_was_hidden_before() {
        let mut sandbox: Table = "hidden = ['/project']".parse().expect("TOML");
        hide(&mut sandbox, &[PathBuf::from("/absent/key")]).expect("a list");
        assert_eq!(sandbox["hidden"], Value::from(vec!["/project", "/absent/key"]));
    }
}
