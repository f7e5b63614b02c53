//! `redlatch propose`: proposes a change of the organism, such as a new grant, check or subject, a reset, or an effect
//! in another system. Each subcommand's options become a `ProposedChange`, which the client library submits to the
//! journal as an intent. The change takes effect only after it is approved.

mod check;
mod evidence;
mod owners;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_base::text::pasted_id;
use redlatch_client::Failure;
use redlatch_client::lookup::ShortId;
use redlatch_client::propose::grants::{self, BUDGET, LIFE_S};
use redlatch_client::propose::parse::scope;
use redlatch_client::propose::{self, ProposalOptions, ProposedChange};
use redlatch_terminal::proposal::{ProposalArguments, SubjectArguments};
use redlatch_terminal::{CommonOptions, ExitResult, output, pasted};
use redlatch_types::records::{ActionClass, Mode, OutcomeKind, ResolvePayload, ResourceScope, RiskClass, Tier};
use redlatch_types::{Bytes, EventId, GrantId, HumanKeyId, Name, SubjectId};

use self::check::NamedCheck;
pub(crate) use self::check::TestOptions;
use crate::governance::{ReleaseOptions, release_lines};

#[derive(Args)]
pub(crate) struct ProposeArguments {
    #[command(subcommand)]
    change: ProposeCommand,
    /// How long the proposal is valid, in seconds of state time.
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = ProposalOptions::default().ttl)]
    ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    #[arg(long, global = true, value_name = "HEX")]
    event_id: Option<EventId>,
    /// Accept a rule for a path, a ref or a realm that matches nothing yet.
    #[arg(long, global = true)]
    future: bool,
}

