//! Fills in the terms of a step that workers or a panel do, and refuses terms under which no run could succeed. `brief`
//! calls this for each step of the file.
//!
//! The terms say who works and who reviews, and which checks, paths, hosts and limits apply. Workers and reviewers that
//! the file does not name are chosen from the services that currently ask the leader for work.
//!
//! Each service announces its own role, capabilities and hosts, and nothing proves them. So defaults that come from an
//! announcement permit nothing until a person has read and confirmed them.

use redlatch_link::spelling::plain_pattern;
use redlatch_proto::v1;
use redlatch_types::limits::RUN_PARTIES_MAX;
use redlatch_types::records::{
    ActorKind, BadTerms, ClientIdentity, Contract, GitRef, LongText, PanelTerms, ProofMethod, SeatRole, StepPhase,
    StepTerms, Text, WorkTerms,
};
use redlatch_types::{Name, Refusal, SubjectId};

use super::brief::{StepFile, name, names, text};
use super::hints::{because, join};
use super::seats;
use crate::failure::Failure;
use crate::in_force::InForce;

/// Attempts of a step whose brief names no number.
pub(super) const ATTEMPTS: u64 = 5;
/// Time limit of a program, if the brief names none.
pub(crate) const TIME_LIMIT_SECONDS: u64 = 1_800;
const WORKER: &str = "worker";
const REVIEWER: &str = "reviewer";
const START_HINT: &str = "correct the step, or start redlatch-runner with [worker] or [reviewer] and run the \
                          command again: see docs/guides/runs.md";

/// Where the parties, checks and hosts of a brief come from.
#[derive(Clone, Copy)]
pub(super) enum TermDefaults<'a> {
    /// From the constitution, and from the services that ask for work now.
    Announced { rules: &'a InForce, crew: &'a [v1::CrewMember] },
    /// From the steps of a mission that is already proposed. A renewal or a repeated command uses this, because
    /// different services may be running by then.
    Proposed(&'a [Contract]),
}

impl<'a> TermDefaults<'a> {
    /// The proposed step that corresponds to the file's next step. `earlier` has the file's steps so far. The proposed
    /// steps are sorted by phase, so the steps are matched by their position within `phase`. `None` for `Announced`.
    fn proposed(self, phase: StepPhase, earlier: &[Contract]) -> Option<&'a Contract> {
        let TermDefaults::Proposed(steps) = self else {
            return None;
        };
        let has_phase = |it: &&Contract| it.phase == phase;
        steps.iter().filter(has_phase).nth(earlier.iter().filter(has_phase).count())
    }
}

/// The services that can work in one repository.
struct AvailableServices<'a> {
    rules: &'a InForce,
    members: &'a [v1::CrewMember],
    repository: &'a Name,
}

struct ChosenPanel {
    members: Vec<SubjectId>,
    chair: SubjectId,
    hosts: Vec<Name>,
}

impl StepFile {
    /// Adds task and terms to the step's contract. `cost` is the default for one attempt, and `earlier` are the steps
    /// before it in the file.
    pub(super) fn with_terms(
        &self,
        mut contract: Contract,
        cost: u64,
        defaults: TermDefaults<'_>,
        earlier: &[Contract],
    ) -> Result<Contract, Failure> {
        self.check_keys(contract.method)?;
        self.check_roles()?;
        contract.task = self.task(&contract)?;
        let work = self.work.as_ref().map(|_| self.named_work(&contract, cost));
        let mut work = work.transpose()?;
        let members =
            self.panel.iter().flatten().map(|seat| seat.name.as_deref().map(|it| name("panel", it)).transpose());
        let members: Vec<Option<SubjectId>> = members.collect::<Result<_, _>>()?;
        let chair: Option<SubjectId> = self.chair.as_deref().map(|it| name("chair", it)).transpose()?;
        let repository = &contract.place;
        // This also completes `work`.
        let panel = match defaults {
            TermDefaults::Announced { rules, crew } => {
                let services = AvailableServices { rules, members: crew, repository };
                if let Some(work) = &mut work {
                    services.complete_work(work, &self.needs_of(SeatRole::Reviewer)?)?;
                }
                self.panel.as_ref().map(|_| services.choose_panel(self, &members, chair.as_slice())).transpose()?
            }
            TermDefaults::Proposed(_) => {
                let proposed = self.same_terms(defaults.proposed(contract.phase, earlier))?;
                work = match (work, proposed.work) {
                    (Some(named), Some(proposed)) => Some(completed_from(named, *proposed)),
                    _ => None,
                };
                proposed.panel.map(|panel| {
                    let members = members.into_iter().zip(panel.members).map(|(named, seated)| named.unwrap_or(seated));
                    ChosenPanel { members: members.collect(), chair: chair.unwrap_or(panel.chair), hosts: panel.hosts }
                })
            }
        };
        let panel = panel.map(|ChosenPanel { members, chair, hosts }| PanelTerms {
            members,
            chair,
            time_limit_seconds: self.time_limit.unwrap_or(TIME_LIMIT_SECONDS),
            hosts,
            repository: repository.clone(),
        });
        contract.terms = StepTerms {
            work: work.map(Box::new),
            panel: panel.map(Box::new),
            deadline_seconds: self.deadline,
            ..StepTerms::default()
        };
        self.add_seats(&mut contract.terms, defaults, defaults.proposed(contract.phase, earlier))?;
        self.add_access(&mut contract.terms, defaults, defaults.proposed(contract.phase, earlier))?;
        Ok(contract)
    }

