//! What counts as a secret: in settings and in SQL statements.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::script::tokens;

/// Settings with these parts in their names are secret. Names are compared in lower case, without dots, hyphens and underscores.
const SECRET_NAMES: [&str; 18] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "jaas",
    "credential",
    "authorization",
    "userinfo",
    "connectionstring",
    "private",
    "keystorekey",
    "accesskey",
    "accountkey",
    "sharedkey",
    "apikey",
    "keyfile",
    "httpheaders",
];

/// Values with these parts are secret, such as `jdbc:postgresql://host/db?password=x`.
const SECRET_VALUES: [&str; 8] =
    ["password=", "pwd=", "secret=", "token=", "key=", "sig=", "signature=", "bearer "];

/// The length from which a part of a URL's path counts as a token, as in the URLs of Slack's webhooks.
const URL_TOKEN_MIN: usize = 20;

/// Settings of connectors that are shown even if the worker has not said which ones are passwords.
const HARMLESS: [&str; 5] = ["connector.class", "name", "tasks.max", "topics", "topics.regex"];

/// Properties of SQL statements whose values are shown.
const HARMLESS_IN_SQL: [&str; 4] = ["KAFKA_TOPIC", "FORMAT", "KEY_FORMAT", "VALUE_FORMAT"];

/// Whether the name or the value of a setting shows that it is secret.
pub fn is_secret(name: &str, value: &Value) -> bool {
    let name = name.to_ascii_lowercase().replace(['.', '-', '_'], "");
    let is_named = SECRET_NAMES.iter().any(|word| name.contains(word)) && !name.ends_with("type");
    !value.is_null() && (is_named || value.as_str().is_some_and(has_secret))
}

fn has_secret(value: &str) -> bool {
    let lower = value.to_ascii_lowercase();
    let has_login = |rest: &str| {
        // A password may have a slash that is not escaped.
        let before_query = rest.split(['?', ' ']).next().unwrap_or_default();
        before_query.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
    };
    let has_token = |rest: &str| {
        let parts = rest.split(['/', '?', '&', '=']).skip(1);
        parts
            .filter(|part| part.len() >= URL_TOKEN_MIN)
            .any(|part| part.bytes().any(|byte| byte.is_ascii_digit()))
    };
    SECRET_VALUES.iter().any(|word| lower.contains(word))
        || lower.split("://").skip(1).any(|rest| has_login(rest) || lower.starts_with("http") && has_token(rest))
        // jdbc:oracle:thin:ann/secret@host
        || lower.starts_with("jdbc:oracle:") && lower.split_once('@').is_some_and(|(login, _)| login.contains('/'))
}

/// The settings of a connector, with `hidden` in place of secrets. `passwords` are the settings with the type `PASSWORD`; if they are not
/// known, nearly all values are hidden.
pub(crate) fn connector_settings(
    config: &Value,
    passwords: Option<&BTreeSet<String>>,
    hidden: &str,
) -> Value {
    let settings = config.as_object().into_iter().flatten().map(|(key, value)| {
        let is_password = match passwords {
            Some(passwords) => passwords.contains(key),
            None => !HARMLESS.contains(&key.as_str()),
        };
        (key.clone(), if is_password || is_secret(key, value) { json!(hidden) } else { value.clone() })
    });
    Value::Object(settings.collect::<Map<_, _>>())
}

/// An SQL script without comments, and with `hidden` in place of its strings, except names of topics and formats.
pub(crate) fn statements(script: &str, hidden: &str) -> String {
    let mut shown = String::with_capacity(script.len());
    let mut before = ["", ""];
    for token in tokens(script).filter(|token| !token.starts_with("--") && !token.starts_with("/*")) {
        let [name, sign] = before;
        let is_harmless = sign == "=" && HARMLESS_IN_SQL.iter().any(|known| known.eq_ignore_ascii_case(name));
        // Double quotes are for names, but users also write values with them.
        let is_string = token.starts_with('\'') || sign == "=" && token.starts_with('"');
        if is_string && !is_harmless {
            shown.extend(["'", hidden, "'"]);
        } else {
            shown.push_str(token);
        }
        if !token.trim().is_empty() {
            before = [sign, token];
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_by_name_and_value() {
        for (key, value) in [
            ("schema.history.internal.consumer.sasl.jaas.config", "x"),
            ("producer.override.ssl.keystore.key", "x"),
            ("AWS_ACCESS_KEY", "x"),
            ("http.headers.authorization", "x"),
            ("http.headers.additional", "X-Auth:x"),
            ("connection.api-key", "x"),
            ("value.converter.basic.auth.user.info", "ann:x"),
            ("connection.uri", "mongodb://ann:se/cret@host:27017/db"),
            ("connection.url", "jdbc:postgresql://host/db?user=ann&password=x"),
            ("connection.url", "jdbc:sqlserver://host;user=ann;Password=x"),
            ("connection.url", "jdbc:oracle:thin:ann/x@host:1521/db"),
            ("http.url", "https://host/in?api_key=x"),
            ("webhook.url", "https://hooks.example.com/services/T01/B02/a1B2c3D4e5F6g7H8i9J0k1L2"),
        ] {
            assert!(is_secret(key, &json!(value)), "{key}={value}");
        }
        for (key, value) in [
            ("connection.url", "jdbc:postgresql://host:5432/db?user=a@b"),
            ("key.converter", "org.A"),
            ("url", "http://ann@h:1/"),
            ("http.url", "https://orders-1.eu-central-1.example.com/v2/events"),
            ("http.authorization.type", "static"),
        ] {
            assert!(!is_secret(key, &json!(value)), "{key}={value}");
        }
    }

    #[test]
    fn unknown_settings_are_hidden_without_their_types() {
        let config = json!({"connector.class": "a.B", "topics": "t", "license": "L", "file": "/a"});
        let expected = json!({"connector.class": "a.B", "topics": "t", "license": "-", "file": "-"});
        assert_eq!(connector_settings(&config, None, "-"), expected);
    }

    #[test]
    fn strings_of_statements_are_hidden() {
        let script = "CREATE STREAM s WITH (kafka_topic = 'a'); -- ann's\nDEFINE k = \"x\"; CREATE MODEL `m` WITH (URL='it''s";
        let expected =
            "CREATE STREAM s WITH (kafka_topic = 'a'); \nDEFINE k = '-'; CREATE MODEL `m` WITH (URL='-'";
        assert_eq!(statements(script, "-"), expected);
    }
}
