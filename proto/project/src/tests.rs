//! Tests the whole way from CI files to commands.

use super::*;

const PROGRAMS: &str =
    "python3 npm cargo go make cmake ctest gcc mvn sh bash true false echo cat touch diff redis-server";

/// The project with these files, on a machine with Python 3.12 and `PROGRAMS`.
fn find(files: &[(&str, &str)]) -> DetectedProject {
    DetectedProject::find(ProjectFiles {
        paths: &files.iter().map(|it| it.0.to_owned()).collect(),
        read: &|path| files.iter().find(|it| it.0 == path).map_or("", |it| it.1).to_owned(),
        has_program: &|name| has_word(PROGRAMS, name),
        python_version: &|| "3.12".to_owned(),
        command_len_max: 1_024,
    })
}

/// The project whose only job has this definition.
fn with_job(job: &str, others: &[(&str, &str)]) -> DetectedProject {
    let workflow = format!("on: push\njobs:\n  test:\n    {}", job.replace('\n', "\n    "));
    find(&[&[(".github/workflows/ci.yml", workflow.as_str())], others].concat())
}

/// The project whose only job has a step for each script.
fn with_scripts(scripts: &[&str], others: &[(&str, &str)]) -> DetectedProject {
    let steps = serde_json::Value::from_iter(scripts.iter().map(|it| serde_json::json!({ "run": it })));
    with_job(&format!("steps: {steps}"), others)
}

fn commands(project: &DetectedProject) -> (&str, &str) {
    (&project.commands.setup, &project.commands.check)
}

fn omissions(project: &DetectedProject) -> Vec<(OmissionReason, &str)> {
    project.omissions.iter().map(|it| (it.reason, it.what.as_str())).collect()
}

