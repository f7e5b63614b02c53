//! Signs with keys in PKCS #11 tokens, which can fail or hang.
//!
//! ```text
//!   caller ─▶ known fault? ─▶ the key's lock ─▶ the module's thread ─▶ token
//!                 └─ fails at once                  └─ error or timeout: a fault, until `probe_tokens` succeeds
//! ```
//!
//! Each PKCS #11 module has one thread, and only that thread calls it. So a hanging token blocks no caller beyond its
//! timeout. Because of the lock, the keys alternate at the module. So on a node, many requests for signed statuses
//! cannot starve the key that signs the journal's tree heads.

mod module;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use redlatch_types::sign::{CannotSign, ExternalKey};
use redlatch_types::{Digest, Signature, SigningKey};
use tokio::sync::Semaphore;

use super::COMMAND_TIMEOUT;
use super::uri::{KeyReference, TokenUri};
use crate::Ignore;
use crate::world::Monotonic;
use module::{Module, PROBE, TokenFault};

/// Most callers that wait for one key. Each occupies a thread.
const CALLERS_MAX: usize = 64;
/// Most calls that wait for a module.
const JOBS_MAX: usize = 8;

type ModuleJob = Box<dyn FnOnce(&mut Module) + Send>;

/// The job queue of each module's thread, by the path of its library. A module keeps one state for the whole process,
/// so it gets only one thread.
static MODULES: Mutex<BTreeMap<PathBuf, SyncSender<ModuleJob>>> = Mutex::new(BTreeMap::new());
/// The keys that this process has opened.
static KEYS: Mutex<Vec<Weak<TokenKey>>> = Mutex::new(Vec::new());

struct TokenKey {
    reference: KeyReference,
    timeout: Duration,
    callers: Semaphore,
    /// Lets only one caller of this key use the module at a time.
    signing_lock: Mutex<()>,
    /// While this is set, the key refuses to sign.
    fault: Mutex<Option<CannotSign>>,
}

impl TokenKey {
    /// Asks the token for a signature. A failure becomes the key's fault, and a success clears the fault.
    fn sign_in_token(&self, message: &[u8]) -> Result<Signature, CannotSign> {
        let key = self.reference.clone();
        let message = message.to_vec();
        let signed = call_module(&self.reference.token, self.timeout, move |module| module.sign(&key, &message));
        *lock(&self.fault) = signed.as_ref().err().cloned();
        signed
    }
}

impl ExternalKey for TokenKey {
    fn sign(&self, message: &[u8]) -> Result<Signature, CannotSign> {
        let fail_on_known_fault = || self.fault().map_or(Ok(()), Err);
        fail_on_known_fault()?;
        let _permit = self.callers.try_acquire().map_err(|_| cannot_sign(&self.reference.token, &TokenFault::Busy))?;
        without_blocking_tasks(|| {
            let _guard = lock(&self.signing_lock);
            // The token may have failed while this caller waited.
            fail_on_known_fault()?;
            self.sign_in_token(message)
        })
    }

    fn fault(&self) -> Option<CannotSign> {
        lock(&self.fault).clone()
    }
}

/// Returns the signing key to which a reference points. Does not call the token yet.
pub(super) fn open(reference: KeyReference, timeout: Duration) -> SigningKey {
    let public_key = reference.public_key;
    let callers = Semaphore::new(CALLERS_MAX);
    let key =
        Arc::new(TokenKey { reference, timeout, callers, signing_lock: Mutex::default(), fault: Mutex::default() });
    lock(&KEYS).push(Arc::downgrade(&key));
    SigningKey::external(public_key, key)
}

/// Generates a key in the token, tests it with one signature, and returns the reference to it.
pub(super) fn generate(token: &TokenUri, id: Digest, purpose: &str) -> Result<KeyReference, CannotSign> {
    let uri = token.clone();
    let label = format!("{} {purpose}", token.object.as_deref().unwrap_or("redlatch"));
    call_module(token, COMMAND_TIMEOUT, move |module| {
        Ok(KeyReference { public_key: module.generate(&uri, id, &label)?, token: uri, id })
    })
}

