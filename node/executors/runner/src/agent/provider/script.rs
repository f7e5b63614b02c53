//! The shell script that wraps a worker's or reviewer's program in the sandbox, and the parser of the script's output.
//!
//! For a worker, the script also turns the program's changes into a patch. Git then applies the project's
//! `.gitattributes`, which can start filters, so this must happen inside the sandbox.
//!
//! A commit can have files that these attributes would change, and such changes must stay out of the patch. So the
//! script applies the attributes to all files once before and once after the program, and takes only the difference.
//! A step's setup runs before the first time, so its changes stay out of the patch too.

use crate::agent::reply::REPLY_BYTES_MAX;

/// The script. Its output begins with the program's answer and a zero byte. For a worker, the contents of new Git LFS
/// files follow, each after a line with its size. The patch comes last.
///
/// If `REDLATCH_END` names a file, the script kills the program once that file exists. In this mode the script writes
/// its output even if the program fails, and then exits with the program's code.
///
/// The shell variables `start`, `before` and `after` are git trees: the files at the start, and the files with the
/// attributes applied, before and after the program. `known` lists the earlier Git LFS objects.
pub(super) const SCRIPT: &str = r#"own=$PWD/.git/redlatch
export REDLATCH_PROMPT="$own/prompt.md" REDLATCH_PACKET="$own/packet.json" REDLATCH_RESULT="$HOME/result.json"
printf '[filter "lfs"]\nprocess = git-lfs filter-process\nrequired\n[lfs]\nskipDownloadErrors\n[core]\nsafecrlf = false\n' >>.git/config || exit
normalised() { index=$(git write-tree) && git read-tree "$index" && git add -u && git write-tree; }
set_up() {
    [ -n "$REDLATCH_SETUP" ] || return 0
    /bin/sh -c "$REDLATCH_SETUP" </dev/null || {
        echo "redlatch: the setup has ended with status $?"
        [ "$start" != "$(git rev-parse "$REDLATCH_BASE^{tree}")" ] || return
    }
    git add -A
}
if [ "$REDLATCH_ROLE" = worker ]; then
    start=$(git write-tree) && set_up && before=$(normalised) && git read-tree "$start" && known=$(find .git -path '.git/lfs/objects/*') || exit
    git update-index -q --refresh >/dev/null
fi
watch='( while sleep 1 && kill -0 $$; do [ ! -e "$REDLATCH_END" ] || kill -KILL $$; done & ) >/dev/null 2>&1'
if [ -z "$REDLATCH_END" ]; then
    /bin/sh -c "$REDLATCH_COMMAND" <"$REDLATCH_PROMPT" || exit
else
    /bin/sh -c "$watch"'; exec /bin/sh -c "$REDLATCH_COMMAND"' <"$REDLATCH_PROMPT" || { trap "exit $?" EXIT; exec 2>/dev/null; }
fi
exec >"$REDLATCH_OUTPUT"
[ ! -f "$REDLATCH_RESULT" ] || head -c 65537 "$REDLATCH_RESULT" | tr '\000' '?'
printf '\000'
[ "$REDLATCH_ROLE" = worker ] || exit 0
git add -A && after=$(normalised) && changes=$(git diff-tree -r --ignore-submodules=none "$before" "$after") && git read-tree "$start" || exit
printf '%s\n' "$changes" | LC_ALL=C sed -nE 's/^:[0-7]+ ([0-7]+) [0-9a-f]+ ([0-9a-f]+) [A-Z]/\1 \2/p' | git update-index --index-info || exit
for id in $(git diff-index --cached -p --text "$REDLATCH_BASE" -- | sed -nE 's/^\+oid sha256:([0-9a-f]{64})$/\1/p' | sort -u); do
    case $known in *"$id"*) continue ;; esac
    for file in .git/lfs/objects/*/*/"$id"; do
        [ ! -f "$file" ] || { wc -c <"$file" && cat "$file"; } || exit
    done
done
git diff-index --cached --binary "$REDLATCH_BASE" --"#;
// The script's `head -c` takes one byte more than a reply may have.
const _: () = assert!(REPLY_BYTES_MAX + 1 == 65537);

pub(super) struct ScriptOutput<'a> {
    pub(super) reply: &'a [u8],
    pub(super) lfs_contents: Vec<Vec<u8>>,
    pub(super) patch: &'a [u8],
}

