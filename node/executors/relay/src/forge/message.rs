//! Writes the message of a merge or a squash as the forge would. Pure.
//!
//! ```text
//!   title and number ─┐
//!   description or the commits' messages ─┼─▶ message ─▶ its digest in the signed request
//!   the trailers of both, and the other authors ─┘
//! ```
//!
//! Only the relay runs this code. Runners and verifiers compare the digest, so the wording can change in any release.

use redlatch_client::queue_driver::ListedCommit;
use redlatch_link::trailers::{Trailers, clean, paragraphs, split_subject};
use serde_json::Value;

use super::ForgeKind;

/// Most characters above the trailers.
const TEXT_CHARS_MAX: usize = 60_000;
/// How the trailers of redlatch's own commits begin.
const OWN_TRAILERS: &str = "redlatch-";
/// The words by which runners recognise the relay's revert. A line that begins with them is quoted, so that no other
/// commit passes for a revert.
const REVERT_WORDS: &str = "The stop with latch ";
/// GitLab's own template for a merge.
const GITLAB_MERGE: &str =
    "Merge branch '%{source_branch}' into '%{target_branch}'\n\n%{title}\n\nSee merge request %{reference}";
/// The template for a squash on GitLab. GitLab's own has only the title, because the merge commit that follows has the
/// reference. The relay adds no merge commit, so this template includes the reference.
const GITLAB_SQUASH: &str = "%{title}\n\nSee merge request %{reference}";

/// What a message is made of.
pub(crate) struct MessageSources<'a> {
    pub(crate) kind: ForgeKind,
    /// The forge's answers about the repository and the pull request.
    pub(crate) settings: &'a Value,
    pub(crate) pull: &'a Value,
    /// The commits of a squash, the oldest first. `None` for a merge, which keeps them.
    pub(crate) squashed: Option<&'a [ListedCommit]>,
}

