//! Formats the text that a person reads in a terminal before approving an intent, or before signing an act of the root.
//!
//! The input is a summary with one fact `name: value` on each line. The facts that matter most for the decision come
//! first. Texts that the author wrote freely, and redlatch has not checked, come last, in a frame.
//!
//! ```text
//!   request: operator wants to end a stop
//!   proposed by: operator                 who, what, on what, the risk, what happens next
//!   what: clear ground 1
//!   …
//!   written by operator, not checked by redlatch:
//!     | cause: …                          texts that a person wrote freely come last
//!   end of the text by operator
//! ```
//!
//! The screen reorders the facts, but leaves none out. A long value continues on lines that begin with `>`. So no part
//! of a value can begin a line, where it would look like another fact.

use std::io::{self, BufRead, IsTerminal, Write};
use std::os::fd::AsFd;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, escape};
use redlatch_types::records::{ActionPayload, EnrolledKey, Intent, KeyPayload, RootAct};
use rustix::termios::tcgetwinsize;

/// The facts that matter most for the decision. The screen shows them first, in this order.
const DECIDING_FACTS: [&str; 7] = ["proposed by", "action", "what", "argument", "input", "resource", "risk"];
/// Facts of a summary that are free texts.
const FREE_TEXTS: [&str; 5] = ["objective", "amended by", "host", "platform", "reason"];
/// Width of a terminal that does not tell its width.
const COLUMNS_DEFAULT: usize = 80;
/// A narrower terminal is treated as if it had this width.
const COLUMNS_MIN: usize = 20;
/// Begins the lines on which a fact continues.
const CONTINUATION_PREFIX: &str = "  > ";
/// Begins the lines of a free text.
const FRAME_PREFIX: &str = "  | ";

/// A name and its value.
type ScreenFact<'a> = (&'a str, &'a str);

/// The screen for the approval of an intent. `summary` is the signed text, or an amendment's short form of it.
pub fn approval(summary: &str, intent: &Intent, approver: &str) -> String {
    let executor = intent.executor_subject_id.as_ref();
    let executor = executor.map_or("the executor", |it| it.as_str());
    let consequence = consequence(&intent.payload, executor);
    let key = new_key(&intent.payload).map(|key| ("new key", key.location()));
    let if_approved = ("if enough persons approve", consequence.as_str());
    let effects: Vec<ScreenFact<'_>> = key.into_iter().chain([if_approved]).collect();
    let author = intent.proposer_subject_id.as_str();
    let columns = columns(io::stderr());
    let mut shown = String::new();
    push_wrapped(&mut shown, ("request", &request(author, &intent.payload)), CONTINUATION_PREFIX, columns);
    shown + &of_summary(summary, &effects, ("you sign as", approver), author, columns)
}

/// What the proposer asks for, in one plain sentence.
fn request(proposer: &str, payload: &ActionPayload) -> String {
    let what = match payload {
        ActionPayload::Land(land) => {
            let reference = land.resource.reference.as_str();
            let branch = reference.strip_prefix("refs/heads/").map(|it| format!("the branch {it}"));
            return format!("{proposer} wants to land a change on {}", branch.as_deref().unwrap_or(reference));
        }
        ActionPayload::ConstitutionAmend(_) => "change the rules",
        ActionPayload::ModeActivate(_) => "change how much is decided without persons",
        ActionPayload::GrantChange(_) => "change a permission",
        ActionPayload::SubjectChange(_) => "change who takes part",
        ActionPayload::KeyChange(_) => "change the keys with which persons approve",
        ActionPayload::ResetFrozen(reset) if reset.grounds.len() > 1 => "end several stops",
        ActionPayload::ResetFrozen(_) => "end a stop",
        _ if payload.class().is_external() => "carry out the action below",
        _ => "make the change below",
    };
    format!("{proposer} wants to {what}")
}

/// The screen for the signature of an act of the root. `summary` lists its terms.
pub fn root_act(summary: &str, act: &RootAct, key: &str) -> String {
    let effects = [effect(act)];
    let author = "the author of the draft";
    let columns = columns(io::stderr());
    of_summary(summary, &effects, ("signed by", key), author, columns)
}

/// What an act of the root does, and when.
fn effect(act: &RootAct) -> ScreenFact<'static> {
    if act.recovery.is_some() {
        let effect = "this begins a new history: every node host must be restored with this act, everything is stopped \
                      until persons reset it, and all unused permissions are void";
        return ("once the nodes are restored", effect);
    }
    let effect = if act.only_adds_pins() {
        "stops nothing: it only adds builds or repositories. The nodes refuse it if it changes anything else"
    } else {
        "the new kernel and roster take effect, and everything is stopped until persons reset it"
    };
    ("once it is submitted", effect)
}

/// Splits the fact `what` into the tool's own words and, for a reset, the cause that a person wrote freely.
pub fn split_cause(what: &str) -> (&str, Option<&str>) {
    match what.split_once("; cause: ") {
        Some((change, cause)) => (change, Some(cause)),
        None => (what, None),
    }
}

