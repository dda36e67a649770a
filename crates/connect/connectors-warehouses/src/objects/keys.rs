//! The settings of the sinks for object stores.

use jiff::tz::TimeZone;
use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connect_data::topics::Settings;

use super::format::{AvroCodec, ParquetCodec};
use super::path_format::PathFormat;

/// Confluent's connector for S3 as the runtime knows it.
pub(super) const S3: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.s3.S3SinkConnector",
    kind: ConnectorKind::Sink,
    version: "10.6.7",
    keys: S3_KEYS,
    needs_java,
};

/// That for Google Cloud Storage.
pub(super) const GCS: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.gcs.GcsSinkConnector",
    version: "10.1.7",
    keys: GCS_KEYS,
    ..S3
};

/// That for Azure Blob Storage.
pub(super) const AZURE: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.azure.blob.AzureBlobStorageSinkConnector",
    version: "1.6.20",
    keys: AZURE_KEYS,
    ..S3
};

/// The names under which the connectors have the same settings.
#[derive(Debug, Clone, Copy)]
pub(super) struct Names {
    pub(super) part_size: &'static str,
    pub(super) retries: &'static str,
    pub(super) backoff: &'static str,
    pub(super) compression: &'static str,
    pub(super) compression_level: &'static str,
}

pub(super) const S3_NAMES: Names = Names {
    part_size: "s3.part.size",
    retries: "s3.part.retries",
    backoff: "s3.retry.backoff.ms",
    compression: "s3.compression.type",
    compression_level: "s3.compression.level",
};

pub(super) const GCS_NAMES: Names = Names {
    part_size: "gcs.part.size",
    retries: "gcs.part.retries",
    backoff: "gcs.retry.backoff.ms",
    compression: "gcs.compression.type",
    compression_level: "gcs.compression.level",
};

pub(super) const AZURE_NAMES: Names = Names {
    part_size: "azblob.block.size",
    retries: "azblob.retry.retries",
    backoff: "azblob.retry.backoff.ms",
    compression: "az.compression.type",
    compression_level: "az.compression.level",
};

/// The smallest part that S3 takes.
const PART_BYTES_MIN: i64 = 5 << 20;

