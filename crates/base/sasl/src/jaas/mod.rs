//! JAAS configurations: `sasl.jaas.config`, and the files of older installations.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required
//!     username="admin" password="secret" user_alice="secret";
//! ```

mod tokens;

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::{Mechanism, Secret};
use tokens::{Place, Token, Tokens};

/// An error in a JAAS configuration, with its position. It never includes option values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column} of the JAAS configuration: {reason}")]
pub struct JaasError {
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
    /// The cause, and what was expected.
    pub reason: String,
}

/// How the module's result affects the other modules of its section. Kafka uses one module in each section, so it has
/// no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlFlag {
    /// `required`
    Required,
    /// `requisite`
    Requisite,
    /// `sufficient`
    Sufficient,
    /// `optional`
    Optional,
}

impl ControlFlag {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Required => "required",
            Self::Requisite => "requisite",
            Self::Sufficient => "sufficient",
            Self::Optional => "optional",
        }
    }
}

/// A login module with its options, as in `sasl.jaas.config`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// Its Java class.
    pub name: String,
    /// Its control flag.
    pub flag: ControlFlag,
    /// Its options, which may be secret.
    pub options: BTreeMap<String, Secret>,
}

impl LoginModule {
    /// The value of an option.
    pub fn option(&self, name: &str) -> Option<&Secret> {
        self.options.get(name)
    }

    /// The users of PLAIN with their passwords, from the options `user_NAME`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.options.iter().filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)))
    }

    /// Whether it is Kafka's module for this mechanism.
    pub fn is_for(&self, mechanism: Mechanism) -> bool {
        let expected = match mechanism {
            Mechanism::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Mechanism::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
            Mechanism::Oauthbearer => "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
            Mechanism::Gssapi => "com.sun.security.auth.module.Krb5LoginModule",
        };
        self.name == expected
    }

    /// The module in the format of `sasl.jaas.config`, including its secrets.
    pub fn to_text(&self) -> String {
        let quoted = |text: &str| {
            text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
        };
        let option = |(name, value): (&String, &Secret)| {
            format!(" \"{}\"=\"{}\"", quoted(name), quoted(value.expose()))
        };
        let options: String = self.options.iter().map(option).collect();
        format!("\"{}\" {}{options};", quoted(&self.name), self.flag.as_str())
    }

    fn read(tokens: &mut Tokens<'_>) -> Result<Self, JaasError> {
        let name = word(tokens, "the class of a login module")?;
        let (place, flag) = tokens.next()?;
        let flag = match &flag {
            Token::Word(flag) => control_flag(flag),
            _ => None,
        };
        let flag = flag.ok_or_else(|| {
            place.error("expected required, requisite, sufficient or optional after the class of the module")
        })?;
        let mut options = BTreeMap::new();
        loop {
            let (place, token) = tokens.next()?;
            match token {
                Token::Symbol(';') => return Ok(Self { name, flag, options }),
                Token::Word(option) | Token::Quoted(option) => {
                    let value = option_value(tokens, &option)?;
                    options.insert(option, value);
                }
                Token::End => return Err(place.error("expected ; after the last option of the module")),
                Token::Symbol(_) => return Err(place.error("expected an option as name=\"value\", or ;")),
            }
        }
    }
}

/// Parses `sasl.jaas.config`, which has exactly one module.
impl FromStr for LoginModule {
    type Err = JaasError;

    fn from_str(text: &str) -> Result<Self, JaasError> {
        let mut tokens = Tokens::new(text);
        let module = Self::read(&mut tokens)?;
        match tokens.next()? {
            (_, Token::End) => Ok(module),
            (place, _) => {
                Err(place.error("expected nothing after ;: the configuration holds one login module"))
            }
        }
    }
}

/// A file with sections such as `KafkaServer { … };`, which `java.security.auth.login.config` names.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JaasFile {
    sections: BTreeMap<String, Vec<LoginModule>>,
}

impl JaasFile {
    /// The modules of a section: `KafkaServer`, `KafkaClient`, or a listener's own such as `internal.KafkaServer`.
    pub fn section(&self, name: &str) -> Option<&[LoginModule]> {
        self.sections.get(name).map(Vec::as_slice)
    }

    fn read_section(tokens: &mut Tokens<'_>) -> Result<Vec<LoginModule>, JaasError> {
        symbol(tokens, '{', "expected { after the name of the section")?;
        let mut modules = Vec::new();
        while !tokens.skip_symbol('}')? {
            modules.push(LoginModule::read(tokens)?);
        }
        symbol(tokens, ';', "expected ; after the section's }")?;
        Ok(modules)
    }
}

impl FromStr for JaasFile {
    type Err = JaasError;

    fn from_str(text: &str) -> Result<Self, JaasError> {
        let mut tokens = Tokens::new(text);
        let mut sections = BTreeMap::new();
        loop {
            let (place, name) = match tokens.next()? {
                (_, Token::End) => return Ok(Self { sections }),
                (place, Token::Word(name) | Token::Quoted(name)) => (place, name),
                (place, _) => return Err(place.error("expected the name of a section")),
            };
            let modules = Self::read_section(&mut tokens)?;
            if sections.contains_key(&name) {
                return Err(place.error(format!("the section {name} is defined twice")));
            }
            sections.insert(name, modules);
        }
    }
}

