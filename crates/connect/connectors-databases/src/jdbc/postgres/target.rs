//! The parameters of PostgreSQL's driver.

use std::time::Duration;

use ottla_connect_core::Choice;

use crate::databases::postgres::{Address, SslMode, TlsFiles};
use crate::jdbc::url::{Parts, Place, Target};

const PORT: u16 = 5432;

/// Parameters that only the Java driver can follow.
pub(in crate::jdbc) const JAVA_PARAMETERS: &[&str] = &[
    "authenticationPluginClassName",
    "kerberosServerName",
    "socketFactory",
    "sslfactory",
    "sslhostnameverifier",
    "sslpasswordcallback",
    "xmlFactoryFactory",
];

/// Parameters that are followed here.
pub(in crate::jdbc) const PARAMETERS: &[&str] =
    &["currentSchema", "options", "ssl", "sslcert", "sslkey", "sslmode", "sslpassword", "sslrootcert"];

pub(in crate::jdbc) fn target(parts: Parts) -> Result<Target, String> {
    let needs_binding =
        parts.parameter("channelBinding").is_some_and(|value| value.eq_ignore_ascii_case("require"));
    if needs_binding && ssl_mode(&parts)? != SslMode::VerifyFull {
        let problem = "connection.url: channelBinding=require is not supported. Set sslmode=verify-full, to verify the server's \
         certificate, or set ottla.runtime=java";
        return Err(problem.to_owned());
    }
    let plain = Address {
        host: String::new(),
        port: PORT,
        database: parts.database.clone().unwrap_or_else(|| parts.user.clone()),
        user: parts.user.clone(),
        password: parts.password.clone(),
        ssl_mode: ssl_mode(&parts)?,
        tls_files: TlsFiles {
            root_certificate: parts.parameter("sslrootcert"),
            certificate: parts.parameter("sslcert"),
            key: parts.parameter("sslkey"),
            password: parts.parameter("sslpassword"),
        },
    };
    let session = [("search_path", "currentSchema"), ("options", "options")].into_iter();
    let session = session.filter_map(|(name, parameter)| Some((name, parts.parameter(parameter)?))).collect();
    let timeout = parts.timeout(Duration::from_secs);
    let address =
        |(host, port): (String, Option<u16>)| Address { host, port: port.unwrap_or(PORT), ..plain.clone() };
    let addresses = parts.hosts.into_iter().map(address).collect();
    Ok(Target { place: Place::Postgres { addresses, session }, timeout })
}

fn ssl_mode(parts: &Parts) -> Result<SslMode, String> {
    let Some(mode) = parts.parameter("sslmode") else {
        // The driver's `ssl=true` checks the certificate and the host's name.
        return Ok(if parts.is_true("ssl") { SslMode::VerifyFull } else { SslMode::default() });
    };
    let found = SslMode::CHOICES.iter().find(|(text, _)| *text == mode);
    let names = SslMode::NAMES.join(", ");
    found
        .map(|(_, mode)| *mode)
        .ok_or_else(|| format!("connection.url: sslmode '{mode}' must be one of {names}"))
}
