//! `redlatch gate claims`: lists the claims that the gate has stored, for people. Asks no node.
//!
//! A claim is open until the journal has its outcome. If the nodes lose the end of the journal, they may lose the claim
//! of a branch that has moved. No program can tell whether that branch is at the right commit, so the list shows the
//! claim as lost, and people must check it.

use std::path::Path;
use std::time::Duration;

use redlatch_client::Failure;
use redlatch_client::answer::{GateClaim, GateClaims};
use redlatch_executor::config;
use redlatch_gate::state::StoredClaim;
use redlatch_terminal::output::{self, Format};

/// Prints the claims.
///
/// # Errors
/// [`Failure`] if the configuration or the state cannot be read.
pub(super) async fn run(path: &Path, format: Format) -> Result<(), Failure> {
    let config = config::read(path)?;
    let wait = Duration::from_millis(config.deadline_ms);
    let state = config::open_state(&config.state, wait).await?;
    let claims = state.stored_claims()?;
    let answer = GateClaims { claims: claims.iter().map(claim).collect() };
    output::print(format, &answer, text)?;
    Ok(())
}

fn claim(stored: &StoredClaim) -> GateClaim {
    GateClaim {
        lost: stored.lost_at.is_some(),
        r#ref: stored.reference.to_string(),
        old: hex::encode(&stored.old.0),
        new: hex::encode(&stored.new.0),
        head: stored.lost_at.as_ref().map(|it| hex::encode(&it.0)),
        intent: stored.intent.to_string(),
        marker: stored.marker.0.into(),
    }
}

fn text(answer: &GateClaims) -> String {
    if answer.claims.is_empty() {
        return "no claims\n".to_owned();
    }
    let row = |claim: &GateClaim| {
        let state = if claim.lost { "lost" } else { "open" };
        let head = claim.head.clone().unwrap_or_else(|| "-".to_owned());
        vec![state.to_owned(), claim.r#ref.clone(), claim.old.clone(), claim.new.clone(), head]
    };
    let rows: Vec<Vec<String>> = answer.claims.iter().map(row).collect();
    let mut text = output::table(&["CLAIM", "REF", "OLD", "NEW", "HEAD"], &rows);
    if answer.claims.iter().any(|it| it.lost) {
        text.push_str(
            "lost: the journal has lost the claim. HEAD is where the ref was then: keep that commit, or land another one\n",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;
    use redlatch_types::{Bytes, Digest, IntentDigest, MarkerNumber};

    use super::*;

    #[test]
    fn says_what_to_do_only_about_lost_claims() {
        let stored = |lost_at| StoredClaim {
            intent: IntentDigest(Digest::ZERO),
            marker: MarkerNumber(7),
            reference: Text::lossy("refs/heads/main"),
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
            lost_at,
        };
        let shown = |lost_at| {
            let claims = vec![claim(&stored(lost_at))];
            text(&GateClaims { claims })
        };
        assert!(!shown(None).contains("lost"));
        let lost = shown(Some(Bytes(vec![3; 20])));
        assert!(lost.contains(&"03".repeat(20)) && lost.contains("keep that commit"));
    }
}
