//! Counts what one program uses. The journal has each host and each call's maximum before the proxy acts.
//!
//! A call costs its maximum until its answer shows less. So a cut answer, a RED and a crash need no case of their own.

use std::fmt::Display;
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_base::file::FileError;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_types::endpoint::Endpoint;
use redlatch_types::records::{MeterV1, RunActV1, Text, TrafficV1, UsageV1};
use redlatch_types::{Digest, Name, Refusal};
use tokio::sync::{Mutex, watch};

use super::allowance::Allowance;
use super::denial::Denial;
use super::tokens::Tokens;
use crate::config::Price;

/// One unit of a budget, in the millionths that [`Tokens`] cost.
const UNIT: u64 = 1_000_000;
/// Most lines of the proxy in one log.
const NOTES_MAX: usize = 32;

/// Records an act in the journal.
pub(crate) type Ledger = Arc<dyn Fn(RunActV1) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// The count for one program.
pub(crate) struct Meter {
    /// `None` outside a mission, and below feature level 10.
    ledger: Option<Ledger>,
    /// `None` without a limit in tokens.
    allowance: Option<Allowance>,
    program: Digest,
    totals: watch::Sender<Totals>,
    /// Locked during each report, so that reports follow each other.
    reservation: Mutex<Reservation>,
}

/// Why a program may make no more calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    /// The program needs this much of the budget, with its next call.
    Budget(u64),
    /// The service's limit does not cover the next call.
    Tokens,
}

#[derive(Default)]
struct Totals {
    /// In millionths.
    cost: u64,
    /// Unlike `usage`, this has the maximum of each unmeasured call.
    tokens: u64,
    usage: UsageV1,
    open_calls: usize,
    shortage: Option<Shortage>,
    notes: Vec<String>,
    models: Vec<String>,
}

#[derive(Default)]
struct Reservation {
    granted: u64,
    /// The highest amount that the journal may have. A report that was given up can still arrive there.
    sent: Option<u64>,
    is_settled: bool,
}

/// A call that the budget covers.
pub(crate) struct Charge {
    meter: Arc<Meter>,
    price: Price,
    /// What counts while the call is unmeasured.
    maximum: Tokens,
    measured: Option<Tokens>,
}

impl Meter {
    pub(crate) fn new(ledger: Option<Ledger>) -> Arc<Meter> {
        Meter::within(ledger, None)
    }

    /// A meter that also obeys a limit in tokens.
    pub(crate) fn within(ledger: Option<Ledger>, allowance: Option<Allowance>) -> Arc<Meter> {
        let totals = watch::Sender::default();
        Arc::new(Meter { ledger, allowance, program: random(), totals, reservation: Mutex::default() })
    }

    pub(super) fn traffic(&self) -> TrafficV1 {
        self.totals.borrow().usage.traffic.clone()
    }

    /// Keeps a line for the program's log, once.
    pub(super) fn note(&self, text: &impl Display) {
        let line = format!("redlatch: {}\n", Text::lossy(&text.to_string()));
        self.totals.send_modify(|totals| {
            if totals.notes.len() < NOTES_MAX && !totals.notes.contains(&line) {
                totals.notes.push(line);
            }
        });
    }

    /// Keeps the name of a model that the program calls, once.
    pub(super) fn note_model(&self, model: &str) {
        let model = Text::lossy(model).to_string();
        self.totals.send_modify(|totals| {
            if totals.models.len() < NOTES_MAX && !totals.models.contains(&model) {
                totals.models.push(model);
            }
        });
    }

    /// The models that the program has called.
    pub(crate) fn models(&self) -> Vec<String> {
        self.totals.borrow().models.clone()
    }

    /// The lines for the program's log.
    pub(crate) fn notes(&self) -> Vec<String> {
        self.totals.borrow().notes.clone()
    }

    /// The limit that has ended the program, if one has.
    pub(crate) fn shortage(&self) -> Option<Shortage> {
        self.totals.borrow().shortage
    }

