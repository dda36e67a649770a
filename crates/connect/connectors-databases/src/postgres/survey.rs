//! The tables of a database and what the publication sends of them, as the catalogue has it at one moment.

use std::collections::{BTreeMap, HashMap};

use bytestring::ByteString;

use super::catalog::{self, is_true, oid, text};
use super::pgoutput::{Identity, Relation, RelationColumn};
use super::publication::{Publication, inserts_name};
use super::settings::Settings;
use super::table::{ColumnFacts, TableFacts};
use super::types::Oid;
use crate::databases::postgres::{Connection, ConnectionError, Row, literal, quoted};

/// All tables of users, with the columns of [`Listed::read`].
const TABLES: &str = "SELECT c.oid, n.nspname, c.relname, c.relreplident, c.relkind, c.relpersistence, c.relfilenode, \
    c.relispartition, (SELECT pg_catalog.string_agg(h.inhparent::text, ' ') FROM pg_catalog.pg_inherits h WHERE h.inhrelid = c.oid), \
    EXISTS (SELECT FROM pg_catalog.pg_inherits h, pg_catalog.pg_type t WHERE h.inhrelid = c.oid AND t.oid = c.reltype \
    AND (h.xmin::text <> t.xmin::text OR NOT EXISTS (SELECT FROM pg_catalog.pg_attribute a, pg_catalog.pg_attribute s \
    WHERE a.attrelid = c.oid AND a.attnum > 0 AND s.attrelid = c.oid AND s.attnum = -1 AND a.cmin::text = s.cmin::text))), \
    c.relreplident = 'f' OR EXISTS (SELECT FROM pg_catalog.pg_index i WHERE i.indrelid = c.oid AND i.indimmediate AND i.indisvalid \
    AND (c.relreplident = 'd' AND i.indisprimary OR c.relreplident = 'i' AND i.indisreplident)), \
    pg_catalog.has_any_column_privilege(c.oid, 'SELECT') IS NOT FALSE, \
    CASE WHEN c.relrowsecurity THEN pg_catalog.row_security_active(c.oid) END, pg_catalog.pg_has_role(c.relowner, 'USAGE'), k.oid, \
    (SELECT i.relfilenode FROM pg_catalog.pg_class i WHERE i.oid = k.conindid), \
    (SELECT h.xmin FROM pg_catalog.pg_inherits h WHERE h.inhrelid = c.oid AND c.relispartition \
    AND pg_catalog.to_jsonb(h) ->> 'inhdetachpending' IS DISTINCT FROM 'true') \
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
    LEFT JOIN pg_catalog.pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p' \
    WHERE (c.relkind IN ('r', 'p') OR c.relkind = 'f' AND c.relispartition) AND c.relpersistence <> 't' \
    AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_'";

/// The bounds of partitions by one column with its usual order. Without a table's number, `pg_get_expr` takes no lock.
const BOUNDS: &str = "SELECT c.oid, p.partattrs[0], pg_catalog.pg_get_expr(c.relpartbound, 0) FROM pg_catalog.pg_partitioned_table p \
    JOIN pg_catalog.pg_inherits h ON h.inhparent = p.partrelid JOIN pg_catalog.pg_class c ON c.oid = h.inhrelid \
    JOIN pg_catalog.pg_opclass o ON o.oid = p.partclass[0] \
    WHERE p.partnatts = 1 AND p.partattrs[0] > 0 AND p.partstrat <> 'h' AND p.partcollation[0] IN (0, 100) AND o.opcdefault";

/// The tables of a database, and the connector's publication.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Survey {
    pub(super) tables: BTreeMap<Oid, Listed>,
    pub(super) publication: Option<Publication>,
    /// Whether the publication has its companion for tables without a replica identity.
    pub(super) has_inserts: bool,
    /// Whether a publication of others has the companion's name.
    pub(super) is_inserts_taken: bool,
    /// Whether the publication has a row filter or a list of columns, for any table.
    pub(super) withholds_data: bool,
    /// From PostgreSQL 18 on, a publication can send generated columns.
    pub(super) may_send_generated: bool,
}

