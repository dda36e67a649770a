//! `pipeline update`: changes the tables, addresses or settings of a pipeline, which keeps its position.

use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::rest::escape;
use serde_json::{Map, Value};

use super::super::address::{self, End};
use super::super::{Worker, create, snapshot};
use super::definition::split_settings;
use super::tables::{TABLE_LIST, qualified};
use super::{FORMAT, FROM, Part, TABLES, TO};

type Settings = Map<String, Value>;

/// The settings that say where a target is.
const TARGET: [&str; 18] = [
    "aws.redshift.port",
    "collection.name.format",
    "iceberg.catalog.warehouse",
    "iceberg.tables",
    "aws.redshift.domain",
    "aws.redshift.database",
    "table.name.format",
    "snowflake.url.name",
    "snowflake.database.name",
    "snowflake.schema.name",
    "project",
    "defaultDataset",
    "redis.uri",
    "connection.url",
    "hostname",
    "port",
    "database",
    "iceberg.catalog.uri",
];

/// The settings that name the database of a source.
pub(crate) const DATABASE: [&str; 2] = ["database.dbname", "database.include.list"];

pub(super) async fn update(
    worker: &Worker,
    arguments: &Arguments,
    console: &mut Console<'_>,
    parts: &[Part],
    settings: &[&str],
) -> Result<(), Stop> {
    if arguments.has(&FORMAT) {
        return Err(Stop::Usage("the format of a pipeline cannot change: create another one.".to_owned()));
    }

    let chosen = split_settings(settings)?;
    let mut changes = Vec::new();
    let mut needs_snapshot = false;
    let mut source = Settings::new();
    for part in parts {
        let path = format!("/connectors/{}/config", escape(&part.name));
        let old = worker.ask("GET", &path, None).await?.as_object().cloned().unwrap_or_default();
        let (end, tables) = match part.is_sink() {
            true => (arguments.value(&TO)?.map(address::sink), None),
            false => {
                (arguments.value(&FROM)?.map(|from| address::source(from, "")), arguments.value(&TABLES)?)
            }
        };
        let refused = |cause| Stop::Message(format!("nothing was changed: {}: {cause}", part.name));
        let new = end
            .transpose()
            .and_then(|end| updated(&old, end, tables, &chosen[usize::from(part.is_sink())]))
            .map_err(refused)?;
        if !part.is_sink() {
            source.clone_from(&new);
        } else if copies_itself(&source, &new) {
            return Err(refused(
                "source and target would be the same database, so the target tables would be replicated too"
                    .to_owned(),
            ));
        }
        if new == old {
            continue;
        }

        let mut config = ConnectorConfig::default().with_name(&part.name);
        config.settings = new;
        if tables.is_some()
            && let Some(list) = qualified(worker, &config).await?
        {
            config.settings.insert(TABLE_LIST.to_owned(), list.into());
        }

        let problems = create::problems(worker, &config).await?;
        if !problems.is_empty() {
            return Err(refused(problems.join("; ")));
        }
        needs_snapshot |= self::needs_snapshot(&old, &config.settings, part.is_sink());
        changes.push((path, config));
    }

    if changes.is_empty() {
        writeln!(console.out(), "Nothing has changed.")?;
    }
    for (path, config) in changes {
        worker.ask("PUT", &path, Some(&config.settings.into())).await?;
        writeln!(console.out(), "{}: updated", config.name)?;
    }
    if needs_snapshot {
        writeln!(
            console.out(),
            "The target tables need all rows again, so ottla connector snapshot {} '.*' runs now. The topics keep their \
             earlier records.",
            parts[0].name
        )?;
        snapshot::snapshot(worker, arguments.into(), console, &parts[0].name, &[".*"]).await?;
    }
    Ok(())
}

/// Whether the copies need all rows again after this change of a connector's settings.
pub(crate) fn needs_snapshot(old: &Settings, new: &Settings, is_sink: bool) -> bool {
    is_sink && target(old) != target(new) || row_settings(old) != row_settings(new)
}

/// Of the options of a URL, only those count that choose a schema.
fn target(settings: &Settings) -> [Vec<&str>; TARGET.len()] {
    let counts = |part: &&str| {
        part.split_once('=').is_none_or(|(option, _)| ["currentSchema", "options"].contains(&option))
    };
    TARGET.map(|key| text(settings, key).split(['?', '&']).filter(counts).collect())
}

/// The settings that decide which values rows have, such as masks.
fn row_settings(settings: &Settings) -> Settings {
    let starts =
        ["column.", "field.", "transforms", "predicates", "message.key.columns", "time.precision.mode"];
    let shapes_rows = |key: &str| {
        starts.iter().any(|start| key.starts_with(start))
            || key.ends_with(".handling.mode") && !key.starts_with("event.")
    };
    settings.clone().into_iter().filter(|(key, _)| shapes_rows(key)).collect()
}

fn text<'a>(settings: &'a Settings, key: &str) -> &'a str {
    settings.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Whether the source would capture the tables of the sink.