    /// Waits until the budget or the limit in tokens has refused a call.
    pub(crate) async fn exhausted(&self) {
        let _ = self.totals.subscribe().wait_for(|it| it.shortage.is_some()).await;
    }

    fn report(&self, cost: u64) -> MeterV1 {
        MeterV1 { program: self.program, cost, usage: self.totals.borrow().usage.clone() }
    }

    /// Reserves the cost of `report`, but at least the amount sent before. So a cost of 0 reports only the usage.
    async fn send(&self, reservation: &mut Reservation, mut report: MeterV1) -> Result<(), Denial> {
        let before = reservation.sent;
        let cost = report.cost.max(before.unwrap_or(0));
        if reservation.is_settled {
            return Err(Denial::Journal("the program has ended".to_owned()));
        }
        reservation.sent = Some(cost);
        report.cost = cost;
        if let Some(ledger) = &self.ledger
            && let Err(failure) = ledger(RunActV1::Reserve(report)).await
        {
            if failure.refusal != Some(Refusal::BudgetExceeded) {
                return Err(Denial::Journal(failure.text));
            }
            // If the journal had the earlier amount, it would not have refused that amount now.
            reservation.sent = before.map(|it| if it == cost { reservation.granted } else { it });
            return Err(Denial::Budget(cost));
        }
        reservation.granted = cost;
        Ok(())
    }

    /// Records the entries of a host before the first connection to it.
    pub(super) async fn contact(&self, host: Vec<Name>) -> Result<(), Denial> {
        let is_recorded = || host.iter().all(|it| self.totals.borrow().usage.traffic.contacted.contains(it));
        if is_recorded() {
            return Ok(());
        }
        let mut reservation = self.reservation.lock().await;
        if !is_recorded() {
            let traffic = TrafficV1 { contacted: host.iter().cloned().collect(), ..TrafficV1::default() };
            let mut report = self.report(0);
            report.usage.traffic.add(&traffic);
            self.send(&mut reservation, report).await?;
            self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        }
        Ok(())
    }

    /// Records a refused host.
    pub(super) async fn refuse(&self, target: &str) {
        let entries = target.parse().map(|it: Endpoint| it.entries()).unwrap_or_default();
        let traffic =
            TrafficV1 { is_cut: entries.is_empty(), refused: entries.into_iter().collect(), ..TrafficV1::default() };
        let before = self.traffic();
        self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        if self.traffic() != before {
            let mut reservation = self.reservation.lock().await;
            // The request is refused in any case.
            let _ = self.send(&mut reservation, self.report(0)).await;
        }
    }

