//! Counts the hosts, tokens and cost of one sandboxed program, and enforces the mission's budget and `tokens_max`.
//!
//! Before the proxy contacts a host or calls a model, the meter reports the host to the journal, and reserves the
//! call's maximum cost in the budget. When the program has ended, the meter *settles*: it replaces the reservation by
//! the actual cost.
//!
//! A call is charged its maximum until the provider's answer reports the real usage. So a truncated answer, a RED and a
//! crash need no special handling.

use std::fmt::Display;
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_base::file::FileError;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_types::endpoint::Endpoint;
use redlatch_types::records::{HostTraffic, ModelUsage, ProgramUsage, RunAct, Text};
use redlatch_types::{Digest, Name, Refusal};
use tokio::sync::{Mutex, watch};

use super::allowance::TokenAllowance;
use super::denial::ProxyDenial;
use super::tokens::Tokens;
use crate::config::Price;

/// The cost of [`Tokens`] is in millionths of the budget's unit, and reservations are in whole units.
const MILLIONTHS_PER_UNIT: u64 = 1_000_000;
/// Most lines that the proxy adds to one program's log. Also the most model names that are kept.
const NOTES_MAX: usize = 32;

/// A callback that records a reservation or a settlement in the journal.
pub(crate) type JournalReporter = Arc<dyn Fn(RunAct) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// The count for one program.
pub(crate) struct UsageMeter {
    /// `None` outside a mission.
    report_to_journal: Option<JournalReporter>,
    /// `None` if the service has no token limit.
    allowance: Option<TokenAllowance>,
    /// A random id for this start of the program.
    program: Digest,
    totals: watch::Sender<UsageTotals>,
    /// Locked during each report, so that only one report is sent at a time.
    reservation: Mutex<Reservation>,
}

/// Why a program may make no more calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExhaustedLimit {
    /// The budget is too small. The number is what the program needs in total, including its next call.
    Budget(u64),
    /// The service's limit does not cover the next call.
    Tokens,
}

#[derive(Default)]
struct UsageTotals {
    /// In millionths of the budget's unit.
    cost: u64,
    /// The tokens that count against the token limit. Unlike `usage`, this includes the maximum of each unmeasured
    /// call.
    tokens: u64,
    usage: ModelUsage,
    open_calls: usize,
    exhausted_limit: Option<ExhaustedLimit>,
    /// Whether a permitted host has not answered, or has broken a connection.
    has_lost_connection: bool,
    notes: Vec<String>,
    models: Vec<String>,
}

#[derive(Default)]
struct Reservation {
    /// The amount that the journal has accepted, in units of the budget.
    granted: u64,
    /// The highest amount that the journal may have recorded, or `None` if there is nothing to settle. This can exceed
    /// `granted`, because a report can still reach the journal after the meter has stopped waiting for the answer.
    sent: Option<u64>,
    is_settled: bool,
}

/// The charge for one permitted call. The call counts as open until this is dropped.
pub(crate) struct CallCharge {
    meter: Arc<UsageMeter>,
    price: Price,
    /// The tokens that are charged while `measured` is `None`.
    maximum: Tokens,
    measured: Option<Tokens>,
}

impl UsageMeter {
    pub(crate) fn new(report_to_journal: Option<JournalReporter>) -> Arc<UsageMeter> {
        UsageMeter::with_allowance(report_to_journal, None)
    }

    /// Creates a meter that also enforces the token limit of `allowance`.
    pub(crate) fn with_allowance(
        report_to_journal: Option<JournalReporter>,
        allowance: Option<TokenAllowance>,
    ) -> Arc<UsageMeter> {
        let totals = watch::Sender::default();
        Arc::new(UsageMeter { report_to_journal, allowance, program: random(), totals, reservation: Mutex::default() })
    }

    pub(super) fn traffic(&self) -> HostTraffic {
        self.totals.borrow().usage.traffic.clone()
    }

    /// Keeps a line for the program's log, unless the same line is already there.
    pub(super) fn note(&self, text: &impl Display) {
        let line = format!("redlatch: {}\n", Text::lossy(&text.to_string()));
        self.totals.send_modify(|totals| {
            if totals.notes.len() < NOTES_MAX && !totals.notes.contains(&line) {
                totals.notes.push(line);
            }
        });
    }

    pub(super) fn note_lost_connection(&self) {
        self.totals.send_modify(|it| it.has_lost_connection = true);
    }

    pub(crate) fn has_lost_connection(&self) -> bool {
        self.totals.borrow().has_lost_connection
    }

    /// Keeps the name of a model that the program calls, unless the name is already there.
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

    /// The limit that has ended the program. `None` if no limit was reached.
    pub(crate) fn exhausted_limit(&self) -> Option<ExhaustedLimit> {
        self.totals.borrow().exhausted_limit
    }

    /// Waits until the budget or the limit in tokens has refused a call.
    pub(crate) async fn exhausted(&self) {
        self.totals
            .subscribe()
            .wait_for(|it| it.exhausted_limit.is_some())
            .await
            .ignore("a dropped sender ends the wait too");
    }

