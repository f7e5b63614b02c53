//! Finds the git commands in a shell script, so that `redlatch hook` can block a push to a protected branch.
//!
//! Quoted text and here-documents are data, so `echo "git push"` has no git command. But text that is passed to a shell
//! is code, and is searched as a script too: `sh -c "git push"`, or `echo "git push" | sh`.
//!
//! This is not a complete shell: it expands no variable, and reads no file.

/// How deeply scripts and substitutions may contain each other.
const DEPTH_MAX: usize = 32;
/// Programs that run their arguments or their input as a script.
const SHELLS: &str = "$SHELL . ash bash csh dash eval fish flock ksh nix-shell parallel powershell pwsh script sh \
    source ssh su tcsh tmux trap watch zsh";
/// Keywords and programs that run the command in their later words.
const WRAPPERS: &str = "! builtin case command do doas docker elif else env exec find if kubectl nice nohup podman \
    setsid stdbuf sudo then time timeout until while xargs";

/// The script is nested too deeply to read.
#[derive(Debug)]
pub(super) struct TooDeep;

/// One simple command, without its quotes. A substitution leaves `$` in its word.
#[derive(Default)]
struct SimpleCommand {
    words: Vec<String>,
    /// Its here-documents and here-strings.
    inputs: Vec<String>,
    /// The files of its redirections.
    files: Vec<String>,
    /// The index of the command that receives this command's output, through a pipe or a substitution.
    consumer: Option<usize>,
}

/// A here-document that begins on the next line.
struct HereDocument {
    /// The index of the command that reads it.
    command: usize,
    delimiter: String,
    /// Whether the delimiter is quoted, which turns off substitutions in the body.
    is_literal: bool,
}

#[derive(Default)]
struct ScriptParser<'a> {
    /// The text that is not read yet.
    rest: &'a str,
    /// All commands so far. The parser's methods refer to a command by its index in this list.
    commands: Vec<SimpleCommand>,
    /// The here-documents whose bodies follow the current line.
    pending: Vec<HereDocument>,
    depth: usize,
}

