//! Finds the development organism that belongs to a git clone, so that commands in the clone need no `--dir`.
//!
//! `redlatch dev` records the organism in two keys of the clone's local git configuration. Git never copies that file,
//! so the author of a repository cannot choose the organism for those who clone it. Linked worktrees share the file.
//! A clone without these keys is looked up in the account's [`KnownOrganisms`].

mod known;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use redlatch_base::{config, file};

use crate::failure::Failure;
use crate::git::Git;
use crate::{environment, escape};

pub use known::KnownOrganisms;

/// The key for the absolute path of the organism's folder.
const FOLDER_KEY: &str = "redlatch.dir";
/// The key for the digest of the organism's genesis file.
const GENESIS_KEY: &str = "redlatch.genesis";
const GENESIS_FILE: &str = "genesis.cbor";

/// Whether an environment variable selects an organism. Such a variable overrides the record. `REDLATCH_GENESIS` is
/// included because a client can be configured with variables alone, without a folder or a file.
pub fn is_configured_by_variable() -> bool {
    ["REDLATCH_DIR", config::ENV_FILE, "REDLATCH_GENESIS"].into_iter().any(|name| environment::variable(name).is_some())
}

/// The folder of a development organism that has one file for each attached agent.
pub const ATTACHED: &str = "attached";

/// The names of the agents that `redlatch attach` has added to the development organism in this folder, ascending.
pub fn attached_agents(organism: &Path) -> Vec<String> {
    let files = std::fs::read_dir(organism.join(ATTACHED)).into_iter().flatten().flatten();
    let mut names = Vec::from_iter(files.filter_map(|it| it.file_name().into_string().ok()));
    names.sort();
    names
}

/// The local configuration of a clone.
pub struct CloneRecord(Git);

impl CloneRecord {
    /// The clone that contains this folder. `None` outside a clone, and in the clone of another user.
    ///
    /// Git's own search would also accept a tracked folder that looks like a bare repository, with its configuration.
    /// Git never checks out the name `.git`, so this search accepts only that name.
    pub fn around(folder: &Path) -> Option<CloneRecord> {
        let folder = folder.canonicalize().ok()?;
        let (top, entry) =
            folder.ancestors().find_map(|ancestor| Some((ancestor, ancestor.join(".git").symlink_metadata().ok()?)))?;
        let is_own = entry.uid() == rustix::process::geteuid().as_raw();
        is_own.then(|| CloneRecord(Git::in_folder(top).with("GIT_DIR", ".git")))
    }

    /// The folder in the record. Does not check that the folder still contains the organism.
    pub fn folder(&self) -> Option<PathBuf> {
        folder_in(&self.settings())
    }

    /// The folder of the recorded organism. Without a record, the folder of the known organism that matches the clone's
    /// `origin`. `None` if there is no such organism either.
    ///
    /// # Errors
    /// [`Failure`] if the recorded folder contains no organism any more, or a different one. Also if several known
    /// organisms match the origin.
    pub fn organism(&self) -> Option<Result<PathBuf, Failure>> {
        self.organism_among(KnownOrganisms::of_account().as_ref())
    }

    fn organism_among(&self, known: Option<&KnownOrganisms>) -> Option<Result<PathBuf, Failure>> {
        let settings = self.settings();
        if value_in(&settings, FOLDER_KEY).is_none() {
            let origin = std::str::from_utf8(value_in(&settings, "remote.origin.url")?).ok()?;
            return known?.find(&self.0, origin);
        }
        let folder = folder_in(&settings)?;
        let flaw = match file::digest_file(&folder.join(GENESIS_FILE)) {
            Ok(genesis) if value_in(&settings, GENESIS_KEY) == Some(genesis.to_string().as_bytes()) => {
                return Some(Ok(folder));
            }
            Ok(_) => "that folder now has another organism",
            Err(_) => "that organism is gone",
        };
        let text = format!("this clone uses the organism in {}, but {flaw}", escape::line(&folder.to_string_lossy()));
        let hint = "run redlatch dev DIR --repo . again, or pass --dir or --config; \
                    git config --remove-section redlatch removes the record";
        Some(Err(Failure::usage(text).hint(hint)))
    }

