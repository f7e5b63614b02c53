//! Runs setups in the real sandbox.

mod reports;

use futures::executor::block_on;
use redlatch_client::attest::{Setup, SetupEnd, TaskAfterSetup};
use redlatch_client::git::{Git, ObjectId};
use redlatch_types::records::CheckTerms;
use redlatch_types::{Bytes, Name};

use super::*;

/// A commit with the dependency file `lock`, and the source file `code`. It lies on top of [`HEAD_CODE`].
struct Commit<'a> {
    sandbox: &'a Bubblewrap,
    _folder: TempDir,
    tree: PathBuf,
    setup: Setup,
}

/// The content of `code` in the commit that fills the cache.
const HEAD_CODE: &str = "head";

/// Commits these files. The same files on the same parent give the same id.
pub(super) fn commit(tree: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = tree.join(name);
        fs::create_dir_all(path.parent().expect("a folder"))
            .and_then(|()| fs::write(path, format!("{text}\n")))
            .expect("written");
    }
    let mut git = Git::in_folder(tree);
    for role in ["AUTHOR", "COMMITTER"] {
        for (name, value) in [("NAME", "a"), ("EMAIL", "a@invalid"), ("DATE", "1700000000 +0000")] {
            git = git.with(format!("GIT_{role}_{name}"), value);
        }
    }
    for arguments in [&["init", "-q", "--template="][..], &["add", "-A"], &["commit", "-q", "-m", "a"]] {
        git.run(arguments).expect("git must work");
    }
}

impl Commit<'_> {
    fn new<'a>(sandbox: &'a Bubblewrap, setup: &str, code: &str) -> Commit<'a> {
        let folder = tempfile::tempdir_in(sandbox.folder()).expect("a folder");
        let tree = folder.path().join("tree");
        commit(&tree, &[("lock", "v1"), ("code", HEAD_CODE), ("gen/old", ""), ("a.py", "")]);
        if code != HEAD_CODE {
            commit(&tree, &[("code", code)]);
        }
        let key = Digest::of(setup.as_bytes());
        let setup = Setup {
            command: setup.to_owned(),
            dependency_files: vec!["lock".to_owned()],
            hosts: HostAccess::default(),
            key,
            cached_commit: sandbox.cached_commit(&key),
        };
        Commit { sandbox, _folder: folder, tree, setup }
    }

    fn task<'a>(&'a self, command: &'a str) -> SandboxTask<'a> {
        SandboxTask {
            tree: &self.tree,
            command,
            time_limit: Duration::from_secs(600),
            cache: CacheUse::None,
            artifacts: None,
            build: None,
        }
    }

    fn id(&self) -> Bytes {
        Bytes(hex::decode(Git::in_folder(&self.tree).line(&["rev-parse", "HEAD"]).expect("a head")).expect("an id"))
    }

    fn fill(&self) {
        block_on(self.sandbox.fill(self.task(""), &self.setup, &self.id()));
    }

    fn run(&self, command: &str) -> (SetupEnd, String) {
        let TaskAfterSetup { setup_end: how, end } =
            block_on(self.sandbox.run_after(self.task(command), &HostAccess::default(), &self.setup))
                .expect("the sandbox must work");
        (how, String::from_utf8_lossy(&end.log).into_owned())
    }
}

#[test]
fn a_setup_has_the_network_only_if_every_command_has_it() {
    let host = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let connect = format!("bash -c ': </dev/tcp/127.0.0.1/{}'", host.local_addr().expect("an address").port());
    assert_eq!(Commit::new(&sandbox(|it| it.network = true).0, &connect, "").run("true").0, SetupEnd::Ran);
    let (how, log) = Commit::new(&sandbox(|_| {}).0, &connect, "").run("true");
    assert!(how == SetupEnd::Failed && log.contains("refused"), "{how:?} {log}");
}

#[test]
fn a_setup_learns_no_hosts_if_the_operator_has_denied_it_the_network() {
    assert!(sandbox(|_| {}).0.proxy_for(&HostAccess::learning()).is_some());
    let (sandbox, _data) = sandbox(|it| it.setup_network = false);
    let mut commit = Commit::new(&sandbox, "echo proxy=$HTTPS_PROXY.; false", "");
    commit.setup.hosts = HostAccess::learning();
    let (_, log) = commit.run("true");
    assert!(log.contains("proxy=.") && log.contains("`sandbox.setup_network = false`"), "{log}");
    let mut listed = HostAccess::of_setup(&CheckTerms::default());
    listed.listed = vec![Name::new("a.example").expect("a name")];
    let proxy = sandbox.proxy_for(&listed).expect("a proxy");
    assert!(proxy.lists_host_of("https://a.example/simple") && !proxy.lists_host_of("https://b.example/simple"));
}

