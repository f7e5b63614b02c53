//! Notes, other authored records and proof marks of redlatch's brain.
