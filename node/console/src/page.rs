//! The frame of every page, and how values and texts appear in it.
//!
//! Each page has one heading `h1` in its body. The frame has the navigation, the button that stops, `#outcome` for the
//! latest outcome and `#problem` for the latest failure. A page that needs more scripts than `live.js` names them in
//! its body, for example `script src="/assets/decide.js" defer {}`.

use axum::Router;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::{StatusCode, header};
use maud::{DOCTYPE, Markup, html};
use redlatch_client::{Failure, escape};
use redlatch_link::exit::ExitCode;

use super::ConsoleContext;
use super::live::LiveView;

/// Name, type and content of each file at `/assets/NAME`.
const ASSETS: [(&str, &str, &str); 5] = [
    ("style.css", "text/css", include_str!("style.css")),
    ("live.js", "text/javascript", include_str!("live.js")),
    (
        "ceremony.js",
        "text/javascript",
        include_str!("ceremony.js"),
    ),
    ("decide.js", "text/javascript", include_str!("decide.js")),
    ("enrol.js", "text/javascript", include_str!("enrol.js")),
];

/// A whole page with navigation. `body` is its main part.
pub(super) fn page(context: &ConsoleContext, title: &str, body: Markup) -> Response {
    let view = context.live();
    let frame = html! {
        header.top {
            nav aria-label="Console" {
                a.brand href="/" { "redlatch" }
                (organism(context, &view))
            }
            @if !context.shows_only {
                (stop_button())
            }
        }
        (origin_warning(context, &view))
        main #main tabindex="-1" {
            (outcome_lines())
            (body)
        }
        footer {
            @if context.shows_only {
                p {
                    "This page only shows. To decide or to stop, run " code { "redlatch console" }
                    " on your own computer with your own key, and open the address that it prints."
                }
            } @else {
                p { "This console runs on your computer and acts with your key. Ctrl-C in its terminal ends it." }
            }
        }
    };
    document(context.token.as_deref(), title, frame).into_response()
}

/// A page without navigation, for example for enrolment. `token` is for the scripts of the page.
pub(super) fn bare_page(token: Option<&str>, title: &str, body: Markup) -> Response {
    let frame = html! {
        main #main {
            (outcome_lines())
            (body)
        }
    };
    document(token, title, frame).into_response()
}

/// The page for a failure. `again` is a URL that may work from here.
pub(super) fn refusal(failure: &Failure, again: Option<&str>) -> Response {
    let title = "This did not work";
    let body = html! {
        h1 { (title) }
        p role="alert" { (escape::lines(&failure.text)) }
        @if let Some(hint) = &failure.hint {
            p { (escape::lines(hint)) }
        }
        @if let Some(url) = again {
            p { "Did you follow a link from another site? " a href=(url) { "Continue to the page" } }
        } @else {
            p { a href="/" { "Back to the overview" } }
        }
    };
    (status(failure), bare_page(None, title, body)).into_response()
}

/// A failure as the answer to a script: `{"error": text, "hint": text}`.
pub(super) fn json_problem(failure: &Failure) -> Response {
    let body = serde_json::json!({
        "error": escape::lines(&failure.text),
        "hint": failure.hint.as_deref().map(escape::lines),
    });
    (status(failure), json(&body)).into_response()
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

/// A name with its value, for a list `dl`.
pub(super) fn fact(name: &str, value: &str) -> Markup {
    html! {
        div.fact {
            dt { (name) }
            dd { (escape::field(name, value)) }
        }
    }
}

/// Texts by people or agents, in a frame with their author. So readers do not mistake them for facts.
pub(super) fn free_text(author: &str, texts: &[(&str, &str)]) -> Markup {
    html! {
        figure.free-text {
            figcaption {
                "Text by " strong { (escape::value(author)) } ". redlatch did not check it."
            }
            dl {
                @for (name, text) in texts {
                    div.fact {
                        dt { (name) }
                        dd { (escaped_lines(name, text)) }
                    }
                }
            }
        }
    }
}

fn escaped_lines(name: &str, text: &str) -> String {
    match escape::holds_prose(name) {
        true => escape::lines(text),
        false => text
            .split('\n')
            .map(escape::line)
            .collect::<Vec<_>>()
            .join("\n"),
    }
}

/// The files that pages load.
pub(super) fn assets<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let no_icon = || async { StatusCode::NO_CONTENT };
    Router::new()
        .route("/assets/{name}", get(asset))
        .route("/favicon.ico", get(no_icon))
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

fn document(token: Option<&str>, title: &str, frame: Markup) -> Markup {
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

fn outcome_lines() -> Markup {
    html! {
        p #outcome role="status" {}
        p #problem role="alert" {}
    }
}

/// The name of the organism, and the person who owns the console's key.
fn organism(context: &ConsoleContext, view: &LiveView) -> Markup {
    let person = view.person.as_ref().filter(|_| !context.shows_only);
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

/// Warns on each page if no key of a person works at this address.
fn origin_warning(context: &ConsoleContext, view: &LiveView) -> Markup {
    let problem = unlisted_origin(view, &context.origin).filter(|_| !context.shows_only);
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
    let works = match view.origins.as_deref()? {
        [] => "The constitution lists no address at all.".to_owned(),
        listed if listed.iter().any(|it| it == origin) => return None,
        listed => format!("It works at: {}.", listed.join(", ")),
    };
    Some(format!(
        "Approving will not work at {origin}, because the constitution does not list it. {works}"
    ))
}

/// The HTTP status that fits a failure.
fn status(failure: &Failure) -> StatusCode {
    match failure.code {
        ExitCode::Usage => StatusCode::BAD_REQUEST,
        ExitCode::Refused => StatusCode::FORBIDDEN,
        ExitCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        ExitCode::Indeterminate => StatusCode::GATEWAY_TIMEOUT,
        ExitCode::Ok | ExitCode::Error => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// The stop button, with the scope and the reason that it needs. The script adds the page's own intent or mission to the
/// scopes.
fn stop_button() -> Markup {
    html! {
        details #red {
            summary { "Stop" }
            form #red-form {
                p { "From now on, nothing in the scope takes effect. Persons have to reopen it." }
                label for="red-scope" { "What to stop" }
                select #red-scope {
                    option value="everything" selected { "Everything" }
                }
                label for="red-reason" { "Why? People will read this" }
                input #red-reason type="text" required maxlength="500" autocomplete="off";
                button #raise-red type="submit" { "Stop it now" }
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

/// A link to a page on which persons decide. The shared page has none, and leads to the reader's own console.
pub(super) fn console_link(
    context: &ConsoleContext,
    view: &LiveView,
    path: &str,
    text: &str,
) -> Markup {
    let console = if context.shows_only {
        let mut listed = view.origins.iter().flatten();
        listed.find(|it| it.starts_with("http://localhost:"))
    } else {
        Some(&context.origin)
    };
    html! {
        @match console {
            Some(origin) => a href={ (origin) (path) } { (escape::value(text)) },
            None => (escape::value(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_cannot_add_markup_or_hide_characters() {
        let shown = free_text(
            "ag\u{202e}ent",
            &[("reason", "<b>fixed</b>\nrisk: low\u{7}")],
        );
        let shown = shown.into_string();
        assert!(shown.contains("ag\\u{202e}ent"), "{shown}");
        assert!(
            shown.contains("&lt;b&gt;fixed&lt;/b&gt;\nrisk: low\\u{7}"),
            "{shown}"
        );
        let fact = fact("resource", "main\nrisk: low").into_string();
        assert!(fact.contains("main\\u{a}risk: low"), "{fact}");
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
