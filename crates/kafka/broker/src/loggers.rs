//! The loggers of a node and their levels, which clients can describe and change while it runs (KIP-412).
//!
//! They are named after our modules, with dots because Kafka's tools allow no colons: `ottla_broker.net`. As in Log4j, a logger
//! without a level inherits that of the nearest logger above it, up to [`ROOT`]. Changes are lost when the node stops.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use parking_lot::Mutex;

/// The root logger, which always has a level.
pub const ROOT: &str = "root";

const QUORUM: &str = "ottla_quorum";

/// The loggers besides the root: all crates that log, and the modules of large crates.
const NAMES: &[&str] = &[
    "ottla_broker",
    "ottla_broker.api",
    "ottla_broker.auto_create",
    "ottla_broker.byte_limits",
    "ottla_broker.coordinator",
    "ottla_broker.health",
    "ottla_broker.internode",
    "ottla_broker.io_pool",
    "ottla_broker.mirror",
    "ottla_broker.net",
    "ottla_broker.node",
    "ottla_broker.partitions",
    "ottla_broker.probes",
    "ottla_broker.remote",
    "ottla_broker.security",
    "ottla_broker.share",
    "ottla_broker.telemetry",
    "ottla_broker.zones",
    "ottla_broker_server.api",
    "ottla_broker_server.net",
    "ottla_broker_server.node",
    "ottla_broker_server.probes",
    "ottla_cli",
    "ottla_connect",
    "ottla_connectors",
    "ottla_console",
    "ottla_controller",
    "ottla_gateway",
    "ottla_group",
    "ottla_log",
    "ottla_log.cleaner",
    "ottla_log.failed_sync",
    "ottla_log.journal",
    "ottla_log.log",
    "ottla_log.manager",
    "ottla_log.producer_state",
    "ottla_log.repair",
    "ottla_query",
    "ottla_quorum",
    "ottla_quorum.dead_brokers",
    "ottla_quorum.metadata",
    "ottla_quorum.registration",
    "ottla_quorum.storage",
    "ottla_raft",
    "ottla_registry",
    "ottla_remote",
    "ottla_replica",
    "ottla_service",
    "ottla_sql",
    "ottla_txn",
];

/// Old and new names of loggers whose modules have moved. Clients may still use the old ones.
const RENAMED: &[(&str, &str)] = &[
    ("ottla_broker.dead_brokers", "ottla_quorum.dead_brokers"),
    ("ottla_broker.links", "ottla_broker.internode"),
    ("ottla_broker.metadata", "ottla_quorum.metadata"),
    ("ottla_broker.quorum", "ottla_quorum"),
    ("ottla_broker.registration", "ottla_quorum.registration"),
    ("ottla_broker.storage", "ottla_quorum.storage"),
];

/// Loggers, and the crates or modules under other names that have their code. Users' settings outlive a move of code.
/// Lines of the log have the second name, so that is a logger too, and inherits from the first.
const MODULES: &[(&str, &str)] = &[
    ("ottla_broker", "ottla_broker_server"),
    ("ottla_broker.net", "ottla_broker.gates"),
    ("ottla_cli.frame", "ottla_cli_frame"),
    ("ottla_cli.tools.kafka", "ottla_cli_kafka"),
    ("ottla_connectors", "ottla_connectors_databases"),
    ("ottla_connectors", "ottla_connectors_http"),
    ("ottla_connectors", "ottla_connectors_warehouses"),
    ("ottla_connectors.debezium", "ottla_debezium"),
    ("ottla_connectors.mongodb", "ottla_connectors_mongodb"),
    ("ottla_query", "ottla_sql_postgres"),
    ("ottla_remote", "ottla_tiered"),
    ("ottla_sql", "ottla_sql_server"),
];

/// Kafka's log levels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names say it")]
pub enum LogLevel {
    Off,
    /// Nothing, since a node logs nothing as fatal.
    Fatal,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl LogLevel {
    /// The levels that a client may set, in Kafka's order.
    pub const SETTABLE: [Self; 6] =
        [Self::Debug, Self::Error, Self::Fatal, Self::Info, Self::Trace, Self::Warn];

    /// Its name in Kafka.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "OFF",
            Self::Fatal => "FATAL",
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
            Self::Trace => "TRACE",
        }
    }
}

/// Levels by logger name.
pub type LogLevels = BTreeMap<String, LogLevel>;

/// The loggers of a process.
pub struct Loggers {
    names: BTreeSet<String>,
    /// The levels that were set, including that of the root.
    levels: Mutex<LogLevels>,
    apply: Box<dyn Fn(&LogLevels) + Send + Sync>,
}

