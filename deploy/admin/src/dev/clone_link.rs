//! Links a development organism and the user's clone, in both directions.
//!
//! The clone's git configuration records the organism's folder, so that commands in the clone need no `--dir`. The
//! organism's file `made-for` records the clone, so that `redlatch dev` can refuse another `--repo`.

use std::path::Path;

use redlatch_client::escape;
use redlatch_client::git::Git;
use redlatch_client::recorded::{CloneRecord, KnownOrganisms};

/// The file that says which repository an organism was made for.
pub(super) const REPO_FILE: &str = "made-for";

/// The clone that `--repo` names. `None` for a URL and for a bare repository.
fn clone_of(repo: &str) -> Option<CloneRecord> {
    let top = Git::in_folder(Path::new(repo)).line(&["rev-parse", "--show-toplevel"]).ok()?;
    CloneRecord::around(Path::new(&top))
}

/// Records the organism in the clone that `--repo` names. Returns a note for the user, or `None` if nothing needed
/// to be recorded. If the clone cannot be written, the note is a warning, because the organism can run anyway.
pub(super) fn write(repo: &str, organism: &Path) -> Option<String> {
    let clone = clone_of(repo).filter(|clone| clone.folder().is_none() || !finds_organism(clone, organism))?;
    let earlier = clone.folder();
    if let Err(failure) = clone.write(organism) {
        let cause = escape::line(&failure.text);
        return Some(format!("warning: cannot record the organism in your clone, so commands need --dir: {cause}"));
    }
    let shown = |folder: &Path| escape::line(&folder.to_string_lossy());
    let folder = clone.folder()?;
    let note = format!("commands in your clone now use the organism in {}", shown(&folder));
    match earlier.filter(|it| *it != folder) {
        None => Some(format!("{note} (git config redlatch.dir)")),
        Some(earlier) => Some(format!("{note}; the earlier one needs --dir {}", shown(&earlier))),
    }
}

/// Adds the organism to this account's list of known organisms, so that other clones find it too. `repository` is the
/// repository's name in the organism. Returns a warning if the list cannot be written.
pub(super) fn add_to_known_organisms(organism: &Path, repository: &str) -> Option<String> {
    let copy = organism.join(format!("repositories/{repository}.git"));
    let failure = KnownOrganisms::of_account()?.add(organism, &made_for(organism)?, &copy).err()?;
    Some(format!("warning: commands in other clones of your repository need --dir: {}", escape::line(&failure.text)))
}

/// Whether the clone of `--repo`, or else the current clone, finds this organism.
pub(super) fn is_recorded(repo: Option<&str>, organism: &Path) -> bool {
    clone_of(repo.unwrap_or(".")).is_some_and(|it| finds_organism(&it, organism))
}

fn finds_organism(clone: &CloneRecord, organism: &Path) -> bool {
    matches!((clone.organism(), organism.canonicalize()), (Some(Ok(recorded)), Ok(folder)) if recorded == folder)
}

/// The path or URL of the repository that an organism was made for. `None` if the organism was made without `--repo`,
/// or by an earlier release, which did not write the file.
pub(super) fn made_for(organism: &Path) -> Option<String> {
    std::fs::read_to_string(organism.join(REPO_FILE)).ok()
}

/// Whether the organism is made for this clone or URL.
pub(super) fn is_made_for(organism: &Path, repo: &str) -> bool {
    if let Some(recorded_repo) = made_for(organism) {
        return identity(repo) == recorded_repo || is_recorded(Some(repo), organism);
    }
    // Without the file `made-for`, the organism's copy of the repository must contain the clone's first commit. If that
    // commit cannot be read, as for a URL, assume a match.
    let Ok(root) = Git::in_folder(Path::new(repo)).line(&["rev-list", "-1", "--max-parents=0", "HEAD"]) else {
        return true;
    };
    let mut copies = std::fs::read_dir(organism.join("repositories")).into_iter().flatten().flatten();
    copies.any(|copy| Git::in_folder(&copy.path()).run(&["cat-file", "-e", &root]).is_ok())
}

/// A text that identifies a repository. For a clone, it is the same path from all its folders and worktrees. For a URL,
/// it is the URL.
pub(super) fn identity(repo: &str) -> String {
    let folder = Git::in_folder(Path::new(repo)).line(&["rev-parse", "--path-format=absolute", "--git-common-dir"]);
    let folder = folder.as_deref().unwrap_or(repo);
    folder.strip_suffix("/.git").unwrap_or(folder).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_organism_is_recorded_and_the_note_names_the_earlier_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let [first, second] = ["first", "second"].map(|name| {
            let organism = folder.path().join(name);
            std::fs::create_dir(&organism).expect("writable");
            std::fs::write(organism.join("genesis.cbor"), name).expect("writable");
            organism
        });
        let init = |options: &[&str]| {
            Git::in_folder(folder.path())
                .run(&[&["init", "-q", "--template="][..], options].concat())
                .expect("created");
            folder.path().join(options[0]).display().to_string()
        };
        let (clone, bare) = (init(&["clone"]), init(&["clone/bare.git", "--bare"]));
        assert_eq!(write(&bare, &first), None);
        assert!(!is_recorded(Some(&clone), &first));

        assert!(write(&clone, &first).is_some_and(|it| it.ends_with("first (git config redlatch.dir)")));
        // Git cannot write its configuration while this file exists.
        let lock = folder.path().join("clone/.git/config.lock");
        std::fs::write(&lock, "").expect("writable");
        assert_eq!(write(&clone, &first), None);
        assert!(write(&clone, &second).is_some_and(|it| it.starts_with("warning: cannot record")));
        std::fs::remove_file(lock).expect("removed");

        let note = write(&clone, &second).expect("a note");
        assert!(note.contains("second; the earlier one needs --dir") && note.ends_with("first"), "{note}");
        assert!(is_recorded(Some(&clone), &second) && !is_recorded(Some(&clone), &first));
    }
}
