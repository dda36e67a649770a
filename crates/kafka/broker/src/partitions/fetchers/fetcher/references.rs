//! A fetcher that gets the bodies of batches from the store.

use ottla_record::Timestamp;
use ottla_wire::api::fetch::FetchResponse;
use ottla_wire::codec::UnknownTaggedFields;
use ottla_zones::messages::{PackedPartition, reference_request};

use super::{Fetcher, Partitions};

/// For how long it asks for bytes after the store has failed.
const PAUSE_MS: i64 = 10_000;

impl Fetcher {
    #[must_use]
    pub fn taking_references(self, takes_references: bool) -> Self {
        Self { references_from: takes_references.then_some(Timestamp(i64::MIN)), ..self }
    }

    pub(super) fn reference_fields(&self, partitions: &Partitions, now: Timestamp) -> UnknownTaggedFields {
        let takes_references =
            self.references_from.is_some_and(|from| from <= now) && partitions.zones.has_store();
        if takes_references { reference_request() } else { UnknownTaggedFields::default() }
    }

    /// Makes the records of a response whole. A partition for which that fails loses them, so that the next request asks for them again.
    pub(super) async fn fill_gaps(&mut self, partitions: &Partitions, response: &mut FetchResponse) {
        let (mut places, mut packed) = (Vec::new(), Vec::new());
        for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if PackedPartition::is_within(&data.unknown_tagged_fields) {
                let records = data.records.take().unwrap_or_default();
                let fields = std::mem::take(&mut data.unknown_tagged_fields);
                packed.push(PackedPartition { records, fields }.into_packed().unwrap_or_default());
                places.push(data);
            }
        }
        match partitions.zones.unpack(&packed.iter().collect::<Vec<_>>()).await {
            Ok(all) => {
                places.into_iter().zip(all).for_each(|(data, (whole, _))| data.records = Some(whole.freeze()))
            }
            Err(_) => self.references_from = Some(Timestamp(partitions.replication.now().0 + PAUSE_MS)),
        }
    }
}
