//! The services beside Kafka that run in the node, except for connectors.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family, recent_growth};

family! { "Services":
    REQUESTS = Metric::counter("ottla_service_requests", Unit::Number, "HTTP requests that a service has handled, by status code")
    .by(&["service", "status"])
    .advice("Status 401 means missing or wrong credentials, and 403 means a missing permission.")
    .graph(Graph::Largest("service"));
    REQUEST_TIME = Metric::counter("ottla_service_request_milliseconds", Unit::Milliseconds, "Total time that a service took to begin its HTTP responses")
    .by(&["service"]);
    SUBJECTS = Metric::gauge("ottla_registry_subjects", Unit::Number, "Subjects in the schema registry");
    SCHEMAS = Metric::gauge("ottla_registry_schemas", Unit::Number, "Schemas in the schema registry");
    IS_LEADER = Metric::gauge("ottla_registry_leader", Unit::Number, "1 if this node's schema registry is the leader, which writes the cluster's schemas");
    QUERY_STATUS = Metric::gauge("ottla_sql_query_status", Unit::Number, "Always 1, with the state of a persistent query on this node in the status label. The status is `mirrored` while the query waits for the promotion of a mirror. A materialized view also has the status `degraded` if its contents differ from the result of its query, or if it reads from such a view")
    .by(&["query", "status"])
    .alert(Alert {
        name: "OttlaQueryHasFailed",
        expression: "ottla_sql_query_status{status=\"error\"}",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "The query {{ $labels.query }} on {{ $labels.instance }} has failed.",
        remedy: "Run EXPLAIN with the ID of the query to see the cause.",
    });
    QUERY_RECORDS = Metric::counter("ottla_sql_query_records", Unit::Number, "Records that a persistent query has read on this node")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    VIEW_TASKS = Metric::gauge("ottla_sql_view_tasks", Unit::Number, "Tasks of a materialized view that run on this node")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    VIEW_READS = Metric::counter("ottla_sql_view_store_reads", Unit::Number, "Lookups and scans requested from this node's state stores and indexes of a materialized view")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    VIEW_LATE = Metric::counter("ottla_sql_view_late_records", Unit::Number, "Late records, which arrived behind the watermark of a materialized view")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    VIEW_WATERMARK_LAG = Metric::gauge("ottla_sql_view_watermark_lag_seconds", Unit::Seconds, "Time by which the lowest watermark of a materialized view lags behind the clock")
    .by(&["query"])
    .graph(Graph::Largest("query"));
    QUERY_SKIPPED = Metric::counter("ottla_sql_query_skipped_records", Unit::Number, "Records that a persistent query skipped because it could not read or process them")
    .by(&["query"])
    .graph(Graph::Largest("query"))
    .alert(Alert {
        name: "OttlaQuerySkipsRecords",
        expression: recent_growth!("ottla_sql_query_skipped_records_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "The query {{ $labels.query }} on {{ $labels.instance }} has skipped records.",
        remedy: "Run SHOW QUERIES to see why the most recent record was skipped.",
    });
    WEBHOOK_EVENTS = Metric::counter("ottla_webhook_events", Unit::Number, "Events that an incoming webhook has stored, dropped as duplicates, or rejected")
    .by(&["webhook", "outcome"]);
    MEMORY_LIMIT = Metric::gauge("ottla_memory_limit_bytes", Unit::Bytes, "Memory available to the node (`ottla.memory`), from which it derives the budgets of its services");
    MEMORY_RESIDENT = Metric::gauge("ottla_memory_resident_bytes", Unit::Bytes, "Resident memory of the node and of its query process, excluding memory-mapped files")
    .alert(Alert {
        name: "OttlaMemoryNearLimit",
        expression: "ottla_memory_resident_bytes / ottla_memory_limit_bytes",
        limit: Limit::Above(0.9),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} uses more than 90% of its memory.",
        remedy: "Run ottla top to see the memory usage of each service. Give the node more memory, or spread its clients over more nodes.",
    });
    SERVICE_MEMORY = Metric::gauge("ottla_service_memory_bytes", Unit::Bytes, "Memory charged to a service's budget, or held by the read cache that the services share")
    .by(&["service"]);
    SERVICE_READERS = Metric::gauge("ottla_service_readers", Unit::Number, "Topic readers that a service has open")
    .by(&["service"]);
    WAITING_READERS = Metric::gauge("ottla_service_waiting_readers", Unit::Number, "Topic readers of services that are waiting for memory to read a large record")
    .advice("If the value stays above 0, raise `ottla.memory`.");
    SERVICE_SPILLED = Metric::gauge("ottla_service_spilled_bytes", Unit::Bytes, "Size of the temporary files that hold large records for slow clients, with each file rounded up to a whole MiB");
    SERVICE_FETCHED = Metric::counter("ottla_service_fetched_bytes", Unit::Bytes, "Bytes that this node's services have fetched from brokers");
    REST_CONSUMERS = Metric::gauge("ottla_rest_consumers", Unit::Number, "Consumer instances of the REST proxy on this node");
    MQTT_CONNECTIONS = Metric::gauge("ottla_mqtt_connections", Unit::Number, "MQTT clients that are connected to this node");
    MQTT_MESSAGES = Metric::counter("ottla_mqtt_messages", Unit::Number, "Messages received from and sent to MQTT clients")
    .by(&["direction"]);
    MQTT_SKIPPED = Metric::counter("ottla_mqtt_skipped_records", Unit::Number, "Records that were skipped and never delivered to MQTT subscribers")
    .alert(Alert {
        name: "OttlaMqttSkipsRecords",
        expression: recent_growth!("ottla_mqtt_skipped_records_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "MQTT subscribers of {{ $labels.instance }} have missed records.",
        remedy: "The node's log reports the affected client and topic. Increase the topic's retention or ottla.mqtt.offline.bytes.",
    });
}
