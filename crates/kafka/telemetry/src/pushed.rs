//! Decodes the payload of a push.

use std::collections::BTreeMap;

use ottla_record::{Codec, DecompressError, Decompressor};
use prost::Message;

use crate::otlp::{AnyValue, DELTA, KeyValue, MetricsData, Point};
use crate::series::{Change, Kind, SeriesKey};

/// Prefix that Kafka's clients put before every metric name; it carries no information here.
const COMMON_PREFIX: &str = "org.apache.kafka.";

/// Why a push is refused.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// It does not decompress, or decompresses to more bytes than allowed.
    #[error("{0}")]
    Compression(#[from] DecompressError),
    /// It is not a `MetricsData` message.
    #[error("the payload is not valid OpenTelemetry metrics data: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// Its series take too much memory.
    #[error(
        "the pushed client metrics need more than the limit of {0} bytes of memory; subscribe to fewer \
         metrics"
    )]
    TooLarge(usize),
}

/// The metrics of one push.
#[derive(Debug)]
pub struct PushedMetrics {
    pub(crate) changes: Vec<(SeriesKey, Change)>,
}

impl PushedMetrics {
    /// Decodes a push. Decompressed it may have at most `max_bytes`; its series may take at most `max_memory`.
    ///
    /// Gauges and sums are read; histograms are skipped, as no client of Kafka sends any.
    ///
    /// # Errors
    /// If it exceeds a limit or is malformed.
    pub fn read(codec: Codec, bytes: &[u8], max_bytes: usize, max_memory: usize) -> Result<Self, PushError> {
        let mut decompressor = Decompressor::with_limit(max_bytes);
        let bytes = match codec {
            Codec::None => bytes,
            codec => decompressor.decompress(codec, bytes)?,
        };
        let mut reader = Reader { changes: Vec::new(), left: max_memory, max_memory };
        for resource in MetricsData::decode(bytes)?.resources {
            let common = resource.resource.map(|resource| resource.attributes).unwrap_or_default();
            for metric in resource.scopes.into_iter().flat_map(|scope| scope.metrics) {
                if let Some(gauge) = metric.gauge {
                    reader.read(&metric.name, Kind::Gauge, false, &common, gauge.points)?;
                }
                if let Some(sum) = metric.sum {
                    let kind = if sum.is_monotonic { Kind::Counter } else { Kind::Sum };
                    reader.read(&metric.name, kind, sum.temporality == DELTA, &common, sum.points)?;
                }
            }
        }
        Ok(Self { changes: reader.changes })
    }
}

struct Reader {
    changes: Vec<(SeriesKey, Change)>,
    left: usize,
    max_memory: usize,
}

impl Reader {
    fn read(
        &mut self,
        name: &str,
        kind: Kind,
        is_difference: bool,
        common: &[KeyValue],
        points: Vec<Point>,
    ) -> Result<(), PushError> {
        let name = metric_name(name);
        for point in points {
            let Some(value) = point.double.or_else(|| Some(point.integer? as f64)) else { continue };
            let own = point.attributes.iter();
            let labels: BTreeMap<Box<str>, Box<str>> = common.iter().chain(own).filter_map(label).collect();
            let key = SeriesKey { name: name.clone(), kind, labels: labels.into_iter().collect() };
            // A push names a resource's attributes once; here each series has its own copy of them.
            self.left = self.left.checked_sub(key.size()).ok_or(PushError::TooLarge(self.max_memory))?;
            self.changes.push((key, if is_difference { Change::Add(value) } else { Change::Set(value) }));
        }
        Ok(())
    }
}

/// The name in Prometheus' form, without the ending `_total`.
fn metric_name(name: &str) -> Box<str> {
    let name = word(name.strip_prefix(COMMON_PREFIX).unwrap_or(name));
    name.strip_suffix("_total").unwrap_or(&name).into()
}

