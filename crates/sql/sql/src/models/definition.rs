//! `CREATE MODEL … WITH (…)`: which model answers, how it is asked, and what it may cost.

use ottla_embedding::WORKING_MODELS;

use super::key::KeyReference;
use super::local;
use crate::parser::ast::{IfTaken, Name, Properties, PropertyValue};
use crate::parser::{Result, StatementError};

/// The API of a model's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    /// OpenAI's API, which Ollama, vLLM and many others have, too.
    OpenAi,
    Anthropic,
    Google,
    /// No server: an embedding model in this process.
    Local,
}

impl Provider {
    const ALL: [Self; 4] = [Self::OpenAi, Self::Anthropic, Self::Google, Self::Local];

    pub const fn name(self) -> &'static str {
        match self {
            Self::OpenAi => "openai",
            Self::Anthropic => "anthropic",
            Self::Google => "google",
            Self::Local => "local",
        }
    }

    /// The vendor's own server.
    const fn url(self) -> &'static str {
        match self {
            Self::OpenAi => "https://api.openai.com/v1",
            Self::Anthropic => "https://api.anthropic.com",
            Self::Google => "https://generativelanguage.googleapis.com",
            Self::Local => "",
        }
    }
}

/// What the audit topic keeps of the questions and answers of a model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Audit {
    /// Questions and answers.
    #[default]
    Full,
    /// Only hashes of the questions. A query that is killed has to ask again.
    Hashes,
    /// Nothing. Only for local models, whose answers cost nothing and can be computed again.
    None,
}

impl Audit {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Hashes => "hashes",
            Self::None => "none",
        }
    }

    /// Reads what all models may have.
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Full, Self::Hashes].into_iter().find(|audit| audit.name().eq_ignore_ascii_case(text))
    }
}

/// A model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition {
    /// Its name in statements.
    pub name: String,
    pub provider: Provider,
    /// Its name at the provider, or the folder of a local one.
    pub model: String,
    /// Without a slash at the end.
    pub url: String,
    pub(crate) key: Option<KeyReference>,
    /// The instructions, which the provider keeps apart from the text of a row.
    pub(crate) system: Option<String>,
    pub(crate) max_tokens: Option<u32>,
    pub(crate) tokens_per_day: Option<u64>,
    pub(crate) audit: Audit,
    /// The revision at the hub, and the fingerprint of the files. Stored statements of local models have them.
    pub(crate) revision: Option<String>,
    pub(crate) fingerprint: Option<String>,
}

impl Definition {
    /// A model without other properties.
    pub(crate) fn new(name: &str, provider: Provider, model: &str, url: &str) -> Self {
        Self {
            name: name.to_owned(),
            provider,
            model: model.to_owned(),
            url: url.trim_end_matches('/').to_owned(),
            key: None,
            system: None,
            max_tokens: None,
            tokens_per_day: None,
            audit: if provider == Provider::Local { Audit::None } else { Audit::default() },
            revision: None,
            fingerprint: None,
        }
    }

    /// Equal for two models exactly if their vectors can be compared. The same files are the same local model, wherever they are.
    pub fn vector_space(&self) -> String {
        let model = self.fingerprint.as_ref().unwrap_or(&self.model);
        let model =
            model.strip_prefix("models/").filter(|_| self.provider == Provider::Google).unwrap_or(model);
        format!("{}:{model}", self.provider.name())
    }

    /// Whether a local model is a folder of the servers, and not one of the hub.
    pub(super) fn is_folder(&self) -> bool {
        self.model.starts_with('/')
    }

    /// Whether it is a local model that the servers fetch.
    pub fn is_from_hub(&self) -> bool {
        self.provider == Provider::Local && !self.is_folder()
    }

