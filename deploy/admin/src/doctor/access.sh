# Fetches the newest commit of URL into FOLDER, then pushes the deletion of ABSENT_REF. access.rs sets the variables.
# The service's account reads the token itself. Exit code 3 means that only the push has failed.
set -eu
cd "$FOLDER"
unset GIT_DIR GIT_WORK_TREE GIT_OBJECT_DIRECTORY GIT_TRACE GIT_TRACE_CURL GIT_CURL_VERBOSE
export LC_ALL=C GIT_TERMINAL_PROMPT=0

# A verifier gives git neither its variables nor its home folder.
if [ "$KIND" = verifier.toml ]; then
    printf '[safe]\ndirectory = *\n' > .gitconfig
    unset https_proxy HTTPS_PROXY all_proxy ALL_PROXY SSH_AUTH_SOCK XDG_CONFIG_HOME GIT_ASKPASS GIT_CONFIG_COUNT \
        GIT_CONFIG_GLOBAL GIT_SSH GIT_SSH_COMMAND GIT_SSL_CAINFO GIT_SSL_NO_VERIFY
    export HOME="$FOLDER" GIT_CONFIG_NOSYSTEM=1
fi

if [ -n "$TOKEN_COMMAND$TOKEN_FILE" ]; then
    if [ -n "$TOKEN_COMMAND" ]; then
        text=$(sh -c "$TOKEN_COMMAND" 2> /dev/null) || { echo "token_command has failed" >&2; exit 1; }
    else
        text=$(cat -- "$TOKEN_FILE")
    fi
    password=$(printf '%s\n' "$text" | sed -n 's/^password=//p')
    login=$(printf 'x-access-token:%s' "${password:-$text}" | tr -cd '[:graph:]' | base64 | tr -d '\n')
    # A redirect would take the token to another host.
    export GIT_CONFIG_COUNT=3 GIT_CONFIG_KEY_0=http.extraHeader GIT_CONFIG_VALUE_0="Authorization: Basic $login" \
        GIT_CONFIG_KEY_1=http.followRedirects GIT_CONFIG_VALUE_1=false \
        GIT_CONFIG_KEY_2=credential.helper GIT_CONFIG_VALUE_2='' GIT_ASKPASS=''
fi
[ -z "$AUTHORITY" ] || export GIT_SSL_CAINFO="$AUTHORITY"
[ -z "$SSH_KEY" ] || export GIT_SSH_COMMAND="ssh -o BatchMode=yes -o IdentitiesOnly=yes -i \"\$SSH_KEY\""

git clone -q --bare --template= --no-local --no-tags --depth 1 --filter=tree:0 -- "$URL" clone || exit 1
[ -z "$ABSENT_REF" ] ||
    git --git-dir=clone push -q --no-verify --no-signed --no-follow-tags -- "$URL" ":$ABSENT_REF" || exit 3
