//! Changes of the configuration of running brokers.

use std::collections::{BTreeMap, BTreeSet};

use super::{AlterError, first, listeners, threads};
use crate::definition::Definition;
use crate::error::{invalid, invalid_value};
use crate::layers::{self, Layers, Scope};
use crate::server::ServerConfig;
use crate::synonyms;
use crate::value::Value;
use crate::written::{Origin, Written};

/// Checks the new values of one broker or of all brokers.
pub(super) fn check(
    layers: &Layers,
    current: &ServerConfig,
    scope: Scope,
    wanted: &BTreeMap<String, String>,
) -> Result<(), AlterError> {
    check_names(wanted, scope).map_err(AlterError::InvalidRequest)?;
    let mut merged = layers.file.clone();
    if scope == Scope::Broker {
        layers::lay_over(&mut merged, &layers.cluster);
        layers::lay_over(&mut merged, wanted);
    } else {
        layers::lay_over(&mut merged, wanted);
        layers::lay_over(&mut merged, &layers.broker);
    }
    let new =
        ServerConfig::from_written(&merged).map_err(|errors| AlterError::InvalidRequest(first(errors.0)))?;
    let before = layers.merged();
    let changed = changed_names(&before, &merged);
    check_reconfiguration(current, &new, &changed).map_err(|cause| {
        // Kafka's message, which includes the exception's class.
        let cause = format!("org.apache.kafka.common.config.ConfigException: {cause}");
        AlterError::InvalidRequest(format!(
            "Invalid value {cause} for configuration Invalid dynamic configuration"
        ))
    })
}

fn check_names(wanted: &BTreeMap<String, String>, scope: Scope) -> Result<(), String> {
    refuse(wanted, layers::is_read_only, "Cannot update these configs dynamically")?;
    refuse(
        wanted,
        layers::is_bare_security_key,
        "These security configs can be dynamically updated only per-listener using the listener prefix",
    )?;
    let mut bases = Written::default();
    for (name, text) in wanted {
        let base = synonyms::after_listener_prefix(name).unwrap_or(name);
        bases.set(base, text, Origin::MetadataLog);
    }
    for (name, value) in bases.iter() {
        if let Some(key) = layers::dynamic_key(name) {
            key.parse(&value.text)?;
        }
    }
    if scope == Scope::Cluster {
        let message = "Cannot update these configs at default cluster level, broker id must be specified";
        refuse(wanted, layers::is_per_broker, message)?;
    }
    Ok(())
}

fn refuse(wanted: &BTreeMap<String, String>, is_bad: fn(&str) -> bool, message: &str) -> Result<(), String> {
    let bad: Vec<&str> = wanted.keys().map(String::as_str).filter(|name| is_bad(name)).collect();
    if bad.is_empty() { Ok(()) } else { Err(format!("{message}: [{}]", bad.join(", "))) }
}

fn changed_names<'a>(old: &'a Written, new: &'a Written) -> BTreeSet<&'a str> {
    let names = old.iter().chain(new.iter()).map(|(name, _)| name);
    names.filter(|name| old.text(name) != new.text(name)).collect()
}

/// Checks what the parts of a running node refuse, in Kafka's order.
fn check_reconfiguration(
    old: &ServerConfig,
    new: &ServerConfig,
    changed: &BTreeSet<&str>,
) -> Result<(), String> {
    let touches = |names: &[&str]| names.iter().any(|name| changed.contains(name));
    if touches(&["metric.reporters"]) {
        check_metric_reporters(new)?;
    }
    listeners::check_limits(old, new)?;
    if touches(THREAD_POOLS) {
        THREAD_POOLS.iter().try_for_each(|name| threads::check_pool(name, old, new))?;
    }
    if changed.iter().any(|name| affects_logs(name)) {
        check_local_retention(new)?;
        check_cordoned_log_dirs(new)?;
    }
    if changed.iter().any(|name| layers::affects_listeners(name)) {
        listeners::check(old, new)?;
    }
    if touches(REMOTE_LOG_RATES) || touches(REMOTE_LOG_THREADS) {
        REMOTE_LOG_RATES.iter().try_for_each(|name| check_rate(name, old, new))?;
        REMOTE_LOG_THREADS.iter().try_for_each(|name| threads::check_pool(name, old, new))?;
    }
    if touches(CLEANER) {
        threads::check_cleaner(old, new)?;
    }
    Ok(())
}

