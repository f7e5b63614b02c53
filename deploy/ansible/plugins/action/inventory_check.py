"""Refuses slips in the inventory. Ansible ignores them, so a typo would silently drop a party, a check or a firewall."""

import difflib
import ipaddress
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ansible.plugins.action import ActionBase

# The variables that a user may set, by the form of their value.
TEXTS = "organism address repository url folder packages backups release release_policy boot_policy"
OPTIONS = "install admit connect forge"
OTHERS = "domain people prometheus fingerprint wait health_wait lost days"
VARIABLES = {f"redlatch_{name}": form for form in [TEXTS, OPTIONS, OTHERS] for name in form.split()}
# The group of hosts that belong to no party.
UNMANAGED = "unmanaged"


def suggestion(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    return "".join(f" Did you mean {it}?" for it in difflib.get_close_matches(name, list(known), 1, cutoff))


def value_slips(name: str, value: object) -> Iterator[str]:
    if value is None or value == [] or (isinstance(value, str) and not value.strip()):
        yield f"{name} is empty. Give it a value, or delete it."
    elif isinstance(value, float):
        yield f"{name} was read as the number {value}. Put it in quotes."
    elif isinstance(value, Mapping):
        for key, it in value.items():
            yield from value_slips(f"{name}.{key}", it)
    elif isinstance(value, list):
        for it in value:
            yield from value_slips(name, it)


def variable_slips(name: str, value: object) -> Iterator[str]:
    if slips := list(value_slips(name, value)):
        yield from slips
    elif VARIABLES[name] == TEXTS and isinstance(value, (int, list, Mapping)):
        yield f"{name} must be a text. Put it in quotes."
    elif VARIABLES[name] == OPTIONS and not isinstance(value, (list, Mapping)):
        yield f"{name} must be a dictionary of options."
    elif name == "redlatch_prometheus":
        for it in value if isinstance(value, list) else [value]:
            try:
                ipaddress.ip_network(str(it))
            except ValueError as error:
                yield f"{name} takes IP addresses and networks: {error}."


def host_slips(variables: Mapping[str, Any]) -> Iterator[str]:
    for name in variables:
        if name in VARIABLES:
            yield from variable_slips(name, variables[name])
        # A cache of facts keeps the answer of `party_info`.
        elif name != "redlatch_found" and (name.lower().startswith("redlatch") or suggestion(name, VARIABLES, 0.85)):
            yield f"The variable {name} is unknown.{suggestion(name, VARIABLES)}"


def slips_of(groups: Mapping[str, list[str]], hostvars: Any, roles: list[str]) -> Iterator[str]:
    parties = {host for role in roles for host in groups.get(role, [])}
    strays = set(groups["all"]) - parties - {"localhost", *groups.get(UNMANAGED, [])}
    for group in sorted(set(groups) - {*roles, "all", "ungrouped", UNMANAGED}):
        # A group of the user's own may hold parties, for example those of one site.
        if not groups[group] or strays.intersection(groups[group]):
            yield f"The group {group} is unknown.{suggestion(group, roles)}"
    for host in sorted(strays):
        yield f"The host {host} has no role. Put it into a role's group, or into the group {UNMANAGED}."
    hosts_by_slip: dict[str, list[str]] = {}
    for host in sorted(parties):
        for slip in dict.fromkeys(host_slips(hostvars[host])):
            hosts_by_slip.setdefault(slip, []).append(host)
    for slip, hosts in hosts_by_slip.items():
        yield f"{'All hosts' if len(hosts) == len(parties) else ', '.join(hosts)}: {slip}"


class ActionModule(ActionBase):  # type: ignore[misc]
    def run(self, tmp: None = None, task_vars: Any = None) -> Any:
        slips = list(slips_of(task_vars["groups"], task_vars["hostvars"], self._task.args["roles"]))
        return {"failed": True, "msg": " ".join([*slips, "Nothing has changed."])} if slips else {}
