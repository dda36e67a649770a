//! Kills the node under load again and again. All acknowledged records of an idempotent producer must exist once and in
//! order.

use std::thread;
use std::time::Duration;

use anyhow::ensure;

use super::Scenario;
use crate::load::Load;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "crash",
    about: "kill -9 under load from an idempotent producer, and a restart, over and over",
    is_of_our_tools: false,
    run,
};

const TOPIC: &str = "crash";

const PARTITIONS: &str = "4";

/// The pause between bursts of records. A whole run acknowledges some ten million, whose positions the check keeps in
/// memory.
const PAUSE_MS: &str = "1";

/// The heap size of the check, which keeps the position of every record.
const VERIFY_HEAP_MIB: u32 = 3072;

/// The time limit of all rounds.
const TIMEOUT: Duration = Duration::from_secs(900);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut node = bed.fresh("crash")?;
    let (acknowledged, stop) = (node.dir().join("acknowledged"), node.dir().join("stop"));
    let mut load = bed.java("Crash");
    load.arg("load")
        .arg(node.bootstrap())
        .args([TOPIC, PARTITIONS])
        .arg(&acknowledged)
        .arg(&stop)
        .arg(PAUSE_MS);
    let rounds = bed.rounds(200, 4);
    report.check(&format!("{rounds} rounds under load"), || {
        let mut load = Load::start(&load, TIMEOUT, &stop, &node.dir().join("load.log"))?;
        for round in 0..rounds {
            // After about a thousand acknowledgements, at a different moment in each round: sometimes the producer has
            // just reconnected, sometimes it is at full speed.
            load.makes_progress(1000)?;
            thread::sleep(Duration::from_millis(round * 397 % 2000));
            node.kill()?;
            node.start()?;
        }
        load.makes_progress(1000)?;
        load.stop()
    });
    report.check("every acknowledged record is there, in order, once", || {
        let mut verify = bed.pair.kafka.java(VERIFY_HEAP_MIB);
        verify.args(["Crash", "verify"]).arg(node.bootstrap()).args([TOPIC, PARTITIONS]).arg(&acknowledged);
        let said = execute_ok(verify, "")?.stdout;
        ensure!(said.contains("records"), "nothing was verified: {said}");
        eprintln!("      {}", said.trim());
        Ok(())
    });
    Ok(())
}
