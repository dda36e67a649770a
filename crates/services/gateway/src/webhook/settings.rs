//! The settings of a webhook: a JSON record in the topic [`TOPIC`](super::TOPIC).

use std::fmt;
use std::time::Duration;

use ottla_security::{AccessRule, AclOperation, PatternType, Permission, ResourceType};
use serde_json::{Map, Value, json};

use super::field::{Field, ParseFieldError};
use super::preset::{PATIENCE, Preset, preset};
use super::proof::Proof;
use super::signature::{ParseSchemeError, Scheme};

/// The settings of a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Its name, which is the last part of its URL.
    pub name: String,
    /// The topic for its events.
    pub topic: String,
    /// The vendor, if it is a known one.
    pub preset: Option<&'static Preset>,
    /// How the sender proves that it knows the secret.
    pub proof: Proof,
    /// Where an event's id is.
    pub id: Field,
    /// Where the record's key is.
    pub key: Field,
    /// The secrets, of which the sender may use any.
    pub secrets: Vec<Secret>,
    /// The longest body.
    pub max_bytes: usize,
    /// The most events in a second.
    pub rate: u32,
    /// The URL as the sender calls it, if it is known.
    pub public_url: Option<String>,
    /// The token that Meta sends back when it checks the URL.
    pub verify_token: Option<String>,
    /// The user or team that manages it, and whose rights it needs beside those of its own user.
    pub owner: Option<ottla_service::Caller>,
}

/// A secret, and how long it is valid.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    /// Where it is.
    pub place: Place,
    /// When it expires, in milliseconds from 1970.
    pub until_ms: Option<i64>,
}

/// Where a secret is.
#[derive(Clone, PartialEq, Eq)]
pub enum Place {
    /// In the settings.
    Here(String),
    /// In a file on each node, without the line end.
    File(String),
    /// In a variable of each node's environment.
    Variable(String),
}

/// The settings of a record are wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// No JSON.
    #[error("the settings are not JSON: {0}")]
    NoJson(String),
    /// A value is missing or of another type.
    #[error("{0} is missing or wrong")]
    Wrong(&'static str),
    /// A later version may know it.
    #[error("the preset {0:?} is unknown to this version of Ottla")]
    UnknownPreset(String),
    /// The form of the signature.
    #[error(transparent)]
    Scheme(#[from] ParseSchemeError),
    /// Id or key.
    #[error(transparent)]
    Field(#[from] ParseFieldError),
    /// The name cannot be part of a URL.
    #[error(
        "{0:?} is not a valid webhook name; use up to 100 letters, digits, dots, hyphens and underscores"
    )]
    Name(String),
}

/// Checks a webhook's name, which is a part of its URL and of its user's name.
///
/// # Errors
///
/// What would be right.
pub fn check_name(name: &str) -> Result<(), SettingsError> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_dots = name.chars().all(|c| c == '.');
    if name.len() > 100 || is_dots || !name.chars().all(is_good) {
        return Err(SettingsError::Name(name.to_owned()));
    }
    Ok(())
}

/// Without the secret.
impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here(_) => f.write_str("Here"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Variable(name) => f.debug_tuple("Variable").field(name).finish(),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").field("place", &self.place).field("until_ms", &self.until_ms).finish()
    }
}

impl Secret {
    /// A secret that does not expire.
    pub const fn new(place: Place) -> Self {
        Self { place, until_ms: None }
    }
}

impl Settings {
    /// The default of [`max_bytes`](Self::max_bytes).
    pub const MAX_BYTES: usize = 1 << 20;

    /// The most that [`max_bytes`](Self::max_bytes) can be: GitHub's longest event.
    pub const MAX_BYTES_MAX: usize = 25 << 20;

    /// The default of [`rate`](Self::rate).
    pub const RATE: u32 = 100;

    /// A webhook of a known vendor, still without a secret.
    pub fn of_preset(name: &str, topic: &str, preset: &'static Preset) -> Self {
        let proof = Proof::Signature(Box::new(preset.scheme()));
        let general = Self::new(name, topic, proof);
        let Preset { max_bytes, rate, .. } = *preset;
        Self { preset: Some(preset), id: preset.id(), key: preset.record_key(), max_bytes, rate, ..general }
    }

    /// A webhook of another sender, still without a secret.
    pub fn new(name: &str, topic: &str, proof: Proof) -> Self {
        Self {
            name: name.to_owned(),
            topic: topic.to_owned(),
            preset: None,
            proof,
            id: Field::None,
            key: Field::None,
            secrets: Vec::new(),
            max_bytes: Self::MAX_BYTES,
            rate: Self::RATE,
            public_url: None,
            verify_token: None,
            owner: None,
        }
    }

