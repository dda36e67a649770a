//! A value in a request's headers: `header:NAME`, or `header:NAME[FIELD]` for one field of a list such as `t=1700000000,v1=5257a8`.

use std::fmt;
use std::str::FromStr;

use axum::http::{HeaderMap, HeaderName};

/// Where a value is in the headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// Names of the header, of which a request has one.
    names: Vec<HeaderName>,
    /// The field, if the header is a list of `FIELD=VALUE`.
    field: Option<String>,
}

/// The text names no header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} does not specify a header; expected header:NAME or header:NAME[FIELD]")]
pub struct ParseSourceError(String);

impl FromStr for Source {
    type Err = ParseSourceError;

    fn from_str(text: &str) -> Result<Self, ParseSourceError> {
        let wrong = || ParseSourceError(text.to_owned());
        let rest = text.strip_prefix("header:").ok_or_else(wrong)?;
        let (names, field) = match rest.strip_suffix(']') {
            Some(rest) => {
                let (names, field) = rest.split_once('[').ok_or_else(wrong)?;
                (names, Some(field.to_owned()))
            }
            None => (rest, None),
        };
        if field.as_ref().is_some_and(String::is_empty) {
            return Err(wrong());
        }
        let names: Result<Vec<HeaderName>, _> = names.split('|').map(str::parse).collect();
        Ok(Self { names: names.map_err(|_| wrong())?, field })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.names.iter().map(HeaderName::as_str).collect();
        write!(f, "header:{}", names.join("|"))?;
        self.field.as_ref().map_or(Ok(()), |field| write!(f, "[{field}]"))
    }
}

impl Source {
    /// The header's first name.
    pub fn name(&self) -> &HeaderName {
        &self.names[0]
    }

    /// The name of the field, if the header is a list.
    pub(super) fn field(&self) -> Option<&str> {
        self.field.as_deref()
    }

    /// Whether the value is in this header.
    pub fn is_in(&self, name: &HeaderName) -> bool {
        self.names.contains(name)
    }

    /// The value; the first one if a list has several.
    pub fn value<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        self.values(headers).next()
    }

    /// All values: a sender that changes its secret signs with the old one and with the new one.
    pub fn values<'a>(&self, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
        let text = self.names.iter().find_map(|name| headers.get(name)?.to_str().ok());
        let field = self.field.as_deref();
        let parts = text.into_iter().flat_map(move |text| {
            // Without a field, nothing separates.
            text.split(move |c: char| field.is_some() && (c == ',' || c == ';' || c.is_whitespace()))
        });
        parts.filter_map(move |part| match field {
            Some(field) => part.strip_prefix(field)?.strip_prefix('='),
            None => Some(part.trim()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(source: &str, header: (&'static str, &'static str)) -> Vec<String> {
        let headers = HeaderMap::from_iter([(header.0.parse().unwrap(), header.1.parse().unwrap())]);
        let source: Source = source.parse().unwrap();
        assert_eq!(source.to_string().parse(), Ok(source.clone()));
        source.values(&headers).map(str::to_owned).collect()
    }

    #[test]
    fn fields_of_lists() {
        let stripe = ("stripe-signature", "t=17, v1=a,v1=b,v0=c");
        assert_eq!(values("header:Stripe-Signature[v1]", stripe), ["a", "b"]);
        assert_eq!(values("header:Stripe-Signature[t]", stripe), ["17"]);
        assert_eq!(values("header:Stripe-Signature", stripe), ["t=17, v1=a,v1=b,v0=c"]);
        assert_eq!(values("header:Paddle[h1]", ("paddle", "ts=1;h1=AQ==")), ["AQ=="]);
        assert_eq!(values("header:webhook-id|svix-id", ("svix-id", "msg_1")), ["msg_1"]);
        assert_eq!(values("header:Other", stripe), [""; 0]);
    }

    #[test]
    fn wrong_sources_are_refused() {
        for text in ["", "X-Sign", "header:", "header:a b", "header:a[", "header:a[]", "header:a]"] {
            assert_eq!(text.parse::<Source>(), Err(ParseSourceError(text.to_owned())));
        }
    }
}
