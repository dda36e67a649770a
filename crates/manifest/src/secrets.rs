//! References to secrets within values.
//!
//! A reference stays in its value until that is sent, so that no plan or message has the secret. It is the name between two null
//! characters, which no file can have.

use std::collections::BTreeMap;

const MARK: char = '\0';

/// A shorter secret would match ordinary words of a message.
const HIDDEN_BYTES_MIN: usize = 4;

/// The start of the names of the environment variables with secrets. With it, a folder cannot read other variables of a CI job.
pub const PREFIX: &str = "OTTLA_SECRET_";

/// A secret whose value is needed, but not given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing(pub String);

impl std::fmt::Display for Missing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the secret {0} is needed; set the environment variable {PREFIX}{0}", self.0)
    }
}

/// The reference to the secret with this name.
pub fn reference(name: &str) -> String {
    format!("{MARK}{name}{MARK}")
}

/// Whether a value has a reference.
pub fn has_reference(value: &str) -> bool {
    value.contains(MARK)
}

/// A name for the secret in a setting of an object.
pub fn name_for(object: &str, setting: &str) -> String {
    let letter =
        |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_uppercase() } else { '_' };
    format!("{object}_{setting}").chars().map(letter).collect()
}

pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Ok(());
    }
    Err("a secret name may contain only letters, digits and _, because it is part of an environment variable name"
        .to_owned())
}

/// The names of the secrets in a value.
pub fn names(value: &str) -> impl Iterator<Item = &str> {
    value.split(MARK).skip(1).step_by(2)
}

/// A value as a file has it.
pub fn shown(value: &str) -> String {
    let part = |(index, part): (usize, &str)| {
        if index % 2 == 0 { part.to_owned() } else { format!("${{secret.{part}}}") }
    };
    value.split(MARK).enumerate().map(part).collect()
}

/// A message with references in place of the values of `secrets`, which are keyed by name.
pub fn hidden(message: &str, secrets: &BTreeMap<String, String>) -> String {
    let message = shown(message);
    let mut rest = message.as_str();
    let mut result = String::new();

    while let Some(first) = rest.chars().next() {
        let candidates = secrets.iter().filter(|(_, value)| value.len() >= HIDDEN_BYTES_MIN);
        let found =
            candidates.filter(|(_, value)| rest.starts_with(*value)).max_by_key(|(_, value)| value.len());

        if let Some((name, value)) = found {
            result.push_str(&shown(&reference(name)));
            rest = &rest[value.len()..];
        } else {
            // A secret such as `secret` also occurs in each reference.
            let (kept, after) =
                rest.split_at(leading_reference(rest).map_or_else(|| first.len_utf8(), str::len));
            result.push_str(kept);
            rest = after;
        }
    }
    result
}

/// The `${secret.NAME}` with which a text begins.
fn leading_reference(text: &str) -> Option<&str> {
    let (name, after) = text.strip_prefix("${secret.")?.split_once('}')?;
    check_name(name).ok().map(|()| &text[..text.len() - after.len()])
}

/// The value with its secrets. One that is not given keeps its `stored` value, if the text around it is unchanged.
///
/// # Errors
///
/// A secret is neither given nor stored.
pub fn reveal(
    value: &str,
    stored: Option<&str>,
    given: &dyn Fn(&str) -> Option<String>,
) -> Result<String, Missing> {
    // The known texts before, between and after the secrets that are not given.
    let mut known = vec![String::new()];
    let mut missing = None;
    for (index, part) in value.split(MARK).enumerate() {
        match (if index % 2 == 0 { Some(part.to_owned()) } else { given(part) }, known.last_mut()) {
            (Some(text), Some(last)) => last.push_str(&text),
            _ => {
                missing.get_or_insert(part);
                known.push(String::new());
            }
        }
    }

    match (missing, stored) {
        (None, _) => Ok(known.concat()),
        (Some(_), Some(stored)) if matches(&known, stored) => Ok(stored.to_owned()),
        (Some(name), _) => Err(Missing(name.to_owned())),
    }
}

/// Whether a text consists of these parts, with anything between them.
fn matches(parts: &[String], text: &str) -> bool {
    let [first, middle @ .., last] = parts else { return false };
    let inner = text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));

    let after = |rest: &'_ str, part: &String| rest.find(part.as_str()).map(|at| at + part.len());
    inner
        .and_then(|inner| middle.iter().try_fold(inner, |rest, part| Some(&rest[after(rest, part)?..])))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(host: &str) -> String {
        format!("db://{host}?password={}&ssl", reference("KEY"))
    }

    #[test]
    fn given_secret_replaces_the_stored_one() {
        let revealed = reveal(&url("a"), Some("db://a?password=old&ssl"), &|_| Some("n%w".to_owned()));
        assert_eq!(revealed.unwrap(), "db://a?password=n%w&ssl");
    }

    #[test]
    fn stored_secret_stays_only_if_the_rest_is_unchanged() {
        let stored = "db://a?password=old&ssl";
        assert_eq!(reveal(&url("a"), Some(stored), &|_| None).unwrap(), stored);

        for (host, stored) in [("b", Some(stored)), ("a", None)] {
            assert_eq!(reveal(&url(host), stored, &|_| None), Err(Missing("KEY".to_owned())));
        }
    }

    #[test]
    fn overlapping_secrets_are_hidden_whole_and_once() {
        let secrets = [("A", "sesame"), ("B", "sesame-street"), ("C", "secret"), ("D", "no")];
        let secrets = secrets.map(|(name, value)| (name.to_owned(), value.to_owned())).into();

        let once = hidden("no login for sesame-street or sesame", &secrets);
        assert_eq!(once, "no login for ${secret.B} or ${secret.A}");
        assert_eq!(hidden(&once, &secrets), once);
    }

    #[test]
    fn references_are_shown_by_name() {
        assert_eq!(shown(&url("a")), "db://a?password=${secret.KEY}&ssl");
        assert_eq!(name_for("shop-sink", "connection.password"), "SHOP_SINK_CONNECTION_PASSWORD");
    }
}
