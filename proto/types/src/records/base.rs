//! Small enumerations and texts that many records use.

use std::fmt;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// Declares an enum without fields. Each value has a number for the canonical bytes and a word for
/// text. Neither ever changes.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $n:literal $variant:ident $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        #[cbor(index_only)]
        pub enum $name {
            $($(#[$vdoc])* #[n($n)] $variant,)*
        }

        impl $name {
            /// All values, in ascending order.
            pub const ALL: &'static [$name] = &[$($name::$variant,)*];

            /// The value's word in text form.
            pub fn word(self) -> &'static str {
                match self { $($name::$variant => $word,)* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.word())
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::records::UnknownWord;

            fn from_str(text: &str) -> Result<$name, Self::Err> {
                let mut all = $name::ALL.iter().copied();
                let found = all.find(|it| it.word() == text);
                found.ok_or_else(|| $crate::records::UnknownWord::among($name::ALL))
            }
        }
    };
}
pub(super) use words;

/// A text is not the word of any value of an enum. Contains the list of valid words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("it must be one of: {0}")]
pub struct UnknownWord(String);

impl UnknownWord {
    pub(super) fn among<T: fmt::Display>(known: &[T]) -> UnknownWord {
        let words: Vec<String> = known.iter().map(ToString::to_string).collect();
        UnknownWord(words.join(", "))
    }
}

words! {
    /// What kind of subject acts.
    ActorKind {
        /// An autonomous agent.
        1 Agent "agent",
        /// A gate or effector. It claims effects and reports their outcome.
        2 Gate "gate",
        /// A runner. It executes the commands of checks and release gates, and signs their results.
        3 Runner "runner",
        /// A person.
        4 Human "human",
        /// An operator of the cluster.
        5 Operator "operator",
        /// The brain's service. It reads the journal, and the journal refuses its commands.
        6 Brain "brain",
    }
}

words! {
    /// Autonomy mode: which authorities may decide.
    Mode {
        /// Every action needs a human decision.
        1 HumanGated "HUMAN_GATED",
        /// A policy or the quorum may decide day-to-day actions.
        2 PolicyAutonomous "POLICY_AUTONOMOUS",
        /// The quorum may decide every action that the constitution allows. The safety kernel's
        /// minimum requirements still hold.
        3 FullAutonomy "FULL_AUTONOMY",
    }
}

words! {
    /// The one authority that decides.
    AuthorityVariant {
        /// Persons.
        1 Human "HUMAN",
        /// The policy in force.
        2 Policy "POLICY",
        /// Three of four independent verifiers.
        3 AgentQuorum "AGENT_QUORUM",
    }
}

words! {
    /// How much a grant permits. A tier belongs to one grant and is never global.
    Tier {
        /// Observe.
        1 A0 "A0",
        /// Propose.
        2 A1 "A1",
        /// Execute.
        3 A2 "A2",
        /// Land autonomously.
        4 A3 "A3",
        /// Govern autonomously.
        5 A4 "A4",
        /// Full autonomy.
        6 A5 "A5",
    }
}

words! {
    /// The class of an action. Grants, policy clauses and REDs refer to actions by their class.
    ActionClass {
        /// Land a candidate on a ref of a repository.
        1 Land "land",
        /// Promote a release.
        2 ReleasePromote "release_promote",
        /// Amend the constitution.
        3 ConstitutionAmend "constitution_amend",
        /// Activate a mode.
        4 ModeActivate "mode_activate",
        /// Change a grant.
        5 GrantChange "grant_change",
        /// Change the roster of nodes.
        6 RosterChange "roster_change",
        /// End the stop of a scope.
        7 ResetFrozen "reset_frozen",
        /// Accept a block: a part of a system's architecture.
        8 BlockRatify "block_ratify",
        /// Retire a block.
        9 BlockArchive "block_archive",
        /// Change who is enrolled.
        10 SubjectChange "subject_change",
        /// Change a person's keys.
        11 KeyChange "key_change",
        /// Replace the voting verifiers.
        12 VerifierSetChange "verifier_set_change",
        /// Any other effect that an enrolled effector makes.
        13 ExternalEffect "external_effect",
        /// Record how an effect ended, if its executor could not determine it.
        14 ResolveEffect "resolve_effect",
    }
}

words! {
    /// The risk of an action. The journal assigns it from its table that classifies all actions.
    RiskClass {
        /// The intent's rollback plan can undo the effect.
        1 Low "low",
        /// The effect can be undone, but something is lost.
        2 Medium "medium",
        /// The effect cannot be undone.
        3 High "high",
    }
}

