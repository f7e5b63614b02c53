//! Finds the pipes and the simple commands in one line of POSIX shell. The module `pipes` uses the result to notice
//! failures inside pipes. Nothing is executed here: the shell itself still runs the line.

use std::ops::Range;

/// Operators, the longer ones first.
const OPERATORS: [&str; 17] =
    ["&&", "||", ";;", ">>", ">&", ">|", "<&", "<>", "<<-", "<<", "&", "|", ";", "(", ")", "<", ">"];
/// Operators and reserved words that can come before a pipeline.
const SEPARATORS: [&str; 9] = ["&&", "||", "&", ";", "!", "then", "elif", "else", "do"];

/// The pipes and simple commands of a line, including those inside `$(…)` and inside compound commands.
#[derive(Debug, Default)]
pub(super) struct ShellOutline<'a> {
    /// For each pipe, the positions of its commands in the line.
    pub(super) pipes: Vec<Vec<Range<usize>>>,
    /// The words of each simple command, with their quotes.
    pub(super) commands: Vec<Vec<&'a str>>,
}

/// The outline of a line. `None` if the line is not POSIX shell, or if it has a `|` between backquotes.
pub(super) fn outline(line: &str) -> Option<ShellOutline<'_>> {
    let mut parser = ShellParser { line, token: 0..0, previous_end: 0, outline: ShellOutline::default() };
    parser.advance()?;
    // The empty token marks the end of the line.
    parser.list(&[""])?;
    Some(parser.outline)
}

/// What `'` means at a position of the line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SingleQuotes {
    Quote,
    /// An ordinary character, as between double quotes.
    Literal,
}

/// A recursive-descent parser. A method returns `None` if it cannot parse the line.
struct ShellParser<'a> {
    line: &'a str,
    /// The current word or operator. Empty at the end of the line.
    token: Range<usize>,
    /// Where the previous token ends.
    previous_end: usize,
    outline: ShellOutline<'a>,
}

