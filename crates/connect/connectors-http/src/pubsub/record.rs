//! Messages as records.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::{KeyValues, choices};
use ottla_connect_data::{Field, Headers, Kind, Recent, Record, Schema, SchemaAndValue, Struct, Value};
use ottla_java::order::hash_code;

use super::api::PubsubMessage;

const ORDERING_KEY: &str = "orderingKey";
/// The field of a struct that has the message's data.
const DATA: &str = "message";

choices! {
    /// `kafka.partition.scheme`
    Scheme {
        /// One partition after the other.
        "round_robin" => RoundRobin,
        /// By Java's hash of the key.
        "hash_key" => HashKey,
        /// By a hash of the data.
        "hash_value" => HashValue,
        /// The producer chooses.
        "kafka_partitioner" => Producer,
        /// By Java's hash of the ordering key.
        "ordering_key" => OrderingKey,
    }
}

/// How the settings make a record of a message.
pub(super) struct RecordForm {
    topic: ByteString,
    key_attribute: Option<String>,
    time_attribute: Option<String>,
    adds_ordering_key: bool,
    has_headers: bool,
    scheme: Scheme,
    partitions: u32,
    /// The next partition of [`Scheme::RoundRobin`].
    turn: u32,
    key_schema: Arc<Schema>,
    data_schema: Arc<Schema>,
    text_schema: Arc<Schema>,
    /// Converters know a schema again by its address.
    structs: Recent<Arc<Schema>>,
}

impl RecordForm {
    pub(super) fn read(values: &KeyValues<'_>) -> Self {
        Self {
            topic: values.text("kafka.topic").into(),
            key_attribute: values.optional("kafka.key.attribute").map(str::to_owned),
            time_attribute: values.optional("kafka.timestamp.attribute").map(str::to_owned),
            adds_ordering_key: values.is_true("cps.makeOrderingKeyAttribute"),
            has_headers: values.is_true("kafka.record.headers"),
            scheme: values.choice("kafka.partition.scheme"),
            partitions: values.number::<u32>("kafka.partition.count").max(1),
            turn: 0,
            key_schema: Schema::new(Kind::String).optional().shared(),
            data_schema: Schema::new(Kind::Bytes).shared(),
            text_schema: Schema::new(Kind::String).shared(),
            structs: Recent::new(16),
        }
    }

    /// Whether the messages of an ordering key go to one partition.
    pub(super) fn keeps_order(&self) -> bool {
        let is_by_ordering_key = self.key_attribute.as_deref() == Some(ORDERING_KEY);
        match self.scheme {
            Scheme::RoundRobin | Scheme::HashValue => self.partitions == 1,
            Scheme::HashKey => self.partitions == 1 || is_by_ordering_key,
            Scheme::Producer => is_by_ordering_key,
            Scheme::OrderingKey => true,
        }
    }

    pub(super) fn record(&mut self, message: PubsubMessage) -> Result<Record, String> {
        let PubsubMessage { data, mut attributes, message_id, publish_time, ordering_key } = message;
        let published = publish_time
            .map(|time| time.seconds.saturating_mul(1000).saturating_add((time.nanos / 1_000_000).into()));
        let time = self.time_attribute.as_ref().and_then(|name| attributes.get(name)?.parse::<i64>().ok());
        let timestamp = time.filter(|time| *time >= 0).or(published);
        let mut key = self.key_attribute.as_ref().and_then(|name| attributes.remove(name));
        if self.key_attribute.as_deref() == Some(ORDERING_KEY) {
            key = Some(ordering_key.clone());
        }
        let partition = self.partition(key.as_deref(), &data, &ordering_key);
        if self.adds_ordering_key && !ordering_key.is_empty() {
            attributes.insert(ORDERING_KEY.to_owned(), ordering_key);
        }
        // As in Java, the attribute with the time counts only beside others.
        if attributes.keys().all(|name| Some(name) == self.time_attribute.as_ref()) {
            attributes.clear();
        }
        let mut headers = Headers::default();
        let value = if self.has_headers || attributes.is_empty() {
            for (name, text) in attributes {
                headers.add(name, SchemaAndValue::new(Arc::clone(&self.text_schema), text));
            }
            SchemaAndValue::new(Arc::clone(&self.data_schema), data)
        } else if attributes.contains_key(DATA) {
            return Err(format!(
                "the message {message_id} has an attribute named {DATA}, which conflicts with the field that holds its data: set \
                 kafka.record.headers=true"
            ));
        } else {
            let schema = self.struct_schema(&attributes.keys().map(String::as_str).collect::<Vec<_>>());
            let values = [data.into()].into_iter().chain(attributes.into_values().map(Value::from));
            SchemaAndValue::new(Arc::clone(&schema), Struct::new(schema, values.collect()))
        };
        let key = SchemaAndValue::new(Arc::clone(&self.key_schema), key);
        Ok(Record { topic: self.topic.clone(), partition, key, value, timestamp, headers })
    }

