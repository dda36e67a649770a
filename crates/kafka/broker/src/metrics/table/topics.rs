//! What producers and consumers do with topics: `kafka.server:type=BrokerTopicMetrics`.

use crate::metrics::metric::{Family, Graph, Metric, Unit, family};

const BY_TOPIC: &[&str] = &["topic"];

family! { "Topics":
    MESSAGES_IN = Metric::counter(
        "kafka_server_brokertopicmetrics_messagesin", Unit::Number, "Records written by producers"
    )
    .by(BY_TOPIC)
    .advice("For every metric in this table, the series without a `topic` label is the total of all topics, including deleted topics.")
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
        "kafka_server_brokertopicmetrics_bytesrejected", Unit::Bytes, "Bytes of batches rejected as too large"
    )
    .by(BY_TOPIC)
    .advice("It increases when a producer sends batches that exceed the topic's `max.message.bytes`.");
    PRODUCE_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_totalproducerequests", Unit::Number, "Produce requests, counted once for each partition in the request"
    )
    .by(BY_TOPIC);
    FAILED_PRODUCE_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_failedproducerequests",
        Unit::Number,
        "Failed produce requests, counted per partition",
    )
    .by(BY_TOPIC)
    .advice("Routine errors, such as a leader change, are not included.")
    .graph(Graph::Largest("topic"));
    FETCH_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_totalfetchrequests", Unit::Number, "Fetch requests, counted once for each partition that is read"
    )
    .by(BY_TOPIC);
    FAILED_FETCH_REQUESTS = Metric::counter(
        "kafka_server_brokertopicmetrics_failedfetchrequests",
        Unit::Number,
        "Failed fetch requests, counted per partition",
    )
    .by(BY_TOPIC)
    .graph(Graph::Largest("topic"));
    NO_KEY_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_nokeycompactedtopicrecords",
        Unit::Number,
        "Batches rejected because a record for a compacted topic has no key",
    )
    .by(BY_TOPIC);
    INVALID_MAGIC_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidmagicnumberrecords",
        Unit::Number,
        "Batches rejected because their format is unknown or malformed",
    )
    .by(BY_TOPIC);
    INVALID_CRC_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidmessagecrcrecords",
        Unit::Number,
        "Batches rejected because their checksum is wrong",
    )
    .by(BY_TOPIC)
    .advice("An increase means that the network or a client's memory is corrupting data.");
    INVALID_OFFSET_RECORDS = Metric::counter(
        "kafka_server_brokertopicmetrics_invalidoffsetorsequencerecords",
        Unit::Number,
        "Batches rejected because their offsets or sequence numbers are not consecutive",
    )
    .by(BY_TOPIC);
    CONTRACT_REFUSED_RECORDS = Metric::counter(
        "ottla_contract_refused_records", Unit::Number, "Records rejected because they violate their topic's data contract"
    )
    .by(BY_TOPIC)
    .advice("The topic's page in the console shows who sent the records and why they were rejected.");
    CONTRACT_WARNED_RECORDS = Metric::counter(
        "ottla_contract_warned_records", Unit::Number, "Records that violate their topic's data contract but were stored because the contract is in warn mode"
    )
    .by(BY_TOPIC);
}
