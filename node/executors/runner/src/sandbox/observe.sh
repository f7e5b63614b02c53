# shellcheck shell=sh
# `redlatch_before` and `redlatch_after` run in the checkout, before and after the command of a check.
#
# The second one writes records into the output, each with a letter first and NUL last: `p` if the file system shows reads,
# `r` with the time and the path of each file that was read, and `f` with the content of each report.
redlatch_own=${PWD%/*} redlatch_output=${REDLATCH_OUTPUT:?} redlatch_list=${REDLATCH_WATCHED:-}
unset REDLATCH_OUTPUT REDLATCH_WATCHED

redlatch_files() {
    find . \( -name .git -o -name node_modules -o -name .venv -o -name .tox -o -name .nox \) -prune -o -type f "$@"
}

# The files whose reads are observed. An overlay records no read of a file until a change, such as `touch`, has copied it.
redlatch_watched() {
    if [ -n "$redlatch_list" ]; then
        # shellcheck disable=SC2185 # The list has the paths.
        find -files0-from "$redlatch_list" -maxdepth 0 -regextype posix-extended \
            ! -regex '.*/(node_modules|\.venv|\.tox|\.nox)(/.*)?' -type f "$@"
    else
        redlatch_files "$@"
    fi
}

# pytest gets an option, and a plugin that replaces the option by a file for each run. pytest finds the plugin by its entry
# point, so a run with another PYTHONPATH still works. Such a run keeps only the last report of each folder and environment.
redlatch_pytest() {
    # pytest expands these variables.
    redlatch_option="--junitxml=$REDLATCH_REPORTS/\$VIRTUAL_ENV/\$PWD/pytest.xml"
    export PYTEST_ADDOPTS="${PYTEST_ADDOPTS:-} $redlatch_option"
    export TOX_OVERRIDE="${TOX_OVERRIDE:+$TOX_OVERRIDE;}testenv.pass_env+=PYTEST_ADDOPTS;env_run_base.pass_env+=PYTEST_ADDOPTS"
    # A project's default, as in `PYTHONPATH ?= src`, applies only if the variable is unset.
    redlatch_files \( -iname '*makefile' -o -iname justfile -o -name '*.mk' -o -name '*.sh' -o -name tox.ini \) \
        -exec grep -lE 'PYTHONPATH *\?=|\{PYTHONPATH:?[-=][^}]|env:PYTHONPATH:[^}]' {} + | grep -q . && return
    redlatch_plugin=$redlatch_own/python/redlatch_reports
    mkdir -p "$redlatch_plugin-0.dist-info"
    printf 'Metadata-Version: 2.1\nName: redlatch-reports\nVersion: 0\n' >"$redlatch_plugin-0.dist-info/METADATA"
    printf '[pytest11]\nredlatch_reports = redlatch_reports\n' >"$redlatch_plugin-0.dist-info/entry_points.txt"
    cat >"$redlatch_plugin.py" <<END
import os, uuid

def pytest_load_initial_conftests(early_config, args):
    option = "$redlatch_option"
    if option not in args:
        return
    args.remove(option)
    if early_config.pluginmanager.has_plugin("junitxml"):
        # The project's own --junitxml comes later, and wins.
        args.insert(0, "--junitxml=$REDLATCH_REPORTS/pytest-%s.xml" % uuid.uuid4())
    # A test may start pytest, and may expect it to fail.
    options = os.environ.get("PYTEST_ADDOPTS", "")
    os.environ["PYTEST_ADDOPTS"] = options.replace(option, "")
    early_config.add_cleanup(lambda: os.environ.update(PYTEST_ADDOPTS=options))
END
    export PYTHONPATH="${PYTHONPATH:+$PYTHONPATH:}$redlatch_own/python"
    TOX_OVERRIDE="$TOX_OVERRIDE;testenv.pass_env+=PYTHONPATH;env_run_base.pass_env+=PYTHONPATH"
}

redlatch_rspec() {
    cat >"$redlatch_own/reports.rb" <<END
RSpec.configure { |config| config.add_formatter("json", "$REDLATCH_REPORTS/rspec-#{Process.pid}.json") }
# A test may start RSpec, and may expect it to fail.
ENV["SPEC_OPTS"] = ENV["SPEC_OPTS"].to_s.sub(" --format progress --require #{__FILE__}", "")
END
    export SPEC_OPTS="${SPEC_OPTS:-} --format progress --require $redlatch_own/reports.rb"
}

# These variables reach the test tools through any script.
redlatch_enable_reports() {
    # Only XML that the command writes is a report. A ZIP file cannot hold a time before 1980.
    redlatch_files -name '*.xml' -exec touch -m -d @1000000000 {} +
    export REDLATCH_REPORTS="$redlatch_own/reports"
    mkdir "$REDLATCH_REPORTS"
    redlatch_pytest
    redlatch_rspec
    # A Makefile may pass this variable to any command of go, so `-test.v` would break it.
    export GOFLAGS="${GOFLAGS:-} -v"
    printf '%s\n' "${redlatch_hook:?}" >"$redlatch_own/reports.cjs"
    export NODE_OPTIONS="${NODE_OPTIONS:-} --require $redlatch_own/reports.cjs"
}

# Takes `report` if test tools are to write reports.
redlatch_before() {
    [ "$1" != report ] || redlatch_enable_reports
    echo >"$redlatch_own/probe" && touch -a -d @1 "$redlatch_own/probe" && redlatch_watched -exec touch -a -d @1 {} + &&
        cat "$redlatch_own/probe" >/dev/null
    return 0
}

redlatch_after() {
    find "$redlatch_own/probe" -newerat @2 -printf 'p\0'
    redlatch_watched -newerat @2 -printf 'r%A@ %p\0'
    [ "$1" = report ] || return 0
    # shellcheck disable=SC2016 # The inner shell expands $file.
    {
        # A run of pytest in a test's temporary folder is part of that test.
        find "$redlatch_own/reports" -type f ! -path '*/pytest-of-*/pytest.xml' -print0
        # Maven and Gradle copy the data of tests, which may contain old reports.
        redlatch_files -name '*.xml' -newermt @1000000001 ! -path '*/test-classes/*' ! -path '*/resources/*' \
            -exec grep -lZ '<testsuite' {} +
    } | xargs -0r sh -c 'for file; do printf f; tr -d "\\0" <"$file"; printf "\\0"; done' sh
} >"$redlatch_output" 2>/dev/null
