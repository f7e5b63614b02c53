//! The client side of the Meet call, which asks a sentinel, an actuator or a verifier which build and policy it runs.
//! The caller may report its own build and policy too. The server side is in `redlatch-service`.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_proto::v1::party_client::PartyClient;
use redlatch_types::Digest;
use redlatch_types::pins::ReportedPins;

use crate::transport::{self, Link};
use crate::validity::Validity;
use crate::world;

/// What a party says about itself and about its caller.
#[derive(Clone, Debug)]
pub struct PartyInfo {
    /// Its build and policy.
    pub runs_as: ReportedPins,
    /// How the caller's build or policy differs from what the roster pins. Empty if there is no difference.
    pub objection: String,
    /// The validity of its certificate.
    pub certificate: Option<Validity>,
    /// The highest feature level of its build. 0 for builds below level 9.
    pub supported_level: u64,
    /// What the sentinel says about its ability to work. Empty for the actuator.
    pub report: v1::PartyReport,
}

/// Exchanges build and policy with another party.
///
/// # Errors
/// A message if there is no valid answer.
pub async fn meet(link: &Link, own: Option<&ReportedPins>, within: Duration) -> Result<PartyInfo, String> {
    let mut client = PartyClient::with_interceptor(link.channel(), link.interceptor());
    let request = v1::MeetRequest { caller: own.map(to_wire) };
    let answer = match world::timeout(within, client.meet(request)).await {
        Ok(Ok(answer)) => answer.into_inner(),
        Ok(Err(status)) => return Err(transport::status_text(&status)),
        Err(late) => return Err(late.to_string()),
    };
    let theirs = answer.own.as_ref().and_then(from_wire);
    Ok(PartyInfo {
        runs_as: theirs.ok_or("it does not say what it runs as")?,
        objection: answer.objection,
        certificate: answer.certificate.map(Validity::from),
        supported_level: answer.supported_level,
        report: answer.report.unwrap_or_default(),
    })
}

/// Converts the digests of build and policy into their gRPC message.
pub fn to_wire(runs: &ReportedPins) -> v1::RunsAs {
    let bytes = |digest: Digest| digest.0.to_vec();
    v1::RunsAs { build: bytes(runs.build), builds: bytes(runs.builds), policy: bytes(runs.policy) }
}

/// Reads the digests of build and policy from their gRPC message. `None` if a digest has the wrong length.
pub fn from_wire(runs: &v1::RunsAs) -> Option<ReportedPins> {
    let digest = |bytes: &[u8]| bytes.try_into().ok().map(Digest);
    Some(ReportedPins { build: digest(&runs.build)?, builds: digest(&runs.builds)?, policy: digest(&runs.policy)? })
}
