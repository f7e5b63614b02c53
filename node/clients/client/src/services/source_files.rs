//! Tells by its name whether a file is source code.

/// The endings of source files.
const SOURCE_ENDINGS: &str = "py pyi pyx pxd js mjs cjs jsx ts mts cts tsx vue svelte rs go java kt kts scala groovy clj \
    c h cc hh cpp cxx hpp hxx inl m mm cu s S asm f f90 cs fs vb rb php pl pm swift dart zig nim lua ex exs erl hs ml mli \
    r R jl tcl el sol sh bash zsh ps1";

/// Whether the path has the ending of a programming language.
pub(crate) fn has_source_ending(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, suffix)| SOURCE_ENDINGS.split(' ').any(|ending| ending == suffix))
}
