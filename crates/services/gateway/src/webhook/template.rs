//! The text that a sender signs, such as `{header:X-Time}.{body}`.

use std::fmt;
use std::str::FromStr;

use super::source::{ParseSourceError, Source};

/// A text with places for parts of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template(Vec<Part>);

/// A part of the signed text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Part {
    /// Text of the template itself.
    Text(String),
    /// `{body}`: the body.
    Body,
    /// `{url}`: the URL as the sender called it.
    Url,
    /// `{form}`: the fields of the form by name, each as name and value without anything between. If the body is no form, the URL has its hash
    /// as `bodySHA256`.
    Form,
    /// `{header:NAME}`: a header.
    Header(Source),
}

/// The template cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseTemplateError {
    /// A place for something unknown.
    #[error("{{{0}}} is unknown; expected {{body}}, {{url}}, {{form}} or {{header:NAME}}")]
    Unknown(String),
    /// A brace without its counterpart.
    #[error("{0:?} has a {{ without a }}")]
    Open(String),
    /// A place for a header without its name.
    #[error(transparent)]
    Header(#[from] ParseSourceError),
    /// A signature that does not depend on the body proves nothing.
    #[error("{0:?} has neither {{body}} nor {{form}}, so the signature would be valid for any body")]
    WithoutBody(String),
}

impl Template {
    pub(super) fn parts(&self) -> &[Part] {
        &self.0
    }

    /// Whether the URL is signed, which the node must know as the sender calls it.
    pub fn has_url(&self) -> bool {
        self.0.contains(&Part::Url)
    }
}

impl FromStr for Template {
    type Err = ParseTemplateError;

    fn from_str(text: &str) -> Result<Self, ParseTemplateError> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            if !before.is_empty() {
                parts.push(Part::Text(before.to_owned()));
            }
            let (place, after) =
                after.split_once('}').ok_or_else(|| ParseTemplateError::Open(text.to_owned()))?;
            parts.push(match place {
                "body" => Part::Body,
                "url" => Part::Url,
                "form" => Part::Form,
                header if header.starts_with("header:") => Part::Header(header.parse()?),
                other => return Err(ParseTemplateError::Unknown(other.to_owned())),
            });
            rest = after;
        }
        if !rest.is_empty() {
            parts.push(Part::Text(rest.to_owned()));
        }
        if !parts.iter().any(|part| matches!(part, Part::Body | Part::Form)) {
            return Err(ParseTemplateError::WithoutBody(text.to_owned()));
        }
        Ok(Self(parts))
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in &self.0 {
            match part {
                Part::Text(text) => f.write_str(text)?,
                Part::Body => f.write_str("{body}")?,
                Part::Url => f.write_str("{url}")?,
                Part::Form => f.write_str("{form}")?,
                Part::Header(source) => write!(f, "{{{source}}}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_written_as_they_were_read() {
        for text in ["{body}", "v0:{header:x-time}:{body}", "{url}{form}", "{header:a[t]}.{body}!"] {
            assert_eq!(text.parse::<Template>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn wrong_templates_say_what_would_be_right() {
        for (text, problem) in [
            ("{bdy}", "{bdy} is unknown; expected {body}, {url}, {form} or {header:NAME}"),
            ("{body", "\"{body\" has a { without a }"),
            (
                "{url}",
                "\"{url}\" has neither {body} nor {form}, so the signature would be valid for any body",
            ),
            (
                "{header:}{body}",
                "\"header:\" does not specify a header; expected header:NAME or header:NAME[FIELD]",
            ),
        ] {
            assert_eq!(text.parse::<Template>().unwrap_err().to_string(), problem);
        }
    }
}
