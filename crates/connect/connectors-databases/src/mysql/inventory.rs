//! The captured tables: their definitions, and incidents for what statements do to them without events.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::Migration;
use ottla_debezium::anew::{Need, NeedKind};
use ottla_debezium::requests::PendingMigration;
use ottla_debezium::settings::unknown_table_key;
use ottla_debezium::shared_topics;

use super::chunk::LogPlace;
use super::definition::{Cascade, ColumnDefinition, Definition};
use super::effect::Effect;
use super::former_names::FormerNames;
use super::inspection;
use super::settings::Settings;
use super::snapshot::SnapshotTable;
use super::start::ServerFacts;
use super::statement::{Names, TableName};

/// The captured tables as the catalogue had them at one time.
#[derive(Debug, Clone, Default)]
pub(super) struct Listing {
    pub(super) tables: Vec<SnapshotTable>,
    /// Where the log ended afterwards.
    pub(super) read_at: LogPlace,
}

/// What the stream knows of tables besides their descriptions in the log.
#[derive(Debug)]
pub(super) struct Inventory {
    settings: Arc<Settings>,
    pub(super) names: Names,
    logs_cascades: bool,
    definitions: HashMap<TableName, Known>,
    /// The tables that were read for the event at hand, with their definitions before it if those are certain.
    fresh: HashMap<TableName, Option<Arc<Definition>>>,
    /// The tables that exist, by their topics. Before `listed_at`, others may exist, too.
    topics: HashMap<ByteString, BTreeSet<TableName>>,
    listed_at: LogPlace,
    /// The tables that have had no rows since the log created or truncated them.
    empty: HashSet<TableName>,
    /// Those of `empty` whose topics have the rows of a former table until a snapshot has ended.
    replaced: HashSet<TableName>,
    pub(super) gone: FormerNames,
    /// For each table, the foreign keys by which it changes rows of captured tables, if these are then copied anew.
    children: HashMap<TableName, Vec<(TableName, Cascade)>>,
    /// The copies that statements have made necessary.
    needs: Vec<(String, Need)>,
    /// What sinks can repeat instead.
    migrations: Vec<PendingMigration>,
}

#[derive(Debug)]
struct Known {
    /// None if the table was gone by then.
    definition: Option<Arc<Definition>>,
    /// The catalogue has no past: before this place in the log, the table may have been another.
    read_at: LogPlace,
}

