# Runs a setup in the checkout, and packs what it has installed into /output. The caller defines the function `setup`.
#
# Every file of the checkout gets an old access time first, so the file system shows which ones the setup reads. If it
# reads more than the dependency files, its result may contain the project. With `only_downloads` set, the archive then
# has only the folders in which package managers keep their downloads. The last line of the output says what was read.
names() { find . -path ./.git -prune -o -print0 | LC_ALL=C sort -z; }
times_of_files() { find . ! -type d -printf '%P\t%A@ %C@\0' | LC_ALL=C sort -z; }

find . ! -type d -exec touch -h -a -d @1 {} + && names >/check/names && times_of_files >/check/times || exit
# This read must show below. Otherwise the file system records no reads.
cat .git/HEAD >/dev/null
(setup) || exit

export LC_ALL=C
set -e
times_of_files | comm -z -23 /check/times - | sed -z 's/\t[^\t]*$//' | sort -z >/check/read
other=$(sort -z /dependency-files | comm -z -23 /check/read - | sed -zE '/^\.git\/(objects|lfs)\//b; /^\.git\//d' |
    head -z -n 1 | tr '\n' ' ' | tr -d '\0')
grep -qzxF .git/HEAD /check/read || other="unknown files"
names | comm -z -13 /check/names - | sed -z 's,^\./,tree/,' >/check/kept
cd /check
find home -print0 >>kept
if [ -n "$other" ] && [ -n "$only_downloads" ]; then
    # Maven keeps what `mvn install` has built beside its downloads.
    [ ! -d home/.m2 ] || find home/.m2 -name maven-metadata-local.xml -printf '%h\0' | sort -z | xargs -0r rm -rf
    for folder in .cache/pip .cache/uv .cache/pypoetry/artifacts .cache/pypoetry/cache .npm/_cacache .cache/node/corepack \
        .cache/yarn .yarn/berry/cache .local/share/pnpm/store .cargo/registry .cargo/git go/pkg/mod .m2/repository \
        .m2/wrapper .gradle/caches/modules-2 .gradle/wrapper; do
        [ ! -d "home/$folder" ] || find "home/$folder" -print0
    done >kept
fi
tar -cf /output --null --no-recursion -T kept
printf '\nredlatch: besides its dependency files, the setup has read: %s\n' "$other"
