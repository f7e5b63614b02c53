"""Compares rustdoc's JSON with the public items of releases: public-items.py FOLDER (LIST... | --record LIST)

A list has one fact on each line, such as a path, a signature or a request's members. Each fact must still hold.
cargo-semver-checks cannot replace this script: it follows no re-export into another crate, and knows no requests.
"""

import gc
import json
import lzma
import re
import sys
from collections import defaultdict
from pathlib import Path

FORMAT_VERSION = 57
PROMISED_CRATES = ("redlatch_admin::", "redlatch_client::", "redlatch_types::")
# These are answers, although some functions take them, for example to print them.
ANSWERS = re.compile(r"redlatch_client::(answer::.*|Failure|Progress)")
# The facts omit these labels of rustdoc's JSON, and also the content of the ignored ones.
IGNORED = {"lifetime", "modifier", "is_const", "abi"}
TRANSPARENT = {"resolved_path", "type", "args", "angle_bracketed", "primitive", "generic", "trait_bound", "trait"}

gc.disable()  # Collections would take most of the time, and free nothing.
crates = [json.loads(file.read_text()) for file in Path(sys.argv[1]).glob("*.json")]
if {crate["format_version"] for crate in crates} != {FORMAT_VERSION}:
    sys.exit(f"public-items: {sys.argv[1]} has no JSON of format {FORMAT_VERSION}. Adapt this script to rustdoc.")


def definition(crate, number):
    """Identifies an item across crates, by the path of its definition and its kind."""
    summary = crate["paths"].get(str(number))
    if summary:
        return "::".join(summary["path"]), summary["kind"]
    # A private module has no path. It appears if a glob re-exports its items.
    is_module = "module" in crate["index"].get(str(number), {}).get("inner", ())
    return (f"{id(crate)} {number}", "module") if is_module else None


def children(crate, numbers):
    return [crate["index"][str(number)] for number in numbers if str(number) in crate["index"]]


local = [(crate, item) for crate in crates for item in crate["index"].values() if item["crate_id"] == 0]
defined = {key: (crate, item) for crate, item in local if (key := definition(crate, item["id"]))}


def exports(prefix, module):
    """Yields each public path below a module, with its definition. Follows re-exports, also into other crates."""
    crate, item = defined[module]
    content = item["inner"][module[1]]
    for child in children(crate, content.get("items", content.get("variants"))):
        use = child["inner"].get("use", child)
        key = definition(crate, use["id"])
        if key and not use.get("is_glob"):
            yield f"{prefix}::{use['name']}", key
        if key in defined and (use.get("is_glob") or key[1] == "module"):
            yield from exports(prefix if use.get("is_glob") else f"{prefix}::{use['name']}", key)


roots = [definition(crate, crate["root"]) for crate in crates]
paths = sorted(pair for root in roots for pair in exports(root[0], root))


