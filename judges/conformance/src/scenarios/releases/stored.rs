//! Upgrades: today's node goes on with the directory of each released commit, and serves that commit's tools.

use std::time::Duration;

use ottla_rival::files::renew;
use ottla_rival::{Database, Kind, Product, ports};

use crate::process::execute;
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::scenarios::connectors::neighbouring_ports;
use crate::test_bed::TestBed;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "releases",
    about: "data and tools of each released commit on today's node, after a stop and after kill -9; a rolling upgrade",
    is_of_our_tools: true,
    run,
};

/// The time limit of one upgrade.
const TIMEOUT: Duration = Duration::from_secs(900);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        report.not_run("it upgrades Ottla's nodes");
        return Ok(());
    }

    let commits = super::commits()?;
    for (number, commit) in (1..).zip(&commits).filter(|(_, commit)| bed.selects(commit)) {
        for signal in ["SIGTERM", "SIGKILL"] {
            report.check(&format!("{commit}-{signal}"), || upgrade_node(bed, number, commit, signal));
        }
    }
    if let Some(commit) = commits.last().filter(|_| bed.selects("rolling")) {
        report.check(&format!("rolling upgrade of three secured nodes from {commit}"), || {
            upgrade_cluster(bed, commit)
        });
    }
    Ok(())
}

fn upgrade_node(bed: &TestBed, number: u32, commit: &str, signal: &str) -> anyhow::Result<()> {
    let old = bed.former(commit)?;
    let dir = bed.work().join("nodes").join(format!("{commit}-{signal}"));
    renew(&dir)?;
    let postgres = Database::start(Kind::Postgres)?;
    let ports = [neighbouring_ports()?, neighbouring_ports()?, postgres.client().port()]
        .into_iter()
        .chain(ports::free::<10>()?);

    let mut upgrade = bed.python("releases");
    upgrade.arg(number.to_string()).args([&old, &bed.pair.ottla]).arg(signal).arg(&dir);
    upgrade.args(ports.map(|port| port.to_string()));
    execute(upgrade, "", TIMEOUT)?.ok().map(drop)
}

fn upgrade_cluster(bed: &TestBed, commit: &str) -> anyhow::Result<()> {
    let old = bed.former(commit)?;
    let dir = bed.work().join("nodes").join("rolling");
    renew(&dir)?;

    let mut upgrade = bed.python("rolling_upgrade");
    upgrade
        .args([&old, &bed.pair.ottla])
        .args(ports::free::<15>()?.map(|port| port.to_string()))
        .current_dir(dir);
    print!("{}", execute(upgrade, "", TIMEOUT)?.ok()?.stdout);
    Ok(())
}
