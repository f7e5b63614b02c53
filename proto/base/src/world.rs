//! Access to the outside world: clock, tasks, randomness and signals. Real, or simulated with `--cfg madsim`.
//!
//! ```text
//!               real                         simulated
//!  now_unix_ms  the system's clock           the simulated process's clock, which can be wrong
//!  spawn …      tokio                        madsim (through the same names)
//!  blocking     a thread for blocking work   inline, as slow as the simulated disk
//!  rng          ChaCha20 from the system     ChaCha20 from the simulation's seed
//! ```
//!
//! The decision logic (the `core` crates) gets time and randomness as arguments. Only the code around it calls this
//! module. No decision rests on the wall clock of one process, because it may be wrong. The wall clock is for signed
//! clock readings, logs and certificate checks.

#[cfg(madsim)]
mod skewed_clock;
#[cfg(madsim)]
mod slow_disk;

use std::future::Future;
use std::time::Duration;

use crate::Ignore;
use futures::future::BoxFuture;
use rand_chacha::ChaCha20Rng;
#[cfg(madsim)]
pub use skewed_clock::{monotonic, set_clock, true_duration};
#[cfg(madsim)]
pub use slow_disk::set_disk;
pub use tokio::task::JoinHandle;

/// Returns the milliseconds since 1970-01-01 UTC by this process's clock, or 0 if the clock is before that.
pub fn now_unix_ms() -> u64 {
    let now = u64::try_from(wall_time().as_millis()).unwrap_or(u64::MAX);
    #[cfg(madsim)]
    let now = skewed_clock::wall(now);
    now
}

#[expect(clippy::disallowed_methods, reason = "this is the one place where wall time is read")]
fn wall_time() -> Duration {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
}

/// Returns the pause before the next poll: at most `interval`, whatever the wall clock says.
///
/// The pause ends at a multiple of `interval` on the wall clock. So all polls on a machine wake up together, which
/// saves work because a wake-up costs more than the poll itself. Do not use this function for retries or elections. A
/// simulated process pauses for the whole interval.
pub fn poll_pause(interval: Duration) -> Duration {
    if cfg!(madsim) { interval } else { until_multiple(wall_time(), interval) }
}

fn until_multiple(now: Duration, interval: Duration) -> Duration {
    let past = now.as_nanos().checked_rem(interval.as_nanos()).and_then(|it| u64::try_from(it).ok());
    interval.saturating_sub(Duration::from_nanos(past.unwrap_or_default()))
}

/// A point in time on this process's monotonic clock. It means nothing to other processes or after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Monotonic(std::time::Instant);

impl Monotonic {
    /// The present.
    pub fn now() -> Monotonic {
        let now = std::time::Instant::now();
        #[cfg(madsim)]
        let now = skewed_clock::monotonic(now);
        Monotonic(now)
    }

    /// Returns the time since this point, or zero if the point is in the future.
    pub fn elapsed(self) -> Duration {
        Monotonic::now().since(self)
    }

    /// Returns the time from `earlier` to this point, or zero if `earlier` is later.
    pub fn since(self, earlier: Monotonic) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    /// Returns the point `span` later, or this point if the clock cannot represent it.
    #[must_use]
    pub fn plus(self, span: Duration) -> Monotonic {
        Monotonic(self.0.checked_add(span).unwrap_or(self.0))
    }
}

/// The deadline passed before the future finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("deadline passed")]
pub struct DeadlinePassed;

/// Runs a future as a task of this process.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // Without the box, the compiler would repeat tokio's task code for each type of future.
    let future: BoxFuture<'static, F::Output> = Box::pin(future);
    tokio::spawn(future)
}

/// Waits for `span`.
pub async fn sleep(span: Duration) {
    #[cfg(madsim)]
    let span = skewed_clock::true_duration(span);
    tokio::time::sleep(span).await;
}

/// Waits until a point on the monotonic clock.
pub async fn sleep_until(at: Monotonic) {
    sleep(at.since(Monotonic::now())).await;
}

/// Waits for a future, for at most `span`.
///
/// # Errors
/// [`DeadlinePassed`]. The future is then dropped.
pub async fn timeout<F: Future>(span: Duration, future: F) -> Result<F::Output, DeadlinePassed> {
    #[cfg(madsim)]
    let span = skewed_clock::true_duration(span);
    tokio::time::timeout(span, future).await.map_err(|_| DeadlinePassed)
}

