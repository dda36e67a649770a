//! Whether the registry of the new cluster reads the restored records as the old one did.

use std::collections::{BTreeMap, BTreeSet};

use ottla_mirror::Filter;
use ottla_mirror::restore::Append;
use ottla_wire::KafkaString;

use super::{Moment, Plan, PlannedTopic, Receiver, Sender};
use crate::schemas::{SCHEMAS_TOPIC, Schemas, each_record};
use crate::{Backup, BackupError};

/// Topics with ids of schemas.
pub type SchemaIds = BTreeMap<KafkaString, BTreeSet<i32>>;

/// Looks for ids in keys and values, behind the zero byte of Confluent's format.
struct Search {
    wanted: BTreeSet<i32>,
    found: SchemaIds,
}

impl Receiver for Search {
    async fn append(&mut self, appends: Vec<Append>) -> Result<(), BackupError> {
        let id_in =
            |bytes: Option<&[u8]>| Some(i32::from_be_bytes(*bytes?.strip_prefix(&[0])?.first_chunk()?));
        for Append { topic, records, .. } in appends {
            each_record(&records, |record| {
                let ids = [record.key, record.value].into_iter().filter_map(id_in);
                for id in ids.filter(|id| self.wanted.contains(id)) {
                    self.found.entry(topic.clone()).or_default().insert(id);
                }
            });
        }
        Ok(())
    }
}

impl Plan {
    /// The schemas in the backup; none if it lacks the registry's topic.
    ///
    /// # Errors
    ///
    /// That topic is damaged, or the store fails.
    pub async fn schemas(&self, backup: &Backup) -> Result<Schemas, BackupError> {
        let mut schemas = Schemas::default();
        let filter = Filter::new(Some(SCHEMAS_TOPIC), None).map_err(BackupError::Refused)?;
        let (plan, _) = Box::pin(Self::at(backup, Moment::Run(self.run), &filter)).await?;
        plan.read(backup, &plan.topics.iter().collect::<Vec<_>>(), &mut schemas).await?;
        Ok(schemas)
    }

    /// The ids in the plan's records that stand for other schemas `here`. A subject need not have its topic's name, so this reads all
    /// records, unless the registries agree.
    ///
    /// # Errors
    ///
    /// The backup is damaged, or the store fails.
    pub async fn misread_ids(
        &self,
        backup: &Backup,
        old: &Schemas,
        here: &Schemas,
    ) -> Result<SchemaIds, BackupError> {
        let (mut wanted, here) = (old.checksums(), here.checksums());
        wanted.retain(|id, checksum| here.get(id).is_some_and(|other| other != checksum));
        let mut search = Search { wanted: wanted.into_keys().collect(), found: SchemaIds::new() };
        if !search.wanted.is_empty() {
            // The services have formats of their own, which may begin with zeros.
            let topics: Vec<_> = self.topics.iter().filter(|topic| !topic.name.starts_with('_')).collect();
            self.read(backup, &topics, &mut search).await?;
        }
        Ok(search.found)
    }

    async fn read(
        &self,
        backup: &Backup,
        topics: &[&PlannedTopic],
        receiver: &mut impl Receiver,
    ) -> Result<(), BackupError> {
        let mut sender = Sender::new(backup, self, BTreeSet::new());
        Box::pin(sender.send(topics, &[], receiver, &mut |_| {})).await.map(drop)
    }
}
