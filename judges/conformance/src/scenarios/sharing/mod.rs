//! Members of a share group with three libraries consume a topic together. Some are killed, and some take longer than
//! their locks last. All reject one record in ten, release another at its first delivery, and a third at each delivery,
//! which must end at the delivery limit.

mod dead_letters;

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Client, ClientConfig, Target};
use ottla_rival::Product;
use ottla_wire::api::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::Scenario;
use super::groups::create;
use crate::clients;
use crate::process::{Running, follow, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "sharing",
    about: "share groups: Java, franz-go and our client consume a topic together while some crash, are slow or reject records",
    is_of_our_tools: false,
    run,
};

const TOPIC: &str = "jobs";
const GROUP: &str = "workers";
const PARTITIONS: u32 = 3;
/// The delivery limit.
const LIMIT: u32 = 5;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Locks expire after two seconds.
const SETTINGS: &[(&str, &str)] = &[
    ("group.share.record.lock.duration.ms", "2000"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.session.timeout.ms", "6000"),
    ("group.share.min.session.timeout.ms", "6000"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.min.heartbeat.interval.ms", "500"),
];

type Library = (&'static str, fn(&TestBed) -> anyhow::Result<Command>);

const LIBRARIES: [Library; 3] = [
    ("java", |bed| Ok(bed.java("Sharers"))),
    ("franz-go", |bed| Ok(Command::new(clients::go(bed.work(), "sharers")?))),
    ("ottla", |_| Ok(Command::new(std::env::current_exe()?.with_file_name("share-member")))),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let node = bed.fresh_with("sharing", SETTINGS)?;
    let records = bed.pick(4000, 400);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    create(&node.bootstrap(), TOPIC, PARTITIONS)?;
    let deliveries_by_record = Deliveries::default();
    let start = |library: &str, command: fn(&TestBed) -> anyhow::Result<Command>, manner: &str| {
        let (name, mut command) = (format!("{library}-{manner}"), command(bed)?);
        command.args([node.bootstrap().as_str(), GROUP, TOPIC, manner]);
        deliveries_by_record.listen(&name, &command, &node.dir().join(format!("{name}.log")))
    };
    let mut members = Vec::new();
    // A quick member could take all records before it is killed, so each finds new ones.
    for ((library, command), count) in LIBRARIES.into_iter().zip([records / 4, records / 4, records / 2]) {
        runtime.block_on(prepare(&node.bootstrap(), count))?;
        let mut killed = start(library, command, "killed")?;
        report.check(&format!("a member of {library} is killed while it works"), || {
            let name = format!("{library}-killed");
            let has_begun =
                || deliveries_by_record.deliveries().values().flatten().any(|taken| taken.member == name);
            until_within(TIMEOUT, || Ok(has_begun()))?;
            killed.kill()
        });
    }
    for (library, command) in LIBRARIES {
        for manner in ["steady", "dawdles"] {
            members.push(start(library, command, manner)?);
        }
    }
    report.check("the topic is drained", || {
        until_within(TIMEOUT, || runtime.block_on(is_drained(&node.bootstrap())))
    });
    report.check(
        "each record is accepted, rejected or archived once, and no two members have it at once",
        || {
            // The last lines may not have arrived yet.
            until_within(TIMEOUT, || Ok(deliveries_by_record.judge(records).is_ok()))
                .or_else(|_| deliveries_by_record.judge(records))
        },
    );
    members.iter_mut().try_for_each(Running::kill)?;
    drop(node);
    // Apache Kafka has no delays, and archives records whose dead letters fail.
    if bed.subject == Product::Ottla {
        dead_letters::run(bed, report, &runtime)?;
    }
    Ok(())
}

/// Makes the group start at the beginning of the topic.
async fn prepare(bootstrap: &str, records: i64) -> anyhow::Result<()> {
    let client = Client::new(ClientConfig::admin([("bootstrap.servers", bootstrap)])?);
    let config = AlterableConfig {
        name: "share.auto.offset.reset".into(),
        value: Some("earliest".into()),
        ..AlterableConfig::default()
    };
    let group = AlterConfigsResource {
        resource_type: 32,
        resource_name: GROUP.into(),
        configs: vec![config],
        ..AlterConfigsResource::default()
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![group],
        ..IncrementalAlterConfigsRequest::default()
    };
    let response = client.request(&Target::Any, request).await?;
    ensure!(response.responses.iter().all(|answer| answer.error_code == 0), "{response:?}");
    let producer = Producer::new(ProducerConfig::from_properties([("bootstrap.servers", bootstrap)])?);
    let mut deliveries = Vec::new();
    for number in 0..records * i64::from(PARTITIONS) {
        let partition = Some(i32::try_from(number % i64::from(PARTITIONS))?);
        let record = ProducerRecord { partition, ..ProducerRecord::value(TOPIC, b"job") };
        deliveries.push(producer.send(&record).await?);
    }
    for delivery in deliveries {
        delivery.done().await?;
    }
    producer.close(Duration::from_secs(10)).await;
    Ok(())
}

/// Whether all records are acknowledged or archived.
async fn is_drained(bootstrap: &str) -> anyhow::Result<bool> {
    let client = Client::new(ClientConfig::admin([("bootstrap.servers", bootstrap)])?);
    let group =
        DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None, ..Default::default() };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    let response = client.request(&Target::group(GROUP), request).await?;
    client.close();
    let partitions: Vec<i64> = response
        .groups
        .iter()
        .flat_map(|group| &group.topics)
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.lag)
        .collect();
    Ok(partitions.len() == PARTITIONS as usize && partitions.iter().all(|lag| *lag == 0))
}

/// A delivery of a record, and the acknowledgement that its member has confirmed.
#[derive(Debug, Clone)]
struct Delivery {
    member: String,
    count: u32,
    outcome: Option<String>,
}

/// Partition and offset.
type Position = (u32, i64);

/// The deliveries of each record, as the members have reported them.
#[derive(Debug, Clone, Default)]
struct Deliveries(Arc<Mutex<BTreeMap<Position, Vec<Delivery>>>>);

impl Deliveries {
    fn deliveries(&self) -> MutexGuard<'_, BTreeMap<Position, Vec<Delivery>>> {
        self.0.lock().unwrap_or_else(|broken| broken.into_inner())
    }

    /// Starts a member and collects its reports.
    fn listen(&self, name: &str, command: &Command, errors: &std::path::Path) -> anyhow::Result<Running> {
        let followed = follow(command, TIMEOUT * 2, errors)?;
        let (deliveries_by_record, lines, name) = (self.clone(), followed.lines, name.to_owned());
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                // The line may be incomplete if the member was killed.
                let _ = deliveries_by_record.note(&name, &line);
            }
        });
        Ok(followed.process)
    }

    fn note(&self, member: &str, line: &str) -> anyhow::Result<()> {
        let words: Vec<&str> = line.split(' ').collect();
        let [word, partition, offset, ref rest @ ..] = words[..] else { return Ok(()) };
        let mut all = self.deliveries();
        let deliveries = all.entry((partition.parse()?, offset.parse()?)).or_default();
        match (word, rest) {
            ("take", [count]) => {
                let (member, count) = (member.to_owned(), count.parse()?);
                deliveries.push(Delivery { member, count, outcome: None });
            }
            _ => {
                let own = deliveries.iter_mut().rfind(|delivery| delivery.member == member);
                own.context("settled before it was taken")?.outcome = Some(word.to_owned());
            }
        }
        Ok(())
    }

    fn judge(&self, records: i64) -> anyhow::Result<()> {
        let all = self.deliveries();
        for position in
            (0..PARTITIONS).flat_map(|partition| (0..records).map(move |offset| (partition, offset)))
        {
            let deliveries =
                all.get(&position).with_context(|| format!("{position:?} was never delivered"))?;
            check(deliveries).with_context(|| format!("{position:?}: {deliveries:?}"))?;
        }
        Ok(())
    }
}

