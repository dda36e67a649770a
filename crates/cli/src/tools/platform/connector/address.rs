//! The ends of a pipeline: what an address such as `postgres://user:password@host/shop` means as a connector.

use ottla_http::percent::decode;

use super::tls_option::Tls;

/// A short name with its settings.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) kind: &'static str,
    /// Each is `KEY=VALUE`.
    pub(super) settings: Vec<String>,
}

/// The parts of an address. Those that it lacks are empty.
struct Address<'a> {
    scheme: &'a str,
    user: String,
    password: String,
    /// With the port, if it has one.
    server: &'a str,
    path: String,
    query: &'a str,
}

impl<'a> Address<'a> {
    /// An error does not quote the address, which may have a password.
    fn read(text: &'a str) -> Result<Self, String> {
        let (scheme, rest) =
            text.split_once("://").ok_or("it must look like postgres://USER:PASSWORD@HOST:PORT/DATABASE")?;
        // People paste passwords as they are, also with / or ? in them.
        let (login, rest) = rest.rsplit_once('@').filter(|_| scheme != "bigquery").unwrap_or(("", rest));
        // Redis's own client reads a single word as the password.
        let alone = if scheme.starts_with("redis") { ("", login) } else { (login, "") };
        let (user, password) = login.split_once(':').unwrap_or(alone);
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (server, path) = rest.split_once('/').unwrap_or((rest, ""));
        if server.is_empty() {
            return Err("it has no host".to_owned());
        }
        Ok(Self { scheme, user: decode(user), password: decode(password), server, path: decode(path), query })
    }

    fn host_and_port(&self) -> (&'a str, &'a str) {
        let (host, port) =
            self.server.rsplit_once(':').filter(|(_, port)| !port.contains(']')).unwrap_or((self.server, ""));
        (host.trim_matches(['[', ']']), port)
    }

    fn database(&self) -> Result<&str, String> {
        Some(&*self.path)
            .filter(|path| !path.is_empty())
            .ok_or_else(|| "it has no database name after the host".to_owned())
    }

    fn options(&self) -> impl Iterator<Item = (&'a str, String)> {
        self.query.split('&').filter_map(|pair| pair.split_once('=')).map(|(key, value)| (key, decode(value)))
    }

    /// The strictest protection that its options ask for.
    fn tls(&self) -> Result<Option<Tls>, String> {
        self.options()
            .filter(|(_, value)| !value.contains("${"))
            .try_fold(None, |strictest, (key, value)| Ok(strictest.max(Tls::of_option(key, &value)?)))
    }

    /// Its query for a JDBC driver. That knows some spellings of TLS, to which it gives its own meanings.
    fn jdbc_query(&self) -> Result<String, String> {
        let known: &[&str] = match self.scheme {
            "mysql" => &["sslMode", "useSSL", "requireSSL", "verifyServerCertificate"],
            "mariadb" => &["sslMode", "useSsl", "useSSL"],
            _ => &["sslmode", "ssl"],
        };
        let is_known = self.options().all(|(key, value)| known.contains(&key) || !is_tls(key, &value));
        let Some(tls) = self.tls()?.filter(|_| !is_known) else { return Ok(self.query.to_owned()) };

        let others = self
            .query
            .split('&')
            .filter(|pair| !pair.split_once('=').is_some_and(|(key, value)| is_tls(key, value)));
        Ok(others.fold(format!("{}={}", known[0], tls.word(self.scheme)), |query, pair| query + "&" + pair))
    }

    /// Its options are settings, whose keys may lack `prefix`.
    fn end(&self, kind: &'static str, prefix: &str, settings: &[(&str, &str)]) -> End {
        let mut end = end(kind, settings);
        let options = self
            .options()
            .filter(|(key, value)| !is_tls(key, value))
            .map(|(key, value)| format!("{}{key}={value}", if key.contains('.') { "" } else { prefix }));
        end.settings.extend(options);
        end
    }
}

fn is_tls(key: &str, value: &str) -> bool {
    matches!(Tls::of_option(key, value), Ok(Some(_)))
}

