//! Drives a headless Chromium over the DevTools protocol, with virtual authenticators.
//!
//! ```text
//!   test ─▶ Page ─ JSON, ended by a zero byte ─▶ pipe ─▶ Chromium ─▶ page of redlatch
//! ```
//!
//! A virtual authenticator is Chromium's own: it creates and uses real keys, and only the touch is
//! simulated. The browser speaks over its standard input and output, so it needs no port.

use std::cell::RefCell;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use redlatch_base::Ignore;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};

use crate::{StateFolder, eventually};

/// Names of the browser in the `PATH`.
const NAMES: [&str; 4] = ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];

/// Chromium looks for updates and services of its maker. No test needs them.
const ARGUMENTS: [&str; 10] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
    "--no-default-browser-check",
    "--hide-scrollbars",
    "--remote-debugging-pipe",
];

/// Chromium reads descriptor 3 and writes descriptor 4. A shell connects them to the pipes.
const CONNECT_PIPES: &str = r#"exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#;

/// The variable with the folder for pictures of the documentation.
const PICTURES: &str = "PICTURES";

/// Timeout for one answer of the browser, and for a condition on a page.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running browser with an empty profile. Dropping this value kills it.
pub struct Browser {
    child: Child,
    pipes: RefCell<Pipes>,
    /// Must be dropped last.
    _profile: StateFolder,
}

struct Pipes {
    requests: ChildStdin,
    answers: ChildStdout,
    /// Bytes that follow the last complete message.
    unread: Vec<u8>,
    last_id: u64,
}

/// A page of a browser.
pub struct Page<'a> {
    browser: &'a Browser,
    session: String,
}

/// The id of a virtual authenticator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticator(String);

impl Browser {
    /// Starts the browser.
    ///
    /// # Panics
    /// If no Chromium is installed.
    pub fn start() -> Browser {
        Browser::start_with(&[])
    }

    /// Like [`Browser::start`], with more options for Chromium.
    pub fn start_with(options: &[&str]) -> Browser {
        // Chromium's sandbox does not start as root.
        let has_sandbox = !rustix::process::geteuid().is_root();
        Browser::launch(Command::new("sh"), has_sandbox, options)
    }

    /// Starts the browser by a command that runs its arguments elsewhere, for example in another
    /// namespace.
    ///
    /// # Panics
    /// If no Chromium is installed.
    pub fn start_by(mut elsewhere: Command) -> Browser {
        elsewhere.arg("sh");
        Browser::launch(elsewhere, false, &[])
    }

    fn launch(mut command: Command, has_sandbox: bool, options: &[&str]) -> Browser {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folders: Vec<_> = std::env::split_paths(&path).collect();
        let candidates = NAMES.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
        let program = candidates
            .into_iter()
            .find(|it| it.is_file())
            .expect("Chromium is missing: run deploy/prerequisites.sh --tests");
        let profile = StateFolder::new("browser");
        command.args(["-c", CONNECT_PIPES, "sh"]).arg(program);
        command.args(ARGUMENTS).args(options);
        if !has_sandbox {
            command.arg("--no-sandbox");
        }
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        command.arg("about:blank");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell can be started");
        let pipes = Pipes {
            requests: child.stdin.take().expect("piped"),
            answers: child.stdout.take().expect("piped"),
            unread: Vec::new(),
            last_id: 0,
        };
        Browser { child, pipes: RefCell::new(pipes), _profile: profile }
    }

