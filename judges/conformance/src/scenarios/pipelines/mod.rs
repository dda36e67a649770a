//! Pipelines that repair themselves: after the [cases] of a database's life, each copy must become equal without a person, and
//! without a warning that stays. `verify` must agree, and find what differs. [`large`] has a table that takes long to copy.

mod cases;
mod ends;
mod in_place;
mod large;
mod migrations;
mod operations;
mod polling;
mod stores;
mod under_load;
mod values;
mod warehouses;

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::process::{Output, execute, until_within};

use self::cases::Case;
use self::ends::{Copy, Product, Source, Target, difference};
use super::Scenario;
use super::connectors::Node;
use super::copy::NODE_SETTINGS;
use super::copy::warehouses::Warehouse;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "pipelines",
    about: "migrations, swaps and odd tables end in equal copies without a person; verify finds rows that differ",
    is_of_our_tools: true,
    run,
};

const PATIENCE: Duration = Duration::from_secs(90);

const JDBC: Target = Target::Database(Product::Postgres);

const QUICK: [(Product, Target); 2] = [(Product::Postgres, Target::ClickHouse), (Product::MariaDb, JDBC)];

/// A name, a check, its sources and targets, and how many of these run with `--quick`.
type Check = (&'static str, fn(&mut Pipeline<'_>) -> anyhow::Result<()>, &'static [(Product, Target)], usize);

const ENDS: &[(Product, Target)] = &[
    (Product::Postgres, JDBC),
    (Product::MariaDb, Target::Database(Product::MariaDb)),
    (Product::Postgres, Target::ClickHouse),
    (Product::MySql, Target::Iceberg),
];

/// The targets that repeat migrations in place.
const MIGRATING: &[(Product, Target)] = &[
    (Product::Postgres, JDBC),
    (Product::Postgres, Target::ClickHouse),
    (Product::Postgres, Target::Database(Product::MariaDb)),
    (Product::MariaDb, JDBC),
];

/// The targets that make no checksums.
const UNVERIFIED: &[(Product, Target)] = &[
    (Product::Postgres, Target::Redis),
    (Product::Postgres, Target::OpenSearch),
    (Product::Postgres, Target::Mock(Warehouse::Redshift)),
    (Product::Postgres, Target::Mock(Warehouse::BigQuery)),
    (Product::MariaDb, Target::Mock(Warehouse::Snowflake)),
];

const CHECKS: [Check; 24] = [
    ("migrations in place", migrations::run, MIGRATING, 1),
    ("migrations in place during a snapshot", migrations::run_in_snapshot, &[(Product::Postgres, JDBC)], 0),
    ("migrations that need a snapshot", migrations::run_beyond_reach, &[(Product::Postgres, JDBC)], 0),
    ("migrations behind a snapshot", migrations::run_behind, &[ENDS[0], ENDS[1]], 0),
    ("migrations that are undone at once", migrations::run_undone, &[(Product::Postgres, JDBC)], 0),
    ("migrations: a table that returns", migrations::recreate, &[ENDS[0], ENDS[1]], 0),
    ("migrations: a dropped primary key", migrations::drop_key, &[(Product::Postgres, JDBC)], 0),
    (
        "recovery: a commit that waits for a replica",
        operations::commit_behind_replica,
        &[(Product::MySql, JDBC)],
        0,
    ),
    ("values: generated columns", values::generate, &[(Product::Postgres, JDBC)], 0),
    ("values that events cannot hold", values::keep_originals, &[ENDS[0], ENDS[1]], 0),
    ("recovery: a stalled standby", operations::restart_behind_standby, &[(Product::Postgres, JDBC)], 0),
    (
        "recovery: indirect changes",
        in_place::run_indirect,
        &[(Product::MariaDb, Target::Database(Product::MariaDb))],
        0,
    ),
    ("further targets", migrate_without_verify, UNVERIFIED, 0),
    ("recovery: a table that the publication lacks", polling::withhold, &[ENDS[0]], 0),
    ("recovery: tables outside the log", polling::run, &[ENDS[0], ENDS[2]], 0),
    ("recovery: a flushed cache", stores::flush_redis, &[(Product::Postgres, Target::Redis)], 0),
    ("recovery: changes in place", in_place::run, ENDS, 2),
    ("recovery: a lost position", operations::lose_position, ENDS, 1),
    ("recovery: a day of operations", operations::run, &[(Product::Postgres, JDBC)], 1),
    ("recovery: a materialized view", operations::feed_view, &[(Product::Postgres, Target::ClickHouse)], 0),
    ("values: plain numeric", warehouses::sum_numeric, &[(Product::Postgres, Target::ClickHouse)], 0),
    (
        "further targets: policies",
        warehouses::keep_policies,
        &[(Product::Postgres, Target::Mock(Warehouse::Redshift))],
        0,
    ),
    ("Avro", live_in_avro, ENDS, 0),
    ("a snapshot under load", under_load::run, &[(Product::Postgres, JDBC)], 0),
];

