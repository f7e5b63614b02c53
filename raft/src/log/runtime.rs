//! The asynchronous runtime for openraft: tokio in a real process, and madsim's scheduler and clock
//! in a simulated one.
//!
//! The build flag `--cfg madsim` selects the runtime.

#[cfg(not(madsim))]
pub use openraft::TokioRuntime as Runtime;
#[cfg(madsim)]
pub use simulated::SimulatedRuntime as Runtime;

#[cfg(madsim)]
mod simulated {
    use std::future::Future;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use std::time::Duration;

    use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use redlatch_base::world;

    /// openraft's runtime on madsim. Tasks, timers and randomness depend only on the seed. Time
    /// comes from the process's own clock, which may run too fast or too slow.
    #[derive(Debug, Default, PartialEq, Eq)]
    pub struct SimulatedRuntime;

    /// A point of simulated monotonic time, on the clock of this process.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub struct SimulatedInstant(std::time::Instant);

    impl std::ops::Add<Duration> for SimulatedInstant {
        type Output = Self;
        fn add(self, duration: Duration) -> Self {
            Self(self.0 + duration)
        }
    }
    impl std::ops::AddAssign<Duration> for SimulatedInstant {
        fn add_assign(&mut self, duration: Duration) {
            self.0 += duration;
        }
    }
    impl std::ops::Sub<Duration> for SimulatedInstant {
        type Output = Self;
        fn sub(self, duration: Duration) -> Self {
            Self(self.0 - duration)
        }
    }
    impl std::ops::Sub<SimulatedInstant> for SimulatedInstant {
        type Output = Duration;
        fn sub(self, earlier: Self) -> Duration {
            self.0.saturating_duration_since(earlier.0)
        }
    }
    impl std::ops::SubAssign<Duration> for SimulatedInstant {
        fn sub_assign(&mut self, duration: Duration) {
            self.0 -= duration;
        }
    }
    impl openraft::Instant for SimulatedInstant {
        fn now() -> Self {
            // madsim answers `clock_gettime`, so this is simulated time.
            Self(world::monotonic(std::time::Instant::now()))
        }
        fn checked_add(&self, duration: Duration) -> Option<Self> {
            self.0.checked_add(duration).map(Self)
        }
        fn checked_sub(&self, duration: Duration) -> Option<Self> {
            self.0.checked_sub(duration).map(Self)
        }
    }

    pin_project_lite::pin_project! {
        /// A future with a deadline. The type of madsim's own `timeout` cannot be named.
        pub struct Deadline<F> {
            #[pin]
            future: F,
            #[pin]
            sleep: madsim::time::Sleep,
        }
    }

    impl<F: Future> Future for Deadline<F> {
        type Output = Result<F::Output, madsim::time::error::Elapsed>;

        fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
            let this = self.project();
            if let Poll::Ready(output) = this.future.poll(context) {
                return Poll::Ready(Ok(output));
            }
            this.sleep.poll(context).map(|()| Err(madsim::time::error::Elapsed))
        }
    }

    impl AsyncRuntime for SimulatedRuntime {
        type JoinError = madsim::task::JoinError;
        type JoinHandle<T: OptionalSend + 'static> = madsim::task::JoinHandle<T>;
        type Sleep = madsim::time::Sleep;
        type Instant = SimulatedInstant;
        type TimeoutError = madsim::time::error::Elapsed;
        type Timeout<R, T: Future<Output = R> + OptionalSend> = Deadline<T>;
        type ThreadLocalRng = StdRng;
        type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
        type Watch = <TokioRuntime as AsyncRuntime>::Watch;
        type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
        type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

        fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
        where
            T: Future + OptionalSend + 'static,
            T::Output: OptionalSend + 'static,
        {
            madsim::task::spawn(future)
        }

        fn sleep(duration: Duration) -> Self::Sleep {
            madsim::time::sleep(world::true_duration(duration))
        }

        fn sleep_until(deadline: SimulatedInstant) -> Self::Sleep {
            Self::sleep(deadline - <SimulatedInstant as openraft::Instant>::now())
        }

        fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Deadline<F> {
            Deadline { future, sleep: Self::sleep(duration) }
        }

        fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: SimulatedInstant, future: F) -> Deadline<F> {
            Deadline { future, sleep: Self::sleep_until(deadline) }
        }

        fn is_panic(error: &Self::JoinError) -> bool {
            error.is_panic()
        }

        fn thread_rng() -> Self::ThreadLocalRng {
            StdRng::seed_from_u64(madsim::rand::random())
        }

        fn new(_threads: usize) -> Self {
            Self
        }

        fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
            madsim::runtime::Runtime::new().block_on(future)
        }
    }
}
