//! Takes the files of a build out of the sandbox, for a runner's build and for the agent's own.
//!
//! The build command is not trusted. So a script in the sandbox packs the built files into one output file, each as
//! `PATH \0 SIZE \0 CONTENT`, and the builder unpacks and hashes them outside the sandbox.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Component, Path, PathBuf};

use redlatch_base::file::{self, Access, FileError};
use redlatch_types::limits::RELEASE_LISTED_MAX;
use redlatch_types::records::{BuildRecipe, Text};

use crate::failure::Failure;
use crate::services::attest::BuildOutput;
use crate::services::attest::isolated::Workspace;

/// Most files in the output. This is more than a release may list, because a file appears once for each pattern that
/// matches it.
const ENTRIES_MAX: usize = 4 * RELEASE_LISTED_MAX;
/// Most bytes of a path or a size in the output.
const FIELD_BYTES_MAX: u64 = 2_048;

/// The file into which the build in this workspace packs its files.
pub(super) fn output_of(workspace: &Workspace<'_>) -> PathBuf {
    workspace.folder.path().join("output")
}

/// Makes the command of this workspace the build of `version`, and creates its empty output.
pub(super) fn prepare(workspace: &mut Workspace<'_>, build: &BuildRecipe, version: &Text) -> Result<(), Failure> {
    let output = output_of(workspace);
    file::create_file(&output, b"", Access::Private)?;
    let commit = workspace.commit().to_string();
    let time = workspace.git().line(&["log", "-1", "--format=%ct", commit.as_str()])?;
    let variables = [("REDLATCH_VERSION", version.to_string()), ("SOURCE_DATE_EPOCH", time)];
    let variables = variables.map(|(name, value)| (name.to_owned(), value)).into();
    workspace.build = Some(BuildOutput { file: output, script: packing_script(build), variables });
    Ok(())
}

/// Writes the files of a build's `output` below `root`.
pub(super) fn extract(output: &Path, root: &Path) -> Result<(), Failure> {
    let packed = BufReader::new(File::open(output).map_err(FileError::io("read", output))?);
    unpack(packed, root).map_err(|error| Failure::usage(format!("cannot read the files of the build: {error}")))
}

/// The shell script that packs the brief's files into the output, each as path, size and content. The paths are quoted
/// so that the shell expands only `*` and `?`.
fn packing_script(build: &BuildRecipe) -> String {
    let quoted =
        |path: &Text| format!("'{}'", path.as_str().replace('\'', r"'\''").replace('*', "'*'").replace('?', "'?'"));
    let paths = Vec::from_iter(build.paths().map(quoted)).join(" ");
    format!(
        r#"for it in {paths}; do
    [ ! -f "$it" ] || {{ printf '%s\000' "$it" "$(wc -c <"$it")" && cat <"$it"; }} || exit
done >"$REDLATCH_OUTPUT" && echo 'redlatch: the command has passed'"#
    )
}

/// Reads a path or a size, which ends with a zero byte.
fn read_field(packed: &mut impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    packed.take(FIELD_BYTES_MAX).read_until(0, &mut bytes)?;
    if bytes.pop() != Some(0) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}

/// Unpacks the output of `packing_script`. The output is untrusted, so this writes only plain files, and only below
/// `root`.
fn unpack(mut packed: impl BufRead, root: &Path) -> io::Result<()> {
    for _ in 0..=ENTRIES_MAX {
        if packed.fill_buf()?.is_empty() {
            return Ok(());
        }
        let name = read_field(&mut packed)?;
        if name.is_empty() || !Path::new(&name).components().all(|it| matches!(it, Component::Normal(_))) {
            return Err(io::Error::other("a path leaves the checkout"));
        }
        let path = root.join(name);
        let bytes = read_field(&mut packed)?.trim().parse::<u64>().map_err(io::Error::other)?;
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        if io::copy(&mut packed.by_ref().take(bytes), &mut File::create(path)?)? != bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Err(io::Error::other(format!("the brief matches more than {ENTRIES_MAX} files")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_the_matching_files_whatever_their_folder_is_called() {
        let folder = tempfile::tempdir().unwrap();
        let [tree, output, copy] = ["it's $HOME", "output", "copy"].map(|it| folder.path().join(it));
        fs::create_dir(&tree).unwrap();
        for name in ["a.tar", "b.txt"] {
            fs::write(tree.join(name), "x\0y").unwrap();
        }
        let [command, pattern, sbom, rollback_plan] = ["", "it's $HOME/*.t?r", "none", "none"].map(Text::lossy);
        let script =
            packing_script(&BuildRecipe { command, artifacts: vec![pattern], sbom, rollback_plan, builders: 1 });
        let mut shell = std::process::Command::new("/bin/sh");
        shell.args(["-c", &script]).current_dir(&folder).env("REDLATCH_OUTPUT", &output);
        assert!(shell.output().unwrap().status.success());
        unpack(&fs::read(output).unwrap()[..], &copy).unwrap();
        assert_eq!(fs::read(copy.join("it's $HOME/a.tar")).unwrap(), b"x\0y");
        assert!(!copy.join("it's $HOME/b.txt").exists());
    }

    #[test]
    fn refuses_an_output_that_leaves_its_folder_is_cut_or_has_too_many_files() {
        let folder = tempfile::tempdir().unwrap();
        let outside = folder.path().join("outside");
        let (absolute, many) = (format!("{}|1|x", outside.display()), "a|1|x".repeat(ENTRIES_MAX + 2));
        for packed in ["../outside|1|x", &absolute, "a|2|x", "a|x|", "a", &many] {
            assert!(unpack(packed.replace('|', "\0").as_bytes(), &folder.path().join("copy")).is_err(), "{packed}");
        }
        assert!(!outside.exists());
    }
}
