//! The parameters of the drivers of MySQL and MariaDB.

use std::time::Duration;

use ottla_connect_core::Choice;

use crate::databases::mysql::{Address, MariaDbSslMode, Product, SslMode, TlsFiles};
use crate::jdbc::url::{Parts, Place, Target};

const PORT: u16 = 3306;

/// Parameters that only the Java drivers can follow.
pub(in crate::jdbc) const JAVA_PARAMETERS: &[&str] = &[
    "authenticationPlugins",
    "credentialType",
    "localSocket",
    "pipe",
    "propertiesTransform",
    "queryInterceptors",
    "socketFactory",
    "socksProxyHost",
    "tlsSocketType",
];

/// Parameters that are followed here.
pub(in crate::jdbc) const PARAMETERS: &[&str] = &[
    "clientCertificateKeyStorePassword",
    "clientCertificateKeyStoreUrl",
    "keyStore",
    "keyStorePassword",
    "requireSSL",
    "serverSslCert",
    "sslMode",
    "trustCertificateKeyStorePassword",
    "trustCertificateKeyStoreUrl",
    "trustStore",
    "trustStorePassword",
    "useSSL",
    "useSsl",
    "verifyServerCertificate",
];

pub(in crate::jdbc) fn target(parts: &Parts, product: Product) -> Result<Target, String> {
    let file = |names: [&str; 2]| {
        let file = names.iter().find_map(|name| parts.parameter(name))?;
        let path = file.strip_prefix("file:").unwrap_or(&file);
        Some(path.strip_prefix("//").unwrap_or(path).to_owned())
    };
    let secret = |names: [&str; 2]| names.iter().find_map(|name| parts.parameter(name));
    let plain = Address {
        host: String::new(),
        port: PORT,
        user: parts.user.clone(),
        password: parts.password.clone(),
        ssl_mode: match product {
            Product::MySql => mysql_mode(parts)?,
            Product::MariaDb => mariadb_mode(parts)?,
        },
        tls_files: TlsFiles {
            keystore: file(["clientCertificateKeyStoreUrl", "keyStore"]),
            keystore_password: secret(["clientCertificateKeyStorePassword", "keyStorePassword"]),
            truststore: file(["trustCertificateKeyStoreUrl", "trustStore"])
                .or_else(|| parts.parameter("serverSslCert")),
            truststore_password: secret(["trustCertificateKeyStorePassword", "trustStorePassword"]),
        },
    };
    let address = |(host, port): &(String, Option<u16>)| Address {
        host: host.clone(),
        port: port.unwrap_or(PORT),
        ..plain.clone()
    };
    let addresses = parts.hosts.iter().map(address).collect();
    let place = Place::MySql { addresses, database: parts.database.clone(), driver: product };
    Ok(Target { place, timeout: parts.timeout(Duration::from_millis) })
}

fn mysql_mode(parts: &Parts) -> Result<SslMode, String> {
    if let Some(mode) = parts.parameter("sslMode") {
        return chosen(&mode);
    }
    let is = |name: &str, wanted: &str| {
        parts.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
    };
    Ok(match () {
        () if is("useSSL", "false") => SslMode::Disabled,
        () if is("verifyServerCertificate", "true") => SslMode::VerifyCa,
        () if is("requireSSL", "true") => SslMode::Required,
        () => SslMode::Preferred,
    })
}

fn mariadb_mode(parts: &Parts) -> Result<SslMode, String> {
    match parts.parameter("sslMode") {
        Some(mode) => chosen::<MariaDbSslMode>(&mode).map(Into::into),
        None if parts.is_true("useSsl") || parts.is_true("useSSL") => Ok(SslMode::VerifyIdentity),
        None => Ok(SslMode::Disabled),
    }
}

fn chosen<T: Choice>(mode: &str) -> Result<T, String> {
    T::named(mode).map_err(|problem| format!("connection.url: sslMode {problem}"))
}