impl Inventory {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self {
            settings,
            names: Names::default(),
            logs_cascades: false,
            definitions: HashMap::new(),
            fresh: HashMap::new(),
            topics: HashMap::new(),
            listed_at: LogPlace::default(),
            empty: HashSet::new(),
            replaced: HashSet::new(),
            gone: FormerNames::default(),
            children: HashMap::new(),
            needs: Vec::new(),
            migrations: Vec::new(),
        }
    }

    /// Takes all tables, and warns of those whose events cannot be right.
    pub(super) fn list(&mut self, listing: &Listing, facts: &ServerFacts) {
        (self.names, self.logs_cascades) = (facts.names, facts.logs_cascades);
        self.listed_at = listing.read_at.clone();
        for SnapshotTable { name, definition, .. } in &listing.tables {
            self.add(name);
            self.define(name.clone(), Some(definition.clone()), listing.read_at.clone());
        }
    }

    /// Takes what the catalogue says of a table for the event at `place`.
    pub(super) fn learn(
        &mut self,
        name: TableName,
        definition: Option<Definition>,
        read_at: LogPlace,
        place: &LogPlace,
    ) {
        let before = self.definitions.remove(&name).filter(|known| place.has_reached(&known.read_at));
        self.fresh.insert(name.clone(), before.and_then(|known| known.definition));
        self.define(name, definition, read_at);
    }

    fn define(&mut self, name: TableName, definition: Option<Definition>, read_at: LogPlace) {
        inspection::table(&self.settings, &name, definition.as_ref(), self.logs_cascades);
        let is_followed = self.settings.events.anew.is_on() && !self.logs_cascades;
        // Keys that are dropped stay, since the log may have changes from before that.
        for cascade in definition.iter().flat_map(|definition| &definition.cascades).filter(|_| is_followed) {
            let parent = match &cascade.parent[..] {
                [database, table] => (database.as_str().into(), table.as_str().into()),
                other => (name.0.clone(), other.concat().into()),
            };
            let (children, child) =
                (self.children.entry(parent).or_default(), (name.clone(), cascade.clone()));
            if !children.contains(&child) {
                children.push(child);
            }
        }
        self.definitions.insert(name, Known { definition: definition.map(Arc::new), read_at });
    }

    /// Whether the catalogue was asked for the table at any time.
    pub(super) fn knows(&self, name: &TableName) -> bool {
        self.definitions.contains_key(name)
    }

    /// The databases of the captured tables.
    pub(super) fn databases(&self) -> BTreeSet<&str> {
        self.definitions.keys().map(|(database, _)| &**database).collect()
    }

    /// Whether it was asked for the event at hand.
    pub(super) fn is_fresh(&self, name: &TableName) -> bool {
        self.fresh.contains_key(name)
    }

    pub(super) fn definition(&self, name: &TableName) -> Option<Arc<Definition>> {
        self.definitions.get(name)?.definition.clone()
    }

    /// The event at hand is done.
    pub(super) fn end_event(&mut self) {
        self.fresh.clear();
    }

    /// The log has rows of this table.
    pub(super) fn handle_rows(&mut self, database: &ByteString, table: &ByteString) {
        if !self.empty.is_empty() {
            self.empty.remove(&(database.clone(), table.clone()));
        }
    }

    /// Whether foreign keys change rows of captured tables with those of this one.
    pub(super) fn has_children(&self, parent: &TableName) -> bool {
        self.children.contains_key(parent)
    }

    /// Rows of a table were deleted, or else updated: then `has_changed` says it of each column.
    pub(super) fn handle_cascades(&mut self, parent: &TableName, has_changed: Option<&dyn Fn(&str) -> bool>) {
        let follows = |cascade: &Cascade| match has_changed {
            Some(has_changed) => {
                cascade.follows_updates && cascade.columns.iter().any(|column| has_changed(column))
            }
            None => cascade.follows_deletes,
        };
        let children = self.children(parent).iter().filter(|(_, cascade)| follows(cascade));
        self.report_cascades(parent, children.map(|(child, _)| child.clone()).collect());
    }

    /// The foreign keys by which a table changes rows of captured tables.
    pub(super) fn children(&self, parent: &TableName) -> &[(TableName, Cascade)] {
        self.children.get(parent).map_or(&[], Vec::as_slice)
    }

    /// Whether the table has had no rows since the log created or truncated it.
    pub(super) fn is_empty(&self, name: &TableName) -> bool {
        self.empty.contains(name)
    }

    /// Asks for new snapshots of these children of a table, and of all their descendants.
    pub(super) fn report_cascades(&mut self, parent: &TableName, mut open: Vec<TableName>) {
        let mut changed = BTreeSet::new();
        while let Some(child) = open.pop() {
            if changed.insert(child.clone()) {
                open.extend(self.children(&child).iter().map(|(child, _)| child.clone()));
            }
        }
        let problem = format!(
            "has a foreign key through which changes to {}.{} may have changed its rows without producing events",
            parent.0, parent.1
        );
        for child in changed {
            if self.exists(&child) {
                self.report("cascaded", &child, &problem, Remedy::Refill);
            }
        }
    }

    /// See [`Requests::need`](ottla_debezium::Requests::need).
    pub(super) fn take_needs(&mut self) -> Vec<(String, Need)> {
        std::mem::take(&mut self.needs)
    }

    pub(super) fn take_migrations(&mut self) -> Vec<PendingMigration> {
        std::mem::take(&mut self.migrations)
    }

    /// Takes what the statement at `place` does to a table.
    pub(super) fn handle_effect(&mut self, name: &TableName, effect: &Effect, place: &LogPlace) {
        let is_listed = place.has_reached(&self.listed_at);
        let is_wanted = !name.1.is_empty() && self.settings.wants_table(&name.0, &name.1);
        match effect {
            Effect::DatabaseDropped => self.drop_database(&name.0, is_listed),
            Effect::Renamed(new) => self.rename(name, new),
            Effect::Written if !is_wanted => self.write_other(&name.0),
            _ if !is_wanted => {}
            Effect::Created { is_conditional } => {
                let is_new = !is_conditional || is_listed && !self.exists(name);
                self.add(name);
                if is_new {
                    self.empty.insert(name.clone());
                    self.begin_topic(name);
                } else if self.gone.contains(name) {
                    self.begin_topic(name);
                } else if !is_listed && self.gone.has_unknown() {
                    self.doubt_creation(name);
                }
            }
            Effect::Dropped { is_conditional } => {
                if !is_conditional || !is_listed || self.exists(name) {
                    self.report_removal(name, "was dropped (DROP TABLE)");
                }
                self.remove(name);
            }
            Effect::Truncated => {
                if self.empty.insert(name.clone()) && self.settings.skips_truncates_by_default {
                    let problem =
                        "was emptied by TRUNCATE, which has no event unless skipped.operations=none is set";
                    self.report("truncate", name, problem, Remedy::Refill);
                }
            }
            Effect::Written => {
                self.empty.remove(name);
                let problem = "was changed by a statement that was logged as text instead of rows, so there are no events for that change \
                 or for those of its triggers; all sessions must use binlog_format=ROW, and open sessions must reconnect";
                self.report("statement", name, problem, Remedy::Refill);
            }
            Effect::RowsMoved(words) => {
                self.empty.remove(name);
                self.report(
                    "rows",
                    name,
                    &format!("lost or gained rows through {words}, and the binlog has no events for them"),
                    Remedy::Refill,
                );
            }
            _ if self.empty.contains(name) => {}
            _ => self.alter(name, effect),
        }
    }

    /// Reports a clause of `ALTER TABLE`, unless the definitions show that it left all rows alone.
    fn alter(&mut self, name: &TableName, effect: &Effect) {
        let (old, new) = (self.fresh.get(name).cloned().flatten(), self.definition(name));
        let migration =
            migration(effect, old.as_deref()).filter(|migration| self.can_migrate(name, migration));
        let mut rewritten = |clause: &str| {
            let problem = format!(
                "was changed by ALTER TABLE ({clause}), and there are no events for the new values of its rows"
            );
            let Some(migration) = migration.clone() else {
                return self.report("alter", name, &problem, Remedy::Read);
            };

            let table = format!("{}.{}", name.0, name.1);
            self.migrations.push(PendingMigration {
                cause: format!("{table} {problem}"),
                table,
                migration,
                position: 0,
            });
        };
        let has_cascades = |definition: &Arc<Definition>| !definition.cascades.is_empty();
        let mut is_index = false;
        match effect {
            Effect::Rewritten(clause) => rewritten(clause),
            Effect::ColumnDropped(column) => rewritten(&format!("DROP COLUMN {column}")),
            Effect::ColumnRenamed(column, _) => rewritten(&format!("RENAME COLUMN {column}")),
            Effect::ColumnAdded(column) => {
                // Servers add defaults to some types.
                let created = new.as_ref().and_then(|new| new.column(&column.name));
                if !column.starts_as_null() || created.is_some_and(|created| !created.starts_as_null()) {
                    rewritten(&format!("ADD COLUMN {} with a default or computed value", column.name));
                }
                is_index = column.is_key;
            }
            Effect::ColumnChanged(former, column) => {
                let fits = |old: &Arc<Definition>| {
                    old.column(former).is_some_and(|former| former.fits_into(column, &old.charset))
                };
                if !old.as_ref().is_some_and(fits) {
                    rewritten(&format!("a change of the name or type of the column {former}"));
                }
                is_index = column.is_key;
            }
            Effect::IndexChanged => is_index = true,
            _ => {}
        }
        let has_other_key = match (&old, &new) {
            (Some(old), Some(new)) if old.key != new.key => true,
            // The new definition may be that of a later statement.
            _ if *effect == Effect::KeyChanged => true,
            (None, Some(new)) => is_index && !new.has_primary_key,
            _ => false,
        };
        if has_other_key {
            let problem = "may have a different key because ALTER TABLE changed its primary key or a unique index, while earlier events \
             keep the old key";
            self.report("key", name, problem, Remedy::Refill);
        }
        let had_cascades = match &old {
            Some(old) => has_cascades(old) && !new.as_ref().is_some_and(has_cascades),
            None => *effect == Effect::ForeignKeyDropped,
        };
        if had_cascades && !self.logs_cascades {
            let problem = "lost a foreign key, and there are no events for rows that the key may have changed by CASCADE or SET NULL";
            self.report("cascaded", name, problem, Remedy::Refill);
        }
    }

    /// The index of cascades knows its columns by their names. A rename may bring a column into the events, or take it out.
    fn can_migrate(&self, name: &TableName, migration: &Migration) -> bool {
        let events = &self.settings.events;
        let is_alone =
            self.topics.get(&events.topic(&name.0, &name.1)).is_some_and(|tables| tables.len() == 1);
        let is_child = self.children.values().flatten().any(|(child, _)| child == name);
        let is_sent = |column: &String| events.columns.wants(&format!("{}.{}.{column}", name.0, name.1));

        let keeps_columns = match migration {
            Migration::RenameColumn { from, to } => {
                let is_referenced = |(_, cascade): &(TableName, Cascade)| {
                    cascade.columns.iter().any(|column| column.eq_ignore_ascii_case(from))
                };
                is_sent(from) && is_sent(to) && !self.children(name).iter().any(is_referenced)
            }
            _ => true,
        };
        events.anew.migrates_in_place() && is_alone && !is_child && keeps_columns
    }

    /// Tables that are left out can have triggers, and views and functions have no events of their own.
    fn write_other(&self, database: &str) {
        if !super::settings::is_internal(database) {
            let text = "a session writes to tables that are not captured, and its changes are logged as statements instead of rows, so \
             there are no events for what their triggers and functions change in captured tables: all sessions must use binlog_format=ROW, \
             and open sessions must reconnect";
            self.settings.warnings.incident("statement", text);
        }
    }

    fn rename(&mut self, old: &TableName, new: &TableName) {
        let is_empty = self.empty.contains(old);
        if self.settings.wants_table(&old.0, &old.1) {
            self.report_removal(old, &format!("was renamed to {}.{} (RENAME)", new.0, new.1));
            self.remove(old);
        }
        if self.settings.wants_table(&new.0, &new.1) {
            self.add(new);
            if is_empty {
                self.empty.insert(new.clone());
                self.begin_topic(new);
            } else {
                let problem = format!(
                    "received the rows of {}.{} through RENAME, and these rows are missing from its topic",
                    old.0, old.1
                );
                self.report("rename", new, &problem, Remedy::Refill);
                self.gone.remove(new);
            }
        }
    }

    fn drop_database(&mut self, database: &ByteString, is_listed: bool) {
        let tables = self.topics.values().flatten().filter(|name| name.0 == *database);
        for name in tables.cloned().collect::<Vec<_>>() {
            self.report_removal(&name, "was dropped (DROP DATABASE)");
            self.remove(&name);
        }
        if !is_listed && self.settings.wants_database(database) {
            let text = format!(
                "the database {database} was dropped (DROP DATABASE), and the topics of its tables keep their rows: empty their target \
                 tables"
            );
            self.settings.warnings.incident(format!("drop:{database}"), text);
        }
    }

    /// A table without rows has got this name.
    fn begin_topic(&mut self, name: &TableName) {
        let (anew, table) = (&self.settings.events.anew, format!("{}.{}", name.0, name.1));
        if !anew.is_on() {
            return;
        }

        let problem = if self.gone.remove(name) {
            "was replaced, and its topic contains the rows of the previous table"
        } else if self.gone.has_unknown() {
            "is new, and its topic may contain the rows of a previous table with the same name"
        } else {
            return self.needs.extend(anew.announces.then(|| (table, Need::default())));
        };
        self.replaced.insert(name.clone());
        self.report("replaced", name, problem, Remedy::Refill);
    }

    /// Applications repeat this statement at each start, so it must not cost the snapshot of a large table.
    fn doubt_creation(&self, (database, table): &TableName) {
        let name = format!("{database}.{table}");
        let text = format!(
            "CREATE TABLE IF NOT EXISTS was run for {name} while the connector was not running, and its topic may contain the rows of a \
             previous table: if the table is new, run 'ottla connector snapshot {} {name}'",
            self.settings.name
        );
        self.settings.warnings.incident(format!("created:{name}"), text);
    }

    pub(super) fn handle_unreadable(&mut self, name: &TableName, cause: &str) {
        self.report(
            "unreadable",
            name,
            &format!("has changes that cannot be read from the binlog ({cause})"),
            Remedy::Refill,
        );
    }

    fn report_removal(&mut self, name: &TableName, what: &str) {
        if self.replaced.remove(name) || !self.empty.contains(name) {
            if self.settings.events.anew.is_on() {
                self.gone.insert(name);
            }
            self.report("drop", name, &format!("{what}, and its topic keeps the rows"), Remedy::Empty);
        }
    }

    fn report(&mut self, kind: &str, (database, table): &TableName, problem: &str, remedy: Remedy) {
        let (name, events) = (format!("{database}.{table}"), &self.settings.events);
        let is_alone =
            self.topics.get(&events.topic(database, table)).is_some_and(|tables| tables.len() == 1);
        if events.anew.is_on() && is_alone && !matches!(remedy, Remedy::Empty) && kind != "truncate" {
            let may_recur = ["cascaded", "statement", "unreadable"].contains(&kind);
            let need = Need::new(
                if may_recur { NeedKind::Rows } else { NeedKind::Migration },
                format!("{name} {problem}"),
            );
            if ["rename", "replaced"].contains(&kind) {
                self.settings.warnings.end_incidents(format!("drop:{name}"));
            }
            let has_new_topic = kind == "rename" && !self.gone.contains(&(database.clone(), table.clone()));
            return self.needs.push((
                name,
                need.with_first_read(has_new_topic).with_surplus(matches!(remedy, Remedy::Refill)),
            ));
        }
        let read =
            format!("read the table again with 'ottla connector snapshot {} {name}'", self.settings.name);
        let remedy = match remedy {
            Remedy::Read => read,
            Remedy::Refill => format!("empty its target tables, and {read}"),
            Remedy::Empty => format!("empty its target tables, and if a table has this name again, {read}"),
        };
        self.settings.warnings.incident(format!("{kind}:{name}"), format!("{name} {problem}: {remedy}"));
    }

    fn exists(&self, name: &TableName) -> bool {
        self.topics
            .get(&self.settings.events.topic(&name.0, &name.1))
            .is_some_and(|tables| tables.contains(name))
    }

    fn add(&mut self, name: &TableName) {
        self.settings.warnings.end_condition(&unknown_table_key(&format!("{}.{}", name.0, name.1)));
        self.change_topic(name, |tables| tables.insert(name.clone()));
    }

    fn remove(&mut self, name: &TableName) {
        self.change_topic(name, |tables| tables.remove(name));
        self.empty.remove(name);
        // The same statement may have created another table of this name.
        if !self.is_fresh(name) {
            inspection::table(&self.settings, name, None, self.logs_cascades);
            self.definitions.remove(name);
        }
    }

    /// Changes the tables that have this table's topic, and the warning if they are several.
    fn change_topic(&mut self, name: &TableName, change: impl FnOnce(&mut BTreeSet<TableName>) -> bool) {
        let Settings { events, warnings, .. } = &*self.settings;
        let shared = |tables: &BTreeSet<TableName>| {
            shared_topics(events, tables.iter().map(|name| [&*name.0, &*name.1]))
        };
        let topic = events.topic(&name.0, &name.1);
        let tables = self.topics.entry(topic.clone()).or_default();
        let before = shared(tables);
        if change(tables) {
            before.iter().for_each(|(key, _)| warnings.end_condition(key));
            shared(tables).into_iter().for_each(|(key, text)| warnings.condition(key, text));
        }
        if tables.is_empty() {
            self.topics.remove(&topic);
        }
    }
}

