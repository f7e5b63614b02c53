# shellcheck shell=sh disable=SC2154 # The sweep writes $real and $folder above these lines.
# Stands in for git: logs each call, and lets the call fail that the file `armed` describes.
place=${GIT_DIR:-$PWD} name='' is_value=''
for word; do
    case $is_value$word in
    +*) is_value='' ;;
    -c | -C | --git-dir) is_value=+ ;;
    -*) ;;
    *) name=$word && break ;;
    esac
done
case $place in
*/organism/verifiers/*) party=verifiers host=${place#*/organism/verifiers/} ;;
*/organism/clients/runner*) party=runner host=one ;;
*/organism/repositories/* | */organism/clients/*) party=gate host=one ;;
*) party=tool host=one ;;
esac
call="$party ${host%%/*} $name"
echo "$call" >>"$folder/calls"
{ read -r armed_party armed_name nth way <"$folder/armed"; } 2>/dev/null || exec "$real" "$@"
[ "$armed_party $armed_name" = "$party $name" ] && [ "$(grep -cxF -- "$call" "$folder/calls")" -ge "$nth" ] || exec "$real" "$@"

mkdir "$folder/failed/${host%%/*}" 2>/dev/null && is_first=1 || is_first=''
case $way$is_first in
killed1) ;;
killed-late1) "$real" "$@" ;;
timed-out*) while [ -s "$folder/armed" ]; do sleep 1; done ;;
no-space*) echo "fatal: write error: No space left on device" >&2 && exit 128 ;;
*) exec "$real" "$@" ;;
esac
kill -KILL $$
