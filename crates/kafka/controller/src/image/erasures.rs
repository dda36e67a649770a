//! The records of orders to erase.

use ottla_forget::{Entry, Order, Orders, RESOURCE_TYPE};
use ottla_wire::metadata::config::ConfigRecord;

use crate::outcome::VersionedRecord;

/// The records of an order with its notes.
pub(crate) fn order_records(order: &Order, notes: &str) -> impl Iterator<Item = VersionedRecord> {
    Entry::of_notes(notes).into_iter().chain(order.entries()).map(|entry| {
        let record = ConfigRecord {
            resource_type: RESOURCE_TYPE,
            resource_name: order.id.to_string().into(),
            name: entry.key.into(),
            value: Some(entry.value.into()),
            ..ConfigRecord::default()
        };
        VersionedRecord::new(record, 0)
    })
}

pub(super) fn replay(orders: &mut Orders, record: &ConfigRecord) {
    if let Some(value) = &record.value {
        orders.replay(&record.resource_name, &record.name, value);
    }
}

pub(super) fn write(orders: &Orders, records: &mut Vec<VersionedRecord>) {
    records.extend(orders.iter().flat_map(|order| order_records(order, orders.notes(order.id))));
}
