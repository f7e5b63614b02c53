//! Each kind of subject is stopped and then revoked, and tries every way in which it can act.

use redlatch_client::recorded::{CloneRecord, KnownOrganisms};

use super::*;

/// A way in which a subject can permit or propose something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// `redlatch land` under the subject's name.
    Land,
    /// A plain `redlatch land` in the agent's clone.
    Shell,
    /// The same in a worktree that the agent has added.
    Worktree,
    /// The same in a new clone, which finds the organism by its `origin`.
    NewClone,
    Mcp,
    Rest,
    /// Any tool call of the agent's host.
    Hook,
    Propose,
    Approve,
    /// A landing of another agent, with a receipt that the subject has signed before.
    Receipt,
    /// An approval on a phone, in the served console.
    Console,
    /// `/land` on a pull request, from an account that is mapped to the subject.
    Comment,
}

/// The subject that is stopped and revoked, the client that acts for it, and that client's ways.
const TABLE: [(&str, &str, &[Way]); 7] = [
    ("claude", "claude", &[Way::Land, Way::Shell, Way::Worktree, Way::NewClone, Way::Mcp, Way::Rest, Way::Hook]),
    ("deputy", "deputy", &[Way::Propose, Way::Approve]),
    ("deputy", "deputy-laptop", &[Way::Propose, Way::Approve]),
    ("olga", "olga", &[Way::Propose]),
    ("runner", "runner", &[Way::Receipt]),
    ("dora", "dora", &[Way::Console]),
    ("agent", "agent", &[Way::Comment]),
];

/// The ways that reach the journal through an ingress. A new ingress does not compile until it is listed here.
fn ways_through(ingress: Ingress) -> &'static [Way] {
    match ingress {
        Ingress::Cli => &[
            Way::Land,
            Way::Shell,
            Way::Worktree,
            Way::NewClone,
            Way::Propose,
            Way::Approve,
            Way::Receipt,
            Way::Console,
            Way::Comment,
        ],
        Ingress::Mcp => &[Way::Mcp],
        Ingress::Rest => &[Way::Rest],
        Ingress::Hook => &[Way::Hook],
        // No program lets a subject choose these.
        Ingress::Job | Ingress::Recovery | Ingress::Migration => &[],
    }
}

fn new_topic() -> Value {
    json!({ "ref": "topic", "new_branch": true })
}

struct Scene {
    organism: Organism,
    clone: Checkout,
    /// A commit of `agent`, and the runner's receipt for it.
    attested: [String; 2],
}

impl Scene {
    fn plain_land(&self, folder: &Path) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(folder).env("REDLATCH_DIR", &self.clone.organism);
        Answer::of(tool.args(["-o", "json", "land", "--ref", "topic", "--new-branch"]))
    }

    fn land_by_rest(&self, client: &str) -> String {
        let port = free_port();
        let file = self.organism.path("token");
        let mut serve = self.clone.command(client, &format!("serve --token-file {file} --listen 127.0.0.1:{port}"));
        let mut server =
            Landing(Process::start(&mut serve, Path::new(&self.organism.path(&format!("serve-{port}.log")))));
        let has_started = eventually("the server starts or ends", STEP_TIMEOUT, || {
            server.0.ended().map(|_| false).or(server.0.output().contains("Ctrl-C").then_some(true))
        });
        if !has_started {
            return server.0.output();
        }
        let token = std::fs::read_to_string(&file).expect("a token").trim().to_owned();
        Rest { server, port, token }
            .post("land", "Content-Type: application/json\r\n", &new_topic().to_string())
            .1
            .to_string()
    }

    /// Tries one way, and returns all that the client is told.
    fn attempt(&self, client: &str, way: Way) -> String {
        let tool = |line: &str| Answer::of(&mut self.clone.command(client, &format!("-o json {line}")));
        let answer = match way {
            Way::Land => tool("land --ref topic --new-branch"),
            Way::Shell => self.plain_land(&self.clone.folder),
            Way::Worktree => self.plain_land(&self.clone.folder.with_file_name("linked")),
            Way::NewClone => Answer::of(
                command(&binary("redlatch"))
                    .current_dir(self.clone.folder.with_file_name("copy"))
                    .env("XDG_STATE_HOME", self.organism.path("state"))
                    .args(["-o", "json", "land", "--ref", "topic", "--new-branch"]),
            ),
            Way::Mcp => {
                // Its input is closed, so a server that starts ends with success.
                let start = tool("mcp");
                if start.code == Some(0) {
                    return Mcp::of(&mut self.clone.command(client, "mcp")).call("land", &new_topic()).to_string();
                }
                start
            }
            Way::Rest => return self.land_by_rest(client),
            Way::Hook => {
                hook(&Checkout { subject: client.to_owned(), ..self.clone.clone() }, "hook claude --within 50", "ls")
            }
            Way::Propose => tool("propose subject scopes agent organism demo"),
            Way::Approve => {
                let proposed = self.organism.propose(&["subject", "scopes", "agent", "organism", "demo"]);
                tool(&format!("approve --yes {proposed}"))
            }
            Way::Receipt => {
                let [commit, receipt] = &self.attested;
                self.organism.author("main").land_with(&[], commit, 600, &["--evidence", receipt])
            }
            Way::Console | Way::Comment => panic!("{way:?} needs an organism of its own"),
        };
        assert_ne!(answer.code, Some(0), "{client}, {way:?}: {answer:#?}");
        answer.out + &answer.err
    }

    fn assert_refused(&self, subject: &str, words: &[&str]) {
        for (_, client, ways) in TABLE.iter().filter(|(it, ..)| *it == subject) {
            for way in *ways {
                let told = self.attempt(client, *way);
                assert!(words.iter().any(|it| told.contains(it)), "{client}, {way:?}: {told}");
            }
        }
    }
}

