//! Reads the sizes and contents of objects from one running `git cat-file`, instead of starting a process for each
//! call. `Git::run_with_input` tries this first, if the `Git` was made with `with_reader`.
//!
//! The process gets only full object ids, and an id determines its object. So no answer depends on a ref, and no answer
//! can be stale. The process also finds objects that have arrived or were repacked since its start. If an object is
//! missing or the process fails, the call starts its own git, which then gives the usual output.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_base::Ignore;

use super::{Git, ObjectId};

/// A call for more objects than this starts its own git, because each object costs a round trip to the running process.
const OBJECTS_MAX: usize = 128;

/// The process, which starts with the first call and ends on drop.
#[derive(Debug, Default)]
pub(super) struct ObjectReader(Mutex<Option<CatFileProcess>>);

#[derive(Debug)]
struct CatFileProcess {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Git {
    /// Returns a `Git` that reads objects through one long-running process. The process ends when the last clone of
    /// that `Git` is dropped. Until then it keeps deleted packs open, so a service must drop the `Git` from time to
    /// time.
    pub(crate) fn with_reader(self) -> Git {
        Git { reader: Some(Arc::default()), ..self }
    }

    /// Returns what git would print for these arguments and this input. `None` if the running process cannot serve the
    /// call, so that the caller must start git.
    pub(super) fn read_objects(&self, arguments: &[&str], input: &[u8]) -> Option<Vec<u8>> {
        let reader = self.reader.as_ref()?;
        let wants_contents = match arguments {
            ["cat-file", "--batch-check=%(objectsize)"] => false,
            ["cat-file", "--batch="] => true,
            _ => return None,
        };
        let names = str::from_utf8(input).ok()?.lines();
        let ids: Option<Vec<_>> = names.map(|name| Some(ObjectId::of_bytes(&hex::decode(name).ok()?)?.0)).collect();
        let ids = ids.filter(|it| it.len() <= OBJECTS_MAX)?;
        let mut idle_process = reader.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Take the process out, and put it back only after a success. After a failure, its unread bytes would be
        // mistaken for the next reply.
        let mut process = idle_process.take().or_else(|| CatFileProcess::start(self))?;
        let mut printed = Vec::new();
        for id in ids {
            process.print(&id, wants_contents, &mut printed)?;
        }
        *idle_process = Some(process);
        Some(printed)
    }
}

impl CatFileProcess {
    fn start(git: &Git) -> Option<CatFileProcess> {
        let mut command = git.command(&["cat-file", "--batch-command"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
        Some(CatFileProcess { input: child.stdin.take()?, output: BufReader::new(child.stdout.take()?), child })
    }

    /// Appends to `printed` the size of an object, or its content between two line feeds. `None` if the object is
    /// missing, or the process fails.
    fn print(&mut self, id: &ObjectId, wants_content: bool, printed: &mut Vec<u8>) -> Option<()> {
        let verb = if wants_content { "contents" } else { "info" };
        self.input.write_all(format!("{verb} {id}\n").as_bytes()).ok()?;
        let mut line = String::new();
        self.output.read_line(&mut line).ok()?;
        // The reply is `ID KIND SIZE`, or `ID missing`.
        let (_, size) = line.strip_prefix(&format!("{id} "))?.strip_suffix('\n')?.split_once(' ')?;
        let size: u64 = size.parse().ok()?;
        if !wants_content {
            printed.extend(format!("{size}\n").as_bytes());
            return Some(());
        }
        printed.push(b'\n');
        // Git's own line feed after the content is the one extra byte.
        let mut content = (&mut self.output).take(size.checked_add(1)?);
        content.read_to_end(printed).ok()?;
        (content.limit() == 0).then_some(())
    }
}

impl Drop for CatFileProcess {
    fn drop(&mut self) {
        self.child.kill().ignore("killing fails only if git has already ended");
        self.child.wait().ignore("fails only if the process has ended");
    }
}

#[cfg(test)]
mod tests {
    use super::super::ObjectFormat;
    use super::*;

    const CALLS: [[&str; 2]; 2] = [["cat-file", "--batch-check=%(objectsize)"], ["cat-file", "--batch="]];

    fn process_id(git: &Git) -> Option<u32> {
        git.reader.as_ref()?.0.lock().expect("not poisoned").as_ref().map(|it| it.child.id())
    }

    #[test]
    fn one_process_prints_what_git_prints_across_repacks_and_reads_no_ref() {
        let folder = tempfile::tempdir().expect("a folder");
        let plain = Git::init(folder.path(), ObjectFormat::Sha1).expect("a repository");
        let git = plain.clone().with_reader();
        let compare = |input: &str| {
            for call in CALLS {
                let printed = |git: &Git| git.run_with_input(&call, input.as_bytes()).expect("git runs");
                assert_eq!(printed(&git), printed(&plain), "{input}");
            }
        };
        let mut ids = String::new();
        let mut first = None;
        for message in ["a", "b", "c"] {
            let commit = ["-c", "user.name=a", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", message];
            plain.run(&commit).expect("a commit");
            ids += &format!("{}\n", plain.named_commit("HEAD").expect("a commit").0);
            if message != "a" {
                plain.run(&["repack", "-a", "-d", "-q"]).expect("repacked");
            }
            compare(&ids);
            let running = process_id(&git).expect("a process");
            assert_eq!(*first.get_or_insert(running), running);
        }
        assert_eq!(git.read_objects(&CALLS[0], b"HEAD\n"), None);
        compare(&format!("{}\n{ids}", "1".repeat(40)));
        compare(&ids);
        assert!(process_id(&git).is_some());
    }
}
