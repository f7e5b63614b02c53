"""Reads what a server has of one party. Changes nothing."""

import hashlib
import re
import shutil
import socket
import time
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: party_info
short_description: Read the files, packages and process of a redlatch party
description: The playbooks keep no state of their own. They continue from what this module finds.
options:
  name: {description: The party's name., type: str, required: true}
  folder: {description: The folder in or below which the party is enrolled., type: path, required: true}
  unit: {description: The party's systemd unit. Empty for a party without a process., type: str, default: ""}
  peers: {description: Host names that this machine must resolve., type: list, elements: str, default: []}
"""


def text(path: Path) -> str:
    return path.read_text() if path.exists() else ""


def resolves(name: str) -> bool:
    try:
        return bool(socket.getaddrinfo(name.strip("[]"), None))
    except OSError:
        return False


def enrolled(path: Path) -> dict[str, object]:
    values = dict(re.findall(r'(?m)^(role|port_offset) = "?(\w+)', path.read_text()))
    return {"name": path.stem, "role": values.get("role"), "port_offset": int(values.get("port_offset", 0))}


def files(top: Path, name: str) -> dict[str, object]:
    folders = [top, *sorted(it for it in top.glob("*") if it.is_dir())]
    own = next((it for it in folders if (it / f"{name}.enrol").exists()), None)
    geneses = [it / "genesis.cbor" for it in folders if (it / "genesis.cbor").exists()]
    data = re.search(r"""(?m)^data *= *["'](.*?)["']""", text((own or top) / "node.toml"))
    return {
        "data": str((own or top) / data[1]) if data else "",
        "folder": str(own or top),
        "enrolment": text(own / f"{name}.enrol") if own else "",
        "installed": next((str(own / it) for it in ["admission", "act", "bundle"] if own and (own / it).exists()), ""),
        "builds": text(own / "builds.txt").split() if own else [],
        "enrolled": [enrolled(it) for folder in folders for it in folder.glob("*.enrol")],
        "instances": [it.name for it in folders[1:] if "@" in it.name],
        # `redlatch server found` has set up this server.
        "is_first_server": (top / "server/bundle").exists(),
        "is_connected": bool(own and (own / "forge.toml").exists()),
        "organisms": [hashlib.sha256(it.read_bytes()).hexdigest() for it in geneses],
    }


def process(module: AnsibleModule, unit: str) -> dict[str, object]:
    show = ["systemctl", "show", "--property=ActiveState,UnitFileState,MainPID", unit]
    state = dict(it.split("=") for it in module.run_command(show, check_rc=True)[1].splitlines())
    query = ["dpkg-query", "--show", "--showformat=${Package},${Version},${db:Status-Status}\n", "redlatch*"]
    packages = [it.split(",") for it in module.run_command(query, expand_user_and_vars=False)[1].splitlines()]
    try:
        # A new package unlinks the executable of a running process.
        is_current = Path(f"/proc/{state['MainPID']}/exe").readlink().exists()
    except FileNotFoundError:
        is_current = False
    return {
        "server": text(Path("/proc/sys/kernel/random/boot_id")) + socket.gethostname(),
        "packages": [name for name, _, status in packages if status not in {"not-installed", "config-files"}],
        # An interrupted installation leaves a package without a version here.
        "versions": {name: version for name, version, status in packages if status == "installed"},
        "is_enabled": state["UnitFileState"] == "enabled",
        "is_started": state["ActiveState"] in {"active", "activating"},
        "is_down": state["MainPID"] == "0",
        "is_current": is_current,
        "full_folders": [it for it in ["/usr", "/var/cache", "/var/lib"] if shutil.disk_usage(it).free < 1 << 30],
    }


def main() -> None:
    options = {
        "name": {"required": True},
        "folder": {"type": "path", "required": True},
        "unit": {"default": ""},
        "peers": {"type": "list", "elements": "str", "default": []},
    }
    module = AnsibleModule(options, supports_check_mode=True)
    found = files(Path(module.params["folder"]), module.params["name"])
    if module.params["unit"]:
        found |= process(module, module.params["unit"])
    found |= {"time": time.time(), "unresolved": [it for it in module.params["peers"] if not resolves(it)]}
    module.exit_json(changed=False, ansible_facts={"redlatch_found": found})


if __name__ == "__main__":
    main()