/// A table of the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) id: Oid,
    pub(super) schema: ByteString,
    pub(super) name: ByteString,
    pub(super) identity: Identity,
    pub(super) is_partitioned: bool,
    /// Its changes are not in the log: it is unlogged, or a foreign partition.
    pub(super) is_unlogged: bool,
    /// The number of its file, which changes when the table is rewritten.
    pub(super) file: u32,
    /// The partitioned table of which it is a partition.
    pub(super) parent: Option<Oid>,
    /// For a partition whose rows sinks can delete in place: the number of its parent's column, and the text of its bound.
    pub(super) bound: Option<(i16, String)>,
    /// Its partitions, or the tables that inherit from it.
    pub(super) children: Vec<Oid>,
    /// It became a partition after it was created, so it may have brought rows along. Within the transaction that
    /// created it, that shows in the catalogue's rows for its columns, which `ATTACH` all writes anew.
    pub(super) is_attached: bool,
    /// The transaction that made it a partition. None also while it is being detached.
    pub(super) attachment: Option<u32>,
    /// The numbers of its primary key's constraint, and of the file of its index.
    pub(super) key_constraint: Option<(u32, u32)>,
    /// Whether the log can name its rows. Otherwise PostgreSQL refuses UPDATE and DELETE once they are published.
    pub(super) has_identity: bool,
    pub(super) may_select: bool,
    /// Row level security applies to our role.
    pub(super) has_policies: bool,
    /// Our role owns it, and so may publish it.
    pub(super) is_owned: bool,
    /// The lists include it.
    pub(super) is_captured: bool,
    /// The publication needs it: it is captured, or the table for signals.
    pub(super) is_wanted: bool,
    /// Empty unless it is captured.
    pub(super) facts: TableFacts,
    /// What the server sends under its name.
    pub(super) published: Option<Published>,
    /// The publication that lists the table itself.
    pub(super) member: Option<Channel>,
}

/// One of the connector's two publications.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Channel {
    /// That of `publication.name`.
    #[default]
    Main,
    /// Its companion, which sends no updates and deletes.
    Inserts,
}

/// What the server sends of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Published {
    pub(super) channel: Channel,
    /// None before PostgreSQL 15, which sends all.
    pub(super) columns: Option<Vec<String>>,
    /// The condition for rows.
    pub(super) filter: Option<ByteString>,
}

impl Survey {
    /// Asks the server. Within a transaction of `REPEATABLE READ`, all answers are of one moment.
    pub(super) async fn read(
        queries: &mut Connection,
        settings: &Settings,
        version: u32,
    ) -> Result<Self, ConnectionError> {
        let mut survey = Self::of_tables(&queries.query(TABLES).await?, settings);
        survey.may_send_generated = version >= 180_000;
        let captured: Vec<_> = survey.captured().map(|table| table.id).collect();
        for (id, facts) in catalog::read_facts(queries, &captured, settings).await? {
            if let Some(table) = survey.tables.get_mut(&id) {
                table.facts = facts;
            }
        }
        if settings.events.anew.migrates_in_place() && survey.captured().any(|table| table.is_partitioned) {
            for row in queries.query(BOUNDS).await? {
                if let Some(table) = survey.tables.get_mut(&oid(&row, 0)) {
                    table.bound =
                        text(&row, 1).parse().ok().map(|column| (column, text(&row, 2).to_string()));
                }
            }
        }

        let inserts = inserts_name(&settings.publication);
        survey.publication = Publication::read(queries, &settings.publication).await?;
        let companion = Publication::read(queries, &inserts).await?;
        survey.is_inserts_taken = companion.as_ref().is_some_and(|found| !found.is_own(settings));
        if let Some(publication) = &survey.publication {
            survey.has_inserts =
                companion.is_some_and(|found| found.slot.is_some() && found.slot == publication.slot);
            if survey.has_inserts {
                survey.read_channel(queries, &inserts, Channel::Inserts).await?;
            }
            survey.read_channel(queries, &settings.publication, Channel::Main).await?;
        }
        Ok(survey)
    }

    fn of_tables(rows: &[Row], settings: &Settings) -> Self {
        let mut tables: BTreeMap<_, _> =
            rows.iter().map(|row| (oid(row, 0), Listed::read(row, settings))).collect();
        for row in rows {
            for parent in text(row, 8).split(' ').filter_map(|id| id.parse().ok()) {
                if let Some(parent) = tables.get_mut(&Oid(parent)) {
                    parent.children.push(oid(row, 0));
                }
            }
        }
        tables.values_mut().for_each(|table| table.children.sort_unstable());
        Self { tables, ..Self::default() }
    }

