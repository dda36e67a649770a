//! Kills the node during compaction again and again. Each key must keep its last value, and old values must disappear.

use std::thread;
use std::time::Duration;

use anyhow::ensure;

use super::Scenario;
use crate::load::Load;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "compaction",
    about: "kill -9 while a compacted topic under load is cleaned, and a restart, over and over",
    is_of_our_tools: false,
    run,
};

const TOPIC: &str = "compaction";

/// The minimum of acknowledged records, so that the cleaner must have worked: the active segment is never compacted,
/// and holds a thousand records.
const RECORDS: u64 = 8000;

/// The time limit of all rounds.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// How long the cleaner pauses between two checks for dirty logs.
const BACKOFF: &str = "log.cleaner.backoff.ms=20";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut node = bed.fresh("compaction")?;
    report.check("the cleaner checks for dirty logs more often", || {
        let mut configs = bed.tool(bed.subject, "configs")?;
        configs.args(["--bootstrap-server", &node.bootstrap(), "--alter", "--entity-type", "brokers"]);
        configs.args(["--entity-default", "--add-config", BACKOFF]);
        execute_ok(configs, "").map(drop)
    });
    let (acknowledged, stop) = (node.dir().join("acknowledged"), node.dir().join("stop"));
    let mut load = bed.java("Compaction");
    load.arg("load").arg(node.bootstrap()).arg(TOPIC).arg(&acknowledged).arg(&stop);
    let rounds = bed.rounds(100, 4);
    report.check(&format!("{rounds} rounds under load"), || {
        let mut load = Load::start(&load, TIMEOUT, &stop, &node.dir().join("load.log"))?;
        for round in 0..rounds {
            // After about half a segment, at a different moment in each round.
            load.makes_progress(200)?;
            thread::sleep(Duration::from_millis(round * 13 % 90));
            node.kill()?;
            node.start()?;
        }
        load.makes_progress(200)?;
        load.reaches(RECORDS)?;
        load.stop()
    });
    report.check("the last acknowledged value of each key is there, at its offset", || {
        let mut verify = bed.java("Compaction");
        verify.arg("verify").arg(node.bootstrap()).arg(TOPIC).arg(&acknowledged);
        let said = execute_ok(verify, "")?.stdout;
        ensure!(said.contains("records left"), "nothing was verified: {said}");
        eprintln!("      {}", said.trim());
        Ok(())
    });
    Ok(())
}
