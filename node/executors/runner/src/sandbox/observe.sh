# shellcheck shell=sh
# `redlatch_before` and `redlatch_after` run in the checkout, before and after the command of a check.
#
# The second one writes records into the output, each with a letter first and NUL last: `p` if the file system shows
# reads, `r` with the time and the path of each file that was read, and `f` with the content of each report.
#
# `observe.rs` puts the texts of the observers in front, in $redlatch_wrapper, $redlatch_node, $redlatch_python and
# $redlatch_ruby. It also puts `index.sh` there.
redlatch_own=$(cd -P .. && pwd) redlatch_output=${REDLATCH_OUTPUT:?} redlatch_list=${REDLATCH_WATCHED:-}
unset REDLATCH_OUTPUT REDLATCH_WATCHED

redlatch_files() {
    find . \( -name .git -o -name node_modules -o -name .venv -o -name .tox -o -name .nox \) -prune -o -type f "$@"
}

# The files whose reads are observed. An overlay records no read of a file until a change, such as `touch`, has copied
# it.
redlatch_watched() {
    if [ -n "$redlatch_list" ]; then
        # shellcheck disable=SC2185 # The list has the paths.
        find -files0-from "$redlatch_list" -maxdepth 0 -regextype posix-extended \
            ! -regex '.*/(node_modules|\.venv|\.tox|\.nox)(/.*)?' -type f "$@"
    else
        redlatch_files "$@"
    fi
}

# Reporting must not alter the check. So it sets no variable and no option of a test tool: the project's own would
# replace them, or they would replace the project's defaults. The observers get in through files that the tools read
# anyway, or through `wrapper.sh`. They keep these files in $redlatch_own:
#
#   reports/   their reports, and those that the command writes into $REDLATCH_REPORTS
#   running/   the id of each observed process, because a tool that a test starts is not observed
#   copies     the project's own reports of the observed tests, which must not count twice
#   added      the files and folders that were added elsewhere, and are to be removed

# Puts a wrapper for a program into PATH, if the program exists.
redlatch_wrap() {
    redlatch_program=$(command -v "$1") || return 0
    # Unlike dash, bash passes on the variables whose names have other signs, such as `a-b`.
    if [ -x /bin/bash ]; then echo '#!/bin/bash -p'; else echo '#!/bin/sh'; fi >"$redlatch_own/bin/$1"
    printf "redlatch_%s='%s'\n" name "$1" program "$redlatch_program" own "$redlatch_own" log "$redlatch_log" \
        >>"$redlatch_own/bin/$1"
    printf '%s\n' "${redlatch_wrapper:?}" >>"$redlatch_own/bin/$1"
    chmod +x "$redlatch_own/bin/$1"
}

# Creates a folder with its parents, and notes the new ones.
redlatch_add_folder() {
    [ -d "$1" ] || { redlatch_add_folder "${1%/*}" && mkdir "$1" && echo "$1" >>"$redlatch_own/added"; }
}

redlatch_add_to_packages() {
    ln -s "$redlatch_own/redlatch.pth" "$1/" && echo "$1/redlatch.pth" >>"$redlatch_own/added"
}