impl Loggers {
    /// Loggers with the initial levels of the process. `apply` changes the levels that it logs with.
    ///
    /// # Panics
    ///
    /// If the root has no level.
    pub fn new(levels: LogLevels, apply: impl Fn(&LogLevels) + Send + Sync + 'static) -> Self {
        assert!(levels.contains_key(ROOT), "the root logger has a level");
        let others = RENAMED.iter().map(|(old, _)| old).chain(MODULES.iter().map(|(_, module)| module));
        let known = NAMES.iter().chain(others).map(|name| (*name).to_owned());
        let names = known.chain(levels.keys().cloned()).collect();
        let levels = levels.into_iter().map(|(name, level)| (current_name(&name), level)).collect();
        let loggers = Self { names, levels: Mutex::new(levels), apply: Box::new(apply) };
        loggers.set(&[]);
        loggers
    }

    /// All loggers with their effective levels.
    pub fn levels(&self) -> Vec<(&str, LogLevel)> {
        let levels = by_module(&self.levels.lock());
        self.names.iter().map(|name| (name.as_str(), level_of(name, &levels))).collect()
    }

    /// Whether a logger has this name.
    pub fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Sets levels, or removes them where the change has none. All changes take effect at once.
    pub fn set(&self, changes: &[(&str, Option<LogLevel>)]) {
        let mut levels = self.levels.lock();
        for (name, level) in changes {
            match level {
                Some(level) => drop(levels.insert(current_name(name), *level)),
                None => drop(levels.remove(&current_name(name))),
            }
        }
        // Under the lock, so that the last change is applied last.
        (self.apply)(&by_module(&levels));
    }
}

/// The levels under the names of the modules that log.
fn by_module(levels: &LogLevels) -> LogLevels {
    let mut modules = levels.clone();
    modules.entry(QUORUM.to_owned()).or_insert_with(|| level_of(QUORUM, levels));
    for (logger, module) in MODULES {
        // The filter of the log takes the longest name with which a module's name begins.
        let inherited = levels.iter().rfind(|(name, _)| logger.starts_with(*name));
        modules
            .entry((*module).to_owned())
            .or_insert_with(|| inherited.map_or(levels[ROOT], |(_, level)| *level));
        for (name, level) in levels {
            if let Some(below) = name.strip_prefix(logger).filter(|below| below.starts_with('.')) {
                modules.entry(format!("{module}{below}")).or_insert(*level);
            }
        }
    }
    modules
}

fn level_of(name: &str, levels: &LogLevels) -> LogLevel {
    let name = current_name(name);
    let mut found =
        std::iter::successors(Some(&*name), |name| parent(name)).filter_map(|name| levels.get(name));
    *found.next().expect("the root has a level")
}

/// The logger that a logger inherits its level from. For `ottla_quorum` this is `ottla_broker`, of which it was a part.
fn parent(name: &str) -> Option<&str> {
    match name {
        ROOT => None,
        QUORUM => Some("ottla_broker"),
        _ => Some(name.rsplit_once('.').map_or(ROOT, |(parent, _)| parent)),
    }
}

/// The current name of a logger, which may be given by its old one.
fn current_name(name: &str) -> String {
    let renamed = RENAMED.iter().find_map(|(old, new)| {
        let below = name.strip_prefix(old)?;
        (below.is_empty() || below.starts_with('.')).then(|| format!("{new}{below}"))
    });
    renamed.unwrap_or_else(|| name.to_owned())
}

/// For a process without a log: all levels are INFO at first and have no effect.
impl Default for Loggers {
    fn default() -> Self {
        Self::new(LogLevels::from([(ROOT.to_owned(), LogLevel::Info)]), |_| {})
    }
}

