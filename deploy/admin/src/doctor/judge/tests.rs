//! Tests that each fact leads to its finding, and that a healthy host has none.

use redlatch_base::exit::ExitCode;

use super::*;

const DAY_MS: u64 = 86_400_000;

fn facts() -> HostFacts {
    HostFacts {
        config_file: "node.toml".to_owned(),
        service: Some("redlatch-node".to_owned()),
        certificate: Some(Validity { starts_at_ms: 0, expires_at_ms: 400 * DAY_MS, refused_reload: String::new() }),
        data: Some(DataFacts {
            path: "/data".into(),
            free_bytes: Some(FREE_BYTES_MIN),
            file_system: Some("ext4".to_owned()),
            ..DataFacts::default()
        }),
        listeners: vec![taken()],
        readiness: Some(ReadyzAnswer::Page("ready\nmet   peers\n".to_owned())),
        start: Some(StartCheck::Passed),
        ..HostFacts::default()
    }
}

fn taken() -> ListenAddress {
    ListenAddress { name: "peers".to_owned(), address: "10.0.0.1:7400".to_owned(), state: ListenAddressState::Taken }
}

#[track_caller]
fn finds(facts: &HostFacts, severity: Severity, words: &str) {
    let found = host(facts, DAY_MS);
    assert!(
        found.iter().any(|it| it.severity == severity && it.what.contains(words) && !it.next.is_empty()),
        "{words}: {found:?}"
    );
}

#[test]
fn a_healthy_host_has_no_findings() {
    assert_eq!(host(&facts(), DAY_MS), []);
}

#[test]
fn a_file_that_only_root_may_read_is_not_called_broken() {
    let check = |denied| FailedCheck {
        failure: Failure::new(ExitCode::Usage, "cannot read log.key").hint("chmod 600 log.key"),
        denied,
    };
    let mut all = facts();
    all.failed = vec![check(true)];
    finds(&all, Severity::Unknown, "not checked: cannot read log.key");
    all.failed = vec![check(false)];
    finds(&all, Severity::Broken, "cannot read log.key");
    assert_eq!(host(&all, DAY_MS)[0].next, "chmod 600 log.key");
}

#[test]
fn reports_a_certificate_before_and_after_its_expiry() {
    let all = facts();
    let at = |now_ms| host(&all, now_ms).first().map(|it| it.severity);
    assert_eq!(at(369 * DAY_MS), None);
    assert_eq!(at(371 * DAY_MS), Some(Severity::Soon));
    assert_eq!(at(400 * DAY_MS), Some(Severity::Broken));
}

#[test]
fn reports_each_fault_of_the_data_folder() {
    let with = |data: DataFacts| HostFacts { data: Some(data), ..facts() };
    let blocked = DataFacts { is_not_a_folder: true, ..DataFacts::default() };
    finds(&with(blocked), Severity::Broken, "is not a folder");
    let foreign = DataFacts { refused_account: Some("redlatch-node".to_owned()), ..DataFacts::default() };
    finds(&with(foreign), Severity::Broken, "may not write");
    let full = DataFacts { free_bytes: Some(5 << 20), ..DataFacts::default() };
    finds(&with(full), Severity::Soon, "only 5 MiB are free");
    let remote = DataFacts { file_system: Some("nfs4".to_owned()), ..DataFacts::default() };
    finds(&with(remote), Severity::Broken, "is on nfs4");
}

#[test]
fn an_address_is_taken_by_another_process_if_the_own_one_does_not_run() {
    let mut all = facts();
    all.readiness = Some(ReadyzAnswer::Silent("connection refused".to_owned()));
    finds(&all, Severity::Broken, "another process listens on 10.0.0.1:7400");
    finds(&all, Severity::Broken, "redlatch-node does not run");
    all.listeners[0].state = ListenAddressState::Unusable("not of this host".to_owned());
    finds(&all, Severity::Broken, "no process can listen on");
}

#[test]
fn the_start_check_is_listed_only_if_nothing_else_explains_it() {
    let mut all = facts();
    let refusal = || Failure::new(ExitCode::Usage, "unknown key `lsten`");
    all.start = Some(StartCheck::Refused(refusal()));
    finds(&all, Severity::Broken, "unknown key");
    all.failed = vec![FailedCheck { failure: Failure::new(ExitCode::Usage, "no genesis"), denied: false }];
    assert_eq!(host(&all, DAY_MS).len(), 1);
    all.failed.clear();
    all.start = Some(StartCheck::NotRun(refusal()));
    finds(&all, Severity::Unknown, "unknown key");
}

#[test]
fn explains_why_a_process_is_not_ready() {
    let mut all = facts();
    let page =
        "not ready\nunmet peers: n2 is missing\nunmet fellows: n2 is missing\nmet   clock\nmet   counter: full\n";
    all.readiness = Some(ReadyzAnswer::Page(page.to_owned()));
    finds(&all, Severity::Broken, "waits for the other processes: n2 is missing");
    finds(&all, Severity::Soon, "counter: full");
    assert_eq!(host(&all, DAY_MS).len(), 2);
}

#[test]
fn names_the_reason_and_the_next_step_for_a_quarantine_and_a_failed_token() {
    for (line, what, next) in [
        ("quarantine: n1 is quarantined: damaged", "an operator: n1 is quarantined: damaged", "let the node rejoin"),
        ("token: it is not connected", "its token: it is not connected", "reconnect the PKCS #11 token"),
    ] {
        let all = HostFacts { readiness: Some(ReadyzAnswer::Page(format!("not ready\nunmet {line}\n"))), ..facts() };
        finds(&all, Severity::Broken, what);
        let found = host(&all, DAY_MS);
        assert!(found.len() == 1 && found[0].next.contains(next), "{found:?}");
    }
}

#[test]
fn reports_how_far_the_contact_with_a_peer_got() {
    let found =
        |contact| peer(&PeerFacts { name: "node/n2".to_owned(), address: "n2.example:7400".to_owned(), contact });
    let what = |contact| found(contact).expect("a finding").what;
    let why = || "reason".to_owned();
    assert!(what(PeerContact::UnknownHost(why())).contains("no IP address"));
    let unreachable = found(PeerContact::Unreachable(why())).expect("a finding");
    assert!(unreachable.next.contains("TCP port 7400"), "{unreachable:?}");
    assert!(what(PeerContact::Silent(why())).contains("does not answer"));
    let refused = PeerContact::NotTrusted { text: "the key is not the pinned one".to_owned(), next: None };
    assert!(what(refused).contains("pinned"));
    assert_eq!(found(PeerContact::OnlyPort), None);
    let answered = |clock_skew_ms| PeerContact::Answered { build_id: None, clock_skew_ms };
    assert_eq!(found(answered(None)), None);
    assert_eq!(found(answered(Some(2_000))), None);
    assert!(what(answered(Some(-9_500))).contains("9 s behind"));
    assert!(what(answered(Some(9_500))).contains("9 s ahead of"));
}
