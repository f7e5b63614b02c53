//! Reads the missions that have not ended.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_types::MissionNumber;

use super::{CallError, Client, Nodes};

impl Nodes {
    /// Returns the live missions, or only the one with this number, unproven. The node first catches up with the leader.
    pub async fn missions(
        &self,
        number: Option<MissionNumber>,
        time_left: Duration,
    ) -> Result<v1::MissionsResponse, CallError> {
        let ask = async |client: &mut Client, request| client.missions(request).await;
        let request = v1::MissionsRequest { mission: number.map(|it| it.0) };
        Ok(self.ask(request, time_left, ask).await?.answer)
    }
}
