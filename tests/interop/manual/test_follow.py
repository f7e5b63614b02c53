"""A page that differs from what its commands do must fail."""

import tempfile
import unittest
from pathlib import Path

from follow import follow


def passes(text: str) -> bool:
    with tempfile.TemporaryDirectory() as folder:
        page = Path(folder, "page.md")
        page.write_text(text, encoding="utf-8")
        return follow(page, show=False)


def step(command: str, shown: str) -> str:
    return f"```sh\n{command}\n```\n\n```text\n{shown}\n```\n"


class Follow(unittest.TestCase):
    def test_lines_may_be_missing_only_at_a_gap(self) -> None:
        for shown in ["1\n2\n3", "1\n…", "…\n3", "1\n…\n2\n3"]:
            self.assertTrue(passes(step("seq 3", shown)), shown)
        for shown in ["1\n3", "1\n2", "2\n3", "…\n3\n…\n1\n…", "…\n4"]:
            self.assertFalse(passes(step("seq 3", shown)), shown)

    def test_ids_and_durations_may_differ_but_counts_may_not(self) -> None:
        self.assertTrue(passes(step("echo 0a1b2c3d 1 of 2 after 5 s", "ffffffff 1 of 2 after 61 s")))
        self.assertFalse(passes(step("echo 0a1b2c3d 1 of 2", "ffffffff 2 of 2")))

    def test_the_exit_code_must_be_the_stated_one(self) -> None:
        self.assertFalse(passes(step("false\ntrue", "…")))
        self.assertFalse(passes("<!-- test: exit 1 -->\n" + step("true", "…")))
        self.assertTrue(passes("<!-- test: exit 1 -->\n" + step("false", "…")))

    def test_a_command_in_the_background_must_print_what_the_page_shows(self) -> None:
        self.assertFalse(passes("<!-- test: background -->\n" + step("echo error", "ready")))

    def test_a_page_that_runs_nothing_fails(self) -> None:
        self.assertFalse(passes("<!-- test: skip a reason -->\n" + step("true", "…")))

    def test_a_comment_checks_only_the_output_of_the_latest_command(self) -> None:
        page = step("echo old", "old") + step("printf 'one\\n  > two'", "…")
        self.assertTrue(passes(page + "<!-- test: printed one two -->"))
        self.assertFalse(passes(page + "<!-- test: printed old -->"))
