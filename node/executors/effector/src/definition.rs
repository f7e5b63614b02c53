//! The TOML definition of one action. This file does no I/O.
//!
//! It checks the definition for mistakes, and checks each call against it: once before the agent proposes the call, and
//! again before the call runs.
//!
//! Agents do not call an action with a resource below `releases/`. It runs only to promote a release.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_link::json;
use redlatch_types::IntentDigest;
use redlatch_types::limits::{CALL_INPUT_BYTES_MAX, CALL_MEMORY_SECONDS_MAX, CALL_PARAMETERS_MAX};
use redlatch_types::records::{CALLS, GuardedCall, RELEASES, RepeatRule, Text, is_parameter_name};
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::{Map, Value};

/// Longest time limit of a program.
const SECONDS_MAX: u64 = 24 * 60 * 60;
/// The time in which a call is not repeated, if its definition does not say.
const ONCE_WITHIN_SECONDS: u64 = 24 * 60 * 60;
/// What an argument of the type `word` may contain besides ASCII letters and digits. None of it is special to a shell.
const WORD_PUNCTUATION: &str = "._-+/@:=,";
/// The placeholders of an action that promotes a release.
const RELEASE_PLACEHOLDERS: [&str; 5] = ["channel", "commit", "files", "manifest", "version"];

/// One table `[actions.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Definition {
    /// One sentence for agents.
    #[serde(default)]
    pub(crate) about: String,
    /// A path that begins with `calls/`. Grants and rules name it as `REALM:PATH`. One call runs on it at a time, and a
    /// call that waits goes stale when another one ends there.
    pub(crate) resource: String,
    /// The program and its words. No shell reads them. `{name}` fills one whole word. A word such as `./run.sh` is a
    /// file beside the definition, and part of it.
    pub(crate) command: Vec<String>,
    /// A command that runs after a failure or a crash. Exit code 0: the effect is there. 3: nothing has changed, and
    /// nothing can. Any other: unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) check: Vec<String>,
    /// Names of files in the effector's folder of credentials. Each has mode 600, and becomes a variable of that name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) credentials: Vec<String>,
    /// A file that the program leaves for later calls. It is not kept if the output was cut.
    pub(crate) keeps: Option<String>,
    /// Whether every failure counts as `failed`, and none as an unknown outcome.
    #[serde(default)]
    pub(crate) changes_nothing: bool,
    /// The journal refuses a call while the same one is open or unknown, and for this time after it was done. Write a
    /// number and `s`, `m`, `h` or `d`, up to `"366d"`. Default: `"1d"`.
    pub(crate) once_within: Option<String>,
    /// The arguments and inputs that make two calls the same for `once_within`. Without this key, all of them count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) identified_by: Vec<String>,
    /// Whether a repeat is harmless, so that `once_within` does not apply.
    // Left out if false, so that earlier definitions keep their digests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) repeatable: bool,
    /// What a stop does to a running call. `interrupt` sends SIGINT, and SIGKILL after 30 seconds. An actuator that is
    /// silent for 30 seconds counts as a RED.
    #[serde(default)]
    pub(crate) on_red: OnRed,
    /// The effector interrupts the program after this time.
    #[serde(default = "usual_seconds")]
    pub(crate) seconds_max: u64,
    /// With a tool, `command` starts an MCP server. It gets one `tools/call` with the arguments, and each input as
    /// text. `isError` is an unknown outcome.
    pub(crate) tool: Option<Tool>,
    /// The arguments that a caller gives. No value for a program begins with `-`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) arguments: BTreeMap<String, Argument>,
    /// The files that a caller gives.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) inputs: BTreeMap<String, Input>,
    /// More variables. Otherwise a program has only `PATH`, `LANG`, `IDEMPOTENCY_KEY`, and its new folder as `HOME` and
    /// `TMPDIR`. Persons read these values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) environment: BTreeMap<String, String>,
}

fn usual_seconds() -> u64 {
    600
}

