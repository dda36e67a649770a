//! A replay, in which partitions are read at any speed, must give the result of the live run.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_client::partitioner::partition_of_key;

use super::quiet::waiting_stages;
use super::task::{Destination, OutputRecord, Partition, PlanOutput, QueuedRecord, Task};
use super::tests::{Random, planned};
use crate::plan::{Plan, Source};
use crate::state::codec::{read_record, record};
use crate::state::{KeyValues, Memory};

const PARTITIONS: usize = 4;
const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
const START: i64 = 100 * DAY;

const SOURCES: [&str; 3] = [
    "CREATE STREAM views (who VARCHAR KEY, id INT, page VARCHAR, ts BIGINT) \
     WITH (KAFKA_TOPIC='views', VALUE_FORMAT='JSON', TIMESTAMP='ts');",
    "CREATE STREAM clicks (who VARCHAR KEY, id INT, page VARCHAR, ts BIGINT) \
     WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', TIMESTAMP='ts');",
    "CREATE TABLE pages (page VARCHAR PRIMARY KEY, owner VARCHAR) WITH (KAFKA_TOPIC='pages', VALUE_FORMAT='JSON');",
];

/// A record of a source.
#[derive(Debug, Clone)]
struct Event {
    topic: &'static str,
    partition: usize,
    id: usize,
    page: usize,
    time: i64,
}

/// 30 days of views in these many partitions. A tenth is up to two hours late, and two of three have a click.
fn events(seed: u64, partitions: usize) -> Vec<Event> {
    let mut random = Random(seed);
    let mut events = Vec::new();
    for id in 0..1500 {
        let delay = if random.below(10) == 0 { random.below(2 * HOUR as usize) as i64 } else { 0 };
        let time = START + id as i64 * (30 * DAY / 1500) - delay;
        let view =
            Event { topic: "views", partition: random.below(partitions), id, page: random.below(8), time };
        events.push(view.clone());
        if random.below(3) > 0 {
            events.push(Event { topic: "clicks", time: time + 1000, ..view });
        }
    }
    events
}

/// The tasks of a query, with the records that they have yet to read.
struct Servers {
    plan: Arc<Plan>,
    sink: Arc<Source>,
    tasks: BTreeMap<i32, Task>,
    stores: Vec<Arc<dyn KeyValues>>,
    /// By input and partition.
    topics: BTreeMap<(usize, i32), VecDeque<QueuedRecord>>,
    next_offset: i64,
    /// Whether records are repartitioned without their origin, as earlier releases did.
    omits_origins: bool,
    /// Key and value of all records of the result.
    written: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    late: usize,
}

