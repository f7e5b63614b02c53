# shellcheck shell=sh
# Runs the command in $setup in the checkout, and packs what it has installed into /output.
#
# With $for_cache set, it also prints what the setup has used of the checkout, one fact on each line (see used_paths.rs). Access
# times show the files that it reads. strace shows the folders that it lists, and the paths that it only looks for.
# Without $for_cache, it prints only the files that the setup has read.
#
# /installed is a cached result that does not serve this commit. Only its downloads are unpacked, and with
# $keeps_packages also its environment of Python.
names() { find . -path ./.git -prune -o -print0 | LC_ALL=C sort -z; }
times_of_files() { find . ! -type d -printf '%P\t%A@ %C@\0' | LC_ALL=C sort -z; }
trace() { UV_USE_IO_URING=0 strace -f --seccomp-bpf -qq -y -e trace=%file,getdents64 -e signal=none -e verbose=none "$@"; }

# strace waits for every process, so the result of a setup that leaves a daemon comes through a pipe.
run_traced() {
    mkfifo /check/ended && exec 3<>/check/ended || return
    # shellcheck disable=SC2016 # The inner shell expands these.
    { trace -o /check/trace sh -c 'sh -c "$0" 3>&-; echo $? >&3' "$setup"; echo 1 >&3; } &
    read -r code <&3
    return "$code"
}

unpack_downloads() {
    tar -xf /installed -C /check downloads || return
    [ -n "${keeps_packages-}" ] || sed -i '/^tree\/\.venv$/d' /check/downloads
    [ ! -s /check/downloads ] || tar -xf /installed -C /check --skip-old-files --delay-directory-restore -T /check/downloads || return
    # Maven keeps what `mvn install` has built beside its downloads.
    [ ! -d ~/.m2 ] || find ~/.m2 -name maven-metadata-local.xml -printf '%h\0' | sort -z | xargs -0r rm -rf
}

names >/check/names || exit
if [ -e /installed ] && ! unpack_downloads; then
    echo "redlatch: the cached downloads cannot be unpacked, so the setup starts without them"
    chmod -R u+w ~ && find ~ -mindepth 1 -delete && : >/check/downloads || exit
    names | LC_ALL=C comm -z -13 /check/names - | xargs -0r rm -rf || exit
fi
# `setup.rs` puts `index.sh` in front.
redlatch_refresh_index
if [ -n "${for_cache?}" ]; then
    find . ! -type d -exec touch -h -a -d @1 {} + && times_of_files >/check/times || exit
    # This read must show below. Otherwise the file system records no reads.
    cat .git/HEAD >/dev/null
else
    xargs -0 touch -h -a -d @1 </check/names || exit
fi
if [ -n "$for_cache" ] && trace -o /dev/null true 2>/dev/null; then
    run_traced || exit
elif grep -qsx tree/.venv /check/downloads; then
    # Some tools refuse to create an environment that exists.
    sh -c "$setup" || { rm -rf .venv && sh -c "$setup"; } || exit
else
    sh -c "$setup" || exit
fi

export LC_ALL=C
set -e
if [ -n "$for_cache" ]; then
    times_of_files | comm -z -23 /check/times - | sed -z 's/\t[^\t]*$//'
else
    find . -path ./.git -prune -o ! -type d -newerat @2 -print0 | sort -z | comm -z -12 /check/names -
fi | tr '\n\0' '\\\n' >/check/read
# Tar stores a file under its first name, and later names as links to it. Tools link installed files to their downloads,
# which are also unpacked alone. So the home folder comes first.
(cd /check && find home -print0) >/check/kept
names | comm -z -13 /check/names - | sed -z 's,^\./,tree/,' >>/check/kept
cd /check
for folder in .cache/pip .cache/uv .cache/pypoetry/artifacts .cache/pypoetry/cache .npm/_cacache .cache/node/corepack \
    .cache/yarn .yarn/berry/cache .local/share/pnpm/store .bun/install/cache .cargo/registry .cargo/git go/pkg/mod \
    .m2/repository .m2/wrapper .gradle/caches/modules-2 .gradle/wrapper .gradle/jdks gems; do
    [ ! -d "home/$folder" ] || echo "home/$folder"
done >downloads
# An environment of Python that only links to the project has no copy of it.
local_packages=$(grep -sh '"url": *"file:' tree/.venv/lib/*/site-packages/*/direct_url.json || true)
[ -z "$local_packages" ] || echo "$local_packages" | grep -qv '"editable": *true' || echo tree/.venv >>downloads
tar -cf /output --null --no-recursion downloads -T kept

{
    [ -z "$for_cache" ] || grep -qxF .git/HEAD read || echo everything
    sed -E 's,^\.git/(objects|lfs)/.*,.git/objects,; /^\.git\/(objects|index)$/!{/^\.git\//d}; s/^/read /' read
    [ -e trace ] || echo untraced
    [ ! -e trace ] || grep -aoE 'getdents64\([0-9]+<[^>]*>|(<[^>]*>, |AT_FDCWD, |\()"[^"]*"' trace | sed -E '
        s/^getdents64.*<(.*)>$/listed \1/
        s/^[^"]*"(\/.*)"$/sought \1/
        s/^<([^>]*)>, "(.*)"$/sought \1\/\2/
        s/^[(A][^"]*"(.*)"$/ending \1/' | grep -aE '^ending |^[a-z]+ /check/tree(/|$)' |
        grep -avE '[ /](node_modules|\.venv|\.tox|\.nox|\.git|__pycache__)/' || true
} | sort -u >uses
printf '\nredlatch: the setup has used:\n'
if [ "$(wc -c <uses)" -le 500000 ]; then cat uses; else echo everything; fi
