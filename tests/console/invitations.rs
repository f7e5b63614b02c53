//! A person and the hosts of agents join through the served console.

use super::*;

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

fn invite(fixture: &Fixture, role: &str, name: &str) -> String {
    let folder = fixture.folder.process("served").display().to_string();
    let invited = fixture.organism.tool(&["-o", "json", "invite", role, name, "--folder", &folder]);
    invited.json()["link"].as_str().expect("a link").to_owned()
}

fn join(fixture: &Fixture, link: &str, host: &str, wait_s: &str) -> Answer {
    let mut tool = command(&binary("redlatch"));
    tool.env("SSL_CERT_FILE", fixture.folder.path().join("tls-certificate")).env("NO_PROXY", "localhost");
    Answer::of(tool.args(["join", link, "--wait", wait_s, "--folder", &fixture.organism.path(host)]))
}

/// Waits for the intent that has this code.
fn intent_with(organism: &Organism, code: &str) -> String {
    eventually("the console proposes the newcomer", STEP_TIMEOUT, || {
        let listed = organism.tool(&["-o", "json", "intent", "list"]).json();
        let frozen = listed["intents"].as_array()?.iter().filter(|it| it["stage"] == "frozen");
        let mut intents = frozen.filter_map(|it| it["intent"].as_str());
        intents.find(|it| organism.tool(&["intent", "show", it]).out.contains(code)).map(str::to_owned)
    })
}

/// Invites an agent, and uses the link without waiting. Returns the link and the code.
fn ask_to_join(fixture: &Fixture, name: &str) -> (String, String) {
    let link = invite(fixture, "agent", name);
    let cut_off = join(fixture, &link, name, "0");
    cut_off.assert_exit(UNAVAILABLE, &["it continues"]);
    let code = cut_off.err.lines().find_map(|it| it.strip_prefix(&format!("code of agent/{name}: ")));
    (link, code.expect("a code").to_owned())
}

#[test]
fn a_person_and_an_agent_join_with_one_link_and_one_approval_each() {
    let fixture = Fixture::start();
    let organism = &fixture.organism;
    let console = serve(&fixture);
    let (sam, code_of_sam) = ask_to_join(&fixture, "sam");
    join(&fixture, &sam, "second-host", "0").assert_exit(REFUSED, &["already used"]);
    let voided = intent_with(organism, &code_of_sam);

    let browser = Browser::start_with(&["--ignore-certificate-errors"]);
    let page = browser.page();
    page.use_phone_screen();
    page.add_authenticator(true);
    page.open(&invite(&fixture, "person", "dora"));
    page.wait_for_text("h1", "dora");
    page.click("#enrol");
    page.wait_for_text("#outcome", "Your passkey works");
    assert_eq!(page.evaluate("document.documentElement.scrollWidth"), 390);
    let intent = intent_with(organism, &page.text("#code"));
    let subjects = organism.tool(&["-o", "json", "governance"]).json()["subjects"].to_string();
    assert!(!subjects.contains("dora") && !subjects.contains("sam"), "a link alone enrols nothing: {subjects}");
    organism.approve("deputy", &intent).assert_exit(0, &[]);
    page.wait_for_text("#outcome", "You are enrolled");

    // Dora's admission has voided the first intent for Sam. She approves the second one.
    let intent = eventually("another intent", STEP_TIMEOUT, || {
        Some(intent_with(organism, &code_of_sam)).filter(|it| *it != voided)
    });
    open_intent(&page, &console, &intent);
    // The console's view of the passkeys can be a moment old, so a refused login is repeated.
    page.evaluate("void (showProblem = () => setTimeout(() => document.querySelector('#login').click(), 500))");
    page.click_and_leave("#login");
    page.wait_for("the page has loaded", "document.querySelector('#heard') && document.readyState === 'complete'");
    page.type_into("#heard-code", &code_of_sam[..8].to_uppercase());
    assert!(!page.text("body").replace(' ', "").contains(&code_of_sam[..9].replace(' ', "")));
    assert_eq!(page.evaluate("document.querySelector('#approve').disabled"), true);
    page.type_into("#heard-code", &code_of_sam[8..9]);
    page.wait_for_text(".compare", &code_of_sam);
    page.click("#approve");
    join(&fixture, &sam, "sam", "600").assert_exit(0, &["agent/sam"]);
    let config = organism.path("sam/client.toml");
    Answer::of(command(&binary("redlatch")).args(["--config", &config, "intent", "list"])).assert_exit(0, &[]);

    let (zoe, code_of_zoe) = ask_to_join(&fixture, "zoe");
    let intent = intent_with(organism, &code_of_zoe);
    organism.tool_as("operator", &[], &["intent", "withdraw", "--intent", &intent]).assert_exit(0, &[]);
    join(&fixture, &zoe, "zoe", "600").assert_exit(REFUSED, &["was not admitted"]);

    let (eve, code_of_eve) = ask_to_join(&fixture, "eve");
    let decline = ["decline", &intent_with(organism, &code_of_eve), "--reason", "another code", "--yes"];
    organism.tool_as("deputy", &[], &decline).assert_exit(0, &[]);
    join(&fixture, &eve, "eve", "60").assert_exit(REFUSED, &["was not admitted", "another code"]);
    console.stop();
}

