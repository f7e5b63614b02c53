//! Splits a shell script into statements, each of which fits on one line. Nothing is executed here.

use std::iter::Peekable;
use std::str::Chars;

/// The words of a simple command, with their quotes and redirections.
pub(crate) type Words = Vec<String>;

enum Piece {
    Command(Words),
    /// An operator or a reserved word.
    Syntax(String),
}

/// A command at the top level of a script: a simple command, a pipe, a loop, and so on.
#[derive(Default)]
pub(crate) struct ShellStatement(Vec<Piece>);

impl ShellStatement {
    pub(crate) fn commands(&mut self) -> impl Iterator<Item = &mut Words> {
        self.0.iter_mut().filter_map(|piece| if let Piece::Command(words) = piece { Some(words) } else { None })
    }

    /// Whether the statement is one command or one pipe. Only such a statement keeps its meaning between two `&&`.
    pub(crate) fn is_simple(&self) -> bool {
        self.0.iter().all(|piece| !matches!(piece, Piece::Syntax(text) if text != "|"))
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Syntax(syntax) if syntax == ";" => text.push(';'),
                Piece::Syntax(syntax) => text += &format!(" {syntax}"),
                Piece::Command(words) => text += &format!(" {}", words.join(" ")),
            }
        }
        if text.ends_with(" &") { format!("{{{text} }}") } else { text.trim_start().to_owned() }
    }

    /// Splits `a && b` into two statements, unless `a` is a condition or the statement has other operators.
    fn split(self) -> Vec<ShellStatement> {
        let is_step = |piece: &Piece| match piece {
            Piece::Syntax(text) => has_word("&& |", text),
            Piece::Command(words) => !has_word("[ [[ test command which grep", &words[0]),
        };
        if !self.0.iter().all(is_step) {
            return vec![self];
        }
        let mut parts = Vec::new();
        let mut part = ShellStatement::default();
        for piece in self.0 {
            match piece {
                Piece::Syntax(text) if text == "&&" => parts.push(std::mem::take(&mut part)),
                piece => part.0.push(piece),
            }
        }
        parts.into_iter().chain([part]).filter(|it| !it.0.is_empty()).collect()
    }
}

/// The statements of a script. `None` if the script has a here-document, or leaves a quote or a block open.
pub(crate) fn statements(script: &str) -> Option<Vec<ShellStatement>> {
    let mut all = Vec::new();
    let mut current = ShellStatement::default();
    // The words that have opened the unfinished blocks.
    let mut blocks = Vec::<String>::new();
    // While a command must follow, a line break ends nothing.
    let mut awaits_command = true;
    // Without `set -e`, `a; b` would lose the failure of `a`.
    let splits = !ignores_failures(script);
    for token in tokens(script)? {
        let is_operator = token == "\n" || has_word("; ;; & && | || ( )", &token);
        if let (false, Some(Piece::Command(words))) = (is_operator, current.0.last_mut()) {
            awaits_command = token == "in" && words[0] == "case";
            words.push(token);
            continue;
        }
        let in_case = blocks.last().is_some_and(|it| it == "case");
        match token.as_str() {
            "\n" | ";" if awaits_command => continue,
            "if" | "for" | "while" | "until" | "case" | "{" | "(" => blocks.push(token.clone()),
            ")" if in_case => {}
            "fi" | "done" | "esac" | "}" | ")" => drop(blocks.pop()?),
            _ => {}
        }
        awaits_command = has_word("; ;; & && | || ( { ! if then elif else while until do", &token)
            || token == "\n"
            || (token == ")" && in_case);
        let is_end = blocks.is_empty() && (token == "\n" || has_word("; &", &token));
        match token.as_str() {
            "\n" | ";" if is_end => {}
            "\n" => current.0.push(Piece::Syntax(";".to_owned())),
            word if awaits_command || has_word("fi done esac } )", word) => current.0.push(Piece::Syntax(token)),
            _ => current.0.push(Piece::Command(vec![token])),
        }
        if is_end {
            let statement = std::mem::take(&mut current);
            all.extend(if splits { statement.split() } else { vec![statement] });
        }
    }
    (blocks.is_empty() && current.0.is_empty()).then_some(all)
}