    /// Reads the properties of a statement.
    pub fn read(name: &Name, properties: &Properties) -> Result<Self> {
        let text = |wanted: &str| {
            let property = properties.iter().find(|(name, _)| name.text == wanted);
            property.map(|(name, value)| text_of(name, value)).transpose()
        };
        let missing = |what: &str| StatementError::new(name.at, format!("{} needs {what}", name.text));
        let provider = text("PROVIDER")?;
        let provider = provider.ok_or_else(|| {
            missing("PROVIDER='local', 'onnx', 'openai', 'anthropic' or 'google' in its WITH clause")
        })?;
        let known = Provider::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(&provider));
        let provider = known.ok_or_else(|| {
            let hint = "expected local, openai, anthropic or google; use openai also for Ollama, vLLM and other servers with the OpenAI API";
            StatementError::new(at(properties, "PROVIDER"), format!("the provider {provider} is unknown: {hint}"))
        })?;
        let model = text("MODEL")?;
        let model =
            model.ok_or_else(|| missing("MODEL='…' in its WITH clause, the model's name at the provider"))?;
        let mut definition = Self::new(&name.text, provider, &model, provider.url());
        for (name, value) in properties {
            match provider {
                Provider::Local => definition.set_local(name, value)?,
                _ => definition.set(name, value)?,
            }
        }
        if provider == Provider::Local {
            return definition.checked_local(properties);
        }
        if !is_model_name(provider, &definition.model) {
            let message = format!("{} has no model called '{}'", provider.name(), definition.model);
            return Err(StatementError::new(at(properties, "MODEL"), message));
        }
        Ok(definition)
    }

    fn set(&mut self, name: &Name, value: &PropertyValue) -> Result<()> {
        match name.text.as_str() {
            "PROVIDER" | "MODEL" => {}
            "URL" => self.url = url_of(name, &text_of(name, value)?)?,
            "KEY" => {
                // The message must not repeat the value, which may be a key.
                let key = KeyReference::parse(&text_of(name, value)?);
                self.key = Some(key.map_err(|hint| StatementError::new(name.at, hint))?);
            }
            "SYSTEM" => self.system = Some(text_of(name, value)?).filter(|text| !text.is_empty()),
            "MAX_TOKENS" => self.max_tokens = Some(number_of(name, value)?),
            "TOKENS_PER_DAY" => self.tokens_per_day = Some(number_of(name, value)?),
            "AUDIT" => {
                let audit = Audit::parse(&text_of(name, value)?);
                self.audit =
                    audit.ok_or_else(|| StatementError::new(name.at, "AUDIT must be 'full' or 'hashes'"))?;
            }
            other => {
                let known = "PROVIDER, MODEL, URL, KEY, SYSTEM, MAX_TOKENS, TOKENS_PER_DAY and AUDIT";
                let message = format!("{other} is not a property of a model; the properties are {known}");
                return Err(StatementError::new(name.at, message));
            }
        }
        Ok(())
    }

    fn set_local(&mut self, name: &Name, value: &PropertyValue) -> Result<()> {
        let wrong = |message: &str| StatementError::new(name.at, message);
        match name.text.as_str() {
            "PROVIDER" | "MODEL" | "TOKENS_PER_DAY" => self.set(name, value)?,
            "AUDIT" => {
                let text = text_of(name, value)?;
                let audit =
                    Audit::parse(&text).or_else(|| text.eq_ignore_ascii_case("none").then_some(Audit::None));
                self.audit = audit.ok_or_else(|| wrong("AUDIT must be 'none', 'hashes' or 'full'"))?;
            }
            "REVISION" => {
                let revision =
                    Some(text_of(name, value)?).filter(|text| local::is_revision(text) && !self.is_folder());
                let hint =
                    "REVISION must be a branch, a tag or a commit at huggingface.co; a folder has none";
                self.revision = Some(revision.ok_or_else(|| wrong(hint))?);
            }
            "FINGERPRINT" => {
                let is_hex =
                    |text: &String| text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
                let fingerprint = Some(text_of(name, value)?.to_ascii_lowercase()).filter(is_hex);
                let hint =
                    "FINGERPRINT must be the 32 digits that DESCRIBE MODEL and `ottla model fetch` show";
                self.fingerprint = Some(fingerprint.ok_or_else(|| wrong(hint))?);
            }
            other => {
                return Err(wrong(&format!(
                    "{other} is not a property of a local model; the properties are PROVIDER, MODEL, \
                     REVISION, FINGERPRINT, TOKENS_PER_DAY and AUDIT; to use a mirror or a token, set \
                     HF_ENDPOINT or HF_TOKEN in the server's environment"
                )));
            }
        }
        Ok(())
    }

    fn checked_local(self, properties: &Properties) -> Result<Self> {
        if !self.is_folder() && !local::is_model_name(&self.model) {
            let message = format!(
                "MODEL must be OWNER/NAME at huggingface.co, or the absolute path of a folder; {WORKING_MODELS}"
            );
            return Err(StatementError::new(at(properties, "MODEL"), message));
        }
        if self.tokens_per_day.is_some() && self.audit == Audit::None {
            let message = "TOKENS_PER_DAY is counted from the audit topic: add AUDIT='hashes'";
            return Err(StatementError::new(at(properties, "TOKENS_PER_DAY"), message));
        }
        Ok(self)
    }

    /// The statement that creates this model.
    pub(super) fn statement(&self, if_taken: IfTaken) -> String {
        let start = match if_taken {
            IfTaken::Refuse => "CREATE MODEL",
            IfTaken::Keep => "CREATE MODEL IF NOT EXISTS",
            IfTaken::Replace => "CREATE OR REPLACE MODEL",
        };
        let properties = self.properties().into_iter();
        let properties: Vec<_> =
            properties.map(|(name, value)| format!("{name}='{}'", value.replace('\'', "''"))).collect();
        format!("{start} `{}` WITH ({});", self.name.replace('`', "``"), properties.join(", "))
    }

    /// The properties with their values, as the statement would have them.
    pub fn properties(&self) -> Vec<(&'static str, String)> {
        let optional = [
            ("URL", Some(self.url.clone()).filter(|url| !url.is_empty())),
            ("REVISION", self.revision.clone()),
            ("FINGERPRINT", self.fingerprint.clone()),
            ("KEY", self.key.as_ref().map(ToString::to_string)),
            ("SYSTEM", self.system.clone()),
            ("MAX_TOKENS", self.max_tokens.map(|number| number.to_string())),
            ("TOKENS_PER_DAY", self.tokens_per_day.map(|number| number.to_string())),
        ];
        let mut properties =
            vec![("PROVIDER", self.provider.name().to_owned()), ("MODEL", self.model.clone())];
        properties.extend(optional.into_iter().filter_map(|(name, value)| Some((name, value?))));
        properties.push(("AUDIT", self.audit.name().to_owned()));
        properties
    }
}