/// What a clause means for copies, if it changes no value. `old` is the definition before it, if that is known.
fn migration(effect: &Effect, old: Option<&Definition>) -> Option<Migration> {
    // Statements may spell names with other capitals than events.
    let spelt = |name: &str| {
        let column = old.and_then(|definition| definition.column(name));
        column.map_or(name, |column| &column.name).to_owned()
    };

    match effect {
        Effect::ColumnDropped(column) => Some(Migration::DropColumn(spelt(column))),
        Effect::ColumnRenamed(from, to) => {
            Some(Migration::RenameColumn { from: spelt(from), to: to.clone() })
        }
        Effect::ColumnChanged(from, column) => {
            let former = old?.column(from)?;
            let renamed = ColumnDefinition { name: column.name.clone(), ..former.clone() };
            let is_rename = former.name != column.name && renamed.fits_into(column, &old?.charset);
            is_rename.then(|| Migration::RenameColumn {
                from: former.name.to_string(),
                to: column.name.to_string(),
            })
        }
        _ => None,
    }
}

/// What makes copies of a table right again.
#[derive(Debug, Clone, Copy)]
enum Remedy {
    Read,
    Refill,
    Empty,
}

#[cfg(test)]
mod tests {
    use super::super::Product;
    use super::super::settings::test_settings;
    use super::super::statement::Statement;
    use super::*;