    fn partition(&mut self, key: Option<&str>, data: &[u8], ordering_key: &str) -> Option<i32> {
        let hash = match self.scheme {
            Scheme::Producer => return None,
            Scheme::HashKey => key.map_or(0, hash_code),
            Scheme::HashValue => {
                data.iter().fold(0, |hash: u32, byte| hash.wrapping_mul(31).wrapping_add((*byte).into()))
            }
            Scheme::OrderingKey if !ordering_key.is_empty() => hash_code(ordering_key),
            Scheme::OrderingKey | Scheme::RoundRobin => {
                let turn = self.turn;
                self.turn = (turn + 1) % self.partitions;
                turn
            }
        };
        Some((hash.cast_signed().unsigned_abs() % self.partitions).cast_signed())
    }

    fn struct_schema(&mut self, names: &[&str]) -> Arc<Schema> {
        let has_names = |schema: &Arc<Schema>| {
            schema.fields()[1..].iter().map(|field| &*field.name).eq(names.iter().copied())
        };
        if let Some(known) = self.structs.find(has_names) {
            return Arc::clone(known);
        }
        let attributes = names.iter().map(|name| Field::new(*name, Arc::clone(&self.text_schema)));
        let data = Field::new(DATA, Arc::clone(&self.data_schema));
        let schema = Schema::of_fields([data].into_iter().chain(attributes)).shared();
        self.structs.add(Arc::clone(&schema));
        schema
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::java_text;

    use super::super::api::Timestamp;
    use super::super::{keys, test_settings};
    use super::*;

    fn form(settings: &[(&str, &str)]) -> RecordForm {
        RecordForm::read(&KeyValues::new(keys::SOURCE.keys, &test_settings(settings)).unwrap())
    }

    fn message(attributes: &[(&str, &str)]) -> PubsubMessage {
        PubsubMessage {
            data: "hi".into(),
            attributes: attributes
                .iter()
                .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
                .collect(),
            message_id: "7".to_owned(),
            publish_time: Some(Timestamp { seconds: 2, nanos: 3_999_999 }),
            ordering_key: "lane".to_owned(),
        }
    }

    /// Key, value, time and the names of the headers.
    fn shown(settings: &[(&str, &str)], attributes: &[(&str, &str)]) -> String {
        let record = form(settings).record(message(attributes)).unwrap();
        let headers: Vec<_> = record.headers.0.iter().map(|header| &*header.key).collect();
        let (key, value) = (java_text(None, &record.key.value), java_text(None, &record.value.value));
        format!("{key} {value} {} {headers:?}", record.timestamp.unwrap())
    }

    #[test]
    fn attributes_become_key_time_fields_or_headers() {
        let standard = [("kafka.key.attribute", "k"), ("kafka.timestamp.attribute", "t")];
        assert_eq!(shown(&[], &[]), "null aGk= 2003 []");
        assert_eq!(shown(&standard, &[("k", "a"), ("t", "5")]), "a aGk= 5 []");
        assert_eq!(
            shown(&standard, &[("t", "-1"), ("b", "c")]),
            "null Struct{message=aGk=,b=c,t=-1} 2003 []"
        );
        let headers = [("kafka.record.headers", "true"), ("cps.makeOrderingKeyAttribute", "true")];
        assert_eq!(shown(&headers, &[("message", "c")]), r#"null aGk= 2003 ["message", "orderingKey"]"#);
        assert_eq!(shown(&[("kafka.key.attribute", "orderingKey")], &[]), "lane aGk= 2003 []");
    }

    #[test]
    fn attribute_with_the_name_of_the_data_is_an_error() {
        assert!(
            form(&[])
                .record(message(&[("message", "c")]))
                .unwrap_err()
                .ends_with("kafka.record.headers=true")
        );
    }

    #[test]
    fn partitions_are_javas() {
        let partitions = |scheme| {
            let mut form = form(&[
                ("kafka.partition.scheme", scheme),
                ("kafka.partition.count", "3"),
                ("kafka.key.attribute", "k"),
            ]);
            // Java's hashes are 97, 98, -1008770331 and 98; that of "lane" is 3314156.
            ["a", "b", "orders", "b"]
                .map(|key| form.record(message(&[("k", key)])).unwrap().partition.unwrap_or(-1))
        };
        assert_eq!(partitions("round_robin"), [0, 1, 2, 0]);
        assert_eq!(partitions("hash_key"), [1, 2, 1_008_770_331 % 3, 2]);
        assert_eq!(partitions("ordering_key"), [3_314_156 % 3; 4]);
        assert_eq!(partitions("kafka_partitioner"), [-1; 4]);
    }
}