#[derive(Subcommand)]
enum ProposeCommand {
    /// Activate a mode.
    Mode(ModeChange),
    /// Promote, renew, restore, demote or revoke a grant.
    #[command(subcommand)]
    Grant(GrantChange),
    /// Enrol, rotate or revoke a subject, or change its scopes.
    #[command(subcommand)]
    Subject(SubjectChange),
    /// Enrol, rotate or revoke a person's key.
    #[command(subcommand)]
    Key(KeyChange),
    /// Replace the constitution. Edit the output of `redlatch constitution` for it.
    Constitution {
        /// The edited constitution.
        file: PathBuf,
    },
    /// Set the evidence that promotions, modes and releases need. What you do not name stays as it is.
    Evidence(Box<evidence::EvidenceChange>),
    /// Require a check of every landing, or change or remove one.
    Check(Box<NamedCheck>),
    /// Decide which refs of a repository are protected. All others can be pushed, rewritten and deleted freely.
    Protect {
        /// Beginnings of names to add to the list, such as main, release/ or refs/tags/v. Default: all branches and tags.
        #[arg(value_name = "PREFIX")]
        refs: Vec<String>,
        /// Take this prefix off the list; may be repeated.
        #[arg(long, value_name = "PREFIX")]
        free: Vec<String>,
        /// The repository. Not needed if the organism has only one.
        #[arg(long, value_name = "NAME")]
        repository: Option<Name>,
        /// Allow submodule entries in landings. No verifier sees their content.
        #[arg(long)]
        submodules: bool,
    },
    /// Decide who can land a pull request with the comment /land. What you do not name stays as it is.
    Forge {
        /// The forge account with this number asks as this subject, with its grant; may be repeated. ID= removes it.
        #[arg(long = "account", value_name = "ID=SUBJECT", required_unless_present_any = ["others", "approvals"])]
        accounts: Vec<String>,
        /// Any other account that may write asks in the name of this subject, and persons decide. '' allows none.
        #[arg(long, value_name = "SUBJECT")]
        others: Option<String>,
        /// Each landing also needs a pull request with this many approvals on the forge.
        #[arg(long, value_name = "NUMBER")]
        approvals: Option<u32>,
        /// The repository. Not needed if the organism has only one.
        #[arg(long, value_name = "NAME")]
        repository: Option<Name>,
    },
    /// Decide who must approve a repository, a path or a call: read a CODEOWNERS file, or set one rule.
    Owners(Box<owners::OwnersChange>),
    /// Replace the unsafe defaults of earlier releases: protect tags, and the scripts and tests of old checks.
    SafeDefaults,
    /// Decide which paths of a repository the brain's service reads and shows. The list replaces the present one.
    Brain {
        /// A file, a folder or a pattern with *, ** and ?; may be repeated. '**' is every path.
        #[arg(long = "path", value_name = "PATTERN", required_unless_present = "remove")]
        paths: Vec<String>,
        /// The repository. Not needed if the organism has only one.
        #[arg(long, value_name = "NAME")]
        repository: Option<Name>,
        /// Serve nothing of the repository.
        #[arg(long, conflicts_with = "paths")]
        remove: bool,
    },
    /// Accept the present head of a ref that has moved without its git gate. Run it in a clone.
    Adopt(AdoptOptions),
    /// List the builds that the parties should run. Any other build raises an alarm.
    Builds(BuildsOptions),
    /// Reopen what a stop or an act of the root has closed.
    Reset {
        /// What went wrong, and how it was repaired.
        #[arg(long)]
        cause: String,
        /// Number of a stop to reset, from `redlatch governance`; may be repeated. Default: all.
        #[arg(long = "ground", value_name = "NUMBER")]
        grounds: Vec<u64>,
    },
    /// Record how a claimed effect or a rollback ended, if its executor does not know.
    Resolve {
        /// Id of the transaction, or its first digits.
        transaction: ShortId,
        /// Outcome: `done` or `failed`.
        #[arg(value_parser = resolution)]
        outcome: OutcomeKind,
        /// Current head of the resource, hexadecimal.
        #[arg(long, value_name = "HEX", value_parser = hexadecimal, default_value = "")]
        head: Bytes,
    },
    /// Ask an effector of your own to move a channel's head. `release new` builds, tests and promotes a release.
    Release(HeadSwapOptions),
    /// Like `propose effect`, with the action class block_ratify: another system accepts a resource. No block changes.
    ExternalRatify(HeadSwapOptions),
    /// Like `propose effect`, with the action class block_archive: another system retires a resource. No block changes.
    ExternalArchive(HeadSwapOptions),
    /// Ask an effector of your own to move the head of a resource. `effect call` runs a defined action.
    Effect(HeadSwapOptions),
}

#[derive(Args)]
struct ModeChange {
    /// The mode to activate.
    mode: Mode,
    /// File that proves that the mode was tested; may be repeated. No file is needed for a lower mode, or under an evidence rule.
    #[arg(long = "evidence", value_name = "FILE")]
    evidence: Vec<PathBuf>,
    /// File that describes how to return to the previous mode.
    #[arg(long, value_name = "FILE")]
    rollback_plan: Option<PathBuf>,
}

#[derive(Subcommand)]
enum GrantChange {
    /// Give a first grant (tier A1 at most), or raise an existing grant by one tier.
    Promote(Box<PromotionOptions>),
    /// Give a grant a new budget and a new end. Its tier stays.
    Renew {
        /// Id of the grant, its first digits, or its subject if that has only one grant.
        grant: String,
        /// How many actions it may commit from now on.
        #[arg(long, default_value_t = BUDGET, value_parser = clap::value_parser!(u64).range(1..))]
        budget: u64,
        /// How many of them on one day (UTC); 0 removes the limit. Default: as before.
        #[arg(long, value_name = "NUMBER")]
        daily_budget: Option<u64>,
        /// How long it is valid from now on, in seconds of state time.
        #[arg(long, value_name = "SECONDS", default_value_t = LIFE_S, value_parser = clap::value_parser!(u64).range(1..))]
        life: u64,
        #[command(flatten)]
        justification: JustificationOptions,
    },
    /// Give grants the tier back that a reset has taken. It needs no file, and reuses the evidence of these grants.
    Restore {
        /// Ids of grants, their first digits, or subjects. Default: all lowered grants.
        grants: Vec<String>,
        /// Restore no grant above this tier.
        #[arg(long)]
        tier: Option<Tier>,
        #[command(flatten)]
        justification: JustificationOptions,
    },
    /// Lower the tier of a grant.
    Demote {
        /// Id of the grant, its first digits, or its subject if that has only one grant.
        grant: String,
        /// The new, lower tier.
        tier: Tier,
    },
    /// Revoke a grant.
    Revoke {
        /// Id of the grant, its first digits, or its subject if that has only one grant.
        grant: String,
    },
}

