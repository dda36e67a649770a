//! Pull queries over random records, against the same questions in plain Rust.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_sql::formats::{Spelling, json_text};
use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::{StatementError, parse};
use ottla_sql::plan::{Pull, TimeRange, at_time, plan_pull};
use ottla_sql::testing::catalogue;
use serde_json::{Value as Json, json};

use super::task::QueuedRecord;
use super::tests::Random;
use super::topic_pull::TopicReader;
use super::{Budget, PullError, Summary};

const SOURCES: [&str; 2] = [
    "CREATE STREAM moves (sku VARCHAR KEY, shop VARCHAR, qty INT) WITH (KAFKA_TOPIC='moves', VALUE_FORMAT='JSON');",
    "CREATE SOURCE TABLE stock (sku VARCHAR PRIMARY KEY, shop VARCHAR, qty INT) WITH (KAFKA_TOPIC='moves', VALUE_FORMAT='JSON');",
];

const PARTITIONS: usize = 3;
const MINUTE: i64 = 60_000;
const NOW: i64 = 200 * MINUTE;

#[derive(Debug, Clone)]
struct Move {
    sku: usize,
    /// Shop and quantity; `None` for a tombstone.
    value: Option<(Option<String>, Option<i64>)>,
    time: i64,
}

/// A record each minute, up to [`NOW`].
fn moves(random: &mut Random) -> Vec<Move> {
    let record = |minute| {
        let shop = (random.below(8) > 0).then(|| format!("s{}", random.below(5)));
        let qty = (random.below(8) > 0).then(|| random.below(9) as i64 - 3);
        Move {
            sku: random.below(20),
            value: (random.below(10) > 0).then_some((shop, qty)),
            time: minute * MINUTE,
        }
    };
    (1..=200).map(record).collect()
}

fn planned(text: &str) -> Result<Arc<Pull>, StatementError> {
    let Some(Statement::Query(query)) = parse(text)?.pop() else { panic!("{text}") };
    plan_pull(&catalogue(&SOURCES), &at_time(&query, NOW)).map(Arc::new)
}

/// Reads the partitions that `is_own` chooses, at random speeds.
fn read(
    query: &Arc<Pull>,
    moves: &[Move],
    is_own: impl Fn(usize) -> bool,
    random: &mut Random,
) -> Result<Summary, PullError> {
    let of_partition = |partition| moves.iter().filter(move |record| record.sku % PARTITIONS == partition);
    let mut partitions: Vec<_> = (0..PARTITIONS)
        .filter(|partition| is_own(*partition))
        .map(|partition| (partition as i32, of_partition(partition)))
        .collect();
    let budget = Arc::new(Budget::new(1 << 20));
    let mut reader =
        TopicReader::new(Arc::clone(query), &budget, partitions.iter().map(|(partition, _)| *partition));
    while !partitions.is_empty() {
        // The first partition is far ahead.
        let index = random.below(partitions.len()) * random.below(2);
        let (partition, records) = &mut partitions[index];
        let Some(Move { sku, value, time }) = records.next() else {
            reader.finish_partition(partitions.remove(index).0)?;
            continue;
        };
        let value = value.as_ref().map(|(shop, qty)| json!({ "shop": shop, "qty": qty }).to_string().into());
        let key = Some(format!("{sku:02}").into());
        reader.add(&QueuedRecord {
            key,
            value,
            time: *time,
            partition: *partition,
            ..QueuedRecord::default()
        })?;
    }
    reader.finish()
}

fn rows(query: &Pull, summary: Summary) -> Vec<Json> {
    let cell = |(value, (column, _)): (_, &(ottla_sql::formats::Column, bool))| -> Json {
        serde_json::from_str(&json_text(&value, &column.sql_type)).unwrap()
    };
    summary
        .finish()
        .unwrap()
        .map(|values| values.into_iter().zip(&query.header).map(cell).collect())
        .collect()
}

/// Compares a query with its model. Unless it needs the order of records, also with its partitions on two servers.
fn check(text: &str, model: impl Fn(&[Move]) -> Vec<Json>) {
    let query = planned(text).unwrap();
    for seed in 0..20 {
        let random = &mut Random(seed);
        let moves = moves(random);
        let expected = model(&moves);
        assert!(!expected.is_empty(), "{text}");
        assert_eq!(
            rows(&query, read(&query, &moves, |_| true, random).unwrap()),
            expected,
            "{text}, seed {seed}"
        );
        if !query.needs_order() {
            let mut own = read(&query, &moves, |partition| partition == 1, random).unwrap();
            for part in read(&query, &moves, |partition| partition != 1, random).unwrap().into_parts() {
                own.merge(&part).unwrap();
            }
            assert_eq!(rows(&query, own), expected, "{text} on two servers, seed {seed}");
        }
    }
}

