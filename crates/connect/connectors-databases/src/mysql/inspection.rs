//! Warnings for servers and tables whose changes cannot all become right events.

use super::Product;
use super::charset::Charset;
use super::definition::{ColumnDefinition, Definition};
use super::inventory::Listing;
use super::position::Position;
use super::settings::{LockingMode, Settings, SnapshotMode};
use super::snapshot::SnapshotTable;
use super::start::ServerFacts;
use super::statement::TableName;
use super::table::Table;
use super::value::Kind;

/// Engines whose rows change only by statements of this server, and as its log says.
const ENGINES: [&str; 8] = ["INNODB", "MYISAM", "ARIA", "MEMORY", "ROCKSDB", "TOKUDB", "ARCHIVE", "CSV"];

/// The databases that `binlog_do_db` and `binlog_ignore_db` name, with commas between them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogFilter {
    pub(super) only: String,
    pub(super) ignored: String,
}

impl LogFilter {
    fn logs(&self, database: &str) -> bool {
        let has = |list: &str| list.split(',').any(|name| name == database);
        if self.only.is_empty() { !has(&self.ignored) } else { has(&self.only) }
    }
}

/// Warns of what keeps changes out of the log, or all tables out of the topics.
pub(super) fn server(settings: &Settings, facts: &ServerFacts, filter: &LogFilter, listing: &Listing) {
    let warnings = &settings.warnings;
    if facts.hides_replicated {
        let text = "the server is a replica that does not log what it replicates, so replicated changes are not captured: set \
         log_slave_updates=ON on the replica and restart it, or read from its primary";
        warnings.condition("replica", text);
    }
    for (database, table) in
        listing.tables.iter().map(|table| &table.name).filter(|name| !filter.logs(&name.0))
    {
        let text = format!(
            "{database}.{table} has no events for its changes, since binlog_do_db or binlog_ignore_db excludes its database from the \
             binlog: change that setting on the server and restart it"
        );
        warnings.condition(format!("unlogged:{database}.{table}"), text);
    }

    let captured =
        Vec::from_iter(listing.tables.iter().map(|table| format!("{}.{}", table.name.0, table.name.1)));
    for (key, text) in settings.events.unknown_tables(&settings.wanted.tables, &captured) {
        warnings.condition(key, text);
    }
    if captured.is_empty() {
        let text = "no table is captured: check database.include.list, table.include.list, which expects DATABASE.TABLE, and the user's \
            SELECT privilege";
        warnings.condition(NO_TABLES, text);
    }
    if settings.snapshot == SnapshotMode::Always {
        let text = "with snapshot.mode=always, rows that are deleted while the task is not running produce no events and remain in target \
         tables: set snapshot.mode=when_needed to resume where the task stopped";
        warnings.condition("snapshot.mode", text);
    }
}

/// Warns if a snapshot with this start and the log may both have a row of a table without a key. With a key, that does no harm.
pub(super) fn repetitions(settings: &Settings, table: &SnapshotTable, start: &Position) {
    let has_versions = matches!(&*table.definition.engine, "INNODB" | "ROCKSDB" | "TOKUDB");
    let cause = match settings.locking {
        _ if start.has_copied => "a snapshot was interrupted and restarted",
        _ if settings.snapshot == SnapshotMode::InitialOnly => return,
        LockingMode::Extended => return,
        _ if !has_versions => {
            "its storage engine does not provide a consistent snapshot unless snapshot.locking.mode is extended"
        }
        LockingMode::None if settings.product == Product::MySql => "snapshot.locking.mode is none",
        _ => return,
    };
    let name = format!("{}.{}", table.name.0, table.name.1);
    let text = format!(
        "{name} has no key, and its topic may have duplicate rows, since {cause}: add a primary key, empty its target tables, and \
         re-snapshot it"
    );
    settings.warnings.incident(format!("repeated:{name}"), text);
}

/// Tells a verification of the columns that events lack, although no setting excludes them.
pub(super) fn missing_columns(settings: &Settings, table: &SnapshotTable) {
    for column in table.definition.columns.iter().filter(|column| Kind::of_definition(column).is_none()) {
        settings.events.report_missing_column(
            &format!("{}.{}.{}", table.name.0, table.name.1, column.name),
            &settings.warnings,
        );
    }
}

const NO_TABLES: &str = "no-tables";