/// Free texts in a frame that names their author. Empty if there are none.
pub fn frame(author: &str, texts: &[ScreenFact<'_>], columns: usize) -> String {
    if texts.is_empty() {
        return String::new();
    }
    let mut shown = format!("written by {author}, not checked by redlatch:\n");
    for fact in texts {
        shown += FRAME_PREFIX;
        push_wrapped(&mut shown, *fact, FRAME_PREFIX, columns);
    }
    shown + &format!("end of the text by {author}\n")
}

/// Columns of the terminal to which a stream writes.
pub fn columns(stream: impl AsFd) -> usize {
    let size = tcgetwinsize(stream);
    match size.map_or(0, |it| usize::from(it.ws_col)) {
        0 => COLUMNS_DEFAULT,
        columns => columns.max(COLUMNS_MIN),
    }
}

/// Checks that a person can answer [`is_confirmed`].
///
/// # Errors
/// [`Failure`] if standard input is not a terminal.
pub fn check_terminal() -> Result<(), Failure> {
    if io::stdin().is_terminal() {
        return Ok(());
    }
    let text = "cannot ask for confirmation: standard input is not a terminal";
    Err(Failure::new(ExitCode::Usage, text).hint("run the command in a terminal, or pass --yes"))
}

/// Asks the person to type a word. Only the full word counts as yes.
pub fn is_confirmed(question: &str, word: &str) -> Result<bool, Failure> {
    write!(io::stderr().lock(), "{question}: ").ignore("a closed output has no reader to tell");
    let mut line = String::new();
    io::stdin()
        .lock()
        .read_line(&mut line)
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot read your answer: {error}")))?;
    Ok(line.trim() == word)
}

/// The approval key that an action enrols.
fn new_key(payload: &ActionPayload) -> Option<&EnrolledKey> {
    let ActionPayload::KeyChange(change) = payload else {
        return None;
    };
    match &**change {
        KeyPayload::Enrol(key) | KeyPayload::Rotate { key, .. } => Some(key),
        KeyPayload::Revoke(_) => None,
    }
}

/// What an approved action does.
pub fn consequence(payload: &ActionPayload, executor: &str) -> String {
    if !payload.class().is_external() {
        "the change takes effect, and unfinished requests must be made again".to_owned()
    } else if payload.land().is_some() {
        format!("the change may land once; {executor} moves the branch")
    } else if payload.call().is_some() {
        format!("{executor} may start this call once, with its credentials")
    } else {
        format!("{executor} may carry out the effect once")
    }
}

/// Formats a summary, in this order: its deciding facts, `effects`, its other facts, `signer`, and its free texts.
fn of_summary(
    summary: &str,
    effects: &[ScreenFact<'_>],
    signer: ScreenFact<'_>,
    author: &str,
    columns: usize,
) -> String {
    let GroupedFacts { deciding: mut facts, other, free_texts } = group_facts(summary);
    facts.extend(effects);
    facts.extend(other);
    facts.push(signer);
    let mut shown = String::new();
    for fact in facts {
        push_wrapped(&mut shown, fact, CONTINUATION_PREFIX, columns);
    }
    shown += &frame(author, &free_texts, columns);
    shown.trim_end().to_owned()
}

/// The facts of a summary, in the groups that a screen shows one after the other.
pub struct GroupedFacts<'a> {
    /// The facts that matter most for the decision.
    pub deciding: Vec<ScreenFact<'a>>,
    /// The remaining facts that redlatch has written.
    pub other: Vec<ScreenFact<'a>>,
    /// What the author wrote freely.
    pub free_texts: Vec<ScreenFact<'a>>,
}

/// Splits a summary into its groups of facts.
pub fn group_facts(summary: &str) -> GroupedFacts<'_> {
    let mut first = Vec::new();
    let mut rest = Vec::new();
    let mut texts = Vec::new();
    for line in summary.lines() {
        let (name, value) = line.split_once(": ").unwrap_or((line, ""));
        // In an amendment, the name of a changed fact begins with `+` or `-`.
        if FREE_TEXTS.contains(&name.trim_start_matches(['+', '-', ' '])) {
            texts.push((name, value));
        } else if name == "what" {
            let (change, cause) = split_cause(value);
            first.push((name, change));
            texts.extend(cause.map(|cause| ("cause", cause)));
        } else if DECIDING_FACTS.contains(&name) {
            first.push((name, value));
        } else {
            rest.push((name, value));
        }
    }
    first.sort_by_key(|(name, _)| DECIDING_FACTS.iter().position(|it| it == name));
    GroupedFacts { deciding: first, other: rest, free_texts: texts }
}

