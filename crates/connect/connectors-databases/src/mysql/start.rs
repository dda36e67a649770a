//! What to do at the start, decided from what the server says.

use bytestring::ByteString;

use super::Product;
use super::gtids::GtidSet;
use super::position::Position;
use super::settings::{Settings, SnapshotMode};
use super::statement::Names;
use crate::databases::mysql::{Row, literal, text};

/// What the server says of itself and its log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerFacts {
    /// `version`
    pub version: String,
    /// `log_bin`
    pub has_log: bool,
    /// `binlog_format`
    pub format: String,
    /// `binlog_row_image`
    pub image: String,
    /// `binlog_row_metadata`; empty if the server has no such variable.
    pub metadata: String,
    /// `server_id`
    pub server_id: u32,
    /// What tells the server from others: `server_uuid` in MySQL, `server_id` in MariaDB.
    pub identity: ByteString,
    /// `lower_case_table_names`
    pub names: Names,
    /// Whether the log has the rows that foreign keys change, as in MySQL from 9.6 on.
    pub logs_cascades: bool,
    /// Whether the server takes changes of others, and does not log them.
    pub hides_replicated: bool,
    /// The files of the log that still exist, with their sizes.
    pub files: Vec<(String, u64)>,
    /// `gtid_executed` of MySQL, `gtid_current_pos` of MariaDB.
    pub executed: Option<GtidSet>,
    /// `gtid_purged` of MySQL: transactions whose log is gone. None if transactions have no numbers.
    pub purged: Option<GtidSet>,
}

/// What the shell is to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// Go on behind the stored position.
    GoOn,
    /// Read the structure of all tables, and perhaps their rows, and go on from there.
    Snapshot {
        /// Whether rows are read.
        has_rows: bool,
    },
    /// Read the log from its beginning.
    FromBeginning,
    /// Read the tables again, since changes are missing. The sentence says which.
    Recover(String),
    /// Nothing: `snapshot.mode=initial_only` has read the tables.
    Done,
}

/// The statement for most of the facts.
pub(super) const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'log_bin', 'binlog_format', \
    'binlog_row_image', 'binlog_row_metadata', 'gtid_mode', 'server_id', 'server_uuid', 'lower_case_table_names', \
    'innodb_native_foreign_keys', 'log_slave_updates', 'log_replica_updates', 'wsrep_on')";

/// What ends the sentence if changes are missing.
pub(super) const REMEDY: &str =
    "set snapshot.mode=when_needed to read the tables again, or reset the connector's offsets";

/// The reason if the stored position has transactions that the server lacks.
pub(super) const BEHIND: &str = "the server lacks transactions that were already sent to Kafka, for example after a restore or a failover \
 to a lagging replica (if it catches up, restart the connector)";

impl ServerFacts {
    /// Reads the rows of `SHOW GLOBAL VARIABLES`, and takes `gtid_purged` of MySQL.
    pub fn read(variables: &[Row], purged: Option<GtidSet>, is_replica: bool) -> Self {
        let variable = |name: &str| {
            let row = variables.iter().find(|row| text(row, 0).eq_ignore_ascii_case(name));
            row.map(|row| text(row, 1)).unwrap_or_default()
        };
        let is_on = |name: &str| variable(name).eq_ignore_ascii_case("ON");
        let identity = Some(variable("server_uuid")).filter(|uuid| !uuid.is_empty());
        let logs_replicated = is_on("log_slave_updates") || is_on("log_replica_updates");
        Self {
            version: variable("version"),
            has_log: is_on("log_bin"),
            format: variable("binlog_format"),
            image: variable("binlog_row_image"),
            metadata: variable("binlog_row_metadata"),
            server_id: variable("server_id").parse().unwrap_or_default(),
            identity: identity.unwrap_or_else(|| variable("server_id")).into(),
            names: if variable("lower_case_table_names") == "1" {
                Names::LowerCase
            } else {
                Names::AsWritten
            },
            logs_cascades: variable("innodb_native_foreign_keys").eq_ignore_ascii_case("OFF"),
            hides_replicated: (is_replica || is_on("wsrep_on")) && !logs_replicated,
            files: Vec::new(),
            executed: None,
            purged: purged.filter(|_| is_on("gtid_mode")),
        }
    }