    /// What a user must know about events of the vendor that can get lost.
    pub fn loss_warnings(&self) -> Vec<String> {
        let Some(Preset { vendor, max_bytes, rate, loss_warning, .. }) = self.preset else {
            return Vec::new();
        };
        let mut warnings: Vec<String> = loss_warning.iter().map(|warning| (*warning).to_owned()).collect();
        if self.max_bytes < *max_bytes && *max_bytes > Self::MAX_BYTES {
            warnings.push(format!(
                "{vendor} sends up to {max_bytes} bytes, and events above {} are lost. To raise the \
                 limit, run create --replace without --max-bytes.",
                self.max_bytes
            ));
        }
        if self.rate < *rate && *rate > Self::RATE {
            warnings.push(format!(
                "{vendor}'s events above {} a second can get lost. To raise the limit, run create --replace without --rate.",
                self.rate
            ));
        }
        warnings
    }

    /// How long the sender waits for an answer.
    pub fn patience(&self) -> Duration {
        self.preset.map_or(PATIENCE, |preset| preset.patience)
    }

    /// The ACL that lets it write to its topic.
    pub fn rule(&self) -> AccessRule {
        AccessRule {
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            resource_name: self.topic.as_str().into(),
            principal: format!("User:{}", self.user()).into(),
            host: AccessRule::WILDCARD.into(),
            operation: AclOperation::Write,
            permission: Permission::Allow,
        }
    }

    /// The Kafka user as which it writes, without `User:`.
    pub fn user(&self) -> String {
        format!("webhook.{}", self.name)
    }

    /// The record's value.
    pub fn to_json(&self) -> Value {
        let mut json = Map::new();
        let mut put = |name: &str, value: Value| {
            if !value.is_null() {
                json.insert(name.to_owned(), value);
            }
        };
        put("topic", self.topic.as_str().into());
        match self.preset {
            Some(preset) => put("preset", preset.name.into()),
            None => put("proof", proof_to_json(&self.proof)),
        }
        put("id", self.id.to_string().into());
        put("key", self.key.to_string().into());
        put("secrets", self.secrets.iter().map(secret_to_json).collect());
        put("maxBytes", self.max_bytes.into());
        put("rate", self.rate.into());
        put("publicUrl", self.public_url.clone().into());
        put("verifyToken", self.verify_token.clone().into());
        put("owner", self.owner.as_ref().map(ToString::to_string).into());
        json.into()
    }

    /// Reads a record's value.
    ///
    /// # Errors
    ///
    /// A part is missing, wrong or unknown.
    pub fn read(name: &str, value: &[u8]) -> Result<Self, SettingsError> {
        let json: Value =
            serde_json::from_slice(value).map_err(|error| SettingsError::NoJson(error.to_string()))?;
        let text = |name: &'static str| json[name].as_str().ok_or(SettingsError::Wrong(name));
        let optional = |name: &str| json[name].as_str().map(str::to_owned);
        let topic = text("topic")?;
        let general = match json["preset"].as_str() {
            Some(known) => {
                let preset = preset(known).ok_or_else(|| SettingsError::UnknownPreset(known.to_owned()))?;
                Self::of_preset(name, topic, preset)
            }
            None => Self::new(name, topic, proof_from_json(&json["proof"])?),
        };
        let secrets = json["secrets"].as_array().ok_or(SettingsError::Wrong("secrets"))?;
        let secrets =
            secrets.iter().map(|secret| secret_from_json(secret).ok_or(SettingsError::Wrong("secrets")));
        let number = |name: &'static str| json[name].as_u64().ok_or(SettingsError::Wrong(name));
        Ok(Self {
            id: text("id")?.parse()?,
            key: text("key")?.parse()?,
            secrets: secrets.collect::<Result<_, _>>()?,
            max_bytes: usize::try_from(number("maxBytes")?).unwrap_or(usize::MAX).min(Self::MAX_BYTES_MAX),
            rate: u32::try_from(number("rate")?).unwrap_or(u32::MAX),
            public_url: optional("publicUrl"),
            verify_token: optional("verifyToken"),
            owner: json["owner"]
                .as_str()
                .map(str::parse)
                .transpose()
                .map_err(|_| SettingsError::Wrong("owner"))?,
            ..general
        })
    }
}

fn secret_to_json(secret: &Secret) -> Value {
    let (name, text) = match &secret.place {
        Place::Here(text) => ("value", text),
        Place::File(path) => ("file", path),
        Place::Variable(name) => ("env", name),
    };
    match secret.until_ms {
        Some(until) => json!({name: text, "until": until}),
        None => json!({name: text}),
    }
}

fn secret_from_json(json: &Value) -> Option<Secret> {
    let text = |name: &str| json[name].as_str().map(str::to_owned);
    let place = text("value").map(Place::Here).or_else(|| text("file").map(Place::File));
    let place = place.or_else(|| text("env").map(Place::Variable))?;
    Some(Secret { place, until_ms: json["until"].as_i64() })
}

