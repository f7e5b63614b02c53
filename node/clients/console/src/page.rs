//! The frame of every page, and the answers to its scripts.
//!
//! The frame has the navigation, the stop button, and a status line with the state of the organism.
//!
//! The status line also holds the URL that the script `live.js` polls. The answer is a set of HTML elements, and each
//! replaces the page's element with the same id. The text that a person signs is never replaced in this way.

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use http::{StatusCode, header};
use maud::{DOCTYPE, Html, html};
use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, escape};
use redlatch_journal::development::WEBAUTHN_ORIGIN;
use redlatch_types::MissionNumber;
use redlatch_types::records::ActorKind;

use super::ConsoleContext;
use super::html::{Tone, plain, problem, scopes, sentence};
use super::live::{LiveView, OrganismCondition};

/// Name, type and content of each file at `/assets/NAME`.
const ASSETS: [(&str, &str, &str); 7] = [
    ("style.css", "text/css", include_str!("assets/style.css")),
    ("live.js", "text/javascript", include_str!("assets/live.js")),
    ("ceremony.js", "text/javascript", include_str!("assets/ceremony.js")),
    ("comments.js", "text/javascript", include_str!("assets/comments.js")),
    ("decide.js", "text/javascript", include_str!("assets/decide.js")),
    ("login.js", "text/javascript", include_str!("assets/login.js")),
    ("enrol.js", "text/javascript", include_str!("assets/enrol.js")),
];

/// The URL that a page polls if only its status line changes.
pub(super) const STATUS_LINE_URL: &str = "/strip";
const FAILURE_TITLE: &str = "This did not work";
const NAVIGATION: [(&str, &str); 8] = [
    ("Inbox", "/"),
    ("Queue", "/queue"),
    ("Missions", "/missions"),
    ("Blocks", "/blocks"),
    ("Autonomy", "/autonomy"),
    ("Stops", "/stops"),
    ("History", "/history"),
    ("Organism", "/organism"),
];

/// A whole page with navigation. `poll_url` returns the parts that change.
pub(super) fn page(context: &ConsoleContext, title: &str, poll_url: &str, body: Html) -> Response {
    let view = context.live();
    let has_blocks = view.rules.iter().any(|it| !it.constitution.blocks.is_empty());
    let navigation = NAVIGATION.into_iter().filter(|(_, path)| has_blocks || *path != "/blocks");
    let frame = html! {
        header {
            div.top {
                span.brand { "redlatch" }
                nav aria-label="Console" {
                    @for (name, path) in navigation {
                        a href=(path) aria-current=[(name == title).then_some("page")] {
                            (name)
                            @if path == "/" { (question_badge(context, &view)) }
                        }
                    }
                }
                span.who { (organism(context, &view)) }
                @if !context.is_read_only { (stop_button(context, &view)) }
            }
            (status_line(&view, poll_url))
            p #stop-outcome role="status" {}
        }
        main #main tabindex="-1" {
            p.visually-hidden #announcement role="status" {}
            (origin_warning(context, &view))
            (body)
        }
        footer {
            p { q { "Text like this" } ", code and dashed frames come from agents, persons or programs. redlatch did not check them." }
            @if context.is_read_only {
                p { "This page only shows. To decide or to stop, run " code { "redlatch console" } " on your own computer." }
            }
            @if context.logged_in.is_some() {
                p { "You trust this server to show the text that your passkey signs." }
                form #logout-form { button #logout type="submit" { "Log out" } }
            }
        }
    };
    document(context.token.as_deref(), title, frame).into_response()
}

/// Returns the page, or an error page that says why it failed. The error page has the stop button too.
pub(super) fn or_failure(context: &ConsoleContext, page: Result<Response, Failure>) -> Response {
    page.unwrap_or_else(|failure| {
        let body = html! { h1 { (FAILURE_TITLE) } (problem(&failure)) };
        (http_status(&failure), self::page(context, FAILURE_TITLE, STATUS_LINE_URL, body)).into_response()
    })
}

