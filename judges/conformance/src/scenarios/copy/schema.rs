//! The tables of a seed.

use ottla_rival::Kind;

use super::gate;
use super::quirks::{self, CREATE, EXOTIC, EXOTIC_COLUMN, PUBLISHED_ROWS, Publication, Quirk, Time};
use super::table::{Column, Role, Table};
use super::types::{self, NOTE, PRINTED, ROW_NUMBER, column};
use crate::random::Random;

/// Tables without a quirk. They are the most, so that most tables have to be equal.
const PLAIN_TABLES: usize = 6;

const QUIRKS: usize = 3;

/// The rows of a table before the connector starts.
pub(super) const FIRST_ROWS: usize = 6;

const ODD_ENDINGS: &[&str] = &[" Order Items", "-größe", "_\"it's`", ".dotted", "_价格", "_%(x)"];
const ODD_COLUMNS: &[&str] = &["Mixed Case ", "größe", "a\"b`c'", "价格", "a.b-", "?"];

/// What decides the tables, besides chance.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wishes {
    pub(super) kind: Kind,
    /// Avro allows only letters, digits and underscores in names.
    pub(super) has_odd_names: bool,
    /// Whether the gate's table is larger than the buffers of a connection, so that the statement that reads it takes long.
    pub(super) has_large_gate: bool,
}

#[derive(Debug)]
pub(super) struct Schema {
    /// In the order of their creation. Those with quirks come after the gate's.
    pub(super) tables: Vec<Table>,
    /// The place of the table at which the snapshot can be held. It never changes.
    pub(super) gate: usize,
    /// Creates and fills the tables.
    pub(super) sql: String,
}

impl Schema {
    pub(super) fn new(wishes: Wishes, random: &mut Random) -> Self {
        let mut schema = Self { tables: Vec::new(), gate: random.below(PLAIN_TABLES), sql: String::new() };
        for place in 0..=PLAIN_TABLES {
            match place == schema.gate {
                true => schema.add_gate(wishes),
                false => schema.add_plain(wishes, random),
            }
        }
        let mut quirks = quirks::of(wishes.kind);
        quirks.retain(|quirk| wishes.has_odd_names || quirk.names.iter().all(|name| name.is_ascii()));
        for _ in 0..QUIRKS {
            let quirk = quirks.swap_remove(random.below(quirks.len()));
            let names: Vec<_> = quirk.names.iter().copied().map(Some).collect();
            for name in if names.is_empty() { vec![None] } else { names } {
                let table = schema.with_quirk(wishes.kind, quirk, name);
                schema.add(table, quirk.create, random);
            }
        }
        let mut table = schema.with_quirk(wishes.kind, &EXOTIC, None);
        let exotic = random.pick(types::of(wishes.kind).exotic);
        table.columns.push(Column::new(EXOTIC_COLUMN, exotic, Role::Nullable));
        schema.add(table, CREATE, random);
        schema
    }

    pub(super) fn quirks(&self) -> impl Iterator<Item = &'static Quirk> {
        self.tables.iter().filter_map(|table| table.quirk)
    }

    pub(super) fn has_event_in_snapshot(&self) -> bool {
        self.quirks().any(|quirk| quirk.time == Time::Snapshot)
    }

    pub(super) fn needs_publication(&self) -> bool {
        self.quirks().any(|quirk| matches!(quirk.publication, Publication::Needed(_) | Publication::Filtered))
    }

    /// Adds the tables to PostgreSQL's publication `chosen`.
    pub(super) fn publish(&self) -> String {
        let filtered =
            format!("alter publication chosen add table $table (id, $tag, note) where ({PUBLISHED_ROWS});");
        let statement = |table: &Table| {
            let template = match table.quirk.map_or(Publication::Whole, |quirk| quirk.publication) {
                Publication::Whole => "alter publication chosen add table $table;",
                Publication::Impossible => "",
                Publication::Needed(statement) => statement,
                Publication::Filtered => &filtered,
            };
            table.fill(template) + "\n"
        };
        self.tables.iter().map(statement).collect()
    }

    fn add_plain(&mut self, wishes: Wishes, random: &mut Random) {
        let types = types::of(wishes.kind);
        let is_odd = wishes.has_odd_names && random.percent(25);
        let ending = if is_odd { random.pick(ODD_ENDINGS) } else { "" };
        let mut table = Table::new(wishes.kind, self.tables.len(), ending);
        for place in 0..3 + random.below(5) {
            let name = if is_odd { random.pick(ODD_COLUMNS) } else { "c" };
            let kind = random.pick(types.ordinary);
            let role = if random.percent(25) { Role::Required } else { Role::Nullable };
            let has_default = random.percent(15) && !kind.sql.contains("default");
            table.columns.push(Column { name: format!("{name}{place}"), kind, role, has_default });
        }
        for name in ["id", "part"].into_iter().take(if random.percent(25) { 2 } else { 1 }) {
            let place = random.below(table.columns.len());
            table.columns.insert(place, Column::new(name, random.pick(types.keys), Role::Key));
        }
        let has_large = random.percent(20);
        if has_large {
            table.columns.push(Column::new("large", random.pick(types.large), Role::Nullable));
        }
        let has_full_identity = wishes.kind == Kind::Postgres && random.percent(25);
        // A new key beside a large value that PostgreSQL's log lacks is a quirk.
        table.changes_keys = !has_large || has_full_identity || wishes.kind == Kind::MariaDb;
        let identity = if has_full_identity { "\nalter table $table replica identity full;" } else { "" };
        self.add(table, &format!("{CREATE}{identity}"), random);
    }

    fn add_gate(&mut self, wishes: Wishes) {
        let mut table = Table::new(wishes.kind, self.tables.len(), "");
        let text = if wishes.kind == Kind::Postgres { "text" } else { "mediumtext" };
        table.columns.push(Column::new("id", ROW_NUMBER, Role::Key));
        table.columns.push(Column::new("filler", column(text, "md5($c)", &[]), Role::Required));
        table.columns.push(Column::new("note", column(text, PRINTED, &[]), Role::Nullable));
        let mut rows = vec![format!("(0, 0, '', '{}')", gate::SIGN)];
        if wishes.has_large_gate {
            rows.extend((1..=30).map(|number| format!("({number}, {number}, repeat('x', 200000), null)")));
        }
        self.sql += &table.fill(&format!("{CREATE}\ninsert into $table values {};\n", rows.join(", ")));
        self.tables.push(table);
    }

    fn with_quirk(&self, kind: Kind, quirk: &'static Quirk, name: Option<&str>) -> Table {
        let mut table = Table::new(kind, self.tables.len(), "");
        if let Some(name) = name {
            name.clone_into(&mut table.name);
            // A message may have the name as the copy has cut it.
            table.mention = name.to_lowercase().chars().take(24).collect();
        }
        table.quirk = Some(quirk);
        table.columns.insert(0, Column::new("id", ROW_NUMBER, Role::Key));
        table.columns.push(Column::new("note", NOTE, Role::Nullable));
        table.columns.extend(quirk.columns.iter().map(|(name, kind, role)| Column::new(name, *kind, *role)));
        table
    }

    fn add(&mut self, mut table: Table, create: &str, random: &mut Random) {
        if !create.is_empty() {
            self.sql += &format!("{}\n{}", table.fill(create), table.insert(FIRST_ROWS, random));
        }
        self.tables.push(table);
    }
}