/// The arguments of each git command that the script runs. `depth` counts the scripts around it.
pub(super) fn git_commands(script: &str, depth: usize) -> Result<Vec<Vec<String>>, TooDeep> {
    let mut parser = ScriptParser { rest: script, depth, ..ScriptParser::default() };
    parser.read_command_list(None)?;
    let commands = parser.commands;
    let mut found = Vec::new();
    // The files that this script may execute: each command's program, and each word that it passes to a shell.
    let executed =
        commands.iter().flat_map(|command| command.scripts().unwrap_or_default().iter().chain(command.words.first()));
    let executed_files = Vec::from_iter(executed.map(|it| file_name(it)));
    for command in &commands {
        // The command's text is code if the command, or a later command that receives its output, starts a shell or
        // redirects to a file that this script executes.
        let mut consumers = std::iter::successors(Some(command), |it| commands.get(it.consumer?));
        let is_code = consumers.any(|consumer| {
            consumer.scripts().is_some() || consumer.files.iter().any(|file| executed_files.contains(&file_name(file)))
        });
        let git = command.words.iter().position(|it| file_name(it) == "git");
        if let Some(at) = git.filter(|at| is_code || command.may_start_word(*at)) {
            found.push(command.words[at + 1..].to_vec());
        }
        if is_code {
            let words = command.scripts().or(command.words.get(1..)).unwrap_or_default();
            for script in words.iter().chain(&command.inputs) {
                found.extend(git_commands(&script.replace("\\n", "\n"), depth + 1)?);
            }
        }
    }
    Ok(found)
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Whether the word, without its folder, is one of the space-separated `names`.
fn is_among(names: &str, word: &str) -> bool {
    names.split(' ').any(|it| it == file_name(word))
}

impl SimpleCommand {
    /// Whether the command may start the word at this position as a program.
    fn may_start_word(&self, at: usize) -> bool {
        at == 0 || is_among(WRAPPERS, &self.words[0])
    }

    /// The words that this command passes to a shell, each of which may be a script. `None` if the command starts no
    /// shell.
    fn scripts(&self) -> Option<&[String]> {
        let starts_shell = |(at, word): (usize, &String)| {
            // The next word is an option such as `-c` or `-lc`.
            let has_script =
                self.words.get(at + 1).is_some_and(|next_word| next_word.starts_with('-') && next_word.ends_with('c'));
            match word.as_str() {
                "." | "source" => at == 0,
                // `git submodule foreach` and `git rebase --exec` run their argument in a shell.
                "foreach" | "--exec" | "-x" => file_name(&self.words[0]) == "git",
                _ => is_among(SHELLS, word) && (has_script || self.may_start_word(at)),
            }
        };
        self.words.iter().enumerate().position(starts_shell).map(|at| &self.words[at + 1..])
    }
}

impl<'a> ScriptParser<'a> {
    /// Consumes `text` if it comes next, and returns whether it did.
    fn skip(&mut self, text: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(text) else {
            return false;
        };
        self.rest = rest;
        true
    }

    fn take(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    /// Takes the text before `end`, and skips `end`.
    fn take_until(&mut self, end: char) -> &'a str {
        let (text, rest) = self.rest.split_once(end).unwrap_or((self.rest, ""));
        self.rest = rest;
        text
    }

    /// Adds an empty command, and returns its index.
    fn begin_command(&mut self, consumer: Option<usize>) -> usize {
        self.commands.push(SimpleCommand { consumer, ..SimpleCommand::default() });
        self.commands.len() - 1
    }

    /// Reads a list of commands up to the end of the text. If `outer` is given, the list is a subshell or a
    /// substitution within that command, and also ends at its closing parenthesis.
    fn read_command_list(&mut self, outer: Option<usize>) -> Result<(), TooDeep> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(TooDeep);
        }
        let mut current = self.begin_command(outer);
        let mut open_cases = 0;
        loop {
            while self.skip(" ") || self.skip("\t") || self.skip("\r") || self.skip("\\\n") {}
            // A redirection may begin with the number of a file descriptor, as in `2>`.
            let operator = self.rest.trim_start_matches(|it: char| it.is_ascii_digit());
            let may_close = outer.is_some() && open_cases <= 0;
            if self.rest.is_empty() || (may_close && self.skip(")")) {
                self.depth -= 1;
                return Ok(());
            } else if self.rest.starts_with(['#', '\n']) {
                self.take_until('\n');
                self.read_here_documents()?;
                if !self.commands[current].words.is_empty() {
                    current = self.begin_command(outer);
                }
            } else if operator.starts_with(['<', '>']) || operator.starts_with("&>") {
                self.rest = operator;
                self.read_redirection(current)?;
            } else if ["||", ";", "&", ")", "{ "].iter().any(|it| self.skip(it)) {
                current = self.begin_command(outer);
            } else if self.skip("|") {
                let next = self.begin_command(outer);
                self.commands[current].consumer = Some(next);
                current = next;
            } else if self.skip("(") {
                self.read_command_list(Some(current))?;
            } else {
                let word = self.read_word(current)?;
                let words = &mut self.commands[current].words;
                if words.is_empty() {
                    // Count the open `case` statements, in which `)` ends a pattern, and not this list.
                    open_cases += i32::from(word == "case") - i32::from(word == "esac");
                }
                // Drop assignments such as `A=1` before the program, so that the program is the first word.
                if !words.is_empty() || !word.contains('=') {
                    words.push(word);
                }
            }
        }
    }

    /// Reads one redirection of the command: a here-string, the start of a here-document, or a file.
    fn read_redirection(&mut self, command: usize) -> Result<(), TooDeep> {
        let operator = ["<<<", "<<-", "<<"].into_iter().find(|it| self.skip(it));
        self.rest = self.rest.trim_start_matches(['<', '>', '&', '|']).trim_start_matches([' ', '\t']);
        let length = self.rest.len();
        let word = self.read_word(command)?;
        // A word with quotes or escapes is shorter than its source. Such a delimiter turns substitutions off.
        let is_literal = length - self.rest.len() != word.len();
        match operator {
            Some("<<<") => self.commands[command].inputs.push(word),
            Some(_) => self.pending.push(HereDocument { command, delimiter: word, is_literal }),
            None => self.commands[command].files.push(word),
        }
        Ok(())
    }

    /// Reads the bodies of the pending here-documents. Called at the start of a line.
    fn read_here_documents(&mut self) -> Result<(), TooDeep> {
        for HereDocument { command, delimiter, is_literal } in std::mem::take(&mut self.pending) {
            let lines = self.rest.split_inclusive('\n').take_while(|it| it.trim() != delimiter);
            let (body, rest) = self.rest.split_at(lines.map(str::len).sum());
            // If the delimiter never appears, `<<` may have been an arithmetic shift. Then leave the lines unread, so
            // that they are parsed as commands.
            if !rest.is_empty() {
                self.rest = body;
                let text = if is_literal { body.to_owned() } else { self.read_quoted(command, None)? };
                self.commands[command].inputs.push(text);
                self.rest = rest;
                self.take_until('\n');
            }
        }
        Ok(())
    }

    /// Reads one word of the command, and returns it without quotes and escapes.
    fn read_word(&mut self, command: usize) -> Result<String, TooDeep> {
        let mut word = String::new();
        while !self.rest.starts_with([' ', '\t', '\r', '\n', ';', '&', '|', '(', ')', '<', '>'])
            && let Some(first) = self.take()
        {
            match first {
                '\'' => word += self.take_until('\''),
                '$' if self.skip("'") => word += &self.read_quoted(command, Some('\''))?,
                '"' => word += &self.read_quoted(command, Some('"'))?,
                '\\' => word.extend(self.take().filter(|it| *it != '\n')),
                _ => word.push(self.read_substitution(command, first)?),
            }
        }
        Ok(word)
    }

    /// Reads text in which only escapes and substitutions have a meaning, up to the quote `end`. Without `end`, reads
    /// all the remaining text.
    fn read_quoted(&mut self, command: usize, end: Option<char>) -> Result<String, TooDeep> {
        let mut text = String::new();
        while let Some(first) = self.take().filter(|it| Some(*it) != end) {
            match first {
                '\\' if self.rest.starts_with(|next| "$`\\".contains(next) || Some(next) == end) => {
                    text.extend(self.take())
                }
                _ if end == Some('\'') => text.push(first),
                _ => text.push(self.read_substitution(command, first)?),
            }
        }
        Ok(text)
    }

    /// Reads the substitution that `first` begins, if there is one. Returns the character that stays in the word.
    fn read_substitution(&mut self, command: usize, first: char) -> Result<char, TooDeep> {
        if first == '`' {
            let inner = self.take_until('`');
            let rest = std::mem::replace(&mut self.rest, inner);
            self.read_command_list(Some(command))?;
            self.rest = rest;
            return Ok('$');
        }
        if first == '$' && self.skip("(") {
            self.read_command_list(Some(command))?;
        }
        Ok(first)
    }
}
