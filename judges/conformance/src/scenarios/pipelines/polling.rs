//! Tables whose changes PostgreSQL's log does not send.

use anyhow::ensure;
use ottla_rival::process::until_within;

use super::{AVRO, PATIENCE, Pipeline};

pub(super) fn run(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let tables = ["visits", "tallies", "outside"];
    pipeline.source.run(&[
        "create unlogged table visits (id int primary key, n int); insert into visits values (1, 1), (2, 2)",
        "create unlogged table tallies (n int); insert into tallies values (1), (1)",
        "create table outside (id int primary key, n int); insert into outside values (1, 1), (2, 2)",
        "create table inside (id int primary key); create publication chosen for table inside",
    ])?;
    pipeline.options.extend([
        AVRO,
        "--tables=visits,tallies,outside,inside",
        "source.publication.name=chosen",
        "source.ottla.snapshot.poll.max.bytes=200000",
    ]);
    pipeline.create()?;
    pipeline.await_equal(&tables)?;
    pipeline.check_no_snapshot()?;

    pipeline.source.run(&["delete from visits where id = 1; truncate tallies; update outside set n = 7"])?;
    pipeline.await_equal(&tables)?;

    pipeline.node.kill()?;
    pipeline.source.run(&["alter table visits add m int default 3; insert into tallies values (5), (5)"])?;
    pipeline.node.start_again()?;
    pipeline.await_equal(&tables)?;

    pipeline.source.run(&["delete from outside where id = 1; alter publication chosen add table outside"])?;
    pipeline.await_equal(&tables)?;

    pipeline.source.run(&["insert into visits select n from generate_series(10, 20000) n"])?;
    until_within(PATIENCE, || {
        Ok(pipeline.status()?.contains("public.visits gets no snapshot after its changes"))
    })?;

    let status = pipeline.status()?;
    ensure!(
        status.contains("public.tallies is unlogged") && !status.contains("outside is not in"),
        "{status}"
    );
    Ok(())
}

/// An administrator's publication keeps a table in the database, unless the pipeline names it.
pub(super) fn withhold(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline
        .source
        .run(&["create table inside (id int primary key); create publication chosen for table inside"])?;
    pipeline.options.extend([AVRO, "source.publication.name=chosen"]);
    pipeline.create()?;

    pipeline.source.run(&["create table secrets (id int primary key); insert into secrets values (1)"])?;
    until_within(PATIENCE, || Ok(pipeline.status()?.contains("secrets is not in")))?;

    // A snapshot that the same look at the catalogue had requested would pass these changes.
    for id in 1..=5 {
        pipeline.source.run(&[format!("insert into inside values ({id})")])?;
        pipeline.await_equal(&["inside"])?;
    }

    let copies = pipeline.copy.tables(&[pipeline.copy_name("secrets")])?;
    ensure!(copies.values().all(Vec::is_empty), "{copies:?}");
    Ok(())
}
