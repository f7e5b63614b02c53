//! Faults of ballots, signatures and the verifiers' keys, with the tests that cover them.

use super::Case;

const HOSTILE: &str = "tolerates_one_hostile_verifier_and_gives_a_hostile_coordinator_no_share";

pub(super) const QUORUM: [Case; 11] = [
    (
        "a vote is visible before the ballot is sealed",
        &[
            ("a seal does not reveal the verdict", "a_sealed_answer_does_not_reveal_the_verdict"),
            ("a copied seal is refused", "a_copied_seal_is_refused_by_coordinator_and_verifier"),
            (
                "a verifier opens one sheet only, and only with its own seal in it",
                "a_verifier_opens_one_sheet_and_only_with_its_own_seal_in_it",
            ),
            ("logs and metrics do not reveal an unopened vote", "counts_a_verdict_only_after_its_vote_was_opened"),
            ("the findings of an unopened vote stay private", "keeps_findings_secret_until_the_vote_is_opened"),
            ("every role is tested at every call", "each_call_accepts_only_its_own_role"),
            ("a verifier's credentials do not show the votes of others", HOSTILE),
        ],
    ),
    (
        "a signing nonce is used twice after a crash",
        &[
            ("the verifier is killed at every step", "a_nonce_is_lost_after_a_crash_before_or_after_its_share"),
            ("every order of events", "no_schedule_reuses_a_nonce"),
            ("a thousand ballots over the service", "crashes_in_a_thousand_ballots_never_reuse_a_nonce"),
            ("nonces cannot be copied or printed", "nonces_and_shares_can_neither_be_copied_nor_printed"),
        ],
    ),
    (
        "the state of a signer goes back in time",
        &[
            ("every way in which a store may start", "the_start_table"),
            ("an older disk", "a_verifier_stops_after_its_disk_was_rolled_back"),
            ("two copies of one machine", "copies_of_one_verifier_draw_different_nonces_for_different_requests"),
        ],
    ),
    (
        "verifiers sign whatever the coordinator sends",
        &[
            ("every possible change of a signing package", "an_altered_package_gets_no_share_and_uses_up_the_nonce"),
            ("the same attack over the service", HOSTILE),
            ("no share without the verifier's own APPROVE", "no_schedule_releases_a_share_without_an_approval"),
            (
                "the journal rebuilds the decision from the votes",
                "the_decision_must_be_the_one_that_follows_from_the_votes",
            ),
        ],
    ),
    (
        "a key ceremony ends for some members only",
        &[
            ("members receive different first rounds", "different_round_1_messages_end_the_ceremony"),
            ("a member sends an invalid secret share", "the_recipient_names_the_sender_of_a_bad_share"),
            (
                "a share is usable only after its key is in the journal",
                "a_share_cannot_sign_before_the_journal_activates_its_key",
            ),
            ("the key needs four equal confirmations", "the_quorum_key_needs_four_equal_confirmations"),
        ],
    ),
    (
        "a stranger claims a member's index",
        &[
            ("only the pinned key speaks for an index", "refuses_a_round_1_message_that_its_member_did_not_sign"),
            ("a package of another ceremony is replayed", "a_message_of_another_ceremony_does_not_block_the_valid_one"),
            ("a proof of possession is copied", "refuses_a_copied_proof_of_possession"),
        ],
    ),
    (
        "the caller chooses the parameters",
        &[
            ("threshold and members", "no_message_can_change_threshold_or_members"),
            ("the signing subset", "refuses_to_sign_for_a_group_that_is_not_three_of_four"),
            ("key epochs", "never_uses_a_key_epoch_twice"),
        ],
    ),
    (
        "shares of different groups or epochs are combined",
        &[
            ("every field of a share's header", "refuses_altered_share_bytes_and_shares_of_others"),
            ("a stored share is altered or moved", "refuses_an_altered_or_moved_share"),
        ],
    ),
    (
        "one key counts several times",
        &[
            ("in the roster", "refuses_an_invalid_roster"),
            ("in a decision", "counts_a_repeated_vote_once"),
            ("in a trust policy", "k_keys_never_count_for_more_than_k"),
        ],
    ),
    (
        "a public key accepts every signature",
        &[
            ("keys of small order", "small_order_keys_verify_nothing"),
            ("a key of small order in the roster", "a_small_order_key_in_the_roster_is_refused"),
        ],
    ),
    (
        "two implementations disagree about a signature",
        &[
            (
                "test vectors that other implementations have judged",
                "what_is_accepted_here_is_accepted_by_every_other_verifier",
            ),
            ("signatures of the group's library", "the_journal_accepts_every_signature_that_the_library_accepts"),
        ],
    ),
];
