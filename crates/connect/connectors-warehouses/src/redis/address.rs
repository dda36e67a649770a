//! Addresses such as `rediss://USER:PASSWORD@HOST:PORT/DATABASE`, as Lettuce reads them.

use ottla_http::percent;

/// Where a server is, and who asks.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_encrypted: bool,
    /// Whether the server's certificate is checked, and whether it must name the host.
    pub(super) verification: Verification,
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) database: u32,
    pub(super) client_name: Option<String>,
}

/// What is checked of a server's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verification {
    /// Nothing.
    None,
    /// That it is trusted.
    Authority,
    /// The same, and that it names the host.
    Full,
}

impl Address {
    /// The address of a host without credentials.
    pub(super) fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.to_owned(),
            port,
            is_encrypted: false,
            verification: Verification::Full,
            user: None,
            password: None,
            database: 0,
            client_name: None,
        }
    }

    /// Reads an address. The error never has the address itself, since it may hold a password.
    pub(super) fn read(uri: &str) -> Result<Self, &'static str> {
        const FORM: &str = "expected redis://USER:PASSWORD@HOST:PORT/DATABASE";
        let (protocol, rest) = uri.trim().split_once("://").ok_or(FORM)?;
        let is_encrypted = match protocol.to_ascii_lowercase().as_str() {
            "redis" => false,
            "rediss" | "redis+ssl" | "redis+tls" => true,
            _ => return Err("it must begin with redis:// or rediss://"),
        };
        let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (rest, database) = rest.split_once('/').unwrap_or((rest, ""));
        // A password may have an unescaped @.
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        if place.contains(',') {
            return Err("it lists several hosts, which is valid only for Redis Cluster or Sentinel");
        }
        let has_port = !place.ends_with(']') && place.contains(':');
        let (host, port) = if has_port { place.rsplit_once(':').ok_or(FORM)? } else { (place, "6379") };
        if host.is_empty() {
            return Err(FORM);
        }
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let mut address = Self::new(host, port.parse().map_err(|_| "the port is not a number")?);
        address.is_encrypted = is_encrypted;
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let given = |text: &str| Some(percent::decode(text)).filter(|text| !text.is_empty());
        (address.user, address.password) = (given(user), given(password));
        let mut database = database;
        for parameter in parameters.split('&') {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match name {
                "database" => database = value,
                "clientName" => address.client_name = given(value),
                "verifyPeer" => {
                    address.verification = match value.to_ascii_uppercase().as_str() {
                        "NONE" | "FALSE" => Verification::None,
                        "CA" => Verification::Authority,
                        _ => Verification::Full,
                    }
                }
                _ => {}
            }
        }
        if !database.is_empty() {
            address.database = database.parse().map_err(|_| "the database is not a number")?;
        }
        Ok(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(uri: &str) -> String {
        match Address::read(uri) {
            Ok(Address { host, port, is_encrypted, verification, user, password, database, client_name }) => {
                let [user, password, name] = [user, password, client_name].map(Option::unwrap_or_default);
                format!(
                    "{host} {port} {is_encrypted} {verification:?} {user:?} {password:?} {database} {name:?}"
                )
            }
            Err(error) => error.to_owned(),
        }
    }

    #[test]
    fn parts_of_addresses() {
        for (uri, expected) in [
            ("redis://h", r#"h 6379 false Full "" "" 0 """#),
            ("rediss://me:x%40@y@h:1/2", r#"h 1 true Full "me" "x@@y" 2 """#),
            ("redis://secret@[::1]", r#"::1 6379 false Full "" "secret" 0 """#),
            (
                "redis://:100%@[::1]:7?database=3&clientName=a&verifyPeer=CA&x",
                r#"::1 7 false Authority "" "100%" 3 "a""#,
            ),
            ("http://h", "it must begin with redis:// or rediss://"),
            ("h:6379", "expected redis://USER:PASSWORD@HOST:PORT/DATABASE"),
            ("redis://", "expected redis://USER:PASSWORD@HOST:PORT/DATABASE"),
            ("redis://a,b", "it lists several hosts, which is valid only for Redis Cluster or Sentinel"),
            ("redis://h:x", "the port is not a number"),
            ("redis://h/x", "the database is not a number"),
        ] {
            assert_eq!(text(uri), expected, "{uri}");
        }
    }
}