    fn usage_report(&self, cost: u64) -> ProgramUsage {
        ProgramUsage { program: self.program, cost, usage: self.totals.borrow().usage.clone() }
    }

    /// Sends `report` to the journal, and reserves its cost.
    ///
    /// The cost is first raised to the amount that was sent before. So a report with a cost of 0 updates the usage, and
    /// leaves the reservation as it is.
    async fn send(&self, reservation: &mut Reservation, mut report: ProgramUsage) -> Result<(), ProxyDenial> {
        let before = reservation.sent;
        let cost = report.cost.max(before.unwrap_or(0));
        if reservation.is_settled {
            return Err(ProxyDenial::Journal("the program has ended".to_owned()));
        }
        reservation.sent = Some(cost);
        report.cost = cost;
        if let Some(report_to_journal) = &self.report_to_journal
            && let Err(failure) = report_to_journal(RunAct::Reserve(report)).await
        {
            if failure.refusal != Some(Refusal::BudgetExceeded) {
                return Err(ProxyDenial::Journal(failure.text));
            }
            // The journal has not recorded `cost`, so go back to the earlier amount. If that amount equals `cost`, the
            // earlier report has not arrived either, or the journal would have accepted the repeat. Then only the
            // granted amount is recorded.
            reservation.sent = before.map(|earlier| if earlier == cost { reservation.granted } else { earlier });
            return Err(ProxyDenial::Budget(cost));
        }
        reservation.granted = cost;
        Ok(())
    }

    /// Records a host in the journal before the first connection to it.
    ///
    /// `host` is a list, because records split a long host name into several entries.
    pub(super) async fn record_contact(&self, host: Vec<Name>) -> Result<(), ProxyDenial> {
        let is_recorded = || host.iter().all(|entry| self.totals.borrow().usage.traffic.contacted.contains(entry));
        if is_recorded() {
            return Ok(());
        }
        let mut reservation = self.reservation.lock().await;
        // Another connection may have recorded the host during the wait for the lock.
        if !is_recorded() {
            let traffic = HostTraffic { contacted: host.iter().cloned().collect(), ..HostTraffic::default() };
            let mut report = self.usage_report(0);
            report.usage.traffic.add(&traffic);
            self.send(&mut reservation, report).await?;
            self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        }
        Ok(())
    }

    /// Records a refused host. If `target` is not a valid host, the list of hosts is only marked as incomplete.
    pub(super) async fn record_refusal(&self, target: &str) {
        let entries = target.parse().map(|it: Endpoint| it.entries()).unwrap_or_default();
        let traffic = HostTraffic {
            is_cut: entries.is_empty(),
            refused: entries.into_iter().collect(),
            ..HostTraffic::default()
        };
        let before = self.traffic();
        self.totals.send_modify(|it| it.usage.traffic.add(&traffic));
        if self.traffic() != before {
            let mut reservation = self.reservation.lock().await;
            self.send(&mut reservation, self.usage_report(0))
                .await
                .ignore("a failed report is ignored, because the request is refused in any case");
        }
    }

    /// Permits one call to a provider: reserves its maximum, and then records the host.
    ///
    /// In this order, a call that the budget refuses does not record its host as contacted.
    pub(crate) async fn admit_call(
        self: &Arc<Self>,
        host: Vec<Name>,
        maximum: Tokens,
        price: Price,
    ) -> Result<CallCharge, ProxyDenial> {
        let mut charge = self.reserve(maximum, price).await?;
        self.record_contact(host).await.inspect_err(|_| charge.waive())?;
        Ok(charge)
    }

    /// Reserves the maximum of a call.
    ///
    /// If a limit does not cover the call while other calls are open, this waits for one of them and tries again,
    /// because a finished call usually costs less than its maximum. With no call open, the limit is exhausted: this
    /// call and all later ones are refused.
    pub(super) async fn reserve(self: &Arc<Self>, maximum: Tokens, price: Price) -> Result<CallCharge, ProxyDenial> {
        let cost = maximum.cost_max(price);
        loop {
            let mut reservation = self.reservation.lock().await;
            match self.exhausted_limit() {
                Some(ExhaustedLimit::Budget(_)) => return Err(ProxyDenial::Budget(cost.div_ceil(MILLIONTHS_PER_UNIT))),
                Some(ExhaustedLimit::Tokens) => return Err(ProxyDenial::Tokens(maximum.total())),
                None => {}
            }
            let open_calls = self.totals.borrow().open_calls;
            let needed = self.totals.borrow().cost.saturating_add(cost).div_ceil(MILLIONTHS_PER_UNIT);
            let tokens = self.totals.borrow().tokens.saturating_add(maximum.total());
            let exhausted_limit = if self.allowance.as_ref().is_some_and(|it| !it.covers(tokens)) {
                ExhaustedLimit::Tokens
            } else {
                let spare = cost / MILLIONTHS_PER_UNIT / 4;
                match self.reserve_at_least(&mut reservation, needed, spare).await {
                    Ok(()) => return self.open_call(maximum, price),
                    Err(ProxyDenial::Budget(_)) => ExhaustedLimit::Budget(needed),
                    Err(other) => return Err(other),
                }
            };
            if open_calls == 0 {
                // The next pass of the loop returns the denial.
                self.totals.send_modify(|totals| totals.exhausted_limit = Some(exhausted_limit));
            } else {
                drop(reservation);
                self.totals
                    .subscribe()
                    .wait_for(|it| it.open_calls < open_calls)
                    .await
                    .ignore("a dropped sender ends the wait too");
            }
        }
    }

