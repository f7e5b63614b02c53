//! `redlatch red drill`: proves that a rollback works, by landing a harmless commit on a scratch branch and undoing it
//! with a RED. The evidence rule demands this proof before the organism changes to a higher mode.
//!
//! ```text
//!   commit ─▶ landing on the scratch branch ─▶ RED with rollback ─▶ the gate undoes it ─▶ proposal of the reset
//!                  └ persons approve                                                          └ persons approve
//! ```
//!
//! Each step uses the ordinary code path, and needs only the operator's key. A RED on an intent also stops the intent's
//! proposer. That is why an operator proposes the landing: no agent is then stopped or loses a tier.

use std::path::PathBuf;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::evidence::DRILL_BRANCH;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActorKind, ClientIdentity, RedScope};
use redlatch_types::{AutonomyEpoch, IntentDigest, MissionNumber, Name, SubjectId};

use crate::answer::{DrillReport, LandedCommit, RedConfirmation};
use crate::client::Client;
use crate::clone::{self, GatedRemote, RemoteBranch};
use crate::failure::Failure;
use crate::follow_up::WithFollowUp;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::govern::propose::{ProposalOptions, ProposedChange};
use crate::govern::red::{Raise, show};
use crate::in_force::InForce;
use crate::push;
use crate::work::land::{Land, rebase};

/// The only file that a drill's commit changes.
const FILE: &str = "redlatch-drill.txt";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the actuator and the gate may take together.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(300);

/// Where to run a drill.
#[derive(Clone, Debug)]
pub struct Drill {
    /// Path or URL of the gated repository. If empty, the address comes from the configuration, or from the remote of
    /// `source`.
    pub repo: String,
    /// The repository's name in grants. Not needed if `repo` identifies the repository, or if the operator may use only
    /// one repository.
    pub repository: Option<Name>,
    /// A clone of the repository. Its refs, index and files stay as they are.
    pub source: PathBuf,
    /// Subject name of the gate. Not needed if the repository has only one gate.
    pub executor: Option<SubjectId>,
    /// Named checks that the drill's landing leaves out.
    pub waive: Vec<Name>,
}

impl Drill {
    /// A drill in the repository that this clone follows.
    pub fn new(source: impl Into<PathBuf>) -> Drill {
        Drill { repo: String::new(), repository: None, source: source.into(), executor: None, waive: Vec::new() }
    }
}

impl Client {
    /// Lands a commit on the scratch branch, raises a RED that rolls it back, and proposes the reset of that RED. Waits
    /// for the persons who decide the landing. The drill counts once persons have also approved the reset.
    ///
    /// # Errors
    /// [`Failure`] if the caller is no operator, if a stop is in force, or if a step fails. After the RED, its hint says
    /// how to end the stop.
    pub async fn drill(&self, request: &Drill) -> Result<WithFollowUp<DrillReport>, Failure> {
        let landed = land_scratch_commit(self, request).await?;
        let intent = landed.intent;
        let order = Raise {
            scope: RedScope::Intent(intent),
            reason: format!("drill: undo the landing on {DRILL_BRANCH}"),
            verbs: vec![NegativeVerb::Rollback],
            order_id: Some(intent.0),
        };
        // Nothing is urgent in a drill, so slow nodes must not turn it into a stop of everything.
        let raised = self.with_deadline(self.deadline() * 10).raise_red(&order).await.map_err(with_stop_hint)?;
        self.reporter().notice(format!("RED {} orders the rollback: waiting for the git gate", raised.outbox_epoch));
        let stops = await_rollback(self, intent, &raised).await.map_err(with_stop_hint)?;
        let reset = ProposedChange::Reset { cause: format!("a drill: the landing on {DRILL_BRANCH} is undone"), stops };
        let proposed = self.propose(&reset, ProposalOptions::default()).await.map_err(with_stop_hint)?;
        let answer = DrillReport {
            repository: landed.repository,
            r#ref: landed.r#ref,
            intent,
            outbox_epoch: raised.outbox_epoch,
            reset: proposed.answer.intent,
        };
        Ok(WithFollowUp { answer, next: proposed.next })
    }
}

