//! The parts of streaming SQL's tasks, without a node: records in memory, state on disk.
//!
//! The commits are those of a task that gets 100,000 records a second and commits every 100 ms.

use std::time::Duration;

use anyhow::anyhow;
use ottla_sql_server::testing::{InputRecord, LocalQuery, Times};

use super::scratch_dir::ScratchDir;
use crate::spread::Spread;
use crate::{Bench, Session, allocations};

pub(super) const BENCH: Bench = Bench {
    name: "sql-tasks",
    about: "nanoseconds per record of 150 bytes for each part of a query in SQL",
    run,
};

/// The number of users, who are the keys.
const USERS: u64 = 100_000;

/// The memory for the state: the default of a server.
const MEMORY: u64 = 128 << 20;

const RECORDS_PER_COMMIT: usize = 10_000;

const COLUMNS: &str = "(user VARCHAR KEY, page VARCHAR, member VARCHAR, amount DOUBLE, country VARCHAR, number BIGINT, \
                       agent VARCHAR)";

const QUERIES: [(&str, &str); 6] = [
    ("filter", "CREATE STREAM result AS SELECT * FROM views WHERE number % 10 = 0;"),
    (
        "filter, Avro",
        "CREATE STREAM result WITH (VALUE_FORMAT='JSON') AS SELECT * FROM avro WHERE number % 10 = 0;",
    ),
    (
        "filter, Protobuf",
        "CREATE STREAM result WITH (VALUE_FORMAT='JSON') AS SELECT * FROM protobuf WHERE number % 10 = 0;",
    ),
    (
        "count",
        "CREATE TABLE result AS SELECT user, COUNT(*) AS n FROM views WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY user;",
    ),
    (
        "count, other key",
        "CREATE TABLE result AS SELECT member, COUNT(*) AS n FROM views WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY member;",
    ),
    (
        "join",
        "CREATE STREAM result AS SELECT v.user, page, amount, name FROM views v JOIN users u ON v.user = u.id;",
    ),
];

fn run(session: &Session) -> anyhow::Result<()> {
    println!(
        "{:<18}{:>9}{:>11}{:>9}{:>9}{:>9}{:>24}{:>13}",
        "", "decode", "operators", "reads", "encode", "commit", "sum", "allocations"
    );
    let commits = session.pick(50, 1);
    let records_per_commit = session.pick(RECORDS_PER_COMMIT, 20);
    let records: Vec<Vec<InputRecord>> = (0..session.pick(20, 1))
        .map(|commit| {
            (0..records_per_commit).map(|n| view((commit * records_per_commit + n) as u64)).collect()
        })
        .collect();
    let sources = [("views", "JSON"), ("avro", "AVRO"), ("protobuf", "PROTOBUF")].map(|(name, format)| {
        format!("CREATE STREAM {name} {COLUMNS} WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='{format}');")
    });
    let users = "CREATE TABLE users (id VARCHAR PRIMARY KEY, name VARCHAR, town VARCHAR) \
                 WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');";
    for (name, query) in QUERIES {
        let dir = ScratchDir::new()?;
        let failed = |message: String| anyhow!("{name}: {message}");
        let mut query = LocalQuery::new(&format!("{}{users}{query}", sources.concat()), dir.path(), MEMORY)
            .map_err(failed)?;
        if name == "join" {
            let users: Vec<InputRecord> = (0..session.pick(USERS, 20)).map(user).collect();
            query.process("users", &users).map_err(failed)?;
            query.commit().map_err(failed)?;
        }
        let topic = match name {
            "filter, Avro" => "avro",
            "filter, Protobuf" => "protobuf",
            _ => "views",
        };
        let records: Vec<Vec<InputRecord>> = records
            .iter()
            .map(|records| query.convert(topic, records))
            .collect::<Result<_, _>>()
            .map_err(failed)?;
        let mut counted = Vec::new();
        for commit in 0..commits {
            let records = &records[commit % records.len()];
            query.decode(topic, records).map_err(failed)?;
            let before = allocations::count();
            query.process(topic, records).map_err(failed)?;
            query.commit().map_err(failed)?;
            let measured = (query.times(), allocations::count() - before);
            // The first half fills the state.
            if 2 * commit >= commits - 1 {
                counted.push(measured);
            }
        }
        print(name, &counted, records_per_commit);
    }
    Ok(())
}

/// Prints the median of each part, and the range of their sum.
fn print(name: &str, commits: &[(Times, u64)], records: usize) {
    let parts = |times: &Times| [times.decode, times.operators, times.reads, times.encode, times.commit];
    print!("{name:<18}");
    for (part, width) in [9, 11, 9, 9, 9].into_iter().enumerate() {
        let spread: Spread = commits.iter().map(|(times, _)| nanos(parts(times)[part], records)).collect();
        print!("{:>width$.0}", spread.median().unwrap_or_default());
    }
    let sum: Spread = commits.iter().map(|(times, _)| nanos(parts(times).iter().sum(), records)).collect();
    let allocations: Spread = commits.iter().map(|(_, count)| *count as f64 / records as f64).collect();
    println!("{sum:>24}{:>13.1}", allocations.median().unwrap_or_default());
}

fn nanos(time: Duration, records: usize) -> f64 {
    time.as_nanos() as f64 / records as f64
}

/// Spreads the numbers of records over all users and pages.
const fn scattered(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20
}

fn view(number: u64) -> InputRecord {
    let user = scattered(number) % USERS;
    let value = format!(
        "{{\"page\":\"/products/{:05}\",\"member\":\"m-{user:06}\",\"amount\":{}.{:02},\"country\":\"DE\",\"number\":{number},\
         \"agent\":\"Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox\"}}",
        scattered(number) % 99_991,
        number % 90 + 10,
        number % 100,
    );
    let key = Some(format!("u-{user:06}").into());
    InputRecord { key, value: value.into(), time: 1_700_000_000_000 + number as i64 / 100 }
}

fn user(number: u64) -> InputRecord {
    let value = format!("{{\"name\":\"Name of {number}\",\"town\":\"Ulm\"}}").into();
    InputRecord { key: Some(format!("u-{number:06}").into()), value, time: 1_600_000_000_000 }
}