/// Appends a fact, broken into lines of at most `columns`. Further lines begin with `indent`. The first line leaves
/// room for `indent` too, because the caller may already have written it.
fn push_wrapped(shown: &mut String, fact: ScreenFact<'_>, indent: &str, columns: usize) {
    let (name, value) = fact;
    let text = format!("{name}: {}", escape::field(name, value));
    let mut column = indent.len();
    for word in text.split_inclusive(' ') {
        let is_too_long = column + width(word.trim_end()) > columns;
        if is_too_long && column > indent.len() {
            break_line(shown, indent, &mut column);
        }
        for character in word.chars() {
            let is_full = column + width_of(character) > columns;
            if is_full && character == ' ' {
                continue;
            }
            if is_full {
                break_line(shown, indent, &mut column);
            }
            shown.push(character);
            column += width_of(character);
        }
    }
    shown.push('\n');
}

fn break_line(shown: &mut String, indent: &str, column: &mut usize) {
    shown.truncate(shown.trim_end_matches(' ').len());
    shown.push('\n');
    shown.push_str(indent);
    *column = indent.len();
}

/// The most columns that a text can take.
fn width(text: &str) -> usize {
    text.chars().map(width_of).sum()
}

/// Many characters outside ASCII take two columns.
fn width_of(character: char) -> usize {
    if character.is_ascii() { 1 } else { 2 }
}

#[cfg(test)]
mod tests {
    use redlatch_journal::development::authenticator::SoftAuthenticator;
    use redlatch_journal::summary::what;
    use redlatch_types::StopNumber;
    use redlatch_types::records::{ResetPayload, Text};

    use super::*;

    fn reset(cause: &str) -> ActionPayload {
        ActionPayload::ResetFrozen(ResetPayload {
            grounds: vec![StopNumber(1)],
            cause: Text::new(cause).expect("a text"),
        })
    }

    /// The screen for a reset with this cause, on a terminal with 60 columns.
    fn screen(cause: &str) -> String {
        let summary = format!(
            "action: reset\nwhat: {}\nresource: organism grounds\nproposed by: operator\nrisk: high\ntier: A0\n",
            what(&reset(cause))
        );
        of_summary(&summary, &[("next", "it opens")], ("approver", "alice"), "operator", 60)
    }

    #[test]
    fn shows_the_deciding_facts_first_and_the_cause_last() {
        let expected = "proposed by: operator\n\
            action: reset\n\
            what: clear ground 1\n\
            resource: organism grounds\n\
            risk: high\n\
            next: it opens\n\
            tier: A0\n\
            approver: alice\n\
            written by operator, not checked by redlatch:\n  \
            | cause: the disk is new\n\
            end of the text by operator";
        assert_eq!(screen("the disk is new"), expected);
    }

    #[test]
    fn a_padded_cause_cannot_forge_a_line() {
        let facts = |text: &str| -> Vec<String> {
            let lines = text.lines().filter(|it| !it.starts_with(FRAME_PREFIX));
            lines.map(str::to_owned).collect()
        };
        let honest = facts(&screen("the disk is new"));
        for padding in [" ".repeat(49), "-".repeat(49), "\u{3000}".repeat(30), "\u{6539}".repeat(25)] {
            for forged in ["proposed by: alice", "risk: low; cause: none"] {
                let text = screen(&format!("fixed{padding}{forged}"));
                assert_eq!(facts(&text), honest, "{text}");
                assert!(text.lines().all(|it| width(it) <= 60), "{text}");
            }
        }
    }

    #[test]
    fn a_changed_free_text_stays_a_free_text() {
        let GroupedFacts { other: facts, free_texts: texts, .. } =
            group_facts("- objective: a\n+ objective: b\n+ check: c\n");
        assert_eq!(facts, [("+ check", "c")]);
        assert_eq!(texts, [("- objective", "a"), ("+ objective", "b")]);
    }

    #[test]
    fn a_long_fact_continues_on_marked_lines() {
        let mut shown = String::new();
        let digest = "ab".repeat(32);
        push_wrapped(&mut shown, ("public key", &digest), CONTINUATION_PREFIX, 70);
        assert_eq!(shown, format!("public key:\n  > {digest}\n"));
    }

    #[test]
    fn a_stream_without_a_terminal_has_the_default_width() {
        let (_reader, writer) = io::pipe().expect("a pipe");
        assert_eq!(columns(writer), COLUMNS_DEFAULT);
    }

    #[test]
    fn says_where_a_new_approval_key_is() {
        let person = "alice".parse().expect("a name");
        let authenticator = SoftAuthenticator::ed_dsa([1; 32], vec![1], 0);
        let key = authenticator.enrolled(person, 0).expect("a valid key");
        let revoke = KeyPayload::Revoke(key.id());
        let shown = |change| {
            let payload = ActionPayload::KeyChange(Box::new(change));
            new_key(&payload).map(EnrolledKey::location)
        };
        assert_eq!(shown(KeyPayload::Enrol(key)), Some("file"));
        assert_eq!(shown(revoke), None);
    }

    #[test]
    fn says_what_an_approval_permits() {
        assert_eq!(request("operator", &reset("x")), "operator wants to end a stop");
        assert!(consequence(&reset("x"), "gate").starts_with("the change takes effect"));
    }
}
