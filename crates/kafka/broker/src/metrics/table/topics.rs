//! What producers and consumers do with topics: `kafka.server:type=BrokerTopicMetrics`.

use crate::metrics::metric::{Family, Graph, Metric, Unit, family};

const BY_TOPIC: &[&str] = &["topic"];

family! { "Topics":
    MESSAGES_IN = Metric::counter(
        "kafka_server_brokertopicmetrics_messagesin", Unit::Number, "Records written by producers"
    )
    .by(BY_TOPIC)
    .advice("The value without a label is the total of all topics, including deleted ones. This holds for this whole table.")
    .graph(Graph::Largest("topic"));
    BYTES_IN = Metric::counter(
        "kafka_server_brokertopicmetrics_bytesin", Unit::Bytes, "Bytes written by producers"
    )
    .by(BY_TOPIC)
    .graph(Graph::Largest("topic"));
    BYTES_OUT = Metric::counter(
        "kafka_server_brokertopicmetrics_bytesout", Unit::Bytes, "Bytes sent to consumers"
    )
    .by(BY_TOPIC)
    .graph(Graph::Largest("topic"));
    BYTES_REJECTED = Metric::counter(
        "kafka_server_brokertopicmetrics_bytesrejected", Unit::Bytes, "Bytes of batches refused as too large"
    )
    .by(BY_TOPIC)
    .advice("A producer sends larger batches than the topic's `max.message.bytes` allows.");
    PRODUCE_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_totalproducerequests", Unit::Number, "Partitions named by produce requests"
    )
    .by(BY_TOPIC);
    FAILED_PRODUCE_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_failedproducerequests",
        Unit::Number,
        "Partitions to which a produce request could not write",
    )
    .by(BY_TOPIC)
    .advice("Routine errors, such as a leader that has moved, do not count.")
    .graph(Graph::Largest("topic"));
    FETCH_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_totalfetchrequests", Unit::Number, "Partitions read by fetch requests"
    )
    .by(BY_TOPIC);
    FAILED_FETCH_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_failedfetchrequests",
        Unit::Number,
        "Partitions that a fetch request could not read",
    )
    .by(BY_TOPIC)
    .graph(Graph::Largest("topic"));
    NO_KEY_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_nokeycompactedtopicrecords",
        Unit::Number,
        "Batches refused because a compacted topic needs keys",
    )
    .by(BY_TOPIC);
    INVALID_MAGIC_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidmagicnumberrecords",
        Unit::Number,
        "Batches refused for an unknown format or a broken frame",
    )
    .by(BY_TOPIC);
    INVALID_CRC_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidmessagecrcrecords",
        Unit::Number,
        "Batches refused for a wrong checksum",
    )
    .by(BY_TOPIC)
    .advice("The network or a client's memory corrupts data.");
    INVALID_OFFSET_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidoffsetorsequencerecords",
        Unit::Number,
        "Batches refused because their offsets or sequences are not consecutive",
    )
    .by(BY_TOPIC);
    CONTRACT_REFUSED_RECORDS = Metric::counter(
        "ottla_contract_refused_records", Unit::Number, "Records refused because they break the contract of their topic"
    )
    .by(BY_TOPIC)
    .advice("The console's page of the topic shows who sent them, and why they were refused.");
    CONTRACT_WARNED_RECORDS = Metric::counter(
        "ottla_contract_warned_records", Unit::Number, "Records stored although they break a contract that only warns"
    )
    .by(BY_TOPIC);
}