impl fmt::Debug for Loggers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Loggers").field("levels", &*self.levels.lock()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    /// The top-level modules of a crate that log something.
    fn modules_that_log(krate: &str) -> BTreeSet<String> {
        fn logs(path: &Path) -> bool {
            if path.is_dir() {
                return fs::read_dir(path).unwrap().any(|entry| logs(&entry.unwrap().path()));
            }
            let text = fs::read_to_string(path).unwrap();
            ["trace", "debug", "info", "warn", "error"].iter().any(|level| {
                text.contains(&format!("tracing::{level}!(")) || text.contains(&format!("    {level}!("))
            })
        }
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(krate).join("src");
        let entries = fs::read_dir(source).unwrap().map(|entry| entry.unwrap().path());
        let name = |path: std::path::PathBuf| path.file_stem().unwrap().to_str().unwrap().to_owned();
        entries.filter(|path| logs(path)).map(name).collect()
    }

    #[test]
    fn every_module_that_logs_has_a_logger() {
        let named = |prefix: &str| -> BTreeSet<String> {
            let all = NAMES.iter().chain(MODULES.iter().map(|(_, module)| module));
            all.filter_map(|name| name.strip_prefix(prefix)).map(str::to_owned).collect()
        };
        let mut of_broker = &modules_that_log("broker") | &modules_that_log("broker-server");
        // A crate of its own, which logs under this name.
        of_broker.insert("io_pool".to_owned());
        assert_eq!(named("ottla_broker."), of_broker);
        assert_eq!(named("ottla_broker_server."), modules_that_log("broker-server"));
        assert_eq!(named("ottla_log."), modules_that_log("../storage/log"));
        for krate in ["../cli", "controller", "group", "quorum", "raft", "replica", "txn"] {
            let has_logger = named("ottla_").contains(krate.trim_start_matches("../"));
            assert!(!modules_that_log(krate).is_empty() && has_logger, "{krate}");
        }
    }

    #[test]
    fn levels_reach_code_in_other_crates() {
        use LogLevel::{Debug, Info, Trace, Warn};
        let levels =
            [(ROOT, Info), ("ottla_broker.net", Trace), ("ottla_sql", Debug), ("ottla_remote", Warn)];
        let modules = by_module(&levels.map(|(name, level)| (name.to_owned(), level)).into());
        for (module, level) in [
            ("ottla_broker_server", Info),
            ("ottla_broker_server.net", Trace),
            ("ottla_broker.gates", Trace),
            ("ottla_sql_server", Debug),
            ("ottla_sql_postgres", Info),
            ("ottla_tiered", Warn),
        ] {
            assert_eq!(modules[module], level, "{module}");
        }
    }

    #[test]
    fn names_in_lines_of_the_log_are_loggers() {
        use LogLevel::{Debug, Info, Trace, Warn};
        let loggers = Loggers::default();
        let level = |name: &str| loggers.levels().iter().find(|(other, _)| *other == name).unwrap().1;
        loggers.set(&[
            ("ottla_broker.net", Some(Debug)),
            ("ottla_broker_server.net", Some(Trace)),
            ("ottla_remote", Some(Warn)),
            ("ottla_debezium", Some(Debug)),
        ]);
        assert_eq!(
            ["ottla_broker_server.net", "ottla_tiered", "ottla_debezium", "ottla_connectors"].map(level),
            [Trace, Warn, Debug, Info]
        );
        loggers.set(&[("ottla_broker_server.net", None), ("ottla_broker_server", Some(Warn))]);
        assert_eq!(["ottla_broker_server.net", "ottla_broker_server.api"].map(level), [Debug, Warn]);
    }

    #[test]
    fn old_names_still_work() {
        let applied = std::sync::Arc::new(Mutex::new(LogLevels::new()));
        let sink = std::sync::Arc::clone(&applied);
        let start = [(ROOT, LogLevel::Info), ("ottla_broker.metadata", LogLevel::Trace)];
        let start = start.map(|(name, level)| (name.to_owned(), level));
        let loggers = Loggers::new(BTreeMap::from(start), move |levels| sink.lock().clone_from(levels));
        assert_eq!(applied.lock()["ottla_quorum.metadata"], LogLevel::Trace);
        assert_eq!(applied.lock()["ottla_quorum"], LogLevel::Info);

        loggers.set(&[("ottla_broker", Some(LogLevel::Debug))]);
        assert_eq!(applied.lock()["ottla_quorum"], LogLevel::Debug);
        loggers.set(&[("ottla_broker.quorum", Some(LogLevel::Error)), ("ottla_broker.metadata", None)]);
        assert_eq!(applied.lock()["ottla_quorum"], LogLevel::Error);
        assert!(!applied.lock().contains_key("ottla_quorum.metadata"));
        let level = |name: &str| loggers.levels().iter().find(|(other, _)| *other == name).unwrap().1;
        assert_eq!(level("ottla_broker.quorum"), LogLevel::Error);
        assert_eq!(level("ottla_broker.storage"), LogLevel::Error);
        assert!(loggers.has("ottla_broker.links"));
    }

    #[test]
    fn levels_are_inherited() {
        let levels = [(ROOT, LogLevel::Info), ("ottla_broker.net.connection", LogLevel::Trace)];
        let levels = levels.map(|(name, level)| (name.to_owned(), level));
        let loggers = Loggers::new(BTreeMap::from(levels), |_| {});
        loggers.set(&[("ottla_broker", Some(LogLevel::Debug)), ("ottla_log", Some(LogLevel::Off))]);
        let level = |name: &str| loggers.levels().iter().find(|(other, _)| *other == name).unwrap().1;
        assert_eq!(level("ottla_broker.net"), LogLevel::Debug);
        assert_eq!(level("ottla_broker.net.connection"), LogLevel::Trace);
        assert_eq!(level("ottla_log.manager"), LogLevel::Off);
        assert_eq!(level("ottla_group"), LogLevel::Info);
        loggers.set(&[("ottla_broker", None), ("ottla_broker.net.connection", None)]);
        assert_eq!(
            (level("ottla_broker"), level("ottla_broker.net.connection")),
            (LogLevel::Info, LogLevel::Info)
        );
    }
}
