//! `redlatch key`: creates, resets and encrypts the signing keys on one host. It also shows and replaces the joint key
//! of which each of the four verifiers holds a share.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use redlatch_admin::found::{reset, seal};
use redlatch_base::{keys, world};
use redlatch_client::answer::{NewKey, ResetKeys};
use redlatch_client::propose::{ProposedChange, verifiers};
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::proposal::ProposalArguments;
use redlatch_terminal::{CommonOptions, ExitResult, pasted};
use redlatch_types::{FailureDomain, PublicKey, VerifierId};

#[derive(Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an Ed25519 signing key. It has no rights until it is enrolled.
    New {
        /// File for the key, readable only by its owner; `-` is standard output.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Generate the key in this PKCS #11 token. The file then only refers to it.
        #[arg(long, value_name = "URI")]
        token: Option<keys::TokenUri>,
    },
    /// Give this host's verifier or sentinel new signing keys and an empty store, after it has lost data. Stop it first.
    /// The old keys and the old store are moved aside.
    Reset(reset::ResetParty),
    /// Seal the signing keys of this host's party to its TPM, and delete their plain files. A changed boot cannot open them.
    Seal(seal::SealKeys),
    /// Store sealed keys as plain files again.
    Unseal(seal::PartyPaths),
    /// Show the quorum's key and the four verifiers that hold it.
    Status,
    /// Propose that the four verifiers create a new key. The shares of the old key become void.
    Dkg {
        #[command(flatten)]
        proposal: ProposalArguments,
    },
    /// Propose new keys for a verifier on its present host. For a new host, use `admit`. The four verifiers then create
    /// a new key.
    Replace(ReplaceVerifierArguments),
}

#[derive(Args)]
pub(crate) struct ReplaceVerifierArguments {
    /// Name of the verifier to replace.
    verifier: VerifierId,
    /// Public key for the new verifier's votes, hexadecimal.
    #[arg(long, value_name = "HEX", value_parser = pasted::id::<PublicKey>)]
    vote_key: PublicKey,
    /// Public key for the new verifier's witness signatures, hexadecimal.
    #[arg(long, value_name = "HEX", value_parser = pasted::id::<PublicKey>)]
    witness_key: PublicKey,
    /// Name of the new verifier. Default: the old name.
    #[arg(long)]
    name: Option<VerifierId>,
    /// Failure domain of the new verifier. Default: the old one.
    #[arg(long)]
    domain: Option<FailureDomain>,
    #[command(flatten)]
    proposal: ProposalArguments,
}

pub(crate) async fn run(command: KeyCommand, common: &CommonOptions) -> ExitResult {
    match command {
        KeyCommand::New { out, token } => create_key(&out, token.as_ref(), common.output),
        KeyCommand::Reset(request) => common.print(&reset::reset(&request)?, reset_text),
        KeyCommand::Seal(request) => {
            #[cfg(feature = "host")]
            redlatch_admin::server::check_not_archived(&request.place.folder)?;
            Ok(report_written(&seal::seal(&request)?))
        }
        KeyCommand::Unseal(request) => Ok(report_written(&seal::unseal(&request)?)),
        KeyCommand::Status => status(common).await,
        KeyCommand::Dkg { proposal } => proposal.submit(&ProposedChange::NewQuorumKey, common).await,
        KeyCommand::Replace(arguments) => {
            let change = ProposedChange::ReplaceVerifier(verifiers::VerifierReplacement {
                verifier: arguments.verifier,
                vote_key: arguments.vote_key,
                witness_key: arguments.witness_key,
                name: arguments.name,
                domain: arguments.domain,
            });
            arguments.proposal.submit(&change, common).await
        }
    }
}

fn reset_text(answer: &ResetKeys) -> String {
    // A sentinel has one key, and a verifier has two.
    let names = if answer.keys.len() == 1 { &["signing key"][..] } else { &["vote key", "witness key"] };
    let mut lines = Vec::from_iter(names.iter().zip(&answer.keys).map(|(name, it)| (*name, it.public_key.clone())));
    lines.push(("moved aside", answer.data.clone()));
    output::lines(&lines)
}

/// Prints which files were written, and returns the exit code 0.
fn report_written(files: &[PathBuf]) -> u8 {
    for file in files {
        output::note(&format!("wrote {}", file.display()));
    }
    output::note("next: restart the service, which then reads these files");
    0
}

fn create_key(out: &Path, token: Option<&keys::TokenUri>, format: Format) -> ExitResult {
    let destination = output::destination(out)?;
    let key = match token {
        Some(token) => keys::create_key_in(token, "key", &destination, &mut world::rng())?,
        None => keys::create_key_at(&destination, &mut world::rng())?,
    };
    let answer = NewKey { public_key: key.public_key().to_string(), file: out.display().to_string() };
    output::print(format, &answer, |answer| {
        output::lines(&[("public key", answer.public_key.clone()), ("file", answer.file.clone())])
    })?;
    Ok(0)
}

async fn status(common: &CommonOptions) -> ExitResult {
    let (answer, tolerance) = common.client("operator")?.key_status().await?;
    output::print(common.output, &answer, |answer| {
        let key = match answer.quorum_key_epoch.0 {
            0 => "none: the four verifiers create the next one as soon as all of them run".to_owned(),
            epoch => format!("epoch {epoch}, confirmed by all four"),
        };
        let mut text = output::lines(&[
            ("quorum key", key),
            ("roster", answer.roster_epoch.to_string()),
            ("tolerance", tolerance.to_string()),
        ]);
        for verifier in &answer.verifiers {
            let line = format!("{} in {}, vote key {}", verifier.verifier, verifier.domain, verifier.vote_key);
            text.push_str(&output::lines(&[(&format!("seat {}", verifier.seat), line)]));
        }
        text
    })?;
    Ok(0)
}
