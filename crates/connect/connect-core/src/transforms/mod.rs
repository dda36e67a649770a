//! The transforms and predicates that are built in, with the settings, results and errors of the Java classes
//! whose names they have: those of Apache Kafka Connect 4.3 and some of Debezium 3.7.
//!
//! [`Chain::read`] reads the settings of a connector, [`Chain::apply`] changes a record.
//!
//! Without a schema, Java keeps times as objects. Here they are milliseconds since 1970.
//!
//! Where Java's class makes a wrong value in silence, the value is right here, or the record is refused.

mod cast;
mod chain;
mod data;
mod debezium;
mod extract_field;
mod failure;
mod flatten;
mod header_from;
mod headers;
mod hoist_field;
mod insert_field;
mod mask_field;
mod options;
mod path;
mod predicates;
mod replace_field;
mod routers;
mod set_schema_metadata;
mod timestamp_converter;
mod unused;
mod value_to_key;

pub use self::chain::Chain;
use self::chain::{Part, Predicate, Transform};
pub use self::debezium::extended_json;
pub use self::failure::TransformError;
use self::options::Problem;
use crate::{ConfigKey, KeyValues};

const KAFKA: &str = "4.3.1";
const DEBEZIUM: &str = "3.7.1.Final";

/// A transform that is built in.
#[derive(Debug, Clone, Copy)]
pub struct TransformClass {
    /// The Java class.
    pub class: &'static str,
    /// The version of the Java class that it follows.
    pub version: &'static str,
    /// Its settings, which stand behind `transforms.NAME.`.
    pub keys: &'static [ConfigKey],
    part: Part,
    build: Build,
}

type Build = fn(&KeyValues<'_>, Part) -> Result<Box<dyn Transform>, Problem>;

/// A predicate that is built in.
#[derive(Debug, Clone, Copy)]
pub struct PredicateClass {
    /// The Java class.
    pub class: &'static str,
    /// The version of the Java class that it follows.
    pub version: &'static str,
    /// Its settings, which stand behind `predicates.NAME.`.
    pub keys: &'static [ConfigKey],
    build: fn(&KeyValues<'_>) -> Result<Predicate, Problem>,
}

macro_rules! kafka {
    ($name:literal, $part:ident, $file:ident) => {
        TransformClass {
            class: concat!("org.apache.kafka.connect.transforms.", $name),
            version: KAFKA,
            keys: $file::KEYS,
            part: Part::$part,
            build: $file::build,
        }
    };
}

macro_rules! debezium {
    ($name:literal, $file:ident) => {
        TransformClass {
            class: concat!("io.debezium.", $name),
            version: DEBEZIUM,
            keys: debezium::$file::KEYS,
            part: Part::Value,
            build: debezium::$file::build,
        }
    };
}

use self::headers::{drop as drop_headers, insert as insert_header};
use self::predicates::filter;
use self::routers::{regex as regex_router, timestamp as timestamp_router};

/// All transforms.
pub const TRANSFORMS: &[TransformClass] = &[
    kafka!("Cast$Key", Key, cast),
    kafka!("Cast$Value", Value, cast),
    kafka!("DropHeaders", Value, drop_headers),
    kafka!("ExtractField$Key", Key, extract_field),
    kafka!("ExtractField$Value", Value, extract_field),
    kafka!("Filter", Value, filter),
    kafka!("Flatten$Key", Key, flatten),
    kafka!("Flatten$Value", Value, flatten),
    kafka!("HeaderFrom$Key", Key, header_from),
    kafka!("HeaderFrom$Value", Value, header_from),
    kafka!("HoistField$Key", Key, hoist_field),
    kafka!("HoistField$Value", Value, hoist_field),
    kafka!("InsertField$Key", Key, insert_field),
    kafka!("InsertField$Value", Value, insert_field),
    kafka!("InsertHeader", Value, insert_header),
    kafka!("MaskField$Key", Key, mask_field),
    kafka!("MaskField$Value", Value, mask_field),
    kafka!("RegexRouter", Value, regex_router),
    kafka!("ReplaceField$Key", Key, replace_field),
    kafka!("ReplaceField$Value", Value, replace_field),
    kafka!("SetSchemaMetadata$Key", Key, set_schema_metadata),
    kafka!("SetSchemaMetadata$Value", Value, set_schema_metadata),
    kafka!("TimestampConverter$Key", Key, timestamp_converter),
    kafka!("TimestampConverter$Value", Value, timestamp_converter),
    kafka!("TimestampRouter", Value, timestamp_router),
    kafka!("ValueToKey", Value, value_to_key),
    debezium!("transforms.ExtractNewRecordState", extract_new_record_state),
    debezium!("connector.mongodb.transforms.ExtractNewDocumentState", extract_new_document_state),
    debezium!("transforms.outbox.EventRouter", event_router),
    debezium!("transforms.ByLogicalTableRouter", by_logical_table_router),
    debezium!("transforms.ToLogicalTopicRouter", to_logical_topic_router),
    debezium!(
        "connector.postgresql.transforms.DecodeLogicalDecodingMessageContent",
        decode_logical_decoding_message_content
    ),
];

/// All predicates.
pub const PREDICATES: &[PredicateClass] = predicates::ALL;

/// The Java classes of all transforms.
pub const TRANSFORM_NAMES: &[&str] = &{
    let mut names = [""; TRANSFORMS.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = TRANSFORMS[index].class;
        index += 1;
    }
    names
};

/// The Java classes of all predicates.
pub const PREDICATE_NAMES: &[&str] = &{
    let mut names = [""; PREDICATES.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = PREDICATES[index].class;
        index += 1;
    }
    names
};