    async fn read_channel(
        &mut self,
        queries: &mut Connection,
        name: &str,
        channel: Channel,
    ) -> Result<(), ConnectionError> {
        let name = literal(name);
        let published = format!(
            "SELECT schemaname, tablename, pg_catalog.to_jsonb(t) ->> 'attnames', pg_catalog.to_jsonb(t) ->> 'rowfilter' \
             FROM pg_catalog.pg_publication_tables t WHERE pubname = {name}"
        );
        let members = format!(
            "SELECT r.prrelid, coalesce(pg_catalog.to_jsonb(r) ->> 'prqual', pg_catalog.to_jsonb(r) ->> 'prattrs') IS NOT NULL \
             FROM pg_catalog.pg_publication_rel r JOIN pg_catalog.pg_publication p ON p.oid = r.prpubid WHERE p.pubname = {name}"
        );
        let published = queries.query(&published).await?;
        let published: HashMap<_, _> =
            published.iter().map(|row| ((text(row, 0), text(row, 1)), row)).collect();
        for table in self.tables.values_mut() {
            if let Some(row) = published.get(&(table.schema.clone(), table.name.clone())) {
                let (columns, filter) =
                    (serde_json::from_str(&text(row, 2)).ok(), row.get(3).cloned().flatten());
                table.published = Some(Published { channel, columns, filter });
            }
        }
        for row in queries.query(&members).await? {
            self.withholds_data |= is_true(&row, 1);
            if let Some(table) = self.tables.get_mut(&oid(&row, 0)) {
                table.member = Some(channel);
            }
        }
        Ok(())
    }

    pub(super) fn captured(&self) -> impl Iterator<Item = &Listed> {
        self.tables.values().filter(|table| table.is_captured)
    }

    /// The partitioned tables above a partition, the nearest first.
    pub(super) fn ancestors<'a>(&'a self, table: &Listed) -> impl Iterator<Item = &'a Listed> + use<'a> {
        let parent = |table: &Listed| self.tables.get(&table.parent?);
        std::iter::successors(parent(table), move |table| parent(table)).take(self.tables.len())
    }

    /// The tables that hold its rows: its partitions at all levels, or else the table itself.
    pub(super) fn leaves<'a>(&'a self, table: &'a Listed) -> Vec<&'a Listed> {
        if !table.is_partitioned {
            return vec![table];
        }
        let children = table.children.iter().filter_map(|id| self.tables.get(id));
        children.flat_map(|child| self.leaves(child)).collect()
    }

    /// Whether the changes of a partition come under the name of a captured table above it.
    pub(super) fn is_sent_by_root(&self, table: &Listed) -> bool {
        self.ancestors(table).any(|above| above.is_captured && above.published.is_some())
    }

    /// Whether a query of this table would return rows or columns that the publication withholds from its partitions.
    pub(super) fn has_restricted_partition(&self, table: &Listed) -> bool {
        table.published.is_none() && self.leaves(table).iter().any(|leaf| leaf.is_restricted())
    }

    /// The tables under whose names rows are sent. Rows go to the topic that gets their changes.
    pub(super) fn with_rows(&self, settings: &Settings) -> impl Iterator<Item = &Listed> {
        let is_read = |table: &&Listed| {
            if self.publication.is_none() && settings.publishes_root {
                return !self.ancestors(table).any(|above| above.is_captured);
            }
            if table.is_partitioned && table.published.is_none() {
                // Debezium reads such a table besides its partitions.
                let leaves = self.leaves(table);
                let is_covered = settings.is_consistent() && leaves.iter().all(|leaf| leaf.is_captured);
                return !is_covered && !self.has_restricted_partition(table) && !self.is_sent_by_root(table);
            }
            !self.is_sent_by_root(table)
        };
        self.captured().filter(is_read)
    }

    /// The tables of a snapshot, in its order.
    pub(super) fn to_read(&self, settings: &Settings) -> Vec<&Listed> {
        let is_chosen = |table: &&Listed| settings.wanted.snapshots.wants(&table.full_name());
        let mut tables: Vec<_> = self.with_rows(settings).filter(is_chosen).collect();
        tables.sort_by_cached_key(|table| {
            (settings.wanted.tables.place(&table.full_name()), table.schema.clone(), table.name.clone())
        });
        tables
    }

    /// The columns by which a table is read in chunks; none if it has no such key.
    pub(super) fn order<'a>(&self, table: &'a Listed, settings: &Settings) -> &'a [ByteString] {
        let (key, relation) = (&table.facts.row_key, self.relation(table, settings));
        if key.iter().all(|name| relation.columns.iter().any(|column| column.name == *name)) {
            key
        } else {
            &[]
        }
    }

    /// Whether changes have this column.
    pub(super) fn sends(&self, table: &Listed, column: &ColumnFacts) -> bool {
        let is_named = table.names(column);
        if column.is_generated {
            self.may_send_generated && is_named == Some(true) || column.inputs.is_some()
        } else {
            is_named != Some(false)
        }
    }

    /// The table with the columns that a snapshot reads, in the form in which the log describes one.
    pub(super) fn relation(&self, table: &Listed, settings: &Settings) -> Relation {
        // Debezium's snapshots have the generated columns that its changes lack.
        let keeps_generated = !(settings.is_consistent()
            && (settings.streams() || settings.events.anew.is_wanted())
            || table.is_restricted());
        let is_read =
            |column: &&ColumnFacts| self.sends(table, column) || column.is_generated && keeps_generated;
        let column = |column: &ColumnFacts| RelationColumn {
            is_identity: match table.identity {
                Identity::Default => table.facts.primary_key.contains(&column.name),
                Identity::Index => table.facts.identity_index.contains(&column.name),
                Identity::Full => true,
                Identity::Nothing => false,
            },
            name: column.name.clone(),
            type_id: column.type_id,
            type_modifier: column.type_modifier,
        };
        let columns = table.facts.columns.iter().filter(is_read).map(column).collect();
        Relation {
            id: table.id,
            schema: table.schema.clone(),
            name: table.name.clone(),
            identity: table.identity,
            columns,
        }
    }
}

