//! What operators and analysts do to a running pipeline.

use anyhow::{bail, ensure};
use ottla_rival::process::until_within;

use super::ends::{Copy, Product};
use super::{NAME, PATIENCE, Pipeline};

fn table(name: &str) -> String {
    format!(
        "create table {name} (id int primary key, n int, note text); insert into {name} values (1, 1, 'a'), (2, 2, 'b')"
    )
}

pub(super) fn lose_position(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[table("orders"), table("emptied"), table("dropped")])?;
    pipeline.create()?;
    pipeline.await_equal(&["orders", "emptied", "dropped"])?;

    pipeline.node.kill()?;
    pipeline.source.run(&[
        "delete from orders where id = 1",
        "delete from emptied",
        &table("later"),
        "drop table dropped",
    ])?;
    until_within(PATIENCE, || match pipeline.source.product {
        Product::Postgres => Ok(pipeline
            .source
            .run(&["select pg_drop_replication_slot(slot_name) from pg_replication_slots"])
            .is_ok()),
        _ => Ok(!pipeline
            .source
            .run(&["flush binary logs", "purge binary logs before '2037-01-01'", "show binary logs"])?
            .contains(".00000")),
    })?;
    pipeline.node.start_again()?;

    pipeline.await_equal(&["orders", "emptied", "later"])?;

    pipeline.source.run(&["create table dropped (id int primary key); insert into dropped values (99)"])?;
    pipeline.await_equal(&["dropped"])?;
    pipeline.await_calm()
}

pub(super) fn run(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let from = pipeline.source.address.clone();
    pipeline.source.run(&[table("orders"), table("people"), table("pets")])?;
    let refusal = pipeline.ottla(&["pipeline", "check", NAME, "--from", &from, "--to", &from])?.stderr;
    ensure!(refusal.contains("the same database"), "{refusal}");

    pipeline.options.push("--tables=order.*");
    pipeline.create()?;
    pipeline.await_equal(&["orders"])?;

    let refusal = pipeline.ottla(&["pipeline", "update", NAME, "source.database.user=nobody"])?.stderr;
    ensure!(refusal.contains("nothing was changed"), "{refusal}");
    pipeline.source.run(&["create role second superuser login password 'other'"])?;
    let from = from.replace("postgres:secret", "second:other");
    pipeline
        .ottla(&["pipeline", "update", NAME, "--from", &from, "--tables", "order.*,people,pets,poeple"])?
        .ok()?;
    pipeline.await_equal(&["people", "pets"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("public.poeple is in the list of tables")))?;
    pipeline.ottla(&["pipeline", "update", NAME, "--tables", "order.*,people"])?.ok()?;

    pipeline.in_copy("drop table p_public_people")?;
    pipeline.source.run(&["insert into people values (3)"])?;
    migrate_under_views(pipeline)?;
    pipeline.await_equal(&["people"])?;

    pipeline
        .ottla(&["pipeline", "update", NAME, "source.column.mask.with.3.chars=public.people.note"])?
        .ok()?;
    until_within(PATIENCE, || {
        Ok(pipeline.in_copy("select note from p_public_people where id = 1")? == "***")
    })?;

    pipeline.ottla(&["connector", "stop", NAME])?.ok()?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("STOPPED")))?;
    pipeline.source.run(&[
        &*table("order_lines"),
        // It would reveal the masked column.
        "alter table people add twice text generated always as (note || note) stored",
    ])?;
    let found = pipeline.ottla(&["pipeline", "verify", NAME])?.stdout;
    ensure!(
        found.contains("order_lines: differs: the table has not arrived")
            && found.contains("people.twice is not copied")
            && !found.contains("pets"),
        "{found}"
    );
    Ok(())
}

/// The views keep their permissions, and gain none.
fn migrate_under_views(pipeline: &Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.in_copy(
        "create role analyst; create role guest; create view report as select * from p_public_orders; \
         create view summary as select max(n) from report; grant select on summary to analyst; \
         alter default privileges grant select on tables to guest",
    )?;
    pipeline.source.run(&[
        "alter table orders alter n type bigint, drop note",
        "insert into orders values (3, 5000000000)",
    ])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("It stays for a view")))?;
    pipeline.await_equal(&["orders"])?;

    let found = pipeline.in_copy(
        "set role analyst; select max, has_table_privilege('guest', 'report', 'select') from summary",
    )?;
    ensure!(found == "5000000000\tf", "{found}");

    pipeline.in_copy("create view visible as select id from report where n is null")?;
    pipeline.source.run(&["alter table orders rename n to m"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("change or drop that view")))?;
    ensure!(pipeline.in_copy("select count(*) from visible")? == "0", "a view shows rows that it hid");
    pipeline.in_copy("drop view report cascade")?;
    pipeline.await_equal(&["orders"])?;
    Ok(())
}

