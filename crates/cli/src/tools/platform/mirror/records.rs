//! Looks into the records of a registry's topic.

use ottla_client::{Admin, TopicPartition};
use ottla_record::{Batches, Decompressor, Offset};
use ottla_registry::core::Key;
use ottla_wire::KafkaString;

/// Limit for the decompressed records of a batch.
const RECORDS_BYTES_MAX: usize = 8 << 20;

/// Whether a registry's topic has only the records that a leader writes after its election.
pub(crate) async fn has_no_schemas(admin: &Admin, topic: &KafkaString) -> anyhow::Result<bool> {
    let (mut next, mut decompressor) = (Offset(0), Decompressor::with_limit(RECORDS_BYTES_MAX));
    loop {
        let (records, before) =
            (admin.fetch_batches(&TopicPartition::new(topic.clone(), 0), next).await?, next);
        for batch in Batches::new(&records).flatten() {
            for record in batch.records(&mut decompressor)? {
                if !matches!(Key::read(record?.key.unwrap_or_default()), Ok(Key::Noop)) {
                    return Ok(false);
                }
            }
            next = batch.next_offset();
        }
        if next == before {
            return Ok(true);
        }
    }
}
