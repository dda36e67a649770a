//! URLs such as `jdbc:postgresql://host:5432/shop?sslmode=require`, which name a database and how to talk to it.

use std::time::Duration;

use super::dialect::Dialect;
use super::{mysql, postgres};
use crate::databases::mysql::Product;
use crate::databases::{mysql as my, postgres as pg};

/// Where the database is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) place: Place,
    /// `socketTimeout`: how long the server may take for a batch.
    pub(super) timeout: Option<Duration>,
}

/// The hosts, in the order in which they are tried, and where on them tables are looked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    Postgres {
        addresses: Vec<pg::Address>,
        /// What the session is asked for at the login: `search_path` and `options`.
        session: Vec<(&'static str, String)>,
    },
    MySql {
        addresses: Vec<my::Address>,
        database: Option<String>,
        /// Whose driver the URL asks for.
        driver: Product,
    },
}

/// A URL in its parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Parts {
    /// Names with ports, if there are any.
    pub(super) hosts: Vec<(String, Option<u16>)>,
    pub(super) database: Option<String>,
    pub(super) user: String,
    pub(super) password: String,
    parameters: Vec<(String, String)>,
}

const PRODUCTS: [(&str, Dialect, &[&str]); 3] = [
    ("jdbc:postgresql:", Dialect::Postgres, postgres::JAVA_PARAMETERS),
    ("jdbc:mysql:", Dialect::MySql(Product::MySql), mysql::JAVA_PARAMETERS),
    ("jdbc:mariadb:", Dialect::MySql(Product::MariaDb), mysql::JAVA_PARAMETERS),
];

/// Why only Java can connect to this URL, without the parts of it that may be secret. A variable may still stand for any URL.
pub(super) fn java_reason(url: &str) -> Option<String> {
    let Some((prefix, dialect, parameters)) = PRODUCTS.iter().find(|(prefix, ..)| url.starts_with(prefix))
    else {
        let protocol = url.strip_prefix("jdbc:")?.split(':').next()?;
        return Some(format!("jdbc:{protocol}"));
    };
    let protocol = prefix.trim_end_matches(':');
    let rest = &url[prefix.len()..];
    if *dialect != Dialect::Postgres && !rest.starts_with("//") {
        // Such as `jdbc:mysql:replication://`.
        let mode = rest.split("//").next().unwrap_or_default().trim_end_matches(':');
        return Some(format!("{protocol}:{mode}"));
    }
    let (place, found) = rest.split_once('?').unwrap_or((rest, ""));
    if *dialect != Dialect::Postgres && place.contains('(') {
        return Some(format!("{protocol} with address=(…)"));
    }
    let key = |parameter: &str| parameters.iter().find(|key| parameter.split('=').next() == Some(**key));
    found.split('&').find_map(key).map(|key| format!("{protocol} with {key}"))
}

/// The names of the parameters of a URL that nothing here follows.
pub(super) fn without_effect(url: &str) -> Vec<&str> {
    let followed = if url.starts_with(PRODUCTS[0].0) { postgres::PARAMETERS } else { mysql::PARAMETERS };
    let parameters = url.split_once('?').map_or("", |(_, parameters)| parameters).split('&');
    let names = parameters.filter_map(|parameter| Some(parameter.split_once('=')?.0));
    names
        .filter(|name| !["user", "password", "socketTimeout"].contains(name) && !followed.contains(name))
        .collect()
}

impl Target {
    /// Reads a URL. User and password in it count if the keys of their own are absent.
    pub(super) fn read(url: &str, user: Option<&str>, password: Option<&str>) -> Result<Self, String> {
        if let Some(reason) = java_reason(url) {
            return Err(format!("connection.url: {reason} needs ottla.runtime=java"));
        }
        let found =
            PRODUCTS.iter().find_map(|(prefix, dialect, _)| Some((*dialect, url.strip_prefix(prefix)?)));
        let (dialect, rest) =
            found.ok_or("connection.url: it must have the form jdbc:postgresql://HOST:PORT/DATABASE, or jdbc:mysql or jdbc:mariadb")?;
        let parts = Parts::read(rest, user, password)?;
        match dialect {
            Dialect::Postgres => postgres::target(parts),
            Dialect::MySql(product) => mysql::target(&parts, product),
        }
    }

    /// The dialect that the URL names. A server may turn out to be the other of MySQL and MariaDB.
    pub(super) const fn dialect(&self) -> Dialect {
        match self.place {
            Place::Postgres { .. } => Dialect::Postgres,
            Place::MySql { .. } => Dialect::MySql(Product::MySql),
        }
    }
}