impl MessageSources<'_> {
    /// The whole message.
    pub(crate) fn message(&self) -> String {
        let mut trailers = Trailers::default();
        let text = match self.kind {
            ForgeKind::Github => self.on_github(&mut trailers),
            ForgeKind::Gitlab => self.on_gitlab(&mut trailers),
            ForgeKind::Gitea => self.on_gitea(&mut trailers),
        };
        let commits = self.squashed.unwrap_or_default();
        // Keep the trailers of all squashed commits, even if the text leaves their messages out.
        commits.iter().for_each(|commit| _ = trailers.take_from_message(&commit.message));
        // The author of the first commit is the author of the squash.
        for other in commits.iter().filter(|it| it.author != commits[0].author) {
            trailers.add(&format!("Co-authored-by: {}", other.author));
        }
        let text = String::from_iter(text.chars().take(TEXT_CHARS_MAX));
        let message = paragraphs(&[&text, &trailers.paragraph()]);
        format!("{}\n", quote_lines(&message, |it| it.starts_with(REVERT_WORDS)))
    }

    fn on_github(&self, trailers: &mut Trailers) -> String {
        let number = &self.pull["number"];
        let title = self.line("/title");
        let setting = |name: &str| self.settings[name].as_str().unwrap_or_default();
        let Some(commits) = self.squashed else {
            let subject = match setting("merge_commit_title") {
                "PR_TITLE" => format!("{title} (#{number})"),
                _ => format!("Merge pull request #{number} from {}", self.line("/head/label").replacen(':', "/", 1)),
            };
            let body = match setting("merge_commit_message") {
                "PR_BODY" => self.description(trailers),
                "BLANK" => String::new(),
                _ => title,
            };
            return paragraphs(&[&subject, &body]);
        };
        let subject = match commits {
            [only] if setting("squash_merge_commit_title") != "PR_TITLE" => split_subject(&only.message).subject,
            _ => title,
        };
        let body = match (setting("squash_merge_commit_message"), commits) {
            ("PR_BODY", _) => self.description(trailers),
            ("BLANK", _) => String::new(),
            (_, [only]) if split_subject(&only.message).subject == subject => {
                split_subject(&trailers.take_from_message(&only.message)).body
            }
            _ => self.commit_list(trailers),
        };
        paragraphs(&[&format!("{subject} (#{number})"), &body])
    }

    fn on_gitea(&self, trailers: &mut Trailers) -> String {
        let number = &self.pull["number"];
        let [title, branch, base, url] = ["/title", "/head/ref", "/base/ref", "/html_url"].map(|it| self.line(it));
        let text = if self.squashed.is_some() {
            paragraphs(&[&format!("{title} (#{number})"), &self.description(trailers)])
        } else if self.pull.pointer("/head/repo/id") == self.pull.pointer("/base/repo/id") {
            format!("Merge pull request '{title}' (#{number}) from {branch} into {base}")
        } else {
            let fork = self.line("/head/repo/full_name");
            format!("Merge pull request '{title}' (#{number}) from {fork}:{branch} into {base}")
        };
        trailers.add(&format!("Reviewed-on: {url}"));
        text
    }

    /// Fills the project's template. A line vanishes if all its variables are empty.
    fn on_gitlab(&self, trailers: &mut Trailers) -> String {
        let (name, default_template) = match self.squashed {
            Some(_) => ("squash_commit_template", GITLAB_SQUASH),
            None => ("merge_commit_template", GITLAB_MERGE),
        };
        let template = self.settings[name].as_str().filter(|it| !it.trim().is_empty()).unwrap_or(default_template);
        let mut text = String::new();
        for line in clean(template).lines() {
            let mut parts = line.split("%{");
            let mut filled = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let (variable, rest) = part.split_once('}').unwrap_or(("", part));
                filled += &self.variable(variable, trailers);
                filled += rest;
            }
            // Keep an empty line of the template, but never two in a row.
            let is_gap = line.is_empty() && !text.ends_with("\n\n");
            if is_gap || !filled.is_empty() {
                text = text + &filled + "\n";
            }
        }
        if text.trim().is_empty() { self.line("/title") } else { trailers.take_from_message(&text) }
    }

    /// The value of a variable in GitLab's templates. An unknown variable is empty.
    fn variable(&self, name: &str, trailers: &mut Trailers) -> String {
        match (name, self.squashed.and_then(<[_]>::first)) {
            ("title" | "source_branch" | "target_branch", _) => self.line(&format!("/{name}")),
            ("description", _) => self.description(trailers),
            ("reference", _) if self.pull["references"]["full"].is_string() => self.line("/references/full"),
            ("reference" | "local_reference", _) => format!("!{}", self.pull["iid"]),
            ("url", _) => self.line("/web_url"),
            ("first_commit" | "first_multiline_commit", Some(first)) => trailers.take_from_message(&first.message),
            ("all_commits", _) => self.commit_list(trailers),
            _ => String::new(),
        }
    }

    /// A member of the pull request, on one line.
    fn line(&self, pointer: &str) -> String {
        let text = self.pull.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        sanitize(&Vec::from_iter(text.split_whitespace()).join(" "))
    }

    fn description(&self, trailers: &mut Trailers) -> String {
        trailers.take_from(&sanitize(description(self.pull)))
    }

    fn commit_list(&self, trailers: &mut Trailers) -> String {
        let commits = self.squashed.unwrap_or_default().iter();
        Vec::from_iter(commits.map(|commit| format!("* {}", trailers.take_from_message(&commit.message)))).join("\n\n")
    }
}

/// The description of a pull request. GitLab has another JSON member for it than GitHub and Gitea.
pub(super) fn description(pull: &Value) -> &str {
    pull["body"].as_str().or(pull["description"].as_str()).unwrap_or_default()
}

/// Cleans a text that the pull request's author has written. Quotes each line that looks like a trailer of redlatch, so
/// that the author cannot forge the trailers that name a mission or a run.
fn sanitize(text: &str) -> String {
    quote_lines(&clean(text), |line| line.contains(':') && line.to_lowercase().starts_with(OWN_TRAILERS))
}

