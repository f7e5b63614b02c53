//! A person who has logged in to the served console. That console reads one shared view of the organism for all
//! persons. Each person gets a copy that names them as the console's person, so that pages show what waits for them.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use crate::live::LiveView;

/// The person of one session.
pub(crate) struct LoggedInPerson {
    pub(crate) person: String,
    /// The file with the person's client key.
    pub(crate) key: PathBuf,
    /// The latest shared view, and the person's copy of it. The copy is cached, because a page asks for the view many
    /// times.
    views: Mutex<[Arc<LiveView>; 2]>,
}

impl LoggedInPerson {
    pub(crate) fn new(person: String, key: PathBuf) -> LoggedInPerson {
        LoggedInPerson { person, key, views: Mutex::default() }
    }

    /// The shared view, as this person's own console would have read it.
    pub(crate) fn view(&self, shared: Arc<LiveView>) -> Arc<LiveView> {
        let mut views = self.views.lock().unwrap_or_else(PoisonError::into_inner);
        let [copied_from, copy] = &mut *views;
        if !Arc::ptr_eq(copied_from, &shared) {
            *copy = Arc::new(LiveView { person: Some(self.person.clone()), ..LiveView::clone(&shared) });
            *copied_from = shared;
        }
        Arc::clone(copy)
    }
}
