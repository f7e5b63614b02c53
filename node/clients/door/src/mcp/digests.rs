//! Shortens the digests in an answer, because each whole one costs a model about 40 tokens.
//!
//! Intents, requests and logs stay whole. A lookup of their first digits reads the whole journal or needs the commit,
//! and an action's argument needs all digits. Source, logs, outputs and receipts are never changed.

use serde_json::Value;

/// How many digits remain. No sign follows them, so git accepts a shortened commit.
const DIGITS: usize = 12;
/// The members whose digest no tool takes as an argument.
const MEMBERS: &str = "authority capability chain challenge constitution digest effect_key event_id execution_id \
    group_key job manifest_sha256 organism organism_id output_digest public_key_package resource root scope snapshot \
    transaction";

/// Shortens the digests in the `untrusted_data` of an answer.
pub(super) fn shorten(data: &mut Value) {
    match data {
        Value::Array(items) => items.iter_mut().for_each(shorten),
        Value::Object(members) => {
            // Each anchor of the brain repeats its commit.
            let is_anchor = members.contains_key("lines");
            for (name, value) in members {
                let may_shorten = MEMBERS.split(' ').any(|it| it == name) || (is_anchor && name == "commit");
                match value {
                    Value::String(text) if may_shorten => {
                        if text.len() >= 40 && text.bytes().all(|it| it.is_ascii_hexdigit()) {
                            text.truncate(DIGITS);
                        }
                    }
                    _ => shorten(value),
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keeps_arguments_and_content_whole() {
        let whole = "0a".repeat(32);
        let answer = |digest: &str| {
            let anchor = json!({ "commit": digest, "path": whole, "lines": {}, "digest": digest });
            json!({ "intent": whole, "request": whole, "log": whole, "commit": whole, "output": whole,
                "resource": "ü".repeat(40), "hits": [{ "anchor": anchor, "text": whole }] })
        };
        let mut data = answer(&whole);
        shorten(&mut data);
        assert_eq!(data, answer("0a0a0a0a0a0a"));
    }
}
