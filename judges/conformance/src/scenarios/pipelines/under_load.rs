//! The first snapshot of ten million rows under pgbench, with migrations and a kill.

use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::process::{execute, until_within};
use ottla_rival::usage::memory_kib;

use super::{AVRO, NAME, Pipeline};

const ROWS: u64 = 10_000_000;
const PATIENCE: Duration = Duration::from_secs(1500);

/// Two chunks that are sent, two that are read ahead, and the records of an open transaction.
const REPEATED_ROWS_MAX: u64 = 100_000;

/// It needs an exclusive lock, and fails if the snapshot holds the table for longer than a chunk may take.
const MIGRATION: &str = "set lock_timeout = '5s'; alter table pgbench_accounts alter abalance drop default";

struct Load(Child);

impl Drop for Load {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

fn number(text: &str) -> anyhow::Result<u64> {
    text.lines().last().and_then(|line| line.parse().ok()).with_context(|| format!("{text} is no number"))
}

pub(super) fn run(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    let pgbench = |options: &[&str]| {
        let mut command = Command::new("pgbench");
        command.args(options).arg(&pipeline.source.address);
        command
    };
    execute(
        pgbench(&["--initialize", "--quiet", "--init-steps=dtGvp", &format!("--scale={}", ROWS / 100_000)]),
        "",
        PATIENCE,
    )?
    .ok()?;
    let load = Load(
        pgbench(&["--no-vacuum", "--client=2", "--rate=100", "--time=3000"]).stdout(Stdio::null()).spawn()?,
    );
    pipeline.options.push(AVRO);
    pipeline.create()?;

    let start = Instant::now();
    let mut longest = Duration::ZERO;
    let mut peaks = Vec::new();
    for rows in [ROWS / 10, ROWS * 9 / 10] {
        let mut peak = 0;
        until_within(PATIENCE, || {
            sleep(Duration::from_secs(1));
            let migration = Instant::now();
            pipeline.source.run(&[MIGRATION])?;
            longest = longest.max(migration.elapsed());
            peak = peak.max(memory_kib(pipeline.node.pid()?, "RssAnon")? >> 10);
            Ok(rows_read(pipeline)? >= rows)
        })?;
        peaks.push(peak);
    }
    ensure!(pipeline.status()?.contains("gets its first snapshot"), "the snapshot has ended before the kill");
    pipeline.crash()?;

    until_within(PATIENCE, || Ok(rows_read(pipeline)? >= ROWS))?;
    drop(load);
    until_within(PATIENCE, || Ok(pipeline.await_calm().is_ok()))?;
    let repeated = rows_read(pipeline)? - ROWS;
    eprintln!(
        "      {:.0?}; longest migration {longest:.1?}; {repeated} more records; peaks {peaks:?} MiB",
        start.elapsed()
    );
    ensure!(
        repeated < REPEATED_ROWS_MAX && peaks[1] < peaks[0] * 3 / 2,
        "{repeated} more records, peaks {peaks:?} MiB"
    );

    let sums = "select count(*), sum(aid::numeric * abalance) from";
    let of_source = pipeline.source.run(&[format!("{sums} pgbench_accounts")])?;
    let of_copy = pipeline.in_copy(&format!("{sums} p_public_pgbench_accounts"))?;
    ensure!(of_source.lines().last() == Some(&of_copy), "the source has {of_source}, and the copy {of_copy}");
    pipeline.ottla(&["pipeline", "verify", NAME, "pgbench_history", "pgbench_tellers"])?.ok().map(drop)
}

/// The records of the large table without its changes. Aborted records and markers count, too.
fn rows_read(pipeline: &Pipeline<'_>) -> anyhow::Result<u64> {
    let mut offsets = Command::new(&pipeline.bed.pair.ottla);
    offsets.args([
        "get-offsets",
        "--topic",
        "p.public.pgbench_accounts",
        "--bootstrap-server",
        &pipeline.node.bootstrap(),
    ]);
    let end =
        number(execute(offsets, "", PATIENCE)?.stdout.rsplit(':').next().unwrap_or_default()).unwrap_or(0);
    Ok(end.saturating_sub(number(&pipeline.source.run(&["select count(*) from pgbench_history"])?)?))
}
