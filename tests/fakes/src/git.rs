//! Runs git without the configuration of this machine.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// A git command in `folder`, with a fixed author and committer.
pub fn command(folder: &Path) -> Command {
    let mut git = Command::new("git");
    git.current_dir(folder)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").expect("PATH must be set"))
        .env("HOME", folder)
        .env("GIT_CONFIG_NOSYSTEM", "1")
        .env("GIT_CONFIG_GLOBAL", "/dev/null");
    for who in ["AUTHOR", "COMMITTER"] {
        git.env(format!("GIT_{who}_NAME"), "test").env(format!("GIT_{who}_EMAIL"), "test@localhost");
    }
    git
}

/// Runs git in `folder`. It must succeed. Returns its trimmed output.
#[track_caller]
pub fn run(folder: &Path, arguments: &[&str]) -> String {
    output(command(folder).args(arguments), b"")
}

/// Runs a command with this input. It must succeed. Returns its trimmed output.
#[track_caller]
pub fn output(git: &mut Command, input: &[u8]) -> String {
    let pipe = Stdio::piped;
    let started = git.stdin(pipe()).stdout(pipe()).stderr(pipe()).spawn();
    let mut child = started.expect("git must be installed");
    let mut stdin = child.stdin.take().expect("the input is a pipe");
    stdin.write_all(input).expect("git must read its input");
    drop(stdin);
    let output = child.wait_with_output().expect("git must end");
    assert!(output.status.success(), "{git:?}: {output:?}");
    let text = String::from_utf8(output.stdout).expect("git must print text");
    text.trim().to_owned()
}

/// Runs a shell script in `folder`. It must succeed. Returns the words of its output, separated by single blanks.
///
/// In the script, `save FILE TEXT` commits a file. Git's global settings are in the file `settings` of the folder.
#[track_caller]
pub fn script(folder: &Path, script: &str) -> String {
    let script = format!("save() {{ echo \"$2\" >$1; git add -A; git commit -qm $1; }}; {script}");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(folder).env("GIT_CONFIG_GLOBAL", folder.join("settings"));
    for name in ["AUTHOR_NAME", "AUTHOR_EMAIL", "COMMITTER_NAME", "COMMITTER_EMAIL"] {
        shell.env(format!("GIT_{name}"), "a");
    }
    output(&mut shell, b"").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Writes a first commit with flaws that old histories have: the mode `040000`, and a time zone of five digits. Its
/// tree has one folder with this name, which holds the file `a`.
pub fn flawed_commit(repository: &Path, folder: &str) -> String {
    let write = |kind: &str, bytes: &[u8]| {
        let arguments = ["hash-object", "-w", "--literally", "--stdin", "-t", kind];
        output(command(repository).args(arguments), bytes)
    };
    let tree = |entry: &str, id: &str| {
        let id = hex::decode(id).expect("git must print an id");
        write("tree", &[entry.as_bytes(), b"\0", &id].concat())
    };
    let inner = tree("100644 a", &write("blob", b"old"));
    let root = tree(&format!("040000 {folder}"), &inner);
    let person = "test <test@localhost> 1300000000 +05300";
    let commit = format!("tree {root}\nauthor {person}\ncommitter {person}\n\nold\n");
    write("commit", commit.as_bytes())
}