words! {
    /// What an action changes in the world.
    Effect {
        /// Read.
        1 Read "READ",
        /// Change the graph of a repository's structure.
        2 GraphMutation "GRAPH_MUTATION",
        /// Write a runtime store.
        3 RuntimeStoreWrite "RUNTIME_STORE_WRITE",
        /// Write source files.
        4 SourceFilesystemWrite "SOURCE_FILESYSTEM_WRITE",
        /// Write a coordination record.
        5 CoordinationRecord "COORDINATION_RECORD",
        /// Change a mission's state.
        6 MissionStateWrite "MISSION_STATE_WRITE",
        /// Change something that needs a decision of persons, a policy or the quorum.
        7 SovereignMutation "SOVEREIGN_MUTATION",
        /// Start a process.
        8 ProcessSpawn "PROCESS_SPAWN",
        /// Expose a network surface.
        9 NetworkExpose "NETWORK_EXPOSE",
    }
}

words! {
    /// How a request arrived. The same rules apply to all of them.
    Ingress {
        /// Model Context Protocol.
        1 Mcp "mcp",
        /// HTTP or gRPC.
        2 Rest "rest",
        /// A person's or agent's command line.
        3 Cli "cli",
        /// A hook of another system.
        4 Hook "hook",
        /// A scheduled job.
        5 Job "job",
        /// Recovery after a failure.
        6 Recovery "recovery",
        /// A migration.
        7 Migration "migration",
    }
}

words! {
    /// The label of a decision: which authority accepted the action.
    RatificationLabel {
        /// A human accepted it.
        1 HumanRatified "HUMAN_RATIFIED",
        /// The policy in force authorised it.
        2 PolicyRatified "POLICY_RATIFIED",
        /// The quorum satisfied the constitution.
        3 QuorumRatified "QUORUM_RATIFIED",
    }
}

impl ActionClass {
    /// Whether the action is day-to-day work. All other classes change the organism itself.
    pub fn is_operational(self) -> bool {
        self.is_external()
    }

    /// Whether an executor makes the effect outside the journal, after a claim. All other classes
    /// take effect inside the journal by `Activate`.
    pub fn is_external(self) -> bool {
        matches!(
            self,
            ActionClass::Land
                | ActionClass::ReleasePromote
                | ActionClass::BlockRatify
                | ActionClass::BlockArchive
                | ActionClass::ExternalEffect
        )
    }
}

impl AuthorityVariant {
    /// The label for what this authority ratifies.
    pub fn label(self) -> RatificationLabel {
        match self {
            AuthorityVariant::Human => RatificationLabel::HumanRatified,
            AuthorityVariant::Policy => RatificationLabel::PolicyRatified,
            AuthorityVariant::AgentQuorum => RatificationLabel::QuorumRatified,
        }
    }
}

/// Version of the rule by which this build encodes records as canonical bytes.
pub const CANONICALIZATION_VERSION: u64 = 1;

/// Most bytes of a [`Text`].
pub const TEXT_LEN_MAX: usize = 1_024;

/// Text for people, or a name that another system chose, such as a git ref.
pub type Text = BoundedText<TEXT_LEN_MAX>;

/// A text of a mission, which may be as long as a whole command about a mission. It is stored only in the journal's
/// leaf, and not in the state.
pub type LongText = BoundedText<{ crate::limits::MISSION_BYTES_MAX }>;

/// At most `MAX` bytes of UTF-8. Control characters are not allowed, because they could change what a
/// terminal displays.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct BoundedText<const MAX: usize>(String);

/// The text is too long or has control characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("text must be at most {0} bytes without control characters")]
pub struct NotText(usize);

impl<const MAX: usize> BoundedText<MAX> {
    /// Checks `text` and wraps it.
    ///
    /// # Errors
    /// [`NotText`] if the text is too long or has a control character.
    pub fn new(text: &str) -> Result<Self, NotText> {
        if text.len() <= MAX && !text.chars().any(char::is_control) {
            Ok(Self(text.to_owned()))
        } else {
            Err(NotText(MAX))
        }
    }

    /// Wraps as much of `text` as is allowed. Control characters become spaces, and the end is cut
    /// off if the text is too long.
    pub fn lossy(text: &str) -> Self {
        let mut kept = String::new();
        for c in text.chars().map(|c| if c.is_control() { ' ' } else { c }) {
            if kept.len() + c.len_utf8() > MAX {
                break;
            }
            kept.push(c);
        }
        Self(kept)
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> AsRef<str> for BoundedText<MAX> {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> fmt::Display for BoundedText<MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<C, const MAX: usize> Encode<C> for BoundedText<MAX> {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.str(&self.0)?.ok()
    }
}

impl<'b, C, const MAX: usize> Decode<'b, C> for BoundedText<MAX> {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let at = d.position();
        Self::new(d.str()?).map_err(|_| decode::Error::message("not a text").at(at))
    }
}

pub(super) fn is_false(value: &bool) -> bool {
    !value
}