fn label(attribute: &KeyValue) -> Option<(Box<str>, Box<str>)> {
    let value = match attribute.value.as_ref()? {
        AnyValue { text: Some(text), .. } => text.clone(),
        AnyValue { boolean: Some(value), .. } => value.to_string(),
        AnyValue { integer: Some(value), .. } => value.to_string(),
        AnyValue { double: Some(value), .. } => value.to_string(),
        _ => return None,
    };
    let name = word(&attribute.key);
    // Prometheus reserves names that begin with an underscore.
    let name = name.trim_start_matches('_');
    let name =
        if name.starts_with(|first: char| first.is_ascii_digit()) { format!("_{name}") } else { name.into() };
    (!name.is_empty()).then(|| (name.into(), value.into()))
}

/// Replaces all characters except ASCII letters, digits and underscores.
fn word(text: &str) -> String {
    text.chars().map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '_' }).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use ottla_record::{Compression, Compressor};

    use super::*;
    use crate::otlp::{Gauge, Metric, Resource, ResourceMetrics, ScopeMetrics, Sum};

    fn attribute(key: &str, text: &str) -> KeyValue {
        let value = AnyValue { text: Some(text.to_owned()), ..Default::default() };
        KeyValue { key: key.to_owned(), value: Some(value) }
    }

    pub(crate) fn counter(name: &str, temporality: i32, value: i64) -> Metric {
        let point = Point { integer: Some(value), ..Default::default() };
        let sum = Sum { points: vec![point], temporality, is_monotonic: true };
        Metric { name: name.to_owned(), sum: Some(sum), gauge: None }
    }

    pub(crate) fn gauge(name: &str, topic: &str, value: f64) -> Metric {
        let attributes = vec![attribute("topic", topic)];
        let point = Point { double: Some(value), attributes, ..Default::default() };
        Metric { name: name.to_owned(), gauge: Some(Gauge { points: vec![point] }), sum: None }
    }

    pub(crate) fn encoded(metrics: Vec<Metric>) -> Vec<u8> {
        let resource = Some(Resource { attributes: vec![attribute("client.rack", "r\"1")] });
        let resources = vec![ResourceMetrics { resource, scopes: vec![ScopeMetrics { metrics }] }];
        MetricsData { resources }.encode_to_vec()
    }

    fn read(codec: Codec, bytes: &[u8]) -> Result<Vec<String>, PushError> {
        let pushed = PushedMetrics::read(codec, bytes, 10_000, 1_000)?;
        let text = |(key, change): (SeriesKey, Change)| {
            let labels = key.labels.iter().map(|(name, value)| format!("{name}={value}"));
            let labels = labels.collect::<Vec<_>>().join(",");
            format!("{} {:?} {labels} {change:?}", key.name, key.kind)
        };
        Ok(pushed.changes.into_iter().map(text).collect())
    }

    #[test]
    fn names_and_labels_follow_prometheus() {
        let metrics = vec![
            counter("org.apache.kafka.producer.record.send.total", DELTA, 5),
            gauge("my-metric", "a", 1.5),
        ];
        let bytes = encoded(metrics);
        let expected = [
            "producer_record_send Counter client_rack=r\"1 Add(5.0)",
            "my_metric Gauge client_rack=r\"1,topic=a Set(1.5)",
        ];
        assert_eq!(read(Codec::None, &bytes).unwrap(), expected);
        for codec in Codec::ALL.into_iter().filter(|codec| *codec != Codec::None) {
            let mut packed = Vec::new();
            let compression = Compression::from(codec);
            Compressor::new().compress(compression, &bytes, &mut packed).unwrap();
            assert_eq!(read(codec, &packed).unwrap(), expected, "{codec}");
        }
    }

    #[test]
    fn oversized_pushes_are_refused() {
        let many: Vec<Metric> = (0..20).map(|number| gauge("m", &number.to_string(), 0.0)).collect();
        let bytes = encoded(many);
        assert!(matches!(read(Codec::None, &bytes), Err(PushError::TooLarge(1_000))));
        assert!(matches!(read(Codec::Gzip, &bytes), Err(PushError::Compression(_))));
        assert!(matches!(read(Codec::None, b"no metrics"), Err(PushError::Malformed(_))));
    }
}
