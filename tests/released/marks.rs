//! Feature level 11 stores some data as *marks*: special entries of a list, or parts of a text. These tests find each kind
//! of mark in the leaves that release 1.1.0 wrote, and read it through the member or method that has its meaning.

use std::collections::BTreeSet;

use redlatch_journal::summary::TrialVerdict;
use redlatch_types::builds::BootPolicy;
use redlatch_types::event::Event;
use redlatch_types::records::{
    ActionPayload, CheckOptions, Constitution, Intent, NoteKind, OwnedTarget, OwnerRule, Owners, QueueChange,
    RedRecord, RedVerdict, RepeatRule, RootAllowance, TestProtection, Text,
};
use redlatch_types::{Canonical, Digest, endpoint};

use super::{leaves_of, unpack};

const LONG_HOST: &str = "a-very-long-name-of-a-host-that-does-not-fit.into-one-name-of-a-record.example.org";

/// The leaves of a saved backup, each with its event.
struct Journal(Vec<(Vec<u8>, Event)>);

impl Journal {
    fn of(archive: &str, backup: &str) -> Journal {
        let leaves = leaves_of(&unpack(archive).path().join(backup));
        let decode = |leaf: Vec<u8>| {
            let event = Event::from_canonical(&leaf).expect("an event");
            assert_eq!(event.to_canonical(), leaf);
            (leaf, event)
        };
        Journal(leaves.into_iter().map(decode).collect())
    }

    fn of_development() -> Journal {
        Journal::of("c9f8cfd8/organism.tar.xz", "redlatch-c9f8cfd8/backup")
    }

    /// What `read` finds in the events whose stored bytes contain `mark`. It must find something.
    #[track_caller]
    fn all_with<'a, T>(&'a self, mark: &str, read: impl Fn(&'a Event) -> Option<T>) -> Vec<T> {
        let has_mark = |leaf: &[u8]| mark.is_empty() || leaf.windows(mark.len()).any(|it| it == mark.as_bytes());
        let found = Vec::from_iter(self.0.iter().filter(|it| has_mark(&it.0)).filter_map(|it| read(&it.1)));
        assert!(!found.is_empty(), "no such leaf has the mark {mark:?}");
        found
    }

    #[track_caller]
    fn last_with<'a, T>(&'a self, mark: &str, read: impl Fn(&'a Event) -> Option<T>) -> T {
        self.all_with(mark, read).pop().expect("not empty")
    }
}

fn constitution(event: &Event) -> Option<&Constitution> {
    let Event::ConstitutionAmended { constitution } = event else { return None };
    Some(constitution)
}

fn intent(event: &Event) -> Option<&Intent> {
    let Event::Frozen { intent, .. } = event else { return None };
    Some(intent)
}

fn queue_change(event: &Event) -> Option<&QueueChange> {
    let Event::Queue { record: event, .. } = event else { return None };
    Some(&event.change)
}

fn deputy() -> Owners {
    Owners::new(1, ["deputy".parse().expect("a name")])
}

#[test]
fn reads_the_options_hosts_and_trial_of_a_check() {
    let journal = Journal::of_development();
    let check = |mark: &str, name: &str| {
        journal.last_with(mark, |it| constitution(it)?.checks.iter().find(|it| it.name.as_str() == name))
    };
    let report = CheckOptions { protection: TestProtection::Report, tries: Some(2), allows_overlay: false };
    let scripts = CheckOptions { protection: TestProtection::Scripts, tries: None, allows_overlay: true };
    let marks = [
        ("/protection=report", "test", report),
        ("/tries=2", "test", report),
        ("/protection=scripts", "docs", scripts),
        ("/checkout=overlay", "docs", scripts),
    ];
    for (mark, name, options) in marks {
        let check = check(mark, name);
        assert_eq!(check.options, options);
        assert!(check.defining_paths.iter().all(|it| !it.as_str().starts_with('/')));
    }

    assert_eq!(endpoint::as_typed(&check("/0/a-very-long-name", "docs").terms.hosts), [LONG_HOST]);
    assert_eq!(endpoint::as_typed(&check("example.org/8443", "docs").terms.setup_hosts), ["packages.example.org:8443"]);

    let verdict = TrialVerdict::Sound.evidence(check("/tries=2", "test"));
    assert!(journal.all_with("/tries=2", intent).iter().any(|it| it.evidence.contains(&verdict)));
}

#[test]
fn reads_the_owner_rules_and_the_owners_that_an_intent_needs() {
    let journal = Journal::of_development();
    let rule = |realm: &str, owned| OwnerRule { realm: realm.parse().expect("a name"), owned, owners: deputy() };
    let rules = [
        ("owners/paths/1", rule("demo", OwnedTarget::Paths(Text::lossy("/pay/")))),
        ("owners/resources/1", rule("ops", OwnedTarget::Resources(Text::lossy("calls/refunds")))),
    ];
    for (mark, rule) in rules {
        assert!(journal.last_with(mark, constitution).owner_rules().contains(&rule), "{mark}");
    }
    for sentence in ["1 of deputy for /pay/", "1 of deputy for the resources calls/refunds"] {
        assert_eq!(journal.last_with(sentence, intent).needed_owners(), [deputy()]);
    }
}

