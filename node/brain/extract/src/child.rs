//! The sandboxed child process that parses files, and the messages that it exchanges with its parent, `ParserPool`.
//!
//! ```text
//!   parent ── ChildMode ─▶ child enters its sandbox ── missing protections ─▶ parent
//!   ChildMode::Parse   parent ── ParseRequest ─▶ child ── Extraction ─▶ parent, until the input ends
//!   ChildMode::Pdf     the child becomes pdftotext, and the pipes carry one PDF and its text
//! ```

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;

use minicbor::{Decode, Encode};
use redlatch_brain_model::Extractor;

use crate::file_format::InProcessExtractor;
use crate::process::{decode, receive, send};
use crate::{pdf, sandbox};

/// What a child is started for.
#[derive(Clone, Copy, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum ChildMode {
    #[n(0)]
    Parse,
    #[n(1)]
    Pdf,
}

#[derive(Encode, Decode)]
pub(crate) struct ParseRequest<'a> {
    #[b(0)]
    pub(crate) path: &'a str,
    #[cbor(b(1), with = "minicbor::bytes")]
    pub(crate) bytes: &'a [u8],
}

/// Enters the sandbox, and parses the files that [`crate::ParserPool`] sends, until standard input ends.
///
/// Call it before any other thread starts, because the sandbox covers only the calling thread. Afterwards the process
/// can do little but exit.
///
/// # Errors
/// If a pipe breaks, or if the input does not come from `ParserPool`.
pub fn serve() -> io::Result<()> {
    // Write to a copy of the descriptor, because `io::stdout()` would flush at each line break.
    serve_on(File::from(io::stdout().as_fd().try_clone_to_owned()?), &InProcessExtractor)
}

pub(crate) fn serve_on(mut output: File, extractor: &dyn Extractor) -> io::Result<()> {
    let mut input = io::stdin().lock();
    if let ChildMode::Pdf = decode(&receive(&mut input)?)? {
        let program = pdf::program().ok_or_else(|| io::Error::other("pdftotext is not installed"))?;
        send(&mut output, &sandbox::enter(Some(program)))?;
        // `exec` replaces this process, and returns only if it fails.
        return Err(pdf::command(program).stdout(output).exec());
    }
    send(&mut output, &sandbox::enter(None))?;
    loop {
        let frame = match receive(&mut input) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
            frame => frame?,
        };
        let request: ParseRequest<'_> = decode(&frame)?;
        send(&mut output, &extractor.extract(request.path, request.bytes)?)?;
    }
}
