#!/bin/sh
# The programs of npm.toml. The effector runs them in an empty folder: publish or check, then FILE VERSION TAG.
set -eu
file="$2" version="$3" tag="$4"

# The token is only for this registry.
registry="${REGISTRY%/}/"
printf 'registry=%s\n%s:_authToken=${NPM_TOKEN}\nupdate-notifier=false\nfetch-retries=0\n' "$registry" "${registry#*:}" >.npmrc

# Prints the manifest with the code that `npm publish` uses. Another reader of tarballs could find another manifest.
manifest() {
    node -e 'require("module").createRequire(fs.realpathSync(process.argv[1]))("pacote")
        .manifest(`file:${process.argv[2]}`, { fullMetadata: true, fullReadJson: true })
        .then((it) => console.log(JSON.stringify(it)))' "$(command -v npm)" "$file"
}

case "$1" in
publish)
    if ! manifest | jq --exit-status --slurp --arg name "$PACKAGE" --arg version "$version" --arg access "$ACCESS" '.[0]
        | .name == $name and .version == $version and (has("tag") | not)
        and (.publishConfig // {} | . == {} or . == {access: $access})' >/dev/null; then
        echo "The tarball must be $PACKAGE $version, without a publishConfig of its own."
        touch refused
        exit 1
    fi
    exec npm publish --ignore-scripts --access "$ACCESS" --tag "$tag" "$file"
    ;;
check)
    if [ -e refused ]; then exit 3; fi
    own="sha512-$(openssl dgst -sha512 -binary "$file" | openssl base64 -A)"
    published="$(npm view "$PACKAGE@$version" dist.integrity)"
    # Another tarball has this version for ever. An absent version may be on its way, so that proves nothing.
    if [ "$published" != "$own" ]; then
        if [ "${#published}" = "${#own}" ] && [ "${published%%-*}" = sha512 ]; then exit 3; fi
        exit 1
    fi
    [ "$(npm view "$PACKAGE@$tag" version)" = "$version" ]
    ;;
esac
