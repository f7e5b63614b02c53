//! All limits of the journal, and the feature levels at which its rules change.
//!
//! Times are milliseconds of state time, the journal's own clock. Sizes are bytes. A constitution
//! may only lower these limits.
//!
//! The comment of a constant that ends in `_MAX` says what is counted, and the constant is the most that is allowed.

/// Characters of a name.
pub const NAME_LEN_MAX: usize = 64;

/// Commands in one Raft entry.
pub const BATCH_COMMANDS_MAX: usize = 512;
/// Bytes of the commands in one Raft entry.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of one command.
pub const COMMAND_BYTES_MAX: usize = 256 * 1024;

/// How far ahead of state time a client command may expire.
pub const COMMAND_EXPIRY_AHEAD_MS_MAX: u64 = 24 * HOUR_MS;
/// Lifetime of a frozen intent.
pub const INTENT_TTL_MS_MAX: u64 = 30 * 24 * HOUR_MS;
/// Lifetime of a sentinel verdict.
pub const VERDICT_TTL_MS_MAX: u64 = 10 * MINUTE_MS;
/// The longest time for which a ballot waits for a verifier's evaluators. The sentinel's verdict must stay valid for
/// longer.
pub const EVALUATION_MS_MAX: u64 = 5 * MINUTE_MS;
/// Lifetime of an issued capability.
pub const CAPABILITY_TTL_MS: u64 = 10 * MINUTE_MS;
/// Lifetime of a PREPARED transaction without a marker.
pub const PREPARE_TTL_MS: u64 = 2 * MINUTE_MS;
/// Lifetime of a challenge to a person.
pub const CHALLENGE_TTL_MS: u64 = HOUR_MS;
/// Open challenges to one person about one intent. From [`APPROVAL_LEVEL`] on there is only one.
pub const CHALLENGES_PER_INTENT_MAX: usize = 16;
/// Approvals that the journal records for one intent. Declines have the same limit.
pub const APPROVALS_PER_INTENT_MAX: usize = 16;
// A replay checks all recorded approvals of a decision as one command, and a command may have at most
// `CHALLENGES_PER_INTENT_MAX` approvals.
const _: () = assert!(APPROVALS_PER_INTENT_MAX <= CHALLENGES_PER_INTENT_MAX);
/// Enrolled keys of persons, including revoked ones.
pub const HUMAN_KEYS_MAX: usize = 4_096;
/// Bytes of a WebAuthn credential id (WebAuthn §5.8.3).
pub const CREDENTIAL_ID_LEN_MAX: usize = 1_023;
/// Bytes of authenticator data, client data or signature in one approval.
pub const ASSERTION_PART_LEN_MAX: usize = 4_096;
/// Relying parties that a constitution lists in addition to its first one.
pub const RELYING_PARTIES_MAX: usize = 16;
/// Origins of one relying party.
pub const ORIGINS_MAX: usize = 16;
/// Clauses of a constitution.
pub const POLICY_CLAUSES_MAX: usize = 256;
/// Gate receipts in one policy decision.
pub const POLICY_RECEIPTS_MAX: usize = 64;
/// Resources, gates or runners named in one clause or grant.
pub const SCOPES_MAX: usize = 256;
/// Lifetime of one attempt to carry out a stop.
pub const SAFETY_ATTEMPT_TTL_MS: u64 = 2 * MINUTE_MS;
/// Time between COMMIT and the last moment at which its effect may be claimed.
pub const EFFECT_DEADLINE_MS_MAX: u64 = 24 * HOUR_MS;
/// How long a planned change of the quorum's key waits for open ballots.
pub const KEY_ROTATION_WAIT_MS: u64 = 10 * MINUTE_MS;

// The rules of each released level stay exact, because a replay decides every old leaf again.

