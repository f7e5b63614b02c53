//! Converts a question about an intent into a Cedar request. The proposer becomes Cedar's principal, and the other
//! facts of the intent become its context. So this file defines what each name in the callers' schemas means.

use std::collections::{HashMap, HashSet};

use cedar_policy::{Context, Entities, Entity, EntityUid, Request, Schema};
use redlatch_types::records::{GuardedCall, Intent};
use redlatch_types::{IntentDigest, SubjectId};

use crate::value::{Value, entity, number, record, subject, text, tier, to_message};

/// The facts that the policies judge.
#[derive(Debug)]
pub struct PolicyQuestion<'a> {
    /// Digest of the intent.
    pub digest: IntentDigest,
    /// The frozen intent.
    pub intent: &'a Intent,
    /// The state time at which the journal froze the intent, in milliseconds.
    pub frozen_at: u64,
    /// Facts that only this caller knows, by their names in its schema.
    pub known: Vec<(&'static str, Value)>,
}

pub(crate) struct CedarInput {
    pub(crate) request: Request,
    pub(crate) entities: Entities,
}

impl PolicyQuestion<'_> {
    /// Converts the question into the input of Cedar.
    ///
    /// # Errors
    /// A message if a number is too large for Cedar, or if the question does not fit the schema.
    pub(crate) fn into_input(self, schema: &Schema) -> Result<CedarInput, String> {
        let intent = self.intent;
        let changed_resource = intent.payload.resource();
        let name = format!("{}:{}", changed_resource.realm(), changed_resource.path());
        let resource = entity("Resource", &name)?;
        let entities = entities(intent, resource.clone(), schema)?;
        let request = Request::new(
            entity("Subject", intent.proposer_subject_id.as_str())?,
            entity("Action", intent.action.word())?,
            resource,
            Context::from_pairs(self.context()?).map_err(to_message)?,
            Some(schema),
        );
        Ok(CedarInput { request: request.map_err(to_message)?, entities })
    }

    /// Returns the attributes of the schema's type `Intent`.
    fn context(self) -> Result<Vec<(String, Value)>, String> {
        let intent = self.intent;
        let old_and_new_head = intent.payload.old_and_new_head();
        let head = |bytes: &[u8]| (!bytes.is_empty()).then(|| text(&hex::encode(bytes)));
        let optional_subject = |id: &Option<SubjectId>| id.as_ref().map(subject).transpose();
        let effects = intent.effects.iter().map(|it| text(it.word()));
        let mission = intent.mission_id.as_ref();
        let variant = intent.required_authority_variant;
        let attributes = [
            ("intent", Some(text(&self.digest.to_string()))),
            ("caller", Some(subject(&intent.caller_subject_id)?)),
            ("authority", Some(subject(&intent.decision_subject_id)?)),
            ("executor", optional_subject(&intent.executor_subject_id)?),
            ("promotion_target", optional_subject(&intent.promotion_target_subject_id)?),
            ("audience", Some(text(intent.audience.as_str()))),
            ("mission", mission.map(|it| text(it.as_str()))),
            ("variant", Some(text(variant.word()))),
            ("mode", Some(text(intent.active_mode.word()))),
            ("tier", Some(tier(intent.tier))),
            ("risk", Some(text(intent.risk.word()))),
            ("ingress", Some(text(intent.ingress.word()))),
            ("effects", Some(Value::new_set(effects))),
            ("evidence", Some(number(intent.evidence.len() as u64)?)),
            ("old", old_and_new_head.and_then(|(old, _)| head(&old.0))),
            ("new", old_and_new_head.and_then(|(_, new)| head(&new.0))),
            ("call", intent.payload.call().map(|it| call(&it.call)).transpose()?),
            ("frozen_at", Some(number(self.frozen_at)?)),
            ("expires_at", Some(number(intent.expires_at)?)),
            ("effect_deadline", Some(number(intent.effect_deadline_ms)?)),
        ];
        let present = attributes.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let pairs = present.chain(self.known);
        Ok(pairs.map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

/// Names of the two entities of the type `Values`. They hold the arguments and the inputs of a guarded call, as tags.
const ARGUMENTS: &str = "arguments";
const INPUTS: &str = "inputs";

fn call(call: &GuardedCall) -> Result<Value, String> {
    record([
        ("name", text(call.action.as_str())),
        ("definition", text(&call.definition_digest.to_string())),
        (ARGUMENTS, Value::new_entity_uid(entity("Values", ARGUMENTS)?)),
        (INPUTS, Value::new_entity_uid(entity("Values", INPUTS)?)),
    ])
}

fn values(id: &str, tags: impl Iterator<Item = (String, Value)>) -> Result<Entity, String> {
    Entity::new_with_tags(entity("Values", id)?, [], [], tags).map_err(to_message)
}

/// Returns the entities that policies can inspect: the resource `id`, as a member of its realm, and for a guarded call
/// also its arguments and inputs.
fn entities(intent: &Intent, id: EntityUid, schema: &Schema) -> Result<Entities, String> {
    let changed_resource = intent.payload.resource();
    let attributes = HashMap::from([("path".to_owned(), text(changed_resource.path()))]);
    let realm = entity("Realm", changed_resource.realm())?;
    let mut all = vec![Entity::new(id, attributes, HashSet::from([realm])).map_err(to_message)?];
    if let Some(GuardedCall { arguments, inputs, .. }) = intent.payload.call().map(|it| &it.call) {
        let arguments = arguments.iter().map(|argument| (argument.name.to_string(), text(argument.value.as_str())));
        let inputs = inputs.iter().map(|input| (input.name.to_string(), text(&input.digest.to_string())));
        all.extend([values(ARGUMENTS, arguments)?, values(INPUTS, inputs)?]);
    }
    Entities::from_entities(all, Some(schema)).map_err(to_message)
}