/// Checks that the drill may begin. Refuses a drill that the journal would count as an error, or that would stop real
/// work. Also refuses a drill during a stop, because the two resets could be confused. `own_mission` is a live mission
/// that the caller has proposed.
fn check_start(caller: &ClientIdentity, rules: &InForce, own_mission: Option<MissionNumber>) -> Result<(), Failure> {
    let name = &caller.subject_id;
    rules.check_not_held()?;
    let (text, hint) = if caller.actor_kind != ActorKind::Operator {
        (format!("only an operator runs a drill, and {name} is none"), "use the configuration of an operator")
    } else if rules.grants.iter().any(|(it, _)| it.subject_id == *name) {
        (format!("the drill's reset would lower the grant of {name}"), "let an operator without a grant run the drill")
    } else if let Some(number) = own_mission {
        (
            format!("the drill's RED would stop mission {number}, which {name} has proposed"),
            "run the drill when that mission has ended, or let another operator run it",
        )
    } else if !rules.stops.is_empty() {
        (
            "a drill cannot begin during a stop".to_owned(),
            "redlatch red show has the cause, and this ends the stop: redlatch propose reset --cause TEXT",
        )
    } else {
        return Ok(());
    };
    Err(Failure::new(ExitCode::Refused, format!("refused: {text}")).hint(hint))
}

/// Makes the landing that the RED will undo.
async fn land_scratch_commit(client: &Client, request: &Drill) -> Result<LandedCommit, Failure> {
    let client = &client.for_call().await?;
    let (signer, rules) = client.signer().await?;
    let own_mission = client.live_mission_proposed_by(&signer.subject.subject_id).await?;
    check_start(&signer.subject, &rules, own_mission)?;
    let git = Git::in_folder(&request.source).with_lazy_fetch();
    let format = git
        .format()
        .map_err(|error| Failure::from(error).hint("run this command in a clone, or name one with --source"))?;
    let remote = GatedRemote::find(client, &signer, &rules, &git, request.repository.as_ref(), &request.repo)?;
    let commit_on = |parent: &ObjectId| scratch_commit(&git, parent, format, rules.epoch.autonomy_epoch);
    let landing = |commit: &ObjectId| Land {
        repository: Some(remote.name.clone()),
        source: request.source.clone(),
        executor: request.executor.clone(),
        waive: request.waive.clone(),
        ask: true,
        new_branch: true,
        ..Land::new(&remote.address, DRILL_BRANCH, &commit.to_string())
    };

    // Build on the scratch branch if it exists, and otherwise on the branch from which it will fork.
    let ParentBranch { reference, tip: mut parent } =
        match push::remote_tip(&git, &remote.address, DRILL_BRANCH, format)? {
            Some(tip) => ParentBranch { reference: DRILL_BRANCH.to_owned(), tip },
            None => first_parent(&git, &remote, &rules)?,
        };
    rebase::fetch(&git, &remote.address, &reference, &parent, format)?;
    // A relay cannot undo the creation of a branch. So on a forge, create the scratch branch with a separate landing.
    if reference != DRILL_BRANCH && rules.relayed.contains(remote.name.as_str()) {
        client.reporter().notice("on a forge the first drill needs two landings: this one creates the scratch branch");
        parent = commit_on(&parent)?;
        client.land(&landing(&parent)).await?;
    }
    Ok(client.land(&landing(&commit_on(&parent)?)).await?)
}

struct ParentBranch {
    reference: String,
    tip: ObjectId,
}

/// The branch from which the scratch branch forks.
fn first_parent(git: &Git, remote: &GatedRemote, rules: &InForce) -> Result<ParentBranch, Failure> {
    let hint = "land a first commit, and run the drill in a clone that follows its branch";
    let protection = rules.constitution.protection_of(&remote.name);
    let found = clone::branch(git, &remote.address, |it| protection.covers(it));
    let RemoteBranch { name: reference, tip } =
        found.map_err(|failure| if failure.code == ExitCode::Usage { failure.hint(hint) } else { failure })?;
    let (tip, _) = tip
        .and_then(|it| ObjectId::of_bytes(&it))
        .ok_or_else(|| Failure::usage(format!("{reference} has no commit on which a drill can build")).hint(hint))?;
    Ok(ParentBranch { reference, tip })
}

