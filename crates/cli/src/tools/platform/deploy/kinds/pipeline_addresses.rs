//! The addresses that the settings of a pipeline's connectors may have come from.
//!
//! They need only be close: the export adds the settings that an address does not give, and checks the result.

use super::connectors::{CLASS, Settings};

/// `USER:PASSWORD@`, as far as the settings have them.
fn login(settings: &Settings, user: &str, password: &str) -> String {
    let escaped = |key: &str| settings.get(key).map(|text| text.replace('%', "%25"));
    match (escaped(user).map(|user| user.replace(':', "%3A")), escaped(password)) {
        (user, Some(password)) => format!("{}:{password}@", user.unwrap_or_default()),
        (Some(user), None) => format!("{user}@"),
        (None, None) => String::new(),
    }
}

fn server(settings: &Settings, host: &str, port: &str) -> Option<String> {
    let host = settings.get(host)?;
    let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
    Some(settings.get(port).map_or_else(|| host.clone(), |port| format!("{host}:{port}")))
}

/// The address for `from`.
pub(super) fn of_source(settings: &Settings) -> Option<String> {
    let class = settings.get(CLASS)?.to_lowercase();
    let database = settings.get("database.dbname").or_else(|| settings.get("database.include.list"))?;
    let scheme = ["postgres", "mariadb", "mysql"].into_iter().find(|scheme| class.contains(scheme))?;

    let login = login(settings, "database.user", "database.password");
    Some(format!("{scheme}://{login}{}/{database}", server(settings, "database.hostname", "database.port")?))
}

/// The address for `to`.
pub(super) fn of_sink(settings: &Settings) -> Option<String> {
    let text = |key: &str| settings.get(key).map_or("", String::as_str);
    let with_login = |url: &str, user: &str, password: &str| {
        url.replacen("://", &format!("://{}", login(settings, user, password)), 1)
    };

    Some(if let Some(url) = text("connection.url").strip_prefix("jdbc:") {
        with_login(&url.replacen("postgresql:", "postgres:", 1), "connection.username", "connection.password")
    } else if let Some(url) = settings.get("connection.url") {
        with_login(&format!("opensearch+{url}"), "connection.username", "connection.password")
    } else if let Some(url) = settings.get("redis.uri") {
        with_login(url, "redis.username", "redis.password")
    } else if let Some(url) = settings.get("iceberg.catalog.uri") {
        format!("iceberg+{url}")
    } else if let Some(account) = settings.get("snowflake.url.name") {
        let login = login(settings, "snowflake.user.name", "");
        format!(
            "snowflake://{login}{account}/{}/{}",
            text("snowflake.database.name"),
            text("snowflake.schema.name")
        )
    } else if let Some(project) = settings.get("project") {
        format!("bigquery://{project}/{}", text("defaultDataset"))
    } else if let Some(server) = server(settings, "aws.redshift.domain", "aws.redshift.port") {
        format!(
            "redshift://{}{server}/{}",
            login(settings, "aws.redshift.user", "aws.redshift.password"),
            text("aws.redshift.database")
        )
    } else {
        let scheme = if text("ssl") == "true" { "clickhouses" } else { "clickhouse" };
        format!(
            "{scheme}://{}{}/{}",
            login(settings, "username", "password"),
            server(settings, "hostname", "port")?,
            text("database")
        )
    })
}