#[derive(Args)]
struct PromotionOptions {
    /// Subject that gets the grant. Not needed with --replaces.
    #[arg(long, required_unless_present = "replaces")]
    subject: Option<SubjectId>,
    /// An existing grant to raise by one tier: its id, the first digits, or its subject if that has only one grant.
    /// Everything else in it stays.
    #[arg(
        long,
        value_name = "GRANT",
        conflicts_with_all = ["subject", "role", "actions", "risks", "resources", "mode", "tier", "budget"]
    )]
    replaces: Option<String>,
    /// Role of the subject, for information only.
    #[arg(long, default_value = "developer")]
    role: Name,
    /// Class of actions that the grant allows; may be repeated.
    #[arg(long = "action")]
    actions: Vec<ActionClass>,
    /// Class of risks that the grant allows; may be repeated.
    #[arg(long = "risk")]
    risks: Vec<RiskClass>,
    /// Resources that the grant covers, as realm:path-prefix; may be repeated.
    #[arg(long = "resource", value_parser = scope)]
    resources: Vec<ResourceScope>,
    /// Mode in which the grant applies. Default: the current mode.
    #[arg(long)]
    mode: Option<Mode>,
    /// Tier of a first grant.
    #[arg(long, default_value = "A1")]
    tier: Tier,
    /// How many actions may be committed under the grant.
    #[arg(long, default_value_t = BUDGET)]
    budget: u64,
    /// How many of them on one day (UTC).
    #[arg(long, value_name = "NUMBER", conflicts_with = "replaces", value_parser = clap::value_parser!(u64).range(1..))]
    daily_budget: Option<u64>,
    /// How long the grant is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = LIFE_S)]
    life: u64,
    #[command(flatten)]
    justification: JustificationOptions,
}

#[derive(Args)]
struct JustificationOptions {
    /// File with the data that justifies the change. No file is needed under an evidence rule.
    #[arg(long, value_name = "FILE")]
    dataset: Option<PathBuf>,
    /// File that describes how to take the change back.
    #[arg(long, value_name = "FILE")]
    rollback_plan: Option<PathBuf>,
}

impl From<JustificationOptions> for grants::Justification {
    fn from(options: JustificationOptions) -> grants::Justification {
        grants::Justification { dataset: options.dataset, rollback_plan: options.rollback_plan }
    }
}

#[derive(Subcommand)]
enum SubjectChange {
    /// Enrol a subject by its signing key alone. `admit` also gives it a configuration for its host.
    Enrol(SubjectArguments),
    /// Replace the key and the scopes of a subject.
    Rotate(SubjectArguments),
    /// Replace the scopes of a subject. It keeps its key.
    Scopes {
        /// Name of the subject.
        subject: SubjectId,
        /// All realms in which it may act from now on.
        #[arg(value_name = "REALM", required = true)]
        scopes: Vec<Name>,
    },
    /// Revoke a subject permanently.
    Revoke {
        /// Name of the subject.
        subject: SubjectId,
    },
}

