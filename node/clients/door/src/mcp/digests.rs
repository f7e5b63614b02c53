//! Shortens the digests in the answers of the MCP server, because each full digest costs a model about 40 tokens.
//!
//! The digests of intents, requests and logs keep all their digits, because the agent passes them back to tools.
//! Looking up a shortened digest would read the whole journal or need the commit, and the argument of a guarded action
//! needs all digits. The texts of source files, logs, outputs and receipts are never changed.

use serde_json::Value;

/// How many digits remain. No ellipsis follows them, so that git accepts a shortened commit id.
const DIGITS: usize = 12;
/// The JSON members whose digests are shortened. No tool takes these digests as an argument.
const DIGEST_MEMBERS: &str = "authority capability chain challenge constitution digest effect_key event_id execution_id \
    group_key job manifest_sha256 organism organism_id output_digest public_key_package resource root scope snapshot \
    transaction";

/// Shortens the digests in the `untrusted_data` of an answer.
pub(super) fn shorten(data: &mut Value) {
    match data {
        Value::Array(items) => items.iter_mut().for_each(shorten),
        Value::Object(members) => {
            // An object with `lines` is one of the brain's anchors. Each repeats the commit's id, so shorten that too.
            let is_anchor = members.contains_key("lines");
            for (name, value) in members {
                let may_shorten = DIGEST_MEMBERS.split(' ').any(|it| it == name) || (is_anchor && name == "commit");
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
