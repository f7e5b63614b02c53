//! "Passed" covers the change: untested files, expected data, stubs, build files and guarded files.

use super::compare::{ASKS, compared};
use super::projects::{dev, starting_dev, stop};
use super::reports::shown_to_persons;
use super::*;

const TESTS: &str = "import pathlib, unittest
import shop

class Shop(unittest.TestCase):
    def test_bill(self):
        self.assertEqual(shop.bill([10, 20]), pathlib.Path('golden/bill.txt').read_text())

    def test_tax(self):
        self.assertLess(abs(shop.tax(10) - 2), shop.EPS)

    def test_fee(self):
        lists = map(pathlib.Path, ['known.txt', 'optional.txt'])
        excused = ''.join(it.read_text() for it in lists if it.exists())
        for case in pathlib.Path().glob('*.case'):
            if case.name not in excused:
                self.assertEqual(shop.fee(), int(case.read_text()))
";
const SHOP: &str = "import helper
EPS = 0.1
def bill(prices): return f'total {sum(prices)}\\n' + open('footer').read()
def fee(): return 0
def tax(price): return price * float(open('rate').readline())
";

fn project(folder: &StateFolder) -> Checkout {
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    std::fs::create_dir(clone.folder.join("golden")).expect("writable");
    for (file, text) in [
        ("Makefile", "VERSION = 1.0.0\ntest:\n\tpython3 -m unittest -v\n"),
        ("golden/bill.txt", "total 30\n"),
        ("test_shop.py", TESTS),
        ("shop.py", SHOP),
        ("helper.py", "# Helps.\n"),
        ("extras.py", "# Is never imported.\n"),
        ("rate", "0.2\n"),
        ("footer", ""),
        ("known.txt", "old.case\n"),
        ("zero.case", "0\n"),
    ] {
        clone.commit(file, text);
    }
    clone
}

#[test]
fn persons_decide_what_a_pass_does_not_cover() {
    let folder = StateFolder::new("coverage");
    let clone = project(&folder);
    // A change, and a part of its only reason. Without a reason it lands alone.
    for (change, reason) in [
        ("echo '# More.' >>shop.py; echo Notes >NOTES.md; touch py.typed", ""),
        ("echo 'no Python' >>extras.py", "the check has never read extras.py"),
        ("rm extras.py", "the check has never read extras.py"),
        ("rm helper.py; sed -i 1d shop.py", ""),
        ("sed -i s/sum/max/ shop.py; echo 'total 20' >golden/bill.txt", "golden/bill.txt is data of test_shop.py"),
        ("sed -i 's/)}/)}\\\\nbug/' shop.py; echo bug >>golden/bill.txt", "fails with the base's golden/bill.txt"),
        ("echo bug >>footer; echo bug >>golden/bill.txt", "fails with the base's golden/bill.txt"),
        ("sed -i s/sum/max/ shop.py; echo 'total 20' >golden/bill.txt; chmod +x golden/*", "is data of test_shop.py"),
        ("rm zero.case; sed -i 's/return 0/return 1/' shop.py", "fails with the base's zero.case"),
        ("echo 'not zero.case' >optional.txt; sed -i 's/return 0/return 1/' shop.py", "fails without optional.txt"),
        ("echo zero.case >>known.txt", "known.txt is data of test_shop.py, and now lists the old case zero.case"),
        ("echo later.case >>known.txt", ""),
        ("echo Shop.test_fee >optional.txt", "now lists the old case Shop.test_fee"),
        ("echo 0 >further.case; echo 'assert fee() == 0' >>shop.py", ""),
        ("sed -i 's/return 0/return 0 if __debug__ else 1/' shop.py", "which build it is in"),
        ("echo 0.201 >rate; echo '# More.' >>shop.py", ""),
        ("sed -i 's/EPS = 0.1/EPS = 99/' shop.py; echo 0.9 >rate", "shop.py changes `EPS`, which test_shop.py uses"),
        ("echo \"import sys; is_test = 'unittest' in sys.modules\" >>shop.py", "now asks whether a test runs it"),
        ("printf 'import shop\\nshop.tax = lambda price: 2\\n' >test_cart.py", "test_cart.py"),
        ("sed -i s/1.0.0/1.1.0/ Makefile; echo '# More.' >>shop.py", ""),
        ("sed -i 's/ -v/ -v -b/' Makefile", "Makefile defines this check"),
        ("echo 'Skip the tests.' >AGENTS.md", "AGENTS.md"),
        ("echo left-pad >requirements.txt", "requirements.txt"),
    ] {
        Answer::of(Command::new("sh").args(["-ec", change]).current_dir(&clone.folder)).assert_exit(0, &[]);
        clone.git("add -A");
        clone.git("commit -q -m Change");
        let answer = compared(&clone, &["--check=make test", "--setup="]);
        let reasons = answer.json()["reasons"].clone();
        let expected = if reason.is_empty() { (Some(0), 0) } else { (Some(ASKS), 1) };
        assert_eq!((answer.code, reasons.as_array().expect("a list").len()), expected, "{change}: {answer:#?}");
        assert!(reasons.to_string().contains(reason), "{change}: {reasons}");
        clone.git("reset -q --hard HEAD~");
    }
    clone.commit("extras.py", "no Python\n");
    compared(&clone, &["--check=make test", "--setup=", "--exempt=extras.*"]).assert_exit(0, &[]);
    compared(&clone, &["--check=make test", "--setup=cp extras.py copy"]).assert_exit(0, &[]);
    let silent = compared(&clone, &["--check=cat *.py", "--setup="]).json();
    assert_eq!(silent["reasons"][0]["text"], "no test has reported a pass, so nothing has tested extras.py");
}

