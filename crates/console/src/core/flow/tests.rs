use ottla_telemetry::TopicProducer;
use ottla_wire::ErrorCode;

use super::*;

fn flow() -> Flow {
    let topic = |name: &str| TopicSummary {
        name: name.to_owned(),
        is_internal: name.starts_with('_'),
        ..TopicSummary::default()
    };
    Flow::new(&["orders", "sums", "_own"].map(topic), |_| Some(9.0))
}

fn producer(client: &str, topic: &str, per_second: i64) -> TopicProducer {
    TopicProducer {
        topic: topic.into(),
        client_id: client.into(),
        records_per_minute: per_second * 60,
        ..TopicProducer::default()
    }
}

fn group(topic: &str, partitions: &[(i64, Option<i64>)]) -> Group {
    let readings = partitions.iter().map(|&(offset, lag)| Reading { offset, lag }).collect();
    Group { topics: [(topic.to_owned(), readings)].into(), ..Group::default() }
}

fn queries() -> Value {
    let query = json!({
        "id": "CTAS_A-B_1", "state": "ERROR", "queryString": "secret", "error": "secret", "skippedRecords": 3, "lastProblem": "secret"
    });
    json!({"sourceDescriptions": [{"topic": "orders", "readQueries": [query]}, {"topic": "sums", "writeQueries": [query]}]})
}

fn links(flow: &Flow) -> Vec<String> {
    let line = |((from, to), link): (&Ends, &Link)| {
        let rate = link.rate.map(|rate| format!(" {rate}/s")).unwrap_or_default();
        let lag = link.lag.map(|lag| format!(" lag {lag}")).unwrap_or_default();
        format!("{} > {}{rate}{lag}", from.text(), to.text())
    };
    flow.links.iter().map(line).collect()
}

#[test]
fn reports_of_three_brokers_add_up() {
    let mut flow = flow();
    let error_code = ErrorCode::InvalidRecord.number();
    let producers = [1, 2, 3].map(|rate| TopicProducer { error_code, ..producer("shop", "orders", rate) });
    flow.add_producers(&producers);
    flow.set_topic_rates(&producers);
    assert_eq!(links(&flow), ["producer:shop > topic:orders 6/s"]);
    assert_eq!(flow.vertex(&Kind::Producer.id("shop")).concerns.len(), 1);
    assert_eq!(
        ["orders", "sums"].map(|name| flow.vertex(&Kind::Topic.id(name)).rate),
        [Some(6.0), Some(9.0)]
    );
}

#[test]
fn sink_owns_its_group_and_its_dead_letters() {
    let mut flow = flow();
    let config = json!({"topics": "hidden, orders", "errors.deadletterqueue.topic.name": "sums"});
    flow.add_connector("s3-1", &json!({"info": {"config": config}, "status": {"type": "sink"}}), Vec::new());
    flow.add_group("connect-s3-1", &group("orders", &[(5, Some(2)), (1, Some(3))]), &[]);
    flow.add_producers(&[producer("connector-dlq-producer-s3-1-0", "sums", 1)]);
    assert_eq!(links(&flow), ["topic:orders > sink:s3-1 lag 5", "sink:s3-1 > topic:sums 1/s"]);
    assert!(flow.vertex(&Kind::Topic.id("sums")).has_dead_letters);
}

#[test]
fn query_owns_its_group_and_its_producers() {
    let mut flow = flow();
    flow.add_queries(&queries(), true);
    flow.add_group("_confluent-ksql-default_query_CTAS_A-B_1", &group("orders", &[(5, Some(2))]), &[]);
    flow.add_producers(&[producer("CTAS_A-B_1-x-y", "sums", 1), producer("CTAS_A-B_1-z", "sums", 1)]);
    assert_eq!(links(&flow), ["topic:orders > query:CTAS_A-B_1 lag 2", "query:CTAS_A-B_1 > topic:sums 2/s"]);
    assert_eq!(flow.vertex(&Kind::Query.id("CTAS_A-B_1")).concerns.len(), 2);
}

#[test]
fn query_has_the_state_of_all_servers() {
    let mut flow = flow();
    flow.add_queries(&queries(), true);
    flow.add_queries(&json!({"queries": [{"id": "CTAS_A-B_1", "skippedRecords": 77}]}), true);
    assert_eq!(flow.vertex(&Kind::Query.id("CTAS_A-B_1")).concerns[0].text, "Skipped messages: 77.");
}

#[test]
fn hidden_topics_owners_and_statements_are_not_named() {
    let mut flow = flow();
    flow.add_queries(&queries(), false);
    for topic in ["secret", "_own"] {
        flow.add_group("secret", &group(topic, &[(0, None)]), &[]);
        flow.add_producers(&[producer("secret", topic, 1)]);
    }
    flow.add_producers(
        &["connector-producer-secret-0", "CSAS_secret_2-x"].map(|id| producer(id, "orders", 1)),
    );
    let shown = flow.to_json().to_string();
    assert!(!shown.contains("secret") && shown.contains("Kafka Connect"), "{shown}");
}

#[test]
fn clients_of_the_gateway_are_devices_and_webhooks() {
    let mut flow = flow();
    flow.add_webhook(&json!({"name": "stripe", "topic": "orders"}), 0);
    let doors = ["mqtt", "producer-mqtt-1", "webhooks"];
    flow.add_producers(&doors.map(|door| producer(&format!("ottla-gateway-{door}"), "orders", 1)));
    assert_eq!(links(&flow), ["mqtt:MQTT devices > topic:orders 2/s", "webhook:stripe > topic:orders 1/s"]);
}

#[test]
fn shared_producer_of_views_is_the_view_of_its_topic() {
    let mut flow = flow();
    flow.add_queries(&json!({"queries": [{"id": "MV_sums_1", "sinkKafkaTopics": ["sums"]}]}), true);

    flow.add_producers(&[producer("ottla-gateway-views", "sums", 2)]);

    assert_eq!(links(&flow), ["query:MV_sums_1 > topic:sums 2/s"]);
}

#[test]
fn lag_is_unknown_without_an_end_or_a_commit() {
    let mut flow = flow();
    flow.add_group("a", &group("orders", &[(i64::MAX, Some(1)), (1, None)]), &[]);
    flow.add_group("b", &Group { is_share_group: true, ..group("orders", &[]) }, &[]);
    assert_eq!(links(&flow), ["topic:orders > group:a", "topic:orders > share-group:b"]);
}

#[test]
fn rate_of_a_group_follows_its_commits() {
    let mut meter = RateMeter::default();
    for (second, offset, lag, rate) in [
        (0, 100, 500, None),
        (5, 200, 500, Some(20.0)),
        (10, 200, 500, Some(10.0)),
        (15, 150, 500, None),
        (500, 900, 500, None),
        (505, 900, 40, Some(0.0)),
        (510, 901, 40, Some(9.0)),
    ] {
        let mut flow = flow();
        flow.add_group("a", &group("orders", &[(offset, Some(lag))]), &[]);
        meter.measure(&mut flow, second * 1000);
        assert_eq!(flow.links.values().next().unwrap().rate, rate, "after {second} s");
    }
}

#[test]
fn application_of_kafka_streams_is_one_box() {
    let mut flow = flow();
    flow.add_group("my-app", &group("orders", &[]), &[]);
    flow.add_producers(&[producer("my-app-7f-3a-StreamThread-1-producer", "orders", 1)]);
    assert_eq!(links(&flow), ["topic:orders > group:my-app", "group:my-app > topic:orders 1/s"]);
}