redlatch_observe_python() {
    printf '%s\n' "${redlatch_python:?}" >"$redlatch_own/reports.py"
    # Python runs such a line in each file *.pth among its packages.
    redlatch_line="import io; redlatch = io.FileIO('$redlatch_own/reports.py')"
    redlatch_line="$redlatch_line; exec(redlatch.read(), {'own': '$redlatch_own'}); redlatch.close()"
    echo "$redlatch_line" >"$redlatch_own/redlatch.pth"
    # The virtual environments that the setup has left. Poetry keeps them in the home folder.
    find "$PWD" "$redlatch_own/home" -maxdepth 7 \
        \( -name .git -o -name node_modules -o -name lib -o -path '*/pkg/mod' \) -prune \
        -o -name pyvenv.cfg -printf '%h\n' | while IFS= read -r redlatch_folder; do
        for redlatch_packages in "$redlatch_folder"/lib/*3*/site-packages; do
            [ -x "$redlatch_folder/bin/python" ] && [ -d "$redlatch_packages" ] || continue
            redlatch_add_to_packages "$redlatch_packages"
        done
    done
    # Any other Python also reads the user's packages, which have a folder for each version.
    echo "$PATH" | tr : '\n' | while IFS= read -r redlatch_folder; do
        for redlatch_program in "$redlatch_folder"/python3.[0-9] "$redlatch_folder"/python3.[0-9][0-9]; do
            redlatch_packages=$redlatch_own/home/.local/lib/${redlatch_program##*/}/site-packages
            [ -x "$redlatch_program" ] && [ ! -e "$redlatch_packages/redlatch.pth" ] || continue
            redlatch_add_folder "$redlatch_packages" && redlatch_add_to_packages "$redlatch_packages"
        done
    done
    # A virtual environment of the machine, such as one of pipx, is read-only. Its programs get wrappers.
    cat >"$redlatch_own/python/sitecustomize.py" <<END
import os, sys
sys.path.remove("$redlatch_own/python")
before = os.environ.pop("REDLATCH_PYTHONPATH", "")
os.environ.update(PYTHONPATH=before[1:]) if before else os.environ.pop("PYTHONPATH", None)
$redlatch_line
# Load the module that this one has hidden. Python ignores the error if there is none.
del sys.modules["sitecustomize"]
import sitecustomize
END
    for redlatch_name in python python3 pytest py.test coverage tox nox; do
        redlatch_program=$(command -v "$redlatch_name") || continue
        for redlatch_program in "$redlatch_program" "$(readlink -f "$redlatch_program")"; do
            case $redlatch_program in "$redlatch_own"/*) break ;; esac
            [ ! -e "${redlatch_program%/*}/../pyvenv.cfg" ] || redlatch_wrap "$redlatch_name"
        done
    done
}

# RSpec adds up the option --require from all its sources. It reads only one of these two files.
redlatch_observe_rspec() {
    printf '%s\n' "${redlatch_ruby:?}" >"$redlatch_own/reports.rb"
    redlatch_options=$redlatch_own/home/.config/rspec/options
    [ -e "$redlatch_options" ] || redlatch_options=$redlatch_own/home/.rspec
    [ -e "$redlatch_options" ] || echo "$redlatch_options" >>"$redlatch_own/added"
    printf "\n--require '%s'\n" "$redlatch_own/reports.rb" >>"$redlatch_options"
}

redlatch_xml_files() {
    redlatch_files -name '*.xml' -printf '%T@ %p\0' | LC_ALL=C sort -z
}

redlatch_enable_reports() {
    export REDLATCH_REPORTS="$redlatch_own/reports"
    mkdir "$REDLATCH_REPORTS" "$redlatch_own/bin" "$redlatch_own/python" "$redlatch_own/running"
    touch "$redlatch_own/copies" "$redlatch_own/added"
    # Only XML that the command writes is a report.
    redlatch_xml_files >"$redlatch_own/old-xml"
    redlatch_log=$(readlink "/proc/$$/fd/1")
    printf '%s\n' "${redlatch_node:?}" >"$redlatch_own/reports.cjs"
    redlatch_wrap node
    redlatch_wrap go
    redlatch_observe_python
    redlatch_observe_rspec
    PATH=$redlatch_own/bin:$PATH
} 2>/dev/null

# The home folder may become the cache of later checks.
redlatch_disable_reports() {
    sed -i "\\,^--require '$redlatch_own/reports.rb'\$,d" "$redlatch_options"
    tac "$redlatch_own/added" | xargs -r -d '\n' rm -fd
}

# Prints the paths of the reports, with the oldest one of each kind first, because a later pass is a retry.
redlatch_reports() {
    {
        find "$redlatch_own/reports" -xtype f -printf '%T@ %p\0' | LC_ALL=C sort -z | cut -z -d ' ' -f 2-
        # Maven and Gradle copy the data of tests, which may contain old reports. In UTF-16, NUL follows each letter.
        redlatch_xml_files | LC_ALL=C comm -z -13 "$redlatch_own/old-xml" - | cut -z -d ' ' -f 2- |
            grep -zavE '/(test-classes|resources)/' | LC_ALL=C xargs -0r grep -lZaE '<.?t.?e.?s.?t.?s.?u.?i.?t.?e'
    } | xargs -0r realpath -z | grep -zavxFf "$redlatch_own/copies"
}

# Takes `report` if test tools are to write reports.
redlatch_before() {
    [ "$1" != report ] || redlatch_enable_reports
    redlatch_refresh_index "$redlatch_list"
    echo >"$redlatch_own/probe" && touch -a -d @1 "$redlatch_own/probe" && redlatch_watched -exec touch -a -d @1 {} + &&
        cat "$redlatch_own/probe" >/dev/null
    return 0
}

redlatch_after() {
    [ "$1" != report ] || redlatch_disable_reports
    find "$redlatch_own/probe" -newerat @2 -printf 'p\0'
    redlatch_watched -newerat @2 -printf 'r%A@ %p\0'
    [ "$1" = report ] || return 0
    # shellcheck disable=SC2016 # The inner shell expands $file.
    redlatch_reports | xargs -0r sh -c 'for file; do printf f; tr -d "\\0" <"$file"; printf "\\0"; done' sh
} >"$redlatch_output" 2>/dev/null
