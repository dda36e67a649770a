//! `provide.transaction.metadata`: the events of a transaction are counted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{SourceOffset, Struct, Value};
use ottla_java::order as java_order;

use super::schemas;

/// How many events of a transaction there were, if users want to know.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counted {
    /// `transaction_id`
    pub transaction: Option<ByteString>,
    /// `transaction_data_collection_order_TABLE`
    pub tables: BTreeMap<ByteString, i64>,
}

const TABLE_COUNT: &str = "transaction_data_collection_order_";

impl Counted {
    /// Nothing yet of this transaction.
    pub fn of(transaction: ByteString) -> Self {
        Self { transaction: Some(transaction), tables: BTreeMap::new() }
    }

    pub fn read(offset: &SourceOffset) -> Self {
        let tables = offset
            .0
            .iter()
            .filter_map(|(name, count)| Some((name.strip_prefix(TABLE_COUNT)?.into(), count.as_i64()?)));
        let transaction = offset.get("transaction_id").and_then(Value::as_str).map(Into::into);
        Self { transaction, tables: tables.collect() }
    }

    pub fn write(&self, fields: &mut Vec<(ByteString, Value)>) {
        if let Some(transaction) = &self.transaction {
            fields.push((ByteString::from_static("transaction_id"), transaction.clone().into()));
        }
        for (table, count) in &self.tables {
            fields.push((format!("{TABLE_COUNT}{table}").into(), (*count).into()));
        }
    }

    /// Counts an event of a table, if events are counted.
    pub fn add(&mut self, table: &str) {
        if self.transaction.is_some() {
            *self.tables.entry(table.into()).or_default() += 1;
        }
    }

    /// The place of the table's last event; null if events are not counted. Events may name the transaction in their own way.
    pub fn block(&self, id: impl FnOnce(&str) -> Value, table: &str) -> Value {
        let Some(transaction) = &self.transaction else { return Value::Null };
        let order = self.tables.get(table).copied().unwrap_or_default();
        let values = vec![id(transaction), self.total().into(), order.into()];
        Struct::new(Arc::clone(&schemas::BLOCK), values).into()
    }

    pub(super) fn total(&self) -> i64 {
        self.tables.values().sum()
    }

    /// In the order of Java's hash map.
    pub(super) fn table_counts(&self) -> Value {
        let mut tables: Vec<_> = self.tables.iter().collect();
        java_order::sort_as_map(&mut tables, java_order::CAPACITY, |(table, _)| java_order::hash_code(table));
        let count = |(table, count): (&ByteString, &i64)| {
            Struct::new(Arc::clone(&schemas::COLLECTION), vec![table.clone().into(), (*count).into()]).into()
        };
        Value::Array(tables.into_iter().map(count).collect())
    }
}