/// Whether this process has a key in a token.
pub fn uses_tokens() -> bool {
    lock(&KEYS).iter().any(|it| it.strong_count() > 0)
}

/// Signs once with each key that this process has in a token. Blocks, and returns the time of the slowest signature.
/// Only this call clears a key's fault, so a service must call it regularly.
///
/// # Errors
/// The first fault.
pub fn probe_tokens() -> Result<Duration, CannotSign> {
    let keys: Vec<_> = lock(&KEYS).iter().filter_map(Weak::upgrade).collect();
    // Collect first, so that every key is probed even after a fault.
    let times = Vec::from_iter(keys.iter().map(|key| {
        let begun = Monotonic::now();
        key.sign_in_token(PROBE).map(|_| begun.elapsed())
    }));
    times.into_iter().try_fold(Duration::ZERO, |longest, time| Ok(longest.max(time?)))
}

/// Runs `work` in the thread of the token's module.
fn call_module<T: Send + 'static>(
    token: &TokenUri,
    timeout: Duration,
    work: impl FnOnce(&mut Module) -> Result<T, TokenFault> + Send + 'static,
) -> Result<T, CannotSign> {
    let (result_sender, result_receiver) = mpsc::channel();
    let job: ModuleJob = Box::new(move |module| {
        result_sender.send(work(module).inspect_err(|_| module.reset())).ignore("the caller may have timed out");
    });
    let result = job_queue_of(&token.module).and_then(|jobs| {
        jobs.try_send(job).map_err(|_| TokenFault::Timeout)?;
        result_receiver.recv_timeout(timeout).map_err(|_| TokenFault::Timeout)?
    });
    result.map_err(|fault| cannot_sign(token, &fault))
}

/// Returns the job queue of the thread for the module at `path`. Starts that thread on first use.
fn job_queue_of(path: &Path) -> Result<SyncSender<ModuleJob>, TokenFault> {
    // Two paths of the same library share its state, so they must lead to the same thread.
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let mut modules = lock(&MODULES);
    if let Some(jobs) = modules.get(&path) {
        return Ok(jobs.clone());
    }
    let (jobs, queue) = mpsc::sync_channel::<ModuleJob>(JOBS_MAX);
    let library = path.clone();
    let serve = move || {
        let mut module = Module::new(library);
        queue.into_iter().for_each(|job| job(&mut module));
    };
    std::thread::Builder::new().name("token".into()).spawn(serve).map_err(TokenFault::Thread)?;
    modules.insert(path, jobs.clone());
    Ok(jobs)
}

/// Lets another thread take over the runtime's other tasks during `wait`.
fn without_blocking_tasks<T>(wait: impl FnOnce() -> T) -> T {
    #[cfg(not(madsim))]
    {
        use tokio::runtime::{Handle, RuntimeFlavor};
        if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
            return tokio::task::block_in_place(wait);
        }
    }
    wait()
}

fn cannot_sign(token: &TokenUri, fault: &TokenFault) -> CannotSign {
    CannotSign(format!("cannot use the token {token}: {fault}"))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn a_hanging_module_fails_the_key_until_a_probe_asks_again() {
        let token: TokenUri = "pkcs11:token=a?module-path=/absent/hanging.so".parse().unwrap();
        let (release, released) = mpsc::channel::<()>();
        let hang = move |_: &mut Module| Ok(released.recv());
        assert_eq!(call_module(&token, Duration::ZERO, hang), Err(cannot_sign(&token, &TokenFault::Timeout)));
        let public_key = SigningKey::from_seed([1; 32]).public_key();
        let key = open(KeyReference { token: token.clone(), id: Digest::ZERO, public_key }, Duration::from_millis(50));
        assert_eq!(key.fault(), None);
        let timeout = key.try_sign(b"a").unwrap_err();
        assert_eq!(key.fault(), Some(cannot_sign(&token, &TokenFault::Timeout)));
        drop(release);
        call_module(&token, COMMAND_TIMEOUT, |_| Ok(())).unwrap();
        assert_eq!(key.try_sign(b"b"), Err(timeout), "the module would now report its missing library");
    }
}
