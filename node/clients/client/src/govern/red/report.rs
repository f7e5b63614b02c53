//! Sends readings of signals to the sentinel, for `redlatch red report`.

use std::str::FromStr;

use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_types::Name;

use super::{call_current_sentinel, failure_of_status, sentinel};
use crate::answer::SignalReds;
use crate::client::Client;
use crate::failure::Failure;

/// The values of a signal since the last report. As text it is NAME=VALUE, or NAME=LOWEST..HIGHEST.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignalRange {
    /// The signal.
    pub name: Name,
    /// Its lowest value.
    pub lowest: i64,
    /// Its highest value.
    pub highest: i64,
}

impl FromStr for SignalRange {
    type Err = String;

    fn from_str(text: &str) -> Result<SignalRange, String> {
        let (name, values) = text.split_once('=').ok_or_else(|| format!("{text}: expected NAME=VALUE"))?;
        let (lowest, highest) = values.split_once("..").unwrap_or((values, values));
        let number = |value: &str| {
            let number = value.parse();
            number.map_err(|error| format!("{text}: {value:?}: {error}"))
        };
        Ok(SignalRange {
            name: name.parse().map_err(|error| format!("{text}: {error}"))?,
            lowest: number(lowest)?,
            highest: number(highest)?,
        })
    }
}

impl Client {
    /// Reports readings to the sentinel. The sentinel raises a RED at once if a reading is out of bounds.
    ///
    /// # Errors
    /// [`Failure`] if the sentinel refuses them or does not answer.
    pub async fn report_readings(&self, readings: &[SignalRange]) -> Result<SignalReds, Failure> {
        let readings = readings.iter().map(|reading| v1::Reading {
            name: reading.name.to_string(),
            lowest: reading.lowest,
            highest: reading.highest,
            ..v1::Reading::default()
        });
        self.send_readings(readings.collect()).await
    }

    pub(crate) async fn send_readings(&self, readings: Vec<v1::Reading>) -> Result<SignalReds, Failure> {
        call_current_sentinel(self, |it| send(it, readings.clone())).await
    }
}

async fn send(client: Client, readings: Vec<v1::Reading>) -> Result<SignalReds, Failure> {
    let request = v1::ReportRequest { readings };
    let answer = world::timeout(client.deadline(), sentinel(&client)?.report(request)).await;
    let answer = answer
        .map_err(|late| Failure::new(ExitCode::Unavailable, format!("no answer from the sentinel: {late}")))?
        .map_err(|status| failure_of_status(&status))?;
    let reds = answer.into_inner().reds.into_iter();
    Ok(SignalReds { reds: reds.map(Into::into).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_single_values_and_ranges() {
        let read = |text: &str| {
            let reading = text.parse::<SignalRange>();
            reading.map(|it| (it.name.to_string(), it.lowest, it.highest))
        };
        assert_eq!(read("load=-5"), Ok(("load".to_owned(), -5, -5)));
        assert_eq!(read("load=3..70"), Ok(("load".to_owned(), 3, 70)));
        for bad in ["load", "load=", "load=1.5", "load=1..", "=1", "Load=1"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }
}
