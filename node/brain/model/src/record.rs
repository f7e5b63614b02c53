//! Authored records and proof marks.
