//! Checks the form of a step's target: the git branch on which the step lands, or the URL, ref or file that a runner
//! reads for it. The checks run when a step is proposed, and again before a runner reads.
//!
//! A target is refused if no runner or git gate could ever prove it, or if people and runners would understand it
//! differently. The second case matters most when the step expects `absent`: a runner takes `*.log` for the name of one
//! file, and would always find that file absent.

use std::net::Ipv4Addr;

use redlatch_base::text::pasted_id;
use redlatch_base::transport::HttpService;
use redlatch_gate::push::BRANCHES;
use redlatch_link::spelling::{pattern_flaw, ref_name_flaw};
use redlatch_types::records::Contract;

use super::brief::url_host;
use super::target::ABSENT;
use crate::escape;
use crate::failure::Failure;

/// Refuses a ref that no gate moves.
pub(super) fn check_landing(reference: &str) -> Result<(), Failure> {
    let is_branch = reference
        .strip_prefix(BRANCHES)
        .is_some_and(|name| name != "HEAD" && !name.split('/').any(|it| pasted_id(it).is_some()));
    if is_branch && is_ref(reference) {
        return Ok(());
    }
    let text = format!("no git gate lands on {}", escape::value(reference));
    Err(Failure::usage(text).hint("name one branch, such as main or refs/heads/main"))
}

/// Refuses a git branch or a path pattern that is spelled so that it can never match. This is only for new steps: a
/// step that is already proposed is not checked again.
pub(super) fn check_spelling(land: Option<&str>, paths: &[String]) -> Result<(), Failure> {
    let land_flaw = land.and_then(|branch| Some(format!("land: {}", ref_name_flaw(branch.trim())?)));
    let path_flaw = |path: &String| Some(format!("paths: {}", pattern_flaw(path.trim())?));
    let flaw = land_flaw.or_else(|| paths.iter().find_map(path_flaw));
    flaw.map_or(Ok(()), |it| Err(Failure::usage(it)))
}

/// Refuses a readback that cannot give the expected value. Also refuses a target that a runner would find `absent` only
/// because it reads the name differently than people do.
pub(super) fn check_readback(contract: &Contract) -> Result<(), Failure> {
    let target = contract.target.as_str();
    let expected = contract.expected.as_str();
    let fault = match url_host(target) {
        Some(host) => url_fault(contract, &host),
        None if target.starts_with("refs/") => ref_fault(target, expected),
        None => file_fault(target, expected == ABSENT).map(str::to_owned),
    };
    let Some(hint) = fault else {
        return Ok(());
    };
    Err(Failure::usage(format!("a runner cannot read {}", escape::value(target))).hint(hint))
}

/// Whether git accepts the name for a ref: see git-check-ref-format(1).
fn is_ref(name: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && !part.starts_with('.') && !part.ends_with(".lock");
    name.split('/').all(is_part)
        && !name.contains([' ', '~', '^', ':', '?', '*', '[', '\\'])
        && !name.contains("..")
        && !name.contains("@{")
        && !name.ends_with('.')
}

/// Why the contract's URL cannot be a target, as a hint for the user. `None` if the URL is fine. `ref_fault` and
/// `file_fault` do the same for refs and files.
fn url_fault(contract: &Contract, host: &str) -> Option<String> {
    let url = contract.target.as_str();
    if host != contract.place.as_str() {
        return Some(format!("the place of a URL is its host: use {host}"));
    }
    let unusable =
        if url.starts_with("http://") { HttpService::local(url).err() } else { HttpService::parse_url(url).err() };
    if let Some(reason) = unusable {
        return Some(format!("{reason}: name an https URL without a login"));
    }
    let path = url.split(['?', '#']).next().unwrap_or(url);
    let plain = path.to_ascii_lowercase().replace("%2e", ".");
    let goes_up = plain.contains('\\') || plain.split('/').any(|it| it == "..");
    let is_pattern = contract.expected.as_str() == ABSENT && path.contains(['*', '{', '$']);
    (goes_up || is_pattern).then(|| "name one page, without .. and without a pattern".to_owned())
}

fn ref_fault(reference: &str, expected: &str) -> Option<String> {
    // Only a branch or tag can be proven absent. A server may hide other refs, and a misspelt namespace is always
    // empty.
    let is_branch_or_tag = reference.starts_with(BRANCHES) || reference.starts_with("refs/tags/");
    let hint = if !is_ref(reference) || reference.contains(['$', '{']) {
        "name one ref, such as refs/heads/main, and no pattern or folder of refs"
    } else if expected == ABSENT && !is_branch_or_tag {
        "only a ref below refs/heads/ or refs/tags/ can be proven absent"
    } else if expected != ABSENT && pasted_id(expected).is_none() {
        "a ref gives the full id of its commit: expect that id, or absent"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

fn file_fault(path: &str, must_be_absent: bool) -> Option<&'static str> {
    let needs_shell_expansion = path.starts_with('~') || path.contains(['$', '*', '?']);
    let is_pattern = must_be_absent && path.contains(['[', '{', '\\', '`']);
    let is_folder = path == "." || (path.ends_with('/') && !must_be_absent);
    if needs_shell_expansion || is_pattern || is_folder || path.contains(":/") {
        return Some("name an http or https URL, a ref, or the plain path of one file");
    }
    if path.split('/').any(|it| it == "..") {
        return Some("name a file below the runner's folder, without ..");
    }
    let is_explicit = path.starts_with("./") || path.starts_with('/');
    let is_plain = path.chars().all(|character| character.is_alphanumeric() || "._-+/".contains(character));
    let is_ambiguous = !is_plain || is_like_an_address(path);
    (must_be_absent && !is_explicit && is_ambiguous)
        .then_some("begin a URL with https:// and a ref with refs/; if this is the name of a file, begin it with ./")
}

/// Whether a path begins like a URL without a scheme, or like the short name of a ref.
fn is_like_an_address(path: &str) -> bool {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let is_domain = first
        .rsplit_once('.')
        .is_some_and(|(name, top)| !name.is_empty() && top.len() > 1 && top.chars().all(char::is_alphabetic));
    let is_common_prefix = ["localhost", "origin", "heads", "tags"].contains(&first);
    if first.starts_with("www.") || first.parse::<Ipv4Addr>().is_ok() {
        return true;
    }
    !rest.is_empty() && (is_domain || is_common_prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_new_step_whose_branch_or_paths_can_never_match() {
        let fault = |land, path: &str| check_spelling(Some(land), &[path.to_owned()]).err().map(|it| it.text);
        assert_eq!(fault("main", "./src/"), None);
        assert!(fault("origin/main", "src").is_some_and(|it| it.ends_with("write \"main\"")));
        assert!(fault("main", "src\\a").is_some_and(|it| it.ends_with("write \"src/a\"")));
    }
}
