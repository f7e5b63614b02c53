# shellcheck shell=sh
# Makes git's index match the checkout. Otherwise `git status` or `git describe --dirty` would read every file, and each
# would count as tested. Call this before the access times are reset.
#
# The argument names a file that lists the watched files of an overlay. Without it, the checkout is a copy.
redlatch_refresh_index() (
    [ -d .git ] && touch ../now || exit
    # Git reads each file that is as new as the index, in whole seconds. So the files move to the end of the previous
    # second. They must stay newer than the cache, because build tools compare the times.
    if [ "$(stat -c %Y /cache)" = "$(stat -c %Y ../now)" ]; then sleep 1 && touch ../now; fi
    past=@$(($(stat -c %Y ../now) - 1)).999999999
    rm ../now
    # Resetting an access time sets the change time, and can give a file of an overlay another inode.
    git config core.trustctime false && git config core.checkStat minimal || exit
    if [ -z "${1-}" ]; then
        git ls-files -z | xargs -0r touch -c -h -m -d "$past" --
        git update-index -q --refresh
    # Git compares each path with each file, so a long list would be slow. Only a trial watches so many files.
    elif [ -s "$1" ] && [ "$(tr -cd '\0' <"$1" | wc -c)" -le 2000 ]; then
        # shellcheck disable=SC2185 # The list has the paths.
        find -files0-from "$1" -maxdepth 0 -newermt "$past" -exec touch -h -m -d "$past" {} +
        git --literal-pathspecs add --refresh --pathspec-from-file="$1" --pathspec-file-nul
    fi
) >/dev/null 2>&1