class Facts:
    """The facts about released items. An item's name is one of its released paths, so a move changes no fact."""

    def __init__(self, released_paths):
        self.names = {}
        for path, key in sorted(paths, key=lambda pair: not pair[0].startswith(PROMISED_CRATES)):
            if path in released_paths and key in defined and key[1] != "module":
                self.names.setdefault(key, path)
        self.lines = {f"{path} is {'a module' if key[1] == 'module' else self.name(key)}" for path, key in paths}
        self.member_lists, self.contents = defaultdict(set), defaultdict(set)
        self.passed, self.returned = set(), set()
        self.traits = {name for key, name in self.names.items() if key[1] == "trait"}
        for key, name in self.names.items():
            self.add(*defined[key], name, name)
        for crate, item in local:
            if "impl" in item["inner"]:
                self.add_impl(crate, item["inner"]["impl"])

    def name(self, key):
        return self.names.get(key) or key[0].rpartition("::")[2]

    def show(self, crate, owner, value):
        """Writes a part of the JSON as a text that does not depend on rustdoc's numbers, or on imports."""
        if isinstance(value, list):
            return ", ".join(filter(None, (self.show(crate, owner, part) for part in value)))
        if not isinstance(value, dict):
            return str(value or "")
        if "id" in value:
            arguments = self.show(crate, owner, value["args"])
            return self.name(definition(crate, value["id"]) or (value["path"], "")) + (arguments and f"<{arguments}>")
        if value in ({"generic": "Self"}, {"tuple": []}):
            return "()" if "tuple" in value else owner
        # Skip declarations of lifetimes, and the generic parameter that rustdoc invents for `impl Trait`.
        if "lifetime" in value.get("kind", ()) or value.get("name", "").startswith("impl "):
            return ""
        parts = [(label, self.show(crate, owner, part)) for label, part in value.items() if label not in IGNORED]
        return " ".join(text if label in TRANSPARENT else f"{label}({text})" for label, text in parts if text)

    def add(self, crate, item, name, owner):
        """Adds the facts about an item and its members. `owner` is the type or trait that it belongs to."""
        [(kind, content)] = item["inner"].items()
        content = {"type": content} if kind in ("struct_field", "macro") else content
        shape = {label: content.get(label) for label in ("type", "header", "generics", "bounds") if kind != "macro"}
        members = children(crate, content.get("variants", content.get("items", [])))
        if kind == "function":
            shape["inputs"] = [type_ for _, type_ in content["sig"]["inputs"]]
            shape["output"] = content["sig"]["output"]
            if content["header"]["is_const"]:
                self.lines.add(f"{name} can be called in constants")
            if name.startswith(PROMISED_CRATES[:2]):
                self.passed |= mentions(self.show(crate, owner, shape["inputs"])) - {owner}
                # A caller who implements a trait also builds the results of its methods.
                results = self.passed if owner in self.traits else self.returned
                results |= mentions(self.show(crate, owner, shape["output"])) - {owner}
        elif kind == "struct_field":
            self.contents[owner] |= mentions(self.show(crate, owner, shape))
        elif kind == "trait" and name.startswith(PROMISED_CRATES):
            optional = ("has_body", "value")
            required = [it["name"] for it in members if not any(map([*it["inner"].values()][0].get, optional))]
            self.lines.add(f"{name} requires only {', '.join(sorted(required))}")
        elif kind in ("struct", "variant"):
            form, fields = ("unit", []) if isinstance(content["kind"], str) else [*content["kind"].items()][0]
            is_named = isinstance(fields, dict)
            members = children(crate, fields["fields"] if is_named else fields)
            is_private = fields["has_stripped_fields"] if is_named else None in fields
            if not is_private and "non_exhaustive" not in item["attrs"]:
                if not is_named:
                    self.lines.add(f"{name} is a {form} of {len(fields)}")
                elif name.startswith(PROMISED_CRATES):
                    self.lines.add(f"{name} can be built by a caller")
                    self.member_lists[owner].add(f"{name} has only {', '.join(sorted(it['name'] for it in members))}")
        self.lines.add(f"{name} {kind} {self.show(crate, owner, shape)}".strip())
        for member in members:
            self.add(crate, member, f"{name}::{member['name']}", owner)

    def add_impl(self, crate, impl):
        owner, trait = (self.show(crate, "", impl[part]) for part in ("for", "trait"))
        is_internal = trait == "StructuralPartialEq" or impl["is_synthetic"] and trait not in ("Send", "Sync")
        if impl["blanket_impl"] or impl["is_negative"] or is_internal or not mentions(f"{owner} {trait}"):
            return
        if trait:
            self.lines.add(f"{owner} implements {trait}")
        for item in children(crate, impl["items"]):
            if not trait or "assoc_type" in item["inner"]:
                name = f"{owner} as {trait}" if trait else owner.partition("<")[0]
                self.add(crate, item, f"{name}::{item['name']}", owner.partition("<")[0])

    def with_contents(self, types):
        larger = types.union(*(self.contents[name] for name in types))
        return types if larger == types else self.with_contents(larger)

    def listed(self, answers=()):
        return self.lines.union(*(lines for name, lines in self.member_lists.items() if name not in answers))

    def answers(self):
        """Only these types may get new members: calls return them, and no call takes them, not even inside another."""
        only_returned = self.with_contents(self.returned) - self.with_contents(self.passed)
        return only_returned | set(filter(ANSWERS.fullmatch, self.member_lists))


def mentions(text):
    return set(re.findall(r"redlatch_\w+(?:::\w+)+", text))


if sys.argv[2] == "--record":
    facts = Facts({path for path, _ in paths})
    Path(sys.argv[3]).write_bytes(lzma.compress("\n".join(sorted(facts.listed(facts.answers()))).encode()))
    sys.exit()
for file in sys.argv[2:]:
    released = set(lzma.decompress(Path(file).read_bytes()).decode().split("\n"))
    broken = sorted(released - Facts({line.partition(" is ")[0] for line in released}).listed())
    if broken:
        print(*(f"no longer true: {line}" for line in broken), sep="\n", file=sys.stderr)
        sys.exit(f"public-items: restore these facts of {file}. docs/compatibility.md says what a library may add.")
    print(f"public-items: all {len(released)} facts of {file} hold")