/// Checks the deliveries of a record.
fn check(deliveries: &[Delivery]) -> anyhow::Result<()> {
    let counts: BTreeSet<u32> = deliveries.iter().map(|delivery| delivery.count).collect();
    ensure!(counts.len() == deliveries.len(), "two members had it at once");
    let is_settled = |delivery: &Delivery| matches!(delivery.outcome.as_deref(), Some("accept" | "reject"));
    let last = deliveries.iter().max_by_key(|delivery| delivery.count).context("it was never delivered")?;
    // A killed member may have acknowledged the record without reporting it.
    let is_done = is_settled(last) || last.count >= LIMIT || last.member.ends_with("killed");
    ensure!(is_done, "it was lost");
    // An acknowledgement after the lock has expired has no effect, and brokers do not refuse it if all records before
    // it are acknowledged.
    let mut earlier =
        deliveries.iter().filter(|delivery| delivery.count < last.count && is_settled(delivery));
    ensure!(
        earlier.all(|delivery| delivery.member.ends_with("dawdles")),
        "it was delivered after it was settled"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(deliveries: &[(&str, u32, Option<&str>)]) -> Result<(), String> {
        let delivery = |(member, count, outcome): &(&str, u32, Option<&str>)| Delivery {
            member: (*member).to_owned(),
            count: *count,
            outcome: outcome.map(str::to_owned),
        };
        check(&deliveries.iter().map(delivery).collect::<Vec<_>>()).map_err(|error| error.to_string())
    }

    #[test]
    fn lost_and_duplicate_records_are_errors() {
        assert_eq!(checked(&[("a", 1, Some("release")), ("b", 2, Some("accept"))]), Ok(()));
        assert_eq!(checked(&[("a", 1, Some("release")), ("killed", 2, None)]), Ok(()));
        assert!(checked(&[("a", 1, Some("release"))]).unwrap_err().contains("lost"));
        assert!(checked(&[("a", 1, Some("accept")), ("b", 1, None)]).unwrap_err().contains("at once"));
        assert!(
            checked(&[("a", 1, Some("accept")), ("b", 2, Some("reject"))])
                .unwrap_err()
                .contains("after it was settled")
        );
        assert!(checked(&[("a", 1, Some("accept")), ("b", 2, None)]).is_err());
    }
}
