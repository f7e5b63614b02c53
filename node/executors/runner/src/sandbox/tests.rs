//! Runs commands in the real sandbox.

mod overlay;
mod setup;

use super::*;

/// A sandbox with small limits, and the folder with its data and a key.
fn sandbox(change: impl FnOnce(&mut SandboxConfig)) -> (Bubblewrap, TempDir) {
    let data = tempfile::tempdir().expect("a folder");
    fs::write(data.path().join("key"), "secret").expect("written");
    let mut config = SandboxConfig {
        memory_bytes_max: 200 << 20,
        disk_bytes_max: 4 << 20,
        processes_max: 32,
        output_bytes_max: 8 << 20,
        ..SandboxConfig::default()
    };
    change(&mut config);
    (Bubblewrap::new(config, &[data.path()], data.path()).expect("ready"), data)
}

/// Runs a command beside the file `a`. Returns its exit code or the reason for its stop, and its log.
fn run_with(sandbox: &Bubblewrap, command: &str, seconds: u64, cache: CacheUse) -> (Result<i32, String>, String) {
    let folder = tempfile::tempdir_in(sandbox.folder()).expect("a folder");
    let tree = folder.path().join("tree");
    fs::create_dir(&tree).and_then(|()| fs::write(tree.join("a"), "content\n")).expect("written");
    let task = SandboxTask {
        tree: &tree,
        command,
        time_limit: Duration::from_secs(seconds),
        cache,
        artifacts: None,
        build: None,
    };
    let end = futures::executor::block_on(sandbox.run(task)).expect("the sandbox must work");
    (end.status.map(|it| it.code().unwrap_or(-1)), String::from_utf8_lossy(&end.log).into_owned())
}

fn run(command: &str) -> (Result<i32, String>, String) {
    run_with(&sandbox(|_| {}).0, command, 600, CacheUse::None)
}

#[test]
fn a_command_sees_its_checkout_and_no_key_root_or_network_of_the_host() {
    let (sandbox, data) = sandbox(|_| {});
    let command = format!(
        "cat a >/dev/stderr; [ $(id -u) != 0 ] && [ ! -e {} ] && [ ! -e /etc/shadow ] && ! touch /usr/x /x /dev/x /source/x  2>&- && [ ! -e /source/x ]",
        data.path().join("key").display()
    );
    assert_eq!(run_with(&sandbox, &command, 600, CacheUse::None), (Ok(0), "content\n".to_owned()));

    let host = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let connect = format!("bash -c ': </dev/tcp/127.0.0.1/{}'", host.local_addr().expect("an address").port());
    assert!(run(&connect).1.contains("refused"));
    assert_eq!(run_with(&self::sandbox(|it| it.network = true).0, &connect, 600, CacheUse::None).0, Ok(0));
}

#[test]
fn the_name_of_the_machine_leads_to_loopback_without_an_entry_on_the_host() {
    let (sandbox, _data) = sandbox(|it| it.hidden = vec!["/etc/hosts".into()]);
    let (status, log) = run_with(&sandbox, "getent ahosts $(uname -n) && wc -l </etc/hosts", 600, CacheUse::None);
    assert!(status == Ok(0) && log.starts_with("127.0.0.1 ") && log.ends_with("\n2\n"), "{status:?} {log}");
}

#[test]
fn a_command_meets_each_limit() {
    let (status, log) = run("for i in $(seq 100); do sleep 600 & done; echo all");
    assert!(status != Ok(0) && log.contains("fork"), "{status:?} {log}");
    for folder in [".", "/tmp", "/dev/shm"] {
        let (status, log) = run(&format!("for i in 1 2 3; do head -c 3000000 /dev/zero >{folder}/$i || exit; done"));
        assert!(status != Ok(0) && log.contains("No space left"), "{status:?} {log}");
    }
    let (status, _) = run("perl -e '$a = q(x) x 300e6; sleep'");
    assert!(status.expect_err("stopped").contains("bytes of memory"));
    let (status, log) = run("yes");
    assert!(status.expect_err("stopped").contains("the output has more than"));
    assert!(log.contains("bytes are left out here") && log.len() as u64 <= redlatch_gate::push::LOG_BYTES_MAX);
}

#[test]
fn a_command_cannot_pass_its_failure_off_as_the_sandboxs() {
    for line in ["bwrap: no space", "redlatch: the command has not started"] {
        assert_eq!(run(&format!("echo '{line}' >&2; false")), (Ok(1), format!("{line}\n")));
    }
}

#[test]
fn a_checkout_that_cannot_be_prepared_is_no_result() {
    let (sandbox, _data) = sandbox(|_| {});
    let folder = tempfile::tempdir_in(sandbox.folder()).expect("a folder");
    let task = SandboxTask {
        tree: &folder.path().join("absent"),
        command: "true",
        time_limit: Duration::from_secs(600),
        cache: CacheUse::None,
        artifacts: None,
        build: None,
    };
    assert!(futures::executor::block_on(sandbox.run(task)).is_err());
}

#[test]
fn input_is_empty_and_a_failure_inside_a_pipe_counts() {
    assert_eq!(run("read line || echo nothing"), (Ok(0), "nothing\n".to_owned()));
    assert_eq!(run("false | cat").0, Ok(1));
}

#[test]
fn the_time_limit_ends_a_daemon_that_ignores_signals() {
    let duration = format!("600.{}", std::process::id());
    let command = format!("trap '' TERM INT HUP; setsid sleep {duration} & wait");
    let (status, _) = run_with(&sandbox(|_| {}).0, &command, 1, CacheUse::None);
    assert_eq!(status, Err("stopped at the time limit of 1 s".to_owned()));
    // The log has ended, so every process has closed its files.
    let outputs = fs::read_dir("/proc").expect("read").flatten().filter(|it| it.path().join("fd/1").exists());
    let mut lines = outputs.filter_map(|it| fs::read_to_string(it.path().join("cmdline")).ok());
    assert!(!lines.any(|it| it.contains(&duration)));
}

