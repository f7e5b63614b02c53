"""Lets Prometheus reach the diagnostics of one party, which listen only on loopback."""

import ipaddress
import re
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: metrics_port
short_description: Forward a port to the diagnostics of a redlatch party
description: Returns the public C(port), which is the port of the diagnostics plus 10000.
options:
  folder: {description: The party's folder., type: path, required: true}
  default: {description: The diagnostics port if the configuration names none., type: int, required: true}
  callers: {description: The IP addresses and networks that may connect., type: list, elements: str, required: true}
"""

SOCKET = """\
[Unit]
Description=redlatch metrics for Prometheus
After=nftables.service

[Socket]
ListenStream={port}
# There are two filters, because a container may ignore the first, and `nft flush ruleset` removes the second.
IPAddressDeny=any
IPAddressAllow={callers}
ExecStartPre={nft} "add table {table}; delete table {table}; table {table} {{ chain input {{ \
type filter hook input priority filter; {rules}; tcp dport {port} drop; }}; }}"

[Install]
WantedBy=sockets.target
"""
SERVICE = """\
[Unit]
Description=redlatch metrics for Prometheus
Requires=%N.socket
After=%N.socket

[Service]
ExecStart=/lib/systemd/systemd-socket-proxyd --connections-max=16 {diagnostics}
DynamicUser=yes
CapabilityBoundingSet=
PrivateDevices=yes
ProtectHome=yes
SystemCallFilter=@system-service
"""
# Ends this module's lines among the administrator's own rules.
MARK = " # redlatch_prometheus"


def text(path: Path) -> str:
    return path.read_text() if path.exists() else ""


def write(module: AnsibleModule, path: Path, content: str) -> bool:
    if text(path) == content:
        return False
    draft = path.with_name(f".{path.name}")
    draft.write_text(content)
    module.atomic_move(str(draft), str(path))
    return True


def main() -> None:
    options = {
        "folder": {"type": "path", "required": True},
        "default": {"type": "int", "required": True},
        "callers": {"type": "list", "elements": "str", "required": True},
    }
    module = AnsibleModule(options)
    folder = Path(module.params["folder"])
    configured = re.search(r'(?m)^diagnostics *= *"(\S+:\d+)"', "\n".join(map(text, sorted(folder.glob("*.toml")))))
    diagnostics = configured[1] if configured else f"127.0.0.1:{module.params['default']}"
    port = int(diagnostics.rpartition(":")[2]) + 10000
    callers = [ipaddress.ip_network(it) for it in module.params["callers"]]
    rules = [f"{'ip' if it.version == 4 else 'ip6'} saddr {it} tcp dport {port} accept" for it in callers]
    socket = SOCKET.format(
        port=port,
        callers=" ".join(map(str, callers)),
        nft=module.get_bin_path("nft") or module.fail_json(msg="Install the package nftables, and repeat the play."),
        table=f"inet redlatch_metrics_{port}",
        rules="; ".join(rules),
    )

    unit = Path(f"/etc/systemd/system/redlatch-metrics-{port}.socket")
    service = unit.with_suffix(".service")
    files = {unit: socket, service: SERVICE.format(diagnostics=diagnostics)}
    is_active = module.run_command(["systemctl", "is-active", unit.name])[0] == 0
    changed = not is_active or any(text(path) != content for path, content in files.items())
    if changed:
        # The port closes first, so an interrupted play leaves no former caller in force.
        module.run_command(["systemctl", "stop", unit.name, service.name], check_rc=is_active)
        for path, content in files.items():
            write(module, path, content)
        module.run_command(["systemctl", "enable", "--now", unit.name], check_rc=True)

    if (folder / "firewall/callers.toml").exists():
        own_rules = folder / "firewall/input.nft"
        others = [it for it in text(own_rules).splitlines() if not it.endswith(MARK)]
        if write(module, own_rules, "\n".join([*(it + MARK for it in rules), *others, ""])):
            changed = True
            module.run_command(["redlatch", "firewall", "--folder", str(folder)], check_rc=True)
    module.exit_json(changed=changed, port=port)


if __name__ == "__main__":
    main()
