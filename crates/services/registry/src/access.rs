//! The registry that the settings of Confluent's serializers and converters name.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_client::schema_registry::{RegistryError, SchemaRegistry};

use crate::percent;

/// The registry of a local node, for settings without an address.
const LOCAL: &str = "http://127.0.0.1:8081";

/// Why settings name no registry.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// An address or a trust store is wrong.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// The login comes from a source that is not supported.
    #[error("{key}={source_name} is not supported; use {supported}")]
    Credentials {
        /// The setting.
        key: &'static str,
        /// Its value.
        source_name: String,
        /// The value that is supported.
        supported: &'static str,
    },
}

/// The registry of `schema.registry.url`, with the login of `basic.auth.*`, `bearer.auth.token` or the address itself, and with
/// `schema.registry.ssl.*`. Without an address, it is that of a node on this machine.
///
/// # Errors
///
/// A setting is wrong.
pub fn registry_of<'a>(setting: impl Fn(&str) -> Option<&'a str>) -> Result<SchemaRegistry, AccessError> {
    let setting = |key: &str| setting(key).map(str::trim).filter(|value| !value.is_empty());
    let mut of_url = None;
    let mut without_login = |url: &str| {
        let start = url.find("://").map_or(0, |at| at + 3);
        let end = url[start..].find('/').map_or(url.len(), |at| start + at);
        let Some(at) = url[start..end].rfind('@') else { return url.to_owned() };
        of_url.get_or_insert_with(|| percent::decode(&url[start..start + at]));
        format!("{}{}", &url[..start], &url[start + at + 1..])
    };
    let urls: Vec<String> = setting("schema.registry.url")
        .unwrap_or(LOCAL)
        .split(',')
        .map(|url| without_login(url.trim()))
        .collect();
    let authorization = authorization(&setting, of_url)?;
    let ssl = |key: &str| setting(&format!("schema.registry.{key}")).map(str::to_owned);
    Ok(SchemaRegistry::protected(&urls.join(","), authorization.map(Into::into), ssl)?)
}

fn authorization<'a>(
    setting: &impl Fn(&str) -> Option<&'a str>,
    of_url: Option<String>,
) -> Result<Option<String>, AccessError> {
    let unsupported = |key, source: &str, supported| AccessError::Credentials {
        key,
        source_name: source.to_owned(),
        supported,
    };
    let user = || setting("basic.auth.user.info").or_else(|| setting("schema.registry.basic.auth.user.info"));
    let login = match setting("basic.auth.credentials.source") {
        None | Some("URL") => of_url.or_else(|| user().map(str::to_owned)),
        Some("USER_INFO") => user().map(str::to_owned),
        Some(other) => return Err(unsupported("basic.auth.credentials.source", other, "USER_INFO")),
    };
    if let Some(login) = login {
        return Ok(Some(format!("Basic {}", BASE64_STANDARD.encode(login))));
    }
    match setting("bearer.auth.credentials.source") {
        None | Some("STATIC_TOKEN") => {
            Ok(setting("bearer.auth.token").map(|token| format!("Bearer {token}")))
        }
        Some(other) => Err(unsupported("bearer.auth.credentials.source", other, "STATIC_TOKEN")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(settings: &[(&str, &'static str)], of_url: Option<&str>) -> Result<Option<String>, String> {
        let setting = |key: &str| settings.iter().find(|(known, _)| *known == key).map(|(_, value)| *value);
        authorization(&setting, of_url.map(str::to_owned)).map_err(|error| error.to_string())
    }

    #[test]
    fn logins_of_each_source() {
        let basic = Ok(Some("Basic dXNlcjpwdw==".to_owned()));
        let info = ("basic.auth.user.info", "user:pw");
        assert_eq!(login(&[], None), Ok(None));
        assert_eq!(login(&[], Some("user:pw")), basic);
        assert_eq!(login(&[info], None), basic);
        assert_eq!(login(&[info, ("basic.auth.credentials.source", "USER_INFO")], Some("x:y")), basic);
        assert_eq!(login(&[("bearer.auth.token", "abc")], None), Ok(Some("Bearer abc".to_owned())));
        assert_eq!(
            login(&[("basic.auth.credentials.source", "SASL_INHERIT")], None),
            Err("basic.auth.credentials.source=SASL_INHERIT is not supported; use USER_INFO".to_owned())
        );
    }

    #[test]
    fn addresses_may_have_logins() {
        let made =
            |url: &'static str| registry_of(|key| (key == "schema.registry.url").then_some(url)).is_ok();
        assert!(made("https://user:p%40w@a/x@y, http://b:8081"));
        assert!(!made("a:8081"));
        assert!(registry_of(|_| None).is_ok());
    }
}