/// The rows by their shop, with the null shop last.
fn by_shop<'a>(moves: impl Iterator<Item = &'a Move>) -> Vec<(Option<String>, Vec<Option<i64>>)> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (shop, qty) in moves.filter_map(|record| record.value.clone()) {
        groups.entry((shop.is_none(), shop)).or_default().push(qty);
    }
    groups.into_iter().map(|((_, shop), quantities)| (shop, quantities)).collect()
}

fn latest(moves: &[Move], before: i64) -> impl Iterator<Item = &Move> {
    let latest: BTreeMap<_, _> =
        moves.iter().filter(|record| record.time < before).map(|record| (record.sku, record)).collect();
    latest.into_values()
}

#[test]
fn guessed_times_go_by_their_instants() {
    let times = [
        "2026-03-02T12:00:00+05:00",
        "2026-03-02T08:00:00Z",
        "2026-03-02T08:00:00.5Z",
        "2026-03-01T23:00:00-11:00",
    ];
    let [first, second, third, last] = times;
    let shops = [None, Some(second), Some(last), Some(first), None, Some(third)].into_iter().enumerate();
    let moves: Vec<Move> = shops
        .map(|(sku, shop)| Move { sku, value: Some((shop.map(str::to_owned), None)), time: 1 })
        .collect();
    let mut catalogue = catalogue(&SOURCES);
    let spelling = json!({ "hasTimes": true, "fields": { "SHOP": { "hasTimes": true, "fields": {} } } });
    Arc::make_mut(catalogue.sources.get_mut("MOVES").unwrap()).value.spelling =
        Spelling::from_json(&spelling).map(Arc::new);
    let sorted = json!(times.map(|time| [time]));
    for (text, expected) in [
        ("SELECT shop FROM moves ORDER BY shop LIMIT 4;", &sorted),
        ("SELECT DISTINCT shop FROM moves ORDER BY 1 LIMIT 4;", &sorted),
        ("SELECT shop FROM moves GROUP BY shop ORDER BY shop LIMIT 4;", &sorted),
        ("SELECT MAX(shop) AS m FROM moves GROUP BY sku ORDER BY m LIMIT 4;", &sorted),
        ("SELECT MIN(shop), MAX(shop) FROM moves;", &json!([[first, last]])),
        ("SELECT TOPK(shop, 2) FROM moves;", &json!([[[last, third]]])),
        ("SELECT MAX(shop) > '2026-03-02T09:00:00Z' FROM moves;", &json!([[true]])),
        ("SELECT shop FROM moves WHERE shop IN ('2026-03-02T07:00:00Z', 'x') ORDER BY 1;", &json!([[first]])),
    ] {
        let Some(Statement::Query(query)) = parse(text).unwrap().pop() else { panic!("{text}") };
        let query = Arc::new(plan_pull(&catalogue, &query).unwrap());
        let summary = read(&query, &moves, |_| true, &mut Random(1)).unwrap();
        assert_eq!(&json!(rows(&query, summary)), expected, "{text}");
    }
}

#[test]
fn top_groups_of_the_last_hour() {
    check(
        "SELECT shop, COUNT(*) AS n FROM moves WHERE ROWTIME > NOW() - INTERVAL '1 hour' GROUP BY 1 HAVING n > 1 ORDER BY n DESC LIMIT 3;",
        |moves| {
            let mut groups = by_shop(moves.iter().filter(|record| record.time > NOW - 60 * MINUTE));
            groups.sort_by_key(|(_, rows)| Reverse(rows.len()));
            groups
                .iter()
                .filter(|(_, rows)| rows.len() > 1)
                .take(3)
                .map(|(shop, rows)| json!([shop, rows.len()]))
                .collect()
        },
    );
}