#[test]
fn each_run_gets_a_copy_of_the_cached_result_also_after_a_restart() {
    let (sandbox, data) = sandbox(|_| {});
    let setup = "mkdir modules && cp lock modules/a && cp lock ~/b";
    assert_eq!(Commit::new(&sandbox, setup, "candidate").run("cat modules/a"), (SetupEnd::Ran, "v1\n".to_owned()));
    assert_eq!(sandbox.cached_commit(&Digest::of(setup.as_bytes())), None);
    Commit::new(&sandbox, setup, "head").fill();
    Commit::new(&sandbox, setup, "candidate").run("echo spoilt | tee modules/a ~/b /installed");

    let config = sandbox.shared.config.clone();
    drop(sandbox);
    let sandbox = Bubblewrap::new(config, &[], data.path()).expect("ready");
    let mut commit = Commit::new(&sandbox, setup, "later");
    assert_eq!(commit.run("cat modules/a ~/b code"), (SetupEnd::Cached, "v1\nv1\nlater\n".to_owned()));
    commit.setup.cached_commit = None;
    assert_eq!(commit.run("true").0, SetupEnd::Ran);
}

#[test]
fn a_setup_that_takes_a_copy_of_the_project_leaves_only_its_downloads_in_the_cache() {
    let (sandbox, _data) = sandbox(|_| {});
    for (copy, path) in [
        ("cp code copy", "code"),
        ("ln code copy", "code"),
        ("mv code copy", "code"),
        ("git show HEAD:code >copy", ".git/objects"),
    ] {
        let setup = format!(
            "[ ! -e copy -a ! -e ~/.m2/repository/own ] && {copy} && mkdir -p ~/.m2/repository/own && \
 touch ~/.m2/repository/own/maven-metadata-local.xml && mkdir -p ~/.cache/pip && echo fetched >>~/.cache/pip/log"
        );
        Commit::new(&sandbox, &setup, HEAD_CODE).fill();
        let end = Commit::new(&sandbox, &setup, "new").run("cat copy ~/.cache/pip/log");
        assert_eq!(end, (SetupEnd::Read(path.to_owned()), "new\nfetched\nfetched\n".to_owned()));
    }
}

#[test]
fn a_path_that_the_setup_has_looked_for_and_a_folder_that_it_has_listed_count_as_read() {
    let (sandbox, _data) = sandbox(|_| {});
    let setup = "[ -d schema ] || ls gen >listed; sleep 600 &";
    let head = Commit::new(&sandbox, setup, HEAD_CODE);
    head.fill();
    for (added, used) in [("schema/a", Some("schema")), ("gen/new", Some("gen/new")), ("other/new", None)] {
        let candidate = Commit::new(&sandbox, setup, "changed");
        commit(&candidate.tree, &[(added, "")]);
        let (id, _) = ObjectId::of_bytes(&candidate.id().0).expect("an id");
        // Once the file has landed, a new result would serve the next commits.
        let is_outdated = sandbox.is_outdated(&Git::in_folder(&candidate.tree), &head.setup.key, &id, &id);
        assert_eq!(is_outdated, used.is_some());
        assert_eq!(candidate.run("true").0, used.map_or(SetupEnd::Cached, |it| SetupEnd::Read(it.to_owned())));
    }
}

#[test]
fn an_environment_that_only_links_to_the_project_is_kept_for_the_next_setup() {
    let (sandbox, _data) = sandbox(|_| {});
    for (editable, file, runs) in
        [("true", "a.py", "run\nrun\n"), ("false", "a.py", "run\n"), ("true", "code", "run\n")]
    {
        let setup = format!(
            r#"cat {file}; d=.venv/lib/p/site-packages/a; mkdir -p $d; echo run >>.venv/runs; \
            echo '{{"dir_info": {{"editable": {editable}}}, "url": "file:///check/tree"}}' >$d/direct_url.json"#
        );
        Commit::new(&sandbox, &setup, HEAD_CODE).fill();
        let checked = Commit::new(&sandbox, &setup, HEAD_CODE);
        commit(&checked.tree, &[(file, "new")]);
        assert_eq!(checked.run("cat .venv/runs"), (SetupEnd::Read(file.to_owned()), runs.to_owned()));
    }
}

#[test]
fn the_cache_stays_within_its_limit() {
    let (sandbox, data) = sandbox(|it| it.setup_cache_bytes_max = 250_000);
    for (name, bytes) in [("a", 100_000), ("b", 100_000), ("c", 100_000), ("d", 300_000)] {
        Commit::new(&sandbox, &format!("head -c {bytes} /dev/zero >{name}"), HEAD_CODE).fill();
    }
    assert_eq!(fs::read_dir(data.path().join("setups")).expect("a cache").count(), 2);
}

