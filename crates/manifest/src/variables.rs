//! `${var.NAME}` and `${secret.NAME}`. Other placeholders, such as Connect's `${env:NAME}`, are text here.

use std::collections::BTreeMap;

use crate::problem::suggestion;
use crate::secrets;

const VARIABLE: &str = "${var.";
const SECRET: &str = "${secret.";

/// The values of variables; `None` for one that is declared without a default.
#[derive(Debug, Default)]
pub(crate) struct Variables(pub(crate) BTreeMap<String, Option<String>>);

/// Where a text stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Secrets {
    Allowed,
    Refused,
}

/// Doubles each `$` before what looks like a variable or a secret, so that the text is read back as it is.
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, dollars, after)) = split_at_placeholder(rest) {
        escaped.extend([before, dollars, dollars]);
        rest = after;
    }
    escaped + rest
}

/// The text before the first placeholder, the run of `$` with which that begins, and the rest from its brace on.
fn split_at_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    let is_placeholder = |at: &usize| [VARIABLE, SECRET].iter().any(|start| text[*at..].starts_with(start));
    let brace = text.match_indices("${").map(|(at, _)| at).find(is_placeholder)? + 1;

    let before = text[..brace].trim_end_matches('$');
    Some((before, &text[before.len()..brace], &text[brace..]))
}

impl Variables {
    /// Replaces variables by their values, and secrets by [references](secrets::reference).
    pub(crate) fn expand(&self, text: &str, secrets: Secrets) -> Result<String, String> {
        if text.contains('\0') {
            return Err("a value cannot contain a null character".to_owned());
        }

        let mut expanded = String::with_capacity(text.len());
        let mut rest = text;
        while let Some((before, dollars, after)) = split_at_placeholder(rest) {
            expanded.extend([before, &dollars[..dollars.len() / 2]]);
            rest = after;
            if dollars.len() % 2 == 1 {
                let (placeholder, after) =
                    after[1..].split_once('}').ok_or("a variable is missing its closing brace")?;
                expanded += &self.value(placeholder, secrets)?;
                rest = after;
            }
        }
        Ok(expanded + rest)
    }

    fn value(&self, placeholder: &str, secrets: Secrets) -> Result<String, String> {
        let (kind, name) = placeholder.split_once('.').unwrap_or_default();
        if kind == "secret" {
            return match secrets {
                Secrets::Allowed => secrets::check_name(name).map(|()| secrets::reference(name)),
                Secrets::Refused => {
                    Err("secrets are allowed only in connectors, pipelines and webhooks".to_owned())
                }
            };
        }

        match self.0.get(name) {
            Some(Some(value)) => Ok(value.clone()),
            Some(None) => {
                Err(format!("the variable {name} has no value; set it with --env or --var {name}=VALUE"))
            }
            None => Err(self.undeclared(name)),
        }
    }

    pub(crate) fn undeclared(&self, name: &str) -> String {
        let known: Vec<&str> = self.0.keys().map(String::as_str).collect();
        format!("ottla.yaml declares no variable {name}{}", suggestion(name, &known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(text: &str) -> Result<String, String> {
        let variables =
            Variables([("host".into(), Some("${var.port}".into())), ("port".into(), None)].into());
        variables.expand(text, Secrets::Refused)
    }

    #[test]
    fn only_own_placeholders_are_replaced_and_only_once() {
        assert_eq!(expand("${env:A} ${topic} $$ ${var.host}").unwrap(), "${env:A} ${topic} $$ ${var.port}");
    }

    #[test]
    fn doubled_dollar_is_text() {
        assert_eq!(expand("$${var.a} $$${var.host}").unwrap(), "${var.a} $${var.port}");
        assert_eq!(escaped("$${secret.A} ${b}"), "$$$${secret.A} ${b}");
    }

    #[test]
    fn mistakes_have_a_remedy() {
        for (text, cause) in [
            ("${var.hots}", "did you mean host?"),
            ("${var.port}", "--var port=VALUE"),
            ("${var.host", "closing brace"),
            ("${secret.A}", "only in connectors"),
        ] {
            assert!(expand(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
