//! The Java class of a connector's tasks, which Apache's worker needs in `task.class`.

/// The setting of a task with its class.
pub(crate) const TASK_CLASS: &str = "task.class";

/// Classes whose names do not follow from that of the connector.
const OTHERS: [(&str, &str); 3] = [
    ("io.confluent.connect.jdbc.JdbcSinkConnector", "io.confluent.connect.jdbc.sink.JdbcSinkTask"),
    ("io.confluent.connect.jdbc.JdbcSourceConnector", "io.confluent.connect.jdbc.source.JdbcSourceTask"),
    ("com.redis.kafka.connect.RedisSinkConnector", "com.redis.kafka.connect.sink.RedisSinkTask"),
];

/// The class of the tasks of a connector with this class.
pub(crate) fn task_class(connector: &str) -> String {
    if let Some((_, task)) = OTHERS.iter().find(|(class, _)| *class == connector) {
        return (*task).to_owned();
    }
    // Debezium keeps the word Connector.
    let is_debezium = connector.starts_with("io.debezium.");
    let stem = if is_debezium { connector } else { connector.trim_end_matches("Connector") };
    format!("{stem}Task")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_of_each_vendor() {
        for (connector, task) in [
            (
                "org.apache.kafka.connect.file.FileStreamSinkConnector",
                "org.apache.kafka.connect.file.FileStreamSinkTask",
            ),
            (
                "io.debezium.connector.postgresql.PostgresConnector",
                "io.debezium.connector.postgresql.PostgresConnectorTask",
            ),
            ("io.confluent.connect.jdbc.JdbcSinkConnector", "io.confluent.connect.jdbc.sink.JdbcSinkTask"),
        ] {
            assert_eq!(task_class(connector), task);
        }
    }
}