fn copies_itself(source: &Settings, sink: &Settings) -> bool {
    let scheme = if source.contains_key(DATABASE[0]) { "postgres" } else { "mysql" };
    let [host, port] = ["database.hostname", "database.port"].map(|key| text(source, key));
    let from = format!("{scheme}://{host}:{port}/{}", DATABASE.map(|key| text(source, key)).concat());
    let is_limited = source.keys().any(|key| key.ends_with("clude.list") && key != DATABASE[1]);
    !is_limited && address::is_same_database(&from, text(sink, "connection.url").trim_start_matches("jdbc:"))
}

/// A setting with an empty value is removed.
fn updated(
    old: &Settings,
    end: Option<End>,
    tables: Option<&str>,
    chosen: &[&str],
) -> Result<Settings, String> {
    let text = |key: &str| old.get(key).and_then(Value::as_str);
    let mut new = old.clone();
    let mut words = Vec::new();
    if let Some(end) = end {
        // The source's settings depend on the dialect of a `jdbc` sink.
        let is_postgres = |url: &str| url.starts_with("jdbc:postgresql:");
        let url = end.settings.iter().find_map(|setting| setting.strip_prefix("connection.url="));
        if ConnectorConfig::of_kind("", end.kind).class() != text("connector.class")
            || url.is_some_and(is_postgres) != text("connection.url").is_some_and(is_postgres)
        {
            return Err("the address is for a different kind of system: create another pipeline".to_owned());
        }
        new.retain(|key, _| {
            !["database.port", "aws.redshift.port", "redis.username"].contains(&key.as_str())
        });
        if end.kind == "redshift"
            && text("table.name.format").is_some_and(|format| format.ends_with(".${topic}"))
        {
            new.remove("table.name.format");
        }
        words = end.settings;
    }
    if let Some(tables) = tables {
        let key = if old.contains_key("mongodb.connection.string") { "collection" } else { "table" };
        words.push(format!(
            "{key}.include.list={}",
            address::table_list(tables, text(DATABASE[1]).unwrap_or("public"))
        ));
    }

    for word in words.iter().map(String::as_str).chain(chosen.iter().copied()) {
        match word.split_once('=').ok_or("each setting must have the form KEY=VALUE")? {
            (key, "") => new.remove(key),
            (key, value) => new.insert(key.to_owned(), value.into()),
        };
    }
    if DATABASE
        .iter()
        .any(|key| new.get(*key) != old.get(*key) && !chosen.iter().any(|word| word.starts_with(key)))
    {
        return Err("the address refers to another database: create another pipeline".to_owned());
    }
    Ok(new)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn after(from: &str, tables: Option<&str>, chosen: &[&str]) -> Result<Value, String> {
        let old = json!({
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.dbname": "shop", "database.port": "6432", "database.password": "old", "slot.name": "own", "table.include.list": "public.a",
        });
        updated(old.as_object().unwrap(), address::source(from, "").ok(), tables, chosen).map(Value::from)
    }

    #[test]
    fn new_address_keeps_the_other_settings() {
        let new = after("postgres://me:new@db/shop", None, &[]).unwrap();
        let keys = ["database.password", "database.port", "slot.name", "table.include.list"];
        assert_eq!(keys.map(|key| new[key].as_str()), [Some("new"), None, Some("own"), Some("public.a")]);
    }

    #[test]
    fn tables_and_settings_change() {
        let new = after("", Some("a, b"), &["slot.name="]).unwrap();
        assert_eq!(
            (&new["table.include.list"], &new["slot.name"]),
            (&json!("public.a,public.b"), &Value::Null)
        );
    }

    #[test]
    fn another_source_is_refused() {
        for from in ["postgres://db/other", "mysql://db/shop"] {
            assert!(after(from, None, &[]).unwrap_err().contains("another pipeline"));
        }
    }

    #[test]
    fn a_schema_is_another_target_and_the_source_is_none() {
        let sink = |url: &str| {
            Settings::from_iter([("connection.url".to_owned(), format!("jdbc:postgresql://{url}").into())])
        };
        assert_eq!(target(&sink("h/d")), target(&sink("h/d?sslmode=require")));
        assert_ne!(target(&sink("h/d")), target(&sink("h/d?currentSchema=other")));

        let source = Settings::from_iter(
            [("database.hostname", "h"), ("database.dbname", "d")]
                .map(|(key, value)| (key.to_owned(), value.into())),
        );
        assert!(copies_itself(&source, &sink("h:5432/d")));
        assert!(!copies_itself(&source, &sink("h/copy")));
    }

    #[test]
    fn target_keeps_its_dialect() {
        let class = ConnectorConfig::of_kind("", "jdbc").class().unwrap().to_owned();
        let old = Settings::from_iter([
            ("connector.class".to_owned(), class.into()),
            ("connection.url".to_owned(), "jdbc:postgresql://a/copy".into()),
        ]);
        let accepts = |to| updated(&old, Some(address::sink(to).unwrap()), None, &[]).is_ok();

        assert_eq!(["postgres://b/copy", "mysql://b/copy"].map(accepts), [true, false]);
    }
}
