//! The syntax tree of statements.

use std::fmt;
use std::time::Duration;

use super::expression::Expr;
use crate::types::SqlType;

/// A statement.
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    CreateSource(CreateSource),
    CreateAs(CreateAs),
    CreateType {
        name: String,
        sql_type: SqlType,
        if_not_exists: bool,
    },
    DropType {
        name: String,
        if_exists: bool,
    },
    CreateModel(CreateModel),
    DropModel {
        name: Name,
        if_exists: bool,
    },
    InsertValues(InsertValues),
    InsertSelect {
        target: Name,
        query: Query,
        properties: Properties,
    },
    Query(Query),
    Drop {
        /// `None` for `MATERIALIZED VIEW`, which may be either.
        kind: Option<SourceKind>,
        name: Name,
        if_exists: bool,
        delete_topic: bool,
    },
    /// `None` for all queries, here and below.
    Terminate(Option<String>),
    Pause(Option<String>),
    Resume(Option<String>),
    Alter(Alter),
    Assert(Assert),
    /// `DEFINE`. [`expand`](super::expand) has already replaced the variable in the text.
    Define {
        name: String,
        value: String,
    },
    Undefine(String),
    Show(Listing),
    Describe {
        name: Name,
    },
    /// `DESCRIBE STREAMS`, `SHOW TABLES EXTENDED`
    DescribeAll(SourceKind),
    DescribeFunction(String),
    DescribeModel(Name),
    Explain(Explained),
    Set {
        name: String,
        value: String,
    },
    Unset(String),
    Print(Print),
    Connector(ConnectorStatement),
}

/// A statement that Kafka Connect runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectorStatement {
    Create {
        kind: ConnectorKind,
        name: String,
        if_not_exists: bool,
        settings: Vec<(String, String)>,
    },
    /// `SHOW CONNECTORS`, of one kind or of both.
    Show(Option<ConnectorKind>),
    /// `SHOW CONNECTOR PLUGINS`
    ShowPlugins,
    Describe(String),
    Drop {
        name: String,
        if_exists: bool,
    },
}

/// A source connector writes to topics, and a sink connector reads them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectorKind {
    Source,
    Sink,
}

impl ConnectorKind {
    /// The name in Connect's REST API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::Sink => "sink",
        }
    }
}

/// `ALTER STREAM | TABLE … ADD COLUMN …`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alter {
    pub kind: SourceKind,
    pub name: Name,
    pub(crate) columns: Vec<(Name, SqlType)>,
}

/// `ASSERT`: fails unless its condition holds within `timeout`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assert {
    /// `false` for `NOT EXISTS`.
    pub exists: bool,
    pub what: Asserted,
    pub timeout: Duration,
}

/// What `ASSERT` checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Asserted {
    Topic {
        name: String,
        properties: Properties,
    },
    /// At least one of the two is set.
    Schema {
        subject: Option<String>,
        id: Option<i32>,
    },
    /// A stream or table with these columns and properties.
    Source(CreateSource),
}

/// `PRINT`: shows the records of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Print {
    pub topic: String,
    pub from_beginning: bool,
    pub interval: u64,
    pub limit: Option<u64>,
}

/// What `EXPLAIN` describes.
#[derive(Debug, Clone, PartialEq)]
pub enum Explained {
    QueryId(String),
    Statement(Box<Statement>),
}

/// What `SHOW` lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    Streams,
    Tables,
    Topics { all: bool },
    Queries,
    Functions,
    Types,
    Models,
    Properties,
    Variables,
}

/// A name with its position in the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    pub text: String,
    pub at: usize,
}

/// A stream has events, a table the latest value of each key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceKind {
    Stream,
    Table,
}

impl SourceKind {
    /// The keyword.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stream => "STREAM",
            Self::Table => "TABLE",
        }
    }
}

/// What `CREATE` does if the name exists already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfTaken {
    Refuse,
    /// `IF NOT EXISTS`
    Keep,
    /// `OR REPLACE`
    Replace,
}

/// A column of a `CREATE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnDefinition {
    pub name: Name,
    pub(crate) sql_type: SqlType,
    pub role: ColumnRole,
}

/// The part of a record that holds a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnRole {
    Value,
    /// `KEY`
    Key,
    /// `PRIMARY KEY`
    PrimaryKey,
    /// `HEADERS`, or `HEADER('name')`
    Header(Option<String>),
}

/// `WITH (NAME=value, …)`, with names in upper case.
pub type Properties = Vec<(Name, PropertyValue)>;

/// A value of a `WITH` clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PropertyValue {
    Text(String),
    Number(i64),
    Boolean(bool),
}

impl fmt::Display for PropertyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => text.fmt(f),
            Self::Number(number) => number.fmt(f),
            Self::Boolean(value) => value.fmt(f),
        }
    }
}

/// `CREATE STREAM | TABLE … (columns) WITH (…)`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateSource {
    pub kind: SourceKind,
    pub name: Name,
    pub if_taken: IfTaken,
    /// `SOURCE`: read-only.
    pub is_source: bool,
    pub columns: Vec<ColumnDefinition>,
    pub properties: Properties,
}

