//! The node is killed while records wait for their dead letters or for the end of their delays.

use std::collections::BTreeSet;

use anyhow::ensure;
use ottla_rival::Node;
use tokio::runtime::Runtime;

use super::{Deliveries, GROUP, LIMIT, PARTITIONS, SETTINGS, TIMEOUT, TOPIC, create, is_drained, prepare};
use crate::process::{execute_ok, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

const LETTERS: &str = "dlq.jobs";
/// Records in each partition.
const RECORDS: i64 = 30;

pub(super) fn run(bed: &TestBed, report: &mut Report, runtime: &Runtime) -> anyhow::Result<()> {
    // A lock that expires on a busy machine would change the delivery counts in the letters.
    let settings: Vec<_> = SETTINGS.iter().copied().filter(|(key, _)| !key.contains("record.lock")).collect();
    let mut node = bed.fresh_with("dead-letters", &settings)?;
    let bootstrap = node.bootstrap();
    let configure = |kind: &str, name: &str, keys: &str| {
        let mut configs = bed.tool(bed.subject, "configs")?;
        configs.args([
            "--bootstrap-server",
            &bootstrap,
            "--alter",
            "--entity-type",
            kind,
            "--entity-name",
            name,
        ]);
        configs.args(["--add-config", keys]);
        execute_ok(configs, "")
    };
    create(&bootstrap, TOPIC, PARTITIONS)?;
    create(&bootstrap, LETTERS, 2)?;
    runtime.block_on(prepare(&bootstrap, RECORDS))?;
    report.check("a group's dead letters need share.version 2 and the consent of their topic", || {
        let keys = format!(
            "errors.deadletterqueue.topic.name={LETTERS},errors.deadletterqueue.copy.record.enable=true"
        );
        ensure!(configure("groups", GROUP, &keys).is_err(), "a new cluster accepts the key");
        let mut features = bed.tool(bed.subject, "features")?;
        features.args(["--bootstrap-server", &bootstrap, "upgrade", "--feature", "share.version=2"]);
        execute_ok(features, "")?;
        // The broker learns of the new level a moment after the controller.
        until_within(TIMEOUT, || Ok(configure("groups", GROUP, &keys)?.stderr.contains("group.enable=true")))
    });
    configure("groups", GROUP, "ottla.share.retry.delay.ms=600000")?;
    let deliveries = Deliveries::default();
    let start = |name: &str, node: &Node<'_>| {
        let mut java = bed.java("Sharers");
        java.args([bootstrap.as_str(), GROUP, TOPIC, "steady"]);
        deliveries.listen(name, &java, &node.dir().join(format!("{name}.log")))
    };
    let mut member = start("before", &node)?;
    let confirmed =
        || deliveries.deliveries().values().flatten().filter(|taken| taken.outcome.is_some()).count();
    until_within(TIMEOUT, || Ok(confirmed() as i64 >= RECORDS * i64::from(PARTITIONS)))?;
    node.kill()?;
    member.kill()?;
    node.start()?;
    let mut member = start("after", &node)?;
    let has_letters = |endings: &[i64]| {
        let written = bed.committed_as("%p %s %h\n", &bootstrap, LETTERS)?;
        let (written, wanted): (BTreeSet<_>, _) =
            (written.lines().map(str::to_owned).collect(), letters(endings));
        ensure!(written.is_subset(&wanted), "unexpected letters: {:?}", written.difference(&wanted));
        Ok(written == wanted)
    };
    report.check("after kill -9, rejected records get their letters and released ones stay delayed", || {
        ensure!(has_letters(&[])?);
        configure("topics", LETTERS, "errors.deadletterqueue.group.enable=true")?;
        until_within(TIMEOUT, || has_letters(&[3]))?;
        let again = deliveries.deliveries().values().filter(|deliveries| deliveries.len() > 1).count();
        ensure!(again == 0, "{again} records were delivered again");
        Ok(())
    });
    report.check("with a short delay, each record is accepted or has its letter", || {
        configure("groups", GROUP, "ottla.share.retry.delay.ms=20")?;
        until_within(TIMEOUT, || runtime.block_on(is_drained(&bootstrap)))?;
        ensure!(has_letters(&[3, 7])?, "the group has passed records without letters");
        Ok(())
    });
    member.kill()
}

/// The letters of the records whose offsets end in these digits, as partition, value and headers.
fn letters(endings: &[i64]) -> BTreeSet<String> {
    let positions = (0..PARTITIONS).flat_map(|partition| (0..RECORDS).map(move |offset| (partition, offset)));
    let letters = positions.filter(|(_, offset)| endings.contains(&(offset % 10))).map(|(partition, offset)| {
        let (count, message) = match offset % 10 {
            3 => (1, "Offset rejected by client."),
            _ => (LIMIT, "Offset delivery count exceeded the threshold."),
        };
        format!(
            "{} job __dlq.errors.topic={TOPIC},__dlq.errors.partition={partition},__dlq.errors.offset={offset},\
             __dlq.errors.group={GROUP},__dlq.errors.delivery.count={count},__dlq.errors.message={message}",
            partition % 2
        )
    });
    letters.collect()
}
