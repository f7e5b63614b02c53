//! Keeps the git trailers of squashed commits, such as `Signed-off-by: …`.

/// Most trailers of one message.
const TRAILERS_MAX: usize = 200;
/// Most characters of one trailer.
const TRAILER_CHARS_MAX: usize = 500;

/// Collects the trailers for the message's last paragraph. Git and the forges read trailers only there.
#[derive(Default)]
pub struct Trailers(Vec<String>);

impl Trailers {
    /// The last paragraph.
    pub fn paragraph(&self) -> String {
        self.0.join("\n")
    }

    /// Adds a trailer, unless it is known.
    pub fn add(&mut self, trailer: &str) {
        let trailer = String::from_iter(clean(trailer).chars().take(TRAILER_CHARS_MAX));
        if self.0.len() < TRAILERS_MAX && !self.0.iter().any(|it| it.eq_ignore_ascii_case(&trailer)) {
            self.0.push(trailer);
        }
    }

    /// Takes the trailers from the end of a text, and returns the rest.
    pub fn take_from(&mut self, text: &str) -> String {
        let text = clean(text);
        let mut rest = text.as_str();
        let mut found = Vec::new();
        while !rest.is_empty() {
            let (above, last) = rest.rsplit_once("\n\n").unwrap_or(("", rest));
            // An indented line continues its trailer.
            let unfolded = last.replace("\n\t", "\n ").replace("\n ", " ");
            if !unfolded.lines().all(is_trailer) {
                break;
            }
            found.push(unfolded);
            rest = above.trim_end();
        }
        found.iter().rev().flat_map(|it| it.lines()).for_each(|it| self.add(it));
        rest.to_owned()
    }

    /// Like [`Trailers::take_from`], but leaves the first line alone: a subject such as "fix: typo" only looks like a
    /// trailer.
    pub fn take_from_message(&mut self, message: &str) -> String {
        let MessageParts { subject, body } = split_subject(message);
        paragraphs(&[&subject, &self.take_from(&body)])
    }
}

fn is_trailer(line: &str) -> bool {
    let is_key = |key: &str| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    line.split_once(": ").is_some_and(|(key, _)| is_key(key) || key == "BREAKING CHANGE")
        || line.starts_with("(cherry picked from commit ")
}

/// The two parts of a commit message.
pub struct MessageParts {
    /// The first line.
    pub subject: String,
    /// The rest.
    pub body: String,
}

/// Cleans a message, and splits it after its first line.
pub fn split_subject(message: &str) -> MessageParts {
    let message = clean(message);
    let (subject, body) = message.split_once('\n').unwrap_or((&message, ""));
    MessageParts { subject: subject.to_owned(), body: clean(body) }
}

/// Joins the parts that are not empty, with an empty line between two of them.
pub fn paragraphs(parts: &[&str]) -> String {
    Vec::from_iter(parts.iter().map(|it| clean(it)).filter(|it| !it.is_empty())).join("\n\n")
}

/// A text without control characters, blanks at the ends of lines, and empty lines at its ends.
pub fn clean(text: &str) -> String {
    let text = text.replace(|character: char| character.is_control() && character != '\n' && character != '\t', "");
    Vec::from_iter(text.lines().map(str::trim_end)).join("\n").trim_matches('\n').to_owned()
}