#[test]
fn only_the_setup_gets_the_logins_and_every_log_masks_them() {
    let variables = [("INDEX", "https://me:k7Qw2ZpX9v@a.example"), ("NPM_TOKEN", "Lm4RtB8sYd"), ("PLAIN", "plain")];
    let (sandbox, _data) =
        sandbox(|it| it.environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    let print = "echo $INDEX,$NPM_TOKEN,$PLAIN";
    let masked = "https://[masked]@a.example,[masked],plain\n";
    assert_eq!(run_with(&sandbox, print, 600, CacheUse::None).1, ",,plain\n");
    let (how, log) = Commit::new(&sandbox, &format!("{print}; false"), "").run("true");
    assert!(how == SetupEnd::Failed && log.contains(masked), "{how:?} {log}");
    let (_, log) = Commit::new(&sandbox, &format!("{print} >~/left"), "").run(&format!("{print}; cat ~/left"));
    assert_eq!(log, format!(",,plain\n{masked}"));
}

#[test]
fn a_command_without_network_gets_no_path_of_a_mirror_and_every_log_masks_it() {
    let environment = BTreeMap::from([("INDEX".to_owned(), "https://a.example/k7Qw2ZpX9v/simple/".to_owned())]);
    let (online, _online_data) = sandbox(|it| {
        it.environment.clone_from(&environment);
        it.network = true;
    });
    assert_eq!(run_with(&online, "echo $INDEX", 600, CacheUse::None).1, "https://[masked]/\n");
    let (sandbox, _data) = sandbox(|it| it.environment = environment);
    let setup = "echo ${INDEX}six ${INDEX%simple/}files/six.whl ${INDEX#*example}six >~/left";
    let (_, log) = Commit::new(&sandbox, setup, "").run("echo $INDEX.; cat ~/left");
    assert_eq!(log, ".\nhttps://[masked]/six https://[masked]/files/six.whl [masked]/six\n");
}

#[test]
fn a_cached_setup_serves_no_other_commit_if_the_log_masks_a_path_that_it_has_read() {
    let (sandbox, _data) = sandbox(|it| it.environment = [("PGPASSWORD".to_owned(), "postgres".to_owned())].into());
    let with_schema = |schema: &str| {
        let checked = Commit::new(&sandbox, "cp postgres.sql copy", HEAD_CODE);
        commit(&checked.tree, &[("postgres.sql", "old")]);
        if schema != "old" {
            commit(&checked.tree, &[("postgres.sql", schema)]);
        }
        checked
    };
    with_schema("old").fill();
    assert_eq!(with_schema("new").run("cat copy").1, "new\n");
}

#[test]
fn a_program_of_the_setup_serves_a_worker_but_replaces_no_program_of_the_operator() {
    let (sandbox, _data) = sandbox(|_| {});
    let setup = r"mkdir -p .venv/bin ~/.local/bin
        for file in .venv/bin/tac .venv/bin/of-project ~/.local/bin/tac ~/.local/bin/of-home; do
            printf '#!/bin/sh\necho installed\n' >$file; chmod +x $file
        done";
    let commit = Commit::new(&sandbox, setup, HEAD_CODE);
    let time_limit = Duration::from_secs(600);
    let log_of = |program| {
        let end = block_on(sandbox.run_program(program)).expect("the sandbox must work");
        let log = String::from_utf8_lossy(&end.log).into_owned();
        assert!(end.status.is_ok_and(|it| it.success()), "{log}");
        log
    };
    let SetupProgram { program, archive } =
        sandbox.uncached_setup(&commit.tree, time_limit, setup, &HostAccess::default()).expect("a setup");
    log_of(program);

    let mut worker = SandboxProgram::new(&commit.tree, "tac lock; of-project; of-home", time_limit);
    worker.use_setup_archive(&archive);
    assert_eq!(log_of(worker), "v1\ninstalled\ninstalled\n");
}

#[test]
fn a_second_fill_of_the_same_head_waits_for_the_first_one() {
    let (sandbox, _data) = sandbox(|_| {});
    let commit = Commit::new(&sandbox, "cp lock ~/installed", "head");
    let head = commit.id();
    let fill = async || {
        sandbox.fill(commit.task(""), &commit.setup, &head).await;
        sandbox.cached_commit(&commit.setup.key)
    };
    assert_eq!(block_on(futures::future::join(fill(), fill())), (Some(head.clone()), Some(head.clone())));
}
