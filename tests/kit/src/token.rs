//! A token that a test can remove.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use redlatch_types::sign::{CannotSign, ExternalKey};
use redlatch_types::{Signature, SigningKey};

#[derive(Clone, Default)]
pub struct Token {
    is_removed: Arc<AtomicBool>,
    calls: Arc<AtomicU64>,
}

impl Token {
    /// The same key, in this token.
    pub fn holding(&self, key: SigningKey) -> SigningKey {
        SigningKey::external(key.public_key(), Arc::new(KeyInToken(self.clone(), key)))
    }

    pub fn set_removed(&self, is_removed: bool) {
        self.is_removed.store(is_removed, Ordering::SeqCst);
    }

    /// How often it was asked for a signature.
    pub fn calls(&self) -> u64 {
        self.calls.load(Ordering::SeqCst)
    }
}

struct KeyInToken(Token, SigningKey);

impl ExternalKey for KeyInToken {
    fn sign(&self, message: &[u8]) -> Result<Signature, CannotSign> {
        self.0.calls.fetch_add(1, Ordering::SeqCst);
        self.fault().map_or_else(|| self.1.try_sign(message), Err)
    }

    fn fault(&self) -> Option<CannotSign> {
        self.0.is_removed.load(Ordering::SeqCst).then(|| CannotSign("the token is removed".into()))
    }
}