/// Opens an invitation on a new phone, and makes a passkey. Returns the page and the intent that enrols the passkey.
fn enrol_phone<'a>(fixture: &Fixture, browser: &'a Browser, invitation: &[&str]) -> (Page<'a>, String) {
    let folder = fixture.folder.process("served").display().to_string();
    let invited =
        fixture.organism.tool(&[&["-o", "json", "invite", "person", "--folder", &folder], invitation].concat());
    let page = browser.page();
    page.add_authenticator(true);
    page.open(invited.json()["link"].as_str().expect("a link"));
    page.wait_for_text("h1", invitation[0]);
    page.click("#enrol");
    page.wait_for_text("#outcome", "Your passkey works");
    (page, fixture.organism.waiting_intent())
}

/// Calls `test` with an organism in which dora is logged in on her phone, and with her attempt to approve a change. The
/// attempt returns the problem that her page shows.
pub(crate) fn with_phone_of_dora(test: impl FnOnce(&Organism, &dyn Fn() -> String)) {
    let fixture = Fixture::start();
    let organism = &fixture.organism;
    let console = serve(&fixture);
    let browser = Browser::start_with(&["--ignore-certificate-errors"]);
    let (phone, admission) = enrol_phone(&fixture, &browser, &["dora"]);
    organism.approve("deputy", &admission).assert_exit(0, &[]);
    phone.wait_for_text("#outcome", "You are enrolled");
    phone.open(&console.origin);
    phone.evaluate("void (showProblem = () => setTimeout(() => document.querySelector('#login').click(), 500))");
    phone.click_and_leave("#login");
    phone.wait_for_text(".who", "dora");
    test(organism, &|| {
        open_intent(&phone, &console, &organism.propose(&["subject", "scopes", "agent", "organism", "demo"]));
        phone.wait_for("the page has loaded", "document.readyState === 'complete'");
        if phone.evaluate("!!document.querySelector('#login')") == true {
            return phone.text("#login");
        }
        // The page may offer no button. The refusal must not depend on that, so this does what the button does.
        phone.evaluate(
            "void (async () => {
                const click = { answer: 'approve', reason: '', summary: document.querySelector('#decision').dataset.summary };
                const assertion = await get(await postJson(`${location.pathname}/question`, click));
                await postJson(`${location.pathname}/answer`, { ...click, assertion });
            })().then(() => 'approved', (error) => error.message).then((it) => (window.told = it))",
        );
        phone.wait_for("an answer", "window.told");
        phone.evaluate("window.told").to_string()
    });
    console.stop();
}

#[test]
fn a_lost_phone_ends_with_one_change_or_with_two_in_either_order() {
    let fixture = Fixture::start();
    let organism = &fixture.organism;
    let console = serve(&fixture);
    let browser = Browser::start_with(&["--ignore-certificate-errors"]);
    let keys = || {
        let listed = organism.tool(&["-o", "json", "governance"]).json();
        let keys = listed["human_keys"].as_array().expect("keys").iter();
        let in_force = keys.filter(|it| it["person"] == "dora" && it["revoked"] == false);
        Vec::from_iter(in_force.map(|it| it["key"].as_str().expect("an id").to_owned()))
    };
    let approve = |intent: &str| organism.approve("deputy", intent).assert_exit(0, &[]);
    let (mut phone, admission) = enrol_phone(&fixture, &browser, &["dora"]);
    approve(&admission);
    phone.wait_for_text("#outcome", "You are enrolled");

    for is_revocation_first in [None, Some(true), Some(false)] {
        let [lost] = &keys()[..] else { panic!("dora has one passkey") };
        phone.open(&console.origin);
        phone.evaluate("void (showProblem = () => setTimeout(() => document.querySelector('#login').click(), 500))");
        phone.click_and_leave("#login");
        phone.wait_for_text(".who", "dora");

        let invitation: &[&str] = if is_revocation_first.is_none() { &["dora", "--lost"] } else { &["dora"] };
        let (new_phone, enrolment) = enrol_phone(&fixture, &browser, invitation);
        let mut intents = vec![enrolment];
        if let Some(is_first) = is_revocation_first {
            intents.insert(usize::from(!is_first), organism.propose(&["key", "revoke", lost]));
        }
        approve(&intents[0]);
        if let Some(voided) = intents.get(1) {
            let again = || Some(organism.waiting_intent()).filter(|it| !intents.contains(it));
            approve(&eventually(&format!("{voided} returns"), STEP_TIMEOUT, again));
        }
        new_phone.wait_for_text("#outcome", "You are enrolled");
        eventually("the lost passkey is revoked", STEP_TIMEOUT, || (!keys().contains(lost)).then_some(()));
        eventually("the lost phone is logged out", STEP_TIMEOUT, || {
            phone.open(&console.origin);
            (phone.evaluate("!!document.querySelector('#login')") == true).then_some(())
        });
        phone = new_phone;
    }
    console.stop();
}