/// Whether two addresses name one database, as far as their texts tell.
pub(super) fn is_same_database(one: &str, other: &str) -> bool {
    let place = |text| {
        let address = Address::read(text).ok()?;
        let usual_port = match address.scheme {
            "postgres" | "postgresql" => "5432",
            "mysql" | "mariadb" => "3306",
            _ => return None,
        };
        let (host, port) = address.host_and_port();
        let host =
            if ["127.0.0.1", "::1"].contains(&host) { "localhost".to_owned() } else { host.to_lowercase() };
        Some((host, if port.is_empty() { usual_port } else { port }, address.path))
    };
    place(one).is_some() && place(one) == place(other)
}

/// The list for `--tables`. A name without a schema gets this one.
pub(super) fn table_list(tables: &str, schema: &str) -> String {
    let named =
        |table: &str| if table.contains('.') { table.to_owned() } else { format!("{schema}.{table}") };
    Vec::from_iter(tables.split(',').map(str::trim).filter(|table| !table.is_empty()).map(named)).join(",")
}

/// The source for `--from`. `tables` are regular expressions, or nothing for all.
pub(super) fn source(text: &str, tables: &str) -> Result<End, String> {
    let address = Address::read(text)?;
    let (host, port) = address.host_and_port();
    let (kind, database_key, schema) = match address.scheme {
        "postgres" | "postgresql" => ("debezium-postgres", "database.dbname", "public"),
        "mysql" => ("debezium-mysql", "database.include.list", &*address.path),
        "mariadb" => ("debezium-mariadb", "database.include.list", &*address.path),
        "mongodb" | "mongodb+srv" => ("debezium-mongodb", "database.include.list", &*address.path),
        other => return Err(format!("{other} is not one of postgres, mysql, mariadb and mongodb")),
    };
    let database = address.database()?;
    let tables = table_list(tables, schema);
    if kind == "debezium-mongodb" {
        let uri = format!("{}://{}/?{}", address.scheme, address.server, address.query);
        // MongoDB's own tools log in at the database of the address.
        let login_database = address.options().find(|(key, _)| key.eq_ignore_ascii_case("authSource"));
        let login_database = login_database.map_or_else(|| database.to_owned(), |(_, name)| name);
        let settings = [
            ("mongodb.connection.string", uri.trim_end_matches('?')),
            ("mongodb.user", &address.user),
            ("mongodb.password", &address.password),
            ("mongodb.authsource", if address.user.is_empty() { "" } else { &login_database }),
            (database_key, database),
            ("collection.include.list", &tables),
        ];
        return Ok(end(kind, &settings));
    }
    let settings = [
        ("database.hostname", host),
        ("database.port", port),
        ("database.user", &address.user),
        ("database.password", &address.password),
        (database_key, database),
        ("table.include.list", &tables),
        (
            if kind == "debezium-postgres" { "database.sslmode" } else { "database.ssl.mode" },
            address.tls()?.map_or("", |tls| tls.word(address.scheme)),
        ),
    ];
    Ok(address.end(kind, "database.", &settings))
}

