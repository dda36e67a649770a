//! What the connector's keys ask for.

use std::time::Duration;

use jiff::tz::TimeZone;
use ottla_connect_core::{KeyValues, TaskError};
use ottla_connect_data::topics::Settings as Configuration;
use ottla_debezium::filter::Patterns;

use super::super::url::Target;
use super::column::NumericMapping;
use super::keys::{KEYS, MAPPINGS};
use super::reader::View;

/// What a task is to do.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) target: Target,
    pub(super) view: View,
    pub(super) uses_number: bool,
    pub(super) uses_times: bool,
    number: String,
    times: Vec<String>,
    /// The same for tables that match an expression.
    number_mapping: Vec<(Patterns, String)>,
    times_mapping: Vec<(Patterns, Vec<String>)>,
    pub(super) delay: Duration,
    /// Milliseconds since 1970, or -1 for now.
    pub(super) initial_time: Option<i64>,
    names: Names,
    pub(super) query: Option<String>,
    pub(super) suffix: String,
    pub(super) topic_prefix: String,
    pub(super) interval: Duration,
    pub(super) tables_interval: Duration,
    pub(super) rows_max: usize,
    pub(super) zone: TimeZone,
    pub(super) checks_nulls: bool,
}

/// Which tables are read.
#[derive(Debug, Clone)]
enum Names {
    /// Names in a list, which are read or left out.
    Listed(Vec<String>, bool),
    Matching {
        included: Patterns,
        excluded: Patterns,
    },
}

impl Settings {
    pub(super) fn read(values: &Configuration) -> Result<Self, TaskError> {
        let keys = KeyValues::new(KEYS, values)?;
        let list = |name: &str| keys.list(name).map(str::to_owned).collect::<Vec<_>>();
        let stop = |name: &str, problem: &str| TaskError::Stop(format!("{name}: {problem}"));
        let password = Some(keys.raw("connection.password")).filter(|password| !password.is_empty());
        let target = Target::read(keys.text("connection.url"), keys.optional("connection.user"), password);
        let target = target.map_err(TaskError::Stop)?;
        let is_postgres = !matches!(target.place, super::super::url::Place::MySql { .. });
        let pattern = keys.optional(if is_postgres { "schema.pattern" } else { "catalog.pattern" });
        let mode = keys.text("mode");
        let query = keys.optional("query").map(str::to_owned);
        let names = names(&keys).map_err(TaskError::Stop)?;
        if query.is_some() && names.are_chosen() {
            return Err(stop("query", "a query cannot be combined with a table list"));
        }
        let settings = Self {
            view: View {
                numeric: mapping(&keys),
                pattern: pattern.map(str::to_owned),
                types: keys.list("table.types").map(str::to_uppercase).collect(),
            },
            uses_number: mode.ends_with("incrementing"),
            uses_times: mode.starts_with("timestamp"),
            number: keys.text("incrementing.column.name").to_owned(),
            times: list("timestamp.column.name"),
            number_mapping: mapped(&keys, "incrementing.column.mapping", str::to_owned)?,
            times_mapping: mapped(&keys, "timestamp.columns.mapping", |columns| {
                columns.trim_matches(['[', ']']).split('|').map(|name| name.trim().to_owned()).collect()
            })?,
            delay: Duration::from_millis(keys.number("timestamp.delay.interval.ms")),
            initial_time: keys.optional("timestamp.initial").and_then(|time| time.parse().ok()),
            names,
            query,
            suffix: keys.text("query.suffix").to_owned(),
            topic_prefix: keys.text("topic.prefix").to_owned(),
            interval: Duration::from_millis(keys.number("poll.interval.ms")),
            tables_interval: Duration::from_millis(keys.number("table.poll.interval.ms")),
            rows_max: keys.number::<usize>("batch.max.rows").max(1),
            zone: zone(keys.text("db.timezone"))?,
            checks_nulls: keys.is_true("validate.non.null"),
            target,
        };
        if settings.uses_times && settings.times.is_empty() && settings.times_mapping.is_empty() {
            return Err(stop(
                "timestamp.column.name",
                &format!("mode={mode} requires at least one timestamp column"),
            ));
        }
        Ok(settings)
    }

    pub(super) fn wants(&self, schema: &str, table: &str) -> bool {
        let whole = format!("{schema}.{table}");
        match &self.names {
            Names::Listed(names, is_included) => {
                let is_listed = names.iter().any(|name| is_named(name, schema, table));
                names.is_empty() || is_listed == *is_included
            }
            Names::Matching { included, excluded } => included.wants(&whole) && excluded.wants(&whole),
        }
    }

    /// The names in `table.whitelist` that none of these tables has.
    pub(super) fn unmatched(&self, tables: &[(String, String)]) -> Vec<&str> {
        let Names::Listed(names, true) = &self.names else { return Vec::new() };
        let is_found = |name: &&String| tables.iter().any(|(schema, table)| is_named(name, schema, table));
        names.iter().filter(|name| !is_found(name)).map(String::as_str).collect()
    }

    /// The incrementing column of a table; empty if it is the one that the server numbers.
    pub(super) fn number_of(&self, table: &str) -> &str {
        let mapped = self.number_mapping.iter().find(|(tables, _)| tables.wants(table));
        mapped.map_or(&self.number, |(_, column)| column)
    }

    pub(super) fn times_of(&self, table: &str) -> &[String] {
        let mapped = self.times_mapping.iter().find(|(tables, _)| tables.wants(table));
        mapped.map_or(&self.times, |(_, columns)| columns)
    }
}