#[test]
fn aggregates_with_and_without_distinct() {
    check(
        "SELECT shop, SUM(qty), SUM(DISTINCT qty), COUNT(DISTINCT qty), COUNT(qty), MAX(qty) FROM moves GROUP BY shop ORDER BY shop;",
        |moves| {
            let row = |(shop, rows): (_, Vec<Option<i64>>)| {
                let all: Vec<i64> = rows.into_iter().flatten().collect();
                let set: BTreeSet<i64> = all.iter().copied().collect();
                json!([
                    shop,
                    all.iter().sum::<i64>(),
                    set.iter().sum::<i64>(),
                    set.len(),
                    all.len(),
                    set.last()
                ])
            };
            by_shop(moves.iter()).into_iter().map(row).collect()
        },
    );
}

#[test]
fn total_is_one_row_even_without_rows() {
    check("SELECT COUNT(*), MIN(qty) FROM moves WHERE qty > 100;", |_| vec![json!([0, null])]);
    check("SELECT SUM(2000000000) FROM moves;", |moves| {
        vec![json!([moves.iter().filter(|record| record.value.is_some()).count() * 2_000_000_000])]
    });
}

#[test]
fn latest_value_follows_time_across_partitions() {
    check(
        "SELECT shop, LATEST_BY_OFFSET(qty), EARLIEST_BY_OFFSET(qty, 2) FROM moves WHERE ROWTIME < '1970-01-01 02:00' GROUP BY shop;",
        |moves| {
            let row = |(shop, rows): (_, Vec<Option<i64>>)| {
                let all: Vec<i64> = rows.into_iter().flatten().collect();
                json!([shop, all.last(), all[..all.len().min(2)]])
            };
            by_shop(moves.iter().filter(|record| record.time < 120 * MINUTE)).into_iter().map(row).collect()
        },
    );
}

#[test]
fn sorted_rows_keep_duplicates_and_place_nulls() {
    let quantities = |moves: &[Move]| -> Vec<Option<i64>> {
        let mut all: Vec<_> = moves.iter().filter_map(|record| Some(record.value.as_ref()?.1)).collect();
        all.sort_unstable();
        all
    };
    let first =
        |rows: Vec<Option<i64>>, count| rows.into_iter().take(count).map(|qty| json!([qty])).collect();
    check("SELECT qty FROM moves ORDER BY 1 NULLS FIRST LIMIT 50;", |moves| first(quantities(moves), 50));
    check("SELECT qty FROM moves ORDER BY qty DESC NULLS LAST LIMIT 50;", |moves| {
        first(quantities(moves).into_iter().rev().collect(), 50)
    });
    check("SELECT DISTINCT qty FROM moves ORDER BY qty DESC LIMIT 3;", |_| {
        first(vec![None, Some(5), Some(4)], 3)
    });
    // The name of an item hides the column.
    check("SELECT -qty AS qty FROM moves WHERE qty > 3 ORDER BY qty LIMIT 1;", |_| vec![json!([-5])]);
    check("SELECT qty FROM moves ORDER BY ROWTIME DESC LIMIT 4;", |moves| {
        first(moves.iter().rev().filter_map(|record| Some(record.value.as_ref()?.1)).collect(), 4)
    });
}

#[test]
fn rows_by_hour() {
    let hours = |moves: &[Move]| {
        let count = |hour| {
            moves
                .iter()
                .filter(|record| record.value.is_some() && record.time / (60 * MINUTE) == hour)
                .count()
        };
        (0..4).map(|hour| json!([hour * 60 * MINUTE, count(hour)])).collect()
    };
    check(
        "SELECT DATE_TRUNC('hour', ROWTIME) AS hour, COUNT(*) FROM moves GROUP BY hour ORDER BY hour;",
        hours,
    );
    check("SELECT WINDOWSTART, COUNT(*) FROM moves WINDOW TUMBLING (SIZE 1 HOUR) ORDER BY 1;", hours);
}