impl Servers {
    fn new(query: &str) -> Self {
        let (plan, sink) = planned(&[SOURCES[0], SOURCES[1], SOURCES[2], query]);
        let store = |_| Arc::new(Memory::new(usize::MAX)) as Arc<dyn KeyValues>;
        let mut servers = Self {
            plan,
            sink,
            tasks: BTreeMap::new(),
            stores: (0..PARTITIONS).map(store).collect(),
            topics: BTreeMap::new(),
            next_offset: 0,
            omits_origins: false,
            written: Vec::new(),
            late: 0,
        };
        (0..PARTITIONS as i32).for_each(|number| servers.start(number, ""));
        for page in 0..8 {
            let key = format!("/{page}");
            let partition = partition_of_key(key.as_bytes(), PARTITIONS);
            servers.produce("pages", partition, key, format!(r#"{{"owner":"o{}"}}"#, page % 5));
        }
        servers.drain();
        servers
    }

    fn start(&mut self, number: i32, metadata: &str) {
        let output = PlanOutput::Records(Arc::clone(&self.sink));
        let partition = Partition { number, count: PARTITIONS };
        let mut task =
            Task::new(Arc::clone(&self.plan), output, partition, Arc::clone(&self.stores[number as usize]));
        task.load_times(metadata);
        self.tasks.insert(number, task);
    }

    fn restart(&mut self, number: i32) {
        self.start(number, &self.tasks[&number].times_text());
    }

    fn append(&mut self, input: usize, partition: i32, key: Option<Vec<u8>>, value: Option<Vec<u8>>) {
        self.next_offset += 1;
        let (key, value, offset) = (key.map(Into::into), value.map(Into::into), self.next_offset);
        let record =
            QueuedRecord { key, value, time: 900 * DAY, partition, offset, ..QueuedRecord::default() };
        self.topics.entry((input, partition)).or_default().push_back(record);
    }

    fn produce(&mut self, topic: &str, partition: i32, key: String, value: String) {
        if let Some(input) = self.plan.readers(topic).first().copied() {
            self.append(input, partition, Some(key.into()), Some(value.into()));
        }
    }

    fn write(&mut self, Event { topic, partition, id, page, time }: &Event) {
        let value = format!(r#"{{"id":{id},"page":"/{page}","ts":{time}}}"#);
        self.produce(topic, *partition as i32, format!("u{partition}-{}", id % 50), value);
    }

    /// Lets a task process up to `count` records of a topic, and commit.
    fn read(&mut self, (input, number): (usize, i32), count: usize) {
        let records = self.topics.get_mut(&(input, number)).unwrap();
        for record in records.drain(..count.min(records.len())) {
            self.tasks.get_mut(&number).unwrap().add(input, record);
        }
        self.topics.retain(|_, records| !records.is_empty());
        self.run(number);
    }

    fn run(&mut self, number: i32) {
        let task = self.tasks.get_mut(&number).unwrap();
        while task.step(i64::MAX).unwrap().is_some() {}
        task.state.commit(task.stream_time()).unwrap();
        for problem in task.problems.drain(..) {
            assert!(problem.is_late, "{problem:?}");
            self.late += 1;
        }
        for OutputRecord { to, key, mut value, .. } in std::mem::take(&mut task.outputs) {
            let Destination::Repartition(cut) = to else {
                self.written.push((key.unwrap_or_default(), value));
                continue;
            };
            if self.omits_origins {
                let stored = read_record(&value.unwrap()).unwrap();
                value = Some(record(stored.time, &stored.values[..2]));
            }
            let partition = partition_of_key(key.as_deref().unwrap(), PARTITIONS);
            self.append(self.plan.inputs.len() + cut, partition, key, value);
        }
    }

    fn drain(&mut self) {
        while let Some(next) = self.topics.keys().next().copied() {
            self.read(next, usize::MAX);
        }
    }

    /// Processes all records, and does what the runners do once they find that all partitions are quiet.
    fn come_to_rest(&mut self) {
        self.drain();
        while let Some((stage, times)) = waiting_stages(&self.tasks).pop_first() {
            for (number, time) in times {
                self.tasks.get_mut(&number).unwrap().watermarks.advance(stage, time);
                self.run(number);
            }
            self.drain();
        }
    }

    /// Each record is processed before the next one is written.
    fn live(mut self, events: &[Event]) -> Self {
        for event in events {
            self.write(event);
            self.come_to_rest();
        }
        self
    }

    /// All records are written first. Partitions are then read in long runs, and tasks restart now and then.
    fn replay(&mut self, events: &[Event], seed: u64) {
        events.iter().for_each(|event| self.write(event));
        let mut random = Random(seed);
        while !self.topics.is_empty() {
            let next = *self.topics.keys().nth(random.below(self.topics.len())).unwrap();
            self.read(next, 1 + random.below(200));
            if random.below(10) == 0 {
                self.restart(next.1);
            }
        }
    }

    /// The last value of each key.
    fn table(&self) -> BTreeMap<&[u8], &[u8]> {
        let last: BTreeMap<_, _> =
            self.written.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
        last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    /// All records in the order of their bytes.
    fn stream(&self) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        let mut records = self.written.clone();
        records.sort();
        records
    }

    /// The number of entries in the first store of all tasks.
    fn stored(&self) -> usize {
        let mut count = 0;
        for task in self.tasks.values() {
            let mut each = |_: &[u8], _| {
                count += 1;
                true
            };
            task.committed().with_prefix(0, &[], &mut each).unwrap();
        }
        count
    }
}

/// Compares replays with the live run: with rows in all partitions, and with an empty one. The result of a query with
/// `EMIT FINAL`, or of a stream, must have the same records; another table must end with the same rows.
fn check(query: &str) {
    for (seed, partitions) in [(1, PARTITIONS), (2, PARTITIONS - 1)] {
        let events = events(seed, partitions);
        let live = Servers::new(query).live(&events);
        let mut replay = Servers::new(query);
        replay.replay(&events, seed);
        replay.come_to_rest();
        assert_eq!((live.late, replay.late), (0, 0), "seed {seed}");
        assert!(live.table().len() > 100, "seed {seed}");
        if query.contains("EMIT FINAL") || query.starts_with("CREATE STREAM") {
            assert!(live.stream() == replay.stream(), "seed {seed}");
        } else {
            assert!(live.table() == replay.table(), "seed {seed}");
        }
    }
}

fn counts(window: &str, emit: &str) -> String {
    format!(
        "CREATE TABLE t AS SELECT page, COUNT(*) AS n FROM views WINDOW {window} GROUP BY page EMIT {emit};"
    )
}

#[test]
fn tumbling_windows() {
    check(&counts("TUMBLING (SIZE 1 HOUR, RETENTION 40 DAYS)", "CHANGES"));
}

#[test]
fn hopping_windows_that_expire() {
    check(&counts("HOPPING (SIZE 6 HOURS, ADVANCE BY 3 HOURS, GRACE PERIOD 2 HOURS)", "CHANGES"));
}

#[test]
fn sessions() {
    check(&counts("SESSION (3 HOURS, GRACE PERIOD 2 HOURS)", "CHANGES"));
}

#[test]
fn final_windows() {
    check(&counts("TUMBLING (SIZE 6 HOURS, GRACE PERIOD 2 HOURS)", "FINAL"));
}

#[test]
fn final_sessions() {
    check(&counts("SESSION (3 HOURS, GRACE PERIOD 2 HOURS)", "FINAL"));
}

#[test]
fn left_join_after_repartitions() {
    check(
        "CREATE STREAM s AS SELECT v.id, c.ts FROM views v LEFT JOIN clicks c \
         WITHIN 1 MINUTE GRACE PERIOD 3 HOURS ON v.id = c.id;",
    );
}

#[test]
fn join_by_key_with_times_in_columns() {
    check(
        "CREATE STREAM s AS SELECT v.who, v.id, c.ts FROM views v LEFT JOIN clicks c \
         WITHIN 1 MINUTE GRACE PERIOD 3 HOURS ON v.who = c.who;",
    );
}

#[test]
fn windows_after_join_with_table() {
    check(
        "CREATE TABLE t AS SELECT owner, COUNT(*) AS n FROM views v JOIN pages p ON v.page = p.page \
         WINDOW TUMBLING (SIZE 6 HOURS, GRACE PERIOD 2 HOURS) GROUP BY owner EMIT FINAL;",
    );
}

#[test]
fn windows_after_left_join() {
    check(
        "CREATE TABLE t AS SELECT v.page, COUNT(*) AS n FROM views v LEFT JOIN clicks c \
         WITHIN 1 MINUTE GRACE PERIOD 3 HOURS ON v.id = c.id \
         WINDOW TUMBLING (SIZE 6 HOURS, GRACE PERIOD 2 DAYS) GROUP BY v.page EMIT FINAL;",
    );
}

#[test]
fn rows_behind_their_own_partition_are_late() {
    let query = counts("TUMBLING (SIZE 1 HOUR)", "CHANGES");
    let mut events = events(3, PARTITIONS);
    events.retain(|event| event.topic == "views");
    events.iter_mut().skip(500).step_by(100).for_each(|event| event.time -= 9 * DAY);
    let live = Servers::new(&query).live(&events);
    let mut replay = Servers::new(&query);
    events.iter().for_each(|event| replay.write(event));
    replay.come_to_rest();
    assert_eq!((live.late, replay.late), (10, 10));
    assert!(live.table() == replay.table());
}

#[test]
fn windows_expire_during_replay() {
    let mut replay = Servers::new(&counts("TUMBLING (SIZE 1 HOUR)", "CHANGES"));
    replay.replay(&events(4, PARTITIONS), 4);
    assert!(replay.stored() < replay.table().len() / 4, "{} windows are stored", replay.stored());
}

#[test]
fn repartition_records_without_origin() {
    let (query, events) =
        (counts("TUMBLING (SIZE 6 HOURS, GRACE PERIOD 2 HOURS)", "FINAL"), events(5, PARTITIONS));
    let mut replay = Servers { omits_origins: true, ..Servers::new(&query) };
    replay.replay(&events, 5);
    replay.come_to_rest();
    assert!(replay.stream() == Servers::new(&query).live(&events).stream());
}

#[test]
fn closed_windows_stay_closed_after_restart() {
    let view = |partition, time| Event { topic: "views", partition, id: 0, page: 0, time };
    let servers = Servers::new(&counts("TUMBLING (SIZE 1 HOUR)", "FINAL"));
    let mut servers = servers.live(&[view(0, START), view(0, START + DAY)]);
    assert_eq!(servers.written.len(), 1);
    (0..PARTITIONS as i32).for_each(|number| servers.restart(number));
    let mut servers = servers.live(&[view(1, START)]);
    assert_eq!((servers.written.len(), servers.late), (1, 1));
    // Earlier releases have committed stream times without watermarks.
    for number in 0..PARTITIONS as i32 {
        let metadata = servers.tasks[&number].times_text();
        servers.start(number, metadata.split_once(",w").unwrap().0);
    }
    let servers = servers.live(&[view(2, START)]);
    assert_eq!((servers.written.len(), servers.late), (1, 2));
}
