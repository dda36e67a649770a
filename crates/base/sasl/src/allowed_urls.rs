//! The URLs that OAUTHBEARER logins may request.

/// The setting with their list, separated by commas. In Kafka it is a system property.
pub const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// A URL that is not in [`ALLOWED_URLS`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key} does not list the URL: set it in the same file, or in KAFKA_OPTS by -D{key}={0}", key = ALLOWED_URLS)]
pub struct ForbiddenUrl(String);

/// Checks that `allowed` contains a URL. Otherwise a changed configuration could make a process request any URL.
///
/// # Errors
///
/// If it does not.
pub fn check_allowed(url: &str, allowed: Option<&str>) -> Result<(), ForbiddenUrl> {
    let is_allowed = allowed.unwrap_or_default().split(',').any(|allowed| allowed.trim() == url);
    if is_allowed { Ok(()) } else { Err(ForbiddenUrl(url.to_owned())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_urls_are_allowed() {
        let allowed = Some("http://a/, http://b/keys");
        assert_eq!(check_allowed("http://b/keys", allowed), Ok(()));
        assert!(check_allowed("http://b/", allowed).is_err());
        let error = check_allowed("http://c/", None).unwrap_err().to_string();
        assert!(error.ends_with("by -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=http://c/"), "{error}");
    }
}
