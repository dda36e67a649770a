//! Tokens of OAuth 2 for a client with a secret (RFC 6749, 4.4).

use std::io;
use std::time::{Duration, SystemTime};

use ottla_connect_core::TaskError;
use ottla_http::percent::encode_form;
use ottla_http::{Authorization, HttpClient, HttpOptions};
use serde_json::Value;

use super::masking::{client, server};
use super::verdict::Verdict;

/// A request for a token. Each pair is the name of a field and its value.
#[derive(Clone)]
pub(super) struct ClientForm {
    pub(super) grant_type: (String, String),
    pub(super) id: (String, String),
    pub(super) secret: (String, String),
    pub(super) scope: Option<String>,
    /// Whether name and secret are in the body, and not in a header.
    pub(super) is_in_body: bool,
    /// The name of the token in the answer.
    pub(super) token_property: String,
    /// After an answer with one of these statuses, the token counts as expired.
    pub(super) renewing: Vec<u16>,
}

/// The current token and where it comes from.
pub(super) struct Tokens {
    form: ClientForm,
    client: HttpClient,
    current: Option<String>,
}

impl ClientForm {
    fn header(&self) -> Option<(String, String)> {
        let login = Authorization::Basic { user: &self.id.1, password: &self.secret.1 };
        (!self.is_in_body).then(|| login.header())
    }

    fn body(&self) -> String {
        let scope = self.scope.as_ref().map(|scope| ("scope".to_owned(), scope.clone()));
        let login = [&self.id, &self.secret].into_iter().filter(|_| self.is_in_body);
        let fields = std::iter::once(&self.grant_type).chain(&scope).chain(login);
        let fields = fields.map(|(name, value)| format!("{}={}", encode_form(name), encode_form(value)));
        fields.collect::<Vec<_>>().join("&")
    }

    /// The header `Authorization` that an answer allows.
    fn authorization(&self, answer: &[u8]) -> Option<String> {
        let answer: Value = serde_json::from_slice(answer).ok()?;
        let token = answer.get(&self.token_property)?.as_str()?;
        let kind = answer.get("token_type").and_then(Value::as_str).unwrap_or("Bearer");
        Some(format!("{kind} {token}"))
    }
}

impl Tokens {
    pub(super) fn new(form: ClientForm, url: &str, options: HttpOptions) -> Result<Self, TaskError> {
        let client = client("oauth2.access.token.url", url, options)?;
        Ok(Self { form, client, current: None })
    }

    /// The header `Authorization`, with a new token if there is none.
    pub(super) async fn authorization(&mut self) -> Result<String, (String, Duration)> {
        if let Some(current) = &self.current {
            return Ok(current.clone());
        }
        let mut headers =
            vec![("Content-Type", "application/x-www-form-urlencoded"), ("Accept", "application/json")];
        let login = self.form.header();
        headers.extend(login.as_ref().map(|(name, value)| (&**name, &**value)));
        let answer: io::Result<_> = self.client.post("", &headers, self.form.body().as_bytes()).await;
        match Verdict::of(&self.client.url(), &answer, SystemTime::now()) {
            Verdict::Done => {}
            // The server refuses the client and not a record.
            Verdict::Refused(cause) => {
                return Err((cause.replace("the record", "to issue a token"), Duration::ZERO));
            }
            Verdict::Again { cause, after } => return Err((cause, after)),
        }
        let body = answer.map(|answer| answer.body).unwrap_or_default();
        let token = self.form.authorization(&body).ok_or_else(|| {
            let cause =
                format!("{} answers without {}", server(&self.client.url()), self.form.token_property);
            (cause, Duration::ZERO)
        })?;
        Ok(self.current.insert(token).clone())
    }

    /// Whether an answer with this status means that the token has expired. It is then dropped.
    pub(super) fn handle_status(&mut self, status: u16) -> bool {
        let is_expired = self.form.renewing.contains(&status);
        if is_expired {
            self.current = None;
        }
        is_expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(is_in_body: bool) -> ClientForm {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        ClientForm {
            grant_type: pair("grant_type", "client_credentials"),
            id: pair("client_id", "me"),
            secret: pair("client_secret", "x+y&z"),
            scope: Some("a b".to_owned()),
            is_in_body,
            token_property: "access_token".to_owned(),
            renewing: vec![401],
        }
    }

    #[test]
    fn credentials_stand_in_the_header_or_in_the_body() {
        let form = (form(false), form(true));
        assert_eq!(form.0.header().unwrap().1, "Basic bWU6eCt5Jno=");
        assert_eq!(form.0.body(), "grant_type=client_credentials&scope=a+b");
        assert_eq!(form.1.header(), None);
        assert_eq!(
            form.1.body(),
            "grant_type=client_credentials&scope=a+b&client_id=me&client_secret=x%2By%26z"
        );
    }

    #[test]
    fn tokens_in_answers() {
        let read = |answer: &str| form(false).authorization(answer.as_bytes());
        assert_eq!(read("{\"access_token\":\"t\"}").unwrap(), "Bearer t");
        assert_eq!(read("{\"access_token\":\"t\",\"token_type\":\"DPoP\"}").unwrap(), "DPoP t");
        assert_eq!(read("{\"id_token\":\"t\"}"), None);
        assert_eq!(read("<html>"), None);
    }
}
