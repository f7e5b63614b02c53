//! A forge's account stores the digest of the requested commit message behind its name.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::ids::SubjectId;
use crate::records::{self, Text};

/// No forge allows this text in a name.
const MESSAGE: &str = "; commit message ";

/// The account that has asked for a landing by a comment or a label, as the relay has read it on the forge.
#[derive(Encode, Decode)]
#[cbor(map)]
pub(super) struct ForgeRequester {
    /// The id of the account. Unlike its name, it never passes to another owner.
    #[n(0)]
    account_id: u64,
    /// Its name, for people. If it asks for a commit message, `; commit message ` and the message's digest follow.
    #[n(1)]
    account: Text,
    /// The subject in whose name the account asks.
    #[n(2)]
    subject_id: SubjectId,
    /// Whether the rules name the account. Otherwise persons decide.
    #[n(3)]
    is_mapped: bool,
    /// The forge's time of the comment or label.
    #[n(4)]
    asked_at: u64,
    /// The forge's id of the comment or of the label's event.
    #[n(5)]
    order_id: u64,
}

impl HasStoredForm for records::ForgeRequester {
    type Form = ForgeRequester;

    fn from_stored(form: ForgeRequester) -> Self {
        let ForgeRequester { account_id, account, subject_id, is_mapped, asked_at, order_id } = form;
        let parts = account.as_str().rsplit_once(MESSAGE);
        let (account, message) = match parts.map(|(name, digest)| (name, digest.parse())) {
            Some((name, Ok(digest))) => (Text::lossy(name), Some(digest)),
            Some((_, Err(_))) | None => (account, None),
        };
        Self { account_id, account, message, subject_id, is_mapped, asked_at, order_id }
    }

    fn to_stored(&self) -> ForgeRequester {
        let Self { account_id, account, message, subject_id, is_mapped, asked_at, order_id } = self.clone();
        let account = match message {
            Some(digest) => Text::lossy(&format!("{account}{MESSAGE}{digest}")),
            None => account,
        };
        ForgeRequester { account_id, account, subject_id, is_mapped, asked_at, order_id }
    }
}

impl records::ForgeRequester {
    /// Describes the account for the text that persons sign. Unlike `Display`, it includes the digest of the commit
    /// message. Its wording must never change.
    pub fn signed_text(&self) -> String {
        Self { account: self.to_stored().account, ..self.clone() }.to_string()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{decoded, lists_of};
    use super::*;
    use crate::Digest;

    fn asker(account: &str) -> records::ForgeRequester {
        let subject_id = "robin".parse().unwrap();
        decoded(&ForgeRequester {
            account_id: 7,
            account: Text::lossy(account),
            subject_id,
            is_mapped: true,
            asked_at: 1,
            order_id: 2,
        })
    }

    #[test]
    fn lifts_the_message_out_of_the_name_and_persons_sign_both() {
        let message = Digest::of(b"message");
        let asker = asker(&format!("bot; commit message {message}"));
        assert_eq!((asker.account.as_str(), asker.message), ("bot", Some(message)));
        assert_eq!(asker.signed_text(), format!("forge account 7 (bot; commit message {message}), mapped to robin"));
    }

    proptest! {
        #[test]
        fn any_name_keeps_its_bytes(parts in lists_of(vec![
            "bot".to_owned(), MESSAGE.to_owned(), "ab".repeat(32), "AB".repeat(32),
        ])) {
            prop_assert!(asker(&parts.concat()).signed_text().contains(&parts.concat()));
        }
    }
}
