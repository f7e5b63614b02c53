//! Counts what one program uses. The journal has each host and each call's maximum before the proxy acts.
//!
//! A call costs its maximum until its answer shows less. So a cut answer, a RED and a crash need no case of their own.

use std::fmt::Display;
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_types::endpoint::Endpoint;
use redlatch_types::records::{MeterV1, RunActV1, Text, TrafficV1, UsageV1};
use redlatch_types::{Digest, Name, Refusal};
use tokio::sync::{Mutex, watch};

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
    program: Digest,
    totals: watch::Sender<Totals>,
    /// Locked during each report, so that reports follow each other.
    reservation: Mutex<Reservation>,
}

#[derive(Default)]
struct Totals {
    /// In millionths.
    cost: u64,
    usage: UsageV1,
    open_calls: usize,
    /// What the program needed when the budget ended.
    needed: Option<u64>,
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
    cost: u64,
    tokens: Tokens,
}

impl Meter {
    pub(crate) fn new(ledger: Option<Ledger>) -> Arc<Meter> {
        Arc::new(Meter { ledger, program: random(), totals: watch::Sender::default(), reservation: Mutex::default() })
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

    /// What the program needed, if the budget has ended it.
    pub(crate) fn needed(&self) -> Option<u64> {
        self.totals.borrow().needed
    }

    /// Waits until the budget has refused a call.
    pub(crate) async fn exhausted(&self) {
        let _ = self.totals.subscribe().wait_for(|it| it.needed.is_some()).await;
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

    /// Records a host before the first connection to it.
    pub(super) async fn contact(&self, host: Name) -> Result<(), Denial> {
        let is_recorded = || self.totals.borrow().usage.traffic.contacted.contains(&host);
        if is_recorded() {
            return Ok(());
        }
        let mut reservation = self.reservation.lock().await;
        if !is_recorded() {
            let traffic = TrafficV1 { contacted: [host].into(), ..TrafficV1::default() };
            let mut report = self.report(0);
            report.usage.traffic.add(&traffic);
            self.send(&mut reservation, report).await?;
            self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        }
        Ok(())
    }

    /// Records a refused host.
    pub(super) async fn refuse(&self, target: &str) {
        let name = target.parse().ok().map(Endpoint::into_name);
        let traffic = TrafficV1 { is_cut: name.is_none(), refused: name.into_iter().collect(), ..TrafficV1::default() };
        let before = self.traffic();
        self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        if self.traffic() != before {
            let mut reservation = self.reservation.lock().await;
            // The request is refused in any case.
            let _ = self.send(&mut reservation, self.report(0)).await;
        }
    }

    /// Permits one call to a provider. A call that the budget refuses does not contact its host.
    pub(crate) async fn admit(self: &Arc<Self>, host: Name, maximum: Tokens, price: Price) -> Result<Charge, Denial> {
        let mut charge = self.reserve(maximum, price).await?;
        self.contact(host).await.inspect_err(|_| charge.correct(Tokens::default()))?;
        Ok(charge)
    }

    /// Reserves the maximum of a call. If the budget is short, the open calls end first, because they return a part.
    pub(super) async fn reserve(self: &Arc<Self>, maximum: Tokens, price: Price) -> Result<Charge, Denial> {
        let cost = maximum.cost_max(price);
        while self.needed().is_none() {
            let mut reservation = self.reservation.lock().await;
            let open_calls = self.totals.borrow().open_calls;
            let needed = self.totals.borrow().cost.saturating_add(cost).div_ceil(UNIT);
            let spare = cost / UNIT / 4;
            match self.cover(&mut reservation, needed, spare).await {
                Ok(()) => {
                    self.totals.send_modify(|totals| {
                        totals.cost = totals.cost.saturating_add(cost);
                        totals.open_calls += 1;
                    });
                    return Ok(Charge { meter: Arc::clone(self), price, cost, tokens: Tokens::default() });
                }
                Err(Denial::Budget(_)) if open_calls == 0 => self.totals.send_modify(|it| it.needed = Some(needed)),
                Err(Denial::Budget(_)) => {
                    drop(reservation);
                    drop(self.totals.subscribe().wait_for(|it| it.open_calls < open_calls).await);
                }
                Err(other) => return Err(other),
            }
        }
        Err(Denial::Budget(cost.div_ceil(UNIT)))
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
    /// Charges these tokens in place of what the call has cost so far.
    pub(crate) fn correct(&mut self, tokens: Tokens) {
        let usage = |it: Tokens| UsageV1 { input_tokens: it.input, output_tokens: it.output, ..UsageV1::default() };
        let cost = tokens.cost(self.price);
        self.meter.totals.send_modify(|totals| {
            totals.cost = totals.cost.saturating_sub(self.cost).saturating_add(cost);
            totals.usage.replace(&usage(self.tokens), &usage(tokens));
        });
        self.cost = cost;
        self.tokens = tokens;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.meter.totals.send_modify(|it| it.open_calls -= 1);
    }
}