#[test]
fn reads_every_kind_of_note_of_intents_and_runners() {
    let journal = Journal::of_development();
    let notes = journal.all_with("", intent).into_iter().flat_map(Intent::notes);
    let kinds = BTreeSet::from_iter(notes.map(|(_, note)| note.kind.word()));
    let released = NoteKind::ALL.iter().filter(|it| **it < NoteKind::NotRun);
    assert_eq!(kinds, released.map(|it| it.word()).collect());

    let receipt = |mark| {
        journal.last_with(mark, |event| {
            let Event::CheckReported { receipt, .. } = event else { return None };
            Some(receipt)
        })
    };
    let weakened = receipt("weakened: ");
    let weakenings = Vec::from_iter(weakened.weakenings().into_iter().map(|it| it.text.to_string()));
    assert!(weakenings.contains(&"test_shop.py removes test_empty_order of line 11".to_owned()), "{weakenings:?}");
    assert!(weakened.plain_findings().all(|it| !it.contains("test_empty_order")));
    let redefinition = receipt(", so persons decide after a pass").redefinition().expect("a note");
    assert_eq!(redefinition.text.as_str(), "check.sh defines this check and has changed");

    // A verifier's sentence about the size is in no leaf. The git gate has read it, and has recorded this event.
    assert!(
        journal.all_with("file big.lock", queue_change).iter().any(|it| matches!(it, QueueChange::TooLarge { .. }))
    );
}

#[test]
fn reads_the_changed_lines_and_touched_rules_of_a_landing() {
    let journal = Journal::of_development();
    let contents = |mark| journal.all_with(mark, |it| intent(it)?.contents.as_deref());
    for it in contents("redlatch/v1/changed-lines-of-a-landing") {
        assert!(it.lines().is_some());
        assert!(it.ancestors().expect("a listing").iter().all(|id| id.0.len() == 20));
    }
    let last_bytes = contents("redlatch/v1/owned-paths-of-a-landing").into_iter();
    let last_bytes = last_bytes.map(|it| it.touched_rules().expect("a list").0.last().copied());
    assert_eq!(BTreeSet::from_iter(last_bytes), [Some(0), Some(1)].into(), "only some landings touch /pay/");
}

#[test]
fn reads_the_repeat_rules_of_calls() {
    let journal = Journal::of_development();
    let call = |mark| {
        journal.last_with(mark, |event| {
            let ActionPayload::Call(payload) = &intent(event)?.payload else { return None };
            Some(&payload.call)
        })
    };
    assert_eq!(call("!repeatable").repeat_rule, RepeatRule::Repeatable);
    let once = RepeatRule::Once { within_seconds: 365 * 24 * 60 * 60, identified_by: vec!["order".to_owned()] };
    for (mark, is_again) in [("!once-within", false), ("!identified-by", false), ("!again", true)] {
        let call = call(mark);
        assert_eq!((&call.repeat_rule, call.is_again), (&once, is_again));
        assert_eq!(Vec::from_iter(call.arguments.iter().map(|it| it.name.as_str())), ["comment", "order"]);
    }
}

#[test]
fn reads_the_corpus_of_a_release_gate_and_the_officer_of_a_red() {
    let journal = Journal::of_development();
    let manifest = journal.last_with("errors in at least 100 cases", |it| intent(it)?.promoted_manifest());
    let spec = manifest.terms.gates[0].metric.as_ref().and_then(|it| it.spec()).expect("a specification");
    assert_eq!((spec.corpus, spec.cases_min, spec.error_ppm_max), (Digest::of(b"one\n"), 100, 50_000));

    let entry = journal.last_with("A drill", |event| {
        let Event::RedLatched { envelope, .. } = event else { return None };
        envelope.open::<RedRecord>().ok()
    });
    let verdict = RedVerdict::from_canonical(&entry.record().red_verdict.0).expect("a verdict");
    assert_eq!(["operator", "deputy"].map(|it| verdict.is_ordered_by(&it.parse().expect("a name"))), [true, false]);
}

/// A relay of release 1.1.0 took the comment `/land` from a test server with the API of GitHub.
#[test]
fn reads_the_commit_message_of_a_request_from_a_forge() {
    let journal = Journal::of("c9f8cfd8/backups.tar.xz", "forge/backup");
    let asker = journal.last_with("user2; commit message ", |event| {
        let QueueChange::Requested(request) = queue_change(event)? else { return None };
        request.asker.as_ref()
    });
    assert_eq!(asker.account.as_str(), "user2");
    assert!(asker.message.is_some());
}

#[test]
fn reads_the_class_allowances_boot_policy_and_replacements_of_an_organism_that_has_grown() {
    let journal = Journal::of("c9f8cfd8/backups.tar.xz", "grown/backup");
    let kernel_of = |journal: &Journal, mark| {
        journal.last_with(mark, |event| {
            let Event::Bootstrapped { genesis, .. } = event else { return None };
            Some(genesis.kernel.clone())
        })
    };
    let first = kernel_of(&journal, "redlatch-kernel-1.one-server");
    assert!(first.is_one_server() && !RootAllowance::ALL.iter().any(|it| first.allows(*it)));
    assert_eq!(BootPolicy::of(&first), BootPolicy::Refuse);
    assert_eq!(kernel_of(&Journal::of_development(), "").verified_boot_policy_digest, BootPolicy::Alarm.digest());

    let act = |mark| {
        journal.last_with(mark, |event| {
            let Event::RootActed { act, .. } = event else { return None };
            Some(act)
        })
    };
    let allowing = &act(".one-server.agents-alone.served-passkeys").kernel;
    assert!(allowing.is_one_server() && RootAllowance::ALL.iter().all(|it| allowing.allows(*it)));
    let grown = &act(".grown-at-21.served-passkeys").kernel;
    assert!(!grown.is_one_server() && grown.grown_at() == Some(21) && grown.allows(RootAllowance::ServedPasskeys));

    let replacing = act("redlatch replacement statement 1");
    let replaced = replacing.replacement().expect("a statement").parties;
    assert_eq!(Vec::from_iter(replaced.iter().map(|it| it.name.as_str())), ["n2", "n3", "v2", "v3", "v4", "actuator"]);
    assert!(replacing.roster.actuator.added_policies.is_empty());
}
