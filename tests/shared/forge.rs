//! Test servers for the APIs of GitHub and GitLab, with a bare repository behind them.
//!
//! A server enforces its rules on each push. Each page of a list has one item, except for pull requests. With `FORGE_CALLS` in the environment it
//! appends its calls to that file, which `tests/interop/descriptions.sh` compares with the published descriptions.

#[path = "forge/ci.rs"]
mod ci;
#[path = "forge/opened.rs"]
pub mod opened;
#[path = "forge/pulls.rs"]
pub mod pulls;
#[path = "forge/pushes.rs"]
mod pushes;
#[path = "forge/settings.rs"]
mod settings;

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use redlatch_types::Digest;
use serde_json::{Value, json};

pub use settings::Settings;

/// The token of the administrator. Every other valid token is the relay's.
pub const ADMIN_TOKEN: &str = "secret-of-the-admin";
/// The id of the relay's account, and of its App.
pub const RELAY_ID: u64 = 7;

/// For each list, the members that a new item must have, and those that it may have.
const MEMBERS: [(&str, &str, &str); 8] = [
    ("rulesets", "name enforcement", "target bypass_actors conditions rules"),
    ("keys", "key", "title read_only"),
    ("comments", "body", ""),
    ("notes", "body", ""),
    ("deploy_keys", "key title", "can_push expires_at"),
    (
        "protected_branches",
        "name",
        "push_access_level merge_access_level allow_force_push allowed_to_push allowed_to_merge",
    ),
    ("protected_tags", "name", "create_access_level allowed_to_create"),
    ("statuses", "state", "context name description target_url"),
];

/// What a server has.
#[derive(Default)]
pub struct Stored {
    /// The items of each list, by its path below the repository.
    pub lists: BTreeMap<String, Vec<Value>>,
    /// The relay's present token.
    pub token: String,
    /// The status and the headers of the next answers, in place of the true ones. With the status 0 there is no answer.
    pub faults: VecDeque<(u16, &'static str)>,
    /// Whether the repository is archived.
    pub is_archived: bool,
    /// On GitLab, the role of the relay's account.
    pub role: u64,
    /// The pull request.
    pub pull: pulls::Pull,
    /// If it is set, callers open pull requests themselves, and the server has no other one.
    pub opened: Option<opened::Opened>,
    /// The settings that are no list.
    pub settings: Settings,
    /// On GitLab, whether the administrator has added the deploy key, and so can push where the key can.
    pub is_key_of_admin: bool,
    /// The next call with this method takes effect, but gets no answer.
    pub lost_answer: Option<&'static str>,
    /// The error with which the next push to `main` fails.
    pub push_fault: Option<&'static str>,
    /// More headers of each answer.
    pub headers: &'static str,
    /// All calls, with their answers.
    pub calls: Vec<Value>,
    is_gitlab: bool,
    bare: PathBuf,
    ids: u64,
}

/// A running server for the repository `team/demo`.
pub struct Forge {
    /// The URL of the API.
    pub api: String,
    stored: Arc<Mutex<Stored>>,
}

impl Forge {
    /// Starts a server that runs until the test ends.
    pub fn start(is_gitlab: bool, bare: &Path, token: &str) -> Forge {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let api = format!("http://{address}");
        pushes::install_hook(bare, address.port());
        let stored =
            Stored { is_gitlab, bare: bare.to_owned(), token: token.to_owned(), role: 30, ..Stored::default() };
        let stored = Arc::new(Mutex::new(stored));
        let served = Arc::clone(&stored);
        std::thread::spawn(move || listener.incoming().flatten().for_each(|it| _ = serve(&it, &served)));
        Forge { api, stored }
    }

    /// What the server has. It answers nothing meanwhile.
    pub fn stored(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock().expect("the server does not panic")
    }
}

fn serve(mut stream: &TcpStream, stored: &Mutex<Stored>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader).lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
    if let Some(push) = head.first()?.strip_prefix("PUSH ") {
        return writeln!(stream, "{}", stored.lock().ok()?.judge_push(push)).ok();
    }
    let header = |name: &str| head.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix(": "));
    let mut body = vec![0; header("content-length").map_or(Ok(0), str::parse).ok()?];
    reader.read_exact(&mut body).ok()?;
    let mut words = head.first()?.split(' ');
    let (method, target) = (words.next()?, words.next()?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let token = header("authorization")?.strip_prefix("Bearer ")?;

    let mut stored = stored.lock().ok()?;
    let (mut headers, body) = ("", serde_json::from_slice::<Value>(&body).unwrap_or_default());
    let (mut status, mut answer) = match stored.faults.pop_front() {
        Some((0, _)) => return reader.read_to_end(&mut Vec::new()).ok().map(drop),
        Some((status, own)) => {
            headers = own;
            (status, json!({ "message": format!("not for {token}") }))
        }
        None if header("user-agent").is_none() => (403, Value::Null),
        None if !stored.is_gitlab && header("x-github-api-version") != Some("2022-11-28") => (400, Value::Null),
        None if token != ADMIN_TOKEN && token != stored.token => (401, json!({ "message": "Bad credentials" })),
        None => stored.answer(token == ADMIN_TOKEN, method, path, body.clone()),
    };
    if stored.lost_answer.take_if(|it| *it == method).is_some() {
        return None;
    }
    if let Value::Array(items) = &mut answer {
        let page: usize = query.split('&').find_map(|it| it.strip_prefix("page=")).unwrap_or("1").parse().ok()?;
        let length = if path.ends_with("/pulls") { 50 } else { 1 };
        headers = if items.len() > page * length { "link: <http://unused.invalid>; rel=\"next\"\r\n" } else { "" };
        *items = items.iter().skip((page - 1) * length).take(length).cloned().collect();
    }
    let etag = format!("W/\"{}\"", Digest::of(format!("{headers}{answer}").as_bytes()));
    if status == 200 && header("if-none-match") == Some(&etag) {
        (status, headers) = (304, "");
    }
    let headers = format!("{headers}{}etag: {etag}\r\n", stored.headers);
    let call =
        json!({ "method": method, "path": path, "query": query, "body": body, "status": status, "answer": answer });
    stored.record(call);
    let text = if [204, 304].contains(&status) { String::new() } else { answer.to_string() };
    let length = text.len();
    write!(stream, "HTTP/1.1 {status} -\r\n{headers}content-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{text}").ok()
}