/// `CREATE STREAM | TABLE | MATERIALIZED VIEW … AS SELECT …`
#[derive(Debug, Clone, PartialEq)]
pub struct CreateAs {
    /// `None` for `MATERIALIZED VIEW`, whose query decides.
    pub kind: Option<SourceKind>,
    pub name: Name,
    pub if_taken: IfTaken,
    pub properties: Properties,
    pub query: Query,
}

/// `CREATE MODEL … WITH (…)`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateModel {
    pub name: Name,
    pub if_taken: IfTaken,
    pub properties: Properties,
}

/// `INSERT INTO … VALUES (…)`
#[derive(Debug, Clone, PartialEq)]
pub struct InsertValues {
    pub target: Name,
    /// Empty for all columns in their order.
    pub(crate) columns: Vec<Name>,
    pub(crate) values: Vec<Expr>,
}

/// `SELECT …`
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub(crate) at: usize,
    pub(crate) is_distinct: bool,
    pub select: Vec<SelectItem>,
    pub from: Relation,
    /// `FOR SYSTEM_TIME AS OF` after `from`.
    pub(crate) as_of: Option<Box<Expr>>,
    pub joins: Vec<Join>,
    pub(crate) window: Option<Window>,
    pub(crate) filter: Option<Expr>,
    pub(crate) group_by: Vec<Expr>,
    /// `None` without the clause; empty for `PARTITION BY NULL`.
    pub partition_by: Option<Vec<Expr>>,
    pub having: Option<Expr>,
    pub(crate) order_by: Vec<OrderKey>,
    pub emit: Emit,
    pub(crate) limit: Option<u64>,
}

impl Query {
    /// The streams and tables that it reads.
    pub fn sources(&self) -> Vec<&Name> {
        [&self.from.name].into_iter().chain(self.joins.iter().map(|join| &join.right.name)).collect()
    }

    /// The expressions of all clauses.
    pub fn expressions_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let selected = self.select.iter_mut().filter_map(|item| match item {
            SelectItem::All { .. } => None,
            SelectItem::Fields(expression) | SelectItem::One { expression, .. } => Some(expression),
        });
        selected
            .chain(
                self.joins.iter_mut().flat_map(|join| std::iter::once(&mut join.on).chain(&mut join.as_of)),
            )
            .chain(self.as_of.as_deref_mut())
            .chain(&mut self.filter)
            .chain(&mut self.group_by)
            .chain(self.partition_by.iter_mut().flatten())
            .chain(&mut self.having)
            .chain(self.order_by.iter_mut().map(|key| &mut key.expression))
    }
}

/// An item of `ORDER BY`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct OrderKey {
    pub(crate) expression: Expr,
    pub(crate) direction: Direction,
}

/// `ASC | DESC` and `NULLS FIRST | LAST`. The default is ascending, with nulls last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Direction {
    pub is_descending: bool,
    pub has_nulls_first: bool,
}

/// An item between `SELECT` and `FROM`.
#[derive(Debug, Clone, PartialEq)]
pub enum SelectItem {
    /// `*` or `source.*`
    All {
        source: Option<String>,
        at: usize,
    },
    /// `struct->*`
    Fields(Expr),
    One {
        expression: Expr,
        alias: Option<String>,
    },
}

/// A source with its alias.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relation {
    pub name: Name,
    pub(crate) alias: Option<String>,
}

impl Relation {
    /// The name that qualifies its columns.
    pub(crate) fn alias(&self) -> &str {
        self.alias.as_deref().unwrap_or(&self.name.text)
    }
}

/// Which rows without a match a join keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
    Outer,
}

impl JoinKind {
    /// Whether the join keeps rows of the left (0) or right (1) side that have no match.
    pub(crate) const fn keeps_unmatched(self, side: usize) -> bool {
        match self {
            Self::Inner => false,
            Self::Left => side == 0,
            Self::Right => side == 1,
            Self::Outer => true,
        }
    }
}

/// `JOIN …`
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    pub(crate) at: usize,
    pub(crate) kind: JoinKind,
    pub right: Relation,
    /// `FOR SYSTEM_TIME AS OF …`
    pub as_of: Option<Expr>,
    pub(crate) within: Option<Within>,
    pub(crate) on: Expr,
}

/// `WITHIN … GRACE PERIOD …`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Within {
    pub(crate) before: Duration,
    pub(crate) after: Duration,
    pub(crate) grace: Option<Duration>,
}

/// `WINDOW …`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) at: usize,
    pub(crate) kind: WindowKind,
    pub(crate) retention: Option<Duration>,
    pub(crate) grace: Option<Duration>,
}

/// The type of a window, with its lengths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowKind {
    Tumbling { size: Duration },
    Hopping { size: Duration, advance: Duration },
    Session { gap: Duration },
}

/// Which results a query sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emit {
    /// The current state: a pull query.
    Nothing,
    /// Each change.
    Changes,
    /// The last change of each window.
    Final,
    /// The first row of each group and window for which `HAVING` is true.
    Once,
}
