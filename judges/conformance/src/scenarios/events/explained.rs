//! Differences that are intended, with their reasons.

use anyhow::{Context, ensure};
use regex::Regex;

use super::script::Script;
use ottla_rival::Kind;

/// The database, an expression for the topic with the path, and the reason.
const EXPLAINED: &[(Kind, &str, &str)] = &[
    (
        Kind::Postgres,
        r"texts_.*samples value\.payload\.(before|after)\.name(_must|_default)?",
        "Debezium has the values of columns of the type name in snapshots only, and writes null for them in changes",
    ),
    (
        Kind::Postgres,
        r"times_special_.*\.(date|time|time_0|timestamp|timestamp_0)_default(\.default|\.\(fields\))?",
        "our defaults of infinity and 24:00 are what rows have for these values; Debezium's defaults overflow",
    ),
    (
        Kind::Postgres,
        r"messages_3\.transaction value\.payload\.data_collections.*",
        "Debezium counts each message for itself, under its address in Java's memory",
    ),
    (
        Kind::Postgres,
        r"decimals_.*\.rounded(_must|_default)?(\.default|\.parameters\.(scale|connect\.decimal\.precision))?",
        "Debezium reads the scale -2 as 2046; ours are the same numbers with the scale 0",
    ),
    (
        Kind::MariaDb,
        r"numbers_.*\.single(_must|_default)?",
        "Debezium's snapshots have six digits of a float, and its changes all",
    ),
    (
        Kind::MariaDb,
        r"numbers_.*\.big_default(\.default)?",
        "Debezium reads the defaults of whole numbers as floating-point numbers, which round large ones",
    ),
    (
        Kind::MariaDb,
        r"binaries_.*\.(fixed_default(\.default)?|defaultValueExpression)|texts_.*\.(short_default(\.default)?|defaultValueExpression)",
        "Debezium leaves the escapes of SQL in defaults, such as doubled quotes; ours are what rows have",
    ),
    (
        Kind::MariaDb,
        r"documents_.*\.identifier(_must|_default)?",
        "Debezium moves the bytes of identifiers that end in zeros, which the log leaves out",
    ),
    (
        Kind::MariaDb,
        r"structure_1 value\.payload\.tableChanges.*\.length",
        "Debezium reads the statement, which may lack lengths; ours are the server's",
    ),
    (
        Kind::MariaDb,
        r"years_.*samples value\.payload\.(before|after)\.annual(_must|_default)?",
        "Debezium writes 1900 for the year 0000",
    ),
    (
        Kind::MariaDb,
        r"years_1 value\.payload\.source\.snapshot",
        "our side sends the statements of a snapshot before it knows that all tables are empty",
    ),
];

/// The explained differences of a database, and which of them have occurred.
#[derive(Debug)]
pub(super) struct Explained(Vec<(Regex, bool)>);

impl Explained {
    /// Only the differences whose expressions begin with the name of one of these scripts must occur.
    pub(super) fn new(kind: Kind, scripts: &[Script]) -> anyhow::Result<Self> {
        let own = EXPLAINED.iter().filter(|(of, ..)| *of == kind);
        let expression = |(_, path, _): &(Kind, &str, &str)| {
            let expression =
                Regex::new(&format!("^(?:{path})$")).with_context(|| format!("{path} is no expression"))?;
            let topic = path.split(['.', ' ', '\\']).next().unwrap_or_default();
            let name = topic.rsplit_once('_').map_or(topic, |(name, _)| name);
            Ok((expression, scripts.iter().all(|script| script.name != name)))
        };
        Ok(Self(own.map(expression).collect::<anyhow::Result<_>>()?))
    }

    /// Whether the difference is intended. The path begins with the topic.
    pub(super) fn explains(&mut self, path: &str) -> bool {
        let mut is_explained = false;
        for (expression, has_occurred) in &mut self.0 {
            if expression.is_match(path) {
                (*has_occurred, is_explained) = (true, true);
            }
        }
        is_explained
    }

    /// Fails if a difference exists no more, so that the table stays true.
    pub(super) fn ensure_used(&self) -> anyhow::Result<()> {
        let unused: Vec<_> = self.0.iter().filter(|(_, has_occurred)| !has_occurred).collect();
        ensure!(unused.is_empty(), "these differences are gone: strike them from explained.rs: {unused:?}");
        Ok(())
    }
}
