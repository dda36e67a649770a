//! A replay, in which partitions are read at any speed, must give the result of the live run.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_client::partitioner::partition_of_key;
use ottla_sql::plan::{Plan, Source};
use ottla_sql::state::codec::{read_record, record};
use ottla_sql::state::{KeyValues, Memory};

use super::quiet::waiting_stages;
use super::task::{Destination, OutputRecord, Partition, PlanOutput, QueuedRecord, Task};
use super::tests::{Random, planned};

const PARTITIONS: usize = 4;
const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
const START: i64 = 100 * DAY;

const SOURCES: [&str; 4] = [
    "CREATE STREAM views (who VARCHAR KEY, id INT, page VARCHAR, ts BIGINT) \
     WITH (KAFKA_TOPIC='views', VALUE_FORMAT='JSON', TIMESTAMP='ts');",
    "CREATE STREAM clicks (who VARCHAR KEY, id INT, page VARCHAR, ts BIGINT) \
     WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', TIMESTAMP='ts');",
    "CREATE TABLE pages (page VARCHAR PRIMARY KEY, owner VARCHAR) WITH (KAFKA_TOPIC='pages', VALUE_FORMAT='JSON');",
    "CREATE TABLE prices (page VARCHAR PRIMARY KEY, id INT, ts BIGINT) \
     WITH (KAFKA_TOPIC='prices', VALUE_FORMAT='JSON', TIMESTAMP='ts', HISTORY='40 DAYS');",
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
        let (plan, sink) = planned(&[SOURCES[0], SOURCES[1], SOURCES[2], SOURCES[3], query]);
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
        let key = if *topic == "prices" { format!("/{page}") } else { format!("u{partition}-{}", id % 50) };
        self.produce(topic, *partition as i32, key, value);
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
                self.tasks.get_mut(&number).unwrap().advance(stage, time);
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

const PRICED: &str = "CREATE STREAM priced AS SELECT v.page, v.id AS id, p.id AS price \
                      FROM views v LEFT JOIN prices FOR SYSTEM_TIME AS OF v.ROWTIME p ON v.page = p.page;";

/// Views and prices in no order of time, with many equal times. Keys are not in the partitions of their hashes.
fn views_and_prices(seed: u64) -> Vec<Event> {
    let mut random = Random(seed);
    let event = |id| {
        let (page, time) = (random.below(8), START + random.below(120) as i64 * 6 * HOUR);
        match random.below(2) {
            0 => Event { topic: "prices", partition: page % PARTITIONS, id, page, time },
            _ => Event { topic: "views", partition: random.below(PARTITIONS), id, page, time },
        }
    };
    (0..600).map(event).collect()
}

/// The id of the price that a view had.
fn price_of(view: &Event, events: &[Event]) -> Option<usize> {
    let prices = events.iter().filter(|price| price.topic == "prices" && price.page == view.page);
    prices
        .filter(|price| price.time <= view.time)
        .max_by_key(|price| (price.time, price.id))
        .map(|price| price.id)
}

/// Two whole numbers of each record of the result, sorted.
fn pairs(servers: &Servers, names: [&str; 2]) -> Vec<[Option<usize>; 2]> {
    let pair = |(_, value): &(_, Option<Vec<u8>>)| {
        let row: serde_json::Value = serde_json::from_slice(value.as_ref().unwrap()).unwrap();
        names.map(|name| row[name].as_u64().map(|number| number as usize))
    };
    let mut pairs: Vec<_> = servers.written.iter().map(pair).collect();
    pairs.sort_unstable();
    pairs
}

fn views(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|event| event.topic == "views")
}

#[test]
fn as_of_join_in_a_replay() {
    for seed in 0..5 {
        let (mut servers, events) = (Servers::new(PRICED), views_and_prices(seed));
        servers.replay(&events, seed);
        assert!(servers.written.is_empty(), "rows wait for the table");
        (0..PARTITIONS as i32).for_each(|number| servers.restart(number));
        servers.come_to_rest();
        let expected: Vec<_> = views(&events).map(|view| [Some(view.id), price_of(view, &events)]).collect();
        assert_eq!((pairs(&servers, ["ID", "PRICE"]), servers.late), (expected, 0), "seed {seed}");
    }
}

#[test]
fn as_of_join_sees_what_was_written_before() {
    let events = views_and_prices(7);
    let servers = Servers::new(PRICED).live(&events);
    let expected: Vec<_> =
        views(&events).map(|view| [Some(view.id), price_of(view, &events[..view.id])]).collect();
    assert_eq!(pairs(&servers, ["ID", "PRICE"]), expected);
}

