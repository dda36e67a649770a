//! Values that the log lacks, or for which Debezium's format has no place.

use anyhow::ensure;
use ottla_rival::process::until_within;

use super::ends::Product;
use super::{AVRO, NAME, PATIENCE, Pipeline};

pub(super) fn generate(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let tables = ["lines", "notes", "spans"];
    pipeline.source.run(&[
        "create table lines (id int primary key, total numeric(9,1) generated always as (price * n) stored, price numeric(9,2), n int, \
         body text, size int generated always as (length(body)) stored); alter table lines alter body set storage external",
        "insert into lines (id, price, n, body) values (1, 1.25, 3, repeat('x', 9000)), (2, null, 1, 'it''s')",
        "create table notes (word text, loud text generated always as (upper(word) || '!') stored); insert into notes values ('a'), ('a')",
        "create table spans (id int primary key, span interval); insert into spans values (1, '1 year 2 months -3 days 26:00:01.000001')",
    ])?;
    pipeline.options.push(AVRO);
    pipeline.create()?;
    pipeline.await_equal(&tables)?;

    pipeline.source.run(&[
        "update lines set n = 5 where id = 1; delete from lines where id = 2",
        r"insert into lines (id, price, n, body) select n, n / 7.0, n, 'a\''' || n from generate_series(10, 5000) n",
        "update notes set word = 'b' where ctid = (select min(ctid) from notes); insert into notes values (null)",
        "delete from notes where word = 'a'",
        "insert into spans values (2, '-1 month -0.5 seconds')",
    ])?;
    pipeline.await_equal(&tables)?;
    pipeline.ottla(&["pipeline", "verify", NAME])?.ok()?;
    pipeline.check_no_snapshot()?;

    // The connector is a superuser here, and must not run a function of another role.
    pipeline.source.run(&[
        "create role app; grant create on schema public to app; set role app; \
         create function own(n int) returns int immutable language sql as 'select n'; \
         create type mood as enum ('ok'); create table guarded (id int primary key, e mood, \
         m int generated always as (own(id)) stored, cast_of_owner bool generated always as (e = 'ok') stored); reset role",
    ])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("public.guarded (m, cast_of_owner): ")))?;

    // A function finds another one only by a path, which must be its own.
    pipeline.source.run(&[
        "create function inner_part(t text) returns text immutable language sql as 'select lower(t)'; \
         create function slug(t text) returns text immutable language plpgsql as 'begin return inner_part(t); end'; \
         create table pages (t text primary key, s text generated always as (slug(t)) stored); insert into pages values ('A')",
    ])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("public.pages (s): ")))?;
    pipeline.source.run(&["alter function slug set search_path = public; insert into pages values ('B')"])?;
    pipeline.await_equal(&["pages"])
}

pub(super) fn keep_originals(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let (columns, values) = match pipeline.source.product {
        Product::Postgres => (
            "a numeric(9,2) not null, b numeric, c int[], d date[], e varbit(9), f polygon, g path, h box, i timetz",
            "'NaN', '-Infinity', '{{1,2},{3,NULL}}', '[0:1]={2026-01-01,2026-01-02}', B'0010', \
             '((0,0),(1,0),(1,1))', '[(0,0),(1,2)]', '(1,1),(0,0)', '01:02:03.5+05:30'",
        ),
        _ => (
            "a date not null, b datetime, c timestamp null, d date, e date not null, f datetime(3)",
            "'0000-00-00', '0000-00-00', '0000-00-00', '2024-00-00', '2024-00-31', '1890-05-00 12:30:00.5'",
        ),
    };
    let insert = |id| format!("insert into odd values ({id}, {values})");
    pipeline.source.run(&[format!("create table odd (id int primary key, {columns})"), insert(1)])?;
    pipeline.create()?;
    pipeline.await_equal(&["odd"])?;

    pipeline.source.run(&[insert(2), "update odd set id = 3 where id = 1".to_owned()])?;
    pipeline.await_equal(&["odd"])?;
    pipeline.ottla(&["pipeline", "verify", NAME])?.ok()?;

    let status = pipeline.status()?;
    ensure!(
        status.contains("odd.a has values that events cannot hold"),
        "other consumers get no warning: {status}"
    );
    Ok(())
}