/// Splits the script's output into its parts. Returns `None` if the content of a Git LFS file is incomplete.
pub(super) fn split(output: &[u8]) -> Option<ScriptOutput<'_>> {
    let mut parts = output.splitn(2, |it| *it == 0);
    let reply = parts.next()?;
    let mut rest = parts.next().unwrap_or_default();
    let mut lfs_contents = Vec::new();
    while rest.first().is_some_and(u8::is_ascii_digit) {
        let line_end = rest.iter().position(|it| *it == b'\n')?;
        let size: usize = str::from_utf8(&rest[..line_end]).ok()?.parse().ok()?;
        let (content, after) = rest[line_end + 1..].split_at_checked(size)?;
        lfs_contents.push(content.to_vec());
        rest = after;
    }
    Some(ScriptOutput { reply, lfs_contents, patch: rest })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    /// `old.txt` and `raw.bin` are older than the attributes, so git would change them.
    const PROJECT: &str = r#"git init -q . && mkdir .git/redlatch && : >.git/redlatch/prompt.md
        printf 'old\r\n' >old.txt; echo raw >raw.bin; printf 'a\r\n' >notes.md; echo a >file; git add -A
        printf '*.bin filter=lfs -text\n*.txt text\n' >.gitattributes; echo known >known.bin
        git -c filter.lfs.process='git-lfs filter-process' add .gitattributes known.bin
        git -c user.name=a -c user.email=a@b commit -qm base; export REDLATCH_BASE=$(git rev-parse HEAD)"#;

    /// Runs a worker's command. Returns the patch, and the new content of Git LFS.
    fn work(prepare: &str, command: &str) -> (String, Vec<Vec<u8>>) {
        work_with_code(prepare, command, 0)
    }

    fn work_with_code(prepare: &str, command: &str, code: i32) -> (String, Vec<Vec<u8>>) {
        let home = tempfile::tempdir().expect("a folder");
        let (tree, output) = (home.path().join("tree"), home.path().join("output"));
        fs::create_dir(&tree).expect("a folder");
        let ended = Command::new("/bin/sh")
            .args(["-c", &format!("{PROJECT}\n{prepare}\n{SCRIPT}")])
            .current_dir(&tree)
            .envs([("HOME", home.path()), ("REDLATCH_OUTPUT", &output)])
            .envs([("GIT_CONFIG_NOSYSTEM", "1"), ("REDLATCH_ROLE", "worker"), ("REDLATCH_COMMAND", command)])
            .output()
            .expect("a shell");
        assert_eq!(ended.status.code(), Some(code), "{ended:?}");
        let output = fs::read(output).expect("an output");
        let parts = split(&output).expect("its parts");
        (String::from_utf8_lossy(parts.patch).into_owned(), parts.lfs_contents)
    }

    fn paths(patch: &str) -> Vec<&str> {
        patch.lines().filter_map(|it| it.strip_prefix("diff --git a/")?.split(' ').next()).collect()
    }

    #[test]
    fn normalises_the_files_of_a_worker_and_leaves_the_others() {
        let (patch, contents) =
            work("", r"printf 'new\r\n' >new.txt; printf 'a\0b' >new.bin; mv known.bin moved.bin; git add -A");
        assert_eq!(paths(&patch), ["known.bin", "moved.bin", "new.bin", "new.txt"]);
        assert!(patch.ends_with("+new\n") && patch.contains("+size 3\n"), "{patch}");
        assert_eq!(contents, [b"a\0b"]);
        assert_eq!(work("", "true"), (String::new(), Vec::new()));
    }

    #[test]
    fn applies_new_attributes_to_old_files() {
        let (patch, _) = work("", "echo '*.md text' >>.gitattributes");
        assert_eq!(paths(&patch), [".gitattributes", "notes.md"]);
    }

    #[test]
    fn keeps_the_previous_attempt_and_replaces_a_file_by_a_folder() {
        let (patch, _) = work("echo b >earlier; git add earlier", "rm file; mkdir file; echo c >file/inner");
        assert_eq!(paths(&patch), ["earlier", "file", "file/inner"]);
    }

    #[test]
    fn a_worker_can_repair_a_previous_attempt_that_breaks_the_setup() {
        let (patch, _) = work("echo b >earlier; git add earlier; REDLATCH_SETUP='touch tool; false'", "cp tool new");
        assert_eq!(paths(&patch), ["earlier", "new"]);
    }

    #[test]
    fn a_program_that_a_limit_ends_leaves_its_change_and_its_exit_code() {
        for (rest, code) in [("true", 0), ("exit 75", 75), ("touch $REDLATCH_END; exec sleep 600", 137)] {
            let (patch, _) = work_with_code("export REDLATCH_END=$HOME/end", &format!("echo a >half; {rest}"), code);
            assert_eq!(paths(&patch), ["half"], "{rest}");
        }
    }

    #[test]
    fn refuses_a_cut_content() {
        assert!(split(b"{}\x009\ncut").is_none());
    }
}
