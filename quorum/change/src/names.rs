//! Recognizes names that some operating system treats as git's own folder.

/// Whether Linux, Windows or macOS would treat a name as `.git`. Like git's own test, this one allows for letter case,
/// trailing blanks and dots, NTFS streams and short names, characters that HFS+ ignores, and backslashes as separators.
pub(super) fn is_git_folder(name: &[u8]) -> bool {
    let text = String::from_utf8_lossy(name);
    let text: String = text.chars().filter(|it| !is_ignored(*it)).collect();
    text.split('\\').any(|part| {
        let (name, _stream) = part.split_once(':').unwrap_or((part, ""));
        let name = name.trim_end_matches(['.', ' ']).to_ascii_lowercase();
        matches!(name.as_str(), ".git" | "git~1")
    })
}

/// Characters that HFS+ ignores when it compares names.
fn is_ignored(character: char) -> bool {
    matches!(
        character,
        '\u{200c}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{206a}'..='\u{206f}'
            | '\u{feff}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_every_spelling_of_gits_own_folder() {
        for name in [
            ".git",
            ".GiT",
            ".git ",
            ".git. .",
            ".git::$INDEX_ALLOCATION",
            ".git .:stream",
            "git~1",
            "GIT~1.",
            ".g\u{200c}it",
            "\u{feff}.git\u{206f}",
            "a\\.git\\hooks",
        ] {
            assert!(is_git_folder(name.as_bytes()), "{name:?}");
        }
        for name in [".github", ".gitignore", "git", ".git-x", "a.git", "git~2", "x:.git", ""] {
            assert!(!is_git_folder(name.as_bytes()), "{name:?}");
        }
    }
}