#[test]
fn table_now_and_as_of_a_time() {
    for (condition, before) in [
        ("", i64::MAX),
        ("FOR SYSTEM_TIME AS OF NOW() - INTERVAL '1 hour'", NOW - 60 * MINUTE + 1),
        ("WHERE '1970-01-01 01:00' > ROWTIME", 60 * MINUTE),
    ] {
        check(&format!("SELECT shop, SUM(qty) FROM stock {condition} GROUP BY shop;"), |moves| {
            let row = |(shop, rows): (_, Vec<Option<i64>>)| json!([shop, rows.iter().flatten().sum::<i64>()]);
            by_shop(latest(moves, before)).into_iter().map(row).collect()
        });
    }
    let skus = |moves: &[Move], before, is_wanted: &dyn Fn(&Move) -> bool| {
        latest(moves, before)
            .filter(|record| is_wanted(record))
            .map(|record| json!([format!("{:02}", record.sku)]))
            .collect()
    };
    // An earlier row that meets the condition does not take the place of a later one.
    check("SELECT sku FROM stock WHERE ROWTIME < NOW() - INTERVAL '1 hour' AND qty > 0;", |moves| {
        skus(moves, NOW - 60 * MINUTE, &|record| record.value.as_ref().is_some_and(|(_, qty)| *qty > Some(0)))
    });
    check("SELECT sku FROM stock WHERE NOT ROWTIME >= NOW() - INTERVAL '5 min';", |moves| {
        skus(moves, i64::MAX, &|record| record.value.is_some() && record.time < NOW - 5 * MINUTE)
    });
}

