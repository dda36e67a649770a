//! Orders in JSON that follow from their ids, and the right answers to the questions about them.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Timestamp};

use crate::connection::Connection;

pub(super) const TOPIC: &str = "orders";
pub(super) const PARTITIONS: i32 = 12;

/// Orders in a batch.
const BATCH: u64 = 1000;

const CUSTOMERS: u64 = 10_000;
const COUNTRIES: [&str; 5] = ["DE", "FR", "US", "JP", "BR"];
const STATES: [&str; 3] = ["open", "paid", "shipped"];

/// A statement, and what `psql` must print for it.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) statement: String,
    pub(super) answer: String,
}

/// Produces the orders with these ids, each batch to the next partition. Returns the bytes of their values.
pub(super) fn produce(connection: &mut Connection, ids: Range<u64>) -> anyhow::Result<usize> {
    let timestamp = Timestamp(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as i64);
    let mut bytes = 0;
    for (first, partition) in ids.clone().step_by(BATCH as usize).zip((0..PARTITIONS).cycle()) {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for id in first..ids.end.min(first + BATCH) {
            let value = json(id);
            bytes += value.len();
            batch.append(&NewRecord { timestamp, key: None, value: Some(value.as_bytes()), headers: &[] })?;
        }
        connection.produce(TOPIC, partition, batch.build(&mut Compressor::new())?.into())?;
    }
    Ok(bytes)
}

/// The ten best customers of the first `count` orders.
pub(super) fn best_customers(count: u64) -> Question {
    let mut customers: Vec<(u64, u64, u64)> = (0..CUSTOMERS).map(|customer| (customer, 0, 0)).collect();
    for id in 0..count {
        let (_, orders, sum) = &mut customers[customer(id) as usize];
        *orders += 1;
        *sum += cents(id);
    }
    customers.retain(|(_, orders, _)| *orders > 0);
    customers.sort_by_key(|(customer, _, sum)| (Reverse(*sum), *customer));
    let rows =
        customers.iter().take(10).map(|(customer, orders, sum)| format!("c-{customer:04}|{orders}|{sum}\n"));
    Question {
        statement: format!(
            "select customer, count(*), sum(cents) from {TOPIC} group by 1 order by 3 desc, 1 limit 10"
        ),
        answer: rows.collect(),
    }
}

/// The last row of a sort. Without a limit, the node has to sort all rows for it.
pub(super) fn full_sort(count: u64) -> Question {
    let last = (0..count).max_by_key(|id| (session(*id), *id)).unwrap_or_default();
    Question {
        statement: format!(
            "select session, id, customer, cents from {TOPIC} order by session, id offset {}",
            count - 1
        ),
        answer: format!("{:016x}|{last}|c-{:04}|{}\n", session(last), customer(last), cents(last)),
    }
}

/// A group for each session.
pub(super) fn many_groups(count: u64) -> Question {
    let sums = (0..count).step_by(2).map(|first| (first..count.min(first + 2)).map(cents).sum::<u64>());
    let groups =
        format!("select session, count(*) as orders, sum(cents) as cents from {TOPIC} group by session");
    Question {
        statement: format!("select count(*), sum(orders), max(cents) from ({groups}) as sessions"),
        answer: format!("{}|{count}|{}\n", count.div_ceil(2), sums.max().unwrap_or_default()),
    }
}

fn json(id: u64) -> String {
    let (customer, session, cents, random) = (customer(id), session(id), cents(id), mixed(id) >> 40);
    let country = COUNTRIES[random as usize % COUNTRIES.len()];
    let status = STATES[random as usize % STATES.len()];
    let (day, hour, minute) = (1 + random % 28, random % 24, random % 59);
    format!(
        r#"{{"id":{id},"session":"{session:016x}","customer":"c-{customer:04}","country":"{country}","status":"{status}","placed":"2026-11-{day:02}T{hour:02}:{minute:02}:00Z","items":{},"cents":{cents}}}"#,
        1 + random % 9
    )
}

fn customer(id: u64) -> u64 {
    mixed(id) % CUSTOMERS
}

fn cents(id: u64) -> u64 {
    (mixed(id) >> 20) % 50_000
}

/// Each session has two orders.
fn session(id: u64) -> u64 {
    mixed(id / 2)
}

/// A number that looks random. No two arguments give the same one.
fn mixed(number: u64) -> u64 {
    let number = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (number ^ (number >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9).rotate_left(29)
}
