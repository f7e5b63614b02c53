//! The stored form of the records that feature level 11 has extended without new keys.
//!
//! That level embeds some data in an existing list or text, in a form that no ordinary entry has. Digests and
//! signatures cover those bytes, so they stay for ever. This module is the only code that knows them.
//!
//! ```text
//!   bytes ──decode──▶ stored form ──from_stored──▶ record ──to_stored──▶ stored form ──encode──▶ the same bytes
//! ```
//!
//! `from_stored` never fails, and extracts an entry only if `to_stored` writes exactly that entry again. Any other
//! entry stays in the plain list, where the journal refuses it. So a refused command in an old log still decodes, and
//! is refused as before.
//!
//! New data gets an optional member with a new key, and is never embedded.

mod asker;
mod call;
mod check;
mod contents;
pub(crate) mod hosts;
mod kernel;
mod notes;
mod owners;
mod party;

pub use kernel::KernelName;
pub use notes::{LegacyNotes, says_only_too_large};
pub use party::ReplacementStatement;

/// A record whose encoding is that of another type.
trait HasStoredForm {
    type Form;

    fn from_stored(form: Self::Form) -> Self;

    fn to_stored(&self) -> Self::Form;
}

/// Encodes and decodes each record through its stored form.
macro_rules! through_stored_form {
    ($($record:ty),*) => {$(
        impl<C> minicbor::Encode<C> for $record {
            fn encode<W: minicbor::encode::Write>(
                &self,
                encoder: &mut minicbor::Encoder<W>,
                context: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                self.to_stored().encode(encoder, context)
            }
        }

        impl<'b, C> minicbor::Decode<'b, C> for $record {
            fn decode(decoder: &mut minicbor::Decoder<'b>, context: &mut C) -> Result<Self, minicbor::decode::Error> {
                decoder.decode_with(context).map(Self::from_stored)
            }
        }
    )*};
}

through_stored_form!(
    crate::records::ForgeRequester,
    crate::records::GuardedCall,
    crate::records::CheckRule,
    crate::records::ContentsListing,
    crate::records::PinnedParty,
    crate::records::PolicyEntry
);

#[cfg(test)]
mod testing {
    use proptest::prelude::*;

    use super::HasStoredForm;
    use crate::Canonical;

    /// Lists of up to five of these entries, in any order and with repeats.
    pub(super) fn lists_of<T: Clone + std::fmt::Debug + 'static>(entries: Vec<T>) -> impl Strategy<Value = Vec<T>> {
        proptest::collection::vec(proptest::sample::select(entries), 0..6)
    }

    /// Decodes the bytes of a stored form as its record. That fails unless the record encodes to the same bytes.
    pub(super) fn decoded<R: HasStoredForm<Form: Canonical> + Canonical>(form: &R::Form) -> R {
        R::from_canonical(&form.to_canonical()).expect("every stored form must keep its bytes")
    }
}