/// Stops and then revokes the subject that has this way, in an organism that offers it. `attempt` tries the way.
fn assert_closed(organism: &Organism, way: Way, attempt: &dyn Fn() -> String) {
    let (subject, ..) = TABLE.iter().find(|(.., ways)| ways.contains(&way)).expect("a row");
    let assert_refused = |words: &[&str]| {
        let told = attempt();
        assert!(words.iter().any(|it| told.contains(it)), "{subject}, {way:?}: {told}");
    };
    let scope = format!("subject:{subject}");
    organism.tool(&["red", "raise", "--scope", &scope, "--reason", "harm"]).assert_exit(0, &[]);
    organism.wait_until_stops_end(subject);
    assert_refused(&["stop"]);
    organism.propose_and_approve(&["reset", "--cause", "repaired"]);
    organism.propose_and_approve(&["subject", "revoke", subject]);
    assert_refused(&["revoked", "unauthorized", "Log in", "logged out"]);
}

#[test]
fn a_stopped_or_revoked_person_approves_nothing_on_the_console() {
    crate::console::invitations::with_phone_of_dora(|organism, attempt| assert_closed(organism, Way::Console, attempt));
}

#[test]
fn a_stopped_or_revoked_agent_lands_nothing_by_a_comment() {
    crate::forges::pulls::with_account_of_agent(|organism, attempt| assert_closed(organism, Way::Comment, attempt));
}