    /// Records that the clone uses the organism in the folder `organism`. Replaces an earlier record.
    pub fn write(&self, organism: &Path) -> Result<(), Failure> {
        let folder = organism.canonicalize().map_err(file::FileError::io("find", organism))?;
        let genesis = file::digest_file(&folder.join(GENESIS_FILE))?.to_string();
        for (key, value) in [(GENESIS_KEY, OsStr::new(&genesis)), (FOLDER_KEY, folder.as_os_str())] {
            let options = ["config", "--local", "--replace-all", key].map(OsStr::new);
            self.0.run(&[&options[..], &[value]].concat())?;
        }
        Ok(())
    }

    /// Reads the record's keys and the URL of `origin` with one call of git. In the result, each setting consists of
    /// its key, a line feed, its value and a zero byte.
    fn settings(&self) -> Vec<u8> {
        let list =
            ["config", "--local", "--no-includes", "--null", "--get-regexp", r"^redlatch\.|^remote\.origin\.url$"];
        self.0.run(&list).unwrap_or_default()
    }
}

/// The last value of a key, which is the one that git uses.
fn value_in<'a>(settings: &'a [u8], key: &str) -> Option<&'a [u8]> {
    settings.rsplit(|it| *it == 0).find_map(|setting| setting.strip_prefix(key.as_bytes())?.strip_prefix(b"\n"))
}