impl<'a> ShellParser<'a> {
    fn token(&self) -> &'a str {
        self.line.get(self.token.clone()).unwrap_or_default()
    }

    fn is_word(&self) -> bool {
        !self.token.is_empty() && !OPERATORS.contains(&self.token())
    }

    /// Whether the token is the operator of a redirection, or the number before such an operator.
    fn is_redirection(&self) -> bool {
        let rest = self.line.get(self.token.start..).unwrap_or_default();
        let rest = rest.trim_start_matches(|it: char| it.is_ascii_digit());
        rest.starts_with(['<', '>'])
    }

    /// Reads the next token.
    fn advance(&mut self) -> Option<()> {
        let previous_end = self.token.end;
        let rest = self.line.get(previous_end..)?.trim_start_matches(' ');
        let start = self.line.len() - rest.len();
        self.token = match OPERATORS.iter().find(|it| rest.starts_with(**it)) {
            Some(operator) => start..start + operator.len(),
            // A comment extends to the end of the line.
            None if rest.starts_with('#') => self.line.len()..self.line.len(),
            None => start..self.scan(start, b" &|;()<>", SingleQuotes::Quote)?,
        };
        self.previous_end = previous_end;
        Some(())
    }

    /// Scans from `at`, and returns the position of the first byte that is in `ends` and outside quotes and expansions.
    /// If there is no such byte, returns the end of the line.
    fn scan(&mut self, mut at: usize, ends: &[u8], single_quotes: SingleQuotes) -> Option<usize> {
        let line = self.line;
        loop {
            let closing = |quote| Some(at + 1 + line.get(at + 1..)?.find::<char>(quote)?);
            // Each arm gives the last byte of the piece at `at`. The scan continues after that byte.
            at = match line.as_bytes().get(at..)? {
                [] => return Some(at),
                [byte, ..] if ends.contains(byte) => return Some(at),
                [b'\\', _, ..] => at + 1,
                [b'\'', ..] if single_quotes == SingleQuotes::Quote => closing('\'')?,
                [b'`', ..] => closing('`').filter(|end| !line[at..*end].contains('|'))?,
                [b'"', ..] => self.scan(at + 1, b"\"", SingleQuotes::Literal)?,
                [b'$', b'{', ..] => self.scan(at + 2, b"}", single_quotes)?,
                [b'$', b'(', b'(', ..] => self.arithmetic(at + 2)?,
                // A command substitution is parsed like a line of its own, so that its pipes are found too.
                [b'$', b'(', ..] => {
                    self.token = at..at + 2;
                    self.advance()?;
                    self.list(&[")"])?;
                    self.token.start
                }
                _ => at,
            } + 1;
        }
    }

    /// Skips the text of an arithmetic expansion. Returns the position of the first `)` that does not close a `(` at or
    /// after `at`.
    fn arithmetic(&mut self, at: usize) -> Option<usize> {
        let at = self.scan(at, b"()", SingleQuotes::Literal)?;
        if *self.line.as_bytes().get(at)? == b')' {
            return Some(at);
        }
        let inner_end = self.arithmetic(at + 1)?;
        self.arithmetic(inner_end + 1)
    }

    /// Reads pipelines until the token is one of `ends`.
    fn list(&mut self, ends: &[&str]) -> Option<()> {
        while !ends.contains(&self.token()) {
            if SEPARATORS.contains(&self.token()) { self.advance()? } else { self.pipeline()? }
        }
        Some(())
    }

    fn pipeline(&mut self) -> Option<()> {
        let mut stages = Vec::new();
        loop {
            let start = self.token.start;
            self.command()?;
            stages.push(start..self.previous_end);
            if self.token() != "|" {
                break;
            }
            self.advance()?;
        }
        if stages.len() > 1 {
            self.outline.pipes.push(stages);
        }
        Some(())
    }

    fn command(&mut self) -> Option<()> {
        let end = match self.token() {
            "(" => ")",
            "{" => "}",
            "if" => "fi",
            "while" | "until" | "for" => "done",
            "case" => "esac",
            _ => return self.simple_command(),
        };
        let keyword = self.token();
        self.advance()?;
        match keyword {
            "case" => self.case_items()?,
            // Skip the name of the loop's variable.
            "for" => self.advance().and_then(|()| self.list(&[end]))?,
            _ => self.list(&[end])?,
        }
        self.advance()?;
        self.redirections()
    }

    /// Reads from the word after `case` until the token is `esac`.
    fn case_items(&mut self) -> Option<()> {
        self.advance()?;
        if self.token() != "in" {
            return None;
        }
        self.advance()?;
        while self.token() != "esac" {
            // A `|` between patterns is no pipe.
            while self.is_word() || ["(", "|"].contains(&self.token()) {
                self.advance()?;
            }
            if self.token() != ")" {
                return None;
            }
            self.advance()?;
            self.list(&[";;", "esac"])?;
            if self.token() == ";;" {
                self.advance()?;
            }
        }
        Some(())
    }

    fn redirections(&mut self) -> Option<()> {
        // A redirection is an optional number, an operator, and a word as its target.
        while self.is_redirection() {
            if self.is_word() {
                self.advance()?;
            }
            self.advance()?;
            if !self.is_word() {
                return None;
            }
            self.advance()?;
        }
        Some(())
    }

    /// Reads a simple command, or the definition of a function.
    fn simple_command(&mut self) -> Option<()> {
        if !self.is_word() && !self.is_redirection() {
            return None;
        }
        let mut words = Vec::new();
        self.redirections()?;
        while self.is_word() {
            words.push(self.token());
            self.advance()?;
            self.redirections()?;
        }
        if self.token() != "(" {
            self.outline.commands.push(words);
            return Some(());
        }
        // `name()` begins the definition of a function. Its body follows.
        self.advance()?;
        if self.token() != ")" {
            return None;
        }
        self.advance()?;
        self.command()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stages(line: &str) -> Option<Vec<&str>> {
        let pipes = outline(line)?.pipes.into_iter().flatten();
        Some(pipes.map(|it| &line[it]).collect())
    }

    #[test]
    fn finds_every_pipe_and_nothing_else() {
        let cases: [(&str, &[&str]); 12] = [
            ("a 2>&1|b >| f && c", &["a 2>&1", "b >| f"]),
            ("! a | b # c | d", &["a", "b"]),
            ("a '|' \"|\" \\| ${b:-|} $((1 | (2))) || c", &[]),
            ("echo \"$(a \")\" | b)\"", &["a \")\"", "b"]),
            ("echo ${x:-$(a | b)} $((1 + $(c|d)))", &["a", "b", "c", "d"]),
            ("{ a; (b) } 2>f | c", &["{ a; (b) } 2>f", "c"]),
            ("if a | b; then echo fi; fi", &["a", "b"]),
            ("for x in a done; do b; done | c", &["for x in a done; do b; done", "c"]),
            ("case $x in a|b) c | d;; (*) e; esac", &["c", "d"]),
            ("f() { a | b; }; f", &["a", "b"]),
            ("\u{e4} \\\u{f6} | `b`", &["\u{e4} \\\u{f6}", "`b`"]),
            ("a | b | c &", &["a", "b", "c"]),
        ];
        for (line, expected) in cases {
            assert_eq!(stages(line).as_deref(), Some(expected), "{line}");
        }
        for line in ["a |", "a |& b", "`a | b`", "a | 'b", "a | \"b", "(a | b", "a <(b|c)", "a | ${b"] {
            assert_eq!(stages(line), None, "{line}");
        }
    }
}