    fn task(&self, contract: &Contract) -> Result<Option<LongText>, Failure> {
        match (&self.work, &self.panel) {
            (Some(work), _) => text("work", work).map(Some),
            (None, Some(_)) => text("ask", self.ask.as_deref().unwrap_or(contract.claim.as_str())).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// The terms of the proposed step. Refuses a file that adds or removes its work or its panel.
    fn same_terms(&self, proposed: Option<&Contract>) -> Result<StepTerms, Failure> {
        let terms = proposed.map(|it| it.terms.clone()).unwrap_or_default();
        if self.work.is_some() == terms.work.is_some()
            && self.panel.as_ref().map(Vec::len) == terms.panel.as_ref().map(|it| it.members.len())
        {
            return Ok(terms);
        }
        let text = "work or panel is not as proposed, and --renew changes only the readiness";
        Err(Failure::usage(text).hint("propose a mission that supersedes it"))
    }

    /// Refuses a key that would have no effect.
    fn check_keys(&self, method: ProofMethod) -> Result<(), Failure> {
        let work = self.work.is_some();
        let panel = self.panel.is_some();
        // Each row has: the key, whether the step sets the key, the key's precondition in words, and whether the step
        // meets that precondition.
        let keys = [
            ("work", work, "land, or no method", method == ProofMethod::Landing),
            ("workers", !self.workers.is_empty(), "work", work),
            ("reviewers", !self.reviewers.is_empty(), "work", work),
            ("setup", self.setup.is_some(), "work", work),
            ("paths", self.paths.is_some(), "work", work),
            ("attempts", self.attempts.is_some(), "work", work),
            ("cost", self.cost.is_some(), "work", work),
            ("time_limit", self.time_limit.is_some(), "work or panel", work || panel),
            ("hosts", !self.hosts.is_empty(), "work or panel", work || panel),
            ("fetch_tools", self.fetch_tools, "work or panel", work || panel),
            ("chair", self.chair.is_some(), "panel", panel),
            ("ask", self.ask.is_some(), "panel and no work", panel && !work),
        ];
        match keys.iter().find(|(_, is_given, _, fits)| *is_given && !fits) {
            Some((key, _, other, _)) => {
                Err(Failure::usage(format!("{key} is only for a step with {other}")).hint("see docs/guides/runs.md"))
            }
            None => Ok(()),
        }
    }

    /// The terms without their checks and hosts, and with only the parties that the file names.
    fn named_work(&self, contract: &Contract, cost: u64) -> Result<WorkTerms, Failure> {
        Ok(WorkTerms {
            branch: GitRef { repository: contract.place.clone(), reference: contract.target.clone() },
            workers: subjects("workers", &self.workers)?,
            reviewers: subjects("reviewers", &self.reviewers)?,
            checks: Vec::new(),
            paths: patterns(self.paths.as_deref().unwrap_or(&["**".to_owned()]))?,
            attempts: self.attempts.unwrap_or(ATTEMPTS),
            cost: self.cost.unwrap_or(cost),
            time_limit_seconds: self.time_limit.unwrap_or(TIME_LIMIT_SECONDS),
            capabilities: self.needs_of(SeatRole::Worker)?,
            hosts: Vec::new(),
        })
    }
}

/// Completes the terms from the file (`named`) with the checks and hosts of the `proposed` step. Workers and reviewers
/// also come from that step, unless the file names them.
fn completed_from(named: WorkTerms, proposed: WorkTerms) -> WorkTerms {
    let either = |named: Vec<SubjectId>, proposed| if named.is_empty() { proposed } else { named };
    WorkTerms {
        workers: either(named.workers, proposed.workers),
        reviewers: either(named.reviewers, proposed.reviewers),
        checks: proposed.checks,
        hosts: proposed.hosts,
        ..named
    }
}

/// Parses the names of subjects. The list is not sorted, because fallbacks take over in this order.
fn subjects(key: &str, values: &[String]) -> Result<Vec<SubjectId>, Failure> {
    values.iter().map(|it| name(key, it)).collect()
}

/// Patterns of paths. A path may begin with `./`, and a folder may end with a slash.
pub(super) fn patterns(paths: &[String]) -> Result<Vec<Text>, Failure> {
    paths.iter().map(|it| text("paths", plain_pattern(it))).collect()
}

/// The hosts that the programs of a step may reach.
pub(super) fn hosts(contract: &Contract) -> impl Iterator<Item = &Name> {
    let of_work = contract.terms.work.iter().flat_map(|it| &it.hosts);
    of_work.chain(contract.terms.panel.iter().flat_map(|it| &it.hosts)).chain(&contract.terms.access.hosts)
}

/// The person behind a subject.
pub(crate) fn person_of<'a>(rules: &'a InForce, subject: &'a SubjectId) -> &'a SubjectId {
    let identity = rules.subjects.iter().find(|it| it.subject_id == *subject);
    identity.map_or(subject, ClientIdentity::person)
}

pub(crate) struct ChosenReviewers {
    pub(crate) reviewers: Vec<SubjectId>,
    /// The hosts of their providers.
    pub(crate) hosts: Vec<Name>,
}

/// The named reviewers of a release, or else the ready ones, ascending.
pub(crate) fn choose_reviewers(
    rules: &InForce,
    members: &[v1::CrewMember],
    repository: &Name,
    named: &[SubjectId],
) -> Result<ChosenReviewers, Failure> {
    let services = AvailableServices { rules, members, repository };
    let chosen = services.choose(REVIEWER, named, |id| services.why_unsuitable(id, &[REVIEWER], &[]));
    let mut reviewers = chosen.map_err(|failure| {
        failure.hint("start redlatch-runner with [reviewer], or set `reviewers` and `hosts` in the brief")
    })?;
    reviewers.sort();
    let hosts = services.hosts(reviewers.iter())?;
    Ok(ChosenReviewers { reviewers, hosts })
}

impl AvailableServices<'_> {
    /// Completes the terms from a file: adds the checks and hosts, and checks or chooses the workers and reviewers.
    fn complete_work(&self, work: &mut WorkTerms, reviewer_needs: &[Name]) -> Result<(), Failure> {
        work.checks = self.rules.constitution.checks_of(&work.branch).map(|it| it.name.clone()).collect();
        if work.checks.is_empty() {
            let cause =
                format!("work needs a named check, and {} in {} has none", work.branch.reference, self.repository);
            return Err(because(Refusal::CheckMissing, &cause)
                .hint("persons add one with redlatch propose check: see docs/guides/checks.md"));
        }
        work.workers =
            self.choose(WORKER, &work.workers, |id| self.why_unsuitable(id, &[WORKER], &work.capabilities))?;
        work.reviewers = self.choose(REVIEWER, &work.reviewers, |id| {
            self.why_not_independent(id, &work.workers).or_else(|| self.why_unsuitable(id, &[REVIEWER], reviewer_needs))
        })?;
        work.hosts = self.hosts(work.workers.iter().chain(&work.reviewers))?;
        Ok(())
    }

    /// Members, chair and hosts of the step's panel. `members` has the name for each seat, if the file gives one.
    /// `chair` has the named chair, or is empty. Each seat and the chair get a different service.
    fn choose_panel(
        &self,
        step: &StepFile,
        members: &[Option<SubjectId>],
        chair: &[SubjectId],
    ) -> Result<ChosenPanel, Failure> {
        if !(2..=RUN_PARTIES_MAX).contains(&members.len()) {
            return Err(Failure::usage(BadTerms::Panel.to_string()));
        }
        let why_unsuitable = |id: &SubjectId, needs: &[Name]| self.why_unsuitable(id, &[WORKER, REVIEWER], needs);
        let candidates = |chair: &[SubjectId]| -> Result<Vec<_>, Failure> {
            let seats = step.panel.iter().flatten().zip(members).map(|(seat, named)| {
                let needs = [step.needs_of(SeatRole::Member)?, names("needs", &seat.needs)?].concat();
                self.choose("panel member", named.as_slice(), |id| {
                    why_unsuitable(id, &needs).or(self.why_not_independent(id, chair))
                })
            });
            seats.collect()
        };
        // Try without a chair first, so that a seat that no service fits gives its own, more exact error.
        candidates(&[])?;
        let named = Vec::from_iter(members.iter().flatten().cloned());
        let needs = step.needs_of(SeatRole::Chair)?;
        let mut chairs = self
            .choose("chair", chair, |id| self.why_not_independent(id, &named).or_else(|| why_unsuitable(id, &needs)))?;
        // Prefer a reviewer to a worker as the chair.
        chairs.sort_by_key(|chair| self.why_unsuitable(chair, &[REVIEWER], &[]).is_some());
        let seated = chairs.into_iter().find_map(|chair| {
            let candidates = candidates(std::slice::from_ref(&chair)).ok()?;
            let members = seats::assign(&candidates, Vec::new())?;
            Some((members, chair))
        });
        let (members, chair) = seated.ok_or_else(|| {
            Failure::usage("too few services fit the panel: each seat and the chair need a different one")
                .hint(START_HINT)
        })?;
        let hosts = self.hosts(members.iter().chain([&chair]))?;
        Ok(ChosenPanel { members, chair, hosts })
    }

    /// Returns the `named` subjects if there are any, and otherwise the services that are ready and suitable. The
    /// result is never empty. `role` is only for error messages.
    fn choose(
        &self,
        role: &str,
        named: &[SubjectId],
        why_unsuitable: impl Fn(&SubjectId) -> Option<String>,
    ) -> Result<Vec<SubjectId>, Failure> {
        let refuse = |text: String| Failure::usage(text).hint(START_HINT);
        if let Some((id, fault)) = named.iter().find_map(|id| Some((id, why_unsuitable(id)?))) {
            return Err(refuse(format!("{id} cannot be a {role}: it {fault}")));
        } else if !named.is_empty() {
            return Ok(named.to_vec());
        }
        let mut chosen = Vec::new();
        let mut text = format!("no {role} is available for {}", self.repository);
        for id in self.members.iter().filter_map(|it| it.name.parse::<SubjectId>().ok()) {
            let unready = self.announcement(&id).filter(|it| !it.unready.is_empty());
            match why_unsuitable(&id)
                .or(unready.map(|announcement| format!("is not ready: {}", Text::lossy(&announcement.unready))))
            {
                Some(fault) => text += &format!("; {id} {fault}"),
                None => chosen.push(id),
            }
        }
        chosen.truncate(RUN_PARTIES_MAX);
        if chosen.is_empty() { Err(refuse(text)) } else { Ok(chosen) }
    }

    /// Why a subject is unsuitable, as the end of a sentence. `None` if it is an enrolled agent of the repository that
    /// has announced one of the `roles`, and all capabilities in `needs`.
    fn why_unsuitable(&self, id: &SubjectId, roles: &[&str], needs: &[Name]) -> Option<String> {
        let mut agents = self
            .rules
            .subjects
            .iter()
            .filter(|subject| subject.actor_kind == ActorKind::Agent && subject.revoked_at.is_none());
        if !agents.any(|agent| agent.subject_id == *id && agent.scopes.contains(self.repository)) {
            return Some(format!("is no enrolled agent of {}", self.repository));
        }
        let Some(announced) = self.announcement(id) else {
            return Some("does not ask for work, so the hosts of its provider are unknown".to_owned());
        };
        if !roles.contains(&announced.role.as_str()) {
            return Some("has another role".to_owned());
        }
        let missing = join(needs.iter().filter(|need| !announced.capabilities.contains(&need.to_string())));
        (!missing.is_empty()).then(|| format!("lacks the capability {missing}"))
    }

    /// Why `judge` is not independent of the authors. `None` if it is.
    fn why_not_independent(&self, judge: &SubjectId, authors: &[SubjectId]) -> Option<String> {
        let person = person_of(self.rules, judge);
        let author = authors.iter().find(|author| person_of(self.rules, author) == person)?;
        Some(if author == judge {
            "would judge its own work".to_owned()
        } else {
            format!("would judge its own work, because {author} also acts for {person}")
        })
    }

    fn announcement(&self, id: &SubjectId) -> Option<&v1::Announcement> {
        self.members.iter().find(|it| it.name == id.as_str())?.announcement.as_ref()
    }

    fn hosts<'a>(&self, parties: impl Iterator<Item = &'a SubjectId>) -> Result<Vec<Name>, Failure> {
        let hosts = parties.filter_map(|it| self.announcement(it)).flat_map(|it| it.hosts.clone());
        names("the hosts of the providers", &Vec::from_iter(hosts))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use redlatch_kit::id;
    use redlatch_types::records::{CheckRule, MissionBrief};

    use super::super::brief::tests::{brief_with, subject};
    use super::*;

    /// An organism with a check, and its services in the order of their priority.
    pub(in crate::work::mission) fn organism() -> (InForce, Vec<v1::CrewMember>) {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.constitution.checks = vec![CheckRule {
            repository: id("demo"),
            name: id("test"),
            ref_prefixes: vec![Text::lossy("refs/heads/main")],
            command: Text::lossy("make test"),
            time_limit_seconds: 60,
            runners: vec![id("runner")],
            defining_paths: Vec::new(),
            options: redlatch_types::records::CheckOptions::NONE,
            terms: redlatch_types::records::CheckTerms::default(),
        }];
        let services = [
            ("zed", WORKER, ""),
            ("ada", WORKER, ""),
            ("ill", WORKER, "no key"),
            ("rev", REVIEWER, ""),
            ("far", WORKER, ""),
        ];
        rules.subjects.extend(services[..4].iter().map(|it| subject(it.0, ActorKind::Agent)));
        let members = services.map(|(name, role, unready)| v1::CrewMember {
            name: name.to_owned(),
            announcement: Some(v1::Announcement {
                role: role.to_owned(),
                capabilities: vec![format!("skill-{name}")],
                hosts: vec![format!("{name}.example")],
                unready: unready.to_owned(),
                ..v1::Announcement::default()
            }),
        });
        (rules, members.into())
    }

    fn parsed(keys: &str, defaults: TermDefaults<'_>) -> Result<MissionBrief, Failure> {
        brief_with(&format!("goal = 'a parser'\nbudget = 52\n[[steps]]\nwork = 'repair it'\n{keys}"), defaults)
    }

    /// A brief whose first step has work, and these further keys.
    pub(in crate::work::mission) fn brief(keys: &str) -> MissionBrief {
        let (rules, crew) = organism();
        parsed(keys, TermDefaults::Announced { rules: &rules, crew: &crew }).expect("complete")
    }

    #[test]
    fn work_alone_is_enough() {
        let work = |keys| brief(keys).steps.remove(0).terms.work.expect("work");
        let plain = work("");
        let lists = [join(&plain.workers), join(&plain.reviewers), join(&plain.checks), join(&plain.paths)];
        assert_eq!(lists, ["zed, ada", "rev", "test", "**"]);
        assert_eq!((plain.attempts, plain.cost), (5, 10));
        assert_eq!(join(&brief("").places), "ada.example, demo, rev.example, zed.example");
        assert_eq!(join(&work("needs = ['skill-ada']").hosts), "ada.example, rev.example");
        assert_eq!(join(&work("workers = ['ill', 'ada']").workers), "ill, ada");
        assert_eq!(work("[[steps]]\nwork = 'more'\nattempts = 8").cost, 4);
    }

    #[test]
    fn refuses_terms_under_which_no_run_could_succeed() {
        let (mut rules, crew) = organism();
        for (keys, cause) in [
            ("land = 'other'", "work needs a named check"),
            ("needs = ['rust']", "zed lacks the capability rust"),
            ("needs = ['skill-ill']", "ill is not ready: no key"),
            ("reviewers = ['zed']", "its own work"),
            ("workers = ['far']", "no enrolled agent of demo"),
            ("workers = ['agent']", "does not ask for work"),
            ("panel = ['zed', 'ada', 'rev']", "no chair"),
            ("panel = []", "a panel needs 2"),
            ("paths = []", "paths must be"),
            ("attempts = 0", "attempts must be"),
            ("command = 'ls'", "work is only for"),
            ("chair = 'rev'", "chair is only for"),
        ] {
            let text = parsed(keys, TermDefaults::Announced { rules: &rules, crew: &crew }).expect_err(keys).text;
            assert!(text.starts_with("step 1: ") && text.contains(cause), "{text}");
        }
        rules.subjects.iter_mut().for_each(|it| it.person = Some(id("deputy")));
        let text = parsed("", TermDefaults::Announced { rules: &rules, crew: &crew }).expect_err("one person").text;
        assert!(text.contains("no reviewer") && text.contains("also acts for deputy"), "{text}");
    }

    #[test]
    fn a_renewal_keeps_the_proposed_parties() {
        let keys = "panel = ['zed', 'ada']\n[[steps]]\nphase = 'readiness'\ncommand = 'ls'";
        let proposed = brief(keys);
        let renewed = |keys: &str| parsed(keys, TermDefaults::Proposed(&proposed.steps));
        assert_eq!(renewed(keys).expect("the same"), proposed);
        assert_ne!(renewed(&format!("workers = ['ada']\n{keys}")).expect("complete"), proposed);
        assert!(renewed("").is_err(), "the panel is missing");
    }
}