/// The answer to a poll: the status line, and the `parts` of the page that change. The page polls `poll_url` next.
pub(super) fn update(context: &ConsoleContext, poll_url: &str, parts: Html) -> Response {
    let view = context.live();
    html! { (status_line(&view, poll_url)) (question_badge(context, &view)) (parts) }.into_response()
}

/// The number beside "Inbox": how many intents and missions wait for the person.
fn question_badge(context: &ConsoleContext, view: &LiveView) -> Html {
    let count = view.question_count();
    html! { span #questions { @if count > 0 && !context.is_read_only { (count) } } }
}

/// The state of the organism, its mode, and the age of both. A missing answer is never shown as running.
fn status_line(view: &LiveView, poll_url: &str) -> Html {
    let problems = view.problems();
    // The worst problem is listed first. Show all problems that have the same effect.
    let worst = problems.iter().filter(|it| it.effect == problems[0].effect);
    let worst = Vec::from_iter(worst.map(|it| it.text.as_str())).join("; ");
    let (tone, label, path, detail) = match view.condition() {
        OrganismCondition::Running => (Tone::Good, "Running", "/organism", "nothing is stopped".to_owned()),
        OrganismCondition::Degraded => (Tone::Doubt, "Degraded", "/organism", worst),
        OrganismCondition::Unavailable => (Tone::Bad, "Unavailable", "/organism", worst),
        OrganismCondition::Stopped if view.stops.is_empty() => (Tone::Bad, "Stopped", "/stops", worst),
        OrganismCondition::Stopped => {
            (Tone::Bad, "Stopped", "/stops", scopes(view.stops.iter().flat_map(|it| &it.record.scopes)))
        }
        OrganismCondition::Unknown if view.has_stop_outside_journal() => (Tone::Bad, "Stopped", "/stops", worst),
        OrganismCondition::Unknown => {
            (Tone::Doubt, "Unknown", "/organism", format!("do not rely on this page: {worst}"))
        }
    };
    html! {
        div #strip .(tone.class()) data-live=(poll_url) {
            a href=(path) { (label) }
            span.detail { (sentence(&detail)) }
            @if view.status.one_server { span { "one server" } }
            @if !view.status.mode.is_empty() { span { "mode " (plain(&view.status.mode)) } }
            span {
                @match view.read_at.map(|it| it.elapsed().as_secs()) {
                    None => "no node has answered",
                    Some(0..=2) => "read just now",
                    Some(age) => { "read " (age) " s ago" }
                }
            }
        }
    }
}

/// A page without navigation, for example for enrolment. `token` is for the scripts of the page.
pub(super) fn bare_page(token: Option<&str>, title: &str, body: Html) -> Response {
    let frame = html! {
        main.narrow #main {
            (outcome_lines())
            (body)
        }
    };
    document(token, title, frame).into_response()
}

/// The page for a refused request. `retry_url` is a link that may work when it is followed from this page.
pub(super) fn refusal(failure: &Failure, retry_url: Option<&str>) -> Response {
    let body = html! {
        h1 { (FAILURE_TITLE) }
        (problem(failure))
        @if let Some(url) = retry_url {
            p { "Did you follow a link from another site? " a href=(url) { "Continue to the page" } }
        } @else {
            p { a href="/" { "Back to the inbox" } }
        }
    };
    (http_status(failure), bare_page(None, FAILURE_TITLE, body)).into_response()
}

/// A failure as the answer to a script: `{"error": text, "hint": text}`. The response keeps the failure for the log.
pub(super) fn json_problem(failure: &Failure) -> Response {
    let body = serde_json::json!({
        "error": escape::lines(&failure.text),
        "hint": failure.hint.as_deref().map(escape::lines),
    });
    (http_status(failure), Extension(failure.clone()), json(&body)).into_response()
}

/// The answer to a script.
pub(super) fn json_answer(answer: Result<serde_json::Value, Failure>) -> Response {
    match answer {
        Ok(answer) => json(&answer),
        Err(failure) => json_problem(&failure),
    }
}

