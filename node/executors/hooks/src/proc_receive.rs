//! Git's hook `proc-receive`: makes git refuse every push if the gate's other hooks do not run.
//!
//! Git silently skips a `pre-receive` hook that is missing or not executable, and moves the ref anyway. The setting
//! `receive.procReceiveRefs` makes git call this hook as well, and git refuses the push if this hook is missing. The
//! setting is part of the repository, so it also works if other hooks have replaced the gate's.
//!
//! ```text
//!   receive-pack ─▶ pre-receive ─▶ pass ─▶ proc-receive: has this push a pass? ─▶ git continues, or refuses
//! ```
//!
//! The hook speaks git's packet protocol (gitprotocol-common): four hexadecimal digits for the length, then the text.
//! `0000` ends a section.

use std::io::{self, Read, Write};

/// Name of the hook.
pub(super) const HOOK: &str = "proc-receive";
/// The setting that makes git require the hook.
pub(super) const SETTING: &str = "receive.procReceiveRefs";
/// The reason for a refused ref. It contains `proc-receive`, like git's own message for a missing hook.
pub(super) const NOT_ASKED: &str = "proc-receive: the gate was not asked";
/// Maximum length of a packet, including the length field.
const PACKET_MAX: usize = 65_520;

/// Whether git's `report` of a push says that git or this hook refused the push, because git skipped the gate.
pub(super) fn is_refusal(report: &str) -> bool {
    report.contains(HOOK)
}

/// What happens to one ref of a push.
pub(super) enum RefDecision {
    /// Git moves it.
    Allowed,
    /// The hook has moved it.
    Moved,
    Refused(&'static str),
}

/// Runs the hook's side of the protocol. For each ref, `judge` gets git's line `old new ref`. Returns whether all refs
/// were accepted.
///
/// # Errors
/// [`io::Error`] if git does not follow its documented protocol. Git then refuses the push.
pub(super) fn run_protocol(
    input: &mut impl Read,
    output: &mut impl Write,
    judge: impl Fn(&str) -> RefDecision,
) -> io::Result<bool> {
    let mut all_accepted = true;
    // Skip git's first section, which has its version and capabilities.
    while read_packet(input)?.is_some() {}
    write_packet(output, "version=1\n")?;
    output.write_all(b"0000")?;
    output.flush()?;
    while let Some(command) = read_packet(input)? {
        let reference = command.trim_end().rsplit(' ').next().unwrap_or_default();
        match judge(command.trim_end()) {
            RefDecision::Allowed => {
                write_packet(output, &format!("ok {reference}\n"))?;
                write_packet(output, "option fall-through\n")?;
            }
            RefDecision::Moved => write_packet(output, &format!("ok {reference}\n"))?,
            RefDecision::Refused(reason) => {
                all_accepted = false;
                write_packet(output, &format!("ng {reference} {reason}\n"))?;
            }
        }
    }
    output.write_all(b"0000")?;
    output.flush()?;
    Ok(all_accepted)
}

/// Reads the next packet. `None` marks the end of a section.
fn read_packet(input: &mut impl Read) -> io::Result<Option<String>> {
    let mut digits = [0; 4];
    input.read_exact(&mut digits)?;
    let digits = std::str::from_utf8(&digits).ok();
    let length = digits.and_then(|it| usize::from_str_radix(it, 16).ok());
    let length = length.filter(|length| *length == 0 || (4..=PACKET_MAX).contains(length));
    let length = length.ok_or(io::ErrorKind::InvalidData)?;
    if length == 0 {
        return Ok(None);
    }
    let mut text = vec![0; length - 4];
    input.read_exact(&mut text)?;
    let text = String::from_utf8(text).map_err(|_| io::ErrorKind::InvalidData)?;
    Ok(Some(text))
}

fn write_packet(output: &mut impl Write, text: &str) -> io::Result<()> {
    write!(output, "{:04x}{text}", text.len() + 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packets(texts: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for text in texts {
            match *text {
                "" => bytes.extend(b"0000"),
                text => write_packet(&mut bytes, text).expect("written"),
            }
        }
        bytes
    }

    #[test]
    fn accepts_only_refs_that_the_gate_has_accepted() {
        let request = packets(&[
            "version=1\0push-options atomic\n",
            "",
            "0 1 refs/heads/main\n",
            "0 1 refs/redlatch/candidate/1\n",
            "",
        ]);
        let mut response = Vec::new();
        let may_move = |command: &str| match command.contains(" refs/heads/") {
            true => RefDecision::Refused(NOT_ASKED),
            false => RefDecision::Allowed,
        };
        let all_accepted = run_protocol(&mut &request[..], &mut response, may_move);
        assert!(!all_accepted.expect("answered"));
        let refused = format!("ng refs/heads/main {NOT_ASKED}\n");
        let expected =
            packets(&["version=1\n", "", &refused, "ok refs/redlatch/candidate/1\n", "option fall-through\n", ""]);
        assert_eq!(response, expected);
        assert!(is_refusal(&refused) && is_refusal("ng refs/heads/main fail to run proc-receive hook"));
    }

    #[test]
    fn refuses_invalid_packets() {
        for bad in [&b"000"[..], b"0003", b"fff5", b"zzzz", b"0009ab", b"0006\xff\xff"] {
            assert!(read_packet(&mut &bad[..]).is_err(), "{bad:?}");
        }
    }
}