#[test]
fn a_stopped_or_revoked_subject_acts_in_no_way() {
    for way in Ingress::ALL.iter().flat_map(|it| ways_through(*it)) {
        assert!(TABLE.iter().any(|(.., ways)| ways.contains(way)), "{way:?} has no row");
    }
    let organism = Organism::start("stopped");
    let author = organism.author("main");
    let commit = author.commit("attested");
    let attested = [commit.clone(), author.attest(&commit)];
    let clone = Checkout::new(organism.path("claude").into(), organism.organism_folder());
    clone.git(&format!("remote add origin {}", organism.bare().display()));
    clone.git("worktree add -q ../linked");
    clone.git("clone -q . ../copy");
    let known = KnownOrganisms::below(Path::new(&organism.path("state")));
    known.add(&clone.organism, &organism.path("claude"), &clone.folder.join(".git")).expect("listed");
    Answer::of(&mut clone.command("claude", "attach claude")).assert_exit(0, &[]);
    for newcomer in ["deputy-laptop --new person", "olga --new operator"] {
        clone.json("operator", &format!("admit {newcomer}"));
    }
    let mut scene = Scene { organism, clone, attested };
    let subjects = ["runner", "claude", "deputy", "olga"];

    for subject in subjects {
        let stopped = scene.clone.json("approver", &format!("red raise --scope {subject} --reason harm"));
        assert_eq!(stopped["stopped"], json!([format!("subject:{subject}")]));
        scene.organism.wait_until_stops_end(subject);
        scene.assert_refused(subject, &["frozen", "stopped", "a stop has named its runner"]);
    }
    scene.clone.json("deputy-laptop", "red raise --scope subject:claude --reason again");
    let waiting = scene.organism.propose(&["subject", "revoke", "olga"]);
    eventually("status shows the revocation", STEP_TIMEOUT, || {
        scene.organism.tool(&["status"]).out.contains("returns after the reset").then_some(())
    });
    scene.clone.json("operator", &format!("intent withdraw --intent {waiting}"));
    scene.organism.reopen(&[], "repaired");
    scene.assert_refused("runner", &["a stop has named its runner"]);

    for subject in subjects {
        scene.organism.propose_and_approve(&["subject", "revoke", subject]);
        scene.assert_refused(subject, &["revoked", "not an enrolled runner", "unauthorized"]);
    }
    eventually("the sentinel has read the revocation", STEP_TIMEOUT, || {
        let order = Answer::of(&mut scene.clone.command("deputy-laptop", "red raise --scope everything --reason x"));
        (order.code == Some(REFUSED)).then_some(())
    });
    assert_eq!(scene.organism.head(), None);
}

#[test]
fn a_stop_covers_what_its_name_means_or_else_everything() {
    let mut organism = Organism::start("meant");
    let author = organism.author("main");
    let commit = author.commit("first");
    author.land(&commit, 600).assert_exit(0, &[]);
    let clone = Checkout::of(&organism, "agent");
    let stop = |name: &str| clone.json("operator", &format!("red raise --scope {name} --reason harm"));

    let home = Path::new(&organism.path("home")).to_owned();
    std::fs::create_dir_all(home.join("redlatch")).expect("a folder");
    std::fs::write(home.join("redlatch/client.toml"), "").expect("a file");
    CloneRecord::around(&clone.folder).expect("a clone").write(&clone.organism).expect("recorded");
    let mut unnamed = command(&binary("redlatch"));
    unnamed.current_dir(&clone.folder).env("HOME", &home).args("red raise --scope everything --reason x".split(' '));
    Answer::of(&mut unnamed).assert_exit(2, &["nothing was stopped", "redlatch/client.toml red raise"]);

    let of_commit = stop(&commit[..7]);
    let scope = of_commit["scope"].as_str().expect("a scope").to_owned();
    assert_eq!(of_commit["stopped"], json!([scope, "subject:agent"]), "{of_commit}");
    assert_eq!(of_commit["organism"], "dev");
    assert_eq!(stop(&scope[.."intent:".len() + 12])["scope"], scope);
    assert_eq!(stop("demo")["scope"], "repository:demo");
    organism.reopen(&[], "repaired");

    let withdrawn = organism.propose(&["subject", "scopes", "agent", "organism"]);
    clone.json("operator", &format!("intent withdraw --intent {withdrawn}"));
    assert_eq!(stop(&withdrawn)["stopped"], json!(["subject:operator"]));
    let undo = Answer::of(
        &mut clone.command("approver", &format!("red raise --scope {withdrawn} --verb rollback --reason x")),
    );
    undo.assert_exit(1, &["nothing was undone"]);

    for name in ["repository:shop", "subject:Claude", "0123456789ab"] {
        let wider = Answer::of(&mut clone.command("approver", &format!("red raise --scope {name} --reason typo")));
        wider.assert_exit(0, &[]);
        assert!(wider.out.starts_with("everything is stopped, because"), "{wider:#?}");
    }
    let grants = || clone.json("operator", "governance")["grants"].clone();
    let before = grants();
    let revoking =
        Answer::of(&mut clone.command("approver", "red raise --scope subject:agnet --verb revoke --reason typo"));
    revoking.assert_exit(1, &["only freezes"]);
    organism.wait_until_stops_end("after the typos");
    assert_eq!(grants(), before);
    let latches = clone.json("operator", "red show")["latches"].to_string();
    assert!(latches.contains("typo (ordered for subject:Claude)") && latches.contains("0123456789ab"), "{latches}");
}