    /// Charges the maximum of a call that the limits cover.
    fn open_call(self: &Arc<Self>, maximum: Tokens, price: Price) -> Result<CallCharge, ProxyDenial> {
        self.totals.send_modify(|totals| {
            totals.cost = totals.cost.saturating_add(maximum.cost_max(price));
            totals.tokens = totals.tokens.saturating_add(maximum.total());
            totals.open_calls += 1;
        });
        let mut charge = CallCharge { meter: Arc::clone(self), price, maximum, measured: None };
        self.store_tokens()
            .inspect_err(|_| charge.waive())
            .map_err(|error| ProxyDenial::Uncounted(error.to_string()))?;
        Ok(charge)
    }

    fn store_tokens(&self) -> Result<(), FileError> {
        let mut stored = Ok(());
        if let Some(allowance) = &self.allowance {
            // `send_modify` is used only for its lock, so that an older count cannot overwrite a newer one in the file.
            self.totals.send_modify(|totals| stored = allowance.store(totals.tokens));
        }
        stored
    }

    /// Makes sure that the journal has granted at least `needed` units.
    ///
    /// From the second reservation on, this first asks for `spare` more units, so that most later calls need no new
    /// journal event. If the budget is too small for that, it asks for exactly `needed`.
    async fn reserve_at_least(
        &self,
        reservation: &mut Reservation,
        needed: u64,
        spare: u64,
    ) -> Result<(), ProxyDenial> {
        if needed <= reservation.granted && !reservation.is_settled {
            return Ok(());
        }
        if spare > 0 && reservation.granted > 0 {
            match self.send(reservation, self.usage_report(needed + spare)).await {
                Err(ProxyDenial::Budget(_)) => {}
                result => return result,
            }
        }
        self.send(reservation, self.usage_report(needed)).await
    }

    /// Replaces the reservation in the journal by the actual cost. Afterwards the meter permits no call and no new
    /// host.
    pub(crate) async fn settle(&self) {
        let mut reservation = self.reservation.lock().await;
        reservation.is_settled = true;
        let cost = self.totals.borrow().cost.div_ceil(MILLIONTHS_PER_UNIT);
        if let Some(report_to_journal) = self.report_to_journal.as_ref().filter(|_| reservation.sent.is_some())
            && let Err(failure) = report_to_journal(RunAct::Settle(self.usage_report(cost))).await
        {
            tracing::warn!(%failure, "cannot report the cost of a program, so its reservation stays spent");
        }
        reservation.sent = None;
    }
}

impl CallCharge {
    fn cost(&self) -> u64 {
        self.measured.map_or(self.maximum.cost_max(self.price), |it| it.cost(self.price))
    }

    fn tokens(&self) -> u64 {
        self.measured.unwrap_or(self.maximum).total()
    }

    fn usage(&self) -> ModelUsage {
        let tokens = self.measured.unwrap_or_default();
        ModelUsage { input_tokens: tokens.input, output_tokens: tokens.output, ..ModelUsage::default() }
    }

    /// Sets the call's maximum and measured tokens, and moves the meter's totals by the difference.
    fn replace(&mut self, maximum: Tokens, measured: Option<Tokens>) {
        let old_cost = self.cost();
        let old_tokens = self.tokens();
        let old_usage = self.usage();
        self.maximum = maximum;
        self.measured = measured;
        self.meter.totals.send_modify(|totals| {
            totals.cost = totals.cost.saturating_sub(old_cost).saturating_add(self.cost());
            totals.tokens = totals.tokens.saturating_sub(old_tokens).saturating_add(self.tokens());
            totals.usage.replace(&old_usage, &self.usage());
        });
    }

    /// Charges the measured tokens, or the maximum if `measured` is `None`.
    pub(crate) fn correct(&mut self, measured: Option<Tokens>) {
        if measured != self.measured {
            self.replace(self.maximum, measured);
        }
    }

    /// Stops charging the maximum. Call this if it is certain that no model has run.
    pub(crate) fn waive(&mut self) {
        self.replace(Tokens::default(), self.measured);
    }
}

impl Drop for CallCharge {
    fn drop(&mut self) {
        if let Err(error) = self.meter.store_tokens() {
            tracing::warn!(%error, "cannot store the count of tokens, so the maximum of a call stays counted");
        }
        self.meter.totals.send_modify(|it| it.open_calls -= 1);
    }
}