impl Names {
    const fn are_chosen(&self) -> bool {
        match self {
            Self::Listed(names, _) => !names.is_empty(),
            Self::Matching { .. } => true,
        }
    }
}

/// Names may have the quotes of either dialect.
fn is_named(name: &str, schema: &str, table: &str) -> bool {
    let name = name.replace(['"', '`'], "");
    name == table || name == format!("{schema}.{table}")
}

fn names(keys: &KeyValues<'_>) -> Result<Names, String> {
    const KEYS: [&str; 4] =
        ["table.whitelist", "table.blacklist", "table.include.list", "table.exclude.list"];
    let [white, black, include, exclude] = KEYS.map(|key| keys.text(key));
    if !include.is_empty() || !exclude.is_empty() {
        if !white.is_empty() || !black.is_empty() {
            return Err(format!(
                "{} and {} cannot be combined with {} and {}",
                KEYS[0], KEYS[1], KEYS[2], KEYS[3]
            ));
        }
        return Ok(Names::Matching {
            included: Patterns::read(include, true)?,
            excluded: Patterns::read(exclude, false)?,
        });
    }
    if !white.is_empty() && !black.is_empty() {
        return Err(format!("{}: only one of it and {} may be set", KEYS[1], KEYS[0]));
    }
    let is_included = black.is_empty();
    let names = keys.list(if is_included { KEYS[0] } else { KEYS[1] });
    Ok(Names::Listed(names.map(str::to_owned).collect(), is_included))
}

/// `REGEX:COLUMNS,…`
fn mapped<T>(keys: &KeyValues<'_>, name: &str, read: fn(&str) -> T) -> Result<Vec<(Patterns, T)>, TaskError> {
    let entry = |entry: &str| {
        let (tables, columns) =
            entry.split_once(':').ok_or_else(|| format!("'{entry}' is not of the form REGEX:COLUMN"))?;
        Ok((Patterns::read(tables, true)?, read(columns.trim())))
    };
    let entries: Result<_, String> = keys.list(name).map(entry).collect();
    entries.map_err(|problem| TaskError::Stop(format!("{name}: {problem}")))
}

fn mapping(keys: &KeyValues<'_>) -> NumericMapping {
    let name = keys.text("numeric.mapping");
    match MAPPINGS.iter().position(|mapping| mapping.eq_ignore_ascii_case(name)) {
        Some(1) => NumericMapping::PrecisionOnly,
        Some(2) => NumericMapping::BestFit,
        Some(3) => NumericMapping::BestFitEagerDouble,
        None if keys.is_true("numeric.precision.mapping") => NumericMapping::PrecisionOnly,
        _ => NumericMapping::None,
    }
}

fn zone(name: &str) -> Result<TimeZone, TaskError> {
    if name.eq_ignore_ascii_case("UTC") {
        return Ok(TimeZone::UTC);
    }
    TimeZone::get(name).map_err(|_| {
        TaskError::Stop(format!(
            "db.timezone: '{name}' is not a known time zone; specify a name such as Europe/Berlin"
        ))
    })
}

#[cfg(test)]
pub(super) fn test_settings(more: &[(&str, &str)]) -> Result<Settings, TaskError> {
    let basic = [
        ("connection.url", "jdbc:postgresql://localhost/shop"),
        ("connection.user", "app"),
        ("mode", "incrementing"),
        ("topic.prefix", "shop-"),
    ];
    let all = basic.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Settings::read(&all.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_chosen_by_name_or_expression() {
        for (key, value, orders, items) in [
            ("table.whitelist", "orders", true, false),
            ("table.whitelist", "\"public\".\"items\"", false, true),
            ("table.blacklist", "public.orders", false, true),
            ("table.include.list", "public\\.o.*", true, false),
            ("table.exclude.list", ".*items", true, false),
            ("name", "x", true, true),
        ] {
            let settings = test_settings(&[(key, value)]).unwrap();
            assert_eq!(
                (settings.wants("public", "orders"), settings.wants("public", "items")),
                (orders, items),
                "{value}"
            );
        }
    }

    #[test]
    fn columns_may_depend_on_the_table() {
        let settings = test_settings(&[
            ("incrementing.column.name", "id"),
            ("incrementing.column.mapping", ".*orders:number"),
            ("timestamp.columns.mapping", ".*orders:[updated|created]"),
        ])
        .unwrap();
        assert_eq!(
            (settings.number_of("public.orders"), settings.number_of("public.items")),
            ("number", "id")
        );
        assert_eq!(settings.times_of("public.orders"), ["updated", "created"]);
    }

    #[test]
    fn contradictions_are_named() {
        let error = |more: &[(&str, &str)]| match test_settings(more) {
            Err(TaskError::Stop(problem)) => problem,
            other => format!("{other:?}"),
        };
        assert_eq!(
            error(&[("query", "SELECT 1"), ("table.whitelist", "a")]),
            "query: a query cannot be combined with a table list"
        );
        assert_eq!(
            error(&[("mode", "timestamp")]),
            "timestamp.column.name: mode=timestamp requires at least one timestamp column"
        );
        assert!(error(&[("db.timezone", "Mars/Olympus")]).starts_with("db.timezone: 'Mars/Olympus'"));
    }

    #[test]
    fn listed_table_that_is_missing_is_named() {
        let settings = test_settings(&[("table.whitelist", "orders,public.items")]).unwrap();
        assert_eq!(settings.unmatched(&[("public".to_owned(), "orders".to_owned())]), ["public.items"]);
    }
}
