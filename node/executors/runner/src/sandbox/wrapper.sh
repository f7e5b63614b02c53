# shellcheck shell=sh
# Stands in `PATH` for one program of a check, and starts that program with an observer if it is to run tests.
#
# `observe.sh` puts these values in front: the program's name and path, the runner's folder, and the check's output.
: "${redlatch_name:?}" "${redlatch_program:?}" "${redlatch_own:?}" "${redlatch_log?}"

# Look only behind this folder, because an earlier program with the same name may have started this script.
redlatch_found=$(PATH=${PATH##*"$redlatch_own/bin:"} command -v "$redlatch_name")
case $redlatch_found in "" | "$redlatch_own"/bin/*) ;; *) redlatch_program=$redlatch_found ;; esac

# Tests get the original PATH. A test may start a test tool, and may expect it to fail.
redlatch_leave_path() {
    case $PATH in *"$redlatch_own/bin:"*) PATH=${PATH%%"$redlatch_own/bin:"*}${PATH#*"$redlatch_own/bin:"} ;; esac
}

# `go test` names its tests only with -v. That changes its output, so a script that keeps or reads the output gets no
# -v.
redlatch_go() {
    # The option -C must stay the first one.
    case ${1-}/${2-}/${3-} in
        -C/*/test) redlatch_folder=$2 && shift 3 ;;
        test/-C/?*) redlatch_folder=$3 && shift 3 ;;
        -C=*/test/*) redlatch_folder=${1#-C=} && shift 2 ;;
        test/-C=*) redlatch_folder=${2#-C=} && shift 2 ;;
        test/*) redlatch_folder= && shift ;;
        *) exec "$redlatch_program" "$@" ;;
    esac
    [ "$(command -p readlink "/proc/$$/fd/1")" != "$redlatch_log" ] || set -- -v "$@"
    redlatch_leave_path
    exec "$redlatch_program" test ${redlatch_folder:+-C "$redlatch_folder"} "$@"
}

redlatch_node() {
    for redlatch_word; do
        case $redlatch_word in
            */jest | */jest.js | */vitest | */vitest.mjs | */yarn | */yarn*js | */yarnpkg | */corepack | */corepack.js)
                set -- --require "$redlatch_own/reports.cjs" "$@" && break
                ;;
            --test | */mocha | */mocha.js | */ava) redlatch_leave_path && break ;;
        esac
    done
    # Node keeps the name by which it was called, because launchers start the tests by that name.
    # shellcheck disable=SC3038 # Only bash gets this option.
    [ -z "${BASH-}" ] || exec -a node "$redlatch_program" "$@"
    exec "$redlatch_program" "$@"
}

# For a virtual environment that is read-only. Python loads the observer as `sitecustomize`, which restores PYTHONPATH.
redlatch_python() {
    for redlatch_word; do
        # With these options, Python would not load it.
        case $redlatch_name/$redlatch_word in
            python*/-[IES]* | python*/-[a-zA-Z][IES]*) exec "$redlatch_program" "$@" ;;
        esac
    done
    export REDLATCH_PYTHONPATH="${PYTHONPATH+=$PYTHONPATH}"
    export PYTHONPATH="$redlatch_own/python${PYTHONPATH:+:$PYTHONPATH}"
    exec "$redlatch_program" "$@"
}

case $redlatch_name in
    go) redlatch_go "$@" ;;
    node) redlatch_node "$@" ;;
    *) redlatch_python "$@" ;;
esac
