//! The lag of groups in the metrics.

use anyhow::ensure;
use ottla_rival::process::{TIMEOUT, execute};

use super::cluster::{NODES, SecuredCluster};
use super::eventually;
use super::https::Request;

pub(super) fn check(cluster: &SecuredCluster) -> anyhow::Result<()> {
    let run = |name: &str, arguments: &str, input: &str| {
        let mut tool = cluster.tool(&cluster.admin_login, name)?;
        tool.arg("--bootstrap-server").arg(format!("localhost:{}", cluster.kafka_port(NODES[0])));
        tool.args(arguments.split_whitespace());
        execute(tool, input, TIMEOUT)?.ok()
    };
    run("topics", "--create --topic visits --replica-assignment 1:2:3,2:3:1,3:1:2", "")?;
    run("produce", "visits --key-separator :", "a:1\nb:2\nc:3\nd:4\ne:5\nf:6\ng:7\n")?;
    for tool in ["consumer-groups", "share-groups"] {
        run(tool, &format!("--reset-offsets --group {tool} --topic visits --to-earliest --execute"), "")?;
    }
    eventually(|| {
        let mut lags = Vec::new();
        for node in NODES {
            let metrics = cluster.admin_https("console", node).ok(&Request::new("GET /metrics"))?.body;
            let lines = metrics.lines().filter_map(|line| line.strip_prefix("ottla_group_lag_records"));
            lags.extend(lines.filter(|line| line.contains("\"visits\"")).map(str::to_owned));
        }
        lags.sort();
        let expected =
            ["consumer", "share"].map(|kind| format!(r#"{{group="{kind}-groups",topic="visits"}} 7.0"#));
        ensure!(lags == expected, "{lags:?}");
        Ok(())
    })
}