#[derive(Subcommand)]
enum KeyChange {
    /// Enrol a new key.
    Enrol {
        /// Public record of the key, as written by `redlatch authenticator`.
        file: PathBuf,
    },
    /// Replace a key with another key of the same person.
    Rotate {
        /// Id of the key to replace, or its first digits.
        key: ShortId,
        /// Public record of the new key, as written by `redlatch authenticator`.
        file: PathBuf,
    },
    /// Revoke a key permanently.
    Revoke {
        /// Id of the key, or its first digits. `redlatch governance` lists the keys.
        key: ShortId,
    },
}

/// Changes the head of an external resource from `old` to `new`.
#[derive(Args)]
struct HeadSwapOptions {
    /// Environment or system that contains the resource.
    #[arg(long)]
    realm: Name,
    /// Name of the resource in its realm.
    #[arg(long)]
    path: String,
    /// Current head of the resource, hexadecimal. Empty if the resource must not exist yet.
    #[arg(long, value_name = "HEX", value_parser = hexadecimal, default_value = "")]
    old: Bytes,
    /// New head of the resource, hexadecimal.
    #[arg(long, value_name = "HEX", value_parser = hexadecimal)]
    new: Bytes,
    /// Effector that carries out the change. Not needed if the realm has only one.
    #[arg(long, value_name = "NAME")]
    executor: Option<SubjectId>,
}

pub(crate) async fn run(arguments: ProposeArguments, common: &CommonOptions) -> ExitResult {
    let ProposeArguments { ttl, event_id, future, .. } = arguments;
    let trial_choice = match &arguments.change {
        ProposeCommand::Check(it) => Some(it.trial_choice()),
        _ => None,
    };
    let proposal = ProposalArguments { ttl, event_id, is_for_future: future };
    let change = arguments.change(common).await?;
    if matches!(
        change,
        ProposedChange::RevokeSubject(_)
            | ProposedChange::RotateSubject(_)
            | ProposedChange::ScopeSubject { .. }
            | ProposedChange::RevokeKey(_)
            | ProposedChange::RotateKey { .. }
            | ProposedChange::RevokeGrant(_)
            | ProposedChange::DemoteGrant { .. }
    ) {
        common.check_not_guessed()?;
    }
    let (edit, choice) = match (&change, trial_choice) {
        (ProposedChange::EditCheck(edit), Some(choice)) => (edit, choice),
        _ => return proposal.submit(&change, common).await,
    };
    let client = common.client("operator")?;
    let proposing = redlatch_admin::check::propose(&client, edit, choice, common.dir.as_deref(), proposal.options());
    let answer = Box::pin(proposing).await?;
    common.print_with_follow_up(&answer, redlatch_terminal::proposal::text)
}

