//! The Iceberg sink, with Apache's own catalog code. A program in `python/iceberg` runs the node, since it kills that in the midst of
//! commits, and reports its checks. PyIceberg, DuckDB and Apache's library say what the tables hold.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use ottla_rival::files::{renew, see};
use ottla_rival::{Bucket, Product, Server, fetch_jars, ports};
use serde_json::Value;

use super::Scenario;
use super::connectors::neighbouring_ports;
use super::tiered::Seaweed;
use crate::clients;
use crate::process::follow;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "iceberg",
    about: "topics to Iceberg's tables through kill -9, with Apache's catalog, read by PyIceberg and DuckDB",
    is_of_our_tools: true,
    run,
};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/iceberg");
const CATALOG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/java/iceberg");

/// How long the program may run.
const PATIENCE: Duration = Duration::from_secs(3600);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // The node is Ottla's in any case.
        return Ok(());
    }
    let (work, dir) = (bed.work().join("iceberg"), bed.work().join("nodes/iceberg"));
    std::fs::create_dir_all(&work)?;
    renew(&dir)?;
    let python =
        clients::virtual_environment(&work.join("venv"), &Path::new(PROGRAMS).join("requirements.txt"), &[])?;

    let [catalog_port, front_port, connect_port, worker_port] = ports::free()?;
    let mut catalog = start_catalog(bed, catalog_port, &dir)?;
    let store = (!bed.quick).then(|| Seaweed::start(bed, "iceberg")).transpose()?;

    let mut program = Command::new(python);
    program.arg(Path::new(PROGRAMS).join("main.py"));
    program.env("OTTLA", &bed.pair.ottla).env("WORK", &dir).env("DATA_HOME", work.join("data-home"));
    program.env(
        "PORTS",
        format!("{catalog_port} {front_port} {} {connect_port} {worker_port}", neighbouring_ports()?),
    );
    program.env("SEED", bed.seed.unwrap_or(1).to_string()).env("QUICK", bed.pick("0", "1"));
    program.env("AWS_EC2_METADATA_DISABLED", "true").envs(bed.only.iter().map(|only| ("ONLY", only)));
    if let Some(store) = &store {
        let words = [&*store.bucket().endpoint(), Bucket::NAME, Bucket::KEY_ID, Bucket::SECRET].join(" ");
        let connector = work.join("iceberg-connector");
        fetch_jars(&Path::new(CATALOG).join("connector/pom.xml"), &connector)?;
        clients::java_connector(&bed.pair.ottla, &work.join("data-home"), connector)?;
        program.env("BUCKET", words);
    }
    report_checks(report, &program, bed.pick(PATIENCE, PATIENCE / 6), &dir.join("program.log"))?;
    ensure!(catalog.is_running()?, "the catalog has ended, {}", see(&dir.join("catalog.log")));
    Ok(())
}

/// Runs a program that prints a line of JSON for each of its checks.
pub(super) fn report_checks(
    report: &mut Report,
    program: &Command,
    patience: Duration,
    log: &Path,
) -> anyhow::Result<()> {
    let followed = follow(program, patience, log)?;
    for line in followed.lines {
        let line = line?;
        let result: Value =
            serde_json::from_str(&line).with_context(|| format!("the program has printed {line}"))?;
        let took = Duration::from_secs_f64(result["seconds"].as_f64().unwrap_or_default());
        let outcome = result["failure"].as_str().map_or(Ok(()), |failure| Err(anyhow!("{failure}")));
        report.test(result["check"].as_str().unwrap_or_default(), took, None, outcome);
    }
    followed.process.finish().with_context(|| see(log))
}

/// The directory with the catalog's jars. Two threads must not be the first to call it.
pub(super) fn catalog_jars(bed: &TestBed) -> anyhow::Result<PathBuf> {
    let jars = bed.work().join("iceberg/jars");
    fetch_jars(&Path::new(CATALOG).join("pom.xml"), &jars)?;
    Ok(jars)
}

/// Starts Apache's catalog, with its tables and its log in `dir`.
pub(super) fn start_catalog(bed: &TestBed, port: u16, dir: &Path) -> anyhow::Result<Server> {
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp"])
        .arg(catalog_jars(bed)?.join("*"));
    java.arg(Path::new(CATALOG).join("Catalog.java")).arg(port.to_string());
    java.arg(std::path::absolute(dir.join("warehouse"))?);
    Server::start(java, port, &dir.join("catalog.log"))
}