fn json(body: &serde_json::Value) -> Response {
    let content_type = [(header::CONTENT_TYPE, "application/json")];
    (content_type, body.to_string()).into_response()
}

/// Reads the JSON that a script has sent.
///
/// # Errors
/// [`Failure`] if the body does not have this form.
pub(super) fn read_json<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|error| {
        let text = format!("cannot read the request of the page: {error}");
        Failure::new(ExitCode::Usage, text).hint("load the page again")
    })
}

/// A file that the browser saves, and never shows.
pub(super) fn download(name: &str, content: Vec<u8>) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename={name}")),
    ];
    (headers, content).into_response()
}

/// The files that pages load.
pub(super) fn assets<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let no_icon = || async { StatusCode::NO_CONTENT };
    Router::new().route("/assets/{name}", get(asset)).route("/favicon.ico", get(no_icon))
}

async fn asset(Path(name): Path<String>) -> Response {
    match ASSETS.iter().find(|(known, ..)| *known == name) {
        Some((_, kind, content)) => {
            let content_type = format!("{kind}; charset=utf-8");
            ([(header::CONTENT_TYPE, content_type)], *content).into_response()
        }
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn document(token: Option<&str>, title: &str, frame: Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                @if let Some(token) = token {
                    meta name="redlatch-token" content=(token);
                }
                title { (escape::value(title)) " · redlatch" }
                link rel="stylesheet" href="/assets/style.css";
                script src="/assets/live.js" defer {}
            }
            body {
                a.skip href="#main" { "Skip to the content" }
                (frame)
            }
        }
    }
}

/// Where scripts put the latest outcome, and the latest failure.
pub(super) fn outcome_lines() -> Html {
    html! {
        p #outcome role="status" {}
        p #problem role="alert" {}
    }
}

/// The name of the organism, and the person who owns the console's key.
fn organism(context: &ConsoleContext, view: &LiveView) -> Html {
    let person = view.person.as_ref().filter(|_| !context.is_read_only);
    let name = &view.status.organism_name;
    html! {
        @if !name.is_empty() {
            span.organism {
                (escape::value(name))
                @if view.status.development { " (development)" }
            }
        }
        @if let Some(person) = person {
            span.person { "you are " strong { (escape::value(person)) } }
        }
    }
}

/// Warns on each page if the constitution does not list this address, so that no passkey works here.
fn origin_warning(context: &ConsoleContext, view: &LiveView) -> Html {
    let problem = unlisted_origin(view, &context.origin).filter(|_| !context.is_read_only);
    html! {
        @if let Some(problem) = problem {
            section.warning aria-label="Approving does not work here" {
                p { (escape::lines(&problem)) }
            }
        }
    }
}

/// Why approving does not work at an address, and where it does. `None` if it works, or if no node has answered yet.
pub(super) fn unlisted_origin(view: &LiveView, origin: &str) -> Option<String> {
    let where_it_works = match view.origins.as_deref()? {
        [] => "The constitution lists no address at all.".to_owned(),
        listed if listed.iter().any(|it| it == origin) => return None,
        listed => format!("It works at: {}.", listed.join(", ")),
    };
    Some(format!("Approving will not work at {origin}, because the constitution does not list it. {where_it_works}"))
}

