# A real Gitea with the private repository team/demo, and assertions. The caller is in the folder `work`, and defines `fail`.

# Gitea refuses to run as root.
as_forge=()
if [ "$(id -u)" -eq 0 ]; then
    as_forge=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
    git config --global safe.directory '*'
fi
chmod 755 "$work"
install -d -m 777 forge
install "$(command -v gitea)" forge/gitea
gitea() {
    HOME="$work/forge" USER="$("${as_forge[@]}" id -un)" "${as_forge[@]}" forge/gitea --work-path "$work/forge" --config "$work/forge/app.ini" "$@"
}

# Runs a command that must end with this exit code, and print these words.
expect() {
    local code=0
    "${@:3}" >"$work/answer" 2>&1 || code=$?
    [ "$code" = "$1" ] && grep -qF -- "$2" "$work/answer" || fail "${*:3}: exit code $code, expected $1 and '$2'"
}
# Repeats a command until it prints these words. The pauses grow, because each try slows what it waits for.
await() {
    local until=$((SECONDS + 600)) tenths=1
    until grep -qF -- "$1" <<<"$("${@:2}" 2>&1 | tee "$work/answer")"; do
        [ "$SECONDS" -lt "$until" ] || fail "${*:2} never prints '$1'"
        sleep "0.$((tenths < 9 ? ++tenths : 9))"
    done
}
same() { [ "$1" = "$2" ] || fail "$3: $1 is not $2"; }
# api USER METHOD PATH [BODY]
api() {
    curl --silent --show-error --fail-with-body --cacert "$work/ca.pem" --header "Authorization: token $(cat "$work/$1.token")" \
        --request "$2" ${4:+--json "$4"} "$origin/api/v1/${3/#./repos/team/demo}"
}
head_of() { git ls-remote "$url" "refs/heads/$1" | cut -f1; }
# Prints the commit that the newest merge has brought to main.
last_merged() { api agent GET "./git/commits/$(head_of main)" | jq -r '.parents[1].sha'; }
# Commits a file on a new branch that begins at main.
commit() {
    git fetch --quiet && git checkout --quiet -B "$1" origin/main && echo "$1" >"$1" && git add . && git commit --quiet -m "$1"
}
# Opens a pull request for a new commit, and prints its number.
request() {
    commit "$1" && git push --quiet origin "$1" 2>"$work/answer"
    api agent POST ./pulls "{\"title\":\"$1\",\"head\":\"$1\",\"base\":\"main\"}" | jq .number
}

scopes_of_the_manual=write:repository,write:issue,read:user
# make_token USER NAME SCOPES: writes NAME.token.
make_token() {
    (cd "$work" && umask 077 && gitea admin user generate-access-token --username "$1" --token-name "$2" --scopes "$3" |
        grep -oE '[0-9a-f]{40}' >"$2.token")
}

# start_forge IP PORT ORIGIN
start_forge() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
    openssl req -x509 "${key[@]}" -subj /CN=authority -keyout ca.key -out ca.pem 2>/dev/null
    openssl req -x509 "${key[@]}" -subj /CN=forge -keyout forge/tls.key -out forge/tls.pem -CA ca.pem -CAkey ca.key \
        -addext "subjectAltName=IP:$1,DNS:git.example.com" -addext basicConstraints=CA:FALSE 2>/dev/null
    origin=$3 url="$3/team/demo.git"
    cat >forge/app.ini <<END
[server]
PROTOCOL = https
HTTP_ADDR = $1
HTTP_PORT = $2
ROOT_URL = $origin/
CERT_FILE = $work/forge/tls.pem
KEY_FILE = $work/forge/tls.key
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 30000
[repository]
ROOT = $work/forge/repositories
[security]
INSTALL_LOCK = true
[actions]
ENABLED = false
[cron.update_checker]
ENABLED = false
END
    chmod 666 forge/{app.ini,tls.*}
    gitea migrate >answer 2>&1 || fail "no database"
    for user in team relay agent reader; do
        gitea admin user create --username "$user" --password 'a test only' --email "$user@example.org" \
            --must-change-password=false >answer 2>&1 || fail "no user"
    done
    for user in team agent reader; do make_token "$user" "$user" all; done
    make_token relay relay "$scopes_of_the_manual"
    make_token team administrator "$scopes_of_the_manual"
    # Each push starts Gitea three more times, as hooks. They start faster with fewer garbage collections.
    GOGC=800 start log gitea web
    await '"login"' api team GET user
    api team POST user/repos '{"name":"demo","auto_init":true,"private":true}' >answer
    api team PUT ./collaborators/agent '{"permission":"write"}'
    export GIT_SSL_CAINFO="$work/ca.pem"
    # Reading the system's authorities would take most of the time of each git command.
    mkdir -p no-authorities && git config --global http.sslCAPath "$work/no-authorities"
    git config --global credential.helper "!printf 'username=agent\npassword=%s\n' $(cat agent.token) #"
    git config --global user.name agent && git config --global user.email agent@example.org
}

# Starts a command in a process group of its own, which ends with this script.
groups=()
start() {
    set -m
    "${@:2}" >>"$work/$1" 2>&1 </dev/null &
    set +m
    groups+=("-$!")
    disown
}
stop_all() {
    kill -- "${groups[@]}" 2>/dev/null || true
    while kill -0 -- "${groups[@]}" 2>/dev/null; do sleep 0.1; done
    rm -rf "$work"
}