impl Listed {
    fn read(row: &Row, settings: &Settings) -> Self {
        let (schema, name, kind) = (text(row, 1), text(row, 2), text(row, 4));
        let is_captured = kind != "f" && settings.wants_table(&schema, &name);
        let is_signals =
            settings.signals.table.as_ref().is_some_and(|table| *table == format!("{schema}.{name}"));
        Self {
            id: oid(row, 0),
            identity: match &*text(row, 3) {
                "f" => Identity::Full,
                "i" => Identity::Index,
                "n" => Identity::Nothing,
                _ => Identity::Default,
            },
            is_partitioned: kind == "p",
            is_unlogged: kind == "f" || text(row, 5) == "u",
            file: oid(row, 6).0,
            parent: is_true(row, 7).then(|| oid(row, 8)),
            is_attached: is_true(row, 7) && is_true(row, 9),
            has_identity: is_true(row, 10),
            may_select: is_true(row, 11),
            has_policies: is_true(row, 12),
            is_owned: is_true(row, 13),
            key_constraint: text(row, 14).parse().ok().zip(text(row, 15).parse().ok()),
            attachment: text(row, 16).parse().ok(),
            is_captured,
            is_wanted: is_captured || is_signals,
            schema,
            name,
            ..Self::default()
        }
    }

    /// `SCHEMA.TABLE`, as the lists and the warnings name it.
    pub(super) fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// Its name for statements.
    pub(super) fn quoted(&self) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(&self.name))
    }

    /// The same without the tables that inherit from it, whose changes bear their own names.
    pub(super) fn alone(&self) -> String {
        if self.is_partitioned { self.quoted() } else { format!("ONLY {}", self.quoted()) }
    }

    /// The rows that the publication sends, as it stands behind FROM.
    pub(super) fn source(&self) -> String {
        match self.published.as_ref().and_then(|published| published.filter.as_ref()) {
            Some(filter) => {
                let columns = self.facts.columns.iter().filter(|column| self.names(column) != Some(false));
                let columns: Vec<_> = columns.map(|column| quoted(&column.name)).collect();
                format!(
                    "(SELECT {} FROM {} WHERE {filter}) AS {}",
                    columns.join(", "),
                    self.alone(),
                    quoted(&self.name)
                )
            }
            None => self.alone(),
        }
    }

    /// Whether the publication names the column; none if it has no names.
    fn names(&self, column: &ColumnFacts) -> Option<bool> {
        Some(self.published.as_ref()?.columns.as_ref()?.iter().any(|name| **name == *column.name))
    }

    /// Whether the publication withholds rows or columns.
    fn is_restricted(&self) -> bool {
        self.published.as_ref().is_some_and(|published| published.filter.is_some())
            || self
                .facts
                .columns
                .iter()
                .any(|column| !column.is_generated && self.names(column) == Some(false))
    }
}

