//! The certificates that a connector trusts.

use std::sync::Arc;

use ottla_connect_core::{ConfigKey, ConfigType, Importance, KeyValues, TaskError};
use ottla_tls::TlsSettings;
use ottla_tls::rustls::ClientConfig;

use super::oauth::read_key_file;

/// Key of the trust store.
#[rustfmt::skip]
pub const TRUSTSTORE: ConfigKey = ConfigKey::new("ottla.ssl.truststore.location", ConfigType::String, "The path of a PEM, JKS or PKCS#12 file with the CA certificates to trust instead of the system's certificates.").importance(Importance::Low);

/// Key of its password.
#[rustfmt::skip]
pub const TRUSTSTORE_PASSWORD: ConfigKey = ConfigKey::new("ottla.ssl.truststore.password", ConfigType::Password, "The password of the trust store.").importance(Importance::Low);

/// The settings of TLS with the trust store; none if the system's certificates count.
pub fn trusted(values: &KeyValues<'_>) -> Result<Option<Arc<ClientConfig>>, TaskError> {
    let Some(location) = values.optional(TRUSTSTORE.name) else { return Ok(None) };
    // Other stores are no text.
    let is_pem = read_key_file(TRUSTSTORE.name, location).is_ok();
    let settings = TlsSettings {
        truststore_type: if is_pem { "PEM" } else { "JKS" }.to_owned(),
        truststore_location: Some(location.to_owned()),
        truststore_password: values.optional(TRUSTSTORE_PASSWORD.name).map(str::to_owned),
        endpoint_identification_algorithm: "https".to_owned(),
        ..TlsSettings::default()
    };
    settings.client().map(Some).map_err(|error| TaskError::Stop(format!("ottla.{error}")))
}