/// The settings that all have, then those of one.
macro_rules! keys {
    ($names:expr, $($own:expr),* $(,)?) => {
        &[
            $($own,)*
            ConfigKey::new("format.class", ConfigType::Class, "The file format: JsonFormat, AvroFormat, ParquetFormat or ByteArrayFormat. The package name is optional.").required().valid_if(Validator::NonEmpty),
            GUESS_COLUMNS,
            ConfigKey::new("flush.size", ConfigType::Int, "Number of records from one topic partition after which the sink completes the partition's open files.").required().valid_if(Validator::AtLeast(1)),
            ConfigKey::new("rotate.interval.ms", ConfigType::Long, "The sink starts a new file when a record's timestamp is this many milliseconds later than that of the file's first record. -1 disables this rotation.").with_default("-1").importance(Importance::High),
            ConfigKey::new("rotate.schedule.interval.ms", ConfigType::Long, "Interval in milliseconds, counted from midnight, at which the sink completes its open files; -1 disables this rotation. With scheduled rotation, a crash can leave the same records in two files.").with_default("-1"),
            ConfigKey::new("topics.dir", ConfigType::String, "The top-level directory that contains the directories of all topics.").with_default("topics").importance(Importance::High),
            ConfigKey::new("partitioner.class", ConfigType::Class, "How a topic's files are divided into directories: DefaultPartitioner, FieldPartitioner, TimeBasedPartitioner, DailyPartitioner or HourlyPartitioner. The package name is optional.").with_default("DefaultPartitioner").importance(Importance::High),
            ConfigKey::new("partition.field.name", ConfigType::List, "The record fields from whose values FieldPartitioner builds directory names.").with_default(""),
            ConfigKey::new("path.format", ConfigType::String, "The pattern of directory names for TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd.").with_default(""),
            ConfigKey::new("partition.duration.ms", ConfigType::Long, "The time span in milliseconds that one directory of TimeBasedPartitioner covers; timestamps are rounded down to a multiple of it. -1 disables rounding.").with_default("-1"),
            ConfigKey::new("locale", ConfigType::String, "The language of month and day names in path.format.").with_default("en"),
            ConfigKey::new("timezone", ConfigType::String, "The time zone for directory names and scheduled rotation, such as Europe/Berlin.").with_default("UTC").valid_if(Validator::Checked(zone_error)),
            ConfigKey::new("timestamp.extractor", ConfigType::String, "The timestamp that determines a record's directory: the record's timestamp (Record), a field (RecordField) or the time of writing (Wallclock). With Wallclock, a crash can leave the same records in two files.").with_default("Record").valid_if(Validator::OneOf(&["Record", "RecordField", "Wallclock"])),
            ConfigKey::new("timestamp.field", ConfigType::String, "The record field that contains the timestamp if timestamp.extractor is RecordField.").with_default("timestamp"),
            ConfigKey::new("schema.compatibility", ConfigType::String, "How the sink handles schema evolution. NONE starts a new file whenever the schema changes; the other values convert records of a compatible schema version to the schema of the open file.").with_default("NONE").valid_if(Validator::OneOf(&["NONE", "BACKWARD", "FORWARD", "FULL"])).importance(Importance::High),
            ConfigKey::new("behavior.on.null.values", ConfigType::String, "How to handle tombstones: skip them (ignore) or treat them as errors (fail). The value write requires the Java worker.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["ignore", "fail", "write"])).importance(Importance::Low),
            ConfigKey::new("avro.codec", ConfigType::String, "The compression codec for Avro files: null (no compression), deflate or snappy.").with_default("null").importance(Importance::Low),
            ConfigKey::new("parquet.codec", ConfigType::String, "The compression codec for Parquet files: none, gzip, snappy or zstd.").with_default("snappy").importance(Importance::Low),
            ConfigKey::new($names.compression, ConfigType::String, "The compression of files in JsonFormat or ByteArrayFormat: none or gzip.").with_default("none").valid_if(Validator::OneOf(&["none", "gzip"])).importance(Importance::Low),
            ConfigKey::new($names.compression_level, ConfigType::Int, "The gzip compression level, from 0 to 9. -1 selects the default level.").with_default("-1").valid_if(Validator::Checked(level_error)).importance(Importance::Low),
            ConfigKey::new($names.part_size, ConfigType::Int, "The size in bytes of the parts in which large files are uploaded. Each open file uses this much memory.").with_default("5242880").valid_if(Validator::AtLeast(PART_BYTES_MIN)),
            ConfigKey::new($names.retries, ConfigType::Int, "Number of retries of a failed request before the task is reported as failing. The task then restarts automatically.").with_default("3").valid_if(Validator::AtLeast(0)),
            ConfigKey::new($names.backoff, ConfigType::Long, "Delay in milliseconds before the first retry of a failed request. The delay doubles with each further retry.").with_default("200").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("json.decimal.format", ConfigType::String, "Whether JsonFormat writes decimals as Base64 strings (BASE64) or as numbers (NUMERIC).").with_default("BASE64").valid_if(Validator::OneOfAnyCase(&["BASE64", "NUMERIC"])).importance(Importance::Low),
            ConfigKey::new("format.bytearray.extension", ConfigType::String, "The file name extension for ByteArrayFormat.").with_default(".bin").importance(Importance::Low),
            ConfigKey::new("format.bytearray.separator", ConfigType::String, "The text that follows each record in ByteArrayFormat. Write \\n for a line break.").with_default("\n").importance(Importance::Low),
            ConfigKey::new("connect.meta.data", ConfigType::Boolean, "Whether the schemas in Avro files include Kafka Connect's type metadata.").with_default("true").importance(Importance::Low),
            ConfigKey::new("enhanced.avro.schema.support", ConfigType::Boolean, "Whether enums keep their enum type in Avro files.").with_default("false").importance(Importance::Low),
            ConfigKey::new("store.url", ConfigType::String, "The URL of a compatible object store to use instead of the cloud provider's, such as http://localhost:9000.").with_default("").valid_if(Validator::Checked(url_error)).importance(Importance::Low),
            ConfigKey::new("ottla.credentials", ConfigType::String, "Where the sink gets its cloud credentials: only from the configured keys (settings), or from the identity of the machine that runs the node (machine).").with_default("settings").valid_if(Validator::OneOf(&["settings", "machine"])).importance(Importance::Low),
            ConfigKey::new("file.delim", ConfigType::String, "The separator between the topic, the partition and the offset in file names.").with_default("+").importance(Importance::Low),
            ConfigKey::new("directory.delim", ConfigType::String, "The separator between directories in object names.").with_default("/").valid_if(Validator::NonEmpty).importance(Importance::Low),
            ConfigKey::new("filename.offset.zero.pad.width", ConfigType::Int, "Minimum number of digits of the offset in file names. Shorter offsets are padded with zeros.").with_default("10").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("storage.class", ConfigType::Class, "No effect here: the connector class determines the object store.").importance(Importance::Low),
            ConfigKey::new("schema.generator.class", ConfigType::Class, "No effect here.").importance(Importance::Low),
            ConfigKey::new("schemas.cache.config", ConfigType::Int, "No effect here.").with_default("1000").importance(Importance::Low),
            ConfigKey::new("retry.backoff.ms", ConfigType::Long, "No effect here: the task restarts automatically.").with_default("5000").importance(Importance::Low),
            ConfigKey::new("append.late.data", ConfigType::Boolean, "No effect here: late records get a file in the directory of their time.").with_default("false").importance(Importance::Low),
        ]
    };
}

#[rustfmt::skip]
pub(super) const S3_KEYS: &[ConfigKey] = keys![
    S3_NAMES,
    ConfigKey::new("s3.bucket.name", ConfigType::String, "The bucket to which the sink writes.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("s3.region", ConfigType::String, "The AWS region of the bucket.").with_default("us-west-2"),
    ConfigKey::new("aws.access.key.id", ConfigType::String, "The AWS access key ID. If it is not set, the environment variable AWS_ACCESS_KEY_ID is used.").importance(Importance::High),
    ConfigKey::new("aws.secret.access.key", ConfigType::Password, "The AWS secret access key. If it is not set, the environment variable AWS_SECRET_ACCESS_KEY is used.").importance(Importance::High),
    ConfigKey::new("s3.path.style.access.enabled", ConfigType::Boolean, "Whether request URLs contain the bucket name in the path instead of the host name.").with_default("true").importance(Importance::Low),
    ConfigKey::new("s3.ssea.name", ConfigType::String, "The server-side encryption for files: AES256 or aws:kms.").with_default("").valid_if(Validator::OneOf(&["", "AES256", "aws:kms"])).importance(Importance::Low),
    ConfigKey::new("s3.sse.kms.key.id", ConfigType::String, "The ID of the KMS key that encrypts files if s3.ssea.name is aws:kms.").with_default("").importance(Importance::Low),
];

#[rustfmt::skip]
pub(super) const GCS_KEYS: &[ConfigKey] = keys![
    GCS_NAMES,
    ConfigKey::new("gcs.bucket.name", ConfigType::String, "The bucket to which the sink writes.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("gcs.credentials.path", ConfigType::String, "The path of a service account key file. If it is not set, the environment variable GOOGLE_APPLICATION_CREDENTIALS is used.").importance(Importance::High),
    ConfigKey::new("gcs.credentials.json", ConfigType::Password, "The service account key as JSON text, as an alternative to gcs.credentials.path."),
];

#[rustfmt::skip]
pub(super) const AZURE_KEYS: &[ConfigKey] = keys![
    AZURE_NAMES,
    ConfigKey::new("azblob.account.name", ConfigType::String, "The name of the Azure storage account. If it is not set, the environment variable AZURE_STORAGE_ACCOUNT_NAME is used.").importance(Importance::High),
    ConfigKey::new("azblob.account.key", ConfigType::Password, "The access key of the Azure storage account. If it is not set, the environment variable AZURE_STORAGE_ACCOUNT_KEY is used.").importance(Importance::High),
    ConfigKey::new("azblob.container.name", ConfigType::String, "The container to which the sink writes.").with_default("default").valid_if(Validator::NonEmpty),
];

/// The packages of Confluent's classes for each store.
const PACKAGES: [&str; 4] = [
    "io.confluent.connect.s3.format.",
    "io.confluent.connect.gcs.format.",
    "io.confluent.connect.azure.blob.format.",
    "io.confluent.connect.storage.partitioner.",
];

/// The name of a class of Confluent's without its package, or the whole name of another class.
pub(super) fn simple_name(class: &str) -> &str {
    let is_confluents = PACKAGES.iter().any(|package| class.starts_with(package));
    if is_confluents { class.rsplit('.').next().unwrap_or(class) } else { class }
}

/// Settings with the values that need no Java; any other does. An empty value needs none.
const BUILT_IN_VALUES: [(&str, &[&str]); 20] = [
    ("format.class", &["JsonFormat", "AvroFormat", "ParquetFormat", "ByteArrayFormat"]),
    (
        "partitioner.class",
        &[
            "DefaultPartitioner",
            "FieldPartitioner",
            "TimeBasedPartitioner",
            "DailyPartitioner",
            "HourlyPartitioner",
        ],
    ),
    ("timestamp.extractor", &["Record", "RecordField", "Wallclock"]),
    ("behavior.on.null.values", &["ignore", "fail"]),
    (
        "s3.credentials.provider.class",
        &[
            "com.amazonaws.auth.DefaultAWSCredentialsProviderChain",
            "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
        ],
    ),
    ("s3.acl.canned", &[]),
    ("s3.object.tagging", &["false"]),
    ("s3.proxy.url", &[]),
    ("s3.sse.customer.key", &[]),
    ("s3.wan.mode", &["false"]),
    ("gcs.credentials.provider.class", &[]),
    ("gcs.proxy.url", &[]),
    ("azblob.proxy.url", &[]),
    ("azblob.retry.secondary.host", &[]),
    ("hive.integration", &["false"]),
    ("keys.format.class", &[]),
    ("headers.format.class", &[]),
    ("store.kafka.headers", &["false"]),
    ("store.kafka.keys", &["false"]),
    ("allow.optional.map.keys", &["false"]),
];

/// The first setting that only Confluent's own class can follow.
fn needs_java(settings: &Settings) -> Option<String> {
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let named = |key: &str| Some(format!("{key}={}", value(key)));
    // Variables such as `${env:FORMAT}` have their values only in the task.
    let is_set = |key: &str| !value(key).is_empty() && !value(key).contains("${");
    for (key, built_in) in BUILT_IN_VALUES {
        let name = simple_name(value(key));
        if is_set(key) && !built_in.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return named(key);
        }
    }
    let codecs = [
        ("avro.codec", AvroCodec::ALL.map(AvroCodec::name).to_vec()),
        ("parquet.codec", ParquetCodec::ALL.map(ParquetCodec::name).to_vec()),
    ];
    for (key, codecs) in codecs {
        if is_set(key) && !codecs.contains(&value(key)) {
            return named(key);
        }
    }
    let language = value("locale").split(['-', '_']).next().unwrap_or_default();
    let has_names =
        || PathFormat::new(value("path.format"), TimeZone::UTC, -1).is_ok_and(|format| format.has_names());
    if is_set("locale") && !language.eq_ignore_ascii_case("en") && has_names() {
        return named("locale");
    }
    None
}

/// Keys that count only if another one has one of these values.
const DEPENDENT_KEYS: [(&str, &str, &[&str]); 11] = [
    ("s3.sse.kms.key.id", "s3.ssea.name", &["aws:kms"]),
    ("partition.field.name", "partitioner.class", &["FieldPartitioner"]),
    ("path.format", "partitioner.class", &["TimeBasedPartitioner"]),
    ("partition.duration.ms", "partitioner.class", &["TimeBasedPartitioner"]),
    ("timestamp.field", "timestamp.extractor", &["RecordField"]),
    (
        "timestamp.extractor",
        "partitioner.class",
        &["TimeBasedPartitioner", "DailyPartitioner", "HourlyPartitioner"],
    ),
    (S3_NAMES.compression, "format.class", &["JsonFormat", "ByteArrayFormat"]),
    (GCS_NAMES.compression, "format.class", &["JsonFormat", "ByteArrayFormat"]),
    (AZURE_NAMES.compression, "format.class", &["JsonFormat", "ByteArrayFormat"]),
    ("avro.codec", "format.class", &["AvroFormat"]),
    ("parquet.codec", "format.class", &["ParquetFormat"]),
];

/// Keys of Confluent's connectors that would change files or their names there, each with the value that changes nothing.
const IGNORED_KEYS: [(&str, &str); 7] = [
    ("s3.schema.partition.affix.type", "NONE"),
    ("partitioner.max.open.files", "-1"),
    ("rotate.file.on.partition.change", "false"),
    ("max.write.duration.ms", ""),
    ("enable.conditional.writes", "false"),
    ("report.null.values.to.dlq", "false"),
    ("append.late.data", "false"),
];

/// The keys among these settings that have no effect.
pub(super) fn without_effect(settings: &Settings) -> Vec<String> {
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let is_set = |key: &str| !["", "none", "null", "-1"].contains(&value(key));
    let is_unused = |(key, other, values): &(&str, &str, &[&str])| {
        is_set(key) && !value(other).contains("${") && !values.contains(&simple_name(value(other)))
    };
    let is_ignored = |(key, neutral): &(&str, &str)| is_set(key) && !value(key).eq_ignore_ascii_case(neutral);
    let unused = DEPENDENT_KEYS.into_iter().filter(is_unused).map(|(key, ..)| key);
    let ignored = IGNORED_KEYS.into_iter().filter(is_ignored).map(|(key, _)| key);
    let logins = ["aws.access.key.id", "gcs.credentials.path", "azblob.account.key"].into_iter();
    let logins = logins.filter(|key| is_set(key) && value("ottla.credentials") == "machine");
    unused.chain(ignored).chain(logins).map(str::to_owned).collect()
}

fn zone_error(name: &str) -> Option<String> {
    let is_right = name.is_empty() || name.contains("${") || TimeZone::get(name).is_ok();
    (!is_right).then(|| "expected a name such as Europe/Berlin or UTC".to_owned())
}

fn url_error(url: &str) -> Option<String> {
    let is_url =
        url.is_empty() || url.contains("${") || url.starts_with("http://") || url.starts_with("https://");
    (!is_url).then(|| "expected http://HOST:PORT or https://HOST:PORT".to_owned())
}

fn level_error(level: &str) -> Option<String> {
    let is_right = level.contains("${") || level.parse().is_ok_and(|level: i64| (-1..=9).contains(&level));
    (!is_right).then(|| "expected a number from -1 to 9".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(key: &str, value: &str) -> Option<String> {
        needs_java(&Settings::from_iter([(key.to_owned(), value.to_owned())]))
    }

    #[test]
    fn classes_with_and_without_their_package_are_built_in() {
        for (key, value) in [
            ("format.class", "io.confluent.connect.s3.format.parquet.ParquetFormat"),
            ("format.class", "io.confluent.connect.azure.blob.format.json.JsonFormat"),
            ("format.class", "AvroFormat"),
            ("format.class", "${env:FORMAT}"),
            ("partitioner.class", "io.confluent.connect.storage.partitioner.HourlyPartitioner"),
            ("parquet.codec", "zstd"),
            ("s3.wan.mode", "FALSE"),
            ("s3.proxy.url", ""),
            ("locale", "de-DE"),
        ] {
            assert_eq!(reason(key, value), None, "{key}={value}");
        }
    }

    #[test]
    fn keys_without_effect_are_named() {
        let pairs = [
            ("format.class", "io.confluent.connect.s3.format.parquet.ParquetFormat"),
            ("parquet.codec", "zstd"),
            ("s3.compression.type", "gzip"),
            ("s3.sse.kms.key.id", "a"),
            ("s3.schema.partition.affix.type", "PREFIX"),
            ("enable.conditional.writes", "false"),
        ];
        let settings = pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let named = ["s3.sse.kms.key.id", "s3.compression.type", "s3.schema.partition.affix.type"];
        assert_eq!(without_effect(&settings), named);
    }

    #[test]
    fn other_classes_need_java() {
        for (key, value) in [
            ("format.class", "com.example.JsonFormat"),
            ("format.class", "io.confluent.connect.s3.format.orc.OrcFormat"),
            ("partitioner.class", "com.example.ByColour"),
            ("parquet.codec", "brotli"),
            ("store.kafka.keys", "true"),
            ("behavior.on.null.values", "write"),
        ] {
            assert_eq!(reason(key, value), Some(format!("{key}={value}")));
        }
    }

    #[test]
    fn names_of_months_in_other_languages_need_java() {
        let pairs = [("locale", "de"), ("path.format", "MMMM")];
        let settings = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(needs_java(&settings.into_iter().collect()), Some("locale=de".to_owned()));
    }
}
