//! Generates instances of every encoded type ([`Draw`]). [`encoded`] lists these types.
//!
//! A [`Gen`] makes instances from a seed, or the empty instance: zero, `None`, no elements.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::cast_possible_truncation,
    reason = "tests of several crates share this file, and each uses a part of it"
)]

pub mod encoded;
mod lifted;

use redlatch_types::records::*;
use redlatch_types::*;

/// Generates values: from the state of a seed, or only empty ones.
pub struct Gen(Option<u64>);

impl Gen {
    /// The same seed always gives the same values.
    pub fn new(seed: u64) -> Gen {
        Gen(Some(seed))
    }

    /// Gives only empty values: zero, `None`, the first variant.
    pub fn empty() -> Gen {
        Gen(None)
    }

    /// A value of any type.
    pub fn draw<T: Draw>(&mut self) -> T {
        T::draw(self)
    }

    /// The next number (splitmix64). An empty generator gives 0.
    fn next(&mut self) -> u64 {
        let Some(state) = &mut self.0 else { return 0 };
        *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (*state ^ (*state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `n`.
    fn below(&mut self, n: usize) -> usize {
        usize::try_from(self.next() % n as u64).unwrap()
    }

    /// A field or element. The macros need `_name` only to repeat once for each field.
    fn part<T: Draw>(&mut self, _name: &str) -> T {
        T::draw(self)
    }
}

/// A type whose instances can be generated.
pub trait Draw: Sized {
    /// The next instance.
    fn draw(g: &mut Gen) -> Self;
}

impl Draw for bool {
    fn draw(g: &mut Gen) -> bool {
        g.next() & 1 == 1
    }
}

/// Every second number is at a boundary of its CBOR encoding.
impl Draw for u64 {
    fn draw(g: &mut Gen) -> u64 {
        const EDGES: [u64; 10] = [0, 1, 23, 24, 255, 256, 65_535, 65_536, 0xffff_ffff, u64::MAX];
        match g.below(2) {
            0 => EDGES[g.below(EDGES.len())],
            _ => g.next(),
        }
    }
}

macro_rules! narrow {
    ($($ty:ty)*) => {$(
        impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                g.draw::<u64>() as $ty
            }
        }
    )*};
}
narrow! { u8 u16 u32 }

macro_rules! bytes {
    ($($ty:ident $len:literal,)*) => {$(
        impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                let mut bytes = [0; $len];
                bytes.iter_mut().for_each(|b| *b = (g.next() & 0xff) as u8);
                $ty(bytes)
            }
        }
    )*};
}
bytes! { Digest 32, PublicKey 32, Signature 64, }

impl Draw for Bytes {
    fn draw(g: &mut Gen) -> Bytes {
        let len = g.below(40);
        Bytes((0..len).map(|_| (g.next() & 0xff) as u8).collect())
    }
}

impl Draw for Name {
    fn draw(g: &mut Gen) -> Name {
        const LETTERS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz./_-";
        let mut text = String::from(char::from(LETTERS[g.below(36)]));
        for _ in 0..g.below(64) {
            text.push(char::from(LETTERS[g.below(LETTERS.len())]));
        }
        Name::new(&text).unwrap()
    }
}

impl<const MAX: usize> Draw for BoundedText<MAX> {
    fn draw(g: &mut Gen) -> Self {
        const LETTERS: [char; 6] = ['a', ' ', 'ß', '€', '"', '𐍈'];
        let text: String = (0..g.below(40)).map(|_| LETTERS[g.below(6)]).collect();
        Self::new(&text).unwrap()
    }
}

impl Draw for Refusal {
    fn draw(g: &mut Gen) -> Refusal {
        Refusal::ALL[g.below(Refusal::ALL.len())]
    }
}

impl<T: Draw> Draw for Option<T> {
    fn draw(g: &mut Gen) -> Option<T> {
        (g.below(2) == 1).then(|| g.draw())
    }
}

impl<T: Draw> Draw for Vec<T> {
    fn draw(g: &mut Gen) -> Vec<T> {
        (0..g.below(3)).map(|_| g.draw()).collect()
    }
}

impl<T: Draw + Ord> Draw for std::collections::BTreeSet<T> {
    fn draw(g: &mut Gen) -> Self {
        Self::from_iter(Vec::<T>::draw(g))
    }
}

impl<A: Draw, B: Draw> Draw for (A, B) {
    fn draw(g: &mut Gen) -> (A, B) {
        (g.draw(), g.draw())
    }
}

impl<T: Draw> Draw for Box<T> {
    fn draw(g: &mut Gen) -> Box<T> {
        Box::new(g.draw())
    }
}

macro_rules! wrapped {
    ($($ty:ident)*) => {$(
        impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                $ty(g.draw())
            }
        }
    )*};
}
wrapped! {
    OrganismId IntentDigest CapabilityId TransactionId GrantId EventId ResourceId ChallengeId
    HumanKeyId NodeId TickNumber MarkerNumber LatchNumber StopNumber AutonomyEpoch
    ConstitutionEpoch RosterEpoch KeyEpoch OutboxEpoch SubjectId VerifierId FailureDomain
    MissionId MissionNumber
}

/// Whether changed bytes are refused, or are the one encoding of another value.
pub type TellsApart = Box<dyn Fn(&[u8]) -> bool>;

/// An encoded type, with the two functions that test its encoding.
pub struct Type {
    /// Name in the source.
    pub name: &'static str,
    /// Generates an instance, checks that it decodes to the same value, and returns its bytes.
    pub draw: fn(&mut Gen) -> Vec<u8>,
    /// Decodes an instance once, for comparisons with many changed copies.
    pub compare_with: fn(&[u8]) -> TellsApart,
}

impl Type {
    const fn of<T: Draw + Canonical + PartialEq + std::fmt::Debug + 'static>(name: &'static str) -> Type {
        Type {
            name,
            draw: |g| {
                let value: T = g.draw();
                let bytes = value.to_canonical();
                assert_eq!(T::from_canonical(&bytes).as_ref(), Ok(&value));
                bytes
            },
            compare_with: |bytes| -> TellsApart {
                let original = T::from_canonical(bytes);
                Box::new(move |altered: &[u8]| match T::from_canonical(altered) {
                    Ok(other) => other.to_canonical() == altered && original != Ok(other),
                    Err(_) => true,
                })
            },
        }
    }
}

/// The name of a variant, and the function that generates it.
pub type Way<T> = (&'static str, fn(&mut Gen) -> T);

/// An enum whose variants can be generated one by one.
pub trait Ways: Sized {
    /// Every variant.
    fn ways() -> Vec<Way<Self>>;
}
