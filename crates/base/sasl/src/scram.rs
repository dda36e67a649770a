//! The server's side of SCRAM (RFC 5802, KIP-84).
//!
//! ```text
//! client: n,,n=user,r=CLIENTNONCE[,tokenauth=true]
//! server: r=CLIENTNONCE SERVERNONCE,s=SALT,i=ITERATIONS
//! client: c=biws,r=CLIENTNONCE SERVERNONCE,p=PROOF
//! server: v=SIGNATURE
//! ```

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::{ScramCredential, ScramMechanism, name};

/// The extension that marks a login with a delegation token (KIP-48).
pub(crate) const TOKEN_EXTENSION: &str = "tokenauth";

/// Why a SCRAM login is refused. Only for the log: the client must not learn which of these it was.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// The first message is malformed.
    #[error("the first message of SCRAM is malformed: {0}")]
    MalformedFirst(&'static str),
    /// The final message is malformed.
    #[error("the final message of SCRAM is malformed: {0}")]
    MalformedFinal(&'static str),
    /// The credential has too few hash rounds for Kafka.
    #[error("the credential has {0} iterations: expected at least {min}", min = ScramMechanism::ITERATIONS_MIN)]
    TooFewIterations(i32),
    /// The final message belongs to another login.
    #[error("the nonce of the final message does not match this exchange")]
    WrongNonce,
    /// The password is wrong.
    #[error("the client's proof does not match the password")]
    WrongProof,
}

/// The client's first message, with the user's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramFirstMessage {
    /// Name of the user, or id of the delegation token.
    pub username: String,
    /// The user that the client wants to act as. Kafka requires it to be empty or the user's own name.
    pub authorization_id: String,
    /// Whether this is a login with a delegation token.
    pub is_token: bool,
    nonce: String,
    /// The part of the message that both sides sign.
    bare: String,
}

impl ScramFirstMessage {
    /// Parses the client's first message.
    ///
    /// # Errors
    /// If it is malformed, or requests channel binding, which Kafka does not support.
    pub fn parse(message: &[u8]) -> Result<Self, ScramError> {
        const NAME: &str = "a name is empty, not in ASCII or contains an escape other than =2C and =3D";
        let malformed = ScramError::MalformedFirst;
        let text = std::str::from_utf8(message).map_err(|_| malformed("it is not text"))?;
        let rest = text.strip_prefix("n,").ok_or_else(|| malformed("it does not begin with n,"))?;
        let (authorization, bare) =
            rest.split_once(',').ok_or_else(|| malformed("its header is incomplete"))?;
        let authorization_id = match authorization.strip_prefix("a=") {
            Some(name) => name::unescape(name).ok_or_else(|| malformed(NAME))?,
            None if authorization.is_empty() => String::new(),
            None => return Err(malformed("its authorization identity must be empty or begin with a=")),
        };
        let mut parts = bare.split(',');
        let username = parts.next().and_then(|part| part.strip_prefix("n="));
        let username = username.ok_or_else(|| malformed("expected the user name (n=)"))?;
        let nonce = parts.next().and_then(|part| part.strip_prefix("r="));
        let nonce = nonce.filter(|nonce| is_nonce(nonce)).ok_or_else(|| malformed("it has no nonce"))?;
        let mut is_token = false;
        for part in parts {
            let (key, value) =
                extension(part).ok_or_else(|| malformed("an extension is not of the form key=value"))?;
            if key == TOKEN_EXTENSION {
                is_token = value.eq_ignore_ascii_case("true");
            }
        }
        Ok(Self {
            username: name::unescape(username).ok_or_else(|| malformed(NAME))?,
            authorization_id,
            is_token,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
        })
    }
}

/// A login in which the client has not proved the password yet.
#[derive(Debug)]
pub struct ScramExchange {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    /// The nonces of both sides.
    nonce: String,
    /// The messages so far, which both sides sign.
    signed: String,
}

impl ScramExchange {
    /// Responds to a client's first message. The nonce must not be used twice: see [`nonce`](crate::nonce()).
    ///
    /// # Errors
    /// If the credential has too few hash rounds.
    pub fn new(
        mechanism: ScramMechanism,
        credential: ScramCredential,
        first: &ScramFirstMessage,
        nonce: &str,
    ) -> Result<(Self, Vec<u8>), ScramError> {
        if credential.iterations < ScramMechanism::ITERATIONS_MIN {
            return Err(ScramError::TooFewIterations(credential.iterations));
        }
        let nonce = format!("{}{nonce}", first.nonce);
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let answer = format!("r={nonce},s={salt},i={}", credential.iterations);
        let signed = format!("{},{answer}", first.bare);
        Ok((Self { mechanism, credential, nonce, signed }, answer.into_bytes()))
    }

