//! The option `--add-scram` of `kafka-storage format`: credentials for the first users of a cluster.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ottla_sasl::{Mechanism, ScramCredential, ScramMechanism};
use ottla_wire::KafkaString;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;
use thiserror::Error;

use super::Random;

const ITERATIONS_MIN: i32 = ScramMechanism::ITERATIONS_MIN;
const ITERATIONS_MAX: i32 = ScramMechanism::ITERATIONS_MAX;

/// An invalid `--add-scram` argument. The messages are those of Kafka.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the message says it")]
pub enum ScramArgumentError {
    #[error("Failed to find equals sign in SCRAM argument '{0}'")]
    NoEqualsSign(String),
    #[error("The add-scram mechanism {0} is not supported.")]
    Mechanism(String),
    #[error("Expected configuration string to start with [")]
    NoOpeningBracket,
    #[error("Expected configuration string to end with ]")]
    NoClosingBracket,
    #[error("No equals sign found in SCRAM component: {0}")]
    Component(String),
    #[error("You must supply 'name' to add-scram")]
    NoName,
    #[error("Failed to decode given salt: {0}")]
    Salt(String),
    #[error("Failed to parse iterations count: {0}")]
    Iterations(String),
    #[error("You must supply one of 'password' or 'saltedpassword' to add-scram")]
    NoPassword,
    #[error("You must supply 'salt' with 'saltedpassword' to add-scram")]
    SaltedPasswordWithoutSalt,
    #[error("Failed to decode given saltedPassword: {0}")]
    SaltedPassword(String),
    #[error("Unknown SCRAM configurations: {0}")]
    Unknown(String),
    #[error("The 'iterations' value must be >= {ITERATIONS_MIN} for add-scram using {0}")]
    TooFewIterations(&'static str),
    #[error("The 'iterations' value must be <= {ITERATIONS_MAX} for add-scram using {0}")]
    TooManyIterations(&'static str),
}

/// A parsed argument such as `SCRAM-SHA-256=[name=alice,password=secret]`.
struct Argument {
    mechanism: ScramMechanism,
    name: String,
    salt: Option<Vec<u8>>,
    iterations: i32,
    password: PasswordArgument,
}

enum PasswordArgument {
    Plain(String),
    Salted(Vec<u8>),
}

/// Creates the record for an argument.
pub(super) fn credential_record(
    argument: &str,
    random: Random<'_>,
) -> Result<UserScramCredentialRecord, ScramArgumentError> {
    let Argument { mechanism, name, salt, iterations, password } = Argument::parse(argument)?;
    let salt = salt.unwrap_or_else(|| random_salt(random));
    let credential = match password {
        PasswordArgument::Salted(salted) => {
            ScramCredential::from_salted_password(mechanism, &salted, salt, iterations)
        }
        PasswordArgument::Plain(password) => {
            ScramCredential::from_password(mechanism, &password, salt, iterations)
        }
    };
    Ok(UserScramCredentialRecord {
        name: KafkaString::from(name),
        mechanism: mechanism.id(),
        salt: credential.salt.into(),
        stored_key: credential.stored_key.into(),
        server_key: credential.server_key.into(),
        iterations,
        ..UserScramCredentialRecord::default()
    })
}

impl Argument {
    fn parse(argument: &str) -> Result<Self, ScramArgumentError> {
        let argument = argument.trim();
        let (mechanism_name, list) =
            argument.split_once('=').ok_or_else(|| ScramArgumentError::NoEqualsSign(argument.to_owned()))?;
        let Ok(Mechanism::Scram(mechanism)) = mechanism_name.parse() else {
            return Err(ScramArgumentError::Mechanism(mechanism_name.to_owned()));
        };
        let list = list.strip_prefix('[').ok_or(ScramArgumentError::NoOpeningBracket)?;
        let list = list.strip_suffix(']').ok_or(ScramArgumentError::NoClosingBracket)?;
        let mut parts = BTreeMap::new();
        for part in list.split(',') {
            let (key, value) =
                part.split_once('=').ok_or_else(|| ScramArgumentError::Component(part.to_owned()))?;
            parts.insert(key, unquoted(value));
        }
        let name = parts.remove("name").ok_or(ScramArgumentError::NoName)?.to_owned();
        let salt = match parts.remove("salt") {
            None => None,
            Some(text) => Some(decode(text).ok_or_else(|| ScramArgumentError::Salt(text.to_owned()))?),
        };
        let iterations = match parts.remove("iterations") {
            None => ITERATIONS_MIN,
            Some(text) => text.parse().map_err(|_| ScramArgumentError::Iterations(text.to_owned()))?,
        };
        let password = password(parts.remove("password"), parts.remove("saltedpassword"), salt.is_some())?;
        if !parts.is_empty() {
            let unknown: Vec<&str> = parts.into_keys().collect();
            return Err(ScramArgumentError::Unknown(unknown.join(", ")));
        }
        if iterations < ITERATIONS_MIN {
            return Err(ScramArgumentError::TooFewIterations(java_name(mechanism)));
        }
        if iterations > ITERATIONS_MAX {
            return Err(ScramArgumentError::TooManyIterations(java_name(mechanism)));
        }
        Ok(Self { mechanism, name, salt, iterations, password })
    }
}

fn password(
    plain: Option<&str>,
    salted: Option<&str>,
    has_salt: bool,
) -> Result<PasswordArgument, ScramArgumentError> {
    match (plain, salted) {
        (Some(plain), None) => Ok(PasswordArgument::Plain(plain.to_owned())),
        // Kafka uses `password` and ignores `saltedpassword`. We refuse both together, since it is a mistake.
        (Some(_), Some(_)) => Err(ScramArgumentError::Unknown("saltedpassword".to_owned())),
        (None, None) => Err(ScramArgumentError::NoPassword),
        (None, Some(_)) if !has_salt => Err(ScramArgumentError::SaltedPasswordWithoutSalt),
        (None, Some(text)) => decode(text)
            .map(PasswordArgument::Salted)
            .ok_or_else(|| ScramArgumentError::SaltedPassword(text.to_owned())),
    }
}

fn unquoted(value: &str) -> &str {
    value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value)
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok()
}

/// A salt of digits and letters, as in Kafka.
fn random_salt(random: Random<'_>) -> Vec<u8> {
    let mut bytes = [0; 26];
    bytes[..16].copy_from_slice(&random());
    bytes[16..].copy_from_slice(&random()[..10]);
    ottla_sasl::nonce(bytes).into_bytes()
}

/// The name of the constant in Java.
const fn java_name(mechanism: ScramMechanism) -> &'static str {
    match mechanism {
        ScramMechanism::Sha256 => "SCRAM_SHA_256",
        ScramMechanism::Sha512 => "SCRAM_SHA_512",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(argument: &str) -> UserScramCredentialRecord {
        credential_record(argument, &mut || [7; 16]).unwrap()
    }

    /// The example of RFC 7677. Java's formatter generates the same keys.
    #[test]
    fn keys_equal_those_of_the_rfc() {
        let record = record(
            "SCRAM-SHA-256=[name=user,password=pencil,salt=\"W22ZaJ0SNY7soEsUEjb6gQ==\",iterations=4096]",
        );
        assert_eq!((record.name.as_str(), record.mechanism, record.iterations), ("user", 1, 4096));
        let base64 = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
        assert_eq!(base64(&record.salt), "W22ZaJ0SNY7soEsUEjb6gQ==");
        assert_eq!(base64(&record.stored_key), "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=");
        assert_eq!(base64(&record.server_key), "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=");
    }

    #[test]
    fn salt_and_iterations_have_defaults() {
        let record = record("SCRAM-SHA-512=[name=alice,password=secret]");
        assert_eq!((record.mechanism, record.iterations, record.salt.len()), (2, 4096, 26));
        assert_eq!((record.stored_key.len(), record.server_key.len()), (64, 64));
    }

    #[test]
    fn invalid_arguments_are_refused() {
        use ScramArgumentError as E;
        let check = |argument: &str, error: E| {
            let found = credential_record(argument, &mut || [0; 16]).unwrap_err();
            assert_eq!(found, error, "{argument}");
        };
        let text = |text: &str| text.to_owned();
        check("SCRAM-SHA-256", E::NoEqualsSign(text("SCRAM-SHA-256")));
        check("PLAIN=[]", E::Mechanism(text("PLAIN")));
        check("SCRAM-SHA-256=name=a", E::NoOpeningBracket);
        check("SCRAM-SHA-256=[name=a", E::NoClosingBracket);
        check("SCRAM-SHA-256=[name]", E::Component(text("name")));
        check("SCRAM-SHA-256=[password=a]", E::NoName);
        check("SCRAM-SHA-256=[name=a]", E::NoPassword);
        check("SCRAM-SHA-256=[name=a,salt=?]", E::Salt(text("?")));
        check("SCRAM-SHA-256=[name=a,iterations=x]", E::Iterations(text("x")));
        check("SCRAM-SHA-256=[name=a,saltedpassword=YCE=]", E::SaltedPasswordWithoutSalt);
        check("SCRAM-SHA-256=[name=a,salt=YCE=,saltedpassword=?]", E::SaltedPassword(text("?")));
        check("SCRAM-SHA-256=[name=a,password=b,x=1,y=2]", E::Unknown(text("x, y")));
        check("SCRAM-SHA-256=[name=a,password=b,iterations=1]", E::TooFewIterations("SCRAM_SHA_256"));
        check("SCRAM-SHA-512=[name=a,password=b,iterations=16385]", E::TooManyIterations("SCRAM_SHA_512"));
    }
}
