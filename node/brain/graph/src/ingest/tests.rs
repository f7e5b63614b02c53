//! Tests of the ingest.