fn control_flag(text: &str) -> Option<ControlFlag> {
    use ControlFlag::{Optional, Required, Requisite, Sufficient};
    [Required, Requisite, Sufficient, Optional]
        .into_iter()
        .find(|flag| text.eq_ignore_ascii_case(flag.as_str()))
}

fn option_value(tokens: &mut Tokens<'_>, option: &str) -> Result<Secret, JaasError> {
    let missing = |place: Place| place.error(format!("expected {option}=\"value\""));
    match tokens.next()? {
        (_, Token::Symbol('=')) => {}
        (place, _) => return Err(missing(place)),
    }
    match tokens.next()? {
        (_, Token::Word(value) | Token::Quoted(value)) => Ok(value.into()),
        (place, _) => Err(missing(place)),
    }
}

fn word(tokens: &mut Tokens<'_>, expected: &str) -> Result<String, JaasError> {
    match tokens.next()? {
        (_, Token::Word(word) | Token::Quoted(word)) => Ok(word),
        (place, _) => Err(place.error(format!("expected {expected}"))),
    }
}

fn symbol(tokens: &mut Tokens<'_>, expected: char, reason: &str) -> Result<(), JaasError> {
    match tokens.next()? {
        (_, Token::Symbol(symbol)) if symbol == expected => Ok(()),
        (place, _) => Err(place.error(reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

    fn module(text: &str) -> LoginModule {
        text.parse().unwrap()
    }

    fn option(options: &str) -> String {
        module(&format!("M required {options};")).option("a").unwrap().expose().to_owned()
    }

    #[test]
    fn module_has_own_login_and_users() {
        let text =
            format!("{PLAIN} required\n  username=\"admin\" password='s;e' user_al-ice=\"x\" user_bob=y;");
        let module = module(&text);
        assert!(module.is_for(Mechanism::Plain) && !module.is_for(Mechanism::Oauthbearer));
        assert_eq!(module.to_text().parse(), Ok(module.clone()));
        assert_eq!(module.option("password").unwrap().expose(), "s;e");
        let users: Vec<_> = module.users().map(|(user, password)| (user, password.expose())).collect();
        assert_eq!(users, [("al-ice", "x"), ("bob", "y")]);
    }

    #[test]
    fn quoted_values_have_javas_escapes() {
        assert_eq!(option(r#"a="b\"c\\d\te\101f\q""#), "b\"c\\d\teAfq");
        assert_eq!(option("a='\"'"), "\"");
        assert_eq!(option("a=\"\""), "");
        assert_eq!(option("a=\"// no comment\" // a comment\n/* and\n one more */"), "// no comment");
    }

    #[test]
    fn errors_name_the_position_without_values() {
        let check = |text: &str, expected: &str| {
            let error = text.parse::<LoginModule>().unwrap_err();
            let prefix = "line ";
            assert_eq!(error.to_string().strip_prefix(prefix).unwrap(), expected, "{text}");
        };
        let of = "of the JAAS configuration:";
        check("", &format!("1, column 1 {of} expected the class of a login module"));
        check(
            "M password=\"secret\";",
            &format!(
                "1, column 3 {of} expected required, requisite, sufficient or optional after the class of the module"
            ),
        );
        check(
            "M required a=\"secret\"",
            &format!("1, column 22 {of} expected ; after the last option of the module"),
        );
        check("M required\n a \"secret\";", &format!("2, column 4 {of} expected a=\"value\""));
        check("M required a=;", &format!("1, column 14 {of} expected a=\"value\""));
        check(
            "M required a=12secret;",
            &format!("1, column 14 {of} a value that begins with a digit, a dot or a minus must be quoted"),
        );
        check(
            "M required a=\"secret\nb\";",
            &format!("1, column 14 {of} the quote is not closed on its line"),
        );
        check(
            "M required; N required;",
            &format!("1, column 13 {of} expected nothing after ;: the configuration holds one login module"),
        );
        check("M required /* a=\"secret\";", &format!("1, column 12 {of} the comment is not closed"));
    }

    #[test]
    fn files_have_sections() {
        let text = format!(
            "// Of a broker.\nKafkaServer {{\n  {PLAIN} required username=a password=b;\n}};\n\
             internal.KafkaServer {{ N optional; O sufficient; }};\nKafkaClient {{ }};"
        );
        let file: JaasFile = text.parse().unwrap();
        assert_eq!(file.section("KafkaServer").unwrap()[0].name, PLAIN);
        assert_eq!(file.section("internal.KafkaServer").unwrap().len(), 2);
        assert_eq!(file.section("KafkaClient"), Some(&[][..]));
        assert_eq!(file.section("Client"), None);
    }

    #[test]
    fn malformed_files_are_refused() {
        for text in
            ["A", "A {", "A { M required; }", "A { M required; ", "{ };", "A { }; A { };", "A { M; };"]
        {
            assert!(text.parse::<JaasFile>().is_err(), "{text}");
        }
    }

    #[test]
    fn debug_output_holds_no_secret() {
        assert!(!format!("{:?}", module("M required password=\"secret\";")).contains("secret"));
    }
}
