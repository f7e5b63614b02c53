#!/usr/bin/env bash
# Runs `redlatch chaos` of the older build, which is release 1.1.0 or a later one. The organism keeps that build's feature
# level. Each node takes one of the two builds at each start, by chance.
#
#   deploy/release/mixed-chaos.sh OLD NEW [OPTION]...      two folders with binaries; options go to `redlatch chaos`
set -euo pipefail
old="$(realpath -e "${1:?name the folder with the older binaries}")"
new="$(realpath -e "${2:?name the folder with the newer binaries}")"
programs="$(mktemp -d)"
trap 'rm -rf "$programs"' EXIT

# The tool starts the programs in its own folder.
cp "$old"/redlatch{,-verifier,-sentinel,-actuator,-runner} "$programs"
cat >"$programs/redlatch-node" <<SCRIPT
#!/usr/bin/env bash
builds=(${old@Q} ${new@Q})
node="\${builds[RANDOM % 2]}/redlatch-node"
echo "\$node" >>"\$0.starts"
exec "\$node" "\$@"
SCRIPT
chmod +x "$programs/redlatch-node"
"$programs/redlatch" chaos "${@:3}"
echo "starts of each build:"
sort "$programs/redlatch-node.starts" | uniq -c
[ "$(sort -u "$programs/redlatch-node.starts" | wc -l)" = 2 ]
