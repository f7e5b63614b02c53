#!/usr/bin/env bash
# Runs a command with the programs that the suites in tests/interop need, and that the distribution lacks. It installs
# these programs from conda-forge, PyPI and npm into the target directory, once.
#
#   deploy/testing/interop.sh [COMMAND [ARGUMENT]...]      default: all suites in tests/interop
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

gitea=1.25.5
programs="$CARGO_TARGET_DIR/interop/gitea-$gitea"
if [ ! -x "$programs/bin/gitea" ]; then
    # Gitea uses the git of this system.
    redlatch_conda "$programs" --no-deps "gitea=$gitea"
fi

tofu=1.11.5
opentofu="$CARGO_TARGET_DIR/interop/opentofu-$tofu"
if [ ! -x "$opentofu/bin/tofu" ]; then redlatch_conda "$opentofu" "opentofu=$tofu"; fi

of_pypi=(mcp==2.4.1 schemathesis==4.32.5 mypy==2.5.0 ruff==0.17.9)
of_npm=(@modelcontextprotocol/sdk@1.32.3 typescript@7.1.2 @types/node@26.6.13 prettier@3.10.3
    verdaccio@6.10.4 @modelcontextprotocol/server-filesystem@2026.8.31 playwright-core@1.66.1 axe-core@4.14.2)
export AGENT_CLIENTS="$CARGO_TARGET_DIR/interop/agents"
if [ "$(cat "$AGENT_CLIENTS/installed" 2>/dev/null)" != "${of_pypi[*]} ${of_npm[*]}" ]; then
    rm -rf "$AGENT_CLIENTS"
    redlatch_conda "$AGENT_CLIENTS" python=3.12 pip
    "$AGENT_CLIENTS/bin/python" -m pip install --quiet --root-user-action ignore "${of_pypi[@]}"
    npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$AGENT_CLIENTS" "${of_npm[@]}"
    echo "${of_pypi[*]} ${of_npm[*]}" >"$AGENT_CLIENTS/installed"
fi

agents=(@anthropic-ai/claude-code@2.1.361 @openai/codex@0.182.0 @google/gemini-cli@0.72.0)
providers="$CARGO_TARGET_DIR/interop/providers"
if [ "$(cat "$providers/installed" 2>/dev/null)" != "${agents[*]}" ]; then
    rm -rf "$providers"
    npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$providers" "${agents[@]}"
    # This package's script links the program for this platform.
    npm rebuild --silent --prefix "$providers" @anthropic-ai/claude-code >/dev/null
    echo "${agents[*]}" >"$providers/installed"
fi

yarn=4.19.0
berry="$CARGO_TARGET_DIR/interop/yarn-$yarn"
export YARN_BERRY="$berry/node_modules/@yarnpkg/cli-dist/bin"
if [ ! -x "$YARN_BERRY/yarn.js" ]; then
    npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$berry" "@yarnpkg/cli-dist@$yarn"
fi

# python_tool VARIABLE NAME VERSION: installs a program with a Python of its own, and exports its folder.
python_tool() {
    local folder="$CARGO_TARGET_DIR/interop/$2-$3"
    export "$1=$folder"
    if [ ! -x "$folder/bin/$2" ]; then
        rm -rf "$folder"
        redlatch_conda "$folder" python=3.12 pip
        "$folder/bin/python" -m pip install --quiet --root-user-action ignore "$2==$3"
    fi
}
# This package contains the schemas of Kubernetes, so the validation needs no network.
python_tool KUBERNETES_VALIDATE kubernetes-validate 1.37.0
python_tool ANSIBLE_LINT ansible-lint 27.1.0

# The files of an empty server. The test's servers reach no mirror, so they have the packages' dependencies.
of_debian=systemd-sysv,dbus,openssh-server,python3,git,bubblewrap,ca-certificates,nftables,procps,make,faketime
export DEBIAN_TREE="$CARGO_TARGET_DIR/interop/debian"
if [ "$(id -u)" -eq 0 ] && [ "$(cat "$DEBIAN_TREE/installed" 2>/dev/null)" != "$of_debian" ]; then
    rm -rf --one-file-system "$DEBIAN_TREE"
    unshare --mount mmdebstrap --quiet --variant=apt --include="$of_debian" --dpkgopt=force-unsafe-io \
        "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$DEBIAN_TREE"
    echo "$of_debian" >"$DEBIAN_TREE/installed"
fi

# The package has the descriptions of all versions of GitHub, so only one file is unpacked.
octokit=24.0.0
described="$CARGO_TARGET_DIR/interop/octokit-$octokit"
export GITHUB_OPENAPI="$described/package/generated/api.github.com.json"
if [ ! -f "$GITHUB_OPENAPI" ]; then
    mkdir -p "$described"
    (cd "$described" && tar -xzf "$(npm pack --silent "@octokit/openapi@$octokit")" "${GITHUB_OPENAPI#"$described/"}" && rm ./*.tgz)
fi

# conda-forge has no promtool. Debian 12 packs it with a server, so the package is unpacked and not installed.
unpacked="$CARGO_TARGET_DIR/interop/promtool"
PATH="$PATH:$unpacked/usr/bin"
if ! command -v promtool >/dev/null 2>&1; then
    if [ "$(id -u)" -eq 0 ]; then apt-get update --quiet=2; fi
    mkdir -p "$unpacked"
    (cd "$unpacked" && { apt-get download promtool 2>/dev/null || apt-get download prometheus; } && dpkg-deb --extract ./*.deb . && rm ./*.deb)
fi

deploy/programs/build.sh
export PATH="$CARGO_TARGET_DIR/debug:$programs/bin:$opentofu/bin:$PATH"
[ "$#" -gt 0 ] || set -- deploy/testing/suites.sh tests/interop/*.sh
exec "$@"
