//! Extracts the reason for a failed git call from git's output.

use crate::escape;

/// Git's message if the remote side ended before it answered.
pub(super) const NO_REMOTE_ANSWER: &str = "Could not read from remote repository.";

/// How many lines are shown. Git names the cause first or last, so the middle is left out.
const LINES_MAX: usize = 8;
/// How many characters of a line are shown.
const CHARACTERS_MAX: usize = 300;

/// Summarizes git's output in one line, without its advice.
///
/// Escapes control characters, because part of the output comes from another host.
pub fn reason(messages: &str) -> String {
    let mut causes: Vec<String> = Vec::new();
    let mut side_notes: Vec<String> = Vec::new();
    for line in lines(messages).filter(|line| !is_advice(line)) {
        let escaped = escape::line(&line.chars().take(CHARACTERS_MAX).collect::<String>());
        let list = if is_side_note(line) { &mut side_notes } else { &mut causes };
        if !list.contains(&escaped) {
            list.push(escaped);
        }
    }
    let lines = if causes.is_empty() { side_notes } else { causes };
    if lines.is_empty() {
        return "git gave no reason".to_owned();
    }
    let left_out = lines.len().saturating_sub(LINES_MAX);
    if left_out == 0 {
        return lines.join("; ");
    }
    let (first, rest) = lines.split_at(LINES_MAX / 2);
    let last = rest.get(left_out..).unwrap_or_default();
    let middle = format!("({left_out} more lines)");
    [first, &[middle], last].concat().join("; ")
}

/// Splits git's messages into lines, and removes the prefix `remote:` from the lines of the remote side.
pub fn lines(messages: &str) -> impl Iterator<Item = &str> {
    messages.split(['\n', '\r']).map(|line| {
        let line = line.strip_prefix("remote:").unwrap_or(line).trim();
        // For a rejected ref, `push --porcelain` prints `!`, the ref and the result. Keep only the result.
        match line.strip_prefix("!\t") {
            Some(line) => line.rsplit('\t').next().unwrap_or(line),
            None => line,
        }
    })
}

/// Whether a line is only advice, progress, or a general message without a reason.
fn is_advice(line: &str) -> bool {
    let says_nothing = !line.contains(char::is_alphanumeric);
    let is_progress = line.contains("% (");
    says_nothing
        || is_progress
        || [
            "hint: ",
            "error: failed to push some refs to ",
            "Please make sure you have the correct access rights",
            "and the repository exists.",
        ]
        .iter()
        .any(|it| line.starts_with(it))
}

/// Whether a line is a warning or a vague message. Such a line is shown only if no other line gives a reason.
fn is_side_note(line: &str) -> bool {
    line.ends_with(NO_REMOTE_ANSWER) || line.starts_with("warning: ") || line.starts_with("Warning: ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_every_cause_and_no_advice() {
        let never_began = "fatal: Could not read from remote repository.";
        let advice = "Please make sure you have the correct access rights\nand the repository exists.";
        let no_repository = "fatal: '/srv/a.git' does not appear to be a git repository";
        let denied = "git@host: Permission denied (publickey).";
        let padded = "remote: error: object 3ad: zeroPaddedFilemode: contains zero-padded file modes        \n\
            remote: fatal: fsck error in packed object        \n\
            error: remote unpack failed: index-pack abnormal exit\n\
            error: failed to push some refs to '/srv/a.git'\n\
            !\t1:refs/heads/x\t[remote rejected] (unpacker error)\n";
        for (messages, why) in [
            (format!("{no_repository}\n{never_began}\n\n{advice}\n"), no_repository),
            (format!("{never_began}\n\n{advice}\n"), never_began),
            (format!("{denied}\r\n{never_began}\n\n{advice}\n"), denied),
            ("warning: old\nerror: no such ref\nhint: look\n".to_owned(), "error: no such ref"),
            (
                padded.to_owned(),
                "error: object 3ad: zeroPaddedFilemode: contains zero-padded file modes; \
                 fatal: fsck error in packed object; \
                 error: remote unpack failed: index-pack abnormal exit; \
                 [remote rejected] (unpacker error)",
            ),
            ("remote: Counting objects: 50% (1/2)\rremote: a\nremote:\n====\nb\na\n".to_owned(), "a; b"),
            ("warning: only this\n".to_owned(), "warning: only this"),
            (String::new(), "git gave no reason"),
        ] {
            assert_eq!(reason(&messages), why, "{messages}");
        }
    }

    #[test]
    fn escapes_control_characters_from_another_host() {
        let messages = "remote: \u{1b}[2Kerror: a\u{202e}b\n";
        assert_eq!(reason(messages), "\\u{1b}[2Kerror: a\\u{202e}b");
    }

    #[test]
    fn long_output_keeps_its_start_and_its_end() {
        let messages: Vec<String> = (1..=20).map(|n| format!("line {n}")).collect();
        assert_eq!(
            reason(&messages.join("\n")),
            "line 1; line 2; line 3; line 4; (12 more lines); line 17; line 18; line 19; line 20"
        );
        assert_eq!(reason(&"x".repeat(1_000)).len(), CHARACTERS_MAX);
    }
}
