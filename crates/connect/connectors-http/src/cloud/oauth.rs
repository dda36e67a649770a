//! Requests for tokens of OAuth 2 (RFC 6749), and the files that hold their keys.

use std::fs::File;
use std::io::{self, Read as _};
use std::time::SystemTime;

use ottla_connect_core::TaskError;
use ottla_http::percent::encode_form;
use ottla_http::{HttpClient, HttpResponse};
use serde_json::Value;

use crate::http::masking::{server, shown};

/// The grant type of a signed token (RFC 7523).
pub const JWT_GRANT: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";

/// No key is longer.
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;

/// What a server has answered to a request for a token.
pub struct Grant {
    /// Bearer token for requests.
    pub token: String,
    /// All fields of the answer.
    pub answer: Value,
}

/// Posts a form to the client's URL. `remedy` says what to check if the server refuses it.
pub async fn request_token(
    client: &HttpClient,
    form: &[(&str, &str)],
    remedy: &str,
) -> Result<Grant, TaskError> {
    let fields: Vec<_> = form.iter().map(|(name, value)| format!("{name}={}", encode_form(value))).collect();
    let headers = [("Content-Type", "application/x-www-form-urlencoded"), ("Accept", "application/json")];
    grant(&client.url(), client.post("", &headers, fields.join("&").as_bytes()).await, remedy)
}

/// The token in an answer. A refusal does not stop the task: administrators can mend keys and rights while it waits.
pub(crate) fn grant(url: &str, answer: io::Result<HttpResponse>, remedy: &str) -> Result<Grant, TaskError> {
    let server = server(url);
    let response =
        answer.map_err(|error| TaskError::retriable(format!("the login at {server} failed: {error}")))?;
    let status = response.status;
    if status != 200 {
        let text = shown("", &response.body);
        let cause = match status {
            408 | 429 | 500.. => format!("the login at {server} failed with status {status}{text}"),
            _ => format!("{server} rejected the login with status {status}{text}; {remedy}"),
        };
        return Err(TaskError::Again { cause, after: response.wait(SystemTime::now()) });
    }
    let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    match answer["access_token"].as_str().filter(|token| !token.is_empty()) {
        Some(token) => Ok(Grant { token: token.to_owned(), answer }),
        None => Err(TaskError::retriable(format!(
            "the login response from {server} does not contain access_token; {remedy}"
        ))),
    }
}

/// The text of the file that the setting `key` names.
pub(crate) fn read_key_file(key: &str, path: &str) -> Result<String, TaskError> {
    let read = || {
        // Opening a pipe would wait for ever.
        let found = std::fs::metadata(path)?;
        if !found.is_file() || found.len() > KEY_FILE_BYTES_MAX {
            return Err(io::Error::other("it is not a regular file, or is larger than 1 MiB"));
        }
        let mut bytes = Vec::new();
        File::open(path)?.take(KEY_FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        // The decoder's error would show a byte of the key.
        Ok(ottla_java::text::decode(&bytes).map_err(|_| io::Error::other("save it as UTF-8"))?.into_owned())
    };
    // Users mix up the settings for a key and for its file.
    if path.starts_with('{') || path.contains("PRIVATE KEY") {
        return Err(TaskError::Stop(format!(
            "{key} contains the key itself: set it to the path of the key file"
        )));
    }
    read().map_err(|error| {
        TaskError::Stop(format!(
            "{key}: cannot read {path}: {error}; the file must be on each node that runs connectors"
        ))
    })
}

/// Seconds since 1970.
pub fn unix_seconds() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_to_a_login() {
        let outcome = |status, body: &str| {
            let answer = HttpResponse { status, body: body.into(), ..HttpResponse::default() };
            match grant("https://a:443/token", Ok(answer), "check it") {
                Ok(grant) => grant.token,
                Err(TaskError::Again { cause, .. } | TaskError::Stop(cause)) => cause,
            }
        };
        assert_eq!(outcome(200, r#"{"access_token":"t"}"#), "t");
        assert_eq!(
            outcome(200, "<html>"),
            "the login response from https://a:443 does not contain access_token; check it"
        );
        assert_eq!(outcome(400, "no"), "https://a:443 rejected the login with status 400: no; check it");
        assert_eq!(outcome(503, ""), "the login at https://a:443 failed with status 503");
    }

    #[test]
    fn key_in_place_of_its_file_is_not_shown() {
        let error = read_key_file("keyfile", r#"{"private_key": "secret"}"#).unwrap_err();
        assert_eq!(
            error,
            TaskError::Stop("keyfile contains the key itself: set it to the path of the key file".to_owned())
        );
    }

    #[test]
    fn folder_is_no_key_file() {
        let folder = tempfile::tempdir().unwrap();
        let error = read_key_file("keyfile", folder.path().to_str().unwrap()).unwrap_err();
        assert!(
            matches!(error, TaskError::Stop(cause) if cause.contains("not a regular file, or is larger than 1 MiB"))
        );
    }
}