#[test]
fn only_declared_tables_are_read_as_of_a_time() {
    let totals = "CREATE TABLE totals AS SELECT sku, SUM(qty) AS qty FROM moves GROUP BY sku;";
    let catalogue = catalogue(&[SOURCES[0], SOURCES[1], totals]);
    let as_of = |table: &str| {
        let text = format!("SELECT * FROM {table} WHERE ROWTIME <= 5;");
        let Some(Statement::Query(query)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        plan_pull(&catalogue, &query).unwrap().as_of()
    };
    assert_eq!(["stock", "totals"].map(as_of), [Some(5), None]);
}

#[test]
fn view_as_of_a_time_needs_a_history() {
    let view = |head| format!("CREATE TABLE {head} AS SELECT sku, SUM(qty) AS qty FROM moves GROUP BY sku;");
    let catalogue = catalogue(&[SOURCES[0], &view("totals"), &view("kept WITH (HISTORY='30 DAYS')")]);
    let plan = |from: &str| {
        let Some(Statement::Query(query)) = parse(&format!("SELECT * FROM {from};")).unwrap().pop() else {
            panic!("{from}")
        };
        plan_pull(&catalogue, &query)
    };
    let kept = plan("kept FOR SYSTEM_TIME AS OF 9 WHERE ROWTIME <= 5").unwrap();
    assert_eq!((kept.as_of(), kept.bound_warning()), (Some(9), None));
    assert!(plan("totals WHERE ROWTIME <= 5").unwrap().bound_warning().unwrap().contains("HISTORY"));
    for (from, remedy) in [
        ("totals FOR SYSTEM_TIME AS OF 5", "HISTORY"),
        ("moves FOR SYSTEM_TIME AS OF 5", "WHERE ROWTIME <="),
        ("kept FOR SYSTEM_TIME AS OF qty", "requires a constant time"),
    ] {
        assert!(plan(from).unwrap_err().message.contains(remedy), "{from}");
    }
}

#[test]
fn history_is_checked_if_offsets_are_missing_before_later_records() {
    let query = planned("SELECT * FROM stock WHERE ROWTIME <= 5;").unwrap();
    let mut reader = TopicReader::new(query, &Arc::new(Budget::new(1 << 20)), 0..2);
    for (partition, time, value) in [(0, 5, "{}"), (0, 6, "{}"), (1, 5, "{")] {
        let (key, value) = (Some("a".into()), Some(value.into()));
        reader.add(&QueuedRecord { key, value, time, partition, ..QueuedRecord::default() }).unwrap();
    }
    assert_eq!(
        [(0, 2), (0, 3), (1, 3)].map(|(partition, end)| reader.needs_all_offsets(partition, end)),
        [false, true, false]
    );
    assert!(
        reader.warning().unwrap().contains("skipped: 1. The first is at partition 1, offset 0: invalid JSON")
    );
}

#[test]
fn memory_is_bounded() {
    let moves: Vec<Move> = (0..20_000).map(|sku| Move { sku, value: Some((None, None)), time: 0 }).collect();
    let refusal = |text: &str| read(&planned(text).unwrap(), &moves, |_| true, &mut Random(0)).err();
    assert_eq!(refusal("SELECT sku FROM moves ORDER BY sku DESC LIMIT 10;"), None);
    assert_eq!(refusal("SELECT DISTINCT shop FROM moves;"), None);
    for text in [
        "SELECT sku FROM moves ORDER BY sku;",
        "SELECT sku, COUNT(*) FROM moves GROUP BY sku;",
        "SELECT COUNT(DISTINCT sku) FROM moves;",
        "SELECT * FROM stock;",
    ] {
        assert!(matches!(refusal(text), Some(PullError::Memory(_))), "{text}");
    }
}

#[test]
fn time_ranges() {
    for (condition, first, last) in [
        ("ROWTIME > NOW() - INTERVAL '1' MINUTE AND qty = 1", Some(NOW - MINUTE + 1), None),
        ("ROWTIME >= UNIX_TIMESTAMP() - 5 AND 7 < ROWTIME", Some(NOW - 5), None),
        ("ROWTIME BETWEEN 5 AND DATE '1970-01-02' AND ROWTIME < '1971'", Some(5), Some(1440 * MINUTE)),
        ("FROM_UNIXTIME(moves.ROWTIME) < TIMESTAMP '1970-01-01 00:01'", None, Some(MINUTE - 1)),
        ("ROWTIME > 5 OR qty = 1", None, None),
        ("ROWTIME > qty AND ROWTIME NOT BETWEEN 1 AND 2", None, None),
    ] {
        let query = planned(&format!("SELECT COUNT(*) FROM moves WHERE {condition};")).unwrap();
        assert_eq!(query.times, TimeRange { first, last }, "{condition}");
    }
}

#[test]
fn refusals_name_their_cause() {
    for (text, cause) in [
        ("SELECT qty FROM moves ORDER BY 2;", "2 is not a position in the SELECT list"),
        ("SELECT DISTINCT qty FROM moves ORDER BY shop;", "must appear in the SELECT list"),
        ("SELECT shop, COUNT(*) FROM moves;", "SHOP is neither in GROUP BY nor in an aggregate function"),
        ("SELECT COUNT(*) FROM moves WHERE ROWTIME < 'last Tuesday';", "'last Tuesday' is not a time"),
        ("SELECT LATEST_BY_OFFSET(qty) FROM stock;", "LATEST_BY_OFFSET can only be used on streams"),
        ("SELECT DATE_TRUNC('fortnight', ROWTIME) FROM stock;", "'fortnight' is not one of second, minute"),
        ("SELECT qty + INTERVAL '1 day' FROM stock;", "an INTERVAL needs a TIMESTAMP"),
        ("SELECT UPPER(DISTINCT shop) FROM stock;", "DISTINCT can only be used in an aggregate function"),
    ] {
        let message = planned(text).unwrap_err().message;
        assert!(message.contains(cause), "{text}: {message}");
    }
}

#[test]
fn spellings_of_postgresql() {
    for (expression, expected) in [
        ("(DATE '2026-01-31' + INTERVAL '1 month 1 hour')::text", json!("2026-02-28T01:00:00.000")),
        ("DATE_TRUNC('quarter', DATE '2026-12-22')::date::text", json!("2026-10-01")),
        (
            "DATE_TRUNC('hour', TIMESTAMP '2026-12-22 10:10', 'Asia/Kolkata')::text",
            json!("2026-12-22T09:30:00.000"),
        ),
        ("EXTRACT(WEEK FROM DATE '2027-01-01')", json!(53)),
        (r#"'{"a":[1,{"b":"x"}]}'->'a'->1->>'b'"#, json!("x")),
        (r#"'{"a":"x"}'->'a'"#, json!("\"x\"")),
        (r#"'{"a":null}'->>'a'"#, json!(null)),
        ("(STRUCT(a := ARRAY[4, 5])->'a'->>0)::int", json!(4)),
    ] {
        check(&format!("SELECT DISTINCT {expression} FROM moves;"), |_| vec![json!([expected])]);
    }
}

#[test]
fn value_past_the_limit_fails_a_pull_query() {
    let length = "LEN(REPLACE(LPAD('', 60000, 'x'), 'x', LPAD('', 60000, 'y')))";
    for text in [
        format!("SELECT COUNT({length}) FROM moves;"),
        format!("SELECT COUNT(*) FROM moves WHERE {length} > 0;"),
    ] {
        let random = &mut Random(0);
        let error = read(&planned(&text).unwrap(), &moves(random), |_| true, random).unwrap_err();
        assert_eq!(error.to_string(), format!("REPLACE fails: {}", ottla_sql::size::TOO_LARGE));
    }
}
