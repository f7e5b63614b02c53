//! Finds out when the relay's token expires. After that day no landing and no rollback reaches the forge.

use chrono::NaiveDate;
use redlatch_types::limits::DAY_MS;

use super::{ApiError, ForgeApi, ForgeKind};

/// How many days before the expiry `redlatch status` asks for a new token.
const WARNING_DAYS: i64 = 30;

impl ForgeApi {
    /// Fails if the token expires soon. Gitea's tokens never expire, and a command renews its own.
    pub(crate) async fn check_expiry(&self, now_ms: u64) -> Result<(), String> {
        let expiry = match self.config.kind {
            _ if !self.config.token_command.is_empty() => Ok(None),
            ForgeKind::Gitea => Ok(None),
            ForgeKind::Github => self.header_of("", "github-authentication-token-expiration").await,
            ForgeKind::Gitlab => {
                let token = self.find("/personal_access_tokens/self").await;
                token.map(|found| Some(found?["expires_at"].as_str()?.to_owned()))
            }
        };
        match expiry {
            Ok(expiry) => expiry.map_or(Ok(()), |it| check_day(&it, now_ms)),
            // Only some kinds of token may ask. The probes report a forge that does not answer.
            Err(ApiError::Unavailable(_) | ApiError::Refused { .. } | ApiError::Unauthorized(_)) => Ok(()),
            Err(error) => Err(format!("cannot ask when its token expires: {error}")),
        }
    }
}

/// Judges a time that begins with a day, as both forges write it: `2027-02-01`, or `2027-02-01 08:00:00 UTC`.
fn check_day(expiry: &str, now_ms: u64) -> Result<(), String> {
    let (day, _) =
        NaiveDate::parse_and_remainder(expiry, "%Y-%m-%d").map_err(|_| "cannot read when its token expires")?;
    let today = i64::try_from(now_ms / DAY_MS).unwrap_or(i64::MAX);
    if (day - NaiveDate::default()).num_days() - today > WARNING_DAYS {
        return Ok(());
    }
    Err(format!("needs a new token for the forge, because the present one expires on {day}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asks_for_a_new_token_thirty_days_ahead() {
        for expiry in ["1970-02-10", "1970-02-10 08:00:00 UTC", "1970-02-10 08:00:00 -0500"] {
            assert_eq!(check_day(expiry, 9 * DAY_MS), Ok(()));
            assert!(check_day(expiry, 10 * DAY_MS).is_err_and(|it| it.ends_with("expires on 1970-02-10")), "{expiry}");
        }
    }
}