/// The feature level of the first release. No organism has a lower one.
pub const FIRST_LEVEL: u64 = 6;
/// From this feature level on, the journal records each approval of a person when it arrives, and a
/// constitution can list several relying parties.
pub const APPROVAL_LEVEL: u64 = 7;
/// From this feature level on, the journal keeps missions.
pub const MISSION_LEVEL: u64 = 8;
/// From this feature level on, persons admit parties, add repositories, and renew and restore
/// grants. They can decide a landing that no grant covers, and a RED can name a repository.
pub const ADMISSION_LEVEL: u64 = 9;
/// From this feature level on, a constitution names checks, the journal records their requests and
/// results, and a mission proves what it delivers.
pub const CHECK_LEVEL: u64 = 9;
/// From this feature level on, a stop covers all work that involves a repository or party in its scope, a rollback
/// voids releases, and the journal keeps heads of protected refs only.
pub const SCOPE_LEVEL: u64 = 10;
/// From this feature level on, the roster can list the builds of gates, effectors, runners and brains.
pub const SERVICE_BUILDS_LEVEL: u64 = 10;
/// From this feature level on, a landing request records the request that it builds on (its parent). Work that was
/// removed or rolled back counts as refused, and an approval stays valid through an outage.
pub const TEAM_LEVEL: u64 = 11;
/// From this feature level on, the root replaces lost verifiers, sentinel and actuator with their TLS keys.
pub const REPLACEMENT_LEVEL: u64 = 11;
/// From this feature level on, an organism can be founded on one server.
pub const ONE_SERVER_LEVEL: u64 = 11;
/// The lowest feature level at which an organism does daily work. Below it, the nodes hold that work until the level is
/// raised. This is not a rule of the journal.
pub const WORK_LEVEL: u64 = 11;
/// From this feature level on, receipts and intents have their notes and their owners as values.
pub const NOTE_LEVEL: u64 = 12;
/// From this feature level on, a stop or revocation covers all that acts for its subject, and a waiting revocation
/// outlives its intent.
pub const STOP_LEVEL: u64 = 12;
/// From this feature level on, persons decide untested and guarded files, and a pass after a failure.
pub const COVERAGE_LEVEL: u64 = 12;
/// From this feature level on, the margin of a recovery stops growing at [`RECOVERY_MARGIN_MAX`].
pub const FIXED_MARGIN_LEVEL: u64 = 12;
/// The most numbers that a recovery must skip for lost leaves that no party has reported. A busy team needs centuries
/// for so many leaves. A margin that grew with the numbers would use them all up within a few dozen recoveries.
pub const RECOVERY_MARGIN_MAX: u64 = 1_000_000_000;
/// The highest feature level of this build. New organisms begin at this level.
pub const LATEST_LEVEL: u64 = NOTE_LEVEL;
/// Lifetime of an admission.
pub const ADMISSION_TTL_MS_MAX: u64 = 3_650 * DAY_MS;
/// Bytes of the public file in an admission.
pub const ENROLMENT_BYTES_MAX: usize = 2_048;
/// Repositories that persons have added.
pub const REPOSITORIES_MAX: usize = 4_096;

/// Named checks of a constitution.
pub const CHECKS_MAX: usize = 256;
/// Named checks of one repository.
pub const CHECKS_PER_REPOSITORY_MAX: usize = 12;
/// Refs, runners or defining paths of one check.
pub const CHECK_LISTED_MAX: usize = 64;
/// Test paths of one check: the usual ones, and its own. Below level 12, a check has at most 64.
pub const CHECK_TEST_PATHS_MAX: usize = 128;
/// Hosts in each of these lists: those of a check's command, those of its setup, and the refused hosts in its result.
pub const CHECK_HOSTS_MAX: usize = 16;
/// Time limit of a check, in seconds.
pub const CHECK_SECONDS_MAX: u64 = 6 * 60 * 60;
/// How long the journal keeps a request for a check, and its result.
pub const CHECK_TTL_MS: u64 = DAY_MS;
/// Requests of one subject that wait for a result.
pub const CHECKS_OPEN_PER_SUBJECT_MAX: usize = 16;
/// Requests and results that the journal keeps for one subject. At the limit, a new request replaces the
/// oldest request that is not waiting for a runner.
pub const CHECKS_KEPT_PER_SUBJECT_MAX: usize = 64;
/// Bytes of a runner's receipt in the journal.
pub const CHECK_RECEIPT_BYTES_MAX: usize = 4_096;
/// Further bytes of that receipt from feature level 11 on, for its list of weakened tests.
pub const CHECK_NOTES_BYTES_MAX: usize = 6_144;
/// Further bytes of that receipt from feature level 12 on, for its untested and its guarded files.
pub const CHECK_COVERAGE_BYTES_MAX: usize = 2_560;
/// Untested files that one receipt lists.
pub const UNTESTED_LISTED_MAX: usize = 16;
/// Tries that persons can allow a check: how often it may run on the same git tree.
pub const CHECK_TRIES_MAX: u8 = 5;
/// Git trees for which the journal remembers a check's tries. It forgets the tree with the oldest try first.
pub const TRIED_TREES_MAX: usize = 1_024;
/// Bytes that each block of the repository may add to a runner's receipt.
pub const BLOCK_SCOPE_BYTES_MAX: usize = 128;
/// Bytes of all blocks of a constitution.
pub const BLOCKS_BYTES_MAX: usize = 64 * 1_024;
/// How often the sentinel sends a test pulse through the actuator into the journal.
pub const PROOF_TEST_EVERY_MS: u64 = MINUTE_MS;
/// Maximum age of the last proof of the stop path. If the proof is older, nothing positive is
/// decided or carried out. In an idle journal only the pulses move state time, so a proof can be
/// two pulses old while everything works.
pub const PROOF_TEST_AGE_MS_MAX: u64 = 5 * MINUTE_MS;

