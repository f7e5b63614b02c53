//! Renders a run as one HTML page that needs no network, for `redlatch-trace html`. It fills the template `page.html`
//! with the style, the scripts and the data of the picture.
//!
//! The page contains the data as JSON without any `<`. Text of a trace can therefore never become markup.

use serde_json::{Value, json};

use super::picture::{Picture, SpanKind};

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = concat!(include_str!("draw.js"), "\n", include_str!("page.js"));

/// The page for a picture.
pub fn page(title: &str, picture: &Picture) -> String {
    let run = data(title, picture).to_string().replace('<', "\\u003c");
    // Insert the data last, so that text of the trace that looks like a placeholder is not replaced.
    PAGE.replace("{{css}}", STYLE).replace("{{js}}", SCRIPT).replace("{{run}}", &run)
}

fn data(title: &str, picture: &Picture) -> Value {
    let spans = picture.spans.iter().map(|span| {
        let term = match span.what {
            SpanKind::Leads(term) => Some(term),
            SpanKind::Trouble(_) => None,
        };
        json!({
            "lane": span.lane, "from": span.from_us, "to": span.to_us,
            "kind": span.what.word(), "term": term, "text": span.text,
        })
    });
    let events = picture.events.iter().map(|event| {
        json!({
            "lane": event.lane, "at": event.at_us,
            "look": event.style.word(), "label": event.label, "text": event.text,
        })
    });
    // There are many messages. Arrays without names keep the page small.
    let messages = picture.messages.iter().map(|message| {
        json!([message.from, message.to, message.sent_us, message.heard_us, message.call, message.caller])
    });
    json!({
        "title": title,
        "end": picture.end_us,
        "lanes": picture.lanes,
        "spans": spans.collect::<Vec<_>>(),
        "marks": events.collect::<Vec<_>>(),
        "messages": messages.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::line;

    const TRACE: &str = "1 n1 starts\n5 n1 exits: </script><script>alert(1)</script> {{js}}\n";

    #[test]
    fn escapes_the_text_of_a_trace() {
        let lines = line::read(TRACE).expect("a trace");
        let page = page("<b>&amp;", &Picture::of(&lines));
        assert_eq!(page.matches("<script").count(), 2, "the data and the script");
        assert!(!page.contains("<b>&amp;"));
        let (_, rest) = page.split_once("id=\"run\">").expect("the data");
        let (run, _) = rest.split_once("</script>").expect("its end");
        let run: Value = serde_json::from_str(run).expect("JSON");
        assert_eq!(run["title"], "<b>&amp;");
        let text = run["marks"][1]["text"].as_str().expect("a text");
        assert!(text.ends_with("</script><script>alert(1)</script> {{js}}"));
    }

    #[test]
    fn the_page_loads_nothing_from_the_network() {
        let page = page("a run", &Picture::default());
        assert!(page.contains("default-src 'none'"));
        for asks in ["http:", "https:", "//cdn", "src=", "href=", "@import", "url(", "fetch("] {
            assert!(!page.contains(asks), "{asks}");
        }
        assert!(!page.contains("{{"));
    }
}
