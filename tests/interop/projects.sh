#!/usr/bin/env bash
# `redlatch dev --repo .` on one small project for each package manager, each with a real dependency where a registry has
# one. The proposed check must pass its trial. With pip, npm, cargo and Go a good commit then lands, and a broken one is refused.
# Needs `redlatch`, `python3`, `npm`, `cargo`, `go`, `mvn`, `gradle`, `cmake`, `meson`, Redis and PostgreSQL, the
# registries of the first three, and JUnit and the plugins of Maven in Debian's repository.
set -euo pipefail
manual="$(cd "$(dirname "$0")/../.." && pwd)/docs/guides/checks.md"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND" >&2; tail -n 40 "$PWD".*log >&2' ERR
set -E
export GIT_{AUTHOR,COMMITTER}_NAME=agent GIT_{AUTHOR,COMMITTER}_EMAIL=agent@example.com GIT_CONFIG_NOSYSTEM=1
export XDG_STATE_HOME="$work/state"
unset CARGO_TARGET_DIR RUSTC_WRAPPER

# begin NAME: enters a new repository.
begin() {
    git init --quiet -b main "$work/$1"
    cd "$work/$1"
    printf '%s\n' .venv node_modules target '*.egg-info' __pycache__ >.gitignore
}

commit() { git add -A && git commit --quiet -m change; }

# try WORDS [SOURCE]: the proposed setup or check has these words, and its report names one test.
# With SOURCE, commits land or fail by the number in that file.
try() {
    commit
    redlatch dev "$PWD.organism" --ready-within 600 --repo . >"$PWD.dev.log" 2>&1 &
    until grep -qs '^ready' "$PWD.dev.log" && grep -qE '^(WARNING: )?the check "test" (passes|fails|does)|^WARNING: cannot' "$PWD.dev.log"; do
        kill -0 $!
        sleep 0.2
    done
    grep -qE "^(setup, with|every commit must pass this check, without the network).*: .*$1" "$PWD.dev.log"
    grep -q '1 test passed; a commit that removes or skips one' "$PWD.dev.log"
    grep -q '^the check "test" passes on main .* and fails if the source files are broken' "$PWD.dev.log"
    if [ -n "${2:-}" ]; then
        echo text >README && commit
        redlatch --dir "$PWD.organism" land >"$PWD.log" 2>&1
        sed -i s/42/43/ "$2" && commit
        redlatch --dir "$PWD.organism" land --verbose >"$PWD.log" 2>&1 && false
        grep -q 'check test has failed .*setup from the cache; its base passes' "$PWD.log"
    fi
    kill $! && wait $!
    echo "$1: passed after $SECONDS s"
}

python_project() {
    begin "$1"
    mkdir -p src/answer tests
    printf 'import six\nVALUE = 42\n' >src/answer/value.py
    touch src/answer/__init__.py
    printf 'from answer.value import VALUE\n\ndef test_value():\n    assert VALUE == 6 * 7\n' >tests/test_answer.py
    printf '[project]\nname = "answer"\nversion = "1"\nrequires-python = ">=3.9"\ndependencies = ["six==1.16.0"]\n' >pyproject.toml
}

node_project() {
    begin "$1"
    echo '{"name": "answer", "version": "1.0.0", "scripts": {"test": "node test.js"}, "dependencies": {"is-number": "7.0.0"}}' >package.json
    echo 'module.exports = require("is-number")(1) && 42' >index.js
    echo 'require("node:test")("value", () => require("assert").equal(require("."), 6 * 7))' >test.js
}

python_project pip
try 'pip install' src/answer/value.py

python_project uv
printf '[build-system]\nrequires = ["hatchling"]\nbuild-backend = "hatchling.build"\n' >>pyproject.toml
python3 -m venv "$work/tools" && "$work/tools/bin/pip" install --quiet --disable-pip-version-check uv
"$work/tools/bin/uv" lock --quiet --no-cache
try 'uv sync'

python_project poetry
printf '[tool.poetry.group.test.dependencies]\npytest = "*"\n' >>pyproject.toml
try 'poetry install'

python_project tox
printf '[testenv]\ndeps = pytest\ncommands = pytest\n' >tox.ini
try 'tox -e py'

python_project nox
printf 'import nox\n\n@nox.session\ndef tests(session):\n    session.install("-e", ".", "pytest")\n    session.run("pytest")\n' >noxfile.py
try nox

node_project jest
echo 'test("value", () => expect(require("./index.js")).toBe(6 * 7))' >test.js
npm pkg set scripts.test=jest devDependencies.jest=29.7.0
try 'npm install'