/// As in Kafka, a class that cannot be loaded is refused. Here these are all except the one that Kafka always has.
fn check_metric_reporters(new: &ServerConfig) -> Result<(), String> {
    const ALWAYS_THERE: &str = "org.apache.kafka.common.metrics.JmxReporter";
    match new.keys.metrics.metric_reporters.iter().find(|class| *class != ALWAYS_THERE) {
        None => Ok(()),
        Some(class) => Err(format!(
            "metric.reporters: class {class} cannot be loaded; metrics are available at ottla.metrics.listener"
        )),
    }
}

/// Whether a change of this key affects logs: topics inherit it, or it is `cordoned.log.dirs`.
fn affects_logs(name: &str) -> bool {
    name == CORDONED_LOG_DIRS || Definition::TOPIC.keys().any(|key| key.synonyms.first() == Some(&name))
}

const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

const THREAD_POOLS: &[&str] =
    &["num.io.threads", "num.replica.fetchers", "num.recovery.threads.per.data.dir", "background.threads"];

const REMOTE_LOG_THREADS: &[&str] = &[
    "remote.log.reader.threads",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
];

const REMOTE_LOG_RATES: &[&str] = &[
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.fetch.max.bytes.per.second",
];

/// Keys whose change reconfigures the log cleaner.
const CLEANER: &[&str] = &[
    "log.cleaner.threads",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "message.max.bytes",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.backoff.ms",
];

fn check_rate(name: &str, old: &ServerConfig, new: &ServerConfig) -> Result<(), String> {
    match new.values.value(name) {
        Some(Value::Long(rate)) if *rate <= 0 && new.values.value(name) != old.values.value(name) => {
            let failed =
                format!("Dynamic remote log manager config update validation failed for {name}={rate}");
            Err(format!("{failed}, value should be at least 1"))
        }
        _ => Ok(()),
    }
}

fn check_local_retention(new: &ServerConfig) -> Result<(), String> {
    let remote = &new.keys.remote_log;
    if let Some(retention_ms) = new.log_retention_ms {
        let local = ("log.local.retention.ms", remote.log_local_retention_ms);
        within_retention(local, ("log.retention.ms", retention_ms))?;
    }
    let retention_bytes = new.keys.log.log_retention_bytes;
    if retention_bytes > -1 {
        let local = ("log.local.retention.bytes", remote.log_local_retention_bytes);
        within_retention(local, ("log.retention.bytes", retention_bytes))?;
    }
    Ok(())
}

/// Local retention must not exceed the whole retention; -2 means the same as that.
pub(super) fn within_retention(
    (local, value): (&str, i64),
    (whole, limit): (&str, i64),
) -> Result<(), String> {
    match value {
        -2 => Ok(()),
        -1 => {
            let wanted = format!("Value must not be -1 as {whole} value is set as {limit}.");
            Err(invalid_value(local, &Value::Long(value), &wanted))
        }
        value if value > limit => {
            let wanted = format!("Value must not be more than {whole} property value: {limit}");
            Err(invalid_value(local, &Value::Long(value), &wanted))
        }
        _ => Ok(()),
    }
}

fn check_cordoned_log_dirs(new: &ServerConfig) -> Result<(), String> {
    let Some(unknown) = new.cordoned_log_dirs.iter().find(|dir| !new.log_dirs.contains(dir)) else {
        return Ok(());
    };
    let wanted = format!(
        "Invalid entry in {CORDONED_LOG_DIRS}: {unknown}. All cordoned log dirs must be entries of log.dirs or log.dir."
    );
    Err(invalid(CORDONED_LOG_DIRS, &format!("[{}]", new.cordoned_log_dirs.join(", ")), &wanted))
}