fn proof_to_json(proof: &Proof) -> Value {
    match proof {
        Proof::Bearer => "bearer".into(),
        Proof::Basic => "basic".into(),
        Proof::Unsigned => "unsigned".into(),
        Proof::Signature(scheme) => json!({
            "signature": scheme.signature.to_string(),
            "prefix": scheme.prefix,
            "signed": scheme.signed.to_string(),
            "hash": scheme.hash.to_string(),
            "hashIn": scheme.hash_in.as_ref().map(ToString::to_string),
            "encoding": scheme.encoding.to_string(),
            "secret": scheme.key.to_string(),
            "time": scheme.time.as_ref().map(ToString::to_string),
            "toleranceMs": u64::try_from(scheme.tolerance.as_millis()).unwrap_or(u64::MAX),
        }),
    }
}

fn proof_from_json(json: &Value) -> Result<Proof, SettingsError> {
    match json.as_str() {
        Some("bearer") => return Ok(Proof::Bearer),
        Some("basic") => return Ok(Proof::Basic),
        Some("unsigned") => return Ok(Proof::Unsigned),
        Some(_) => return Err(SettingsError::Wrong("proof")),
        None => {}
    }
    let text = |name: &'static str| json[name].as_str().ok_or(SettingsError::Wrong("proof"));
    let source = |text: &str| text.parse().map_err(ParseSchemeError::Source);
    let scheme = Scheme {
        signature: source(text("signature")?)?,
        prefix: text("prefix")?.to_owned(),
        signed: text("signed")?.parse().map_err(ParseSchemeError::Template)?,
        hash: text("hash")?.parse()?,
        hash_in: json["hashIn"].as_str().map(source).transpose()?,
        encoding: text("encoding")?.parse()?,
        key: text("secret")?.parse()?,
        time: json["time"].as_str().map(source).transpose()?,
        tolerance: Duration::from_millis(
            json["toleranceMs"].as_u64().ok_or(SettingsError::Wrong("toleranceMs"))?,
        ),
    };
    Ok(Proof::Signature(Box::new(scheme)))
}

#[cfg(test)]
mod tests {
    use super::super::PRESETS;
    use super::*;

    fn round_trip(settings: &Settings) {
        let json = settings.to_json().to_string();
        assert_eq!(Settings::read(&settings.name, json.as_bytes()).as_ref(), Ok(settings), "{json}");
    }

    #[test]
    fn settings_are_read_as_written() {
        for preset in PRESETS {
            let mut settings = Settings::of_preset("mine", "topic", preset);
            settings.secrets = vec![
                Secret { place: Place::Here("a\"b".to_owned()), until_ms: Some(5) },
                Secret::new(Place::File("/run/secret".to_owned())),
                Secret::new(Place::Variable("SECRET".to_owned())),
            ];
            settings.public_url = Some("https://a.example/x".to_owned());
            round_trip(&settings);
            round_trip(&Settings::new("general", "topic", settings.proof));
        }
        for proof in [Proof::Bearer, Proof::Basic, Proof::Unsigned] {
            round_trip(&Settings::new("x", "topic", proof));
        }
    }

    #[test]
    fn stored_limits_below_the_vendors_are_named() {
        let stored = |preset: &str| {
            let json = json!({"topic": "a", "preset": preset, "secrets": [], "id": "none", "key": "none", "maxBytes": 1000, "rate": 5});
            Settings::read("x", json.to_string().as_bytes()).unwrap().loss_warnings()
        };
        assert_eq!(["github", "twilio", "meta", "stripe"].map(|preset| stored(preset).len()), [3, 2, 1, 0]);
        assert_eq!(Settings::of_preset("x", "a", preset("github").unwrap()).loss_warnings().len(), 1);
    }

    #[test]
    fn wrong_settings_say_what_is_wrong() {
        for (json, problem) in [
            ("", "the settings are not JSON: EOF while parsing a value at line 1 column 0"),
            ("[]", "topic is missing or wrong"),
            (r#"{"topic":"a","preset":"later"}"#, "the preset \"later\" is unknown to this version of Ottla"),
            (r#"{"topic":"a"}"#, "proof is missing or wrong"),
            (r#"{"topic":"a","preset":"stripe"}"#, "secrets is missing or wrong"),
            (r#"{"topic":"a","preset":"stripe","secrets":[{}]}"#, "id is missing or wrong"),
            (
                r#"{"topic":"a","preset":"stripe","secrets":[{}],"id":"x","key":"x"}"#,
                "secrets is missing or wrong",
            ),
        ] {
            assert_eq!(Settings::read("x", json.as_bytes()).unwrap_err().to_string(), problem);
        }
    }

    #[test]
    fn names_fit_into_urls() {
        for name in ["stripe", "a.b-C_9"] {
            assert_eq!(check_name(name), Ok(()));
        }
        for name in ["", "..", "a/b", "a@1", "a b", "ä", &"a".repeat(101)] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }

    #[test]
    fn secrets_are_not_printed() {
        let secret = Secret::new(Place::Here("hush".to_owned()));
        assert_eq!(format!("{secret:?}"), "Secret { place: Here, until_ms: None }");
    }
}
