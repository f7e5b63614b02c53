"""Reads the steps of a page, and compares the output that it shows with real output.

Each `sh` block is a step. A `text` block below it, before the next heading or step, shows what the step prints.
A `console` block has both: the commands after `$`, and their output.
Comments above a block, one to a line, tell the test what the prose tells the reader:

    <!-- test: after PAGE -->        first follow another page
    <!-- test: exit N -->            the block fails with this code; without it, every command must succeed
    <!-- test: type WORD -->         the answer to a question in the terminal
    <!-- test: background -->        the block keeps its terminal; go on when it has printed what the page shows
    <!-- test: interrupt -->         the same, and then press Ctrl-C
    <!-- test: repeat -->            run the block until it prints what the page shows
    <!-- test: save PATH -->         this block, in any language, is a file
    <!-- test: skip REASON -->       this block needs something that the test lacks

These act where they stand:

    <!-- test: set WORD REGEX -->    from now on, WORD stands for the group of the latest match in any output
    <!-- test: run COMMAND -->       what the reader does by hand, such as an edit
    <!-- test: printed TEXT -->      the latest command has printed this text, which the page does not show
    <!-- test: wait -->              the latest block in the background ends by itself; `exit` and `text` apply
    <!-- test: stop -->              press Ctrl-C for the latest block in the background
    <!-- test: end -->               the story ends here
"""

import re
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

GAP = "…"
ACTIONS = {"set", "run", "wait", "stop"}
OPTIONS = {"exit", "type", "background", "interrupt", "repeat", "save", "skip"}
PART = re.compile(
    r"^ *<!-- test: (?P<word>\w+) ?(?P<value>[^\n]*?) -->$|^ *```(?P<language>\w*)[^\n]*\n(?P<block>.*?)^ *```$|^#",
    re.MULTILINE | re.DOTALL,
)
PROMPTED = re.compile(r"^\$ (.*\n)", re.MULTILINE)
# What differs between runs: times, durations, ports and ids. All other numbers must match.
VARYING = re.compile(
    r"\d{4}-\d\d-\d\d(?:[T ]\d\d:[\d:.]*\dZ?)?|\b\d\d:\d\d:\d\d\b"
    r"|\b[\d.]+ ?(?:ms|s|min|h)\b(?: \d+ ?(?:s|min)\b)*"
    r"|(?:(?<=127\.0\.0\.1:)|(?<=localhost:))\d+"
    r"|\b[0-9a-f]{7,}\b"
)


@dataclass
class Step:
    place: str
    action: str
    text: str
    options: dict[str, str] = field(default_factory=dict)
    shown: str | None = None


def steps(page: Path) -> list[Step]:
    text = page.read_text(encoding="utf-8")
    found: list[Step] = []
    options: dict[str, str] = {}
    printing: Step | None = None
    for part in PART.finditer(text):
        line = text.count("\n", 0, part.start()) + 1
        place, word, block = f"{page}:{line}", part["word"], textwrap.dedent(part["block"] or "")
        if word == "end":
            break
        if word == "after":
            found += steps(page.parent / part["value"])
        elif word in OPTIONS:
            options[word] = part["value"]
        elif word in ("set", "printed"):
            found.append(Step(place, word, part["value"]))
        elif word in ACTIONS or part["language"] == "sh" or (block and options.keys() & {"save", "skip"}):
            action = word or next((it for it in ("save", "skip") if it in options), "run")
            printing, options = Step(place, action, part["value"] or block, options), {}
            found.append(printing)
        elif word:
            raise ValueError(f"{place}: unknown instruction {word}")
        elif part["language"] == "console":
            found.append(Step(place, "run", "".join(PROMPTED.findall(block)), options, PROMPTED.sub("", block)))
            printing, options = None, {}
        elif part["language"] == "text":
            if printing is None or printing.action == "save":
                raise ValueError(f"{place}: no command prints this block")
            printing.shown, printing = block, None
        elif not block:
            printing = None
    return found


def normalize(text: str) -> list[str]:
    return [VARYING.sub("#", " ".join(line.split())) for line in text.splitlines() if line.strip()]


def contains(printed: str, text: str) -> bool:
    """Ignores blanks and line breaks, including those of a text that a person signs."""
    return text in " ".join(printed.replace("\n  > ", " ").split())


def difference(shown: str, printed: str) -> str | None:
    """Returns the first shown line that the output lacks. `…` stands for any lines, or within a line for any text."""
    lines = normalize(printed)
    positions = {0}
    for line in normalize(shown):
        if line == GAP:
            positions = set(range(min(positions), len(lines) + 1))
            continue
        pattern = ".*".join(re.escape(part.strip()) for part in line.split(GAP))
        positions = {at + 1 for at in positions if at < len(lines) and re.fullmatch(pattern, lines[at])}
        if not positions:
            return line
    return None if len(lines) in positions else "(the end of the output)"