/// Creates a commit on top of `parent` that writes [`FILE`]. No other commit has the same tree, so if a person declines
/// it, no real work counts as refused. The same arguments give the same commit, so a repeated command continues its
/// open landing.
fn scratch_commit(
    git: &Git,
    parent: &ObjectId,
    format: ObjectFormat,
    epoch: AutonomyEpoch,
) -> Result<ObjectId, GitError> {
    let parent = parent.to_string();
    let write = |arguments: &[&str], input: &[u8]| {
        git.run_with_input(arguments, input).map(|output| String::from_utf8_lossy(&output).trim_end().to_owned())
    };
    let text = format!("A drill of redlatch in autonomy epoch {epoch}, on commit {parent}.\n");
    let blob = write(&["hash-object", "-w", "--no-filters", "--stdin"], text.as_bytes())?;

    let listed = git.run(&["ls-tree", "-z", "--full-tree", &parent])?;
    let entry_end = format!("\t{FILE}\0");
    let others = listed.split_inclusive(|it| *it == 0).filter(|entry| !entry.ends_with(entry_end.as_bytes()));
    let mut entries = Vec::from_iter(others.flatten().copied());
    entries.extend(format!("100644 blob {blob}{entry_end}").into_bytes());
    let tree = write(&["mktree", "-z", "--missing"], &entries)?;

    // Use the parent's time, and not the clock, so that the commit can be reproduced.
    let time = git.line(&["log", "-1", "--no-show-signature", "--format=%ct", &parent])?;
    let author = format!("redlatch <drill@redlatch.invalid> {time} +0000");
    let commit = format!(
        "tree {tree}\nparent {parent}\nauthor {author}\ncommitter {author}\n\n\
         Practise a rollback\n\nThis commit is for the scratch branch of redlatch red drill.\n"
    );
    git.resolve(&write(&["hash-object", "-w", "-t", "commit", "--stdin"], commit.as_bytes())?, format)
}

/// Waits until the landing is undone and the stop is complete. Returns the stop numbers for the reset. The
/// numbers of other stops are left out.
async fn await_rollback(client: &Client, intent: IntentDigest, raised: &RedConfirmation) -> Result<Vec<u64>, Failure> {
    let until = Monotonic::now().plus(ROLLBACK_TIMEOUT);
    loop {
        let client = &client.for_call().await?;
        let report = client.intent(intent).await?;
        let awaited = match report.state.as_str() {
            "not_undone" => {
                return Err(Failure::new(ExitCode::Error, format!("the drill has failed: {}", report.summary)));
            }
            "undone" => {
                // Also wait until the sentinel has closed the RED, because it permits no reset while the RED is open.
                let open = show::outbox(client).await?.open;
                let mut stops = client.in_force().await?.stops;
                stops.retain(|stop| stop.scopes.contains(&RedScope::Intent(intent)));
                if !stops.is_empty() && open.iter().all(|red| red.outbox_epoch != Some(raised.outbox_epoch)) {
                    return Ok(stops.iter().map(|it| it.number.0).collect());
                }
                "the stop is not complete"
            }
            "being_undone" => "the git gate has not undone the landing; is redlatch gate watch or gate relay running?",
            _ => "the actuator has not carried out the RED",
        };
        if Monotonic::now() >= until {
            return Err(Failure::new(ExitCode::Unavailable, format!("unavailable: {awaited}")));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Adapts a failure after which the drill's stop may be in force. Removes the event id, and adds a hint on how to end
/// the stop.
fn with_stop_hint(failure: Failure) -> Failure {
    Failure { event_id: None, is_repeat: false, ..failure }.hint(
        "redlatch red show says how far the drill's stop is. Once it is complete, end it with redlatch propose reset \
         --cause drill. Unless the rollback is done, repair the cause and run the drill again",
    )
}

#[cfg(test)]
mod tests {
    use redlatch_types::StopNumber;
    use redlatch_types::event::{StopCause, StopInForce};

    use super::*;

    #[test]
    fn only_an_operator_without_a_grant_begins_a_drill_and_only_outside_a_stop() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let of_kind = |kind| rules.subjects.iter().find(|it| it.actor_kind == kind).expect("enrolled").clone();
        let operator = of_kind(ActorKind::Operator);
        let agent = of_kind(ActorKind::Agent);
        let refusal = |caller, rules: &InForce| check_start(caller, rules, None).expect_err("refused").text;
        assert_eq!(check_start(&operator, &rules, None), Ok(()));
        assert!(check_start(&operator, &rules, Some(MissionNumber(3))).is_err_and(|it| it.text.contains("mission 3")));
        assert!(refusal(&agent, &rules).contains("only an operator"));
        let with_grant = ClientIdentity { subject_id: rules.grants[0].0.subject_id.clone(), ..operator.clone() };
        assert!(refusal(&with_grant, &rules).contains("lower the grant"));

        let cause = StopCause::Latch(redlatch_types::LatchNumber(1));
        rules.stops.push(StopInForce { number: StopNumber(1), scopes: vec![RedScope::Everything], cause });
        assert!(refusal(&operator, &rules).contains("during a stop"));
        rules.feature_level = redlatch_types::limits::WORK_LEVEL - 1;
        assert!(refusal(&operator, &rules).contains("feature level"));
    }
}
