//! The services beside Kafka that run in the node, except for connectors.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family, recent_growth};

family! { "Services":
    REQUESTS = Metric::counter("ottla_service_requests", Unit::Number, "HTTP requests that a service has answered, by their status")
    .by(&["service", "status"])
    .advice("401 is a missing or wrong login, 403 a missing right.")
    .graph(Graph::Largest("service"));
    REQUEST_TIME = Metric::counter("ottla_service_request_milliseconds", Unit::Milliseconds, "Time until these answers began")
    .by(&["service"]);
    SUBJECTS = Metric::gauge("ottla_registry_subjects", Unit::Number, "Subjects in the schema registry");
    SCHEMAS = Metric::gauge("ottla_registry_schemas", Unit::Number, "Schemas in the schema registry");
    IS_LEADER = Metric::gauge("ottla_registry_leader", Unit::Number, "1 if this node's registry writes the schemas of the cluster");
    QUERY_STATUS = Metric::gauge("ottla_sql_query_status", Unit::Number, "1 with the state of a persistent query on this node as a label")
    .by(&["query", "status"])
    .alert(Alert {
        name: "OttlaQueryHasFailed",
        expression: "ottla_sql_query_status{status=\"error\"}",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "The query {{ $labels.query }} on {{ $labels.instance }} has failed.",
        remedy: "EXPLAIN with the query's id shows the cause.",
    });
    QUERY_RECORDS = Metric::counter("ottla_sql_query_records", Unit::Number, "Records that a persistent query has read on this node")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    QUERY_SKIPPED = Metric::counter("ottla_sql_query_skipped_records", Unit::Number, "Records that a persistent query could not read or compute")
    .by(&["query"])
    .graph(Graph::Largest("query"))
    .alert(Alert {
        name: "OttlaQuerySkipsRecords",
        expression: recent_growth!("ottla_sql_query_skipped_records_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "The query {{ $labels.query }} on {{ $labels.instance }} has skipped records.",
        remedy: "SHOW QUERIES has the last cause.",
    });
    WEBHOOK_EVENTS = Metric::counter("ottla_webhook_events", Unit::Number, "Events that a webhook has stored, dropped as repeats, or refused")
    .by(&["webhook", "outcome"]);
    REST_CONSUMERS = Metric::gauge("ottla_rest_consumers", Unit::Number, "Consumers that the REST proxy keeps on this node");
    MQTT_CONNECTIONS = Metric::gauge("ottla_mqtt_connections", Unit::Number, "MQTT clients that are connected to this node");
    MQTT_MESSAGES = Metric::counter("ottla_mqtt_messages", Unit::Number, "Messages from and to MQTT clients")
    .by(&["direction"]);
    MQTT_SKIPPED = Metric::counter("ottla_mqtt_skipped_records", Unit::Number, "Records that MQTT subscribers have passed without reading them")
    .alert(Alert {
        name: "OttlaMqttSkipsRecords",
        expression: recent_growth!("ottla_mqtt_skipped_records_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "MQTT subscribers of {{ $labels.instance }} have missed records.",
        remedy: "The node's log names client and topic. Raise the topic's retention, or ottla.mqtt.offline.bytes.",
    });
}
