//! Reads git objects through a long-running `git cat-file` process. Each object is
//! hashed again and compared with its id before its bytes are used.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};

use super::command::{Git, GitFault};
pub use super::id::{ObjectFormat, ObjectId};

/// After this many requests, a git process is not reused. Git keeps every pack that it has read mapped into memory, and
/// the operating system limits the number of mappings.
const REQUESTS_MAX: u32 = 10_000;
const CACHED_OBJECTS_MAX: usize = 32;
const CACHED_OBJECT_BYTES_MAX: usize = 16 << 10;

/// The device and inode of a folder. While a process still works in the folder, a new folder at the same path gets
/// another id. So the id reveals that a clone was deleted and created again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FolderId {
    device: u64,
    inode: u64,
}

impl FolderId {
    /// The id that the folder has now.
    pub fn of(folder: &Path) -> Result<FolderId, GitFault> {
        let found = std::fs::metadata(folder).map_err(GitFault::Start)?;
        Ok(FolderId { device: found.dev(), inode: found.ino() })
    }
}

/// A running `git cat-file`. It serves one evaluation after another, and ends on drop.
pub struct Objects {
    format: ObjectFormat,
    clone: FolderId,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    git: Child,
    requests: u32,
    /// A cache of objects whose hashes have been checked, by kind and id. It helps because several evaluators read the
    /// same commits and trees, and the next landing reads them again as its base.
    cache: BTreeMap<(&'static str, ObjectId), Vec<u8>>,
    /// False from the start of a request until the request has succeeded. After a failed or cancelled request, the
    /// process must not be reused: unread bytes would be mistaken for the next reply.
    is_ready: bool,
}

impl Objects {
    /// Starts git in the repository, whose folder is `clone`.
    pub fn open(git: &Git, format: ObjectFormat, clone: FolderId) -> Result<Objects, GitFault> {
        let mut child = git
            .command(&git.folder, &["cat-file", "--batch-command"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(GitFault::Start)?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (stdin, stdout) = pipes.ok_or(GitFault::Unreadable("cat-file"))?;
        Ok(Objects {
            format,
            clone,
            stdin,
            stdout: BufReader::new(stdout),
            git: child,
            requests: 0,
            cache: BTreeMap::new(),
            is_ready: true,
        })
    }

    /// The hash function of the repository.
    pub fn format(&self) -> ObjectFormat {
        self.format
    }

    /// Whether another evaluation may use this process.
    pub fn is_reusable(&self) -> bool {
        self.is_ready && self.requests < REQUESTS_MAX
    }

    /// Whether the git process is still running, and was started in the folder `clone`.
    pub fn is_running_in(&mut self, clone: FolderId) -> bool {
        self.clone == clone && matches!(self.git.try_wait(), Ok(None))
    }

    /// The object to which a ref points. `None` if the repository lacks the ref or the object.
    pub async fn resolve(&mut self, reference: &str) -> Result<Option<ObjectId>, GitFault> {
        let reply = self.request("info", reference).await?;
        let id = if reply.strip_prefix(reference) == Some(" missing") {
            None
        } else {
            let id = reply.split(' ').next().and_then(|id| hex::decode(id).ok());
            let id = id.and_then(|bytes| ObjectId::new(&bytes));
            let id = id.filter(|id| id.format() == self.format);
            Some(id.ok_or(GitFault::Unreadable("cat-file"))?)
        };
        self.is_ready = true;
        Ok(id)
    }

    /// The size of an object of this `kind`. No hash confirms the size that git reports, so use it only to decide
    /// whether to read the object.
    pub async fn size(&mut self, kind: &'static str, id: &ObjectId) -> Result<u64, GitFault> {
        if let Some(content) = self.cache.get(&(kind, id.clone())) {
            return Ok(content.len() as u64);
        }
        let size = self.request_size("info", kind, id).await?;
        self.is_ready = true;
        Ok(size)
    }

    /// Reads an object and checks that its bytes match its id. Reads no byte of an object that is larger than `max`.
    pub async fn read(&mut self, kind: &'static str, id: &ObjectId, max: u64) -> Result<Vec<u8>, GitFault> {
        if let Some(content) = self.cache.get(&(kind, id.clone())).filter(|it| it.len() as u64 <= max) {
            return Ok(content.clone());
        }
        let size = self.request_size("contents", kind, id).await?;
        if size > max {
            return Err(GitFault::TooLarge { kind, id: id.clone(), size, max });
        }
        let unreadable = || GitFault::Unreadable("cat-file");
        // A line feed follows the bytes.
        let len = usize::try_from(size).map_err(|_| unreadable())?;
        let mut content = vec![0; len + 1];
        self.stdout.read_exact(&mut content).await.map_err(|_| unreadable())?;
        content.pop();
        if self.format.id_of(kind, &content).as_ref() != Some(id) {
            return Err(GitFault::HashMismatch(id.clone()));
        }
        if content.len() <= CACHED_OBJECT_BYTES_MAX {
            if self.cache.len() == CACHED_OBJECTS_MAX {
                self.cache.clear();
            }
            self.cache.insert((kind, id.clone()), content.clone());
        }
        self.is_ready = true;
        Ok(content)
    }

    /// Sends a request about an object, and returns the size in the reply.
    async fn request_size(&mut self, verb: &str, kind: &'static str, id: &ObjectId) -> Result<u64, GitFault> {
        let name = id.to_string();
        let reply = self.request(verb, &name).await?;
        // The reply is `<id> <kind> <size>`, or `<id> missing`.
        let mut words = reply.split(' ');
        match (words.next(), words.next(), words.next()) {
            (Some(found), Some(found_kind), Some(size)) if found == name && found_kind == kind => {
                size.parse().map_err(|_| GitFault::Unreadable("cat-file"))
            }
            (Some(found), Some(_), _) if found == name => Err(GitFault::Missing { kind, id: id.clone() }),
            _ => Err(GitFault::Unreadable("cat-file")),
        }
    }

    /// Sends one request of the protocol of `git cat-file --batch-command`, and returns the first line of the reply.
    async fn request(&mut self, verb: &str, name: &str) -> Result<String, GitFault> {
        let unreadable = |_| GitFault::Unreadable("cat-file");
        self.is_ready = false;
        self.requests = self.requests.saturating_add(1);
        let request = format!("{verb} {name}\n");
        self.stdin.write_all(request.as_bytes()).await.map_err(unreadable)?;
        let mut line = String::new();
        self.stdout.read_line(&mut line).await.map_err(unreadable)?;
        // Without a line feed, git has ended early.
        match line.pop() {
            Some('\n') => Ok(line),
            _ => Err(GitFault::Unreadable("cat-file")),
        }
    }
}
