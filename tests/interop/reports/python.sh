# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # ../reports.sh shares its variables, and the checks expand their own.
# pytest in each place where a Python can be, and unittest.
packages=$(echo "$tools"/python/lib/*/site-packages)

begin
cat >test_a.py <<'END'
import os, pathlib, subprocess, sys, pytest

def test_plain(record_property):
    record_property("a", 1)
    assert os.system("saw plain") == 0

class TestRows:
    @pytest.mark.parametrize("row", ["a<b"])
    def test_row(self, row): pass

@pytest.mark.xfail
def test_expected(): assert False
END
printf '[pytest]\nfilterwarnings = error\n' >pytest.ini
usual='skipped test_expected, passed test_plain, passed test_row[a<b]'
printf 'PYTHONPATH ?= src\nPYTEST_ADDOPTS ?= -k plain\nexport PYTHONPATH PYTEST_ADDOPTS\ntest:\n\tsaw make; pytest\n' >Makefile
# Debian's pytest belongs to no virtual environment.
same 0 make 'passed test_plain'

# A virtual environment outside the checkout is read-only in a sandbox.
variables=(PATH="$tools/python/bin:$search_path")
groups=1 same 0 'saw script; pytest' \
    'skipped test_expected in test_a, passed test_plain in test_a, passed test_row[a<b] in test_a.TestRows'
same 0 'PYTHONPATH= python -m pytest -k plain && PYTHONPATH=src python -Ic "import os; os.system(\"saw isolated\")"' 'passed test_plain'

# These tools create their environments during the check.
printf '[tox]\nno_package = true\n[testenv]\nset_env = PYTHONPATH=%s\ncommands = python -m pytest\n' "$packages" >tox.ini
printf 'import nox\n@nox.session\ndef tests(it): it.run("python", "-m", "pytest", env={"PYTHONPATH": "%s"})\n' "$packages" >noxfile.py
variables+=(VIRTUALENV_NO_SEED=1)
same 0 'tox -e py --no-list-dependencies' "$usual"
same 0 nox "$usual"

/usr/bin/python3 -m venv --without-pip .venv
echo "$packages" >"$(echo .venv/lib/*/site-packages)/tools.pth"
variables=()
same 0 '.venv/bin/python -m pytest -n 1 -W ignore --junitxml=own.xml && grep -q test_plain own.xml' "$usual"
same 0 '.venv/bin/python -m coverage run -m pytest --disable-plugin-autoload && .venv/bin/python -m coverage report >>seen' "$usual"

cat >test_a.py <<'END'
import os, pathlib, subprocess, sys, pytest

def test_flaky():
    is_first = not os.path.exists("tried")
    os.system("saw flaky; touch tried")
    assert not is_first

def test_parts(subtests):
    with subtests.test("here"): pass
    with subtests.test("elsewhere"): pytest.skip()

def test_starts_pytest(tmp_path):
    (tmp_path / "test_b.py").write_text("def test_inner(): assert False")
    assert subprocess.run([sys.executable, "-m", "pytest", tmp_path], env={}).returncode == 1
END
others='skipped test_parts (subtest), passed test_flaky, passed test_parts, passed test_starts_pytest, retried test_flaky'
same 0 '.venv/bin/python -m pytest --reruns 2' "$others"
same 0 '.venv/bin/python -m pytest || .venv/bin/python -m pytest --last-failed' "$others"
echo 'import absent' >test_b.py
same 2 'saw script; .venv/bin/python -m pytest' 'failed test_b'

begin
cat >test_a.py <<'END'
import os, unittest
class A(unittest.TestCase):
    def test_plain(self): os.system("saw plain")
    def test_parts(self):
        """Has a docstring."""
        for row in "ab":
            with self.subTest(row): self.skipTest("elsewhere")
END
same 0 'python3 -m unittest -v' 'skipped test_parts (subtest) x2, passed test_parts, passed test_plain'
