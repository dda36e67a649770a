//! Which schema each id of a registry stands for. Records have only the id, so another registry may read them as something else.

use std::collections::BTreeMap;

use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_mirror::restore::Append;
use ottla_record::{Batches, Decompressor, Offset, Record, crc32c};
use serde_json::{Value, json};

use crate::BackupError;
use crate::restore::Receiver;

/// The topic of a registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

const BATCH_BYTES_MAX: usize = 256 << 20;

/// The schemas of a registry's default context.
#[derive(Debug, Default)]
pub struct Schemas {
    /// The id and the checksum of each subject's versions.
    versions: BTreeMap<(String, i64), (i32, u32)>,
}

impl Schemas {
    /// Those of a cluster that has [`SCHEMAS_TOPIC`].
    ///
    /// # Errors
    ///
    /// The topic cannot be read.
    pub async fn of_cluster(admin: &Admin) -> Result<Self, ClientError> {
        let (mut schemas, partition) = (Self::default(), TopicPartition::new(SCHEMAS_TOPIC, 0));
        let mut next = Some(Offset(0));
        while let Some(offset) = next {
            next =
                each_record(&admin.fetch_batches(&partition, offset).await?, |record| schemas.replay(record));
        }
        Ok(schemas)
    }

    /// The checksum of each id's schema.
    pub fn checksums(&self) -> BTreeMap<i32, u32> {
        self.versions.values().copied().collect()
    }

    /// The ids and checksums in the subjects that are named after a topic, such as `orders-value`.
    pub fn of_topic(&self, topic: &str) -> impl Iterator<Item = (i32, u32)> + use<'_> {
        let prefix = format!("{topic}-");
        let subjects = self.versions.range((prefix.clone(), 0)..(format!("{topic}."), 0));
        subjects
            .filter(move |((subject, _), _)| !subject[prefix.len()..].contains('-'))
            .map(|(_, schema)| *schema)
    }

    fn replay(&mut self, record: &Record<'_>) {
        let parsed = |bytes: Option<&[u8]>| serde_json::from_slice::<Value>(bytes?).ok();
        let Some(key) = parsed(record.key).filter(|key| key["keytype"] == "SCHEMA") else { return };
        let subject = key["subject"].as_str().filter(|subject| !subject.starts_with(":."));
        let Some(place) = subject.map(str::to_owned).zip(key["version"].as_i64()) else { return };
        match parsed(record.value).and_then(|value| identified(&value)) {
            Some(schema) => self.versions.insert(place, schema),
            None => self.versions.remove(&place),
        };
    }
}

/// Takes the batches of [`SCHEMAS_TOPIC`] from a backup.
impl Receiver for Schemas {
    async fn append(&mut self, appends: Vec<Append>) -> Result<(), BackupError> {
        for append in appends {
            each_record(&append.records, |record| self.replay(record));
        }
        Ok(())
    }
}

/// The id of a version, and a checksum of what decides how its records are read. Spaces in JSON do not.
fn identified(version: &Value) -> Option<(i32, u32)> {
    let text = version["schema"].as_str()?;
    let schema = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    let references = version["references"].as_array().filter(|references| !references.is_empty());
    let content = json!([version["schemaType"].as_str().unwrap_or("AVRO"), schema, references]);
    Some((i32::try_from(version["id"].as_i64()?).ok()?, crc32c(content.to_string().as_bytes())))
}

/// Visits the records that can be read. Returns the offset after the last batch.
pub(crate) fn each_record(batches: &[u8], mut visit: impl FnMut(&Record<'_>)) -> Option<Offset> {
    let (mut decompressor, mut next) = (Decompressor::with_limit(BATCH_BYTES_MAX), None);
    for batch in Batches::new(batches).flatten() {
        next = Some(batch.next_offset());
        if !batch.attributes.is_control()
            && let Ok(records) = batch.records(&mut decompressor)
        {
            records.map_while(Result::ok).for_each(|record| visit(&record));
        }
    }
    next
}