/// The HTTP status that fits a failure.
fn http_status(failure: &Failure) -> StatusCode {
    match failure.code {
        ExitCode::Usage => StatusCode::BAD_REQUEST,
        ExitCode::Refused => StatusCode::FORBIDDEN,
        ExitCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        ExitCode::Indeterminate => StatusCode::GATEWAY_TIMEOUT,
        ExitCode::Ok | ExitCode::Error => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// The stop button, with a form for the stop's scope and reason. Each choice says what it stops. While the nodes do not
/// answer, any choice would stop everything, so there is no other.
fn stop_button(context: &ConsoleContext, view: &LiveView) -> Html {
    let subjects = view.rules.iter().filter(|_| view.is_current()).flat_map(|it| &it.subjects);
    let agents = subjects.filter(|subject| subject.actor_kind == ActorKind::Agent && subject.revoked_at.is_none());
    let is_unambiguous = |name: &str| context.client().is_ok_and(|client| client.other_meanings_of(name).is_empty());
    let missions = view.missions.iter().filter(|_| view.is_current()).flatten();
    html! {
        details #red {
            summary { "Stop" }
            form #red-form {
                p { "From now on, nothing in the scope takes effect. Persons have to reopen it." }
                label for="red-scope" { "What to stop" }
                select #red-scope {
                    option value="everything" selected { "Everything: all agents, landings and calls" }
                    @for agent in agents.map(|it| &it.subject_id).filter(|it| is_unambiguous(it.as_str())) {
                        option value={ "subject:" (agent) } { "All that " (agent) " does" }
                    }
                    @for mission in missions.map(|listed| MissionNumber(listed.summary.mission).id()) {
                        option value={ "mission:" (mission) } { "All work on mission " (mission) }
                    }
                }
                p.quiet { "If the nodes cannot look up your choice at once, everything stops." }
                label for="red-reason" { "Why? People will read this" }
                input #red-reason type="text" required maxlength="500" autocomplete="off";
                button #raise-red type="submit" { "Stop it now" }
                p #stop-problem role="alert" {}
                noscript {
                    p {
                        "The button needs JavaScript. In a terminal: "
                        code { "redlatch red raise --scope everything --reason TEXT" }
                    }
                }
            }
        }
    }
}

/// A link to a detail page, such as that of an intent.
///
/// A console that only shows (`is_read_only`) has no detail pages. Its links lead to another console whose origin the
/// constitution lists: the reader's own console on localhost, or else the served console. If neither is listed, the
/// text appears without a link.
pub(super) fn console_link(context: &ConsoleContext, path: &str, text: Html) -> Html {
    if !context.is_read_only {
        return html! { a href=(path) { (text) } };
    }
    let view = context.live();
    let listed = || view.origins.iter().flatten();
    let own_console = listed().find(|origin| origin.starts_with("http://localhost:"));
    // Passkeys that are stored in files sign for `WEBAUTHN_ORIGIN`, a placeholder at which no console runs.
    let served_console = listed().find(|it| it.as_str() != WEBAUTHN_ORIGIN);
    let link_origin = own_console.or(served_console);
    html! {
        @match link_origin {
            Some(origin) => a href={ (origin) (path) } { (text) },
            None => (text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strip_says_at_once_that_the_state_is_unknown() {
        let mut view = crate::live::tests::running();
        view.status.mode = "HUMAN_GATED".to_owned();
        let shown = status_line(&view, STATUS_LINE_URL).into_string();
        assert!(["Running", "HUMAN_GATED", "read "].iter().all(|it| shown.contains(it)), "{shown}");
        view.problem = Some("no node answers".to_owned());
        for view in [view, LiveView::default()] {
            let shown = status_line(&view, STATUS_LINE_URL).into_string();
            assert!(shown.contains("Unknown") && !shown.contains("Running"), "{shown}");
        }
    }

    #[test]
    fn the_strip_names_the_class_one_server() {
        let mut view = crate::live::tests::running();
        assert!(!status_line(&view, STATUS_LINE_URL).into_string().contains("one server"));
        view.status.one_server = true;
        assert!(status_line(&view, STATUS_LINE_URL).into_string().contains("one server"));
    }

    #[test]
    fn names_the_origins_at_which_approving_works() {
        let here = "http://localhost:7480";
        let mut view = LiveView::default();
        assert_eq!(unlisted_origin(&view, here), None);
        view.origins = Some(vec![here.to_owned()]);
        assert_eq!(unlisted_origin(&view, here), None);
        let warning = unlisted_origin(&view, "http://localhost:9").expect("not listed");
        assert!(warning.contains(&format!("works at: {here}")), "{warning}");
        view.origins = Some(Vec::new());
        let warning = unlisted_origin(&view, here).expect("not listed");
        assert!(warning.contains("no address"), "{warning}");
    }
}