#[test]
fn only_a_passed_run_that_fills_the_cache_changes_it() {
    let (sandbox, _data) = sandbox(|_| {});
    let key = Digest::ZERO;
    let run = |command, cache| run_with(&sandbox, command, 600, cache).1;
    run("umask 077; echo landed >~/kept", CacheUse::Fill(key));
    run("echo candidate >~/kept", CacheUse::Copy(key));
    run("echo failed >~/kept; false", CacheUse::Fill(key));
    assert_eq!(run("cat ~/kept", CacheUse::Copy(key)), "landed\n");
    assert_eq!(run("ls ~", CacheUse::Copy(Digest::of(b"another check"))), "");
    assert_eq!(run("ls ~", CacheUse::Replace(key)), "");
}

#[test]
fn the_suites_of_cargo_pytest_and_npm_run() {
    let sysroot = std::process::Command::new("rustc").args(["--print", "sysroot"]).output().expect("rustc");
    let sysroot = String::from_utf8_lossy(&sysroot.stdout).trim().to_owned();
    let (sandbox, _data) = sandbox(|it| {
        *it = SandboxConfig::default();
        it.environment.insert("PATH".into(), format!("{sysroot}/bin:/usr/local/bin:/usr/bin:/bin"));
        it.toolchains.push(sysroot.into());
    });
    let pytest =
        "echo 'def test_it(tmp_path): import multiprocessing as m; m.Lock()' >test_it.py && /usr/bin/python3 -m pytest";
    let npm = r#"echo '{"scripts": {"test": "node --test"}}' >package.json
echo 'require("node:test")("it", () => { require("net").createServer().listen(0, "127.0.0.1").unref() })' >it.test.js
npm test"#;
    for (command, says) in
        [("cargo init -q --lib --vcs none && cargo test --offline", "1 passed"), (pytest, "1 passed"), (npm, "pass 1")]
    {
        let (status, log) = run_with(&sandbox, command, 600, CacheUse::None);
        assert!(status == Ok(0) && log.contains(says), "{status:?}: {log}");
    }
}

#[test]
fn a_silent_program_is_stopped_and_its_checkout_is_found_until_it_is_removed() {
    let (sandbox, _data) = sandbox(|_| {});
    let folder = TempDir::with_prefix_in("run", sandbox.folder()).expect("a folder");
    let tree = folder.path().join("tree");
    fs::create_dir(&tree).expect("created");
    let program = SandboxProgram {
        idle_limit: Duration::from_secs(1),
        ..SandboxProgram::new(&tree, "sleep 600", Duration::from_secs(100))
    };
    let end = futures::executor::block_on(sandbox.run_program(program)).expect("the sandbox must work");
    assert_eq!(end.status, Err("stopped after 1 s without output".to_owned()));
    assert_eq!(sandbox.leftover("run").expect("readable").as_deref(), Some(folder.path()));
    drop(folder);
    assert_eq!(sandbox.leftover("run").expect("readable"), None);
}

#[test]
fn a_gate_reads_the_files_of_its_release_and_cannot_change_them() {
    let (sandbox, _data) = sandbox(|_| {});
    let own = tempfile::tempdir_in(sandbox.folder()).expect("a folder");
    let [tree, folder] = ["tree", "artifacts"].map(|it| own.path().join(it));
    fs::create_dir(&tree).and_then(|()| fs::create_dir(&folder)).expect("made");
    fs::write(folder.join("app"), "tested\n").expect("written");
    let task = SandboxTask {
        tree: &tree,
        command: "cd $REDLATCH_ARTIFACTS; { echo other >app; rm -f app; touch more; } 2>/dev/null; echo $REDLATCH_VERSION *; cat app",
        time_limit: Duration::from_secs(600),
        cache: CacheUse::None,
        artifacts: Some(&Artifacts { folder, version: "1.0".to_owned() }),
        build: None,
    };
    let end = futures::executor::block_on(sandbox.run(task)).expect("the sandbox must work");
    assert_eq!(String::from_utf8_lossy(&end.log), "1.0 app\ntested\n");
}

#[test]
fn a_command_has_its_group_and_var_tmp_and_no_hidden_path() {
    let tools = tempfile::tempdir().expect("a folder");
    let inside = |name: &str| tools.path().join(name);
    fs::create_dir_all(inside("project/.venv")).expect("made");
    for name in ["tool", "copy.py", "project/.env", "project/.venv/pytest"] {
        fs::write(inside(name), format!("{name}\n")).expect("written");
    }
    let opened = std::process::Command::new("chmod").args(["-R", "a+rX"]).arg(tools.path()).status();
    assert!(opened.expect("chmod").success());
    let (sandbox, _data) = sandbox(|it| {
        it.toolchains = vec![inside("project/.venv"), tools.path().to_owned()];
        it.hidden = vec![inside("project"), inside("copy.py")];
        it.environment.insert("OWN".to_owned(), "$CHECKOUT/a".to_owned());
    });
    let command = format!(
        "id -gn && touch /var/tmp/a && cat $OWN; cd {}; cat tool copy.py project/.env project/.venv/pytest 2>&-",
        tools.path().display()
    );
    assert_eq!(run_with(&sandbox, &command, 600, CacheUse::None).1, "check\ncontent\ntool\nproject/.venv/pytest\n");
}
