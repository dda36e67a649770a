//! `MirrorMaker` 2 by `ottla connect-mirror-maker` copies topics and group offsets from Apache Kafka and from Ottla.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::{Node, Product, connect_tool, fetch_worker};

use super::super::Scenario;
use crate::process::{execute_ok, follow, until, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(in super::super) const SCENARIO: Scenario = Scenario {
    name: "mirror",
    about: "MirrorMaker 2 from Apache Kafka and from our node to another: records and offsets of groups",
    is_of_our_tools: true,
    run,
};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Records before and after the group's offset.
const READ: usize = 70;
const UNREAD: usize = 30;

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    fetch_worker(&bed.pair)?;
    for product in [Product::Kafka, Product::Ottla] {
        let mut from = Node::formatted(&bed.pair, product, &format!("mirror-from-{product}"))?;
        from.start()?;
        let to = bed.fresh(&format!("mirror-to-{product}"))?;
        report.check(&format!("from {product}, with the offsets of a group"), || mirror(bed, &from, &to));
    }
    Ok(())
}

fn mirror(bed: &TestBed, from: &Node<'_>, to: &Node<'_>) -> anyhow::Result<()> {
    let kcat = |node: &Node<'_>, words: &str, input: &str| {
        let mut kcat = bed.kcat.command();
        kcat.arg("-b").arg(node.bootstrap()).args(words.split(' '));
        anyhow::Ok(execute_ok(kcat, input)?.stdout)
    };
    let lines = |range: std::ops::Range<usize>| range.map(|n| format!("{n}\n")).collect::<String>();
    let file = to.dir().join("mirror.properties");
    fs::write(&file, settings(from, to))?;
    let mut maker = connect_tool(&bed.pair, "connect-mirror-maker");
    // The output is not used.
    maker.arg(&file).args(["--log-level", "off"]);
    let _maker = follow(&maker, TIMEOUT, &to.dir().join("mirror.log"))?;
    let copied = |count| until_within(TIMEOUT, || Ok(bed.committed(to, "a.orders")? == lines(0..count)));

    // Of records that it copies together, `MirrorMaker` translates only the last offset. A group in the middle of them
    // would read some again.
    kcat(from, "-P -t orders -p 0", &lines(0..READ))?;
    copied(READ)?;
    let read = kcat(from, &format!("-G readers -X auto.offset.reset=earliest -c {READ} -q orders"), "")?;
    ensure!(read == lines(0..READ), "the group read {read:?}");

    // `MirrorMaker` thins out older translations, so the group's offset is exact only while no later record has been copied.
    until(|| {
        let mut groups = bed.tool(Product::Ottla, "consumer-groups")?;
        groups.args(["--bootstrap-server", &to.bootstrap(), "--describe", "--group", "readers"]);
        let described = execute_ok(groups, "")?.stdout;
        let line = described.lines().find(|line| line.contains("a.orders")).unwrap_or_default();
        Ok(line.split_whitespace().nth(3) == Some(&READ.to_string()))
    })?;

    kcat(from, "-P -t orders -p 0", &lines(READ..READ + UNREAD))?;
    copied(READ + UNREAD)?;
    let rest = kcat(to, &format!("-G readers -X auto.offset.reset=earliest -c {UNREAD} -q a.orders"), "")?;
    ensure!(rest == lines(READ..READ + UNREAD), "the group continued with {rest:?}");
    Ok(())
}

/// `MirrorMaker` sends at most ten translations of offsets at a time. The others wait for its next commit, by default for a minute.
/// Its worker gets that interval only with the prefix of the target cluster.
fn settings(from: &Node<'_>, to: &Node<'_>) -> String {
    format!(
        "clusters=a, b\n\
         a.bootstrap.servers={}\n\
         b.bootstrap.servers={}\n\
         a->b.enabled=true\n\
         b->a.enabled=false\n\
         a->b.topics=orders\n\
         a->b.sync.group.offsets.enabled=true\n\
         a->b.sync.group.offsets.interval.seconds=1\n\
         a->b.emit.checkpoints.interval.seconds=1\n\
         a->b.offset.lag.max=0\n\
         refresh.groups.interval.seconds=1\n\
         b.offset.flush.interval.ms=1000\n\
         replication.factor=1\n\
         checkpoints.topic.replication.factor=1\n\
         heartbeats.topic.replication.factor=1\n\
         offset-syncs.topic.replication.factor=1\n\
         offset.storage.replication.factor=1\n\
         status.storage.replication.factor=1\n\
         config.storage.replication.factor=1\n",
        from.bootstrap(),
        to.bootstrap()
    )
}