/// Whether a new item has the members that its list demands, and no unknown one.
fn has_known_members(list: &str, item: &Value) -> bool {
    MEMBERS.iter().filter(|(name, ..)| *name == list).any(|(_, required, optional)| {
        let is_known = |name: &String| required.split(' ').chain(optional.split(' ')).any(|it| it == name);
        required.split(' ').all(|it| item[it].is_string()) && item.as_object().is_some_and(|it| it.keys().all(is_known))
    })
}

impl Stored {
    fn record(&mut self, mut call: Value) {
        call["forge"] = if self.is_gitlab { "gitlab" } else { "github" }.into();
        if let Some(path) = std::env::var_os("FORGE_CALLS") {
            let mut file = std::fs::File::options().create(true).append(true).open(path).expect("a file");
            file.write_all(format!("{call}\n").as_bytes()).expect("written");
        }
        self.calls.push(call);
    }

    fn answer(&mut self, is_admin: bool, method: &str, path: &str, body: Value) -> (u16, Value) {
        let root = if self.is_gitlab { "/projects/team%2Fdemo" } else { "/repos/team/demo" };
        let id = if is_admin { 1 } else { RELAY_ID };
        if self.is_gitlab && path == "/personal_access_tokens/self" {
            return (200, json!({ "user_id": id, "expires_at": self.settings.token_expiry }));
        }
        let Some(path) = path.strip_prefix(root).map(|it| it.trim_start_matches('/')) else {
            let name = if self.is_gitlab { "username" } else { "login" };
            return match path == "/user" && (self.is_gitlab || self.settings.is_account) {
                true => (200, json!({ "id": id, name: format!("user{id}") })),
                false => (404, Value::Null),
            };
        };
        let parts: Vec<&str> = path.split('/').collect();
        if let Some(answer) = self.answer_about_opened(is_admin, method, &parts, &body) {
            return answer;
        }
        if let Some(results) = ci::results(self, &parts).filter(|_| method == "GET") {
            return (200, results);
        }
        if let Some(answer) = self.answer_about_pull(method, &parts, &body) {
            return answer;
        }
        if let Some(answer) = self.setting(is_admin, method, &parts, &body) {
            return answer;
        }
        let repository = json!({ "id": 1, "default_branch": "main", "archived": self.is_archived });
        match (method, &parts[..]) {
            ("GET", [""]) => (200, self.with_method(repository)),
            ("POST", ["statuses", _]) => self.create(id, "statuses", body),
            ("POST", [list] | [_, "1", list]) => self.create(id, list, body),
            ("GET", [list] | [_, "1", list]) => (200, self.lists.get(*list).cloned().unwrap_or_default().into()),
            (_, [.., list, item]) => self.item(method, (list, item), &body),
            _ => (404, Value::Null),
        }
    }

    fn create(&mut self, author: u64, list: &str, mut item: Value) -> (u16, Value) {
        let states = ["pending", "success", if self.is_gitlab { "failed" } else { "failure" }];
        if !has_known_members(list, &item) || item["state"].as_str().is_some_and(|it| !states.contains(&it)) {
            return (422, json!({ "message": "Validation Failed", "errors": [item] }));
        }
        self.ids += 1;
        item["id"] = self.ids.into();
        let writer = match list {
            _ if self.is_gitlab => "author",
            "statuses" => "creator",
            _ => "performed_via_github_app",
        };
        item[writer] = json!({ "id": author });
        self.lists.entry(list.to_owned()).or_default().push(item.clone());
        (201, item)
    }

    fn item(&mut self, method: &str, (list, name): (&str, &str), body: &Value) -> (u16, Value) {
        let items = self.lists.entry(list.to_owned()).or_default();
        let Some(at) = items.iter().position(|it| it["id"].as_u64() == name.parse().ok()) else {
            return (404, Value::Null);
        };
        match (method, list) {
            ("DELETE", _) => (204, items.remove(at)),
            ("PATCH", "comments") | ("PUT", "notes") => {
                body.as_object().into_iter().flatten().for_each(|(name, it)| items[at][name] = it.clone());
                (200, items[at].clone())
            }
            _ => (404, Value::Null),
        }
    }
}
