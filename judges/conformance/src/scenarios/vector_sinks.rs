//! The sinks for pgvector and Qdrant. A program in `python/vectors` runs the node, since it kills that in the midst of a write, and
//! reports its checks. PostgreSQL is real; Qdrant is a mock over the local mode of its own client.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::{Product, ports};

use super::Scenario;
use super::connectors::neighbouring_ports;
use super::iceberg::report_checks;
use crate::clients::{from_conda, virtual_environment};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "vector-sinks",
    about: "topics to pgvector and a mock of Qdrant through kill -9, with the nearest neighbours of numpy",
    is_of_our_tools: true,
    run,
};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/vectors");

/// Debian 12 has no pgvector for the PostgreSQL of the other scenarios.
const POSTGRES: &[&str] = &["postgresql=18", "pgvector=0.8.1"];

/// How long the program may run.
const PATIENCE: Duration = Duration::from_secs(900);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // The node is Ottla's in any case.
        return Ok(());
    }
    let (work, dir) = (bed.work().join("vector-sinks"), bed.work().join("nodes/vector-sinks"));
    std::fs::create_dir_all(&work)?;
    renew(&dir)?;
    let python = virtual_environment(&work.join("venv"), &Path::new(PROGRAMS).join("requirements.txt"), &[])?;
    let postgres = work.join("postgres");
    if !["bin/initdb", "lib/vector.so"].iter().all(|file| postgres.join(file).exists()) {
        from_conda(&postgres, POSTGRES).context("this scenario needs micromamba to fetch pgvector")?;
    }
    let others: [u16; 6] = ports::free()?;
    let ports = format!("{} {}", neighbouring_ports()?, others.map(|port| port.to_string()).join(" "));

    let mut program = Command::new(python);
    program.arg(Path::new(PROGRAMS).join("main.py"));
    program.env("OTTLA", &bed.pair.ottla).env("WORK", &dir).env("POSTGRES", postgres.join("bin"));
    program.env("PORTS", ports).envs(bed.only.iter().map(|only| ("ONLY", only)));
    program.env("SEED", bed.seed.unwrap_or(1).to_string()).env("QUICK", bed.pick("0", "1"));
    report_checks(report, &program, PATIENCE, &dir.join("program.log"))
}