    /// Decides how to start.
    ///
    /// # Errors
    ///
    /// The sentence for the user: what is wrong, and what mends it.
    pub fn plan(&self, settings: &Settings, stored: Option<&Position>) -> Result<Plan, String> {
        self.check(settings.product)?;
        let stored = stored.filter(|stored| !stored.is_snapshot);
        let loss = stored.and_then(|stored| self.loss(stored, settings));
        let has_rows = settings.snapshot.reads_rows();
        match (settings.snapshot, loss) {
            (SnapshotMode::Always, _) => Ok(Plan::Snapshot { has_rows: true }),
            (SnapshotMode::InitialOnly, _) if stored.is_some() => Ok(Plan::Done),
            (SnapshotMode::WhenNeeded, Some(loss)) => Ok(Plan::Recover(loss)),
            (_, Some(loss)) if stored.is_some_and(|stored| self.may_recover(stored, settings)) => {
                Ok(Plan::Recover(loss))
            }
            (_, Some(loss)) => Err(loss),
            _ if stored.is_some() => Ok(Plan::GoOn),
            (SnapshotMode::Never, None) => Ok(Plan::FromBeginning),
            _ => Ok(Plan::Snapshot { has_rows }),
        }
    }

    /// Whether a loss starts new snapshots by itself. A wrong address must not replace the copies.
    pub(super) fn may_recover(&self, stored: &Position, settings: &Settings) -> bool {
        settings.events.anew.survives_lost_position()
            && super::proof::Proof::of(stored).is_none_or(|proof| proof.server == self.identity)
    }

    /// The position without transactions, if they do not count: MySQL remembers them after `gtid_mode` was turned off.
    pub fn counted(&self, position: Position, settings: &Settings) -> Position {
        let has_numbers = settings.product == Product::MariaDb || self.purged.is_some();
        Position { gtids: position.gtids.filter(|_| has_numbers), ..position }
    }

    /// Whether the server logs what events need. The error is the sentence for the user.
    pub(super) fn check(&self, product: Product) -> Result<(), String> {
        let is_mariadb = self.version.contains("MariaDB");
        if is_mariadb != (product == Product::MariaDb) {
            let other = if is_mariadb { Product::MariaDb } else { Product::MySql };
            return Err(format!(
                "the server is {}: set connector.class={}",
                other.title(),
                other.class().class
            ));
        }
        if !self.has_log {
            return Err(
                "binary logging is disabled on the server: set log_bin in its configuration and restart it"
                    .to_owned(),
            );
        }
        if self.metadata.is_empty() {
            return Err(format!(
                "server version {} does not write column names to the binlog: use MySQL 8.0.1 or MariaDB 10.5 or later, or set ottla.runtime=java",
                self.version
            ));
        }
        for (variable, value, wanted) in [
            ("binlog_format", &self.format, "ROW"),
            ("binlog_row_image", &self.image, "FULL"),
            ("binlog_row_metadata", &self.metadata, "FULL"),
        ] {
            if !value.eq_ignore_ascii_case(wanted) {
                return Err(format!(
                    "the server has {variable}={value}: run SET GLOBAL {variable}={wanted} on the server (no restart is required), add it \
                     to the server's configuration, and reconnect applications, since open sessions keep their setting"
                ));
            }
        }
        Ok(())
    }