/// Runs a command as a runner does. Returns whether it passes, and its output.
fn run(line: &str) -> (bool, String) {
    let output = std::process::Command::new("/bin/sh").args(["-c", line]).output().expect("a shell");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn takes_the_ordinary_linux_row_of_the_job_that_tests() {
    let workflow = "
on: [pull_request]
env: {FORCE_COLOR: 1, MODE: fast, TOKEN: '${{ secrets.TOKEN }}'}
jobs:
  lint: {steps: [run: tox]}
  nightly: {steps: [run: pytest]}
  weekly: {if: github.event_name == 'schedule', steps: [run: pytest]}
  test:
    runs-on: ${{ matrix.os }}-latest
    strategy:
      matrix:
        os: [windows, ubuntu]
        python: [pypy3.11, '3.13', '3.12']
        include: [{python: '3.12', extra: all}]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
      - run: sudo apt-get install gettext
      - {run: brew install x, if: runner.os != 'Linux'}
      - run: pip install --user '.[${{ matrix.extra || 'test' }}]'
      - run: ruff check
      - {run: pytest -q, working-directory: my tests, env: {A: it's}}
      - run: ./notify $TOKEN
      - uses: codecov/codecov-action@v5";
    let release = "on: {push: {tags: [v*]}}\njobs: {test: {steps: [run: make test]}}";
    let project = find(&[(".gitea/workflows/ci.yml", workflow), (".gitea/workflows/a.yml", release)]);
    let setup = "export MODE=fast && python3 -m venv .venv && pip install -e '.[all]'";
    let check = r"export MODE=fast && cd 'my tests' && export A='it'\''s' && pytest -q";
    assert_eq!(commands(&project), (setup, check));
    assert_eq!(project.origin.as_ref().expect("a job").row, ["os=ubuntu", "python=3.12", "extra=all"]);
    let expected = [
        (OmissionReason::Secret, "$TOKEN"),
        (OmissionReason::Secret, "./notify $TOKEN"),
        (OmissionReason::Root, "sudo apt-get install gettext"),
        (OmissionReason::OwnToolchain, "actions/setup-python"),
        (OmissionReason::NoTest, "codecov/codecov-action"),
        (OmissionReason::NoTest, "ruff check"),
        (OmissionReason::OtherJob, "nightly"),
    ];
    assert_eq!(omissions(&project), expected);
}

#[test]
fn moves_every_download_into_the_setup() {
    let files = [
        ("package.json", r#"{"scripts": {"verify": "jest", "check": "eslint ."}}"#),
        ("go.mod", "module a"),
        ("Cargo.toml", ""),
        ("ci/test", "#!/bin/sh\n[ -n \"$GITHUB_ACTIONS\" ] && cargo test -q"),
        ("Makefile", "cover: tools\n\t@go test ./...\ntools:\n\tpip install -r tools.txt\n"),
    ];
    for (scripts, setup_end, check) in [
        (&["cargo +stable test", "cargo +nightly test", "cargo check"][..], "cargo fetch", "cargo test && cargo check"),
        (&["go get -t ./... && go test ./..."], "go mod download", "go test ./..."),
        (&["ci/test"], "cargo fetch", "export GITHUB_ACTIONS=true && ci/test && echo finished"),
        (&["make cover"], "go mod download && pip install -r tools.txt", "make cover"),
        (&["npm run verify", "npm run check"], "npm install", "npm run verify"),
        (&["corepack enable", "pnpm i", "pnpm build\npnpm vitest"], "pnpm && pnpm i", "pnpm build && pnpm vitest"),
        (
            &["tox -e py39 -- -v"],
            "-q tox && tox -e py312 --develop --notest",
            "tox -e py312 --develop --skip-pkg-install -- -v",
        ),
        (
            &["uv run --group a python -m pytest"],
            "-q uv && uv run --group a true",
            "export UV_OFFLINE=1 && uv run --group a python -m pytest",
        ),
        (&["mvn verify"], "-Dsurefire.failIfNoSpecifiedTests=false", "mvn verify -o"),
        (
            &["mkdir b; cd b\nCC=gcc-9 cmake ..\nmake install\nctest"],
            "",
            "mkdir -p b && cd b && CC=gcc cmake .. && ctest",
        ),
    ] {
        let project = with_scripts(scripts, &files);
        assert!(project.commands.setup.ends_with(setup_end), "{project:?}");
        assert_eq!(project.commands.check, check);
    }
}

#[test]
fn a_check_fails_exactly_if_its_job_would() {
    // A job counts only if it names a test. `./test` does not exist, so it fails.
    let function = "f() {\n \"$@\"\n}\nf true || \\\n ./test";
    for (scripts, passes) in [
        (&["for it in false true; do\n  $it # comment\n  ./test || :\ndone"][..], false),
        (&["false && true", "./test || :"], false),
        (&["[ -f nothing ] && false\n./test || :"], true),
        (&["! test 1", "./test || :"], false),
        (&["cd /\nA=1", "[[ -z $A && $PWD != / ]] || ./test"], true),
        (&["echo 'A=a b' >> $GITHUB_ENV", "[ \"$A\" = 'a b' ] || ./test"], true),
        (&["case $(echo a) in\n a|b)\n true;;\n *) ./test\nesac"], true),
        (&["false |& cat\n./test || :"], false),
        (&[function], true),
        (&["set +e\nfalse\nset -e\n./test\n./test || :"], false),
        (&["set +e\n./test && touch /dev/null\ncode=$?\nexit $code"], false),
        (&["exit 0", "./test"], false),
        (&["trap 'exit 0' EXIT", "./test"], false),
        (&["output=$(./test)\necho \"$output\"", "./test || :"], false),
        (&["source ./test", "./test || :"], false),
    ] {
        let check = with_scripts(scripts, &[]).commands.check;
        assert!(!check.is_empty() && run(&check).0 == passes, "{scripts:?}: {check}");
    }
}

#[test]
fn keeps_the_steps_and_variables_that_decide_whether_a_job_passes() {
    let files = [("Makefile", "lint:\n\ttrue\ncheck:\n\tgo test\n"), ("ci/install-and-test.sh", "go test")];
    let fails_later = "steps:
- {id: a, run: make test, continue-on-error: true}
- {run: exit 1, if: steps.a.outcome == 'failure'}";
    for (job, check) in [
        ("steps: [run: make lint check]", "make lint check"),
        ("steps: [run: ci/install-and-test.sh]", "ci/install-and-test.sh && echo finished"),
        ("steps: [run: go test > out, run: diff out expected]", "go test > out && diff out expected && echo finished"),
        ("steps: [run: echo A=1 >> $GITHUB_ENV, {run: make test, if: env.A == 1}]", "export A=1 && make test"),
        ("env: {TEST_DOCKER: 1, PIP_CACHE_DIR: a}\nsteps: [run: make test]", "export TEST_DOCKER=1 && make test"),
        (fails_later, "make test"),
    ] {
        assert_eq!(with_job(job, &files).commands.check, check, "{job}");
    }
}

#[test]
fn prefers_the_whole_job_and_names_rows_with_other_tests() {
    for (first, script, second) in [
        ("test-cli", "go test ./cli", "lint-and-test"),
        ("test-cli", "go test ./cli", "jest"),
        ("test", "go test || true", "build"),
    ] {
        let gitlab = format!("{first}: {{script: {script}}}\n{second}: {{script: make test}}");
        assert_eq!(find(&[(".gitlab-ci.yml", gitlab.as_str())]).commands.check, "make test", "{gitlab}");
    }
    let project = with_job("strategy: {matrix: {part: [a, b]}}\nsteps: [run: 'make test P=${{ matrix.part }}']", &[]);
    assert_eq!(omissions(&project), [(OmissionReason::OtherJob, "test (part=b)")]);
}

#[test]
fn values_of_variables_stay_text() {
    let value = "$(echo a) `echo b` \"c\" 'd' \\ $HOME; *";
    let job =
        format!("env: {{A: {}, 'B; echo': b}}\nsteps: [run: 'printf %s \"$A\" || ./test']", serde_json::json!(value));
    assert_eq!(run(&with_job(&job, &[]).commands.check), (true, value.to_owned()));
    let gitlab = "test: {variables: {A: a, B: '${A}$(echo b)`echo c`\"'}, script: 'printf %s \"$B\" || ./test'}";
    assert_eq!(run(&find(&[(".gitlab-ci.yml", gitlab)]).commands.check).1, "a$(echo b)`echo c`\"");
}

#[test]
fn evaluates_conditions_and_takes_a_step_whose_condition_is_unknown() {
    let contexts = serde_json::json!({ "matrix": { "os": "Ubuntu", "n": 20, "list": ["a"] } });
    for (condition, holds) in [
        ("${{ matrix.os == 'ubuntu' && !matrix.other }}", true),
        ("matrix.other != '' || matrix['n'] < '18'", false),
        ("contains(fromJSON('[18, 20]'), matrix.n) && startsWith(matrix.list[0], 'A')", true),
        ("format('{0}''s', matrix.os) != 'ubuntu''s'", false),
        ("needs.a.outputs.b", true),
        ("needs.a.outputs.b && failure()", false),
        ("steps.a.outputs.cache-hit == 'true'", false),
        ("((( 'open", true),
    ] {
        assert_eq!(expression::may_hold(&condition.into(), &contexts), holds, "{condition}");
    }
}

#[test]
fn follows_local_workflows_and_actions() {
    let called = "on: {workflow_call: {inputs: {folder: {default: a}, flags: {default: -v}}}}
jobs:
  run:
    defaults: {run: {working-directory: '${{ inputs.folder }}'}}
    steps: [{uses: ./ci/prepare, with: {what: data}}, run: 'make test ${{ inputs.flags }}']";
    let action = "runs: {using: composite, steps: [{run: 'touch ${{ inputs.what }}', shell: bash}]}";
    let files = [(".github/workflows/b.yml", called), ("ci/prepare/action.yml", action)];
    let project = with_job("uses: ./.github/workflows/b.yml\nwith: {folder: b}", &files);
    assert_eq!(commands(&project), ("", "touch data && cd b && make test -v"));
}

#[test]
fn reads_gitlab_with_includes_extends_references_and_services() {
    let included = "
.python: {variables: {URL: 'redis://cache:6379/0'}, services: [{name: 'redis:8', alias: cache}, mysql]}
.prepare: {script: [touch a]}";
    let main = "
include: [local: /ci/base.yml, template: Security.yml]
.install: &install [pip install pytest]
default: {before_script: [*install]}
manual-test: {script: make test, when: manual}
release-test: {script: make test, rules: [if: $CI_COMMIT_TAG]}
unit:
  extends: .python
  parallel: {matrix: [PART: [a, b]]}
  script: [!reference [.prepare, script], pytest $PART]";
    let project = find(&[(".gitlab-ci.yml", main), ("ci/base.yml", included)]);
    let (setup, check) = commands(&project);
    assert_eq!(setup, "export URL=redis://localhost:6379/0 PART=a && python3 -m venv .venv && pip install pytest");
    assert!(check.contains("&& redis-server --port 6379 ") && check.ends_with("&& touch a && pytest $PART"), "{check}");
    assert_eq!(
        omissions(&project),
        [(OmissionReason::MissingService, "mysql"), (OmissionReason::Remote, "Security.yml")]
    );
}

#[test]
fn names_a_missing_program_and_keeps_the_tests_that_fit() {
    let project = with_scripts(&["mix test"], &[]);
    assert_eq!(
        (commands(&project).1, omissions(&project)),
        ("mix test", vec![(OmissionReason::MissingProgram, "mix")])
    );
    let long = format!("make test A={}", "a".repeat(1_010));
    let project = with_scripts(&["make test", &long], &[]);
    assert_eq!(
        (commands(&project).1, omissions(&project)),
        ("make test", vec![(OmissionReason::TooLong, long.as_str())])
    );
}

#[test]
fn guesses_and_says_why_if_no_job_gives_a_test() {
    let aliases = String::from_iter((1..30).map(|it| format!("a{it}: &a{it} [*a{0}, *a{0}]\n", it - 1)));
    let texts = format!("a: &a {}\nb: [{}]", "a".repeat(100_000), "*a,".repeat(1_000));
    for (job, reason) in [
        ("uses: a/b/.github/workflows/c.yml@v1", OmissionReason::Remote),
        ("steps: [uses: actions/download-artifact@v5, run: make test]", OmissionReason::OtherFiles),
        ("steps: [run: 'make test KEY=${{ secrets.KEY }}']", OmissionReason::Secret),
        ("steps: [run: \"sh <<END\\nmake test\\nEND\"]", OmissionReason::NotOneLine),
        ("steps: [", OmissionReason::Unreadable),
        (&format!("a0: &a0 a\n{aliases}"), OmissionReason::Unreadable),
        (&texts, OmissionReason::Unreadable),
        (&"[".repeat(10_000), OmissionReason::Unreadable),
    ] {
        let project = with_job(job, &[("go.mod", "")]);
        assert_eq!((&project.origin, commands(&project).1), (&None, "go test ./..."), "{job:.80}");
        assert_eq!(project.omissions.first().map(|it| it.reason), Some(reason), "{job:.80}");
    }
}

#[test]
fn ends_on_files_that_call_themselves_or_have_the_wrong_types() {
    let action = ("a/action.yml", "runs: {steps: [uses: ./a, uses: ./a]}");
    let gitlab =
        (".gitlab-ci.yml", "include: .gitlab-ci.yml\nb: 1\na: {extends: [a, a], script: [!reference [a, script]]}");
    for job in [
        "uses: ./.github/workflows/ci.yml",
        "steps: [uses: ./a]",
        "{steps: 1, env: [], services: {a: 1, b: {ports: a}}, strategy: {matrix: {include: [1], a: []}}}",
        "steps: [run: ')', run: 'fi; ;;', run: '&& a', run: 'uv run', run: 'cargo', run: 'A=', run: é\\]",
    ] {
        assert_eq!(with_job(job, &[action, gitlab]).origin, None, "{job}");
    }
}

#[test]
fn names_a_step_that_runs_only_on_the_default_branch() {
    let job = "steps: [run: make test, {run: make slow-test, if: github.ref == 'refs/heads/master'}]";
    assert!(omissions(&with_job(job, &[])).contains(&(OmissionReason::OnlyDefaultBranch, "make slow-test")));
}

#[test]
fn a_variable_for_later_steps_keeps_the_folder_of_its_step() {
    let job = "steps: [{run: echo LIB=$PWD/lib >> $GITHUB_ENV, working-directory: api}, run: make test]";
    assert_eq!(commands(&with_job(job, &[])).1, "export LIB=${PWD}/api/lib && make test");
}

#[test]
fn finds_the_tests_behind_a_task_of_poe_and_otherwise_names_the_job() {
    let tasks =
        "[tool.poe.tasks]\nunit = 'pytest'\ncheck = ['all']\nall.sequence = [{ ref = 'unit' }]\nverify.cmd = 'true'";
    let with_task = |name| with_scripts(&[&format!("uv run poe {name}")], &[("pyproject.toml", tasks)]);
    assert!(commands(&with_task("check")).1.ends_with("poe check"), "{:?}", with_task("check"));
    assert_eq!(omissions(&with_task("verify")), [(OmissionReason::NoKnownTest, "test")]);
}