/// The sink for `--to`.
pub(super) fn sink(text: &str) -> Result<End, String> {
    let address = Address::read(text)?;
    let Address { scheme, user, password, server, path, .. } = &address;
    let protocol = match *scheme {
        "clickhouse" | "clickhouses" => {
            let (host, port) = address.host_and_port();
            let is_encrypted = address
                .tls()?
                .map_or_else(|| *scheme == "clickhouses" || port == "8443", |tls| tls > Tls::Disabled);
            let usual_port = if is_encrypted { "8443" } else { "8123" };
            let settings = [
                ("hostname", host),
                ("port", if port.is_empty() { usual_port } else { port }),
                ("ssl", if is_encrypted { "true" } else { "false" }),
                ("database", path),
                ("username", user),
                ("password", password),
            ];
            return Ok(address.end("clickhouse", "", &settings));
        }
        "iceberg+http" | "iceberg+https" => {
            if *scheme == "iceberg+http" && address.tls()? > Some(Tls::Preferred) {
                return Err("write iceberg+https for TLS".to_owned());
            }
            let uri = format!("{}://{server}/{path}", &scheme["iceberg+".len()..]);
            let login = if user.is_empty() { String::new() } else { format!("{user}:{password}") };
            let settings =
                [("iceberg.catalog.uri", uri.trim_end_matches('/')), ("iceberg.catalog.credential", &login)];
            return Ok(address.end("iceberg", "iceberg.catalog.", &settings));
        }
        "snowflake" | "bigquery" | "redshift" => return warehouse(&address),
        "opensearch+http" | "opensearch+https" | "redis" | "rediss" => return store(&address),
        "postgres" | "postgresql" => "postgresql",
        "mysql" | "mariadb" => scheme,
        other => {
            return Err(format!(
                "{other} is not one of clickhouse, clickhouses, iceberg+http, iceberg+https, postgres, mysql, mariadb, \
                 snowflake, bigquery, redshift, opensearch+http, opensearch+https, redis and rediss"
            ));
        }
    };
    let url = format!("jdbc:{protocol}://{server}/{}?{}", address.database()?, address.jdbc_query()?);
    let settings = [
        ("connection.url", url.trim_end_matches('?')),
        ("connection.username", user),
        ("connection.password", password),
        ("insert.mode", "upsert"),
        ("primary.key.mode", "record_key"),
        ("delete.enabled", "true"),
    ];
    Ok(end("jdbc", &settings))
}

fn warehouse(address: &Address<'_>) -> Result<End, String> {
    let Address { scheme, user, password, server, .. } = address;
    let (host, port) = address.host_and_port();
    let (database, schema) = address.database()?.split_once('/').unwrap_or((&address.path, ""));

    let mut end = match *scheme {
        "snowflake" if !password.is_empty() => {
            return Err(
                "Snowflake needs a key pair: remove the password, and set sink.snowflake.private.key"
                    .to_owned(),
            );
        }
        "snowflake" => {
            let url = if host.contains(".snowflakecomputing.") || !port.is_empty() {
                (*server).to_owned()
            } else {
                format!("{host}.snowflakecomputing.com")
            };
            let settings = [
                ("snowflake.url.name", &*url),
                ("snowflake.user.name", user),
                ("snowflake.database.name", database),
                ("snowflake.schema.name", if schema.is_empty() { "PUBLIC" } else { schema }),
            ];
            let mut end = address.end("snowflake", "ottla.snowflake.", &settings);
            for setting in &mut end.settings {
                *setting = setting.replace("ottla.snowflake.role=", "snowflake.role.name=");
            }
            end
        }
        "bigquery" => address.end("bigquery", "", &[("project", server), ("defaultDataset", database)]),
        _ => {
            let names = if schema.is_empty() { String::new() } else { format!("{schema}.${{topic}}") };
            let settings = [
                ("aws.redshift.domain", host),
                ("aws.redshift.port", port),
                ("aws.redshift.database", database),
                ("aws.redshift.user", user),
                ("aws.redshift.password", password),
                ("table.name.format", &names),
                ("ottla.redshift.sslmode", address.tls()?.map_or("", |tls| tls.word(scheme))),
            ];
            address.end("redshift", "ottla.redshift.", &settings)
        }
    };
    end.settings.push("ottla.table.replace=true".to_owned());
    Ok(end)
}

fn store(address: &Address<'_>) -> Result<End, String> {
    let Address { scheme, user, password, server, path, .. } = address;
    let is_encrypted =
        matches!(*scheme, "rediss" | "opensearch+https") || address.tls()? > Some(Tls::Preferred);
    let url = |protocol: &str| format!("{protocol}{}://{server}/{path}", if is_encrypted { "s" } else { "" });

    if scheme.starts_with("opensearch") {
        let settings = [
            ("connection.url", &*url("http")),
            ("connection.username", user),
            ("connection.password", password),
        ];
        return Ok(address.end("opensearch-tables", "connection.", &settings));
    }

    Ok(address.end(
        "redis-tables",
        "redis.",
        &[("redis.uri", &url("redis")), ("redis.username", user), ("redis.password", password)],
    ))
}

