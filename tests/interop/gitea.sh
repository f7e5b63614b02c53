#!/usr/bin/env bash
# The gate refuses the repository of a real Gitea, leaves its hooks alone, and works where its hint says.
# Needs `redlatch` and `gitea` in PATH.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
export HOME="$work" GIT_CONFIG_NOSYSTEM=1

fail() {
    echo "gitea: $*" >&2
    exit 1
}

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

cat >forge/app.ini <<END
[server]
PROTOCOL = http+unix
HTTP_ADDR = $work/forge/socket
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[repository]
ROOT = $work/forge/repositories
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
END
chmod 666 forge/app.ini
gitea migrate >log 2>&1 || fail "no database: $(cat log)"
gitea admin user create --username team --password 'a test only' --email team@example.org --must-change-password=false >log 2>&1 ||
    fail "no user: $(cat log)"
set -m
gitea web >log 2>&1 &
server=$!
set +m
trap 'kill -- "-$server"; wait; rm -rf "$work"' EXIT
curl --silent --show-error --fail --retry 60 --retry-delay 1 --retry-all-errors --unix-socket forge/socket --user 'team:a test only' \
    --json '{"name":"demo","auto_init":true}' http://localhost/api/v1/user/repos >answer 2>&1 || fail "no repository: $(cat answer log)"

repository="$work/forge/repositories/team/demo.git"
redlatch init --dev organism >/dev/null
gate() {
    redlatch --dir organism gate "$@" >answer 2>&1
}
assert_refused() {
    if gate "$1" --repo "$repository"; then fail "gate $1 accepts the repository of the forge"; fi
    grep -q 'Gitea or Forgejo manages' answer || fail "gate $1 does not name the forge: $(cat answer)"
}

cp -r "$repository" before
assert_refused install
diff -r before "$repository" || fail "gate install changed the repository of the forge"
# Earlier releases advised this.
rm "$repository"/hooks/{pre-receive,proc-receive,post-receive}
assert_refused install
assert_refused check

git clone --quiet --bare "$repository" protected.git
gate install --repo protected.git || fail "the hint leads nowhere: $(cat answer)"
