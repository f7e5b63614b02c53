# Observes pytest. Each Python 3 of a check runs this text at its start, with the runner's folder in `own`.
#
# A file `redlatch.pth` among its packages does that, so no variable is needed. The text has no file name, which keeps
# it out of the project's coverage. Once pytest is imported, the observer becomes one of its built-in plugins. It writes
# JUnit XML with the names that `--junitxml` would give.
import os
import sys

NAME = "redlatch_reports"


def append(name, text):
    with open(os.path.join(own, name), "a", encoding="utf-8", errors="replace") as file:
        file.write(text)


def is_part_of_a_test():
    """Whether an observed tool has started this process. A test may start pytest, and may expect it to fail."""
    process = str(os.getpid())
    while not os.path.exists(own + "/running/" + process):
        try:
            with open("/proc/" + process + "/stat", "rb") as file:
                process = file.read().rpartition(b")")[2].split()[1].decode()
        except OSError:
            return False
    return True


def attribute(text):
    legal = ("#x%02X" % ord(it) if it < " " and it not in "\t\n\r" else it for it in text)
    return "".join("&#%d;" % ord(it) if it in '<>&"' else it for it in legal)


class Observer:
    def __init__(self, config):
        self.prefix = [it for it in [getattr(config.option, "junitprefix", None)] if it]
        self.process = os.getpid()
        # For each id, what has happened to the test: the outcome of each of its subtests, and of each phase of each
        # try.
        self.events = {}

    def pytest_plugin_registered(self, plugin):
        # The project's own JUnit XML has the same tests.
        if type(plugin).__name__ == "LogXML":
            append("copies", os.path.realpath(plugin.logfile) + "\n")

    def pytest_collectreport(self, report):
        if not report.passed:
            self.events.setdefault(report.nodeid, []).append(report.outcome)

    def pytest_runtest_logreport(self, report):
        events = self.events.setdefault(report.nodeid, [])
        if type(report).__name__.lower() == "subtestreport" and not report.failed:
            events.append("subtest " + report.outcome)
        elif report.outcome == "rerun":
            events[:] = ["rerun"]
        elif report.when == "call" or not report.passed:
            events.append(report.outcome)

    def cases(self, nodeid, events):
        address, bracket, row = nodeid.partition("[")
        names = address.split("::")
        names[0] = (names[0][:-3] if names[0].endswith(".py") else names[0]).replace("/", ".")
        group, name = ".".join(self.prefix + names[:-1]), names[-1] + bracket + row
        start = '<testcase classname="%s" name="%s' % (attribute(group), attribute(name))
        if "failed" in events:
            detail = "<failure/>"
        elif "skipped" in events or "passed" not in events:
            detail = "<skipped/>"
        else:
            detail = "<flakyFailure/>" if "rerun" in events else ""
        subtests = (start + ' (subtest)"><skipped/></testcase>\n') * events.count("subtest skipped")
        return start + '">' + detail + "</testcase>\n" + subtests

    def pytest_unconfigure(self):
        if os.getpid() != self.process:
            return
        os.remove("%s/running/%d" % (own, self.process))
        cases = "".join(self.cases(*it) for it in self.events.items())
        append("reports/pytest-%s.xml" % os.urandom(8).hex(), "<testsuite>\n" + cases + "</testsuite>\n")


def pytest_configure(config):
    if os.path.isdir(own) and not is_part_of_a_test():
        append("running/%d" % os.getpid(), "")
        config.pluginmanager.register(Observer(config))
        if "PATH" in os.environ:
            os.environ["PATH"] = os.environ["PATH"].replace(own + "/bin:", "")


def follow_into_environment(event, details):
    """Adds the observer to a new virtual environment of the check, before a program of that environment starts."""
    if event != "subprocess.Popen" or NAME in sys.modules:
        return
    import glob

    environment = os.path.dirname(os.path.dirname(os.path.abspath(os.fsdecode(details[0]))))
    if environment.startswith(own + "/") and os.path.exists(environment + "/pyvenv.cfg"):
        for packages in glob.glob(glob.escape(environment) + "/lib/*3*/site-packages"):
            try:
                os.symlink(own + "/redlatch.pth", packages + "/redlatch.pth")
                append("added", packages + "/redlatch.pth\n")
            except OSError:
                pass  # The environment has the observer already, or is read-only.


class RedlatchWatcher:
    """Finds no module. It only notices pytest, and the tools that create virtual environments."""

    is_following = False

    def find_spec(self, name, path=None, target=None):
        config = sys.modules.get("_pytest.config")
        if hasattr(config, "default_plugins") and NAME not in sys.modules:
            sys.modules[NAME] = type(sys)(NAME)
            sys.modules[NAME].pytest_configure = pytest_configure
            config.default_plugins += (NAME,)
            # The running import still goes through the old list.
            sys.meta_path = [it for it in sys.meta_path if it is not self]
        elif name in ("tox", "nox", "venv") and not self.is_following and hasattr(sys, "addaudithook"):
            self.is_following = True
            sys.addaudithook(follow_into_environment)

    def invalidate_caches(self):
        pass


if not any(type(it).__name__ == "RedlatchWatcher" for it in sys.meta_path):
    sys.meta_path.insert(0, RedlatchWatcher())