/// Runs work that blocks, such as disk access, outside the threads that run tasks.
///
/// A panic in the work continues in the caller. In a simulation the work runs in place.
pub async fn blocking<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> R {
    #[cfg(madsim)]
    {
        slow_disk::wait().await;
        let value = work();
        slow_disk::wait().await;
        value
    }
    #[cfg(not(madsim))]
    {
        let value = on_blocking_thread(Box::new(move || Box::new(work()))).await;
        *value.downcast().expect("the value comes from the work, so it has that type")
    }
}

#[cfg(not(madsim))]
type AnyValue = Box<dyn std::any::Any + Send>;

/// Runs work on one of tokio's threads. The types are erased, so that tokio's task code is compiled only once.
#[cfg(not(madsim))]
async fn on_blocking_thread(work: Box<dyn FnOnce() -> AnyValue + Send>) -> AnyValue {
    match tokio::task::spawn_blocking(work).await {
        Ok(value) => value,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // Only a runtime that shuts down cancels the work. Then no one needs the value.
            Err(_) => std::future::pending().await,
        },
    }
}

/// Creates the process's source of randomness. `main` calls this once. All other code takes `&mut impl RngCore +
/// CryptoRng`.
///
/// # Panics
/// If the system has no randomness, because no key or nonce would be safe.
#[cfg(not(madsim))]
pub fn rng() -> ChaCha20Rng {
    use rand_core::SeedableRng;
    ChaCha20Rng::from_rng(rand_core::OsRng).expect("the system has a source of randomness")
}

/// Creates the source of randomness of a simulated process, from the simulation's seed.
#[cfg(madsim)]
pub fn rng() -> ChaCha20Rng {
    use madsim::rand::RngCore;
    use rand_core::SeedableRng;
    let mut seed = [0; 32];
    madsim::rand::thread_rng().fill_bytes(&mut seed);
    ChaCha20Rng::from_seed(seed)
}

/// An independent generator, seeded from another one.
pub fn fork(rng: &mut ChaCha20Rng) -> ChaCha20Rng {
    use rand_core::{RngCore, SeedableRng};
    let mut seed = zeroize::Zeroizing::new([0; 32]);
    rng.fill_bytes(&mut seed[..]);
    ChaCha20Rng::from_seed(*seed)
}

/// Returns when the process is asked to stop: by SIGTERM or SIGINT, or by ctrl-c in a simulation.
pub async fn stop_signal() {
    #[cfg(not(madsim))]
    {
        use tokio::signal::unix::{SignalKind, signal};
        // If no handler can be installed, the signal ends the process by default, which is a stop as well.
        if let Ok(mut terminate) = signal(SignalKind::terminate()) {
            tokio::select! {
                biased;
                _ = terminate.recv() => return,
                _ = tokio::signal::ctrl_c() => return,
            }
        }
    }
    tokio::signal::ctrl_c().await.ignore("without a handler, the signal ends the process");
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use rand_core::RngCore;

    use super::*;

    #[test]
    fn two_sources_of_randomness_differ() {
        assert_ne!(rng().next_u64(), rng().next_u64());
    }

    #[test]
    fn wall_clock_is_plausible() {
        assert!(now_unix_ms() > 1_700_000_000_000);
    }

    #[test]
    fn polls_wake_together_and_never_later_than_their_interval() {
        let ms = Duration::from_millis;
        assert_eq!(until_multiple(ms(7_900), ms(250)), ms(100));
        assert_eq!(until_multiple(ms(7_900), ms(1_000)), ms(100));
        assert_eq!(until_multiple(ms(8_000), ms(250)), ms(250));
        assert_eq!(until_multiple(ms(7_900), Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn monotonic_arithmetic_never_wraps() {
        let now = Monotonic::now();
        let later = now.plus(Duration::from_secs(1));
        assert_eq!(later.since(now), Duration::from_secs(1));
        assert_eq!(now.since(later), Duration::ZERO);
        assert_eq!(now.plus(Duration::MAX), now);
    }

    #[tokio::test]
    async fn timeout_drops_a_late_future() {
        assert_eq!(timeout(Duration::ZERO, std::future::pending::<()>()).await, Err(DeadlinePassed));
        assert_eq!(timeout(Duration::from_secs(60), async { 7 }).await, Ok(7));
    }

    #[tokio::test]
    async fn blocking_returns_the_value_of_the_work() {
        assert_eq!(blocking(|| 40 + 2).await, 42);
    }
}