const AVRO: &str = "--format=avro";

fn migrate_without_verify(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let mut cases = pipeline.source.cases();
    // Redshift holds no text beyond 65,535 bytes.
    cases.retain(|case| {
        case.0 != "large_row"
            || !matches!(pipeline.copy, Copy::Warehouse(Target::Mock(Warehouse::Redshift), _))
    });
    pipeline.options.push(AVRO);
    pipeline.play(&cases)?;

    // The table has been replaced, and must follow changes as before.
    pipeline.source.run(&["delete from other_key where n = 10", "insert into keyless values (9, 9)"])?;
    pipeline.await_equal(&["other_key", "keyless"])
}

fn live_in_avro(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.options.push(AVRO);
    pipeline.live()
}

/// The name of each pipeline, and so the start of its tables' names.
const NAME: &str = "p";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let sources = [Product::Postgres, Product::MariaDb, Product::MySql, Product::MongoDb];
    let all = sources
        .into_iter()
        .flat_map(|source| [Target::ClickHouse, Target::Iceberg, JDBC].map(|target| (source, target)));
    let all = all.chain([
        (Product::Postgres, Target::Database(Product::MySql)),
        (Product::MariaDb, Target::Database(Product::MariaDb)),
    ]);
    for (source, target) in bed.pick(all.collect::<Vec<_>>(), QUICK.into()) {
        let name = format!("{source:?} to {target:?}");
        if bed.selects(&name) {
            report.check(&name, || Pipeline::start(bed, source, target)?.live());
        }
    }
    for source in [Product::Postgres, Product::MariaDb] {
        let name = format!("empty tables of {source:?}");
        if bed.selects(&name) {
            report.check(&name, || Pipeline::start(bed, source, JDBC)?.start_without_rows());
        }
    }
    for (what, check, ends, quick) in CHECKS {
        for &(source, target) in bed.pick(ends, &ends[..quick]) {
            let name = format!("{what} ({source:?}, {target:?})");
            if bed.selects(&name) {
                report.check(&name, || check(&mut Pipeline::start(bed, source, target)?));
            }
        }
    }
    if bed.selects("a large table") {
        report.check("a large table", || large::run(Pipeline::start(bed, Product::Postgres, JDBC)?));
    }
    Ok(())
}

struct Pipeline<'a> {
    bed: &'a TestBed,
    node: Node<'a>,
    source: Source,
    copy: Copy,
    /// Further words for `ottla pipeline create`.
    options: Vec<&'static str>,
}

impl<'a> Pipeline<'a> {
    fn start(bed: &'a TestBed, product: Product, target: Target) -> anyhow::Result<Self> {
        let name = format!("pipeline-{product:?}-{target:?}").replace(['(', ')'], "");
        let node = Node::start_named(bed, &name, NODE_SETTINGS)?;
        let (source, copy) =
            (Source::start(bed, product, node.dir())?, Copy::start(bed, target, &node.dir().join("copy"))?);
        Ok(Self { bed, node, source, copy, options: Vec::new() })
    }

    fn ottla(&self, words: &[&str]) -> anyhow::Result<Output> {
        let mut ottla = Command::new(&self.bed.pair.ottla);
        ottla.args(words).args(["--bootstrap-server", &self.node.bootstrap()]);
        ottla.args(["--worker", &format!("http://127.0.0.1:{}", self.node.connect_port())]);
        execute(ottla, "", Duration::from_secs(900))
    }

    fn create(&self) -> anyhow::Result<()> {
        let to = self.copy.words()?;
        let words = ["pipeline", "create", NAME, "--from", &self.source.address]
            .into_iter()
            .chain(to.iter().map(String::as_str))
            .chain(self.options.iter().copied());
        self.ottla(&words.collect::<Vec<_>>())?.ok().map(drop)
    }

    fn status(&self) -> anyhow::Result<String> {
        Ok(self.ottla(&["pipeline", "status", NAME])?.ok()?.stdout)
    }

    fn copy_name(&self, table: &str) -> String {
        format!("{NAME}_{}_{table}", if self.source.product == Product::Postgres { "public" } else { "shop" })
    }

