//! A person who has logged in to the served console.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use crate::live::LiveView;

/// The person of one session.
pub(crate) struct Visitor {
    pub(crate) person: String,
    /// The file with the person's client key.
    pub(crate) key: PathBuf,
    /// The latest shared view, and the person's copy of it. A page asks for the view many times.
    views: Mutex<[Arc<LiveView>; 2]>,
}

impl Visitor {
    pub(crate) fn new(person: String, key: PathBuf) -> Visitor {
        Visitor { person, key, views: Mutex::default() }
    }

    /// The shared view, as this person's own console would have read it.
    pub(crate) fn view(&self, shared: Arc<LiveView>) -> Arc<LiveView> {
        let mut views = self.views.lock().unwrap_or_else(PoisonError::into_inner);
        let [source, own] = &mut *views;
        if !Arc::ptr_eq(source, &shared) {
            *own = Arc::new(LiveView { person: Some(self.person.clone()), ..LiveView::clone(&shared) });
            *source = shared;
        }
        Arc::clone(own)
    }
}