fn end(kind: &'static str, settings: &[(&str, &str)]) -> End {
    let settings = settings.iter().filter(|(_, value)| !value.is_empty());
    End { kind, settings: settings.map(|(key, value)| format!("{key}={value}")).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(end: Result<End, String>) -> String {
        end.map_or_else(|error| error, |end| format!("{} {}", end.kind, end.settings.join(" ")))
    }

    #[test]
    fn sources() {
        assert_eq!(
            words(source("postgres://me:p%20@/ss@[::1]:5433/shop?sslmode=require", "orders, crm.people")),
            "debezium-postgres database.hostname=::1 database.port=5433 database.user=me database.password=p @/ss \
             database.dbname=shop table.include.list=public.orders,crm.people database.sslmode=require"
        );
        assert_eq!(
            words(source("mongodb://me:${env:PASS}@a:1,b:2/shop?authSource=admin", "")),
            "debezium-mongodb mongodb.connection.string=mongodb://a:1,b:2/?authSource=admin mongodb.user=me \
             mongodb.password=${env:PASS} mongodb.authsource=admin database.include.list=shop"
        );
        assert_eq!(words(source("mysql://root@db", "")), "it has no database name after the host");
    }

    #[test]
    fn sinks() {
        assert_eq!(
            words(sink("clickhouses://cloud/shop")),
            "clickhouse hostname=cloud port=8443 ssl=true database=shop"
        );
        assert_eq!(
            words(sink("iceberg+https://lake/api?warehouse=w")),
            "iceberg iceberg.catalog.uri=https://lake/api iceberg.catalog.warehouse=w"
        );
        assert!(words(sink("postgres://me@db/copy?sslmode=disable")).starts_with(
            "jdbc connection.url=jdbc:postgresql://db/copy?sslmode=disable connection.username=me insert"
        ));
        assert!(!words(sink("me:secret@db")).contains("secret"));
    }

    #[test]
    fn url_that_asks_for_tls_gets_it() {
        for (found, expected) in [
            (source("mysql://db/shop?ssl-mode=REQUIRED", ""), "database.ssl.mode=required"),
            (source("mariadb://db/shop?ssl=true", ""), "database.ssl.mode=trust"),
            (source("postgres://db/shop?ssl=1&sslMode=verify-full", ""), "database.sslmode=verify-full"),
            (source("mysql://db/shop?ssl=always", ""), "unknown value"),
            (sink("mariadb://db/copy?a=b&ssl-mode=VERIFY_IDENTITY"), "copy?sslMode=verify-full&a=b "),
            (sink("postgres://db/copy?ssl=true"), "copy?ssl=true "),
            (sink("clickhouse://db?secure=true"), "port=8443 ssl=true"),
        ] {
            let found = words(found);
            assert!(found.contains(expected), "{found}");
        }
    }

    #[test]
    fn spellings_of_one_database() {
        assert!(is_same_database("postgres://a@LOCALHOST/shop", "postgresql://b@127.0.0.1:5432/shop"));
        assert!(!is_same_database("postgres://db/shop", "postgres://db/copy"));
    }

    #[test]
    fn warehouses_and_stores_get_their_own_settings() {
        for (address, expected) in [
            (
                "snowflake://u@acme-x/shop?role=r",
                "snowflake.url.name=acme-x.snowflakecomputing.com snowflake.role.name=r",
            ),
            (
                "bigquery://acme/shop?keyfile=/a@b",
                "project=acme defaultDataset=shop keyfile=/a@b ottla.table.replace=true",
            ),
            (
                "redshift://u:p@h/dev/raw?sslmode=require",
                "table.name.format=raw.${topic} ottla.redshift.sslmode=require",
            ),
            ("opensearch+http://u:p@h:9200?ssl=true", "connection.url=https://h:9200/ connection.password=p"),
            ("rediss://p@h/2", "redis.uri=rediss://h/2 redis.password=p"),
        ] {
            let settings = sink(address).unwrap().settings;
            assert!(
                expected.split(' ').all(|setting| settings.contains(&setting.to_owned())),
                "{settings:?}"
            );
        }
    }
}