/// Surveys for tests.
#[cfg(test)]
pub(super) mod samples {
    use super::*;

    /// A column of the type `int`.
    pub(in super::super) fn column(number: i16, name: &str) -> ColumnFacts {
        ColumnFacts {
            number,
            name: name.into(),
            type_id: Oid(23),
            type_modifier: -1,
            ..ColumnFacts::default()
        }
    }

    /// A published table `(id int primary key, n int)`.
    pub(in super::super) fn table(id: u32, name: &str) -> Listed {
        let key = vec![ByteString::from("id")];
        let columns = vec![column(1, "id"), column(2, "n")];
        Listed {
            id: Oid(id),
            schema: "public".into(),
            name: name.into(),
            file: id,
            has_identity: true,
            may_select: true,
            is_owned: true,
            is_captured: true,
            is_wanted: true,
            facts: TableFacts { columns, key: key.clone(), primary_key: key, ..TableFacts::default() },
            published: Some(Published::default()),
            member: Some(Channel::Main),
            ..Listed::default()
        }
    }

    /// The same outside of the publication.
    pub(in super::super) fn unpublished(id: u32, name: &str) -> Listed {
        Listed { published: None, member: None, ..table(id, name) }
    }

    /// The table `pay` with the partitions `pay_2` and `pay_3`.
    pub(in super::super) fn partitioned(is_via_root: bool) -> [Listed; 3] {
        let root = Listed { is_partitioned: true, children: vec![Oid(2), Oid(3)], ..table(1, "pay") };
        let leaf = |id| {
            let published = (!is_via_root).then(Published::default);
            Listed { parent: Some(Oid(1)), published, member: None, ..table(id, &format!("pay_{id}")) }
        };
        [Listed { published: is_via_root.then(Published::default), ..root }, leaf(2), leaf(3)]
    }

    /// With the publication that the connector keeps for the slot `debezium`.
    pub(in super::super) fn survey(tables: impl IntoIterator<Item = Listed>) -> Survey {
        let publication =
            Publication { slot: Some("debezium".to_owned()), is_owned: true, ..Publication::default() };
        let tables = tables.into_iter().map(|table| (table.id, table)).collect();
        Survey {
            tables,
            publication: Some(publication),
            has_inserts: true,
            is_inserts_taken: false,
            withholds_data: false,
            may_send_generated: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::{CONSISTENT, test_settings};
    use super::samples::*;
    use super::*;

    #[test]
    fn rows_of_partitions_are_read_where_their_changes_go() {
        let read = |is_via_root, more: &[_]| {
            let survey = survey(partitioned(is_via_root));
            survey
                .to_read(&test_settings(more))
                .iter()
                .map(|table| table.name.to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(read(true, &[]), ["pay"]);
        assert_eq!(read(false, CONSISTENT), ["pay_2", "pay_3"]);
        assert_eq!(read(false, &[]), ["pay", "pay_2", "pay_3"]);
    }

    #[test]
    fn snapshot_obeys_the_publication() {
        let (columns, filter) = (Some(vec!["id".to_owned()]), Some("(id < 10)".into()));
        let people = Listed {
            published: Some(Published { columns, filter, ..Published::default() }),
            ..table(1, "people")
        };
        assert_eq!(
            people.source(),
            r#"(SELECT "id" FROM ONLY "public"."people" WHERE (id < 10)) AS "people""#
        );
        assert_eq!(survey([]).relation(&people, &test_settings(&[])).columns.len(), 1);
    }

    #[test]
    fn generated_column_is_read_for_debezium_alone() {
        let mut orders = table(1, "orders");
        orders.facts.columns[1].is_generated = true;
        let count = |more: &[_]| survey([]).relation(&orders, &test_settings(more)).columns.len();
        assert_eq!((count(&[]), count(CONSISTENT)), (2, 1));
    }
}