/// If the last tick is older than this, the leader adds a new tick before the next client batch.
pub const TICK_AGE_MS_MAX: u64 = 1_000;
/// Maximum difference between a node's clock and state time. Beyond it the node stops cosigning
/// positive markers.
pub const CLOCK_SKEW_MS_MAX: u64 = 2_000;
/// How long that difference may last before the node reports `clock_unfit`.
pub const CLOCK_UNFIT_AFTER_MS: u64 = 10_000;

/// Live intents of one subject. An intent is live until it is committed, aborted or expired.
pub const INTENTS_OPEN_PER_SUBJECT_MAX: usize = 1_024;
/// Intents that the journal's state holds in total: the live ones, and those that have finished in the last 24 hours.
pub const INTENTS_OPEN_MAX: usize = 65_536;
/// Remembered first outcomes of client commands, for each subject.
pub const IDEMPOTENCY_PER_SUBJECT_MAX: usize = 65_536;
/// Audit events that refused commands may add, for each subject and tick.
pub const AUDITS_PER_SUBJECT_AND_TICK_MAX: u64 = 8;
/// RED entries in one segment.
pub const RED_SEGMENT_LEN_MAX: usize = 256;
/// Remembered REDs that arrived before their predecessors. REDs that contradict the chain have the
/// same limit.
pub const RED_EARLY_MAX: usize = 256;
/// Voting verifiers. The kernel's minimum is the same number.
pub const VERIFIER_SEATS: usize = 4;
/// Verifiers whose shares make one signature of the group.
pub const GROUP_SIGNERS: usize = 3;
/// Fewest failure domains of a decision, unless the organism runs on one server.
pub const FAILURE_DOMAINS_MIN: u64 = 3;
/// Nodes of a roster, voters and learners.
pub const NODES_MAX: usize = 9;
/// Minimum number of voters in a roster.
pub const VOTERS_MIN: usize = 3;
/// Maximum number of voters in a roster.
pub const VOTERS_MAX: usize = 7;
/// Enrolled subjects, including revoked ones.
pub const SUBJECTS_MAX: usize = 4_096;
/// Resources whose head the journal keeps.
pub const RESOURCES_MAX: usize = 65_536;
/// How long the journal's state keeps a finished transaction. During this time a later RED can undo its
/// effect by the plan that the intent binds. Afterwards a RED about it stops everything.
pub const COMPENSATION_WINDOW_MS: u64 = 24 * HOUR_MS;
/// Grants of an organism.
pub const GRANTS_MAX: usize = 4_096;