    /// Which changes are gone for good, if any. MariaDB says so only when it shall send its log.
    pub(super) fn loss(&self, stored: &Position, settings: &Settings) -> Option<String> {
        let place = format!("{} at {}", stored.file, stored.position);
        let counts = |server: &str| settings.gtid_sources.wants(server);
        let gtids = self.counted(stored.clone(), settings).gtids;
        let gtids = gtids.and_then(|gtids| GtidSet::read(&gtids, settings.product).ok());
        if let (Some(executed), Some(gtids)) = (&self.executed, &gtids) {
            // The server checks its own transactions itself. It sends them before they count as executed.
            let others = gtids.clone().retain(|server| counts(server) && *server != *self.identity);
            if !others.is_within(executed) || executed.lacks_domains_of(&others) {
                return Some(diverged(stored, BEHIND));
            }
        }
        if let (Some(purged), Some(gtids)) = (&self.purged, &gtids) {
            // The snapshot stored the transactions of all servers of its time, so those of any other server are newer.
            return (!purged.clone().retain(counts).is_within(gtids)).then(|| {
                format!("changes since {place} are missing, because the server has purged transactions of {purged}: {REMEDY}")
            });
        }
        if stored.gtids.is_some() && settings.product == Product::MariaDb || self.files.is_empty() {
            return None;
        }
        let exists = self.files.iter().any(|(file, _)| *file == *stored.file);
        (!exists).then(|| {
            format!("changes since {place} are missing, because the server has purged that file, or its binlog went back: {REMEDY}")
        })
    }
}

const EMPTY_COPIES: &str = "empty the target tables, and ";

/// Such a sentence without its remedy.
pub(super) fn cause(sentence: &str) -> &str {
    sentence.trim_end_matches(REMEDY).trim_end_matches(EMPTY_COPIES).trim_end_matches([':', ' '])
}

/// The sentence for a position that belongs to another log.
pub(super) fn diverged(stored: &Position, reason: &str) -> String {
    format!(
        "all captured tables may differ from their topics, because {reason}; the stored position is {} at {}: {EMPTY_COPIES}{REMEDY}",
        stored.file, stored.position
    )
}

