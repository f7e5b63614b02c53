//! Sends acts about evidence to the journal.

use redlatch_types::records::EvidenceActV1;

use crate::client::request::Request;
use crate::failure::refused;
use crate::{Client, Failure};

const COMMAND_TTL_MS: u64 = 10 * 60 * 1_000;

impl Client {
    /// Signs an act as this client, and waits until the journal has recorded it.
    ///
    /// # Errors
    /// [`Failure`] with the journal's refusal, or if no node answers.
    pub async fn record_evidence(&self, act: &EvidenceActV1) -> Result<(), Failure> {
        let ((signer, _), request) = (self.signer().await?, Request::unrepeatable());
        let command = |stamp: &_| signer.evidence(stamp, &request, act);
        let submitted = self.submit_stamped(&signer, &request, COMMAND_TTL_MS, command);
        submitted.await?.accepted().map(drop).map_err(refused)
    }
}
