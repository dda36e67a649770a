//! Sends a steady load to the source, and reads it at the target.

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use ottla_client::producer::{Producer, ProducerRecord};

use super::{PARTITIONS, PATIENCE, RECORD_BYTES, consumer};
use crate::turns::block_on;

/// How often the producer sends the records that are due.
const TICK: Duration = Duration::from_millis(1);

/// The milliseconds from sending to reading of each record after the first quarter, sorted. They include the producer's
/// `linger.ms` of 5.
pub(super) fn measure(
    source: &str,
    target: &str,
    topic: &str,
    mb_per_second: u64,
    seconds: u64,
) -> anyhow::Result<Vec<f64>> {
    let per_second = mb_per_second * 1_000_000 / RECORD_BYTES as u64;
    let records = per_second * seconds;
    let mut lags = thread::scope(|scope| {
        let reading = scope.spawn(|| block_on(read(target, topic, records)));
        block_on(send(source, topic, records, per_second))?;
        reading.join().map_err(|_| anyhow::anyhow!("the reader panicked"))?
    })?;
    lags.drain(..lags.len() / 4);
    lags.sort_by(f64::total_cmp);
    Ok(lags)
}

async fn send(bootstrap: &str, topic: &str, records: u64, per_second: u64) -> anyhow::Result<()> {
    let producer = Producer::from_properties([("bootstrap.servers", bootstrap)])?;
    let (start, mut value) = (Instant::now(), [b'x'; RECORD_BYTES]);
    for (number, partition) in (0..records).zip((0..PARTITIONS).cycle()) {
        while start.elapsed().as_secs_f64() < number as f64 / per_second as f64 {
            tokio::time::sleep(TICK).await;
        }
        value[..8].copy_from_slice(&now_micros().to_be_bytes());
        let record = ProducerRecord { partition: Some(partition), ..ProducerRecord::value(topic, &value) };
        producer.send(&record).await?;
    }
    producer.close(PATIENCE).await;
    Ok(())
}

async fn read(bootstrap: &str, topic: &str, records: u64) -> anyhow::Result<Vec<f64>> {
    let mut consumer = consumer(bootstrap, topic).await?;
    let (start, mut lags) = (Instant::now(), Vec::with_capacity(records as usize));
    while (lags.len() as u64) < records {
        ensure!(start.elapsed() < PATIENCE, "{} of {records} records have arrived", lags.len());
        let polled = consumer.poll(Duration::from_millis(500)).await?;
        let now = now_micros();
        for record in polled.iter() {
            let sent = record.value().and_then(<[u8]>::first_chunk).context("a record has no time")?;
            lags.push(now.saturating_sub(u64::from_be_bytes(*sent)) as f64 / 1e3);
        }
    }
    Ok(lags)
}

pub(super) fn now_micros() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}
