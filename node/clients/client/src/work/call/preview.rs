//! Fetches what persons read before they decide a guarded call: the action's definition, and the input files.
//!
//! The intent contains only their digests. Each text comes from the effector, and must match its digest.

use redlatch_base::exit::ExitCode;
use redlatch_proto::v1;
use redlatch_types::records::{CallInput, CallPayload, GuardedCall, ManifestFile, RELEASES};
use redlatch_types::{Digest, SubjectId};

use super::effector::Effector;
use super::outcome_view;
use super::transfer::ReleaseStore;
use crate::client::Client;
use crate::failure::Failure;

/// The largest input whose text persons get.
const INPUT_BYTES_MAX: u64 = 1 << 20;

/// What a call would run.
#[derive(Clone, Debug)]
pub struct CallPreview {
    /// The program and its words, with the arguments filled in.
    pub command: Vec<String>,
    /// The tool that is called, if the program is an MCP server.
    pub tool: Option<String>,
    /// One preview for each input of the call, in the same order.
    pub inputs: Vec<InputPreview>,
    /// Every setting of the action.
    pub definition: String,
}

/// What persons can read of an input.
#[derive(Clone, Debug)]
pub enum InputPreview {
    /// The whole file.
    Text(String),
    /// The output of the earlier call that has made the file. It is shown instead of the file, which may contain
    /// secrets.
    Output(String),
    /// Why persons cannot read the file.
    Unreadable(String),
}

impl Client {
    /// Asks the effector about a call that `proposer` has frozen.
    ///
    /// # Errors
    /// [`Failure`] if the effector does not answer, or if its definition of the action differs from the one that the
    /// call names.
    pub async fn call_preview(&self, payload: &CallPayload, proposer: &SubjectId) -> Result<CallPreview, Failure> {
        let client = &self.for_call().await?;
        let call = &payload.call;
        let effector = Effector::of(client, &client.in_force().await?, &payload.swap.resource.realm).await?;
        let definition = effector.ask(|mut connection| {
            let action = call.action.to_string();
            async move { connection.definition(v1::DefinitionRequest { action }).await }
        });
        let definition = definition.await?.definition;
        check_unchanged("the definition", definition.as_bytes(), &call.definition_digest)?;
        let is_promotion = payload.swap.resource.path.as_str().starts_with(RELEASES);
        let mut inputs = Vec::new();
        for input in &call.inputs {
            // If an argument has the name of an input, it names the earlier call that has made the file.
            inputs.push(match call.argument(input.name.as_str()) {
                // The promotion of a release has its rollback plan as its last input. Only that input is shown.
                _ if is_promotion && Some(input) != call.inputs.last() => {
                    InputPreview::Unreadable("redlatch release show --out fetches it".to_owned())
                }
                _ if is_promotion => {
                    rollback_plan(client, &effector, input).await.unwrap_or_else(|it| InputPreview::Unreadable(it.text))
                }
                None => {
                    sent_input(&effector, input, proposer).await.unwrap_or_else(|it| InputPreview::Unreadable(it.text))
                }
                Some(earlier) => {
                    let unknown = || Failure::new(ExitCode::Refused, format!("{} names no finished call", input.name));
                    let earlier = earlier.parse().map_err(|_| unknown())?;
                    let digest = outcome_view(&client.intent(earlier).await?).output_digest.ok_or_else(unknown)?;
                    InputPreview::Output(crate::logs::without_colours(&effector.output(earlier, &digest).await?))
                }
            });
        }
        let settings: toml::Table = definition.parse().unwrap_or_default();
        let tool = settings.get("tool").and_then(|it| it.get("name")?.as_str());
        Ok(CallPreview {
            command: command(&settings, call)
                .ok_or_else(|| Failure::new(ExitCode::Error, "the definition names no program"))?,
            tool: tool.map(str::to_owned),
            inputs,
            definition,
        })
    }
}

/// Fetches an input file that the proposer has sent to the effector.
async fn sent_input(effector: &Effector, input: &CallInput, proposer: &SubjectId) -> Result<InputPreview, Failure> {
    check_size(input)?;
    let answer = effector.ask(|mut connection| {
        let request = v1::InputRequest { caller: proposer.to_string(), digest: input.digest.0.to_vec() };
        async move { connection.input(request).await }
    });
    let content = answer.await?.content;
    check_unchanged("an input", &content, &input.digest)?;
    Ok(readable(content))
}

async fn rollback_plan(client: &Client, effector: &Effector, input: &CallInput) -> Result<InputPreview, Failure> {
    check_size(input)?;
    let CallInput { name, digest, bytes } = input.clone();
    let mut content = Vec::new();
    let store = ReleaseStore::of(client, &effector.realm).await?;
    store.get(&ManifestFile { name, digest, bytes }, &mut content).await?;
    Ok(readable(content))
}

fn check_size(input: &CallInput) -> Result<(), Failure> {
    if input.bytes > INPUT_BYTES_MAX {
        return Err(Failure::new(ExitCode::Refused, "it has more than 1 MiB"));
    }
    Ok(())
}

fn readable(content: Vec<u8>) -> InputPreview {
    let text = String::from_utf8(content).ok().filter(|it| !it.contains('\0'));
    text.map_or(InputPreview::Unreadable("it is binary".to_owned()), InputPreview::Text)
}

fn check_unchanged(what: &str, content: &[u8], frozen: &Digest) -> Result<(), Failure> {
    if Digest::of(content) == *frozen {
        return Ok(());
    }
    let text = format!("{what} has changed since the call was proposed; an open call would not start");
    Err(Failure::new(ExitCode::Refused, text))
}

/// The definition's command, with each word `{name}` replaced by the file name of that input, or else by the value of
/// that argument. `None` if the definition has no valid command.
fn command(settings: &toml::Table, call: &GuardedCall) -> Option<Vec<String>> {
    let file = |name: &str| settings.get("inputs")?.get(name)?.get("file")?.as_str();
    let filled = |word: &str| {
        let name = word.strip_prefix('{')?.strip_suffix('}')?;
        file(name).or_else(|| call.argument(name))
    };
    let words = settings.get("command")?.as_array()?.iter();
    words.map(|value| value.as_str().map(|word| filled(word).unwrap_or(word).to_owned())).collect()
}