    /// Opens a page, which has no authenticator yet.
    pub fn page(&self) -> Page<'_> {
        let target = self.call(None, "Target.createTarget", &json!({"url": "about:blank"}));
        let attach = json!({"targetId": target["targetId"], "flatten": true});
        let attached = self.call(None, "Target.attachToTarget", &attach);
        let page = Page { browser: self, session: string(&attached["sessionId"]) };
        page.call("Page.enable", &json!({}));
        page.call("WebAuthn.enable", &json!({}));
        page
    }

    /// Calls a method of the protocol and returns its result.
    fn call(&self, session: Option<&str>, method: &str, parameters: &Value) -> Value {
        let mut pipes = self.pipes.borrow_mut();
        pipes.last_id += 1;
        let id = pipes.last_id;
        let mut request = json!({"id": id, "method": method, "params": parameters});
        if let Some(session) = session {
            request["sessionId"] = json!(session);
        }
        let mut bytes = request.to_string().into_bytes();
        bytes.push(0);
        pipes.requests.write_all(&bytes).expect("the browser must be running");
        loop {
            let message = pipes.next_message();
            if message["id"] == id {
                assert!(message["error"].is_null(), "{method}: {}", message["error"]);
                return message["result"].clone();
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        self.child.kill().ignore("fails only if the process has ended");
        self.child.wait().ignore("fails only if the process has ended");
    }
}

impl Pipes {
    /// Waits for the next complete message.
    fn next_message(&mut self) -> Value {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == 0) {
                let message: Vec<u8> = self.unread.drain(..=end).collect();
                return serde_json::from_slice(&message[..end]).expect("the browser sends JSON");
            }
            let limit = Timespec::try_from(TIMEOUT).expect("a short time");
            let mut readable = [PollFd::new(&self.answers, PollFlags::IN)];
            let ready = poll(&mut readable, Some(&limit)).expect("the pipe can be polled");
            assert_ne!(ready, 0, "the browser does not answer");
            let mut chunk = [0; 64 * 1024];
            let length = self.answers.read(&mut chunk).expect("a readable pipe");
            assert_ne!(length, 0, "the browser has ended");
            self.unread.extend_from_slice(&chunk[..length]);
        }
    }
}

