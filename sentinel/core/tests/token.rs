//! Tests the outbox of a sentinel whose token fails.

use redlatch_kit::sentinel::{Sentinel, request, subject, writer};
use redlatch_kit::token::Token;
use redlatch_types::records::RedRecord;
use redlatch_types::{Digest, OrganismId, SignatureScope};
use redlatch_watch::outbox::{Outbox, OutboxWriter};

#[test]
fn stores_unsigned_reds_and_delivers_only_signed_ones() {
    let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
    let (mut sentinel, token, mut out) = (Sentinel::new(scope), Token::default(), Vec::new());
    let in_token = OutboxWriter { key: token.holding(writer(scope).key), ..writer(scope) };
    sentinel.outbox = Outbox::open(in_token, &sentinel.disk.found(), 0, &mut out).unwrap();
    sentinel.run(out);
    token.set_removed(true);
    for name in ["a", "b"] {
        assert_eq!(sentinel.red(request(1, subject(name))).1, []);
    }
    assert_eq!((sentinel.disk.entries.len(), sentinel.scopes_in_force().len()), (2, 2));
    let with_a_file = Outbox::open(writer(scope), &sentinel.disk.found(), 0, &mut Vec::new());
    assert!(with_a_file.is_err(), "a key in a file leaves no unsigned entry");
    token.set_removed(false);
    let deliveries = sentinel.timeout(1);
    assert_eq!(deliveries.len(), 4);
    assert_eq!(deliveries[0].segment.iter().flat_map(|it| it.open::<RedRecord>()).count(), 2);
    assert_eq!(sentinel.restart(), deliveries);
}