/// Puts `> ` in front of each line that `needs_quoting` selects.
fn quote_lines(text: &str, needs_quoting: impl Fn(&str) -> bool) -> String {
    Vec::from_iter(text.lines().map(|line| if needs_quoting(line) { format!("> {line}") } else { line.to_owned() }))
        .join("\n")
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::RollbackOrder;
    use serde_json::json;

    use super::*;

    const TRAILERS: &str = "Signed-off-by: Ann <a@x>\nCo-authored-by: Bob <b@x>\n";

    fn commits() -> [ListedCommit; 2] {
        let first = ListedCommit::new("Ann <a@x>", "wip\n\nBecause.\n\nSigned-off-by: Ann <a@x>\n");
        [first, ListedCommit::new("Bob <b@x>", "fix: typo\n\nSigned-off-by: Ann <a@x>\n")]
    }

    fn message(kind: ForgeKind, settings: &Value, squashed: Option<&[ListedCommit]>) -> String {
        let pull = json!({
            "number": 12, "iid": 12, "title": "Add it", "body": "Fixes #3\r\n\r\nRefs: T-1\r\n", "html_url": "https://x/12",
            "head": { "label": "team:topic", "ref": "topic" }, "base": { "ref": "main" },
            "source_branch": "topic", "target_branch": "main",
        });
        MessageSources { kind, settings, pull: &pull, squashed }.message()
    }

    #[test]
    fn a_squash_on_github_follows_the_settings_and_ends_with_all_trailers() {
        let squash = |title: &str, body: &str, count: usize| {
            let settings = json!({ "squash_merge_commit_title": title, "squash_merge_commit_message": body });
            message(ForgeKind::Github, &settings, Some(&commits()[..count]))
        };
        let listed = format!("Add it (#12)\n\n* wip\n\nBecause.\n\n* fix: typo\n\n{TRAILERS}");
        assert_eq!(squash("COMMIT_OR_PR_TITLE", "COMMIT_MESSAGES", 2), listed);
        let single = "wip (#12)\n\nBecause.\n\nSigned-off-by: Ann <a@x>\n";
        assert_eq!(squash("COMMIT_OR_PR_TITLE", "COMMIT_MESSAGES", 1), single);
        assert_eq!(squash("PR_TITLE", "PR_BODY", 2), format!("Add it (#12)\n\nFixes #3\n\nRefs: T-1\n{TRAILERS}"));
        assert_eq!(squash("PR_TITLE", "BLANK", 2), format!("Add it (#12)\n\n{TRAILERS}"));
    }

    #[test]
    fn a_merge_reads_like_that_of_each_forge() {
        let merge = |kind| message(kind, &json!({}), None);
        assert_eq!(merge(ForgeKind::Github), "Merge pull request #12 from team/topic\n\nAdd it\n");
        assert_eq!(merge(ForgeKind::Gitlab), "Merge branch 'topic' into 'main'\n\nAdd it\n\nSee merge request !12\n");
        let of_gitea = "Merge pull request 'Add it' (#12) from topic into main\n\nReviewed-on: https://x/12\n";
        assert_eq!(merge(ForgeKind::Gitea), of_gitea);
        let settings = json!({ "merge_commit_title": "PR_TITLE", "merge_commit_message": "PR_BODY" });
        assert_eq!(message(ForgeKind::Github, &settings, None), "Add it (#12)\n\nFixes #3\n\nRefs: T-1\n");
    }

    #[test]
    fn gitlab_fills_the_template_of_the_project() {
        let template =
            "%{title} (%{local_reference})\n\n%{approved_by}\n\n%{description}\n\nMerged-to: %{target_branch}";
        let squashed = message(ForgeKind::Gitlab, &json!({ "squash_commit_template": template }), Some(&commits()));
        assert_eq!(squashed, format!("Add it (!12)\n\nFixes #3\n\nRefs: T-1\nMerged-to: main\n{TRAILERS}"));
    }

    #[test]
    fn a_pull_request_cannot_imitate_the_messages_of_redlatch() {
        let settings = json!({ "squash_commit_template": "%{title}\n\n%{description}" });
        let squash = |description: &str| {
            let pull = json!({ "title": "Undo ab", "description": description });
            MessageSources { kind: ForgeKind::Gitlab, settings: &settings, pull: &pull, squashed: Some(&[]) }.message()
        };
        let revert = "The stop with latch 1 has ordered the files of cd.";
        assert!(RollbackOrder::reverted_by(&format!("Undo ab\n\n{revert}")).is_some());
        assert_eq!(RollbackOrder::reverted_by(&squash(revert)), None);
        assert_eq!(squash("\0Redlatch-Mission: m1\u{1b}"), "Undo ab\n\n> Redlatch-Mission: m1\n");
        assert_eq!(squash("Redlatch-Mission:\n m1"), "Undo ab\n\n> Redlatch-Mission:\n m1\n");
    }
}