#[test]
fn two_as_of_joins_with_other_times() {
    let query = "CREATE STREAM priced AS SELECT v.page, a.id AS now, b.id AS before FROM views v \
                 JOIN prices a FOR SYSTEM_TIME AS OF FROM_UNIXTIME(v.ts) ON v.page = a.page \
                 LEFT JOIN prices FOR SYSTEM_TIME AS OF v.ts - 1 AS b ON v.page = b.page;";
    let (mut servers, events) = (Servers::new(query), views_and_prices(8));
    servers.replay(&events, 8);
    servers.come_to_rest();
    let prices = |view: &Event| {
        [0, 1].map(|lead| price_of(&Event { time: view.time - lead, ..view.clone() }, &events))
    };
    let mut expected: Vec<_> = views(&events).map(prices).filter(|[now, _]| now.is_some()).collect();
    expected.sort_unstable();
    assert_eq!(pairs(&servers, ["NOW", "BEFORE"]), expected);
}

#[test]
fn windows_after_an_as_of_join_get_all_rows() {
    for group in ["v.page", "v.who"] {
        let query = format!(
            "CREATE TABLE sums AS SELECT {group}, COUNT(*) AS n, SUM(p.id) AS total FROM views v \
             JOIN prices FOR SYSTEM_TIME AS OF v.ROWTIME p ON v.page = p.page \
             WINDOW TUMBLING (SIZE 1 DAY, GRACE PERIOD 1 HOUR) GROUP BY {group};"
        );
        let (mut servers, events) = (Servers::new(&query), views_and_prices(9));
        servers.replay(&events, 9);
        servers.come_to_rest();
        let total = |value: &&[u8]| {
            serde_json::from_slice::<serde_json::Value>(value).unwrap()["TOTAL"].as_u64().unwrap()
        };
        let expected: usize = views(&events).filter_map(|view| price_of(view, &events)).sum();
        assert_eq!(
            (servers.table().values().map(total).sum::<u64>(), servers.late),
            (expected as u64, 0),
            "{group}"
        );
    }
}

#[test]
fn row_older_than_the_history() {
    let event = |topic, id, day| Event { topic, partition: 0, id, page: 0, time: START + day * DAY };
    let mut events: Vec<_> = (0..100).map(|day| event("prices", day as usize, day)).collect();
    // A time far in the future on one side ends no history.
    events.extend([
        event("prices", 999, 90_000),
        event("views", 1, 99),
        event("views", 2, 59),
        event("views", 3, 58),
    ]);
    let servers = Servers::new(PRICED).live(&events);
    assert_eq!(pairs(&servers, ["ID", "PRICE"]), [[Some(1), Some(99)], [Some(2), Some(59)], [Some(3), None]]);
    assert_eq!(servers.late, 1);
    let mut earlier = 0;
    for task in servers.tasks.values() {
        let mut count = |_: &[u8], _| {
            earlier += 1;
            true
        };
        task.committed().with_prefix(1, &[], &mut count).unwrap();
    }
    assert_eq!(earlier, 42, "older versions have expired");
}

#[test]
fn deleted_row_has_no_version() {
    let event = |topic, id, day| Event { topic, partition: 0, id, page: 0, time: day * DAY };
    let mut servers = Servers::new(PRICED).live(&[event("prices", 7, 890)]);
    // The tombstone has the time of its record, day 900. A row that follows it ends the deletion, whatever its time.
    servers.append(1, 0, Some(b"/0".into()), None);
    let later = [
        event("views", 1, 899),
        event("views", 2, 900),
        event("prices", 8, 895),
        event("views", 3, 894),
        event("views", 4, 901),
    ];
    let expected = [[Some(1), Some(7)], [Some(2), None], [Some(3), Some(7)], [Some(4), Some(8)]];
    assert_eq!(pairs(&servers.live(&later), ["ID", "PRICE"]), expected);
}

#[test]
fn history_of_groups_is_in_the_order_of_time() {
    let query = "CREATE TABLE sums WITH (HISTORY='40 DAYS') AS SELECT page, COUNT(*) AS n, MAX(id) AS id FROM views GROUP BY page;";
    let mut events = events(3, PARTITIONS);
    events.retain(|event| event.topic == "views");
    events.iter_mut().for_each(|event| event.time = START + event.id as i64 * HOUR / 2);
    let mut servers = Servers::new(query);
    servers.replay(&events, 3);
    servers.come_to_rest();
    let count = |last: &Event| events[..=last.id].iter().filter(|event| event.page == last.page).count();
    let expected: Vec<_> = events.iter().map(|event| [Some(event.id), Some(count(event))]).collect();
    assert_eq!(pairs(&servers, ["ID", "N"]), expected);
}