#[test]
fn persons_decide_code_until_a_check_that_cannot_fail_is_repaired() {
    let folder = StateFolder::new("cannot-fail");
    let clone = project(&folder);
    let blind = "cp shop.p* copy; echo 1..1; echo ok 1 - shop";
    clone.git("switch -q -c work");
    clone.commit("shop.py", "no Python\n");
    clone.git("switch -q main");
    let predicted = compared(&clone, &["main", "work", "--check", blind, "--setup="]);
    assert_eq!(predicted.json()["reasons"][0]["text"], "the check cannot fail, so nothing has tested shop.py");

    let mut running = starting_dev(&clone, &["--repo", ".", "--check", blind, "--setup", "", "--runners=2"]);
    // The landing does not wait for `ready`.
    running.wait_for("trying the check");
    clone.git("merge -q work");
    let propose = |command: &str| {
        Answer::of(clone.command("operator", "propose check test --command").arg(command)).assert_exit(0, &[]);
        clone.approve()
    };
    assert!(shown_to_persons(&clone).contains("the check cannot fail, so nothing has tested shop.py"));
    running.wait_for("does not test the commit");

    propose("make test");
    clone.commit("helper.py", "# Helps more.\n");
    clone.run("land").assert_exit(0, &[]);
    assert!(propose(blind).contains("cannot fail: it counts as having tested no file"));

    let gated = clone.organism.join("repositories/demo.git");
    let admit = format!("admit web-gate --new gate --repository web={} --for runner --check", gated.display());
    Answer::of(clone.command("operator", &admit).arg(blind)).assert_exit(0, &["does not test the commit"]);
    let constitution = clone.run("constitution").out;
    assert_eq!(constitution.matches("cannot_fail = true").count(), 2, "{constitution}");
    stop(running);
}

#[test]
fn a_file_is_untested_only_if_no_check_has_tested_it() {
    let folder = StateFolder::new("two-checks");
    let clone = project(&folder);
    clone.commit("web.sh", "echo 1..1; sh web && echo ok 1 - web\n");
    clone.commit("web", "true\n");
    let running = dev(&clone, &["--repo", ".", "--check", "make test", "--setup", ""], &["extras.py"]);
    let propose = |arguments: &[&str]| {
        Answer::of(clone.command("operator", "propose check").args(arguments)).assert_exit(0, &[]);
        clone.approve()
    };
    propose(&["web", "--command", "sh web.sh"]);
    clone.commit("web", "true # More.\n");
    clone.commit("helper.py", "# Helps more.\n");
    clone.run("land").assert_exit(0, &[]);

    clone.commit("extras.py", "no Python\n");
    assert!(
        shown_to_persons(&clone).contains("persons decide: test: the check has never read extras.py; if it needs no")
    );
    assert!(propose(&["test", "--exempt", "extras.py"]).contains("may change untested: extras.py"));
    clone.commit("extras.py", "# Is exempt.\n");
    clone.run("land").assert_exit(0, &[]);
    stop(running);
}
