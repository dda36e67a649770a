//! Upgrades: today's node goes on with the directory of each released commit, and serves that commit's tools.

use std::time::Duration;

use ottla_rival::files::renew;
use ottla_rival::{Product, ports};

use super::Scenario;
use super::connectors::neighbouring_ports;
use crate::process::execute;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "releases",
    about: "data and tools of each released commit on today's node, after a stop and after kill -9",
    is_of_our_tools: true,
    run,
};

/// The released commits, oldest first.
const COMMITS: [&str; 4] = ["f375952", "0e20521e", "9ccdbc39", "4a38489d"];

/// The time limit of one upgrade.
const TIMEOUT: Duration = Duration::from_secs(900);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        report.not_run("it upgrades Ottla's nodes");
        return Ok(());
    }
    for (number, commit) in (1..).zip(COMMITS) {
        for signal in ["SIGTERM", "SIGKILL"] {
            let name = format!("{commit}-{signal}");
            if !bed.selects(&name) {
                continue;
            }
            let (old, dir) = (bed.former(commit)?, bed.work().join(&name));
            report.check(&name, || {
                renew(&dir)?;
                let ports =
                    [neighbouring_ports()?, neighbouring_ports()?].into_iter().chain(ports::free::<10>()?);
                let mut upgrade = bed.python("releases");
                upgrade.arg(number.to_string()).args([&old, &bed.pair.ottla]).arg(signal).arg(&dir);
                upgrade.args(ports.map(|port| port.to_string()));
                execute(upgrade, "", TIMEOUT)?.ok().map(drop)
            });
        }
    }
    Ok(())
}
