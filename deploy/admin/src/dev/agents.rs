//! `redlatch attach` connects a coding agent to an organism. In a development organism, this module admits each such
//! agent as a separate subject, so that a RED can stop that agent alone.
//!
//! The new agent gets the scopes and the grant that the subject `agent` has at that moment, and never more.

use std::path::Path;

use redlatch_base::config::{self, Sources};
use redlatch_base::file::{self, Access};
use redlatch_client::in_force::InForce;
use redlatch_client::propose::propose_once;
use redlatch_client::recorded::{ATTACHED, attached_agents};
use redlatch_client::{Client, ExitCode, Failure, Reporter};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::records::{
    ActionPayload, AutonomyGrant, ClientIdentity, GrantPayload, OrganismKind, PromotionPayload, Tier,
};
use redlatch_types::{Digest, SubjectId};

use super::process::run_tool;
use super::reconfigure;
use crate::approvers;
use crate::found::enrolment::check_name;

/// The agent of every development organism.
const DEFAULT_AGENT: &str = "agent";

/// Returns the global options with which an attached agent acts. In a development organism, they select the subject
/// that `--as` names, or else `default_name`, and this function admits that subject if it is new. In any other
/// organism, the options are unchanged.
///
/// # Errors
/// [`Failure`] if the admission fails. A repeated call continues the unfinished setup.
pub async fn own_agent(common: &CommonOptions, default_name: &str) -> Result<CommonOptions, Failure> {
    let Some(folder) =
        common.dir.as_deref().filter(|folder| common.config.is_none() && folder.join("DEVELOPMENT").exists())
    else {
        return Ok(common.clone());
    };
    let name = common.subject.as_deref().unwrap_or(default_name);
    let named = CommonOptions { subject: Some(name.to_owned()), ..common.clone() };
    // This file stays empty until the agent's setup is complete.
    let setup_file = folder.join(ATTACHED).join(name);
    let is_unfinished = setup_file.metadata().is_ok_and(|it| it.len() == 0);
    if folder.join("clients").join(name).join("client.toml").exists() && !is_unfinished {
        return Ok(named);
    }
    check_name(name).map_err(Failure::usage)?;
    let ReadyOperator { client, rules } = match ready_operator(folder).await {
        Ok(ready) => ready,
        Err(failure) if common.subject.is_none() => {
            output::note(&format!(
                "warning: this agent shares the name `{DEFAULT_AGENT}`, because {name} cannot be added now: {}",
                failure.text
            ));
            return Ok(common.clone());
        }
        Err(failure) => return Err(failure),
    };
    output::note(&format!("naming this agent {name}, so that you can stop it alone; --as NAME chooses another name"));
    file::create_private_folder(&folder.join(ATTACHED))?;
    file::replace_file(&setup_file, b"", Access::Public)?;
    let scopes = active_subject(&rules, DEFAULT_AGENT).into_iter().flat_map(|it| &it.scopes);
    let mut arguments = vec!["admit", name, "--new", "agent"];
    arguments.extend(scopes.flat_map(|it| ["--repository", it.as_str()]));
    run_tool(folder, &arguments).await?;
    copy_addresses(folder, name)?;
    if rules.evidence_rule().is_some() {
        output::note(&format!(
            "a person must approve each landing of {name} until it has earned the right to land alone: see redlatch autonomy"
        ));
    } else {
        copy_grant(folder, &client, name).await?;
    }
    file::replace_file(&setup_file, b"complete\n", Access::Public)?;
    Ok(named)
}

/// The names of the attached agents that are not revoked.
pub(super) async fn attached(folder: &Path) -> Result<Vec<String>, Failure> {
    let mut names = attached_agents(folder);
    if names.is_empty() {
        return Ok(names);
    }
    let rules = CommonOptions::of_folder(folder).current_client("operator").await?.in_force().await?;
    names.retain(|name| active_subject(&rules, name).is_some());
    Ok(names)
}

fn active_subject<'a>(rules: &'a InForce, name: &str) -> Option<&'a ClientIdentity> {
    rules.subjects.iter().find(|subject| subject.subject_id.as_str() == name && subject.revoked_at.is_none())
}

