//! Migrations that copies follow without a new snapshot, and those for which that would be wrong.

use anyhow::ensure;
use ottla_rival::process::until_within;

use super::ends::Product;
use super::{AVRO, NAME, PATIENCE, Pipeline};

const ORDERS: &str = "create table orders (id int primary key, n int, note varchar(9), gone int); \
    insert into orders values (1, 1, 'a', 1), (2, 2, 'b', 2)";

const PARTITIONS: [&str; 3] = [
    "create table days (id int, day date, primary key (id, day)) partition by range (day); \
     create table jan partition of days for values from (minvalue) to ('2026-02-01'); \
     create table feb partition of days for values from ('2026-02-01') to ('2026-03-01'); \
     create table mar partition of days for values from ('2026-03-01') to ('2026-04-01'); \
     insert into days values (1, '2026-01-31'), (2, '2026-02-01'), (3, '2026-02-28'), (4, '2026-03-01')",
    "create table hours (at timestamptz primary key) partition by range (at); \
     create table early partition of hours for values from ('2026-01-01 00:00+00') to ('2026-01-01 01:00+00'); \
     create table late partition of hours default; \
     insert into hours values ('2026-01-01 00:59:59.999999+00'), ('2026-01-01 01:00+00')",
    "create table shards (n int) partition by list (n); create table odd partition of shards for values in (-1, 3, null); \
     create table even partition of shards for values in (2); insert into shards values (-1), (2), (2), (3), (null)",
];

fn start(pipeline: &mut Pipeline<'_>, schema: &[&str], tables: &[&str]) -> anyhow::Result<()> {
    pipeline.source.run(schema)?;
    pipeline.options.push(AVRO);
    pipeline.create()?;
    pipeline.await_equal(tables)?;
    pipeline.await_calm()
}

fn await_columns(pipeline: &Pipeline<'_>, table: &str, absent: &[&str]) -> anyhow::Result<()> {
    let name = pipeline.copy_name(table);
    until_within(PATIENCE, || {
        let tables = pipeline.copy.tables(std::slice::from_ref(&name))?;
        let row = tables.get(&name).and_then(|rows| rows.first());
        Ok(row.is_some_and(|row| absent.iter().all(|column| !row.contains_key(*column))))
    })
}

pub(super) fn run(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let is_postgres = pipeline.source.product == Product::Postgres;
    let (schema, tables) = match is_postgres {
        true => ([&[ORDERS][..], &PARTITIONS].concat(), &["orders", "days", "hours", "shards"][..]),
        false => (vec![ORDERS], &["orders"][..]),
    };
    start(pipeline, &schema, tables)?;

    // No change follows the first rename, and one follows the second at once.
    pipeline.source.run(&["alter table orders rename column note to remark"])?;
    pipeline.await_equal(&["orders"])?;
    pipeline.source.run(&[
        "update orders set n = 7 where id = 1; alter table orders rename column n to amount; insert into orders values (3, 3, 'c', 3)",
    ])?;
    pipeline.await_equal(&["orders"])?;

    pipeline.node.kill()?;
    pipeline.source.run(&[
        "update orders set gone = 9",
        "alter table orders drop column gone",
        "delete from orders where id = 2",
    ])?;
    if is_postgres {
        pipeline.source.run(&[
            "insert into days values (5, '2026-01-01')",
            "drop table jan, early, odd",
            "truncate feb",
        ])?;
    }
    pipeline.node.start_again()?;
    pipeline.await_equal(tables)?;
    await_columns(pipeline, "orders", &["n", "note", "gone"])?;

    pipeline.crash()?;
    pipeline.source.run(&["insert into orders values (4, 4, 'd')"])?;
    pipeline.await_equal(tables)?;
    pipeline.ottla(&[&["pipeline", "verify", NAME], tables].concat())?.ok()?;
    pipeline.check_no_snapshot()
}

/// The task that sees the new table is not the one that saw the end of the old one.
pub(super) fn recreate(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    start(
        pipeline,
        &[ORDERS, "create table marks (id int primary key); insert into marks values (1)"],
        &["orders", "marks"],
    )?;

    pipeline.source.run(&["drop table orders", "insert into marks values (2)"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("orders was dropped")))?;
    pipeline.await_equal(&["marks"])?;
    pipeline.crash()?;

    pipeline.source.run(&["create table orders (id int primary key); insert into orders values (7)"])?;
    pipeline.await_equal(&["orders"])?;

    pipeline.source.run(&["drop table orders", "insert into marks values (3)"])?;
    pipeline.await_equal(&["marks"])?;
    pipeline.node.kill()?;
    pipeline
        .source
        .run(&["create table if not exists orders (id int primary key); insert into orders values (8)"])?;
    pipeline.node.start_again()?;
    pipeline.await_equal(&["orders"])?;
    pipeline.await_calm()
}

