//! The brain of redlatch: where things are, what a change reaches, what others have learned.