    fn await_equal(&self, tables: &[&str]) -> anyhow::Result<()> {
        let mut open = tables
            .iter()
            .map(|table| Ok((self.copy_name(table), self.source.rows(table)?)))
            .collect::<anyhow::Result<Vec<_>>>()?;
        let mut faults = Vec::new();
        let waited = until_within(PATIENCE, || {
            let copies = self.copy.tables(&open.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>())?;
            faults.clear();
            open.retain(|(name, rows)| {
                difference(rows, copies.get(name))
                    .map(|fault| faults.push(format!("{name}: {fault}")))
                    .is_some()
            });
            std::thread::sleep(Duration::from_millis(if open.is_empty() { 0 } else { 500 }));
            Ok(open.is_empty())
        });
        waited.with_context(|| format!("{}\n{}", faults.join("\n"), self.status().unwrap_or_default()))
    }

    fn await_calm(&self) -> anyhow::Result<()> {
        let is_calm = |line: &str| {
            line.ends_with(": RUNNING") || line.ends_with("STATE") || line.ends_with(" 0  follows changes")
                // The copies of tables that are gone stay, which users must know.
                || ["was_", "new_", "old_"].iter().any(|gone| line.split(" was ").next().is_some_and(|table| table.contains(&format!(".{gone}"))))
        };
        let waited = until_within(PATIENCE, || Ok(self.status()?.lines().all(is_calm)));
        waited.with_context(|| self.status().unwrap_or_default())
    }

    /// Fails if any table has got a snapshot after its first one. The offset has each table's use of `ottla.snapshot.anew.per.hour`.
    fn check_no_snapshot(&self) -> anyhow::Result<()> {
        let offsets = self.ottla(&["connector", "offsets", NAME])?.ok()?.stdout.replace('\\', "");
        ensure!(
            offsets.contains("ottla.") && !offsets.contains(r#""used":{""#),
            "a table has got a new snapshot: {offsets}"
        );
        Ok(())
    }

    /// The first record of every topic then begins a snapshot, so the sink has no earlier offset to commit.
    fn start_without_rows(&self) -> anyhow::Result<()> {
        self.source.run(&["create table orders (id int primary key)"])?;
        self.create()?;
        until_within(PATIENCE, || Ok(self.status()?.contains("orders")))?;

        self.source.run(&["insert into orders values (1), (2)"])?;
        self.await_equal(&["orders"])
    }

    /// Returns the names of the tables.
    fn play(&self, cases: &[Case]) -> anyhow::Result<Vec<&'static str>> {
        let filled = |case: &Case, statement: &str| statement.replace('@', case.0);
        self.source.run(&cases.iter().map(|case| filled(case, case.1)).collect::<Vec<_>>())?;
        self.create()?;
        let first = cases.iter().filter(|case| !case.1.is_empty() && !case.1.contains("was_@"));
        self.await_equal(&first.map(|case| case.0).collect::<Vec<_>>()).context("the first copy")?;
        self.source.run(
            &cases.iter().flat_map(|case| case.2.iter().map(|step| filled(case, step))).collect::<Vec<_>>(),
        )?;
        let names: Vec<_> = cases.iter().map(|case| case.0).collect();
        self.await_equal(&names)?;
        self.await_calm()?;
        // A table that was equal early may have been replaced since.
        self.await_equal(&names)?;
        Ok(names)
    }

    fn live(&self) -> anyhow::Result<()> {
        let names = self.play(&self.source.cases())?;
        self.ottla(&[&["pipeline", "verify", NAME], &names[..]].concat())?.ok()?;
        self.verify_finds_rows()?;
        // The topics stay, and lack the changes of that check.
        self.ottla(&["pipeline", "delete", NAME])?.ok()?;
        self.create()?;
        self.await_equal(&["changes"]).context("a second pipeline with the same name")
    }

    fn verify_finds_rows(&self) -> anyhow::Result<()> {
        self.ottla(&["connector", "pause", NAME])?.ok()?;
        until_within(PATIENCE, || Ok(self.status()?.contains("PAUSED")))?;
        self.source.run(&match self.source.product {
            Product::MongoDb => [
                "db.changes.update_one({'_id': 1}, {'$inc': {'n': 1}})",
                "db.changes.delete_one({'_id': 3})",
                "db.changes.insert_one({'_id': 4})",
            ],
            _ => [
                "update changes set name = null where id = 1",
                "delete from changes where id = 3",
                "insert into changes (id) values (4)",
            ],
        })?;
        let found = self.ottla(&["pipeline", "verify", NAME, "changes"])?;
        let expected = "changes: differs in 3 of 2 rows\n  different (1)\n  surplus (3)\n  missing (4)\n";
        ensure!(
            found.status == Some(1) && found.stdout.ends_with(expected),
            "{}{}",
            found.stdout,
            found.stderr
        );
        Ok(())
    }
}