impl ProposeArguments {
    /// Converts the options into the change to propose. This calls the nodes only to look up a shortened id.
    pub(crate) async fn change(self, common: &CommonOptions) -> Result<ProposedChange, Failure> {
        Ok(match self.change {
            ProposeCommand::Mode(it) => {
                ProposedChange::Mode { mode: it.mode, evidence: it.evidence, rollback_plan: it.rollback_plan }
            }
            ProposeCommand::Grant(it) => it.into(),
            ProposeCommand::Evidence(it) => (*it).into(),
            ProposeCommand::Subject(SubjectChange::Scopes { subject, scopes }) => {
                ProposedChange::ScopeSubject { subject, scopes }
            }
            ProposeCommand::Subject(SubjectChange::Enrol(it)) => ProposedChange::EnrolSubject(it.into()),
            ProposeCommand::Subject(SubjectChange::Rotate(it)) => ProposedChange::RotateSubject(it.into()),
            ProposeCommand::Subject(SubjectChange::Revoke { subject }) => ProposedChange::RevokeSubject(subject),
            ProposeCommand::Key(KeyChange::Enrol { file }) => ProposedChange::EnrolKey(file),
            ProposeCommand::Key(KeyChange::Rotate { key, file }) => {
                ProposedChange::RotateKey { key: key_id(&key, common).await?, file }
            }
            ProposeCommand::Key(KeyChange::Revoke { key }) => ProposedChange::RevokeKey(key_id(&key, common).await?),
            ProposeCommand::Check(it) => it.change()?,
            ProposeCommand::Protect { refs, free, repository, submodules } => {
                let repository = repository.map(|it| it.to_string()).unwrap_or_default();
                ProposedChange::Protect { protection: propose::Protection { repository, refs, submodules }, free }
            }
            ProposeCommand::Forge { accounts, others, approvals, repository } => {
                let repository = repository.map(|it| it.to_string()).unwrap_or_default();
                ProposedChange::Forge(propose::ForgeRules { repository, accounts, others, approvals })
            }
            ProposeCommand::Owners(it) => it.change()?,
            ProposeCommand::SafeDefaults => ProposedChange::SafeDefaults,
            ProposeCommand::Brain { paths, repository, .. } => ProposedChange::Serve(propose::ServedPaths {
                repository: repository.map(|it| it.to_string()).unwrap_or_default(),
                paths,
            }),
            ProposeCommand::Builds(it) => ProposedChange::Builds(it.request(common)?),
            ProposeCommand::Adopt(it) => ProposedChange::Adopt(it.into()),
            ProposeCommand::Constitution { file } => ProposedChange::Constitution(file),
            ProposeCommand::Reset { cause, grounds } => ProposedChange::Reset { cause, stops: grounds },
            ProposeCommand::Resolve { transaction, outcome, head } => {
                let transaction_id = match transaction.whole() {
                    Some(id) => id,
                    None => common.client("operator")?.find_transaction(&transaction).await?,
                };
                ProposedChange::Resolve(ResolvePayload { transaction_id, outcome, observed_head: head })
            }
            ProposeCommand::Release(it) => ProposedChange::Release(it.into()),
            ProposeCommand::ExternalRatify(it) => ProposedChange::BlockRatify(it.into()),
            ProposeCommand::ExternalArchive(it) => ProposedChange::BlockArchive(it.into()),
            ProposeCommand::Effect(it) => ProposedChange::Effect(it.into()),
        })
    }
}

async fn key_id(typed: &ShortId, common: &CommonOptions) -> Result<HumanKeyId, Failure> {
    match typed.whole() {
        Some(id) => Ok(id),
        None => common.client("operator")?.find_human_key(typed).await,
    }
}

impl From<GrantChange> for ProposedChange {
    fn from(change: GrantChange) -> ProposedChange {
        match change {
            GrantChange::Promote(it) => ProposedChange::PromoteGrant(Box::new((*it).into())),
            GrantChange::Demote { grant, tier } => ProposedChange::DemoteGrant { grant: grant_name(grant), tier },
            GrantChange::Renew { grant, budget, daily_budget, life, justification } => {
                ProposedChange::RenewGrant(grants::GrantRenewal {
                    grant,
                    budget,
                    daily_budget,
                    life,
                    justification: justification.into(),
                })
            }
            GrantChange::Restore { grants, tier, justification } => {
                ProposedChange::RestoreGrants(grants::GrantRestoration {
                    grants,
                    tier,
                    justification: justification.into(),
                })
            }
            GrantChange::Revoke { grant } => ProposedChange::RevokeGrant(grant_name(grant)),
        }
    }
}

/// Removes the blanks and capitals of a pasted id. First digits and a subject's name stay as they are.
fn grant_name(typed: String) -> String {
    pasted::id::<GrantId>(&typed).map_or(typed, |id| id.to_string())
}

impl From<PromotionOptions> for propose::GrantPromotion {
    fn from(options: PromotionOptions) -> propose::GrantPromotion {
        propose::GrantPromotion {
            subject: options.subject,
            replaces: options.replaces,
            role: options.role,
            actions: options.actions,
            risks: options.risks,
            resources: options.resources,
            mode: options.mode,
            tier: options.tier,
            budget: options.budget,
            daily_budget: options.daily_budget,
            life: options.life,
            justification: options.justification.into(),
        }
    }
}

