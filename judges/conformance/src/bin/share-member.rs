//! A share group member of the Rust client. It takes records, acknowledges them as `scenarios/sharing/mod.rs` says, and
//! prints both. Usage: share-member BOOTSTRAP GROUP TOPIC steady|dawdles|killed

use std::time::Duration;

use anyhow::bail;
use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};

const POLL: Duration = Duration::from_millis(200);

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(work(&arguments))
}

async fn work(arguments: &[String]) -> anyhow::Result<()> {
    let [bootstrap, group, topic, manner] = arguments else { bail!("{arguments:?}") };
    let config = ShareConsumerConfig::new([
        ("bootstrap.servers", bootstrap.as_str()),
        ("group.id", group),
        ("share.acknowledgement.mode", "explicit"),
        ("max.poll.records", "20"),
    ])?;
    let mut consumer = ShareConsumer::new(config);
    consumer.subscribe([topic.as_str()])?;
    let mut polls = 0;
    loop {
        let records = consumer.poll(POLL).await?;
        let deliveries = |count: Option<i16>| count.unwrap_or_default();
        for record in records.iter() {
            let (partition, offset) = (record.partition(), record.offset());
            println!("take {partition} {offset} {}", deliveries(record.delivery_count()));
        }
        polls += i32::from(!records.is_empty());
        if manner == "dawdles" && !records.is_empty() && polls % 3 == 0 && polls < 12 {
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        for record in records.iter() {
            consumer.acknowledge(&record, decide(record.offset().0, deliveries(record.delivery_count())))?;
        }
        let unsettled = consumer.commit().await?;
        for record in records.iter() {
            let is_lost = unsettled.iter().any(|lost| {
                lost.partition.partition == record.partition()
                    && lost.offsets.iter().any(|offsets| offsets.contains(&record.offset().0))
            });
            if !is_lost {
                let decision = decide(record.offset().0, deliveries(record.delivery_count()));
                println!("{} {} {}", name(decision), record.partition(), record.offset());
            }
        }
    }
}

fn decide(offset: i64, deliveries: i16) -> AcknowledgeType {
    match offset % 10 {
        3 => AcknowledgeType::Reject,
        7 => AcknowledgeType::Release,
        5 if deliveries == 1 => AcknowledgeType::Release,
        _ => AcknowledgeType::Accept,
    }
}

fn name(decision: AcknowledgeType) -> &'static str {
    match decision {
        AcknowledgeType::Accept => "accept",
        AcknowledgeType::Release => "release",
        AcknowledgeType::Reject => "reject",
        AcknowledgeType::Renew => "renew",
    }
}