impl Parts {
    /// Reads what follows the product.
    fn read(rest: &str, user: Option<&str>, password: Option<&str>) -> Result<Self, String> {
        let (place, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let parameters = parameters.split('&').filter(|parameter| !parameter.is_empty());
        let mut parameters: Vec<(String, String)> = parameters
            .map(|parameter| {
                let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
                // The spaces between the options may be written as in a form.
                let value = if key == "options" { value.replace('+', " ") } else { value.to_owned() };
                decoded(&value).map(|value| (key.to_owned(), value))
            })
            .collect::<Result<_, _>>()?;
        let (hosts, database) = match place.strip_prefix("//") {
            Some(place) => place.split_once('/').unwrap_or((place, "")),
            None => ("", place.trim_start_matches('/')),
        };
        // MySQL's driver also reads `USER:PASSWORD@HOST`.
        let (login, hosts) = hosts.rsplit_once('@').unwrap_or(("", hosts));
        let (login_user, login_password) = login.split_once(':').unwrap_or((login, ""));
        parameters.insert(0, ("user".to_owned(), decoded(login_user)?));
        parameters.insert(1, ("password".to_owned(), decoded(login_password)?));
        let hosts = hosts.split(',').map(host).collect::<Result<_, _>>()?;
        let database = Some(decoded(database)?).filter(|database| !database.is_empty());
        let mut parts = Self { hosts, database, user: String::new(), password: String::new(), parameters };
        parts.user = user
            .map(str::to_owned)
            .or_else(|| parts.parameter("user"))
            .ok_or("connection.url: no user is specified in the URL or in the connector's settings")?;
        parts.password =
            password.map(str::to_owned).or_else(|| parts.parameter("password")).unwrap_or_default();
        Ok(parts)
    }

    /// The last value of a parameter that is not empty.
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        let found = self.parameters.iter().rev().find(|(key, value)| key == name && !value.is_empty());
        found.map(|(_, value)| value.clone())
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The time of `socketTimeout`, which each driver counts in its own unit.
    pub(super) fn timeout(&self, unit: fn(u64) -> Duration) -> Option<Duration> {
        let count = self.parameter("socketTimeout")?.parse::<u64>().ok()?;
        (count > 0).then(|| unit(count))
    }
}

fn host(text: &str) -> Result<(String, Option<u16>), String> {
    let (host, port) = match text.strip_prefix('[').and_then(|text| text.split_once(']')) {
        Some((host, port)) => (host, port.strip_prefix(':')),
        None => text.split_once(':').map_or((text, None), |(host, port)| (host, Some(port))),
    };
    let port = port.filter(|port| !port.is_empty()).map(str::parse).transpose();
    let port = port.map_err(|_| format!("connection.url: '{text}' is not of the form HOST:PORT"))?;
    let host = if host.is_empty() { "localhost".to_owned() } else { decoded(host)? };
    Ok((host, port))
}

/// Text with `%2F` and the like replaced.
fn decoded(text: &str) -> Result<String, String> {
    let bytes: Vec<u8> = percent_encoding::percent_decode_str(text).collect();
    String::from_utf8(bytes)
        .map_err(|_| "connection.url: the value is not valid UTF-8 after percent-decoding".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(url: &str) -> Target {
        Target::read(url, Some("app"), None).unwrap()
    }

    fn postgres(url: &str) -> Vec<pg::Address> {
        match read(url).place {
            Place::Postgres { addresses, .. } => addresses,
            Place::MySql { .. } => Vec::new(),
        }
    }

    fn mysql(url: &str) -> my::Address {
        match read(url).place {
            Place::MySql { addresses, .. } => addresses[0].clone(),
            Place::Postgres { .. } => panic!("the URL is not MySQL's"),
        }
    }

    #[test]
    fn urls_name_hosts_and_database() {
        for (url, expected) in [
            ("jdbc:postgresql://db.example.com:6432/shop", "app@db.example.com:6432/shop"),
            ("jdbc:postgresql://localhost/shop", "app@localhost:5432/shop"),
            ("jdbc:postgresql://localhost/", "app@localhost:5432/app"),
            ("jdbc:postgresql:shop", "app@localhost:5432/shop"),
            ("jdbc:postgresql:/", "app@localhost:5432/app"),
            ("jdbc:postgresql://[::1]:5433/a%20b", "app@::1:5433/a b"),
            ("jdbc:postgresql://a,b:1/shop", "app@a:5432/shop app@b:1/shop"),
        ] {
            let shown: Vec<_> = postgres(url).iter().map(|address| format!("{address:?}")).collect();
            assert_eq!(shown.join(" "), expected, "{url}");
        }
    }

    #[test]
    fn parameters_are_those_of_the_driver() {
        let url = "jdbc:postgresql://h/d?password=p%26q&sslmode=require&sslrootcert=/ca.pem&currentSchema=app&socketTimeout=30";
        let target = read(url);
        assert_eq!(target.timeout, Some(Duration::from_secs(30)));
        assert!(
            matches!(target.place, Place::Postgres { session, .. } if session == [("search_path", "app".to_owned())])
        );
        let address = &postgres(url)[0];
        assert_eq!((&*address.password, address.ssl_mode), ("p&q", pg::SslMode::Require));
        assert_eq!(address.tls_files.root_certificate.as_deref(), Some("/ca.pem"));
        let verified = &postgres("jdbc:postgresql://h/d?ssl=true")[0];
        assert_eq!(verified.ssl_mode, pg::SslMode::VerifyFull);
    }

    #[test]
    fn login_may_be_in_the_url() {
        for url in ["jdbc:postgresql://h/d?user=u&password=p", "jdbc:mysql://u:p@h:1/d"] {
            let parts = match Target::read(url, None, None).unwrap().place {
                Place::Postgres { addresses, .. } => {
                    (addresses[0].user.clone(), addresses[0].password.clone())
                }
                Place::MySql { addresses, .. } => (addresses[0].user.clone(), addresses[0].password.clone()),
            };
            assert_eq!(parts, ("u".to_owned(), "p".to_owned()), "{url}");
        }
    }

    #[test]
    fn drivers_of_mysql_and_mariadb_have_their_own_modes_of_tls() {
        use my::SslMode;
        for (url, expected) in [
            ("jdbc:mysql://h/d", SslMode::Preferred),
            ("jdbc:mysql://h/d?useSSL=false", SslMode::Disabled),
            ("jdbc:mysql://h/d?useSSL=true&requireSSL=true", SslMode::Required),
            ("jdbc:mysql://h/d?sslMode=VERIFY_CA", SslMode::VerifyCa),
            ("jdbc:mariadb://h/d", SslMode::Disabled),
            ("jdbc:mariadb://h/d?useSsl=true", SslMode::VerifyIdentity),
            ("jdbc:mariadb://h/d?sslMode=trust", SslMode::Required),
        ] {
            assert_eq!(mysql(url).ssl_mode, expected, "{url}");
        }
        let address = mysql("jdbc:mysql://h:3307/d?trustCertificateKeyStoreUrl=file:/ca.pem");
        assert_eq!((address.port, address.tls_files.truststore.as_deref()), (3307, Some("/ca.pem")));
        assert_eq!(read("jdbc:mysql://h/d?socketTimeout=1500").timeout, Some(Duration::from_millis(1500)));
    }

    #[test]
    fn wrong_urls_say_what_is_right() {
        let error = |url| Target::read(url, None, None).unwrap_err();
        assert_eq!(
            error("localhost/shop"),
            "connection.url: it must have the form jdbc:postgresql://HOST:PORT/DATABASE, or jdbc:mysql or jdbc:mariadb"
        );
        assert_eq!(
            error("jdbc:postgresql://h/d"),
            "connection.url: no user is specified in the URL or in the connector's settings"
        );
        assert_eq!(
            error("jdbc:postgresql://h:x/d?user=a"),
            "connection.url: 'h:x' is not of the form HOST:PORT"
        );
        for (url, reason) in [
            ("jdbc:oracle:thin:x/y@h", "jdbc:oracle"),
            ("jdbc:mysql:replication://a,b/d", "jdbc:mysql:replication"),
            ("jdbc:mariadb://address=(host=a)(password=x)/d", "jdbc:mariadb with address=(…)"),
            ("jdbc:mysql://h/d?password=x&socketFactory=y", "jdbc:mysql with socketFactory"),
        ] {
            assert_eq!(error(url), format!("connection.url: {reason} needs ottla.runtime=java"));
        }
        assert_eq!(
            error("jdbc:mysql://h/d?sslMode=maybe&user=a"),
            "connection.url: sslMode 'maybe' is not one of preferred, disabled, required, verify_ca, verify_identity"
        );
    }

    #[test]
    fn options_reach_the_server() {
        let place = read("jdbc:postgresql://h/d?options=-c+role%3Da%2Bb").place;
        assert!(
            matches!(place, Place::Postgres { session, .. } if session == [("options", "-c role=a+b".to_owned())])
        );
    }

    #[test]
    fn required_channel_binding_needs_another_proof_of_the_server() {
        let read = |more: &str| {
            Target::read(&format!("jdbc:postgresql://h/d?channelBinding=require{more}"), Some("a"), None)
        };
        assert!(read("&sslmode=require").unwrap_err().contains("sslmode=verify-full"));
        read("&sslmode=verify-full").unwrap();
    }
}
