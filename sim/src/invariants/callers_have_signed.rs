//! `callers_have_signed`: the caller that a frozen intent names has signed the request.
//! No request may come over the channels for recovery and migration.

use redlatch_types::SubjectId;
use redlatch_types::records::Ingress;

use super::Invariant;
use crate::journal::KeyRole;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "callers_have_signed",
    statement: "the caller of a frozen intent has signed the request, which comes from neither recovery nor migration",
    reason: "otherwise a client acts with the authority of another",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    for (position, request) in &journal.freeze_requests {
        let signer = journal.key_roles.get(&request.key);
        let is_signer = |name: &SubjectId| signer == Some(&KeyRole::Client(name.clone()));
        if !request.named.iter().all(is_signer) {
            let signer = signer.map_or("an unknown key".to_owned(), |it| format!("{it:?}"));
            return Err(format!(
                "the request at {position} names {:?}, but its signature is by {signer}",
                request.named
            ));
        }
        if let Some(channel @ (Ingress::Recovery | Ingress::Migration)) = request.ingress {
            return Err(format!("the request at {position} comes from {channel:?}, which may request nothing"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::PublicKey;

    use super::*;
    use crate::journal::FreezeRequest;

    #[test]
    fn rejects_a_foreign_key_and_a_recovery() {
        let verdict = |key, ingress| {
            let mut observed = RunObservations::default();
            let key_roles = [(1, "agent-1"), (2, "agent-2")];
            let key_roles = key_roles.map(|(key, name)| {
                let signer = KeyRole::Client(name.parse().unwrap());
                (PublicKey([key; 32]), signer)
            });
            observed.journal.key_roles = key_roles.into();
            let asked = FreezeRequest {
                named: ["agent-1".parse().unwrap()].into(),
                key: PublicKey([key; 32]),
                ingress: Some(ingress),
            };
            observed.journal.freeze_requests.insert(3, asked);
            check(&observed)
        };
        assert_eq!(verdict(1, Ingress::Cli), Ok(()));
        assert!(verdict(2, Ingress::Cli).is_err());
        assert!(verdict(1, Ingress::Recovery).is_err());
    }
}