/// Missions that have not ended.
pub const MISSIONS_LIVE_MAX: usize = 256;
/// Missions of one proposer that persons have not confirmed yet.
pub const MISSION_DRAFTS_PER_SUBJECT_MAX: usize = 16;
/// Events of one mission. At the limit, the agent can do nothing but end the mission. This keeps the mission short
/// enough for persons to read all of its events.
pub const MISSION_EVENTS_MAX: u64 = 16_384;
/// Steps of one mission.
pub const MISSION_STEPS_MAX: usize = 128;
/// Open branches of one mission.
pub const MISSION_BRANCHES_MAX: usize = 32;
/// Branches of one mission that are open one inside the other.
pub const MISSION_NESTED_BRANCHES_MAX: usize = 8;
/// Repositories and hosts, contacts or verifiers in one list of a mission.
pub const MISSION_LISTED_MAX: usize = 64;
/// Bytes of one command about a mission, with its texts.
pub const MISSION_BYTES_MAX: usize = 64 * 1_024;
/// From this feature level on, a step can have workers, a panel and a deadline.
pub const RUN_LEVEL: u64 = 9;
/// Workers, reviewers or members of a panel in one step.
pub const RUN_PARTIES_MAX: usize = 8;
/// Runs that a mission may attempt at one position before it calls a founder.
pub const RUN_ATTEMPTS_MAX: u64 = 32;
/// Consecutive failures of one worker after which a fallback worker takes over.
pub const RUN_FAILURES_MAX: u64 = 2;
/// Earlier reports and findings in a packet.
pub const RUN_FINDINGS_MAX: usize = 12;
/// Extra time for each phase of a run or panel, beyond the time limits of its programs, in seconds.
pub const RUN_GRACE_SECONDS: u64 = 10 * 60;
/// How long an approved commit waits for its landing, in seconds.
pub const RUN_MERGE_WAIT_SECONDS: u64 = 4 * 24 * 60 * 60;
/// Bytes that the leader keeps from the end of a running program's log.
pub const RUN_LIVE_LOG_BYTES_MAX: usize = 16 * 1_024;

/// Leaves between two StateRoot leaves.
pub const STATE_ROOT_EVERY_LEAVES: u64 = 4_096;
/// Bytes of a signed tree head. Witnesses cosign no larger one, because the sentinel accepts no
/// larger one as evidence in an alarm.
pub const HEAD_BYTES_MAX: usize = 32 * 1_024;
/// Hashes of a proof (tlog-proof, RFC 9162).
pub const PROOF_HASHES_MAX: usize = 63;

/// One minute.
pub const MINUTE_MS: u64 = 60_000;
/// One hour.
pub const HOUR_MS: u64 = 60 * MINUTE_MS;

/// One day.
pub const DAY_MS: u64 = 24 * HOUR_MS;

/// From this feature level on, a constitution can list served paths, and a brain can be a subject.
pub const BRAIN_LEVEL: u64 = 9;
/// Served paths of one repository.
pub const SERVED_PATHS_MAX: usize = 64;
/// Bytes of the served paths of all repositories.
pub const SERVED_BYTES_MAX: usize = 32 * 1_024;

/// Bytes of all rules about owners together.
pub const OWNER_RULES_BYTES_MAX: usize = 32 * 1_024;
/// Different groups of owners, counted for each realm. An intent has one note for each group that it needs.
pub const OWNER_GROUPS_MAX: usize = 64;
/// Bytes of the text that names one group of owners. A note must have room for it.
pub const OWNERS_TEXT_BYTES_MAX: usize = 280;

/// The feature level of protected refs, relays and the adoption of a head.
pub const FORGE_LEVEL: u64 = 9;

/// The feature level from which agents can ask effectors for guarded calls.
pub const CALL_LEVEL: u64 = 9;
/// Most arguments of one call, and most input files.
pub const CALL_PARAMETERS_MAX: usize = 32;
/// Most bytes of all input files of one call.
pub const CALL_INPUT_BYTES_MAX: u64 = 64 << 20;
/// Longest time for which the journal refuses to repeat a call that has succeeded.
pub const CALL_MEMORY_SECONDS_MAX: u64 = 366 * 24 * 60 * 60;
/// Most calls that the journal remembers at one time in order to refuse their repeats.
pub const CALLS_REMEMBERED_MAX: usize = 65_536;
/// Most moved refs in the report of a gate.
pub const MOVED_REFS_MAX: usize = 32;

