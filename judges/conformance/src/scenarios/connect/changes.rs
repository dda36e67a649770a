//! Debezium copies changed rows of databases to topics while the worker and the node are killed. Each change must
//! arrive exactly once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{ConnectWorker, Database, Kind, Node, ports};
use serde_json::Value;

use super::super::Scenario;
use crate::process::until;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(in super::super) const SCENARIO: Scenario = Scenario {
    name: "changes",
    about: "Debezium for PostgreSQL and MariaDB through kill -9 of worker and node",
    is_of_our_tools: true,
    run,
};

/// The time between two rows, short enough that some are written at every moment of a restart.
const PAUSE: Duration = Duration::from_millis(20);

/// How long rows are written before each kill.
const CALM: Duration = Duration::from_secs(3);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    for source in SOURCES {
        if let Err(error) = follow_changes(bed, report, source) {
            report.check(&format!("{}: to its end", source.connector), || Err(error));
        }
    }
    Ok(())
}

/// A database and its connector.
struct Source {
    kind: Kind,
    connector: &'static str,
    topic: &'static str,
    /// The type of the column that numbers the rows.
    id: &'static str,
    /// Further columns, and the expected form of their values.
    numbers: (&'static str, &'static str),
}

const SOURCES: &[Source] = &[
    Source {
        kind: Kind::Postgres,
        connector: "debezium-postgres",
        topic: "shop.public.orders",
        id: "serial",
        numbers: ("price numeric(10,2) default 1.10", r#""price":1.10"#),
    },
    Source {
        kind: Kind::MariaDb,
        connector: "debezium-mariadb",
        topic: "shop.shop.orders",
        id: "int auto_increment",
        numbers: (
            "price decimal(10,2) default 1.10, large bigint unsigned default 18446744073709551615",
            r#""price":1.10,"large":18446744073709551615"#,
        ),
    },
];

fn follow_changes(bed: &TestBed, report: &mut Report, source: &Source) -> anyhow::Result<()> {
    let Source { kind, connector, topic, id, numbers: (columns, values) } = *source;
    let database = Database::start(kind)?;
    database.run(&format!(
        "create table orders (id {id} primary key, item text, {columns}); insert into orders (item) values ('first');"
    ))?;
    let mut node = bed.fresh(connector)?;
    let mut worker = ConnectWorker::start(&bed.pair, &node, &[connector])?;
    let settings = database.settings();
    let words: Vec<&str> = [connector].into_iter().chain(settings.iter().map(String::as_str)).collect();
    let is_there = report.check(&format!("{connector}: a changed row is in a topic"), || {
        worker.create("shop", &words)?;
        until(|| Ok(ids(&bed.committed(&node, topic)?)? == [1]))
    });
    if !is_there {
        return Ok(());
    }
    report.check(&format!("{connector}: numbers arrive as they are"), || {
        let change = bed.committed(&node, topic)?;
        ensure!(change.contains(values), "{values} is missing in {change}");
        Ok(())
    });
    report.check(&format!("{connector}: each row once, with kill -9 of Java, worker and node"), || {
        let rows = write_through_kills(&database, &mut worker, &mut node)?;
        until(|| Ok(ids(&bed.committed(&node, topic)?)?.len() >= rows))?;
        // A duplicate would arrive with the next row at the latest.
        database.run("insert into orders (item) values ('last');")?;
        until(|| Ok(ids(&bed.committed(&node, topic)?)?.len() > rows))?;
        let found = ids(&bed.committed(&node, topic)?)?;
        let written = database.run("select id from orders order by id;")?;
        let written: Vec<i64> = written.lines().map(str::parse).collect::<Result<_, _>>()?;
        ensure!(found == written, "{} rows came of {}: {found:?}", found.len(), written.len());
        Ok(())
    });
    report.check(&format!("{connector}: a database that does not answer is named"), || {
        let [port] = ports::free()?;
        let said = worker
            .connector(&[&["create", "down"], &words[..], &[&format!("database.port={port}")]].concat())?;
        let remedy = "the database does not answer; see that it runs";
        ensure!(said.status == Some(1) && said.stderr.contains(remedy), "it said {}", said.stderr);
        Ok(())
    });
    Ok(())
}

/// Writes rows while the worker and the node are killed in turn. Returns the number of rows.
fn write_through_kills(
    database: &Database,
    worker: &mut ConnectWorker<'_>,
    node: &mut Node<'_>,
) -> anyhow::Result<usize> {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                database.run("insert into orders (item) values ('more');")?;
                thread::sleep(PAUSE);
            }
            anyhow::Ok(())
        });
        let mut strike = || {
            thread::sleep(CALM);
            worker.kill_java()?;
            thread::sleep(CALM);
            worker.kill()?;
            worker.start_again()?;
            thread::sleep(CALM);
            node.kill()?;
            node.start()?;
            thread::sleep(CALM);
            anyhow::Ok(())
        };
        let struck = strike();
        is_over.store(true, Ordering::Relaxed);
        struck?;
        writer.join().map_err(|_| anyhow::anyhow!("the writer panicked"))?
    })?;
    Ok(database.run("select count(*) from orders;")?.trim().parse()?)
}

/// The ids of the changed rows, in order.
fn ids(changes: &str) -> anyhow::Result<Vec<i64>> {
    let id = |line: &str| {
        let change: Value = serde_json::from_str(line)?;
        change["after"]["id"].as_i64().with_context(|| format!("no row in {line}"))
    };
    changes.lines().filter(|line| !line.is_empty()).map(id).collect()
}
