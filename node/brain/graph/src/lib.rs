//! Snapshots of a git repository, and the queries of redlatch's brain.