    const TABLE: &str = "CREATE TABLE `t` (`id` int(11) NOT NULL, `v` varchar(9) DEFAULT NULL, `d` decimal(5,2) NOT NULL, \
                         PRIMARY KEY (`id`)) ENGINE=InnoDB DEFAULT CHARSET=latin1";

    /// The keys of the incidents after these statements. The catalogue was read at 100, and has only `shop.t`.
    fn incidents(statements: &str, position: u64) -> String {
        let settings = Arc::new(test_settings(Product::MariaDb, &[("table.exclude.list", "shop.other")]));
        let place = |position| LogPlace { file: "bin.1".into(), position };
        let (name, definition): (TableName, _) =
            (("shop".into(), "t".into()), Definition::read(TABLE).unwrap());
        let table =
            SnapshotTable { name: name.clone(), statement: String::new(), definition: definition.clone() };
        let mut inventory = Inventory::new(Arc::clone(&settings));
        inventory.list(&Listing { tables: vec![table], read_at: place(100) }, &ServerFacts::default());
        for text in statements.split(';') {
            inventory.learn(name.clone(), Some(definition.clone()), place(100), &place(position));
            for (table, effect) in Statement::read(text, &"shop".into(), Names::AsWritten).1 {
                inventory.handle_effect(&table, &effect, &place(position));
            }
            inventory.end_event();
        }
        settings.warnings.incidents().into_iter().map(|(key, _)| key).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn statements_that_leave_rows_alone() {
        for statements in [
            "alter table t add n int, add column (a text default null, b date), add index (v, d), algorithm=copy",
            "alter table t modify id bigint not null, change v v varchar(20) after id, modify d decimal(9,4)",
            "alter table t modify v text character set utf8mb4, alter v set default 'a,b', engine=InnoDB",
            "alter table t add constraint u unique (v), drop index i, rename index a to b; drop index u on t",
            "alter table t convert to character set utf8mb4; alter table t order by v, d",
            "alter table t reorganize partition a, b into (partition c values less than (9))",
            "drop table if exists n; create table n (a int); alter table n add b int default 1; rename table n to m",
            "drop table other; truncate other; update mysql.heartbeat set a = 1",
        ] {
            assert_eq!(incidents(statements, 200), "", "{statements}");
        }
    }

    #[test]
    fn statements_that_change_rows_without_events() {
        for (statements, expected) in [
            ("update t set v = 1", "statement:shop.t"),
            ("update other set v = 1", "statement"),
            ("truncate t", "truncate:shop.t"),
            ("drop table if exists t", "drop:shop.t"),
            ("create or replace table t (a int)", "drop:shop.t"),
            ("drop database shop", "drop:shop.t"),
            ("rename table t to other, n to t", "drop:shop.n drop:shop.t rename:shop.t"),
            ("alter table t add n int, rename to m", "drop:shop.t rename:shop.m"),
            ("alter table t drop partition a, b", "rows:shop.t"),
            ("alter table other exchange partition a with table t", "rows:shop.t"),
            ("alter ignore table t add unique (v)", "rows:shop.t"),
            ("alter table t add n int default 7", "alter:shop.t"),
            ("alter table t add n int not null", "alter:shop.t"),
            ("alter table t add n int as (id + 1)", "alter:shop.t"),
            ("alter table t modify v varchar(3)", "alter:shop.t"),
            ("alter table t modify d decimal(9,1)", "alter:shop.t"),
            ("alter table t change v w varchar(9)", "alter:shop.t"),
            ("alter table t drop v", "alter:shop.t"),
            ("alter table t drop primary key, add primary key (d)", "key:shop.t"),
        ] {
            assert_eq!(incidents(statements, 200), expected, "{statements}");
        }
    }

    #[test]
    fn catalogue_proves_nothing_before_it_was_read() {
        assert_eq!(incidents("alter table t modify v varchar(20)", 50), "alter:shop.t");
        assert_eq!(incidents("drop table if exists n", 50), "drop:shop.n");
        assert_eq!(incidents("alter table t add n int", 50), "");
    }

    #[test]
    fn clauses_that_keep_all_values_are_migrations() {
        let definition = Definition::read(TABLE).unwrap();
        let of = |clause: &str| {
            let (_, effects) =
                Statement::read(&format!("alter table t {clause}"), &"shop".into(), Names::AsWritten);
            migration(&effects[0].1, Some(&definition))
        };
        let rename = Some(Migration::RenameColumn { from: "v".to_owned(), to: "w".to_owned() });

        assert_eq!(of("rename column v to w"), rename);
        assert_eq!(of("change v w varchar(20)"), rename);
        assert_eq!(of("change v w varchar(2)"), None);
        assert_eq!(of("drop d"), Some(Migration::DropColumn("d".to_owned())));
    }

    #[test]
    fn period_is_no_column() {
        for clause in
            ["drop period for v", "drop period if exists for v", "add period if not exists for v(s, e)"]
        {
            let (_, effects) =
                Statement::read(&format!("alter table t {clause}"), &"shop".into(), Names::AsWritten);

            assert!(effects.is_empty(), "{clause}: {effects:?}");
        }
    }

    /// How many snapshots that remove rows the last statement needs. The catalogue was read after all statements.
    fn replacements(gone: Option<&str>, statements: &str) -> (usize, Vec<String>) {
        let settings = Arc::new(test_settings(Product::MariaDb, &[("ottla.snapshot.anew", "auto")]));
        let place = |position| LogPlace { file: "bin.1".into(), position };
        let mut inventory = Inventory::new(Arc::clone(&settings));
        inventory.list(&Listing { tables: Vec::new(), read_at: place(100) }, &ServerFacts::default());
        inventory.gone = FormerNames::read(gone);

        let mut needs = Vec::new();
        for text in statements.split(';') {
            for (table, effect) in Statement::read(text, &"shop".into(), Names::AsWritten).1 {
                inventory.handle_effect(&table, &effect, &place(50));
            }
            inventory.end_event();
            needs = inventory.take_needs();
        }

        let incidents = settings.warnings.incidents().into_iter().map(|(key, _)| key).collect();
        (needs.iter().filter(|(_, need)| need.has_surplus).count(), incidents)
    }

    #[test]
    fn table_with_a_former_name_gets_a_snapshot() {
        for (statements, expected) in [
            ("create table t (a int)", 0),
            ("create table if not exists t (a int)", 0),
            ("drop table t; create table if not exists t (a int)", 1),
            ("drop table t; create table t (a int); drop table t; create table t (a int)", 1),
        ] {
            assert_eq!(replacements(None, statements), (expected, Vec::new()), "{statements}");
        }
    }

    #[test]
    fn any_name_may_be_a_former_one_after_a_gap() {
        let gone = FormerNames::after_gap();

        assert_eq!(replacements(gone.as_deref(), "create table t (a int)"), (1, Vec::new()));
        assert_eq!(
            replacements(gone.as_deref(), "create table if not exists t (a int)"),
            (0, vec!["created:shop.t".to_owned()])
        );
    }
}
