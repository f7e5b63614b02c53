"""Compares the recorded calls of a test server with an OpenAPI description: compare.py FORGE DESCRIPTION CALLS

A request must be complete. An answer may leave members out, but each member must be described, with its type.
"""

import json
import re
import sys
from pathlib import Path
from urllib.parse import parse_qsl

import yaml

TYPES = {"object": dict, "array": list, "string": str, "integer": int, "number": (int, float), "boolean": bool}
# The relay sends these to every forge, also where only Gitea knows them.
COMMON_PARAMETERS = {"page", "per_page", "limit"}
# What GitLab's manual has, and its description lacks.
UNDESCRIBED = (
    "answer.access_level is no string",
    "statuses/{sha}: the status 201 is unknown",
    *(
        f"/{it}: the route is unknown"
        for it in ["user", "approval_rules", "push_rule", "notes", "notes/N", "resource_label_events"]
    ),
)

forge, source, calls = sys.argv[1:]
text = Path(source).read_text()
description = json.loads(text) if source.endswith(".json") else yaml.load(text, yaml.CSafeLoader)


def resolved(node):
    if "$ref" not in node:
        return node
    target = description
    for name in node["$ref"].split("/")[1:]:
        target = target[name]
    return resolved(target)


def variants(schema):
    """The alternatives of a schema, each without references and combinations."""
    schema = resolved(schema)
    choices = [[it] for it in schema.get("allOf", [])] + [schema[it] for it in ("oneOf", "anyOf") if it in schema]
    found = [schema]
    for choice in choices:
        found = [
            one | other | {"properties": one.get("properties", {}) | other.get("properties", {})}
            for one in found
            for part in choice
            for other in variants(part)
        ]
    return found


def faults(value, schema, place):
    return min((list(faults_of_variant(value, it, place)) for it in variants(schema)), key=len)


def faults_of_variant(value, schema, place):
    if value is None:
        if not schema.get("nullable") and forge == "github":
            yield f"{place} is null"
    elif isinstance(value, list) and forge == "gitlab" and schema.get("type") == "object":
        # GitLab describes many lists by their item.
        yield from faults(value, {"items": schema}, place)
    elif not isinstance(value, TYPES.get(schema.get("type"), object)):
        yield f"{place} is no {schema['type']}"
    elif value not in schema.get("enum", [value]):
        yield f"{place} cannot be {value}"
    elif isinstance(value, list):
        for item in value:
            yield from faults(item, schema.get("items", {}), place)
    elif isinstance(value, dict) and (members := schema.get("properties")):
        if place.startswith("request"):
            yield from (f"{place}.{it} is missing" for it in schema.get("required", []) if it not in value)
        for name, it in value.items():
            yield from (
                faults(it, members[name], f"{place}.{name}") if name in members else [f"{place}.{name} is unknown"]
            )


def schema_of(message):
    message = resolved(message)
    return message.get("content", {}).get("application/json", message).get("schema", {})


def faults_of_call(call, operation):
    parameters = [resolved(it) for it in operation.get("parameters", [])]
    known = {it["name"]: resolved(it.get("schema", it)) for it in parameters if it["in"] == "query"}
    for name, value in parse_qsl(call["query"]):
        if name not in COMMON_PARAMETERS and (name not in known or value not in known[name].get("enum", [value])):
            yield f"the parameter {name} is unknown, or cannot have its value"
    if call["body"] is not None:
        request = operation.get("requestBody") or next((it for it in parameters if it["in"] == "body"), {})
        yield from faults(call["body"], schema_of(request), "request")
    if call["status"] < 300:
        answer = operation["responses"].get(str(call["status"]))
        if answer is None:
            yield f"the status {call['status']} is unknown"
        elif call["status"] != 204:
            yield from faults(call["answer"], schema_of(answer), "answer")


paths = sorted(description["paths"], key=lambda it: it.count("{"))
patterns = [(re.compile(re.sub(r"\\{.*?}", "[^/]+", re.escape(it.removeprefix("/api/v4")))), it) for it in paths]
found, routes = set(), set()
for call in map(json.loads, set(Path(calls).read_text().splitlines())):
    if call["forge"] == forge:
        method = call["method"].lower()
        fitting = (it for pattern, it in patterns if pattern.fullmatch(call["path"]))
        path = next((it for it in fitting if method in description["paths"][it]), None)
        routes.add(route := f"{call['method']} {path or re.sub(r'/[0-9]+', '/N', call['path'])}")
        own = faults_of_call(call, description["paths"][path][method]) if path else ["the route is unknown"]
        found.update(f"{route}: {it}" for it in own)
gaps = {it for it in found if forge == "gitlab" and any(part in it for part in UNDESCRIBED)}
for fault in sorted(found - gaps):
    print(fault)
print(f"descriptions: {forge}: {len(routes)} routes, {len(found - gaps)} faults, {len(gaps)} known gaps")
sys.exit(bool(found - gaps or not routes))
