//! A fourth broker fills up and is drained again under the clients of `failover`, by runs that are killed, cancelled and continued.
//! No record may be lost or doubled, and no throttle may stay, except the user's own.

use std::process::{Child, Stdio};

use anyhow::ensure;
use ottla_rival::process::{until, until_within};
use ottla_rival::{Cluster, Product};

use super::Scenario;
use super::failover::start_clients;
use crate::load::Load;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "balancing",
    about: "ottla balance and drain under load: killed, cancelled, continued, and by the cluster itself",
    is_of_our_tools: true,
    run,
};

const OWN_THROTTLE: &str = "leader.replication.throttled.replicas=0:1";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let few = [("offsets.topic.num.partitions", "4"), ("transaction.state.log.num.partitions", "4")];
    let mut cluster = Cluster::formatted_with(&bed.pair, [bed.subject; 3], "balancing", &few, &[])?;
    cluster.start()?;
    let mut clients = start_clients(bed, &cluster)?;
    cluster
        .tool("topics", &["--create", "--topic", "bulk", "--partitions", "40", "--config", OWN_THROTTLE])?;
    let servers = format!("bootstrap.servers={}", cluster.bootstrap());
    let mut fill = bed.tool(Product::Ottla, "producer-perf-test")?;
    fill.args([
        "--topic",
        "bulk",
        "--num-records",
        "4000",
        "--record-size",
        "10000",
        "--throughput",
        "-1",
        "--producer-props",
        &servers,
    ]);
    ottla_rival::process::execute_ok(fill, "")?;

    report.check("a broker that cannot be spared is not drained", || {
        let refusal =
            cluster.tool("drain", &["3", "--yes"]).err().map(|error| error.to_string()).unwrap_or_default();
        ensure!(refusal.contains("nothing has changed") && refusal.contains("ottla join"), "{refusal}");
        Ok(())
    });
    cluster.add_broker(bed.subject, "balancing", &few)?.start()?;
    until_four_brokers(&cluster)?;
    report.check("balance continues after kill -9, and leaves only the user's throttle", || {
        kill_while_it_moves(bed, &cluster, "balance", &[])?;
        let said = cluster.tool("balance", &["--yes"])?;
        ensure!(said.contains("of an earlier run") && said.ends_with("Done.\n"), "{said}");
        ensure!(replicas_on(&cluster, 4)? >= 24, "{said}");
        has_no_throttle(&cluster)
    });
    report.check("drain --cancel cleans up after kill -9", || {
        kill_while_it_moves(bed, &cluster, "drain", &["4"])?;
        cluster.tool("drain", &["4", "--cancel"])?;
        let list = cluster.tool("reassign-partitions", &["--list"])?;
        ensure!(list.starts_with("No partition reassignments"), "{list}");
        has_no_throttle(&cluster)
    });
    report.check("drain empties a broker, which gets no new topic", || {
        cluster.tool("drain", &["4", "--yes"])?;
        cluster.tool("topics", &["--create", "--topic", "later", "--partitions", "8"])?;
        ensure!(replicas_on(&cluster, 4)? == 0, "broker 4 has replicas");
        has_no_throttle(&cluster)
    });
    // The node looks at its cluster only every few seconds, and once a minute if no broker has come.
    if bed.subject == Product::Ottla && !bed.quick {
        report.check("ottla.balance=auto fills it again", || {
            cluster.tool("drain", &["4", "--cancel"])?;
            let auto = ["--alter", "--entity-type", "brokers", "--entity-default", "--add-config"];
            cluster.tool("configs", &[&auto[..], &["ottla.balance=auto"]].concat())?;
            let patience = std::time::Duration::from_secs(180);
            until_within(patience, || {
                Ok(replicas_on(&cluster, 4)? >= 24 && has_no_throttle(&cluster).is_ok())
            })?;
            cluster.tool("configs", &[&auto[..], &["ottla.balance=off"]].concat()).map(drop)
        });
    }
    report.check("a dead broker is drained and unregistered", || {
        for round in 0..bed.rounds(3_u64, 1) {
            if round > 0 {
                cluster.node(4).start()?;
                until_four_brokers(&cluster)?;
            }

            cluster.tool("drain", &["4", "--cancel"])?;
            cluster.tool("balance", &["--yes"])?;
            cluster.node(4).kill()?;
            let said = cluster.tool("drain", &["4", "--yes", "--unregister"])?;
            ensure!(said.contains("no longer registered") && replicas_on(&cluster, 4)? == 0, "{said}");
            cluster.until_in_sync()?;
            clients.iter_mut().try_for_each(|client| client.makes_progress(100))?;
        }
        Ok(())
    });
    report.check("each record is there once and in order", || clients.into_iter().try_for_each(Load::stop));
    Ok(())
}

fn until_four_brokers(cluster: &Cluster<'_>) -> anyhow::Result<()> {
    until(|| Ok(cluster.tool("broker-api-versions", &[])?.matches("(id: ").count() == 4))
}

/// Under this throttle a run takes minutes, unless busy partitions make it raise the throttle.
fn kill_while_it_moves(
    bed: &TestBed,
    cluster: &Cluster<'_>,
    tool: &str,
    operands: &[&str],
) -> anyhow::Result<()> {
    let mut command = bed.tool(Product::Ottla, tool)?;
    command.args(operands).args([
        "--yes",
        "--throttle",
        "100KiB",
        "--bootstrap-server",
        &cluster.bootstrap(),
    ]);
    let mut run: Child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?;
    let moves = until(|| Ok(cluster.tool("reassign-partitions", &["--list"])?.contains("bulk-")));
    run.kill()?;
    run.wait()?;
    moves
}

fn replicas_on(cluster: &Cluster<'_>, broker: u32) -> anyhow::Result<usize> {
    let described = cluster.tool("topics", &["--describe"])?;
    let lists = described.lines().filter_map(|line| line.split_once("\tReplicas: ")?.1.split('\t').next());
    Ok(lists.filter(|list| list.split(',').any(|id| id.parse() == Ok(broker))).count())
}

/// Another broker than the one that took the last change may answer a moment later.
fn has_no_throttle(cluster: &Cluster<'_>) -> anyhow::Result<()> {
    until(|| {
        let describe = |kind| cluster.tool("configs", &["--describe", "--entity-type", kind]);
        let configs = describe("brokers")? + &describe("topics")?;
        let throttles: Vec<_> =
            configs.lines().filter(|line| line.contains("throttled") || line.contains(".mark=")).collect();
        Ok(matches!(throttles[..], [only] if only.trim().starts_with(&format!("{OWN_THROTTLE} "))))
    })
}
