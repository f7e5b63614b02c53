//! The program `redlatch-brain`.

fn main() {}
