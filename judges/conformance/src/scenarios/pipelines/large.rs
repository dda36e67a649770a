//! A table that takes long to copy: through kills, beside a table that must not wait, and with one wrong row.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use ottla_rival::process::until_within;
use ottla_rival::usage::memory_kib;

use super::ends::Copy;
use super::{NAME, Pipeline};

const PATIENCE: Duration = Duration::from_secs(1200);

/// For how long other tables may wait in the full form, which needs an optimised build.
const DELAY_MAX: Duration = Duration::from_secs(2);

impl Pipeline<'_> {
    pub(super) fn in_copy(&self, statement: &str) -> anyhow::Result<String> {
        let Copy::Database(copy) = &self.copy else { bail!("the copy is in no database") };
        Ok(copy.run(&[statement])?.lines().last().unwrap_or_default().to_owned())
    }

    /// Zero if the table or the column is missing.
    fn count(&self, what: &str) -> u64 {
        self.in_copy(&format!("select count({what}) from p_public_large"))
            .ok()
            .and_then(|count| count.parse().ok())
            .unwrap_or_default()
    }

    pub(super) fn crash(&mut self) -> anyhow::Result<()> {
        self.node.kill()?;
        self.node.start_again()
    }

    /// How long a change of the small table takes.
    fn delay(&self, number: u64) -> anyhow::Result<Duration> {
        self.source.run(&[format!("update small set n = {number}")])?;
        let start = Instant::now();
        until_within(PATIENCE, || Ok(self.in_copy("select n from p_public_small")? == number.to_string()))?;
        Ok(start.elapsed())
    }

    /// A materialized view keeps the swap from happening, and a user drops the fresh table. The rights must not grow meanwhile.
    fn drop_blocked_copy(&self, rows: u64) -> anyhow::Result<()> {
        self.in_copy("create role guest; alter default privileges grant select on tables to guest")?;
        self.in_copy("create materialized view seen as select n from p_public_small")?;
        self.source.run(&["alter table small add late int default 1"])?;
        until_within(PATIENCE, || Ok(self.status()?.contains("cannot replace")))?;
        let found = self.ottla(&["pipeline", "verify", NAME, "small"])?.stdout;
        ensure!(found.contains("not compared: the table waits"), "{found}");
        let fresh = self
            .in_copy("select relname from pg_class where relname like '\\_ottla\\_new%' and relkind = 'r'")?;
        self.in_copy(&format!("drop table {fresh}; drop materialized view seen"))?;
        until_within(super::PATIENCE, || Ok(self.in_copy("select late from p_public_small").is_ok()))?;
        ensure!(
            self.in_copy("select has_table_privilege('guest', 'p_public_small', 'select')")? == "f"
                && self.count("*") == rows
        );
        Ok(())
    }

    /// Adds a column, and returns the delays until the copy has it. Readers must see all rows, and all of its values or none.
    fn migrate(&mut self, column: &str, rows: u64, mut crashes: bool) -> anyhow::Result<Vec<Duration>> {
        self.source.run(&[format!("alter table large add {column} int not null default 1")])?;
        let (mut delays, start) = (Vec::new(), Instant::now());
        loop {
            for _ in 0..self.bed.pick(10, 1) {
                delays.push(self.delay(u64::try_from(start.elapsed().as_micros())?)?);
            }
            let (all, new) = (self.count("*"), self.count(column));
            ensure!(
                all == rows && [0, rows].contains(&new),
                "a reader sees {all} rows, and {new} values of {column}"
            );
            if new == rows {
                return Ok(delays);
            }
            if crashes
                && self.in_copy(
                    "select count(*) from pg_class where relname like '\\_ottla\\_new%' and relkind = 'r'",
                )? == "1"
            {
                crashes = false;
                self.crash()?;
            }
            ensure!(start.elapsed() < PATIENCE, "{}", self.status()?);
        }
    }
}

pub(super) fn run(mut pipeline: Pipeline<'_>) -> anyhow::Result<()> {
    let rows: u64 = pipeline.bed.pick(2_000_000, 10_000);
    pipeline.source.run(&[
        "create table large (id int primary key, name text, total numeric(10,2))",
        &format!("insert into large select g, 'customer ' || g, g / 100.0 from generate_series(1, {rows}) g"),
        "create table small (id int primary key, n bigint); insert into small values (1, 0)",
    ])?;
    pipeline.create()?;
    until_within(PATIENCE, || Ok(pipeline.count("*") > 0))?;
    pipeline.crash()?;
    let has_all = || {
        Ok(pipeline.in_copy("select n from p_public_small").is_ok_and(|n| n == "0")
            && pipeline.count("*") == rows)
    };
    until_within(PATIENCE, has_all).context("the first copy")?;
    pipeline.await_calm()?;
    pipeline.migrate("through_kill", rows, true)?;
    if pipeline.bed.quick {
        pipeline.drop_blocked_copy(rows)?;
    }
    if !pipeline.bed.quick {
        pipeline.await_calm()?;
        pipeline.crash()?;
        pipeline.delay(1)?;
        let start = Instant::now();
        let mut delays = pipeline.migrate("measured", rows, false)?;
        delays.sort();
        let (median, longest) = (delays[delays.len() / 2], delays[delays.len() - 1]);
        let peak = memory_kib(pipeline.node.pid()?, "VmHWM")? >> 10;
        eprintln!(
            "      copied anew in {:.0?}; {} other changes took {median:.1?}, at most {longest:.1?}; peak {peak} MiB",
            start.elapsed(),
            delays.len()
        );
        ensure!(longest < DELAY_MAX, "another table has waited for {longest:?}");
    }
    pipeline.in_copy("update p_public_large set total = total + 0.01 where id = 7777")?;
    let start = Instant::now();
    let found = pipeline.ottla(&["pipeline", "verify", NAME, "large", "--mend"])?.ok()?.stdout;
    eprintln!("      verified in {:.0?}", start.elapsed());
    ensure!(found.contains(&format!("differs in 1 of {rows} rows\n  different (7777)\n")), "{found}");
    until_within(PATIENCE, || {
        Ok(pipeline.in_copy("select total from p_public_large where id = 7777")? == "77.77")
    })
    .context("the mended row")
}