    /// Permits one call to a provider. A call that the budget refuses does not contact its host.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        host: Vec<Name>,
        maximum: Tokens,
        price: Price,
    ) -> Result<Charge, Denial> {
        let mut charge = self.reserve(maximum, price).await?;
        self.contact(host).await.inspect_err(|_| charge.waive())?;
        Ok(charge)
    }

    /// Reserves the maximum of a call. If a limit is short, the open calls end first, because they return a part.
    pub(super) async fn reserve(self: &Arc<Self>, maximum: Tokens, price: Price) -> Result<Charge, Denial> {
        let cost = maximum.cost_max(price);
        loop {
            let mut reservation = self.reservation.lock().await;
            match self.shortage() {
                Some(Shortage::Budget(_)) => return Err(Denial::Budget(cost.div_ceil(UNIT))),
                Some(Shortage::Tokens) => return Err(Denial::Tokens(maximum.total())),
                None => {}
            }
            let open_calls = self.totals.borrow().open_calls;
            let needed = self.totals.borrow().cost.saturating_add(cost).div_ceil(UNIT);
            let tokens = self.totals.borrow().tokens.saturating_add(maximum.total());
            let shortage = if self.allowance.as_ref().is_some_and(|it| !it.covers(tokens)) {
                Shortage::Tokens
            } else {
                match self.cover(&mut reservation, needed, cost / UNIT / 4).await {
                    Ok(()) => return self.open_call(maximum, price),
                    Err(Denial::Budget(_)) => Shortage::Budget(needed),
                    Err(other) => return Err(other),
                }
            };
            if open_calls == 0 {
                self.totals.send_modify(|it| it.shortage = Some(shortage));
            } else {
                drop(reservation);
                drop(self.totals.subscribe().wait_for(|it| it.open_calls < open_calls).await);
            }
        }
    }

    /// Charges the maximum of a call that the limits cover.
    fn open_call(self: &Arc<Self>, maximum: Tokens, price: Price) -> Result<Charge, Denial> {
        self.totals.send_modify(|totals| {
            totals.cost = totals.cost.saturating_add(maximum.cost_max(price));
            totals.tokens = totals.tokens.saturating_add(maximum.total());
            totals.open_calls += 1;
        });
        let mut charge = Charge { meter: Arc::clone(self), price, maximum, measured: None };
        self.store_tokens().inspect_err(|_| charge.waive()).map_err(|it| Denial::Uncounted(it.to_string()))?;
        Ok(charge)
    }

    fn store_tokens(&self) -> Result<(), FileError> {
        let mut stored = Ok(());
        if let Some(allowance) = &self.allowance {
            // The lock keeps an older count from replacing a newer one.
            self.totals.send_modify(|it| stored = allowance.store(it.tokens));
        }
        stored
    }

    /// From the second reservation on it asks for a `spare` part too, so that most calls need no event.
    async fn cover(&self, reservation: &mut Reservation, needed: u64, spare: u64) -> Result<(), Denial> {
        if needed <= reservation.granted && !reservation.is_settled {
            return Ok(());
        }
        if spare > 0 && reservation.granted > 0 {
            match self.send(reservation, self.report(needed + spare)).await {
                Err(Denial::Budget(_)) => {}
                result => return result,
            }
        }
        self.send(reservation, self.report(needed)).await
    }

    /// Replaces the reservation by the cost. Nothing is permitted afterwards.
    pub(crate) async fn settle(&self) {
        let mut reservation = self.reservation.lock().await;
        reservation.is_settled = true;
        let cost = self.totals.borrow().cost.div_ceil(UNIT);
        if let Some(ledger) = self.ledger.as_ref().filter(|_| reservation.sent.is_some())
            && let Err(failure) = ledger(RunActV1::Settle(self.report(cost))).await
        {
            tracing::warn!(%failure, "cannot report the cost of a program, so its reservation stays spent");
        }
        reservation.sent = None;
    }
}

impl Charge {
    fn cost(&self) -> u64 {
        self.measured.map_or(self.maximum.cost_max(self.price), |it| it.cost(self.price))
    }

    fn tokens(&self) -> u64 {
        self.measured.unwrap_or(self.maximum).total()
    }

    fn usage(&self) -> UsageV1 {
        let tokens = self.measured.unwrap_or_default();
        UsageV1 { input_tokens: tokens.input, output_tokens: tokens.output, ..UsageV1::default() }
    }

    /// Replaces what the call has cost so far.
    fn replace(&mut self, maximum: Tokens, measured: Option<Tokens>) {
        let cost = self.cost();
        let tokens = self.tokens();
        let usage = self.usage();
        self.maximum = maximum;
        self.measured = measured;
        self.meter.totals.send_modify(|totals| {
            totals.cost = totals.cost.saturating_sub(cost).saturating_add(self.cost());
            totals.tokens = totals.tokens.saturating_sub(tokens).saturating_add(self.tokens());
            totals.usage.replace(&usage, &self.usage());
        });
    }

    /// Charges the measured tokens, or else the maximum.
    pub(crate) fn correct(&mut self, measured: Option<Tokens>) {
        if measured != self.measured {
            self.replace(self.maximum, measured);
        }
    }

    /// Drops the maximum, because no model has run.
    pub(crate) fn waive(&mut self) {
        self.replace(Tokens::default(), self.measured);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Err(error) = self.meter.store_tokens() {
            tracing::warn!(%error, "cannot store the count of tokens, so the maximum of a call stays counted");
        }
        self.meter.totals.send_modify(|it| it.open_calls -= 1);
    }
}
