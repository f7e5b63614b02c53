//! Planted bugs: a test switches off one check, to prove that another test notices the missing
//! check.
//!
//! ```text
//!   if !signed && !Bug::VoteSignature.planted() { refuse }
//!                      └── released builds: always false, so the check always runs
//!                      └── cfg(any(test, madsim)): true while a guard of `plant()` lives
//! ```
//!
//! [`planted_bugs!`](crate::planted_bugs) declares all bugs that can be planted in one crate. The compiler evaluates
//! `cfg(test)` and `cfg(madsim)`, the simulator's flag, in the declaring crate. So no feature and no dependency can
//! switch off a check in a released binary. The workspace's structure tests also search the built binaries for
//! [`MARK`].

/// A binary contains this text if, and only if, bugs can be planted in it.
pub const MARK: &str = "redlatch: this build can have bugs planted";

/// Declares a crate's planted bugs: `planted_bugs! { /// doc pub enum Bug { /// doc VoteSignature,
/// … } }`.
///
/// Under `cfg(any(test, madsim))` the enum has `ALL`, `name()` and `plant()`. `plant()` returns a
/// guard. While the guard lives, `planted()` is true for that bug on this thread, and for no other
/// bug. In all other builds there is only `planted()`, which is always `false`.
#[macro_export]
macro_rules! planted_bugs {
    ($(#[$outer:meta])* pub enum $name:ident { $($(#[$inner:meta])* $bug:ident),* $(,)? }) => {
        $(#[$outer])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$inner])* $bug),* }

        #[cfg(not(any(test, madsim)))]
        impl $name {
            /// Whether this check is switched off. In released builds it never is.
            #[inline(always)]
            #[allow(dead_code, reason = "a list may be declared before its first check")]
            pub(crate) const fn planted(self) -> bool {
                false
            }
        }

        #[cfg(any(test, madsim))]
        const _: () = {
            ::std::thread_local! {
                static PLANTED: ::std::cell::Cell<Option<$name>> = const { ::std::cell::Cell::new(None) };
            }

            impl $name {
                /// All bugs of this list.
                pub const ALL: &'static [$name] = &[$($name::$bug),*];

                /// The bug's name.
                pub fn name(self) -> &'static str {
                    match self { $($name::$bug => stringify!($bug)),* }
                }

                /// The bug with this name.
                pub fn by_name(name: &str) -> Option<$name> {
                    Self::ALL.iter().copied().find(|bug| bug.name() == name)
                }

                /// Plants the bug on this thread until the guard is dropped.
                ///
                /// # Panics
                /// If another bug is planted already.
                pub fn plant(self) -> impl Drop {
                    struct Guard;
                    impl Drop for Guard {
                        fn drop(&mut self) {
                            PLANTED.with(|planted| planted.set(None));
                        }
                    }
                    // The message of this assertion is what puts `MARK` into the binary.
                    let before = PLANTED.with(|planted| planted.replace(Some(self)));
                    assert!(before.is_none(), "{} beside {before:?}", $crate::planted::MARK);
                    Guard
                }

                /// Whether this check is switched off.
                pub(crate) fn planted(self) -> bool {
                    PLANTED.with(|planted| planted.get() == Some(self))
                }
            }
        };
    };
}

#[cfg(test)]
#[expect(unreachable_pub, reason = "the macro declares a list that a crate may show")]
mod tests {
    planted_bugs! {
        /// For these tests.
        pub enum Bug {
            /// One.
            First,
            /// Another.
            Second,
        }
    }

    #[test]
    fn a_bug_is_planted_only_while_its_guard_lives() {
        assert!(!Bug::First.planted());
        let guard = Bug::First.plant();
        assert!(Bug::First.planted());
        assert!(!Bug::Second.planted());
        drop(guard);
        assert!(!Bug::First.planted());
    }

    #[test]
    fn a_bug_has_a_name() {
        assert_eq!(Bug::ALL, [Bug::First, Bug::Second]);
        assert_eq!(Bug::by_name("Second"), Some(Bug::Second));
        assert_eq!(Bug::by_name("Third"), None);
    }

    #[test]
    fn a_bug_stays_on_its_thread() {
        let _guard = Bug::First.plant();
        let on_other_thread = std::thread::spawn(|| Bug::First.planted());
        assert!(!on_other_thread.join().expect("the thread must not panic"));
    }
}