impl From<HeadSwapOptions> for propose::HeadSwap {
    fn from(options: HeadSwapOptions) -> propose::HeadSwap {
        propose::HeadSwap {
            realm: options.realm,
            path: options.path,
            old: options.old,
            new: options.new,
            executor: options.executor,
        }
    }
}

#[derive(Args)]
struct BuildsOptions {
    #[command(flatten)]
    release: ReleaseOptions,
    /// A build of redlatch-node to add: the executable, or its SHA-256; may be repeated. `any` removes the list.
    #[arg(long = "node", value_name = "BUILD", conflicts_with = "ReleaseOptions")]
    #[arg(required_unless_present_any = ["verifiers", "services", "release"])]
    nodes: Vec<propose::BuildArgument>,
    /// The same for redlatch-verifier.
    #[arg(long = "verifier", value_name = "BUILD", conflicts_with = "ReleaseOptions")]
    verifiers: Vec<propose::BuildArgument>,
    /// The same for redlatch-runner, redlatch-brain, and redlatch as a git gate or effector. These share one list.
    #[arg(long = "service", value_name = "BUILD", conflicts_with = "ReleaseOptions")]
    services: Vec<propose::BuildArgument>,
    /// Drop the earlier builds of each role that you name.
    #[arg(long)]
    only: bool,
}

impl BuildsOptions {
    fn request(self, common: &CommonOptions) -> Result<propose::BuildListChange, Failure> {
        Ok(match self.release.read(None, common)? {
            Some(release) => {
                output::note(&output::lines(&release_lines(&release)));
                propose::BuildListChange::of_release(&release, self.only)
            }
            None => propose::BuildListChange {
                nodes: self.nodes,
                verifiers: self.verifiers,
                services: self.services,
                only: self.only,
                is_release: false,
            },
        })
    }
}

/// Parses hexadecimal bytes.
fn hexadecimal(text: &str) -> Result<Bytes, String> {
    let pasted = pasted_id(text);
    let bytes = hex::decode(pasted.as_deref().unwrap_or(text));
    bytes.map(Bytes).map_err(|it| it.to_string())
}

/// Parses the outcome that a person reports. `outcome_unknown` is not allowed, because the purpose of
/// `resolve` is to replace that outcome.
fn resolution(text: &str) -> Result<OutcomeKind, String> {
    match text.parse() {
        Ok(OutcomeKind::OutcomeUnknown) | Err(_) => Err("expected `done` or `failed`".to_owned()),
        Ok(outcome) => Ok(outcome),
    }
}

impl From<AdoptOptions> for propose::Adoption {
    fn from(options: AdoptOptions) -> propose::Adoption {
        propose::Adoption {
            reference: options.reference.unwrap_or_default(),
            repository: options.repository,
            repo: options.repo.unwrap_or_default(),
            source: PathBuf::from("."),
        }
    }
}

/// A ref that has moved without its gate.
#[derive(Args)]
struct AdoptOptions {
    /// The ref. Default: the default branch.
    #[arg(value_name = "REF")]
    reference: Option<String>,
    /// The repository's name in grants. Not needed if the clone tells it.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// Path or URL of the gated repository. Default: the one in the configuration, or else the clone's remote.
    #[arg(long, value_name = "URL_OR_PATH")]
    repo: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_complete_hexadecimal_bytes() {
        assert_eq!(hexadecimal(""), Ok(Bytes::default()));
        assert_eq!(hexadecimal("00ff"), Ok(Bytes(vec![0, 255])));
        assert!(hexadecimal("0").is_err() && hexadecimal("0x").is_err());
        assert!(redlatch_terminal::pasted::id::<redlatch_types::PublicKey>("00").is_err());
    }

    #[test]
    fn refuses_outcome_unknown_as_a_resolution() {
        assert_eq!(resolution("done"), Ok(OutcomeKind::Done));
        assert_eq!(resolution("failed"), Ok(OutcomeKind::Failed));
        assert!(resolution("outcome_unknown").is_err() && resolution("").is_err());
    }
}
