//! The level of the node's log, from the levels that the user has set for Apache Kafka's packages.

/// From the fewest lines to the most.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
const INFO: usize = 3;

/// The level for `KAFKA_LOG4J_LOGGERS`, such as `kafka=WARN,org.apache.kafka=WARN`.
///
/// Both packages log the work of a node, so the one with more lines decides. The root logger decides nothing: in Apache
/// Kafka's image both packages have a level of their own.
pub(super) fn of_loggers(loggers: &str) -> &'static str {
    LEVELS[level_of("kafka", loggers).max(level_of("org.apache.kafka", loggers))]
}

fn level_of(logger: &str, loggers: &str) -> usize {
    let mut levels = loggers.split(',').filter_map(|pair| pair.split_once('='));
    let level = levels.rfind(|(name, _)| name.trim() == logger).map(|(_, level)| level.trim());
    let position = |level: &str| match level.to_lowercase().as_str() {
        "fatal" => Some(1),
        "all" => Some(LEVELS.len() - 1),
        level => LEVELS.iter().position(|known| *known == level),
    };
    level.and_then(position).unwrap_or(INFO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_package_with_more_lines_decides() {
        for (loggers, level) in [
            ("", "info"),
            ("kafka=WARN", "info"),
            ("kafka=WARN, org.apache.kafka = ERROR,", "warn"),
            ("kafka=INFO,kafka=DEBUG,kafka.network.RequestChannel$=TRACE", "debug"),
            ("kafka=OFF,org.apache.kafka=FATAL", "error"),
            ("org.apache.kafka=ALL", "trace"),
            ("kafka=loud", "info"),
        ] {
            assert_eq!(of_loggers(loggers), level, "{loggers}");
        }
    }
}