/// What happens to a running call when a stop covers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OnRed {
    #[default]
    Finish,
    Interrupt,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Tool {
    /// Name of the MCP tool.
    pub(crate) name: String,
    /// SHA-256 of the tool's input schema.
    #[serde(default)]
    pub(crate) schema: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Argument {
    /// What it accepts. A `word` has letters, digits and `._-+/@:=,`, a `text` is one line, and an `object` is JSON.
    #[serde(default, rename = "type")]
    kind: Kind,
    /// The only values that it accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    one_of: Vec<String>,
    /// Its value if the caller gives none, such as `"next"`, `3` or `false`.
    #[serde(default, deserialize_with = "as_text")]
    default: Option<String>,
}

/// Reads an argument's `default` as text, so that `3` and `"3"` give the definition the same digest. Refuses a fraction
/// without quotes, because `1.10` would become `1.1`.
fn as_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => Ok(Some(text)),
        toml::Value::Integer(number) => Ok(Some(number.to_string())),
        toml::Value::Boolean(truth) => Ok(Some(truth.to_string())),
        _ => Err(de::Error::custom("`default` must be a whole number, true, false, or a text in quotes")),
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    #[default]
    Word,
    Text,
    Integer,
    Boolean,
    Object,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    /// Its name in the program's folder.
    pub(crate) file: String,
    /// Its largest size.
    #[serde(default = "usual_bytes")]
    pub(crate) bytes_max: u64,
    /// The action whose earlier call has left this file. The caller then names that call, and sends no file.
    pub(crate) kept_by: Option<String>,
}

fn usual_bytes() -> u64 {
    8 << 20
}

impl Argument {
    /// Describes for people which values this argument accepts.
    fn describe_values(&self) -> String {
        let kind = match self.kind {
            _ if !self.one_of.is_empty() => format!("one of {}", self.one_of.join(", ")),
            Kind::Word => format!("a word of letters, digits and {WORD_PUNCTUATION}"),
            Kind::Text => "one line of text".to_owned(),
            Kind::Integer => "a whole number".to_owned(),
            Kind::Boolean => "true or false".to_owned(),
            Kind::Object => "a JSON object without repeated members".to_owned(),
        };
        kind + &self.default.as_ref().map(|it| format!("; default: {it}")).unwrap_or_default()
    }

    /// Parses `text` into the JSON value that an MCP tool gets. Returns `None` if this argument does not accept `text`.
    fn read(&self, text: &str) -> Option<Value> {
        let is_word = !text.is_empty()
            && text.chars().all(|character| character.is_ascii_alphanumeric() || WORD_PUNCTUATION.contains(character));
        let is_listed = self.one_of.iter().any(|it| it == text);
        let value = match self.kind {
            Kind::Word => (is_listed || is_word).then(|| text.into()),
            Kind::Text => Some(text.into()),
            Kind::Integer => text.parse::<i64>().ok().map(Value::from),
            Kind::Boolean => text.parse::<bool>().ok().map(Value::from),
            Kind::Object => json::read(text.as_bytes()).ok(),
        };
        if is_listed || self.one_of.is_empty() { value } else { None }
    }
}

/// The name of the argument or input, if the whole `word` of a command has the form `{name}`.
pub(crate) fn placeholder(word: &str) -> Option<&str> {
    word.strip_prefix('{')?.strip_suffix('}').filter(|it| is_parameter_name(it))
}

/// Converts a time such as `30d` to seconds. Returns `None` if the time is malformed, zero, or longer than the journal
/// can remember a call.
fn parse_seconds(time: &str) -> Option<u64> {
    let mut units = [('s', 1), ('m', 60), ('h', 60 * 60), ('d', 24 * 60 * 60)].into_iter();
    let seconds = units.find_map(|(unit, length)| time.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(length));
    seconds.filter(|seconds| (1..=CALL_MEMORY_SECONDS_MAX).contains(seconds))
}

fn is_file_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

