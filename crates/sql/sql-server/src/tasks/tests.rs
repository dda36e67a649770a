//! Runs whole queries record by record, without Kafka.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use expect_test::{Expect, expect};
use ottla_client::partitioner::partition_of_key;
use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::parse;
use ottla_sql::plan::{Plan, Settings, Source, plan_create_as};
use ottla_sql::state::{KeyValues, Memory};
use ottla_sql::testing::TombstoneStore;
use ottla_sql::testing::catalogue;

use super::task::{Destination, OutputRecord, Partition, PlanOutput, QueuedRecord, Task};

/// The plan and the sink of the last statement. The others create its sources.
pub(super) fn planned(statements: &[&str]) -> (Arc<Plan>, Arc<Source>) {
    let (query, sources) = statements.split_last().unwrap();
    let catalogue = catalogue(sources);
    let Some(Statement::CreateAs(create)) = parse(query).unwrap().pop() else { panic!("{query}") };
    let (planned, sink) = plan_create_as(&catalogue, &create, query, Settings::DEFAULT).unwrap();
    (Arc::new(planned.plan), Arc::new(sink.source))
}

/// Runs the last statement on records (topic, key, value, time) with one partition. Returns its output and problems as
/// text.
pub(super) fn run(statements: &[&str], records: &[(&str, Option<&str>, Option<&str>, i64)]) -> String {
    let (plan, sink) = planned(statements);
    let mut task = Task::new(
        Arc::clone(&plan),
        PlanOutput::Records(sink),
        Partition::ONLY,
        Arc::new(Memory::new(usize::MAX)),
    );
    let mut lines = Vec::new();
    for (offset, (topic, key, value, time)) in records.iter().enumerate() {
        let bytes = |text: &Option<&str>| text.map(|text| text.as_bytes().to_vec().into());
        let (key, value) = (bytes(key), bytes(value));
        let input = plan.readers(topic)[0];
        task.add(
            input,
            QueuedRecord { key, value, time: *time, offset: offset as i64, ..QueuedRecord::default() },
        );
        while task.step(i64::MAX).unwrap().is_some() {
            for OutputRecord { to, key, value, time, .. } in std::mem::take(&mut task.outputs) {
                match to {
                    Destination::Repartition(number) => {
                        let (key, value) = (key.map(Into::into), value.map(Into::into));
                        task.add(
                            plan.inputs.len() + number,
                            QueuedRecord { key, value, time, ..QueuedRecord::default() },
                        );
                    }
                    Destination::DeadLetters => panic!("no query in these tests uses a model"),
                    Destination::Sink => {
                        let text = |bytes: Option<Vec<u8>>| {
                            bytes.map_or_else(|| "null".to_owned(), |bytes| bytes.escape_ascii().to_string())
                        };
                        lines.push(format!(
                            "{} = {} @{time}\n",
                            text(key),
                            text(value).replace("\\\"", "\"")
                        ));
                    }
                }
            }
            lines.extend(task.problems.drain(..).map(|problem| format!("! {}\n", problem.message)));
        }
        task.state.commit(task.stream_time()).unwrap();
    }
    lines.concat()
}

fn check(statements: &[&str], records: &[(&str, Option<&str>, Option<&str>, i64)], expected: Expect) {
    expected.assert_eq(&run(statements, records));
}

const PAGE_VIEWS: &str = "CREATE STREAM page_views (user_id VARCHAR, page_url VARCHAR, timestamp BIGINT, session_id VARCHAR) \
                          WITH (KAFKA_TOPIC='page-views', VALUE_FORMAT='JSON');";

const HOUR: i64 = 3_600_000;

