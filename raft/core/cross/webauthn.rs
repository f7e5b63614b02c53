//! Compares redlatch's check of WebAuthn assertions with a third-party relying party.
//!
//! ```text
//!   passkey (browser, authenticator) ─┐                   ┌─▶ redlatch_journal::webauthn
//!                                     ├─▶ one assertion ──┤
//!   SoftAuthenticator ── altered ─────┘   same bytes      └─▶ webauthn-rs-core
//! ```
//!
//! These files call an assertion an *answer*. If only redlatch refuses an answer, the table [`EXPLAINED`] must have the
//! reason, and each row of that table must match some answer in the tests. If only redlatch accepts an answer, the
//! answer must announce extensions.

mod altered;
mod browser;
mod differences;
mod parties;
mod signatures;

use std::collections::BTreeSet;

use redlatch_journal::webauthn::challenge;
use redlatch_types::sign::SignatureScope;
use redlatch_types::{Digest, IntentDigest, OrganismId};

use altered::AlteredAnswer;
use browser::Browser;
use differences::{EXPLAINED, Explained, announces_extensions};
use parties::{Given, Judged, Parties};

/// The n-th challenge, computed as in the journal.
fn asked(n: u8) -> Digest {
    let scope = SignatureScope { organism_id: OrganismId(Digest::of(b"cross")), organism_epoch: 1 };
    let approver = "alice".parse().expect("a subject");
    let intent = IntentDigest(Digest::of(&[n]));
    challenge(&scope, &Digest::of(&[n, n]), &intent, &Digest::of(b"shown"), &approver)
}

#[test]
fn both_accept_a_third_party_passkey() {
    let mut browser = Browser::new();
    let mut parties = browser.enrol();
    for n in 0..8 {
        let given = browser.answer(&parties, &asked(n), true);
        let judged = parties.judge(&asked(n), &given);
        assert_eq!(judged, Judged::both(u32::from(n) + 1), "answer {n}");
        parties.counted(u32::from(n) + 1);
        let again = parties.judge(&asked(n), &given);
        assert_eq!(again.ours, Err("counter_not_greater"), "answer {n}, repeated");
        assert_eq!(again.theirs, None, "answer {n}, repeated");
    }
}

#[test]
fn both_refuse_an_unverified_person_or_another_challenge() {
    let mut browser = Browser::new();
    let parties = browser.enrol();
    let unverified = browser.answer(&parties, &asked(1), false);
    let judged = parties.judge(&asked(1), &unverified);
    assert_eq!((judged.ours, judged.theirs), (Err("user_not_verified"), None));
    let given = browser.answer(&parties, &asked(2), true);
    let judged = parties.judge(&asked(3), &given);
    assert_eq!((judged.ours, judged.theirs), (Err("wrong_challenge"), None));
}

#[test]
fn both_accept_the_development_authenticator() {
    for n in 0..8 {
        let (parties, soft) = Parties::with_es256(n);
        let given = soft.good(&asked(n));
        assert_eq!(parties.judge(&asked(n), &given), Judged::both(42));
    }
}

#[test]
fn both_refuse_an_answer_with_any_byte_changed() {
    let mut browser = Browser::new();
    let theirs = browser.enrol();
    let of_browser = browser.answer(&theirs, &asked(1), true);
    let (ours, soft) = Parties::with_es256(1);
    let with_es256 = soft.good(&asked(1));
    let mut tried = 0;
    for (parties, good) in [(&theirs, of_browser), (&ours, with_es256)] {
        for (what, given) in altered::bytes(&good) {
            let judged = parties.judge(&asked(1), &given);
            assert!(judged.ours.is_err(), "redlatch accepts {what}");
            assert_eq!(judged.theirs, None, "the other accepts {what}");
            tried += 1;
        }
    }
    assert!(tried > 1_500, "{tried} changes");
}

/// Tries other keys, algorithms and encodings.
#[test]
fn both_refuse_any_other_signature() {
    let mut browser = Browser::new();
    let theirs = browser.enrol();
    let of_browser = [1, 2].map(|n| browser.answer(&theirs, &asked(n), true));
    let (ours, soft) = Parties::with_es256(1);
    let with_es256 = [1, 2].map(|n| soft.good(&asked(n)));
    for (parties, [good, other]) in [(&theirs, of_browser), (&ours, with_es256)] {
        for AlteredAnswer { what, given } in signatures::altered(&good, &other) {
            let judged = parties.judge(&asked(1), &given);
            assert!(judged.ours.is_err(), "redlatch accepts {what}");
            assert_eq!(judged.theirs, None, "the other accepts {what}");
        }
    }
}

#[test]
fn both_accept_high_and_low_s() {
    let (parties, soft) = Parties::with_es256(3);
    let good = soft.good(&asked(3));
    let mirrored = signatures::mirrored(&good);
    assert_ne!(mirrored, good);
    assert_eq!(parties.judge(&asked(3), &mirrored), Judged::both(42));
    assert_eq!(signatures::mirrored(&mirrored), good);
}

/// [`differences`] has the reason. This test fails once the third party accepts such a credential
/// too.
#[test]
fn only_redlatch_accepts_an_eddsa_credential() {
    let (parties, soft) = Parties::with_ed_dsa();
    let judged = parties.judge(&asked(4), &soft.good(&asked(4)));
    assert_eq!((judged.ours, judged.theirs), (Ok(42), None));
}

/// Tries every flag, counter and statement with a valid signature.
#[test]
fn both_agree_on_signed_statements_except_for_explained_differences() {
    let (parties, soft) = Parties::with_es256(1);
    let mut met = BTreeSet::new();
    let mut unexplained = Vec::new();
    let (mut refused, mut accepted, mut unread) = (0, 0, 0);
    for AlteredAnswer { what, given } in soft.statements(&asked(1)) {
        match parties.judge(&asked(1), &given) {
            Judged { ours: Err(_), theirs: None } => refused += 1,
            Judged { ours: Err(code), theirs: Some(_) } => {
                let row = EXPLAINED.iter().find(|it| it.code == code && (it.shows)(&given));
                match row {
                    Some(row) => _ = met.insert(row.code),
                    None => unexplained.push(format!("{what}: only redlatch refuses, {code}")),
                }
            }
            Judged { ours: Ok(ours), theirs: Some(theirs) } if ours == theirs => accepted += 1,
            Judged { ours: Ok(_), theirs: None } if announces_extensions(&given) => unread += 1,
            other => unexplained.push(format!("{what}: {other:?}")),
        }
    }
    assert!(unexplained.is_empty(), "{unexplained:#?}");
    for Explained { code, reason, .. } in EXPLAINED {
        assert!(met.contains(code), "nothing shows {code}: {reason}");
    }
    assert!(refused > 500 && accepted > 50, "{refused} and {accepted}");
    assert!(unread > 0, "the third party refuses no extensions");
}

/// Checks the helper: both parties accept its valid statement.
#[test]
fn the_signed_statements_include_a_valid_one() {
    let (parties, soft) = Parties::with_es256(2);
    let statements = soft.statements(&asked(2));
    let good: Vec<&Given> =
        statements.iter().filter(|altered| altered.what == "good").map(|altered| &altered.given).collect();
    assert_eq!(good.len(), 1);
    assert_eq!(parties.judge(&asked(2), good[0]), Judged::both(42));
}