/// The snapshot of a table of terabytes must not start again each time that an old partition is dropped.
pub(super) fn run_in_snapshot(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[PARTITIONS[0], "alter table days add note text default 'a'"])?;
    pipeline.source.run(&[
        "insert into days select n, date '2026-01-01' + n % 80 from generate_series(10, 400) n; analyze",
    ])?;
    pipeline.options.extend([AVRO, "source.ottla.snapshot.max.rows.per.second=20"]);
    pipeline.create()?;
    until_within(PATIENCE, || {
        Ok(pipeline.in_copy("select count(*) > 40 from p_public_days").is_ok_and(|is| is == "t"))
    })?;

    pipeline.source.run(&["drop table jan", "alter table days rename note to remark"])?;
    pipeline.await_equal(&["days"])?;
    await_columns(pipeline, "days", &["note"])?;
    pipeline.check_no_snapshot()?;

    // During a later snapshot, the migration is for the table that is being filled.
    pipeline.ottla(&["connector", "snapshot", NAME, "public.days"])?.ok()?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("is being re-snapshotted")))?;
    pipeline.source.run(&["drop table feb", "alter table days drop remark"])?;
    pipeline.await_equal(&["days"])?;
    await_columns(pipeline, "days", &["remark"])?;
    pipeline.await_calm()?;
    pipeline.check_no_snapshot()
}

/// Each of these would leave a wrong copy if it were repeated in place.
pub(super) fn run_beyond_reach(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let tables = ["orders", "swapped", "passing", "days"];
    let schema =
        [ORDERS, &ORDERS.replace("orders", "swapped"), &ORDERS.replace("orders", "passing"), PARTITIONS[0]];
    start(pipeline, &schema, &tables)?;

    pipeline.node.kill()?;
    pipeline.source.run(&[
        "alter table orders rename n to interim; update orders set interim = 5; alter table orders rename interim to m",
        "alter table swapped rename n to x; alter table swapped rename gone to n; alter table swapped rename x to gone",
        "update swapped set n = 8 where id = 1",
        "alter table passing add draft int; update passing set draft = id; alter table passing rename draft to final",
        "truncate feb; insert into days values (9, '2026-02-02')",
    ])?;
    pipeline.node.start_again()?;

    pipeline.await_equal(&tables)?;
    pipeline.await_calm()?;
    pipeline.await_equal(&tables)
}

/// After each of these transactions, the catalog describes the table almost as before.
pub(super) fn run_undone(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let tables = ["orders", "days", "shards", "doubled"];
    let doubled = "create table doubled (id int primary key, twice int generated always as (id * 2) stored); insert into doubled values (1)";
    start(pipeline, &[ORDERS, PARTITIONS[0], PARTITIONS[2], doubled], &tables)?;

    pipeline.source.run(&[
        "begin; alter table orders drop constraint orders_pkey; update orders set id = id + 1; alter table orders add primary key (id); commit",
        "begin; alter table days detach partition feb; delete from feb where id = 2; \
         alter table days attach partition feb for values from ('2026-02-01') to ('2026-03-01'); commit",
        "truncate odd, even",
        "begin; insert into doubled values (2); alter table doubled alter twice drop expression; commit",
    ])?;

    pipeline.await_equal(&tables)?;
    pipeline.await_calm()?;
    pipeline.await_equal(&tables)
}

/// The log is behind the database, so that a snapshot or a look at the catalog is newer than the changes that follow it.
pub(super) fn run_behind(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let is_postgres = pipeline.source.product == Product::Postgres;
    let keyless = "create table keyless (id int, amount int, wide bigint); insert into keyless values (1, 1, 10), (2, 2, 20)";
    let (schema, tables) = match is_postgres {
        true => (vec![keyless, ORDERS, PARTITIONS[0]], &["keyless", "orders", "days"][..]),
        false => (vec![keyless], &["keyless"][..]),
    };
    start(pipeline, &schema, tables)?;

    pipeline.node.kill()?;
    pipeline.source.run(match is_postgres {
        true => &[
            "insert into orders select generate_series(10, 3000)",
            "alter table keyless drop amount; alter table keyless rename wide to amount",
            "create table apr partition of days for values from ('2026-04-01') to ('2026-05-01')",
            "insert into days values (7, '2026-04-02')",
            "drop table jan, apr",
        ][..],
        false => &[
            "alter table keyless add filled int default 7",
            "alter table keyless drop amount",
            "alter table keyless add amount bigint",
            "update keyless set amount = id * 100",
        ],
    })?;
    pipeline.node.start_again()?;

    pipeline.await_equal(tables)?;
    pipeline.await_calm()?;
    pipeline.await_equal(tables)
}

/// PostgreSQL would refuse the application's updates until the connector looks again.
pub(super) fn drop_key(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    start(pipeline, &[ORDERS, &ORDERS.replace("orders", "rekeyed")], &["orders", "rekeyed"])?;

    pipeline.node.kill()?;
    pipeline.source.run(&[
        "alter table orders drop constraint orders_pkey; update orders set n = 5 where id = 1",
        "alter table rekeyed drop constraint rekeyed_pkey; alter table rekeyed add primary key (n)",
    ])?;
    let identity = pipeline.source.run(&["select relreplident from pg_class where relname = 'rekeyed'"])?;
    ensure!(identity.lines().last() == Some("d"), "a table with a key keeps the identity {identity}");
    pipeline.node.start_again()?;
    pipeline.await_equal(&["orders", "rekeyed"])?;

    pipeline.ottla(&["pipeline", "delete", NAME])?.ok()?;
    let left = "select (select count(*) from pg_event_trigger) + (select count(*) from pg_namespace where nspname ~ '^_ottla')";
    let left = pipeline.source.run(&[left])?;
    ensure!(left.lines().last() == Some("0"), "the pipeline has left objects in its source: {left}");
    Ok(())
}