    /// Checks a client's final message. If it is right, the client is logged in, and the returned message tells it so.
    ///
    /// # Errors
    /// If the message is malformed or belongs to another login, or the proof is wrong.
    pub fn finish(self, message: &[u8]) -> Result<Vec<u8>, ScramError> {
        let malformed = ScramError::MalformedFinal;
        let text = std::str::from_utf8(message).map_err(|_| malformed("it is not text"))?;
        // Base64 has no comma, so the last one precedes the proof.
        let (unproved, proof) = text.rsplit_once(",p=").ok_or_else(|| malformed("it has no proof"))?;
        let proof = BASE64_STANDARD.decode(proof).map_err(|_| malformed("the proof is not in base64"))?;
        let mut parts = unproved.split(',');
        let binding = parts.next().and_then(|part| part.strip_prefix("c="));
        let binding = binding.ok_or_else(|| malformed("expected the channel binding (c=)"))?;
        BASE64_STANDARD.decode(binding).map_err(|_| malformed("the channel binding is not in base64"))?;
        let nonce = parts
            .next()
            .and_then(|part| part.strip_prefix("r="))
            .ok_or_else(|| malformed("it has no nonce"))?;
        if nonce != self.nonce {
            return Err(ScramError::WrongNonce);
        }
        if parts.any(|part| extension(part).is_none()) {
            return Err(malformed("an extension is not of the form key=value"));
        }
        let signed = format!("{},{unproved}", self.signed);
        if !self.credential.accepts(self.mechanism, &proof, &signed) {
            return Err(ScramError::WrongProof);
        }
        let signature = self.mechanism.hmac(&self.credential.server_key, signed.as_bytes());
        Ok(format!("v={}", BASE64_STANDARD.encode(signature)).into_bytes())
    }
}

/// Printable ASCII without a comma.
pub(crate) fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

/// Key and value of an extension; `None` if it is malformed.
pub(crate) fn extension(part: &str) -> Option<(&str, &str)> {
    let (key, value) = part.split_once('=')?;
    let is_key = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    let is_value = !value.is_empty() && value.is_ascii() && !value.contains('\0');
    (is_key && is_value).then_some((key, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &[u8] = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                         p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    /// The example of RFC 7677 up to the final message.
    fn exchange() -> ScramExchange {
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let credential = ScramCredential::from_password(ScramMechanism::Sha256, "pencil", salt, 4096);
        let first = ScramFirstMessage::parse(FIRST).unwrap();
        let nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let (exchange, answer) =
            ScramExchange::new(ScramMechanism::Sha256, credential, &first, nonce).unwrap();
        assert_eq!(
            String::from_utf8(answer).unwrap(),
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
        );
        exchange
    }

    #[test]
    fn the_rfcs_client_is_accepted() {
        let answer = exchange().finish(FINAL.as_bytes()).unwrap();
        assert_eq!(answer, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    /// Kafka once accepted any nonce here: CVE-2024-56128.
    #[test]
    fn final_message_of_another_login_is_refused() {
        let other = FINAL.replace("hNlF$k0", "hNlF$k1");
        assert_eq!(exchange().finish(other.as_bytes()), Err(ScramError::WrongNonce));
    }

    #[test]
    fn wrong_proofs_are_refused() {
        let other = FINAL.replace("p=dH", "p=eH");
        assert_eq!(exchange().finish(other.as_bytes()), Err(ScramError::WrongProof));
        let (short, _) = FINAL.rsplit_once("p=").unwrap();
        assert_eq!(exchange().finish(format!("{short}p=").as_bytes()), Err(ScramError::WrongProof));
    }

    #[test]
    fn malformed_final_messages_are_refused() {
        for message in ["", "c=biws", "c=biws,p=", "c=?,r=a,p=", "r=a,c=biws,p=", "c=biws,r=a,p=?", "\u{e4}"]
        {
            let found = exchange().finish(message.as_bytes());
            assert!(matches!(found, Err(ScramError::MalformedFinal(_))), "{message}: {found:?}");
        }
    }

    #[test]
    fn first_messages_have_user_or_token() {
        let first = ScramFirstMessage::parse(b"n,a=a=2Cb,n=a=2Cb,r=x,tokenauth=true").unwrap();
        assert_eq!((first.username.as_str(), first.authorization_id.as_str()), ("a,b", "a,b"));
        assert!(first.is_token);
        assert!(!ScramFirstMessage::parse(b"n,,n=a,r=x,tokenauth=no,other=1").unwrap().is_token);
    }

    #[test]
    fn malformed_first_messages_are_refused() {
        let messages = [
            "",
            "n",
            "n,",
            "n,,",
            "y,,n=a,r=x",
            "p=tls-unique,,n=a,r=x",
            "n,b,n=a,r=x",
            "n,,m=1,n=a,r=x",
            "n,,n=,r=x",
            "n,,n=a",
            "n,,n=a,r=",
            "n,,n=a,r=a b",
            "n,,n=a,r=x,",
            "n,,n=a,r=x,b",
            "n,,n=a,r=x,1=2",
            "n,,n=B\u{f6},r=x",
        ];
        for message in messages {
            let found = ScramFirstMessage::parse(message.as_bytes());
            assert!(matches!(found, Err(ScramError::MalformedFirst(_))), "{message}: {found:?}");
        }
    }

    #[test]
    fn credentials_with_too_few_rounds_are_refused() {
        let credential = ScramCredential::from_password(ScramMechanism::Sha256, "a", vec![1], 4095);
        let first = ScramFirstMessage::parse(FIRST).unwrap();
        let found = ScramExchange::new(ScramMechanism::Sha256, credential, &first, "x");
        assert_eq!(found.err(), Some(ScramError::TooFewIterations(4095)));
    }
}
