//! Test servers for the APIs of GitHub and GitLab, with a bare repository behind them.
//!
//! Paths, members, enums and status codes follow GitHub's OpenAPI description and GitLab's API manual. A server refuses
//! a request that they do not allow. Each page of a list has one item.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use redlatch_fakes::git::run as git;
use serde_json::{Value, json};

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
        let api = format!("http://{}", listener.local_addr().expect("an address"));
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
    let header = |name: &str| head.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix(": "));
    let mut body = vec![0; header("content-length").map_or(Ok(0), str::parse).ok()?];
    reader.read_exact(&mut body).ok()?;
    let mut words = head.first()?.split(' ');
    let (method, target) = (words.next()?, words.next()?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let token = header("authorization")?.strip_prefix("Bearer ")?;

    let mut stored = stored.lock().ok()?;
    let (mut headers, body) = ("", serde_json::from_slice(&body).unwrap_or_default());
    let (status, mut answer) = match stored.faults.pop_front() {
        Some((0, _)) => return reader.read_to_end(&mut Vec::new()).ok().map(drop),
        Some((status, own)) => {
            headers = own;
            (status, json!({ "message": format!("not for {token}") }))
        }
        None if header("user-agent").is_none() => (403, Value::Null),
        None if token != ADMIN_TOKEN && token != stored.token => (401, json!({ "message": "Bad credentials" })),
        None => stored.answer(token == ADMIN_TOKEN, method, path, body),
    };
    if let Value::Array(items) = &mut answer {
        let page: usize = query.split('&').find_map(|it| it.strip_prefix("page=")).unwrap_or("1").parse().ok()?;
        headers = if items.len() > page { "link: <http://unused.invalid>; rel=\"next\"\r\n" } else { "" };
        *items = items.get(page - 1).cloned().into_iter().collect();
    }
    let text = if status == 204 { String::new() } else { answer.to_string() };
    let length = text.len();
    write!(stream, "HTTP/1.1 {status} -\r\n{headers}content-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{text}").ok()
}

impl Stored {
    fn answer(&mut self, is_admin: bool, method: &str, path: &str, body: Value) -> (u16, Value) {
        let root = if self.is_gitlab { "/projects/team%2Fdemo" } else { "/repos/team/demo" };
        let id = if is_admin { 1 } else { RELAY_ID };
        let Some(path) = path.strip_prefix(root).map(|it| it.trim_start_matches('/')) else {
            return match path == "/user" && self.is_gitlab {
                true => (200, json!({ "id": id, "username": format!("user{id}") })),
                false => (404, Value::Null),
            };
        };
        let parts: Vec<&str> = path.split('/').collect();
        let is_setting =
            ["rulesets", "keys", "deploy_keys", "protected_branches", "protected_tags", "members"].contains(&parts[0]);
        let is_open = method == "GET" && ["rulesets", "protected_branches"].contains(&parts[0]);
        match (method, &parts[..]) {
            _ if is_setting && !is_admin && !is_open && self.role < 40 => (403, Value::Null),
            ("GET", [""]) => (200, json!({ "archived": self.is_archived })),
            ("GET", ["pulls" | "merge_requests", "1"]) => self.request(),
            ("PUT", ["members", _]) if self.is_gitlab => {
                self.role = body["access_level"].as_u64().unwrap_or(0);
                (200, body)
            }
            ("POST", ["statuses", _]) => self.create(id, "statuses", body),
            ("POST", [list] | [_, "1", list]) => self.create(id, list, body),
            ("GET", [list] | [_, "1", list]) => (200, self.lists.get(*list).cloned().unwrap_or_default().into()),
            (_, [.., list, item]) => self.item(is_admin, method, (list, item), &body),
            _ => (404, Value::Null),
        }
    }

    /// The only pull request. Both forges notice by themselves that it is merged.
    fn request(&self) -> (u16, Value) {
        let head = git(&self.bare, &["rev-parse", "topic"]);
        let is_merged = git(&self.bare, &["merge-base", "main", "topic"]) == head;
        (
            200,
            match self.is_gitlab {
                true => {
                    json!({ "state": if is_merged { "merged" } else { "opened" }, "sha": head, "target_branch": "main" })
                }
                false => {
                    json!({ "state": if is_merged { "closed" } else { "open" }, "head": { "sha": head }, "base": { "ref": "main" } })
                }
            },
        )
    }

    fn create(&mut self, author: u64, list: &str, mut item: Value) -> (u16, Value) {
        let Some((_, required, optional)) = MEMBERS.iter().find(|(name, ..)| *name == list) else {
            return (404, Value::Null);
        };
        let is_known = |name: &String| required.split(' ').chain(optional.split(' ')).any(|it| it == name);
        let states = ["pending", "success", if self.is_gitlab { "failed" } else { "failure" }];
        let is_valid = required.split(' ').all(|it| item[it].is_string())
            && item.as_object().is_some_and(|it| it.keys().all(is_known))
            && item["state"].as_str().is_none_or(|it| states.contains(&it));
        if !is_valid {
            return (422, json!({ "message": "Validation Failed", "errors": [item] }));
        }
        if item["allow_force_push"] == false || item["rules"].to_string().contains("non_fast_forward") {
            git(&self.bare, &["config", "receive.denyNonFastForwards", "true"]);
        }
        for right in ["push", "merge", "create"].iter().filter(|_| list.starts_with("protected_")) {
            let level = item.get(format!("{right}_access_level")).map(|it| json!({ "access_level": it }));
            let named = item[format!("allowed_to_{right}")].as_array().into_iter().flatten();
            // The free tier drops an entry for a user.
            let keys =
                named.filter_map(|it| Some(json!({ "access_level": 40, "deploy_key_id": it.get("deploy_key_id")? })));
            item[format!("{right}_access_levels")] = level.into_iter().chain(keys).collect();
        }
        self.ids += 1;
        (item["id"], item["source_type"]) = (self.ids.into(), "Repository".into());
        item[if self.is_gitlab { "author" } else { "performed_via_github_app" }] = json!({ "id": author });
        self.lists.entry(list.to_owned()).or_default().push(item.clone());
        (201, item)
    }

    fn item(&mut self, is_admin: bool, method: &str, (list, name): (&str, &str), body: &Value) -> (u16, Value) {
        let (name, items) =
            (name.replace("%2A", "*").replace("%2F", "/"), self.lists.entry(list.to_owned()).or_default());
        let Some(at) = items.iter().position(|it| it["name"] == name || it["id"].as_u64() == name.parse().ok()) else {
            return (404, Value::Null);
        };
        match (method, list) {
            ("DELETE", _) => (204, items.remove(at)),
            ("PATCH", "comments") | ("PUT", "notes" | "rulesets") => {
                body.as_object().into_iter().flatten().for_each(|(name, it)| items[at][name] = it.clone());
                (200, items[at].clone())
            }
            ("GET", "rulesets") => {
                let mut shown = items[at].clone();
                let second = shown["changes"].as_u64().unwrap_or(0);
                shown["updated_at"] = format!(
                    "2026-01-01T{}:00:0{second}{}",
                    if is_admin { 12 } else { 10 },
                    if is_admin { "+02:00" } else { "Z" }
                )
                .into();
                shown
                    .as_object_mut()
                    .into_iter()
                    .for_each(|it| it.retain(|name, _| is_admin || name != "bypass_actors"));
                (200, shown)
            }
            _ => (404, Value::Null),
        }
    }
}
