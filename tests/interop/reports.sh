#!/usr/bin/env bash
# Runs small projects with the real test tools, once bare and once under the runner's `observe.sh`. Both runs must end
# with the same code, leave the same files, and run the same tests with the same variables. The report must name those
# tests.
#
#   tests/interop/reports.sh [FILE]...      default: all files in tests/interop/reports, without `.sh`
#
# Needs the programs of `deploy/prerequisites.sh --interop`. Installs the tools from PyPI and npm once.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$REDLATCH_ROOT"
sandbox=${SANDBOX_SCRIPTS:-$PWD/node/executors/runner/src/sandbox}
work="$(realpath "$(mktemp -d)")"
trap 'rm -rf "$work"' EXIT

of_pypi=(pytest==9.2.0 pytest-rerunfailures==16.7 pytest-xdist==3.9.0 coverage==7.19.0 tox==4.71.1 nox==2026.12.24)
# Vitest 2 needs another observer than its successors.
of_npm=(jest@30.5.2 vitest@5.1.2 mocha@12.0.3 yarn@1.22.22 bun@1.5.0)
old_vitest=vitest@2.1.9
tools="$CARGO_TARGET_DIR/interop/test-tools"
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${of_pypi[*]} ${of_npm[*]} $old_vitest" ]; then
    rm -rf "$tools"
    /usr/bin/python3 -m venv "$tools/python"
    "$tools/python/bin/pip" install --quiet --disable-pip-version-check "${of_pypi[@]}"
    npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$tools/node" "${of_npm[@]}"
    npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$tools/old" "$old_vitest"
    echo "${of_pypi[*]} ${of_npm[*]} $old_vitest" >"$tools/installed"
fi
if [ -z "${READ_REPORT:-}" ]; then
    cargo build --quiet --locked -p redlatch-test-reports --example read
    READ_REPORT="$CARGO_TARGET_DIR/debug/examples/read"
fi

# Each test and each script calls `saw NAME`, which notes the name and the variables in the checkout's file `seen`.
mkdir "$work/bin"
cat >"$work/bin/saw" <<END
#!/bin/sh
echo "\$1" \$(env | grep -E '^(GOFLAGS|NODE_OPTIONS|PYTEST_(ADDOPTS|PLUGINS)|(REDLATCH_)?PYTHONPATH|SPEC_OPTS|TOX_OVERRIDE)=' | sort) >>$work/check/tree/seen
END
chmod +x "$work/bin/saw"
search_path="$work/bin:$(dirname "$(command -v node)"):/usr/bin:/bin"

# begin: enters a new, empty project. `variables` has the further variables of its checks.
begin() {
    cd "$work" && rm -rf project && mkdir project && cd project
    variables=()
}

# run MODE COMMAND: runs the command in a copy of the project, and writes what it has left to the file MODE.
run() {
    local script="($2)" code=0
    rm -rf "$work/check" && mkdir -p "$work/check/home" && cp -a "$work/project" "$work/check/tree"
    touch "$work/check/tree/seen"
    if [ "$1" = observed ]; then
        script="redlatch_wrapper=\$(cat '$sandbox/wrapper.sh') redlatch_node=\$(cat '$sandbox/reports.cjs')
            redlatch_python=\$(cat '$sandbox/reports.py') redlatch_ruby=\$(cat '$sandbox/reports.rb')
            . '$sandbox/index.sh'; . '$sandbox/observe.sh'
            redlatch_before report; $script; code=\$?; redlatch_after report; exit \$code"
    fi
    (cd "$work/check/tree" && env -i CI=true LANG=C.UTF-8 HOME="$work/check/home" PATH="$search_path" \
        REDLATCH_OUTPUT="$work/records" "${variables[@]}" sh -c "$script") </dev/null 2>&1 | cat >"$work/$1.log" || code=$?
    {
        echo "exit code $code"
        sort "$work/check/tree/seen"
        # The names of these caches and logs differ between any two runs.
        (cd "$work/check" && find home tree -regextype posix-extended \
            -regex '.*/(\.npm|\.cache|\.gradle|\.local/share|\.config/go|Testing|tmp|.*\.dumpstream)' -prune -o -print | sort)
    } >"$work/$1"
}

# Prints the report in one line, such as `passed a, passed b x2, retried a`. With `groups`, as `passed a in GROUP`.
report() {
    local record files=()
    while IFS= read -rd '' record; do
        [[ $record = f* ]] || continue
        files+=("$work/report-${#files[@]}")
        printf %s "${record#f}" >"${files[-1]}"
    done <"$work/records"
    "$READ_REPORT" "$work/observed.log" "${files[@]}" | awk -F '\t' -v groups="${groups:-}" '
        { printf "%s%s %s%s%s", (NR > 1 ? ", " : ""), $1, $4, (groups ? " in " $3 : ""), ($2 > 1 ? " x" $2 : "") }'
}

# same CODE COMMAND REPORT: both runs are the same and end with this code, and the observed one has this report.
failures=0
same() {
    local found
    run bare "$2"
    run observed "$2"
    found=$(report 2>&1) || true
    if diff "$work/bare" "$work/observed" && grep -qx "exit code $1" "$work/bare" && [ -s "$work/check/tree/seen" ] &&
        [ "$found" = "$3" ]; then
        echo "passed after $SECONDS s: $2"
    else
        printf 'FAILED: %s\nexpected exit code %s and: %s\nfound %s and: %s\n' "$2" "$1" "$3" "$(head -n 1 "$work/observed")" "$found"
        tail -n 30 "$work/observed.log"
        failures=$((failures + 1))
    fi
}

[ "$#" -gt 0 ] || set -- python node others
for part; do
    # shellcheck source=/dev/null # Each file is checked on its own.
    . "$REDLATCH_ROOT/tests/interop/reports/$part.sh"
done
[ "$failures" -eq 0 ]
