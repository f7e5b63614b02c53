//! Tracks which agents and services have called this node recently, so that people can see who is running.
//!
//! Each running MCP or REST server through which an agent acts announces itself regularly, with a `v1::Connection`.
//! The data is only in this node's memory, and no decision depends on it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role};
use redlatch_proto::v1;

/// How long a silent connection counts as present.
const TIME_TO_LIVE: Duration = Duration::from_secs(30);
/// Most connections of one subject. A further connection replaces the connection that has been silent longest.
const PER_SUBJECT_MAX: usize = 16;
/// A page of the list ends once it has this many connections. The connections of one subject are never split across
/// pages.
const PAGE_LENGTH: usize = 1_024;
const INGRESS_BYTES_MAX: usize = 16;
const ACTIVITY_BYTES_MAX: usize = 200;

/// The connections of each subject, in the order of their last calls.
#[derive(Debug, Default)]
pub(crate) struct Presence(BTreeMap<String, Vec<(v1::Connection, Monotonic)>>);

impl Presence {
    /// Notes a call of a subject's connection.
    ///
    /// # Errors
    /// A sentence with the limits, if the connection exceeds one.
    pub(crate) fn note(&mut self, subject: &str, connection: v1::Connection, now: Monotonic) -> Result<(), String> {
        if connection.instance.len() != 32
            || connection.ingress.len() > INGRESS_BYTES_MAX
            || connection.activity.len() > ACTIVITY_BYTES_MAX
        {
            return Err(format!(
                "`instance` has 32 bytes, `ingress` at most {INGRESS_BYTES_MAX}, and `activity` at most {ACTIVITY_BYTES_MAX}"
            ));
        }
        let connections = self.0.entry(subject.to_owned()).or_default();
        connections.retain(|(it, _)| it.instance != connection.instance);
        if !connection.is_closed {
            connections.push((connection, now));
        }
        if connections.len() > PER_SUBJECT_MAX {
            connections.remove(0);
        }
        Ok(())
    }

    /// Forgets the silent connections, and returns one page of the others. The page begins after the subject `after`.
    pub(crate) fn list(&mut self, now: Monotonic, after: &str) -> v1::PresenceResponse {
        self.0.retain(|_, connections| {
            connections.retain(|(_, at)| now.since(*at) < TIME_TO_LIVE);
            !connections.is_empty()
        });
        let mut page = v1::PresenceResponse::default();
        for (subject, connections) in self.0.iter().filter(|(it, _)| it.as_str() > after) {
            let present = connections.iter().map(|(connection, at)| v1::Present {
                subject: subject.clone(),
                connection: Some(connection.clone()),
                age_ms: ms(now.since(*at)),
                time_to_live_ms: ms(TIME_TO_LIVE.saturating_sub(now.since(*at))),
            });
            page.present.extend(present);
            if page.present.len() >= PAGE_LENGTH {
                page.next.clone_from(subject);
                break;
            }
        }
        page
    }
}

/// When each service has last called this node. Persons may not call the services directly, so this is how they learn
/// whether a service runs.
#[derive(Debug, Default)]
pub(crate) struct LastCalls(Mutex<BTreeMap<PeerIdentity, Monotonic>>);

impl LastCalls {
    /// Notes an accepted call, if a service has made it.
    pub(crate) fn note(&self, caller: &PeerIdentity) {
        if matches!(caller.role, Role::Node | Role::Client | Role::Operator) {
            return;
        }
        let mut calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        calls.insert(caller.clone(), Monotonic::now());
    }

    /// The names of the services whose last call is younger than `age_max`.
    pub(crate) fn names_within(&self, age_max: Duration) -> Vec<String> {
        let calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        calls.iter().filter(|(_, at)| at.elapsed() < age_max).map(|(it, _)| it.name.clone()).collect()
    }

    pub(crate) fn list(&self) -> Vec<v1::LastCall> {
        let calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let listed = calls.iter().map(|(party, at)| v1::LastCall {
            party: format!("{}/{}", party.role, party.name),
            age_ms: ms(at.elapsed()),
        });
        listed.collect()
    }
}

fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(instance: u8) -> v1::Connection {
        v1::Connection { instance: vec![instance; 32], ..v1::Connection::default() }
    }

    #[tokio::test]
    async fn forgets_a_connection_that_is_silent_or_closed() {
        let (mut presence, start) = (Presence::default(), Monotonic::now());
        let later = start.plus(TIME_TO_LIVE / 2);
        for (instance, at) in [(1, start), (2, start), (3, later), (2, later)] {
            presence.note("agent", connection(instance), at).unwrap();
        }
        assert_eq!(presence.list(later, "").present.len(), 3);
        let closed = v1::Connection { is_closed: true, ..connection(3) };
        presence.note("agent", closed, later).unwrap();

        let listed = presence.list(start.plus(TIME_TO_LIVE), "").present;
        assert_eq!(listed.len(), 1);
        assert_eq!(listed[0].connection, Some(connection(2)));
        assert_eq!((listed[0].age_ms, listed[0].time_to_live_ms), (15_000, 15_000));
    }

    #[tokio::test]
    async fn one_subject_cannot_replace_or_crowd_out_another() {
        let (mut presence, now) = (Presence::default(), Monotonic::now());
        presence.note("quiet", connection(0), now).unwrap();
        for instance in 0..=u8::MAX {
            presence.note("busy", connection(instance), now).unwrap();
        }
        let long = v1::Connection { activity: "x".repeat(ACTIVITY_BYTES_MAX + 1), ..connection(1) };
        assert!(presence.note("quiet", long, now).is_err());

        let listed = presence.list(now, "").present;
        assert_eq!(listed.len(), PER_SUBJECT_MAX + 1);
        assert_eq!(listed[PER_SUBJECT_MAX].subject, "quiet");
    }

    #[tokio::test]
    async fn a_second_page_has_the_remaining_subjects() {
        let (mut presence, now) = (Presence::default(), Monotonic::now());
        for subject in (0..=PAGE_LENGTH).map(|it| format!("{it:04}")) {
            presence.note(&subject, connection(0), now).unwrap();
        }
        let first = presence.list(now, "");
        let second = presence.list(now, &first.next);
        assert_eq!((first.present.len(), second.present.len()), (PAGE_LENGTH, 1));
        assert!(second.present[0].subject == "1024" && second.next.is_empty());
    }
}