#[test]
fn tumbling_window() {
    check(
        &[
            PAGE_VIEWS,
            "CREATE TABLE page_view_counts AS SELECT page_url, COUNT(*) AS view_count FROM page_views \
             WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY page_url EMIT CHANGES;",
        ],
        &[
            ("page-views", None, Some(r#"{"page_url":"/a"}"#), 5),
            ("page-views", None, Some(r#"{"page_url":"/b"}"#), 6),
            ("page-views", None, Some(r#"{"page_url":"/a"}"#), 4),
            ("page-views", None, Some("page"), 7),
            ("page-views", None, Some(r#"{"page_url":null}"#), 7),
            ("page-views", None, Some(r#"{"page_url":"/a"}"#), HOUR),
            ("page-views", None, Some(r#"{"page_url":"/a"}"#), 25 * HOUR),
            ("page-views", None, Some(r#"{"page_url":"/a"}"#), 6),
        ],
        expect![[r#"
            /a\x00\x00\x00\x00\x00\x00\x00\x00 = {"VIEW_COUNT":1} @5
            /b\x00\x00\x00\x00\x00\x00\x00\x00 = {"VIEW_COUNT":1} @6
            /a\x00\x00\x00\x00\x00\x00\x00\x00 = {"VIEW_COUNT":2} @5
            ! the record of topic page-views at offset 3 is skipped: invalid JSON: expected value at line 1 column 1
            ! a row cannot be grouped: PAGE_URL contains a null
            /a\x00\x00\x00\x00\x006\xee\x80 = {"VIEW_COUNT":1} @3600000
            /a\x00\x00\x00\x00\x05]J\x80 = {"VIEW_COUNT":1} @90000000
            ! a record of time 6 came too late, its window closed before stream time 90000000
        "#]],
    );
}

#[test]
fn stream_time_after_restart() {
    let statements = [
        PAGE_VIEWS,
        "CREATE TABLE c AS SELECT page_url, COUNT(*) FROM page_views WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY page_url;",
    ];
    let (plan, sink) = planned(&statements);
    let mut task = Task::new(
        Arc::clone(&plan),
        PlanOutput::Records(Arc::clone(&sink)),
        Partition::ONLY,
        Arc::new(Memory::new(usize::MAX)),
    );
    task.load_times("1:,,77,");
    let mut next =
        Task::new(plan, PlanOutput::Records(sink), Partition::ONLY, Arc::new(Memory::new(usize::MAX)));
    next.load_times(&task.times_text());
    assert_eq!(next.stream_time(), 77);
}

#[test]
fn final_session_waits_for_its_gap() {
    let view = |time| ("page-views", None, Some(r#"{"page_url":"a"}"#), time);
    check(
        &[
            PAGE_VIEWS,
            "CREATE TABLE c AS SELECT page_url, COUNT(*) AS n FROM page_views WINDOW SESSION (10 MILLISECONDS) \
             GROUP BY page_url EMIT FINAL;",
        ],
        &[view(65), view(75), view(85), view(96)],
        expect![[r#"
            a\x00\x00\x00\x00\x00\x00\x00U\x00\x00\x00\x00\x00\x00\x00A = {"N":3} @85
        "#]],
    );
}

#[test]
fn table_group_by() {
    check(
        &[
            "CREATE TABLE users (id VARCHAR PRIMARY KEY, town VARCHAR) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');",
            "CREATE TABLE towns AS SELECT town, COUNT(*) AS people FROM users GROUP BY town;",
        ],
        &[
            ("users", Some("1"), Some(r#"{"town":"Ulm"}"#), 1),
            ("users", Some("2"), Some(r#"{"town":"Ulm"}"#), 2),
            ("users", Some("1"), Some(r#"{"town":"Jena"}"#), 3),
            ("users", Some("2"), None, 4),
        ],
        expect![[r#"
            Ulm = {"PEOPLE":1} @1
            Ulm = {"PEOPLE":2} @2
            Ulm = {"PEOPLE":1} @3
            Jena = {"PEOPLE":1} @3
            Ulm = {"PEOPLE":0} @4
        "#]],
    );
}

const ORDERS: &str = "CREATE TABLE orders (id VARCHAR PRIMARY KEY, item VARCHAR) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
const ITEMS: &str =
    "CREATE TABLE items (id VARCHAR PRIMARY KEY, price INT) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='JSON');";

/// Orders for items that exist, are created later, change, or are deleted.
const CHANGES: &[(&str, Option<&str>, Option<&str>, i64)] = &[
    ("items", Some("pen"), Some(r#"{"price":2}"#), 1),
    ("orders", Some("1"), Some(r#"{"item":"pen"}"#), 5),
    ("orders", Some("2"), Some(r#"{"item":"ink"}"#), 6),
    ("orders", Some("3"), Some(r#"{"item":null}"#), 7),
    ("items", Some("ink"), Some(r#"{"price":9}"#), 3),
    ("items", Some("pen"), Some(r#"{"price":3}"#), 8),
    ("orders", Some("1"), Some(r#"{"item":"ink"}"#), 9),
    ("items", Some("pen"), Some(r#"{"price":4}"#), 10),
    ("items", Some("ink"), None, 11),
    ("orders", Some("1"), None, 12),
];

#[test]
fn foreign_key_join() {
    let query =
        "CREATE TABLE prices AS SELECT o.id, item, price FROM orders o JOIN items i ON o.item = i.id;";
    check(
        &[ORDERS, ITEMS, query],
        CHANGES,
        expect![[r#"
        1 = {"ITEM":"pen","PRICE":2} @5
        2 = {"ITEM":"ink","PRICE":9} @3
        1 = {"ITEM":"pen","PRICE":3} @8
        1 = {"ITEM":"ink","PRICE":9} @9
        1 = null @11
        2 = null @11
        1 = null @12
    "#]],
    );
}

#[test]
fn foreign_key_left_join() {
    let query =
        "CREATE TABLE prices AS SELECT o.id, item, price FROM orders o LEFT JOIN items i ON o.item = i.id;";
    check(
        &[ORDERS, ITEMS, query],
        CHANGES,
        expect![[r#"
        1 = {"ITEM":"pen","PRICE":2} @5
        2 = {"ITEM":"ink","PRICE":null} @6
        3 = {"ITEM":null,"PRICE":null} @7
        2 = {"ITEM":"ink","PRICE":9} @3
        1 = {"ITEM":"pen","PRICE":3} @8
        1 = {"ITEM":"ink","PRICE":9} @9
        1 = {"ITEM":"ink","PRICE":null} @11
        2 = {"ITEM":"ink","PRICE":null} @11
        1 = null @12
    "#]],
    );
}

#[test]
fn foreign_key_join_with_where_and_group_by() {
    let query = "CREATE TABLE sums AS SELECT i.id, SUM(price) AS price FROM orders o JOIN items i ON o.item = i.id \
                 WHERE price > 2 GROUP BY i.id;";
    check(
        &[ORDERS, ITEMS, query],
        CHANGES,
        expect![[r#"
        ink = {"PRICE":9} @3
        pen = {"PRICE":3} @8
        pen = {"PRICE":0} @9
        ink = {"PRICE":18} @9
        ink = {"PRICE":9} @11
        ink = {"PRICE":0} @11
    "#]],
    );
}

#[test]
fn join_of_windowed_keys() {
    let source = |name: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, v INT) \
             WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', WINDOW_TYPE='TUMBLING', WINDOW_SIZE='1 SECOND');"
        )
    };
    let query = "CREATE STREAM c AS SELECT a.id, a.v AS a, b.v AS b FROM a LEFT JOIN b WITHIN 1 HOUR GRACE PERIOD 0 SECONDS ON a.id = b.id;";
    let (first, second) = ("x\0\0\0\0\0\0\0\0", "x\0\0\0\0\0\0\u{3}\u{68}");
    check(
        &[&source("a"), &source("b"), query],
        &[
            ("a", Some(first), Some(r#"{"v":1}"#), 1),
            ("b", Some(second), Some(r#"{"v":2}"#), 1000),
            ("b", Some(first), Some(r#"{"v":3}"#), 2),
            ("a", Some(second), Some(r#"{"v":4}"#), 1001),
            ("a", Some(first), Some(r#"{"v":5}"#), 3_600_000),
            ("a", Some("y\0\0\0\0\0\0\0\0"), Some(r#"{"v":6}"#), 3_600_001),
            ("a", Some(first), Some(r#"{"v":7}"#), 99_000_000),
        ],
        expect![[r#"
            x\x00\x00\x00\x00\x00\x00\x00\x00 = {"A":1,"B":3} @2
            x\x00\x00\x00\x00\x00\x00\x03h = {"A":4,"B":2} @1001
            x\x00\x00\x00\x00\x00\x00\x00\x00 = {"A":5,"B":3} @3600000
            y\x00\x00\x00\x00\x00\x00\x00\x00 = {"A":6,"B":null} @3600001
        "#]],
    );
}

#[test]
fn join_of_three_tables() {
    let source = |name: &str| {
        format!(
            "CREATE TABLE {name} (id VARCHAR PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        )
    };
    let query = "CREATE TABLE d AS SELECT b.id, a.v AS a, b.v AS b, c.v AS c FROM a JOIN b ON a.id = b.id LEFT JOIN c ON b.id = c.id;";
    check(
        &[&source("a"), &source("b"), &source("c"), query],
        &[
            ("a", Some("x"), Some(r#"{"v":1}"#), 1),
            ("c", Some("x"), Some(r#"{"v":2}"#), 2),
            ("b", Some("x"), Some(r#"{"v":3}"#), 3),
            ("c", Some("x"), None, 4),
            ("a", Some("x"), None, 5),
        ],
        expect![[r#"
            x = {"A":1,"B":3,"C":2} @3
            x = {"A":1,"B":3,"C":null} @4
            x = null @5
        "#]],
    );
}

#[test]
fn two_table_functions() {
    check(
        &[
            "CREATE STREAM orders (id VARCHAR KEY, items ARRAY<VARCHAR>, counts ARRAY<INT>, shop VARCHAR) \
             WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
            "CREATE STREAM items AS SELECT id, UCASE(EXPLODE(items)) AS item, EXPLODE(counts) AS n FROM orders WHERE shop = 'a';",
        ],
        &[
            ("orders", Some("1"), Some(r#"{"items":["pen","cup"],"counts":[2],"shop":"a"}"#), 1),
            ("orders", Some("2"), Some(r#"{"items":["pen"],"shop":"b"}"#), 2),
            ("orders", Some("3"), Some(r#"{"items":[],"shop":"a"}"#), 3),
        ],
        expect![[r#"
            1 = {"ITEM":"PEN","N":2} @1
            1 = {"ITEM":"CUP","N":null} @1
        "#]],
    );
}

#[test]
fn timestamp_column_of_result() {
    check(
        &[
            "CREATE STREAM s (day VARCHAR, n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
            "CREATE STREAM t WITH (TIMESTAMP='day', TIMESTAMP_FORMAT='yyyy-MM-dd X') AS SELECT * FROM s;",
        ],
        &[
            ("s", None, Some(r#"{"day":"1970-01-02 Z","n":1}"#), 7),
            ("s", None, Some(r#"{"day":"tomorrow","n":2}"#), 8),
        ],
        expect![[r#"
            null = {"DAY":"1970-01-02 Z","N":1} @86400000
            ! a row cannot be written to T: column DAY: its value is not a valid record timestamp
        "#]],
    );
}

#[test]
fn table_self_join() {
    check(
        &[
            "CREATE TABLE staff (id VARCHAR PRIMARY KEY, name VARCHAR, boss VARCHAR) WITH (KAFKA_TOPIC='staff', VALUE_FORMAT='JSON');",
            "CREATE TABLE bosses AS SELECT s.id, s.name AS name, b.name AS boss FROM staff s JOIN staff b ON s.boss = b.id;",
        ],
        &[
            ("staff", Some("1"), Some(r#"{"name":"Ann","boss":null}"#), 1),
            ("staff", Some("2"), Some(r#"{"name":"Bo","boss":"1"}"#), 2),
            ("staff", Some("1"), Some(r#"{"name":"Anna","boss":null}"#), 3),
        ],
        expect![[r#"
            2 = {"NAME":"Bo","BOSS":"Ann"} @2
            2 = {"NAME":"Bo","BOSS":"Anna"} @3
        "#]],
    );
}

#[test]
fn stream_self_join() {
    check(
        &[
            "CREATE STREAM steps (id VARCHAR KEY, step INT) WITH (KAFKA_TOPIC='steps', VALUE_FORMAT='JSON');",
            "CREATE STREAM pairs AS SELECT a.id, a.step AS one, b.step AS other FROM steps a JOIN steps b WITHIN 1 MINUTE ON a.id = b.id \
             WHERE a.step < b.step;",
        ],
        &[
            ("steps", Some("x"), Some(r#"{"step":1}"#), 1000),
            ("steps", Some("x"), Some(r#"{"step":2}"#), 2000),
            ("steps", Some("x"), Some(r#"{"step":3}"#), 3000),
        ],
        expect![[r#"
            x = {"ONE":1,"OTHER":2} @2000
            x = {"ONE":1,"OTHER":3} @3000
            x = {"ONE":2,"OTHER":3} @3000
        "#]],
    );
}

#[test]
fn late_row_in_left_join() {
    let source = |name: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, {name} INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        )
    };
    let query = "CREATE STREAM c AS SELECT a.id, a, b FROM a LEFT JOIN b WITHIN 10 SECONDS GRACE PERIOD 5 SECONDS ON a.id = b.id;";
    check(
        &[&source("a"), &source("b"), query],
        &[
            ("a", Some("x"), Some(r#"{"a":1}"#), 100_000),
            ("a", Some("y"), Some(r#"{"a":2}"#), 60_000),
            // The row of y has left the join window by then.
            ("b", Some("y"), Some(r#"{"b":3}"#), 60_000),
            ("b", Some("x"), Some(r#"{"b":4}"#), 101_000),
        ],
        expect![[r#"
            y = {"A":2,"B":null} @60000
            ! a record of time 60000 came too late, its window closed before stream time 100000
            x = {"A":1,"B":4} @101000
        "#]],
    );
}

#[test]
fn left_row_within_grace_waits_for_its_match() {
    let source = |name: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, {name} INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        )
    };
    let query = "CREATE STREAM c AS SELECT a.id, a, b FROM a LEFT JOIN b WITHIN 1 SECOND GRACE PERIOD 1 MINUTE ON a.id = b.id;";
    check(
        &[&source("a"), &source("b"), query],
        &[
            ("a", Some("x"), Some(r#"{"a":1}"#), 100_000),
            ("a", Some("y"), Some(r#"{"a":2}"#), 60_000),
            ("b", Some("y"), Some(r#"{"b":3}"#), 60_000),
        ],
        expect![[r#"
            y = {"A":2,"B":3} @60000
        "#]],
    );
}

#[test]
fn join_with_one_side_far_ahead() {
    let source = |name: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, {name} INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        )
    };
    let query = "CREATE STREAM c AS SELECT a.id, a, b FROM a JOIN b WITHIN 1 MINUTE GRACE PERIOD 1 MINUTE ON a.id = b.id;";
    check(
        &[&source("a"), &source("b"), query],
        &[
            ("a", Some("x"), Some(r#"{"a":1}"#), 330_000),
            ("b", Some("y"), Some(r#"{"b":2}"#), 60_000),
            ("a", Some("y"), Some(r#"{"a":3}"#), 90_000),
        ],
        expect![[r#"
            y = {"A":3,"B":2} @90000
        "#]],
    );
}

/// A pseudo-random generator with a fixed seed.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }
}

/// The tasks of a query, with the records sent between them. Only records with the same sender and receiver keep their
/// order.
pub(super) struct Cluster {
    plan: Arc<Plan>,
    tasks: Vec<Task>,
    /// By writing task, input and reading task.
    in_flight: BTreeMap<(usize, usize, usize), VecDeque<QueuedRecord>>,
    /// The last record of each key.
    pub(super) result: BTreeMap<String, String>,
}

impl Cluster {
    pub(super) fn new(statements: &[&str], partitions: usize) -> Self {
        let (plan, sink) = planned(statements);
        let task = |number: usize| {
            let partition = Partition { number: number as i32, count: partitions };
            let end = PlanOutput::Records(Arc::clone(&sink));
            Task::new(Arc::clone(&plan), end, partition, Arc::new(Memory::new(usize::MAX)))
        };
        let tasks = (0..partitions).map(task).collect();
        Self { plan, tasks, in_flight: BTreeMap::new(), result: BTreeMap::new() }
    }

    pub(super) fn write(&mut self, topic: &str, key: &str, value: Option<String>) {
        let input = self.plan.readers(topic)[0];
        let task = partition_of_key(key.as_bytes(), self.tasks.len()) as usize;
        let (key, value) = (Some(key.to_owned().into()), value.map(Into::into));
        self.run(task, input, QueuedRecord { key, value, time: 1, ..QueuedRecord::default() });
    }

    fn run(&mut self, number: usize, input: usize, record: QueuedRecord) {
        let count = self.tasks.len();
        let task = &mut self.tasks[number];
        task.add(input, record);
        while task.step(i64::MAX).unwrap().is_some() {}
        assert_eq!(task.problems, []);
        for OutputRecord { to, key, value, time, .. } in std::mem::take(&mut task.outputs) {
            let key = key.unwrap_or_default();
            if let Destination::Repartition(cut) = to {
                let other = partition_of_key(&key, count) as usize;
                let way = (number, self.plan.inputs.len() + cut, other);
                let (key, value) = (Some(key.into()), value.map(Into::into));
                let record = QueuedRecord { key, value, time, ..QueuedRecord::default() };
                self.in_flight.entry(way).or_default().push_back(record);
                continue;
            }
            let key = String::from_utf8(key).unwrap();
            match value {
                Some(value) => self.result.insert(key, String::from_utf8(value).unwrap()),
                None => self.result.remove(&key),
            };
        }
        if number == 0 {
            let task = &mut self.tasks[number];
            task.state.commit(task.stream_time()).unwrap();
        }
    }

    /// Delivers one random record. Returns `false` if there is none.
    pub(super) fn deliver(&mut self, random: &mut Random) -> bool {
        self.in_flight.retain(|_, records| !records.is_empty());
        if self.in_flight.is_empty() {
            return false;
        }
        let way = *self.in_flight.keys().nth(random.below(self.in_flight.len())).unwrap();
        let record = self.in_flight.get_mut(&way).unwrap().pop_front().unwrap();
        self.run(way.2, way.1, record);
        true
    }
}

/// Changes customers and towns while records are still in flight. Once all have arrived, the join must match the
/// tables.
fn check_foreign_keys(kind: &str, seed: u64) {
    let query = format!(
        "CREATE TABLE mayors AS SELECT c.id, name, mayor FROM customers c {kind} JOIN towns t ON c.town = t.id;"
    );
    let customers = "CREATE TABLE customers (id VARCHAR PRIMARY KEY, name INT, town VARCHAR) \
                     WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='JSON');";
    let towns = "CREATE TABLE towns (id VARCHAR PRIMARY KEY, mayor INT) WITH (KAFKA_TOPIC='towns', VALUE_FORMAT='JSON');";
    let (mut cluster, mut random) = (Cluster::new(&[customers, towns, &query], 3), Random(seed));
    let (mut people, mut mayors) = (BTreeMap::new(), BTreeMap::new());
    for change in 0..3000 {
        let town = format!("t{}", random.below(6));
        if random.below(3) == 0 {
            let mayor = (random.below(2) == 0).then_some(change);
            cluster.write("towns", &town, mayor.map(|mayor| format!(r#"{{"mayor":{mayor}}}"#)));
            match mayor {
                Some(mayor) => mayors.insert(town, mayor),
                None => mayors.remove(&town),
            };
        } else {
            let id = format!("c{}", random.below(12));
            let town = (random.below(5) > 0).then_some(town);
            if random.below(3) == 0 {
                cluster.write("customers", &id, None);
                people.remove(&id);
            } else {
                let text = town.as_ref().map_or_else(|| "null".to_owned(), |town| format!("\"{town}\""));
                cluster.write("customers", &id, Some(format!(r#"{{"name":{change},"town":{text}}}"#)));
                people.insert(id, (change, town));
            }
        }
        for _ in 0..random.below(5) {
            cluster.deliver(&mut random);
        }
        if change % 100 == 0 {
            while cluster.deliver(&mut random) {}
            let mut expected = BTreeMap::new();
            for (id, (name, town)) in &people {
                let mayor = town.as_ref().and_then(|town| mayors.get(town));
                if kind == "LEFT" || mayor.is_some() {
                    let mayor = mayor.map_or_else(|| "null".to_owned(), ToString::to_string);
                    expected.insert(id.clone(), format!(r#"{{"NAME":{name},"MAYOR":{mayor}}}"#));
                }
            }
            assert_eq!(cluster.result, expected, "seed {seed}, change {change}");
        }
    }
}

#[test]
fn foreign_key_join_with_random_changes() {
    for seed in 0..2 {
        check_foreign_keys("", seed);
        check_foreign_keys("LEFT", seed);
    }
}

/// The number of state entries that a query scans for each row. `each` returns the records of a row number.
fn scanned(statements: &[&str], rows: i64, each: impl Fn(i64) -> Vec<(&'static str, String, i64)>) -> usize {
    let (plan, sink) = planned(statements);
    let entries = Arc::new(TombstoneStore::default());
    let mut task = Task::new(
        Arc::clone(&plan),
        PlanOutput::Records(sink),
        Partition::ONLY,
        Arc::clone(&entries) as Arc<dyn KeyValues>,
    );
    for row in 0..rows {
        for (topic, key, time) in each(row) {
            let (key, value) = (Some(key.into()), Some(r#"{"v":1}"#.into()));
            task.add(
                plan.readers(topic)[0],
                QueuedRecord { key, value, time, offset: row, ..QueuedRecord::default() },
            );
        }
        while task.step(i64::MAX).unwrap().is_some() {}
        assert_eq!(task.problems, []);
        task.outputs.clear();
        if row % 10 == 9 {
            task.state.commit(task.stream_time()).unwrap();
        }
    }
    entries.scanned.load(Ordering::Relaxed) / rows as usize
}

#[test]
fn scans_avoid_deleted_state() {
    let source = |name: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, v INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        )
    };
    let sources = [source("a"), source("b")];
    let join = |kind: &str| {
        format!(
            "CREATE STREAM c AS SELECT a.id, a.v AS a, b.v AS b FROM a {kind} JOIN b WITHIN 20 SECONDS GRACE PERIOD 1 MINUTE ON a.id = b.id;"
        )
    };
    let count = |window: &str| format!("CREATE TABLE c AS SELECT id, COUNT(*) FROM a {window} GROUP BY id");
    let sessions = count("WINDOW SESSION (10 SECONDS, RETENTION 1 HOUR, GRACE PERIOD 0 SECONDS)");
    let last = count("WINDOW TUMBLING (SIZE 20 SECONDS, GRACE PERIOD 20 SECONDS)") + " EMIT FINAL";
    // A row every two seconds. Every third row is late.
    let time = |row: i64| 1_000_000 + 2000 * row - if row % 3 == 0 { 7000 } else { 0 };
    for (query, rows_in_reach) in [(join(""), 60), (join("LEFT"), 60), (sessions, 20), (last, 20)] {
        for (keys, key) in [("one key", 1), ("many keys", i64::MAX)] {
            let scanned = scanned(&[&sources[0], &sources[1], &query], 2000, |row| {
                let key = format!("k{}", row % key);
                let topics: &[&str] = if query.contains("JOIN") { &["a", "b"] } else { &["a"] };
                topics.iter().map(|topic| (*topic, key.clone(), time(row))).collect()
            });
            assert!(scanned <= rows_in_reach, "{query} with {keys} scans {scanned} entries for each row");
        }
    }
}

#[test]
fn unused_columns_are_checked() {
    check(
        &[
            "CREATE STREAM s (id VARCHAR KEY, a VARCHAR, b VARCHAR, c INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
            "CREATE STREAM r AS SELECT id, b FROM s WHERE id <> 'x';",
        ],
        &[
            ("s", Some("1"), Some(r#"{"a":"a","b":"b","c":1}"#), 1),
            ("s", Some("2"), Some(r#"{"a":"\ud800","b":"b"}"#), 2),
            ("s", Some("3"), Some(r#"{"b":"b","c":"one"}"#), 3),
        ],
        expect![[r#"
            1 = {"B":"b"} @1
            ! the record of topic s at offset 1 is skipped: column A: "\ud800" is not a valid STRING
            ! the record of topic s at offset 2 is skipped: column C: "one" is not a valid INTEGER
        "#]],
    );
}

#[test]
fn window_stays_in_a_repartition() {
    let source = |name: &str, key: &str| {
        format!(
            "CREATE STREAM {name} (id VARCHAR KEY, v INT) WITH (KAFKA_TOPIC='{name}', KEY_FORMAT='{key}', VALUE_FORMAT='JSON', \
             WINDOW_TYPE='TUMBLING', WINDOW_SIZE='1 SECOND');"
        )
    };
    let query =
        "CREATE STREAM c AS SELECT a.id, a.v AS a, b.v AS b FROM a JOIN b WITHIN 1 HOUR ON a.id = b.id;";
    check(
        &[&source("a", "KAFKA"), &source("b", "JSON"), query],
        &[
            ("a", Some("x\0\0\0\0\0\0\0\u{1}"), Some(r#"{"v":1}"#), 1),
            ("b", Some("\"x\"\0\0\0\0\0\0\0\u{2}"), Some(r#"{"v":2}"#), 2),
            ("b", Some("\"x\"\0\0\0\0\0\0\0\u{1}"), Some(r#"{"v":3}"#), 3),
        ],
        expect![[r#"
            x\x00\x00\x00\x00\x00\x00\x00\x01 = {"A":1,"B":3} @3
        "#]],
    );
}

#[test]
fn null_record_gets_only_keys_from_its_key() {
    let source = "CREATE STREAM a (id VARCHAR KEY, v VARCHAR) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON');";
    let keyed = |key: &str| {
        let query = format!("CREATE STREAM b AS SELECT {key} AS k, v FROM a PARTITION BY {key};");
        run(&[source, &query], &[("a", Some("x"), None, 1), ("a", Some("y"), Some("{}"), 2)])
    };
    assert_eq!(keyed("IFNULL(v, 'none')"), "null = null @1\nnone = {\"V\":null} @2\n");
    assert_eq!(keyed("UCASE(id)"), "X = null @1\nY = {\"V\":null} @2\n");
}

#[test]
fn row_that_changes_faster_than_its_answers_reaches_the_result() {
    for kind in ["", "LEFT"] {
        let query =
            format!("CREATE TABLE r AS SELECT c.id, n FROM counters c {kind} JOIN towns t ON c.town = t.id;");
        let counters = "CREATE TABLE counters (id VARCHAR PRIMARY KEY, n INT, town VARCHAR) WITH (KAFKA_TOPIC='counters', VALUE_FORMAT='JSON');";
        let towns = "CREATE TABLE towns (id VARCHAR PRIMARY KEY, mayor INT) WITH (KAFKA_TOPIC='towns', VALUE_FORMAT='JSON');";
        let (mut cluster, mut random) = (Cluster::new(&[counters, towns, &query], 1), Random(1));
        cluster.write("towns", "t", Some("{}".to_owned()));
        let count = |cluster: &mut Cluster, n: i32| {
            cluster.write("counters", "c", Some(format!(r#"{{"n":{n},"town":"t"}}"#)))
        };
        let shown = |cluster: &Cluster| {
            cluster.result.get("c").map(|row| row[5..row.len() - 1].parse::<i32>().unwrap())
        };
        (0..3).for_each(|n| count(&mut cluster, n));
        for n in 3..40 {
            // A change takes two deliveries, so some are always under way.
            let before = shown(&cluster);
            count(&mut cluster, n);
            assert!(cluster.deliver(&mut random) && cluster.deliver(&mut random));
            assert!(shown(&cluster) >= before);
        }
        assert!(shown(&cluster) > Some(30), "{kind}: {:?}", cluster.result);
        cluster.write("counters", "c", None);
        while cluster.deliver(&mut random) {}
        assert_eq!(shown(&cluster), None);
    }
}

#[test]
fn repeated_row_counts_once() {
    // Returns the number of headers of each record that a repeated row causes.
    let outputs = |kind: &str, with: &str, query: &str| {
        let key = if kind == "TABLE" { "PRIMARY KEY" } else { "KEY" };
        let source = format!(
            "CREATE {kind} s (k STRING {key}, n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON'{with});"
        );
        let (plan, sink) = planned(&[&source, query]);
        let mut task =
            Task::new(plan, PlanOutput::Records(sink), Partition::ONLY, Arc::new(Memory::new(usize::MAX)));

        let headers = ["__ottla.repeat", "__ottla.snapshot", "own"].map(|name| (name.into(), None)).into();
        task.add(
            0,
            QueuedRecord {
                key: Some("a".into()),
                value: Some(r#"{"n":1}"#.into()),
                headers,
                ..QueuedRecord::default()
            },
        );
        while task.step(i64::MAX).unwrap().is_some() {}
        assert_eq!(
            task.problems.len(),
            usize::from(task.outputs.is_empty()),
            "the first record has no original"
        );
        task.outputs.iter().map(|output| output.headers.len()).collect::<Vec<_>>()
    };
    let sum = "CREATE TABLE t AS SELECT k, SUM(n), MAX(n) FROM s GROUP BY k;";

    assert!(outputs("STREAM", "", sum).is_empty());
    assert!(
        outputs("STREAM", "", "CREATE TABLE t AS SELECT k, LATEST_BY_OFFSET(n, 2) FROM s GROUP BY k;")
            .is_empty()
    );
    assert!(
        outputs("STREAM", "", "CREATE TABLE t AS SELECT n, LATEST_BY_OFFSET(k) FROM s GROUP BY n;")
            .is_empty()
    );
    assert_eq!(outputs("STREAM", ", REPEATED_ROWS=TRUE", sum), [1]);
    assert_eq!(
        outputs("STREAM", "", "CREATE TABLE t AS SELECT k, LATEST_BY_OFFSET(n) FROM s GROUP BY k;"),
        [1]
    );
    assert_eq!(outputs("STREAM", ", REPEATED_ROWS=TRUE", "CREATE STREAM t AS SELECT * FROM s;"), [1]);
    assert_eq!(outputs("TABLE", "", "CREATE TABLE t AS SELECT k, SUM(n) FROM s GROUP BY k;"), [1]);
    assert_eq!(outputs("STREAM", "", "CREATE STREAM t AS SELECT * FROM s WHERE n > 0 PARTITION BY n;"), [2]);
}

#[test]
fn sum_over_an_overlapping_snapshot_warns_once() {
    let problems = |query: &str| {
        let (plan, sink) = planned(&[
            "CREATE STREAM s (k STRING KEY, n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
            query,
        ]);
        let mut task =
            Task::new(plan, PlanOutput::Records(sink), Partition::ONLY, Arc::new(Memory::new(usize::MAX)));
        for key in ["a", "b"] {
            let headers = vec![("__ottla.overlap".into(), None)];
            task.add(
                0,
                QueuedRecord {
                    key: Some(key.into()),
                    value: Some(r#"{"n":1}"#.into()),
                    headers,
                    ..QueuedRecord::default()
                },
            );
        }

        while task.step(i64::MAX).unwrap().is_some() {}
        assert_eq!(task.outputs.len(), 2);
        (task.problems.len(), task.outputs[0].headers.len())
    };

    assert_eq!(problems("CREATE TABLE t AS SELECT k, SUM(n) FROM s GROUP BY k;"), (1, 0));
    assert_eq!(problems("CREATE TABLE t AS SELECT k, LATEST_BY_OFFSET(n) FROM s GROUP BY k;"), (0, 0));
    assert_eq!(problems("CREATE STREAM t AS SELECT * FROM s;"), (0, 1));
}