/// The sentence for a login that may not do what is asked.
pub(super) fn grant(user: &str) -> String {
    format!(
        "run GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {}",
        literal(user)
    )
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    fn server() -> ServerFacts {
        ServerFacts {
            version: "10.11.19-MariaDB-log".to_owned(),
            has_log: true,
            format: "ROW".to_owned(),
            image: "FULL".to_owned(),
            metadata: "FULL".to_owned(),
            files: vec![("bin.000002".to_owned(), 900)],
            ..ServerFacts::default()
        }
    }

    fn stored(file: &'static str) -> Position {
        Position { file: file.into(), position: 4, ..Position::default() }
    }

    #[track_caller]
    fn stops(facts: &ServerFacts, stored: Option<&Position>, sentence: &str) {
        let error = facts.plan(&test_settings(Product::MariaDb, &[]), stored).unwrap_err();
        assert!(error.contains(sentence), "{error}");
    }

    #[test]
    fn modes_decide_about_snapshots() {
        let plan = |mode, stored: Option<&Position>| {
            server().plan(&test_settings(Product::MariaDb, &[("snapshot.mode", mode)]), stored)
        };
        let snapshot = |has_rows| Ok(Plan::Snapshot { has_rows });
        assert_eq!(plan("initial", None), snapshot(true));
        assert_eq!(plan("no_data", None), snapshot(false));
        assert_eq!(plan("never", None), Ok(Plan::FromBeginning));
        let stored = stored("bin.000002");
        assert_eq!(plan("initial", Some(&stored)), Ok(Plan::GoOn));
        assert_eq!(plan("initial_only", Some(&stored)), Ok(Plan::Done));
        assert_eq!(plan("always", Some(&stored)), snapshot(true));
        let broken_off = Position { is_snapshot: true, ..stored };
        assert_eq!(plan("initial", Some(&broken_off)), snapshot(true));
    }

    #[test]
    fn wrong_variables_stop_with_the_statement_that_mends_them() {
        stops(&ServerFacts { has_log: false, ..server() }, None, "set log_bin");
        let minimal = ServerFacts { metadata: "MINIMAL".to_owned(), ..server() };
        stops(&minimal, None, "run SET GLOBAL binlog_row_metadata=FULL on the server");
        stops(&ServerFacts { metadata: String::new(), ..server() }, None, "ottla.runtime=java");
        let mysql = ServerFacts { version: "9.6.0".to_owned(), ..server() };
        stops(&mysql, None, "connector.class=io.debezium.connector.mysql.MySqlConnector");
    }

    #[test]
    fn purged_file_stops_unless_tables_may_be_read_again() {
        stops(
            &server(),
            Some(&stored("bin.000001")),
            "the server has purged that file, or its binlog went back: set snapshot.mode=when_needed",
        );
        let settings = test_settings(Product::MariaDb, &[("snapshot.mode", "when_needed")]);
        let plan = server().plan(&settings, Some(&stored("bin.000001")));
        assert!(matches!(plan, Ok(Plan::Recover(_))), "{plan:?}");
    }

    #[test]
    fn only_a_pipeline_survives_a_purged_file_by_default() {
        let plan = |pipeline| {
            let settings = [("ottla.snapshot.anew", "auto"), ("ottla.pipeline", pipeline)];
            server().plan(&test_settings(Product::MariaDb, &settings), Some(&stored("bin.000001")))
        };

        assert!(plan("").unwrap_err().contains("set snapshot.mode=when_needed"));
        assert!(matches!(plan("shop"), Ok(Plan::Recover(_))));
    }

    #[test]
    fn transactions_count_if_the_server_numbers_them() {
        let gtids = |purged, product| {
            let stored = Position { gtids: Some("a:1-5".into()), ..stored("bin.000001") };
            let facts = ServerFacts { purged, ..server() };
            facts.counted(stored, &test_settings(product, &[])).gtids.is_some()
        };
        assert!(!gtids(None, Product::MySql));
        assert!(gtids(None, Product::MariaDb));
        assert!(gtids(Some(GtidSet::empty(Product::MySql)), Product::MySql));
    }

    #[test]
    fn purged_transactions_stop() {
        let gtids = |text| GtidSet::read(text, Product::MySql).unwrap();
        let plan = |purged| {
            let server = ServerFacts { version: "9.6.0".to_owned(), purged: Some(gtids(purged)), ..server() };
            let stored = Position { gtids: Some("a:1-5".into()), ..stored("bin.000001") };
            server.plan(&test_settings(Product::MySql, &[]), Some(&stored))
        };
        assert_eq!(plan("a:1-3"), Ok(Plan::GoOn));
        assert!(plan("a:1-3,b:1-9").unwrap_err().contains("purged transactions"), "a new primary");
        assert!(plan("a:1-3:tag:1").unwrap_err().contains("purged transactions"), "a new tag");
        assert!(plan("a:1-7").unwrap_err().contains("purged transactions of a:1-7"));
    }

    #[test]
    fn failover_to_a_replica_that_is_behind() {
        let loss = |product, executed, sent: &str| {
            let executed = GtidSet::read(executed, product).ok();
            let server = ServerFacts {
                executed,
                purged: (product == Product::MySql).then(|| GtidSet::empty(product)),
                ..server()
            };
            server.loss(
                &Position { gtids: Some(sent.into()), ..stored("bin.000002") },
                &test_settings(product, &[]),
            )
        };
        assert_eq!(loss(Product::MySql, "a:1-5,b:1-9", "a:1-5"), None);
        assert!(loss(Product::MySql, "a:1-4,b:1-9", "a:1-5").unwrap().contains("lacks transactions"));
        assert_eq!(loss(Product::MariaDb, "0-2-9", "0-1-5,7-1-1"), None);
        assert!(loss(Product::MariaDb, "", "0-1-5").unwrap().contains("lacks transactions"));
    }
}