/// The recorded folder. `None` if the key is missing, or if its path is not absolute.
fn folder_in(settings: &[u8]) -> Option<PathBuf> {
    Some(PathBuf::from(OsStr::from_bytes(value_in(settings, FOLDER_KEY)?))).filter(|it| it.is_absolute())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// A folder with the clone `clone`, which records the organism `organism`.
    struct Scene {
        _temporary: tempfile::TempDir,
        root: PathBuf,
    }

    impl Scene {
        fn new() -> Scene {
            let temporary = tempfile::tempdir().expect("a folder");
            let scene = Scene { root: temporary.path().canonicalize().expect("a path"), _temporary: temporary };
            scene.git("init -q --template= clone");
            scene.git("-C clone -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m first");
            scene.record(&scene.found("organism", "first"));
            scene
        }

        fn git(&self, line: &str) {
            Git::in_folder(&self.root).run(&Vec::from_iter(line.split(' '))).expect(line);
        }

        fn found(&self, name: &str, genesis: &str) -> PathBuf {
            let folder = self.root.join(name);
            file::create_private_folder(&folder).expect("writable");
            fs::write(folder.join(GENESIS_FILE), genesis).expect("writable");
            folder
        }

        fn record(&self, organism: &Path) {
            CloneRecord::around(&self.root.join("clone")).expect("a clone").write(organism).expect("recorded");
        }

        fn organism_from(&self, folder: &str) -> Option<Result<PathBuf, Failure>> {
            CloneRecord::around(&self.root.join(folder)).expect("a clone").organism_among(Some(&self.known()))
        }

        fn known(&self) -> KnownOrganisms {
            KnownOrganisms(self.root.join("known"))
        }

        /// Lists an organism for `clone`, with the protected copy `NAME/copy.git`.
        fn list(&self, name: &str) -> PathBuf {
            let organism = self.found(name, "first");
            self.git(&format!("clone -q --bare --template= clone {name}/copy.git"));
            let repo = self.root.join("clone").display().to_string();
            self.known().add(&organism, &repo, &organism.join("copy.git")).expect("listed");
            organism
        }
    }

    #[test]
    fn another_clone_finds_the_organism_by_its_origin_and_its_history() {
        let scene = Scene::new();
        scene.git("-C clone remote add origin https://anna:secret@Example.org/team/app.git");
        let organism = scene.list("organism");
        scene.git("clone -q --template= clone second");
        scene.git("clone -q --template= organism/copy.git third");
        scene.git("-C second worktree add -q ../linked");
        for folder in ["second", "third", "linked"] {
            assert_eq!(scene.organism_from(folder), Some(Ok(organism.clone())), "{folder}");
        }
        scene.git("-C second remote set-url origin git@example.org:team/app");
        assert_eq!(scene.organism_from("second"), Some(Ok(organism)));

        scene.git("-C second remote set-url origin git@example.org:team/fork");
        scene.git("init -q --template= unrelated");
        scene.git("-C unrelated remote add origin ../clone");
        scene.git("-C third config redlatch.dir none");
        scene.git("-C clone config --remove-section redlatch");
        for folder in ["second", "unrelated", "third", "clone"] {
            assert_eq!(scene.organism_from(folder), None, "{folder}");
        }
    }

    #[test]
    fn another_clone_refuses_several_organisms_and_ignores_those_that_are_gone_or_open_to_others() {
        let scene = Scene::new();
        let [organism, other] = ["organism", "other"].map(|it| scene.list(it));
        scene.git("clone -q --template= clone second");
        let failure = scene.organism_from("second").expect("they fit").expect_err("several");
        assert!(failure.text.ends_with(&format!("{}, {}", organism.display(), other.display())), "{failure}");

        fs::remove_dir_all(other).expect("removed");
        for folder in [organism.clone(), scene.known().0] {
            assert_eq!(scene.organism_from("second"), Some(Ok(organism.clone())));
            fs::set_permissions(&folder, fs::Permissions::from_mode(0o770)).expect("changed");
            assert_eq!(scene.organism_from("second"), None);
            fs::set_permissions(&folder, fs::Permissions::from_mode(0o700)).expect("changed");
        }
        scene.found("organism", "replaced");
        assert_eq!(scene.organism_from("second"), None);
    }

    #[test]
    fn finds_the_organism_from_a_subfolder_and_from_a_linked_worktree() {
        let scene = Scene::new();
        fs::create_dir_all(scene.root.join("clone/src/deep")).expect("writable");
        scene.git("-C clone worktree add -q ../linked");
        for folder in ["clone", "clone/src/deep", "linked"] {
            assert_eq!(scene.organism_from(folder), Some(Ok(scene.root.join("organism"))), "{folder}");
        }
    }

    #[test]
    fn a_nested_clone_does_not_use_the_record_of_the_outer_clone() {
        let scene = Scene::new();
        scene.git("init -q --template= clone/nested");
        assert_eq!(scene.organism_from("clone/nested"), None);
    }

    #[test]
    fn a_moved_clone_keeps_its_record() {
        let scene = Scene::new();
        fs::rename(scene.root.join("clone"), scene.root.join("moved")).expect("moved");
        assert_eq!(scene.organism_from("moved"), Some(Ok(scene.root.join("organism"))));
    }

    #[test]
    fn a_cloned_repository_cannot_name_an_organism() {
        let scene = Scene::new();
        scene.git("clone -q --template= clone second");
        assert_eq!(scene.organism_from("second"), None);

        // A repository can track all files of a bare repository.
        scene.git("init -q --bare --template= second/tracked");
        fs::copy(scene.root.join("clone/.git/config"), scene.root.join("second/tracked/config")).expect("copied");
        assert_eq!(scene.organism_from("second/tracked"), None);
    }

    #[test]
    fn reports_an_organism_that_is_replaced_or_gone() {
        let scene = Scene::new();
        let flaw = || scene.organism_from("clone").expect("a record").expect_err("a flaw").text;
        let folder = scene.found("organism", "second");
        assert!(flaw().ends_with("organism, but that folder now has another organism"), "{}", flaw());
        fs::remove_dir_all(folder).expect("removed");
        assert!(flaw().ends_with("organism, but that organism is gone"), "{}", flaw());
    }

    #[test]
    fn a_new_record_replaces_the_earlier_one() {
        let scene = Scene::new();
        let other = scene.found("it's another # one", "second");
        scene.record(&other);
        assert_eq!(scene.organism_from("clone"), Some(Ok(other)));
    }
}
