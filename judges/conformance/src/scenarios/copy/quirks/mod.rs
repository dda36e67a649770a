//! What a table can be, or go through, that a log of changes does not carry by itself. The copy of such a table must be equal
//! all the same, or the connector must name the table and this cause.

mod both;
mod mariadb;
mod postgres;

use ottla_rival::Kind;

use super::table::{Column, Role, Table};
use super::types::ColumnType;

/// A quirk. Its table has the key `id`, its tag, and the column `note`. Its SQL is for [`Table::fill`].
#[derive(Debug)]
pub(super) struct Quirk {
    pub(super) name: &'static str,
    /// A message names this cause if it has one of these words.
    pub(super) words: &'static [&'static str],
    /// Further columns.
    pub(super) columns: &'static [(&'static str, ColumnType, Role)],
    /// The only column that the source may get wrong; none if it may be whole rows.
    pub(super) harms: Option<&'static str>,
    /// The names of several tables, if the names are the quirk.
    pub(super) names: &'static [&'static str],
    /// Empty if the event creates the table.
    pub(super) create: &'static str,
    /// What happens to the table once.
    pub(super) event: &'static str,
    pub(super) time: Time,
    /// Does to the model what the event does to the table.
    pub(super) follow: fn(&mut Table),
    /// What follows the table's name in `table.include.list`.
    pub(super) listed: &'static str,
    pub(super) publication: Publication,
    /// Whether the connector's role may read all rows.
    pub(super) is_readable: bool,
}

/// When the event happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Time {
    Streaming,
    /// Before the snapshot reads the table, but after it has begun.
    Snapshot,
    /// At the end of a session. After the next blow, one of these statements follows.
    BeforeBlow(&'static [&'static str]),
}

/// The table's place in a publication that PostgreSQL's administrator makes for a connector with a role of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Publication {
    /// If the seed has such a publication, the table is in it.
    Whole,
    /// It cannot be in one.
    Impossible,
    /// The seed needs one, and this statement adds the table.
    Needed(&'static str),
    /// The seed needs one, with only the rows of even keys, and without the column [`WITHHELD`].
    Filtered,
}

/// The column that must not reach the copy of a table with [`Publication::Filtered`].
pub(super) const WITHHELD: &str = "salary";

/// The rows that must.
pub(super) const PUBLISHED_ROWS: &str = "id % 2 = 0";

pub(super) const CREATE: &str = "create table $table ($columns, primary key ($key));";

const NONE: Quirk = Quirk {
    name: "",
    words: &[],
    columns: &[],
    harms: None,
    names: &[],
    create: CREATE,
    event: "",
    time: Time::Streaming,
    follow: |_| {},
    listed: "",
    publication: Publication::Whole,
    is_readable: true,
};

/// The name of the column of an exotic type.
pub(super) const EXOTIC_COLUMN: &str = "exotic";

/// The table gets a column of one of the exotic types.
pub(super) const EXOTIC: Quirk =
    Quirk { name: "exotic type", words: &[EXOTIC_COLUMN, "dead-letter"], harms: Some(EXOTIC_COLUMN), ..NONE };

/// Words for a change of the column `extra`. The registry may refuse the new schema, and the copy the new rows.
const CHANGED_COLUMN: &[&str] = &["extra", "compatible", "dead-letter"];

/// All other quirks that this database can have.
pub(super) fn of(kind: Kind) -> Vec<&'static Quirk> {
    let own = match kind {
        Kind::Postgres => postgres::QUIRKS,
        Kind::MariaDb => mariadb::QUIRKS,
    };
    both::QUIRKS.iter().chain(own).collect()
}

/// The column `extra`, which is the last one of its table.
fn extra(table: &mut Table) -> &mut Column {
    table.columns.last_mut().expect("a table has columns")
}