/// A commit that waits for a standby is in the log, and later chunks still see its old rows.
pub(super) fn restart_behind_standby(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[
        &*table("orders"),
        &table("marks"),
        "insert into orders select generate_series(3, 2000); analyze",
    ])?;
    pipeline.options.push("source.ottla.snapshot.max.rows.per.second=10");
    pipeline.create()?;
    pipeline.await_equal(&["marks"])?;

    pipeline.source.run(&["create extension dblink", "alter system set synchronous_standby_names = absent", "select pg_reload_conf(), pg_sleep(2)",
"select dblink_connect('c', 'host=127.0.0.1 dbname=shop user=postgres port=' || current_setting('port'))",
"select dblink_send_query('c', 'set synchronous_commit = on; delete from orders where id = 1990; delete from marks')"])?;
    until_within(PATIENCE, || Ok(pipeline.in_copy("select count(*) from p_public_marks")? == "0"))?;
    pipeline.ottla(&["pipeline", "update", NAME, "source.ottla.snapshot.max.rows.per.second="])?.ok()?;

    pipeline.source.run(&[
        "select pg_sleep(8)",
        "alter system reset synchronous_standby_names",
        "select pg_reload_conf()",
    ])?;
    until_within(PATIENCE, || Ok(pipeline.source.rows("marks")?.is_empty()))?;
    pipeline.await_equal(&["orders"])
}

/// The same on MySQL without GTIDs, whose commit waits for a semi-synchronous replica.
pub(super) fn commit_behind_replica(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let rows = Vec::from_iter((3..=200).map(|id| format!("({id})"))).join(", ");
    pipeline.source.run(&[
        &*table("orders"),
        &format!("insert into orders (id) values {rows}; analyze table orders"),
        "set global gtid_mode = on_permissive; set global gtid_mode = off_permissive; set global gtid_mode = off",
        "install plugin rpl_semi_sync_source soname 'semisync_source.so'",
    ])?;
    pipeline.options.push("source.ottla.snapshot.max.rows.per.second=20");
    pipeline.create()?;
    until_within(PATIENCE, || {
        Ok(pipeline.in_copy("select count(*) > 0 from p_shop_orders").is_ok_and(|is| is == "t"))
    })?;

    pipeline.source.run(&[
        "set global rpl_semi_sync_source_timeout = 15000, global rpl_semi_sync_source_enabled = on",
        "delete from orders where id > 150",
    ])?;
    pipeline.await_calm()?;
    pipeline.await_equal(&["orders"])
}

/// ClickHouse's materialized views see only the inserts into the table that they name.
pub(super) fn feed_view(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[&*table("orders"), "insert into orders select generate_series(3, 200)"])?;
    pipeline.options.push("source.ottla.snapshot.max.rows.per.second=20");
    pipeline.create()?;
    pipeline.await_equal(&["orders"])?;
    pipeline.await_calm()?;

    let Copy::Warehouse(_, engine) = &pipeline.copy else { bail!("the copy is in no warehouse") };
    engine.clickhouse(
        "create materialized view seen engine = MergeTree order by id as select id from p_public_orders",
    )?;
    pipeline.ottla(&["connector", "snapshot", NAME, "public.orders"])?.ok()?;
    until_within(PATIENCE, || Ok(engine.clickhouse("exists p_public_orders__ottla_new")?.trim() == "1"))?;
    pipeline.source.run(&["insert into orders values (1000)"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("rebuild the views")))?;
    pipeline.source.run(&["insert into orders values (1001)"])?;
    pipeline.await_equal(&["orders"])?;

    let seen = engine.clickhouse("select id from seen order by id")?;
    ensure!(seen == "1000\n1001\n", "{seen}");
    Ok(())
}