struct ReadyOperator {
    client: Client,
    rules: InForce,
}

/// Fails unless the keys in the folder can admit an agent now.
async fn ready_operator(folder: &Path) -> Result<ReadyOperator, Failure> {
    let client = CommonOptions::of_folder(folder).current_client("operator").await?.with_reporter(Reporter::default());
    let rules = client.in_force().await?;
    rules.check_admission_level("an admission")?;
    let can_approve = approvers::suffice(folder, &client, &rules);
    let obstacle = if !rules.stops.is_empty() {
        "a stop is in force"
    } else if client.genesis.kind != OrganismKind::Development || !can_approve {
        "persons must approve redlatch admit NAME --new agent with their passkeys"
    } else {
        return Ok(ReadyOperator { client, rules });
    };
    Err(Failure::new(ExitCode::Refused, obstacle))
}

/// Copies the addresses of the repositories and the brain from the default agent to the new agent.
fn copy_addresses(folder: &Path, name: &str) -> Result<(), Failure> {
    let path = |name: &str| folder.join("clients").join(name).join("client.toml");
    let defaults: toml::Table = config::load(&Sources::none().file(path(DEFAULT_AGENT)))?;
    let mut own: toml::Table = config::load(&Sources::none().file(path(name)))?;
    own.extend(defaults.into_iter().filter(|(key, _)| key == "repositories" || key == "brain"));
    Ok(file::replace_file(&path(name), config::print(&own)?.as_bytes(), Access::Public)?)
}

/// Promotes the agent `name` until it has the tier of the default agent. This takes several promotions, because the
/// journal raises a grant by only one tier at a time.
async fn copy_grant(folder: &Path, operator: &Client, name: &str) -> Result<(), Failure> {
    let agent: SubjectId = name.parse().map_err(|_| Failure::usage("the name is invalid"))?;
    // A promotion needs the digests of a dataset and a rollback plan. The file `DEVELOPMENT` stands in for both.
    let placeholder_digest = file::digest_file(&folder.join("DEVELOPMENT"))?;
    loop {
        let client = operator.for_call().await?;
        let now = client.signed_status().await?.record().state_time;
        let Some(promotion) = next_promotion(&client.in_force().await?, &agent, placeholder_digest, now) else {
            return Ok(());
        };
        let payload = ActionPayload::GrantChange(Box::new(GrantPayload::Promote(promotion)));
        reconfigure::approve_and_await(folder, &client, propose_once(&client, payload).await?).await?;
    }
}

/// The promotion that raises the agent by one tier. `None` if the agent has the tier of the default agent, or if the
/// default agent has no valid grant.
fn next_promotion(
    rules: &InForce,
    agent: &SubjectId,
    placeholder_digest: Digest,
    now: u64,
) -> Option<PromotionPayload> {
    let highest_grant = |name: &str| {
        let grants = rules.grants.iter().map(|(grant, _)| grant);
        grants.filter(|grant| grant.subject_id.as_str() == name && grant.expires_at > now).max_by_key(|it| it.max_tier)
    };
    let default_agent_grant = highest_grant(DEFAULT_AGENT)?;
    let current_grant = highest_grant(agent.as_str());
    let reached = current_grant.map_or(Tier::A0, |it| it.max_tier);
    let grant = AutonomyGrant {
        subject_id: agent.clone(),
        max_tier: Tier::ALL.iter().copied().find(|tier| *tier > reached && *tier <= default_agent_grant.max_tier)?,
        promotion_receipt_id: Digest::ZERO,
        issued_at: now,
        constitution_epoch: rules.constitution.constitution_epoch,
        autonomy_epoch: rules.epoch.autonomy_epoch.next(),
        delegate_subject_ids: Vec::new(),
        restorable_tier: None,
        ..current_grant.unwrap_or(default_agent_grant).clone()
    };
    let replaces = current_grant.map(AutonomyGrant::id);
    Some(PromotionPayload { grant, replaces, dataset_digest: placeholder_digest, rollback_digest: placeholder_digest })
}