/// Begins or ends the warnings for a table. It has no definition if it is gone.
pub(super) fn table(
    settings: &Settings,
    name: &TableName,
    definition: Option<&Definition>,
    logs_cascades: bool,
) {
    type Check<'a> = &'a dyn Fn(&Definition) -> Option<String>;
    let full_name = format!("{}.{}", name.0, name.1);
    let columns = |definition: &Definition, is_meant: &dyn Fn(&ColumnDefinition) -> bool| {
        let is_wanted = |column: &&ColumnDefinition| {
            settings.events.columns.wants(&format!("{full_name}.{}", column.name))
        };
        listed(
            definition
                .columns
                .iter()
                .filter(|column| is_meant(column))
                .filter(is_wanted)
                .map(|column| &*column.name),
        )
    };
    let checks: [(&str, Check<'_>); 6] = [
        ("cascade", &|definition| {
            let keys = listed(definition.cascades.iter().map(|cascade| &*cascade.name));
            let keys = keys.filter(|_| !logs_cascades && !settings.events.anew.is_on())?;
            Some(format!(
                "has foreign keys with CASCADE or SET NULL ({keys}), and the binlog does not contain cascaded changes, so they produce no \
                 events: change those rows explicitly in the application, or add the same foreign keys to the target tables"
            ))
        }),
        ("engine", &|Definition { engine, .. }| {
            (!engine.is_empty() && !ENGINES.contains(&&**engine)).then(|| {
                format!("uses the storage engine {engine}, whose rows can differ from the binlog: exclude it with table.exclude.list")
            })
        }),
        ("versioning", &|definition| {
            columns(definition, &|column| column.is_row_end && column.type_name.starts_with("BIGINT"))?;
            Some("has system versioning by transaction, so its changes are logged only as statements: use timestamp-based versioning".to_owned())
        }),
        ("type", &|definition| {
            let names = columns(definition, &|column| Kind::of_definition(column).is_none())?;
            Some(format!(
                "has columns of an unknown type ({names}), which snapshots omit: exclude them with column.exclude.list"
            ))
        }),
        ("charset", &|definition| {
            let names = columns(definition, &|column| {
                let charset = column.charset.as_ref().unwrap_or(&definition.charset);
                let is_text =
                    matches!(Kind::of_definition(column), Some(Kind::Text | Kind::Enum(_) | Kind::Set(_)));
                is_text && !matches!(&**charset, "" | "binary") && Charset::named(charset).is_none()
            })?;
            Some(format!(
                "has columns with an unknown character set ({names}), and its first change will stop the task: convert them to utf8mb4, or \
                 exclude them with column.exclude.list"
            ))
        }),
        ("mask", &|definition| {
            if settings.events.masks.is_empty() {
                return None;
            }
            let table = Table::of_definition([&name.0, &name.1], definition, settings);
            let names = listed(table.events.unmasked())?;
            Some(format!(
                "has columns that are not masked or truncated, since they are not text or are part of the key ({names}): exclude them with \
                 column.exclude.list, or choose another key with message.key.columns"
            ))
        }),
    ];
    for (kind, check) in checks {
        let key = format!("{kind}:{full_name}");
        match definition.and_then(check) {
            Some(problem) => settings.warnings.condition(key, format!("{full_name} {problem}")),
            None => settings.warnings.end_condition(&key),
        }
    }
    if definition.is_some() {
        settings.warnings.end_condition(NO_TABLES);
    }
}

/// The names with commas between them; none if there are none.
fn listed<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    Some(names.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    #[test]
    fn warnings_follow_the_definition() {
        let settings = test_settings(Product::MariaDb, &[("column.exclude.list", "shop.t.hidden")]);
        let warnings = |statement: &str, logs_cascades| {
            table(
                &settings,
                &("shop".into(), "t".into()),
                Definition::read(statement).as_ref(),
                logs_cascades,
            );
            settings.warnings.texts().join("\n")
        };
        let child = "CREATE TABLE `t` (`o` int, CONSTRAINT `f` FOREIGN KEY (`o`) REFERENCES `p` (`id`) ON DELETE CASCADE)";
        assert!(warnings(child, false).starts_with("shop.t has foreign keys with CASCADE or SET NULL (f)"));
        assert_eq!(warnings(child, true), "");
        let odd =
            "CREATE TABLE `t` (`a` text, `b` novel, `hidden` novel) ENGINE=FEDERATED DEFAULT CHARSET=dec8";
        let texts = warnings(odd, false);
        for part in ["character set (a)", "engine FEDERATED", "unknown type (b)"] {
            assert!(texts.contains(part), "{texts}");
        }
        assert_eq!(warnings("", false), "");
    }

    #[test]
    fn filters_of_the_log() {
        let logs =
            |only: &str, ignored: &str| LogFilter { only: only.into(), ignored: ignored.into() }.logs("shop");
        assert!(logs("", "") && logs("a,shop", "shop") && !logs("a", "") && !logs("", "a,shop"));
    }

    #[test]
    fn snapshot_may_repeat_rows_without_a_key() {
        let warns = |engine: &str, locking, has_copied| {
            let settings = test_settings(Product::MariaDb, &[("snapshot.locking.mode", locking)]);
            let definition = Definition { engine: engine.to_owned(), ..Definition::default() };
            let table =
                SnapshotTable { name: ("shop".into(), "t".into()), statement: String::new(), definition };
            repetitions(&settings, &table, &Position { has_copied, ..Position::default() });
            !settings.warnings.texts().is_empty()
        };
        assert!(warns("INNODB", "minimal", true) && warns("MYISAM", "minimal", false));
        assert!(!warns("INNODB", "none", false) && !warns("MYISAM", "extended", false));
    }
}
