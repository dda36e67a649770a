//! Reads all topics of a cluster with one process, which needs some of them to exist.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use serde_json::{Map, Value, json};

use crate::process::{Running, follow};
use crate::test_bed::TestBed;

/// The topics of connectors, whose names end with a number.
const TOPICS: &str = r"^(__debezium-heartbeat\.)?[a-z_]+_[0-9]+([._].*)?$";

/// Begins the names of topics that get records for ever.
pub(super) const HEARTBEATS: &str = "__debezium-heartbeat.";

/// No scenario takes longer.
const PATIENCE: Duration = Duration::from_secs(1800);

/// The records of each topic as kcat prints them.
pub(super) type Topics = BTreeMap<String, Vec<String>>;

/// Collects the committed records of a cluster.
pub(super) struct Reader {
    read: Arc<Mutex<Read>>,
    _kcat: Running,
}

struct Read {
    topics: Topics,
    /// When the last record came that is no heartbeat.
    last: Instant,
}

impl Reader {
    pub(super) fn start(bed: &TestBed, bootstrap: &str, errors: &Path) -> anyhow::Result<Self> {
        let mut kcat = bed.kcat.command();
        kcat.args(["-b", bootstrap, "-q", "-u", "-E", "-J", "-X", "isolation.level=read_committed"]);
        kcat.args(["-X", "auto.offset.reset=earliest", "-X", "topic.metadata.refresh.interval.ms=1000"]);
        kcat.args(["-G", "judge", TOPICS]);
        let followed = follow(&kcat, PATIENCE, errors)?;
        let read = Arc::new(Mutex::new(Read { topics: BTreeMap::new(), last: Instant::now() }));
        let (lines, shared) = (followed.lines, Arc::clone(&read));
        thread::spawn(move || collect(lines, &shared));
        Ok(Self { read, _kcat: followed.process })
    }

    /// The records of a topic so far.
    pub(super) fn topic(&self, name: &str) -> Vec<String> {
        self.with(|read| read.topics.get(name).cloned().unwrap_or_default())
    }

    /// The topics of a connector so far.
    pub(super) fn topics(&self, prefix: &str) -> Topics {
        let is_own = |name: &str| {
            let name = name.strip_prefix(HEARTBEATS).unwrap_or(name);
            name.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '_']))
        };
        self.with(|read| {
            let own = read.topics.iter().filter(|(name, _)| is_own(name));
            own.map(|(name, records)| (name.clone(), records.clone())).collect()
        })
    }

    /// How many records of a topic contain this text.
    pub(super) fn count(&self, topic: &str, text: &str) -> usize {
        let records = |read: &Read| {
            read.topics
                .get(topic)
                .map_or(0, |records| records.iter().filter(|record| record.contains(text)).count())
        };
        self.with(records)
    }

    /// How long no record has come, except heartbeats.
    pub(super) fn quiet(&self) -> Duration {
        self.with(|read| read.last.elapsed())
    }

    fn with<T>(&self, look: impl FnOnce(&Read) -> T) -> T {
        look(&self.read.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn collect(lines: impl Iterator<Item = io::Result<String>>, read: &Mutex<Read>) {
    let mut seen = HashSet::new();
    for line in lines.map_while(Result::ok) {
        // Each new topic rebalances the group, after which kcat may print records again.
        if !seen.insert(position(&line).to_owned()) {
            continue;
        }

        // It is the first field.
        let topic = line.split('"').nth(3).unwrap_or_default().to_owned();
        let mut read = read.lock().unwrap_or_else(PoisonError::into_inner);
        if !topic.starts_with(HEARTBEATS) {
            read.last = Instant::now();
        }
        read.topics.entry(topic).or_default().push(line);
    }
}

/// The topic, partition and offset with which a line starts.
fn position(line: &str) -> &str {
    line.split_once(r#","tstype":"#).map_or(line, |(position, _)| position)
}

/// A record as a tree with the fields `key`, `value` and `headers`. Key and value have a `payload`, also without schemas.
pub(super) fn tree(line: &str) -> anyhow::Result<Value> {
    let record: Value = serde_json::from_str(line).with_context(|| format!("{line} is no JSON"))?;
    let parsed = |field: &str| {
        let Some(text) = record[field].as_str() else { return Ok(Value::Null) };
        let value: Value =
            serde_json::from_str(text).with_context(|| format!("the {field} is no JSON: {text}"))?;
        anyhow::Ok(if value.get("payload").is_some() { value } else { json!({"payload": value}) })
    };
    let headers = record["headers"].as_array().map(Vec::as_slice).unwrap_or_default();
    let headers: Map<_, _> = headers
        .chunks(2)
        .map(|header| (header[0].as_str().unwrap_or_default().to_owned(), header[1].clone()))
        .collect();
    Ok(json!({"key": parsed("key")?, "value": parsed("payload")?, "headers": headers}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_counts_once_for_each_offset() {
        let line = |offset: i64| {
            format!(r#"{{"topic":"t_1","partition":0,"offset":{offset},"tstype":"create","payload":"a"}}"#)
        };
        let read = Mutex::new(Read { topics: Topics::new(), last: Instant::now() });

        collect([0, 1, 0, 1, 2].map(line).into_iter().map(Ok), &read);

        assert_eq!(read.into_inner().unwrap().topics["t_1"], [0, 1, 2].map(line));
    }
}
