"""Follows pages of the manual in real terminals, as a reader would: follow.py [--show] PAGE...

Each page gets its own home, and its own folder in place of /tmp. With --show, the script prints all output, and goes on
after a difference. `page.py` describes the pages.
"""

import contextlib
import os
import pty
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from page import Step, contains, difference, steps

TIMEOUT_SECONDS = int(os.environ.get("STEP_TIMEOUT", "600"))
POLL_SECONDS = 0.05
REPEAT_SECONDS = 1
ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


class Mismatch(Exception):
    """The product does not do what the page says."""


def wait_until(is_done: Callable[[], bool], pause: float = POLL_SECONDS) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_done():
        if time.monotonic() > deadline:
            raise Mismatch(f"still waiting after {TIMEOUT_SECONDS} s")
        time.sleep(pause)


class Terminal:
    """One shell script on a terminal of its own."""

    def __init__(self, script: str, folder: Path) -> None:
        self.folder, self.printed = folder, b""
        self.keyboard, device = pty.openpty()
        home = {"HOME": str(folder / "home"), "PATH": os.environ["PATH"], "LANG": "C.UTF-8", "PAGER": "cat"}
        # A test in the background of a shell inherits an ignored SIGINT.
        shell = ["env", "--default-signal", "setsid", "--ctty", "bash", "-ec", script]
        self.process = subprocess.Popen(shell, stdin=device, stdout=device, stderr=device, cwd=folder, env=home)
        os.close(device)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        # Linux ends a terminal's output with an error.
        with contextlib.suppress(OSError):
            while chunk := os.read(self.keyboard, 65536):
                self.printed += chunk

    def output(self) -> str:
        text = ESCAPES.sub("", self.printed.decode(errors="replace")).replace(f"{self.folder}/", "/tmp/")
        return "\n".join(line.rstrip("\r").rpartition("\r")[2] for line in text.split("\n"))

    def has_ended(self) -> bool:
        return self.process.poll() is not None and not self.reader.is_alive()

    def answer(self, word: str) -> None:
        wait_until(lambda: self.has_ended() or self.output().endswith((": ", "? ", "] ", "> ")))
        os.write(self.keyboard, f"{word}\n".encode())

    def stop(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGINT)
        wait_until(self.has_ended)


class Reader:
    """Takes the steps of one page. Folder and variables carry over from each block to the next."""

    def __init__(self, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.folder, self.cleanup = folder, cleanup
        self.terminals: list[Terminal] = []
        self.background: list[Terminal] = []
        self.words: dict[str, str] = {}
        (folder / "home").mkdir()
        (folder / "shell").touch()

    def start(self, step: Step) -> Terminal:
        text, state = step.text, self.folder / "shell"
        if step.action == "save":
            text = f"cat > {step.options['save']} <<'END-OF-FILE'\n{text}END-OF-FILE"
        text = re.sub(r"(?<![\w$])[A-Z][A-Z-]+\b", lambda it: self.words.get(it[0], it[0]), text)
        text = text.replace("/tmp/", f"{self.folder}/")
        # Other tests load the machine.
        text = text.replace("redlatch dev ", f"redlatch dev --ready-within {TIMEOUT_SECONDS} ")
        keep = f"{{ export -p; printf 'cd %q\\n' \"$PWD\"; }} > {state}"
        keep = ":" if "background" in step.options else keep
        terminal = Terminal(f". {state}; set -a; keep() {{ {keep}; }}; trap keep EXIT\n{text}", self.folder)
        self.terminals.append(terminal)
        self.cleanup.callback(terminal.stop)
        if "type" in step.options:
            terminal.answer(step.options["type"])
        return terminal

    def take(self, step: Step) -> str | None:
        """Takes one step, and returns how its result differs from the page."""
        if step.action == "set":
            word, pattern = step.text.split(" ", 1)
            matches = re.findall(pattern, "\n".join(it.output() for it in self.terminals), re.MULTILINE)
            if not matches:
                raise Mismatch(f"no output has {pattern}")
            self.words[word] = matches[-1]
        elif step.action == "printed":
            output = self.terminals[-1].output()
            return None if contains(output, step.text) else f"no {step.text!r} in:\n{output}"
        elif step.action == "stop":
            self.background.pop().stop()
        elif step.action == "wait":
            self.terminals.append(self.background.pop())
            return finish(step, self.terminals[-1])
        elif "repeat" in step.options:
            wait_until(lambda: finish(step, self.start(step)) is None, REPEAT_SECONDS)
        elif "background" in step.options:
            self.background.append(watch(step, self.start(step)))
        elif "interrupt" in step.options:
            watch(step, self.start(step)).stop()
        elif step.action != "skip":
            return finish(step, self.start(step))
        return None


def watch(step: Step, terminal: Terminal) -> Terminal:
    """Waits until a command that keeps running has printed what the page shows. Its tasks report in any order."""
    if step.shown is None:
        raise Mismatch("the page must show what the reader waits for")
    parts = re.split(r"^ *…$", step.shown, flags=re.MULTILINE)

    def missing() -> list[str]:
        return [line for part in parts if (line := difference(f"…\n{part}\n…", terminal.output()))]

    wait_until(lambda: terminal.has_ended() or not missing())
    if missing():
        raise Mismatch(f"ended without: {missing()[0]}")
    return terminal


def finish(step: Step, terminal: Terminal) -> str | None:
    wait_until(terminal.has_ended)
    if terminal.process.returncode != int(step.options.get("exit", "0")):
        return f"exit code {terminal.process.returncode}"
    line = step.shown and difference(step.shown, terminal.output())
    return f"shown, but not printed there: {line}" if line else None


def follow(page: Path, show: bool) -> bool:
    began, story = time.monotonic(), steps(page)
    own = [it.action for it in story if it.place.startswith(f"{page}:")]
    passed = "run" in own
    with contextlib.ExitStack() as cleanup:
        reader = Reader(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)
        for step in story:
            seen, can_go_on = len(reader.terminals), show
            try:
                fault = reader.take(step)
            except Mismatch as error:
                fault, can_go_on = str(error), False
            if (show or fault) and len(reader.terminals) > seen:
                print(f"--- {step.place}\n$ {step.text.strip()}\n{reader.terminals[-1].output()}", flush=True)
            if fault:
                passed = False
                print(f"FAILED {step.place}: {fault}", flush=True)
                if not can_go_on:
                    break
    counts = f"{own.count('run')} blocks run, {own.count('skip')} not run"
    print(f"{page}: {'passed' if passed else 'FAILED'} after {time.monotonic() - began:.0f} s, {counts}")
    return passed


if __name__ == "__main__":
    results = [follow(Path(it), "--show" in sys.argv) for it in sys.argv[1:] if it != "--show"]
    sys.exit(0 if results and all(results) else 1)