fn is_variable(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl Definition {
    /// Returns the name of the release that this action promotes, or `None` for an ordinary action. Agents cannot call
    /// an action that promotes a release.
    pub(crate) fn release_name(&self) -> Option<&str> {
        self.resource.strip_prefix(RELEASES)
    }

    /// Checks the definition. The error describes the operator's first mistake.
    pub(crate) fn check(&self) -> Result<(), String> {
        let names = || self.arguments.keys().chain(self.inputs.keys());
        let files = || self.inputs.values().map(|it| &it.file).chain(&self.keeps);
        let mut defaults = self.arguments.iter().filter_map(|(name, it)| Some((name, it.default.as_ref()?)));
        let has_valid_prefix = self.resource.starts_with(CALLS) || self.release_name().is_some();
        let mistakes = [
            (
                !has_valid_prefix || Text::new(&self.resource).is_err(),
                "`resource` must be a path that begins with calls/ or releases/, such as calls/npm/app",
            ),
            (self.command.is_empty(), "`command` is empty"),
            (!(1..=SECONDS_MAX).contains(&self.seconds_max), "`seconds_max` must be 1 to 86400"),
            (names().count() > CALL_PARAMETERS_MAX, "it has more than 32 arguments and inputs"),
            (
                !names().all(|it| is_parameter_name(it)),
                "a name must begin with a letter, and have only letters, digits, _ and -",
            ),
            (
                self.arguments.keys().any(|it| self.inputs.contains_key(it)),
                "an argument and an input have the same name",
            ),
            (!files().all(|it| is_file_name(it)), "`file` and `keeps` must be plain names of files"),
            (files().any(|file| files().filter(|it| *it == file).count() > 1), "two files have the same name"),
            (self.inputs.values().any(|input| input.bytes_max > CALL_INPUT_BYTES_MAX), "`bytes_max` is above 64 MiB"),
            (
                !self.credentials.iter().chain(self.environment.keys()).all(|it| is_variable(it)),
                "a credential or variable must have a name such as NPM_TOKEN",
            ),
            (
                defaults.any(|(name, default)| self.normal_value(name, default).is_err()),
                "an argument does not accept its `default`",
            ),
            (
                self.tool.is_some() && self.command.iter().any(|it| placeholder(it).is_some()),
                "the `command` of a tool has no placeholders: the tool gets the arguments",
            ),
        ];
        if let Some((_, text)) = mistakes.iter().find(|(is_made, _)| *is_made) {
            return Err((*text).to_owned());
        }
        self.check_repeats()?;
        self.check_placeholders()
    }

    /// Returns the rule for repeated calls. The definition must have passed `check`.
    pub(crate) fn repeat_rule(&self) -> RepeatRule {
        let identified_by = BTreeSet::from_iter(&self.identified_by).into_iter().cloned().collect();
        match self.once_within.as_deref().and_then(parse_seconds) {
            Some(within_seconds) => RepeatRule::Once { within_seconds, identified_by },
            None if self.repeatable => RepeatRule::Repeatable,
            None if self.release_name().is_some() => RepeatRule::Unstated,
            None => RepeatRule::Once { within_seconds: ONCE_WITHIN_SECONDS, identified_by },
        }
    }

    fn check_repeats(&self) -> Result<(), &'static str> {
        let is_once = self.once_within.is_some();
        let is_parameter = |name: &String| self.arguments.contains_key(name) || self.inputs.contains_key(name);
        let mistakes = [
            (
                self.once_within.as_deref().is_some_and(|it| parse_seconds(it).is_none()),
                "`once_within` must be a number with s, m, h or d, from \"1s\" to \"366d\"",
            ),
            (is_once && self.repeatable, "`once_within` and `repeatable` exclude each other"),
            (self.repeatable && !self.identified_by.is_empty(), "`identified_by` and `repeatable` exclude each other"),
            (!self.identified_by.iter().all(is_parameter), "`identified_by` must name only arguments and inputs"),
            (Text::new(&self.identified_by.join(",")).is_err(), "`identified_by` has more than 1,024 bytes"),
            (
                self.release_name().is_some() && (is_once || self.repeatable),
                "a release has no `once_within` or `repeatable`: its mission decides each promotion",
            ),
        ];
        mistakes.into_iter().find(|(is_made, _)| *is_made).map_or(Ok(()), |(_, text)| Err(text))
    }

    fn check_placeholders(&self) -> Result<(), String> {
        let mut names = Vec::from_iter(self.arguments.keys().chain(self.inputs.keys()).map(String::as_str));
        if self.release_name().is_some() {
            if !names.is_empty() || self.keeps.is_some() || self.tool.is_some() {
                return Err("a release has no `arguments`, `inputs`, `keeps` or `tool`".to_owned());
            }
            names.extend(RELEASE_PLACEHOLDERS);
        }
        for (index, word) in self.command.iter().enumerate().chain(self.check.iter().enumerate()) {
            match placeholder(word) {
                Some(_) if index == 0 => return Err(format!("{word} must not be the program")),
                Some(name) if !names.contains(&name) => {
                    return Err(format!("{word} names no argument or input"));
                }
                None if names.iter().any(|name| word.contains(&format!("{{{name}}}"))) => {
                    return Err(format!("a placeholder must fill a whole word, unlike in {word:?}"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Describes for people what each argument accepts. An input with `kept_by` counts as an argument too: its value is
    /// the intent of the earlier call that has left the file.
    pub(crate) fn accepted_arguments(&self) -> BTreeMap<&str, String> {
        let kept_inputs = self.inputs.iter().filter_map(|(name, input)| {
            Some((name.as_str(), format!("the intent of a finished call of {}", input.kept_by.as_ref()?)))
        });
        self.arguments
            .iter()
            .map(|(name, argument)| (name.as_str(), argument.describe_values()))
            .chain(kept_inputs)
            .collect()
    }

    /// Checks the value of an argument, and returns it in the normal form that the call's intent stores.
    fn normal_value(&self, name: &str, text: &str) -> Result<Text, String> {
        let Some(accepted) = self.accepted_arguments().remove(name) else {
            return Err(format!("the action has no argument {name:?}"));
        };
        let value = match self.arguments.get(name) {
            Some(argument) => argument.read(text),
            // `name` is an input with `kept_by`, so the value is the intent of an earlier call.
            None => text.parse::<IntentDigest>().ok().map(|it| it.to_string().into()),
        };
        let value = match value.ok_or_else(|| format!("{name} must be {accepted}"))? {
            Value::String(text) => text,
            mut other => {
                // Sort the members, so that the same object in another order still counts as a repeat.
                if !self.repeatable {
                    other.sort_all_objects();
                }
                other.to_string()
            }
        };
        if value.starts_with('-') && self.tool.is_none() {
            return Err(format!("{name} must not begin with -, because the program would read an option"));
        }
        Text::new(&value).map_err(|error| format!("{name}: {error}"))
    }

    /// Checks the `given` arguments of a call, and returns them together with the defaults of the missing ones.
    pub(crate) fn values<'a>(
        &self,
        given: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<BTreeMap<String, Text>, String> {
        let mut values = BTreeMap::new();
        for (name, text) in given {
            if values.insert(name.to_owned(), self.normal_value(name, text)?).is_some() {
                return Err(format!("{name} is given twice"));
            }
        }
        for (name, accepted) in self.accepted_arguments() {
            if !values.contains_key(name) {
                let default = self.arguments.get(name).and_then(|it| it.default.as_deref());
                let default = default.ok_or_else(|| format!("the argument {name} is missing: it is {accepted}"))?;
                values.insert(name.to_owned(), self.normal_value(name, default)?);
            }
        }
        Ok(values)
    }

    /// Checks an intent's call on the resource `path` against this definition. The checks before the proposal are
    /// not enough, because the proposer may have built the call without asking this effector.
    pub(crate) fn check_call(&self, path: &str, call: &GuardedCall) -> Result<(), String> {
        // The path `releases/NAME/CHANNEL` is a release's channel. The journal permits no ordinary call on a channel,
        // so this is a promotion. Its arguments come from the release's manifest, and need no check here.
        if self.release_name().is_some() && path.rsplit_once('/').is_some_and(|(it, _)| it == self.resource) {
            return Ok(());
        }
        if path != self.resource {
            return Err(format!("the action's resource is {}, and the call names another one", self.resource));
        }
        // The journal applies the repeat rule that the call states, so that rule must match the definition.
        if call.repeat_rule != self.repeat_rule() {
            return Err("the call has another rule about repeats than the definition".to_owned());
        }
        let in_intent = || call.arguments.iter().map(|argument| (argument.name.as_str(), argument.value.as_str()));
        let values = self.values(in_intent())?;
        if !values.iter().map(|(name, it)| (name.as_str(), it.as_str())).eq(in_intent()) {
            return Err("the call leaves out an argument, or writes it in another form".to_owned());
        }
        let mut inputs = self.inputs.iter().zip(&call.inputs);
        let fits = self.inputs.len() == call.inputs.len()
            && inputs.all(|((name, defined), input)| name == input.name.as_str() && input.bytes <= defined.bytes_max);
        if !fits {
            return Err("the inputs of the call are not those of the action".to_owned());
        }
        Ok(())
    }

    /// Returns the arguments of a checked call as the members of the JSON object that the MCP tool gets.
    pub(crate) fn tool_arguments(&self, call: &GuardedCall) -> Map<String, Value> {
        self.arguments
            .iter()
            .filter_map(|(name, argument)| Some((name.clone(), argument.read(call.argument(name)?)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;
    use redlatch_types::records::{CallArgument, CallInput};

    use super::*;

    const PUBLISH: &str = r#"
        resource = "calls/npm/app"
        command = ["publish", "{tag}", "{version}", "{package}"]
        arguments.tag = { one_of = ["next", "latest"], default = "next" }
        arguments.version = {}
        inputs.package = { file = "package.tgz", bytes_max = 10 }
    "#;

    fn definition(text: &str) -> Definition {
        toml::from_str(text).unwrap()
    }

    #[test]
    fn refuses_an_argument_that_looks_like_an_option_or_a_shell_command() {
        let values = |given: &[(&str, &str)]| definition(PUBLISH).values(given.iter().copied());
        assert_eq!(values(&[("version", "1.0.0-rc.1")]).unwrap()["tag"].as_str(), "next");
        for version in ["--force", "-f", "1; rm x", "$(id)", "`id`", "1\n2", "a b", "", &"1".repeat(1_025)] {
            assert!(values(&[("version", version)]).is_err(), "{version}");
        }
        for (given, reason) in [
            (&[("version", "1"), ("tag", "beta")][..], "one of next, latest"),
            (&[("version", "1"), ("version", "2")], "given twice"),
            (&[("version", "1"), ("registry", "x")], "no argument"),
            (&[], "version is missing"),
        ] {
            assert!(values(given).unwrap_err().contains(reason), "{reason}");
        }
    }

    #[test]
    fn freezes_the_json_that_a_tool_gets_and_refuses_repeated_members() {
        let tool = definition("resource = 'calls/x'\ncommand = ['s']\ntool.name = 't'\narguments.o.type = 'object'");
        assert_eq!(tool.normal_value("o", r#"{ "a" : "\u0041" }"#).unwrap().as_str(), r#"{"a":"A"}"#);
        assert!(tool.normal_value("o", r#"{"a":{"b":1,"b":2}}"#).is_err());
    }

    #[test]
    fn refuses_a_frozen_call_that_the_effector_would_not_have_staged() {
        let argument = |(name, value)| CallArgument { name: Text::lossy(name), value: Text::lossy(value) };
        let input = CallInput { name: Text::lossy("package"), digest: Digest::ZERO, bytes: 10 };
        let call = GuardedCall::new(
            "publish".parse().unwrap(),
            Digest::ZERO,
            [("tag", "next"), ("version", "1")].map(argument).into(),
            vec![input],
        );
        let publish = definition(PUBLISH);
        let call = call.with_repeat_rule(&publish.repeat_rule());
        assert_eq!(publish.check_call("calls/npm/app", &call), Ok(()));
        // A grant may name that other resource.
        assert!(publish.check_call("calls/harmless", &call).is_err());
        let promoter = definition("resource = 'releases/app'\ncommand = ['ls', '{files}']");
        for path in ["calls/app", "releases/other/stable"] {
            assert!(promoter.check_call(path, &call).is_err(), "{path}");
        }
        assert!(publish.check_call("releases/app/stable", &call).is_err());
        let changes: [fn(&mut GuardedCall); 4] = [
            |it| it.arguments[1].value = Text::lossy("--force"),
            |it| drop(it.arguments.remove(0)),
            |it| it.inputs[0].bytes = 11,
            |it| it.inputs.clear(),
        ];
        for change in changes {
            let mut changed = call.clone();
            change(&mut changed);
            assert!(publish.check_call("calls/npm/app", &changed).is_err(), "{changed:?}");
        }
    }

    #[test]
    fn refuses_a_frozen_call_with_another_rule_about_repeats() {
        let once = |within_seconds, names: &[&str]| RepeatRule::Once {
            within_seconds,
            identified_by: names.iter().map(ToString::to_string).collect(),
        };
        let argument = |name| CallArgument { name: Text::lossy(name), value: Text::lossy("7") };
        let call = GuardedCall::new(
            "refund".parse().unwrap(),
            Digest::ZERO,
            ["note", "order"].map(argument).into(),
            Vec::new(),
        );
        let rules = [
            once(7_200, &["order"]),
            once(1, &["order"]),
            once(7_200, &[]),
            RepeatRule::Repeatable,
            RepeatRule::Unstated,
            once(86_400, &[]),
        ];
        for (keys, expected) in [
            ("once_within = '2h'\nidentified_by = ['order']", [true, false, false, false, false, false]),
            ("repeatable = true", [false, false, false, true, false, false]),
            ("", [false, false, false, false, false, true]),
        ] {
            let refund = definition(&format!(
                "resource = 'calls/a'\ncommand = ['a']\narguments = {{ note = {{}}, order = {{}} }}\n{keys}"
            ));
            assert_eq!(refund.check(), Ok(()));
            for is_again in [false, true] {
                let starts = rules.each_ref().map(|it| {
                    refund.check_call("calls/a", &GuardedCall { is_again, ..call.with_repeat_rule(it) }).is_ok()
                });
                assert_eq!(starts, expected, "{keys}");
            }
        }
    }

    #[test]
    fn names_the_mistake_in_a_rule_about_repeats() {
        for (keys, reason) in [
            ("once_within = '30'", "must be a number with"),
            ("once_within = '0s'", "must be a number with"),
            ("once_within = '367d'", "must be a number with"),
            ("once_within = '1d'\nrepeatable = true", "exclude each other"),
            ("repeatable = true\nidentified_by = ['version']", "exclude each other"),
            ("once_within = '1d'\nidentified_by = ['versoin']", "only arguments and inputs"),
        ] {
            let mistake = definition(&format!("{PUBLISH}{keys}")).check().unwrap_err();
            assert!(mistake.contains(reason), "{mistake}");
        }
    }

    #[test]
    fn the_order_of_members_makes_no_new_call() {
        let tool = definition("resource = 'calls/x'\ncommand = ['s']\nonce_within = '1d'\narguments.o.type = 'object'");
        assert_eq!(
            tool.normal_value("o", r#"{"b":{"d":1,"c":2},"a":1}"#).unwrap().as_str(),
            r#"{"a":1,"b":{"c":2,"d":1}}"#
        );
    }

    #[test]
    fn reads_a_number_or_a_boolean_as_a_default() {
        let read = |default: &str| toml::from_str::<Argument>(&format!("default = {default}"));
        for default in ["3", "false"] {
            assert_eq!(read(default).unwrap().default.as_deref(), Some(default));
        }
        assert!(read("1.10").is_err());
    }

    #[test]
    fn names_the_mistake_in_a_definition() {
        assert_eq!(definition(PUBLISH).check(), Ok(()));
        for (old, new, reason) in [
            ("\"{tag}\"", "\"--tag={tag}\"", "whole word"),
            ("\"publish\"", "\"{version}\"", "must not be the program"),
            ("calls/npm/app", "releases/app", "a release has no"),
            ("{tag}", "{tags}", "names no argument"),
            ("package.tgz", "../key", "plain names"),
            ("default = \"next\"", "default = \"beta\"", "its `default`"),
        ] {
            let mistake = definition(&PUBLISH.replace(old, new)).check().unwrap_err();
            assert!(mistake.contains(reason), "{mistake}");
        }
    }
}
