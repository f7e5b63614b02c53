//! The calls into a PKCS #11 module, the library of a token's maker. Each call may block for ever, so `token.rs` makes
//! them only on the module's own thread.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::AuthPin;
use redlatch_types::{Digest, PublicKey, Signature, sign};

use crate::Ignore;
use crate::file::{self, FileError};
use crate::keys::uri::{KeyReference, Selector, TokenUri};

/// The object identifier of Ed25519 in DER (RFC 8410).
const ED25519: [u8; 5] = [0x06, 0x03, 0x2b, 0x65, 0x70];
/// By these attributes a token says that it has generated a key itself, and has never been able to give it out.
const GUARANTEES: [Attribute; 3] =
    [Attribute::Local(true), Attribute::AlwaysSensitive(true), Attribute::NeverExtractable(true)];
/// The message that is signed to test a key. No record or tree head begins with these bytes, so the signature cannot
/// be misused.
pub(super) const PROBE: &[u8] = b"redlatch/v1/token-probe\0";
/// The systemd credential that replaces the URI's `pin-source`.
const PIN_CREDENTIAL: &str = "token.pin";

/// Why a token has not done its work.
#[derive(Debug, thiserror::Error)]
pub(super) enum TokenFault {
    #[error("it is not connected")]
    Absent,
    #[error("several tokens match: add serial= to the URI")]
    Ambiguous,
    #[error("it needs a PIN: add pin-source= to the URI")]
    NoPin,
    #[error("its PIN: {0}")]
    PinFile(#[from] FileError),
    #[error("it has refused the PIN: correct the PIN's file")]
    WrongPin,
    #[error("one more wrong PIN would lock it: log in once with its maker's tool")]
    FinalTry,
    #[error("it does not have the key")]
    NoKey,
    #[error("it does not guarantee that the new key stays inside, because {0} is not true: see docs/operate/tokens.md")]
    Exportable(AttributeType),
    #[error("it generates no key for the user's PIN: see docs/operate/tokens.md")]
    NotForUser,
    #[error("it generates no Ed25519 key: see docs/operate/tokens.md")]
    NoEd25519,
    #[error("{cause}. The unused key with the id {id} is still in the token: delete it with the maker's tool")]
    KeyLeft { cause: Box<TokenFault>, id: Digest },
    #[error("its answer is not valid for the Ed25519 key")]
    Invalid,
    #[error("it does not answer")]
    Timeout,
    #[error("too many signatures wait for it")]
    Busy,
    #[error("cannot start its thread: {0}")]
    Thread(std::io::Error),
    #[error("{}", describe(.0))]
    Module(#[from] Error),
}

/// Describes an error by the failed function and its error code. The text that the crate cryptoki gives would be a
/// whole paragraph of the standard.
fn describe(error: &Error) -> String {
    match error {
        Error::Pkcs11(code, function) => format!("C_{function:?} has failed with {code:?}"),
        other => other.to_string(),
    }
}

struct OpenKey {
    session: Session,
    object: ObjectHandle,
}

/// A module, with a session for each key in use.
pub(super) struct Module {
    path: PathBuf,
    /// The library, loaded on first use. It is never unloaded, because it may have started threads.
    library: Option<Pkcs11>,
    keys: BTreeMap<Digest, OpenKey>,
    /// A digest of token and PIN for each failed login. A token locks itself after a few wrong PINs, so this process
    /// never tries a refused PIN again.
    refused_pins: BTreeSet<Digest>,
}

impl Module {
    pub(super) fn new(path: PathBuf) -> Module {
        Module { path, library: None, keys: BTreeMap::new(), refused_pins: BTreeSet::new() }
    }

    /// Generates a key that can only sign. Deletes it again if the token could give it out, or cannot sign with it.
    pub(super) fn generate(&mut self, token: &TokenUri, id: Digest, label: &str) -> Result<PublicKey, TokenFault> {
        use Attribute as A;
        let session = self.log_in(token, Pkcs11::open_rw_session)?;
        let common = [A::Token(true), A::Id(id.0.to_vec()), A::Label(label.into())];
        let public = [A::Private(false), A::Verify(true), A::EcParams(ED25519.into())];
        let private = [A::Private(true), A::Sign(true), A::Derive(false), A::Sensitive(true), A::Extractable(false)];
        let public_template = [&common[..], &public].concat();
        let private_template = [&common[..], &private].concat();
        let generated =
            session.generate_key_pair(&Mechanism::EccEdwardsKeyPairGen, &public_template, &private_template);
        let (public, private) = generated.map_err(generation_fault)?;
        let public_key = delete_if_unusable(test_new_key(&session, public, private), id, || {
            session.destroy_object(private)?;
            session.destroy_object(public).ignore("some tokens delete the public key together with the private key");
            Ok(())
        })?;
        self.keys.insert(id, OpenKey { session, object: private });
        Ok(public_key)
    }

    /// Signs, and verifies the signature.
    pub(super) fn sign(&mut self, key: &KeyReference, message: &[u8]) -> Result<Signature, TokenFault> {
        // The session returns to `keys` only if the token signs. After an error, the next call opens a new one.
        let OpenKey { session, object } = match self.keys.remove(&key.id) {
            Some(open) => open,
            None => self.open(key)?,
        };
        let signature = sign_verified(&session, object, &key.public_key, message)?;
        self.keys.insert(key.id, OpenKey { session, object });
        Ok(signature)
    }

    /// Ends all sessions. Some modules find a reconnected token only after that.
    pub(super) fn reset(&mut self) {
        self.keys.clear();
        if let Some(library) = self.library.clone() {
            library.finalize().ignore("if the fault lasts, the next call reports it");
        }
    }

    fn open(&mut self, key: &KeyReference) -> Result<OpenKey, TokenFault> {
        let session = self.log_in(&key.token, Pkcs11::open_ro_session)?;
        let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Id(key.id.0.to_vec())];
        let object = session.find_objects(&template)?.pop().ok_or(TokenFault::NoKey)?;
        Ok(OpenKey { session, object })
    }

    fn initialized(&mut self) -> Result<Pkcs11, Error> {
        let library = match &self.library {
            Some(loaded) => loaded.clone(),
            None => Pkcs11::new(&self.path)?,
        };
        self.library = Some(library.clone());
        match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => Ok(library),
            Err(error) => Err(error),
        }
    }