/// The position of a property.
fn at(properties: &Properties, wanted: &str) -> usize {
    properties.iter().find(|(name, _)| name.text == wanted).map_or(0, |(name, _)| name.at)
}

fn text_of(name: &Name, value: &PropertyValue) -> Result<String> {
    match value {
        PropertyValue::Text(text) => Ok(text.clone()),
        _ => Err(StatementError::new(name.at, format!("{} must be a string in quotes", name.text))),
    }
}

fn number_of<T: TryFrom<i64>>(name: &Name, value: &PropertyValue) -> Result<T> {
    let number = match value {
        PropertyValue::Number(number) => Some(*number),
        PropertyValue::Text(text) => text.parse().ok(),
        PropertyValue::Boolean(_) => None,
    };
    let number = number.filter(|number| *number > 0).and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| {
        StatementError::new(name.at, format!("{} must be a number of tokens, at least 1", name.text))
    })
}

/// Google's models are a part of the request's path.
fn is_model_name(provider: Provider, name: &str) -> bool {
    let is_in_path = |byte: u8| byte.is_ascii_alphanumeric() || b"-._/@".contains(&byte);
    !name.trim().is_empty() && (provider != Provider::Google || name.bytes().all(is_in_path))
}

/// The address of a server. A key must not be a part of it, since statements can be read by all users.
fn url_of(name: &Name, url: &str) -> Result<String> {
    let is_http = ["http://", "https://"].iter().any(|protocol| url.starts_with(protocol));
    let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic() && !b"@?#".contains(&byte));
    if !is_http || !is_plain || !url.contains("://") || url.ends_with("://") {
        let message = "URL must be https://HOST:PORT/PATH or http://HOST:PORT/PATH, without a user, a password or a key";
        return Err(StatementError::new(name.at, message));
    }
    Ok(url.trim_end_matches('/').to_owned())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::parser::ast::Statement;
    use crate::parser::parse;

    pub(in crate::models) fn read(with: &str) -> Result<Definition> {
        let text = format!("CREATE MODEL sums WITH ({with});");
        let Some(Statement::CreateModel(create)) = parse(&text)?.pop() else { panic!("{text}") };
        Definition::read(&create.name, &create.properties)
    }

    #[test]
    fn definition_with_all_properties() {
        let with = "PROVIDER='Anthropic', MODEL='m', URL='https://proxy.example:8443/', KEY='${env:A_KEY}', \
                    SYSTEM='Sum up.', MAX_TOKENS=300, TOKENS_PER_DAY='2000000', AUDIT='hashes'";
        let expected = Definition {
            key: KeyReference::parse("${env:A_KEY}").ok(),
            system: Some("Sum up.".to_owned()),
            max_tokens: Some(300),
            tokens_per_day: Some(2_000_000),
            audit: Audit::Hashes,
            ..Definition::new("SUMS", Provider::Anthropic, "m", "https://proxy.example:8443")
        };
        assert_eq!(read(with).unwrap(), expected);
        let properties = expected.properties();
        let names: Vec<&str> = properties.iter().map(|(name, _)| *name).collect();
        assert_eq!(names.join(" "), "PROVIDER MODEL URL KEY SYSTEM MAX_TOKENS TOKENS_PER_DAY AUDIT");
        assert_eq!(properties[3].1, "${env:A_KEY}");
    }

    #[test]
    fn statement_of_a_local_model_is_read_as_written() {
        let with = "PROVIDER='local', MODEL='/it''s', FINGERPRINT='00112233445566778899AABBCCDDEEFF'";
        let definition = read(with).unwrap();
        let statement = definition.statement(IfTaken::Replace);
        let with =
            "PROVIDER='local', MODEL='/it''s', FINGERPRINT='00112233445566778899aabbccddeeff', AUDIT='none'";
        assert_eq!(statement, format!("CREATE OR REPLACE MODEL `SUMS` WITH ({with});"));
        assert_eq!(read(with), Ok(definition));
    }

    #[test]
    fn vector_space_is_that_of_the_weights() {
        let space = |with: &str| read(with).unwrap().vector_space();
        let local = |model, digit: &str| {
            space(&format!("PROVIDER='local', MODEL='{model}', FINGERPRINT='{}'", digit.repeat(32)))
        };
        assert_eq!(local("a/b", "1"), local("/copy", "1"));
        assert_ne!(local("a/b", "1"), local("a/b", "2"));
        assert_eq!(
            space("PROVIDER='google', MODEL='m'"),
            space("PROVIDER='google', MODEL='models/m', AUDIT='hashes'")
        );
        assert_ne!(space("PROVIDER='google', MODEL='m'"), space("PROVIDER='openai', MODEL='m'"));
    }

    #[test]
    fn providers_have_their_own_urls() {
        for (provider, url) in [
            ("openai", "https://api.openai.com/v1"),
            ("anthropic", "https://api.anthropic.com"),
            ("google", "https://generativelanguage.googleapis.com"),
        ] {
            assert_eq!(read(&format!("PROVIDER='{provider}', MODEL='m'")).unwrap().url, url);
        }
    }

    #[test]
    fn wrong_properties_name_the_remedy() {
        for (with, remedy) in [
            ("MODEL='m'", "PROVIDER='local', 'onnx', 'openai', 'anthropic' or 'google'"),
            ("PROVIDER='openai'", "needs MODEL"),
            ("PROVIDER='ollama', MODEL='m'", "openai also for Ollama"),
            ("PROVIDER='google', MODEL='a?b'", "no model called 'a?b'"),
            ("PROVIDER='openai', MODEL=''", "no model called ''"),
            ("PROVIDER='openai', MODEL='m', URL='localhost:11434'", "https://HOST:PORT/PATH"),
            ("PROVIDER='google', MODEL='m', URL='https://x/?key=abc'", "without a user, a password or a key"),
            ("PROVIDER='openai', MODEL='m', MAX_TOKENS=0", "a number of tokens, at least 1"),
            ("PROVIDER='openai', MODEL='m', MAX_TOKENS=5000000000", "a number of tokens, at least 1"),
            ("PROVIDER='openai', MODEL='m', AUDIT='no'", "'full' or 'hashes'"),
            ("PROVIDER='openai', MODEL='m', TEMPERATURE=1", "TEMPERATURE is not a property of a model"),
            ("PROVIDER='openai', MODEL='m', AUDIT='none'", "'full' or 'hashes'"),
            ("PROVIDER='local', MODEL='minilm'", "OWNER/NAME at huggingface.co, or the absolute path"),
            ("PROVIDER='local', MODEL='../minilm'", "OWNER/NAME"),
            ("PROVIDER='local', MODEL='a/b', REVISION='../c'", "a branch, a tag or a commit"),
            ("PROVIDER='local', MODEL='/a', REVISION='main'", "a folder has none"),
            ("PROVIDER='local', MODEL='a/b', FINGERPRINT='abc'", "32 digits"),
            ("PROVIDER='local', MODEL='a/b', URL='http://x'", "HF_ENDPOINT"),
            ("PROVIDER='local', MODEL='a/b', TOKENS_PER_DAY=5", "add AUDIT='hashes'"),
            ("PROVIDER='openai', MODEL=5", "a string in quotes"),
        ] {
            let error = read(with).unwrap_err().message;
            assert!(error.contains(remedy), "{with}: {error}");
        }
    }

    #[test]
    fn literal_key_is_refused_and_not_repeated() {
        let error = read("PROVIDER='openai', MODEL='m', KEY='sk-made-up'").unwrap_err().message;
        assert!(error.contains("${env:NAME}") && !error.contains("sk-made-up"), "{error}");
    }
}