/// Whether a script switches `set -e` off anywhere.
pub(crate) fn ignores_failures(script: &str) -> bool {
    let mut options = script.split("set +").skip(1);
    options.any(|option| {
        option.starts_with("o errexit") || option.split_whitespace().next().is_some_and(|letters| letters.contains('e'))
    })
}

/// The words and operators of a script, without comments. The last token is a line break.
fn tokens(script: &str) -> Option<Vec<String>> {
    let mut chars = script.chars().peekable();
    let mut tokens = Vec::new();
    let mut word = String::new();
    while let Some(next) = chars.next() {
        let is_redirection = next == '&' && (word.ends_with(['<', '>']) || chars.peek() == Some(&'>'));
        let is_inner = next == '(' && (word.ends_with(['$', '=', '<', '>']) || chars.peek() == Some(&'('));
        match next {
            '#' if word.is_empty() => while chars.next_if(|it| *it != '\n').is_some() {},
            '\\' if chars.next_if_eq(&'\n').is_some() => {}
            '<' if word.ends_with('<') && !word.ends_with("<<") && chars.peek() != Some(&'<') => return None,
            ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '(' | ')' if !is_redirection && !is_inner => {
                tokens.push(std::mem::take(&mut word));
                if next == '|' && chars.next_if_eq(&'&').is_some() {
                    tokens.push("2>&1".to_owned());
                }
                let second = chars.next_if(|letter| *letter == next && ";&|".contains(next));
                tokens.push(String::from_iter([next].into_iter().chain(second).filter(|it| !" \t\r".contains(*it))));
            }
            _ => read_piece(next, &mut chars, &mut word)?,
        }
    }
    Some(tokens.into_iter().chain([word, "\n".to_owned()]).filter(|it| !it.is_empty()).collect())
}

/// Appends `first` to a word. If `first` opens a quote or an expansion, also appends everything up to its end.
fn read_piece(first: char, chars: &mut Peekable<Chars<'_>>, word: &mut String) -> Option<()> {
    let mut next = first;
    let mut ends = Vec::new();
    loop {
        let follows_dollar = word.ends_with('$');
        word.push(next);
        match (ends.last(), next) {
            (Some(end), _) if *end == next => drop(ends.pop()),
            (Some('\''), _) => {}
            (_, '\\') if chars.next_if_eq(&'\n').is_some() => drop(word.pop()),
            (_, '\\') => word.extend(chars.next()),
            (_, '{') if follows_dollar => ends.push('}'),
            (Some('"'), '(') if !follows_dollar => {}
            (Some('"'), '\'') => {}
            (_, '(') => ends.push(')'),
            (_, '\'' | '"' | '`') => ends.push(next),
            _ => {}
        }
        if ends.is_empty() {
            return Some(());
        }
        next = chars.next()?;
    }
}

/// Whether `list`, whose words are separated by blanks, has this word.
pub(crate) fn has_word(list: &str, word: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

/// Whether `list` has a part of this name, such as `lint` of `ci/Lint-all.sh`.
pub(crate) fn has_part(list: &str, name: &str) -> bool {
    name.to_lowercase().split(|it: char| !it.is_alphanumeric()).any(|it| has_word(list, it))
}

pub(crate) fn is_variable_name(name: &str) -> bool {
    name.starts_with(|it: char| !it.is_ascii_digit())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

/// A word of the shell that stands for this text. Only the variables that `expands` accepts keep their meaning.
pub(crate) fn quote(text: &str, expands: impl Fn(&str) -> bool) -> String {
    let is_variable = |rest: &str| {
        let inner = rest.strip_prefix('{').and_then(|it| Some(it.split_once('}')?.0));
        let name = inner.or(rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next());
        name.is_some_and(|name| is_variable_name(name) && expands(name))
    };
    if !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./:,@+=%".contains(letter)) {
        text.to_owned()
    } else if text.split('$').skip(1).any(is_variable) {
        let is_special =
            |at: usize, letter: char| "\"`\\".contains(letter) || (letter == '$' && !is_variable(&text[at + 1..]));
        let escaped = text
            .char_indices()
            .flat_map(|(at, letter)| is_special(at, letter).then_some('\\').into_iter().chain([letter]));
        format!("\"{}\"", String::from_iter(escaped))
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