    fn log_in(
        &mut self,
        token: &TokenUri,
        open: fn(&Pkcs11, Slot) -> Result<Session, Error>,
    ) -> Result<Session, TokenFault> {
        let library = self.initialized()?;
        let FoundToken { slot, info } = find_token(&library, &token.selector)?;
        let pin = match &token.pin_file {
            Some(path) => Some(read_pin(path)?),
            // The token reads the PIN itself, for example from its own keypad.
            None if info.protected_authentication_path() => None,
            None => return Err(TokenFault::NoPin),
        };
        let pin = pin.as_ref().map(|it| std::str::from_utf8(it)).transpose().map_err(Error::Utf8)?;
        let pin = pin.map(|it| it.trim_end_matches(['\r', '\n']));
        let token_and_pin = Digest::of_parts(&[info.serial_number().as_bytes(), pin.unwrap_or_default().as_bytes()]);
        let session = open(&library, slot)?;
        let log_in = || session.login(UserType::User, pin.map(AuthPin::from).as_ref());
        self.try_pin(token_and_pin, info.user_pin_final_try(), log_in)?;
        Ok(session)
    }

    /// Calls `log_in`, unless that could lock the token.
    fn try_pin(
        &mut self,
        token_and_pin: Digest,
        is_final_try: bool,
        log_in: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), TokenFault> {
        if self.refused_pins.contains(&token_and_pin) {
            return Err(TokenFault::WrongPin);
        }
        if is_final_try {
            return Err(TokenFault::FinalTry);
        }
        match log_in() {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
            Err(Error::Pkcs11(RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange, _)) => {
                self.refused_pins.insert(token_and_pin);
                Err(TokenFault::WrongPin)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Signs with the token, and returns the signature only if it is valid. A faulty signature can reveal the private key,
/// so it must never leave this function.
fn sign_verified(
    session: &Session,
    private: ObjectHandle,
    public_key: &PublicKey,
    message: &[u8],
) -> Result<Signature, TokenFault> {
    let bytes = session.sign(&Mechanism::Eddsa(EddsaParams::new(EddsaSignatureScheme::Pure)), private, message)?;
    let signature = Signature(bytes.try_into().map_err(|_| TokenFault::Invalid)?);
    sign::verify(public_key, message, &signature).map_err(|_| TokenFault::Invalid)?;
    Ok(signature)
}

fn generation_fault(error: Error) -> TokenFault {
    match error {
        Error::Pkcs11(RvError::UserTypeInvalid, _) => TokenFault::NotForUser,
        Error::Pkcs11(RvError::MechanismInvalid | RvError::CurveNotSupported, _) => TokenFault::NoEd25519,
        other => other.into(),
    }
}

/// Checks that the attributes that a token reports for a new private key include all `GUARANTEES`.
fn check_guarantees(reported: &[Attribute]) -> Result<(), TokenFault> {
    let missing = GUARANTEES.into_iter().find(|it| !reported.contains(it));
    missing.map_or(Ok(()), |guarantee| Err(TokenFault::Exportable(guarantee.attribute_type())))
}

/// Tests a new key pair: the token must protect the private key, and sign with it. Returns the public key.
fn test_new_key(session: &Session, public: ObjectHandle, private: ObjectHandle) -> Result<PublicKey, TokenFault> {
    check_guarantees(&session.get_attributes(private, &GUARANTEES.map(|it| it.attribute_type()))?)?;
    let public_key = match session.get_attributes(public, &[AttributeType::EcPoint])?.as_slice() {
        // Some tokens put a DER header before the point.
        [Attribute::EcPoint(point)] => point.last_chunk().copied().map(PublicKey).ok_or(TokenFault::Invalid)?,
        _ => return Err(TokenFault::Invalid),
    };
    sign_verified(session, private, &public_key, PROBE)?;
    Ok(public_key)
}

/// Calls `delete` if a new key has failed its test. If that fails too, the error says that the key is still there.
fn delete_if_unusable(
    test_result: Result<PublicKey, TokenFault>,
    id: Digest,
    delete: impl FnOnce() -> Result<(), Error>,
) -> Result<PublicKey, TokenFault> {
    test_result
        .map_err(|fault| if delete().is_ok() { fault } else { TokenFault::KeyLeft { cause: Box::new(fault), id } })
}

struct FoundToken {
    slot: Slot,
    info: TokenInfo,
}

fn find_token(library: &Pkcs11, selector: &Selector) -> Result<FoundToken, TokenFault> {
    let fits = |wanted: &Option<String>, found: &str| wanted.as_deref().is_none_or(|it| it == found);
    let slots = library.get_slots_with_token()?.into_iter();
    let all_tokens = slots.filter_map(|slot| Some(FoundToken { slot, info: library.get_token_info(slot).ok()? }));
    let mut tokens = all_tokens.filter(|FoundToken { info, .. }| {
        info.token_initialized()
            && fits(&selector.label, info.label())
            && fits(&selector.serial, info.serial_number())
            && fits(&selector.manufacturer, info.manufacturer_id())
            && fits(&selector.model, info.model())
    });
    let first = tokens.next().ok_or(TokenFault::Absent)?;
    if tokens.next().is_some() {
        return Err(TokenFault::Ambiguous);
    }
    Ok(first)
}

fn read_pin(path: &Path) -> Result<zeroize::Zeroizing<Vec<u8>>, FileError> {
    let credential = file::credentials_folder().map(|it| it.join(PIN_CREDENTIAL)).filter(|it| it.exists());
    file::read_private(credential.as_deref().unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use cryptoki::context::Function;

    use super::*;

    fn fails_with(code: RvError) -> Result<(), Error> {
        Err(Error::Pkcs11(code, Function::Login))
    }

    #[test]
    fn tries_a_wrong_pin_once_and_accepts_a_corrected_one() {
        for code in [RvError::PinIncorrect, RvError::PinInvalid, RvError::PinLenRange] {
            let (mut module, wrong) = (Module::new(PathBuf::new()), Digest::of(b"wrong"));
            assert!(matches!(module.try_pin(wrong, false, || fails_with(code)), Err(TokenFault::WrongPin)));
            module.reset();
            assert!(matches!(module.try_pin(wrong, false, || panic!("a second try")), Err(TokenFault::WrongPin)));
            module.try_pin(Digest::of(b"right"), false, || Ok(())).unwrap();
        }
    }

    #[test]
    fn spares_the_last_try_and_repeats_a_pin_that_was_not_refused() {
        let (mut module, pin) = (Module::new(PathBuf::new()), Digest::of(b"right"));
        assert!(matches!(module.try_pin(pin, true, || panic!("the last try")), Err(TokenFault::FinalTry)));
        assert!(module.try_pin(pin, false, || fails_with(RvError::DeviceRemoved)).is_err());
        module.try_pin(pin, false, || fails_with(RvError::UserAlreadyLoggedIn)).unwrap();
    }

    #[test]
    fn deletes_a_new_key_that_lacks_a_guarantee_and_says_if_it_stays() {
        let key = PublicKey([1; 32]);
        let test_result = |reported: &[Attribute]| check_guarantees(reported).map(|()| key);
        assert_eq!(delete_if_unusable(test_result(&GUARANTEES), Digest::ZERO, || panic!("a good key")).unwrap(), key);
        assert!(test_result(&GUARANTEES[..2]).is_err());
        let foreign = [Attribute::Local(false), Attribute::AlwaysSensitive(true), Attribute::NeverExtractable(true)];
        let deleted = delete_if_unusable(test_result(&foreign), Digest::ZERO, || Ok(()));
        assert!(matches!(deleted, Err(TokenFault::Exportable(AttributeType::Local))));
        let left = delete_if_unusable(test_result(&foreign), Digest::ZERO, || fails_with(RvError::ActionProhibited));
        let text = left.unwrap_err().to_string();
        assert!(text.contains("CKA_LOCAL") && text.contains(&Digest::ZERO.to_string()), "{text}");
    }

    #[test]
    fn says_why_a_token_generates_no_key() {
        let fault = |code| generation_fault(Error::Pkcs11(code, Function::GenerateKeyPair));
        assert!(matches!(fault(RvError::UserTypeInvalid), TokenFault::NotForUser));
        assert!(matches!(fault(RvError::MechanismInvalid), TokenFault::NoEd25519));
        assert!(matches!(fault(RvError::DeviceRemoved), TokenFault::Module(_)));
    }
}