impl Page<'_> {
    fn call(&self, method: &str, parameters: &Value) -> Value {
        self.browser.call(Some(&self.session), method, parameters)
    }

    /// Opens an address and waits until the page has loaded.
    pub fn open(&self, url: &str) {
        let opened = self.call("Page.navigate", &json!({"url": url}));
        assert!(opened["errorText"].is_null(), "{url}: {opened}");
        self.wait_for(&format!("{url} has loaded"), "document.readyState === 'complete'");
    }

    /// Evaluates JavaScript and returns its value. Waits for a promise.
    pub fn evaluate(&self, script: &str) -> Value {
        let parameters =
            json!({"expression": script, "awaitPromise": true, "returnByValue": true, "userGesture": true});
        let evaluated = self.call("Runtime.evaluate", &parameters);
        let exception = &evaluated["exceptionDetails"];
        assert!(exception.is_null(), "{script}: {exception}");
        evaluated["result"]["value"].clone()
    }

    /// Waits until a JavaScript expression is true.
    #[track_caller]
    pub fn wait_for(&self, what: &str, condition: &str) {
        let script = format!("Boolean({condition})");
        eventually(what, TIMEOUT, || (self.evaluate(&script) == true).then_some(()));
    }

    /// The visible text of an element. Empty if there is none.
    pub fn text(&self, selector: &str) -> String {
        let selector = json!(selector);
        string(&self.evaluate(&format!("(document.querySelector({selector})?.innerText ?? '')")))
    }

    /// Waits until an element has a text that contains `part`.
    #[track_caller]
    pub fn wait_for_text(&self, selector: &str, part: &str) {
        let mut last = String::new();
        eventually(&format!("{selector} says {part:?}"), TIMEOUT, || {
            let text = self.text(selector);
            if !text.contains(part) && text != last {
                eprintln!("{selector} still says: {text:.300}");
            }
            last = text;
            last.contains(part).then_some(())
        });
    }

    /// Clicks an element, once it is visible and enabled. The page may move it at any time, so this
    /// does not go through its place on the screen.
    #[track_caller]
    pub fn click(&self, selector: &str) {
        let selector_text = json!(selector);
        let script = format!(
            "(() => {{ const it = document.querySelector({selector_text}); \
             if (!it?.checkVisibility() || it.disabled) return false; \
             it.focus(); it.click(); return true; }})()"
        );
        eventually(&format!("{selector} can be clicked"), TIMEOUT, || (self.evaluate(&script) == true).then_some(()));
    }

    /// Clicks an element whose script loads another page. The browser may refuse a call while it changes pages.
    #[track_caller]
    pub fn click_and_leave(&self, selector: &str) {
        self.click(selector);
        while self.browser.pipes.borrow_mut().next_message()["method"] != "Page.frameNavigated" {}
    }

    /// Focuses a field and types a text.
    #[track_caller]
    pub fn type_into(&self, selector: &str, text: &str) {
        self.click(selector);
        self.call("Input.insertText", &json!({"text": text}));
    }

    /// Types the newcomer's code as a person who has heard it, if the loaded page asks for one.
    pub fn type_heard_code(&self) {
        self.wait_for(
            "the page has loaded",
            "document.querySelector('#approve') && document.readyState === 'complete'",
        );
        if let Some(code) = self.evaluate("document.querySelector('#heard-code')?.dataset.code ?? null").as_str() {
            self.type_into("#heard-code", code);
        }
    }

    /// Presses the Enter key.
    pub fn press_enter(&self) {
        let down =
            json!({"type": "keyDown", "key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"});
        self.call("Input.dispatchKeyEvent", &down);
        let up = json!({"type": "keyUp", "key": "Enter", "code": "Enter"});
        self.call("Input.dispatchKeyEvent", &up);
    }

    /// Connects a new authenticator without keys. `is_synced` says whether its keys may be copied to
    /// other devices.
    pub fn add_authenticator(&self, is_synced: bool) -> Authenticator {
        let options = json!({
            "protocol": "ctap2",
            "ctap2Version": "ctap2_1",
            "transport": "internal",
            "hasResidentKey": true,
            "hasUserVerification": true,
            "isUserVerified": true,
            "automaticPresenceSimulation": true,
            "defaultBackupEligibility": is_synced,
            "defaultBackupState": is_synced,
        });
        let added = self.call("WebAuthn.addVirtualAuthenticator", &json!({"options": options}));
        Authenticator(string(&added["authenticatorId"]))
    }

    /// Disconnects an authenticator. Its keys are lost.
    pub fn remove_authenticator(&self, authenticator: &Authenticator) {
        let parameters = json!({"authenticatorId": authenticator.0});
        self.call("WebAuthn.removeVirtualAuthenticator", &parameters);
    }

    /// The keys of an authenticator, private parts included.
    pub fn credentials(&self, authenticator: &Authenticator) -> Vec<Value> {
        let parameters = json!({"authenticatorId": authenticator.0});
        let answer = self.call("WebAuthn.getCredentials", &parameters);
        answer["credentials"].as_array().cloned().unwrap_or_default()
    }

    /// Copies a key into an authenticator.
    pub fn add_credential(&self, authenticator: &Authenticator, credential: &Value) {
        let parameters = json!({"authenticatorId": authenticator.0, "credential": credential});
        self.call("WebAuthn.addCredential", &parameters);
    }

    /// Makes the window as narrow as a phone.
    pub fn use_phone_screen(&self) {
        let size = json!({"width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Renews a picture of the documentation, if the variable [`PICTURES`] names its folder. There is
    /// one in light and one in dark colours.
    pub fn renew_picture(&self, name: &str, height: u32) {
        let Some(folder) = std::env::var_os(PICTURES) else {
            return;
        };
        let size = json!({"width": 900, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", &size);
        for colours in ["light", "dark"] {
            let features = json!([{"name": "prefers-color-scheme", "value": colours}]);
            self.call("Emulation.setEmulatedMedia", &json!({"features": features}));
            let picture = self.call("Page.captureScreenshot", &json!({"format": "png"}));
            let bytes = BASE64_STANDARD.decode(string(&picture["data"])).expect("the browser sends base64");
            let file = Path::new(&folder).join(format!("{name}-{colours}.png"));
            std::fs::write(file, bytes).expect("the folder is writable");
        }
    }
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
