//! What is special to the copies in one warehouse.

use anyhow::{bail, ensure};
use ottla_rival::process::until_within;

use super::ends::Copy;
use super::{NAME, PATIENCE, Pipeline};

/// Runs statements as a user of the warehouse, and returns their output.
fn query(pipeline: &Pipeline<'_>, sql: &str) -> anyhow::Result<String> {
    let Copy::Warehouse(_, engine) = &pipeline.copy else { bail!("the copy is in no warehouse") };
    Ok(engine.clickhouse(sql)?.trim().to_owned())
}

/// In ClickHouse, a plain `numeric` is a decimal until a value has too many digits.
pub(super) fn sum_numeric(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[
        "create table orders (id int primary key, amount numeric, fee numeric, rate float8)",
        "insert into orders values (1, 9.50, 1, 2.53), (2, 10.25, 2, 36.74343), (3, null, -0.5, null)",
    ])?;
    pipeline.create()?;
    pipeline.await_equal(&["orders"])?;

    let found = query(pipeline, "select sum(amount), max(amount) from p_public_orders final")?;
    ensure!(found == "19.75\t10.25", "{found}");
    pipeline.ottla(&["pipeline", "verify", NAME])?.ok()?;

    let long = format!("0.{}", "1".repeat(39));
    pipeline.source.run(&[format!("insert into orders values (4, {long}, 1, 1)")])?;
    pipeline.await_equal(&["orders"])?;
    until_within(PATIENCE, || {
        Ok(pipeline.status()?.contains("amount of p_public_orders is changed to text"))
    })?;

    let found = query(pipeline, "select amount, toTypeName(fee) from p_public_orders final where id = 4")?;
    ensure!(found == format!("{long}\tNullable(Decimal(76, 30))"), "{found}");
    pipeline.ottla(&["pipeline", "verify", NAME])?.ok().map(drop)
}

/// In Redshift, a new snapshot with other columns shows nobody more rows than before.
pub(super) fn keep_policies(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&[
        "create table orders (id int primary key, tenant int, n int, note text)",
        "insert into orders values (1, 1, 1, 'a'), (2, 2, 2, 'b')",
        // With a second table, the task keeps running while the first one waits.
        "create table people (id int primary key); insert into people values (1)",
    ])?;
    pipeline.create()?;
    pipeline.await_equal(&["orders", "people"])?;
    query(
        pipeline,
        "create role analyst; create user guest; grant select on p_public_orders to analyst; \
         alter table p_public_orders enable row level security; create policy own on p_public_orders using (tenant = 1); \
         alter default privileges grant select on tables to analyst, guest, public",
    )?;
    let check_access = || -> anyhow::Result<()> {
        let found = query(
            pipeline,
            "set role analyst; select id, has_table_privilege('guest', 'p_public_orders', 'select') from p_public_orders",
        )?;
        ensure!(found == "1\tFalse", "the permissions or the policy are lost: {found}");
        Ok(())
    };

    pipeline.source.run(&[
        "alter table orders alter n type text, drop note, add extra int default 5",
        "insert into orders values (3, 2, 'c')",
    ])?;
    pipeline.await_equal(&["orders"])?;
    check_access()?;

    pipeline
        .source
        .run(&["alter table orders alter tenant type text", "insert into orders values (4, 'x')"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("row-level security policy")))?;
    check_access()?;
    let readers = query(
        pipeline,
        "select rolname from pg_roles where rolname in ('analyst', 'guest') \
         and has_table_privilege(oid, 'p_public_orders__ottla_new', 'select')",
    )?;
    ensure!(readers.is_empty(), "the fresh table is open to {readers}");

    query(pipeline, "drop policy own on p_public_orders")?;
    pipeline.await_equal(&["orders"])
}