node_project bun
rm test.js
echo 'test("value", () => expect(require("./index.js")).toBe(6 * 7))' >answer.test.js
npm pkg set scripts.test='bun test' packageManager=bun@1.2.23
npx --yes bun@1.2.23 install --silent
try 'bun install'

node_project npm
npm install --silent
try 'npm ci' index.js

node_project pnpm
npx --yes pnpm@9.15.9 install --silent
npm pkg set packageManager=pnpm@9.15.9
try 'pnpm install'

node_project yarn
npx --yes yarn@1.22.22 install --silent --registry "$(npm config get registry)"
try 'yarn install'

begin cargo
mkdir src tests
printf '[package]\nname = "answer"\nversion = "1.0.0"\nedition = "2021"\n[dependencies]\nitoa = "1"\n' >Cargo.toml
echo 'pub fn value() -> String { itoa::Buffer::new().format(42).to_owned() }' >src/lib.rs
echo '#[test] fn value() { assert_eq!(answer::value(), (6 * 7).to_string()) }' >tests/value.rs
try 'cargo fetch' src/lib.rs

begin go
printf 'module example.com/answer\n\ngo 1.19\n' >go.mod
printf 'package answer\n\nconst Value = 42\n' >answer.go
printf 'package answer\n\nimport "testing"\n\nfunc TestValue(t *testing.T) {\n\tif Value != 6*7 {\n\t\tt.Fail()\n\t}\n}\n' >answer_test.go
try 'go mod download' answer.go

c_project() {
    begin "$1"
    echo 'int value(void) { return 42; }' >answer.c
    echo 'int value(void); int main(void) { return value() != 6 * 7; }' >test_answer.c
}

c_project cmake
printf '%s\n' 'cmake_minimum_required(VERSION 3.20)' 'project(answer C)' 'enable_testing()' \
    'add_executable(value answer.c test_answer.c)' 'add_test(NAME value COMMAND value)' >CMakeLists.txt
try ctest

c_project meson
printf '%s\n' "project('answer', 'c')" "test('value', executable('value', 'answer.c', 'test_answer.c'))" >meson.build
try 'meson test'

# The script is that of the manual.
begin servers
# shellcheck disable=SC2016 # These are the manual's backticks.
sed -n '/^### Tests that need a server/,/^```$/p' "$manual" | sed '1,/^```sh$/d; $d' >with-servers.sh
echo 'VALUE = 42' >answer.py
cat >test_answer.py <<'END'
import subprocess, unittest, answer

class Servers(unittest.TestCase):
    def test_value(self):
        for command in ["redis-cli incrby value 42", "psql -h localhost -U postgres -Atc 'select 6 * 7'"]:
            self.assertEqual(int(subprocess.check_output(command, shell=True)), answer.VALUE)
END
printf 'test:\n\tsh with-servers.sh python3 -m unittest -v\n' >Makefile
try 'make test'

debian=/usr/share/maven-repo
java_project() {
    begin "$1"
    mkdir -p src/{main,test}/java
    echo 'class Answer { static int value() { return 42; } }' >src/main/java/Answer.java
    echo 'public class AnswerTest { @org.junit.Test public void value() { org.junit.Assert.assertEquals(6 * 7, Answer.value()); } }' \
        >src/test/java/AnswerTest.java
}

plugin() {
    local versions=("$debian/org/apache/maven/plugins/maven-$1-plugin"/[0-9]*[0-9])
    echo "<plugin><artifactId>maven-$1-plugin</artifactId><version>${versions[0]##*/}</version></plugin>"
}

java_project maven
mkdir .mvn
printf '%s\n' -s .mvn/settings.xml >.mvn/maven.config
echo "<settings><mirrors><mirror><id>debian</id><mirrorOf>*</mirrorOf><url>file://$debian</url></mirror></mirrors></settings>" >.mvn/settings.xml
cat >pom.xml <<END
<project>
  <modelVersion>4.0.0</modelVersion><groupId>example</groupId><artifactId>answer</artifactId><version>1</version>
  <properties><maven.compiler.source>11</maven.compiler.source><maven.compiler.target>11</maven.compiler.target></properties>
  <dependencies><dependency><groupId>junit</groupId><artifactId>junit</artifactId><version>4.x</version></dependency></dependencies>
  <build><plugins>$(plugin resources)$(plugin compiler)$(plugin surefire)</plugins></build>
</project>
END
try 'mvn -B'

java_project gradle
cat >build.gradle <<END
apply plugin: "java"
repositories { maven { url "file://$debian" } }
dependencies { testImplementation "junit:junit:4.x" }
END
try fetchAll
