#!/usr/bin/env bash
# A team founds an organism on one Debian server, decides from phones, loses the server, and grows to three servers.
# Needs what servers.sh needs. Arguments choose the parts that run after the server has booted.
# shellcheck source=/dev/null
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
. "$here/shared/namespaces.sh"
for file in "$here"/servers/{machines,people}.sh "$here"/one-server/*.sh; do . "$file"; done

install_person "$here/one-server/phone.mts"
create_network
start_forge 10.77.0.40 443 https://git.example.com
start_chat
prepare_team
power_on o
parts=(founds lands_from_phones hides_its_keys invites runs_again serves_a_renewed_certificate ends_an_emergency
    upgrades reboots_while_stopped is_restored moves_a_runner grows renews_after_the_growth)
for part in "${@:-${parts[@]}}"; do
    "$part"
    echo "one-server: $part ($SECONDS s)"
done
