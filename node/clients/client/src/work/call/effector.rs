//! A client's connection to the effector of a realm, for guarded calls and for the files of releases.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{self, Link, TransportFailure};
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{Role, client_type};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::artifacts_client::ArtifactsClient;
use redlatch_proto::v1::effector_client::EffectorClient;
use redlatch_types::{Digest, IntentDigest, Name};
use tonic::{Response, Status};

use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;

/// How long a request is retried while the effector is unreachable or denies access. An effector learns of a newly
/// admitted subject within this time.
const RETRY_TIME: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long one answer may take. A question may have large inputs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) type EffectorConnection = client_type!(v1::effector_client::EffectorClient);
pub(super) type FileConnection = client_type!(v1::artifacts_client::ArtifactsClient);

pub(super) struct Effector {
    pub(super) realm: Name,
    link: Link,
}

impl Effector {
    /// The effector of a realm, not connected yet. Its key is trusted only if a majority of the nodes agrees on it.
    pub(super) async fn of(client: &Client, rules: &InForce, realm: &Name) -> Result<Effector, Failure> {
        let address = rules
            .effector_address(realm)
            .ok_or_else(|| Failure::usage(format!("the realm {realm} has no effector")))?;
        let name = rules.only_executor(realm)?;
        client.agreed_subjects("the effector's key").await?;
        Ok(Effector {
            realm: realm.clone(),
            link: client.link("the realm's address", Role::Gate, name.as_str(), address)?,
        })
    }

    /// Asks about actions and calls.
    pub(super) async fn ask<T, F>(&self, question: impl Fn(EffectorConnection) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.repeat(|| question(EffectorClient::with_interceptor(self.link.channel(), self.link.interceptor()))).await
    }

    /// Asks about releases and their files.
    pub(super) async fn ask_for_files<T, F>(&self, question: impl Fn(FileConnection) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let answer =
            self.repeat(|| question(ArtifactsClient::with_interceptor(self.link.channel(), self.link.interceptor())));
        answer.await.map_err(|failure| match failure.code {
            ExitCode::Usage => failure.hint("see docs/guides/releases.md"),
            _ => failure,
        })
    }

    /// Sends a request, and retries it for `RETRY_TIME` after a failure that may be temporary. Every request to an
    /// effector is safe to repeat.
    async fn repeat<T, F>(&self, question: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let begun = Monotonic::now();
        loop {
            let status = match world::timeout(ANSWER_TIMEOUT, question()).await {
                Ok(Ok(answer)) => return Ok(answer.into_inner()),
                Ok(Err(status)) => status,
                Err(late) => Status::deadline_exceeded(late.to_string()),
            };
            let failure = self.failure(&status);
            let may_be_temporary =
                matches!(NoAnswer::of(&status), None | Some(NoAnswer::Unavailable | NoAnswer::Denied));
            if !may_be_temporary || begun.elapsed() >= RETRY_TIME {
                return Err(failure);
            }
            world::sleep(RETRY_PAUSE).await;
        }
    }

    fn failure(&self, status: &Status) -> Failure {
        let of = |code, what: &str| Failure::new(code, format!("the effector of {}: {what}", self.realm));
        match (NoAnswer::of(status), transport::classify_failure(status)) {
            (Some(NoAnswer::Invalid), _) => {
                of(ExitCode::Usage, status.message()).hint("redlatch effect actions lists what each action accepts")
            }
            (Some(NoAnswer::Denied | NoAnswer::Absent | NoAnswer::Limit), _) => of(ExitCode::Refused, status.message()),
            (None, TransportFailure::NotTrusted(reason)) => reason.into(),
            _ => of(ExitCode::Unavailable, &transport::status_text(status))
                .hint("check that redlatch effect serve runs, and read its log"),
        }
    }

    /// Fetches the output of a call. Fails if the output does not match `digest`, which comes from the journal.
    pub(super) async fn output(&self, intent: IntentDigest, digest: &str) -> Result<String, Failure> {
        let answer = self.ask(|mut connection| async move {
            connection.output(v1::OutputRequest { intent_digest: intent.0.0.to_vec() }).await
        });
        let output = answer.await?.output;
        if Digest::of(output.as_bytes()).to_string() == digest {
            Ok(output)
        } else {
            Err(Failure::new(
                ExitCode::Error,
                format!(
                    "the output at the effector of {} differs from its digest in the journal; tell its operator",
                    self.realm
                ),
            ))
        }
    }
}