/// From this feature level on, a constitution can have an evidence rule, a mission can be a release, and a roster can
/// list builds.
pub const EVIDENCE_LEVEL: u64 = 9;
/// From this feature level on, the kernel can require the evidence rule.
pub const FOUNDED_RULE_LEVEL: u64 = 10;
/// Most cases that are used to compute the bound of an error rate. Further cases do not lower the bound.
pub const CASES_MAX: u64 = 10_000_000;
/// How many of an agent's latest actions are examined for a demotion. If twice the evidence rule's `cases_min` is more,
/// that number applies.
pub const RECENT_ACTIONS: u64 = 200;
/// Longest duration that an evidence rule can state, in seconds.
pub const EVIDENCE_SECONDS_MAX: u64 = 28 * 24 * 60 * 60;
/// Cohorts (groups of cases that are measured together) with an unexpired measurement, or an unexpired request for one.
pub const MEASUREMENTS_MAX: usize = 1_024;
/// Parts of one cohort: the number of its action classes, multiplied by the number of its sets of resources.
pub const COHORT_PARTS_MAX: usize = 16;
/// Sealed verdicts of one reviewer that it has not revealed yet.
pub const SEALS_PER_REVIEWER_MAX: usize = 256;
/// How long a reviewer can still reveal a sealed verdict after its intent has expired.
pub const SEAL_TTL_MS: u64 = 7 * DAY_MS;
/// Releases in an evidence rule. The journal also keeps the latest candidate for at most this many releases.
pub const RELEASES_MAX: usize = 8;
/// Gates or files of one release.
pub const RELEASE_LISTED_MAX: usize = 64;
/// Bytes of the terms of one release.
pub const RELEASE_TERMS_BYTES_MAX: usize = 8 * 1_024;
/// Bytes of all files of one candidate.
pub const RELEASE_BYTES_MAX: u64 = 8 << 30;
/// From this feature level on, runners build releases, gates have metrics, and reviews answer threats.
pub const RELEASE_BUILD_LEVEL: u64 = 10;
/// Threats of one release.
pub const THREATS_MAX: usize = 12;
/// Builds of releases that the journal keeps while their missions are not open yet.
pub const RELEASE_BUILDS_MAX: usize = 32;
/// How long the journal keeps the build of a release whose mission is not open yet. The effector keeps the build's
/// files for the same time.
pub const RELEASE_BUILD_TTL_MS: u64 = 7 * DAY_MS;

/// The feature level of landing requests, and of approvals of changes.
pub const QUEUE_LEVEL: u64 = 10;
/// Open landing requests of all subjects.
pub const REQUESTS_OPEN_MAX: usize = 256;
/// Open landing requests of one subject.
pub const REQUESTS_OPEN_PER_SUBJECT_MAX: usize = 8;
/// Longest life of a landing request.
pub const REQUEST_TTL_MS_MAX: u64 = 7 * DAY_MS;
/// Mapped forge accounts of one repository.
pub const FORGE_ACCOUNTS_MAX: usize = 256;
/// Approvals on the forge that a repository can demand.
pub const FORGE_APPROVALS_MAX: u32 = 10;
/// Intents of one landing request.
pub const REQUEST_INTENTS_MAX: u32 = 64;
/// How often a landing request begins again after a failed push. Each COMMIT counts against the agent's budget.
pub const REQUEST_PUSH_RETRIES_MAX: u32 = 3;
/// Reasons and comments with which one party ends a landing request.
pub const REQUEST_REMARKS_MAX: usize = 32;
/// Entries in the queue of one ref that are built ahead, each on top of the previous one.
pub const QUEUE_AHEAD_MAX: usize = 16;
/// Changed lines that one landing can list.
pub const CHANGED_LINES_MAX: usize = 8_192;
/// Changed files that one landing can list.
pub const CHANGED_FILES_MAX: usize = 2_048;
/// Changed files of a landing request. Not even persons can land more at once.
pub const LANDING_FILES_MAX: u64 = 100_000;
/// Changed folders that a verifier compares, including the top folder.
pub const COMPARED_FOLDERS_MAX: u64 = 16_384;
/// Levels of folders that a verifier compares.
pub const COMPARED_DEPTH_MAX: usize = 128;
/// Bytes of a changed path that a verifier compares.
pub const COMPARED_PATH_BYTES_MAX: usize = 4_096;
/// Bytes of the changed files of a landing request.
pub const LANDING_BYTES_MAX: u64 = 1 << 30;
/// How long after COMMIT a gate may claim the landing of a request.
pub const QUEUE_EFFECT_DEADLINE_MS: u64 = HOUR_MS;

/// The feature level from which runners report what programs spend, and which hosts they ask for.
pub const USAGE_LEVEL: u64 = 10;
/// Most contacted hosts in a privacy receipt, and most refused ones.
pub const USAGE_HOSTS_MAX: usize = 128;
/// How often a reviewer, or an agent in a panel, tries to answer one question.
pub const VERDICT_TRIES_MAX: u64 = 5;
/// How often a required worker tries to prove that it is ready, after one confirmation.
pub const READY_TRIES_MAX: u64 = 5;

/// The feature level from which a mission that ends without success also waits for its cleanup, and a note on a mission
/// does not void a person's answer.
pub const CLOSING_LEVEL: u64 = 10;
