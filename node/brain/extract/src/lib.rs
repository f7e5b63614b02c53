//! The parsers of redlatch's brain, and the sandboxed process that runs them.
